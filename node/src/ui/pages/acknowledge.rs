//! The buttons that acknowledge, take over and withdraw, and the page that confirms them.
//!
//! A button's name is its [`AckAction`]. Its value selects alerts: fingerprints between commas,
//! `selected` for the ticked rows, `owner-NAME`, that of [`Undo`], or a word that its page knows,
//! such as `all`. The fields `shown` have the acknowledgements that the page has shown.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use askama::Template;
use http::{Response, StatusCode};
use hyper::body::Incoming;
use jiff::Timestamp;
use tocsin_core::heartbeat::is_heartbeat;
use tocsin_core::label::Fingerprint;
use tocsin_core::ownership::AckRequest;
use tocsin_core::rights::Role;
use tocsin_core::silence::ACKNOWLEDGEMENT_LENGTH;
use tocsin_core::time;
use tocsin_service::duration::parse_duration;
use tocsin_service::web::Body;

use super::silences::large_form;
use super::{stale, withdraw};
use crate::access::Actor;
use crate::api::status_of;
use crate::app::{App, HttpRequest, Query};
use crate::engine::{AcknowledgedAlert, AlertQuery, SilenceError, SilenceWritten};
use crate::message::severity_rank;
use crate::ui::parts::frame::{Frame, after_write, error, forbidden, not_found, page as answer};
use crate::ui::parts::group_state::{DueReceiver, upcoming};
use crate::ui::parts::labels::{self, AlertRow, Chip};
use crate::ui::parts::link;
use crate::ui::parts::outages::OutageList;
use crate::ui::parts::owners::{LengthChoice, lengths};
use crate::ui::parts::params::{Age, AlertsParams};
use crate::ui::parts::place::mixed_environments;
use crate::ui::parts::shown::{ShownVersions, Version};
use crate::ui::parts::survey::{Survey, TextCounts};

/// A question names each alert that it would take over, which may be a whole storm.
const FORM_MAX_BYTES: usize = 4 << 20;
/// Alerts that the page lists.
const ROWS_MAX: usize = 100;
/// Alert names that the page counts above the list.
const NAMES_MAX: usize = 10;
/// Owners that the heading names.
const OWNERS_MAX: usize = 3;

/// The value of a button for all alerts of its page.
pub(super) const ALL: &str = "all";
const SELECTED: &str = "selected";
const OWNER: &str = "owner-";
const MADE: &str = "made-";

/// The button that withdraws what one click on *Acknowledge all* has created.
pub(super) struct Undo {
    pub(super) value: String,
    pub(super) count: usize,
}

impl Undo {
    /// `value` is `made-FROM-TO-NAME`, with the milliseconds between which the click was served.
    pub(super) fn offered(
        app: &App,
        request: &HttpRequest<'_>,
        acknowledged: &[AcknowledgedAlert],
    ) -> Option<Self> {
        let value = request.query.last("undo");
        let made = Self::alerts(value, acknowledged)?;
        let count = affected(app, request, AckAction::Withdraw, made).0.len();
        (count > 0).then(|| Self { value: value.to_owned(), count })
    }

    fn value(name: &str, from: Timestamp, to: Timestamp) -> String {
        format!("{MADE}{}-{}-{name}", from.as_millisecond(), to.as_millisecond())
    }

