//! Builds the parts in order, keeps time, and takes them down again: threads, checks, the sweep, drain.

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tocsin_service::host;
use tocsin_service::systemd::{self, Notifier};
use tokio::runtime::Runtime;
use tokio::signal::unix::SignalKind;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::backend::Server;
use crate::backend::resolve::Resolved;
use crate::checks::{peer, probe, watchdog};
use crate::config::{Config, Flags, Global};
use crate::error::{LbError, report};
use crate::http::watch::Fired;
use crate::log::access::AccessLog;
use crate::log::sink;
use crate::log::sink::Sink;
use crate::operate::{page, socket};
use crate::process::addresses::EarlierServers;
use crate::process::handover::HandoverError;
use crate::process::signals::{self, Signals, Watched};
use crate::process::start::threads;
use crate::process::tick::tick;
use crate::process::{daemon, handover, privileges, reload};
use crate::proxy::{Worker, accept};
use crate::sockets::inherit::Inherited;
use crate::sockets::listen::Listeners;
use crate::sockets::{self, ListeningSocket, Owner};
use crate::state::command::{Command, Commands, Order};
use crate::state::process::Process;
use crate::state::proxies::Topology;
use crate::state::token::Token;
use crate::state::{Balancer, saved};

/// How often a drain looks whether all clients have gone.
const DRAIN_LOOK: Duration = Duration::from_millis(20);
/// The longest wait for workers that were told to end.
const END_MAX: Duration = Duration::from_secs(5);

/// With what a balancer starts.
pub(crate) struct Start {
    /// What it does.
    pub config: Config,
    /// Where clients come.
    pub listeners: Listeners,
    /// Where the configuration comes from, if it can be read again.
    pub flags: Option<Flags>,
    /// What the process before gave, if it took over.
    pub inherited: Inherited,
    pub thread: MainThread,
}

/// The runtime of the calling thread. It is made before the configuration is read, so that a request to reload does not end the process.
pub(crate) struct MainThread {
    control: Runtime,
    reload: Watched,
    hand_over: Watched,
    /// Whether the whole process is the balancer: it heeds signals and gives up its rights.
    is_service: bool,
}

impl MainThread {
    pub(crate) fn new(is_service: bool) -> Result<Self, LbError> {
        let control = runtime()?;
        let watch = |kinds| Watched::new(if is_service { kinds } else { &[] }, &control);
        let (reload, hand_over) = (watch(signals::RELOAD)?, watch(signals::HAND_OVER)?);
        Ok(Self { control, reload, hand_over, is_service })
    }
}

/// Serves until `stop` or, as a service, until SIGTERM or SIGINT.
pub(crate) fn serve(start: Start, stop: CancellationToken) -> Result<(), LbError> {
    let Start { config, listeners, flags, mut inherited, thread } = start;
    let MainThread { control, reload, hand_over, is_service } = thread;
    let workers = threads(&config);
    let started = jiff::Timestamp::now();
    let token = Token::load(config.stats.as_ref())?;
    let socket = bind_admin(&config)?;
    let outputs = sink::open_outputs(&config.log)?;
    let owned = listeners.owned(&config);
    // Certificates and passwords may be readable for root only.
    let topology = Topology::new(config, workers);
    let config = &topology.config;

    // A refused handover must leave the PID file and the admin socket to the previous process.
    let handed_over = inherited.state();
    let resolve = |state| resolve_for_handover(state, &topology, &control);
    let resolved = handed_over.as_ref().map(resolve).transpose()?;

    if is_service {
        write_pid(&config.global)?;
    }
    // From here on hardly anything can fail: what a running balancer has there may be replaced.
    let socket = socket.map(socket::BoundSocket::place).transpose()?;
    if is_service {
        if daemon::is_background() {
            tocsin_service::log::STDERR.write_here();
            daemon::detach()?;
        }
        privileges::drop(&config.global)?;

        // Rights can be given up only before the first thread.
        tocsin_service::log::STDERR.start_writer().map_err(LbError::Start)?;
        host::reserve_threads();
    }
    let (sink, writer) = Sink::start(&config.log, outputs, Arc::default())?;
    let log = AccessLog::new(sink, writer, workers, started);
    let (commands, orders) = Commands::new();
    let process = Process::new(flags, is_service, commands);
    let lb = Balancer::new(topology, process, workers, started, log, token);
    let lb = Arc::new(lb);
    if let Some(known) = &handed_over {
        saved::restore(&lb, known);
    }
    control.block_on(async {
        let backends = lb.topology.load().backends.clone();
        let resolved = match resolved {
            Some(resolved) => resolved,
            None => Resolved::of(backends.iter().flat_map(|backend| &backend.servers)).await,
        };
        backends.iter().for_each(|backend| resolved.assign(&backend.servers));

        match handed_over {
            Some(_) => lb.save_server_state().await,
            None => lb.load_server_state().await,
        }
    });

    // Not earlier, so that a start that hangs can be ended; not later, since clients are served from here on.
    let stops = if is_service { signals::STOP } else { &[] };
    let signals = Signals { reload, hand_over, stop: Watched::new(stops, &control)? };
    let ended = CancellationToken::new();
    let threads = TaskTracker::new();
    let served = start_workers(&lb, owned, &ended, &threads).and_then(|stats| {
        control.spawn(lb.loops.beat("control"));
        control.spawn(obey(lb.clone(), orders));

        let serving = control_loop(&lb, stats, socket, inherited, signals, &stop);
        control.block_on(ended.run_until_cancelled(serving)).ok_or(LbError::WorkerEnded)?
    });

    ended.cancel();
    threads.close();
    let _stuck = control.block_on(async { tokio::time::timeout(END_MAX, threads.wait()).await });

    lb.log.flush();
    drop(control);
    let writer = lb.log.take_writer();
    drop(lb);
    if let Some(writer) = writer {
        writer.join(tocsin_service::log::EXIT_WAIT_MAX);
    }
    served
}

