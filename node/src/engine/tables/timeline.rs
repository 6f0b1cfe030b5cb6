//! The table of alerts' timelines: what happened to each alert in each of its groups. The group's owner writes them.

use std::cmp::Reverse;
use std::time::Duration;

use hashbrown::HashMap;
use jiff::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use tocsin_cluster::{Malformed, Record, Stamp, Table, Writer, hlc_ms, kind};
use tocsin_core::label::{Fingerprint, Labels, Lookup as _};
use tocsin_core::report::{Days, Tally};
use tocsin_core::time;
use tocsin_core::timeline::{EndCause, Event, EventKind, KEPT_FOR, MutedBy, Timeline};

use super::body;
use super::evictions::{Evictable, Evictions};
use super::joined::Joined;
use super::pairs::{Iter, PairInterner};
use super::timeline_body::{DayBody, TimelineBody, TimelineEventBody, TimelineStory};
use crate::message::{ENVIRONMENTS, severity_rank};

/// The key of a timeline's record: see [`kind::TIMELINE`].
pub type TimelineKey = [u8; 16];

/// `group` is the result of [`tocsin_core::message_id::group_sum`].
pub(in crate::engine) fn timeline_key(alert: Fingerprint, group: u64) -> TimelineKey {
    (u128::from(alert.0) << 64 | u128::from(group)).to_be_bytes()
}

/// Timelines that are read under one lock.
const CHUNK: usize = 1024;

/// The timelines by key. There may be very many: texts are interned, events stay encoded.
pub struct TimelineTable {
    inner: Mutex<TimelineRows>,
    evictions: Evictions,
}

/// A member, compared with its timeline so far.
pub(in crate::engine) struct Seen<T> {
    pub(in crate::engine) member: T,
    pub(in crate::engine) key: TimelineKey,
    /// See [`Timeline::sum`].
    pub(in crate::engine) sum: u32,
    pub(in crate::engine) is_notified: bool,
}

struct TimelineRows {
    rows: HashMap<TimelineKey, TimelineRow>,
    pairs: PairInterner,
    /// The sum of [`TimelineRow::bytes`].
    row_bytes: usize,
}

impl Default for TimelineRows {
    fn default() -> Self {
        Self { rows: HashMap::new(), pairs: PairInterner::new(), row_bytes: 0 }
    }
}

struct TimelineRow {
    stamp: Stamp,
    /// See [`Timeline::sum`].
    sum: u32,
    expires_at_ms: i64,
    /// The packed texts, and the encoded [`TimelineStory`]. The texts are the receiver with the key of the route, then the labels.
    data: Joined,
}

impl TimelineRow {
    /// Estimated memory, without the interned texts.
    fn bytes(&self) -> usize {
        const ROW_BYTES: usize = 128;

        let (texts, story) = self.data.parts();
        ROW_BYTES + texts.len() + story.len()
    }

    fn timeline(&self) -> Timeline {
        // Never an error: it was read when it was stored.
        body::decode(self.data.parts().1).and_then(read).unwrap_or_default()
    }

    /// Whether half of the time has passed for which it is kept.
    fn is_old(&self, now: Timestamp) -> bool {
        self.expires_at_ms < time::add(now, KEPT_FOR / 2).as_millisecond()
    }
}

/// What happened to an alert in one of its groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertTimeline {
    /// The alert.
    pub labels: Labels,
    /// The receiver of the group.
    pub receiver: Box<str>,
    /// The key of the group in the notification log.
    pub group_key: String,
    /// The labels of the group.
    pub group_labels: Labels,
    /// What happened.
    pub timeline: Timeline,
}

/// A timeline as a filter sees it. Its events are decoded only if the filter needs them.
pub struct TimelineCandidate<'a> {
    /// The alert.
    pub labels: Labels,
    receiver: &'a str,
    row: &'a TimelineRow,
}

impl TimelineCandidate<'_> {
    /// See [`Timeline::concerns`].
    #[must_use]
    pub fn concerns(&self, wanted: &str) -> bool {
        let may_name = || memchr::memmem::find(self.row.data.parts().1, wanted.as_bytes());

        wanted.is_empty()
            || wanted == self.receiver
            || (may_name().is_some() && self.row.timeline().concerns(self.receiver, wanted))
    }

    /// See [`Timeline::summary`].
    #[must_use]
    pub fn summary(&self) -> String {
        self.row.timeline().summary().to_owned()
    }
}