    fn alerts(value: &str, acknowledged: &[AcknowledgedAlert]) -> Option<Vec<Fingerprint>> {
        let mut parts = value.strip_prefix(MADE)?.splitn(3, '-');
        let served = parts.next()?.parse::<i64>().ok()?..=parts.next()?.parse().ok()?;
        let name = parts.next()?;

        let made = acknowledged.iter().filter(|one| {
            let times = [one.silence.starts_at, one.silence.updated_at];
            *one.silence.created_by == *name
                && times.iter().all(|at| served.contains(&at.as_millisecond()))
        });
        Some(made.map(|one| one.alert).collect())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AckAction {
    Acknowledge,
    TakeOver,
    Withdraw,
}

impl AckAction {
    fn field(self) -> &'static str {
        match self {
            Self::Acknowledge => "take",
            Self::TakeOver => "takeover",
            Self::Withdraw => "withdraw",
        }
    }
}

/// A pressed button, which the form of the page sends again.
pub(super) struct AckButton {
    /// The address of the button's page, relative to the start page.
    pub(super) to: String,
    pub(super) action: AckAction,
    pub(super) value: String,
    /// When the button's page was rendered; later alerts are not covered.
    pub(super) seen: Timestamp,
    /// When the question was rendered that the button confirms.
    pub(super) asked: Option<Timestamp>,
    pub(super) shown: ShownVersions,
}

/// Lists alerts, and asks for name, duration and comment.
#[derive(Template)]
#[template(path = "acknowledge.html", whitespace = "minimize")]
pub(super) struct AcknowledgePage<'a> {
    f: Frame,
    button: AckButton,
    /// Only on the page of a message: unacknowledged alerts that have joined its group since.
    pub(super) joined: Option<usize>,
    pub(super) may_acknowledge_joined: bool,
    /// Only on the page of a message whose alerts have ended: their outage.
    pub(super) list: OutageList,
    /// Only on the page of a message: the link to the silence form.
    pub(super) silence: Option<String>,
    /// Only on the page of a message whose alerts have ended: how many of them fire again.
    pub(super) fires_again: usize,
    pub(super) leaves_heartbeats: bool,
    /// The labels that all alerts have.
    shared: Vec<Chip>,
    /// The environments in which the alerts differ, including those of folded alerts.
    environments: Vec<Chip>,
    /// The visitor; empty if not known.
    name: &'a str,
    rows: Vec<AlertRow>,
    /// How many of the alerts have each name.
    names: TextCounts,
    /// All alerts, and those that the button would change.
    count: usize,
    affected: usize,
    /// Alerts that the button would also change, were they in the visitor's scope.
    forbidden: usize,
    owners: String,
    lengths: Vec<LengthChoice>,
    upcoming: Vec<DueReceiver>,
    /// Of the acknowledgements that the page shows, including those that have ended.
    version: Version,
    now: Timestamp,
    /// Why the button has not acted.
    notice: String,
    /// What the visitor has typed.
    typed_name: String,
    typed_comment: String,
}

impl<'a> AcknowledgePage<'a> {
    pub(super) fn new(
        app: &App,
        request: &'a HttpRequest<'_>,
        f: Frame,
        button: AckButton,
        alerts: &[Fingerprint],
    ) -> Self {
        let mut rows = Vec::new();
        app.engine.each_alert(&in_message_order(app, alerts), |view| {
            rows.push(labels::row(&app.engine, view, "", request));
        });
        labels::name_inhibitors(&app.engine, rows.iter_mut());
        let shared = labels::take_shared(&app.engine, &mut rows, alerts, &[]);
        labels::tell_apart(&mut rows);

        let mut names = TextCounts::default();
        app.engine.each_wanted(&AlertQuery::default(), alerts, |view| {
            names.add(view.alert.label("alertname"));
        });

        let acknowledged = acknowledged(app, alerts);
        let owners = BTreeSet::from_iter(acknowledged.iter().map(|one| &*one.silence.created_by));

        let (affected, forbidden) = affected(app, request, button.action, alerts.to_vec());

        Self {
            f,
            joined: None,
            may_acknowledge_joined: false,
            list: OutageList::default(),
            silence: None,
            fires_again: 0,
            leaves_heartbeats: button.is_all(),
            shared,
            environments: mixed_environments(&app.engine, alerts),
            name: known_name(request).unwrap_or_default(),
            rows,
            names,
            count: alerts.len(),
            affected: affected.len(),
            forbidden,
            owners: Vec::from_iter(owners.into_iter().take(OWNERS_MAX)).join(", "),
            lengths: lengths(app),
            upcoming: upcoming(app.engine.upcoming(alerts), request.now),
            version: stale::version(app, alerts),
            now: request.now,
            notice: String::new(),
            typed_name: String::new(),
            typed_comment: String::new(),
            button,
        }
    }

    /// The alerts that are not folded: the button must stay on the first screen of a phone.
    fn open_rows(&self) -> usize {
        if self.rows.iter().all(|row| row.description().is_empty()) { 2 } else { 1 }
    }

    fn heading(&self) -> String {
        let owners = &self.owners;
        let alerts = match self.affected {
            _ if self.count == 0 => return self.ending().to_owned(),
            0 if self.forbidden == 0 => return format!("Acknowledged by {owners}"),
            0 => return "Not acknowledged yet".to_owned(),
            1 => "this alert".to_owned(),
            count => format!("these {count} alerts"),
        };

        if self.takes_over() && !owners.is_empty() {
            format!("{} {alerts} from {owners}?", self.verb())
        } else {
            format!("{} {alerts}?", self.verb())
        }
    }

