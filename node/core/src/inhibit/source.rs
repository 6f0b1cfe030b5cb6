//! The sources of inhibition rules, found by the values of the labels that must be equal.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasherDefault, Hasher};

use jiff::Timestamp;

use crate::alert::Times;
use crate::label::Fingerprint;
use crate::resolution::{self, IngestCoverage};
use crate::time::Nanos;

/// The bucket of a source: a rule and the values of its `equal` labels.
pub(super) struct BucketKey {
    pub(super) rule: usize,
    pub(super) hash: u64,
    pub(super) values: Box<[u8]>,
    /// The alert is a target of the rule too.
    pub(super) two_sided: bool,
}

#[derive(Debug, Default)]
pub(super) struct Sources {
    alerts: HashMap<Fingerprint, Source>,
    /// For each rule: the buckets with that hash.
    rules: Vec<HashMap<u64, Vec<BucketId>, BuildHasherDefault<Identity>>>,
    buckets: Vec<Bucket>,
    free: Vec<BucketId>,
    /// The sources of all buckets, by whether they are two-sided, and then by whether their end may be held back.
    by_end: [[BTreeSet<(BucketId, SourceEnd)>; 2]; 2],
}

/// The sources that may inhibit one target.
#[derive(Clone, Copy)]
pub(super) struct Eligible {
    id: BucketId,
    /// How many sides of [`Sources::by_end`] count.
    sides: usize,
}

type BucketId = usize;

/// The greatest is the source that ends last; among equals, the one with the smallest fingerprint.
type SourceEnd = (Nanos, Reverse<Fingerprint>);

#[derive(Debug)]
struct Source {
    times: Times,
    /// Each with whether the alert is a target of its rule too.
    buckets: Box<[(BucketId, bool)]>,
}

/// The sources of one rule that have the same values.
#[derive(Debug)]
struct Bucket {
    rule: usize,
    hash: u64,
    values: Box<[u8]>,
    sources: usize,
}

