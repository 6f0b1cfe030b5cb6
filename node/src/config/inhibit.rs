//! `inhibit_rules`: alerts that mute others.

use tocsin_core::inhibit::Rule;
use tocsin_service::yaml::Value;

use super::matchers;
use crate::block::Block;

const SOURCE: [&str; 3] = ["source_match", "source_match_re", "source_matchers"];
const TARGET: [&str; 3] = ["target_match", "target_match_re", "target_matchers"];

/// Reads a rule, none of whose keys is required.
pub(crate) fn read(block: &mut Block<'_>) -> Rule {
    let name = block.text("name", "");
    let source = matchers::read(block, SOURCE, &[]);
    let target = matchers::read(block, TARGET, &[]);
    let rule = Rule { name: name.into(), source, target, equal: equal(block) };
    warn_of_blanks(block, &rule);
    rule
}

fn warn_of_blanks(block: &Block<'_>, rule: &Rule) {
    match (rule.source.is_empty(), rule.target.is_empty()) {
        // Alerts that are on both sides do not inhibit each other.
        (true, true) => block.warn_if_blank(&[SOURCE, TARGET].concat(), "the rule mutes nothing"),
        (true, false) => block.warn_if_blank(&SOURCE, "alerts of every kind mute others"),
        (false, true) => block.warn_if_blank(&TARGET, "the rule mutes alerts of every kind"),
        (false, false) => {}
    }
    if rule.equal.is_empty() {
        block.warn_if_blank(&["equal"], "an alert of one host or cluster mutes those of all");
    }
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
