//! Reads a mapping key by key and collects how the API shows it.
//!
//! Upstream shows the configuration with defaults and inherited values, in a fixed order and without
//! empty ones. Keys are read here in that order, so that one list of keys serves both.
//!
//! Keys that no code has read are errors. Warnings arise where a key is read, in the `lint` modules
//! of matchers and templates, and from the trial rendering in `config::template_check`.

pub(crate) mod file;
pub(crate) mod global;
pub mod http;
pub(crate) mod source;
mod text;
pub mod tree;
mod warning;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tocsin_core::matcher::Mode;
use tocsin_go::duration::format_go_duration;
use tocsin_service::duration::format_duration;
use tocsin_service::host::files;
use tocsin_service::mistake::{Code, Mistake};
use tocsin_service::secret::{HIDDEN, Secret};
use tocsin_service::yaml::{Field, Section, Value};
use tocsin_template::{TemplateError, Templates};
use url::Url;

use crate::message::function_names;
use source::{Link, Source, rebase};
pub use text::Text;
use tree::Tree;
pub use warning::{Warning, log_matchers};

/// Settings for reading a file, and what is collected meanwhile.
#[derive(Debug, Default)]
pub(crate) struct Rules {
    /// Grammar of matchers and label names.
    pub(crate) mode: Mode,
    /// Directory of relative paths that upstream resolves.
    pub(crate) directory: PathBuf,
    /// Whether a file that is not in the directory is searched in its parent too.
    pub(crate) searches_parent: bool,
    /// Whether a server has shown the text: it has placeholders for secrets, and inherited values.
    pub(crate) shown: bool,
    /// Whether to warn of files of secrets that cannot be read.
    pub(crate) checks_files: bool,
    /// Whether the result is never shown, so that nothing is collected for that.
    pub(crate) silent: bool,
    /// Matchers that have another meaning in upstream's other grammar.
    pub(crate) warnings: RefCell<Vec<Warning>>,
    /// See [`crate::config::Config::advice`].
    pub(crate) advice: RefCell<Vec<Warning>>,
    /// Keys that were read as secrets, and whether the file has them: for tests that look for secrets which are shown.
    pub(crate) secrets: Option<RefCell<BTreeMap<String, bool>>>,
    /// The values of inline secrets by path, for the digest that nodes compare.
    pub(crate) secret_values: RefCell<BTreeMap<String, Secret>>,
    /// Templates in the settings of receivers.
    pub(crate) texts: RefCell<Vec<Text>>,
    /// Whether template files may redefine the default templates.
    pub(crate) has_template_files: Cell<bool>,
    templates: OnceCell<Templates>,
}

impl Rules {
    /// Rules for one file.
    pub(crate) fn new(mode: Mode, directory: PathBuf, shown: bool) -> Self {
        Self { mode, directory, shown, ..Self::default() }
    }

    /// Rules for a file whose result is not shown.
    pub(crate) fn silent(mode: Mode, directory: PathBuf) -> Self {
        Self { silent: true, ..Self::new(mode, directory, false) }
    }

    /// Resolves a file's name in the directory, if there is one.
    pub(crate) fn resolve(&self, directory: Option<&PathBuf>, name: &str) -> PathBuf {
        let Some(directory) = directory else { return name.into() };
        let path = rebase(directory, name);

        let exists = |path: &Path| files::job(path, Path::exists).run_blocking();
        let above =
            directory.parent().filter(|_| self.searches_parent && exists(&path) == Ok(false));
        above
            .map(|above| rebase(above, name))
            .filter(|path| exists(path) == Ok(true))
            .unwrap_or(path)
    }

    /// Notes a setting that is probably a slip. Unlike a warning, advice does not fail `--strict`.
    pub(crate) fn advise(&self, field: &Field<'_>, message: &str, hint: &str) {
        let advice = Mistake { message: message.into(), hint: Some(hint.into()), ..field.mark() };
        self.advice.borrow_mut().push(advice.into());
    }

    /// Checks a template's syntax and the functions that it calls.
    pub(crate) fn check_template(&self, text: &str) -> Result<(), TemplateError> {
        let templates = self.templates.get_or_init(|| Templates::new(function_names()));
        templates.check(text)
    }
}

/// Allowed values of a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Any text.
    Text,
    /// A URL with `http` or `https`.
    Link,
}

