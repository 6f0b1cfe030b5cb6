//! Delivery attempts as rows, and as lanes of a chart.

use std::collections::{BTreeMap, HashSet};

use jiff::Timestamp;
use tocsin_cluster::View;
use tocsin_core::attempts::{Attempt, Attempts, FIRST_KEPT, Outcome};
use tocsin_core::log_key::LogKey;
use tocsin_core::nflog::integration_name;

use super::chart::{Draft, DraftBar};
use super::group_state::view_of;
use super::labels::{Chip, chips};
use super::when::{When, exact};
use crate::app::App;
use crate::health::{called, cause};

/// An attempt.
pub(crate) struct ShownAttempt {
    pub(crate) at: Timestamp,
    pub(crate) when: When,
    pub(crate) chips: Vec<Chip>,
    pub(crate) to: String,
    pub(crate) receiver: String,
    pub(crate) integration: String,
    pub(crate) firing: u32,
    pub(crate) resolved: u32,
    pub(crate) reason: &'static str,
    pub(crate) node: String,
    pub(crate) result: &'static str,
    pub(crate) is_dry_run: bool,
    pub(crate) text: String,
    /// Number of equal attempts in a row.
    pub(crate) times: usize,
    /// Set for the last attempt of a group whose notifications still fail.
    pub(crate) failing_since: Option<Timestamp>,
    /// Attempts just before this one that are not kept.
    pub(crate) dropped: u32,
}

impl ShownAttempt {
    /// The CSS class of its result.
    pub(crate) fn class(&self) -> &'static str {
        if self.failing_since.is_some() { "failed" } else { self.result }
    }

    /// See [`ShownAttempt::failing_since`].
    pub(crate) fn since(&self) -> Option<When> {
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
        is_dry_run: attempt.is_dry_run(),
        text: cause(&attempt.text),
        times: 1,
        failing_since: None,
        dropped: 0,
    }
}

/// Joins successive attempts that were retried for the same reason into one row.
fn folded(
    parts: &LogKey<'_>,
    attempts: &Attempts,
    view: &View,
    now: Timestamp,
) -> Vec<ShownAttempt> {
    let mut rows: Vec<ShownAttempt> = Vec::new();
    for (place, attempt) in attempts.iter().enumerate() {
        let dropped = if place == FIRST_KEPT { attempts.dropped() } else { 0 };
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
        last.failing_since = attempts.failing_since();
    }
    rows
}

/// Attempts store no name of a fallback, so the name is that of the running configuration.
pub(crate) fn fallback_name(app: &App, parts: &LogKey<'_>) -> Option<Box<str>> {
    parts.is_fallback().then(|| app.engine.fallback(parts.receiver))?
}

/// The `max` newest attempts of the groups that pass `wanted`. An empty `result` stands for all.
pub(crate) fn attempts(
    app: &App,
    now: Timestamp,
    (result, max): (&str, usize),
    wanted: impl Fn(&LogKey<'_>) -> bool,
) -> Vec<ShownAttempt> {
    let keep_newest = |attempts: &mut Vec<ShownAttempt>| {
        attempts.sort_by_key(|attempt| std::cmp::Reverse(attempt.at));
        attempts.truncate(max);
    };

    let mut attempts = Vec::new();
    let view = app.engine.cluster().view();
    for (key, stored) in app.engine.attempts().all() {
        let Some(parts) = LogKey::read(&key).filter(&wanted) else { continue };
        let mut rows = folded(&parts, &stored, &view, now);
        if let Some(name) = fallback_name(app, &parts) {
            let receiver = format!("{name} (for {})", parts.receiver);
            rows.iter_mut().for_each(|row| row.receiver.clone_from(&receiver));
        }

        let rows = rows.into_iter();

        attempts.extend(rows.filter(|row| result.is_empty() || row.result == result));
        if attempts.len() / 2 > max {
            keep_newest(&mut attempts);
        }
    }

    keep_newest(&mut attempts);
    attempts
}

/// A lane of the chart for each integration, failing ones first.
pub(crate) fn lanes(attempts: &[ShownAttempt]) -> Vec<Draft> {
    let mut lanes: BTreeMap<(bool, String), Draft> = BTreeMap::new();
    let name = |one: &ShownAttempt| format!("{} {}", one.receiver, one.integration);
    let troubled: HashSet<String> =
        attempts.iter().filter(|one| one.result != "sent").map(name).collect();
    for one in attempts {
        let name = name(one);
        let key = (!troubled.contains(&name), name.clone());
        let lane = lanes.entry(key).or_insert_with(|| Draft::new(name));
        let words = format!("{}: {} firing, {} resolved", one.result, one.firing, one.resolved);
        lane.spans.extend(one.failing_since.map(|begin| DraftBar {
            class: "fires",
            begin,
            end: one.at,
            title: format!("failing since {}", exact(begin)),
            to: String::new(),
        }));
        lane.points.push((one.result, one.at, words));
    }
    lanes.into_values().collect()
}
