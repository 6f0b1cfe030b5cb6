//! One server: its address, weight, limits and state, as checks, traffic and operators set them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};

use arc_swap::{ArcSwap, ArcSwapOption};
use parking_lot::{Mutex, MutexGuard};
use tocsin_service::health::Member;

use crate::backend::health::{CheckResult, CheckStatus, Health, HealthTransition};
use crate::backend::node::{NodeReport, NodeStatus, ServerKind};
use crate::backend::queue::Queue;
use crate::backend::stats::Counters;
use crate::config::{CheckOptions, Observe, OnError, ServerOptions};
use crate::http::tls::{self, TlsClient};

/// Weights are multiplied by it while they are compared, so that slow start has small steps.
const SCALE: u32 = 256;

/// Administrative state of a server, set by operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AdminState {
    /// Traffic and checks.
    Ready,
    /// No new traffic, checks go on.
    Drain,
    /// No new traffic and no checks.
    Maint,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ServerTarget {
    /// `HOST:PORT` as configured or set.
    pub text: String,
    /// The address that it resolved to.
    pub address: Option<SocketAddr>,
}

/// Cluster of an alert node as its last check reported it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClusterView {
    /// Live members.
    pub live: u32,
    /// Known members.
    pub known: u32,
    /// Whether `/-/ready` passed.
    pub ready: bool,
}

/// Change of a server between up and down.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HealthChange {
    pub flip: HealthTransition,
    /// The check that caused it.
    pub result: CheckResult,
}

static KEYS: AtomicU64 = AtomicU64::new(1);

#[derive(Debug)]
pub(crate) struct Server {
    /// Number in its backend, from 1.
    pub id: u32,
    /// Unique in the process; it stays when the settings change.
    pub key: u64,
    pub options: ServerOptions,
    pub counters: Counters,
    pub check: CheckOptions,
    target: ArcSwap<ServerTarget>,
    tls: ArcSwapOption<TlsClient>,
    weight: AtomicU32,
    maxconn: AtomicU32,
    usable: AtomicBool,
    pub(super) not_ready: AtomicBool,
    pub(super) live: AtomicU32,
    /// Members of its cluster if all are alive, else 0.
    pub(super) complete_cluster: AtomicU32,
    /// Assumed until the server has answered as something else.
    pub(super) is_alert_node: AtomicBool,
    /// Whether another server before it is at the same address of the same name.
    pub(super) shares_address: AtomicBool,
    /// Whether its checks tell what `/api/v2/status` would.
    pub introduces_itself: AtomicBool,
    unresponsive: AtomicBool,
    pub(super) active: AtomicU32,
    /// Requests that wait for this server.
    pub queue: Queue,
    errors_in_row: AtomicU32,
    /// Starts the next check at once.
    pub check_now: tokio::sync::Notify,
    /// Grows whenever the connections in the pool must no longer be used.
    generation: AtomicU32,
    idle: AtomicU32,
    up_since_ms: AtomicU64,
    state: Mutex<ServerState>,
}

#[derive(Debug)]
struct ServerState {
    health: Health,
    admin: AdminState,
    refuses_load: bool,
    checks_on: bool,
    result: CheckResult,
    running: bool,
    failed_checks: u64,
    downs: u64,
    changed_ms: u64,
    down_ms: u64,
    cluster: Option<ClusterView>,
    kind: Option<ServerKind>,
    /// Whether the node has reported the same number of members twice in a row.
    has_steady_members: bool,
    report: NodeReport,
    last_member: Option<Member>,
}

/// State of a server at one moment, for pages and sockets.
#[derive(Clone, Debug)]
pub(crate) struct ServerSnapshot {
    /// `UP`, `UP 2/3`, `DOWN`, `MAINT`, `no check`.
    pub status: String,
    /// Whether it takes traffic, whatever its weight.
    pub usable: bool,
    /// Whether its health is up.
    pub up: bool,
    pub admin: AdminState,
    pub health: Health,
    /// Whether checks are configured.
    pub checked: bool,
    /// Whether checks are enabled at present.
    pub checks_on: bool,
    /// Of the last check.
    pub result: CheckResult,
    /// Whether a check is running.
    pub running: bool,
    /// Checks that failed while it was up.
    pub failed_checks: u64,
    /// Times that it went down.
    pub downs: u64,
    /// Since the last change of its state.
    pub since_change_s: u64,
    /// Sum of all times that it was down.
    pub downtime_s: u64,
    pub cluster: Option<ClusterView>,
    /// Per cent of its weight during slow start.
    pub throttle: Option<u32>,
}

