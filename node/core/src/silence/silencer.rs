//! Finds the silences that match an alert, with an index over their matchers and a cache of the matches of each alert.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hashbrown::HashMap;
use jiff::Timestamp;

use super::index::{IndexKey, ListId, MatcherIndex};
use super::{Silence, State};
use crate::label::{Fingerprint, Lookup};

/// Up to this many silences that are newer than the cached matches of an alert are tried one by one.
const TRIED_SINGLY_MAX: usize = 16;

/// The stored silences, and a cache of those that match each alert that has a candidate in the index.
#[derive(Debug, Default)]
pub struct Silencer {
    by_id: HashMap<Box<str>, Slot>,
    slots: Vec<Option<Indexed>>,
    free: Vec<Slot>,
    index: MatcherIndex,
    lists: Vec<Slot>,
    free_lists: Vec<ListId>,
    /// The slots by the version that added their silences.
    arrivals: BTreeMap<u64, Slot>,
    /// Rises with each added or removed silence.
    version: u64,
    cache: HashMap<Fingerprint, Matches>,
    /// The acknowledgements by their alerts.
    acknowledged: BTreeSet<(Fingerprint, Slot)>,
}

type Slot = u32;

#[derive(Debug)]
struct Indexed {
    silence: Arc<Silence>,
    /// The version that added it. The cache refers to both, because slots are used again.
    version: u64,
    keys: Vec<(ListId, IndexKey)>,
}

/// The silences up to a version that match an alert, whatever their state.
#[derive(Debug)]
struct Matches {
    version: u64,
    matching: Box<[(u64, Slot)]>,
}

