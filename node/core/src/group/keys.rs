//! The texts of group keys, each once in memory.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use hashbrown::{DefaultHashBuilder, HashSet, HashTable};
use parking_lot::Mutex;

/// Shared by the groups and by the records of their notifications, which outlive them. With `group_by: [...]` a key is
/// the largest part of either.
#[derive(Debug, Default)]
pub struct GroupKeys {
    texts: Mutex<ByKey<Arc<str>>>,
    hasher: DefaultHashBuilder,
}

/// Rows, each after the [`GroupKeys::hash`] of its key. Posts wait while such a table grows, and hashing a million keys again takes a second.
pub type ByKey<T> = HashTable<(u64, T)>;

/// Some keys of [`GroupKeys`], compared by their addresses. Valid until [`GroupKeys::sweep`].
#[derive(Debug)]
pub struct KeySet(HashSet<usize>);

impl KeySet {
    /// Whether the set has this shared key.
    #[must_use]
    pub fn contains(&self, key: &Arc<str>) -> bool {
        self.0.contains(&key.as_ptr().addr())
    }
}

impl<'a> FromIterator<&'a Arc<str>> for KeySet {
    fn from_iter<I: IntoIterator<Item = &'a Arc<str>>>(keys: I) -> Self {
        Self(keys.into_iter().map(|key| key.as_ptr().addr()).collect())
    }
}

impl GroupKeys {
    /// For a [`ByKey`].
    #[must_use]
    pub fn hash(&self, key: &str) -> u64 {
        self.hasher.hash_one(key)
    }

    /// The hash of this text, and its one copy.
    pub fn shared(&self, key: &str) -> (u64, Arc<str>) {
        let (hash, mut texts) = (self.hash(key), self.texts.lock());
        let entry = texts.entry(hash, |(_, text)| **text == *key, |(hash, _)| *hash);
        entry.or_insert_with(|| (hash, key.into())).get().clone()
    }

    /// Whether a group or a record has had this key since the last [`GroupKeys::sweep`].
    #[must_use]
    pub fn contains(&self, key: &str) -> bool {
        self.texts.lock().find(self.hash(key), |(_, text)| **text == *key).is_some()
    }

    /// Estimated memory of the keys that are not in `current`.
    #[must_use]
    pub fn past_bytes(&self, current: &KeySet) -> usize {
        /// The entry in the map, and the header of the text.
        const KEY_BYTES: usize = 72;

        let texts = self.texts.lock();
        let past = texts.iter().filter(|(_, key)| !current.contains(key));
        past.map(|(_, key)| KEY_BYTES + key.len()).sum()
    }

    /// Frees the keys that nobody holds.
    pub fn sweep(&self) {
        self.texts.lock().retain(|(_, key)| Arc::strong_count(key) > 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_shared_for_as_long_as_it_is_held() {
        let keys = GroupKeys::default();
        let (held, dropped) = (keys.shared("a").1, Arc::downgrade(&keys.shared("b").1));
        keys.sweep();
        assert!(Arc::ptr_eq(&held, &keys.shared("a").1));
        assert!(dropped.upgrade().is_none());
    }
}
