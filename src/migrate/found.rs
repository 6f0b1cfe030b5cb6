//! Where packages and guides put Alertmanager and HAProxy, and the flags they run with.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tocsin_service::optional;

use super::command::{CommandLine, resolve, working_directory};
use crate::unit;

const CONFIGS: [&str; 2] =
    ["/etc/prometheus/alertmanager.yml", "/etc/alertmanager/alertmanager.yml"];
/// The first is the default of Debian's build.
const STATES: [&str; 3] =
    ["/var/lib/prometheus/alertmanager", "/var/lib/alertmanager", "/var/lib/alertmanager/data"];
const DEBIAN_PROGRAM: &str = "prometheus-alertmanager";
/// The files of Alertmanager's state.
pub(super) const SNAPSHOTS: [&str; 2] = ["silences", "nflog"];
/// A unit as packages have it, which holds where it has gone and its files have stayed.
const USUAL: &str = "
EnvironmentFile=/etc/sysconfig/prometheus-alertmanager
EnvironmentFile=/etc/sysconfig/alertmanager
EnvironmentFile=/etc/default/alertmanager
EnvironmentFile=/etc/default/prometheus-alertmanager
ExecStart=alertmanager $ARGS $ALERTMANAGER_ARGS $ALERTMANAGER_OPTS $OPTIONS
";
const UNITS: [&str; 2] = ["alertmanager.service", "prometheus-alertmanager.service"];

/// An existing installation.
#[derive(Clone, Debug, Default)]
pub(super) struct Found {
    root: PathBuf,
    pub(super) config: Option<PathBuf>,
    pub(super) state: Option<PathBuf>,
    /// In the order in which HAProxy reads them.
    pub(super) haproxy: Vec<PathBuf>,
    /// The service that runs Alertmanager.
    pub(super) unit: Option<&'static str>,
    /// As the unit and its environment file give them.
    pub(super) flags: Vec<String>,
    /// Those of Alertmanager's variables that a node reads too.
    pub(super) variables: BTreeMap<String, String>,
    /// Why the unit's flags are not known.
    pub(super) unknown_flags: Option<String>,
    /// Alertmanager's working directory, as a path on the host.
    pub(super) directory: String,
}

impl Found {
    /// Looks below a root. `given` replaces the flags of the unit.
    /// # Errors
    /// A unit or a directory of settings cannot be read.
    pub(super) fn look(root: &Path, given: Option<&str>) -> Result<Self, String> {
        let (unit, text) = unit(root)?.unzip();
        let text = text.as_deref().unwrap_or(USUAL);
        let host = host_name(root)?;
        let expanded = unit::expanded(text, unit.unwrap_or_default(), &host);
        let command = expanded.and_then(|text| CommandLine::of_unit(&text, root));

        let arguments = given.map(unit::words).or_else(|| Some(command.clone().ok()?.arguments));
        let mut found = Self {
            root: root.to_owned(),
            haproxy: haproxy(root)?,
            unit,
            flags: joined(arguments.unwrap_or_default()),
            unknown_flags: command.clone().err().filter(|_| given.is_none()),
            directory: command.clone().map_or_else(|_| working_directory(text), |it| it.directory),
            ..Self::default()
        };

        found.variables = match &command {
            Ok(command) => command.variables.clone(),
            // Whoever passes the flags has been told why the unit cannot be read.
            Err(_) => unit::environment(text, root).unwrap_or_default(),
        };
        found.variables.retain(|name, _| is_read_by_node(name));

        let is_debian = command.is_ok_and(|command| command.program == DEBIAN_PROGRAM);
        found.config = found.find_config(is_debian);
        found.state = found.find_state(is_debian);
        Ok(found)
    }

    fn find_config(&self, is_debian: bool) -> Option<PathBuf> {
        let default = (!is_debian).then_some("alertmanager.yml");
        let places = default.into_iter().chain(CONFIGS).map(|place| self.below_root(place));
        self.named("--config.file")
            .or_else(|| places.into_iter().find(|place| optional::may_exist(place)))
    }

    /// Distributions build Alertmanager with other defaults than `data/`.
    fn find_state(&self, is_debian: bool) -> Option<PathBuf> {
        if let Some(named) = self.named("--storage.path") {
            return Some(named);
        }
        if is_debian {
            return Some(self.below_root(STATES[0]));
        }

        let places = ["data"].into_iter().chain(STATES).map(|place| self.below_root(place));
        let has_snapshots =
            |place: &PathBuf| SNAPSHOTS.iter().any(|name| optional::may_exist(&place.join(name)));
        let is_empty = |place: &PathBuf| place.read_dir().is_ok_and(|mut all| all.next().is_none());
        places.clone().find(has_snapshots).or_else(|| places.into_iter().find(is_empty))
    }

    fn named(&self, flag: &str) -> Option<PathBuf> {
        self.flag(flag).map(|path| self.below_root(path))
    }

