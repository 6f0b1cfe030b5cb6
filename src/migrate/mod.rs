//! `tocsin migrate`: an installed Alertmanager and HAProxy into Tocsin's files. It reads theirs and never changes them,
//! says what it did, and can be undone. It starts and stops nothing.

pub(crate) mod files;
mod follow;
mod found;
mod target;
mod watchers;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use jiff::Timestamp;
use tocsin_lb::convert;
use tocsin_node::engine::counted;
use tocsin_node::message::Templates;
use tocsin_node::options::Features;

use crate::{cli, fail};
use found::Found;
use target::Target;

/// The flags of `tocsin migrate`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Flags {
    /// Only show what would be done
    #[arg(long)]
    check: bool,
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
    /// HAProxy's configuration file [default: /etc/haproxy/haproxy.cfg]
    #[arg(long, value_name = "FILE")]
    haproxy: Option<PathBuf>,
    /// Read and write all files below this directory instead of /
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
    /// Only copy this Alertmanager's silences to --to, and keep them in sync, until Ctrl-C
    #[arg(long, value_name = "URL")]
    follow: Option<String>,
    /// The Tocsin node that --follow copies silences to
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:9093")]
    to: String,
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
    if let Some(old) = &flags.follow {
        return match follow::run(old, &flags.to) {
            Ok(()) => ExitCode::SUCCESS,
            Err(text) => fail(&format!("tocsin migrate: error: {text}\n")),
        };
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

fn undo(target: &Target) -> ExitCode {
    match target.undo() {
        Ok(0) => say("Nothing to undo."),
        Ok(files) => say(&format!("{files} files were restored.")),
        Err(error) => return fail(&format!("tocsin migrate: error: {error}\n")),
    }
    ExitCode::SUCCESS
}

fn migrate(flags: &Flags, target: &Target) -> Outcome {
    let mut found = Found::look(&flags.root);
    found.config = flags.config.clone().or(found.config);
    found.state = flags.state.clone().or(found.state);
    if let Some(path) = &flags.haproxy {
        found.haproxy = vec![path.clone()];
    }
    let mut outcome = Outcome::default();
    if found.config.is_none() && found.haproxy.is_empty() {
        say(
            "No Alertmanager and no HAProxy found here; --config, --state and --haproxy name their files.",
        );
        outcome.failed = true;
        return outcome;
    }
    let steps: [(&str, Step); 4] = [
        ("Configuration", configuration),
        ("Flags", service_flags),
        ("Silences and notification log", state),
        ("Balancer", balancer),
    ];
    for (title, step) in steps {
        say(title);
        if let Err(text) = step(flags, &found, target, &mut outcome) {
            say(&format!("  error: {text}"));
            outcome.failed = true;
        }
    }
    watched(flags, &found);
    say(&order(flags, &found));
    outcome
}

/// Names the files that look for the old programs, which will be gone.
fn watched(flags: &Flags, found: &Found) {
    let mut programs = Vec::new();
    if found.config.is_some() {
        programs.extend(["prometheus-alertmanager", "alertmanager"]);
    }
    if !found.haproxy.is_empty() {
        programs.push("haproxy");
    }
    let watchers = watchers::find(&flags.root, &programs);
    if watchers.is_empty() {
        return;
    }
    say("Checks that monitor the old services");
    for watchers::Watcher { file, line, program } in &watchers {
        say(&format!("  {}: line {line} names {program}", file.display()));
    }
    say(
        "  Update these checks before stopping the old services: use /-/ready on the node, and on the balancer's stats port",
    );
}

type Step = fn(&Flags, &Found, &Target, &mut Outcome) -> Result<(), String>;

/// The file with its text unchanged, and what it refers to beside it.
fn configuration(
    flags: &Flags,
    found: &Found,
    target: &Target,
    _: &mut Outcome,
) -> Result<(), String> {
    let Some(path) = &found.config else {
        say("  no alertmanager.yml found");
        return Ok(());
    };
    let mut config = tocsin_node::config::load_unshown(path, Features::default())
        .map_err(|mistakes| format!("{} is refused:\n{mistakes}", path.display()))?;
    config.templates = config.templates.iter().map(|glob| found.once_below(glob)).collect();
    let templates = Templates::load(&config.templates)
        .map_err(|error| format!("its templates are refused:\n{error}"))?;
    for warning in config.warnings.iter().chain(&config.try_out(&templates)) {
        say(&format!("  note: {warning}"));
    }
    let text = read(path)?;
    for file in files::named_in(&text, path, &flags.root) {
        files::take(&file, target)?;
    }
    target.write("/etc/tocsin/alertmanager.yml", text.as_bytes(), Some(path))
}

/// Alertmanager's flags as ours, which are the same but for where files are.
fn service_flags(
    flags: &Flags,
    found: &Found,
    target: &Target,
    _: &mut Outcome,
) -> Result<(), String> {
    let mut kept = Vec::new();
    for flag in &found.flags {
        let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
        match name {
            "--config.file" | "--storage.path" => {
                say(&format!("  {flag}: set by Tocsin's systemd unit"));
            }
            "--web.config.file" | "--cluster.tls-config" if !value.is_empty() => {
                let to = match name {
                    "--web.config.file" => "/etc/tocsin/web.yml",
                    _ => "/etc/tocsin/cluster-tls.yml",
                };
                let path = found.below_root(value);
                let text = read(&path)?;
                for file in files::named_in(&text, &path, &flags.root) {
                    files::take(&file, target)?;
                }
                target.write(to, text.as_bytes(), Some(&path))?;
                kept.push(format!("{name}={to}"));
            }
            _ => kept.push(flag.clone()),
        }
    }
    let mut refused = Vec::new();
    kept.retain(|flag| match cli::why_refused(flag) {
        None => true,
        Some(why) => {
            refused.push(format!("  left out: {flag}: {why}"));
            false
        }
    });
    refused.iter().for_each(|line| say(line));
    if kept.is_empty() {
        say("  none to import");
        return Ok(());
    }
    let path = target.environment_file("tocsin-node");
    let before = std::fs::read_to_string(target.below_root(&path)).unwrap_or_default();
    // What the old installation does not set, such as the cluster's secret, is the administrator's.
    let name = |flag: &str| {
        let name = flag.split('=').next().unwrap_or(flag).trim_start_matches('-');
        name.strip_prefix("no-").unwrap_or(name).to_owned()
    };
    let mut taken_over: Vec<_> = kept.iter().map(|flag| name(flag)).collect();
    if taken_over.iter().any(|name| name == "cluster.tls-config") {
        // A node knows its peers by one or the other.
        taken_over.push("cluster.secret-file".to_owned());
    }
    let present = found::flags_in(&before);
    kept.extend(present.into_iter().filter(|flag| !taken_over.contains(&name(flag))));
    let text = crate::unit::with_words(&before, "ARGS", &kept);
    target.write(&path, text.as_bytes(), None)
}

/// Upstream's snapshots, which a node reads when it starts.
fn state(_: &Flags, found: &Found, target: &Target, _: &mut Outcome) -> Result<(), String> {
    let Some(directory) = &found.state else {
        say("  no storage directory found");
        return Ok(());
    };
    if target.has_running_node() {
        return Err(
            "a node is running here and would overwrite these files: stop it, run this again, start it"
                .to_owned(),
        );
    }
    let now = jiff::Timestamp::now();
    let unreadable = |error| format!("{}: {error}", directory.display());
    let counts = counted(directory, now).map_err(unreadable)?;
    for (name, counts) in ["silences", "nflog"].into_iter().zip(counts) {
        let Some(counts) = counts else {
            say(&format!("  no {name} in {}", directory.display()));
            continue;
        };
        let (entries, alive) = (counts.entries, counts.entries - counts.expired);
        let bytes = std::fs::read(directory.join(name)).map_err(unreadable)?;
        target.write_state(&format!("/var/lib/tocsin/{name}"), &bytes)?;
        say(&format!("  {name}: {entries} entries, {alive} not expired"));
        if !target.only_looks() {
            after(target, name, entries, now)?;
        }
    }
    say("  Alertmanager writes them every 15 minutes and when it stops: run this again then");
    Ok(())
}

/// Counts once more, in the copy.
fn after(target: &Target, name: &str, entries: usize, now: Timestamp) -> Result<(), String> {
    let directory = target.below_root("/var/lib/tocsin");
    let [silences, log] = counted(&directory, now).map_err(|error| error.to_string())?;
    let copied = if name == "nflog" { log } else { silences };
    match copied.map(|counts| counts.entries) {
        Some(copied) if copied == entries => Ok(()),
        copied => Err(format!("{name}: {entries} entries before, {copied:?} after")),
    }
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
    // HAProxy reads its files as one, so that defaults hold in those that follow.
    let (mut whole, mut starts) = (String::new(), Vec::new());
    for path in &found.haproxy {
        starts.push((whole.lines().count(), path));
        whole.push_str(&read(path)?);
        if !whole.ends_with('\n') {
            whole.push('\n');
        }
    }
    let converted = convert::convert_for(&whole, &nodes(found));
    if !converted.balances && found.config.is_some() {
        // As its package has it: HAProxy is there, but does not serve this cluster.
        say(&format!("  {} has no servers: lb.yml not written", first.display()));
        return Ok(());
    }
    for left in &converted.left {
        let start = starts.iter().rfind(|(start, _)| *start < left.number);
        let (start, path) = start.copied().unwrap_or((0, first));
        let left = convert::Left { number: left.number - start, ..left.clone() };
        say(&format!("  {}: {left}", path.display()));
    }
    if converted.changes_traffic() && !flags.accept_unsupported {
        say(
            "  lb.yml not written: lines above change traffic; --accept-unsupported leaves them out",
        );
        outcome.unsupported = true;
        return Ok(());
    }
    tocsin_lb::config::parse(&converted.yaml, "lb.yml").map_err(|mistakes| mistakes.to_string())?;
    for file in files::of_balancer(&converted.yaml, &flags.root) {
        files::take(&file, target)?;
    }
    target.write("/etc/tocsin/lb.yml", converted.yaml.as_bytes(), Some(first))
}

/// What the flags here say of the nodes behind the balancer.
fn nodes(found: &Found) -> convert::Nodes {
    let below = || Some(url::Url::parse(found.flag("--web.external-url")?).ok()?.path().to_owned());
    let prefix = found.flag("--web.route-prefix").map(str::to_owned);
    let prefix = prefix.or_else(below).unwrap_or_default();
    let prefix = prefix.trim_matches('/');
    let web = found.flag("--web.config.file").map(|path| read(&found.below_root(path)));
    convert::Nodes {
        prefix: if prefix.is_empty() { String::new() } else { format!("/{prefix}") },
        have_users: web.is_some_and(|text| text.is_ok_and(|text| files::has_users(&text))),
    }
}

fn read(path: &std::path::Path) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

/// What is left for the reader to do.
fn order(flags: &Flags, found: &Found) -> String {
    if flags.check {
        return "Nothing was written: --check.".to_owned();
    }
    let mut lines = vec!["Then, in this order:".to_owned()];
    if found.config.is_some() {
        let unit = found.unit.unwrap_or("alertmanager");
        lines.extend([
            format!("  1. Stop Alertmanager: systemctl disable --now {unit}"),
            "  2. Import its latest silences: tocsin migrate".to_owned(),
            "  3. Start the node: systemctl enable --now tocsin-node".to_owned(),
            "  Do so on all nodes at about the same time: Alertmanager and Tocsin cannot form a cluster.".to_owned(),
            "  Prometheus resends firing alerts after the switch.".to_owned(),
        ]);
    }
    if !found.haproxy.is_empty() {
        lines.push(
            "  Balancer: systemctl disable --now haproxy; systemctl enable --now tocsin-lb"
                .to_owned(),
        );
    }
    lines.push(
        "To roll back: tocsin migrate --undo, and start the old services. Their files are untouched."
            .to_owned(),
    );
    lines.join("\n")
}
