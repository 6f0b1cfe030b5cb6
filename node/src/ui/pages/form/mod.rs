//! `/silences/new` and `/silences/ID/edit`: the requests of the form for a silence.

mod command;
mod conflict;
mod fields;
mod hints;
mod prefill;
mod preview;
mod save;
#[cfg(test)]
mod tests;
mod times;
mod view;

use std::sync::Arc;

use http::{Response, StatusCode};
use hyper::body::Incoming;
use tocsin_core::rights::Role;
use tocsin_core::silence::{InvalidSilence, Silence, SilenceInput, State};
use tocsin_service::web::Body;

use super::silences::form as read_form;
use crate::app::{App, HttpRequest, Query};
use crate::engine::{SilenceError, SilenceWritten};
use crate::ui::parts::frame::{after_write, error, forbidden, not_found};
use crate::ui::parts::shown::Version;
use crate::ui::parts::submission::{Submission, is_part};
use fields::{field_of, read};
use save::{input, misread_value, new_ids, store};
use view::show;

/// How often an edit is decided anew because another write has come in between.
const TRIES_MAX: usize = 3;

/// The form with the values in its address.
pub(crate) async fn page(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    id: Option<&str>,
) -> Response<Body> {
    if let Some(answer) = refuse_viewer(app, request) {
        return answer;
    }

    let from = id.or_else(|| Some(request.query.last("recreate")).filter(|id| !id.is_empty()));
    let known = from.and_then(|id| app.engine.silence(id));
    if id.is_some() && known.is_none() {
        return not_found(app, request);
    }
    if id.is_some() && known.as_ref().is_some_and(|one| !request.actor.rights.covers_silence(one)) {
        return forbidden(app, request, Role::Responder);
    }
    if let Some(answer) = refuse_sets(app, request, known.as_deref()) {
        return answer;
    }

    let form = prefill::form(app, request, known.as_deref(), id.is_some());
    show(app, request, id, form, true, StatusCode::OK).await
}

/// Handles the posted form: computes times and preview; stores the silence if the button says so.
pub(crate) async fn post(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    id: Option<&str>,
    body: Incoming,
) -> Response<Body> {
    let text = match read_form(app, request, body).await {
        Ok(text) => text,
        Err(answer) => return answer,
    };
    let sent = Query::parse(&text);
    let current = id.and_then(|id| app.engine.silence(id));
    if let Some(answer) = refuse_sets(app, request, current.as_deref()) {
        return answer;
    }
    let mut form = read(&sent, app.engine.matcher_mode(), current.as_deref(), request.now);
    if let Some(name) = request.vouched_creator() {
        name.clone_into(&mut form.creator);
    }
    // Enter stores only matchers that have been previewed.
    let is_entered =
        sent.last("do") == "enter" && sent.last("was_matchers") == form.matchers_hash();
    if sent.last("do") != "save" && !is_entered {
        return show(app, request, id, form, false, StatusCode::OK).await;
    }

    let mut scoped = form.with_scope(app);
    let now = request.now;
    let redirect = |stored: &str, written| {
        let (up, done) = if id.is_some() { ("../../", "updated") } else { ("../", "created") };
        after_write(app, request, &format!("{up}silences/{stored}?done={done}"), written)
    };
    if let Some(earlier) = new_ids(&scoped).find_map(|id| app.engine.silence(&id)) {
        return redirect(&earlier.id, SilenceWritten::default());
    }

    scoped.mistakes.extend(misread_value(app, &form).map(|text| ("matchers", text)));
    if current.as_ref().is_some_and(|one| is_part(one, now) && one.state(now) == State::Expired) {
        let text = "This silence has expired or been replaced. Open it again from Silences";
        scoped.mistakes.push(("matchers", text.to_owned()));
    }
    let Some(input) = input(&mut scoped, id, request.now) else {
        form.mistakes = scoped.mistakes;
        return show(app, request, id, form, false, StatusCode::BAD_REQUEST).await;
    };

    let actor = request.actor.calling_itself(sent.last("visitor"));
    let mut tries = 1;
    let result = loop {
        let current = id.and_then(|id| app.engine.silence(id));
        if let Some(current) = &current
            && let Some(question) = conflict::question(&form, &input, current, now)
        {
            form.question = question;
            form.version = Version::of([&**current]).to_string();
            return show(app, request, id, form, false, StatusCode::CONFLICT).await;
        }

        // Every part must be as it was when the question was decided.
        let edited = edited(app, request, id);
        let parts = edited.iter().flat_map(Submission::parts);
        let parts = parts.filter(|part| Some(&*part.id) != id).chain(&current);
        let input =
            SilenceInput { read_at: parts.map(|one| one.updated_at).max(), ..input.clone() };

        match store(app, (&actor, now), &scoped, form.scope, edited.as_ref(), input).await {
            Err(SilenceError::Invalid(InvalidSilence::Changed)) if tries < TRIES_MAX => tries += 1,
            result => break result,
        }
    };

    match result {
        Ok(set) => redirect(&set.id, SilenceWritten { degraded: set.degraded }),
        Err(error) => {
            let status =
                if error.is_forbidden() { StatusCode::FORBIDDEN } else { StatusCode::BAD_REQUEST };
            form.mistakes.push(match error {
                SilenceError::Invalid(InvalidSilence::Rule(rule)) => {
                    (field_of(&rule), format!("Not saved: {rule}"))
                }
                error => ("matchers", error.to_string()),
            });
            show(app, request, id, form, false, status).await
        }
    }
}

/// The silence that the form edits, with its linked parts.
fn edited(app: &App, request: &HttpRequest<'_>, id: Option<&str>) -> Option<Submission> {
    Submission::find(app, request, id?).map(|(own, _)| own)
}

/// The page in place of a form, for a visitor who may not write silences.
pub(super) fn refuse_viewer(app: &App, request: &HttpRequest<'_>) -> Option<Response<Body>> {
    (!request.actor.rights.has(Role::Responder)).then(|| {
        let text = request.actor.denial(Role::Responder);
        error(app, request, StatusCode::OK, "Read-only access", &text)
    })
}

/// The page for a silence with several sets of matchers, which the form cannot show.
fn refuse_sets(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    silence: Option<&Silence>,
) -> Option<Response<Body>> {
    silence.filter(|silence| silence.matcher_sets.len() > 1)?;
    let text = "The silence has several sets of matchers. You can extend or expire it here, but editing needs the API.";
    Some(error(app, request, StatusCode::CONFLICT, "This silence cannot be edited here", text))
}
