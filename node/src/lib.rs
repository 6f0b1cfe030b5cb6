//! The alert node. [`run`] builds all parts in order and is the only place that knows them all.
//!
//! Each folder uses only those in lower rows of this table:
//!
//! | Folder | Holds |
//! |---|---|
//! | `sim` | tests only: whole nodes under seeded faults |
//! | `validation` | what a start and `--config.check` read and validate |
//! | `error` | why a node cannot start |
//! | `web` | the web server: path prefix, redirects, limits, origins |
//! | `ui` | the pages |
//! | `api` | API v2 and v1, health, metrics for scrapers |
//! | `app` | what API and pages share: the state behind all answers, the request |
//! | `health` | findings: what this node observes, and what follows from it |
//! | `metrics` | the names of all metrics |
//! | `engine` | alerts, groups, silences; when to notify |
//! | `access` | identities, the access file, the audit trail |
//! | `events`, `exporter` | the event recorder; spans on their way to a collector |
//! | `credentials` | the files of the cluster's secret and certificates |
//! | `config` | `alertmanager.yml` as a whole |
//! | `notify` | receivers, one file each |
//! | `client` | the HTTP client |
//! | `config_reader` | how a block of `alertmanager.yml` is read, and the blocks that several receivers have |
//! | `message`, `trace` | what templates see; spans |
//! | `clock`, `glob`, `gzip`, `options`, `version` | for all |
//! | `budget` | the shares of `--memory.limit` |

pub mod access;
mod api;
mod app;
pub mod budget;
pub mod client;
mod clock;
pub mod config;
pub mod config_reader;
mod credentials;
pub mod engine;
mod error;
pub mod events;
mod exporter;
#[doc(hidden)]
pub mod fuzz;
pub mod glob;
mod gzip;
mod health;
pub mod message;
pub mod metrics;
pub mod notify;
pub mod options;
#[cfg(test)]
mod sim;
mod trace;
mod ui;
mod validation;
mod version;
mod web;

use std::net::TcpListener;
use std::sync::Arc;

use tocsin_cluster::{Clocks, Cluster};
use tocsin_service::clock::Clock;
use tocsin_service::host::Loops;
use tocsin_service::log;
use tocsin_service::memory;
use tocsin_service::systemd::{self, Notifier};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};

pub use api::{exported_silences, for_all_versions, posted, shapes};
use clock::ClusterClock;
use engine::{Engine, Handle, Tables};
pub use error::NodeError;
pub use health::is_flag_declared;
pub use options::Options;
pub use tocsin_cluster::backup;
pub use validation::{CheckReport, check, requires_logins};
pub use version::VERSION;

/// Runs a node until `stop`: it loads the configuration before it joins the cluster, and serves alerts before it is ready;
/// it notifies only when ready. SIGHUP reloads.
/// # Errors
/// [`NodeError`] when it cannot start.
pub async fn run(
    options: Options,
    listeners: Vec<TcpListener>,
    clock: Arc<dyn Clock>,
    stop: CancellationToken,
) -> Result<(), NodeError> {
    // First of all: until then SIGHUP ends the process, and opening a large storage takes a while.
    let hangups = signal(SignalKind::hangup()).map_err(NodeError::Signal)?;
    let starting = AbortOnDropHandle::new(tokio::spawn(exit_once_stopped(stop.clone())));
    tocsin_cluster::create_private_directory(&options.storage_path)
        .map_err(|source| NodeError::Storage { path: options.storage_path.clone(), source })?;
    client::limit_pooled(options.memory.pooled_connections());
    if options.memory.is_small() {
        memory::return_promptly();
    }

    let system = Arc::new(Notifier::from_environment());
    let deliveries = CancellationToken::new();
    let machine = clock;
    let corrected = Arc::new(ClusterClock::new(Arc::clone(&machine)));
    let clock: Arc<dyn Clock> = Arc::clone(&corrected) as _;

    let loaded_at = machine.now();
    let load = async {
        let files = engine::watched_files(&options).await;
        let clock = Arc::clone(&clock);
        (files, validation::validate(&options, &listeners, clock, deliveries.child_token()).await)
    };
    let Some((files, parts)) = stop.run_until_cancelled(load).await else { return Ok(()) };
    let external_url = parts.external_url?;
    let gate = parts.gate?;
    let access = parts.access?;
    let active = parts.active?;
    let cluster_options = parts.cluster?;
    if access::would_open_restored_data(&options, cluster_options.logins) {
        return Err(NodeError::RestoredWithoutLogins);
    }
    if access::would_open_by_empty_file(&options, gate.as_deref()) {
        return Err(NodeError::WebFileEmptied);
    }

    if options.notify_dry_run {
        warn!(
            "dry run: nobody is notified, and this node joins only other dry-run nodes; remove \
             --notify.dry-run to send notifications"
        );
    }
    let tables = Tables::new(&clock, &options);
    let joined = CancellationToken::new();
    let clocks = Clocks { machine, agreed: Arc::clone(&clock) };
    let cluster = Cluster::start(cluster_options, tables.by_kind(), clocks, joined.clone()).await?;
    drop(starting);

    let following = {
        let cluster = Arc::clone(&cluster);
        tokio::spawn(async move { corrected.follow(&cluster).await })
    };
    let showing = {
        let (system, cluster) = (Arc::clone(&system), Arc::clone(&cluster));
        tokio::spawn(async move { show_status(&system, &cluster, &external_url).await })
    };
    let rotating = tokio::spawn(credentials::watch(options.cluster.clone(), Arc::clone(&cluster)));
    let (engine, handle) = Engine::new(options, tables, Arc::clone(&cluster), active, deliveries);
    let is_watched = !handle.options().config_auto_reload_interval.is_zero();
    let watching =
        is_watched.then(|| tokio::spawn(handle.clone().watch_files(files.unwrap_or_default())));

    let loops = Arc::new(Loops::default());
    loops.supervise(Arc::clone(&system)).map_err(NodeError::Thread)?;
    let beating = tokio::spawn(loops.beat("HTTP"));

    let serving = CancellationToken::new();
    let on_ready = {
        let system = Arc::clone(&system);
        move || system.ready()
    };
    let web = tokio::spawn(web::serve(
        handle.clone(),
        gate,
        access,
        listeners,
        Arc::clone(&loops),
        serving.clone(),
        on_ready,
    ));
    let reloads = tokio::spawn(reload_on_signal(hangups, handle.clone()));
    let answering = tokio::spawn(handle.clone().answer_reloads());
    let checking = tokio::spawn(handle.clone().check_files(loaded_at));
    let web = async {
        match web.await {
            Ok(end) => end.map_err(NodeError::Web),
            Err(panic) => Err(NodeError::Web(Box::new(panic))),
        }
    };
    let end = engine_until(engine, &cluster, stop, web, &system, &loops).await;
    reloads.abort();
    answering.abort();
    checking.abort();
    watching.inspect(|task| task.abort());
    following.abort();
    showing.abort();
    rotating.abort();
    beating.abort();
    serving.cancel();
    cluster.leave().await;
    if let Some(spans) = handle.spans() {
        spans.flush(SPANS_GRACE).await;
    }
    end
}

