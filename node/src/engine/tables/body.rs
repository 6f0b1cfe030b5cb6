//! The bytes of the records: one protobuf message for each kind. Numbers are never reused; an older reader skips what
//! it does not know.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use jiff::Timestamp;
use prost::Message;
use prost::encoding::{self, DecodeContext, WireType, encode_varint, message};
use tocsin_cluster::{Malformed, Renewal};
use tocsin_core::alert::{Alert, Times};
use tocsin_core::firing_period::Continuity;
use tocsin_core::label;
use tocsin_core::time::{Offset, Offsets};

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
/// The field of an alert that holds its annotations, as the labels.
const ANNOTATIONS: u8 = 2;
/// The field of an alert that holds the link to its source; absent if that is empty.
const GENERATOR_URL: u8 = 3;
/// The field of [`TimesBody::ends_at`].
const ENDS_AT: u32 = 5;

/// What follows the texts of an alert.
#[derive(Clone, PartialEq, Message)]
struct TimesBody {
    #[prost(message, optional, tag = "4")]
    starts_at: Option<Time>,
    #[prost(message, optional, tag = "5")]
    ends_at: Option<Time>,
    #[prost(message, optional, tag = "6")]
    updated_at: Option<Time>,
    #[prost(message, optional, tag = "7")]
    received_at: Option<Time>,
    /// The end was computed from the resolve timeout.
    #[prost(bool, tag = "8")]
    timeout: bool,
    /// The sender said that it is resolved.
    #[prost(bool, tag = "9")]
    explicit_end: bool,
    /// Minutes ahead of UTC in which the start is shown.
    #[prost(sint32, tag = "10")]
    starts_offset: i32,
    /// As that of the start.
    #[prost(sint32, tag = "11")]
    ends_offset: i32,
    /// A node has found the alert expired.
    #[prost(bool, tag = "12")]
    settled: bool,
    /// See [`Continuity`].
    #[prost(message, optional, tag = "13")]
    outage_since: Option<Time>,
    #[prost(message, optional, tag = "14")]
    fired_at: Option<Time>,
}

/// An alert with borrowed texts: as it is encoded, decoded and stored, which happens at every post.
pub(in crate::engine) struct AlertParts<'a, P> {
    /// Sorted by name, as the annotations.
    pub(in crate::engine) labels: P,
    pub(in crate::engine) annotations: P,
    pub(in crate::engine) generator_url: &'a str,
    pub(in crate::engine) times: Times,
}

impl<'a> AlertParts<'a, label::Iter<'a>> {
    pub(in crate::engine) fn of(alert: &'a Alert) -> Self {
        let (labels, annotations) = (alert.labels.iter(), alert.annotations.iter());
        Self { labels, annotations, generator_url: &alert.generator_url, times: alert.times() }
    }
}

impl<'a> AlertParts<'a, Vec<PairRef<'a>>> {
    /// # Errors
    /// [`Malformed`] when the bytes are no alert.
    pub(in crate::engine) fn decode(mut body: &'a [u8]) -> Result<Self, Malformed> {
        let labels = take_pairs(&mut body, LABELS)?;
        let annotations = take_pairs(&mut body, ANNOTATIONS)?;
        let generator_url = take_text(&mut body, GENERATOR_URL)?.unwrap_or_default();
        Ok(Self { labels, annotations, generator_url, times: decode_times(body)? })
    }

    pub(in crate::engine) fn iterated(
        &self,
    ) -> AlertParts<'a, impl Iterator<Item = PairRef<'a>> + Clone> {
        let [labels, annotations] =
            [&self.labels, &self.annotations].map(|all| all.iter().copied());
        AlertParts { labels, annotations, generator_url: self.generator_url, times: self.times }
    }
}

/// Reads what follows the texts of an alert.
/// # Errors
/// [`Malformed`] when a time is missing or is none.
pub(in crate::engine) fn decode_times(bytes: &[u8]) -> Result<Times, Malformed> {
    let times: TimesBody = decode(bytes)?;
    let [start, end] = [times.starts_offset, times.ends_offset].map(Offset::of_minutes);
    Ok(Times {
        starts_at: moment(times.starts_at, "startsAt")?,
        ends_at: moment(times.ends_at, "endsAt")?,
        updated_at: moment(times.updated_at, "updatedAt")?,
        received_at: moment(times.received_at, "receivedAt")?,
        continuity: Continuity {
            since: optional_moment(times.outage_since, "outageSince")?,
            fired_at: optional_moment(times.fired_at, "firedAt")?,
        },
        timeout: times.timeout,
        explicit_end: times.explicit_end,
        settled: times.settled,
        offsets: Offsets { start, end },
    })
}

