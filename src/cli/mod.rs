//! The command line: one subcommand a mode. Flags look and fail as Alertmanager's do.
//! Turns words into values; starts nothing.

mod arguments;
mod ignored;
mod image;
mod node;

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgAction, Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use tocsin_service::mistake::nearest;

use crate::complete::{self, Shell};
use crate::man;

pub(crate) use arguments::expand_files;
pub(crate) use image::has_unused_data_mount;
pub(crate) use node::NodeFlags;

/// Everything `tocsin` can be.
#[derive(Debug, Parser)]
#[command(
    name = "tocsin",
    version = version(),
    propagate_version = true,
    about,
    disable_help_subcommand = true,
    infer_subcommands = false
)]
#[command(after_help = "Start with `tocsin demo`. `tocsin COMMAND --help` explains a command.\n\
        `tocsin-setup` sets up a host. The manual is in /usr/share/doc/tocsin/manual.\n\n\
        With flags but no command, or under the name `alertmanager`, the program runs `tocsin node`. \
        Under the name `amtool`, it runs `tocsin amtool`.")]
struct Cli {
    #[command(subcommand)]
    mode: Mode,
}

/// One mode and its flags.
#[derive(Debug, Subcommand)]
pub(crate) enum Mode {
    /// An alert node: a drop-in for Prometheus Alertmanager that shares alerts with its peers
    #[command(after_help = node::EXAMPLE)]
    Node(Box<NodeFlags>),
    /// The balancer in front of the nodes, with health checks, retries and a stats dashboard
    Lb(Box<tocsin_lb::Flags>),
    /// Alertmanager's command line tool: query alerts, manage silences, check configuration files
    #[command(disable_help_flag = true)]
    Amtool {
        /// amtool parses these arguments itself
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, hide = true)]
        words: Vec<OsString>,
    },
    /// Check the health of a cluster, and name the cause and remedy of each problem
    Doctor(crate::amtool::doctor::Flags),
    /// Run a test cluster on this machine: three nodes and a balancer
    Demo(DemoFlags),
    /// Save this host's node to an archive: data, configuration and templates. The node may be running
    Backup(crate::backup::BackupFlags),
    /// Restore an archive on this host's stopped node, or verify it with --check
    Restore(crate::backup::RestoreFlags),
    /// Import the configuration, flags and state of an installed Alertmanager and HAProxy
    Migrate(Box<crate::migrate::Flags>),
    /// Describe a secure cluster in one directory: hosts, certificates, logins and settings
    Site(crate::site::Flags),
    /// Create cluster secrets and password hashes
    #[command(subcommand)]
    Secret(SecretCommand),
    /// Helpers of the command tocsin-setup, which sets up a host
    #[command(subcommand, hide = true)]
    Setup(Box<crate::setup::Command>),
}

/// What to do with secrets.
#[derive(Clone, Copy, Debug, Subcommand)]
pub(crate) enum SecretCommand {
    /// Print a new cluster secret, for every node's --cluster.secret-file
    New,
    /// Print the hash of the password on standard input, for the users in web.yml and lb.yml
    Hash,
    /// Print the hash of the token or proxy secret on standard input, for --web.access-file
    HashToken,
}

/// The flags of `tocsin demo`.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct DemoFlags {
    /// The first of the nine ports used: balancer, three nodes, stats dashboard, three cluster
    /// ports, receiver
    #[arg(long, default_value_t = 19_090, value_parser = clap::value_parser!(u16).range(1..=65_520))]
    pub(crate) port_base: u16,
}

/// What to do with a command line that is not a run.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// Help or version was asked for: print on standard output, exit 0.
    Text(String),
    /// The command line is wrong: print on standard error, exit 1.
    Wrong(String),
}

/// The words of amtool, its own name first, when that is what was called.
pub(crate) fn amtool_words(words: &[OsString]) -> Option<&[OsString]> {
    let name = words.first().map(std::path::Path::new).and_then(|path| path.file_name());
    if name.is_some_and(|name| name == "amtool") {
        return Some(words);
    }
    words.get(1).filter(|mode| *mode == "amtool").map(|_| &words[1..])
}

