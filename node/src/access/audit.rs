//! The audit trail: one log line for each change that a request makes.

use tocsin_core::silence::{Edit, Silence};

use super::Actor;

/// Logs the fields that all audit lines have, followed by those of the change.
macro_rules! audit {
    ($actor:expr, $($change:tt)+) => {
        if let Some(address) = $actor.address {
            tracing::info!(
                component = "audit",
                identity = %$actor.identity,
                %address,
                forwarded_for = $actor.forwarded_for.as_deref(),
                creator_header = $actor.creator.as_deref(),
                $($change)+
            );
        }
    };
}

impl Actor {
    /// Logs an action. Call this first: a handler is dropped when its client disconnects.
    pub(crate) fn audit(&self, action: &str, object: &str) {
        audit!(self, object, "{action}");
    }
}

/// Collects changes of silences under the lock of the state, and logs them when it is dropped.
/// A client that disconnects while its write is replicated therefore still leaves a trail.
pub(crate) struct SilenceAudit<'a> {
    pub(crate) actor: &'a Actor,
    changes: Vec<SilenceChange>,
}

struct SilenceChange {
    action: &'static str,
    silence: Silence,
    /// The silence that an edit has expired in favour of this one.
    replaces: Option<Box<str>>,
}

impl<'a> SilenceAudit<'a> {
    pub(crate) fn new(actor: &'a Actor) -> Self {
        Self { actor, changes: Vec::new() }
    }

    pub(crate) fn edited(&mut self, edit: &Edit, before: Option<&Silence>) {
        let silence = edit.silence().clone();
        let (before, replaces) = match edit {
            Edit::Update(_) => (before, None),
            Edit::Create { ended, .. } => {
                (ended.as_ref(), ended.as_ref().map(|one| one.id.clone()))
            }
        };

        let action = match (before, silence.is_acknowledgement()) {
            (None, false) => "silence created",
            (Some(_), false) => "silence changed",
            (None, true) => "alert acknowledged",
            (Some(before), true) if before.created_by != silence.created_by => "alert taken over",
            (Some(_), true) => "acknowledgement changed",
        };
        self.changes.push(SilenceChange { action, silence, replaces });
    }

    pub(crate) fn expired(&mut self, silence: &Silence) {
        let action = if silence.is_acknowledgement() {
            "acknowledgement withdrawn"
        } else {
            "silence expired"
        };
        self.changes.push(SilenceChange { action, silence: silence.clone(), replaces: None });
    }
}

impl Drop for SilenceAudit<'_> {
    fn drop(&mut self) {
        for SilenceChange { action, silence, replaces } in &self.changes {
            let sets = silence.matcher_sets.iter().map(ToString::to_string);
            audit!(
                self.actor,
                silence = %silence.id,
                replaces = replaces.as_deref(),
                matchers = Vec::from_iter(sets).join(" or "),
                starts_at = %silence.starts_at,
                ends_at = %silence.ends_at,
                created_by = %silence.created_by,
                comment = %silence.comment,
                "{action}"
            );
        }
    }
}
