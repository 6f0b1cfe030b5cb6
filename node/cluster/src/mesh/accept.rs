//! Incoming connections: handshake, checks, session.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tocsin_service::web::client_network;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tracing::{debug, warn};

use super::admission::{self, Source};
use super::{control, count_reject, data, dial, note_untrusted, report_refusal, stream};
use crate::base::record::key_hash;
use crate::core::Core;
use crate::members::member::{self, ConnectionKind, Status};
use crate::members::view::Ready;
use crate::wire::frame::{FRAME_MAX, FrameReader, HELLO_MAX};
use crate::wire::message::{Hello, Message, PROTO_MAX, PROTO_MIN, Reject, RejectCode};
use crate::wire::network::{self, Io, Listener, Secured};

/// Handshakes that may be under way at once; more connections are closed.
const PENDING_MAX: usize = 64;
/// The same for one address, so that it cannot block the others.
const PENDING_OF_ONE: usize = 16;
/// Timeout of a handshake.
const HANDSHAKE_TIME: Duration = Duration::from_secs(5);

/// Accepts connections until this node leaves.
pub(crate) async fn accept(core: Arc<Core>, mut listener: Box<dyn Listener>) {
    let pending = Arc::new(Mutex::new(HashMap::new()));
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = core.net.closing.cancelled() => return,
        };
        match accepted {
            Ok((stream, from)) => {
                let Some(permit) = Pending::begin(&pending, from.ip()) else {
                    reject(&core, RejectCode::TooMany, &from.to_string());
                    continue;
                };
                let (core, spawner) = (Arc::clone(&core), &core);
                spawner.spawn(async move {
                    let opened = timeout(HANDSHAKE_TIME, handshake(&core, stream, from)).await;
                    drop(permit);
                    match opened {
                        Ok(Ok(Some(session))) => session.run(core).await,
                        Ok(Ok(None)) => {}
                        Ok(Err(error)) if core.net.may_log("handshake") => {
                            warn!(
                                %from,
                                error = %error,
                                "handshake failed on an incoming cluster connection"
                            );
                        }
                        Ok(Err(error)) => debug!(
                            %from,
                            error = %error,
                            "handshake failed on an incoming cluster connection"
                        ),
                        Err(_) => debug!(
                            %from,
                            "handshake timed out on an incoming cluster connection"
                        ),
                    }
                });
            }
            Err(error) => {
                // Out of descriptors, for example: some may soon be closed.
                warn!(error = %error, "cannot accept a connection on the cluster port, will retry");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Handshakes under way, by address.
type AllPending = Arc<Mutex<HashMap<IpAddr, usize>>>;

/// One handshake under way.
struct Pending {
    all: AllPending,
    of: IpAddr,
}

impl Pending {
    fn begin(all: &AllPending, of: IpAddr) -> Option<Self> {
        let of = client_network(of);
        let mut counts = all.lock();
        let full = PENDING_MAX <= counts.values().sum();
        if full || counts.get(&of).is_some_and(|count| PENDING_OF_ONE <= *count) {
            return None;
        }
        *counts.entry(of).or_default() += 1;
        Some(Self { all: Arc::clone(all), of })
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let mut counts = self.all.lock();
        if let Some(count) = counts.get_mut(&self.of) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.of);
            }
        }
    }
}

struct Session {
    opened: stream::Opened,
    data: bool,
}

async fn handshake(core: &Arc<Core>, io: Io, from: SocketAddr) -> io::Result<Option<Session>> {
    let secured = network::secure_incoming(core.net.tls()?.as_deref(), io).await;
    let secured = secured.inspect_err(|error| note_untrusted(core, from, error))?;
    let Some(Secured { io, certificate }) = secured else {
        reject(core, RejectCode::Unauthorised, &from.to_string());
        report_refusal(
            core,
            from,
            "the peer's certificate has no name that is listed in client_allowed_sans",
        );
        return Ok(None);
    };
    let (read, mut write) = tokio::io::split(io);
    let mut reader = FrameReader::new(read, HELLO_MAX);
    let (Message::Hello(hello), _) = stream::read(&mut reader).await? else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    let peer = peer(&hello, from);
    if let Some((code, text)) =
        objection(core, &hello, &peer, &Source { address: from, certificate })
    {
        reject(core, code, &hello.node_id);
        let answer = Message::Reject(Reject { code: code.into(), text });
        stream::write(&mut write, &answer).await?;
        return Ok(None);
    }
    stream::write(&mut write, &Message::Welcome(stream::welcome(core, hello.proto_max))).await?;
    if peer.id == core.identity.id {
        // This node dialled itself; the dialling side sees that by the answer.
        return Ok(None);
    }
    core.counts.streams_accepted.inc();
    reader.max = FRAME_MAX;
    let data = hello.data;
    let opened = stream::Opened { reader, writer: write, peer, status: hello.status };
    Ok(Some(Session { opened, data }))
}

