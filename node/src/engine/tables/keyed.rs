//! Records whose keys are those of the notification log, `<group key>:<receiver>/<integration>/<index>`. Knows neither
//! lock nor what a record says.
//!
//! There may be several for each alert, so no row has a text of its own: rows are kept by integration, and share the key
//! of their group.

use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashMap;
use tocsin_cluster::{Kind, Record, Stamp};
use tocsin_core::group::{ByKey, GroupKeys, KeySet};

use super::body;
use super::evictions::{Evictable, Evictions};

/// The rows of one kind of record. Keys are bytes, as in [`tocsin_cluster::Table`]; one that is no text has no row.
pub(super) struct KeyedRows<V> {
    /// By the second part of [`split`]; none is empty.
    by_integration: HashMap<Arc<str>, ByKey<Box<KeyedRow<V>>>>,
    group_keys: Arc<GroupKeys>,
    evictions: Evictions,
}

/// A record whose body is `value`.
pub(super) struct KeyedRow<V> {
    group_key: Arc<str>,
    pub(super) stamp: Stamp,
    pub(super) expires_at_ms: i64,
    pub(super) value: V,
}

impl<V> KeyedRows<V> {
    pub(super) fn new(group_keys: &Arc<GroupKeys>, evictions: &Evictions) -> Self {
        let group_keys = Arc::clone(group_keys);

        Self { by_integration: HashMap::new(), group_keys, evictions: evictions.clone() }
    }

    pub(super) fn len(&self) -> usize {
        self.by_integration.values().map(ByKey::len).sum()
    }

    /// Estimated memory of the rows whose groups are not in `current`, without the groups' keys.
    /// `heap_bytes` is what a value points to.
    pub(super) fn past_bytes(&self, current: &KeySet, heap_bytes: impl Fn(&V) -> usize) -> usize {
        /// The entry in a map that is half full, and the rounding of two allocations.
        const OVERHEAD_BYTES: usize = 48;

        let row_bytes = OVERHEAD_BYTES + size_of::<KeyedRow<V>>();
        let past = self.rows().filter(|row| !current.contains(&row.group_key));
        past.map(|row| row_bytes + heap_bytes(&row.value)).sum()
    }

    /// The keys of the evicted rows: those before the cutoff whose groups are not in `kept`.
    pub(super) fn evicted_keys(&self, kept: &KeySet) -> impl Iterator<Item = String> + use<V> {
        let before = self.evictions.before(Evictable::PastGroups);
        let is_evicted = |row: &KeyedRow<V>| {
            let at = self.evictions.written_at(Evictable::PastGroups, row.stamp, row.expires_at_ms);
            Some(at) < before && !kept.contains(&row.group_key)
        };

        self.key_parts(&is_evicted).into_iter().map(|parts| parts.concat())
    }

    /// See [`tocsin_cluster::Table::is_evicted`].
    pub(super) fn is_evicted(&self, record: &Record) -> bool {
        self.evictions.covers(Evictable::PastGroups, record)
            && str::from_utf8(&record.key).is_ok_and(|key| !self.group_keys.contains(split(key).0))
    }

