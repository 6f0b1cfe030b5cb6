//! The checker accepts a correct trace, and names each kind of tampering.

use super::scripts::receiver;
use super::{plain, seconds};
use crate::sim::check::{Breach, check};
use crate::sim::run::run;
use crate::sim::scenario::{Behaviour, Ms, SECOND, Scenario, Silence, Target};
use crate::sim::trace::{Call, Request, Trace};

/// An alert fires from second 20 to second 60. The trace has a firing and a resolved request.
#[track_caller]
fn finds(expected: &[Breach], tamper: impl FnOnce(&mut Scenario, &mut Trace)) {
    let mut scenario = plain(1, 1, &[seconds(20, 60)], false);
    let mut trace = run(&scenario);
    tamper(&mut scenario, &mut trace);
    trace.requests.sort_by_key(|request| request.at);

    let found = Vec::from_iter(check(&scenario, &trace).iter().map(|violation| violation.breach));
    assert_eq!(found, expected);
}

fn firing_again(trace: &mut Trace, at: Ms, status: u16) {
    trace.requests.push(Request { at, status, ..trace.requests[0].clone() });
}

#[test]
fn a_correct_trace_passes() {
    finds(&[], |_, trace| assert_eq!(trace.requests.len(), 2));
}

#[test]
fn missing_and_late_notifications_are_found() {
    finds(&[Breach::LostFiring], |_, trace| trace.requests.clear());
    finds(&[Breach::LostResolution], |_, trace| trace.requests.truncate(1));
    finds(&[Breach::Late], |_, trace| trace.requests[0].at += 2 * SECOND);
    finds(&[Breach::Late], |_, trace| trace.requests[1].at += 4 * SECOND);
    finds(&[Breach::MissedRepeat], |scenario, _| {
        scenario.config.routes[0].repeat_interval = 10 * SECOND;
    });
}

#[test]
fn wrong_notifications_are_found() {
    finds(&[Breach::Early], |_, trace| trace.requests[0].at -= SECOND);
    finds(&[Breach::Duplicate], |_, trace| firing_again(trace, 30 * SECOND, 200));
    finds(&[Breach::HeldAlertSent, Breach::FalseFiring], |_, trace| {
        firing_again(trace, 90 * SECOND, 503);
    });
    finds(&[Breach::FalseResolution, Breach::LiveAlertOmitted, Breach::LostFiring], |_, trace| {
        trace.requests[1].at = 40 * SECOND;
    });
    finds(&[Breach::RequestCutOff], |_, trace| trace.requests[0].has_response = false);
    finds(&[Breach::Misrouted], |scenario, _| scenario.config.routes[0].team = Some("web"));
    finds(&[Breach::RefusalRetried], |_, trace| {
        (0..3).for_each(|retry| firing_again(trace, 30 * SECOND + retry, 400));
    });
    finds(&[Breach::MutedAlertSent], |scenario, trace| {
        let during = seconds(20, 30);
        scenario.silences.push(Silence { target: Target::Name("Down"), during, change: None });
        trace.calls.insert(Call::Silence(0), trace.calls[&Call::Post(0)]);
    });
}

#[test]
fn faults_of_the_incident_are_found() {
    finds(&[Breach::NeedlessResolution], |_, trace| {
        trace.requests.push(Request { at: 70 * SECOND, ..trace.requests[1].clone() });
    });
    finds(&[Breach::FalseFiring, Breach::LostResolution], |_, trace| {
        let first = trace.requests[0].clone();
        trace.requests.push(Request { at: 70 * SECOND, catch_up: vec![0], ..first });
    });
}

#[test]
fn a_live_alert_in_the_incident_of_a_catch_up_is_found() {
    let mut scenario = plain(1, 1, &[seconds(20, 30), seconds(50, 200)], false);
    scenario.faults = vec![receiver(Behaviour::Unavailable, seconds(0, 35))];
    let mut trace = run(&scenario);
    trace.requests.retain(|request| request.resolved.is_empty());

    assert!(check(&scenario, &trace).iter().any(|one| one.breach == Breach::HiddenByCatchUp));
}

#[test]
fn a_new_alert_that_waits_needlessly_under_a_rate_limit_is_found() {
    finds(&[Breach::OutOfOrder], |scenario, trace| {
        scenario.faults = vec![receiver(Behaviour::Throttle, seconds(0, 120))];
        trace.requests[0].at += 10 * SECOND;
    });
}
