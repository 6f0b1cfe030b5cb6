//! The append-only log: one thread writes and syncs for all callers, a second one writes snapshots.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use rustix::fs::{AtFlags, StatxFlags};
use tocsin_service::memory;
use tracing::{debug, error, info, warn};

use super::activity::DiskActivity;
use super::load::{self, Found};
use super::segment::{self, MAGIC};
use super::short::ShortWriter;
use super::sizes::{SEGMENT_BYTES, Sizes};
use super::snapshot::{Snapshot, delete_covered, keep_spare, release_spare, snapshot};
use super::{Notice, Source, Stage, Store, StoreCounts, StoreFacts, UnreadableFiles, dir};
use crate::base::change::Change;
use crate::base::error::StoreError;
use crate::base::mono;
use crate::base::options::{Options, QUEUE_MAX_BYTES, SyncMode};
use crate::base::record::Record;

/// Bounds of the wait for more appends before a write. Even on a fast disk, a write with its sync costs as much CPU as several posts.
const GROUP_WAIT_MIN: Duration = Duration::from_millis(1);
const GROUP_WAIT_MAX: Duration = Duration::from_millis(20);
/// What nobody waits for is synced this long after it was written.
const SYNC_WITHIN: Duration = Duration::from_millis(100);
/// Space is reserved and filled with zeros in steps: a sync then stores neither a new file length nor that a page holds
/// something now, which costs more than the page itself.
const RESERVE_STEP: u64 = 1024 * 1024;
/// Zeros of one write. Linux caches a file in blocks as large as its writes, and counts a whole
/// block as written at each sync.
const ZEROS_BYTES: u64 = 8 * 1024;
const _: () = assert!(QUEUE_MAX_BYTES <= segment::ENTRY_MAX, "all its short records are one entry");
/// A snapshot is written at least this often when anything was appended.
const SNAPSHOT_EVERY: Duration = Duration::from_mins(15);
/// Pause after a failed snapshot or segment.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The log of one data directory.
pub(crate) struct Wal {
    shared: Arc<Shared>,
    writer: Mutex<Option<JoinHandle<()>>>,
}

struct Shared {
    dir: PathBuf,
    sync: SyncMode,
    /// Appends beyond this limit are refused, and a snapshot stores them.
    queue_bytes: usize,
    queue: Mutex<Queue>,
    wake: Condvar,
    facts: Mutex<StoreFacts>,
    counts: StoreCounts,
    activity: DiskActivity,
    unreadable: UnreadableFiles,
}

#[derive(Default)]
struct Queue {
    /// The records of each append.
    writes: Vec<Vec<Change>>,
    /// Their size as whole records.
    bytes: usize,
    notices: Vec<Notice>,
    /// Number of appends at which the writer is woken.
    wake_at: usize,
    /// An append was refused, or the files hold many removed records.
    needs_snapshot: bool,
    /// Result of a snapshot that has ended.
    snapshot: Option<io::Result<Snapshot>>,
    closed: bool,
}

impl Wal {
    /// Loads what `dir` holds into `visit`, which answers whether a record's key is new, then starts the writer. `source` gives the records for
    /// snapshots.
    /// # Errors
    /// When the directory cannot be read or the first segment cannot be made. On a full or read-only disk the log starts without a segment,
    /// as after a later failure.
    pub(crate) fn open(
        dir: &Path,
        options: &Options,
        visit: &mut dyn FnMut(Record) -> bool,
        source: Source,
        counts: StoreCounts,
    ) -> Result<Self, StoreError> {
        // Left by a crash during a snapshot.
        let _ = fs::remove_file(dir.join("snapshot.tmp"));
        let mut state_bytes = 0;
        let mut found = load::load(dir, &options.unreadable, &mut |record| {
            let size = record.size() as u64;
            state_bytes += if visit(record) { size } else { 0 };
        })?;
        found.sizes.state_bytes = state_bytes;
        let segment = match Segment::create(dir, found.next) {
            Err(error) if !dir::cannot_grow(&error) => return Err(StoreError::io(dir)(error)),
            segment => segment,
        };
        Self::start(dir, options, &found, segment, source, counts)
    }

    /// Starts the writer. A first segment that could not be made is handled like a later failure.
    fn start(
        dir: &Path,
        options: &Options,
        found: &Found,
        segment: io::Result<Segment>,
        source: Source,
        counts: StoreCounts,
    ) -> Result<Self, StoreError> {
        counts.corrupt_files.add(found.loaded.corrupt_files);
        counts.torn_bytes.add(found.loaded.torn_bytes);
        let facts = StoreFacts { healthy: true, log_bytes: found.sizes.log_bytes, snapshots: 0 };
        let shared = Arc::new(Shared {
            dir: dir.to_owned(),
            sync: options.sync,
            queue_bytes: options.queue_bytes,
            queue: Mutex::default(),
            wake: Condvar::new(),
            facts: Mutex::new(facts),
            counts,
            activity: DiskActivity::default(),
            unreadable: options.unreadable.clone(),
        });
        let writer = LogWriter::new(Arc::clone(&shared), source, segment, found);
        let thread = std::thread::Builder::new()
            .name("tocsin-log".into())
            .spawn(move || writer.run())
            .map_err(StoreError::io(dir))?;
        Ok(Self { shared, writer: Mutex::new(Some(thread)) })
    }