impl ServerSnapshot {
    /// Whether the last check passed; nothing where none has ended yet, or checks are stopped.
    pub(crate) fn last_check(&self) -> Option<bool> {
        let is_current = self.checks_on && self.admin != AdminState::Maint;
        (is_current && self.health.is_checked()).then(|| self.result.status.passed())
    }
}

impl Server {
    /// A server before its first check; its counters have a shard for each of `workers` threads.
    pub(crate) fn new(
        id: u32,
        options: ServerOptions,
        check: CheckOptions,
        workers: usize,
    ) -> Self {
        let check = options.health.clone().unwrap_or(check);
        let address = options.address.parse().ok();
        let admin = if options.disabled { AdminState::Maint } else { AdminState::Ready };
        let state = ServerState {
            health: Health::new(&check),
            admin,
            refuses_load: false,
            checks_on: options.check,
            result: CheckResult::default(),
            running: false,
            failed_checks: 0,
            downs: 0,
            changed_ms: 0,
            down_ms: 0,
            cluster: None,
            kind: None,
            has_steady_members: false,
            report: NodeReport::default(),
            last_member: None,
        };
        let server = Server {
            id,
            key: KEYS.fetch_add(1, Relaxed),
            counters: Counters::new(workers),
            check,
            tls: ArcSwapOption::empty(),
            target: ArcSwap::from_pointee(ServerTarget { text: options.address.clone(), address }),
            weight: AtomicU32::new(options.weight),
            maxconn: AtomicU32::new(options.maxconn),
            usable: AtomicBool::new(false),
            not_ready: AtomicBool::new(false),
            live: AtomicU32::new(0),
            complete_cluster: AtomicU32::new(0),
            is_alert_node: AtomicBool::new(true),
            shares_address: AtomicBool::new(false),
            introduces_itself: AtomicBool::new(false),
            unresponsive: AtomicBool::new(false),
            active: AtomicU32::new(0),
            queue: Queue::default(),
            errors_in_row: AtomicU32::new(0),
            check_now: tokio::sync::Notify::new(),
            generation: AtomicU32::new(0),
            idle: AtomicU32::new(0),
            up_since_ms: AtomicU64::new(0),
            state: Mutex::new(state),
            options,
        };
        server.publish(&server.lock());
        server
    }

    /// Takes the TLS settings that another instance of this server has read.
    pub(crate) fn adopt_tls(&self, other: &Self) {
        if let Some(client) = other.tls.load_full() {
            self.tls.store(Some(client));
        }
    }

    /// Reads the certificate files for connections to it, so no event loop may call this function.
    pub(crate) fn load_tls(&self) {
        if let Err(error) = self.try_load_tls() {
            tracing::error!(
                server = self.name(),
                error = %error,
                "cannot set up TLS for the server; check its tls settings in lb.yml"
            );
        }
    }

    /// As [`Server::load_tls`].
    /// # Errors
    /// A file cannot be used.
    pub(crate) fn try_load_tls(&self) -> Result<(), crate::error::TlsError> {
        if let Some(options) = &self.options.tls {
            self.tls.store(Some(Arc::new(tls::client(options, &self.options.address)?)));
        }
        Ok(())
    }

    /// TLS settings of connections to it, if any.
    /// # Errors
    /// When its certificates could not be read.
    pub(crate) fn tls(&self) -> std::io::Result<Option<Arc<TlsClient>>> {
        match (&self.options.tls, self.tls.load_full()) {
            (None, _) => Ok(None),
            (Some(_), Some(client)) => Ok(Some(client)),
            (Some(_), None) => Err(std::io::Error::other(
                "cannot set up TLS for the server; check its tls settings in lb.yml",
            )),
        }
    }

