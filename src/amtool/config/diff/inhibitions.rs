//! The inhibition rules that only one configuration has. An edited rule is removed and added.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use tocsin_core::inhibit::Rule;
use tocsin_node::config::Config;

use super::alerts::KnownAlert;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct InhibitionChange {
    /// `added` or `removed`.
    pub(super) change: &'static str,
    /// May be empty.
    pub(super) name: String,
    #[serde(flatten)]
    pub(super) rule: Definition,
    /// The known alerts that match the target, whether or not a source fires.
    pub(super) known_targets: usize,
}

/// Neither the order nor the names of rules have an effect.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Definition {
    pub(super) source: String,
    pub(super) target: String,
    pub(super) equal: BTreeSet<String>,
}

pub(super) fn differ(before: &Config, after: &Config) -> bool {
    !rules(before).keys().eq(rules(after).keys())
}

/// Added rules come first, because they can take pages away.
pub(super) fn between(
    before: &Config,
    after: &Config,
    alerts: &[KnownAlert],
) -> Vec<InhibitionChange> {
    let before = rules(before);
    let after = rules(after);
    let mut changes = Vec::new();

    for (change, has, lacks) in [("added", &after, &before), ("removed", &before, &after)] {
        let own = has.iter().filter(|(definition, _)| !lacks.contains_key(definition));
        changes.extend(own.map(|(definition, rule)| InhibitionChange {
            change,
            name: rule.name.to_string(),
            rule: definition.clone(),
            known_targets: alerts.iter().filter(|alert| rule.target.matches(&alert.labels)).count(),
        }));
    }
    changes
}

fn rules(config: &Config) -> BTreeMap<Definition, &Rule> {
    let definition = |rule: &Rule| Definition {
        source: rule.source.to_string(),
        target: rule.target.to_string(),
        equal: rule.equal.iter().map(ToString::to_string).collect(),
    };
    config.inhibit.iter().map(|rule| (definition(rule), rule)).collect()
}
