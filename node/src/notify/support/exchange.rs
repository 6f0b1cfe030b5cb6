//! The second half of an attempt: the requests to the receiver.
//!
//! Only an [`Exchange`] can send, and only [`super::call::Call::commit`] makes one, which frees the
//! alerts' texts. A receiver's file therefore cannot render after its first request, nor keep a
//! large group in memory while a request hangs.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt as _, TryFutureExt as _};
use jiff::Timestamp;
use tracing::warn;

use super::built_in::short_line;
use super::purpose::{Built, Purpose};
use super::warning::{AttemptWarnings, WarningKind};
use crate::client::{Answer, Client, Request};
use crate::notify::{Batch, Context, FailureReason, NotifierEnv, SendError};

/// What is left of a call once its message is rendered. The fields are those of the call.
pub(crate) struct Exchange<'a> {
    pub(crate) context: &'a Context,
    pub(crate) batch: &'a Batch,
    pub(crate) parts: &'a NotifierEnv,
    pub(crate) now: Timestamp,
    pub(crate) purpose: Purpose,
    /// Whether the message lists a firing alert.
    pub(crate) fires: bool,
    pub(super) warnings: Arc<AttemptWarnings>,
    pub(super) receiver: &'a str,
    pub(super) integration: &'a str,
}

impl Exchange<'_> {
    /// Whether the request is only built.
    pub(crate) fn only_builds(&self) -> bool {
        self.purpose != Purpose::Delivery
    }

    /// Sends a request.
    /// # Errors
    /// As [`Client::send`], and [`Built`] if the request is only built.
    pub(crate) async fn send(
        &self,
        client: &Client,
        request: Request,
    ) -> Result<Answer, SendError> {
        if self.only_builds() {
            Box::pin(client.build_only(request)).await?;
            return Err(Built.into());
        }

        client.send(request).await
    }

    /// Bounds requests by the configured timeout. An `async fn` would hold `work` twice.
    pub(crate) fn within<T, F: Future<Output = Result<T, SendError>>>(
        &self,
        timeout: Option<Duration>,
        work: F,
    ) -> impl Future<Output = Result<T, SendError>> {
        let Some(limit) = timeout.filter(|_| !self.only_builds()) else {
            return work.left_future();
        };

        let late = move |_| {
            let text = format!("configured {} timeout reached ({limit:?})", self.integration);
            Err(SendError::unavailable(text, FailureReason::Other).uncertain())
        };
        tokio::time::timeout(limit, work).unwrap_or_else(late).right_future()
    }

    /// Turns a permanent refusal into a warning, for a request that follows an accepted page.
    /// An error would repeat the page at every flush.
    pub(crate) fn tolerate_refusal(
        &self,
        what: &str,
        result: Result<(), SendError>,
    ) -> Result<(), SendError> {
        match result {
            Err(error @ SendError::Refused { .. }) if !error.retry() => {
                let text = self.parts.scrub(&format!("{what} was refused: {error}"));
                self.warnings.add(WarningKind::FollowUp, short_line(&text));
                Ok(())
            }
            result => result,
        }
    }

    /// Logs that a response has shown a key of the configuration to be wrong.
    pub(crate) fn warn(&self, field: &str, what: &str) {
        let Self { receiver, integration, context: Context { group_key, .. }, .. } = self;

        warn!(%receiver, integration, %group_key, field, "{what}");
    }
}
