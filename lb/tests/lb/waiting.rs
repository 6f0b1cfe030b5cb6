//! Posts of alerts that wait for a server, and attempts that the balancer abandons.

use std::io::{ErrorKind, Read as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use tocsin_lb::config::{AlertMode, Config};

use crate::harness::*;

pub(crate) const MODES: [AlertMode; 2] = [AlertMode::Balance, AlertMode::Fanout];

/// Only the first check runs, and no deadline passes.
pub(crate) fn patient(fakes: &[&Fake]) -> Config {
    let mut config = config(&Vec::from_iter(fakes.iter().map(|fake| fake.address)));
    config.backends[0].alerts.deadline = NEVER;
    config.backends[0].check.interval = NEVER;
    config
}

pub(crate) fn dead() -> Fake {
    let fake = Fake::new(|_| ok(""));
    fake.kill();
    fake
}

fn until_down(lb: &Lb) {
    eventually("n1 is down", || lb.field("n1", "status").starts_with("DOWN").then_some(()));
}

/// Returns when the balancer has the post.
pub(crate) fn begin_post(lb: &Lb, body: &str) -> RawClient {
    let before = lb.field("BACKEND", "stot");
    let mut client = lb.connect();
    client.send(&format!(
        "POST /api/v2/alerts HTTP/1.1\r\nHost: t\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    ));

    eventually("the post arrives", || (lb.field("BACKEND", "stot") != before).then_some(()));
    client
}

fn bodies(fake: &Fake) -> Vec<String> {
    fake.seen().into_iter().map(|seen| String::from_utf8(seen.body).unwrap()).collect()
}

#[test]
fn a_server_that_is_down_gets_alerts_but_no_other_requests() {
    for mode in MODES {
        let refusals = count();
        let fake = Fake::new(move |_| match refusals.fetch_add(1, SeqCst) {
            0 => answer(404, "starting"),
            _ => ok("taken"),
        });
        fake.healthy.store(false, SeqCst);
        let mut config = patient(&[&fake]);
        config.backends[0].alerts.mode = mode;
        let lb = Lb::start(config);
        until_down(&lb);

        assert_eq!(lb.post("/api/v2/silences", "{}").status, 503);
        assert_eq!(lb.post("/api/v2/alerts", "[]").body, "taken");
    }
}

#[test]
fn posts_outlive_a_restart() {
    for (mode, retries) in MODES.into_iter().flat_map(|mode| [(mode, 0), (mode, 3)]) {
        let fake = dead();
        let mut config = patient(&[&fake]);
        config.backends[0].servers[0].check = false;
        config.backends[0].alerts.mode = mode;
        config.backends[0].retries = retries;
        let lb = Lb::start(config);

        let older = ["1", "2", "3"].map(|body| begin_post(&lb, body));
        fake.revive(|_| ok(""));
        assert_eq!(lb.post("/api/v2/alerts", "4").status, 200);

        assert_eq!(older.map(|mut client| client.reply(false).status), [200; 3]);

        let mut bodies = bodies(&fake);
        bodies.sort();
        assert_eq!(bodies, ["1", "2", "3", "4"], "{mode:?}, {retries} retries");
    }
}

#[test]
fn a_refused_post_holds_up_no_other_post_and_outlives_it() {
    for mode in MODES {
        let is_refusing = Arc::new(AtomicBool::new(true));
        let refuses = Arc::clone(&is_refusing);
        let fake = Fake::new(move |seen| {
            answer(if seen.body == b"old" && refuses.load(SeqCst) { 503 } else { 200 }, "")
        });
        let mut config = patient(&[&fake]);
        config.backends[0].alerts.mode = mode;
        config.backends[0].retries = 0;
        let lb = Lb::start(config);

        let mut old = begin_post(&lb, "old");
        eventually("the rounds go on", || (fake.seen().len() > 2).then_some(()));
        assert_eq!(lb.post("/api/v2/alerts", "new").status, 200);

        is_refusing.store(false, SeqCst);
        assert_eq!(old.reply(false).status, 200, "{mode:?}");
    }
}

#[test]
fn a_fresh_post_gets_one_round_although_its_sender_has_left() {
    let fake = Fake::new(|_| answer(503, ""));
    fake.healthy.store(false, SeqCst);
    let lb = Lb::start(patient(&[&fake]));
    until_down(&lb);

    lb.connect().send("POST /api/v2/alerts HTTP/1.1\r\nHost: t\r\nContent-Length: 4\r\n\r\nleft");
    lb.log(1);

    assert_eq!(bodies(&fake), ["left"]);
}

#[test]
fn only_502_and_503_prolong_the_wait() {
    for mode in MODES {
        let asked = count();
        let fake = Fake::new(move |_| answer([503, 502, 500][asked.fetch_add(1, SeqCst)], ""));
        let mut config = patient(&[&fake]);
        config.backends[0].alerts.mode = mode;
        config.backends[0].retries = 0;

        assert_eq!(Lb::start(config).post("/api/v2/alerts", "[]").status, 500);
    }
}

#[test]
fn a_server_has_one_open_attempt_and_none_if_it_is_out_of_service() {
    let fakes = [(); 4].map(|()| Fake::new(|_| Act::Hang));
    fakes[0].healthy.store(false, SeqCst);
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("s");

    let mut config = patient(&fakes.each_ref());
    let admin = config.admin_socket.as_mut().unwrap();
    admin.path.clone_from(&socket);
    admin.given = true;
    config.backends[0].alerts.deadline = SHORT;
    config.backends[0].servers[1].weight = 0;
    config.backends[0].servers[2].disabled = true;
    let lb = Lb::start(config);
    say(&socket, "set server alertmanager_backend/n4 state drain");
    until_down(&lb);

    assert_eq!(lb.post("/api/v2/alerts", "[]").status, 503);
    assert_eq!(fakes.each_ref().map(|fake| fake.seen().len()), [1, 0, 0, 0]);
}

#[test]
fn a_post_whose_sender_has_left_is_dropped() {
    let fake = dead();
    let lb = Lb::start(patient(&[&fake]));
    until_down(&lb);

    drop(begin_post(&lb, "old"));
    lb.log(1);
    fake.revive(|_| ok(""));

    assert_eq!(lb.post("/api/v2/alerts", "new").status, 200);
    assert_eq!(bodies(&fake), ["new"]);
}

#[test]
fn waiting_posts_are_bounded_and_delay_no_stop() {
    let fake = dead();
    let mut config = patient(&[&fake]);
    config.frontends[0].maxconn = 4;
    config.backends[0].alerts.memory = 100;
    let lb = Lb::start(config);
    until_down(&lb);

    let first = begin_post(&lb, "[]");
    assert_eq!(lb.post("/api/v2/alerts", &" ".repeat(100)).status, 503);
    let second = begin_post(&lb, "[]");
    assert_eq!(lb.post("/api/v2/alerts", "[]").status, 503);
    assert_eq!(lb.page("/stats").status, 200);

    // The hard stop would close the connections without a response.
    lb.stop();
    assert_eq!([first, second].map(|mut client| client.reply(false).status), [503; 2]);
}

#[test]
fn a_stop_awaits_the_attempt_of_a_waiting_post() {
    let fake = dead();
    let mut config = patient(&[&fake]);
    config.backends[0].servers[0].check = false;
    config.backends[0].retries = 0;
    config.global.hard_stop_after = Some(NEVER);
    let lb = Lb::start(config);

    let mut post = begin_post(&lb, "[]");
    eventually("the first attempt fails", || (lb.field("n1", "econ") != "0").then_some(()));

    // The response takes longer than a stop gives a post that only waits.
    fake.revive(|_| {
        tocsin_testkit::pause(Duration::from_secs(2));
        ok("")
    });
    eventually("the attempt begins", || fake.seen().pop());

    lb.stop();
    assert_eq!(post.reply(false).status, 200);
}

#[test]
fn waiting_posts_drain_through_a_server_with_one_connection() {
    let fake = dead();
    let mut config = patient(&[&fake]);
    config.backends[0].servers[0].check = false;
    config.backends[0].servers[0].maxconn = 1;
    config.backends[0].alerts.mode = AlertMode::Balance;
    config.backends[0].alerts.deadline = Duration::from_secs(50);
    let lb = Lb::start(config);

    let posts = [(); 80].map(|()| begin_post(&lb, "[]"));
    let open = count();
    let most_open = Arc::new(AtomicUsize::new(0));
    let most = Arc::clone(&most_open);
    fake.revive(move |_| {
        most.fetch_max(open.fetch_add(1, SeqCst) + 1, SeqCst);
        tocsin_testkit::pause(Duration::from_millis(100));
        open.fetch_sub(1, SeqCst);
        ok("")
    });

    assert_eq!(posts.map(|mut post| post.reply(false).status), [200; 80]);
    assert_eq!(most_open.load(SeqCst), 1);
}

#[test]
fn an_abandoned_attempt_is_reset() {
    for mode in MODES {
        let silent = tocsin_testkit::listener();
        let working = Fake::new(|_| ok(""));
        let mut config = config(&[silent.local_addr().unwrap(), working.address]);
        config.backends[0].servers[0].check = false;
        config.backends[0].alerts.mode = mode;
        let lb = Lb::start(config);
        assert_eq!(lb.post("/api/v2/alerts", "[]").status, 200);

        let end = silent.incoming().find_map(|stream| {
            let mut bytes = Vec::new();
            let end = stream.unwrap().read_to_end(&mut bytes);
            (!bytes.starts_with(b"GET")).then_some(end.map_err(|error| error.kind()))
        });
        assert_eq!(end, Some(Err(ErrorKind::ConnectionReset)), "{mode:?}");
    }
}

#[test]
fn a_post_that_hangs_at_every_server_does_not_block_the_next() {
    let fake = dead();
    let mut config = patient(&[&fake]);
    config.backends[0].servers[0].check = false;
    let lb = Lb::start(config);

    let _hanging = begin_post(&lb, "hang");
    fake.revive(|seen| if seen.body == b"hang" { Act::Hang } else { ok("") });

    assert_eq!(lb.post("/api/v2/alerts", "[]").status, 200);
}
