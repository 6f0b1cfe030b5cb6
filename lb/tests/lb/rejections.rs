//! Posts of alerts that one server rejects, and another server may accept.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use tocsin_lb::config::{AlertMode, Balance, Config};

use crate::harness::*;
use crate::waiting::{MODES, begin_post, dead, patient};

const REJECTIONS: [u16; 5] = [401, 403, 404, 421, 500];

/// The servers are asked in their order, and no timeout passes.
fn in_order(fakes: &[Fake], mode: AlertMode) -> Config {
    let mut config = patient(&Vec::from_iter(fakes));
    let backend = &mut config.backends[0];
    backend.balance = Balance::First;
    backend.alerts.mode = mode;
    backend.alerts.try_timeout = NEVER;
    backend.servers.iter_mut().for_each(|server| server.check = false);
    config
}

fn responding(status: u16) -> Fake {
    Fake::new(move |_| answer(status, &format!("server's {status}")))
}

/// A server that holds its responses back until the flag is set.
fn held(status: u16) -> (Fake, Arc<AtomicBool>) {
    let release = Arc::new(AtomicBool::new(false));
    let is_released = Arc::clone(&release);
    let fake = Fake::new(move |_| {
        eventually("the release", || is_released.load(SeqCst).then_some(()));
        answer(status, "")
    });

    (fake, release)
}

fn requests(fakes: &[Fake]) -> Vec<usize> {
    fakes.iter().map(|fake| fake.seen().len()).collect()
}

fn await_field(lb: &Lb, row: &str, name: &str, value: &str) {
    eventually(name, || (lb.field(row, name) == value).then_some(()));
}

#[test]
fn a_rejected_post_goes_on_until_a_server_accepts() {
    for status in REJECTIONS {
        let fakes = [status, status, 200, 200].map(responding);
        let mut config = in_order(&fakes, AlertMode::Balance);
        config.backends[0].retries = 0;
        let lb = Lb::start(config);

        assert_eq!(lb.post("/api/v2/alerts", "[]").status, 200);
        assert_eq!(requests(&fakes), [1, 1, 1, 0]);
        assert_eq!(fakes[2].seen()[0].body, b"[]");

        let line = &lb.log(1)[0];
        assert!(line.contains("/n3 ") && line.contains("/+2 0/0 "), "{line}");
        assert!(lb.page("/metrics").body.contains("server=\"n1\",reason=\"status\"} 1\n"));
    }
}

#[test]
fn other_requests_and_other_statuses_stay_with_one_server() {
    let silences = REJECTIONS.map(|status| ("/api/v2/silences", status));
    let alerts = [400, 413, 429].map(|status| ("/api/v2/alerts", status));

    for (path, status) in silences.into_iter().chain(alerts) {
        let fakes = [status, 200].map(responding);
        let lb = Lb::start(in_order(&fakes, AlertMode::Balance));

        assert_eq!(lb.post(path, "[]").status, status);
        assert_eq!(requests(&fakes), [1, 0]);
    }
}

#[test]
fn an_unknown_login_gets_its_challenge_and_counts_once() {
    const CHALLENGE: &[u8] = b"HTTP/1.1 401 X\r\nWWW-Authenticate: Basic\r\n\
        Transfer-Encoding: chunked\r\n\r\n3\r\nwho\r\n0\r\n\r\n";

    for mode in MODES {
        let fakes = [(); 5].map(|()| Fake::new(|_| Act::Answer(CHALLENGE.to_vec())));
        let lb = Lb::start(in_order(&fakes, mode));

        for posts in 1..=2 {
            let reply = lb.post("/api/v2/alerts", "[]");
            assert_eq!((reply.status, reply.body.as_str()), (401, "who"));
            assert_eq!(reply.value("www-authenticate"), Some("Basic"));
            assert_eq!(requests(&fakes), [posts; 5]);
        }

        assert!(lb.log(2).iter().all(|line| line.contains(" 401 ") && line.contains(" ---- ")));
        assert_eq!(["hrsp_4xx", "eresp"].map(|name| lb.field("BACKEND", name)), ["2", "0"]);
        assert_eq!(lb.field("BACKEND", "reuse"), "5", "{mode:?}");
    }
}

#[test]
fn the_most_useful_response_is_passed_on_without_a_wait() {
    let cases = [
        ([401, 500, 400], 400),
        ([421, 401, 413], 413),
        ([401, 403, 404], 403),
        ([421, 401, 500], 401),
        ([503, 401, 502], 401),
        ([500, 504, 503], 500),
    ];

    for (mode, (statuses, best)) in MODES.into_iter().flat_map(|m| cases.map(|case| (m, case))) {
        let [first, second, third] = statuses.map(responding);
        let fakes = [first, dead(), Fake::new(|_| Act::Close), second, third];
        let lb = Lb::start(in_order(&fakes, mode));

        let reply = lb.post("/api/v2/alerts", "[]");
        assert_eq!((reply.status, reply.body), (best, format!("server's {best}")), "{mode:?}");
        assert_eq!(requests(&fakes), [1, 0, 1, 1, 1], "{mode:?} {statuses:?}");
    }
}

