//! `${NAME}` in the values of a parsed document. What a variable holds never changes the structure and is never shown.

use std::collections::{BTreeSet, HashSet};
use std::env::VarError;
use std::sync::Arc;

use super::{Document, Entry, Kind, Node, Value};
use crate::mistake::{Mistake, Mistakes, Place};
use crate::secret::HIDDEN;

/// Defaults within defaults.
const NESTED_MAX: usize = 8;
/// Shorter values are part of many texts by chance; they are hidden where they stand alone.
const DISTINCT_BYTES: usize = 4;

const HIDDEN_URL: &str = "https://secret.invalid/";
const HIDDEN_ADDRESS: &str = "secret.invalid:1";
const HIDDEN_NUMBER: i64 = 999_999_999;

/// Finds a variable, as [`std::env::var`].
type Environment<'a> = &'a dyn Fn(&str) -> Result<String, VarError>;

/// Why a text cannot be expanded. Says nothing of it but a valid name: it may be a secret.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum BadVariable {
    #[error("variable {0} is not set; set it, or write ${{{0}:-default}}")]
    Unset(String),
    #[error("variable {0} is not valid UTF-8")]
    Encoding(String),
    #[error("${{ must begin ${{NAME}} or ${{NAME:-default}}; write $${{ for a literal ${{")]
    Syntax,
    #[error("defaults are nested deeper than {NESTED_MAX} levels")]
    Deep,
}

/// What variables have brought into a document.
#[derive(Default)]
pub struct Expanded {
    /// Values of variables, and whole texts with such a value.
    texts: BTreeSet<String>,
    /// Each distinct text contains one of these. Many texts share few variables.
    parts: BTreeSet<String>,
    places: HashSet<Place>,
}

impl std::fmt::Debug for Expanded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(HIDDEN)
    }
}

impl Expanded {
    /// Replaces each text and number that would reveal a variable by a placeholder of its type.
    pub fn hide(&self, value: &mut Value) {
        if self.texts.is_empty() {
            return;
        }
        let text = match value {
            Value::List(items) | Value::Flow(items) => {
                return items.iter_mut().for_each(|item| self.hide(item));
            }
            Value::Map(entries) => {
                let private = entries.iter_mut().filter(|(key, item)| !is_choice(key, item));
                return private.for_each(|(_, item)| self.hide(item));
            }
            Value::Null | Value::Bool(_) | Value::Int(0) => return,
            Value::Text(text) | Value::Plain(text) => text.clone(),
            Value::Int(_) | Value::Unsigned(_) | Value::Float(_) => {
                value.to_string().trim_end().to_owned()
            }
        };
        if self.texts.contains(&text) || self.parts.iter().any(|part| text.contains(part)) {
            *value = placeholder(value);
        }
    }

    pub(super) fn is_at(&self, place: Place) -> bool {
        self.places.contains(&place)
    }

    /// A message about a place, without values of variables and without quoted parts of the value there.
    #[must_use]
    pub fn without_values(&self, mut message: String, place: Option<Place>) -> String {
        if self.parts.iter().any(|part| message.contains(part)) {
            let mut secrets: Vec<_> = self.distinct().collect();
            secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
            for secret in secrets {
                message = message.replace(secret, HIDDEN);
            }
        }

        match (message.split_once('"'), message.rsplit_once('"')) {
            (Some((before, _)), Some((_, after))) if place.is_some_and(|at| self.is_at(at)) => {
                format!("{before}{HIDDEN}{after}")
            }
            _ => message,
        }
    }

    fn add(&mut self, values: impl IntoIterator<Item = String>, whole: &str) {
        let mut is_covered = false;
        for value in values {
            if value.trim().len() >= DISTINCT_BYTES {
                is_covered |= whole.contains(value.trim());
                self.parts.insert(value.trim().to_owned());
            }
            self.texts.insert(value);
        }

        if !is_covered && whole.trim().len() >= DISTINCT_BYTES {
            self.parts.insert(whole.trim().to_owned());
        }
        self.texts.insert(whole.to_owned());
    }

    fn distinct(&self) -> impl Iterator<Item = &str> {
        self.texts.iter().map(|text| text.trim()).filter(|text| DISTINCT_BYTES <= text.len())
    }
}

/// Whether the value is a duration or one of a few words, for which no placeholder would parse.
fn is_choice(key: &str, value: &Value) -> bool {
    const DURATIONS: [&str; 7] = [
        "timeout",
        "resolve_timeout",
        "retry",
        "expire",
        "ttl",
        "reopen_duration",
        "flush_interval",
    ];
    const WORDS: [&str; 12] = [
        "acks",
        "client_type",
        "compression",
        "format",
        "grant_type",
        "max_version",
        "message_type",
        "min_version",
        "parse_mode",
        "signature_algorithm",
        "thread_by_date",
        "type",
    ];

    matches!(value, Value::Text(_) | Value::Plain(_))
        && (DURATIONS.contains(&key) || WORDS.contains(&key))
}

