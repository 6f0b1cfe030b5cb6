//! The clock of engine and API: this machine's, corrected when the cluster agrees that it is wrong. Alerts and silences end at
//! times that their senders set, so a node whose clock is minutes off would notify resolved alerts late, and as firing again
//! before that.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use tocsin_cluster::{Cluster, View};
use tocsin_service::clock::Clock;
use tocsin_service::host::cadence;
use tocsin_service::host::uptime;
use tracing::{info, warn};

/// An offset from the cluster's median above which a clock is wrong, in milliseconds.
const WRONG_MS: i64 = 5_000;
/// Live nodes for which the median tells whose clock is wrong.
const MEDIAN_NODES_MIN: usize = 3;
/// How often this machine's clock is checked.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// A smaller change of the clock is drift, a larger one a step: somebody set the clock.
const STEP_MS: i64 = 1_000;
/// A larger step may hide the ends of alerts. A resumed virtual machine has its clock set forward by more than this; one whose
/// clock ran in another time zone has it set back.
const LARGE_STEP_MS: i64 = 60_000;
/// How long after a step the offsets that the cluster measured are ignored, in milliseconds.
const REMEASURE_MS: i64 = 10_000;

/// The machine's clock with a correction.
pub(crate) struct ClusterClock {
    machine: Arc<dyn Clock>,
    /// The time since the start. It goes on while the machine is suspended: that is no step of its clock.
    passed: Box<dyn Fn() -> Duration + Send + Sync>,
    correction_ms: AtomicI64,
    /// The machine's time minus `passed`, at the last reading: constant unless somebody sets the clock.
    drift_ms: AtomicI64,
    /// By `passed`: until then, offsets that the cluster measured may be from before the last step.
    stepped_until_ms: AtomicI64,
    /// Whether enough nodes are live for the median to count.
    has_median: AtomicBool,
    /// Steps since the last check by [`ClusterClock::follow`] that no median could judge.
    unjudged_step_ms: AtomicI64,
}

impl Clock for ClusterClock {
    fn now(&self) -> Timestamp {
        let now = self.read();
        match self.correction_ms() {
            0 => now,
            ms => now.checked_add(SignedDuration::from_millis(ms)).unwrap_or(now),
        }
    }
}

impl ClusterClock {
    pub(crate) fn new(machine: Arc<dyn Clock>) -> Self {
        let drift_ms = AtomicI64::new(machine.now().as_millisecond());
        let begun = uptime();
        Self {
            machine,
            passed: Box::new(move || uptime().saturating_sub(begun)),
            correction_ms: AtomicI64::new(0),
            drift_ms,
            stepped_until_ms: AtomicI64::new(0),
            has_median: AtomicBool::new(false),
            unjudged_step_ms: AtomicI64::new(0),
        }
    }

    fn correction_ms(&self) -> i64 {
        self.correction_ms.load(Ordering::Relaxed)
    }

    fn passed_ms(&self) -> i64 {
        i64::try_from((self.passed)().as_millis()).unwrap_or(i64::MAX)
    }

    /// The machine's time. When somebody sets the clock, the correction absorbs the step: otherwise alerts would end minutes early.
    fn read(&self) -> Timestamp {
        loop {
            let before = self.drift_ms.load(Ordering::Acquire);
            let now = self.machine.now();
            let drift = now.as_millisecond() - self.passed_ms();
            let step = drift - before;
            if step == 0 {
                return now;
            }
            // Another thread has noticed the step: read again.
            let exchanged =
                self.drift_ms.compare_exchange(before, drift, Ordering::AcqRel, Ordering::Acquire);
            if exchanged.is_ok() {
                if STEP_MS <= step.abs() {
                    self.stepped(step);
                }
                return now;
            }
        }
    }

    fn stepped(&self, step: i64) {
        if !self.has_median.load(Ordering::Relaxed) {
            // Without a median the new time is right; after a large step it counts once the ends of alerts are held.
            if (step - self.correction_ms()).abs() < LARGE_STEP_MS {
                self.shift(-self.correction_ms());
                return;
            }
            self.correction_ms.fetch_sub(step, Ordering::Relaxed);
            self.unjudged_step_ms.fetch_add(step, Ordering::Release);
            return;
        }
        self.stepped_until_ms.store(self.passed_ms() + REMEASURE_MS, Ordering::Relaxed);
        self.correction_ms.fetch_sub(step, Ordering::Relaxed);
        warn!(step_ms = step, "the system clock jumped; using the cluster's time instead");
    }

    /// Corrects the clock by the median of the cluster, as long as the cluster runs.
    pub(crate) async fn follow(&self, cluster: &Cluster) {
        let mut view = cluster.watch();
        loop {
            let seen = view.borrow_and_update().clone();
            self.has_median.store(MEDIAN_NODES_MIN <= seen.live, Ordering::Relaxed);
            self.read();
            let stepped = self.unjudged_step_ms.swap(0, Ordering::Acquire) != 0;
            let current = self.correction_ms();
            let mut next = if stepped { 0 } else { current };
            if self.stepped_until_ms.load(Ordering::Relaxed) <= self.passed_ms() {
                next = correction(&seen, next);
            }
            let moves = next - current;
            let by = Duration::from_millis(moves.unsigned_abs());
            if LARGE_STEP_MS <= moves {
                warn!(
                    step_ms = moves,
                    "the clock jumped forward; delaying the expiry of alerts so that their sources \
                     can resend them"
                );
                cluster.clock_leaps(by);
            }
            self.shift(moves);
            if moves <= -LARGE_STEP_MS {
                cluster.clock_set_back(by);
            }
            tokio::select! {
                changed = view.changed() => if changed.is_err() { return },
                () = cadence::pause(CHECK_EVERY) => {}
            }
        }
    }

