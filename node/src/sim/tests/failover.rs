//! Scripted failures of nodes on a slow network. These tests demand exact sequences of messages.

use std::ops::Range;

use tocsin_service::sim::{Random, seeds};

use super::{Replay, plain, seconds};
use crate::sim::run::run;
use crate::sim::scenario::{
    Alert, Exit, Fault, FaultKind, MINUTE, Ms, Post, SECOND, Scenario, Silence, Target,
};
use crate::sim::trace::{Request, Trace};

const GROUPS: usize = 12;

fn each_seed(count: u64, script: impl Fn(&mut Random) -> Scenario, check: impl Fn(&Trace)) {
    for seed in seeds(count) {
        let _replay = Replay(seed);
        check(&run(&Scenario { seed, ..script(&mut Random(seed)) }));
    }
}

fn requests(trace: &Trace, alert: usize) -> Vec<&Request> {
    trace.requests.iter().filter(|request| request.alerts().eq([alert])).collect()
}

fn each_group_gets(expected: &[&str]) -> impl Fn(&Trace) {
    move |trace| {
        for alert in 0..GROUPS {
            let requests = requests(trace, alert);
            let status = |one: &&Request| if one.firing.is_empty() { "resolved" } else { "firing" };
            assert_eq!(Vec::from_iter(requests.iter().map(status)), expected, "{requests:?}");
        }
    }
}

fn after(random: &mut Random, second: Ms, within: u64) -> Ms {
    second * SECOND + random.below(within).cast_signed()
}

fn power_loss(node: usize, during: Range<Ms>) -> Fault {
    Fault { during, kind: FaultKind::Down { node, exit: Exit::PowerLoss, clock_error: 0 } }
}

/// Node 0 is cut off, and gets no posts.
fn isolate(scenario: &mut Scenario, during: Range<Ms>) {
    scenario.posts.iter_mut().for_each(|post| post.node = Some(1));
    scenario
        .faults
        .push(Fault { during, kind: FaultKind::Partition { side: vec![0], is_one_way: false } });
}

#[test]
fn a_returning_node_resolves_no_alert_that_still_fires() {
    let script = |random: &mut Random| {
        let mut scenario = plain(3, GROUPS, &[seconds(20, 80)], true);
        isolate(&mut scenario, 30 * SECOND..after(random, 40, 10_000));
        Scenario { latency: 300, ..scenario }
    };
    each_seed(5, script, each_group_gets(&["firing", "resolved"]));
}

/// So many records are missing that the node stops waiting for the sync before it has them all.
#[test]
fn a_returning_node_resolves_nothing_before_it_has_the_records_of_the_others() {
    let script = |_: &mut Random| {
        let mut scenario = plain(2, GROUPS, &[seconds(20, 120)], true);
        scenario.config.routes[0].team = Some("db");
        scenario.alerts.resize(5_000, Alert { name: "Unrouted", team: "other" });
        let valid =
            |alerts: Range<usize>| alerts.map(|alert| (alert, seconds(20, 3_600))).collect();

        scenario.posts.retain(|post| post.at < 40 * SECOND);
        scenario.posts.push(Post {
            at: 40 * SECOND,
            node: None,
            is_from_prometheus: false,
            host: None,
            alerts: valid(0..5_000),
        });
        isolate(&mut scenario, seconds(30, 60));
        Scenario { latency: 900, ..scenario }
    };
    each_seed(2, script, each_group_gets(&["firing"]));
}

#[test]
fn after_a_crash_of_all_nodes_each_group_is_notified_once() {
    let script = |random: &mut Random| {
        let back = after(random, 22, 5_000);
        let crash = |node| power_loss(node, 21 * SECOND..back + after(random, 0, 600));
        Scenario {
            faults: (0..3).map(crash).collect(),
            latency: 200,
            ..plain(3, GROUPS, &[seconds(20, 120)], true)
        }
    };
    each_seed(10, script, each_group_gets(&["firing"]));
}

#[test]
fn alerts_that_expired_while_all_nodes_were_down_are_not_resolved() {
    let script = |random: &mut Random| {
        let back = after(random, 50, 40_000);
        let apart = random.choose(&[1, 30, 6_000]);
        let crash = |node| power_loss(node, 30 * SECOND..back + after(random, 0, apart));

        let mut scenario = plain(3, GROUPS, &[seconds(20, 120)], true);
        scenario.posts.retain(|post| !(back..back + 12 * SECOND).contains(&post.at));
        Scenario { faults: (0..3).map(crash).collect(), ..scenario }
    };
    each_seed(10, script, each_group_gets(&["firing"]));
}

#[test]
fn only_notifications_of_a_dying_node_are_repeated_and_only_once() {
    let script = |random: &mut Random| Scenario {
        faults: vec![power_loss(0, after(random, 22, 200)..2 * MINUTE)],
        latency: 60,
        ..plain(3, GROUPS, &[seconds(20, 120)], true)
    };
    each_seed(10, script, |trace| {
        for alert in 0..GROUPS {
            let senders = Vec::from_iter(requests(trace, alert).iter().map(|request| request.node));
            assert!(matches!(senders[..], [_] | [0, 1 | 2]), "alert {alert}: {senders:?}");
        }
    });
}

/// The node that dies may be the one that saw the resolution.
#[test]
fn an_episode_after_a_muted_resolution_is_notified_once() {
    let script = |random: &mut Random| {
        let mut scenario = plain(3, GROUPS, &[seconds(20, 30), seconds(50, 120)], true);
        scenario.config.endpoints[0].send_resolved = false;
        let during = seconds(30, 60);
        scenario.silences.push(Silence { target: Target::Name("Down"), during, change: None });
        scenario.faults.push(power_loss(random.pick(3), after(random, 42, 5_000)..2 * MINUTE));
        Scenario { latency: 200, ..scenario }
    };
    each_seed(10, script, each_group_gets(&["firing", "firing"]));
}
