//! Backends: their servers, and which of them takes the next request. Time is milliseconds of uptime; sockets are not known here.

pub(crate) mod balance;
pub(crate) mod failure;
pub(crate) mod health;
pub(crate) mod identity;
pub(crate) mod idle;
pub(crate) mod node;
pub(crate) mod queue;
pub(crate) mod resolve;
pub(crate) mod series;
mod server;
pub(crate) mod stats;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

use crate::backend::balance::{Candidate, RoundRobin, better_of_two, least_busy};
use crate::backend::queue::Queue;
use crate::backend::series::History;
use crate::backend::stats::Counters;
use crate::config::{BackendOptions, Balance};
pub(crate) use server::{
    AdminState, ClusterView, HealthChange, Server, ServerSnapshot, ServerTarget,
};

/// A stream's slot on a server, counted against `maxconn` until it is released or dropped.
#[derive(Debug)]
pub(crate) struct Slot {
    pub server: Arc<Server>,
    backend: Arc<Backend>,
    is_released: bool,
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.release();
    }
}

impl Slot {
    /// Lets another request have the slot.
    pub(crate) fn release(&mut self) {
        if std::mem::replace(&mut self.is_released, true) {
            return;
        }

        self.server.active.fetch_sub(1, Relaxed);
        // Both are woken: only one request gets the slot, the others go on waiting.
        self.server.queue.wake();
        self.backend.queue.wake();
    }
}

/// Which server takes a request.
#[derive(Debug)]
pub(crate) enum ServerChoice {
    /// This one, and whether others are available too.
    Server(Slot, bool),
    /// Every available server is at its limit.
    Full,
    /// No server is available.
    NoneAvailable,
}

#[derive(Debug)]
pub(crate) struct Backend {
    /// Number among all proxies, `iid` in the statistics.
    pub id: u32,
    pub options: BackendOptions,
    /// In configured order.
    pub servers: Vec<Arc<Server>>,
    pub counters: Arc<Counters>,
    /// Requests that wait for any of its servers.
    pub queue: Arc<Queue>,
    pub history: Arc<History>,
    turns: Mutex<RoundRobin>,
    draws: AtomicU64,
    state: Arc<Mutex<BackendState>>,
}

#[derive(Debug, Default)]
struct BackendState {
    down: bool,
    looks_partitioned_since_ms: Option<u64>,
    is_partitioned: bool,
    downs: u64,
    changed_ms: u64,
    down_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BackendSnapshot {
    /// Whether any server is up.
    pub up: bool,
    /// Servers that are up and no backups.
    pub active: u32,
    /// Backups that are up.
    pub backup: u32,
    /// Sum of the weights of the servers in use.
    pub weight: u32,
    /// Times that the backend went down.
    pub downs: u64,
    /// Since the last change between up and down.
    pub since_change_s: u64,
    /// Sum of all times that it was down.
    pub downtime_s: u64,
}

impl Backend {
    /// A backend with new servers; its counters have a shard for each of `workers` threads.
    pub(crate) fn new(id: u32, options: BackendOptions, workers: usize) -> Self {
        let servers = (1..).zip(&options.servers);
        let servers = servers
            .map(|(id, o)| Arc::new(Server::new(id, o.clone(), options.check.clone(), workers)))
            .collect();
        Backend {
            id,
            options,
            servers,
            counters: Arc::new(Counters::new(workers)),
            queue: Arc::default(),
            history: Arc::default(),
            turns: Mutex::default(),
            draws: AtomicU64::new(0x9e37_79b9_7f4a_7c15),
            state: Arc::default(),
        }
    }

    /// This backend with other settings and servers. Counters, history and queue are shared with the old one, so that streams
    /// that end on either wake who waits.
    pub(crate) fn replaced(
        &self,
        id: u32,
        options: BackendOptions,
        servers: Vec<Arc<Server>>,
    ) -> Self {
        Backend {
            id,
            options,
            servers,
            counters: self.counters.clone(),
            queue: self.queue.clone(),
            history: self.history.clone(),
            turns: Mutex::default(),
            draws: AtomicU64::new(self.draw()),
            state: self.state.clone(),
        }
    }

