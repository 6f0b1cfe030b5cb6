//! Reading a tree by key: every mistake is kept, none stops the reader.
//!
//! A [`Section`] remembers the keys that were read. When it is dropped, all others are unknown keys, and
//! the hint is the most similar key that was read; there is no second list of keys.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::SignedDuration;
use tocsin_go::duration::parse_go_duration;

use super::redact::{self, HIDDEN_KEY, before_colon};
use super::{Entry, Expanded, Kind, Node, Resolved, Scalar};
use crate::duration::parse_duration;
use crate::mistake::{Code, Mistake, Mistakes, Place, nearest};
use crate::secret::Secret;

/// The text that is read, and all that was found wrong in it so far.
#[derive(Debug, Clone)]
pub struct Report {
    file: Arc<str>,
    text: Arc<str>,
    /// The first line with a no-break space after a colon, which joins key and value.
    no_break_line: OnceCell<Option<usize>>,
    /// The paths that end in a key which may be a secret, each with the length of that key.
    hidden_keys: RefCell<HashMap<String, usize>>,
    mistakes: RefCell<Vec<Mistake>>,
    warnings: RefCell<Vec<Mistake>>,
    /// See [`Field::explain_errors`].
    causes: RefCell<HashMap<Place, String>>,
    pub(super) expanded: Arc<Expanded>,
    /// Places whose values may be wrong.
    pub(super) excused: HashSet<Place>,
}

/// What was read, and what is odd in it.
#[derive(Debug)]
pub struct Reading<T> {
    /// What was read.
    pub value: T,
    /// Odd places that are no mistakes.
    pub warnings: Vec<Mistake>,
}

impl Report {
    pub(super) fn new(file: &str, text: &str) -> Self {
        Self {
            file: file.into(),
            text: text.into(),
            no_break_line: OnceCell::new(),
            hidden_keys: RefCell::default(),
            mistakes: RefCell::default(),
            warnings: RefCell::default(),
            causes: RefCell::default(),
            expanded: Arc::default(),
            excused: HashSet::new(),
        }
    }

    /// A place that is not YAML: mostly a template that stands there as if it were.
    pub(super) fn broken(&self, place: Option<Place>, message: String) -> Mistake {
        if let Some((line, _)) =
            (1..).zip(self.text.lines()).find(|(_, line)| line.starts_with("<<<<<<<"))
        {
            let hint = format!("resolve the Git conflict that begins in line {line}");
            return self.at(place, "", message, Some(hint));
        }

        let line = place
            .and_then(|place| self.text.lines().nth(place.line as usize - 1))
            .unwrap_or_default();
        let indent = &line[..line.len() - line.trim_start().len()];
        let hint = if line.contains("{{") {
            "put single quotes around the template, and use only double quotes inside it"
        } else if indent.contains('\t') {
            "indent with spaces: this line begins with a tab"
        } else if line.starts_with("```") {
            "remove this line: it is a Markdown code fence"
        } else {
            return self.at(place, "", message, None);
        };
        self.at(place, "", message, Some(hint.to_owned()))
    }

    /// The marker with which a second document begins.
    pub(super) fn second_document(&self) -> Option<Place> {
        let is_marker = |line: &str| matches!(line.split([' ', '\t']).next(), Some("---" | "..."));
        let is_blank = |line: &str| line.trim().is_empty() || line.trim().starts_with(['#', '%']);

        let mut lines = (1..).zip(self.text.lines()).filter(|(_, line)| !is_blank(line)).skip(1);
        let (line, _) = lines.find(|(_, line)| is_marker(line))?;
        lines.any(|(_, line)| !is_marker(line)).then_some(Place { line, column: 1 })
    }

    /// A mistake at a place of this text.
    pub(super) fn at(
        &self,
        place: Option<Place>,
        path: &str,
        message: String,
        hint: Option<String>,
    ) -> Mistake {
        let hint = hint.or_else(|| {
            let line = self.no_break_line()?;
            Some(format!(
                "line {line} has a no-break space, probably copied from a web page: replace it \
                 with a normal space"
            ))
        });
        let message = self.expanded.without_values(message, place);
        Mistake {
            file: self.file.clone(),
            place,
            path: self.shown_path(path),
            message,
            hint,
            code: Code::Other,
        }
    }

