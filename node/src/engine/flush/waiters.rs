//! Deliveries that wait for peers. There may be as many as groups, so none of them polls.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use hashbrown::HashMap;
use tocsin_cluster::Cluster;
use tocsin_core::nflog::EntryKey;
use tokio::sync::Notify;
use tokio::sync::futures::{Notified, OwnedNotified};

/// From a peer's failed attempt, or a change of ranks, until the deliveries look whether it is their turn. Meanwhile the peer's record of the
/// attempt arrives, and further failures are collected.
const TURN_DELAY: Duration = Duration::from_millis(150);

/// What wakes them.
#[derive(Default)]
pub(in crate::engine) struct PeerWaiters {
    /// By the keys of their entries in the notification log.
    waiting: Mutex<HashMap<Arc<str>, Weak<Notify>>>,
    turn_changed: Notify,
}

impl PeerWaiters {
    /// Ends when a peer has written the entry since this call.
    pub(super) fn written(&self, key: &EntryKey) -> OwnedNotified {
        let mut waiting = self.lock();
        let known = waiting.entry(Arc::clone(key.text())).or_default();
        let notify = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&notify);
        notify.notified_owned()
    }

    /// Ends when it may have become this node's turn since this call.
    pub(super) fn turn_changed(&self) -> Notified<'_> {
        self.turn_changed.notified()
    }

    /// A peer has written the entry.
    pub(in crate::engine) fn wake(&self, key: &EntryKey) {
        if let Some(notify) = self.lock().remove(key.text()).and_then(|known| known.upgrade()) {
            notify.notify_waiters();
        }
    }

    /// Passes [`Cluster::turns`] on. Never ends: their sender lives as long as the cluster.
    pub(in crate::engine) async fn follow(&self, cluster: &Cluster) {
        let mut turns = cluster.turns();
        while turns.changed().await.is_ok() {
            tokio::time::sleep(TURN_DELAY).await;
            turns.mark_unchanged();
            self.turn_changed.notify_waiters();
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
