//! Interned pairs of name and value, and packed lists of them. Knows nothing of alerts.
//!
//! Most labels of an alert are also those of thousands of others. A pair that comes a second time gets a symbol with a
//! count of its uses; until then it is inline in its list, with the symbol of its name.

use hashbrown::{DefaultHashBuilder, HashTable};
use prost::encoding::encode_varint;
use std::cell::OnceCell;
use std::hash::BuildHasher;
use std::sync::Arc;
use tocsin_core::label::Lookup;
use tocsin_go::json::{is_plain, push, push_bytes, push_string};

/// How many pairs that came once are remembered. A power of two; 256 KiB.
const SEEN_ONCE: usize = 1 << 16;

/// The interner. Every symbol in a list is one use.
pub(super) struct PairInterner {
    /// By symbol.
    entries: Vec<InternedPair>,
    free: Vec<u32>,
    /// The length of all entries' texts.
    text_bytes: usize,
    index: HashTable<u32>,
    hasher: DefaultHashBuilder,
    /// Parts of the hashes of pairs that came once.
    seen_once: Box<[u32]>,
}

#[derive(Default)]
struct InternedPair {
    /// `"name":"value"` if neither needs escaping in JSON, else name and value without anything between.
    text: Box<str>,
    name_len: u32,
    uses: u32,
    is_json: bool,
    /// Made on first use.
    shared: OnceCell<SharedPair>,
}

/// A pair that may outlive the lock of its table.
pub(super) type SharedPair = (Arc<str>, Arc<str>);

impl InternedPair {
    fn new(name: &str, value: &str) -> Self {
        let is_json = is_plain(name) && is_plain(value);
        let text = if is_json { format!("\"{name}\":\"{value}\"") } else { [name, value].concat() };
        let name_len = u32::try_from(name.len()).expect("bodies are bounded far below 4 GiB");
        Self { text: text.into(), name_len, uses: 1, is_json, shared: OnceCell::new() }
    }

    fn name(&self) -> &str {
        let begin = usize::from(self.is_json);
        &self.text[begin..begin + self.name_len as usize]
    }

    fn value(&self) -> &str {
        let name_len = self.name_len as usize;
        if self.is_json {
            return &self.text[name_len + 4..self.text.len() - 1];
        }
        &self.text[name_len..]
    }

    fn shared(&self) -> &SharedPair {
        self.shared.get_or_init(|| (self.name().into(), self.value().into()))
    }

    /// Appends the pair, or its name with the inline value.
    fn push_json(&self, out: &mut Vec<u8>, inline: Option<&[u8]>) {
        match inline {
            None if self.is_json => return push(out, &self.text),
            _ if self.is_json => push(out, &self.text[..self.name_len as usize + 3]),
            _ => {
                push_string(out, self.name());
                out.push(b':');
            }
        }
        push_bytes(out, inline.unwrap_or(self.value().as_bytes()));
    }
}

impl PairInterner {
    /// The memory of the interned pairs.
    pub(super) fn bytes(&self) -> usize {
        self.index.len() * size_of::<InternedPair>() + self.text_bytes
    }

    pub(super) fn new() -> Self {
        Self {
            entries: Vec::new(),
            free: Vec::new(),
            text_bytes: 0,
            index: HashTable::new(),
            hasher: DefaultHashBuilder::default(),
            seen_once: vec![0; SEEN_ONCE].into_boxed_slice(),
        }
    }

