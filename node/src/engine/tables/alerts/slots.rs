//! The packed storage of the alerts: slots in chunks, found by fingerprint, with what is indexed beside them. Knows
//! neither lock nor clock.

use std::collections::{BTreeSet, VecDeque};
use std::hash::BuildHasher;
use std::hint::black_box;
use std::iter::once;

use hashbrown::{DefaultHashBuilder, HashTable};
use jiff::Timestamp;
use tocsin_cluster::{Record, Stamp, kind};
use tocsin_core::alert::{NameLimit, Times};
use tocsin_core::inhibit::Inhibitor;
use tocsin_core::label::Fingerprint;
use tocsin_core::missed_outage::Stage;
use tocsin_core::replicas::Replicas;

use super::quotas::AlertQuotas;
use super::slot::{AlertRef, CHANGED, GROUPED, LIVE, SETTLED, Slot};
use crate::engine::tables::alert_body::AlertParts;
use crate::engine::tables::body::{self, PairRef};
use crate::engine::tables::joined::Joined;
use crate::engine::tables::pairs::PairInterner;

/// Slots of a chunk: as many are read under one lock.
const CHUNK: usize = 1024;
/// See [`AlertSlots::get_all`].
const FETCHED_TOGETHER: usize = 16;

/// What has become of an alert that was put into its groups.
#[derive(Default)]
pub(in crate::engine) struct Placement {
    /// How many groups did not hold the alert before.
    pub(in crate::engine) new_groups: u16,
    /// The memory of the alert with its part of the groups; `None` keeps its charge.
    pub(in crate::engine) bytes: Option<usize>,
}

/// All slots.
///
/// A slot outlives its record as long as a group holds the alert: its end is still to be notified.
pub(super) struct AlertSlots {
    /// Places by fingerprint.
    index: HashTable<u32>,
    hasher: DefaultHashBuilder,
    /// A full chunk is followed by another one, so that no slot ever moves.
    chunks: Vec<Vec<Slot>>,
    free: Vec<u32>,
    pub(super) pairs: PairInterner,
    pub(super) inhibitor: Inhibitor,
    /// That of new rules, until it has been told of all alerts. It hears of changes, too.
    pub(super) next_inhibitor: Option<Inhibitor>,
    pub(super) limit: NameLimit,
    pub(super) quotas: AlertQuotas,
    pub(super) replicas: Replicas,
    /// Places of the alerts to be put into groups, oldest first.
    changed: VecDeque<u32>,
    /// Alerts whose records have expired, until [`AlertSlots::take_expired`].
    expired: Vec<Fingerprint>,
    /// Alerts whose missed outage waits for a verdict, by the time at which that is due.
    pub(super) missed_outages: BTreeSet<(Timestamp, Fingerprint)>,
    /// How many records there are.
    records: usize,
    version: u64,
}

impl AlertSlots {
    pub(super) fn new() -> Self {
        Self {
            index: HashTable::new(),
            hasher: DefaultHashBuilder::default(),
            chunks: Vec::new(),
            free: Vec::new(),
            pairs: PairInterner::new(),
            inhibitor: Inhibitor::default(),
            next_inhibitor: None,
            limit: NameLimit::default(),
            quotas: AlertQuotas::default(),
            replicas: Replicas::default(),
            changed: VecDeque::new(),
            expired: Vec::new(),
            missed_outages: BTreeSet::new(),
            records: 0,
            version: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.records
    }

    /// See [`super::AlertTable::version`].
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// An alert, also one that only a group still holds.
    pub(super) fn get(&self, alert: Fingerprint) -> Option<AlertRef<'_>> {
        Some(self.view(self.find(alert)?))
    }

