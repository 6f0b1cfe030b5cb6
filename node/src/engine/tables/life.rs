//! The table of alerts' lives: what happened to each alert in each of its groups. The group's owner writes them.

use std::cmp::Reverse;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hashbrown::HashMap;
use jiff::Timestamp;
use tocsin_cluster::{Malformed, Record, Stamp, Table, hlc_ms, kind};
use tocsin_core::label::{Fingerprint, Labels, Lookup as _};
use tocsin_core::life::{EndCause, Event, LIVES_MAX, Life, MutedBy, What};
use tocsin_core::report::{Days, Tally};

use super::body::{self, DayBody, LifeBody, LifeEventBody, LifeStory};
use super::joined::Joined;
use super::pairs::{Iter, PairInterner};
use crate::message::severity_rank;

/// The key of a life's record: see [`kind::LIFE`].
pub type LifeKey = [u8; 16];

/// `group` is the result of [`tocsin_core::message_id::group_sum`].
pub(in crate::engine) fn life_key(alert: Fingerprint, group: u64) -> LifeKey {
    (u128::from(alert.0) << 64 | u128::from(group)).to_be_bytes()
}

/// Lives that are read under one lock.
const CHUNK: usize = 1024;

/// The lives by key. There may be [`LIVES_MAX`]: texts are interned, events stay encoded.
#[derive(Default)]
pub struct LifeTable {
    inner: Mutex<LifeRows>,
}

/// A member, compared with its life so far.
pub(in crate::engine) struct Seen<T> {
    pub(in crate::engine) member: T,
    pub(in crate::engine) key: LifeKey,
    /// See [`Life::sum`].
    pub(in crate::engine) sum: u32,
    pub(in crate::engine) is_notified: bool,
}

struct LifeRows {
    rows: HashMap<LifeKey, LifeRow>,
    pairs: PairInterner,
}

impl Default for LifeRows {
    fn default() -> Self {
        Self { rows: HashMap::new(), pairs: PairInterner::new() }
    }
}

struct LifeRow {
    stamp: Stamp,
    /// See [`Life::sum`].
    sum: u32,
    expires_at_ms: i64,
    /// The packed texts, and the encoded [`LifeStory`]. The texts are the receiver with the key of the route, then the labels.
    data: Joined,
}

impl LifeRow {
    fn life(&self) -> Life {
        // Never an error: it was read when it was stored.
        body::decode(self.data.parts().1).and_then(read).unwrap_or_default()
    }

    /// Whether half of the time has passed for which it is kept.
    fn is_old(&self, now: Timestamp) -> bool {
        let written_ms = hlc_ms(self.stamp.hlc);
        (self.expires_at_ms - written_ms) / 2 < now.as_millisecond() - written_ms
    }
}

/// What happened to an alert in one of its groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertLife {
    /// The alert.
    pub labels: Labels,
    /// The receiver of the group.
    pub receiver: Box<str>,
    /// The key of the group in the notification log.
    pub group_key: String,
    /// The labels of the group.
    pub group_labels: Labels,
    /// What happened.
    pub life: Life,
}

/// The part of an [`AlertLife`] that is cheap to read.
pub(in crate::engine) struct LifeSketch {
    pub(in crate::engine) alert: Fingerprint,
    pub(in crate::engine) group: u64,
    pub(in crate::engine) receiver: Box<str>,
    pub(in crate::engine) name: Box<str>,
    pub(in crate::engine) rank: u8,
    pub(in crate::engine) life: Life,
}

impl LifeTable {
    /// How many there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.lock().rows.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Estimated memory of all lives.
    pub(in crate::engine) fn bytes(&self) -> usize {
        const ROW_BYTES: usize = 128;

        let rows = self.lock();
        let parts = rows.rows.values().map(|row| row.data.parts());
        rows.pairs.bytes()
            + parts.map(|(texts, story)| ROW_BYTES + texts.len() + story.len()).sum::<usize>()
    }

    /// One of them.
    #[must_use]
    pub fn get(&self, key: &LifeKey) -> Option<AlertLife> {
        self.lock().get(key)
    }

