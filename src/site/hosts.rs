//! The hosts of a site and their addresses, as the flags and `site.yml` give them.

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use rustls::pki_types::ServerName;
use tocsin_service::yaml::{self, Field, Section};

use super::Result;

pub(super) const WEB_PORT: u16 = 9093;
const NODES_MAX: usize = 7;

/// A host's addresses. The other hosts use the first, which also names the host.
#[derive(Clone, Debug)]
pub(super) struct Host(Vec<String>);

#[derive(Default)]
pub(super) struct Hosts {
    pub(super) nodes: Vec<Host>,
    pub(super) balancers: Vec<Host>,
    /// The names and virtual addresses that the balancers share.
    pub(super) shared: Vec<String>,
}

pub(super) struct RemovedHost {
    pub(super) host: Host,
    pub(super) was_node: bool,
}

/// Checks a name or an IP address.
pub(super) fn address(text: &str) -> Result<String> {
    let text = text.trim().trim_matches(['[', ']']).to_ascii_lowercase();

    match ServerName::try_from(text.as_str()) {
        Ok(name) => Ok(name.to_str().trim_end_matches('.').to_owned()),
        Err(_) => Err(format!("{text:?} is neither a host name nor an IP address without a port")),
    }
}

pub(super) fn with_port(address: &str, port: u16) -> String {
    if address.contains(':') { format!("[{address}]:{port}") } else { format!("{address}:{port}") }
}

impl FromStr for Host {
    type Err = String;

    fn from_str(text: &str) -> Result<Self> {
        text.split('=').map(address).collect::<Result<_>>().map(Self)
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Host {
    pub(super) fn name(&self) -> &str {
        &self.0[0]
    }

    pub(super) fn addresses(&self) -> &[String] {
        &self.0
    }

    /// The name for files, in which scp would misread a colon.
    pub(super) fn label(&self) -> String {
        self.name().replace(':', "_")
    }

    /// The path of one of the host's files, within the site.
    pub(super) fn file(&self, name: &str) -> String {
        format!("{}/{name}", self.folder())
    }

    pub(super) fn folder(&self) -> String {
        format!("hosts/{}", self.label())
    }
}

impl Hosts {
    pub(super) fn parse(text: &str, path: &Path) -> Result<Self> {
        fn list<T>(root: &Section<'_>, key: &'static str, read: fn(&str) -> Result<T>) -> Vec<T> {
            let item =
                |field: &Field<'_>| read(&field.text()?).map_err(|it| field.mistake(it)).ok();
            root.list(key).iter().filter_map(item).collect()
        }

        let read = |root: &Section<'_>| Self {
            nodes: list(root, "nodes", str::parse),
            balancers: list(root, "balancers", str::parse),
            shared: list(root, "address", address),
        };
        let document = yaml::parse(text, &path.display().to_string());
        let reading = document.and_then(|document| document.read(read));

        reading.map(|reading| reading.value).map_err(|mistakes| mistakes.to_string())
    }

    pub(super) fn to_yaml(&self) -> String {
        let texts = |hosts: &[Host]| Vec::from_iter(hosts.iter().map(|host| host.0.join("=")));

        format!(
            "# The hosts of this site. `tocsin site` rewrites this file, and keeps no comment.\n\
             # Remove a host with `tocsin site --remove`, which also deletes its secrets.\n\
             nodes: {:?}\nbalancers: {:?}\naddress: {:?}\n",
            texts(&self.nodes),
            texts(&self.balancers),
            self.shared
        )
    }

    pub(super) fn add(
        &mut self,
        nodes: &[Host],
        balancers: &[Host],
        shared: &[String],
    ) -> Result<()> {
        self.nodes = merged(self.nodes.iter().chain(nodes));
        self.balancers = merged(self.balancers.iter().chain(balancers));
        add_missing(&mut self.shared, shared);

        if self.nodes.is_empty() {
            return Err("the site has no node; name the nodes with --nodes".into());
        }
        if self.nodes.len() > NODES_MAX && !nodes.is_empty() {
            return Err(format!("a cluster has at most {NODES_MAX} nodes"));
        }
        if self.balancers.is_empty() && !self.shared.is_empty() {
            return Err(
                "--address needs --balancers; give a node an address as HOST=ADDRESS".into()
            );
        }
        Ok(())
    }

    /// Removes the host that has this address from both roles.
    pub(super) fn remove(&mut self, address: &str) -> Result<RemovedHost> {
        let host = self.all().into_iter().find(|host| host.0.iter().any(|one| one == address));
        let host = host.ok_or_else(|| format!("the site has no host {address}"))?;
        let was_node = self.is_node(&host);

        for role in [&mut self.nodes, &mut self.balancers] {
            role.retain(|other| other.name() != host.name());
        }
        Ok(RemovedHost { host, was_node })
    }

    /// Each host once, also if it has both roles.
    pub(super) fn all(&self) -> Vec<Host> {
        merged(self.nodes.iter().chain(&self.balancers))
    }

    /// What the certificate of a host must name.
    pub(super) fn names_of(&self, host: &Host) -> Vec<String> {
        let mut names = host.0.clone();
        if self.balancers.iter().any(|balancer| balancer.name() == host.name()) {
            add_missing(&mut names, &self.shared);
        }
        names
    }

    /// All names and addresses of the site's certificates.
    pub(super) fn names(&self) -> Vec<String> {
        let mut names = Vec::new();
        self.all().iter().for_each(|host| add_missing(&mut names, &self.names_of(host)));
        names
    }

    pub(super) fn has_ipv6(&self) -> bool {
        self.names().iter().any(|name| name.contains(':'))
    }

    pub(super) fn has(&self, host: &Host) -> bool {
        self.all().iter().any(|other| other.name() == host.name())
    }

    pub(super) fn is_node(&self, host: &Host) -> bool {
        self.nodes.iter().any(|node| node.name() == host.name())
    }

    pub(super) fn node_addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| with_port(node.name(), WEB_PORT)).collect()
    }
}

/// Joins the addresses of hosts that have the same name.
fn merged<'a>(hosts: impl Iterator<Item = &'a Host>) -> Vec<Host> {
    let mut distinct = Vec::<Host>::new();
    for host in hosts {
        match distinct.iter_mut().find(|other| other.name() == host.name()) {
            Some(other) => add_missing(&mut other.0, &host.0),
            None => distinct.push(host.clone()),
        }
    }
    distinct
}

fn add_missing(addresses: &mut Vec<String>, further: &[String]) {
    for address in further {
        if !addresses.contains(address) {
            addresses.push(address.clone());
        }
    }
}
