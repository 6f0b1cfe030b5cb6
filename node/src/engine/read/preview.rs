//! Chooses the groups and alerts of a notification preview.

use hashbrown::HashSet;
use tocsin_core::label::Fingerprint;
use tocsin_go::regex::Regex;

use super::query::{self, AlertQuery, GroupQuery, GroupView};
use crate::config::preview::{ALERTS_MAX, GROUPS_MAX, NotificationPreview};
use crate::engine::state::Shared;
use crate::message::Alert;

impl Shared {
    /// See [`crate::engine::Handle::preview`].
    pub(in crate::engine) fn preview(
        &self,
        alerts: &[Fingerprint],
        receiver: Option<Regex>,
    ) -> NotificationPreview {
        let chosen = HashSet::from_iter(alerts.iter().copied());
        let alerts = AlertQuery { receiver, ..AlertQuery::default() };
        let mut groups = query::members(self, &GroupQuery { alerts, muted: true });
        groups.retain(|group| group.alerts.iter().any(|alert| chosen.contains(alert)));
        GroupView::sort(&mut groups);

        let active = self.active.load_full();
        let render = |group: &GroupView| {
            let alerts = self.previewed_alerts(group, &chosen);
            active.config.preview(active.parts(), &group.route, group.labels(), alerts)
        };
        NotificationPreview {
            groups: groups.iter().take(GROUPS_MAX).map(render).collect(),
            omitted_groups: groups.len().saturating_sub(GROUPS_MAX),
        }
    }

    fn previewed_alerts(&self, group: &GroupView, chosen: &HashSet<Fingerprint>) -> Vec<Alert> {
        let mut listed = Vec::new();
        query::each_wanted(self, &AlertQuery::default(), &group.alerts, &mut |view| {
            let alert = view.alert.fingerprint();
            if !view.is_suppressed() || chosen.contains(&alert) {
                listed.push(alert);
            }
        });

        let first = self.tables.alerts.ordered(&listed, ALERTS_MAX, |_| true);
        let mut alerts = Vec::with_capacity(first.len());
        self.tables.alerts.each(&first, |alert| alerts.push(alert.message(false)));
        alerts
    }
}
