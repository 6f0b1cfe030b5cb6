//! Requests of clients. The way of one: `accept` takes the connection, `connection` finds out who it is, `client` reads request after
//! request, `request` asks servers until one has answered, `attempt` carries request and answer, `record` counts and logs them.

pub(crate) mod accept;
mod answer;
mod attempt;
mod body;
mod client;
mod connection;
mod copies;
mod h2;
mod policy;
mod record;
mod request;
mod rounds;
mod slow;
mod unavailable;
mod upstream;

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::backend::idle::IdlePool;
use crate::state::Balancer;

/// One thread that serves clients.
#[derive(Debug)]
pub(crate) struct Worker {
    /// Its number.
    pub id: usize,
    /// What all share.
    pub lb: Arc<Balancer>,
    pool: Mutex<IdlePool>,
}

impl Worker {
    /// A worker with an empty pool.
    pub(crate) fn new(id: usize, lb: Arc<Balancer>) -> Self {
        Worker { id, lb, pool: Mutex::default() }
    }

    /// Its idle connections to servers.
    pub(crate) fn pool(&self) -> parking_lot::MutexGuard<'_, IdlePool> {
        self.pool.lock()
    }
}

/// Polls a future once; what it has not done is forgotten, so only futures that lose nothing may be given.
fn poll_once<F: Future>(future: F) -> Poll<F::Output> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}
