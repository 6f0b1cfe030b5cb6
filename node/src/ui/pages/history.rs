//! `/history`: outages, the latest event of each alert, and delivery attempts.

use std::collections::HashSet;
use std::iter::once;
use std::sync::Arc;

use askama::Template;
use http::{Response, StatusCode};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use tocsin_core::outages::Period;
use tocsin_service::web::Body;

use crate::api::ApiError;
use crate::api::outages::{Format, export, period_of};
use crate::app::{App, HttpRequest};
use crate::engine::{FoundOutages, Handle, TimelineCandidate};
use crate::ui::parts::attempts::{ShownAttempt, attempts, fallback_name, lanes};
use crate::ui::parts::chart::Chart;
use crate::ui::parts::frame::{Frame, page_with};
use crate::ui::parts::link;
use crate::ui::parts::outages::{Folding, ListOptions, OutageList};
use crate::ui::parts::params::AlertsParams;
use crate::ui::parts::timeline::{LastEvent, last_events};

const ATTEMPTS_MAX: usize = 200;
const ALERTS_MAX: usize = 50;
const PERIODS: [(&str, &str); 3] = [("night", "last night"), ("24h", "24 hours"), ("7d", "7 days")];

/// The parameters that select outages.
const SELECTION: [&str; 6] = ["filter", "receiver", "period", "from", "to", "zone"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Tab {
    Outages,
    Alerts,
    Notifications,
}

impl Tab {
    const ALL: [Self; 3] = [Self::Outages, Self::Alerts, Self::Notifications];

    fn word(self) -> &'static str {
        match self {
            Self::Outages => "outages",
            Self::Alerts => "alerts",
            Self::Notifications => "notifications",
        }
    }
}

#[derive(Template)]
#[template(path = "history.html", whitespace = "minimize")]
struct HistoryPage<'a> {
    f: Frame,
    tab: Tab,
    /// Name, link, and whether it is shown.
    tabs: [(&'static str, String, bool); 3],
    filter: String,
    /// Words that a label must contain, typed into the same field.
    text: String,
    is_filtered: bool,
    filter_problem: String,
    /// Why the period cannot be read; empty if it can.
    wrong_period: String,
    /// The text of each option in effect, and the link without that option.
    chosen: Vec<(String, String)>,
    /// The links to the outages as CSV and as JSON.
    exports: [String; 2],
    receiver: &'a str,
    receivers: Vec<String>,
    result: &'a str,
    period: &'a str,
    zone: &'a str,
    from: String,
    to: String,
    page: usize,
    previous: String,
    next: String,
    folding: Folding,
    /// Link to the background outages.
    background: String,
    list: OutageList,
    last_events: Vec<LastEvent>,
    chart: Chart,
    attempts: Vec<ShownAttempt>,
}

pub(crate) async fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let query = request.query;
    let params = AlertsParams::read(query, app.engine.matcher_mode()).without_owner();
    let mut page = HistoryPage::new(app, request, &params);

    let mut status = StatusCode::OK;

    let has_next = match page.tab {
        Tab::Outages => match period_of(query, page.period, request.now) {
            Ok((period, zone)) => {
                if let Some(export) = page.export(app, request, &params, period).await {
                    return export.unwrap_or_else(ApiError::response);
                }
                page.add_outages(app, request, params, period, &zone).await
            }
            Err(text) => {
                page.wrong_period = text;
                status = StatusCode::BAD_REQUEST;
                false
            }
        },
        Tab::Alerts => page.add_alerts(app, &params, request.now),
        Tab::Notifications => page.add_attempts(app, &params, request.now),
    };

    let names = ["view", "filter", "receiver", "result", "period", "from", "to", "zone", "fold"];
    let turned = |page: usize| address(request, &names, ("page", &page.to_string()));
    page.previous = page.page.checked_sub(1).map_or_default(turned);
    page.next = if has_next { turned(page.page + 1) } else { String::new() };
    page_with(request, status, &page)
}

/// As for outages, a word is found in the labels or in the summary.
fn is_found(params: &AlertsParams, alert: &TimelineCandidate<'_>) -> bool {
    let labels = &alert.labels;
    let is_in_summary = || params.holds_words(labels.iter(), once(("", &*alert.summary())));

    params.matchers.iter().all(|matcher| matcher.filters(labels))
        && (params.holds_group(labels) || is_in_summary())
}

/// The options in effect, which are folded away, each with a link to the page without it.
fn chosen(request: &HttpRequest<'_>, tab: Tab) -> Vec<(String, String)> {
    let options: &[&str] = match tab {
        Tab::Outages => &["receiver", "period", "from", "to"],
        Tab::Alerts => &["receiver"],
        Tab::Notifications => &["receiver", "result"],
    };

    let chip = |name: &&str| {
        let value = Some(request.query.last(name)).filter(|value| !value.is_empty())?;
        let others = options.iter().filter(|other| *other != name).copied();
        let kept = Vec::from_iter(others.chain(["filter", "zone"]));

        let without = address(request, &kept, ("view", tab.word()));
        Some((format!("{name}: {value}"), without))
    };
    options.iter().filter_map(chip).collect()
}

/// This page with some of its parameters and a further one.
fn address(request: &HttpRequest<'_>, kept: &[&str], added: (&str, &str)) -> String {
    let pairs =
        kept.iter().flat_map(|name| request.query.all(name).map(move |value| (*name, value)));
    format!("history{}", link::query(pairs.filter(|(_, value)| !value.is_empty()).chain([added])))
}

