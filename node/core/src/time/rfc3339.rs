//! Times as the API reads and writes them. jiff does both; the forms that are accepted are Go's.

use std::borrow::Cow;

use jiff::fmt::temporal::{DateTimePrinter, Pieces};
use jiff::{Timestamp, tz};

use super::OffsetTime;

/// 0001-01-01T00:00:00Z.
const GO_ZERO: Timestamp = Timestamp::constant(-62_135_596_800, 0);
/// 0000-01-01T00:00:00Z. RFC 3339 cannot express an earlier time.
const YEAR_0: Timestamp = Timestamp::constant(-62_167_219_200, 0);

/// The layouts of API v2, without the fraction. `0` is any digit, and `-` is either sign.
const API_LAYOUTS: [&str; 8] = [
    "0000-00-00T00:00:00Z",
    "0000-00-00T00:00:00-00:00",
    "0000-00-00T00:00:00-0000",
    "0000-00-00T00:00:00",
    "0000-00-00T00:00Z",
    "0000-00-00T00:00",
    "0000-00-00 00:00:00",
    "0000-00-00",
];
const RFC3339_LAYOUTS: [&str; 2] = [API_LAYOUTS[0], API_LAYOUTS[1]];

/// The text is none of the forms that [`parse_api_time`] or [`parse_rfc3339`] understand.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a time such as 2006-01-02T15:04:05Z")]
pub struct BadTime {
    /// What was given.
    pub text: String,
}

/// Reads a time of an API body. Go's zero time, which upstream takes for unset, is `Ok(None)`.
///
/// Accepted: RFC 3339 with any fraction and `Z`, `+hh:mm` or `+hhmm`; without a zone (UTC), without
/// seconds; with a space and seconds; the date alone. The hour may have one digit. The empty text
/// is 1970-01-01T00:00:00Z, as upstream has it.
/// # Errors
/// [`BadTime`] for anything else. Moments past jiff's range become the last moment there is.
pub fn parse_api_time(text: &str) -> Result<Option<OffsetTime>, BadTime> {
    if text.is_empty() {
        return Ok(Some(Timestamp::UNIX_EPOCH.into()));
    }

    let time = match text.split_at_checked("0000-00-00T".len()) {
        Some((date, clock)) if clock.get(1..2) == Some(":") => {
            read(&format!("{date}0{clock}"), &API_LAYOUTS)
        }
        _ => read(text, &API_LAYOUTS),
    };
    time.map(unless_zero).ok_or_else(|| BadTime { text: text.to_owned() })
}

/// Reads RFC 3339, see [`OffsetTime`]. Go's zero time is `Ok(None)`.
/// # Errors
/// [`BadTime`] for anything else, also for the empty text.
pub fn parse_rfc3339(text: &str) -> Result<Option<OffsetTime>, BadTime> {
    parse(text).map(unless_zero)
}

pub(super) fn parse(text: &str) -> Result<OffsetTime, BadTime> {
    read(text, &RFC3339_LAYOUTS).ok_or_else(|| BadTime { text: text.to_owned() })
}

fn unless_zero(time: OffsetTime) -> Option<OffsetTime> {
    (time.at != GO_ZERO).then_some(time)
}

fn read(text: &str, layouts: &[&str]) -> Option<OffsetTime> {
    let (start, rest) = text.split_at_checked(text.len().min("0000-00-00T00:00:00".len()))?;
    let zone = match rest.strip_prefix(['.', ',']) {
        Some(digits) => digits.trim_start_matches(|digit: char| digit.is_ascii_digit()),
        None => rest,
    };

    // jiff also accepts leap seconds and many more forms of ISO 8601.
    if start.ends_with(":60") || !layouts.iter().any(|layout| fits(start, zone, layout)) {
        return None;
    }

    // Go drops the decimals after the ninth, and jiff refuses them.
    let text = match rest[..rest.len() - zone.len()].split_at_checked(".000000000".len()) {
        Some((fraction, surplus)) if !surplus.is_empty() => [start, fraction, zone].concat().into(),
        _ => Cow::Borrowed(text),
    };

    let pieces = Pieces::parse(&*text).ok()?;
    let offset = pieces.to_numeric_offset().unwrap_or(tz::Offset::UTC);
    if offset.seconds().abs() >= 25 * 3600 {
        return None;
    }

    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let at = offset.to_timestamp(local).unwrap_or(Timestamp::MAX);
    Some(if at < YEAR_0 { YEAR_0.into() } else { OffsetTime { at, offset: offset.into() } })
}

