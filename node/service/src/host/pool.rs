//! Threads for blocking work. Unlike tokio's pool, a refused thread is no panic, and nothing waits
//! for these threads at exit.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::runtime::Handle;

use super::real_uptime;
use crate::memory;

/// An idle thread ends after this time, unless it is the last one.
const IDLE_MAX: Duration = Duration::from_secs(10);
/// After a longer task, an idle thread returns its unused memory.
const SHORT_TASK: Duration = Duration::from_millis(5);

// A pool has no limit of its own, so that hung work never takes the thread of other work. Callers
// set the bounds: one job for each path or name, and one rendering for each integration.
pub(super) static FILES: Pool = Pool::new("tocsin-file");
pub(super) static LOOKUPS: Pool = Pool::new("tocsin-lookup");
pub(super) static COMPUTATIONS: Pool = Pool::new("tocsin-compute");

pub(super) type Task = Box<dyn FnOnce() + Send>;

pub(super) struct Pool {
    name: &'static str,
    state: Mutex<State>,
    wake: Condvar,
}

struct State {
    /// Each task runs within its caller's runtime, so that it can spawn tasks and open sockets.
    queue: VecDeque<(Task, Option<Handle>)>,
    threads: usize,
    /// Threads that will look at the queue before they do anything else.
    idle: usize,
}

impl Pool {
    const fn new(name: &'static str) -> Self {
        let state = State { queue: VecDeque::new(), threads: 0, idle: 0 };
        Self { name, state: Mutex::new(state), wake: Condvar::new() }
    }

    /// Starts the task at once.
    /// # Errors
    /// Returns the task if no thread is idle and the host refuses a new thread.
    pub(super) fn submit(&'static self, task: Task) -> Result<(), Task> {
        self.enqueue(task, false)
    }

    /// As [`Pool::submit`], but the task may also wait for a busy thread.
    pub(super) fn submit_or_queue(&'static self, task: Task) -> Result<(), Task> {
        self.enqueue(task, true)
    }

    fn enqueue(&'static self, task: Task, may_wait: bool) -> Result<(), Task> {
        let mut state = self.state.lock();
        if state.idle <= state.queue.len() {
            let thread = std::thread::Builder::new().name(self.name.to_owned());
            if thread.spawn(|| self.work()).is_ok() {
                state.threads += 1;
                state.idle += 1;
            } else if !may_wait || state.threads == 0 {
                return Err(task);
            }
        }

        state.queue.push_back((task, Handle::try_current().ok()));
        drop(state);
        self.wake.notify_one();
        Ok(())
    }

    fn work(&self) {
        let mut has_memory_to_return = false;
        let mut state = self.state.lock();

        loop {
            if let Some((task, runtime)) = state.queue.pop_front() {
                state.idle -= 1;
                drop(state);
                has_memory_to_return |= run(task, runtime) > SHORT_TASK;

                state = self.state.lock();
                state.idle += 1;
                continue;
            }

            let patience = if has_memory_to_return { memory::RETURN_AFTER / 2 } else { IDLE_MAX };
            let wait = self.wake.wait_for(&mut state, patience);
            if !wait.timed_out() || !state.queue.is_empty() {
                continue;
            }

            if std::mem::take(&mut has_memory_to_return) {
                drop(state);
                memory::return_unused();
                state = self.state.lock();
            } else if state.threads > 1 {
                state.threads -= 1;
                state.idle -= 1;
                return;
            }
        }
    }
}

/// Returns how long the task took.
fn run(task: Task, runtime: Option<Handle>) -> Duration {
    let _entered = runtime.as_ref().map(Handle::enter);
    let began = real_uptime();

    // The panic is logged, and the caller sees that no result comes.
    let _panicked = catch_unwind(AssertUnwindSafe(task));
    real_uptime().saturating_sub(began)
}
