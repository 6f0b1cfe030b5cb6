//! Checks the form and stores its silences.

use std::collections::BTreeSet;

use jiff::Timestamp;
use tocsin_core::label::Labels;
use tocsin_core::silence::{SilenceInput, check_sets};

use super::fields::{ROWS_MAX, SilenceForm, further, raw, row_of};
use crate::app::{App, HttpRequest};
use crate::engine::{SilenceError, SilenceSet};
use crate::ui::parts::scopes::Scope;
use crate::ui::parts::submission::{self, ANNOTATION};

/// The silence to store; `None` with the mistakes noted in the form.
pub(super) fn input(
    form: &mut SilenceForm,
    id: Option<&str>,
    now: Timestamp,
) -> Option<SilenceInput> {
    let (starts, ends) = (form.start_at, form.end_at);
    let mut wrong = |field, text: &str| form.mistakes.push((field, text.to_owned()));
    match ends {
        Some(ends) if ends <= starts.unwrap_or(now) => {
            wrong("ends", "The end must be after the start");
        }
        Some(ends) if ends < now => wrong("ends", "The end is in the past"),
        _ => {}
    }
    if form.creator.is_empty() {
        wrong("creator", "Enter your name");
    }
    if form.comment.is_empty() {
        wrong("comment", "Say why, for whoever is on call");
    }
    if form.rows.iter().any(|row| row.name.is_empty()) {
        wrong("matchers", "Every matcher needs a label name");
    }
    if form.rows.is_empty() {
        wrong("matchers", "Add at least one matcher");
    }
    if form.rows.len() > ROWS_MAX {
        wrong("matchers", "These are too many matchers for the form");
    }
    let names: BTreeSet<&str> = form.annotations.iter().map(|(name, _)| name.as_str()).collect();
    if names.contains("") {
        wrong("annotations", "Every annotation needs a name");
    }
    if names.len() < form.annotations.len() {
        wrong("annotations", "Two annotations have the same name");
    }
    if !form.mistakes.is_empty() {
        return None;
    }
    Some(SilenceInput {
        id: id.unwrap_or("").into(),
        matcher_sets: vec![form.rows.iter().map(raw).collect()],
        starts_at: starts,
        ends_at: ends,
        created_by: form.creator.as_str().into(),
        comment: form.comment.as_str().into(),
        annotations: Labels::new(form.annotations.iter().map(|(n, v)| (n.as_str(), v.as_str()))),
    })
}

/// Stores the further silences and then the form's own. After a failure, none stays in effect.
pub(super) async fn store(
    app: &App,
    request: &HttpRequest<'_>,
    form: &SilenceForm,
    scope: Scope,
    mut input: SilenceInput,
) -> Result<SilenceSet, SilenceError> {
    if let Some(mark) = mark(app, form, scope, &input.id) {
        let own = input.annotations.iter().filter(|(name, _)| *name != ANNOTATION);
        input.annotations = own.chain([(ANNOTATION, &*mark)]).collect();
    }

    let mut stored = Vec::new();
    let store_all = async {
        for text in &form.further {
            let matchers = further(app, text).iter().map(|matcher| raw(&row_of(matcher))).collect();
            let part =
                SilenceInput { id: "".into(), matcher_sets: vec![matchers], ..input.clone() };
            stored.push(app.engine.set_silence_as(request.actor, part).await?.id);
        }
        app.engine.set_silence_as(request.actor, input).await
    };
    let result = store_all.await;

    if result.is_err() && !stored.is_empty() {
        let ids = Vec::from_iter(stored.iter().map(|id| &**id));
        app.engine.expire_silences_as(request.actor, &ids).await?;
    }
    result
}

/// Links several new silences. An edited part keeps its mark, so the others still lead to it.
fn mark(app: &App, form: &SilenceForm, scope: Scope, edited: &str) -> Option<String> {
    if !edited.is_empty() {
        return app.engine.silence(edited)?.annotations.find(ANNOTATION).map(str::to_owned);
    }
    if form.further.is_empty() {
        return None;
    }

    let rows = Vec::from_iter(form.rows.iter().map(raw));
    let mut silences = check_sets(&[rows], app.engine.matcher_mode().names()).ok()?;
    silences.extend(form.further.iter().map(|text| further(app, text)));
    Some(submission::mark(scope, &silences))
}
