//! The places that clients take: so many of a frontend, so many of the process. Taking one is a single step, so that however many
//! come at once, none is let in over a limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU32, AtomicU64, Ordering::Relaxed};

use tocsin_service::trust::RefusedHandshakes;
use tokio::sync::Notify;

use super::Balancer;
use super::proxies::{Frontend, FrontendState};

/// Clients of the whole process, and how many may come.
#[derive(Debug)]
pub(crate) struct Admission {
    /// Places that are taken.
    pub clients: AtomicU32,
    /// Places that there are.
    pub maxconn: AtomicU32,
    /// Clients a second that may come; 0 for no limit.
    pub rate: AtomicU32,
    /// Tenths of clients that may still come; every tick gives as many as the rate.
    pub tenths: AtomicI64,
    /// Idle clients that had to leave so that others could come.
    pub evicted: AtomicU64,
    /// Those of them that the log has reported.
    pub evicted_reported: AtomicU64,
    /// Clients whose TLS handshake was refused.
    pub handshakes: RefusedHandshakes,
    /// Wakes who waits for a place.
    pub freed: Notify,
}

impl Admission {
    pub(super) fn new(maxconn: u32) -> Self {
        Admission {
            clients: AtomicU32::new(0),
            maxconn: AtomicU32::new(maxconn),
            rate: AtomicU32::new(0),
            tenths: AtomicI64::new(0),
            evicted: AtomicU64::new(0),
            evicted_reported: AtomicU64::new(0),
            handshakes: RefusedHandshakes::default(),
            freed: Notify::new(),
        }
    }
}

/// A client's place. Given back when dropped, and whoever waits for one is woken.
#[derive(Debug)]
pub(crate) struct Place {
    lb: Arc<Balancer>,
    front: Arc<FrontendState>,
}

impl Place {
    /// Whether a place could be had once other clients have left.
    pub(crate) fn exists(lb: &Balancer, frontend: &Frontend) -> bool {
        !frontend.is_paused() && lb.admission.maxconn.load(Relaxed) > 0 && frontend.maxconn() > 0
    }

    /// Whether a place could be had just now.
    pub(crate) fn is_free(lb: &Balancer, frontend: &Frontend) -> bool {
        !frontend.is_paused()
            && lb.clients() < lb.admission.maxconn.load(Relaxed)
            && frontend.state.open.load(Relaxed) < frontend.maxconn()
    }

    /// A place at this frontend; None when it or the process is full, or the frontend is paused.
    pub(crate) fn take(lb: &Arc<Balancer>, frontend: &Frontend) -> Option<Place> {
        if frontend.is_paused() { None } else { Self::take_further(lb, frontend) }
    }

    /// As [`Place::take`], for a further HTTP/2 stream of a client. A pause does not affect it.
    pub(crate) fn take_further(lb: &Arc<Balancer>, frontend: &Frontend) -> Option<Place> {
        if !raise(&lb.admission.clients, lb.admission.maxconn.load(Relaxed)) {
            return None;
        }
        if !raise(&frontend.state.open, frontend.maxconn()) {
            lb.admission.clients.fetch_sub(1, Relaxed);
            return None;
        }
        Some(Place { lb: lb.clone(), front: frontend.state.clone() })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.front.open.fetch_sub(1, Relaxed);
        self.lb.admission.clients.fetch_sub(1, Relaxed);
        self.lb.admission.freed.notify_waiters();
    }
}

/// Adds one unless that would be more than `most`.
fn raise(count: &AtomicU32, most: u32) -> bool {
    count.try_update(Relaxed, Relaxed, |n| (n < most).then_some(n + 1)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_holds_however_many_come_at_once() {
        let count = AtomicU32::new(0);
        let taken: usize = std::thread::scope(|scope| {
            let takers: Vec<_> = (0..8)
                .map(|_| scope.spawn(|| (0..1000).filter(|_| raise(&count, 100)).count()))
                .collect();
            takers.into_iter().map(|t| t.join().unwrap()).sum()
        });
        assert_eq!((taken, count.load(Relaxed)), (100, 100));
    }
}
