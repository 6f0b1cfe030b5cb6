//! Loading a configuration: parsed, checked and built before anything changes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tocsin_service::host::{self, HostError, Job, Subject, files};
use tocsin_service::mistake::{Mistake, Mistakes};
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

use super::file_check::FileProblems;
use super::watcher::watched_files;
use super::{open_incidents, team_notes};
use crate::client::{BuildError, report};
use crate::config::teams::{Earlier, copies, load_with};
use crate::config::{self, Config, LOAD_DEADLINE, LOADING};
use crate::engine::active::ActiveConfig;
use crate::engine::state::Shared;
use crate::engine::state::limits::regrouping::Overcharge;
use crate::message::Templates;
use crate::notify::{NotifierEnv, SmtpAccounts};
use crate::options::Options;

/// Mistakes of a reload that are kept.
const LINES_MAX: usize = 100;
const LINE_MAX_CHARS: usize = 1000;

/// The state of this node's reloads.
pub(in crate::engine) struct Reloader {
    pub(super) shared: Arc<Shared>,
    /// Allows one reload at a time.
    pub(super) turn: Semaphore,
    /// The hash of the watched files at the last reload, successful or not.
    pub(super) files_tried: AtomicU64,
    pub(in crate::engine) problems: Mutex<FileProblems>,
    /// The configuration that the objections in `problems` are about.
    pub(super) rehearsed: watch::Sender<Weak<ActiveConfig>>,
    pub(super) rehearse_now: Notify,
    /// Set once the node serves.
    pub(in crate::engine) publish_findings: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl Reloader {
    pub(in crate::engine) fn new(shared: Arc<Shared>) -> Self {
        Self {
            shared,
            turn: Semaphore::new(1),
            files_tried: AtomicU64::default(),
            problems: Mutex::default(),
            rehearsed: watch::Sender::default(),
            rehearse_now: Notify::new(),
            publish_findings: OnceLock::new(),
        }
    }

    /// Whether the rehearsal of the configuration in effect has finished.
    pub(super) fn is_rehearsed(&self) -> bool {
        self.rehearsed.borrow().ptr_eq(&Arc::downgrade(&self.shared.active.load_full()))
    }
}

/// Why a configuration did not take effect. The old one stays.
#[derive(Debug, thiserror::Error)]
pub enum ReloadError {
    /// The file, or a file that it names; prints the first mistake and a count.
    #[error("{}", .0.summary())]
    Config(Mistakes),
    /// A directory of templates or silence files.
    #[error("{0}")]
    Unreadable(String),
    /// A template file.
    #[error("failed to parse templates: {0}")]
    Templates(String),
    /// Integrations, each with its name, or tracing.
    #[error("{}", .0.iter().map(|error| report(error)).collect::<Vec<_>>().join("; "))]
    Build(Vec<BuildError>),
    /// A file hangs, or the host allows no thread.
    #[error("the configuration's files cannot be read: {0}")]
    Host(#[from] HostError),
    /// The stored alerts would not fit into the memory with the new routes.
    #[error(transparent)]
    Memory(#[from] Overcharge),
    /// The retry of a slow team would also load edits that await their reload.
    #[error("other files have changed too; run `tocsin amtool config reload`")]
    OtherChanges,
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
}

impl ReloadError {
    /// Each mistake in a line, for peers and pages: bounded, and without the lines of the file.
    pub(in crate::engine) fn lines(&self) -> Vec<String> {
        bounded(match self {
            Self::Config(mistakes) => mistakes.iter().map(Mistake::headline).collect(),
            Self::Build(errors) => errors.iter().map(|error| report(error)).collect(),
            Self::Unreadable(_)
            | Self::Templates(_)
            | Self::Host(_)
            | Self::Memory(_)
            | Self::OtherChanges
            | Self::Stopping => {
                vec![self.to_string()]
            }
        })
    }
}

/// Limits the number and the length of lines for a record.
pub(super) fn bounded(mut lines: Vec<String>) -> Vec<String> {
    if LINES_MAX < lines.len() {
        let more = lines.split_off(LINES_MAX).len();
        lines.push(format!("and {more} more"));
    }
    lines.iter().map(|line| line.chars().take(LINE_MAX_CHARS).collect()).collect()
}

/// Reads the configuration and builds its integrations, however long its files take.
/// # Errors
/// [`ReloadError`].
pub(crate) async fn load(
    options: &Options,
    parts: impl FnOnce(Arc<Templates>) -> NotifierEnv + Send + 'static,
    stop: CancellationToken,
) -> Result<ActiveConfig, ReloadError> {
    let options = options.clone();
    let load = move || {
        let has_teams = !options.teams.patterns.is_empty();
        let read = || copies::read(&options.storage_path, &options.cluster.unreadable);
        let copies = if has_teams { read() } else { Vec::new() };
        load_after(&Earlier::Copies(copies), &options, parts, stop)
    };
    Job::new(LOADING, Duration::MAX, load).run().await?
}

/// Waits for files.
fn load_after(
    earlier: &Earlier,
    options: &Options,
    parts: impl FnOnce(Arc<Templates>) -> NotifierEnv,
    stop: CancellationToken,
) -> Result<ActiveConfig, ReloadError> {
    let mut config = load_with(&options.config_file, &options.teams, options.features, earlier)
        .map_err(ReloadError::Config)?;
    config.fallbacks.splice(..0, options.notify_fallbacks.iter().cloned());
    config::add_silences(&mut config, options).map_err(ReloadError::Config)?;
    if options.notify_dry_run {
        config.event_recorder = None;
        config.tracing = None;
    }
    Arc::make_mut(&mut config.routes)
        .set_escalation_receivers(&options.notify_escalation_receivers);

    let templates = templates(&config)?;
    config.warnings.extend(config.try_out(&templates));
    let foreign = config.foreign_templates(&templates);
    config.teams.note_foreign(&foreign);
    if !config.teams.slow.is_empty() || matches!(earlier, Earlier::Retry { .. }) {
        config.teams.main_files_hash = Some(config::main_files_hash(options, &config));
    }
    config.contents_digest = config::contents_digest(options, &config);

    let accounts = options.receivers_smtp_oauth2_file.as_deref().map(SmtpAccounts::load);
    let accounts = accounts.transpose().map_err(ReloadError::Config)?.unwrap_or_default();
    config.warnings.extend(config.advice(&templates, Some(&accounts)));

    let parts = NotifierEnv {
        smtp_accounts: Arc::new(accounts),
        variables: Arc::clone(&config.expanded),
        ..parts(Arc::new(templates))
    };
    ActiveConfig::build(Arc::new(config), options, parts, stop).map_err(ReloadError::Build)
}

fn templates(config: &Config) -> Result<Templates, ReloadError> {
    config.load_templates().map_err(|error| ReloadError::Templates(error.to_string()))
}

/// See [`crate::engine::Handle::reload`]. With `settled`, the hash of files that had stopped changing, nothing happens if they change again.
/// The `held` teams keep their versions.
pub(in crate::engine) async fn reload(
    reloader: &Reloader,
    settled: Option<u64>,
    held: Vec<String>,
) -> Result<(), ReloadError> {
    let shared = &reloader.shared;
    let _turn = reloader.turn.acquire().await.map_err(|_| ReloadError::Stopping)?;
    let file = shared.options.config_file.display();
    info!(component = "configuration", file = %file, "Loading configuration file");
    let before = watched_files(&shared.options).await;
    let loaded = load_with_notes(shared, held).await.inspect(ActiveConfig::log_warnings);
    if settled.is_some() && [before, watched_files(&shared.options).await] != [settled; 2] {
        info!(
            component = "configuration",
            file = %file,
            "configuration files changed while they were being read, will retry"
        );
        return Ok(());
    }
    // The same files fit once the storm is over, so an automatic reload tries them again.
    if !matches!(loaded, Err(ReloadError::Memory(_))) {
        reloader.files_tried.store(before.unwrap_or_default(), Ordering::Relaxed);
    }
    if let Ok(active) = &loaded {
        reloader.problems.lock().note_load(Ok(&active.config));
    }

    let old_digest = shared.active.load().config.contents_digest;
    match apply(shared, loaded).await {
        Ok(()) => {
            let changed = shared.active.load().config.contents_digest != old_digest;
            shared.losses.clear();
            log_teams(&shared.active.load().config);
            keep_team_copies(shared).await;
            shared.tables.reloads.set_own(Vec::new());
            info!(
                component = "configuration",
                file = %file,
                changed,
                "Completed loading of configuration file"
            );
            Ok(())
        }
        Err(failure) => {
            record_failure(shared, &failure);
            Err(failure)
        }
    }
}

/// The first step of a reload of all nodes. Loads nothing, but a failure counts as a failed reload.
pub(super) async fn check(shared: &Arc<Shared>) -> Result<Arc<ActiveConfig>, ReloadError> {
    load_with_notes(shared, Vec::new())
        .await
        .map(Arc::new)
        .inspect_err(|failure| record_failure(shared, failure))
}

fn log_teams(config: &Config) {
    if !config.teams.hashes.is_empty() {
        let teams = Vec::from_iter(config.teams.hashes.keys().map(String::as_str)).join(",");
        info!(component = "configuration", teams, "team files loaded");
    }
}

fn record_failure(shared: &Shared, failure: &ReloadError) {
    shared.metrics.reload_failed();
    shared.tables.reloads.set_own(failure.lines());

    let file = shared.options.config_file.display();
    error!(component = "configuration", file = %file, err = %failure, "Loading configuration file failed");
}

pub(in crate::engine) async fn load_again(
    shared: &Arc<Shared>,
    held: Vec<String>,
) -> Result<ActiveConfig, ReloadError> {
    load_from(shared, |old| Earlier::InUse { versions: old.teams.last_valid(), held }).await
}

/// `earlier` gets the configuration in effect.
pub(super) async fn load_from(
    shared: &Arc<Shared>,
    earlier: impl FnOnce(&Config) -> Earlier + Send + 'static,
) -> Result<ActiveConfig, ReloadError> {
    let shared = Arc::clone(shared);
    let load = move || {
        let old = shared.active.load_full();
        let earlier = earlier(&old.config);
        let parts = |templates| NotifierEnv { templates, ..old.parts().clone() };
        load_after(&earlier, &shared.options, parts, shared.stop.child_token())
    };
    Job::new(LOADING, LOAD_DEADLINE, load).run().await?
}

async fn load_with_notes(
    shared: &Arc<Shared>,
    held: Vec<String>,
) -> Result<ActiveConfig, ReloadError> {
    let active = load_again(shared, held.clone()).await?;

    // Templates and silences must not vanish because their directory has become unreadable.
    let known = Arc::clone(&shared.active.load().config);
    if let Some(error) = active.config.unreadable.iter().find(|one| !known.unreadable.contains(one))
    {
        return Err(ReloadError::Unreadable(error.clone()));
    }

    let owner = Arc::clone(shared);
    let checked = host::compute(move || owner.check_charge(&active).map(|()| active));
    let mut active = checked.await.map_err(|_| ReloadError::Stopping)??;

    // A retry must not give this node a version that its peers have held back.
    if shared.cluster.view().known > 1 {
        let slow = &mut Arc::make_mut(&mut active.config).teams.slow;
        slow.retain(|team, _| !held.contains(team) || known.teams.slow.contains_key(team));
    }

    if !shared.options.teams.patterns.is_empty() {
        let (shared, config) = (Arc::clone(shared), Arc::clone(&active.config));
        let notes = host::compute(move || team_notes::find(&shared, &config));
        active.reload_notes = notes.await.unwrap_or_default();
    }

    let pagers = open_incidents::removed_pagers(&shared.active.load(), &active);
    if !pagers.is_empty() {
        let tables = shared.tables.clone();
        let notes = host::compute(move || open_incidents::warnings(&tables, &pagers));
        active.reload_notes.extend(notes.await.unwrap_or_default());
    }
    Ok(active)
}

/// Stores the teams' versions for the next start.
pub(super) async fn keep_team_copies(shared: &Arc<Shared>) {
    let path = copies::path(&shared.options.storage_path);
    let is_unreadable = shared.options.cluster.unreadable.contains(&path);

    if !shared.options.teams.patterns.is_empty() && !is_unreadable {
        let subject = Subject::File(path);
        let shared = Arc::clone(shared);
        let write = move || {
            let config = Arc::clone(&shared.active.load().config);
            let versions = [&config.teams.in_use[..], &config.teams.removed].concat();
            copies::write(&shared.options.storage_path, &versions);
        };
        // The writer logs its errors, and a hung disk is a finding.
        let _ = Job::new(subject, files::WRITE_DEADLINE, write).run().await;
    }
}

/// As [`keep_team_copies`], after a start.
pub(super) async fn keep_first_team_copies(reloader: &Reloader) {
    let _turn = reloader.turn.acquire().await;
    keep_team_copies(&reloader.shared).await;
}

pub(super) async fn apply(
    shared: &Shared,
    loaded: Result<ActiveConfig, ReloadError>,
) -> Result<(), ReloadError> {
    let (done, applied) = oneshot::channel();
    let event = (Arc::new(loaded?), done);
    shared.inbox.send(event).await.map_err(|_| ReloadError::Stopping)?;
    applied.await.map_err(|_| ReloadError::Stopping)
}
