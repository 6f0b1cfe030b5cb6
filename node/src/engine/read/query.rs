//! Queries of the API and the pages: alerts and groups, filtered, with their status now.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use jiff::Timestamp;
use tocsin_core::group::{Group, GroupId, GroupLabels};
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::{MatchOp, Matcher};
use tocsin_core::message_id::group_sum;
use tocsin_core::mute::out_of_hours;
use tocsin_core::resolution::{self, IngestCoverage};
use tocsin_core::route::{Route, RouteRef, Routes};
use tocsin_go::regex::Regex;

use crate::engine::active::ActiveConfig;
use crate::engine::state::Shared;
use crate::engine::tables::alerts::AlertRef;
use crate::engine::tables::order;
use crate::message::Kv;

/// Which firing alerts are wanted; by default all.
#[derive(Debug, Clone)]
pub struct AlertQuery {
    /// All must hold, see [`Matcher::filters`].
    pub matchers: Vec<Matcher>,
    /// The name of a receiver of the alert.
    pub receiver: Option<Regex>,
    /// All must match the labels of a receiver of the alert.
    pub receiver_matchers: Vec<Matcher>,
    /// Also those that are neither silenced nor inhibited.
    pub active: bool,
    /// Also those that a silence matches.
    pub silenced: bool,
    /// Also those that another alert inhibits.
    pub inhibited: bool,
}

impl Default for AlertQuery {
    fn default() -> Self {
        Self {
            matchers: Vec::new(),
            receiver: None,
            receiver_matchers: Vec::new(),
            active: true,
            silenced: true,
            inhibited: true,
        }
    }
}

impl AlertQuery {
    /// The labels that every wanted alert has.
    fn required_labels(&self) -> Vec<(&str, &str)> {
        let equal = self.matchers.iter().filter(|one| one.op() == MatchOp::Equal);

        equal.map(|one| (one.name(), one.value())).filter(|(_, value)| !value.is_empty()).collect()
    }
}

/// Which groups are wanted.
#[derive(Debug, Clone)]
pub struct GroupQuery {
    /// Which of their alerts; a group without any is left out.
    pub alerts: AlertQuery,
    /// Also groups that a time interval mutes.
    pub muted: bool,
}

impl Default for GroupQuery {
    fn default() -> Self {
        Self { alerts: AlertQuery::default(), muted: true }
    }
}

/// An alert with its status, for as long as the table is locked: copy what slow work needs.
#[derive(Clone, Copy)]
pub struct AlertView<'a> {
    /// The alert.
    pub alert: AlertRef<'a>,
    /// The names of its receivers in the order of the routes, one for each route.
    pub receivers: &'a [&'a str],
    /// The active silences that match it.
    pub silenced_by: &'a [Box<str>],
    /// The alert that inhibits it.
    pub inhibited_by: Option<Fingerprint>,
}

impl AlertView<'_> {
    /// Whether it is silenced or inhibited.
    #[must_use]
    pub fn is_suppressed(&self) -> bool {
        !self.silenced_by.is_empty() || self.inhibited_by.is_some()
    }
}

/// A group.
#[derive(Debug, Clone)]
pub struct GroupView {
    pub(crate) id: GroupId,
    labels: GroupLabels,
    read_labels: OnceLock<Arc<Labels>>,
    /// Its route, which names its receiver.
    pub route: RouteRef,
    /// The labels of its route, rendered for its alerts.
    pub route_labels: Kv,
    /// The time intervals that mute it now.
    pub muted_by: Vec<String>,
    /// Its alerts, in the order of notifications; read them with [`crate::engine::Handle::each_group_alert`].
    pub alerts: Vec<Fingerprint>,
    /// Its key in the notification log.
    pub key: Arc<str>,
    /// When its next flush is due.
    pub due: Option<Timestamp>,
}

impl GroupView {
    /// Its labels, which are read on first use.
    pub fn labels(&self) -> &Arc<Labels> {
        self.read_labels.get_or_init(|| self.labels.read(&self.key))
    }

    /// Sorts groups by labels, then by receiver.
    pub fn sort(groups: &mut [Self]) {
        let mut key = Vec::new();
        groups.sort_by_cached_key(|group| {
            key.clear();
            order::push_labels(&mut key, group.labels().iter());
            order::push_text(&mut key, Some(&group.route.receiver));
            key.clone()
        });
    }

    /// Whether an alert may be in several of the groups of one query.
    #[must_use]
    pub fn may_share_alerts(groups: &[Self]) -> bool {
        groups.first().is_some_and(|group| group.route.routes.has_continue())
    }

    /// See [`group_sum`].
    #[must_use]
    pub fn sum(&self) -> u64 {
        group_sum(&self.key, &self.route.receiver)
    }
}

