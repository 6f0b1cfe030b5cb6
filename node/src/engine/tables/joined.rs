//! Two strings of bytes in one allocation, for tables with many rows.

use prost::encoding::{encode_varint, encoded_len_varint};

use super::pairs::take_varint;

/// The length of the first, then both.
#[derive(Default)]
pub(super) struct Joined(Box<[u8]>);

impl Joined {
    pub(super) fn new(first: &[u8], second: &[u8]) -> Self {
        let length = first.len() as u64;
        let mut bytes = Vec::with_capacity(encoded_len_varint(length) + first.len() + second.len());
        encode_varint(length, &mut bytes);
        bytes.extend_from_slice(first);
        bytes.extend_from_slice(second);
        Self(bytes.into())
    }

    /// Its first and last byte: reading them fetches a short one into the processor's cache.
    pub(super) fn ends(&self) -> [Option<u8>; 2] {
        [self.0.first().copied(), self.0.last().copied()]
    }

    pub(super) fn parts(&self) -> (&[u8], &[u8]) {
        let mut rest = &self.0[..];
        let length = usize::try_from(take_varint(&mut rest)).unwrap_or_default();
        rest.split_at(length)
    }
}
