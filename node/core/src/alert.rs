//! Alerts as they are posted and stored. [`crate::post`] says how a post changes a stored alert.

mod limit;

use std::time::Duration;

use jiff::Timestamp;
use tocsin_go::quote::quoted;

pub use limit::NameLimit;

use crate::continuity::Continuity;
use crate::label::Labels;
use crate::matcher::NameRule;
use crate::post::Post;
use crate::sender::Sender;
use crate::time::{Offset, OffsetTime, Offsets, SenderTime};

/// An alert as posted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AlertInput {
    /// As sent; [`AlertInput::accept`] drops those with an empty value.
    pub labels: Labels,
    /// As sent; empty values stay.
    pub annotations: Labels,
    /// `None` when not sent.
    pub starts_at: Option<Timestamp>,
    /// `None` when not sent: the alert then ends after the resolve timeout.
    pub ends_at: Option<Timestamp>,
    /// Those of the times that were sent.
    pub offsets: Offsets,
    /// A link to the source; may be empty.
    pub generator_url: Box<str>,
    /// Who has posted it, by the `User-Agent`.
    pub sender: Sender,
}

/// An alert as stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alert {
    /// Its identity; no value is empty.
    pub labels: Labels,
    /// Texts for people; values may be empty.
    pub annotations: Labels,
    /// A link to the source; may be empty.
    pub generator_url: Box<str>,
    /// What every post changes.
    pub times: Times,
}

/// What decides whether a posted alert is accepted, and when it ends.
#[derive(Debug, Clone, Copy)]
pub struct IntakeRules {
    /// After this time an alert without an end is resolved.
    pub resolve_timeout: Duration,
    /// Which names labels and annotations may have.
    pub names: NameRule,
    /// The most bytes that labels, annotations and generator URL may have together.
    pub size_max: usize,
    /// That of this host's clock, for times that the post leaves to it.
    pub offset: Offset,
}

impl AlertInput {
    /// The alert with its times at face value, and the post that [`crate::post::read`] takes.
    /// # Errors
    /// [`InvalidAlert`], in upstream's order of checks.
    pub fn accept(
        self,
        rules: &IntakeRules,
        now: Timestamp,
    ) -> Result<(Alert, Post), InvalidAlert> {
        let Self { labels, annotations, generator_url, starts_at, ends_at, offsets, sender } = self;
        let labels = labels.without_empty();

        let end = if ends_at.is_some() { offsets.end } else { rules.offset };
        let start = if starts_at.is_some() { offsets.start } else { end };
        let post = Post {
            start: starts_at.map(SenderTime::posted),
            end: ends_at.map(SenderTime::posted),
            offsets: Offsets { start, end },
            sender: sender.of_alert(&labels, &annotations, &generator_url),
        };

        let times = post.at_face_value(rules.resolve_timeout, now);
        if times.ends_at < times.starts_at {
            return Err(InvalidAlert::EndBeforeStart);
        }
        check_names(&labels, &annotations, rules.names)?;
        if rules.size_max < labels.text_len() + annotations.text_len() + generator_url.len() {
            return Err(InvalidAlert::TooLarge(rules.size_max));
        }

        Ok((Alert { labels, annotations, generator_url, times }, post))
    }
}

/// The times of an alert. As in Alertmanager, the sender's start and end count at face value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Times {
    /// When the alert began to fire.
    pub starts_at: Timestamp,
    /// When the alert ends, unless a later post says otherwise.
    pub ends_at: Timestamp,
    /// What `ends_at` stands for.
    pub end_kind: EndKind,
    /// When the alert was posted last. Every post increases this time.
    pub updated_at: Timestamp,
    /// When the alert was first posted since it began to fire.
    pub received_at: Timestamp,
    /// What the record keeps of earlier posts.
    pub continuity: Continuity,
    /// The end stands, whatever posts this node may have missed: a node has found the alert
    /// ended. The next post clears the flag.
    pub settled: bool,
    /// How the start and the end are shown.
    pub offsets: Offsets,
}

/// The kinds of an alert's end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndKind {
    /// The sender has resolved the alert.
    Resolved {
        /// The future end that the outage had, if an evaluator has resolved it.
        firing_end: Option<SenderTime>,
    },
    /// The sender has posted an end in the future, at which the alert expires.
    ValidUntil,
    /// The node has chosen the time at which the alert expires.
    TimedOut,
}

impl EndKind {
    /// A resolution of which nothing more is known.
    pub const RESOLVED: Self = Self::Resolved { firing_end: None };
}

impl Times {
    /// The times of an alert that is first posted at `now`.
    #[must_use]
    pub fn new(
        starts_at: Timestamp,
        ends_at: Timestamp,
        end_kind: EndKind,
        now: Timestamp,
    ) -> Self {
        Self {
            starts_at,
            ends_at,
            end_kind,
            updated_at: now,
            received_at: now,
            continuity: Continuity::default(),
            settled: false,
            offsets: Offsets::default(),
        }
    }

    /// When the alert last began to fire, as far as the nodes have seen it.
    #[must_use]
    pub fn episode_start(&self) -> Timestamp {
        // An alert may be stored for the first time by its resolution.
        if self.received_at < self.ends_at { self.received_at } else { self.starts_at }
    }

    /// The start as it is shown.
    #[must_use]
    pub fn start(&self) -> OffsetTime {
        OffsetTime { at: self.starts_at, offset: self.offsets.start }
    }

