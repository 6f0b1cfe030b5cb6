//! The buttons that expire and extend silences, and the question if a silence has changed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use http::{Response, StatusCode};
use hyper::body::Incoming;
use tocsin_core::silence::State;
use tocsin_core::time;
use tocsin_service::web::Body;

use super::silences::{STATES, ShownSilence, form, gone, link_to, shown};
use crate::access::Actor;
use crate::api::status_of;
use crate::app::{App, HttpRequest, Query};
use crate::engine::{SilenceError, SilenceWritten};
use crate::ui::parts::frame::{Frame, after_write, error, page_with};
use crate::ui::parts::params::AlertsParams;
use crate::ui::parts::shown::ShownVersions;
use crate::ui::parts::submission::Submission;

/// Asks before a button acts on silences that somebody else has changed.
#[derive(Template)]
#[template(path = "silence_question.html", whitespace = "minimize")]
struct QuestionPage<'a> {
    f: Frame,
    /// The address of the button's page, relative to the start page.
    to: &'a str,
    form: &'a Query<'a>,
    is_extension: bool,
    /// The unexpired silences of the button, each after its change, which may be empty.
    rows: Vec<(String, ShownSilence)>,
}

/// Ends or extends one silence.
pub(crate) async fn one(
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
    let Some((submission, _)) = Submission::find(app, request, id) else {
        return gone(app, request);
    };

    let to = format!("silences/{id}");
    if let Some(question) = question(app, request, (&to, &form), std::slice::from_ref(&submission))
    {
        return question;
    }
    match change(app, request, &submission, &form).await {
        Ok((done, written)) => after_write(app, request, &format!("../{to}?done={done}"), written),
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

    let ticked = BTreeSet::from_iter(form.all("id"));
    let mut chosen =
        Submission::all(&app.engine.find_silences(|_| true), &request.actor.rights, request.now);
    chosen.retain(|one| one.parts().iter().any(|part| ticked.contains(&*part.id)));

    let state =
        STATES.into_iter().find(|one| one.as_str() == form.last("state")).unwrap_or(State::Active);
    let query = request.query;
    let params = AlertsParams::read(query, app.engine.matcher_mode());
    let back = link_to(&params, query.last("affects") == "none", query.last("sort"), state, 0);
    if let Some(question) = question(app, request, (&back, &form), &chosen) {
        return question;
    }

    let (mut count, mut over, mut did) = (0, 0, "none");
    let mut written = SilenceWritten::default();
    let mut refusal = None;
    for submission in &chosen {
        match change(app, request, submission, &form).await {
            Ok(("over", _)) | Err(SilenceError::NotFound) => over += 1,
            Ok((done, one)) => {
                (count, did) = (count + 1, done);
                written.degraded |= one.degraded;
            }
            Err(mistake) => refusal = Some(mistake),
        }
    }

    if let Some(refusal) = refusal {
        let title = format!("{count} of {} silences were changed", form.all("id").count());
        return error(app, request, status_of(&refusal), &title, &refusal.to_string());
    }

    let to = match (count, over) {
        (0, 1..) => format!("{back}&done=over&count={over}"),
        (_, 0) => format!("{back}&done={did}&count={count}"),
        _ => format!("{back}&done={did}&count={count}&known={over}"),
    };
    after_write(app, request, &to, written)
}

/// `None` unless a silence that the button would still act on has changed since the page showed it.
/// The visitor's own change counts only for *Extend*, which would add its time a second time.
fn question(
    app: &App,
    request: &HttpRequest<'_>,
    (to, form): (&str, &Query<'_>),
    chosen: &[Submission],
) -> Option<Response<Body>> {
    let now = request.now;
    let visitor = visitor(request, form);
    let versions = ShownVersions::read(form);
    let is_extension = form.last("do") == "extend";
    let notice = |submission: &Submission| {
        let version = submission.ids().into_iter().find_map(|id| versions.get(id))?;
        let mut changes = submission.parts().iter().filter_map(|part| version.change(part, now));

        let change = changes.find(|change| is_extension || !change.is_by(visitor.shown_name()))?;
        if change.is_by(visitor.shown_name()) {
            return Some("You have changed this silence since you opened the page.".to_owned());
        }
        Some(change.sentence())
    };

    let unexpired = chosen.iter().filter(|one| one.first().state(now) != State::Expired);
    let rows = unexpired.map(|one| (notice(one).unwrap_or_default(), shown(one, request, 0)));
    let rows = Vec::from_iter(rows);
    if rows.iter().all(|(notice, _)| notice.is_empty()) {
        return None;
    }

    let f = Frame::new(app, request, "silences", "");
    let page = QuestionPage { f, to, form, is_extension, rows };
    Some(page_with(request, StatusCode::OK, &page))
}

fn visitor(request: &HttpRequest<'_>, form: &Query<'_>) -> Actor {
    request.actor.calling_itself(form.last("visitor"))
}

fn refused(app: &Arc<App>, request: &HttpRequest<'_>, mistake: &SilenceError) -> Response<Body> {
    let title = "The silence was not changed";
    error(app, request, status_of(mistake), title, &mistake.to_string())
}

/// Ends or extends a silence, as the button of the form says; returns what was done.
async fn change(
    app: &App,
    request: &HttpRequest<'_>,
    submission: &Submission,
    form: &Query<'_>,
) -> Result<(&'static str, SilenceWritten), SilenceError> {
    let actor = visitor(request, form);
    if form.last("do") != "extend" {
        let was_over = submission.first().state(request.now) == State::Expired;
        let written = app.engine.expire_silences_as(&actor, &submission.ids()).await?;
        return Ok((if was_over { "over" } else { "expired" }, written));
    }

    let by = time::natural::span(form.last("by")).unwrap_or(Duration::from_hours(1));
    let written = app.engine.extend_silences_as(&actor, submission.parts(), by).await?;
    Ok(written.map_or(("over", SilenceWritten::default()), |written| ("extended", written)))
}
