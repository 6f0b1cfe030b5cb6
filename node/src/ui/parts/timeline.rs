//! What happened to alerts: on the page of one alert, and as rows of the history.

use std::collections::BTreeSet;
use std::ops::Range;

use askama::Template;
use http::Response;
use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::time;
use tocsin_core::timeline::{EXPIRED, Event, EventKind, MutedBy, Notification, TimelineLine};
use tocsin_service::web::Body;

use super::frame::{Frame, page as answer};
use super::labels::{Chip, chips};
use super::marks::{self, ShownPhrase};
use super::place;
use super::when::When;
use crate::app::{App, HttpRequest};
use crate::engine::{AlertTimeline, TimelineCandidate};

/// What happened to an alert in all its groups.
pub(crate) struct ShownTimeline {
    /// The newest first.
    pub(crate) episodes: Vec<ShownEpisode>,
    /// Episodes that began this week.
    fired: u32,
}

/// One time from firing to resolved as a line, which unfolds to its events.
pub(crate) struct ShownEpisode {
    /// Lets a live update keep the right episode unfolded.
    pub(crate) key: String,
    pub(crate) start: When,
    /// Such as `Fired for 11 min; notified chat, pager; acknowledged by ann`.
    pub(crate) text: String,
    /// The newest first.
    pub(crate) lines: Vec<ShownLine>,
}

/// A [`TimelineLine`] whose times the script can show in the reader's zone.
pub(crate) struct ShownLine {
    pub(crate) at: When,
    pub(crate) text: String,
    pub(crate) until: Option<When>,
    pub(crate) suffix: String,
}

impl From<TimelineLine> for ShownLine {
    fn from(TimelineLine { at, text, until, suffix, is_expiry, .. }: TimelineLine) -> Self {
        let text = tocsin_core::timeline::display_text(&text, is_expiry);
        Self { at: When::moment(at), text, until: until.map(When::moment), suffix }
    }
}

impl ShownTimeline {
    pub(crate) fn new(mut timelines: Vec<AlertTimeline>, now: Timestamp) -> Self {
        // The oldest timeline knows best whether the alert has "fired" or "fired again".
        timelines.sort_by_cached_key(|one| {
            let start = one.timeline.events().first().map(|event| event.at);
            (start, one.receiver.clone(), one.group_key.clone())
        });

        let mut all = Vec::from_iter(timelines.iter().enumerate().flat_map(entries));
        all.sort_by_key(|entry| entry.line.at);

        let mut all = distinct(all);
        if let Some(first) = all.first_mut()
            && timelines.iter().any(|one| one.timeline.dropped() > 0)
        {
            first.line.suffix += "; some later events are no longer known";
        }

        let has_gap = timelines.iter().any(|one| one.timeline.has_gap());
        let episodes = all.chunk_by(|_, next| next.role != Role::Start).enumerate();
        let mut episodes = Vec::from_iter(episodes.map(|(index, entries)| ShownEpisode {
            key: format!("{index}-{}", entries[0].line.at),
            start: When::recent(entries[0].line.at, now),
            text: match index == 0 && has_gap {
                true => "Fired; the next episodes are no longer known".to_owned(),
                false => episode_text(entries),
            },
            lines: entries.iter().rev().map(|entry| entry.line.clone().into()).collect(),
        }));
        episodes.reverse();

        let fired = timelines.iter().map(|one| one.timeline.week(now, false).fired).max();
        Self { episodes, fired: fired.unwrap_or_default() }
    }

    pub(crate) fn frequency(&self) -> String {
        match self.fired {
            0 => String::new(),
            1 => "Fired once this week.".to_owned(),
            times => format!("Fired {times} times this week."),
        }
    }
}

fn episode_text(entries: &[Entry]) -> String {
    let start = &entries[0].line;
    let end = entries.iter().find(|entry| entry.role == Role::End).map(|entry| &entry.line);
    let length = end.map(|end| format!(" for {}", time::span(time::since(end.at, start.at))));

    let mut receivers = BTreeSet::new();
    let mut mutes = Vec::from_iter(start.during.as_deref());
    for entry in entries {
        match &entry.role {
            Role::Page(receiver) => _ = receivers.insert(&**receiver),
            Role::Withdrawal => mutes.push(&entry.line.text),
            Role::Mute if !mutes.contains(&&*entry.line.text) => mutes.push(&entry.line.text),
            _ => {}
        }
    }

    let mut clauses = vec![format!("Fired{}", length.unwrap_or_default())];
    if !receivers.is_empty() {
        clauses.push(format!("notified {}", Vec::from_iter(receivers).join(", ")));
    }
    clauses.extend(mutes.into_iter().map(str::to_owned));
    clauses.extend(end.filter(|end| end.is_expiry).map(|_| EXPIRED.to_owned()));
    clauses.join("; ")
}

/// What an event adds to the line of its episode.
#[derive(PartialEq, Eq)]
enum Role {
    Start,
    End,
    /// A firing notification to this receiver.
    Page(String),
    Mute,
    Withdrawal,
    Detail,
}

