//! Where the templates of an attempt are rendered. A costly template delays only its integration.

use std::borrow::Cow;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;

use crate::message::{Alert, RenderBudget, Templates};
use crate::notify::SendError;

#[derive(Default)]
pub(crate) enum RenderPlace {
    /// On the caller's thread, without a limit.
    #[default]
    Anywhere,
    /// On an event loop, within a budget.
    Inline {
        budget: Arc<RenderBudget>,
        /// The alerts for a second try on another thread. `None` once the message is committed.
        alerts: Mutex<Option<Arc<[Alert]>>>,
    },
    /// On another thread. The integration's other messages wait until this value is dropped.
    InTurn { _turn: Option<OwnedSemaphorePermit> },
}

impl RenderPlace {
    pub(crate) fn inline(budget: &Arc<RenderBudget>, alerts: &Arc<[Alert]>) -> Self {
        Self::Inline { budget: Arc::clone(budget), alerts: Mutex::new(Some(Arc::clone(alerts))) }
    }

    pub(super) fn templates<'a>(&self, templates: &'a Templates) -> Cow<'a, Templates> {
        match self {
            Self::Inline { budget, .. } => Cow::Owned(templates.within(budget)),
            Self::Anywhere | Self::InTurn { .. } => Cow::Borrowed(templates),
        }
    }

    /// The alerts, if the budget is spent and their message must be rendered anew. A committed
    /// message is never repeated.
    pub(crate) fn interrupted_alerts(&self) -> Option<Arc<[Alert]>> {
        match self {
            Self::Inline { budget, alerts } if budget.is_spent() => alerts.lock().clone(),
            _ => None,
        }
    }

    /// See [`super::call::Call::commit`].
    pub(super) fn commit(&self) -> Result<(), SendError> {
        if self.interrupted_alerts().is_some() {
            return Err(SendError::invalid("rendering is interrupted"));
        }

        if let Self::Inline { alerts, .. } = self {
            *alerts.lock() = None;
        }
        Ok(())
    }
}
