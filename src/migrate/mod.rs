//! `tocsin migrate`: an installed Alertmanager and HAProxy into Tocsin's files. It reads theirs and never changes them,
//! says what it did, and can be undone. It starts and stops nothing.

mod account;
mod command;
mod dropped;
pub(crate) mod files;
mod follow;
mod found;
mod instructions;
mod keepalived;
mod service;
mod state;
mod target;
mod watchers;

use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use tocsin_lb::convert;
use tocsin_node::message::Templates;
use tocsin_node::options::Features;

use crate::fail;
use found::Found;
use target::Target;

/// The flags of `tocsin migrate`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Flags {
    /// Only show what would be done
    #[arg(long)]
    check: bool,
    /// Only print Alertmanager's unit and storage directory, as unit=NAME and state=DIR; with
    /// --check also config=FILE, url=URL and, for each loss of a rollback, dropped=TEXT
    #[arg(long)]
    describe: bool,
    /// Hide values when printing flags and lines of haproxy.cfg
    #[arg(long = "hide-values")]
    hide_values: bool,
    /// Undo the last migration
    #[arg(long)]
    undo: bool,
    /// Write lb.yml even if unsupported lines of haproxy.cfg affect traffic
    #[arg(long = "accept-unsupported")]
    accept_unsupported: bool,
    /// Alertmanager's configuration file [default: detected from the installation]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Alertmanager's storage directory [default: detected from the installation]
    #[arg(long, value_name = "DIR")]
    state: Option<PathBuf>,
    /// Alertmanager's flags as one argument [default: detected from its systemd unit]
    #[arg(long = "flags", value_name = "FLAGS", allow_hyphen_values = true)]
    arguments: Option<String>,
    /// HAProxy's configuration file [default: /etc/haproxy/haproxy.cfg]
    #[arg(long, value_name = "FILE")]
    haproxy: Option<PathBuf>,
    /// Read and write all files below this directory instead of /
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    #[command(flatten)]
    follow: follow::Flags,
}

/// What came of it, for the exit code.
#[derive(Debug, Default)]
struct Outcome {
    /// Lines of a `haproxy.cfg` that change traffic were left out, and nobody accepted that.
    unsupported: bool,
    failed: bool,
}

/// Runs it: exit code 1 for a failure, 2 for lines that have no equivalent.
pub(crate) fn run(flags: &Flags) -> ExitCode {
    if flags.follow.is_given() {
        return follow::run(&flags.follow, flags.state.as_deref());
    }
    if flags.describe {
        return describe(flags);
    }
    let target = match Target::open(&flags.root, flags.check) {
        Ok(target) => target,
        Err(error) => return fail(&format!("tocsin migrate: error: {error}\n")),
    };
    if flags.undo {
        return undo(&target);
    }
    let outcome = migrate(flags, &target);
    if outcome.failed {
        ExitCode::FAILURE
    } else if outcome.unsupported {
        ExitCode::from(2)
    } else {
        ExitCode::SUCCESS
    }
}

/// A line for the reader.
fn say(text: &str) {
    let text = tocsin_service::terminal::printable(text);
    let _closed_pipe = writeln!(std::io::stdout(), "{text}");
}

