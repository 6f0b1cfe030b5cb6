//! Times by the clock of the program that has posted an alert.

use std::time::Duration;

use jiff::Timestamp;

use super::PackedTime;

/// A posted time. The sender's clock may be wrong, so such times compare only with each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SenderTime(PackedTime);

impl SenderTime {
    /// A time that a sender has posted.
    #[must_use]
    pub fn posted(at: Timestamp) -> Self {
        Self(at.into())
    }

    /// The time on the node's clock, on the assumption that the two clocks agree.
    #[must_use]
    pub fn at_face_value(self) -> Timestamp {
        self.0.get()
    }

    /// The time since `earlier`, or zero if that is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        super::since(self.0.get(), earlier.0.get())
    }
}
