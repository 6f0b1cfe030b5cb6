//! Checks the form and stores its silences.

use std::collections::BTreeSet;

use jiff::Timestamp;
use tocsin_core::label::Labels;
use tocsin_core::matcher::{Matcher, Matchers};
use tocsin_core::silence::{SilenceInput, check_sets};

use super::fields::{MatcherRow, ROWS_MAX, SilenceForm, compile, further, raw, row_of};
use crate::access::Actor;
use crate::app::App;
use crate::engine::{AlertQuery, SilenceError, SilenceSet, derived_id};
use crate::message::HOSTS;
use crate::ui::parts::scopes::{SILENCES_MAX, Scope};
use crate::ui::parts::submission::{self, ANNOTATION, Submission};
use crate::ui::parts::typed;

/// The IDs for the form's new silences, which a second submission of equal content gets again.
pub(super) fn new_ids(form: &SilenceForm) -> impl Iterator<Item = Box<str>> + use<> {
    let SilenceForm { further, starts, creator, comment, annotations, .. } = form;
    let end = if form.by == "ends" { &form.ends } else { &form.length };
    let content = (form.matchers_hash(), further, starts, end, creator, comment, annotations);

    let content = format!("{content:?}");
    let token = form.token.clone();
    (0..SILENCES_MAX).map(move |part| derived_id(&token, &format!("{part} {content}")))
}

/// The mistake of a typed value that no alert has, and that was probably not meant literally.
pub(super) fn misread_value(app: &App, form: &SilenceForm) -> Option<String> {
    let is_unknown = |row: &MatcherRow| {
        let matchers = Vec::from_iter(compile(row));
        app.engine.find_alerts(&AlertQuery { matchers, ..AlertQuery::default() }).is_empty()
    };

    form.filled()
        .filter(|row| !row.is_exact)
        .find_map(|row| quoted_value(row).or_else(|| list_as_host(row)).filter(|_| is_unknown(row)))
}

/// The field for a value takes no quotes. Whoever means them can paste a whole matcher.
fn quoted_value(row: &MatcherRow) -> Option<String> {
    let inner = typed::inside_quotes(&row.value).filter(|inner| !inner.is_empty())?;

    Some(format!(
        "The value {} would include its quotes, so write {inner} instead. To keep the quotes, \
         paste {} into an empty row",
        row.value,
        raw(row)
    ))
}

/// A browser turns the line ends of a pasted list of hosts or pods into blanks.
fn list_as_host(MatcherRow { name, value, .. }: &MatcherRow) -> Option<String> {
    let is_name = HOSTS.contains(&&**name) || name == "pod";
    if !(value.contains('\n') || (is_name && value.contains(' '))) {
        return None;
    }

    let hosts = Vec::from_iter(value.split_whitespace()).join("|");
    Some(format!(
        "No alert has this {name} with blanks. For several values, choose =~ and write {hosts}. \
         To keep the blanks, paste {} into an empty row",
        Matcher::equal(&**name, &**value)
    ))
}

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
        new_id: new_ids(form).next().unwrap_or_default(),
        read_at: None,
        matcher_sets: vec![form.rows.iter().map(raw).collect()],
        starts_at: starts,
        ends_at: ends,
        created_by: form.creator.as_str().into(),
        comment: form.comment.as_str().into(),
        annotations: Labels::new(form.annotations.iter().map(|(n, v)| (n.as_str(), v.as_str()))),
    })
}

/// Stores the form's own silence and the further ones. They take the place of all `edited` parts.
pub(super) async fn store(
    app: &App,
    (actor, now): (&Actor, Timestamp),
    form: &SilenceForm,
    scope: Scope,
    edited: Option<&Submission>,
    input: SilenceInput,
) -> Result<SilenceSet, SilenceError> {
    let has_parts = edited.is_some_and(|edited| submission::is_part(edited.first(), now));
    let old_mark = edited.and_then(|edited| edited.first().annotations.find(ANNOTATION));
    if !has_parts && form.further.is_empty() {
        return app.engine.set_silence_as(actor, marked(input, old_mark)).await;
    }

    let mut silences = check_sets(&input.matcher_sets, app.engine.matcher_mode().names())?;
    silences.extend(form.further.iter().map(|text| further(app, text)));

    // With the old mark, the parts of other teams still lead to the edited parts.
    let is_unchanged =
        edited.is_some_and(|edited| silences.iter().all(|one| edited.began_with(one)));
    let new_mark = submission::mark(scope, &silences, &input.new_id);
    let input = match is_unchanged || silences.len() == 1 {
        true => marked(input, old_mark),
        false => marked(input, Some(&new_mark)),
    };

    let mut new_ids = new_ids(form);
    let part = |(id, matchers): (&str, &Matchers)| SilenceInput {
        id: id.into(),
        new_id: new_ids.next().unwrap_or_default(),
        matcher_sets: vec![matchers.iter().map(|matcher| raw(&row_of(matcher))).collect()],
        ..input.clone()
    };
    let inputs = with_ids(&silences, edited).into_iter().map(part).collect();

    let old = edited.map_or_default(Submission::ids);
    app.engine.replace_silences_as(actor, &old, inputs).await
}

/// Each silence with the ID of the part that has its matchers, or else with an empty ID. Leaves out
/// the parts that have expired or been separated while the form was open.
fn with_ids<'a>(
    silences: &'a [Matchers],
    edited: Option<&'a Submission>,
) -> Vec<(&'a str, &'a Matchers)> {
    let mut taken = BTreeSet::new();
    let with_id = |matchers| match edited.and_then(|edited| edited.part_with(matchers)) {
        Some(part) => taken.insert(&part.id).then_some((&*part.id, matchers)),
        None if edited.is_some_and(|edited| edited.began_with(matchers)) => None,
        None => Some(("", matchers)),
    };

    silences.iter().filter_map(with_id).collect()
}

fn marked(mut input: SilenceInput, mark: Option<&str>) -> SilenceInput {
    if let Some(mark) = mark {
        let own = input.annotations.iter().filter(|(name, _)| *name != ANNOTATION);
        input.annotations = own.chain([(ANNOTATION, mark)]).collect();
    }
    input
}
