//! What a stop waits for.

use std::net::Shutdown;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use tocsin_lb::config::{Config, TlsBind};

use crate::harness::*;
use crate::tls::pems;

const REQUEST: &str = "GET /api/v2/alerts HTTP/1.1\r\nHost: t\r\n\r\n";
const POST: &str = "POST /api/v2/alerts HTTP/1.1\r\nHost: t\r\nContent-Length: 2\r\n\r\n[]";

/// No timeout ends a connection before the test gives up.
pub(crate) fn without_timeouts(config: &mut Config) {
    config.global.hard_stop_after = Some(PATIENCE * 2);
    config.frontends[0].timeouts.http_request = PATIENCE * 2;
    config.backends[0].timeouts.server = PATIENCE * 2;
}

pub(crate) fn stop_and_await_end(lb: &Lb) {
    lb.stop();
    eventually("the balancer ends", || lb.has_ended().then_some(()));
}

fn start(fake: &Fake, change: impl FnOnce(&mut Config)) -> Lb {
    let mut config = config(&[fake.address]);
    without_timeouts(&mut config);
    change(&mut config);
    Lb::start(config)
}

fn send_request(lb: &Lb, fake: &Fake) -> RawClient {
    let mut client = lb.connect();
    client.send(REQUEST);

    eventually("the server has the request", || fake.seen().first().map(drop));
    client
}

#[test]
fn a_connection_that_has_sent_nothing_holds_no_stop() {
    let fake = Fake::new(|_| ok("x"));
    let own = pems("lb.example");

    for is_secure in [false, true] {
        let tls = is_secure.then(|| TlsBind::new(own.certificate.clone(), own.key.clone()));
        let lb = start(&fake, |config| config.frontends[0].tls = tls);
        let mut silent = lb.connect();
        eventually("it is accepted", || (lb.field("FRONTEND", "scur") == "1").then_some(()));

        stop_and_await_end(&lb);
        assert!(silent.is_closed());
    }
}

#[test]
fn a_request_whose_client_has_left_holds_no_stop() {
    let fake = Fake::new(|_| Act::Hang);
    let lb = start(&fake, |_| {});

    drop(send_request(&lb, &fake));
    stop_and_await_end(&lb);
}

#[test]
fn a_stop_lets_a_post_get_past_two_frozen_servers() {
    let asked = count();
    let fakes = [(); 3].map(|()| {
        let asked = asked.clone();
        Fake::new(move |_| if asked.fetch_add(1, SeqCst) < 2 { Act::Hang } else { ok("x") })
    });
    let mut config = config(&fakes.each_ref().map(|fake| fake.address));
    config.global.hard_stop_after = Some(Duration::from_millis(4900));
    let lb = Lb::start(config);

    let mut client = lb.connect();
    client.send(POST);
    eventually("the first server has the post", || (asked.load(SeqCst) > 0).then_some(()));

    lb.stop();
    assert_eq!(client.reply(false).status, 200);
}

#[test]
fn a_stop_waits_for_a_post_whose_client_has_closed_its_side() {
    let asked = count();
    let fake = Fake::new({
        let asked = asked.clone();
        move |_| {
            asked.fetch_add(1, SeqCst);
            std::thread::sleep(Duration::from_secs(1));
            ok("x")
        }
    });
    let lb = start(&fake, |_| {});

    let mut client = lb.connect();
    client.send(POST);
    client.stream.shutdown(Shutdown::Write).unwrap();
    eventually("the server has the post", || (asked.load(SeqCst) > 0).then_some(()));

    lb.stop();
    assert_eq!(client.reply(false).status, 200);
}

#[test]
fn by_default_a_stop_cuts_a_request_to_a_frozen_server() {
    let fake = Fake::new(|_| Act::Hang);
    let lb = start(&fake, |config| config.global.hard_stop_after = None);
    let mut waiting = send_request(&lb, &fake);

    stop_and_await_end(&lb);
    assert!(waiting.is_closed());
}

#[test]
fn an_explicit_limit_lets_a_request_outlast_the_default() {
    let fake = Fake::new(|_| {
        std::thread::sleep(Duration::from_secs(6));
        ok("late")
    });
    let lb = start(&fake, |_| {});
    let mut client = lb.connect();
    client.send(REQUEST);
    eventually("it is forwarded", || (lb.field("BACKEND", "scur") == "1").then_some(()));

    lb.stop();
    assert_eq!(client.reply(false).body, "late");
}