/// The part of an [`AlertTimeline`] that is cheap to read.
pub(in crate::engine) struct TimelineSketch {
    pub(in crate::engine) alert: Fingerprint,
    pub(in crate::engine) group: u64,
    pub(in crate::engine) receiver: Box<str>,
    pub(in crate::engine) name: Box<str>,
    pub(in crate::engine) rank: u8,
    /// A hash of the alert's [`ENVIRONMENTS`].
    pub(in crate::engine) environment: u64,
    pub(in crate::engine) timeline: Timeline,
}

impl TimelineTable {
    pub(super) fn new(evictions: &Evictions) -> Self {
        Self { inner: Mutex::default(), evictions: evictions.clone() }
    }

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

    /// Estimated memory of all timelines.
    pub(in crate::engine) fn bytes(&self) -> usize {
        let rows = self.lock();

        rows.pairs.bytes() + rows.row_bytes
    }

    /// One of them.
    #[must_use]
    pub fn get(&self, key: &TimelineKey) -> Option<AlertTimeline> {
        self.lock().get(key)
    }

    /// Up to `max` of those that `wanted` accepts, the last changed first.
    /// `changes` has the times of changes to alerts that may not be written yet.
    pub(in crate::engine) fn find(
        &self,
        max: usize,
        changes: &HashMap<Fingerprint, Timestamp>,
        wanted: impl Fn(&TimelineCandidate<'_>) -> bool,
    ) -> Vec<TimelineKey> {
        let order = |(key, row): (&TimelineKey, &TimelineRow)| {
            let changed = alert_of(key).and_then(|alert| changes.get(&alert));
            let changed_ms = changed.map_or(0, |at| at.as_millisecond());
            (Reverse((changed_ms.max(hlc_ms(row.stamp.hlc)), row.stamp.hlc)), *key)
        };
        let mut keys = Vec::from_iter(self.lock().rows.iter().map(order));
        keys.sort_unstable();
        let mut found = Vec::new();
        for chunk in keys.chunks(CHUNK) {
            let rows = self.lock();
            let fits = |(_, key): &&(_, TimelineKey)| {
                rows.rows.get(key).is_some_and(|row| {
                    let mut texts = rows.pairs.iter(row.data.parts().0);
                    let receiver = texts.next().map_or("", |(receiver, _)| receiver);
                    wanted(&TimelineCandidate { labels: texts.collect(), receiver, row })
                })
            };
            found.extend(chunk.iter().filter(fits).map(|(_, key)| *key).take(max - found.len()));
            if found.len() == max {
                break;
            }
        }
        found
    }

    /// Visits those whose labels, receiver and events `wanted` accepts. `visit` runs without the
    /// lock.
    pub(in crate::engine) fn each_sketch(
        &self,
        group: Option<u64>,
        wanted: impl Fn(Iter<'_>, &str, &Timeline) -> bool,
        mut visit: impl FnMut(TimelineSketch),
    ) {
        let sketch = |rows: &TimelineRows, key: &TimelineKey| {
            let row = rows.rows.get(key)?;
            let mut labels = rows.pairs.iter(row.data.parts().0);
            let (receiver, _) = labels.next()?;
            let timeline = Some(row.timeline())
                .filter(|timeline| wanted(labels.clone(), receiver, timeline))?;

            Some(TimelineSketch {
                alert: alert_of(key)?,
                group: u64::from_be_bytes(*key.last_chunk()?),
                receiver: receiver.into(),
                name: labels.get("alertname").into(),
                rank: severity_rank(labels.get("severity")),
                environment: ENVIRONMENTS.iter().fold(0, |hash, name| {
                    xxhash_rust::xxh3::xxh3_64_with_seed(labels.get(name).as_bytes(), hash)
                }),
                timeline,
            })
        };

        let is_of_group =
            |key: &TimelineKey| group.is_none_or(|sum| key.ends_with(&sum.to_be_bytes()));
        let keys = Vec::from_iter(self.lock().rows.keys().copied().filter(is_of_group));
        for chunk in keys.chunks(CHUNK / 4) {
            let rows = self.lock();
            let sketches = Vec::from_iter(chunk.iter().filter_map(|key| sketch(&rows, key)));
            drop(rows);
            sketches.into_iter().for_each(&mut visit);
        }
    }

    /// The key of each timeline for whose labels `row_of` has a result, after that result.
    pub(in crate::engine) fn keys_by<T>(
        &self,
        row_of: impl Fn(&Labels) -> Option<T>,
    ) -> Vec<(T, TimelineKey)> {
        let keys = Vec::from_iter(self.lock().rows.keys().copied());
        let labelled = self.copies(keys, |rows, key| {
            let labels = rows.pairs.iter(rows.rows.get(key)?.data.parts().0).skip(1);
            Some((row_of(&labels.collect())?, *key))
        });

        labelled.collect()
    }

    /// The labels of each wanted alert, and when a timeline of the alert was last written.
    pub(in crate::engine) fn labels(
        &self,
        wanted: impl Fn(Fingerprint) -> bool,
    ) -> impl Iterator<Item = (Labels, Timestamp)> {
        let mut keys =
            Vec::from_iter(self.lock().rows.iter().map(|(key, row)| (*key, row.stamp.hlc)));
        keys.retain(|(key, _)| alert_of(key).is_some_and(&wanted));
        keys.sort_unstable_by_key(|(key, hlc)| (alert_of(key), Reverse(*hlc)));
        keys.dedup_by_key(|(key, _)| alert_of(key));

        self.copies(keys.into_iter().map(|(key, _)| key).collect(), |rows, key| {
            let row = rows.rows.get(key)?;
            let labels = rows.pairs.iter(row.data.parts().0).skip(1).collect();
            Some((labels, self.written_at(row)))
        })
    }

    /// A timeline of each alert whose stored events name one of these silences.
    pub(crate) fn silenced_by(&self, ids: &[&str]) -> Vec<TimelineKey> {
        let keys = Vec::from_iter(self.lock().rows.keys().copied());
        let stories = self
            .copies(keys, |rows, key| Some((*key, rows.rows.get(key)?.data.parts().1.to_vec())));
        let names_silence = |(_, story): &(_, Vec<u8>)| {
            let story: TimelineStory = body::decode(&story[..]).unwrap_or_default();
            story.events.iter().any(|event| ids.contains(&&*event.silence))
        };

        let mut keys = Vec::from_iter(stories.filter(names_silence).map(|(key, _)| key));
        keys.sort_unstable_by_key(alert_of);
        keys.dedup_by_key(|key| alert_of(key));
        keys
    }

    /// The finished timelines that were last written before that time, each with the time of that
    /// write. A timeline whose alert is gone may never have got its end.
    pub(in crate::engine) fn finished_before(
        &self,
        before: Timestamp,
        is_gone: impl Fn(Fingerprint) -> bool,
    ) -> Vec<(Timestamp, TimelineKey)> {
        let keys = {
            let rows = self.lock();
            let old = rows.rows.iter().filter(|(_, row)| self.written_at(row) < before);
            Vec::from_iter(old.map(|(key, _)| *key))
        };

        let old = self.copies(keys, |rows, key| {
            let row = rows.rows.get(key)?;
            Some((self.written_at(row), *key, row.timeline().has_ended()))
        });
        let finished =
            old.filter(|(_, key, has_ended)| *has_ended || alert_of(key).is_some_and(&is_gone));
        finished.map(|(at, key, _)| (at, key)).collect()
    }

    /// Evicts a timeline, unless it has been written since `before`.
    pub(in crate::engine) fn evict(
        &self,
        writer: &mut Writer<'_>,
        key: &TimelineKey,
        before: Timestamp,
    ) {
        if self.lock().rows.get(key).is_some_and(|row| self.written_at(row) < before) {
            writer.evict(kind::TIMELINE, key);
        }
    }

    /// Copies from a few rows at a time, so that the caller works without the lock.
    fn copies<T>(
        &self,
        keys: Vec<TimelineKey>,
        copy: impl Fn(&TimelineRows, &TimelineKey) -> Option<T>,
    ) -> impl Iterator<Item = T> {
        (0..keys.len()).step_by(CHUNK).flat_map(move |start| {
            let rows = self.lock();
            Vec::from_iter(keys[start..].iter().take(CHUNK).filter_map(|key| copy(&rows, key)))
        })
    }

    /// Those of one alert.
    #[must_use]
    pub fn of(&self, alert: Fingerprint) -> Vec<AlertTimeline> {
        let rows = self.lock();
        let keys = rows.rows.keys().filter(|key| key.starts_with(&alert.0.to_be_bytes()));
        keys.filter_map(|key| rows.get(key)).collect()
    }

    /// The keys of the timelines of each of these alerts, from one pass over all keys.
    pub(in crate::engine) fn keys_of(
        &self,
        alerts: &[Fingerprint],
    ) -> HashMap<Fingerprint, Vec<TimelineKey>> {
        let mut found = HashMap::from_iter(alerts.iter().map(|alert| (*alert, Vec::new())));

        for key in self.lock().rows.keys() {
            if let Some(keys) = alert_of(key).and_then(|alert| found.get_mut(&alert)) {
                keys.push(*key);
            }
        }
        found
    }

    /// Those of one group, whose sum [`tocsin_core::message_id::group_sum`] gives.
    #[must_use]
    pub fn of_group(&self, sum: u64) -> HashMap<Fingerprint, Timeline> {
        let rows = self.lock();
        let rows = rows.rows.iter().filter(|(key, _)| key.ends_with(&sum.to_be_bytes()));
        rows.filter_map(|(key, row)| Some((alert_of(key)?, row.timeline()))).collect()
    }

    /// The timelines to which a look may add something, or whose records must be renewed.
    /// Members without a timeline get an empty one if `may_start`.
    pub(in crate::engine) fn outdated<T>(
        &self,
        seen: impl Iterator<Item = Seen<T>>,
        now: Timestamp,
        may_start: bool,
    ) -> Vec<(Seen<T>, Timeline, bool)> {
        let rows = self.lock();
        let outdated = |seen: Seen<T>| match rows.rows.get(&seen.key) {
            Some(row) => {
                let is_old = row.is_old(now);
                let may_change = seen.sum != row.sum || seen.is_notified || is_old;
                may_change.then(|| (seen, row.timeline(), is_old))
            }
            None => may_start.then(|| (seen, Timeline::default(), false)),
        };
        seen.filter_map(outdated).collect()
    }

    fn written_at(&self, row: &TimelineRow) -> Timestamp {
        self.evictions.written_at(Evictable::Timelines, row.stamp, row.expires_at_ms)
    }

    fn lock(&self) -> MutexGuard<'_, TimelineRows> {
        self.inner.lock()
    }
}

fn alert_of(key: &TimelineKey) -> Option<Fingerprint> {
    Some(Fingerprint(u64::from_be_bytes(*key.first_chunk()?)))
}

impl TimelineRows {
    fn get(&self, key: &TimelineKey) -> Option<AlertTimeline> {
        let (texts, story) = self.rows.get(key)?.data.parts();
        let mut texts = self.pairs.iter(texts);
        let (receiver, route) = texts.next()?;
        let labels: Labels = texts.clone().collect();
        let story: TimelineStory = body::decode(story).ok()?;
        let in_group = |(place, pair)| story.group.contains(&place).then_some(pair);
        let group_labels: Labels = (0..).zip(texts).filter_map(in_group).collect();
        Some(AlertTimeline {
            labels,
            receiver: receiver.into(),
            group_key: format!("{route}:{group_labels}"),
            group_labels,
            timeline: read(story).ok()?,
        })
    }

