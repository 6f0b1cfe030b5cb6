//! Work that may wait for the host for ever: access to a file, or a name lookup.
//!
//! Each path or name has at most one running job, and so at most one thread. Further jobs wait for
//! their turn, unless the running job is overdue.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::pool::{FILES, LOOKUPS};
use super::{real_uptime, shortage};

/// The subjects with a running or waiting job.
static QUEUES: Mutex<BTreeMap<Subject, Weak<Queue>>> = Mutex::new(BTreeMap::new());

thread_local! {
    /// The subject of the job that this thread runs.
    static CURRENT: RefCell<Option<Subject>> = const { RefCell::new(None) };
}

/// What a job may wait for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// A file or directory, and the files that it names.
    File(PathBuf),
    /// A file whose path may be a secret that was written in the wrong place.
    SecretFile(PathBuf),
    /// Files that findings do not name.
    Files(&'static str),
    /// A host name.
    Name(String),
}

/// Why a job has no result. A later job may succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// The deadline has passed, of this job or of an earlier job with its subject.
    #[error("no response in time")]
    Overdue,
    /// A limit of threads is reached.
    #[error("cannot start a thread")]
    NoThread,
    /// The log has the message.
    #[error("internal error")]
    Panicked,
}

impl From<HostError> for io::Error {
    fn from(error: HostError) -> Self {
        let kind = match error {
            HostError::Overdue => io::ErrorKind::TimedOut,
            HostError::NoThread | HostError::Panicked => io::ErrorKind::Other,
        };
        Self::new(kind, error)
    }
}

/// Work on the host, with a deadline. Work that has started continues after its deadline.
#[must_use]
pub struct Job<T> {
    subject: Subject,
    deadline: Duration,
    work: Box<dyn FnOnce() -> T + Send>,
    /// Copies a result for other callers, if they may share it.
    copy: Option<fn(&T) -> T>,
}

impl<T: Send + 'static> Job<T> {
    /// A job that does its own work in its turn.
    pub fn new(
        subject: Subject,
        deadline: Duration,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Self {
        Self { subject, deadline, work: Box::new(work), copy: None }
    }

    /// A job that may instead take the result of another shared job with the same subject and type
    /// of result. For a file, that job has begun after this one, so no result is stale.
    pub fn shared(
        subject: Subject,
        deadline: Duration,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Self
    where
        T: Clone,
    {
        Self { copy: Some(T::clone), ..Self::new(subject, deadline, work) }
    }

    /// Waits for the result.
    /// # Errors
    /// [`HostError`].
    pub async fn run(self) -> Result<T, HostError> {
        if super::is_simulated() {
            return super::compute(self.work).await.map_err(|_| HostError::Panicked);
        }

        let result = tokio::time::timeout(self.deadline, self.execute()).await;
        result.unwrap_or(Err(HostError::Overdue))
    }

    /// As [`Job::run`], for threads without an event loop.
    /// # Errors
    /// [`HostError`].
    pub fn run_blocking(self) -> Result<T, HostError> {
        let deadline = self.deadline;
        self.run_blocking_for(deadline)
    }

    /// As [`Job::run_blocking`], but the caller gives up earlier.
    pub(super) fn run_blocking_for(self, patience: Duration) -> Result<T, HostError> {
        let has_turn = CURRENT.with_borrow(|current| current.as_ref() == Some(&self.subject));
        if has_turn || super::is_simulated() {
            return Ok((self.work)());
        }

        block_on(patience, self.execute()).unwrap_or(Err(HostError::Overdue))
    }

    /// Runs the job without waiting for it. Outside a runtime, a job whose subject is busy is lost.
    pub fn detach(self) {
        if super::is_simulated() {
            super::compute(self.work);
        } else if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(self.run());
        } else {
            let _continues = self.run_blocking_for(Duration::ZERO);
        }
    }

    /// Needs no runtime, and has no timeout.
    async fn execute(self) -> Result<T, HostError> {
        let Self { subject, deadline, work, copy } = self;
        let queue = Queue::of(&subject);
        let first_fresh = queue.first_fresh_job()?;

        let permit = Arc::clone(&queue.turn).acquire_owned().await;
        let permit = permit.expect("the semaphore is never closed");
        if let Some(result) = copy.and_then(|copy| queue.result_since(first_fresh, copy)) {
            return Ok(result);
        }

        let pool = if matches!(subject, Subject::Name(_)) { &LOOKUPS } else { &FILES };
        let turn = Turn::begin(queue, permit, deadline);
        let (sender, receiver) = oneshot::channel();
        let task = move || {
            CURRENT.set(Some(subject));
            let result = work();
            if let Some(copy) = copy {
                turn.share(copy(&result));
            }

            drop(turn);
            drop(sender.send(result));
        };

        if pool.submit(Box::new(task)).is_err() {
            shortage::THREADS.note();
            return Err(HostError::NoThread);
        }
        receiver.await.map_err(|_| HostError::Panicked)
    }
}

