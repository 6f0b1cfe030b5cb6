//! The commands and flags, with upstream's names and defaults.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ArgAction, Args, Parser, Subcommand, ValueEnum};
use tocsin_go::duration::parse_go_duration;

use super::failure::reason;

/// The version whose behaviour this is.
pub(super) const COMPATIBLE: &str = "0.35.1";

#[derive(Debug, Parser)]
#[command(
    name = "amtool",
    disable_help_subcommand = true,
    disable_help_flag = true,
    about = "View and modify the current Alertmanager state",
    help_template = "usage: amtool [<flags>] <command> [<args> ...]\n\n{about-with-newline}\n{all-args}{after-help}",
    after_help = "\
Examples:
  amtool alert                                  what is firing
  amtool alert explain HighLatency              who was notified, or why not
  amtool alert ack HighLatency                  \"I'm on it\": stop its notifications for 8 hours
  amtool silence add HighLatency -d 2h -c 'new disks on the way'
  amtool silence expire $(amtool silence query -q HighLatency)
  amtool config routes test severity=critical team=db

Any flag can be given a default in ~/.config/amtool/config.yml or /etc/amtool/config.yml,
for instance by the line `alertmanager.url: http://alerts.example:9093`."
)]
pub(super) struct Cli {
    #[command(flatten)]
    pub(super) global: Global,
    #[command(subcommand)]
    pub(super) command: Command,
}

/// The flags of every command.
#[derive(Debug, Args)]
#[command(next_help_heading = "Flags of every command")]
pub(super) struct Global {
    /// Layout of dates in tables, in Go's notation
    #[arg(
        global = true,
        long = "date.format",
        value_name = "LAYOUT",
        default_value = "2006-01-02 15:04:05 MST"
    )]
    pub(super) date_format: String,
    /// Log more, on standard error
    #[arg(global = true, long, short)]
    pub(super) verbose: bool,
    /// Address of the server, a node or a balancer; by default localhost:9093, or this host's service
    #[arg(global = true, long = "alertmanager.url", value_name = "URL")]
    pub(super) alertmanager_url: Option<String>,
    /// Output format: simple, extended or json
    #[arg(
        global = true,
        long,
        short,
        value_name = "FORMAT",
        default_value = "simple",
        value_enum,
        hide_possible_values = true
    )]
    pub(super) output: Output,
    /// Time limit of the whole command
    #[arg(global = true, long, value_name = "TIME", default_value = "30s", value_parser = positive)]
    pub(super) timeout: Duration,
    /// File with settings for HTTP (TLS, credentials, proxy), written like `http_config` in alertmanager.yml
    #[arg(global = true, long = "http.config.file", value_name = "FILE", value_parser = existing_file)]
    pub(super) http_config_file: Option<PathBuf>,
    /// Do not warn when the server has another version
    #[arg(global = true, long = "no-version-check")]
    pub(super) no_version_check: bool,
    /// Feature flags, as for the server: `classic-mode` and `utf8-strict-mode` decide how matchers are read
    #[arg(
        global = true,
        long = "enable-feature",
        value_name = "LIST",
        default_value = "",
        hide_default_value = true
    )]
    pub(super) enable_feature: String,
    /// Expand environment variables such as ${NAME} in configuration files
    #[arg(global = true, long = "config.expand-env")]
    pub(super) expand_env: bool,
    /// Merge these teams' files into a local configuration, as the server does with this flag
    #[arg(global = true, long = "config.teams", value_name = "GLOB")]
    pub(super) teams: Vec<String>,
    /// The label whose value is the name of a team's file
    #[arg(global = true, long = "config.team-label", value_name = "NAME", default_value = "team")]
    pub(super) team_label: String,
}

/// How answers are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Output {
    Simple,
    Extended,
    Json,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Show, add and acknowledge alerts, or explain their notifications
    Alert {
        #[command(subcommand)]
        command: AlertCommand,
    },
    /// Show, add, change and expire silences
    Silence {
        #[command(subcommand)]
        command: SilenceCommand,
    },
    /// Check configuration files and their templates
    CheckConfig(CheckConfigFlags),
    /// Show the cluster, or remove a dead member
    Cluster {
        #[command(subcommand)]
        command: ClusterCommand,
    },
    /// Show or reload the running configuration, and test its routes
    Config {
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Render notification templates
    Template {
        #[command(subcommand)]
        command: TemplateCommand,
    },
    /// Print the version
    Version,
}

