//! `/routes`: the routing tree with its groups and alerts, and a form that shows where an alert with given labels would go.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use askama::Template;
use http::{Response, StatusCode};
use hyper::body::Incoming;
use jiff::Timestamp;
use tocsin_core::fallback::is_fallback;
use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matcher};
use tocsin_core::mute::{Intervals, out_of_hours};
use tocsin_core::route::{GroupBy, Route, RouteIndex, Routes};
use tocsin_go::regex::quote_meta;
use tocsin_service::duration::format_duration;
use tocsin_service::web::Body;

use crate::app::{App, HttpRequest, Query};
use crate::engine::{AlertQuery, Delivery, DeliveryState, Failing, GroupQuery, Target};
use crate::health::{Failures, cause};
use crate::ui::parts::frame::{Frame, error, page as answer};
use crate::ui::parts::marks::{ShownPhrase, prediction};
use crate::ui::parts::when::When;
use crate::ui::parts::{link, typed, words};

#[derive(Template)]
#[template(path = "routes.html", whitespace = "minimize")]
struct RoutesPage {
    f: Frame,
    /// The name and the file of each team.
    teams: Vec<(String, String)>,
    labels: String,
    mistake: String,
    tested: bool,
    /// The receivers that would be notified without a further condition.
    notified: Vec<String>,
    predictions: Vec<Prediction>,
    /// The address of this page with its labels.
    here: String,
    nodes: Vec<TreeItem>,
    receivers: Vec<ShownReceiver>,
    /// Whether test notifications are allowed.
    testable: bool,
    is_dry_run: bool,
    /// The receiver that was tested; `trials` has the result of each integration.
    tested_receiver: String,
    trials: Vec<(String, String)>,
}

impl RoutesPage {
    /// Another group's message may be why an integration fails, so a delivery stays possible.
    fn failing(&self) -> String {
        let failing = self.predictions.iter().filter(|one| one.is_failing);

        Vec::from_iter(failing.map(|one| &*one.name)).join(" and ")
    }
}

/// What would become of the tested alert on one route.
struct Prediction {
    route: u32,
    /// The receiver, with an integration if these differ.
    name: String,
    condition: ShownPhrase,
    is_failing: bool,
    /// The receiver's fallback, if an integration is failing.
    fallback: Option<Box<str>>,
}

/// The tree as a list: a route, its children, then `Close`.
enum TreeItem {
    Open(Box<ShownRoute>),
    Close,
}

struct ShownRoute {
    number: u32,
    matchers: Vec<String>,
    receiver: String,
    group_by: String,
    timings: String,
    mute: Vec<String>,
    active: Vec<String>,
    muted_now: bool,
    continues: bool,
    groups: usize,
    alerts: usize,
    to: String,
    /// `hit` for a route that takes the tested labels, `way` for its parents, else empty.
    mark: &'static str,
    /// An earlier sibling keeps the alerts that it matches from this route.
    gets_rest: bool,
}

struct ShownReceiver {
    name: String,
    integrations: String,
    used: bool,
    sent: u64,
    failed: u64,
    results: ShownResults,
    /// The fallback's name, and its results for this receiver.
    fallback: Option<(Box<str>, ShownResults)>,
    to: String,
}

/// The results of a receiver's own integrations, or of its fallback's.
#[derive(Clone, Copy, Default)]
struct LastResults<'a> {
    sent: Option<Timestamp>,
    failing: Option<&'a Failing>,
}

struct ShownResults {
    sent: Option<When>,
    /// Since when notifications fail, and why.
    trouble: Option<(When, String)>,
}

impl<'a> LastResults<'a> {
    /// The results of a receiver's own integrations, and those of its fallback's.
    fn read(app: &App, failures: &'a Failures, receiver: &str) -> [Self; 2] {
        let results = app.engine.last_results(receiver);

        [false, true].map(|is_fallback| {
            let wanted = results.iter().filter(|one| one.name.is_fallback == is_fallback);
            let sent = wanted.filter_map(|one| one.sent).max();

            let mut failures = failures.iter();
            let failing = failures
                .find(|(name, _)| name.receiver == receiver && name.is_fallback == is_fallback);
            Self { sent, failing: failing.map(|(_, failing)| failing) }
        })
    }

    fn joined(self, other: Self) -> Self {
        Self { sent: self.sent.max(other.sent), failing: self.failing.or(other.failing) }
    }

    fn shown(self, now: Timestamp) -> ShownResults {
        ShownResults {
            sent: self.sent.map(|at| When::distance(at, now)),
            trouble: self.failing.map(|one| (When::moment(one.since), cause(&one.why))),
        }
    }
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    show(app, request, String::new(), Vec::new())
}

