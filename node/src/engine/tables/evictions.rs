//! The cutoffs up to which the cluster has evicted finished records, to stay within its memory.
//!
//! A cutoff is a replicated record that only advances. Every node evicts what lies before it, and
//! refuses to take that back, so the nodes' digests stay equal.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tocsin_cluster::{Draft, OpaqueTable, Record, Stamp, Table, Writer, hlc_ms, kind};
use tocsin_core::{time, timeline};
use tocsin_service::clock::Clock;

use super::milestones::MilestoneTable;
use crate::options::Options;

/// A finished ledger still prevents duplicates for this long.
const PAST_GROUPS_KEPT: Duration = Duration::from_hours(2);

/// What has a cutoff.
#[derive(Clone, Copy)]
pub(in crate::engine) enum Evictable {
    /// The delivery records of past groups, by their last write.
    PastGroups,
    /// Timelines, by their last write.
    Timelines,
    /// Silences, by their original end.
    Silences,
}

impl Evictable {
    fn key(self) -> &'static str {
        match self {
            Self::PastGroups => "evicted/groups",
            Self::Timelines => "evicted/timelines",
            Self::Silences => "evicted/silences",
        }
    }
}

#[derive(Clone)]
pub(in crate::engine) struct Evictions {
    records: Arc<OpaqueTable>,
    clock: Arc<dyn Clock>,
    /// `--notify.max-delay`: a catch-up asks for the silences of that time.
    silences_kept: Duration,
    retention: Duration,
}

impl Evictions {
    pub(super) fn new(
        milestones: &MilestoneTable,
        clock: &Arc<dyn Clock>,
        options: &Options,
    ) -> Self {
        Self {
            records: Arc::clone(&milestones.0),
            clock: Arc::clone(clock),
            silences_kept: options.notify_max_delay,
            retention: options.data_retention,
        }
    }

    /// When a record was last written, by its stamp and expiry.
    ///
    /// Stamps never go back, so after any node's clock was ahead, they lie in the future for as
    /// long. An expiry follows the wall clock, and then gives the age instead.
    pub(super) fn written_at(&self, what: Evictable, stamp: Stamp, expiry_ms: i64) -> Timestamp {
        let stamped_at = stamped_at(stamp);
        if stamped_at <= self.clock.now() {
            return stamped_at;
        }

        let lifetime = match what {
            Evictable::Timelines => timeline::KEPT_FOR,
            Evictable::PastGroups | Evictable::Silences => self.retention,
        };
        let expires_at = Timestamp::from_millisecond(expiry_ms).unwrap_or(Timestamp::MAX);
        stamped_at.min(time::sub(expires_at, lifetime))
    }

    /// The cutoff as it is stored, and so the same on all nodes.
    pub(in crate::engine) fn cutoff(&self, what: Evictable) -> Option<Timestamp> {
        let (stamp, _) = self.records.stamp(what.key().as_bytes())?;

        Some(stamped_at(stamp))
    }

    /// Nothing from this time on is evicted, whatever the clock of another node has said.
    pub(in crate::engine) fn kept_since(&self, what: Evictable) -> Timestamp {
        let kept_for = match what {
            Evictable::PastGroups => PAST_GROUPS_KEPT,
            Evictable::Timelines => Duration::ZERO,
            Evictable::Silences => self.silences_kept,
        };

        time::sub(self.clock.now(), kept_for)
    }

    /// Finished records before this time are evicted.
    pub(in crate::engine) fn before(&self, what: Evictable) -> Option<Timestamp> {
        Some(self.cutoff(what)?.min(self.kept_since(what)))
    }

    /// Whether a finished record is evicted, by its last write.
    pub(super) fn covers(&self, what: Evictable, record: &Record) -> bool {
        self.before(what).is_some_and(|before| {
            self.written_at(what, record.stamp, record.expires_at_ms) < before
        })
    }

    /// The cutoff is the record's stamp, so the latest cutoff wins.
    pub(in crate::engine) fn advance(writer: &mut Writer<'_>, what: Evictable, to: Timestamp) {
        let draft = Draft {
            kind: kind::MILESTONE,
            key: what.key().into(),
            rank: 0,
            expires_at_ms: Timestamp::MAX.as_millisecond(),
            body: Bytes::new(),
        };

        writer.import(draft, to.as_millisecond());
    }
}

pub(in crate::engine) fn stamped_at(stamp: Stamp) -> Timestamp {
    Timestamp::from_millisecond(hlc_ms(stamp.hlc)).unwrap_or(Timestamp::MAX)
}