    fn verb(&self) -> &'static str {
        if self.takes_over() { "Take over" } else { "Acknowledge" }
    }

    /// The heading when no alert fires any more. An outage knows how its last alert has ended.
    fn ending(&self) -> &'static str {
        let rows = &self.list.rows;
        let all_are = |state| {
            !rows.is_empty()
                && rows.iter().all(|row| row.view.alerts == 1 && row.view.state == state)
        };

        if self.fires_again > 0 {
            "These alerts had ended, but fire again"
        } else if all_are("resolved") {
            "These alerts have resolved"
        } else if all_are("expired") {
            "These alerts have expired"
        } else if rows.is_empty() && self.joined.is_some() {
            // Only the history knows the alerts of a message that a reload has regrouped.
            "These alerts no longer fire, or are in another group"
        } else {
            "These alerts no longer fire"
        }
    }

    fn takes_over(&self) -> bool {
        self.button.action == AckAction::TakeOver
    }

    /// Keeps what was typed or chosen beside the button.
    fn keep_input(&mut self, form: &Query<'_>) {
        form.last("creator").trim().clone_into(&mut self.typed_name);
        form.last("comment").trim().clone_into(&mut self.typed_comment);

        let Ok(duration) = parse_duration(form.last("duration")) else { return };
        for choice in &mut self.lengths {
            choice.is_default = choice.seconds == duration.as_secs();
        }
    }
}

/// The first alerts in the order of a readable message: by severity, then the newest first.
fn in_message_order(app: &App, alerts: &[Fingerprint]) -> Vec<Fingerprint> {
    let mut ranked = Vec::new();
    app.engine.each_wanted(
        &AlertQuery::default(),
        &app.engine.in_order(alerts, alerts.len()),
        |view| {
            let rank = severity_rank(view.alert.label("severity"));
            ranked.push(((rank, Reverse(view.alert.times().starts_at)), view.alert.fingerprint()));
        },
    );

    ranked.sort_by_key(|(order, _)| *order);
    ranked.into_iter().take(ROWS_MAX).map(|(_, alert)| alert).collect()
}

