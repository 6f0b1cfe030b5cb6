//! Decides which rules a TCP port needs. Without `--allow-from`, only a port that no rule of ufw
//! or firewalld covers is opened.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::{Result, output, warn};
use crate::unit;

const EVERYBODY: &str = "any";
/// The source of a rule for one interface or destination, whose senders are not known.
const UNKNOWN: &str = "unknown";
/// Zones that other programs create for this host's own guests.
const GUEST_ZONES: [&str; 4] = ["docker", "libvirt", "libvirt-routed", "nm-shared"];

#[derive(Debug, clap::Args)]
pub(crate) struct Query {
    /// The active firewall
    #[arg(value_parser = ["ufw", "firewalld", "none"])]
    firewall: String,
    /// The TCP port
    port: u16,
    /// The addresses that must reach the port
    peers: Vec<String>,
    /// firewalld's zone of the interface that leads to the peers
    #[arg(long, default_value = "public")]
    zone: String,
    /// The networks to allow, separated by spaces
    #[arg(long, value_name = "CIDRS", default_value = "")]
    allow_from: String,
}

struct Rule {
    admits: bool,
    source: String,
}

/// Runs the firewall's command with these arguments, and returns the output.
type Ask<'a> = &'a dyn Fn(&[&str]) -> Result<String>;

impl Query {
    pub(super) fn answer(&self) -> Result<String> {
        let rules = match self.firewall.as_str() {
            "ufw" => self.ufw_rules(&|words| output("ufw", words))?,
            "firewalld" => self.firewalld_rules(&|words| output("firewall-cmd", words))?,
            _ => Vec::new(),
        };
        Ok(self.sources(&rules).iter().map(|source| format!("{source}\n")).collect())
    }

    fn sources(&self, rules: &[Rule]) -> Vec<&str> {
        let port = self.port;
        let is_open = admit(rules, EVERYBODY);
        let mut sources = Vec::from_iter(self.allow_from.split_whitespace());

        if !sources.is_empty() {
            // The rule may be the operator's own, so it is not removed.
            if is_open {
                warn(&format!(
                    "an existing firewall rule keeps port {port} open to everybody; remove it, \
                     for example with: {}",
                    self.command_to_close()
                ));
            }
            sources.extend(self.peers.iter().map(String::as_str));
            return sources;
        }

        if is_open || rules.is_empty() {
            warn(&format!("port {port} is open to everybody; use --allow-from to restrict access"));
        } else {
            warn(&format!(
                "port {port} already has firewall rules, which were left unchanged; use \
                 --allow-from to allow more clients"
            ));
        }
        if rules.is_empty() {
            return vec![EVERYBODY];
        }

        for peer in self.peers.iter().filter(|peer| !admit(rules, peer)) {
            let command = self.command_to_admit(peer);
            warn(&format!(
                "found no firewall rule that allows the peer {peer}; to allow it, run: {command}"
            ));
        }
        Vec::new()
    }

    fn command_to_close(&self) -> String {
        match self.firewall.as_str() {
            "ufw" => format!("ufw delete allow {}/tcp", self.port),
            _ => self.firewalld_command(&format!("--remove-port={}/tcp", self.port)),
        }
    }

    fn command_to_admit(&self, peer: &str) -> String {
        let port = self.port;
        let family = if peer.contains(':') { "ipv6" } else { "ipv4" };

        match self.firewall.as_str() {
            "ufw" => format!("ufw allow from {peer} to any port {port} proto tcp"),
            _ => self.firewalld_command(&format!(
                "--add-rich-rule='rule family={family} source address={peer} \
                 port port={port} protocol=tcp accept'"
            )),
        }
    }

    fn firewalld_command(&self, change: &str) -> String {
        format!("firewall-cmd --permanent --zone={} {change} && firewall-cmd --reload", self.zone)
    }

