//! What the encodings of all records share. Each kind is one protobuf message, defined beside its
//! table. Field numbers are never reused, and an older reader skips what it does not know.

use std::cell::RefCell;

use bytes::{BufMut, Bytes, BytesMut};
use jiff::Timestamp;
use prost::Message;
use prost::encoding::{self, DecodeContext, WireType, encode_varint};
use tocsin_cluster::Malformed;

/// A name with its value.
pub(in crate::engine) type PairRef<'a> = (&'a str, &'a str);

/// A moment, as `google.protobuf.Timestamp`.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(in crate::engine) struct Time {
    #[prost(int64, tag = "1")]
    pub(in crate::engine) seconds: i64,
    #[prost(int32, tag = "2")]
    pub(in crate::engine) nanos: i32,
}

impl From<Timestamp> for Time {
    fn from(at: Timestamp) -> Self {
        Self { seconds: at.as_second(), nanos: at.subsec_nanosecond() }
    }
}

/// The field of an alert, a timeline and a heartbeat that holds its labels: name, value, name, value, … sorted by name.
pub(in crate::engine) const LABELS: u8 = 1;
/// Bytes that are cut from a block which they share with the next ones, so keep only copies. The log's thread then reads the records of a post
/// in a row, and frees one block. One that has grown for a large record goes with that.
pub(in crate::engine) fn short_lived(write: impl FnOnce(&mut BytesMut)) -> Bytes {
    const BLOCK_BYTES: usize = 16 * 1024;
    const ROOM_MIN: usize = 1024;
    thread_local!(static BLOCK: RefCell<BytesMut> = RefCell::default());
    BLOCK.with_borrow_mut(|block| {
        // In case the last `write` has panicked.
        block.clear();
        if block.capacity() < ROOM_MIN {
            *block = BytesMut::with_capacity(BLOCK_BYTES);
        }
        write(block);
        let written = if block.len() < BLOCK_BYTES { block.split() } else { std::mem::take(block) };
        written.freeze()
    })
}

/// A [`short_lived`] copy.
pub(in crate::engine) fn copy(bytes: &[u8]) -> Bytes {
    short_lived(|out| out.put_slice(bytes))
}

/// The [`short_lived`] bytes of a body.
pub(in crate::engine) fn encode(body: &impl Message) -> Bytes {
    short_lived(|out| body.encode(out).expect("the block grows"))
}

/// Takes a field from the front of a message: its number, and its bytes if it is a text or a message.
#[inline(always)]
pub(super) fn next_field<'a>(
    rest: &mut &'a [u8],
) -> Result<(u32, Option<&'a [u8]>), prost::DecodeError> {
    // Nearly every field is a short text, whose key and length are a byte each.
    if let [key @ 8..0x80, length @ ..0x80, after @ ..] = *rest
        && key & 7 == WireType::LengthDelimited as u8
        && let Some((field, after)) = after.split_at_checked(usize::from(*length))
    {
        *rest = after;
        return Ok((u32::from(key >> 3), Some(field)));
    }
    any_field(rest)
}

fn any_field<'a>(rest: &mut &'a [u8]) -> Result<(u32, Option<&'a [u8]>), prost::DecodeError> {
    let (tag, kind) = encoding::decode_key(rest)?;
    let mut field = *rest;
    encoding::skip_field(kind, tag, rest, DecodeContext::default())?;
    if kind != WireType::LengthDelimited {
        return Ok((tag, None));
    }
    encoding::decode_varint(&mut field)?;
    Ok((tag, Some(&field[..field.len() - rest.len()])))
}

/// Appends what [`take_pairs`] reads.
pub(super) fn put_pairs<'a>(
    out: &mut impl BufMut,
    field: u8,
    pairs: impl Iterator<Item = PairRef<'a>>,
) {
    for (name, value) in pairs {
        put_text(out, field, name);
        put_text(out, field, value);
    }
}

pub(super) fn put_text(out: &mut impl BufMut, tag: u8, text: &str) {
    put_bytes(out, tag, text.as_bytes());
}

