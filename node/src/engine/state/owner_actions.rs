//! Collects changes of acknowledgements into the actions that chats are told of.

use std::collections::BTreeSet;

use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_core::label::Fingerprint;
use tocsin_core::ownership::AckEffect;
use tocsin_core::silence::Silence;

const ACTIONS_MAX: usize = 64;

/// What has happened to the owner of an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::engine) enum OwnerChange {
    Acknowledged,
    TakenOver,
    Withdrawn,
}

impl OwnerChange {
    pub(in crate::engine) fn of(effect: AckEffect) -> Option<Self> {
        match effect {
            AckEffect::Acknowledged => Some(Self::Acknowledged),
            AckEffect::TakenOver => Some(Self::TakenOver),
            AckEffect::Prolonged | AckEffect::Unchanged => None,
        }
    }
}

/// Consecutive changes of the same kind.
pub(in crate::engine) struct Action {
    pub(in crate::engine) is_withdrawal: bool,
    pub(in crate::engine) is_takeover: bool,
    /// For a withdrawal: the former owners. Otherwise the new one.
    pub(in crate::engine) owners: BTreeSet<Box<str>>,
    pub(in crate::engine) until: Timestamp,
    pub(in crate::engine) alerts: BTreeSet<Fingerprint>,
}

#[derive(Default)]
pub(in crate::engine) struct OwnerActions(Mutex<Vec<Action>>);

impl OwnerActions {
    /// Returns whether these are the first changes since the last [`OwnerActions::take`].
    pub(in crate::engine) fn collect<'a>(
        &self,
        changes: impl IntoIterator<Item = (OwnerChange, &'a Silence)>,
    ) -> bool {
        let mut actions = self.0.lock();
        let was_empty = actions.is_empty();

        for (change, silence) in changes {
            add(&mut actions, change, silence);
        }
        was_empty && !actions.is_empty()
    }

    pub(in crate::engine) fn take(&self) -> Vec<Action> {
        std::mem::take(&mut self.0.lock())
    }
}

fn add(actions: &mut Vec<Action>, change: OwnerChange, silence: &Silence) {
    let Some(alert) = silence.acknowledged_alert() else { return };
    let is_withdrawal = change == OwnerChange::Withdrawn;

    let continues = actions.last().is_some_and(|last| {
        last.is_withdrawal == is_withdrawal
            && (is_withdrawal || last.owners.contains(&silence.created_by))
    });
    if !continues {
        if actions.len() == ACTIONS_MAX {
            return;
        }
        actions.push(Action {
            is_withdrawal,
            is_takeover: false,
            owners: BTreeSet::new(),
            until: silence.ends_at,
            alerts: BTreeSet::new(),
        });
    }

    if let Some(action) = actions.last_mut() {
        action.is_takeover |= change == OwnerChange::TakenOver;
        action.owners.insert(silence.created_by.clone());
        action.until = action.until.min(silence.ends_at);
        action.alerts.insert(alert);
    }
}
