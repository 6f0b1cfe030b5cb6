//! `/status`: this node, its peers, its flags.

use std::sync::Arc;

use askama::Template;
use http::Response;
use tocsin_cluster::{ClusterStatus, Member, MemberState, PeerFacts, RankPenalty, View};
use tocsin_service::health::{Code, Finding, arrivals, headline};
use tocsin_service::web::Body;

use super::heartbeats::{self, HeartbeatList};
use crate::app::{App, HttpRequest};
use crate::health::{called, clock_offset_ms};
use crate::ui::parts::frame::{Frame, page as answer};
use crate::ui::parts::when::{When, span, span_ms};
use crate::version::BUILD;

#[derive(Template)]
#[template(path = "status.html", whitespace = "minimize")]
struct StatusPage {
    f: Frame,
    verdict: String,
    last_alerts: Option<String>,
    clustered: bool,
    authenticated: bool,
    heartbeats: Option<HeartbeatList>,
    peers: Vec<Peer>,
    facts: Vec<(&'static str, String)>,
    started: When,
    uptime: String,
    loaded: Option<When>,
    has_failed_reload: bool,
    flags: Vec<(&'static str, String)>,
    numbers: Vec<(&'static str, String)>,
}

struct Peer {
    name: String,
    me: bool,
    address: String,
    /// `live`, `dead`, …
    state: &'static str,
    class: &'static str,
    ready: bool,
    version: String,
    config: &'static str,
    clock: String,
    clock_off: bool,
    lag: String,
    queue: String,
    heard: String,
    round_trip: String,
    note: &'static str,
}

fn peer(member: &Member, view: &View, facts: Option<&PeerFacts>) -> Peer {
    let offset = clock_offset_ms(member, view, facts);
    let config = match member.config {
        None => "unknown",
        Some(config) if Some(config.hash) == view.leading_config => "same",
        Some(_) => "different",
    };
    let none = || "–".to_owned();
    let live = member.state == MemberState::Live;
    Peer {
        name: called(view, &member.name),
        me: member.me,
        address: member.address.clone(),
        state: if member.leaving && live { "leaving" } else { member.state.label() },
        class: if live {
            "well"
        } else if member.state == MemberState::Left {
            ""
        } else {
            "ill"
        },
        ready: member.ready,
        version: member.version.clone(),
        config,
        clock: match offset {
            _ if !live => none(),
            0 => "0 ms".to_owned(),
            _ => {
                format!("{}{}", if offset > 0 { "+" } else { "−" }, span_ms(offset.unsigned_abs()))
            }
        },
        clock_off: offset.abs() > 1_000,
        lag: facts.map_or_else(none, |facts| {
            span_ms(u64::try_from(facts.lag.as_millis()).unwrap_or(u64::MAX))
        }),
        queue: facts.map_or_else(none, |facts| bytes(facts.queue_bytes as u64)),
        heard: match facts.and_then(|facts| facts.last_contact) {
            Some(ago) => {
                format!("{} ago", span_ms(u64::try_from(ago.as_millis()).unwrap_or(u64::MAX)))
            }
            None => none(),
        },
        round_trip: match facts.and_then(|facts| facts.round_trip) {
            Some(time) => format!("{:.1} ms", time.as_secs_f64() * 1000.0),
            None => none(),
        },
        note: match member.behind {
            None if member.rival.is_some() => "another node has the same address",
            None if !member.disk_ok => "disk failed",
            Some(RankPenalty::Link) => "notifies last: cannot reach a peer",
            None => "",
            Some(RankPenalty::Config) => "notifies last: other configuration",
            Some(RankPenalty::Clock) => "notifies last: clock is off",
            Some(RankPenalty::Disk) => "notifies last: disk failed",
        },
    }
}

/// A size in units of 1024.
pub(super) fn bytes(count: u64) -> String {
    let mut unit = 0;
    let mut rest = count;
    while rest >= 10 * 1024 && unit < 4 {
        rest /= 1024;
        unit += 1;
    }
    format!("{rest} {}", ["B", "KiB", "MiB", "GiB", "TiB"][unit])
}

/// The cluster in a sentence, followed by the verdict. The banners above it list the findings.
fn verdict(view: &View, findings: &[Finding]) -> String {
    let doubts =
        [Code::NodeStarting, Code::ConfigDiffers, Code::SecretsDiffer, Code::StatusUnknown];
    let is_uniform = !findings.iter().any(|finding| doubts.iter().any(|code| finding.is(*code)));

    let live = format!("{} of {} nodes are live", view.live, view.known);
    let cluster = if view.status == ClusterStatus::Disabled {
        "This node runs alone. Clustering is disabled".to_owned()
    } else if is_uniform && view.live == view.known {
        format!("{live}, ready, and run the same configuration")
    } else {
        live
    };
    format!("{cluster}. {}", headline(findings))
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let f = Frame::new(app, request, "status", "cluster log silences");
    let engine = &app.engine;
    let cluster = engine.cluster();
    let (view, facts) = (cluster.view(), cluster.facts());
    let find = |name: &str| facts.peers.iter().find(|peer| peer.name == name);
    let peers = view.members.iter().map(|member| peer(member, &view, find(&member.name)));
    let config = engine.config();
    let (numbers, failed) = (engine.totals(), engine.failed_reloads());
    let heartbeats = heartbeats::list(app, request.now);
    let topics = if heartbeats.is_some() { "alerts cluster log silences" } else { f.topics };
    let report = app.health.report();

    answer(
        request,
        &StatusPage {
            f: Frame { topics, ..f },
            verdict: verdict(&view, &report.findings),
            last_alerts: arrivals::sentence(&report.members, request.now),
            clustered: view.status != ClusterStatus::Disabled,
            authenticated: facts.authenticated,
            heartbeats,
            peers: peers.collect(),
            facts: vec![
                ("Version", env!("CARGO_PKG_VERSION").to_owned()),
                ("Compatible with", BUILD.version.to_owned()),
                ("Revision", tocsin_service::revision::get().to_owned()),
                ("Built", BUILD.date.to_owned()),
                ("Configuration hash", format!("{:016x}", config.cfg_hash)),
                ("Not ready", cluster.ready().borrow().reason().to_owned()),
            ]
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .collect(),
            started: When::moment(engine.started_at()),
            uptime: span(tocsin_core::time::since(request.now, engine.started_at())),
            loaded: engine.reloaded_at().map(|at| When::distance(at, request.now)),
            has_failed_reload: failed.iter().any(|(node, _)| *node == view.name),
            flags: flags(app),
            numbers: numbers_of(&numbers, &facts),
        },
    )
}

fn numbers_of(
    numbers: &crate::engine::Totals,
    facts: &tocsin_cluster::ClusterFacts,
) -> Vec<(&'static str, String)> {
    let [active, pending, expired] = numbers.silences;
    vec![
        ("Alerts stored", numbers.stored_alerts.to_string()),
        ("Groups", numbers.groups.to_string()),
        ("Silences", format!("{active} active, {pending} pending, {expired} expired")),
        ("Notification log entries", numbers.log_entries.to_string()),
        ("Receivers", format!("{} with {} integrations", numbers.receivers, numbers.integrations)),
        ("Memory", resident().map_or_default(bytes)),
        ("Pending writes", facts.messages_queued.to_string()),
        ("Pending claims", facts.claims_in_flight.to_string()),
    ]
    .into_iter()
    .filter(|(_, value)| !value.is_empty())
    .collect()
}

/// Resident memory in bytes.
fn resident() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = text.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

/// Flags that are worth showing; none of them is secret.
fn flags(app: &App) -> Vec<(&'static str, String)> {
    let options = app.engine.options();
    let path = |path: &std::path::Path| path.display().to_string();
    vec![
        ("--config.file", path(&options.config_file)),
        ("--storage.path", path(&options.storage_path)),
        ("--data.retention", span(options.data_retention)),
        ("--memory.limit", options.memory.to_string()),
        ("--silences.files", options.silences_files.join(", ")),
        ("--web.external-url", app.engine.external_url().to_owned()),
        ("--web.route-prefix", app.prefix.clone() + "/"),
        ("--cluster.listen-address", options.cluster.listen.clone()),
        ("--cluster.peer", options.cluster.peers.join(", ")),
        ("--cluster.peer-timeout", span(options.cluster.peer_timeout)),
    ]
    .into_iter()
    .filter(|(_, value)| !value.is_empty())
    .collect()
}
