//! `/silences/new` and `/silences/ID/edit`: the form for a silence. The server computes the end from the length or the length from
//! the end, whichever was changed, and lists the alerts that the silence would match.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use http::{Response, StatusCode};
use hyper::body::Incoming;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matcher, Matchers, Mode, parse_matchers};
use tocsin_core::rights::{Rights, Role};
use tocsin_core::silence::rules::SilenceRule;
use tocsin_core::silence::{self, Edit, InvalidSilence, RawMatcher, Silence, SilenceInput, State};
use tocsin_core::time::{self, natural, natural::Here};
use tocsin_service::clock::time_zone;
use tocsin_service::duration::format_duration;
use tocsin_service::web::Body;

use super::silences::form as read_form;
use crate::app::{App, HttpRequest, Query};
use crate::engine::{SilenceError, SilenceSet};
use crate::ui::parts::command::{arguments, shell, word};
use crate::ui::parts::cover::{ChosenAlerts, Coverage};
use crate::ui::parts::frame::{Frame, forbidden, page_with, see_other};
use crate::ui::parts::host;
use crate::ui::parts::params::{AlertsParams, TOO_COSTLY};

const LENGTH: Duration = Duration::from_secs(2 * 3600);
/// Matchers of one form.
const ROWS_MAX: usize = 64;
/// Further silences of one form.
const FURTHER_MAX: usize = 15;
/// Matchers of chosen alerts that are shown without unfolding them.
const SHOWN_MAX: usize = 4;
/// Label values offered for one name.
const OFFERED_MAX: usize = 60;
/// The fields that can be wrong, as they follow each other on the page.
const FIELDS: [&str; 7] =
    ["length", "ends", "starts", "creator", "comment", "matchers", "annotations"];
/// Buttons for lengths: text and value.
const QUICK: [(&str, &str); 6] = [
    ("15 min", "15m"),
    ("1 h", "1h"),
    ("4 h", "4h"),
    ("1 d", "1d"),
    ("tomorrow 9:00", "tomorrow 9:00"),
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
    names: Vec<String>,
    preview: Option<Preview>,
    forced: bool,
    /// The field that has the focus; may be empty.
    focus: &'static str,
    amtool: String,
    curl: String,
    copy: String,
}

impl FormPage {
    fn rule(&self, field: &str) -> Option<&str> {
        self.rules.iter().find(|(name, _)| *name == field).map(|(_, text)| text.as_str())
    }
}

/// The field that a rule is about.
fn field_of(rule: &SilenceRule) -> &'static str {
    match rule {
        SilenceRule::Duration(_) => "length",
        SilenceRule::Comment(_) => "comment",
        SilenceRule::Matchers(_) => "matchers",
    }
}

/// The values of all fields.
#[derive(Default, Clone)]
struct SilenceForm {
    rows: Vec<MatcherRow>,
    /// The matchers of further silences with the same other fields, as `{a="b"}`.
    further: Vec<String>,
    /// The silences that would cover the whole host instead, written as `further` is.
    host: Vec<String>,
    /// The visitor has chosen `host`.
    is_host_chosen: bool,
    /// Times as the fields have them; an empty start is now.
    starts: String,
    length: String,
    ends: String,
    /// Which of `length` and `ends` was changed last; the other is computed.
    by: &'static str,
    start_at: Option<Timestamp>,
    end_at: Option<Timestamp>,
    zone: String,
    creator: String,
    comment: String,
    mistakes: Vec<(&'static str, String)>,
    /// Names and values.
    annotations: Vec<(String, String)>,
    /// See [`ChosenAlerts::query`].
    chosen: String,
    /// The rows were pre-filled with nothing but the visitor's team.
    has_only_team: bool,
}

#[derive(Default, Clone)]
struct MatcherRow {
    name: String,
    op: String,
    value: String,
    values: Vec<String>,
}

struct Preview {
    covers: Coverage,
    /// What storing would do to the edited silence.
    change: &'static str,
    /// See [`ChosenAlerts::left_out`].
    left_out: usize,
    /// The firing alerts of the form's own matchers, whichever scope is chosen.
    own_count: usize,
    /// The matchers of the whole host in words, and its firing alerts.
    host: Option<(String, usize)>,
    /// A value that looks like a regular expression, although its operator is `=`.
    pattern: Option<String>,
}

impl SilenceForm {
    /// The form with the matchers of the chosen scope.
    fn with_scope(&self, app: &App) -> Self {
        let mut form = self.clone();
        if let Some((first, others)) = self.host.split_first().filter(|_| self.is_host_chosen) {
            form.rows = further(app, first).iter().map(row_of).collect();
            form.further = others.to_vec();
            form.host.clear();
            form.chosen.clear();
            form.mistakes.retain(|(field, _)| *field != "matchers");
        }
        form
    }

