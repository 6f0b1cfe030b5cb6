//! The input of the playbook `site`: the inventory, and the records by which the playbook
//! recognises an outdated site.

use std::fmt::Write as _;

use jiff::Timestamp;
use ring::digest;
use tocsin_service::optional;

use super::directory::Directory;
use super::hosts::{Host, Hosts};
use super::{FLAGS_FILE, HOSTS_FILE, Result, balancers, people};

pub(super) const INVENTORY: &str = "inventory";
pub(super) const VARIABLES_FILE: &str = "inventory/group_vars/all.yml";

/// What users edit. The lookup `tocsin.cluster.files` has the same list.
const SOURCES: [&str; 8] = [
    HOSTS_FILE,
    FLAGS_FILE,
    people::WEB_FILE,
    people::ACCESS_FILE,
    balancers::FILE,
    "ca.crt",
    "node",
    "lb",
];
/// The SHA-256 of each source at the end of the last run.
const CHECKSUMS_FILE: &str = "checksums";
/// The time of each run. A host remembers the last revision that was applied to it.
const REVISIONS_FILE: &str = "revisions";

const VARIABLES: &str = "\
# Your own variables for the playbooks. `tocsin site` never rewrites this file.
# A relative path starts in the directory `inventory`.
tocsin_package: ../../tocsin.deb

# ansible_user: NAME
# tocsin_setup_options: [--allow-from, 203.0.113.0/24]
";

pub(super) fn write_inventory(site: &mut Directory, hosts: &Hosts) -> Result<()> {
    let group = |name: &str, hosts: &[Host]| {
        let entry = |host: &Host| {
            let (label, name) = (host.label(), host.name());
            format!("    {label:?}: {{ansible_host: {name:?}, tocsin_address: {name:?}}}\n")
        };
        format!("{name}:\n  hosts:\n{}", String::from_iter(hosts.iter().map(entry)))
    };

    let text = format!(
        "# Written by `tocsin site`. Your own variables belong in group_vars/ and host_vars/.\n\
         all:\n  vars: {{tocsin_is_site: true, tocsin_config_dir: ..}}\n{}{}",
        group("tocsin_nodes", &hosts.nodes),
        group("tocsin_balancers", &hosts.balancers),
    );
    site.put("inventory/hosts.yml", text);
    site.keep(VARIABLES_FILE, |_| Ok(VARIABLES.to_owned())).map(drop)
}

/// Whether a source was edited after the last run.
pub(super) fn has_edits(site: &Directory) -> Result<bool> {
    let checksums = checksums(site)?;

    Ok(site.read(CHECKSUMS_FILE)?.is_some_and(|last| last != checksums))
}

/// Ends a run whose other files are on disk.
pub(super) fn add_revision(site: &mut Directory, now: Timestamp) -> Result<()> {
    let earlier = site.read(REVISIONS_FILE)?.unwrap_or_default();

    site.put(REVISIONS_FILE, format!("{earlier}{now}\n"));
    site.put(CHECKSUMS_FILE, checksums(site)?);
    site.commit()
}

/// In the format of `sha256sum`.
fn checksums(site: &Directory) -> Result<String> {
    let mut waiting = Vec::from(SOURCES.map(str::to_owned));
    let mut lines = Vec::new();

    while let Some(name) = waiting.pop() {
        let path = site.path(&name);
        if path.is_dir() {
            for child in optional::list(&path)? {
                waiting.push(format!("{name}/{}", child.file_name().unwrap_or_default().display()));
            }
        } else if let Some(content) = optional::present(&path, std::fs::read(&path))? {
            let mut line = String::new();
            for byte in digest::digest(&digest::SHA256, &content).as_ref() {
                let _infallible = write!(line, "{byte:02x}");
            }
            lines.push((name.clone(), format!("{line}  {name}\n")));
        }
    }

    lines.sort();
    Ok(lines.into_iter().map(|(_, line)| line).collect())
}
