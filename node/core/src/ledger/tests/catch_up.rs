//! A live alert stays out of the incident of a catch-up, and services get the pauses they need.

use super::floor::{firing, pager, resolved};
use super::*;
use crate::notification::Pace;

const LOOK: usize = 2;

/// Makes one attempt, which succeeds unless there is a `failure`.
fn attempt(ledger: &mut Ledger, members: &[MemberState], failure: Option<Failure>) -> Content {
    let content = due(ledger, members);
    let last = ledger.attempt.as_ref().map_or(ledger.confirmed_at(), |last| last.moment);
    let moment = Moment(last.max(moment(LOOK, 10)).0 + 10);
    ledger.begin(&content, "node", at(LOOK), moment);

    let Content { is_partial, .. } = content;
    let sent = Confirmed {
        moment,
        at: at(LOOK),
        tick: at(LOOK),
        is_partial,
        is_lost: false,
        data: BTreeMap::new(),
    };
    match failure {
        Some(failure) => ledger.fail(&content, moment, failure),
        None => ledger.confirm(&content, sent),
    }
    ledger.end_request(Pace::ASYNCHRONOUS, at(LOOK));
    content
}

fn due(ledger: &Ledger, members: &[MemberState]) -> Content {
    ledger.due(&GroupState { is_resumed: true, ..group(LOOK, members) }, &pager()).unwrap()
}

/// Alert 0 has had its catch-up with that outcome, and a flush has then found these members.
fn after_catch_up(failure: Option<Failure>, members: &[MemberState]) -> Ledger {
    let mut ledger = Ledger::default();
    flush(&mut ledger, 0, &[firing(0)], &pager(), Delivery::Fails);
    flush(&mut ledger, 1, &[resolved(0)], &pager(), Delivery::Fails);

    assert_eq!(attempt(&mut ledger, &[resolved(0)], failure).urgency, Urgency::CatchUp);
    ledger.flush(&group(LOOK, members), &pager(), moment(LOOK, 25));
    ledger
}

#[test]
fn the_incident_of_a_catch_up_is_closed_before_a_live_alert() {
    for failure in [None, Some(Failure::Unknown)] {
        for (members, live) in [(vec![firing(0)], 0), (vec![resolved(0), firing(1)], 1)] {
            let mut ledger = after_catch_up(failure, &members);
            attempt(&mut ledger, &members, Some(Failure::NotDelivered));

            let close = attempt(&mut ledger, &members, None);
            assert_eq!((close.firing, close.resolved), (vec![], hashes(&[0])));
            assert_eq!(close.urgency, Urgency::News);

            let page = attempt(&mut ledger, &members, None);
            assert_eq!(page.reason, Reason::First);
            assert!(
                page.firing.contains(&AlertHash(live)) && !page.catch_up.contains(&AlertHash(live))
            );
        }
    }
}

#[test]
fn a_live_alert_does_not_wait_for_a_close_that_fails_for_its_content() {
    let members = [firing(0)];
    let mut ledger = after_catch_up(None, &members);
    let narrower = due(&ledger, &members).scope.narrower().unwrap();
    let next = ledger.due_after_failure(&group(LOOK, &members), &pager(), narrower);
    assert_eq!(next.unwrap().firing, [0]);

    // A peer knows only the ledger.
    attempt(&mut ledger, &members, Some(Failure::Unknown));
    assert_eq!(attempt(&mut ledger, &members, Some(Failure::Unknown)).firing, [0]);
    assert_eq!(due(&ledger, &members).firing, [0], "the incident may be live by now");
}

#[test]
fn no_close_precedes_a_live_alert_without_an_incident() {
    let members = [firing(0)];
    assert_eq!(due(&after_catch_up(Some(Failure::NotDelivered), &members), &members).firing, [0]);

    for policy in [policy(false, true, false), policy(true, false, false)] {
        let next = after_catch_up(None, &members).due(&group(LOOK, &members), &policy);
        assert_eq!(next.unwrap().firing, [0]);
    }
}

#[test]
fn an_asynchronous_service_gets_a_pause_on_both_sides_of_that_close_only() {
    let members = [resolved(0), firing(1)];
    let mut ledger = after_catch_up(None, &members);
    let mut pauses = Vec::new();
    for members in [&members[..], &members[..], &[resolved(1)]] {
        pauses.push(ledger.pause(&due(&ledger, members), Pace::ASYNCHRONOUS, at(LOOK)).as_secs());
        attempt(&mut ledger, members, None);
    }

    assert_eq!(pauses, [4, 4, 0]);
}

#[test]
fn a_pause_counts_from_the_end_of_the_failed_request() {
    let after_unknown = Pace { after_unknown: Duration::from_secs(15), ..Pace::NONE };
    let after_failure = Pace { after_failure: Duration::from_secs(5), ..Pace::NONE };
    let later = |seconds| time::add(at(0), Duration::from_secs(seconds));

    for (pace, delivery, expected) in [
        (after_unknown, Delivery::FailsUnconfirmed, 14),
        (after_unknown, Delivery::Fails, 0),
        (after_failure, Delivery::Fails, 4),
    ] {
        let mut ledger = Ledger::default();
        let (messages, _) = flush(&mut ledger, 0, &[firing(0)], &pager(), delivery);
        ledger.end_request(pace, later(100));

        assert_eq!(ledger.pause(&messages[0], pace, later(101)).as_secs(), expected);
        assert_eq!(ledger.pause(&messages[0], pace, at(0)), Duration::ZERO, "a clock was set back");
    }
}