/// Reads the words, the first of which is the program's name.
/// # Errors
/// [`Refusal`] with the text to print.
pub(crate) fn parse(words: impl IntoIterator<Item = OsString>) -> Result<Mode, Refusal> {
    let mut words = arguments::read(words)?;
    let called = Called::by(&words);
    if called == Called::Tocsin && words.get(1).is_some_and(|word| word == "help") {
        words.remove(1);
        words.push("--help".into());
    }

    let mut command = Cli::command();
    if let Some(text) = completion(&mut command, called, &words) {
        return Err(Refusal::Text(text));
    }
    if words.iter().skip(1).any(|word| word == "--help-man") {
        return Err(Refusal::Text(manual(command, called, &words)));
    }
    if called == Called::Alertmanager && words.iter().skip(1).any(|word| word == "--version") {
        return Err(Refusal::Text(upstream_version("alertmanager")));
    }
    if called == Called::Alertmanager || begins_with_node_flag(&words) {
        words.insert(1, "node".into());
    }
    if words.iter().skip(1).any(|word| word == "-h") {
        command = command.mut_subcommand("node", node::with_short_help);
    }

    let matches = image::with_defaults(command, words.len() > 2).try_get_matches_from(words);
    let parsed = matches.and_then(|mut matches| Cli::from_arg_matches_mut(&mut matches));
    parsed.map(|cli| cli.mode).map_err(|error| refusal(&error, called))
}

/// prometheus-operator gives the entry point of an image flags and no command.
fn begins_with_node_flag(words: &[OsString]) -> bool {
    let first = words.get(1).filter(|word| *word != "--help" && *word != "--version");
    first.is_some_and(|word| word.as_encoded_bytes().starts_with(b"--"))
}

/// Why one flag of a node, `--name=value`, would not be taken; `None` if it would.
pub(crate) fn why_refused(flag: &str) -> Option<String> {
    match parse(["tocsin".into(), "node".into(), OsString::from(flag)]) {
        Err(Refusal::Wrong(text)) => {
            let first = text.lines().next().unwrap_or("");
            Some(first.trim_start_matches("tocsin: error: ").to_owned())
        }
        Ok(_) | Err(Refusal::Text(_)) => None,
    }
}

/// Whether a node's flag, named without dashes, can have several values.
pub(crate) fn is_repeatable(name: &str) -> bool {
    let command = Cli::command();
    let mut flags = command.find_subcommand("node").into_iter().flat_map(Command::get_arguments);

    flags
        .any(|flag| flag.get_long() == Some(name) && matches!(flag.get_action(), ArgAction::Append))
}

/// The name under which the binary was called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Called {
    Tocsin,
    Alertmanager,
}

impl Called {
    fn by(words: &[OsString]) -> Self {
        let name = words.first().map(std::path::Path::new).and_then(|path| path.file_name());
        match name.and_then(|name| name.to_str()) {
            Some("alertmanager" | "prometheus-alertmanager") => Self::Alertmanager,
            _ => Self::Tocsin,
        }
    }

    fn program(self) -> &'static str {
        match self {
            Self::Tocsin => "tocsin",
            Self::Alertmanager => "alertmanager",
        }
    }
}

/// What upstream's `--completion-` flags ask for: a shell's script, or the words that fit.
fn completion(command: &mut Command, called: Called, words: &[OsString]) -> Option<String> {
    let words: Vec<&str> = words.iter().skip(1).filter_map(|word| word.to_str()).collect();
    let at = words.iter().position(|word| word.starts_with("--completion-"))?;
    let program = called.program();
    match words[at] {
        "--completion-script-bash" => Some(complete::script(Shell::Bash, program)),
        "--completion-script-zsh" => Some(complete::script(Shell::Zsh, program)),
        "--completion-script-fish" => Some(complete::script(Shell::Fish, program)),
        "--completion-bash" => {
            command.build();
            let given: Vec<String> =
                words[at + 1..].iter().map(|word| (*word).to_owned()).collect();
            let root = match called {
                Called::Tocsin if given.len() > 1 && given[0] == "amtool" => {
                    return Some(crate::amtool::completions(&given[1..]));
                }
                Called::Tocsin => &*command,
                Called::Alertmanager => command.find_subcommand("node")?,
            };
            Some(complete::candidates(root, &given, |_| None))
        }
        _ => None,
    }
}

