//! `amtool cluster show`: the members as one of them sees them.

pub(super) mod credentials;
pub(super) mod forget;

use std::cell::RefCell;
use std::net::IpAddr;

use tocsin_node::shapes::{Cluster, Peer, Status};
use tocsin_service::health::Report;
use tocsin_service::terminal::printable;

use super::cli::{Output, WatchFlags};
use super::context::Context;
use super::failure::Failure;
use super::table::{Style, Table};
use super::watch;
use crate::amtool::fields::go_json;

/// Runs it.
pub(super) async fn run(flags: &WatchFlags, context: &Context<'_>) -> Result<(), Failure> {
    let previous = RefCell::new(String::new());
    let ask_and_warn = async || {
        let text = ask(context).await?;
        let warnings = warnings(context).await.unwrap_or_default();

        // A watched terminal is cleared before each round.
        if flags.watch && context.console.colour() {
            return Ok(text + &printable(&warnings));
        }
        if previous.replace(warnings.clone()) != warnings && !warnings.is_empty() {
            context.console.tell(&warnings);
        }
        Ok(text)
    };
    watch::show(*flags, context, ask_and_warn).await
}

/// A line for each fault. Scripts rely on standard output and the exit code, so a server without
/// a health report, or with a slow one, is no error.
async fn warnings(context: &Context<'_>) -> Option<String> {
    let client = context.connect().await.ok()?;
    let request = client.read::<Report>("/status/health", &[]);
    let report = tokio::time::timeout(context.timeout() / 10, request).await.ok()?.ok()?;

    let faults = report.findings.iter().filter(|finding| finding.is_fault());
    let lines = String::from_iter(faults.map(|fault| format!("Warning: {}\n", fault.summary)));
    (!lines.is_empty()).then(|| lines + "Run `tocsin doctor` for causes and remedies.\n")
}

async fn ask(context: &Context<'_>) -> Result<String, Failure> {
    #[derive(serde::Deserialize)]
    struct Raw {
        cluster: Box<serde_json::value::RawValue>,
    }
    if context.output() == Output::Json {
        let raw: Raw =
            serde_json::from_slice(&context.raw_status().await?).map_err(Failure::why)?;
        return go_json(&raw.cluster).map_err(Failure::why);
    }
    let Status { cluster, .. } = context.status().await?;
    let mut text = head(&cluster);
    if context.output() == Output::Extended {
        text.push('\n');
        text.push_str(&members(cluster.peers).text(context.console.colour()));
    }
    Ok(text)
}

fn head(cluster: &Cluster) -> String {
    format!("Cluster Status:  {}\nNode Name:       {}\n", cluster.status, cluster.name)
}

fn members(mut peers: Vec<Peer>) -> Table {
    peers.sort_by_cached_key(|peer| sort_key(&peer.address));
    let mut table = Table::new(&["Address"]);
    table.end_head("Name");
    for peer in peers {
        table.row([(peer.address, Style::Plain), (peer.name, Style::Plain)]);
    }
    table
}

/// By address, then port; names of hosts come last, as they stand.
fn sort_key(address: &str) -> (Option<Vec<u8>>, u16, String) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>().ok().map(|ip| match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    });
    let name = if ip.is_none() { address.to_owned() } else { String::new() };
    (ip.or_else(|| Some(vec![u8::MAX; 17])), port.parse().unwrap_or(0), name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_in_the_order_of_numbers() {
        let mut addresses = ["10.0.0.10:1", "10.0.0.9:94", "10.0.0.9:9", "b:1", "[::1]:5"];
        addresses.sort_by_cached_key(|address| sort_key(address));
        assert_eq!(addresses, ["[::1]:5", "10.0.0.9:9", "10.0.0.9:94", "10.0.0.10:1", "b:1"]);
    }
}