    /// Whether the matchers are few enough to be shown outside their fields.
    fn shows_matchers(&self) -> bool {
        self.host.is_empty()
            && (self.chosen.is_empty()
                || self.further.is_empty() && self.filled().count() <= SHOWN_MAX)
    }

    fn mistake(&self, field: &str) -> &str {
        self.mistakes.iter().find(|(name, _)| *name == field).map_or("", |(_, text)| text)
    }

    /// The matchers that have a name.
    fn filled(&self) -> impl Iterator<Item = &MatcherRow> {
        self.rows.iter().filter(|row| !row.name.is_empty())
    }

    /// Tells whether the matchers have changed since they were shown.
    fn matchers_hash(&self) -> String {
        let texts: String = self.filled().map(|row| raw(row).to_string()).collect();
        format!("{:x}", xxhash_rust::xxh3::xxh3_64(texts.as_bytes()))
    }

    /// The first field that is wrong; on a fresh form else the first that must be filled in.
    fn focus(&self, is_fresh: bool) -> &'static str {
        match FIELDS.into_iter().find(|field| !self.mistake(field).is_empty()) {
            Some(field) => field,
            None if !is_fresh => "",
            None if self.has_only_team || self.filled().next().is_none() => "matchers",
            None if self.creator.is_empty() => "creator",
            None => "comment",
        }
    }

    /// The annotations and an empty one to fill in.
    fn notes(&self) -> impl Iterator<Item = (&str, &str)> {
        let notes = self.annotations.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        notes.chain([("", "")])
    }

    fn zone_shown(&self) -> &str {
        if time_zone(&self.zone).is_some() { &self.zone } else { "UTC" }
    }
}

/// A time as a date field has it.
fn field(at: Timestamp, zone: &TimeZone) -> String {
    zone.to_datetime(at).strftime("%Y-%m-%dT%H:%M").to_string()
}

fn moment(text: &str, zone: &TimeZone) -> Option<Timestamp> {
    if let Ok(at) = text.parse::<Timestamp>() {
        return Some(at);
    }
    let at: jiff::civil::DateTime = text.trim().parse().ok()?;
    zone.to_timestamp(at).ok()
}

fn zone(name: &str) -> TimeZone {
    time_zone(name).unwrap_or(TimeZone::UTC)
}

/// The form with the values in its address.
pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>, id: Option<&str>) -> Response<Body> {
    let query = request.query;
    let here = zone(query.last("zone"));
    if let Some(answer) = refuse_viewer(app, request) {
        return answer;
    }
    let mut form = SilenceForm { zone: query.last("zone").to_owned(), ..SilenceForm::default() };
    let from = id.or_else(|| Some(query.last("recreate")).filter(|id| !id.is_empty()));
    let known = from.and_then(|id| app.engine.silence(id));
    if id.is_some() && known.is_none() {
        return crate::ui::parts::frame::not_found(app, request);
    }
    if id.is_some() && known.as_ref().is_some_and(|one| !request.actor.rights.covers_silence(one)) {
        return forbidden(app, request, Role::Responder);
    }
    if let Some(answer) = refuse_sets(app, request, known.as_deref()) {
        return answer;
    }
    let length = app.engine.options().silence_rules().allowed(LENGTH);
    (form.length, form.by) = (format_duration(length), "length");
    if let Some(known) = &known {
        form.rows = known.matcher_sets.iter().flat_map(|set| set.iter()).map(row_of).collect();
        form.creator = known.created_by.to_string();
        form.comment = known.comment.to_string();
        form.annotations =
            known.annotations.iter().map(|(n, v)| (n.to_owned(), v.to_owned())).collect();
        if id.is_some() && known.state(request.now) != State::Expired {
            form.starts = field(known.starts_at, &here);
            form.ends = field(known.ends_at, &here);
            form.by = "ends";
        }
    } else {
        prefill(app, request, &mut form);
    }
    add_team(&request.actor.rights, &mut form);
    if let Some(name) = request.actor.name().filter(|_| form.creator.is_empty()) {
        name.clone_into(&mut form.creator);
    }
    if !query.last("duration").is_empty() {
        (form.length, form.by) = (query.last("duration").to_owned(), "length");
    }
    follow(&mut form, known.as_deref().filter(|_| id.is_some()), request.now);
    show(app, request, id, form, true, StatusCode::OK)
}

