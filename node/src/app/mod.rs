//! What the API and the pages share: the state that answers are made from, and the request as their handlers see it.

mod query;
mod stall;
mod streams;

use std::sync::Arc;

use http::Method;
use jiff::Timestamp;
use tocsin_service::host::{self, Loops};
use tocsin_service::web::{BasicLogin, BodyBudget, Gate, Peer};
use tokio_util::sync::CancellationToken;

use crate::{access::Actor, engine::Handle, health::Health, metrics::Metrics};
pub(crate) use query::{Query, escapes_are_right, unescape};
pub(crate) use stall::{RecentStall, Stalls};
use streams::Streams;

/// The state that all handlers share.
pub(crate) struct App {
    /// Alerts, groups, silences, the configuration, the cluster, the flags.
    pub(crate) engine: Handle,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) health: Health,
    pub(crate) loops: Arc<Loops>,
    /// Prefix of every path: empty, or `/` and a name.
    pub(crate) prefix: String,
    pub(crate) stalls: Stalls,
    pub(crate) bodies: BodyBudget,
    /// Open event streams of pages.
    pub(crate) streams: Streams,
}

impl App {
    /// Walks over whole tables, one request at a time and off the thread that serves posts.
    /// `None` if the work has panicked.
    pub(crate) async fn search<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Handle) -> T + Send + 'static,
    ) -> Option<T> {
        static TURN: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(1);

        let turn = TURN.acquire().await;
        let engine = self.engine.clone();
        let found = host::compute(move || {
            let _turn = turn;
            work(&engine)
        });
        found.await.ok()
    }

    /// The prefix is that of the external URL unless given. `stop` ends the streams of events.
    pub(crate) fn new(
        engine: Handle,
        gate: Option<Arc<Gate>>,
        loops: Arc<Loops>,
        stop: CancellationToken,
    ) -> Self {
        let prefix = match &engine.options().web_route_prefix {
            Some(prefix) => prefix.clone(),
            None => url::Url::parse(engine.external_url())
                .map_or_else(|_| String::new(), |url| url.path().to_owned()),
        };
        let prefix = prefix.trim_matches('/');
        let prefix = if prefix.is_empty() { String::new() } else { format!("/{prefix}") };
        let registry = Arc::clone(engine.cluster().registry());
        let metrics = Arc::new(Metrics::new(registry, engine.options()));
        Self {
            health: Health::new(engine.clone(), Arc::clone(&metrics), gate, Arc::clone(&loops)),
            loops,
            metrics,
            prefix,
            stalls: Stalls::default(),
            bodies: BodyBudget::new(engine.options().memory.bodies()),
            streams: Streams::new(stop),
            engine,
        }
    }
}

/// A request without its body, as handlers get it.
pub(crate) struct HttpRequest<'a> {
    pub(crate) method: &'a Method,
    /// The path below the prefix, unescaped, cut at `/`; a slash at the end leaves no empty part.
    pub(crate) path: &'a [&'a str],
    pub(crate) query: &'a Query<'a>,
    pub(crate) head: &'a http::request::Parts,
    pub(crate) peer: &'a Peer,
    pub(crate) actor: &'a Actor,
    pub(crate) now: Timestamp,
}

impl HttpRequest<'_> {
    /// Whether the request is anonymous although `web.yml` has users.
    pub(crate) fn can_log_in(&self) -> bool {
        self.actor.name().is_none()
            && matches!(self.head.extensions.get(), Some(BasicLogin::Unverified(_)))
    }

    /// Whether test notifications are allowed. Without a login, anybody who reaches the node could page people.
    pub(crate) fn may_test_receivers(&self, app: &App) -> bool {
        app.engine.options().web_enable_receiver_test.unwrap_or(self.actor.name().is_some())
    }

    /// The user name in the header of `--web.creator-header`, for which a proxy vouches: the creator of silences.
    pub(crate) fn vouched_creator(&self) -> Option<&str> {
        self.actor.creator.as_deref()
    }
}
