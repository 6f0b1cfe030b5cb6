//! The timeline of an alert in one group: when it fired and ended, what muted it, who was notified. For people who ask why
//! they were notified, or why not. Knows no store.

mod confirmations;
mod notification;
mod retention;

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use jiff::Timestamp;

use crate::alert::Times;
use crate::attempts::cut;
use crate::report::{Days, Tally};
use crate::silence::Silence;
use crate::time;
pub use notification::{Notification, Outcome, Recipient};

/// Events that are kept in any case: the first one, and the last ones.
const KEPT: usize = 16;

/// The last episodes of an alert, whose main events are kept too.
pub const EPISODES_KEPT: usize = 5;

/// Timelines that a node keeps at most.
pub const TIMELINES_MAX: usize = 200_000;

/// How long a timeline is kept after it was written, unless the history is full.
pub const KEPT_FOR: Duration = Duration::from_hours(7 * 24);

/// How much of a name or comment is kept.
const TEXT_MAX_BYTES: usize = 100;

/// How people are told of [`EndCause::Expired`].
pub const EXPIRED: &str = "expired because nobody resent it";

/// How people are told of [`EndCause::Missed`].
pub const MISSED: &str = "arrived only after its end";

/// What happened to an alert, oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Timeline {
    events: Vec<Event>,
    /// How many events after the first one are no longer kept.
    dropped: u32,
    /// How many of these were minor events of an episode that was kept.
    thinned: u32,
    /// The tallies of all events, once some are dropped; empty until then.
    days: Days,
    /// The alert's summary at the last event, cut short.
    summary: Box<str>,
    /// Indexes of the labels that the alert's texts quoted at the last event.
    quoted: Vec<u32>,
}

/// One event; none is earlier than the one before it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// When it happened, or when the node found it.
    pub at: Timestamp,
    /// What happened.
    pub kind: EventKind,
}

/// What can happen to an alert.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EventKind {
    /// It fires since then.
    Fired,
    /// It is over since then.
    Ended(EndCause),
    /// It is muted, fires or not.
    Muted(MutedBy),
    /// Nothing mutes it any more.
    Unmuted {
        /// Who has withdrawn an acknowledgement; empty if that is not known.
        by: Box<str>,
    },
    /// A message lists it.
    Notified(Notification),
}

/// Why an alert is over.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum EndCause {
    /// Earlier releases have not stored it.
    #[default]
    Unknown,
    /// Its source has posted the end.
    Resolved,
    /// Nobody has resent it before its `endsAt`.
    Expired,
    /// Its source has posted the end, and no firing post has arrived.
    Missed,
}

impl EndCause {
    /// Of an alert that is over.
    #[must_use]
    pub fn of(alert: &Times) -> Self {
        if alert.is_missed() {
            Self::Missed
        } else if alert.is_resolved() {
            Self::Resolved
        } else {
            Self::Expired
        }
    }
}

/// Why an alert is left out of the messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MutedBy {
    /// A silence matches it.
    Silence {
        /// The identity of the silence.
        id: Box<str>,
        /// Its author.
        by: Box<str>,
        /// When it ends.
        until: Timestamp,
        /// Its comment, cut short.
        comment: Box<str>,
        /// The silence is an acknowledgement.
        is_acknowledgement: bool,
    },
    /// A time interval mutes its route; the names of these intervals.
    During(Box<str>),
    /// None of the time intervals holds in which its route is active; their names.
    Outside(Box<str>),
    /// Another alert inhibits it: the text of that one.
    Inhibition(Box<str>),
}

/// What tells one mute from another: as long as it is the same, the mute goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum MuteSign<'a> {
    /// The silence with this identity and this end, in milliseconds since 1970.
    Silence(&'a str, i64),
    /// Any time intervals.
    Hours,
    /// Any alert.
    Inhibition,
}

/// An alert as a look at its group found it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Observation {
    /// When the group was looked at.
    pub at: Timestamp,
    /// Since when the alert fires, or fired.
    pub fired_at: Timestamp,
    /// Since when it is over; `None` while it fires.
    pub ended_at: Option<Timestamp>,
    /// Why it is over.
    pub end_cause: EndCause,
    /// Who has withdrawn its acknowledgement just now.
    pub withdrawn_by: Box<str>,
    /// What mutes it.
    pub mute: Option<MutedBy>,
    /// Since when.
    pub muted_at: Timestamp,
    /// Until when the timeline's last mute has lasted or will last, if the caller knows that.
    pub former_mute_until: Option<Timestamp>,
}

