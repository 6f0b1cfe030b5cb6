//! The configuration in effect, with the integrations that were built from it.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use tocsin_core::label::Labels;
use tocsin_core::nflog::EntryKey;
use tocsin_core::notification::Policy;
use tocsin_core::route::{Route, Routes};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::client::{BuildError, report};
use crate::config::Config;
use crate::engine::flush::{Delivery, Topic, WaitTable};
use crate::exporter;
use crate::message::{self, Kv};
use crate::notify::{Notifier, Parts};
use crate::trace::Sink;

/// The configuration in effect. A reload replaces it and cancels its `stop`.
pub(crate) struct ActiveConfig {
    pub(in crate::engine) config: Arc<Config>,
    pub(in crate::engine) largest_group_interval: Duration,
    /// Ends its deliveries; requests already written may finish.
    pub(in crate::engine) stop: CancellationToken,
    pub(in crate::engine) waiting: WaitTable<Delivery>,
    receivers: HashMap<Box<str>, Vec<ActiveIntegration>>,
    parts: Parts,
    /// The exporter of spans, if tracing is configured.
    spans: Option<Arc<Sink>>,
}

/// One integration of a receiver, ready to send.
pub(in crate::engine) struct ActiveIntegration {
    /// `receiver/kind[index]`.
    pub(in crate::engine) name: String,
    pub(in crate::engine) kind: &'static str,
    pub(in crate::engine) index: u32,
    pub(in crate::engine) send_resolved: bool,
    keeps_incidents: bool,
    pub(in crate::engine) notifier: Notifier,
    /// What a delivery needs to make a request.
    pub(in crate::engine) permit: Topic,
}

impl ActiveConfig {
    /// Builds the integrations of every receiver. One that no route names may still have to hear of ends; it is left out if it cannot be built.
    /// # Errors
    /// Every integration that cannot be built, and tracing if it cannot.
    pub(in crate::engine) fn build(
        config: Arc<Config>,
        parts: Parts,
        stop: CancellationToken,
    ) -> Result<Self, Vec<BuildError>> {
        let (mut receivers, mut failures) = (HashMap::new(), Vec::new());
        for receiver in &config.receivers {
            let build = |integration| ActiveIntegration::build(&receiver.name, integration, &parts);
            let built = receiver.integrations.iter().map(build);
            if !config.routes.leads_to(&receiver.name) {
                info!(receiver = %receiver.name, "no route references the receiver: no new alerts get to it");
                receivers.extend(
                    built.collect::<Result<_, _>>().map(|all| (receiver.name.clone(), all)),
                );
                continue;
            }
            let built = built.filter_map(|one| one.map_err(|error| failures.push(error)).ok());
            receivers.insert(receiver.name.clone(), built.collect());
        }
        let intervals = config.routes.iter().map(|(_, route)| route.group_interval);
        let largest_group_interval = intervals.max().unwrap_or_default();
        let tracing = config.tracing.as_ref();
        let spans = tracing.map(|tracing| exporter::open(tracing, &parts.clock)).transpose();
        let spans = spans.unwrap_or_else(|error| {
            failures.push(error);
            None
        });
        if !failures.is_empty() {
            return Err(failures);
        }
        let waiting = WaitTable::new();
        Ok(Self { largest_group_interval, stop, waiting, receivers, parts, spans, config })
    }

    pub(in crate::engine) fn routes(&self) -> &Arc<Routes> {
        &self.config.routes
    }

    /// The integrations of a receiver.
    pub(in crate::engine) fn integrations(&self, receiver: &str) -> &[ActiveIntegration] {
        self.receivers.get(receiver).map(Vec::as_slice).unwrap_or_default()
    }

    /// Whether the integration of a key exists and has `send_resolved`.
    pub(in crate::engine) fn sends_resolved(&self, key: &EntryKey) -> bool {
        self.integrations(key.receiver()).iter().any(|integration| {
            integration.kind == key.integration()
                && integration.index == key.index()
                && integration.send_resolved
        })
    }

    /// How many receivers routes name, and how many integrations these have.
    pub(in crate::engine) fn counts(&self) -> (usize, usize) {
        let receivers = self.receivers.iter().filter(|(name, _)| self.routes().leads_to(name));
        receivers.fold((0, 0), |(count, sum), (_, all)| (count + 1, sum + all.len()))
    }

    /// The labels of the route, rendered for these alerts. A label whose template fails is left out.
    pub(in crate::engine) fn route_labels(
        &self,
        route: &Route,
        group_labels: &Labels,
        alerts: &[message::Alert],
    ) -> Kv {
        if route.labels.is_empty() {
            return Kv::default();
        }
        let group = message::Group {
            receiver: route.receiver.as_ref().to_owned(),
            labels: group_labels.iter().collect(),
            external_url: self.parts.external_url.as_ref().to_owned(),
            ..message::Group::default()
        };
        let data = message::Data::new(&group, alerts.to_vec(), "unknown");
        let now = self.parts.clock.now();
        let (rendered, failures) = self.parts.templates.route_labels(&route.labels, &data, now);
        for (label, failure) in failures {
            warn!(route = %route.id, label, error = %report(&failure), "route label cannot be rendered, left out");
        }
        rendered
    }

    /// The exporter of spans, if tracing is configured.
    pub(in crate::engine) fn spans(&self) -> Option<&Arc<Sink>> {
        self.spans.as_ref()
    }

    pub(in crate::engine) fn parts(&self) -> &Parts {
        &self.parts
    }
}

impl ActiveIntegration {
    /// The key of its entry for a group in the notification log.
    pub(in crate::engine) fn entry_key(&self, group_key: &str, receiver: &str) -> EntryKey {
        EntryKey::new(group_key, receiver, self.kind, self.index)
    }

    pub(in crate::engine) fn policy(&self, route: &Route, muted_ends_now: bool) -> Policy {
        Policy {
            keeps_incidents: self.keeps_incidents,
            send_resolved: self.send_resolved,
            muted_ends_now,
            repeat_interval: route.repeat_interval,
        }
    }

    fn build(
        receiver: &str,
        integration: &crate::notify::Integration,
        parts: &Parts,
    ) -> Result<Self, BuildError> {
        let notifier = Notifier::build(receiver, integration, parts)?;
        Ok(Self {
            name: notifier.name().to_owned(),
            kind: notifier.kind(),
            index: u32::try_from(notifier.index()).unwrap_or(u32::MAX),
            send_resolved: notifier.send_resolved(),
            keeps_incidents: notifier.keeps_incidents(),
            permit: Topic::request(notifier.name()),
            notifier,
        })
    }
}
