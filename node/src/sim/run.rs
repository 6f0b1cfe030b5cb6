//! Plays a scenario on simulated nodes. Each node, client call and fault is a task.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use jiff::Timestamp;
use tempfile::TempDir;
use tocsin_cluster::sim::{Disk, Hub, address, ip};
use tocsin_core::alert::AlertInput;
use tocsin_core::label::Labels;
use tocsin_core::matcher::MatchOp;
use tocsin_core::sender::Sender;
use tocsin_core::silence::{RawMatcher, SilenceInput};
use tocsin_service::clock::PausedClock;
use tocsin_service::sim::{self, Random};
use tokio::time::{Instant, Sleep};
use tokio_util::sync::CancellationToken;

use super::config::Reload;
use super::drop_log;
use super::process::{Host, Process};
use super::receivers::Receivers;
use super::scenario::{Change, Exit, Fault, FaultKind, MINUTE, Ms, Scenario, Target};
use super::trace::{Answer, Call, Exchange, HistoryAnswer, Trace};
use crate::engine::{ApiVersion, Delivery, Handle};
use crate::health::wording;
use crate::options::Options;

/// The wall time at the start of every run.
const EPOCH_MS: i64 = 1_800_000_000_000;

pub(super) fn run(scenario: &Scenario) -> Trace {
    sim::run(scenario.seed, async {
        let stage = Arc::new(Stage::new(scenario.clone()));
        drop_log::start();
        for node in scenario.nodes() {
            tokio::spawn(Arc::clone(&stage).operate(node));
            tokio::spawn(Arc::clone(&stage).reload(node));
        }
        for fault in &scenario.faults {
            tokio::spawn(Arc::clone(&stage).partition(fault.clone()));
        }
        for index in 0..scenario.posts.len() {
            tokio::spawn(Arc::clone(&stage).post(index));
        }
        for index in 0..scenario.silences.len() {
            tokio::spawn(Arc::clone(&stage).silence(index));
        }

        stage.sleep_until(scenario.length).await;
        let answers = stage.answers();
        let history = stage.history();
        let drops = drop_log::finish(stage.started);
        let trace = Trace { drops, answers, history, ..stage.trace().clone() };

        // The nodes are killed now. Their last tasks must end to free the memory.
        stage.sleep_until(scenario.length + MINUTE).await;
        trace
    })
}

/// What the tasks of one run share.
pub(super) struct Stage {
    pub(super) scenario: Scenario,
    started: Instant,
    hub: Arc<Hub>,
    /// Holds each node's configuration file and the small files of its storage.
    directory: TempDir,
    /// Each running node, with the token that its exit cancels.
    running: Mutex<Vec<Option<(Handle, CancellationToken)>>>,
    random: Mutex<Random>,
    trace: Mutex<Trace>,
}

impl Stage {
    fn new(scenario: Scenario) -> Self {
        let latency = scenario.latency.unsigned_abs();
        let hub = if scenario.spans_regions {
            Hub::new(scenario.seed, latency).with_loss(100)
        } else {
            let hub = Hub::new(scenario.seed, 1);
            hub.slow_down(2, latency);
            hub
        };

        Self {
            started: Instant::now(),
            hub: Arc::new(hub),
            directory: tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap(),
            running: Mutex::new(vec![None; scenario.nodes().len()]),
            random: Mutex::new(Random(scenario.seed)),
            trace: Mutex::default(),
            scenario,
        }
    }

    pub(super) fn now(&self) -> Ms {
        self.started.elapsed().as_millis().try_into().unwrap()
    }

    pub(super) fn sleep_until(&self, at: Ms) -> Sleep {
        tokio::time::sleep_until(self.started + duration(at))
    }