fn fits(start: &str, zone: &str, layout: &str) -> bool {
    let shape = start.bytes().chain(zone.bytes()).map(|byte| match byte {
        b'0'..=b'9' => b'0',
        b'+' => b'-',
        other => other,
    });

    start.len() + zone.len() == layout.len() && shape.eq(layout.bytes())
}

/// `2006-01-02T15:04:05.000Z`: exactly three decimals, cut off, not rounded.
#[must_use]
pub fn rfc3339_millis(time: impl Into<OffsetTime>) -> String {
    text_of(|out| push_millis(out, time))
}

/// `2006-01-02T15:04:05.000000001+02:00`: as many decimals as needed, none when there are none.
#[must_use]
pub fn rfc3339_nanos(time: impl Into<OffsetTime>) -> String {
    text_of(|out| push_nanos(out, time))
}

/// `2006-01-02T15:04:05Z`: the fraction is cut off.
#[must_use]
pub fn rfc3339_seconds(at: Timestamp) -> String {
    text_of(|out| push(out, at.into(), Some(0)))
}

/// Appends what [`rfc3339_millis`] returns.
pub fn push_millis(out: &mut Vec<u8>, time: impl Into<OffsetTime>) {
    push(out, time.into(), Some(3));
}

/// Appends what [`rfc3339_nanos`] returns.
pub fn push_nanos(out: &mut Vec<u8>, time: impl Into<OffsetTime>) {
    push(out, time.into(), None);
}

fn push(out: &mut Vec<u8>, time: OffsetTime, decimals: Option<u8>) {
    let printer = DateTimePrinter::new().precision(decimals);
    let at = time.at.max(YEAR_0);

    let _infallible = match time.offset.minutes() {
        0 => printer.print_timestamp(&at, out),
        _ => printer.print_timestamp_with_offset(&at, time.offset.into(), out),
    };
}

