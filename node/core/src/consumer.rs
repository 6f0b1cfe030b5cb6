//! Who an alert is charged to, and how much memory it is charged for.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::label::Lookup;
use crate::quota::Consumer;

/// An alert name with a set of label names. In practice this is one alerting rule.
#[derive(Clone, Copy)]
pub struct AlertConsumer<'a> {
    labels: &'a dyn Lookup,
    team: Option<&'a str>,
    id: u64,
}

/// The teams that have files. Each is a consumer of its own within a rule that all share.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LoadedTeams {
    /// The label that names an alert's team.
    pub label: String,
    /// Other values of the label do not count: a runaway label would fill the reserve.
    pub names: BTreeSet<String>,
}

impl<'a> AlertConsumer<'a> {
    /// The consumer of the alert with these labels.
    pub fn of(labels: &'a dyn Lookup) -> Self {
        let mut id = xxh3_64_with_seed(labels.get("alertname").as_bytes(), 0);
        labels.each(&mut |name, _| id = xxh3_64_with_seed(name.as_bytes(), id));
        Self { labels, team: None, id }
    }

    /// As [`AlertConsumer::of`], within the alert's team.
    pub fn among(teams: &LoadedTeams, labels: &'a dyn Lookup) -> Self {
        let rule = Self::of(labels);
        if teams.names.is_empty() {
            return rule;
        }

        let team = Some(labels.get(&teams.label)).filter(|team| teams.names.contains(*team));
        let id = team.map_or(rule.id, |team| xxh3_64_with_seed(team.as_bytes(), !rule.id));
        Self { labels, team, id }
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
        let team = self.team.map_or_default(|team| format!(" of team {team:.100}"));
        format!("{:.100}{{{:.200}}}{team}", self.labels.get("alertname"), names.join(","))
    }
}

/// The size of an alert's texts, from which its memory is estimated.
#[derive(Debug, Clone, Copy)]
pub struct AlertSize {
    pairs: usize,
    label_bytes: usize,
    /// Annotations and generator URL.
    text_bytes: usize,
}

/// An alert's place in one group.
#[derive(Debug, Clone, Copy)]
pub struct Membership {
    /// The alerts of the group, including this one.
    pub members: usize,
    /// The integrations of the group's receiver.
    pub integrations: usize,
}

impl AlertSize {
    /// Measures an alert.
    pub fn new<'a>(
        labels: impl Iterator<Item = (&'a str, &'a str)>,
        annotations: impl Iterator<Item = (&'a str, &'a str)>,
        generator_url: &str,
    ) -> Self {
        /// Further bytes count twice: they fill large buffers, which the allocator is slow to
        /// reuse.
        const USUAL_VALUE_BYTES: usize = 4 << 10;

        let mut pairs = 0;
        let mut bytes = |(name, value): (&str, &str)| {
            pairs += 1;
            name.len() + value.len() + value.len().saturating_sub(USUAL_VALUE_BYTES)
        };
        let label_bytes = labels.map(&mut bytes).sum();
        let text_bytes = annotations.map(&mut bytes).sum::<usize>() + generator_url.len();

        Self { pairs, label_bytes, text_bytes }
    }

    /// The alert's record in memory.
    #[must_use]
    pub fn stored_bytes(self) -> usize {
        192 + 8 * self.pairs + self.label_bytes + self.text_bytes
    }

    /// The alert's part of a message that is being rendered, which copies all texts several times.
    #[must_use]
    pub fn message_bytes(self) -> usize {
        1536 + 32 * self.pairs + 6 * self.label_bytes + 4 * self.text_bytes
    }

    /// What the alert adds to one group whose integrations are all failing. The memory for messages
    /// covers a message of `message_max_bytes`; members of a larger group bring their own.
    #[must_use]
    pub fn member_bytes(self, membership: Membership, message_max_bytes: usize) -> usize {
        let Membership { members, integrations } = membership;

        // The alert's history, and its rows in ledgers and notification log.
        let own = 192 + 32 * integrations;
        // Timer, key and flush; then ledger, log entry, attempts and delivery of each integration.
        // Each member bears a part, so the group stays charged while its members come and go.
        let group = 512 + 3 * self.label_bytes + integrations * (1536 + 2 * self.label_bytes);
        let is_oversized =
            integrations > 0 && members.saturating_mul(self.message_bytes()) > message_max_bytes;

        own + group / members.max(1) + if is_oversized { self.message_bytes() } else { 0 }
    }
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
