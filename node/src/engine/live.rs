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

use super::flush::{Delivery, Topic, WaitTable};
use crate::client::{BuildError, report};
use crate::config::Config;
use crate::exporter;
use crate::message::{self, Kv};
use crate::notify::{Notifier, Parts};
use crate::trace::Sink;

/// The configuration in effect. A reload replaces it and cancels its `stop`.
pub(crate) struct Live {
    pub(super) config: Arc<Config>,
    pub(super) largest_group_interval: Duration,
    /// Ends its deliveries; requests already written may finish.
    pub(super) stop: CancellationToken,
    pub(super) waiting: WaitTable<Delivery>,
    receivers: HashMap<Box<str>, Vec<LiveIntegration>>,
    parts: Parts,
    /// The exporter of spans, if tracing is configured.
    spans: Option<Arc<Sink>>,
}

/// One integration of a receiver, ready to send.
pub(super) struct LiveIntegration {
    /// `receiver/kind[index]`.
    pub(super) name: String,
    pub(super) kind: &'static str,
    pub(super) index: u32,
    pub(super) send_resolved: bool,
    keeps_incidents: bool,
    pub(super) notifier: Notifier,
    /// What a delivery needs to make a request.
    pub(super) permit: Topic,
}

impl Live {
    /// Builds the integrations of every receiver. One that no route names may still have to hear of ends; it is left out if it cannot be built.
    /// # Errors
    /// Every integration that cannot be built, and tracing if it cannot.
    pub(super) fn build(
        config: Arc<Config>,
        parts: Parts,
        stop: CancellationToken,
    ) -> Result<Self, Vec<BuildError>> {
        let (mut receivers, mut failures) = (HashMap::new(), Vec::new());
        for receiver in &config.receivers {
            let build = |integration| LiveIntegration::build(&receiver.name, integration, &parts);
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

    pub(super) fn routes(&self) -> &Arc<Routes> {
        &self.config.routes
    }

    /// The integrations of a receiver.
    pub(super) fn integrations(&self, receiver: &str) -> &[LiveIntegration] {
        self.receivers.get(receiver).map(Vec::as_slice).unwrap_or_default()
    }

    /// How many receivers routes name, and how many integrations these have.
    pub(super) fn counts(&self) -> (usize, usize) {
        let receivers = self.receivers.iter().filter(|(name, _)| self.routes().leads_to(name));
        receivers.fold((0, 0), |(count, sum), (_, all)| (count + 1, sum + all.len()))
    }

    /// The labels of the route, rendered for these alerts. A label whose template fails is left out.
    pub(super) fn route_labels(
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
    pub(super) fn spans(&self) -> Option<&Arc<Sink>> {
        self.spans.as_ref()
    }

    pub(super) fn parts(&self) -> &Parts {
        &self.parts
    }
}

impl LiveIntegration {
    /// The key of its entry for a group in the notification log.
    pub(super) fn entry_key(&self, group_key: &str, receiver: &str) -> EntryKey {
        EntryKey::new(group_key, receiver, self.kind, self.index)
    }

    pub(super) fn policy(&self, route: &Route, muted_ends_now: bool) -> Policy {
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
