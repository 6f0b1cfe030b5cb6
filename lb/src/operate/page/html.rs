//! The stats page: a summary, backends and servers, the tables of counters, events. It needs no script.

use std::fmt::Write;

use tocsin_service::health::headline;

use super::form::Forms;
use super::format::{counted, grouped, spoken};
use super::headline::answers;
use super::summary::{Condition, Summary};
use super::view::View;
use super::{chart, health, overview, table, web_ui};
use crate::backend::{Backend, Server};
use crate::findings::{Observation, ObservedBackend};
use crate::operate::figures::info::info_fields;
use crate::operate::figures::rows::{Row, RowKind, STATUS_CLASSES, servers_of};
use crate::state::Balancer;
use crate::text::escape;

pub(super) const STYLE: &str = include_str!("style.css");
/// Path of the style, to be changed with it: browsers keep it for a year.
pub(super) const STYLE_PATH: &str = "/stats-0.1-9.css";
/// `Content-Security-Policy`: only the style may be loaded.
pub(super) const POLICY: &str = "default-src 'none'; style-src 'self'; img-src 'self' data:; form-action 'self'; frame-ancestors 'self'; base-uri 'none'";

const LOGO: &str = "<svg viewBox=\"0 0 24 24\" aria-hidden=\"true\"><path d=\"M12 2a2 2 0 0 0-2 2v.6\
    A6 6 0 0 0 6 10.4V15l-2 3v1h16v-1l-2-3v-4.6a6 6 0 0 0-4-5.8V4a2 2 0 0 0-2-2z\
    m-2.5 18a2.5 2.5 0 0 0 5 0z\"/></svg>";

const EVENTS_SHOWN: usize = 200;

/// `rows` are those that the view shows; `result` is HAProxy's code of the last change.
pub(super) fn page(
    forms: &Forms<'_>,
    observation: &Observation,
    rows: &[Row],
    result: Option<&str>,
    host: &str,
) -> String {
    let Forms { lb, view, .. } = *forms;
    let mut out = String::with_capacity(16 << 10);
    let mut backends = lb.topology.load().backends.clone();
    backends.retain(|backend| backend.options.name.contains(&view.scope));
    let now_ms = lb.clock.now_ms();
    let servers = Summary::new(&backends, &observation.backends, now_ms);
    let Summary { up, all, .. } = servers;

    let report = observation.report();
    let findings = observation.problems(&report.findings);
    let class = health::verdict_class(&findings);
    let colour = match class {
        "up" => "2f9e5b",
        "off" => "7a8699",
        "warn" => "d89614",
        _ => "cf3a3a",
    };
    let style = view.link(STYLE_PATH);
    // Title and icon show the state in the browser's tab.
    let _ = write!(
        out,
        "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <title>{up} of {all} up \u{b7} Tocsin balancer</title>\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <link rel=\"stylesheet\" href=\"{style}\">\
         <link rel=\"icon\" href=\"data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' \
         viewBox='0 0 16 16'%3E%3Ccircle cx='8' cy='8' r='7' fill='%23{colour}'/%3E%3C/svg%3E\"></head><body>",
    );
    header(&mut out, forms, observation, host);

    out.push_str("<main>");
    result.into_iter().for_each(|code| forms.result(&mut out, code));
    if observation.backends.iter().any(ObservedBackend::may_have_nodes) {
        let observed = observation.backends.iter().flat_map(|backend| &backend.servers);
        let last_seen = Vec::from_iter(observed.flat_map(|server| &server.last_member));

        out.push_str("<div class=\"answers\">");
        for (class, text) in answers(&report, &last_seen, lb.now()) {
            let _ = write!(out, "<p class=\"{class}\">{text}</p>");
        }
        out.push_str("</div>");
    }

    let _ = write!(
        out,
        "<p class=\"verdict {class}\" role=\"status\">{}</p><p class=\"servers {}\">{}</p>",
        headline(&findings),
        servers.class,
        escape(&servers.text)
    );
    forms.section(&mut out, &backends);
    health::findings(&mut out, &findings);
    let minutes = view.minutes.unwrap_or_else(|| overview::default_range(now_ms));
    navigation(&mut out, view, minutes);
    for row in rows.iter().filter(|r| r.kind == RowKind::Backend) {
        if let Some(found) = backends.iter().find(|b| b.id == row.proxy)
            && let Some(observed) =
                observation.backends.iter().find(|b| b.name == found.options.name)
        {
            backend(&mut out, forms, (found, observed), row, rows, minutes);
        }
    }
    table::write(&mut out, rows);
    events(&mut out, lb);
    out.push_str("</main>");
    footer(&mut out, lb, view, rows);
    out.push_str("</body></html>\n");
    out
}