    /// The end as it is shown.
    #[must_use]
    pub fn end(&self) -> OffsetTime {
        OffsetTime { at: self.ends_at, offset: self.offsets.end }
    }

    /// Whether `ends_at` has passed. Whether the alert has ended is for [`crate::resolution`] to say.
    #[must_use]
    pub fn is_past_end(&self, now: Timestamp) -> bool {
        self.ends_at <= now
    }

    /// Whether the sender has resolved the alert, so that its end is no expiry.
    #[must_use]
    pub fn is_resolved(&self) -> bool {
        matches!(self.end_kind, EndKind::Resolved { .. })
    }

    /// Whether the last outage has arrived only as a resolution.
    #[must_use]
    pub fn is_missed(&self) -> bool {
        self.continuity.missed_outage.is_some_and(|outage| !outage.was_late)
    }
}

/// Why a posted alert is refused; prints as upstream says it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidAlert {
    /// It ends before it starts.
    #[error("start time must be before end time")]
    EndBeforeStart,
    /// It has no label with a value.
    #[error("at least one label pair required")]
    NoLabels,
    /// A label's name is not allowed.
    #[error("invalid label set: invalid name {}", quoted(.0))]
    LabelName(String),
    /// An annotation's name is not allowed.
    #[error("invalid annotations: invalid name {}", quoted(.0))]
    AnnotationName(String),
    /// Its texts are longer than what nodes share. Upstream has no such limit.
    #[error("alert larger than {0} bytes")]
    TooLarge(usize),
}

fn check_names(labels: &Labels, annotations: &Labels, names: NameRule) -> Result<(), InvalidAlert> {
    if labels.is_empty() {
        return Err(InvalidAlert::NoLabels);
    }
    let wrong = |set: &Labels| {
        set.iter().find(|(name, _)| !names.allows(name)).map(|(name, _)| name.to_owned())
    };
    if let Some(name) = wrong(labels) {
        return Err(InvalidAlert::LabelName(name));
    }
    match wrong(annotations) {
        Some(name) => Err(InvalidAlert::AnnotationName(name)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE_MAX: usize = 1000;

    fn accept(input: AlertInput, names: NameRule) -> Result<Alert, InvalidAlert> {
        let (resolve_timeout, offset) = (Duration::from_secs(300), Offset::of_minutes(60));
        let rules = IntakeRules { resolve_timeout, names, size_max: SIZE_MAX, offset };

        input.accept(&rules, at(1000)).map(|(alert, _)| alert)
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn input(starts_at: Option<i64>, ends_at: Option<i64>, summary: &str) -> AlertInput {
        AlertInput {
            labels: Labels::from([("alertname", "A"), ("empty", "")]),
            annotations: Labels::from([("summary", summary), ("empty", "")]),
            starts_at: starts_at.map(at),
            ends_at: ends_at.map(at),
            ..AlertInput::default()
        }
    }

    #[test]
    fn a_missing_time_has_the_offset_of_the_end_or_of_this_host() {
        let offsets = Offsets { start: Offset::of_minutes(120), end: Offset::of_minutes(330) };

        for (start, end, expected) in [
            (Some(900), Some(1300), [120, 330]),
            (None, Some(1300), [330, 330]),
            (Some(900), None, [120, 60]),
            (None, None, [60, 60]),
        ] {
            let alert = accept(AlertInput { offsets, ..input(start, end, "") }, NameRule::Utf8);
            let Offsets { start, end } = alert.unwrap().times.offsets;
            assert_eq!([start, end].map(Offset::minutes), expected);
        }
    }

    #[test]
    fn empty_labels_are_dropped_and_empty_annotations_kept() {
        let alert = accept(input(None, None, "s"), NameRule::Utf8).unwrap();
        assert_eq!(alert.labels, Labels::from([("alertname", "A")]));
        assert!(alert.annotations.has("empty"));
    }

    #[track_caller]
    fn refused(input: AlertInput, names: NameRule, text: &str) {
        assert_eq!(accept(input, names).unwrap_err().to_string(), text);
    }

    #[test]
    fn invalid_alerts_are_refused_in_the_order_of_upstream() {
        let labels = |name: &str| Labels::from([(name, "x")]);
        let bad = |name| AlertInput {
            labels: labels(name),
            annotations: labels("1-"),
            ..input(None, None, "")
        };
        refused(input(Some(2), Some(1), ""), NameRule::Utf8, "start time must be before end time");
        let none = AlertInput { labels: Labels::from([("a", "")]), ..input(None, None, "") };
        refused(none, NameRule::Utf8, "at least one label pair required");
        refused(bad("a-\u{7f}"), NameRule::Classic, "invalid label set: invalid name \"a-\\x7f\"");
        refused(bad("a"), NameRule::Classic, r#"invalid annotations: invalid name "1-""#);
        refused(bad(""), NameRule::Utf8, r#"invalid label set: invalid name """#);
    }

    #[test]
    fn texts_are_bounded_together() {
        let labels = Labels::from([("alertname", "A")]);
        let annotations = Labels::from([("s", "x".repeat(SIZE_MAX - 20).as_str())]);
        let input = |url: &str| AlertInput {
            labels: labels.clone(),
            annotations: annotations.clone(),
            generator_url: url.into(),
            ..input(None, None, "")
        };
        assert!(accept(input("123456789"), NameRule::Utf8).is_ok());
        refused(input("1234567890"), NameRule::Utf8, "alert larger than 1000 bytes");
    }
}
