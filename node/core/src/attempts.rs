//! The first and the last attempts to notify a receiver of a group, for people who look up what was sent. Knows no store.

use std::collections::VecDeque;
use std::time::Duration;

use jiff::Timestamp;

use crate::nflog::Reason;
use crate::time;

/// How many attempts are kept.
pub const KEPT: usize = 8;

/// How many of them are the first ones, for as long as [`EXPIRY`] has not passed since.
pub const FIRST_KEPT: usize = 2;

/// How long the record of a group and integration is kept after its last attempt.
pub const EXPIRY: Duration = Duration::from_hours(24);

/// How much of an attempt's text is kept.
pub const TEXT_MAX_BYTES: usize = 200;

/// Ends a text that was cut.
pub const CUT_MARK: &str = "…";

/// Begins the text of an attempt that failed and may have arrived all the same.
pub const OUTCOME_UNKNOWN: &str = "outcome unknown: ";

/// Begins the text of an attempt that counts as sent, although it was only rendered.
pub const DRY_RUN: &str = "dry run";

/// The text of an attempt whose sender has recorded no outcome. Nodes recognise such attempts by
/// this text, so rewording it would blame receivers for them.
pub const SENDER_LOST: &str = "outcome unknown: the node died or was cut off during the request";

/// How an attempt ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The receiver accepted it.
    Sent,
    /// It failed and is tried again.
    Retried,
    /// It failed for good.
    Failed,
    /// No attempt: a notification was given up.
    Dropped,
}

/// One attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// When it was made.
    pub at: Timestamp,
    /// The name of the node that tried.
    pub node: Box<str>,
    /// Why it was sent.
    pub reason: Reason,
    /// How it ended.
    pub outcome: Outcome,
    /// What the receiver answered, without secrets; at most [`TEXT_MAX_BYTES`].
    pub text: Box<str>,
    /// How many firing alerts it held.
    pub firing: u32,
    /// How many resolved alerts it held.
    pub resolved: u32,
}

impl Attempt {
    /// Whether the message was only rendered. The stored text says so.
    #[must_use]
    pub fn is_dry_run(&self) -> bool {
        self.outcome == Outcome::Sent && self.text.starts_with(DRY_RUN)
    }

    /// Whether the service, its token server or the mail server has refused the credentials. The
    /// last two are retried.
    #[must_use]
    pub fn is_login_refused(&self) -> bool {
        let of_token = self.text.contains("oauth2") && self.text.contains("status code 400");
        let signs = ["status code 401", "status code 403", " auth: 5"];

        self.has_failed() && (of_token || signs.iter().any(|sign| self.text.contains(sign)))
    }

    fn has_failed(&self) -> bool {
        matches!(self.outcome, Outcome::Retried | Outcome::Failed)
    }
}

/// At most [`KEPT`] attempts, oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Attempts {
    attempts: VecDeque<Attempt>,
    dropped: u32,
    failing_since: Option<Timestamp>,
}

impl Attempts {
    /// As stored. Without a `failing_since`, as from older versions, the attempts give that time.
    #[must_use]
    pub fn new(attempts: Vec<Attempt>, dropped: u32, failing_since: Option<Timestamp>) -> Self {
        let mut all = Self::default();
        attempts.into_iter().for_each(|attempt| all.push(attempt));

        all.dropped = dropped;
        all.failing_since = all.failing_since.map(|since| failing_since.unwrap_or(since));
        all
    }

