//! Reads the rules of ufw and firewalld that apply to a port.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::Query;
use crate::setup::Result;
use crate::unit;

pub(super) const EVERYBODY: &str = "any";
/// The source of a rule for one interface or destination, whose senders are not known.
const UNKNOWN: &str = "unknown";
/// Zones that other programs create for this host's own guests.
const GUEST_ZONES: [&str; 4] = ["docker", "libvirt", "libvirt-routed", "nm-shared"];
/// Zones whose sources are meant to be blocked.
const BAN_ZONES: [&str; 2] = ["block", "drop"];

/// A rule that applies to connections from other hosts to the port.
pub(super) struct Rule {
    pub(super) admits: bool,
    source: String,
    /// The text of the rule, if the rule names no port.
    pub(super) portless: Option<String>,
}

impl Rule {
    /// A denial without a port, such as a ban by fail2ban, is no decision about the service.
    pub(super) fn covers_port(&self) -> bool {
        self.admits || self.portless.is_none()
    }
}

/// Runs the firewall's command with these arguments, and returns the output.
type Ask<'a> = &'a dyn Fn(&[&str]) -> Result<String>;

impl Query {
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
    pub(super) fn ufw_rules(&self, ask: Ask<'_>) -> Result<Vec<Rule>> {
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
    pub(super) fn firewalld_rules(&self, ask: Ask<'_>) -> Result<Vec<Rule>> {
        // A zone's runtime listing comes first, and alone has NetworkManager's interfaces.
        let mut used = BTreeSet::from([self.zone.clone()]);
        let mut rules = Vec::new();
        for listing in zones(ask)? {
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

    /// Zones that take clients by their source address, and do not admit the port. Rules in the
    /// interface's zone do not apply to those clients.
    pub(super) fn closed_source_zones(&self, ask: Ask<'_>) -> Result<BTreeSet<String>> {
        let mut closed = BTreeSet::new();

        for listing in zones(ask)? {
            let name = listing.split_whitespace().next().unwrap_or_default();
            let mut sources = field(&listing, "sources").split_whitespace();
            let has_clients = sources.any(|source| !is_loopback(source) && self.may_admit(source));
            let is_exempt =
                name == self.zone || BAN_ZONES.contains(&name) || GUEST_ZONES.contains(&name);

            if has_clients
                && !is_exempt
                && !self.zone_rules(&listing, &[UNKNOWN], ask)?.iter().any(|rule| rule.admits)
            {
                closed.insert(name.to_owned());
            }
        }
        Ok(closed)
    }

    /// Whether this run means to admit any host of a zone's source, which may also be an IP set.
    fn may_admit(&self, source: &str) -> bool {
        let overlaps = |client: &str| {
            contains(source, address_of(client)) || contains(client, address_of(source))
        };
        let mut clients =
            self.allow_from.split_whitespace().chain(self.peers.iter().map(|it| &**it));

        self.allow_from.trim().is_empty()
            || address_of(source).parse::<IpAddr>().is_err()
            || clients.any(overlaps)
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

/// The listings of all zones: the runtime ones, and then the permanent ones.
fn zones(ask: Ask<'_>) -> Result<Vec<String>> {
    let listings = ask(&["--list-all-zones"])? + &ask(&["--permanent", "--list-all-zones"])?;
    let lines = Vec::from_iter(listings.lines().filter(|line| !line.trim().is_empty()));

    let zones = lines.chunk_by(|_, next| next.starts_with([' ', '\t']));
    Ok(zones.map(|lines| lines.join("\n")).collect())
}

fn address_of(network: &str) -> &str {
    network.split('/').next().unwrap_or_default()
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
    word == "lo" || address_of(word).parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

/// The first rule that matches the address decides.
pub(super) fn admit(rules: &[Rule], address: &str) -> bool {
    rules.iter().find(|rule| contains(&rule.source, address)).is_some_and(|rule| rule.admits)
}

/// A denial that matches the address first, or may do so.
pub(super) fn obstacle<'a>(rules: &'a [Rule], address: &str) -> Option<&'a Rule> {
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
            ports_before: None,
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

    #[test]
    fn a_zone_with_sources_is_closed_unless_it_has_the_port_or_no_clients() {
        for (zone, allow_from, is_closed) in [
            ("internal\n  sources: 10.0.0.0/24", "", true),
            ("internal\n  sources: 10.0.0.0/24", "10.0.0.0/8", true),
            ("internal\n  sources: 10.0.0.0/24", "10.0.0.7", true),
            ("internal\n  sources: ipset:servers", "10.0.0.7", true),
            ("internal\n  sources: 10.0.0.0/24", "192.0.2.0/24", false),
            ("internal\n  sources: 10.0.0.0/24\n  ports: 9094/tcp", "", false),
            ("trusted\n  target: ACCEPT\n  sources: 10.0.0.0/24", "", false),
            ("internal\n  interfaces: eth1\n  sources: ", "", false),
            ("drop\n  sources: 10.0.0.0/24", "", false),
            ("  sources: 10.0.0.0/24", "", false),
        ] {
            let query = Query { allow_from: allow_from.to_owned(), ..query() };
            let closed = query.closed_source_zones(&|_| Ok(format!("public\n{zone}\n"))).unwrap();

            assert_eq!(closed.contains("internal"), is_closed, "{zone}, {allow_from}");
            assert_eq!(closed.len(), usize::from(is_closed), "{zone}, {allow_from}");
        }
    }
}
