//! Connections to servers: idle ones are used again, and a server's health learns from how they go.

use std::sync::Arc;
use std::time::Duration;

use pingora_core::protocols::http::v1::client::HttpSession as ServerSide;
use tokio::time::Instant;

use super::Worker;
use crate::backend::failure::Failure;
use crate::backend::{Backend, Server, Slot};
use crate::config::ObserveMode;
use crate::http::watch::{Phase, Watch};
use crate::http::wire::{self, Wire};

/// A connection to a server for one request.
pub(super) struct Upstream {
    pub wire: Wire,
    /// Whether it was used before.
    pub reused: bool,
}

/// A stream's stay at a server, counted from choice to end.
#[derive(Debug)]
pub(super) struct ServerLease {
    /// Its place there.
    pub slot: Slot,
    worker: Arc<Worker>,
}

impl ServerLease {
    /// Begins a stay.
    pub(super) fn begin(slot: Slot, worker: &Arc<Worker>) -> Self {
        slot.server.counters.begin_as_one_of(slot.server.active().into(), worker.id);
        ServerLease { slot, worker: worker.clone() }
    }

    /// The server.
    pub(super) fn server(&self) -> &Arc<Server> {
        &self.slot.server
    }
}

impl Drop for ServerLease {
    fn drop(&mut self) {
        let now_ms = self.worker.lb.clock.about_now_ms();
        self.slot.server.counters.end(self.worker.id, now_ms);
    }
}

impl Worker {
    /// Gets a connection to a server, pooled if `reuse` allows, and says how long that took.
    pub(super) async fn open(
        &self,
        backend: &Backend,
        server: &Arc<Server>,
        watch: &Arc<Watch>,
        reuse: bool,
        limit: impl FnOnce() -> Duration,
    ) -> Result<(Upstream, Duration), Failure> {
        let shard = server.counters.shard(self.id);
        let backend_shard = backend.counters.shard(self.id);
        if reuse && backend.options.keep_alive {
            let idle_ms = u64::try_from(backend.options.pool_idle.as_millis()).unwrap_or(u64::MAX);
            let pooled = self.pool().take(server, self.lb.clock.about_now_ms(), idle_ms);
            if let Some(wire) = pooled {
                wire.set_watch(watch);
                wire.take_counts();
                shard.reuses.add(1);
                backend_shard.reuses.add(1);
                return Ok((Upstream { wire, reused: true }, Duration::ZERO));
            }
        }
        let address = server.target().address.ok_or(Failure::Refused)?;
        watch.enter(Phase::Free, Duration::ZERO);
        let began = Instant::now();
        let connected = match server.tls() {
            Ok(tls) => wire::connect(address, tls, limit(), watch).await,
            Err(error) => Err(error),
        };
        shard.connects.add(1);
        backend_shard.connects.add(1);
        self.observe(backend, server, ObserveMode::Layer4, connected.is_ok());
        let wire = connected.map_err(|error| match error.kind() {
            std::io::ErrorKind::TimedOut => Failure::ConnectTimeout,
            _ => Failure::Refused,
        })?;
        Ok((Upstream { wire, reused: false }, began.elapsed()))
    }

    /// Lets a server's health learn from the status of an answer, or from its lack.
    pub(super) fn observe_answer(
        &self,
        backend: &Backend,
        server: &Arc<Server>,
        answer: Result<u16, Failure>,
        reused: bool,
    ) {
        let good = match answer {
            Ok(status) => matches!(status, 100..=499 | 501 | 505),
            // Ended from here, or on a kept connection that the server closed in this instant.
            Err(Failure::Killed | Failure::Down) => return,
            Err(Failure::Empty) if reused => return,
            // What a connect tells was learnt from it.
            Err(failure) if failure.is_connect() => return,
            Err(_) => false,
        };
        self.observe(backend, server, ObserveMode::Layer7, good);
    }

    /// Lets a server's health learn from traffic, if it is to.
    fn observe(&self, backend: &Backend, server: &Arc<Server>, layer: ObserveMode, good: bool) {
        let rule = &backend.options.observe;
        // At layer 7 a connection alone says nothing good.
        if rule.mode == ObserveMode::None
            || (rule.mode != layer && (good || rule.mode == ObserveMode::Layer4))
        {
            return;
        }
        if !good {
            server.counters.shard(self.id).observed_failures.add(1);
        }
        if let Some(change) = server.observe(rule, good, self.lb.clock.about_now_ms()) {
            self.lb.server_changed(backend, server, &change, "traffic");
        }
    }

    /// Puts a connection back into the pool, if its server keeps it open. Without a `session`, the
    /// caller knows that the response is complete.
    pub(super) async fn give_back(
        &self,
        backend: &Backend,
        server: &Arc<Server>,
        wire: Wire,
        session: Option<ServerSide>,
    ) {
        if let Some(mut session) = session {
            session.respect_keepalive();
            if session.reuse().await.is_none() {
                return;
            }
        }

        if backend.options.keep_alive {
            let size = backend.options.pool_size;
            self.pool().put(server, wire, self.lb.clock.about_now_ms(), size);
        }
    }
}
