//! Sets of times.

use std::ops::Range;

use crate::sim::scenario::Ms;

/// Later than any run, and far from overflow.
pub(in crate::sim) const NEVER: Ms = Ms::MAX / 4;

/// Sorted ranges that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::sim) struct Spans(Vec<Range<Ms>>);

impl FromIterator<Range<Ms>> for Spans {
    fn from_iter<T: IntoIterator<Item = Range<Ms>>>(ranges: T) -> Self {
        let mut ranges = Vec::from_iter(ranges.into_iter().filter(|range| !range.is_empty()));
        ranges.sort_by_key(|range| range.start);

        let mut merged: Vec<Range<Ms>> = Vec::new();
        for range in ranges {
            match merged.last_mut() {
                Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
                _ => merged.push(range),
            }
        }
        Self(merged)
    }
}

impl From<Range<Ms>> for Spans {
    fn from(range: Range<Ms>) -> Self {
        Self::from_iter(Some(range))
    }
}

impl Spans {
    pub(in crate::sim) fn iter(&self) -> impl DoubleEndedIterator<Item = Range<Ms>> {
        self.0.iter().cloned()
    }

    pub(in crate::sim) fn or(&self, other: &Self) -> Self {
        self.iter().chain(other.iter()).collect()
    }

    pub(in crate::sim) fn not(&self) -> Self {
        let starts = [-NEVER].into_iter().chain(self.iter().map(|span| span.end));
        let ends = self.iter().map(|span| span.start).chain([NEVER]);
        starts.zip(ends).map(|(start, end)| start..end).collect()
    }

    pub(in crate::sim) fn and(&self, other: &Self) -> Self {
        self.not().or(&other.not()).not()
    }

    /// The same spans, each ending that much later.
    pub(in crate::sim) fn extended(&self, by: Ms) -> Self {
        self.iter().map(|span| span.start..span.end + by).collect()
    }

    pub(in crate::sim) fn without(&self, other: &Self) -> Self {
        self.not().or(other).not()
    }

    pub(in crate::sim) fn around(&self, at: Ms) -> Option<Range<Ms>> {
        self.iter().find(|span| span.contains(&at))
    }

    pub(in crate::sim) fn contains(&self, at: Ms) -> bool {
        self.around(at).is_some()
    }

    /// Whether the set has all times from `from` to `to`, both included.
    pub(in crate::sim) fn covers(&self, from: Ms, to: Ms) -> bool {
        self.around(to).is_some_and(|span| span.start <= from)
    }

    /// Whether the set has a time from `from` to `to`, both included.
    pub(in crate::sim) fn touches(&self, from: Ms, to: Ms) -> bool {
        self.iter().any(|span| span.start <= to && from < span.end)
    }

    /// The end of the first stretch of `length` after `from` that lies outside the set.
    pub(in crate::sim) fn gap_end(&self, from: Ms, length: Ms) -> Ms {
        let start = self.iter().fold(from, |start, span| {
            if span.start <= start + length { start.max(span.end) } else { start }
        });
        start + length
    }
}

#[test]
fn spans_are_sets() {
    let spans = Spans::from_iter([30..40, 0..10, 5..20, 25..25]);
    assert_eq!(spans.0, [0..20, 30..40]);
    assert_eq!(spans.without(&Spans::from_iter([10..35, 50..60])).0, [0..10, 35..40]);
    assert_eq!([5, 15].map(|length| spans.gap_end(3, length)), [25, 55]);
    assert_eq!([29, 30].map(|to| spans.touches(20, to)), [false, true]);
}