    /// Lets queued requests choose again: a server may have come up, or its limit may have changed.
    pub(crate) fn wake(&self) {
        self.queue.wake();
        self.servers.iter().for_each(|s| s.queue.wake());
    }

    /// Takes a slot on the next server. Servers in `tried` are taken only if no other is available.
    pub(crate) fn choose(self: &Arc<Self>, tried: &[u32], now_ms: u64) -> ServerChoice {
        let mut turns = self.turns.lock();
        let tier = Tier::of(self);
        let preferred = |s: &Server| tier.prefers(s);
        let untried = |s: &Server| !tried.contains(&s.id);
        let available = self.servers.iter().filter(|s| tier.admits(s)).count();
        if available == 0 {
            return ServerChoice::NoneAvailable;
        }
        // Readiness and cluster size only order the servers: once the preferred ones have failed, the others are tried.
        let any = |which: &dyn Fn(&Server) -> bool| self.servers.iter().any(|s| which(s));
        let fresh = any(&|s| preferred(s) && untried(s));
        let rest = !fresh && any(&|s| tier.admits(s) && untried(s));
        let candidates = self.servers.iter().enumerate().filter_map(|(position, s)| {
            let takes = match (fresh, rest) {
                (true, _) => preferred(s) && untried(s),
                (_, true) => tier.admits(s) && untried(s),
                _ => preferred(s),
            };
            (takes && !s.is_full(now_ms)).then(|| Candidate {
                position,
                weight: s.scaled_weight(now_ms),
                active: s.active(),
            })
        });
        let position = match self.options.balance {
            Balance::RoundRobin => turns.next(candidates),
            Balance::LeastConn => least_busy(&mut turns, candidates),
            Balance::Random => better_of_two(self.draw(), candidates),
            Balance::First => candidates.map(|c| c.position).next(),
        };
        match position {
            Some(position) => ServerChoice::Server(self.slot(position), available > 1),
            // The last one has gone down since they were counted.
            None if self.available().next().is_none() => ServerChoice::NoneAvailable,
            None => ServerChoice::Full,
        }
    }

    /// Takes a slot on this server, whatever its limit.
    pub(crate) fn slot_on(self: &Arc<Self>, server: &Server) -> Option<Slot> {
        let position = self.servers.iter().position(|s| std::ptr::eq(s.as_ref(), server))?;
        Some(self.slot(position))
    }

    /// Takes a slot on this server if it is below its limit, whatever its health.
    pub(crate) fn free_slot_on(self: &Arc<Self>, server: &Server, now_ms: u64) -> Option<Slot> {
        let _one_at_a_time = self.turns.lock();
        if server.is_full(now_ms) { None } else { self.slot_on(server) }
    }

    /// Takes a slot on this server if it is up and below its limit.
    pub(crate) fn choose_server(self: &Arc<Self>, id: u32, now_ms: u64) -> ServerChoice {
        let _one_at_a_time = self.turns.lock();
        let position = self.servers.iter().position(|s| s.id == id && s.usable());
        match position {
            None => ServerChoice::NoneAvailable,
            Some(at) if self.servers[at].is_full(now_ms) => ServerChoice::Full,
            Some(at) => ServerChoice::Server(self.slot(at), false),
        }
    }

    fn slot(self: &Arc<Self>, position: usize) -> Slot {
        let server = self.servers[position].clone();
        server.active.fetch_add(1, Relaxed);
        Slot { server, backend: self.clone(), is_released: false }
    }

