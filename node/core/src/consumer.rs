//! Who an alert is charged to, and how much memory it is charged for.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::label::Lookup;
use crate::quota::Consumer;

/// An alert name with a set of label names. In practice this is one alerting rule.
#[derive(Clone, Copy)]
pub struct AlertConsumer<'a> {
    labels: &'a dyn Lookup,
    id: u64,
}

impl<'a> AlertConsumer<'a> {
    /// The consumer of the alert with these labels.
    pub fn of(labels: &'a dyn Lookup) -> Self {
        let mut id = xxh3_64_with_seed(labels.get("alertname").as_bytes(), 0);
        labels.each(&mut |name, _| id = xxh3_64_with_seed(name.as_bytes(), id));
        Self { labels, id }
    }
}

impl Consumer for AlertConsumer<'_> {
    fn id(&self) -> u64 {
        self.id
    }

    /// `DiskFull{instance,job}`
    fn name(&self) -> String {
        let mut names = Vec::new();
        self.labels
            .each(&mut |name, _| names.extend((name != "alertname").then(|| name.to_owned())));
        format!("{:.100}{{{:.200}}}", self.labels.get("alertname"), names.join(","))
    }
}

/// Estimated memory of an alert in a group of its own, with headroom. Messages copy all texts;
/// group keys, sort keys and the history also copy the labels.
pub fn alert_bytes<'a>(
    labels: impl Iterator<Item = (&'a str, &'a str)>,
    annotations: impl Iterator<Item = (&'a str, &'a str)>,
    generator_url: &str,
) -> usize {
    const ALERT_BYTES: usize = 1536;
    const PAIR_BYTES: usize = 32;
    const LABEL_COPIES: usize = 6;
    const TEXT_COPIES: usize = 4;
    /// Further bytes count twice: they fill large buffers, which the allocator is slow to reuse.
    const USUAL_VALUE_BYTES: usize = 4 << 10;

    let pair = |copies| {
        move |(name, value): (&str, &str)| {
            PAIR_BYTES
                + copies
                    * (name.len() + value.len() + value.len().saturating_sub(USUAL_VALUE_BYTES))
        }
    };
    let pairs = labels.map(pair(LABEL_COPIES)).chain(annotations.map(pair(TEXT_COPIES)));
    ALERT_BYTES + pairs.sum::<usize>() + TEXT_COPIES * generator_url.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::label::Labels;

    #[test]
    fn a_consumer_is_an_alert_name_with_label_names() {
        let id = |name, label| AlertConsumer::of(&Labels::from([("alertname", name), label])).id();

        assert_eq!(id("Down", ("job", "a")), id("Down", ("job", "b")));
        assert_ne!(id("Down", ("job", "a")), id("Down", ("pod", "a")));
        assert_ne!(id("Down", ("job", "a")), id("Slow", ("job", "a")));
    }
}