/// What can be done with alerts.
#[derive(Debug, Subcommand)]
pub(super) enum AlertCommand {
    /// Show alerts, by default the active ones (default command)
    Query(AlertQueryFlags),
    /// Add an alert
    Add(AlertAddFlags),
    /// Acknowledge firing alerts, so that nobody is notified of them again
    #[command(after_help = "\
Each alert gets a silence of its own, which expires early 15 minutes after the alert resolves.
New alerts, and alerts whose labels change, still notify. Exit code 1 if no firing alert matches.

Examples:
  amtool alert ack HighLatency instance=web-1
  amtool alert ack team=db severity=critical --for 2h -c 'the disk is being replaced'
  amtool alert ack --take-over --owner=night-shift")]
    Ack(AlertAckFlags),
    /// Show acknowledged alerts and their owners
    Acks(AlertOwnerFlags),
    /// Withdraw acknowledgements: alerts that still fire are notified again
    #[command(after_help = "\
Example:
  amtool alert unack HighLatency instance=web-1")]
    Unack(AlertOwnerFlags),
    /// Show how alerts are routed, which notifications were sent, and what mutes the alerts
    Explain(AlertExplainFlags),
    /// Show the notifications that receivers would get for firing alerts; nothing is sent
    #[command(after_help = "\
Exit code 1 if no firing alert matches, or if a template cannot be rendered as configured.

Examples:
  amtool alert preview HighLatency
  amtool alert preview team=db --config.file=alertmanager.yml")]
    Preview(AlertPreviewFlags),
    /// List the outages of a period: who was notified, who acknowledged, and how they ended
    #[command(after_help = "\
Examples:
  amtool alert history --period=night
  amtool alert history team=db --from=2026-03-02T18:00 --to=2026-03-03T09:00")]
    History(AlertHistoryFlags),
    /// Show the noisiest alerts of the last week: how often and how long they fired, and how many notifications they caused
    #[command(after_help = "\
The week is today and the six days before, in UTC. Sums are over all alerts of a row:
one message about 50 alerts adds 1 to Messages and 50 to Notified. Repeats do not count.

Examples:
  amtool alert report
  amtool alert report team=db --by alertname,instance --csv > noise.csv")]
    Report(AlertReportFlags),
}

/// Which alerts.
#[derive(Debug, Args)]
pub(super) struct AlertQueryFlags {
    /// Include active alerts
    #[arg(long, short)]
    pub(super) active: bool,
    /// Include silenced alerts
    #[arg(long, short)]
    pub(super) silenced: bool,
    /// Include inhibited alerts
    #[arg(long, short)]
    pub(super) inhibited: bool,
    /// Include alerts that are too new to have been processed
    #[arg(long, short)]
    pub(super) unprocessed: bool,
    /// Only alerts of receivers whose whole name matches
    #[arg(long, short, value_name = "REGEX")]
    pub(super) receiver: Option<String>,
    #[command(flatten)]
    pub(super) watch: WatchFlags,
    /// name=value, name!=value, name=~regex or name!~regex; a first word without an operator is the alertname
    #[arg(value_name = "MATCHER")]
    pub(super) matchers: Vec<String>,
}

/// Whether to go on.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct WatchFlags {
    /// Poll the server and show changes, until Ctrl-C
    #[arg(long)]
    pub(super) watch: bool,
    /// Interval of --watch
    #[arg(long = "watch.interval", value_name = "TIME", default_value = "2s", value_parser = positive)]
    pub(super) interval: Duration,
}

/// What the new alert is.
#[derive(Debug, Args)]
pub(super) struct AlertAddFlags {
    /// Link to the source of the alert
    #[arg(
        long = "generator-url",
        value_name = "URL",
        default_value = "",
        hide_default_value = true
    )]
    pub(super) generator_url: String,
    /// Start time, such as 2026-11-22T10:00:00Z
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    pub(super) start: String,
    /// End time, such as 2026-11-22T12:00:00+01:00
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    pub(super) end: String,
    /// An annotation; may be repeated
    #[arg(long, value_name = "NAME=VALUE", action = ArgAction::Append)]
    pub(super) annotation: Vec<String>,
    /// Labels; a first word without an operator is the alertname
    #[arg(value_name = "LABEL=VALUE")]
    pub(super) labels: Vec<String>,
}

