//! Upstream's files `silences` and `nflog` in the storage directory: read at every start and written at every
//! maintenance, so that users can change from Alertmanager to Tocsin and back. What is read never replaces newer
//! records of the cluster.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use prost::Message;
use serde::{Deserialize, Serialize};
use tocsin_cluster::{Cluster, Draft, Malformed, UnreadableFiles};
use tocsin_core::label::AlertHash;
use tocsin_core::nflog::{Entry, EntryKey};
use tocsin_core::time;
use tracing::{info, warn};

use super::body;
use super::nflog;
use super::nflog_body::MeshEntry;
use super::silence_body::MeshSilence;
use super::silences;
use super::silences::{SilenceTable, Unusable};

/// Records that are imported under one lock.
const IMPORT_STEP: usize = 512;

/// A record with the time at which it was written, in milliseconds since 1970.
type DatedDraft = (Draft, i64);

/// The number of entries in one of the files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counted {
    /// All entries.
    pub entries: usize,
    /// Those past their end, which a start drops.
    pub expired: usize,
}

/// Counts the entries of `silences` and of `nflog` in a directory; `None` for a missing file.
/// # Errors
/// A file that cannot be read or understood.
pub fn counted(directory: &Path, now: Timestamp) -> io::Result<[Option<Counted>; 2]> {
    Ok([
        count_file(&directory.join("silences"), now, |mesh| Ok(silence(mesh)?))?,
        count_file(&directory.join("nflog"), now, entry)?,
    ])
}

/// An entry of a notification log, as the API shows it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoggedMessage {
    /// The group's key.
    pub group_key: String,
    /// The receiver's name.
    pub receiver: String,
    /// The kind of integration.
    pub integration: String,
    /// The position among the receiver's integrations of that kind.
    pub index: u32,
    /// When the message was sent, in milliseconds since 1970.
    pub sent_at_ms: i64,
    /// The hashes of the firing alerts' labels, in hexadecimal.
    pub firing: Vec<String>,
    /// The same for resolved alerts.
    pub resolved: Vec<String>,
}

impl LoggedMessage {
    pub(crate) fn new(key: &EntryKey, entry: &Entry) -> Self {
        let hex = |hashes: &[AlertHash]| {
            hashes.iter().map(|AlertHash(hash)| format!("{hash:016x}")).collect()
        };
        Self {
            group_key: key.group_key().to_owned(),
            receiver: key.receiver().to_owned(),
            integration: key.integration().to_owned(),
            index: key.index(),
            sent_at_ms: entry.timestamp.as_millisecond(),
            firing: hex(&entry.firing),
            resolved: hex(&entry.resolved),
        }
    }
}

/// Reads a file `nflog`.
/// # Errors
/// The file cannot be read or understood.
pub fn read_log(path: &Path) -> io::Result<Vec<LoggedMessage>> {
    let read = |mesh: Result<MeshEntry, Malformed>| -> Result<_, Malformed> {
        let (key, entry) = nflog::from_body(mesh?.entry.unwrap_or_default())?;
        Ok(LoggedMessage::new(&key, &entry))
    };

    messages(File::open(path)?).map(|mesh| read(mesh?).map_err(io::Error::other)).collect()
}

fn count_file<M: Message + Default>(
    path: &Path,
    now: Timestamp,
    record: impl Fn(M) -> Result<DatedDraft, Malformed>,
) -> io::Result<Option<Counted>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    let mut counted = Counted { entries: 0, expired: 0 };
    for message in messages(file) {
        let (draft, _) = message?.and_then(&record).map_err(io::Error::other)?;
        counted.entries += 1;
        counted.expired += usize::from(draft.expires_at_ms <= now.as_millisecond());
    }
    Ok(Some(counted))
}

/// Reads both files, if they are there. A damaged one is read up to the damage and renamed to `*.corrupt`. A silence whose
/// matchers do not compile is left out, as upstream does.
pub(in crate::engine) fn import(directory: &Path, cluster: &Cluster, silences: &SilenceTable) {
    import_file(directory, "silences", cluster, |mesh| match silence(mesh) {
        Ok(written) => Ok(Some(written)),
        Err(Unusable::Malformed(error)) => Err(error),
        Err(Unusable::Matcher(error)) => {
            warn!(
                component = "silences",
                %error,
                "skipped a silence with an invalid matcher in the Alertmanager snapshot"
            );
            silences.uncompiled_in_file();
            Ok(None)
        }
    });
    import_file(directory, "nflog", cluster, |mesh| entry(mesh).map(Some));
}

