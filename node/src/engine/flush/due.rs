//! What is due for one integration in a flush. Pure: every fact is an argument.

use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::notification::{Content, MemberState, Notified, Policy};

use crate::engine::tables::nflog::Logged;

/// What that depends on.
#[derive(Debug, Clone, Copy)]
pub(super) struct DueFacts<'a> {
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

impl DueFacts<'_> {
    /// `None` if the receiver knows all, or another node has notified for this tick: what that did not know yet follows at the next one.
    pub(super) fn due(&self) -> Option<Content> {
        let is_done = |logged| is_done_by(logged, self.now, self.tick, self.group_interval);
        if self.logged.is_some_and(is_done) {
            return None;
        }
        self.notified.due(self.members, &self.policy, self.tick)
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

    /// The reason of a notification two seconds after the tick, with a group interval of 5 minutes and a repeat interval of 4 hours.
    fn due(
        (firing, resolved): (&[u64], &[u64]),
        logged: Option<&Logged>,
        unconfirmed: &[Entry],
    ) -> Option<Reason> {
        let member = |hash: &u64, has_ended| MemberState { hash: *hash, has_ended, mute: None };
        let firing = firing.iter().map(|hash| member(hash, false));
        let members: Vec<_> =
            firing.chain(resolved.iter().map(|hash| member(hash, true))).collect();
        let notified = Notified::new(logged.map(|logged| &logged.entry), None);
        let facts = DueFacts {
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
        facts.due().map(|content| content.reason)
    }

    #[test]
    fn news_are_due() {
        let before = logged(700, &[1], &[]);
        for (alerts, logged, expected) in [
            ((&[1][..], &[][..]), None, Some(Reason::First)),
            ((&[1], &[]), Some(&before), None),
            ((&[1, 2], &[]), Some(&before), Some(Reason::NewAlerts)),
            ((&[], &[1]), Some(&before), Some(Reason::AllResolved)),
            ((&[], &[]), Some(&before), None),
            ((&[], &[1]), None, None),
        ] {
            assert_eq!(due(alerts, logged, &[]), expected, "{alerts:?}");
        }
    }

    #[test]
    fn an_entry_of_the_same_tick_ends_the_flush() {
        let news = (&[1, 2][..], &[][..]);
        assert_eq!(due(news, Some(&logged(TICK, &[1], &[])), &[]), None);
        let before_the_clock_was_set_back =
            Logged { arrived_at: at(TICK + 3), ..logged(TICK, &[1], &[]) };
        assert_eq!(due(news, Some(&before_the_clock_was_set_back), &[]), Some(Reason::NewAlerts));
    }

    #[test]
    fn what_changed_since_an_unconfirmed_attempt_is_sent() {
        let resolved = (&[][..], &[1][..]);
        let unconfirmed = [entry(990, &[1], &[])];
        assert_eq!(due(resolved, None, &unconfirmed), Some(Reason::AllResolved));
        let firing = (&[1][..], &[][..]);
        let known = logged(700, &[1], &[]);
        let unconfirmed = [entry(990, &[], &[1])];
        assert_eq!(due(firing, Some(&known), &unconfirmed), Some(Reason::First));
    }
}