impl Role {
    fn of(event: &EventKind, line: &TimelineLine, receiver: &str) -> Self {
        match event {
            EventKind::Fired => Self::Start,
            EventKind::Ended(_) => Self::End,
            EventKind::Muted(_) => Self::Mute,
            EventKind::Unmuted { .. } if line.is_withdrawal => Self::Withdrawal,
            EventKind::Notified(message) if !message.resolved => {
                Self::Page(message.recipient.in_words(receiver) + message.outcome.remark())
            }
            EventKind::Notified(_) | EventKind::Unmuted { .. } => Self::Detail,
        }
    }
}

/// An event, with the numbers of the groups that have recorded the event.
struct Entry {
    line: TimelineLine,
    role: Role,
    topic: Topic,
    /// Equal for one event in all groups, although the groups may record different times.
    fact: String,
    groups: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Topic {
    State,
    Mute,
    /// Notifications and time intervals, which concern only the group with this number.
    Group(usize),
}

/// The events of one group, oldest first.
fn entries((group, stored): (usize, &AlertTimeline)) -> Vec<Entry> {
    let AlertTimeline { timeline, receiver, .. } = stored;
    let mut entries: Vec<Entry> = Vec::new();
    let mut is_interval = false;
    // The last line's first event, and the integrations that share the line.
    let mut shared: Option<(&Event, String)> = None;

    for (event, mut line) in timeline.events().iter().zip(timeline.lines(receiver)) {
        if let (Some((first, integrations)), Some(last)) = (&mut shared, entries.last_mut())
            && let Some(message) = same_message(first, event)
        {
            *integrations += &format!(", {}", message.recipient.integration);
            last.line.text = message.text(receiver, integrations);
            continue;
        }
        shared = event.notification().map(|one| (event, one.recipient.integration.to_string()));

        if let EventKind::Muted(mute) = &event.kind {
            is_interval = matches!(mute, MutedBy::During(_) | MutedBy::Outside(_));
        }
        if entries.is_empty() {
            // The number of dropped events holds only for this group.
            line.suffix.clear();
        }

        let (topic, fact) = match event.kind {
            EventKind::Fired => (Topic::State, "fired".to_owned()),
            EventKind::Ended(_) => (Topic::State, "ended".to_owned()),
            EventKind::Notified(_) => (Topic::Group(group), String::new()),
            _ if is_interval => {
                line.suffix = format!(" for {receiver}");
                (Topic::Group(group), String::new())
            }
            _ => (Topic::Mute, line.text.clone()),
        };

        let role = Role::of(&event.kind, &line, receiver);
        entries.push(Entry { line, role, topic, fact, groups: vec![group] });
    }
    entries
}

/// Drops each event that repeats another group's latest or simultaneous event of the same topic.
fn distinct(entries: Vec<Entry>) -> Vec<Entry> {
    let mut kept: Vec<Entry> = Vec::new();

    for entry in entries {
        let earlier = kept.iter_mut().rev().filter(|one| one.topic == entry.topic).enumerate();
        let same = earlier
            .take_while(|(age, one)| *age == 0 || one.line.at == entry.line.at)
            .find(|(_, one)| one.fact == entry.fact && !one.groups.contains(&entry.groups[0]));

        match same {
            Some((_, same)) => same.groups.extend(entry.groups),
            None => kept.push(entry),
        }
    }
    kept
}

/// The message of `next`, if another integration of the receiver got the same within a minute.
fn same_message<'a>(first: &Event, next: &'a Event) -> Option<&'a Notification> {
    let kind = |one: &Notification| (one.recipient.fallback.clone(), one.outcome, one.resolved);
    let is_close = time::since(next.at, first.at).as_secs() < 60;

    next.notification().filter(|one| is_close && first.notification().map(kind) == Some(kind(one)))
}

#[derive(Template)]
#[template(path = "ended.html", whitespace = "minimize")]
struct EndedPage {
    f: Frame,
    name: String,
    summary: String,
    labels: Vec<Chip>,
    alert: Fingerprint,
    /// Whether the visitor may silence the alert.
    is_permitted: bool,
    answer: ShownPhrase,
    timeline: ShownTimeline,
}

/// The page of an alert that does not fire; `None` if nothing is known of it.
pub(crate) fn ended(
    app: &App,
    request: &HttpRequest<'_>,
    alert: Fingerprint,
) -> Option<Response<Body>> {
    let f = Frame::new(app, request, "history", "alerts silences log");
    let timelines = app.engine.timelines_of(alert);
    let labels = &timelines.last()?.labels;

    let latest =
        timelines.iter().max_by_key(|one| one.timeline.events().last().map(|last| last.at));
    let page = EndedPage {
        f,
        name: name(labels, alert),
        summary: latest?.timeline.summary().to_owned(),
        labels: ranked_chips(latest?),
        alert,
        is_permitted: request.actor.responds_to(labels),
        answer: marks::summary(&app.engine, &app.engine.deliveries_of(alert)),
        timeline: ShownTimeline::new(timelines, request.now),
    };
    Some(answer(request, &page))
}