impl<'a, P: Iterator<Item = PairRef<'a>>> AlertParts<'a, P> {
    /// What follows the texts of a body, if they are these. Comparing them costs far less than decoding.
    pub(in crate::engine) fn strip_texts(mut self, mut body: &[u8]) -> Option<&[u8]> {
        let mut strip = |field: u8, text: &str| {
            next_field(&mut body).ok() == Some((field.into(), Some(text.as_bytes())))
        };
        let mut strip_pair = |field, (name, value)| strip(field, name) && strip(field, value);
        let are_equal = self.labels.all(|pair| strip_pair(LABELS, pair))
            && self.annotations.all(|pair| strip_pair(ANNOTATIONS, pair))
            && (self.generator_url.is_empty() || strip(GENERATOR_URL, self.generator_url));
        (are_equal && GENERATOR_URL < body.first()? >> 3).then_some(body)
    }

    /// See [`short_lived`].
    pub(in crate::engine) fn encode(self) -> Bytes {
        short_lived(|out| self.put(out))
    }

    fn put(self, out: &mut BytesMut) {
        put_pairs(out, LABELS, self.labels);
        put_pairs(out, ANNOTATIONS, self.annotations);
        if !self.generator_url.is_empty() {
            put_text(out, GENERATOR_URL, self.generator_url);
        }
        let Times {
            starts_at,
            ends_at,
            updated_at,
            received_at,
            continuity,
            timeout,
            explicit_end,
            offsets,
            settled,
        } = self.times;
        for (tag, at) in [(4, starts_at), (7, received_at)] {
            message::encode(tag, &Time::from(at), out);
        }
        for (tag, flag) in [(8, timeout), (9, explicit_end)] {
            if flag {
                encoding::bool::encode(tag, &flag, out);
            }
        }
        for (tag, offset) in [(10, offsets.start), (11, offsets.end)] {
            if offset != Offset::default() {
                encoding::sint32::encode(tag, &offset.minutes(), out);
            }
        }
        if settled {
            encoding::bool::encode(12, &settled, out);
        }
        for (tag, at) in [(13, continuity.since), (14, continuity.fired_at)] {
            if let Some(at) = at {
                message::encode(tag, &Time::from(at), out);
            }
        }
        // Last, since a repeat moves them: see [`alert_renewal`].
        for (tag, at) in [(ENDS_AT, ends_at), (6, updated_at)] {
            message::encode(tag, &Time::from(at), out);
        }
    }
}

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

/// A repeated alert differs from its end on.
pub(in crate::engine) fn alert_renewal(body: &[u8]) -> Option<Renewal> {
    let mut rest = body;
    loop {
        let fixed_len = body.len() - rest.len();
        if let (ENDS_AT, Some(time)) = next_field(&mut rest).ok()? {
            let ends_at_ms = Time::decode(time).ok()?.seconds.saturating_mul(1000);
            return Some(Renewal { fixed_len, ends_at_ms });
        }
    }
}

/// Takes a field from the front of a message: its number, and its bytes if it is a text or a message.
#[inline(always)]
fn next_field<'a>(rest: &mut &'a [u8]) -> Result<(u32, Option<&'a [u8]>), prost::DecodeError> {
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
fn put_pairs<'a>(out: &mut impl BufMut, field: u8, pairs: impl Iterator<Item = PairRef<'a>>) {
    for (name, value) in pairs {
        put_text(out, field, name);
        put_text(out, field, value);
    }
}

fn put_text(out: &mut impl BufMut, tag: u8, text: &str) {
    put_bytes(out, tag, text.as_bytes());
}

fn put_bytes(out: &mut impl BufMut, tag: u8, bytes: &[u8]) {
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
    std::str::from_utf8(key).map_err(|_| Malformed("key is no text".to_owned()))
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
        pairs.push((name, value.ok_or_else(|| Malformed("a name without a value".to_owned()))?));
    }
    Ok(pairs)
}

/// `None` if the body does not begin with that field.
fn take_text<'a>(body: &mut &'a [u8], field: u8) -> Result<Option<&'a str>, Malformed> {
    if body.first().is_none_or(|key| key >> 3 != field) {
        return Ok(None);
    }
    let (_, bytes) = next_field(body).map_err(|error| Malformed(error.to_string()))?;
    let text = bytes.and_then(|bytes| std::str::from_utf8(bytes).ok());
    text.map(Some).ok_or_else(|| Malformed("a name or value is no text".to_owned()))
}

