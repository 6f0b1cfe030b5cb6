//! Listening sockets: their owners, and a duplicate of each, so that they can be closed or handed over while clients connect.

pub(crate) mod identity;
pub(crate) mod inherit;
pub(crate) mod listen;

use std::net::TcpListener;
use std::sync::OnceLock;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use self::listen::BindRequest;
use crate::config::{BindOptions, Config};
use crate::error::LbError;

/// Sockets that may wait for a worker to accept on them.
pub(crate) const SOCKETS_WAITING_MAX: usize = 256;

/// Frontend or stats page to which a socket belongs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Owner {
    /// `None` for the stats page.
    pub frontend: Option<String>,
    /// The address as configured.
    pub bind: String,
}

impl Owner {
    /// All owners in `config`, each with its address and backlog.
    pub(crate) fn all(config: &Config) -> Vec<(Owner, &BindOptions, u32)> {
        let fronts = config.frontends.iter().flat_map(|f| {
            let name = Some(f.name.clone());
            f.bind.iter().map(move |b| (name.clone(), b, f.maxconn))
        });
        let stats = config.stats.iter().flat_map(|s| s.bind.iter().map(|b| (None, b, 128)));
        let all = fronts.chain(stats);
        all.map(|(frontend, bind, backlog)| {
            (Owner { frontend, bind: bind.address.clone() }, bind, backlog)
        })
        .collect()
    }
}

/// A listening socket, either the one that accepts clients or the duplicate in [`Sockets`].
#[derive(Debug)]
pub(crate) struct ListeningSocket {
    pub owner: Owner,
    pub listener: TcpListener,
    /// Cancelled when the socket is to be closed.
    pub closed: CancellationToken,
}

#[derive(Debug, Default)]
pub(crate) struct Sockets {
    bound: Mutex<Vec<ListeningSocket>>,
    workers: OnceLock<Vec<mpsc::Sender<ListeningSocket>>>,
}

impl Sockets {
    fn lock(&self) -> MutexGuard<'_, Vec<ListeningSocket>> {
        self.bound.lock()
    }

    /// Sets the queues from which workers take sockets.
    pub(crate) fn workers(&self, workers: Vec<mpsc::Sender<ListeningSocket>>) {
        let _ = self.workers.set(workers);
    }

    /// Starts to accept clients: sockets of frontends go to workers in turn, those of the stats page are returned.
    /// # Errors
    /// [`LbError::Start`] when no descriptors are left, or far too many sockets are opened at once.
    pub(crate) fn open(
        &self,
        sockets: Vec<(Owner, TcpListener)>,
    ) -> Result<Vec<ListeningSocket>, LbError> {
        let mut stats = Vec::new();
        for (turn, (owner, listener)) in sockets.into_iter().enumerate() {
            listener.set_nonblocking(true).map_err(LbError::Start)?;
            let kept = listener.try_clone().map_err(LbError::Start)?;
            let closed = CancellationToken::new();
            let socket = ListeningSocket { owner: owner.clone(), listener, closed: closed.clone() };
            self.lock().push(ListeningSocket { owner, listener: kept, closed });
            if socket.owner.frontend.is_none() {
                stats.push(socket);
                continue;
            }
            let workers = self.workers.get().map_or(&[][..], Vec::as_slice);
            let worker = workers.get(turn % workers.len().max(1));
            let sent = worker.map(|w| w.try_send(socket).is_ok());
            if sent != Some(true) {
                let why = "too many listening sockets were added at once";
                return Err(LbError::Start(std::io::Error::other(why)));
            }
        }
        Ok(stats)
    }

    /// Binds what `config` names and is not bound yet. An address that gets another owner stays bound.
    /// # Errors
    /// [`LbError::Listen`] names the first address that cannot be bound.
    pub(crate) fn bind_new(
        &self,
        config: &Config,
        threads: usize,
    ) -> Result<Vec<(Owner, TcpListener)>, LbError> {
        let bound = self.lock();
        let (mut fresh, mut missing) = (Vec::new(), Vec::new());
        for (owner, bind, backlog) in Owner::all(config) {
            if bound.iter().any(|b| b.owner == owner) {
                continue;
            }
            let taken_over = bound.iter().filter(|b| b.owner.bind == owner.bind);
            let taken_over: Result<Vec<_>, _> =
                taken_over.map(|b| b.listener.try_clone()).collect();
            let sockets = taken_over.map_err(LbError::Start)?;
            if sockets.is_empty() {
                let request = BindRequest::new(&owner, bind, threads, backlog);
                missing.push((owner, request));
                continue;
            }
            fresh.extend(sockets.into_iter().map(|s| (owner.clone(), s)));
        }
        let held: Vec<_> = bound.iter().filter_map(|b| b.listener.local_addr().ok()).collect();

        // Binding may wait for a name server.
        drop(bound);
        fresh.extend(listen::bind_all(missing, &held)?);
        Ok(fresh)
    }

    /// Closes the sockets for whose owner `goes` is true.
    pub(crate) fn close(&self, goes: impl Fn(&Owner) -> bool) {
        self.lock().retain(|bound| {
            let stays = !goes(&bound.owner);
            if !stays {
                bound.closed.cancel();
            }
            stays
        });
    }

    /// Closes the sockets that `config` does not name.
    pub(crate) fn close_others(&self, config: &Config) {
        let wanted = Owner::all(config);
        self.close(|owner| !wanted.iter().any(|(w, ..)| w == owner));
    }

    /// Duplicates of all sockets, for the process that takes over.
    /// # Errors
    /// When no descriptors are left.
    pub(crate) fn copies(&self) -> std::io::Result<Vec<(Owner, TcpListener)>> {
        let bound = self.lock();
        bound.iter().map(|b| Ok((b.owner.clone(), b.listener.try_clone()?))).collect()
    }

    pub(crate) fn count(&self) -> usize {
        self.lock().len()
    }
}
