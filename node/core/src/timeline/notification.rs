//! A message in a timeline: where it went, and whether it has reached anybody.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Event, EventKind, Timeline};

/// A message that lists an alert.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Notification {
    /// Where the message went.
    pub recipient: Recipient,
    /// What has become of the message.
    pub outcome: Outcome,
    /// The message lists the alert as resolved, not as firing.
    pub resolved: bool,
}

/// An integration of a group's receiver, or of that receiver's fallback.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Recipient {
    /// The fallback's name, which is empty if an earlier release has stored the event.
    pub fallback: Option<Box<str>>,
    /// Such as `slack` or `slack 2`.
    pub integration: Box<str>,
}

/// What has become of a message that is not sent again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The integration has accepted the message.
    Delivered,
    /// The node has only rendered the message.
    DryRun,
    /// A redirect has dropped the body of the message.
    Lost,
}

impl Notification {
    /// A firing message that an integration of the group's own receiver has accepted.
    #[must_use]
    pub fn delivered(integration: &str) -> Self {
        let recipient = Recipient { fallback: None, integration: integration.into() };
        Self { recipient, outcome: Outcome::Delivered, resolved: false }
    }

    /// Whom the message has notified of the firing alert. Every view of the past asks this method.
    #[must_use]
    pub fn notified(&self) -> Option<&Recipient> {
        (self.outcome == Outcome::Delivered && !self.resolved).then_some(&self.recipient)
    }

    /// Equal for the messages of one integration that have one outcome. The fallback's name is left
    /// out, because not every release stores that name.
    pub(super) fn channel(&self) -> Channel<'_> {
        (&self.recipient.integration, self.recipient.fallback.is_some(), self.outcome)
    }

    /// Such as `notified pager by slack, email`. `receiver` is that of the group.
    #[must_use]
    pub fn text(&self, receiver: &str, integrations: &str) -> String {
        let end = if self.resolved { ": resolved" } else { "" };
        let whom = self.recipient.in_words(receiver);

        format!("notified {whom} by {integrations}{}{end}", self.outcome.remark())
    }
}

/// See [`Notification::channel`].
pub(super) type Channel<'a> = (&'a str, bool, Outcome);

impl Recipient {
    /// The receiver under which the message counts. `receiver` is that of the group.
    #[must_use]
    pub fn receiver<'a>(&'a self, receiver: &'a str) -> &'a str {
        self.fallback.as_deref().filter(|name| !name.is_empty()).unwrap_or(receiver)
    }

    /// Such as `pager`, or `backup (fallback of pager)`.
    #[must_use]
    pub fn in_words(&self, receiver: &str) -> String {
        match self.fallback.as_deref() {
            None => receiver.to_owned(),
            Some("") => format!("the fallback of {receiver}"),
            Some(name) => format!("{name} (fallback of {receiver})"),
        }
    }
}

impl fmt::Display for Recipient {
    /// Such as `slack 2` or `fallback email`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.fallback.is_some() { "fallback " } else { "" };
        write!(f, "{role}{}", self.integration)
    }
}

impl Outcome {
    /// What follows the recipient in a text, such as ` (dry run)`.
    #[must_use]
    pub fn remark(self) -> &'static str {
        match self {
            Self::Delivered => "",
            Self::DryRun => " (dry run)",
            Self::Lost => " (lost in a redirect)",
        }
    }
}

impl Event {
    /// The message, if the event is one.
    #[must_use]
    pub fn notification(&self) -> Option<&Notification> {
        match &self.kind {
            EventKind::Notified(notification) => Some(notification),
            _ => None,
        }
    }
}

impl Timeline {
    /// The messages with their times, oldest first.
    pub fn notifications(&self) -> impl DoubleEndedIterator<Item = (Timestamp, &Notification)> {
        self.events.iter().filter_map(|event| Some((event.at, event.notification()?)))
    }

    /// Whether the timeline belongs under `wanted`, which is the group's `receiver` or a fallback
    /// that got a message. An empty name stands for all receivers.
    #[must_use]
    pub fn concerns(&self, receiver: &str, wanted: &str) -> bool {
        wanted.is_empty()
            || wanted == receiver
            || self.notifications().any(|(_, one)| one.recipient.receiver(receiver) == wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_accepted_firing_message_notifies() {
        for (outcome, resolved, expected) in [
            (Outcome::Delivered, false, true),
            (Outcome::Delivered, true, false),
            (Outcome::DryRun, false, false),
            (Outcome::Lost, false, false),
        ] {
            let message = Notification { outcome, resolved, ..Notification::delivered("slack") };
            assert_eq!(message.notified().is_some(), expected, "{message:?}");
        }
    }

    #[test]
    fn a_fallback_without_a_stored_name_counts_under_the_failed_receiver() {
        for (fallback, receiver, words) in [
            (None, "pager", "pager"),
            (Some(""), "pager", "the fallback of pager"),
            (Some("backup"), "backup", "backup (fallback of pager)"),
        ] {
            let one = Recipient { fallback: fallback.map(Into::into), integration: "sns".into() };
            assert_eq!((one.receiver("pager"), &*one.in_words("pager")), (receiver, words));
        }
    }
}
