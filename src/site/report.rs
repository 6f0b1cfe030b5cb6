//! What `tocsin site` prints.

use jiff::Timestamp;

use super::balancers::Entrances;
use super::credentials::BROWSER_CA_FILE;
use super::directory::Directory;
use super::hosts::{Hosts, RemovedHost};
use super::people::{ADMIN_FILE, People};
use super::{checks, inventory};

pub(super) fn validity(subject: &str, end: Timestamp) -> String {
    format!("{subject} is valid until {}.\n", end.strftime("%Y-%m-%d"))
}

pub(super) fn next_steps(
    site: &Directory,
    hosts: &Hosts,
    people: &People,
    entrances: &Entrances,
) -> String {
    let path = |name| site.path(name).display().to_string();
    let mut text = format!("\nPrometheus' settings: {}\n", path("prometheus"));

    text += &format!("Web UI: {}", entrances.url());
    if people.has_admin_password {
        text += &format!(", as the user admin with the password in {}", path(ADMIN_FILE));
    }
    if site.path(BROWSER_CA_FILE).exists() {
        text += &format!("\nThe CA for browsers: {}", path(BROWSER_CA_FILE));
    }
    if site.path("ca.key").exists() {
        text += "\nKeep this directory safe, with your backups: it has the keys to the whole cluster.\n\
                 Git ignores the secrets, so Git is no backup of ca.key.";
    }
    text += "\n\n";

    if !site.path(checks::ROUTES_FILE).exists() {
        text += &format!(
            "New nodes need your alertmanager.yml in {}; then run this command again.\n",
            path("node")
        );
    }
    text += &format!(
        "Apply the site, with the package and the SSH user in {}:\n  {}\n\
         Without Ansible, copy each folder of {} to its host, and run there, for example:\n  \
         sudo tocsin-setup node --site {}\n",
        path(inventory::VARIABLES_FILE),
        playbook_command(site, "site"),
        path("hosts"),
        hosts.nodes[0].label(),
    );
    text
}

pub(super) fn after_new_address(site: &Directory) -> String {
    let file = site.path(BROWSER_CA_FILE);
    if !file.exists() {
        return String::new();
    }

    format!(
        "\nBrowsers need the present {}. With an earlier one, they refuse the balancers.\n",
        file.display()
    )
}

/// `is_back`: the same run has added a new host with that address.
pub(super) fn after_removal(site: &Directory, removed: &RemovedHost, is_back: bool) -> String {
    let RemovedHost { host, was_node } = removed;
    let mut text = format!("\nThis is left to do for the former host {host}:\n");

    // A removed node that still runs keeps its logins, so the cluster would not become healthy.
    if !is_back {
        text += "- Before you apply the site, remove it from Prometheus' settings, and stop it if it \
                 still runs: sudo tocsin-setup --uninstall --purge\n";
    }
    if *was_node {
        text += &format!(
            "- Afterwards, forget it, with the name that doctor shows: sudo tocsin amtool cluster \
             forget NAME\n\
             - Rotate the secret, which it knows: {}\n",
            playbook_command(site, "rotate_secret")
        );
    } else if is_back {
        text.clear();
    }
    text
}

fn playbook_command(site: &Directory, name: &str) -> String {
    format!("ansible-playbook -i {} tocsin.cluster.{name}", site.path(inventory::FOLDER).display())
}
