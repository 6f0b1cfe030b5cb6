//! The configuration in effect, with the integrations that were built from it.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use tocsin_core::label::Labels;
use tocsin_core::nflog::EntryKey;
use tocsin_core::notification::Policy;
use tocsin_core::route::{Route, Routes};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::client::{BuildError, report};
use crate::config::Config;
use crate::engine::tables::ledger::Addressee;
use crate::exporter;
use crate::message::{self, Kv};
use crate::notify::{Integration, Notifier, Parts, Receiver};
use crate::options::Options;
use crate::trace::Sink;

/// The least time for which a request without a configured timeout may run.
const TIMEOUT_MIN: Duration = Duration::from_secs(60);

/// The configuration in effect. A reload replaces it and cancels its `stop`.
pub(crate) struct ActiveConfig {
    pub(in crate::engine) config: Arc<Config>,
    pub(in crate::engine) largest_group_interval: Duration,
    /// No further request may begin; requests under way finish.
    pub(in crate::engine) stop: CancellationToken,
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
    pub(in crate::engine) send_resolved: bool,
    pub(in crate::engine) notifier: Notifier,
    pub(in crate::engine) addressee: Arc<Addressee>,
    /// Names its request slots. It stays the same when integrations are reordered.
    pub(in crate::engine) lane: u64,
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
        let ambiguous = ambiguous_destinations(&config);
        for receiver in &config.receivers {
            let build =
                |integration| ActiveIntegration::build(receiver, integration, &ambiguous, &parts);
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
        drop(ambiguous);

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
        Ok(Self { largest_group_interval, stop, receivers, parts, spans, config })
    }

    pub(in crate::engine) fn routes(&self) -> &Arc<Routes> {
        &self.config.routes
    }

    /// The integrations of a receiver.
    pub(in crate::engine) fn integrations(&self, receiver: &str) -> &[ActiveIntegration] {
        self.receivers.get(receiver).map(Vec::as_slice).unwrap_or_default()
    }

    pub(super) fn has_receiver(&self, name: &str) -> bool {
        self.receivers.contains_key(name)
    }

    /// The name of a ledger's receiver or, if that is gone, of the only receiver with its destination.
    pub(in crate::engine) fn present_name(&self, addressee: &Addressee) -> Option<&str> {
        if let Some((name, _)) = self.receivers.get_key_value(&addressee.receiver) {
            return Some(name);
        }

        let all = self.receivers.values().flatten().map(|integration| &integration.addressee);
        let mut same = all.filter(|other| other.destination == addressee.destination);
        same.next().filter(|_| same.next().is_none()).map(|other| &*other.receiver)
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
    pub(in crate::engine) fn entry_key(&self, group_key: &str) -> EntryKey {
        EntryKey::new(group_key, &self.addressee.receiver, self.kind, self.addressee.index)
    }

    pub(in crate::engine) fn policy(&self, route: &Route, options: &Options) -> Policy {
        // The integration applies a configured timeout itself, to each of its requests.
        let configured = self.notifier.timeout().unwrap_or_default();
        Policy {
            keeps_incidents: self.notifier.keeps_incidents(),
            send_resolved: self.send_resolved,
            muted_ends_now: options.muted_ends_now,
            repeat_interval: route.repeat_interval,
            group_interval: route.group_interval,
            timeout: configured.max(route.group_interval).max(TIMEOUT_MIN),
            max_delay: options.notify_max_delay,
            retention: options.data_retention,
        }
    }

    fn build(
        receiver: &Receiver,
        integration: &Integration,
        ambiguous: &HashSet<(&str, u64)>,
        parts: &Parts,
    ) -> Result<Self, BuildError> {
        let notifier = Notifier::build(&receiver.name, integration, parts)?;
        let mut destination = integration.destination;
        if ambiguous.contains(&(&*receiver.name, destination)) {
            destination = xxh3_64_with_seed(notifier.name().as_bytes(), destination);
        }

        let addressee = Addressee {
            receiver: receiver.name.clone(),
            kind: notifier.kind().into(),
            index: u32::try_from(notifier.index()).unwrap_or(u32::MAX),
            destination,
        };
        Ok(Self {
            name: notifier.name().to_owned(),
            kind: notifier.kind(),
            send_resolved: notifier.send_resolved(),
            addressee: Arc::new(addressee),
            lane: xxh3_64_with_seed(receiver.name.as_bytes(), destination),
            notifier,
        })
    }
}

/// Destinations that two integrations of one group share, each with the names of their receivers.
/// Sibling routes with equal matchers have the same groups.
fn ambiguous_destinations(config: &Config) -> HashSet<(&str, u64)> {
    let mut route_keys = HashMap::<&str, HashSet<&str>>::new();
    for (_, route) in config.routes.iter() {
        route_keys.entry(&route.receiver).or_default().insert(&route.key);
    }

    let mut users = HashMap::<(&str, u64), Vec<&str>>::new();
    for Receiver { name, integrations, .. } in &config.receivers {
        // The name stands in for the routes of a receiver that has none.
        for key in route_keys.get(&**name).into_iter().flatten().copied().chain([&**name]) {
            for integration in integrations {
                users.entry((key, integration.destination)).or_default().push(name);
            }
        }
    }

    users
        .into_iter()
        .filter(|(_, names)| names.len() > 1)
        .flat_map(|((_, destination), names)| {
            names.into_iter().map(move |name| (name, destination))
        })
        .collect()
}
