//! The order of alerts by severity.

use std::collections::BTreeMap;

use super::{Alert, AlertStatus};

/// The pages show `critical`, `error` and their synonyms as critical.
pub(crate) const CRITICAL_RANK_MAX: u8 = 1;
pub(crate) const WARNING_RANK: u8 = 2;
/// An unknown word may mean anything, so it must not sink below what only informs.
pub(crate) const UNKNOWN_RANK: u8 = 3;
pub(crate) const INFO_RANK: u8 = 4;

/// Rank of a value of the label `severity`: 0 is the most severe, and `none` is last.
/// Source: common collections of alerting rules.
#[must_use]
pub fn severity_rank(word: &str) -> u8 {
    match word.to_ascii_lowercase().as_str() {
        "critical" | "crit" | "page" | "emergency" | "disaster" | "fatal" | "p1" | "sev1" => 0,
        "error" | "high" | "major" | "p2" | "sev2" => 1,
        "warning" | "warn" | "medium" | "minor" | "p3" | "sev3" => WARNING_RANK,
        "info" | "information" | "informational" | "notice" | "low" | "p4" | "sev4" => INFO_RANK,
        "none" => INFO_RANK + 1,
        _ => UNKNOWN_RANK,
    }
}

/// Whether the most severe firing alert is a warning or less. An unknown severity is not mild.
pub(crate) fn is_mild(alerts: &[Alert]) -> bool {
    let firing = alerts.iter().filter(|alert| alert.status == AlertStatus::Firing);
    let ranks = firing.map(|alert| severity_rank(alert.labels.get("severity")));

    ranks.min().is_some_and(|rank| rank >= WARNING_RANK && rank != UNKNOWN_RANK)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_severity_ranks_above_info_and_none_is_last() {
        let ranks = ["critical", "error", "warning", "ticket", "info", "none"].map(severity_rank);

        assert!(ranks.is_sorted_by(|one, next| one < next), "{ranks:?}");
    }
}
