//! `/api/v2/status` as upstream has it, and Tocsin's own `/api/v2/status/ha`.

use http::{Response, StatusCode};
use tocsin_cluster::{ClusterStatus, Member, PeerFacts, View};
use tocsin_go::json::{push, push_array, push_string};
use tocsin_service::web::Body;

use super::{error::json_response, original, times};
use crate::app::App;
use crate::health::clock_offset_ms;
use crate::version::BUILD;

/// Upstream's status object.
pub(super) fn v2(app: &App) -> Response<Body> {
    let config = app.engine.config();
    let view = app.engine.cluster().view();
    let mut out = Vec::with_capacity(config.original.len() + 1024);
    push(&mut out, "{\"cluster\":{");
    if view.status != ClusterStatus::Disabled {
        push_field(&mut out, "name", &view.name);
        out.push(b',');
    }
    push(&mut out, "\"peers\":");
    push_peers(&mut out, &view, ["address", "name"]);
    out.push(b',');
    push_field(&mut out, "status", view.status.label());
    push(&mut out, "},\"config\":{");
    push_field(&mut out, "original", &original::for_all_versions(&config.original));
    push(&mut out, "},\"uptime\":");
    times::push_millis(&mut out, app.engine.started_at());
    push(&mut out, ",\"versionInfo\":");
    push_version(&mut out);
    push(&mut out, "}\n");
    json_response(StatusCode::OK, out)
}

/// The OpenAPI document of API v2.
pub(super) fn openapi() -> Response<Body> {
    json_response(StatusCode::OK, include_str!("openapi.json"))
}

/// Members that are present, this node included; none when clustering is disabled.
pub(super) fn peers(view: &View) -> impl Iterator<Item = &Member> {
    let enabled = view.status != ClusterStatus::Disabled;
    view.present().filter(move |_| enabled)
}

pub(super) fn push_peers(out: &mut Vec<u8>, view: &View, order: [&str; 2]) {
    push_array(out, peers(view), |out, member| {
        out.push(b'{');
        for (index, field) in order.into_iter().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            let text = if field == "name" { &member.name } else { &member.address };
            push_field(out, field, text);
        }
        out.push(b'}');
    });
}

/// Appends a field with a string.
pub(super) fn push_field(out: &mut Vec<u8>, name: &str, text: &str) {
    push_string(out, name);
    out.push(b':');
    push_string(out, text);
}

pub(super) fn push_version(out: &mut Vec<u8>) {
    let fields = [
        ("branch", BUILD.branch),
        ("buildDate", BUILD.date),
        ("buildUser", BUILD.user),
        ("goVersion", BUILD.go_version),
        ("revision", tocsin_service::revision::get()),
        ("version", BUILD.version),
    ];
    out.push(b'{');
    for (index, (name, text)) in fields.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        push_field(out, name, text);
    }
    out.push(b'}');
}

/// The cluster as this node sees it: every member, with lag, clock and configuration.
pub(super) fn ha(app: &App) -> Response<Body> {
    let cluster = app.engine.cluster();
    let (view, facts, ready) = (cluster.view(), cluster.facts(), cluster.ready());
    let ready = ready.borrow();
    let mut out = Vec::with_capacity(4096);
    out.push(b'{');
    push_field(&mut out, "name", &view.name);
    out.push(b',');
    push_field(&mut out, "address", &view.address);
    out.push(b',');
    push_field(&mut out, "status", view.status.label());
    push(&mut out, &format!(",\"ready\":{},", ready.is_ready()));
    push_field(&mut out, "reason", ready.reason());
    push(
        &mut out,
        &format!(
            ",\"position\":{},\"live\":{},\"known\":{},\"split\":{},\"authenticated\":{}",
            view.position, view.live, view.known, view.split, facts.authenticated
        ),
    );
    push(&mut out, &format!(",\"claimsInFlight\":{}", facts.claims_in_flight));
    push(&mut out, ",\"ungroupedRoutes\":");
    push_array(&mut out, app.engine.config().ungrouped_routes(), |out, index| {
        push(out, &index.to_string());
    });
    push(&mut out, ",\"members\":");
    push_array(&mut out, &view.members, |out, member| {
        let peer = facts.peers.iter().find(|peer| peer.name == member.name);
        push_member(out, member, &view, peer);
    });
    push(&mut out, ",\"digests\":");
    push_array(&mut out, &cluster.digests(), |out, (kind, digest)| {
        push(out, &format!("{{\"kind\":{kind},\"digest\":\"{digest:016x}\"}}"));
    });
    push(&mut out, "}\n");
    json_response(StatusCode::OK, out)
}

fn push_member(out: &mut Vec<u8>, member: &Member, view: &View, peer: Option<&PeerFacts>) {
    out.push(b'{');
    push_field(out, "name", &member.name);
    out.push(b',');
    push_field(out, "address", &member.address);
    out.push(b',');
    push_field(out, "state", member.state.label());
    push(out, &format!(",\"self\":{},\"ready\":{},", member.me, member.ready));
    push(out, &format!("\"leaving\":{},\"diskOk\":{},", member.leaving, member.disk_ok));
    push_field(out, "version", &member.version);
    if let Some(config) = member.config {
        let same = view.leading_config == Some(config.hash);
        push(out, &format!(",\"configHash\":\"{:016x}\",\"configLeads\":{same}", config.hash));
    }
    push(out, &format!(",\"clockOffsetMs\":{}", clock_offset_ms(member, view, peer)));
    if let Some(behind) = member.behind {
        out.push(b',');
        push_field(out, "rankedBehind", behind.label());
    }
    if let Some(peer) = peer {
        push(out, &format!(",\"lagMs\":{}", peer.lag.as_millis()));
        push(out, &format!(",\"queueBytes\":{}", peer.queue_bytes));
        if let Some(time) = peer.round_trip {
            push(out, &format!(",\"roundTripUs\":{}", time.as_micros()));
        }
        if let Some(time) = peer.last_contact {
            push(out, &format!(",\"lastContactMs\":{}", time.as_millis()));
        }
    }
    out.push(b'}');
}

#[cfg(test)]
mod tests {
    use tocsin_cluster::MemberState;

    use super::*;

    #[test]
    fn of_two_clocks_the_difference_is_shown() {
        let member = Member::new("b");
        let peer = PeerFacts {
            name: "b".to_owned(),
            address: String::new(),
            state: MemberState::Live,
            lag: std::time::Duration::ZERO,
            queue_bytes: 0,
            missing: Vec::new(),
            clock_offset_ms: Some(600_000),
            round_trip: None,
            last_contact: None,
        };
        let view = |live| View { live, ..View::default() };
        assert_eq!(clock_offset_ms(&member, &view(2), Some(&peer)), 600_000);
        // By the median it is right.
        assert_eq!(clock_offset_ms(&member, &view(3), Some(&peer)), 0);
        assert_eq!(clock_offset_ms(&member, &view(2), None), 0);
    }
}
