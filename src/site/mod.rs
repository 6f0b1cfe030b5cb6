//! `tocsin site`: keeps the hosts, certificates, logins and settings of a secure cluster in one
//! directory. The playbook `site` applies that directory, and `tocsin-setup --site` one host's part.

pub(crate) mod access;
mod authority;
mod balancers;
mod directory;
mod hosts;
mod people;
mod playbook;
mod report;
mod settings;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use jiff::Timestamp;
use tocsin_node::access::TokenHash;
use tocsin_service::yaml;

use crate::secret;
use crate::service::flags_file::{Flag, FlagsFile};
use crate::unit;
use authority::{Authority, HostCertificate};
use balancers::Entrances;
use directory::Directory;
use hosts::{Host, Hosts};
use people::{People, UserFlags};

type Result<T> = std::result::Result<T, String>;

const HOSTS_FILE: &str = "site.yml";
const FLAGS_FILE: &str = "tocsin-node";
const BROWSER_CA_FILE: &str = "browser-ca.crt";

/// The flags of `tocsin site`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Run the command again after each edit in the directory, and then the playbook that it prints. A run
without an edit renews the hosts' certificates.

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
    let has_edits = flags.users.is_given() || playbook::has_edits(&site)?;

    let stored = site.read(HOSTS_FILE)?.unwrap_or_default();
    let mut hosts = Hosts::parse(&stored, &site.path(HOSTS_FILE))?;
    let removed = flags.remove.iter().map(|host| hosts.remove(host)).collect::<Result<Vec<_>>>()?;
    hosts.add(&flags.nodes, &flags.balancers, &flags.address)?;
    site.put(HOSTS_FILE, hosts.to_yaml());
    removed.iter().for_each(|removed| site.remove(&removed.host.folder()));

    // New certificates make the playbook change one node at a time, which no other edit needs.
    let is_renewal = !has_edits && hosts.to_yaml() == stored;
    let mut report = write_certificates(&mut site, &hosts, flags, is_renewal, now)?;

    let gone = Vec::from_iter(removed.iter().map(|one| &one.host).filter(|one| !hosts.has(one)));
    check_links(&site, &gone)?;

    let people = People::update(&mut site, &flags.users, &gone)?;
    let entrances = balancers::write(&mut site, &hosts)?;
    write_host_folders(&mut site, &hosts, &people, &entrances)?;
    site.put("prometheus/prometheus.yml", settings::prometheus(&hosts, &entrances));
    playbook::write_inventory(&mut site, &hosts)?;

    site.commit()?;
    playbook::add_revision(&mut site, now)?;

    report += &report::next_steps(&site, &hosts, &people, &entrances);
    report += flags.users.next_steps();
    for removed in &removed {
        report += &report::after_removal(&site, removed, hosts.has(&removed.host));
    }
    Ok(report)
}

/// Returns a line about each certificate.
fn write_certificates(
    site: &mut Directory,
    hosts: &Hosts,
    flags: &Flags,
    is_renewal: bool,
    now: Timestamp,
) -> Result<String> {
    let authority = Authority::open(site, flags.certificates.as_deref(), now)?;
    let mut report = report::validity("The CA", authority.expires_at);

    for host in hosts.all() {
        let names = hosts.names_of(&host);
        let has_same_names = site.read(&host.file("names"))? == Some(names.join("\n") + "\n");
        let kept = authority.young_certificate(site, &host, &names, now);

        let HostCertificate { chain, key, expires_at } = match kept {
            Some(kept) if has_same_names && !is_renewal => kept,
            _ => authority.certificate(site, &host, &names, now)?,
        };
        site.put(&host.file("tocsin.key"), key);
        site.put(&host.file("tocsin.crt"), chain);
        site.put(&host.file("names"), names.join("\n") + "\n");
        site.put(&host.file("ca.crt"), &authority.certificate);
        report += &report::validity(&format!("The certificate of {host}"), expires_at);
    }

    site.put("prometheus/tocsin-ca.crt", &authority.certificate);
    match authority.for_browsers(&hosts.names(), now)? {
        Some(certificate) => site.put(BROWSER_CA_FILE, certificate),
        None => site.remove(BROWSER_CA_FILE),
    }
    Ok(report)
}

