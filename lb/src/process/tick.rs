//! What is done over and over while clients are served: a table of jobs, and how often each is due.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use jiff::SignedDuration;
use tokio::time::MissedTickBehavior;

use crate::state::Balancer;
use crate::state::load::cpu_us;

const TICK: Duration = Duration::from_millis(100);
/// How long a client may hold a place without a request while none is free; ten times that within a body.
const PATIENCE_MS: u64 = 1000;

/// Something to do at a time of uptime in ms.
type Job = fn(&Balancer, u64);

/// After how many ticks each job is due.
const JOBS: [(u64, Job); 10] = [
    (1, |lb, now_ms| lb.clock.tick(now_ms)),
    (1, end_late_waits),
    (1, wake_queues),
    (1, sample_rates),
    (1, |lb, _| lb.log.flush()),
    (1, |lb, now_ms| lb.log.lost().sample(now_ms)),
    (1, make_room),
    (10, sample_load),
    (100, step_histories),
    (600, report_clients_let_go),
];

/// Does every job when it is due, until the task is dropped.
pub(super) async fn tick(lb: Arc<Balancer>) {
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    for count in 1..=u64::MAX {
        ticks.tick().await;
        let now_ms = lb.clock.now_ms();
        for (_, job) in JOBS.iter().filter(|(every, _)| count.is_multiple_of(*every)) {
            job(&lb, now_ms);
        }
    }
}

fn end_late_waits(lb: &Balancer, now_ms: u64) {
    lb.threads
        .registers
        .iter()
        .chain([&lb.stats.register])
        .for_each(|register| register.sweep(now_ms));
}

fn wake_queues(lb: &Balancer, _: u64) {
    lb.topology.load().backends.iter().for_each(|backend| backend.wake());
}

fn sample_rates(lb: &Balancer, _: u64) {
    let topology = lb.topology.load();
    topology.frontends.iter().for_each(|frontend| frontend.counters.sample());
    for backend in &topology.backends {
        backend.counters.sample();
        backend.servers.iter().for_each(|server| server.counters.sample());
    }
    lb.stats.counters.sample();
    let rate = i64::from(lb.admission.rate.load(Relaxed));
    let left = lb.admission.tenths.load(Relaxed);
    lb.admission.tenths.fetch_add(rate.min(rate * 10 - left), Relaxed);
}

/// Where no place is free, those who hold one without a request give it up: clients of the same frontend, or of any while the process is full.
fn make_room(lb: &Balancer, now_ms: u64) {
    let topology = lb.topology.load();
    // A frontend that is still full says so again.
    let crowded = topology.frontends.iter().filter(|f| f.state.crowded.swap(false, Relaxed));
    let crowded: Vec<_> = crowded.map(|f| f.options.name.as_str()).collect();
    if crowded.is_empty() {
        return;
    }
    let is_full = lb.clients() >= lb.admission.maxconn.load(Relaxed);
    let gives = |frontend: &str| is_full || crowded.contains(&frontend);
    let gone = lb.threads.registers.iter().map(|r| r.evict_slow(now_ms, PATIENCE_MS, gives)).sum();
    lb.admission.evicted.fetch_add(gone, Relaxed);
    lb.admission.freed.notify_waiters();
}

fn sample_load(lb: &Balancer, now_ms: u64) {
    let topology = lb.topology.load();
    let bytes = topology.frontends.iter().map(|f| f.counters.raw().bytes_out).sum();
    let mut load = lb.process.load.lock();
    load.sample(now_ms, cpu_us(), lb.threads.count as u64, bytes);
    drop(load);
    // A wall clock that was set is followed.
    let uptime = SignedDuration::try_from(Duration::from_millis(now_ms)).unwrap_or_default();
    lb.log.set_start(lb.now() - uptime);
}

fn step_histories(lb: &Balancer, now_ms: u64) {
    for backend in &lb.topology.load().backends {
        backend.history.step(&backend.counters);
        if backend.has_new_partition(now_ms) {
            let name = &backend.options.name;
            tracing::warn!(
                backend = %name,
                "nodes are not all in one cluster, so notifications may be duplicated or ignore \
                 silences; run `tocsin doctor`"
            );
            lb.remember("cluster", format!("nodes of {name} are not all in one cluster"));
        }
    }
}

fn report_clients_let_go(lb: &Balancer, _: u64) {
    let all = lb.admission.evicted.load(Relaxed);
    let clients = all - lb.admission.evicted_reported.swap(all, Relaxed);
    if clients > 0 {
        tracing::warn!(
            clients,
            "closed idle client connections to make room for new clients; raise maxconn if this \
             repeats"
        );
        lb.remember(
            "limits",
            format!("closed {clients} idle client connections at the connection limit"),
        );
    }
}
