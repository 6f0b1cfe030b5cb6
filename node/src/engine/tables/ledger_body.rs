//! The stored form of a ledger. Alerts with equal rows share one entry, so a large group takes
//! about eight bytes per alert.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use tocsin_cluster::Malformed;
use tocsin_core::label::AlertHash;
use tocsin_core::ledger::{Confirmed, Failure, Ledger, Moment, Row, Streak, Unconfirmed};
use tocsin_core::nflog::Reason;

use super::body::{self, Time};
use super::nflog::{decode_data, encode_data};
use super::nflog_body::DataBody;

#[derive(Message)]
struct LedgerBody {
    #[prost(message, repeated, tag = "1")]
    rows: Vec<RowsBody>,
    #[prost(uint64, tag = "2")]
    pruned: u64,
    #[prost(message, optional, tag = "3")]
    flushed_at: Option<Time>,
    #[prost(message, optional, tag = "4")]
    withheld_at: Option<Time>,
    #[prost(message, optional, tag = "5")]
    attempt: Option<LastAttemptBody>,
    #[prost(message, optional, tag = "6")]
    sent: Option<ConfirmedBody>,
    #[prost(message, optional, tag = "7")]
    streak: Option<StreakBody>,
    #[prost(uint64, optional, tag = "8")]
    fallback_moment: Option<u64>,
    #[prost(string, optional, tag = "9")]
    fallback_cause: Option<String>,
    #[prost(uint64, tag = "10")]
    catch_up_at: u64,
    #[prost(message, optional, tag = "11")]
    ended_at: Option<Time>,
    #[prost(uint64, optional, tag = "12")]
    key_suffix_moment: Option<u64>,
    #[prost(string, optional, tag = "13")]
    key_suffix: Option<String>,
    #[prost(uint64, tag = "14")]
    stale_at: u64,
    #[prost(uint64, tag = "15")]
    evicted: u64,
}

#[derive(Message)]
struct StreakBody {
    #[prost(uint64, tag = "1")]
    moment: u64,
    #[prost(message, optional, tag = "2")]
    until: Option<Time>,
    #[prost(message, optional, tag = "3")]
    since: Option<Time>,
    #[prost(fixed64, repeated, tag = "4")]
    firing: Vec<u64>,
    #[prost(string, repeated, tag = "5")]
    nodes: Vec<String>,
    #[prost(bool, tag = "6")]
    is_refused: bool,
    #[prost(bool, tag = "7")]
    is_rate_limited: bool,
    #[prost(string, tag = "8")]
    cause: String,
}

#[derive(Message)]
struct RowsBody {
    #[prost(fixed64, repeated, tag = "1")]
    hashes: Vec<u64>,
    #[prost(uint64, tag = "2")]
    episode: u64,
    #[prost(uint64, tag = "3")]
    owed: u64,
    #[prost(uint64, tag = "4")]
    discharged: u64,
    #[prost(uint64, tag = "5")]
    opened: u64,
    #[prost(uint64, tag = "6")]
    closed: u64,
    #[prost(uint64, tag = "7")]
    touched: u64,
    /// Absent only in records of releases up to 1.4.0, which also drop it when they write.
    #[prost(uint64, optional, tag = "8")]
    notified: Option<u64>,
    #[prost(uint64, tag = "9")]
    cleared: u64,
}

#[derive(Message)]
struct LastAttemptBody {
    #[prost(uint64, tag = "1")]
    moment: u64,
    #[prost(message, optional, tag = "2")]
    at: Option<Time>,
    #[prost(string, tag = "3")]
    node: String,
    #[prost(string, tag = "4")]
    reason: String,
    #[prost(fixed64, repeated, tag = "5")]
    firing: Vec<u64>,
    #[prost(uint32, tag = "6")]
    resolved: u32,
    /// Absent until the attempt has failed.
    #[prost(bool, optional, tag = "7")]
    may_have_arrived: Option<bool>,
}

