//! Outgoing connections: one task for each address, until the address is given up.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::{Notify, mpsc};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, warn};

use super::stream::{self, Opened};
use super::{admission, control, count_reject, data, note_untrusted};
use crate::base::error::Exit;
use crate::base::mono;
use crate::core::{Core, TICK};
use crate::members::member::{self, ConnectionKind, Status};
use crate::members::view::MemberState;
use crate::wire::frame::{FRAME_MAX, FrameReader, HELLO_MAX};
use crate::wire::message::{Message, Reject, RejectCode};
use crate::wire::network::{self, Io, Secured};

/// Timeout of a TCP connect, shorter than the kernel's.
const CONNECT_TIME: Duration = Duration::from_millis(1_500);
/// Timeout of TLS and Hello.
const HANDSHAKE_TIME: Duration = Duration::from_secs(5);
/// The pause between two tries of a second connection beside a silent one.
const REPLACEMENT_PAUSE: Duration = Duration::from_millis(200);
/// Pauses after the first failures. Two refusals in a row prove that no node listens.
const REDIAL_MS: [u64; 5] = [100, 200, 500, 1_000, 2_000];

/// How long the old address of a member that has moved is dialled.
const MOVED_FOR: Duration = Duration::from_secs(600);

/// Why dialling failed.
#[derive(Debug, thiserror::Error)]
enum DialError {
    #[error("connection refused")]
    Refused,
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("timed out")]
    Timeout,
    #[error("the peer rejected the connection: {}", .0.text)]
    Rejected(Reject),
    #[error("the peer requires logins, but this node does not")]
    NoLogins,
}

impl DialError {
    /// Whether the member that had the address is certainly not there.
    fn shows_absence(&self) -> bool {
        match self {
            Self::Refused => true,
            Self::Rejected(reject) => reject.code() == RejectCode::OtherNode,
            _ => false,
        }
    }
}

/// Keeps `address` connected from now on, unless it is this node's own. `member` is the node
/// that is known to have the address. With `retry_now`, a pause between two attempts ends.
pub(crate) fn ensure(core: &Arc<Core>, address: SocketAddr, member: Option<&str>, retry_now: bool) {
    if core.net.closing.is_cancelled() {
        return;
    }
    let Some(dialer) = core.net.addresses.start(address, member, retry_now) else { return };

    let (core, spawner) = (Arc::clone(core), core);
    spawner.spawn(async move {
        dial(&core, address, &dialer).await;
        core.net.addresses.stop(address);
    });
}

async fn dial(core: &Arc<Core>, address: SocketAddr, retry_now: &Notify) {
    let (mut failures, mut refusals) = (0, 0);
    let mut last_ok = mono::now();
    // The node that answered last.
    let mut known = None::<String>;
    loop {
        match connect(core, address, false).await {
            Ok(opened) => {
                let is_own = opened.peer.id == core.identity.id;
                core.with_members(|members, _| {
                    members.addresses.reach(address, &opened.peer.id, is_own);
                });
                refusals = 0;
                if is_own {
                    return;
                }
                let open = core.members.lock().is_open(&opened.peer.id, ConnectionKind::ControlOut);
                if open {
                    // Another address of a connected node: tried again later.
                    failures = REDIAL_MS.len() + 1;
                } else {
                    if known.is_some() {
                        core.counts.reconnections.inc();
                    }
                    known = Some(opened.peer.id.clone());
                    let begun = mono::now();
                    stay_connected(core, address, opened).await;
                    let brief = mono::now().saturating_sub(begun) < Duration::from_secs(1);
                    failures = usize::from(brief);
                }
                last_ok = mono::now();
            }
            Err(error) => {
                core.net.addresses.fail(address, error.to_string());
                let is_news = failures > 0 && known.is_none() && core.net.may_log("unreachable");
                if is_news {
                    warn!(%address, error = %error, "cannot reach a peer, will retry");
                } else {
                    debug!(%address, error = %error, "cannot reach a peer");
                }
                if known.is_some() {
                    core.counts.reconnections_failed.inc();
                }
                failures += 1;
                refusals = if error.shows_absence() { refusals + 1 } else { 0 };
                if refusals >= 2 {
                    refused(core, address, known.as_ref());
                }
                if let DialError::Rejected(reject) = error {
                    rejected(core, address, &reject);
                    if reject.code() == RejectCode::NameInUse {
                        // Most likely this node's previous run, whose connections end soon.
                        failures = failures.min(3);
                    }
                }
            }
        }
        let idle = mono::now().saturating_sub(last_ok);
        if is_given_up(core, address, known.as_ref(), idle) && !is_only_incoming(core, address) {
            core.net.addresses.unlist(address);
            return;
        }
        if failures > 1 && is_only_incoming(core, address) && core.net.may_log("one way") {
            warn!(
                %address,
                "a peer connects to this node but is unreachable at its advertised address; check \
                 the firewall and the peer's --cluster.advertise-address"
            );
        }
        let rest = pause(core, failures, known.as_ref());
        tokio::select! {
            () = tokio::time::sleep(rest) => {}
            () = retry_now.notified() => failures = 0,
            () = core.net.closing.cancelled() => return,
        }
    }
}

