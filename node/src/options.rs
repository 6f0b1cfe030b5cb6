//! The flags of `tocsin node`: upstream's names and defaults, then Tocsin's own. A new flag is a field here, read where it is
//! used; one of the cluster is a field of [`tocsin_cluster::Options`].

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgAction, Args, Command, FromArgMatches as _};
pub use tocsin_cluster::OWN_FLAGS;
use tocsin_core::fallback::FallbackRule;
use tocsin_core::heartbeat::LOST;
use tocsin_core::label::Labels;
use tocsin_core::matcher::{Matcher, Matchers, Mode, parse_matchers};
use tocsin_core::silence::rules::{CommentPattern, SilenceRules};
use tocsin_go::regex::Regex;
use tocsin_service::duration::flag_duration as duration;

use crate::budget::MemoryBudget;

const PEER_SEPARATORS: [char; 3] = [',', ';', ' '];

/// The directory of a dry run below `--storage.path`, and the prefix of its cluster label.
const DRY_RUN: &str = "dry-run";

/// The wording of built-in messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Style {
    /// Alertmanager's default templates
    #[default]
    Alertmanager,
    /// Short texts that say what is wrong, since when, and what to do
    Readable,
}

/// All flags of `tocsin node` but those of the process itself.
#[derive(Clone, Debug, Args)]
#[group(skip)]
pub struct Options {
    /// Configuration file
    #[arg(
        long = "config.file",
        value_name = "FILE",
        env = "TOCSIN_CONFIG_FILE",
        default_value = "alertmanager.yml"
    )]
    pub config_file: PathBuf,
    /// How often to check the configuration and its referenced files, and reload if they changed;
    /// 0: never
    #[arg(help_heading = OWN_FLAGS, long = "config.auto-reload-interval", value_name = "TIME", default_value = "0s", value_parser = duration)]
    pub config_auto_reload_interval: Duration,
    /// Expand environment variables in configuration values: ${NAME} or ${NAME:-default}
    #[arg(help_heading = OWN_FLAGS, long = "config.expand-env", value_name = "BOOL", default_value_t = false, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub config_expand_env: bool,
    /// Directory for alerts, silences and the notification log
    #[arg(
        long = "storage.path",
        value_name = "DIR",
        env = "TOCSIN_STORAGE_PATH",
        default_value = "data/"
    )]
    pub storage_path: PathBuf,
    /// Whether writes wait for the disk. group: yes, with a shared fsync; off: no
    #[arg(help_heading = OWN_FLAGS, long = "storage.sync", value_name = "WHEN", default_value = "group", value_parser = on_disk(), action = ArgAction::Set)]
    pub storage_sync: bool,
    /// How long to keep expired silences and the notification log
    #[arg(long = "data.retention", value_name = "TIME", default_value = "120h", value_parser = positive)]
    pub data_retention: Duration,
    /// How often to clean up stored data and write Alertmanager's silences and nflog files
    #[arg(long = "data.maintenance-interval", value_name = "TIME", default_value = "15m", value_parser = positive)]
    pub data_maintenance_interval: Duration,
    /// Maximum number of silences, including expired ones; 0: no limit
    #[arg(long = "silences.max-silences", value_name = "N", default_value_t = 0, allow_hyphen_values = true, value_parser = count())]
    pub silences_max: usize,
    /// Largest silence in bytes; 0: 1 MiB, which is also the maximum
    #[arg(long = "silences.max-silence-size-bytes", alias = "silences.max-per-silence-bytes", value_name = "N", default_value_t = 0, allow_hyphen_values = true, value_parser = count())]
    pub silence_max_size_bytes: usize,
    /// Files with silences, as a pattern such as 'silences.d/*.yml' (repeatable)
    #[arg(help_heading = OWN_FLAGS, long = "silences.files", value_name = "GLOB", action = ArgAction::Append)]
    pub silences_files: Vec<String>,
    /// Maximum duration of a user's silence; 0: no limit
    #[arg(help_heading = OWN_FLAGS, long = "silences.max-duration", value_name = "TIME", default_value = "0s", value_parser = duration)]
    pub silences_max_duration: Duration,
    /// Regular expression that must match within the comment of a user's silence
    #[arg(help_heading = OWN_FLAGS, long = "silences.comment-pattern", value_name = "REGEX")]
    pub silences_comment_pattern: Option<CommentPattern>,
    /// Minimum number of matchers in a user's silence
    #[arg(help_heading = OWN_FLAGS, long = "silences.min-matchers", value_name = "N", default_value_t = 1)]
    pub silences_min_matchers: usize,
    /// Log every silence that is created, changed or expired
    #[arg(long = "log.silences", value_name = "BOOL", default_value_t = false, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub log_silences: bool,
    /// How long the event recorder remembers a resolved alert; after that, the alert counts as new
    #[arg(long = "alerts.gc-interval", value_name = "TIME", default_value = "30m", value_parser = positive)]
    pub alerts_gc_interval: Duration,
    /// Maximum number of alerts with the same alertname; 0: no limit
    #[arg(long = "alerts.per-alertname-limit", value_name = "N", default_value_t = 0, allow_hyphen_values = true, value_parser = count())]
    pub alerts_per_alertname_limit: usize,
    /// Maximum number of stored alerts, including recently resolved ones; the last tenth is
    /// reserved for rules with few alerts. 0: no limit
    #[arg(help_heading = OWN_FLAGS, long = "alerts.max-alerts", value_name = "N", default_value_t = 2_000_000)]
    pub alerts_max: usize,
    /// Memory budget of the process, such as 1GiB; auto: 80% of the cgroup's limit or the machine's
    /// memory
    #[arg(help_heading = OWN_FLAGS, long = "memory.limit", value_name = "SIZE", default_value = "auto")]
    pub memory: MemoryBudget,
    /// Matchers of alerts that always fire, such as alertname="Watchdog": when such an alert stops
    /// firing, HeartbeatLost is raised (repeatable)
    #[arg(help_heading = OWN_FLAGS, long = "alerts.heartbeat", value_name = "MATCHERS", value_parser = heartbeat, action = ArgAction::Append)]
    pub alerts_heartbeats: Vec<Matchers>,
    /// How often to remove expired records, and to evict the oldest if memory is short
    #[arg(long = "dispatch.maintenance-interval", value_name = "TIME", default_value = "30s", value_parser = positive)]
    pub dispatch_maintenance_interval: Duration,
    /// How long to wait after startup before sending notifications
    #[arg(long = "dispatch.start-delay", value_name = "TIME", default_value = "0s", value_parser = duration)]
    pub dispatch_start_delay: Duration,
    /// When people are notified that a muted alert has resolved. now: at once; auto: when the mute ends, but a silence does not keep incidents open
    #[arg(help_heading = OWN_FLAGS, long = "notify.muted-ends", value_name = "WHEN", default_value = "auto", value_parser = at_once(), action = ArgAction::Set)]
    pub muted_ends_now: bool,
    /// `--config.teams` and `--config.team-label`.
    #[command(flatten)]
    pub teams: TeamFlags,
    /// Wording of built-in messages. readable also puts the acknowledge link into every message and
    /// tells chats who has acknowledged
    #[arg(help_heading = OWN_FLAGS, long = "notify.style", value_name = "STYLE", default_value = "alertmanager")]
    pub notify_style: Style,
    /// Route, render and record notifications, but send none; state is kept in dry-run/ below
    /// --storage.path
    #[arg(help_heading = OWN_FLAGS, long = "notify.dry-run", value_name = "BOOL", default_value_t = false, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub notify_dry_run: bool,
    /// How long after an alert has resolved its undelivered firing notification is still sent
    #[arg(help_heading = OWN_FLAGS, long = "notify.max-delay", value_name = "TIME", default_value = "1h", value_parser = duration)]
    pub notify_max_delay: Duration,
    /// Notify OTHER when RECEIVER fails (repeatable). *=OTHER covers all other receivers; RECEIVER=
    /// opts one out
    #[arg(help_heading = OWN_FLAGS, long = "notify.fallback", value_name = "RECEIVER=OTHER", action = ArgAction::Append)]
    pub notify_fallbacks: Vec<FallbackRule>,
    /// How long a firing notification may fail before the fallback receiver is notified
    #[arg(help_heading = OWN_FLAGS, long = "notify.fallback-after", value_name = "TIME", default_value = "2m", value_parser = duration)]
    pub notify_fallback_after: Duration,
    /// On routes to this receiver, group_wait counts for each alert (repeatable)
    #[arg(help_heading = OWN_FLAGS, long = "notify.escalation-receiver", value_name = "NAME", action = ArgAction::Append)]
    pub notify_escalation_receivers: Vec<String>,
    /// Address of the API and the web UI (repeatable)
    #[arg(long = "web.listen-address", value_name = "ADDRESS", default_value = ":9093", action = ArgAction::Append)]
    pub web_listen_addresses: Vec<String>,
    /// Use the sockets that systemd passes instead of --web.listen-address
    #[arg(long = "web.systemd-socket", value_name = "BOOL", default_value_t = false, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub web_systemd_socket: bool,
    /// File that configures TLS and users for the web port, such as web.yml
    #[arg(long = "web.config.file", value_name = "FILE", default_value = "", value_parser = given::<PathBuf>)]
    pub web_config_file: std::option::Option<PathBuf>,
    /// URL for links in notifications. In a cluster, use the balancer's URL on every node
    #[arg(long = "web.external-url", value_name = "URL", default_value = "")]
    pub web_external_url: String,
    /// Path prefix of the API and the web UI; by default the path of the external URL
    #[arg(long = "web.route-prefix", value_name = "PATH", default_value = "", value_parser = given::<String>)]
    pub web_route_prefix: std::option::Option<String>,
    /// Origins of other web sites that may use the API, as a regular expression
    #[arg(long = "web.cors.origin", value_name = "REGEX", default_value = "", value_parser = expression)]
    pub web_cors_origin: std::option::Option<Arc<Regex>>,
    /// Maximum number of GET requests at a time; 0: the number of CPUs, but at least 8
    #[arg(long = "web.get-concurrency", value_name = "N", default_value_t = 0, allow_hyphen_values = true, value_parser = count())]
    pub web_get_concurrency: usize,
    /// Timeout for each request; 0: no limit
    #[arg(long = "web.timeout", value_name = "TIME", default_value = "0s", value_parser = duration_or_seconds)]
    pub web_timeout: Duration,
    /// The flags `--cluster.*`.
    #[command(flatten)]
    pub cluster: tocsin_cluster::Options,
    /// Features to enable, separated by commas: alert-names-in-metrics, receiver-name-in-metrics, group-key-in-metrics, classic-mode, utf8-strict-mode, event-recorder
    #[arg(long = "enable-feature", value_name = "LIST", default_value = "")]
    pub enable_feature: String,
    /// `enable_feature`, taken apart by [`Options::with_features`].
    #[arg(skip)]
    pub features: Features,
    /// File with roles, tokens and teams, such as access.yml
    #[arg(help_heading = OWN_FLAGS, long = "web.access-file", value_name = "FILE")]
    pub web_access_file: Option<PathBuf>,
    /// Host names that the node accepts in requests, separated by commas; by default all
    #[arg(help_heading = OWN_FLAGS, long = "web.allowed-hosts", value_name = "LIST", default_value = "", value_parser = hosts)]
    pub web_allowed_hosts: std::vec::Vec<String>,
    /// Allow test notifications from the web UI and the API; by default only for users who have
    /// logged in
    #[arg(help_heading = OWN_FLAGS, long = "web.enable-receiver-test", value_name = "BOOL", default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub web_enable_receiver_test: Option<bool>,
    /// Serve API v1 as Alertmanager 0.26 did
    #[arg(help_heading = OWN_FLAGS, long = "web.api-v1", value_name = "BOOL", default_value_t = true, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub web_api_v1: bool,
    /// Request header with the name of the user who creates a silence, set by a proxy
    #[arg(help_heading = OWN_FLAGS, long = "web.creator-header", value_name = "NAME")]
    pub web_creator_header: Option<String>,
    /// Never send notifications into this network (repeatable)
    #[arg(help_heading = OWN_FLAGS, long = "receivers.deny-cidr", value_name = "CIDR", action = ArgAction::Append)]
    pub receivers_deny_cidr: Vec<String>,
    /// File with OAuth2 clients for SMTP authentication (XOAUTH2)
    #[arg(help_heading = OWN_FLAGS, long = "receivers.smtp-oauth2-file", value_name = "FILE")]
    pub receivers_smtp_oauth2_file: Option<PathBuf>,
}

