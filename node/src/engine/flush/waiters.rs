//! Deliveries that wait for peers. There may be as many as groups, so none of them polls.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use hashbrown::HashMap;
use tocsin_cluster::{Cluster, TurnChange};
use tocsin_core::nflog::EntryKey;
use tokio::sync::Notify;
use tokio::sync::broadcast::error::TryRecvError;
use tokio::sync::futures::{Notified, OwnedNotified};

/// The least time from a peer's failed attempt until a delivery looks whether it is its turn: the peer's record of the attempt arrives meanwhile.
const TURN_DELAY: Duration = Duration::from_millis(100);

/// What wakes them.
#[derive(Default)]
pub(in crate::engine) struct PeerWaiters {
    /// By the keys of their entries in the notification log.
    waiting: Mutex<HashMap<Arc<str>, Weak<Notify>>>,
    ranks: Notify,
}

impl PeerWaiters {
    /// Ends when a peer has written the entry since this call, or has failed to notify for it.
    pub(super) fn news(&self, key: &EntryKey) -> OwnedNotified {
        let mut waiting = self.lock();
        let known = waiting.entry(Arc::clone(key.text())).or_default();
        let notify = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&notify);
        notify.notified_owned()
    }

    /// Ends when ranks have changed since this call, or failures of peers were too many to tell apart.
    pub(super) fn ranks_changed(&self) -> Notified<'_> {
        self.ranks.notified()
    }

    /// Ends [`PeerWaiters::news`] for the key with this text.
    pub(in crate::engine) fn wake(&self, key: &str) {
        if let Some(notify) = self.lock().remove(key).and_then(|known| known.upgrade()) {
            notify.notify_waiters();
        }
    }

    /// Passes [`Cluster::turns`] on. Never ends.
    pub(in crate::engine) async fn follow(&self, cluster: &Cluster) {
        let mut turns = cluster.turns();
        loop {
            // `None`: some were missed.
            let mut changes = vec![turns.recv().await.ok()];
            changes.extend((0..turns.len()).map_while(|_| match turns.try_recv() {
                Err(TryRecvError::Empty | TryRecvError::Closed) => None,
                change => Some(change.ok()),
            }));
            tokio::time::sleep(TURN_DELAY).await;
            for change in changes {
                match change {
                    Some(TurnChange::Failed(key)) => self.wake(&String::from_utf8_lossy(&key)),
                    Some(TurnChange::Ranks) | None => self.ranks.notify_waiters(),
                }
            }
        }
    }

    /// Forgets keys for which no delivery waits.
    pub(in crate::engine) fn sweep(&self) {
        let mut waiting = self.lock();
        waiting.retain(|_, notify| notify.strong_count() > 0);
        waiting.shrink_to_fit();
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Arc<str>, Weak<Notify>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
