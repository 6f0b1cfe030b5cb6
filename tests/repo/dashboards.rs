//! The Grafana dashboards: panels explain themselves, and thresholds follow the alerting rules.

use serde_json::Value;

const RULES: &str = include_str!("../../packaging/prometheus/rules.yml");
const DASHBOARDS: [&str; 2] = [
    include_str!("../../packaging/grafana/tocsin-nodes.json"),
    include_str!("../../packaging/grafana/tocsin-balancer.json"),
];

fn panels() -> Vec<Value> {
    let panels = DASHBOARDS.iter().flat_map(|text| {
        let dashboard: Value = serde_json::from_str(text).expect("JSON");
        dashboard["panels"].as_array().expect("panels").clone()
    });
    panels.collect()
}

/// The colour that Grafana gives a value: that of the last step that the value reaches.
fn colour(panel: &Value, value: f64) -> Option<&str> {
    let steps = panel["fieldConfig"]["defaults"]["thresholds"]["steps"].as_array()?;
    let step =
        steps.iter().rfind(|step| step["value"].as_f64().is_none_or(|from| value >= from))?;
    step["color"].as_str()
}

fn rule(alert: &str) -> &'static str {
    let mut rules = RULES.split("- alert: ");
    rules.find(|rule| rule.lines().next() == Some(alert)).expect(alert)
}

/// Checks every panel whose description names the alert.
#[track_caller]
fn check(alert: &str, healthy: f64, firing: f64) {
    let expected = if rule(alert).contains("severity: critical") { "red" } else { "orange" };

    let mut panels = panels();
    panels.retain(|panel| panel["description"].as_str().is_some_and(|text| text.contains(alert)));
    assert!(!panels.is_empty(), "no panel names {alert}");

    for panel in &panels {
        assert_eq!(colour(panel, healthy), Some("green"), "{}", panel["title"]);
        assert_eq!(colour(panel, firing), Some(expected), "{}", panel["title"]);
    }
}

#[test]
fn every_panel_has_a_description_and_shows_its_thresholds() {
    for panel in panels() {
        let title = &panel["title"];
        assert!(panel["description"].is_string(), "{title}");

        // Without thresholds of its own, a stat panel is green at 0 and red from 80.
        let style = &panel["fieldConfig"]["defaults"]["custom"]["thresholdsStyle"];
        let shows_thresholds = panel["type"] == "stat" || style.is_object();
        assert_eq!(colour(&panel, 0.0).is_some(), shows_thresholds, "{title}");
    }
}

#[test]
fn colours_follow_the_severity_of_the_rules() {
    check("AlertmanagerClusterDown", 3.0, 1.0);
    check("AlertmanagerMembersInconsistent", 3.0, 1.0);
    check("TocsinConfigMinority", 0.0, 1.0);
    check("TocsinStorageUnhealthy", 0.0, 1.0);
    check("TocsinWritesDegraded", 0.0, 1.0 / 300.0);
    check("TocsinBalancerDown", 1.0, 0.0);
    check("TocsinBalancerServerDown", 3.0, 2.0);
    check("TocsinBalancerNoServers", 3.0, 0.0);
    check("TocsinBalancerFailedReload", 0.0, 1.0);
}

#[test]
fn limits_are_those_of_the_rules() {
    for (alert, sign) in
        [("TocsinPeerLag", 1.0), ("TocsinClockOffset", 1.0), ("TocsinClockOffset", -1.0)]
    {
        let (_, limit) = rule(alert).lines().find_map(|line| line.split_once(" > ")).expect(alert);
        let limit = sign * limit.parse::<f64>().expect("a number");

        check(alert, limit * 0.99, limit * 1.01);
    }
}
