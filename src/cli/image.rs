//! A node's default paths in the container image, which replaces both Alertmanager's image and the
//! image of release 1.1.0.

use std::path::Path;

use clap::Command;
use tocsin_service::optional;

/// Set by the image.
const MARKER: &str = "TOCSIN_IN_IMAGE";

/// Changes nothing outside the image. Flags and variables still override the defaults.
pub(super) fn with_defaults(command: Command, has_flags: bool) -> Command {
    if std::env::var_os(MARKER).is_none() {
        return command;
    }

    let mounts = std::fs::read("/proc/self/mountinfo").unwrap_or_default();
    let container = Container {
        has_flags,
        mounts: &String::from_utf8_lossy(&mounts),
        exists: &|path| optional::may_exist(Path::new(path)),
    };

    command.mut_subcommand("node", |node| {
        node.mut_args(|flag| match flag.get_long() {
            Some("config.file") => flag.default_value(container.config_file()),
            Some("storage.path") => flag.default_value(container.storage()),
            _ => flag,
        })
    })
}

struct Container<'a> {
    /// In Alertmanager's image, any flag replaces the default command and its two paths. The
    /// program's own relative defaults then apply.
    has_flags: bool,
    /// `/proc/self/mountinfo`, whose fifth field is the mount point.
    mounts: &'a str,
    exists: &'a dyn Fn(&str) -> bool,
}

impl Container<'_> {
    fn config_file(&self) -> &'static str {
        const OWN: &str = "/etc/tocsin/alertmanager.yml";
        const UPSTREAM: &str = "/etc/alertmanager/alertmanager.yml";

        let candidates = [Some(OWN), self.has_flags.then_some("alertmanager.yml"), Some(UPSTREAM)];
        let found = candidates.into_iter().flatten().find(|path| (self.exists)(path));

        // A restore must write the file where it outlives the container.
        found.unwrap_or(if self.is_mounted("/etc/tocsin") { OWN } else { UPSTREAM })
    }

    /// Existing state wins, so that a node's first flag leaves nothing behind, and so that a backup
    /// need not know the node's flags.
    fn storage(&self) -> &'static str {
        if self.is_mounted("/data") {
            return "/data";
        }

        let upstream = if self.has_flags { "data/" } else { "/alertmanager" };
        let mut candidates = ["/data", upstream, "/alertmanager", "/alertmanager/data"].into_iter();
        candidates.find(|path| (self.exists)(&format!("{path}/tocsin"))).unwrap_or(upstream)
    }

    fn is_mounted(&self, path: &str) -> bool {
        self.mounts.lines().any(|line| line.split(' ').nth(4) == Some(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The configuration file and the storage.
    fn paths(has_flags: bool, mount: &str, files: &[&str]) -> (&'static str, &'static str) {
        let container = Container {
            has_flags,
            mounts: &format!("7 1 8:1 /data {mount} rw - ext4 /dev/sda1 rw"),
            exists: &|path| files.contains(&path),
        };
        (container.config_file(), container.storage())
    }

    #[test]
    fn a_file_in_etc_tocsin_wins() {
        let files = [
            "/etc/tocsin/alertmanager.yml",
            "alertmanager.yml",
            "/etc/alertmanager/alertmanager.yml",
        ];

        assert_eq!(paths(true, "/", &files).0, files[0]);
        assert_eq!(paths(true, "/", &files[1..]).0, files[1]);
        assert_eq!(paths(false, "/etc/tocsin", &files[1..]).0, files[2]);
        assert_eq!(paths(false, "/etc/tocsin", &[]).0, files[0]);
        assert_eq!(paths(false, "/", &[]).0, files[2]);
    }

    #[test]
    fn a_mount_at_data_wins_even_if_it_is_empty() {
        assert_eq!(paths(true, "/data", &["/alertmanager/tocsin"]).1, "/data");
        assert_eq!(paths(true, "/alertmanager", &[]).1, "data/");
        assert_eq!(paths(false, "/alertmanager", &[]).1, "/alertmanager");
    }

    #[test]
    fn a_change_of_flags_leaves_no_state_behind() {
        assert_eq!(paths(true, "/", &["/alertmanager/tocsin"]).1, "/alertmanager");
        assert_eq!(paths(false, "/", &["/alertmanager/data/tocsin"]).1, "/alertmanager/data");
    }
}
