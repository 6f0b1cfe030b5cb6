//! Ingest gaps: after a time in which nodes may have missed reports of alerts, sources get time to
//! resend them, and expired alerts count as firing until then. Stored, so that a second start soon
//! after the first one knows the whole ingest gap.

use std::path::{Path, PathBuf};

use tocsin_service::host::{Job, Subject, files};

use crate::base::unreadable::UnreadableFiles;

/// Largest expected difference between the clocks of nodes, in milliseconds.
const CLOCKS_DIFFER_MS: i64 = 60_000;

/// An ingest gap, in wall milliseconds. The default is never recent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IngestGap {
    /// Until then sources get time to resend their alerts.
    pub grace_until_ms: i64,
    /// Its end: the start of the node, or its waking. Only alerts received before it may have been
    /// resent in vain.
    pub over_ms: i64,
    /// First of several starts in a row: the time without reports began before it.
    pub first_start_ms: i64,
}

fn file(storage: &Path) -> PathBuf {
    storage.join("tocsin").join("hold")
}

impl IngestGap {
    /// The ingest gap before a single start.
    pub(crate) fn before(start_ms: i64, grace_until_ms: i64) -> Self {
        Self { grace_until_ms, over_ms: start_ms, first_start_ms: start_ms }
    }

    /// Continues a former ingest gap, if this one came before sources had their time.
    pub(crate) fn after(self, former: Self) -> Self {
        if former.grace_until_ms <= self.over_ms {
            return self;
        }
        Self { first_start_ms: former.first_start_ms.min(self.first_start_ms), ..self }
    }

    /// Whether sources still get time at `now_ms`. An end in the future comes from a node whose
    /// clock was ahead.
    pub(crate) fn is_recent(self, now_ms: i64) -> bool {
        self.over_ms <= now_ms.saturating_add(CLOCKS_DIFFER_MS) && now_ms < self.grace_until_ms
    }

    /// The same ingest gap after the clock was set back.
    pub(crate) fn earlier(self, by_ms: i64) -> Self {
        Self {
            grace_until_ms: self.grace_until_ms.saturating_sub(by_ms),
            over_ms: self.over_ms.saturating_sub(by_ms),
            first_start_ms: self.first_start_ms.saturating_sub(by_ms),
        }
    }

    /// The ingest gap that the previous run stored.
    pub(crate) fn read(storage: &Path, unreadable: &UnreadableFiles) -> Option<Self> {
        let text = unreadable.read_small(&file(storage));
        let (grace_until, first_start) = text.trim_end().split_once(' ')?;
        Some(Self::before(first_start.parse().ok()?, grace_until.parse().ok()?))
    }

    /// Stores it on another thread, since the disk may hang. Without the file the next start knows
    /// only its own ingest gap.
    pub(crate) fn keep(self, storage: &Path, unreadable: &UnreadableFiles) {
        let text = format!("{} {}\n", self.grace_until_ms, self.first_start_ms);
        let path = file(storage);
        let subject = Subject::File(path.clone());

        let unreadable = unreadable.clone();
        let replace = move || crate::store::replace(&path, &text, &unreadable);
        Job::new(subject, files::WRITE_DEADLINE, replace).detach();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_start_counts_from_the_first_one() {
        let second = IngestGap::before(100, 400);
        assert_eq!(
            second.after(IngestGap::before(50, 350)),
            IngestGap { first_start_ms: 50, ..second }
        );
        assert_eq!(second.after(IngestGap::before(-200, 100)), second);
        assert_eq!(second.after(IngestGap::default()), second);
    }

    #[test]
    fn an_ingest_gap_of_a_clock_that_was_ahead_does_not_count() {
        let ingest_gap = IngestGap::before(3_600_000, 3_900_000);
        assert_eq!(
            [0, 3_540_000, 3_899_999, 3_900_000].map(|now| ingest_gap.is_recent(now)),
            [false, true, true, false]
        );
        assert!(ingest_gap.earlier(3_600_000).is_recent(0));
        assert!(!IngestGap::default().is_recent(0));
    }

    #[tokio::test]
    async fn a_stored_ingest_gap_is_read_at_the_next_start() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("tocsin")).unwrap();
        let ingest_gap = IngestGap::before(-3, 5);
        let unreadable = UnreadableFiles::default();
        ingest_gap.keep(folder.path(), &unreadable);

        let is_stored = || IngestGap::read(folder.path(), &unreadable) == Some(ingest_gap);
        tocsin_testkit::until("the gap is stored", is_stored).await;
    }
}
