//! The flags in a node's report. Values are canonical, so that `48h` equals `2d`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use tocsin_service::duration::format_duration;
use url::{Position, Url};

use crate::options::Options;

/// Flags whose values must agree.
const SHARED: &[&str] = &[
    "alerts.gc-interval",
    "alerts.heartbeat",
    "alerts.max-alerts",
    "alerts.per-alertname-limit",
    "cluster.expiry-hold",
    "cluster.peer-timeout",
    "config.expand-env",
    "config.team-label",
    "data.retention",
    "notify.dry-run",
    "notify.escalation-receiver",
    "notify.fallback",
    "notify.fallback-after",
    "notify.max-delay",
    "notify.muted-ends",
    "notify.style",
    "receivers.deny-cidr",
    "silences.comment-pattern",
    "silences.files",
    "silences.max-duration",
    "silences.max-silence-size-bytes",
    "silences.max-silences",
    "silences.min-matchers",
    "web.api-v1",
    "web.creator-header",
    "web.enable-receiver-test",
];

/// All nodes need these flags, or none. Their paths and patterns may differ.
const SHARED_PRESENCE: &[&str] = &[
    "config.teams",
    "receivers.smtp-oauth2-file",
    "web.access-file",
    "web.config.file",
    "web.cors.origin",
];

/// Of its features, only those that decide how matchers are read must agree.
const FEATURES: &str = "enable-feature";
const MATCHER_MODES: [&str; 2] = ["classic-mode", "utf8-strict-mode"];

/// Flags that may differ: they describe a host or its network, or tune one process. Nodes that
/// differ in their trust never join, which is another finding.
const OWN: &[&str] = &[
    "cluster.advertise-address",
    "cluster.allow-insecure-public-advertise-address-discovery",
    "cluster.claim-wait",
    "cluster.gossip-interval",
    "cluster.label",
    "cluster.listen-address",
    "cluster.peer",
    "cluster.peer-name",
    "cluster.peers-resolve-timeout",
    "cluster.probe-interval",
    "cluster.probe-timeout",
    "cluster.pushpull-interval",
    "cluster.reconnect-interval",
    "cluster.reconnect-timeout",
    "cluster.require-auth",
    "cluster.secret-file",
    "cluster.settle-timeout",
    "cluster.tcp-timeout",
    "cluster.tls-config",
    "cluster.write-acks",
    "cluster.write-timeout",
    "config.auto-reload-interval",
    "config.check",
    "config.file",
    "data.maintenance-interval",
    "dispatch.maintenance-interval",
    "dispatch.start-delay",
    "log.format",
    "log.level",
    "log.silences",
    "memory.limit",
    "storage.path",
    "storage.sync",
    "web.allowed-hosts",
    "web.external-url",
    "web.get-concurrency",
    "web.listen-address",
    "web.route-prefix",
    "web.systemd-socket",
    "web.timeout",
];

/// Whether a flag, named without dashes, is known either as a node's own or as one that must agree.
#[must_use]
pub fn is_flag_declared(name: &str) -> bool {
    OWN.contains(&name) || compared(name, "").is_some()
}

/// The part of a flag's value on which nodes must agree; `None` for a node's own flag.
pub(super) fn compared(flag: &str, value: &str) -> Option<String> {
    let name = flag.trim_start_matches('-');
    let part = if SHARED.contains(&name) {
        value
    } else if SHARED_PRESENCE.contains(&name) {
        if value.is_empty() { "" } else { "set" }
    } else if name == FEATURES {
        let mode = MATCHER_MODES.into_iter().find(|mode| value.contains(mode));
        mode.unwrap_or("without a matcher mode")
    } else {
        return None;
    };

    Some(if part.is_empty() { "not set" } else { part }.to_owned())
}

pub(super) fn all(options: &Options, external_url: &str) -> BTreeMap<String, String> {
    let flags = of_alerting(options).into_iter().chain(of_process(options, external_url));
    flags.map(|(name, value)| (format!("--{name}"), value)).collect()
}

fn of_alerting(options: &Options) -> Vec<(&'static str, String)> {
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

/// Besides those that must agree, the flags that a bug report needs.
fn of_process(options: &Options, external_url: &str) -> Vec<(&'static str, String)> {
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
        ("receivers.smtp-oauth2-file", path(options.receivers_smtp_oauth2_file.as_deref())),
        ("web.api-v1", options.web_api_v1.to_string()),
        ("web.cors.origin", sorted(options.web_cors_origin.as_ref().map(|_| "set"))),
        ("web.creator-header", sorted(&options.web_creator_header).to_lowercase()),
        ("web.enable-receiver-test", sorted(options.web_enable_receiver_test)),
        ("web.listen-address", sorted(&options.web_listen_addresses)),
        ("web.external-url", Url::parse(external_url).map_or_default(without_secrets)),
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
    fn paths_agree_by_presence_and_features_by_the_matcher_mode() {
        let agree = |flag, one, other| compared(flag, one) == compared(flag, other);

        assert!(agree("--web.config.file", "/a/web.yml", "/b/web.yml"));
        assert!(!agree("--web.config.file", "/a/web.yml", ""));
        assert!(agree("--enable-feature", "", "receiver-name-in-metrics"));
        assert!(!agree("--enable-feature", "", "event-recorder,classic-mode"));
    }

    #[test]
    fn every_flag_that_must_agree_is_reported() {
        let command = Options::augment_args(Command::new(""));
        let names = command.get_arguments().filter_map(|flag| flag.get_long());
        let existing = BTreeSet::from_iter(names.map(|name| format!("--{name}")));
        let reported = all(&Options::default(), "https://user:password@host/am?key=1");

        for flag in existing.iter().filter(|flag| compared(flag, "").is_some()) {
            assert!(reported.contains_key(flag), "{flag} is not compared");
        }
        for flag in reported.keys() {
            assert!(existing.contains(flag), "{flag} does not exist");
        }
        assert_eq!(reported["--web.external-url"], "https://host/am");
    }
}
