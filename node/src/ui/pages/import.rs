//! `/silences/import`: silences from JSON, as the API and amtool write them, with a preview.

use std::collections::HashSet;
use std::sync::Arc;

use askama::Template;
use http::{Response, StatusCode};
use hyper::body::Incoming;
use jiff::Timestamp;
use tocsin_core::matcher::Matchers;
use tocsin_core::silence::{self, SilenceInput, State};
use tocsin_service::web::Body;

use crate::api::{exported_silences, silence_input};
use crate::app::{App, HttpRequest, Query};
use crate::ui::parts::frame::{Frame, error, page_with, see_other};
use crate::ui::parts::when::When;

/// Largest form, in bytes: encoding makes a text larger by half.
const BODY_MAX_BYTES: usize = 8 << 20;
/// Silences in one text.
const SILENCES_MAX: usize = 5_000;

#[derive(Template)]
#[template(path = "silence_import.html", whitespace = "minimize")]
struct ImportPage {
    f: Frame,
    text: String,
    mistake: String,
    looked: bool,
    ready: Vec<Ready>,
    ended: usize,
    known: usize,
    wrong: Vec<(usize, String)>,
}

/// A valid silence.
struct Ready {
    /// Its position in the text, from 1.
    number: usize,
    comment: String,
    creator: String,
    ends: When,
    matchers: Vec<String>,
    input: SilenceInput,
    is_permitted: bool,
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    if let Some(answer) = super::form::refuse_viewer(app, request) {
        return answer;
    }
    show(app, request, String::new(), None, StatusCode::OK)
}

/// The silences of a text.
#[derive(Default)]
struct ImportedText {
    mistake: String,
    ready: Vec<Ready>,
    ended: usize,
    known: usize,
    wrong: Vec<(usize, String)>,
    /// Whether any silence is wrong because it is outside the visitor's scope.
    has_forbidden: bool,
}

/// Shows the silences of the text, and stores them if the button says so.
pub(crate) async fn post(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Response<Body> {
    let body = match app.bodies.read(body, BODY_MAX_BYTES).await {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(mistake) => {
            let status = mistake.status();
            return error(app, request, status, "The form could not be read", &mistake.to_string());
        }
    };
    let sent = Query::parse(&body);
    let text = sent.last("json").trim().to_owned();
    let mut found = look(app, request, &text);
    if sent.last("do") != "save" || (found.ready.is_empty() && !found.has_forbidden) {
        let status =
            if found.mistake.is_empty() { StatusCode::OK } else { StatusCode::BAD_REQUEST };
        return show(app, request, text, Some(found), status);
    }
    let mut count = 0;
    for one in std::mem::take(&mut found.ready) {
        match app.engine.set_silence_as(request.actor, one.input).await {
            Ok(_) => count += 1,
            Err(mistake) => found.wrong.push((one.number, mistake.to_string())),
        }
    }
    if found.wrong.is_empty() {
        return see_other(&format!("../silences?done=imported&count={count}"));
    }
    found.wrong.sort_unstable();
    found.mistake = format!("{count} were imported, the ones below were refused.");
    let status = if found.has_forbidden { StatusCode::FORBIDDEN } else { StatusCode::BAD_REQUEST };
    show(app, request, text, Some(found), status)
}

fn look(app: &App, request: &HttpRequest<'_>, text: &str) -> ImportedText {
    let list = match exported_silences(text) {
        (list, None) => list,
        (_, Some(mistake)) => return ImportedText { mistake, ..ImportedText::default() },
    };
    if list.len() > SILENCES_MAX {
        let mistake =
            format!("Cannot import {} silences at once: the limit is {SILENCES_MAX}", list.len());
        return ImportedText { mistake, ..ImportedText::default() };
    }
    let here = app.engine.find_silences(|one| one.state(request.now) != State::Expired);
    let here: HashSet<_> = here
        .iter()
        .map(|one| said(Some(one.ends_at), &one.comment, words(&one.matcher_sets)))
        .collect();
    let mut found = ImportedText::default();
    for (number, one) in (1..).zip(&list) {
        match read(app, request, number, one) {
            Err(why) => found.wrong.push((number, why)),
            Ok(one) if one.input.ends_at.is_none_or(|ends| ends <= request.now) => found.ended += 1,
            Ok(one) if here.contains(&one.said()) => found.known += 1,
            Ok(one) if !one.is_permitted => {
                found.has_forbidden = true;
                found.wrong.push((number, request.actor.out_of_scope().to_string()));
            }
            Ok(one) => found.ready.push(one),
        }
    }
    found
}

fn read(app: &App, request: &HttpRequest<'_>, number: usize, json: &str) -> Result<Ready, String> {
    let mut input = silence_input(json)?;
    input.id = "".into();
    if let Some(name) = request.vouched_creator() {
        input.created_by = name.into();
    }
    let sets = silence::check_sets(&input.matcher_sets, app.engine.matcher_mode().names());
    let sets = sets.map_err(|error| error.to_string())?;
    Ok(Ready {
        number,
        comment: input.comment.to_string(),
        creator: input.created_by.to_string(),
        ends: When::distance(input.ends_at.unwrap_or(request.now), request.now),
        matchers: words(&sets),
        is_permitted: sets.iter().all(|set| request.actor.rights.covers_matchers(set)),
        input,
    })
}

/// The fields in which equal silences agree: end, comment, matchers in any order.
type Said = (Option<Timestamp>, String, Vec<String>);

fn said(ends_at: Option<Timestamp>, comment: &str, mut matchers: Vec<String>) -> Said {
    matchers.sort_unstable();
    (ends_at, comment.to_owned(), matchers)
}

impl Ready {
    fn said(&self) -> Said {
        said(self.input.ends_at, &self.input.comment, self.matchers.clone())
    }
}

fn words(sets: &[Matchers]) -> Vec<String> {
    sets.iter().flat_map(|set| set.iter().map(ToString::to_string)).collect()
}

fn show(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    text: String,
    found: Option<ImportedText>,
    status: StatusCode,
) -> Response<Body> {
    let looked = found.as_ref().is_some_and(|one| one.mistake.is_empty() || !one.wrong.is_empty());
    let ImportedText { mistake, ready, ended, known, wrong, .. } = found.unwrap_or_default();
    let f = Frame::new(app, request, "form", "cluster");
    page_with(request, status, &ImportPage { f, text, mistake, looked, ready, ended, known, wrong })
}