    /// Number of damaged files that the load found.
    pub(crate) fn corrupt_files(&self) -> u64 {
        self.shared.counts.corrupt_files.get()
    }
}

impl Store for Wal {
    fn append(&self, changes: Vec<Change>, mut notice: Option<Notice>) {
        // The records are queued all the same, and written once the disk returns.
        if let Some(notice) = notice.take_if(|_| self.shared.activity.is_hung()) {
            (notice.call)(false);
        }

        let size: usize = changes.iter().map(|change| change.record.size()).sum();
        let mut queue = self.shared.queue.lock();
        if queue.closed || self.shared.queue_bytes < queue.bytes + size {
            queue.needs_snapshot = true;
            drop(queue);
            return notice.into_iter().for_each(|notice| (notice.call)(false));
        }
        queue.bytes += size;
        queue.writes.push(changes);
        queue.notices.extend(notice);
        if queue.writes.len() == queue.wake_at.max(1) {
            // Or the writer would wake up only to wait for the lock.
            drop(queue);
            self.shared.wake.notify_one();
        }
    }

    fn request_snapshot(&self) {
        self.shared.queue.lock().needs_snapshot = true;
        self.shared.wake.notify_one();
    }

    fn facts(&self) -> StoreFacts {
        let mut facts = self.shared.facts.lock().clone();
        facts.healthy &= !self.shared.activity.is_hung();
        facts
    }

    fn close(&self) {
        {
            self.shared.queue.lock().closed = true;
            self.shared.wake.notify_one();
        }
        let thread = self.writer.lock().take();
        if let Some(thread) = thread {
            // A panic of the writer was reported when it happened.
            let _ = thread.join();
        }
    }
}

impl Drop for Wal {
    fn drop(&mut self) {
        self.close();
    }
}

/// The file that is being appended to.
struct Segment {
    number: u64,
    file: File,
    length: u64,
    reserved: u64,
    short: ShortWriter,
}

impl Segment {
    fn create(dir: &Path, number: u64) -> io::Result<Self> {
        // The directory may have been removed: all records are in memory and go into a new one.
        dir::create_private_directory(dir)?;
        let path = dir::wal_path(dir, number);
        let mut file = OpenOptions::new().create_new(true).write(true).open(&path)?;
        let begun = file.write_all(MAGIC).and_then(|()| file.sync_data());
        if let Err(error) = begun.and_then(|()| dir::sync_dir(dir)) {
            // The next try has another number; if this stays, it is found empty.
            let _ = fs::remove_file(path);
            return Err(error);
        }
        let (length, short) = (MAGIC.len() as u64, ShortWriter::default());
        Ok(Self { number, file, length, reserved: 0, short })
    }

    /// The entries for these appends, which must be written next.
    fn frames(&mut self, writes: Vec<Vec<Change>>) -> Vec<u8> {
        let mut frames = Vec::new();
        for batch in self.short.encode(writes.into_iter().flatten()) {
            segment::frame(&batch, &mut frames);
        }
        frames
    }

    fn write(&mut self, frames: &[u8]) -> io::Result<()> {
        let end = self.length + frames.len() as u64;
        if self.reserved < end {
            let reserve = end.next_multiple_of(RESERVE_STEP);
            let flags = rustix::fs::FallocateFlags::empty();
            // Some file systems cannot reserve; then each sync stores the length too.
            if rustix::fs::fallocate(&self.file, flags, 0, reserve).is_ok() {
                // The space is reserved; a failure of the disk shows in the next write.
                let _ = self.write_zeros(end, reserve);
                self.reserved = reserve;
            }
        }
        self.file.write_all(frames)?;
        self.length = end;
        Ok(())
    }

    fn write_zeros(&self, mut from: u64, until: u64) -> io::Result<()> {
        while from < until {
            let length = ZEROS_BYTES - from % ZEROS_BYTES;
            self.file.write_all_at(&vec![0; usize::try_from(length).unwrap_or(0)], from)?;
            from += length;
        }
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.length == MAGIC.len() as u64
    }

