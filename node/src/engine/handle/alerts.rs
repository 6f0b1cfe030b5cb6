//! Posts and queries of alerts, groups and heartbeats.

use std::sync::Arc;

use std::collections::HashMap;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::alert::{AlertInput, Times};
use tocsin_core::group::GroupId;
use tocsin_core::heartbeat::HeartbeatSource;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::{Matcher, Matchers};
use tocsin_core::rights::Role;
use tocsin_core::route::RouteIndex;
use tocsin_go::regex::{Regex, quote_meta};

use super::Handle;
use crate::access::Actor;
use crate::config::preview::NotificationPreview;
use crate::engine::metrics::ApiVersion;
use crate::engine::read::deliveries::DeliveryReader;
use crate::engine::read::deliveries::state::Delivery;
use crate::engine::read::known::LastFired;
use crate::engine::read::query::{self, AlertQuery, AlertView, GroupQuery, GroupView, GroupsView};
use crate::engine::read::upcoming::UpcomingNotification;
use crate::engine::tables::alerts::AlertRef;
use crate::engine::write::heartbeats;
use crate::engine::write::ingest::{self, Posted};

/// How long readers wait for the groups of a node that has just started.
const GROUPS_WAIT: Duration = Duration::from_secs(10);

impl Handle {
    /// Stores a posted batch and answers once it is safe.
    pub async fn post_alerts(&self, version: ApiVersion, alerts: Vec<AlertInput>) -> Posted {
        ingest::post(&self.shared, version, alerts).await
    }

    /// When an alert starts, ends and was posted, if it is known.
    #[must_use]
    pub fn alert_times(&self, alert: Fingerprint) -> Option<Times> {
        self.shared.tables.alerts.with(alert, |alert| alert.times())
    }

    /// The alerts that a query wants, by fingerprint. Read them with [`Handle::each_alert`].
    #[must_use]
    pub fn find_alerts(&self, query: &AlertQuery) -> Vec<Fingerprint> {
        query::alerts(&self.shared, query)
    }

