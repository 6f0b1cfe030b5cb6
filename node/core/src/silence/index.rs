//! An index of matcher lists: finds those that may match an alert without trying all of them.
//!
//! Each list is stored under one of its matchers: under the few values that the matcher allows, or
//! under a prefix or fragments that its expression requires. The key with the fewest lists is used.
//! A list without a key is always tried.

use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashMap;
use tocsin_go::regex::{AnyLiteral, fold_case, required_literals};

use crate::label::Lookup;
use crate::matcher::{MatchOp, Matcher, Matchers};

/// Fragments are slower to look up, so they are used only once other keys have this many lists.
const CROWDED: usize = 8;
/// Each length of fragments costs one pass over a label's value.
const FRAGMENT_MAX_BYTES: usize = 8;

/// The number of a matcher list.
pub(super) type ListId = u32;

#[derive(Debug, Default)]
pub(super) struct MatcherIndex {
    /// By label name, then by [`TextPosition`].
    labels: HashMap<Box<str>, [ListsByText; 3]>,
    always: BTreeSet<ListId>,
}

/// What a list is stored under; needed to remove it.
pub(super) type IndexKey = Option<LabelKey>;

/// A label whose value must have one of some texts.
#[derive(Debug, Clone)]
pub(super) struct LabelKey {
    name: Box<str>,
    position: TextPosition,
    texts: Box<[Box<[u8]>]>,
}

#[derive(Debug, Clone, Copy)]
enum TextPosition {
    Whole,
    Prefix,
    /// Anywhere, in any case.
    Fragment,
}

#[derive(Debug, Default)]
struct ListsByText {
    lists: HashMap<Box<[u8]>, Vec<ListId>>,
    /// How many texts have each length.
    lengths: BTreeMap<usize, usize>,
}

impl MatcherIndex {
    pub(super) fn insert(&mut self, id: ListId, list: &Matchers) -> IndexKey {
        let Some(key) = self.best_key(list) else {
            self.always.insert(id);
            return None;
        };

        let label = self.labels.entry(key.name.clone()).or_default();
        for text in &key.texts {
            label[key.position as usize].insert(text, id);
        }
        Some(key)
    }

    pub(super) fn remove(&mut self, id: ListId, key: &IndexKey) {
        let Some(key) = key else {
            self.always.remove(&id);
            return;
        };
        let Some(label) = self.labels.get_mut(&key.name) else { return };

        for text in &key.texts {
            label[key.position as usize].remove(text, id);
        }
        if label.iter().all(|texts| texts.lists.is_empty()) {
            self.labels.remove(&key.name);
        }
    }

    /// Visits the lists that may match, each once.
    pub(super) fn visit(&self, labels: &dyn Lookup, visit: &mut dyn FnMut(ListId)) {
        self.always.iter().for_each(|id| visit(*id));
        if self.labels.is_empty() {
            return;
        }

        labels.each(&mut |name, value| {
            let Some([whole, prefixes, fragments]) = self.labels.get(name) else { return };
            let bytes = value.as_bytes();
            let starts = prefixes.lengths.keys().map_while(|length| bytes.get(..*length));

            whole.get(bytes).iter().for_each(|id| visit(*id));
            starts.flat_map(|start| prefixes.get(start)).for_each(|id| visit(*id));
            fragments.contained_in(value).into_iter().for_each(&mut *visit);
        });
    }

    fn best_key(&self, list: &Matchers) -> IndexKey {
        let anchored = list.iter().filter_map(anchored_key).min_by_key(|key| self.load(key));
        if anchored.as_ref().map_or(self.always.len(), |key| self.load(key)) < CROWDED {
            return anchored;
        }

        let expressions = list.iter().filter(|matcher| matcher.op() == MatchOp::Regex);
        let fragments = expressions.flat_map(|matcher| {
            let conditions = required_literals(matcher.value()).into_iter();
            conditions.map(|literals| self.fragment_key(matcher.name(), &literals))
        });
        anchored.into_iter().chain(fragments).min_by_key(|key| self.load(key))
    }

    /// A key with the least used fragment of each literal.
    fn fragment_key(&self, name: &str, literals: &AnyLiteral) -> LabelKey {
        let position = TextPosition::Fragment;
        let rarest = literals.iter().filter_map(|literal| {
            let fragments = literal.as_bytes().windows(literal.len().min(FRAGMENT_MAX_BYTES));
            fragments.min_by_key(|fragment| self.count(name, position, fragment))
        });

        let texts = BTreeSet::from_iter(rarest).into_iter().map(Box::from).collect();
        LabelKey { name: name.into(), position, texts }
    }

