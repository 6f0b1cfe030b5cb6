//! Messages on a connection: handshake, reading, and the task that writes.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tracing::error;

use crate::base::mono;
use crate::base::record::key_hash;
use crate::core::Core;
use crate::members::addresses::Expected;
use crate::members::member;
use crate::wire::frame::{self, FRAME_MAX, FrameReader};
use crate::wire::message::{Hello, Message, PROTO_MAX, PROTO_MIN, Welcome, WireStatus};
use crate::wire::network::Io;

/// Bytes gathered for one write.
const WRITE_BYTES: usize = 256 * 1024;

pub(crate) type Reader = FrameReader<ReadHalf<Io>>;

/// A connection whose handshake is done.
pub(crate) struct Opened {
    pub(crate) reader: Reader,
    pub(crate) writer: WriteHalf<Io>,
    pub(crate) peer: member::PeerInfo,
    pub(crate) status: Option<WireStatus>,
}

/// The first message on an outgoing connection.
pub(crate) fn hello(core: &Core, address: SocketAddr, data: bool) -> Hello {
    let Expected { id, accepts_seed } = core.net.addresses.expected_node(address, mono::now());

    Hello {
        expected_id: id,
        accepts_seed,
        proto_min: PROTO_MIN,
        proto_max: PROTO_MAX,
        label_hash: key_hash(core.options.label.as_bytes()),
        node_id: core.identity.id.clone(),
        incarnation: core.identity.generation,
        data,
        address: own_address(core),
        version: core.options.version.clone(),
        wall_ms: core.machine_ms(),
        status: Some(WireStatus::from(&core.status())),
    }
}

/// The answer to a peer that speaks protocols up to `proto_max`.
pub(crate) fn welcome(core: &Core, proto_max: u32) -> Welcome {
    Welcome {
        proto: PROTO_MAX.min(proto_max),
        node_id: core.identity.id.clone(),
        incarnation: core.identity.generation,
        wall_ms: core.machine_ms(),
        address: own_address(core),
        version: core.options.version.clone(),
        status: Some(WireStatus::from(&core.status())),
    }
}

fn own_address(core: &Core) -> String {
    core.members.lock().me.address.clone()
}

/// Writes one message, before the connection has a writer task.
pub(crate) async fn write(io: &mut (impl AsyncWrite + Unpin), message: &Message) -> io::Result<()> {
    let mut buffer = BytesMut::new();
    let (kind, payload) = message.encode();
    frame::put(kind, &payload, &mut buffer);
    io.write_all(&buffer).await?;
    io.flush().await
}

/// The next message, and how long its payload is. May be cancelled without losing bytes.
pub(crate) async fn read<R: AsyncRead + Unpin>(
    reader: &mut FrameReader<R>,
) -> io::Result<(Message, u64)> {
    let frame = reader.next().await?.ok_or(io::ErrorKind::UnexpectedEof)?;
    let size = frame.payload.len() as u64;
    let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    Ok((Message::decode(frame).map_err(invalid)?, size))
}

/// The task that writes to the connection has ended.
pub(crate) fn closed<T>(_: T) -> io::Error {
    io::ErrorKind::BrokenPipe.into()
}

/// Writes what comes through the channel until it is closed or the connection is gone.
pub(crate) async fn write_all(
    core: Arc<Core>,
    mut io: WriteHalf<Io>,
    mut messages: mpsc::Receiver<Message>,
) {
    let mut buffer = BytesMut::new();
    while let Some(message) = messages.recv().await {
        put(&core, &message, &mut buffer);
        while buffer.len() < WRITE_BYTES
            && let Ok(message) = messages.try_recv()
        {
            put(&core, &message, &mut buffer);
        }
        if io.write_all(&buffer).await.is_err() || io.flush().await.is_err() {
            core.counts.write_errors.inc();
            return;
        }
        buffer.clear();
    }
    // Best effort: the peer then sees the end of the stream at once.
    let _ = io.shutdown().await;
}

fn put(core: &Core, message: &Message, buffer: &mut BytesMut) {
    let (kind, payload) = message.encode();
    if payload.len() > FRAME_MAX {
        if core.net.may_log("frame") {
            error!(
                bytes = payload.len(),
                "a record exceeds the cluster's message size limit and was not sent to a peer"
            );
        }
        return;
    }
    let before = buffer.len();
    frame::put_packed(kind, &payload, buffer);
    let size = (buffer.len() - before) as u64;
    let counts = &core.counts;
    if matches!(message, Message::Push(_)) {
        counts.pushes_sent.add(size);
    } else if message.is_sync() {
        counts.syncs_sent.add(size);
    }
}
