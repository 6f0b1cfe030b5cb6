//! The health report for a terminal: nodes, findings, and the verdict last.

use tocsin_service::clock::{Clock as _, SystemClock};
use tocsin_service::health::{Finding, Flow, Member, arrivals, headline};

use super::fetch::Diagnosis;
use crate::amtool::table::{Style, Table};

/// The width if the output is no terminal.
const WIDTH: usize = 100;

pub(super) fn render(Diagnosis { source, report }: &Diagnosis) -> String {
    let mut paragraphs = Vec::new();
    let terminal = terminal_width();
    let width = terminal.unwrap_or(WIDTH);

    if let Some(node) = report.reporter() {
        paragraphs.push(format!("Report of node {} at {source}\n", node.display_name));
    } else if report.balancer.is_some() {
        paragraphs.push(format!("Report of the balancer at {source}\n"));
    }
    if !report.members.is_empty() {
        paragraphs.push(members(&report.members));
    }
    if let Some(Flow { firing, muted, pending, failing }) = report.flow {
        paragraphs.push(format!(
            "Alerts: {firing} firing ({muted} muted), {pending} pending, {failing} failing\n"
        ));
    }
    if let Some(text) = arrivals::sentence(&report.members, SystemClock.now()) {
        // A line break in a node's name must not start a line that poses as a verdict.
        let text = text.replace(char::is_control, " ");
        let (first, rest) = text.split_once(' ').unwrap_or((&text, ""));
        paragraphs.push(wrap(first, rest, terminal.unwrap_or(usize::MAX)));
    }

    paragraphs.extend(report.findings.iter().map(|one| finding(one, width)));
    paragraphs.push(headline(&report.findings) + "\n");
    paragraphs.join("\n")
}

fn members(members: &[Member]) -> String {
    let mut table = Table::new(&["Node", "State", "Address"]);
    table.end_head("Version");

    for member in members {
        let cells = [&member.display_name, &member.state, &member.address, &member.version];
        table.row(cells.map(|cell| (cell.clone(), Style::Plain)));
    }
    table.text(false)
}

fn terminal_width() -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok()?;

    Some(usize::from(size.ws_col)).filter(|columns| *columns > 0)
}

fn finding(finding: &Finding, width: usize) -> String {
    let wrap = |label: &str, text: &str| wrap(label, text, width);
    let severity = finding.severity.as_str().to_uppercase();
    let mut text = wrap(&format!("{severity} {}:", finding.code), &finding.summary);

    text += &wrap("  Cause:  ", &finding.cause);
    text += &wrap("  Remedy: ", &finding.remedy);
    text.extend(finding.since.iter().map(|since| wrap("  Since:  ", since)));
    text + &wrap("  Seen by:", &finding.observers())
}

/// Indents all lines after the first, so that a quoted error cannot pose as a verdict.
fn wrap(label: &str, text: &str, width: usize) -> String {
    let mut lines = String::new();
    let mut line = label.to_owned();

    for word in text.split_whitespace() {
        if line.len() > label.len() && line.len() + word.len() >= width {
            lines += &(line + "\n");
            line = " ".repeat(label.len());
        }
        line += &format!(" {word}");
    }
    lines + &line + "\n"
}
