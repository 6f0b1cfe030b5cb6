//! Tells chats that alerts were acknowledged, taken over or withdrawn.
//!
//! The node that took the action sends one line to each destination that was notified of the
//! alerts. The line is a courtesy: it waits for all other messages, and no ledger records it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use jiff::Timestamp;
use tocsin_core::label::{AlertHash, Fingerprint, Labels};
use tocsin_core::route::{Route, RouteIndex};
use tocsin_core::silence::Silence;
use tocsin_service::clock::local_zone;
use tocsin_service::host;
use tracing::warn;

use crate::client::{SendError, report};
use crate::config::preview::ALERTS_MAX;
use crate::engine::active::ActiveConfig;
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::state::Shared;
use crate::engine::state::ledgers::LedgerView;
use crate::engine::state::owner_actions::{Action, OwnerChange};
use crate::message::cut::{TextLimit, listed};
use crate::message::{Alert, alert_names, time_of_day};
use crate::notify::{Batch, Context};
use crate::options::Style;

/// Requests that arrive within this time count as one action: clients of the API of silences make
/// one request for each alert.
const COLLECT_FOR: Duration = Duration::from_millis(500);
const DROP_AFTER: Duration = Duration::from_secs(120);
const RETRY_MIN: Duration = Duration::from_secs(2);
const OWNERS_MAX: usize = 3;
const LINE_MAX: TextLimit = TextLimit::chars(500);

/// The line for one destination.
struct Line {
    integration: ActiveIntegration,
    /// Of the first group, for the templates of the destination.
    context: Context,
    batch: Batch,
    alerts: BTreeMap<Fingerprint, Arc<Alert>>,
}

/// The alerts of an action in one group.
struct Covered {
    labels: Labels,
    alerts: Vec<(Fingerprint, AlertHash, Arc<Alert>)>,
}

impl Shared {
    /// Announces changes of acknowledgements in the background.
    pub(in crate::engine) fn announce<'a>(
        self: &Arc<Self>,
        changes: impl IntoIterator<Item = (OwnerChange, &'a Silence)>,
    ) {
        if self.options.notify_style != Style::Readable || self.options.notify_dry_run {
            return;
        }

        if self.owner_actions.collect(changes) {
            let shared = Arc::clone(self);
            tokio::spawn(self.stop.clone().run_until_cancelled_owned(send_collected(shared)));
        }
    }
}

async fn send_collected(shared: Arc<Shared>) {
    tokio::time::sleep(COLLECT_FOR).await;

    let reader = Arc::clone(&shared);
    let actions = host::compute(move || {
        let active = reader.active.load_full();
        let with_lines = |action| (lines(&reader, &active, &action), action);
        Vec::from_iter(reader.owner_actions.take().into_iter().map(with_lines))
    });

    let actions = actions.await.unwrap_or_default();
    if actions.iter().all(|(lines, _)| lines.is_empty()) {
        return;
    }

    // A line renders the templates of its destination.
    let send = async move {
        let sends = actions
            .iter()
            .flat_map(|(lines, action)| lines.iter().map(|line| line.send(&shared, action)));
        join_all(sends).await;
    };
    host::offload(send).await;
}

fn lines(shared: &Shared, active: &ActiveConfig, action: &Action) -> Vec<Line> {
    let mut lines = BTreeMap::<u64, Line>::new();
    for ((index, key), covered) in groups(shared, active, action) {
        let Some(route) = active.routes().get(index) else { continue };

        for integration in chats(active, route) {
            let Some(line) = Line::of_group(shared, active, route, &key, &covered, integration)
            else {
                continue;
            };
            let Some(room) = integration.notifier.room(&line.context, &line.batch) else {
                continue;
            };

            match lines.get_mut(&room) {
                Some(known) => known.merge(line),
                None => drop(lines.insert(room, line)),
            }
        }
    }
    lines.into_values().collect()
}

fn chats<'a>(
    active: &'a ActiveConfig,
    route: &Route,
) -> impl Iterator<Item = &'a ActiveIntegration> + use<'a> {
    active.integrations(&route.receiver).iter().filter(|one| one.notifier.is_chat())
}

/// The groups with a chat in which alerts of the action fire.
fn groups(
    shared: &Shared,
    active: &ActiveConfig,
    action: &Action,
) -> BTreeMap<(RouteIndex, String), Covered> {
    let routes = active.routes();
    let coverage = shared.coverage();
    let now = shared.clock.now();

    let mut groups = BTreeMap::new();
    shared.tables.alerts.each(&Vec::from_iter(action.alerts.iter().copied()), |alert| {
        if tocsin_core::resolution::has_ended(&alert.times(), &coverage, now) {
            return;
        }

        for index in routes.matching(&alert) {
            let route = routes.get(index).filter(|route| chats(active, route).next().is_some());
            let Some(route) = route else { continue };

            let labels = route.group_labels(&alert);
            let group = groups
                .entry((index, route.group_key(&labels)))
                .or_insert(Covered { labels, alerts: Vec::new() });
            let content = Arc::new(alert.message(false));
            group.alerts.push((alert.fingerprint(), alert.hash_xx(), content));
        }
    });
    groups
}

