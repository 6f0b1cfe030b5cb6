//! The archive: a gzipped tar of regular files, in this order.
//!
//! | Entry | Holds |
//! |---|---|
//! | `tocsin-backup.json` | the [`Manifest`] |
//! | `data/NAME` | the node's snapshot and log segments |
//! | `files/PATH` | configuration files under their original paths |
//! | `SHA256SUMS` | the checksums of all entries before, as `sha256sum` prints them |

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek as _};
use std::path::{Component, Path, PathBuf};

use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use tocsin_node::backup::{RecordCounts, RecordFile, is_record_file, kind};

use super::section;

pub(super) const FORMAT: u32 = 1;
const MANIFEST: &str = "tocsin-backup.json";
const CHECKSUMS: &str = "SHA256SUMS";
/// The limit for everything but record files, since it is held in memory.
pub(super) const FILES_MAX_BYTES: u64 = 256 << 20;

#[derive(Deserialize, Serialize)]
pub(super) struct Manifest {
    pub format: u32,
    pub version: String,
    pub host: String,
    pub created: String,
    pub config_file: PathBuf,
    /// Whether the node required logins. Release 1.5.0 does not say.
    #[serde(default)]
    pub requires_logins: bool,
    /// What was left out, and why.
    pub omitted: Vec<String>,
}

/// File contents by absolute path.
pub(super) type Files = BTreeMap<PathBuf, Vec<u8>>;

/// The content of a verified archive, without the records themselves.
pub(super) struct Backup {
    pub manifest: Manifest,
    pub files: Files,
    pub counts: RecordCounts,
}

impl Backup {
    pub(super) fn summary(&self) -> String {
        let Manifest { version, host, created, omitted, .. } = &self.manifest;
        let kinds = [
            (kind::ALERT, "alerts, firing or resolved"),
            (kind::SILENCE, "silences and acknowledgements, active or expired"),
            (kind::LOG, "notification log entries"),
            (kind::ATTEMPTS, "notification histories"),
            (kind::TIMELINE, "alert histories"),
            (kind::HEARTBEAT, "heartbeat sources"),
        ];

        format!("Backup of {host}, made at {created} by Tocsin {version}.\n")
            + &section("Data", kinds.map(|(kind, what)| format!("{} {what}", self.counts.of(kind))))
            + &section("Files", self.files.keys().map(|path| path.display()))
            + &section("Not included", omitted)
    }
}

pub(super) fn write(
    out: &File,
    manifest: &Manifest,
    records: Vec<RecordFile>,
    files: &Files,
) -> io::Result<()> {
    let created: jiff::Timestamp = manifest.created.parse().map_err(io::Error::other)?;
    let mut tar = tar::Builder::new(GzEncoder::new(out, flate2::Compression::fast()));
    let mut add = |name: &Path, bytes: u64, content: &mut dyn Read| {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(created.as_second().unsigned_abs());

        let mut content = Hashing::new(content.take(bytes));
        tar.append_data(&mut header, name, &mut content).map(|()| content.line(name))
    };

    let json = serde_json::to_vec_pretty(manifest)?;
    let mut checksums = add(MANIFEST.as_ref(), json.len() as u64, &mut &json[..])?;
    for RecordFile { name, mut file, bytes, .. } in records {
        file.rewind()?;
        checksums += &add(&Path::new("data").join(name), bytes, &mut file)?;
    }
    for (path, content) in files {
        checksums += &add(&below("files".as_ref(), path), content.len() as u64, &mut &content[..])?;
    }

    add(CHECKSUMS.as_ref(), checksums.len() as u64, &mut checksums.as_bytes())?;
    tar.into_inner()?.finish()?.sync_all()
}

/// An absolute path, moved below `directory`.
pub(super) fn below(directory: &Path, path: &Path) -> PathBuf {
    directory.join(path.strip_prefix("/").unwrap_or(path))
}

/// Whether the file begins as a backup does.
pub(super) fn is_backup(file: &File) -> bool {
    let mut name = [0; MANIFEST.len()];
    MultiGzDecoder::new(file).read_exact(&mut name).is_ok() && name == MANIFEST.as_bytes()
}

/// Checks the whole archive and every record in it.
pub(super) fn verify(file: &File) -> io::Result<Backup> {
    let mut counts = RecordCounts::default();
    let (manifest, files) = read(file, |name, content| counts.add(name, content))?;
    Ok(Backup { manifest, files, counts })
}

/// Passes each record file to `visit`. What it got is valid only if the result is `Ok`.
pub(super) fn read(
    mut file: &File,
    mut visit: impl FnMut(&str, &mut dyn Read) -> io::Result<()>,
) -> io::Result<(Manifest, Files)> {
    file.rewind()?;
    let mut tar = tar::Archive::new(MultiGzDecoder::new(file));
    let mut manifest = None;
    let mut files = Files::new();
    let mut room = FILES_MAX_BYTES;
    let mut checksums = String::new();
    let mut is_complete = false;

    for entry in tar.entries()? {
        let entry = entry?;
        let name = entry.path()?.into_owned();
        let unexpected = || io::Error::other(format!("unexpected entry {name:?}"));
        let is_plain = name.components().all(|part| matches!(part, Component::Normal(_)));
        if is_complete || !is_plain || !entry.header().entry_type().is_file() {
            return Err(unexpected());
        }

        let mut content = Hashing::new(entry);
        let text = name.to_string_lossy();
        match text.split_once('/').unwrap_or(("", &text)) {
            ("", MANIFEST) => manifest = Some(parse_manifest(&load(&mut content, &mut room)?)?),
            ("data", record) if is_record_file(record) => visit(record, &mut content)?,
            ("files", _) => {
                let path = Path::new("/").join(PathBuf::from_iter(name.iter().skip(1)));
                files.insert(path, load(&mut content, &mut room)?);
            }
            ("", CHECKSUMS) => is_complete = load(&mut content, &mut room)? == checksums.as_bytes(),
            _ => return Err(unexpected()),
        }
        checksums += &content.line(&name);
    }

    // Reading to the end checks gzip's own checksum.
    load(tar.into_inner(), &mut room)?;
    let manifest = manifest.filter(|_| is_complete);
    Ok((manifest.ok_or_else(|| io::Error::other("the checksums do not match"))?, files))
}

fn parse_manifest(json: &[u8]) -> io::Result<Manifest> {
    let manifest: serde_json::Value = serde_json::from_slice(json)?;
    if manifest["format"] != FORMAT {
        return Err(io::Error::other(format!(
            "backup format {} needs a newer Tocsin",
            manifest["format"]
        )));
    }
    Ok(serde_json::from_value(manifest)?)
}

/// Reads to the end, and deducts the length from `room`.
pub(super) fn load(content: impl Read, room: &mut u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    content.take(*room + 1).read_to_end(&mut bytes)?;

    *room = room.checked_sub(bytes.len() as u64).ok_or_else(|| {
        io::Error::other(format!("the configuration files exceed {} MiB", FILES_MAX_BYTES >> 20))
    })?;
    Ok(bytes)
}

struct Hashing<R> {
    inner: R,
    hash: Context,
}

impl<R> Hashing<R> {
    fn new(inner: R) -> Self {
        Self { inner, hash: Context::new(&SHA256) }
    }

    /// The line of `SHA256SUMS` for what has been read.
    fn line(self, name: &Path) -> String {
        let hex = tocsin_node::notify::hex(self.hash.finish().as_ref());
        format!("{hex}  {}\n", name.display())
    }
}

impl<R: Read> Read for Hashing<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.hash.update(&buffer[..count]);
        Ok(count)
    }
}
