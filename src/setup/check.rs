//! Runs `--config.check` as systemd would run the service, and decides whether the setup goes on.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use tocsin_service::optional;

use super::merge::SECRET_PATH;
use super::{Result, output, own_program, print, warn, warn_of_ignored_lines};
use crate::cli::{self, Refusal};
use crate::service::flags_file::{ARGS, Flag};
use crate::service::{Service, Start};

/// The variables in which the units name their files.
const PATH_VARIABLES: [&str; 5] = [
    "TOCSIN_CONFIG_FILE",
    "TOCSIN_STORAGE_PATH",
    "TOCSIN_LB_CONFIG_FILE",
    "TOCSIN_LB_SERVER_STATE_FILE",
    "RUNTIME_DIRECTORY",
];

/// Shorter values, such as `1`, occur in any message.
const HIDDEN_MIN_BYTES: usize = 4;

#[derive(Debug, clap::Args)]
pub(crate) struct Check {
    #[command(flatten)]
    service: Service,
    /// Use this file in place of /etc/tocsin/alertmanager.yml or lb.yml
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Use this file in place of /etc/tocsin/cluster.secret
    #[arg(long, value_name = "FILE")]
    secret: Option<PathBuf>,
    /// Run the check as this user, through runuser
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Only warn of missing files
    #[arg(long)]
    allow_missing: bool,
}

impl Check {
    pub(super) fn run(&self) -> Result<()> {
        let file = self.service.source()?;
        // A node's file is the result of `merge`, which has named the lines of the original.
        if self.service.role == "lb" {
            warn_of_ignored_lines(&file);
        }

        let start = self.service.start(&file.text)?;
        if self.allow_missing
            && let Some(path) = self.missing_flags(&start)
        {
            warn(&format!(
                "the configuration was not checked, because the flags file {} is missing",
                path.display()
            ));
            return print("warning=file_missing\n");
        }

        let output = self.command(&start)?.output();
        let output =
            output.map_err(|error| format!("cannot start the configuration check: {error}"))?;

        let stdout = String::from_utf8_lossy(&output.stdout);
        let is_code = |line: &&str| line.starts_with("error=") || line.starts_with("warning=");
        let codes = Vec::from_iter(stdout.lines().filter(is_code));
        print(String::from_iter(codes.iter().map(|code| format!("{code}\n"))))?;

        let has_failed = !output.status.success();
        if has_failed || !codes.is_empty() || self.service.role == "lb" {
            crate::say(&hide(&String::from_utf8_lossy(&output.stderr), &start.variables));
        }

        if has_failed && !codes.iter().any(|code| code.starts_with("error=")) {
            return Err(format!("the configuration check failed ({})", output.status));
        }
        let lacks_files = codes.iter().any(|code| code.ends_with("=file_missing"));
        if let Some(why) = codes.iter().find_map(|code| self.objection(code, lacks_files)) {
            return Err(why.to_owned());
        }

        if lacks_files {
            warn(
                "some files that the configuration needs are missing; install them, or \
                 notifications may fail",
            );
        }
        Ok(())
    }

    /// The first absent file that the flags include as `@FILE`.
    fn missing_flags(&self, start: &Start) -> Option<PathBuf> {
        let included = start.flags.iter().filter_map(|flag| flag.words[0].strip_prefix('@'));
        let mut paths = included.map(|path| start.directory.join(self.on_host(path)));
        paths.find(|path| !optional::may_exist(path))
    }

    /// Why a result of the check stops the setup.
    fn objection(&self, code: &str, lacks_files: bool) -> Option<&'static str> {
        // Receivers and templates may be in files that are restored later. A dry run's
        // configuration is not beside its templates.
        let directory = self.service.below_root("/etc/tocsin");
        let is_staged = self.config.as_ref().is_some_and(|path| path.starts_with(directory));
        let is_complete = !self.allow_missing || (is_staged && !lacks_files);

