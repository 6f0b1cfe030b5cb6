//! Keeps long work off the one thread that serves posts and health checks.

use std::future::poll_fn;
use std::pin::pin;
use std::task::ready;
use std::time::Duration;

use tocsin_service::{host, memory};
use tokio::sync::Semaphore;

/// Requests that are worked on at a time. Further ones wait.
pub(super) const THREADS_MAX: usize = 4;
/// Work that takes longer may have freed much memory, which its thread would keep for itself.
const LARGE_WORK: Duration = Duration::from_millis(5);

pub(super) struct Apart(Semaphore);

impl Apart {
    pub(super) fn new(threads: usize) -> Self {
        Self(Semaphore::new(threads.clamp(1, THREADS_MAX)))
    }

    /// Does `work`, which may walk over whole tables, while another thread takes over all else of this one. Work that waits, as for a
    /// client's form, counts for no thread.
    pub(super) async fn run<R>(&self, work: impl Future<Output = R>) -> R {
        let (mut work, mut turn) = (pin!(work), pin!(self.0.acquire()));
        poll_fn(|context| {
            let _permit = ready!(turn.as_mut().poll(context));
            turn.set(self.0.acquire());

            host::in_place(|| {
                let began = host::real_uptime();
                let result = work.as_mut().poll(context);

                if host::real_uptime().saturating_sub(began) > LARGE_WORK {
                    memory::return_unused();
                }
                result
            })
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Barrier};

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_few_work_at_a_time_and_hold_up_no_other_task() {
        let (apart, end) =
            (Arc::new(Apart::new(THREADS_MAX)), Arc::new(Barrier::new(THREADS_MAX + 1)));
        let mut waiting = pin!(apart.run(std::future::pending::<()>()));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        let (sender, mut begun) = tokio::sync::mpsc::channel(THREADS_MAX);
        for _ in 0..THREADS_MAX {
            let (apart, end, sender) = (Arc::clone(&apart), Arc::clone(&end), sender.clone());
            tokio::spawn(
                async move { apart.run(async { (sender.try_send(()), end.wait()) }).await },
            );
            tokio::time::timeout(Duration::from_secs(30), begun.recv()).await.unwrap();
        }
        let other = tokio::spawn(async {}).await;
        let further = apart.run(async {}).now_or_never();
        end.wait();
        assert!(other.is_ok() && further.is_none());
        apart.run(async {}).await;
    }
}
