//! Decides which rules a TCP port needs. Without `--allow-from`, only a port that no rule of ufw
//! or firewalld covers is opened.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::{Result, output, print, warn, warn_at_end};
use crate::unit;

const EVERYBODY: &str = "any";
/// The source of a rule for one interface or destination, whose senders are not known.
const UNKNOWN: &str = "unknown";
/// Zones that other programs create for this host's own guests.
const GUEST_ZONES: [&str; 4] = ["docker", "libvirt", "libvirt-routed", "nm-shared"];

#[derive(Clone, Debug, clap::Args)]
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
    /// The ports of the service before this run. Unless all are open to everybody, no port is
    /// opened to everybody
    #[arg(long, value_name = "PORT", num_args = 0..)]
    ports_before: Vec<u16>,
    /// The ports of the service after this run
    #[arg(long, value_name = "PORT", num_args = 0..)]
    ports_after: Vec<u16>,
}

/// A rule that applies to connections from other hosts to the port.
struct Rule {
    admits: bool,
    source: String,
    /// The text of the rule, if the rule names no port.
    portless: Option<String>,
}

impl Rule {
    /// A denial without a port, such as a ban by fail2ban, is no decision about the service.
    fn covers_port(&self) -> bool {
        self.admits || self.portless.is_none()
    }
}

/// Runs the firewall's command with these arguments, and returns the output.
type Ask<'a> = &'a dyn Fn(&[&str]) -> Result<String>;

impl Query {
    pub(super) fn answer(&self) -> Result<String> {
        let rules = self.rules()?;
        let would_open = self.allow_from.trim().is_empty() && !rules.iter().any(Rule::covers_port);
        if would_open && self.was_restricted()? {
            return self.keep_closed().map(|()| String::new());
        }

        let sources = self.sources(&rules);
        self.warn_of_denials(&rules, &sources);
        Ok(sources.iter().map(|source| format!("{source}\n")).collect())
    }

    fn rules(&self) -> Result<Vec<Rule>> {
        match self.firewall.as_str() {
            "ufw" => self.ufw_rules(&|words| output("ufw", words)),
            "firewalld" => self.firewalld_rules(&|words| output("firewall-cmd", words)),
            _ => Ok(Vec::new()),
        }
    }