impl Default for Options {
    /// As without any flag.
    fn default() -> Self {
        static UNSET: LazyLock<Options> = LazyLock::new(|| {
            let matches = Options::augment_args(Command::new("")).try_get_matches_from([""]);
            Options::from_arg_matches(&matches.expect("no flag is required"))
                .expect("defaults are good")
        });
        Self { cluster: tocsin_cluster::Options::default(), ..UNSET.clone() }
    }
}

impl Options {
    /// The flags with the features that were read from one of them.
    /// # Errors
    /// A sentence naming the flag whose value cannot be obeyed.
    pub fn with_features(&self, features: Features) -> Result<Self, String> {
        for (name, path) in
            [("config.file", &self.config_file), ("storage.path", &self.storage_path)]
        {
            if path.as_os_str().is_empty() {
                return Err(format!("--{name} must not be empty"));
            }
        }
        self.check_cluster()?;
        let features = Features { expand_env: self.config_expand_env, ..features };
        let mut options = Self { features, ..self.clone() };
        options.cluster.peers = self.single_peers();

        // Live nodes would take a dry run's ledgers for notifications that were delivered.
        if self.notify_dry_run {
            options.storage_path.push(DRY_RUN);
            options.cluster.label = format!("{DRY_RUN}:{}", self.cluster.label);
        }
        Ok(options)
    }