/// Sends a test notification, if that is allowed, and shows the result.
pub(crate) async fn test(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Response<Body> {
    if !request.may_test_receivers(app) {
        let text = "They need a login (--web.config.file) or --web.enable-receiver-test.";
        return error(app, request, StatusCode::NOT_FOUND, "Test notifications are off", text);
    }
    let text = match super::silences::form(app, request, body).await {
        Ok(text) => text,
        Err(answer) => return answer,
    };
    let sent = Query::parse(&text);
    let receiver = sent.last("receiver");
    let trials = app.engine.test_receiver(request.actor, receiver).await.unwrap_or_default();
    let trials = trials.into_iter().map(|one| (one.name, one.error.unwrap_or_default()));
    show(app, request, receiver.to_owned(), trials.collect())
}

fn show(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    tested_receiver: String,
    trials: Vec<(String, String)>,
) -> Response<Body> {
    let f = Frame::new(app, request, "routes", "alerts silences log");
    let config = app.engine.config();
    let routes = &config.routes;
    let text = request.query.last("labels").trim().to_owned();
    let (labels, mistake) = match read_labels(app, &text) {
        Ok(labels) => (labels, String::new()),
        Err(mistake) => (None, mistake),
    };
    let hits = labels.as_ref().map_or_default(|labels| app.engine.predict(labels));
    let mut drawing = Drawing {
        routes,
        intervals: &config.intervals,
        now: request.now,
        counts: counts(app, routes),
        hits: hits.iter().map(|(route, _)| *route).collect(),
        nodes: Vec::new(),
    };
    drawing.draw(routes.root(), false);
    let nodes = drawing.nodes;
    answer(
        request,
        &RoutesPage {
            teams: Vec::from_iter(
                app.engine
                    .config()
                    .teams
                    .in_use
                    .iter()
                    .map(|one| (one.name.clone(), one.path.display().to_string())),
            ),
            testable: request.may_test_receivers(app) && f.is_admin(),
            is_dry_run: app.engine.options().notify_dry_run,
            tested_receiver,
            trials,
            f,
            tested: labels.is_some(),
            notified: notified(&hits),
            predictions: hits.iter().flat_map(|hit| predictions(app, hit, request.now)).collect(),
            here: format!(
                "routes{}",
                link::query([("labels", &*text)].into_iter().filter(|_| labels.is_some()))
            ),
            labels: text,
            mistake,
            nodes,
            receivers: receivers(app, request.now),
        },
    )
}

fn notified(hits: &[(RouteIndex, Vec<Delivery>)]) -> Vec<String> {
    let is_due = |one: &&Delivery| {
        matches!(one.state, DeliveryState::Waiting { until: Some(_) }) && !one.target.is_escalation
    };
    let due = hits.iter().flat_map(|(_, deliveries)| deliveries).filter(is_due);

    let mut named = HashSet::new();
    due.map(|one| one.target.receiver.to_string())
        .filter(|name| named.insert(name.clone()))
        .collect()
}

/// Integrations share a line unless some of them are failing.
fn predictions(
    app: &App,
    (route, deliveries): &(RouteIndex, Vec<Delivery>),
    now: Timestamp,
) -> Vec<Prediction> {
    let is_failing = |one: &Delivery| matches!(one.state, DeliveryState::Failing(_));
    let differ = deliveries.len() > 1 && deliveries.iter().any(is_failing);

    let line = |delivery: &Delivery| {
        let Target { receiver, integration, .. } = &*delivery.target;
        Prediction {
            route: route.0,
            name: if differ { format!("{receiver} ({integration})") } else { receiver.to_string() },
            condition: prediction(&app.engine, delivery, now),
            is_failing: is_failing(delivery),
            fallback: app.engine.fallback(receiver).filter(|_| is_failing(delivery)),
        }
    };
    deliveries.iter().take(if differ { usize::MAX } else { 1 }).map(line).collect()
}

/// Reads labels as `amtool config routes test` does, or as matchers with quotes, commas, braces.
fn read_labels(app: &App, text: &str) -> Result<Option<Labels>, String> {
    if text.is_empty() {
        return Ok(None);
    }

    let read = |text| typed::read(text, app.engine.matcher_mode());
    let lists = match words::split(text).map(read).collect() {
        Ok(words) if !text.contains(',') || text.contains('"') => words,
        _ => vec![read(text)?],
    };

    // The page would name a receiver for labels that nobody has meant.
    if let Some(hint) = lists.iter().find_map(|list| list.hint.clone()) {
        return Err(hint);
    }

    let parsed = Vec::from_iter(lists.into_iter().flat_map(|list| list.matchers.0));
    if let Some(other) = parsed.iter().find(|matcher| matcher.op() != MatchOp::Equal) {
        return Err(format!("{other}: an alert has labels, such as severity=\"critical\""));
    }

    let mut names = HashSet::new();
    if let Some(name) = parsed.iter().map(Matcher::name).find(|name| !names.insert(*name)) {
        return Err(format!("{name} is given twice, but an alert has one value for each label"));
    }
    Ok(Some(Labels::new(parsed.iter().map(|matcher| (matcher.name(), matcher.value())))))
}

/// Number of groups and alerts of each route; none while a reload replaces the routes.
fn counts(app: &App, routes: &Arc<Routes>) -> HashMap<RouteIndex, (usize, usize)> {
    let query = GroupQuery { alerts: AlertQuery::default(), muted: true };
    let mut counts: HashMap<RouteIndex, (usize, usize)> = HashMap::new();
    for group in app.engine.group_members(&query) {
        let mut firing = 0;
        app.engine.each_wanted(&query.alerts, &group.alerts, |_| firing += 1);
        if firing > 0 && Arc::ptr_eq(&group.route.routes, routes) {
            let count = counts.entry(group.route.index).or_default();
            *count = (count.0 + 1, count.1 + firing);
        }
    }
    counts
}

struct Drawing<'a> {
    routes: &'a Routes,
    intervals: &'a Intervals,
    now: Timestamp,
    counts: HashMap<RouteIndex, (usize, usize)>,
    hits: HashSet<RouteIndex>,
    nodes: Vec<TreeItem>,
}