fn resolve_for_handover(
    state: &serde_json::Value,
    topology: &Topology,
    control: &Runtime,
) -> Result<Resolved, LbError> {
    let earlier = EarlierServers(saved::identities_by_backend(state));

    // Rights can be given up only before the first thread.
    if privileges::will_drop(&topology.config.global) {
        return earlier.resolve_without_threads(&topology.backends);
    }
    control.block_on(earlier.resolve(&topology.backends))
}

/// Returns the sockets of the stats page. The workers serve until `ended`, and the end of any
/// worker cancels that token.
fn start_workers(
    lb: &Arc<Balancer>,
    listeners: Vec<(Owner, TcpListener)>,
    ended: &CancellationToken,
    threads: &TaskTracker,
) -> Result<Vec<ListeningSocket>, LbError> {
    let (starts, sockets) = starts(lb, ended);
    lb.sockets.workers(sockets);
    let stats = lb.sockets.open(listeners)?;

    for (number, start) in starts.into_iter().enumerate() {
        let name = format!("worker-{number}");
        let runtime = runtime()?;
        runtime.spawn(lb.loops.beat(&name));

        let running = (threads.token(), ended.clone().drop_guard());
        let work = move || {
            runtime.block_on(start);
            drop(runtime);
            drop(running);
        };
        std::thread::Builder::new().name(name).spawn(work).map_err(LbError::Start)?;
    }
    Ok(stats)
}

/// Tells the number of the process, where that is asked for.
fn write_pid(global: &Global) -> Result<(), LbError> {
    let Some(path) = &global.pid_file else { return Ok(()) };
    std::fs::write(path, format!("{}\n", std::process::id()))
        .map_err(|source| LbError::File { path: path.clone(), source })
}

fn runtime() -> Result<Runtime, LbError> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(LbError::Start)
}

/// What each worker thread is to run, and where each takes sockets from.
fn starts(
    lb: &Arc<Balancer>,
    ended: &CancellationToken,
) -> (Vec<impl Future<Output = ()> + Send + use<>>, Vec<mpsc::Sender<ListeningSocket>>) {
    let mut senders = Vec::new();
    let mut inboxes = Vec::new();
    let mut sockets = Vec::new();
    for _ in 0..lb.threads.count {
        let (sender, handed) = mpsc::channel(accept::HANDED);
        let (socket, accepting) = mpsc::channel(sockets::SOCKETS_WAITING_MAX);
        senders.push(sender);
        sockets.push(socket);
        inboxes.push(accept::Inbox { handed, sockets: accepting });
    }
    let peers = Arc::new(senders);
    let start = |(id, inbox)| {
        let worker = Arc::new(Worker::new(id, lb.clone()));
        accept::work(worker, inbox, peers.clone(), ended.clone())
    };
    (inboxes.into_iter().enumerate().map(start).collect(), sockets)
}

