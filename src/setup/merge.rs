//! Merges the options of a run into the node's flags. Omitted options keep their values.

use tocsin_core::fallback::FallbackRule;
use tocsin_node::options::listed_peers;
use tocsin_service::optional;

use super::{Result, warn, warn_of_ignored_lines};
use crate::service::Service;
use crate::service::flags_file::{Flag, FlagsFile};
use crate::{cli, unit};

pub(super) const SECRET_PATH: &str = "/etc/tocsin/cluster.secret";

const WEB: &str = "web.listen-address";
const CLUSTER: &str = "cluster.listen-address";
const ADVERTISE: &str = "cluster.advertise-address";
const FALLBACK: &str = "notify.fallback";
const NAME: &str = "cluster.peer-name";
const PEER: &str = "cluster.peer";
const SECRET: &str = "cluster.secret-file";

/// The flags that belong to one host, and that `--flags-file` therefore does not replace.
pub(crate) const IDENTITY: [&str; 6] = [WEB, CLUSTER, ADVERTISE, NAME, PEER, SECRET];

#[derive(Debug, clap::Args)]
pub(crate) struct Wanted {
    #[command(flatten)]
    service: Service,
    /// Name of the node
    #[arg(long, value_name = "NAME")]
    node_id: Option<String>,
    /// Listen address of both ports
    #[arg(long, value_name = "IP")]
    listen_address: Option<String>,
    /// Port of the API and web UI
    #[arg(long, value_name = "PORT")]
    listen_port: Option<String>,
    /// Port for cluster traffic
    #[arg(long, value_name = "PORT")]
    cluster_port: Option<String>,
    /// Address at which the other nodes reach this node
    #[arg(long, value_name = "IP")]
    advertise_address: Option<String>,
    /// The other nodes, separated by spaces
    #[arg(long, value_name = "HOSTS")]
    peers: Option<String>,
    /// The run installs /etc/tocsin/cluster.secret
    #[arg(long)]
    new_secret: bool,
}

impl Wanted {
    /// The new flags file. If no flag or variable changes, that is the installed file.
    pub(super) fn file(&self) -> Result<Vec<u8>> {
        let installed = self.service.installed()?;
        let source = self.service.source()?;
        let present = Flag::list_in(&self.service.start(&installed.text)?.variables);

        let mut flags = self.identity(&present);
        flags.extend(self.further(&source, &present, &flags)?);

        // A node knows its peers by certificates or by a secret.
        if value(&flags, "cluster.tls-config").is_some() {
            flags.retain(|flag| flag.name() != SECRET);
        }

        warn_of_ignored_lines(&source);
        for location in source.overridden() {
            warn(&format!(
                "{location}: these flags have no effect, because a later line sets ARGS"
            ));
        }

        let file = source.with_words(&Vec::from_iter(flags.iter().flat_map(|it| it.words.clone())));
        let start = self.service.start(&String::from_utf8_lossy(&file))?;
        if Flag::list_in(&start.variables) != flags
            || flags.iter().any(|flag| !start.flags.contains(flag))
        {
            return Err("the flags would have no effect, because the unit or a drop-in overrides \
                        $ARGS; see `systemctl cat tocsin-node`"
                .into());
        }

        let in_force = Flag::list_in(&unit::variables(&String::from_utf8_lossy(&installed.bytes)));
        let is_unchanged = flags == in_force && source.variables() == installed.variables();
        Ok(if is_unchanged { installed.bytes } else { file })
    }