/// Which alerts, and for how long.
#[derive(Debug, Args)]
pub(super) struct AlertAckFlags {
    /// Who acknowledges them; by default your login, or else your Unix account
    #[arg(long, short, value_name = "NAME")]
    pub(super) author: Option<String>,
    /// Comment, such as what is being done
    #[arg(long, short, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub(super) comment: String,
    /// Duration, such as 30m, 2h30m or 1d
    #[arg(long = "for", value_name = "TIME", default_value = "8h")]
    pub(super) duration: String,
    /// Become the owner of alerts that others have acknowledged; nobody is notified
    #[arg(long)]
    pub(super) take_over: bool,
    /// Only alerts that this person has acknowledged
    #[arg(long, value_name = "NAME")]
    pub(super) owner: Option<String>,
    /// name=value, name!=value, name=~regex or name!~regex; a first word without an operator is the alertname
    #[arg(value_name = "MATCHER")]
    pub(super) matchers: Vec<String>,
}

/// Which alerts.
#[derive(Debug, Args)]
pub(super) struct AlertOwnerFlags {
    /// Only alerts that this person has acknowledged
    #[arg(long, value_name = "NAME")]
    pub(super) owner: Option<String>,
    /// Matchers, such as name=value; resolved alerts match too
    #[arg(value_name = "MATCHER")]
    pub(super) matchers: Vec<String>,
}

/// Which alerts.
#[derive(Debug, Args)]
pub(super) struct AlertExplainFlags {
    /// Matchers, such as name=value; alerts in any state match
    #[arg(value_name = "MATCHER")]
    pub(super) matchers: Vec<String>,
}

/// Which alerts, and by which configuration.
#[derive(Debug, Args)]
pub(super) struct AlertPreviewFlags {
    /// Use the routes, receivers and templates of this file in place of the server's
    #[arg(long = "config.file", value_name = "FILE", value_parser = existing_file)]
    pub(super) file: Option<PathBuf>,
    /// With --config.file: URL for links in notifications
    #[arg(long = "web.external-url", value_name = "URL")]
    pub(super) external_url: Option<String>,
    /// With --config.file: the wording of built-in messages, alertmanager or readable
    #[arg(
        long = "notify.style",
        value_name = "STYLE",
        default_value = "alertmanager",
        hide_possible_values = true
    )]
    pub(super) style: tocsin_node::options::Style,
    /// Only receivers whose whole name matches
    #[arg(long, short, value_name = "REGEX")]
    pub(super) receiver: Option<String>,
    /// Matchers, such as name=value; alerts in any state match
    #[arg(value_name = "MATCHER")]
    pub(super) matchers: Vec<String>,
}

/// Which outages.
#[derive(Debug, Args)]
pub(super) struct AlertHistoryFlags {
    /// Period to show: `night` (18:00 to 09:00), or a duration that ends now, such as 7d
    #[arg(long, value_name = "PERIOD", default_value = "24h")]
    pub(super) period: String,
    /// Start of the period
    #[arg(long, value_name = "TIME")]
    pub(super) from: Option<String>,
    /// End of the period
    #[arg(long, value_name = "TIME")]
    pub(super) to: Option<String>,
    /// Only groups of this receiver
    #[arg(long, short, value_name = "NAME")]
    pub(super) receiver: Option<String>,
    /// Write CSV
    #[arg(long)]
    pub(super) csv: bool,
    /// Show this many outages; by default 50, and all in CSV
    #[arg(long, value_name = "N")]
    pub(super) limit: Option<usize>,
    /// Skip this many of the latest outages
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(super) offset: usize,
    /// Matchers, such as name=value; only matching alerts are included
    #[arg(value_name = "MATCHER")]
    pub(super) matchers: Vec<String>,
}

/// Which alerts, and how they are summed.
#[derive(Debug, Args)]
pub(super) struct AlertReportFlags {
    /// Labels to sum by, separated by commas
    #[arg(long, value_name = "NAMES", default_value = "alertname")]
    pub(super) by: String,
    /// Show this many rows; by default 20 in a table, and all as CSV or JSON
    #[arg(long, value_name = "N")]
    pub(super) limit: Option<usize>,
    /// Write CSV
    #[arg(long)]
    pub(super) csv: bool,
    /// Matchers, such as name=value; resolved alerts match too
    #[arg(value_name = "MATCHER")]
    pub(super) matchers: Vec<String>,
}

