//! Where migrated files go: each is written whole or not at all, what was there is kept, and a journal takes it back.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use tocsin_service::optional;

use super::account::Account;
use super::say;

/// Holds `new PATH MARK` and `file PATH BACKUP MARK`, tabs between: the path as below the root, and the [`mark`] of what
/// was written there. `source PATH SUM` has the [`sum`] of what a file was made from, and
/// `conflict PATH SUM MARK` a changed source that awaits its merge.
const JOURNAL: &str = "/var/lib/tocsin-setup/migrate";

const STATE_MODE: u32 = 0o600;

/// The host that is written to.
#[derive(Debug)]
pub(super) struct Target {
    root: PathBuf,
    only_looks: bool,
    pub(super) account: Account,
}

impl Target {
    /// The host below a root.
    /// # Errors
    /// When the root is none.
    pub(super) fn open(root: &Path, only_looks: bool) -> Result<Self, String> {
        if !root.is_dir() {
            return Err(format!("{}: no such directory", root.display()));
        }
        Ok(Self { root: root.to_owned(), only_looks, account: Account::find(root)? })
    }

    pub(super) fn only_looks(&self) -> bool {
        self.only_looks
    }

    /// Whether the service's data directory is in use, by the lock that a node holds there.
    /// # Errors
    /// The lock cannot be opened.
    pub(super) fn has_running_node(&self) -> Result<bool, String> {
        let path = self.below_root("/var/lib/tocsin/tocsin/lock");
        let lock = optional::present(&path, std::fs::File::open(&path))?;
        Ok(lock.is_some_and(|file| file.try_lock_shared().is_err()))
    }

