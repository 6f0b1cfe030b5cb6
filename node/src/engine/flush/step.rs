//! What a flush does next for one integration. Pure: every fact is an argument.

use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::notification::{Content, MemberState, Notified, Policy};

use crate::engine::log::Logged;

/// What the next step depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct StepFacts<'a> {
    pub(super) now: Timestamp,
    /// When the group was due.
    pub(super) tick: Timestamp,
    pub(super) group_interval: Duration,
    pub(super) policy: Policy,
    pub(super) members: &'a [MemberState],
    /// The integration's entry in the notification log.
    pub(super) logged: Option<&'a Logged>,
    pub(super) notified: &'a Notified,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// This flush has nothing to send.
    Stop(FlushOutcome),
    /// Nodes of a better rank notify first.
    WaitForPeers,
    Send(Content),
}

/// How a flush ended for one integration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FlushOutcome {
    /// The receiver knows all there is to know.
    UpToDate,
    /// Another node has notified for this tick; what it did not know yet follows at the next one.
    ByPeer,
    /// The receiver could not be notified.
    Failed,
}

impl StepFacts<'_> {
    /// `is_own_turn` is asked only if there is something to send.
    pub(super) fn step(&self, is_own_turn: impl FnOnce() -> bool) -> Step {
        let is_done = |logged| is_done_by(logged, self.now, self.tick, self.group_interval);
        if self.logged.is_some_and(is_done) {
            return Step::Stop(FlushOutcome::ByPeer);
        }
        match self.notified.due(self.members, &self.policy, self.tick) {
            None => Step::Stop(FlushOutcome::UpToDate),
            Some(content) if is_own_turn() => Step::Send(content),
            Some(_) => Step::WaitForPeers,
        }
    }
}

/// Whether another node has notified for the flush of that tick.
pub(super) fn is_done_by(
    logged: &Logged,
    now: Timestamp,
    tick: Timestamp,
    group_interval: Duration,
) -> bool {
    // An entry that arrived after `now` is of a time before the clock was set back.
    logged.arrived_at <= now && logged.entry.covers(logged.arrived_at, tick, group_interval)
}

#[cfg(test)]
mod tests {
    use tocsin_cluster::Stamp;
    use tocsin_core::nflog::{Entry, Reason};

    use super::*;

    const TICK: i64 = 1000;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn entry(flush_at: i64, firing: &[u64], resolved: &[u64]) -> Entry {
        let (firing, resolved) = (firing.to_vec(), resolved.to_vec());
        let (timestamp, flush_at) = (at(flush_at), at(flush_at));
        Entry { timestamp, flush_at, firing, resolved, data: Default::default() }
    }

    /// The entry of a flush that arrived a second after its tick.
    fn logged(flush_at: i64, firing: &[u64], resolved: &[u64]) -> Logged {
        Logged {
            entry: entry(flush_at, firing, resolved),
            arrived_at: at(flush_at + 1),
            stamp: Stamp::default(),
            expires_at_ms: i64::MAX,
        }
    }

    /// The step two seconds after the tick, with a group interval of 5 minutes and a repeat interval of 4 hours. The reason of a notification, or
    /// how the flush ends, or nothing while others notify.
    fn step(
        (firing, resolved): (&[u64], &[u64]),
        logged: Option<&Logged>,
        unconfirmed: &[Entry],
        is_own_turn: bool,
    ) -> Result<Reason, Option<FlushOutcome>> {
        let member = |hash: &u64, has_ended| MemberState { hash: *hash, has_ended, mute: None };
        let firing = firing.iter().map(|hash| member(hash, false));
        let members: Vec<_> =
            firing.chain(resolved.iter().map(|hash| member(hash, true))).collect();
        let notified = Notified::new(logged.map(|logged| &logged.entry), None);
        let facts = StepFacts {
            now: at(TICK + 2),
            tick: at(TICK),
            group_interval: Duration::from_secs(300),
            policy: Policy {
                keeps_incidents: false,
                send_resolved: true,
                muted_ends_now: false,
                repeat_interval: Duration::from_secs(4 * 3600),
            },
            members: &members,
            logged,
            notified: &notified.with_unconfirmed(unconfirmed),
        };
        match facts.step(|| is_own_turn) {
            Step::Stop(outcome) => Err(Some(outcome)),
            Step::WaitForPeers => Err(None),
            Step::Send(content) => Ok(content.reason),
        }
    }

    #[test]
    fn news_are_sent_by_the_node_whose_turn_it_is() {
        let before = logged(700, &[1], &[]);
        for (alerts, logged, expected) in [
            ((&[1][..], &[][..]), None, Some(Reason::First)),
            ((&[1], &[]), Some(&before), None),
            ((&[1, 2], &[]), Some(&before), Some(Reason::NewAlerts)),
            ((&[], &[1]), Some(&before), Some(Reason::AllResolved)),
            ((&[], &[]), Some(&before), None),
            ((&[], &[1]), None, None),
        ] {
            let own = expected.ok_or(Some(FlushOutcome::UpToDate));
            assert_eq!(step(alerts, logged, &[], true), own, "{alerts:?}");
            let other = own.and(Err(None));
            assert_eq!(step(alerts, logged, &[], false), other, "{alerts:?}");
        }
    }

    #[test]
    fn an_entry_of_the_same_tick_ends_the_flush() {
        let news = (&[1, 2][..], &[][..]);
        let by_peer = Err(Some(FlushOutcome::ByPeer));
        assert_eq!(step(news, Some(&logged(TICK, &[1], &[])), &[], true), by_peer);
        let before_the_clock_was_set_back =
            Logged { arrived_at: at(TICK + 3), ..logged(TICK, &[1], &[]) };
        let step = step(news, Some(&before_the_clock_was_set_back), &[], true);
        assert_eq!(step, Ok(Reason::NewAlerts));
    }

    #[test]
    fn what_changed_since_an_unconfirmed_attempt_is_sent() {
        let resolved = (&[][..], &[1][..]);
        let unconfirmed = [entry(990, &[1], &[])];
        assert_eq!(step(resolved, None, &unconfirmed, true), Ok(Reason::AllResolved));
        let firing = (&[1][..], &[][..]);
        let known = logged(700, &[1], &[]);
        let unconfirmed = [entry(990, &[], &[1])];
        assert_eq!(step(firing, Some(&known), &unconfirmed, true), Ok(Reason::First));
    }
}
