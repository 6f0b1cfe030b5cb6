//! What Tocsin adds to Alertmanager never delays, blocks or swallows a live alert.

use super::*;

const LONG_AGO: usize = 0;

pub(super) fn pager() -> Policy {
    policy(true, true, false)
}

fn member(hash: u64, status: Status) -> MemberState {
    MemberState { hash: AlertHash(hash), status, mute: None }
}

pub(super) fn firing(hash: u64) -> MemberState {
    member(hash, Status::Firing)
}

fn held(hash: u64) -> MemberState {
    member(hash, Status::Held(at(LONG_AGO)))
}

pub(super) fn resolved(hash: u64) -> MemberState {
    member(hash, Status::Resolved(at(LONG_AGO)))
}

fn silenced(member: MemberState) -> MemberState {
    MemberState { mute: Some(MuteCause::Silenced), ..member }
}

fn deliver(ledger: &mut Ledger, look: usize, members: &[MemberState]) -> Vec<Content> {
    flush(ledger, look, members, &pager(), Delivery::Arrives).0
}

/// The receiver has confirmed alert 0. A message with alerts 1 and 2 has then got status 500.
fn after_failed_storm() -> Ledger {
    let mut ledger = Ledger::default();
    deliver(&mut ledger, 0, &[firing(0)]);
    flush(&mut ledger, 1, &[0, 1, 2].map(firing), &pager(), Delivery::FailsUnconfirmed);
    ledger
}

#[test]
fn an_unmuted_resolution_closes_the_incident_of_a_muted_alert() {
    for muted in ["Fs", "Fi", "Fk"] {
        let parked = format!("F {muted} {muted} F");
        check(&pager(), [&parked, "F F - -", "- - - -"], &["F01", ".", "R1", "F0"]);
    }
}

#[test]
fn a_muted_resolution_waits_only_for_alerts_of_the_last_firing_message() {
    let life = ["F Fs Fs Fs", "- F Fs -s", "- - - -"];
    check(&pager(), life, &["F0", "F1", ".", "R1"]);
}

#[test]
fn the_alert_after_a_closed_incident_is_a_first_notification() {
    for send_resolved in [true, false] {
        let policy = policy(true, send_resolved, false);
        let mut ledger = Ledger::default();
        flush(&mut ledger, 0, &[firing(0), firing(1)], &policy, Delivery::Arrives);
        flush(&mut ledger, 1, &[silenced(firing(0)), resolved(1)], &policy, Delivery::Arrives);

        let (messages, _) = flush(&mut ledger, 2, &[firing(0)], &policy, Delivery::Arrives);
        assert_eq!(messages[0].reason, Reason::First);
    }
}

#[test]
fn an_alert_is_notified_again_if_the_other_side_of_a_partition_has_closed_its_incident() {
    let mut ledger = Ledger::default();
    deliver(&mut ledger, 0, &[firing(0)]);
    let mut other_side = ledger.clone();
    deliver(&mut ledger, 1, &[firing(0), firing(1)]);
    deliver(&mut other_side, 2, &[resolved(0)]);

    ledger.merge(other_side);
    let messages = deliver(&mut ledger, 3, &[resolved(0), firing(1)]);
    assert_eq!((messages[0].reason, &messages[0].firing), (Reason::First, &hashes(&[1])));
}

#[test]
fn after_a_failure_live_alerts_go_first_and_the_rest_follows() {
    let mut ledger = after_failed_storm();
    let messages = deliver(&mut ledger, 2, &[resolved(0), resolved(1), resolved(2), firing(3)]);

    let lists = messages.iter().map(|one| (one.firing.clone(), one.resolved.clone()));
    let expected: [Pair<'_>; 3] = [(&[3], &[]), (&[1, 2, 3], &[0]), (&[3], &[1, 2])];
    assert_eq!(
        Vec::from_iter(lists),
        expected.map(|(firing, resolved)| (hashes(firing), hashes(resolved)))
    );
}

#[test]
fn a_failed_closing_message_narrows_to_the_last_confirmed_message() {
    let members = [0, 1, 2].map(resolved);
    // The catch-ups have been dropped by then, but the storm may have arrived.
    let group = group(20, &members);
    let mut ledger = after_failed_storm();
    flush(&mut ledger, 20, &members, &pager(), Delivery::FailsUnconfirmed);

    let whole = ledger.due(&group, &pager()).unwrap();
    assert_eq!(whole.resolved, [0, 1, 2]);
    let narrow = ledger.due_after_failure(&group, &pager(), whole.scope.narrower().unwrap());
    assert_eq!(narrow.map(|one| (one.resolved, one.scope)), Some((hashes(&[0]), Scope::Incident)));
}

#[test]
fn a_held_alert_causes_no_message() {
    let mut ledger = Ledger::default();
    deliver(&mut ledger, 0, &[firing(0)]);

    assert_eq!(deliver(&mut ledger, 2 * REPEAT, &[held(0), held(1)]), []);
}

#[test]
fn a_held_alert_that_the_receiver_knows_stays_listed() {
    let mut ledger = Ledger::default();
    deliver(&mut ledger, 0, &[firing(0), firing(1)]);

    let messages = deliver(&mut ledger, 1, &[held(0), resolved(1), held(2)]);
    assert_eq!((&messages[0].firing, &messages[0].resolved), (&hashes(&[0]), &hashes(&[1])));
}

#[test]
fn an_owed_alert_is_sent_as_ordinary_firing_while_it_is_held() {
    let at_look = |look| {
        let mut ledger = Ledger::default();
        flush(&mut ledger, 0, &[firing(0)], &pager(), Delivery::Fails);
        deliver(&mut ledger, look, &[held(0)]).pop().map(|one| (one.firing, one.catch_up))
    };

    assert_eq!(at_look(12), Some((hashes(&[0]), vec![])));
    assert_eq!(at_look(13), None, "beyond --notify.max-delay");
}

#[test]
fn a_node_that_has_not_got_the_resolution_yet_owes_nothing_for_the_same_flush() {
    let mut ledger = Ledger::default();
    deliver(&mut ledger, 0, &[firing(0)]);

    ledger.flush(&group(1, &[resolved(0)]), &pager(), moment(1, 0));
    ledger.flush(&group(1, &[firing(0)]), &pager(), moment(1, 1));
    assert!(!ledger.owes(AlertHash(0)));

    ledger.flush(&group(2, &[firing(0)]), &pager(), moment(2, 0));
    assert!(ledger.owes(AlertHash(0)));
}
