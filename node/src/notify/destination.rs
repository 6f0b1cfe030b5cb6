//! Identifies where an integration delivers, so that its state follows it through a reload.

use ring::digest::{Context, SHA256};
use tocsin_service::yaml::{Kind, Node};

use crate::config_reader::global::Global;
use crate::config_reader::tree::Tree;

/// The keys, of any kind of integration, that select a server, an account or a recipient. Each also
/// counts with the suffix `_file`. Adding a key that a released kind has would change stored hashes.
const KEYS: [&str; 32] = [
    "agent_id",
    "alert_source_token",
    "api_key",
    "api_secret",
    "api_url",
    "app_token",
    "app_url",
    "bot_token",
    "channel",
    "chat_id",
    "corp_id",
    "device",
    "http_config",
    "message_thread_id",
    "phone_number",
    "project",
    "responders",
    "room_id",
    "routing_key",
    "service_key",
    "smarthost",
    "target_arn",
    "to",
    "to_party",
    "to_tag",
    "to_user",
    "token",
    "token_id",
    "topic_arn",
    "url",
    "user_key",
    "webhook_url",
];

/// A hash of the destination as it is written: names of files count, not their contents. The hash
/// is stored, and covers secrets, so it is a cryptographic one.
pub(super) fn of(kind: &str, integration: &Node) -> u64 {
    let mut settings = Vec::new();
    if let Kind::Map(entries) = integration.kind() {
        for entry in entries.iter() {
            let key = entry.key.text();
            if KEYS.contains(&stem(key)) {
                settings.push(format!("{key}={}", canonical(&Tree::of(&entry.value))));
            }
        }
    }
    settings.sort();

    hash(kind, settings.join(",").as_bytes())
}

/// A hash of the destination with the keys that it inherits from `global`, such as
/// `smtp_smarthost`. Failures are stored with this hash.
pub(super) fn with_inherited(kind: &str, integration: &Node, global: &Global) -> u64 {
    let prefix = format!("{kind}_");
    let is_overridden = |key: &str| match integration.kind() {
        Kind::Map(entries) => entries.iter().any(|entry| stem(entry.key.text()) == key),
        _ => false,
    };

    let inherited = global.written.iter().filter(|(key, _)| {
        let key = stem(key.strip_prefix(&prefix).unwrap_or(key));
        KEYS.contains(&key) && !is_overridden(key)
    });
    let sum = inherited.fold(of(kind, integration), |sum, (_, hash)| sum.wrapping_add(*hash));

    hash(kind, &sum.to_be_bytes())
}

fn hash(kind: &str, settings: &[u8]) -> u64 {
    let mut digest = Context::new(&SHA256);
    digest.update(kind.as_bytes());
    digest.update(settings);

    digest.finish().as_ref().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

fn stem(key: &str) -> &str {
    key.strip_suffix("_file").unwrap_or(key)
}

/// A text that depends neither on quotes nor on the order of keys.
fn canonical(value: &Tree) -> String {
    let mut parts: Vec<String> = match value {
        Tree::Null => return String::new(),
        Tree::Bool(value) => return value.to_string(),
        Tree::Int(value) => return value.to_string(),
        Tree::Unsigned(value) => return value.to_string(),
        Tree::Float(value) => return value.to_string(),
        Tree::Text(value) => return value.clone(),
        Tree::List(items) => items.iter().map(canonical).collect(),
        Tree::Map(entries) => {
            entries.iter().map(|(key, value)| canonical(key) + "=" + &canonical(value)).collect()
        }
    };
    parts.sort();
    format!("[{}]", parts.join(","))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Each line has a kind, its hash, and all keys that the kind had when it was pinned.
    const PINNED: &str = include_str!("golden/destinations.txt");

    #[test]
    fn only_inherited_keys_of_global_change_an_endpoint() {
        let endpoints = |smarthost: &str, slack_url: &str, hello: &str| {
            let text = format!(
                "global: {{smtp_from: a@b, smtp_smarthost: '{smarthost}:25', smtp_hello: {hello}, \
                 slack_api_url: 'http://{slack_url}'}}\n\
                 route: {{receiver: team}}\n\
                 receivers:\n\
                 - name: team\n  email_configs: [{{to: c@d}}, {{to: c@d, smarthost: 'own:25'}}]\n\
                 \x20 slack_configs: [{{channel: ops}}]\n"
            );
            let config = crate::config::check(&text, "", Default::default()).unwrap();
            Vec::from_iter(config.receivers[0].integrations.iter().map(|one| one.endpoint))
        };
        let before = endpoints("a", "a", "a");
        let changed =
            |after: Vec<u64>| Vec::from_iter((0..3).filter(|at| before[*at] != after[*at]));

        assert_eq!(changed(endpoints("b", "a", "a")), [0]);
        assert_eq!(changed(endpoints("a", "b", "a")), [2]);
        assert!(changed(endpoints("a", "a", "b")).is_empty());
    }

    #[test]
    fn the_stored_hash_of_each_kind_stays() {
        let mut kinds = BTreeSet::new();

        for line in PINNED.lines() {
            let words = Vec::from_iter(line.split(' '));
            let settings = words[2..].iter().map(|key| format!("{key}: {{c: true, a: [b, 1]}}\n"));
            let document = tocsin_service::yaml::parse(&String::from_iter(settings), "").unwrap();

            let hash = of(words[0], document.root().unwrap());
            assert_eq!(format!("{hash:016x}"), words[1], "{}", words[0]);
            kinds.insert(words[0]);
        }
        assert_eq!(kinds, crate::notify::KINDS.iter().copied().collect());
    }
}
