//! What a flush has found is written into the lives of its alerts when it ends. A receiver may be down for long, so it is also written
//! after a few seconds.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tocsin_core::group::GroupId;
use tocsin_core::nflog::{Entry, EntryKey};
use tocsin_core::time;
use tokio::time::Instant;

use super::Flush;
use super::life::{LookedGroup, SentMessage};
use crate::engine::state::config::ActiveIntegration;

const NOTE_AFTER: Duration = Duration::from_secs(5);
/// Lives in one write, for which posts wait.
const NOTED_TOGETHER: usize = 1024;

type FlushesByStart = BTreeMap<(Instant, GroupId), Weak<Flush>>;

/// The running flushes that have written no lives yet.
#[derive(Default)]
pub(in crate::engine) struct UnnotedFlushes(Mutex<FlushesByStart>);

impl UnnotedFlushes {
    pub(super) fn add(&self, flush: &Arc<Flush>) {
        self.lock().insert((flush.began, flush.batch.id), Arc::downgrade(flush));
    }

    pub(super) fn remove(&self, flush: &Flush) {
        self.lock().remove(&(flush.began, flush.batch.id));
    }

    /// Writes the lives of each that has run for [`NOTE_AFTER`]. Never ends.
    pub(in crate::engine) async fn keep_noting(&self) {
        loop {
            let first = self.lock().first_key_value().map(|((began, _), _)| *began);
            tokio::time::sleep_until(first.unwrap_or_else(Instant::now) + NOTE_AFTER).await;
            while let Some(flush) = self.take_old() {
                flush.unless_panic(async { flush.note_lives(&flush.entry_keys()) }).await;
                // Not held over a pause: its last delivery must be the last that has it.
                drop(flush);
                tokio::task::coop::consume_budget().await;
            }
        }
    }

    fn take_old(&self) -> Option<Arc<Flush>> {
        let mut flushes = self.lock();
        let first = flushes.first_entry().filter(|first| NOTE_AFTER <= first.key().0.elapsed());
        first?.remove().upgrade()
    }

    fn lock(&self) -> MutexGuard<'_, FlushesByStart> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Flush {
    /// Only the owner writes them.
    pub(super) fn note_lives(&self, keys: &[EntryKey]) {
        let Self { shared, route, batch, found, .. } = self;
        if self.is_owner() {
            let (key, labels, closed) = (&*batch.key, &batch.labels, found.closed.as_ref());
            let group = LookedGroup { key, labels, route, at: found.at, closed };
            let messages = self.messages(keys);
            for members in found.looked_at.chunks(NOTED_TOGETHER) {
                shared.note_lives(&group, members, &messages);
            }
        }
    }

    /// The messages of this flush, by any node.
    fn messages(&self, keys: &[EntryKey]) -> Vec<SentMessage> {
        // The tick of another node may differ a little; what is known is not written twice.
        let since = time::sub(self.batch.tick, self.route.group_interval / 2);
        let message = |(one, key): (&ActiveIntegration, _)| {
            let logged = self.shared.tables.log.get(key)?;
            let Entry { timestamp, flush_at, firing, resolved, .. } = &logged.entry;
            let resolved = if one.send_resolved { &resolved[..] } else { &[] };
            (since < *flush_at)
                .then(|| SentMessage::new(*timestamp, (one.kind, one.index), firing, resolved))
        };
        self.integrations().iter().zip(keys).filter_map(message).collect()
    }
}
