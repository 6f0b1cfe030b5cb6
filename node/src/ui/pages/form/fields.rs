//! The values of the form's fields, and how they are read from a post.

use std::collections::BTreeSet;

use jiff::Timestamp;
use tocsin_core::matcher::{MatchOp, Matcher, Matchers, Mode, parse_matchers};
use tocsin_core::silence::rules::SilenceRule;
use tocsin_core::silence::{self, RawMatcher, Silence};
use tocsin_service::clock::time_zone;

use super::times::follow;
use crate::app::{App, Query};
use crate::message::HOSTS;
use crate::ui::parts::params::TOO_COSTLY;
use crate::ui::parts::scopes::{SILENCES_MAX, Scope, of_typed_host};
use crate::ui::parts::submission::is_part;
use crate::ui::parts::typed::{self, TypedMatchers};

/// Matchers of one form.
pub(super) const ROWS_MAX: usize = 64;
/// Matchers of chosen alerts that are shown without unfolding them.
const SHOWN_MAX: usize = 4;
/// Texts with several lines that one form keeps.
const ORIGINALS_MAX: usize = 2 * ROWS_MAX;
/// The fields that can be wrong, as they follow each other on the page.
const FIELDS: [&str; 7] =
    ["length", "ends", "starts", "creator", "comment", "matchers", "annotations"];

/// The values of all fields.
#[derive(Default, Clone)]
pub(super) struct SilenceForm {
    pub(super) rows: Vec<MatcherRow>,
    /// The matchers of further silences with the same other fields, as `{a="b"}`.
    pub(super) further: Vec<String>,
    /// The silences of the wider scopes on offer, written as `further` is.
    pub(super) wider: Vec<(Scope, Vec<String>)>,
    pub(super) scope: Scope,
    /// The host scope was chosen, and is not on offer while the host is being retyped.
    pub(super) awaits_host: bool,
    /// Times as the fields have them; an empty start is now.
    pub(super) starts: String,
    pub(super) length: String,
    pub(super) ends: String,
    /// Which of `length` and `ends` was changed last; the other is computed.
    pub(super) by: &'static str,
    pub(super) start_at: Option<Timestamp>,
    pub(super) end_at: Option<Timestamp>,
    pub(super) zone: String,
    pub(super) creator: String,
    pub(super) comment: String,
    pub(super) mistakes: Vec<(&'static str, String)>,
    /// Names and values.
    pub(super) annotations: Vec<(String, String)>,
    /// The query that has chosen alerts.
    pub(super) chosen: String,
    /// The rows were pre-filled with nothing but the visitor's team.
    pub(super) has_only_team: bool,
    /// The same for all submissions of one opened form.
    pub(super) token: String,
    /// The [version](crate::ui::parts::shown::Version) that the form has shown; empty for a new silence.
    pub(super) version: String,
    /// Asks before the form undoes somebody's change.
    pub(super) question: String,
}

#[derive(Default, Clone)]
pub(super) struct MatcherRow {
    pub(super) name: String,
    pub(super) op: String,
    pub(super) value: String,
    pub(super) values: Vec<String>,
    /// The visitor has added the row to a form with further silences, which get it too.
    pub(super) is_added: bool,
    /// The value is that of an alert, a silence or a quoted matcher, so its blanks and quotes are
    /// meant.
    pub(super) is_exact: bool,
}

impl MatcherRow {
    /// Whether the form must remember that the value's blanks or quotes are meant.
    pub(super) fn must_stay_exact(&self) -> bool {
        let is_quoted = typed::inside_quotes(&self.value).is_some();

        self.is_exact && (is_quoted || self.value.contains(char::is_whitespace))
    }

    fn is_blank(&self) -> bool {
        self.name.is_empty() && self.value.is_empty()
    }
}

impl SilenceForm {
    /// The form with the matchers of the chosen scope.
    pub(super) fn with_scope(&self, app: &App) -> Self {
        let mut form = Self { further: self.further_with_added(), ..self.clone() };
        let wider = self.wider.iter().find(|(scope, _)| *scope == self.scope);

        if let Some((first, others)) = wider.and_then(|(_, silences)| silences.split_first()) {
            form.rows = further(app, first).iter().map(row_of).collect();
            form.further = others.to_vec();
            form.wider.clear();
            form.scope = Scope::Own;
            form.chosen.clear();
            form.mistakes.retain(|(field, _)| *field != "matchers");
        }
        form
    }