fn header(out: &mut String, forms: &Forms<'_>, observation: &Observation, host: &str) {
    let version = env!("CARGO_PKG_VERSION");
    let _ =
        write!(out, "<header><h1>{LOGO}Tocsin balancer <span class=\"dim\">{version}</span></h1>");

    let clusters = Vec::from_iter(observation.backends.iter().filter(|one| one.may_have_nodes()));
    for backend in &clusters {
        let Some(url) = web_ui::url(forms, backend, host) else { continue };
        let suffix =
            if clusters.len() > 1 { format!(" of {}", backend.name) } else { String::new() };
        let _ = write!(out, "<a href=\"{}\">Web UI{}</a>", escape(&url), escape(&suffix));
    }

    // The style sheet counts the seconds since the page was loaded.
    let now = forms.lb.now();
    let _ = write!(
        out,
        "<p class=\"age dim\">As of <time datetime=\"{now:.0}\">{}</time></p></header>",
        now.strftime("%F %T UTC"),
    );
}

fn footer(out: &mut String, lb: &Balancer, view: &View<'_>, rows: &[Row]) {
    let fields = info_fields(lb);
    let fact = |name: &str| fields.iter().find(|f| f.name == name).map_or("", |f| f.value.as_str());
    let count = |name: &str, noun: &str| counted(fact(name).parse().unwrap_or(0), noun);
    let uri = escape(&view.page());
    let metrics = view.link("/metrics");
    let _ = write!(
        out,
        "<footer><p class=\"dim\">Statistics report for pid {}, up {}, {}, {} of {} connections, {} per second</p>\
         <p class=\"dim\">{} and {} bytes to clients per second, {} % idle, {}, at most {} open files</p>\
         <ul class=\"links\"><li><a href=\"{uri};csv;norefresh\">CSV</a></li>\
         <li><a href=\"{uri};json\">JSON</a></li><li><a href=\"{uri};json-schema\">JSON schema</a></li>\
         <li><a href=\"{metrics}\">Metrics</a></li></ul></footer>",
        std::process::id(),
        spoken(lb.clock.now_ms() / 1000),
        counted(lb.threads.count as u64, "thread"),
        lb.clients(),
        lb.topology.load().config.global.maxconn,
        counted(requests_per_second(rows), "request"),
        count("ConnRate", "new connection"),
        grouped(fact("BytesOutRate")),
        fact("Idle_pct"),
        count("Tasks", "task"),
        grouped(fact("Ulimit-n")),
    );
}

fn requests_per_second(rows: &[Row]) -> u64 {
    rows.iter()
        .filter(|r| r.kind == RowKind::Frontend && r.get("pxname") != "stats")
        .map(|r| r.number("req_rate"))
        .sum()
}

fn navigation(out: &mut String, view: &View<'_>, shown_minutes: usize) {
    out.push_str(
        "<nav aria-label=\"Views\"><div class=\"ranges\" role=\"group\" aria-label=\"Time shown\">",
    );
    for minutes in overview::RANGES {
        let current = if minutes == shown_minutes { " aria-current=\"true\"" } else { "" };
        let address = escape(&view.with(|v| v.minutes = Some(minutes)).address());
        let _ = write!(out, "<a href=\"{address}\"{current}>{minutes} min</a>");
    }
    out.push_str("</div><ul class=\"links\">");
    let mut link = |to: View<'_>, text: &str| {
        let _ = write!(out, "<li><a href=\"{}\">{text}</a></li>", escape(&to.address()));
    };
    link(view.clone(), "Refresh now");
    if view.refreshes() {
        link(view.with(|v| v.is_paused = true), "Do not refresh");
    } else if !view.options.refresh.is_zero() {
        link(view.with(|v| (v.is_paused, v.has_form) = (false, false)), "Refresh automatically");
    }
    if view.hides_down {
        link(view.with(|v| v.hides_down = false), "Show nodes that are down");
    }
    if !view.scope.is_empty() {
        link(view.with(|v| v.scope.clear()), "Show all names");
    }
    out.push_str("</ul>");
    if !view.refreshes() {
        let _ = write!(
            out,
            "<form class=\"fields\" method=\"get\" action=\"{}\"><label>Name contains \
             <input name=\"scope\" value=\"{}\" size=\"12\"></label><button>Show</button></form>",
            escape(&view.page()),
            escape(&view.scope),
        );
    }
    out.push_str("</nav>");
}

