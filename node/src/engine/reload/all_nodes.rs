//! Reloads across the cluster. Nodes do not know each other's web addresses, so they talk through records:
//!
//! | Key | Written by | Says |
//! |---|---|---|
//! | `ask/STEP-ID` | the node that got the command | which nodes are to `check` their files, or to `load` them |
//! | `answer/STEP-ID/NODE` | each of these | what is wrong with its files |
//! | `failed/NODE` | every node | why its last reload failed, so that all show the same warning |
//!
//! A reload returns once the configuration is rehearsed, and the peers have confirmed the node's
//! findings.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use tocsin_cluster::{Draft, MemberState, kind};
use tocsin_core::time;
use tokio::time::Instant;

use super::file_check;
use super::this_node::{self, Reloader};
use crate::config::teams::{Effect, TeamProblem};
use crate::config_reader::Warning;
use crate::engine::active::ActiveConfig;
use crate::engine::state::Shared;
use crate::engine::tables::reloads::NodeReload;
use crate::engine::tables::reloads::ReloadBody;

/// How long nodes have for a step.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
/// From the start of a step: a slow rehearsal must not make the response late.
const FINDINGS_WITHIN: Duration = Duration::from_secs(8);
/// How long requests are kept. Answers are kept twice as long, or a request would be open again.
const REQUEST_KEEP: Duration = Duration::from_secs(60);
/// How long a failure is kept without renewal.
const FAILURE_KEEP: Duration = Duration::from_hours(24);

const CHECK: &str = "check";
const LOAD: &str = "load";

/// What a reload of all nodes has done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterReload {
    /// Whether all live nodes have passed the check, and so were told to load their files.
    pub is_checked: bool,
    /// All members, by name.
    pub nodes: Vec<(String, NodeReload)>,
    /// The teams whose files some node cannot load, and which keep their versions on all nodes.
    pub failed_teams: BTreeSet<String>,
    /// The teams that this node runs afterwards.
    pub teams: Vec<String>,
    /// Configured peers that this node has never reached.
    pub unreached: usize,
}

/// See [`crate::engine::Handle::reload_all`].
pub(in crate::engine) async fn reload_all(shared: &Shared) -> ClusterReload {
    let view = shared.cluster.view();
    let live: Vec<String> = view.present().map(|member| member.name.clone()).collect();
    let mut failed_teams = BTreeSet::new();
    let mut nodes = ask(shared, CHECK, &live, &mut failed_teams).await;
    let is_checked = nodes.iter().all(|(_, answer)| matches!(answer, NodeReload::Good(..)));
    if is_checked {
        nodes = ask(shared, LOAD, &live, &mut failed_teams).await;
    }
    let down = view
        .members
        .iter()
        .filter(|member| matches!(member.state, MemberState::Dead | MemberState::Unreachable));
    nodes.extend(down.map(|member| (member.name.clone(), NodeReload::Down)));
    nodes.sort_by(|(a, _), (b, _)| a.cmp(b));
    ClusterReload {
        is_checked,
        failed_teams,
        teams: shared.active.load().config.teams.hashes.keys().cloned().collect(),
        unreached: view.known.saturating_sub(nodes.len()),
        nodes,
    }
}

/// Sends the teams that have failed so far, and adds those that fail now.
async fn ask(
    shared: &Shared,
    step: &str,
    nodes: &[String],
    failed_teams: &mut BTreeSet<String>,
) -> Vec<(String, NodeReload)> {
    let request = format!("{step}-{:032x}", u128::from_be_bytes(tocsin_service::host::random_id()));
    let mut changes = shared.tables.reloads.own.subscribe();
    let body = ReloadBody {
        nodes: nodes.to_vec(),
        failed_teams: failed_teams.iter().cloned().collect(),
        ..ReloadBody::default()
    };
    write(shared, format!("ask/{request}"), &body, REQUEST_KEEP);
    let answer = |node: &String| shared.tables.reloads.answer(&request, node);
    let all = async {
        while !nodes.iter().all(|node| answer(node).is_some()) && changes.changed().await.is_ok() {}
    };
    // Those that are late count as silent.
    let _ = tokio::time::timeout(ANSWER_WITHIN, all).await;

    let bodies = nodes
        .iter()
        .filter_map(|node| shared.tables.reloads.get(&format!("answer/{request}/{node}")));
    let bodies = Vec::from_iter(bodies);

    // A file that only some nodes have is an unfinished copy or removal.
    let is_missing = |team: &&String| bodies.iter().any(|body| !body.teams.contains(team));
    for body in &bodies {
        failed_teams
            .extend(body.teams.iter().filter(is_missing).chain(&body.failed_teams).cloned());
    }
    nodes.iter().map(|node| (node.clone(), answer(node).unwrap_or(NodeReload::Silent))).collect()
}