    pub(super) fn trace(&self) -> MutexGuard<'_, Trace> {
        self.trace.lock().unwrap()
    }

    /// Asks every node who was notified of each alert.
    fn answers(&self) -> Vec<Answer> {
        let Scenario { alerts, config, reloads, .. } = &self.scenario;
        if self.scenario.has_cluster_faults() {
            return Vec::new();
        }

        let alerts =
            Vec::from_iter((0..alerts.len()).map(|alert| self.labels(alert).fingerprint()));
        let endpoint = |Delivery { target, .. }: &Delivery| {
            reloads.is_empty().then(|| config.endpoint_of(&target.receiver, &target.integration))
        };

        let mut answers = Vec::new();
        for (node, (handle, _)) in self.running.lock().unwrap().iter().flatten().enumerate() {
            for (alert, deliveries) in handle.deliveries(alerts.clone()).enumerate() {
                let summary = wording::summary(handle, &deliveries).plain(handle.now());
                let notified = deliveries.iter().filter(|one| one.notified_at.is_some());

                answers.push(Answer {
                    node,
                    alert,
                    notified: notified.map(endpoint).collect(),
                    is_nobody: summary.starts_with("Nobody has been notified"),
                });
            }
        }
        answers
    }

    /// Asks every node's history who was notified.
    fn history(&self) -> Vec<HistoryAnswer> {
        if self.scenario.has_cluster_faults() {
            return Vec::new();
        }

        let alerts = (0..self.scenario.alerts.len()).map(|alert| self.labels(alert).fingerprint());
        let alerts = Vec::from_iter(alerts);
        let running = self.running.lock().unwrap();

        let nodes = running.iter().flatten().enumerate();
        let read = |(node, (handle, _)): (_, &(_, _))| {
            super::history::answers(&self.scenario, &alerts, node, handle)
        };
        nodes.flat_map(read).collect()
    }

    /// Starts and ends the processes of a node.
    async fn operate(self: Arc<Self>, node: usize) {
        let usual = Duration::from_millis(1 + self.random.lock().unwrap().below(8));
        let disk = Disk::new(usual + duration(self.scenario.disk_delay));
        self.sleep_until(self.scenario.joins_at(node).unwrap_or(0)).await;
        let mut process = self.start(node, &disk, 0).await;

        for Fault { during, kind } in &self.scenario.faults {
            if let FaultKind::Down { node: down, exit, clock_error } = *kind
                && down == node
            {
                self.sleep_until(during.start).await;
                self.end(node, process, &disk, exit).await;
                self.sleep_until(during.end).await;
                process = self.start(node, &disk, clock_error).await;
            } else if *kind == (FaultKind::FullDisk { node }) {
                self.sleep_until(during.start).await;
                disk.set_failed(true);
                self.sleep_until(during.end).await;
                disk.set_failed(false);
            }
        }

        self.sleep_until(self.scenario.length + 1).await;
        self.end(node, process, &disk, Exit::Kill).await;
    }

    async fn start(self: &Arc<Self>, node: usize, disk: &Arc<Disk>, clock_error: Ms) -> Process {
        let exited = CancellationToken::new();
        let wall = timestamp(self.now() + self.scenario.skews[node] + clock_error);
        let host = Host {
            hub: Arc::clone(&self.hub),
            ip: ip(node),
            clock: Arc::new(PausedClock::starting_at(wall)),
            corrects_clock: true,
            disk: Some(Arc::clone(disk)),
            receivers: Arc::new(Receivers {
                stage: Arc::clone(self),
                node,
                exited: exited.clone(),
            }),
        };

        let storage_path = self.storage(node);
        std::fs::create_dir_all(&storage_path).unwrap();
        let has_joined = |peer: &usize| self.scenario.joins_at(*peer) <= Some(self.now());
        let cluster = tocsin_cluster::Options {
            name: format!("node{node}"),
            listen: address(node),
            peers: self.scenario.nodes().filter(has_joined).map(address).collect(),
            storage: Some(storage_path.clone()),
            ..tocsin_cluster::Options::default()
        };

        let last_reload = self.scenario.reloads.iter().rfind(|reload| reload.at <= self.now());
        let config_file = self.write_config(node, last_reload.copied().unwrap_or_default());
        let mut options = Options { config_file, storage_path, ..Options::default() };
        if let Some(receiver) = self.scenario.config.escalation_receiver {
            options.notify_escalation_receivers =
                vec![format!("receiver{receiver}"), format!("renamed{receiver}")];
        }
        if let Some(after) = self.scenario.config.fallback_after {
            options.notify_fallbacks.push("*=fallback".parse().unwrap());
            options.notify_fallback_after = duration(after);
        }
        if let Some(max_delay) = self.scenario.config.max_delay {
            options.notify_max_delay = duration(max_delay);
        }
        if let Some(retention) = self.scenario.config.retention {
            options.data_retention = duration(retention);
        }

        let process = Process::start(host, options, cluster).await;
        self.running.lock().unwrap()[node] = Some((process.handle.clone(), exited));
        process
    }

    async fn end(&self, node: usize, process: Process, disk: &Disk, exit: Exit) {
        let (_, exited) = self.running.lock().unwrap()[node].take().unwrap();
        if exit == Exit::Terminate {
            process.stop().await;
            return exited.cancel();
        }

        exited.cancel();
        process.kill().await;
        if exit == Exit::PowerLoss {
            disk.lose_power();
        } else if exit == Exit::DiskLoss {
            disk.erase();
            std::fs::remove_dir_all(self.storage(node)).unwrap();
        }
    }

    fn storage(&self, node: usize) -> PathBuf {
        self.directory.path().join(format!("node{node}"))
    }

    fn write_config(&self, node: usize, reload: Reload) -> PathBuf {
        let path = self.storage(node).with_extension("yml");
        std::fs::write(&path, self.scenario.config.file(reload)).unwrap();
        path
    }

    async fn reload(self: Arc<Self>, node: usize) {
        for reload in &self.scenario.reloads {
            self.sleep_until(reload.at + reload.gap * Ms::try_from(node).unwrap()).await;
            self.write_config(node, *reload);

            let Some((handle, exited)) = self.running.lock().unwrap()[node].clone() else {
                continue;
            };
            let result = handle.reload().await;
            assert!(result.is_ok() || exited.is_cancelled(), "{result:?}");
        }
    }

    async fn partition(self: Arc<Self>, fault: Fault) {
        let (side, others, is_one_way) = match fault.kind {
            FaultKind::Partition { side, is_one_way } => {
                let others = self.scenario.nodes().filter(|node| !side.contains(node)).collect();
                (side, others, is_one_way)
            }
            FaultKind::CutLink { ends: [one, other] } => (vec![one], vec![other], false),
            _ => return,
        };

        self.sleep_until(fault.during.start).await;
        for outside in others {
            for inside in &side {
                self.hub.cut(ip(*inside), ip(outside), true);
                self.hub.cut(ip(outside), ip(*inside), !is_one_way);
            }
        }

        self.sleep_until(fault.during.end).await;
        self.hub.heal();
    }

    async fn post(self: Arc<Self>, index: usize) {
        let post = &self.scenario.posts[index];
        self.sleep_until(post.at).await;
        if self.scenario.balancer_down.iter().any(|down| down.contains(&post.at)) {
            return;
        }

        let sender = if post.is_from_prometheus { Sender::Evaluator } else { Sender::Script };
        let value = if self.scenario.has_annotations { post.at } else { 0 }.to_string();
        let url =
            post.host.map(|host| format!("http://prometheus{host}.test:9090/graph?g0.expr=up"));
        let alerts = Vec::from_iter(post.alerts.iter().map(|(alert, times)| {
            let has_times = self.scenario.timeless_alert != Some(*alert);
            AlertInput {
                labels: self.labels(*alert),
                annotations: Labels::new([("value", &*value)]),
                starts_at: has_times.then(|| timestamp(times.start)),
                ends_at: has_times.then(|| timestamp(times.end)),
                generator_url: url.as_deref().unwrap_or_default().into(),
                sender,
                ..AlertInput::default()
            }
        }));
        let send = |node: Handle| async move {
            let posted = node.post_alerts(ApiVersion::V2, alerts).await;
            assert_eq!(posted.invalid, [""; 0]);
            Some(())
        };
        self.call(Call::Post(index), post.node, send).await;
    }

    async fn silence(self: Arc<Self>, index: usize) {
        let silence = &self.scenario.silences[index];
        let input = self.silence_input(silence.target, silence.during.end);

        self.sleep_until(silence.during.start).await;
        let create = |node: Handle| async move { node.set_silence(input).await.ok() };
        let Some(created) = self.call(Call::Silence(index), None, create).await else { return };

        match silence.change {
            Some(Change::Expire(at)) => {
                self.sleep_until(at).await;
                let expire =
                    |node: Handle| async move { node.expire_silence(&created.id).await.ok() };
                self.call(Call::Change(index), None, expire).await;
            }
            Some(Change::Extend { at, until }) => {
                self.sleep_until(at).await;
                let input = self.silence_input(silence.target, until);
                let extend = |node: Handle| async move {
                    let starts_at = Some(node.silence(&created.id)?.starts_at);
                    node.set_silence(SilenceInput { id: created.id, starts_at, ..input }).await.ok()
                };
                self.call(Call::Change(index), None, extend).await;
            }
            None => {}
        }
    }

    fn silence_input(&self, target: Target, until: Ms) -> SilenceInput {
        let ends_at = timestamp(until);
        let equal = |name: &str, value: &str| RawMatcher {
            name: name.into(),
            op: MatchOp::Equal,
            value: value.into(),
        };

        let matchers = match target {
            Target::Acknowledge(alert) => {
                return SilenceInput::acknowledgement(&self.labels(alert), "on-call", "", ends_at);
            }
            Target::Name(name) => vec![equal("alertname", name)],
            Target::Alert(alert) => {
                let labels = self.labels(alert);
                Vec::from(["instance", "wider"].map(|name| equal(name, labels.get(name))))
            }
        };
        SilenceInput {
            matcher_sets: vec![matchers],
            ends_at: Some(ends_at),
            ..SilenceInput::default()
        }
    }

    /// Sends a client's request to a ready node, and records the exchange.
    async fn call<T, F: Future<Output = Option<T>>>(
        &self,
        call: Call,
        only_node: Option<usize>,
        request: impl FnOnce(Handle) -> F,
    ) -> Option<T> {
        let (node, (handle, exited)) = self.ready_node(only_node)?;
        let exchange = Exchange { node, at: self.now(), confirmed_at: None };
        self.trace().calls.insert(call, exchange);

        let response = exited.run_until_cancelled(request(handle)).await??;
        let confirmed_at = (!exited.is_cancelled()).then(|| self.now());
        self.trace().calls.insert(call, Exchange { confirmed_at, ..exchange });
        Some(response)
    }

    fn ready_node(&self, only: Option<usize>) -> Option<(usize, (Handle, CancellationToken))> {
        let running = self.running.lock().unwrap().clone().into_iter().enumerate();
        let ready: Vec<_> = running
            .filter_map(|(node, process)| Some((node, process?)))
            .filter(|(node, _)| only.is_none_or(|only| only == *node))
            .filter(|(_, (handle, _))| handle.cluster().ready().borrow().is_ready())
            .collect();
        (!ready.is_empty()).then(|| self.random.lock().unwrap().choose(&ready))
    }

    fn labels(&self, index: usize) -> Labels {
        let alert = self.scenario.alerts[index];
        if index == 1 && self.scenario.has_wider_alert {
            return self.labels(0).iter().chain([("wider", "1")]).collect();
        }

        Labels::new([
            ("alertname", alert.name),
            ("instance", &index.to_string()),
            ("team", alert.team),
        ])
    }
}

fn timestamp(at: Ms) -> Timestamp {
    Timestamp::from_millisecond(EPOCH_MS + at).unwrap()
}

fn duration(length: Ms) -> Duration {
    Duration::from_millis(length.unsigned_abs())
}