impl Timeline {
    /// The timeline with these events.
    #[must_use]
    pub fn new(events: Vec<Event>, dropped: u32, days: Days) -> Self {
        Self { events, dropped, days, ..Self::default() }
    }

    /// The timeline with this result of [`Timeline::thinned`].
    #[must_use]
    pub fn with_thinned(self, thinned: u32) -> Self {
        Self { thinned, ..self }
    }

    /// How many of the dropped events were minor events of an episode that was kept.
    #[must_use]
    pub fn thinned(&self) -> u32 {
        self.thinned
    }

    /// Whether the main events of early episodes are no longer kept.
    #[must_use]
    pub fn has_gap(&self) -> bool {
        self.dropped > self.thinned
    }

    /// The alert's summary; may be empty.
    #[must_use]
    pub fn summary(&self) -> &str {
        &self.summary
    }

    /// Keeps the beginning of the alert's summary.
    pub fn set_summary(&mut self, summary: &str) {
        self.summary = shortened(cut(summary, 2 * TEXT_MAX_BYTES).into());
    }

    /// Indexes of the labels that the alert's texts quote; empty in records of older releases.
    #[must_use]
    pub fn quoted(&self) -> &[u32] {
        &self.quoted
    }

    /// Sets the result of [`Timeline::quoted`].
    pub fn set_quoted(&mut self, quoted: Vec<u32>) {
        self.quoted = quoted;
    }

    /// The tallies that must be stored, since events are dropped.
    #[must_use]
    pub fn days(&self) -> &Days {
        &self.days
    }

    /// What happened in the last week. `fires`: whether the alert is still known to fire, so that its time counts until now.
    #[must_use]
    pub fn week(&self, now: Timestamp, fires: bool) -> Tally {
        let mut days = if self.days.is_empty() { self.counted() } else { self.days.clone() };
        if let Some(since) = self.fired_at(self.events.len()).filter(|_| fires) {
            days.add(now, Tally { firing: time::since(now, since), ..Tally::default() });
        }
        days.week(now)
    }

    fn counted(&self) -> Days {
        let mut days = Days::default();
        for (place, event) in self.events.iter().enumerate() {
            days.add(event.at, self.tally(place));
        }
        days
    }

    /// What the event at this place adds to a report.
    fn tally(&self, place: usize) -> Tally {
        let (Event { at, kind }, none) = (&self.events[place], Tally::default());
        match kind {
            EventKind::Fired => Tally { fired: 1, ..none },
            EventKind::Ended(_) => {
                // An older version has dropped events and kept no tallies: this may not be the end
                // of the first episode.
                let is_after_gap = self.days.is_empty() && self.dropped != 0;
                let since = self
                    .fired_at(place)
                    .filter(|since| !is_after_gap || *since != self.events[0].at);
                Tally { firing: time::since(*at, since.unwrap_or(*at)), ..none }
            }
            EventKind::Notified(_) => Tally { notified: 1, ..none },
            EventKind::Muted(MutedBy::Silence { is_acknowledgement: true, .. }) => {
                Tally { taken: 1, ..none }
            }
            EventKind::Muted(_) | EventKind::Unmuted { .. } => none,
        }
    }

    /// Since when the alert fired before the event at this place, if it did.
    fn fired_at(&self, place: usize) -> Option<Timestamp> {
        let state = self.events[..place].iter().rfind(|event| event.kind.is_state())?;
        (state.kind == EventKind::Fired).then_some(state.at)
    }

    /// Its events, oldest first.
    #[must_use]
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// How many events after the first one are no longer kept.
    #[must_use]
    pub fn dropped(&self) -> u32 {
        self.dropped
    }

    /// Adds what a look has found, and the messages since that list the alert, each as a [`EventKind::Notified`]. Answers
    /// whether anything was new. What goes on, or is repeated, is no new event.
    pub fn note(
        &mut self,
        observation: Observation,
        notified: impl IntoIterator<Item = Event>,
    ) -> bool {
        self.note_with(observation, [], notified)
    }