/// A path as one word of a command that the reader may paste into a shell.
fn shell_word(path: &Path) -> String {
    let text = path.to_string_lossy();
    let is_plain = text.chars().all(|letter| letter.is_alphanumeric() || "/._-+@".contains(letter));
    if is_plain { text.into_owned() } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

fn describe(flags: &Flags) -> ExitCode {
    let found = match Found::look(&flags.root, flags.arguments.as_deref()) {
        Ok(found) => found,
        Err(error) => return fail(&format!("tocsin migrate: error: {error}\n")),
    };

    let url = local_url(&found);
    say(&format!("unit={}", found.unit.unwrap_or_default()));
    say(&format!(
        "state={}",
        flags.state.clone().or(found.state.clone()).unwrap_or_default().display()
    ));
    if flags.check {
        let config = flags.config.clone().or(found.config.clone()).unwrap_or_default();
        say(&format!("config={}\nurl={url}", config.display()));

        let target = Target::open(&flags.root, true);
        let dropped = target.and_then(|target| dropped::list(&found, &target));
        for text in dropped.unwrap_or_else(|error| vec![format!("unknown changes; {error}")]) {
            say(&format!("dropped={text}"));
        }
    }
    ExitCode::SUCCESS
}

/// Where this host reaches its Alertmanager.
fn local_url(found: &Found) -> String {
    let address = found.flag("--web.listen-address").and_then(|address| address.rsplit_once(':'));
    let (host, port) = address.unwrap_or(("", "9093"));
    let host = if matches!(host, "" | "0.0.0.0" | "[::]") { "localhost" } else { host };

    let scheme = if has_web_setting(found, "tls_server_config") { "https" } else { "http" };
    format!("{scheme}://{host}:{port}{}", nodes(found).prefix)
}

/// Whether Alertmanager's `web.yml` sets a top-level key.
fn has_web_setting(found: &Found, key: &str) -> bool {
    let web = found.flag("--web.config.file").map(|path| read(&found.below_root(path)));
    web.is_some_and(|text| text.is_ok_and(|text| files::has_key(&text, key)))
}

fn undo(target: &Target) -> ExitCode {
    match target.undo() {
        Ok(0) => say("Nothing to undo."),
        Ok(1) => say("1 file was restored."),
        Ok(files) => say(&format!("{files} files were restored.")),
        Err(error) => return fail(&format!("tocsin migrate: error: {error}\n")),
    }
    ExitCode::SUCCESS
}

fn migrate(flags: &Flags, target: &Target) -> Outcome {
    let mut found = match Found::look(&flags.root, flags.arguments.as_deref()) {
        Ok(found) => found,
        Err(error) => {
            say(&format!("error: {error}"));
            return Outcome { failed: true, ..Outcome::default() };
        }
    };
    found.config = flags.config.clone().or(found.config);
    found.state = flags.state.clone().or(found.state);
    if let Some(path) = &flags.haproxy {
        found.haproxy = vec![path.clone()];
    }
    let mut outcome = Outcome::default();
    if found.config.is_none() && found.haproxy.is_empty() {
        say("No Alertmanager or HAProxy was found on this host. Specify their files with \
             --config, --state and --haproxy.");
        outcome.failed = true;
        return outcome;
    }
    if let Some(why) = &found.unknown_flags {
        let unit = found.unit.unwrap_or_default();
        say(&format!(
            "error: cannot read Alertmanager's flags from {unit}, because {why}. Pass them with \
             --flags='...', using paths that are valid on this host."
        ));
        outcome.failed = true;
        return outcome;
    }
    if let Some(state) = flags.state.as_ref().filter(|state| !state.is_dir()) {
        say(&format!("error: --state: {} is not a directory", state.display()));
        outcome.failed = true;
        return outcome;
    }

    let steps: [(&str, Step); 4] = [
        ("Configuration", configuration),
        ("Flags", |flags, found, target, _| service::import(flags, found, target)),
        ("Silences and notification log", |_, found, target, _| state::import(found, target)),
        ("Balancer", balancer),
    ];
    for (title, step) in steps {
        say(title);
        if let Err(text) = step(flags, &found, target, &mut outcome) {
            say(&format!("  error: {text}"));
            outcome.failed = true;
        }
    }

    let programs = old_programs(&found);
    watched(flags, &programs);
    let keepalived_code = tracked(flags, &programs);
    if outcome.failed || outcome.unsupported {
        say("Do not switch yet. Correct the problems above, and run this again.");
    } else if flags.check {
        say("Nothing was written. To import the files, run the command without --check.");
    } else {
        say(&instructions::text(&found));
    }

    if let Some(code) = keepalived_code.filter(|_| !std::io::stdout().is_terminal()) {
        say(&format!("warning={code}"));
    }
    outcome
}

fn old_programs(found: &Found) -> Vec<&'static str> {
    let mut programs = Vec::new();
    if found.config.is_some() {
        programs.extend(["prometheus-alertmanager", "alertmanager"]);
    }
    if !found.haproxy.is_empty() {
        programs.push("haproxy");
    }
    programs
}

