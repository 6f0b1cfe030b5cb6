//! A network in memory: connections can be cut or slow, and lose their bytes when a host ends.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tocsin_service::sim::Random;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::wire::network::{Io, Listener, Network};

/// The IP address of a simulated host.
#[must_use]
pub fn ip(host: usize) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, u8::try_from(host + 1).expect("at most 255 hosts")).into()
}

/// The cluster address of a simulated host.
#[must_use]
pub fn address(host: usize) -> String {
    SocketAddr::new(ip(host), 9094).to_string()
}

/// All hosts and connections. A cut connection keeps its bytes until it is healed, as TCP does.
pub struct Hub {
    listeners: Mutex<BTreeMap<SocketAddr, mpsc::Sender<(Io, SocketAddr)>>>,
    cuts: Mutex<BTreeMap<(IpAddr, IpAddr), watch::Sender<bool>>>,
    /// Running hosts: cancelled when they end, with their connections.
    hosts: Mutex<BTreeMap<IpAddr, CancellationToken>>,
    random: Mutex<Random>,
    latency_ms: u64,
    /// One of so many new connections is slow, by this many milliseconds at most.
    slow: Mutex<Option<(u64, u64)>>,
    /// One of so many transfers is lost, and repeated.
    loss: Option<u64>,
    /// A pair, dialling and dialled, whose connections are slow by so many milliseconds.
    slow_pair: Mutex<Option<(IpAddr, IpAddr, u64)>>,
}

impl Hub {
    /// A network whose connections take `latency_ms` in each direction.
    #[must_use]
    pub fn new(seed: u64, latency_ms: u64) -> Self {
        Self {
            listeners: Mutex::default(),
            cuts: Mutex::default(),
            hosts: Mutex::default(),
            random: Mutex::new(Random(seed ^ 0x5eed)),
            latency_ms,
            slow: Mutex::default(),
            loss: None,
            slow_pair: Mutex::default(),
        }
    }

    /// Loses one of so many transfers. TCP repeats a transfer after a round trip and 200 ms.
    #[must_use]
    pub fn with_loss(self, one_of: u64) -> Self {
        Self { loss: Some(one_of), ..self }
    }

    /// Makes one of so many new connections slow, by up to so many milliseconds in each direction.
    pub fn slow_down(&self, one_of: u64, most_ms: u64) {
        *self.slow.lock() = Some((one_of, most_ms));
    }

    /// Makes new connections of `from` to `to` slow by so many milliseconds in each direction.
    pub fn slow_down_pair(&self, from: IpAddr, to: IpAddr, ms: u64) {
        *self.slow_pair.lock() = Some((from, to, ms));
    }

    /// Latency of a new connection in each direction.
    fn latencies(&self, from: IpAddr, to: IpAddr) -> [Duration; 2] {
        if let Some((_, _, ms)) =
            self.slow_pair.lock().filter(|pair| (pair.0, pair.1) == (from, to))
        {
            return [Duration::from_millis(ms); 2];
        }
        let mut random = self.random.lock();
        let slow = self.slow.lock().filter(|(one_of, _)| random.below(*one_of) == 0);
        let mut latency = || slow.map_or(self.latency_ms, |(_, most_ms)| 1 + random.below(most_ms));
        [latency(), latency()].map(Duration::from_millis)
    }

    /// Cuts or restores one direction between two hosts.
    pub fn cut(&self, from: IpAddr, to: IpAddr, cut: bool) {
        let mut cuts = self.cuts.lock();
        cuts.entry((from, to)).or_insert_with(|| watch::Sender::new(false)).send_replace(cut);
    }

    /// Restores all directions.
    pub fn heal(&self) {
        self.cuts.lock().values().for_each(|cut| {
            cut.send_replace(false);
        });
    }

    /// The network of a host that starts.
    pub fn start_host(self: &Arc<Self>, ip: IpAddr) -> HostNetwork {
        let host = CancellationToken::new();
        self.hosts.lock().insert(ip, host.clone());
        HostNetwork { hub: Arc::clone(self), ip, host }
    }

    /// Ends the host and its connections.
    pub fn end_host(&self, ip: IpAddr) {
        if let Some(host) = self.hosts.lock().remove(&ip) {
            host.cancel();
        }
    }

    fn direction(&self, from: IpAddr, to: IpAddr) -> watch::Receiver<bool> {
        let mut cuts = self.cuts.lock();
        cuts.entry((from, to)).or_insert_with(|| watch::Sender::new(false)).subscribe()
    }
}

