//! Scripted scenarios for acknowledgements and escalations, mostly longer than random scenarios.

use std::ops::Range;

use super::scripts::{delivered, down, firing, post};
use super::seconds;
use crate::sim::scenario::{Change, MINUTE, Ms, SECOND, Scenario, Silence, Target};

/// The alerts are one group on one node, fire from second 20 on, and are flushed every ten minutes.
fn half_an_hour(alerts: usize) -> Scenario {
    let mut scenario = firing(1, alerts, 10 * MINUTE);
    scenario.config.routes[0].groups_by_name = true;
    scenario.length = 31 * MINUTE;
    scenario
}

/// Each alert is escalated after five minutes, in at most one message a minute.
fn escalation(alerts: usize) -> Scenario {
    let mut scenario = half_an_hour(alerts);
    scenario.config.escalation_receiver = Some(0);
    scenario.config.routes[0].group_wait = 5 * MINUTE;
    scenario.config.routes[0].group_interval = MINUTE;
    scenario
}

fn acknowledge(alert: usize, during: Range<Ms>) -> Silence {
    Silence { target: Target::Acknowledge(alert), during, change: None }
}

/// Compares the second and the firing alerts of each message.
#[track_caller]
fn check(scenario: Scenario, expected: &[&str]) {
    let lines = delivered(scenario).into_iter().map(|mut request| {
        request.firing.sort_unstable();
        format!("{} {:?}", request.at / SECOND, request.firing)
    });
    assert_eq!(Vec::from_iter(lines), expected);
}

#[test]
fn an_alert_with_more_labels_is_neither_muted_by_an_acknowledgement_nor_ends_it() {
    let mut scenario = half_an_hour(2);
    scenario.has_wider_alert = true;
    scenario.silences.push(acknowledge(0, seconds(21, 3_600)));
    scenario.posts.push(post(30, 1..2, seconds(20, 30)));
    check(scenario, &["22 [1]", "622 []"]);
}

#[test]
fn an_acknowledgement_that_ends_between_two_flushes_notifies_again() {
    for change in [None, Some(Change::Expire(40 * SECOND))] {
        let mut scenario = half_an_hour(1);
        scenario.silences.push(Silence { change, ..acknowledge(0, seconds(30, 50)) });
        check(scenario, &["22 [0]", "622 [0]"]);
    }
}

#[test]
fn a_firing_period_is_new_15_minutes_after_the_resolution_although_no_flush_has_seen_that() {
    let cases = [(939, &["22 [0]", "622 []"][..]), (941, &["22 [0]", "622 []", "943 [0]"])];

    for (second, expected) in cases {
        let mut scenario = half_an_hour(1);
        scenario.silences.push(acknowledge(0, seconds(30, 3_600)));
        scenario
            .posts
            .extend([post(40, 0..1, seconds(20, 40)), post(second, 0..1, seconds(second, 3_600))]);
        check(scenario, expected);
    }
}

#[test]
fn a_replica_that_resends_an_old_resolution_ends_no_acknowledgement() {
    let mut scenario = half_an_hour(1);
    scenario.silences.push(acknowledge(0, seconds(35, 3_600)));
    for second in (60..1_800).step_by(60) {
        scenario.posts.push(post(second, 0..1, seconds(20, 30)));
        scenario.posts.push(post(second + 50, 0..1, seconds(21, second + 290)));
    }
    check(scenario, &["22 [0]", "622 []"]);
}

#[test]
fn each_alert_waits_by_itself_and_due_alerts_share_a_message() {
    let mut scenario = escalation(4);
    let starts = [20, 30, 70, 200].into_iter().enumerate();
    scenario.posts = starts.map(|(one, at)| post(at, one..one + 1, seconds(at, 3_600))).collect();
    check(scenario, &["320 [0]", "380 [0, 1, 2]", "500 [0, 1, 2, 3]"]);
}

#[test]
fn a_backdated_alert_waits_from_its_arrival() {
    let mut scenario = escalation(1);
    scenario.posts = vec![post(400, 0..1, seconds(20, 3_600))];

    check(scenario, &["700 [0]"]);
}

#[test]
fn the_shortest_mute_restarts_the_clock_in_both_kinds_of_escalation_route() {
    for (target, has_flag) in [(Target::Name("Down"), true), (Target::Acknowledge(0), false)] {
        let mut scenario = escalation(1);
        scenario.config.escalation_receiver = has_flag.then_some(0);
        scenario.config.routes[0].groups_by_name = has_flag;
        scenario.silences.push(Silence { target, during: seconds(100, 101), change: None });
        scenario.faults.push(down(0, seconds(200, 210), 0));
        check(scenario, &["401 [0]"]);
    }
}

#[test]
fn the_clock_survives_a_restart_and_a_gap_of_less_than_15_minutes() {
    for (second, expected) in [(150, "320 [0]"), (939, "939 [0]"), (941, "1241 [0]")] {
        let mut scenario = escalation(1);
        scenario
            .posts
            .extend([post(40, 0..1, seconds(20, 40)), post(second, 0..1, seconds(second, 3_600))]);
        scenario.faults.push(down(0, seconds(200, 210), 0));
        check(scenario, &[expected]);
    }
}

#[test]
fn a_start_with_the_clock_behind_escalates_nothing_early() {
    let faults = vec![down(2, seconds(30, 35), -60 * MINUTE)];
    let scenario = Scenario { skews: vec![0; 3], faults, length: 6 * MINUTE, ..escalation(1) };

    check(scenario, &["320 [0]"]);
}