/// The manual page of the command that is named before `--help-man`.
fn manual(command: Command, called: Called, words: &[OsString]) -> String {
    let root = match called {
        Called::Tocsin => command,
        Called::Alertmanager => command.find_subcommand("node").cloned().unwrap_or(command),
    };
    let names = words.iter().skip(1).filter_map(|word| word.to_str());
    let names: Vec<String> =
        names.take_while(|word| !word.starts_with('-')).map(str::to_owned).collect();
    man::page(called.program(), root, &names)
}

fn version() -> String {
    let version = env!("CARGO_PKG_VERSION");
    match tocsin_service::revision::get() {
        "" => version.to_owned(),
        commit => format!("{version} (commit {commit})"),
    }
}

/// The commit as Alertmanager's programs print it.
pub(crate) fn revision() -> &'static str {
    match tocsin_service::revision::get() {
        "" => "unknown",
        commit => commit,
    }
}

/// The form in which tools read a version out of Alertmanager's programs.
fn upstream_version(program: &str) -> String {
    format!(
        "{program}, version {} (branch: main, revision: {})\n  build user:       tocsin\n  platform:         {}/{}\n",
        tocsin_node::VERSION,
        revision(),
        std::env::consts::OS,
        std::env::consts::ARCH,
    )
}

fn refusal(error: &clap::Error, called: Called) -> Refusal {
    if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) {
        return Refusal::Text(error.to_string());
    }
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        return Refusal::Wrong(error.to_string());
    }

    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };
    let flag = context(ContextKind::InvalidArg).split([' ', '=', '[']).next().unwrap_or("");
    let text = match error.kind() {
        ErrorKind::UnknownArgument if flag.starts_with("--") => unknown_flag(error, flag),
        ErrorKind::UnknownArgument => format!("unexpected {flag}"),
        ErrorKind::InvalidSubcommand => {
            unknown_command(error, context(ContextKind::InvalidSubcommand))
        }
        ErrorKind::ArgumentConflict => {
            format!("flag '{}' cannot be repeated", flag.trim_start_matches('-'))
        }
        ErrorKind::InvalidValue if context(ContextKind::InvalidValue).is_empty() => {
            format!("expected argument for flag '{flag}'")
        }
        ErrorKind::ValueValidation => match std::error::Error::source(error) {
            Some(cause) => format!("{cause} (flag '{flag}')"),
            None => one_line(error),
        },
        _ => one_line(error),
    };
    Refusal::Wrong(format!("{}: error: {text}\n", called.program()))
}

fn unknown_flag(error: &clap::Error, flag: &str) -> String {
    let hint = match error.get(ContextKind::SuggestedArg) {
        Some(ContextValue::String(near)) => format!(" (did you mean {near}?)"),
        _ => String::new(),
    };
    format!("unknown long flag '{flag}', try --help{hint}")
}

fn unknown_command(error: &clap::Error, name: &str) -> String {
    let suggested = match error.get(ContextKind::SuggestedSubcommand) {
        Some(ContextValue::Strings(names)) => names.as_slice(),
        _ => &[],
    };

    // clap also suggests hidden commands, and names that share only a few letters.
    let command = Cli::command();
    let is_visible = |name: &&str| !command.find_subcommand(name).is_some_and(Command::is_hide_set);
    let nearest = nearest(name, suggested.iter().map(String::as_str).filter(is_visible));

    let hint = nearest.map_or_default(|name| format!(" (did you mean {name}?)"));
    format!("unknown command '{name}', try --help{hint}")
}

/// The first paragraph of the library's own text.
fn one_line(error: &clap::Error) -> String {
    let text = error.to_string();
    let first: Vec<&str> =
        text.lines().take_while(|line| !line.is_empty()).map(str::trim).collect();
    first.join(" ").trim_start_matches("error: ").to_owned()
}

#[cfg(test)]
mod tests {
    use tocsin_node::options::Features;