/// The page in place of a form, for a visitor who may not write silences.
pub(super) fn refuse_viewer(app: &App, request: &HttpRequest<'_>) -> Option<Response<Body>> {
    (!request.actor.rights.has(Role::Responder)).then(|| {
        let text = request.actor.denial(Role::Responder);
        crate::ui::parts::frame::error(app, request, StatusCode::OK, "Read-only access", &text)
    })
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

/// Computes `length` from `ends` or the reverse. Fields have no seconds: a time that a field shows as in `current` is that of
/// `current`.
fn follow(form: &mut SilenceForm, current: Option<&Silence>, now: Timestamp) {
    let here = zone(&form.zone);
    let written = Here { now, zone: here.clone() };
    if let Some((starts, ends)) = written.period(&form.length).filter(|_| form.by == "length") {
        // One that has begun is silenced from now on.
        form.starts = if now < starts { field(starts, &here) } else { String::new() };
        (form.ends, form.by) = (field(ends, &here), "ends");
    }
    let read = |text: &str, known: Option<Timestamp>| match known {
        Some(known) if field(known, &here) == text => Some(known),
        _ => moment(text, &here),
    };
    form.start_at = read(&form.starts, current.map(|silence| silence.starts_at));
    if form.start_at.is_none() && !form.starts.is_empty() {
        form.mistakes.push(("starts", "Not a date and time".to_owned()));
    }
    let from = form.start_at.unwrap_or(now);
    if form.by == "ends" {
        form.end_at = read(&form.ends, current.map(|silence| silence.ends_at));
        match form.end_at {
            Some(ends) => form.length = format_duration(minutes(time::since(ends, from))),
            None => form.mistakes.push(("ends", "Not a date and time".to_owned())),
        }
        return;
    }
    form.end_at = written.end(&form.length, from);
    match form.end_at {
        Some(ends) => form.ends = field(ends, &here),
        None => {
            let say = "Try 90m, 2 hours, until 6pm, or tomorrow 9:00 to 11:00";
            form.mistakes.push(("length", say.to_owned()));
        }
    }
}

/// To the full minute.
fn minutes(length: Duration) -> Duration {
    Duration::from_secs((length.as_secs() + 30) / 60 * 60)
}

fn row_of(matcher: &Matcher) -> MatcherRow {
    MatcherRow {
        name: matcher.name().to_owned(),
        op: matcher.op().as_str().to_owned(),
        value: matcher.value().to_owned(),
        values: Vec::new(),
    }
}

/// From the parameters of old and new links: `filter`, those of [`ChosenAlerts`], `without`, `comment`, `creator`.
fn prefill(app: &App, request: &HttpRequest<'_>, form: &mut SilenceForm) {
    let query = request.query;
    let params = AlertsParams::read(query, app.engine.matcher_mode());
    form.rows = params.matchers.iter().map(row_of).collect();
    if !params.mistakes.is_empty() {
        form.mistakes.push(("matchers", params.mistake()));
    }
    form.chosen = ChosenAlerts::query(query);
    let chosen = ChosenAlerts::read(app, &request.actor.rights, &form.chosen);
    let without: Vec<&str> =
        query.all("without").flat_map(|text| text.split(',')).map(str::trim).collect();
    let (silences, sets) =
        chosen.as_ref().map(|chosen| chosen.silences(app, &without)).unwrap_or_default();

    if sets.is_empty() && chosen.as_ref().is_some_and(|chosen| chosen.left_out > 0) {
        form.mistakes.push(("matchers", "The selected alerts belong to other teams".to_owned()));
    } else if chosen.is_some() && sets.is_empty() {
        form.mistakes.push(("matchers", "The selected alerts are no longer firing".to_owned()));
    } else if silences.len() > FURTHER_MAX + 1 {
        let text = "These alerts would need too many silences. Search for a label's value instead";
        form.mistakes.push(("matchers", text.to_owned()));
    } else if let Some((first, further)) = silences.split_first() {
        form.rows.extend(first.iter().map(row_of));
        form.further = further.iter().map(ToString::to_string).collect();
    }

    form.host =
        host::silences(&sets, &request.actor.rights).iter().map(Matchers::to_string).collect();

    form.creator = query.last("creator").to_owned();
    form.comment = query.last("comment").to_owned();
    if form.comment.is_empty()
        && let Some(first) = sets.first()
    {
        form.comment = match first.get("alertname") {
            name if sets.iter().all(|set| set.get("alertname") == name) => {
                format!("Known: {name}")
            }
            _ => String::new(),
        };
    }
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
        return show(app, request, id, form, false, StatusCode::OK);
    }

    let mut scoped = form.with_scope(app);
    let Some(input) = input(&mut scoped, id, request.now) else {
        form.mistakes = scoped.mistakes;
        return show(app, request, id, form, false, StatusCode::BAD_REQUEST);
    };

    let mut form = scoped;
    let count = form.further.len() + 1;
    match store(app, request, &mut form, input).await {
        Ok(_) if count > 1 => see_other("../silences"),
        Ok(set) => {
            let up = if id.is_some() { "../../" } else { "../" };
            let done = if id.is_some() { "updated" } else { "created" };
            see_other(&format!("{up}silences/{}?done={done}", set.id))
        }
        Err(error) => {
            let status =
                if error.is_forbidden() { StatusCode::FORBIDDEN } else { StatusCode::BAD_REQUEST };
            form.mistakes.push(match error {
                SilenceError::Invalid(InvalidSilence::Rule(rule)) => {
                    (field_of(&rule), format!("Not saved: {rule}"))
                }
                error => ("matchers", error.to_string()),
            });
            show(app, request, id, form, false, status)
        }
    }
}