fn import_file<M: Message + Default>(
    directory: &Path,
    component: &'static str,
    cluster: &Cluster,
    record: impl Fn(M) -> Result<Option<DatedDraft>, Malformed>,
) {
    let path = directory.join(component);
    let note_unreadable = |error| cluster.unreadable_files().note(&path, &error);
    let file = match File::open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return,
        Err(error) => return note_unreadable(error),
    };

    let (mut count, mut damage) = (0, None);
    let readable = messages(file).map_while(|message| message.map_err(note_unreadable).ok());
    let records = readable.map(|message| message.and_then(&record));
    let records = records.map_while(|record| record.map_err(|error| damage = Some(error)).ok());
    let mut records = records.fuse().flatten();
    // In steps: heartbeats and posts wait for the lock, and all records together are several times the size of the file.
    loop {
        let step = Vec::from_iter(records.by_ref().take(IMPORT_STEP));
        if step.is_empty() {
            break;
        }
        count += step.len();
        cluster
            .put(|writer| step.into_iter().for_each(|(draft, at_ms)| writer.import(draft, at_ms)));
    }
    info!(component, file = %path.display(), records = count, "imported the Alertmanager snapshot");
    let Some(error) = damage else { return };
    let aside = path.with_extension("corrupt");
    warn!(
        component,
        file = %path.display(),
        aside = %aside.display(),
        %error,
        "the Alertmanager snapshot is damaged, so only its readable part was imported; renaming \
         the file"
    );
    if let Err(error) = std::fs::rename(&path, &aside) {
        warn!(
            component,
            file = %path.display(),
            %error,
            "cannot rename the damaged Alertmanager snapshot"
        );
    }
}

/// The messages of a file, read one at a time. Nothing after an error can be read.
fn messages<M: Message + Default>(
    file: impl Read,
) -> impl Iterator<Item = io::Result<Result<M, Malformed>>> {
    let mut reader = BufReader::new(file);

    std::iter::from_fn(move || match next_message(&mut reader) {
        Ok(bytes) if bytes.is_empty() => None,
        Ok(bytes) => Some(Ok(
            M::decode_length_delimited(&*bytes).map_err(|error| Malformed(error.to_string()))
        )),
        Err(error) => Some(Err(error)),
    })
}

/// A length and as many bytes, as far as the file has them. Decoding finds any damage.
fn next_message(reader: &mut impl BufRead) -> io::Result<Vec<u8>> {
    const VARINT_MAX_BYTES: usize = 10;

    let mut bytes = Vec::new();
    for byte in reader.by_ref().bytes().take(VARINT_MAX_BYTES) {
        bytes.push(byte?);
        if let Ok(length) = prost::decode_length_delimiter(&*bytes) {
            reader.take(length as u64).read_to_end(&mut bytes)?;
            break;
        }
    }
    Ok(bytes)
}

fn silence(mesh: MeshSilence) -> Result<DatedDraft, Unusable> {
    let expires_at = body::moment(mesh.expires_at, "expires_at")?;
    let silence = silences::from_mesh(mesh)?;
    let written_at = silence.updated_at.as_millisecond();
    let ended = silence.ends_at <= silence.updated_at;
    Ok((silences::draft(&silence, expires_at, ended), written_at))
}

fn entry(mesh: MeshEntry) -> Result<DatedDraft, Malformed> {
    let expires_at = body::moment(mesh.expires_at, "expires_at")?;
    let body = mesh.entry.ok_or_else(|| Malformed("entry is missing".to_owned()))?;
    let (key, entry) = nflog::from_body(body)?;
    Ok((nflog::draft(&key, &entry, expires_at), entry.timestamp.as_millisecond()))
}