    /// One address for each peer. In a list, a host without a port gets this node's cluster port.
    fn single_peers(&self) -> Vec<String> {
        let own_port = self.cluster.listen.rsplit(':').next().unwrap_or_default();
        let with_port = |peer: &str| match peer.rsplit_once(':') {
            Some((_, port)) if !port.ends_with(']') => peer.to_owned(),
            _ => format!("{peer}:{own_port}"),
        };

        let mut peers = Vec::new();
        for value in &self.cluster.peers {
            if value.contains(PEER_SEPARATORS) {
                peers.extend(listed_peers(value).map(with_port));
            } else {
                peers.push(value.clone());
            }
        }
        peers
    }

    /// What is asked of posted silences.
    #[must_use]
    pub fn silence_rules(&self) -> SilenceRules<'_> {
        SilenceRules {
            max_duration: Some(self.silences_max_duration).filter(|most| !most.is_zero()),
            comment: self.silences_comment_pattern.as_ref(),
            min_matchers: Some(self.silences_min_matchers).filter(|least| *least > 1),
        }
    }

    /// Upstream's rule: with a cluster, none of its times may be zero.
    fn check_cluster(&self) -> Result<(), String> {
        if self.cluster.listen.is_empty() {
            return Ok(());
        }
        let times = [
            ("peer-timeout", self.cluster.peer_timeout),
            ("peers-resolve-timeout", self.cluster.resolve_timeout),
            ("gossip-interval", self.cluster.gossip_interval),
            ("pushpull-interval", self.cluster.pushpull_interval),
            ("tcp-timeout", self.cluster.tcp_timeout),
            ("probe-timeout", self.cluster.probe_timeout),
            ("probe-interval", self.cluster.probe_interval),
            ("reconnect-interval", self.cluster.reconnect_interval),
            ("reconnect-timeout", self.cluster.reconnect_timeout),
        ];
        match times.iter().find(|(_, time)| time.is_zero()) {
            Some((name, _)) => {
                Err(format!("--cluster.{name} must be positive when clustering is enabled"))
            }
            None => Ok(()),
        }
    }
}

