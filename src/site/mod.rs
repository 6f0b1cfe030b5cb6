//! `tocsin site`: keeps the hosts, certificates, logins and settings of a secure cluster in one
//! directory. The playbook `site` applies that directory, and `tocsin-setup --site` one host's part.

pub(crate) mod access;
mod authority;
mod balancers;
mod checks;
mod credentials;
mod directory;
mod git;
mod hosts;
mod inventory;
mod node_flags;
mod people;
mod report;
mod revisions;
mod settings;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use jiff::Timestamp;
use tocsin_service::yaml;

use balancers::Entrances;
use credentials::Credentials;
use directory::Directory;
use git::Repository;
use hosts::{Host, Hosts};
use people::{People, UserFlags};

type Result<T> = std::result::Result<T, String>;

const HOSTS_FILE: &str = "site.yml";
const FLAGS_FILE: &str = "tocsin-node";
const CLUSTER_SECRET_FILE: &str = "cluster.secret";

/// The flags of `tocsin site`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Run the command again after each edit or pull in the directory, and then the playbook that it prints.
Each run renews the certificates that are over a year old.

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
    /// Remove hosts, with their keys and tokens
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', value_parser = hosts::address)]
    remove: Vec<String>,
    #[command(flatten)]
    users: UserFlags,
    /// Use the certificates of your own CA: ca.crt, HOST.crt and HOST.key in this directory
    #[arg(long, value_name = "DIR")]
    certificates: Option<PathBuf>,
    /// Give all hosts new keys and tokens, as when an administrator leaves
    #[arg(long)]
    replace_keys: bool,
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
    // These files are written first, so that no secret is ever on disk without them.
    git::write_rules(&mut site)?;

    let stored = site.read(HOSTS_FILE)?.unwrap_or_default();
    let mut hosts = Hosts::parse(&stored, &site.path(HOSTS_FILE))?;
    let removed = flags.remove.iter().map(|host| hosts.remove(host)).collect::<Result<Vec<_>>>()?;
    hosts.add(&flags.nodes, &flags.balancers, &flags.address)?;
    site.put(HOSTS_FILE, hosts.to_yaml());
    removed.iter().for_each(|removed| site.remove(&removed.host.folder()));

    let gone = Vec::from_iter(removed.iter().map(|one| &one.host).filter(|one| !hosts.has(one)));
    let git = Repository::of(&flags.directory);
    if let Some(git) = git.as_ref().filter(|_| !site.is_new()) {
        checks::require_ignored_settings(&site, git, &hosts)?;
    }
    checks::check_yaml(&site)?;
    checks::warn_of_unused_files(&site);
    node_flags::check_links(&site, &gone)?;

    let request = credentials::Request {
        supplied: flags.certificates.as_deref(),
        replaces_keys: flags.replace_keys,
        has_removed_hosts: !gone.is_empty(),
        now,
    };
    let Credentials { tokens, mut report } = credentials::write(&mut site, &hosts, request)?;

    let people = People::update(&mut site, &flags.users, &gone)?;
    let entrances = balancers::write(&mut site, &hosts)?;
    write_host_folders(&mut site, &hosts, &people, &entrances, &tokens)?;
    site.put("prometheus/prometheus.yml", settings::prometheus(&hosts, &entrances));
    inventory::write(&mut site, &hosts)?;

    if let Some(git) = &git {
        checks::check_tracked_files(&site, git)?;
    }
    site.commit()?;
    report += revisions::record(&mut site, git.as_ref(), now)?;

    report += &report::next_steps(&site, &hosts, &people, &entrances);
    report += flags.users.next_steps();
    if !flags.address.is_empty() {
        report += &report::after_new_address(&site);
    }
    for removed in &removed {
        report += &report::after_removal(&site, removed, hosts.has(&removed.host));
    }
    Ok(report)
}

/// Writes what the hosts need besides their credentials. `tokens` has the hashes of their tokens.
fn write_host_folders(
    site: &mut Directory,
    hosts: &Hosts,
    people: &People,
    entrances: &Entrances,
    tokens: &str,
) -> Result<()> {
    let access_path = site.path(people::ACCESS_FILE);
    let access = access::with_host_tokens(people.access.text.clone(), tokens, &access_path)?;
    let access = access::with_passwords_digest(access, &people.web, &access_path)?;
    for (text, file) in [(&people.web.text, people::WEB_FILE), (&access, people::ACCESS_FILE)] {
        yaml::parse(text, &site.path(file).to_string_lossy()).map_err(|one| one.summary())?;
    }

    for host in hosts.all() {
        site.put(&host.file("addresses"), host.addresses().join("\n") + "\n");
        site.put(&host.file("peers"), settings::peers(hosts));
        site.put(&host.file("host-login.yml"), settings::host_login(&host));
        site.put(&host.file(people::WEB_FILE), &people.web.text);
    }

    let flags = node_flags::read(site, hosts, entrances)?;
    let secret = site.secret(CLUSTER_SECRET_FILE)?;
    for node in &hosts.nodes {
        site.put(&node.file(people::ACCESS_FILE), &access);
        site.put(&node.file(credentials::TOKENS_FILE), tokens);
        site.put(&node.file("flags"), &flags.lines);
        site.put(&node.file(FLAGS_FILE), &flags.file);

        if let Some(secret) = &secret {
            site.put(&node.file(CLUSTER_SECRET_FILE), secret);
        }
    }
    Ok(())
}

fn warn(text: &str) {
    crate::say(&format!("tocsin site: warning: {text}\n"));
}