    /// The same for one that may have been made absolute already.
    pub(super) fn once_below(&self, path: &str) -> String {
        match Path::new(path).starts_with(&self.root) {
            true => path.to_owned(),
            false => self.below_root(path).display().to_string(),
        }
    }

    /// What a flag says, if it is given and not empty.
    pub(super) fn flag(&self, name: &str) -> Option<&str> {
        value(&self.flags, name).filter(|value| !value.is_empty())
    }

    /// Where a path of the installation is. A relative path starts in the working directory.
    pub(super) fn below_root(&self, path: &str) -> PathBuf {
        self.root.join(resolve(&self.directory, path).trim_start_matches('/'))
    }
}

/// Proxies, AWS, tracing, trusted CAs and the time zone.
fn is_read_by_node(variable: &str) -> bool {
    let proxies = ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"];

    proxies.iter().any(|proxy| proxy.eq_ignore_ascii_case(variable))
        || ["AWS_", "OTEL_", "SSL_CERT_"].iter().any(|prefix| variable.starts_with(prefix))
        || variable == "TZ"
}

/// The name of the host below a root; empty if it has none.
/// # Errors
/// `/etc/hostname` cannot be read.
pub(super) fn host_name(root: &Path) -> Result<String, String> {
    if root == Path::new("/") {
        return Ok(rustix::system::uname().nodename().to_string_lossy().into_owned());
    }
    Ok(optional::read(&root.join("etc/hostname"))?.unwrap_or_default().trim().to_owned())
}

/// The unit that runs Alertmanager, and its text.
fn unit(root: &Path) -> Result<Option<(&'static str, String)>, String> {
    let directories = unit::DIRECTORIES.map(|directory| root.join(&directory[1..]));

    for (directory, name) in directories.iter().flat_map(|at| UNITS.map(|name| (at, name))) {
        // A link to another unit is an alias. The unit itself has the settings.
        let path = followed(root, directory.join(name));
        let is_elsewhere =
            !path.ends_with("dev/null") && !directories.iter().any(|at| path.parent() == Some(at));

        if (path.ends_with(name) || is_elsewhere)
            && let Some(mut text) = optional::read_lossy(&path)?
        {
            let is_alias = |other: &&str| {
                *other != name
                    && directories.iter().any(|at| followed(root, at.join(other)).ends_with(name))
            };
            let names =
                Vec::from_iter([name].into_iter().chain(UNITS.into_iter().filter(is_alias)));

            for drop_in in unit::drop_ins(&directories, &names)? {
                // Lines before the first section of a drop-in do not count.
                text += "\n[Unit]\n";
                text += &optional::read_lossy(&followed(root, drop_in))?.unwrap_or_default();
            }
            return Ok(Some((name, text)));
        }
    }
    Ok(None)
}

/// The target of a link, below the root; any other path as it is.
fn followed(root: &Path, path: PathBuf) -> PathBuf {
    match path.read_link() {
        Ok(target) => target
            .strip_prefix("/")
            .map_or_else(|_| path.with_file_name(&target), |below| root.join(below)),
        Err(_) => path,
    }
}

/// RHEL's unit reads a directory too; others do where an administrator has made one.
fn haproxy(root: &Path) -> Result<Vec<PathBuf>, String> {
    let first = root.join("etc/haproxy/haproxy.cfg");
    if !optional::may_exist(&first) {
        return Ok(Vec::new());
    }

    let others = with_ending(&root.join("etc/haproxy/conf.d"), "cfg")?;
    Ok([first].into_iter().chain(others).collect())
}

fn with_ending(directory: &Path, ending: &str) -> Result<Vec<PathBuf>, String> {
    let mut files = optional::list(directory)?;
    files.retain(|path| {
        let is_hidden =
            path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        !is_hidden && path.extension().is_some_and(|own| own == ending)
    });
    Ok(files)
}

pub(super) fn value<'a>(flags: &'a [String], name: &str) -> Option<&'a str> {
    flags.iter().find_map(|flag| flag.strip_prefix(name)?.strip_prefix('='))
}

/// Each flag with its value as one word.
fn joined(words: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut flags: Vec<String> = Vec::new();
    for word in words {
        // A single dash was Alertmanager's before 0.15; those are told as unknown.
        if word.starts_with('-') {
            flags.push(word);
        } else if let Some(flag) = flags.last_mut().filter(|flag| !flag.contains('=')) {
            flag.push('=');
            flag.push_str(&word);
        }
    }
    flags
}