/// A button of the alerts page, whose parameters are in the address.
pub(crate) async fn on_list(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Response<Body> {
    let params = AlertsParams::read(request.query, app.engine.matcher_mode());
    let select = |button: &AckButton| {
        let AckButton { value, seen, action, .. } = button;
        if value == ALL {
            return Some(all_listed(app, &params, *seen));
        }

        let of = value.strip_prefix("group-").filter(|id| !id.is_empty())?.to_owned();
        let group = listed(app, &AlertsParams { of, ..params.clone() }, *seen);
        Some(if *action == AckAction::Withdraw { group } else { without_heartbeats(app, group) })
    };
    act(app, request, params.link(), body, select).await
}

/// Whether the visitor may silence and acknowledge any of these alerts.
pub(super) fn is_any_permitted(
    app: &App,
    request: &HttpRequest<'_>,
    alerts: &[Fingerprint],
) -> bool {
    request.actor.rights.has(Role::Responder)
        && alerts.iter().any(|alert| !app.engine.is_out_of_scope(request.actor, *alert))
}

/// How many alerts *Acknowledge all* would change for this visitor.
pub(super) fn count_all(app: &App, request: &HttpRequest<'_>, params: &AlertsParams) -> usize {
    affected(app, request, AckAction::Acknowledge, all_listed(app, params, request.now)).0.len()
}

/// As [`listed`], with folded alerts, which match the filter too, and without heartbeats.
fn all_listed(app: &App, params: &AlertsParams, seen: Timestamp) -> Vec<Fingerprint> {
    let age = if params.age == Age::Recent { Age::Any } else { params.age };

    without_heartbeats(app, listed(app, &AlertsParams { age, ..params.clone() }, seen))
}

/// A button for several alerts leaves heartbeats out, or it would trigger a dead man's switch.
pub(super) fn without_heartbeats(app: &App, alerts: Vec<Fingerprint>) -> Vec<Fingerprint> {
    let matchers = app.engine.heartbeat_matchers();
    let mut heartbeats = HashSet::new();
    app.engine.each_wanted(&AlertQuery::default(), &alerts, |view| {
        if is_heartbeat(&matchers, &view.alert) {
            heartbeats.insert(view.alert.fingerprint());
        }
    });
    alerts.into_iter().filter(|alert| !heartbeats.contains(alert)).collect()
}

/// A button of an alert's page.
pub(crate) async fn on_alert(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    fingerprint: &str,
    body: Incoming,
) -> Response<Body> {
    let Ok(fingerprint) = fingerprint.parse::<Fingerprint>() else {
        return not_found(app, request);
    };
    act(app, request, format!("alerts/{fingerprint}"), body, |_| None).await
}

/// Does what a button says and leads back to its page. `select` reads the page's own values.
pub(super) async fn act(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    to: String,
    body: Incoming,
    select: impl Fn(&AckButton) -> Option<Vec<Fingerprint>>,
) -> Response<Body> {
    let text = match large_form(app, request, body, FORM_MAX_BYTES).await {
        Ok(text) => text,
        Err(answer) => return answer,
    };
    let form = Query::parse(&text);
    let f = Frame::new(app, request, "alerts", "");
    let mut back = format!("{}{to}", f.root);

    let mut button = AckButton::read(&form, to, request.now);
    let action = button.action;
    let chosen = select(&button).unwrap_or_else(|| button.alerts(app));
    let chosen = stale::as_listed(app, &button, chosen);
    let (mut alerts, out_of_scope) = affected(app, request, action, chosen.clone());
    if alerts.is_empty() && out_of_scope > 0 {
        return forbidden(app, request, Role::Responder);
    }

    let name = known_name(request).unwrap_or(form.last("creator").trim());
    let actor = request.actor.calling_itself(name);
    let ack = read_request(&form, name, action, request.now);
    if action == AckAction::Acknowledge {
        alerts.extend(button.value.parse().ok().filter(|alert| is_extended(app, *alert, &ack)));
    }

    let acknowledged = acknowledged(app, &alerts);
    let verdict = stale::judge(app, (&button, &ack), &chosen, (&alerts, &acknowledged));
    let is_unasked = name.is_empty() || needs_confirmation(&form, &button);

    let result = if verdict == stale::Verdict::Repeated {
        Ok(SilenceWritten::default())
    } else if action == AckAction::Withdraw {
        let state = (verdict, stale::version(app, &chosen));
        if let Some(page) =
            withdraw::page(app, request, (&form, &button), name, &acknowledged, state)
        {
            return page;
        }

        app.engine.withdraw(&actor, &acknowledged).await.map_err(|error| failure(&error))
    } else if verdict != stale::Verdict::AsShown || is_unasked {
        // Whoever has lost the race for an alert is offered to take it over.
        let has_lost = alerts.is_empty() && action == AckAction::Acknowledge;
        if has_lost && chosen.len() == 1 && !stale::is_owner(app, &chosen, name) {
            button.action = AckAction::TakeOver;
            button.value = chosen[0].to_string();
        }

        // The question is about the alerts that it lists, whatever their owner does meanwhile.
        if button.value.starts_with(OWNER) {
            button.value = Vec::from_iter(chosen.iter().map(ToString::to_string)).join(",");
        }

        if acknowledged.is_empty() && !stale::is_any_firing(app, &alerts) {
            alerts.clear();
        }

        let listed = if has_lost { &chosen } else { &alerts };
        let mut page = AcknowledgePage::new(app, request, f, button, listed);
        page.keep_input(&form);
        page.version = stale::version(app, &chosen);
        page.notice = verdict.into_notice();
        return answer(request, &page);
    } else {
        let stored = store(app, (&actor, request.now), alerts, &ack).await;
        if button.is_all() {
            add_parameter(&mut back, "undo", &Undo::value(name, request.now, app.engine.now()));
        }
        stored
    };

    if out_of_scope > 0 {
        add_parameter(&mut back, "left_out", &out_of_scope.to_string());
    }
    match result {
        Ok(written) => after_write(app, request, &back, written),
        Err((status, text)) => error(app, request, status, "The request failed", &text),
    }
}

fn add_parameter(address: &mut String, name: &str, value: &str) {
    let query = link::query([(name, value)]);
    *address += &if address.contains('?') { query.replacen('?', "&", 1) } else { query };
}

impl AckButton {
    fn read(form: &Query<'_>, to: String, now: Timestamp) -> Self {
        let is_pressed = |action: &AckAction| !form.last(action.field()).is_empty();
        let action = [AckAction::Acknowledge, AckAction::TakeOver]
            .into_iter()
            .find(is_pressed)
            .unwrap_or(AckAction::Withdraw);
        let values = match form.last(action.field()) {
            SELECTED => Vec::from_iter(form.all("alert")),
            value => vec![value],
        };

        Self {
            to,
            action,
            value: values.join(","),
            seen: form.last("seen").parse().unwrap_or(now),
            asked: form.last("asked").parse().ok(),
            shown: ShownVersions::read(form),
        }
    }

    pub(super) fn is_undo(&self) -> bool {
        self.value.starts_with(MADE)
    }

    /// Whether the value names its alerts, rather than a set that may have changed.
    pub(super) fn names_alerts(&self) -> bool {
        self.value.split(',').all(|text| text.parse::<Fingerprint>().is_ok())
    }

    /// Whether it is *Acknowledge all* of the alerts page.
    fn is_all(&self) -> bool {
        self.action == AckAction::Acknowledge && self.value == ALL && self.to.starts_with("alerts")
    }

    /// The alerts of a value that means the same on every page.
    fn alerts(&self, app: &App) -> Vec<Fingerprint> {
        if self.is_undo() {
            return Undo::alerts(&self.value, &app.engine.acknowledged()).unwrap_or_default();
        }

        let Some(owner) = self.value.strip_prefix(OWNER) else {
            return self.value.split(',').filter_map(|text| text.parse().ok()).collect();
        };

        let all = app.engine.acknowledged().into_iter();
        all.filter(|one| *one.silence.created_by == *owner).map(|one| one.alert).collect()
    }
}

/// Whether a fresh form extends the visitor's own acknowledgement. A second click on the same form
/// would only add seconds.
fn is_extended(app: &App, alert: Fingerprint, ack: &AckRequest) -> bool {
    acknowledged(app, &[alert]).iter().any(|one| {
        *one.silence.created_by == ack.by
            && time::since(ack.ends_at, one.silence.ends_at).as_secs() >= 60
    })
}

/// Buttons for many alerts lead to the question first, whose form has a duration. So does a
/// takeover on an alert's page, where the button takes the place of *I'm on it*.
fn needs_confirmation(form: &Query<'_>, button: &AckButton) -> bool {
    if button.action == AckAction::TakeOver && button.to.starts_with("alerts/") {
        return button.asked.is_none();
    }

    let value = form.last(button.action.field());
    let is_direct = value.starts_with("group-") || value.parse::<Fingerprint>().is_ok();
    !is_direct && form.last("duration").is_empty()
}

/// An invalid duration is read as 0, which [`AckRequest::check`] refuses.
fn read_request(form: &Query<'_>, name: &str, action: AckAction, now: Timestamp) -> AckRequest {
    let length = match form.last("duration") {
        "" => ACKNOWLEDGEMENT_LENGTH,
        text => parse_duration(text).unwrap_or_default(),
    };

    AckRequest {
        by: name.to_owned(),
        reason: form.last("comment").trim().to_owned(),
        ends_at: time::add(now, length),
        take_over: action == AckAction::TakeOver,
        token: form.last("token").to_owned(),
    }
}

async fn store(
    app: &App,
    (actor, now): (&Actor, Timestamp),
    alerts: Vec<Fingerprint>,
    ack: &AckRequest,
) -> Result<SilenceWritten, (StatusCode, String)> {
    ack.check(now).map_err(|text| (StatusCode::BAD_REQUEST, text))?;

    let results = app.engine.acknowledge(actor, alerts, ack).await;
    match results.refusal() {
        Some((text, cause)) => Err((status_of(&cause), text)),
        None => Ok(SilenceWritten { degraded: results.degraded }),
    }
}

fn failure(error: &SilenceError) -> (StatusCode, String) {
    (status_of(error), error.to_string())
}

/// The name of the visitor, if a proxy or the login vouches for it.
fn known_name<'a>(request: &'a HttpRequest<'_>) -> Option<&'a str> {
    request.vouched_creator().or(request.actor.name())
}

/// The alerts that the alerts page lists now, and also did at `seen`.
fn listed(app: &App, params: &AlertsParams, seen: Timestamp) -> Vec<Fingerprint> {
    let groups = Survey::take(app, params).groups;
    let alerts =
        Vec::from_iter(groups.iter().flat_map(|group| &group.facts).map(|fact| fact.alert));

    let AlertsParams { silenced, inhibited, .. } = *params;
    app.engine.listed_at(
        &alerts,
        &AlertQuery { silenced, inhibited, ..AlertQuery::default() },
        seen,
    )
}

fn acknowledged(app: &App, alerts: &[Fingerprint]) -> Vec<AcknowledgedAlert> {
    let wanted = HashSet::<_>::from_iter(alerts);
    let mut found = app.engine.acknowledged();
    found.retain(|one| wanted.contains(&one.alert));
    found
}

/// The alerts that an action is about: acknowledging leaves alerts with an owner alone.
/// Alerts outside the visitor's scope are only counted.
fn affected(
    app: &App,
    request: &HttpRequest<'_>,
    action: AckAction,
    mut alerts: Vec<Fingerprint>,
) -> (Vec<Fingerprint>, usize) {
    if action == AckAction::Acknowledge {
        let owned = HashSet::<_>::from_iter(app.engine.acknowledged().iter().map(|one| one.alert));
        alerts.retain(|alert| !owned.contains(alert));
    }

    let all = alerts.len();
    alerts.retain(|alert| !app.engine.is_out_of_scope(request.actor, *alert));
    let out_of_scope = all - alerts.len();
    (alerts, out_of_scope)
}
