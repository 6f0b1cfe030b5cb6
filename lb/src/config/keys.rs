//! The keys of `lb.yml`. Each section names its keys once, in a function `keys`: with a file it takes in what that says, without one
//! it shows the values in effect.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use tocsin_service::duration::format_duration;
use tocsin_service::network::{BadNetwork, Network};
use tocsin_service::secret::HIDDEN;
use tocsin_service::yaml::{Field, Section, Value};

/// A mapping whose keys are named one after the other.
pub(super) enum Keys<'a> {
    /// In a file. What it does not say, or says wrongly, stays as it is.
    Read(Section<'a>),
    /// To be shown.
    Show(Vec<(String, Value)>),
}

/// What a limit of 0 in a file stands for: longer than anything waits.
pub(super) const NO_LIMIT: Duration = Duration::from_hours(365 * 24);

fn read_limit(field: &Field<'_>) -> Option<Duration> {
    field.duration().map(|limit| if limit.is_zero() { NO_LIMIT } else { limit })
}

fn show_limit(limit: &Duration) -> Value {
    format_duration(if *limit == NO_LIMIT { Duration::ZERO } else { *limit }).into()
}

fn show_path(path: &Path) -> Value {
    path.display().to_string().into()
}

fn show_number(number: &impl Display) -> Value {
    Value::Plain(number.to_string())
}

impl<'a> Keys<'a> {
    /// What `keys` names, to be shown.
    pub(super) fn show(keys: impl FnOnce(&mut Keys<'a>)) -> Value {
        let mut all = Keys::Show(Vec::new());
        keys(&mut all);
        match all {
            Keys::Show(fields) => Value::Map(fields),
            Keys::Read(_) => Value::Map(Vec::new()),
        }
    }

    /// The mapping in the file; `None` while values are shown.
    pub(super) fn file(&self) -> Option<&Section<'a>> {
        match self {
            Keys::Read(section) => Some(section),
            Keys::Show(_) => None,
        }
    }

    /// Notes a mistake of the mapping as a whole where `is_wrong`.
    pub(super) fn refuse(&self, is_wrong: bool, why: &str) {
        if let Some(section) = self.file().filter(|_| is_wrong) {
            section.mistake(why);
        }
    }

    /// A value of any shape. `read` gets `null`, too.
    pub(super) fn value<T>(
        &mut self,
        key: &'static str,
        value: &mut T,
        read: impl FnOnce(&Field<'a>) -> Option<T>,
        show: impl FnOnce(&T) -> Value,
    ) {
        match self {
            Keys::Read(section) => {
                if let Some(read) = section.field(key).and_then(|field| read(&field)) {
                    *value = read;
                }
            }
            Keys::Show(fields) => fields.push((key.into(), show(value))),
        }
    }

    /// A text that `parse` understands or calls a mistake; `null` says nothing.
    pub(super) fn parsed<T>(
        &mut self,
        key: &'static str,
        value: &mut T,
        parse: impl FnOnce(&str) -> Result<T, String>,
        show: impl FnOnce(&T) -> Value,
    ) {
        let read = |field: &Field<'a>| {
            let text = field.text().filter(|_| !field.is_null())?;
            parse(&text).map_err(|why| field.mistake(why)).ok()
        };
        self.value(key, value, read, show);
    }

    /// True or false.
    pub(super) fn flag(&mut self, key: &'static str, value: &mut bool) {
        self.value(key, value, Field::bool, |on| Value::from(*on));
    }

    /// A text.
    pub(super) fn text(&mut self, key: &'static str, value: &mut String) {
        self.value(key, value, Field::text, |text| Value::from(text.as_str()));
    }

    /// A text, of which an empty one is none.
    pub(super) fn word_or_none(&mut self, key: &'static str, value: &mut Option<String>) {
        let read = |field: &Field<'a>| Some(field.text().filter(|text| !text.is_empty()));
        self.value(key, value, read, |text| Value::from(text.as_deref().unwrap_or_default()));
    }

    /// A text that is shown only where there is one.
    pub(super) fn word_if_any(&mut self, key: &'static str, value: &mut Option<String>) {
        if self.file().is_some() || value.is_some() {
            let read = |field: &Field<'a>| field.text().filter(|_| !field.is_null()).map(Some);
            self.value(key, value, read, |text| Value::from(text.as_deref().unwrap_or_default()));
        }
    }

