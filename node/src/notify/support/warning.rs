//! Warnings about a notification that was sent, but not as configured.

use parking_lot::Mutex;

/// Why a notification deserves a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WarningKind {
    /// A template failed; its value was replaced or left out.
    Template,
    /// Alerts were left out of a group that is too large.
    Truncated,
    /// The service has accepted the message, and refused an update or a copy of it.
    FollowUp,
}

impl WarningKind {
    /// All kinds, in the order of their declaration.
    pub const ALL: [Self; 3] = [Self::Template, Self::Truncated, Self::FollowUp];

    /// The value of the metric label.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Template => "template",
            Self::Truncated => "truncated",
            Self::FollowUp => "follow_up",
        }
    }
}

/// A flaw of a notification that the receiver has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SendWarning {
    /// The kind of flaw.
    pub kind: WarningKind,
    /// One short line without secrets.
    pub text: String,
}

/// The warnings of one attempt: the first of each kind.
#[derive(Default)]
pub(crate) struct AttemptWarnings(Mutex<Vec<SendWarning>>);

impl AttemptWarnings {
    pub(crate) fn add(&self, kind: WarningKind, text: String) {
        let mut warnings = self.0.lock();
        if warnings.iter().all(|known| known.kind != kind) {
            warnings.push(SendWarning { kind, text });
        }
    }

    pub(crate) fn take(&self) -> Vec<SendWarning> {
        std::mem::take(&mut self.0.lock())
    }
}