    fn shown_path(&self, path: &str) -> String {
        let hidden = self.hidden_keys.borrow();
        let mut ends = path.match_indices(['.', '[']).map(|(end, _)| end).chain([path.len()]);

        match ends.find_map(|end| Some(end - hidden.get(&path[..end])?)) {
            Some(start) => format!("{}{HIDDEN_KEY}", &path[..start]),
            None => path.to_owned(),
        }
    }

    fn no_break_line(&self) -> Option<usize> {
        *self.no_break_line.get_or_init(|| {
            let before = &self.text[..self.text.find(":\u{a0}")?];
            Some(before.matches('\n').count() + 1)
        })
    }
}

pub(super) fn read<T>(
    report: &Report,
    root: Option<&Node>,
    read: impl FnOnce(Section<'_>) -> T,
) -> Result<Reading<T>, Mistakes> {
    let report =
        Report { mistakes: RefCell::default(), warnings: RefCell::default(), ..report.clone() };
    let value = match root {
        None => read(Section::of(&report, "".into(), Place { line: 1, column: 1 }, &[])),
        Some(root) => {
            let path = Path::Done("".into());
            let field = Field { report: &report, node: root, place: root.place, path };
            read(field.section_or_empty())
        }
    };

    let causes = report.causes.into_inner();
    let mut mistakes = report.mistakes.into_inner();
    for mistake in &mut mistakes {
        if let Some(cause) = mistake.place.and_then(|place| causes.get(&place)) {
            mistake.hint = Some(match &mistake.hint {
                Some(own) => format!("{cause}; {own}"),
                None => cause.clone(),
            });
        }
    }

    if mistakes.is_empty() {
        let mut warnings = report.warnings.into_inner();
        warnings.sort_by_key(|warning| warning.place);
        Ok(Reading { value, warnings })
    } else {
        Err(Mistakes::new(mistakes))
    }
}

/// A mapping whose keys are known to the reader.
#[derive(Debug)]
pub struct Section<'a> {
    report: &'a Report,
    path: Arc<str>,
    place: Place,
    entries: &'a [Entry],
    read: RefCell<Vec<&'static str>>,
    tolerant: Cell<bool>,
}

impl<'a> Section<'a> {
    fn of(report: &'a Report, path: Arc<str>, place: Place, entries: &'a [Entry]) -> Self {
        /// Enough for most sections.
        const KEYS: usize = 16;
        let (read, tolerant) = (RefCell::new(Vec::with_capacity(KEYS)), Cell::new(false));
        Self { report, path, place, entries, read, tolerant }
    }