/// The peer with an address that can be dialled: an unspecified one is replaced by the one that it dialled from.
fn peer(hello: &Hello, from: SocketAddr) -> member::PeerInfo {
    let address = match hello.address.parse::<SocketAddr>() {
        Ok(address) if address.ip().is_unspecified() => {
            SocketAddr::new(from.ip(), address.port()).to_string()
        }
        _ => hello.address.clone(),
    };
    member::PeerInfo {
        id: hello.node_id.clone(),
        incarnation: hello.incarnation,
        address,
        version: hello.version.clone(),
    }
}

fn objection(
    core: &Arc<Core>,
    hello: &Hello,
    peer: &member::PeerInfo,
    source: &Source,
) -> Option<(RejectCode, String)> {
    if hello.label_hash != key_hash(core.options.label.as_bytes()) {
        let why = "the cluster label differs, or only one of the two nodes is a dry run; compare \
            --cluster.label and --notify.dry-run";
        return Some((RejectCode::Label, why.into()));
    }
    if hello.proto_max < PROTO_MIN || PROTO_MAX < hello.proto_min {
        let text = format!(
            "incompatible releases: only cluster protocol versions {PROTO_MIN} to {PROTO_MAX} are \
             supported"
        );
        return Some((RejectCode::Protocol, text));
    }
    if peer.id == core.identity.id && peer.incarnation == core.identity.generation {
        return None;
    }
    if let Some((code, text)) = admission::objection(core, hello, peer, source) {
        return Some((code, text.into()));
    }
    if peer.id == core.identity.id {
        return Some((
            RejectCode::NameInUse,
            "both nodes have the same --cluster.peer-name".into(),
        ));
    }
    let conflict = core.with_members(|members, now| members.conflicts(peer, now));
    conflict.then(|| {
        (RejectCode::NameInUse, "another live node has the same --cluster.peer-name".into())
    })
}

fn reject(core: &Core, code: RejectCode, peer: &str) {
    count_reject(core, code);
    if core.net.may_log(code.label()) {
        warn!(peer, code = code.label(), "rejected an incoming cluster connection");
    }
}

impl Session {
    async fn run(self, core: Arc<Core>) {
        let Self { opened, data } = self;
        let peer = opened.peer;
        let line = if data { ConnectionKind::DataIn } else { ConnectionKind::ControlIn };
        let number = core.with_members(|members, now| {
            let number = members.opened(line, &peer, now)?;
            if let Some(status) = opened.status {
                members.update_status(&peer.id, peer.incarnation, Status::from(status));
            }
            Some(number)
        });
        let Some(number) = number else { return };
        if let Ok(address) = peer.address.parse() {
            let is_dialled = core.members.lock().is_open(&peer.id, ConnectionKind::ControlOut);
            dial::ensure(&core, address, Some(&peer.id), !is_dialled);
        }
        let (tx, rx) = mpsc::channel(32);
        let writer = core.spawn(stream::write_all(Arc::clone(&core), opened.writer, rx));
        let session = async {
            if data {
                core.net.rounds.pushing(&peer.id);
                if !matches!(*core.ready.borrow(), Ready::Yes) {
                    // A sync must start after this, or records written meanwhile may be missing.
                    core.link(&peer.id).request_sync();
                }
                data::serve_incoming(&core, opened.reader, &tx, &peer).await
            } else {
                control::serve_incoming(&core, opened.reader, &tx, &peer).await
            }
        };
        let ended = tokio::select! {
            ended = session => ended,
            () = core.stop.cancelled() => Ok(()),
        };
        drop(tx);
        core.counts.read_ended(&ended);
        if let Err(error) = ended {
            debug!(peer = peer.id, error = %error, "incoming cluster connection closed");
        }
        let current = core.with_members(|members, _| members.closed(&peer.id, line, number));
        if data && current {
            core.net.rounds.push_ended(&peer.id);
        }
        // Time to send what is queued.
        let _ = timeout(Duration::from_secs(1), writer).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_address_cannot_take_all_places() {
        let all = AllPending::default();
        let ip = |last| IpAddr::from([10, 0, 0, last]);
        let of_one: Vec<_> = (0..20).filter_map(|_| Pending::begin(&all, ip(1))).collect();
        assert_eq!(of_one.len(), PENDING_OF_ONE);
        let others: Vec<_> = (2..200).filter_map(|last| Pending::begin(&all, ip(last))).collect();
        assert_eq!(of_one.len() + others.len(), PENDING_MAX);
        drop((of_one, others));
        assert!(all.lock().is_empty());
    }
}
