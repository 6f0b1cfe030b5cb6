//! Finds this host's node: its flags, its files and the user that it runs as.

use std::ffi::OsString;
use std::fs;
use std::path::{Component, Path, PathBuf};

use tocsin_node::Options;
use tocsin_service::optional;
use tocsin_service::yaml;

use super::{Result, at};
use crate::cli::{self, Mode, Refusal};
use crate::migrate::files::{Named, named_by};
use crate::unit;

const UNIT: &str = "tocsin-node.service";
const FLAG_VARIABLES: [(&str, &str); 2] =
    [("--config.file", "TOCSIN_CONFIG_FILE"), ("--storage.path", "TOCSIN_STORAGE_PATH")];

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "For a node other than the packaged service or container")]
pub(super) struct SiteFlags {
    /// The node's configuration file
    #[arg(long = "config.file", value_name = "FILE")]
    config_file: Option<String>,
    /// The node's storage directory
    #[arg(long = "storage.path", value_name = "DIRECTORY")]
    storage_path: Option<String>,
    /// Additional node flags, such as --web.config.file, whose files are then included
    #[arg(last = true, value_name = "NODE_FLAGS")]
    node_flags: Vec<String>,
}

/// A node on this host. All paths that it returns are absolute.
pub(super) struct Site {
    options: Options,
    working_directory: PathBuf,
    /// The service's user and group.
    pub user: Option<String>,
    pub group: Option<String>,
    /// The service's environment files and drop-ins.
    pub service_files: Vec<PathBuf>,
}

impl Site {
    /// With any flag the service is ignored altogether, so that a drill cannot touch its files.
    pub(super) fn find(flags: &SiteFlags) -> Result<Self> {
        let mut words = vec!["tocsin".to_owned(), "node".to_owned()];
        words.extend(flags.config_file.iter().map(|path| format!("--config.file={path}")));
        words.extend(flags.storage_path.iter().map(|path| format!("--storage.path={path}")));
        words.extend_from_slice(&flags.node_flags);

        if words.len() == 2 {
            if let Some(site) = Self::of_container() {
                return Ok(site);
            }
            let has_variable =
                FLAG_VARIABLES.iter().any(|(_, name)| std::env::var_os(name).is_some());
            if !has_variable && let Some(files) = unit_files()? {
                return Self::of_service(&files).map_err(|why| format!("{UNIT}: {why}"));
            }
        }
        Self::of_command(words, std::env::current_dir().map_err(at(Path::new(".")))?)
    }

    fn of_command(words: Vec<String>, working_directory: PathBuf) -> Result<Self> {
        let flags = match cli::parse(words.into_iter().map(OsString::from)) {
            Ok(Mode::Node(flags)) => flags,
            Err(Refusal::Wrong(why)) => return Err(why.trim().replace("tocsin: error: ", "")),
            _ => {
                return Err(
                    "the command line does not start a Tocsin node; specify --config.file and \
                     --storage.path"
                        .into(),
                );
            }
        };

        let options = flags.options(flags.features().map_err(|error| error.to_string())?)?;
        if options.notify_dry_run {
            return Err(
                "backup and restore are not available with --notify.dry-run, because a dry run \
                 records notifications that were never sent"
                    .into(),
            );
        }
        Ok(Self { options, working_directory, user: None, group: None, service_files: Vec::new() })
    }

    /// The node that is the first process of this container.
    fn of_container() -> Option<Self> {
        if fs::read_link("/proc/1/exe").ok()? != std::env::current_exe().ok()? {
            return None;
        }

        let line = fs::read_to_string("/proc/1/cmdline").ok()?;
        let words = line.split_terminator('\0').map(str::to_owned).collect();
        Self::of_command(words, fs::read_link("/proc/1/cwd").ok()?).ok()
    }

    fn of_service(files: &[PathBuf]) -> Result<Self> {
        let texts = files.iter().map(|file| fs::read_to_string(file).map_err(at(file)));
        let text = texts.collect::<Result<Vec<_>>>()?.join("\n");
        let last = |name| unit::directives(&text, name).pop();
        let path = |value: String| PathBuf::from(value.trim_start_matches('-'));

        let variables = unit::environment(&text, Path::new("/"))?;
        let mut words = unit::command(&last("ExecStart").unwrap_or_default(), &variables);
        for (flag, variable) in FLAG_VARIABLES {
            if !words.iter().any(|word| word.split('=').next() == Some(flag)) {
                words.extend(variables.get(variable).map(|value| format!("{flag}={value}")));
            }
        }

        let mut service_files = files[1..].to_vec();
        service_files.extend(unit::directives(&text, "EnvironmentFile").into_iter().map(path));
        service_files.retain(|file| optional::may_exist(file));

        let site = Self::of_command(words, last("WorkingDirectory").map_or("/".into(), path))?;
        Ok(Self { user: last("User"), group: last("Group"), service_files, ..site })
    }