/// Ends a start that is stopped while a file holds it up. The node has accepted nothing yet, and
/// its storage survives any crash.
#[expect(clippy::exit, reason = "the main thread cannot be interrupted")]
async fn exit_once_stopped(stop: CancellationToken) {
    stop.cancelled().await;
    tokio::time::sleep(START_STOP_GRACE).await;

    warn!(
        "exiting on a stop signal while startup was still waiting for a file; check for a hung \
         disk or mount"
    );
    log::STDERR.flush(log::EXIT_WAIT_MAX);
    std::process::exit(0);
}

/// Bound of sending the last spans when the node stops.
const SPANS_GRACE: std::time::Duration = std::time::Duration::from_secs(5);
/// For a start that is stopped.
const START_STOP_GRACE: std::time::Duration = std::time::Duration::from_secs(3);

/// Runs the engine on a thread of its own, so that notifications never delay posts. The returned
/// token is cancelled when the thread ends.
/// # Errors
/// When there is no thread for it.
fn on_own_thread(
    engine: Engine,
    stop: CancellationToken,
    loops: &Arc<Loops>,
) -> Result<CancellationToken, NodeError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(NodeError::Thread)?;
    let ended = CancellationToken::new();
    let on_end = ended.clone().drop_guard();
    let beat = loops.beat("engine");

    let work = move || {
        let _on_end = on_end;
        runtime.spawn(memory::keep_returning());
        runtime.block_on(async {
            // A busy engine would leave the beat no budget.
            tokio::select! {
                biased;
                () = beat => {}
                () = engine.run(stop) => {}
            }
        });
    };
    std::thread::Builder::new()
        .name("tocsin-engine".into())
        .spawn(work)
        .map_err(NodeError::Thread)?;
    Ok(ended)
}

/// Updates the status line of `systemctl status`.
async fn show_status(system: &Notifier, cluster: &Cluster, external_url: &str) {
    let mut view = cluster.watch();
    let mut sent = String::new();
    loop {
        let (live, known) = {
            let seen = view.borrow_and_update();
            (seen.live, seen.known)
        };
        let status = format!("node, web UI at {external_url}, {live} of {known} nodes live");
        if status != sent {
            system.status(&status);
            sent = status;
        }
        if view.changed().await.is_err() {
            return;
        }
    }
}

/// Runs the engine until `stop`, or until any event loop ends.
async fn engine_until(
    engine: Engine,
    cluster: &Cluster,
    stop: CancellationToken,
    web: impl Future<Output = Result<(), NodeError>>,
    system: &Notifier,
    loops: &Arc<Loops>,
) -> Result<(), NodeError> {
    let ending = CancellationToken::new();
    let ended = on_own_thread(engine, ending.clone(), loops)?;
    let end = tokio::select! {
        () = stop.cancelled() => Ok(()),
        () = ended.cancelled() => Err(NodeError::LoopEnded("engine")),
        () = cluster.follow_loops(loops) => Err(NodeError::LoopEnded("cluster")),
        refused = cluster.failed() => Err(NodeError::Cluster(refused)),
        end = web => end,
    };

    info!("Shutting down gracefully");
    system.stopping();
    cluster.set_leaving();
    ending.cancel();
    ended.run_until_cancelled(loops.until_stuck()).await;
    end
}

/// Reloads at each SIGHUP; signals during a reload cause one more.
async fn reload_on_signal(mut hangups: Signal, handle: Handle) {
    systemd::record_load(true).await;

    while hangups.recv().await.is_some() {
        // Logged where it failed.
        let is_loaded = handle.reload().await.is_ok();
        handle.update_findings().await;
        systemd::record_load(is_loaded).await;
    }
}
