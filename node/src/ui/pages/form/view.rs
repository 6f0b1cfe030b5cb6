//! Renders the form.

use std::sync::Arc;

use askama::Template;
use http::{Response, StatusCode};
use tocsin_core::silence::State;
use tocsin_core::time::natural;
use tocsin_service::web::Body;

use super::command::{amtool, curl, curl_expire, link};
use super::fields::{MatcherRow, SilenceForm, field_of, one_line};
use super::preview::Preview;
use crate::app::{App, HttpRequest};
use crate::ui::parts::frame::{Frame, page_with};
use crate::ui::parts::scopes::Scope;
use crate::ui::parts::submission::Submission;

/// Buttons for lengths: text and value.
const QUICK: [(&str, &str); 6] = [
    ("15 min", "15m"),
    ("1 h", "1h"),
    ("4 h", "4h"),
    ("1 d", "1d"),
    ("until 9:00", "until 9:00"),
    ("1 week", "1w"),
];

#[derive(Template)]
#[template(path = "silence_form.html", whitespace = "minimize")]
struct FormPage {
    f: Frame,
    id: String,
    form: SilenceForm,
    quick: Vec<(&'static str, &'static str)>,
    /// What the node asks of silences, by field.
    rules: Vec<(&'static str, String)>,
    preview: Preview,
    forced: bool,
    /// The field that has the focus; may be empty.
    focus: &'static str,
    amtool: String,
    curl: String,
    /// A link holds the matchers of only one silence.
    copy: Option<String>,
}

impl FormPage {
    fn rule(&self, field: &str) -> Option<&str> {
        self.rules.iter().find(|(name, _)| *name == field).map(|(_, text)| text.as_str())
    }
}

pub(super) async fn show(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    id: Option<&str>,
    mut form: SilenceForm,
    is_fresh: bool,
    status: StatusCode,
) -> Response<Body> {
    let forced = request.vouched_creator();
    if let Some(name) = forced {
        name.clone_into(&mut form.creator);
    }

    let preview = Preview::new(app, request, id.filter(|_| !is_fresh), &mut form).await;
    let scoped = form.with_scope(app);
    if form.rows.is_empty() || form.rows.last().is_some_and(|row| !row.name.is_empty()) {
        form.rows.push(MatcherRow { op: "=".to_owned(), ..MatcherRow::default() });
    }

    let edited = super::edited(app, request, id);
    let old = edited.as_ref().map_or_default(Submission::ids);
    let is_running = |edited: &Submission| edited.first().state(request.now) != State::Expired;
    let replaced = if edited.as_ref().is_some_and(is_running) { &old[..] } else { &[] };

    let further = scoped.further_forms(app);
    let mut amtool_lines = Vec::from_iter(further.iter().map(|form| amtool(form, &[])));
    amtool_lines.push(amtool(&scoped, replaced));

    // A post can edit only one silence.
    let mut curl_lines = vec![curl(app, &scoped, id.filter(|_| old.len() == 1))];
    curl_lines.extend(further.iter().map(|form| curl(app, form, None)));
    curl_lines.extend(replaced.iter().filter(|_| old.len() > 1).map(|id| curl_expire(app, id)));

    let rules = app.engine.options().silence_rules();
    let is_allowed =
        |length: &str| natural::span(length).is_none_or(|span| rules.allowed(span) == span);
    let page = FormPage {
        f: Frame::new(app, request, "form", "cluster"),
        id: id.unwrap_or("").to_owned(),
        quick: QUICK.into_iter().filter(|(_, length)| is_allowed(length)).collect(),
        rules: rules.all().map(|rule| (field_of(&rule), rule.to_string())).collect(),
        preview,
        forced: forced.is_some(),
        focus: form.focus(is_fresh),
        amtool: amtool_lines.join("\n"),
        curl: curl_lines.join("\n"),
        copy: scoped.further.is_empty().then(|| link(&scoped, request.now)),
        form,
    };
    page_with(request, status, &page)
}