/// An entry of the notification log. Fields 1 to 8 are upstream's `nflogpb.Entry`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct LogBody {
    #[prost(bytes = "vec", tag = "1")]
    pub(in crate::engine) group_key: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    pub(in crate::engine) receiver: Option<ReceiverBody>,
    #[prost(message, optional, tag = "5")]
    pub(in crate::engine) timestamp: Option<Time>,
    #[prost(uint64, repeated, tag = "6")]
    pub(in crate::engine) firing: Vec<u64>,
    #[prost(uint64, repeated, tag = "7")]
    pub(in crate::engine) resolved: Vec<u64>,
    #[prost(btree_map = "string, message", tag = "8")]
    pub(in crate::engine) data: BTreeMap<String, DataBody>,
    /// When the group was due. Not in upstream's entries: `timestamp` stands in.
    #[prost(message, optional, tag = "100")]
    pub(in crate::engine) flush_at: Option<Time>,
}

/// Upstream's `nflogpb.Receiver`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct ReceiverBody {
    #[prost(string, tag = "1")]
    pub(in crate::engine) group_name: String,
    #[prost(string, tag = "2")]
    pub(in crate::engine) integration: String,
    #[prost(uint32, tag = "3")]
    pub(in crate::engine) index: u32,
}

/// Upstream's `nflogpb.ReceiverDataValue`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct DataBody {
    #[prost(oneof = "DataValueBody", tags = "1, 2, 3")]
    pub(in crate::engine) value: Option<DataValueBody>,
}

/// The alternatives of [`DataBody`].
#[derive(Clone, PartialEq, prost::Oneof)]
pub(in crate::engine) enum DataValueBody {
    #[prost(string, tag = "1")]
    Text(String),
    #[prost(int64, tag = "2")]
    Int(i64),
    #[prost(double, tag = "3")]
    Double(f64),
}

/// The last attempts of an integration for a group.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct HistoryBody {
    /// Oldest first.
    #[prost(message, repeated, tag = "1")]
    pub(in crate::engine) attempts: Vec<AttemptBody>,
    /// Oldest first: attempts that may have arrived although they failed.
    #[prost(message, repeated, tag = "2")]
    pub(in crate::engine) unconfirmed: Vec<LogBody>,
    /// Attempts after the first ones that are no longer here.
    #[prost(uint32, tag = "3")]
    pub(in crate::engine) dropped: u32,
    #[prost(message, optional, tag = "4")]
    pub(in crate::engine) failing_since: Option<Time>,
}

/// The one field of a [`HistoryBody`] that every flush reads.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct UnconfirmedBody {
    #[prost(message, repeated, tag = "2")]
    pub(in crate::engine) unconfirmed: Vec<LogBody>,
}

/// One attempt.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct AttemptBody {
    #[prost(message, optional, tag = "1")]
    pub(in crate::engine) at: Option<Time>,
    #[prost(string, tag = "2")]
    pub(in crate::engine) node: String,
    /// Upstream's words for the reason.
    #[prost(string, tag = "3")]
    pub(in crate::engine) reason: String,
    /// 0 sent, 1 retried, 2 failed.
    #[prost(uint32, tag = "4")]
    pub(in crate::engine) outcome: u32,
    #[prost(string, tag = "5")]
    pub(in crate::engine) text: String,
    #[prost(uint32, tag = "6")]
    pub(in crate::engine) firing: u32,
    #[prost(uint32, tag = "7")]
    pub(in crate::engine) resolved: u32,
}

/// What an integration was notified of.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct NotifiedBody {
    /// The last notification; absent if the log has none.
    #[prost(message, optional, tag = "1")]
    pub(in crate::engine) at: Option<Time>,
    #[prost(message, optional, tag = "2")]
    pub(in crate::engine) flushed_at: Option<Time>,
    #[prost(fixed64, repeated, tag = "3")]
    pub(in crate::engine) firing: Vec<u64>,
    #[prost(fixed64, repeated, tag = "4")]
    pub(in crate::engine) unresolved: Vec<u64>,
}

