//! The time that templates may take on an event loop.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tocsin_service::host;

/// Many times what an ordinary message takes. Unit tests expect one order of simultaneous messages,
/// also on a busy machine.
const INLINE_MAX: Duration = Duration::from_millis(if cfg!(test) { 1000 } else { 2 });

/// After a message has spent its budget, the next ones keep off the event loop for this multiple of
/// the time that it took there.
const ABSENCE_FACTOR: u32 = 20;
/// What a message is charged if it needs a file.
const FILE_COST: Duration = Duration::from_millis(500);

/// Gives budgets to the messages of one integration. A budget cannot interrupt a function, so a
/// costly one must not run for each group.
#[derive(Debug, Default)]
pub(crate) struct RenderBudgets {
    /// The uptime until which there are none.
    exhausted_until: Mutex<Duration>,
}

impl RenderBudgets {
    pub(crate) fn take(&self) -> Option<Arc<RenderBudget>> {
        (*self.exhausted_until.lock() <= host::uptime()).then(Arc::default)
    }

    pub(crate) fn note_spent(&self, budget: &RenderBudget) {
        *self.exhausted_until.lock() = host::uptime() + budget.0.lock().used * ABSENCE_FACTOR;
    }
}

/// The budget of all templates of one message. Once it is spent, they fail, and the message must be
/// rendered anew on another thread.
#[derive(Debug, Default)]
pub(crate) struct RenderBudget(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    used: Duration,
    checked_at: Duration,
    is_spent: bool,
}

impl RenderBudget {
    pub(crate) fn is_spent(&self) -> bool {
        self.0.lock().is_spent
    }

    pub(crate) fn spend_all(&self) {
        let mut state = self.0.lock();
        state.used += FILE_COST;
        state.is_spent = true;
    }
}

impl tocsin_template::Budget for RenderBudget {
    fn begin(&self) {
        self.0.lock().checked_at = host::uptime();
    }

    fn allows_more(&self) -> bool {
        let now = host::uptime();
        let mut state = self.0.lock();

        let elapsed = now.saturating_sub(std::mem::replace(&mut state.checked_at, now));
        state.used += elapsed;
        state.is_spent |= state.used > INLINE_MAX;
        !state.is_spent
    }
}