/// Stores the further silences and then the form's own. After a failure, the form has only those
/// that are not stored.
async fn store(
    app: &App,
    request: &HttpRequest<'_>,
    form: &mut SilenceForm,
    input: SilenceInput,
) -> Result<SilenceSet, SilenceError> {
    while let Some(text) = form.further.last() {
        let matchers = further(app, text).iter().map(|matcher| raw(&row_of(matcher))).collect();
        let input = SilenceInput { id: "".into(), matcher_sets: vec![matchers], ..input.clone() };

        app.engine.set_silence_as(request.actor, input).await?;
        form.further.pop();
    }
    app.engine.set_silence_as(request.actor, input).await
}

/// An invalid text has no matchers, which no silence may have.
fn further(app: &App, text: &str) -> Matchers {
    parse_matchers(text, app.engine.matcher_mode()).map(|parsed| parsed.value).unwrap_or_default()
}

/// The page for a silence with several sets of matchers, which the form cannot show.
fn refuse_sets(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    silence: Option<&Silence>,
) -> Option<Response<Body>> {
    silence.filter(|silence| silence.matcher_sets.len() > 1)?;
    let text = "The silence has several sets of matchers. You can extend or expire it here, but editing needs the API.";
    Some(crate::ui::parts::frame::error(
        app,
        request,
        StatusCode::CONFLICT,
        "This silence cannot be edited here",
        text,
    ))
}

/// Reads the fields. A time that differs from the one shown before was changed by the user.
fn read(sent: &Query<'_>, mode: Mode, current: Option<&Silence>, now: Timestamp) -> SilenceForm {
    let text = |name: &str| sent.last(name).trim().to_owned();
    let names = sent.all("name").zip(sent.all("op")).zip(sent.all("value"));
    let remove: Option<usize> = sent.last("remove").parse().ok();
    let rows =
        names.enumerate().filter(|(at, _)| remove != Some(*at)).map(|(_, ((name, op), value))| {
            MatcherRow {
                name: name.trim().to_owned(),
                op: op.to_owned(),
                value: value.to_owned(),
                values: Vec::new(),
            }
        });
    let dropped: Option<usize> = sent.last("drop").parse().ok();
    let further = sent.all("also").enumerate().filter(|(at, _)| dropped != Some(*at));

    let mut form = SilenceForm {
        rows: rows
            .filter(|row| !row.name.is_empty() || !row.value.is_empty())
            .take(ROWS_MAX + 1)
            .collect(),
        further: Vec::from_iter(further.map(|(_, text)| text.to_owned()).take(FURTHER_MAX)),
        host: sent.all("host").map(str::to_owned).take(host::SILENCES_MAX).collect(),
        is_host_chosen: sent.last("scope") == "host",
        starts: text("starts"),
        length: text("length"),
        ends: text("ends"),
        zone: text("zone"),
        creator: text("creator"),
        comment: text("comment"),
        chosen: text("chosen"),
        annotations: sent
            .all("annotation")
            .zip(sent.all("note"))
            .map(|(name, value)| (name.trim().to_owned(), value.to_owned()))
            .filter(|(name, value)| !name.is_empty() || !value.is_empty())
            .collect(),
        ..SilenceForm::default()
    };

    let lists = form.further.iter().chain(&form.host).map(String::as_str);
    if silence::are_affordable(lists.chain(form.rows.iter().filter_map(pasted))) {
        read_pasted(&mut form, mode);
    } else {
        form.further.clear();
        form.host.clear();
        form.mistakes.push(("matchers", format!("Ignored: {TOO_COSTLY}")));
    }

    let quick = text("quick");
    form.by = if form.ends != text("was_ends") { "ends" } else { "length" };
    if form.by == "length" && form.length == text("was_length") && sent.last("by") == "ends" {
        form.by = "ends";
    }
    if !quick.is_empty() {
        (form.length, form.by) = (quick, "length");
    }
    follow(&mut form, current, now);
    form
}

