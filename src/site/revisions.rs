//! The records by which the playbook recognises an outdated site.
//!
//! A colleague's older copy must not undo what a newer copy has applied. Each state of a site
//! therefore has a name, its *revision*. A host remembers the revision that was last applied to it,
//! and refuses a copy that does not know that revision.
//!
//! - A run that finds uncommitted changes, or a change outside Git, names the state by the time. It
//!   adds an empty file of that name to `revisions.d`. Git merges such files without a conflict.
//! - A state that Git has committed already, such as the result of a merge, is named by its commit.
//!   A new file would exist only in this copy, so the hosts would then refuse every colleague.
//!
//! A copy knows all revisions in its history. `git revert` thus makes a newer state, although it
//! deletes the reverted commit's file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use jiff::Timestamp;
use ring::digest;
use serde::{Deserialize, Serialize};
use tocsin_node::notify::hex;
use tocsin_service::optional;

use super::directory::Directory;
use super::git::Repository;
use super::{FLAGS_FILE, HOSTS_FILE, Result, balancers, people};

const REVISIONS_FOLDER: &str = "revisions.d";
/// Release 3.0.0 has kept a line for each revision here. Hosts may still remember those.
const REVISIONS_FILE: &str = "revisions";
const LAST_RUN_FILE: &str = "last-run.json";

const COMMIT_ADVICE: &str = "\nCommit with `git add -A`. Without the new file in revisions.d, the \
                             hosts will refuse your colleagues' copies.\n";

/// The files and folders that decide what the playbook installs.
const STATE: [&str; 10] = [
    HOSTS_FILE,
    FLAGS_FILE,
    people::WEB_FILE,
    people::ACCESS_FILE,
    balancers::FILE,
    "ca.crt",
    "node",
    "lb",
    "hosts",
    REVISIONS_FOLDER,
];

/// What a run leaves for the lookup `tocsin.cluster.files`. Each copy has its own.
#[derive(Serialize, Deserialize)]
struct LastRun {
    /// The files and folders that `checksums` covers.
    covered: Vec<String>,
    /// The SHA-256 of each file. The lookup refuses a site that has changed since the run.
    checksums: BTreeMap<String, String>,
    revision: String,
    known_revisions: BTreeSet<String>,
}

/// Whether a run has ended in this site before, in any copy.
pub(super) fn has_any(site: &Directory) -> bool {
    [REVISIONS_FOLDER, REVISIONS_FILE].iter().any(|name| optional::may_exist(&site.path(name)))
}

/// Ends a run whose other files are on disk. Returns a line for the report, which may be empty.
pub(super) fn record(
    site: &mut Directory,
    git: Option<&Repository>,
    now: Timestamp,
) -> Result<&'static str> {
    // A damaged record only costs a new revision.
    let last_run = site.read(LAST_RUN_FILE)?.and_then(|text| serde_json::from_str(&text).ok());
    let present_checksums = checksums(site)?;
    let last_run = last_run.filter(|run: &LastRun| run.checksums == present_checksums);

    let revision = current_revision(site, git, last_run.as_ref(), now)?;
    site.commit()?;

    // The last run has seen the same files, even if a rebase has since changed their commit's id.
    let mut known_revisions = known_revisions(site, git)?;
    known_revisions.extend(last_run.map(|run| run.revision));
    known_revisions.insert(revision.clone());
    let run = LastRun {
        covered: STATE.map(str::to_owned).into(),
        checksums: checksums(site)?,
        revision,
        known_revisions,
    };

    let text = serde_json::to_string_pretty(&run).map_err(|error| error.to_string())?;
    site.put(LAST_RUN_FILE, text + "\n");
    // The playbook of 3.0.0 would send outdated secrets. Without its file `checksums`, it stops.
    site.remove("checksums");
    site.commit()?;

    match git {
        Some(git) if !git.has_committed(&[REVISIONS_FOLDER])? => Ok(COMMIT_ADVICE),
        _ => Ok(""),
    }
}

/// Adds a revision if the site's state has no name yet. `last_run` is given if it had the same files.
fn current_revision(
    site: &mut Directory,
    git: Option<&Repository>,
    last_run: Option<&LastRun>,
    now: Timestamp,
) -> Result<String> {
    let commits = git.map(Repository::commits).transpose()?.unwrap_or_default();

    // One new commit has committed the last run's state. Several may have left that state and
    // returned to it, as a change and its revert do, and then the state is newer than its name.
    if let Some(last_run) = last_run
        && commits.iter().filter(|commit| !last_run.known_revisions.contains(*commit)).count() <= 1
    {
        return Ok(last_run.revision.clone());
    }

    if let Some(git) = git
        && git.has_committed(&STATE)?
        && let Some(commit) = commits.into_iter().next()
    {
        // The first commit of a shallow clone seems to have changed the site, even if it has not.
        if git.is_shallow()? {
            return Err("this clone lacks the site's history; run: git fetch --unshallow".into());
        }
        return Ok(commit);
    }

    let time = now.strftime("%Y-%m-%dT%H%M%S%.6fZ").to_string();
    site.put(&format!("{REVISIONS_FOLDER}/{time}"), "");
    Ok(time)
}

fn known_revisions(site: &Directory, git: Option<&Repository>) -> Result<BTreeSet<String>> {
    let name = |path: &Path| path.file_name().unwrap_or_default().display().to_string();

    let files = optional::list(&site.path(REVISIONS_FOLDER))?;
    let mut known = BTreeSet::from_iter(files.iter().map(|path| name(path)));
    known.extend(site.read(REVISIONS_FILE)?.unwrap_or_default().lines().map(str::to_owned));

    if let Some(git) = git {
        known.extend(git.commits()?);
        known.extend(git.files_ever_in(REVISIONS_FOLDER)?.iter().map(|path| name(Path::new(path))));
    }
    Ok(known)
}

fn checksums(site: &Directory) -> Result<BTreeMap<String, String>> {
    let mut waiting = Vec::from(STATE.map(str::to_owned));
    let mut checksums = BTreeMap::new();

    while let Some(name) = waiting.pop() {
        let path = site.path(&name);
        if path.is_dir() {
            for child in optional::list(&path)? {
                waiting.push(format!("{name}/{}", child.file_name().unwrap_or_default().display()));
            }
        } else if let Some(content) = optional::present(&path, std::fs::read(&path))? {
            checksums.insert(name, hex(digest::digest(&digest::SHA256, &content).as_ref()));
        }
    }
    Ok(checksums)
}
