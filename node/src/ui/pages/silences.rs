//! `/silences` and `/silences/ID`: silences, and the alerts that they match or have muted.

use std::cell::LazyCell;
use std::cmp::Ordering;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use http::{Response, StatusCode};
use hyper::body::Incoming;
use jiff::Timestamp;
use tocsin_core::label::Fingerprint;
use tocsin_core::matcher::Matcher;
use tocsin_core::silence::{Logins, Silence, Silencer, State};
use tocsin_core::time;
use tocsin_service::web::Body;

use crate::app::{App, HttpRequest, Query};
use crate::engine::AlertQuery;
use crate::ui::parts::command::{arguments, shell};
use crate::ui::parts::frame::{Frame, error, page as answer};
use crate::ui::parts::labels::{self, AlertRow};
use crate::ui::parts::params::{AlertsParams, holds};
use crate::ui::parts::scopes::names_host;
use crate::ui::parts::shown::Version;
use crate::ui::parts::submission::{ANNOTATION, Submission};
use crate::ui::parts::when::{When, span};
use crate::ui::parts::{link, place};

/// Silences on one page.
pub(super) const SHOWN_MAX: usize = 50;
/// Affected alerts that are shown.
const AFFECTED_MAX: usize = 50;
/// Largest form, in bytes.
pub(super) const FORM_MAX_BYTES: usize = 1 << 20;
/// A silence that ends within this time is marked.
const SOON: Duration = Duration::from_hours(1);
/// How long a form waits for a node that has just started or been stalled.
const CATCH_UP_MAX: Duration = Duration::from_secs(7);
pub(super) const STATES: [State; 3] = [State::Active, State::Pending, State::Expired];