    /// The value of a key, `null` included.
    pub fn field(&self, key: &'static str) -> Option<Field<'a>> {
        self.read.borrow_mut().push(key);
        let entry = self.entries.iter().find(|entry| entry.key.text() == key)?;
        Some(self.field_of(entry))
    }

    /// The value of a key, unless it is absent or `null`.
    pub fn given(&self, key: &'static str) -> Option<Field<'a>> {
        self.field(key).filter(|field| !field.is_null())
    }

    /// Whether a key is there and not `null`.
    pub fn has(&self, key: &'static str) -> bool {
        self.given(key).is_some()
    }

    fn field_of(&self, entry: &'a Entry) -> Field<'a> {
        let path = Path::Key(self.path.clone(), entry.key.text());
        Field { report: self.report, node: &entry.value, place: entry.place, path }
    }

    /// The text of a key; `null` is empty, absent (or no text) is the default.
    pub fn text_or(&self, key: &'static str, default: &str) -> String {
        self.field(key).and_then(|field| field.text()).unwrap_or_else(|| default.to_owned())
    }

    /// The truth value of a key.
    pub fn bool_or(&self, key: &'static str, default: bool) -> bool {
        self.field(key).and_then(|field| field.bool()).unwrap_or(default)
    }

    /// The whole number of a key.
    pub fn integer_or(&self, key: &'static str, default: i64) -> i64 {
        self.field(key).and_then(|field| field.integer()).unwrap_or(default)
    }

    /// The Prometheus duration of a key.
    pub fn duration_or(&self, key: &'static str, default: Duration) -> Duration {
        self.field(key).and_then(|field| field.duration()).unwrap_or(default)
    }

    /// The items of a list; none when the key is absent or `null`.
    pub fn list(&self, key: &'static str) -> Vec<Field<'a>> {
        self.field(key).map_or_default(|field| field.list())
    }

    /// The texts of a list.
    pub fn texts(&self, key: &'static str) -> Vec<String> {
        self.list(key).iter().filter_map(Field::text).collect()
    }

    /// The mapping of a key, unless absent or `null`.
    pub fn section(&self, key: &'static str) -> Option<Section<'a>> {
        self.field(key)?.section()
    }

    /// The mapping of a key; an empty one when it is absent, `null` or a mistake.
    pub fn section_or_empty(&self, key: &'static str) -> Section<'a> {
        match self.field(key) {
            Some(field) => field.section_or_empty(),
            None => Section::of(self.report, key.into(), self.place, &[]),
        }
    }

    /// Whether anything in the whole text was a mistake so far.
    #[must_use]
    pub fn has_mistakes(&self) -> bool {
        !self.report.mistakes.borrow().is_empty()
    }

    /// The path of keys to here; empty at the root.
    #[must_use]
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Where it begins.
    #[must_use]
    pub fn place(&self) -> Place {
        self.place
    }

    /// Whether no key at all is given.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Notes a mistake of the section as a whole.
    pub fn mistake(&self, message: impl Into<String>) {
        let mistake = self.report.at(Some(self.place), &self.path, message.into(), None);
        self.report.mistakes.borrow_mut().push(mistake);
    }

    /// Notes something odd about the section as a whole.
    pub fn warn(&self, message: impl Into<String>) {
        let warning = self.report.at(Some(self.place), &self.path, message.into(), None);
        self.report.warnings.borrow_mut().push(warning);
    }

    /// As [`Section::warn`], with what may help.
    pub fn warn_with_hint(&self, message: impl Into<String>, hint: impl Into<String>) {
        let warning =
            self.report.at(Some(self.place), &self.path, message.into(), Some(hint.into()));
        self.report.warnings.borrow_mut().push(warning);
    }

    /// As [`Field::mark`], for a key that is absent.
    #[must_use]
    pub fn mark_absent(&self, key: &str) -> Mistake {
        self.report.at(Some(self.place), &format!("{}.{key}", self.path), String::new(), None)
    }

    /// Lets unknown keys pass.
    pub fn ignore_unknown(&self) {
        self.tolerant.set(true);
    }

    /// A mistake for each key that was not read.
    fn refuse_unknown(&self) {
        let read = self.read.borrow();
        for entry in self.entries.iter().filter(|entry| !read.contains(&entry.key.text())) {
            let name = before_colon(entry.key.text());
            let free = read
                .iter()
                .copied()
                .filter(|key| !self.entries.iter().any(|entry| entry.key.text() == *key));
            let hint = if name != entry.key.text() && read.contains(&name) {
                Some("put a space after the colon".to_owned())
            } else {
                nearest(name, free).map(|name| format!("did you mean {name:?}?"))
            };

            // Within braces, a stray value is a key without a value.
            let is_in_braces = self.place != self.entries[0].place;
            let shown = match (&hint, is_in_braces && entry.value.is_null()) {
                (Some(_), _) => name,
                (None, true) if name == entry.key.text() => HIDDEN_KEY,
                (None, _) => redact::key(entry),
            };

            let path = Path::Key(self.path.clone(), shown).to_text();
            let mistake = self.report.at(Some(entry.place), &path, "unknown key".to_owned(), hint);
            self.report.mistakes.borrow_mut().push(mistake);
        }
    }
}

impl Drop for Section<'_> {
    fn drop(&mut self) {
        if !self.tolerant.get() {
            self.refuse_unknown();
        }
    }
}

/// How to name a value; made into a text only when it is needed.
#[derive(Debug, Clone)]
enum Path<'a> {
    Done(Arc<str>),
    Key(Arc<str>, &'a str),
    Item(Arc<str>, usize),
}

impl Path<'_> {
    fn to_text(&self) -> String {
        match self {
            Self::Done(path) => path.to_string(),
            Self::Key(parent, key) if parent.is_empty() => (*key).to_owned(),
            Self::Key(parent, key) => format!("{parent}.{key}"),
            Self::Item(parent, at) => format!("{parent}[{at}]"),
        }
    }
}

/// A value, and how to say where it is.
#[derive(Debug, Clone)]
pub struct Field<'a> {
    report: &'a Report,
    node: &'a Node,
    /// Of the key; of the item itself in a list.
    place: Place,
    path: Path<'a>,
}

impl<'a> Field<'a> {
    /// The value.
    #[must_use]
    pub fn node(&self) -> &'a Node {
        self.node
    }

    /// The path of keys to here. Below [`Field::entries`], a key may be a misplaced secret.
    #[must_use]
    pub fn path(&self) -> String {
        self.path.to_text()
    }

    /// The last key of the path, as a message may quote it.
    #[must_use]
    pub fn shown_key(&self) -> &'a str {
        match self.path {
            Path::Key(..) if self.report.hidden_keys.borrow().contains_key(&self.path()) => {
                HIDDEN_KEY
            }
            Path::Key(_, key) => key,
            Path::Done(_) | Path::Item(..) => "",
        }
    }

    /// Whether it is `null`, `~` or nothing at all.
    #[must_use]
    pub fn is_null(&self) -> bool {
        self.node.is_null()
    }

    /// Whether it is the word `null` without quotes, which may be meant as a text.
    #[must_use]
    pub fn is_null_word(&self) -> bool {
        let Kind::Scalar(scalar) = &self.node.kind else { return false };
        scalar.is_null() && scalar.text().eq_ignore_ascii_case("null")
    }

    /// Whether nothing is written there, or only dashes with nothing behind them. `[]` and `{}` are written on purpose.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        match &self.node.kind {
            Kind::List(items) => !items.is_empty() && items.iter().all(Node::is_null),
            _ => self.is_null(),
        }
    }

    /// Whether it is neither a list nor a mapping.
    #[must_use]
    pub fn is_scalar(&self) -> bool {
        matches!(self.node.kind, Kind::Scalar(_))
    }

    /// Notes a mistake of this value.
    pub fn mistake(&self, message: impl Into<String>) {
        self.note(message.into(), None);
    }

    /// As [`Field::mistake`], with a code.
    pub fn mistake_with_code(&self, message: impl Into<String>, code: Code) {
        self.report.mistakes.borrow_mut().push(self.error(message.into(), None).with_code(code));
    }

    /// Notes a mistake of this value and what may help.
    pub fn mistake_with_hint(&self, message: impl Into<String>, hint: impl Into<String>) {
        self.note(message.into(), Some(hint.into()));
    }

    /// Notes a mistake; the hint is the nearest of the names, if one is near.
    pub fn mistake_near<'n>(
        &self,
        message: impl Into<String>,
        wrong: &str,
        names: impl IntoIterator<Item = &'n str>,
    ) {
        let hint = nearest(wrong, names).map(|name| format!("did you mean {name:?}?"));
        self.note(message.into(), hint);
    }

    /// Notes something odd that is no mistake.
    pub fn warn(&self, message: impl Into<String>) {
        self.warn_with_code(message, Code::Other);
    }

    /// As [`Field::warn`], with a code.
    pub fn warn_with_code(&self, message: impl Into<String>, code: Code) {
        self.warning(message.into(), None, code);
    }

    /// Notes something odd that is no mistake, and what may help.
    pub fn warn_with_hint(&self, message: impl Into<String>, hint: impl Into<String>) {
        self.warning(message.into(), Some(hint.into()), Code::Other);
    }

    /// Adds a hint to every error in this value, because the caller knows a likely cause.
    pub fn explain_errors(&self, hint: String) {
        self.report.causes.borrow_mut().insert(self.value_place(), hint);
    }

    fn warning(&self, message: String, hint: Option<String>, code: Code) {
        let warning = self.report.at(Some(self.value_place()), &self.path(), message, hint);
        self.report.warnings.borrow_mut().push(warning.with_code(code));
    }

    fn note(&self, message: String, hint: Option<String>) {
        if self.report.excused.contains(&self.node.place) {
            return;
        }
        self.report.mistakes.borrow_mut().push(self.error(message, hint));
    }

    /// A reader's message may quote the value, which is safe only if the value belongs here.
    fn error(&self, message: String, hint: Option<String>) -> Mistake {
        let is_about_type = message.starts_with("must be a ") && !message.contains('"');

        let (message, hint) = match &self.node.kind {
            _ if self.node.runs_on && !is_about_type => (
                "the value is not valid, and seems to include the next line or key".to_owned(),
                Some(
                    "check the indentation, the quotes, and the space after each colon".to_owned(),
                ),
            ),
            _ if self.is_null() && self.shown_key() == HIDDEN_KEY => {
                ("this key has no value".to_owned(), Some("write `name: value`".to_owned()))
            }
            Kind::Scalar(scalar) => (redact::without_url(message, scalar.text()), hint),
            Kind::List(_) | Kind::Map(_) => (message, hint),
        };
        self.report.at(Some(self.value_place()), &self.path(), message, hint)
    }

    /// Such as ` ("ture")`, for a key that takes a number or one of a few words. Empty if the value
    /// may be a misplaced token.
    #[must_use]
    pub fn quoted_typo(&self) -> String {
        match &self.node.kind {
            Kind::Scalar(scalar) if redact::is_typo(scalar.text()) => {
                format!(" ({:?})", scalar.text())
            }
            _ => String::new(),
        }
    }

    /// This place, for something that is found wrong with the value when the file has been read.
    #[must_use]
    pub fn mark(&self) -> Mistake {
        self.report.at(Some(self.value_place()), &self.path(), String::new(), None)
    }

    /// Calls the function with each single value here and below.
    pub fn for_each_scalar(&self, take: &mut impl FnMut(&Field<'a>, &Scalar)) {
        match &self.node.kind {
            Kind::Scalar(scalar) => take(self, scalar),
            Kind::List(_) => self.list().iter().for_each(|item| item.for_each_scalar(take)),
            Kind::Map(_) => {
                self.entries().iter().for_each(|(_, value)| value.for_each_scalar(take));
            }
        }
    }

    /// The place of the value; of the key when there is none.
    fn value_place(&self) -> Place {
        if self.is_null() { self.place } else { self.node.place }
    }

    fn scalar(&self, wanted: &str) -> Option<&'a Scalar> {
        match &self.node.kind {
            Kind::Scalar(scalar) => Some(scalar),
            Kind::List(_) => self.refuse(wanted, "a list"),
            Kind::Map(_) => self.refuse(wanted, "a mapping"),
        }
    }

    fn refuse<T>(&self, wanted: &str, found: &str) -> Option<T> {
        self.mistake(format!("must be {wanted}, not {found}"));
        None
    }

    /// Any scalar, as written; `null` is empty.
    pub fn text(&self) -> Option<String> {
        let scalar = self.scalar("a string")?;
        Some(if scalar.is_null() { String::new() } else { scalar.text().to_owned() })
    }

    /// As [`Field::text`].
    pub fn secret(&self) -> Option<Secret> {
        self.text().map(Secret::from)
    }

    /// A truth value; `null` is false.
    pub fn bool(&self) -> Option<bool> {
        match self.scalar("true or false")?.resolve() {
            Resolved::Bool(value) => Some(value),
            Resolved::Null => Some(false),
            Resolved::Text(text) if Scalar::plain(&text).is_bool() => {
                let is_variable = self.report.expanded.is_at(self.node.place);
                let hint = if is_variable {
                    "set the variable to true or false"
                } else {
                    "remove the quotes"
                };
                self.mistake_with_hint("must be true or false, not a string", hint);
                None
            }
            Resolved::Int(_) | Resolved::Unsigned(_) | Resolved::Float(_) => {
                self.refuse("true or false", "a number")
            }
            Resolved::Text(_) => {
                self.refuse("true or false", &format!("a string{}", self.quoted_typo()))
            }
        }
    }

    /// A whole number; a fraction is cut off, `null` is 0.
    pub fn integer(&self) -> Option<i64> {
        const WANTED: &str = "a whole number";
        match self.scalar(WANTED)?.resolve() {
            Resolved::Int(value) => Some(value),
            Resolved::Null => Some(0),
            Resolved::Float(value) => truncated(value).or_else(|| self.refuse(WANTED, "this")),
            Resolved::Unsigned(_) => self.refuse(WANTED, "one this large"),
            Resolved::Bool(_) => self.refuse(WANTED, "a boolean"),
            Resolved::Text(_) => self.refuse(WANTED, &format!("a string{}", self.quoted_typo())),
        }
    }

    /// A whole number that is not negative; a fraction is cut off, `null` is 0.
    pub fn unsigned(&self) -> Option<u64> {
        match self.scalar("a whole number")?.resolve() {
            Resolved::Unsigned(value) => Some(value),
            _ => match u64::try_from(self.integer()?) {
                Ok(value) => Some(value),
                Err(_) => self.refuse("a whole number", "a negative one"),
            },
        }
    }

    /// A number; `null` is 0.
    pub fn float(&self) -> Option<f64> {
        #[expect(clippy::cast_precision_loss, reason = "as go-yaml does")]
        match self.scalar("a number")?.resolve() {
            Resolved::Float(value) => Some(value),
            Resolved::Int(value) => Some(value as f64),
            Resolved::Unsigned(value) => Some(value as f64),
            Resolved::Null => Some(0.0),
            Resolved::Bool(_) => self.refuse("a number", "a boolean"),
            Resolved::Text(_) => {
                self.refuse("a number", &format!("a string{}", self.quoted_typo()))
            }
        }
    }

    /// A Prometheus duration such as `1h30m`; `null` is 0.
    pub fn duration(&self) -> Option<Duration> {
        let scalar = self.scalar("a duration")?;
        if scalar.is_null() {
            return Some(Duration::ZERO);
        }
        match parse_duration(scalar.text()) {
            Ok(duration) => Some(duration),
            Err(error) => {
                let hint = "write it as 30s, 5m or 1h30m; units are y, w, d, h, m, s, ms";
                self.mistake_with_hint(error.to_string(), hint);
                None
            }
        }
    }

    /// A Go duration such as `1.5h`; a bare number is nanoseconds, `null` is 0.
    pub fn go_duration(&self) -> Option<SignedDuration> {
        let scalar = self.scalar("a duration")?;
        match scalar.resolve() {
            Resolved::Int(nanos) => Some(SignedDuration::from_nanos(nanos)),
            Resolved::Null => Some(SignedDuration::ZERO),
            Resolved::Float(nanos) => truncated(nanos)
                .map(SignedDuration::from_nanos)
                .or_else(|| self.refuse("a duration", "this")),
            Resolved::Bool(_) | Resolved::Unsigned(_) | Resolved::Text(_) => {
                self.go_duration_text(scalar.text())
            }
        }
    }

    /// As [`Field::go_duration`], but a bare number other than 0 is a mistake.
    pub fn strict_go_duration(&self) -> Option<SignedDuration> {
        let scalar = self.scalar("a duration")?;
        if scalar.is_null() {
            Some(SignedDuration::ZERO)
        } else {
            self.go_duration_text(scalar.text())
        }
    }

    fn go_duration_text(&self, text: &str) -> Option<SignedDuration> {
        match parse_go_duration(text) {
            Ok(duration) => Some(duration),
            Err(error) => {
                let hint = "write it as 30s, 5m or 1h30m; units are h, m, s, ms, us, ns";
                self.mistake_with_hint(error.to_string(), hint);
                None
            }
        }
    }

    /// The items; `null` has none.
    pub fn list(&self) -> Vec<Field<'a>> {
        match &self.node.kind {
            Kind::List(items) => {
                let path: Arc<str> = self.path().into();
                let item = |(at, node): (usize, &'a Node)| Field {
                    report: self.report,
                    node,
                    place: node.place,
                    path: Path::Item(path.clone(), at),
                };
                items.iter().enumerate().map(item).collect()
            }
            Kind::Scalar(scalar) if scalar.is_null() => Vec::new(),
            Kind::Scalar(_) => {
                self.mistake_with_hint("must be a list, not a single value", "write it as [value]");
                Vec::new()
            }
            Kind::Map(_) => {
                self.mistake("must be a list, not a mapping");
                Vec::new()
            }
        }
    }

    /// The entries of a mapping with keys of the user's choice; `null` has none.
    pub fn entries(&self) -> Vec<(&'a str, Field<'a>)> {
        match &self.node.kind {
            Kind::Map(entries) => {
                let path: Arc<str> = self.path().into();
                let entry = |entry: &'a Entry| {
                    let name = entry.key.text();
                    let key = before_colon(name);
                    let path = Path::Key(path.clone(), key);
                    if redact::key(entry) == HIDDEN_KEY {
                        self.report.hidden_keys.borrow_mut().insert(path.to_text(), key.len());
                    }

                    let place = entry.place;
                    (name, Field { report: self.report, node: &entry.value, place, path })
                };
                entries.iter().map(entry).collect()
            }
            Kind::Scalar(scalar) if scalar.is_null() => Vec::new(),
            Kind::Scalar(_) => {
                self.mistake("must be a mapping, not a single value");
                Vec::new()
            }
            Kind::List(_) => {
                self.mistake("must be a mapping, not a list");
                Vec::new()
            }
        }
    }

    /// The mapping; `None` when it is `null` or something else, which is a mistake.
    pub fn section(&self) -> Option<Section<'a>> {
        match &self.node.kind {
            Kind::Map(entries) => {
                let path = self.path().into();
                Some(Section::of(self.report, path, self.node.place, entries))
            }
            Kind::Scalar(scalar) if scalar.is_null() => None,
            // A no-break space has its own hint.
            Kind::Scalar(scalar)
                if scalar.text().contains(':') && !scalar.text().contains(":\u{a0}") =>
            {
                let hint = "put a space after the colon";
                self.mistake_with_hint("must be a mapping, not a single value", hint);
                None
            }
            Kind::Scalar(_) => self.refuse("a mapping", "a single value"),
            Kind::List(_) => self.refuse("a mapping", "a list"),
        }
    }

    /// The mapping; `null` is an empty one, anything else a mistake and an empty one.
    pub fn section_or_empty(&self) -> Section<'a> {
        self.section().unwrap_or_else(|| {
            Section::of(self.report, self.path().into(), self.value_place(), &[])
        })
    }
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "checked to be in range; fractions are cut off"
)]
fn truncated(value: f64) -> Option<i64> {
    let fits = value.is_finite() && -9.2e18 < value && value < 9.2e18;
    fits.then_some(value as i64)
}