/// The text of a row that has whole matchers in one field, and nothing in the other.
fn pasted(row: &MatcherRow) -> Option<&str> {
    let ((text, "") | ("", text)) = (row.name.as_str(), row.value.trim()) else { return None };
    (text.contains('=') || text.contains("!~")).then_some(text)
}

/// Gives each pasted matcher a row of its own.
fn read_pasted(form: &mut SilenceForm, mode: Mode) {
    for row in std::mem::take(&mut form.rows) {
        match pasted(&row).map(|text| parse_matchers(text, mode)) {
            Some(Ok(parsed)) if lacks_commas(&row, &parsed.value) => {
                form.mistakes.push(("matchers", "Put commas between matchers".to_owned()));
                form.rows.push(row);
            }
            Some(Ok(parsed)) => form.rows.extend(parsed.value.iter().map(row_of)),
            Some(Err(error)) => {
                form.mistakes
                    .push(("matchers", format!("Neither a label name nor a matcher: {error}")));
                form.rows.push(row);
            }
            None => form.rows.push(row),
        }
    }
    form.rows.truncate(ROWS_MAX + 1);
}

/// Whether a text such as `a=b c=d` was read as one matcher.
fn lacks_commas(row: &MatcherRow, parsed: &Matchers) -> bool {
    let is_quoted = row.name.contains('"') || row.value.contains('"');
    !is_quoted && parsed.iter().any(|one| one.value().contains(' ') && one.value().contains('='))
}

/// The silence to store; `None` with the mistakes noted in the form.
fn input(form: &mut SilenceForm, id: Option<&str>, now: Timestamp) -> Option<SilenceInput> {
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

fn raw(row: &MatcherRow) -> RawMatcher {
    let op = match row.op.as_str() {
        "!=" => MatchOp::NotEqual,
        "=~" => MatchOp::Regex,
        "!~" => MatchOp::NotRegex,
        _ => MatchOp::Equal,
    };
    RawMatcher { name: row.name.as_str().into(), op, value: row.value.as_str().into() }
}

fn show(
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
    let preview = preview(app, request, id, &mut form, is_fresh);
    let scoped = form.with_scope(app);
    let names = offer(app, &mut form);
    if form.rows.is_empty() || form.rows.last().is_some_and(|row| !row.name.is_empty()) {
        form.rows.push(MatcherRow { op: "=".to_owned(), ..MatcherRow::default() });
    }
    let matchers: Vec<String> =
        scoped.filled().filter_map(compile).map(|matcher| matcher.to_string()).collect();
    let filter = format!("{{{}}}", matchers.join(","));
    let duration = match form.start_at.filter(|start| request.now < *start) {
        Some(_) => format!("{} to {}", form.starts, form.ends).replace('T', " "),
        None => form.length.clone(),
    };
    let pairs = [
        ("filter", &filter),
        ("duration", &duration),
        ("zone", &form.zone),
        ("comment", &form.comment),
    ];
    let pairs = pairs
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| (name, value.as_str()));
    let copy = format!("silences/new{}", crate::ui::parts::link::query(pairs));
    let rules = app.engine.options().silence_rules();
    let is_allowed =
        |length: &str| natural::span(length).is_none_or(|span| rules.allowed(span) == span);
    let page = FormPage {
        f: Frame::new(app, request, "form", "cluster"),
        id: id.unwrap_or("").to_owned(),
        quick: QUICK.into_iter().filter(|(_, length)| is_allowed(length)).collect(),
        rules: rules.all().map(|rule| (field_of(&rule), rule.to_string())).collect(),
        names,
        preview,
        forced: forced.is_some(),
        focus: form.focus(is_fresh),
        amtool: amtool(&scoped, id.filter(|id| is_running(app, id, request.now))),
        curl: curl(app, &scoped, id),
        copy,
        form,
    };
    page_with(request, status, &page)
}

