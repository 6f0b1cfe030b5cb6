//! The engine's face for the API, the pages and the metrics.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_cluster::Cluster;
use tocsin_core::alert::{AlertInput, Times};
use tocsin_core::heartbeat::HeartbeatSource;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::{Matcher, Matchers, Mode};
use tocsin_core::outages::{Outage, Period};
use tocsin_core::ownership::AckRequest;
use tocsin_core::report::Report;
use tocsin_core::rights::Role;
use tocsin_core::silence::{Silence, SilenceInput};
use tocsin_go::regex::{Regex, quote_meta};

use super::read::acknowledged::AcknowledgedAlert;
use super::read::backlog::Backlog;
use super::read::outages::{FoundOutages, OutageView};
use super::read::query::{self, AlertQuery, AlertView, GroupQuery, GroupView, GroupsView};
use super::read::totals::Totals;
use super::read::upcoming::UpcomingNotification;
use super::reload::all_nodes::{self, ClusterReload};
use super::reload::file_check::{self, FileProblems};
use super::reload::this_node::{self, ReloadError, Reloader};
use super::reload::watcher;
use super::state::Shared;
use super::state::limits::LimitStatus;
use super::state::metrics::ApiVersion;
use super::state::owner_actions::OwnerChange;
use super::tables::history::{HistoryTable, Latest};
use super::tables::nflog::LogTable;
use super::tables::pairs::Iter as PairIter;
use super::tables::timeline::{AlertTimeline, TimelineKey, TimelineTable};
use super::test_notification::{self, TestResult};
use super::write::heartbeats;
use super::write::ingest::{self, Posted};
use super::write::ownership::AckResults;
use super::write::silence_edits::{self, SilenceError, SilenceSet, SilenceWritten};
use crate::access::Actor;
use crate::config::Config;
use crate::config::preview::NotificationPreview;
use crate::options::Options;
use crate::trace::Sink;

/// How long readers wait for the groups of a node that has just started.
const GROUPS_WAIT: Duration = Duration::from_secs(10);

/// A reference to the engine; cheap to clone. Its queries walk over whole tables: only pages and GETs, which have threads of their own, call them.
#[derive(Clone)]
pub struct Handle {
    pub(super) shared: Arc<Shared>,
    reloader: Arc<Reloader>,
    external_url: Arc<str>,
}