/// The subjects whose job is overdue and has run for at least `age`.
pub(super) fn overdue(age: Duration) -> Vec<Subject> {
    let queues = Vec::from_iter(QUEUES.lock().values().filter_map(Weak::upgrade));
    let has_hung = |queue: &&Arc<Queue>| queue.state.lock().is_overdue(age);

    queues.iter().filter(has_hung).map(|queue| queue.subject.clone()).collect()
}

/// The jobs of one subject.
struct Queue {
    subject: Subject,
    turn: Arc<Semaphore>,
    state: Mutex<QueueState>,
}

#[derive(Default)]
struct QueueState {
    /// Jobs are numbered from 1 as they begin.
    last_job: u64,
    /// The start and the deadline of the running job.
    running: Option<(Duration, Duration)>,
    /// The number and the result of the last shared job.
    shared: Option<(u64, Box<dyn Any + Send>)>,
}

impl QueueState {
    fn is_overdue(&self, age: Duration) -> bool {
        self.running.is_some_and(|(began, deadline)| {
            real_uptime().saturating_sub(began) >= deadline.max(age)
        })
    }
}

impl Queue {
    fn of(subject: &Subject) -> Arc<Self> {
        let mut queues = QUEUES.lock();
        if let Some(queue) = queues.get(subject).and_then(Weak::upgrade) {
            return queue;
        }

        let turn = Arc::new(Semaphore::new(1));
        let queue = Arc::new(Self { subject: subject.clone(), turn, state: Mutex::default() });
        queues.insert(subject.clone(), Arc::downgrade(&queue));
        queue
    }

    /// The number of the first job whose result is recent enough for a caller who arrives now.
    fn first_fresh_job(&self) -> Result<u64, HostError> {
        let state = self.state.lock();
        if state.is_overdue(Duration::ZERO) {
            return Err(HostError::Overdue);
        }

        // A second lookup would double the wait for a slow name server.
        let may_join = state.running.is_some() && matches!(self.subject, Subject::Name(_));
        Ok(state.last_job + u64::from(!may_join))
    }

    fn result_since<T: 'static>(&self, first_job: u64, copy: fn(&T) -> T) -> Option<T> {
        let state = self.state.lock();
        let (_, result) = state.shared.as_ref().filter(|(job, _)| *job >= first_job)?;
        result.downcast_ref().map(copy)
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        let mut queues = QUEUES.lock();

        // A later caller may already have made a new queue.
        if queues.get(&self.subject).is_some_and(|queue| queue.strong_count() == 0) {
            queues.remove(&self.subject);
        }
    }
}

/// Marks a job as running until dropped.
struct Turn {
    queue: Arc<Queue>,
    _permit: OwnedSemaphorePermit,
}

impl Turn {
    fn begin(queue: Arc<Queue>, permit: OwnedSemaphorePermit, deadline: Duration) -> Self {
        let mut state = queue.state.lock();
        state.last_job += 1;
        state.running = Some((real_uptime(), deadline));
        drop(state);

        Self { queue, _permit: permit }
    }

