//! The stats dashboard: the path of alerts, findings, backends, counters and events.

use std::sync::{Arc, LazyLock};

use askama::Template;
use jiff::Timestamp;
use tocsin_service::health::{Finding, Severity, headline};
use tocsin_service::look::Asset;

use super::backend::ShownBackend;
use super::chart::{self, RANGES};
use super::form::{self, Forms, Outcome, Rights};
use super::format::{counted, grouped, spoken};
use super::path::AlertPath;
use super::summary::Summary;
use super::view::View;
use super::{change, table, web_ui};
use crate::backend::Backend;
use crate::findings::Observation;
use crate::operate::figures::info::info_fields;
use crate::operate::figures::rows::{Row, RowKind};
use crate::state::Balancer;

pub(super) static STYLE: LazyLock<Asset> =
    LazyLock::new(|| Asset::style("stats", &[include_str!("style.css")]));

/// `Content-Security-Policy`: only the style may be loaded.
pub(super) const POLICY: &str = "default-src 'none'; style-src 'self'; img-src 'self' data:; \
    form-action 'self'; frame-ancestors 'self'; base-uri 'none'";

const EVENTS_SHOWN: usize = 200;

#[derive(Template)]
#[template(path = "dashboard.html", whitespace = "minimize")]
pub(super) struct Dashboard<'a> {
    forms: &'a Forms<'a>,
    view: &'a View<'a>,
    rows: &'a [Row],
    now: Timestamp,
    /// The name of each backend with a web UI, and that UI's address.
    web_uis: Vec<(&'a str, String)>,
    outcome: Option<Outcome>,
    paths: Vec<AlertPath<'a>>,
    findings: FindingList,
    servers: Summary,
    /// The period of the charts.
    minutes: usize,
    backends: Vec<ShownBackend<'a>>,
}

#[derive(Template)]
#[template(path = "findings.html", whitespace = "minimize")]
struct FindingList {
    all: Vec<Finding>,
}

impl askama::filters::HtmlSafe for FindingList {}

impl<'a> Dashboard<'a> {
    /// `rows` are those that the view shows; `result` is HAProxy's code of the last change.
    pub(super) fn new(
        forms: &'a Forms<'a>,
        observation: &'a Observation,
        rows: &'a [Row],
        result: Option<&str>,
        host: &str,
    ) -> Self {
        let Forms { lb, view, .. } = *forms;
        let now_ms = lb.clock.now_ms();
        let minutes = view.minutes.unwrap_or_else(|| chart::default_range(now_ms));

        let mut backends: Vec<Arc<Backend>> = lb.topology.load().backends.clone();
        backends.retain(|backend| backend.options.name.contains(&view.scope));
        let pairs = backends.iter().filter_map(|backend| {
            let mut observed = observation.backends.iter();
            Some((backend, observed.find(|one| one.name == backend.options.name)?))
        });

        let clusters = observation.backends.iter().filter(|one| one.may_have_nodes());
        let web_uis = clusters.filter_map(|one| Some((&*one.name, web_ui::url(forms, one, host)?)));
        let path = |(backend, observed): (&Arc<_>, _)| {
            AlertPath::new(backend, observed, observation, lb.now())
        };
        let shown = |(backend, observed): (&Arc<_>, _)| {
            ShownBackend::new(forms, backend, observed, rows, minutes)
        };

        Self {
            forms,
            view,
            rows,
            now: lb.now(),
            web_uis: web_uis.collect(),
            outcome: result.map(|code| forms.outcome(code)),
            paths: pairs.clone().filter_map(path).collect(),
            findings: FindingList { all: observation.problems(&observation.report().findings) },
            servers: Summary::new(&backends, &observation.backends, now_ms),
            minutes,
            backends: pairs.filter_map(shown).collect(),
        }
    }

    fn verdict_class(&self) -> &'static str {
        let faults = self.findings.all.iter().filter(|one| one.severity != Severity::Note);

        faults.min_by_key(|finding| finding.severity).map_or("up", class)
    }

    /// The colour of the tab's icon, which no stylesheet reaches.
    fn icon_colour(&self) -> &'static str {
        match self.verdict_class() {
            "up" => "seagreen",
            "off" => "slategray",
            "warn" => "goldenrod",
            _ => "crimson",
        }
    }
}

fn class(finding: &Finding) -> &'static str {
    match finding.severity {
        Severity::Error => "down",
        Severity::Warning => "warn",
        Severity::Unknown | Severity::Note => "off",
    }
}

/// The footer's lines about the process.
fn process_lines(lb: &Balancer, rows: &[Row]) -> [String; 2] {
    let fields = info_fields(lb);
    let fact = |name: &str| fields.iter().find(|f| f.name == name).map_or("", |f| f.value.as_str());
    let count = |name: &str, noun: &str| counted(fact(name).parse().unwrap_or(0), noun);

    [
        format!(
            "Statistics report for pid {}, up {}, {}, {} of {} connections, {} per second",
            std::process::id(),
            spoken(lb.clock.now_ms() / 1000),
            counted(lb.threads.count as u64, "thread"),
            lb.clients(),
            lb.topology.load().config.global.maxconn,
            counted(requests_per_second(rows), "request"),
        ),
        format!(
            "{} and {} bytes to clients per second, {} % idle, {}, at most {} open files",
            count("ConnRate", "new connection"),
            grouped(fact("BytesOutRate")),
            fact("Idle_pct"),
            count("Tasks", "task"),
            grouped(fact("Ulimit-n")),
        ),
    ]
}

fn requests_per_second(rows: &[Row]) -> u64 {
    rows.iter()
        .filter(|r| r.kind == RowKind::Frontend && r.get("pxname") != "stats")
        .map(|r| r.number("req_rate"))
        .sum()
}

#[cfg(test)]
mod tests {
    use tocsin_service::health::Code;

    use super::*;

    #[test]
    fn the_texts_of_a_node_do_not_become_markup() {
        let finding = Finding::new(Code::PeerDown, "<x>", "<x>", "<x>", "<x>`<x>").by("<x>");
        let finding = Finding { code: "<x>".into(), since: Some("<x>".into()), ..finding };
        let html = FindingList { all: vec![finding] }.to_string();

        assert!(html.contains("<code>&#60;x&#62;</code>") && !html.contains("<x>"), "{html}");
    }

    #[test]
    fn the_rate_counts_each_request_once_and_not_those_for_the_page() {
        let rows = [
            (RowKind::Frontend, "a", 1),
            (RowKind::Frontend, "b", 2),
            (RowKind::Frontend, "stats", 4),
            (RowKind::Backend, "a", 8),
        ];
        let rows = rows.map(|(kind, name, rate)| {
            let mut row = Row::new(kind, 1, 0);
            row.set("pxname", name);
            row.set("req_rate", rate);
            row
        });
        assert_eq!(requests_per_second(&rows), 3);
    }
}
