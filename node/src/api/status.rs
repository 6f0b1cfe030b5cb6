//! `/api/v2/status` as upstream has it, and Tocsin's own `/api/v2/status/ha`.

use http::{Response, StatusCode};
use serde_json::{Value, json};
use tocsin_cluster::{ClusterStatus, Member, PeerFacts, View};
use tocsin_core::time::rfc3339_millis;
use tocsin_service::web::Body;

use super::error::{json_response, value_response};
use super::original;
use super::shapes::{Cluster, ConfigText, Peer, Status, VersionInfo};
use crate::app::App;
use crate::health::clock_offset_ms;
use crate::version::BUILD;

/// Upstream's status object.
pub(super) fn v2(app: &App) -> Response<Body> {
    let view = app.engine.cluster().view();
    let mut cluster = cluster(&view);
    if view.status == ClusterStatus::Disabled {
        cluster.name.clear();
    }

    value_response(&Status {
        cluster,
        config: ConfigText { original: original::for_all_versions(&app.engine.config().original) },
        uptime: rfc3339_millis(app.engine.started_at()),
        version_info: version(),
    })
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

pub(super) fn cluster(view: &View) -> Cluster {
    let peer = |one: &Member| Peer { address: one.address.clone(), name: one.name.clone() };

    Cluster {
        name: view.name.clone(),
        peers: peers(view).map(peer).collect(),
        status: view.status.label().to_owned(),
    }
}

pub(super) fn version() -> VersionInfo {
    VersionInfo {
        branch: BUILD.branch.into(),
        build_date: BUILD.date.into(),
        build_user: BUILD.user.into(),
        go_version: BUILD.go_version.into(),
        revision: tocsin_service::revision::get().into(),
        version: BUILD.version.into(),
    }
}

/// The cluster as this node sees it: every member, with lag, clock and configuration.
pub(super) fn ha(app: &App) -> Response<Body> {
    let cluster = app.engine.cluster();
    let (view, facts, ready) = (cluster.view(), cluster.facts(), cluster.ready());
    let ready = ready.borrow();

    let members = view
        .members
        .iter()
        .map(|one| member(one, &view, facts.peers.iter().find(|peer| peer.name == one.name)));
    let digests = cluster.digests().into_iter();
    let digests = digests.map(|(kind, sum)| json!({"kind": kind, "digest": format!("{sum:016x}")}));

    value_response(&json!({
        "name": view.name,
        "address": view.address,
        "status": view.status.label(),
        "ready": ready.is_ready(),
        "reason": ready.reason(),
        "position": view.position,
        "live": view.live,
        "known": view.known,
        "split": view.is_partitioned,
        "authenticated": facts.authenticated,
        "claimsInFlight": facts.claims_in_flight,
        "ungroupedRoutes": app.engine.config().ungrouped_routes(),
        "members": Vec::from_iter(members),
        "digests": Vec::from_iter(digests),
    }))
}

fn member(member: &Member, view: &View, peer: Option<&PeerFacts>) -> Value {
    let shown = json!({
        "name": member.name,
        "address": member.address,
        "state": member.state.label(),
        "self": member.me,
        "ready": member.ready,
        "leaving": member.leaving,
        "diskOk": member.disk_ok,
        "version": member.version,
        "configHash": member.config.map(|config| format!("{:016x}", config.hash)),
        "configLeads": member.config.map(|config| view.leading_config == Some(config.hash)),
        "clockOffsetMs": clock_offset_ms(member, view, peer),
        "rankedBehind": member.behind.map(|behind| behind.label()),
        "lagMs": peer.map(|peer| peer.lag.as_millis()),
        "queueBytes": peer.map(|peer| peer.queue_bytes),
        "roundTripUs": peer.and_then(|peer| peer.round_trip).map(|time| time.as_micros()),
        "lastContactMs": peer.and_then(|peer| peer.last_contact).map(|time| time.as_millis()),
    });

    let members = shown.as_object().into_iter().flatten();
    members
        .filter(|(_, value)| !value.is_null())
        .map(|(name, value)| (name, value.clone()))
        .collect()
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
