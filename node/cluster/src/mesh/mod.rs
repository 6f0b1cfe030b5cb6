//! Connections between nodes: in each direction one for control and one for data, each dialled by the sending side.

mod accept;
mod admission;
mod control;
mod data;
mod dial;
pub(crate) mod gossip;
mod stream;
mod sync;

use std::net::SocketAddr;

use tracing::error;

use crate::base::mono;
use crate::core::Core;
use crate::wire::message::RejectCode;
use crate::wire::network::Untrusted;

pub(crate) use accept::accept;
pub(crate) use dial::ensure;

/// Counts a handshake that either side refused.
fn count_reject(core: &Core, code: RejectCode) {
    core.counts.rejects.with(&[code.label()]).inc();
    if code == RejectCode::NameInUse {
        core.counts.name_conflicts.inc();
    }
}

/// Counts a failed TLS handshake if the other side is not trusted. Connections that are closed at once are port checks.
fn note_untrusted(core: &Core, other: SocketAddr, error: &std::io::Error) {
    if error.kind() == std::io::ErrorKind::InvalidData {
        count_reject(core, RejectCode::Unauthorised);
    }
    if let Some(Untrusted(why)) = error.get_ref().and_then(|cause| cause.downcast_ref()) {
        report_refusal(core, other, why);
    }
}

/// Reports a refused certificate in the log and for the status page.
fn report_refusal(core: &Core, other: SocketAddr, why: &str) {
    core.net.refusals.lock().note(other.ip(), why, mono::now());
    if core.net.may_log("certificate") {
        error!(
            peer = %other.ip(),
            error = why,
            "certificate refused in a cluster handshake, so the two nodes share no state and may \
             send duplicate notifications; compare --cluster.secret-file, --cluster.label, \
             --cluster.tls-config and --notify.dry-run"
        );
    }
}
