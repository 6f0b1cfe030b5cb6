//! Which labels tell people most about an alert.

use super::Kv;

/// Labels that say where a problem is, the most specific first.
pub(crate) const HOSTS: [&str; 4] = ["node", "host", "hostname", "instance"];
const PLACES: [&str; 12] = [
    "deployment",
    "statefulset",
    "daemonset",
    "persistentvolumeclaim",
    "mountpoint",
    "pod",
    "namespace",
    "cluster",
    "environment",
    "env",
    "region",
    "zone",
];

/// Whether a label or an annotation is meant for programs, as Grafana's `__alert_rule_uid__` is.
pub(crate) fn is_internal(name: &str) -> bool {
    name.starts_with("__")
}

/// Sorts label names: the alert's name, hosts, the group's labels, other places, and the rest.
pub(crate) fn relevance(name: &str, group: &Kv) -> (u8, usize) {
    let place_in = |names: &[&str]| names.iter().position(|known| *known == name);

    match (name, place_in(&HOSTS), place_in(&PLACES)) {
        ("alertname", ..) => (0, 0),
        // Grafana names the rule here when `alertname` is `DatasourceError` or `DatasourceNoData`.
        ("rulename", ..) => (0, 1),
        _ if is_internal(name) => (5, 0),
        (_, Some(place), _) => (1, place),
        _ if group.has(name) => (2, 0),
        (_, _, Some(place)) => (3, place),
        ("service", ..) => (4, 0),
        _ => (4, 1),
    }
}
