//! Frontends and their backends as configured, with what operators and a reload leave of them.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

use tocsin_service::certificate::Expiry;

use crate::backend::Backend;
use crate::backend::stats::Counters;
use crate::config::{BasicAuth, BindOptions, Config, FrontendOptions, TlsBind};
use crate::http::tls::{self, TlsListener};
use crate::http::users::Users;

/// One address of a frontend.
pub(crate) struct Bind {
    /// As configured.
    pub options: BindOptions,
    /// TLS that it offers.
    pub tls: Option<TlsListener>,
    /// Whether it must offer TLS: where that cannot be had, nobody is served.
    pub needs_tls: bool,
}

impl Bind {
    /// An address with what `tls` names, read now.
    fn new(options: &BindOptions, tls: Option<&TlsBind>, http2: bool) -> Self {
        Bind {
            options: options.clone(),
            tls: tls.and_then(|t| tls::listener(t, http2).ok()),
            needs_tls: tls.is_some(),
        }
    }
}

/// The address called `text` in the configuration, unless a reload has removed it: no other one stands in, whose rules may be weaker.
pub(crate) fn bind_called<'a>(binds: &'a [Bind], text: &str) -> Option<&'a Bind> {
    binds.iter().find(|b| b.options.address == text)
}

/// A place where clients connect, with its numbers.
#[derive(Clone)]
pub(crate) struct Frontend {
    /// Number among all proxies, as `iid`.
    pub id: u32,
    /// As configured.
    pub options: FrontendOptions,
    /// Its row of numbers; streams are connections here.
    pub counters: Arc<Counters>,
    /// Its addresses.
    pub binds: Arc<Vec<Bind>>,
    /// Who is served, if not all are.
    pub users: Option<Arc<Users>>,
    /// Headers of clients that servers must not believe.
    pub strips: Arc<Vec<String>>,
    /// Where requests go.
    pub backend: Arc<Backend>,
    /// What operators have done to it.
    pub state: Arc<FrontendState>,
}

/// What stays of a frontend when its settings change.
#[derive(Debug)]
pub(crate) struct FrontendState {
    /// Accepts nobody while set.
    paused: AtomicBool,
    /// Its addresses were given up for good.
    stopped: AtomicBool,
    /// Clients at once.
    maxconn: AtomicU32,
    /// Clients that it has accepted and that have not left.
    pub open: AtomicU32,
    /// A client waits for a place here.
    pub crowded: AtomicBool,
}

impl std::fmt::Debug for Bind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Bind({})", self.options.address)
    }
}

impl std::fmt::Debug for Frontend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Frontend({})", self.options.name)
    }
}

impl Frontend {
    fn new(id: u32, options: &FrontendOptions, backend: Arc<Backend>, workers: usize) -> Self {
        let bind = |b: &BindOptions| Bind::new(b, b.tls.as_ref().or(options.tls.as_ref()), b.http2);
        let binds: Vec<_> = options.bind.iter().map(bind).collect();
        let told = binds.iter().filter_map(|b| b.tls.as_ref()?.client_header.clone());
        let mut strips: Vec<_> = told.collect();
        if options.basic_auth.is_some() {
            strips.push("Authorization".to_owned());
        }
        let users = options.basic_auth.as_ref();
        Frontend {
            id,
            options: options.clone(),
            counters: Arc::new(Counters::new(workers)),
            binds: Arc::new(binds),
            users: users.map(load_users),
            strips: Arc::new(strips),
            backend,
            state: Arc::new(FrontendState {
                paused: AtomicBool::new(false),
                stopped: AtomicBool::new(false),
                maxconn: AtomicU32::new(options.maxconn),
                open: AtomicU32::new(0),
                crowded: AtomicBool::new(false),
            }),
        }
    }

    /// These settings with the numbers and the state of the frontend as it was before.
    pub(crate) fn after(mut self, before: &Frontend, backend: Arc<Backend>) -> Self {
        self.counters = before.counters.clone();
        self.state = before.state.clone();
        self.backend = backend;
        // Addresses that were given up are bound again.
        self.state.stopped.store(false, Relaxed);
        if self.options.maxconn != before.options.maxconn {
            self.set_maxconn(self.options.maxconn);
        }
        self
    }

    /// The same frontend with another backend.
    pub(crate) fn over(&self, backend: Arc<Backend>) -> Self {
        Frontend { backend, ..self.clone() }
    }

    /// Whether it is for this client.
    pub(crate) fn admits(&self, client: IpAddr) -> bool {
        let allowed = &self.options.allow;
        allowed.is_empty() || allowed.iter().any(|block| block.contains(client))
    }

