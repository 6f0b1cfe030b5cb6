//! `/silences` and `/silences/ID`: silences, and the alerts that they match or have muted.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use http::{Response, StatusCode};
use hyper::body::Incoming;
use jiff::Timestamp;
use tocsin_core::label::Fingerprint;
use tocsin_core::matcher::Matcher;
use tocsin_core::silence::{Logins, Silence, SilenceInput, Silencer, State};
use tocsin_core::time;
use tocsin_service::web::Body;

use crate::api::status_of;
use crate::app::{App, HttpRequest, Query};
use crate::engine::{AlertQuery, SilenceError};
use crate::ui::parts::command::{arguments, shell};
use crate::ui::parts::frame::{Frame, error, page as answer, see_other};
use crate::ui::parts::labels::{self, AlertRow};
use crate::ui::parts::link;
use crate::ui::parts::params::AlertsParams;
use crate::ui::parts::when::{When, span};

/// Silences on one page.
pub(super) const SHOWN_MAX: usize = 50;
/// Affected alerts that are shown.
const AFFECTED_MAX: usize = 50;
/// Largest form, in bytes.
pub(super) const FORM_MAX_BYTES: usize = 1 << 20;
/// A silence that ends within this time is marked.
const SOON: Duration = Duration::from_secs(3600);
const STATES: [State; 3] = [State::Active, State::Pending, State::Expired];

#[derive(Template)]
#[template(path = "silences.html", whitespace = "minimize")]
struct SilencesPage {
    f: Frame,
    tabs: Vec<Tab>,
    state: &'static str,
    filter: String,
    text: String,
    idle: bool,
    mistake: String,
    done: String,
    count: usize,
    silences: Vec<ShownSilence>,
    previous: String,
    next: String,
    sort: String,
    sorts: [(&'static str, &'static str); 3],
}

/// Sort orders besides the default, which depends on the state.
const SORTS: [(&str, &str); 3] =
    [("", "ends first"), ("creator", "creator"), ("changed", "last updated")];

pub(super) struct Tab {
    pub(super) name: &'static str,
    pub(super) count: usize,
    pub(super) on: bool,
    pub(super) to: String,
}

/// The tabs for the states of `silences`, and for acknowledgements, whose `current` is `None`.
pub(super) fn tabs(
    params: &AlertsParams,
    silences: &[Arc<Silence>],
    acknowledgements: usize,
    current: Option<State>,
    now: Timestamp,
    link: impl Fn(State) -> String,
) -> Vec<Tab> {
    let of_state = |state: State| Tab {
        name: state.as_str(),
        count: silences.iter().filter(|silence| silence.state(now) == state).count(),
        on: current == Some(state),
        to: link(state),
    };
    let last = Tab {
        name: "acknowledgements",
        count: acknowledgements,
        on: current.is_none(),
        to: super::acknowledgements::link_to(params, 0),
    };

    STATES.into_iter().map(of_state).chain([last]).collect()
}

/// The silences that pass the filter. Acknowledgements have their own tab once they have begun.
pub(super) fn find(app: &App, params: &AlertsParams, now: Timestamp) -> Vec<Arc<Silence>> {
    let text = params.words.join(" ").to_lowercase();
    app.engine.find_silences(|one| {
        (!one.is_acknowledgement() || one.state(now) == State::Pending)
            && contains(one, &params.matchers)
            && holds_text(one, &text)
    })
}

/// A silence as a row.
pub(super) struct ShownSilence {
    pub(super) id: String,
    pub(super) state: &'static str,
    pub(super) sets: Vec<Vec<String>>,
    pub(super) comment: String,
    pub(super) creator: String,
    logins: Logins,
    /// Whether the visitor may change the silence.
    is_permitted: bool,
    pub(super) starts: When,
    pub(super) ends: When,
    pub(super) starts_exact: When,
    pub(super) ends_exact: When,
    pub(super) updated: When,
    pub(super) left: String,
    /// Elapsed share of its time, in percent.
    pub(super) over: u64,
    pub(super) soon: bool,
    /// Number of alerts that it matches now.
    pub(super) affects: usize,
    pub(super) annotations: Vec<(String, String)>,
    /// Link to the alerts page with the alerts that it matches.
    pub(super) to: String,
}