    pub(super) fn storage(&self) -> PathBuf {
        self.absolute(&self.options.storage_path)
    }

    pub(super) fn config_file(&self) -> PathBuf {
        self.absolute(&self.options.config_file)
    }

    pub(super) fn requires_logins(&self) -> bool {
        let absolute = |path: &Option<PathBuf>| path.as_ref().map(|path| self.absolute(path));

        tocsin_node::requires_logins(&Options {
            web_config_file: absolute(&self.options.web_config_file),
            web_access_file: absolute(&self.options.web_access_file),
            ..self.options.clone()
        })
    }

    /// The YAML files that flags name, except the cluster's.
    pub(super) fn flag_files(&self) -> Vec<PathBuf> {
        let Options { web_config_file, web_access_file, receivers_smtp_oauth2_file, .. } =
            &self.options;
        let named = [web_config_file, web_access_file, receivers_smtp_oauth2_file];
        let mut files = vec![self.config_file()];
        files.extend(named.into_iter().flatten().map(|path| self.absolute(path)));

        for pattern in &self.options.silences_files {
            let pattern = self.absolute(Path::new(pattern)).display().to_string();
            files.extend(tocsin_node::glob::list(&[pattern]).unwrap_or_default().into_paths());
        }
        files
    }

    /// `--config.teams`, with absolute patterns.
    pub(super) fn teams(&self) -> tocsin_node::options::TeamFlags {
        let mut teams = self.options.teams.clone();
        for pattern in &mut teams.patterns {
            *pattern = self.absolute(Path::new(pattern)).display().to_string();
        }
        teams
    }

    /// The files with which a host could join the cluster.
    pub(super) fn cluster_credentials(&self) -> Vec<PathBuf> {
        let flags = &self.options.cluster;
        let mut files = Vec::from_iter(flags.secret_file.iter().map(|path| self.absolute(path)));

        if let Some(config) = flags.tls_config.as_ref().map(|path| self.absolute(path)) {
            files.extend(self.named_in(&config, |key| key == "key_file").unwrap_or_default());
            files.push(config);
        }
        files
    }

    /// The files that a YAML file names under the selected keys; `None` if it cannot be parsed.
    pub(super) fn named_in(&self, file: &Path, keys: fn(&str) -> bool) -> Option<Vec<PathBuf>> {
        let text = file
            .is_file()
            .then(|| yaml::read_file(file))?
            .ok()
            .filter(|text| yaml::parse(text, "").is_ok())?;

        // Some names are relative to the file, others to the working directory.
        let locate = |Named { path, beside }| {
            let other = beside.map(|name| self.absolute(&name));
            other
                .filter(|other| optional::may_exist(other) && !optional::may_exist(&path))
                .unwrap_or(self.absolute(&path))
        };
        Some(named_by(keys, &text, file, Path::new("/")).into_iter().map(locate).collect())
    }

    /// Symbolic links keep their names, since the configuration refers to those.
    fn absolute(&self, path: &Path) -> PathBuf {
        let mut absolute = PathBuf::new();
        for component in self.working_directory.join(path).components() {
            if component == Component::ParentDir {
                absolute = absolute.canonicalize().unwrap_or(absolute);
                absolute.pop();
            } else {
                absolute.push(component);
            }
        }
        absolute
    }
}

/// The unit, followed by its drop-ins in the order in which they apply.
fn unit_files() -> Result<Option<Vec<PathBuf>>> {
    let directories = match std::env::var_os("SYSTEMD_UNIT_PATH") {
        Some(search) => Vec::from_iter(std::env::split_paths(&search)),
        None => unit::DIRECTORIES.map(PathBuf::from).into(),
    };
    let mut units = directories.iter().map(|directory| directory.join(UNIT));

    // A masked unit is a link to a device.
    let is_unit =
        |unit: &PathBuf| unit.metadata().map_or(optional::may_exist(unit), |file| file.is_file());
    let Some(unit) = units.find(is_unit) else { return Ok(None) };

    Ok(Some([unit].into_iter().chain(unit::drop_ins(&directories, &[UNIT])?).collect()))
}
