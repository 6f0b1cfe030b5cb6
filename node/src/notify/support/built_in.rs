//! Plain texts about a group that need no template, so that no template file can break them.

use std::collections::BTreeSet;

use crate::message::cut::{self, is_blank, one_line};
use crate::message::{
    ALREADY_RESOLVED, Alert, AlertStatus, Data, FALLBACK_ANNOTATION, most_severe_first,
};

/// Most alerts that a replacement body lists.
const LISTED_MAX: usize = 20;
/// For each part of a replacement: the headline, the error, an alert's labels, an annotation.
const PART_MAX_CHARS: usize = 300;

/// Status and names of the alerts in one line, without tags:
/// `[FIRING:3] DiskFull, HostDown [RESOLVED:1] Slow`.
pub(super) fn headline(data: &Data) -> String {
    let part = |status: AlertStatus| {
        let alerts = || data.with_status(status);
        let names = Vec::from_iter(names(alerts())).join(", ").replace(['<', '>'], " ");
        match alerts().count() {
            0 => String::new(),
            count => format!("[{}:{count}] {names}\n", status.as_str().to_uppercase()),
        }
    };
    one_line(&[AlertStatus::Firing, AlertStatus::Resolved].map(part).concat())
}

pub(super) fn names<'a>(alerts: impl Iterator<Item = &'a Alert>) -> BTreeSet<&'a str> {
    alerts.map(|alert| alert.labels.get("alertname")).filter(|name| !name.is_empty()).collect()
}

/// Replaces a title whose template failed.
pub(super) fn title(data: &Data, error: &str) -> String {
    introduction(data, error).join(" | ")
}

/// Replaces a body whose template failed.
pub(super) fn body(data: &Data, error: &str) -> String {
    let mut lines = introduction(data, error);
    if !data.acknowledge_url.is_empty() {
        lines.push(format!("I'm on it: {}", data.acknowledge_url));
    }
    if data.alerts.len() > LISTED_MAX {
        lines.push(left_out(LISTED_MAX, data.alerts.len()));
    }

    lines.extend(most_severe_first(&data.alerts).take(LISTED_MAX).map(list_item));
    lines.join("\n")
}

/// The notice of a truncated group. It needs no escaping in any markup.
pub(crate) fn left_out(kept: usize, total: usize) -> String {
    format!("{} of {total} alerts left out", total - kept)
}

/// A text as one line of bounded length.
pub(super) fn short_line(text: &str) -> String {
    cut::short_line(text, PART_MAX_CHARS)
}

fn introduction(data: &Data, error: &str) -> Vec<String> {
    let heading = short_line(&headline(data)) + data.catch_up_mark();
    let fallback = one_line(data.common_annotations.get(FALLBACK_ANNOTATION));
    [heading, fallback, error.to_owned()].into_iter().filter(|line| !line.is_empty()).collect()
}

fn list_item(alert: &Alert) -> String {
    let status = match alert.annotations.get(ALREADY_RESOLVED) {
        "" => alert.status.as_str(),
        note => note,
    };
    let item = short_line(&format!("- [{status}] {}", alert.labels));

    let texts = ["summary", "description", "message"].map(|name| alert.annotations.get(name));
    match texts.into_iter().find(|text| !is_blank(text)) {
        Some(text) => format!("{item}: {}", short_line(text)),
        None => item,
    }
}