#[derive(Message)]
struct ConfirmedBody {
    #[prost(uint64, tag = "1")]
    moment: u64,
    #[prost(message, optional, tag = "2")]
    at: Option<Time>,
    #[prost(message, optional, tag = "3")]
    tick: Option<Time>,
    #[prost(bool, tag = "4")]
    is_partial: bool,
    #[prost(btree_map = "string, message", tag = "5")]
    data: BTreeMap<String, DataBody>,
    #[prost(bool, tag = "6")]
    is_lost: bool,
}

/// Equal ledgers have equal bytes.
pub(super) fn encode(ledger: &Ledger) -> Bytes {
    let mut by_row = BTreeMap::<Row, Vec<u64>>::new();
    for (hash, row) in &ledger.rows {
        by_row.entry(*row).or_default().push(hash.0);
    }
    let rows = by_row.into_iter().map(|(row, hashes)| RowsBody {
        hashes,
        episode: row.episode.0,
        owed: row.owed.0,
        discharged: row.discharged.0,
        opened: row.opened.0,
        closed: row.closed.0,
        touched: row.touched.0,
        notified: Some(row.notified.0),
        cleared: row.cleared.0,
    });

    let (fallback_moment, fallback_cause) = ledger.fallback_cause.clone().unzip();
    let (key_suffix_moment, key_suffix) = ledger.key_suffix.clone().unzip();
    body::encode(&LedgerBody {
        rows: rows.collect(),
        pruned: ledger.pruned.0,
        evicted: ledger.evicted.0,
        flushed_at: ledger.flushed_at.map(Time::from),
        withheld_at: ledger.withheld_at.map(Time::from),
        attempt: ledger.attempt.as_ref().map(|attempt| LastAttemptBody {
            moment: attempt.moment.0,
            at: Some(attempt.at.into()),
            node: attempt.node.to_string(),
            reason: attempt.reason.as_str().to_owned(),
            firing: AlertHash::numbers(&attempt.firing),
            resolved: attempt.resolved,
            may_have_arrived: attempt.failure.map(|failure| failure == Failure::Unknown),
        }),
        sent: ledger.sent.as_ref().map(|sent| ConfirmedBody {
            moment: sent.moment.0,
            at: Some(sent.at.into()),
            tick: Some(sent.tick.into()),
            is_partial: sent.is_partial,
            is_lost: sent.is_lost,
            data: encode_data(&sent.data),
        }),
        streak: ledger.streak.as_ref().map(|streak| StreakBody {
            moment: streak.moment.0,
            until: Some(streak.until.into()),
            since: Some(streak.since.into()),
            firing: AlertHash::numbers(&streak.firing),
            nodes: streak.nodes.iter().cloned().collect(),
            is_refused: streak.is_refused,
            is_rate_limited: streak.is_rate_limited,
            cause: streak.cause.clone(),
        }),
        fallback_moment: fallback_moment.map(|moment| moment.0),
        fallback_cause,
        catch_up_at: ledger.catch_up_at.0,
        stale_at: ledger.stale_at.0,
        ended_at: ledger.ended_at.map(Time::from),
        key_suffix_moment: key_suffix_moment.map(|moment| moment.0),
        key_suffix,
    })
}

pub(super) fn decode(bytes: &[u8]) -> Result<Ledger, Malformed> {
    let ledger: LedgerBody = body::decode(bytes)?;
    let confirmed_at = Moment(ledger.sent.as_ref().map_or(0, |sent| sent.moment));
    let rows = ledger.rows.into_iter().flat_map(|rows| {
        let row = decode_row(&rows, confirmed_at);
        rows.hashes.into_iter().map(move |hash| (AlertHash(hash), row))
    });

    Ok(Ledger {
        rows: rows.collect(),
        pruned: Moment(ledger.pruned),
        evicted: Moment(ledger.evicted),
        flushed_at: body::optional_moment(ledger.flushed_at, "flushed_at")?,
        withheld_at: body::optional_moment(ledger.withheld_at, "withheld_at")?,
        attempt: ledger.attempt.map(decode_attempt).transpose()?,
        sent: ledger.sent.map(decode_sent).transpose()?,
        streak: ledger.streak.map(decode_streak).transpose()?,
        fallback_cause: ledger.fallback_moment.map(Moment).zip(ledger.fallback_cause),
        catch_up_at: Moment(ledger.catch_up_at),
        stale_at: Moment(ledger.stale_at),
        ended_at: body::optional_moment(ledger.ended_at, "ended_at")?,
        key_suffix: ledger.key_suffix_moment.map(Moment).zip(ledger.key_suffix),
    })
}

