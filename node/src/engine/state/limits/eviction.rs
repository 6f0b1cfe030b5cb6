//! What outlives the alerts yields when its share of the memory is full: the delivery records of
//! past groups, timelines, and silences that have ended. The oldest finished ones go first.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_cluster::{Kind, Writer, kind};
use tocsin_core::group::KeySet;
use tocsin_core::time;
use tocsin_core::timeline::{self, TIMELINES_MAX};
use tocsin_service::host;

use crate::engine::state::{Shared, ledgers};
use crate::engine::tables::evictions::{Evictable, Evictions};

/// Records that are evicted in one write, for which posts wait.
const EVICTED_TOGETHER: usize = 512;

/// Why no new timeline starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryLimit {
    /// There are [`TIMELINES_MAX`] timelines.
    Count,
    /// The timelines fill their share of `--memory.limit`, which has this many bytes.
    Memory(usize),
}

/// A number of entries, and how many of that size there is room for.
#[derive(Clone, Copy)]
struct Fill {
    entries: usize,
    room: usize,
}

impl Fill {
    fn new(entries: usize, bytes: usize, max_bytes: usize) -> Self {
        Self { entries, room: max_bytes / bytes.div_ceil(entries.max(1)).max(1) }
    }

    /// The cutoff that brings the entries down to three quarters of the room. A cutoff that
    /// frees little is not worth a write.
    fn cutoff(self, mut finished: Vec<Timestamp>) -> Option<Timestamp> {
        let count = self.entries.saturating_sub(self.room / 4 * 3).min(finished.len());
        let last = count.checked_sub(1).filter(|_| count > self.room / 16)?;

        let (_, last_evicted, _) = finished.select_nth_unstable(last);
        Some(time::just_after(*last_evicted))
    }
}

impl Shared {
    /// The limit that the timelines have reached, if any.
    pub(in crate::engine) fn history_limit(&self) -> Option<HistoryLimit> {
        let timelines = &self.tables.timelines;
        let share = self.options.memory.history();

        if timelines.bytes() >= share {
            Some(HistoryLimit::Memory(share))
        } else {
            (timelines.len() >= TIMELINES_MAX).then_some(HistoryLimit::Count)
        }
    }

    /// For how long the history knows all alerts that have resolved.
    pub(in crate::engine) fn history_period(&self) -> Duration {
        let evicted = self.tables.evictions.before(Evictable::Timelines);

        time::since(self.clock.now(), evicted.unwrap_or(Timestamp::MIN)).min(timeline::KEPT_FOR)
    }

    /// Needs the groups: without them, every group would be a past one.
    pub(in crate::engine) fn evict(&self) {
        self.evict_past_groups();
        self.evict_timelines();
        self.evict_silences();
    }

    /// Past groups that cannot go yet leave less room for the alerts of large consumers. Otherwise
    /// a rule could add further ledgers each time that its resolved alerts expire.
    fn evict_past_groups(&self) {
        let tables = &self.tables;
        let share = self.options.memory.past_groups();
        let current = self
            .dispatch
            .read(|groups| Vec::from_iter(groups.iter().map(|one| Arc::clone(&one.key))));
        let current_set = KeySet::from_iter(&current);

        let bytes = self.past_bytes(&current_set);
        if bytes > share || tables.evictions.cutoff(Evictable::PastGroups).is_some() {
            self.evict_ledgers(&current_set, bytes);

            let kept = KeySet::from_iter(current.iter().chain(&tables.ledgers.groups()));
            self.evict_keys(kind::LOG, tables.log.evicted_keys(&kept));
            self.evict_keys(kind::ATTEMPTS, tables.attempts.evicted_keys(&kept));
            self.evict_keys(kind::NOTIFIED, tables.notified.evicted_keys(&kept));
            tables.group_keys.sweep();
        }

        let left = if bytes > share { self.past_bytes(&current_set) } else { bytes };
        tables.alerts.with_quotas(|quotas| quotas.bytes.withhold(left.saturating_sub(share)));
    }