/// What can be done with silences.
#[derive(Debug, Subcommand)]
pub(super) enum SilenceCommand {
    /// Add a silence and print its ID
    #[command(after_help = "\
Examples:
  amtool silence add HighLatency -d 2h -c 'new disks on the way'
  amtool silence add 'instance=~\"db[12]:.*\"' severity=warning -d 1d -c 'upgrade' --dry-run
  amtool silence add rack=r12 --start 'tomorrow 9:00 to 11:00' -c 'new switch'

Times without an offset are in this machine's zone, or in that of $TZ.")]
    Add(SilenceAddFlags),
    /// Expire silences now
    Expire(SilenceExpireFlags),
    /// Add silences from JSON, as written by `silence query -o json`
    Import(SilenceImportFlags),
    /// Show silences, by default active and pending ones (default command)
    Query(SilenceQueryFlags),
    /// Change when silences start and end, or their comment
    Update(SilenceUpdateFlags),
}

/// What the new silence is.
#[derive(Debug, Args)]
pub(super) struct SilenceAddFlags {
    /// Author; by default your login, or else your Unix account
    #[arg(long, short, value_name = "NAME")]
    pub(super) author: Option<String>,
    /// Allow a silence without a comment
    #[arg(long = "no-require-comment", hide = true)]
    pub(super) no_require_comment: bool,
    /// Duration, such as 30m, 2h30m, 1d or 1w
    #[arg(long, short, value_name = "TIME", default_value = "1h")]
    pub(super) duration: String,
    /// Start, such as 2026-11-22T10:00:00Z or 'tomorrow 9am', or start and end: 'tomorrow 9:00 to 11:00'
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    pub(super) start: String,
    /// End time instead of a duration, such as 18:00, 'monday 9am' or 2026-11-22T12:00:00+01:00
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    pub(super) end: String,
    /// Comment: why this is silenced
    #[arg(long, short, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub(super) comment: String,
    /// An annotation; may be repeated
    #[arg(long, value_name = "NAME=VALUE", action = ArgAction::Append)]
    pub(super) annotation: Vec<String>,
    /// Only show the alerts that would be silenced
    #[arg(long = "dry-run")]
    pub(super) dry_run: bool,
    /// name=value, name!=value, name=~regex or name!~regex; a first word without an operator is the alertname
    #[arg(value_name = "MATCHER")]
    pub(super) matchers: Vec<String>,
}

/// Which silences.
#[derive(Debug, Args)]
pub(super) struct SilenceExpireFlags {
    /// IDs of the silences, as shown by `silence query`
    #[arg(value_name = "ID")]
    pub(super) ids: Vec<String>,
}

/// Which file, and how.
#[derive(Debug, Args)]
pub(super) struct SilenceImportFlags {
    /// Add every silence as a new one, even if the server has it already
    #[arg(long, short)]
    pub(super) force: bool,
    /// Number of concurrent requests
    #[arg(long, short, value_name = "N", default_value_t = 8, value_parser = workers)]
    pub(super) worker: usize,
    /// File to read; by default standard input
    #[arg(value_name = "FILE", value_parser = existing_file)]
    pub(super) file: Option<PathBuf>,
}

/// Which silences, and what of them.
#[derive(Debug, Args)]
pub(super) struct SilenceQueryFlags {
    /// Show expired silences instead
    #[arg(long)]
    pub(super) expired: bool,
    /// Only show IDs
    #[arg(long, short)]
    pub(super) quiet: bool,
    /// Only silences by this author
    #[arg(long = "created-by", value_name = "NAME", default_value = "", hide_default_value = true)]
    pub(super) created_by: String,
    /// Only the silence with this ID
    #[arg(long, value_name = "ID", default_value = "", hide_default_value = true)]
    pub(super) id: String,
    /// Only silences that end within this time; with --expired, that ended within it
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = span)]
    pub(super) within: Duration,
    #[command(flatten)]
    pub(super) watch: WatchFlags,
    /// Matchers that a silence must contain, word for word; a first word without an operator is the alertname
    #[arg(value_name = "MATCHER")]
    pub(super) matchers: Vec<String>,
}

/// What to change.
#[derive(Debug, Args)]
pub(super) struct SilenceUpdateFlags {
    /// Only show IDs
    #[arg(long, short)]
    pub(super) quiet: bool,
    /// New duration, counted from the start of the silence
    #[arg(long, short, value_name = "TIME", default_value = "", hide_default_value = true)]
    pub(super) duration: String,
    /// Start, such as 2026-11-22T10:00:00Z or 'tomorrow 9am', or start and end: 'tomorrow 9:00 to 11:00'
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    pub(super) start: String,
    /// End time instead of a duration, such as 18:00, 'monday 9am' or 2026-11-22T12:00:00+01:00
    #[arg(long, value_name = "TIME", default_value = "", hide_default_value = true)]
    pub(super) end: String,
    /// Comment: why this is silenced
    #[arg(long, short, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub(super) comment: String,
    /// IDs of the silences, as shown by `silence query`
    #[arg(value_name = "ID")]
    pub(super) ids: Vec<String>,
}

