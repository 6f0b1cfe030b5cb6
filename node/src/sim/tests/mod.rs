//! Random scenarios, scripted scenarios, and tests of the checker itself.

mod checker;
mod failover;
mod fallback;
mod missed_outages;
mod on_call;
mod order;
mod overdue;
mod power;
mod rules;
mod scripts;
mod seeds;
mod single_faults;
mod truth;

use std::ops::Range;

use super::config::{Config, Endpoint, Route};
use super::prometheus::{Episode, Prometheus};
use super::scenario::{Alert, MINUTE, Ms, SECOND, Scenario};

/// A scenario without faults, with one endpoint. Each alert is a group and fires `during` those
/// times. Prometheus posts every two seconds, so an alert expires eight seconds after its last post.
fn plain(nodes: usize, alerts: usize, during: &[Range<Ms>], expires: bool) -> Scenario {
    let route = Route {
        group_wait: 2 * SECOND,
        group_interval: 2 * SECOND,
        repeat_interval: 240 * MINUTE,
        ..Route::default()
    };
    let endpoint = Endpoint { send_resolved: true, ..Endpoint::default() };

    let episodes = Vec::from_iter((0..alerts).flat_map(|alert| {
        during.iter().map(move |during| Episode { alert, during: during.clone(), expires })
    }));
    let prometheus = Prometheus {
        evaluation_interval: 2 * SECOND,
        resend_delay: SECOND,
        ..Prometheus::default()
    };

    Scenario {
        length: 2 * MINUTE,
        config: Config { routes: vec![route], endpoints: vec![endpoint], ..Config::default() },
        skews: vec![0; nodes],
        latency: 1,
        alerts: vec![Alert { name: "Down", team: "db" }; alerts],
        posts: prometheus.posts(&episodes, 2 * MINUTE),
        ..Scenario::default()
    }
}

fn is_small(scenario: &Scenario) -> bool {
    scenario.alerts.len() < 12 && scenario.nodes().len() <= 3 && scenario.length < 12 * MINUTE
}

fn seconds(from: Ms, to: Ms) -> Range<Ms> {
    from * SECOND..to * SECOND
}

/// Prints the seed and the command that replays it, if the test fails while this value lives.
struct Replay(u64);

impl Replay {
    fn command(&self) -> String {
        let thread = std::thread::current();
        let test = thread.name().unwrap_or("sim::");
        format!("TOCSIN_SEEDS={} cargo test --workspace --lib {test}", self.0)
    }
}

impl Drop for Replay {
    #[expect(clippy::print_stderr, reason = "the output of a failed test")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("seed {} failed; replay: {}", self.0, self.command());
        }
    }
}