    /// Whether a list such as `22/tcp 80,9000:9100/tcp 1-5/udp 53` has the port.
    fn is_in(&self, list: &str) -> bool {
        let entries = list.split_whitespace().map(|it| it.split_once('/').unwrap_or((it, "tcp")));
        let tcp = entries.filter(|(_, protocol)| *protocol == "tcp");

        tcp.flat_map(|(ports, _)| ports.split(',')).any(|range| {
            let (first, last) = range.split_once([':', '-']).unwrap_or((range, range));
            first.parse().is_ok_and(|first: u16| self.port >= first)
                && last.parse().is_ok_and(|last: u16| self.port <= last)
        })
    }

    /// Source: ufw(8), "Rule syntax".
    fn ufw_rules(&self, ask: Ask<'_>) -> Result<Vec<Rule>> {
        let mut rules = Vec::new();
        for line in ask(&["show", "added"])?.lines().filter_map(|line| line.strip_prefix("ufw ")) {
            rules.extend(self.ufw_rule(line, ask)?);
        }
        Ok(rules)
    }

    fn ufw_rule(&self, line: &str, ask: Ask<'_>) -> Result<Option<Rule>> {
        let words = unit::words(line);
        let mut words = words.iter().map(String::as_str).take_while(|word| *word != "comment");
        let mut admits = false;
        let mut source = EVERYBODY;
        let mut is_partial = false;
        let mut is_destination = true;
        let mut ports = None;

        while let Some(word) = words.next() {
            match word {
                "route" | "out" => return Ok(None),
                "allow" | "limit" => admits = true,
                "deny" | "reject" | "in" | "log" | "log-all" => {}
                "proto" => {
                    if !matches!(words.next(), Some("tcp" | "any")) {
                        return Ok(None);
                    }
                }
                "from" => {
                    is_destination = false;
                    source = words.next().unwrap_or(UNKNOWN);
                }
                "to" => {
                    is_destination = true;
                    is_partial |= words.next() != Some(EVERYBODY);
                }
                "port" | "app" if is_destination => ports = words.next(),
                "port" | "app" | "on" => is_partial |= words.next().is_some(),
                _ => ports = Some(word),
            }
        }

        let covers = match ports {
            None => true,
            Some(ports) if is_port_list(ports) => self.is_in(ports),
            Some(profile) => match ask(&["app", "info", profile]) {
                // A profile's ports are the only indented lines.
                Ok(info) => info.lines().any(|line| line.starts_with(' ') && self.is_in(line)),
                // A rule outlives its profile, and may cover any port.
                Err(_) => return Ok(Some(Rule { admits, source: UNKNOWN.to_owned() })),
            },
        };
        let source = if is_partial && source == EVERYBODY { UNKNOWN } else { source };
        Ok(covers.then(|| Rule { admits, source: source.to_owned() }))
    }

    /// The runtime and permanent rules of all zones in use.
    fn firewalld_rules(&self, ask: Ask<'_>) -> Result<Vec<Rule>> {
        let listings = ask(&["--list-all-zones"])? + &ask(&["--permanent", "--list-all-zones"])?;
        let lines = Vec::from_iter(listings.lines().filter(|line| !line.trim().is_empty()));
        let zones = lines.chunk_by(|_, next| next.starts_with([' ', '\t']));

        // A zone's runtime listing comes first, and alone has NetworkManager's interfaces.
        let mut used = BTreeSet::from([self.zone.clone()]);
        let mut rules = Vec::new();
        for listing in zones.map(|lines| lines.join("\n")) {
            let name = listing.split_whitespace().next().unwrap_or_default();
            let mut sources = Vec::from_iter(field(&listing, "sources").split_whitespace());
            let is_bound = !sources.is_empty() || !field(&listing, "interfaces").is_empty();
            if is_bound && !GUEST_ZONES.contains(&name) {
                used.insert(name.to_owned());
            }

            if used.contains(name) {
                sources.push(if name == self.zone { EVERYBODY } else { UNKNOWN });
                rules.extend(self.zone_rules(&listing, &sources, ask)?);
            }
        }

        // firewalld applies denials first.
        rules.sort_by_key(|rule| rule.admits);
        Ok(rules)
    }

