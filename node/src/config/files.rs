//! The files that a configuration names, and whether any of them has changed.

use std::collections::BTreeSet;
use std::hash::Hash as _;
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use tocsin_service::host::{Subject, files};
use tocsin_service::secret::{self, is_misplaced, shown_path};
use tocsin_service::yaml::{Field, Section, Value};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

use super::Config;
use super::load::parse;
use super::paths::{each_named_in, each_shown};
use crate::config_reader::file::{File, file};
use crate::config_reader::source::rebase;
use crate::glob;
use crate::notify::receiver::Receiver;
use crate::options::Options;

/// The subject of jobs that load the configuration.
pub(crate) const LOADING: Subject = Subject::Files("the configuration");
/// The time that a load may take in a running node.
pub(crate) const LOAD_DEADLINE: Duration = Duration::from_secs(60);

/// Changes further on in a file are not noticed.
const HASHED_MAX_BYTES: u64 = 64 << 20;

/// Stands for a file's name that may be the secret itself.
const MISPLACED: &str = "the file (its name looks like a secret, and is not shown)";

/// A hash of names and contents of all files that a reload reads. It covers secrets, so it is never shown.
pub(crate) fn files_hash(options: &Options) -> u64 {
    let mut paths = named_by(options).unwrap_or_default();
    paths.push(options.config_file.clone());
    paths.extend(options.receivers_smtp_oauth2_file.clone());
    paths.extend(glob::list(&options.silences_files).unwrap_or_default().into_paths());
    paths.extend(options.teams.all_files());
    hash_of(paths)
}

/// A hash of the files that `config` consists of, without those of teams.
pub(crate) fn main_files_hash(options: &Options, config: &Config) -> u64 {
    hash_of(main_files(options, config)) ^ config.file_hash
}

/// See [`Config::contents_digest`].
pub(crate) fn contents_digest(options: &Options, config: &Config) -> u64 {
    let mut paths = [main_files(options, config), options.teams.all_files()].concat();
    paths.extend(config.receiver_files.iter().map(|file| file.path.clone()));
    if config.tracing.is_some() || config.event_recorder.is_some() {
        paths.extend(named_by(options).unwrap_or_default());
    }

    // A team's version in effect may differ from its file.
    hash_of(paths) ^ config.cfg_hash ^ config.secrets_digest
}

fn hash_of(mut paths: Vec<PathBuf>) -> u64 {
    paths.sort();
    paths.dedup();
    files::probe(paths.iter().map(PathBuf::as_path));

    let mut hash = Xxh3::new();
    for path in paths {
        let ContentHash(content) = files::read_blocking(&path).unwrap_or_default();
        hash.update(path.as_os_str().as_encoded_bytes());
        hash.update(&content.to_le_bytes());
    }
    hash.digest()
}

/// Only of a regular file: a pipe may never end.
#[derive(Clone, Default)]
struct ContentHash(u64);

impl files::Content for ContentHash {
    fn read(path: &Path) -> io::Result<Self> {
        if !path.is_file() {
            return Err(io::ErrorKind::NotFound.into());
        }

        let mut bytes = Vec::new();
        std::fs::File::open(path)?.take(HASHED_MAX_BYTES).read_to_end(&mut bytes)?;
        Ok(Self(xxh3_64(&bytes)))
    }
}

/// The files that the configuration on disk names, also if it is not in effect: one of them may be the reason.
fn named_by(options: &Options) -> Option<Vec<PathBuf>> {
    let path = Some(&options.config_file).filter(|path| path.is_file())?;
    let File { text, name, directory, .. } = file(path).ok()?;
    let read = |root: &Section<'_>| {
        root.ignore_unknown();
        let pattern = |text: &String| rebase(&directory, text).display().to_string();
        let patterns: Vec<_> = root.texts("templates").iter().map(pattern).collect();
        let mut paths = glob::expand(&patterns).unwrap_or_default();
        each_named(root, |_, name| paths.extend(places(name, &directory)));
        paths
    };
    Some(parse(&text, &name, options.features).ok()?.read(read).ok()?.value)
}

/// Changes whenever a file that `config` consists of is written, replaced or given other rights.
/// Reads no file.
pub(crate) fn files_version(options: &Options, config: &Config) -> u64 {
    version_of([main_files(options, config), options.teams.all_files()].concat())
}

fn main_files(options: &Options, config: &Config) -> Vec<PathBuf> {
    let mut paths = vec![options.config_file.clone()];
    paths.extend(options.receivers_smtp_oauth2_file.clone());
    paths.extend(glob::list(&options.silences_files).unwrap_or_default().into_paths());
    paths.extend(glob::list(&config.templates).unwrap_or_default().into_paths());
    paths
}

