//! Resolutions that close an incident of muted alerts, and alerts that fire anew after an expiry.

use super::floor::{firing, pager, resolved};
use super::*;
use crate::continuity::Gap;

fn muted(member: MemberState, cause: MuteCause) -> MemberState {
    MemberState { mute: Some(cause), ..member }
}

/// Alerts 0 and 1 have been notified, and then the resolution of alert 1.
fn half_resolved(policy: &Policy) -> Ledger {
    let mut ledger = Ledger::default();
    flush(&mut ledger, 0, &[firing(0), firing(1)], policy, Delivery::Arrives);
    flush(&mut ledger, 1, &[firing(0), resolved(1)], policy, Delivery::Arrives);
    ledger
}

/// A flush after all resolved members have been posted. Returns the resolved alerts of each message.
fn resend(
    ledger: &mut Ledger,
    look: usize,
    members: &[MemberState],
    policy: &Policy,
) -> Vec<Vec<AlertHash>> {
    let group = group(look, members);
    let fresh = group.hashes(MemberState::is_resolved);
    ledger.close_muted_incident(&fresh, &group, policy, moment(look, 0));

    let (messages, _) = flush(ledger, look, members, policy, Delivery::Arrives);
    messages.into_iter().map(|content| content.resolved).collect()
}

#[test]
fn a_resent_or_never_notified_resolution_closes_the_incident_once() {
    use MuteCause::{Acknowledged, Inhibited, Moved, Silenced};

    for cause in [Silenced, Inhibited, Acknowledged, Moved] {
        for closer in [1, 2] {
            let mut ledger = half_resolved(&pager());
            let members = [muted(firing(0), cause), resolved(closer)];
            assert_eq!(resend(&mut ledger, 2, &members, &pager()), [[closer]]);
            assert!(resend(&mut ledger, 3, &members, &pager()).is_empty());

            let (messages, _) = flush(&mut ledger, 4, &[firing(3)], &pager(), Delivery::Arrives);
            assert_eq!(messages[0].reason, Reason::First);
        }
    }
}

#[test]
fn a_resent_resolution_closes_nothing_while_an_alert_is_unmuted_or_waits_to_escalate() {
    let held = MemberState { status: Status::Held(at(1)), ..firing(0) };
    for other in [firing(0), held, muted(firing(0), MuteCause::Waiting)] {
        let mut ledger = half_resolved(&pager());
        assert!(resend(&mut ledger, 2, &[other, resolved(1)], &pager()).is_empty(), "{other:?}");
    }
}

#[test]
fn a_chat_gets_no_resolution_twice() {
    let chat = policy(false, true, false);
    let members = [muted(firing(0), MuteCause::Silenced), resolved(1)];

    assert!(resend(&mut half_resolved(&chat), 2, &members, &chat).is_empty());
}

#[test]
fn without_send_resolved_the_incident_is_closed_in_the_ledger() {
    let policy = policy(true, false, false);
    let mut ledger = half_resolved(&policy);
    let members = [muted(firing(0), MuteCause::Silenced), resolved(1)];
    assert!(resend(&mut ledger, 2, &members, &policy).is_empty());

    let (messages, _) = flush(&mut ledger, 3, &[firing(0)], &policy, Delivery::Arrives);
    assert_eq!(messages[0].reason, Reason::First);
}

#[test]
fn a_stale_node_does_not_close_the_incident_again() {
    let members = [muted(firing(0), MuteCause::Silenced), resolved(1)];
    let mut ledger = half_resolved(&pager());
    let mut stale = ledger.clone();
    resend(&mut ledger, 2, &members, &pager());

    stale.close_muted_incident(&[AlertHash(1)], &group(3, &members), &pager(), moment(3, 0));
    ledger.merge(stale);
    assert_eq!(ledger.due(&group(3, &members), &pager()), None);
}

