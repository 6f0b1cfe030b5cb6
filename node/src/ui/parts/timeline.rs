//! What happened to alerts: on the page of one alert, and as rows of the history.

use std::ops::Range;

use askama::Template;
use http::Response;
use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::time;
use tocsin_core::timeline::TimelineLine;
use tocsin_service::web::Body;

use super::frame::{Frame, page as answer};
use super::labels::{Chip, chips};
use super::when::When;
use crate::app::{App, HttpRequest};
use crate::engine::AlertTimeline;

/// What happened to an alert in one of its groups.
pub(crate) struct ShownTimeline {
    pub(crate) receiver: String,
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
    fn from(TimelineLine { at, text, until, suffix, is_expiry }: TimelineLine) -> Self {
        let text = tocsin_core::timeline::display_text(&text, is_expiry);
        Self { at: When::moment(at), text, until: until.map(When::moment), suffix }
    }
}

impl From<AlertTimeline> for ShownTimeline {
    fn from(timeline: AlertTimeline) -> Self {
        let mut lines: Vec<TimelineLine> = Vec::new();
        for line in timeline.timeline.lines(&timeline.receiver) {
            match lines.last_mut().and_then(|last| Some((joined(last, &line)?, last))) {
                Some((text, last)) => last.text = text,
                None => lines.push(line),
            }
        }

        let lines = lines.into_iter().map(ShownLine::from).collect();
        Self { lines, receiver: timeline.receiver.into() }
    }
}

/// One line for two integrations that got the same message within a minute.
fn joined(first: &TimelineLine, next: &TimelineLine) -> Option<String> {
    fn parts(line: &TimelineLine) -> Option<(&str, &str, &str)> {
        let text = line.text.strip_suffix(": resolved").unwrap_or(&line.text);
        let (whom, by) = text.rsplit_once(" by ").filter(|_| text.starts_with("notified "))?;
        Some((whom, by, &line.text[text.len()..]))
    }

    let (whom, by, end) = parts(first)?;
    let (_, also, _) = parts(next).filter(|next| (next.0, next.2) == (whom, end))?;
    (time::since(next.at, first.at).as_secs() < 60).then(|| format!("{whom} by {by}, {also}{end}"))
}

/// What happened to an alert, by receiver.
pub(crate) fn shown(mut timelines: Vec<AlertTimeline>) -> Vec<ShownTimeline> {
    timelines.sort_by(|a, b| (&a.receiver, &a.group_key).cmp(&(&b.receiver, &b.group_key)));
    timelines.into_iter().map(ShownTimeline::from).collect()
}

#[derive(Template)]
#[template(path = "ended.html", whitespace = "minimize")]
struct EndedPage {
    f: Frame,
    name: String,
    summary: String,
    labels: Vec<Chip>,
    timelines: Vec<ShownTimeline>,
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
    let name = name(labels, alert);
    let summary = timelines.last()?.timeline.summary().to_owned();
    let page =
        EndedPage { f, name, summary, labels: chips(labels.iter()), timelines: shown(timelines) };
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

/// The alerts to which something happened last, among those whose labels and receiver `wanted` accepts.
pub(crate) fn last_events(
    app: &App,
    now: Timestamp,
    places: Range<usize>,
    wanted: impl Fn(&Labels, &str) -> bool,
) -> Vec<LastEvent> {
    let found = app.engine.find_timelines(places.end, wanted);
    let found = found.iter().skip(places.start).filter_map(|key| app.engine.timeline(key));
    let event = |AlertTimeline { labels, receiver, timeline, .. }: AlertTimeline| {
        let line = timeline.lines(&receiver).last()?;
        let alert = labels.fingerprint();
        Some(LastEvent {
            when: When::distance(line.at, now),
            name: name(&labels, alert),
            chips: chips(labels.iter().filter(|(name, _)| *name != "alertname")),
            to: format!("alerts/{alert}"),
            receiver: receiver.into(),
            line: line.into(),
        })
    };
    found.filter_map(event).collect()
}

pub(crate) fn name(labels: &Labels, alert: Fingerprint) -> String {
    match labels.get("alertname") {
        "" => alert.to_string(),
        name => name.to_owned(),
    }
}