    /// Whether an operator has paused it.
    pub(crate) fn is_paused(&self) -> bool {
        self.state.paused.load(Relaxed)
    }

    /// Pauses or resumes it; false if it was so already.
    pub(crate) fn pause(&self, on: bool) -> bool {
        self.state.paused.swap(on, Relaxed) != on
    }

    /// Whether an operator has given up its addresses.
    pub(crate) fn is_stopped(&self) -> bool {
        self.state.stopped.load(Relaxed)
    }

    /// Its addresses are given up; false if they were already.
    pub(crate) fn stop(&self) -> bool {
        !self.state.stopped.swap(true, Relaxed)
    }

    /// Clients at once.
    pub(crate) fn maxconn(&self) -> u32 {
        self.state.maxconn.load(Relaxed)
    }

    /// Sets the limit of clients.
    pub(crate) fn set_maxconn(&self, maxconn: u32) {
        self.state.maxconn.store(maxconn, Relaxed);
    }
}

/// All proxies at one moment; replaced as a whole.
#[derive(Clone, Debug)]
pub(crate) struct Topology {
    /// What was configured.
    pub config: Config,
    /// Frontends in configured order.
    pub frontends: Vec<Arc<Frontend>>,
    /// Backends in configured order.
    pub backends: Vec<Arc<Backend>>,
    /// Number of the stats proxy.
    pub stats_id: u32,
    /// Its addresses.
    pub stats_binds: Arc<Vec<Bind>>,
    /// Who may change state on the stats page, in its mode `basic`.
    pub stats_users: Option<Arc<Users>>,
}

impl Topology {
    /// Fresh proxies for `workers` threads. HAProxy numbers its proxies from 2. Reads files.
    pub(crate) fn new(config: Config, workers: usize) -> Self {
        let first_backend = 2 + config.frontends.len();
        let id = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let backends: Vec<_> = (first_backend..)
            .zip(&config.backends)
            .map(|(n, options)| Arc::new(Backend::new(id(n), options.clone(), workers)))
            .collect();
        backends.iter().flat_map(|backend| &backend.servers).for_each(|server| server.load_tls());

        let frontends = (2..)
            .zip(&config.frontends)
            .filter_map(|(n, options)| {
                let wanted = |b: &&Arc<Backend>| b.options.name == options.default_backend;
                let backend = backends.iter().find(wanted).or(backends.first())?;
                Some(Arc::new(Frontend::new(id(n), options, backend.clone(), workers)))
            })
            .collect();
        let stats_id = id(first_backend + config.backends.len());
        let users = config.stats.as_ref().and_then(|s| s.users.as_ref());
        let stats_users = users.map(load_users);
        // The page speaks HTTP/1 only.
        let binds = config.stats.iter().flat_map(|s| &s.bind);
        let stats_binds = Arc::new(binds.map(|b| Bind::new(b, b.tls.as_ref(), false)).collect());
        Topology { config, frontends, backends, stats_id, stats_binds, stats_users }
    }

    /// `BACKEND/SERVER` of each server that is not in the configuration.
    pub(crate) fn added_servers(&self) -> Vec<String> {
        let mut added = Vec::new();
        for backend in &self.backends {
            let is_added = |name: &&str| backend.options.servers.iter().all(|s| s.name != *name);
            let names = backend.servers.iter().map(|server| server.name()).filter(is_added);
            added.extend(names.map(|name| format!("{}/{name}", backend.options.name)));
        }
        added
    }

    /// The certificates and CAs in use: on frontends, on the stats listener and towards servers.
    pub(crate) fn certificate_expiries(&self) -> Vec<Expiry> {
        let binds = self.frontends.iter().flat_map(|frontend| frontend.binds.iter());
        let listeners = binds.chain(self.stats_binds.iter()).filter_map(|bind| bind.tls.as_ref());
        let served = listeners.flat_map(|listener| listener.expiries.iter().cloned());

        let servers = self.backends.iter().flat_map(|backend| &backend.servers);
        let towards_servers =
            servers.filter_map(|server| Some(server.tls().ok()??.expiries.to_vec())).flatten();
        Expiry::by_file(served.chain(towards_servers).collect())
    }

    /// What a frontend has become, as the state they share tells; None if it is no more.
    pub(crate) fn successor(&self, frontend: &Frontend) -> Option<&Arc<Frontend>> {
        self.frontends.iter().find(|f| Arc::ptr_eq(&f.state, &frontend.state))
    }
}

/// Users whose file was checked before; nobody, should it have gone since.
fn load_users(options: &BasicAuth) -> Arc<Users> {
    Arc::new(Users::load(options).unwrap_or_else(|_| Users::nobody(options)))
}