    /// Does not ask for the file's times: from Linux 6.13 on the next write then changes them, which makes its sync slower.
    fn is_removed(&self) -> io::Result<bool> {
        match rustix::fs::statx(&self.file, "", AtFlags::EMPTY_PATH, StatxFlags::NLINK) {
            Ok(found) if found.stx_mask & StatxFlags::NLINK.bits() != 0 => Ok(found.stx_nlink == 0),
            // Some sandboxes have no `statx`.
            _ => Ok(self.file.metadata()?.nlink() == 0),
        }
    }

    /// Releases reserved space.
    fn finish(&self) {
        // Trailing zeros are no damage for the loader.
        let _ = self.file.set_len(self.length);
    }
}

impl Queue {
    fn is_urgent(&self) -> bool {
        self.closed || self.needs_snapshot || self.snapshot.is_some()
    }
}

/// Appends that are written and synced together.
struct Group {
    writes: Vec<Vec<Change>>,
    bytes: usize,
    notices: Vec<Notice>,
    needs_snapshot: bool,
    snapshot: Option<io::Result<Snapshot>>,
    closed: bool,
}

struct LogWriter {
    shared: Arc<Shared>,
    source: Source,
    /// `None` after a failure, until the next one is made.
    segment: Option<Segment>,
    next: u64,
    /// Appends of the last group, and how long its sync took. The next group waits for as many new ones, since answered callers soon write again, but
    /// for half that time at most, or [`GROUP_WAIT_MIN`].
    group: usize,
    sync_time: Duration,
    /// Since when something written has waited for a sync.
    unsynced_since: Option<Duration>,
    /// The last write, until the memory of writes has been given back.
    written_at: Option<Duration>,
    snapshotting: bool,
    snapshot_at: Duration,
    sizes: Sizes,
    dirty: bool,
    must_snapshot: bool,
    /// A forced snapshot is not tried before this.
    retry_at: Duration,
}

impl LogWriter {
    fn new(
        shared: Arc<Shared>,
        source: Source,
        segment: io::Result<Segment>,
        found: &Found,
    ) -> Self {
        let mut writer = Self {
            shared,
            source,
            next: found.next + 1,
            segment: None,
            group: 1,
            sync_time: Duration::ZERO,
            unsynced_since: None,
            written_at: None,
            snapshotting: false,
            snapshot_at: tocsin_service::host::real_uptime(),
            sizes: Sizes { segments: found.sizes.segments + 1, ..found.sizes },
            dirty: found.sizes.segments > 0,
            must_snapshot: found.loaded.corrupt_files > 0,
            retry_at: Duration::ZERO,
        };
        match segment {
            Ok(segment) => {
                writer.segment = Some(segment);
                keep_spare(&writer.shared.dir);
            }
            Err(error) => writer.failed(&error),
        }
        writer
    }

    fn run(mut self) {
        loop {
            self.shared.activity.end();
            let round = self.take();
            self.shared.activity.begin();

            let closed = round.closed;
            self.commit(round);
            self.sync_rest(closed);
            if closed {
                self.close_segment();
                return self.shared.activity.end();
            }
            self.compact();
            if self.written_at.take_if(|at| *at + memory::RETURN_AFTER <= mono::now()).is_some() {
                memory::return_unused();
            }
        }
    }

    /// Removes a segment without records, unless it is the first: a backup needs one file.
    fn close_segment(&self) {
        let Some(segment) = &self.segment else { return };

        if segment.is_empty() && self.sizes.segments > 1 {
            // If the file stays, the next start removes it.
            let _ = fs::remove_file(dir::wal_path(&self.shared.dir, segment.number));
        } else {
            segment.finish();
        }
    }

    /// Waits for the next group.
    fn take(&mut self) -> Group {
        let mut queue = self.shared.queue.lock();
        let wanted = self.group + queue.writes.len();
        queue.wake_at = wanted;
        let until = mono::now() + (self.sync_time / 2).clamp(GROUP_WAIT_MIN, GROUP_WAIT_MAX);
        while queue.writes.len() < wanted && !queue.is_urgent() {
            let rest = until.saturating_sub(mono::now());
            if rest.is_zero() {
                break;
            }
            self.shared.wake.wait_for(&mut queue, rest);
        }
        queue.wake_at = 1;
        let sync_at = self.unsynced_since.map_or(Duration::MAX, |since| since + SYNC_WITHIN);
        let return_at = self.written_at.map_or(Duration::MAX, |at| at + memory::RETURN_AFTER);
        let until = sync_at.min(return_at).min(mono::now() + self.until_maintenance());
        while queue.writes.is_empty() && !queue.is_urgent() {
            let rest = until.saturating_sub(mono::now());
            if rest.is_zero() {
                break;
            }
            self.shared.wake.wait_for(&mut queue, rest);
        }
        self.group = queue.writes.len().max(1);
        Group {
            writes: std::mem::take(&mut queue.writes),
            bytes: std::mem::take(&mut queue.bytes),
            notices: std::mem::take(&mut queue.notices),
            needs_snapshot: std::mem::take(&mut queue.needs_snapshot),
            snapshot: queue.snapshot.take(),
            closed: queue.closed,
        }
    }

