//! Acknowledged alerts, and the alerts that a request to acknowledge may cover.

use std::sync::Arc;

use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::resolution;
use tocsin_core::silence::{Silence, State};

use super::query::AlertQuery;
use crate::engine::state::Shared;

/// An alert with an active acknowledgement.
#[derive(Debug, Clone)]
pub struct AcknowledgedAlert {
    /// The alert's fingerprint.
    pub alert: Fingerprint,
    /// The alert's labels.
    pub labels: Labels,
    /// The acknowledgement, whose author is the alert's owner.
    pub silence: Arc<Silence>,
    /// When the alert resolved; the acknowledgement outlasts that.
    pub resolved_at: Option<Timestamp>,
}

impl Shared {
    /// See [`crate::engine::Handle::acknowledged`].
    pub(in crate::engine) fn acknowledged(&self) -> Vec<AcknowledgedAlert> {
        let now = self.clock.now();
        let coverage = self.coverage();
        let read = |silence: Arc<Silence>| {
            let labels = silence.acknowledged_labels()?;
            let alert = labels.fingerprint();
            let times = self.tables.alerts.with(alert, |alert| alert.times());
            let ended = times.filter(|times| resolution::has_ended(times, &coverage, now));
            Some(AcknowledgedAlert {
                alert,
                labels,
                silence,
                resolved_at: ended.map(|times| times.ends_at),
            })
        };

        let silences = self.tables.silences.all(now).into_iter();
        let active = silences.filter(|silence| silence.state(now) == State::Active);
        let mut found = Vec::from_iter(active.filter_map(read));
        found.sort_unstable_by_key(|one| (one.alert, one.silence.starts_at));
        found
    }

    /// See [`crate::engine::Handle::listed_at`].
    pub(in crate::engine) fn listed_at(
        &self,
        alerts: &[Fingerprint],
        query: &AlertQuery,
        at: Timestamp,
    ) -> Vec<Fingerprint> {
        let coverage = self.coverage();
        let mut listed = Vec::new();
        self.tables.alerts.each(alerts, |alert| {
            let was_silenced = || {
                let silences = self.tables.silences.silenced_by(alert.fingerprint(), &alert, at);
                silences.len() > self.acknowledgements_of(alert.fingerprint(), at).len()
            };

            if alert.times().received_at <= at
                && (query.silenced || !was_silenced())
                && (query.inhibited || alert.inhibited_by(at, &coverage).is_none())
            {
                listed.push(alert.fingerprint());
            }
        });
        listed
    }
}