impl Silencer {
    /// Adds a silence. One of the same identity, whose matchers are the same, takes new times and texts.
    pub fn put(&mut self, silence: Arc<Silence>) {
        let known = self
            .by_id
            .get(&silence.id)
            .and_then(|slot| self.slots.get_mut(*slot as usize)?.as_mut());
        if let Some(indexed) = known {
            if indexed.silence.matcher_sets == silence.matcher_sets
                && indexed.silence.is_acknowledgement() == silence.is_acknowledgement()
            {
                indexed.silence = silence;
                return;
            }
            self.remove(&silence.id);
        }
        self.version += 1;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            Slot::try_from(self.slots.len() - 1).unwrap_or(Slot::MAX)
        });
        let keys = silence.matcher_sets.iter().map(|set| {
            let list = self.free_lists.pop().unwrap_or_else(|| {
                self.lists.push(slot);
                ListId::try_from(self.lists.len() - 1).unwrap_or(ListId::MAX)
            });
            self.lists[list as usize] = slot;
            (list, self.index.insert(list, set))
        });
        let keys = keys.collect();
        self.by_id.insert(silence.id.clone(), slot);
        self.acknowledged.extend(silence.acknowledged_alert().map(|alert| (alert, slot)));
        self.arrivals.insert(self.version, slot);
        self.slots[slot as usize] = Some(Indexed { silence, version: self.version, keys });
    }

    /// Removes a silence.
    pub fn remove(&mut self, id: &str) {
        let Some(slot) = self.by_id.remove(id) else { return };
        let Some(indexed) = self.slots[slot as usize].take() else { return };
        for (list, key) in &indexed.keys {
            self.index.remove(*list, key);
            self.free_lists.push(*list);
        }
        if let Some(alert) = indexed.silence.acknowledged_alert() {
            self.acknowledged.remove(&(alert, slot));
        }
        self.arrivals.remove(&indexed.version);
        self.free.push(slot);

        // Each alert's next lookup drops the silence from the cache.
        self.version += 1;
    }

    /// Removes an alert that no longer exists from the cache.
    pub fn forget(&mut self, fingerprint: Fingerprint) {
        self.cache.remove(&fingerprint);
    }

    /// How many silences there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// How many alerts are in the cache.
    #[must_use]
    pub fn remembered(&self) -> usize {
        self.cache.len()
    }

    /// The active silences that match the alert, ordered by identity. Labels of a fingerprint never change.
    pub fn silenced_by(
        &mut self,
        fingerprint: Fingerprint,
        labels: &dyn Lookup,
        now: Timestamp,
    ) -> Vec<Box<str>> {
        if let Some(cached) =
            self.cache.get(&fingerprint).filter(|cached| cached.version == self.version)
        {
            return self.active(&cached.matching, now);
        }
        let cached = self.cache.remove(&fingerprint);
        let matching = cached.and_then(|cached| self.updated(&cached, labels));
        // Most alerts have no candidate, which the index says as fast as the cache would.
        let Some(matching) = matching.or_else(|| self.search(labels)) else { return Vec::new() };
        let ids = self.active(&matching, now);
        self.cache
            .insert(fingerprint, Matches { version: self.version, matching: matching.into() });
        ids
    }

    /// The last time until `now` at which a silence of the alert ended.
    pub fn last_end(
        &mut self,
        fingerprint: Fingerprint,
        labels: &dyn Lookup,
        now: Timestamp,
    ) -> Option<Timestamp> {
        // Brings the cache up to date.
        self.silenced_by(fingerprint, labels, now);

        let matching = self.cache.get(&fingerprint)?.matching.iter();
        matching.filter_map(|at| self.indexed(*at)?.silence.ended_at(now)).max()
    }

    /// The acknowledgements of an alert, whatever their state.
    pub fn acknowledgements(&self, alert: Fingerprint) -> impl Iterator<Item = &Arc<Silence>> {
        let slots = self.acknowledged.range((alert, 0)..=(alert, Slot::MAX));
        slots.filter_map(|(_, slot)| Some(&self.slots.get(*slot as usize)?.as_ref()?.silence))
    }

    /// All acknowledgements, whatever their state, each after its alert.
    pub fn all_acknowledgements(&self) -> impl Iterator<Item = (Fingerprint, &Silence)> {
        self.acknowledged.iter().filter_map(|(alert, slot)| {
            Some((*alert, &*self.slots.get(*slot as usize)?.as_ref()?.silence))
        })
    }

    /// As [`Silencer::silenced_by`], for label sets that are not worth caching.
    #[must_use]
    pub fn matching(&self, labels: &dyn Lookup, now: Timestamp) -> Vec<Box<str>> {
        self.active(&self.search(labels).unwrap_or_default(), now)
    }

    /// All that match, whatever their state, in no order.
    pub fn all_matching(&self, labels: &dyn Lookup) -> impl Iterator<Item = &Silence> {
        self.search(labels).into_iter().flatten().filter_map(|at| Some(&*self.indexed(at)?.silence))
    }

    /// The identities of those that are active, ordered.
    fn active(&self, found: &[(u64, Slot)], now: Timestamp) -> Vec<Box<str>> {
        let silences = found.iter().filter_map(|at| Some(&self.indexed(*at)?.silence));
        let active = silences.filter(|silence| silence.state(now) == State::Active);
        let mut ids: Vec<Box<str>> = active.map(|silence| silence.id.clone()).collect();
        ids.sort_unstable();
        ids
    }

    /// Adds silences that are newer and drops those that were removed. Expired ones stay: an update may still prolong them.
    /// `None` if too many are newer.
    fn updated(&self, cached: &Matches, labels: &dyn Lookup) -> Option<Vec<(u64, Slot)>> {
        let new =
            self.arrivals.range(cached.version + 1..).map(|(version, slot)| (*version, *slot));
        if new.clone().nth(TRIED_SINGLY_MAX).is_some() {
            return None;
        }
        let matches =
            |at: &_| self.indexed(*at).is_some_and(|indexed| indexed.silence.matches(labels));
        let kept = cached.matching.iter().copied().filter(|at| self.indexed(*at).is_some());
        Some(kept.chain(new.filter(matches)).collect())
    }

    /// All that match, whatever their state. `None` if the index has no candidate.
    fn search(&self, labels: &dyn Lookup) -> Option<Vec<(u64, Slot)>> {
        let (mut found, mut has_candidate) = (Vec::new(), false);
        self.index.visit(labels, &mut |list| {
            has_candidate = true;
            let slot = self.lists[list as usize];
            let indexed = self.slots[slot as usize].as_ref();
            if let Some(indexed) = indexed.filter(|indexed| indexed.silence.matches(labels)) {
                found.push((indexed.version, slot));
            }
        });
        found.sort_unstable();
        found.dedup();
        has_candidate.then_some(found)
    }

    fn indexed(&self, (version, slot): (u64, Slot)) -> Option<&Indexed> {
        self.slots.get(slot as usize)?.as_ref().filter(|indexed| indexed.version == version)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::label::Labels;
    use crate::matcher::{Mode, parse_matchers};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn silence(id: &str, sets: &[&str], (start, end): (i64, i64)) -> Arc<Silence> {
        Arc::new(Silence {
            id: id.into(),
            matcher_sets: sets
                .iter()
                .map(|set| parse_matchers(set, Mode::Utf8).unwrap().value)
                .collect(),
            receiver_matcher_sets: Vec::new(),
            logins: Default::default(),
            starts_at: at(start),
            ends_at: at(end),
            updated_at: at(0),
            created_by: "".into(),
            comment: "".into(),
            annotations: Labels::default(),
        })
    }

    fn labels(text: &str) -> Labels {
        text.split(',').filter_map(|pair| pair.split_once('=')).collect()
    }

    #[track_caller]
    fn check(silencer: &mut Silencer, alert: &str, now: i64, expected: &str) {
        let labels = labels(alert);
        for _ in 0..2 {
            let ids = silencer.silenced_by(labels.fingerprint(), &labels, at(now));
            assert_eq!(ids.join(" "), expected, "{alert} at {now}");
        }
        assert_eq!(silencer.matching(&labels, at(now)).join(" "), expected, "{alert} at {now}");
    }

    #[test]
    fn active_silences_that_match_are_named_once() {
        let mut silencer = Silencer::default();
        silencer.put(silence("b", &["a=1", "b=~2|3"], (0, 10)));
        silencer.put(silence("a", &["a=1"], (5, 10)));
        check(&mut silencer, "a=1,b=2", 4, "b");
        check(&mut silencer, "a=1,b=2", 5, "a b");
        check(&mut silencer, "a=2,b=3", 9, "b");
        check(&mut silencer, "a=1,b=2", 10, "");
        check(&mut silencer, "a=2", 5, "");
    }

    #[test]
    fn cache_follows_changes() {
        let mut silencer = Silencer::default();
        silencer.put(silence("a", &[r#"host=~"web-1[.].*""#], (0, 10)));
        check(&mut silencer, "host=web-1.x", 5, "a");
        silencer.put(silence("b", &["host!=db"], (0, 10)));
        check(&mut silencer, "host=web-1.x", 5, "a b");
        silencer.put(silence("a", &[r#"host=~"web-1[.].*""#], (0, 5)));
        check(&mut silencer, "host=web-1.x", 5, "b");
        silencer.put(silence("a", &[r#"host=~"web-1[.].*""#], (0, 20)));
        check(&mut silencer, "host=web-1.x", 15, "a");
        silencer.remove("a");
        silencer.put(silence("c", &["host=db"], (0, 20)));
        check(&mut silencer, "host=web-1.x", 5, "b");
        check(&mut silencer, "host=db", 5, "c");
        assert_eq!((silencer.len(), silencer.remembered()), (2, 2));
        silencer.forget(labels("host=db").fingerprint());
        assert_eq!(silencer.remembered(), 1);
    }

    #[test]
    fn record_with_other_matchers_replaces() {
        let mut silencer = Silencer::default();
        silencer.put(silence("a", &["a=1"], (0, 10)));
        check(&mut silencer, "a=1", 5, "a");
        silencer.put(silence("a", &["a=2"], (0, 10)));
        check(&mut silencer, "a=1", 5, "");
        check(&mut silencer, "a=2", 5, "a");
    }

    #[test]
    fn many_new_silences_are_found_by_the_index() {
        let mut silencer = Silencer::default();
        check(&mut silencer, "host=h7.x,job=node", 5, "");
        for number in 0..100 {
            let host = format!(r#"host=~"h{number}[.].*",job=node"#);
            silencer.put(silence(&number.to_string(), &[&host], (0, 10)));
        }
        check(&mut silencer, "host=h7.x,job=node", 5, "7");
        check(&mut silencer, "host=h71.x,job=node", 5, "71");
        check(&mut silencer, "host=h7.x,job=other", 5, "");
        let before = silencer.remembered();
        check(&mut silencer, "host=db,job=other", 5, "");
        assert_eq!(silencer.remembered(), before, "an alert without a candidate takes no memory");
    }

    fn set() -> impl Strategy<Value = String> {
        let one = (0..2_u8, 0..3_u8, 0..8_usize).prop_map(|(name, value, kind)| match kind {
            0 => format!("l{name}=v{value}"),
            1 => format!("l{name}!=v{value}"),
            2 => format!(r#"l{name}=~"v{value}|v1""#),
            3 => format!(r#"l{name}=~"v{value}.*""#),
            4 => format!(r#"l{name}=~"v.*""#),
            5 => format!(r#"l{name}!~"v{value}x?""#),
            6 => format!(r#"l{name}=~".*{value}""#),
            _ => format!(r#"l{name}="""#),
        });
        proptest::collection::vec(one, 1..3).prop_map(|matchers| matchers.join(","))
    }

    proptest! {
        #[test]
        fn index_agrees_with_a_search_through_all_silences(
            changes in proptest::collection::vec((0..6_u8, set(), set(), any::<bool>()), 1..30),
            alerts in proptest::collection::vec((0..4_u8, 0..4_u8), 1..5),
        ) {
            let mut silencer = Silencer::default();
            let mut all = std::collections::BTreeMap::new();
            for (id, set, other, remove) in &changes {
                let id = id.to_string();
                if *remove {
                    silencer.remove(&id);
                    all.remove(&id);
                } else {
                    let silence = silence(&id, &[set, other], (0, 10));
                    silencer.put(silence.clone());
                    all.insert(id, silence);
                }
                for (a, b) in &alerts {
                    let labels = labels(&format!("l0=v{a},l1=v{b}").replace("v3", ""));
                    let expected = all.values().filter(|silence| silence.matches(&labels));
                    let expected: Vec<_> = expected.map(|silence| silence.id.clone()).collect();
                    prop_assert_eq!(silencer.silenced_by(labels.fingerprint(), &labels, at(5)), expected);
                }
            }
        }
    }
}