/// A mapping that is being read, and the values to show of it.
pub(crate) struct Block<'a> {
    section: Section<'a>,
    shown: Vec<(String, Value)>,
    pub(crate) rules: &'a Rules,
}

impl<'a> Block<'a> {
    pub(crate) fn new(section: Section<'a>, rules: &'a Rules) -> Self {
        Self { section, shown: Vec::new(), rules }
    }

    /// The mapping, for values that are not shown.
    pub(crate) fn section(&self) -> &Section<'a> {
        &self.section
    }

    /// Ends the reading and returns the values to show. Keys that were not read are mistakes.
    pub(crate) fn finish(self) -> Value {
        Value::Map(self.shown)
    }

    /// Adds the values below a key to the digest of secrets, and warns of masks.
    pub(crate) fn digest_secret(&self, key: &'static str) {
        let Some(field) = self.section.given(key) else { return };

        let mut values = self.rules.secret_values.borrow_mut();
        field.for_each_scalar(&mut |field, scalar| {
            let text = scalar.text();
            let is_new = !text.is_empty() && values.insert(field.path(), text.into()).is_none();

            if is_new {
                self.warn_of_mask(field, text);
            }
        });
    }

    fn warn_of_mask(&self, field: &Field<'_>, text: &str) {
        if text == HIDDEN && !self.rules.shown {
            let message = format!(
                "{HIDDEN} is the mask of a shown configuration; replace it with the real secret"
            );
            field.warn_with_code(message, Code::SecretMasked);
        }
    }

    /// For a secret that is not in the digest of earlier releases, with which nodes compare theirs.
    pub(crate) fn note_secret_without_digest(&self, key: &'static str) {
        self.note_secret_text(key);

        if let Some(field) = self.section.given(key) {
            field.for_each_scalar(&mut |field, scalar| self.warn_of_mask(field, scalar.text()));
        }
    }

    /// Records that a key is a secret; every function that reads one calls this.
    pub(crate) fn note_secret(&self, key: &'static str) {
        self.digest_secret(key);
        self.note_secret_text(key);

        let Some(secrets) = &self.rules.secrets else { return };
        let path = self.section.path();
        // The keys of `http_config` are the same everywhere, and so are those of a list's entries.
        let path = path.rfind("http_config").map_or(path, |at| &path[at..]);
        let parts = path.split('.').map(|part| part.split('[').next().unwrap_or(part));
        let mut name: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
        name.push(key);
        *secrets.borrow_mut().entry(name.join(".")).or_default() |= self.section.has(key);
    }

    /// Adds a value to those that are shown.
    pub(crate) fn show(&mut self, key: &str, value: impl Into<Value>) {
        if !self.rules.silent {
            self.shown.push((key.to_owned(), value.into()));
        }
    }

    /// The value that was added last.
    pub(crate) fn last(&self) -> Option<Value> {
        self.shown.last().map(|(_, value)| value.clone())
    }

    pub(crate) fn field(&self, key: &'static str) -> Option<Field<'a>> {
        self.section.field(key)
    }

    pub(crate) fn given(&self, key: &'static str) -> Option<Field<'a>> {
        self.section.given(key)
    }

    pub(crate) fn has(&self, key: &'static str) -> bool {
        self.section.has(key)
    }

    /// Warns of what follows from the first of these keys that has nothing below it. Whoever wants that leaves it out.
    pub(crate) fn warn_if_blank(&self, keys: &[&'static str], effect: &str) {
        let mut fields = keys.iter().filter_map(|key| self.section.field(key));
        if let Some(field) = fields.find(Field::is_blank) {
            let message = format!("the value is empty, so {effect}");
            field.warn_with_hint(message, "remove the key if that is intended");
        }
    }

    /// Reports a mistake at the key, or at the mapping when the key is absent.
    pub(crate) fn mistake_at(&self, key: &'static str, message: impl Into<String>) {
        match self.section.given(key) {
            Some(field) => field.mistake(message),
            None => self.section.mistake(message),
        }
    }

    /// Reads a text; the default when the key is absent.
    pub(crate) fn text(&mut self, key: &'static str, default: &str) -> String {
        self.note_default(key, default);
        let text = self.section.text_or(key, default);
        if !text.is_empty() {
            self.show(key, text.as_str());
        }
        text
    }

    /// Reads a text; an empty one is inherited.
    pub(crate) fn text_or_outer(&mut self, key: &'static str, outer: &str) -> String {
        let own = self.section.text_or(key, "");
        let text = if own.is_empty() { outer.to_owned() } else { own };
        if !text.is_empty() {
            self.show(key, text.as_str());
        }
        text
    }

    /// Reads a text that is shown even when empty.
    pub(crate) fn text_always(&mut self, key: &'static str, default: &str) -> String {
        let text = self.section.text_or(key, default);
        self.show(key, text.as_str());
        text
    }

    /// Reads a text that must not be empty.
    pub(crate) fn required(&mut self, key: &'static str) -> String {
        let text = self.text(key, "");
        if text.is_empty() {
            self.missing(key);
        }
        text
    }

    /// Whether the value has a wrong type, which is reported already.
    fn is_malformed(&self, key: &'static str) -> bool {
        self.section.field(key).is_some_and(|field| !field.is_scalar())
    }

    pub(crate) fn missing(&self, key: &'static str) {
        if self.is_malformed(key) {
            return;
        }
        self.mistake_at(key, format!("{key:?} is missing"));
    }

    /// Reads one of `words`; an empty text is allowed only if it is among them.
    pub(crate) fn word(&mut self, key: &'static str, default: &str, words: &[&str]) -> String {
        let text = self.text(key, default);
        if !words.contains(&text.as_str()) {
            let list: Vec<_> = words.iter().filter(|word| !word.is_empty()).copied().collect();
            let message = format!("must be one of {}", list.join(", "));
            match self.section.field(key) {
                Some(field) => field.mistake_near(message + &field.quoted_typo(), &text, list),
                None => self.section.mistake(format!("{key:?} {message}")),
            }
        }
        text
    }

    /// As [`Block::word`], but an empty text means the default.
    pub(crate) fn word_or_default(
        &mut self,
        key: &'static str,
        default: &'static str,
        words: &[&str],
    ) -> String {
        let empty = self.section.text_or(key, "").is_empty();
        if empty {
            self.show(key, default);
            return default.to_owned();
        }
        self.word(key, default, words)
    }

    /// Reads a boolean that is shown only when true.
    pub(crate) fn bool(&mut self, key: &'static str, default: bool) -> bool {
        let value = self.section.bool_or(key, default);
        if value {
            self.show(key, value);
        }
        value
    }

    /// Reads a boolean that is always shown.
    pub(crate) fn flag(&mut self, key: &'static str, default: bool) -> bool {
        let value = self.section.bool_or(key, default);
        self.show(key, value);
        value
    }

    /// Reads a boolean that may be absent.
    pub(crate) fn choice(&mut self, key: &'static str, default: Option<bool>) -> Option<bool> {
        let value = match self.section.field(key) {
            None => default,
            Some(field) if field.is_null() => default,
            Some(field) => field.bool(),
        };
        if let Some(value) = value {
            self.show(key, value);
        }
        value
    }

    pub(crate) fn integer(&mut self, key: &'static str, default: i64) -> i64 {
        let value = self.section.integer_or(key, default);
        if value != 0 {
            self.show(key, Value::Int(value));
        }
        value
    }

    /// Reads a natural number, which is always shown.
    pub(crate) fn count(&mut self, key: &'static str) -> usize {
        let value = self.section.field(key).and_then(|field| field.unsigned()).unwrap_or(0);
        self.show(key, Value::Int(i64::try_from(value).unwrap_or(i64::MAX)));
        usize::try_from(value).unwrap_or(usize::MAX)
    }

    /// Reads a Prometheus duration.
    pub(crate) fn duration(&mut self, key: &'static str, default: Duration) -> Duration {
        let duration = self.section.duration_or(key, default);
        if !duration.is_zero() {
            self.show(key, format_duration(duration));
        }
        duration
    }

    /// Reads `timeout` as a Go duration, which is always shown: numbers without a unit are nanoseconds, negative ones mean none.
    pub(crate) fn timeout(&mut self) -> Duration {
        let field = self.section.field("timeout");
        let timeout = field.and_then(|field| field.go_duration()).unwrap_or_default();
        self.show("timeout", format_go_duration(timeout));
        Duration::try_from(timeout).unwrap_or_default()
    }

    /// Reads a secret that has no form with a file.
    pub(crate) fn secret(&mut self, key: &'static str) -> Secret {
        self.note_secret(key);
        let secret = Secret::from(self.section.text_or(key, ""));
        if !secret.is_empty() {
            self.show(key, HIDDEN);
        }
        secret
    }

    /// Reads a secret or its file; inherited if both are absent.
    pub(crate) fn source(
        &mut self,
        key: &'static str,
        file_key: &'static str,
        form: Form,
        outer: &Source,
    ) -> Source {
        let source = self.own_source(key, file_key, form);
        let source = if source.is_none() { outer.clone() } else { source };
        self.show_source(key, file_key, &source);
        source
    }

    /// As [`Block::source`], for keys whose two forms upstream inherited separately before 0.35, so that there the inherited form could win
    /// over the configured one.
    pub(crate) fn nearest_source(
        &mut self,
        key: &'static str,
        file_key: &'static str,
        outer: &Source,
    ) -> Source {
        let own = self.own_source(key, file_key, Form::Text);
        let mixed = matches!(
            (&own, outer),
            (Source::Inline(_), Source::File(_)) | (Source::File(_), Source::Inline(_))
        );
        if mixed && !self.rules.shown {
            self.section.warn(format!(
                "{key} is set both here and globally, once inline and once as a file; Tocsin uses \
                 this value, but Alertmanager before 0.35 may use the global one"
            ));
        }
        self.source(key, file_key, Form::Text, outer)
    }

    /// Reads a secret or its file; exactly one must be given.
    pub(crate) fn exactly_one(
        &mut self,
        key: &'static str,
        file_key: &'static str,
        form: Form,
    ) -> Source {
        let source = self.source(key, file_key, form, &Source::None);
        if source.is_none() {
            self.missing_both(key, file_key);
        }
        source
    }

    /// Reports that one of two keys is needed.
    pub(crate) fn missing_both(&self, key: &'static str, file_key: &'static str) {
        if self.is_malformed(key) || self.is_malformed(file_key) {
            return;
        }
        self.mistake_at(key, format!("one of {key} & {file_key} must be configured"));
    }

    /// Returns the URL; a missing one is a mistake, and the returned URL is then never used.
    pub(crate) fn needed(&self, link: Option<Link>, key: &'static str, message: &str) -> Url {
        let link = link.unwrap_or_else(|| {
            self.mistake_at(key, message);
            Link::nowhere()
        });
        link.url
    }

    pub(crate) fn show_source(&mut self, key: &str, file_key: &str, source: &Source) {
        match source {
            Source::Inline(_) => self.show(key, HIDDEN),
            Source::File(path) => self.show(file_key, path.display().to_string()),
            Source::None => {}
        }
    }

    /// As [`Block::source`], but neither inherited nor shown.
    pub(crate) fn own_source(
        &self,
        key: &'static str,
        file_key: &'static str,
        form: Form,
    ) -> Source {
        self.note_secret(key);
        let inline = match form {
            Form::Text => self.section.text_or(key, ""),
            Form::Link => self.secret_link(key),
        };
        let file = self.section.text_or(file_key, "");
        match (inline.as_str(), file.as_str()) {
            ("", "") => Source::None,
            ("", file) => Source::File(file.into()),
            (inline, "") => Source::Inline(inline.into()),
            (inline, file) => {
                // A text that a server has shown may have both, of which one is inherited.
                if !self.rules.shown {
                    self.both(key, file_key);
                }
                if inline == HIDDEN {
                    Source::File(file.into())
                } else {
                    Source::Inline(inline.into())
                }
            }
        }
    }

    /// Reports that two keys exclude each other.
    pub(crate) fn both(&self, first: &'static str, second: &'static str) {
        let message = format!("at most one of {first} & {second} must be configured");
        self.mistake_at(second, message);
    }

    /// Reads a URL that must not be shown; the placeholder for secrets is allowed.
    fn secret_link(&self, key: &'static str) -> String {
        let Some(field) = self.section.given(key) else { return String::new() };
        let Some(text) = field.text() else { return String::new() };
        if text != HIDDEN
            && let Err(message) = Link::parse(&text)
        {
            field.mistake(message);
        }
        text
    }

    /// Reads a URL; inherited if absent.
    pub(crate) fn link(&mut self, key: &'static str, outer: Option<&Link>) -> Option<Link> {
        let link = self.own_link(key, outer);
        self.show_link(key, link.as_ref());
        link
    }

    /// As [`Block::link`], with a slash at the end of its path.
    pub(crate) fn link_with_slash(
        &mut self,
        key: &'static str,
        outer: Option<&Link>,
    ) -> Option<Link> {
        let link = self.own_link(key, outer).map(Link::with_slash);
        self.show_link(key, link.as_ref());
        link
    }

    fn show_link(&mut self, key: &'static str, link: Option<&Link>) {
        if let Some(link) = link {
            self.show(key, link.text.as_str());
        }
    }

    pub(crate) fn own_link(&self, key: &'static str, outer: Option<&Link>) -> Option<Link> {
        let Some(field) = self.section.given(key) else { return outer.cloned() };
        let Some(text) = field.text() else { return Some(Link::nowhere()) };
        match Link::parse(&text) {
            Ok(link) => Some(link),
            Err(message) => {
                field.mistake(message);
                Some(Link::nowhere())
            }
        }
    }

    /// Reads texts by names that the user chooses, sorted by name.
    pub(crate) fn map(&mut self, key: &'static str) -> Vec<(String, String)> {
        let mut map: Vec<(String, String)> = Vec::new();
        for (name, field) in self.section.field(key).map_or_default(|field| field.entries()) {
            let Some(text) = field.text() else { continue };
            map.push((name.to_owned(), text));
        }
        map.sort();
        self.show_map(key, &map);
        map
    }

    pub(crate) fn show_map(&mut self, key: &str, map: &[(String, String)]) {
        if !map.is_empty() {
            let entry = |(name, text): &(String, String)| (name.clone(), text.as_str().into());
            self.show(key, Value::Map(map.iter().map(entry).collect()));
        }
    }

    /// Reads values of any type by names that the user chooses, sorted by name.
    pub(crate) fn trees(&mut self, key: &'static str) -> Vec<(String, Tree)> {
        let trees = self.own_trees(key);
        self.show_trees(key, &trees);
        trees
    }

    /// As [`Block::trees`], but not shown.
    pub(crate) fn own_trees(&self, key: &'static str) -> Vec<(String, Tree)> {
        let entries = self.section.field(key).map_or_default(|field| field.entries());
        let tree = |(name, field): &(&str, Field<'_>)| ((*name).to_owned(), Tree::of(field.node()));
        let mut trees: Vec<(String, Tree)> = entries.iter().map(tree).collect();
        trees.sort_by(|left, right| left.0.cmp(&right.0));
        trees
    }

    pub(crate) fn show_trees(&mut self, key: &str, trees: &[(String, Tree)]) {
        if !trees.is_empty() {
            let entry = |(name, tree): &(String, Tree)| (name.clone(), tree.show());
            self.show(key, Value::Map(trees.iter().map(entry).collect()));
        }
    }

    pub(crate) fn texts(&mut self, key: &'static str) -> Vec<String> {
        let texts = self.section.texts(key);
        self.show_texts(key, &texts);
        texts
    }

    pub(crate) fn show_texts(&mut self, key: &str, texts: &[String]) {
        if !texts.is_empty() {
            self.show(key, Value::List(texts.iter().map(|text| text.as_str().into()).collect()));
        }
    }

    /// Reads a file's name, resolved in the directory if there is one.
    pub(crate) fn path(&mut self, key: &'static str, directory: Option<&PathBuf>) -> PathBuf {
        let text = self.section.text_or(key, "");
        let path = self.rules.resolve(directory, &text);
        if !text.is_empty() {
            self.show(key, path.display().to_string());
        }
        path
    }

    /// Reads a list of mappings by a function.
    pub(crate) fn items<T>(
        &mut self,
        key: &'static str,
        read: impl Fn(&mut Block<'a>) -> T,
    ) -> Vec<T> {
        let (mut values, mut shown) = (Vec::new(), Vec::new());
        for field in self.section.list(key) {
            if field.is_null() {
                field.mistake(format!("empty entry in {key}"));
                continue;
            }
            let Some(section) = field.section() else { continue };
            let mut block = Block::new(section, self.rules);
            values.push(read(&mut block));
            shown.push(block.finish());
        }
        if !shown.is_empty() {
            self.show(key, Value::List(shown));
        }
        values
    }

    /// Reads a mapping by a function; `None` when the key is absent or `null`.
    pub(crate) fn sub<T>(
        &mut self,
        key: &'static str,
        read: impl FnOnce(&mut Block<'a>) -> T,
    ) -> Option<T> {
        let mut block = Block::new(self.section.section(key)?, self.rules);
        let value = read(&mut block);
        self.show(key, block.finish());
        Some(value)
    }
}