fn text_of(push: impl FnOnce(&mut Vec<u8>)) -> String {
    let mut out = Vec::with_capacity(36);
    push(&mut out);
    String::from_utf8(out).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::time::Offset;

    #[track_caller]
    fn check(text: &str, millis: &str) {
        assert_eq!(rfc3339_millis(parse_api_time(text).unwrap().unwrap()), millis, "{text}");
    }

    #[test]
    fn a_time_is_shown_in_the_offset_in_which_it_was_posted() {
        let time = parse_rfc3339("2026-11-22T23:04:49.5-02:30").unwrap().unwrap();
        assert_eq!(time.at.to_string(), "2026-11-23T01:34:49.5Z");
        assert_eq!(time.to_string(), "2026-11-22T23:04:49.5-02:30");
    }

    #[test]
    fn api_reads_every_form() {
        check("2026-11-22T19:04:49.110059136Z", "2026-11-22T19:04:49.110Z");
        check("2026-11-22T19:04:49Z", "2026-11-22T19:04:49.000Z");
        check("2026-11-22T19:04:49.5+02:00", "2026-11-22T19:04:49.500+02:00");
        check("2026-11-22T19:04:49-0230", "2026-11-22T19:04:49.000-02:30");
        check("2026-11-22T19:04:49-00:00", "2026-11-22T19:04:49.000Z");
        check("2026-11-22T19:04:49", "2026-11-22T19:04:49.000Z");
        check("2026-11-22T9:04:49Z", "2026-11-22T09:04:49.000Z");
        check("0000-01-01T00:00:00+01:30", "0000-01-01T00:00:00.000Z");
        check("2026-11-22 9:04:49", "2026-11-22T09:04:49.000Z");
        check("2026-11-22T19:04:49.999", "2026-11-22T19:04:49.999Z");
        check("2026-11-22T19:04Z", "2026-11-22T19:04:00.000Z");
        check("2026-11-22T19:04", "2026-11-22T19:04:00.000Z");
        check("2026-11-22 19:04:49", "2026-11-22T19:04:49.000Z");
        check("2026-11-22", "2026-11-22T00:00:00.000Z");
        check("2024-02-29T23:59:59.9999999999Z", "2024-02-29T23:59:59.999Z");
        check("0002-01-01T00:00:00Z", "0002-01-01T00:00:00.000Z");
        check("0000-01-01T00:00:00.5Z", "0000-01-01T00:00:00.500Z");
    }

    #[test]
    fn empty_text_is_1970_and_go_zero_is_unset() {
        assert_eq!(parse_api_time("").unwrap(), Some(Timestamp::UNIX_EPOCH.into()));
        assert_eq!(parse_api_time("0001-01-01T00:00:00Z").unwrap(), None);
        assert_eq!(parse_rfc3339("0001-01-01T00:00:00Z").unwrap(), None);
        assert_eq!(parse_rfc3339("0001-01-01T02:00:00+02:00").unwrap(), None);
        assert!(parse_rfc3339("").is_err());
    }

    #[test]
    fn wrong_times_are_refused() {
        for text in [
            "x",
            "2026-13-01",
            "2026-02-29",
            "2026-11-22T24:00:00Z",
            "2026-11-22T19:04:60Z",
            "2026-11-22T19:04:49.Z",
            "2026-11-22T19:04:49ZZ",
            "2026-11-22T19:04:49+2",
            "2026-11-22t19:04:49Z",
            "2026-11-22 19:04",
            "2026-11-22 19:04:49Z",
            "20261122",
            "2026-11-22T19:04:49+25:00",
            "2026-11-22T19:04:49Z[UTC]",
        ] {
            assert!(parse_api_time(text).is_err(), "{text}");
        }
        assert!(parse_rfc3339("2026-11-22T19:04:49+0200").is_err());
    }

    #[test]
    fn far_future_is_the_last_moment() {
        let far = parse_api_time("9999-12-31T23:59:59Z").unwrap().unwrap().at;
        assert_eq!(far, Timestamp::MAX);
    }

    #[test]
    fn nanos_drop_trailing_zeros() {
        let text = |text| rfc3339_nanos(parse_rfc3339(text).unwrap().unwrap());
        assert_eq!(text("2026-11-22T19:04:49.110Z"), "2026-11-22T19:04:49.11Z");
        assert_eq!(text("2026-11-22T19:04:49.000Z"), "2026-11-22T19:04:49Z");
        assert_eq!(text("1969-12-31T23:59:59.75Z"), "1969-12-31T23:59:59.75Z");
    }

    proptest! {
        #[test]
        fn printed_time_is_read_back(
            seconds in -62_135_500_000_i64..253_402_207_200,
            nanos in 0..1_000_000_000_i32,
            minutes in -1499..1500,
        ) {
            let at = Timestamp::new(seconds, nanos).unwrap();
            for time in [at.into(), OffsetTime { at, offset: Offset::of_minutes(minutes) }] {
                prop_assert_eq!(parse_rfc3339(&rfc3339_nanos(time)).unwrap(), Some(time));
                prop_assert_eq!(parse_api_time(&rfc3339_nanos(time)).unwrap(), Some(time));
            }
            prop_assert!(rfc3339_nanos(at).parse::<Timestamp>().unwrap() == at);
        }

        #[test]
        fn reading_never_panics(text in "[0-9TZ:. +-]{0,32}") {
            let _ = parse_api_time(&text);
            let _ = parse_rfc3339(&text);
        }
    }
}