/// The command of amtool that creates the same silence. A length stays a length, since the command may be run later. Invalid
/// values stay as they are, for amtool to refuse. The silence `replaced` is expired first.
fn amtool(form: &SilenceForm, replaced: Option<&str>) -> String {
    let mut line = "amtool silence add".to_owned();
    let mut flag = |name: &str, value: &str| line += &format!(" --{name}={}", shell(value));
    if !form.creator.is_empty() {
        flag("author", &form.creator);
    }
    flag("comment", &form.comment);
    if !form.starts.is_empty() {
        flag("start", &form.start_at.map_or_else(|| form.starts.clone(), time::rfc3339_seconds));
    }
    let is_length = form.by == "length" && form.starts.is_empty();
    match (natural::span(&form.length).filter(|_| is_length), form.end_at) {
        (Some(span), _) => flag("duration", &format_duration(span)),
        (None, Some(end)) => flag("end", &time::rfc3339_seconds(end)),
        (None, None) => flag("duration", &form.length),
    }
    for (name, value) in &form.annotations {
        line += &format!(" --annotation={}", word(&Matcher::equal(name.as_str(), value.as_str())));
    }
    line += &arguments(form.filled().map(|row| {
        let text = || shell(&format!("{}{}{}", row.name, row.op, row.value));
        compile(row).as_ref().map_or_else(text, word)
    }));
    if let Some(id) = replaced {
        line += &format!(" && amtool silence expire{}", arguments([shell(id)]));
    }
    line
}

fn is_running(app: &App, id: &str, now: Timestamp) -> bool {
    app.engine.silence(id).is_some_and(|silence| silence.state(now) != State::Expired)
}

fn curl(app: &App, form: &SilenceForm, id: Option<&str>) -> String {
    let at = |at: Option<Timestamp>| at.map(time::rfc3339_seconds).unwrap_or_default();
    let matchers: Vec<_> = form.filled().map(raw).map(|raw| {
        serde_json::json!({"name": &*raw.name, "value": &*raw.value, "isRegex": raw.op.is_regex(), "isEqual": raw.op.is_equal()})
    }).collect();
    let mut body = serde_json::json!({
        "matchers": matchers, "startsAt": at(Some(form.start_at.unwrap_or_else(|| app.engine.now()))), "endsAt": at(form.end_at),
        "createdBy": form.creator, "comment": form.comment,
    });
    if let Some(id) = id {
        body["id"] = id.into();
    }
    if !form.annotations.is_empty() {
        body["annotations"] = form.annotations.iter().cloned().collect();
    }
    let url = format!("{}/api/v2/silences", app.engine.external_url());
    format!(
        "curl -H 'Content-Type: application/json' -d {} {}",
        shell(&body.to_string()),
        shell(&url)
    )
}

fn compile(row: &MatcherRow) -> Option<Matcher> {
    let raw = raw(row);
    Matcher::new(raw.name, raw.op, raw.value).ok()
}

