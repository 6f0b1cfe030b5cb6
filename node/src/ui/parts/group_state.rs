//! The card of a group: its route, its marks, its next flush, and the node that notifies.

use std::collections::HashSet;

use jiff::Timestamp;
use tocsin_core::label::Labels;
use tocsin_core::matcher::{Matcher, Matchers};
use tocsin_go::regex::quote_meta;

use super::labels::{Chip, chips};
use super::link;
use super::marks::{self, Mark};
use super::when::When;
use crate::app::App;
use crate::engine::{Delivery, DeliveryState, GroupView, UpcomingNotification};
use crate::health::called;

pub(crate) struct GroupState {
    pub(crate) chips: Vec<Chip>,
    pub(crate) receiver: String,
    /// Link to the alerts page with this group alone.
    pub(crate) to: String,
    pub(crate) route: u32,
    pub(crate) route_text: String,
    pub(crate) marks: Vec<Mark>,
    pub(crate) repeat: Option<When>,
    pub(crate) due: Option<When>,
    /// The node that notifies.
    pub(crate) owner: String,
    pub(crate) integrations: Vec<Mark>,
    pub(crate) firing: usize,
    pub(crate) suppressed: usize,
}

impl GroupState {
    pub(crate) fn is_failing(&self) -> bool {
        self.marks.iter().any(|mark| mark.kind == "failed")
    }
}

/// Link to the groups page with one group alone.
pub(crate) fn card_of(labels: &Labels, receiver: &str) -> String {
    let filter = filter_of(labels);

    format!("groups{}", link::query([("filter", &*filter), ("receiver", &quote_meta(receiver))]))
}

/// `deliveries` are those of the whole group, or of one of its alerts.
pub(crate) fn group_state(
    app: &App,
    group: &GroupView,
    deliveries: &[Delivery],
    now: Timestamp,
) -> GroupState {
    let engine = &app.engine;
    let (mut firing, mut suppressed) = (0, 0);
    engine.each_group_alert(&group.alerts, &std::collections::HashMap::new(), |view| {
        firing += 1;
        suppressed += usize::from(view.is_suppressed());
    });

    let route = &group.route;
    let repeated = deliveries.iter().filter(|one| {
        one.fires && one.target.fallback.is_none() && matches!(one.state, DeliveryState::Delivered)
    });
    let repeat = repeated.filter_map(|one| one.target.repeats_at).min();

    GroupState {
        chips: chips(group.labels().iter()),
        receiver: route.receiver.to_string(),
        to: view_of(group.labels(), &route.receiver),
        route: route.index.0,
        route_text: match route.key.trim_start_matches("{}/") {
            "{}" => "default".to_owned(),
            key => key.replace("}/{", "} → {"),
        },
        marks: marks::of_receivers(engine, deliveries),
        repeat: repeat.map(|at| When::distance(at.max(group.due.unwrap_or(now)), now)),
        due: group.due.map(|due| When::distance(due, now)),
        owner: owner(app, &group.key),
        integrations: marks::of_integrations(engine, deliveries),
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
    mut upcoming: Vec<UpcomingNotification>,
    now: Timestamp,
) -> Vec<DueReceiver> {
    upcoming.sort_by_key(|one| one.at);
    let mut known = HashSet::new();
    upcoming.retain(|one| known.insert(one.receiver.clone()));

    let due = |one: UpcomingNotification| DueReceiver {
        name: one.receiver,
        at: When::distance(one.at, now),
        is_failing: one.is_failing,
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