pub(super) fn put_bytes(out: &mut impl BufMut, tag: u8, bytes: &[u8]) {
    let key = tag << 3 | WireType::LengthDelimited as u8;
    match u8::try_from(bytes.len()) {
        Ok(length @ ..0x80) => out.put_slice(&[key, length]),
        _ => {
            out.put_u8(key);
            encode_varint(bytes.len() as u64, out);
        }
    }
    out.put_slice(bytes);
}

/// Reads a body.
/// # Errors
/// [`Malformed`] when the bytes are not such a message.
pub(in crate::engine) fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, Malformed> {
    M::decode(bytes).map_err(|error| Malformed(error.to_string()))
}

/// A key that is a text.
/// # Errors
/// [`Malformed`] when it is none.
pub(in crate::engine) fn text(key: &[u8]) -> Result<&str, Malformed> {
    std::str::from_utf8(key).map_err(|_| Malformed("key is not valid UTF-8".to_owned()))
}

/// A required moment.
/// # Errors
/// [`Malformed`] when it is absent or outside the range of [`Timestamp`].
pub(in crate::engine) fn moment(at: Option<Time>, field: &str) -> Result<Timestamp, Malformed> {
    let at = at.ok_or_else(|| Malformed(format!("{field} is missing")))?;
    Timestamp::new(at.seconds, at.nanos).map_err(|error| Malformed(format!("{field}: {error}")))
}

pub(super) fn optional_moment(
    time: Option<Time>,
    field: &str,
) -> Result<Option<Timestamp>, Malformed> {
    time.map(|time| moment(Some(time), field)).transpose()
}

/// Takes the names and values of a field from the front of a body, without copies. Every version writes them there.
/// # Errors
/// [`Malformed`] when a field is cut off, a value is missing, or one is no text.
pub(in crate::engine) fn take_pairs<'a>(
    body: &mut &'a [u8],
    field: u8,
) -> Result<Vec<PairRef<'a>>, Malformed> {
    let mut pairs = Vec::with_capacity(8);
    while let Some(name) = take_text(body, field)? {
        let value = take_text(body, field)?;
        pairs.push((
            name,
            value.ok_or_else(|| {
                Malformed("a label or annotation has a name but no value".to_owned())
            })?,
        ));
    }
    Ok(pairs)
}

/// `None` if the body does not begin with that field.
pub(super) fn take_text<'a>(body: &mut &'a [u8], field: u8) -> Result<Option<&'a str>, Malformed> {
    if body.first().is_none_or(|key| key >> 3 != field) {
        return Ok(None);
    }
    let (_, bytes) = next_field(body).map_err(|error| Malformed(error.to_string()))?;
    let text = bytes.and_then(|bytes| std::str::from_utf8(bytes).ok());
    text.map(Some).ok_or_else(|| Malformed("a name or value is not valid UTF-8".to_owned()))
}

#[cfg(test)]
pub(in crate::engine) mod tests {
    use super::*;

    #[derive(Message)]
    struct TextsBody {
        #[prost(string, repeated, tag = "1")]
        labels: Vec<String>,
        #[prost(string, repeated, tag = "2")]
        annotations: Vec<String>,
    }

    /// Labels and annotations, each as name, value, name, value, …, encoded by prost.
    pub(in crate::engine) fn texts(labels: &[&str], annotations: &[&str]) -> Vec<u8> {
        let owned = |flat: &[&str]| flat.iter().map(|text| (*text).to_owned()).collect();
        TextsBody { labels: owned(labels), annotations: owned(annotations) }.encode_to_vec()
    }

    #[test]
    fn a_block_that_has_grown_for_a_large_record_is_not_kept() {
        let (small, next) = (copy(b"small"), copy(b"next"));
        assert_eq!(small.as_ptr_range().end, next.as_ptr());
        let large = copy(&[1; 100_000]);
        let _after = copy(b"after");
        assert!(large.is_unique());
    }

    #[test]
    fn what_is_missing_is_malformed() {
        assert!(moment(None, "startsAt").is_err());
        assert!(moment(Some(Time { seconds: i64::MAX, nanos: 0 }), "startsAt").is_err());
        for body in [&b"\x0a\x01a"[..], b"\x0a\x01a\x0a\x01\xff", b"\x0a\x02a", b"\x08\x01\x08\x01"]
        {
            assert!(take_pairs(&mut { body }, LABELS).is_err(), "{body:?}");
        }
    }
}