impl<'a> HistoryPage<'a> {
    fn new(app: &App, request: &'a HttpRequest<'_>, params: &AlertsParams) -> Self {
        let query = request.query;
        let result = query.last("result");
        let named = Tab::ALL.into_iter().find(|tab| tab.word() == query.last("view"));
        let tab =
            named.unwrap_or(if result.is_empty() { Tab::Outages } else { Tab::Notifications });

        let is_searched = !params.matchers.is_empty() || !params.words.is_empty();
        let period = match query.last("period") {
            "" if is_searched => "7d",
            "" => "24h",
            period => period,
        };

        let link = |one: Tab| address(request, &["filter", "receiver"], ("view", one.word()));
        let receivers = &app.engine.config().receivers;
        Self {
            f: Frame::new(app, request, "history", "alerts silences log"),
            tab,
            tabs: Tab::ALL.map(|one| (one.word(), link(one), one == tab)),
            filter: params.filter(),
            text: params.text(),
            is_filtered: is_searched || !params.receiver.is_empty() || !result.is_empty(),
            filter_problem: params.problem(),
            wrong_period: String::new(),
            chosen: chosen(request, tab),
            exports: ["csv", "json"].map(|name| address(request, &SELECTION, ("format", name))),
            receiver: query.last("receiver"),
            receivers: receivers.iter().map(|receiver| receiver.name.to_string()).collect(),
            result,
            period,
            zone: query.last("zone"),
            from: query.last("from").to_owned(),
            to: query.last("to").to_owned(),
            page: params.page,
            previous: String::new(),
            next: String::new(),
            folding: match query.last("fold") {
                "no" => Folding::Off,
                "background" => Folding::OnlyBackground,
                _ => Folding::On,
            },
            background: address(request, &SELECTION, ("fold", "background")),
            list: OutageList::default(),
            last_events: Vec::new(),
            chart: Chart::default(),
            attempts: Vec::new(),
        }
    }

    /// The search for the page's outages, which runs on another thread.
    fn search(
        &self,
        params: AlertsParams,
        period: Period,
    ) -> impl FnOnce(&Handle) -> FoundOutages + use<> {
        let receiver = self.receiver.to_owned();

        move |engine| {
            engine.outages(period, &params.matchers, &receiver, |labels, summary| {
                params.holds_words(labels, once(("", summary)))
            })
        }
    }

    /// All outages of the page in the requested format; `None` if the request is for the page.
    async fn export(
        &self,
        app: &App,
        request: &HttpRequest<'_>,
        params: &AlertsParams,
        period: Period,
    ) -> Option<Result<Response<Body>, ApiError>> {
        let find = self.search(params.clone(), period);

        Some(match Format::read(request.query).transpose()? {
            Ok(format) => export(app, format.for_people(), period, (0, usize::MAX), find).await,
            Err(error) => Err(error),
        })
    }

    /// Each of these methods returns whether there is a further page.
    async fn add_outages(
        &mut self,
        app: &App,
        request: &HttpRequest<'_>,
        params: AlertsParams,
        period: Period,
        zone: &TimeZone,
    ) -> bool {
        let query = request.query;
        let field = |name: &str, at| match query.last(name) {
            "" => String::new(),
            _ => zone.to_datetime(at).strftime("%Y-%m-%dT%H:%M").to_string(),
        };
        self.from = field("from", period.from);
        self.to = field("to", period.to);

        let kept = ["filter", "receiver", "zone"].into_iter();
        let kept = kept.flat_map(|name| query.all(name).map(move |value| (name, value.to_owned())));
        let options = ListOptions {
            period,
            now: request.now,
            page: self.page,
            folding: self.folding,
            filters: kept.filter(|(_, value)| !value.is_empty()).collect(),
        };

        let find = self.search(params, period);
        let list = app.search(move |engine| OutageList::new(engine, &find(engine), &options));

        self.list = list.await.unwrap_or_default();
        self.list.has_next
    }

    fn add_alerts(&mut self, app: &App, params: &AlertsParams, now: Timestamp) -> bool {
        let first = self.page * ALERTS_MAX;
        self.last_events = last_events(app, now, first..first + ALERTS_MAX + 1, |alert| {
            alert.concerns(self.receiver) && is_found(params, alert)
        });

        let has_next = self.last_events.len() > ALERTS_MAX;
        self.last_events.truncate(ALERTS_MAX);
        has_next
    }

    fn add_attempts(&mut self, app: &App, params: &AlertsParams, now: Timestamp) -> bool {
        // A host is seldom among the labels of a group.
        let mut of_alerts = HashSet::new();
        if !params.matchers.is_empty() || !params.words.is_empty() {
            let timelines =
                app.engine.find_timelines(ATTEMPTS_MAX, |alert| is_found(params, alert));
            let timelines = timelines.iter().filter_map(|key| app.engine.timelines().get(key));
            of_alerts.extend(timelines.map(|timeline| timeline.group_key));
        }

        let first = self.page * ATTEMPTS_MAX;
        let all = attempts(app, now, (self.result, first + ATTEMPTS_MAX + 1), |parts| {
            let is_fallback = || fallback_name(app, parts).as_deref() == Some(self.receiver);

            (self.receiver.is_empty() || parts.receiver == self.receiver || is_fallback())
                && (params.passes(&parts.labels) || of_alerts.contains(parts.group_key))
        });

        let has_next = all.len() > first + ATTEMPTS_MAX;
        self.attempts = all.into_iter().skip(first).take(ATTEMPTS_MAX).collect();
        self.chart = Chart::draw("Notifications", lanes(&self.attempts), now);
        has_next
    }
}
