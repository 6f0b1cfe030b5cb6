//! Differences outside the routing tree. The result names keys, and never has their values.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use serde::Serialize;
use tocsin_node::config::SchemaPlace;
use tocsin_service::yaml::{Value, is_placeholder};

use super::inhibitions;
use super::side::Side;

/// Built-in templates as older Alertmanagers show them, and as they are today.
const FORMER_DEFAULTS: &[(&str, &str)] = &[
    (
        r#"{{ if eq .Status "firing" }}danger{{ else }}good{{ end }}"#,
        r#"{{ template "slack.default.color" . }}"#,
    ),
    (
        r#"{{ template "pagerduty.default.description" .}}"#,
        r#"{{ template "pagerduty.default.description" . }}"#,
    ),
    (
        r#"{{ template "pagerduty.default.instances" .Alerts.Firing }}"#,
        "{{ .Alerts.Firing | toJson }}",
    ),
    (
        r#"{{ template "pagerduty.default.instances" .Alerts.Resolved }}"#,
        "{{ .Alerts.Resolved | toJson }}",
    ),
];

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
    if inhibitions::differ(&before.config, &after.config) {
        let section = "inhibit_rules";
        changes.push(SettingChange { section, name: None, change: "changed", keys: Vec::new() });
    }

    let comparison = Comparison { directories: &after.directories };
    for section in ["receivers", "time_intervals", "global", "tracing", "event_recorder"] {
        let old = blocks(&before.settings, section);
        let new = blocks(&after.settings, section);
        let completed = before.completed_settings.as_ref().map(|root| blocks(root, section));

        for name in BTreeSet::from_iter(old.keys().chain(new.keys())) {
            let completed = completed.as_ref().and_then(|blocks| blocks.get(name).copied());
            let (change, keys) = match (old.get(name), new.get(name)) {
                (None, _) => ("added", Vec::new()),
                (_, None) => ("removed", Vec::new()),
                (Some(old), Some(new)) => match comparison.of_block(old, completed, new) {
                    keys if keys.is_empty() => continue,
                    keys => ("changed", keys),
                },
            };
            changes.push(SettingChange { section, name: name.map(str::to_owned), change, keys });
        }
    }
    changes
}

/// The items of a section by name, or the section itself if it is no list.
fn blocks<'a>(root: &'a Value, section: &str) -> BTreeMap<Option<&'a str>, &'a Value> {
    let older_name = (section == "time_intervals").then_some("mute_time_intervals");
    let mut found = BTreeMap::new();

    for key in older_name.into_iter().chain([section]) {
        match root.get(key) {
            Value::Null => {}
            Value::List(items) => {
                found.extend(items.iter().map(|item| (item.get("name").text(), item)));
            }
            block => found.extend([(None, block)]),
        }
    }
    found
}

struct Comparison<'a> {
    /// Those of the changed files.
    directories: &'a BTreeSet<PathBuf>,
}

impl Comparison<'_> {
    /// A key that an Alertmanager omits is either empty or unknown to its version, so the key has
    /// changed only if it differs in both readings.
    fn of_block(&self, old: &Value, completed: Option<&Value>, new: &Value) -> Vec<String> {
        let compare = |old| self.changed_keys(old, new, "", SchemaPlace::Settings);
        let mut keys = compare(old);

        if let Some(others) = completed.map(compare) {
            keys.retain(|key| others.iter().any(|other| other.starts_with(key)));
        }
        keys
    }

    fn changed_keys(
        &self,
        old: &Value,
        new: &Value,
        path: &str,
        place: SchemaPlace,
    ) -> Vec<String> {
        match (old, new) {
            _ if old == new => Vec::new(),
            (Value::Map(old_entries), Value::Map(new_entries)) => {
                let keys = old_entries.iter().chain(new_entries).map(|(key, _)| key);
                let below = |key: &String| {
                    let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                    self.changed_keys(old.get(key), new.get(key), &path, place.below(key))
                };
                BTreeSet::from_iter(keys).into_iter().flat_map(below).collect()
            }
            (Value::List(old), Value::List(new)) if old.len() == new.len() => {
                let below =
                    |at| self.changed_keys(&old[at], &new[at], &format!("{path}[{at}]"), place);
                (0..old.len()).flat_map(below).collect()
            }
            _ if self.may_be_equal(old, new, place) => Vec::new(),
            _ => vec![path.to_owned()],
        }
    }

    fn may_be_equal(&self, old: &Value, new: &Value, place: SchemaPlace) -> bool {
        let (Some(old), Some(new)) = (old.text(), new.text()) else {
            return *old == Value::Null && new.text() == Some("");
        };

        is_placeholder(old)
            || is_placeholder(new)
            || FORMER_DEFAULTS.contains(&(old, new))
            || (place == SchemaPlace::Path && self.is_same_file(old.as_ref(), new.as_ref()))
    }

    /// A checkout is elsewhere than the server's files, so its own directory is not compared.
    fn is_same_file(&self, old: &Path, new: &Path) -> bool {
        let is_name = |part: &Component<'_>| matches!(part, Component::Normal(_));

        self.directories.iter().any(|directory| {
            let mut shared = directory.components().filter(is_name);
            let names = new.components().filter(is_name);
            let rest: PathBuf = names.skip_while(|name| shared.next() == Some(*name)).collect();

            rest.file_name().is_some() && old.ends_with(rest)
        })
    }
}