/// As [`files_version`], for the files that receivers read.
pub(crate) fn receiver_files_version(_: &Options, config: &Config) -> u64 {
    version_of(config.receiver_files.iter().map(|file| file.path.clone()).collect())
}

/// When a file of the configuration or of a receiver has last changed. A missing file may have been
/// deleted at any time.
pub(crate) fn last_change(options: &Options, config: &Config) -> Timestamp {
    let changed_at = |path: PathBuf| changed_at(&path.metadata().ok()?);

    let of_receivers = config.receiver_files.iter().map(|file| file.path.clone());
    let paths = main_files(options, config).into_iter().chain(options.teams.all_files());
    let changes = paths.chain(of_receivers).map(|path| changed_at(path).unwrap_or(Timestamp::MAX));
    changes.max().unwrap_or(Timestamp::MAX)
}

/// When a file was last written or replaced.
pub(crate) fn changed_at(file: &std::fs::Metadata) -> Option<Timestamp> {
    Timestamp::new(file.ctime(), file.ctime_nsec().try_into().ok()?).ok()
}

fn version_of(mut paths: Vec<PathBuf>) -> u64 {
    paths.sort();
    paths.dedup();

    let mut hash = Xxh3::new();
    for path in paths {
        let file = path.metadata().ok();
        let version = file.map(|file| (file.ino(), file.size(), file.ctime(), file.ctime_nsec()));
        (path, version).hash(&mut hash);
    }
    hash.digest()
}

/// A file that a receiver reads.
#[derive(Clone, Debug)]
pub(crate) struct ReceiverFile {
    pub(crate) receiver: Box<str>,
    /// Such as `url_file`.
    pub(crate) key: Box<str>,
    pub(crate) path: PathBuf,
    /// Files of TLS are also read when the configuration is loaded.
    pub(crate) is_tls: bool,
}

/// `shown` has the paths as they are resolved, and also the inherited ones.
pub(super) fn of_receivers(receivers: &[Receiver], shown: &[Value]) -> Vec<ReceiverFile> {
    let mut files = Vec::new();
    for (receiver, shown) in receivers.iter().zip(shown) {
        each_shown(&mut shown.clone(), &mut |key, is_tls, path| {
            let receiver = receiver.name.clone();
            files.push(ReceiverFile {
                receiver,
                key: key.into(),
                path: path.as_str().into(),
                is_tls,
            });
        });
    }
    files
}

/// Keeps the status API from showing a secret that was written where its file's name belongs.
pub(super) fn hide_misplaced_secrets(shown: &mut Value) {
    each_shown(shown, &mut |_, _, path| *path = shown_path(path.as_ref()));
}

/// Covers the names as they are written, so that the configuration's directory may differ.
pub(super) fn names_digest(root: &Section<'_>) -> u64 {
    let mut names = BTreeSet::new();
    each_secret(root, |field, name| {
        names.insert(format!("{}\0{name}\0", field.path()));
    });

    xxh3_64(String::from_iter(names).as_bytes())
}

/// Files of secrets are read at every use, so they may appear later.
pub(super) fn warn_of_unusable(root: &Section<'_>, directory: &Path) {
    let mut paths = Vec::new();
    each_named(root, |_, name| paths.extend(places(name, directory)));
    files::probe(paths.iter().map(PathBuf::as_path));

    each_secret(root, |field, name| {
        let [here, beside] = places(name, directory);
        let path =
            if files::job(&here, Path::exists).run_blocking() == Ok(true) { here } else { beside };

        warn_if_unusable(field, name, &path);
    });
}

pub(super) fn warn_if_unusable(field: &Field<'_>, name: &str, path: &Path) {
    if let Some((code, problem)) =
        secret::problem(path).filter(|_| !field.path().contains("tls_config"))
    {
        let name = if is_misplaced(path) { MISPLACED } else { name };
        field.warn_with_code(format!("{name} {problem}; the file is needed to send"), code);
    }
}

fn each_secret(root: &Section<'_>, mut visit: impl FnMut(&Field<'_>, &str)) {
    each_named(root, |field, name| {
        if !field.path().contains("tls_config") {
            visit(field, name);
        }
    });
}

/// Visits the names of all files with secrets and certificates.
fn each_named(root: &Section<'_>, visit: impl FnMut(&Field<'_>, &str)) {
    each_named_in(root, &["global", "receivers", "tracing", "event_recorder"], visit);
}

/// Some names are relative to the configuration, others to the working directory.
fn places(name: &str, directory: &Path) -> [PathBuf; 2] {
    [name.into(), directory.join(name)]
}
