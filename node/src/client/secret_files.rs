//! Decides which errors of an attempt a secret file may have caused.
//!
//! Such an error is retried, because the file may be in the middle of a rotation.

use std::cell::Cell;

use futures_util::TryFutureExt as _;

use super::error::{FailureReason, FileFault, SendError};
use crate::config_reader::http::Source;

tokio::task_local! {
    static HAS_READ_EMPTY_FILE: Cell<bool>;
}

/// Runs an attempt, and makes a refusal retryable if a secret file was empty. Only the service
/// knows whether an empty secret is valid, or whether the file was read while it was rewritten.
pub(crate) fn scope<T>(
    attempt: impl Future<Output = Result<T, SendError>>,
) -> impl Future<Output = Result<T, SendError>> {
    let attempt = attempt.map_err(|error| match error {
        SendError::Refused { reason, .. }
            if reason != FailureReason::RateLimited && HAS_READ_EMPTY_FILE.with(Cell::get) =>
        {
            error.with_file_fault(FileFault::Possible)
        }
        error => error,
    });

    HAS_READ_EMPTY_FILE.scope(Cell::new(false), attempt)
}

/// Notes a secret that the current attempt has read.
pub(super) fn note(source: &Source, secret: &str) {
    if secret.is_empty() && matches!(source, Source::File(_)) {
        let _outside_attempt = HAS_READ_EMPTY_FILE.try_with(|flag| flag.set(true));
    }
}

impl SendError {
    /// Adds that the value of `source` is unusable.
    pub(crate) fn of_secret(self, source: &Source) -> Self {
        match source {
            Source::File(_) => self.with_file_fault(FileFault::Certain),
            Source::None | Source::Inline(_) => self,
        }
    }

    /// As [`SendError::of_secret`] for a template, whose value may depend on the alerts.
    pub(crate) fn of_secret_template(self, source: &Source, template: &str) -> Self {
        match source {
            Source::File(_) if template.contains("{{") => self.with_file_fault(FileFault::Possible),
            _ => self.of_secret(source),
        }
    }
}
