//! Which posts count as an arrival of alerts, and who sent them.
//!
//! Each node's last arrival travels in its health report, and `tocsin_service::health::arrivals`
//! writes the sentence.

use std::net::{IpAddr, SocketAddr};

use http::{HeaderMap, header};
use tocsin_core::alert::AlertInput;
use tocsin_service::health::arrivals::Arrival;

use crate::app::{App, HttpRequest};
use crate::engine::{ApiVersion, Posted};
use crate::version;

/// Stores posted alerts, and records their arrival unless they are test alerts.
pub(super) async fn store(
    app: &App,
    request: &HttpRequest<'_>,
    version: ApiVersion,
    inputs: Vec<AlertInput>,
) -> Posted {
    let is_test = is_from_amtool(&request.head.headers) || inputs.iter().all(is_from_setup);
    let posted = app.engine.post_alerts(version, inputs).await;

    if posted.has_stored && !is_test {
        let peer = request.peer.address.ip().to_canonical();
        let sender = request.actor.forwarded_for.as_deref().and_then(first_address);
        app.health.record_arrival(Arrival {
            at: request.now,
            from: sender.unwrap_or(peer),
            via: sender.map(|_| peer),
        });
    }
    posted
}

fn is_from_amtool(headers: &HeaderMap) -> bool {
    let agent = headers.get(header::USER_AGENT).and_then(|value| value.to_str().ok());
    agent.is_some_and(version::is_own_user_agent)
}

fn is_from_setup(alert: &AlertInput) -> bool {
    alert.labels.get("alertname") == "TocsinSetup" && !alert.labels.get("tocsin_setup").is_empty()
}

/// Each proxy appends its client to `X-Forwarded-For`, and some proxies include the port.
fn first_address(forwarded_for: &str) -> Option<IpAddr> {
    let mut entries = forwarded_for.split(',').map(str::trim);
    let address = entries.find_map(|entry| {
        entry.parse().or_else(|_| entry.parse().map(|socket: SocketAddr| socket.ip())).ok()
    })?;

    Some(address.to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sender_is_the_first_entry_that_is_an_address() {
        for (header, sender) in [
            ("10.0.0.1, 10.0.0.2", "10.0.0.1"),
            ("<b>, unknown,10.0.0.2", "10.0.0.2"),
            ("[2001:db8::1]:4711", "2001:db8::1"),
            ("::ffff:10.0.0.1", "10.0.0.1"),
            ("prometheus", ""),
        ] {
            assert_eq!(first_address(header), sender.parse().ok(), "{header}");
        }
    }
}