/// The groups that a query wants.
#[derive(Debug, Clone, Default)]
pub struct GroupsView {
    /// By labels, then by receiver.
    pub groups: Vec<GroupView>,
    /// For each alert the names of its groups' receivers, sorted, one for each group. Empty if no route has `continue`:
    /// then an alert's only receiver is that of its group.
    pub receivers: HashMap<Fingerprint, Vec<Box<str>>>,
}

/// What is the same for all alerts of a query.
struct QueryContext<'a> {
    shared: &'a Shared,
    active: &'a ActiveConfig,
    now: Timestamp,
    coverage: IngestCoverage,
}

impl<'a> QueryContext<'a> {
    fn new(shared: &'a Shared, active: &'a ActiveConfig) -> Self {
        Self { shared, active, now: shared.clock.now(), coverage: shared.coverage() }
    }

    fn fires(&self, alert: &AlertRef<'_>) -> bool {
        !resolution::has_ended(&alert.times(), &self.coverage, self.now)
    }

    fn silenced_by(&self, alert: &AlertRef<'_>) -> Vec<Box<str>> {
        self.shared.tables.silences.silenced_by(alert.fingerprint(), alert, self.now)
    }

    /// Whether an alert fires, passes the matchers, and has a status that is wanted.
    fn wants(&self, query: &AlertQuery, alert: &AlertRef<'_>) -> bool {
        if !self.fires(alert) || !query.matchers.iter().all(|one| one.filters(alert)) {
            return false;
        }
        if query.active && query.silenced && query.inhibited {
            return true;
        }
        let silenced = !self.silenced_by(alert).is_empty();
        let inhibited = alert.inhibited_by(self.now, &self.coverage).is_some();
        let active = !silenced && !inhibited;
        (query.active || !active)
            && (query.silenced || !silenced)
            && (query.inhibited || !inhibited)
    }

    /// For each route, by its index, whether its receiver is wanted; `None` if all are.
    fn wanted_routes(&self, query: &AlertQuery, routes: &Routes) -> Option<Vec<bool>> {
        if query.receiver.is_none() && query.receiver_matchers.is_empty() {
            return None;
        }
        let labels = |name: &str| {
            let known =
                self.active.config.receivers.iter().find(|receiver| *receiver.name == *name);
            known.map_or_default(|receiver| receiver.labels.clone())
        };
        let wanted = |route: &Route| {
            query.receiver.as_ref().is_none_or(|regex| regex.is_match(&route.receiver))
                && query.receiver_matchers.iter().all(|one| one.filters(&labels(&route.receiver)))
        };
        Some(routes.iter().map(|(_, route)| wanted(route)).collect())
    }
}

fn leads_to(routes: &Routes, wanted: &[bool], alert: &AlertRef<'_>) -> bool {
    let wanted = |index: u32| wanted.get(index as usize).copied().unwrap_or(false);
    routes.matching(alert).into_iter().any(|index| wanted(index.0))
}

/// See [`crate::engine::Handle::find_alerts`].
pub(in crate::engine) fn alerts(shared: &Shared, query: &AlertQuery) -> Vec<Fingerprint> {
    let active = shared.active.load_full();
    let context = QueryContext::new(shared, &active);
    let routes = context.wanted_routes(query, active.routes());
    let mut found = Vec::new();
    shared.tables.alerts.scan_having(&query.required_labels(), |alert| {
        let leads = |wanted: &Vec<bool>| leads_to(active.routes(), wanted, &alert);
        if context.wants(query, &alert) && routes.as_ref().is_none_or(leads) {
            found.push(alert.fingerprint());
        }
    });
    found.sort_unstable();
    found
}

