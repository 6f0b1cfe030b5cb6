//! The table of the last attempts of each integration for each group.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use tocsin_cluster::{Draft, Malformed, Record, Stamp, Table, Writer, kind};
use tocsin_core::attempts::{Attempt, Attempts, Outcome, SENDER_LOST};
use tocsin_core::group::{GroupKeys, KeySet};
use tocsin_core::nflog::{Entry, EntryKey, Reason};
use tocsin_core::time;

use super::attempts_body::{AttemptBody, AttemptsBody, UnconfirmedBody};
use super::body;
use super::evictions::Evictions;
use super::keyed::{self, KeyedRows};
use super::ledger::Addressee;
use super::nflog;
use super::nflog_body::LogBody;

/// The group key under which successful test notifications are kept. No route has it.
pub(in crate::engine) const TEST_GROUP: &str = "{test}:{}";

/// How long a failure counts after its last attempt, if nothing is owed.
const FAILURE_COUNTS_FOR: Duration = Duration::from_hours(1);

/// The last attempts by key. They stay encoded, since only people read them.
pub struct AttemptTable {
    rows: Mutex<KeyedRows<Box<[u8]>>>,
    /// By `:<receiver>/<integration>/<index>`.
    latest: Mutex<BTreeMap<Box<str>, Latest>>,
    version: AtomicU64,
}

/// The contents of a record.
#[derive(Default)]
struct StoredAttempts {
    attempts: Attempts,
    /// The integration's `endpoint` at the last failure.
    failing_endpoint: Option<u64>,
}

/// The last results of an integration, whatever the group.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct Latest {
    /// When a notification last arrived.
    pub(in crate::engine) sent: Option<Timestamp>,
    /// When a test notification last arrived.
    tested: Option<Timestamp>,
    /// Set while the last attempt of all has failed.
    failing: Option<Failing>,
    /// For the nodes that have sent within the last hour.
    by_node: BTreeMap<Box<str>, NodeResult>,
}

/// A node's last success, or a later refusal that its peers did not get.
#[derive(Debug, Clone)]
struct NodeResult {
    at: Timestamp,
    refusal: Option<Failing>,
    /// One refusal may be a moment's fault of the service, unless it concerns the login.
    is_certain: bool,
}

/// Attempts of an integration fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failing {
    /// Since when.
    pub since: Timestamp,
    /// The last attempt.
    pub at: Timestamp,
    /// Why that one failed.
    pub why: Box<str>,
    /// The integration's `endpoint` at that attempt. Releases up to 1.4.0 store none.
    pub endpoint: Option<u64>,
}

impl Failing {
    /// Whether the failure means that the integration is failing now. Marks, findings and the
    /// Routes page all ask here. `is_owed`: the message that failed is still due.
    ///
    /// A lost sender says nothing about the receiver, and neither does the failure of a destination
    /// that a reload has since replaced.
    pub(in crate::engine) fn counts(&self, endpoint: u64, is_owed: bool, now: Timestamp) -> bool {
        *self.why != *SENDER_LOST
            && self.endpoint.is_none_or(|failed| failed == endpoint)
            && (is_owed || time::since(now, self.at) < FAILURE_COUNTS_FOR)
    }

    /// Whether an outage that began at `since`, at that endpoint, continues this one.
    fn is_continued(&self, since: Timestamp, endpoint: Option<u64>) -> bool {
        self.endpoint == endpoint && time::since(since, self.at) < FAILURE_COUNTS_FOR
    }
}

impl Latest {
    /// When a notification or a test last arrived.
    pub(in crate::engine) fn succeeded_at(&self) -> Option<Timestamp> {
        self.sent.max(self.tested)
    }

    /// The last failure of all, if no success has followed. See [`Failing::counts`].
    pub(in crate::engine) fn into_failure(self) -> Option<Failing> {
        self.failing
    }

    /// The last refusal of a node whose peers deliver, unless that node has succeeded since.
    pub(in crate::engine) fn refusal_of(&self, node: &str) -> Option<&Failing> {
        self.by_node.get(node).filter(|result| result.is_certain)?.refusal.as_ref()
    }

    fn add_by_node(&mut self, stored: &StoredAttempts) {
        let StoredAttempts { ref attempts, failing_endpoint: endpoint } = *stored;
        let successes = attempts.iter().filter(|attempt| attempt.outcome == Outcome::Sent);

        for attempt in successes.chain(attempts.refusals_of_single_nodes()) {
            let Attempt { at, ref node, ref text, outcome, .. } = *attempt;
            let result = |is_repeated| {
                let refusal = || Failing { since: at, at, why: text.clone(), endpoint };
                let is_certain = is_repeated || attempt.is_login_refused();
                NodeResult { at, refusal: (outcome != Outcome::Sent).then(refusal), is_certain }
            };

            match self.by_node.get_mut(node) {
                Some(known) if known.at < at => *known = result(known.refusal.is_some()),
                Some(_) => {}
                None => {
                    self.by_node.retain(|_, old| time::since(at, old.at) < FAILURE_COUNTS_FOR);
                    self.by_node.insert(node.clone(), result(false));
                }
            }
        }
    }

