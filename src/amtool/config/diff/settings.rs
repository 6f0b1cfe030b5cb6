//! Differences outside the routing tree. The result names keys, and never has their values.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::Serialize;
use tocsin_node::config::{Config, SchemaPlace};
use tocsin_service::secret::HIDDEN;
use tocsin_service::yaml::Value;

use super::side::Side;

/// What a configuration shows for secrets and for the values of variables.
const MASKS: [&str; 4] = [HIDDEN, "https://secret.invalid/", "secret.invalid:1", "999999999"];

#[derive(Serialize)]
pub(super) struct SettingChange {
    pub(super) section: &'static str,
    /// Of a receiver or a time interval.
    pub(super) name: Option<String>,
    /// `added`, `removed` or `changed`.
    pub(super) change: &'static str,
    pub(super) keys: Vec<String>,
}

impl SettingChange {
    /// The name of the time interval, if this change gives it other times.
    pub(super) fn redefined_interval(&self) -> Option<&str> {
        self.name.as_deref().filter(|_| self.section == "time_intervals" && !self.keys.is_empty())
    }
}

pub(super) fn between(before: &Side, after: &Side) -> Vec<SettingChange> {
    let mut changes = Vec::new();
    if inhibitions(&before.config) != inhibitions(&after.config) {
        let section = "inhibit_rules";
        changes.push(SettingChange { section, name: None, change: "changed", keys: Vec::new() });
    }

    for section in ["receivers", "time_intervals", "global", "tracing", "event_recorder"] {
        let old = blocks(&before.settings, section);
        let new = blocks(&after.settings, section);

        for name in BTreeSet::from_iter(old.keys().chain(new.keys())) {
            let (change, keys) = match (old.get(name), new.get(name)) {
                (None, _) => ("added", Vec::new()),
                (_, None) => ("removed", Vec::new()),
                (Some(old), Some(new)) => match changed_keys(old, new, "", SchemaPlace::Settings) {
                    keys if keys.is_empty() => continue,
                    keys => ("changed", keys),
                },
            };
            changes.push(SettingChange { section, name: name.map(str::to_owned), change, keys });
        }
    }
    changes
}

/// Neither the order nor the names of rules have an effect.
fn inhibitions(config: &Config) -> BTreeSet<(String, String, BTreeSet<&str>)> {
    let rules = config.inhibit.iter().map(|rule| {
        let equal = rule.equal.iter().map(|label| &**label).collect();
        (rule.source.to_string(), rule.target.to_string(), equal)
    });
    rules.collect()
}

/// The items of a section by name, or the section itself if it is no list.
fn blocks<'a>(root: &'a Value, section: &str) -> BTreeMap<Option<&'a str>, &'a Value> {
    let older_name = (section == "time_intervals").then_some("mute_time_intervals");
    let mut found = BTreeMap::new();

    for key in older_name.into_iter().chain([section]) {
        match get(root, key) {
            Value::Null => {}
            Value::List(items) => {
                found.extend(items.iter().map(|item| (text(get(item, "name")), item)));
            }
            block => found.extend([(None, block)]),
        }
    }
    found
}

fn changed_keys(old: &Value, new: &Value, path: &str, place: SchemaPlace) -> Vec<String> {
    match (old, new) {
        _ if old == new => Vec::new(),
        (Value::Map(old_entries), Value::Map(new_entries)) => {
            let keys = old_entries.iter().chain(new_entries).map(|(key, _)| key);
            let below = |key: &String| {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                changed_keys(get(old, key), get(new, key), &path, place.below(key))
            };
            BTreeSet::from_iter(keys).into_iter().flat_map(below).collect()
        }
        (Value::List(old), Value::List(new)) if old.len() == new.len() => {
            let below = |at| changed_keys(&old[at], &new[at], &format!("{path}[{at}]"), place);
            (0..old.len()).flat_map(below).collect()
        }
        _ if may_be_equal(old, new, place) => Vec::new(),
        _ => vec![path.to_owned()],
    }
}

fn may_be_equal(old: &Value, new: &Value, place: SchemaPlace) -> bool {
    let (Some(old), Some(new)) = (text(old), text(new)) else { return false };

    // A checkout is in another directory than the server's files.
    let is_same_file = Path::new(old).file_name() == Path::new(new).file_name();
    MASKS.contains(&old) || MASKS.contains(&new) || (place == SchemaPlace::Path && is_same_file)
}

fn get<'a>(mapping: &'a Value, key: &str) -> &'a Value {
    let Value::Map(entries) = mapping else { return &Value::Null };
    entries.iter().find(|(name, _)| name == key).map_or(&Value::Null, |(_, value)| value)
}

fn text(value: &Value) -> Option<&str> {
    match value {
        Value::Text(text) | Value::Plain(text) => Some(text),
        _ => None,
    }
}