    /// Adds an attempt, cuts its text, and drops one from the middle.
    pub fn push(&mut self, mut attempt: Attempt) {
        // Releases merge attempts by their texts, so the limit must never change.
        if attempt.text.len() > TEXT_MAX_BYTES {
            let start = cut(&attempt.text, TEXT_MAX_BYTES - CUT_MARK.len());
            attempt.text = [start, CUT_MARK].concat().into();
        }
        let expired = time::sub(attempt.at, EXPIRY);

        // An overdue request may fail after a later attempt has delivered its message.
        let newer = self.attempts.iter().rev().take_while(|other| other.at > attempt.at);
        if attempt.has_failed() && newer.clone().any(|other| other.outcome == Outcome::Sent) {
            let index = self.attempts.len() - newer.count();
            self.attempts.insert(index, attempt);
        } else {
            self.failing_since = match attempt.outcome {
                Outcome::Sent => None,
                Outcome::Retried | Outcome::Failed => self.failing_since.or(Some(attempt.at)),
                Outcome::Dropped => self.failing_since,
            };
            self.attempts.push_back(attempt);
        }

        if self.attempts.len() <= KEPT {
            return;
        }
        if self.attempts[0].at < expired {
            // Where there is a gap, all before it go.
            self.attempts.drain(..if self.dropped == 0 { 1 } else { FIRST_KEPT });
            self.dropped = 0;
        } else {
            // Retries make room first: they must not hide drops and duplicates.
            let is_retry = |index: &usize| self.attempts[*index].has_failed();
            self.attempts.remove((FIRST_KEPT..KEPT).find(is_retry).unwrap_or(FIRST_KEPT));
            self.dropped = self.dropped.saturating_add(1);
        }
    }

    /// Adds the attempts that only a concurrent version has; `None` if there are none.
    #[must_use]
    pub fn merged(&self, other: &Self) -> Option<Self> {
        // Otherwise attempts that have made room would return.
        let is_full = self.attempts.len() == KEPT;
        let oldest =
            if is_full { self.attempts[FIRST_KEPT].at } else { time::sub(self.last()?.at, EXPIRY) };
        let is_missing = |attempt: &&Attempt| {
            attempt.at > oldest
                && !(is_full && attempt.has_failed())
                && !self.attempts.contains(attempt)
        };

        let mut attempts = Vec::from_iter(other.iter().filter(is_missing).cloned());
        if attempts.is_empty() {
            return None;
        }
        attempts.extend(self.iter().cloned());
        attempts.sort_by_key(|attempt| attempt.at);

        let excess = u32::try_from(attempts.len().saturating_sub(KEPT)).unwrap_or_default();
        let merged = Self::new(attempts, self.dropped.saturating_add(excess), self.failing_since);
        (merged.attempts != self.attempts).then_some(merged)
    }

    /// How many attempts after the first [`FIRST_KEPT`] are no longer kept.
    #[must_use]
    pub fn dropped(&self) -> u32 {
        self.dropped
    }

    /// Since when every attempt has failed; `None` if the last one has not.
    #[must_use]
    pub fn failing_since(&self) -> Option<Timestamp> {
        self.failing_since
    }

    /// The refusals that depend on the node: the next success is that of a node which had not
    /// failed since the success before.
    #[must_use]
    pub fn refusals_of_single_nodes(&self) -> Vec<&Attempt> {
        let mut refusals = Vec::new();
        let mut failures = Vec::new();

        for attempt in &self.attempts {
            if attempt.has_failed() {
                failures.push(attempt);
            } else if attempt.outcome == Outcome::Sent {
                let has_recovered = failures.iter().any(|failure| failure.node == attempt.node);
                let counts = |one: &&Attempt| {
                    !has_recovered && (one.outcome == Outcome::Failed || one.is_login_refused())
                };
                refusals.extend(failures.drain(..).filter(counts));
            }
        }
        refusals
    }

    /// The next failure begins a new outage, as when the destination has changed.
    pub fn forget_outage(&mut self) {
        self.failing_since = None;
    }

    /// Oldest first.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Attempt> {
        self.attempts.iter()
    }

    /// The newest attempt.
    #[must_use]
    pub fn last(&self) -> Option<&Attempt> {
        self.attempts.back()
    }

    /// When the record may be forgotten; `None` when it is empty.
    #[must_use]
    pub fn expires_at(&self) -> Option<Timestamp> {
        self.last().map(|attempt| time::add(attempt.at, EXPIRY))
    }
}