fn decode_row(rows: &RowsBody, confirmed_at: Moment) -> Row {
    let row = Row {
        episode: Moment(rows.episode),
        owed: Moment(rows.owed),
        discharged: Moment(rows.discharged),
        opened: Moment(rows.opened),
        closed: Moment(rows.closed),
        touched: Moment(rows.touched),
        notified: Moment::NEVER,
        cleared: Moment(rows.cleared),
    };

    let notified = rows.notified.map_or_else(|| row.inferred_notified(confirmed_at), Moment);
    Row { notified, ..row }
}

fn decode_streak(streak: StreakBody) -> Result<Streak, Malformed> {
    Ok(Streak {
        moment: Moment(streak.moment),
        until: body::moment(streak.until, "until")?,
        since: body::moment(streak.since, "since")?,
        firing: streak.firing.into_iter().map(AlertHash).collect(),
        nodes: streak.nodes.into_iter().collect(),
        is_refused: streak.is_refused,
        is_rate_limited: streak.is_rate_limited,
        cause: streak.cause,
    })
}

fn decode_attempt(attempt: LastAttemptBody) -> Result<Unconfirmed, Malformed> {
    let failure = |is_unknown| if is_unknown { Failure::Unknown } else { Failure::NotDelivered };
    Ok(Unconfirmed {
        moment: Moment(attempt.moment),
        at: body::moment(attempt.at, "at")?,
        node: attempt.node.into(),
        reason: Reason::parse(&attempt.reason),
        firing: AlertHash::list(attempt.firing),
        resolved: attempt.resolved,
        failure: attempt.may_have_arrived.map(failure),
    })
}

fn decode_sent(sent: ConfirmedBody) -> Result<Confirmed, Malformed> {
    Ok(Confirmed {
        moment: Moment(sent.moment),
        at: body::moment(sent.at, "at")?,
        tick: body::moment(sent.tick, "tick")?,
        is_partial: sent.is_partial,
        is_lost: sent.is_lost,
        data: decode_data(sent.data),
    })
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn confirmations_are_inferred_only_in_records_of_older_releases() {
        let sent = Confirmed {
            moment: Moment(20),
            at: Timestamp::UNIX_EPOCH,
            tick: Timestamp::UNIX_EPOCH,
            is_partial: false,
            is_lost: false,
            data: BTreeMap::new(),
        };
        let row = |[episode, owed, discharged, opened]: [u64; 4]| Row {
            episode: Moment(episode),
            owed: Moment(owed),
            discharged: Moment(discharged),
            opened: Moment(opened),
            ..Row::default()
        };

        // Known; acknowledged after the message of moment 10; tried with an unknown outcome.
        let rows = [[1, 1, 1, 20], [15, 1, 1, 10], [1, 1, 0, 10]].map(row);
        let rows = (0..).map(AlertHash).zip(rows).collect();
        let ledger = Ledger { rows, sent: Some(sent), ..Ledger::default() };
        assert_eq!(decode(&encode(&ledger)).unwrap(), ledger);

        let mut older: LedgerBody = body::decode(&encode(&ledger)).unwrap();
        older.rows.iter_mut().for_each(|rows| rows.notified = None);
        let inferred = decode(&body::encode(&older)).unwrap().rows.into_values();
        assert_eq!(Vec::from_iter(inferred.map(|row| row.notified.0)), [20, 10, 0]);
    }
}
