//! Limits: a queue before full servers, clients that wait to be accepted.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use tocsin_lb::config::AdminSocket;

use crate::harness::*;

/// A server that answers once the gate is open.
fn gated() -> (Fake, std::sync::Arc<std::sync::atomic::AtomicUsize>) {
    let gate = count();
    let opened = gate.clone();
    let fake = Fake::new(move |_| {
        eventually("the gate opens", || (opened.load(SeqCst) > 0).then_some(()));
        ok("done")
    });
    (fake, gate)
}

#[test]
fn requests_wait_for_a_full_server_and_are_served_in_turn() {
    let (fake, gate) = gated();
    let mut config = config(&[fake.address]);
    config.backends[0].servers[0].maxconn = 1;
    let lb = Lb::start(config);
    let get = "GET / HTTP/1.1\r\nHost: t\r\n\r\n";
    let mut talks: Vec<_> = (1..=3)
        .map(|n| {
            let mut talk = lb.connect();
            talk.send(get);
            eventually("it is counted", || {
                (lb.field("BACKEND", "stot") == n.to_string()).then_some(())
            });
            talk
        })
        .collect();
    eventually("two wait", || (lb.field("BACKEND", "qcur") == "2").then_some(()));
    assert_eq!(lb.field("n1", "scur"), "1");
    gate.store(1, SeqCst);
    for talk in &mut talks {
        assert_eq!(talk.reply(false).body, "done");
    }
    assert_eq!(
        (lb.field("BACKEND", "qcur"), lb.field("BACKEND", "qmax")),
        ("0".into(), "2".into())
    );
    assert_eq!(lb.field("n1", "smax"), "1");
}

/// Holds the only place of one server with `/0`, then sends `/1` to `/COUNT`, which wait in this order.
fn crowd(lb: &Lb, count: usize) -> Vec<RawClient> {
    let send = |n: usize| {
        let mut talk = lb.connect();
        talk.send(&format!("GET /{n} HTTP/1.1\r\nHost: t\r\n\r\n"));
        eventually("it waits", || (lb.field("BACKEND", "qcur") == n.to_string()).then_some(()));
        talk
    };
    let first = send(0);
    eventually("it runs", || (lb.field("n1", "scur") == "1").then_some(()));
    std::iter::once(first).chain((1..=count).map(send)).collect()
}

#[test]
fn who_came_first_is_served_first() {
    let (fake, gate) = gated();
    let mut config = config(&[fake.address]);
    config.global.threads = 2;
    config.backends[0].servers[0].maxconn = 1;
    let lb = Lb::start(config);
    let mut talks = crowd(&lb, 9);
    gate.store(1, SeqCst);
    for talk in &mut talks {
        assert_eq!(talk.reply(false).body, "done");
    }
    let seen: Vec<_> = fake.seen().iter().map(|s| s.line().to_owned()).collect();
    let sent: Vec<_> = (0..=9).map(|n| format!("GET /{n} HTTP/1.1")).collect();
    assert_eq!(seen, sent);
}

#[test]
fn who_waits_is_served_by_what_an_operator_adds() {
    let (busy, gate) = gated();
    let idle = Fake::new(|_| ok("idle"));
    let idle_address = idle.address;
    let changes = [
        "set maxconn server alertmanager_backend/n1 3".to_owned(),
        "set server alertmanager_backend/n2 state ready".to_owned(),
        format!(
            "add server alertmanager_backend/x {idle_address};enable server alertmanager_backend/x"
        ),
    ];
    for change in changes {
        gate.store(0, SeqCst);
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("s");
        let mut config = config(&[busy.address, idle.address]);
        config.admin_socket =
            Some(AdminSocket { path: path.clone(), given: true, ..AdminSocket::default() });
        config.backends[0].servers[0].maxconn = 1;
        config.backends[0].servers[1].disabled = true;
        let lb = Lb::start(config);
        let mut talks = crowd(&lb, 2);
        say(&path, &change);
        eventually(&change, || (lb.field("BACKEND", "qcur") == "0").then_some(()));
        assert_eq!(lb.field("n1", "scur"), if change.contains("maxconn") { "3" } else { "1" });
        gate.store(1, SeqCst);
        assert!(talks.iter_mut().all(|t| t.reply(false).status == 200));
    }
}

