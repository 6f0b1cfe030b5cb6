//! Errors of notifications, and whether to retry.

use std::error::Error as StdError;
use std::time::Duration;

use tocsin_service::host::files::Unreadable;
use tocsin_service::trust::refusal;

/// The cause of an error.
pub(crate) type BoxError = Box<dyn StdError + Send + Sync>;

/// Reason of a failed notification: the label `reason` of `alertmanager_notifications_failed_total`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum FailureReason {
    /// All else: network, templates, most of e-mail.
    Other,
    /// 4xx, or an answer that reports an error.
    ClientError,
    /// 5xx.
    ServerError,
    /// Tocsin stops or has loaded another configuration.
    ContextCanceled,
    /// The deadline of the flush has passed.
    ContextDeadlineExceeded,
    /// 401, 403, or another refusal of the credentials.
    AuthError,
    /// 429.
    RateLimited,
}

impl FailureReason {
    /// All reasons, in the order of their metrics.
    pub const ALL: [Self; 7] = [
        Self::Other,
        Self::ClientError,
        Self::ServerError,
        Self::ContextCanceled,
        Self::ContextDeadlineExceeded,
        Self::AuthError,
        Self::RateLimited,
    ];

    /// The value of the metric label.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Other => "other",
            Self::ClientError => "clientError",
            Self::ServerError => "serverError",
            Self::ContextCanceled => "contextCanceled",
            Self::ContextDeadlineExceeded => "contextDeadlineExceeded",
            Self::AuthError => "authError",
            Self::RateLimited => "rateLimited",
        }
    }

    /// The reason for a status that is not 2xx.
    #[must_use]
    pub fn of_status(status: u16) -> Self {
        match status {
            401 | 403 => Self::AuthError,
            429 => Self::RateLimited,
            400..=499 => Self::ClientError,
            500..=599 => Self::ServerError,
            _ => Self::Other,
        }
    }
}

/// Whether a secret file has caused an error. Such an error is retried, because the file may be
/// repaired at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileFault {
    /// No file is involved.
    None,
    /// The cause is either a file or the alerts.
    Possible,
    /// No message can be sent until the file changes.
    Certain,
}

/// An attempt that failed.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// No answer, or one that allows a retry.
    #[error("{what}")]
    Unavailable {
        /// What failed; names no URL, because many hold secrets.
        what: String,
        /// Label of the metric.
        reason: FailureReason,
        /// The HTTP status of the response, if there was one.
        status: Option<u16>,
        /// The cause, such as an error of the network.
        source: Option<BoxError>,
        /// Host and port that accepted no connection, if that is the cause.
        unreachable: Option<Box<str>>,
        /// Whether the message may have arrived all the same.
        uncertain: bool,
        /// The least wait before the next attempt, if the service has asked for one.
        retry_after: Duration,
        /// See [`SendError::may_lock_account`].
        may_lock_account: bool,
    },
    /// No request was made, because of a wait that the service has asked for; holds what is left of it.
    #[error("too many requests: waiting until the service's rate limit ends")]
    Waiting(Duration),
    /// A refusal that a retry would not change, unless a file is at fault.
    #[error("{what}")]
    Refused {
        /// The answer.
        what: String,
        /// Label of the metric.
        reason: FailureReason,
        /// The HTTP status of the response, if there was one.
        status: Option<u16>,
        /// Whether a secret file is the cause.
        file_fault: FileFault,
    },
    /// The message or its address cannot be made, because of a template, a file or a limit.
    #[error("{what}")]
    Invalid {
        /// What cannot be made.
        what: String,
        /// The cause, such as an error of the template.
        source: Option<BoxError>,
        /// Whether a secret file is the cause.
        file_fault: FileFault,
    },
}

impl From<Unreadable> for SendError {
    fn from(error: Unreadable) -> Self {
        Self::network(&error.to_string(), error.source)
    }
}

impl SendError {
    /// Whether another attempt may succeed.
    #[must_use]
    pub fn retry(&self) -> bool {
        match self {
            Self::Unavailable { .. } | Self::Waiting(_) => true,
            Self::Refused { file_fault, .. } | Self::Invalid { file_fault, .. } => {
                *file_fault != FileFault::None
            }
        }
    }

