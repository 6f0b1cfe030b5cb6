//! The inventory for the playbooks.

use super::Result;
use super::directory::Directory;
use super::hosts::{Host, Hosts};

pub(super) const FOLDER: &str = "inventory";
pub(super) const VARIABLES_FILE: &str = "inventory/group_vars/all.yml";

const VARIABLES: &str = "\
# Your own variables for the playbooks. `tocsin site` never rewrites this file.
# A relative path starts in the directory `inventory`.
tocsin_package: ../../tocsin.deb

# ansible_user: NAME
# tocsin_setup_options: [--allow-from, 203.0.113.0/24]
";

pub(super) fn write(site: &mut Directory, hosts: &Hosts) -> Result<()> {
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
