//! Requests, errors and response times of a backend over the last hour, in steps of ten seconds.

use std::collections::VecDeque;

use parking_lot::Mutex;

use crate::backend::stats::{BUCKETS, Counters, Time, Totals, quantile_us};

/// Points that are kept: an hour.
pub(crate) const POINTS_KEPT: usize = 360;
pub(crate) const STEPS_A_MINUTE: usize = 6;

/// One step of ten seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Point {
    /// Streams that began.
    pub requests: u64,
    /// Responses with 5xx, which the balancer also makes when the servers fail.
    pub errors: u64,
    /// Median time to the response header.
    pub p50_us: u64,
    /// 99th percentile of the same. Bodies do not count: some never end.
    pub p99_us: u64,
}

/// Points, oldest first.
#[derive(Clone, Debug)]
pub(crate) struct Series {
    points: VecDeque<Point>,
    last: Totals,
    counts: [u64; BUCKETS],
}

impl Default for Series {
    fn default() -> Self {
        Series { points: VecDeque::new(), last: Totals::default(), counts: [0; BUCKETS] }
    }
}

impl Series {
    /// Clears the series; later points count from these sums.
    pub(crate) fn reset(&mut self, totals: Totals, counts: [u64; BUCKETS]) {
        *self = Series { last: totals, counts, ..Series::default() };
    }

    /// The errors of the last `minutes`, at most an hour.
    pub(crate) fn recent_errors(&self, minutes: usize) -> u64 {
        self.newest(minutes * STEPS_A_MINUTE).map(|point| point.errors).sum()
    }

    /// Adds a point from the sums since the start; to be called every ten seconds.
    pub(crate) fn step(&mut self, totals: Totals, counts: [u64; BUCKETS]) {
        let grown = totals.since(&self.last);
        let fresh = since(&counts, &self.counts);
        if self.points.len() == POINTS_KEPT {
            self.points.pop_front();
        }
        self.points.push_back(Point {
            requests: grown.total,
            errors: grown.answers_5xx,
            p50_us: quantile_us(&fresh, 500),
            p99_us: quantile_us(&fresh, 990),
        });
        (self.last, self.counts) = (totals, counts);
    }

    /// The last `most` points, oldest first.
    pub(crate) fn newest(&self, most: usize) -> impl ExactSizeIterator<Item = &Point> {
        self.points.range(self.points.len().saturating_sub(most)..)
    }
}

/// A series that threads share.
#[derive(Debug, Default)]
pub(crate) struct History(Mutex<Series>);

impl History {
    /// Adds a point; to be called every ten seconds.
    pub(crate) fn step(&self, counters: &Counters) {
        self.0.lock().step(counters.raw(), counters.histogram(Time::Response).counts);
    }

    /// Clears the series; later points count from the present counters.
    pub(crate) fn reset(&self, counters: &Counters) {
        self.0.lock().reset(counters.raw(), counters.histogram(Time::Response).counts);
    }

    pub(crate) fn series(&self) -> Series {
        self.0.lock().clone()
    }
}

fn since(new: &[u64; BUCKETS], old: &[u64; BUCKETS]) -> [u64; BUCKETS] {
    std::array::from_fn(|i| new[i].saturating_sub(old[i]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_what_grew_and_an_hour_is_kept() {
        let mut series = Series::default();
        let mut counts = [0; BUCKETS];
        for n in 1..=400 {
            counts[20] += 10;
            let totals = Totals { total: n * 10, answers_5xx: n, ..Totals::default() };
            series.step(totals, counts);
        }
        assert_eq!(series.newest(POINTS_KEPT).len(), POINTS_KEPT);
        let last = series.newest(POINTS_KEPT).last().unwrap();
        assert_eq!((last.requests, last.errors), (10, 1));
        assert!(last.p50_us > 0 && last.p50_us == last.p99_us);
        assert_eq!(series.recent_errors(5), 30);
        series.step(series.last.clone(), counts);
        assert_eq!(*series.newest(POINTS_KEPT).last().unwrap(), Point::default());
    }

    #[test]
    fn what_came_before_is_in_no_step() {
        let mut series = Series::default();
        let totals = |total| Totals { total, ..Totals::default() };
        series.reset(totals(5000), [7; BUCKETS]);
        series.step(totals(5003), [7; BUCKETS]);
        assert_eq!(series.newest(9).map(|p| p.requests).collect::<Vec<_>>(), [3]);
    }
}