    fn was_restricted(&self) -> Result<bool> {
        if self.firewall == "none" {
            return Ok(false);
        }

        for &port in &self.ports_before {
            if !admit(&Self { port, ..self.clone() }.rules()?, EVERYBODY) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Fails if the port replaces another one, because the clients would be shut out.
    fn keep_closed(&self) -> Result<()> {
        const HINT: &str = "add a firewall rule, or add --allow-from to tocsin_setup_options";

        let port = self.port;
        let loses_port = self.ports_before.iter().any(|old| !self.ports_after.contains(old));
        if loses_port && !self.ports_before.contains(&port) {
            print("error=firewall_blocks_port\n")?;
            return Err(format!(
                "the firewall is restricted, and blocks the new port {port}; {HINT}"
            ));
        }

        let text = format!("port {port} stays closed; to open the port, {HINT}");
        warn_at_end("port_stays_closed", &text);
        Ok(())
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

        let covering = Vec::from_iter(rules.iter().filter(|rule| rule.covers_port()));
        let portless: Option<BTreeSet<&str>> =
            covering.iter().map(|rule| rule.portless.as_deref()).collect();

        if is_open || covering.is_empty() {
            if is_open || obstacle(rules, EVERYBODY).is_none() {
                warn(&format!(
                    "port {port} is open to everybody; use --allow-from to restrict access"
                ));
            }
        } else if let Some(texts) = portless {
            let text = format!(
                "port {port} accepts only the clients of `{}`; to admit others, such as \
                 Prometheus or a balancer, run the setup with --allow-from NETWORK",
                Vec::from_iter(texts).join("`, `")
            );
            warn_at_end("firewall_restricts_port", &text);
        } else {
            warn(&format!(
                "port {port} already has firewall rules, which were left unchanged; use \
                 --allow-from to allow more clients"
            ));
        }
        if covering.is_empty() {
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

    /// An existing denial takes precedence over a new rule.
    fn warn_of_denials(&self, rules: &[Rule], sources: &[&str]) {
        if sources.is_empty() {
            return;
        }

        let clients = sources.iter().copied().chain(self.peers.iter().map(String::as_str));
        let denials = clients.filter_map(|client| obstacle(rules, client));
        for denial in BTreeSet::from_iter(denials.map(|rule| rule.portless.as_ref())) {
            let rule = denial.map_or("an existing denial".to_owned(), |text| format!("`{text}`"));
            let text = format!(
                "{rule} precedes the new rule for port {}, and may block its clients; if so, \
                 remove the denial or put an allowance before it",
                self.port
            );
            warn_at_end("firewall_restricts_port", &text);
        }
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
        let mut has_source_port = false;
        let mut is_destination = true;
        let mut ports = None;
        let mut interface = None;
        let mut destination = EVERYBODY;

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
                    destination = words.next().unwrap_or(UNKNOWN);
                }
                "port" | "app" if is_destination => ports = words.next(),
                "port" | "app" => has_source_port = words.next().is_some(),
                "on" => interface = words.next(),
                _ => ports = Some(word),
            }
        }

        if [source, destination].into_iter().chain(interface).any(is_loopback) {
            return Ok(None);
        }

        let text = line.split(" comment ").next().unwrap_or(line);
        let portless = ports.is_none().then(|| format!("ufw {text}"));
        let covers = match ports {
            None => true,
            Some(ports) if is_port_list(ports) => self.is_in(ports),
            Some(profile) => match ask(&["app", "info", profile]) {
                // A profile's ports are the only indented lines.
                Ok(info) => info.lines().any(|line| line.starts_with(' ') && self.is_in(line)),
                // A rule outlives its profile, and may cover any port.
                Err(_) => return Ok(Some(Rule { admits, source: UNKNOWN.to_owned(), portless })),
            },
        };

        let is_partial = has_source_port || interface.is_some() || destination != EVERYBODY;
        let source = if is_partial && source == EVERYBODY { UNKNOWN } else { source };
        Ok(covers.then(|| Rule { admits, source: source.to_owned(), portless }))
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
            let remote =
                |key| field(&listing, key).split_whitespace().filter(|it| !is_loopback(it));
            let mut sources = Vec::from_iter(remote("sources"));
            let is_bound = !sources.is_empty() || remote("interfaces").next().is_some();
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
        let mut add = |admits, sources: &[&str], portless: Option<String>| {
            for &source in sources {
                rules.push(Rule { admits, source: source.into(), portless: portless.clone() });
            }
        };

        if self.is_listed(listing, ask)? {
            add(true, sources, None);
        } else if field(listing, "target") == "ACCEPT" {
            let zone = listing.split_whitespace().next().unwrap_or_default();
            add(true, sources, Some(format!("zone {zone}, target ACCEPT")));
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
            let own = after("source");
            let is_local = own.into_iter().chain(after("destination")).any(is_loopback);
            if covers && !is_local && has(&["accept", "reject", "drop"]) {
                let portless = (!has(&["port", "service"])).then(|| line.trim().to_owned());
                add(
                    has(&["accept"]),
                    if own.is_some() { own.as_slice() } else { sources },
                    portless,
                );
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

/// Whether an interface, address or network is only this host's own.
fn is_loopback(word: &str) -> bool {
    let address = word.split('/').next().unwrap_or_default();
    word == "lo" || address.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// The first rule that matches the address decides.
fn admit(rules: &[Rule], address: &str) -> bool {
    rules.iter().find(|rule| contains(&rule.source, address)).is_some_and(|rule| rule.admits)
}

/// A denial that matches the address first, or may do so.
fn obstacle<'a>(rules: &'a [Rule], address: &str) -> Option<&'a Rule> {
    let may_match =
        |rule: &&Rule| contains(&rule.source, address) || (!rule.admits && rule.source == UNKNOWN);
    rules.iter().find(may_match).filter(|rule| !rule.admits)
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
            ports_before: Vec::new(),
            ports_after: Vec::new(),
        }
    }

    fn summary(rules: &[Rule]) -> &'static str {
        match rules {
            _ if !rules.iter().any(Rule::covers_port) => NONE,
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
            ("reject from 10.0.0.9\nufw allow from 10.0.0.0/8", BLOCKED),
            ("deny from 10.0.0.9 to any port 9094", BLOCKED),
            ("reject from 10.0.0.9 comment 'by Fail2Ban'", NONE),
            ("deny in on eth1", NONE),
            ("allow in on lo\nufw deny from 127.0.0.0/8\nufw deny from ::1", NONE),
            ("allow from 127.0.0.1\nufw allow to ::1 port 9094", NONE),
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
            ("trusted\n  target: ACCEPT\n  interfaces: lo\n  sources: 127.0.0.0/8", NONE),
            ("trusted\n  target: ACCEPT\n  interfaces: lo wg0", BLOCKED),
            ("\trule source address=\"10.0.0.9\" reject", NONE),
            ("\trule source address=\"127.0.0.1\" accept", NONE),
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
