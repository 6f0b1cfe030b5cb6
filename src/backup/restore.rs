//! `tocsin restore`: verifies the archive, asks, writes everything aside, and only then renames.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use tocsin_node::backup::{self, StorageLock};
use tocsin_service::terminal::printable;

use super::archive::{self, Backup, below};
use super::install::{Owner, Staged};
use super::plan::Plan;
use super::site::Site;
use super::{RestoreFlags, Result, at, is_pipe, section};

// Folders of `restore-TIME` in the storage directory.
const REPLACED: &str = "replaced";
const NOT_INSTALLED: &str = "not-installed";

pub(super) fn run(flags: &RestoreFlags) -> Result<String> {
    let file = open(flags).map_err(at(&flags.file))?;
    let backup = archive::verify(&file).map_err(|error| {
        format!("{} is damaged or not a backup: {error}; nothing was changed", flags.file.display())
    })?;
    if flags.check {
        return Ok(backup.summary() + "The archive is intact.\n");
    }

    let site = Site::find(&flags.site)?;
    let storage = site.storage();
    let owner = Owner::of_data(&site)?;
    let _lock = lock(&storage, owner).map_err(at(&storage))?.ok_or_else(|| {
        format!(
            "a node is running with the storage directory {}; stop it first (systemctl stop \
             tocsin-node)",
            storage.display()
        )
    })?;

    let plan = Plan::new(&backup, &site, flags.data_only)?;
    if !flags.force && !plan.conflicts.is_empty() {
        confirm(&plan.conflicts)?;
    }

    let kept =
        storage.join(jiff::Timestamp::now().strftime("restore-%Y%m%dT%H%M%S%.3fZ").to_string());
    let staged = stage(&file, &plan, &site, owner, &kept)
        .map_err(|why| format!("{why}; nothing was replaced"))?;
    commit(staged, &plan.old_data, owner, &kept).map_err(|why| {
        format!("{why}; the restore is incomplete: repeat it before you start the node")
    })?;

    Ok(report(&backup, &plan, &site, &kept))
}

/// The archive is read twice, so standard input is copied to a file.
fn open(flags: &RestoreFlags) -> io::Result<File> {
    if !is_pipe(&flags.file) {
        return File::open(&flags.file);
    }

    let mut copy = tempfile::tempfile().or_else(|_| {
        tempfile::tempfile_in(Site::find(&flags.site).map_err(io::Error::other)?.storage())
    })?;
    io::copy(&mut io::stdin(), &mut copy)?;
    Ok(copy)
}

fn lock(storage: &Path, owner: Owner) -> io::Result<Option<StorageLock>> {
    let directory = backup::directory(storage);
    owner.create_directories(&directory)?;

    let file = directory.join("lock");
    let is_new = !file.exists();
    let lock = StorageLock::take(storage)?;
    if is_new {
        owner.own(&file)?;
    }
    Ok(lock)
}

fn confirm(conflicts: &[String]) -> Result<()> {
    crate::say(&printable(&section("The restore would replace", conflicts)));

    if io::stdin().is_terminal() {
        crate::say("Replace them, and keep copies? [y/N] ");
        let answer = io::stdin().lines().next().and_then(io::Result::ok).unwrap_or_default();
        if matches!(answer.trim().to_lowercase().as_str(), "y" | "yes") {
            return Ok(());
        }
    }
    Err("nothing was replaced; use --force to replace the items above (copies are kept)".into())
}

