//! When a streak begins, and which failures still count after a flush has ended it.

use super::*;

/// The attempt of `moment` has failed for these alerts.
fn failure(moment: Moment, firing: &[AlertHash]) -> Streak {
    let firing = firing.iter().copied().collect();
    Streak { moment, firing, nodes: ["node".to_owned()].into(), ..Streak::default() }
}

/// Alert 0 has failed, and is silenced while a request with the `listed` alerts hangs. Returns the
/// alerts of the streak after the next flush and the timeout of that request.
fn streak_after_timeout(listed: &[MemberState]) -> Vec<AlertHash> {
    let policy = policy(true, true, false);
    let mut ledger = Ledger::default();

    flush(&mut ledger, 0, &[firing(0)], &policy, Delivery::Fails);
    ledger.extend_streak(failure(moment(0, 1), &[hash(0)]));

    let content = ledger.due(&group(0, listed), &policy).unwrap();
    ledger.begin(&content, "node", at(0), moment(0, 2));

    let silenced = MemberState { mute: Some(MuteCause::Silenced), ..firing(0) };
    ledger.flush(&group(1, &[silenced, firing(1)]), &policy, moment(1, 0));

    ledger.extend_streak(failure(moment(0, 2), &content.firing));
    ledger.streak.unwrap().firing.into_iter().collect()
}

fn firing(alert: usize) -> MemberState {
    MemberState { hash: hash(alert), status: Status::Firing, mute: None }
}

#[test]
fn a_request_under_way_counts_only_if_it_lists_an_alert_that_is_still_due() {
    assert!(streak_after_timeout(&[firing(0)]).is_empty());
    assert!(streak_after_timeout(&[firing(0), firing(1)]).contains(&hash(1)));
}

#[test]
fn a_flush_ends_a_streak_that_has_the_moment_of_the_request_under_way() {
    let policy = policy(true, true, false);
    let mut ledger = Ledger::default();

    flush(&mut ledger, 0, &[firing(1)], &policy, Delivery::Fails);
    let content = ledger.due(&group(0, &[firing(1)]), &policy).unwrap();
    ledger.begin(&content, "node", at(0), moment(0, 2));
    ledger.extend_streak(failure(moment(0, 2), &[hash(0)]));

    ledger.flush(&group(1, &[firing(1)]), &policy, moment(1, 0));
    assert!(ledger.streak.unwrap().firing.is_empty());
}

/// A message at flush 1 lists only alert 1. A reload soon afterwards finds alert 0 due.
#[test]
fn only_a_debt_from_after_the_last_message_is_due_before_the_next_tick() {
    let policy = policy(true, true, false);
    let silenced = MemberState { mute: Some(MuteCause::Silenced), ..firing(0) };
    let reloaded_at = time::add(at(1), Duration::from_secs(60));

    for (owed_at, expected) in [(at(0), at(2)), (reloaded_at, reloaded_at)] {
        let mut ledger = Ledger::default();
        ledger.owe(hash(0), Moment::at(owed_at));
        flush(&mut ledger, 1, &[silenced, firing(1)], &policy, Delivery::Arrives);

        let since = ledger.pending_since(&[hash(0)], &group(1, &[firing(0), firing(1)]), &policy);
        assert_eq!(since, Some(expected));
    }
}
