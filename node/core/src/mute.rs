//! Why an alert or a whole group is not notified now.

use std::collections::HashMap;
use std::fmt;
use std::time::Duration;

use jiff::Timestamp;

use crate::interval::NamedInterval;
use crate::route::Route;
use crate::time;

const MINUTE: Duration = Duration::from_secs(60);
/// How far ahead people are told when a route notifies again.
const OPENS_WITHIN: Duration = Duration::from_hours(8 * 24);

/// Why alerts were taken out of a notification; the label of the metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Suppression {
    /// Another alert inhibits it.
    Inhibition,
    /// The route has active time intervals, and now is in none of them.
    ActiveInterval,
    /// Now is in a mute time interval of the route.
    MuteInterval,
    /// A silence matches.
    Silence,
}

impl Suppression {
    /// All of them.
    pub const ALL: [Self; 4] =
        [Self::Inhibition, Self::ActiveInterval, Self::MuteInterval, Self::Silence];

    /// The value of the metric's label `reason`.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Inhibition => "inhibition",
            Self::ActiveInterval => "active_time_interval",
            Self::MuteInterval => "mute_time_interval",
            Self::Silence => "silence",
        }
    }
}

/// The state of an alert in the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum AlertState {
    /// No flush has included it yet.
    Unprocessed,
    /// It is notified.
    Active,
    /// Inhibited, silenced or out of hours.
    Suppressed,
}

impl AlertState {
    /// The word of the API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unprocessed => "unprocessed",
            Self::Active => "active",
            Self::Suppressed => "suppressed",
        }
    }
}

/// The time intervals of the configuration, by name.
#[derive(Debug, Clone, Default)]
pub struct Intervals(HashMap<Box<str>, NamedInterval>);

impl Intervals {
    /// The interval with that name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&NamedInterval> {
        self.0.get(name)
    }
}

impl FromIterator<NamedInterval> for Intervals {
    fn from_iter<I: IntoIterator<Item = NamedInterval>>(intervals: I) -> Self {
        Self(intervals.into_iter().map(|interval| (interval.name.clone(), interval)).collect())
    }
}

/// Why time intervals mute a route now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutOfHours {
    /// [`Suppression::ActiveInterval`] or [`Suppression::MuteInterval`].
    pub why: Suppression,
    /// The API's `mutedBy`: all active intervals, or the mute ones that hold now; a name is repeated for each of its intervals that holds.
    pub by: Vec<String>,
}

impl fmt::Display for OutOfHours {
    /// What follows the word "muted": `outside office-hours`, `during weekend, holidays`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names = self.by.clone();
        names.dedup();
        let word = if self.why == Suppression::ActiveInterval { "outside" } else { "during" };
        write!(f, "{word} {}", names.join(", "))
    }
}

/// Whether time intervals mute the route at the tick: its active ones are checked first, then its mute ones. Unknown names contain
/// no time.
#[must_use]
pub fn out_of_hours(route: &Route, intervals: &Intervals, tick: Timestamp) -> Option<OutOfHours> {
    let holding = |name: &String| intervals.get(name).map_or(0, |interval| interval.holding(tick));
    if !route.active.is_empty() && route.active.iter().all(|name| holding(name) == 0) {
        return Some(OutOfHours { why: Suppression::ActiveInterval, by: route.active.clone() });
    }
    let by: Vec<String> = route
        .mute
        .iter()
        .flat_map(|name| std::iter::repeat_n(name.clone(), holding(name)))
        .collect();
    (!by.is_empty()).then_some(OutOfHours { why: Suppression::MuteInterval, by })
}

/// The first of `from` and the full minutes up to `until` at which no time interval mutes the
/// route.
#[must_use]
pub fn opens_at(
    route: &Route,
    intervals: &Intervals,
    from: Timestamp,
    until: Timestamp,
) -> Option<Timestamp> {
    let minute = |number: i64| Timestamp::from_second(number.checked_mul(60)?).ok();
    let next = from.as_second().div_euclid(60) + 1;

    std::iter::once(from)
        .chain((next..).map_while(minute))
        .take_while(|moment| *moment <= until)
        .find(|moment| out_of_hours(route, intervals, *moment).is_none())
}

/// The last moment after `from` and until `until` at which a minute ended that muted the route.
/// Looks back for eight days at most.
#[must_use]
pub fn last_opened(
    route: &Route,
    intervals: &Intervals,
    from: Timestamp,
    until: Timestamp,
) -> Option<Timestamp> {
    if route.active.is_empty() && route.mute.is_empty() {
        return None;
    }

    let from = from.max(time::sub(until, OPENS_WITHIN));
    let minutes = from.as_second().div_euclid(60)..until.as_second().div_euclid(60);
    let mut starts = minutes.filter_map(|minute| Timestamp::from_second(minute * 60).ok());
    let muted = starts.rfind(|start| out_of_hours(route, intervals, *start).is_some())?;
    Some(time::add(muted, MINUTE))
}

