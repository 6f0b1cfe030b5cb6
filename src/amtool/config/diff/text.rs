//! The report for people. Its length is bounded, whatever the alerts and routes are.

use std::collections::HashSet;

use tocsin_core::label::{Fingerprint, Labels};

use super::changes::{Change, Kind};
use super::inhibitions::InhibitionChange;
use super::report::{AlertPath, Effect, Report};
use super::settings::SettingChange;
use super::side::{Place, RouteView};

/// Changes of one kind, and items in one line.
const ITEMS_MAX: usize = 8;
const PATHS_MAX: usize = 3;
const LINE_MAX_CHARS: usize = 400;

pub(super) fn render(report: &Report<'_>) -> String {
    let mut lines = Vec::new();
    let mut printed = HashSet::new();

    for effects in report.changes.chunk_by(|one, next| one.change.kind == next.change.kind) {
        for effect in effects.iter().take(ITEMS_MAX) {
            lines.extend(effect_lines(effect, report, &mut printed));
        }
        lines.extend(omitted(effects.len(), ITEMS_MAX, "changes of this kind"));
    }

    lines.extend(report.inhibitions.iter().take(ITEMS_MAX).flat_map(inhibition_lines));
    lines.extend(omitted(report.inhibitions.len(), ITEMS_MAX, "inhibition rules"));

    if !report.settings.is_empty() {
        lines.push("Other changes, whose effect was not examined:".to_owned());
    }
    for settings in report.settings.chunk_by(|one, next| one.section == next.section) {
        lines.extend(settings.iter().take(ITEMS_MAX).map(setting));
        lines.extend(omitted(settings.len(), ITEMS_MAX, settings[0].section));
    }

    lines.extend(summary(report));
    lines.extend(report.limits.iter().cloned());
    lines.iter().map(|line| single_line(line) + "\n").collect()
}

/// `printed` has the first alert of each path that is already in the text.
fn effect_lines(
    Effect { change, paths }: &Effect<'_>,
    report: &Report<'_>,
    printed: &mut HashSet<Fingerprint>,
) -> Vec<String> {
    let mut lines = vec![heading(change)];
    if paths.is_empty() {
        lines.push("  No known alert is affected.".to_owned());
    }

    let id = |path: &AlertPath<'_>| path.alerts[0].labels.fingerprint();
    let (moved, paths): (Vec<_>, Vec<_>) = paths
        .iter()
        .partition(|path| change.kind == Kind::ReceiverGained && printed.contains(&id(path)));
    if !moved.is_empty() {
        let count: usize = moved.iter().map(|path| path.alerts.len()).sum();
        lines.push(format!("  {count} of the alerts above"));
    }

    for path in paths.iter().take(PATHS_MAX) {
        printed.insert(id(path));

        let before = list(path.before.iter().map(|view| receiver(view)));
        let after = list(path.after.iter().map(|view| receiver(view)));

        lines.push(format!("  {}", alerts(path, report)));
        lines.push(format!("    before: {before}      after: {after}"));
    }

    let others = paths.iter().skip(PATHS_MAX).map(|path| path.alerts.len()).sum();
    lines.extend(omitted(others, 0, "alerts on other routes"));
    lines
}

fn inhibition_lines(inhibition: &InhibitionChange) -> [String; 2] {
    let InhibitionChange { change, name, rule, known_targets } = inhibition;
    let name = if name.is_empty() { String::new() } else { format!(" {name}") };
    let equal = match list(rule.equal.iter().cloned()) {
        labels if labels.is_empty() => labels,
        labels => format!(" with the same {labels}"),
    };

    [
        format!(
            "Inhibition rule{name} {change}; its target matches {known_targets} of the known alerts"
        ),
        format!("  {} inhibits {}{equal}", rule.source, rule.target),
    ]
}