#[cfg(test)]
mod tests {
    use crate::mistake::{Mistake, Mistakes};
    use crate::yaml::{Reading, Section, parse};

    fn read<T>(text: &str, reader: impl FnOnce(&Section<'_>) -> T) -> Result<Reading<T>, Mistakes> {
        parse(text, "t.yml")?.read(reader)
    }

    #[track_caller]
    fn check<T>(text: &str, reader: impl FnOnce(&Section<'_>) -> T, expected: &[&str]) {
        let mistakes = read(text, reader).map(|_| ()).err().unwrap_or_default();
        let found: Vec<_> = mistakes.iter().map(Mistake::headline).collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn all_mistakes_are_found_at_once() {
        let text = "rout: x\ntime: 5\nlist: one\nflag: \"yes\"\nsub:\n  naem: 1\n";
        let reader = |section: &Section<'_>| {
            section.text_or("route", "");
            section.duration_or("time", std::time::Duration::ZERO);
            section.texts("list");
            section.bool_or("flag", false);
            let sub = section.section("sub");
            sub.map(|sub| sub.text_or("name", ""))
        };
        let expected = [
            "t.yml:1:1: rout: unknown key; did you mean \"route\"?",
            "t.yml:2:7: time: not a valid duration string: \"5\"; write it as 30s, 5m or 1h30m; units are y, w, d, h, m, s, ms",
            "t.yml:3:7: list: must be a list, not a single value; write it as [value]",
            "t.yml:4:7: flag: must be true or false, not a string; remove the quotes",
            "t.yml:6:3: sub.naem: unknown key; did you mean \"name\"?",
        ];
        check(text, reader, &expected);
    }

    #[test]
    fn a_missing_blank_is_named() {
        let reader = |section: &Section<'_>| section.text_or("receiver", "");
        let expected = ["t.yml:1:2: receiver: unknown key; put a space after the colon"];
        check("{receiver:r}", reader, &expected);
    }

    #[test]
    fn null_is_the_zero_value_and_absence_the_default() {
        let reader = |section: &Section<'_>| {
            (section.text_or("a", "x"), section.text_or("b", "x"), section.bool_or("c", true))
        };
        let reading = read("a:\nc: ~", reader).unwrap();
        assert_eq!(reading.value, (String::new(), "x".to_owned(), false));
    }

    #[test]
    fn scalars_convert_as_go_yaml_does() {
        let reader = |section: &Section<'_>| {
            let text = section.text_or("t", "");
            let number = section.integer_or("i", 0);
            let go = section.field("g").and_then(|field| field.go_duration());
            (text, number, go)
        };
        let reading = read("t: 012\ni: 1.7\ng: 5", reader).unwrap();
        let nanos = jiff::SignedDuration::from_nanos(5);
        assert_eq!(reading.value, ("012".to_owned(), 1, Some(nanos)));
    }

