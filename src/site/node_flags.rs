//! The nodes' flags: those of the site's file `tocsin-node`, and those that every site needs.

use super::balancers::{self, Entrances};
use super::directory::Directory;
use super::hosts::{self, Host, Hosts};
use super::{FLAGS_FILE, Result, settings, warn};
use crate::service::flags_file::{ARGS, Flag, FlagsFile};
use crate::service::settings::route_prefix;
use crate::unit;

pub(super) struct NodeFlags {
    /// One flag on each line, for `tocsin-setup --site`.
    pub(super) lines: String,
    /// The whole flags file, for the playbook.
    pub(super) file: String,
}

pub(super) fn read(
    site: &mut Directory,
    hosts: &Hosts,
    entrances: &Entrances,
) -> Result<NodeFlags> {
    let text = site.keep(FLAGS_FILE, |_| Ok(settings::FLAGS.to_owned()))?;
    if text.lines().any(|line| line.starts_with("<<<<<<< ")) {
        return Err(format!("{} has a conflict of Git", site.path(FLAGS_FILE).display()));
    }

    let file = FlagsFile::parse(&site.path(FLAGS_FILE), text.into_bytes())?;
    let own = Flag::list_in(&unit::variables(&file.text));
    check_overridden_lines(&file, &own)?;
    check_path_prefix(site, hosts, &own)?;

    let mut flags = Flag::list(settings::node_flags(entrances));
    flags.retain(|flag| own.iter().all(|other| other.name() != flag.name()));
    flags.extend(own.into_iter().filter(|flag| !crate::setup::IDENTITY.contains(&flag.name())));

    // A flags file that was copied from an open cluster would break every link.
    let word =
        |flag: &Flag| flag.as_one_word().replace("external-url=http:", "external-url=https:");
    let words = Vec::from_iter(flags.iter().map(word));

    Ok(NodeFlags {
        lines: words.join("\n") + "\n",
        file: String::from_utf8_lossy(&file.with_words(&words)).into_owned(),
    })
}

/// A flags file that was copied from a node has the link that the site had at that time.
pub(super) fn check_links(site: &Directory, gone: &[&Host]) -> Result<()> {
    let text = site.read(FLAGS_FILE)?.unwrap_or_default();
    let flags = Flag::list_in(&unit::variables(&text));
    let links = Vec::from_iter(flags.iter().map(Flag::as_one_word));

    for host in gone {
        // The start of an address is `//NAME:`, or `//[ADDRESS]:` for IPv6.
        let with_any_port = hosts::with_port(host.name(), 0);
        let start = format!("//{}", with_any_port.trim_end_matches('0'));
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

/// Only the last `ARGS` line counts, as in systemd. Whoever appends a line means to add flags, and
/// would lose all earlier ones, such as a fallback.
fn check_overridden_lines(file: &FlagsFile, in_force: &[Flag]) -> Result<()> {
    let locations = file.overridden().join(", ");
    if locations.is_empty() {
        return Ok(());
    }
    let message = format!(
        "{locations}: a later {ARGS} line replaces these flags; put all flags into one line, and \
         delete the other lines"
    );

    let lines = unit::assignments(&file.text).into_iter().filter(|line| line.name == ARGS);
    let mut written = lines.flat_map(|line| Flag::list(unit::words(&line.value)));
    if written.any(|flag| in_force.iter().all(|other| other.name() != flag.name())) {
        return Err(message);
    }

    warn(&message);
    Ok(())
}

/// The settings that a site generates know no path prefix. With the generated health checks, the
/// balancers would find no node, so such a site is refused. A user who has written health checks
/// of their own, or has no balancer, may also have adapted Prometheus' settings.
fn check_path_prefix(site: &Directory, hosts: &Hosts, flags: &[Flag]) -> Result<()> {
    let prefix = route_prefix(flags);
    if prefix.is_empty() {
        return Ok(());
    }
    let message = format!(
        "{}: --web.route-prefix or the path of --web.external-url moves the nodes to /{prefix}, \
         but the site's settings for Prometheus and the balancers have no path; add \
         --web.route-prefix=/, and let your proxy strip the path",
        site.path(FLAGS_FILE).display()
    );

    let balancer = site.read(balancers::FILE)?.unwrap_or_default();
    if !hosts.balancers.is_empty() && !balancer.contains("health_check") {
        return Err(message);
    }

    warn(&message);
    Ok(())
}
