//! The noisiest alerts. Rows are ranked by their counters, and built when they are read.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use tocsin_core::label::Labels;
use tocsin_core::report::{GroupTimeline, Report, ReportRow};

use crate::engine::state::Shared;
use crate::engine::tables::timeline::{AlertTimeline, TimelineKey};

/// Rows that are kept from the ranking, so that an ordinary report builds each row only once.
const KEPT_ROWS_MAX: usize = 1000;

/// What makes a row the noisiest.
#[derive(Debug, Clone, Copy)]
pub enum Ranking {
    /// Notifications, and then episodes.
    Notifications,
    /// Messages, and then as [`Ranking::Notifications`].
    Messages,
}

/// The rows of a report, the noisiest first.
pub struct RankedReport {
    shared: Arc<Shared>,
    report: Report,
    escalation_receivers: BTreeSet<Box<str>>,
    /// By row, and then by alert.
    timelines: Vec<TimelineKey>,
    rows: Vec<RankedRow>,
}

struct RankedRow {
    rank: Reverse<(u64, u32, u32)>,
    timelines: Range<usize>,
    kept: Option<Box<ReportRow>>,
}

impl RankedReport {
    pub(in crate::engine) fn new(
        shared: Arc<Shared>,
        report: Report,
        ranking: Ranking,
        wanted: impl Fn(&Labels) -> bool,
    ) -> Self {
        let row_of = |labels: &Labels| wanted(labels).then(|| report.row_key(labels));
        let mut keyed = shared.tables.timelines.keys_by(row_of);
        keyed.sort_unstable();

        let lengths = Vec::from_iter(keyed.chunk_by(|one, next| one.0 == next.0).map(<[_]>::len));
        let timelines = keyed.into_iter().map(|(_, timeline)| timeline).collect();
        let escalation_receivers = shared.active.load().routes().escalation_receivers();
        let mut ranked = Self { shared, report, escalation_receivers, timelines, rows: Vec::new() };

        let mut end = 0;
        for length in lengths {
            let timelines = end..end + length;
            end += length;
            let Some(row) = ranked.build(timelines.clone()) else { continue };

            let messages = if matches!(ranking, Ranking::Messages) { row.messages } else { 0 };
            let rank = Reverse((messages, row.tally.notified, row.tally.fired));
            let kept = (ranked.rows.len() < KEPT_ROWS_MAX).then(|| Box::new(row));
            ranked.rows.push(RankedRow { rank, timelines, kept });
        }

        ranked.rows.sort_unstable_by_key(|row| (row.rank, row.timelines.start));
        ranked
    }

    /// How the alerts are summed.
    #[must_use]
    pub fn report(&self) -> &Report {
        &self.report
    }

    /// The number of rows.
    #[must_use]
    pub fn count(&self) -> usize {
        self.rows.len()
    }

    /// Takes the row of this rank; `None` if its timelines have been evicted meanwhile.
    pub fn take(&mut self, rank: usize) -> Option<ReportRow> {
        let row = self.rows.get_mut(rank)?;
        let timelines = row.timelines.clone();

        row.kept.take().map(|row| *row).or_else(|| self.build(timelines))
    }

    fn is_unused_escalation(&self, stored: &AlertTimeline) -> bool {
        self.escalation_receivers.contains(&stored.receiver)
            && stored.timeline.notifications().next().is_none()
    }

    fn build(&self, timelines: Range<usize>) -> Option<ReportRow> {
        let Self { shared, report, .. } = self;
        let mut row = report.row();

        for keys in self.timelines[timelines].chunk_by(|one, next| one[..8] == next[..8]) {
            let stored = keys.iter().filter_map(|key| shared.tables.timelines.get(key));
            let stored = stored.filter(|one| !self.is_unused_escalation(one));
            let timelines = Vec::from_iter(stored.map(|one| shared.current_timeline(one)));
            let Some(AlertTimeline { labels, .. }) = timelines.first() else { continue };

            // The end of an alert is not noted in a group that a reload has removed.
            let times = shared.tables.alerts.with(labels.fingerprint(), |alert| alert.times());
            let fires = times.is_some_and(|times| !times.is_past_end(report.now()));
            let groups = timelines.iter().map(|one| GroupTimeline {
                receiver: &one.receiver,
                group_key: &one.group_key,
                timeline: &one.timeline,
            });
            row.add(labels, fires, groups);
        }
        row.finish()
    }
}
