//! Keeps long work off the one thread that serves posts and health checks.

use std::future::poll_fn;
use std::pin::pin;

use tokio::runtime::{Handle, RuntimeFlavor};

/// Does `work`, which may walk over whole tables, while another thread takes over all else of this one.
pub(super) async fn apart<R>(work: impl Future<Output = R>) -> R {
    let mut work = pin!(work);
    poll_fn(|context| match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(|| work.as_mut().poll(context)),
        _ => work.as_mut().poll(context),
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_go_on_meanwhile() {
        let work = async {
            tokio::task::yield_now().await;
            let (sender, other) = mpsc::channel();
            // Not from this thread: it would keep the task for itself.
            let runtime = Handle::current();
            std::thread::spawn(move || runtime.spawn(async move { sender.send(()) }));
            other.recv_timeout(Duration::from_secs(30))
        };
        assert_eq!(tokio::spawn(apart(work)).await.unwrap(), Ok(()));
    }
}