/// Whether a text of a shown configuration stands for a secret or for the value of a variable.
#[must_use]
pub fn is_placeholder(text: &str) -> bool {
    [HIDDEN, HIDDEN_URL, HIDDEN_ADDRESS].contains(&text) || text.parse() == Ok(HIDDEN_NUMBER)
}

/// Grafana reads the shown configuration with Alertmanager's parser, which checks types.
fn placeholder(value: &Value) -> Value {
    let is_port = |port: &str| {
        port.parse::<u16>().is_ok() || port.starts_with("smtp") || port == "submission"
    };

    match value {
        Value::Int(_) | Value::Unsigned(_) => Value::Int(HIDDEN_NUMBER),
        Value::Float(_) => Value::Float(1.0),
        Value::Text(text) if text.contains("://") => HIDDEN_URL.into(),
        Value::Text(text) if text.rsplit_once(':').is_some_and(|(_, port)| is_port(port)) => {
            HIDDEN_ADDRESS.into()
        }
        _ => HIDDEN.into(),
    }
}

impl Document {
    /// Replaces `${NAME}` and `${NAME:-default}` in all values, and `$${` by `${`.
    /// # Errors
    /// Every value that is malformed or names a variable which is not set.
    pub fn expand(mut self, environment: Environment<'_>) -> Result<Self, Mistakes> {
        let (expanded, mistakes) = Default::default();
        let mut expansion = Expansion { document: &self, environment, expanded, mistakes };
        let root = self.root.as_ref().map(|root| expansion.node(root));
        let Expansion { expanded, mistakes, .. } = expansion;
        (self.root, self.report.expanded) = (root, Arc::new(expanded));
        if mistakes.is_empty() { Ok(self) } else { Err(Mistakes::new(mistakes)) }
    }

    /// What [`Document::expand`] has put in.
    #[must_use]
    pub fn expanded(&self) -> &Arc<Expanded> {
        &self.report.expanded
    }

    /// Lets the placeholder for secrets stand for a value of any type, as after [`Expanded::hide`].
    #[must_use]
    pub fn allow_hidden(mut self) -> Self {
        let mut waiting: Vec<&Node> = self.root.iter().collect();
        while let Some(node) = waiting.pop() {
            match &node.kind {
                Kind::Scalar(scalar) if scalar.text() == HIDDEN => {
                    self.report.excused.insert(node.place);
                }
                Kind::Scalar(_) => {}
                Kind::List(items) => waiting.extend(items.iter()),
                Kind::Map(entries) => waiting.extend(entries.iter().map(|entry| &entry.value)),
            }
        }
        self
    }
}

struct Expansion<'a> {
    document: &'a Document,
    environment: Environment<'a>,
    expanded: Expanded,
    mistakes: Vec<Mistake>,
}

impl Expansion<'_> {
    fn node(&mut self, node: &Node) -> Node {
        let kind = match &node.kind {
            Kind::List(items) => Kind::List(items.iter().map(|item| self.node(item)).collect()),
            Kind::Map(entries) => {
                let entry =
                    |entry: &Entry| Entry { value: self.node(&entry.value), ..entry.clone() };
                Kind::Map(entries.iter().map(entry).collect())
            }
            Kind::Scalar(scalar) if scalar.text().contains("${") => {
                let inside = scalar.text().strip_prefix("${").and_then(braced);
                let is_alone = inside.is_some_and(|(_, rest)| rest.is_empty());
                Kind::Scalar(scalar.with_text(&self.text(scalar.text(), node.place), is_alone))
            }
            Kind::Scalar(_) => return node.clone(),
        };
        Node { kind, ..*node }
    }

    fn text(&mut self, written: &str, place: Place) -> String {
        let mut values = Vec::new();
        let text = expand(written, self.environment, &mut values, 0).unwrap_or_else(|error| {
            self.mistakes.push(self.document.report.at(Some(place), "", error.to_string(), None));
            String::new()
        });
        if !values.is_empty() {
            self.expanded.add(values, &text);
            self.expanded.places.insert(place);
        }
        text
    }
}