    /// As [`AlertSlots::get`], in the order given. In a large table each alert is several misses of the processor's cache: a few alerts are
    /// fetched together, so that it waits for them once.
    pub(super) fn get_all(&self, alerts: &[Fingerprint]) -> impl Iterator<Item = AlertRef<'_>> {
        alerts.chunks(FETCHED_TOGETHER).flat_map(|few| {
            // Each step needs what the one before has fetched: the index, the slot, its texts.
            let likely = |alert| self.index.iter_hash(self.hasher.hash_one(alert)).next();
            let places: [_; FETCHED_TOGETHER] = std::array::from_fn(|at| likely(few.get(at)?));
            let slots = places.map(|place| Some(self.slot(*place?)));
            for slot in slots.iter().flatten() {
                black_box((slot.fingerprint, slot.flags));
            }
            for slot in slots.iter().flatten() {
                black_box(slot.texts.ends());
            }
            few.iter().filter_map(|alert| self.get(*alert))
        })
    }

    /// The alerts that have a record.
    pub(super) fn live(&self) -> impl Iterator<Item = AlertRef<'_>> {
        let slots = self.chunks.iter().flatten().filter(|slot| slot.is_live());
        slots.map(|slot| AlertRef { slot, table: self })
    }

    /// Reads the alerts of a chunk that have a record and all of these labels; answers whether the chunk exists.
    pub(super) fn read_chunk(
        &self,
        chunk: usize,
        labels: &[(&str, &str)],
        read: &mut dyn FnMut(AlertRef<'_>),
    ) -> bool {
        let Some(slots) = self.chunks.get(chunk) else { return false };
        let probes = labels.iter().map(|(name, value)| self.pairs.probe(name, value));
        let probes: Vec<_> = probes.collect();
        let has = |slot: &&Slot| probes.iter().all(|probe| probe.is_in(slot.labels()));
        for slot in slots.iter().filter(|slot| slot.is_live()).filter(has) {
            read(AlertRef { slot, table: self });
        }
        true
    }

    /// Tells the next inhibitor of the alerts of a chunk. After the last chunk it takes effect, and the former one is answered.
    pub(super) fn fill_next_inhibitor(&mut self, chunk: usize) -> Option<Inhibitor> {
        let mut next = self.next_inhibitor.take().expect("rules are set by one thread");
        let mut add =
            |alert: AlertRef<'_>| next.update(alert.fingerprint(), &alert, &alert.times());
        if !self.read_chunk(chunk, &[], &mut add) {
            return Some(std::mem::replace(&mut self.inhibitor, next));
        }
        self.next_inhibitor = Some(next);
        None
    }

    pub(super) fn stamp(&self, alert: Fingerprint) -> Option<(Stamp, i64)> {
        let slot = self.slot(self.find_live(alert)?);
        Some((slot.stamp, slot.expires_at_ms))
    }

    pub(super) fn record(&self, alert: Fingerprint) -> Option<Record> {
        Some(self.record_of(self.slot(self.find_live(alert)?)))
    }

    /// Records of the alerts that only a group still holds.
    pub(super) fn expired_in_groups(&self) -> Vec<Record> {
        let slots = self.chunks.iter().flatten().filter(|slot| slot.used && !slot.is_live());
        slots.map(|slot| self.record_of(slot)).collect()
    }

    /// Stores an alert; answers whether that only prolongs it. If not, it is on the list of changed ones.
    pub(super) fn store<'a>(
        &mut self,
        alert: Fingerprint,
        record: &Record,
        content: AlertParts<'a, impl Iterator<Item = PairRef<'a>> + Clone>,
    ) -> bool {
        let AlertParts { labels, annotations, generator_url, times } = content;
        let url = (!generator_url.is_empty()).then_some(("", generator_url));
        let rest = url.into_iter().chain(annotations);
        let known = self.find(alert);
        let place = known.unwrap_or_else(|| {
            let texts = Joined::new(&self.pairs.pack(labels), &self.pairs.pack(rest.clone()));
            self.allocate(Slot::new(alert, texts))
        });
        let slot = &mut self.chunks[place as usize / CHUNK][place as usize % CHUNK];
        let same_texts = known.is_none() || self.pairs.equal(slot.rest(), rest.clone());
        if !same_texts {
            if let Some(("", former_url)) = self.pairs.iter(slot.rest()).next() {
                self.replicas.note(former_url, generator_url);
            }

            let texts = Joined::new(slot.labels(), &self.pairs.pack(rest));
            self.pairs.release(slot.rest());
            slot.texts = texts;
        }
        self.store_times(place, record, &times, same_texts)
    }

    /// As [`AlertSlots::store`], if the alert is here with the texts of the record. `read_times` gets the rest of its body.
    pub(super) fn store_known(
        &mut self,
        alert: Fingerprint,
        record: &Record,
        read_times: impl FnOnce(&[u8]) -> Option<Times>,
    ) -> Option<bool> {
        let place = self.find(alert)?;
        let times = read_times(self.view(place).parts().strip_texts(&record.body)?)?;
        Some(self.store_times(place, record, &times, true))
    }

    fn store_times(
        &mut self,
        place: u32,
        record: &Record,
        times: &Times,
        same_texts: bool,
    ) -> bool {
        if !same_texts || !self.slot(place).is_live() {
            // The charge is corrected when the alert joins its groups.
            self.charge_at_least(place, self.view(place).size().stored_bytes());
        }

        let slot = &mut self.chunks[place as usize / CHUNK][place as usize % CHUNK];
        let only_prolonged =
            same_texts && (slot.is_prolonged_by(times) || slot.is_same_post(times));
        self.records += usize::from(!slot.is_live());
        slot.stamp = record.stamp;
        slot.expires_at_ms = record.expires_at_ms;
        slot.set(times);
        if slot.missed_outage().is_some_and(|outage| outage.stage == Stage::Confirmed) {
            self.missed_outages.insert((Timestamp::MIN, slot.fingerprint));
        }
        self.version += u64::from(!only_prolonged);
        if !only_prolonged && slot.flags & CHANGED == 0 {
            slot.flags |= CHANGED;
            self.changed.push_back(place);
        }
        let labels = self.pairs.iter(slot.labels());
        for inhibitor in once(&mut self.inhibitor).chain(&mut self.next_inhibitor) {
            inhibitor.update(slot.fingerprint, &labels, times);
        }
        self.limit.track(&labels, slot.fingerprint, times.ends_at);
        only_prolonged
    }

    /// See [`super::AlertTable::reserve`].
    pub(super) fn reserve(&mut self, alert: Fingerprint, bytes: usize) {
        let place = self.find_live(alert);
        if let Some(place) = place.filter(|place| self.slot(*place).flags & CHANGED != 0) {
            self.charge_at_least(place, bytes);
        }
    }

    fn charge_at_least(&mut self, place: u32, bytes: usize) {
        self.charge(place, bytes.max(self.slot(place).charged_bytes as usize));
    }

    fn charge(&mut self, place: u32, bytes: usize) {
        let slot = &mut self.chunks[place as usize / CHUNK][place as usize % CHUNK];
        let before = slot.charged_bytes as usize;

        slot.charged_bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.quotas.resize(&self.pairs.iter(slot.labels()), before, slot.charged_bytes as usize);
    }

    /// Removes the record. The slot stays as long as a group holds the alert.
    pub(super) fn remove(&mut self, alert: Fingerprint) {
        let Some(place) = self.find_live(alert) else { return };
        self.charge(place, 0);
        self.records -= 1;
        self.version += 1;
        self.inhibitors().for_each(|inhibitor| inhibitor.remove(alert));
        self.expired.push(alert);
        self.slot_mut(place).flags &= !LIVE;
        self.free_unused(place);
    }

    /// See [`super::AlertTable::take_expired`].
    pub(super) fn take_expired(&mut self, now: Timestamp) -> Vec<Fingerprint> {
        self.limit.sweep(now);
        std::mem::take(&mut self.expired)
    }

    pub(super) fn changed_len(&self) -> usize {
        self.changed.len()
    }

    /// See [`super::AlertTable::take_changed`].
    pub(super) fn take_changed(
        &mut self,
        max: usize,
        mut join: impl FnMut(&AlertRef<'_>) -> Placement,
    ) {
        for _ in 0..max {
            let Some(place) = self.changed.pop_front() else { return };
            self.slot_mut(place).flags &= !CHANGED;
            if self.slot(place).is_live() {
                self.join(place, &mut join);
            }
            self.free_unused(place);
        }
    }

    /// Forgets which alerts groups hold, and answers how many chunks there are.
    pub(super) fn forget_groups(&mut self) -> usize {
        self.changed.clear();
        for slot in self.chunks.iter_mut().flatten() {
            slot.flags &= !(CHANGED | GROUPED);
            slot.holders = 0;
        }
        self.chunks.len()
    }

    /// Puts the alerts of a chunk into groups. If no group takes an alert, its end is settled, and it is freed if its
    /// record has expired.
    pub(super) fn regroup_chunk(
        &mut self,
        chunk: usize,
        join: &mut dyn FnMut(&AlertRef<'_>) -> Placement,
    ) {
        for place in (chunk * CHUNK..).take(self.chunks[chunk].len()) {
            let place = u32::try_from(place).unwrap_or(u32::MAX);
            if self.slot(place).used {
                self.join(place, join);
                if self.slot(place).holders == 0 {
                    self.settle(place);
                }
                self.free_unused(place);
            }
        }
    }

    /// See [`super::AlertTable::rejoin`].
    pub(super) fn rejoin(&mut self, alert: Fingerprint) {
        if let Some(place) = self.find_live(alert).filter(|at| self.slot(*at).flags & CHANGED == 0)
        {
            self.slot_mut(place).flags |= CHANGED;
            self.changed.push_back(place);
        }
    }

    /// See [`super::AlertTable::hold`].
    pub(super) fn hold(&mut self, alert: Fingerprint) {
        if let Some(place) = self.find(alert) {
            let slot = self.slot_mut(place);
            slot.holders = slot.holders.saturating_add(1);
        }
    }

    /// See [`super::AlertTable::ungroup`].
    pub(super) fn ungroup(&mut self, alert: Fingerprint, ends_at: Option<Timestamp>) -> bool {
        let Some(place) = self.find(alert) else { return true };
        let slot = self.slot_mut(place);
        if ends_at.is_some_and(|ends_at| slot.times().ends_at != ends_at) {
            return false;
        }
        slot.holders = slot.holders.saturating_sub(1);
        slot.flags &= !GROUPED;
        if ends_at.is_some() {
            self.settle(place);
        }
        self.refund_group(place);
        self.free_unused(place);
        true
    }

    /// Returns the charge for a group that the alert has left; its groups count equally.
    fn refund_group(&mut self, place: u32) {
        // A changed alert is charged anew when it joins its groups.
        let slot = self.slot(place);
        if !slot.is_live() || slot.flags & CHANGED != 0 {
            return;
        }

        let charged = slot.charged_bytes as usize;
        let for_groups = charged.saturating_sub(self.view(place).size().stored_bytes());
        self.charge(place, charged - for_groups / (usize::from(slot.holders) + 1));
    }

    /// Settles the ends of those alerts for which `is_settled` says so.
    pub(super) fn settle_ends(
        &mut self,
        alerts: &[Fingerprint],
        mut is_settled: impl FnMut(&AlertRef<'_>) -> bool,
    ) {
        for alert in alerts {
            if let Some(place) = self.find(*alert)
                && is_settled(&self.view(place))
            {
                self.settle(place);
            }
        }
    }

    pub(super) fn limit_received_at(&mut self, latest: Timestamp) {
        self.chunks.iter_mut().flatten().for_each(|slot| slot.limit_received_at(latest));
    }

    fn settle(&mut self, place: u32) {
        let slot = self.slot_mut(place);
        slot.flags |= SETTLED;
        let alert = slot.fingerprint;
        self.inhibitors().for_each(|inhibitor| inhibitor.settle(alert));
    }

    fn inhibitors(&mut self) -> impl Iterator<Item = &mut Inhibitor> {
        once(&mut self.inhibitor).chain(&mut self.next_inhibitor)
    }

    fn slot(&self, place: u32) -> &Slot {
        &self.chunks[place as usize / CHUNK][place as usize % CHUNK]
    }

    fn slot_mut(&mut self, place: u32) -> &mut Slot {
        &mut self.chunks[place as usize / CHUNK][place as usize % CHUNK]
    }

    fn view(&self, place: u32) -> AlertRef<'_> {
        AlertRef { slot: self.slot(place), table: self }
    }

    fn record_of(&self, slot: &Slot) -> Record {
        Record {
            kind: kind::ALERT,
            key: body::copy(&slot.fingerprint.0.to_be_bytes()),
            stamp: slot.stamp,
            expires_at_ms: slot.expires_at_ms,
            body: AlertRef { slot, table: self }.parts().encode(),
        }
    }

    fn find(&self, alert: Fingerprint) -> Option<u32> {
        let hash = self.hasher.hash_one(alert);
        self.index.find(hash, |&place| self.slot(place).fingerprint == alert).copied()
    }

    fn find_live(&self, alert: Fingerprint) -> Option<u32> {
        self.find(alert).filter(|&place| self.slot(place).is_live())
    }

    fn join(&mut self, place: u32, join: &mut dyn FnMut(&AlertRef<'_>) -> Placement) {
        let Placement { new_groups, bytes } = join(&self.view(place));
        if let Some(bytes) = bytes.filter(|_| self.slot(place).is_live()) {
            self.charge(place, bytes);
        }

        let slot = self.slot_mut(place);
        slot.holders = slot.holders.saturating_add(new_groups);
        // An alert that no group took has been notified as resolved: when it fires again, it must be listed as changed.
        if slot.holders != 0 {
            slot.flags |= GROUPED;
        }
    }

    fn allocate(&mut self, slot: Slot) -> u32 {
        let hash = self.hasher.hash_one(slot.fingerprint);
        let place = match self.free.pop() {
            Some(place) => {
                *self.slot_mut(place) = slot;
                place
            }
            None => self.append(slot),
        };
        let (chunks, hasher) = (&self.chunks, &self.hasher);
        self.index.insert_unique(hash, place, |&other| {
            hasher.hash_one(chunks[other as usize / CHUNK][other as usize % CHUNK].fingerprint)
        });
        place
    }

    fn append(&mut self, slot: Slot) -> u32 {
        if self.chunks.last().is_none_or(|chunk| chunk.len() == CHUNK) {
            self.chunks.push(Vec::with_capacity(CHUNK));
        }
        let chunk = self.chunks.len() - 1;
        self.chunks[chunk].push(slot);
        let place = chunk * CHUNK + self.chunks[chunk].len() - 1;
        u32::try_from(place).expect("fewer than 2^32 alerts fit in memory")
    }

    /// Frees the slot if there is no record, and neither a group nor the list of changed ones holds the alert.
    fn free_unused(&mut self, place: u32) {
        let slot = self.slot(place);
        if slot.is_live() || slot.holders != 0 || slot.flags & CHANGED != 0 {
            return;
        }
        let hash = self.hasher.hash_one(self.slot(place).fingerprint);
        if let Ok(found) = self.index.find_entry(hash, |&other| other == place) {
            found.remove();
        }
        let gone = std::mem::replace(self.slot_mut(place), Slot::free());
        self.pairs.release(gone.labels());
        self.pairs.release(gone.rest());
        self.free.push(place);
    }
}
