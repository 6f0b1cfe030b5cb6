//! Values of any type, as in a webhook's `payload`, PagerDuty's `details` and Jira's `fields`.

use tocsin_service::yaml::{Kind, Node, Resolved, Scalar, Value};

use super::Block;

/// A value of any type; maps keep their order.
#[derive(Clone, Debug, PartialEq)]
pub enum Tree {
    /// `null`
    Null,
    /// A boolean.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// An integer that is too large for `i64`.
    Unsigned(u64),
    /// A number with decimals.
    Float(f64),
    /// A text, which may be a template.
    Text(String),
    /// A list.
    List(Vec<Tree>),
    /// A map, whose keys need not be texts.
    Map(Vec<(Tree, Tree)>),
}

impl Tree {
    /// Reads a value.
    #[must_use]
    pub fn of(node: &Node) -> Self {
        match node.kind() {
            Kind::Scalar(scalar) => scalar_tree(scalar),
            Kind::List(items) => Self::List(items.iter().map(Self::of).collect()),
            Kind::Map(entries) => {
                let entry = |entry: &tocsin_service::yaml::Entry| {
                    (scalar_tree(&entry.key), Self::of(&entry.value))
                };
                Self::Map(entries.iter().map(entry).collect())
            }
        }
    }

    /// The value as it is shown: maps are sorted by key.
    #[must_use]
    pub fn show(&self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Bool(value) => Value::Bool(*value),
            Self::Int(value) => Value::Int(*value),
            Self::Unsigned(value) => Value::Unsigned(*value),
            Self::Float(value) => Value::Float(*value),
            Self::Text(text) => Value::Text(text.clone()),
            Self::List(items) => Value::List(items.iter().map(Self::show).collect()),
            Self::Map(entries) => {
                let mut shown: Vec<_> =
                    entries.iter().map(|(key, value)| (key.key_text(), value.show())).collect();
                shown.sort_by(|left, right| left.0.cmp(&right.0));
                Value::Map(shown)
            }
        }
    }

    fn key_text(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            other => other.show().to_string().trim_end().to_owned(),
        }
    }
}

impl Block<'_> {
    /// For a key whose rendered texts are read as YAML.
    pub(crate) fn advise_to_json(&self, key: &'static str) {
        let Some(field) = self.section().given(key) else { return };

        field.for_each_scalar(&mut |field, scalar| {
            if inserts_bare_annotation(scalar.text()) {
                self.rules.advise(
                    field,
                    "the result is read as YAML, so an annotation with \": \" becomes a mapping",
                    "pass the whole text through `toJson`; `printf` joins several parts",
                );
            }
        });
    }
}

fn inserts_bare_annotation(template: &str) -> bool {
    let actions = template.split("{{").skip(1).filter_map(|rest| Some(rest.split_once("}}")?.0));
    let mut reading = actions.filter(|action| action.contains("Annotations"));

    reading.any(|action| match action.trim_start_matches('-').split_whitespace().next() {
        Some("if" | "else" | "len" | "/*") => false,
        // A later action prints what these have read.
        Some("with" | "range") => !template.contains("toJson"),
        _ if action.contains(":=") => !template.contains("toJson"),
        _ => !action.contains("toJson"),
    })
}

fn scalar_tree(scalar: &Scalar) -> Tree {
    match scalar.resolve() {
        Resolved::Null => Tree::Null,
        Resolved::Bool(value) => Tree::Bool(value),
        Resolved::Int(value) => Tree::Int(value),
        Resolved::Unsigned(value) => Tree::Unsigned(value),
        Resolved::Float(value) => Tree::Float(value),
        Resolved::Text(text) => Tree::Text(text),
    }
}
