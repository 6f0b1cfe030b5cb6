//! Limits and queues.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};

use super::stage::{get, served, show};
use super::{Change, Stage, play, scenario};
use crate::harness::*;

const ONE_AT_A_TIME: Change = ("203.0.113.10:9093 check", "203.0.113.10:9093 maxconn 1 check");

/// Server 1 answers once the latch is open, and counts who has come.
fn latched(stage: &Stage) -> (Arc<AtomicBool>, Arc<AtomicUsize>) {
    let (open, come) = (Arc::<AtomicBool>::default(), count());
    let (may, counted) = (open.clone(), come.clone());
    stage.act(1, move |_| {
        counted.fetch_add(1, SeqCst);
        eventually("the latch", || may.load(SeqCst).then_some(()));
        served(200, "let through")
    });
    (open, come)
}

fn wait_come(come: &AtomicUsize, n: usize) {
    eventually("requests at the server", || (come.load(SeqCst) >= n).then_some(()));
}

/// Waits until the latched server and the second server together have received `sent` requests.
fn wait_arrived(stage: &Stage, come: &AtomicUsize, sent: usize) {
    let arrived = || come.load(SeqCst) + stage.servers[1].seen().len();
    eventually("all requests at a server", || (arrived() >= sent).then_some(()));
}