    /// Whether the error counts as a refusal for the fallback. Refused credentials and unusable
    /// secret files count even if they are retried.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused { .. } | Self::Invalid { .. })
            || self.reason() == FailureReason::AuthError
    }

    /// Whether the service asks for a pause. A spent quota has the same reason, but is a refusal.
    pub(crate) fn is_rate_limit(&self) -> bool {
        self.reason() == FailureReason::RateLimited && !self.is_refusal()
    }

    /// Whether a mail server has refused the login or the mail, so that frequent retries may get
    /// the account locked.
    #[must_use]
    pub fn may_lock_account(&self) -> bool {
        matches!(self, Self::Unavailable { may_lock_account: true, .. })
    }

    /// Whether a message with fewer alerts might succeed. Not so after 401, 403, 429 or 503,
    /// without a connection, or without a usable secret file.
    pub(crate) fn may_depend_on_content(&self) -> bool {
        if matches!(self, Self::Invalid { file_fault: FileFault::Certain, .. }) {
            return false;
        }

        match self.reason() {
            FailureReason::AuthError | FailureReason::RateLimited => false,
            FailureReason::ServerError => self.is_uncertain() || self.is_refusal(),
            _ => self.unreachable().is_none(),
        }
    }

    /// Label of the metric.
    #[must_use]
    pub fn reason(&self) -> FailureReason {
        match self {
            Self::Unavailable { reason, .. } | Self::Refused { reason, .. } => *reason,
            Self::Waiting(_) => FailureReason::RateLimited,
            Self::Invalid { .. } => FailureReason::Other,
        }
    }

    /// The failure for a third party. Quotes no response and no setting: either may hold a secret.
    pub(crate) fn summary(&self) -> String {
        let words = match (self, self.reason()) {
            (Self::Invalid { .. }, _) => {
                "the message cannot be built; check its templates and files"
            }
            (Self::Unavailable { unreachable: Some(_), .. }, _) => "no connection",
            (_, FailureReason::AuthError) => "credentials refused",
            (_, FailureReason::RateLimited) => "too many requests",
            (_, FailureReason::ServerError) => "server error",
            (_, FailureReason::ContextDeadlineExceeded) => "no response in time",
            (Self::Refused { .. }, _) => "message refused",
            _ => "the request did not succeed",
        };

        match self.status() {
            Some(status) => format!("{words} (HTTP {status})"),
            None => words.to_owned(),
        }
    }

    /// The HTTP status of the response, if there was one.
    #[must_use]
    pub fn status(&self) -> Option<u16> {
        match self {
            Self::Unavailable { status, .. } | Self::Refused { status, .. } => *status,
            Self::Waiting(_) | Self::Invalid { .. } => None,
        }
    }

    pub(crate) fn with_status(mut self, new: Option<u16>) -> Self {
        if let Self::Unavailable { status, .. } | Self::Refused { status, .. } = &mut self {
            *status = new;
        }
        self
    }

    pub(crate) fn with_reason(mut self, new: FailureReason) -> Self {
        if let Self::Unavailable { reason, .. } | Self::Refused { reason, .. } = &mut self {
            *reason = new;
        }
        self
    }

    /// A failure of the network or the system: retryable.
    pub(crate) fn network(what: &str, source: impl Into<BoxError>) -> Self {
        let mut error = Self::unavailable(what, FailureReason::Other);
        if let Self::Unavailable { source: cause, .. } = &mut error {
            *cause = Some(source.into());
        }
        error
    }

    /// Adds that `place`, a host with its port, accepted no connection.
    pub(crate) fn unreachable_at(mut self, place: &str) -> Self {
        if let Self::Unavailable { unreachable, .. } = &mut self {
            *unreachable = Some(place.into());
        }
        self
    }

    /// Names refused credentials as the reason, for services that do not say so by 401 or 403.
    pub(crate) fn of_credentials_if(self, is_refused: bool) -> Self {
        if is_refused { self.with_reason(FailureReason::AuthError) } else { self }
    }

    /// Adds whether a mail server has refused the login or the mail.
    pub(crate) fn risking_account_if(mut self, is_refused: bool) -> Self {
        if let Self::Unavailable { may_lock_account, .. } = &mut self {
            *may_lock_account = is_refused;
        }
        self
    }

    /// Adds whether a secret file is the cause.
    pub(crate) fn with_file_fault(mut self, fault: FileFault) -> Self {
        if let Self::Refused { file_fault, .. } | Self::Invalid { file_fault, .. } = &mut self {
            *file_fault = fault;
        }
        self
    }

    /// Adds that the service wants no attempt before that time has passed.
    pub(crate) fn after(mut self, wait: Duration) -> Self {
        if let Self::Unavailable { retry_after, .. } = &mut self {
            *retry_after = wait;
        }
        self
    }

    /// The least wait before the next attempt, if the service has asked for one.
    #[must_use]
    pub fn retry_after(&self) -> Duration {
        match self {
            Self::Unavailable { retry_after, .. } | Self::Waiting(retry_after) => *retry_after,
            Self::Refused { .. } | Self::Invalid { .. } => Duration::ZERO,
        }
    }

    /// Adds that the message may have arrived all the same.
    pub(crate) fn uncertain(mut self) -> Self {
        if let Self::Unavailable { uncertain, .. } = &mut self {
            *uncertain = true;
        }
        self
    }

    /// Adds that the failed request has changed nothing, whatever its outcome.
    pub(crate) fn certain(mut self) -> Self {
        if let Self::Unavailable { uncertain, .. } = &mut self {
            *uncertain = false;
        }
        self
    }

    /// Whether the message may have arrived all the same.
    #[must_use]
    pub fn is_uncertain(&self) -> bool {
        matches!(self, Self::Unavailable { uncertain: true, .. })
    }

    /// Host and port that accepted no connection, if that is the cause: other notifications to them fail too.
    pub(crate) fn unreachable(&self) -> Option<&str> {
        match self {
            Self::Unavailable { unreachable, .. } => unreachable.as_deref(),
            Self::Waiting(_) | Self::Refused { .. } | Self::Invalid { .. } => None,
        }
    }

    /// An answer that allows a retry.
    pub(crate) fn unavailable(what: impl Into<String>, reason: FailureReason) -> Self {
        Self::Unavailable {
            what: what.into(),
            reason,
            status: None,
            source: None,
            unreachable: None,
            uncertain: false,
            retry_after: Duration::ZERO,
            may_lock_account: false,
        }
    }

    /// An answer that allows no retry.
    pub(crate) fn refused(what: impl Into<String>, reason: FailureReason) -> Self {
        Self::Refused { what: what.into(), reason, status: None, file_fault: FileFault::None }
    }

    pub(crate) fn invalid_by(what: impl Into<String>, source: impl Into<BoxError>) -> Self {
        Self::Invalid {
            what: what.into(),
            source: Some(source.into()),
            file_fault: FileFault::None,
        }
    }

    pub(crate) fn invalid(what: impl Into<String>) -> Self {
        Self::Invalid { what: what.into(), source: None, file_fault: FileFault::None }
    }

    /// Applies `scrub` to the text and to the causes.
    pub(crate) fn scrubbed(mut self, scrub: impl Fn(&str) -> String) -> Self {
        let (what, source) = match &mut self {
            Self::Unavailable { what, source, .. } | Self::Invalid { what, source, .. } => {
                (what, source.as_mut())
            }
            Self::Refused { what, .. } => (what, None),
            Self::Waiting(_) => return self,
        };

        *what = scrub(what);
        if let Some(source) = source {
            *source = scrub(&report(&**source)).into();
        }
        self
    }

    /// Puts `prefix` and a colon before the text.
    pub(crate) fn prefixed(mut self, prefix: &str) -> Self {
        if let Self::Unavailable { what, .. }
        | Self::Refused { what, .. }
        | Self::Invalid { what, .. } = &mut self
        {
            *what = format!("{prefix}: {what}");
        }
        self
    }
}

