//! Label sets: the identity of an alert, a group, a route's labels. Knows no alert.

mod hash;
mod json;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;

use tocsin_go::quote::write_quoted;

pub use hash::{AlertHash, BadFingerprint, Fingerprint, Hasher, hash_xx};

/// The most labels that a new alert may have.
pub const LABELS_MAX: usize = 1000;

/// What the rules need of a label set, however it is stored.
pub trait Lookup {
    /// The value of the label, empty when there is none.
    fn get(&self, name: &str) -> &str;

    /// Whether the label is present, be it empty.
    fn has(&self, name: &str) -> bool;

    /// Calls `visit` with each name and value, in the order of the names' bytes.
    fn each(&self, visit: &mut dyn FnMut(&str, &str));
}

/// A sorted set of label names and values, each name once. Also used for annotations, which may be empty texts.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub struct Labels {
    /// Name, value, name, value, … without anything between.
    text: Box<str>,
    /// Of each name and its value.
    lengths: Box<[(u32, u32)]>,
}

impl Labels {
    /// Sorts the pairs; of equal names the last one wins, as in a JSON object.
    #[must_use]
    pub fn new<'a, N: Into<Cow<'a, str>>, V: Into<Cow<'a, str>>>(
        pairs: impl IntoIterator<Item = (N, V)>,
    ) -> Self {
        Self::sorted(pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
    }

    /// Not generic: each copy of a sort is 8 KB of code.
    fn sorted(mut pairs: Vec<(Cow<'_, str>, Cow<'_, str>)>) -> Self {
        pairs.sort_by(|one, other| one.0.cmp(&other.0));
        let bytes = pairs.iter().map(|(name, value)| name.len() + value.len()).sum();
        let mut builder = Builder::with_room(pairs.len(), bytes);
        for same in pairs.chunk_by(|one, next| one.0 == next.0) {
            let (name, value) = &same[same.len() - 1];
            builder.push(name, value);
        }
        builder.finish()
    }

    /// A copy of any label set.
    #[must_use]
    pub fn copy(set: &dyn Lookup) -> Self {
        let mut builder = Builder::with_room(16, 256);
        set.each(&mut |name, value| builder.push(name, value));
        builder.finish()
    }

    /// The set without the labels whose value is empty: to an alert they are absent.
    #[must_use]
    pub fn without_empty(self) -> Self {
        if self.lengths.iter().all(|(_, value_len)| *value_len != 0) {
            return self;
        }
        Self::new(self.iter().filter(|(_, value)| !value.is_empty()))
    }

    /// The value of the label, empty when there is none.
    #[must_use]
    pub fn get(&self, name: &str) -> &str {
        self.find(name).unwrap_or_default()
    }

    /// The value of the label.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<&str> {
        self.iter().find(|pair| pair.0 == name).map(|pair| pair.1)
    }

    /// Whether the label is present, be it empty.
    #[must_use]
    pub fn has(&self, name: &str) -> bool {
        self.find(name).is_some()
    }

    /// The pairs, sorted by name.
    #[must_use]
    pub fn iter(&self) -> Iter<'_> {
        Iter { text: &self.text, lengths: self.lengths.iter() }
    }

    /// How many labels there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.lengths.len()
    }

    /// The bytes of all names and values together.
    #[must_use]
    pub fn text_len(&self) -> usize {
        self.text.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.lengths.is_empty()
    }

    /// The identity of this set.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(self)
    }

    /// The hash that the notification log keeps.
    #[must_use]
    pub fn hash_xx(&self) -> AlertHash {
        hash_xx(self)
    }

    /// Upstream's order of label sets: fewer labels first; then by the union of the names, where a set that lacks the name comes first.
    #[must_use]
    pub fn order(&self, other: &Self) -> Ordering {
        let by_pairs = || {
            for ((name, value), (other_name, other_value)) in self.iter().zip(other) {
                // The smaller name is missing in the other set, which therefore comes first.
                let order = name.cmp(other_name).reverse().then_with(|| value.cmp(other_value));
                if order != Ordering::Equal {
                    return order;
                }
            }
            Ordering::Equal
        };
        self.len().cmp(&other.len()).then_with(by_pairs)
    }

    /// Whether this set comes before the other in [`Labels::order`].
    #[must_use]
    pub fn before(&self, other: &Self) -> bool {
        self.order(other) == Ordering::Less
    }
}

impl Lookup for Labels {
    fn get(&self, name: &str) -> &str {
        self.get(name)
    }

    fn has(&self, name: &str) -> bool {
        self.has(name)
    }

    fn each(&self, visit: &mut dyn FnMut(&str, &str)) {
        self.iter().for_each(|(name, value)| visit(name, value));
    }
}

/// Prints as in group keys: `{a="x", b="y"}` with values quoted as Go does.
impl fmt::Display for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (at, (name, value)) in self.iter().enumerate() {
            if at != 0 {
                f.write_str(", ")?;
            }
            f.write_str(name)?;
            f.write_str("=")?;
            write_quoted(f, value)?;
        }
        f.write_str("}")
    }
}

