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
    /// The configurations differ, but no alert has shown an effect.
    Note,
    /// Alertmanager has lacked posts, which explains the difference.
    MissedPosts,
}

impl Class {
    fn as_str(self) -> &'static str {
        match self {
            Self::Unexplained => "difference",
            Self::Problem => "problem",
            Self::Documented => "documented difference",
            Self::Note => "note",
            Self::MissedPosts => "caused by alerts that Alertmanager did not receive",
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
    /// Whether posts that only one side has got could cause it.
    pub(super) depends_on_posts: bool,
}

impl Difference {
    /// A difference that concerns no single alert.
    pub(super) fn new(class: Class, text: String) -> Self {
        Self { class, text, alert: None, depends_on_posts: false }
    }

    pub(super) fn line(&self) -> String {
        let alert = self.alert.as_ref().map(|alert| format!(": {alert}"));
        format!("{}: {}{}", self.class.as_str(), self.text, alert.unwrap_or_default())
    }
}

#[derive(Debug, Default)]
pub(super) struct Verdict {
    /// The first alerts of each difference.
    entries: BTreeMap<(Class, String), BTreeSet<String>>,
    /// The texts of differences that depend on posts.
    of_posts: BTreeSet<String>,
    /// See [`Verdict::blame_missed_posts`].
    missed_posts: Option<String>,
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

        self.of_posts.extend(difference.depends_on_posts.then(|| difference.text.clone()));
        let examples = self.entries.entry(key).or_default();
        if examples.len() < EXAMPLES_MAX {
            examples.extend(difference.alert.clone());
        }
        is_new
    }

    /// Takes the differences that depend on posts as Alertmanager's, for the reason in `text`.
    pub(super) fn blame_missed_posts(&mut self, text: String) {
        let classified =
            std::mem::take(&mut self.entries).into_iter().map(|((class, text), alerts)| {
                let is_explained = class == Class::Unexplained && self.of_posts.contains(&text);
                ((if is_explained { Class::MissedPosts } else { class }, text), alerts)
            });
        self.entries = classified.collect();
        self.missed_posts = Some(text);
    }

    fn count(&self, class: Class) -> usize {
        self.entries.keys().filter(|(of, _)| *of == class).count()
    }

    fn outcome(&self) -> (&'static str, u8) {
        if self.count(Class::Unexplained) + self.count(Class::Problem) > 0 || self.is_truncated {
            ("different", 2)
        } else if self.alerts == 0 || self.is_interrupted || self.count(Class::MissedPosts) > 0 {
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
        lines.extend(self.missed_posts.iter().map(|text| format!("\n{text}")));

        let headline = match self.outcome() {
            (_, 0) => "Tocsin behaved the same as Alertmanager",
            (_, 1) if self.is_interrupted => {
                "No verdict, because requests to Alertmanager or Tocsin failed"
            }
            (_, 1) if self.missed_posts.is_some() => {
                "No verdict, because Alertmanager receives only some of the posted alerts"
            }
            (_, 1) => "No verdict, because no alert has reached both Alertmanager and Tocsin",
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
            "missedPosts": self.missed_posts,
            "notCompared": self.not_compared,
        });
        verdict.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_posts_explain_only_the_differences_that_depend_on_posts() {
        let exit_code = |differences: &[bool]| {
            let mut verdict = Verdict { alerts: 1, ..Verdict::default() };
            for depends_on_posts in differences.iter().copied() {
                let difference = Difference::new(Class::Unexplained, depends_on_posts.to_string());
                verdict.add(&Difference { depends_on_posts, ..difference });
            }

            verdict.blame_missed_posts(String::new());
            verdict.outcome().1
        };
        assert_eq!([exit_code(&[]), exit_code(&[true]), exit_code(&[true, false])], [0, 1, 2]);
    }
}