    /// How many lists are stored under the key.
    fn load(&self, key: &LabelKey) -> usize {
        key.texts.iter().map(|text| self.count(&key.name, key.position, text)).sum()
    }

    fn count(&self, name: &str, position: TextPosition, text: &[u8]) -> usize {
        self.labels.get(name).map_or(0, |label| label[position as usize].get(text).len())
    }
}

impl ListsByText {
    fn get(&self, text: &[u8]) -> &[ListId] {
        self.lists.get(text).map_or(&[], Vec::as_slice)
    }

    /// The lists whose fragments occur in the value.
    fn contained_in(&self, value: &str) -> BTreeSet<ListId> {
        let mut found = BTreeSet::new();
        if self.lists.is_empty() {
            return found;
        }

        let folded: String = value.chars().map(fold_case).collect();
        let fragments = self.lengths.keys().flat_map(|length| folded.as_bytes().windows(*length));
        found.extend(fragments.flat_map(|fragment| self.get(fragment)));
        found
    }

    fn insert(&mut self, text: &[u8], id: ListId) {
        let lists = self.lists.entry(text.into()).or_default();
        if lists.is_empty() {
            *self.lengths.entry(text.len()).or_default() += 1;
        }
        lists.push(id);
    }

    fn remove(&mut self, text: &[u8], id: ListId) {
        let Some(lists) = self.lists.get_mut(text) else { return };
        lists.retain(|other| *other != id);

        if lists.is_empty() {
            self.lists.remove(text);
            self.lengths.entry(text.len()).and_modify(|count| *count -= 1);
            self.lengths.retain(|_, count| *count > 0);
        }
    }
}

/// The values or the prefix of a matcher, unless an alert without the label may match.
fn anchored_key(matcher: &Matcher) -> IndexKey {
    let (position, texts): (_, Box<[Box<[u8]>]>) = match matcher.values() {
        Some(values) => {
            (TextPosition::Whole, values.map(|value| value.as_bytes().into()).collect())
        }
        None if matcher.op() == MatchOp::Regex => {
            (TextPosition::Prefix, [matcher.regex()?.prefix().into()].into())
        }
        None => return None,
    };

    let needs_label = texts.iter().all(|text| !text.is_empty());
    needs_label.then(|| LabelKey { name: matcher.name().into(), position, texts })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::label::Labels;

    fn list(pattern: &str) -> Matchers {
        Matchers(vec![Matcher::new("a", MatchOp::Regex, pattern).unwrap()])
    }

    fn candidates(index: &MatcherIndex, value: &str) -> Vec<ListId> {
        let mut found = Vec::new();
        index.visit(&Labels::from([("a", value)]).without_empty(), &mut |id| found.push(id));
        found
    }

    #[test]
    fn few_of_many_expressions_are_tried() {
        for pattern in [
            r"(host|db)-N-\d+\.dc[12]\..*",
            ".*-N-.*",
            "(?i)HOST-N-.*",
            "host-N-.*|db-N-.*",
            "ho.+-N-1.+",
        ] {
            let mut index = MatcherIndex::default();
            for id in 0..500 {
                index.insert(id, &list(&pattern.replace('N', &id.to_string())));
            }

            let found = candidates(&index, "host-321-1.dc1.example");
            assert!(found.contains(&321) && found.len() < 20, "{pattern}: {found:?}");
        }
    }

    proptest! {
        #[test]
        fn fragments_miss_no_match(
            pattern in r"(\(\?i\))?(([kKsé.]|\[kK\]|\[ks\]|\(ks\|é\.\)|\(s\|\))[*+?]?\|?){1,5}",
            values in proptest::collection::vec("[kKsSéÉ\u{212a}\u{17f}]{0,4}", 50),
        ) {
            let list = list(&pattern);
            let mut index = MatcherIndex::default();
            let keys = Vec::from_iter((0..12).map(|id| (id, index.insert(id, &list))));

            for value in values.iter().filter(|value| list.0[0].matches(value)) {
                prop_assert_eq!(candidates(&index, value).len(), keys.len(), "{}", value);
            }

            keys.iter().for_each(|(id, key)| index.remove(*id, key));
            prop_assert!(index.labels.is_empty() && index.always.is_empty());
        }
    }
}