    /// Histories come in any order.
    fn add(&mut self, stored: &StoredAttempts, is_test: bool) {
        let StoredAttempts { ref attempts, failing_endpoint: endpoint } = *stored;
        let last = attempts.iter().filter(|attempt| attempt.outcome != Outcome::Dropped).last();
        let Some(Attempt { at, text, .. }) = last else { return };
        let known = self.failing.take();
        let failing = match (attempts.failing_since(), known) {
            (None, known) => {
                let success = if is_test { &mut self.tested } else { &mut self.sent };
                *success = Some(*at).max(*success);
                known
            }
            (Some(since), Some(known)) if *at < known.at => {
                let older = Failing { since, at: *at, why: Box::default(), endpoint };
                let is_one_outage = older.is_continued(known.since, known.endpoint);
                let since = if is_one_outage { since.min(known.since) } else { known.since };
                Some(Failing { since, ..known })
            }
            (Some(since), known) => {
                let known = known.filter(|known| known.is_continued(since, endpoint));
                let since = known.map_or(since, |known| known.since.min(since));
                Some(Failing { since, at: *at, why: text.clone(), endpoint })
            }
        };
        let sent = self.succeeded_at().unwrap_or(Timestamp::MIN);
        let failing = failing.filter(|failing| sent < failing.at);
        self.failing = failing.map(|failing| Failing { since: failing.since.max(sent), ..failing });
    }
}

impl AttemptTable {
    pub(in crate::engine) fn new(group_keys: &Arc<GroupKeys>, evictions: &Evictions) -> Self {
        let rows = Mutex::new(KeyedRows::new(group_keys, evictions));
        Self { rows, latest: Mutex::default(), version: AtomicU64::new(0) }
    }

    /// The last attempts of an integration for a group.
    #[must_use]
    pub fn get(&self, key: &EntryKey) -> Option<Attempts> {
        Some(self.stored(key)?.attempts)
    }

    fn stored(&self, key: &EntryKey) -> Option<StoredAttempts> {
        stored(&self.lock().get(key.text())?.value)
    }

    /// The failure of an integration's last attempt for one group, unless a test has succeeded
    /// since.
    pub(in crate::engine) fn failing(&self, key: &EntryKey) -> Option<Failing> {
        let mut latest = Latest::default();
        latest.add(&self.stored(key)?, false);

        let tested = self.latest_by_key(keyed::split(key.text()).1).and_then(|all| all.tested);
        latest.failing.filter(|failing| tested < Some(failing.at))
    }