/// The longest start of the text that fits, ending between two runes.
#[must_use]
pub fn cut(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt(second: i64, text: &str) -> Attempt {
        Attempt {
            at: Timestamp::from_second(second).unwrap(),
            node: "a".into(),
            reason: Reason::First,
            outcome: Outcome::Sent,
            text: text.into(),
            firing: 1,
            resolved: 0,
        }
    }

    fn seconds(attempts: &Attempts) -> Vec<i64> {
        attempts.iter().map(|attempt| attempt.at.as_second()).collect()
    }

    #[test]
    fn a_failure_that_a_success_has_overtaken_is_not_the_last_attempt() {
        let mut attempts = Attempts::default();
        attempts.push(attempt(15, ""));
        attempts.push(Attempt { outcome: Outcome::Retried, ..attempt(0, "") });

        assert_eq!((seconds(&attempts), attempts.failing_since()), (vec![0, 15], None));
    }

    #[test]
    fn a_refusal_depends_on_its_node_if_a_peer_succeeds_at_once() {
        for (story, expected) in [
            ("a:refused b:sent", "a"),
            ("a:refused b:refused c:sent", "ab"),
            ("b:retried b:sent a:refused b:sent", "a"),
            ("a:refused", ""),
            ("a:retried b:sent", ""),
            ("a:login b:sent", "a"),
            ("a:refused b:refused b:sent", ""),
        ] {
            let attempts = story.split(' ').zip(0..).map(|(step, second)| {
                let (outcome, text) = match &step[2..] {
                    "refused" => (Outcome::Failed, ""),
                    "retried" => (Outcome::Retried, "unexpected status code 503"),
                    "login" => (Outcome::Retried, "PLAIN auth: 535 Authentication failed"),
                    _ => (Outcome::Sent, ""),
                };
                Attempt { node: step[..1].into(), outcome, ..attempt(second, text) }
            });
            let attempts = Attempts::new(attempts.collect(), 0, None);

            let nodes = attempts.refusals_of_single_nodes().into_iter().map(|one| &*one.node);
            assert_eq!(String::from_iter(nodes), expected, "{story}");
        }
    }

    #[test]
    fn first_and_last_attempts_of_a_day_are_kept() {
        let mut attempts = Attempts::default();
        assert_eq!(attempts.expires_at(), None);
        (0..20).for_each(|second| attempts.push(attempt(second, "")));
        assert_eq!(
            (seconds(&attempts), attempts.dropped()),
            (vec![0, 1, 14, 15, 16, 17, 18, 19], 12)
        );
        assert_eq!(attempts.expires_at(), Timestamp::from_second(19 + 86_400).ok());
        attempts.push(attempt(86_401, ""));
        assert_eq!(
            (seconds(&attempts), attempts.dropped()),
            (vec![14, 15, 16, 17, 18, 19, 86_401], 0)
        );
    }

    #[test]
    fn failures_are_known_from_the_first_one_in_a_row() {
        let failed = |second| Attempt { outcome: Outcome::Retried, ..attempt(second, "refused") };
        let mut attempts = Attempts::new(vec![failed(0), attempt(1, ""), failed(2)], 0, None);
        (3..20).for_each(|second| attempts.push(failed(second)));
        let since = Timestamp::from_second(2).ok();
        assert_eq!(attempts.failing_since(), since);
        let stored = Attempts::new(attempts.iter().cloned().collect(), attempts.dropped(), since);
        assert_eq!(stored, attempts);
        attempts.push(attempt(20, ""));
        assert_eq!(attempts.failing_since(), None);
    }

    #[test]
    fn text_is_cut_between_runes() {
        let texts = ["é".repeat(101), format!("x{}", "é".repeat(101))];
        let attempts = Attempts::new(texts.map(|text| attempt(0, &text)).into(), 0, None);
        assert_eq!(
            attempts.iter().map(|attempt| attempt.text.len()).collect::<Vec<_>>(),
            [199, 200]
        );
        assert!(attempts.iter().all(|attempt| attempt.text.ends_with("é…")));
    }
}
