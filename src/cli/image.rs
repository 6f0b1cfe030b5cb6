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

    let exists = |path: &str| optional::may_exist(Path::new(path));
    let mounts = std::fs::read("/proc/self/mountinfo").unwrap_or_default();
    let storage = storage(has_flags, &String::from_utf8_lossy(&mounts), exists);

    command.mut_subcommand("node", |node| {
        node.mut_args(|flag| match flag.get_long() {
            Some("config.file") => flag.default_value(config_file(has_flags, exists)),
            Some("storage.path") => flag.default_value(storage),
            _ => flag,
        })
    })
}

// In Alertmanager's image, any flag replaces the default command and its two paths. The program's
// own relative defaults then apply.

fn config_file(has_flags: bool, exists: impl Fn(&str) -> bool) -> &'static str {
    const OWN: &str = "/etc/tocsin/alertmanager.yml";
    const RELATIVE: &str = "alertmanager.yml";

    if exists(OWN) {
        OWN
    } else if has_flags && exists(RELATIVE) {
        RELATIVE
    } else {
        "/etc/alertmanager/alertmanager.yml"
    }
}

/// `mounts` is `/proc/self/mountinfo`, whose fifth field is the mount point.
fn storage(has_flags: bool, mounts: &str, exists: impl Fn(&str) -> bool) -> &'static str {
    let is_mounted = mounts.lines().any(|line| line.split(' ').nth(4) == Some("/data"));

    if is_mounted || exists("/data/tocsin") {
        "/data"
    } else if has_flags {
        "data/"
    } else {
        "/alertmanager"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_in_etc_tocsin_wins() {
        let is_foreign = |path: &str| !path.contains("tocsin");

        assert_eq!(config_file(true, |_| true), "/etc/tocsin/alertmanager.yml");
        assert_eq!(config_file(true, is_foreign), "alertmanager.yml");
        assert_eq!(config_file(false, is_foreign), "/etc/alertmanager/alertmanager.yml");
        assert_eq!(config_file(true, |_| false), "/etc/alertmanager/alertmanager.yml");
    }

    #[test]
    fn a_mount_at_data_wins_even_if_it_is_empty() {
        let other = "7 1 8:1 /data /alertmanager rw - ext4 /dev/sda1 rw";
        let data = "7 1 8:1 /volume /data rw - ext4 /dev/sda1 rw";

        assert_eq!(storage(true, data, |_| false), "/data");
        assert_eq!(storage(true, other, |_| false), "data/");
        assert_eq!(storage(false, other, |_| false), "/alertmanager");
    }
}