/// The flags in an environment file of ours, each with its value as one word.
pub(super) fn flags_in(text: &str) -> Vec<String> {
    joined(unit::variables(text).get("ARGS").map_or_else(Vec::new, |args| unit::words(args)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in files {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        root
    }

    #[test]
    fn guide_unit_gives_its_flags_and_places() {
        let unit = "[Service]\nExecStart=/usr/local/bin/alertmanager \\\n  --config.file=/etc/alertmanager/alertmanager.yml \\\n  --storage.path=/var/lib/alertmanager \\\n  --cluster.peer=203.0.113.10:9094 \\\n  --log.level=info\nRestart=always\n";
        let root = root(&[("etc/systemd/system/alertmanager.service", unit)]);
        let found = Found::look(root.path(), None).unwrap();
        assert_eq!(found.flags.len(), 4);
        assert_eq!(found.config, Some(root.path().join("etc/alertmanager/alertmanager.yml")));
        assert_eq!(found.state, Some(root.path().join("var/lib/alertmanager")));
    }

    #[test]
    fn flags_that_an_administrator_set_beside_the_unit_win() {
        let root = root(&[
            (
                "lib/systemd/system/alertmanager.service",
                "ExecStart=/bin/alertmanager --log.level=info\n",
            ),
            (
                "etc/systemd/system/alertmanager.service.d/override.conf",
                "[Service]\nExecStart=\nExecStart=/bin/alertmanager --log.level=debug\n",
            ),
        ]);
        let found = Found::look(root.path(), None).unwrap();
        assert_eq!(found.flags, ["--log.level=debug"]);
        assert_eq!(found.unit, Some("alertmanager.service"));
    }

    #[test]
    fn debian_gives_its_flags_in_the_environment() {
        let root = root(&[
            (
                "lib/systemd/system/prometheus-alertmanager.service",
                "EnvironmentFile=-/etc/default/prometheus-alertmanager\nExecStart=/usr/bin/prometheus-alertmanager $ARGS\n",
            ),
            (
                "etc/default/prometheus-alertmanager",
                "# ARGS=\"no\"\nARGS=\"--cluster.peer a:1 --log.level='warn'\"\n",
            ),
            ("etc/prometheus/alertmanager.yml", ""),
            ("var/lib/prometheus/alertmanager/nflog", ""),
        ]);
        let found = Found::look(root.path(), None).unwrap();
        assert_eq!(found.flags, ["--cluster.peer=a:1", "--log.level=warn"]);
        assert_eq!(found.state, Some(root.path().join("var/lib/prometheus/alertmanager")));
    }

    /// As Prometheus-RPM has it, with a file that spans lines.
    #[test]
    fn variables_of_the_unit_are_followed() {
        let root = root(&[
            (
                "usr/lib/systemd/system/alertmanager.service",
                "Environment=LEVEL=warn \"PEERS=--cluster.peer=a:1 --cluster.peer=b:1\"\nEnvironmentFile=-/etc/am.env\n\
                 ExecStart=/usr/bin/alertmanager $ALERTMANAGER_ARGS $PEERS --log.level=${LEVEL}\n",
            ),
            (
                "etc/am.env",
                "LEVEL=debug\nALERTMANAGER_ARGS=\"--web.external-url=http://a/ \n --web.page-title=\\\"a b\\\"\"\n",
            ),
        ]);
        let expected = [
            "--web.external-url=http://a/",
            "--web.page-title=a b",
            "--cluster.peer=a:1",
            "--cluster.peer=b:1",
            "--log.level=debug",
        ];
        assert_eq!(Found::look(root.path(), None).unwrap().flags, expected);
    }

    #[test]
    fn relative_and_default_paths_start_in_the_working_directory() {
        for (flags, config, state) in [
            ("", "am/alertmanager.yml", "am/data"),
            ("--config.file conf/a.yml --storage.path=./state/", "am/conf/a.yml", "am/state"),
        ] {
            let unit = format!("WorkingDirectory=/am\nExecStart=/am/alertmanager {flags}\n");
            let root = root(&[
                ("etc/systemd/system/alertmanager.service", &unit),
                ("am/alertmanager.yml", ""),
                ("am/data/nflog", ""),
            ]);

            let found = Found::look(root.path(), None).unwrap();
            assert_eq!(found.config, Some(root.path().join(config)));
            assert_eq!(found.state, Some(root.path().join(state)));
        }
    }

    #[test]
    fn flags_outlive_the_package() {
        let root = root(&[("etc/default/prometheus-alertmanager", "ARGS=\"--log.level=warn\"\n")]);
        let found = Found::look(root.path(), None).unwrap();
        assert_eq!((found.unit, found.flags), (None, vec!["--log.level=warn".to_owned()]));
    }

    #[test]
    fn haproxy_reads_a_directory_too() {
        let root = root(&[
            ("etc/haproxy/conf.d/b.cfg", ""),
            ("etc/haproxy/conf.d/a.cfg", ""),
            ("etc/haproxy/conf.d/README", ""),
            ("etc/haproxy/haproxy.cfg", ""),
        ]);
        let names = ["haproxy.cfg", "conf.d/a.cfg", "conf.d/b.cfg"];
        let expected = names.map(|name| root.path().join("etc/haproxy").join(name));
        assert_eq!(Found::look(root.path(), None).unwrap().haproxy, expected);
    }
}
