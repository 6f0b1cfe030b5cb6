//! `/silences/import`: silences from JSON, as the API and amtool write them, with a preview.

mod muting;

use std::sync::Arc;

use askama::Template;
use http::{Response, StatusCode};
use hyper::body::Incoming;
use tocsin_core::matcher::Matchers;
use tocsin_core::silence::{self, SilenceInput};
use tocsin_service::web::Body;

use crate::api::{exported_silences, silence_input};
use crate::app::{App, HttpRequest, Query};
use crate::engine::derived_id;
use crate::ui::parts::frame::{Frame, error, page_with, see_other};
use crate::ui::parts::when::When;
use muting::{Muting, Subject};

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
    comment: String,
    creator: String,
    ends: When,
    matchers: Vec<String>,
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
    /// What stores them, each with the number of an entry.
    edits: Vec<(usize, SilenceInput)>,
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
    let mut found = look(app, request, &text, sent.last("token"));
    if sent.last("do") != "save" || (found.ready.is_empty() && !found.has_forbidden) {
        let status =
            if found.mistake.is_empty() { StatusCode::OK } else { StatusCode::BAD_REQUEST };
        return show(app, request, text, Some(found), status);
    }
    let mut count = 0;
    found.ready.clear();
    for (number, input) in std::mem::take(&mut found.edits) {
        match app.engine.set_silence_as(request.actor, input).await {
            Ok(_) => count += 1,
            Err(mistake) => found.wrong.push((number, mistake.to_string())),
        }
    }
    if found.wrong.is_empty() {
        let known = found.known;
        return see_other(&format!("../silences?done=imported&count={count}&known={known}"));
    }
    found.wrong.sort_unstable();
    found.mistake = format!("{count} were imported, the ones below were refused.");
    let status = if found.has_forbidden { StatusCode::FORBIDDEN } else { StatusCode::BAD_REQUEST };
    show(app, request, text, Some(found), status)
}

fn look(app: &App, request: &HttpRequest<'_>, text: &str, token: &str) -> ImportedText {
    let list = match exported_silences(text) {
        (list, None) => list,
        (_, Some(mistake)) => return ImportedText { mistake, ..ImportedText::default() },
    };
    if list.len() > SILENCES_MAX {
        let mistake =
            format!("Cannot import {} silences at once: the limit is {SILENCES_MAX}", list.len());
        return ImportedText { mistake, ..ImportedText::default() };
    }

    let mut muting = Muting::of(app, request.now);
    let mut found = ImportedText::default();
    for (number, json) in (1..).zip(&list) {
        let (one, subject, input) = match read(app, request, json) {
            Ok(read) => read,
            Err(why) => {
                found.wrong.push((number, why));
                continue;
            }
        };

        if input.ends_at.is_none_or(|ends| ends <= request.now) {
            found.ended += 1;
        } else if muting.covers(&subject, &input) {
            found.known += 1;
        } else if !one.is_permitted {
            found.has_forbidden = true;
            found.wrong.push((number, request.actor.out_of_scope().to_string()));
        } else {
            muting.add(number, subject, SilenceInput { new_id: derived_id(token, json), ..input });
            found.ready.push(one);
        }
    }

    ImportedText { edits: muting.into_edits(), ..found }
}

fn read(
    app: &App,
    request: &HttpRequest<'_>,
    json: &str,
) -> Result<(Ready, Subject, SilenceInput), String> {
    let mut input = silence_input(json)?;
    input.id = "".into();
    if let Some(name) = request.vouched_creator() {
        input.created_by = name.into();
    }
    let sets = silence::check_sets(&input.matcher_sets, app.engine.matcher_mode().names());
    let sets = sets.map_err(|error| error.to_string())?;

    let ready = Ready {
        comment: input.comment.to_string(),
        creator: input.created_by.to_string(),
        ends: When::distance(input.ends_at.unwrap_or(request.now), request.now),
        matchers: words(&sets),
        is_permitted: sets.iter().all(|set| request.actor.rights.covers_matchers(set)),
    };
    Ok((ready, Subject::new(&sets, &input.comment), input))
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
