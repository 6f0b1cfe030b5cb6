//! Timeouts of connections without a timer for each read: a connection says in which phase it is, and a sweep ten times a
//! second wakes those whose phase takes too long.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;

use super::wire::WeakWire;

/// A stop gives a new connection this long to begin its first request.
const FIRST_REQUEST_GRACE_MS: u64 = 500;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Phase {
    /// No timeout applies.
    Free = 0,
    /// Waits for the first byte of the next request.
    Idle,
    /// Waits for the rest of a request header; progress does not extend this timeout.
    Head,
    /// Writes to the client.
    Client,
    /// Waits for the server.
    Server,
    /// Waits for the client's body.
    Body,
}

/// Why a connection was woken from its wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Fired {
    Timeout = 1,
    /// Ended by an operator.
    Killed,
    /// Idle while the balancer stops.
    Drained,
    ServerDown,
    /// Too slow to send its request while other clients wait for a connection.
    Evicted,
    /// An operator ended all sessions of the server.
    ServerKilled,
}

/// State of a connection for the sweep. Only the connection's own thread writes phase and progress.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    /// Phase in the low byte, a progress counter above.
    state: AtomicU64,
    limit_ms: AtomicU32,
    fired: AtomicU8,
    /// Key of the server in use; 0 for none.
    serving: AtomicU64,
    waker: Mutex<Option<Waker>>,
    info: Mutex<ConnectionInfo>,
    /// The client has not begun its first request.
    is_unused: AtomicBool,
    /// Nobody reads the response to this HTTP/2 stream any more.
    is_cancelled: AtomicBool,
    /// The client has posted alerts, which are worth waiting for even if it has closed its side.
    posts_alerts: AtomicBool,
    client: OnceLock<WeakWire>,
}

/// A connection as `show sess` lists it.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConnectionInfo {
    pub id: u64,
    /// `None` until the client speaks HTTP.
    pub client: Option<SocketAddr>,
    pub frontend: String,
    /// Uptime when the client connected.
    pub since_ms: u64,
    /// `h1` or `h2`.
    pub protocol: &'static str,
}

impl Watch {
    pub(crate) fn info(&self) -> ConnectionInfo {
        self.info.lock().clone()
    }

    /// Notes a new connection to `frontend`.
    pub(crate) fn accepted(&self, frontend: &str) {
        frontend.clone_into(&mut self.info.lock().frontend);
        self.awaits_first_request();
    }

    /// Starts the time that a stop allows for the first request.
    pub(crate) fn awaits_first_request(&self) {
        self.is_unused.store(true, Relaxed);
        self.enter(Phase::Free, Duration::ZERO);
    }

    pub(crate) fn is_unused(&self) -> bool {
        self.is_unused.load(Relaxed)
    }

    pub(crate) fn set_posts_alerts(&self) {
        self.posts_alerts.store(true, Relaxed);
    }

    /// Notes the client that is served on `wire`.
    pub(crate) fn serves(&self, wire: WeakWire, describe: impl FnOnce(&mut ConnectionInfo)) {
        describe(&mut self.info.lock());
        self.client.get_or_init(|| wire);
    }

    /// Notes the first byte of a request. A stop may have woken the connection in the same instant.
    pub(crate) fn request_begins(&self) {
        self.is_unused.store(false, Relaxed);

        if self.is_idle() || self.fired() == Some(Fired::Drained) {
            self.reset();
        }
    }

    pub(crate) fn cancel_stream(&self) {
        self.is_cancelled.store(true, Relaxed);
    }

    /// Whether a request has begun that has no response yet.
    pub(crate) fn is_busy(&self) -> bool {
        !self.is_idle() && !self.is_unused()
    }

    fn has_client_left(&self) -> bool {
        let has_hung_up = || self.client.get().is_some_and(WeakWire::has_hung_up);
        self.is_cancelled.load(Relaxed) || (!self.posts_alerts.load(Relaxed) && has_hung_up())
    }

    /// Sets the key of the server in use; 0 for none.
    pub(crate) fn served_by(&self, server: u64) {
        self.serving.store(server, Relaxed);
    }

    /// Key of the server in use; 0 for none.
    pub(crate) fn serving(&self) -> u64 {
        self.serving.load(Relaxed)
    }

    /// Begins a phase with its timeout; zero is no timeout.
    pub(crate) fn enter(&self, phase: Phase, limit: Duration) {
        let limit_ms = u32::try_from(limit.as_millis()).unwrap_or(u32::MAX);
        self.limit_ms.store(limit_ms, Relaxed);
        let progress = (self.state.load(Relaxed) >> 8) + 1;
        self.state.store((progress << 8) | u64::from(phase as u8), Relaxed);
    }

