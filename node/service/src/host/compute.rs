//! Long computations, off the event loops. They share no thread with files or lookups.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread;

use tokio::sync::{Notify, oneshot};

use super::pool::COMPUTATIONS;

/// The result of [`compute`], or its panic. The work goes on if this value is dropped.
#[derive(Debug)]
pub struct Computation<T>(oneshot::Receiver<thread::Result<T>>);

impl<T> Future for Computation<T> {
    type Output = thread::Result<T>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let received = Pin::new(&mut self.0).poll(context);
        received.map(|result| result.unwrap_or_else(|lost| Err(Box::new(lost))))
    }
}

/// Runs work on another thread. If the host refuses threads, the work waits for a running one.
pub fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Computation<T> {
    let (sender, receiver) = oneshot::channel();

    if super::is_simulated() {
        tokio::spawn(async { drop(sender.send(Ok(work()))) });
        return Computation(receiver);
    }

    let task = Box::new(move || drop(sender.send(catch_unwind(AssertUnwindSafe(work)))));
    if let Err(task) = COMPUTATIONS.submit_or_queue(task) {
        // The pool has never had a thread.
        task();
    }
    Computation(receiver)
}

/// Runs a future that computes for long between its waits. Each poll runs on another thread, and
/// no thread is held while the future waits. A panic of `work` continues in the caller.
pub async fn offload<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> T {
    let wakeup = Arc::new(Wakeup(Notify::new()));
    let mut work = Box::pin(work);

    loop {
        let waker = Waker::from(Arc::clone(&wakeup));
        let poll = move || (work.as_mut().poll(&mut Context::from_waker(&waker)), work);

        work = match compute(poll).await {
            Ok((Poll::Ready(output), _)) => return output,
            Ok((Poll::Pending, work)) => work,
            Err(panic) => resume_unwind(panic),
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

/// Does long work on this thread, while another thread takes over the event loop. A runtime with
/// one thread, as in tests, waits instead.
pub fn in_place<R>(work: impl FnOnce() -> R) -> R {
    match tokio::runtime::Handle::current().runtime_flavor() {
        tokio::runtime::RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn offloaded_work_does_not_block_the_runtime() {
        let (request, requested) = oneshot::channel();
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
