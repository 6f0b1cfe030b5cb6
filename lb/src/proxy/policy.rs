//! What may be tried for a request, where, and for how long: the one value that the loop in `request.rs` asks. Pure.

use std::sync::Arc;
use std::time::Duration;

use crate::backend::failure::{self, Attempt, Failure};
use crate::backend::{Backend, Server};
use crate::config::AlertMode;

/// What a node answers that cannot take alerts now.
pub(super) const UNABLE: [u16; 2] = [502, 503];
/// Responses to a post of alerts that may be the fault of one node, which lacks a new token, for
/// example. Each other server is asked once. A later status tells the sender more.
pub(super) const REJECTIONS: [u16; 5] = [500, 421, 404, 401, 403];
/// A connection gets at least this long, however near the deadline is.
const CONNECT_MIN: Duration = Duration::from_millis(100);
/// Longest pause before the same server is tried again.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// How a request is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// As HAProxy does it.
    Stream,
    /// Alerts: any server may take them, more than once, until the deadline.
    Alerts,
    /// Alerts of which every server gets a copy.
    Copies,
}

/// The rules for one request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Policy {
    pub kind: Kind,
    /// Whether all of the request is at hand, so that it can be sent again.
    pub replayable: bool,
}

impl Policy {
    /// For a request that may have to be streamed.
    pub(super) fn stream(replayable: bool) -> Self {
        Policy { kind: Kind::Stream, replayable }
    }

    /// For alerts that were read whole: to every server where that was asked for, or where nodes do not share what they get.
    pub(super) fn alerts(backend: &Backend) -> Self {
        let copies = match backend.options.alerts.mode {
            AlertMode::Balance => false,
            AlertMode::Fanout => true,
            AlertMode::Auto => !backend.is_one_cluster(),
        };
        Policy { kind: if copies { Kind::Copies } else { Kind::Alerts }, replayable: true }
    }

    /// Whether the first try may use an idle connection: a request that must not be sent twice gets a new one.
    pub(super) fn may_reuse(self, method: &str) -> bool {
        self.kind != Kind::Stream || (self.replayable && failure::is_idempotent(method))
    }

    /// Time in which a further try may start, `spent` after the first.
    pub(super) fn time_left(self, backend: &Backend, spent: Duration) -> Duration {
        match self.kind {
            Kind::Stream => Duration::MAX,
            _ => backend.options.alerts.deadline.saturating_sub(spent),
        }
    }

    /// Servers that are asked only when all others have failed: those that were, and for alerts those that left the last post without an
    /// answer. So a server that hangs costs only the posts that came before the first of them timed out.
    pub(super) fn avoided(self, backend: &Backend, tried: &[u32]) -> Vec<u32> {
        let silent = if self.kind == Kind::Alerts { backend.unresponsive() } else { Vec::new() };
        if silent.is_empty() {
            return tried.to_vec();
        }
        let also = tried.iter().copied().filter(|id| !silent.contains(id));
        let avoided: Vec<_> = silent.iter().copied().chain(also).collect();
        let leaves_some = backend.available().any(|server| !avoided.contains(&server.id));
        if leaves_some { avoided } else { tried.to_vec() }
    }

    /// Longest wait for a connection: short while there are `others` than the servers avoided.
    pub(super) fn connect_limit(
        self,
        backend: &Backend,
        others: bool,
        avoided: usize,
        left: Duration,
    ) -> Duration {
        connect_limit(backend, others, avoided).min(left.max(CONNECT_MIN))
    }

    /// Longest wait for the header of the answer.
    pub(super) fn answer_limit(
        self,
        backend: &Backend,
        others: bool,
        avoided: usize,
        left: Duration,
    ) -> Duration {
        let server = backend.options.timeouts.server;
        if self.kind == Kind::Stream {
            return server;
        }
        let try_timeout = backend.options.alerts.try_timeout;
        // With nowhere else to go, waiting is better than asking again.
        let spare = others && avoided + 1 < backend.available().count();
        server.min(if spare { try_timeout } else { try_timeout.max(left) })
    }

    /// Statuses that count as a failure which is tried elsewhere.
    pub(super) fn repeated<'a>(
        self,
        backend: &'a Backend,
        method: &str,
        retries: u32,
        left: Duration,
    ) -> &'a [u16] {
        let more = retries < backend.options.retries && !left.is_zero();
        match self.kind {
            _ if !more => &[],
            Kind::Stream if self.replayable && failure::is_idempotent(method) => {
                &backend.options.retry_on.statuses
            }
            Kind::Stream => &[],
            Kind::Alerts | Kind::Copies => &UNABLE,
        }
    }

    /// The length of the body for a server: it is known where all of it is at hand.
    pub(super) fn length(self, kept_bytes: u64) -> Option<u64> {
        let is_known = self.kind != Kind::Stream || (self.replayable && kept_bytes > 0);
        is_known.then_some(kept_bytes)
    }

    /// Whether a further try may follow on a failed one, on a connection that was `reused` or not.
    pub(super) fn may_repeat(
        self,
        backend: &Backend,
        method: &str,
        failure: Failure,
        reused: bool,
        left: Duration,
    ) -> bool {
        let rule = &backend.options.retry_on;
        let attempt = Attempt { method, replayable: self.replayable, reused, rule };
        match self.kind {
            Kind::Stream => attempt.may_repeat(failure),
            Kind::Alerts | Kind::Copies => !left.is_zero(),
        }
    }

    /// Whether further tries go to the same server.
    pub(super) fn is_bound(self, backend: &Backend) -> bool {
        self.kind == Kind::Stream && !backend.options.redispatch
    }
}

/// The servers that are up and have not had a rejected post, backups among them.
pub(super) fn unasked<'a>(
    backend: &'a Backend,
    asked: &'a [u32],
) -> impl Iterator<Item = &'a Arc<Server>> {
    backend.usable().filter(|server| server.weight() > 0 && !asked.contains(&server.id))
}

/// Longest wait for a connection: short while a server that was not tried is eligible.
pub(super) fn connect_limit(backend: &Backend, others: bool, tried: usize) -> Duration {
    let connect = backend.options.timeouts.connect;
    let spare = others && tried + 1 < backend.available().count();
    if spare { connect.min(backend.options.connect_try) } else { connect }
}

/// Before the same server is asked again for a connection.
pub(super) fn pause(backend: &Backend) -> Duration {
    PAUSE_MAX.min(backend.options.timeouts.connect)
}
