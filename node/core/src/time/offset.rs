//! The offset in which a moment was posted. It only says how the moment is shown: no rule may depend on it.

use std::fmt;
use std::str::FromStr;

use jiff::{Timestamp, tz};

use super::{BadTime, rfc3339, rfc3339_nanos};

/// How far a clock is ahead of UTC, in minutes: all that RFC 3339 can say.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Offset(i16);

impl Offset {
    /// The most that RFC 3339 can say, which Go reads: `+24:59`.
    const MAX: i16 = 24 * 60 + 59;

    /// An offset of so many minutes; UTC if no text can express it.
    #[must_use]
    pub fn of_minutes(minutes: i32) -> Self {
        let expressible = |minutes: &i16| (-Self::MAX..=Self::MAX).contains(minutes);
        Self(i16::try_from(minutes).ok().filter(expressible).unwrap_or_default())
    }

    /// Minutes ahead of UTC.
    #[must_use]
    pub fn minutes(self) -> i32 {
        self.0.into()
    }
}

impl From<tz::Offset> for Offset {
    /// Seconds, which clocks had before 1972, are cut off, as they are where Go prints RFC 3339.
    fn from(offset: tz::Offset) -> Self {
        Self::of_minutes(offset.seconds() / 60)
    }
}

impl From<Offset> for tz::Offset {
    fn from(offset: Offset) -> Self {
        Self::from_seconds(offset.minutes() * 60).unwrap_or(Self::UTC)
    }
}

/// The offsets in which the start and the end of an alert are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(missing_docs, reason = "the type says it")]
pub struct Offsets {
    pub start: Offset,
    pub end: Offset,
}

/// A moment as it is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetTime {
    /// The moment.
    pub at: Timestamp,
    /// The offset of the clock that shows it.
    pub offset: Offset,
}

impl From<Timestamp> for OffsetTime {
    fn from(at: Timestamp) -> Self {
        Self { at, offset: Offset::default() }
    }
}

impl FromStr for OffsetTime {
    type Err = BadTime;

    /// Reads RFC 3339 as Go's JSON decoder does: date, `T`, time, optional fraction, `Z` or `+hh:mm`.
    fn from_str(text: &str) -> Result<Self, BadTime> {
        rfc3339::parse(text)
    }
}

impl fmt::Display for OffsetTime {
    /// As [`rfc3339_nanos`] writes it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&rfc3339_nanos(*self))
    }
}
