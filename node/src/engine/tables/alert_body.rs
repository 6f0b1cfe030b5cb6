//! The stored form of an alert.

use bytes::{Bytes, BytesMut};
use prost::Message;
use prost::encoding::{self, message};
use tocsin_cluster::Malformed;
use tocsin_core::alert::{Alert, EndKind, Times};
use tocsin_core::continuity::{AdvancingEnd, Continuity, Gap};
use tocsin_core::label;
use tocsin_core::missed_outage::{MissedOutage, Stage};
use tocsin_core::time::{Offset, Offsets, SenderTime};

use super::body::{
    LABELS, PairRef, Time, decode, moment, next_field, optional_moment, put_pairs, put_text,
    short_lived, take_pairs, take_text,
};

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
    /// See [`EndKind::TimedOut`].
    #[prost(bool, tag = "8")]
    timeout: bool,
    /// See [`EndKind::Resolved`]. It takes precedence over `timeout`.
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
    period_since: Option<Time>,
    #[prost(message, optional, tag = "14")]
    fired_at: Option<Time>,
    /// See [`Gap`]. Releases before 1.0.0 ignore both fields.
    #[prost(message, optional, tag = "15")]
    gap_expired_at: Option<Time>,
    #[prost(message, optional, tag = "16")]
    gap_posted_at: Option<Time>,
    #[prost(message, optional, tag = "17")]
    missed_outage: Option<MissedOutageBody>,
    #[prost(message, optional, tag = "18")]
    advancing_end: Option<AdvancingEndBody>,
    /// Release 2.0.0 drops this field and the next two when it writes.
    #[prost(message, optional, tag = "19")]
    firing_end: Option<Time>,
    #[prost(message, optional, tag = "20")]
    overridden_end: Option<Time>,
    #[prost(message, optional, tag = "21")]
    relapsed_at: Option<Time>,
}

/// See [`MissedOutage`].
#[derive(Clone, PartialEq, Message)]
struct MissedOutageBody {
    #[prost(message, optional, tag = "1")]
    starts_at: Option<Time>,
    #[prost(message, optional, tag = "2")]
    ends_at: Option<Time>,
    #[prost(message, optional, tag = "3")]
    arrived_at: Option<Time>,
    /// 0 posted, 1 confirmed, 2 due, 3 quiet. An outage whose first post was late has 4 for
    /// confirmed and 5 for due, which release 2.0.0 reads as quiet.
    #[prost(uint32, tag = "4")]
    stage: u32,
}

impl MissedOutageBody {
    fn new(outage: MissedOutage) -> Self {
        Self {
            starts_at: Some(outage.starts_at.at_face_value().into()),
            ends_at: Some(outage.ends_at.at_face_value().into()),
            arrived_at: Some(outage.arrived_at.get().into()),
            stage: match (outage.stage, outage.was_late) {
                (Stage::Posted, _) => 0,
                (Stage::Confirmed, false) => 1,
                (Stage::Due, false) => 2,
                (Stage::Quiet, _) => 3,
                (Stage::Confirmed, true) => 4,
                (Stage::Due, true) => 5,
            },
        }
    }

    fn read(self) -> Result<MissedOutage, Malformed> {
        Ok(MissedOutage {
            starts_at: SenderTime::posted(moment(self.starts_at, "missedOutage.startsAt")?),
            ends_at: SenderTime::posted(moment(self.ends_at, "missedOutage.endsAt")?),
            arrived_at: moment(self.arrived_at, "missedOutage.arrivedAt")?.into(),
            was_late: matches!(self.stage, 4 | 5),
            stage: match self.stage {
                0 => Stage::Posted,
                1 | 4 => Stage::Confirmed,
                2 | 5 => Stage::Due,
                _ => Stage::Quiet,
            },
        })
    }
}

/// See [`AdvancingEnd`].
#[derive(Clone, PartialEq, Message)]
struct AdvancingEndBody {
    #[prost(message, optional, tag = "1")]
    starts_at: Option<Time>,
    #[prost(message, optional, tag = "2")]
    ends_at: Option<Time>,
}

impl AdvancingEndBody {
    fn new(end: AdvancingEnd) -> Self {
        Self {
            starts_at: Some(end.starts_at.at_face_value().into()),
            ends_at: Some(end.ends_at.at_face_value().into()),
        }
    }

    fn read(self) -> Result<AdvancingEnd, Malformed> {
        Ok(AdvancingEnd {
            starts_at: SenderTime::posted(moment(self.starts_at, "advancingEnd.startsAt")?),
            ends_at: SenderTime::posted(moment(self.ends_at, "advancingEnd.endsAt")?),
        })
    }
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
        Self { labels, annotations, generator_url: &alert.generator_url, times: alert.times }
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
    let expired_at = optional_moment(times.gap_expired_at, "gapExpiredAt")?;
    let posted_at = optional_moment(times.gap_posted_at, "gapPostedAt")?;
    let gap =
        expired_at.zip(posted_at).map(|(expired_at, posted_at)| Gap { expired_at, posted_at });

    let sender_time = |at, name| optional_moment(at, name).map(|at| at.map(SenderTime::posted));
    let end_kind = if times.explicit_end {
        EndKind::Resolved { firing_end: sender_time(times.firing_end, "firingEnd")? }
    } else if times.timeout {
        EndKind::TimedOut
    } else {
        EndKind::ValidUntil
    };

