//! The horizons up to which the cluster has evicted finished records, to stay within its memory.
//!
//! A horizon is a replicated record that only advances. Every node evicts what lies before it, and
//! refuses to take that back, so the nodes' digests stay equal.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tocsin_cluster::{Draft, OpaqueTable, Stamp, Table, Writer, hlc_ms, kind};
use tocsin_core::time;
use tocsin_service::clock::Clock;

use super::horizons::HorizonTable;

/// A finished ledger still prevents duplicates for this long.
const PAST_GROUPS_KEPT: Duration = Duration::from_secs(2 * 3600);

/// What has a horizon.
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
}

impl Evictions {
    pub(super) fn new(
        horizons: &HorizonTable,
        clock: &Arc<dyn Clock>,
        silences_kept: Duration,
    ) -> Self {
        Self { records: Arc::clone(&horizons.0), clock: Arc::clone(clock), silences_kept }
    }

    /// The horizon as it is stored, and so the same on all nodes.
    pub(in crate::engine) fn horizon(&self, what: Evictable) -> Option<Timestamp> {
        let (stamp, _) = self.records.stamp(what.key().as_bytes())?;

        Some(written_at(stamp))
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
        Some(self.horizon(what)?.min(self.kept_since(what)))
    }

    /// Whether a finished record of that time is evicted.
    pub(super) fn covers(&self, what: Evictable, at: Timestamp) -> bool {
        self.before(what).is_some_and(|before| at < before)
    }

    /// The horizon is the record's stamp, so the latest horizon wins.
    pub(in crate::engine) fn advance(writer: &mut Writer<'_>, what: Evictable, to: Timestamp) {
        let draft = Draft {
            kind: kind::HORIZON,
            key: what.key().into(),
            rank: 0,
            expires_at_ms: Timestamp::MAX.as_millisecond(),
            body: Bytes::new(),
        };

        writer.import(draft, to.as_millisecond());
    }
}

pub(in crate::engine) fn written_at(stamp: Stamp) -> Timestamp {
    Timestamp::from_millisecond(hlc_ms(stamp.hlc)).unwrap_or(Timestamp::MAX)
}
