//! Scripted outages that arrive only as a resolution. Each test runs the product, and then shows
//! that the checker objects to the opposite outcome.

use std::ops::Range;

use super::scripts::{delivered, down, post, receiver};
use super::{plain, seconds};
use crate::sim::check::{Breach, Verdict, check};
use crate::sim::config::INHIBITOR;
use crate::sim::run::run;
use crate::sim::scenario::{
    Behaviour, Fault, FaultKind, MINUTE, Ms, Post, SECOND, Scenario, Silence, Target,
};
use crate::sim::trace::{GroupKey, Request, Trace};

/// Alert 0 fires in that time, and the balancer is down from second 10 to second 50. The resolution
/// first arrives at second 50, and again at second 52.
fn missed(nodes: usize, during: Range<Ms>) -> Scenario {
    let mut scenario = plain(nodes, 1, &[during], false);
    scenario.config.routes[0].group_wait = 10 * SECOND;
    scenario.config.routes[0].group_interval = 20 * SECOND;
    scenario.balancer_down.push(seconds(10, 50));
    scenario.length = 4 * MINUTE;
    scenario
}

fn long_enough() -> Scenario {
    missed(1, seconds(20, 40))
}

/// Adds alert 1, which inhibits alert 0, and whose only post arrives at second 110.
fn with_missed_source(during: Range<Ms>) -> Scenario {
    let mut scenario = long_enough();
    scenario.config.inhibits = true;
    scenario.alerts.push(scenario.alerts[0]);
    scenario.alerts[1].name = INHIBITOR;
    scenario.posts.push(Post { is_from_prometheus: true, ..post(110, 1..2, during) });
    scenario.posts.sort_by_key(|post| post.at);
    scenario
}

fn silence(during: Range<Ms>) -> Silence {
    Silence { target: Target::Alert(0), during, change: None }
}

#[track_caller]
fn objects(scenario: &Scenario, breach: Breach, tamper: impl FnOnce(&mut Trace)) {
    let mut trace = run(scenario);
    tamper(&mut trace);
    trace.requests.sort_by_key(|request| request.at);

    let found = check(scenario, &trace);
    let is_expected = found.iter().any(|one| (one.breach, one.verdict) == (breach, Verdict::Harm));
    assert!(is_expected, "{found:?}");
}

fn catch_ups(scenario: &Scenario) -> Vec<Ms> {
    let requests = delivered(scenario.clone());

    requests.iter().filter(|one| one.catch_up.contains(&0)).map(|one| one.at / SECOND).collect()
}

/// One catch-up arrives within those seconds, and the checker demands it.
#[track_caller]
fn pages(scenario: &Scenario, within: Range<Ms>) {
    let sent = catch_ups(scenario);
    std::assert_matches!(sent[..], [at] if within.contains(&at));

    objects(scenario, Breach::LostCatchUp, |trace| {
        trace.requests.retain(|request| !request.alerts().any(|alert| alert == 0));
    });
}

/// No further catch-up arrives, and the checker forbids one.
#[track_caller]
fn forbids_catch_up(scenario: &Scenario) {
    let at = 200 * SECOND;
    let request = Request {
        at,
        key: GroupKey::new(0, &scenario.config.routes[0]),
        is_first: true,
        firing: vec![0],
        catch_up: vec![0],
        status: 200,
        closed_at: Some(at + 20),
        has_response: true,
        ..Request::default()
    };

    objects(scenario, Breach::FalseFiring, |trace| trace.requests.push(request));
}

#[track_caller]
fn stays_quiet(scenario: &Scenario) {
    assert_eq!(delivered(scenario.clone()), []);
    forbids_catch_up(scenario);
}

#[test]
fn an_outage_behind_a_failed_balancer_is_caught_up() {
    for nodes in [1, 3] {
        pages(&missed(nodes, seconds(20, 40)), 52..55);
    }
}

#[test]
fn an_outage_while_all_nodes_are_down_is_caught_up() {
    let faults = Vec::from_iter((0..2).map(|node| down(node, seconds(10, 50), 0)));

    pages(&Scenario { faults, balancer_down: Vec::new(), ..missed(2, seconds(20, 40)) }, 52..70);
}

#[test]
fn an_outage_beside_a_notified_alert_is_caught_up_at_the_pace_of_the_group() {
    let mut scenario = missed(1, seconds(20, 44));
    scenario.config.routes[0].groups_by_name = true;
    scenario.alerts.push(scenario.alerts[0]);
    scenario.posts.insert(0, post(5, 1..2, seconds(5, 3_600)));

    pages(&scenario, 55..56);
}

#[test]
fn a_possible_target_is_caught_up_after_its_wait_for_a_source() {
    pages(&with_missed_source(seconds(44, 48)), 140..143);
}

#[test]
fn a_source_that_fires_after_the_outage_inhibits_no_catch_up() {
    pages(&with_missed_source(seconds(100, 3_600)), 140..143);
}

#[test]
fn an_outage_is_caught_up_once_although_the_receiver_fails() {
    let mut scenario = long_enough();
    scenario.faults.push(receiver(Behaviour::Unavailable, seconds(0, 150)));

    pages(&scenario, 150..161);
    forbids_catch_up(&scenario);
}

#[test]
fn an_outage_shorter_than_group_wait_stays_quiet() {
    stays_quiet(&missed(1, seconds(20, 28)));
}

#[test]
fn a_silenced_outage_stays_quiet() {
    stays_quiet(&Scenario { silences: vec![silence(seconds(15, 45))], ..long_enough() });
}

#[test]
fn a_silence_at_the_time_of_delivery_drops_the_catch_up() {
    let scenario = Scenario { silences: vec![silence(seconds(45, 3_600))], ..long_enough() };

    assert_eq!(delivered(scenario), []);
}

#[test]
fn an_outage_outside_the_hours_of_its_route_stays_quiet() {
    let mut scenario = long_enough();
    scenario.config.routes[0].muted = Some(0..MINUTE);
    scenario.balancer_down[0].end = 70 * SECOND;

    stays_quiet(&scenario);
}

#[test]
fn an_outage_whose_source_was_missed_too_stays_quiet() {
    stays_quiet(&with_missed_source(seconds(18, 42)));
}

#[test]
fn an_outage_that_began_before_the_first_start_stays_quiet() {
    let join = Fault { during: seconds(25, 25), kind: FaultKind::Join { node: 0 } };

    stays_quiet(&Scenario { faults: vec![join], ..long_enough() });
}

#[test]
fn an_outage_that_is_too_old_stays_quiet() {
    let mut scenario = long_enough();
    scenario.config.max_delay = Some(MINUTE);
    scenario.balancer_down[0].end = 110 * SECOND;

    stays_quiet(&scenario);
}

#[test]
fn a_missed_outage_does_not_escalate() {
    let mut scenario = long_enough();
    scenario.config.escalation_receiver = Some(0);

    stays_quiet(&scenario);
}

#[test]
fn a_resolution_that_is_posted_once_stays_quiet() {
    let mut scenario = long_enough();
    scenario.posts.retain(|post| post.at <= 50 * SECOND);

    stays_quiet(&scenario);
}

#[test]
fn the_resolutions_of_a_script_stay_quiet() {
    let mut scenario = long_enough();
    scenario.posts.iter_mut().for_each(|post| post.is_from_prometheus = false);

    stays_quiet(&scenario);
}
