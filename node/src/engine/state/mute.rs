//! What mutes an alert. Flushes and pages choose by the same functions.

use std::sync::{Arc, OnceLock};

use jiff::Timestamp;
use tocsin_core::firing_period;
use tocsin_core::label::Fingerprint;
use tocsin_core::mute::{OutOfHours, Suppression, opens_soon, out_of_hours};
use tocsin_core::resolution::IngestCoverage;
use tocsin_core::route::Route;
use tocsin_core::silence::Silence;

use super::Shared;
use crate::engine::active::ActiveConfig;
use crate::engine::tables::alerts::AlertRef;

#[derive(Clone)]
pub(crate) enum Mute {
    Inhibition(Fingerprint),
    Hours(Arc<ClosedHours>),
    /// The silence or acknowledgement that ends last.
    Silence(Arc<Silence>),
}

impl Mute {
    /// The mute that counts, in the order in which Alertmanager applies them.
    pub(in crate::engine) fn choose(
        inhibitor: Option<Fingerprint>,
        hours: Option<&Arc<ClosedHours>>,
        silences: &[Arc<Silence>],
    ) -> Option<Self> {
        let last = || silences.iter().max_by_key(|silence| (silence.ends_at, &silence.id));

        inhibitor
            .map(Self::Inhibition)
            .or_else(|| hours.cloned().map(Self::Hours))
            .or_else(|| last().cloned().map(Self::Silence))
    }

    pub(in crate::engine) fn suppression(&self) -> Suppression {
        match self {
            Self::Inhibition(_) => Suppression::Inhibition,
            Self::Hours(hours) => hours.closed.why,
            Self::Silence(_) => Suppression::Silence,
        }
    }
}

/// The time intervals that mute a route.
pub(crate) struct ClosedHours {
    pub(crate) closed: OutOfHours,
    route: Arc<Route>,
    active: Arc<ActiveConfig>,
    now: Timestamp,
    end: OnceLock<Option<Timestamp>>,
}

impl ClosedHours {
    /// `None` if no time interval mutes the route.
    pub(in crate::engine) fn of(
        route: &Arc<Route>,
        active: &Arc<ActiveConfig>,
        now: Timestamp,
    ) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            closed: out_of_hours(route, &active.config.intervals, now)?,
            route: Arc::clone(route),
            active: Arc::clone(active),
            now,
            end: OnceLock::new(),
        }))
    }

    /// `None` if the mute lasts for more than a week. The search is slow, so it runs on demand.
    pub(crate) fn end(&self) -> Option<Timestamp> {
        *self.end.get_or_init(|| opens_soon(&self.route, &self.active.config.intervals, self.now))
    }
}

impl Shared {
    /// When the alert's last acknowledgement was withdrawn or expired.
    pub(in crate::engine) fn unacknowledged_at(
        &self,
        alert: Fingerprint,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let all = self.tables.silences.acknowledgements(alert);
        all.iter().filter_map(|silence| silence.ended_at(now)).max()
    }

    /// The silences of an alert, without acknowledgements whose firing period is over.
    pub(in crate::engine) fn silences_of(
        &self,
        alert: &AlertRef<'_>,
        coverage: &IngestCoverage,
        now: Timestamp,
    ) -> Vec<Arc<Silence>> {
        let table = &self.tables.silences;
        let ids = table.silenced_by(alert.fingerprint(), alert, now);
        let is_outlived = |silence: &Silence| {
            silence.is_acknowledgement() && firing_period::is_over(&alert.times(), coverage, now)
        };

        ids.iter().filter_map(|id| table.get(id, now)).filter(|one| !is_outlived(one)).collect()
    }
}
