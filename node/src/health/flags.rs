//! The flags in a node's report. Values are canonical, so that `48h` equals `2d`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use tocsin_service::duration::format_duration;
use url::{Position, Url};

use crate::options::Options;

/// Its path may differ, but a node without the flag would admit everybody.
const ACCESS_FILE: &str = "--web.access-file";

/// Whether all nodes of a cluster need the same value.
pub(super) fn must_agree(flag: &str) -> bool {
    ["--silences.", "--alerts.", "--notify.", ACCESS_FILE]
        .iter()
        .any(|prefix| flag.starts_with(prefix))
}

/// The part of a flag's value on which nodes must agree.
pub(super) fn compared<'a>(flag: &str, value: &'a str) -> &'a str {
    match (flag, value) {
        (_, "") => "not set",
        (ACCESS_FILE, _) => "set",
        _ => value,
    }
}

pub(super) fn all(options: &Options, external_url: &str) -> BTreeMap<String, String> {
    let flags = shared(options).into_iter().chain(individual(options, external_url));
    flags.map(|(name, value)| (format!("--{name}"), value)).collect()
}

fn shared(options: &Options) -> Vec<(&'static str, String)> {
    vec![
        ("silences.max-silences", options.silences_max.to_string()),
        ("silences.max-silence-size-bytes", options.silence_max_size_bytes.to_string()),
        ("silences.files", sorted(&options.silences_files)),
        ("silences.max-duration", format_duration(options.silences_max_duration)),
        ("silences.comment-pattern", sorted(&options.silences_comment_pattern)),
        ("silences.min-matchers", options.silences_min_matchers.to_string()),
        ("alerts.gc-interval", format_duration(options.alerts_gc_interval)),
        ("alerts.per-alertname-limit", options.alerts_per_alertname_limit.to_string()),
        ("alerts.max-alerts", options.alerts_max.to_string()),
        ("alerts.heartbeat", sorted(&options.alerts_heartbeats)),
        ("notify.muted-ends", if options.muted_ends_now { "now" } else { "auto" }.to_owned()),
        ("notify.dry-run", options.notify_dry_run.to_string()),
        ("notify.style", format!("{:?}", options.notify_style).to_lowercase()),
        ("notify.max-delay", format_duration(options.notify_max_delay)),
        ("notify.fallback", sorted(&options.notify_fallbacks)),
        ("notify.fallback-after", format_duration(options.notify_fallback_after)),
        ("notify.escalation-receiver", sorted(&options.notify_escalation_receivers)),
    ]
}

/// Flags that may differ, and that a bug report needs.
fn individual(options: &Options, external_url: &str) -> Vec<(&'static str, String)> {
    let cluster = &options.cluster;
    let path = |path: Option<&Path>| sorted(path.map(Path::display));
    let without_secrets = |url: Url| {
        format!("{}://{}", url.scheme(), &url[Position::BeforeHost..Position::AfterPath])
    };

    vec![
        ("config.file", path(Some(&options.config_file))),
        ("config.auto-reload-interval", format_duration(options.config_auto_reload_interval)),
        ("config.expand-env", options.config_expand_env.to_string()),
        ("config.teams", sorted(&options.teams.patterns)),
        ("config.team-label", options.teams.label.clone()),
        ("storage.path", path(Some(&options.storage_path))),
        ("storage.sync", if options.storage_sync { "group" } else { "off" }.to_owned()),
        ("data.retention", format_duration(options.data_retention)),
        ("dispatch.start-delay", format_duration(options.dispatch_start_delay)),
        ("enable-feature", options.enable_feature.clone()),
        ("receivers.deny-cidr", sorted(&options.receivers_deny_cidr)),
        ("web.listen-address", sorted(&options.web_listen_addresses)),
        ("web.external-url", Url::parse(external_url).map(without_secrets).unwrap_or_default()),
        ("web.route-prefix", sorted(&options.web_route_prefix)),
        ("web.config.file", path(options.web_config_file.as_deref())),
        ("web.access-file", path(options.web_access_file.as_deref())),
        ("cluster.listen-address", cluster.listen.clone()),
        ("cluster.advertise-address", cluster.advertise.clone()),
        ("cluster.peer", sorted(&cluster.peers)),
        ("cluster.peer-timeout", format_duration(cluster.peer_timeout)),
        ("cluster.probe-interval", format_duration(cluster.probe_interval)),
        ("cluster.expiry-hold", format_duration(cluster.expiry_hold)),
        ("cluster.secret-file", path(cluster.secret_file.as_deref())),
        ("cluster.tls-config", path(cluster.tls_config.as_deref())),
    ]
}

fn sorted(values: impl IntoIterator<Item: ToString>) -> String {
    let values = BTreeSet::from_iter(values.into_iter().map(|value| value.to_string()));
    Vec::from_iter(values).join(", ")
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, Command};

    use super::*;

    #[test]
    fn all_nodes_or_none_need_an_access_file() {
        assert!(must_agree(ACCESS_FILE));
        assert_eq!(compared(ACCESS_FILE, "/a.yml"), compared(ACCESS_FILE, "/b.yml"));
        assert_ne!(compared(ACCESS_FILE, "/a.yml"), compared(ACCESS_FILE, ""));
    }

    #[test]
    fn every_flag_that_must_agree_is_reported() {
        let command = Options::augment_args(Command::new(""));
        let names = command.get_arguments().filter_map(|flag| flag.get_long());
        let existing = BTreeSet::from_iter(names.map(|name| format!("--{name}")));
        let reported = all(&Options::default(), "https://user:password@host/am?key=1");

        for flag in existing.iter().filter(|flag| must_agree(flag)) {
            assert!(reported.contains_key(flag), "{flag} is not compared");
        }
        for flag in reported.keys() {
            assert!(existing.contains(flag), "{flag} does not exist");
        }
        assert_eq!(reported["--web.external-url"], "https://host/am");
    }
}