#[test]
fn while_configurations_differ_only_mutes_that_all_nodes_share_let_an_incident_close() {
    use MuteCause::{Inhibited, Moved, Silenced};

    for (cause, closes) in [(Silenced, true), (Inhibited, false), (Moved, false)] {
        let members = [muted(firing(0), cause), resolved(1)];
        let group = GroupState { differs_since: Some(moment(0, 0)), ..group(2, &members) };

        let mut ledger = half_resolved(&pager());
        ledger.close_muted_incident(&[AlertHash(1)], &group, &pager(), moment(2, 0));
        assert_eq!(ledger.due(&group, &pager()).is_some(), closes, "{cause:?}");
    }
}

#[test]
fn a_node_with_another_configuration_waives_only_debts_from_before_its_reload() {
    let members = [muted(firing(0), MuteCause::Moved)];
    for (loaded_at, is_waived) in [(None, true), (Some(0), false), (Some(2), true)] {
        let differs_since = loaded_at.map(|look| moment(look, 0));
        let mut ledger = Ledger::default();
        ledger.owe(AlertHash(0), moment(1, 0));

        ledger.flush(&GroupState { differs_since, ..group(3, &members) }, &pager(), moment(3, 0));
        assert_eq!(ledger.owes(AlertHash(0)), !is_waived, "{loaded_at:?}");
    }
}

#[test]
fn an_alert_that_fires_anew_is_notified_once_if_a_flush_was_due_in_its_gap() {
    let second = |second| time::add(at(0), Duration::from_secs(second));

    // Flushes are due every 300 seconds.
    for (from, to, is_news) in [(310, 590, false), (590, 610, true), (10, 590, true)] {
        let mut ledger = Ledger::default();
        flush(&mut ledger, 0, &[firing(0)], &pager(), Delivery::Arrives);
        let gap = Gap { expired_at: second(from), posted_at: second(to) };

        let reasons = [3, 4].map(|look| {
            let members = [firing(0)];
            let gaps = [(AlertHash(0), gap, gap.posted_at)];
            ledger.note_gaps(&gaps, &group(look, &members), &pager(), moment(look, 0));
            let (messages, _) = flush(&mut ledger, look, &members, &pager(), Delivery::Arrives);
            Vec::from_iter(messages.iter().map(|content| content.reason))
        });

        // The former incident is closed first, or the alert would page nobody.
        let news = if is_news { vec![Reason::AllResolved, Reason::First] } else { Vec::new() };
        assert_eq!(reasons, [news, Vec::new()], "{from}..{to}");
    }
}

#[test]
fn an_alert_is_shown_firing_from_its_confirmed_message_until_its_resolution() {
    use Delivery::{Arrives, Fails, FailsUnconfirmed};

    let acknowledged = muted(firing(0), MuteCause::Acknowledged);
    // The members at each flush, what becomes of its message, and whether alert 0 is shown then.
    let flushes = [
        (vec![firing(0)], FailsUnconfirmed, false),
        (vec![acknowledged, firing(1)], Arrives, false),
        (vec![firing(0), firing(1)], Arrives, true),
        (vec![acknowledged, firing(1), firing(2)], Arrives, true),
        (vec![firing(0), firing(1), firing(2)], FailsUnconfirmed, true),
        (vec![firing(0), firing(1), firing(2)], Arrives, true),
        (vec![acknowledged, firing(1), firing(2)], Arrives, true),
        (vec![firing(0), firing(1), firing(2)], Fails, true),
        (vec![firing(0), firing(1), firing(2)], Arrives, true),
        (vec![resolved(0), firing(1), firing(2)], Arrives, false),
        (vec![firing(0), firing(1), firing(2)], FailsUnconfirmed, false),
        (vec![acknowledged, firing(1), firing(2), firing(3)], Arrives, false),
    ];

    let mut ledger = Ledger::default();
    for (look, (members, delivery, is_shown)) in flushes.into_iter().enumerate() {
        flush(&mut ledger, look, &members, &pager(), delivery);
        assert_eq!(ledger.is_shown_firing(hash(0)), is_shown, "flush {look}");
    }
}
