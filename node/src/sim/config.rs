//! The configuration of a scenario, and its `alertmanager.yml`.

use serde_json::{Value, json};

use super::scenario::{Ms, Reload};

/// With `Config::inhibits`, an alert of this name inhibits the other alerts of its team.
pub(super) const INHIBITOR: &str = "HostDown";

/// The receiver that no route names and no reload renames.
pub(super) const FALLBACK: usize = 9;

#[derive(Clone, Debug, Default)]
pub(super) struct Config {
    /// The children of the root route, whose own receiver has no integration.
    pub(super) routes: Vec<Route>,
    pub(super) endpoints: Vec<Endpoint>,
    pub(super) inhibits: bool,
    /// `--notify.fallback-after`, if all receivers fall back to [`FALLBACK`].
    pub(super) fallback_after: Option<Ms>,
    pub(super) escalation_receiver: Option<usize>,
}

#[derive(Clone, Debug)]
pub(super) struct Route {
    /// `None` matches every alert.
    pub(super) team: Option<&'static str>,
    pub(super) receiver: usize,
    pub(super) continues: bool,
    /// Otherwise each alert is a group.
    pub(super) groups_by_name: bool,
    pub(super) group_wait: Ms,
    pub(super) group_interval: Ms,
    pub(super) repeat_interval: Ms,
}

/// A webhook integration, and the server behind it.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    pub(super) receiver: usize,
    pub(super) send_resolved: bool,
    pub(super) timeout: Option<Ms>,
}

impl Config {
    pub(super) fn escalates(&self, route: &Route) -> bool {
        self.escalation_receiver == Some(route.receiver)
            || (!route.groups_by_name && route.group_wait > route.group_interval)
    }

    pub(super) fn add_fallback(&mut self, after: Ms) {
        self.fallback_after = Some(after);
        self.endpoints.push(Endpoint { receiver: FALLBACK, send_resolved: true, timeout: None });
    }

    /// The file after a reload, as JSON.
    pub(super) fn file(&self, reload: Reload) -> String {
        let prefix = if reload.is_renamed { "renamed" } else { "receiver" };
        let routes = self.routes.iter().enumerate().map(|(index, route)| route.json(index, prefix));

        let mut receivers = vec![json!({"name": "nobody"})];
        let endpoints = Vec::from_iter(self.endpoints.iter().enumerate());
        for same in endpoints.chunk_by(|(_, one), (_, next)| one.receiver == next.receiver) {
            let mut webhooks = Vec::from_iter(same.iter().map(|(index, one)| one.json(*index)));
            if reload.is_reordered {
                webhooks.reverse();
            }
            let name = match same[0].1.receiver {
                FALLBACK => "fallback".to_owned(),
                receiver => format!("{prefix}{receiver}"),
            };
            receivers.push(json!({"name": name, "webhook_configs": webhooks}));
        }

        let rule = json!({
            "source_matchers": [format!("alertname={INHIBITOR}")],
            "target_matchers": [format!("alertname!={INHIBITOR}")],
            "equal": ["team"],
        });
        let file = json!({
            "route": {"receiver": "nobody", "routes": Vec::from_iter(routes)},
            "receivers": receivers,
            "inhibit_rules": Vec::from_iter(self.inhibits.then_some(rule)),
        });
        format!("{file:#}")
    }
}

impl Route {
    fn json(&self, index: usize, receiver_prefix: &str) -> Value {
        // The first matcher matches every alert. It puts the route's index into the group key.
        let mut matchers = vec![format!("route!={index}")];
        matchers.extend(self.team.map(|team| format!("team={team}")));

        json!({
            "matchers": matchers,
            "receiver": format!("{receiver_prefix}{}", self.receiver),
            "continue": self.continues,
            "group_by": [if self.groups_by_name { "alertname" } else { "..." }],
            "group_wait": format!("{}ms", self.group_wait),
            "group_interval": format!("{}ms", self.group_interval),
            "repeat_interval": format!("{}ms", self.repeat_interval),
        })
    }

    /// The index of the route that a group key belongs to.
    pub(super) fn index_in(group_key: &str) -> Option<usize> {
        group_key.split_once("route!=\"")?.1.split_once('"')?.0.parse().ok()
    }
}

impl Endpoint {
    fn json(&self, index: usize) -> Value {
        json!({
            "url": format!("http://endpoint{index}.test/"),
            "send_resolved": self.send_resolved,
            "timeout": format!("{}ms", self.timeout.unwrap_or(0)),
        })
    }

    pub(super) fn index_in(host: &str) -> Option<usize> {
        host.strip_prefix("endpoint")?.strip_suffix(".test")?.parse().ok()
    }
}