    /// Adds to the correction. A step of the machine's clock at the same time adds its own.
    fn shift(&self, by_ms: i64) {
        let before = self.correction_ms.fetch_add(by_ms, Ordering::Relaxed);
        let correction_ms = before + by_ms;
        if before == 0 && correction_ms != 0 {
            warn!(
                offset_ms = -correction_ms,
                "the system clock differs from the cluster's time; using the cluster's time \
                 instead; check NTP"
            );
        } else if before != 0 && correction_ms == 0 {
            info!("using the system clock again; it no longer needs a correction");
        }
    }
}

/// The correction by the median.
fn correction(view: &View, current: i64) -> i64 {
    if view.live < MEDIAN_NODES_MIN {
        // Without a median the correction stays.
        return current;
    }
    let offset = view.me().map_or(0, |me| me.clock_offset_ms);
    // A wrong clock is right again only well below the bound.
    let bound = if current == 0 { WRONG_MS } else { WRONG_MS / 2 };
    if bound < offset.abs() { -offset } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tocsin_cluster::{ClusterStatus, Member};
    use tocsin_service::clock::SystemClock;
    use tokio::time::Instant;

    fn view(live: usize, clock_offset_ms: i64) -> View {
        let me = Member { me: true, clock_offset_ms, ..Member::new("one") };
        View { status: ClusterStatus::Ready, members: vec![me], live, ..View::default() }
    }

    #[track_caller]
    fn check(live: usize, offset_ms: i64, current: i64, expected: i64) {
        assert_eq!(correction(&view(live, offset_ms), current), expected);
    }

    #[test]
    fn clock_far_from_the_median_is_corrected() {
        check(3, -300_000, 0, 300_000);
        check(3, 300_000, 0, -300_000);
        check(3, 4_900, 0, 0);
        check(3, 4_900, -6_000, -4_900);
        check(3, 2_400, -6_000, 0);
    }

    #[test]
    fn two_cannot_tell_and_keep_to_what_was_true() {
        check(2, -300_000, 0, 0);
        check(2, 0, 300_000, 300_000);
    }

    /// A clock that tests can set.
    struct Settable(Instant, AtomicI64);

    impl Clock for Settable {
        fn now(&self) -> Timestamp {
            let passed = i64::try_from(self.0.elapsed().as_millis()).unwrap();
            Timestamp::from_millisecond(1_000_000_000 + passed + self.1.load(Ordering::Relaxed))
                .unwrap()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_clock_that_is_set_moves_nothing_while_the_cluster_lives() {
        let machine = Arc::new(Settable(Instant::now(), AtomicI64::new(0)));
        let mut clock = ClusterClock::new(Arc::clone(&machine) as Arc<dyn Clock>);
        let paused = machine.0;
        clock.passed = Box::new(move || paused.elapsed());
        clock.has_median.store(true, Ordering::Relaxed);
        let begun = clock.now();
        for step in [300_000, -300_000, 0] {
            machine.1.store(step, Ordering::Relaxed);
            tokio::time::advance(Duration::from_secs(5)).await;
            clock.read();
        }
        assert_eq!(clock.now().as_millisecond() - begun.as_millisecond(), 15_000);
        assert!(clock.passed_ms() < clock.stepped_until_ms.load(Ordering::Relaxed));
        // Alone, it follows the machine.
        clock.has_median.store(false, Ordering::Relaxed);
        machine.1.store(59_000, Ordering::Relaxed);
        assert_eq!(clock.now().as_millisecond() - begun.as_millisecond(), 74_000);
        // Alerts must not end before `follow` has noticed the step.
        machine.1.store(600_000, Ordering::Relaxed);
        assert_eq!(clock.now().as_millisecond() - begun.as_millisecond(), 74_000);
    }

    #[tokio::test]
    async fn alerts_go_on_after_a_start_whose_clock_was_an_hour_ahead() {
        let machine = Arc::new(Settable(Instant::now(), AtomicI64::new(3_600_000)));
        let clock = Arc::new(ClusterClock::new(Arc::clone(&machine) as Arc<dyn Clock>));
        let clocks = tocsin_cluster::Clocks {
            machine: Arc::clone(&machine) as _,
            agreed: Arc::clone(&clock) as _,
        };
        let stop = tokio_util::sync::CancellationToken::new();
        let options = tocsin_cluster::Options::alone();
        let cluster = Cluster::start(options, Vec::new(), clocks, stop).await.unwrap();
        let has_grace = || cluster.view().ingest_gap(clock.now().as_millisecond()).is_some();
        assert!(has_grace());
        let started = clock.now();
        machine.1.store(0, Ordering::Relaxed);
        assert!(started <= clock.now(), "a start that is an hour away gives no grace");
        let set_back = async {
            while started <= clock.now() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            while !has_grace() {
                tokio::task::yield_now().await;
            }
        };
        tokio::select! {
            () = clock.follow(&cluster) => {}
            done = tokio::time::timeout(Duration::from_secs(30), set_back) => done.unwrap(),
        }
    }

    #[test]
    fn corrected_time_is_the_machines_moved() {
        let clock = ClusterClock::new(Arc::new(SystemClock));
        for moved in [300_000, -300_000] {
            clock.shift(moved - clock.correction_ms());
            let off = clock.now().as_millisecond() - SystemClock.now().as_millisecond() - moved;
            assert!(off.abs() < 10_000, "{off}");
        }
    }
}