    /// As [`Timeline::note`], with each integration's last confirmation according to its ledger.
    pub fn note_with<'a>(
        &mut self,
        mut observation: Observation,
        confirmations: impl IntoIterator<Item = (&'a Notification, Timestamp)>,
        notified: impl IntoIterator<Item = Event>,
    ) -> bool {
        let before = self.clone();
        if self.events.is_empty() {
            self.push(observation.fired_at.min(observation.at), EventKind::Fired);
        } else if !self.has_ended() && observation.end_cause == EndCause::Missed {
            // A flush has found the alert firing, however late its post was.
            observation.end_cause = EndCause::Resolved;
        }

        // A delivery that has waited brings a look that an acknowledgement has overtaken.
        let latest = self.last(|kind| kind.is_state() || kind.is_of_mute());
        if before.events.is_empty()
            || latest.is_none_or(|place| self.events[place].at <= observation.at)
        {
            self.note_changes(&observation);
        }

        for (message, at) in confirmations {
            self.note_confirmation(message, at);
        }
        for Event { at, kind } in notified {
            if self.is_news(&kind, at) {
                self.push(at, kind);
            }
        }
        *self != before
    }

    /// Adds the changes since the last look, in the order in which they happened. The order matters: a
    /// mute that has not ended before an episode's start is shown as applying to that episode.
    fn note_changes(&mut self, observation: &Observation) {
        let is_new_episode = self.has_missed_episode(observation)
            || (self.has_ended() && observation.ended_at.is_none());
        let new_start = is_new_episode.then(|| observation.fired_at.min(observation.at));
        let end = observation.ended_at.filter(|_| is_new_episode || !self.has_ended());

        let mut found = self.mute_events(observation, new_start);
        found.extend(new_start.map(|at| Event { at, kind: EventKind::Fired }));
        found.extend(end.map(|at| Event {
            at: at.min(observation.at),
            kind: EventKind::Ended(observation.end_cause),
        }));

        found.sort_by_key(|event| event.at);
        for Event { at, kind } in found {
            self.push(at, kind);
        }
    }

    /// Whether the alert has fired and ended again since its last end, between two looks.
    fn has_missed_episode(&self, observation: &Observation) -> bool {
        let last_end = self.last(EventKind::is_state).map(|place| self.events[place].at);
        let is_over = |at| observation.fired_at < at && at <= observation.at;

        self.has_ended()
            && last_end.map(Timestamp::as_millisecond) < Some(observation.fired_at.as_millisecond())
            && observation.ended_at.is_some_and(is_over)
    }

    /// Whether a message says something that the integration has not said since the last other event. Of an end hears who
    /// has heard of the alert.
    fn is_news(&self, message: &EventKind, at: Timestamp) -> bool {
        let EventKind::Notified(message) = message else { return false };
        let says = |event: &Event| {
            let same = event.notification().filter(|one| one.channel() == message.channel());
            same.map(|one| one.resolved)
        };

        let mut events = self.events.iter().rev();
        if message.resolved {
            return events.find_map(says) == Some(false);
        }

        let is_message = |event: &&Event| event.notification().is_some();
        !events.take_while(is_message).any(|event| says(event) == Some(false))
            && !self.has_confirmation(message, at)
    }

    /// The end of the timeline's last mute and the beginning of the next, as far as a look has found
    /// them. A mute that goes on with another end is changed in place. `new_start` is the start of an
    /// episode that the timeline does not have yet.
    fn mute_events(
        &mut self,
        observation: &Observation,
        new_start: Option<Timestamp>,
    ) -> Vec<Event> {
        let next = observation.mute.clone().map(|mute| Event {
            at: observation.muted_at.min(observation.at),
            kind: EventKind::Muted(mute.shortened()),
        });
        let Some(former) = self.muted_by_mut() else { return Vec::from_iter(next) };

        // No flush looks at a resolved alert, so the mute may have ended long before this look. If
        // the caller does not know when, we assume that the mute has not reached a new episode.
        let mut ended_at = observation.former_mute_until.or(new_start).unwrap_or(observation.at);

        // A silence is the same mute for as long as it has the same ID. All inhibitions look alike,
        // and so do all time intervals, so the next one may be another one.
        let mut is_interrupted = false;
        match former {
            MutedBy::Silence { until, .. } => ended_at = ended_at.min(*until),
            _ => is_interrupted = new_start.is_some_and(|start| ended_at <= start),
        }

        if let Some(mute) = &observation.mute
            && former.goes_on_as(mute)
            && !is_interrupted
        {
            if former.sign() != mute.sign() {
                *former = mute.clone().shortened();
            }
            return Vec::new();
        }

        let by = if next.is_none() { observation.withdrawn_by.clone() } else { Box::default() };
        let unmuted = Event { at: ended_at.min(observation.at), kind: EventKind::Unmuted { by } };
        match next {
            Some(next) if next.at <= unmuted.at => vec![next],
            next => [unmuted].into_iter().chain(next).collect(),
        }
    }