    /// See [`TlsClient::wrong_usage`].
    pub(crate) fn wrong_usage(&self) -> Option<crate::error::WrongUsage> {
        self.tls.load().as_ref()?.wrong_usage.clone()
    }

    pub(crate) fn name(&self) -> &str {
        &self.options.name
    }

    /// Whether its address is a host name, which may resolve to another address later.
    pub(crate) fn is_named(&self) -> bool {
        self.target().text.parse::<SocketAddr>().is_err()
    }

    pub(crate) fn target(&self) -> Arc<ServerTarget> {
        self.target.load_full()
    }

    /// Sets the address; if it changed, connections in the pool are no longer used.
    pub(crate) fn set_target(&self, target: ServerTarget) {
        let address = target.address;
        let old = self.target.swap(Arc::new(target));
        if old.address != address {
            self.generation.fetch_add(1, Relaxed);
        }

        // Checks that failed for lack of an address say nothing about the server.
        let mut state = self.lock();
        if old.address.is_none() && address.is_some() && state.health.is_checked() {
            state.health.shorten_rise();
            self.check_now.notify_one();
        }
        self.publish(&state);
    }

    /// As configured or set by an operator.
    pub(crate) fn weight(&self) -> u32 {
        self.weight.load(Relaxed)
    }

    /// Limited to 256.
    pub(crate) fn set_weight(&self, weight: u32) {
        self.weight.store(weight.min(256), Relaxed);
    }

    /// Streams allowed at once; 0 is no limit.
    pub(crate) fn maxconn(&self) -> u32 {
        self.maxconn.load(Relaxed)
    }

    pub(crate) fn set_maxconn(&self, maxconn: u32) {
        self.maxconn.store(maxconn, Relaxed);
    }

    /// Whether one more request may wait for this server.
    pub(crate) fn has_queue_room(&self) -> bool {
        self.options.maxqueue == 0 || self.queue.len() < self.options.maxqueue
    }

    /// Streams at present.
    pub(crate) fn active(&self) -> u32 {
        self.active.load(Relaxed)
    }

    /// Generation of its idle connections: those of an older one must not be used.
    pub(crate) fn generation(&self) -> u32 {
        self.generation.load(Relaxed)
    }

    /// Idle connections of all threads, counted by their pools.
    pub(crate) fn idle(&self) -> &AtomicU32 {
        &self.idle
    }

    /// Whether it takes traffic, whatever its weight.
    pub(crate) fn usable(&self) -> bool {
        self.usable.load(Relaxed)
    }

    /// Whether it would take traffic if its health checks passed.
    pub(crate) fn is_in_service(&self) -> bool {
        let state = self.lock();

        state.admin == AdminState::Ready
            && !state.refuses_load
            && self.weight() > 0
            && self.target.load().address.is_some()
    }