    pub(super) fn below_root(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    /// The file of a unit's flags: the one of the family that is installed.
    pub(super) fn environment_file(&self, unit: &str) -> String {
        let rpm = format!("/etc/sysconfig/{unit}");
        let is_rpm = self.below_root(&rpm).exists()
            || self.below_root("/etc/sysconfig").is_dir()
                && !self.below_root("/etc/default").is_dir();
        if is_rpm { rpm } else { format!("/etc/default/{unit}") }
    }

    /// Settings. Those in `/etc/tocsin` are private.
    /// # Errors
    /// Why it cannot be written.
    pub(super) fn write(
        &self,
        path: &str,
        bytes: &[u8],
        from: Option<&Path>,
    ) -> Result<(), String> {
        if path.starts_with("/etc/tocsin/") {
            self.write_private(path, bytes, from)
        } else {
            self.put(path, bytes, 0o644, None, from)
        }
    }

    /// Settings that only root and the service's group may read.
    /// # Errors
    /// Why it cannot be written.
    pub(super) fn write_private(
        &self,
        path: &str,
        bytes: &[u8],
        from: Option<&Path>,
    ) -> Result<(), String> {
        self.put(path, bytes, 0o640, self.account.ids.map(|(_, group)| (0, group)), from)
    }

    /// Changes a file of settings that somebody has edited. It still counts as edited afterwards.
    /// # Errors
    /// Why it cannot be written.
    pub(super) fn amend(&self, path: &str, text: &str) -> Result<(), String> {
        if self.only_looks {
            say(&format!("  would change {path}"));
            return Ok(());
        }

        let place = self.below_root(path);
        std::fs::write(&place, text).map_err(|error| format!("{}: {error}", place.display()))?;
        say(&format!("  {path} updated; your other edits were kept"));
        Ok(())
    }

    /// State: the service's own.
    /// # Errors
    /// Why it cannot be written.
    pub(super) fn write_state(&self, path: &str, bytes: &[u8]) -> Result<(), String> {
        self.put(path, bytes, STATE_MODE, self.account.ids, None)
    }

    fn put(
        &self,
        path: &str,
        bytes: &[u8],
        mode: u32,
        owner: Option<(u32, u32)>,
        from: Option<&Path>,
    ) -> Result<(), String> {
        let place = self.below_root(path);
        if std::fs::read(&place).is_ok_and(|there| there == bytes) {
            from.map_or(Ok(()), |_| self.note_source(path, &sum(bytes)))?;
            say(&format!("  {path} is up to date"));
            return Ok(());
        }
        if let Some(from) = from {
            self.follow_source(path, bytes, &from.display().to_string())?;
        }

        // State is fetched anew each time.
        if path.starts_with("/etc/") && self.was_edited(path)? {
            say(&format!(
                "  {path} was not overwritten, because it was edited after the last migration; \
                 to import it again, rename it first"
            ));
            return Ok(());
        }

        let from = from.map_or_default(|from| format!(" from {}", from.display()));
        if self.only_looks {
            say(&format!("  would write {path}{from}"));
            return Ok(());
        }
        self.replace(&place, path, bytes, mode, owner)
            .map_err(|error| format!("{}: {error}", place.display()))?;
        say(&format!("  {path} written{from}"));
        Ok(())
    }

    /// Records what a file is made from.
    /// # Errors
    /// The file was edited, and its source has changed. A further edit counts as the merge.
    pub(super) fn follow_source(
        &self,
        path: &str,
        source: &[u8],
        name: &str,
    ) -> Result<(), String> {
        let sum = sum(source);
        let has_changed = self.last_note("source", path)?.is_some_and(|known| known != sum);
        let present = mark(&self.below_root(path)).ok();
        let Some(present) = present.filter(|_| has_changed) else {
            return self.note_source(path, &sum);
        };

        let conflict = self.last_note("conflict", path)?.unwrap_or_default();
        let is_merged =
            conflict.split_once('\t').is_some_and(|(of, mark)| of == sum && mark != present);
        if is_merged || !self.was_edited(path)? {
            return self.note_source(path, &sum);
        }

        self.note_once("conflict", path, &format!("{sum}\t{present}"))?;
        Err(format!(
            "{path} was edited after the last migration, and {name} has changed since. Copy \
             those changes into {path}, or rename {path} to import it again"
        ))
    }

    fn note_source(&self, path: &str, sum: &str) -> Result<(), String> {
        self.note_once("source", path, sum)
    }

    fn note_once(&self, kind: &str, path: &str, text: &str) -> Result<(), String> {
        if self.only_looks || self.last_note(kind, path)?.as_deref() == Some(text) {
            return Ok(());
        }
        self.note(&format!("{kind}\t{path}\t{text}")).map_err(|error| format!("{JOURNAL}: {error}"))
    }

    fn last_note(&self, kind: &str, path: &str) -> Result<Option<String>, String> {
        let journal = optional::read(&self.below_root(JOURNAL))?.unwrap_or_default();
        let start = format!("{kind}\t{path}\t");
        Ok(journal.lines().rev().find_map(|line| line.strip_prefix(&start)).map(str::to_owned))
    }

    fn replace(
        &self,
        place: &Path,
        path: &str,
        bytes: &[u8],
        mode: u32,
        owner: Option<(u32, u32)>,
    ) -> std::io::Result<()> {
        let directory = place.parent().unwrap_or(&self.root);
        if !directory.exists() {
            std::fs::create_dir_all(directory)?;
            if mode == STATE_MODE {
                std::fs::set_permissions(directory, PermissionsExt::from_mode(0o750))?;
            }
            give(directory, owner)?;
        }
        let fresh = beside(place, ".new");
        let _left_over = std::fs::remove_file(&fresh);
        let mut options = std::fs::OpenOptions::new();
        let mut file = options.write(true).create_new(true).mode(mode).open(&fresh)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        give(&fresh, owner)?;
        let mark = mark(&fresh)?;
        if place.exists() {
            let stamp = jiff::Timestamp::now().strftime("%Y%m%d%H%M%S");
            let mut kept = format!("{path}.bak-{stamp}");
            while self.below_root(&kept).exists() {
                kept.push('+');
            }
            std::fs::hard_link(place, self.below_root(&kept))?;
            self.note(&format!("file\t{path}\t{kept}\t{mark}"))?;
        } else {
            self.note(&format!("new\t{path}\t{mark}"))?;
        }
        std::fs::rename(&fresh, place)
    }

    /// Whether somebody changed a file after it was last written here.
    /// # Errors
    /// The journal cannot be read.
    pub(super) fn was_edited(&self, path: &str) -> Result<bool, String> {
        let journal = optional::read(&self.below_root(JOURNAL))?.unwrap_or_default();
        let written =
            journal.lines().rev().find_map(|line| match line.split('\t').collect::<Vec<_>>()[..] {
                ["new", written, mark] | ["file", written, _, mark] if written == path => {
                    Some(mark)
                }
                _ => None,
            });
        Ok(written.is_some_and(|mark| self.differs(path, mark)))
    }

    /// Whether a file may be there and not as it was written.
    fn differs(&self, path: &str, written: &str) -> bool {
        mark(&self.below_root(path))
            .map_or_else(|error| !optional::is_absence(&error), |now| now != written)
    }

    fn note(&self, line: &str) -> std::io::Result<()> {
        let journal = self.below_root(JOURNAL);
        std::fs::create_dir_all(journal.parent().unwrap_or(&self.root))?;
        let mut file = std::fs::OpenOptions::new().append(true).create(true).open(journal)?;
        writeln!(file, "{line}")?;
        file.sync_all()
    }

    /// Keeps settings that somebody has edited beside those that come back.
    fn keep_edited(&self, path: &str, written: &str) -> std::io::Result<()> {
        if !path.starts_with("/etc/") || !self.differs(path, written) {
            return Ok(());
        }
        let kept = format!("{path}.undone-{}", jiff::Timestamp::now().strftime("%Y%m%d%H%M%S"));
        std::fs::rename(self.below_root(path), self.below_root(&kept))?;
        say(&format!("{path} was edited after the migration; the edited file is kept as {kept}"));
        Ok(())
    }

    /// Takes back everything that was written, the last first; answers how many files.
    /// # Errors
    /// What cannot be taken back; it can be tried again.
    pub(super) fn undo(&self) -> Result<usize, String> {
        if self.has_running_node()? {
            return Err(
                "a node is running on this host; before --undo, follow the rollback steps in \
                 /usr/share/doc/tocsin/manual/getting-started/migrate.md"
                    .to_owned(),
            );
        }

        let journal = self.below_root(JOURNAL);
        let Some(text) = optional::read(&journal)? else { return Ok(0) };
        // The journal has a line for each run that has written a file.
        let mut staying = BTreeSet::new();
        let mut restored = BTreeSet::new();
        for line in text.lines().rev() {
            let words: Vec<&str> = line.split('\t').collect();
            let done = match words[..] {
                ["source" | "conflict", ..] => continue,
                // The node's silences and log are newer than any copy: whoever goes back takes them along.
                ["new", path, mark] | ["file", path, _, mark]
                    if !path.starts_with("/etc/") && self.differs(path, mark) =>
                {
                    if staying.insert(path) {
                        say(&format!(
                            "{path} was kept, because Tocsin has updated it since the migration"
                        ));
                    }
                    continue;
                }
                ["new", path, mark] => self
                    .keep_edited(path, mark)
                    .and_then(|()| gone(std::fs::remove_file(self.below_root(path)))),
                // Else it has come back already.
                ["file", path, kept, mark] if optional::may_exist(&self.below_root(kept)) => self
                    .keep_edited(path, mark)
                    .and_then(|()| std::fs::rename(self.below_root(kept), self.below_root(path))),
                ["file", ..] => Ok(()),
                _ => Err(std::io::Error::other("invalid entry in the migration journal")),
            };
            done.map_err(|error| format!("{line:?}: {error}"))?;
            restored.extend(words.get(1).copied());
        }
        std::fs::remove_file(&journal).map_err(|error| error.to_string())?;
        Ok(restored.len())
    }
}

/// What is not there needs no undoing.
fn gone(done: std::io::Result<()>) -> std::io::Result<()> {
    match done {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        done => done,
    }
}

/// Tells an edited file from the one before: time of the last write and size, which a rename keeps.
fn mark(path: &Path) -> std::io::Result<String> {
    let facts = std::fs::metadata(path)?;
    Ok(format!("{}.{:09} {}", facts.mtime(), facts.mtime_nsec(), facts.size()))
}

fn sum(bytes: &[u8]) -> String {
    format!("{:016x}", xxhash_rust::xxh3::xxh3_64(bytes))
}

fn beside(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    name.into()
}

fn give(path: &Path, owner: Option<(u32, u32)>) -> std::io::Result<()> {
    match owner {
        Some((user, group)) if rustix::process::geteuid().is_root() => {
            chown(path, Some(user), Some(group))
        }
        _ => Ok(()),
    }
}
