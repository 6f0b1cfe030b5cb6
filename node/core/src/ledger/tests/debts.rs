//! Debts: none is lost by a failure or a merge, and each drop has a cause.

use super::*;

const FIRING: MemberState = MemberState { hash: AlertHash(0), status: Status::Firing, mute: None };

fn resolved(look: usize) -> MemberState {
    MemberState { status: Status::Resolved(at(look)), ..FIRING }
}

fn chat() -> Policy {
    policy(false, true, false)
}

/// The ledger after one flush of a firing alert.
fn after(delivery: Delivery) -> Ledger {
    let mut ledger = Ledger::default();
    flush(&mut ledger, 0, &[FIRING], &chat(), delivery);
    ledger
}

fn merged(one: &Ledger, other: &Ledger) -> Ledger {
    let mut merged = one.clone();
    merged.merge(other.clone());
    merged
}

/// Two sides of a partition: one flushes at even looks, the other at odd looks.
fn partitioned(life: &[Look], deliveries: &[Delivery], policy: &Policy) -> [Ledger; 2] {
    let mut sides = [Ledger::default(), Ledger::default()];
    for (look, states) in life.iter().enumerate() {
        flush(&mut sides[look % 2], look, &members(look, states), policy, deliveries[look]);
    }
    sides
}

proptest! {
    #[test]
    fn a_debt_is_delivered_or_reported(
        life in life(),
        deliveries in prop::collection::vec(delivery(), 16),
        policy in any_policy(),
    ) {
        let mut ledger = Ledger::default();
        let mut due = BTreeSet::new();
        let mut handled = BTreeSet::new();
        let calm = [State { fires: false, mute: None }; ALERTS];

        for (look, states) in life.iter().chain([&calm; 2]).enumerate() {
            let delivery = if look < life.len() { deliveries[look] } else { Delivery::Arrives };
            let members = members(look, states);
            due.extend(group(look, &members).hashes(MemberState::is_active));

            let (messages, dropped) = flush(&mut ledger, look, &members, &policy, delivery);
            let arrived = messages.into_iter().filter(|_| delivery.arrives());
            handled.extend(arrived.flat_map(|message| message.firing));
            for Dropped { hash, .. } in dropped {
                let state = states[index(hash)];
                prop_assert!(!state.fires && state.mute.is_some());
                handled.insert(hash);
            }
        }
        prop_assert_eq!(due, handled);
        prop_assert_eq!(ledger.needed().count(), 0);
    }

    #[test]
    fn merges_agree_in_any_order(
        life in life(),
        deliveries in prop::collection::vec(delivery(), 16),
        policy in any_policy(),
    ) {
        let [one, other] = partitioned(&life, &deliveries, &policy);
        let [earlier, _] = partitioned(&life[..life.len() / 2], &deliveries, &policy);
        let both = merged(&one, &other);

        prop_assert_eq!(&both, &merged(&other, &one));
        prop_assert_eq!(&both, &merged(&both, &other));
        prop_assert_eq!(&one, &merged(&one, &earlier));
    }
}

#[test]
fn firing_is_dropped_only_after_the_maximum_delay() {
    let at_look =
        |look| flush(&mut after(Delivery::Fails), look, &[resolved(1)], &chat(), Delivery::Arrives);

    let (messages, dropped) = at_look(13);
    assert_eq!(
        (&messages[0].catch_up, &messages[1].resolved, dropped),
        (&hashes(&[0]), &hashes(&[0]), vec![])
    );
    assert_eq!(
        at_look(14),
        (vec![], vec![Dropped { cause: DropCause::MaxDelay, hash: AlertHash(0) }])
    );
}

#[test]
fn a_dropped_alert_is_still_resolved_if_an_attempt_has_no_outcome() {
    let mut ledger = after(Delivery::Fails);
    let content = ledger.due(&group(0, &[FIRING]), &chat()).unwrap();
    ledger.begin(&content, "dead", at(0), moment(0, 9));

    let (messages, dropped) = flush(&mut ledger, 14, &[resolved(1)], &chat(), Delivery::Arrives);
    assert_eq!((messages[0].reason, dropped.len()), (Reason::AllResolved, 1));
}

#[test]
fn a_resolution_is_owed_for_the_retention_not_counting_mutes() {
    let policy = Policy { retention: Duration::from_hours(1), ..chat() };
    let dropped_at = |muted_until: usize| {
        let mut ledger = after(Delivery::Arrives);
        (1..100).find(|look| {
            let mute = (*look < muted_until).then_some(MuteCause::Silenced);
            let members = [MemberState { mute, ..resolved(1) }];
            !flush(&mut ledger, *look, &members, &policy, Delivery::Fails).1.is_empty()
        })
    };
    assert_eq!([1, 50].map(dropped_at), [Some(15), Some(63)]);
}

#[test]
fn an_old_copy_neither_revives_a_pruned_row_nor_hides_a_new_episode() {
    let old = after(Delivery::Arrives);
    let mut ledger = old.clone();
    flush(&mut ledger, 1, &[resolved(1)], &chat(), Delivery::Arrives);
    flush(&mut ledger, 30, &[], &chat(), Delivery::Arrives);
    assert!(merged(&ledger, &old).rows.is_empty() && merged(&old, &ledger).rows.is_empty());

    flush(&mut ledger, 31, &[FIRING], &chat(), Delivery::Fails);
    assert!(merged(&ledger, &old).owes(AlertHash(0)));
}

#[test]
fn a_message_of_an_older_release_pays_the_debt() {
    let mut ledger = after(Delivery::Fails);
    ledger.import(entry(0, &[0], &[]), moment(0, 9));

    assert!(!ledger.lacks(at(0), moment(0, 10)), "a renewed entry is no new message");
    assert_eq!(ledger.due(&group(1, &[FIRING]), &chat()), None);
}

#[test]
fn an_incident_that_an_older_release_left_open_in_a_mute_is_resolved() {
    let mut ledger = imported(Some(entry(0, &[], &[])));
    ledger.import_notified(&Notified::known(Some(at(0)), None, vec![], hashes(&[0])), moment(0, 0));

    let (messages, _) = flush(&mut ledger, 1, &[resolved(1)], &chat(), Delivery::Arrives);
    assert_eq!(messages[0].resolved, [0]);
}
