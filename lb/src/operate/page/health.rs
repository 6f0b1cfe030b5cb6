//! The parts of the stats page that come from the health report: findings, counts of alerts,
//! and the nodes' names.

use std::fmt::Write;

use tocsin_service::health::{Finding, Flow, Severity, arrivals};

use super::form::{Forms, Rights};
use super::format::grouped;
use super::overview;
use super::summary::Condition;
use crate::backend::Server;
use crate::findings::{ObservedBackend, flow, members};
use crate::text::escape;

/// The CSS class of the verdict.
pub(super) fn verdict_class(findings: &[Finding]) -> &'static str {
    let worst = findings.iter().map(|finding| finding.severity).min();
    worst.filter(|severity| *severity != Severity::Note).map_or("up", class)
}

fn class(severity: Severity) -> &'static str {
    match severity {
        Severity::Error => "down",
        Severity::Warning => "warn",
        Severity::Unknown | Severity::Note => "off",
    }
}

pub(super) fn findings(out: &mut String, findings: &[Finding]) {
    if findings.is_empty() {
        return;
    }

    out.push_str("<ul class=\"findings\" aria-label=\"Findings\">");
    for finding in findings {
        let since = finding.since.as_ref().map(|since| format!(", since {since}"));
        let source = format!("observed by {}{}", finding.observers(), since.unwrap_or_default());
        let _ = write!(
            out,
            "<li><span class=\"severity {}\">{}</span><div><p><strong>{}</strong> {}</p>\
             <p><span class=\"dim\">Remedy:</span> {}</p>\
             <p class=\"dim source\"><code>{}</code>, {}</p></div></li>",
            class(finding.severity),
            finding.severity.as_str(),
            escape(&finding.summary),
            with_code(&finding.cause),
            with_code(&finding.remedy),
            escape(&finding.code),
            escape(&source),
        );
    }
    out.push_str("</ul>");
}

/// Escapes a text, and marks what stands between backticks as code.
fn with_code(text: &str) -> String {
    let parts = text.split('`').map(escape).enumerate();
    parts
        .map(|(at, part)| if at % 2 == 1 { format!("<code>{part}</code>") } else { part })
        .collect()
}

/// The last arrival of alerts, and how many servers are up and alerts firing, pending and failing.
pub(super) fn counts(
    out: &mut String,
    forms: &Forms<'_>,
    backend: &ObservedBackend,
    servers: &[Condition],
) {
    let has_nodes = backend.may_have_nodes();
    let reports = Vec::from_iter(backend.reports());
    if has_nodes && let Some(text) = arrivals::sentence(&members(&reports), forms.lb.now()) {
        let _ = write!(out, "<p>{}</p>", escape(&text));
    }

    out.push_str("<dl class=\"tiles counts\">");
    overview::servers_tile(out, servers);
    if has_nodes {
        alert_tiles(out, flow(&reports));
    }
    out.push_str("</dl>");

    if has_nodes && backend.is_hidden {
        sign_in_link(out, forms);
    }
}

fn alert_tiles(out: &mut String, flow: Option<Flow>) {
    let muted = grouped(&flow.unwrap_or_default().muted.to_string());
    let failing = flow.map(|flow| flow.failing);
    let failing_class = if failing == Some(0) { "up" } else { "down" };

    tile(out, "Firing", flow.map(|flow| flow.firing), "off", &format!("{muted} of them muted"));
    tile(out, "Pending", flow.map(|flow| flow.pending), "off", "alerts about to be notified");
    tile(out, "Failing", failing, failing_class, "alerts held up by a receiver");
}

fn tile(out: &mut String, title: &str, count: Option<u64>, class: &str, note: &str) {
    match count {
        Some(count) => overview::tile(out, class, title, &grouped(&count.to_string()), note),
        None => overview::tile(out, "off", title, "unknown", "no report"),
    }
}

fn sign_in_link(out: &mut String, forms: &Forms<'_>) {
    let address = match (forms.rights, &forms.view.options.users) {
        (Rights::SignIn, _) => forms.view.with(|view| view.has_form = true).address(),
        (_, Some(_)) => forms.view.address_with(";login", Vec::new()),
        (_, None) => {
            return out
                .push_str("<p>To enable sign-in, set stats.admin.mode to token or basic.</p>");
        }
    };
    let _ = write!(out, "<p><a href=\"{}\">Sign in to see the details</a></p>", escape(&address));
}

/// The node's name as a link to its web UI, and the server's name where that differs.
pub(super) fn card_title(
    server: &Server,
    backend: &ObservedBackend,
    shows_addresses: bool,
) -> String {
    let observed = backend.servers.iter().find(|one| one.name == server.name());
    let name = backend.node_name(server.name());
    let alias = server.name();

    let mut title = escape(name);
    if shows_addresses && observed.is_some_and(|one| one.may_be_node()) {
        let scheme = if server.options.tls.is_some() { "https" } else { "http" };
        let url = format!("{scheme}://{}{}", server.target().text, server.check.beside("/"));
        title = format!("<a href=\"{}\">{title}</a>", escape(&url));
    }
    if alias != name {
        let _ = write!(title, " <span class=\"dim\">{}</span>", escape(alias));
    }
    title
}

#[cfg(test)]
mod tests {
    use tocsin_service::health::Code;

    use super::*;

    #[test]
    fn the_texts_of_a_node_do_not_become_markup() {
        let finding = Finding::new(Code::PeerDown, "<x>", "<x>", "<x>", "<x>`<x>").by("<x>");
        let mut html = String::new();
        findings(
            &mut html,
            &[Finding { code: "<x>".into(), since: Some("<x>".into()), ..finding }],
        );

        assert!(html.contains("<code>&lt;x&gt;</code>") && !html.contains("<x>"), "{html}");
    }
}