/// Warns if keepalived may depend on an old program, and returns the warning's code.
fn tracked(flags: &Flags, programs: &[&'static str]) -> Option<&'static str> {
    let watchers::Search { watchers, errors } = keepalived::find(&flags.root, programs);
    for error in &errors {
        say(&format!("warning: cannot tell whether keepalived tracks the old services: {error}"));
    }
    for watchers::Watcher { file, line, program } in &watchers {
        say(&format!(
            "warning: {}:{line}: keepalived tracks {program}, and may withdraw the virtual IP \
             address when that program stops; track a vrrp_script that connects to the senders' \
             port instead: {}",
            file.display(),
            keepalived::RECOMMENDED_CHECK
        ));
    }

    if watchers.is_empty() {
        return (!errors.is_empty()).then_some("keepalived_unreadable");
    }
    Some("keepalived_tracks_old_program")
}

/// Names the files that look for the old programs, which will be gone.
fn watched(flags: &Flags, programs: &[&'static str]) {
    let watchers::Search { watchers, errors } = watchers::find(&flags.root, programs);
    if let Some(first) = errors.first().filter(|_| !programs.is_empty()) {
        let count = errors.len();
        say(&format!(
            "note: {count} path(s) could not be searched for checks that monitor the old \
             services; first error: {first}"
        ));
    }
    if watchers.is_empty() {
        return;
    }
    say("Checks that monitor the old services");
    for watchers::Watcher { file, line, program } in &watchers {
        say(&format!("  {}: line {line} mentions {program}", file.display()));
    }
    say("  Checks that look for these programs fail after the switch");
}

type Step = fn(&Flags, &Found, &Target, &mut Outcome) -> Result<(), String>;

/// The file with its text unchanged, and what it refers to beside it.
fn configuration(_: &Flags, found: &Found, target: &Target, _: &mut Outcome) -> Result<(), String> {
    let Some(path) = &found.config else {
        say("  no alertmanager.yml found");
        return Ok(());
    };
    let mut config = tocsin_node::config::load_unshown(path, Features::default())
        .map_err(|mistakes| format!("{} cannot be loaded:\n{mistakes}", path.display()))?;
    config.templates = config.templates.iter().map(|glob| found.once_below(glob)).collect();
    let templates = Templates::load(&config.templates)
        .map_err(|error| format!("cannot load the templates:\n{error}"))?;
    let tried = [config.try_out(&templates), config.rehearse(&templates)];
    for warning in config.warnings.iter().chain(tried.iter().flatten()) {
        say(&format!("  note: {warning}"));
    }
    let text = read(path)?;
    let taken = files::take_all(&files::named_in(&text, path, found), target);
    target.write("/etc/tocsin/alertmanager.yml", text.as_bytes(), Some(path)).and(taken)
}

/// The translation of `haproxy.cfg`.
fn balancer(
    flags: &Flags,
    found: &Found,
    target: &Target,
    outcome: &mut Outcome,
) -> Result<(), String> {
    let Some(first) = found.haproxy.first() else {
        say("  no haproxy.cfg found");
        return Ok(());
    };

    let mut joined = convert::JoinedFiles::default();
    for path in &found.haproxy {
        for file in
            convert::files_of(path).map_err(|error| format!("{}: {error}", path.display()))?
        {
            joined.add(&file, &read(&file)?);
        }
    }

    let converted = convert::convert_for(joined.text(), &nodes(found));
    if !converted.balances && found.config.is_some() {
        // As its package has it: HAProxy is there, but does not serve this cluster.
        say(&format!("  {} has no servers: lb.yml not written", first.display()));
        return Ok(());
    }

    let mut unconverted = converted.left.clone();
    if flags.hide_values {
        for one in &mut unconverted {
            one.line = one.line.split_whitespace().next().unwrap_or_default().to_owned();
        }
    }
    for line in joined.report(&unconverted).lines().filter(|line| !line.is_empty()) {
        say(&format!("  {line}"));
    }

    if converted.changes_traffic() && !flags.accept_unsupported {
        say("  lb.yml not written: unsupported lines of haproxy.cfg affect traffic (see above); \
             review them, then use --accept-unsupported to convert without them");
        outcome.unsupported = true;
        return Ok(());
    }
    tocsin_lb::config::parse(&converted.yaml, "lb.yml").map_err(|mistakes| mistakes.to_string())?;
    let taken = files::take_all(&files::of_balancer(&converted.yaml, &flags.root), target);
    target.write("/etc/tocsin/lb.yml", converted.yaml.as_bytes(), Some(first)).and(taken)
}

/// What the flags here say of the nodes behind the balancer.
fn nodes(found: &Found) -> convert::Nodes {
    let below = || Some(url::Url::parse(found.flag("--web.external-url")?).ok()?.path().to_owned());
    let prefix = found.flag("--web.route-prefix").map(str::to_owned);
    let prefix = prefix.or_else(below).unwrap_or_default();
    let prefix = prefix.trim_matches('/');
    convert::Nodes {
        prefix: if prefix.is_empty() { String::new() } else { format!("/{prefix}") },
        have_users: has_web_setting(found, "basic_auth_users"),
    }
}

fn read(path: &Path) -> Result<String, String> {
    tocsin_service::yaml::read_file(path).map_err(|error| format!("{}: {error}", path.display()))
}
