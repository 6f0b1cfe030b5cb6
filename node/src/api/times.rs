//! Timestamps in JSON: every form that upstream's API reads, and the two that it prints.

use jiff::Timestamp;
use serde::{Deserialize, Deserializer, de};
use tocsin_core::time::{self, Offset, OffsetTime};
use tocsin_go::quote::quoted;
use tocsin_go::unmarshal::Text;

/// The characters of an invalid time that its error quotes.
const QUOTED_MAX: usize = 64;

/// A time in any of upstream's layouts. The empty text is 1970.
pub(super) type TimeV2 = PostedTime<false>;
/// A time in RFC 3339.
pub(super) type TimeV1 = PostedTime<true>;

/// A time that a client has sent. Go's zero time is `None`.
#[derive(Clone, Copy)]
pub(super) struct PostedTime<const IS_STRICT: bool>(Option<OffsetTime>);

impl<'de, const IS_STRICT: bool> Deserialize<'de> for PostedTime<IS_STRICT> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        let Text(text) = Text::deserialize(json)?;
        let time = if IS_STRICT { time::parse_rfc3339(&text) } else { time::parse_api_time(&text) };

        time.map(Self).map_err(|_| {
            let text = quoted(&String::from_iter(text.chars().take(QUOTED_MAX)));
            de::Error::custom(format!("{text} is not a time such as 2027-01-05T10:00:00Z"))
        })
    }
}

/// The moment and the offset of a time that may not have been sent.
pub(super) fn parts<const IS_STRICT: bool>(
    sent: Option<PostedTime<IS_STRICT>>,
) -> (Option<Timestamp>, Offset) {
    let sent = sent.and_then(|PostedTime(time)| time);
    (sent.map(|time| time.at), sent.map_or_default(|time| time.offset))
}

/// Appends a timestamp in quotes, to the millisecond, as API v2 prints it.
pub(super) fn push_millis(out: &mut Vec<u8>, time: impl Into<OffsetTime>) {
    out.push(b'"');
    time::push_millis(out, time);
    out.push(b'"');
}

/// Appends a timestamp in quotes, to the nanosecond, as API v1 prints it: zeros at the end dropped.
pub(super) fn push_nanos(out: &mut Vec<u8>, time: impl Into<OffsetTime>) {
    out.push(b'"');
    time::push_nanos(out, time);
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tocsin_core::time::{parse_api_time as parse_v2, parse_rfc3339 as parse_v1};

    use super::*;

    #[track_caller]
    fn check(text: &str, expected: Option<&str>) {
        let read = parse_v2(text).map(|at| at.map_or("unset".into(), |time| time.to_string()));
        assert_eq!(read.ok().as_deref(), expected, "{text}");
    }

    #[test]
    fn every_form_of_upstream_is_read() {
        check("2026-11-22T10:00:00Z", Some("2026-11-22T10:00:00Z"));
        check("2026-11-22T10:00:00.123456789+02:00", Some("2026-11-22T10:00:00.123456789+02:00"));
        check("2026-11-22T10:00:00.5-0530", Some("2026-11-22T10:00:00.5-05:30"));
        check("2026-11-22T10:00:00", Some("2026-11-22T10:00:00Z"));
        check("2026-11-22T10:00Z", Some("2026-11-22T10:00:00Z"));
        check("2026-11-22T10:00", Some("2026-11-22T10:00:00Z"));
        check("2026-11-22 10:00:07", Some("2026-11-22T10:00:07Z"));
        check("2024-02-29", Some("2024-02-29T00:00:00Z"));
        check("", Some("1970-01-01T00:00:00Z"));
        check("0001-01-01T00:00:00Z", Some("unset"));
        check("9999-12-31T23:59:59Z", Some("9999-12-30T22:00:00.999999999Z"));
    }

    #[test]
    fn other_texts_are_refused() {
        for text in ["yesterday", "2026-02-30", "2026-11-22T25:00:00Z", "2026-11-22T10:00:00.Z"] {
            check(text, None);
        }
        for text in ["2026-11-22 10:00:00Z", "2026-11-22T10:00:00Zx", "2026-1-2", "+026-11-22"] {
            check(text, None);
        }
        assert!(parse_v1("2026-11-22").is_err());
        assert!(parse_v1("2026-11-22T10:00:00+0200").is_err());
        assert!(parse_v1("2026-11-22T10:00:00+02:00").is_ok());
    }

    proptest! {
        #[test]
        fn printed_moment_is_read_back(seconds in -62_000_000_000_i64..253_000_000_000, nanos in 0..1_000_000_000_i32) {
            let at = Timestamp::new(seconds, nanos).unwrap();
            let mut out = Vec::new();
            push_nanos(&mut out, at);
            let text = String::from_utf8(out).unwrap();
            prop_assert_eq!(&text, &format!("\"{at}\""));
            prop_assert_eq!(parse_v1(text.trim_matches('"')).unwrap(), Some(at.into()));
            let mut out = Vec::new();
            push_millis(&mut out, at);
            prop_assert_eq!(String::from_utf8(out).unwrap(), format!("\"{at:.3}\""));
        }

        #[test]
        fn no_text_panics(text in "[0-9TZ:. +\\-]{0,30}") {
            let _ = parse_v2(&text);
        }
    }
}
