//! The texts of group keys, each once in memory.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hashbrown::HashSet;

/// Shared by the groups and by the records of their notifications, which outlive them. With `group_by: [...]` a key is
/// the largest part of either.
#[derive(Debug, Default)]
pub struct GroupKeys(Mutex<HashSet<Arc<str>>>);

impl GroupKeys {
    /// The one copy of this text.
    pub fn shared(&self, key: &str) -> Arc<str> {
        Arc::clone(self.lock().get_or_insert_with(key, |key| key.into()))
    }

    /// Frees the keys that nobody holds.
    pub fn sweep(&self) {
        self.lock().retain(|key| Arc::strong_count(key) > 1);
    }

    fn lock(&self) -> MutexGuard<'_, HashSet<Arc<str>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_shared_for_as_long_as_it_is_held() {
        let keys = GroupKeys::default();
        let (held, dropped) = (keys.shared("a"), Arc::downgrade(&keys.shared("b")));
        keys.sweep();
        assert!(Arc::ptr_eq(&held, &keys.shared("a")));
        assert!(dropped.upgrade().is_none());
    }
}
