//! The order of alerts by severity.

use std::collections::BTreeMap;

use super::{Alert, AlertStatus};

/// The pages show `critical`, `error` and their synonyms as critical.
pub(crate) const CRITICAL_RANK_MAX: u8 = 1;

/// Rank of a value of the label `severity`: 0 is the most severe, 4 is unknown.
/// Source: common collections of alerting rules.
#[must_use]
pub fn severity_rank(word: &str) -> u8 {
    match word.to_ascii_lowercase().as_str() {
        "critical" | "crit" | "page" | "emergency" | "disaster" | "fatal" | "p1" | "sev1" => 0,
        "error" | "high" | "major" | "p2" | "sev2" => 1,
        "warning" | "warn" | "medium" | "minor" | "p3" | "sev3" => 2,
        "info" | "information" | "informational" | "notice" | "low" | "p4" | "sev4" => 3,
        _ => 4,
    }
}

/// Whether the most severe firing alert is a warning or only informs.
pub(crate) fn is_mild(alerts: &[Alert]) -> bool {
    let firing = alerts.iter().filter(|alert| alert.status == AlertStatus::Firing);
    matches!(firing.map(|alert| severity_rank(alert.labels.get("severity"))).min(), Some(2 | 3))
}

/// Firing alerts before resolved ones, each by severity. Equal alerts keep their order.
pub(crate) fn most_severe_first(alerts: &[Alert]) -> impl Iterator<Item = &Alert> {
    let mut ranks = BTreeMap::<_, Vec<_>>::new();
    for alert in alerts {
        let has_ended = alert.status != AlertStatus::Firing;
        let rank = severity_rank(alert.labels.get("severity"));
        ranks.entry((has_ended, rank)).or_default().push(alert);
    }

    ranks.into_values().flatten()
}
