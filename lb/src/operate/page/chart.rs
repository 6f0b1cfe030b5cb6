//! The geometry of the dashboard's charts, which the template draws as SVG.

use std::fmt::Write;

use super::format::{milliseconds, rate};
use crate::backend::series::{Point, STEPS_A_MINUTE, Series};

/// Minutes that the charts may show.
pub(super) const RANGES: [usize; 3] = [60, 15, 5];
pub(super) const HEIGHT: u64 = 40;

/// The CSS class of a line, and its value at a step.
type Line = (&'static str, fn(&Point) -> u64);

/// One or two lines on a common scale over the newest steps.
pub(super) struct Chart {
    pub title: &'static str,
    pub latest: String,
    pub highest: String,
    pub width: usize,
    /// The CSS class and the SVG path of each line.
    pub lines: Vec<(&'static str, String)>,
    /// The SVG path of the area below the first line.
    pub area: String,
}

impl Chart {
    /// Requests, errors and response times.
    pub(super) fn all(series: &Series, minutes: usize) -> [Self; 3] {
        let steps = minutes * STEPS_A_MINUTE;
        let times: [Line; 2] = [("good", |p| p.p50_us), ("slow", |p| p.p99_us)];

        // A step is ten seconds long, so its count is a rate in tenths per second.
        [
            Self::new("Requests", series, steps, &[("good", |p| p.requests)], rate),
            Self::new("Failed requests", series, steps, &[("bad", |p| p.errors)], rate),
            Self::new("Time p50 / p99", series, steps, &times, milliseconds),
        ]
    }

    fn new(
        title: &'static str,
        series: &Series,
        steps: usize,
        lines: &[Line],
        format: fn(u64) -> String,
    ) -> Self {
        let points = || series.newest(steps);
        let most = lines.iter().flat_map(|(_, value)| points().map(value)).max().unwrap_or(0);
        let last = points().last().copied().unwrap_or_default();

        let latest = Vec::from_iter(lines.iter().map(|(_, value)| format(value(&last))));
        let drawn = |(class, value): &Line| (*class, path(points(), steps, most, value));
        let lines = Vec::from_iter(lines.iter().map(drawn));

        Self {
            title,
            latest: latest.join(" / "),
            highest: format(most),
            width: steps.saturating_sub(1).max(1),
            area: area(&lines[0].1, steps, points().len()),
            lines,
        }
    }
}

/// A part of a bar that is 1,000 units wide.
pub(super) struct Share {
    pub name: &'static str,
    pub count: u64,
    pub x: u64,
    pub width: u64,
}

impl Share {
    pub(super) fn all(parts: &[(&'static str, u64)]) -> Vec<Self> {
        let total: u64 = parts.iter().map(|(_, count)| count).sum();
        let mut end = 0;

        let shares = parts.iter().map(|&(name, count)| {
            let width = (count * 1000).div_ceil(total.max(1));
            end += width;
            Self { name, count, x: end - width, width }
        });
        shares.collect()
    }
}

/// An hour, or less while the balancer is younger.
pub(super) fn default_range(uptime_ms: u64) -> usize {
    let whole = |minutes: &usize| uptime_ms < *minutes as u64 * 60_000;
    RANGES.into_iter().rev().find(whole).unwrap_or(RANGES[0])
}

/// SVG path of a line; the newest step is at the right end.
fn path<'a>(
    points: impl ExactSizeIterator<Item = &'a Point>,
    width: usize,
    most: u64,
    value: impl Fn(&Point) -> u64,
) -> String {
    let first = width.saturating_sub(points.len());
    let mut path = String::new();
    for (x, point) in (first..).zip(points) {
        let letter = if path.is_empty() { 'M' } else { 'L' };
        let y = HEIGHT - value(point).min(most) * (HEIGHT - 2) / most.max(1) - 1;
        let _ = write!(path, "{letter}{x} {y}");
    }
    path
}

/// SVG path of the area below a line.
fn area(line: &str, steps: usize, points: usize) -> String {
    match line.is_empty() {
        true => String::new(),
        false => format!("{line}V{HEIGHT}H{}Z", steps.saturating_sub(points)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_ends_at_the_right_and_stays_inside() {
        let points: Vec<_> =
            [0, 5, 10].map(|requests| Point { requests, ..Point::default() }).into();
        let line = path(points.iter(), 360, 10, |p| p.requests);
        assert_eq!(line, "M357 39L358 20L359 1");
        assert_eq!(area(&line, 360, 3), "M357 39L358 20L359 1V40H357Z");

        let [empty, ..] = Chart::all(&Series::default(), 5);
        assert_eq!([&empty.lines[0].1, &empty.area, &empty.latest], ["", "", "0.0/s"]);
    }

    #[test]
    fn a_bar_without_answers_is_empty() {
        let spans = |parts| Vec::from_iter(Share::all(parts).iter().map(|one| (one.x, one.width)));

        assert_eq!(spans(&[("2xx", 0), ("5xx", 0)]), [(0, 0), (0, 0)]);
        assert_eq!(spans(&[("2xx", 3), ("5xx", 1)]), [(0, 750), (750, 250)]);
    }

    #[test]
    fn a_young_balancer_shows_what_it_has() {
        assert_eq!(
            [0, 299_999, 300_000, 900_000, 9_000_000].map(default_range),
            [5, 5, 15, 60, 60]
        );
    }
}