impl Sources {
    pub(super) fn new(rules: usize) -> Self {
        Self { rules: (0..rules).map(|_| HashMap::default()).collect(), ..Self::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.alerts.len()
    }

    /// Gives a known source new times; false when it is unknown.
    pub(super) fn update(&mut self, fingerprint: Fingerprint, times: &Times) -> bool {
        self.change(fingerprint, |known| *known = *times)
    }

    pub(super) fn settle(&mut self, fingerprint: Fingerprint) {
        self.change(fingerprint, |times| times.settled = true);
    }

    fn change(&mut self, fingerprint: Fingerprint, change: impl FnOnce(&mut Times)) -> bool {
        let Some(source) = self.alerts.get_mut(&fingerprint) else { return false };
        for (side, hold, place) in source.places(fingerprint) {
            self.by_end[side][hold].remove(&place);
        }
        change(&mut source.times);
        for (side, hold, place) in source.places(fingerprint) {
            self.by_end[side][hold].insert(place);
        }
        true
    }

    /// Adds an alert, unless it is no source of any rule.
    pub(super) fn insert(&mut self, fingerprint: Fingerprint, times: &Times, keys: Vec<BucketKey>) {
        if keys.is_empty() {
            return;
        }
        let buckets = keys.into_iter().map(|key| (key.two_sided, self.bucket(key)));
        let buckets = buckets.map(|(two_sided, id)| (id, two_sided)).collect();
        let source = Source { times: *times, buckets };
        for (side, hold, place) in source.places(fingerprint) {
            self.by_end[side][hold].insert(place);
            self.buckets[place.0].sources += 1;
        }
        self.alerts.insert(fingerprint, source);
    }

    pub(super) fn remove(&mut self, fingerprint: Fingerprint) {
        let Some(source) = self.alerts.remove(&fingerprint) else { return };
        for (side, hold, place) in source.places(fingerprint) {
            self.by_end[side][hold].remove(&place);
            self.buckets[place.0].sources -= 1;
            if self.buckets[place.0].sources == 0 {
                self.drop_bucket(place.0);
            }
        }
    }

    /// The buckets of the rule with that hash.
    pub(super) fn with_hash(&self, rule: usize, hash: u64) -> &[BucketId] {
        self.rules.get(rule).and_then(|rule| rule.get(&hash)).map_or(&[], Vec::as_slice)
    }

    /// Of the found buckets, the one with these values.
    pub(super) fn eligible(
        &self,
        found: &[BucketId],
        values: &[u8],
        target_is_two_sided: bool,
    ) -> Option<Eligible> {
        let id = *found.iter().find(|id| *self.buckets[**id].values == *values)?;

        Some(Eligible { id, sides: if target_is_two_sided { 1 } else { 2 } })
    }

    /// A source whose own start and end enclose that time. A source that has flapped has lost the
    /// starts of its earlier outages, so only its end counts.
    pub(super) fn fired_at(&self, eligible: Eligible, at: Timestamp) -> Option<Fingerprint> {
        let has_started = |source: &Fingerprint| {
            let times = self.alerts.get(source).map(|source| source.times);

            times.is_some_and(|Times { starts_at, continuity, .. }| {
                starts_at <= at || continuity.since.is_some_and(|since| since < starts_at)
            })
        };

        self.by_end[..eligible.sides].iter().flatten().find_map(|set| {
            let sources = latest_first(set, eligible.id).take_while(|(end, _)| at <= end.get());
            sources.map(|(_, Reverse(source))| source).find(has_started)
        })
    }

    /// The firing source that ends last.
    pub(super) fn firing(
        &self,
        Eligible { id, sides }: Eligible,
        now: Timestamp,
        coverage: &IngestCoverage,
    ) -> Option<Fingerprint> {
        let sides = &self.by_end[..sides];
        let last = sides.iter().flatten().filter_map(|set| latest_first(set, id).next()).max()?;
        if now < last.0.get() {
            return Some(last.1.0);
        }

        coverage.ingest_gap?;
        let fires = |times: &Times| resolution::inhibits_while_held(times, coverage, now);
        let held = sides.iter().filter_map(|[_, may_be_held]| {
            let sources = latest_first(may_be_held, id);
            let sources = sources.filter_map(|end| Some((end, self.alerts.get(&end.1.0)?.times)));
            // An earlier end is held back for longer only by an earlier post.
            let may_fire = |times: Times| fires(&Times { updated_at: Timestamp::MIN, ..times });
            sources.take_while(|(_, times)| may_fire(*times)).find(|(_, times)| fires(times))
        });
        held.map(|(end, _)| end).max().map(|(_, Reverse(source))| source)
    }

    fn bucket(&mut self, key: BucketKey) -> BucketId {
        let BucketKey { rule, hash, values, .. } = key;
        let found = self.rules[rule].entry(hash).or_default();
        if let Some(&id) = found.iter().find(|id| self.buckets[**id].values == values) {
            return id;
        }
        let bucket = Bucket { rule, hash, values, sources: 0 };
        let id = match self.free.pop() {
            Some(id) => {
                self.buckets[id] = bucket;
                id
            }
            None => {
                self.buckets.push(bucket);
                self.buckets.len() - 1
            }
        };
        found.push(id);
        id
    }

    fn drop_bucket(&mut self, id: BucketId) {
        let Bucket { rule, hash, .. } = self.buckets[id];
        if let Some(found) = self.rules[rule].get_mut(&hash) {
            found.retain(|other| *other != id);
            if found.is_empty() {
                self.rules[rule].remove(&hash);
            }
        }
        self.free.push(id);
    }
}

impl Source {
    /// Where it stands in [`Sources::by_end`].
    fn places(
        &self,
        fingerprint: Fingerprint,
    ) -> impl Iterator<Item = (usize, usize, (BucketId, SourceEnd))> {
        let (hold, end) = (
            usize::from(resolution::may_be_held(&self.times)),
            (self.times.ends_at.into(), Reverse(fingerprint)),
        );
        self.buckets.iter().map(move |&(id, two_sided)| (usize::from(two_sided), hold, (id, end)))
    }
}

fn latest_first(
    sources: &BTreeSet<(BucketId, SourceEnd)>,
    bucket: BucketId,
) -> impl Iterator<Item = SourceEnd> {
    let before = sources.range(..=(bucket, (Nanos::LAST, Reverse(Fingerprint(0))))).rev();
    before.map_while(move |&(id, end)| (id == bucket).then_some(end))
}

/// For keys that are hashes already.
#[derive(Debug, Default)]
struct Identity(u64);

impl Hasher for Identity {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.iter().fold(self.0, |hash, byte| hash.rotate_left(8) ^ u64::from(*byte));
    }

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}