/// Which files.
#[derive(Debug, Args)]
pub(super) struct CheckConfigFlags {
    /// Fail if there are warnings; hints do not count
    #[arg(long)]
    pub(super) strict: bool,
    /// Files to check; by default standard input
    #[arg(value_name = "FILE", value_parser = existing_file)]
    pub(super) files: Vec<PathBuf>,
}

/// What can be done with the cluster.
#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Show the state of the cluster, and with `-o extended` its members
    Show(WatchFlags),
    /// Show which cluster secret or CA each member uses; fails while they differ
    Credentials,
    /// Make all nodes forget a member that has been gone for five minutes; it may join again
    Forget {
        /// The member's name or cluster address, as on the status page
        name: String,
    },
}

/// What can be done with configurations.
#[derive(Debug, Subcommand)]
pub(super) enum ConfigCommand {
    /// Show the running configuration
    Show,
    /// Check the configuration on all nodes, and reload only if every node passes
    #[command(after_help = "\
Each node reads its own files: copy them to all nodes first. Exit code 1 unless all live nodes have reloaded.")]
    Reload,
    /// Show or test the routing tree, or compare it with that of a file
    Routes {
        /// Configuration file to use in place of the server's configuration
        #[arg(global = true, long = "config.file", value_name = "FILE", value_parser = existing_file)]
        file: Option<PathBuf>,
        #[command(subcommand)]
        command: RoutesCommand,
    },
    /// The same as `check-config`
    Check(CheckConfigFlags),
    /// Print a file with each ${NAME} replaced by its environment variable, secrets too, and with
    /// --config.teams merged in
    Expand {
        /// Configuration file
        #[arg(value_name = "FILE", required = true, value_parser = existing_file)]
        file: PathBuf,
    },
}

/// What can be done with routes.
#[derive(Debug, Subcommand)]
pub(super) enum RoutesCommand {
    /// Show the routing tree
    Show,
    /// Show which receivers an alert with these labels reaches
    #[command(after_help = "\
Example:
  amtool config routes test --config.file=alertmanager.yml --tree severity=critical team=db")]
    Test(RoutesTestFlags),
    /// Show which of the last week's alerts a file would route differently
    #[command(after_help = "\
Changes nothing and sends nothing. Exit code 0: same, 1: different, 2: trouble.

Examples:
  amtool config routes diff alertmanager.yml
  amtool config routes diff --config.file=old.yml --alerts=alerts.json new.yml")]
    Diff(RoutesDiffFlags),
    /// Print the labels of the last week's alerts as JSON, for `diff --alerts`
    ExportAlerts,
}

/// What to compare.
#[derive(Debug, Args)]
pub(super) struct RoutesDiffFlags {
    /// Output of `config routes export-alerts` to use in place of the server's alerts
    #[arg(long, value_name = "FILE", value_parser = existing_file)]
    pub(super) alerts: Option<PathBuf>,
    /// The team files that belong to --config.file; by default those of --config.teams
    #[arg(long = "before.teams", value_name = "PATTERN")]
    pub(super) before_teams: Vec<String>,
    /// The changed configuration file
    #[arg(value_name = "FILE", value_parser = existing_file)]
    pub(super) changed: PathBuf,
}

/// Which alert, and what is expected.
#[derive(Debug, Args)]
pub(super) struct RoutesTestFlags {
    /// Fail unless the alert reaches exactly these receivers, separated by commas
    #[arg(
        long = "verify.receivers",
        value_name = "NAMES",
        default_value = "",
        hide_default_value = true
    )]
    pub(super) verify_receivers: String,
    /// Also show the routes that match
    #[arg(long)]
    pub(super) tree: bool,
    /// Run the routing tests in this file, in place of one alert
    #[arg(long = "test-file", value_name = "FILE", value_parser = existing_file)]
    pub(super) test_file: Option<PathBuf>,
    /// Labels of the alert
    #[arg(value_name = "LABEL=VALUE")]
    pub(super) labels: Vec<String>,
}