    #[test]
    fn a_wrong_value_under_its_own_key_is_quoted() {
        let reader = |section: &Section<'_>| section.bool_or("on", false);
        check(
            "on: ture",
            reader,
            &["t.yml:1:5: on: must be true or false, not a string (\"ture\")"],
        );
    }

    #[test]
    fn ordinary_unknown_keys_are_named() {
        for text in ["alerting:", "enable_http2: true", "k8s_app: a", "customfield_10001: a"] {
            let expected = format!("t.yml:1:1: {}: unknown key", super::before_colon(text));
            check(text, |_| false, &[&expected]);
        }
    }

    /// Nodes compare digests of secrets by their paths.
    #[test]
    fn a_key_is_hidden_only_in_messages() {
        let reader = |section: &Section<'_>| {
            let (_, value) = section.field("a").unwrap().entries().remove(0);
            assert_eq!(value.list()[0].path(), "a.X-B3.K8s-V1[0]");
            value.list()[0].mistake("wrong");
        };
        check("a: {X-B3.K8s-V1: [b]}", reader, &["t.yml:1:19: a.<key>: wrong"]);
    }

    #[test]
    fn misplaced_values_are_not_shown() {
        for text in [
            "smtp: Bearer hunter2",
            "smtp: {hunter2}",
            "hunter2X:\n  a: b",
            "smtp: {hunter2: a, hunter2: b}",
            "smtp: {password hunter2}",
            "wait: 5s\n  password hunter2",
            "wait: '5s\nurl: http://a/hunter2'",
            "{wait: 5s password:hunter2}",
            "wait: https://chat.example/hunter2",
            "wait: user:hunter2@mail.example",
            "login: \"hunter2",
            "api_tokn: hunter2",
            "a: {pasword: hunter2}",
            "x: 1\nsmtp_auth_password: [hunter2]",
            "smtp: {password:hunter2}",
            "smtp: {password:hunter2 }\nx: 1",
            "smtp:\n  password:hunter2",
            "smtp:\n  password:hunter2 a: b",
        ] {
            let reader = |section: &Section<'_>| {
                section.text_or("smtp_auth_password", "");
                section.duration_or("wait", std::time::Duration::ZERO);
                section.section("smtp").is_some()
            };
            let mistakes = read(text, reader).unwrap_err();
            assert!(!mistakes.to_string().contains("hunter2"), "{mistakes}");
        }
    }
}