fn backend(
    out: &mut String,
    forms: &Forms<'_>,
    (backend, observed): (&Backend, &ObservedBackend),
    total: &Row,
    rows: &[Row],
    minutes: usize,
) {
    let _ = write!(out, "<h2>{}</h2>", escape(&backend.options.name));
    let servers: Vec<_> = backend.servers.iter().map(|s| Condition::of(&s.snapshot(0))).collect();
    health::counts(out, forms, observed, &servers);

    out.push_str("<ul class=\"cards\">");
    for row in servers_of(rows, total) {
        if let Some(server) = backend.servers.iter().find(|s| s.id == row.server) {
            let title = health::card_title(server, observed, forms.view.options.legends);
            card(out, forms, (backend, total), (server, row), &title, minutes);
        }
    }
    out.push_str("</ul>");
    overview::charts(out, &backend.history.series(), minutes, "charts wide");
    let parts = STATUS_CLASSES.map(|class| (class, total.number(&format!("hrsp_{class}"))));
    out.push_str(&chart::bar("Answers", &parts));
}

fn card(
    out: &mut String,
    forms: &Forms<'_>,
    (backend, total): (&Backend, &Row),
    (server, row): (&Server, &Row),
    title: &str,
    minutes: usize,
) {
    let now = server.snapshot(forms.lb.clock.now_ms());
    let condition = Condition::of(&now);
    let (class, mark) = condition.style();
    let since = match condition.is_timed() {
        true => format!(" <span class=\"dim\">for {}</span>", spoken(now.since_change_s)),
        false => String::new(),
    };
    let _ = write!(
        out,
        "<li class=\"card {class}\"><div class=\"title\"><h3>{title}</h3><p class=\"state {class}\">\
         <span aria-hidden=\"true\">{mark}</span> {}{since}</p></div>",
        condition.words(),
    );
    forms.buttons(out, backend, server.name(), now.admin);
    let (check, why) = match now.last_check() {
        Some(_) => {
            let code = now.result.http.map(|code| format!("/{code}")).unwrap_or_default();
            let (status, ms) = (now.result.status.code(), now.result.duration_ms);
            (format!("{status}{code} in {ms} ms"), now.result.info.clone())
        }
        None if server.wants_checks() => ("none yet".to_owned(), String::new()),
        None => ("not checked".to_owned(), String::new()),
    };
    // What a node said before it stopped answering is no longer true.
    let cluster = now.cluster.filter(|_| now.last_check() == Some(true)).map(|cluster| {
        let ready = if cluster.ready { "ready" } else { "not ready" };
        format!("{} of {} live, {ready}", cluster.live, cluster.known)
    });
    let share = row.number("lbtot") * 100 / total.number("lbtot").max(1);
    let facts = [
        ("Address", row.get("addr").to_owned()),
        ("Last check", check),
        ("Why", why),
        ("Cluster", cluster.unwrap_or_default()),
        ("Failed checks", row.get("chkfail").to_owned()),
        ("Requests", format!("{} ({share} %)", grouped(row.get("stot")))),
        ("In progress", row.get("scur").to_owned()),
        ("Weight", row.get("weight").to_owned()),
    ];
    out.push_str("<dl>");
    for (name, value) in facts.iter().filter(|(_, v)| !v.is_empty()) {
        let _ = write!(out, "<dt>{name}</dt><dd>{}</dd>", escape(value));
    }
    out.push_str("</dl>");
    overview::charts(out, &server.history.series(), minutes, "charts");
    out.push_str("</li>");
}

fn events(out: &mut String, lb: &Balancer) {
    let events = lb.events();
    if events.is_empty() {
        return;
    }
    out.push_str("<h2>Events</h2><ol class=\"events\">");
    for event in events.iter().take(EVENTS_SHOWN) {
        let _ = write!(
            out,
            "<li><time datetime=\"{}\">{}</time> <span class=\"dim\">{}</span> {}</li>",
            event.at,
            event.at.strftime("%Y-%m-%d %H:%M:%S UTC"),
            escape(&event.who),
            escape(&event.text),
        );
    }
    out.push_str("</ol>");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::StatsOptions;
    use crate::operate::page::request::StatsRequest;

    #[test]
    fn hostile_names_do_not_become_markup() {
        assert_eq!(
            escape("<a href='x' y=\"z\">&"),
            "&lt;a href=&#39;x&#39; y=&quot;z&quot;&gt;&amp;"
        );
        let options = StatsOptions::default();
        let request = StatsRequest::parse(&options, "GET", "/stats;norefresh?scope=\"><script>");
        let mut nav = String::new();
        navigation(&mut nav, &View::of(&options, &request), 60);
        assert!(!nav.contains("<script>"), "{nav}");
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