/// Whether the address is obsolete: no longer configured or resolved, and its member is gone for too long or has moved.
fn is_given_up(core: &Core, address: SocketAddr, known: Option<&String>, idle: Duration) -> bool {
    if core.net.addresses.take_forgotten(address) {
        return true;
    }

    let seen = core.net.addresses.listed_at(address);
    let idle = seen.map_or(idle, |seen| idle.min(mono::now().saturating_sub(seen)));
    let text = address.to_string();
    let members = core.members.lock();
    let moved = known
        .and_then(|id| members.peers.get(id))
        .is_some_and(|peer| peer.state == MemberState::Live && peer.address != text);
    let bound = core.options.reconnect_timeout;
    idle > if moved { bound.min(MOVED_FOR) } else { bound }
}

/// Whether a peer that advertises the address is connected by its own connection only.
fn is_only_incoming(core: &Core, address: SocketAddr) -> bool {
    let text = address.to_string();
    let members = core.members.lock();
    let mut there = members.peers.iter().filter(|(_, peer)| peer.address == text);
    there.any(|(id, _)| {
        members.is_open(id, ConnectionKind::ControlIn)
            && !members.is_open(id, ConnectionKind::ControlOut)
    })
}

/// Pause after so many failures in a row: at most 2 s for members, the reconnect interval for other addresses.
fn pause(core: &Core, failures: usize, known: Option<&String>) -> Duration {
    let Some(step) = failures.checked_sub(1) else { return Duration::ZERO };
    let interval = core.options.reconnect_interval;
    if let Some(ms) = REDIAL_MS.get(step) {
        return Duration::from_millis(*ms).min(interval);
    }
    let members = core.members.lock();
    let state = known.and_then(|id| members.peers.get(id)).map(|peer| peer.state);
    if state.is_some_and(|state| state != MemberState::Left) {
        return interval.min(Duration::from_secs(2));
    }
    interval.mul_f64(0.9 + 0.2 * tocsin_service::host::random_unit())
}

/// The address refuses connections: marks the members there.
fn refused(core: &Core, address: SocketAddr, known: Option<&String>) {
    let text = address.to_string();
    core.with_members(|members, _| {
        let there: Vec<String> = members
            .peers
            .iter()
            .filter(|(id, peer)| peer.address == text || Some(*id) == known)
            .map(|(id, _)| id.clone())
            .collect();
        there.iter().for_each(|id| members.refused(id));
    });
}

fn rejected(core: &Core, address: SocketAddr, reject: &Reject) {
    count_reject(core, reject.code());
    match reject.code() {
        RejectCode::Unlisted => core.net.is_unlisted.store(true, Ordering::Relaxed),
        RejectCode::OtherNode => core.net.addresses.note_replaced(address, mono::now()),
        _ => {}
    }

    if reject.code() != RejectCode::NameInUse {
        if core.net.may_log("rejected") {
            warn!(%address, reason = reject.text, "a peer rejected this node's connection");
        }
        return;
    }
    let since = *core.net.name_in_use.lock().get_or_insert_with(mono::now);
    if 2 * core.options.unreachable_after() < mono::now().saturating_sub(since) {
        if core.net.may_log("name") {
            error!(
                %address,
                name = core.identity.id,
                "another live node has this node's name; give each node its own --cluster.peer-name"
            );
        }
        core.net.exit.send_replace(Some(Exit::NameInUse));
    }
}

