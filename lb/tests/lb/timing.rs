//! Responses that come early, late or never end, and clients that close their side.

use std::io::{Read as _, Write as _};
use std::net::Shutdown;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use crate::harness::*;

#[test]
fn the_first_of_several_slow_servers_may_still_respond() {
    // The first server responds only once all have been asked; the others never do.
    let asked = count();
    let fakes = [(); 3].map(|()| {
        let asked = asked.clone();
        Fake::new(move |_| {
            if asked.fetch_add(1, SeqCst) > 0 {
                return Act::Hang;
            }
            eventually("all are asked", || (asked.load(SeqCst) == 3).then_some(()));
            ok("first")
        })
    });
    let mut config = config(&fakes.each_ref().map(|fake| fake.address));
    config.backends[0].alerts.try_timeout = Duration::from_millis(300);
    config.backends[0].alerts.deadline = PATIENCE;
    let lb = Lb::start(config);

    let reply = lb.post("/api/v2/alerts", "[]");
    assert_eq!((reply.status, reply.body.as_str()), (200, "first"));
    eventually("the other attempts are cancelled", || {
        ["n1", "n2", "n3"].iter().all(|name| lb.field(name, "scur") == "0").then_some(())
    });
}

#[test]
fn a_quick_server_error_does_not_beat_a_slow_success() {
    for status in [500, 504] {
        // The first server responds only once the last is asked, and so the second has failed.
        let asked = count();
        let fakes = [(); 3].map(|()| {
            let asked = asked.clone();
            Fake::new(move |_| match asked.fetch_add(1, SeqCst) {
                0 => {
                    eventually("all are asked", || (asked.load(SeqCst) == 3).then_some(()));
                    ok("first")
                }
                1 => {
                    Act::Answer(format!("HTTP/1.1 {status} X\r\nContent-Length: 0\r\n\r\n").into())
                }
                _ => Act::Hang,
            })
        });
        let mut config = config(&fakes.each_ref().map(|fake| fake.address));
        config.backends[0].alerts.try_timeout = Duration::from_millis(300);
        config.backends[0].alerts.deadline = PATIENCE;
        let lb = Lb::start(config);

        let reply = lb.post("/api/v2/alerts", "[]");
        assert_eq!((reply.status, reply.body.as_str()), (200, "first"), "{status}");
    }
}

#[test]
fn a_half_closed_client_gets_the_response_of_a_slow_server() {
    let may_respond = count();
    let fakes = [(); 2].map(|()| {
        let may_respond = may_respond.clone();
        Fake::new(move |_| {
            eventually("the attempt is slow", || (may_respond.load(SeqCst) > 0).then_some(()));
            ok("late")
        })
    });
    let mut config = config(&fakes.each_ref().map(|fake| fake.address));
    config.backends[0].alerts.try_timeout = Duration::from_millis(100);
    config.backends[0].alerts.deadline = PATIENCE;
    let lb = Lb::start(config);

    let mut client = lb.connect();
    client.send("POST /api/v2/alerts HTTP/1.1\r\nHost: t\r\nContent-Length: 2\r\n\r\n[]");
    client.stream.shutdown(Shutdown::Write).unwrap();
    eventually("the attempt has timed out", || {
        ["n1", "n2"].iter().any(|name| lb.field(name, "eresp") == "1").then_some(())
    });
    may_respond.store(1, SeqCst);

    assert_eq!(client.reply(false).body, "late");
}

#[test]
fn an_event_stream_holds_neither_a_slot_nor_the_stop() {
    let header = b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream; charset=utf-8\r\n\r\n";
    let fake = Fake::new(|seen| match seen.line().contains("/events") {
        true => Act::Stall(header.to_vec()),
        false => ok("{}"),
    });
    let mut config = config(&[fake.address]);
    config.backends[0].servers[0].maxconn = 1;
    config.backends[0].timeouts.server = PATIENCE * 2;
    config.global.hard_stop_after = Some(PATIENCE * 2);
    let lb = Lb::start(config);

    let mut page = lb.connect();
    page.send("GET /events HTTP/1.1\r\nHost: t\r\n\r\n");
    assert_eq!(page.reply(true).status, 200);
    assert_eq!(lb.post("/api/v2/alerts", "[]").status, 200);

    lb.stop();
    assert!(page.is_closed());
    eventually("the balancer ends", || lb.has_ended().then_some(()));
}

#[test]
fn an_early_success_does_not_cut_off_the_upload() {
    let listener = tocsin_testkit::listener();
    let mut config = config(&[listener.local_addr().unwrap()]);
    config.backends[0].servers[0].check = false;
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = vec![0];
        stream.read_exact(&mut request).unwrap();
        stream
            .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
            .unwrap();
        stream.read_to_end(&mut request).unwrap();
        String::from_utf8(request).unwrap()
    });
    let lb = Lb::start(config);

    let mut client = lb.connect();
    let reply = client.ask("POST /hook HTTP/1.1\r\nHost: t\r\nContent-Length: 10\r\n\r\nfirst");
    assert_eq!(reply.status, 200);
    client.send(" rest");

    let request = server.join().unwrap();
    assert!(request.ends_with("\r\n\r\nfirst rest"), "{request}");
}

#[test]
fn a_half_closed_client_gets_retries_only_for_reading() {
    for (request, expected) in [("GET /", 2), ("HEAD /", 2), ("POST /api/v2/alerts", 1)] {
        let asked = count();
        let closed = count();
        let fakes = [(); 2].map(|()| {
            let (asked, closed) = (asked.clone(), closed.clone());
            Fake::new(move |_| {
                eventually("the client has closed", || (closed.load(SeqCst) > 0).then_some(()));
                if asked.fetch_add(1, SeqCst) == 0 { Act::Close } else { ok("") }
            })
        });
        let lb = Lb::over(&[&fakes[0], &fakes[1]]);

        let mut client = lb.connect();
        client.send(&format!("{request} HTTP/1.1\r\nHost: t\r\nContent-Length: 0\r\n\r\n"));
        client.stream.shutdown(Shutdown::Write).unwrap();
        closed.store(1, SeqCst);

        assert_eq!(client.reply(true).status == 200, expected == 2, "{request}");
        assert_eq!(asked.load(SeqCst), expected, "{request}");
    }
}

#[test]
fn a_response_without_a_body_keeps_the_server_connection() {
    for (method, header) in
        [("GET", "204 X"), ("GET", "304 X"), ("HEAD", "200 X\r\nContent-Length: 5")]
    {
        let fake = Fake::new(move |_| Act::Answer(format!("HTTP/1.1 {header}\r\n\r\n").into()));
        let lb = Lb::over(&[&fake]);

        let mut client = lb.connect();
        for _ in 0..3 {
            client.ask(&format!("{method} / HTTP/1.1\r\nHost: t\r\n\r\n"));
        }

        let connections = Vec::from_iter(fake.seen().iter().map(|seen| seen.connection));
        assert_eq!(connections, [connections[0]; 3], "{header}");
    }
}
