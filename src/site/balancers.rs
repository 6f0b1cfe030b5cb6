//! Derives each balancer's `lb.yml` and ports from the site's `lb.yml`.

use std::path::Path;

use tocsin_lb::config::{self, BindOptions, SetupFlags};

use super::directory::Directory;
use super::hosts::{Host, Hosts, WEB_PORT, with_port};
use super::{Result, settings};

pub(super) const FILE: &str = "lb.yml";
/// Takes the place of the nodes' port on a node's host.
const SHARED_HOST_PORT: u16 = 9095;

/// The addresses that clients use, each with its port.
pub(super) struct Entrances {
    /// Where Prometheus sends its alerts.
    pub(super) targets: Vec<String>,
    /// The balancers' stats dashboards.
    pub(super) stats: Vec<String>,
}

/// The first addresses of the first frontend and of the stats dashboard.
struct Binds {
    frontend: Bind,
    stats: Option<Bind>,
}

struct Bind {
    is_any_ipv4: bool,
    port: u16,
}

impl Entrances {
    /// The web UI.
    pub(super) fn url(&self) -> String {
        format!("https://{}", self.targets[0])
    }
}

pub(super) fn write(site: &mut Directory, hosts: &Hosts) -> Result<Entrances> {
    let file = site.path(FILE);
    let edit = |text, wanted| {
        tocsin_lb::edit_config(text, &SetupFlags { file: file.clone(), ..wanted })
            .map_err(|error| error.to_string())
    };
    if hosts.balancers.is_empty() {
        return Ok(Entrances { targets: hosts.node_addresses(), stats: Vec::new() });
    }

    let text = site.read(FILE)?.unwrap_or_else(|| settings::balancer(hosts));
    let text = edit(text, SetupFlags { peers: hosts.node_addresses(), ..SetupFlags::default() })?;
    let binds = Binds::of(&text, &file)?;
    site.put(FILE, &text);

    // The address `[::]` takes IPv4 too.
    let address = |bind: &Bind| (bind.is_any_ipv4 && hosts.has_ipv6()).then(|| "::".to_owned());
    let ports = ports(site, hosts, binds.frontend.port)?;
    let mut entrances = Entrances { targets: Vec::new(), stats: Vec::new() };

    for (balancer, &port) in hosts.balancers.iter().zip(&ports) {
        let wanted = SetupFlags {
            listen_port: Some(port),
            listen_address: address(&binds.frontend),
            stats_listen: binds.stats.as_ref().and_then(address),
            ..SetupFlags::default()
        };
        site.put(&balancer.file(FILE), edit(text.clone(), wanted)?);

        let at = |port| with_port(balancer.name(), port);
        entrances.targets.push(at(port));
        entrances.stats.extend(binds.stats.as_ref().map(|stats| at(stats.port)));
    }

    if let Some(shared) = hosts.shared.first() {
        entrances.targets = vec![with_port(shared, ports[0])];
    }
    Ok(entrances)
}

/// The port of each balancer. No change of the hosts moves a port that Prometheus may be using.
fn ports(site: &Directory, hosts: &Hosts, configured: u16) -> Result<Vec<u16>> {
    let earlier_port = |balancer: &Host| {
        let name = balancer.file(FILE);
        let binds = site.read(&name)?.map(|text| Binds::of(&text, &site.path(&name)));
        Ok(binds.transpose()?.map(|binds| binds.frontend.port))
    };
    let earlier = hosts.balancers.iter().map(earlier_port).collect::<Result<Vec<_>>>()?;

    // A file that was copied from a node's host has the port that the site chose for that host.
    let is_copied = configured == SHARED_HOST_PORT
        && [WEB_PORT, SHARED_HOST_PORT].iter().all(|port| earlier.contains(&Some(*port)));
    if configured != WEB_PORT && !is_copied {
        return Ok(vec![configured; hosts.balancers.len()]);
    }

    let balancers = hosts.balancers.iter().zip(earlier);

    let avoids_web_port = |(balancer, earlier): (&Host, Option<u16>)| {
        hosts.is_node(balancer) || earlier == Some(SHARED_HOST_PORT)
    };
    let all_avoid_it = !hosts.shared.is_empty() && balancers.clone().any(avoids_web_port);

    let port = |(balancer, earlier)| match all_avoid_it || avoids_web_port((balancer, earlier)) {
        false => Ok(WEB_PORT),
        true if earlier != Some(WEB_PORT) => Ok(SHARED_HOST_PORT),
        true => Err(format!(
            "the balancer {balancer} would move from port {WEB_PORT} to {SHARED_HOST_PORT}, \
             because a node needs {WEB_PORT}, and balancers with one address share a port; to \
             move it all the same, delete {}, and give Prometheus the new port",
            site.path(&balancer.file(FILE)).display()
        )),
    };
    balancers.map(port).collect()
}

impl Binds {
    fn of(text: &str, path: &Path) -> Result<Self> {
        let name = path.to_string_lossy();
        let config = config::parse(text, &name).map_err(|mistakes| mistakes.to_string())?;

        let first = |binds: &[BindOptions]| {
            let (host, port) = binds.first()?.address.rsplit_once(':')?;
            Some(Bind { is_any_ipv4: host == "*", port: port.parse().ok()? })
        };
        let frontend = config.frontends.first().and_then(|frontend| first(&frontend.bind));

        Ok(Self {
            frontend: frontend.ok_or_else(|| format!("{name}: the first frontend has no port"))?,
            stats: config.stats.as_ref().and_then(|stats| first(&stats.bind)),
        })
    }
}
