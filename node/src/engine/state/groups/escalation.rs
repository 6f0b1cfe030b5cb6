//! The clocks of the alerts on an escalation route.
//!
//! No clock is stored: each follows from the records of the alert and its silences, so all nodes
//! agree on it, also after a restart. Until an alert is due, its group treats it as muted.

use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::mute::last_opened;
use tocsin_core::route::Route;
use tocsin_core::{firing_period, time};

use crate::engine::active::ActiveConfig;
use crate::engine::state::Shared;
use crate::engine::tables::alerts::AlertRef;
use crate::engine::tables::silences::SilenceTable;

pub(in crate::engine) struct Escalation<'a> {
    silences: &'a SilenceTable,
    wait: Duration,
    /// When the route's time intervals last stopped muting it, if that is within `wait`.
    opened_at: Option<Timestamp>,
}

impl<'a> Escalation<'a> {
    /// `None` for an ordinary route.
    pub(in crate::engine) fn of(
        shared: &'a Shared,
        active: &ActiveConfig,
        route: &Route,
        now: Timestamp,
    ) -> Option<Self> {
        let wait = route.group_wait;
        route.is_escalation().then(|| Self {
            silences: &shared.tables.silences,
            wait,
            opened_at: last_opened(route, &active.config.intervals, time::sub(now, wait), now),
        })
    }

    /// When the alert is due, if nothing mutes it from `now` on.
    pub(in crate::engine) fn due_at(&self, alert: &AlertRef<'_>, now: Timestamp) -> Timestamp {
        let unsilenced_at = self.silences.last_end(alert.fingerprint(), alert, now);
        firing_period::escalates_at(&alert.times(), self.wait, unsilenced_at.max(self.opened_at))
    }
}