    fn past_bytes(&self, current: &KeySet) -> usize {
        let tables = &self.tables;

        tables.ledgers.past_bytes(current)
            + tables.log.past_bytes(current)
            + tables.attempts.past_bytes(current)
            + tables.group_keys.past_bytes(current)
    }

    fn evict_ledgers(&self, current: &KeySet, bytes: usize) {
        let active = self.active.load_full();
        let is_finished = |key: &str| ledgers::is_finished(&self.tables, &active, key);
        let past = self.tables.ledgers.past_groups(current);
        let old = |before| past.iter().filter(move |(at, _)| *at < before);

        let fill = Fill::new(past.len(), bytes, self.options.memory.past_groups());
        let before = self.advance_cutoff(Evictable::PastGroups, fill, |before| {
            old(before).filter(|(_, key)| is_finished(key)).map(|(at, _)| *at).collect()
        });
        let Some(before) = before else { return };

        self.in_writes(old(before), |writer, (_, key)| {
            if is_finished(key) {
                self.tables.ledgers.evict(writer, key, before);
            }
        });
    }

    fn evict_timelines(&self) {
        let timelines = &self.tables.timelines;
        let is_gone = |alert| self.tables.alerts.with(alert, |_| ()).is_none();
        let finished = |before| timelines.finished_before(before, is_gone).into_iter();

        let mut fill = Fill::new(timelines.len(), timelines.bytes(), self.options.memory.history());
        // The rest is for the alerts that arrive until the next sweep.
        fill.room = fill.room.min(TIMELINES_MAX) / 8 * 7;
        let before = self.advance_cutoff(Evictable::Timelines, fill, |before| {
            finished(before).map(|(at, _)| at).collect()
        });

        if let Some(before) = before {
            self.in_writes(finished(before), |writer, (_, key)| {
                timelines.evict(writer, &key, before);
            });
        }
    }

    /// Keeps the silences below the part of their share at which requests are refused.
    fn evict_silences(&self) {
        let silences = &self.tables.silences;
        let fill = Fill::new(silences.stored_len(), silences.stored_bytes(), self.silences_room());
        let before = self.advance_cutoff(Evictable::Silences, fill, |before| {
            silences.ended_before(before).into_iter().map(|(at, _)| at).collect()
        });

        if let Some(before) = before {
            let ids = silences.ended_before(before).into_iter().map(|(_, id)| id.into_string());
            self.evict_keys(kind::SILENCE, ids);
        }
    }

    /// Evicts silences now if a request might otherwise be refused before the next sweep.
    pub(in crate::engine) fn make_room_for_silences(&self) {
        if self.tables.silences.stored_bytes() > self.silences_room() {
            self.evict_silences();
        }
    }

    fn silences_room(&self) -> usize {
        self.options.memory.silences() / 10 * 7
    }

    /// Advances the cutoff if there is no room, and returns the time before which records go.
    /// `finished` gives the times of the finished entries before a time.
    fn advance_cutoff(
        &self,
        what: Evictable,
        fill: Fill,
        finished: impl FnOnce(Timestamp) -> Vec<Timestamp>,
    ) -> Option<Timestamp> {
        let evictions = &self.tables.evictions;

        if fill.entries > fill.room
            && let Some(cutoff) = fill.cutoff(finished(evictions.kept_since(what)))
        {
            self.cluster.put(|writer| Evictions::advance(writer, what, cutoff));
        }
        evictions.before(what)
    }

    fn evict_keys(&self, kind: Kind, keys: impl Iterator<Item = String>) {
        self.in_writes(keys, |writer, key| writer.evict(kind, key.as_bytes()));
    }

    fn in_writes<T>(&self, all: impl Iterator<Item = T>, evict: impl Fn(&mut Writer<'_>, T)) {
        let mut all = all.peekable();

        while all.peek().is_some() {
            host::progress();
            self.cluster.put(|writer| {
                all.by_ref().take(EVICTED_TOGETHER).for_each(|one| evict(writer, one));
            });
        }
    }
}
