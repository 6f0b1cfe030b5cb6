//! A backend on the dashboard: its counts, a card for each server, and its charts.

use super::chart::{Chart, Share};
use super::form::Forms;
use super::format::{grouped, spoken};
use super::summary::Condition;
use crate::backend::{AdminState, Backend, Server, ServerSnapshot};
use crate::findings::{ObservedBackend, flow};
use crate::operate::figures::rows::{Row, RowKind, STATUS_CLASSES, servers_of};

/// A name and its value.
type Fact = (&'static str, String);

pub(super) struct ShownBackend<'a> {
    pub observed: &'a ObservedBackend,
    pub counts: Vec<Fact>,
    pub cards: Vec<ServerCard<'a>>,
    pub charts: [Chart; 3],
    /// The responses by their status class.
    pub responses: Vec<Share>,
}

pub(super) struct ServerCard<'a> {
    pub name: &'a str,
    pub node_name: &'a str,
    pub web_ui: Option<String>,
    pub condition: Condition,
    pub class: &'static str,
    /// How long the condition has lasted, if that is known.
    pub duration: Option<String>,
    pub admin: AdminState,
    pub facts: Vec<Fact>,
}

impl<'a> ShownBackend<'a> {
    /// `None` if `rows` lacks the backend, as it may during a reload.
    pub(super) fn new(
        forms: &Forms<'_>,
        backend: &Backend,
        observed: &'a ObservedBackend,
        rows: &[Row],
        minutes: usize,
    ) -> Option<Self> {
        let total =
            rows.iter().find(|row| row.kind == RowKind::Backend && row.proxy == backend.id)?;
        let card = |row: &Row| {
            let server = backend.servers.iter().find(|server| server.id == row.server)?;
            let observed = observed.servers.iter().find(|one| one.name == server.name())?;
            let state = server.snapshot(forms.lb.clock.now_ms());
            let condition = Condition::of(&state);
            let is_presumed_up = condition == Condition::Up && state.last_check().is_none();

            Some(ServerCard {
                name: &observed.name,
                node_name: &observed.node_name,
                web_ui: (forms.view.options.legends && observed.may_be_node()).then(|| url(server)),
                condition,
                class: if is_presumed_up { "off" } else { condition.class() },
                duration: condition.is_timed().then(|| spoken(state.since_change_s)),
                admin: state.admin,
                facts: facts(server, &state, row, total),
            })
        };

        let cards = servers_of(rows, total).filter_map(card).collect();
        let charts = Chart::all(&backend.history.series(), minutes);
        let responses = STATUS_CLASSES.map(|class| (class, total.number(&format!("hrsp_{class}"))));
        Some(Self {
            observed,
            counts: counts(observed),
            cards,
            charts,
            responses: Share::all(&responses),
        })
    }
}

fn url(server: &Server) -> String {
    let scheme = if server.options.tls.is_some() { "https" } else { "http" };

    format!("{scheme}://{}{}", server.target().text, server.check.beside("/"))
}

fn counts(observed: &ObservedBackend) -> Vec<Fact> {
    if !observed.may_have_nodes() {
        return Vec::new();
    }

    let values = match flow(&Vec::from_iter(observed.reports())) {
        Some(flow) => [flow.firing, flow.pending, flow.failing].map(|n| grouped(&n.to_string())),
        None => ["unknown"; 3].map(str::to_owned),
    };
    ["Firing", "Pending", "Failing"].into_iter().zip(values).collect()
}

fn facts(server: &Server, state: &ServerSnapshot, row: &Row, total: &Row) -> Vec<Fact> {
    let result = &state.result;
    let (check, why) = match state.last_check() {
        Some(_) => {
            let code = result.http.map_or_default(|code| format!("/{code}"));
            (format!("{}{code} in {} ms", result.status.code(), result.duration_ms), &*result.info)
        }
        None if server.wants_checks() => ("none yet".to_owned(), ""),
        None => ("not checked".to_owned(), ""),
    };

    // What a node said before it stopped answering is no longer true.
    let cluster = state.cluster.filter(|_| state.last_check() == Some(true)).map(|cluster| {
        let ready = if cluster.ready { "ready" } else { "not ready" };
        format!("{} of {} live, {ready}", cluster.live, cluster.known)
    });

    let share = row.number("lbtot") * 100 / total.number("lbtot").max(1);
    let facts = [
        ("Address", row.get("addr").to_owned()),
        ("Last check", check),
        ("Why", why.to_owned()),
        ("Cluster", cluster.unwrap_or_default()),
        ("Requests", format!("{} ({share} %)", grouped(row.get("stot")))),
        ("In progress", row.get("scur").to_owned()),
        ("Weight", row.get("weight").to_owned()),
    ];
    facts.into_iter().filter(|(_, value)| !value.is_empty()).collect()
}