#[test]
fn limits_hold_as_haproxys() {
    play(&[
        scenario("a second request waits for its turn", |stage| {
            let (open, come) = latched(stage);
            let (mut one, mut two) = (stage.connect(), stage.connect());
            one.send(&get("/1"));
            wait_come(&come, 1);
            two.send(&get("/2"));
            stage.wait_field("BACKEND", "scur", "2");
            if stage.field("alertmanager1", "slim").is_empty() {
                wait_come(&come, 2);
            } else {
                stage.wait_field("BACKEND", "qcur", "1");
            }
            stage.note_fields("alertmanager1", &["scur", "slim", "qlimit"]);
            stage.note_fields("BACKEND", &["qcur", "scur"]);
            stage.fact(format!("at the server: {}", come.load(SeqCst)));
            open.store(true, SeqCst);
            stage.fact(show(&one.reply(false)));
            stage.fact(show(&two.reply(false)));
            stage.note_log_by_path(2);
            stage.note_fields("BACKEND", &["qcur", "qmax"]);
        })
        .file(&[ONE_AT_A_TIME])
        .twin(&[]),
        scenario("a wait that lasts too long is 503", |stage| {
            let (open, come) = latched(stage);
            let (mut one, mut two) = (stage.connect(), stage.connect());
            one.send(&get("/1"));
            wait_come(&come, 1);
            if !stage.fault {
                open.store(true, SeqCst);
                // Once it is logged, its place is free.
                stage.access(1);
            }
            let reply = two.ask(&get("/2"));
            stage.note(&mut two, &reply);
            open.store(true, SeqCst);
            stage.fact(show(&one.reply(false)));
            stage.note_log_by_path(2);
        })
        .file(&[ONE_AT_A_TIME, ("timeout queue 1m", "timeout queue 300ms")]),
        scenario("a full server hands its share to the others", |stage| {
            let (open, come) = latched(stage);

            // The first request may go to the second server.
            let mut held = vec![];
            while come.load(SeqCst) == 0 {
                assert!(held.len() < 10, "the first server gets no request");
                held.push(stage.connect());
                held.last_mut().unwrap().send(&get("/1"));
                wait_arrived(stage, &come, held.len());
            }

            let clients: Vec<_> = (0..4)
                .map(|_| {
                    let mut talk = stage.connect();
                    talk.send(&get("/n"));
                    talk
                })
                .collect();
            stage.wait_field("FRONTEND", "req_tot", &(4 + held.len()).to_string());
            wait_arrived(stage, &come, 4 + held.len());

            stage.fact(format!("at the full one: {}", come.load(SeqCst)));
            open.store(true, SeqCst);
            let answers: Vec<_> = clients.into_iter().map(|mut t| t.reply(false).status).collect();
            stage.fact(format!("{answers:?}"));
        })
        .servers(2)
        .file(&[ONE_AT_A_TIME])
        .twin(&[]),
        scenario("a frontend takes no more than its share of connections", |stage| {
            let (mut one, mut two) = (stage.connect(), stage.connect());
            // Both are being served: one that is idle would give way.
            let (open, come) = latched(stage);
            one.send(&get("/1"));
            two.send(&get("/2"));
            wait_come(&come, 2);
            let mut three = stage.connect();
            three.send(&get("/3"));
            if stage.field("FRONTEND", "slim") == "2" {
                three.stream.set_read_timeout(Some(std::time::Duration::from_millis(400))).unwrap();
                stage.fact(format!("the third: {}", three.reply(false).status));
                three.stream.set_read_timeout(Some(PATIENCE)).unwrap();
            } else {
                wait_come(&come, 3);
            }
            stage.fact(format!("at the server: {}", come.load(SeqCst)));
            stage.note_fields("FRONTEND", &["slim", "scur"]);
            open.store(true, SeqCst);
            stage.fact(show(&one.reply(false)));
            stage.fact(show(&two.reply(false)));
            drop((one, two));
            stage.fact(show(&three.reply(false)));
        })
        .file(&[(
            "frontend alertmanager_frontend\n",
            "frontend alertmanager_frontend\n    maxconn 2\n",
        )])
        .twin(&[]),
        scenario("limits of 0 are none", |stage| {
            stage.act(1, |_| {
                std::thread::sleep(SHORT);
                served(200, "slow")
            });
            stage.get("/");
        })
        .file(&[
            ("maxconn 4096", "maxconn 0"),
            ("maxconn 3000", "maxconn 0"),
            ("timeout http-request 10s", "timeout http-request 0"),
            ("timeout queue 1m", "timeout queue 0"),
            ("timeout connect 10s", "timeout connect 0"),
            ("timeout client 1m", "timeout client 0"),
            ("timeout server 1m", "timeout server 0"),
            ("timeout http-keep-alive 10s", "timeout http-keep-alive 0"),
        ])
        .twin(&[("timeout server 1m", "timeout server 300ms")]),
        scenario("a server's limit changes while it runs", |stage| {
            if stage.fault {
                stage.fact(stage.say("set maxconn server alertmanager_backend/alertmanager1 1"));
            }
            let (open, come) = latched(stage);
            let (mut one, mut two) = (stage.connect(), stage.connect());
            one.send(&get("/1"));
            wait_come(&come, 1);
            two.send(&get("/2"));
            stage.wait_field("BACKEND", "scur", "2");
            if !stage.fault {
                wait_come(&come, 2);
            }
            stage.fact(format!("at the server: {}", come.load(SeqCst)));
            open.store(true, SeqCst);
            stage.fact(show(&one.reply(false)));
            stage.fact(show(&two.reply(false)));
            stage.note_fields("alertmanager1", &["slim"]);
        }),
        scenario("fewest connections first", |stage| {
            let (open, come) = latched(stage);
            let mut held = vec![];
            // Until one request is held by the first server.
            while come.load(SeqCst) == 0 {
                assert!(held.len() < 10, "the first server gets no request");
                let mut talk = stage.connect();
                talk.send(&get("/held"));
                held.push(talk);
                wait_arrived(stage, &come, held.len());
                stage.wait_field("alertmanager2", "scur", "0");
            }
            let before = stage.servers[1].seen().len();
            for _ in 0..6 {
                let mut talk = stage.connect();
                talk.send(&get("/n"));
                held.push(talk);
                wait_arrived(stage, &come, held.len());
                stage.wait_field("alertmanager2", "scur", "0");
            }
            stage.fact(format!(
                "all to the idle one: {}",
                stage.servers[1].seen().len() - before == 6
            ));
            open.store(true, SeqCst);
        })
        .servers(2)
        .file(&[("balance roundrobin", "balance leastconn")])
        .twin(&[]),
    ]);
}