    fn share(&self, result: impl Any + Send) {
        let mut state = self.queue.state.lock();
        state.shared = Some((state.last_job, Box::new(result)));
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.queue.state.lock().running = None;
        CURRENT.with_borrow_mut(|current| current.take_if(|own| *own == self.queue.subject));
    }
}

/// Polls a future that needs no runtime. Returns `None` after `patience`.
fn block_on<F: Future>(patience: Duration, future: F) -> Option<F::Output> {
    struct Unparker(std::thread::Thread);

    impl Wake for Unparker {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }

    let waker = Waker::from(Arc::new(Unparker(std::thread::current())));
    let mut future = pin!(tokio::task::unconstrained(future));
    let end = real_uptime().saturating_add(patience);

    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }
        std::thread::park_timeout(end.checked_sub(real_uptime())?);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
    use std::sync::mpsc;

    use futures_util::future::join_all;
    use futures_util::poll;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    /// A job that runs until the sender is dropped.
    fn hanging(subject: &Subject, deadline: Duration) -> (Job<u32>, mpsc::Sender<()>) {
        let (release, released) = mpsc::channel();
        let work = move || released.recv().map_or(1, |()| 0);
        (Job::shared(subject.clone(), deadline, work), release)
    }

    #[tokio::test]
    async fn an_overdue_job_fails_later_jobs_of_its_subject_only() {
        let subject = Subject::File("/hangs".into());
        let (job, release) = hanging(&subject, Duration::from_millis(10));
        assert_eq!(job.run().await, Err(HostError::Overdue));
        assert!(overdue(Duration::ZERO).contains(&subject));

        let later = pin!(Job::new(subject.clone(), LONG, || 2).run());
        assert_eq!(poll!(later), Poll::Ready(Err(HostError::Overdue)));
        assert_eq!(Job::new(Subject::File("/works".into()), LONG, || 3).run().await, Ok(3));

        drop(release);
        let has_ended = || !QUEUES.lock().contains_key(&subject);
        tocsin_testkit::until("the job ends", has_ended).await;
        assert_eq!(Job::new(subject, LONG, || 4).run_blocking(), Ok(4));
    }

    /// The results of three callers who arrive during a job, which returns 1.
    async fn results_of_waiters(subject: Subject) -> Vec<u32> {
        let (first, release) = hanging(&subject, LONG);
        let mut first = pin!(first.run());
        assert!(poll!(&mut first).is_pending());

        let next = Arc::new(AtomicU32::new(2));
        let waiters = [(); 3].map(|()| {
            let next = Arc::clone(&next);
            Job::shared(subject.clone(), LONG, move || next.fetch_add(1, SeqCst)).run()
        });
        let mut waiters = pin!(join_all(waiters));
        assert!(poll!(&mut waiters).is_pending());

        drop(release);
        waiters.await.into_iter().map(Result::unwrap).collect()
    }

    #[tokio::test]
    async fn waiters_share_a_running_lookup_but_only_the_next_read() {
        assert_eq!(results_of_waiters(Subject::Name("shared.test".into())).await, [1, 1, 1]);
        assert_eq!(results_of_waiters(Subject::File("/shared".into())).await, [2, 2, 2]);
    }

    #[test]
    fn a_job_does_not_wait_for_itself() {
        let subject = Subject::File("/nested".into());
        let inner = Job::new(subject.clone(), LONG, || 5);
        assert_eq!(Job::new(subject, LONG, || inner.run_blocking()).run_blocking(), Ok(Ok(5)));
    }

    #[test]
    fn a_panic_is_an_error_and_frees_the_subject() {
        let subject = Subject::File("/panics".into());
        let panics = Job::new(subject.clone(), LONG, || panic!("on purpose"));
        assert_eq!(panics.run_blocking(), Err::<(), _>(HostError::Panicked));
        assert_eq!(Job::new(subject, LONG, || 6).run_blocking(), Ok(6));
    }
}