/// The entries in one value of `--cluster.peer`.
pub fn listed_peers(value: &str) -> impl Iterator<Item = &str> {
    value.split(PEER_SEPARATORS).filter(|peer| !peer.is_empty())
}

/// Upstream's empty text is our absence.
fn given<T: From<String>>(text: &str) -> Result<Option<T>, Infallible> {
    Ok((!text.is_empty()).then(|| text.to_owned().into()))
}

/// An expression for a whole text; `None` when empty.
fn expression(text: &str) -> Result<Option<Arc<Regex>>, String> {
    let regex = (!text.is_empty()).then(|| Regex::anchored(text)).transpose();
    regex.map(|regex| regex.map(Arc::new)).map_err(|error| error.to_string())
}

fn heartbeat(text: &str) -> Result<Matchers, String> {
    let wrong = |why: &str| format!("{why}; write it as alertname=\"Watchdog\"");
    let matchers =
        parse_matchers(text, Mode::Fallback).map_err(|error| wrong(&error.to_string()))?.value;
    if matchers.matches(&Labels::default()) {
        return Err(wrong("alerts without these labels would also count as heartbeats"));
    }
    if matchers.0.contains(&Matcher::equal("alertname", LOST)) {
        return Err(wrong(
            "this matches the alert that reports a lost heartbeat, not the heartbeat itself",
        ));
    }
    Ok(matchers)
}

fn hosts(list: &str) -> Result<Vec<String>, Infallible> {
    Ok(list.split(',').filter(|host| !host.is_empty()).map(str::to_owned).collect())
}

fn on_disk() -> impl TypedValueParser<Value = bool> {
    PossibleValuesParser::new(["group", "off"]).map(|when| when == "group")
}

fn at_once() -> impl TypedValueParser<Value = bool> {
    PossibleValuesParser::new(["auto", "now"]).map(|when| when == "now")
}

fn positive(text: &str) -> Result<Duration, String> {
    let time = duration(text)?;
    if time.is_zero() { Err(format!("{text:?} must be positive")) } else { Ok(time) }
}

/// prometheus-operator writes seconds without a unit.
fn duration_or_seconds(text: &str) -> Result<Duration, String> {
    text.parse::<u32>()
        .map(|seconds| Duration::from_secs(seconds.into()))
        .or_else(|_| duration(text))
}

