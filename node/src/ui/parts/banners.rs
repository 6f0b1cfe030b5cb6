//! The warnings above every page. All nodes show the same ones, since a balancer takes each request to another node.

use std::hash::{Hash, Hasher};
use std::time::Duration;

use tocsin_cluster::{Behind, ClusterStatus, MemberState, View};
use tocsin_core::history::OUTCOME_UNKNOWN;
use tocsin_core::nflog::{EntryKey, integration_name};
use tocsin_core::time;
use tocsin_go::regex::{Regex, quote_meta};

use super::link;
use super::when::{When, span_ms};
use crate::api::clock_offset_ms;
use crate::app::App;
use crate::engine::{AlertQuery, Failing, GroupQuery};

/// Offset between clocks above which a banner is shown.
const SKEW_MAX_MS: i64 = 2_000;
/// How long a failed integration has a banner after its last attempt.
const FAILING_SHOWN: Duration = Duration::from_secs(3600);
/// Failing integrations that get a banner each; more share one.
const FAILING_MAX: usize = 3;

pub(crate) struct Banner {
    /// `bad` or `odd`.
    pub(crate) kind: &'static str,
    /// Stays the same for as long as the trouble lasts.
    pub(crate) title: String,
    pub(crate) since: Option<When>,
    pub(crate) text: String,
    /// Link to the page with details.
    pub(crate) to: String,
}

pub(crate) fn banners(app: &App, view: &View) -> Vec<Banner> {
    let failing = failing(app);
    let mut banners: Vec<Banner> = match failing.len() {
        ..=FAILING_MAX => failing.iter().map(|one| one.banner(app)).collect(),
        _ => vec![all_failing(&failing)],
    };
    banners.extend(of_nodes(app, view));
    banners
}

/// Hashes which banners there are; cheaper than making them.
pub(crate) fn hash(app: &App, view: &View, hasher: &mut impl Hasher) {
    for one in failing(app) {
        (one.receiver, one.kind, one.index).hash(hasher);
    }
    for banner in of_nodes(app, view) {
        (banner.title, banner.text).hash(hasher);
    }
}

/// The name of a node for people: its address, if its name is random.
pub(crate) fn called(view: &View, name: &str) -> String {
    let made_up =
        name.len() == 26 && name.bytes().all(|b| b.is_ascii_digit() || b.is_ascii_uppercase());
    let known = view.members.iter().find(|member| member.name == name);
    match known.filter(|member| made_up && !member.address.is_empty()) {
        Some(member) => member.address.clone(),
        None => name.to_owned(),
    }
}

/// The cause in an error of a request, such as `connection refused`, without the request.
pub(crate) fn cause(text: &str) -> String {
    match text.split_once(" <redacted>: ") {
        Some((_, cause)) if text.starts_with(OUTCOME_UNKNOWN) => [OUTCOME_UNKNOWN, cause].concat(),
        Some((_, cause)) => cause.to_owned(),
        None => text.to_owned(),
    }
}

fn of_nodes(app: &App, view: &View) -> Vec<Banner> {
    let mut banners: Vec<Banner> = failed_reload(app, view).into_iter().collect();
    let mut add = |kind, title: String, text: &str| {
        banners.push(Banner {
            kind,
            title,
            since: None,
            text: text.to_owned(),
            to: "status".to_owned(),
        });
    };
    let mistakes = app.engine.flag_mistakes();
    if !mistakes.is_empty() {
        add("bad", "A flag has no effect.".to_owned(), &mistakes.join(". "));
    }
    if app.metrics.access_file_current.get() < 1.0 {
        let text = "Its last valid version stays in effect. The node's log names the mistake.";
        add("bad", "This node's access file is invalid.".to_owned(), text);
    }
    for limit in app.engine.limits().iter().filter(|limit| limit.usage.is_full) {
        add("bad", format!("{}: {limit}.", limit.kind.effect()), &limit.advice());
    }
    let facts = app.engine.cluster().facts();
    for member in &view.members {
        let name = called(view, &member.name);
        let taken_over = "The other nodes have taken over its notifications.";
        match member.state {
            MemberState::Dead => add("bad", format!("Peer {name} is down."), taken_over),
            MemberState::Unreachable => {
                add("bad", format!("Peer {name} does not answer."), taken_over);
            }
            MemberState::Live | MemberState::Left => {}
        }
        if member.state != MemberState::Live {
            continue;
        }
        let who = if view.status == ClusterStatus::Disabled {
            "This node".to_owned()
        } else {
            format!("Node {name}")
        };
        if !member.ready && !member.leaving {
            let text = "Its pages may lack some alerts and silences.";
            add("odd", format!("{who} is starting and sends no notifications yet."), text);
        }
        if !member.disk_ok {
            let text = "New alerts and silences are kept in memory and on its peers only.";
            add("bad", format!("{who} cannot write to its disk."), text);
        }
        if member.behind == Some(Behind::Config) {
            let text = "The other nodes send notifications first until it has the same one.";
            add("odd", format!("{who} runs a different configuration."), text);
        }
        let peer = facts.peers.iter().find(|peer| peer.name == member.name);
        let offset = clock_offset_ms(member, view, peer);
        if offset.abs() > SKEW_MAX_MS {
            let side = if offset > 0 { "ahead" } else { "behind" };
            let text = format!(
                "Times may be off by {}. Check its time service.",
                span_ms(offset.unsigned_abs())
            );
            add("odd", format!("{who}: clock is {side}."), &text);
        }
    }
    let expected = view.members.iter().filter(|member| member.state != MemberState::Left).count();
    if expected < view.known && view.status != ClusterStatus::Disabled {
        let title = match view.known - expected {
            1 => "One configured peer has not been reached yet.".to_owned(),
            more => format!("{more} configured peers have not been reached yet."),
        };
        add(
            "odd",
            title,
            "The status page lists the configured peers and those that are there; the log says why.",
        );
    }
    banners
}