    /// Whether the alert is over.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.events[self.last(EventKind::is_state).unwrap_or_default()..]
            .first()
            .is_some_and(|event| matches!(event.kind, EventKind::Ended(_)))
    }

    /// What mutes the alert.
    #[must_use]
    pub fn muted_by(&self) -> Option<&MutedBy> {
        match &self.events[self.last(EventKind::is_of_mute)?].kind {
            EventKind::Muted(mute) => Some(mute),
            _ => None,
        }
    }

    /// The time of a new event about this silence: its start, or its last edit if it is known.
    #[must_use]
    pub fn muted_at(&self, silence: &Silence) -> Timestamp {
        match self.muted_by() {
            Some(MutedBy::Silence { id, .. }) if *id == silence.id => silence.updated_at,
            _ => silence.starts_at,
        }
    }

    fn muted_by_mut(&mut self) -> Option<&mut MutedBy> {
        let last = self.last(EventKind::is_of_mute)?;
        match &mut self.events[last].kind {
            EventKind::Muted(mute) => Some(mute),
            _ => None,
        }
    }

    fn last(&self, is: impl Fn(&EventKind) -> bool) -> Option<usize> {
        self.events.iter().rposition(|event| is(&event.kind))
    }

    fn push(&mut self, at: Timestamp, kind: EventKind) {
        let at = self.events.last().map_or(at, |last| at.max(last.at));
        self.insert(self.events.len(), Event { at, kind });
    }

    fn insert(&mut self, place: usize, event: Event) {
        let at = event.at;
        self.events.insert(place, event);

        if !self.days.is_empty() {
            self.days.add(at, self.tally(place));
        } else if KEPT < self.events.len() {
            self.days = self.counted();
        }
        if KEPT < self.events.len() {
            self.drop_events();
        }
    }

    /// The sum of what the alert is now. A look with the same sum has found nothing new.
    #[must_use]
    pub fn sum(&self) -> u32 {
        sum(self.has_ended(), self.muted_by().map(MutedBy::sign))
    }

    /// Each event in words. `receiver` is that of the alert's group.
    pub fn lines(&self, receiver: &str) -> impl Iterator<Item = TimelineLine> {
        let mut mute: Option<&MutedBy> = None;
        let mut fires = true;

        self.events.iter().enumerate().map(move |(place, Event { at, kind })| {
            let plain = |text: &str| TimelineLine::new(*at, text.to_owned());
            let withdrawal = |text: &str| TimelineLine { is_withdrawal: true, ..plain(text) };
            let meanwhile = |text: &str| match mute {
                Some(mute) => TimelineLine {
                    during: Some(mute.line(*at, "").text),
                    ..mute.line(*at, &format!("{text} while "))
                },
                None => plain(text),
            };
            let mut line = match kind {
                EventKind::Fired if place == 0 => plain("fired"),
                EventKind::Fired => meanwhile("fired again"),
                EventKind::Ended(EndCause::Missed) => {
                    TimelineLine { suffix: format!("; the outage {MISSED}"), ..meanwhile("ended") }
                }
                EventKind::Ended(cause) => {
                    TimelineLine { is_expiry: *cause == EndCause::Expired, ..meanwhile("ended") }
                }
                EventKind::Muted(mute) => {
                    TimelineLine { suffix: mute.comment(), ..mute.line(*at, "") }
                }
                EventKind::Unmuted { by } if !by.is_empty() => {
                    withdrawal(&format!("acknowledgement withdrawn by {by}"))
                }
                EventKind::Unmuted { .. }
                    if fires && mute.is_some_and(|by| by.is_withdrawn(*at)) =>
                {
                    withdrawal("acknowledgement withdrawn")
                }
                EventKind::Unmuted { .. } => {
                    plain(&format!("no longer {}", mute.map_or("muted", MutedBy::participle)))
                }
                EventKind::Notified(one) => plain(&one.text(receiver, &one.recipient.integration)),
            };

            match kind {
                EventKind::Muted(by) => mute = Some(by),
                EventKind::Unmuted { .. } => mute = None,
                EventKind::Fired | EventKind::Ended(_) => fires = *kind == EventKind::Fired,
                EventKind::Notified(_) => {}
            }
            if place == 0 && self.dropped != 0 {
                line.suffix += &format!("; {} later events are no longer known", self.dropped);
            }
            line
        })
    }
}