/// Settings with which an integration cannot be built: the configuration is not loaded.
#[derive(Debug, thiserror::Error)]
#[error("{what}")]
pub struct BuildError {
    what: String,
    source: Option<BoxError>,
}

impl BuildError {
    pub(crate) fn new(what: impl Into<String>, source: impl Into<BoxError>) -> Self {
        Self { what: what.into(), source: Some(source.into()) }
    }

    pub(crate) fn plain(what: impl Into<String>) -> Self {
        Self { what: what.into(), source: None }
    }
}

/// The error and its causes on one line, between colons, without those of libraries that only name a layer.
#[must_use]
pub fn report(error: &(dyn StdError + 'static)) -> String {
    const LAYERS: [&str; 2] = ["client error (Connect)", "client error (SendRequest)"];
    let mut text = String::new();
    let mut next = Some(error);
    while let Some(error) = next {
        next = error.source();
        let refusal = refusal(error);
        if refusal.is_some() {
            next = None;
        }
        let part = refusal.unwrap_or_else(|| plain(error));
        let is_layer = next.is_some() && LAYERS.contains(&part.as_str());
        if !part.is_empty() && !is_layer && !text.ends_with(&part) {
            let colon = if text.is_empty() { "" } else { ": " };
            text.push_str(colon);
            text.push_str(&part);
        }
    }
    text
}

/// The text of an error; that of a system error without its number and in lower case.
fn plain(error: &(dyn StdError + 'static)) -> String {
    let text = error.to_string();
    let Some((words, _)) = text.split_once(" (os error ") else { return text };
    let mut letters = words.chars();
    letters.next().map_or_else(String::new, |first| first.to_lowercase().chain(letters).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::testing;

    #[test]
    fn every_status_has_its_class() {
        let cases = [(401, "authError"), (403, "authError"), (429, "rateLimited")];
        let more = [(404, "clientError"), (503, "serverError"), (302, "other"), (101, "other")];
        for (status, expected) in cases.into_iter().chain(more) {
            assert_eq!(FailureReason::of_status(status).as_str(), expected, "{status}");
        }
    }

    #[test]
    fn a_report_names_the_causes_once() {
        let cause = std::io::Error::other("connection refused");
        let error = SendError::network("post <redacted>", cause).prefixed("#ops");
        assert_eq!(report(&error), "#ops: post <redacted>: connection refused");
        assert!(error.retry());
    }

    #[tokio::test]
    async fn a_report_has_no_layers_of_libraries_in_it() {
        // Nothing listens at port 1.
        let notifier = testing::notifier("webhook_configs:\n- url: http://127.0.0.1:1/");
        let error = testing::send(&notifier, &testing::firing()).await.unwrap_err();
        assert_eq!(report(&error), "post <redacted>: connection refused");
    }
}