    /// Restarts the timeout after bytes were read or written, except that of a request header.
    pub(crate) fn progress(&self) {
        let state = self.state.load(Relaxed);
        if state & 0xff > Phase::Head as u64 {
            self.state.store(state.wrapping_add(0x100), Relaxed);
        }
    }

    /// Whether it waits for the first byte of a request.
    pub(crate) fn is_idle(&self) -> bool {
        self.state.load(Relaxed) & 0xff == Phase::Idle as u64
    }

    pub(crate) fn fired(&self) -> Option<Fired> {
        match self.fired.load(Relaxed) {
            0 => None,
            1 => Some(Fired::Timeout),
            2 => Some(Fired::Killed),
            3 => Some(Fired::Drained),
            4 => Some(Fired::ServerDown),
            5 => Some(Fired::Evicted),
            _ => Some(Fired::ServerKilled),
        }
    }

    /// Clears the reason, so that the connection can wait again; not if an operator ended it.
    pub(crate) fn reset(&self) {
        if let Some(why) = self.fired().filter(|why| *why != Fired::Killed) {
            let _ = self.fired.compare_exchange(why as u8, 0, Relaxed, Relaxed);
        }
    }

    /// Wakes the connection; the first reason is kept.
    pub(crate) fn fire(&self, why: Fired) {
        if self.fired.compare_exchange(0, why as u8, Relaxed, Relaxed).is_ok() {
            let waker = self.waker.lock().clone();
            if let Some(waker) = waker {
                waker.wake();
            }
        }
    }