/// What can be done with templates.
#[derive(Debug, Subcommand)]
pub(super) enum TemplateCommand {
    /// Render a template with sample data or your own
    #[command(after_help = "\
Example:
  amtool template render --template.glob='/etc/alertmanager/*.tmpl' \\
      --template.text='{{ template \"slack.default.title\" . }}'")]
    Render(RenderFlags),
}

/// What to render.
#[derive(Debug, Args)]
pub(super) struct RenderFlags {
    /// Template files to load; may be repeated
    #[arg(long = "template.glob", value_name = "GLOB", required = true, action = ArgAction::Append)]
    pub(super) globs: Vec<String>,
    /// Template to render
    #[arg(long = "template.text", value_name = "TEXT", required = true)]
    pub(super) text: String,
    /// Kind of output: text, or html with escaping
    #[arg(
        long = "template.type",
        value_name = "TYPE",
        default_value = "text",
        value_enum,
        hide_possible_values = true
    )]
    pub(super) kind: Kind,
    /// JSON file with the data, in the form that webhooks receive; by default a sample
    #[arg(long = "template.data", value_name = "FILE")]
    pub(super) data: Option<PathBuf>,
}

/// How values are escaped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Kind {
    Html,
    Text,
}

/// A Go duration; a negative one is none at all.
fn span(text: &str) -> Result<Duration, String> {
    let span = parse_go_duration(text).map_err(|error| error.to_string())?;
    Ok(span.try_into().unwrap_or(Duration::ZERO))
}

pub(super) fn positive(text: &str) -> Result<Duration, String> {
    match span(text)? {
        Duration::ZERO => Err(format!("must be more than nothing: {text:?}")),
        span => Ok(span),
    }
}

fn workers(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count @ 1..=1024) => Ok(count),
        _ => Err(format!("not a number from 1 to 1024: {text:?}")),
    }
}

/// `-` is standard input where a file is read.
pub(super) fn existing_file(text: &str) -> Result<PathBuf, String> {
    let path = Path::new(text);
    match path.metadata() {
        Ok(metadata) if metadata.is_dir() => Err(format!("'{text}' is a directory")),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            Err(format!("path '{text}' does not exist"))
        }
        Err(error) => Err(format!("path '{text}': {}", reason(&error))),
        Ok(_) => Ok(path.to_owned()),
    }
}

/// The form in which scripts read the version, then our own.
pub(super) fn version() -> String {
    let ours = env!("CARGO_PKG_VERSION");
    let revision = crate::cli::revision();
    let (os, arch) = (std::env::consts::OS, std::env::consts::ARCH);
    let arch = if arch == "x86_64" { "amd64" } else { arch };
    format!(
        "amtool, version {COMPATIBLE} (branch: main, revision: {revision})\n  build user:       tocsin\n  \
         platform:         {os}/{arch}\n  tocsin version:   {ours}\n"
    )
}

/// The help of a command.
pub(super) fn help(root: &mut clap::Command, path: &[String]) -> String {
    root.build();
    let mut command = root;
    for name in path {
        match command.find_subcommand(name) {
            Some(_) => command = command.find_subcommand_mut(name).expect("was just found"),
            None => break,
        }
    }
    command.render_help().to_string()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn commands_are_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn help_names_what_a_command_takes() {
        let help = help(&mut Cli::command(), &["silence".to_owned(), "add".to_owned()]);
        for part in ["--duration", "--dry-run", "--alertmanager.url", "MATCHER"] {
            assert!(help.contains(part), "no {part} in\n{help}");
        }
        assert!(!help.contains("require-comment"), "{help}");
    }

    #[track_caller]
    fn check_manuals(command: &clap::Command, path: &[String]) {
        let page = crate::man::page("amtool", Cli::command(), path);
        let name = [&["amtool".to_owned()], path].concat().join("-");
        let parts = [
            format!("\n.TH {name} 1 "),
            format!("\n.SH NAME\n{} \\- ", name.replace('-', "\\-")),
            "\n.SH SYNOPSIS\n".to_owned(),
            "\n.SH \"FLAGS OF EVERY COMMAND\"\n".to_owned(),
        ];
        for part in parts {
            assert!(page.contains(&part), "no {part:?} in:\n{page}");
        }
        for below in command.get_subcommands() {
            check_manuals(below, &[path, &[below.get_name().to_owned()]].concat());
        }
    }

    #[test]
    fn each_command_has_a_manual_page() {
        check_manuals(&Cli::command(), &[]);
    }
}