/// An alert of the history with the last that happened to it.
pub(crate) struct LastEvent {
    pub(crate) when: When,
    pub(crate) name: String,
    pub(crate) chips: Vec<Chip>,
    pub(crate) to: String,
    pub(crate) receiver: String,
    pub(crate) line: ShownLine,
}

/// The alerts to which something happened last, among those that `wanted` accepts.
pub(crate) fn last_events(
    app: &App,
    now: Timestamp,
    places: Range<usize>,
    wanted: impl Fn(&TimelineCandidate<'_>) -> bool,
) -> Vec<LastEvent> {
    let found = app.engine.find_timelines(places.end, wanted);
    let found = found.iter().skip(places.start).filter_map(|key| app.engine.timeline(key));
    let event = |stored: AlertTimeline| {
        let chips = ranked_chips(&stored);
        let AlertTimeline { labels, receiver, timeline, .. } = stored;

        let line = timeline.lines(&receiver).last()?;
        let alert = labels.fingerprint();
        Some(LastEvent {
            when: When::distance(line.at, now),
            name: name(&labels, alert),
            chips,
            to: format!("alerts/{alert}"),
            receiver: receiver.into(),
            line: line.into(),
        })
    };
    found.filter_map(event).collect()
}

fn ranked_chips(stored: &AlertTimeline) -> Vec<Chip> {
    let labels = place::of_stored(stored).sorted().into_iter();
    chips(labels.filter(|(name, _)| *name != "alertname"))
}

pub(crate) fn name(labels: &Labels, alert: Fingerprint) -> String {
    match labels.get("alertname") {
        "" => alert.to_string(),
        name => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use tocsin_core::report::Days;
    use tocsin_core::timeline::{EndCause, Timeline};

    use super::*;

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    fn group(receiver: &str, events: &[(i64, &str)]) -> AlertTimeline {
        let event = |(minute, word): &(i64, &str)| Event {
            at: at(*minute),
            kind: match *word {
                "fire" => EventKind::Fired,
                "end" => EventKind::Ended(EndCause::Resolved),
                "inhibit" => EventKind::Muted(MutedBy::Inhibition("NodeDown".into())),
                "night" => EventKind::Muted(MutedBy::During("night".into())),
                "unmute" => EventKind::Unmuted { by: "".into() },
                "backup" => {
                    let mut message = Notification::delivered("sns");
                    message.recipient.fallback = Some("backup".into());
                    EventKind::Notified(message)
                }
                name => EventKind::Notified(Notification::delivered(name)),
            },
        };

        AlertTimeline {
            labels: Labels::default(),
            receiver: receiver.into(),
            group_key: String::new(),
            group_labels: Labels::default(),
            timeline: Timeline::new(events.iter().map(event).collect(), 0, Days::default()),
        }
    }

    #[track_caller]
    fn check(chat: &[(i64, &str)], pager: &[(i64, &str)], expected: &[&str]) {
        let shown = ShownTimeline::new(vec![group("pager", pager), group("chat", chat)], at(60));
        let lines = shown.episodes.into_iter().flat_map(|episode| episode.lines);
        let texts = Vec::from_iter(lines.map(|line| line.text + &line.suffix));
        assert_eq!(texts, expected);
    }

    #[test]
    fn an_event_of_two_groups_is_one_line() {
        check(
            &[(0, "fire"), (1, "slack"), (1, "email"), (5, "inhibit")],
            &[(0, "fire"), (2, "sns"), (7, "inhibit")],
            &[
                "inhibited by NodeDown",
                "notified pager by sns",
                "notified chat by slack, email",
                "fired",
            ],
        );
    }

    #[test]
    fn each_episode_is_listed_once() {
        let both = [(0, "fire"), (5, "end"), (5, "fire"), (9, "end")];
        let expected = ["resolved", "fired again", "resolved", "fired"];

        check(&both, &both, &expected);
        check(&[(0, "fire"), (9, "end")], &both, &expected);
        check(&[(5, "fire"), (9, "end")], &both, &expected);
    }

    #[test]
    fn an_episode_is_summarised_in_one_line() {
        let chat = [(0, "fire"), (1, "slack"), (3, "inhibit"), (5, "end"), (9, "fire")];
        let pager = [(0, "fire"), (2, "backup"), (5, "end")];
        let shown = ShownTimeline::new(vec![group("chat", &chat), group("pager", &pager)], at(60));

        let texts = Vec::from_iter(shown.episodes.into_iter().map(|episode| episode.text));
        let first = "Fired for 5 min; notified backup (fallback of pager), chat; \
            inhibited by NodeDown";
        assert_eq!(texts, ["Fired; inhibited by NodeDown", first]);
    }

    #[test]
    fn a_time_interval_names_its_receiver() {
        check(
            &[(0, "fire")],
            &[(0, "fire"), (1, "night"), (9, "unmute")],
            &["no longer muted for pager", "muted during night for pager", "fired"],
        );
    }
}
