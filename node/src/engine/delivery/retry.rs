//! The failed attempts of one delivery: how long to pause before the next, and what is said when it gives up.
//! Source: upstream's `notify.RetryStage`.

use std::time::Duration;

use tracing::{debug, info, warn};

use crate::client::{FailureReason, SendError, report};

/// Lets a peer claim the delivery between two attempts of this node.
const PAUSE_MIN: Duration = Duration::from_millis(250);

/// The attempts so far.
#[derive(Debug, Default)]
pub(super) struct Retries {
    attempts: u32,
    last_error: Option<(FailureReason, Box<str>)>,
}

/// Why a notification counts as failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum GiveUp {
    /// The last error forbids a retry.
    Refused,
    /// The next flush has come.
    Deadline,
    /// The node stops, or has another configuration.
    Stopped,
}

impl Retries {
    /// Counts an attempt. An error is logged if it differs from the last one, so that a
    /// receiver that is down for an hour fills no disk.
    pub(super) fn note(&mut self, integration: &str, result: &Result<(), SendError>) {
        self.attempts += 1;
        let attempt = self.attempts;
        match result {
            Ok(()) if attempt == 1 => debug!(integration, attempt, "Notify success"),
            Ok(()) => info!(integration, attempt, "Notify success"),
            Err(error) => {
                let text = report(error);
                let is_new = self.last_error.as_ref().is_none_or(|(_, last)| **last != text);
                // The response that has asked for a wait was logged.
                let is_waiting = matches!(error, SendError::Waiting(_));
                if is_new && error.retry() && !is_waiting {
                    warn!(integration, attempt, error = %text, "Notify attempt failed, will retry later");
                }
                if !is_waiting || self.last_error.is_none() {
                    self.last_error = Some((error.reason(), text.as_str().into()));
                }
            }
        }
    }

    /// 500 ms after the first attempt, then each time 1.5 times as long up to 60 s, all ±50 % by
    /// `random` in 0..1. As in Alertmanager, the time that has `elapsed` in the request counts.
    pub(super) fn pause(&self, elapsed: Duration, random: f64) -> Duration {
        let seconds = 0.5 * 1.5_f64.powf(f64::from(self.attempts) - 1.0);
        let backoff = Duration::from_secs_f64(seconds.min(60.0) * (0.5 + random));

        backoff.saturating_sub(elapsed).max(PAUSE_MIN)
    }

    /// The label of the metric, and upstream's text; `None` if no attempt has failed.
    pub(super) fn failure(
        &self,
        integration: &str,
        why: GiveUp,
    ) -> Option<(FailureReason, String)> {
        let (reason, error) = self.last_error.as_ref()?;
        let due_to = if why == GiveUp::Refused { " due to unrecoverable error" } else { "" };
        let attempts = self.attempts;
        let text = format!(
            "{integration}: notify retry canceled{due_to} after {attempts} attempts: {error}"
        );
        Some((*reason, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_names_the_last_error_and_its_class() {
        use FailureReason::{ClientError, ServerError};
        let later = || Err(SendError::unavailable("status 503", ServerError));
        let never = || Err(SendError::refused("status 404", ClientError));
        let refused = "due to unrecoverable error after 2 attempts: status 404";
        for (results, why, reason, text) in [
            (vec![later(), never()], GiveUp::Refused, ClientError, refused),
            (vec![later(), later()], GiveUp::Deadline, ServerError, "after 2 attempts: status 503"),
        ] {
            let mut retries = Retries::default();
            results.iter().for_each(|result| retries.note("ops/webhook[0]", result));
            let text = format!("ops/webhook[0]: notify retry canceled {text}");
            assert_eq!(retries.failure("ops/webhook[0]", why), Some((reason, text)));
        }
    }

    #[test]
    fn pauses_grow_to_a_minute() {
        let pause =
            |attempts, random| Retries { attempts, last_error: None }.pause(Duration::ZERO, random);
        let millis = |attempts, random| pause(attempts, random).as_millis();

        assert_eq!([1, 2, 3].map(|attempts| millis(attempts, 0.5)), [500, 750, 1125]);
        assert_eq!([millis(20, 0.0), millis(u32::MAX, 0.75)], [30_000, 75_000]);
    }

    #[test]
    fn the_request_counts_towards_the_pause() {
        let retries = Retries { attempts: 3, last_error: None };
        let pause = |elapsed| retries.pause(Duration::from_millis(elapsed), 0.5).as_millis();

        assert_eq!([0, 500, 2000].map(pause), [1125, 625, 250]);
    }
}