/// An event's text as people see it. The API keeps the word "ended", which programs may match.
#[must_use]
pub fn display_text(text: &str, is_expiry: bool) -> String {
    let end = if is_expiry { EXPIRED } else { "resolved" };
    text.strip_prefix("ended").map_or_else(|| text.to_owned(), |rest| format!("{end}{rest}"))
}

/// An event in words. `until` is apart, so that a page can show both times in one zone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TimelineLine {
    /// When the event happened.
    pub at: Timestamp,
    /// Such as `silenced by ann`.
    pub text: String,
    /// The end of the silence that the text names.
    pub until: Option<Timestamp>,
    /// The rest of the line, such as `: new disks`.
    pub suffix: String,
    /// The event is an end that the source has not posted.
    pub is_expiry: bool,
    /// The event is the early end of an acknowledgement.
    pub is_withdrawal: bool,
    /// The mute during which the alert has fired again or ended, such as `silenced by ann`.
    pub during: Option<String>,
}

impl TimelineLine {
    fn new(at: Timestamp, text: String) -> Self {
        Self { at, text, ..Self::default() }
    }
}

impl fmt::Display for TimelineLine {
    /// The line without `at`. An end has its day unless that is the day of `at`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        if let Some(until) = self.until {
            let day = |at: Timestamp| at.as_second().div_euclid(24 * 3600);
            let layout = if day(until) == day(self.at) { "%H:%M UTC" } else { "%F %H:%M UTC" };
            write!(f, " until {}", until.strftime(layout))?;
        }
        f.write_str(&self.suffix)
    }
}

/// See [`Timeline::sum`]. Not for storage: another build may have other sums.
#[must_use]
#[expect(clippy::cast_possible_truncation, reason = "half of a hash is enough")]
pub fn sum(has_ended: bool, mute: Option<MuteSign<'_>>) -> u32 {
    let mut hasher = DefaultHasher::new();
    (has_ended, mute).hash(&mut hasher);
    hasher.finish() as u32
}

impl EventKind {
    fn is_state(&self) -> bool {
        matches!(self, Self::Fired | Self::Ended(_))
    }

    fn is_of_mute(&self) -> bool {
        matches!(self, Self::Muted(_) | Self::Unmuted { .. })
    }
}

impl MutedBy {
    /// See [`MuteSign`].
    #[must_use]
    pub fn sign(&self) -> MuteSign<'_> {
        match self {
            Self::Silence { id, until, .. } => MuteSign::Silence(id, until.as_millisecond()),
            Self::During(_) | Self::Outside(_) => MuteSign::Hours,
            Self::Inhibition(_) => MuteSign::Inhibition,
        }
    }

    /// Whether the mute is an acknowledgement.
    #[must_use]
    pub fn is_acknowledgement(&self) -> bool {
        matches!(self, Self::Silence { is_acknowledgement: true, .. })
    }

    /// A silence that got another end is still the same mute; an alert with a new owner is not.
    #[must_use]
    pub fn goes_on_as(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Silence { id, by, .. }, Self::Silence { id: new_id, by: new_by, .. }) => {
                id == new_id && (!self.is_acknowledgement() || *by == shortened(new_by.clone()))
            }
            _ => self.sign() == other.sign(),
        }
    }

    /// The mute as a timeline keeps it.
    #[must_use]
    pub fn shortened(self) -> Self {
        match self {
            Self::Silence { id, by, until, comment, is_acknowledgement } => {
                let (by, comment) = (shortened(by), shortened(comment));
                Self::Silence { id, by, until, comment, is_acknowledgement }
            }
            Self::During(names) => Self::During(shortened(names)),
            Self::Outside(names) => Self::Outside(shortened(names)),
            Self::Inhibition(by) => Self::Inhibition(shortened(by)),
        }
    }

    /// Whether an acknowledgement that is over at `at` has ended early.
    fn is_withdrawn(&self, at: Timestamp) -> bool {
        matches!(self, Self::Silence { until, is_acknowledgement: true, .. } if at < *until)
    }

    pub(crate) fn participle(&self) -> &'static str {
        match self {
            Self::Silence { is_acknowledgement: true, .. } => "acknowledged",
            Self::Silence { .. } => "silenced",
            Self::During(_) | Self::Outside(_) => "muted",
            Self::Inhibition(_) => "inhibited",
        }
    }

    fn line(&self, at: Timestamp, prefix: &str) -> TimelineLine {
        let (cause, until) = match self {
            Self::Silence { by, until, .. } if by.is_empty() => (String::new(), Some(*until)),
            Self::Silence { by, until, .. } => (format!(" by {by}"), Some(*until)),
            Self::During(names) => (format!(" during {names}"), None),
            Self::Outside(names) => (format!(" outside {names}"), None),
            Self::Inhibition(by) => (format!(" by {by}"), None),
        };
        TimelineLine {
            until,
            ..TimelineLine::new(at, format!("{prefix}{}{cause}", self.participle()))
        }
    }

    fn comment(&self) -> String {
        match self {
            Self::Silence { comment, .. } if !comment.is_empty() => format!(": {comment}"),
            _ => String::new(),
        }
    }
}

