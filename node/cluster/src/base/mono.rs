//! Monotonic time that goes on while the machine sleeps. All durations in this crate are measured with it.

use std::time::Duration;

/// Time since boot, sleep included.
pub(crate) fn now() -> Duration {
    #[cfg(test)]
    if let Some(now) = simulated() {
        return now;
    }
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::try_from(time).unwrap_or_default()
}

#[cfg(test)]
thread_local! {
    /// When the simulation that runs on this thread began, on tokio's paused clock.
    static SIMULATION: std::cell::Cell<Option<tokio::time::Instant>> = const { std::cell::Cell::new(None) };
}

/// This thread's time is that of tokio's paused clock from now on.
#[cfg(test)]
pub(crate) fn simulate() {
    SIMULATION.set(Some(tokio::time::Instant::now()));
}

#[cfg(test)]
fn simulated() -> Option<Duration> {
    SIMULATION.get().map(|begun| begun.elapsed() + Duration::from_secs(1_000))
}
