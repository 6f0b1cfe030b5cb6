//! The table of silences, with compiled matchers and an index of which silence which alerts.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use prost::Message;
use tocsin_cluster::{Draft, Malformed, Record, Stamp, Table, kind};
use tocsin_core::label::{Fingerprint, Labels, Lookup};
use tocsin_core::matcher::{MatchOp, Matcher, Matchers};
use tocsin_core::silence::{Logins, RawMatcher, Silence, Silencer, State};
use tocsin_core::time;
use tocsin_service::clock::Clock;
use tocsin_service::metrics::Counter;
use tokio::sync::Notify;

use super::body;
use super::evictions::{Evictable, Evictions};
use super::silence_body::{MatcherBody, MatcherSetBody, MeshSilence, SilenceBody};

/// All silences, ended ones until their record expires.
///
/// The record of a deleted silence stays until its original end, so that no older copy can revive
/// the silence. Once users no longer see the silence, it is *retired*: only its bytes are kept.
/// Functions that take `since` leave out what ended before, and all retired silences.
pub struct SilenceTable {
    clock: Arc<dyn Clock>,
    /// How long users see a silence after its end.
    retention: Duration,
    evictions: Evictions,
    inner: Mutex<SilenceRows>,
    changed: Notify,
    /// Silences whose matchers do not compile: in records, and in upstream's file.
    uncompiled: [Arc<Counter>; 2],
}

/// Why a stored silence cannot be used.
#[derive(Debug)]
pub(in crate::engine) enum Unusable {
    Malformed(Malformed),
    /// A matcher does not compile.
    Matcher(Malformed),
}

impl From<Malformed> for Unusable {
    fn from(malformed: Malformed) -> Self {
        Self::Malformed(malformed)
    }
}

impl From<Unusable> for Malformed {
    fn from(unusable: Unusable) -> Self {
        match unusable {
            Unusable::Malformed(malformed) | Unusable::Matcher(malformed) => malformed,
        }
    }
}

#[derive(Default)]
struct SilenceRows {
    rows: HashMap<Box<str>, SilenceRow>,
    retired: HashMap<Box<str>, RetiredRow>,
    silencer: Silencer,
    /// The sum of [`Silence::compiled_bytes`].
    compiled_bytes: usize,
    /// Estimated memory of all rows, without `compiled_bytes`.
    stored_bytes: usize,
    /// Rises with every change.
    version: u64,
}

struct SilenceRow {
    stamp: Stamp,
    expires_at_ms: i64,
    silence: Arc<Silence>,
}

struct RetiredRow {
    stamp: Stamp,
    expires_at_ms: i64,
    ends_at: Timestamp,
    body: Box<[u8]>,
}

impl RetiredRow {
    fn bytes(&self) -> usize {
        /// The ID, and the entry in a map that is half full.
        const ROW_BYTES: usize = 200;

        ROW_BYTES + self.body.len()
    }
}

impl SilenceRow {
    fn body(&self) -> Vec<u8> {
        let expires_at = Timestamp::from_millisecond(self.expires_at_ms).unwrap_or_default();

        encode(&self.silence, expires_at).encode_to_vec()
    }
}

impl SilenceRows {
    /// Removes a silence from the rows, the index and the shares of memory.
    fn take(&mut self, id: &str) -> Option<SilenceRow> {
        let row = self.rows.remove(id)?;

        self.compiled_bytes -= row.silence.compiled_bytes();
        self.stored_bytes -= row.silence.stored_bytes();
        self.silencer.remove(id);
        self.version += 1;
        Some(row)
    }

    fn put_retired(&mut self, id: Box<str>, row: RetiredRow) {
        self.stored_bytes += row.bytes();
        self.stored_bytes -= self.retired.insert(id, row).map_or(0, |old| old.bytes());
    }

    fn remove_retired(&mut self, id: &str) {
        self.stored_bytes -= self.retired.remove(id).map_or(0, |old| old.bytes());
    }
}

