//! The configuration of a scenario, what reloads change in it, and its `alertmanager.yml`.

use std::ops::Range;

use serde_json::{Value, json};

use super::scenario::{MINUTE, Ms};

/// With `Config::inhibits`, an alert of this name inhibits the other alerts of its team.
pub(super) const INHIBITOR: &str = "HostDown";

/// The receiver that stands in for all others. No reload renames it.
pub(super) const FALLBACK: usize = 9;

/// `global.resolve_timeout`.
pub(super) const RESOLVE_TIMEOUT: Ms = 2 * MINUTE;

/// A chat message: the route and the reason, then a line for each alert.
const CHAT_TEMPLATE: &str = "{{ routeLabels \"index\" }},{{ .NotificationReason }}\
    {{ range .Alerts }}\n{{ or .Labels.wider .Labels.instance }},{{ .Status }},\
    {{ if join \"\" .Annotations.Values | match \"already resolved\" }}late{{ end }}{{ end }}";

#[derive(Clone, Debug, Default)]
pub(super) struct Config {
    /// The children of the root route, whose own receiver has no integration.
    pub(super) routes: Vec<Route>,
    pub(super) endpoints: Vec<Endpoint>,
    pub(super) inhibits: bool,
    /// `--notify.fallback-after`, if all receivers fall back to [`FALLBACK`].
    pub(super) fallback_after: Option<Ms>,
    pub(super) escalation_receiver: Option<usize>,
    /// `--notify.max-delay`, if it is not one hour.
    pub(super) max_delay: Option<Ms>,
    /// `--data.retention`, if it is not five days.
    pub(super) retention: Option<Ms>,
    /// The alert that a first route takes to a receiver without integrations.
    pub(super) discarded: Option<usize>,
}

#[derive(Clone, Debug, Default)]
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
    /// The route is muted in these whole minutes.
    pub(super) muted: Option<Range<Ms>>,
    /// A sibling with the same matchers and receiver is active while the route is muted.
    pub(super) has_twin: bool,
    /// The route has one more matcher, which every alert matches.
    pub(super) is_edited: bool,
}

/// An integration, and the server behind it.
#[derive(Clone, Debug, Default)]
pub(super) struct Endpoint {
    pub(super) receiver: usize,
    /// Discord, which keeps no incidents. Otherwise a webhook, which stands for a pager.
    pub(super) is_chat: bool,
    pub(super) send_resolved: bool,
    pub(super) timeout: Option<Ms>,
    /// The URL has another token.
    pub(super) is_rotated: bool,
    pub(super) is_removed: bool,
}

/// The nodes load a configuration one after the other, `gap` apart. All changes are relative to the
/// scenario's own configuration.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reload {
    pub(super) at: Ms,
    pub(super) gap: Ms,
    /// Integrations are in reverse order.
    pub(super) is_reordered: bool,
    /// Receivers have other names.
    pub(super) is_renamed: bool,
    pub(super) edit: Option<Edit>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit {
    Matchers { route: usize },
    GroupBy { route: usize },
    Receiver { route: usize, receiver: usize },
    HalveIntervals { route: usize },
    Discard { alert: usize },
    RotateToken { endpoint: usize },
    Remove { endpoint: usize },
}

impl Config {
    pub(super) fn escalates(&self, route: &Route) -> bool {
        self.escalation_receiver == Some(route.receiver)
            || (!route.groups_by_name && route.group_wait > route.group_interval)
    }

    pub(super) fn add_fallback(&mut self, after: Ms) {
        self.fallback_after = Some(after);
        let endpoint = Endpoint { receiver: FALLBACK, send_resolved: true, ..Endpoint::default() };
        self.endpoints.push(endpoint);
    }

    /// The root route's `group_interval`.
    pub(super) fn longest_interval(&self) -> Ms {
        self.routes.iter().map(|route| route.group_interval).max().unwrap()
    }

    pub(super) fn edited(&self, edit: Option<Edit>) -> Self {
        let mut config = self.clone();
        match edit {
            Some(Edit::Matchers { route }) => config.routes[route].is_edited = true,
            Some(Edit::GroupBy { route }) => config.routes[route].groups_by_name ^= true,
            Some(Edit::Receiver { route, receiver }) => config.routes[route].receiver = receiver,
            Some(Edit::HalveIntervals { route }) => {
                config.routes[route].group_interval /= 2;
                config.routes[route].repeat_interval /= 2;
            }
            Some(Edit::Discard { alert }) => config.discarded = Some(alert),
            Some(Edit::RotateToken { endpoint }) => config.endpoints[endpoint].is_rotated = true,
            Some(Edit::Remove { endpoint }) => config.endpoints[endpoint].is_removed = true,
            None => {}
        }
        config
    }

    /// A receiver's endpoints of one kind, in the order of the file after a reload.
    pub(super) fn integrations(
        &self,
        reload: Reload,
        receiver: usize,
        is_chat: bool,
    ) -> Vec<usize> {
        let endpoints = self.edited(reload.edit).endpoints.into_iter().enumerate();
        let wanted = endpoints.filter(|(_, one)| {
            one.receiver == receiver && one.is_chat == is_chat && !one.is_removed
        });

        let mut indices = Vec::from_iter(wanted.map(|(index, _)| index));
        if reload.is_reordered {
            indices.reverse();
        }
        indices
    }

