//! Carries chitchat's datagrams over control connections. Their encoding is private to chitchat, so it sends UDP to loopback sockets (shims),
//! one for each peer.

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use chitchat::ChitchatEnvelope;
use chitchat::transport::{RecvOutcome, SendOutcome, Socket, Transport, UdpTransport};
use parking_lot::Mutex;
use tokio::net::UdpSocket;
use tokio::sync::mpsc;

use super::message::Message;

/// Size limit of a datagram.
const DATAGRAM_MAX: usize = 65_507;

#[derive(Default)]
pub(crate) struct Bridge {
    inner: Mutex<Shims>,
}

#[derive(Default)]
struct Shims {
    /// Address of this node's chitchat.
    listens: Option<SocketAddr>,
    /// Control connections by the peer's address.
    outs: HashMap<SocketAddr, mpsc::Sender<Message>>,
    shims: HashMap<SocketAddr, Shim>,
}

struct Shim {
    /// The peer's address for chitchat: that of `socket`.
    local: SocketAddr,
    socket: Arc<UdpSocket>,
    reader: tokio::task::JoinHandle<()>,
}

impl Drop for Shim {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

impl Bridge {
    /// From now on gossip to `peer` uses this control connection.
    pub(crate) fn connected(self: &Arc<Self>, peer: SocketAddr, out: mpsc::Sender<Message>) {
        let mut inner = self.inner.lock();
        inner.outs.insert(peer, out);
        if !inner.shims.contains_key(&peer)
            && let Some(listens) = inner.listens
            && let Ok(shim) = self.shim(peer, listens)
        {
            inner.shims.insert(peer, shim);
        }
    }

    /// chitchat listens at `address` from now on: every peer gets a new shim.
    fn listens(self: &Arc<Self>, address: SocketAddr) {
        let mut inner = self.inner.lock();
        inner.listens = Some(address);
        let peers: Vec<SocketAddr> = inner.outs.keys().copied().collect();
        inner.shims.clear();
        for peer in peers {
            // Without a socket the peer is missing from the gossip until its next connection.
            if let Ok(shim) = self.shim(peer, address) {
                inner.shims.insert(peer, shim);
            }
        }
    }

    fn shim(self: &Arc<Self>, peer: SocketAddr, listens: SocketAddr) -> std::io::Result<Shim> {
        let socket = std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket.connect(listens)?;
        socket.set_nonblocking(true)?;
        let local = socket.local_addr()?;
        let socket = Arc::new(UdpSocket::from_std(socket)?);
        let (bridge, receiver) = (Arc::clone(self), Arc::clone(&socket));
        let reader = tokio::spawn(async move {
            let mut buffer = vec![0; DATAGRAM_MAX];
            while let Ok(length) = receiver.recv(&mut buffer).await {
                let message = Message::Gossip(Bytes::copy_from_slice(&buffer[..length]));
                if let Some(out) = bridge.inner.lock().outs.get(&peer) {
                    // Gossip is repeated: a full queue may drop it.
                    let _ = out.try_send(message);
                }
            }
        });
        Ok(Shim { local, socket, reader })
    }

    /// Passes received gossip of `peer` to chitchat.
    pub(crate) fn deliver(&self, peer: SocketAddr, bytes: &[u8]) {
        let socket = self.inner.lock().shims.get(&peer).map(|shim| Arc::clone(&shim.socket));
        if let Some(socket) = socket {
            // Gossip is repeated.
            let _ = socket.try_send(bytes);
        }
    }

    /// Peers that gossip can reach now.
    pub(crate) fn peers(&self) -> Vec<SocketAddr> {
        self.inner.lock().shims.keys().copied().collect()
    }
}

/// chitchat's transport over the bridge.
pub(crate) struct BridgeTransport(pub(crate) Arc<Bridge>);

#[async_trait]
impl Transport for BridgeTransport {
    async fn open(&self, _listen: SocketAddr) -> anyhow::Result<Box<dyn Socket>> {
        let socket = UdpTransport.open((Ipv4Addr::LOCALHOST, 0).into()).await?;
        self.0.listens(socket.local_addr()?);
        Ok(Box::new(BridgeSocket { bridge: Arc::clone(&self.0), socket }))
    }
}

struct BridgeSocket {
    bridge: Arc<Bridge>,
    socket: Box<dyn Socket>,
}

#[async_trait]
impl Socket for BridgeSocket {
    fn local_addr(&self) -> anyhow::Result<SocketAddr> {
        self.socket.local_addr()
    }

    async fn send(
        &mut self,
        to: SocketAddr,
        envelope: ChitchatEnvelope,
    ) -> anyhow::Result<SendOutcome> {
        let shim = self.bridge.inner.lock().shims.get(&to).map(|shim| shim.local);
        match shim {
            Some(shim) => self.socket.send(shim, envelope).await,
            None => Ok(SendOutcome { num_bytes_sent: 0 }),
        }
    }

    async fn recv(&mut self) -> anyhow::Result<RecvOutcome> {
        loop {
            let outcome = self.socket.recv().await?;
            let from = self
                .bridge
                .inner
                .lock()
                .shims
                .iter()
                .find(|(_, shim)| shim.local == outcome.from_addr)
                .map(|(peer, _)| *peer);
            // Other local processes may send here, too: ignored.
            if let Some(from_addr) = from {
                return Ok(RecvOutcome { from_addr, ..outcome });
            }
        }
    }
}
