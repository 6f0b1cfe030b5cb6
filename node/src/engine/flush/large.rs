//! Work on large groups, which runs on another thread so that other groups do not wait for it.
//!
//! That thread reads the alerts in slices, and ledgers still change only on the engine's thread.
//! Large groups take turns, so no ledger is updated from an evaluation that another has overtaken.

use std::sync::Arc;

use tocsin_core::notification::Urgency;
use tocsin_service::host::offload;
use tokio::sync::OwnedSemaphorePermit;

use super::{Flush, GroupContent};

/// A flush of so many alerts takes a few milliseconds. The simulation has smaller groups.
const SMALL_GROUP_MAX: usize = if cfg!(test) { 16 } else { 512 };

pub(in crate::engine) fn is_large(members: usize) -> bool {
    members > SMALL_GROUP_MAX
}

/// Keeps other work on large groups waiting, if the group is large.
pub(in crate::engine) type Turn = Option<OwnedSemaphorePermit>;

impl Flush {
    /// As [`Flush::run`]. Returns `None` if a reload or a stop has overtaken the flush.
    pub(in crate::engine) async fn run_large(mut self) -> Option<(Self, Vec<Option<Urgency>>)> {
        let _turn = self.take_turn().await;
        let (mut flush, members) = offload(async move {
            let members = self.evaluate_first();
            (self, members)
        })
        .await;
        if flush.active.stop.is_cancelled() {
            return None;
        }

        let (ledgers, due) = flush.record_all(&members);
        offload(async move {
            flush.follow_up(&members, &ledgers);
            Some((flush, due))
        })
        .await
    }

    /// Whether the group is large now.
    pub(in crate::engine) fn has_large_group(&self) -> bool {
        let id = self.batch.id;
        self.shared.dispatch.read(|groups| groups.get(id).is_some_and(|one| is_large(one.size())))
    }

    /// As [`Flush::current`]. Keep the turn until the ledger has been updated.
    pub(in crate::engine) async fn evaluate_now(
        self: &Arc<Self>,
        with_texts: bool,
    ) -> (GroupContent, Turn) {
        if !self.has_large_group() {
            return (self.current(with_texts), None);
        }

        let flush = Arc::clone(self);
        Box::pin(async move {
            let turn = flush.take_turn().await;
            (offload(async move { flush.current(with_texts) }).await, turn)
        })
        .await
    }

    /// Runs work on the members of this flush: at once, or in the background if there are many.
    pub(in crate::engine) fn in_turn(self: &Arc<Self>, work: impl FnOnce(&Self) + Send + 'static) {
        if !is_large(self.batch.members.len()) {
            return work(self);
        }

        let flush = Arc::clone(self);
        self.shared.tasks.spawn(async move {
            let _turn = flush.take_turn().await;
            offload(async move { work(&flush) }).await;
        });
    }

    async fn take_turn(&self) -> Turn {
        Arc::clone(&self.shared.large_groups).acquire_owned().await.ok()
    }
}