fn heading(Change { kind, receivers, details }: &Change) -> String {
    let receivers = list(receivers.iter().cloned());
    let changed = |what| format!("Changed {what} for {receivers}: {}", details.join("; "));

    match kind {
        Kind::NoIntegration => {
            format!("Nobody is notified any more; previously notified: {receivers}")
        }
        Kind::ReceiverLost => format!("No longer notified: {receivers}"),
        Kind::IntegrationLost => {
            format!("No longer notified: {receivers} by {}", details.join(", "))
        }
        Kind::ReceiverGained => format!("Newly notified: {receivers}"),
        Kind::TimeIntervals => changed("time intervals"),
        Kind::Grouping => changed("grouping"),
        Kind::Timers => changed("timers"),
        Kind::RouteLabels => changed("route labels"),
    }
}

fn alerts(AlertPath { alerts, .. }: &AlertPath<'_>, report: &Report<'_>) -> String {
    let labels = &alerts[0].labels;
    let is_relevant = |name| name != "alertname" && report.routing_labels.contains(name);
    let relevant: Labels = labels.iter().filter(|(name, _)| is_relevant(*name)).collect();

    let others = match alerts.len() - 1 {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let fired = match alerts.iter().map(|alert| u64::from(alert.fired)).sum() {
        0_u64 => String::new(),
        1 => "; fired once".to_owned(),
        count => format!("; fired {count} times"),
    };
    format!("{}{relevant}{others}{fired}", labels.get("alertname"))
}

fn receiver(view: &RouteView) -> String {
    let mut text = view.receiver.clone();

    if !view.has_integrations {
        text += " [no integration]";
    }
    if let Some(Place { file, line }) = &view.place {
        text += &format!(" ({file}:{line})");
    }
    text
}

fn setting(SettingChange { section, name, change, keys }: &SettingChange) -> String {
    let name = name.as_ref().map_or_default(|name| format!(" {name}"));

    match list(keys.iter().cloned()) {
        keys if keys.is_empty() => format!("  {section}:{name} {change}"),
        keys => format!("  {section}:{name} {change} in {keys}"),
    }
}

fn summary(report: &Report<'_>) -> Vec<String> {
    let Report { known_alerts, changed_alerts, routes, .. } = report;
    let counts = format!("{changed_alerts} of {known_alerts} known alerts");

    let mut lines = vec![match (report.different, report.tree_changed && *changed_alerts == 0) {
        (false, _) => format!("No differences. Routing changes for {counts}."),
        (true, true) => format!("The routes differ, but routing changes for {counts}."),
        (true, false) => format!("Routing changes for {counts}."),
    }];

    if !report.untested_routes.is_empty() {
        let places = places(&report.untested_routes);
        lines.push(format!("No known alert shows the effect of these changed routes: {places}."));
    }
    if !report.unreached_routes.is_empty() {
        let count = report.unreached_routes.len();
        let places = places(&report.unreached_routes);
        lines.push(format!("No known alert reaches {count} of {routes} routes: {places}."));
    }
    lines
}

/// Names a file once for its consecutive lines.
fn places(views: &[&RouteView]) -> String {
    let mut previous_file = None;

    list(views.iter().map(|view| match &view.place {
        Some(Place { file, line }) if previous_file.replace(file) == Some(file) => line.to_string(),
        Some(Place { file, line }) => format!("{file}:{line}"),
        None => format!("the former {}", view.key),
    }))
}

fn list(items: impl ExactSizeIterator<Item = String>) -> String {
    let others = items.len().saturating_sub(ITEMS_MAX);
    let text = Vec::from_iter(items.take(ITEMS_MAX)).join(", ");

    if others == 0 { text } else { format!("{text} and {others} more") }
}

fn omitted(count: usize, shown: usize, what: &str) -> Option<String> {
    (count > shown).then(|| format!("  ... and {} more {what}; see -o json", count - shown))
}

/// A name from an alert must not start a line of its own.
fn single_line(text: &str) -> String {
    let text = text.replace('\n', "\\n");

    match text.char_indices().nth(LINE_MAX_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}
