//! The stored form of an alert's timeline.

use bytes::Bytes;
use prost::Message;
use tocsin_core::nflog::FALLBACK_PREFIX;
use tocsin_core::timeline::{Notification, Outcome, Recipient};

use super::body::{LABELS, PairRef, put_bytes, put_pairs, put_text, short_lived};

/// The timeline of an alert in one group, without its [`LABELS`].
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct TimelineBody {
    #[prost(string, tag = "2")]
    pub(in crate::engine) receiver: String,
    /// The key of the group's route.
    #[prost(string, tag = "3")]
    pub(in crate::engine) route: String,
    /// [`TimelineStory`], which the table keeps as it is.
    #[prost(bytes = "vec", tag = "4")]
    pub(in crate::engine) story: Vec<u8>,
}

impl TimelineBody {
    /// The [`short_lived`] bytes of a [`TimelineBody`] with its labels.
    pub(in crate::engine) fn encode_parts<'a>(
        labels: impl Iterator<Item = PairRef<'a>>,
        receiver: &str,
        route: &str,
        story: &[u8],
    ) -> Bytes {
        short_lived(|out| {
            put_pairs(out, LABELS, labels);
            put_text(out, 2, receiver);
            put_text(out, 3, route);
            put_bytes(out, 4, story);
        })
    }
}

/// What happened to an alert.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct TimelineStory {
    /// Which of the labels are those of the group, counted from 0.
    #[prost(uint32, repeated, tag = "1")]
    pub(in crate::engine) group: Vec<u32>,
    /// Oldest first.
    #[prost(message, repeated, tag = "2")]
    pub(in crate::engine) events: Vec<TimelineEventBody>,
    /// Events after the first one that are no longer here.
    #[prost(uint32, tag = "3")]
    pub(in crate::engine) dropped: u32,
    /// Oldest first; none while no event is dropped.
    #[prost(message, repeated, tag = "4")]
    pub(in crate::engine) days: Vec<DayBody>,
    /// The beginning of the alert's summary.
    #[prost(string, tag = "5")]
    pub(in crate::engine) summary: String,
    /// How many of the dropped events were minor events of an episode that was kept.
    #[prost(uint32, tag = "6")]
    pub(in crate::engine) thinned: u32,
    /// Which labels the summary or description quotes, counted from 0; the most telling first.
    #[prost(uint32, repeated, tag = "7")]
    pub(in crate::engine) quoted: Vec<u32>,
}

/// The tally of a day.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct DayBody {
    /// Since 1970.
    #[prost(int32, tag = "1")]
    pub(in crate::engine) day: i32,
    #[prost(uint32, tag = "2")]
    pub(in crate::engine) fired: u32,
    #[prost(uint64, tag = "3")]
    pub(in crate::engine) firing_ms: u64,
    #[prost(uint32, tag = "4")]
    pub(in crate::engine) notified: u32,
    #[prost(uint32, tag = "5")]
    pub(in crate::engine) taken: u32,
}

/// One event.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct TimelineEventBody {
    /// Milliseconds since the event before; of the first one, since 1970.
    #[prost(int64, tag = "1")]
    pub(in crate::engine) after_ms: i64,
    /// 0 fired, 1 ended, 2 silenced, 3 muted during intervals, 4 muted outside intervals, 5 inhibited, 6 no longer muted,
    /// 7 notified as firing, 8 notified as resolved.
    #[prost(uint32, tag = "2")]
    pub(in crate::engine) kind: u32,
    /// The author of the silence or of its withdrawal, the names of the intervals, the inhibiting
    /// alert or the integration.
    #[prost(string, tag = "3")]
    pub(in crate::engine) by: String,
    /// When the silence ends, in milliseconds since 1970.
    #[prost(int64, tag = "4")]
    pub(in crate::engine) until_ms: i64,
    #[prost(string, tag = "5")]
    pub(in crate::engine) comment: String,
    #[prost(string, tag = "6")]
    pub(in crate::engine) silence: String,
    /// The silence says that its author has taken the alert.
    #[prost(bool, tag = "7")]
    pub(in crate::engine) is_acknowledgement: bool,
    /// Of an end: 0 not known, 1 resolved by its source, 2 expired, 3 arrived after its end.
    #[prost(uint32, tag = "8")]
    pub(in crate::engine) cause: u32,
    /// The name of the fallback that got the message.
    #[prost(string, tag = "9")]
    pub(in crate::engine) fallback: String,
}

/// The outcomes that end the stored name of an integration.
const OUTCOME_SUFFIXES: [(Outcome, &str); 2] =
    [(Outcome::DryRun, " (dry run)"), (Outcome::Lost, " (lost in a redirect)")];

impl TimelineEventBody {
    /// Every release reads the role and the outcome from `by`, as in `fallback slack (dry run)`.
    pub(super) fn of_message(message: &Notification) -> Self {
        let Recipient { fallback, integration } = &message.recipient;
        let prefix = if fallback.is_some() { FALLBACK_PREFIX } else { "" };
        let suffix = OUTCOME_SUFFIXES.iter().find(|(outcome, _)| *outcome == message.outcome);

        Self {
            kind: if message.resolved { 8 } else { 7 },
            by: [prefix, integration, suffix.map_or("", |(_, suffix)| suffix)].concat(),
            fallback: fallback.as_deref().unwrap_or_default().to_owned(),
            ..Self::default()
        }
    }

    /// The reverse of [`TimelineEventBody::of_message`].
    pub(super) fn message(&self) -> Notification {
        let split =
            |(outcome, suffix): &(Outcome, &str)| Some((*outcome, self.by.strip_suffix(suffix)?));
        let (outcome, name) =
            OUTCOME_SUFFIXES.iter().find_map(split).unwrap_or((Outcome::Delivered, &self.by));

        let of_fallback = name.strip_prefix(FALLBACK_PREFIX);
        let recipient = Recipient {
            fallback: of_fallback.map(|_| self.fallback.as_str().into()),
            integration: of_fallback.unwrap_or(name).into(),
        };
        Notification { recipient, outcome, resolved: self.kind == 8 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_stored_in_the_words_of_earlier_releases() {
        for (by, fallback, outcome) in [
            ("slack 2", None, Outcome::Delivered),
            ("slack 2 (dry run)", None, Outcome::DryRun),
            ("fallback slack 2", Some("backup"), Outcome::Delivered),
            ("fallback slack 2 (lost in a redirect)", Some(""), Outcome::Lost),
        ] {
            let recipient =
                Recipient { fallback: fallback.map(Into::into), integration: "slack 2".into() };
            let message = Notification { recipient, outcome, resolved: false };

            let stored = TimelineEventBody::of_message(&message);
            assert_eq!((&*stored.by, stored.message()), (by, message));
        }
    }
}