/// The timeline of an alert in one group, without its [`LABELS`].
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct TimelineBody {
    #[prost(string, tag = "2")]
    pub(in crate::engine) receiver: String,
    /// The key of the group's route.
    #[prost(string, tag = "3")]
    pub(in crate::engine) route: String,
    /// [`TimelineStory`], which the table keeps as it is.
    #[prost(bytes = "vec", tag = "4")]
    pub(in crate::engine) story: Vec<u8>,
}

impl TimelineBody {
    /// The [`short_lived`] bytes of a [`TimelineBody`] with its labels.
    pub(in crate::engine) fn encode_parts<'a>(
        labels: impl Iterator<Item = PairRef<'a>>,
        receiver: &str,
        route: &str,
        story: &[u8],
    ) -> Bytes {
        short_lived(|out| {
            put_pairs(out, LABELS, labels);
            put_text(out, 2, receiver);
            put_text(out, 3, route);
            put_bytes(out, 4, story);
        })
    }
}

/// What happened to an alert.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct TimelineStory {
    /// Which of the labels are those of the group, counted from 0.
    #[prost(uint32, repeated, tag = "1")]
    pub(in crate::engine) group: Vec<u32>,
    /// Oldest first.
    #[prost(message, repeated, tag = "2")]
    pub(in crate::engine) events: Vec<TimelineEventBody>,
    /// Events after the first one that are no longer here.
    #[prost(uint32, tag = "3")]
    pub(in crate::engine) dropped: u32,
    /// Oldest first; none while no event is dropped.
    #[prost(message, repeated, tag = "4")]
    pub(in crate::engine) days: Vec<DayBody>,
    /// The beginning of the alert's summary.
    #[prost(string, tag = "5")]
    pub(in crate::engine) summary: String,
}

/// The tally of a day.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct DayBody {
    /// Since 1970.
    #[prost(int32, tag = "1")]
    pub(in crate::engine) day: i32,
    #[prost(uint32, tag = "2")]
    pub(in crate::engine) fired: u32,
    #[prost(uint64, tag = "3")]
    pub(in crate::engine) firing_ms: u64,
    #[prost(uint32, tag = "4")]
    pub(in crate::engine) notified: u32,
    #[prost(uint32, tag = "5")]
    pub(in crate::engine) taken: u32,
}

/// One event.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct TimelineEventBody {
    /// Milliseconds since the event before; of the first one, since 1970.
    #[prost(int64, tag = "1")]
    pub(in crate::engine) after_ms: i64,
    /// 0 fired, 1 ended, 2 silenced, 3 muted during intervals, 4 muted outside intervals, 5 inhibited, 6 no longer muted,
    /// 7 notified as firing, 8 notified as resolved.
    #[prost(uint32, tag = "2")]
    pub(in crate::engine) kind: u32,
    /// The author of the silence or of its withdrawal, the names of the intervals, the inhibiting
    /// alert or the integration.
    #[prost(string, tag = "3")]
    pub(in crate::engine) by: String,
    /// When the silence ends, in milliseconds since 1970.
    #[prost(int64, tag = "4")]
    pub(in crate::engine) until_ms: i64,
    #[prost(string, tag = "5")]
    pub(in crate::engine) comment: String,
    #[prost(string, tag = "6")]
    pub(in crate::engine) silence: String,
    /// The silence says that its author has taken the alert.
    #[prost(bool, tag = "7")]
    pub(in crate::engine) is_acknowledgement: bool,
    /// Of an end: 0 not known, 1 resolved by its source, 2 expired.
    #[prost(uint32, tag = "8")]
    pub(in crate::engine) cause: u32,
}

/// A silence with its expiry: upstream's `silencepb.MeshSilence`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct MeshSilence {
    #[prost(message, optional, tag = "1")]
    pub(in crate::engine) silence: Option<SilenceBody>,
    #[prost(message, optional, tag = "2")]
    pub(in crate::engine) expires_at: Option<Time>,
}

