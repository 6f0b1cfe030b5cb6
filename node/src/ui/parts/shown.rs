//! What a page has shown of a silence or an acknowledgement, and whether that still holds.
//!
//! A form has a field `shown`, as `VERSION@TARGET`, for each thing that its buttons can change.

use std::collections::HashMap;
use std::fmt;

use jiff::Timestamp;
use tocsin_core::silence::{Silence, State};
use xxhash_rust::xxh3::xxh3_64;

use crate::app::Query;

/// The state of some silences when a page was made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Version {
    /// The time of their latest change.
    changed_ms: i64,
    /// A hash of the author after that change.
    author: u64,
}

/// The versions that a form has sent, by target.
#[derive(Default)]
pub(crate) struct ShownVersions(HashMap<String, Version>);

/// What somebody has done to a silence since a page showed it.
pub(crate) struct Change<'a> {
    pub(crate) silence: &'a Silence,
    /// `None` if the request gave no name.
    by: Option<&'a str>,
    pub(crate) has_ended: bool,
}

impl Version {
    pub(crate) fn of<'a>(silences: impl IntoIterator<Item = &'a Silence>) -> Self {
        let latest = silences.into_iter().max_by_key(|silence| silence.updated_at);

        latest.map_or_default(|silence| Self {
            changed_ms: silence.updated_at.as_millisecond(),
            author: author_hash(silence),
        })
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (changed_ms, author) = text.split_once(':')?;

        Some(Self { changed_ms: changed_ms.parse().ok()?, author: author.parse().ok()? })
    }

    /// The change of a silence since this version. Every action of the web UI asks here.
    pub(crate) fn change(self, silence: &Silence, now: Timestamp) -> Option<Change<'_>> {
        if silence.updated_at.as_millisecond() <= self.changed_ms {
            return None;
        }

        // A program with a shared login names its user as the author.
        let has_ended = silence.state(now) == State::Expired;
        let author = Some(&*silence.created_by).filter(|name| !name.is_empty() && !has_ended);
        let new_author = author.filter(|_| author_hash(silence) != self.author);

        Some(Change { silence, by: new_author.or(silence.logins.updater()), has_ended })
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.changed_ms, self.author)
    }
}

impl ShownVersions {
    /// The target of a question, whose form has only one button.
    pub(crate) const ALL: &str = "*";

    pub(crate) fn read(form: &Query<'_>) -> Self {
        let mut versions = HashMap::<String, Version>::new();

        for (text, target) in form.all("shown").filter_map(|field| field.split_once('@')) {
            let Some(version) = Version::parse(text) else { continue };
            let latest = versions.entry(target.to_owned()).or_default();
            *latest = version.max(*latest);
        }
        Self(versions)
    }

    pub(crate) fn get(&self, target: &str) -> Option<Version> {
        self.0.get(target).copied()
    }
}

impl Change<'_> {
    /// Whether the visitor has made the change, as in another tab or by a double click.
    pub(crate) fn is_by(&self, visitor: &str) -> bool {
        self.by == Some(visitor)
    }

    /// Names the person, and says what has happened.
    pub(crate) fn sentence(&self) -> String {
        let who = self.by.unwrap_or("Somebody");
        let owner = &self.silence.created_by;

        let what = match (self.silence.is_acknowledgement(), self.has_ended) {
            (true, true) => format!("withdrawn the acknowledgement of {owner}"),
            (true, false) if **owner == *who => "acknowledged or taken over".to_owned(),
            (true, false) => format!("changed the acknowledgement of {owner}"),
            (false, true) => "expired or replaced this silence".to_owned(),
            (false, false) => "changed this silence".to_owned(),
        };
        format!("{who} has {what} since you opened the page.")
    }
}

fn author_hash(silence: &Silence) -> u64 {
    xxh3_64(silence.created_by.as_bytes()) >> 40
}