/// A limit: everything below one is none.
fn count() -> impl TypedValueParser<Value = usize> {
    clap::value_parser!(i64).map(|number| usize::try_from(number).unwrap_or(0))
}

/// Where the teams' files are.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args)]
pub struct TeamFlags {
    /// Files with one team's routes and receivers each, such as 'teams/*.yml' (repeatable)
    #[arg(help_heading = OWN_FLAGS, id = "teams", long = "config.teams", value_name = "GLOB")]
    pub patterns: Vec<String>,
    /// The label whose value is the name of a team's file
    #[arg(help_heading = OWN_FLAGS, id = "team_label", long = "config.team-label", value_name = "NAME", default_value = "team")]
    pub label: String,
}

/// The features of `--enable-feature`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Features {
    /// `alert-names-in-metrics`.
    pub alert_names_in_metrics: bool,
    /// `receiver-name-in-metrics`.
    pub receiver_name_in_metrics: bool,
    /// `group-key-in-metrics`.
    pub group_key_in_metrics: bool,
    /// `classic-mode`: excludes `utf8-strict-mode`.
    pub classic_mode: bool,
    /// `utf8-strict-mode`.
    pub utf8_strict_mode: bool,
    /// `auto-gomemlimit`, a flag since 0.35: accepted, without effect.
    pub auto_gomemlimit: bool,
    /// `muted-alerts-in-nflog`: accepted, without effect, since ledgers always track muted alerts.
    pub muted_alerts_in_nflog: bool,
    /// `event-recorder`.
    pub event_recorder: bool,
    /// `--config.expand-env`: a flag of its own, which like the modes decides how a configuration is read.
    pub expand_env: bool,
}

/// A feature list that cannot be obeyed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadFeatures {
    /// A name that no version of ours knows; an empty one too.
    #[error("unknown option '{0}' for --enable-feature")]
    Unknown(String),
    /// Both matcher dialects were asked for.
    #[error("cannot have both classic and UTF-8 modes enabled")]
    BothModes,
}

impl Features {
    /// Takes a comma-separated list apart; spaces are not trimmed, the empty text is no feature.
    /// # Errors
    /// [`BadFeatures`] on an unknown name or on both matcher modes.
    pub fn parse(list: &str) -> Result<Self, BadFeatures> {
        let mut features = Self::default();
        if list.is_empty() {
            return Ok(features);
        }
        for name in list.split(',') {
            *features.flag(name).ok_or_else(|| BadFeatures::Unknown(name.to_owned()))? = true;
        }
        if features.classic_mode && features.utf8_strict_mode {
            return Err(BadFeatures::BothModes);
        }
        Ok(features)
    }

    fn flag(&mut self, name: &str) -> Option<&mut bool> {
        Some(match name {
            "alert-names-in-metrics" => &mut self.alert_names_in_metrics,
            "receiver-name-in-metrics" => &mut self.receiver_name_in_metrics,
            "group-key-in-metrics" => &mut self.group_key_in_metrics,
            "classic-mode" => &mut self.classic_mode,
            "utf8-strict-mode" => &mut self.utf8_strict_mode,
            "auto-gomemlimit" => &mut self.auto_gomemlimit,
            "muted-alerts-in-nflog" => &mut self.muted_alerts_in_nflog,
            "event-recorder" => &mut self.event_recorder,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(list: &str, expected: Result<Features, BadFeatures>) {
        assert_eq!(Features::parse(list), expected);
    }

    #[test]
    fn heartbeats_are_chosen_by_a_label_that_they_have() {
        assert!(heartbeat(r#"{alertname="Watchdog", env!="test"}"#).is_ok());
        for text in ["", "Watchdog", "env!=test", "alertname=~.*", "alertname=HeartbeatLost"] {
            assert!(heartbeat(text).is_err(), "{text}");
        }
    }

    #[test]
    fn features_are_a_list_without_spaces() {
        check("", Ok(Features::default()));
        let both = Features { classic_mode: true, event_recorder: true, ..Features::default() };
        check("classic-mode,event-recorder", Ok(both));
        assert!(Features::parse("muted-alerts-in-nflog").is_ok());
        check("classic-mode, event-recorder", Err(BadFeatures::Unknown(" event-recorder".into())));
        check("auto-gomaxprocs", Err(BadFeatures::Unknown("auto-gomaxprocs".into())));
        check("classic-mode,", Err(BadFeatures::Unknown(String::new())));
        check("classic-mode,utf8-strict-mode", Err(BadFeatures::BothModes));
    }
}
