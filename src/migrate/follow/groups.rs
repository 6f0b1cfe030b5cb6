//! Compares receivers, grouping and mutes, as `/api/v2/alerts/groups` shows them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::heartbeat::LOST;
use tocsin_core::label::Labels;
use tocsin_core::mute::out_of_hours;
use tocsin_core::time;
use tocsin_node::config::Config;
use tocsin_node::shapes::{Alert, Group};

use super::verdict::{Class, Difference};

/// Prometheus resends an alert after one or two minutes, so a new node lacks it until then.
const RESEND_WITHIN_MIN: Duration = Duration::from_secs(150);

/// What one side does with an alert.
#[derive(Debug, Default)]
pub(super) struct Handling {
    pub(super) labels: Labels,
    /// Each receiver with the names of the labels that it is grouped by.
    pub(super) groups: BTreeSet<(String, Vec<String>)>,
    pub(super) is_silenced: bool,
    pub(super) is_inhibited: bool,
    /// The fingerprints of the inhibiting alerts.
    pub(super) inhibitors: Vec<String>,
    /// A time interval mutes one of its routes.
    pub(super) is_out_of_hours: bool,
    pub(super) is_expired: bool,
    pub(super) ends_at: Timestamp,
    /// From its last post to its end.
    pub(super) life: Duration,
}

impl Handling {
    /// Whether the node has the alert without any post that Alertmanager should have too.
    pub(super) fn is_own(&self) -> bool {
        self.is_expired || self.labels.get("alertname") == LOST
    }

    pub(super) fn posted_at(&self) -> Timestamp {
        time::sub(self.ends_at, self.life)
    }

    /// Prometheus gives an alert four times its interval of resends to live, and may be one
    /// evaluation late.
    fn resend_within(&self) -> Duration {
        (self.life / 2 + Duration::from_secs(30)).max(RESEND_WITHIN_MIN)
    }
}

/// The alerts of one side, by their hashes in the notification log.
pub(super) type Alerts = BTreeMap<u64, Handling>;

pub(super) fn alerts(groups: Vec<Group>, config: Option<&Config>, now: Timestamp) -> Alerts {
    let mut all = Alerts::new();
    for group in groups {
        for Alert { labels, ends_at, updated_at, status, .. } in group.alerts {
            let labels = Labels::new(labels);
            let alert = all.entry(labels.hash_xx().0).or_default();
            let receiver = &group.receiver.name;

            alert.labels = labels;
            alert.groups.insert((receiver.clone(), group.labels.keys().cloned().collect()));
            alert.is_silenced = !status.silenced_by.is_empty();
            alert.is_inhibited = !status.inhibited_by.is_empty();
            alert.inhibitors = status.inhibited_by;
            alert.ends_at = ends_at.at();
            alert.is_expired = alert.ends_at <= now;
            alert.life = time::since(alert.ends_at, updated_at.unwrap_or(ends_at).at());
        }
    }

    // Only recent Alertmanagers report such mutes, and only after a flush.
    if let Some(Config { routes, intervals, .. }) = config {
        for alert in all.values_mut() {
            let mut own =
                routes.matching(&alert.labels).into_iter().filter_map(|one| routes.get(one));
            alert.is_out_of_hours = own.any(|route| out_of_hours(route, intervals, now).is_some());
        }
    }
    all
}

/// Each difference, and the time within which a resend may end it.
pub(super) fn compare(old: &Alerts, new: &Alerts) -> Vec<(Difference, Duration)> {
    let mut found = Vec::new();
    let mut add = |class, text: &str, alert: &Handling, patience: Option<Duration>| {
        let alert = Some(alert.labels.to_string());
        let depends_on_posts = patience.is_some();
        let difference = Difference { class, text: text.to_owned(), alert, depends_on_posts };
        found.push((difference, patience.unwrap_or_default()));
    };

    // The side that lacks an alert may lack the source of an inhibition.
    let is_lacking = |(hash, _): &(&u64, _)| !old.contains_key(hash) || !new.contains_key(hash);
    let lacking = old.iter().chain(new).filter(is_lacking);
    let lacking = BTreeMap::from_iter(
        lacking.map(|(_, alert)| (alert.labels.fingerprint().to_string(), alert.resend_within())),
    );

    for (hash, theirs) in old {
        match new.get(hash) {
            Some(ours) => {
                for text in differences(theirs, ours) {
                    add(Class::Unexplained, &text, theirs, None);
                }
                if let Some(text) = inhibition(theirs, ours) {
                    let inhibitors = theirs.inhibitors.iter().chain(&ours.inhibitors);
                    let patience = inhibitors.filter_map(|one| lacking.get(one)).max();
                    add(Class::Unexplained, &text, theirs, patience.copied());
                }
            }
            None => {
                add(
                    Class::Unexplained,
                    "only Alertmanager has the alert",
                    theirs,
                    Some(theirs.resend_within()),
                );
            }
        }
    }

    for ours in new.iter().filter(|(hash, _)| !old.contains_key(hash)).map(|(_, alert)| alert) {
        if ours.is_expired {
            add(
                Class::Documented,
                "Tocsin is holding back the resolution of an expired alert",
                ours,
                None,
            );
        } else if ours.labels.get("alertname") == LOST {
            add(Class::Documented, "Tocsin reports a lost heartbeat", ours, None);
        } else {
            add(Class::Unexplained, "only Tocsin has the alert", ours, Some(ours.resend_within()));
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
