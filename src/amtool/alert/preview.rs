//! `amtool alert preview`: the texts that receivers would get for a server's alerts, by the
//! server's configuration or by local files.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use tocsin_core::label::Labels;
use tocsin_core::matcher::Matchers;
use tocsin_core::route::{Route, Routes};
use tocsin_go::regex::Regex;
use tocsin_node::config::preview::{ALERTS_MAX, GROUPS_MAX, NotificationPreview};
use tocsin_node::message::{self, AlertStatus};
use tocsin_node::notify::NotifierEnv;
use tocsin_node::shapes::Alert;
use tocsin_service::clock::SystemClock;

use super::query::States;
use crate::amtool::cli::{AlertPreviewFlags, Output};
use crate::amtool::config::routes;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::go_json;
use crate::amtool::fields::{matchers, shown, with_alert_name};

const PATH: &str = "/alerts/preview";

/// Prints the preview.
pub(in crate::amtool) async fn run(
    flags: &AlertPreviewFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let client = context.client().await?;
    let words = with_alert_name(flags.matchers.clone(), context);
    let preview = if let Some(file) = &flags.file {
        let alerts = client.read("/alerts", &States::ALL.query(&[])).await?;
        render(file, alerts, &matchers(&words, context)?, flags, context)?
    } else {
        let mut query = Vec::from_iter(words.iter().map(|word| ("filter", word.as_str())));
        query.extend(flags.receiver.as_deref().map(|receiver| ("receiver", receiver)));
        client.parse(PATH, &client.own(http::Method::GET, PATH, &query).await?)?
    };
    if preview.groups.is_empty() {
        return Err("no firing alert matches".into());
    }

    context.console.print(&match context.output() {
        Output::Json => go_json(&preview).map_err(Failure::why)?,
        _ => text(&preview),
    })?;

    let integrations = preview.groups.iter().flat_map(|group| &group.integrations);
    if integrations.flat_map(|one| &one.fields).any(|field| field.warning.is_some()) {
        return Err("some templates cannot be rendered as configured".into());
    }
    Ok(())
}

fn render(
    file: &Path,
    mut alerts: Vec<Alert>,
    wanted: &Matchers,
    flags: &AlertPreviewFlags,
    context: &Context<'_>,
) -> Result<NotificationPreview, Failure> {
    let config = routes::load_file(file, context)?;
    let templates = config.load_templates().map_err(Failure::why)?;
    let url =
        flags.external_url.as_deref().unwrap_or("http://localhost:9093").trim_end_matches('/');
    let mut parts =
        NotifierEnv::new(Arc::new(templates), Arc::new(SystemClock), url.into(), Arc::default());
    parts.has_pages = flags.external_url.is_some();
    parts.style = flags.style;

    // The order of notifications: by job and instance, missing ones last, then by all labels.
    alerts.sort_by_cached_key(|Alert { labels, .. }| {
        let rank =
            ["job", "instance"].map(|name| (!labels.contains_key(name), labels.get(name).cloned()));
        (rank, labels.len(), labels.clone())
    });
    let mut groups = grouped(&alerts, wanted, &config.routes);
    if let Some(receiver) = &flags.receiver {
        let receiver = Regex::anchored(receiver).map_err(Failure::why)?;
        groups.retain(|group| receiver.is_match(&group.route.receiver));
    }

    let render = |group: &LocalGroup<'_>| {
        let alerts = group.alerts.iter().take(ALERTS_MAX).map(|alert| template_data(alert));
        config.preview(&parts, group.route, &group.labels, alerts.collect())
    };
    Ok(NotificationPreview {
        groups: groups.iter().take(GROUPS_MAX).map(render).collect(),
        omitted_groups: groups.len().saturating_sub(GROUPS_MAX),
    })
}

struct LocalGroup<'a> {
    route: &'a Route,
    labels: Labels,
    alerts: Vec<&'a Alert>,
    is_wanted: bool,
}

/// The groups of the wanted alerts, with the other members that are not silenced or inhibited.
fn grouped<'a>(alerts: &'a [Alert], wanted: &Matchers, routes: &'a Routes) -> Vec<LocalGroup<'a>> {
    let mut groups = BTreeMap::new();
    for alert in alerts {
        let labels: Labels = alert.labels.iter().collect();
        let is_wanted = wanted.iter().all(|matcher| matcher.filters(&labels));
        let is_muted =
            !alert.status.silenced_by.is_empty() || !alert.status.inhibited_by.is_empty();
        if is_muted && !is_wanted {
            continue;
        }

        for route in routes.matching(&labels).into_iter().filter_map(|index| routes.get(index)) {
            let labels = route.group_labels(&labels);
            let key = (labels.to_string(), &route.receiver, &route.id);
            let group = groups.entry(key).or_insert(LocalGroup {
                route,
                labels,
                alerts: Vec::new(),
                is_wanted,
            });
            group.alerts.push(alert);
            group.is_wanted |= is_wanted;
        }
    }
    groups.into_values().filter(|group| group.is_wanted).collect()
}

fn template_data(alert: &Alert) -> message::Alert {
    message::Alert {
        status: AlertStatus::Firing,
        labels: alert.labels.clone().into_iter().collect(),
        annotations: alert.annotations.clone().into_iter().collect(),
        starts_at: alert.starts_at.told(),
        ends_at: None,
        generator_url: alert.generator_url.clone(),
        fingerprint: alert.fingerprint.clone(),
    }
}

fn text(preview: &NotificationPreview) -> String {
    let mut lines = Vec::new();
    for group in &preview.groups {
        let labels = shown(&group.labels);
        lines.push(format!(
            "receiver {}, group {{{labels}}}, alerts: {}",
            group.receiver, group.alerts
        ));

        for integration in &group.integrations {
            let note = if integration.fields.is_empty() { ": no text fields" } else { "" };
            lines.push(format!("  {}{note}", integration.name));
            for field in &integration.fields {
                lines.extend(field.warning.iter().map(|text| format!("    warning: {text}")));
                lines.push(format!("    {}:", field.name));
                lines.extend(field.text.lines().map(|line| format!("      {line}")));
            }
        }
    }
    if preview.omitted_groups > 0 {
        lines.push(format!(
            "and {} more groups; add matchers to narrow the list",
            preview.omitted_groups
        ));
    }

    lines.into_iter().map(|line| line + "\n").collect()
}
