//! Recognises a measured value in a label: each new value resolves one alert and starts another.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::label::Labels;
use tocsin_core::time::since;

/// A sender may stamp the new alert's start shortly before the old alert's end.
const OVERLAP_MAX: Duration = Duration::from_secs(1);
/// The new alert first waits for its rule's `for`.
const GAP_MAX: Duration = Duration::from_mins(15);
/// A single replacement may be a coincidence.
const REPLACEMENTS_MIN: usize = 2;

/// A period in which an alert fired.
pub(super) struct Episode {
    pub(super) labels: Labels,
    pub(super) start: Timestamp,
    pub(super) end: Timestamp,
}

/// A paragraph for each label that seems to hold a measured value.
pub(super) fn advice(episodes: &[Episode]) -> String {
    let paragraph = |name| {
        format!(
            "\nAlerts that differ only in the label {name} keep replacing each other. If the \
             label holds a measured value, such as {{{{ $value }}}}, those resolutions are false: \
             move the value to the rule's annotations.\n"
        )
    };
    measured_labels(episodes).into_iter().map(paragraph).collect()
}

fn measured_labels(episodes: &[Episode]) -> BTreeSet<&str> {
    let mut series: HashMap<_, Vec<&Episode>> = HashMap::new();
    for episode in episodes {
        for (name, _) in episode.labels.iter().filter(|(_, value)| has_number(value)) {
            let others: Labels = episode.labels.iter().filter(|(own, _)| *own != name).collect();
            series.entry((name, others.fingerprint())).or_default().push(episode);
        }
    }

    series
        .into_iter()
        .filter_map(|((name, _), episodes)| replace_each_other(episodes).then_some(name))
        .collect()
}

/// True for `81.5`, `2GiB` and `disk is 81% full`, but not for names and addresses.
fn has_number(value: &str) -> bool {
    value.split_whitespace().any(|word| {
        word.trim_end_matches(|letter: char| !letter.is_ascii_digit()).parse::<f64>().is_ok()
    })
}

fn replace_each_other(mut episodes: Vec<&Episode>) -> bool {
    episodes.sort_by_key(|episode| episode.start);

    let mut replacements = 0;
    let mut overlaps = 0;
    for (old, new) in episodes.iter().zip(&episodes[1..]) {
        if since(old.end, new.start) > OVERLAP_MAX {
            overlaps += 1;
        } else if old.labels != new.labels && since(new.start, old.end) <= GAP_MAX {
            replacements += 1;
        }
    }

    // After a restart of the sender, an old alert lasts until it expires.
    replacements >= REPLACEMENTS_MIN && replacements > 2 * overlaps
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each value fires for a minute, and starts `step_seconds` after the previous value.
    fn is_measured(values: &[&str], step_seconds: i64) -> bool {
        let episodes = Vec::from_iter((0..).zip(values).map(|(index, value)| Episode {
            labels: Labels::from([("alertname", "DiskFull"), ("level", *value), ("shard", "1")]),
            start: Timestamp::from_second(index * step_seconds).unwrap(),
            end: Timestamp::from_second(index * step_seconds + 60).unwrap(),
        }));

        let found = measured_labels(&episodes);
        assert!(!found.contains("shard"));
        found.contains("level")
    }

    #[test]
    fn numbers_that_replace_each_other_are_measured_values() {
        assert!(is_measured(&["81", "82", "81"], 60));
        assert!(is_measured(&["is 81.5% full", "is 82% full", "is 1e+02% full"], 360));
    }

    #[test]
    fn names_flapping_and_unrelated_alerts_are_not() {
        assert!(!is_measured(&["db-1", "db-2", "db-3"], 60));
        assert!(!is_measured(&["10.0.0.1", "10.0.0.2", "10.0.0.3"], 60));
        assert!(!is_measured(&["81", "81", "81"], 90));
        assert!(!is_measured(&["81", "82"], 60));
        assert!(!is_measured(&["500", "502", "503"], 10));
        assert!(!is_measured(&["500", "502", "503"], 3600));
    }
}
