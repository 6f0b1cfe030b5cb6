//! Alertmanager's silences and notification log, and what an earlier migration has left behind.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use jiff::Timestamp;
use tocsin_node::backup;
use tocsin_node::engine::counted;
use tocsin_service::optional;

use super::found::{Found, SNAPSHOTS};
use super::say;
use super::target::Target;

const STORAGE: &str = "/var/lib/tocsin";

/// What a node has stored on this host, compared with Alertmanager's state.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OwnState {
    None,
    /// Alertmanager has run since, as after a rollback.
    Stale,
    Current,
}

impl OwnState {
    /// # Errors
    /// A directory of either cannot be read.
    pub(super) fn of(found: &Found, target: &Target) -> Result<Self, String> {
        let mut own = optional::list(&records(target))?;
        own.retain(|file| {
            backup::is_record_file(&file.file_name().unwrap_or_default().to_string_lossy())
        });
        let Some(own) = last_modified(own)? else { return Ok(Self::None) };

        let theirs =
            found.state.iter().flat_map(|directory| SNAPSHOTS.map(|name| directory.join(name)));
        Ok(if last_modified(theirs)? > Some(own) { Self::Stale } else { Self::Current })
    }
}

fn records(target: &Target) -> PathBuf {
    backup::directory(&target.below_root(STORAGE))
}

fn last_modified(files: impl IntoIterator<Item = PathBuf>) -> Result<Option<SystemTime>, String> {
    files.into_iter().try_fold(None, |last, path| {
        let modified = path.metadata().and_then(|file| file.modified());
        Ok(optional::present(&path, modified)?.max(last))
    })
}

/// Copies Alertmanager's snapshots to where a node reads them when it starts.
/// # Errors
/// The state is not found or cannot be copied, or a node is running.
pub(super) fn import(found: &Found, target: &Target) -> Result<(), String> {
    let Some(directory) = &found.state else {
        if found.config.is_some() {
            return Err(
                "Alertmanager's storage directory was not found; specify it with --state".into()
            );
        }
        say("  no storage directory found");
        return Ok(());
    };
    if target.has_running_node()? {
        return Err("a node is running on this host and would overwrite the imported state; stop \
                    tocsin-node, run tocsin migrate again, then start the node"
            .to_owned());
    }

    match OwnState::of(found, target)? {
        OwnState::None => {}
        OwnState::Stale => set_aside(target)?,
        OwnState::Current => {
            say("  not imported: the node's own state is newer than Alertmanager's");
            return Ok(());
        }
    }

    copy(directory, target)?;
    say("  Alertmanager saves these files only every 15 minutes and at shutdown, so run tocsin \
         migrate again after you stop it");
    Ok(())
}

/// Old alerts and ledgers would notify people of what Alertmanager has long dealt with.
fn set_aside(target: &Target) -> Result<(), String> {
    let from = records(target);
    let to = from.with_extension(format!("before-{}", Timestamp::now().strftime("%Y%m%d%H%M%S")));

    if target.only_looks() {
        say(&format!(
            "  would set aside {}, which is older than Alertmanager's state",
            from.display()
        ));
        return Ok(());
    }

    std::fs::rename(&from, &to).map_err(|error| format!("{}: {error}", from.display()))?;
    say(&format!(
        "  the node's state is older than Alertmanager's, and was set aside as {}",
        to.display()
    ));
    say("  Run tocsin migrate on all nodes before you start any of them; otherwise a peer will \
         replicate the old state back");
    Ok(())
}

fn copy(directory: &Path, target: &Target) -> Result<(), String> {
    let now = Timestamp::now();
    let unreadable = |error| format!("{}: {error}", directory.display());
    let counts = counted(directory, now).map_err(unreadable)?;

    for (index, name) in SNAPSHOTS.into_iter().enumerate() {
        let Some(count) = counts[index] else {
            say(&format!("  no {name} in {}", directory.display()));
            continue;
        };

        let bytes = std::fs::read(directory.join(name)).map_err(unreadable)?;
        target.write_state(&format!("{STORAGE}/{name}"), &bytes)?;
        let kept = count.entries - count.expired;
        say(&format!("  {name}: {} entries, {kept} within the retention period", count.entries));

        if !target.only_looks() {
            let copies = counted(&target.below_root(STORAGE), now).map_err(unreadable)?;
            if copies[index] != Some(count) {
                return Err(format!(
                    "{name} changed while it was being copied; run tocsin migrate again"
                ));
            }
        }
    }
    Ok(())
}