/// One direction of a connection.
struct OneWay {
    cut: watch::Receiver<bool>,
    latency: Duration,
    /// See [`Hub::with_loss`].
    loss: Option<(u64, Random)>,
    hosts: [CancellationToken; 2],
}

impl OneWay {
    async fn pass(&mut self) {
        // The hub outlives all connections.
        let _ = self.cut.wait_for(|cut| !cut).await;
        while self.loss.as_mut().is_some_and(|(one_of, random)| random.one_in(*one_of)) {
            sleep(2 * self.latency + Duration::from_millis(200)).await;
        }
        if !self.latency.is_zero() {
            sleep(self.latency).await;
        }
        let _ = self.cut.wait_for(|cut| !cut).await;
    }

    async fn carry(
        self,
        from: tokio::io::ReadHalf<DuplexStream>,
        to: tokio::io::WriteHalf<DuplexStream>,
    ) {
        let [near, far] = self.hosts.clone();
        tokio::select! {
            biased;
            () = near.cancelled() => {}
            () = far.cancelled() => {}
            () = self.carry_all(from, to) => {}
        }
    }

    async fn carry_all(
        mut self,
        mut from: tokio::io::ReadHalf<DuplexStream>,
        mut to: tokio::io::WriteHalf<DuplexStream>,
    ) {
        let mut buffer = vec![0; 64 * 1024];
        loop {
            let read = from.read(&mut buffer).await.unwrap_or(0);
            self.pass().await;
            if read == 0 {
                let _ = to.shutdown().await;
                return;
            }
            if to.write_all(&buffer[..read]).await.is_err() {
                return;
            }
        }
    }
}

/// The network as one node sees it.
pub struct HostNetwork {
    hub: Arc<Hub>,
    ip: IpAddr,
    host: CancellationToken,
}

struct Socket {
    hub: Arc<Hub>,
    address: SocketAddr,
    dialled: mpsc::WeakSender<(Io, SocketAddr)>,
    incoming: mpsc::Receiver<(Io, SocketAddr)>,
}

impl Drop for Socket {
    fn drop(&mut self) {
        let mut listeners = self.hub.listeners.lock();
        let ours = self.dialled.upgrade();
        // The restarted host may listen already.
        listeners.retain(|address, tx| {
            *address != self.address || !ours.as_ref().is_some_and(|ours| ours.same_channel(tx))
        });
    }
}

#[async_trait]
impl Network for HostNetwork {
    async fn dial(&self, address: SocketAddr) -> io::Result<Io> {
        let [latency, latency_back] = self.hub.latencies(self.ip, address.ip());
        let way = |from, to, latency| OneWay {
            cut: self.hub.direction(from, to),
            latency,
            loss: self
                .hub
                .loss
                .map(|one_of| (one_of, Random(self.hub.random.lock().below(u64::MAX)))),
            hosts: [self.host.clone(), self.host.clone()],
        };
        let mut there = way(self.ip, address.ip(), latency);
        let mut back = way(address.ip(), self.ip, latency_back);
        there.pass().await;
        back.pass().await;
        let listener = self.hub.listeners.lock().get(&address).cloned();
        let listener = listener.ok_or(io::ErrorKind::ConnectionRefused)?;
        let other = self.hub.hosts.lock().get(&address.ip()).cloned();
        let other = other.ok_or(io::ErrorKind::ConnectionRefused)?;
        there.hosts[1] = other.clone();
        back.hosts[1] = other;
        let (near, near_end) = tokio::io::duplex(64 * 1024);
        let (far, far_end) = tokio::io::duplex(64 * 1024);
        let (near_read, near_write) = tokio::io::split(near_end);
        let (far_read, far_write) = tokio::io::split(far_end);
        tokio::spawn(there.carry(near_read, far_write));
        tokio::spawn(back.carry(far_read, near_write));
        let from = SocketAddr::new(self.ip, 40_000);
        let far: Io = Box::new(far);
        listener.send((far, from)).await.map_err(|_| io::ErrorKind::ConnectionRefused)?;
        Ok(Box::new(near))
    }

    async fn listen(&self, _host: &str, port: u16) -> io::Result<Box<dyn Listener>> {
        let address = SocketAddr::new(self.ip, port);
        let (tx, incoming) = mpsc::channel(16);
        let dialled = tx.downgrade();
        self.hub.listeners.lock().insert(address, tx);
        Ok(Box::new(Socket { hub: Arc::clone(&self.hub), address, dialled, incoming }))
    }

    fn is_open(&self) -> bool {
        false
    }
}

#[async_trait]
impl Listener for Socket {
    fn address(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }

    async fn accept(&mut self) -> io::Result<(Io, SocketAddr)> {
        self.incoming.recv().await.ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}
