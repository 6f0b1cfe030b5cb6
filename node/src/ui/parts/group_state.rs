//! State of a group: its route, its last notifications, its next check, the node that notifies.

use std::collections::HashSet;

use jiff::Timestamp;
use tocsin_core::label::{AlertHash, Labels};
use tocsin_core::matcher::{Matcher, Matchers};
use tocsin_core::mute::{opens_soon, out_of_hours};
use tocsin_core::nflog::{EntryKey, integration_name};
use tocsin_core::time;
use tocsin_go::regex::quote_meta;

use super::explanation::{GroupFacts, Sentence};
use super::labels::{Chip, chips};
use super::link;
use super::when::When;
use crate::app::App;
use crate::engine::{GroupView, UpcomingNotification};
use crate::health::{called, cause};

pub(crate) struct GroupState {
    pub(crate) chips: Vec<Chip>,
    pub(crate) receiver: String,
    /// Link to the alerts page with this group alone.
    pub(crate) to: String,
    pub(crate) route: u32,
    pub(crate) route_text: String,
    pub(crate) facts: GroupFacts,
    /// Why nobody is notified; empty after a notification.
    pub(crate) verdict: Vec<Sentence>,
    /// `notified`, `waiting`, `held` or `trouble`.
    pub(crate) kind: &'static str,
    pub(crate) due: Option<When>,
    /// The node that notifies.
    pub(crate) owner: String,
    pub(crate) integrations: Vec<IntegrationState>,
    pub(crate) firing: usize,
    pub(crate) suppressed: usize,
}

/// An integration of the group's receiver.
pub(crate) struct IntegrationState {
    pub(crate) name: String,
    pub(crate) notified: Option<When>,
    pub(crate) firing: usize,
    pub(crate) hashes: Vec<AlertHash>,
    /// Since when attempts fail, and why the last one did.
    pub(crate) trouble: Option<(When, String)>,
}

/// The last notification of a group to a receiver, in a word.
pub(crate) struct ReceiverState {
    pub(crate) receiver: String,
    /// `sent`, `failed` or `waiting`.
    pub(crate) kind: &'static str,
    /// Time of the last notification, if none fails.
    pub(crate) at: Option<When>,
    /// Shown in place of a time.
    pub(crate) text: &'static str,
    /// Link to the groups page with this group alone.
    pub(crate) to: String,
}

/// The text of a receiver that has heard nothing of a group.
pub(crate) const NOT_NOTIFIED: &str = "not notified";

/// As [`group_state`], but only what fits into a line of the alerts page.
pub(crate) fn receiver_state(
    app: &App,
    (key, receiver): (&str, &str),
    labels: &Labels,
    now: Timestamp,
) -> ReceiverState {
    let integrations = integrations(app, key, receiver, now);
    let last = integrations.iter().filter_map(|one| one.1).max();
    let (kind, text) = if integrations.is_empty() {
        ("waiting", "has no integrations")
    } else if integrations.iter().any(|(one, _)| one.trouble.is_some()) {
        ("failed", "is failing")
    } else if last.is_none() {
        ("waiting", NOT_NOTIFIED)
    } else {
        ("sent", "")
    };
    let (filter, name) = (filter_of(labels), quote_meta(receiver));
    ReceiverState {
        receiver: receiver.to_owned(),
        kind,
        at: last.filter(|_| text.is_empty()).map(|at| When::distance(at, now)),
        text,
        to: format!("groups{}", link::query([("filter", filter.as_str()), ("receiver", &name)])),
    }
}

pub(crate) fn group_state(app: &App, group: &GroupView, now: Timestamp) -> GroupState {
    let engine = &app.engine;
    let config = engine.config();
    let (mut firing, mut suppressed) = (0, 0);
    engine.each_group_alert(&group.alerts, &std::collections::HashMap::new(), |view| {
        firing += 1;
        suppressed += usize::from(view.is_suppressed());
    });
    let route = &group.route;
    let integrations = integrations(app, &group.key, &route.receiver, now);
    let last = integrations.iter().filter_map(|one| one.1).max();
    let repeat = last.map(|last| time::add(last, route.repeat_interval));
    let facts = GroupFacts {
        receiver: route.receiver.to_string(),
        has_integrations: !integrations.is_empty(),
        muted: out_of_hours(route, &config.intervals, now).map(|closed| {
            (closed.to_string(), opens_soon(route, &config.intervals, now).map(When::moment))
        }),
        failing: integrations
            .iter()
            .find_map(|(one, _)| Some((one.name.clone(), one.trouble.as_ref()?.0))),
        repeat: repeat.map(|at| When::distance(at.max(group.due.unwrap_or(now)), now)),
    };
    let (kind, verdict) = facts.of_group(firing > 0 && suppressed == firing);
    GroupState {
        chips: chips(group.labels().iter()),
        receiver: route.receiver.to_string(),
        to: view_of(group.labels(), &route.receiver),
        route: route.index.0,
        route_text: match route.key.trim_start_matches("{}/") {
            "{}" => "default".to_owned(),
            key => key.replace("}/{", "} → {"),
        },
        facts,
        verdict,
        kind,
        due: group.due.map(|due| When::distance(due, now)),
        owner: owner(app, &group.key),
        integrations: integrations.into_iter().map(|(one, _)| one).collect(),
        firing,
        suppressed,
    }
}

