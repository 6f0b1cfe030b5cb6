//! When a silence of a file holds. Its occurrences are the same whenever and wherever they are computed.

use std::ops::Range;
use std::time::Duration;

use jiff::Timestamp;

use crate::interval::TimeInterval;
use crate::time;

/// How long before its start an occurrence becomes a silence.
const LEAD: Duration = Duration::from_mins(10);
const WEEK_MINUTES: i64 = 7 * 24 * 60;
/// 1970 began on a Thursday.
const FIRST_MONDAY_MINUTES: i64 = 4 * 24 * 60;

/// Start and end of one occurrence.
pub type Occurrence = Range<Timestamp>;

/// The times of a silence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Schedule {
    /// From a start to an end.
    Once(Occurrence),
    /// Each unbroken time in which any of the intervals holds. One of more than a week is cut where weeks begin in UTC.
    Repeating(Vec<TimeInterval>),
}

impl Schedule {
    /// Makes `due` the occurrences that hold now or begin soon. Those from the call before are not searched again.
    pub fn update(&self, due: &mut Vec<Occurrence>, now: Timestamp) {
        let soon = time::add(now, LEAD);
        due.retain(|one| now < one.end && one.start <= soon);
        while let Some(next) = self.first(due.last().map_or(now, |last| last.end), soon) {
            due.push(next);
        }
    }

    /// The first occurrence that ends after `from`, if it begins by `until`.
    fn first(&self, from: Timestamp, until: Timestamp) -> Option<Occurrence> {
        let intervals = match self {
            Self::Once(once) => {
                return (from < once.end && once.start <= until).then(|| once.clone());
            }
            Self::Repeating(intervals) => intervals,
        };
        let at = |minute: i64| Timestamp::from_second(minute * 60).ok();
        let holds = |minute: &i64| {
            at(*minute).is_some_and(|at| intervals.iter().any(|one| one.contains(at)))
        };
        let [from, until] = [from, until].map(|at| at.as_second().div_euclid(60));
        let inside = (from..=until).find(holds)?;
        let mut start = (inside - WEEK_MINUTES..=inside).rev().take_while(holds).last()?;
        let mut end = (inside..=inside + WEEK_MINUTES).take_while(holds).last()? + 1;
        if WEEK_MINUTES < end - start {
            let monday = inside - (inside - FIRST_MONDAY_MINUTES).rem_euclid(WEEK_MINUTES);
            (start, end) = (start.max(monday), end.min(monday + WEEK_MINUTES));
        }
        Some(at(start)?..at(end)?)
    }
}

#[cfg(test)]
mod tests {
    use jiff::tz::TimeZone;

    use super::*;
    use crate::interval::{MonthRange, TimeRange};

    fn at(text: &str) -> Timestamp {
        format!("2030-{text}Z").parse().unwrap()
    }

    /// Each moment gives the same to a node that has just started and to one that has seen those before.
    #[track_caller]
    fn check(schedule: &Schedule, moments: &[(&str, &[(&str, &str)])]) {
        let mut kept = Vec::new();
        for (now, expected) in moments {
            let expected: Vec<_> = expected.iter().map(|(start, end)| at(start)..at(end)).collect();
            for due in [&mut kept, &mut Vec::new()] {
                schedule.update(due, at(now));
                assert_eq!(*due, expected, "at {now}");
            }
        }
    }

    #[test]
    fn a_single_occurrence_is_due_from_shortly_before_it_to_its_end() {
        let once = ("01-01T10:00", "03-01T10:00");
        let schedule = Schedule::Once(at(once.0)..at(once.1));
        check(&schedule, &[("01-01T09:49", &[]), ("01-01T09:50", &[once]), (once.1, &[])]);
    }

    #[test]
    fn a_night_is_one_occurrence_also_when_clocks_change() {
        let times = [("22:00", "24:00"), ("00:00", "06:00")]
            .map(|(start, end)| TimeRange::parse(start, end).unwrap());
        let location = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").ok();
        let nights =
            TimeInterval { times: Some(times.into()), location, ..TimeInterval::default() };
        let (short, next) = (("03-30T21:00", "03-31T04:00"), ("03-31T20:00", "04-01T04:00"));
        check(
            &Schedule::Repeating(vec![nights]),
            &[
                ("03-30T20:50", &[short]),
                ("03-31T03:59:59", &[short]),
                (short.1, &[]),
                (next.0, &[next]),
                (short.0, &[short]),
            ],
        );
    }

    #[test]
    fn a_long_time_is_cut_into_weeks() {
        let months = Some(vec![MonthRange::parse("january").unwrap()]);
        let (first, second) = (("01-01T00:00", "01-07T00:00"), ("01-07T00:00", "01-14T00:00"));
        check(
            &Schedule::Repeating(vec![TimeInterval { months, ..TimeInterval::default() }]),
            &[
                (first.0, &[first]),
                ("01-06T23:55", &[first, second]),
                ("01-31T23:59", &[("01-28T00:00", "02-01T00:00")]),
            ],
        );
    }
}
