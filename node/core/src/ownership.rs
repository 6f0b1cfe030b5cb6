//! Who owns an acknowledged alert, and what a further acknowledgement changes. Knows no store.

use jiff::Timestamp;

use crate::label::Labels;
use crate::silence::{Silence, SilenceInput};

/// Bound of name and comment together, which are stored once for each alert.
const TEXT_MAX_BYTES: usize = 2048;

/// A request to acknowledge alerts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AckRequest {
    /// The new owner.
    pub by: String,
    /// The comment; if empty, the same owner keeps the earlier comment.
    pub reason: String,
    /// When the acknowledgements expire.
    pub ends_at: Timestamp,
    /// Whether alerts of other owners change hands.
    pub take_over: bool,
    /// Equal for the repetitions of one form; empty for other requests.
    pub token: String,
}

/// What a request does to one alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AckEffect {
    /// The alert had no owner.
    Acknowledged,
    /// The same owner keeps the alert for longer.
    Prolonged,
    /// The alert has a new owner.
    TakenOver,
    /// The existing acknowledgement stands.
    Unchanged,
}

impl AckEffect {
    /// The words of the API.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Acknowledged => "acknowledged",
            Self::Prolonged => "prolonged",
            Self::TakenOver => "taken over",
            Self::Unchanged => "unchanged",
        }
    }
}

impl AckRequest {
    /// Checks a request from outside.
    /// # Errors
    /// What is wrong, for the sender.
    pub fn check(&self, now: Timestamp) -> Result<(), String> {
        if self.by.is_empty() {
            return Err("the name of the new owner is missing".to_owned());
        }
        if self.by.len() + self.reason.len() > TEXT_MAX_BYTES {
            return Err(format!(
                "name and comment together must not exceed {TEXT_MAX_BYTES} bytes"
            ));
        }
        if self.ends_at <= now {
            return Err("the duration must be greater than 0, such as 30m or 8h".to_owned());
        }
        Ok(())
    }

    /// The effect on an alert, given the owner and the end of its current acknowledgement.
    #[must_use]
    pub fn effect(&self, current: Option<(&str, Timestamp)>) -> AckEffect {
        match current {
            None => AckEffect::Acknowledged,
            Some((owner, _)) if owner != self.by && self.take_over => AckEffect::TakenOver,
            Some((owner, end)) if owner == self.by && self.ends_at > end => AckEffect::Prolonged,
            Some(_) => AckEffect::Unchanged,
        }
    }

    /// The silence to store. A current one is edited in place, so the alert is muted without a gap.
    #[must_use]
    pub fn input(&self, alert: &Labels, current: Option<&Silence>) -> SilenceInput {
        let new = SilenceInput::acknowledgement(alert, &self.by, &self.reason, self.ends_at);
        let Some(current) = current else { return new };

        // A comment would otherwise appear as the words of the new owner.
        let keeps_comment = self.reason.is_empty() && *current.created_by == self.by;
        SilenceInput {
            created_by: new.created_by,
            ends_at: new.ends_at,
            comment: if keeps_comment { current.comment.clone() } else { new.comment },
            ..SilenceInput::from(current)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alert_changes_hands_only_on_request() {
        let at = |second| Timestamp::from_second(second).unwrap();
        for (current, take_over, expected) in [
            (None, false, AckEffect::Acknowledged),
            (None, true, AckEffect::Acknowledged),
            (Some(("ann", at(5))), false, AckEffect::Prolonged),
            (Some(("ann", at(20))), true, AckEffect::Unchanged),
            (Some(("bob", at(5))), false, AckEffect::Unchanged),
            (Some(("bob", at(20))), true, AckEffect::TakenOver),
        ] {
            let request = AckRequest {
                by: "ann".into(),
                ends_at: at(10),
                take_over,
                ..AckRequest::default()
            };
            assert_eq!(request.effect(current), expected, "{current:?} {take_over}");
        }
    }
}