impl Line {
    fn text(&self, action: &Action, now: Timestamp) -> String {
        let owners = listed(action.owners.iter().map(|owner| &**owner), OWNERS_MAX);
        let count = self.alerts.len();
        let alerts = format!("{count} alert{}", if count == 1 { "" } else { "s" });
        let until = time_of_day(action.until, now, &local_zone());

        let text = match action {
            Action { is_withdrawal: true, .. } => {
                format!("No longer acknowledged by {owners}: {alerts}")
            }
            Action { is_takeover: true, .. } => {
                format!("{owners} has taken over: {alerts}, until {until}")
            }
            _ => format!("{owners} is on it: {alerts}, until {until}"),
        };

        let named = self.alerts.values().map(Arc::as_ref);
        let group_labels = self.context.group_labels.iter().collect();
        match alert_names(named, &group_labels, LINE_MAX.after(&text).after(" ()")) {
            names if names.is_empty() => text,
            names => format!("{text} ({names})"),
        }
    }

    /// `None` if the integration was notified of none of the alerts.
    fn of_group(
        shared: &Shared,
        active: &ActiveConfig,
        route: &Route,
        key: &str,
        covered: &Covered,
        integration: &ActiveIntegration,
    ) -> Option<Self> {
        let ledger = LedgerView::read(&shared.tables, active, key, integration).ledger;
        let is_notified = |hash| ledger.is_shown_firing(hash);
        let notified = Vec::from_iter(covered.alerts.iter().filter(|one| is_notified(one.1)));
        if notified.is_empty() {
            return None;
        }

        // A templated channel depends on all alerts of the notification.
        let mut alerts = Vec::new();
        shared.tables.alerts.each(&shared.dispatch.members_of(key, &route.receiver), |alert| {
            if alerts.len() < ALERTS_MAX && is_notified(alert.hash_xx()) {
                alerts.push(alert.message(false));
            }
        });

        let route_labels = active.route_labels(route, &covered.labels, &alerts);
        let receiver_data = ledger.sent.as_ref().map_or_default(|sent| sent.data.clone());
        Some(Self {
            integration: integration.clone(),
            context: Context::new(key.into(), Arc::new(covered.labels.clone()), route_labels),
            batch: Batch { alerts, receiver_data, ..Batch::default() },
            alerts: notified.iter().map(|one| (one.0, Arc::clone(&one.2))).collect(),
        })
    }

    /// A line about several groups belongs in none of their threads.
    fn merge(&mut self, other: Self) {
        if self.batch.receiver_data != other.batch.receiver_data {
            self.batch.receiver_data.clear();
        }
        self.alerts.extend(other.alerts);
    }

    /// Whether a later action, perhaps on another node, has changed all of the line's alerts.
    fn is_outdated(&self, shared: &Shared, action: &Action) -> bool {
        let now = shared.clock.now();
        !self.alerts.keys().any(|alert| {
            let current = shared.acknowledgements_of(*alert, now);
            match action.is_withdrawal {
                true => current.is_empty(),
                false => current.iter().any(|one| action.owners.contains(&one.created_by)),
            }
        })
    }

    async fn send(&self, shared: &Shared, action: &Action) {
        let integration = &self.integration;
        let sent = tokio::time::timeout(DROP_AFTER, self.send_last(shared, action)).await;

        let error = match sent {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error,
            Err(_) => "timed out waiting for earlier messages or for the chat service".to_owned(),
        };
        warn!(
            integration = integration.name,
            error,
            "acknowledgement not announced in the chat; the acknowledgement itself still applies"
        );
    }

    /// Only a rate limit is retried: after other failures, the line may have arrived.
    async fn send_last(&self, shared: &Shared, action: &Action) -> Result<(), String> {
        let ActiveIntegration { notifier, queue, .. } = &self.integration;
        let _place = queue
            .places
            .try_acquire()
            .map_err(|_| "too many announcements are queued".to_owned())?;
        let _turn = queue.turn.acquire().await;

        loop {
            queue.deliveries.wait().await;
            if self.is_outdated(shared, action) {
                return Ok(());
            }

            let text = self.text(action, shared.clock.now());
            let wait = match notifier.send_line(&self.context, &self.batch, &text).await {
                Ok(()) => return Ok(()),
                Err(SendError::Waiting(wait)) => wait,
                Err(error) if error.is_rate_limit() => error.retry_after(),
                Err(error) => return Err(report(&error)),
            };
            tokio::time::sleep(wait.max(RETRY_MIN)).await;
        }
    }
}