    /// Up to `max` of those whose labels and receiver `wanted` accepts, the last changed first.
    /// `changes` has the times of changes to alerts that may not be written yet.
    pub(in crate::engine) fn find(
        &self,
        max: usize,
        changes: &HashMap<Fingerprint, Timestamp>,
        wanted: impl Fn(&Labels, &str) -> bool,
    ) -> Vec<LifeKey> {
        let order = |(key, row): (&LifeKey, &LifeRow)| {
            let changed = alert_of(key).and_then(|alert| changes.get(&alert));
            let changed_ms = changed.map_or(0, |at| at.as_millisecond());
            (Reverse((changed_ms.max(hlc_ms(row.stamp.hlc)), row.stamp.hlc)), *key)
        };
        let mut keys = Vec::from_iter(self.lock().rows.iter().map(order));
        keys.sort_unstable();
        let mut found = Vec::new();
        for chunk in keys.chunks(CHUNK) {
            let rows = self.lock();
            let fits = |(_, key): &&(_, LifeKey)| {
                rows.rows.get(key).is_some_and(|row| {
                    let mut texts = rows.pairs.iter(row.data.parts().0);
                    let receiver = texts.next().map_or("", |(receiver, _)| receiver);
                    wanted(&texts.collect(), receiver)
                })
            };
            found.extend(chunk.iter().filter(fits).map(|(_, key)| *key).take(max - found.len()));
            if found.len() == max {
                break;
            }
        }
        found
    }

    /// Visits those whose labels, receiver and summary `wanted` accepts. `visit` runs without the
    /// lock.
    pub(in crate::engine) fn each_sketch(
        &self,
        wanted: impl Fn(Iter<'_>, &str, &str) -> bool,
        mut visit: impl FnMut(LifeSketch),
    ) {
        let sketch = |rows: &LifeRows, key: &LifeKey| {
            let row = rows.rows.get(key)?;
            let mut labels = rows.pairs.iter(row.data.parts().0);
            let (receiver, _) = labels.next()?;
            let life =
                Some(row.life()).filter(|life| wanted(labels.clone(), receiver, life.summary()))?;

            Some(LifeSketch {
                alert: alert_of(key)?,
                group: u64::from_be_bytes(*key.last_chunk()?),
                receiver: receiver.into(),
                name: labels.get("alertname").into(),
                rank: severity_rank(labels.get("severity")),
                life,
            })
        };

        let keys = Vec::from_iter(self.lock().rows.keys().copied());
        for chunk in keys.chunks(CHUNK / 4) {
            let rows = self.lock();
            let sketches = Vec::from_iter(chunk.iter().filter_map(|key| sketch(&rows, key)));
            drop(rows);
            sketches.into_iter().for_each(&mut visit);
        }
    }

    /// Visits the lives of each alert.
    pub(in crate::engine) fn each_alert(&self, mut visit: impl FnMut(Vec<AlertLife>)) {
        let mut keys: Vec<LifeKey> = self.lock().rows.keys().copied().collect();
        keys.sort_unstable();
        for same in keys.chunk_by(|one, next| one[..8] == next[..8]) {
            visit(Vec::from_iter(same.iter().filter_map(|key| self.get(key))));
        }
    }

    /// Those of one alert.
    #[must_use]
    pub fn of(&self, alert: Fingerprint) -> Vec<AlertLife> {
        let rows = self.lock();
        let keys = rows.rows.keys().filter(|key| key.starts_with(&alert.0.to_be_bytes()));
        keys.filter_map(|key| rows.get(key)).collect()
    }

    /// Those of one group, whose sum [`tocsin_core::message_id::group_sum`] gives.
    #[must_use]
    pub fn of_group(&self, sum: u64) -> HashMap<Fingerprint, Life> {
        let rows = self.lock();
        let rows = rows.rows.iter().filter(|(key, _)| key.ends_with(&sum.to_be_bytes()));
        rows.filter_map(|(key, row)| Some((alert_of(key)?, row.life()))).collect()
    }

    /// The lives to which a look may add something, or whose records must be renewed.
    pub(in crate::engine) fn outdated<T>(
        &self,
        seen: impl Iterator<Item = Seen<T>>,
        now: Timestamp,
    ) -> Vec<(Seen<T>, Life, bool)> {
        let rows = self.lock();
        let mut room = LIVES_MAX.saturating_sub(rows.rows.len());
        let outdated = |seen: Seen<T>| match rows.rows.get(&seen.key) {
            Some(row) => {
                let is_old = row.is_old(now);
                let may_change = seen.sum != row.sum || seen.is_notified || is_old;
                may_change.then(|| (seen, row.life(), is_old))
            }
            None => {
                room = room.checked_sub(1)?;
                Some((seen, Life::default(), false))
            }
        };
        seen.filter_map(outdated).collect()
    }

    fn lock(&self) -> MutexGuard<'_, LifeRows> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn alert_of(key: &LifeKey) -> Option<Fingerprint> {
    Some(Fingerprint(u64::from_be_bytes(*key.first_chunk()?)))
}

impl LifeRows {
    fn get(&self, key: &LifeKey) -> Option<AlertLife> {
        let (texts, story) = self.rows.get(key)?.data.parts();
        let mut texts = self.pairs.iter(texts);
        let (receiver, route) = texts.next()?;
        let labels: Labels = texts.clone().collect();
        let story: LifeStory = body::decode(story).ok()?;
        let in_group = |(place, pair)| story.group.contains(&place).then_some(pair);
        let group_labels: Labels = (0..).zip(texts).filter_map(in_group).collect();
        Some(AlertLife {
            labels,
            receiver: receiver.into(),
            group_key: format!("{route}:{group_labels}"),
            group_labels,
            life: read(story).ok()?,
        })
    }

