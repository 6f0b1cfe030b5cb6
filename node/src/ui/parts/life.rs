//! What happened to alerts: on the page of one alert, and as rows of the history.

use askama::Template;
use http::Response;
use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::life::LifeLine;
use tocsin_service::web::Body;

use super::frame::{Frame, page as answer};
use super::labels::{Chip, chips};
use super::when::When;
use crate::app::{App, HttpRequest};
use crate::engine::AlertLife;

/// What happened to an alert in one of its groups.
pub(crate) struct ShownLife {
    pub(crate) receiver: String,
    pub(crate) lines: Vec<ShownLine>,
}

/// A [`LifeLine`] whose times the script can show in the reader's zone.
pub(crate) struct ShownLine {
    pub(crate) at: When,
    pub(crate) text: String,
    pub(crate) until: Option<When>,
    pub(crate) suffix: String,
}

impl From<LifeLine> for ShownLine {
    fn from(LifeLine { at, text, until, suffix }: LifeLine) -> Self {
        let text = tocsin_core::life::display_text(&text);
        Self { at: When::moment(at), text, until: until.map(When::moment), suffix }
    }
}

impl From<AlertLife> for ShownLife {
    fn from(life: AlertLife) -> Self {
        let lines = life.life.lines(&life.receiver).map(ShownLine::from).collect();
        Self { lines, receiver: life.receiver.into() }
    }
}

/// What happened to an alert, by receiver.
pub(crate) fn shown(mut lives: Vec<AlertLife>) -> Vec<ShownLife> {
    lives.sort_by(|a, b| (&a.receiver, &a.group_key).cmp(&(&b.receiver, &b.group_key)));
    lives.into_iter().map(ShownLife::from).collect()
}

#[derive(Template)]
#[template(path = "ended.html", whitespace = "minimize")]
struct EndedPage {
    f: Frame,
    name: String,
    labels: Vec<Chip>,
    lives: Vec<ShownLife>,
}

/// The page of an alert that does not fire; `None` if nothing is known of it.
pub(crate) fn ended(
    app: &App,
    request: &HttpRequest<'_>,
    alert: Fingerprint,
) -> Option<Response<Body>> {
    let f = Frame::new(app, request, "history", "alerts silences log");
    let lives = app.engine.lives_of(alert);
    let labels = &lives.last()?.labels;
    let name = name(labels, alert);
    let page = EndedPage { f, name, labels: chips(labels.iter()), lives: shown(lives) };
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
    max: usize,
    wanted: impl Fn(&Labels, &str) -> bool,
) -> Vec<LastEvent> {
    let found = app.engine.find_lives(max, wanted);
    let found = found.iter().filter_map(|key| app.engine.life(key));
    let event = |AlertLife { labels, receiver, life, .. }: AlertLife| {
        let line = life.lines(&receiver).last()?;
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