/// Keeps time until told to stop or another process has taken over, then drains.
async fn control_loop(
    lb: &Arc<Balancer>,
    stats: Vec<ListeningSocket>,
    socket: Option<socket::PlacedSocket>,
    mut inherited: Inherited,
    mut signals: Signals,
    stop: &CancellationToken,
) -> Result<(), LbError> {
    let checks = tokio::spawn(keep_checks(lb.clone()));
    if let Some(placed) = socket {
        socket::serve_on(lb, placed);
    }
    let is_service = lb.process.is_service;
    let system = if is_service { Notifier::from_environment() } else { Notifier::silent() };
    let system = Arc::new(system);
    lb.loops.supervise(system.clone()).map_err(LbError::Start)?;
    if is_service {
        tokio::spawn(reload_on_signal(lb.clone(), signals.reload, system.clone()));
        tokio::spawn(hand_over_on_signal(lb.clone(), signals.hand_over));
        tokio::spawn(show_status(lb.clone(), system.clone()));
    }
    for accepting in stats {
        tokio::spawn(page::listen(lb.clone(), accepting));
    }
    let ticking = tokio::spawn(tick(lb.clone()));
    tokio::spawn(watchdog::watch(lb.clone()));
    tokio::spawn(lb.clone().retry_saving());
    system.ready();
    inherited.ready();
    announce(&lb.topology.load());
    let at_once = tokio::select! {
        () = stop.cancelled() => false,
        kind = signals.stop.next() => kind == SignalKind::quit(),
        () = lb.process.handed_over.cancelled() => false,
    };
    if lb.process.handed_over.is_cancelled() {
        lb.sockets.close(|_| true);
    } else {
        system.stopping();
    }
    if !at_once {
        let is_drained = tokio::select! {
            is_drained = drain(lb) => is_drained,
            () = hurried(lb, &mut signals.stop) => false,
        };
        if !is_drained {
            cut_clients(lb).await;
        }
    }
    ticking.abort();
    checks.abort();
    let path = lb.topology.load().config.admin_socket.as_ref().map(|s| s.path.clone());
    // The path is the new process's, if there is one.
    if let Some(path) = path.filter(|_| !lb.process.handed_over.is_cancelled()) {
        let _hangs = socket::unlink_apart(path).run().await;
    }
    Ok(())
}

/// Logs the addresses for clients and of the stats dashboard.
fn announce(topology: &Topology) {
    let servers: usize = topology.backends.iter().map(|b| b.servers.len()).sum();
    tracing::info!(listen = %addresses(topology), servers, "serving clients");

    if let Some(stats) = &topology.config.stats {
        let binds = stats.bind.iter().filter(|bind| !bind.metrics_only);
        let listen = Vec::from_iter(binds.map(|bind| bind.address.as_str())).join(" ");
        tracing::info!(%listen, path = %stats.uri, "serving the stats dashboard");
    }
}

fn addresses(topology: &Topology) -> String {
    let binds = topology.frontends.iter().flat_map(|f| &f.options.bind);
    binds.map(|b| b.address.as_str()).collect::<Vec<_>>().join(" ")
}

/// Keeps the line of `systemctl status` true.
async fn show_status(lb: Arc<Balancer>, system: Arc<Notifier>) {
    let mut looks = tokio::time::interval(Duration::from_secs(1));
    let mut told = String::new();
    loop {
        looks.tick().await;
        let topology = lb.topology.load_full();
        let servers: Vec<_> = topology.backends.iter().flat_map(|b| &b.servers).collect();
        let usable = servers.iter().filter(|s| s.usable()).count();
        let listen = addresses(&topology);
        let status = format!("balancer at {listen}, {usable} of {} servers in use", servers.len());
        if status != told {
            system.status(&status);
            told = status;
        }
    }
}

/// Carries out commands. A handover runs by itself, so that no reload waits for it.
async fn obey(lb: Arc<Balancer>, mut orders: mpsc::Receiver<Order>) {
    while let Some(Order { command, who, outcome }) = orders.recv().await {
        // Who asked may have gone.
        match command {
            Command::Reload => {
                let _ = outcome.send(reload::reload(&lb, &who).await.map_err(|e| report(&e)));
            }
            Command::HandOver => {
                let lb = lb.clone();
                tokio::spawn(async move {
                    let result = hand_over(&lb, &who).await.map(|()| Vec::new());
                    let _ = outcome.send(result.map_err(|e| e.to_string()));
                });
            }
        }
    }
}

/// Lets a new process take over on each SIGUSR2.
async fn hand_over_on_signal(lb: Arc<Balancer>, mut signal: Watched) {
    loop {
        signal.next().await;
        // The reason is logged where it is found.
        let _ = lb.process.commands.carry_out(Command::HandOver, "SIGUSR2").await;
    }
}

/// Starts a process that takes over; once it serves, this one ends.
/// # Errors
/// Why everything is as before.
async fn hand_over(lb: &Arc<Balancer>, who: &str) -> Result<(), HandoverError> {
    let pid = handover::start(lb, who).await?;
    if lb.process.is_service {
        Notifier::from_environment().main_process(pid);
    }

    lb.process.serves_idle.store(reload::follow_successor(lb).await, Relaxed);
    lb.process.handed_over.cancel();
    Ok(())
}