/// See [`crate::engine::Handle::each_alert`] and [`crate::engine::Handle::each_group_alert`].
pub(in crate::engine) fn each(
    shared: &Shared,
    alerts: &[Fingerprint],
    receivers: Option<&HashMap<Fingerprint, Vec<Box<str>>>>,
    visit: &mut dyn FnMut(&AlertView<'_>),
) {
    let active = shared.active.load_full();
    let context = QueryContext::new(shared, &active);
    let routes = active.routes();
    let mut names: Vec<&str> = Vec::new();
    shared.tables.alerts.each(alerts, |alert| {
        if !context.fires(&alert) {
            return;
        }
        names.clear();
        match receivers.and_then(|receivers| receivers.get(&alert.fingerprint())) {
            Some(known) => names.extend(known.iter().map(AsRef::as_ref)),
            None => {
                let matching = routes.matching(&alert).into_iter();
                names.extend(matching.filter_map(|index| Some(&*routes.get(index)?.receiver)));
            }
        }
        let silenced_by = context.silenced_by(&alert);
        visit(&AlertView {
            alert,
            receivers: &names,
            silenced_by: &silenced_by,
            inhibited_by: alert.inhibited_by(context.now, &context.coverage),
        });
    });
}

/// See [`crate::engine::Handle::each_wanted`].
pub(in crate::engine) fn each_wanted(
    shared: &Shared,
    query: &AlertQuery,
    alerts: &[Fingerprint],
    visit: &mut dyn FnMut(&AlertView<'_>),
) {
    let active = shared.active.load_full();
    let context = QueryContext::new(shared, &active);
    shared.tables.alerts.each(alerts, |alert| {
        if context.wants(query, &alert) {
            visit(&AlertView {
                alert,
                receivers: &[],
                silenced_by: &context.silenced_by(&alert),
                inhibited_by: alert.inhibited_by(context.now, &context.coverage),
            });
        }
    });
}

/// See [`crate::engine::Handle::group_members`].
pub(in crate::engine) fn members(shared: &Shared, query: &GroupQuery) -> Vec<GroupView> {
    let active = shared.active.load_full();
    let mut groups = all_groups(shared, &QueryContext::new(shared, &active), query);
    groups.retain(|group| query.muted || group.muted_by.is_empty());
    groups
}

/// The groups whose routes may have wanted alerts, with all their members; both in no order. It
/// only copies, because flushes wait for the lock.
fn all_groups(shared: &Shared, context: &QueryContext<'_>, query: &GroupQuery) -> Vec<GroupView> {
    let mut muted_by: HashMap<u32, Vec<String>> = HashMap::new();
    shared.dispatch.read(|groups| {
        let wanted = context.wanted_routes(&query.alerts, groups.routes());
        let labels = query.alerts.required_labels();
        let reachable = (!labels.is_empty()).then(|| groups.routes().reachable_with(&labels));
        let is_wanted = |group: &Group| {
            let has = |routes: &Vec<bool>| routes.get(group.route.0 as usize) == Some(&true);
            wanted.as_ref().is_none_or(has) && reachable.as_ref().is_none_or(has)
        };

        let mut views = Vec::new();
        for group in groups.iter().filter(|group| is_wanted(group)) {
            let Some(route) = RouteRef::new(groups.routes(), group.route) else { continue };
            let muted_by = muted_by.entry(group.route.0).or_insert_with(|| {
                let closed = out_of_hours(&route, &context.active.config.intervals, context.now);
                closed.map_or_default(|closed| closed.by)
            });
            views.push(view(group, route, muted_by.clone()));
        }
        views
    })
}

/// See [`crate::engine::Handle::groups`].
pub(in crate::engine) fn groups(shared: &Shared, query: &GroupQuery) -> GroupsView {
    let active = shared.active.load_full();
    let context = QueryContext::new(shared, &active);
    let mut groups = Vec::new();
    let mut receivers: HashMap<Fingerprint, Vec<Box<str>>> = HashMap::new();
    let all = all_groups(shared, &context, query);
    let several = GroupView::may_share_alerts(&all);
    for mut group in all {
        let members = std::mem::take(&mut group.alerts);
        for &member in members.iter().filter(|_| several) {
            receivers.entry(member).or_default().push(group.route.receiver.clone());
        }
        if !query.muted && !group.muted_by.is_empty() {
            continue;
        }
        let is_wanted = |alert: &AlertRef<'_>| context.wants(&query.alerts, alert);
        group.alerts = shared.tables.alerts.ordered(&members, usize::MAX, is_wanted);
        if !group.alerts.is_empty() {
            group.route_labels = route_labels(&context, &group, &members);
            groups.push(group);
        }
    }
    receivers.values_mut().for_each(|names| names.sort());
    GroupView::sort(&mut groups);
    GroupsView { groups, receivers }
}

fn view(group: &Group, route: RouteRef, muted_by: Vec<String>) -> GroupView {
    GroupView {
        id: group.id,
        labels: group.labels.clone(),
        read_labels: OnceLock::new(),
        route,
        route_labels: Kv::default(),
        muted_by,
        alerts: group.own_members().collect(),
        key: Arc::clone(&group.key),
        due: group.due(),
    }
}

fn route_labels(context: &QueryContext<'_>, group: &GroupView, members: &[Fingerprint]) -> Kv {
    if group.route.labels.is_empty() {
        return Kv::default();
    }
    let mut alerts = Vec::with_capacity(members.len());
    context.shared.tables.alerts.each_ordered(members, |alert| {
        alerts.push(alert.message(!context.fires(&alert)));
    });
    context.active.route_labels(&group.route, group.labels(), &alerts)
}
