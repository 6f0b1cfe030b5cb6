//! Decides where each file of an archive goes, and what that would replace. Changes nothing.
//!
//! The local node's flags choose the places, never the archive: a file is installed only below the
//! configuration's directory, or at a path that a local flag names.

use std::fs;
use std::path::{Path, PathBuf};

use tocsin_node::backup::{self, is_record_file};
use tocsin_service::optional;
use tocsin_service::pem::Pem;

use super::archive::{Backup, Files};
use super::flags;
use super::site::Site;

/// Nobody's work is lost when this is replaced.
const PACKAGED_CONFIG: &[u8] = include_bytes!("../../packaging/etc/alertmanager.yml");
/// Alertmanager's snapshots, which a node imports at every start.
const SNAPSHOTS: [&str; 2] = ["silences", "nflog"];

#[derive(Default)]
pub(super) struct Plan {
    /// Files to write, by target.
    pub install: Files,
    /// Files that have no permitted target, by original path.
    pub set_aside: Files,
    /// The files of `set_aside` that the node needs and this host lacks.
    pub missing: Vec<PathBuf>,
    pub unchanged: Vec<PathBuf>,
    /// The host's own certificates and keys, which differ from those in the archive.
    pub kept: Vec<PathBuf>,
    pub has_flags: bool,
    /// Whether the node must not start without logins.
    pub needs_logins: bool,
    /// The present data, which is moved away.
    pub old_data: Vec<PathBuf>,
    /// What may be replaced only with consent.
    pub conflicts: Vec<String>,
}

impl Plan {
    /// # Errors
    /// The data directory cannot be listed.
    pub(super) fn new(backup: &Backup, site: &Site, data_only: bool) -> Result<Self, String> {
        let mut plan = Self::default();
        plan.add_old_data(&site.storage())?;
        if data_only {
            return Ok(plan);
        }

        plan.needs_logins = backup.manifest.requires_logins;
        plan.add_flags(backup, site)?;

        for (original, content) in &backup.files {
            let target = target(original, &backup.manifest.config_file, site);
            if holds(&target, content) {
                plan.unchanged.push(target);
            } else if is_pem(content) && is_permitted(&target, site) && is_valid_pem(&target) {
                plan.set_aside.insert(original.clone(), content.clone());
                plan.kept.push(target);
            } else if is_permitted(&target, site) {
                if target.symlink_metadata().is_ok() && !holds(&target, PACKAGED_CONFIG) {
                    plan.conflicts.push(target.display().to_string());
                }
                plan.install.insert(target, content.clone());
            } else {
                plan.set_aside.insert(original.clone(), content.clone());
                if !optional::may_exist(&target) && !is_service_file(original) {
                    plan.missing.push(target);
                }
            }
        }
        Ok(plan)
    }

    /// Restores the service's flags. The unit reads two files, and the later one wins.
    fn add_flags(&mut self, backup: &Backup, site: &Site) -> Result<(), String> {
        let saved = backup.files.iter().rfind(|(path, _)| is_flags_file(path));
        let target = site.service_files.iter().rfind(|path| is_flags_file(path));
        let Some(((_, saved), target)) = saved.zip(target) else { return Ok(()) };

        let present = optional::read_lossy(target)?.unwrap_or_default();
        let merged = flags::merged(&present, &String::from_utf8_lossy(saved));
        self.install.extend(merged.map(|text| (target.clone(), text.into_bytes())));
        self.has_flags = true;
        Ok(())
    }

    /// The files of `install` that hold a certificate or a private key in PEM format.
    pub(super) fn certificates(&self) -> impl Iterator<Item = &PathBuf> {
        self.install.iter().filter(|(_, content)| is_pem(content)).map(|(target, _)| target)
    }

    fn add_old_data(&mut self, storage: &Path) -> Result<(), String> {
        self.old_data = optional::list(&backup::directory(storage))?;
        self.old_data
            .retain(|path| is_record_file(&path.file_name().unwrap_or_default().to_string_lossy()));
        self.old_data.extend(
            SNAPSHOTS.iter().map(|name| storage.join(name)).filter(|it| optional::may_exist(it)),
        );

        // A node that has only been started has files, but nothing to lose.
        let is_filled = |name| storage.join(name).metadata().is_ok_and(|found| found.len() > 0);
        let is_empty =
            backup::open(storage).is_ok_and(|files| files.iter().all(|it| !it.has_state));
        if !is_empty || SNAPSHOTS.into_iter().any(is_filled) {
            self.conflicts.push(format!("the data in {}", storage.display()));
        }
        Ok(())
    }
}

/// A block that is embedded in YAML is indented, so a configuration file does not count.
fn is_pem(content: &[u8]) -> bool {
    content.split(|byte| *byte == b'\n').any(|line| line.starts_with(b"-----BEGIN "))
}

fn is_valid_pem(path: &Path) -> bool {
    Pem::read(path).is_ok_and(|pem| pem.certificates().is_ok() || pem.key().is_ok())
}

/// Whether a file belongs to the service, rather than to the node's configuration.
fn is_service_file(file: &Path) -> bool {
    let is_drop_in = file.parent().is_some_and(|at| at.to_string_lossy().ends_with("service.d"));
    is_drop_in || is_flags_file(file)
}

fn is_flags_file(file: &Path) -> bool {
    file.ends_with("tocsin-node")
}

/// Files beside the original configuration keep their place relative to it.
fn target(original: &Path, original_config: &Path, site: &Site) -> PathBuf {
    let config = site.config_file();
    match original_config.parent().and_then(|directory| original.strip_prefix(directory).ok()) {
        _ if original == original_config => config,
        Some(relative) => config.with_file_name("").join(relative),
        None => original.to_owned(),
    }
}

fn is_permitted(target: &Path, site: &Site) -> bool {
    if site.flag_files().iter().any(|file| file == target) {
        return true;
    }

    let mut protected = site.cluster_credentials();
    protected.push(backup::directory(&site.storage()));
    protected.extend_from_slice(&site.service_files);
    if protected.iter().any(|path| resolved(target).starts_with(resolved(path))) {
        return false;
    }

    let directory = resolved(&site.config_file().with_file_name(""));
    target.parent().is_some_and(|parent| resolved(parent).starts_with(directory))
}

/// The path with the symbolic links in its existing part followed.
fn resolved(path: &Path) -> PathBuf {
    let through =
        |known: &Path| Some(known.canonicalize().ok()?.join(path.strip_prefix(known).ok()?));
    path.ancestors().find_map(through).unwrap_or_else(|| path.to_owned())
}

fn holds(path: &Path, content: &[u8]) -> bool {
    path.metadata().is_ok_and(|found| found.is_file() && found.len() == content.len() as u64)
        && (content.is_empty() || fs::read(path).is_ok_and(|present| present == content))
}
