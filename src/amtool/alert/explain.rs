//! `amtool alert explain`: who has been notified of an alert, its routes, and what holds it back.
//!
//! A node states the delivery itself. For Alertmanager, the command derives what it
//! can from the configuration.

use std::fmt::Write as _;

use tocsin_core::label::Labels;
use tocsin_core::mute::{opens_soon, out_of_hours};
use tocsin_core::route::{GroupBy, Route, Routes};
use tocsin_core::silence::acknowledgement_reason;
use tocsin_core::time::{since, span};
use tocsin_node::config::Config;
use tocsin_node::shapes::{Alert, Group, Silence, Upcoming};
use tocsin_service::duration::format_duration;

use super::acknowledged::is_acknowledgement;
use super::attempts::AttemptsByGroup;
use super::deliveries::Deliveries;
use super::double::Doubles;
use super::index::indexed;
use super::missed_route::MissedRoutes;
use super::near_miss::near_misses;
use super::query::States;
use super::sources::Sources;
use super::timeline::Timelines;
use super::{measured_label, skipped_parent};
use crate::amtool::cli::AlertExplainFlags;
use crate::amtool::client::Client;
use crate::amtool::config::routes;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::{shown, with_alert_name};

/// Alerts that are compared with all other alerts, to find rules that nearly inhibit them.
const NEAR_MISSES_MAX: usize = 20;
/// About 8,000 alerts. Explaining more would not fit beside a node in a small container.
const ALERTS_MAX_BYTES: usize = 4 << 20;

/// Runs it.
pub(in crate::amtool) async fn run(
    flags: &AlertExplainFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let client = context.client().await?;
    let matchers = with_alert_name(flags.matchers.clone(), context);
    let config = routes::load(None, context).await?;
    let body =
        client.get_within("/alerts", &States::ALL.query(&matchers), ALERTS_MAX_BYTES).await?;
    let body = body.ok_or_else(|| {
        Failure::why("thousands of alerts match; add a matcher, such as one for the instance")
    })?;

    let mut alerts: Vec<Alert> = client.parse("/alerts", &body)?;
    alerts.sort_by_key(|alert| alert.starts_at.at());
    let timelines = Timelines::find(&client, &matchers).await?;
    let label_advice = measured_label::advice(&timelines.episodes());
    if alerts.is_empty() {
        let shown = Vec::from_iter(timelines.shown().map(|one| ("fingerprint", &*one.fingerprint)));
        if shown.is_empty() {
            return context.console.print(
                "no such alert: it has not arrived, was refused, or is resolved; `tocsin doctor` \
                 reports refused posts and reached limits\n",
            );
        }

        let ended = timelines.of_ended(&Deliveries::find(&client, &shown).await?, &config, context);
        let text = format!("no such alert is firing; in the last week there were:\n\n{ended}");
        return context.console.print(&(text + &label_advice));
    }
    let filters: Vec<(&str, &str)> =
        matchers.iter().map(|text| ("filter", text.as_str())).collect();
    let groups: Vec<Group> = client.read("/alerts/groups", &filters).await?;
    let sources = Sources::find(&client, &config.inhibit, &alerts, NEAR_MISSES_MAX).await?;
    let labels = |alert: &Alert| alert.labels.iter().collect::<Labels>();
    let attempts = AttemptsByGroup::ask(&client, &group_labels(&alerts, &config.routes)).await?;
    let upcoming: Vec<Upcoming> =
        client.find("/alerts/upcoming", &filters).await?.unwrap_or_default();
    let deliveries = Deliveries::find(&client, &filters).await?;
    let doubles = Doubles::find(&client, &alerts).await?;

    let members = groups.iter().flat_map(|group| {
        group.alerts.iter().map(move |member| (&*member.fingerprint, (group, member)))
    });
    let members = indexed(members);
    let upcoming = indexed(upcoming.iter().map(|one| (&*one.fingerprint, one)));
    let mut missed_routes = MissedRoutes::new(&config.routes);

    let mut text = String::new();
    for (place, alert) in alerts.iter().enumerate() {
        if !text.is_empty() {
            text.push('\n');
        }
        text.push_str(&head(alert, &deliveries, context));
        text.push_str(&paths(alert, &config, (&deliveries, &attempts, &timelines), context));
        text.push_str(&skipped_parent::lines(&config, &labels(alert)));
        text.push_str(&held(members.get(&*alert.fingerprint).map_or(&[], Vec::as_slice)));
        text.push_str(&hindrances(alert, &sources, &client, context).await);
        if place < NEAR_MISSES_MAX {
            text.extend(doubles.line(&labels(alert)));

            let annotations = alert.annotations.iter().collect();
            text.push_str(&missed_routes.lines(&labels(alert), &annotations));
        }
        if alert.status.inhibited_by.is_empty() && place < NEAR_MISSES_MAX {
            let misses = near_misses(&config.inhibit, &labels(alert), &sources);
            text.extend(misses.iter().map(|line| format!("  {line}\n")));
        }
        for one in upcoming.get(&*alert.fingerprint).into_iter().flatten() {
            let wait = span(since(one.at.at(), context.now()));
            let receiver = &one.receiver;
            // A String takes everything.
            let _ =
                writeln!(text, "  notifies {receiver} in {wait} unless somebody acknowledges it");
        }
    }
    let ended = timelines.count_others(&alerts);
    if ended != 0 {
        // A String takes everything.
        let _ = writeln!(
            text,
            "\n{ended} more with these labels no longer fire; to see one of them, add matchers"
        );
    }
    text.push_str(&label_advice);
    if !attempts.is_known() {
        text.push_str("\nThis server keeps no history of its notifications; Tocsin's nodes do.\n");
    }
    context.console.print(&text)
}

