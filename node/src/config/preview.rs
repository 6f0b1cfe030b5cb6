//! The texts that a configuration would send for groups of alerts, in the shape of the API. The
//! node and amtool both render them here.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tocsin_core::label::Labels;
use tocsin_core::nflog::integration_name;
use tocsin_core::route::Route;
use tocsin_service::yaml::Value;

use super::Config;
use crate::message::{Alert, Data, Group, Kv, Situation};
use crate::notify::{Batch, Context, FieldPreview, Integration, NotifierEnv};

/// Groups in one preview.
pub const GROUPS_MAX: usize = 10;
/// Alerts of one group in a preview.
pub const ALERTS_MAX: usize = 2_000;

/// The notifications of some groups.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NotificationPreview {
    /// At most [`GROUPS_MAX`].
    pub groups: Vec<GroupPreview>,
    /// The number of further groups.
    pub omitted_groups: usize,
}

/// The notification of one group.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupPreview {
    /// The name of the receiver.
    pub receiver: String,
    /// The group's labels.
    pub labels: BTreeMap<String, String>,
    /// How many alerts were rendered.
    pub alerts: usize,
    /// The receiver's integrations.
    pub integrations: Vec<IntegrationPreview>,
}

/// The texts of one integration.
#[derive(Debug, Serialize, Deserialize)]
pub struct IntegrationPreview {
    /// See [`integration_name`].
    pub name: String,
    /// Empty if the integration sends only data.
    pub fields: Vec<FieldPreview>,
}

impl Config {
    /// Renders the first notification of a group with these alerts.
    #[must_use]
    pub fn preview(
        &self,
        parts: &NotifierEnv,
        route: &Route,
        labels: &Labels,
        alerts: Vec<Alert>,
    ) -> GroupPreview {
        let route_labels = route_labels(parts, route, labels, &alerts);
        let context =
            Context::new(route.group_key(labels).into(), Arc::new(labels.clone()), route_labels);
        let situation = Situation::of_route(route);
        let batch = Batch { alerts, reason: "first notification", situation, ..Batch::default() };

        let is_secret = |template: &str| self.has_variable(template);
        let render = |one: &Integration| IntegrationPreview {
            name: integration_name(one.kind, u32::try_from(one.index).unwrap_or(u32::MAX)),
            fields: one.render(&route.receiver, &context, &batch, parts, &is_secret).fields,
        };
        let receiver = self.receivers.iter().find(|one| one.name == route.receiver);

        GroupPreview {
            receiver: route.receiver.to_string(),
            labels: labels.iter().map(|(name, value)| (name.into(), value.into())).collect(),
            alerts: batch.alerts.len(),
            integrations: receiver.iter().flat_map(|one| &one.integrations).map(render).collect(),
        }
    }

    /// Whether the shown configuration hides this text for an environment variable in it.
    fn has_variable(&self, text: &str) -> bool {
        let mut shown = Value::Text(text.to_owned());
        self.expanded.hide(&mut shown);
        !matches!(shown, Value::Text(shown) if shown == text)
    }
}

fn route_labels(parts: &NotifierEnv, route: &Route, labels: &Labels, alerts: &[Alert]) -> Kv {
    let group = Group {
        receiver: route.receiver.to_string(),
        key: route.group_key(labels).into(),
        labels: labels.iter().collect(),
        external_url: parts.external_url.to_string(),
        ..Group::default()
    };
    let data = Data::new(&group, alerts.to_vec(), "unknown");
    parts
        .templates
        .of_receiver(&route.receiver)
        .route_labels(&route.labels, &data, parts.clock.now())
        .0
}