    fn identity(&self, present: &[Flag]) -> Vec<Flag> {
        let named = |name| present.iter().filter(move |flag| flag.name() == name);
        let address = |name| split(value(present, name).unwrap_or_default());
        let listener = |name, port| {
            Flag::new(name, &join(self.listen_address.as_deref().unwrap_or(address(name).0), port))
        };

        let mut flags = Vec::from_iter(named(WEB).cloned());
        if flags.is_empty() || self.listen_address.is_some() || self.listen_port.is_some() {
            let port = self.listen_port.as_deref().or(address(WEB).1).unwrap_or("9093");
            flags = vec![listener(WEB, port)];
        }

        let port = self.cluster_port.as_deref().or(address(CLUSTER).1).unwrap_or("9094");
        let is_alone = named(CLUSTER).any(|flag| flag.value() == Some(""))
            && [&self.listen_address, &self.cluster_port, &self.peers]
                .iter()
                .all(|it| it.is_none());
        flags.push(if is_alone { Flag::new(CLUSTER, "") } else { listener(CLUSTER, port) });

        match self.advertise_address.as_deref().filter(|_| !is_alone) {
            Some(host) if host != address(ADVERTISE).0 || self.cluster_port.is_some() => {
                flags.push(Flag::new(ADVERTISE, &join(host, port)));
            }
            _ => flags.extend(named(ADVERTISE).cloned()),
        }

        let name = self.node_id.as_deref().or(value(present, NAME));
        flags.extend(name.map(|name| Flag::new(NAME, name)));

        let peers = match &self.peers {
            Some(peers) => Vec::from_iter(peers.split_whitespace()),
            None => named(PEER).filter_map(Flag::value).flat_map(listed_peers).collect(),
        };
        for (host, own_port) in peers.into_iter().map(split) {
            flags.push(Flag::new(PEER, &join(host, own_port.unwrap_or(port))));
        }

        let has_secret =
            self.new_secret || optional::may_exist(&self.service.below_root(SECRET_PATH));
        let kept = value(present, SECRET).filter(|_| !self.new_secret);
        flags
            .extend(kept.or(has_secret.then_some(SECRET_PATH)).map(|path| Flag::new(SECRET, path)));
        flags
    }

    /// The flags of `source` beyond the identity, and those on standard input.
    fn further(&self, source: &FlagsFile, present: &[Flag], own: &[Flag]) -> Result<Vec<Flag>> {
        let input = std::io::read_to_string(std::io::stdin())
            .map_err(|error| format!("standard input: {error}"))?;
        let added = Flag::list(input.lines().filter(|line| !line.is_empty()).map(str::to_owned));

        let mut flags = present.to_vec();
        if self.service.flags_file.is_some() {
            flags = Flag::list_in(&unit::variables(&source.text));
            for flag in flags.iter().filter(|it| [WEB, CLUSTER].contains(&it.name())) {
                if !own.contains(flag) {
                    warn(&format!(
                        "{}: {} is ignored; use --listen-address and the port options",
                        source.location_of(flag),
                        flag.as_one_word()
                    ));
                }
            }
        }

        flags.retain(|flag| !IDENTITY.contains(&flag.name()));
        for old in flags.extract_if(.., |old| added.iter().any(|new| replaces(new, old))) {
            let is_repeated = added.iter().any(|new| new.as_one_word() == old.as_one_word());
            if !is_repeated && cli::is_repeatable(old.name()) {
                warn(&format!("{} is dropped; to keep it, repeat it after --", old.as_one_word()));
            }
        }

        // An `@FILE` may be relative to the service's directory, so only the check reads it.
        for flag in flags.iter().filter(|flag| !flag.name().starts_with('@')) {
            if let Some(why) = cli::why_refused(&flag.as_one_word()) {
                return Err(format!("{}: {why}", source.location_of(flag)));
            }
        }

        flags.extend(added);
        Ok(flags)
    }
}

/// A rule for a fallback replaces only the rule for the same receiver.
fn replaces(new: &Flag, old: &Flag) -> bool {
    let receiver = |flag: &Flag| Some(flag.value()?.parse::<FallbackRule>().ok()?.receiver);

    new.name() == old.name() && (new.name() != FALLBACK || receiver(new) == receiver(old))
}

/// The last value of a flag, unless that is empty.
fn value<'a>(flags: &'a [Flag], name: &str) -> Option<&'a str> {
    flags.iter().rfind(|flag| flag.name() == name)?.value().filter(|value| !value.is_empty())
}

/// Host and port of `HOST`, `HOST:PORT`, `[IPV6]:PORT` or a bare IPv6 address.
fn split(address: &str) -> (&str, Option<&str>) {
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, Some(port)),
        _ => (address, None),
    };
    (host.trim_matches(['[', ']']), port)
}

fn join(host: &str, port: &str) -> String {
    let host = host.trim_matches(['[', ']']);
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