fn shown(silence: &Silence, request: &HttpRequest<'_>, affects: usize) -> ShownSilence {
    let now = request.now;
    let length = time::since(silence.ends_at, silence.starts_at).as_secs().max(1);
    let passed = time::since(now, silence.starts_at).as_secs();
    let left = time::since(silence.ends_at, now);
    let sets = silence.matcher_sets.iter().map(|set| set.iter().map(ToString::to_string).collect());
    let filter = silence.matcher_sets.first().map(ToString::to_string).unwrap_or_default();
    let pairs = [
        ("silenced", "true"),
        ("inhibited", "true"),
        ("muted", "true"),
        ("active", "true"),
        ("filter", filter.as_str()),
    ];
    ShownSilence {
        id: silence.id.to_string(),
        state: silence.state(now).as_str(),
        sets: sets.collect(),
        comment: silence.comment.to_string(),
        creator: silence.created_by.to_string(),
        logins: silence.logins.clone(),
        is_permitted: request.actor.rights.covers_silence(silence),
        starts: When::distance(silence.starts_at, now),
        ends: When::distance(silence.ends_at, now),
        starts_exact: When::moment(silence.starts_at),
        ends_exact: When::moment(silence.ends_at),
        updated: When::distance(silence.updated_at, now),
        left: span(left),
        over: (passed * 100 / length).min(100),
        soon: silence.state(now) == State::Active && left < SOON,
        affects,
        annotations: silence
            .annotations
            .iter()
            .map(|(n, v)| (n.to_owned(), v.to_owned()))
            .collect(),
        to: format!("alerts{}", link::query(pairs)),
    }
}

/// The number of firing alerts that each silence matches, in any state.
fn affected_counts(app: &App, silences: &[&Arc<Silence>]) -> Vec<usize> {
    let mut index = Silencer::default();
    silences.iter().for_each(|one| index.put(Arc::clone(one)));
    let mut counts: HashMap<&str, usize> = HashMap::new();
    app.engine.each_alert(&app.engine.find_alerts(&AlertQuery::default()), |view| {
        for silence in index.all_matching(&view.alert) {
            *counts.entry(&silence.id).or_default() += 1;
        }
    });
    silences.iter().map(|one| counts.get(&*one.id).copied().unwrap_or(0)).collect()
}

/// Whether a silence has exactly these matchers among its own.
fn contains(silence: &Silence, wanted: &[Matcher]) -> bool {
    wanted.iter().all(|wanted| silence.matcher_sets.iter().any(|set| set.0.contains(wanted)))
}

