//! Sorting by labels without holding them: what decides the order is copied as bytes, which compare as the labels do.

use std::ops::Range;

use tocsin_core::label::Fingerprint;

/// Only this much of a text decides, so that sorting does not copy whole stack traces.
const COMPARED_MAX_BYTES: usize = 4 << 10;

/// Alerts, each with its key.
pub(in crate::engine) struct SortKeys {
    bytes: Vec<u8>,
    items: Vec<(Range<usize>, Fingerprint)>,
}

impl SortKeys {
    pub(in crate::engine) fn with_capacity(items: usize) -> Self {
        Self { bytes: Vec::new(), items: Vec::with_capacity(items) }
    }

    pub(in crate::engine) fn len(&self) -> usize {
        self.items.len()
    }

    /// Adds an item; `key` appends its key.
    pub(in crate::engine) fn push(&mut self, item: Fingerprint, key: impl FnOnce(&mut Vec<u8>)) {
        let start = self.bytes.len();
        key(&mut self.bytes);
        self.items.push((start..self.bytes.len(), item));
    }

    /// The first `max` items and those equal to the last of them, in runs of equal keys.
    pub(in crate::engine) fn first(
        &mut self,
        max: usize,
    ) -> impl Iterator<Item = impl ExactSizeIterator<Item = Fingerprint>> {
        let Self { bytes, items } = self;
        let key = |(range, _): &(Range<usize>, Fingerprint)| &bytes[range.clone()];
        if max < items.len() {
            let last = key(items.select_nth_unstable_by_key(max, key).1);
            items.retain(|item| key(item) <= last);
        }
        items.sort_unstable_by_key(key);
        let runs = items.chunk_by(move |one, next| key(one) == key(next));
        runs.map(|run| run.iter().map(|(_, item)| *item))
    }
}

/// Appends a text, which comes after those that it begins with; `None` comes last.
pub(in crate::engine) fn push_text(key: &mut Vec<u8>, text: Option<&str>) {
    match text {
        // No byte of UTF-8 is above 0xf4.
        Some(text) => {
            let compared = &text.as_bytes()[..text.len().min(COMPARED_MAX_BYTES)];
            key.extend(compared.iter().map(|byte| byte + 1));
            key.push(0);
        }
        None => key.push(u8::MAX),
    }
}

/// Appends labels, in the order of [`tocsin_core::label::Labels::order`].
pub(in crate::engine) fn push_labels<'a>(
    key: &mut Vec<u8>,
    labels: impl Iterator<Item = (&'a str, &'a str)>,
) {
    let (start, mut count) = (key.len(), 0_u32);
    key.extend(count.to_be_bytes());
    for (name, value) in labels {
        let name_at = key.len();
        push_text(key, Some(name));
        // The smaller name is missing in the other set, which therefore comes first.
        key[name_at..].iter_mut().for_each(|byte| *byte = !*byte);
        push_text(key, Some(value));
        count += 1;
    }
    key[start..][..4].copy_from_slice(&count.to_be_bytes());
}
