//! The texts of group keys, each once in memory.

use std::hash::BuildHasher as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hashbrown::{DefaultHashBuilder, HashTable};

/// Shared by the groups and by the records of their notifications, which outlive them. With `group_by: [...]` a key is
/// the largest part of either.
#[derive(Debug, Default)]
pub struct GroupKeys {
    texts: Mutex<ByKey<Arc<str>>>,
    hasher: DefaultHashBuilder,
}

/// Rows, each after the [`GroupKeys::hash`] of its key. Posts wait while such a table grows, and hashing a million keys again takes a second.
pub type ByKey<T> = HashTable<(u64, T)>;

impl GroupKeys {
    /// For a [`ByKey`].
    #[must_use]
    pub fn hash(&self, key: &str) -> u64 {
        self.hasher.hash_one(key)
    }

    /// The hash of this text, and its one copy.
    pub fn shared(&self, key: &str) -> (u64, Arc<str>) {
        let (hash, mut texts) = (self.hash(key), self.lock());
        let entry = texts.entry(hash, |(_, text)| **text == *key, |(hash, _)| *hash);
        entry.or_insert_with(|| (hash, key.into())).get().clone()
    }

    /// The bytes of all keys.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.lock().iter().map(|(_, key)| key.len()).sum()
    }

    /// Frees the keys that nobody holds.
    pub fn sweep(&self) {
        self.lock().retain(|(_, key)| Arc::strong_count(key) > 1);
    }

    fn lock(&self) -> MutexGuard<'_, ByKey<Arc<str>>> {
        self.texts.lock().unwrap_or_else(PoisonError::into_inner)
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
