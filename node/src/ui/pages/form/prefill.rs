//! The first values of the form: from a stored silence, or from the parameters of a link.

use std::time::Duration;

use tocsin_core::label::Labels;
use tocsin_core::matcher::{Matcher, Matchers};
use tocsin_core::rights::{Rights, Role};
use tocsin_core::silence::{Silence, State};
use tocsin_service::duration::format_duration;

use super::fields::{SilenceForm, compile, row_of};
use super::times::{field, follow, zone};
use crate::app::{App, HttpRequest};
use crate::ui::parts::cover::ChosenAlerts;
use crate::ui::parts::frame::form_token;
use crate::ui::parts::params::AlertsParams;
use crate::ui::parts::scopes::{SILENCES_MAX, Scope, as_typed_host};
use crate::ui::parts::shown::Version;
use crate::ui::parts::submission::{ANNOTATION, Submission, is_part};

const LENGTH: Duration = Duration::from_hours(2);

/// `known` is the silence to edit or to recreate.
pub(super) fn form(
    app: &App,
    request: &HttpRequest<'_>,
    known: Option<&Silence>,
    is_edit: bool,
) -> SilenceForm {
    let query = request.query;
    let here = zone(query.last("zone"));

    let mut form = SilenceForm { zone: query.last("zone").to_owned(), ..SilenceForm::default() };
    form.token = form_token();
    form.version = known.filter(|_| is_edit).map_or_default(|one| Version::of([one]).to_string());
    if is_edit && known.is_some_and(|one| one.state(request.now) == State::Expired) {
        form.question =
            "This silence has expired or been replaced. Update creates a new one.".into();
    }

    let length = app.engine.options().silence_rules().allowed(LENGTH);
    (form.length, form.by) = (format_duration(length), "length");

    if let Some(known) = known {
        form.rows = known.matcher_sets.iter().flat_map(|set| set.iter()).map(row_of).collect();
        form.creator = known.created_by.to_string();
        form.comment = known.comment.to_string();

        let annotations = known.annotations.iter().filter(|(name, _)| *name != ANNOTATION);
        form.annotations = annotations.map(|(name, value)| (name.into(), value.into())).collect();

        if let Some((submission, _)) = Submission::find(app, request, &known.id) {
            add_parts(&submission, &mut form);
        }
        if is_edit && known.state(request.now) != State::Expired {
            form.starts = field(known.starts_at, &here);
            form.ends = field(known.ends_at, &here);
            form.by = "ends";
        }
    } else {
        read_link(app, request, &mut form);
    }

    add_team(&request.actor.rights, &mut form);
    if !is_edit || known.is_some_and(|one| is_part(one, request.now)) {
        form.offer_typed_host();
    }

    if let Some(name) = request.actor.name().filter(|_| form.creator.is_empty()) {
        name.clone_into(&mut form.creator);
    }
    if !query.last("duration").is_empty() {
        (form.length, form.by) = (query.last("duration").to_owned(), "length");
    }

    follow(&mut form, known.filter(|_| is_edit), request.now);
    form
}

/// A host's silences become one typed host, so that a change applies to all of them.
fn add_parts(submission: &Submission, form: &mut SilenceForm) {
    let silences = Vec::from_iter(submission.matcher_sets().take(SILENCES_MAX));

    if let Some(typed) = as_typed_host(&silences) {
        form.rows = typed.iter().map(row_of).collect();
        form.scope = Scope::Host;
    } else if let Some((first, others)) = silences.split_first() {
        form.rows = first.iter().map(row_of).collect();
        form.further = others.iter().map(ToString::to_string).collect();
    }
}

/// From the parameters of old and new links: `filter`, those of [`ChosenAlerts`], `without`, `comment`, `creator`.
fn read_link(app: &App, request: &HttpRequest<'_>, form: &mut SilenceForm) {
    let query = request.query;
    let params = AlertsParams::read(query, app.engine.matcher_mode());
    form.rows = params.matchers.iter().map(row_of).collect();
    if !params.mistakes.is_empty() {
        form.mistakes.push(("matchers", params.mistake()));
    }
    form.mistakes.extend(params.hints.into_iter().map(|hint| ("matchers", hint)));

    form.creator = query.last("creator").to_owned();
    form.comment = query.last("comment").to_owned();
    form.chosen = ChosenAlerts::query(query);

    if let Some(chosen) = ChosenAlerts::read(app, &request.actor.rights, &form.chosen) {
        add_chosen(app, request, &chosen, form);
    }
}

fn add_chosen(app: &App, request: &HttpRequest<'_>, chosen: &ChosenAlerts, form: &mut SilenceForm) {
    let rights = &request.actor.rights;
    let without = request.query.all("without").flat_map(|text| text.split(',')).map(str::trim);
    let silences = chosen.silences(app, rights, &Vec::from_iter(without));

    let mut refuse = |text: &str| form.mistakes.push(("matchers", text.to_owned()));
    match silences.split_first() {
        None if chosen.left_out > 0 => refuse("The selected alerts belong to other teams"),
        None => refuse("The selected alerts are no longer firing"),
        Some(_) if silences.len() > SILENCES_MAX => {
            refuse("These alerts would need too many silences. Search for a label's value instead");
        }
        Some((first, further)) => {
            form.rows.extend(first.iter().map(row_of));
            form.further = further.iter().map(ToString::to_string).collect();
        }
    }

    for scope in Scope::WIDER {
        let wider = scope.silences(&chosen.alerts, rights);
        if (1..=SILENCES_MAX).contains(&wider.len()) {
            form.wider.push((scope, wider.iter().map(ToString::to_string).collect()));
        }
    }

    let mut names = chosen.alerts.iter().map(|alert| alert.get("alertname"));
    if form.comment.is_empty()
        && let Some(name) = names.next()
        && names.all(|other| other == name)
    {
        form.comment = format!("Known: {name}");
    }
}

/// Adds the matchers of the visitor's first team that the other matchers do not contradict.
fn add_team(rights: &Rights, form: &mut SilenceForm) {
    let given: Matchers = form.filled().filter_map(compile).collect();
    if rights.covers_matchers(&given) {
        return;
    }

    let fits = |team: &&Labels| {
        given.iter().all(|one| team.find(one.name()).is_none_or(|value| one.matches(value)))
    };
    let team = rights.scopes(Role::Responder).find(fits).into_iter().flatten();
    let matchers = team.map(|(name, value)| Matcher::equal(name, value));

    form.has_only_team = form.rows.is_empty();
    form.rows.extend(matchers.filter(|one| !given.0.contains(one)).map(|one| row_of(&one)));
}
