//! Small forms of values, for tables with many rows.

use jiff::Timestamp;
use prost::encoding::{encode_varint, encoded_len_varint};

use super::pairs::take_varint;

/// Two strings of bytes in one allocation: the length of the first, then both.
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

    pub(super) fn parts(&self) -> (&[u8], &[u8]) {
        let mut rest = &self.0[..];
        let length = usize::try_from(take_varint(&mut rest)).unwrap_or_default();
        rest.split_at(length)
    }
}

/// A timestamp in 9 bytes instead of 16: its seconds have 40 bits.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
#[repr(C, packed)]
pub(super) struct PackedTime {
    high: i8,
    low: u32,
    nanos: i32,
}

#[expect(clippy::cast_possible_truncation, reason = "the two parts of 40 bits")]
impl From<Timestamp> for PackedTime {
    fn from(at: Timestamp) -> Self {
        let seconds = at.as_second();
        Self { high: (seconds >> 32) as i8, low: seconds as u32, nanos: at.subsec_nanosecond() }
    }
}

impl PackedTime {
    pub(super) fn get(self) -> Timestamp {
        let seconds = i64::from(self.high) << 32 | i64::from(self.low);
        Timestamp::new(seconds, self.nanos).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_time_can_be_packed() {
        for at in [Timestamp::MIN, Timestamp::new(-1, -1).unwrap(), Timestamp::MAX] {
            assert_eq!(PackedTime::from(at).get(), at);
        }
    }
}