    /// Next number of a splitmix64 sequence.
    fn draw(&self) -> u64 {
        let mut z = self.draws.fetch_add(0x9e37_79b9_7f4a_7c15, Relaxed);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Servers that take the next requests: the best tier, and of it those that are ready and in the largest cluster.
    pub(crate) fn preferred(&self) -> impl Iterator<Item = &Arc<Server>> {
        let tier = Tier::of(self);
        self.servers.iter().filter(move |s| tier.prefers(s))
    }

    /// Servers that may take a request when the preferred ones have failed.
    pub(crate) fn available(&self) -> impl Iterator<Item = &Arc<Server>> {
        let tier = Tier::of(self);
        self.servers.iter().filter(move |s| tier.admits(s))
    }

    /// Servers that did not answer a post of alerts: used again once a check has passed, or when all others have failed.
    pub(crate) fn unresponsive(&self) -> Vec<u32> {
        self.available().filter(|s| s.is_unresponsive()).map(|s| s.id).collect()
    }

    /// Servers that are up, backups among them.
    pub(crate) fn usable(&self) -> impl Iterator<Item = &Arc<Server>> {
        self.servers.iter().filter(|s| s.usable())
    }

    /// Whether the alert nodes of this backend form one cluster, all of whose members are alive. A cluster with fewer members
    /// than there are nodes here leaves one of them out.
    pub(crate) fn is_one_cluster(&self) -> bool {
        let mut any = false;
        let (mut nodes, mut smallest) = (0, u32::MAX);
        for server in self.usable() {
            any = true;
            if server.is_alert_node.load(Relaxed) {
                nodes += u32::from(!server.shares_address.load(Relaxed));
                smallest = smallest.min(server.complete_cluster.load(Relaxed));
            }
        }
        any && nodes <= smallest
    }

    /// Whether the alert nodes have just split: each is in a complete cluster, yet not all in the same. True once for each split.
    /// It looks the same while a node restarts, so it must last, with all checks passing, until each node was checked twice more.
    pub(crate) fn has_new_partition(&self, now_ms: u64) -> bool {
        let is_complete = |s: &Arc<Server>| {
            s.complete_cluster.load(Relaxed) > 0 && s.snapshot(now_ms).last_check() != Some(false)
        };
        let mut nodes = self.usable().filter(|s| s.is_alert_node.load(Relaxed)).peekable();
        let looks_partitioned =
            nodes.peek().is_some() && nodes.all(is_complete) && !self.is_one_cluster();
        let interval = self.usable().map(|s| s.check.interval).max().unwrap_or_default();
        let mut state = self.state.lock();
        let since_ms =
            looks_partitioned.then(|| state.looks_partitioned_since_ms.unwrap_or(now_ms));
        state.looks_partitioned_since_ms = since_ms;
        let lasted = |since_ms| u128::from(now_ms.saturating_sub(since_ms));
        let is_partitioned =
            since_ms.is_some_and(|since_ms| lasted(since_ms) > 2 * interval.as_millis());
        !std::mem::replace(&mut state.is_partitioned, is_partitioned) && is_partitioned
    }

    /// Updates whether the backend is up; true for a change.
    pub(crate) fn refresh(&self, now_ms: u64) -> bool {
        let down = self.usable().next().is_none();
        let mut state = self.state.lock();
        if state.down == down {
            return false;
        }
        state.down = down;
        if down {
            state.downs += 1;
        } else {
            state.down_ms += now_ms.saturating_sub(state.changed_ms);
        }
        state.changed_ms = now_ms;
        true
    }

    pub(crate) fn snapshot(&self, now_ms: u64) -> BackendSnapshot {
        let count = |backup: bool| {
            let n = self.usable().filter(|s| s.options.backup == backup && s.weight() > 0).count();
            u32::try_from(n).unwrap_or(u32::MAX)
        };
        let state = self.state.lock();
        let since_ms = now_ms.saturating_sub(state.changed_ms);
        let down_now = if state.down { since_ms } else { 0 };
        let tier = Tier::of(self);
        BackendSnapshot {
            up: self.usable().next().is_some(),
            active: count(false),
            backup: count(true),
            weight: self.servers.iter().filter(|s| tier.prefers(s)).map(|s| s.weight()).sum(),
            downs: state.downs,
            since_change_s: since_ms / 1000,
            downtime_s: (state.down_ms + down_now) / 1000,
        }
    }
}

/// The best servers there are: active before backup, ready before not ready, the largest live cluster first.
#[derive(Clone, Copy, Debug)]
struct Tier {
    backup: bool,
    only: Option<u32>,
    ready: bool,
    live: u32,
}

impl Tier {
    fn of(backend: &Backend) -> Self {
        let takes = |s: &&Arc<Server>| s.usable() && s.weight() > 0;
        let all = || backend.servers.iter().filter(takes);
        let backup = all().all(|s| s.options.backup);
        let first = all().next().map(|s| s.id);
        let only = if backup && !backend.options.all_backups { first } else { None };
        let here = || all().filter(|s| s.options.backup == backup);
        let ready = here().any(|s| !s.not_ready.load(Relaxed));
        let in_ready = |s: &&Arc<Server>| !ready || !s.not_ready.load(Relaxed);
        let live = largest_cluster(here().filter(in_ready).map(|s| s.live.load(Relaxed)));
        Tier { backup, only, ready, live }
    }