fn write_host_folders(
    site: &mut Directory,
    hosts: &Hosts,
    people: &People,
    entrances: &Entrances,
) -> Result<()> {
    let secret = site.keep("cluster.secret", |_| secret::generate_line())?;
    let tokens = host_tokens(site, hosts)?;
    let access_path = site.path(people::ACCESS_FILE);
    let access = access::with_host_tokens(people.access.text.clone(), &tokens, &access_path)?;
    let (flags, flags_file) = node_flags(site, entrances)?;

    for (text, file) in [(&people.web.text, people::WEB_FILE), (&access, people::ACCESS_FILE)] {
        yaml::parse(text, &site.path(file).to_string_lossy()).map_err(|one| one.summary())?;
    }

    for host in hosts.all() {
        site.put(&host.file("addresses"), host.addresses().join("\n") + "\n");
        site.put(&host.file("peers"), settings::peers(hosts));
        site.put(&host.file("host-login.yml"), settings::host_login(&host));
        site.put(&host.file(people::WEB_FILE), &people.web.text);
    }

    for node in &hosts.nodes {
        site.put(&node.file("cluster.secret"), &secret);
        site.put(&node.file(people::ACCESS_FILE), &access);
        site.put(&node.file("tokens"), &tokens);
        site.put(&node.file("flags"), &flags);
        site.put(&node.file(FLAGS_FILE), &flags_file);
    }
    Ok(())
}

/// A line with the name and the hash of each host's token.
fn host_tokens(site: &mut Directory, hosts: &Hosts) -> Result<String> {
    let mut tokens = String::new();

    for host in hosts.all() {
        let file = host.file("host.token");
        let token = site.keep(&file, |_| secret::generate_line())?;
        let hash = TokenHash::of(token.trim()).ok_or_else(|| {
            format!("{} is too short; delete it to get a new token", site.path(&file).display())
        })?;

        tokens += &format!("{}{} {hash}\n", access::HOST_PREFIX, host.label());
    }
    Ok(tokens)
}

/// A flags file that was copied from a node has the link that the site had at that time.
fn check_links(site: &Directory, gone: &[&Host]) -> Result<()> {
    let text = site.read(FLAGS_FILE)?.unwrap_or_default();
    let flags = Flag::list_in(&unit::variables(&text));
    let links = Vec::from_iter(flags.iter().map(Flag::as_one_word));

    for host in gone {
        let start = hosts::with_port(host.name(), 0);
        let start = format!("//{}", start.trim_end_matches('0'));
        let leads_there = |word: &String| word.contains("external-url=") && word.contains(&start);

        if links.iter().any(leads_there) {
            return Err(format!(
                "links would lead to the removed host {host}; delete --web.external-url from {}",
                site.path(FLAGS_FILE).display()
            ));
        }
    }
    Ok(())
}

/// The nodes' flags: one on each line for `tocsin-setup --site`, and as a flags file.
fn node_flags(site: &mut Directory, entrances: &Entrances) -> Result<(String, String)> {
    let text = site.keep(FLAGS_FILE, |_| Ok(settings::FLAGS.to_owned()))?;
    let file = FlagsFile::parse(&site.path(FLAGS_FILE), text.into_bytes())?;
    let own = Flag::list_in(&unit::variables(&file.text));

    let mut flags = Flag::list(settings::node_flags(entrances));
    flags.retain(|flag| own.iter().all(|other| other.name() != flag.name()));
    flags.extend(own.into_iter().filter(|flag| !crate::setup::IDENTITY.contains(&flag.name())));

    // A flags file that was copied from an open cluster would break every link.
    let word =
        |flag: &Flag| flag.as_one_word().replace("external-url=http:", "external-url=https:");
    let words = Vec::from_iter(flags.iter().map(word));
    Ok((words.join("\n") + "\n", String::from_utf8_lossy(&file.with_words(&words)).into_owned()))
}
