//! Frames on a connection: `u32 length | u8 type | payload`, big-endian. A type with its highest bit set has a packed payload: `u32 length before | zstd`.

use std::cell::RefCell;
use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};
use zstd::bulk::{Compressor, Decompressor};

/// Size limit of a payload. The record of a notification has up to 16 bytes for each of its alerts.
pub(crate) const FRAME_MAX: usize = 64 * 1024 * 1024;
/// Size limit of a payload that is packed.
const PACK_MAX: usize = 4 * 1024 * 1024;
/// The limit before the handshake is done.
pub(crate) const HELLO_MAX: usize = 16 * 1024;
const HEAD: usize = 5;
/// Set in the type of a packed frame.
const PACKED: u8 = 0x80;
/// Bytes before a packed payload.
const PACKED_HEAD: usize = 4;
/// Shorter payloads are sent as they are.
const PACK_MIN: usize = 1024;
/// zstd's fastest ordinary level: alerts of one source shrink to a fifth, and more effort gains little.
const PACK_LEVEL: i32 = 1;

thread_local! {
    /// One for all connections: it keeps buffers as large as its payloads. Without one, these are sent as they are.
    static PACKER: RefCell<Option<Compressor<'static>>> = RefCell::new(Compressor::new(PACK_LEVEL).ok());
    /// Making one costs more than unpacking a few alerts.
    static UNPACKER: RefCell<Decompressor<'static>> = RefCell::default();
}

/// One frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) kind: u8,
    pub(crate) payload: Bytes,
}

/// A frame above the size limit.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("cluster message of {0} bytes exceeds the size limit")]
pub(crate) struct TooLong(usize);

/// Takes one frame from the front of `buffer`, if it is whole.
/// # Errors
/// [`TooLong`].
pub(crate) fn parse(buffer: &mut BytesMut, max: usize) -> Result<Option<Frame>, TooLong> {
    let Some((head, _)) = buffer.split_first_chunk::<HEAD>() else { return Ok(None) };
    let [l0, l1, l2, l3, kind] = *head;
    let length = usize::try_from(u32::from_be_bytes([l0, l1, l2, l3])).unwrap_or(usize::MAX);
    if max < length {
        return Err(TooLong(length));
    }
    if buffer.len() < HEAD + length {
        buffer.reserve(HEAD + length - buffer.len());
        return Ok(None);
    }
    buffer.advance(HEAD);
    Ok(Some(Frame { kind, payload: buffer.split_to(length).freeze() }))
}

/// Appends a frame to `out`.
pub(crate) fn put(kind: u8, payload: &[u8], out: &mut BytesMut) {
    out.reserve(HEAD + payload.len());
    out.put_u32(u32::try_from(payload.len()).unwrap_or(u32::MAX));
    out.put_u8(kind);
    out.put_slice(payload);
}

impl Frame {
    /// The frame with its payload unpacked.
    /// # Errors
    /// On a payload that is not packed as its type says, or that would be too long.
    pub(crate) fn unpacked(self, max: usize) -> io::Result<Self> {
        if self.kind & PACKED == 0 {
            return Ok(self);
        }
        let invalid = || io::Error::from(io::ErrorKind::InvalidData);
        let (length, packed) =
            self.payload.split_first_chunk::<PACKED_HEAD>().ok_or_else(invalid)?;
        let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        if max.min(PACK_MAX) < length {
            return Err(invalid());
        }
        let payload = UNPACKER.with_borrow_mut(|zstd| zstd.decompress(packed, length))?;
        Ok(Self { kind: self.kind & !PACKED, payload: payload.into() })
    }
}

/// Appends a frame to `out`, packed if that makes it shorter.
pub(crate) fn put_packed(kind: u8, payload: &[u8], out: &mut BytesMut) {
    match pack(payload) {
        Some(packed) => put(kind | PACKED, &packed, out),
        None => put(kind, payload, out),
    }
}

fn pack(payload: &[u8]) -> Option<Vec<u8>> {
    if !(PACK_MIN..=PACK_MAX).contains(&payload.len()) {
        return None;
    }
    let mut packed = u32::try_from(payload.len()).ok()?.to_be_bytes().to_vec();
    packed.extend(PACKER.with_borrow_mut(|zstd| zstd.as_mut()?.compress(payload).ok())?);
    (packed.len() < payload.len()).then_some(packed)
}

/// Reads frames; may be cancelled at any point without losing bytes.
pub(crate) struct FrameReader<R> {
    io: R,
    buffer: BytesMut,
    pub(crate) max: usize,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub(crate) fn new(io: R, max: usize) -> Self {
        Self { io, buffer: BytesMut::with_capacity(8 * 1024), max }
    }

    /// The next frame; `None` at the end of the stream.
    pub(crate) async fn next(&mut self) -> io::Result<Option<Frame>> {
        loop {
            let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
            if let Some(frame) = parse(&mut self.buffer, self.max).map_err(invalid)? {
                return frame.unpacked(self.max).map(Some);
            }
            if self.io.read_buf(&mut self.buffer).await? == 0 {
                return Ok(None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn frames_survive_any_cut(frames in proptest::collection::vec((any::<u8>(), proptest::collection::vec(any::<u8>(), 0..100)), 0..10), step in 1usize..50) {
            let mut bytes = BytesMut::new();
            for (kind, payload) in &frames {
                put(*kind, payload, &mut bytes);
            }
            let (mut buffer, mut read) = (BytesMut::new(), Vec::new());
            for chunk in bytes.chunks(step) {
                buffer.extend_from_slice(chunk);
                while let Some(frame) = parse(&mut buffer, 100).unwrap() {
                    read.push((frame.kind, frame.payload.to_vec()));
                }
            }
            prop_assert_eq!(read, frames);
        }

        #[test]
        fn no_bytes_make_the_reader_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let mut buffer = BytesMut::from(&bytes[..]);
            while let Ok(Some(frame)) = parse(&mut buffer, 64) {
                let _ = frame.unpacked(64).map(crate::wire::message::Message::decode);
            }
        }
    }

    #[test]
    fn long_payloads_are_packed_and_read_again() {
        let payload = b"alertname=Down instance=a ".repeat(200);
        let (mut packed, mut plain) = (BytesMut::new(), BytesMut::new());
        put_packed(7, &payload, &mut packed);
        put(7, &payload, &mut plain);
        assert!(packed.len() * 10 < plain.len());
        for mut bytes in [packed, plain] {
            let frame = parse(&mut bytes, FRAME_MAX).unwrap().unwrap().unpacked(FRAME_MAX).unwrap();
            assert_eq!((frame.kind, &frame.payload[..]), (7, &payload[..]));
        }
        let mut short = BytesMut::new();
        put_packed(7, &payload[..900], &mut short);
        assert_eq!(short[4], 7);
    }

    #[test]
    fn a_payload_that_claims_too_much_is_refused() {
        let frame = |payload: &'static [u8]| Frame { kind: 0x87, payload: payload.into() };
        for payload in [&b""[..], b"\xff\xff\xff\xff1234", b"\0\0\0\x09no zstd"] {
            assert!(frame(payload).unpacked(FRAME_MAX).is_err());
        }
    }

    #[test]
    fn a_long_frame_is_refused_before_it_is_read() {
        let mut buffer = BytesMut::from(&[0, 1, 0, 0, 9][..]);
        assert_eq!(parse(&mut buffer, HELLO_MAX), Err(TooLong(65_536)));
    }
}