/// Expands a text and collects the `values` that went into it, which are not expanded again.
fn expand(
    mut text: &str,
    environment: Environment<'_>,
    values: &mut Vec<String>,
    depth: usize,
) -> Result<String, BadVariable> {
    if NESTED_MAX < depth {
        return Err(BadVariable::Deep);
    }
    let mut out = String::new();
    while let Some((before, after)) = text.split_once("${") {
        out.push_str(before);
        if before.ends_with('$') {
            out.push('{');
            text = after;
            continue;
        }
        let (inside, rest) = braced(after).ok_or(BadVariable::Syntax)?;
        let (name, default) =
            inside.split_once(":-").map_or((inside, None), |(name, default)| (name, Some(default)));
        if !is_name(name) {
            return Err(BadVariable::Syntax);
        }
        match (environment(name), default) {
            (Ok(value), _) if !value.is_empty() => {
                out.push_str(&value);
                values.push(value);
            }
            (Err(VarError::NotUnicode(_)), _) => {
                return Err(BadVariable::Encoding(name.to_owned()));
            }
            (_, Some(default)) => out.push_str(&expand(default, environment, values, depth + 1)?),
            (Ok(_), None) => {}
            (Err(_), None) => return Err(BadVariable::Unset(name.to_owned())),
        }
        text = rest;
    }
    Ok(out + text)
}

/// What stands before and after the brace that closes an open one.
fn braced(text: &str) -> Option<(&str, &str)> {
    let mut open = 1_usize;
    let end = text.bytes().position(|byte| {
        open = open + usize::from(byte == b'{') - usize::from(byte == b'}');
        open == 0
    })?;
    Some((&text[..end], &text[end + 1..]))
}

fn is_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::yaml::parse;

    fn document(value: &str) -> Result<Document, Mistakes> {
        let set = [
            ("A", "one"),
            ("EMPTY", ""),
            ("N", "-12"),
            ("PIN", "0123"),
            ("T", "true"),
            ("NULL", "null"),
            ("YAML", "b: [${A}] # c"),
            ("BAD", "5hunter\"two"),
        ];
        let find =
            |name: &str| set.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
        parse(&format!("a: {value}"), "f")?.expand(&|name| find(name).ok_or(VarError::NotPresent))
    }

    #[test]
    fn values_are_expanded_as_in_a_shell() {
        for (written, expected) in [
            ("x${A}y${A}", "xoneyone"),
            ("${A:-${NONE}} ${EMPTY:-d} ${NONE:-${A}}${EMPTY}", "one d one"),
            ("${NONE:-{{ .X }}}", "'{{ .X }}'"),
            ("$${A} $A $$ é$", "${A} $A $$ é$"),
            ("${YAML}", "'b: [${A}] # c'"),
            ("${N}", "-12"),
            ("'${T}'", "true"),
            ("${NONE:-1.5}", "1.5"),
            ("${N}${EMPTY}", "\"-12\""),
            ("!!str ${N}", "\"-12\""),
            ("${PIN}", "\"0123\""),
            ("${NULL}", "\"null\""),
            ("0123", "0123"),
        ] {
            let plain = Value::from(document(written).unwrap().root().unwrap());
            assert_eq!(plain.to_string(), format!("a: {expected}\n"), "{written}");
        }
    }

    #[test]
    fn mistakes_have_their_place() {
        let said = |written: &str| document(written).unwrap_err().summary();
        assert_eq!(
            said("${NONE}"),
            "f:1:4: variable NONE is not set; set it, or write ${NONE:-default}"
        );
        for written in ["${", "${}", "${1}", "${A-b}", "${A:?}", "${é}"] {
            assert_eq!(said(written), format!("f:1:4: {}", BadVariable::Syntax));
        }
        assert!(said(&("${B:-".repeat(999) + &"}".repeat(999))).contains("nested"));
    }

    /// Each shown value is searched for each part, so one part for each text would be quadratic.
    #[test]
    fn texts_that_share_a_variable_are_hidden_by_one_search() {
        let urls = Vec::from_iter((0..100).map(|number| format!("'http://a/${{PIN}}/{number}'")));
        let document = document(&format!("[{}]", urls.join(", "))).unwrap();
        assert_eq!(Vec::from_iter(&document.expanded().parts), ["0123"]);

        let mut derived = Value::from("http://a/0123/99/suffix");
        document.expanded().hide(&mut derived);
        assert_eq!(derived, HIDDEN_URL.into());
    }

    #[test]
    fn mistakes_reveal_no_part_of_a_value() {
        let read = document("${BAD}").unwrap().read(|root| root.field("a")?.duration());
        let said = read.unwrap_err().to_string();
        assert!(
            said.contains("f:1:4: a: ") && !said.contains("hunter") && !said.contains("two"),
            "{said}"
        );
    }
}