    fn zone_rules(&self, listing: &str, sources: &[&str], ask: Ask<'_>) -> Result<Vec<Rule>> {
        let mut rules = Vec::new();
        let mut add = |admits, sources: &[&str]| {
            rules.extend(sources.iter().map(|source| Rule { admits, source: (*source).into() }));
        };

        if field(listing, "target") == "ACCEPT" || self.is_listed(listing, ask)? {
            add(true, sources);
        }

        // Source: firewalld.richlanguage(5).
        for line in listing.lines().filter(|line| line.trim_start().starts_with("rule ")) {
            let words = unit::words(line);
            let has = |wanted: &[&str]| words.iter().any(|word| wanted.contains(&word.as_str()));
            let after = |element: &str| {
                let next = words.iter().skip_while(|word| *word != element).nth(1)?;
                Some(next.split_once('=').map_or(UNKNOWN, |(_, value)| value))
            };

            let covers = match (after("port"), after("service"), after("protocol")) {
                (Some(ports), _, _) => has(&["protocol=tcp"]) && self.is_in(ports),
                (_, Some(name), _) => self.is_listed(&format!("services: {name}"), ask)?,
                (_, _, Some(protocol)) => protocol == "tcp",
                _ => !has(&["icmp-type"]),
            };
            if covers && has(&["accept", "reject", "drop"]) {
                let own = after("source");
                add(has(&["accept"]), if own.is_some() { own.as_slice() } else { sources });
            }
        }
        Ok(rules)
    }

    /// Whether a zone's listing has the port, itself or through a service.
    fn is_listed(&self, listing: &str, ask: Ask<'_>) -> Result<bool> {
        let mut pending = vec![listing.to_owned()];
        let mut seen = BTreeSet::new();

        while let Some(listing) = pending.pop() {
            let values = |name| field(&listing, name).split_whitespace();
            if self.is_in(field(&listing, "ports")) || values("protocols").any(|it| it == "tcp") {
                return Ok(true);
            }

            for service in values("services").chain(values("includes")) {
                if seen.insert(service.to_owned()) {
                    let option = format!("--info-service={service}");
                    pending.push(ask(&[&option]).or_else(|_| ask(&["--permanent", &option]))?);
                }
            }
        }
        Ok(false)
    }
}

/// Whether a word of a ufw rule is no profile, whose name may also begin with a digit.
fn is_port_list(word: &str) -> bool {
    let ports = word.split('/').next().unwrap_or_default();
    ports.chars().all(|letter| letter.is_ascii_digit() || ",:".contains(letter))
}

/// The value of the line `NAME: VALUE`.
fn field<'a>(listing: &'a str, name: &str) -> &'a str {
    let value = listing.lines().find_map(|line| line.trim().strip_prefix(name)?.strip_prefix(':'));
    value.unwrap_or_default().trim()
}

/// The first rule that matches the address decides.
fn admit(rules: &[Rule], address: &str) -> bool {
    rules.iter().find(|rule| contains(&rule.source, address)).is_some_and(|rule| rule.admits)
}

