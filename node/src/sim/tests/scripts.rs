//! The parts of scripted scenarios.

use std::ops::Range;

use tocsin_service::sim::seeds;

use super::{Replay, plain, seconds};
use crate::sim::check::{check, report};
use crate::sim::run::run;
use crate::sim::scenario::{Behaviour, Exit, Fault, FaultKind, Ms, Post, SECOND, Scenario};
use crate::sim::trace::Request;

/// Runs the checker, and returns the accepted requests of the last seed.
pub(super) fn delivered(mut scenario: Scenario) -> Vec<Request> {
    scenario.posts.sort_by_key(|post| post.at);
    let mut requests = Vec::new();
    for seed in seeds(1) {
        let _replay = Replay(seed);
        scenario.seed = seed;
        let trace = run(&scenario);
        if let Some(violation) = check(&scenario, &trace).first() {
            panic!("{}", report(&scenario, &trace, violation));
        }
        requests = trace.requests;
    }
    requests.retain(Request::is_accepted);
    requests
}

/// The alerts fire from second 20 on, and are due at second 22 and then every `interval`.
pub(super) fn firing(nodes: usize, alerts: usize, interval: Ms) -> Scenario {
    let mut scenario = plain(nodes, alerts, &[], false);
    scenario.config.routes[0].group_interval = interval;
    scenario.posts.push(post(20, 0..alerts, seconds(20, 3_600)));
    scenario
}

pub(super) fn post(second: Ms, alerts: Range<usize>, times: Range<Ms>) -> Post {
    Post {
        at: second * SECOND,
        node: None,
        is_from_prometheus: false,
        host: None,
        alerts: alerts.map(|one| (one, times.clone())).collect(),
    }
}

pub(super) fn receiver(behaviour: Behaviour, during: Range<Ms>) -> Fault {
    Fault { during, kind: FaultKind::Receiver { endpoint: 0, only_node: None, behaviour } }
}

pub(super) fn down(node: usize, during: Range<Ms>, clock_error: Ms) -> Fault {
    Fault { during, kind: FaultKind::Down { node, exit: Exit::PowerLoss, clock_error } }
}