    pub(crate) async fn woken(&self) {
        std::future::poll_fn(|cx| {
            self.register(cx.waker());
            if self.fired().is_some() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Sets the task to wake.
    pub(crate) fn register(&self, waker: &Waker) {
        let mut kept = self.waker.lock();
        if kept.as_ref().is_none_or(|k| !k.will_wake(waker)) {
            *kept = Some(waker.clone());
        }
    }
}

/// Connections of one worker.
#[derive(Debug, Default)]
pub(crate) struct Register {
    entries: Mutex<Vec<Option<Entry>>>,
    free: Mutex<Vec<usize>>,
}

#[derive(Debug)]
struct Entry {
    watch: Arc<Watch>,
    state: u64,
    since_ms: u64,
    /// Start of the wait for the client's body, whatever its progress.
    body_since_ms: Option<u64>,
}

/// A connection in the register; removed when dropped.
#[derive(Debug)]
pub(crate) struct Registered {
    register: Arc<Register>,
    index: usize,
    pub watch: Arc<Watch>,
}

impl Register {
    pub(crate) fn add(self: &Arc<Self>) -> Registered {
        let watch = Arc::new(Watch::default());
        let entry = Entry { watch: watch.clone(), state: 0, since_ms: 0, body_since_ms: None };
        let mut entries = self.entries.lock();
        let index = match self.free.lock().pop() {
            Some(index) => {
                entries[index] = Some(entry);
                index
            }
            None => {
                entries.push(Some(entry));
                entries.len() - 1
            }
        };
        Registered { register: self.clone(), index, watch }
    }

    /// Wakes every connection whose phase has timed out, at `now_ms` of uptime.
    pub(crate) fn sweep(&self, now_ms: u64) {
        for entry in self.entries.lock().iter_mut().flatten() {
            let state = entry.watch.state.load(Relaxed);
            let awaits_body = state & 0xff == Phase::Body as u64;
            entry.body_since_ms = awaits_body.then(|| entry.body_since_ms.unwrap_or(now_ms));
            if state != entry.state {
                entry.state = state;
                entry.since_ms = now_ms;
            } else if state & 0xff != Phase::Free as u64 {
                let limit_ms = u64::from(entry.watch.limit_ms.load(Relaxed));
                if limit_ms > 0 && now_ms.saturating_sub(entry.since_ms) >= limit_ms {
                    entry.watch.fire(Fired::Timeout);
                }
            }
        }
    }

    /// Evicts clients that have not sent a whole request header within `patience_ms`, or a whole body within ten times that,
    /// from frontends for which `gives` is true. Returns how many.
    pub(crate) fn evict_slow(
        &self,
        now_ms: u64,
        patience_ms: u64,
        gives: impl Fn(&str) -> bool,
    ) -> u64 {
        let mut gone = 0;
        for entry in self.entries.lock().iter().flatten() {
            let state = entry.watch.state.load(Relaxed);
            let phase = state & 0xff;
            let waits = phase == Phase::Idle as u64 || phase == Phase::Head as u64;
            let stalled =
                state == entry.state && patience_ms <= now_ms.saturating_sub(entry.since_ms);
            let slow_body = entry
                .body_since_ms
                .is_some_and(|since| 10 * patience_ms <= now_ms.saturating_sub(since));
            if (waits && stalled || slow_body)
                && entry.watch.fired().is_none()
                && gives(&entry.watch.info.lock().frontend)
            {
                entry.watch.fire(Fired::Evicted);
                gone += 1;
            }
        }
        gone
    }

    /// Ends the connections that a stop need not wait for: those without a request, and those whose
    /// client has left.
    pub(crate) fn drain(&self, now_ms: u64) {
        for entry in self.entries.lock().iter().flatten() {
            let watch = &entry.watch;
            let is_silent = watch.state.load(Relaxed) == entry.state
                && now_ms.saturating_sub(entry.since_ms) >= FIRST_REQUEST_GRACE_MS;

            let is_waiting = if watch.is_unused() { is_silent } else { watch.is_idle() };
            if is_waiting {
                watch.fire(Fired::Drained);
            } else if watch.is_busy() && watch.has_client_left() {
                watch.fire(Fired::Killed);
            }
        }
    }

    pub(crate) fn all(&self) -> Vec<Arc<Watch>> {
        self.entries.lock().iter().flatten().map(|e| e.watch.clone()).collect()
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        self.register.entries.lock()[self.index] = None;
        self.register.free.lock().push(self.index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fired_at(register: &Arc<Register>, watch: &Watch, moves: &[u64]) -> Option<u64> {
        (0..100).map(|tick| tick * 100).find(|now| {
            if moves.contains(now) {
                watch.progress();
            }
            register.sweep(*now);
            watch.fired().is_some()
        })
    }

    #[test]
    fn progress_extends_inactivity_but_no_header_deadline() {
        let register = Arc::new(Register::default());
        let head = register.add();
        head.watch.enter(Phase::Head, Duration::from_secs(1));
        assert_eq!(fired_at(&register, &head.watch, &[300, 800]), Some(1000));
        let body = register.add();
        body.watch.enter(Phase::Client, Duration::from_secs(1));
        assert_eq!(fired_at(&register, &body.watch, &[300, 800]), Some(1800));
    }

    #[test]
    fn clients_without_a_request_are_evicted() {
        let register = Arc::new(Register::default());
        let (idle, busy) = (register.add(), register.add());
        idle.watch.enter(Phase::Idle, Duration::from_secs(10));
        busy.watch.enter(Phase::Server, Duration::from_secs(10));
        register.sweep(0);
        assert_eq!(register.evict_slow(900, 1000, |_| true), 0);
        let late = register.add();
        late.watch.enter(Phase::Head, Duration::from_secs(10));
        register.sweep(900);
        assert_eq!(register.evict_slow(1000, 1000, |_| true), 1);
        assert_eq!((idle.watch.fired(), busy.watch.fired()), (Some(Fired::Evicted), None));
        assert_eq!((register.evict_slow(1000, 1000, |_| true), late.watch.fired()), (0, None));
    }

    #[test]
    fn clients_with_slow_bodies_are_evicted() {
        let register = Arc::new(Register::default());
        let body = register.add();
        body.watch.enter(Phase::Body, Duration::from_secs(60));
        for second in 0..10 {
            body.watch.progress();
            register.sweep(second * 1000);
            assert_eq!(register.evict_slow(second * 1000, 1000, |_| true), 0);
        }
        body.watch.progress();
        register.sweep(10_000);
        assert_eq!(
            (register.evict_slow(10_000, 1000, |_| true), body.watch.fired()),
            (1, Some(Fired::Evicted))
        );
    }

    #[test]
    fn drain_gives_a_new_connection_a_moment_for_its_request() {
        let register = Arc::new(Register::default());
        let [silent, speaking] = [register.add(), register.add()];
        silent.watch.accepted("f");
        speaking.watch.accepted("f");

        register.drain(9000);
        register.sweep(9000);
        register.drain(9100);
        assert_eq!(silent.watch.fired(), None);

        speaking.watch.request_begins();
        register.drain(9000 + FIRST_REQUEST_GRACE_MS);
        assert_eq!((silent.watch.fired(), speaking.watch.fired()), (Some(Fired::Drained), None));
    }

    #[test]
    fn drain_wakes_only_the_idle() {
        let register = Arc::new(Register::default());
        let (idle, busy) = (register.add(), register.add());
        idle.watch.enter(Phase::Idle, Duration::from_secs(1));
        busy.watch.enter(Phase::Server, Duration::from_secs(1));
        register.drain(0);
        assert_eq!((idle.watch.fired(), busy.watch.fired()), (Some(Fired::Drained), None));
        drop(idle);
        assert_eq!(register.all().len(), 1);
    }
}
