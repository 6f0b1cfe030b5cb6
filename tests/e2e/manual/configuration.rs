//! The reference of alertmanager.yml has the keys that each block accepts, and their defaults.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tocsin_node::config::{self, Config};
use tocsin_node::notify::KINDS;
use tocsin_node::options::Features;
use tocsin_service::duration::format_duration;
use tocsin_service::yaml::{self, Kind, Node};

use super::page;
use super::reference::{Names, assert_same, literal, quoted_words, rows, spans};

/// Values by paths such as `receivers[].slack_configs[].title`.
type Values = BTreeMap<String, String>;

/// A documented key.
struct Key {
    path: String,
    kind: String,
    default: String,
}

#[test]
fn reference_has_the_keys_of_every_block() {
    let mut candidates =
        quoted_words(&["node/src/config_reader", "node/src/config", "node/src/notify"]);
    candidates.retain(|word| !word.contains(|c: char| c.is_uppercase() || c == '.'));
    candidates.extend(KINDS.iter().map(|kind| format!("{kind}_configs")));

    let mut blocks: BTreeMap<String, Names> = BTreeMap::new();
    for Key { path, kind, .. } in documented_keys() {
        let (block, name) = path.rsplit_once('.').unwrap_or(("", &path));
        blocks.entry(block.to_owned()).or_default().insert(name.to_owned());

        // A nested block is compared even if none of its keys has a row.
        let nested = match kind.as_str() {
            "block" => path,
            "list of blocks" | "list of integrations" => format!("{path}[]"),
            _ => continue,
        };
        blocks.entry(nested).or_default();
    }

    for (block, documented) in blocks {
        assert_same(&block, &documented, &accepted_keys(&block, &candidates));
    }
}

#[test]
fn reference_has_the_defaults_that_a_node_uses() {
    let text = include_str!("defaults.yml");
    let given = values(text);
    let config = config::check(text, "", Features::default()).unwrap();
    let mut actual = values(&config.original);
    actual.extend(unshown_defaults(&config));

    for key in documented_keys().iter().filter(|key| !given.contains_key(&key.path)) {
        let found = actual.get(&key.path).cloned();
        let documented = match literal(&key.default) {
            // The shown configuration omits most zero values.
            Some("false" | "0" | "0s") if found.is_none() => None,
            Some(name) if name.starts_with("global.") => actual.get(name).cloned(),
            Some(name) if name.contains(".default.") => {
                Some(format!("{{{{ template {name:?} . }}}}"))
            }
            other => other.map(str::to_owned),
        };
        assert_eq!(documented, found, "the default of {}", key.path);
    }
}

/// The rows of all tables of keys. The line "Keys of …" above a table names its block.
fn documented_keys() -> Vec<Key> {
    let text = page("reference/configuration.md") + &page("reference/integrations.md");
    let mut prefix = String::new();
    let mut keys = Vec::new();

    for paragraph in text.split("\n\n") {
        if let Some(block) = paragraph.strip_prefix("Keys of ") {
            prefix = format!("{}.", block.trim_matches(['`', ':']));
        } else if paragraph.starts_with("| Key |") {
            for row in rows(paragraph) {
                keys.extend(spans(&row[0]).map(|name| Key {
                    path: format!("{prefix}{name}"),
                    kind: row[1].clone(),
                    default: row[2].clone(),
                }));
            }
        }
    }
    assert!(!keys.is_empty());
    keys
}

/// Writes all candidates into the block, and returns those that are not reported as unknown.
fn accepted_keys(block: &str, candidates: &Names) -> Names {
    let mut document: Value = candidates.iter().map(|name| (name, Value::Null)).collect();
    for step in block.rsplit_terminator('.') {
        document = match step.strip_suffix("[]") {
            Some(list) => json!({ list: [document] }),
            None => json!({ step: document }),
        };
    }

    let text = format!("{document:#}");
    let lines = Vec::from_iter(text.lines());
    let mistakes = config::check(&text, "", Features::default())
        .expect_err("most candidates are unknown keys");
    let unknown = mistakes.iter().filter(|mistake| mistake.message == "unknown key");
    let names =
        unknown.filter_map(|mistake| lines[mistake.place?.line as usize - 1].split('"').nth(1));
    candidates - &names.map(str::to_owned).collect()
}

/// The scalars of a YAML text that are not empty.
fn values(text: &str) -> Values {
    let document = yaml::parse(text, "").expect("YAML");
    values_below("", document.root().expect("not empty"))
}

fn values_below(path: &str, node: &Node) -> Values {
    match node.kind() {
        Kind::Scalar(scalar) if scalar.text().is_empty() => Values::new(),
        Kind::Scalar(scalar) => {
            Values::from([(path.trim_start_matches('.').to_owned(), scalar.text().to_owned())])
        }
        Kind::List(items) => {
            items.iter().flat_map(|item| values_below(&format!("{path}[]"), item)).collect()
        }
        Kind::Map(entries) => entries
            .iter()
            .flat_map(|entry| values_below(&format!("{path}.{}", entry.key.text()), &entry.value))
            .collect(),
    }
}

/// Defaults that are in effect but missing from the configuration that a node shows.
fn unshown_defaults(config: &Config) -> Values {
    let route = config.routes.get(config.routes.root()).expect("a root route");
    let recorder = config.event_recorder.as_ref().expect("configured");
    let webhook = &recorder.webhooks[0].target;
    let batch = webhook.batch.as_ref().expect("configured");

    let defaults = json!({
        "route": {
            "group_wait": format_duration(route.group_wait),
            "group_interval": format_duration(route.group_interval),
            "repeat_interval": format_duration(route.repeat_interval),
        },
        "event_recorder": {
            "kafka_outputs": [{"buffer_size": recorder.kafka[0].target.buffer_size}],
            "webhook_outputs": [{
                "timeout": format_duration(webhook.timeout),
                "workers": webhook.workers,
                "max_retries": webhook.max_retries,
                "retry_backoff": format_duration(webhook.retry_backoff),
                "batch_max_events": batch.events,
                "batch_max_bytes": batch.bytes,
                "batch_flush_interval": format_duration(batch.interval),
            }],
        },
    });
    values(&format!("{defaults:#}"))
}