async fn connect(core: &Arc<Core>, address: SocketAddr, data: bool) -> Result<Opened, DialError> {
    let bound = CONNECT_TIME.min(core.options.tcp_timeout);
    let stream = match timeout(bound, core.net.network.dial(address)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
            return Err(DialError::Refused);
        }
        Ok(Err(error)) => return Err(error.into()),
        Err(_) => return Err(DialError::Timeout),
    };
    let bound = HANDSHAKE_TIME.min(core.options.tcp_timeout);
    timeout(bound, handshake(core, address, stream, data)).await.map_err(|_| DialError::Timeout)?
}

async fn handshake(
    core: &Arc<Core>,
    address: SocketAddr,
    io: Io,
    data: bool,
) -> Result<Opened, DialError> {
    let secured = network::secure_outgoing(core.net.tls()?.as_deref(), io, address).await;
    let Secured { io, certificate } =
        secured.inspect_err(|error| note_untrusted(core, address, error))?;
    let (read, mut writer) = tokio::io::split(io);
    let mut reader = FrameReader::new(read, HELLO_MAX);
    stream::write(&mut writer, &Message::Hello(stream::hello(core, address, data))).await?;
    // In TLS 1.3 the dialling side learns only now that its certificate is refused.
    let answer = stream::read(&mut reader).await.map_err(network::explained);
    let welcome = match answer.inspect_err(|error| note_untrusted(core, address, error))?.0 {
        Message::Welcome(welcome) => welcome,
        Message::Reject(reject) => {
            // Two nodes behind NAT refuse each other until one knows the other's certificate.
            if reject.code() == RejectCode::Unlisted {
                core.net.addresses.note_certificate(address, certificate);
            }
            return Err(DialError::Rejected(reject));
        }
        _ => return Err(io::Error::from(io::ErrorKind::InvalidData).into()),
    };

    if admission::exits_before(core, welcome.status.as_ref()) {
        return Err(DialError::NoLogins);
    }
    core.net.addresses.note_certificate(address, certificate);

    reader.max = FRAME_MAX;
    let peer = member::PeerInfo {
        id: welcome.node_id,
        incarnation: welcome.incarnation,
        address: dialable(&welcome.address, address),
        version: welcome.version,
    };
    core.counts.streams_dialled.inc();
    Ok(Opened { reader, writer, peer, status: welcome.status })
}

/// The advertised address, or the dialled one if that is unspecified.
fn dialable(advertised: &str, dialled: SocketAddr) -> String {
    match advertised.parse::<SocketAddr>() {
        Ok(address) if !address.ip().is_unspecified() => advertised.to_owned(),
        _ => dialled.to_string(),
    }
}

/// Runs control connections to the peer until one ends; a silent or outdated one is replaced.
async fn stay_connected(core: &Arc<Core>, address: SocketAddr, opened: Opened) {
    *core.net.name_in_use.lock() = None;
    core.net.refusals.lock().clear(address.ip());
    let mut next = Some(opened);
    let mut loads = None;
    while let Some(opened) = next.take() {
        next = session(core, address, opened, &mut loads).await;
    }
}

/// Runs a control connection and the data connection beside it; returns the connection that replaces it.
async fn session(
    core: &Arc<Core>,
    address: SocketAddr,
    opened: Opened,
    loads: &mut Option<CredentialLoads>,
) -> Option<Opened> {
    let Opened { mut reader, writer, peer, status, .. } = opened;
    let (tx, rx) = mpsc::channel(256);
    let number = core.with_members(|members, now| {
        let number = members.opened(ConnectionKind::ControlOut, &peer, now)?;
        if let Some(status) = status {
            members.update_status(&peer.id, peer.incarnation, Status::from(status));
        }
        Some(number)
    })?;
    core.net.controls.lock().insert(peer.id.clone(), (number, tx.clone()));
    if let (Some(bridge), Ok(logical)) = (core.net.bridge.get(), peer.address.parse()) {
        bridge.connected(logical, tx.clone());
    }
    let writing = core.spawn(stream::write_all(Arc::clone(core), writer, rx));
    let data_ends = CancellationToken::new();
    let data = core.spawn(data_lane(Arc::clone(core), address, peer.clone(), data_ends.clone()));
    let loads = loads.get_or_insert_with(|| credential_loads(core, &peer));
    let replaced = tokio::select! {
        ended = control::run_outgoing(core, &mut reader, &tx, &peer) => {
            core.counts.read_ended(&ended);
            debug!(peer = peer.id, error = ?ended.err(), "control connection to a peer closed");
            None
        }
        opened = replacement(core, address, &peer, loads) => Some(opened),
        () = core.stop.cancelled() => None,
    };
    data_ends.cancel();
    {
        let mut controls = core.net.controls.lock();
        if controls.get(&peer.id).is_some_and(|(of, _)| *of == number) {
            controls.remove(&peer.id);
        }
    }
    core.with_members(|members, _| members.closed(&peer.id, ConnectionKind::ControlOut, number));
    drop(tx);
    // It ends at once.
    let _ = data.await;
    writing.abort();
    replaced
}

