//! Data connections: pushes with acknowledgements, and digest syncs.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tracing::debug;

use super::stream::{self, Reader, closed};
use super::sync;
use crate::base::mono;
use crate::core::Core;
use crate::members::member;
use crate::store::{Notice, Stage};
use crate::wire::message::{Ack, Message, Push};
use crate::writes::push::Link;

/// Bytes of records in one Push.
const PUSH_BYTES: usize = 256 * 1024;
/// Timeout of a digest sync.
const ROUND_TIME: Duration = Duration::from_secs(120);
/// When both nodes need a sync, one waits this long for the other to begin: one sync serves both.
const DEFER: Duration = Duration::from_millis(500);

/// Runs an outgoing data connection: sends records and begins digest syncs.
pub(crate) async fn run_outgoing(
    core: &Arc<Core>,
    reader: &mut Reader,
    tx: &mpsc::Sender<Message>,
    peer: &member::PeerInfo,
    link: &Link,
) -> io::Result<()> {
    core.wait_clock_checked().await;

    let (sync_tx, mut sync_rx) = mpsc::channel(16);
    tokio::select! {
        ended = read_answers(core, reader, link, &sync_tx) => ended,
        ended = push(link, tx) => ended,
        ended = sync_when_due(core, tx, &mut sync_rx, peer, link) => ended,
        ended = watch_acks(core, link) => ended,
    }
}

async fn read_answers(
    core: &Core,
    reader: &mut Reader,
    link: &Link,
    sync_tx: &mpsc::Sender<Message>,
) -> io::Result<()> {
    loop {
        let (message, size) = stream::read(reader).await?;
        match message {
            Message::Ack(ack) => link.acked(ack.seq),
            message if message.is_sync() => {
                core.counts.syncs_received.add(size);
                sync_tx.send(message).await.map_err(closed)?;
            }
            _ => core.counts.unknown_frames.inc(),
        }
    }
}

async fn push(link: &Link, tx: &mpsc::Sender<Message>) -> io::Result<()> {
    loop {
        while let Some((seq, batches)) = link.take(PUSH_BYTES) {
            tx.send(Message::Push(Push { seq, batches })).await.map_err(closed)?;
        }
        link.wake.notified().await;
    }
}

/// Ends the connection when the peer acknowledges nothing for the TCP timeout: it is dialled anew and synced.
async fn watch_acks(core: &Core, link: &Link) -> io::Result<()> {
    loop {
        core.cadence.next(Duration::from_secs(1)).await;
        if core.options.tcp_timeout < link.facts(mono::now()).lag {
            return Err(io::ErrorKind::TimedOut.into());
        }
    }
}

async fn sync_when_due(
    core: &Arc<Core>,
    tx: &mpsc::Sender<Message>,
    rx: &mut mpsc::Receiver<Message>,
    peer: &member::PeerInfo,
    link: &Link,
) -> io::Result<()> {
    let opened = mono::now();
    let mut first = true;
    loop {
        while link.take_sync_request() {
            if first {
                first = false;
                defer(core, peer, opened).await;
                if core.net.rounds.finished_since(&peer.id, opened) {
                    continue;
                }
            }
            let begun = mono::now();
            let round = timeout(ROUND_TIME, sync::begin(core.as_ref(), tx, rx)).await;
            match round {
                Ok(Ok(round)) => {
                    debug!(
                        peer = peer.id,
                        repaired = round.repaired,
                        given = round.given,
                        "state sync with a peer completed"
                    );
                    link.synced(&round.missing);
                    core.counts.sync_runs.inc();
                    core.counts.sync_repaired.add(round.repaired as u64);
                    core.counts.sync_time.observe(mono::now().saturating_sub(begun).as_secs_f64());
                    core.net.rounds.finished(&peer.id, begun);
                }
                Ok(Err(_)) | Err(_) => {
                    core.counts.sync_failures.inc();
                    return Err(io::ErrorKind::ConnectionAborted.into());
                }
            }
        }
        link.sync_wake.notified().await;
    }
}

/// Lets the peer begin the first sync if only the peer is starting, or else if it has the lesser name.
async fn defer(core: &Core, peer: &member::PeerInfo, opened: Duration) {
    let theirs = core.members.lock().peers.get(&peer.id).is_some_and(|peer| peer.status.ready);
    let mine = core.status().ready;
    let waits = if mine == theirs { peer.id < core.identity.id } else { mine };
    if !waits {
        return;
    }
    let rounds = &core.net.rounds;
    let mut changed = rounds.changed.subscribe();
    // The sender lives as long as this node.
    let begun = changed
        .wait_for(|_| rounds.is_running(&peer.id) || rounds.finished_since(&peer.id, opened));
    let bound = if mine == theirs { DEFER } else { 4 * DEFER };
    // Either the peer's sync has begun, or this node begins one.
    let _ = timeout(bound, begun).await;
    // However long it takes: a second sync beside it would exchange the same records.
    let _ = changed.wait_for(|_| !rounds.is_running(&peer.id)).await;
}

/// Serves an incoming data connection: takes records, acknowledges, answers digest syncs.
pub(crate) async fn serve_incoming(
    core: &Arc<Core>,
    mut reader: Reader,
    tx: &mpsc::Sender<Message>,
    peer: &member::PeerInfo,
) -> io::Result<()> {
    core.wait_clock_checked().await;

    let acks = Arc::new(watch::Sender::new(0));
    let mut acked = acks.subscribe();
    let mut round_begun = mono::now();
    loop {
        let (message, size) = tokio::select! {
            read = stream::read(&mut reader) => read?,
            _ = acked.changed() => {
                let seq = *acked.borrow_and_update();
                tx.send(Message::Ack(Ack { seq })).await.map_err(closed)?;
                continue;
            }
        };
        match message {
            Message::Push(push) => {
                core.counts.pushes_received.add(size);
                let notice = acknowledge(push.seq, &acks);
                core.receive_then(push.into_records(), Some(notice));
            }
            message if message.is_sync() => {
                core.counts.syncs_received.add(size);
                if matches!(message, Message::SyncRoots(_)) {
                    round_begun = mono::now();
                    core.net.rounds.running(&peer.id, true);
                }
                if sync::answer(core.as_ref(), message, tx).await.map_err(closed)? {
                    core.net.rounds.running(&peer.id, false);
                    core.net.rounds.finished(&peer.id, round_begun);
                }
            }
            _ => core.counts.unknown_frames.inc(),
        }
    }
}

fn acknowledge(seq: u64, acks: &Arc<watch::Sender<u64>>) -> Notice {
    let acks = Arc::clone(acks);
    let call = Box::new(move |_written| {
        // Also when the disk failed: the records are in memory, and this node's status shows the failure.
        acks.send_modify(|acked| *acked = seq.max(*acked));
    });
    Notice { stage: Stage::Written, call }
}
