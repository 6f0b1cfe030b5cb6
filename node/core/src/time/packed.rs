//! Times for tables with many rows: a [`Timestamp`] takes 16 bytes.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;

/// Any timestamp, such as one that was posted, in 9 bytes: its seconds have 40 bits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
#[repr(C, packed)]
pub struct PackedTime {
    high: i8,
    low: u32,
    nanos: i32,
}

#[expect(clippy::cast_possible_truncation, reason = "the two parts of 40 bits")]
impl From<Timestamp> for PackedTime {
    fn from(at: Timestamp) -> Self {
        let seconds = at.as_second();
        Self { high: (seconds >> 32) as i8, low: seconds as u32, nanos: at.subsec_nanosecond() }
    }
}

impl fmt::Debug for PackedTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.get().fmt(f)
    }
}

impl PackedTime {
    /// The timestamp.
    #[inline]
    #[must_use]
    pub fn get(self) -> Timestamp {
        let seconds = i64::from(self.high) << 32 | i64::from(self.low);
        Timestamp::new(seconds, self.nanos).unwrap_or_default()
    }
}

/// A time of the clock in 8 bytes: nanoseconds since 1970. Times before 1678 or after 2262, to which Linux cannot set its clock, become the nearest that fits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Nanos(i64);

impl Nanos {
    pub(crate) const LAST: Self = Self(i64::MAX);

    pub(crate) fn after(at: Timestamp, wait: Duration) -> Self {
        super::add(at, wait).into()
    }

    pub(crate) fn get(self) -> Timestamp {
        // Never an error: timestamps have the wider range.
        Timestamp::from_nanosecond(self.0.into()).unwrap_or(Timestamp::MAX)
    }
}

impl From<Timestamp> for Nanos {
    fn from(at: Timestamp) -> Self {
        let nearest = if at < Timestamp::UNIX_EPOCH { i64::MIN } else { i64::MAX };
        Self(at.as_nanosecond().try_into().unwrap_or(nearest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_time_can_be_packed() {
        for at in [Timestamp::MIN, Timestamp::new(-1, -1).unwrap(), Timestamp::MAX] {
            assert_eq!(PackedTime::from(at).get(), at);
        }
    }

    #[test]
    fn packed_times_keep_their_order() {
        let around_1970 = [(-1, -5), (-1, 0), (0, -5), (0, 0), (0, 5), (1 << 32, 0)];
        let times = around_1970.map(|(second, nano)| Timestamp::new(second, nano).unwrap());

        assert!(times.map(PackedTime::from).is_sorted_by(|one, next| one < next));
    }

    #[test]
    fn a_time_is_exact_or_the_nearest() {
        for (at, expected) in [
            ("2026-12-26T17:00:00.123456789Z", "2026-12-26T17:00:00.123456789Z"),
            ("1969-12-31T23:59:59.5Z", "1969-12-31T23:59:59.5Z"),
            ("2300-01-01T00:00:00Z", "2262-04-11T23:47:16.854775807Z"),
            ("0001-01-01T00:00:00Z", "1677-09-21T00:12:43.145224192Z"),
        ] {
            let nanos = Nanos::from(at.parse::<Timestamp>().unwrap());
            assert_eq!(nanos.get().to_string(), expected);
        }
    }
}
