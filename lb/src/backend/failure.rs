//! Failures of attempts to have a server answer a request, and which of them are retried. Pure.

use crate::config::RetryOn;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// Connection refused or host unreachable.
    Refused,
    ConnectTimeout,
    /// Closed before the first byte of the response.
    Empty,
    /// Closed within the response header.
    Cut,
    /// Invalid response.
    Junk,
    /// No response in time.
    Timeout,
    /// A status that is retried: one of `retry_on`, or 502 and 503 to a post of alerts.
    RetryStatus,
    /// The server has rejected a post of alerts that another server may accept.
    Rejected,
    /// Ended by an operator.
    Killed,
    /// Ended because the server was marked down.
    Down,
    /// The client closed the connection, or its body could not be read.
    Client,
    /// The client's body was not complete in time.
    ClientTimeout,
    /// The client's body does not match its header.
    ClientBody,
    /// The client's body exceeds the limit.
    TooLarge,
}

impl Failure {
    /// Status for the client, and termination state for the log.
    pub(crate) fn answer(self) -> (u16, [u8; 2]) {
        match self {
            Failure::Refused => (503, *b"SC"),
            Failure::ConnectTimeout => (503, *b"sC"),
            Failure::Empty | Failure::Cut | Failure::RetryStatus | Failure::Rejected => {
                (502, *b"SH")
            }
            Failure::Junk => (502, *b"PH"),
            Failure::Timeout => (504, *b"sH"),
            Failure::Killed => (502, *b"KH"),
            Failure::Down => (502, *b"DH"),
            Failure::Client => (400, *b"CD"),
            Failure::ClientTimeout => (408, *b"cD"),
            Failure::ClientBody => (400, *b"PR"),
            Failure::TooLarge => (413, *b"PR"),
        }
    }

    /// Whether there was no connection, so that nothing was sent.
    pub(crate) fn is_connect(self) -> bool {
        matches!(self, Failure::Refused | Failure::ConnectTimeout)
    }

    /// Whether the client caused it.
    pub(crate) fn is_clients(self) -> bool {
        matches!(
            self,
            Failure::Client | Failure::ClientTimeout | Failure::ClientBody | Failure::TooLarge
        )
    }
}

/// A failed attempt, as far as retries depend on it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt<'a> {
    pub method: &'a str,
    /// Whether the request has no body, or its body was kept.
    pub replayable: bool,
    /// Whether the connection came from the pool.
    pub reused: bool,
    pub rule: &'a RetryOn,
}

impl Attempt<'_> {
    /// Whether the request may be sent again: nothing was sent, or it is idempotent and the rule names the failure.
    pub(crate) fn may_repeat(&self, failure: Failure) -> bool {
        let idempotent = self.replayable && is_idempotent(self.method);
        match failure {
            Failure::Refused | Failure::ConnectTimeout => self.rule.conn_failure,
            Failure::Empty => {
                // By default only requests that read are sent again.
                let reads = matches!(self.method, "GET" | "HEAD") || self.rule.keeps_requests();
                idempotent && (self.reused || (reads && self.rule.empty_response))
            }
            Failure::Cut | Failure::Junk => idempotent && self.rule.junk_response,
            Failure::Timeout => idempotent && self.rule.response_timeout,
            Failure::RetryStatus => idempotent,
            _ => false,
        }
    }
}

/// Whether a request may be sent twice (RFC 9110). Others get a new connection, since one from the pool may just be closing.
pub(crate) fn is_idempotent(method: &str) -> bool {
    matches!(method, "GET" | "HEAD" | "OPTIONS" | "PUT" | "DELETE")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn default() -> RetryOn {
        crate::config::BackendOptions::named("b").retry_on
    }

    #[track_caller]
    fn check(attempt: (&str, bool, bool), rule: &RetryOn, failure: Failure, expected: bool) {
        let (method, replayable, reused) = attempt;
        let attempt = Attempt { method, replayable, reused, rule };
        assert_eq!(attempt.may_repeat(failure), expected, "{attempt:?} {failure:?}");
    }

    #[test]
    fn a_request_that_was_not_sent_may_always_go_elsewhere() {
        let post = ("POST", false, false);
        check(post, &default(), Failure::Refused, true);
        check(post, &default(), Failure::ConnectTimeout, true);
        check(("GET", true, false), &RetryOn::nothing(), Failure::Refused, false);
    }

    #[test]
    fn an_empty_response_is_retried_only_if_idempotent() {
        let (none, all) = (RetryOn::nothing(), RetryOn::all());
        check(("GET", true, false), &default(), Failure::Empty, true);
        check(("GET", true, false), &none, Failure::Empty, false);
        check(("GET", true, true), &none, Failure::Empty, true);
        check(("DELETE", true, false), &default(), Failure::Empty, false);
        check(("DELETE", true, false), &all, Failure::Empty, true);
        check(("DELETE", true, true), &default(), Failure::Empty, true);
        check(("POST", true, true), &all, Failure::Empty, false);
    }

    #[test]
    fn further_failures_are_retried_if_the_rule_names_them() {
        let all = RetryOn::all();
        for failure in [Failure::Cut, Failure::Junk, Failure::Timeout] {
            check(("GET", true, true), &default(), failure, false);
            check(("GET", true, true), &all, failure, true);
            check(("PUT", true, true), &all, failure, true);
            check(("PUT", false, true), &all, failure, false);
            check(("POST", true, true), &all, failure, false);
        }
        check(("GET", true, true), &all, Failure::Killed, false);
        check(("POST", true, true), &all, Failure::Client, false);
    }
}