/// Alerts that the matchers select now; none while a matcher is invalid.
fn preview(
    app: &App,
    request: &HttpRequest<'_>,
    id: Option<&str>,
    form: &mut SilenceForm,
    is_fresh: bool,
) -> Option<Preview> {
    let rows: Vec<RawMatcher> = form.filled().map(raw).collect();
    if rows.is_empty() {
        return None;
    }
    let sets = [rows];
    let compiled = match silence::check_sets(&sets, app.engine.matcher_mode().names()) {
        Ok(sets) => sets,
        Err(error) => {
            if !form.mistakes.iter().any(|(field, _)| *field == "matchers") {
                form.mistakes.push(("matchers", error.to_string()));
            }
            return None;
        }
    };
    let matchers = compiled.into_iter().next().unwrap_or_default();
    let mut silences = vec![matchers.clone()];
    silences.extend(form.further.iter().map(|text| further(app, text)));
    let chosen = ChosenAlerts::read(app, &request.actor.rights, &form.chosen);
    let mut covers = Coverage::of(app, &silences, chosen.as_ref());
    let own_count = covers.count;

    let looks_like_pattern =
        |value: &str| [".*", ".+", "|"].iter().any(|mark| value.contains(mark));
    let pattern = matchers.iter().find(|one| {
        own_count == 0 && one.op() == MatchOp::Equal && looks_like_pattern(one.value())
    });
    let pattern = pattern.map(|one| one.value().to_owned());

    let mut host = None;
    if !form.host.is_empty() {
        let silences = Vec::from_iter(form.host.iter().map(|text| further(app, text)));
        let of_host = Coverage::of(app, &silences, None);

        host = Some((host::in_words(&silences), of_host.count));
        if form.is_host_chosen {
            covers = of_host;
        }
    }

    let change = if is_fresh { "" } else { change(app, id, form, &matchers, request.now) };
    let left_out = chosen.map_or(0, |chosen| chosen.left_out);
    Some(Preview { covers, change, left_out, own_count, host, pattern })
}

/// What storing would do to the edited silence, decided by the function that stores it.
fn change(
    app: &App,
    id: Option<&str>,
    form: &SilenceForm,
    matchers: &Matchers,
    now: Timestamp,
) -> &'static str {
    let Some(current) = id.and_then(|id| app.engine.silence(id)) else { return "" };
    let input = SilenceInput {
        id: current.id.clone(),
        matcher_sets: vec![matchers.iter().map(|m| raw(&row_of(m))).collect()],
        starts_at: form.start_at,
        ends_at: form.end_at,
        ..SilenceInput::from(&*current)
    };
    match silence::edit(input, Some(&current), now, app.engine.matcher_mode().names(), || "".into())
    {
        Ok(Edit::Update(_)) => "The silence is updated in place and keeps its ID.",
        Ok(Edit::Create { ended: Some(_), .. }) => {
            "The old silence expires now and a new one with its own ID replaces it."
        }
        Ok(Edit::Create { ended: None, .. }) => {
            "The old silence has expired. This creates a new one."
        }
        Err(_) => "",
    }
}

