//! A hundred generated scripts, played to a node and to Debian's `prometheus-alertmanager` 0.25 at the same time: both tell
//! their webhooks the same of the same groups, in the same order, at the same times. What is known to differ is listed in
//! `verdict.rs`, by name and with its reason.

#![expect(
    clippy::panic,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "the lints' exception for tests does not reach helpers of this kind of test"
)]

#[expect(dead_code, reason = "the tests of the API use all of it")]
#[path = "../api/client.rs"]
mod client;
#[expect(dead_code, reason = "the tests of the API use all of it")]
#[path = "../api/node.rs"]
mod node;
mod script;
mod sink;
mod verdict;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use jiff::Timestamp;
use serde_json::json;
use tocsin_testkit::Alertmanager;
use tokio::time::Instant;

use client::{ask, get, post};
use node::Node;
use script::{HALF_SECONDS, Script, Step};
use sink::{Sink, Told};

const SCRIPTS: u64 = 100;
/// The first of the seeds that are played.
const SEED: u64 = 1;
/// A longer stall can move a step across a tick, or a delivery beyond the end.
const STALL_MAX: Duration = Duration::from_millis(200);
/// Scripts that begin together; the next ones begin [`STAGGER`] later. If all groups were due at one moment, the last would be late by the CPU time
/// that a build without optimization needs for the others.
const TOGETHER: usize = 10;
const STAGGER: Duration = Duration::from_millis(50);

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_hundred_scripts_are_told_alike() {
    let scripts: Vec<_> = (0..SCRIPTS).map(|number| Script::new(number, SEED + number)).collect();
    for plays_left in (0..3).rev() {
        let (told, stalled) = play_to_both(&scripts).await;
        let Err(differences) = verdict::compare(&scripts, &told, stalled) else { return };
        // One thread of a server can be held up while the one that watches is not.
        let was_held_up = STALL_MAX < stalled || differences.are_of_time;
        assert!(was_held_up && 0 < plays_left, "{}", differences.text);
        println!("played again, since something was held up: {}", differences.text);
    }
}

/// What Debian's server and ours have told, and the longest stall of this machine meanwhile.
async fn play_to_both(scripts: &[Script]) -> ([Vec<Told>; 2], Duration) {
    let sinks = [Sink::start(), Sink::start()];
    let config = |sink: &Sink| script::config(scripts, &sink.url());
    let debian = Alertmanager::start(&config(&sinks[0]));
    let node = Node::start(&config(&sinks[1]), |_, _| {}).await;
    for server in [debian.address, node.address] {
        get("/-/ready").until(server, |answer| answer.status == 200).await;
    }
    let stalls = Stalls::watch();
    let (now, epoch) = (Instant::now(), Timestamp::now());
    let delay =
        |number| Duration::from_secs(1) + STAGGER * u32::try_from(number / TOGETHER).unwrap();
    let plays =
        (0..).step_by(TOGETHER).zip(scripts.chunks(TOGETHER)).flat_map(|(first, scripts)| {
            let (start, epoch) = (now + delay(first), epoch + delay(first));
            [debian.address, node.address].map(|server| play(server, scripts, start, epoch))
        });
    join_all(plays).await;
    // The last ticks: what could still be told is told.
    tokio::time::sleep_until(now + delay(scripts.len() - 1) + script::END).await;
    let start = |receiver: &str| {
        now + delay(scripts.iter().position(|script| receiver.starts_with(&script.name)).unwrap())
    };
    let told = sinks.map(|sink| sink.take(start).filter(|told| told.at < script::END).collect());
    node.stop().await;
    (told, stalls.longest())
}

/// Sends every step at its moment.
async fn play(server: SocketAddr, scripts: &[Script], start: Instant, epoch: Timestamp) {
    let mut silences = std::collections::HashMap::new();
    for half in 0..HALF_SECONDS {
        tokio::time::sleep_until(start + Duration::from_millis(500 * half)).await;
        let steps = scripts.iter().flat_map(|script| script.steps_at(half));
        let (alerts, others): (Vec<_>, Vec<_>) = steps.partition(|step| step.is_alert());
        let alerts: Vec<_> = alerts.iter().map(|step| step.alert(half, epoch)).collect();
        if !alerts.is_empty() {
            let answer = post("/api/v2/alerts", json!(alerts)).to(server).await;
            assert_eq!(answer.status, 200, "{answer:?}");
        }
        for step in others {
            match step {
                Step::Silence { key, .. } => {
                    let silence = step.silence(half, epoch);
                    let answer = post("/api/v2/silences", silence).to(server).await;
                    silences.insert(key, answer.json()["silenceID"].as_str().unwrap().to_owned());
                }
                Step::Unsilence { key } => {
                    // One that was never made, or has ended, is left alone.
                    if let Some(id) = silences.remove(key) {
                        let path = format!("/api/v2/silence/{id}");
                        assert_eq!(ask("DELETE", path).to(server).await.status, 200);
                    }
                }
                Step::Fire { .. } | Step::Resolve { .. } => {}
            }
        }
    }
}

/// How long this machine kept a thread waiting that wanted to run: no clock of a server can do better meanwhile.
struct Stalls(Arc<AtomicU64>);

impl Stalls {
    fn watch() -> Self {
        let longest = Arc::new(AtomicU64::new(0));
        let seen = Arc::clone(&longest);
        std::thread::spawn(move || {
            const STEP: Duration = Duration::from_millis(10);
            // Ends with the test, which alone holds the other reference.
            while Arc::strong_count(&seen) > 1 {
                #[expect(
                    clippy::disallowed_methods,
                    reason = "what real time does is the question"
                )]
                let late = {
                    let before = std::time::Instant::now();
                    std::thread::sleep(STEP);
                    before.elapsed().saturating_sub(STEP)
                };
                let late = u64::try_from(late.as_millis()).unwrap_or(u64::MAX);
                seen.fetch_max(late, Ordering::Relaxed);
            }
        });
        Self(longest)
    }

    fn longest(&self) -> Duration {
        Duration::from_millis(self.0.load(Ordering::Relaxed))
    }
}