#[test]
fn a_rejection_counts_even_if_it_is_early_or_cut() {
    let early = Act::Early(b"HTTP/1.1 401 X\r\nContent-Length: 0\r\n\r\n".to_vec());
    let cut = Act::Last(b"HTTP/1.1 401 X\r\nContent-Length: 9\r\n\r\nwho".to_vec());

    for (act, (other, expected)) in [(early, (200, 200)), (cut, (503, 401))] {
        let fakes = [Fake::new(move |_| act.clone()), responding(other)];
        let lb = Lb::start(in_order(&fakes, AlertMode::Balance));

        assert_eq!(lb.post("/early/api/v2/alerts", &" ".repeat(5_000_000)).status, expected);
        assert_eq!(fakes[1].seen().pop().unwrap().body.len(), 5_000_000);
    }
}

#[test]
fn backups_are_asked_last_and_servers_out_of_service_never() {
    for mode in MODES {
        for (status, backup_requests) in [(200, 0), (401, 1)] {
            let fakes = [401, 200, 401, 200, 200, status].map(responding);
            let mut config = in_order(&fakes, mode);
            let servers = &mut config.backends[0].servers;
            servers[0].backup = true;
            servers[1].backup = true;
            servers[3].weight = 0;
            servers[4].disabled = true;

            assert_eq!(Lb::start(config).post("/api/v2/alerts", "[]").status, 200);
            assert_eq!(requests(&fakes), [backup_requests, backup_requests, 1, 0, 0, 1]);
        }
    }
}

#[test]
fn a_rejection_does_not_end_another_open_attempt() {
    // The slow attempt is at the first server. Either server may be the one that rejects.
    for statuses in [[401, 200], [200, 401], [403, 401], [401, 403]] {
        let [(first, release_first), (second, release_second)] = statuses.map(held);
        let fakes = [first, second];
        let mut config = in_order(&fakes, AlertMode::Balance);
        config.backends[0].alerts.try_timeout = Duration::from_millis(100);
        let lb = Lb::start(config);

        let mut client = begin_post(&lb, "[]");
        await_field(&lb, "n2", "scur", "1");

        let mut servers = [("n1", release_first, statuses[0]), ("n2", release_second, statuses[1])];
        servers.sort_by_key(|(.., status)| *status != 401);
        for (name, release, _) in &servers {
            release.store(true, SeqCst);
            await_field(&lb, name, "scur", "0");
        }

        assert_eq!(client.reply(false).status, servers[1].2, "{statuses:?}");
        assert_eq!(requests(&fakes), [1, 1]);
    }
}

#[test]
fn a_late_rejection_ends_the_rounds() {
    let (slow, release) = held(401);
    let fakes = [slow, responding(503)];
    let mut config = in_order(&fakes, AlertMode::Balance);
    config.backends[0].alerts.try_timeout = Duration::from_millis(100);
    config.backends[0].retries = 0;
    let lb = Lb::start(config);

    let mut client = begin_post(&lb, "[]");
    eventually("a round", || fakes[1].seen().pop());
    release.store(true, SeqCst);

    assert_eq!(client.reply(false).status, 401);
    assert_eq!(fakes[0].seen().len(), 1);
}

#[test]
fn a_round_with_a_rejection_is_completed() {
    let (busy, release) = held(200);
    let fakes = [responding(503), busy];
    let mut config = in_order(&fakes, AlertMode::Balance);
    config.backends[0].retries = 0;
    config.backends[0].servers[1].maxconn = 1;
    let lb = Lb::start(config);

    // The first post fills the second server, so the second post's rounds leave that server out.
    let mut first = begin_post(&lb, "first");
    await_field(&lb, "n2", "scur", "1");
    let mut second = begin_post(&lb, "second");
    let second_posts = || fakes[0].seen().iter().filter(|seen| seen.body == b"second").count();
    eventually("a round", || (second_posts() > 1).then_some(()));

    let rejections = count();
    let counted = Arc::clone(&rejections);
    fakes[0].kill();
    fakes[0].revive(move |_| {
        counted.fetch_add(1, SeqCst);
        answer(401, "")
    });
    eventually("both are rejected", || (rejections.load(SeqCst) == 2).then_some(()));
    tocsin_testkit::throughout("no further round", SHORT, || rejections.load(SeqCst) == 2);
    release.store(true, SeqCst);

    assert_eq!([first.reply(false).status, second.reply(false).status], [200; 2]);
}

#[test]
fn a_rejected_post_is_not_sent_on_after_its_sender_has_left() {
    let (rejecting, release) = held(401);
    let fakes = [rejecting, responding(200)];
    let lb = Lb::start(in_order(&fakes, AlertMode::Balance));

    let mut client = begin_post(&lb, "[]");
    await_field(&lb, "n1", "scur", "1");
    client.stream.shutdown(std::net::Shutdown::Write).unwrap();
    release.store(true, SeqCst);

    assert_eq!(client.reply(false).status, 401);
    assert_eq!(requests(&fakes), [1, 0]);
}