impl Drawing<'_> {
    /// Appends a route and its children; returns whether one of them takes the tested labels.
    fn draw(&mut self, index: RouteIndex, gets_rest: bool) -> bool {
        let Some(route) = self.routes.get(index) else { return false };
        let at = self.nodes.len();
        let shown = self.shown(index, route, gets_rest);
        self.nodes.push(TreeItem::Open(Box::new(shown)));
        let mut passes = self.hits.contains(&index);
        let mut is_taken = false;
        for child in &route.children {
            passes |= self.draw(*child, is_taken);
            is_taken |= self.routes.get(*child).is_some_and(|child| !child.continues);
        }
        self.nodes.push(TreeItem::Close);
        if let Some(TreeItem::Open(shown)) = self.nodes.get_mut(at) {
            shown.mark = match (self.hits.contains(&index), passes) {
                (true, _) => "hit",
                (false, true) => "way",
                (false, false) => "",
            };
        }
        passes
    }

    fn shown(&self, index: RouteIndex, route: &Route, gets_rest: bool) -> ShownRoute {
        let (groups, alerts) = self.counts.get(&index).copied().unwrap_or_default();
        ShownRoute {
            number: index.0,
            matchers: route.matchers.iter().map(ToString::to_string).collect(),
            receiver: route.receiver.to_string(),
            group_by: match &route.group_by {
                GroupBy::All => "every label".to_owned(),
                GroupBy::Names(names) if names.is_empty() => "nothing: one group".to_owned(),
                GroupBy::Names(names) => names.join(", "),
            },
            timings: format!(
                "wait {}, then every {}, repeat {}",
                format_duration(route.group_wait),
                format_duration(route.group_interval),
                format_duration(route.repeat_interval)
            ),
            mute: route.mute.clone(),
            active: route.active.clone(),
            muted_now: out_of_hours(route, self.intervals, self.now).is_some(),
            continues: route.continues,
            groups,
            alerts,
            to: to_receiver(&route.receiver),
            mark: "",
            gets_rest,
        }
    }
}

fn to_receiver(name: &str) -> String {
    let receiver = quote_meta(name);
    format!("groups{}", link::query([("receiver", receiver.as_str())]))
}

fn receivers(app: &App, now: Timestamp) -> Vec<ShownReceiver> {
    let config = app.engine.config();
    let (failures, _) = app.health.failures();
    let read = config.receivers.iter().map(|one| LastResults::read(app, &failures, &one.name));
    let receivers = Vec::from_iter(config.receivers.iter().zip(read));

    let mut as_fallback = HashMap::<_, LastResults<'_>>::new();
    for (receiver, [_, at_fallback]) in &receivers {
        if let Some(fallback) = app.engine.fallback(&receiver.name) {
            let results = as_fallback.entry(fallback).or_default();
            *results = results.joined(*at_fallback);
        }
    }

    let shown = receivers.into_iter().map(|(receiver, [own, at_fallback])| {
        let [sent, failed] = app.engine.notifications(&receiver.name);
        let kinds: Vec<&str> = receiver.integrations.iter().map(|one| one.kind).collect();
        let last = as_fallback.remove(&*receiver.name).unwrap_or_default();
        let fallback = app.engine.fallback(&receiver.name);
        let is_fallback = is_fallback(&app.engine.config().fallbacks, &receiver.name);
        ShownReceiver {
            name: receiver.name.to_string(),
            integrations: kinds.join(", "),
            used: is_fallback || config.routes.leads_to(&receiver.name),
            sent,
            failed,
            results: last.joined(own).shown(now),
            fallback: fallback.map(|name| (name, at_fallback.shown(now))),
            to: format!("history{}", link::query([("receiver", &*receiver.name)])),
        }
    });
    shown.collect()
}
