//! What a comparison has found, as text and JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use serde::Serialize;
use serde_json::json;

/// Further differences are only counted.
const ENTRIES_MAX: usize = 1000;
const EXAMPLES_MAX: usize = 3;

/// How a difference counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Class {
    Unexplained,
    /// A failed template, an unreadable file, or another finding of the node.
    Problem,
    /// Listed in docs/reference/differences.md.
    Documented,
}

impl Class {
    fn as_str(self) -> &'static str {
        match self {
            Self::Unexplained => "difference",
            Self::Problem => "problem",
            Self::Documented => "documented difference",
        }
    }
}

/// One difference. The text is the same for all alerts that it concerns.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Difference {
    pub(super) class: Class,
    pub(super) text: String,
    /// The alert's labels.
    pub(super) alert: Option<String>,
}

impl Difference {
    pub(super) fn line(&self) -> String {
        let alert = self.alert.as_ref().map(|alert| format!(": {alert}"));
        format!("{}: {}{}", self.class.as_str(), self.text, alert.unwrap_or_default())
    }
}

#[derive(Debug, Default)]
pub(super) struct Verdict {
    /// The first alerts of each difference.
    entries: BTreeMap<(Class, String), BTreeSet<String>>,
    is_truncated: bool,
    /// Alerts that both sides have had.
    pub(super) alerts: usize,
    /// Entries of Alertmanager's notification log that were written during the comparison.
    pub(super) notifications: usize,
    /// The last poll has failed, or most polls have.
    pub(super) is_interrupted: bool,
    pub(super) not_compared: Vec<String>,
}

impl Verdict {
    /// Returns whether the difference is the first of its kind.
    pub(super) fn add(&mut self, difference: &Difference) -> bool {
        let key = (difference.class, difference.text.clone());
        let is_new = !self.entries.contains_key(&key);
        if is_new && self.entries.len() >= ENTRIES_MAX {
            self.is_truncated = true;
            return false;
        }

        let examples = self.entries.entry(key).or_default();
        if examples.len() < EXAMPLES_MAX {
            examples.extend(difference.alert.clone());
        }
        is_new
    }

    fn count(&self, class: Class) -> usize {
        self.entries.keys().filter(|(of, _)| *of == class).count()
    }

    fn outcome(&self) -> (&'static str, u8) {
        if self.count(Class::Unexplained) + self.count(Class::Problem) > 0 || self.is_truncated {
            ("different", 2)
        } else if self.alerts == 0 || self.is_interrupted {
            ("unknown", 1)
        } else {
            ("same", 0)
        }
    }

    pub(super) fn exit_code(&self) -> ExitCode {
        self.outcome().1.into()
    }

    pub(super) fn text(&self) -> String {
        let mut lines = vec![String::new()];
        for ((class, text), examples) in &self.entries {
            lines.push(format!("{}: {text}", class.as_str()));
            lines.extend(examples.iter().map(|alert| format!("  for example {alert}")));
        }
        lines.extend(self.not_compared.iter().map(|what| format!("not compared: {what}")));

        let headline = match self.outcome() {
            (_, 0) => "Tocsin has behaved as Alertmanager has",
            (_, 1) if self.is_interrupted => "No verdict, because one side has not responded",
            (_, 1) => "No verdict, because no alert has reached both sides",
            _ => "Do not switch yet",
        };
        lines.push(format!(
            "\n{headline}. Compared {} alerts and {} notifications. \
             Unexplained differences: {}, problems: {}, documented differences: {}.",
            self.alerts,
            self.notifications,
            self.count(Class::Unexplained),
            self.count(Class::Problem),
            self.count(Class::Documented),
        ));
        lines.join("\n")
    }

    pub(super) fn json(&self) -> String {
        let differences = self.entries.iter().map(
            |((class, text), examples)| json!({"class": class, "text": text, "examples": examples}),
        );

        let verdict = json!({
            "verdict": self.outcome().0,
            "alerts": self.alerts,
            "notifications": self.notifications,
            "differences": Vec::from_iter(differences),
            "truncated": self.is_truncated,
            "notCompared": self.not_compared,
        });
        verdict.to_string()
    }
}