/// Upstream's `silencepb.Silence`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct SilenceBody {
    #[prost(string, tag = "1")]
    pub(in crate::engine) id: String,
    /// The first set again, for readers older than 0.32.
    #[prost(message, repeated, tag = "2")]
    pub(in crate::engine) matchers: Vec<MatcherBody>,
    #[prost(message, optional, tag = "3")]
    pub(in crate::engine) starts_at: Option<Time>,
    #[prost(message, optional, tag = "4")]
    pub(in crate::engine) ends_at: Option<Time>,
    #[prost(message, optional, tag = "5")]
    pub(in crate::engine) updated_at: Option<Time>,
    /// Of old versions of upstream: the first one holds comment and author.
    #[prost(message, repeated, tag = "7")]
    pub(in crate::engine) comments: Vec<CommentBody>,
    #[prost(string, tag = "8")]
    pub(in crate::engine) created_by: String,
    #[prost(string, tag = "9")]
    pub(in crate::engine) comment: String,
    #[prost(btree_map = "string, string", tag = "10")]
    pub(in crate::engine) annotations: BTreeMap<String, String>,
    #[prost(message, repeated, tag = "11")]
    pub(in crate::engine) matcher_sets: Vec<MatcherSetBody>,
    #[prost(message, repeated, tag = "12")]
    pub(in crate::engine) receiver_matcher_sets: Vec<MatcherSetBody>,
    /// Tocsin's own, as is the next field. Upstream and older releases ignore and drop both.
    #[prost(string, tag = "1001")]
    pub(in crate::engine) created_by_login: String,
    #[prost(string, tag = "1002")]
    pub(in crate::engine) updated_by_login: String,
}

/// Upstream's `silencepb.Comment`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct CommentBody {
    #[prost(string, tag = "1")]
    pub(in crate::engine) author: String,
    #[prost(string, tag = "2")]
    pub(in crate::engine) comment: String,
}

/// Upstream's `silencepb.MatcherSet`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct MatcherSetBody {
    #[prost(message, repeated, tag = "1")]
    pub(in crate::engine) matchers: Vec<MatcherBody>,
}

/// Upstream's `silencepb.Matcher`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct MatcherBody {
    /// 0 `=`, 1 `=~`, 2 `!=`, 3 `!~`.
    #[prost(int32, tag = "1")]
    pub(in crate::engine) op: i32,
    #[prost(string, tag = "2")]
    pub(in crate::engine) name: String,
    #[prost(string, tag = "3")]
    pub(in crate::engine) pattern: String,
}

/// A log entry with its expiry: upstream's `nflogpb.MeshEntry`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct MeshEntry {
    #[prost(message, optional, tag = "1")]
    pub(in crate::engine) entry: Option<LogBody>,
    #[prost(message, optional, tag = "2")]
    pub(in crate::engine) expires_at: Option<Time>,
}

/// The entries of one node's files of silences. Nodes that do not know the kind pass it on.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct SilenceListBody {
    #[prost(fixed64, repeated, tag = "1")]
    pub(in crate::engine) entries: Vec<u64>,
}

/// A record about reloads; its key says which fields count. Nodes that do not know the kind pass it on.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct ReloadBody {
    /// Of a request: the names of the nodes that are asked.
    #[prost(string, repeated, tag = "1")]
    pub(in crate::engine) nodes: Vec<String>,
    /// What is wrong with a node's files.
    #[prost(string, repeated, tag = "2")]
    pub(in crate::engine) mistakes: Vec<String>,
    /// Of an answer without mistakes: the hash of the configuration in these files.
    #[prost(fixed64, tag = "3")]
    pub(in crate::engine) config_hash: u64,
    /// Of an answer without mistakes: the warnings. Older nodes ignore the field.
    #[prost(string, repeated, tag = "4")]
    pub(in crate::engine) warnings: Vec<String>,
    /// Of an answer without mistakes: the digest of the secrets. Older nodes send none.
    #[prost(fixed64, optional, tag = "5")]
    pub(in crate::engine) secrets_digest: Option<u64>,
    /// Of an answer without mistakes: the digest of the names of files. Older nodes send none.
    #[prost(fixed64, optional, tag = "6")]
    pub(in crate::engine) file_names_digest: Option<u64>,
    /// In a response: the teams whose files are broken. In a request: those to leave as they are.
    #[prost(string, repeated, tag = "7")]
    pub(in crate::engine) failed_teams: Vec<String>,
    /// In a response: the teams that the node would run.
    #[prost(string, repeated, tag = "8")]
    pub(in crate::engine) teams: Vec<String>,
}

/// The source of a heartbeat, without its [`LABELS`]. Nodes that do not know the kind pass it on.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct HeartbeatBody {
    #[prost(message, optional, tag = "2")]
    pub(in crate::engine) forgotten_at: Option<Time>,
}

impl HeartbeatBody {
    /// Its bytes with these labels.
    pub(in crate::engine) fn encode_with<'a>(
        &self,
        labels: impl Iterator<Item = PairRef<'a>>,
    ) -> Bytes {
        let mut out = Vec::new();
        put_pairs(&mut out, LABELS, labels);
        out.extend(self.encode_to_vec());
        out.into()
    }
}