impl Handle {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let external_url = Arc::clone(&shared.active.load().parts().external_url);
        let reloader = Arc::new(Reloader::new(Arc::clone(&shared)));
        Self { shared, reloader, external_url }
    }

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
    pub fn groups_unread(&self, query: &GroupQuery) -> Vec<GroupView> {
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

    /// The exporter of spans, if tracing is configured.
    pub(crate) fn spans(&self) -> Option<Arc<Sink>> {
        self.shared.active.load().spans().cloned()
    }

    /// All silences that `wanted` accepts, in no order.
    #[must_use]
    pub fn find_silences(&self, mut wanted: impl FnMut(&Silence) -> bool) -> Vec<Arc<Silence>> {
        let shared = &self.shared;
        let since = shared.silences_since();
        let all = || shared.tables.silences.all(since);
        shared.metrics.silence_query(all, |silence| wanted(silence))
    }

    /// The silence with that identity.
    #[must_use]
    pub fn silence(&self, id: &str) -> Option<Arc<Silence>> {
        let since = self.shared.silences_since();
        let find = || self.shared.tables.silences.get(id, since).into_iter().collect();
        self.shared.metrics.silence_query(find, |_| true).pop()
    }

    /// Creates a silence or edits one, within the actor's scope.
    /// # Errors
    /// [`SilenceError`].
    pub async fn set_silence_as(
        &self,
        actor: &Actor,
        input: SilenceInput,
    ) -> Result<SilenceSet, SilenceError> {
        let former = self.stored_silence(&input.id).filter(|one| self.is_active(one));
        let set = silence_edits::set(&self.shared, actor, input).await?;

        if let Some(silence) = self.stored_silence(&set.id).filter(|one| self.is_active(one)) {
            let change = match former {
                None => Some(OwnerChange::Acknowledged),
                Some(one) if one.created_by != silence.created_by => Some(OwnerChange::TakenOver),
                Some(_) => None,
            };
            self.report_owners(actor, change.map(|change| (change, silence))).await;
        }
        Ok(set)
    }

    fn stored_silence(&self, id: &str) -> Option<Arc<Silence>> {
        self.shared.tables.silences.get(id, self.shared.silences_since())
    }

    fn is_active(&self, silence: &Silence) -> bool {
        silence.state(self.now()) == tocsin_core::silence::State::Active
    }

    /// Ends silences, and announces the acknowledgements among them.
    async fn expire(&self, actor: &Actor, ids: &[&str]) -> Result<SilenceWritten, SilenceError> {
        let stored = ids.iter().filter_map(|id| self.stored_silence(id));
        let mut ended = Vec::from_iter(stored.filter(|one| self.is_active(one)));
        ended.retain(|silence| actor.rights.covers_silence(silence));

        let result = silence_edits::expire(&self.shared, actor, ids).await;
        self.report_owners(actor, ended.into_iter().map(|one| (OwnerChange::Withdrawn, one))).await;
        result
    }

    /// Tells the history and the chats of those changes that are about acknowledgements.
    async fn report_owners(
        &self,
        actor: &Actor,
        changes: impl IntoIterator<Item = (OwnerChange, Arc<Silence>)>,
    ) {
        let changes =
            Vec::from_iter(changes.into_iter().filter(|(_, one)| one.is_acknowledgement()));
        let author = actor.creator.as_deref().or(actor.name()).unwrap_or_default();

        self.shared.announce(changes.iter().map(|(change, silence)| (*change, &**silence)));
        self.shared.note_owners(&changes, author).await;
    }

    /// The silences that are acknowledgements, by their identities; ended ones too.
    #[must_use]
    pub fn acknowledgements(&self) -> HashMap<Box<str>, Arc<Silence>> {
        let found = self.find_silences(Silence::is_acknowledgement).into_iter();
        found.map(|silence| (silence.id.clone(), silence)).collect()
    }

    /// The alerts with an active acknowledgement, resolved ones included, by fingerprint.
    #[must_use]
    pub fn acknowledged(&self) -> Vec<AcknowledgedAlert> {
        self.shared.acknowledged()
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

    /// Acknowledges or takes over alerts. A resolved alert without an owner is skipped.
    /// # Errors
    /// [`SilenceError::Lost`]; some of the alerts may be acknowledged.
    pub async fn acknowledge(
        &self,
        actor: &Actor,
        mut alerts: Vec<Fingerprint>,
        request: &AckRequest,
    ) -> Result<AckResults, SilenceError> {
        alerts.sort_unstable();
        alerts.dedup();
        let results = self.shared.acknowledge(actor, &alerts, request).await?;

        let changes = results.accepted.iter();
        let changes =
            changes.filter_map(|(effect, one)| Some((OwnerChange::of(*effect)?, one.clone())));
        self.report_owners(actor, Vec::from_iter(changes)).await;
        Ok(results)
    }

    /// Ends acknowledgements; those that have ended meanwhile are no error.
    /// # Errors
    /// [`SilenceError::Lost`], or some are outside the actor's scope.
    pub async fn withdraw(
        &self,
        actor: &Actor,
        alerts: &[AcknowledgedAlert],
    ) -> Result<SilenceWritten, SilenceError> {
        let ids = Vec::from_iter(alerts.iter().map(|one| &*one.silence.id));
        match self.expire(actor, &ids).await {
            Err(SilenceError::NotFound) => Ok(SilenceWritten { degraded: false }),
            result => result,
        }
    }

    /// Ends a silence; one that has ended stays as it is.
    /// # Errors
    /// [`SilenceError`].
    pub async fn expire_silence_as(
        &self,
        actor: &Actor,
        id: &str,
    ) -> Result<SilenceWritten, SilenceError> {
        self.expire(actor, &[id]).await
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

    /// Notifications of these alerts that are still to come.
    #[must_use]
    pub fn upcoming(&self, alerts: &[Fingerprint]) -> Vec<UpcomingNotification> {
        self.shared.upcoming(alerts)
    }

    /// The configuration in effect.
    #[must_use]
    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&self.shared.active.load().config)
    }

    /// Numbers that change with the tables of alerts, silences and histories. Posts that only prolong an alert do not
    /// count.
    #[must_use]
    pub fn versions(&self) -> [u64; 3] {
        let shared = &self.shared;
        [
            shared.tables.alerts.version(),
            shared.tables.silences.version(),
            shared.tables.history.version(),
        ]
    }

    /// The flags.
    #[must_use]
    pub fn options(&self) -> &Options {
        &self.shared.options
    }

    /// The cluster: members, readiness, figures.
    #[must_use]
    pub fn cluster(&self) -> &Arc<Cluster> {
        &self.shared.cluster
    }

    /// When the process started.
    #[must_use]
    pub fn started_at(&self) -> Timestamp {
        self.shared.uptime.started_at()
    }

    /// The present.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.shared.clock.now()
    }

    /// The URL under which users reach this server, without a slash at the end.
    #[must_use]
    pub fn external_url(&self) -> &str {
        &self.external_url
    }

    /// How matchers are parsed.
    #[must_use]
    pub fn matcher_mode(&self) -> Mode {
        self.shared.matcher_mode()
    }

    /// The notification log.
    #[must_use]
    pub fn log(&self) -> &LogTable {
        &self.shared.tables.log
    }

    /// The last attempts of each integration for each group.
    #[must_use]
    pub fn history(&self) -> &HistoryTable {
        &self.shared.tables.history
    }

    /// What happened to each alert in each of its groups.
    #[must_use]
    pub fn timelines(&self) -> &TimelineTable {
        &self.shared.tables.timelines
    }

    /// One timeline, with what has happened since the last flush.
    #[must_use]
    pub fn timeline(&self, key: &TimelineKey) -> Option<AlertTimeline> {
        self.timelines().get(key).map(|timeline| self.shared.current_timeline(timeline))
    }

    /// The timelines of one alert, each as in [`Handle::timeline`].
    #[must_use]
    pub fn timelines_of(&self, alert: Fingerprint) -> Vec<AlertTimeline> {
        self.timelines()
            .of(alert)
            .into_iter()
            .map(|timeline| self.shared.current_timeline(timeline))
            .collect()
    }

    /// The outages of a period, made of the alerts that pass the matchers and whose labels and
    /// summary `holds` accepts. An empty `receiver` stands for all. It walks over all timelines.
    #[must_use]
    pub fn outages(
        &self,
        period: Period,
        matchers: &[Matcher],
        receiver: &str,
        holds: impl Fn(PairIter<'_>, &str) -> bool,
    ) -> FoundOutages {
        self.shared.outages(period, |labels, target, summary| {
            (receiver.is_empty() || receiver == target)
                && matchers.iter().all(|matcher| matcher.filters(&labels))
                && holds(labels, summary)
        })
    }

    /// `None` if the timeline of its most severe alert has expired meanwhile.
    #[must_use]
    pub fn describe_outage(&self, outage: &Outage) -> Option<OutageView> {
        self.shared.describe_outage(outage)
    }

    /// What selects the alerts that dead man's switches wait for.
    #[must_use]
    pub fn heartbeat_matchers(&self) -> Vec<Matchers> {
        let watchdog = Matchers(vec![Matcher::equal("alertname", "Watchdog")]);
        self.options().alerts_heartbeats.iter().cloned().chain([watchdog]).collect()
    }

    /// Up to `max` timelines whose labels and receiver `wanted` accepts, the last changed first.
    #[must_use]
    pub fn find_timelines(
        &self,
        max: usize,
        wanted: impl Fn(&Labels, &str) -> bool,
    ) -> Vec<TimelineKey> {
        self.shared.find_timelines(max, wanted)
    }

    /// The last week of the alerts that `wanted` accepts, summed by the labels that `by` names.
    #[must_use]
    pub fn report(&self, by: &str, wanted: impl Fn(&Labels) -> bool) -> Report {
        self.shared.report(by, wanted)
    }

    /// Loads the configuration file again and answers once it is in effect.
    /// # Errors
    /// [`ReloadError`]; the old configuration stays in effect.
    pub async fn reload(&self) -> Result<(), ReloadError> {
        this_node::reload(&self.reloader, None, Vec::new()).await
    }

    /// Reloads whenever files have changed. `at_start` is their hash from before they were first loaded.
    pub(crate) async fn watch_files(self, at_start: u64) {
        watcher::watch(&self.reloader, at_start).await;
    }

    /// Keeps [`Handle::file_problems`] current; never ends.
    pub(crate) async fn check_files(self) {
        file_check::watch(&self.reloader).await;
    }

    pub(crate) fn file_problems(&self) -> FileProblems {
        self.reloader.problems.lock().clone()
    }

    /// Renders the notifications of the groups that hold these alerts, as if the alerts were not
    /// muted. Sends nothing.
    #[must_use]
    pub fn preview(&self, alerts: &[Fingerprint], receiver: Option<Regex>) -> NotificationPreview {
        self.shared.preview(alerts, receiver)
    }

    /// Sends a test notification to every integration of a receiver and answers the results; `None` if no route names
    /// the receiver.
    pub async fn test_receiver(&self, actor: &Actor, receiver: &str) -> Option<Vec<TestResult>> {
        test_notification::test(&self.shared, actor, receiver).await
    }

    /// Has all live nodes check their files and, if all are good, load them.
    pub async fn reload_all(&self) -> ClusterReload {
        all_nodes::reload_all(&self.shared).await
    }

    /// Does what [`Handle::reload_all`] on any node asks of this one, and publishes its failed reloads; never ends.
    pub(crate) async fn answer_reloads(self) {
        all_nodes::answer_reloads(&self.reloader).await;
    }

    /// The live nodes whose last reload failed, each with its mistakes.
    #[must_use]
    pub fn failed_reloads(&self) -> Vec<(String, Vec<String>)> {
        all_nodes::failed(&self.shared)
    }

    /// When the configuration was loaded with success last.
    #[must_use]
    pub fn reloaded_at(&self) -> Option<Timestamp> {
        self.shared.metrics.reloaded_at()
    }

    /// Notifications begun for a receiver since the start, and those of them that were given up.
    #[must_use]
    pub fn notifications(&self, receiver: &str) -> [u64; 2] {
        self.shared.metrics.notifications(receiver)
    }

    /// A filter of receivers that also matches those for which a matching fallback was notified.
    /// The links in a fallback's messages name the fallback, to which no route may lead.
    #[must_use]
    pub fn with_replaced_receivers(&self, receiver: &Regex, pattern: &str) -> Regex {
        let active = self.shared.active.load();
        let replaced = active.fallbacks().filter(|one| {
            receiver.is_match(&one.receiver) && self.history().latest_of(&one.addressee).is_some()
        });

        let names = Vec::from_iter(replaced.map(|one| quote_meta(&one.addressee.receiver)));
        let wider = || Regex::anchored(&format!("(?:{pattern})|{}", names.join("|"))).ok();
        (!names.is_empty()).then(wider).flatten().unwrap_or_else(|| receiver.clone())
    }

    /// The name of a receiver's fallback, and the last results of its integrations in that role.
    #[must_use]
    pub fn fallback(&self, receiver: &str) -> Option<(Box<str>, Vec<Latest>)> {
        let active = self.shared.active.load();
        let integrations = || active.integrations(receiver).iter().filter(|one| one.is_fallback());
        let latest = integrations().filter_map(|one| self.history().latest_of(&one.addressee));
        Some((integrations().next()?.receiver.clone(), latest.collect()))
    }

    /// Why flags that name receivers have no effect with the loaded configuration.
    #[must_use]
    pub fn flag_mistakes(&self) -> Vec<String> {
        self.shared.active.load().flag_mistakes.clone()
    }

    /// The limits of alerts and heartbeat sources that are in effect.
    #[must_use]
    pub fn limits(&self) -> Vec<LimitStatus> {
        self.shared.limits()
    }

    /// The alerts on their way to receivers. Reads all alerts and ledgers.
    pub(crate) fn backlog(&self) -> Backlog {
        self.shared.backlog()
    }

    /// Alerts received and notifications delivered by this node since its start.
    pub(crate) fn throughput(&self) -> [u64; 2] {
        self.shared.metrics.throughput()
    }

    /// What there is now.
    #[must_use]
    pub fn totals(&self) -> Totals {
        self.shared.totals()
    }
}

#[cfg(test)]
impl Handle {
    pub(crate) async fn set_silence(
        &self,
        input: SilenceInput,
    ) -> Result<SilenceSet, SilenceError> {
        self.set_silence_as(&Actor::node(), input).await
    }

    pub(crate) async fn expire_silence(&self, id: &str) -> Result<SilenceWritten, SilenceError> {
        self.expire_silence_as(&Actor::node(), id).await
    }
}
