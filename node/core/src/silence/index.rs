//! An index of matcher lists: finds those that may match an alert without trying all of them.
//!
//! Each list is stored under one of its matchers: under the few values that it allows, or under the prefix of all values that its
//! expression matches; a list without such a matcher is always tried. The key with the fewest lists is used.

use hashbrown::HashMap;

use crate::label::Lookup;
use crate::matcher::{MatchOp, Matcher, Matchers};

/// The number of a matcher list.
pub(super) type ListId = u32;

#[derive(Debug, Default)]
pub(super) struct MatcherIndex {
    names: Vec<(Box<str>, LabelIndex)>,
    always: Vec<ListId>,
}

#[derive(Debug, Default)]
struct LabelIndex {
    values: HashMap<Box<str>, Vec<ListId>>,
    prefixes: HashMap<Box<[u8]>, Vec<ListId>>,
    /// The lengths of the prefixes, each with their number, ascending.
    lengths: Vec<(usize, usize)>,
}

/// What a list is stored under; needed to remove it.
#[derive(Debug, Clone)]
pub(super) enum IndexKey {
    Values(Matcher),
    Prefix(Matcher),
    Always,
}

impl MatcherIndex {
    pub(super) fn insert(&mut self, id: ListId, list: &Matchers) -> IndexKey {
        let keys = list.iter().filter_map(key_of);
        let best = keys.min_by_key(|key| self.stored(key)).unwrap_or(IndexKey::Always);
        match &best {
            IndexKey::Always => self.always.push(id),
            IndexKey::Values(matcher) => {
                let by_name = self.by_name(matcher.name());
                for value in matcher.values().into_iter().flatten() {
                    by_name.values.entry(value.into()).or_default().push(id);
                }
            }
            IndexKey::Prefix(matcher) => {
                self.by_name(matcher.name()).insert_prefix(prefix(matcher), id);
            }
        }
        best
    }

    pub(super) fn remove(&mut self, id: ListId, key: &IndexKey) {
        match key {
            IndexKey::Always => self.always.retain(|other| *other != id),
            IndexKey::Values(matcher) => {
                let by_name = self.by_name(matcher.name());
                for value in matcher.values().into_iter().flatten() {
                    remove_from(&mut by_name.values, value, id);
                }
            }
            IndexKey::Prefix(matcher) => {
                self.by_name(matcher.name()).remove_prefix(prefix(matcher), id);
            }
        }
        self.names
            .retain(|(_, by_name)| !by_name.values.is_empty() || !by_name.prefixes.is_empty());
    }

    /// Visits the lists that may match, each once.
    pub(super) fn visit(&self, labels: &dyn Lookup, visit: &mut dyn FnMut(ListId)) {
        self.always.iter().for_each(|id| visit(*id));
        for (name, by_name) in &self.names {
            let value = labels.get(name);
            if let Some(ids) = by_name.values.get(value) {
                ids.iter().for_each(|id| visit(*id));
            }
            let fitting =
                by_name.lengths.iter().map_while(|(length, _)| value.as_bytes().get(..*length));
            for ids in fitting.filter_map(|start| by_name.prefixes.get(start)) {
                ids.iter().for_each(|id| visit(*id));
            }
        }
    }

    /// How many lists are stored under the key.
    fn stored(&self, key: &IndexKey) -> usize {
        let by_name =
            |name: &str| self.names.iter().find(|known| *known.0 == *name).map(|known| &known.1);
        match key {
            IndexKey::Always => self.always.len(),
            IndexKey::Values(matcher) => by_name(matcher.name()).map_or(0, |by_name| {
                matcher
                    .values()
                    .into_iter()
                    .flatten()
                    .filter_map(|value| by_name.values.get(value))
                    .map(Vec::len)
                    .sum()
            }),
            IndexKey::Prefix(matcher) => by_name(matcher.name())
                .and_then(|by_name| by_name.prefixes.get(prefix(matcher)))
                .map_or(0, Vec::len),
        }
    }

    fn by_name(&mut self, name: &str) -> &mut LabelIndex {
        let at = self.names.iter().position(|known| *known.0 == *name).unwrap_or_else(|| {
            self.names.push((name.into(), LabelIndex::default()));
            self.names.len() - 1
        });
        &mut self.names[at].1
    }
}

impl LabelIndex {
    fn insert_prefix(&mut self, prefix: &[u8], id: ListId) {
        match self.lengths.binary_search_by_key(&prefix.len(), |known| known.0) {
            Ok(at) => self.lengths[at].1 += 1,
            Err(at) => self.lengths.insert(at, (prefix.len(), 1)),
        }
        self.prefixes.entry(prefix.into()).or_default().push(id);
    }

    fn remove_prefix(&mut self, prefix: &[u8], id: ListId) {
        if let Ok(at) = self.lengths.binary_search_by_key(&prefix.len(), |known| known.0) {
            self.lengths[at].1 -= 1;
            if self.lengths[at].1 == 0 {
                self.lengths.remove(at);
            }
        }
        remove_from(&mut self.prefixes, prefix, id);
    }
}

fn remove_from<K, Q>(lists: &mut HashMap<K, Vec<ListId>>, key: &Q, id: ListId)
where
    K: std::borrow::Borrow<Q> + std::hash::Hash + Eq,
    Q: std::hash::Hash + Eq + ?Sized,
{
    if let Some(ids) = lists.get_mut(key) {
        ids.retain(|other| *other != id);
        if ids.is_empty() {
            lists.remove(key);
        }
    }
}

/// The key for a list with this matcher.
fn key_of(matcher: &Matcher) -> Option<IndexKey> {
    if matcher.values().is_some() {
        return Some(IndexKey::Values(matcher.clone()));
    }
    let starts = matcher.op() == MatchOp::Regex && !prefix(matcher).is_empty();
    starts.then(|| IndexKey::Prefix(matcher.clone()))
}

fn prefix(matcher: &Matcher) -> &[u8] {
    matcher.regex().map_or(&[], |regex| regex.prefix())
}