    /// A list of the pairs in their order, to be given back by [`PairInterner::release`].
    ///
    /// Each begins with a varint, `symbol << 1 | inline`. If inline, the symbol is that of the name with an empty value; a
    /// varint length and the bytes of the value follow.
    pub(super) fn pack<'a>(&mut self, pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
        let mut out = Vec::with_capacity(128);
        for (name, value) in pairs {
            match self.symbol(name, value) {
                Some(symbol) => encode_varint(u64::from(symbol) << 1, &mut out),
                None => {
                    let name = self.intern(name, "");
                    encode_varint(u64::from(name) << 1 | 1, &mut out);
                    encode_varint(value.len() as u64, &mut out);
                    out.extend_from_slice(value.as_bytes());
                }
            }
        }
        out
    }

    /// Ends the uses of a list's symbols.
    pub(super) fn release(&mut self, list: &[u8]) {
        let mut rest = list;
        while let Some(item) = PackedPair::next(&mut rest) {
            self.unuse(item.symbol);
        }
    }

    /// The pairs of a list, in its order.
    pub(super) fn iter<'a>(&'a self, list: &'a [u8]) -> Iter<'a> {
        Iter { pairs: self, rest: list }
    }

    /// As [`PairInterner::iter`], for readers that keep the pairs: interned ones are not copied.
    pub(super) fn shared(&self, list: &[u8]) -> impl Iterator<Item = SharedPair> {
        let mut rest = list;
        std::iter::from_fn(move || {
            let item = PackedPair::next(&mut rest)?;
            let (name, value) = self.entries[item.symbol as usize].shared();
            let value = item.value().map_or_else(|| Arc::clone(value), Arc::from);
            Some((Arc::clone(name), value))
        })
    }

    /// Appends a list as a JSON object, without its first pair if `skip_first`.
    pub(super) fn push_json(&self, out: &mut Vec<u8>, list: &[u8], skip_first: bool) {
        let mut rest = list;
        if skip_first {
            PackedPair::next(&mut rest);
        }
        let mut before = b'{';
        while let Some(item) = PackedPair::next(&mut rest) {
            out.push(before);
            self.entries[item.symbol as usize].push_json(out, item.inline);
            before = b',';
        }
        if before == b'{' {
            out.push(before);
        }
        out.push(b'}');
    }

    /// The value of the first pair of that name.
    pub(super) fn get<'a>(&'a self, list: &'a [u8], name: &str) -> Option<&'a str> {
        let mut rest = list;
        while let Some(item) = PackedPair::next(&mut rest) {
            let entry = &self.entries[item.symbol as usize];
            if entry.name() == name {
                return Some(item.value().unwrap_or_else(|| entry.value()));
            }
        }
        None
    }

    /// For finding a pair in many lists without reading texts. Valid until a list is packed or released.
    pub(super) fn probe<'a>(&self, name: &str, value: &'a str) -> PairProbe<'a> {
        let find = |value| self.find(self.hasher.hash_one((name, value)), name, value);
        PairProbe { pair: find(value), name: find(""), value }
    }

    /// Whether a list holds exactly these pairs in this order.
    pub(super) fn equal<'b>(
        &self,
        list: &[u8],
        mut other: impl Iterator<Item = (&'b str, &'b str)>,
    ) -> bool {
        self.iter(list).all(|pair| other.next() == Some(pair)) && other.next().is_none()
    }

    /// How many distinct pairs are interned.
    #[cfg(test)]
    fn len(&self) -> usize {
        self.index.len()
    }

    /// The symbol of a pair, unless it comes for the first time. Values of up to two bytes get one at once.
    fn symbol(&mut self, name: &str, value: &str) -> Option<u32> {
        let hash = self.hasher.hash_one((name, value));
        if let Some(symbol) = self.find(hash, name, value) {
            self.entries[symbol as usize].uses += 1;
            return Some(symbol);
        }
        let (mark, place) = mark_and_place(hash);
        if value.len() > 2 && self.seen_once[place] != mark {
            self.seen_once[place] = mark;
            return None;
        }
        Some(self.insert(hash, name, value))
    }

    fn intern(&mut self, name: &str, value: &str) -> u32 {
        let hash = self.hasher.hash_one((name, value));
        match self.find(hash, name, value) {
            Some(symbol) => {
                self.entries[symbol as usize].uses += 1;
                symbol
            }
            None => self.insert(hash, name, value),
        }
    }

    fn find(&self, hash: u64, name: &str, value: &str) -> Option<u32> {
        self.index
            .find(hash, |&symbol| {
                let entry = &self.entries[symbol as usize];
                entry.name() == name && entry.value() == value
            })
            .copied()
    }

    fn insert(&mut self, hash: u64, name: &str, value: &str) -> u32 {
        let entry = InternedPair::new(name, value);
        self.text_bytes += entry.text.len();

        let symbol = match self.free.pop() {
            Some(symbol) => {
                self.entries[symbol as usize] = entry;
                symbol
            }
            None => {
                self.entries.push(entry);
                u32::try_from(self.entries.len() - 1).expect("fewer than 2^32 pairs fit in memory")
            }
        };
        let (entries, hasher) = (&self.entries, &self.hasher);
        self.index.insert_unique(hash, symbol, |&other| {
            let entry = &entries[other as usize];
            hasher.hash_one((entry.name(), entry.value()))
        });
        symbol
    }

    fn unuse(&mut self, symbol: u32) {
        let entry = &mut self.entries[symbol as usize];
        entry.uses -= 1;
        if entry.uses > 0 {
            return;
        }
        let hash = self.hasher.hash_one((entry.name(), entry.value()));
        if let Ok(found) = self.index.find_entry(hash, |&other| other == symbol) {
            found.remove();
        }
        self.text_bytes -= entry.text.len();
        *entry = InternedPair::default();
        self.free.push(symbol);
    }
}

/// Names and values of a packed list, in its order.
#[derive(Clone)]
pub struct Iter<'a> {
    pairs: &'a PairInterner,
    rest: &'a [u8],
}

impl<'a> Iterator for Iter<'a> {
    type Item = (&'a str, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        let item = PackedPair::next(&mut self.rest)?;
        let entry = &self.pairs.entries[item.symbol as usize];
        Some((entry.name(), item.value().unwrap_or_else(|| entry.value())))
    }
}

impl Lookup for Iter<'_> {
    fn get(&self, name: &str) -> &str {
        self.pairs.get(self.rest, name).unwrap_or_default()
    }

    fn has(&self, name: &str) -> bool {
        self.pairs.get(self.rest, name).is_some()
    }

    fn each(&self, visit: &mut dyn FnMut(&str, &str)) {
        self.clone().for_each(|(name, value)| visit(name, value));
    }
}

