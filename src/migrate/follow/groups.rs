//! Compares receivers, grouping and mutes, as `/api/v2/alerts/groups` shows them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde::Deserialize;
use tocsin_core::heartbeat::LOST;
use tocsin_core::label::Labels;

use super::verdict::{Class, Difference};

/// Prometheus resends an alert after one or two minutes, so a new node lacks it until then.
const RESEND_WITHIN: Duration = Duration::from_secs(150);

#[derive(Deserialize)]
pub(super) struct Group {
    labels: BTreeMap<String, String>,
    receiver: Receiver,
    alerts: Vec<Alert>,
}

#[derive(Deserialize)]
pub(super) struct Receiver {
    pub(super) name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Alert {
    labels: BTreeMap<String, String>,
    ends_at: String,
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    silenced_by: Vec<String>,
    inhibited_by: Vec<String>,
}

/// What one side does with an alert.
#[derive(Debug, Default)]
pub(super) struct Handling {
    pub(super) labels: Labels,
    /// Each receiver with the names of the labels that it is grouped by.
    pub(super) groups: BTreeSet<(String, Vec<String>)>,
    pub(super) is_silenced: bool,
    pub(super) is_inhibited: bool,
    pub(super) is_expired: bool,
}

/// The alerts of one side, by their hashes in the notification log.
pub(super) type Alerts = BTreeMap<u64, Handling>;

pub(super) fn alerts(groups: Vec<Group>, now: Timestamp) -> Alerts {
    let mut all = Alerts::new();
    for group in groups {
        for Alert { labels, ends_at, status } in group.alerts {
            let labels = Labels::new(labels);
            let alert = all.entry(labels.hash_xx().0).or_default();
            let receiver = &group.receiver.name;

            alert.labels = labels;
            alert.groups.insert((receiver.clone(), group.labels.keys().cloned().collect()));
            alert.is_silenced = !status.silenced_by.is_empty();
            alert.is_inhibited = !status.inhibited_by.is_empty();
            alert.is_expired = ends_at.parse().is_ok_and(|end: Timestamp| end <= now);
        }
    }
    all
}

/// Each difference, and the time for which it may be due to timing.
pub(super) fn compare(old: &Alerts, new: &Alerts) -> Vec<(Difference, Duration)> {
    let mut found = Vec::new();
    let mut add = |class, text: &str, alert: &Handling, patience| {
        let alert = Some(alert.labels.to_string());
        found.push((Difference { class, text: text.to_owned(), alert }, patience));
    };

    // The side that lacks an alert may lack the source of an inhibition.
    let inhibition_patience =
        if old.keys().eq(new.keys()) { Duration::ZERO } else { RESEND_WITHIN };

    for (hash, theirs) in old {
        match new.get(hash) {
            Some(ours) => {
                for text in differences(theirs, ours) {
                    add(Class::Unexplained, &text, theirs, Duration::ZERO);
                }
                if let Some(text) = inhibition(theirs, ours) {
                    add(Class::Unexplained, &text, theirs, inhibition_patience);
                }
            }
            None => {
                add(Class::Unexplained, "only Alertmanager has the alert", theirs, RESEND_WITHIN);
            }
        }
    }

    for ours in new.iter().filter(|(hash, _)| !old.contains_key(hash)).map(|(_, alert)| alert) {
        if ours.is_expired {
            add(Class::Documented, "Tocsin holds an expiry", ours, Duration::ZERO);
        } else if ours.labels.get("alertname") == LOST {
            add(Class::Documented, "Tocsin reports a lost heartbeat", ours, Duration::ZERO);
        } else {
            add(Class::Unexplained, "only Tocsin has the alert", ours, RESEND_WITHIN);
        }
    }
    found
}

fn only(in_old: bool) -> &'static str {
    if in_old { "Alertmanager" } else { "Tocsin" }
}

fn differences(theirs: &Handling, ours: &Handling) -> Vec<String> {
    let mut texts = Vec::new();

    if theirs.groups != ours.groups {
        texts.push(format!(
            "Alertmanager routes to {}, Tocsin to {}",
            routes(theirs),
            routes(ours)
        ));
    }
    if theirs.is_silenced != ours.is_silenced {
        texts.push(format!("silenced only in {}", only(theirs.is_silenced)));
    }
    texts
}

/// Whether a silenced alert also counts as inhibited depends on Alertmanager's version.
fn inhibition(theirs: &Handling, ours: &Handling) -> Option<String> {
    let differs = theirs.is_inhibited != ours.is_inhibited;
    (differs && !theirs.is_silenced && !ours.is_silenced)
        .then(|| format!("inhibited only in {}", only(theirs.is_inhibited)))
}

fn routes(alert: &Handling) -> String {
    let each = alert
        .groups
        .iter()
        .map(|(receiver, names)| format!("{receiver} by [{}]", names.join(", ")));
    Vec::from_iter(each).join(" and ")
}