impl SilenceTable {
    pub(super) fn new(clock: Arc<dyn Clock>, retention: Duration, evictions: &Evictions) -> Self {
        Self {
            clock,
            retention,
            evictions: evictions.clone(),
            inner: Mutex::default(),
            changed: Notify::new(),
            uncompiled: Default::default(),
        }
    }

    /// Users no longer see silences that ended before this time.
    pub(in crate::engine) fn listed_since(&self) -> Timestamp {
        time::sub(self.clock.now(), self.retention)
    }

    /// Retires the silences that users no longer see.
    pub(in crate::engine) fn retire_unlisted(&self) {
        let since = self.listed_since();
        let mut inner = self.inner.lock();
        let unlisted = inner.rows.iter().filter(|(_, row)| row.silence.ends_at <= since);

        for id in Vec::from_iter(unlisted.map(|(id, _)| id.clone())) {
            let Some(row) = inner.take(&id) else { continue };
            let SilenceRow { stamp, expires_at_ms, .. } = row;
            let ends_at = row.silence.ends_at;
            inner.put_retired(
                id,
                RetiredRow { stamp, expires_at_ms, ends_at, body: row.body().into() },
            );
        }
    }

    /// The silence with that identity, however long ago it ended.
    pub(in crate::engine) fn stored(&self, id: &str) -> Option<Arc<Silence>> {
        let retired = || decode(&self.read(id.as_bytes())?.body).ok().map(Arc::new);

        self.get(id, Timestamp::MIN).or_else(retired)
    }

    /// The silence with that identity, unless it ended before `since`.
    #[must_use]
    pub fn get(&self, id: &str, since: Timestamp) -> Option<Arc<Silence>> {
        let inner = self.inner.lock();
        let silence = &inner.rows.get(id)?.silence;
        (since < silence.ends_at).then(|| Arc::clone(silence))
    }

    /// Every silence that did not end before `since`, in no order.
    #[must_use]
    pub fn all(&self, since: Timestamp) -> Vec<Arc<Silence>> {
        let inner = self.inner.lock();
        let known = inner.rows.values().map(|row| &row.silence);
        known.filter(|silence| since < silence.ends_at).map(Arc::clone).collect()
    }

    /// How many there are that did not end before `since`.
    #[must_use]
    pub fn len(&self, since: Timestamp) -> usize {
        self.inner.lock().rows.values().filter(|row| since < row.silence.ends_at).count()
    }

    /// Estimated memory of all compiled regular expressions.
    pub(in crate::engine) fn compiled_bytes(&self) -> usize {
        self.inner.lock().compiled_bytes
    }

    /// Estimated memory of all silences, without their compiled regular expressions.
    pub(in crate::engine) fn stored_bytes(&self) -> usize {
        self.inner.lock().stored_bytes
    }

    /// How many records there are, retired ones included.
    pub(in crate::engine) fn stored_len(&self) -> usize {
        let inner = self.inner.lock();

        inner.rows.len() + inner.retired.len()
    }

    /// The sum of `bytes` for the silences of one creator.
    pub(in crate::engine) fn bytes_of(
        &self,
        creator: &str,
        bytes: impl Fn(&Silence) -> usize,
    ) -> usize {
        let inner = self.inner.lock();
        let own = inner.rows.values().filter(|row| *row.silence.created_by == *creator);
        own.map(|row| bytes(&row.silence)).sum()
    }

    /// The silences whose original end is before that time, each with that end and its ID.
    pub(in crate::engine) fn ended_before(&self, before: Timestamp) -> Vec<(Timestamp, Box<str>)> {
        let inner = self.inner.lock();
        let listed =
            inner.rows.iter().map(|(id, row)| (id, row.silence.ends_at, row.expires_at_ms));
        let retired = inner.retired.iter().map(|(id, row)| (id, row.ends_at, row.expires_at_ms));

        let ends =
            listed.chain(retired).map(|(id, end, expiry)| (self.original_end(end, expiry), id));
        ends.filter(|(end, _)| *end < before).map(|(end, id)| (end, id.clone())).collect()
    }

