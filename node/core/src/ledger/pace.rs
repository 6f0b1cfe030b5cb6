//! The pauses that a service needs between two messages about one group. They follow from the
//! ledger, so they also hold when another node takes over.

use std::time::Duration;

use jiff::Timestamp;

use super::{Failure, Ledger};
use crate::nflog::Reason;
use crate::notification::{Content, Pace};
use crate::time;

impl Ledger {
    /// Notes the end of an attempt's request.
    pub fn end_request(&mut self, pace: Pace, now: Timestamp) {
        if pace != Pace::NONE {
            self.ended_at = self.ended_at.max(Some(now));
        }
    }

    /// How long the message still has to wait.
    #[must_use]
    pub fn pause(&self, content: &Content, pace: Pace, now: Timestamp) -> Duration {
        if pace == Pace::NONE {
            return Duration::ZERO;
        }

        let length = self.pause_after_attempt(pace).max(self.pause_at_close(content, pace));
        // An attempt whose sender has died has no end.
        let from = self.ended_at.max(self.attempt.as_ref().map(|attempt| attempt.at));
        let left = from.map_or(Duration::ZERO, |from| time::since(time::add(from, length), now));

        // A longer wait comes from a wrong clock.
        if left <= length * 2 { left } else { Duration::ZERO }
    }

    fn pause_after_attempt(&self, pace: Pace) -> Duration {
        let Some(last) = &self.attempt else { return Duration::ZERO };
        let may_have_created =
            last.failure != Some(Failure::NotDelivered) && last.reason != Reason::AllResolved;

        pace.after_failure.max(if may_have_created { pace.after_unknown } else { Duration::ZERO })
    }

    fn pause_at_close(&self, content: &Content, pace: Pace) -> Duration {
        let last_moment = match &self.attempt {
            Some(last) if last.failure == Some(Failure::NotDelivered) => return Duration::ZERO,
            Some(last) => last.moment,
            None => self.confirmed_at(),
        };

        let follows_catch_up = last_moment == self.catch_up_at;
        let is_close = content.firing.is_empty();
        let is_at_close = follows_catch_up == is_close && self.was_catch_up_last();
        if is_at_close { pace.around_close } else { Duration::ZERO }
    }
}
