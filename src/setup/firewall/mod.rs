//! Decides which rules a TCP port needs. Without `--allow-from`, only a port that no rule of ufw
//! or firewalld covers is opened.
//!
//! Loopback rules cover no port, and nor do denials without a port, such as fail2ban's bans. An
//! allowance without a port, such as `allow in on wg0`, covers every port.

mod rules;

use std::collections::BTreeSet;

use super::{Result, output, print, warn, warn_at_end};
use rules::{EVERYBODY, Rule, admit, obstacle};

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
    /// The service is installed, and had these ports before this run. A port is then opened to
    /// everybody only if it replaces one of these, and all of these are open to everybody
    #[arg(long, value_name = "PORT", num_args = 0..)]
    ports_before: Option<Vec<u16>>,
    /// The ports of the service after this run
    #[arg(long, value_name = "PORT", num_args = 0..)]
    ports_after: Vec<u16>,
}

impl Query {
    pub(super) fn answer(&self) -> Result<String> {
        let rules = self.rules()?;
        if self.stays_closed(&rules)? {
            return Ok(String::new());
        }

        let closed_zones = match self.firewall.as_str() {
            "firewalld" => self.closed_source_zones(&|words| output("firewall-cmd", words))?,
            _ => BTreeSet::new(),
        };
        let exposure = match closed_zones.is_empty() {
            true => "open to everybody".to_owned(),
            false => format!("unrestricted in the zone {}", self.zone),
        };

        let sources = self.sources(&rules, &exposure);
        self.warn_of_denials(&rules, &sources);
        if !sources.is_empty() || admit(&rules, EVERYBODY) {
            closed_zones.iter().for_each(|zone| self.warn_of_zone(zone));
        }
        Ok(sources.iter().map(|source| format!("{source}\n")).collect())
    }

    fn rules(&self) -> Result<Vec<Rule>> {
        match self.firewall.as_str() {
            "ufw" => self.ufw_rules(&|words| output("ufw", words)),
            "firewalld" => self.firewalld_rules(&|words| output("firewall-cmd", words)),
            _ => Ok(Vec::new()),
        }
    }

    /// Whether the port of an installed service has no rule, and gets none. Fails if the port is
    /// blocked and replaces a reachable port, because the clients would be shut out.
    fn stays_closed(&self, rules: &[Rule]) -> Result<bool> {
        const HINT: &str = "add a firewall rule, or add the setup's option --allow-from NETWORK";

        let port = self.port;
        let Some(ports_before) = &self.ports_before else { return Ok(false) };
        let has_own_allowance = rules.iter().any(|rule| rule.admits && rule.portless.is_none());
        let is_asked = !self.allow_from.trim().is_empty();
        if self.firewall == "none" || is_asked || has_own_allowance || admit(rules, EVERYBODY) {
            return Ok(false);
        }

        let is_reachable = |rules: &[Rule]| rules.iter().any(|rule| rule.admits);
        let is_new = self.ports_after.contains(&port) && !ports_before.contains(&port);
        let mut loses_clients = false;
        let mut may_open = self.ports_after.len() <= ports_before.len();

        for &old in ports_before.iter().filter(|_| is_new) {
            let old_rules = Self { port: old, ..self.clone() }.rules()?;
            let was_open = admit(&old_rules, EVERYBODY);
            let had_more_clients = was_open || (is_reachable(&old_rules) && !is_reachable(rules));

            loses_clients |= had_more_clients && !self.ports_after.contains(&old);
            may_open &= was_open;
        }

        let is_covered = rules.iter().any(Rule::covers_port);
        if loses_clients && (is_covered || !may_open) {
            print("error=firewall_blocks_port\n")?;
            return Err(format!("the firewall blocks the new port {port}; {HINT}"));
        }
        if loses_clients || is_covered {
            return Ok(false);
        }

        let text = format!("port {port} stays closed; to open the port, {HINT}");
        warn_at_end("port_stays_closed", &text);
        Ok(true)
    }

    /// `exposure` describes a port that the interface's rules do not restrict.
    fn sources(&self, rules: &[Rule], exposure: &str) -> Vec<&str> {
        let port = self.port;
        let is_open = admit(rules, EVERYBODY);
        let mut sources = Vec::from_iter(self.allow_from.split_whitespace());

        if !sources.is_empty() {
            // The rule may be the operator's own, so it is not removed.
            if is_open {
                warn(&format!(
                    "an existing firewall rule keeps port {port} {exposure}; remove it, \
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
                warn(&format!("port {port} is {exposure}; use --allow-from to restrict access"));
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

    fn warn_of_zone(&self, zone: &str) {
        let port = self.port;
        let in_zone = Self { zone: zone.to_owned(), ..self.clone() };
        let text = format!(
            "port {port} stays closed to the sources of firewalld's zone {zone}; to admit them, \
             run: {}",
            in_zone.firewalld_command(&format!("--add-port={port}/tcp"))
        );
        warn_at_end("firewall_restricts_port", &text);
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
}