    /// The latest end that any version of a silence has had, since a record's expiry never falls.
    fn original_end(&self, ends_at: Timestamp, expires_at_ms: i64) -> Timestamp {
        let expires_at = Timestamp::from_millisecond(expires_at_ms).unwrap_or(Timestamp::MAX);

        ends_at.max(time::sub(expires_at, self.retention))
    }

    /// How many are in the index of matchers.
    pub(in crate::engine) fn indexed(&self) -> usize {
        self.inner.lock().silencer.len()
    }

    /// How many are active, pending and expired, those that ended before `since` not counted.
    #[must_use]
    pub fn counts(&self, now: Timestamp, since: Timestamp) -> [usize; 3] {
        let mut counts = [0; 3];
        for row in self.inner.lock().rows.values().filter(|row| since < row.silence.ends_at) {
            let place = match row.silence.state(now) {
                State::Active => 0,
                State::Pending => 1,
                State::Expired => 2,
            };
            counts[place] += 1;
        }
        counts
    }

    /// The active silences that match the alert, ordered by identity.
    #[must_use]
    pub fn silenced_by(
        &self,
        alert: Fingerprint,
        labels: &dyn Lookup,
        now: Timestamp,
    ) -> Vec<Box<str>> {
        self.inner.lock().silencer.silenced_by(alert, labels, now)
    }

    /// The last time until `now` at which a silence of the alert ended.
    pub(in crate::engine) fn last_end(
        &self,
        alert: Fingerprint,
        labels: &dyn Lookup,
        now: Timestamp,
    ) -> Option<Timestamp> {
        self.inner.lock().silencer.last_end(alert, labels, now)
    }

    /// The acknowledgements of an alert, whatever their state.
    pub(in crate::engine) fn acknowledgements(&self, alert: Fingerprint) -> Vec<Arc<Silence>> {
        self.inner.lock().silencer.acknowledgements(alert).cloned().collect()
    }

    /// Each active acknowledgement as its alert, its ID and the time of its last change.
    pub(in crate::engine) fn active_acknowledgements(
        &self,
        now: Timestamp,
    ) -> Vec<(Fingerprint, Box<str>, Timestamp)> {
        let rows = self.inner.lock();
        let all = rows.silencer.all_acknowledgements();
        let active = all.filter(|(_, silence)| silence.state(now) == State::Active);

        active.map(|(alert, silence)| (alert, silence.id.clone(), silence.updated_at)).collect()
    }

    /// How many silences did not compile, of records and of upstream's file.
    pub(in crate::engine) fn uncompiled(&self) -> &[Arc<Counter>; 2] {
        &self.uncompiled
    }

    /// Counts a silence of upstream's file that does not compile.
    pub(in crate::engine) fn uncompiled_in_file(&self) {
        self.uncompiled[1].inc();
    }

    /// Forgets which silences match an alert.
    pub(in crate::engine) fn forget(&self, alert: Fingerprint) {
        self.inner.lock().silencer.forget(alert);
    }

    /// Waits until a silence is changed or removed.
    pub(in crate::engine) async fn wait_changed(&self) {
        self.changed.notified().await;
    }

    /// Changes with every silence.
    pub(in crate::engine) fn version(&self) -> u64 {
        self.inner.lock().version
    }
}

