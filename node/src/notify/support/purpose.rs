//! Why a request is built. Every purpose runs the same code of a receiver, and all but
//! [`Purpose::Delivery`] stop it before its first request.

use std::error::Error as _;

use crate::notify::SendError;

/// Why a request is built.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Purpose {
    /// To be sent.
    #[default]
    Delivery,
    /// For real alerts, on a node that notifies nobody.
    DryRun,
    /// For sample alerts. Values that other alerts might change get valid stand-ins, so that any
    /// failure is a failure for all alerts.
    Rehearsal,
    /// A rehearsal that opens no file and ignores the environment.
    Check,
}

impl Purpose {
    pub(crate) fn is_rehearsal(self) -> bool {
        matches!(self, Self::Rehearsal | Self::Check)
    }
}

/// Ends a receiver's work when its request is complete.
#[derive(Debug, thiserror::Error)]
#[error("the request is built, but not sent")]
pub(crate) struct Built;

impl Built {
    pub(crate) fn is(error: &SendError) -> bool {
        error.source().is_some_and(|source| source.is::<Self>())
    }
}

impl From<Built> for SendError {
    fn from(built: Built) -> Self {
        Self::invalid_by("", built)
    }
}
