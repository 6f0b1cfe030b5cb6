//! What all threads of the balancer share, each part with its owner's name.

pub(crate) mod admit;
pub(crate) mod clock;
pub(crate) mod command;
pub(crate) mod control;
pub(crate) mod events;
pub(crate) mod load;
pub(crate) mod process;
pub(crate) mod proxies;
pub(crate) mod saved;
pub(crate) mod server_state;
mod state_file;
pub(crate) mod token;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};

use arc_swap::ArcSwap;
use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_service::health::refusals::Refusals;
use tocsin_service::host::Loops;
use tokio::sync::Notify;

use crate::backend::stats::Counters;
use crate::backend::{Backend, Server};
use crate::http::captured::CapturedErrors;
use crate::http::watch::Register;
use crate::log::access::AccessLog;
use crate::sockets::Sockets;
use admit::Admission;
use clock::Clock;
use events::Event;
use process::Process;
use proxies::Topology;
use token::Token;

/// The shared state.
#[derive(Debug)]
pub(crate) struct Balancer {
    /// Frontends and backends. Only the control thread replaces them, and never awaits meanwhile.
    pub topology: ArcSwap<Topology>,
    state_file: state_file::PendingSaves,
    /// The control thread and the workers.
    pub loops: Arc<Loops>,
    /// Servers came or went: checks must follow.
    pub changed: Notify,
    pub clock: Clock,
    pub process: Process,
    pub threads: Threads,
    pub admission: Admission,
    pub alerts: AlertPosts,
    pub stats: StatsListener,
    pub sockets: Sockets,
    pub log: AccessLog,
    /// What could not be read lately.
    pub errors: CapturedErrors,
    events: Mutex<VecDeque<Event>>,
    /// The admin token.
    pub admin: Token,
    /// Number of the next connection.
    pub next_id: AtomicU64,
}

/// The worker threads.
#[derive(Debug)]
pub(crate) struct Threads {
    pub count: usize,
    /// Connections of each.
    pub registers: Vec<Arc<Register>>,
    /// Clients of each.
    pub clients: Vec<AtomicU32>,
}

/// Posts of alerts.
#[derive(Debug, Default)]
pub(crate) struct AlertPosts {
    /// Bytes of those that are kept.
    pub kept_bytes: AtomicU64,
    /// How many of them wait for a server.
    pub waiting: AtomicU64,
    /// Uptime in ms at the last one.
    pub last_ms: AtomicU64,
    /// Those that the balancer itself has refused.
    pub refusals: Refusals,
}

/// The listener of the stats page.
#[derive(Debug)]
pub(crate) struct StatsListener {
    /// Its row of numbers.
    pub counters: Counters,
    /// Its connections.
    pub register: Arc<Register>,
}

impl Balancer {
    /// Shared state for these proxies, served by so many threads since `started`.
    pub(crate) fn new(
        topology: Topology,
        process: Process,
        threads: usize,
        started: Timestamp,
        log: AccessLog,
        admin: Token,
    ) -> Self {
        Balancer {
            admission: Admission::new(topology.config.global.maxconn),
            topology: ArcSwap::from_pointee(topology),
            state_file: state_file::PendingSaves::default(),
            loops: Arc::default(),
            changed: Notify::new(),
            clock: Clock::new(started),
            process,
            threads: Threads {
                count: threads,
                registers: (0..threads).map(|_| Arc::default()).collect(),
                clients: (0..threads).map(|_| AtomicU32::new(0)).collect(),
            },
            alerts: AlertPosts::default(),
            stats: StatsListener { counters: Counters::new(threads), register: Arc::default() },
            sockets: Sockets::default(),
            log,
            errors: CapturedErrors::default(),
            events: Mutex::default(),
            admin,
            next_id: AtomicU64::new(0),
        }
    }

    /// The backend that a server is in now.
    pub(crate) fn backend_of(&self, server: &Arc<Server>) -> Option<Arc<Backend>> {
        let topology = self.topology.load();
        let mine = |b: &&Arc<Backend>| b.servers.iter().any(|s| Arc::ptr_eq(s, server));
        topology.backends.iter().find(mine).cloned()
    }

    /// What a backend has become, as the queue they share tells; itself, if it is no more.
    pub(crate) fn successor(&self, backend: &Arc<Backend>) -> Arc<Backend> {
        let topology = self.topology.load();
        let same = |b: &&Arc<Backend>| Arc::ptr_eq(&b.queue, &backend.queue);
        topology.backends.iter().find(same).unwrap_or(backend).clone()
    }

    /// Client connections now.
    pub(crate) fn clients(&self) -> u32 {
        self.admission.clients.load(Relaxed)
    }

    /// Wall time now.
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    /// Lines that the access log and the program's own log have lost.
    pub(crate) fn dropped_log_lines(&self) -> u64 {
        self.log.dropped() + tocsin_service::log::STDERR.dropped()
    }
}