    fn release(&mut self, row: Option<LifeRow>) {
        if let Some(row) = row {
            self.pairs.release(row.data.parts().0);
        }
    }
}

impl Table for LifeTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        let rows = self.lock();
        let row = rows.rows.get(key)?;
        Some((row.stamp, row.expires_at_ms))
    }

    fn put(&self, record: &Record, _local: bool) -> Result<(), Malformed> {
        let key = LifeKey::try_from(&record.key[..])
            .map_err(|_| Malformed("key has not 16 bytes".to_owned()))?;
        let mut rest = &record.body[..];
        let labels = body::take_pairs(&mut rest, body::LABELS)?;
        let body: LifeBody = body::decode(rest)?;
        let sum = read(body::decode(&body.story[..])?)?.sum();
        let Record { stamp, expires_at_ms, .. } = *record;
        let mut rows = self.lock();
        let target = std::iter::once((&*body.receiver, &*body.route));
        let data = Joined::new(&rows.pairs.pack(target.chain(labels)), &body.story);
        let old = rows.rows.insert(key, LifeRow { stamp, sum, expires_at_ms, data });
        rows.release(old);
        Ok(())
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        let rows = self.lock();
        let row = rows.rows.get(key)?;
        let (texts, story) = row.data.parts();
        let mut texts = rows.pairs.iter(texts);
        let (receiver, route) = texts.next()?;
        Some(Record {
            kind: kind::LIFE,
            key: body::copy(key),
            stamp: row.stamp,
            expires_at_ms: row.expires_at_ms,
            body: LifeBody::encode_parts(texts, receiver, route, story),
        })
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        for (key, row) in &self.lock().rows {
            visit(key, row.stamp, row.expires_at_ms);
        }
    }

    fn remove(&self, key: &[u8]) {
        let mut rows = self.lock();
        let old = rows.rows.remove(key);
        rows.release(old);
    }
}

pub(in crate::engine) fn events(life: &Life) -> Vec<LifeEventBody> {
    let mut before_ms = 0;
    let event = |event: &Event| {
        let at_ms = event.at.as_millisecond();
        let after_ms = at_ms - std::mem::replace(&mut before_ms, at_ms);
        let body = |what, by: &str| LifeEventBody {
            after_ms,
            what,
            by: by.to_owned(),
            ..LifeEventBody::default()
        };
        match &event.what {
            What::Fired => body(0, ""),
            What::Ended(cause) => {
                let cause = match cause {
                    EndCause::Unknown => 0,
                    EndCause::Resolved => 1,
                    EndCause::Expired => 2,
                };
                LifeEventBody { cause, ..body(1, "") }
            }
            What::Muted(MutedBy::Silence { id, by, until, comment, is_acknowledgement }) => {
                LifeEventBody {
                    until_ms: until.as_millisecond(),
                    comment: comment.as_ref().to_owned(),
                    silence: id.as_ref().to_owned(),
                    is_acknowledgement: *is_acknowledgement,
                    ..body(2, by)
                }
            }
            What::Muted(MutedBy::During(names)) => body(3, names),
            What::Muted(MutedBy::Outside(names)) => body(4, names),
            What::Muted(MutedBy::Inhibition(alert)) => body(5, alert),
            What::Unmuted { by } => body(6, by),
            What::Notified { integration, resolved: false } => body(7, integration),
            What::Notified { integration, resolved: true } => body(8, integration),
        }
    };
    life.events().iter().map(event).collect()
}