    pub(super) fn get(&self, key: &str) -> Option<&KeyedRow<V>> {
        let (group_key, integration) = split(key);
        let rows = self.by_integration.get(integration)?;
        rows.find(self.group_keys.hash(group_key), is_of(group_key)).map(|(_, row)| &**row)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &V> {
        self.rows().map(|row| &row.value)
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &KeyedRow<V>> {
        self.by_integration.values().flatten().map(|(_, row)| &**row)
    }

    /// All keys, for readers that give up the lock between rows. Each text is made when it is asked for.
    pub(super) fn keys(&self) -> impl Iterator<Item = String> + use<V> {
        self.key_parts(&|_| true).into_iter().map(|parts| parts.concat())
    }

    /// The two parts of [`split`] for the keys of the wanted rows. No text is copied.
    pub(super) fn key_parts(&self, is_wanted: &dyn Fn(&KeyedRow<V>) -> bool) -> Vec<[Arc<str>; 2]> {
        let parts = self.by_integration.iter().flat_map(|(integration, rows)| {
            let wanted = rows.iter().filter(|(_, row)| is_wanted(row));
            wanted.map(|(_, row)| [Arc::clone(&row.group_key), Arc::clone(integration)])
        });
        parts.collect()
    }

    /// Answers the value that is replaced.
    pub(super) fn put(&mut self, key: &str, record: &Record, value: V) -> Option<V> {
        let (group_key, integration) = split(key);
        let Record { stamp, expires_at_ms, .. } = *record;
        let (hash, shared) = self.group_keys.shared(group_key);
        let row = KeyedRow { group_key: shared, stamp, expires_at_ms, value };
        let rows = match self.by_integration.get_mut(integration) {
            Some(rows) => rows,
            None => self.by_integration.entry(integration.into()).or_default(),
        };
        if let Some((_, old)) = rows.find_mut(hash, is_of(group_key)) {
            return Some(std::mem::replace(&mut **old, row).value);
        }
        rows.insert_unique(hash, (hash, Box::new(row)), |(hash, _)| *hash);
        None
    }

    pub(super) fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        let row = self.get(str::from_utf8(key).ok()?)?;
        Some((row.stamp, row.expires_at_ms))
    }

    /// The whole record; `encode` makes its body of key and value.
    pub(super) fn record(
        &self,
        kind: Kind,
        key: &[u8],
        encode: impl FnOnce(&str, &V) -> Option<Bytes>,
    ) -> Option<Record> {
        let text = str::from_utf8(key).ok()?;
        let KeyedRow { stamp, expires_at_ms, ref value, .. } = *self.get(text)?;
        let (key, body) = (body::copy(key), encode(text, value)?);
        Some(Record { kind, key, stamp, expires_at_ms, body })
    }

    pub(super) fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        let mut key = String::new();
        for (integration, rows) in &self.by_integration {
            for (_, row) in rows {
                key.clear();
                key.extend([&*row.group_key, integration]);
                visit(key.as_bytes(), row.stamp, row.expires_at_ms);
            }
        }
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        let Ok((group_key, integration)) = str::from_utf8(key).map(split) else { return };
        let Some(rows) = self.by_integration.get_mut(integration) else { return };
        if let Ok(found) = rows.find_entry(self.group_keys.hash(group_key), is_of(group_key)) {
            found.remove();
        }
        if rows.is_empty() {
            self.by_integration.remove(integration);
        }
    }
}

/// The group key, which ends with the brace of its labels, and the rest from its colon on. A receiver with `}:` in its
/// name is cut in the wrong place, but always in the same one.
pub(in crate::engine) fn split(key: &str) -> (&str, &str) {
    let brace = key.as_bytes().windows(2).rposition(|pair| pair == b"}:");
    key.split_at(brace.map_or(key.len(), |at| at + 1))
}

fn is_of<V>(group_key: &str) -> impl Fn(&(u64, Box<KeyedRow<V>>)) -> bool {
    move |(_, row)| *row.group_key == *group_key
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn rows_are_a_map_whatever_the_keys(
            steps in prop::collection::vec(("[}:aé]{0,5}", any::<Option<u8>>()), 0..40)
        ) {
            let evictions = crate::engine::Tables::default().evictions;
            let mut rows = KeyedRows::new(&Arc::default(), &evictions);
            let mut map = BTreeMap::new();
            for (key, value) in steps {
                let (bytes, stamp) = (Bytes::from(key.clone()), Stamp::default());
                match value {
                    Some(value) => {
                        let body = Bytes::from(vec![value]);
                        let record = Record { kind: 3, key: bytes.clone(), stamp, expires_at_ms: 7, body };
                        prop_assert_eq!(rows.put(&key, &record, value), map.insert(key, value));
                        prop_assert_eq!(rows.record(3, &bytes, |_, value| Some(vec![*value].into())), Some(record));
                    }
                    None => {
                        rows.remove(&bytes);
                        map.remove(&key);
                    }
                }
                prop_assert_eq!(rows.stamp(&bytes), value.map(|_| (stamp, 7)));
                let (mut walked, mut keys) = (Vec::new(), Vec::from_iter(rows.keys()));
                rows.walk(&mut |key, _, _| walked.push(String::from_utf8(key.to_vec()).unwrap()));
                prop_assert_eq!(&walked, &keys);
                keys.sort();
                prop_assert!(keys.iter().eq(map.keys()) && rows.len() == map.len());
                prop_assert!(rows.by_integration.values().all(|rows| !rows.is_empty()));
            }
        }
    }
}
