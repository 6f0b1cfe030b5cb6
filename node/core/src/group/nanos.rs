//! A time in half the memory of a [`Timestamp`].

use std::time::Duration;

use jiff::Timestamp;

use crate::time;

/// Nanoseconds since 1970. Times before 1678 or after 2262, to which Linux cannot set its clock, become the nearest that fits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Nanos(i64);

impl Nanos {
    pub(super) const LAST: Self = Self(i64::MAX);

    pub(super) fn after(at: Timestamp, wait: Duration) -> Self {
        time::add(at, wait).into()
    }

    pub(super) fn get(self) -> Timestamp {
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