    /// The endpoint behind an integration such as `discord 2`, before any reload.
    pub(super) fn endpoint_of(&self, receiver: &str, integration: &str) -> usize {
        let (receiver, integration) = match integration.strip_prefix("fallback ") {
            Some(integration) => (FALLBACK, integration),
            None => (receiver_number(receiver), integration),
        };

        let (kind, number) = integration.split_once(' ').unwrap_or((integration, "1"));
        let endpoints = self.integrations(Reload::default(), receiver, kind == "discord");
        endpoints[number.parse::<usize>().unwrap() - 1]
    }

    /// The endpoints of a receiver, before any reload.
    pub(super) fn endpoints_of(&self, receiver: &str) -> Vec<usize> {
        let of_kind =
            |is_chat| self.integrations(Reload::default(), receiver_number(receiver), is_chat);

        [of_kind(false), of_kind(true)].concat()
    }

    /// The file after a reload, as JSON.
    pub(super) fn file(&self, reload: Reload) -> String {
        let config = self.edited(reload.edit);
        let name = |receiver: usize| match receiver {
            FALLBACK => "fallback".to_owned(),
            _ if reload.is_renamed => format!("renamed{receiver}"),
            _ => format!("receiver{receiver}"),
        };

        let mut routes = Vec::new();
        if let Some(alert) = config.discarded {
            routes.push(json!({"matchers": [format!("instance={alert}"), "wider=\"\""]}));
            routes.push(json!({"matchers": [format!("wider={alert}")]}));
        }
        let mut intervals = Vec::new();
        for (index, route) in config.routes.iter().enumerate() {
            routes.extend(route.json(index, &name(route.receiver)));
            intervals.extend(route.muted.as_ref().map(|during| time_interval(index, during)));
        }

        let mut receivers = vec![json!({"name": "nobody"})];
        for same in config.endpoints.chunk_by(|one, next| one.receiver == next.receiver) {
            let receiver = same[0].receiver;
            let of_kind = |is_chat: bool| {
                let endpoints = self.integrations(reload, receiver, is_chat).into_iter();
                Vec::from_iter(endpoints.map(|index| config.endpoints[index].json(index)))
            };
            receivers.push(json!({
                "name": name(receiver),
                "webhook_configs": of_kind(false),
                "discord_configs": of_kind(true),
            }));
        }

        let rule = json!({
            "source_matchers": [format!("alertname={INHIBITOR}")],
            "target_matchers": [format!("alertname!={INHIBITOR}")],
            "equal": ["team"],
        });
        let file = json!({
            "global": {"resolve_timeout": format!("{RESOLVE_TIMEOUT}ms")},
            "route": {
                "receiver": "nobody",
                "group_interval": format!("{}ms", self.longest_interval()),
                "routes": routes,
            },
            "receivers": receivers,
            "inhibit_rules": Vec::from_iter(self.inhibits.then_some(rule)),
            "time_intervals": intervals,
        });
        format!("{file:#}")
    }
}

/// Every run starts at 08:00 UTC.
fn time_interval(route: usize, during: &Range<Ms>) -> Value {
    let clock = |at: Ms| format!("{:02}:{:02}", 8 + at / MINUTE / 60, at / MINUTE % 60);
    let times = json!([{"start_time": clock(during.start), "end_time": clock(during.end)}]);
    json!({"name": format!("pause{route}"), "time_intervals": [{"times": times}]})
}

impl Route {
    /// The route, and its twin if it has one.
    fn json(&self, index: usize, receiver: &str) -> Vec<Value> {
        // The first matcher matches every alert. It puts the route's index into the group key.
        let mut matchers = vec![format!("route!={index}")];
        matchers.extend(self.team.map(|team| format!("team={team}")));
        matchers.extend(self.is_edited.then(|| "edited!=1".to_owned()));

        let route = |intervals_key: &str, continues: bool| {
            json!({
                "matchers": matchers,
                "receiver": receiver,
                "continue": continues,
                "labels": {"index": index.to_string()},
                "group_by": [if self.groups_by_name { "alertname" } else { "..." }],
                "group_wait": format!("{}ms", self.group_wait),
                "group_interval": format!("{}ms", self.group_interval),
                "repeat_interval": format!("{}ms", self.repeat_interval),
                intervals_key: Vec::from_iter(self.muted.iter().map(|_| format!("pause{index}"))),
            })
        };

        let mut routes = vec![route("mute_time_intervals", self.continues || self.has_twin)];
        routes.extend(self.has_twin.then(|| route("active_time_intervals", self.continues)));
        routes
    }
}

impl Endpoint {
    fn json(&self, index: usize) -> Value {
        let url = format!("http://endpoint{index}.test/token{}", u8::from(self.is_rotated));
        if self.is_chat {
            let send_resolved = self.send_resolved;
            return json!({"webhook_url": url, "send_resolved": send_resolved, "message": CHAT_TEMPLATE});
        }

        json!({
            "url": url,
            "send_resolved": self.send_resolved,
            "timeout": format!("{}ms", self.timeout.unwrap_or(0)),
        })
    }

    pub(super) fn index_in(host: &str) -> Option<usize> {
        host.strip_circumfix("endpoint", ".test")?.parse().ok()
    }
}

fn receiver_number(name: &str) -> usize {
    match name {
        "fallback" => FALLBACK,
        _ => name.trim_start_matches("receiver").parse().unwrap(),
    }
}