    fn until_maintenance(&self) -> Duration {
        let due = if self.snapshotting {
            return SNAPSHOT_EVERY;
        } else if self.must_snapshot {
            self.retry_at
        } else if self.dirty {
            self.snapshot_at + SNAPSHOT_EVERY
        } else {
            return SNAPSHOT_EVERY;
        };
        due.saturating_sub(mono::now())
    }

    fn commit(&mut self, round: Group) {
        if let Some(result) = round.snapshot {
            self.snapshot_ended(result);
        }
        self.must_snapshot |= round.needs_snapshot;
        if round.bytes == 0 {
            round.notices.into_iter().for_each(|notice| (notice.call)(true));
            return;
        }
        let fits = |segment: &Segment| segment.length + round.bytes as u64 <= SEGMENT_BYTES;
        if !self.segment.as_ref().is_some_and(fits) {
            self.roll();
        }
        let Some(segment) = &mut self.segment else {
            round.notices.into_iter().for_each(|notice| (notice.call)(false));
            return;
        };
        let new = round.writes.iter().flatten().filter(|change| change.is_new);
        self.sizes.state_bytes += new.map(|change| change.record.size() as u64).sum::<u64>();
        let frames = segment.frames(round.writes);
        let (length, written) = (frames.len() as u64, segment.write(&frames));
        self.shared.counts.appended_bytes.add(length);
        let (early, late): (Vec<_>, Vec<_>) =
            round.notices.into_iter().partition(|notice| notice.stage == Stage::Written);
        early.into_iter().for_each(|notice| (notice.call)(written.is_ok()));
        let now = mono::now();
        self.unsynced_since.get_or_insert(now);
        self.written_at = Some(now);
        let synced = written.and_then(|()| if late.is_empty() { Ok(()) } else { self.sync() });
        let done = synced.is_ok();
        late.into_iter().for_each(|notice| (notice.call)(done));
        self.dirty = true;
        self.sizes.log_bytes += length;
        if let Err(error) = synced {
            self.failed(&error);
        }
        self.shared.facts.lock().log_bytes = self.sizes.log_bytes;
    }

    /// Syncs what nobody waits for, once it is due or if it must be `now`.
    fn sync_rest(&mut self, now: bool) {
        let is_due = |since| now || since + SYNC_WITHIN <= mono::now();
        if self.unsynced_since.is_some_and(is_due)
            && let Err(error) = self.sync()
        {
            self.failed(&error);
        }
    }

    fn sync(&mut self) -> io::Result<()> {
        self.unsynced_since = None;
        if self.shared.sync == SyncMode::Off {
            return Ok(());
        }
        let begun = mono::now();
        if let Some(segment) = &self.segment {
            self.shared.activity.begin();
            segment.file.sync_data()?;
            self.shared.activity.begin();
            if segment.is_removed()? {
                return Err(io::Error::new(
                    io::ErrorKind::NotFound,
                    "the storage files were deleted while the node was running",
                ));
            }
        }
        self.sync_time = mono::now().saturating_sub(begun);
        self.shared.counts.syncs.observe(self.sync_time.as_secs_f64());
        Ok(())
    }

    /// A failed write or sync is never tried again on the same file: the page may be gone.
    fn failed(&mut self, failure: &io::Error) {
        // Further failures are expected until a segment can be made; metrics show how long that takes.
        if self.shared.facts.lock().healthy {
            error!(
                error = %failure,
                "storage failed; keeping changes in memory until the disk accepts writes again; \
                 check the disk and its free space"
            );
        } else {
            debug!(error = %failure, "storage is still failing");
        }
        if dir::cannot_grow(failure) {
            release_spare(&self.shared.dir);
        }
        // Cuts a partial write, which the next start would report as damage.
        self.segment.take().iter().for_each(Segment::finish);
        self.must_snapshot = true;
        self.shared.counts.errors.inc();
        let mut facts = self.shared.facts.lock();
        if facts.healthy {
            self.retry_at = mono::now();
        }
        facts.healthy = false;
    }

    /// Opens the next segment.
    fn roll(&mut self) {
        self.sync_rest(true);
        self.segment.iter().for_each(Segment::finish);
        match Segment::create(&self.shared.dir, self.next) {
            Ok(segment) => {
                self.segment = Some(segment);
                self.sizes.segments += 1;
            }
            Err(error) => self.failed(&error),
        }
        self.next += 1;
    }

