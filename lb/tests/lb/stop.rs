//! What a stop waits for.

use std::time::Duration;

use tocsin_lb::config::{Config, TlsBind};

use crate::harness::*;
use crate::tls::pems;

const REQUEST: &str = "GET /api/v2/alerts HTTP/1.1\r\nHost: t\r\n\r\n";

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

    for tls in [None, Some(TlsBind::new(own.certificate.clone(), own.key.clone()))] {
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
