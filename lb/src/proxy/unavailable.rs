//! The page for a browser whose request no server can take.

use std::net::IpAddr;

use askama::Template;
use tocsin_service::address::without_port;

use super::request::Request;
use crate::config::{BindOptions, StatsOptions};

#[derive(Template)]
#[template(path = "unavailable.html")]
struct UnavailablePage<'a> {
    why: &'a str,
    /// The address of the stats dashboard.
    address: Option<String>,
}

impl Request<'_> {
    /// Nothing for programs, and for requests that a browser could not repeat by itself.
    pub(super) fn unavailable_page(&self, why: &str) -> Option<String> {
        let (head, raw) = (&self.client.head, &self.raw);
        // Browsers list further types. The script of the nodes' pages asks for HTML alone, and
        // reports a downtime itself.
        let wants_html = |accept: &[u8]| accept.starts_with(b"text/html,");
        if raw.is_empty()
            || head.method(raw) != "GET"
            || !head.values(raw, "accept").any(wants_html)
        {
            return None;
        }
        let host = String::from_utf8_lossy(head.values(raw, "host").next().unwrap_or_default());
        let topology = self.client.worker.lb.topology.load();
        let stats = topology.config.stats.as_ref();
        let address = stats.and_then(|s| stats_address(s, &host, self.client.origin.address));

        UnavailablePage { why, address }.render().ok()
    }
}

/// Where a client that knows the balancer as `host` finds the stats page, if it can reach it.
fn stats_address(stats: &StatsOptions, host: &str, client: IpAddr) -> Option<String> {
    let host = without_port(host);
    let address = |bind: &BindOptions| {
        let (bound, port) = bind.address.rsplit_once(':')?;
        let ip = bound.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        if bind.metrics_only || (bind.is_loopback() && !client.to_canonical().is_loopback()) {
            return None;
        }
        let is_any = matches!(bound, "" | "*") || ip.is_some_and(|ip| ip.is_unspecified());
        let name = if is_any { host } else { bound };
        let served = stats.hosts.iter().find(|served| served.eq_ignore_ascii_case(name));
        let name = served.or(stats.hosts.first()).map_or(name, String::as_str);
        let is_plain = |b: u8| b.is_ascii_alphanumeric() || b"-_.:[]".contains(&b);
        let scheme = if bind.tls.is_some() { "https" } else { "http" };
        let is_name = !name.is_empty() && name.bytes().all(is_plain);
        is_name.then(|| format!("{scheme}://{name}:{port}{}", stats.uri))
    };
    stats.bind.iter().find_map(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_link_leads_where_the_client_can_reach_the_page() {
        let found = |bind: &str, hosts: &[&str], host: &str| {
            let metrics = BindOptions { metrics_only: true, ..BindOptions::new("*:1") };
            let stats = StatsOptions {
                bind: vec![metrics, BindOptions::new(bind)],
                hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
                ..StatsOptions::default()
            };
            stats_address(&stats, host, IpAddr::from([203, 0, 113, 7])).unwrap_or_default()
        };
        assert_eq!(found("*:8404", &[], "lb.example:9093"), "http://lb.example:8404/stats");
        assert_eq!(found("[::]:84", &[], "[2001:db8::1]"), "http://[2001:db8::1]:84/stats");
        assert_eq!(found("203.0.113.1:84", &[], "lb"), "http://203.0.113.1:84/stats");
        assert_eq!(found("*:84", &["a", "b"], "B"), "http://b:84/stats");
        assert_eq!(found("*:84", &["a", "b"], "c"), "http://a:84/stats");
        assert_eq!(found("127.0.0.1:84", &[], "lb"), "");
        assert_eq!(found("*:84", &[], "a/\"><b"), "");
    }
}