    /// Offers the host scope if the matchers were typed, came with a link, or stand for linked parts.
    pub(super) fn offer_typed_host(&mut self) {
        if !self.chosen.is_empty() || !self.further.is_empty() {
            return;
        }

        // Each silence of the scope compiles all expressions again.
        let texts = Vec::from_iter(self.filled().map(|row| raw(row).to_string()));
        if !silence::are_affordable(HOSTS.iter().flat_map(|_| texts.iter().map(String::as_str))) {
            return;
        }

        let typed: Option<Vec<_>> = self.rows.iter().map(compile).collect();
        let silences = typed.and_then(|typed| of_typed_host(&typed));
        let texts = silences.map(|all| all.iter().map(ToString::to_string).collect());
        self.wider = Vec::from_iter(texts.map(|texts| (Scope::Host, texts)));
    }

    /// The matchers of each further silence, with the rows that the visitor has added.
    pub(super) fn further_with_added(&self) -> Vec<String> {
        let added = self.filled().filter(|row| row.is_added);
        let added: String = added.map(|row| format!(",{}", raw(row))).collect();

        let extend = |text: &String| match text.strip_suffix('}') {
            Some(open) => format!("{open}{added}}}"),
            None => format!("{text}{added}"),
        };
        self.further.iter().map(extend).collect()
    }

    /// The number of leading rows that belong only to the first silence.
    pub(super) fn own_rows(&self) -> usize {
        let is_own = |row: &&MatcherRow| !row.is_added && !row.is_blank();
        self.rows.iter().filter(is_own).count()
    }

    /// A form for each of the further silences.
    pub(super) fn further_forms(&self, app: &App) -> Vec<Self> {
        let form = |text: &String| Self {
            rows: further(app, text).iter().map(row_of).collect(),
            further: Vec::new(),
            ..self.clone()
        };
        self.further.iter().map(form).collect()
    }

    /// Whether the matchers are few enough to be shown outside their fields.
    pub(super) fn shows_matchers(&self) -> bool {
        self.chosen.is_empty()
            || (self.wider.is_empty()
                && self.further.is_empty()
                && self.filled().count() <= SHOWN_MAX)
    }

    pub(super) fn mistake(&self, field: &str) -> &str {
        self.mistakes.iter().find(|(name, _)| *name == field).map_or("", |(_, text)| text)
    }

    /// The matchers that have a name.
    pub(super) fn filled(&self) -> impl Iterator<Item = &MatcherRow> {
        self.rows.iter().filter(|row| !row.name.is_empty())
    }

    /// Tells whether the matchers have changed since they were shown.
    pub(super) fn matchers_hash(&self) -> String {
        let texts: String = self.filled().map(|row| raw(row).to_string()).collect();
        format!("{:x}", xxhash_rust::xxh3::xxh3_64(texts.as_bytes()))
    }

    /// The first field that is wrong; on a fresh form else the first that must be filled in.
    pub(super) fn focus(&self, is_fresh: bool) -> &'static str {
        match FIELDS.into_iter().find(|field| !self.mistake(field).is_empty()) {
            Some(field) => field,
            None if !is_fresh => "",
            None if self.has_only_team || self.filled().next().is_none() => "matchers",
            None if self.creator.is_empty() => "creator",
            None => "comment",
        }
    }

    /// The annotations and an empty one to fill in.
    pub(super) fn notes(&self) -> impl Iterator<Item = (&str, &str)> {
        let notes = self.annotations.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        notes.chain([("", "")])
    }

    /// The texts that a field cannot hold as they are, as JSON, whose line ends no browser changes.
    pub(super) fn original_texts(&self) -> Vec<String> {
        let values = self.rows.iter().map(|row| &row.value);
        let values = values.chain(self.annotations.iter().map(|(_, value)| value));
        let broken = values.filter(|text| **text != one_line(text));
        let trimmed = [&self.creator, &self.comment].into_iter();

        let texts = broken.chain(trimmed.filter(|text| **text != one_line(text).trim()));
        texts.map(|text| serde_json::Value::from(text.as_str()).to_string()).collect()
    }

