//! What a process gets from its host: uptime, randomness, and threads for blocking work.
//!
//! With the feature `sim`, a test can replace all three on its own thread, so that a seed replays.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::JoinHandle;

/// Monotonic time since boot. It includes the time for which the machine was suspended.
#[must_use]
pub fn uptime() -> Duration {
    #[cfg(feature = "sim")]
    if let Some(uptime) = crate::sim::uptime() {
        return uptime;
    }

    real_uptime()
}

/// As [`uptime`], for times that a thread outside any simulation compares.
#[must_use]
pub fn real_uptime() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::try_from(time).unwrap_or_default()
}

/// Random bits for identifiers and jitter. Not for secrets: without a source, time stands in.
#[must_use]
pub fn random() -> u64 {
    #[cfg(feature = "sim")]
    if let Some(bits) = crate::sim::random() {
        return bits;
    }

    getrandom::u64().unwrap_or_else(|_| u64::try_from(uptime().as_nanos()).unwrap_or_default())
}

/// A random number from 0 up to, but not including, 1.
#[must_use]
pub fn random_unit() -> f64 {
    (random() % (1 << 32)) as f64 / (1_u64 << 32) as f64
}

/// The random bytes of a UUID or ULID.
#[must_use]
pub fn random_id() -> [u8; 16] {
    (u128::from(random()) << 64 | u128::from(random())).to_be_bytes()
}

/// Runs blocking work on another thread.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    #[cfg(feature = "sim")]
    if crate::sim::uptime().is_some() {
        return tokio::spawn(async { work() });
    }

    tokio::task::spawn_blocking(work)
}

/// Runs a future that computes for long between its waits. Each poll runs on a blocking thread, and
/// no thread is held while the future waits. A panic of `work` continues in the caller.
pub async fn offload<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> T {
    let wakeup = Arc::new(Wakeup(Notify::new()));
    let mut work = Box::pin(work);

    loop {
        let waker = Waker::from(Arc::clone(&wakeup));
        let poll = move || (work.as_mut().poll(&mut Context::from_waker(&waker)), work);

        work = match spawn_blocking(poll).await {
            Ok((Poll::Ready(output), _)) => return output,
            Ok((Poll::Pending, work)) => work,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down, and will drop the caller.
            Err(_) => std::future::pending().await,
        };
        wakeup.0.notified().await;
    }
}

struct Wakeup(Notify);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn offloaded_work_does_not_block_the_runtime() {
        let (request, requested) = tokio::sync::oneshot::channel();
        let (reply, replied) = std::sync::mpsc::channel();
        tokio::spawn(async move { reply.send(requested.await.unwrap()) });

        let work = async move {
            tokio::task::yield_now().await;
            request.send(7).unwrap();
            replied.recv_timeout(Duration::from_secs(60))
        };
        assert_eq!(offload(work).await, Ok(7));
    }
}