/// A pair in both forms that lists have: its symbol, and the symbol of its name with an inline value.
pub(super) struct PairProbe<'a> {
    pair: Option<u32>,
    name: Option<u32>,
    value: &'a str,
}

impl PairProbe<'_> {
    pub(super) fn is_in(&self, list: &[u8]) -> bool {
        let mut rest = list;
        while let Some(item) = PackedPair::next(&mut rest) {
            let found = match item.inline {
                None => self.pair == Some(item.symbol),
                Some(value) => self.name == Some(item.symbol) && self.value.as_bytes() == value,
            };
            if found {
                return true;
            }
        }
        false
    }
}

struct PackedPair<'a> {
    symbol: u32,
    /// UTF-8.
    inline: Option<&'a [u8]>,
}

impl<'a> PackedPair<'a> {
    fn next(rest: &mut &'a [u8]) -> Option<Self> {
        if rest.is_empty() {
            return None;
        }
        let head = take_varint(rest);
        let symbol = u32::try_from(head >> 1).unwrap_or(u32::MAX);
        if head & 1 == 0 {
            return Some(Self { symbol, inline: None });
        }
        let length = usize::try_from(take_varint(rest)).unwrap_or(usize::MAX);
        let (value, after) = rest.split_at(length.min(rest.len()));
        *rest = after;
        Some(Self { symbol, inline: Some(value) })
    }

    fn value(&self) -> Option<&'a str> {
        let text = std::str::from_utf8(self.inline?);
        debug_assert!(text.is_ok());
        Some(text.unwrap_or_default())
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the low half of a hash is what is wanted")]
fn mark_and_place(hash: u64) -> (u32, usize) {
    ((hash >> 32) as u32 | 1, hash as usize & (SEEN_ONCE - 1))
}

/// 0 at the end.
pub(super) fn take_varint(rest: &mut &[u8]) -> u64 {
    let mut value = 0;
    let mut shift = 0;
    while let Some((&byte, after)) = rest.split_first() {
        *rest = after;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            break;
        }
        shift += 7;
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn lists_come_back_as_given_and_leave_nothing(
            lists in prop::collection::vec(prop::collection::vec(("[a-c\"é]{1,2}", "[x-z<\n]{0,4}"), 0..6), 1..20)
        ) {
            let mut pairs = PairInterner::new();
            let packed: Vec<_> = lists
                .iter()
                .map(|list| pairs.pack(list.iter().map(|(n, v)| (n.as_str(), v.as_str()))))
                .collect();
            for (list, packed) in lists.iter().zip(&packed) {
                let back: Vec<_> =
                    pairs.iter(packed).map(|(n, v)| (n.to_owned(), v.to_owned())).collect();
                prop_assert_eq!(list, &back);
                let shared = pairs.shared(packed).map(|(n, v)| (n.to_string(), v.to_string()));
                prop_assert_eq!(list, &shared.collect::<Vec<_>>());
                let mut json = Vec::new();
                pairs.push_json(&mut json, packed, false);
                let mut expected = Vec::new();
                let borrowed = list.iter().map(|(n, v)| (n.as_str(), v.as_str()));
                tocsin_go::json::push_labels(&mut expected, borrowed);
                prop_assert_eq!(json, expected);
                for (name, _) in list {
                    let first = list.iter().find(|(n, _)| n == name).map(|(_, v)| v.as_str());
                    prop_assert_eq!(pairs.get(packed, name), first);
                }
                prop_assert_eq!(pairs.get(packed, "absent"), None);
            }
            for packed in &packed {
                pairs.release(packed);
            }
            prop_assert_eq!(pairs.len(), 0);
        }
    }

    #[test]
    fn a_probe_finds_its_pair_as_a_symbol_and_inline() {
        let mut pairs = PairInterner::new();
        let first = pairs.pack([("pod", "first"), ("team", "db")].into_iter());
        let second = pairs.pack([("pod", "second"), ("team", "db")].into_iter());
        let is_in =
            |name, value| [&first, &second].map(|list| pairs.probe(name, value).is_in(list));
        assert_eq!(is_in("pod", "first"), [true, false]);
        assert_eq!(is_in("pod", "second"), [false, true]);
        assert_eq!(is_in("team", "db"), [true, true]);
        assert_eq!(is_in("team", "first"), [false, false]);
        assert_eq!(is_in("nobody", "db"), [false, false]);
    }

    #[test]
    fn a_pair_that_comes_twice_becomes_a_symbol() {
        let mut pairs = PairInterner::new();
        let first = pairs.pack([("severity", "critical")].into_iter());
        let second = pairs.pack([("severity", "critical")].into_iter());
        let third = pairs.pack([("severity", "critical")].into_iter());
        assert!(first.len() > second.len());
        assert_eq!(second, third);
        assert!(pairs.equal(&first, [("severity", "critical")].into_iter()));
        assert!(!pairs.equal(&first, [("severity", "warning")].into_iter()));
        assert!(!pairs.equal(&first, [].into_iter()));
    }
}
