//! `/report`: the noisiest alerts of the last week.

use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use http::Response;
use tocsin_core::label::Labels;
use tocsin_core::matcher::Matcher;
use tocsin_core::report::ReportRow;
use tocsin_service::web::Body;

use crate::api::export_report;
use crate::api::outages::Format;
use crate::app::{App, HttpRequest};
use crate::engine::Ranking;
use crate::ui::parts::frame::{Frame, page as answer};
use crate::ui::parts::link;
use crate::ui::parts::params::AlertsParams;
use crate::ui::parts::when::span;

const ROWS_MAX: usize = 100;

#[derive(Template)]
#[template(path = "report.html", whitespace = "minimize")]
struct ReportPage<'a> {
    f: Frame,
    filter: String,
    /// The matchers, if the field has words.
    matchers: String,
    filter_problem: String,
    by: String,
    receiver: &'a str,
    receivers: Vec<String>,
    /// Each after the link to its history.
    rows: Vec<(String, ReportRow)>,
    more: usize,
    csv: String,
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let params = AlertsParams::read(request.query, app.engine.matcher_mode()).without_owner();

    let receiver = request.query.last("receiver");
    let passes = |labels: &Labels| params.passes(labels);
    let mut ranked =
        app.engine.report(request.query.last("by"), receiver, Ranking::Messages, passes);
    if request.query.last("format") == "csv" {
        return export_report(ranked, Format::Spreadsheet, usize::MAX);
    }

    let by = ranked.report().by().join(", ");
    let shown = Vec::from_iter((0..ROWS_MAX).filter_map(|rank| ranked.take(rank)));

    let filters: Vec<String> = params.matchers.iter().map(ToString::to_string).collect();
    let (filter, text) = (params.filter(), params.text());
    let selection = [("filter", &*filter), ("filter", &text), ("receiver", receiver)];
    let csv = [("format", "csv"), ("by", &by)].into_iter().chain(selection);
    let csv = csv.filter(|(_, value)| !value.is_empty());
    let history = |row: &ReportRow| {
        let own = row.labels.iter().map(|(name, value)| Matcher::equal(name, value).to_string());
        let filters: Vec<String> = own.chain(filters.iter().cloned()).collect();
        let filter = filters.join(",");
        let pairs = [("filter", &*filter), ("filter", &text), ("receiver", receiver)].into_iter();
        format!("history{}", link::query(pairs.filter(|(_, value)| !value.is_empty())))
    };

    let receivers = &app.engine.config().receivers;
    answer(
        request,
        &ReportPage {
            f: Frame::new(app, request, "report", "cluster"),
            filter: if text.is_empty() { filter.clone() } else { text.clone() },
            matchers: if text.is_empty() { String::new() } else { filter.clone() },
            filter_problem: params.problem(),
            csv: format!("report{}", link::query(csv)),
            rows: shown.into_iter().map(|row| (history(&row), row)).collect(),
            more: ranked.count().saturating_sub(ROWS_MAX),
            by: by.clone(),
            receiver,
            receivers: receivers.iter().map(|one| one.name.to_string()).collect(),
        },
    )
}

fn median(time: Option<Duration>) -> String {
    time.map_or_else(|| "–".to_owned(), span)
}
