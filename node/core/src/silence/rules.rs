//! What an organisation asks of the silences that people post. They guard against slips, not against those who mean to get round them.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_go::regex::{BadRegex, Regex};

use super::{Edit, Silence};
use crate::matcher::{MatchOp, Matchers};
use crate::time;

/// Annotation of a silence that `migrate` has copied: the identity of its original.
pub const COPY_OF: &str = "copy_of";
/// Likewise: when the original was last changed.
pub const COPIED_CHANGE: &str = "copied_change";

/// An expression that is searched anywhere in a comment.
#[derive(Debug, Clone)]
pub struct CommentPattern {
    text: Box<str>,
    regex: Regex,
}

impl std::fmt::Display for CommentPattern {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::str::FromStr for CommentPattern {
    type Err = BadRegex;

    fn from_str(text: &str) -> Result<Self, BadRegex> {
        // Alone first, so that an error quotes little else.
        Regex::anchored(text)?;
        Ok(Self {
            text: text.into(),
            regex: Regex::anchored(&format!("(?s:.*)(?:{text})(?s:.*)"))?,
        })
    }
}

/// One rule; prints as what it asks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SilenceRule {
    /// The longest duration.
    Duration(Duration),
    /// The pattern of comments.
    Comment(Box<str>),
    /// The fewest matchers.
    Matchers(usize),
}

impl fmt::Display for SilenceRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Duration(most) => write!(f, "a silence may last at most {}", time::span(*most)),
            Self::Comment(pattern) => write!(f, "the comment must match {pattern}"),
            Self::Matchers(least) => write!(f, "a silence needs {least} or more matchers"),
        }
    }
}

/// The rules of a node; the default has none.
#[derive(Debug, Clone, Copy, Default)]
pub struct SilenceRules<'a> {
    /// Counted from the start, or from now if that has passed.
    pub max_duration: Option<Duration>,
    /// What comments must have.
    pub comment: Option<&'a CommentPattern>,
    /// Repeated matchers and those for any value do not count.
    pub min_matchers: Option<usize>,
}

impl SilenceRules<'_> {
    /// The rules that are set.
    pub fn all(&self) -> impl Iterator<Item = SilenceRule> + use<> {
        let comment = self.comment.map(|pattern| SilenceRule::Comment(pattern.text.clone()));
        let matchers = self.min_matchers.map(SilenceRule::Matchers);
        [matchers, self.max_duration.map(SilenceRule::Duration), comment].into_iter().flatten()
    }

    /// The length, or the longest that is allowed.
    #[must_use]
    pub fn allowed(&self, length: Duration) -> Duration {
        self.max_duration.map_or(length, |most| most.min(length))
    }

    /// Shortens an acknowledgement: whoever takes an alert is never refused.
    pub fn shorten(&self, edit: &mut Edit, now: Timestamp) {
        let (Edit::Update(silence) | Edit::Create { silence, .. }) = edit;
        if let Some(most) = self.max_duration.filter(|_| takes_alert(silence)) {
            silence.ends_at = silence.ends_at.min(time::add(silence.starts_at.max(now), most));
        }
    }

    /// The first rule that an edit of `current` breaks. One that mutes no more than before answers only for a new comment.
    #[must_use]
    pub fn broken(
        &self,
        edit: &Edit,
        current: Option<&Silence>,
        now: Timestamp,
    ) -> Option<SilenceRule> {
        let new = edit.silence();
        let covers = |old: &&Silence| {
            old.id == new.id
                && old.starts_at.as_second() <= new.starts_at.as_second()
                && new.ends_at <= old.ends_at
        };
        let wider = current.filter(covers);
        self.all().filter(|_| !takes_alert(new)).find(|rule| match rule {
            SilenceRule::Duration(most) => {
                wider.is_none() && *most < time::since(new.ends_at, new.starts_at.max(now))
            }
            SilenceRule::Matchers(least) => {
                wider.is_none() && new.matcher_sets.iter().any(|set| selective(set) < *least)
            }
            SilenceRule::Comment(_) => {
                wider.is_none_or(|old| old.comment != new.comment)
                    && self.comment.is_some_and(|pattern| !pattern.regex.is_match(&new.comment))
            }
        })
    }
}

/// The original that a silence was copied from, and its last change.
#[must_use]
pub fn original(silence: &Silence) -> Option<(&str, &str)> {
    silence.annotations.find(COPY_OF).zip(silence.annotations.find(COPIED_CHANGE))
}

fn takes_alert(silence: &Silence) -> bool {
    silence.is_acknowledgement()
        && silence.matcher_sets.iter().flatten().all(|matcher| matcher.op() == MatchOp::Equal)
}

fn selective(set: &Matchers) -> usize {
    let selective = set.iter().filter(|one| (one.op(), one.value()) != (MatchOp::Regex, ".*"));
    selective.map(ToString::to_string).collect::<BTreeSet<_>>().len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::label::Labels;
    use crate::matcher::{Mode, parse_matchers};

    const HOUR: Duration = Duration::from_hours(1);
    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    /// One that began an hour ago and has so many hours left.
    fn silence(matchers: &str, hours: u32, comment: &str) -> Silence {
        Silence {
            id: "id".into(),
            matcher_sets: vec![parse_matchers(matchers, Mode::Fallback).unwrap().value],
            receiver_matcher_sets: Vec::new(),
            logins: Default::default(),
            starts_at: time::sub(NOW, HOUR),
            ends_at: time::add(NOW, HOUR * hours),
            updated_at: NOW,
            created_by: "me".into(),
            comment: comment.into(),
            annotations: Labels::default(),
        }
    }

    #[track_caller]
    fn check(old: Option<&Silence>, new: Silence, expected: &str) {
        let pattern = r"OPS-\d+|^test$".parse().unwrap();
        let rules = SilenceRules {
            max_duration: Some(2 * HOUR),
            comment: Some(&pattern),
            min_matchers: Some(2),
        };
        let broken = rules.broken(&Edit::Update(new), old, NOW);
        let said = broken.map_or("good".to_owned(), |rule| rule.to_string());
        assert!(said.contains(expected), "{said}");
    }

    #[test]
    fn each_rule_refuses_what_breaks_it() {
        check(None, silence("a=b,c!=d", 2, "see\nOPS-1, thanks"), "good");
        check(None, silence("a=b,c=d", 3, "test"), "at most");
        check(None, silence("a=b,c=d", 2, "a test"), "comment");
        check(None, silence("a=b,a=b,c=~.*", 2, "test"), "matchers");
    }

    #[test]
    fn a_silence_from_before_the_rules_may_be_shortened_but_not_extended() {
        let old = silence("a=b,c=d", 9, "why");
        check(Some(&old), silence("a=b,c=d", 8, "why"), "good");
        check(Some(&old), silence("a=b,c=d", 8, "other"), "comment");
        check(Some(&old), silence("a=b,c=d", 10, "why"), "at most");
    }
}
