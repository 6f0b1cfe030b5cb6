//! Copies of posts to a server that does not respond.

use std::io::{ErrorKind, Read as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

use tocsin_lb::config::{AlertMode, Config};

use crate::harness::*;
use crate::waiting::patient;

const POSTS: usize = 40;

/// No health check ends a server's time as unresponsive.
fn fanout(fakes: &[&Fake]) -> Config {
    let mut config = patient(fakes);
    config.backends[0].alerts.mode = AlertMode::Fanout;
    config.backends[0].servers.iter_mut().for_each(|server| server.check = false);
    config
}

/// A second for each post would take twice as long as this function allows.
#[track_caller]
fn post_quickly(lb: &Lb, status: u16) {
    let began = Instant::now();
    for _ in 0..POSTS {
        assert_eq!(lb.post("/api/v2/alerts", "[]").status, status);
    }

    assert!(began.elapsed() < SOON, "{:?}", began.elapsed());
}

#[test]
fn a_hung_server_delays_one_post_and_still_gets_every_copy() {
    for status in [200, 400] {
        let hung = Fake::new(|_| Act::Hang);
        let working = Fake::new(move |_| answer(status, ""));
        let lb = Lb::start(fanout(&[&hung, &working]));

        post_quickly(&lb, status);
        eventually("every copy arrives", || (hung.seen().len() == POSTS).then_some(()));
    }
}

#[test]
fn a_hung_server_delays_no_further_post_that_has_waited() {
    let refusals = count();
    let fakes = [
        Fake::new(|_| Act::Hang),
        Fake::new(move |_| answer(if refusals.fetch_add(1, SeqCst) == 0 { 503 } else { 200 }, "")),
    ];
    fakes.iter().for_each(|fake| fake.healthy.store(false, SeqCst));
    let mut config = fanout(&fakes.each_ref());
    config.backends[0].servers.iter_mut().for_each(|server| server.check = true);
    config.backends[0].check.interval = Duration::from_millis(200);
    let lb = Lb::start(config);
    eventually("both are down", || (lb.field("BACKEND", "status") == "DOWN").then_some(()));

    assert_eq!(lb.post("/api/v2/alerts", "[]").status, 200);
    post_quickly(&lb, 200);
}

#[test]
fn any_response_restores_the_waiting() {
    let is_hung = Arc::new(AtomicBool::new(true));
    let hangs = Arc::clone(&is_hung);
    let fakes = [
        Fake::new(move |_| if hangs.load(SeqCst) { Act::Hang } else { answer(503, "") }),
        Fake::new(|_| ok("")),
    ];
    let lb = Lb::start(fanout(&fakes.each_ref()));
    post_quickly(&lb, 200);

    // The timeout of an earlier copy would end the waiting again.
    let await_copies =
        || eventually("all copies end", || (lb.field("n1", "scur") == "0").then_some(()));

    eventually("a post waits for the server again", || {
        await_copies();
        is_hung.store(false, SeqCst);
        assert_eq!(lb.post("/api/v2/alerts", "[]").status, 200);

        await_copies();
        is_hung.store(true, SeqCst);
        let began = Instant::now();
        assert_eq!(lb.post("/api/v2/alerts", "[]").status, 200);
        (began.elapsed() >= Duration::from_secs(1)).then_some(())
    });
}

#[test]
fn a_copy_that_is_not_awaited_keeps_its_second_and_is_then_reset() {
    let silent = tocsin_testkit::listener();
    let working = Fake::new(|_| ok(""));
    let mut config = fanout(&[&working, &working]);
    config.backends[0].servers[0].address = silent.local_addr().unwrap().to_string();
    let lb = Lb::start(config);
    assert_eq!(lb.post("/api/v2/alerts", "first").status, 200);

    let began = Instant::now();
    assert_eq!(lb.post("/api/v2/alerts", "second").status, 200);
    let end = silent.incoming().find_map(|stream| {
        let mut bytes = Vec::new();
        let end = stream.unwrap().read_to_end(&mut bytes);
        bytes.ends_with(b"second").then_some(end.map_err(|error| error.kind()))
    });

    assert_eq!(end, Some(Err(ErrorKind::ConnectionReset)));
    assert!(began.elapsed() >= Duration::from_secs(1));
}

#[test]
fn copies_that_are_not_awaited_count_as_waiting_posts() {
    let hung = Fake::new(|_| Act::Hang);
    let working = Fake::new(|_| ok(""));
    let mut config = fanout(&[&hung, &working]);
    config.frontends[0].maxconn = 4;
    let lb = Lb::start(config);
    post_quickly(&lb, 200);

    // Two copies may wait, and one more for each of the connections is about to be reset.
    let most_open: usize = lb.field("n1", "smax").parse().unwrap();
    assert!(most_open <= 2 + 4, "{most_open}");
}