/// The first moment within the next eight days at which no time interval mutes the route.
#[must_use]
pub fn opens_soon(route: &Route, intervals: &Intervals, now: Timestamp) -> Option<Timestamp> {
    opens_at(route, intervals, now, time::add(now, OPENS_WITHIN))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::interval::{TimeInterval, TimeRange};
    use crate::route::{RouteSpec, Routes};

    fn hours(name: &str, ranges: &[(&str, &str)]) -> NamedInterval {
        let one = |(start, end): &(&str, &str)| TimeInterval {
            times: Some(vec![TimeRange::parse(start, end).unwrap()]),
            ..TimeInterval::default()
        };
        NamedInterval { name: name.into(), intervals: ranges.iter().map(one).collect() }
    }

    #[track_caller]
    fn check(active: &[&str], mute: &[&str], tick: &str, expected: Option<(Suppression, &[&str])>) {
        let names =
            |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let child = RouteSpec { active: names(active), mute: names(mute), ..RouteSpec::default() };
        let root =
            RouteSpec { receiver: Some("x".into()), routes: vec![child], ..RouteSpec::default() };
        let routes = Routes::new(root).unwrap();
        let route = routes.iter().next().unwrap().1;
        let intervals: Intervals = [
            hours("office", &[("09:00", "17:00")]),
            hours("twice", &[("10:00", "12:00"), ("11:00", "13:00")]),
            hours("never", &[]),
        ]
        .into_iter()
        .collect();
        let found =
            out_of_hours(route, &intervals, format!("2026-11-22T{tick}:00Z").parse().unwrap());
        assert_eq!(found, expected.map(|(why, by)| OutOfHours { why, by: names(by) }));
    }

    #[test]
    fn a_route_opens_with_the_minute_in_which_its_hours_begin() {
        let child = RouteSpec { active: vec!["office".into()], ..RouteSpec::default() };
        let root =
            RouteSpec { receiver: Some("x".into()), routes: vec![child], ..RouteSpec::default() };
        let routes = Routes::new(root).unwrap();
        let (_, route) = routes.iter().next().unwrap();
        let intervals: Intervals = [hours("office", &[("09:00", "17:00")])].into_iter().collect();
        let at = |time: &str| format!("2026-11-22T{time}Z").parse().unwrap();
        let opens = |from, until| opens_at(route, &intervals, at(from), at(until));
        assert_eq!(opens("08:50:30", "09:10:00"), Some(at("09:00:00")));
        assert_eq!(opens("08:50:30", "09:00:00"), Some(at("09:00:00")));
        assert_eq!(opens("08:50:30", "08:59:59"), None);
        assert_eq!(opens("12:00:30", "12:10:00"), Some(at("12:00:30")));
    }

    #[test]
    fn a_range_that_ends_at_23_59_lasts_until_local_midnight() {
        let child = RouteSpec { mute: vec!["night".into()], ..RouteSpec::default() };
        let root =
            RouteSpec { receiver: Some("x".into()), routes: vec![child], ..RouteSpec::default() };
        let routes = Routes::new(root).unwrap();
        let (_, route) = routes.iter().next().unwrap();
        let at = |time: &str| format!("2026-11-{time}+02:00").parse().unwrap();

        for (ranges, from, expected) in [
            ([("22:00", "23:59"), ("00:00", "07:00")], "22T23:50", "23T07:00"),
            ([("22:00", "23:59"), ("00:00", "07:00")], "22T23:59:30", "23T07:00"),
            ([("22:00", "23:59"), ("00:01", "07:00")], "22T23:50", "23T00:00"),
            ([("22:00", "23:58"), ("00:00", "07:00")], "22T23:59", "22T23:59"),
            // This opening is at 23:59 in UTC.
            ([("00:00", "01:59"), ("02:00", "07:00")], "23T01:50", "23T01:59"),
        ] {
            let mut night = hours("night", &ranges);
            for interval in &mut night.intervals {
                interval.location = Some(jiff::tz::TimeZone::fixed(jiff::tz::offset(2)));
            }

            let intervals = Intervals::from_iter([night]);
            let opens = opens_at(route, &intervals, at(from), at("23T12:00"));
            assert_eq!(opens, Some(at(expected)), "{ranges:?} from {from}");
        }
    }

    #[test]
    fn active_intervals_are_checked_first_and_all_named() {
        use Suppression::{ActiveInterval, MuteInterval};
        check(&[], &[], "12:00", None);
        check(&["office", "twice"], &[], "16:00", None);
        check(
            &["office", "twice"],
            &["office"],
            "18:00",
            Some((ActiveInterval, &["office", "twice"])),
        );
        check(&["office"], &["office"], "12:00", Some((MuteInterval, &["office"])));
        check(
            &[],
            &["never", "twice", "office", "unknown"],
            "11:30",
            Some((MuteInterval, &["twice", "twice", "office"])),
        );
        check(&["never"], &[], "12:00", Some((ActiveInterval, &["never"])));
        check(&[], &["office"], "17:00", None);
    }
}
