//! Notifications that are still to come: of alerts of which a group has not notified its receiver yet. Decides nothing:
//! it reads the timer of the group, what was notified, and the mutes.

use std::sync::Arc;

use jiff::Timestamp;
use tocsin_core::ends;
use tocsin_core::group::Group;
use tocsin_core::label::Fingerprint;
use tocsin_core::mute::out_of_hours;
use tocsin_core::route::Route;

use crate::engine::state::Shared;
use crate::engine::state::config::ActiveConfig;
use crate::engine::state::dispatch::entry_keys;
use crate::engine::tables::alerts::AlertRef;
use crate::engine::tables::notified::NotifiedReader;

/// Alerts that are read under one lock of the groups.
const CHUNK: usize = 1024;

/// A receiver that will be notified of an alert for the first time in an outage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpcomingNotification {
    /// The alert.
    pub alert: Fingerprint,
    /// The receiver.
    pub receiver: Box<str>,
    /// The key of the group in the notification log.
    pub group_key: Arc<str>,
    /// When, unless the alert ends or is muted before.
    pub at: Timestamp,
}

impl Shared {
    /// Those of these alerts, in their order and that of the routes.
    pub(in crate::engine) fn upcoming(&self, alerts: &[Fingerprint]) -> Vec<UpcomingNotification> {
        let active = self.active.load_full();
        let (now, evidence) = (self.clock.now(), self.evidence());
        let (mut found, mut notified) = (Vec::new(), self.tables.notified.reader());
        for chunk in alerts.chunks(CHUNK) {
            self.dispatch.read(|groups| {
                self.tables.alerts.each(chunk, |alert| {
                    if ends::has_ended(&alert.times(), &evidence, now)
                        || alert.inhibited_by(now, &evidence).is_some()
                    {
                        return;
                    }
                    let routes = groups.routes().matching(&alert).into_iter();
                    found.extend(routes.filter_map(|index| {
                        let (group, route) =
                            (groups.find(index, &alert)?, groups.routes().get(index)?);
                        let at = self.notifies_at(group, route, &alert, &active, &mut notified)?;
                        let receiver = route.receiver.clone();
                        let (alert, group_key) = (alert.fingerprint(), Arc::clone(&group.key));
                        Some(UpcomingNotification { alert, receiver, group_key, at: at.max(now) })
                    }));
                });
            });
        }
        found
    }

    /// When a group notifies its receiver of a firing alert; `None` if it has done so, does so now, or will find the alert muted.
    fn notifies_at(
        &self,
        group: &Group,
        route: &Route,
        alert: &AlertRef<'_>,
        active: &ActiveConfig,
        notified: &mut NotifiedReader<'_>,
    ) -> Option<Timestamp> {
        let due = group.due().filter(|_| !group.is_flushing())?;
        let mut integrations = entry_keys(&group.key, &route.receiver, active).peekable();
        integrations.peek()?;
        let is_muted = out_of_hours(route, &active.config.intervals, due).is_some()
            || !self.tables.silences.silenced_by(alert.fingerprint(), alert, due).is_empty();
        let is_known = integrations.any(|key| notified.get(&key).lists(alert.hash_xx()));
        (!is_muted && !is_known).then_some(due)
    }
}