    /// Reads alerts with their status; resolved ones are left out.
    pub fn each_alert(&self, alerts: &[Fingerprint], mut visit: impl FnMut(&AlertView<'_>)) {
        query::each(&self.shared, alerts, None, &mut visit);
    }

    /// Visits each firing alert and each alert of the history once, outside all locks. Returns the
    /// period for which the history keeps alerts at present.
    pub(crate) fn each_known(&self, visit: impl FnMut(&Labels, LastFired)) -> Duration {
        self.shared.each_known(visit)
    }

    /// The labels of alerts that fire or have resolved. Unknown alerts are left out.
    pub(crate) fn labels_of(&self, alerts: &[Fingerprint]) -> Vec<Labels> {
        self.shared.labels_of(alerts)
    }

    /// The groups that a query wants. Waits until they have been made, but at most ten seconds.
    pub async fn groups(&self, query: &GroupQuery) -> GroupsView {
        let mut dispatching = self.shared.dispatch.has_started();
        let made = dispatching.wait_for(|made| *made);
        // After the time limit, the groups that exist are shown.
        let _ = tokio::time::timeout(GROUPS_WAIT, made).await;
        self.groups_now(query)
    }

    /// As [`Handle::groups`], without waiting.
    #[must_use]
    pub fn groups_now(&self, query: &GroupQuery) -> GroupsView {
        query::groups(&self.shared, query)
    }

    /// The groups whose receivers a query wants, with all their members, resolved ones included; both in no
    /// order. Read the members with [`Handle::each_wanted`].
    #[must_use]
    pub fn group_members(&self, query: &GroupQuery) -> Vec<GroupView> {
        query::members(&self.shared, query)
    }

    /// Reads those of the alerts that a query wants, in the order given and without their receivers.
    pub fn each_wanted(
        &self,
        query: &AlertQuery,
        alerts: &[Fingerprint],
        mut visit: impl FnMut(&AlertView<'_>),
    ) {
        query::each_wanted(&self.shared, query, alerts, &mut visit);
    }

    /// Reads alerts without their status, which costs more than their labels.
    pub(crate) fn each_stored(&self, alerts: &[Fingerprint], visit: impl FnMut(AlertRef<'_>)) {
        self.shared.tables.alerts.each(alerts, visit);
    }

    /// The first `max` of the alerts in the order of notifications; those that no longer exist are left out.
    #[must_use]
    pub fn in_order(&self, alerts: &[Fingerprint], max: usize) -> Vec<Fingerprint> {
        self.shared.tables.alerts.ordered(alerts, max, |_| true)
    }

    /// As [`Handle::each_alert`], with the receivers that [`GroupsView::receivers`] has.
    pub fn each_group_alert(
        &self,
        alerts: &[Fingerprint],
        receivers: &HashMap<Fingerprint, Vec<Box<str>>>,
        mut visit: impl FnMut(&AlertView<'_>),
    ) {
        query::each(&self.shared, alerts, Some(receivers), &mut visit);
    }

    /// Those of the alerts that had been received at `at`, and were then not silenced or inhibited
    /// unless the query wants such alerts. An acknowledgement does not count as a silence.
    #[must_use]
    pub fn listed_at(
        &self,
        alerts: &[Fingerprint],
        query: &AlertQuery,
        at: Timestamp,
    ) -> Vec<Fingerprint> {
        self.shared.listed_at(alerts, query, at)
    }

    /// Whether an alert is known to be outside the scope in which the actor responds.
    #[must_use]
    pub fn is_out_of_scope(&self, actor: &Actor, alert: Fingerprint) -> bool {
        !actor.rights.has_everywhere(Role::Responder)
            && self.shared.tables.alerts.with(alert, |alert| actor.responds_to(&alert))
                == Some(false)
    }

    /// The sources of heartbeats that this node watches, forgotten ones too.
    #[must_use]
    pub fn heartbeats(&self) -> Vec<HeartbeatSource> {
        heartbeats::sources(&self.shared, self.now())
    }

    /// Expects a heartbeat no longer, until it is posted again; false if it is not known.
    pub async fn forget_heartbeat(&self, actor: &Actor, heartbeat: Fingerprint) -> bool {
        heartbeats::forget(&self.shared, actor, heartbeat).await
    }

    /// For each of these alerts, firing or resolved, its state at every integration.
    pub(crate) fn deliveries(
        &self,
        alerts: Vec<Fingerprint>,
    ) -> impl Iterator<Item = Vec<Delivery>> + use<> {
        let shared = Arc::clone(&self.shared);
        let together = shared.options.memory.deliveries_together();

        (0..alerts.len()).step_by(together).flat_map(move |start| {
            DeliveryReader::new(&shared)
                .with_past(&alerts[start..alerts.len().min(start + together)])
        })
    }

    /// The deliveries of an alert that would begin to fire now, by route.
    pub(crate) fn predict(&self, labels: &Labels) -> Vec<(RouteIndex, Vec<Delivery>)> {
        DeliveryReader::new(&self.shared).predict(labels)
    }

    /// As [`Handle::deliveries`], for one alert.
    pub(crate) fn deliveries_of(&self, alert: Fingerprint) -> Vec<Delivery> {
        self.deliveries(vec![alert]).flatten().collect()
    }

    /// As [`Handle::deliveries`], without the groups that the alerts have left.
    pub(crate) fn current_deliveries(
        &self,
        alerts: &[Fingerprint],
    ) -> impl Iterator<Item = Vec<Delivery>> {
        self.shared.current_deliveries(alerts)
    }

    /// The same for all alerts of a group, by integration.
    pub(crate) fn group_deliveries(&self, group: GroupId) -> Vec<Delivery> {
        DeliveryReader::new(&self.shared).of_group(group, None)
    }

    /// Moves failing groups to the front, and otherwise keeps the order. The search ends once it has
    /// found `max` failing groups, which are enough for the wanted page and the pages before it.
    pub(crate) fn failing_first(&self, groups: Vec<GroupView>, max: usize) -> Vec<GroupView> {
        let mut reader = DeliveryReader::new(&self.shared);
        let (mut failing, mut others) = (Vec::new(), Vec::new());

        for group in groups {
            if failing.len() < max && reader.is_failing(&group) {
                failing.push(group);
            } else {
                others.push(group);
            }
        }
        failing.extend(others);
        failing
    }

    /// Notifications of these alerts that are still to come.
    #[must_use]
    pub fn upcoming(&self, alerts: &[Fingerprint]) -> Vec<UpcomingNotification> {
        self.shared.upcoming(alerts)
    }

    /// What selects the alerts that dead man's switches wait for.
    #[must_use]
    pub fn heartbeat_matchers(&self) -> Vec<Matchers> {
        let watchdog = Matchers(vec![Matcher::equal("alertname", "Watchdog")]);
        self.options().alerts_heartbeats.iter().cloned().chain([watchdog]).collect()
    }

    /// Renders the notifications of the groups that hold these alerts, as if the alerts were not
    /// muted. Sends nothing.
    #[must_use]
    pub fn preview(&self, alerts: &[Fingerprint], receiver: Option<Regex>) -> NotificationPreview {
        self.shared.preview(alerts, receiver)
    }

    /// A filter of receivers that also matches those for which a matching fallback was notified.
    /// The links in a fallback's messages name the fallback, to which no route may lead.
    #[must_use]
    pub fn with_replaced_receivers(&self, receiver: &Regex, pattern: &str) -> Regex {
        let active = self.shared.active.load();
        let replaced = active.fallbacks().filter(|one| {
            receiver.is_match(&one.receiver) && self.attempts().latest_of(&one.addressee).is_some()
        });

        let names = Vec::from_iter(replaced.map(|one| quote_meta(&one.addressee.receiver)));
        let wider = || Regex::anchored(&format!("(?:{pattern})|{}", names.join("|"))).ok();
        (!names.is_empty()).then(wider).flatten().unwrap_or_else(|| receiver.clone())
    }
}