    /// A path, of which an empty one is none.
    pub(super) fn path_or_none(&mut self, key: &'static str, value: &mut Option<PathBuf>) {
        let read = |field: &Field<'a>| {
            Some(field.text().filter(|text| !text.is_empty()).map(PathBuf::from))
        };
        let show = |path: &Option<PathBuf>| path.as_deref().map_or(Value::from(""), show_path);
        self.value(key, value, read, show);
    }

    /// A path.
    pub(super) fn path(&mut self, key: &'static str, value: &mut PathBuf) {
        let read = |field: &Field<'a>| field.text().map(PathBuf::from);
        self.value(key, value, read, |path| show_path(path));
    }

    /// A text that is not shown.
    pub(super) fn secret(&mut self, key: &'static str, value: &mut String) {
        self.value(key, value, Field::text, |_| Value::from(HIDDEN));
    }

    /// A whole number.
    pub(super) fn number<T: TryFrom<u64> + Copy + Display>(
        &mut self,
        key: &'static str,
        value: &mut T,
    ) {
        let read = |field: &Field<'a>| {
            let number = field.unsigned().filter(|_| !field.is_null())?;
            let fitting = T::try_from(number).ok();
            if fitting.is_none() {
                field.mistake(format!("{number} is too large"));
            }
            fitting
        };
        self.value(key, value, read, show_number);
    }

    /// The most there may be at once; 0 is the default, as in HAProxy.
    pub(super) fn most<T>(&mut self, key: &'static str, value: &mut T)
    where
        T: TryFrom<u64> + Copy + Display + Default + PartialEq,
    {
        let default = *value;
        self.number(key, value);
        if *value == T::default() {
            *value = default;
        }
    }

    /// A number of bytes, such as `16KiB`, `64MiB` or `512`.
    pub(super) fn size<T: TryFrom<u64> + Copy + Display>(
        &mut self,
        key: &'static str,
        value: &mut T,
    ) {
        self.parsed(key, value, tocsin_service::size::parse_size, show_number);
    }

    /// A duration.
    pub(super) fn time(&mut self, key: &'static str, value: &mut Duration) {
        self.value(key, value, Field::duration, |time| format_duration(*time).into());
    }

    /// The longest that something may take; 0 is no limit.
    pub(super) fn limit(&mut self, key: &'static str, value: &mut Duration) {
        self.value(key, value, read_limit, show_limit);
    }

    /// As [`Keys::limit`], with `auto` for a limit that depends on the occasion.
    pub(super) fn limit_or_auto(&mut self, key: &'static str, value: &mut Option<Duration>) {
        let read = |field: &Field<'a>| match field.text()?.as_str() {
            "auto" => Some(None),
            _ => read_limit(field).map(Some),
        };
        let show =
            |limit: &Option<Duration>| limit.as_ref().map_or(Value::from("auto"), show_limit);

        self.value(key, value, read, show);
    }

    /// One of the words that a type has for its values.
    pub(super) fn word<T: ValueEnum>(&mut self, key: &'static str, value: &mut T) {
        let words = T::value_variants().iter().cloned();
        let words: Vec<_> = words.map(|value| (word(&value), value)).collect();
        let parse = |text: &str| one_of(text, &words);
        self.parsed(key, value, parse, |value| Value::from(word(value)));
    }

    /// One of these words; a value is shown as the first that stands for it.
    pub(super) fn word_of<T: Clone + PartialEq>(
        &mut self,
        key: &'static str,
        value: &mut T,
        words: &[(&str, T)],
    ) {
        let show = |value: &T| {
            let word = words.iter().find(|(_, meant)| meant == value);
            Value::from(word.map_or("", |(word, _)| *word))
        };
        self.parsed(key, value, |text| one_of(text, words), show);
    }

    /// A name of a proxy or a server.
    pub(super) fn name(&mut self, value: &mut String) {
        let read = |field: &Field<'a>| {
            let text = field.text().filter(|_| !field.is_null())?;
            if !is_name(&text) {
                field.mistake(format!(
                    "the name {text:?} is invalid; use only letters, digits and the characters \
                     -_.:"
                ));
            }
            Some(text)
        };
        self.value("name", value, read, |name| Value::from(name.as_str()));
    }

    /// `HOST:PORT`.
    pub(super) fn host_port(&mut self, key: &'static str, value: &mut String) {
        let read = |field: &Field<'a>| {
            let text = field.text().filter(|_| !field.is_null())?;
            if !is_host_port(&text) {
                field.mistake(format!("{text:?} is not HOST:PORT"));
            }
            Some(text)
        };
        self.value(key, value, read, |address| Value::from(address.as_str()));
    }

    /// A list. An entry for which `read` has nothing is left out.
    pub(super) fn list<T>(
        &mut self,
        key: &'static str,
        values: &mut Vec<T>,
        read: impl FnMut(&Field<'a>) -> Option<T>,
        show: impl FnMut(&T) -> Value,
    ) {
        let all = |field: &Field<'a>| {
            let entries = field.list();
            (!field.is_null()).then(|| entries.iter().filter_map(read).collect())
        };
        self.value(key, values, all, |values| Value::List(values.iter().map(show).collect()));
    }

    /// A list of texts.
    pub(super) fn texts(&mut self, key: &'static str, values: &mut Vec<String>) {
        self.list(key, values, Field::text, |text| Value::from(text.as_str()));
    }

    /// A list of networks.
    pub(super) fn networks(&mut self, key: &'static str, values: &mut Vec<Network>) {
        let read = |field: &Field<'a>| {
            let network = field.text()?.parse();
            network.map_err(|why: BadNetwork| field.mistake(why.to_string())).ok()
        };
        self.list(key, values, read, |network| Value::from(network.to_string()));
    }

    /// A list of mappings, each of which begins as `start` says.
    pub(super) fn maps<T: Clone>(
        &mut self,
        key: &'static str,
        values: &mut Vec<T>,
        start: impl Fn() -> T,
        keys: impl Fn(&mut T, &mut Keys<'a>),
    ) {
        let read = |field: &Field<'a>| {
            let mut value = start();
            keys(&mut value, &mut Keys::Read(field.section()?));
            Some(value)
        };
        let show = |value: &T| Keys::show(|inner| keys(&mut value.clone(), inner));
        self.list(key, values, read, show);
    }

    /// A mapping that is always there.
    pub(super) fn map(&mut self, key: &'static str, keys: impl FnOnce(&mut Keys<'a>)) {
        match self {
            Keys::Read(section) => keys(&mut Keys::Read(section.section_or_empty(key))),
            Keys::Show(fields) => fields.push((key.into(), Keys::show(keys))),
        }
    }

    /// A mapping that may be missing. One that is there begins as `start` says.
    pub(super) fn map_if_any<T: Clone>(
        &mut self,
        key: &'static str,
        value: &mut Option<T>,
        start: impl FnOnce() -> T,
        keys: impl FnOnce(&mut T, &mut Keys<'a>),
    ) {
        match (self, value) {
            (Keys::Read(section), value) => {
                if let Some(inner) = section.section(key) {
                    keys(value.insert(start()), &mut Keys::Read(inner));
                }
            }
            (Keys::Show(fields), Some(value)) => {
                fields.push((key.into(), Keys::show(|inner| keys(&mut value.clone(), inner))));
            }
            (Keys::Show(_), None) => {}
        }
    }

    /// A mapping that is there unless the file says `null`.
    pub(super) fn map_or_null<T: Clone + Default>(
        &mut self,
        key: &'static str,
        value: &mut Option<T>,
        keys: impl FnOnce(&mut T, &mut Keys<'a>),
    ) {
        match self {
            Keys::Read(section) if section.field(key).is_some_and(|field| field.is_null()) => {
                *value = None;
            }
            Keys::Show(fields) if value.is_none() => fields.push((key.into(), Value::Null)),
            all => all.map(key, |inner| keys(value.get_or_insert_default(), inner)),
        }
    }
}

/// The word for a value, as in a file and for a flag.
pub(crate) fn word<T: ValueEnum>(value: &T) -> String {
    let named = value.to_possible_value();
    named.map_or_else(String::new, |named| named.get_name().to_owned())
}

fn one_of<T: Clone, W: AsRef<str>>(text: &str, words: &[(W, T)]) -> Result<T, String> {
    let found = words.iter().find(|(word, _)| word.as_ref() == text);
    found.map(|(_, value)| value.clone()).ok_or_else(|| {
        let words: Vec<_> = words.iter().map(|(word, _)| word.as_ref()).collect();
        format!("unknown value {text:?}; use one of: {}", words.join(", "))
    })
}

/// Whether `text` is `HOST:PORT` or `[ADDRESS]:PORT` with a port from 1 to 65535.
pub(crate) fn is_host_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let bracketed = host.starts_with('[') && host.ends_with(']');
    let plain = !host.contains([':', '/', ' ']) && !host.is_empty();
    (bracketed || plain) && port.parse::<u16>().is_ok_and(|p| p != 0)
}

/// Whether `text` may name a proxy or a server, as in HAProxy: letters, digits and `-_.:`.
pub(crate) fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.:".contains(&b))
}

/// Whether `text` may be a method, the name of a header or a word in one: letters, digits and `-_.`.
pub(super) fn is_token(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}
