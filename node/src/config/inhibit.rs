//! `inhibit_rules`: alerts that mute others.

use tocsin_core::inhibit::Rule;
use tocsin_core::matcher::{Matcher, Matchers};
use tocsin_service::yaml::Value;

use super::matchers;
use crate::config_reader::Block;

const SOURCE: [&str; 3] = ["source_match", "source_match_re", "source_matchers"];
const TARGET: [&str; 3] = ["target_match", "target_match_re", "target_matchers"];

/// Reads a rule, none of whose keys is required.
pub(crate) fn read(block: &mut Block<'_>) -> Rule {
    read_within(block, &[])
}

/// Reads a rule both of whose sides also get the matchers `scope`.
pub(super) fn read_within(block: &mut Block<'_>, scope: &[Matcher]) -> Rule {
    let name = block.text("name", "");
    let source = matchers::read(block, SOURCE, scope);
    let target = matchers::read(block, TARGET, scope);
    let rule = Rule { name: name.into(), source, target, equal: equal(block) };
    warn_of_gaps(block, &rule);
    rule
}

fn warn_of_gaps(block: &Block<'_>, rule: &Rule) {
    match (rule.source.is_empty(), rule.target.is_empty()) {
        // Alerts that are on both sides do not inhibit each other.
        (true, true) => warn_of_side(block, "source", &SOURCE, "the rule mutes nothing"),
        (true, false) if is_meant_for_all(&rule.target) => {}
        (true, false) => warn_of_side(
            block,
            "source",
            &SOURCE,
            "any alert can act as the source of this inhibition",
        ),
        (false, true) => {
            warn_of_side(block, "target", &TARGET, "the rule can mute any alert");
        }
        (false, false) => {}
    }

    if rule.equal.is_empty() {
        block.warn_if_blank(
            &["equal"],
            "an alert from one host or cluster mutes alerts from all the others too",
        );
    }
}

/// An explicitly empty list is taken as meant.
fn warn_of_side(block: &Block<'_>, side: &str, keys: &[&'static str], effect: &str) {
    let fields = Vec::from_iter(keys.iter().filter_map(|key| block.field(key)));
    let if_meant = format!("write `{side}_matchers: []` if that is intended");

    if let Some(blank) = fields.iter().find(|field| field.is_blank()) {
        blank.warn_with_hint(format!("the value is empty, so {effect}"), if_meant);
    } else if fields.is_empty() {
        block.section().warn_with_hint(
            format!("{side} matchers are missing, so {effect}"),
            format!("look for an extra dash that splits the rule, or {if_meant}"),
        );
    }
}

/// The Helm chart of kube-prometheus has such a rule, because that alert must never notify.
fn is_meant_for_all(target: &Matchers) -> bool {
    target.0 == [Matcher::equal("alertname", "InfoInhibitor")]
}

fn equal(block: &mut Block<'_>) -> Vec<Box<str>> {
    let mut names: Vec<Box<str>> = Vec::new();
    for field in block.section().list("equal") {
        let Some(name) = field.text() else { continue };
        if !block.rules.mode.names().allows(&name) {
            field.mistake(format!("invalid label name {name:?}"));
        }
        names.push(name.into());
    }
    if !names.is_empty() {
        let shown = names.iter().map(|name| Value::from(&**name)).collect();
        block.show("equal", Value::List(shown));
    }
    names
}
