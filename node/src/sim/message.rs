//! Reads the body of a notification, as a pager or a chat receives it.

use serde::Deserialize;

use super::config::Config;
use super::trace::{GroupKey, Request};

const FIRST_NOTIFICATION: &str = "first notification";

#[derive(Deserialize)]
struct Webhook {
    #[serde(rename = "groupKey")]
    group_key: String,
    notification_reason: String,
    alerts: Vec<WebhookAlert>,
}

#[derive(Deserialize)]
struct WebhookAlert {
    status: String,
    labels: WebhookLabels,
    annotations: WebhookAnnotations,
}

#[derive(Deserialize)]
struct WebhookLabels {
    instance: String,
    wider: Option<String>,
}

#[derive(Deserialize)]
struct WebhookAnnotations {
    tocsin_already_resolved: Option<String>,
}

pub(super) fn parse_group_key(text: &str) -> GroupKey {
    let route = text.split_once("route!=\"").unwrap().1.split_once('"').unwrap().0;
    GroupKey {
        route: route.parse().unwrap(),
        is_edited: text.contains("edited!="),
        groups_by_name: !text.contains("instance="),
        is_fallback: text.contains("}:fallback"),
    }
}

pub(super) fn parse_webhook(body: &[u8]) -> Request {
    let webhook: Webhook = serde_json::from_slice(body).unwrap();
    let key = parse_group_key(&webhook.group_key);

    let is_first = webhook.notification_reason == FIRST_NOTIFICATION;
    let mut request = Request { key, is_first, ..Request::default() };
    for WebhookAlert { status, labels, annotations } in webhook.alerts {
        let alert = labels.wider.unwrap_or(labels.instance);
        add(&mut request, &alert, &status, annotations.tocsin_already_resolved.is_some());
    }
    request
}

/// A chat message has no group key, so scenarios with a chat keep their routes' keys.
pub(super) fn parse_chat(body: &[u8], config: &Config) -> Request {
    let message: serde_json::Value = serde_json::from_slice(body).unwrap();
    let mut lines = message["embeds"][0]["description"].as_str().unwrap().lines();
    let (route, reason) = lines.next().unwrap().split_once(',').unwrap();
    let route = route.parse().unwrap();
    let key = GroupKey::new(route, &config.routes[route]);

    let mut request = Request { key, is_first: reason == FIRST_NOTIFICATION, ..Request::default() };
    // Notices follow after a blank line.
    for line in lines.take_while(|line| !line.is_empty()) {
        let fields = Vec::from_iter(line.split(','));
        add(&mut request, fields[0], fields[1], fields[2] == "late");
    }
    request
}

fn add(request: &mut Request, alert: &str, status: &str, is_catch_up: bool) {
    let alert = alert.parse().unwrap();
    let list = if status == "firing" { &mut request.firing } else { &mut request.resolved };

    list.push(alert);
    request.catch_up.extend(is_catch_up.then_some(alert));
}
