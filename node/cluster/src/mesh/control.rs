//! Control connections: heartbeats, gossip, claims, goodbyes. Small messages only.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::stream::{self, Reader, closed};
use crate::base::hlc::hlc_ms;
use crate::base::record::Record;
use crate::base::{mono, record};
use crate::core::{Core, Replica};
use crate::members::member::{self, Status};
use crate::wire::message::{
    ClaimAnswer, KeyStamp, Leave, Message, Ping, WireClaim, WireRelease, WireStatus,
};
use crate::writes::claim::{Answer, PeerClaim};
use crate::writes::turn::Release;

/// A logged notification bears the time at which its request began.
const USUAL_REQUEST_MAX: Duration = Duration::from_secs(60);

/// Runs an outgoing control connection: sends Pings, takes Pongs and answers.
pub(crate) async fn run_outgoing(
    core: &Arc<Core>,
    reader: &mut Reader,
    tx: &mpsc::Sender<Message>,
    peer: &member::PeerInfo,
) -> io::Result<()> {
    let mut due = pin!(tokio::time::sleep(Duration::ZERO));
    let mut status = core.status_changed.subscribe();
    let mut sent_report = Bytes::new();
    loop {
        tokio::select! {
            read = stream::read(reader) => take_answer(core, read?.0, peer),
            () = &mut due => {
                ping(core, tx, &mut sent_report);
                due.set(core.cadence.next(core.options.probe_interval));
            }
            _ = status.changed() => ping(core, tx, &mut sent_report),
        }
    }
}

