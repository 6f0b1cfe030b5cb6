//! Finds what is wrong with this node's files before a restart or a notification depends on them.
//!
//! Files and disk space are checked in the background, so a health report never waits for the host.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_service::host::{Job, Subject, cadence};
use tokio::sync::watch;
use tokio::time::Instant;

use super::rehearsal::{self, Objection};
use super::slow_teams;
use super::this_node::{self, ReloadError, Reloader};
use crate::config::{self, Config};
use crate::options::Options;

const LOOK_EVERY: Duration = Duration::from_secs(2);
const DISK_LOOK_EVERY: Duration = Duration::from_secs(6);
/// Covers many files, some of which may have to reach their own deadline.
pub(super) const LOOK_DEADLINE: Duration = Duration::from_secs(5);
/// Also without a visible change, since a read can fail for other reasons.
const READ_EVERY: Duration = Duration::from_secs(60);

/// How long a reload waits for the rehearsal.
const REHEARSAL_WAIT_MAX: Duration = Duration::from_secs(5);

/// A disk is nearly full below this, unless a tenth of it is free.
const DISK_SCARCE_BYTES: u64 = 1 << 30;

/// What the last check has found.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileProblems {
    /// Why the configuration on disk would not load.
    pub(crate) config_mistakes: Vec<String>,
    /// See [`Config::unreadable`], for the files on disk.
    pub(crate) unreadable: Vec<String>,
    /// One sentence for each file that a receiver cannot use.
    pub(crate) receiver_files: Vec<String>,
    /// By receiver, when the configuration or one of its own files has last changed.
    pub(crate) receiver_files_changed_at: Arc<BTreeMap<Box<str>, Timestamp>>,
    /// The integrations whose requests cannot be built for other reasons.
    pub(crate) objections: Vec<Objection>,
    /// The free space of the data disk, if it is nearly full.
    pub(crate) scarce_disk_bytes: Option<u64>,
}

impl FileProblems {
    pub(super) fn note_load(&mut self, loaded: Result<&Config, &ReloadError>) {
        self.config_mistakes = loaded.err().map_or_default(ReloadError::lines);
        self.unreadable = loaded.map_or_default(Config::unreadable_paths);
    }

    fn has_load_problems(&self) -> bool {
        !self.config_mistakes.is_empty() || !self.unreadable.is_empty()
    }
}

/// Why files are read.
enum Occasion {
    Start,
    Change,
    Time,
}

/// Decides from the versions of files when they are read.
#[derive(Default)]
struct Changes {
    previous: Option<u64>,
    /// The version at the last read, and its time.
    read: Option<(Option<u64>, Instant)>,
}

impl Changes {
    fn observe(&mut self, version: Option<u64>) -> Option<Occasion> {
        // Files that have changed since the last look may be half written.
        let is_settled = std::mem::replace(&mut self.previous, version) == version;
        let occasion = match self.read {
            None => Occasion::Start,
            Some((read, at)) if read != version && (is_settled || at.elapsed() >= READ_EVERY) => {
                Occasion::Change
            }
            Some((_, at)) if at.elapsed() >= READ_EVERY => Occasion::Time,
            Some(_) => return None,
        };

        self.read = Some((version, Instant::now()));
        Some(occasion)
    }
}

/// See [`crate::engine::Handle::check_files`].
pub(in crate::engine) async fn watch(reloader: &Reloader, loaded_at: Timestamp) {
    this_node::keep_first_team_copies(reloader).await;

    // Apart, so that a hung file system stops only the checks that need it.
    let (sender, receiver) = watch::channel(0);
    tokio::join!(
        watch_configuration(reloader, receiver, loaded_at),
        watch_receiver_files(reloader, sender),
        watch_disk(reloader),
        slow_teams::watch(reloader),
    );
}