impl Table for SilenceTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        let id = body::text(key).ok()?;
        let inner = self.inner.lock();

        let listed = inner.rows.get(id).map(|row| (row.stamp, row.expires_at_ms));
        listed.or_else(|| inner.retired.get(id).map(|row| (row.stamp, row.expires_at_ms)))
    }

    fn put(&self, record: &Record, _local: bool) -> Result<(), Malformed> {
        let id = body::text(&record.key)?;
        let mesh: MeshSilence = body::decode(&record.body)?;
        let stored = mesh.silence.as_ref().ok_or_else(missing_silence)?;
        if stored.id != id {
            return Err(Malformed("the silence's ID does not match the record's key".to_owned()));
        }

        // A start must not compile the expressions of all silences that were ever deleted.
        let ends_at = body::moment(stored.ends_at, "ends_at")?;
        if ends_at <= self.listed_since() {
            let Record { stamp, expires_at_ms, .. } = *record;
            let row = RetiredRow { stamp, expires_at_ms, ends_at, body: record.body[..].into() };

            let mut inner = self.inner.lock();
            if inner.take(id).is_some() {
                self.changed.notify_one();
            }
            inner.put_retired(id.into(), row);
            return Ok(());
        }

        let silence = from_mesh(mesh).inspect_err(|error| {
            let matcher = matches!(error, Unusable::Matcher(_));
            self.uncompiled[0].add(u64::from(matcher));
        });
        let silence = Arc::new(silence?);

        let mut inner = self.inner.lock();
        inner.remove_retired(id);
        inner.version += 1;
        inner.silencer.put(Arc::clone(&silence));
        // A new one cannot unmute anything.
        if inner.rows.contains_key(id) {
            self.changed.notify_one();
        }
        let row = SilenceRow { stamp: record.stamp, expires_at_ms: record.expires_at_ms, silence };
        inner.compiled_bytes += row.silence.compiled_bytes();
        inner.stored_bytes += row.silence.stored_bytes();
        if let Some(old) = inner.rows.insert(id.into(), row) {
            inner.compiled_bytes -= old.silence.compiled_bytes();
            inner.stored_bytes -= old.silence.stored_bytes();
        }
        Ok(())
    }

    fn is_evicted(&self, record: &Record) -> bool {
        let original_end = || {
            let mesh: MeshSilence = body::decode(&record.body).ok()?;
            let ends_at = body::moment(mesh.silence?.ends_at, "ends_at").ok()?;

            Some(self.original_end(ends_at, record.expires_at_ms))
        };

        let before = self.evictions.before(Evictable::Silences);
        before.is_some_and(|before| original_end().is_some_and(|end| end < before))
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        let id = body::text(key).ok()?;
        let inner = self.inner.lock();

        let (stamp, expires_at_ms, body) = match inner.rows.get(id) {
            Some(row) => (row.stamp, row.expires_at_ms, row.body().into()),
            None => {
                let row = inner.retired.get(id)?;
                (row.stamp, row.expires_at_ms, body::copy(&row.body))
            }
        };
        Some(Record { kind: kind::SILENCE, key: body::copy(key), stamp, expires_at_ms, body })
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        let inner = self.inner.lock();

        for (id, row) in &inner.rows {
            visit(id.as_bytes(), row.stamp, row.expires_at_ms);
        }
        for (id, row) in &inner.retired {
            visit(id.as_bytes(), row.stamp, row.expires_at_ms);
        }
    }

    fn remove(&self, key: &[u8]) {
        let Ok(id) = body::text(key) else { return };
        let mut inner = self.inner.lock();

        inner.take(id);
        inner.remove_retired(id);
    }
}

fn missing_silence() -> Malformed {
    Malformed("silence is missing".to_owned())
}

/// Bytes of the stored form, which `--silences.max-silence-size-bytes` bounds.
pub(in crate::engine) fn size(silence: &Silence, expires_at: Timestamp) -> usize {
    encode(silence, expires_at).encoded_len()
}

/// The record of a silence. That of an `ended` one stands against every other record of the same identity, so that
/// nothing revives it.
pub(in crate::engine) fn draft(silence: &Silence, expires_at: Timestamp, ended: bool) -> Draft {
    Draft {
        kind: kind::SILENCE,
        key: silence.id.as_bytes().to_vec().into(),
        rank: u32::from(ended),
        expires_at_ms: expires_at.as_millisecond(),
        body: encode(silence, expires_at).encode_to_vec().into(),
    }
}