#[test]
fn who_waits_outlives_a_moment_without_servers() {
    let (fake, gate) = gated();
    let mut config = config(&[fake.address]);
    config.backends[0].servers[0].maxconn = 1;
    config.backends[0].check.interval = Duration::from_millis(100);
    let lb = Lb::start(config);
    eventually("it is up", || (lb.field("n1", "status") == "UP").then_some(()));
    let mut talks = crowd(&lb, 1);
    fake.healthy.store(false, SeqCst);
    eventually("it is down", || (lb.field("n1", "status") == "DOWN").then_some(()));
    // Who comes now is told so at once.
    assert_eq!(lb.get("/").status, 503);
    fake.healthy.store(true, SeqCst);
    eventually("it is up again", || (lb.field("n1", "status") == "UP").then_some(()));
    assert_eq!(lb.field("BACKEND", "qcur"), "1");
    gate.store(1, SeqCst);
    assert!(talks.iter_mut().all(|t| t.reply(false).status == 200));
}

#[test]
fn a_wait_ends_in_time_or_with_the_client() {
    let (fake, gate) = gated();
    let mut config = config(&[fake.address]);
    config.backends[0].servers[0].maxconn = 1;
    config.backends[0].timeouts.queue = Duration::from_millis(300);
    let lb = Lb::start(config.clone());
    let get = "GET / HTTP/1.1\r\nHost: t\r\n\r\n";
    let mut first = lb.connect();
    first.send(get);
    eventually("it runs", || (lb.field("n1", "scur") == "1").then_some(()));
    assert_eq!(lb.get("/").status, 503);
    assert!(lb.log(1)[0].contains(" sQ-- "), "{:?}", lb.log(1));
    gate.store(1, SeqCst);
    assert_eq!(first.reply(false).status, 200);
    gate.store(0, SeqCst);
    config.backends[0].timeouts.queue = Duration::from_secs(60);
    let lb = Lb::start(config);
    let mut first = lb.connect();
    first.send(get);
    eventually("it runs", || (lb.field("n1", "scur") == "1").then_some(()));
    let mut second = lb.connect();
    second.send(get);
    eventually("it waits", || (lb.field("BACKEND", "qcur") == "1").then_some(()));
    drop(second);
    eventually("it left", || (lb.field("BACKEND", "qcur") == "0").then_some(()));
    assert!(lb.log(1)[0].contains(" CQ-- "), "{:?}", lb.log(1));
    gate.store(1, SeqCst);
    assert_eq!(first.reply(false).status, 200);
}

#[test]
fn a_client_over_the_limit_is_accepted_when_another_leaves() {
    let fake = Fake::new(|_| ok("x"));
    let mut config = config(&[fake.address]);
    config.frontends[0].maxconn = 1;
    let lb = Lb::start(config);
    let get = "GET / HTTP/1.1\r\nHost: t\r\n\r\n";
    let mut first = lb.connect();
    assert_eq!(first.ask(get).status, 200);
    let mut second = lb.connect();
    second.send(get);
    assert_eq!(first.ask(get).status, 200);
    assert_eq!(lb.field("FRONTEND", "smax"), "1");
    assert_eq!(fake.seen().len(), 2);
    drop(first);
    assert_eq!(second.reply(false).status, 200);
}

/// A balancer with one place, which the first client holds until the gate opens. The second has been accepted by another frontend, which
/// saw a free place before, and waits. The file is `lb.yml` in `directory`, the admin socket `s`. A drain may outlast [`PATIENCE`].
fn full(directory: &Path, server: &Fake) -> (Lb, [RawClient; 2]) {
    let (place, server) = (directory.display(), server.address);
    let text = format!(
        "global: {{threads: 1, maxconn: 1, hard_stop_after: 90s, log: [{{to: {place}/log}}]}}\n\
         admin_socket: {{path: {place}/s}}\n\
         frontends: [{{name: one, bind: ['127.0.0.1:1']}}, {{name: other, bind: ['127.0.0.1:2']}}]\n\
         backends: [{{name: b, servers: [{{name: n1, address: '{server}'}}]}}]\n"
    );
    std::fs::write(directory.join("lb.yml"), text).unwrap();
    let lb = Lb::from_file(&directory.join("lb.yml"));
    let get = "GET / HTTP/1.1\r\nHost: t\r\nConnection: close\r\n\r\n";
    let mut first = lb.connect();
    first.send(get);
    eventually("it runs", || (lb.field("n1", "scur") == "1").then_some(()));
    let mut second = RawClient::to(lb.others[0]);
    second.send(get);
    eventually("it is accepted", || unaccepted(lb.others[0]).filter(|clients| *clients == 0));
    (lb, [first, second])
}