    /// Starts a snapshot when one is due.
    fn compact(&mut self) {
        if self.snapshotting {
            return;
        }
        let since = mono::now().saturating_sub(self.snapshot_at);
        let aged = SNAPSHOT_EVERY <= since && self.dirty;
        // After a failure only the pause counts: each try costs a segment.
        let due = match self.must_snapshot {
            true => self.retry_at <= mono::now(),
            false => aged || self.sizes.need_snapshot(),
        };
        if !due {
            return;
        }
        self.retry_at = mono::now() + RETRY_AFTER;
        if !self.segment.as_ref().is_some_and(Segment::is_empty) {
            self.roll();
        }
        let Some(number) = self.segment.as_ref().map(|segment| segment.number) else { return };
        self.must_snapshot = false;
        self.dirty = false;
        self.snapshot_at = mono::now();
        let (shared, source) = (Arc::clone(&self.shared), Arc::clone(&self.source));
        let spawned = std::thread::Builder::new().name("tocsin-snap".into()).spawn(move || {
            let result = snapshot(&shared.dir, number, &source);
            shared.queue.lock().snapshot = Some(result);
            shared.wake.notify_one();
        });
        self.snapshotting = spawned.is_ok();
        self.must_snapshot = spawned.is_err();
    }

    fn snapshot_ended(&mut self, result: io::Result<Snapshot>) {
        self.snapshotting = false;
        match result {
            Ok(snapshot) => {
                delete_covered(&self.shared.dir, snapshot.number, &self.shared.unreadable);
                let log_bytes = self.segment.as_ref().map_or(0, |segment| segment.length);
                self.sizes = Sizes { state_bytes: snapshot.bytes, log_bytes, segments: 1 };
                keep_spare(&self.shared.dir);
                let mut facts = self.shared.facts.lock();
                if !facts.healthy && self.segment.is_some() {
                    facts.healthy = true;
                    info!("storage works again");
                }
                facts.snapshots += 1;
                facts.log_bytes = log_bytes;
            }
            Err(error) => {
                warn!(error = %error, "cannot write a storage snapshot, will retry");
                if dir::cannot_grow(&error) {
                    release_spare(&self.shared.dir);
                }
                self.must_snapshot = true;
                self.retry_at = mono::now() + RETRY_AFTER;
                self.shared.counts.snapshot_errors.inc();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tocsin_testkit::eventually;

    use super::super::Loaded;
    use super::super::sizes::SEGMENTS_MAX;
    use super::*;
    use crate::base::change::tests::{changes, resent};
    use crate::base::record::Stamp;
    use bytes::Bytes;
    use std::sync::mpsc;
    use tocsin_service::metrics::Registry;

    fn record(n: u64) -> Record {
        Record {
            kind: 1,
            key: Bytes::from(format!("key {n}")),
            stamp: Stamp { rank: 0, hlc: n + 1, node: 7 },
            expires_at_ms: i64::MAX,
            body: Bytes::from(vec![u8::try_from(n % 251).unwrap(); 20]),
        }
    }

    fn nothing() -> Source {
        Arc::new(|_| {})
    }

    fn counts() -> StoreCounts {
        StoreCounts::new(&Registry::new())
    }

    fn open(dir: &Path, source: Source) -> (Wal, Vec<Record>) {
        let mut found = Vec::new();
        let mut visit = |record| {
            found.push(record);
            false
        };
        let log = Wal::open(dir, &Options::default(), &mut visit, source, counts());
        (log.unwrap(), found)
    }

    fn append(log: &Wal, records: &[Record]) {
        append_until(Stage::Synced, log, records);
    }

    fn append_until(stage: Stage, log: &Wal, records: &[Record]) {
        let (done, waiting) = mpsc::channel();
        let call = Box::new(move |ok| done.send(ok).unwrap());
        log.append(changes(records), Some(Notice { stage, call }));
        assert!(waiting.recv().unwrap());
    }

    /// A directory with `count` entries of one record in one segment, and the bytes of that segment.
    fn written(count: u64) -> (tempfile::TempDir, PathBuf, Vec<u8>) {
        let dir = tempfile::tempdir().unwrap();
        let (log, _) = open(dir.path(), nothing());
        (0..count).for_each(|n| append(&log, &[record(n)]));
        drop(log);
        let path = dir::wal_path(dir.path(), 1);
        let bytes = fs::read(&path).unwrap();
        (dir, path, bytes)
    }

    fn loaded(dir: &Path) -> (Vec<Record>, Loaded) {
        let mut records = Vec::new();
        let found =
            load::load(dir, &UnreadableFiles::default(), &mut |record| records.push(record))
                .unwrap();
        (records, found.loaded)
    }

    #[test]
    fn a_snapshot_that_fails_is_not_tried_without_pause() {
        let dir = tempfile::tempdir().unwrap();
        // More segments than there may be without a snapshot.
        for n in 0..=SEGMENTS_MAX + 1 {
            append(&open(dir.path(), nothing()).0, &[record(n)]);
            let _ = fs::remove_file(dir.path().join("snapshot.tmp"));
            let _ = fs::create_dir(dir.path().join("snapshot.tmp"));
        }
        let begun = mono::now();
        let (log, _) = open(dir.path(), nothing());
        for n in 0.. {
            append(&log, &[record(n)]);
            if 50 <= n && 0 < log.shared.counts.snapshot_errors.get() {
                break;
            }
        }
        let errors = log.shared.counts.snapshot_errors.get();
        let took = mono::now() - begun;
        let pauses = took.as_secs() / RETRY_AFTER.as_secs();
        assert!(errors <= 1 + pauses, "{errors} in {took:?}");
    }

    #[test]
    fn a_record_that_no_entry_holds_costs_no_other_one() {
        let dir = tempfile::tempdir().unwrap();
        let huge = Record { body: vec![0; segment::ENTRY_MAX].into(), ..record(9) };
        let source: Source =
            Arc::new(move |visit| [record(0), huge.clone(), record(1)].into_iter().for_each(visit));
        snapshot(dir.path(), 1, &source).unwrap();
        assert_eq!(loaded(dir.path()), (vec![record(0), record(1)], Loaded::default()));
    }

    fn is_prefix(records: &[Record]) -> bool {
        records.iter().zip(0..).all(|(found, n)| *found == record(n))
    }

    #[test]
    fn what_was_acknowledged_is_loaded() {
        let (dir, _, _) = written(50);
        let (_log, found) = open(dir.path(), nothing());
        assert_eq!(found.len(), 50);
        assert!(is_prefix(&found));
    }

    #[test]
    fn resends_are_short_and_loaded_whole_also_before_a_torn_end() {
        let dir = tempfile::tempdir().unwrap();
        let (log, _) = open(dir.path(), nothing());
        let resends = [0, 1, 2].map(|now| resent(0, 0, now, now + 240));
        resends.iter().for_each(|resend| append(&log, &[record(0), resend.clone()]));
        drop(log);
        let path = dir::wal_path(dir.path(), 1);
        let bytes = fs::read(&path).unwrap();
        assert!(bytes.len() < 2 * 400, "{} bytes", bytes.len());
        let (found, whole) = loaded(dir.path());
        assert_eq!((found.last(), whole), (Some(&resends[2]), Loaded::default()));
        fs::write(&path, &bytes[..bytes.len() - 3]).unwrap();
        assert_eq!(loaded(dir.path()).0.last(), Some(&resends[1]));
    }

    #[test]
    fn the_first_resend_in_a_new_segment_is_whole() {
        let dir = tempfile::tempdir().unwrap();
        let (log, _) = open(dir.path(), nothing());
        append(&log, &[resent(0, 0, 0, 240)]);
        fs::remove_file(dir::wal_path(dir.path(), 1)).unwrap();
        log.append(changes(&[resent(0, 0, 1, 241)]), None);
        wait_for_snapshot(&log);
        append(&log, &[resent(0, 0, 2, 242)]);
        drop(log);
        assert_eq!(loaded(dir.path()), (vec![resent(0, 0, 2, 242)], Loaded::default()));
    }

    /// Many segments cause a snapshot, however large that is.
    #[test]
    fn some_megabytes_fit_into_one_segment() {
        let dir = tempfile::tempdir().unwrap();
        let (log, _) = open(dir.path(), nothing());
        let body = Bytes::from(vec![1; 512 << 10]);
        (0..8).for_each(|n| append(&log, &[Record { body: body.clone(), ..record(n) }]));
        assert_eq!(dir::numbers(dir.path(), "wal-").unwrap(), [1]);
    }

    #[test]
    fn the_torn_end_of_the_last_segment_is_cut() {
        let (dir, path, bytes) = written(5);
        fs::write(&path, &bytes[..bytes.len() - 3]).unwrap();
        let (found, first) = loaded(dir.path());
        assert!(is_prefix(&found) && found.len() == 4);
        assert!(0 < first.torn_bytes && first.corrupt_files == 0);
        // What was cut is not found again.
        assert_eq!(loaded(dir.path()).1.torn_bytes, 0);
    }

    #[test]
    fn damage_in_the_middle_keeps_what_later_segments_hold() {
        let (dir, path, mut bytes) = written(20);
        let (log, _) = open(dir.path(), nothing());
        append(&log, &[record(20)]);
        drop(log);
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(&path, &bytes).unwrap();
        let (found, loaded) = loaded(dir.path());
        assert_eq!(loaded.corrupt_files, 1);
        assert!(found.contains(&record(20)) && found.contains(&record(0)));
        assert!(dir.path().join("wal-000000000001.corrupt").exists());
    }

    #[test]
    fn disk_full_read_only_or_corrupt_state_a_foreign_file_is_set_aside() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir::wal_path(dir.path(), 3), b"something else").unwrap();
        fs::write(dir::snap_path(dir.path(), 3), b"something else").unwrap();
        let (log, found) = open(dir.path(), nothing());
        assert!(found.is_empty());
        assert_eq!(log.corrupt_files(), 2);
        assert!(dir.path().join("snap-000000000003.corrupt").exists());
    }

    #[test]
    fn reserved_zeros_at_the_end_are_no_damage() {
        let (dir, path, mut bytes) = written(3);
        bytes.extend_from_slice(&[0; 10_000]);
        fs::write(&path, &bytes).unwrap();
        let (found, loaded) = loaded(dir.path());
        assert_eq!((found.len(), loaded.torn_bytes, loaded.corrupt_files), (3, 0, 0));
    }

    #[test]
    fn a_snapshot_replaces_the_segments_before_it() {
        let dir = tempfile::tempdir().unwrap();
        let source: Source = Arc::new(|visit| (0..11).for_each(|n| visit(record(n))));
        let mut most = 0;
        for start in 0..11 {
            let (log, _) = open(dir.path(), Arc::clone(&source));
            let many = SEGMENTS_MAX < dir::numbers(dir.path(), "wal-").unwrap().len() as u64;
            append(&log, &[record(start)]);
            if many {
                wait_for_snapshot(&log);
            }
            most = most.max(dir::numbers(dir.path(), "wal-").unwrap().len());
        }
        assert_eq!(most as u64, SEGMENTS_MAX);
        let (found, loaded) = loaded(dir.path());
        assert_eq!(loaded.corrupt_files, 0);
        assert!((0..11).all(|n| found.contains(&record(n))));
    }

    #[test]
    fn a_log_of_new_records_gets_no_snapshot_also_after_a_start() {
        let dir = tempfile::tempdir().unwrap();
        let open_as = |is_new: bool| {
            Wal::open(
                dir.path(),
                &Options { sync: SyncMode::Off, ..Options::default() },
                &mut |_| is_new,
                nothing(),
                counts(),
            )
            .unwrap()
        };
        let segments = || dir::numbers(dir.path(), "wal-").unwrap();
        let (log, body) = (open_as(true), Bytes::from(vec![1; 1 << 20]));
        for n in 0..=SEGMENT_BYTES >> 20 {
            let change = Change::new(Record { body: body.clone(), ..record(n) }, None);
            log.append(vec![Change { is_new: true, ..change }], None);
            append(&log, &[record(n)]);
        }
        drop(log);
        // A snapshot would have begun a further segment.
        assert_eq!(segments(), [1, 2]);
        let log = open_as(true);
        (0..2).for_each(|n| append(&log, &[record(n)]));
        drop(log);
        assert_eq!(segments(), [1, 2, 3]);
        let log = open_as(false);
        append(&log, &[record(0)]);
        wait_for_snapshot(&log);
    }

    #[test]
    fn a_folder_that_was_removed_is_made_again_with_all_that_is_known() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tocsin");
        fs::create_dir(&path).unwrap();
        let source: Source = Arc::new(|visit| (0..3).for_each(|n| visit(record(n))));
        let (log, _) = open(&path, source);
        append(&log, &[record(0)]);
        fs::remove_dir_all(&path).unwrap();
        let (done, waiting) = mpsc::channel();
        let call = Box::new(move |ok| done.send(ok).unwrap());
        log.append(changes(&[record(1)]), Some(Notice { stage: Stage::Synced, call }));
        assert!(!waiting.recv().unwrap(), "what went into a removed file is not safe");
        wait_for_snapshot(&log);
        assert!(log.facts().healthy);
        append(&log, &[record(3)]);
        drop(log);
        assert!((0..4).all(|n| loaded(&path).0.contains(&record(n))));
    }