    /// Of older releases: attempts since the entry `last` that may have arrived although they
    /// failed: a request that timed out, a mail that reached half of its addresses. Oldest first,
    /// each as the entry that the log would have.
    pub(in crate::engine) fn unconfirmed(
        &self,
        key: &EntryKey,
        last: Option<&Entry>,
    ) -> Vec<Entry> {
        let body = self.lock().get(key.text()).map(|row| UnconfirmedBody::decode(&*row.value));
        let all = body.and_then(Result::ok).unwrap_or_default().unconfirmed.into_iter();
        let entries = all.filter_map(|body| Some(nflog::from_body(body).ok()?.1));
        entries.filter(|entry| last.is_none_or(|last| last.timestamp < entry.timestamp)).collect()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = String> {
        self.lock().keys()
    }

    /// Estimated memory of the records whose groups are not in `current`, without the groups' keys.
    pub(in crate::engine) fn past_bytes(&self, current: &KeySet) -> usize {
        self.lock().past_bytes(current, |body| body.len())
    }

    /// Every record with the text of its key, `<group key>:<receiver>/<integration>/<index>`.
    pub fn all(&self) -> impl Iterator<Item = (String, Attempts)> {
        self.sorted_keys().filter_map(|key| self.by_text(&key).map(|attempts| (key, attempts)))
    }

    /// The texts of the keys of [`AttemptTable::all`].
    pub(crate) fn sorted_keys(&self) -> impl Iterator<Item = String> + use<> {
        let mut parts = self.lock().key_parts(&|_| true);
        parts.sort_unstable();

        parts.into_iter().filter(|[group, _]| **group != *TEST_GROUP).map(|parts| parts.concat())
    }

    pub(crate) fn by_text(&self, key: &str) -> Option<Attempts> {
        Some(stored(&self.lock().get(key)?.value)?.attempts)
    }

    /// The last results of an integration, which may be a fallback.
    pub(in crate::engine) fn latest_of(&self, addressee: &Addressee) -> Option<Latest> {
        let Addressee { receiver, kind, index, .. } = addressee;
        self.latest_by_key(&format!(":{receiver}/{kind}/{index}"))
    }

    fn latest_by_key(&self, key: &str) -> Option<Latest> {
        self.latest.lock().get(key).cloned()
    }

    /// Changes with every record, but not with a further failure, or open pages would load again at
    /// every retry.
    pub(in crate::engine) fn version(&self) -> u64 {
        self.version.load(Ordering::Relaxed)
    }

    /// Adds an attempt that says nothing against the destination, or a drop.
    pub(in crate::engine) fn write(
        &self,
        writer: &mut Writer<'_>,
        key: &EntryKey,
        attempt: Attempt,
    ) {
        let mut stored = self.stored(key).unwrap_or_default();
        stored.attempts.push(attempt);

        self.write_attempts(writer, key, &stored);
    }

    /// Adds an attempt that has failed at this endpoint.
    pub(in crate::engine) fn write_failure(
        &self,
        writer: &mut Writer<'_>,
        key: &EntryKey,
        attempt: Attempt,
        endpoint: u64,
    ) {
        let mut stored = self.stored(key).unwrap_or_default();
        if stored.failing_endpoint.replace(endpoint).is_some_and(|former| former != endpoint) {
            stored.attempts.forget_outage();
        }
        stored.attempts.push(attempt);

        self.write_attempts(writer, key, &stored);
    }

    fn write_attempts(&self, writer: &mut Writer<'_>, key: &EntryKey, stored: &StoredAttempts) {
        let Some(expires_at) = stored.attempts.expires_at() else { return };
        let draft = Draft {
            kind: kind::ATTEMPTS,
            key: body::copy(key.text().as_bytes()),
            rank: 0,
            expires_at_ms: expires_at.as_millisecond(),
            body: encode(stored, Vec::new()),
        };

        let now = writer.moment();
        writer.put_decoded(draft, now, |record| self.store(key.text(), record, stored));
    }

    /// `new` is the decoded body of the record.
    fn store(&self, key: &str, record: &Record, new: &StoredAttempts) {
        let (group, integration) = keyed::split(key);
        let mut latest = self.latest.lock();
        let known = match latest.get_mut(integration) {
            Some(known) => known,
            None => latest.entry(integration.into()).or_default(),
        };
        known.add(new, group == TEST_GROUP);
        known.add_by_node(new);
        drop(latest);
        let old = self.lock().put(key, record, record.body[..].into());
        let fails = |one: &StoredAttempts| one.attempts.failing_since().is_some();
        if !(fails(new) && old.and_then(|old| stored(&old)).is_some_and(|old| fails(&old))) {
            self.version.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// See [`KeyedRows::evicted_keys`].
    pub(in crate::engine) fn evicted_keys(
        &self,
        kept: &KeySet,
    ) -> impl Iterator<Item = String> + use<> {
        self.lock().evicted_keys(kept)
    }

    fn lock(&self) -> MutexGuard<'_, KeyedRows<Box<[u8]>>> {
        self.rows.lock()
    }
}

impl Table for AttemptTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        self.lock().stamp(key)
    }

    fn put(&self, record: &Record, _local: bool) -> Result<(), Malformed> {
        let stored = read(body::decode(&record.body)?)?;

        self.store(body::text(&record.key)?, record, &stored);
        Ok(())
    }

    fn join(&self, record: &Record) -> Option<Bytes> {
        let current = self.read(&record.key)?;
        let [older, newer] =
            if current.stamp < record.stamp { [&current, record] } else { [record, &current] };

        let mut merged = stored(&newer.body)?;
        merged.attempts = merged.attempts.merged(&stored(&older.body)?.attempts)?;
        let unconfirmed = UnconfirmedBody::decode(&*newer.body).ok()?.unconfirmed;
        Some(encode(&merged, unconfirmed))
    }

    fn is_evicted(&self, record: &Record) -> bool {
        self.lock().is_evicted(record)
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        self.lock().record(kind::ATTEMPTS, key, |_, body| Some(body::copy(body)))
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        self.lock().walk(visit);
    }

    fn remove(&self, key: &[u8]) {
        self.lock().remove(key);
    }
}