/// Counts the clients that wait in the kernel at `address`, from the `rx_queue` of the listening
/// socket. The kernel's list may skip a line while it changes.
fn unaccepted(address: SocketAddr) -> Option<u32> {
    let SocketAddr::V4(address) = address else { panic!("{address} is not IPv4") };
    let host = u32::from_ne_bytes(address.ip().octets());
    let listening = format!("{host:08X}:{:04X} 00000000:0000 0A ", address.port());

    let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
    u32::from_str_radix(&sockets.split_once(&listening)?.1[9..17], 16).ok()
}

#[test]
fn an_accepted_client_that_waits_for_a_place_is_served_before_the_end() {
    let ((fake, gate), directory) = (gated(), tempfile::tempdir().unwrap());
    let (lb, clients) = full(directory.path(), &fake);
    lb.stop();
    eventually("no client is accepted", || RawClient::try_to(lb.others[0]).err());
    gate.store(1, SeqCst);
    assert_eq!(clients.map(|mut client| client.reply(false).status), [200, 200]);
    eventually("it ends", || lb.has_ended().then_some(()));
}

#[test]
fn the_end_waits_for_no_client_that_cannot_get_a_place() {
    for command in
        ["disable frontend other", "set maxconn frontend other 0", "set maxconn global 0"]
    {
        let ((fake, gate), directory) = (gated(), tempfile::tempdir().unwrap());
        let (lb, [mut first, _second]) = full(directory.path(), &fake);
        assert_eq!(say(&directory.path().join("s"), command).trim(), "");
        lb.stop();
        gate.store(1, SeqCst);
        assert_eq!(first.reply(false).status, 200);
        drop(first);
        eventually(command, || lb.has_ended().then_some(()));
    }
}

#[test]
fn a_waiting_client_of_a_removed_address_is_not_served_by_the_rules_of_another() {
    let ((fake, gate), directory) = (gated(), tempfile::tempdir().unwrap());
    let (_lb, [mut first, mut second]) = full(directory.path(), &fake);
    let path = directory.path().join("lb.yml");
    let text = std::fs::read_to_string(&path).unwrap();
    let address = free_address();
    std::fs::write(&path, text.replace("'127.0.0.1:2'", &format!("'{address}'"))).unwrap();
    assert_eq!(say(&directory.path().join("s"), "reload"), "Success=1\n\n");
    gate.store(1, SeqCst);
    assert_eq!(first.reply(false).status, 200);
    drop(first);
    assert_eq!(second.rest(), "");
    assert_eq!(fake.seen().len(), 1);
}

#[test]
fn clients_who_come_at_once_do_not_pass_the_limit() {
    for of_the_process in [false, true] {
        let (fake, gate) = gated();
        let mut config = config(&[fake.address]);
        config.global.threads = 4;
        match of_the_process {
            true => config.global.maxconn = 20,
            false => config.frontends[0].maxconn = 20,
        }
        let lb = Lb::start(config);
        let get = "GET / HTTP/1.1\r\nHost: t\r\nConnection: close\r\n\r\n";
        let start = std::sync::Barrier::new(200);
        std::thread::scope(|scope| {
            let ask = || {
                start.wait();
                lb.ask(get).status
            };
            let asking: Vec<_> = (0..200).map(|_| scope.spawn(ask)).collect();
            eventually("all places are taken", || {
                (lb.field("FRONTEND", "scur") == "20").then_some(())
            });
            gate.store(1, SeqCst);
            assert!(asking.into_iter().all(|a| a.join().unwrap() == 200));
        });
        assert_eq!(lb.field("FRONTEND", "smax"), "20");
        eventually("all are gone", || (lb.field("FRONTEND", "scur") == "0").then_some(()));
    }
}

