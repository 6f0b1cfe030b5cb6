//! What a readable message says is wrong: the texts of its alerts, at any length.

use super::cut::{distinct, is_blank, one_line, short_line, short_lines};
use super::distinct_names::Names;
use super::{Alert, Kv, differences, is_internal, is_web};

/// Up to this many alerts get a line each. More are summarised by label.
pub(super) const LINES_MAX: usize = 10;
/// Distinct texts in the summary of a large group.
const TEXTS_MAX: usize = 3;
/// The texts of a message share this length, but the text of a line gets at least the second.
const TEXTS_MAX_CHARS: usize = 600;
const LINE_TEXT_CHARS: usize = 300;
/// A cut drops lines rather than make texts shorter than this.
const TEXT_MIN_CHARS: usize = 60;
const PAST: &str = "While firing:";

/// The annotation in which Grafana says why a rule's query has failed.
pub(crate) const ERROR_NAME: &str = "Error";

/// The annotations that say what is wrong, in detail and in short. The first one that is set
/// counts.
const DESCRIPTION_NAMES: [&str; 5] = [ERROR_NAME, "description", "summary", "message", "title"];
pub(crate) const SUMMARY_NAMES: [&str; 5] =
    ["summary", "message", "title", "description", ERROR_NAME];

/// All fields are plain text.
#[derive(Clone, Default)]
pub(super) struct Problems {
    /// The text that all alerts share, with its line breaks, or the first texts of a large group.
    pub(super) texts: Vec<String>,
    pub(super) lines: Vec<AlertLine>,
    /// The number of lines that a cut has removed.
    pub(super) dropped: usize,
    /// What a large group has in place of lines.
    pub(super) by_label: Vec<String>,
}

#[derive(Clone)]
pub(super) struct AlertLine {
    /// What tells the alert from the others.
    pub(super) name: String,
    /// Empty if the alert has no text, or if all alerts share it.
    pub(super) text: String,
}

impl Problems {
    /// `alerts` are the most severe first, and `shared` are the labels that all of them have.
    pub(super) fn new<'a>(alerts: &[&'a Alert], shared: &Kv, names: &mut Names<'a>) -> Self {
        match alerts.len() {
            0 | 1 => Self { texts: first_texts(alerts), ..Self::default() },
            2..=LINES_MAX => Self::line_by_line(alerts, names),
            _ => Self {
                texts: first_texts(alerts),
                by_label: differences::by_label(alerts, shared),
                ..Self::default()
            },
        }
    }

    fn line_by_line<'a>(alerts: &[&'a Alert], names: &mut Names<'a>) -> Self {
        let texts = Vec::from_iter(alerts.iter().map(|alert| description(alert)));
        let is_shared = texts.iter().all(|text| *text == texts[0]);
        let max_chars = LINE_TEXT_CHARS.max(TEXTS_MAX_CHARS / alerts.len());

        let mut lines = Vec::<AlertLine>::new();
        for (alert, text) in alerts.iter().zip(&texts) {
            let name = names.of(alert);
            let earlier = &texts[..lines.len()];
            let first_use = earlier.iter().position(|other| other == text);

            let text = match (text.filter(|_| !is_shared), first_use) {
                (None, _) => String::new(),
                (Some(text), None) => short_line(text, max_chars),
                _ if earlier.last() == Some(text) => "same as above".to_owned(),
                (_, Some(index)) => format!("same as {}", lines[index].name),
            };
            lines.push(AlertLine { name, text });
        }

        let texts = if is_shared { first_texts(alerts) } else { Vec::new() };
        Self { texts, lines, ..Self::default() }
    }

    /// Marks the texts as past. A source sends an alert's end with the texts of its last firing.
    pub(super) fn mark_as_past(&mut self) {
        match self.texts.first_mut() {
            Some(first) => *first = as_past(first),
            None if self.lines.iter().all(|line| line.text.is_empty()) => {}
            None => self.texts.push(PAST.to_owned()),
        }
    }

    /// The next step of a cut: the longest texts lose a tenth, or else the last line goes. `None`
    /// if at most the line of the most severe alert is left.
    pub(super) fn shorter(&self) -> Option<Self> {
        let mut next = self.clone();
        let of_lines = next.lines.iter_mut().map(|line| &mut line.text);
        let texts = Vec::from_iter(next.texts.iter_mut().chain(of_lines));
        let longest = texts.iter().map(|text| text.chars().count()).max().unwrap_or(0);

        if longest > TEXT_MIN_CHARS {
            for text in texts {
                *text = short_lines(text, TEXT_MIN_CHARS.max(longest - longest / 10));
            }
        } else if next.lines.len() > 1 {
            next.lines.pop();
            next.dropped += 1;
        } else {
            next.by_label.pop()?;
        }
        Some(next)
    }
}

impl AlertLine {
    pub(super) fn joined(&self) -> String {
        match self.text.as_str() {
            "" => self.name.clone(),
            text => format!("{}: {text}", self.name),
        }
    }
}

pub(super) fn as_past(text: &str) -> String {
    format!("{PAST} {text}")
}

/// What is wrong, for services that show one line.
pub(super) fn gist(alerts: &[&Alert]) -> Option<String> {
    first_texts(alerts).first().map(String::as_str).map(one_line)
}

pub(super) fn description(alert: &Alert) -> Option<&str> {
    problem(alert, &DESCRIPTION_NAMES)
}

/// The first of the named annotations that is set; else any annotation that is meant for people.
fn problem<'a>(alert: &'a Alert, names: &[&str]) -> Option<&'a str> {
    let named = names.iter().map(|name| alert.annotations.get(name));
    let others = alert.annotations.iter().filter(|(name, text)| {
        !is_internal(name) && !name.starts_with("tocsin_") && text.contains(' ') && !is_web(text)
    });

    named.chain(others.map(|(_, text)| text)).find(|text| !is_blank(text))
}

/// The descriptions; if there are too many, the summaries.
fn first_texts(alerts: &[&Alert]) -> Vec<String> {
    let texts_by =
        |names: [&str; 5]| distinct(alerts.iter().filter_map(|alert| problem(alert, &names)));

    let mut texts = texts_by(DESCRIPTION_NAMES);
    if texts.len() > TEXTS_MAX {
        texts = texts_by(SUMMARY_NAMES);
    }

    let count = texts.len().clamp(1, TEXTS_MAX);
    let shorten = if count == 1 { short_lines } else { short_line };
    let shown = texts.iter().take(count).map(|text| shorten(text, TEXTS_MAX_CHARS / count));
    let more = (texts.len() > count).then(|| format!("and {} more", texts.len() - count));
    shown.chain(more).collect()
}