        match code {
            "warning=cluster_certificate" => {
                Some("the peers would refuse the cluster certificate; see the warning above")
            }
            "warning=file_unreadable" => Some(
                "a file listed above is not readable by the user tocsin; correct its permissions",
            ),
            // The node starts without a receiver's file, so only a new configuration is refused.
            "warning=file_missing" | "warning=file_unusable" if !is_staged => None,
            "error=file_missing" | "warning=file_missing" | "warning=file_unusable" => (!self
                .allow_missing)
                .then_some("a file listed above is missing or unusable; install it first"),
            "warning=template_fails" => (is_staged && is_complete)
                .then_some("a template fails to render; see the warning above"),
            "error=flag_receiver" if !is_complete => None,
            _ => code.starts_with("error=").then_some("the configuration check found errors"),
        }
    }

    fn command(&self, start: &Start) -> Result<Command> {
        let mut command = Command::new(own_program()?);
        if let Some(user) = &self.user {
            command = Command::new("runuser");
            command.args(["-u", user]).args(group_options(user, &start.groups)?);
            command.arg("--").arg(own_program()?);
        }
        command.args(self.arguments(start)?).current_dir(&start.directory);

        // The service does not get the caller's variables. PATH is for finding runuser.
        command.env_clear().envs(&start.variables);
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        for name in PATH_VARIABLES {
            command.envs(start.variables.get(name).map(|path| (name, self.on_host(path))));
        }
        Ok(command)
    }

    fn arguments(&self, start: &Start) -> Result<Vec<String>> {
        let mut flags = start.flags.clone();

        // This level would hide the reason of a refusal.
        flags.retain(|flag| !flag.as_one_word().eq_ignore_ascii_case("--log.level=error"));

        for flag in &mut flags {
            match (flag.value(), &self.secret) {
                (Some(SECRET_PATH), Some(new)) => *flag = Flag::new(flag.name(), &absolute(new)?),
                (Some(path), _) if path.starts_with('/') => {
                    *flag = Flag::new(flag.name(), &self.on_host(path));
                }
                _ => {}
            }
        }

        if let Some(config) = &self.config {
            self.require_usual_config(start)?;
            flags.retain(|flag| flag.name() != "config.file");
            flags.push(Flag::new("config.file", &absolute(config)?));
        }

        let mut words = vec![self.service.role.clone(), "--config.check".to_owned()];
        words.extend(flags.into_iter().flat_map(|flag| flag.words));

        match cli::parse(["tocsin".into()].into_iter().chain(words.iter().map(OsString::from))) {
            Err(Refusal::Text(_)) => Err(
                "a flag such as --help would make the service exit immediately; remove that flag"
                    .into(),
            ),
            _ => Ok(words),
        }
    }

    /// Refuses to install a configuration that the service would not read.
    fn require_usual_config(&self, start: &Start) -> Result<()> {
        let (variable, usual) = match self.service.role.as_str() {
            "lb" => ("TOCSIN_LB_CONFIG_FILE", "/etc/tocsin/lb.yml"),
            _ => ("TOCSIN_CONFIG_FILE", "/etc/tocsin/alertmanager.yml"),
        };
        let real = |path: &str| {
            let path = start.directory.join(self.on_host(path));
            path.canonicalize().unwrap_or(path)
        };

        let flag = start.flags.iter().find(|flag| flag.name() == "config.file");
        let used = flag.and_then(Flag::value).or(start.variables.get(variable).map(String::as_str));
        if used.is_some_and(|used| real(used) != real(usual)) {
            return Err(format!(
                "the service does not read {usual}; remove its --config.file or {variable}"
            ));
        }
        Ok(())
    }

    /// Applies `--root` to the directories of the package.
    fn on_host(&self, path: &str) -> String {
        if ["/etc/", "/var/lib/", "/run/"].iter().any(|directory| path.starts_with(directory)) {
            return self.service.below_root(path).display().to_string();
        }
        path.to_owned()
    }
}

/// The options of runuser for further groups. They replace the user's own groups.
fn group_options(user: &str, further: &str) -> Result<Vec<String>> {
    if further.is_empty() {
        return Ok(Vec::new());
    }

    let own = output("id", &["-Gn", user])?;
    let mut groups = own.split_whitespace().chain(further.split_whitespace());
    let primary = groups.next().map(|group| format!("--group={group}"));
    Ok(primary.into_iter().chain(groups.map(|group| format!("--supp-group={group}"))).collect())
}

fn absolute(path: &Path) -> Result<String> {
    let full = std::path::absolute(path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(full.display().to_string())
}

/// Replaces the values of variables by `${NAME}`.
fn hide(text: &str, variables: &BTreeMap<String, String>) -> String {
    let mut hidden = Vec::from_iter(variables.iter().filter(|(name, value)| {
        *name != ARGS && !PATH_VARIABLES.contains(&name.as_str()) && value.len() >= HIDDEN_MIN_BYTES
    }));
    hidden.sort_by_key(|(_, value)| Reverse(value.len()));

    hidden
        .iter()
        .fold(text.into(), |text, (name, value)| text.replace(*value, &format!("${{{name}}}")))
}