#[test]
fn clients_without_a_request_give_way_to_those_who_wait() {
    let fake = Fake::new(|_| ok("x"));
    let mut config = config(&[fake.address]);
    config.frontends[0].maxconn = 3;
    let lb = Lb::start(without_long_timeouts(config));
    let get = "GET / HTTP/1.1\r\nHost: t\r\n\r\n";
    let mut silent = lb.connect();
    let mut slow = lb.connect();
    slow.send("GET / HT");
    let mut kept = lb.connect();
    assert_eq!(kept.ask(get).status, 200);
    eventually("all places are taken", || (lb.field("FRONTEND", "scur") == "3").then_some(()));
    let began = std::time::Instant::now();
    // It stays, so that no place is free until the second has left, too.
    let mut newcomer = lb.connect();
    assert_eq!(newcomer.ask(get).status, 200);
    assert!(began.elapsed() < SOON, "{:?}", began.elapsed());
    assert_eq!(silent.rest(), "");
    assert!(slow.rest().starts_with("HTTP/1.1 503 "));
    let metrics = lb.page("/metrics").body;
    let line = metrics.lines().find(|l| l.starts_with("tocsin_lb_clients_let_go_total ")).unwrap();
    assert!(["2", "3"].contains(&line.rsplit(' ').next().unwrap()), "{line}");
    drop(kept);
    eventually("it is logged", || lb.whole_log().contains(" RR-- ").then_some(()));
}

#[test]
fn a_full_or_paused_frontend_costs_only_its_own_clients() {
    let fake = Fake::new(|_| ok("x"));
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("s");
    let mut config = config(&[fake.address]);
    config.admin_socket =
        Some(AdminSocket { path: path.clone(), given: true, ..AdminSocket::default() });
    for (name, maxconn) in [("full", 1), ("paused", 9)] {
        let mut front = config.frontends[0].clone();
        (front.name, front.maxconn) = (name.to_owned(), maxconn);
        config.frontends.push(front);
    }
    let lb = Lb::start(config);
    let get = "GET / HTTP/1.1\r\nHost: t\r\n\r\n";
    let mut kept = [lb.address, lb.others[1]].map(RawClient::to);
    kept.iter_mut().for_each(|talk| assert_eq!(talk.ask(get).status, 200));
    say(&path, "disable frontend paused");
    let _waits = RawClient::to(lb.others[1]);
    let mut idle = RawClient::to(lb.others[0]);
    assert_eq!(idle.ask(get).status, 200);
    assert_eq!(RawClient::to(lb.others[0]).ask(get).status, 200);
    assert!(idle.is_closed());
    kept.iter_mut().for_each(|talk| assert_eq!(talk.ask(get).status, 200));
}

#[test]
fn the_least_busy_server_is_chosen() {
    let (slow, gate) = gated();
    let fast = Fake::new(|_| ok("fast"));
    let mut config = config(&[slow.address, fast.address]);
    config.backends[0].balance = tocsin_lb::config::Balance::LeastConn;
    let lb = Lb::start(config);
    let mut held = lb.connect();
    held.send("GET / HTTP/1.1\r\nHost: t\r\n\r\n");
    eventually("it runs", || (lb.field("BACKEND", "stot") == "1").then_some(()));
    if lb.field("n1", "scur") == "1" {
        for _ in 0..5 {
            assert_eq!(lb.get("/").body, "fast");
        }
    }
    gate.store(1, SeqCst);
    assert_eq!(held.reply(false).status, 200);
}

/// Many clients read no answer if they could not send all.
#[test]
fn a_refused_body_can_be_sent_to_its_end() {
    let fake = Fake::new(|_| ok("x"));
    let mut config = config(&[fake.address]);
    config.frontends[0].limits.body_bytes = 1000;
    let lb = Lb::start(config);
    // More than the buffers of the sockets hold.
    let body = "x".repeat(8 << 20);
    let mut talk = lb.connect();
    talk.send(&format!(
        "POST / HTTP/1.1\r\nHost: t\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    ));
    assert_eq!(talk.reply(false).status, 413);
}