/// A receiver that is still to be notified.
pub(crate) struct DueReceiver {
    pub(crate) name: Box<str>,
    pub(crate) at: When,
    pub(crate) is_failing: bool,
}

/// The receivers of these notifications, the next one first.
pub(crate) fn upcoming(
    app: &App,
    mut upcoming: Vec<UpcomingNotification>,
    now: Timestamp,
) -> Vec<DueReceiver> {
    upcoming.sort_by_key(|one| one.at);
    let mut known = HashSet::new();
    upcoming.retain(|one| known.insert(one.receiver.clone()));

    let due = |one: UpcomingNotification| {
        let integrations = integrations(app, &one.group_key, &one.receiver, now);
        DueReceiver {
            name: one.receiver,
            at: When::distance(one.at, now),
            is_failing: integrations.iter().any(|(state, _)| state.trouble.is_some()),
        }
    };
    upcoming.into_iter().map(due).collect()
}

/// Link to the alerts page with one group alone, all states shown.
pub(crate) fn view_of(labels: &Labels, receiver: &str) -> String {
    let (filter, receiver) = (filter_of(labels), quote_meta(receiver));
    let all = [
        ("silenced", "true"),
        ("inhibited", "true"),
        ("muted", "true"),
        ("active", "true"),
        ("filter", &filter),
        ("receiver", &receiver),
    ];
    format!("alerts{}", link::query(all))
}

/// Labels as matchers.
fn filter_of(labels: &Labels) -> String {
    let matchers = labels.iter().map(|(name, value)| Matcher::equal(name, value));
    matchers.collect::<Matchers>().to_string()
}

/// The integrations of a receiver, each with the time of its last notification.
fn integrations(
    app: &App,
    key: &str,
    receiver: &str,
    now: Timestamp,
) -> Vec<(IntegrationState, Option<Timestamp>)> {
    let config = app.engine.config();
    let Some(known) = config.receivers.iter().find(|other| *other.name == *receiver) else {
        return Vec::new();
    };
    let read = |one: &crate::notify::Integration| {
        let index = u32::try_from(one.index).unwrap_or(u32::MAX);
        let key = EntryKey::new(key, receiver, one.kind, index);
        let logged = app.engine.log().get(&key);
        let history = app.engine.history().get(&key);
        let failed = history
            .and_then(|history| Some((history.failing_since()?, history.last()?.text.clone())));
        // While a receiver refuses connections, one group retries for all.
        let failing =
            || app.engine.history().latest(receiver, one)?.failing.map(|one| (one.since, one.why));
        let at = logged.as_ref().map(|logged| logged.entry.timestamp);
        let hashes = logged.map(|logged| logged.entry.firing).unwrap_or_default();
        let trouble = failed.or_else(|| at.is_none().then(failing).flatten());
        let integration = IntegrationState {
            name: integration_name(one.kind, index),
            notified: at.map(|at| When::distance(at, now)),
            firing: hashes.len(),
            hashes,
            trouble: trouble.map(|(since, why)| (When::moment(since), cause(&why))),
        };
        (integration, at)
    };
    known.integrations.iter().map(read).collect()
}

/// The name of the node that notifies for a group now.
fn owner(app: &App, key: &str) -> String {
    let cluster = app.engine.cluster();
    let (rank, view) = (cluster.rank(key.as_bytes()), cluster.view());
    match rank.better.first() {
        None => format!("{} (this node)", called(&view, &view.name)),
        Some(first) => {
            let member = view.members.iter().find(|member| member.node == *first);
            member.map_or_else(String::new, |member| called(&view, &member.name))
        }
    }
}
