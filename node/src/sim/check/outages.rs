//! The outages of one alert, as Prometheus' resolutions describe them.

use std::collections::BTreeMap;
use std::ops::Range;

use super::alerts::Report;
use crate::sim::scenario::Ms;
use crate::sim::trace::Exchange;

/// The posts of one resolution, with equal start and end. Each replica has its own times.
#[derive(Clone, Debug)]
pub(super) struct Outage {
    pub(super) during: Range<Ms>,
    /// The earliest post comes first.
    pub(super) posts: Vec<Exchange>,
}

impl Outage {
    /// The ends count as part of both.
    pub(super) fn overlaps(&self, other: &Range<Ms>) -> bool {
        self.during.start <= other.end && other.start <= self.during.end
    }
}

/// The earliest outage comes first.
pub(super) fn of(reports: &[Report]) -> Vec<Outage> {
    let mut posts = BTreeMap::<_, Vec<_>>::new();
    for report in reports.iter().filter(|one| one.is_from_prometheus && one.is_resolution()) {
        posts.entry((report.starts_at, report.ends_at)).or_default().push(report.exchange);
    }

    posts.into_iter().map(|((start, end), posts)| Outage { during: start..end, posts }).collect()
}
