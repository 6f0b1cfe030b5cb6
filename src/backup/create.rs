//! `tocsin backup`: collects a node's files, writes the archive and reads it back.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, IsTerminal as _, Seek as _, Write as _};
use std::path::Path;

use tempfile::NamedTempFile;
use tocsin_service::optional;
use tocsin_service::secret::{is_misplaced, shown_path};

use super::archive::{self, Files, Manifest};
use super::site::Site;
use super::{BackupFlags, Result, at, is_pipe};

const NEVER_INCLUDED: [&str; 3] = [
    "the node's identity and stored peers",
    "the cluster's secret and keys",
    "the balancer's files",
];

pub(super) fn run(flags: &BackupFlags) -> Result<String> {
    let site = Site::find(&flags.site)?;
    if is_pipe(&flags.file) {
        return to_stdout(&site);
    }

    let path = std::path::absolute(&flags.file).map_err(at(&flags.file))?;
    if !is_replaceable(&path).map_err(at(&path))? {
        return Err(format!("{} exists and is not a backup; choose another name", path.display()));
    }

    // Has mode 0600 from the start, and gets its name only once it is verified.
    let directory = path.parent().unwrap_or(&path);
    let temporary = NamedTempFile::new_in(directory).map_err(at(directory))?;
    let summary = write(&site, temporary.as_file())?;
    temporary.persist(&path).map_err(|failed| at(&path)(failed.error))?;
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(at(directory))?;

    Ok(format!(
        "{summary}Wrote and verified {}. It contains the receivers' secrets, so store it \
         securely.\n",
        path.display()
    ))
}

fn is_replaceable(path: &Path) -> io::Result<bool> {
    let Ok(found) = path.symlink_metadata() else { return Ok(true) };
    Ok(found.is_file() && (found.len() == 0 || archive::is_backup(&File::open(path)?)))
}

fn to_stdout(site: &Site) -> Result<String> {
    let mut out = io::stdout();
    if out.is_terminal() {
        return Err("standard output is a terminal; redirect it to a file".into());
    }

    // A container's only writable place may be its volume.
    let storage = site.storage();
    let temporary = tempfile::tempfile().or_else(|_| tempfile::tempfile_in(&storage));
    let mut temporary = temporary.map_err(at(&storage))?;
    let summary = write(site, &temporary)?;

    let copied = temporary.rewind().and_then(|()| io::copy(&mut temporary, &mut out));
    copied.and_then(|_| out.flush()).map_err(at("standard output".as_ref()))?;
    Ok(summary)
}

fn write(site: &Site, out: &File) -> Result<String> {
    let storage = site.storage();
    let records = tocsin_node::backup::open(&storage).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => format!(
            "{} contains no Tocsin data; run this command on a node, or specify --storage.path \
             and --config.file",
            storage.display()
        ),
        io::ErrorKind::InvalidData => {
            format!("{}; no archive was written, so back up another node", at(&storage)(error))
        }
        _ => at(&storage)(error),
    })?;
    let (files, omitted) = collect_files(site)?;

    let manifest = Manifest {
        format: archive::FORMAT,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        host: rustix::system::uname().nodename().to_string_lossy().into_owned(),
        created: format!("{:.0}", jiff::Timestamp::now()),
        config_file: site.config_file(),
        requires_logins: site.requires_logins(),
        omitted,
    };
    let written =
        archive::write(out, &manifest, records, &files).and_then(|()| archive::verify(out));
    Ok(written.map_err(|error| format!("cannot write the archive: {error}"))?.summary())
}

/// Returns the files that flags and configuration name, and a line for each omission.
fn collect_files(site: &Site) -> Result<(Files, Vec<String>)> {
    let config = site.config_file();
    if !config.try_exists().map_err(at(&config))? {
        return Err(format!(
            "{} does not exist; specify the configuration with --config.file",
            config.display()
        ));
    }

    let mut omitted = NEVER_INCLUDED.map(str::to_owned).to_vec();
    let mut paths = BTreeSet::from_iter(site.service_files.clone());

    let teams = site.teams();
    paths.extend(teams.all_files());
    for team in teams.differing_teams(&site.storage()) {
        omitted.push(format!(
            "the running configuration of team {team}: the team's file has changed or is \
             missing, or --config.teams is not given"
        ));
    }

    for file in site.flag_files() {
        let is_file_key =
            |key: &str| key.ends_with("_file") || matches!(key, "templates" | "files");
        match site.named_in(&file, is_file_key) {
            Some(named) => paths.extend(named),
            None => omitted.push(format!(
                "files referenced by {}, which cannot be read or parsed",
                file.display()
            )),
        }
        paths.insert(file);
    }

    let credentials =
        Vec::from_iter(site.cluster_credentials().iter().flat_map(|it| it.canonicalize()));
    let mut files = Files::new();
    let mut room = archive::FILES_MAX_BYTES;
    for path in paths {
        if path.is_dir() {
            // Its files would be missing from the backup.
            optional::list(&path)?;
        }

        if is_misplaced(&path) || !path.try_exists().map_err(at(&path))? || !path.is_file() {
            omitted.push(format!("{}: missing, or not a regular file", shown_path(&path)));
        } else if path.canonicalize().is_ok_and(|real| credentials.contains(&real)) {
            omitted.push(format!(
                "{}: also used as a cluster credential, and those are never backed up",
                path.display()
            ));
        } else {
            let content = File::open(&path).and_then(|file| archive::load(file, &mut room));
            files.insert(path.clone(), content.map_err(at(&path))?);
        }
    }
    Ok((files, omitted))
}
