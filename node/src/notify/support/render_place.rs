//! Where the templates of an attempt are rendered. A costly template delays only its integration.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::message::{RenderBudget, Templates};
use crate::notify::SendError;

#[derive(Default)]
pub(crate) enum RenderPlace {
    /// On the caller's thread, without a limit.
    #[default]
    Anywhere,
    /// On an event loop, within a budget.
    Inline { budget: Arc<RenderBudget>, is_committed: AtomicBool },
    /// On another thread, while the integration's other messages wait for this turn.
    InTurn(Mutex<Option<OwnedSemaphorePermit>>),
}

impl RenderPlace {
    pub(crate) fn inline(budget: &Arc<RenderBudget>) -> Self {
        Self::Inline { budget: Arc::clone(budget), is_committed: AtomicBool::new(false) }
    }

    pub(super) fn templates<'a>(&self, templates: &'a Templates) -> Cow<'a, Templates> {
        match self {
            Self::Inline { budget, .. } => Cow::Owned(templates.within(budget)),
            Self::Anywhere | Self::InTurn(_) => Cow::Borrowed(templates),
        }
    }

    pub(super) fn is_committed(&self) -> bool {
        match self {
            Self::Anywhere => false,
            Self::Inline { is_committed, .. } => is_committed.load(Relaxed),
            Self::InTurn(turn) => turn.lock().is_none(),
        }
    }

    /// Whether the message must be rendered anew. A committed message is never repeated.
    pub(crate) fn is_interrupted(&self) -> bool {
        matches!(self, Self::Inline { budget, .. } if budget.is_spent()) && !self.is_committed()
    }

    pub(super) fn check(&self) -> Result<(), SendError> {
        if self.is_interrupted() {
            return Err(SendError::invalid("rendering is interrupted"));
        }
        Ok(())
    }

    /// Gives the turn up, if this attempt has it, until [`RenderPlace::resume`].
    pub(super) fn pause(&self) -> Option<Arc<Semaphore>> {
        let Self::InTurn(turn) = self else { return None };
        turn.lock().take().map(|permit| Arc::clone(permit.semaphore()))
    }

    pub(super) async fn resume(&self, turns: Arc<Semaphore>) {
        let permit = turns.acquire_owned().await.ok();
        if let Self::InTurn(turn) = self {
            *turn.lock() = permit;
        }
    }

    /// See [`super::call::Call::commit`].
    pub(super) fn commit(&self) -> Result<(), SendError> {
        self.check()?;

        match self {
            Self::Anywhere => {}
            Self::Inline { is_committed, .. } => is_committed.store(true, Relaxed),
            Self::InTurn(turn) => drop(turn.lock().take()),
        }
        Ok(())
    }
}
