//! An integration that is ready to send, and the identity under which its state is kept.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use tocsin_core::nflog::EntryKey;
use tocsin_core::nflog::integration_name;
use tocsin_core::notification::Policy;
use tocsin_core::route::Route;
use tocsin_core::timeline::Recipient;
use tokio::sync::Semaphore;
use tokio_util::task::TaskTracker;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::client::BuildError;
use crate::config::Config;
use crate::engine::tables::ledger::Addressee;
use crate::notify::{Integration, Notifier, NotifierEnv, Receiver};
use crate::options::Options;

/// The least time for which a request without a configured timeout may run.
const TIMEOUT_MIN: Duration = Duration::from_secs(60);
/// Lines that may wait for one integration.
const LINES_MAX: usize = 64;

/// One integration of a receiver, ready to send.
#[derive(Clone)]
pub(in crate::engine) struct ActiveIntegration {
    /// `receiver/kind[index]`.
    pub(in crate::engine) name: String,
    /// The receiver that configures it. For a fallback, `addressee` names the receiver that fails.
    pub(in crate::engine) receiver: Box<str>,
    pub(in crate::engine) kind: &'static str,
    pub(in crate::engine) send_resolved: bool,
    pub(in crate::engine) notifier: Arc<Notifier>,
    pub(in crate::engine) addressee: Arc<Addressee>,
    /// See [`Integration::endpoint`].
    pub(in crate::engine) endpoint: u64,
    /// Names its request slots. It stays the same when integrations are reordered.
    pub(in crate::engine) slots_key: u64,
    pub(in crate::engine) queue: Arc<LineQueue>,
}

/// Keeps the lines about acknowledgements in order, and behind all notifications.
pub(in crate::engine) struct LineQueue {
    /// Each delivery holds a token. The tracker is closed, so waiting ends whenever it is empty.
    pub(in crate::engine) deliveries: TaskTracker,
    pub(in crate::engine) places: Semaphore,
    pub(in crate::engine) turn: Semaphore,
}

impl Default for LineQueue {
    fn default() -> Self {
        let deliveries = TaskTracker::new();
        deliveries.close();
        Self { deliveries, places: Semaphore::new(LINES_MAX), turn: Semaphore::new(1) }
    }
}

impl ActiveIntegration {
    pub(in crate::engine) fn is_fallback(&self) -> bool {
        self.receiver != self.addressee.receiver
    }

    pub(in crate::engine) fn recipient(&self) -> Recipient {
        Recipient {
            fallback: self.is_fallback().then(|| self.receiver.clone()),
            integration: integration_name(self.kind, self.addressee.index).into(),
        }
    }

    /// The key of its entry for a group in the notification log.
    pub(in crate::engine) fn entry_key(&self, group_key: &str) -> EntryKey {
        self.addressee.entry_key(group_key)
    }

    pub(in crate::engine) fn policy(&self, route: &Route, options: &Options) -> Policy {
        // The integration applies a configured timeout itself, to each of its requests.
        let configured = self.notifier.timeout().unwrap_or_default();
        Policy {
            keeps_incidents: self.notifier.keeps_incidents(),
            is_fallback: self.is_fallback(),
            send_resolved: self.send_resolved,
            muted_ends_now: options.muted_ends_now,
            repeat_interval: route.repeat_interval,
            group_interval: route.group_interval,
            timeout: configured.max(route.group_interval).max(TIMEOUT_MIN),
            max_delay: options.notify_max_delay,
            retention: options.data_retention,
        }
    }

    pub(super) fn build(
        receiver: &Receiver,
        integration: &Integration,
        ambiguous: &HashSet<(&str, u64)>,
        parts: &NotifierEnv,
    ) -> Result<Self, BuildError> {
        let notifier = Notifier::build(&receiver.name, integration, parts)?;
        let mut destination = integration.destination;
        if ambiguous.contains(&(&*receiver.name, destination)) {
            destination = xxh3_64_with_seed(notifier.name().as_bytes(), destination);
        }

        // A service that limits concurrent requests counts them by the sender's address.
        let slots_key = match notifier.requests_max() {
            Some(_) => xxh3_64_with_seed(notifier.kind().as_bytes(), 0),
            None => xxh3_64_with_seed(receiver.name.as_bytes(), destination),
        };

        let addressee = Addressee {
            receiver: receiver.name.clone(),
            kind: notifier.kind().into(),
            index: u32::try_from(notifier.index()).unwrap_or(u32::MAX),
            destination,
        };
        Ok(Self {
            name: notifier.name().to_owned(),
            receiver: receiver.name.clone(),
            kind: notifier.kind(),
            send_resolved: notifier.send_resolved(),
            addressee: Arc::new(addressee),
            endpoint: integration.endpoint,
            slots_key,
            queue: Arc::default(),
            notifier: Arc::new(notifier),
        })
    }
}

/// Destinations that two integrations of one group share, each with the names of their receivers.
/// Sibling routes with equal matchers have the same groups.
pub(super) fn ambiguous_destinations(config: &Config) -> HashSet<(&str, u64)> {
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