    /// Whether the server may take traffic, whatever its readiness and cluster.
    fn admits(&self, server: &Server) -> bool {
        server.usable()
            && server.weight() > 0
            && server.options.backup == self.backup
            && self.only.is_none_or(|id| id == server.id)
    }

    fn prefers(&self, server: &Server) -> bool {
        let live = server.live.load(Relaxed);
        self.admits(server)
            && (!self.ready || !server.not_ready.load(Relaxed))
            && (live == 0 || live == self.live)
    }
}

/// The cluster size that the most servers confirm. The greatest size alone would select a frozen
/// node, whose last report still counts all members.
fn largest_cluster(sizes: impl Iterator<Item = u32> + Clone) -> u32 {
    let confirmed =
        |size: u32| sizes.clone().filter(move |other| *other == size).take(size as usize);
    sizes.clone().max_by_key(|size| (confirmed(*size).count(), *size)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backend::health::{CheckResult, CheckStatus, HealthTransition};
    use crate::config::{CheckOptions, Observe, OnError, ServerOptions};

    fn pool(servers: &[(&str, bool)]) -> Arc<Backend> {
        let mut options = BackendOptions::named("b");
        options.servers = servers
            .iter()
            .map(|(name, backup)| ServerOptions {
                backup: *backup,
                ..ServerOptions::new(name, "127.0.0.1:1")
            })
            .collect();
        Arc::new(Backend::new(3, options, 1))
    }

    fn result(status: CheckStatus) -> CheckResult {
        CheckResult { status, ..CheckResult::default() }
    }

    #[test]
    fn a_split_is_reported_once_and_a_restart_is_none() {
        let pool = pool(&[("a", false), ("b", false), ("c", false)]);
        let check = |at: usize, status, size| {
            let cluster = ClusterView { live: size, known: size, ready: true };
            pool.servers[at].check_ends(result(status), Some(cluster), 0);
        };
        let reports = |times: [u64; 3]| times.map(|s| pool.has_new_partition(s * 1000));
        [2, 2, 3].into_iter().enumerate().for_each(|(at, n)| check(at, CheckStatus::L7Ok, n));
        assert_eq!(reports([0, 10, 20]), [false; 3], "c has left, and was not checked since");
        check(2, CheckStatus::L4Connection, 0);
        assert_eq!(reports([30, 40, 60]), [false; 3], "c is stopped");
        check(2, CheckStatus::L7Ok, 1);
        assert_eq!(reports([70, 100, 110]), [false, true, false], "c is back, and stays alone");
    }

    fn names(pool: &Arc<Backend>, count: usize) -> String {
        let name = |choice| match choice {
            ServerChoice::Server(slot, _) => slot.server.name().to_owned(),
            ServerChoice::Full => "full".to_owned(),
            ServerChoice::NoneAvailable => "-".to_owned(),
        };
        (0..count).map(|_| name(pool.choose(&[], 0))).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn backups_serve_when_no_other_is_up() {
        let pool = pool(&[("a", false), ("b", true), ("c", true)]);
        assert_eq!(names(&pool, 2), "a a");
        let change = pool.servers[0].check_ends(result(CheckStatus::L4Connection), None, 5);
        assert_eq!(change.unwrap().flip, HealthTransition::Down);
        assert_eq!(names(&pool, 2), "b b");
        pool.servers[1].set_admin(AdminState::Drain, 6);
        pool.servers[2].set_admin(AdminState::Maint, 6);
        assert_eq!(names(&pool, 1), "-");
        assert!(pool.refresh(7) && !pool.snapshot(7).up);
    }

    #[test]
    fn a_tried_server_is_the_last_choice() {
        let pool = pool(&[("a", false), ("b", false)]);
        for tried in [[1u32].as_slice(), &[1, 2]] {
            let ServerChoice::Server(slot, others) = pool.choose(tried, 0) else { unreachable!() };
            assert!(others);
            assert!(tried.len() == 2 || slot.server.name() == "b");
        }
    }

    #[test]
    fn limit_counts_streams() {
        let pool = pool(&[("a", false)]);
        pool.servers[0].set_maxconn(1);
        let held = pool.choose(&[], 0);
        std::assert_matches!(pool.choose(&[], 0), ServerChoice::Full);
        drop(held);
        std::assert_matches!(pool.choose(&[], 0), ServerChoice::Server(_, false));
    }

    #[test]
    fn ready_nodes_of_the_larger_cluster_are_preferred() {
        let pool = pool(&[("a", false), ("b", false), ("c", false)]);
        let view = |live, ready| Some(ClusterView { live, known: 3, ready });
        pool.servers[0].check_ends(result(CheckStatus::L7Ok), view(3, false), 1);
        pool.servers[1].check_ends(result(CheckStatus::L7Ok), view(1, true), 1);
        assert_eq!(names(&pool, 2), "b c");
        pool.servers[2].check_ends(result(CheckStatus::L7Ok), view(2, true), 1);
        assert_eq!(names(&pool, 2), "c c");
        assert!(!pool.is_one_cluster());
        pool.servers[1].set_admin(AdminState::Maint, 2);
        pool.servers[2].set_admin(AdminState::Maint, 2);
        assert_eq!(names(&pool, 1), "a");
        assert!(pool.is_one_cluster());
    }

    #[test]
    fn the_outdated_report_of_a_frozen_node_attracts_no_requests() {
        let pool = pool(&[("a", false), ("b", false), ("c", false)]);
        let report = |sizes: [u32; 3]| {
            for (server, live) in pool.servers.iter().zip(sizes) {
                let view = ClusterView { live, known: 3, ready: true };
                server.check_ends(result(CheckStatus::L7Ok), Some(view), 0);
            }
        };

        report([3, 2, 2]);
        assert_eq!(names(&pool, 4), "b c b c");

        report([3, 3, 3]);
        pool.servers[0].check_ends(result(CheckStatus::L7Timeout), None, 0);
        assert!(pool.servers[0].usable());
        assert_eq!(names(&pool, 4), "b c b c");
    }

    #[test]
    fn a_dead_node_of_the_larger_cluster_does_not_block_the_others() {
        let pool = pool(&[("a", false), ("b", false), ("c", false)]);
        for (server, live) in pool.servers.iter().zip([3, 1, 1]) {
            let view = ClusterView { live, known: 3, ready: true };
            server.check_ends(result(CheckStatus::L7Ok), Some(view), 0);
        }
        assert_eq!(names(&pool, 2), "a a");
        let after = |tried: &[u32]| match pool.choose(tried, 0) {
            ServerChoice::Server(slot, others) => (slot.server.name().to_owned(), others),
            _ => panic!("nobody"),
        };
        assert_eq!(after(&[]), ("a".to_owned(), true));
        assert_ne!(after(&[pool.servers[0].id]).0, "a");
        // As after a refused connection.
        pool.servers[0].clear_cluster_size();
        let all = names(&pool, 3);
        assert!(["a", "b", "c"].iter().all(|name| all.contains(name)), "{all}");
    }

    #[test]
    fn maintenance_keeps_and_return_restarts_health() {
        let pool = pool(&[("a", false)]);
        let server = &pool.servers[0];
        server.check_ends(result(CheckStatus::L7Ok), None, 0);
        server.set_admin(AdminState::Maint, 1000);
        assert_eq!(server.snapshot(3000).status, "MAINT");
        assert!(!server.wants_checks());
        server.set_admin(AdminState::Ready, 4000);
        assert_eq!(server.snapshot(5000).status, "UP 1/3");
        server.set_admin(AdminState::Drain, 5000);
        assert_eq!(server.snapshot(6000).status, "DRAIN 1/3");
        assert_eq!(server.snapshot(6000).since_change_s, 1);
    }

    #[test]
    fn a_server_that_asks_for_no_load_and_then_fails_gets_none() {
        use CheckStatus::{L4Connection, L7Ok, L7OkConditional};
        let pool = pool(&[("a", false)]);
        let server = &pool.servers[0];
        let checks = [
            (L7Ok, "UP"),
            (L7OkConditional, "NOLB"),
            (L4Connection, "NOLB 2/3"),
            (L4Connection, "NOLB 1/3"),
            (L4Connection, "DOWN"),
            (L7OkConditional, "DOWN"),
            (L7Ok, "DOWN 1/2"),
            (L7Ok, "UP"),
            (L7OkConditional, "NOLB"),
            (L7Ok, "UP"),
        ];
        for (status, shown) in checks {
            server.check_ends(result(status), None, 1);
            let now = server.snapshot(1);
            assert_eq!((now.status.as_str(), now.usable), (shown, shown == "UP"));
        }
    }

    #[test]
    fn errors_in_a_row_do_what_the_rule_says() {
        let rule = |on_error| Observe {
            mode: crate::config::ObserveMode::Layer4,
            error_limit: 3,
            on_error,
        };
        let pool = pool(&[("a", false)]);
        let server = &pool.servers[0];
        server.check_ends(result(CheckStatus::L7Ok), None, 0);
        let fail =
            |on_error| (0..3).filter_map(|_| server.observe(&rule(on_error), false, 1)).count();
        server.observe(&rule(OnError::MarkDown), false, 1);
        server.observe(&rule(OnError::MarkDown), true, 1);
        assert_eq!(fail(OnError::FailCheck), 0);
        assert_eq!(server.snapshot(1).status, "UP 2/3");
        assert_eq!(fail(OnError::SuddenDeath), 0);
        assert_eq!(server.snapshot(1).status, "UP 1/3");
        assert_eq!(fail(OnError::MarkDown), 1);
        assert_eq!(server.snapshot(1).result.status, CheckStatus::Observed);
    }

    #[test]
    fn a_server_ramps_after_it_came_up() {
        let options = ServerOptions {
            slow_start: std::time::Duration::from_secs(10),
            ..ServerOptions::new("a", "127.0.0.1:1")
        };
        let server = Server::new(1, options, CheckOptions::default(), 1);
        assert_eq!(server.throttle(0), None);
        server.force_health(false, false, 100);
        server.force_health(true, false, 1000);
        assert_eq!(server.throttle(1000), Some(1));
        assert_eq!(server.throttle(6000), Some(50));
        assert_eq!(server.throttle(11000), None);
        server.set_admin(AdminState::Maint, 20_000);
        server.set_admin(AdminState::Ready, 30_000);
        assert_eq!(server.throttle(32_000), Some(20));
    }
}