fn failed_reload(app: &App, view: &View) -> Option<Banner> {
    let failed = app.engine.failed_reloads();
    let (first, others) = failed.first()?.1.split_first()?;
    let nodes: Vec<String> = failed.iter().map(|(node, _)| called(view, node)).collect();
    let place = if view.status == ClusterStatus::Disabled {
        String::new()
    } else {
        format!(" on {}", nodes.join(", "))
    };
    Some(Banner {
        kind: "bad",
        title: format!(
            "The configuration file could not be loaded{place}. The previous configuration stays in use."
        ),
        since: None,
        text: if others.is_empty() {
            first.clone()
        } else {
            format!("{first} (and {} more)", others.len())
        },
        to: "config".to_owned(),
    })
}

/// An integration whose last notification failed, in any group.
struct FailingIntegration {
    receiver: Box<str>,
    kind: &'static str,
    index: u32,
    failing: Failing,
}

fn failing(app: &App) -> Vec<FailingIntegration> {
    let recently = time::sub(app.engine.now(), FAILING_SHOWN);
    let mut found = Vec::new();
    for receiver in &app.engine.config().receivers {
        for one in &receiver.integrations {
            let latest = app.engine.history().latest(&receiver.name, one).unwrap_or_default();
            if let Some(failing) = latest.failing.filter(|failing| recently < failing.at) {
                let (receiver, index) =
                    (receiver.name.clone(), u32::try_from(one.index).unwrap_or(u32::MAX));
                found.push(FailingIntegration { receiver, kind: one.kind, index, failing });
            }
        }
    }
    found
}

fn all_failing(failing: &[FailingIntegration]) -> Banner {
    let mut names: Vec<&str> = failing.iter().map(|one| &*one.receiver).collect();
    names.dedup();
    Banner {
        kind: "bad",
        title: format!("Notifications to {} are failing.", names.join(", ")),
        since: failing.iter().map(|one| one.failing.since).min().map(When::moment),
        text: "The receivers are listed with their errors below the routes.".to_owned(),
        to: "routes#h-rec".to_owned(),
    }
}

impl FailingIntegration {
    fn banner(&self, app: &App) -> Banner {
        let Self { receiver, kind, index, failing } = self;
        let waiting = match self.waiting(app) {
            0 => String::new(),
            1 => "1 alert is not delivered. ".to_owned(),
            count => format!("{count} alerts are not delivered. "),
        };
        Banner {
            kind: "bad",
            title: format!(
                "Notifications to {receiver} ({}) are failing.",
                integration_name(kind, *index)
            ),
            since: Some(When::moment(failing.since)),
            text: format!("{waiting}Last error: {}.", cause(&failing.why).trim_end_matches('.')),
            to: format!("history{}", link::query([("receiver", &**receiver)])),
        }
    }

    /// The firing alerts that nothing mutes and that the integration has not been notified of.
    fn waiting(&self, app: &App) -> usize {
        let receiver = Regex::anchored(&quote_meta(&self.receiver)).ok();
        let alerts =
            AlertQuery { receiver, silenced: false, inhibited: false, ..AlertQuery::default() };
        let query = GroupQuery { alerts, muted: false };
        let mut waiting = hashbrown::HashSet::new();
        for group in app.engine.groups_unread(&query) {
            let logged = app.engine.log().get(&EntryKey::new(
                &group.key,
                &self.receiver,
                self.kind,
                self.index,
            ));
            let known: hashbrown::HashSet<u64> =
                logged.iter().flat_map(|logged| &logged.entry.firing).copied().collect();
            app.engine.each_wanted(&query.alerts, &group.alerts, |view| {
                waiting.extend(Some(view.alert.hash_xx()).filter(|hash| !known.contains(hash)));
            });
        }
        waiting.len()
    }
}

#[cfg(test)]
mod tests {
    use super::cause;

    #[test]
    fn a_cause_stands_without_its_request() {
        for (text, expected) in [
            ("channel \"#a\": post <redacted>: connection refused", "connection refused"),
            ("refused with 404: no such channel", "refused with 404: no such channel"),
            ("outcome unknown: post <redacted>: reset", "outcome unknown: reset"),
            ("", ""),
        ] {
            assert_eq!(cause(text), expected);
        }
    }
}