impl From<&Silence> for MutedBy {
    fn from(silence: &Silence) -> Self {
        Self::Silence {
            id: silence.id.clone(),
            by: silence.created_by.clone(),
            until: silence.ends_at,
            comment: silence.reason().into(),
            is_acknowledgement: silence.is_acknowledgement(),
        }
    }
}

fn shortened(text: Box<str>) -> Box<str> {
    if text.len() <= TEXT_MAX_BYTES {
        return text;
    }
    format!("{}…", cut(&text, TEXT_MAX_BYTES - '…'.len_utf8())).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Minutes after ten o'clock.
    fn at(minute: i64) -> Timestamp {
        let ten: Timestamp = "2026-11-24T10:00:00Z".parse().unwrap();
        Timestamp::from_second(ten.as_second() + minute * 60).unwrap()
    }

    fn silence(id: &str, by: &str, until: i64) -> MutedBy {
        MutedBy::Silence {
            id: id.into(),
            by: by.into(),
            until: at(until),
            comment: "new disks".into(),
            is_acknowledgement: false,
        }
    }

    fn taken(id: &str, until: i64) -> Option<MutedBy> {
        let (id, by, until, comment) = (id.into(), "ann".into(), at(until), "".into());
        Some(MutedBy::Silence { id, by, until, comment, is_acknowledgement: true })
    }

    /// A look at an alert that fires since that minute.
    const ENDED: EventKind = EventKind::Ended(EndCause::Unknown);

    #[test]
    fn a_look_that_an_acknowledgement_has_overtaken_adds_only_its_messages() {
        let (id, by, comment) = ("1".into(), "ann".into(), "".into());
        let owner = MutedBy::Silence { id, by, until: at(60), comment, is_acknowledgement: true };
        let mut timeline = Timeline::default();
        timeline.note(fires(1, 0, None), []);
        timeline.note(fires(3, 0, Some(owner.clone())), []);

        let kind = EventKind::Notified(Notification::delivered("slack"));
        timeline.note(fires(2, 0, None), [Event { at: at(4), kind }]);
        assert_eq!(timeline.muted_by(), Some(&owner));
        assert_eq!(Vec::from_iter(timeline.notifications().map(|(at, _)| at)), [at(4)]);
    }

    fn fires(minute: i64, since: i64, mute: Option<MutedBy>) -> Observation {
        Observation {
            at: at(minute),
            fired_at: at(since),
            ended_at: None,
            mute,
            muted_at: at(minute),
            ..Observation::default()
        }
    }

    fn over(minute: i64, since: i64, mute: Option<MutedBy>) -> Observation {
        Observation { ended_at: Some(at(since)), ..fires(minute, 0, mute) }
    }

    fn notified(minute: i64, integration: &str, resolved: bool) -> Event {
        let message = Notification { resolved, ..Notification::delivered(integration) };
        Event { at: at(minute), kind: EventKind::Notified(message) }
    }

    /// The timeline after these looks, in words; each look is made twice.
    #[track_caller]
    fn check(looks: Vec<(Observation, Vec<Event>)>, expected: &[&str]) {
        let mut timeline = Timeline::default();
        for (observation, notified) in looks {
            timeline.note(observation.clone(), notified.clone());
            assert!(
                !timeline.note(observation, notified),
                "nothing is written twice: {timeline:?}"
            );
        }
        let line = |line: TimelineLine| format!("{} {line}", line.at.strftime("%H:%M"));
        assert_eq!(timeline.lines("ops").map(line).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn an_episode_is_told_from_start_to_end() {
        check(
            vec![
                (fires(1, 0, None), vec![notified(1, "slack", false), notified(2, "email", false)]),
                (fires(6, 0, None), vec![]),
                (fires(11, 0, None), vec![notified(11, "slack", false)]),
                (over(16, 12, None), vec![notified(16, "slack", true), notified(16, "jira", true)]),
                (over(21, 12, Some(silence("1", "ann", 60))), vec![notified(21, "slack", true)]),
            ],
            &[
                "10:00 fired",
                "10:01 notified ops by slack",
                "10:02 notified ops by email",
                "10:12 ended",
                "10:16 notified ops by slack: resolved",
                "10:21 silenced by ann until 11:00 UTC: new disks",
            ],
        );
    }

    #[test]
    fn an_end_under_a_silence_says_who_silenced_it() {
        let ann = || Some(silence("1", "ann", 120));
        check(
            vec![
                (fires(1, 0, None), vec![notified(1, "slack", false)]),
                (fires(6, 0, Some(silence("1", "ann", 60))), vec![]),
                (fires(11, 0, ann()), vec![]),
                (over(16, 12, ann()), vec![]),
                (fires(21, 20, ann()), vec![]),
                (fires(121, 20, None), vec![notified(121, "slack", false)]),
            ],
            &[
                "10:00 fired",
                "10:01 notified ops by slack",
                "10:06 silenced by ann until 12:00 UTC: new disks",
                "10:12 ended while silenced by ann until 12:00 UTC",
                "10:20 fired again while silenced by ann until 12:00 UTC",
                "12:00 no longer silenced",
                "12:01 notified ops by slack",
            ],
        );
    }

    #[test]
    fn an_alert_is_acknowledged_and_withdrawn() {
        check(
            vec![
                (fires(1, 0, taken("1", 480)), vec![]),
                (fires(6, 0, None), vec![]),
                (fires(11, 0, taken("2", 20)), vec![]),
                (fires(21, 0, None), vec![]),
                (fires(26, 0, taken("3", 480)), vec![]),
                // It counts as firing until it has been over for a while.
                (over(46, 31, None), vec![]),
            ],
            &[
                "10:00 fired",
                "10:01 acknowledged by ann until 18:00 UTC",
                "10:06 acknowledgement withdrawn",
                "10:11 acknowledged by ann until 10:20 UTC",
                "10:20 no longer acknowledged",
                "10:26 acknowledged by ann until 18:00 UTC",
                "10:31 ended while acknowledged by ann until 18:00 UTC",
                "10:46 no longer acknowledged",
            ],
        );
    }

    #[test]
    fn every_mute_has_its_words() {
        check(
            vec![
                (fires(1, 0, Some(silence("1", "", 24 * 60))), vec![]),
                (fires(2, 0, Some(silence("2", "bob", 30))), vec![]),
                (fires(3, 0, Some(MutedBy::During("nights, holidays".into()))), vec![]),
                (fires(4, 0, None), vec![]),
                (fires(5, 0, Some(MutedBy::Outside("office-hours".into()))), vec![]),
                (fires(5, 0, Some(MutedBy::During("nights".into()))), vec![]),
                (fires(6, 0, Some(MutedBy::Inhibition("HostDown".into()))), vec![]),
                (fires(7, 0, Some(MutedBy::Inhibition("SiteDown".into()))), vec![]),
                (over(8, 7, Some(MutedBy::Inhibition("SiteDown".into()))), vec![]),
                (over(9, 7, None), vec![]),
            ],
            &[
                "10:00 fired",
                "10:01 silenced until 2026-11-25 10:00 UTC: new disks",
                "10:02 silenced by bob until 10:30 UTC: new disks",
                "10:03 muted during nights, holidays",
                "10:04 no longer muted",
                "10:05 muted outside office-hours",
                "10:06 inhibited by HostDown",
                "10:07 ended while inhibited by HostDown",
                "10:09 no longer inhibited",
            ],
        );
    }

    #[test]
    fn an_alert_that_was_over_at_the_first_look_has_fired() {
        check(vec![(over(1, 1, None), vec![])], &["10:00 fired", "10:01 ended"]);
    }

    #[test]
    fn the_first_event_and_the_last_ones_are_kept() {
        let mut timeline = Timeline::default();
        for minute in (0..20).step_by(2) {
            timeline.note(fires(minute, minute, None), []);
            timeline.note(over(minute + 1, minute + 1, None), []);
        }
        let lines: Vec<_> = timeline.lines("ops").map(|line| line.to_string()).collect();
        assert_eq!(lines.len(), KEPT);
        assert_eq!(lines[0], "fired; 4 later events are no longer known");
        assert_eq!(timeline.events()[1].at, at(5));
    }

    #[test]
    fn a_week_counts_the_events_that_are_dropped_too() {
        let mut timeline = Timeline::default();
        for minute in (0..100).step_by(5) {
            timeline.note(fires(minute, minute, None), [notified(minute, "slack", false)]);
            timeline.note(over(minute + 2, minute + 2, None), []);
        }
        timeline.note(fires(100, 100, taken("1", 480)), []);
        let minutes = |count: u64| Duration::from_secs(count * 60);
        let all = Tally { fired: 21, firing: minutes(20 * 2 + 10), notified: 20, taken: 1 };
        assert_eq!(timeline.week(at(110), true), all);
        assert_eq!(timeline.week(at(110), false), Tally { firing: minutes(40), ..all });
        assert_eq!(timeline.week(at(7 * 24 * 60), false), Tally::default());
    }

    #[test]
    fn no_episode_is_counted_across_what_an_older_version_has_dropped() {
        let events = [(0, EventKind::Fired), (500, ENDED), (510, EventKind::Fired), (512, ENDED)];
        let timeline = Timeline::new(
            events.map(|(minute, kind)| Event { at: at(minute), kind }).into(),
            9,
            Days::default(),
        );
        assert_eq!(timeline.week(at(600), false).firing, Duration::from_secs(120));
    }

    #[test]
    fn long_texts_are_cut() {
        let mut timeline = Timeline::default();
        timeline.note(fires(0, 0, Some(MutedBy::Inhibition("é".repeat(51).into()))), []);
        assert_eq!(timeline.muted_by(), Some(&MutedBy::Inhibition(("é".repeat(48) + "…").into())));
    }

    fn mute() -> impl Strategy<Value = Option<MutedBy>> {
        prop_oneof![
            Just(None),
            (0..3u8, 0..2i64).prop_map(|(id, until)| Some(silence(&id.to_string(), "ann", until))),
            "[a-b]".prop_map(|names| Some(MutedBy::During(names.into()))),
            "[a-b]".prop_map(|names| Some(MutedBy::Outside(names.into()))),
            "[a-b]".prop_map(|alert| Some(MutedBy::Inhibition(alert.into()))),
        ]
    }

    proptest! {
        /// A look is skipped by its sum, and no event is written for what is known.
        #[test]
        fn a_timeline_says_what_the_last_look_found(
            looks in prop::collection::vec((any::<bool>(), mute(), 0..20u8), 1..40)
        ) {
            let mut timeline = Timeline::default();
            for ((has_ended, mute, integrations), minute) in looks.into_iter().zip(0..) {
                let observation = if has_ended { over(minute, minute, mute) } else { fires(minute, minute, mute) };
                let found = sum(has_ended, observation.mute.as_ref().map(MutedBy::sign));
                let messages = (0..integrations).map(|at| notified(minute, &at.to_string(), has_ended));
                timeline.note(observation.clone(), messages);
                prop_assert_eq!(timeline.sum(), found);
                prop_assert!(!timeline.note(observation, []));
                prop_assert!(timeline.events().len() <= KEPT + EPISODES_KEPT * (2 * 20 + 6) + 20);
                prop_assert!(timeline.events().is_sorted_by_key(|event| event.at));
                prop_assert_eq!(timeline.lines("ops").count(), timeline.events().len());
            }
        }
    }
}
