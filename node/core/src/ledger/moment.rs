//! The ledger's unit of time.

use jiff::Timestamp;

/// The bits of a moment below its milliseconds.
const COUNTER_BITS: u32 = 16;

/// A reading of the cluster's hybrid clock: milliseconds above 16 bits of counter. A new moment is
/// greater than every moment in the ledger.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(pub u64);

impl Moment {
    /// The default, which is before every reading.
    pub const NEVER: Self = Self(0);

    /// The first moment of a millisecond.
    pub(super) fn at(time: Timestamp) -> Self {
        Self(time.as_millisecond().max(0).cast_unsigned() << COUNTER_BITS)
    }

    pub(super) fn time(self) -> Timestamp {
        Timestamp::from_millisecond((self.0 >> COUNTER_BITS).cast_signed())
            .unwrap_or(Timestamp::MAX)
    }

    pub(super) fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    pub(super) fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}
