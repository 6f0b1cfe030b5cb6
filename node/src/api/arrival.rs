//! Which posts count as an arrival of alerts, and who sent them.
//!
//! Each node's last arrival travels in its health report, and `tocsin_service::health::arrivals`
//! writes the sentence.

use std::net::{IpAddr, SocketAddr};

use http::header;
use tocsin_core::alert::AlertInput;
use tocsin_core::sender::Sender;
use tocsin_service::health::arrivals::Arrival;

use crate::app::{App, HttpRequest};
use crate::engine::{ApiVersion, Posted};

/// Stores posted alerts, and records their arrival unless they are test alerts.
pub(super) async fn store(
    app: &App,
    request: &HttpRequest<'_>,
    version: ApiVersion,
    mut inputs: Vec<AlertInput>,
) -> Posted {
    let user_agent = request.head.headers.get(header::USER_AGENT);
    let sender = Sender::of(user_agent.and_then(|value| value.to_str().ok()).unwrap_or_default());
    inputs.iter_mut().for_each(|input| input.sender = sender);

    let is_test = sender == Sender::Amtool || inputs.iter().all(is_from_setup);
    let posted = app.engine.post_alerts(version, inputs).await;

    if posted.has_stored && !is_test {
        let peer = request.peer.address.ip().to_canonical();
        app.metrics.handshakes.note_post(peer);

        let client = request.actor.forwarded_for.as_deref().and_then(first_address);
        app.health.record_arrival(Arrival {
            at: request.now,
            from: client.unwrap_or(peer),
            via: client.map(|_| peer),
        });
    }
    posted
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
