//! Arithmetic on times that saturates, and times as people read them. Knows no clock.

pub mod natural;
mod offset;
mod packed;
mod rfc3339;
mod sender;

use std::time::Duration;

use jiff::Timestamp;

pub use offset::{Offset, OffsetTime, Offsets};
pub(crate) use packed::Nanos;
pub use packed::PackedTime;
pub use rfc3339::{
    BadTime, parse_api_time, parse_rfc3339, push_millis, push_nanos, rfc3339_millis, rfc3339_nanos,
    rfc3339_seconds,
};
pub use sender::SenderTime;

/// `at` + `by`, or the last moment there is.
#[must_use]
pub fn add(at: Timestamp, by: Duration) -> Timestamp {
    at.checked_add(by).unwrap_or(Timestamp::MAX)
}

/// The next time that a record can store, since records have milliseconds.
#[must_use]
pub fn just_after(at: Timestamp) -> Timestamp {
    add(at, Duration::from_millis(1))
}

/// `at` - `by`, or the first moment there is.
#[must_use]
pub fn sub(at: Timestamp, by: Duration) -> Timestamp {
    at.checked_sub(by).unwrap_or(Timestamp::MIN)
}

/// From `earlier` to `later`; zero when they are the other way round.
#[must_use]
pub fn since(later: Timestamp, earlier: Timestamp) -> Duration {
    Duration::try_from(later.duration_since(earlier)).unwrap_or_default()
}

/// The first `from + k * step` (k = 1, 2, …) that is later than `now`; `from + step` when `step` is zero.
#[must_use]
pub fn next_step(from: Timestamp, step: Duration, now: Timestamp) -> Timestamp {
    let first = add(from, step);
    if step.is_zero() || now < first {
        return first;
    }
    let into = since(now, first).as_nanos() % step.as_nanos();
    let rest = step.as_nanos() - into;
    add(now, Duration::from_nanos(u64::try_from(rest).unwrap_or(u64::MAX)))
}

/// The first time from `from` on that is a whole number of steps before or after `anchor`.
#[must_use]
pub fn first_in_step(anchor: Timestamp, step: Duration, from: Timestamp) -> Timestamp {
    let step = i128::try_from(step.as_nanos()).unwrap_or(i128::MAX);
    let rest = (anchor.as_nanosecond() - from.as_nanosecond()).checked_rem_euclid(step);

    add(from, Duration::from_nanos(u64::try_from(rest.unwrap_or(0)).unwrap_or(u64::MAX)))
}

/// A length as people read it, in its two largest units: `45 s`, `12 min`, `3 h 5 min`, `2 d 4 h`, `5 w`.
#[must_use]
pub fn span(span: Duration) -> String {
    let seconds = span.as_secs();
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    let two = |large: u64, large_unit: &str, small: u64, small_unit: &str| match small {
        0 => format!("{large} {large_unit}"),
        small => format!("{large} {large_unit} {small} {small_unit}"),
    };
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{minutes} min"),
        3600..86_400 => two(hours, "h", minutes % 60, "min"),
        86_400..1_209_600 => two(days, "d", hours % 24, "h"),
        _ => two(days / 7, "w", days % 7, "d"),
    }
}

/// `2026-11-24 14:05:12 UTC`.
#[must_use]
pub fn exact(at: Timestamp) -> String {
    rfc3339_seconds(at).replace('T', " ").replace('Z', " UTC")
}

/// `3 min ago`, `now` or `in 2 h`.
#[must_use]
pub fn distance(at: Timestamp, now: Timestamp) -> String {
    let gap = now.duration_since(at);
    if gap.unsigned_abs() < Duration::from_secs(1) {
        return "now".to_owned();
    }
    let text = span(gap.unsigned_abs());
    if gap.is_negative() { format!("in {text}") } else { format!("{text} ago") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_have_their_two_largest_units() {
        for (seconds, expected) in [
            (0, "0 s"),
            (59, "59 s"),
            (61, "1 min"),
            (3600, "1 h"),
            (3660, "1 h 1 min"),
            (90_000, "1 d 1 h"),
            (1_209_600, "2 w"),
            (1_296_000, "2 w 1 d"),
        ] {
            assert_eq!(span(Duration::from_secs(seconds)), expected);
        }
    }

    #[test]
    fn next_step_is_the_first_later_one() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let step = Duration::from_secs(10);
        for (now, next) in [(0, 110), (100, 110), (109, 110), (110, 120), (125, 130)] {
            assert_eq!(next_step(at(100), step, at(now)), at(next), "{now}");
        }
        assert_eq!(next_step(at(100), Duration::ZERO, at(500)), at(100));
    }

    #[test]
    fn arithmetic_saturates() {
        assert_eq!(add(Timestamp::MAX, Duration::from_secs(1)), Timestamp::MAX);
        assert_eq!(sub(Timestamp::MIN, Duration::from_secs(1)), Timestamp::MIN);
        assert_eq!(since(Timestamp::MIN, Timestamp::MAX), Duration::ZERO);
    }
}
