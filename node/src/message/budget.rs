//! The time that templates may take on an event loop.

use std::time::Duration;

use parking_lot::Mutex;
use tocsin_service::host;

/// Many times what an ordinary message takes. Unit tests expect one order of simultaneous messages,
/// also on a busy machine.
const INLINE_MAX: Duration = Duration::from_millis(if cfg!(test) { 1000 } else { 2 });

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
        self.0.lock().is_spent = true;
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
