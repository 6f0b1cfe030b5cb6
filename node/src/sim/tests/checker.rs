//! The checker accepts a correct trace, names each kind of breach, and gives the right verdict.

use super::scripts::{down, firing, post, receiver};
use super::{plain, seconds};
use crate::sim::check::{Breach, Verdict, Violation, check};
use crate::sim::run::run;
use crate::sim::scenario::{
    Behaviour, Fault, FaultKind, MINUTE, Ms, SECOND, Scenario, Silence, Target,
};
use crate::sim::trace::{Call, DropReport, Request, Trace};

/// Runs a scenario, which must be clean, and checks it again after the tampering.
#[track_caller]
fn violations(
    mut scenario: Scenario,
    tamper: impl FnOnce(&mut Scenario, &mut Trace),
) -> Vec<Violation> {
    scenario.posts.sort_by_key(|post| post.at);
    let mut trace = run(&scenario);
    let before = check(&scenario, &trace);
    assert!(before.is_empty(), "{before:?}");

    tamper(&mut scenario, &mut trace);
    trace.requests.sort_by_key(|request| request.at);
    check(&scenario, &trace)
}

/// An alert fires from second 20 to second 60. The trace has a firing and a resolved request.
fn one_episode() -> Scenario {
    plain(1, 1, &[seconds(20, 60)], false)
}

/// Two alerts of one group are notified at second 22, and alert 0 is silenced from second 40 on.
/// Alert 1 resolves at that second.
fn half_silenced(resolves_at: Ms) -> Scenario {
    let mut scenario = firing(1, 2, 2 * SECOND);
    scenario.config.routes[0].groups_by_name = true;
    scenario.silences.push(silence(Target::Alert(0), 40));
    scenario.posts.push(post(resolves_at, 1..2, seconds(20, resolves_at)));
    scenario
}

fn silence(target: Target, from: Ms) -> Silence {
    Silence { target, during: seconds(from, 3_600), change: None }
}

#[track_caller]
fn finds(expected: &[Breach], tamper: impl FnOnce(&mut Scenario, &mut Trace)) {
    let found = Vec::from_iter(violations(one_episode(), tamper).iter().map(|one| one.breach));
    assert_eq!(found, expected);
}