impl fmt::Debug for Labels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<'a> IntoIterator for &'a Labels {
    type Item = (&'a str, &'a str);
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

impl<'a, N: Into<Cow<'a, str>>, V: Into<Cow<'a, str>>> FromIterator<(N, V)> for Labels {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        Self::new(pairs)
    }
}

impl<'a, N: Into<Cow<'a, str>>, V: Into<Cow<'a, str>>, const LEN: usize> From<[(N, V); LEN]>
    for Labels
{
    fn from(pairs: [(N, V); LEN]) -> Self {
        Self::new(pairs)
    }
}

/// The pairs of a [`Labels`].
#[derive(Debug, Clone)]
pub struct Iter<'a> {
    text: &'a str,
    lengths: std::slice::Iter<'a, (u32, u32)>,
}

impl<'a> Iterator for Iter<'a> {
    type Item = (&'a str, &'a str);

    // Its callers are the innermost loops of a post, in other crates.
    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        let &(name_len, value_len) = self.lengths.next()?;
        let (name, rest) = self.text.split_at_checked(name_len as usize)?;
        let (value, rest) = rest.split_at_checked(value_len as usize)?;
        self.text = rest;
        Some((name, value))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.lengths.size_hint()
    }
}

impl ExactSizeIterator for Iter<'_> {}

/// Builds [`Labels`] from pairs that come in order.
struct Builder {
    text: String,
    lengths: Vec<(u32, u32)>,
}

impl Builder {
    fn with_room(pairs: usize, bytes: usize) -> Self {
        Self { text: String::with_capacity(bytes), lengths: Vec::with_capacity(pairs) }
    }

    fn push(&mut self, name: &str, value: &str) {
        // Requests are far smaller than 4 GiB; should a text not be, its pair is left out.
        if let (Ok(name_len), Ok(value_len)) = (name.len().try_into(), value.len().try_into()) {
            self.text.push_str(name);
            self.text.push_str(value);
            self.lengths.push((name_len, value_len));
        }
    }

    fn finish(self) -> Labels {
        Labels { text: self.text.into(), lengths: self.lengths.into() }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn labels(text: &str) -> Labels {
        text.split(',')
            .filter(|pair| !pair.is_empty())
            .filter_map(|pair| pair.split_once('='))
            .collect()
    }

    #[test]
    fn fingerprints_are_those_of_upstream() {
        for (text, fingerprint) in [
            ("", "cbf29ce484222325"),
            ("a=b", "d2b371819297f98a"),
            ("alertname=ok", "01167342b0fed1b2"),
            ("alertname=A,cluster=x,severity=critical", "3faafd8e0b61e953"),
            ("alertname=A,cluster=x,severity=critical,team=a", "852601a0d117b2bf"),
        ] {
            assert_eq!(labels(text).fingerprint().to_string(), fingerprint);
            assert_eq!(fingerprint.parse(), Ok(labels(text).fingerprint()));
        }
        for text in ["", "+1", "x", "00000000000000000"] {
            assert_eq!(text.parse::<Fingerprint>(), Err(BadFingerprint), "{text}");
        }
    }

    #[test]
    fn alert_hashes_are_those_of_upstream() {
        for (text, hash) in [
            ("a=b", 6955969838111864200),
            ("alertname=A,cluster=x,severity=critical", 5467451253647533426),
            ("alertname=A,cluster=x,severity=critical,team=a", 15394473180163025755),
        ] {
            assert_eq!(labels(text).hash_xx(), hash);
        }
    }

    #[test]
    fn label_with_an_empty_value_is_dropped_before_fingerprinting() {
        let labels = Labels::new([("a", "b"), ("c", "")]).without_empty();
        assert_eq!(labels.fingerprint().to_string(), "d2b371819297f98a");
    }

    #[test]
    fn last_of_equal_names_wins() {
        assert_eq!(
            Labels::new([("b", "1"), ("a", "2"), ("b", "3")]).to_string(),
            r#"{a="2", b="3"}"#
        );
    }

    #[test]
    fn sets_are_ordered_as_upstream_does() {
        let sorted =
            ["", "b=1", "a=1", "a=2", "b=1,c=1", "a=1,c=1", "a=1,b=1", "a=1,b=2", "a=2,b=1"];
        for (at, a) in sorted.iter().enumerate() {
            for (other_at, b) in sorted.iter().enumerate() {
                assert_eq!(labels(a).order(&labels(b)), at.cmp(&other_at), "{a} {b}");
            }
        }
    }

    proptest! {
        #[test]
        fn pairs_come_back_sorted(pairs in proptest::collection::btree_map("[a-cé]{0,3}", "\\PC{0,3}", 0..6)) {
            let labels = Labels::new(pairs.iter().rev());
            prop_assert!(labels.iter().eq(pairs.iter().map(|(name, value)| (name.as_str(), value.as_str()))));
            prop_assert_eq!(&Labels::copy(&labels), &labels);
            prop_assert!(pairs.iter().all(|(name, value)| labels.get(name) == value && labels.has(name)));
            prop_assert!(!labels.has("d"));
        }
    }
}