/// The labels of all groups to which the alerts belong.
fn group_labels(alerts: &[Alert], routes: &Routes) -> Vec<Labels> {
    let mut all = Vec::new();
    for alert in alerts {
        let labels: Labels = alert.labels.iter().collect();
        let routes = routes.matching(&labels).into_iter().filter_map(|index| routes.get(index));
        all.extend(routes.map(|route| route.group_labels(&labels)));
    }
    all
}

fn head(alert: &Alert, deliveries: &Deliveries, context: &Context<'_>) -> String {
    format!(
        "{}\n{}  {}, firing since {}; resolved at {} unless it is sent again\n",
        shown(&alert.labels),
        deliveries.answer(&alert.fingerprint).unwrap_or_default(),
        alert.status.state,
        context.date(&alert.starts_at),
        context.date(&alert.ends_at)
    )
}

/// The receivers that the alert reaches by the configuration, what was sent to them, and what happened meanwhile.
fn paths(
    alert: &Alert,
    config: &Config,
    (deliveries, attempts, timelines): (&Deliveries, &AttemptsByGroup, &Timelines),
    context: &Context<'_>,
) -> String {
    let labels: Labels = alert.labels.iter().collect();
    let routes = &config.routes;
    let mut text = String::new();
    for route in routes.matching(&labels).into_iter().filter_map(|index| routes.get(index)) {
        let by = match &route.group_by {
            GroupBy::All => "all labels".to_owned(),
            GroupBy::Names(names) if names.is_empty() => "nothing".to_owned(),
            GroupBy::Names(names) => names.join(", "),
        };
        let _ = writeln!(
            text,
            "  goes to receiver {} by route {}\n    grouped by {by}; first notification after {}, changes every {}, repeated every {}",
            route.receiver,
            route.key,
            format_duration(route.group_wait),
            format_duration(route.group_interval),
            format_duration(route.repeat_interval),
        ); // A String takes everything.
        text.push_str(&hours(route));

        let group_key = route.group_key(&route.group_labels(&labels));
        let stated = deliveries.lines(&alert.fingerprint, &group_key, &route.receiver);
        text.push_str(&stated.unwrap_or_else(|| derived_state(route, config, context)));
        if has_no_integrations(route, config) {
            continue;
        }

        text.push_str(&attempts.lines(&group_key, &route.receiver, context));
        let happened = timelines.lines(alert, (&group_key, &route.receiver), context);
        if !happened.is_empty() {
            text.push_str("  what happened to this alert:\n");
            text.push_str(&happened);
        }
    }
    text
}

/// The time intervals of a route.
fn hours(route: &Route) -> String {
    let all = [("during", &route.mute), ("outside", &route.active)];
    let given = all.into_iter().filter(|(_, names)| !names.is_empty());

    given
        .map(|(word, names)| format!("    the route is muted {word} {}\n", names.join(", ")))
        .collect()
}

fn has_no_integrations(route: &Route, config: &Config) -> bool {
    config.receivers.iter().any(|one| *one.name == *route.receiver && one.integrations.is_empty())
}

/// What the configuration says about a route, for servers that state no deliveries.
fn derived_state(route: &Route, config: &Config, context: &Context<'_>) -> String {
    if has_no_integrations(route, config) {
        return "    this receiver has no integrations: it notifies nobody\n".to_owned();
    }
    let Some(closed) = out_of_hours(route, &config.intervals, context.now()) else {
        return String::new();
    };

    match opens_soon(route, &config.intervals, context.now()) {
        Some(at) => {
            format!("    muted now, {closed}; notifies from {}\n", context.date(&at.into()))
        }
        None => format!("    muted now, {closed}, for more than a week\n"),
    }
}

/// The groups that hold an alert now, each with its copy of the alert.
fn held(groups: &[(&Group, &Alert)]) -> String {
    let mut text = String::new();
    for (group, member) in groups {
        let _ = writeln!(
            text,
            "  in group {{{}}} of receiver {}, matching alerts in it: {}",
            shown(&group.labels),
            group.receiver.name,
            group.alerts.len()
        );
        for interval in &member.status.muted_by {
            let _ = writeln!(text, "    muted by time interval {interval}");
        }
    }
    text
}

/// Silences and inhibiting alerts.
async fn hindrances(
    alert: &Alert,
    sources: &Sources,
    client: &Client,
    context: &Context<'_>,
) -> String {
    let mut text = String::new();
    for id in &alert.status.silenced_by {
        let silence = client.read::<Silence>(&format!("/silence/{id}"), &[]).await;
        let _ = match silence {
            Ok(Silence { terms, .. }) if is_acknowledgement(&terms) => {
                let why = match acknowledgement_reason(&terms.comment) {
                    "" => String::new(),
                    why => format!(": {why}"),
                };
                let (by, until) = (&terms.created_by, context.date(&terms.ends_at));
                writeln!(text, "  acknowledged by {by} until {until}{why} (silence {id})")
            }
            Ok(silence) => writeln!(
                text,
                "  silenced until {} by {}: {} (silence {id})",
                context.date(&silence.terms.ends_at),
                silence.terms.created_by,
                silence.terms.comment
            ),
            Err(_) => writeln!(text, "  silenced (silence {id})"),
        };
    }
    for fingerprint in &alert.status.inhibited_by {
        let source = sources.alerts.get(fingerprint).map_or_else(
            || "among too many to read".to_owned(),
            |labels| shown(&tocsin_node::shapes::pairs(labels)),
        );
        let _ = writeln!(text, "  inhibited by alert {source} ({fingerprint})");
    }
    if text.is_empty() && alert.status.state == "active" {
        text.push_str("  neither silenced nor inhibited\n");
    }
    text
}