/// See [`crate::engine::Handle::answer_reloads`].
pub(in crate::engine) async fn answer_reloads(reloader: &Reloader) {
    let shared = &reloader.shared;
    let mut changes = shared.tables.reloads.own.subscribe();
    let node = shared.cluster.name();
    loop {
        for step in [CHECK, LOAD] {
            // Files are read once for all who have asked meanwhile.
            let requests = shared.tables.reloads.open(step, node);
            if requests.is_empty() {
                continue;
            }
            let asked =
                requests.iter().filter_map(|id| shared.tables.reloads.get(&format!("ask/{id}")));
            let held = asked.flat_map(|request| request.failed_teams).collect();
            let deadline = Instant::now() + FINDINGS_WITHIN;
            let result = match step == LOAD {
                true => this_node::reload(reloader, None, held)
                    .await
                    .map(|()| shared.active.load_full()),
                false => this_node::check(shared).await,
            };

            // Before the response, so that whoever gets it finds the warning too.
            publish_failure(shared);
            let body = match result {
                Ok(active) if step == LOAD => {
                    good_answer(&active, objections(reloader, deadline).await)
                }
                Ok(active) => good_answer(&active, Vec::new()),
                Err(error) => ReloadBody { mistakes: error.lines(), ..ReloadBody::default() },
            };
            for request in requests {
                write(shared, format!("answer/{request}/{node}"), &body, REQUEST_KEEP * 2);
            }
        }
        publish_failure(shared);
        // Also now and then, to renew the failure.
        let _ = tokio::time::timeout(FAILURE_KEEP / 4, changes.changed()).await;
    }
}

/// Updates the findings after a reload, and returns the rehearsal's warnings.
async fn objections(reloader: &Reloader, deadline: Instant) -> Vec<String> {
    let _continues = tokio::time::timeout_at(deadline, file_check::update_findings(reloader)).await;
    if !reloader.is_rehearsed() {
        return vec![
            "the check of receivers with sample alerts has not finished; run `tocsin doctor` in a \
             minute"
                .to_owned(),
        ];
    }

    reloader.problems.lock().objections.iter().map(|one| one.warning.headline()).collect()
}

fn good_answer(active: &ActiveConfig, objections: Vec<String>) -> ReloadBody {
    let config = &active.config;
    let problems = config.teams.problems.iter();
    let of_teams = problems.clone().flat_map(TeamProblem::lines).chain(active.reload_notes.clone());
    let not_loaded = problems.filter(|problem| problem.effect != Effect::RunsInPart);
    let warnings = of_teams.chain(objections).chain(config.warnings.iter().map(Warning::headline));

    ReloadBody {
        failed_teams: not_loaded.map(|problem| problem.team.clone()).collect(),
        teams: config.teams.hashes.keys().cloned().collect(),
        config_hash: config.cfg_hash,
        secrets_digest: Some(config.secrets_digest),
        file_names_digest: Some(config.file_names_digest),
        warnings: this_node::bounded(
            active.flag_mistakes.iter().cloned().chain(warnings).collect(),
        ),
        ..ReloadBody::default()
    }
}

/// Makes this node's record say how its last reload went; the record may be from before its start.
fn publish_failure(shared: &Shared) {
    let key = format!("failed/{}", shared.cluster.name());
    let mistakes = shared.tables.reloads.own.borrow().clone();
    if shared.tables.reloads.get(&key).unwrap_or_default().mistakes != mistakes {
        write(shared, key, &ReloadBody { mistakes, ..ReloadBody::default() }, FAILURE_KEEP);
    } else if !mistakes.is_empty() {
        shared.cluster.put(|writer| writer.renew(kind::RELOAD, key.as_bytes(), FAILURE_KEEP));
    }
}

/// See [`crate::engine::Handle::failed_reloads`].
pub(in crate::engine) fn failed(shared: &Shared) -> Vec<(String, Vec<String>)> {
    let view = shared.cluster.view();
    let mistakes = |member: &tocsin_cluster::Member| match member.me {
        true => shared.tables.reloads.own.borrow().clone(),
        false => {
            shared
                .tables
                .reloads
                .get(&format!("failed/{}", member.name))
                .unwrap_or_default()
                .mistakes
        }
    };
    let all = view.present().map(|member| (member.name.clone(), mistakes(member)));
    all.filter(|(_, mistakes)| !mistakes.is_empty()).collect()
}

fn write(shared: &Shared, key: String, body: &ReloadBody, keep: Duration) {
    let expires_at_ms = time::add(shared.clock.now(), keep).as_millisecond();
    let (key, body) = (Bytes::from(key), body.encode_to_vec().into());
    shared
        .cluster
        .put(|writer| writer.put(Draft { kind: kind::RELOAD, key, rank: 0, expires_at_ms, body }));
}
