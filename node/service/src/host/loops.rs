//! Liveness: a process is as healthy as its slowest event loop.
//!
//! A thread counts seconds for each loop, and a task on the loop resets the count. Counting rather
//! than reading a clock means that a suspended process is not stuck when it resumes.

use std::cell::RefCell;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tracing::{error, info};

use super::cadence::Cadence;
use super::real_uptime;
use crate::systemd::Notifier;

/// A loop without progress for this long is stuck.
pub const STUCK_AFTER: Duration = Duration::from_secs(20);

const TICK: Duration = Duration::from_secs(1);
const BEAT_EVERY: Duration = Duration::from_secs(2);
/// A loop that has not beaten for so many ticks is within one long piece of work.
const LONG_WORK_TICKS: u64 = 4;
/// systemd then kills a process about one `WatchdogSec` after it got stuck.
const FEED_EVERY_MAX: Duration = Duration::from_secs(5);

thread_local! {
    static OWN_PULSE: RefCell<Weak<Pulse>> = const { RefCell::new(Weak::new()) };
}

/// The event loops of a process.
#[derive(Debug, Default)]
pub struct Loops {
    pulses: Mutex<Vec<Weak<Pulse>>>,
    /// Ticks since a loop reported progress within long work. Other loops may be waiting for the
    /// locks of that work.
    since_long_work: AtomicU64,
}

#[derive(Debug)]
struct Pulse {
    name: String,
    /// Ticks since the last beat.
    age: AtomicU64,
    loops: Arc<Loops>,
}

/// Reports that long work on this thread's event loop has advanced. Cheap enough for every record.
pub fn progress() {
    let Some(pulse) = OWN_PULSE.with_borrow(Weak::upgrade) else { return };
    if pulse.age.load(Relaxed) >= LONG_WORK_TICKS {
        pulse.loops.since_long_work.store(0, Relaxed);
    }
}

impl Loops {
    /// Starts the thread that counts, and feeds systemd's watchdog while no loop is stuck. The
    /// thread ends when the loops are dropped.
    /// # Errors
    /// The thread cannot be started.
    pub fn supervise(self: &Arc<Self>, system: Arc<Notifier>) -> io::Result<()> {
        let loops = Arc::downgrade(self);
        let thread = std::thread::Builder::new().name("tocsin-watch".to_owned());
        thread.spawn(move || supervise(&loops, &system)).map(drop)
    }

    /// Watches the loop that polls this future, until the future is dropped. Never ends.
    pub fn beat(self: &Arc<Self>, name: &str) -> impl Future<Output = ()> + use<> {
        let age = AtomicU64::new(0);
        let pulse = Arc::new(Pulse { name: name.to_owned(), age, loops: Arc::clone(self) });
        self.pulses.lock().push(Arc::downgrade(&pulse));

        async move {
            // The threads of a runtime with several threads also do work that blocks no loop.
            let flavor = tokio::runtime::Handle::current().runtime_flavor();
            if flavor == tokio::runtime::RuntimeFlavor::CurrentThread {
                OWN_PULSE.set(Arc::downgrade(&pulse));
            }

            loop {
                pulse.age.store(0, Relaxed);
                Cadence::of_process().next(BEAT_EVERY).await;
            }
        }
    }

    /// The name of the loop that has been stuck for the longest time.
    #[must_use]
    pub fn stuck(&self) -> Option<String> {
        let limit = STUCK_AFTER.as_secs() / TICK.as_secs();
        if self.since_long_work.load(Relaxed) <= limit {
            return None;
        }

        let pulses = Vec::from_iter(self.pulses.lock().iter().filter_map(Weak::upgrade));
        let slowest = pulses.iter().max_by_key(|pulse| pulse.age.load(Relaxed))?;
        (slowest.age.load(Relaxed) > limit).then(|| slowest.name.clone())
    }

    /// Waits until a loop is stuck.
    pub async fn until_stuck(&self) {
        while self.stuck().is_none() {
            Cadence::of_process().next(TICK).await;
        }
    }

    fn tick(&self) {
        self.since_long_work.fetch_add(1, Relaxed);
        self.pulses
            .lock()
            .retain(|pulse| pulse.upgrade().map(|pulse| pulse.age.fetch_add(1, Relaxed)).is_some());
    }
}

fn supervise(loops: &Weak<Loops>, system: &Notifier) {
    let feed_every = system.watchdog_period().map(|period| period.min(FEED_EVERY_MAX));
    let mut tick_at = real_uptime() + TICK;
    let mut feed_at = feed_every.map_or(Duration::MAX, |_| Duration::ZERO);
    let mut was_stuck = false;

    while let Some(loops) = loops.upgrade() {
        let now = real_uptime();
        if now >= tick_at {
            loops.tick();
            tick_at = now + TICK;
        }

        let stuck = loops.stuck();
        drop(loops);
        match (&stuck, std::mem::replace(&mut was_stuck, stuck.is_some())) {
            (Some(name), false) => error!(
                event_loop = name,
                "event loop is stuck; restart the process if it does not recover"
            ),
            (None, true) => info!("all event loops are running again"),
            _ => {}
        }

        if let Some(period) = feed_every.filter(|_| now >= feed_at) {
            feed_at = now + period;
            if stuck.is_none() {
                system.alive();
            }
        }
        std::thread::park_timeout(tick_at.min(feed_at).saturating_sub(real_uptime()));
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::poll;

    use super::*;

    fn pass(loops: &Loops, ticks: u64, each: impl Fn()) -> Option<String> {
        for _ in 0..ticks {
            each();
            loops.tick();
        }
        loops.stuck()
    }

    #[tokio::test(start_paused = true)]
    async fn a_loop_is_stuck_from_twenty_seconds_without_a_beat_until_its_next_beat() {
        let loops = Arc::new(Loops::default());
        let mut engine = pin!(loops.beat("engine"));
        assert!(poll!(&mut engine).is_pending());

        assert_eq!(pass(&loops, 20, || {}), None);
        assert_eq!(pass(&loops, 1, || {}).unwrap(), "engine");

        tokio::time::advance(BEAT_EVERY).await;
        assert!(poll!(&mut engine).is_pending());
        assert_eq!(loops.stuck(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn long_work_that_advances_also_excuses_the_loops_that_wait_for_it() {
        let loops = Arc::new(Loops::default());
        let _waiting = loops.beat("HTTP");
        loops.tick();
        let mut engine = pin!(loops.beat("engine"));
        assert!(poll!(&mut engine).is_pending());

        assert_eq!(pass(&loops, 100, progress), None);
        assert_eq!(pass(&loops, 20, || {}).unwrap(), "HTTP");
    }

    #[tokio::test(start_paused = true)]
    async fn ordinary_work_of_one_loop_does_not_hide_another_that_is_stuck() {
        let loops = Arc::new(Loops::default());
        let _frozen = loops.beat("HTTP");
        let mut engine = pin!(loops.beat("engine"));

        for _ in 0..11 {
            tokio::time::advance(BEAT_EVERY).await;
            assert!(poll!(&mut engine).is_pending());
            pass(&loops, 2, progress);
        }
        assert_eq!(loops.stuck().unwrap(), "HTTP");
    }
}