fn holds_text(silence: &Silence, text: &str) -> bool {
    let texts = [&*silence.comment, &*silence.created_by, &*silence.id];
    text.is_empty()
        || texts.iter().any(|one| one.to_lowercase().contains(text))
        || silence.matcher_sets.iter().any(|set| set.to_string().to_lowercase().contains(text))
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let f = Frame::new(app, request, "silences", "silences alerts");
    let query = request.query;
    let params = AlertsParams::read(query, app.engine.matcher_mode());
    let text = params.words.join(" ");
    let idle = query.last("affects") == "none";
    let mut all = find(app, &params, request.now);
    let state =
        STATES.into_iter().find(|one| one.as_str() == query.last("state")).unwrap_or(State::Active);
    let sort = SORTS.iter().map(|(value, _)| *value).find(|one| *one == query.last("sort"));
    let sort = sort.unwrap_or_default();
    let turned = |state: State, page: usize| link_to(&params, idle, sort, state, page);
    let acknowledged = app.engine.acknowledged();
    let acknowledged = acknowledged.iter().filter(|one| params.passes_acknowledged(one)).count();
    let tabs = tabs(&params, &all, acknowledged, Some(state), request.now, |one| turned(one, 0));
    all.retain(|one| one.state(request.now) == state);
    match state {
        State::Active => all.sort_by_key(|one| (one.ends_at, one.id.clone())),
        State::Pending => all.sort_by_key(|one| (one.starts_at, one.id.clone())),
        State::Expired => all.sort_by_key(|one| (std::cmp::Reverse(one.ends_at), one.id.clone())),
    }
    match sort {
        "creator" => all.sort_by(|a, b| a.created_by.cmp(&b.created_by)),
        "changed" => all.sort_by_key(|one| std::cmp::Reverse(one.updated_at)),
        _ => {}
    }
    let mut rows: Vec<&Arc<Silence>> = all.iter().collect();
    if idle {
        let counts = affected_counts(app, &rows);
        let mut counts = counts.into_iter();
        rows.retain(|_| counts.next() == Some(0));
    }
    let count = rows.len();
    let first = params.page * SHOWN_MAX;
    let rows: Vec<_> = rows.into_iter().skip(first).take(SHOWN_MAX).collect();
    let counts = affected_counts(app, &rows);
    let has_next = count > first + rows.len();
    answer(
        request,
        &SilencesPage {
            f,
            tabs,
            state: state.as_str(),
            filter: params.filter(),
            text,
            idle,
            mistake: params.mistake(),
            done: done(query),
            count,
            silences: rows
                .iter()
                .zip(counts)
                .map(|(one, count)| shown(one, request, count))
                .collect(),
            previous: if params.page > 0 { turned(state, params.page - 1) } else { String::new() },
            next: if has_next { turned(state, params.page + 1) } else { String::new() },
            sort: sort.to_owned(),
            sorts: match state {
                State::Active => SORTS,
                State::Pending => [("", "starts first"), SORTS[1], SORTS[2]],
                State::Expired => [("", "expired last"), SORTS[1], SORTS[2]],
            },
        },
    )
}

pub(super) fn link_to(
    params: &AlertsParams,
    idle: bool,
    sort: &str,
    state: State,
    page: usize,
) -> String {
    let (filter, text, page) = (params.filter(), params.words.join(" "), page.to_string());
    let pairs = [
        ("state", state.as_str()),
        ("filter", &filter),
        ("filter", &text),
        ("affects", if idle { "none" } else { "" }),
        ("sort", sort),
        ("page", if page == "0" { "" } else { &page }),
    ];
    format!("silences{}", link::query(pairs.into_iter().filter(|(_, value)| !value.is_empty())))
}

/// A sentence about what a form has just done.
fn done(query: &Query<'_>) -> String {
    let silences = |count: &str| {
        if count == "1" { "1 silence".to_owned() } else { format!("{count} silences") }
    };
    let count = query.last("count").parse::<u32>().unwrap_or(1).to_string();
    match query.last("done") {
        "created" => "Silence created.".to_owned(),
        "updated" => "Silence updated.".to_owned(),
        "expired" => format!("{} expired.", silences(&count)),
        "extended" => format!("{} extended.", silences(&count)),
        "imported" => format!("{} imported.", silences(&count)),
        "none" => "Nothing was selected.".to_owned(),
        _ => String::new(),
    }
}

#[derive(Template)]
#[template(path = "silence.html", whitespace = "minimize")]
struct SilencePage {
    f: Frame,
    s: ShownSilence,
    done: String,
    affected: Vec<AlertRow>,
    /// The titles of the first alerts whose history names the silence, and the number of all.
    muted: Vec<(String, Fingerprint)>,
    muted_count: usize,
    amtool: String,
}

pub(crate) fn one(app: &Arc<App>, request: &HttpRequest<'_>, id: &str) -> Response<Body> {
    let f = Frame::new(app, request, "silences", "silences alerts");
    let Some(silence) = app.engine.silence(id) else { return gone(app, request) };
    let (affected, count) = affected(app, request, |view| silence.matches(&view.alert));

    let all_muted = app.engine.timelines().silenced_by(id);
    let first = app.engine.labels_of(all_muted.get(..AFFECTED_MAX).unwrap_or(&all_muted));
    let mut muted = Vec::from_iter(first.iter().map(|one| (labels::title(one), one.fingerprint())));
    muted.sort();

    answer(
        request,
        &SilencePage {
            f,
            s: shown(&silence, request, count),
            done: done(request.query),
            affected,
            muted,
            muted_count: all_muted.len(),
            amtool: format!("amtool silence expire{}", arguments([shell(id)])),
        },
    )
}

