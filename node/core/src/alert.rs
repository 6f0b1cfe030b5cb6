//! Alerts: as posted, as stored, and how a post changes a stored one. Knows neither table nor record.

mod limit;

use std::time::Duration;

use jiff::Timestamp;
use tocsin_go::quote::quoted;

pub use limit::NameLimit;

use crate::firing_period::Continuity;
use crate::label::Labels;
use crate::matcher::NameRule;
use crate::sender::Sender;
use crate::time::{self, Offset, OffsetTime, Offsets};

/// An end that is at most this long after the post says that the alert is resolved; a later one is an expiry.
const EXPLICIT_SLACK: Duration = Duration::from_secs(2);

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
    /// Who has posted it.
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
    /// When it began to fire.
    pub starts_at: Timestamp,
    /// When it is resolved, unless a later post says otherwise.
    pub ends_at: Timestamp,
    /// When it was posted last; greater after every post.
    pub updated_at: Timestamp,
    /// When it was first posted since it began to fire.
    pub received_at: Timestamp,
    /// What it keeps of earlier posts.
    pub continuity: Continuity,
    /// `ends_at` was computed from the resolve timeout.
    pub timeout: bool,
    /// The sender said that it is resolved: `ends_at` is no expiry.
    pub explicit_end: bool,
    /// How its start and end are shown.
    pub offsets: Offsets,
}

impl Alert {
    /// Its times, which every post changes.
    #[must_use]
    pub fn times(&self) -> Times {
        Times {
            starts_at: self.starts_at,
            ends_at: self.ends_at,
            updated_at: self.updated_at,
            received_at: self.received_at,
            continuity: self.continuity,
            timeout: self.timeout,
            explicit_end: self.explicit_end,
            settled: false,
            offsets: self.offsets,
        }
    }

    /// This newly posted alert in place of a stored one with the same labels: its texts, and the times of both merged
    /// as upstream does.
    #[must_use]
    pub fn merged_with(self, stored: &Times, now: Timestamp) -> Self {
        let Times {
            starts_at,
            ends_at,
            updated_at,
            received_at,
            timeout,
            explicit_end,
            offsets,
            ..
        } = self.times().merged_with(stored, now);
        Self { starts_at, ends_at, updated_at, received_at, timeout, explicit_end, offsets, ..self }
    }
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
    /// The alert that this post stores when none has the same labels; otherwise see [`Alert::merged_with`].
    /// # Errors
    /// [`InvalidAlert`], in upstream's order of checks.
    pub fn accept(self, rules: &IntakeRules, now: Timestamp) -> Result<Alert, InvalidAlert> {
        let Self { labels, annotations, generator_url, starts_at, ends_at, offsets, sender } = self;
        let labels = labels.without_empty();
        let timeout = sender.timeout(&labels, rules.resolve_timeout);
        let times = Times::of_post(starts_at, ends_at, now, timeout)?;
        check_names(&labels, &annotations, rules.names)?;
        if rules.size_max < labels.text_len() + annotations.text_len() + generator_url.len() {
            return Err(InvalidAlert::TooLarge(rules.size_max));
        }
        let end = if ends_at.is_some() { offsets.end } else { rules.offset };
        let start = if starts_at.is_some() { offsets.start } else { end };
        Ok(Alert {
            labels,
            annotations,
            generator_url,
            starts_at: times.starts_at,
            ends_at: times.ends_at,
            updated_at: times.updated_at,
            received_at: times.received_at,
            continuity: times.continuity,
            timeout: times.timeout,
            explicit_end: times.explicit_end,
            offsets: Offsets { start, end },
        })
    }
}

/// The times of an alert, for tables that keep them apart from its texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are those of Alert")]
pub struct Times {
    pub starts_at: Timestamp,
    pub ends_at: Timestamp,
    pub updated_at: Timestamp,
    pub received_at: Timestamp,
    pub continuity: Continuity,
    pub timeout: bool,
    pub explicit_end: bool,
    /// The end stands, whatever posts this node may have missed: a node has found the alert
    /// ended. The next post clears the flag.
    pub settled: bool,
    pub offsets: Offsets,
}