    pub(super) fn zone_shown(&self) -> &str {
        if time_zone(&self.zone).is_some() { &self.zone } else { "UTC" }
    }
}

/// A text as a field shows it. A browser would join its lines without a blank.
pub(super) fn one_line(text: &str) -> String {
    text.replace(['\r', '\n'], " ")
}

/// Reads the fields. A time that differs from the one shown before was changed by the user.
pub(super) fn read(
    sent: &Query<'_>,
    mode: Mode,
    current: Option<&Silence>,
    now: Timestamp,
) -> SilenceForm {
    let text = |name: &str| sent.last(name).trim().to_owned();
    let originals = sent.all("original").filter_map(|json| serde_json::from_str(json).ok());
    let originals = Vec::<String>::from_iter(originals.take(ORIGINALS_MAX));
    let unchanged = |shown: &str| originals.iter().find(|one| one_line(one) == shown).cloned();
    let kept_text = |name| unchanged(sent.last(name)).unwrap_or_else(|| text(name));

    let names = sent.all("name").zip(sent.all("op")).zip(sent.all("value"));
    let remove: Option<usize> = sent.last("remove").parse().ok();
    let own_rows = sent.last("own_rows").parse().unwrap_or(usize::MAX);
    let rows =
        names.enumerate().filter(|(at, _)| remove != Some(*at)).map(|(at, ((name, op), value))| {
            let original = unchanged(value);
            let is_exact = original.is_some() || sent.all("exact").any(|exact| exact == value);
            let value = original.as_deref().unwrap_or(value);
            MatcherRow {
                name: name.trim().to_owned(),
                op: op.to_owned(),
                value: if is_exact { value.to_owned() } else { trimmed(op, value) },
                is_exact,
                values: Vec::new(),
                is_added: at >= own_rows,
            }
        });
    let dropped: Option<usize> = sent.last("drop").parse().ok();
    let further = sent.all("also").enumerate().filter(|(at, _)| dropped != Some(*at));

    let mut form = SilenceForm {
        rows: rows.filter(|row| !row.is_blank()).take(ROWS_MAX + 1).collect(),
        further: Vec::from_iter(further.map(|(_, text)| text.to_owned()).take(SILENCES_MAX - 1)),
        starts: text("starts"),
        length: text("length"),
        ends: text("ends"),
        zone: text("zone"),
        creator: kept_text("creator"),
        comment: kept_text("comment"),
        chosen: text("chosen"),
        token: text("token"),
        version: sent.last("version").to_owned(),
        annotations: sent
            .all("annotation")
            .zip(sent.all("note"))
            .map(|(name, value)| (name.trim().to_owned(), unchanged(value).unwrap_or(value.into())))
            .filter(|(name, value)| !name.is_empty() || !value.is_empty())
            .collect(),
        ..SilenceForm::default()
    };

    for scope in Scope::WIDER {
        let silences = Vec::from_iter(sent.all(scope.name()).map(str::to_owned).take(SILENCES_MAX));
        form.wider.extend((!silences.is_empty()).then_some((scope, silences)));
    }

    if is_affordable(&form) {
        read_pasted(&mut form, mode);

        let removed = remove.filter(|index| *index < own_rows);
        if let Some(name) = removed.and_then(|index| sent.all("name").nth(index)) {
            remove_from_parts(&mut form, name.trim(), mode);
        }
    }

    // Pasted matchers count again, because every further silence gets the added ones.
    if !is_affordable(&form) {
        form.further.clear();
        form.wider.clear();
        form.mistakes.push(("matchers", format!("Ignored: {TOO_COSTLY}")));
    }

    if current.is_none_or(|one| is_part(one, now)) && form.mistakes.is_empty() {
        form.offer_typed_host();
    }

    let mut offered = form.wider.iter().map(|(scope, _)| *scope);
    form.scope = offered.find(|scope| scope.name() == sent.last("scope")).unwrap_or_default();
    form.awaits_host = form.wider.is_empty() && Scope::named(sent.last("scope")) == Scope::Host;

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

/// A typed value without the blanks and line ends around it, or around the names of a list.
fn trimmed(op: &str, value: &str) -> String {
    let names = Vec::from_iter(value.split('|').map(str::trim));
    let is_name = |name: &&str| !name.contains(char::is_whitespace) && !name.ends_with('\\');

    if op.ends_with('~') && names.iter().all(is_name) {
        return names.join("|");
    }
    value.trim().to_owned()
}

fn is_affordable(form: &SilenceForm) -> bool {
    let further = form.further_with_added();
    let wider = form.wider.iter().flat_map(|(_, silences)| silences);
    let lists = further.iter().chain(wider).map(String::as_str);

    silence::are_affordable(lists.chain(form.rows.iter().filter_map(pasted)))
}

/// Removes a label from the parts that had the first part's labels, as those for ticked alerts do.
fn remove_from_parts(form: &mut SilenceForm, name: &str, mode: Mode) {
    let own = form.rows.iter().filter(|row| !row.is_added);
    let mut names = BTreeSet::from_iter(own.clone().map(|row| row.name.as_str()));
    if !names.insert(name) {
        return;
    }

    let first: Matchers = own.filter_map(compile).collect();
    let mut seen = BTreeSet::from([first.to_string()]);
    form.further.retain_mut(|text| {
        if let Ok(mut parsed) = parse_matchers(text, mode)
            && BTreeSet::from_iter(parsed.value.iter().map(Matcher::name)) == names
        {
            parsed.value.0.retain(|matcher| matcher.name() != name);
            *text = parsed.value.to_string();
        }
        seen.insert(text.clone())
    });
}

/// The text of a row that has whole matchers in one field, and nothing in the other.
fn pasted(row: &MatcherRow) -> Option<&str> {
    let ((text, "") | ("", text)) = (row.name.as_str(), row.value.trim()) else { return None };
    (text.contains('=') || text.contains("!~")).then_some(text)
}

/// Gives each pasted matcher a row of its own.
fn read_pasted(form: &mut SilenceForm, mode: Mode) {
    for row in std::mem::take(&mut form.rows) {
        match pasted(&row).map(|text| typed::read(text, mode)) {
            Some(Ok(TypedMatchers { matchers, hint: None })) => {
                let rows = matchers.iter().map(row_of);
                form.rows.extend(rows.map(|one| MatcherRow { is_added: row.is_added, ..one }));
            }
            // A silence that mutes nothing is worse than one more step.
            Some(Ok(TypedMatchers { hint: Some(hint), .. })) => {
                form.mistakes.push(("matchers", hint));
                form.rows.push(row);
            }
            Some(Err(why)) => {
                let mistake = format!("Neither a label name nor a matcher: {why}");
                form.mistakes.push(("matchers", mistake));
                form.rows.push(row);
            }
            None => form.rows.push(row),
        }
    }
    form.rows.truncate(ROWS_MAX + 1);
}

/// The field that a rule is about.
pub(super) fn field_of(rule: &SilenceRule) -> &'static str {
    match rule {
        SilenceRule::Duration(_) => "length",
        SilenceRule::Comment(_) => "comment",
        SilenceRule::Matchers(_) => "matchers",
    }
}

pub(super) fn row_of(matcher: &Matcher) -> MatcherRow {
    MatcherRow {
        name: matcher.name().to_owned(),
        op: matcher.op().as_str().to_owned(),
        value: matcher.value().to_owned(),
        is_exact: true,
        ..MatcherRow::default()
    }
}

pub(super) fn raw(row: &MatcherRow) -> RawMatcher {
    let op = match row.op.as_str() {
        "!=" => MatchOp::NotEqual,
        "=~" => MatchOp::Regex,
        "!~" => MatchOp::NotRegex,
        _ => MatchOp::Equal,
    };
    RawMatcher { name: row.name.as_str().into(), op, value: row.value.as_str().into() }
}

pub(super) fn compile(row: &MatcherRow) -> Option<Matcher> {
    let raw = raw(row);
    Matcher::new(raw.name, raw.op, raw.value).ok()
}

/// An invalid text has no matchers, which no silence may have.
pub(super) fn further(app: &App, text: &str) -> Matchers {
    parse_matchers(text, app.engine.matcher_mode()).map_or_default(|parsed| parsed.value)
}