/// The stored form of a silence.
pub(in crate::engine) fn encode(silence: &Silence, expires_at: Timestamp) -> MeshSilence {
    let matcher_sets: Vec<_> = silence.matcher_sets.iter().map(matcher_set).collect();
    let receiver_matcher_sets = silence.receiver_matcher_sets.iter().map(|set| MatcherSetBody {
        matchers: set.iter().map(|raw| matcher(&raw.name, raw.op, &raw.value)).collect(),
    });
    let body = SilenceBody {
        id: silence.id.as_ref().to_owned(),
        matchers: matcher_sets.first().map_or_default(|set| set.matchers.clone()),
        starts_at: Some(silence.starts_at.into()),
        ends_at: Some(silence.ends_at.into()),
        updated_at: Some(silence.updated_at.into()),
        comments: Vec::new(),
        created_by: silence.created_by.as_ref().to_owned(),
        comment: silence.comment.as_ref().to_owned(),
        created_by_login: silence.logins.created.as_ref().to_owned(),
        updated_by_login: silence.logins.updated.as_ref().to_owned(),
        updated_by_name: silence.logins.updater_name.as_ref().to_owned(),
        annotations: owned(&silence.annotations),
        receiver_matcher_sets: receiver_matcher_sets.collect(),
        matcher_sets,
    };
    MeshSilence { silence: Some(body), expires_at: Some(expires_at.into()) }
}

fn matcher_set(set: &Matchers) -> MatcherSetBody {
    let matchers = set.iter().map(|one| matcher(one.name(), one.op(), one.value()));
    MatcherSetBody { matchers: matchers.collect() }
}

fn matcher(name: &str, op: MatchOp, pattern: &str) -> MatcherBody {
    let op = match (op.is_equal(), op.is_regex()) {
        (true, false) => 0,
        (true, true) => 1,
        (false, false) => 2,
        (false, true) => 3,
    };
    MatcherBody { op, name: name.to_owned(), pattern: pattern.to_owned() }
}

fn owned(labels: &Labels) -> std::collections::BTreeMap<String, String> {
    labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Reads a stored silence, also one of any version of upstream.
/// # Errors
/// [`Unusable`] says whether only a matcher does not compile.
pub(in crate::engine) fn decode(bytes: &[u8]) -> Result<Silence, Unusable> {
    from_mesh(body::decode(bytes)?)
}

/// As [`decode`], from the message.
/// # Errors
/// As [`decode`].
pub(in crate::engine) fn from_mesh(mesh: MeshSilence) -> Result<Silence, Unusable> {
    let mut silence = mesh.silence.ok_or_else(missing_silence)?;
    if silence.matcher_sets.is_empty() && !silence.matchers.is_empty() {
        let matchers = std::mem::take(&mut silence.matchers);
        silence.matcher_sets.push(MatcherSetBody { matchers });
    }
    let (mut comment, mut created_by) = (silence.comment, silence.created_by);
    if let Some(first) = silence.comments.into_iter().next() {
        (comment, created_by) = (first.comment, first.author);
    }
    let mut matcher_sets = Vec::with_capacity(silence.matcher_sets.len());
    for set in &silence.matcher_sets {
        matcher_sets.push(compile(set)?);
    }
    let raw = |set: MatcherSetBody| set.matchers.into_iter().map(raw_matcher).collect();
    Ok(Silence {
        id: silence.id.into(),
        matcher_sets,
        receiver_matcher_sets: silence.receiver_matcher_sets.into_iter().map(raw).collect(),
        starts_at: body::moment(silence.starts_at, "starts_at")?,
        ends_at: body::moment(silence.ends_at, "ends_at")?,
        updated_at: body::moment(silence.updated_at, "updated_at")?,
        created_by: created_by.into(),
        comment: comment.into(),
        annotations: Labels::new(silence.annotations),
        logins: Logins {
            created: silence.created_by_login.into(),
            updated: silence.updated_by_login.into(),
            updater_name: silence.updated_by_name.into(),
        },
    })
}

fn compile(set: &MatcherSetBody) -> Result<Matchers, Unusable> {
    let compile = |body: &MatcherBody| {
        Matcher::new(body.name.as_str(), op(body.op), body.pattern.as_str())
            .map_err(|error| Malformed(format!("matcher of {}: {error}", body.name)))
            .map_err(Unusable::Matcher)
    };
    set.matchers.iter().map(compile).collect()
}

fn raw_matcher(body: MatcherBody) -> RawMatcher {
    RawMatcher { op: op(body.op), name: body.name.into(), value: body.pattern.into() }
}

fn op(number: i32) -> MatchOp {
    MatchOp::from_flags(number == 0 || number == 1, number == 1 || number == 3)
}