    Ok(Times {
        starts_at: moment(times.starts_at, "startsAt")?,
        ends_at: moment(times.ends_at, "endsAt")?,
        updated_at: moment(times.updated_at, "updatedAt")?,
        received_at: moment(times.received_at, "receivedAt")?,
        continuity: Continuity {
            since: optional_moment(times.period_since, "periodSince")?,
            fired_at: optional_moment(times.fired_at, "firedAt")?,
            relapsed_at: optional_moment(times.relapsed_at, "relapsedAt")?.map(Into::into),
            overridden_end: sender_time(times.overridden_end, "overriddenEnd")?,
            gap,
            missed_outage: times.missed_outage.map(MissedOutageBody::read).transpose()?,
            advancing_end: times.advancing_end.map(AdvancingEndBody::read).transpose()?,
        },
        end_kind,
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
            end_kind,
            offsets,
            settled,
        } = self.times;
        for (tag, at) in [(4, starts_at), (7, received_at)] {
            message::encode(tag, &Time::from(at), out);
        }
        match end_kind {
            EndKind::TimedOut => encoding::bool::encode(8, &true, out),
            EndKind::Resolved { .. } => encoding::bool::encode(9, &true, out),
            EndKind::ValidUntil => {}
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
        if let Some(gap) = continuity.gap {
            message::encode(15, &Time::from(gap.expired_at), out);
            message::encode(16, &Time::from(gap.posted_at), out);
        }
        if let Some(outage) = continuity.missed_outage {
            message::encode(17, &MissedOutageBody::new(outage), out);
        }
        if let Some(end) = continuity.advancing_end {
            message::encode(18, &AdvancingEndBody::new(end), out);
        }
        if let EndKind::Resolved { firing_end: Some(end) } = end_kind {
            message::encode(19, &Time::from(end.at_face_value()), out);
        }
        if let Some(end) = continuity.overridden_end {
            message::encode(20, &Time::from(end.at_face_value()), out);
        }
        if let Some(at) = continuity.relapsed_at {
            message::encode(21, &Time::from(at.get()), out);
        }
        // Last, since a resend moves them: see [`fixed_len`].
        for (tag, at) in [(ENDS_AT, ends_at), (6, updated_at)] {
            message::encode(tag, &Time::from(at), out);
        }
    }
}

/// The times in a body, whose texts are skipped unread.
pub(in crate::engine) fn times_of(mut body: &[u8]) -> Option<Times> {
    while body.first()? >> 3 <= GENERATOR_URL {
        next_field(&mut body).ok()?;
    }
    decode_times(body).ok()
}

/// A resent alert differs from its end on.
pub(in crate::engine) fn fixed_len(body: &[u8]) -> Option<usize> {
    let mut rest = body;
    loop {
        let fixed_len = body.len() - rest.len();
        if let (ENDS_AT, Some(_)) = next_field(&mut rest).ok()? {
            return Some(fixed_len);
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::engine::tables::body::tests::texts;

    #[test]
    fn the_hand_written_encoding_is_that_of_the_message() {
        let at = |second, nano| Timestamp::new(second, nano).unwrap();
        let times = Times {
            starts_at: at(0, 0),
            ends_at: at(-62_135_596_800, 0),
            updated_at: at(1_700_000_000, 123_456_789),
            received_at: at(1_700_000_000, 0),
            continuity: Continuity {
                since: Some(at(1, 2)),
                fired_at: Some(at(3, 4)),
                relapsed_at: Some(at(9, 6).into()),
                overridden_end: Some(SenderTime::posted(at(9, 7))),
                gap: Some(Gap { expired_at: at(5, 6), posted_at: at(7, 8) }),
                missed_outage: Some(MissedOutage {
                    starts_at: SenderTime::posted(at(9, 1)),
                    ends_at: SenderTime::posted(at(9, 2)),
                    arrived_at: at(9, 3).into(),
                    was_late: true,
                    stage: Stage::Due,
                }),
                advancing_end: Some(AdvancingEnd {
                    starts_at: SenderTime::posted(at(9, 4)),
                    ends_at: SenderTime::posted(at(9, 5)),
                }),
            },
            end_kind: EndKind::Resolved { firing_end: Some(SenderTime::posted(at(9, 8))) },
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
            explicit_end: true,
            firing_end: time(at(9, 8)),
            overridden_end: time(at(9, 7)),
            relapsed_at: time(at(9, 6)),
            starts_offset: -150,
            period_since: time(at(1, 2)),
            fired_at: time(at(3, 4)),
            gap_expired_at: time(at(5, 6)),
            gap_posted_at: time(at(7, 8)),
            missed_outage: times.continuity.missed_outage.map(MissedOutageBody::new),
            advancing_end: times.continuity.advancing_end.map(AdvancingEndBody::new),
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
        let resend = encode(Times { ends_at: at(1_800_000_000, 5), updated_at: at(5, 5), ..times });
        let fixed = fixed_len(&resend).unwrap();
        assert_eq!(&resend[..fixed], by_prost[..3].concat());
    }

    #[test]
    fn texts_are_stripped_only_from_a_body_that_has_exactly_them() {
        let now = Timestamp::UNIX_EPOCH;
        let times = Times::new(now, now, EndKind::TimedOut, now);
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
    fn a_malformed_body_is_no_alert() {
        for body in [&b"\xff"[..], b"\x0a\x01a", b"\x0a\x02a", b"\x08\x01\x08\x01"] {
            assert!(AlertParts::decode(body).is_err(), "{body:?}");
            assert!(fixed_len(body).is_none(), "{body:?}");
        }
    }
}
