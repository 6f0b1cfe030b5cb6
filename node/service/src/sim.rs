//! Deterministic execution for tests: one thread, tokio's paused clock, and seeded randomness.

#[cfg(not(tokio_unstable))]
compile_error!("tests need `--cfg tokio_unstable`: add it to RUSTFLAGS, or unset RUSTFLAGS");

use std::cell::RefCell;
use std::ops::Range;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, RngSeed, UnhandledPanic};
use tokio::time::Instant;

/// The uptime of a simulated host when the simulation starts.
const FIRST_UPTIME: Duration = Duration::from_secs(1_000);

/// Seeded random numbers (SplitMix64). The sequence of a seed never changes.
#[derive(Clone, Debug)]
pub struct Random(pub u64);

impl Random {
    /// A number below `end`, which must not be zero.
    pub fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (z ^ (z >> 31)) % end
    }

    /// An index below `len`.
    pub fn pick(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap_or_default()
    }

    /// One of the values.
    pub fn choose<T: Clone>(&mut self, values: &[T]) -> T {
        values[self.pick(values.len())].clone()
    }

    /// True once in `count` calls, on average.
    pub fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }
}

struct SimulatedHost {
    started: Instant,
    skipped: Duration,
    random: Random,
}

thread_local! {
    static HOST: RefCell<Option<SimulatedHost>> = const { RefCell::new(None) };
}

/// Runs a simulation on a runtime of its own. Time advances whenever all tasks wait.
/// # Panics
/// When any task of the simulation panics.
pub fn run<T>(seed: u64, simulation: impl Future<Output = T>) -> T {
    let runtime = Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&seed.to_le_bytes()))
        .unhandled_panic(UnhandledPanic::ShutdownRuntime)
        .build()
        .expect("a runtime without I/O needs no resources");

    runtime.block_on(async {
        simulate_host(seed);
        simulation.await
    })
}

/// Makes [`crate::host`] follow tokio's clock and the seed on this thread.
pub fn simulate_host(seed: u64) {
    let random = Random(!seed);
    HOST.set(Some(SimulatedHost { started: Instant::now(), skipped: Duration::ZERO, random }));
}

/// Advances tokio's clock in one jump, and the uptime by so little that nobody detects a stall.
pub async fn skip(duration: Duration) {
    HOST.with_borrow_mut(|host| {
        if let Some(host) = host {
            host.skipped += duration.saturating_sub(Duration::from_millis(100));
        }
    });
    tokio::time::advance(duration).await;
}

/// Runs the other tasks of this thread until none of them is runnable. No time passes.
pub async fn run_until_idle() {
    let metrics = Handle::current().metrics();
    loop {
        tokio::task::yield_now().await;
        if metrics.worker_local_queue_depth(0) == 0 && metrics.global_queue_depth() == 0 {
            return;
        }
    }
}

/// The seeds that `TOCSIN_SEEDS` names, such as `7` or `100..200`; by default the first `count`.
/// # Panics
/// When the variable has another form, or names no seed.
#[must_use]
pub fn seeds(count: u64) -> Range<u64> {
    let Ok(text) = std::env::var("TOCSIN_SEEDS") else { return 0..count };
    parse_seeds(&text).expect("TOCSIN_SEEDS is one seed, such as 7, or a range, such as 100..200")
}

fn parse_seeds(text: &str) -> Option<Range<u64>> {
    let seeds = match text.split_once("..") {
        Some((start, end)) => start.parse().ok()?..end.parse().ok()?,
        None => text.parse().ok().map(|seed: u64| seed..seed.saturating_add(1))?,
    };
    (!seeds.is_empty()).then_some(seeds)
}

pub(crate) fn uptime() -> Option<Duration> {
    HOST.with_borrow(|host| {
        let host = host.as_ref()?;
        Some(FIRST_UPTIME + host.started.elapsed().saturating_sub(host.skipped))
    })
}

pub(crate) fn random() -> Option<u64> {
    HOST.with_borrow_mut(|host| Some(host.as_mut()?.random.below(u64::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_one_number_or_a_range_that_is_not_empty() {
        let parsed = ["7", "3..9", "9..3", "", "3..", "x"].map(parse_seeds);
        assert_eq!(parsed, [Some(7..8), Some(3..9), None, None, None, None]);
    }
}