    fn lock(&self) -> MutexGuard<'_, ServerState> {
        self.state.lock()
    }

    /// Clears the size of its cluster until the next check: a node that does not answer would else be preferred to those whose
    /// cluster already counts it as dead.
    pub(crate) fn clear_cluster_size(&self) {
        self.live.store(0, Relaxed);
    }

    /// Copies what requests read into atomics. True if the server takes traffic again.
    fn publish(&self, state: &ServerState) -> bool {
        let up = state.health.is_up() || !self.options.check;
        let resolved = self.target.load().address.is_some();
        let usable = up && resolved && state.admin == AdminState::Ready && !state.refuses_load;
        let was_usable = self.usable.swap(usable, Relaxed);
        if was_usable && !usable {
            self.generation.fetch_add(1, Relaxed);
        }
        // A failed check outdates the readiness that a node has reported.
        let is_outdated = !state.result.status.passed();
        self.not_ready.store(state.cluster.is_some_and(|c| !c.ready || is_outdated), Relaxed);
        self.live.store(state.cluster.map_or(0, |c| c.live), Relaxed);
        let complete = state.cluster.filter(|c| c.live == c.known);
        self.complete_cluster.store(complete.map_or(0, |c| c.known), Relaxed);
        usable && !was_usable
    }

    /// Publishes a change while traffic flows: a server that takes it again begins its slow start.
    fn changed(&self, state: &ServerState, now_ms: u64) {
        if self.publish(state) {
            self.up_since_ms.store(now_ms, Relaxed);
        }
    }

    pub(crate) fn wants_checks(&self) -> bool {
        let state = self.lock();
        self.options.check && state.checks_on && state.admin != AdminState::Maint
    }

    pub(crate) fn check_interval(&self) -> std::time::Duration {
        self.lock().health.interval(&self.check)
    }

    pub(crate) fn check_begins(&self) {
        let mut state = self.lock();
        state.running = true;
        if state.result.status == CheckStatus::Unknown {
            state.result.status = CheckStatus::Initializing;
        }
    }

    /// Records a check and the cluster that the node reported with it.
    pub(crate) fn check_ends(
        &self,
        mut result: CheckResult,
        cluster: Option<ClusterView>,
        now_ms: u64,
    ) -> Option<HealthChange> {
        let mut state = self.lock();
        state.running = false;
        // As in HAProxy: only a server that is up can ask for no new load.
        if result.status == CheckStatus::L7OkConditional && !state.health.is_up() {
            result.status = CheckStatus::L7Status;
        }
        let passed = result.status.passed();
        if !passed && state.health.is_up() {
            state.failed_checks += 1;
        }
        if passed {
            state.cluster = cluster;
        }
        // A check that only connects does not show that the server answers.
        if passed && !matches!(result.status, CheckStatus::L4Ok | CheckStatus::L6Ok) {
            self.note_response();
        }
        // A server that asked for no new load and then fails a check must not get it back.
        if passed {
            state.refuses_load = result.status == CheckStatus::L7OkConditional;
        }
        state.result = result;
        let flip = state.health.record(passed);
        self.flipped(&mut state, flip, now_ms)
    }

    /// Whether a post of alerts has timed out since the server's last response.
    pub(crate) fn is_unresponsive(&self) -> bool {
        self.unresponsive.load(Relaxed)
    }

    /// The server has responded to a post of alerts or to a health check.
    pub(crate) fn note_response(&self) {
        // Read first: all threads call this, and it rarely changes.
        if self.is_unresponsive() {
            self.unresponsive.store(false, Relaxed);
        }
    }

    /// A post of alerts has timed out.
    pub(crate) fn note_timeout(&self) {
        if !self.unresponsive.swap(true, Relaxed) {
            self.clear_cluster_size();
            tracing::warn!(
                backend = %self.name(),
                "sending alerts to the server timed out; other servers are preferred until it \
                 passes a health check"
            );
        }
    }

    pub(crate) fn set_kind(&self, kind: ServerKind) {
        self.is_alert_node.store(kind != ServerKind::Other, Relaxed);

        let mut state = self.lock();
        state.has_steady_members = match (&state.kind, &kind) {
            (Some(ServerKind::AlertNode(old)), ServerKind::AlertNode(new)) => {
                old.members == new.members && state.result.status.passed()
            }
            _ => false,
        };
        state.kind = Some(kind);
    }

    pub(crate) fn has_steady_members(&self) -> bool {
        self.lock().has_steady_members
    }

    /// Stores the node's health report, which is only displayed and never affects routing.
    pub(crate) fn set_report(&self, report: NodeReport) {
        let mut state = self.lock();
        if let Some(report) = report.known() {
            state.last_member = report.reporter().cloned();
        }
        state.report = report;
    }

    /// The cluster member that last reported from this address. It may be down now.
    pub(crate) fn last_member(&self) -> Option<Member> {
        self.lock().last_member.clone()
    }

    pub(crate) fn report(&self) -> NodeReport {
        self.lock().report.clone()
    }

    /// What it reports about itself, if it is an alert node.
    pub(crate) fn node(&self) -> Option<NodeStatus> {
        match &self.lock().kind {
            Some(ServerKind::AlertNode(node)) => Some(node.clone()),
            _ => None,
        }
    }

    /// Records whether a request or connection succeeded. `error_limit` errors in a row count as a failed check or more, as
    /// `on_error` says.
    pub(crate) fn observe(&self, rule: &Observe, good: bool, now_ms: u64) -> Option<HealthChange> {
        if good {
            self.errors_in_row.store(0, Relaxed);
            return None;
        }
        let errors = self.errors_in_row.fetch_add(1, Relaxed) + 1;
        if errors < rule.error_limit {
            return None;
        }
        self.errors_in_row.store(0, Relaxed);
        let mut state = self.lock();
        if rule.on_error != OnError::FastInter && state.health.is_up() {
            let info = format!("{errors} errors in a row");
            state.result =
                CheckResult { status: CheckStatus::Observed, http: None, duration_ms: 0, info };
        }
        let flip = match rule.on_error {
            OnError::FastInter => None,
            OnError::FailCheck => state.health.record(false),
            OnError::SuddenDeath if state.health.is_up() => state.health.restart(),
            OnError::SuddenDeath => None,
            OnError::MarkDown => state.health.force(false),
        };
        self.check_now.notify_one();
        self.flipped(&mut state, flip, now_ms)
    }

    /// Sets health on behalf of an operator; the next check may change it.
    pub(crate) fn force_health(
        &self,
        up: bool,
        refuses_load: bool,
        now_ms: u64,
    ) -> Option<HealthChange> {
        let mut state = self.lock();
        state.refuses_load = refuses_load;
        let flip = state.health.force(up);
        self.flipped(&mut state, flip, now_ms)
    }

    fn flipped(
        &self,
        state: &mut ServerState,
        flip: Option<HealthTransition>,
        now_ms: u64,
    ) -> Option<HealthChange> {
        if let Some(flip) = flip {
            let spent = now_ms.saturating_sub(state.changed_ms);
            state.changed_ms = now_ms;
            match flip {
                HealthTransition::Down => {
                    state.downs += 1;
                    state.refuses_load = false;
                }
                HealthTransition::Up => state.down_ms += spent,
            }
        }
        self.changed(state, now_ms);
        flip.map(|flip| HealthChange { flip, result: state.result.clone() })
    }

    /// Sets the administrative state and returns the old one. After maintenance, health starts anew.
    pub(crate) fn set_admin(&self, admin: AdminState, now_ms: u64) -> AdminState {
        let mut state = self.lock();
        let old = std::mem::replace(&mut state.admin, admin);
        if old == admin {
            return old;
        }
        state.changed_ms = now_ms;
        if old == AdminState::Maint {
            state.health.restart();
            state.refuses_load = false;
            self.check_now.notify_one();
        }
        self.changed(&state, now_ms);
        old
    }

    /// Health and check results for the process that takes over.
    pub(crate) fn saved_health(&self, now_ms: u64) -> serde_json::Value {
        let state = self.lock();
        let result = &state.result;
        serde_json::json!({
            "value": state.health.value(), "checked": state.health.is_checked(),
            "thresholds": state.health.thresholds(), "path": self.check_path(),
            "status": result.status.number(), "http": result.http,
            "duration_ms": result.duration_ms, "info": result.info,
            "refuses_load": state.refuses_load, "checks_stopped": self.options.check && !state.checks_on,
            "failed_checks": state.failed_checks, "downs": state.downs,
            "age_ms": now_ms.saturating_sub(state.changed_ms), "down_ms": state.down_ms,
            "cluster": state.cluster.map(|c| (c.live, c.known, c.ready)),
            "stranger": !self.is_alert_node.load(Relaxed),
        })
    }

    /// The path of health checks, without the query, which may hold a key.
    pub(crate) fn check_path(&self) -> &str {
        self.check.path.split('?').next().unwrap_or_default()
    }

    /// Restores the [`Server::saved_health`] of the previous process. Changes from before this process count as made at its
    /// start.
    pub(crate) fn restore_health(&self, known: &serde_json::Value, now_ms: u64) {
        let number = |key: &str| known[key].as_u64().unwrap_or(0);
        let small = |key: &str| u32::try_from(number(key)).unwrap_or(0);
        let mut state = self.lock();

        // A response to another path says nothing against this one.
        let has_passed = CheckStatus::of_number(number("status")).is_some_and(CheckStatus::passed);
        let is_outdated = !has_passed
            && known["http"].is_u64()
            && known["path"].as_str().is_some_and(|path| path != self.check_path());

        if !is_outdated && known["thresholds"] == serde_json::json!(state.health.thresholds()) {
            state.health.restore(small("value"), known["checked"] == true);
            state.result = CheckResult {
                status: CheckStatus::of_number(number("status")).unwrap_or_default(),
                http: known["http"].as_u64().and_then(|n| u16::try_from(n).ok()),
                duration_ms: number("duration_ms"),
                info: known["info"].as_str().unwrap_or_default().to_owned(),
            };
            state.refuses_load = known["refuses_load"] == true;
            let cluster = serde_json::from_value::<(u32, u32, bool)>(known["cluster"].clone());
            state.cluster =
                cluster.ok().map(|(live, known, ready)| ClusterView { live, known, ready });
            self.is_alert_node.store(known["stranger"] != true, Relaxed);
        }
        state.checks_on = self.options.check && known["checks_stopped"] != true;
        state.failed_checks = number("failed_checks");
        state.downs = number("downs");
        state.changed_ms = now_ms.saturating_sub(number("age_ms"));
        state.down_ms = number("down_ms");
        self.publish(&state);
    }

    /// Restores the administrative state of the previous process. Unlike [`Server::set_admin`] it leaves health alone.
    pub(crate) fn restore_admin(&self, admin: AdminState) {
        let mut state = self.lock();
        state.admin = admin;
        self.publish(&state);
    }

    pub(crate) fn set_checks(&self, on: bool) {
        self.lock().checks_on = on;
    }

    pub(crate) fn snapshot(&self, now_ms: u64) -> ServerSnapshot {
        let state = self.lock();
        let checked = self.options.check;
        let up = state.health.is_up() || !checked;
        let resolved = self.target.load().address.is_some();
        let status = match state.admin {
            AdminState::Maint => "MAINT".to_owned(),
            _ if !resolved => "MAINT (resolution)".to_owned(),
            AdminState::Drain if up => state.health.text("DRAIN"),
            _ if !checked || (up && !state.checks_on) => "no check".to_owned(),
            _ if state.refuses_load => state.health.text("NOLB"),
            _ => state.health.text("UP"),
        };
        let since_ms = now_ms.saturating_sub(state.changed_ms);
        let down_now = if up && state.admin != AdminState::Maint { 0 } else { since_ms };
        ServerSnapshot {
            status,
            usable: self.usable(),
            up,
            admin: state.admin,
            health: state.health,
            checked,
            checks_on: state.checks_on,
            result: state.result.clone(),
            running: state.running,
            failed_checks: state.failed_checks,
            downs: state.downs,
            since_change_s: since_ms / 1000,
            downtime_s: (state.down_ms + down_now) / 1000,
            cluster: state.cluster,
            throttle: self.throttle(now_ms),
        }
    }

    /// Per cent of its weight during slow start.
    pub(crate) fn throttle(&self, now_ms: u64) -> Option<u32> {
        let ramp_ms = u64::try_from(self.options.slow_start.as_millis()).unwrap_or(u64::MAX);
        let since_ms = self.up_since_ms.load(Relaxed);
        let spent_ms = now_ms.saturating_sub(since_ms);
        if ramp_ms == 0 || since_ms == 0 || spent_ms >= ramp_ms {
            return None;
        }
        u32::try_from(spent_ms * 100 / ramp_ms).ok().map(|p| p.max(1))
    }

    pub(super) fn scaled_weight(&self, now_ms: u64) -> u32 {
        let weight = self.weight() * SCALE;
        match self.throttle(now_ms) {
            Some(percent) => (weight * percent / 100).max(u32::from(weight > 0)),
            None => weight,
        }
    }

    /// Streams allowed at present, lowered during slow start; 0 is no limit.
    fn limit(&self, now_ms: u64) -> u32 {
        match (self.maxconn(), self.throttle(now_ms)) {
            (0, _) => 0,
            (max, Some(percent)) => (max * percent / 100).max(1),
            (max, None) => max,
        }
    }

    pub(crate) fn is_full(&self, now_ms: u64) -> bool {
        let limit = self.limit(now_ms);
        limit > 0 && self.active() >= limit
    }
}