/// How often this node and the peer have loaded credentials.
type CredentialLoads = [u64; 2];

fn credential_loads(core: &Core, peer: &member::PeerInfo) -> CredentialLoads {
    let members = core.members.lock();
    let of_peer = members.peers.get(&peer.id).map_or(0, |peer| peer.status.credential_loads);
    [members.my_status.credential_loads, of_peer]
}

/// Opens a second connection once the peer stays silent, or once either node has newer credentials
/// than `loads`, which are those of the present connection.
async fn replacement(
    core: &Arc<Core>,
    address: SocketAddr,
    peer: &member::PeerInfo,
    loads: &mut CredentialLoads,
) -> Opened {
    let opened = mono::now();
    let until_silent = || {
        let members = core.members.lock();
        let pong = members.peers.get(&peer.id).and_then(|peer| peer.last_pong);
        let last = pong.unwrap_or(opened).max(opened);
        (last + core.options.silent_after()).saturating_sub(mono::now())
    };

    loop {
        core.cadence.next_within(until_silent().max(REPLACEMENT_PAUSE), TICK).await;

        let current = credential_loads(core, peer);
        let is_outdated = current != *loads;
        let is_needed = || is_outdated || until_silent().is_zero();
        if is_needed()
            && let Ok(opened) = connect(core, address, false).await
            && is_needed()
            && opened.peer.id == peer.id
        {
            *loads = current;
            return opened;
        }
    }
}

/// Keeps a data connection to the peer as long as its control connection lives.
async fn data_lane(
    core: Arc<Core>,
    address: SocketAddr,
    peer: member::PeerInfo,
    ends: CancellationToken,
) {
    let link = core.link(&peer.id);
    let mut failures = 0;
    loop {
        // Before dialling: the peer must get everything written once it sees this node.
        link.open();
        let lived = tokio::select! {
            lived = data_session(&core, address, &peer) => lived,
            () = ends.cancelled() => None,
        };
        link.reset();
        failures = if lived.is_some() { 0 } else { failures + 1 };
        let rest = Duration::from_millis(REDIAL_MS[failures.min(REDIAL_MS.len() - 1)]);
        tokio::select! {
            () = tokio::time::sleep(rest) => {}
            () = ends.cancelled() => return,
        }
    }
}

/// Runs a data connection; `None` if it could not be opened.
async fn data_session(
    core: &Arc<Core>,
    address: SocketAddr,
    peer: &member::PeerInfo,
) -> Option<()> {
    let opened = connect(core, address, true).await.ok().filter(|it| it.peer.id == peer.id)?;
    let (mut reader, link) = (opened.reader, core.link(&peer.id));
    let number =
        core.with_members(|members, now| members.opened(ConnectionKind::DataOut, peer, now))?;
    let (tx, rx) = mpsc::channel(8);
    let writing = core.spawn(stream::write_all(Arc::clone(core), opened.writer, rx));
    let _closes = Closes { core, peer, number, writing };
    let ended = data::run_outgoing(core, &mut reader, &tx, peer, &link).await;
    core.counts.read_ended(&ended);
    debug!(peer = peer.id, error = ?ended.err(), "data connection to a peer closed");
    Some(())
}

/// Ends a data connection, also when its task is cancelled.
struct Closes<'a> {
    core: &'a Core,
    peer: &'a member::PeerInfo,
    number: u64,
    writing: tokio::task::JoinHandle<()>,
}

impl Drop for Closes<'_> {
    fn drop(&mut self) {
        self.writing.abort();
        let (id, number) = (&self.peer.id, self.number);
        self.core.with_members(|members, _| members.closed(id, ConnectionKind::DataOut, number));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unspecified_address_is_replaced_by_the_one_that_was_dialled() {
        let dialled = "10.0.0.1:9094".parse().unwrap();
        assert_eq!(dialable("0.0.0.0:9094", dialled), "10.0.0.1:9094");
        assert_eq!(dialable("10.0.0.2:9094", dialled), "10.0.0.2:9094");
    }
}