/// The first alerts that pass `wanted`, and the number of all.
fn affected(
    app: &App,
    request: &HttpRequest<'_>,
    wanted: impl Fn(&crate::engine::AlertView<'_>) -> bool,
) -> (Vec<AlertRow>, usize) {
    let (mut rows, mut count) = (Vec::new(), 0);
    let found = app.engine.find_alerts(&AlertQuery::default());
    app.engine.each_alert(&found, |view| {
        if wanted(view) {
            count += 1;
            if rows.len() < AFFECTED_MAX {
                rows.push(labels::row(&app.engine, view, "", request));
            }
        }
    });
    rows.sort_by(|a, b| a.name.cmp(&b.name).then_with(|| a.chips.cmp(&b.chips)));
    (rows, count)
}

fn gone(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let text = "It does not exist, or it expired so long ago that it was deleted.";
    error(app, request, StatusCode::NOT_FOUND, "Silence not found", text)
}

/// Reads the body of a form.
pub(super) async fn form(
    app: &App,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Result<String, Response<Body>> {
    match app.bodies.read(body, FORM_MAX_BYTES).await {
        Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        Err(mistake) => {
            let status = mistake.status();
            Err(error(app, request, status, "The form could not be read", &mistake.to_string()))
        }
    }
}

/// Ends or extends one silence.
pub(crate) async fn act(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    id: &str,
    body: Incoming,
) -> Response<Body> {
    let text = match form(app, request, body).await {
        Ok(text) => text,
        Err(answer) => return answer,
    };
    let form = Query::parse(&text);
    match change(app, request, id, &form).await {
        Ok(done) => see_other(&format!("../silences/{id}?done={done}")),
        Err(SilenceError::NotFound) => gone(app, request),
        Err(mistake) => refused(app, request, &mistake),
    }
}

/// Ends or extends the ticked silences.
pub(crate) async fn bulk(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Response<Body> {
    let text = match form(app, request, body).await {
        Ok(text) => text,
        Err(answer) => return answer,
    };
    let form = Query::parse(&text);
    let (mut count, mut did) = (0, "none");
    let mut denial = None;
    for id in form.all("id") {
        match change(app, request, id, &form).await {
            Ok(done) => (count, did) = (count + 1, done),
            // Somebody else has ended it.
            Err(SilenceError::NotFound) => {}
            Err(mistake) if mistake.is_forbidden() => denial = Some(mistake),
            Err(mistake) => return refused(app, request, &mistake),
        }
    }

    if let Some(denial) = denial {
        let title = format!("{count} of {} silences were changed", form.all("id").count());
        return error(app, request, status_of(&denial), &title, &denial.to_string());
    }

    let state =
        STATES.into_iter().find(|one| one.as_str() == form.last("state")).unwrap_or(State::Active);
    see_other(&format!("silences?state={}&done={did}&count={count}", state.as_str()))
}

fn refused(app: &Arc<App>, request: &HttpRequest<'_>, mistake: &SilenceError) -> Response<Body> {
    let title = "The silence was not changed";
    error(app, request, status_of(mistake), title, &mistake.to_string())
}

/// Ends or extends a silence, as the button of the form says; returns what was done.
async fn change(
    app: &App,
    request: &HttpRequest<'_>,
    id: &str,
    form: &Query<'_>,
) -> Result<&'static str, SilenceError> {
    if form.last("do") != "extend" {
        app.engine.expire_silence_as(request.actor, id).await?;
        return Ok("expired");
    }
    let silence = app.engine.silence(id).ok_or(SilenceError::NotFound)?;
    let by = time::natural::span(form.last("by")).unwrap_or(Duration::from_secs(3600));
    let input = SilenceInput {
        ends_at: Some(time::add(silence.ends_at, by)),
        ..SilenceInput::from(&*silence)
    };
    app.engine.set_silence_as(request.actor, input).await?;
    Ok("extended")
}
