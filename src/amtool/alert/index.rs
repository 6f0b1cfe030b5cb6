//! Lookups into a server's lists, so that explaining many alerts takes linear time.

use std::collections::HashMap;
use std::hash::Hash;

/// The values of each key, in their order.
pub(super) fn indexed<K: Hash + Eq, V>(pairs: impl Iterator<Item = (K, V)>) -> HashMap<K, Vec<V>> {
    let mut index = HashMap::<_, Vec<_>>::new();

    for (key, value) in pairs {
        index.entry(key).or_default().push(value);
    }
    index
}
