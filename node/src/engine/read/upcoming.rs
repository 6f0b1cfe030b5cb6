//! Notifications that are still to come: of alerts of which a group has not notified its receiver yet. Decides nothing:
//! it reads the timer of the group, what was notified, and the mutes.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use tocsin_core::group::{Group, GroupId};
use tocsin_core::label::{AlertHash, Fingerprint};
use tocsin_core::mute::out_of_hours;
use tocsin_core::route::Route;
use tocsin_core::time;

use crate::engine::active::ActiveConfig;
use crate::engine::state::Shared;
use crate::engine::state::groups::escalation::Escalation;
use crate::engine::state::ledgers;
use crate::engine::tables::alerts::AlertRef;

/// Alerts that are read under one lock of the groups.
const CHUNK: usize = 1024;

/// A receiver that will be notified of an alert for the first time in an episode.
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
    /// The group is on an escalation route.
    pub is_escalation: bool,
}

impl Shared {
    /// Those of these alerts, in their order and that of the routes.
    pub(in crate::engine) fn upcoming(&self, alerts: &[Fingerprint]) -> Vec<UpcomingNotification> {
        let active = self.active.load_full();
        let (now, coverage) = (self.clock.now(), self.coverage());
        let mut found = Vec::new();
        // Reading the ledgers costs as much as the group is large, so each group is read once.
        let mut notified = HashMap::new();
        for chunk in alerts.chunks(CHUNK) {
            self.dispatch.read(|groups| {
                self.tables.alerts.each(chunk, |alert| {
                    if alert.times().is_past_end(now)
                        || alert.inhibited_by(now, &coverage).is_some()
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
                        Some(UpcomingNotification {
                            alert,
                            receiver,
                            group_key,
                            at: at.max(now),
                            is_escalation: route.is_escalation(),
                        })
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
        notified: &mut HashMap<GroupId, HashSet<AlertHash>>,
    ) -> Option<Timestamp> {
        let mut due = group.due().filter(|_| !group.is_flushing())?;
        active.integrations(&route.receiver).first()?;

        if let Some(escalation) = Escalation::of(self, active, route, due) {
            let is_silenced =
                !self.tables.silences.silenced_by(alert.fingerprint(), alert, due).is_empty();
            let at = Some(escalation.due_at(alert, due)).filter(|_| !is_silenced)?;
            if at > due {
                // A group that has already been notified keeps to its regular flushes.
                let just_before = time::sub(at, std::time::Duration::from_nanos(1));
                due = if group.is_quiet() {
                    at
                } else {
                    time::next_step(due, route.group_interval, just_before)
                };
            }
        }

        let is_muted = out_of_hours(route, &active.config.intervals, due).is_some()
            || !self.tables.silences.silenced_by(alert.fingerprint(), alert, due).is_empty();
        let known = notified.entry(group.id).or_insert_with(|| {
            let ledgers = ledgers::of_group(&self.tables, active, &group.key, &route.receiver);
            let known = ledgers
                .iter()
                .flat_map(|one| one.needed().filter(|hash| one.knows(*hash) || one.owes(*hash)));
            known.collect()
        });
        let is_known = known.contains(&alert.hash_xx());
        (!is_muted && !is_known).then_some(due)
    }
}