/// Keeps a task for each server that is checked or has a name to look up, as servers come and go. A server that stays keeps its own.
async fn keep_checks(lb: Arc<Balancer>) {
    let mut checks: Vec<(Arc<Server>, tokio::task::JoinHandle<()>)> = Vec::new();
    loop {
        let topology = lb.topology.load_full();
        let mut wanted = Vec::new();
        for backend in &topology.backends {
            let watched = backend.servers.iter().filter(|s| s.options.check || s.is_named());
            let count = u32::try_from(watched.clone().count()).unwrap_or(u32::MAX);
            wanted.extend((0..).zip(watched).map(|(n, s)| (s.clone(), n, count)));
        }
        checks.retain(|(server, task)| {
            let stays = wanted.iter().any(|(s, ..)| Arc::ptr_eq(s, server));
            if !stays {
                task.abort();
            }
            stays
        });
        for (server, n, count) in wanted {
            if !checks.iter().any(|(s, _)| Arc::ptr_eq(s, &server)) {
                let probing = probe::watch(lb.clone(), server.clone(), n, count);
                let looking = peer::watch(lb.clone(), server.clone());
                let reporting = crate::checks::report::watch(lb.clone(), server.clone());
                let resolving = probe::follow_name(lb.clone(), server.clone());
                let task =
                    tokio::spawn(async { tokio::join!(probing, looking, reporting, resolving).0 });
                checks.push((server, task));
            }
        }
        lb.changed.notified().await;
    }
}

/// Binds the admin socket. One that was not asked for may be missing.
fn bind_admin(config: &Config) -> Result<Option<socket::BoundSocket>, LbError> {
    let Some(options) = &config.admin_socket else { return Ok(None) };
    match socket::BoundSocket::new(options) {
        Ok(bound) => Ok(Some(bound)),
        Err(error) if options.given => Err(error),
        Err(error) => {
            tracing::info!(
                error = %error,
                "running without an admin socket; to get one, set --admin.socket to a writable \
                 path"
            );
            Ok(None)
        }
    }
}

/// Reads the configuration again on each SIGHUP.
async fn reload_on_signal(lb: Arc<Balancer>, mut signal: Watched, system: Arc<Notifier>) {
    systemd::record_load(true).await;

    loop {
        signal.next().await;
        system.reloading();

        // The reason is logged where it is found.
        let result = lb.process.commands.carry_out(Command::Reload, "SIGHUP").await;
        system.ready();
        systemd::record_load(result.is_ok()).await;
    }
}

/// Stops accepting and lets running requests finish. Returns whether they did so in time.
async fn drain(lb: &Balancer) -> bool {
    let is_handover = lb.process.handed_over.is_cancelled();
    let topology = lb.topology.load_full();

    lb.process.draining.cancel();
    if !is_handover {
        let delay = topology.frontends.iter().map(|f| f.options.shutdown_delay).max();
        tokio::time::sleep(delay.unwrap_or_default()).await;
    }
    lb.process.closed.cancel();
    lb.sockets.close(|owner| owner.frontend.is_some());

    let gone = async {
        while !lb.process.accepting.is_empty() || lb.clients() > 0 {
            if !lb.process.serves_idle.load(Relaxed) {
                let now_ms = lb.clock.now_ms();
                lb.threads.registers.iter().for_each(|register| register.drain(now_ms));
            }
            tokio::time::sleep(DRAIN_LOOK).await;
        }
    };
    tokio::time::timeout(topology.config.global.drain_limit(is_handover), gone).await.is_ok()
}

/// Returns when a further signal cuts the drain short. A stop after a handover gets a stop's time.
async fn hurried(lb: &Balancer, stops: &mut Watched) {
    let is_handover = lb.process.handed_over.is_cancelled();
    if is_handover && signals::HURRY.contains(&stops.next().await) {
        return;
    }
    lb.process.serves_idle.store(false, Relaxed);

    let limit = lb.topology.load().config.global.drain_limit(false);
    tokio::select! {
        () = async { while !signals::HURRY.contains(&stops.next().await) {} } => {}
        () = tokio::time::sleep(limit), if is_handover => {}
    }
}

async fn cut_clients(lb: &Balancer) {
    let watches = Vec::from_iter(lb.threads.registers.iter().flat_map(|register| register.all()));
    let clients = watches.iter().filter(|watch| watch.is_busy()).count();
    if clients > 0 {
        tracing::warn!(
            clients,
            "closed client connections that were still busy at the shutdown deadline; to allow \
             more time, set global.hard_stop_after"
        );
    }

    for watch in watches {
        watch.fire(Fired::Killed);
    }
    tokio::time::sleep(DRAIN_LOOK).await;
}