fn contains(source: &str, address: &str) -> bool {
    let (network, prefix) = source.split_once('/').unwrap_or((source, ""));
    let (common_bits, all_bits) = match (network.parse(), address.parse()) {
        (Ok(IpAddr::V4(a)), Ok(IpAddr::V4(b))) => ((a.to_bits() ^ b.to_bits()).leading_zeros(), 32),
        (Ok(IpAddr::V6(a)), Ok(IpAddr::V6(b))) => {
            ((a.to_bits() ^ b.to_bits()).leading_zeros(), 128)
        }
        _ => return source == EVERYBODY,
    };
    common_bits >= prefix.parse().unwrap_or(all_bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONE: &str = "no rule";
    const BLOCKED: &str = "the peer is blocked";
    const ADMITTED: &str = "the peer is admitted";
    const OPEN: &str = "open to everybody";

    fn query() -> Query {
        Query {
            firewall: String::new(),
            port: 9094,
            peers: Vec::new(),
            zone: "public".into(),
            allow_from: String::new(),
        }
    }

    fn summary(rules: &[Rule]) -> &'static str {
        match rules {
            [] => NONE,
            _ if admit(rules, EVERYBODY) => OPEN,
            _ if admit(rules, "10.0.0.9") => ADMITTED,
            _ => BLOCKED,
        }
    }

    #[test]
    fn ufw_covers_a_port_by_number_range_source_or_profile() {
        for (rule, expected) in [
            ("allow 9094/tcp comment 'out'", OPEN),
            ("limit 80,9000:9100/tcp", OPEN),
            ("allow from 10.0.0.8/29", ADMITTED),
            ("allow from 10.0.0.0/29 to any port 9094 proto tcp", BLOCKED),
            ("allow from 10.0.0.9 to any app 'Tocsin node'", ADMITTED),
            ("allow from 2001:db8::/32", BLOCKED),
            ("allow in on eth1", BLOCKED),
            ("deny 9094\nufw allow from 10.0.0.9", BLOCKED),
            ("allow from 10.0.0.9 to any app 10-nodes", ADMITTED),
            ("allow Removed", BLOCKED),
            ("allow OpenSSH", NONE),
            ("allow 19094", NONE),
            ("allow 9094/udp", NONE),
            ("allow from 10.0.0.9 proto udp", NONE),
            ("allow from any port 9094 to any port 22", NONE),
            ("allow out 9094", NONE),
            ("route allow 9094", NONE),
        ] {
            let rules = query().ufw_rules(&|words| match words {
                ["app", _, "Removed"] => Err("no such profile".into()),
                ["app", _, "Tocsin node" | "10-nodes"] => Ok("Ports:\n  9093,9094/tcp\n".into()),
                ["app", ..] => Ok("Title: not 9094\n\nPort:\n  22/tcp\n".into()),
                _ => Ok(format!("Added user rules:\nufw {rule}\n")),
            });
            assert_eq!(summary(&rules.unwrap()), expected, "{rule}");
        }
    }

    #[test]
    fn firewalld_covers_a_port_by_range_service_rich_rule_or_zone() {
        for (lines, expected) in [
            ("  ports: 9000-9100/tcp", OPEN),
            ("  services: ssh outer", OPEN),
            ("  services: ssh\n  ports: 9094/udp", NONE),
            ("\trule source address=\"10.0.0.0/8\" service name=\"inner\" accept", ADMITTED),
            ("\trule source NOT address=\"10.0.0.9\" accept", BLOCKED),
            ("\trule port port=\"9094\" protocol=\"tcp\" drop", BLOCKED),
            ("\trule port port=\"22\" protocol=\"tcp\" accept", NONE),
            ("trusted\n  target: ACCEPT\n  sources: 10.0.0.0/24", ADMITTED),
            ("trusted\n  target: ACCEPT\n  sources: ", NONE),
            ("work\n  interfaces: eth1\n  ports: 9094/tcp", BLOCKED),
            ("docker\n  target: ACCEPT\n  interfaces: docker0", NONE),
        ] {
            let rules = query().firewalld_rules(&|words| match words {
                ["--info-service=outer"] => Ok("outer\n  includes: inner outer\n".into()),
                ["--info-service=inner"] => Ok("inner\n  ports: 9094/tcp\n".into()),
                ["--list-all-zones"] => Ok(format!("public (active)\n{lines}\n")),
                _ => Ok(String::new()),
            });
            assert_eq!(summary(&rules.unwrap()), expected, "{lines}");
        }
    }
}