impl Times {
    /// When the alert last began to fire, as far as the nodes have seen it.
    #[must_use]
    pub fn episode_start(&self) -> Timestamp {
        // An alert may be stored for the first time by its resolution.
        if self.received_at < self.ends_at { self.received_at } else { self.starts_at }
    }

    /// The times of a post: a missing start is `now`, or the end if that has passed; a missing end is `now` +
    /// `resolve_timeout`.
    /// # Errors
    /// [`InvalidAlert::EndBeforeStart`].
    pub fn of_post(
        starts_at: Option<Timestamp>,
        ends_at: Option<Timestamp>,
        now: Timestamp,
        resolve_timeout: Duration,
    ) -> Result<Self, InvalidAlert> {
        let starts_at = starts_at.unwrap_or_else(|| ends_at.map_or(now, |end| end.min(now)));
        let timeout = ends_at.is_none();
        let ends_at = ends_at.unwrap_or_else(|| time::add(now, resolve_timeout));
        if ends_at < starts_at {
            return Err(InvalidAlert::EndBeforeStart);
        }
        let explicit_end = !timeout && ends_at <= time::add(now, EXPLICIT_SLACK);
        Ok(Self {
            starts_at,
            ends_at,
            updated_at: now,
            received_at: now,
            continuity: Continuity::default(),
            timeout,
            explicit_end,
            settled: false,
            offsets: Offsets::default(),
        })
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

    /// If the stored times overlap those of the post, the earlier start is kept, and so is a later end, unless the
    /// resolve timeout gave it and the post fires. Otherwise the post replaces them. `received_at` stays until the
    /// alert fires anew.
    #[must_use]
    pub fn merged_with(self, stored: &Self, now: Timestamp) -> Self {
        let mut times = self;
        if self.overlaps(stored) {
            if stored.starts_at < self.starts_at {
                times.starts_at = stored.starts_at;
                times.offsets.start = stored.offsets.start;
            }
            let resolved = self.is_past_end(now) || self.explicit_end;
            let keeps_end = if resolved { stored.is_past_end(now) } else { !stored.timeout };
            if keeps_end && self.ends_at < stored.ends_at {
                times.ends_at = stored.ends_at;
                times.offsets.end = stored.offsets.end;
                // A resolved alert stays so, also when the end of a stored expiry is kept.
                times.explicit_end = stored.explicit_end || (resolved && self.explicit_end);
            }
        }
        times.updated_at = now.max(time::add(stored.updated_at, Duration::from_millis(1)));
        let is_missed =
            self.continuity.missed_outage.is_some() && stored.continuity.missed_outage.is_none();
        if !is_missed && (!stored.is_past_end(now) || times.is_past_end(now)) {
            times.received_at = stored.received_at;
        }
        if stored.is_past_end(stored.received_at) && times.is_past_end(now) {
            // Two resolutions with different ends do not make the alert fire in between.
            times.received_at = times.received_at.max(times.ends_at);
        }
        times
    }

    /// Whether `ends_at` has passed. Whether the alert has ended is for [`crate::resolution`] to say.
    #[must_use]
    pub fn is_past_end(&self, now: Timestamp) -> bool {
        self.ends_at <= now
    }

    fn overlaps(&self, old: &Self) -> bool {
        let end_inside = self.ends_at > old.starts_at && self.ends_at < old.ends_at;
        let start_inside = self.starts_at > old.starts_at && self.starts_at < old.ends_at;

        // Grafana 12 resolves with the end as the start, and then repeats that post.
        let repeats_end = self.starts_at == old.ends_at && self.ends_at == old.ends_at;
        end_inside || start_inside || repeats_end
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
    use proptest::prelude::*;

    use super::*;

    const SIZE_MAX: usize = 1000;

    fn rules(names: NameRule) -> IntakeRules {
        let offset = Offset::of_minutes(60);
        IntakeRules { resolve_timeout: Duration::from_secs(300), names, size_max: SIZE_MAX, offset }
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

    fn post(input: AlertInput, current: Option<&Alert>, now: i64) -> Alert {
        let posted = input.accept(&rules(NameRule::Utf8), at(now)).unwrap();
        match current {
            Some(current) => posted.merged_with(&current.times(), at(now)),
            None => posted,
        }
    }

    #[test]
    fn alert_without_times_starts_now_and_ends_after_the_timeout() {
        let alert = post(input(None, None, ""), None, 1000);
        assert_eq!((alert.starts_at, alert.ends_at, alert.timeout), (at(1000), at(1300), true));
        assert!(!alert.explicit_end);
        let again = post(input(None, None, ""), Some(&alert), 1060);
        assert_eq!((again.starts_at, again.ends_at), (at(1000), at(1360)));
    }

    #[test]
    fn alert_with_an_end_alone_starts_there() {
        let alert = post(input(None, Some(990), ""), None, 1000);
        assert_eq!((alert.starts_at, alert.ends_at, alert.explicit_end), (at(990), at(990), true));
        let times = alert.times();
        assert!(times.is_past_end(at(990)) && !times.is_past_end(at(989)));
    }

    #[test]
    fn alert_with_an_end_to_come_and_no_start_began_now() {
        let alert = post(input(None, Some(1400), ""), None, 1000);
        assert_eq!((alert.starts_at, alert.ends_at), (at(1000), at(1400)));
        let again = post(input(None, Some(1460), ""), Some(&alert), 1060);
        assert_eq!((again.starts_at, again.ends_at), (at(1000), at(1460)));
    }

    #[test]
    fn each_time_keeps_the_offset_of_the_post_that_it_is_from() {
        let minutes = |alert: &Alert| [alert.offsets.start, alert.offsets.end].map(Offset::minutes);
        let posted = |start: Option<i64>, end: Option<i64>, (of_start, of_end), current, now| {
            let offsets =
                Offsets { start: Offset::of_minutes(of_start), end: Offset::of_minutes(of_end) };
            post(AlertInput { offsets, ..input(start, end, "") }, current, now)
        };
        let first = posted(Some(900), Some(1300), (120, 330), None, 1000);
        assert_eq!(minutes(&first), [120, 330]);
        let same_start = posted(Some(900), Some(1200), (-60, -60), Some(&first), 1010);
        assert_eq!(minutes(&same_start), [-60, 330]);
        let later_start = posted(Some(910), Some(1400), (0, -60), Some(&same_start), 1020);
        assert_eq!(minutes(&later_start), [-60, -60]);
        // That of this host is 60.
        assert_eq!(minutes(&posted(None, None, (0, 0), None, 1000)), [60, 60]);
        assert_eq!(minutes(&posted(Some(900), None, (0, 0), None, 1000)), [0, 60]);
        assert_eq!(minutes(&posted(None, Some(1300), (0, 120), None, 1000)), [120, 120]);
    }

    #[test]
    fn end_close_to_the_post_is_told_by_the_sender() {
        let explicit = |end| post(input(Some(0), Some(end), ""), None, 1000).explicit_end;
        assert!(explicit(1002));
        assert!(!explicit(1003));
    }

    #[test]
    fn empty_labels_are_dropped_and_empty_annotations_kept() {
        let alert = post(input(None, None, "s"), None, 0);
        assert_eq!(alert.labels, Labels::from([("alertname", "A")]));
        assert!(alert.annotations.has("empty"));
    }

    #[track_caller]
    fn refused(input: AlertInput, names: NameRule, text: &str) {
        let error = input.accept(&rules(names), at(0)).unwrap_err();
        assert_eq!(error.to_string(), text);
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
        assert!(input("123456789").accept(&rules(NameRule::Utf8), at(0)).is_ok());
        refused(input("1234567890"), NameRule::Utf8, "alert larger than 1000 bytes");
    }

    #[test]
    fn earlier_end_wins_over_a_timeout_but_not_over_another_end() {
        let timeout = post(input(Some(1000), None, ""), None, 1000);
        let ends =
            |current: &Alert| post(input(Some(1010), Some(1100), ""), Some(current), 1020).ends_at;
        assert_eq!(ends(&timeout), at(1100));
        let told = post(input(Some(1000), Some(1300), ""), None, 1000);
        assert_eq!(ends(&told), at(1300));
    }

    #[test]
    fn an_end_just_ahead_replaces_a_later_end() {
        let firing = post(input(Some(1000), Some(4600), ""), None, 1000);
        let ends = |end| post(input(Some(1000), Some(end), ""), Some(&firing), 1100).ends_at;

        assert_eq!(ends(1102), at(1102));
        assert_eq!(ends(1103), at(4600));
    }

    #[test]
    fn refresh_with_the_same_start_and_a_later_end_replaces() {
        let old = post(input(Some(1000), Some(1300), "old"), None, 1000);
        let new = post(input(Some(1000), Some(1400), "new"), Some(&old), 1100);
        assert_eq!((new.starts_at, new.ends_at), (at(1000), at(1400)));
        assert_eq!(new.annotations.get("summary"), "new");
    }

    #[test]
    fn refresh_without_a_start_keeps_the_first_one() {
        let old = post(input(Some(1000), Some(1300), ""), None, 1000);
        assert_eq!(post(input(None, None, ""), Some(&old), 1100).starts_at, at(1000));
    }

    #[test]
    fn alert_that_fires_after_its_end_is_a_new_episode() {
        let old = post(input(Some(1000), Some(1100), ""), None, 1000);
        let again = post(input(Some(1200), Some(1400), ""), Some(&old), 1200);
        assert_eq!((again.starts_at, again.received_at), (at(1200), at(1200)));
        let resolved = post(input(Some(1200), Some(1250), ""), Some(&again), 1250);
        assert_eq!((resolved.ends_at, resolved.received_at), (at(1250), at(1200)));
        assert!(resolved.explicit_end);
    }

    #[test]
    fn an_alert_that_was_only_posted_as_resolved_was_never_received_as_firing() {
        let first = post(input(Some(1000), Some(1100), ""), None, 1100);
        let second = post(input(Some(1002), Some(1102), ""), Some(&first), 1102);
        assert_eq!((second.received_at, second.ends_at), (at(1102), at(1102)));
    }

    #[test]
    fn resolve_stays_told_by_the_sender_after_an_expiry() {
        let expired = post(input(Some(1000), Some(1100), ""), None, 1000);
        let told = post(input(Some(1000), Some(1050), ""), Some(&expired), 1110);
        assert_eq!((told.ends_at, told.explicit_end), (at(1100), true));
    }

    #[test]
    fn a_repeated_resolution_without_a_duration_keeps_the_start() {
        let mut alert = post(input(Some(1000), Some(1300), ""), None, 1000);
        for now in [1100, 1110, 1120] {
            alert = post(input(Some(1100), Some(1100), ""), Some(&alert), now);
            assert_eq!((alert.starts_at, alert.ends_at), (at(1000), at(1100)));
        }

        let anew = post(input(Some(1100), Some(1400), ""), Some(&alert), 1130);
        assert_eq!(anew.starts_at, at(1100));
    }

    #[test]
    fn post_is_always_the_younger() {
        let ahead = post(input(Some(0), Some(9000), ""), None, 5000);
        let new = post(input(Some(0), Some(9000), ""), Some(&ahead), 1000);
        assert_eq!(new.updated_at, Timestamp::new(5000, 1_000_000).unwrap());
    }

    fn times() -> impl Strategy<Value = Times> {
        (0..40_i64, 0..40_i64, 0..40_i64, any::<bool>()).prop_map(|(start, length, now, ended)| {
            let end = ended.then(|| at(start + length));
            let timeout = Duration::from_secs(10);
            let start = if ended { start } else { start.min(now) };
            Times::of_post(Some(at(start)), end, at(now), timeout).unwrap()
        })
    }

    proptest! {
        #[test]
        fn merge_keeps_its_laws(current in times(), posted in times(), now in 0..60_i64) {
            let now = at(now);
            let merged = posted.merged_with(&current, now);
            prop_assert!(merged.starts_at <= posted.starts_at);
            prop_assert!(merged.ends_at >= posted.ends_at);
            prop_assert!(merged.starts_at <= merged.ends_at);
            prop_assert!(merged.updated_at > current.updated_at && merged.updated_at >= now);
            prop_assert!(merged.starts_at == posted.starts_at || merged.starts_at == current.starts_at);
            prop_assert!(merged.ends_at == posted.ends_at || merged.ends_at == current.ends_at);
            if posted.is_past_end(now) {
                prop_assert!(merged.is_past_end(now));
            }
        }
    }
}
