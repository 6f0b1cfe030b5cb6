//! How systemd would start a service: its unit, drop-ins and environment files.

pub(crate) mod flags_file;
pub(crate) mod settings;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tocsin_service::optional;

use crate::unit;
use flags_file::{Flag, FlagsFile};

type Result<T> = std::result::Result<T, String>;

#[derive(Debug, clap::Args)]
pub(crate) struct Service {
    /// The service
    #[arg(value_parser = ["node", "lb"])]
    pub(crate) role: String,
    /// The service's flags file, such as /etc/default/tocsin-node
    file: PathBuf,
    /// Use this file in place of the service's flags file
    #[arg(long, value_name = "FILE")]
    pub(crate) flags_file: Option<PathBuf>,
    /// Read the host's files below this directory instead of /
    #[arg(long, value_name = "DIR", default_value = "/")]
    root: PathBuf,
}

pub(crate) struct Start {
    /// Also those that a drop-in adds to the command.
    pub flags: Vec<Flag>,
    pub variables: BTreeMap<String, String>,
    pub directory: PathBuf,
    /// Those that the unit adds to the user's groups, separated by spaces.
    pub groups: String,
}

impl Service {
    /// The services that systemd runs now, the balancer first.
    pub(crate) fn running(root: &Path) -> Vec<Self> {
        let runtime_directories = [("lb", "run/tocsin-lb"), ("node", "run/tocsin")];

        runtime_directories
            .into_iter()
            .filter(|(_, directory)| optional::may_exist(&root.join(directory)))
            .map(|(role, _)| Self {
                role: role.to_owned(),
                file: format!("/etc/default/tocsin-{role}").into(),
                flags_file: None,
                root: root.to_owned(),
            })
            .collect()
    }

    pub(crate) fn describe(&self) -> Result<String> {
        let file = self.source()?;
        let flags = self.start(&file.text)?.flags;

        let flags = flags.iter().map(|flag| flag.as_one_word().replace('\n', " ") + "\n");
        let names = file.variables().into_keys().map(|name| format!("variable={name}\n"));
        let ignored = file.ignored().map(|location| format!("ignored={location}\n"));
        Ok(flags.chain(names).chain(ignored).collect())
    }

    pub(crate) fn installed(&self) -> Result<FlagsFile> {
        FlagsFile::read(&self.below_root(&self.file))
    }

    /// The file of `--flags-file`, or else the installed file.
    pub(crate) fn source(&self) -> Result<FlagsFile> {
        match &self.flags_file {
            Some(path) if optional::may_exist(path) => FlagsFile::read(path),
            Some(path) => Err(format!("--flags-file: {} does not exist", path.display())),
            None => self.installed(),
        }
    }

    /// The start if the flags file had this text.
    pub(crate) fn start(&self, text: &str) -> Result<Start> {
        let unit = self.unit()?;
        let last = |name| unit::directives(&unit, name).pop().unwrap_or_default();
        let file = self.below_root(&self.file);
        let variables = unit::environment_with(&unit, &self.root, Some((&file, text)))?;

        let command = unit::command(&last("ExecStart"), &variables);
        let flags = match command.iter().position(|word| *word == self.role) {
            Some(mode) => Flag::list(command.into_iter().skip(mode + 1)),
            // A wrapper script is expected to pass the flags on.
            None => Flag::list_in(&variables),
        };

        let directory = self.below_root(last("WorkingDirectory").trim_start_matches('-'));
        let directory = if optional::may_exist(&directory) { directory } else { self.root.clone() };
        let groups = unit::directives(&unit, "SupplementaryGroups").join(" ");
        Ok(Start { flags, variables, directory, groups })
    }

    /// The unit with its drop-ins. Before the installation, the unit is that of this release.
    fn unit(&self) -> Result<String> {
        let name = format!("tocsin-{}.service", self.role);
        let directories = unit::DIRECTORIES.map(|directory| self.below_root(directory));
        let packaged = match self.role.as_str() {
            "lb" => include_str!("../../packaging/systemd/tocsin-lb.service"),
            _ => include_str!("../../packaging/systemd/tocsin-node.service"),
        };

        let read = |directory: &PathBuf| optional::read_lossy(&directory.join(&name)).transpose();
        let installed = directories.iter().find_map(read).transpose()?;

        // A masked unit is empty.
        let mut text = installed.filter(|text| !text.is_empty()).unwrap_or_else(|| packaged.into());
        for path in unit::drop_ins(&directories, &[&name])? {
            text.push('\n');
            text += &optional::read_lossy(&path)?.unwrap_or_default();
        }

        // An unknown specifier stays as it is written; the check shows whether that matters.
        let host = rustix::system::uname();
        Ok(unit::expanded(&text, &name, &host.nodename().to_string_lossy()).unwrap_or(text))
    }

    pub(crate) fn below_root(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = path.as_ref();
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }
}