#[track_caller]
fn finds_in(scenario: Scenario, expected: Breach, tamper: impl FnOnce(&mut Scenario, &mut Trace)) {
    let found = violations(scenario, tamper);
    assert!(found.iter().any(|one| one.breach == expected), "{found:?}");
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
fn a_later_episode_does_not_make_up_for_a_lost_message() {
    let two_episodes = || plain(1, 1, &[seconds(20, 40), seconds(60, 80)], false);
    finds_in(two_episodes(), Breach::LostFiring, |_, trace| drop(trace.requests.drain(..2)));
    finds_in(two_episodes(), Breach::LostResolution, |_, trace| drop(trace.requests.remove(1)));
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
    finds(&[Breach::NeedlessCatchUp, Breach::LostResolution], |_, trace| {
        let first = trace.requests[0].clone();
        trace.requests.push(Request { at: 70 * SECOND, catch_up: vec![0], ..first });
    });

    let two_episodes = plain(1, 1, &[seconds(20, 40), seconds(60, 80)], false);
    finds_in(two_episodes, Breach::NotFirst, |_, trace| trace.requests[2].is_first = false);
}

#[test]
fn a_muted_resolution_that_closes_an_incident_is_found() {
    let mut scenario = half_silenced(50);
    scenario.silences.push(silence(Target::Alert(1), 40));

    finds_in(scenario, Breach::ClosedWhileFiring, |_, trace| {
        let first = trace.requests[0].clone();
        trace.requests.push(Request {
            at: 52 * SECOND,
            firing: vec![],
            resolved: vec![1],
            ..first
        });
    });
}

#[test]
fn an_incident_that_stays_open_after_a_resent_resolution_is_found() {
    let mut scenario = half_silenced(30);
    scenario.posts.push(post(50, 1..2, seconds(20, 30)));

    finds_in(scenario.clone(), Breach::LeftOpen, |_, trace| trace.requests.truncate(2));
    finds_in(scenario, Breach::NeedlessResolution, |_, trace| {
        trace.requests.push(Request { at: 70 * SECOND, ..trace.requests[2].clone() });
    });
}

#[test]
fn an_oversized_incident_that_stays_open_is_found() {
    let mut scenario = firing(1, 3, 2 * SECOND);
    scenario.config.routes[0].groups_by_name = true;
    scenario.posts = vec![
        post(20, 0..1, seconds(20, 3_600)),
        post(30, 1..3, seconds(30, 3_600)),
        post(40, 0..3, seconds(20, 40)),
    ];
    let limit = Behaviour::LimitSize { alerts: 1, status: 500 };
    scenario.faults.push(receiver(limit, seconds(0, 120)));

    finds_in(scenario, Breach::LeftOpen, |_, trace| trace.requests.truncate(1));
}

#[test]
fn a_held_alert_that_fires_anew_unheard_is_found() {
    let mut scenario = plain(2, 1, &[seconds(20, 30), seconds(60, 200)], true);
    scenario.faults.push(down(1, seconds(25, 3_600), 0));

    finds_in(scenario, Breach::LostFiring, |_, trace| trace.requests.truncate(1));
}

#[test]
fn an_alert_that_fires_anew_within_its_old_incident_is_found() {
    let mut scenario = plain(2, 1, &[seconds(20, 30), seconds(60, 200)], true);
    scenario.faults.push(down(1, seconds(25, 3_600), 0));

    finds_in(scenario, Breach::HiddenByOldIncident, |_, trace| drop(trace.requests.remove(1)));
}

#[test]
fn an_escalation_that_counts_from_a_backdated_start_is_found() {
    let mut scenario = firing(1, 1, 2 * SECOND);
    scenario.config.routes[0].group_wait = 30 * SECOND;
    scenario.posts = vec![post(60, 0..1, seconds(20, 3_600))];

    finds_in(scenario, Breach::MutedAlertSent, |_, trace| trace.requests[0].at = 61 * SECOND);
}

#[test]
fn a_live_alert_in_the_incident_of_a_catch_up_is_found() {
    let mut scenario = plain(1, 1, &[seconds(20, 30), seconds(50, 200)], false);
    scenario.faults = vec![receiver(Behaviour::Unavailable, seconds(0, 35))];

    finds_in(scenario, Breach::HiddenByCatchUp, |_, trace| {
        trace.requests.retain(|request| request.resolved.is_empty());
    });
}

#[test]
fn a_new_alert_that_waits_needlessly_under_a_rate_limit_is_found() {
    finds(&[Breach::OutOfOrder], |scenario, trace| {
        scenario.faults = vec![receiver(Behaviour::Throttle, seconds(0, 120))];
        trace.requests[0].at += 10 * SECOND;
    });
}

#[test]
fn missing_and_needless_fallbacks_are_found() {
    let mut scenario = firing(1, 1, 10 * SECOND);
    scenario.config.add_fallback(30 * SECOND);
    scenario.faults.push(receiver(Behaviour::Unavailable, seconds(0, 120)));

    finds_in(scenario.clone(), Breach::MissedFallback, |_, trace| {
        trace.requests.retain(|request| !request.key.is_fallback);
    });
    finds_in(scenario, Breach::NeedlessFallback, |scenario, _| scenario.faults.clear());
}

#[test]
fn drops_without_a_report_and_reports_without_a_cause_are_found() {
    let mut scenario = plain(1, 1, &[seconds(20, 30)], false);
    scenario.silences.push(silence(Target::Alert(0), 28));
    scenario.faults.push(receiver(Behaviour::Unavailable, seconds(0, 40)));
    finds_in(scenario, Breach::SilentDrop, |_, trace| trace.drops.clear());

    finds(&[Breach::WrongDrop], |_, trace| {
        trace.drops.push(DropReport { at: 30 * SECOND, ..DropReport::default() });
    });
}

#[test]
fn a_recent_fault_excuses_a_few_duplicates_and_a_bounded_delay() {
    let verdicts = |has_fault: bool, tamper: &dyn Fn(&mut Trace)| {
        let mut scenario = Scenario { length: 5 * MINUTE, ..firing(1, 1, 2 * SECOND) };
        scenario.faults.extend(has_fault.then(|| receiver(Behaviour::Unavailable, seconds(0, 5))));

        let found = violations(scenario, |_, trace| tamper(trace));
        Vec::from_iter(found.iter().map(|violation| violation.verdict))
    };
    let delay = |by: Ms| move |trace: &mut Trace| trace.requests[0].at += by * SECOND;
    let repeat = |at: Ms| move |trace: &mut Trace| firing_again(trace, at * SECOND, 200);

    assert_eq!(verdicts(false, &delay(10)), [Verdict::Harm]);
    assert_eq!(verdicts(true, &delay(10)), [Verdict::Timing]);
    assert_eq!(verdicts(true, &delay(90)), [Verdict::Timing]);
    assert_eq!(verdicts(true, &delay(95)), [Verdict::Gross]);

    assert_eq!(verdicts(false, &repeat(30)), [Verdict::Harm]);
    assert_eq!(verdicts(true, &repeat(30)), [Verdict::Duplicate]);
    assert_eq!(verdicts(true, &repeat(100)), [Verdict::Gross]);
    let repeat_often = |trace: &mut Trace| (30..36).for_each(|at| repeat(at)(trace));
    assert_eq!(verdicts(true, &repeat_often), [Verdict::Gross; 6]);
    let repeat_at_once = |trace: &mut Trace| (0..6).for_each(|_| repeat(30)(trace));
    assert_eq!(verdicts(true, &repeat_at_once), [Verdict::Gross; 6]);

    assert_eq!(verdicts(true, &|trace| trace.requests.clear()), [Verdict::Harm]);
}

/// Makes the page of second 122 or its repeat of second 334 ten seconds late.
fn verdict_on_delay(request: usize, change: impl FnOnce(&mut Scenario)) -> Verdict {
    let mut scenario = Scenario { length: 6 * MINUTE, ..firing(2, 1, 2 * SECOND) };
    scenario.config.routes[0].repeat_interval = 210 * SECOND;
    scenario.posts = vec![post(120, 0..1, seconds(120, 3_600))];
    change(&mut scenario);

    let found = violations(scenario, |_, trace| trace.requests[request].at += 10 * SECOND);
    found[0].verdict
}

#[test]
fn a_delay_fails_the_run_unless_a_fault_is_near() {
    let failure_until = |second: Ms| {
        move |scenario: &mut Scenario| {
            scenario.faults.push(receiver(Behaviour::Unavailable, seconds(0, second)));
        }
    };

    assert_eq!(verdict_on_delay(0, failure_until(40)), Verdict::Timing);
    assert_eq!(verdict_on_delay(0, failure_until(30)), Verdict::Gross);
    assert_eq!(verdict_on_delay(1, failure_until(40)), Verdict::Timing);
    assert_eq!(verdict_on_delay(1, failure_until(30)), Verdict::Gross);

    assert_eq!(verdict_on_delay(0, |scenario| scenario.skews[1] = SECOND), Verdict::Timing);
    assert_eq!(verdict_on_delay(0, |scenario| scenario.spans_regions = true), Verdict::Gross);
}

#[test]
fn a_node_whose_connections_are_refused_excuses_only_missed_turns() {
    for (delay, expected) in [(4, &[][..]), (7, &[Verdict::Timing])] {
        let mut scenario = firing(3, 1, MINUTE);
        let behaviour = Behaviour::RefuseConnections;
        let kind = FaultKind::Receiver { endpoint: 0, only_node: Some(0), behaviour };
        scenario.faults.push(Fault { during: seconds(0, 120), kind });

        let found = violations(scenario, |_, trace| trace.requests[0].at += delay * SECOND);
        assert_eq!(Vec::from_iter(found.iter().map(|one| one.verdict)), expected, "{delay} s");
    }
}

/// Both ends send 12 s after the cut.
#[test]
fn a_cut_link_excuses_a_duplicate_only_while_that_endpoint_fails() {
    for (endpoint, until, is_excused) in [(0, 60, true), (0, 5, false), (1, 60, false)] {
        let mut scenario = firing(3, 1, MINUTE);
        scenario.config.endpoints.push(scenario.config.endpoints[0].clone());
        let behaviour = Behaviour::RefuseConnections;
        let failure = FaultKind::Receiver { endpoint, only_node: Some(2), behaviour };
        scenario.faults = vec![
            Fault { during: seconds(0, until), kind: failure },
            Fault { during: seconds(10, 100), kind: FaultKind::CutLink { ends: [0, 1] } },
        ];

        let found = violations(scenario, |_, trace| {
            let first = trace.requests.iter().find(|one| one.endpoint == 0).unwrap().clone();
            trace.requests.retain(|one| one.endpoint != 0);
            trace.requests.extend([0, 1].map(|node| Request { node, ..first.clone() }));
        });
        assert_eq!(found.is_empty(), is_excused, "{endpoint}, {until}: {found:?}");
    }
}
