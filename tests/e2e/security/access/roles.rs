//! Every route with every role, and senders.

use serde_json::json;

use super::site::{LIMIT, Site, expect, token};
use crate::harness::eventually;
use crate::harness::prometheus::Prometheus;

const TABLES: [&str; 2] = [
    include_str!("../../../../node/src/api/mod.rs"),
    include_str!("../../../../node/src/ui/mod.rs"),
];

/// Methods and paths of both route tables, with `x` for variable parts.
fn routes() -> Vec<(&'static str, String)> {
    let mut routes = Vec::new();
    for source in TABLES {
        let table = source.split("#[cfg(test)]").next().unwrap_or_default();
        for entry in table.split("\": [").skip(1) {
            let (pattern, arms) = entry.split_once("] =>").expect("a route");
            let parts = pattern.split_terminator(", ");
            let parts =
                parts.map(|part| if part.starts_with('"') { part.trim_matches('"') } else { "x" });
            let path = format!("/{}", Vec::from_iter(parts).join("/")).replace("pprof", "pprof/");

            let methods = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"].into_iter();
            routes.extend(
                methods.filter(|name| arms.contains(name)).map(|name| (name, path.clone())),
            );
        }
    }
    assert!(routes.len() > 60, "{routes:?}");
    routes
}

/// The manual's rules, independent of what the tables declare. An unlisted write is for admins.
fn needed_role(method: &str, path: &str) -> Option<&'static str> {
    match (method, path) {
        (_, "/-/healthy" | "/-/ready") => None,
        ("GET", _) => Some("viewer"),
        (_, "/api/v1/alerts" | "/api/v2/alerts") => Some("sender"),
        _ if path.contains("/silence") || path.contains("/ack") || path.starts_with("/alerts") => {
            Some("responder")
        }
        _ => Some("admin"),
    }
}

#[test]
fn every_route_admits_exactly_its_roles() {
    let site = Site::start(1);
    let clients: [(_, &[&str], _); 9] = [
        (site.anonymous(), &[], 401),
        (site.bearer("unknown"), &[], 401),
        (site.bearer("none"), &[], 403),
        (site.bearer("sender"), &["sender"], 403),
        (site.bearer("viewer"), &["viewer"], 403),
        (site.bearer("both"), &["sender", "viewer"], 403),
        (site.bearer("responder"), &["viewer", "responder"], 403),
        (site.bearer("admin"), &["sender", "viewer", "responder", "admin"], 403),
        // An admin by the access file, but read-only by web.yml.
        (site.anonymous().basic("eve", "secret"), &["viewer"], 403),
    ];

    for (method, path) in routes().into_iter().chain([("GET", "/unknown".to_owned())]) {
        for (client, roles, refusal) in &clients {
            let is_refused = needed_role(method, &path).is_some_and(|role| !roles.contains(&role));
            let status = Some(client.status(method, &path))
                .filter(|status| matches!(status, 401 | 403 | 500..));
            assert_eq!(status, is_refused.then_some(*refusal), "{method} {path} as {roles:?}");
        }
    }
}

#[test]
fn prometheus_posts_with_a_sender_token_that_can_do_nothing_else() {
    let site = Site::start(2);
    let _prometheus = Prometheus::with_token(site.topology.port, &token("sender"));

    for (method, path) in routes() {
        if let Some(role) = needed_role(method, &path).filter(|role| *role != "sender") {
            let body = expect(403, site.bearer("sender").ask(method, &path, "")).body;
            assert!(
                body.contains(&format!("token:sender lacks the role {role}")),
                "{path}: {body}"
            );
        }
    }
    eventually("the alert of Prometheus is notified", LIMIT, || site.sink.heard().find("Rule0"));
}

#[test]
fn of_a_mixed_batch_only_the_alerts_of_the_team_are_stored() {
    let site = Site::start(1);
    let sender = site.bearer("db");

    for version in ["v1", "v2"] {
        let batch =
            ["web", "db", ""].map(|team| json!({"labels": {"alertname": version, "team": team}}));
        let body = expect(403, sender.post(&format!("/api/{version}/alerts"), &json!(batch))).body;
        assert!(
            body.contains("2 of 3 alerts refused") && body.contains(r#"team=\"db\""#),
            "{body}"
        );
    }
    sender.fire("Own", "db");

    let alerts = sender.get("/api/v2/alerts").json();
    let teams = alerts.as_array().expect("a list").iter().map(|alert| &alert["labels"]["team"]);
    assert_eq!(Vec::from_iter(teams), ["db"; 3]);
}