fn stage(file: &File, plan: &Plan, site: &Site, owner: Owner, kept: &Path) -> Result<Vec<Staged>> {
    let mut staged = Vec::new();
    for (target, content) in &plan.install {
        if target.exists() {
            let copy = below(&kept.join(REPLACED), target);
            staged.push(
                File::open(target).and_then(|old| owner.stage(&copy, old)).map_err(at(target))?,
            );
        }
        let new = owner.for_config(site).stage(target, &content[..]).map_err(at(target));
        staged.push(new.map_err(|why| format!("{why}; --data-only skips the configuration"))?);
    }

    for (original, content) in &plan.set_aside {
        let copy = below(&kept.join(NOT_INSTALLED), original);
        staged.push(owner.stage(&copy, &content[..]).map_err(at(&copy))?);
    }

    let directory = backup::directory(&site.storage());
    let mark = backup::restore_mark(&site.storage());
    staged.push(owner.stage(&mark, io::empty()).map_err(at(&mark))?);
    if plan.needs_logins {
        let mark = backup::logins_mark(&site.storage());
        staged.push(owner.stage(&mark, io::empty()).map_err(at(&mark))?);
    }

    let read = archive::read(file, |name, content| {
        owner.stage(&directory.join(name), content).map(|records| staged.push(records))
    });
    read.map_err(at(&directory))?;
    Ok(staged)
}

fn commit(staged: Vec<Staged>, old_data: &[PathBuf], owner: Owner, kept: &Path) -> Result<()> {
    for old in old_data {
        let aside = below(&kept.join(REPLACED), old);
        owner.create_directories(&aside.with_file_name("")).map_err(at(&aside))?;
        fs::rename(old, &aside).map_err(at(old))?;
    }

    staged.into_iter().try_for_each(Staged::commit)
}

fn report(backup: &Backup, plan: &Plan, site: &Site, kept: &Path) -> String {
    let data = format!("the data, in {}", site.storage().display());
    let installed = plan.install.keys().map(|path| path.display().to_string());
    let set_aside = plan.set_aside.keys().map(|path| below(&kept.join(NOT_INSTALLED), path));

    let mut report = backup.summary()
        + &section("Restored", [data].into_iter().chain(installed))
        + &section("Already up to date", plan.unchanged.iter().map(|path| path.display()))
        + &section("Kept this host's own", plan.kept.iter().map(|path| path.display()))
        + &section(
            "Not installed; compare these with this host's files and copy what you need",
            set_aside.map(|path| path.display().to_string()),
        );
    if kept.join(REPLACED).exists() {
        report +=
            &format!("Copies of the replaced files are in {}.\n", kept.join(REPLACED).display());
    }
    if !plan.install.is_empty()
        && backup.manifest.config_file.parent() != site.config_file().parent()
    {
        report += "The configuration was restored to a different directory; check any absolute \
                   paths in it.\n";
    }

    let missing = plan.missing.iter().map(|path| path.display());
    report +=
        &section("The node needs these files, but they are missing on this host", missing.clone());
    report += &next_steps(plan, site);
    if !io::stdout().is_terminal() {
        report.extend(missing.map(|path| format!("missing={path}\n")));
    }
    report
}

fn next_steps(plan: &Plan, site: &Site) -> String {
    let certificates = plan.certificates().map(|path| format!("\n       {}", path.display()));
    let certificates = certificates.collect::<Vec<_>>().concat();
    let certificate_step = format!(
        "These certificates and keys are now those of the node that made the backup.\n     \
         If each host has its own, install this host's files instead:{certificates}"
    );

    let mut steps = Vec::new();
    if !plan.has_flags {
        steps.push(
            "Flags were not restored. Set the previous flags, such as --web.access-file and \
             --notify.fallback.",
        );
    }
    let beside_config = |name| site.config_file().with_file_name(name);
    if plan.install.contains_key(&beside_config("access.yml"))
        && beside_config("host.token").exists()
    {
        steps.push("Repeat `tocsin-setup node --site`, which adds the tokens of newer hosts.");
    }
    if !certificates.is_empty() {
        steps.push(&certificate_step);
    }
    steps.extend([
        "Restore the same archive on every other node. A node with newer data would undo the \
         restore.",
        "Start the nodes. They will notify the configured receivers.",
    ]);

    section("Next steps", (1..).zip(steps).map(|(number, step)| format!("{number}. {step}")))
}
