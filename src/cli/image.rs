//! A node's default paths in the container image, which takes both Alertmanager's paths and ours.
//!
//! `backup` and `restore` use the same paths.

use std::path::Path;

use clap::Command;
use rustix::fs::Access;
use tocsin_service::optional;

const DATA: &str = "/data";

/// Changes nothing outside the image. Flags and variables still override the defaults.
pub(super) fn with_defaults(command: Command, has_flags: bool) -> Command {
    let Some(mounts) = mounts() else { return command };
    let container = Container {
        has_flags,
        mounts: &mounts,
        is_data_searchable: rustix::fs::access(DATA, Access::EXEC_OK).is_ok(),
        is_data_writable: rustix::fs::access(DATA, Access::WRITE_OK).is_ok(),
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

/// Whether this is the image, and has a mount at `/data` that does not hold the absolute `storage`.
pub(crate) fn has_unused_data_mount(storage: &Path) -> bool {
    !storage.starts_with(DATA) && mounts().is_some_and(|mounts| is_mounted(&mounts, DATA))
}

/// The text of `/proc/self/mountinfo`; `None` outside the image.
fn mounts() -> Option<String> {
    if !tocsin_service::host::is_in_image() {
        return None;
    }

    let mounts = std::fs::read("/proc/self/mountinfo").unwrap_or_default();
    Some(String::from_utf8_lossy(&mounts).into_owned())
}

/// A line's fifth field is the mount point.
fn is_mounted(mounts: &str, path: &str) -> bool {
    mounts.lines().any(|line| line.split(' ').nth(4) == Some(path))
}

struct Container<'a> {
    /// In Alertmanager's image, any flag replaces the default command and its two paths. The
    /// program's own relative defaults then apply.
    has_flags: bool,
    mounts: &'a str,
    is_data_searchable: bool,
    is_data_writable: bool,
    exists: &'a dyn Fn(&str) -> bool,
}

impl Container<'_> {
    fn config_file(&self) -> &'static str {
        const OWN: &str = "/etc/tocsin/alertmanager.yml";
        const UPSTREAM: &str = "/etc/alertmanager/alertmanager.yml";

        let candidates = [Some(OWN), self.has_flags.then_some("alertmanager.yml"), Some(UPSTREAM)];
        let found = candidates.into_iter().flatten().find(|path| (self.exists)(path));

        // A restore must write the file where it outlives the container.
        found.unwrap_or(if is_mounted(self.mounts, "/etc/tocsin") { OWN } else { UPSTREAM })
    }

    /// Existing state wins, so that a node's first flag leaves nothing behind, and so that a backup
    /// need not know the node's flags.
    fn storage(&self) -> &'static str {
        let upstream = if self.has_flags { "data/" } else { "/alertmanager" };
        let others = ["/alertmanager", "/alertmanager/data"];
        let with = |first: [&'static str; 2], files: &[&str]| {
            let has =
                |path: &&str| files.iter().any(|file| (self.exists)(&format!("{path}/{file}")));
            let paths = first.into_iter().chain(others);
            paths.filter(|path| *path != DATA || self.is_data_searchable).find(has)
        };

        // Many services mount a volume at /data that Alertmanager has never used. A volume that
        // cannot be searched may hold the state, so the start must fail on it.
        let prefers_data =
            is_mounted(self.mounts, DATA) && (self.is_data_writable || !self.is_data_searchable);
        with([DATA, upstream], &["tocsin"])
            .or_else(|| with([upstream, DATA], &["silences", "nflog"]))
            .unwrap_or(if prefers_data { DATA } else { upstream })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The configuration file and the storage.
    fn paths(has_flags: bool, mount: &str, files: &[&str]) -> (&'static str, &'static str) {
        let container = Container {
            has_flags,
            mounts: &format!("7 1 8:1 /data {mount} - ext4 /dev/sda1 rw"),
            is_data_searchable: !mount.ends_with(" private"),
            is_data_writable: !mount.contains(' '),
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
    fn state_wins_over_a_mount_at_data_and_own_state_over_alertmanagers() {
        for (files, expected) in [
            (&["/alertmanager/tocsin", "/data/tocsin"][..], "/data"),
            (&["/alertmanager/tocsin", "/data/silences"], "/alertmanager"),
            (&["data//silences", "/data/silences"], "data/"),
            (&["/alertmanager/nflog"], "/alertmanager"),
            (&["/data/silences"], "/data"),
        ] {
            assert_eq!(paths(true, "/data", files).1, expected, "{files:?}");
        }
    }

    #[test]
    fn a_mount_that_cannot_be_searched_decides_only_without_other_state() {
        assert_eq!(paths(true, "/data private", &["/data/tocsin", "data//silences"]).1, "data/");
        assert_eq!(paths(true, "/data private", &["/data/tocsin"]).1, "/data");
    }

    #[test]
    fn without_state_a_writable_mount_at_data_decides() {
        assert_eq!(paths(true, "/data", &[]).1, "/data");
        assert_eq!(paths(true, "/data ro", &[]).1, "data/");
        assert_eq!(paths(true, "/alertmanager", &[]).1, "data/");
        assert_eq!(paths(false, "/alertmanager", &[]).1, "/alertmanager");
    }

    #[test]
    fn a_change_of_flags_leaves_no_state_behind() {
        assert_eq!(paths(true, "/", &["/alertmanager/tocsin"]).1, "/alertmanager");
        assert_eq!(paths(false, "/", &["/alertmanager/data/tocsin"]).1, "/alertmanager/data");
    }
}
