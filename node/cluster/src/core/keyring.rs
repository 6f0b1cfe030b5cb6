//! The credentials in use on the cluster port, and their replacement at run time. Reads no files.

use std::sync::Arc;

use tracing::{error, info};

use super::Core;
use crate::base::error::ClusterError;
use crate::base::mono;
use crate::base::options::Trust;
use crate::members::credentials::Credentials;
use crate::members::member::Status;
use crate::members::view::MemberState;
use crate::wire::tls::Tls;

#[derive(Default)]
pub(super) struct Keyring {
    /// `None` until the node listens.
    pub(super) tls: Option<Arc<Tls>>,
    trust: Trust,
    /// The digests of all secrets and authorities loaded so far, oldest first.
    seen: Vec<u64>,
    error: Option<String>,
}

impl Core {
    /// Uses `trust` for all handshakes from now on, and has open connections established again.
    pub(crate) fn load_trust(&self, trust: &Trust) -> Result<(), ClusterError> {
        let tls = Arc::new(Tls::new(trust, &self.options.label)?);

        let mut keyring = self.net.keyring.lock();
        if let Some(previous) = &keyring.tls {
            // A node that lists only its peers' certificates never passes this check.
            if let (None, Some(why)) = (&previous.summary.objection, &tls.summary.objection) {
                return Err(ClusterError::Trust(why.clone()));
            }
            previous.replaced.cancel();
            info!("cluster credentials reloaded");
        }
        tls.summary.digests.numbered(&mut keyring.seen);
        keyring.tls = Some(Arc::clone(&tls));
        keyring.trust = trust.clone();
        drop(keyring);

        self.set_status(|status| {
            status.credentials = Some(tls.summary.digests.clone());
            status.credential_loads += 1;
        });
        Ok(())
    }

    pub(crate) fn update_trust(&self, read: Result<Trust, String>) {
        let loaded = read.and_then(|trust| {
            if trust == self.net.keyring.lock().trust {
                return Ok(());
            }
            self.load_trust(&trust).map_err(|error| error.to_string())
        });

        let error = loaded.err();
        let previous = std::mem::replace(&mut self.net.keyring.lock().error, error.clone());
        if error.is_some() && (self.net.may_log("credentials") || previous.is_none()) {
            error!(
                error,
                "changed cluster credentials are invalid, keeping the previous ones; correct the \
                 files before the next restart"
            );
        }

        self.set_status(|status| {
            if let Some(credentials) = &mut status.credentials {
                credentials.has_invalid_files = error.is_some();
            }
        });
    }

    pub(crate) fn credentials(&self) -> Credentials {
        let keyring = self.net.keyring.lock();
        let error = keyring.error.clone();
        let expiries = keyring.tls.iter().flat_map(|tls| tls.summary.expiries.clone()).collect();
        let mut seen = keyring.seen.clone();
        drop(keyring);

        let mut numbered = |status: &Status| Some(status.credentials.as_ref()?.numbered(&mut seen));
        let all = self.members.lock();
        let mut members = vec![(all.me.name.clone(), numbered(&all.my_status))];
        for (name, peer) in &all.peers {
            match peer.state {
                MemberState::Live => members.push((name.clone(), numbered(&peer.status))),
                MemberState::Unreachable | MemberState::Dead => members.push((name.clone(), None)),
                MemberState::Left => {}
            }
        }
        members.extend(all.missing(mono::now()).into_iter().map(|name| (name, None)));
        members.sort_by(|a, b| a.0.cmp(&b.0));

        Credentials { error, expiries, members }
    }
}
