//! Entry points for the fuzzer and the replay of its inputs: bytes from the cluster port and the disk.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, ProtocolVersion,
    spawn_chitchat,
};
use tocsin_service::metrics::Registry;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

use crate::base::record::{self, Record};
use crate::state::State;
use crate::store::segment;
use crate::wire::bridge::{Bridge, BridgeTransport};
use crate::wire::frame::{self, FRAME_MAX};
use crate::wire::message::Message;

/// Decodes frames and messages; encoding a message and decoding it again must give the same.
pub fn frames(data: &[u8]) {
    let mut buffer = BytesMut::from(data);
    while let Ok(Some(read)) = frame::parse(&mut buffer, FRAME_MAX) {
        let Ok(message) = read.unpacked(FRAME_MAX).map(Message::decode) else { continue };
        let Ok(message) = message else { continue };
        if let Message::Push(push) = &message {
            let state = State::new(0, Vec::new(), &Registry::new());
            state.merge_all(push.clone().into_records(), 0);
        }
        let (kind, payload) = message.encode();
        let mut bytes = BytesMut::new();
        frame::put(kind, &payload, &mut bytes);
        let again = frame::parse(&mut bytes, FRAME_MAX).ok().flatten();
        let again = again.and_then(|frame| Message::decode(frame).ok());
        assert!(
            again.as_ref() == Some(&message) || matches!(message, Message::Unknown(_)),
            "{message:?} is read as {again:?}"
        );
    }
}

/// Reads `data` as a file of the log and as entries with valid checksums; returns the records, which must survive encoding.
pub fn stored(data: &[u8]) -> Vec<Record> {
    let mut found = Vec::new();
    let _ = segment::read(data, |_| true);
    let mut file = segment::MAGIC.to_vec();
    // Random bytes have no valid checksums: entries get theirs here, each after two bytes of length.
    let mut rest = data;
    while let Some((length, after)) = rest.split_first_chunk::<2>() {
        let (batch, left) =
            after.split_at(after.len().min(usize::from(u16::from_le_bytes(*length))));
        segment::frame(batch, &mut file);
        rest = left;
    }
    let _ = segment::read(&file[..], |bytes| {
        let Ok((records, _)) = record::decode(bytes) else { return false };
        found.extend(records);
        true
    });
    let mut again = Vec::new();
    for batch in record::encode(&found) {
        again.extend(record::decode(batch).map_or_default(|(records, _)| records));
    }
    assert_eq!(again, found);
    found
}

/// A chitchat that receives datagrams of one peer over the bridge.
pub struct Gossip {
    runtime: Runtime,
    node: Option<GossipNode>,
    /// First message of a healthy peer.
    greeting: Bytes,
}

struct GossipNode {
    bridge: Arc<Bridge>,
    chitchat: ChitchatHandle,
    received: mpsc::Receiver<Message>,
    left: u32,
}

/// Datagrams after which a chitchat is replaced.
const DATAGRAMS_MAX: u32 = 256;
/// Timeout of an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout of a shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);
const PEER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 1);

impl Gossip {
    /// Starts a chitchat and takes its first message.
    /// # Errors
    /// Without a runtime or a socket.
    pub fn new() -> anyhow::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut gossip = Self { runtime, node: None, greeting: Bytes::new() };
        let mut node = gossip.runtime.block_on(GossipNode::new())?;
        let first = gossip.runtime.block_on(async {
            let _ = node.chitchat.gossip(PEER);
            node.received.recv().await
        });
        if let Some(Message::Gossip(greeting)) = first {
            gossip.greeting = greeting;
        }
        Ok(gossip)
    }

    /// Delivers `data`. chitchat may end by contradictory data; then it must report that, and the next call starts another one.
    /// # Errors
    /// Without a socket, and when chitchat neither answers nor ends.
    pub fn hear(&mut self, data: &[u8]) -> anyhow::Result<()> {
        let Self { runtime, node, greeting } = self;
        runtime.block_on(async {
            let mut now = match node.take().filter(|node| node.left > 0) {
                Some(node) => node,
                None => {
                    let mut fresh = GossipNode::new().await?;
                    fresh.wait_ready(greeting).await;
                    fresh
                }
            };
            now.bridge.deliver(PEER, data);
            now.bridge.deliver(PEER, greeting);
            now.left -= 1;
            match tokio::time::timeout(ANSWER_TIMEOUT, now.received.recv()).await {
                Ok(_) => {
                    while now.received.try_recv().is_ok() {}
                    *node = Some(now);
                }
                // An answer that exceeds a datagram is not sent either.
                Err(_) => {
                    let ended = now.chitchat.termination_watcher();
                    let _ = now.chitchat.initiate_shutdown();
                    let _how = tokio::time::timeout(SHUTDOWN_TIMEOUT, ended).await?;
                }
            }
            Ok(())
        })
    }
}

impl GossipNode {
    /// A new socket takes nothing yet.
    async fn wait_ready(&mut self, greeting: &[u8]) {
        for _ in 0..100 {
            self.bridge.deliver(PEER, greeting);
            if tokio::time::timeout(Duration::from_millis(20), self.received.recv()).await.is_ok() {
                return;
            }
        }
    }

    async fn new() -> anyhow::Result<Self> {
        let bridge = Arc::new(Bridge::default());
        let (out, received) = mpsc::channel(16);
        bridge.connected(PEER, out);
        let own = SocketAddr::from((Ipv4Addr::LOCALHOST, 2));
        let config = ChitchatConfig {
            chitchat_id: ChitchatId::new("self", 1, own),
            cluster_id: String::new(),
            gossip_interval: Duration::from_hours(1),
            listen_addr: own,
            seed_nodes: Vec::new(),
            failure_detector_config: FailureDetectorConfig::default(),
            marked_for_deletion_grace_period: Duration::from_secs(60),
            catchup_callback: None,
            extra_liveness_predicate: None,
            protocol_version: ProtocolVersion::V1,
        };
        let facts = vec![("ver".to_owned(), "1".to_owned())];
        let chitchat = spawn_chitchat(config, facts, &BridgeTransport(Arc::clone(&bridge))).await?;
        Ok(Self { bridge, chitchat, received, left: DATAGRAMS_MAX })
    }
}
