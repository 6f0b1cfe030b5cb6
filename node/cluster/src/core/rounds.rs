//! Which digest syncs with each peer are finished, running or due.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::base::mono;
use crate::members::member::{PARTITIONED_FOR, StatusChange};
use crate::members::view::MemberState;

#[derive(Default)]
pub(crate) struct Rounds {
    marks: Mutex<BTreeMap<String, Mark>>,
    /// Notified at each change.
    pub(crate) changed: watch::Sender<()>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Mark {
    /// When the peer opened its data connection to this node.
    pushing_since: Option<Duration>,
    /// Start of the latest finished sync, begun by either side.
    begun: Option<Duration>,
    /// A sync that starts after this must finish before this node notifies.
    due_since: Option<Duration>,
    /// When the peer came back. Until a sync that starts after this has finished, it may have reports of alerts that this node lacks.
    returned_at: Option<Duration>,
    /// A sync begun by the peer is running.
    running: bool,
}

impl Rounds {
    fn mark(&self, id: &str, f: impl FnOnce(&mut Mark)) {
        f(self.marks.lock().entry(id.to_owned()).or_default());
        self.changed.send_replace(());
    }

    pub(crate) fn pushing(&self, id: &str) {
        self.mark(id, |mark| {
            mark.pushing_since = Some(mono::now());
            mark.running = false;
        });
    }

    pub(crate) fn push_ended(&self, id: &str) {
        self.mark(id, |mark| {
            mark.pushing_since = None;
            mark.running = false;
        });
    }

    /// The peer has begun a sync, or ended it.
    pub(crate) fn running(&self, id: &str, running: bool) {
        self.mark(id, |mark| mark.running = running);
    }

    pub(crate) fn is_running(&self, id: &str) -> bool {
        self.marks.lock().get(id).is_some_and(|mark| mark.running)
    }

    pub(crate) fn finished(&self, id: &str, begun: Duration) {
        self.mark(id, |mark| mark.begun = mark.begun.max(Some(begun)));
    }

    pub(crate) fn set_due(&self, id: &str) {
        self.mark(id, |mark| mark.due_since = Some(mono::now()));
    }

    /// Returns whether a sync with the member is due from now on.
    pub(crate) fn member_changed(&self, change: &StatusChange) -> bool {
        let (now, is_live) = (mono::now(), change.to == MemberState::Live);
        let is_due = is_live && change.from != Some(MemberState::Left);
        if is_due || !is_live {
            self.mark(&change.id, |mark| {
                mark.due_since = is_due.then_some(now);
                mark.returned_at = mark.due_since.filter(|_| change.from.is_some());
            });
        }
        is_due
    }

    /// Whether a sync that started at `at` or later is finished.
    pub(crate) fn finished_since(&self, id: &str, at: Duration) -> bool {
        self.marks.lock().get(id).is_some_and(|mark| Some(at) <= mark.begun)
    }

    /// Whether this node has the peer's records and receives its new ones.
    pub(crate) fn is_synced(&self, id: &str) -> bool {
        self.marks
            .lock()
            .get(id)
            .is_some_and(|mark| mark.pushing_since.is_some() && mark.pushing_since <= mark.begun)
    }

    /// Peers with which a sync is due.
    pub(crate) fn due(&self) -> Vec<String> {
        let marks = self.marks.lock();
        let due = marks
            .iter()
            .filter(|(_, mark)| mark.due_since.is_some() && mark.begun < mark.due_since);
        due.map(|(id, _)| id.clone()).collect()
    }

    /// Whether a peer came back in the last hour and its records have not come since.
    pub(crate) fn lacks_records(&self, now: Duration) -> bool {
        self.marks.lock().values().any(|mark| {
            mark.returned_at
                .is_some_and(|at| mark.begun < Some(at) && now.saturating_sub(at) < PARTITIONED_FOR)
        })
    }

    /// Gives up the syncs that are due: their time is over.
    pub(crate) fn clear_due(&self) {
        self.marks.lock().values_mut().for_each(|mark| mark.due_since = None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_records_of_a_peer_that_is_back_are_missing_until_a_sync() {
        let rounds = Rounds::default();
        let lacks = || rounds.lacks_records(mono::now());
        let becomes = |from, to| {
            rounds.member_changed(&StatusChange { id: "a".into(), node: 1, from, to });
        };
        becomes(None, MemberState::Live);
        assert!(!lacks(), "it is new");
        becomes(Some(MemberState::Unreachable), MemberState::Live);
        rounds.clear_due();
        assert!(lacks(), "notifications no longer wait, and it has records still");
        assert!(!rounds.lacks_records(mono::now() + PARTITIONED_FOR));
        rounds.finished("a", mono::now());
        assert!(!lacks());
        becomes(Some(MemberState::Unreachable), MemberState::Live);
        becomes(Some(MemberState::Live), MemberState::Left);
        assert!(!lacks());
    }
}