#[cfg(test)]
pub(in crate::engine) mod tests {
    use std::time::Duration;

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
    fn the_hand_written_encoding_is_that_of_the_message() {
        let at = |second, nano| Timestamp::new(second, nano).unwrap();
        let times = Times {
            starts_at: at(0, 0),
            ends_at: at(-62_135_596_800, 0),
            updated_at: at(1_700_000_000, 123_456_789),
            received_at: at(1_700_000_000, 0),
            continuity: Continuity { since: Some(at(1, 2)), fired_at: Some(at(3, 4)) },
            timeout: true,
            explicit_end: false,
            settled: true,
            offsets: Offsets { start: Offset::of_minutes(-150), end: Offset::default() },
        };
        let labels = [("alertname", "Down"), ("zone", "é".repeat(200).leak())];
        let annotations = [("empty", "")];
        let encode = |times| {
            let (labels, annotations) = (labels.iter().copied(), annotations.iter().copied());
            AlertParts { labels, annotations, generator_url: "http://p", times }.encode()
        };
        let bytes = encode(times);
        let time = |at: Timestamp| Some(Time::from(at));
        let fixed = TimesBody {
            starts_at: time(times.starts_at),
            received_at: time(times.received_at),
            timeout: true,
            starts_offset: -150,
            outage_since: time(at(1, 2)),
            fired_at: time(at(3, 4)),
            settled: true,
            ..TimesBody::default()
        };
        let (ends_at, updated_at) = (time(times.ends_at), time(times.updated_at));
        let by_prost = [
            texts(&["alertname", "Down", "zone", labels[1].1], &["empty", ""]),
            b"\x1a\x08http://p".to_vec(),
            fixed.encode_to_vec(),
            TimesBody { ends_at, updated_at, ..TimesBody::default() }.encode_to_vec(),
        ];
        assert_eq!(bytes, by_prost.concat());
        let read = AlertParts::decode(&bytes).unwrap();
        assert_eq!((&read.labels[..], &read.annotations[..]), (&labels[..], &annotations[..]));
        assert_eq!((read.generator_url, read.times), ("http://p", times));
        let repeat = encode(Times { ends_at: at(1_800_000_000, 5), updated_at: at(5, 5), ..times });
        let Renewal { fixed_len, ends_at_ms } = alert_renewal(&repeat).unwrap();
        assert_eq!((&repeat[..fixed_len], ends_at_ms), (&bytes[..fixed_len], 1_800_000_000_000));
    }

    #[test]
    fn texts_are_stripped_only_from_a_body_that_has_exactly_them() {
        let times = Times::of_post(None, None, Timestamp::UNIX_EPOCH, Duration::ZERO).unwrap();
        let (a, b) = (("a", "1"), ("b", ""));
        let lists: [&[PairRef<'_>]; 5] = [&[], &[a], &[b], &[("a", "2")], &[a, b]];
        let pairs = lists.iter().flat_map(|labels| lists.map(|annotations| (*labels, annotations)));
        let all = Vec::from_iter(pairs.flat_map(|pairs| ["", "a", "b"].map(|url| (pairs, url))));
        let parts = |at: usize| {
            let ((labels, annotations), generator_url) = all[at];
            let (labels, annotations) = (labels.iter().copied(), annotations.iter().copied());
            AlertParts { labels, annotations, generator_url, times }
        };
        for (stored, sent) in (0..all.len()).flat_map(|a| (0..all.len()).map(move |b| (a, b))) {
            let body = parts(sent).encode();
            let found = parts(stored).strip_texts(&body).map(|rest| decode_times(rest).unwrap());
            assert_eq!(found, (stored == sent).then_some(times), "{:?}", (all[stored], all[sent]));
        }
    }

    #[test]
    fn what_is_missing_is_malformed() {
        assert!(moment(None, "startsAt").is_err());
        assert!(moment(Some(Time { seconds: i64::MAX, nanos: 0 }), "startsAt").is_err());
        for body in [&b"\x0a\x01a"[..], b"\x0a\x01a\x0a\x01\xff", b"\x0a\x02a", b"\x08\x01\x08\x01"]
        {
            assert!(
                take_pairs(&mut { body }, LABELS).is_err() && alert_renewal(body).is_none(),
                "{body:?}"
            );
        }
        assert!(AlertParts::decode(&[0xff]).is_err());
    }
}