    fn release(&mut self, row: Option<TimelineRow>) {
        if let Some(row) = row {
            self.row_bytes -= row.bytes();
            self.pairs.release(row.data.parts().0);
        }
    }
}

impl Table for TimelineTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        let rows = self.lock();
        let row = rows.rows.get(key)?;
        Some((row.stamp, row.expires_at_ms))
    }

    fn put(&self, record: &Record, _local: bool) -> Result<(), Malformed> {
        let key = TimelineKey::try_from(&record.key[..])
            .map_err(|_| Malformed("key is not 16 bytes long".to_owned()))?;
        let mut rest = &record.body[..];
        let labels = body::take_pairs(&mut rest, body::LABELS)?;
        let body: TimelineBody = body::decode(rest)?;
        let sum = read(body::decode(&body.story[..])?)?.sum();
        let Record { stamp, expires_at_ms, .. } = *record;
        let mut rows = self.lock();
        let TimelineRows { rows, pairs, row_bytes } = &mut *rows;
        let texts = std::iter::once((&*body.receiver, &*body.route)).chain(labels);

        // Packing the same texts again would intern the labels that only this alert has.
        let data = match rows.get(&key).map(|row| row.data.parts().0) {
            Some(packed) if pairs.equal(packed, texts.clone()) => Joined::new(packed, &body.story),
            former => {
                let data = Joined::new(&pairs.pack(texts), &body.story);
                pairs.release(former.unwrap_or_default());
                data
            }
        };

        let row = TimelineRow { stamp, sum, expires_at_ms, data };
        *row_bytes += row.bytes();
        *row_bytes -= rows.insert(key, row).map_or(0, |former| former.bytes());
        Ok(())
    }

    fn is_evicted(&self, record: &Record) -> bool {
        let has_ended = || {
            let mut rest = &record.body[..];
            body::take_pairs(&mut rest, body::LABELS)?;
            let body: TimelineBody = body::decode(rest)?;

            read(body::decode(&body.story[..])?).map(|timeline| timeline.has_ended())
        };

        self.evictions.covers(Evictable::Timelines, record) && has_ended().unwrap_or(false)
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        let rows = self.lock();
        let row = rows.rows.get(key)?;
        let (texts, story) = row.data.parts();
        let mut texts = rows.pairs.iter(texts);
        let (receiver, route) = texts.next()?;
        Some(Record {
            kind: kind::TIMELINE,
            key: body::copy(key),
            stamp: row.stamp,
            expires_at_ms: row.expires_at_ms,
            body: TimelineBody::encode_parts(texts, receiver, route, story),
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

pub(in crate::engine) fn events(timeline: &Timeline) -> Vec<TimelineEventBody> {
    let mut before_ms = 0;
    let event = |event: &Event| {
        let at_ms = event.at.as_millisecond();
        let after_ms = at_ms - std::mem::replace(&mut before_ms, at_ms);
        let body = |kind, by: &str| TimelineEventBody {
            after_ms,
            kind,
            by: by.to_owned(),
            ..TimelineEventBody::default()
        };
        match &event.kind {
            EventKind::Fired => body(0, ""),
            EventKind::Ended(cause) => {
                let cause = match cause {
                    EndCause::Unknown => 0,
                    EndCause::Resolved => 1,
                    EndCause::Expired => 2,
                    EndCause::Missed => 3,
                };
                TimelineEventBody { cause, ..body(1, "") }
            }
            EventKind::Muted(MutedBy::Silence { id, by, until, comment, is_acknowledgement }) => {
                TimelineEventBody {
                    until_ms: until.as_millisecond(),
                    comment: comment.as_ref().to_owned(),
                    silence: id.as_ref().to_owned(),
                    is_acknowledgement: *is_acknowledgement,
                    ..body(2, by)
                }
            }
            EventKind::Muted(MutedBy::During(names)) => body(3, names),
            EventKind::Muted(MutedBy::Outside(names)) => body(4, names),
            EventKind::Muted(MutedBy::Inhibition(alert)) => body(5, alert),
            EventKind::Unmuted { by } => body(6, by),
            EventKind::Notified(message) => {
                TimelineEventBody { after_ms, ..TimelineEventBody::of_message(message) }
            }
        }
    };
    timeline.events().iter().map(event).collect()
}

pub(in crate::engine) fn days(timeline: &Timeline) -> Vec<DayBody> {
    let body = |(day, Tally { fired, firing, notified, taken }): &(i64, Tally)| DayBody {
        day: i32::try_from(*day).unwrap_or_default(),
        fired: *fired,
        firing_ms: u64::try_from(firing.as_millis()).unwrap_or(u64::MAX),
        notified: *notified,
        taken: *taken,
    };
    timeline.days().0.iter().map(body).collect()
}

/// Reads a timeline. Events that only newer versions know are left out.
/// # Errors
/// [`Malformed`] when a time is out of range.
fn read(story: TimelineStory) -> Result<Timeline, Malformed> {
    let moment =
        |ms| Timestamp::from_millisecond(ms).map_err(|error| Malformed(format!("event: {error}")));
    let (mut at_ms, mut events) = (0_i64, Vec::with_capacity(story.events.len()));
    for body in story.events {
        at_ms = at_ms.saturating_add(body.after_ms);
        let kind = match body.kind {
            0 => EventKind::Fired,
            1 => EventKind::Ended(match body.cause {
                1 => EndCause::Resolved,
                2 => EndCause::Expired,
                3 => EndCause::Missed,
                _ => EndCause::Unknown,
            }),
            2 => EventKind::Muted(MutedBy::Silence {
                id: body.silence.into(),
                by: body.by.into(),
                until: moment(body.until_ms)?,
                comment: body.comment.into(),
                is_acknowledgement: body.is_acknowledgement,
            }),
            3 => EventKind::Muted(MutedBy::During(body.by.into())),
            4 => EventKind::Muted(MutedBy::Outside(body.by.into())),
            5 => EventKind::Muted(MutedBy::Inhibition(body.by.into())),
            6 => EventKind::Unmuted { by: body.by.into() },
            7 | 8 => EventKind::Notified(body.message()),
            _ => continue,
        };
        events.push(Event { at: moment(at_ms)?, kind });
    }
    let day = |DayBody { day, fired, firing_ms, notified, taken }| {
        (day.into(), Tally { fired, firing: Duration::from_millis(firing_ms), notified, taken })
    };

    let mut timeline =
        Timeline::new(events, story.dropped, Days(story.days.into_iter().map(day).collect()))
            .with_thinned(story.thinned);
    timeline.set_summary(&story.summary);
    timeline.set_quoted(story.quoted);
    Ok(timeline)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use prost::Message;

    use super::*;
    use crate::engine::tables::Tables;

    fn record(alert: u64, labels: &[&str], events: Vec<TimelineEventBody>) -> Record {
        let story =
            TimelineStory { group: vec![0], events, dropped: 3, ..TimelineStory::default() }
                .encode_to_vec();
        let mut body = body::tests::texts(labels, &[]);
        let (receiver, route) = ("hook".to_owned(), "{}".to_owned());
        body.extend(TimelineBody { receiver, route, story }.encode_to_vec());
        let body = body.into();
        let key = [alert.to_be_bytes(), [7; 8]].concat().into();
        let stamp = Stamp { rank: 1, hlc: 2, node: 3 };
        Record { kind: kind::TIMELINE, key, stamp, expires_at_ms: 4, body }
    }

    fn event(kind: u32) -> TimelineEventBody {
        TimelineEventBody {
            after_ms: 1000,
            kind,
            by: "slack".to_owned(),
            ..TimelineEventBody::default()
        }
    }

    #[test]
    fn a_record_comes_back_as_it_was_with_events_of_newer_versions() {
        let table = Tables::default().timelines;
        let record = record(1, &["alertname", "Down", "team", "db"], vec![event(0), event(99)]);
        table.put(&record, false).unwrap();
        assert_eq!(table.read(&record.key), Some(record.clone()));
        let timeline = table.of(Fingerprint(1)).pop().unwrap();
        assert_eq!(timeline.group_key, r#"{}:{alertname="Down"}"#);
        assert_eq!(timeline.labels, Labels::from([("alertname", "Down"), ("team", "db")]));
        assert_eq!((&*timeline.receiver, timeline.timeline.events().len()), ("hook", 1));
        table.remove(&record.key);
        assert_eq!((table.len(), table.read(&record.key)), (0, None));
    }

    #[test]
    fn an_alert_in_two_groups_is_found_once() {
        let table = Tables::default().timelines;
        for alert in 0..1500_u64 {
            let silence = if alert == 7 { "mine" } else { "other" }.to_owned();
            let muted = TimelineEventBody { silence, comment: "mine".to_owned(), ..event(2) };
            let first = record(alert, &["alertname", "Down"], vec![event(0), muted]);
            let key = timeline_key(Fingerprint(alert), 1).to_vec().into();

            table.put(&first, false).unwrap();
            table.put(&Record { key, ..first }, false).unwrap();
        }

        let down = Labels::from([("alertname", "Down")]);
        assert_eq!(table.labels(|alert| alert.0 > 0).filter(|one| one.0 == down).count(), 1499);

        let muted = table.silenced_by(&["mine"]);
        assert_eq!(Vec::from_iter(muted.iter().filter_map(alert_of)), [Fingerprint(7)]);
    }

    #[test]
    fn rewriting_a_timeline_interns_nothing() {
        let table = Tables::default().timelines;
        let first = record(1, &["pod", "checkout-7d9f"], vec![event(0)]);
        table.put(&first, true).unwrap();
        let bytes = table.lock().pairs.bytes();

        let second = record(1, &["pod", "checkout-7d9f"], vec![event(0), event(1)]);
        table.put(&second, true).unwrap();

        assert_eq!(table.lock().pairs.bytes(), bytes);
        assert_eq!(table.read(&second.key), Some(second));
    }

    #[test]
    fn malformed_records_are_refused() {
        let table = Tables::default().timelines;
        let good = || record(1, &["alertname", "Down"], vec![event(0)]);
        let late = TimelineEventBody { after_ms: i64::MAX, ..event(0) };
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