#[derive(Template)]
#[template(path = "silences.html", whitespace = "minimize")]
struct SilencesPage {
    f: Frame,
    tabs: Vec<Tab>,
    state: &'static str,
    filter: String,
    text: String,
    idle: bool,
    filter_problem: String,
    done: String,
    count: usize,
    silences: Vec<ShownSilence>,
    /// Link to the first page with this filter.
    here: String,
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
    silences: &[Submission],
    acknowledgements: usize,
    current: Option<State>,
    now: Timestamp,
    link: impl Fn(State) -> String,
) -> Vec<Tab> {
    let of_state = |state: State| Tab {
        name: state.as_str(),
        count: silences.iter().filter(|one| one.first().state(now) == state).count(),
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
pub(super) fn find(app: &App, request: &HttpRequest<'_>, params: &AlertsParams) -> Vec<Submission> {
    let now = request.now;
    let silences = app
        .engine
        .find_silences(|one| !one.is_acknowledgement() || one.state(now) == State::Pending);

    let mut all = Submission::all(&silences, &request.actor.rights, now);
    all.retain(|one| {
        let name = LazyCell::new(|| one.name().unwrap_or_default());
        let passes = |part: &Arc<Silence>| {
            params.wants_owner(&part.created_by)
                && contains(part, &params.matchers)
                && params.words.iter().all(|word| holds_word(part, word) || holds(&name, word))
        };

        one.parts().iter().any(passes)
    });
    all
}

/// A silence, or the silences of one submission, as a row.
pub(super) struct ShownSilence {
    pub(super) id: String,
    pub(super) version: Version,
    /// The name of the scope, if there are several parts.
    scope: Option<String>,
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

pub(super) fn shown(
    submission: &Submission,
    request: &HttpRequest<'_>,
    affects: usize,
) -> ShownSilence {
    let version = Version::of(submission.parts().iter().map(|part| &**part));
    let first = ShownSilence { version, ..shown_part(submission.first(), request, affects) };

    match submission.name() {
        None => first,
        scope => ShownSilence { scope, to: format!("silences/{}#h-aff", first.id), ..first },
    }
}

fn shown_part(silence: &Silence, request: &HttpRequest<'_>, affects: usize) -> ShownSilence {
    let now = request.now;
    let length = time::since(silence.ends_at, silence.starts_at).as_secs().max(1);
    let passed = time::since(now, silence.starts_at).as_secs();
    let left = time::since(silence.ends_at, now);
    let sets = silence.matcher_sets.iter().map(|set| set.iter().map(ToString::to_string).collect());
    let filter = silence.matcher_sets.first().map_or_default(ToString::to_string);
    let pairs = [
        ("silenced", "true"),
        ("inhibited", "true"),
        ("muted", "true"),
        ("active", "true"),
        ("filter", filter.as_str()),
    ];
    ShownSilence {
        id: silence.id.to_string(),
        version: Version::of([silence]),
        scope: None,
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
            .filter(|(name, _)| *name != ANNOTATION)
            .map(|(n, v)| (n.to_owned(), v.to_owned()))
            .collect(),
        to: format!("alerts{}", link::query(pairs)),
    }
}

/// The number of firing alerts that each row matches, in any state.
fn affected_counts(app: &App, rows: &[&Submission]) -> Vec<usize> {
    let mut index = Silencer::default();
    let mut row_of = HashMap::new();
    for (row, submission) in rows.iter().enumerate() {
        for part in submission.parts() {
            index.put(Arc::clone(part));
            row_of.insert(&*part.id, row);
        }
    }

    let mut counts = vec![0; rows.len()];
    app.engine.each_stored(&app.engine.find_alerts(&AlertQuery::default()), |alert| {
        let matching = index.all_matching(&alert);
        for row in BTreeSet::from_iter(matching.map(|silence| row_of[&*silence.id])) {
            counts[row] += 1;
        }
    });
    counts
}

/// Whether a silence has these matchers among its own. A host's label finds the host's silence.
fn contains(silence: &Silence, wanted: &[Matcher]) -> bool {
    let own = || silence.matcher_sets.iter().flatten();
    wanted.iter().all(|wanted| own().any(|own| own == wanted || names_host(own, wanted)))
}

fn holds_word(silence: &Silence, word: &str) -> bool {
    [&silence.comment, &silence.created_by, &silence.id].iter().any(|text| holds(text, word))
        || silence.matcher_sets.iter().any(|set| holds(&set.to_string(), word))
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let f = Frame::new(app, request, "silences", "silences alerts");
    let query = request.query;
    let params = AlertsParams::read(query, app.engine.matcher_mode());
    let text = params.text_with_owner();
    let idle = query.last("affects") == "none";
    let mut all = find(app, request, &params);
    let state =
        STATES.into_iter().find(|one| one.as_str() == query.last("state")).unwrap_or(State::Active);
    let sort = SORTS.iter().map(|(value, _)| *value).find(|one| *one == query.last("sort"));
    let sort = sort.unwrap_or_default();
    let turned = |state: State, page: usize| link_to(&params, idle, sort, state, page);
    let acknowledged = app.engine.acknowledged();
    let acknowledged = acknowledged.iter().filter(|one| params.passes_acknowledged(one)).count();
    let tabs = tabs(&params, &all, acknowledged, Some(state), request.now, |one| turned(one, 0));

    all.retain(|one| one.first().state(request.now) == state);
    all.sort_by(|one, other| order(one.first(), other.first(), state, sort));

    let mut rows = Vec::from_iter(&all);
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
            filter_problem: params.problem(),
            done: done(query),
            count,
            silences: rows
                .iter()
                .zip(counts)
                .map(|(one, count)| shown(one, request, count))
                .collect(),
            here: turned(state, 0),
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

fn order(one: &Silence, other: &Silence, state: State, sort: &str) -> Ordering {
    let chosen = match sort {
        "creator" => one.created_by.cmp(&other.created_by),
        "changed" => other.updated_at.cmp(&one.updated_at),
        _ => Ordering::Equal,
    };
    let by_time = match state {
        State::Active => one.ends_at.cmp(&other.ends_at),
        State::Pending => one.starts_at.cmp(&other.starts_at),
        State::Expired => other.ends_at.cmp(&one.ends_at),
    };

    chosen.then(by_time).then_with(|| one.id.cmp(&other.id))
}

pub(super) fn link_to(
    params: &AlertsParams,
    idle: bool,
    sort: &str,
    state: State,
    page: usize,
) -> String {
    let (filter, text, page) = (params.filter(), params.text_with_owner(), page.to_string());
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
    let others = |what| match query.last("known").parse::<u32>() {
        Ok(known @ 1..) => format!(", {known} {what}"),
        _ => String::new(),
    };

    match query.last("done") {
        "created" => "Silence created.".to_owned(),
        "updated" => "Silence updated.".to_owned(),
        "expired" => format!("{} expired{}.", silences(&count), others("had expired already")),
        "extended" => format!("{} extended{}.", silences(&count), others("had expired already")),
        "imported" => format!("{} imported{}.", silences(&count), others("already here")),
        "over" => format!("Nothing was changed: {} had already expired.", silences(&count)),
        "none" => "Nothing was selected.".to_owned(),
        _ => String::new(),
    }
}

#[derive(Template)]
#[template(path = "silence.html", whitespace = "minimize")]
struct SilencePage {
    f: Frame,
    s: ShownSilence,
    parts: Vec<ShownSilence>,
    /// Unexpired silences of the same submission that this page does not change.
    separate: Vec<ShownSilence>,
    done: String,
    affected: Vec<AlertRow>,
    /// The titles of the first alerts whose history names the silence, and the number of all.
    muted: Vec<(String, Fingerprint)>,
    muted_count: usize,
    amtool: String,
}

pub(crate) fn one(app: &Arc<App>, request: &HttpRequest<'_>, id: &str) -> Response<Body> {
    let f = Frame::new(app, request, "silences", "silences alerts");
    let Some((submission, separate)) = Submission::find(app, request, id) else {
        return gone(app, request);
    };

    let parts = submission.parts();
    let (affected, count) =
        affected(app, request, |alert| parts.iter().any(|part| part.matches(alert)));

    let all_muted = app.engine.timelines().silenced_by(&submission.ids());
    let first = all_muted.iter().take(AFFECTED_MAX).filter_map(|key| app.engine.timeline(key));
    let mut muted =
        Vec::from_iter(first.map(|one| (place::stored_title(&one), one.labels.fingerprint())));
    muted.sort();

    answer(
        request,
        &SilencePage {
            f,
            s: shown(&submission, request, count),
            parts: submission.distinct_parts().map(|part| shown_part(part, request, 0)).collect(),
            separate: separate.iter().map(|one| shown(one, request, 0)).collect(),
            done: match (request.query.last("done"), submission.first().state(request.now)) {
                ("created" | "updated", State::Expired) => {
                    "This silence was saved earlier, and has since expired.".to_owned()
                }
                ("over", State::Expired) => why_unchanged(submission.first()),
                _ => done(request.query),
            },
            affected,
            muted,
            muted_count: all_muted.len(),
            amtool: format!(
                "amtool silence expire{}",
                arguments(submission.ids().into_iter().map(shell))
            ),
        },
    )
}

/// A silence that has ended before its time has the moment of its last change as its end.
fn why_unchanged(silence: &Silence) -> String {
    let ended_by = silence.logins.updater().filter(|_| silence.ends_at <= silence.updated_at);

    match ended_by {
        Some(name) => format!("Nothing was changed: {name} had already expired or replaced it."),
        None => "Nothing was changed: the silence had already expired.".to_owned(),
    }
}

/// The first alerts that pass `wanted`, and the number of all.
fn affected(
    app: &App,
    request: &HttpRequest<'_>,
    wanted: impl Fn(&crate::engine::AlertRef<'_>) -> bool,
) -> (Vec<AlertRow>, usize) {
    let mut found = Vec::new();
    app.engine.each_stored(&app.engine.find_alerts(&AlertQuery::default()), |alert| {
        found.extend(wanted(&alert).then(|| alert.fingerprint()));
    });

    let count = found.len();
    let mut rows = Vec::new();
    app.engine.each_alert(&found[..count.min(AFFECTED_MAX)], |view| {
        rows.push(labels::row(&app.engine, view, "", request));
    });
    rows.sort_by(|a, b| a.name.cmp(&b.name).then_with(|| a.chips.cmp(&b.chips)));
    labels::tell_apart(&mut rows);
    (rows, count)
}

pub(super) fn gone(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let text = "It does not exist, or it expired so long ago that it was deleted.";
    error(app, request, StatusCode::NOT_FOUND, "Silence not found", text)
}

/// Reads the body of a form; see [`large_form`].
#[expect(clippy::result_large_err, reason = "the caller returns the response as it is")]
pub(super) async fn form(
    app: &App,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Result<String, Response<Body>> {
    large_form(app, request, body, FORM_MAX_BYTES).await
}

/// Reads the body of a form. A node that has been stalled first learns what others have changed
/// meanwhile, because the form is compared with the present state.
#[expect(clippy::result_large_err, reason = "the caller returns the response as it is")]
pub(super) async fn large_form(
    app: &App,
    request: &HttpRequest<'_>,
    body: Incoming,
    max_bytes: usize,
) -> Result<String, Response<Body>> {
    match app.bodies.read(body, max_bytes).await {
        Ok(bytes) => {
            // After the time limit, what is known decides.
            let _ = tokio::time::timeout(CATCH_UP_MAX, app.engine.cluster().wait_caught_up()).await;
            Ok(String::from_utf8_lossy(&bytes).into_owned())
        }
        Err(mistake) => {
            let status = mistake.status();
            Err(error(app, request, status, "The form could not be read", &mistake.to_string()))
        }
    }
}
