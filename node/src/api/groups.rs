//! `/api/v2/alerts/groups`: alerts in the groups in which they are notified.

use std::mem::replace;
use std::sync::Arc;

use http::Response;
use tocsin_go::json::{push, push_labels};
use tocsin_service::web::Body;

use super::{
    alerts::{PART_ALERTS, push_alert, push_receiver},
    error::ApiError,
    filter::group_query,
    list::streamed,
};
use crate::app::{App, Query};
use crate::engine::{GroupsView, Handle};

/// Lists groups by labels, then receiver.
pub(super) async fn list(app: &Arc<App>, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let query = group_query(query, app.engine.matcher_mode())?;
    let found = app.engine.groups(&query).await;
    let engine = app.engine.clone();
    let mut writer = GroupsWriter { engine, found, next: (0, 0), is_open: false, before: "" };
    Ok(streamed("[", "]\n", move |out| writer.push_part(out)))
}

struct GroupsWriter {
    engine: Handle,
    found: GroupsView,
    /// The group and its alert with which the next part begins.
    next: (usize, usize),
    /// Whether an alert of that group was written: a group whose alerts have all ended meanwhile is left out.
    is_open: bool,
    /// What stands before the next group.
    before: &'static str,
}

impl GroupsWriter {
    /// Appends some alerts of one group; false if no group is left.
    fn push_part(&mut self, out: &mut Vec<u8>) -> bool {
        let (at, done) = self.next;
        let Some(group) = self.found.groups.get(at) else { return false };
        let end = group.alerts.len().min(done + PART_ALERTS);
        self.engine.each_group_alert(&group.alerts[done..end], &self.found.receivers, |view| {
            if replace(&mut self.is_open, true) {
                out.push(b',');
            } else {
                push(out, replace(&mut self.before, ","));
                push(out, "{\"alerts\":[");
            }
            push_alert(out, view, &group.muted_by);
        });
        let is_last = end == group.alerts.len();
        self.next = if is_last { (at + 1, 0) } else { (at, end) };
        if is_last && replace(&mut self.is_open, false) {
            push(out, "],\"labels\":");
            push_labels(out, group.labels().iter());
            push(out, ",\"receiver\":");
            push_receiver(out, &group.route.receiver);
            push(out, ",\"routeLabels\":");
            push_labels(out, group.route_labels.iter());
            out.push(b'}');
        }
        true
    }
}

impl Drop for GroupsWriter {
    /// Freeing a million groups takes a second, which the thread that sends them does not have.
    fn drop(&mut self) {
        let found = std::mem::take(&mut self.found);
        tocsin_service::host::compute(|| drop(found));
    }
}