    use super::*;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[track_caller]
    fn check_refused(line: &str, expected: &str) {
        match parse(words(line)) {
            Err(Refusal::Wrong(text)) => assert_eq!(text, format!("{expected}\n")),
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    fn node(line: &str) -> NodeFlags {
        match parse(words(line)) {
            Ok(Mode::Node(flags)) => *flags,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn wrong_flags_are_told_as_upstream_tells_them() {
        check_refused(
            "alertmanager --nope",
            "alertmanager: error: unknown long flag '--nope', try --help",
        );
        check_refused("alertmanager foo", "alertmanager: error: unexpected foo");
        check_refused(
            "alertmanager --config.file=a --config.file=b",
            "alertmanager: error: flag 'config.file' cannot be repeated",
        );
        check_refused(
            "alertmanager --log.silences --no-log.silences",
            "alertmanager: error: flag 'log.silences' cannot be repeated",
        );
        check_refused(
            "tocsin node --web.listen-address",
            "tocsin: error: expected argument for flag '--web.listen-address'",
        );
    }

    #[test]
    fn a_missing_command_fails_with_the_help() {
        for (line, command) in
            [("tocsin", "demo"), ("tocsin secret", "hash"), ("tocsin setup", "check")]
        {
            let Err(Refusal::Wrong(text)) = parse(words(line)) else { panic!("{line}") };

            assert!(text.contains(&format!("Usage: {line} ")), "{text}");
            assert!(text.contains(&format!("\n  {command}")), "{text}");
        }
    }

    #[test]
    fn an_unknown_command_points_to_the_help() {
        for name in ["xyz", "status", "alert", "setp"] {
            let expected = format!("tocsin: error: unknown command '{name}', try --help");
            check_refused(&format!("tocsin {name}"), &expected);
        }
        check_refused(
            "tocsin docter",
            "tocsin: error: unknown command 'docter', try --help (did you mean doctor?)",
        );
    }

    #[track_caller]
    fn check_manual(line: &str, parts: &[&str]) {
        let page = match parse(words(line)) {
            Err(Refusal::Text(page)) => page,
            other => panic!("{other:?}"),
        };
        for part in parts {
            assert!(page.contains(part), "no {part:?} in:\n{page}");
        }
    }

    #[test]
    fn the_short_help_of_a_node_fits_two_screens_and_the_long_one_has_every_flag() {
        let help = |line| match parse(words(line)) {
            Err(Refusal::Text(text)) => text,
            other => panic!("{other:?}"),
        };
        let short = help("tocsin node -h");
        let long = help("tocsin node --help");

        assert!(short.lines().count() <= 50 && short.contains("Example"), "{short}");
        for name in node::COMMON_FLAGS {
            assert!(short.contains(&format!("      --{name}")), "{name}: {short}");
        }

        let command = Cli::command();
        let flags = command.find_subcommand("node").unwrap().get_arguments();
        for name in flags.filter(|flag| !flag.is_hide_set()).filter_map(clap::Arg::get_long) {
            assert!(long.contains(&format!("      --{name}")), "{name}");
        }
    }

    #[test]
    fn help_is_also_a_command_and_points_to_the_setup_and_the_manual() {
        check_manual("tocsin help", &["Commands:", "`tocsin-setup`", "/manual"]);
        check_manual("tocsin help site", &["--add-user"]);
    }

    #[test]
    fn each_mode_has_a_manual_page() {
        let flags = ["\n.SH NAME\n", "\n.SH OPTIONS\n", "\\-\\-config.file"];
        check_manual("alertmanager --help-man", &["\n.TH alertmanager 1 "]);
        check_manual("alertmanager --config.file=x --help-man", &flags);
        check_manual("tocsin node --help-man", &["\n.TH tocsin-node 1 "]);
        check_manual("tocsin node --help-man", &flags);
        check_manual("tocsin secret new --help-man", &["\n.TH tocsin-secret-new 1 "]);
        check_manual("tocsin --help-man", &["\n.TH tocsin 1 ", "tocsin\\-lb(1)"]);
    }

    #[test]
    fn one_peer_flag_may_hold_a_list() {
        let flags = node("alertmanager --cluster.peer=a:1,b,[::1], --cluster.peer=c:2;[::2]:3");
        let peers = flags.options(Features::default()).expect("good").cluster.peers;

        assert_eq!(peers, ["a:1", "b:9094", "[::1]:9094", "c:2", "[::2]:3"]);
    }

    #[test]
    fn peers_and_listeners_may_be_repeated() {
        let flags = node(
            "alertmanager --cluster.peer=a:1 --cluster.peer b:2 --web.listen-address=:1 --web.listen-address=:2",
        );
        let options = flags.options(Features::default()).expect("good");
        assert_eq!(options.cluster.peers, ["a:1", "b:2"]);
        assert_eq!(options.web_listen_addresses, [":1", ":2"]);
    }

    #[test]
    fn flags_are_taken_as_the_operator_writes_them() {
        let flags = node("tocsin --web.timeout=30 --silences.max-per-silence-bytes=65536");
        let options = flags.options(Features::default()).expect("good");
        assert_eq!((options.web_timeout.as_secs(), options.silence_max_size_bytes), (30, 65_536));
        check_manual("tocsin --help", &["Commands:"]);
    }

    #[test]
    fn default_address_goes_when_one_is_given() {
        let addresses =
            |line| node(line).options(Features::default()).expect("good").web_listen_addresses;
        assert_eq!(addresses("tocsin node"), [":9093"]);
        assert_eq!(addresses("tocsin node --web.listen-address=[::1]:0"), ["[::1]:0"]);
    }

    #[test]
    fn booleans_have_a_no_form() {
        assert!(
            node("tocsin node --log.silences")
                .options(Features::default())
                .expect("good")
                .log_silences
        );
        let flags = node("tocsin node --no-log.silences --no-web.api-v1");
        let options = flags.options(Features::default()).expect("good");
        assert!(!options.log_silences && !options.web_api_v1);
    }

    #[test]
    fn each_mode_tells_its_version() {
        for line in ["tocsin --version", "tocsin node --version", "tocsin lb --version"] {
            match parse(words(line)) {
                Err(Refusal::Text(text)) => assert!(text.contains(env!("CARGO_PKG_VERSION"))),
                other => panic!("{line}: {other:?}"),
            }
        }
    }

    #[test]
    fn empty_route_prefix_is_none() {
        let options = node("alertmanager --web.route-prefix=").options(Features::default());
        assert_eq!(options.expect("good").web_route_prefix, None);
    }

    #[test]
    fn memory_ratio_counts_only_with_its_feature() {
        let flags = node("alertmanager --auto-gomemlimit.ratio=2");
        assert!(flags.options(Features::default()).is_ok());
        let on = Features { auto_gomemlimit: true, ..Features::default() };
        assert!(flags.options(on).is_err_and(|why| why.contains("less than or equal to 1")));
        let refused =
            |line: &str| node(line).options(Features::default()).err().unwrap_or_default();
        for (line, expected) in [
            ("--auto-gomemlimit --auto-gomemlimit.ratio=2", "less than or equal to 1"),
            ("--auto-gomemlimit --auto-gomemlimit.refresh-interval=-5s", "or equal to 0"),
            ("--auto-gomemlimit.refresh-interval=-5s", ""),
            ("--auto-gomemlimit --auto-gomemlimit.refresh-interval=1m", ""),
            ("--no-auto-gomemlimit --auto-gomemlimit.ratio=2", ""),
        ] {
            let found = refused(&format!("alertmanager {line}"));
            assert!(found.contains(expected) && found.is_empty() == expected.is_empty(), "{line}");
        }
    }

    #[test]
    fn flags_of_an_api_that_is_not_built_are_taken() {
        node(
            "alertmanager --api.connect.unary-concurrency=5 --api.connect.stream-concurrency 0 \
             --api.connect.unary-timeout=-1s --api.connect.stream-idle-timeout=1h30m \
             --api.connect.stream-lifetime=0 --api.connect.read-max-bytes=1 \
             --api.connect.send-max-bytes=2 --api.connect.max-request-body-bytes=3",
        );
        let flag = "--api.connect.unary-timeout=soon";
        assert!(why_refused(flag).is_some_and(|why| why.contains(flag.split('=').next().unwrap())));
    }

    #[test]
    fn empty_cluster_address_is_kept() {
        assert_eq!(
            node("tocsin node --cluster.listen-address=")
                .options(Features::default())
                .expect("good")
                .cluster
                .listen,
            ""
        );
    }

    #[test]
    fn amtools_commands_and_flags_are_completed() {
        for (line, expected) in [
            ("amto", "amtool\n"),
            ("amtool sil", "silence\n"),
            ("amtool alert ex", "explain\n"),
            ("amtool silence add --comm", "--comment\n"),
        ] {
            let words = ["tocsin", "--completion-bash"].into_iter().chain(line.split(' '));
            let Err(Refusal::Text(found)) = parse(words.map(OsString::from)) else { panic!() };

            assert_eq!(found, expected);
        }
    }
}
