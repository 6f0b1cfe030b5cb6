//! The configuration in effect as clients get it: YAML that older versions can read, and JSON for API v1.

use serde_json::{Value, json};
use tocsin_service::wire;
use tocsin_service::yaml::{self, Kind, Node, Resolved};

use crate::config::Config;

/// Keys of the global section that 0.34 always writes and tools of 0.25 refuse to read.
const NEW_DEFAULTS: [&[&str]; 3] = [
    &["  smtp_tls_config:\n", "    insecure_skip_verify: false\n"],
    &["  slack_app_url: https://slack.com/api/chat.postMessage\n"],
    &["  rocketchat_api_url: https://open.rocket.chat/\n"],
];

/// The YAML without keys that are new since 0.25 and hold their default: newer tools know the default, and an older
/// `amtool config routes` can read the rest.
#[must_use]
pub fn for_all_versions(original: &str) -> String {
    let mut lines: Vec<&str> = original.split_inclusive('\n').collect();
    let global = lines.iter().position(|line| *line == "route:\n").unwrap_or(0);
    for default in NEW_DEFAULTS {
        let at = lines[..global].windows(default.len()).position(|window| window == default);
        if let Some(at) = at {
            leave_out(&mut lines, at, default.len());
        }
    }
    // Every receiver has its name as a label. Other labels stay, and older tools refuse them.
    for at in 1..lines.len() {
        let name = lines[at - 1].strip_prefix("- name: ");
        let label = lines.get(at + 1).and_then(|line| line.strip_prefix("    name: "));
        if lines[at] == "  labels:\n" && name.is_some() && name == label {
            leave_out(&mut lines, at, 2);
        }
    }
    lines.concat()
}

/// Hash of the configuration as clients get it, by which balancers see that nodes differ.
pub(super) fn fingerprint(config: &Config) -> u64 {
    let fingerprint = || wire::fingerprint(&for_all_versions(&config.original));
    *config.fingerprint.get_or_init(fingerprint)
}

/// Empties lines, unless further keys of the same mapping follow them.
fn leave_out(lines: &mut [&str], at: usize, count: usize) {
    let goes_on = lines.get(at + count).is_some_and(|line| line.starts_with("    "));
    if count == 1 || !goes_on {
        lines[at..at + count].fill("");
    }
}

/// The YAML as JSON; an empty object if it cannot be read.
pub(super) fn json(original: &str) -> Value {
    let document = yaml::parse(original, "configuration").ok();

    document.and_then(|document| document.root().map(value_of)).unwrap_or_else(|| json!({}))
}

fn value_of(node: &Node) -> Value {
    match node.kind() {
        Kind::Scalar(scalar) => match scalar.resolve() {
            Resolved::Null => Value::Null,
            Resolved::Bool(value) => value.into(),
            Resolved::Int(value) => value.into(),
            Resolved::Unsigned(value) => value.into(),
            Resolved::Float(value) if value.is_finite() => value.into(),
            Resolved::Float(_) => scalar.text().into(),
            Resolved::Text(text) => text.into(),
        },
        Kind::List(items) => items.iter().map(value_of).collect(),
        Kind::Map(entries) => {
            entries.iter().map(|entry| (entry.key.text(), value_of(&entry.value))).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_new_and_says_nothing_is_left_out() {
        let original = "global:\n  smtp_require_tls: true\n  smtp_tls_config:\n    insecure_skip_verify: false\n  \
            slack_app_url: https://slack.com/api/chat.postMessage\n  opsgenie_api_url: x\n  \
            rocketchat_api_url: https://open.rocket.chat/\nroute:\n  receiver: a\nreceivers:\n- name: a\n  labels:\n    \
            name: a\n  webhook_configs: []\n- name: b\n  labels:\n    name: b\n    team: x\ntemplates: []\n";
        let expected = "global:\n  smtp_require_tls: true\n  opsgenie_api_url: x\nroute:\n  receiver: a\nreceivers:\n\
            - name: a\n  webhook_configs: []\n- name: b\n  labels:\n    name: b\n    team: x\ntemplates: []\n";
        assert_eq!(for_all_versions(original), expected);
        let set =
            "global:\n  smtp_tls_config:\n    insecure_skip_verify: false\n    ca: x\nroute:\n";
        assert_eq!(for_all_versions(set), set);
    }

    #[test]
    fn yaml_is_shown_as_json() {
        let yaml = "global: {timeout: 5m, n: 3, tls: true, x: ~, f: 1.5}\nlist:\n- a\n- '7'\n";
        let global = json!({"timeout": "5m", "n": 3, "tls": true, "x": null, "f": 1.5});

        assert_eq!(json(yaml), json!({"global": global, "list": ["a", "7"]}));
        assert_eq!(json("a: ["), json!({}));
    }
}
