//! `tocsin site`: writes the secrets, certificates and settings of a secure cluster into one
//! directory. `tocsin-setup --site` installs a host's part of that directory.

mod authority;
mod directory;
mod hosts;
mod settings;
pub(crate) mod tokens;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use jiff::Timestamp;
use tocsin_node::access::TokenHash;

use crate::secret;
use authority::{Authority, HostCertificate};
use directory::Directory;
use hosts::{Host, Hosts};

type Result<T> = std::result::Result<T, String>;

const HOSTS_FILE: &str = "site.yml";

/// The flags of `tocsin site`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Run the command again to add hosts or addresses. Every run renews the hosts' certificates, and
keeps the CA, the keys, the secret and the logins.

Example:
  tocsin site site --nodes 203.0.113.10,203.0.113.11,203.0.113.12 --balancers 203.0.113.20")]
pub(crate) struct Flags {
    /// The site's directory
    directory: PathBuf,
    /// Add nodes, each as its name or address; HOST=ADDRESS gives a host a further address
    #[arg(long, value_name = "HOST,...", value_delimiter = ',')]
    nodes: Vec<Host>,
    /// Add balancers, in the same form
    #[arg(long, value_name = "HOST,...", value_delimiter = ',')]
    balancers: Vec<Host>,
    /// Add names or virtual addresses that the balancers share; Prometheus and links use the first
    #[arg(long, value_name = "NAME,...", value_delimiter = ',', value_parser = hosts::address)]
    address: Vec<String>,
    /// Use the certificates of your own CA: ca.crt, HOST.crt and HOST.key in this directory
    #[arg(long, value_name = "DIR")]
    certificates: Option<PathBuf>,
}

pub(crate) fn run(flags: &Flags) -> ExitCode {
    match write(flags, Timestamp::now()) {
        Ok(report) => {
            let _closed_pipe = std::io::stdout().write_all(report.as_bytes());
            ExitCode::SUCCESS
        }
        Err(error) => crate::fail(&format!("tocsin site: error: {error}\n")),
    }
}

/// Changes no file unless all input is valid. Returns the report.
fn write(flags: &Flags, now: Timestamp) -> Result<String> {
    let mut site = Directory::open(&flags.directory, HOSTS_FILE)?;
    let stored = site.read(HOSTS_FILE)?.unwrap_or_default();
    let mut hosts = Hosts::parse(&stored, &site.path(HOSTS_FILE))?;
    hosts.add(&flags.nodes, &flags.balancers, &flags.address)?;
    site.put(HOSTS_FILE, hosts.to_yaml());

    let authority = Authority::open(&mut site, flags.certificates.as_deref(), now)?;
    let mut report = format!("The CA is valid until {}.\n", date(authority.expires_at));
    for host in hosts.all() {
        let HostCertificate { chain, key, expires_at } =
            authority.certificate(&site, &host, &hosts.names_of(&host), now)?;

        site.put(&host.file("tocsin.key"), key);
        site.put(&host.file("tocsin.crt"), chain);
        site.put(&host.file("ca.crt"), &authority.certificate);
        report += &format!("The certificate of {host} is valid until {}.\n", date(expires_at));
    }

    add_host_settings(&mut site, &hosts)?;
    site.put("prometheus/tocsin-ca.crt", &authority.certificate);
    site.put("prometheus/prometheus.yml", settings::prometheus(&hosts));

    let next_steps = next_steps(&site, &hosts);
    site.commit()?;
    Ok(report + &next_steps)
}

fn add_host_settings(site: &mut Directory, hosts: &Hosts) -> Result<()> {
    let secret = site.keep("cluster.secret", |_| secret::generate_line())?;
    let access = site.keep("access.yml", |_| Ok(settings::ACCESS.to_owned()))?;
    let web = site.keep("web.yml", |site| {
        let admin = new_password(site, "admin.password")?;
        let prometheus = new_password(site, "prometheus/tocsin.password")?;
        Ok(settings::web(&admin, &prometheus))
    })?;

    let mut tokens = String::new();
    for host in hosts.all() {
        let file = host.file("host.token");
        let token = site.keep(&file, |_| secret::generate_line())?;
        let hash = TokenHash::of(token.trim()).ok_or_else(|| {
            format!("{} is too short; delete it to get a new token", site.path(&file).display())
        })?;

        tokens += &format!("host-{} {hash}\n", host.label());
    }

    for host in hosts.all() {
        site.put(&host.file("addresses"), host.addresses().join("\n") + "\n");
        site.put(&host.file("peers"), settings::peers(hosts));
        site.put(&host.file("host-login.yml"), settings::host_login(&host));
        site.put(&host.file("web.yml"), &web);
    }
    for node in &hosts.nodes {
        site.put(&node.file("cluster.secret"), &secret);
        site.put(&node.file("access.yml"), &access);
        site.put(&node.file("tokens"), &tokens);
        site.put(&node.file("flags"), settings::node_flags(hosts));
    }
    for balancer in &hosts.balancers {
        site.put(&balancer.file("lb.yml"), settings::balancer(hosts, balancer));
    }
    Ok(())
}

/// Returns the password's hash.
fn new_password(site: &mut Directory, file: &str) -> Result<String> {
    let password = site.keep(file, |_| secret::generate_line())?;

    tocsin_service::web::hash(password.trim())
        .ok_or_else(|| format!("{} must have 1 to 72 bytes", site.path(file).display()))
}

fn date(time: Timestamp) -> String {
    time.strftime("%Y-%m-%d").to_string()
}

fn next_steps(site: &Directory, hosts: &Hosts) -> String {
    let path = |name| site.path(name).display().to_string();
    let setup = |role, host: &Host| format!("  sudo tocsin-setup {role} --site {}\n", host.label());
    let nodes = hosts.nodes.iter().map(|node| setup("node", node));
    let balancers = hosts.balancers.iter().map(|balancer| setup("lb", balancer));

    format!(
        "\nCopy each folder of {} to its host only, and run there, on one host at a time:\n{}\
         On a new node, add --config with your alertmanager.yml.\n\n\
         Prometheus' settings: {}\n\
         Web UI: {}, as the user admin with the password in {}\n\
         Keep this directory safe, with your backups: it has the keys to the whole cluster.\n",
        path("hosts"),
        String::from_iter(nodes.chain(balancers)),
        path("prometheus"),
        hosts.url(),
        path("admin.password"),
    )
}
