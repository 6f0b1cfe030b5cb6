//! `/history`: outages, the latest event of each alert, and delivery attempts.

use std::collections::HashSet;
use std::sync::Arc;

use askama::Template;
use http::{Response, StatusCode};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use tocsin_core::outages::Period;
use tocsin_service::web::Body;

use crate::api::period_of;
use crate::app::{App, HttpRequest};
use crate::ui::parts::attempts::{ShownAttempt, attempts, lanes};
use crate::ui::parts::chart::Chart;
use crate::ui::parts::frame::{Frame, error, page as answer};
use crate::ui::parts::link;
use crate::ui::parts::outages::{Folding, ListOptions, OutageList};
use crate::ui::parts::params::AlertsParams;
use crate::ui::parts::timeline::{LastEvent, last_events};

const ATTEMPTS_MAX: usize = 200;
const ALERTS_MAX: usize = 50;
const PERIODS: [(&str, &str); 3] = [("night", "last night"), ("24h", "24 hours"), ("7d", "7 days")];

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
    mistake: String,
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
    let params = AlertsParams::read(query, app.engine.matcher_mode());
    let mut page = HistoryPage::new(app, request, &params);

    let has_next = match page.tab {
        Tab::Outages => {
            let (period, zone) = match period_of(query, page.period, request.now) {
                Ok(read) => read,
                Err(text) => {
                    return error(app, request, StatusCode::BAD_REQUEST, "No such period", &text);
                }
            };
            page.add_outages(app, request, params, period, &zone).await
        }
        Tab::Alerts => page.add_alerts(app, &params, request.now),
        Tab::Notifications => page.add_attempts(app, &params, request.now),
    };

    let names = ["view", "filter", "receiver", "result", "period", "from", "to", "zone", "fold"];
    let turned = |page: usize| address(request, &names, ("page", &page.to_string()));
    page.previous = page.page.checked_sub(1).map(turned).unwrap_or_default();
    page.next = if has_next { turned(page.page + 1) } else { String::new() };
    answer(request, &page)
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
            text: params.words.join(" "),
            is_filtered: is_searched || !params.receiver.is_empty() || !result.is_empty(),
            mistake: params.mistake(),
            receiver: query.last("receiver"),
            receivers: receivers.iter().map(|receiver| receiver.name.to_string()).collect(),
            result,
            period,
            zone: query.last("zone"),
            from: String::new(),
            to: String::new(),
            page: params.page,
            previous: String::new(),
            next: String::new(),
            folding: match query.last("fold") {
                "no" => Folding::Off,
                "background" => Folding::OnlyBackground,
                _ => Folding::On,
            },
            background: address(
                request,
                &["filter", "receiver", "period", "from", "to", "zone"],
                ("fold", "background"),
            ),
            list: OutageList::default(),
            last_events: Vec::new(),
            chart: Chart::default(),
            attempts: Vec::new(),
        }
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

        let receiver = self.receiver.to_owned();
        let list = app.search(move |engine| {
            let found = engine.outages(period, &params.matchers, &receiver, |labels, summary| {
                params.holds_words(labels, std::iter::once(("", summary)))
            });
            OutageList::new(engine, &found, &options)
        });

        self.list = list.await.unwrap_or_default();
        self.list.has_next
    }

    fn add_alerts(&mut self, app: &App, params: &AlertsParams, now: Timestamp) -> bool {
        let first = self.page * ALERTS_MAX;
        self.last_events =
            last_events(app, now, first..first + ALERTS_MAX + 1, |labels, target| {
                (self.receiver.is_empty() || target == self.receiver) && params.passes(labels)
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
                app.engine.find_timelines(ATTEMPTS_MAX, |labels, _| params.passes(labels));
            let timelines = timelines.iter().filter_map(|key| app.engine.timelines().get(key));
            of_alerts.extend(timelines.map(|timeline| timeline.group_key));
        }

        let first = self.page * ATTEMPTS_MAX;
        let all = attempts(app, now, (self.result, first + ATTEMPTS_MAX + 1), |parts| {
            (self.receiver.is_empty() || parts.receiver == self.receiver)
                && (params.passes(&parts.labels) || of_alerts.contains(parts.group_key))
        });

        let has_next = all.len() > first + ATTEMPTS_MAX;
        self.attempts = all.into_iter().skip(first).take(ATTEMPTS_MAX).collect();
        self.chart = Chart::draw("Notifications", lanes(&self.attempts), now);
        has_next
    }
}