fn encode(stored: &StoredAttempts, unconfirmed: Vec<LogBody>) -> Bytes {
    let attempts = &stored.attempts;
    let bodies = attempts.iter().map(|attempt| AttemptBody {
        at: Some(attempt.at.into()),
        node: attempt.node.as_ref().to_owned(),
        reason: attempt.reason.as_str().to_owned(),
        outcome: match attempt.outcome {
            Outcome::Sent => 0,
            Outcome::Retried => 1,
            Outcome::Failed => 2,
            Outcome::Dropped => 3,
        },
        text: attempt.text.as_ref().to_owned(),
        firing: attempt.firing,
        resolved: attempt.resolved,
    });

    body::encode(&AttemptsBody {
        attempts: bodies.collect(),
        unconfirmed,
        dropped: attempts.dropped(),
        failing_since: attempts.failing_since().map(Into::into),
        failing_endpoint: attempts.failing_since().and(stored.failing_endpoint),
    })
}

/// Never `None`: the body was read when it was stored.
fn stored(body: &[u8]) -> Option<StoredAttempts> {
    body::decode(body).and_then(read).ok()
}

fn read(body: AttemptsBody) -> Result<StoredAttempts, Malformed> {
    let attempts = body.attempts.into_iter().map(attempt).collect::<Result<_, _>>()?;
    let since = body.failing_since.map(|since| body::moment(Some(since), "failing_since"));
    let attempts = Attempts::new(attempts, body.dropped, since.transpose()?);

    Ok(StoredAttempts { attempts, failing_endpoint: body.failing_endpoint })
}

fn attempt(body: AttemptBody) -> Result<Attempt, Malformed> {
    let at: Timestamp = body::moment(body.at, "at")?;
    Ok(Attempt {
        at,
        node: body.node.into(),
        reason: Reason::parse(&body.reason),
        outcome: match body.outcome {
            0 => Outcome::Sent,
            1 => Outcome::Retried,
            3 => Outcome::Dropped,
            _ => Outcome::Failed,
        },
        text: body.text.into(),
        firing: body.firing,
        resolved: body.resolved,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An attempt by the second webhook of `ops`, for a group of that name.
    fn attempt(table: &AttemptTable, group: &str, second: i64, outcome: Outcome) {
        attempt_by("a", table, group, second, outcome);
    }

    fn attempt_by(node: &str, table: &AttemptTable, group: &str, second: i64, outcome: Outcome) {
        let group_key = format!("{{}}:{{alertname=\"{group}\"}}");
        let key = EntryKey::new(&group_key, "ops", "webhook", 1);
        let attempt = Attempt {
            at: Timestamp::from_second(second).unwrap(),
            node: node.into(),
            reason: Reason::First,
            outcome,
            text: "refused".into(),
            firing: 1,
            resolved: 0,
        };
        let mut attempts = table.get(&key).unwrap_or_default();
        attempts.push(attempt);

        let record = Record {
            kind: kind::ATTEMPTS,
            key: body::copy(key.text().as_bytes()),
            stamp: Stamp::default(),
            expires_at_ms: i64::MAX,
            body: encode(&StoredAttempts { attempts, failing_endpoint: None }, Vec::new()),
        };
        table.put(&record, true).unwrap();
    }

    #[test]
    fn only_a_repeated_refusal_singles_out_a_node() {
        let table = super::super::Tables::default().attempts;
        let is_refused = || table.latest.lock()[":ops/webhook/1"].refusal_of("a").is_some();

        for (group, second, is_certain) in [("Down", 10, false), ("Slow", 20, true)] {
            attempt_by("a", &table, group, second, Outcome::Failed);
            attempt_by("b", &table, group, second + 1, Outcome::Sent);
            assert_eq!(is_refused(), is_certain, "{group}");
        }

        attempt_by("a", &table, "Down", 30, Outcome::Sent);
        assert!(!is_refused());
    }

    #[test]
    fn an_integration_fails_until_it_takes_something_of_any_group() {
        let table = super::super::Tables::default().attempts;
        let failing = || {
            let latest = table.latest.lock();
            let failing = latest[":ops/webhook/1"].failing.as_ref();
            failing.map(|one| (one.since.as_second(), one.at.as_second(), one.why.to_string()))
        };
        attempt(&table, "Down", 10, Outcome::Sent);
        assert_eq!(failing(), None);
        attempt(&table, "Slow", 20, Outcome::Retried);
        assert_eq!(failing(), Some((20, 20, "refused".to_owned())));
        attempt(&table, "Down", 15, Outcome::Sent);
        assert!(failing().is_some(), "what was sent before says nothing");
        let version = table.version();
        (21..40).for_each(|second| attempt(&table, "Slow", second, Outcome::Retried));
        assert_eq!(table.version(), version, "open pages need not load again");
        attempt(&table, "Late", 25, Outcome::Failed);
        assert_eq!(failing(), Some((20, 39, "refused".to_owned())));
        attempt(&table, "Down", 50, Outcome::Sent);
        assert_eq!(failing(), None);
    }
}