    #[test]
    fn empty_segments_of_earlier_starts_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        for number in 1..=3 {
            Segment::create(dir.path(), number).unwrap();
        }

        let _log = open(dir.path(), nothing());

        assert_eq!(dir::numbers(dir.path(), "wal-").unwrap(), [4]);
    }

    const LIMIT: Duration = Duration::from_secs(20);

    fn wait_for_snapshot(log: &Wal) {
        eventually("a snapshot", LIMIT, || (log.facts().snapshots > 0).then_some(()));
    }

    #[test]
    fn a_snapshot_without_footer_is_not_trusted_alone() {
        let (dir, path, bytes) = written(5);
        fs::write(dir::snap_path(dir.path(), 9), &bytes).unwrap();
        let (found, loaded) = loaded(dir.path());
        // Both are read: the segment is older than the snapshot claims to cover.
        assert_eq!((found.len(), loaded.corrupt_files), (10, 1));
        assert!(path.exists());
    }

    #[test]
    fn disk_full_read_only_or_corrupt_state_a_snapshot_makes_the_disk_whole() {
        let dir = tempfile::tempdir().unwrap();
        let source: Source = Arc::new(|visit| (0..3).for_each(|n| visit(record(n))));
        let (log, _) = open(dir.path(), source);
        append(&log, &[record(0)]);
        // The sync of a file that is gone fails.
        fs::remove_file(dir::wal_path(dir.path(), 1)).unwrap();
        let (done, waiting) = mpsc::channel();
        let call = Box::new(move |ok| done.send(ok).unwrap());
        log.append(changes(&[record(1)]), Some(Notice { stage: Stage::Synced, call }));
        assert!(!waiting.recv().unwrap());
        append(&log, &[record(2)]);
        wait_for_snapshot(&log);
        assert!(log.facts().healthy && log.shared.counts.errors.get() == 1);
        drop(log);
        let (found, _) = loaded(dir.path());
        assert!((0..3).all(|n| found.contains(&record(n))));
    }

    #[test]
    fn disk_full_read_only_or_corrupt_state_a_start_without_a_segment_is_made_up_for() {
        let (dir, _, _) = written(3);
        let source: Source = Arc::new(|visit| (0..3).for_each(|n| visit(record(n))));
        let found = load::load(dir.path(), &UnreadableFiles::default(), &mut |_| {}).unwrap();
        let full = Err(io::ErrorKind::StorageFull.into());
        let log =
            Wal::start(dir.path(), &Options::default(), &found, full, source, counts()).unwrap();
        wait_for_snapshot(&log);
        assert!(log.facts().healthy && log.shared.counts.errors.get() == 1);
        append(&log, &[record(3)]);
        drop(log);
        assert!((0..4).all(|n| loaded(dir.path()).0.contains(&record(n))));
    }

    #[test]
    fn an_idle_writer_waits_for_the_next_append() {
        let dir = tempfile::tempdir().unwrap();
        let found = load::load(dir.path(), &UnreadableFiles::default(), &mut |_| {}).unwrap();
        let shared = Arc::new(Shared {
            activity: DiskActivity::default(),
            unreadable: UnreadableFiles::default(),
            dir: dir.path().to_owned(),
            sync: SyncMode::Group,
            queue_bytes: QUEUE_MAX_BYTES,
            queue: Mutex::default(),
            wake: Condvar::new(),
            facts: Mutex::default(),
            counts: counts(),
        });
        let segment = Segment::create(dir.path(), found.next);
        let mut writer = LogWriter::new(Arc::clone(&shared), nothing(), segment, &found);
        assert_eq!(writer.until_maintenance(), SNAPSHOT_EVERY);
        writer.dirty = true;
        assert!(SNAPSHOT_EVERY / 2 < writer.until_maintenance());
        let log = Wal { shared, writer: Mutex::default() };
        std::thread::scope(|scope| {
            let taking = scope.spawn(move || writer.take().writes);
            // From then on it waits, or has returned with nothing.
            let is_waiting = || log.shared.queue.lock().wake_at != 0;
            eventually("the writer waits", LIMIT, || is_waiting().then_some(()));
            log.append(changes(&[record(0)]), None);
            assert!(!taking.join().unwrap().is_empty());
        });
    }

    #[test]
    fn what_nobody_waits_for_is_synced_soon_and_together() {
        let dir = tempfile::tempdir().unwrap();
        let (log, _) = open(dir.path(), nothing());
        let syncs = || log.shared.counts.syncs.count();
        let begun = mono::now();
        (0..100).for_each(|n| append_until(Stage::Written, &log, &[record(n)]));
        eventually("a sync", LIMIT, || (syncs() > 0).then_some(()));
        let most = 1 + (mono::now() - begun).as_millis() / SYNC_WITHIN.as_millis();
        assert!(u128::from(syncs()) <= most, "{} syncs, at most {most}", syncs());
    }

    #[test]
    fn many_writers_share_syncs() {
        let dir = tempfile::tempdir().unwrap();
        let (log, _) = open(dir.path(), nothing());
        std::thread::scope(|scope| {
            for thread in 0..8 {
                let log = &log;
                scope.spawn(move || {
                    for n in 0..50 {
                        append(log, &[record(thread * 1_000 + n)]);
                    }
                });
            }
        });
        let syncs = log.shared.counts.syncs.count();
        assert!(syncs < 400, "{syncs} syncs");
        drop(log);
        assert_eq!(loaded(dir.path()).0.len(), 400);
    }
}