pub(in crate::engine) fn days(life: &Life) -> Vec<DayBody> {
    let body = |(day, Tally { fired, firing, notified, taken }): &(i64, Tally)| DayBody {
        day: i32::try_from(*day).unwrap_or_default(),
        fired: *fired,
        firing_ms: u64::try_from(firing.as_millis()).unwrap_or(u64::MAX),
        notified: *notified,
        taken: *taken,
    };
    life.days().0.iter().map(body).collect()
}

/// Reads a life. Events that only newer versions know are left out.
/// # Errors
/// [`Malformed`] when a time is out of range.
fn read(story: LifeStory) -> Result<Life, Malformed> {
    let moment =
        |ms| Timestamp::from_millisecond(ms).map_err(|error| Malformed(format!("event: {error}")));
    let (mut at_ms, mut events) = (0_i64, Vec::with_capacity(story.events.len()));
    for body in story.events {
        at_ms = at_ms.saturating_add(body.after_ms);
        let by = body.by.into();
        let what = match body.what {
            0 => What::Fired,
            1 => What::Ended(match body.cause {
                1 => EndCause::Resolved,
                2 => EndCause::Expired,
                _ => EndCause::Unknown,
            }),
            2 => What::Muted(MutedBy::Silence {
                id: body.silence.into(),
                by,
                until: moment(body.until_ms)?,
                comment: body.comment.into(),
                is_acknowledgement: body.is_acknowledgement,
            }),
            3 => What::Muted(MutedBy::During(by)),
            4 => What::Muted(MutedBy::Outside(by)),
            5 => What::Muted(MutedBy::Inhibition(by)),
            6 => What::Unmuted { by },
            7 | 8 => What::Notified { integration: by, resolved: body.what == 8 },
            _ => continue,
        };
        events.push(Event { at: moment(at_ms)?, what });
    }
    let day = |DayBody { day, fired, firing_ms, notified, taken }| {
        (day.into(), Tally { fired, firing: Duration::from_millis(firing_ms), notified, taken })
    };

    let mut life =
        Life::new(events, story.dropped, Days(story.days.into_iter().map(day).collect()));
    life.set_summary(&story.summary);
    Ok(life)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use prost::Message;

    use super::*;

    fn record(alert: u64, labels: &[&str], events: Vec<LifeEventBody>) -> Record {
        let story = LifeStory { group: vec![0], events, dropped: 3, ..LifeStory::default() }
            .encode_to_vec();
        let mut body = body::tests::texts(labels, &[]);
        let (receiver, route) = ("hook".to_owned(), "{}".to_owned());
        body.extend(LifeBody { receiver, route, story }.encode_to_vec());
        let body = body.into();
        let key = [alert.to_be_bytes(), [7; 8]].concat().into();
        let stamp = Stamp { rank: 1, hlc: 2, node: 3 };
        Record { kind: kind::LIFE, key, stamp, expires_at_ms: 4, body }
    }

    fn event(what: u32) -> LifeEventBody {
        LifeEventBody { after_ms: 1000, what, by: "slack".to_owned(), ..LifeEventBody::default() }
    }

    #[test]
    fn a_record_comes_back_as_it_was_with_events_of_newer_versions() {
        let table = LifeTable::default();
        let record = record(1, &["alertname", "Down", "team", "db"], vec![event(0), event(99)]);
        table.put(&record, false).unwrap();
        assert_eq!(table.read(&record.key), Some(record.clone()));
        let life = table.of(Fingerprint(1)).pop().unwrap();
        assert_eq!(life.group_key, r#"{}:{alertname="Down"}"#);
        assert_eq!(life.labels, Labels::from([("alertname", "Down"), ("team", "db")]));
        assert_eq!((&*life.receiver, life.life.events().len()), ("hook", 1));
        table.remove(&record.key);
        assert_eq!((table.len(), table.read(&record.key)), (0, None));
    }

    #[test]
    fn malformed_records_are_refused() {
        let table = LifeTable::default();
        let good = || record(1, &["alertname", "Down"], vec![event(0)]);
        let late = LifeEventBody { after_ms: i64::MAX, ..event(0) };
        for bad in [
            Record { key: Bytes::from_static(b"short"), ..good() },
            Record { body: Bytes::from_static(b"\xff"), ..good() },
            record(1, &["alertname"], vec![event(0)]),
            record(1, &["alertname", "Down"], vec![event(0), late]),
        ] {
            assert!(table.put(&bad, false).is_err(), "{bad:?}");
        }
        assert!(table.is_empty());
    }
}