/// See [`crate::engine::Handle::update_findings`].
pub(in crate::engine) async fn update_findings(reloader: &Reloader) {
    let Some(publish) = reloader.publish_findings.get() else { return };

    let mut rehearsals = reloader.rehearsed.subscribe();
    reloader.rehearse_now.notify_one();
    let rehearsal =
        async { while !reloader.is_rehearsed() && rehearsals.changed().await.is_ok() {} };
    let _continues = tokio::time::timeout(REHEARSAL_WAIT_MAX, rehearsal).await;

    publish();
    reloader.shared.cluster.flush_report().await;
}

/// A load also reads some files of receivers, so their version counts too.
async fn watch_configuration(
    reloader: &Reloader,
    mut receiver_files: watch::Receiver<u64>,
    loaded_at: Timestamp,
) {
    let shared = &reloader.shared;
    let subject = || Subject::File(shared.options.config_file.clone());

    // A pipe can be read only once.
    let is_file = |options: &Options, _: &Config| options.config_file.is_file();
    if look(reloader, subject(), is_file).await == Some(false) {
        return;
    }
    let _first_look = receiver_files.changed().await;

    let mut changes = Changes::default();
    loop {
        let version = look(reloader, subject(), config::files_version).await;
        let version = version.map(|own| own ^ *receiver_files.borrow());
        let has_mistakes = reloader.problems.lock().has_load_problems();

        let is_due = match changes.observe(version) {
            // The files may have changed between the first load and the first look.
            Some(Occasion::Start) => {
                look(reloader, subject(), config::last_change).await >= Some(loaded_at)
            }
            Some(Occasion::Change) => version.is_some(),
            Some(Occasion::Time) => version.is_some() && has_mistakes,
            None => false,
        };
        if is_due {
            let loaded = this_node::load_again(shared, Vec::new()).await;
            reloader.problems.lock().note_load(loaded.as_ref().map(|active| &*active.config));
        }

        cadence::pause(LOOK_EVERY).await;
    }
}

async fn watch_receiver_files(reloader: &Reloader, last_version: watch::Sender<u64>) {
    let mut changes = Changes::default();
    loop {
        // One job for all files is cheap. If one of them hangs, each file gets its own job.
        let subject = Subject::Files("the files of receivers");
        let version = look(reloader, subject, config::receiver_files_version).await;
        last_version.send_modify(|last| *last = version.unwrap_or(*last));

        let active = reloader.shared.active.load_full();
        let is_new = !reloader.rehearsed.borrow().ptr_eq(&Arc::downgrade(&active));
        let occasion = changes.observe(version);
        if occasion.is_some() || version.is_none() || is_new {
            let rehearsed = Arc::downgrade(&active);
            let has_changed = is_new || matches!(occasion, Some(Occasion::Change));
            rehearsal::update(reloader, active, has_changed).await;
            reloader.rehearsed.send_replace(rehearsed);
        } else {
            drop(active);
        }

        tokio::select! {
            () = reloader.rehearse_now.notified() => {}
            () = cadence::pause(LOOK_EVERY) => {}
        }
    }
}

async fn watch_disk(reloader: &Reloader) {
    loop {
        let subject = Subject::File(reloader.shared.options.storage_path.clone());
        let free = look(reloader, subject, |options, _| scarce_bytes(&options.storage_path)).await;
        reloader.problems.lock().scarce_disk_bytes = free.flatten();

        cadence::pause(DISK_LOOK_EVERY).await;
    }
}

/// `None` while a file hangs.
async fn look<T: Send + 'static>(
    reloader: &Reloader,
    subject: Subject,
    work: fn(&Options, &Config) -> T,
) -> Option<T> {
    let shared = Arc::clone(&reloader.shared);
    let work = move || {
        let config = Arc::clone(&shared.active.load().config);
        work(&shared.options, &config)
    };
    Job::new(subject, LOOK_DEADLINE, work).run().await.ok()
}

fn scarce_bytes(storage: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(storage).ok()?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    let size = disk.f_blocks.saturating_mul(disk.f_frsize);

    (free < DISK_SCARCE_BYTES.min(size / 10)).then_some(free)
}