fn ping(core: &Core, tx: &mpsc::Sender<Message>, sent_report: &mut Bytes) {
    // The time comes first, so that a Pong confirms every report published before that time.
    let sent_us = micros(mono::now());
    let report = core.net.report.lock().clone();
    let ping = Ping {
        t1: core.machine_ms(),
        sent_us,
        status: Some(WireStatus::from(&core.status())),
        report: (report != *sent_report).then(|| report.clone()),
        ..Ping::default()
    };

    // A full queue means a stuck connection, which the missing Pong shows.
    if tx.try_send(Message::Ping(ping)).is_ok() {
        *sent_report = report;
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

fn take_answer(core: &Core, message: Message, peer: &member::PeerInfo) {
    match message {
        Message::Pong(pong) => {
            let offset = offset_ms(&pong, core.machine_ms());
            let sent_at = Duration::from_micros(pong.sent_us);
            let round_trip = mono::now().saturating_sub(sent_at);
            core.counts.pinged(&peer.id, round_trip);
            core.with_members(|members, now| {
                members.pong(&peer.id, now, round_trip, offset);
                if let Some(known) = members.peers.get_mut(&peer.id) {
                    known.confirmed_ping = Some(sent_at);
                }
                if let Some(status) = pong.status {
                    members.update_status(&peer.id, peer.incarnation, Status::from(status));
                }
            });
        }
        Message::ClaimAnswer(answer) => {
            let waiting = core.net.answers.lock().get(&answer.id).cloned();
            if let Some(waiting) = waiting {
                // Fails when the claim has timed out.
                let _ = waiting.try_send((peer.id.clone(), answer));
            }
        }
        Message::ForgetResponse(response) => {
            let _timed_out = core.net.forget_responses.send((peer.id.clone(), response));
        }
        Message::LeaveAck(_) => core.net.leave_acks.notify_one(),
        _ => core.counts.unknown_frames.inc(),
    }
}

/// How far the peer's clock is ahead of this one, by an answer that came at `now_ms`.
fn offset_ms(pong: &Ping, now_ms: i64) -> i64 {
    ((pong.t2 - pong.t1) + (pong.t3 - now_ms)) / 2
}

/// Serves an incoming control connection: answers Pings and claims.
pub(crate) async fn serve_incoming(
    core: &Arc<Core>,
    mut reader: Reader,
    tx: &mpsc::Sender<Message>,
    peer: &member::PeerInfo,
) -> io::Result<()> {
    loop {
        match stream::read(&mut reader).await?.0 {
            Message::Ping(ping) => pinged(core, ping, tx, peer).await?,
            Message::Gossip(bytes) => {
                if let (Some(bridge), Ok(from)) = (core.net.bridge.get(), peer.address.parse()) {
                    bridge.deliver(from, &bytes);
                }
            }
            Message::Claim(claim) => {
                let answer = answer(core, claim, &peer.id);
                tx.send(Message::ClaimAnswer(answer)).await.map_err(closed)?;
            }
            Message::Release(release) => released(core, release, peer),
            Message::Forget(request) => {
                tx.send(Message::ForgetResponse(core.forget(&request))).await.map_err(closed)?;
            }
            Message::Leave(_) => {
                core.with_members(|members, _| members.left(&peer.id));
                let ack = Message::LeaveAck(Leave::default());
                tx.send(ack).await.map_err(closed)?;
            }
            _ => core.counts.unknown_frames.inc(),
        }
    }
}

async fn pinged(
    core: &Core,
    mut ping: Ping,
    tx: &mpsc::Sender<Message>,
    peer: &member::PeerInfo,
) -> io::Result<()> {
    ping.t2 = core.machine_ms();
    let theirs = ping.status.take();
    core.with_members(|members, now| {
        members.pinged(&peer.id, now);
        if let Some(report) = ping.report.take() {
            members.update_report(peer, &report);
        }
        if let Some(status) = theirs {
            members.update_status(&peer.id, peer.incarnation, Status::from(status));
        }
    });
    ping.status = Some(WireStatus::from(&core.status()));
    ping.t3 = core.machine_ms();
    tx.send(Message::Pong(ping)).await.map_err(closed)
}

fn answer(core: &Core, claim: WireClaim, peer: &str) -> ClaimAnswer {
    let known = claim.known.as_ref().map(KeyStamp::stamp);
    let current = core.state.read(claim.kind, &claim.key);
    let id = claim.id;
    if current.as_ref().is_some_and(|record| may_lack_outcome(core, peer, record)) {
        return ClaimAnswer { id, busy: true, done: None };
    }

    let node = claim.node;
    let asked = PeerClaim { kind: claim.kind, key: claim.key, score: claim.score, node, known };
    match core.claims.answer(&asked, current, mono::now()) {
        Answer::Grant => ClaimAnswer { id, ..ClaimAnswer::default() },
        Answer::Busy => ClaimAnswer { id, busy: true, done: None },
        Answer::Done(record) => {
            ClaimAnswer { id, busy: false, done: Some(record::batch([&record])) }
        }
    }
}

/// Whether the other records of this node's notification may still be queued for the peer. The
/// logged record overtakes them on this connection, and alone does not prevent a duplicate.
fn may_lack_outcome(core: &Core, peer: &str, logged: &Record) -> bool {
    if logged.stamp.node != core.node {
        return false;
    }

    let lag = core.link(peer).lag(mono::now()).unwrap_or_default();
    let age_ms = core.now_ms().saturating_sub(hlc_ms(logged.stamp.hlc));
    let age = Duration::from_millis(age_ms.try_into().unwrap_or_default());

    // With less lag, the attempt has waited for the peer before it released its claim.
    lag > core.options.write_timeout / 2 && age < lag + USUAL_REQUEST_MAX
}

fn released(core: &Core, release: WireRelease, peer: &member::PeerInfo) {
    let how = match release {
        WireRelease { overdue: true, .. } => Release::Overdue,
        WireRelease { failed: true, .. } => Release::Failed,
        WireRelease { sent: true, .. } => Release::Ok,
        _ => Release::Abandoned,
    };

    if let Some(Ok((records, _))) = release.record.map(record::decode) {
        core.receive(records);
    }
    core.claims.released(&release.key, record::key_hash(peer.id.as_bytes()), how);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_offset_of_a_clock_does_not_depend_on_the_way() {
        // 20 ms there, 10 ms at the peer, 20 ms back.
        let pong = Ping { t1: 1_000, t2: 1_520, t3: 1_530, ..Ping::default() };
        assert_eq!(offset_ms(&pong, 1_050), 500);
    }
}