/// Label names for completion, and for each row the values of its name.
fn offer(app: &App, form: &mut SilenceForm) -> Vec<String> {
    let found = app.engine.find_alerts(&crate::engine::AlertQuery::default());
    let mut names = BTreeSet::new();
    let mut values: Vec<BTreeSet<String>> = vec![BTreeSet::new(); form.rows.len()];
    app.engine.each_alert(found.get(..2000).unwrap_or(&found), |view| {
        for (name, value) in view.alert.labels() {
            if !names.contains(name) && names.len() < OFFERED_MAX {
                names.insert(name.to_owned());
            }
            for (row, values) in form.rows.iter().zip(&mut values) {
                if row.name == name && values.len() < OFFERED_MAX && value.len() < 200 {
                    values.insert(value.to_owned());
                }
            }
        }
    });
    for (row, values) in form.rows.iter_mut().zip(values) {
        row.values = values.into_iter().collect();
    }
    names.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: &str = "2026-11-24T14:00:00Z";

    fn sent(text: &str) -> SilenceForm {
        read(&Query::parse(text), Mode::Fallback, None, NOW.parse().unwrap())
    }

    #[test]
    fn a_pasted_matcher_fills_its_row_and_a_broken_one_is_a_mistake() {
        let form = sent("length=1h&name={a=~\"b.*\",c=d}&op=%3D&value=&name=e&op=%3D&value=f%3Dg");
        let rows = Vec::from_iter(form.rows.iter().map(|row| raw(row).to_string()));
        assert_eq!(rows, [r#"a=~"b.*""#, r#"c="d""#, r#"e="f=g""#]);

        assert_ne!(sent("length=1h&name=a=~\"(\"&op=%3D&value=").mistake("matchers"), "");
        assert_ne!(sent("length=1h&name=a=b+c=d&op=%3D&value=").mistake("matchers"), "");
    }

    #[test]
    fn further_silences_with_too_many_expressions_are_not_compiled() {
        let form = sent(&format!("length=1h&also={}", "a=~b,".repeat(101)));
        assert!(form.further.is_empty() && form.mistake("matchers").contains(TOO_COSTLY));
    }

    #[test]
    fn what_was_touched_moves_the_other() {
        let shown = "starts=&was_ends=2026-11-24T16:00&was_length=2h&by=length";
        let end = |text: &str| sent(&format!("{shown}&{text}")).end_at.unwrap().to_string();
        assert_eq!(end("ends=2026-11-24T16:00&length=2h"), "2026-11-24T16:00:00Z");
        assert_eq!(end("ends=2026-11-24T16:00&length=4+hours"), "2026-11-24T18:00:00Z");
        assert_eq!(end("ends=2026-11-24T16:00&length=2h&quick=1d"), "2026-11-25T14:00:00Z");
        let ends = sent(&format!("{shown}&ends=2026-11-24T20:30&length=2h"));
        assert_eq!((ends.length.as_str(), ends.by), ("6h30m", "ends"));
        let later = sent(
            "starts=2026-11-25T14:00&was_ends=2026-11-24T16:00&was_length=2h&ends=2026-11-24T16:00&length=2h",
        );
        assert_eq!(later.ends, "2026-11-25T16:00", "the length stays");
        let fixed = sent(
            "starts=&was_ends=2026-11-24T20:30&was_length=6h30m&ends=2026-11-24T20:30&length=6h30m&by=ends",
        );
        assert_eq!(fixed.by, "ends", "a chosen end stays");
    }

    #[test]
    fn times_are_those_of_the_zone_that_is_shown() {
        for (zone, shown, end) in [
            ("", "UTC", "2026-11-24T20:30:00Z"),
            ("Asia/Calcutta", "Asia/Calcutta", "2026-11-24T15:00:00Z"),
            ("Mars/Olympus", "UTC", "2026-11-24T20:30:00Z"),
        ] {
            let form = sent(&format!("zone={zone}&ends=2026-11-24T20:30&length=2h"));
            assert_eq!((form.zone_shown(), form.end_at), (shown, end.parse().ok()));
        }
    }

    #[test]
    fn amtool_gets_times_that_it_can_read() {
        for (fields, expected) in [
            ("length=2h", "--duration=2h"),
            ("length=1d+12h", "--duration=1d12h"),
            ("length=1+day", "--duration=1d"),
            ("length=tomorrow+9:00", "--end=2026-11-25T09:00:00Z"),
            ("ends=2026-11-24T20:30&length=2h", "--end=2026-11-24T20:30:00Z"),
            (
                "starts=2026-11-25T14:00&length=2h",
                "--start=2026-11-25T14:00:00Z --end=2026-11-25T16:00:00Z",
            ),
            ("length=soon", "--duration=soon"),
        ] {
            let form = sent(&format!("{fields}&comment=why&name=a&op=%3D&value=b"));
            let line = format!("amtool silence add --comment=why {expected} a=b");
            assert_eq!(amtool(&form, None), line);
            let both = format!("{line} && amtool silence expire old");
            assert_eq!(amtool(&form, Some("old")), both);
        }
    }

    #[test]
    fn annotations_are_named_once() {
        for (fields, expected) in [
            ("annotation=a&note=1&annotation=b&note=&annotation=&note=", None),
            ("annotation=&note=1", Some("Every annotation needs a name")),
            (
                "annotation=a&note=1&annotation=+a&note=2",
                Some("Two annotations have the same name"),
            ),
        ] {
            let mut form =
                sent(&format!("length=1h&creator=x&comment=y&name=a&op=%3D&value=b&{fields}"));
            let input = input(&mut form, None, NOW.parse().unwrap());
            assert_eq!(form.mistake("annotations"), expected.unwrap_or(""));
            assert_eq!(input.map(|input| input.annotations.len()), expected.is_none().then_some(2));
        }
    }

    #[test]
    fn a_period_sets_start_and_end_in_the_zone() {
        let form = sent("zone=Europe/Berlin&length=tomorrow+9:00+to+11:00");
        assert_eq!(
            (&*form.starts, &*form.ends, &*form.length),
            ("2026-11-25T09:00", "2026-11-25T11:00", "2h")
        );
        assert_eq!(form.start_at, "2026-11-25T08:00:00Z".parse().ok());
        let begun = sent("length=13:00+to+15:00");
        assert_eq!((begun.start_at, &*begun.length), (None, "1h"));
    }
}
