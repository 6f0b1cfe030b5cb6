//! `/api/v2/alerts/groups`: alerts in the groups in which they are notified.

use std::sync::Arc;

use http::Response;
use tocsin_go::json::{push, push_labels};
use tocsin_service::web::Body;

use super::{
    alerts::{push_alert, push_receiver},
    error::ApiError,
    filter::group_query,
    list::array,
};
use crate::app::{App, Query};
use crate::engine::{GroupsView, Handle};

/// Lists groups by labels, then receiver.
pub(super) async fn list(app: &Arc<App>, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let query = group_query(query, app.engine.matcher_mode())?;
    let found = SentGroups(app.engine.groups(&query).await);
    let engine = app.engine.clone();
    Ok(array(found.0.groups.len(), move |out, at| push_group(out, &engine, &found, at)))
}

/// The groups of an answer. Freeing a million takes a second, which the thread that sends them does not have.
struct SentGroups(GroupsView);

impl Drop for SentGroups {
    fn drop(&mut self) {
        let groups = std::mem::take(&mut self.0);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn_blocking(|| drop(groups));
        }
    }
}

/// Appends a group unless all of its alerts have ended meanwhile.
fn push_group(out: &mut Vec<u8>, engine: &Handle, SentGroups(found): &SentGroups, at: usize) {
    let Some(group) = found.groups.get(at) else { return };
    let (start, mut count) = (out.len(), 0_usize);
    push(out, "{\"alerts\":[");
    engine.each_group_alert(&group.alerts, &found.receivers, |view| {
        if count > 0 {
            out.push(b',');
        }
        push_alert(out, view, &group.muted_by);
        count += 1;
    });
    if count == 0 {
        out.truncate(start);
        return;
    }
    push(out, "],\"labels\":");
    push_labels(out, group.labels().iter());
    push(out, ",\"receiver\":");
    push_receiver(out, &group.receiver);
    push(out, ",\"routeLabels\":");
    push_labels(out, group.route_labels.iter());
    out.push(b'}');
}
