//! Moments as an API tells them and as people read and write them, in Go's layouts.

use jiff::Timestamp;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tocsin_core::time::{OffsetTime, parse_rfc3339, rfc3339_millis};
use tocsin_template::{Time, parse_time};

/// Go's `time.RFC3339`; a fraction may stand behind the seconds.
const RFC3339: &str = "2006-01-02T15:04:05Z07:00";

/// What scripts write into JSON instead: `date +%FT%T%z`, Python's `str(datetime)`.
const SCRIPT_LAYOUTS: [&str; 3] =
    ["2006-01-02T15:04:05Z0700", "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05Z0700"];

/// A moment in the zone in which it was written.
#[derive(Clone, Debug, PartialEq)]
pub struct Moment(Time);

impl Moment {
    /// Reads RFC 3339.
    /// # Errors
    /// In Go's words.
    pub fn parse(text: &str) -> Result<Self, String> {
        parse_time(RFC3339, text).map(Self)
    }

    /// The moment, whatever its zone.
    pub fn at(&self) -> Timestamp {
        self.0.moment()
    }

    /// The moment and the offset in which it was written.
    pub fn told(&self) -> OffsetTime {
        OffsetTime { at: self.at(), offset: self.0.civil().offset().into() }
    }

    /// By a Go layout such as `2006-01-02 15:04:05 MST`.
    pub fn format(&self, layout: &str) -> String {
        self.0.format(layout)
    }
}

impl From<Timestamp> for Moment {
    fn from(at: Timestamp) -> Self {
        Self(Time::new(at, jiff::tz::TimeZone::UTC))
    }
}

impl<'de> Deserialize<'de> for Moment {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        Self::parse(&text).or_else(|error| {
            let time = SCRIPT_LAYOUTS.iter().find_map(|layout| parse_time(layout, &text).ok());

            // A time on the last day of 9999 becomes the latest time that can be represented.
            let clamped = || Some(parse_rfc3339(&text).ok()??.at.into());
            time.map(Self).or_else(clamped).ok_or_else(|| serde::de::Error::custom(error))
        })
    }
}

impl Serialize for Moment {
    /// As upstream's API writes it: with three decimals, cut off, in the zone in which it was written.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&rfc3339_millis(self.told()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "2006-01-02 15:04:05 MST";

    #[track_caller]
    fn check(text: &str, expected: &str) {
        assert_eq!(Moment::parse(text).map(|moment| moment.format(TABLE)), Ok(expected.to_owned()));
    }

    #[test]
    fn zone_of_the_text_is_kept() {
        check("2026-11-22T10:00:00.123Z", "2026-11-22 10:00:00 UTC");
        check("2026-11-22T10:00:00.000+01:00", "2026-11-22 10:00:00 +0100");
    }

    #[test]
    fn zone_is_written_too() {
        for text in ["2026-11-22T10:00:00.000Z", "2026-11-22T10:00:00.120-03:30"] {
            let written = serde_json::to_string(&Moment::parse(text).unwrap()).unwrap();
            assert_eq!(written, format!("{text:?}"));
        }
    }

    #[test]
    fn mistakes_are_told_as_go_tells_them() {
        let expected =
            r#"parsing time "bad" as "2006-01-02T15:04:05Z07:00": cannot parse "bad" as "2006""#;
        assert_eq!(Moment::parse("bad"), Err(expected.to_owned()));
    }

    #[test]
    fn an_alert_may_last_until_the_end_of_9999() {
        let moment: Moment = serde_json::from_str(r#""9999-12-31T23:59:59.000Z""#).unwrap();
        assert_eq!(moment.at(), Timestamp::MAX);
    }

    #[test]
    fn json_may_have_the_layouts_of_scripts_but_needs_an_offset() {
        let read = |text: &str| serde_json::from_value::<Moment>(text.into());
        for text in
            ["2026-11-22T11:00:00+0100", "2026-11-22 10:00:00.000Z", "2026-11-22 11:00:00+0100"]
        {
            assert_eq!(read(text).unwrap().at().to_string(), "2026-11-22T10:00:00Z");
        }
        assert!(read("2026-11-22 10:00:00").is_err());
    }
}
