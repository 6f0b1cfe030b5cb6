//! `/history`: the last notifications and their results. The same on every node.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use askama::Template;
use http::Response;
use jiff::Timestamp;
use tocsin_cluster::View;
use tocsin_core::history::{Attempt, FIRST_KEPT, History, Outcome};
use tocsin_core::log_key::LogKey;
use tocsin_core::nflog::integration_name;
use tocsin_service::web::Body;

use crate::app::{App, HttpRequest};
use crate::health::{called, cause};
use crate::ui::parts::frame::{Frame, page as answer};
use crate::ui::parts::group_state::view_of;
use crate::ui::parts::labels::{Chip, chips};
use crate::ui::parts::life::{LastEvent, last_events};
use crate::ui::parts::params::AlertsParams;
use crate::ui::parts::timeline::{Draft, Timeline};
use crate::ui::parts::when::{When, exact};

/// Attempts on the page.
const SHOWN_MAX: usize = 200;
/// Alerts on the page.
const ALERTS_MAX: usize = 50;

#[derive(Template)]
#[template(path = "history.html", whitespace = "minimize")]
struct HistoryPage {
    f: Frame,
    filter: String,
    /// Words that a label must contain, typed into the same field.
    text: String,
    mistake: String,
    receiver: String,
    receivers: Vec<String>,
    result: String,
    timeline: Timeline,
    attempts: Vec<ShownAttempt>,
    hidden: usize,
    last_events: Vec<LastEvent>,
}

/// An attempt.
pub(super) struct ShownAttempt {
    pub(super) at: Timestamp,
    pub(super) when: When,
    pub(super) chips: Vec<Chip>,
    pub(super) to: String,
    pub(super) receiver: String,
    pub(super) integration: String,
    pub(super) firing: u32,
    pub(super) resolved: u32,
    pub(super) reason: &'static str,
    pub(super) node: String,
    pub(super) result: &'static str,
    pub(super) text: String,
    /// Number of equal attempts in a row.
    pub(super) times: usize,
    /// Set for the last attempt of a group whose notifications still fail.
    pub(super) failing_since: Option<Timestamp>,
    /// Attempts just before this one that are not kept.
    pub(super) dropped: u32,
}

impl ShownAttempt {
    /// The CSS class of its result.
    pub(super) fn class(&self) -> &'static str {
        if self.failing_since.is_some() { "failed" } else { self.result }
    }

    pub(super) fn is_dry_run(&self) -> bool {
        self.text.starts_with(tocsin_core::history::DRY_RUN)
    }

    /// See [`ShownAttempt::failing_since`].
    pub(super) fn since(&self) -> Option<When> {
        self.failing_since.map(When::moment)
    }
}

fn shown(parts: &LogKey<'_>, attempt: &Attempt, view: &View, now: Timestamp) -> ShownAttempt {
    ShownAttempt {
        at: attempt.at,
        when: When::distance(attempt.at, now),
        chips: chips(parts.labels.iter()),
        to: view_of(&parts.labels, parts.receiver),
        receiver: parts.receiver.to_owned(),
        integration: integration_name(parts.integration, parts.index),
        firing: attempt.firing,
        resolved: attempt.resolved,
        reason: attempt.reason.as_str(),
        node: called(view, &attempt.node),
        result: match attempt.outcome {
            Outcome::Sent => "sent",
            Outcome::Retried => "retried",
            Outcome::Failed | Outcome::Dropped => "failed",
        },
        text: cause(&attempt.text),
        times: 1,
        failing_since: None,
        dropped: 0,
    }
}

/// Joins successive attempts that were retried for the same reason into one row.
fn folded(parts: &LogKey<'_>, history: &History, view: &View, now: Timestamp) -> Vec<ShownAttempt> {
    let mut rows: Vec<ShownAttempt> = Vec::new();
    for (place, attempt) in history.iter().enumerate() {
        let dropped = if place == FIRST_KEPT { history.dropped() } else { 0 };
        let next = ShownAttempt { dropped, ..shown(parts, attempt, view, now) };
        match rows.last_mut() {
            Some(last)
                if last.result == "retried"
                    && next.result == "retried"
                    && last.text == next.text =>
            {
                *last =
                    ShownAttempt { times: last.times + 1, dropped: last.dropped + dropped, ..next };
            }
            _ => rows.push(next),
        }
    }
    if let Some(last) = rows.last_mut() {
        last.failing_since = history.failing_since();
    }
    rows
}

/// The attempts of groups that pass `wanted`, the newest first.
pub(super) fn attempts(
    app: &App,
    now: Timestamp,
    wanted: impl Fn(&LogKey<'_>) -> bool,
) -> Vec<ShownAttempt> {
    let mut attempts = Vec::new();
    let view = app.engine.cluster().view();
    for (key, history) in app.engine.history().all() {
        let Some(parts) = LogKey::read(&key).filter(&wanted) else { continue };
        attempts.extend(folded(&parts, &history, &view, now));
    }
    attempts.sort_by_key(|attempt| std::cmp::Reverse(attempt.at));
    attempts
}

/// A lane of the timeline for each integration, failing ones first.
pub(super) fn lanes(attempts: &[ShownAttempt]) -> Vec<Draft> {
    let mut lanes: BTreeMap<(bool, String), Draft> = BTreeMap::new();
    let name = |one: &ShownAttempt| format!("{} {}", one.receiver, one.integration);
    let troubled: HashSet<String> =
        attempts.iter().filter(|one| one.result != "sent").map(name).collect();
    for one in attempts {
        let name = name(one);
        let key = (!troubled.contains(&name), name.clone());
        let lane = lanes.entry(key).or_insert_with(|| Draft::new(name));
        let words = format!("{}: {} firing, {} resolved", one.result, one.firing, one.resolved);
        lane.spans.extend(
            one.failing_since
                .map(|since| ("fires", since, one.at, format!("failing since {}", exact(since)))),
        );
        lane.points.push((one.result, one.at, words));
    }
    lanes.into_values().collect()
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let f = Frame::new(app, request, "history", "alerts silences log");
    let params = AlertsParams::read(request.query, app.engine.matcher_mode());
    let (receiver, result) = (request.query.last("receiver"), request.query.last("result"));
    let mut attempts = attempts(app, request.now, |parts| {
        (receiver.is_empty() || parts.receiver == receiver) && params.passes(&parts.labels)
    });
    attempts.retain(|attempt| result.is_empty() || attempt.result == result);
    let hidden = attempts.len().saturating_sub(SHOWN_MAX);
    attempts.truncate(SHOWN_MAX);
    // A result is that of a notification.
    let alerts = result.is_empty().then(|| {
        last_events(app, request.now, ALERTS_MAX, |labels, target| {
            (receiver.is_empty() || target == receiver) && params.passes(labels)
        })
    });
    let config = app.engine.config();
    answer(
        request,
        &HistoryPage {
            f,
            filter: params.filter(),
            text: params.words.join(" "),
            mistake: params.mistake(),
            receiver: receiver.to_owned(),
            receivers: config.receivers.iter().map(|receiver| receiver.name.to_string()).collect(),
            result: result.to_owned(),
            timeline: Timeline::draw("Notifications", lanes(&attempts), request.now),
            attempts,
            hidden,
            last_events: alerts.unwrap_or_default(),
        },
    )
}
