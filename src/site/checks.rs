//! Checks of the files that users put into a site, and of what their Git does with its files.

use tocsin_service::{optional, yaml};

use super::directory::Directory;
use super::git::Repository;
use super::hosts::Hosts;
use super::people::{ACCESS_FILE, WEB_FILE};
use super::{FLAGS_FILE, Result, balancers, warn};

pub(super) const ROUTES_FILE: &str = "node/alertmanager.yml";

/// Each host's folder has these files, which take the place of those in `node` and `lb`.
const HOST_FILES: [&str; 5] =
    ["ca.crt", "tocsin.crt", "tocsin.key", "host.token", "host-login.yml"];

/// Only the syntax is checked here. The playbook checks the rest on the nodes, which have the files
/// and variables that the configuration refers to.
pub(super) fn check_yaml(site: &Directory) -> Result<()> {
    for name in [ROUTES_FILE, WEB_FILE, ACCESS_FILE] {
        if let Some(text) = site.read(name)? {
            yaml::parse(&text, &site.path(name).to_string_lossy()).map_err(|one| one.summary())?;
        }
    }
    Ok(())
}

/// Sites that were taken from a host's `/etc/tocsin` have such files and work, so this only warns.
pub(super) fn warn_of_unused_files(site: &Directory) {
    let warn_if_present = |name: String, remedy: &str| {
        let path = site.path(&name);
        if optional::may_exist(&path) {
            warn(&format!("{} is not used; {remedy}", path.display()));
        }
    };
    let edit = |name| format!("make your changes in {}, and delete it", site.path(name).display());

    for folder in ["node", "lb"] {
        warn_if_present(format!("{folder}/{WEB_FILE}"), &edit(WEB_FILE));
        for name in HOST_FILES {
            let remedy = "the site writes a file of that name, so rename or delete it";
            warn_if_present(format!("{folder}/{name}"), remedy);
        }
    }
    warn_if_present(format!("node/{ACCESS_FILE}"), &edit(ACCESS_FILE));
    warn_if_present(format!("lb/{}", balancers::FILE), &edit(balancers::FILE));
}

/// A run gives a missing file of settings its first text. If Git ignores the file, it is missing
/// only in this clone, and that text would replace the colleagues' settings on the hosts.
pub(super) fn require_ignored_settings(
    site: &Directory,
    git: &Repository,
    hosts: &Hosts,
) -> Result<()> {
    let mut names = vec![FLAGS_FILE, WEB_FILE, ACCESS_FILE];
    if hosts.balancers.iter().any(|balancer| site.path(&balancer.file("tocsin.crt")).exists()) {
        names.push(balancers::FILE);
    }

    for name in names {
        if !optional::may_exist(&site.path(name)) && git.ignores(name)? {
            return Err(format!(
                "{} is missing, and Git ignores it; get the file from a colleague",
                site.path(name).display()
            ));
        }
    }
    Ok(())
}

/// Names the files that Git tracks although it should not. Fails if this run's changes would put a
/// new secret into such a file, and so into the next commit.
pub(super) fn check_tracked_files(site: &Directory, git: &Repository) -> Result<()> {
    let secrets = git.tracked_secrets()?;
    let names = [secrets.clone(), git.tracked_generated_files()?].concat().join(" ");
    let remedy = format!("run in the site, and commit:\n  git rm --cached {names}");

    if secrets.is_empty() {
        if !names.is_empty() {
            warn(&format!("Git tracks generated files, in which changes conflict; {remedy}"));
        }
        return Ok(());
    }

    let message = format!(
        "Git tracks secrets of this site. First copy the site to a safe place, because a pull or a \
         change of branch will delete these files. Then {remedy}\n\
         The secrets stay in the history. To replace them, see \"An administrator leaves\" in the \
         manual."
    );
    if secrets.iter().any(|name| site.would_write(name)) {
        return Err(message);
    }

    warn(&message);
    Ok(())
}