/// Writes both files, and returns their sizes in bytes. `log` has each entry with its expiry.
pub(in crate::engine) fn export(
    directory: &Path,
    unreadable: &UnreadableFiles,
    silences: &SilenceTable,
    log: impl Iterator<Item = (EntryKey, Entry, Timestamp)>,
    now: Timestamp,
    retention: Duration,
) -> io::Result<[u64; 2]> {
    let silences = silences.all(time::sub(now, retention)).into_iter();
    // Alertmanager would let an acknowledgement mute the alert's next outage too.
    let silences = silences.filter(|one| !one.is_acknowledgement());
    let silences = silences.map(|one| silences::encode(&one, one.expires_at(retention)));
    let entries = log.filter(|(.., expires_at)| now < *expires_at);
    let entries = entries.map(|(key, entry, expires_at)| {
        let entry = nflog::to_body(&key, &entry);
        MeshEntry { entry: Some(entry), expires_at: Some(expires_at.into()) }
    });
    Ok([
        replace(&directory.join("silences"), unreadable, silences)?,
        replace(&directory.join("nflog"), unreadable, entries)?,
    ])
}

/// Replaces a file atomically, unless the start could not read it. Returns the written size.
fn replace(
    path: &Path,
    unreadable: &UnreadableFiles,
    messages: impl Iterator<Item = impl Message>,
) -> io::Result<u64> {
    if unreadable.contains(path) {
        return Ok(0);
    }

    let temporary = path.with_extension("tmp");
    let mut file = BufWriter::new(File::create(&temporary)?);
    for message in messages {
        file.write_all(&message.encode_length_delimited_to_vec())?;
    }
    let file = file.into_inner()?;
    file.sync_all()?;
    std::fs::rename(&temporary, path)?;
    Ok(file.metadata()?.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tocsin_core::label::Labels;
    use tocsin_core::matcher::{MatchOp, Matcher, Matchers};
    use tocsin_core::silence::Silence;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + second).unwrap()
    }

    fn example() -> Silence {
        let matcher = |op, value: &str| Matcher::new("alertname", op, value).unwrap();
        Silence {
            id: "4e3ec3f4-4b02-437c-97e9-2e3e1077b38f".into(),
            matcher_sets: vec![Matchers(vec![
                matcher(MatchOp::Equal, "A"),
                matcher(MatchOp::NotRegex, "b.*"),
            ])],
            receiver_matcher_sets: Vec::new(),
            logins: Default::default(),
            starts_at: at(0),
            ends_at: at(3600),
            updated_at: at(1),
            created_by: "me".into(),
            comment: "c".into(),
            annotations: Labels::new([("ticket", "7")]),
        }
    }

    fn read(bytes: &[u8]) -> Result<Vec<DatedDraft>, Malformed> {
        messages(bytes).map(|mesh| Ok(silence(mesh.unwrap()?)?)).collect()
    }

    #[test]
    fn a_silence_comes_back_as_written() {
        let bytes = silences::encode(&example(), at(7200)).encode_length_delimited_to_vec();
        let records = read(&bytes).unwrap();
        let [(draft, written_at)] = &records[..] else { panic!("{records:?}") };
        assert_eq!(silences::decode(&draft.body).unwrap(), example());
        assert_eq!((draft.rank, *written_at), (0, at(1).as_millisecond()));
        assert_eq!(draft.expires_at_ms, at(7200).as_millisecond());
    }

    #[test]
    fn a_silence_of_0_25_has_its_matchers_in_the_old_field() {
        let mut mesh = silences::encode(&example(), at(7200));
        let silence = mesh.silence.as_mut().unwrap();
        silence.matcher_sets.clear();
        silence.annotations.clear();
        let read = silences::from_mesh(mesh).unwrap();
        assert_eq!(read.matcher_sets, example().matcher_sets);
    }

    #[test]
    fn damage_is_noticed() {
        let mut bytes = silences::encode(&example(), at(7200)).encode_length_delimited_to_vec();
        bytes.pop();
        assert!(read(&bytes).is_err());
        assert_eq!(read(&[]).unwrap(), []);
        assert!(read(&[0]).is_err(), "a record without a silence");
    }

    #[test]
    fn a_matcher_that_does_not_compile_is_no_damage() {
        let mut mesh = silences::encode(&example(), at(7200));
        let silence_body = mesh.silence.as_mut().unwrap();
        silence_body.matcher_sets[0].matchers[0] = super::super::silence_body::MatcherBody {
            op: 1,
            name: "a".to_owned(),
            pattern: "(".to_owned(),
        };
        std::assert_matches!(silence(mesh), Err(Unusable::Matcher(_)));
    }
}
