//! Mistakes in a file, reported with what is needed to correct them: place, key, message, and what was probably meant.

use std::sync::Arc;
use std::{fmt, io};

/// A place in a text; both count from 1, columns in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Place {
    /// Line.
    pub line: u32,
    /// Column.
    pub column: u32,
}

/// The kind of an error or warning of `--config.check`. Scripts rely on the texts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Code {
    /// A file is absent.
    FileMissing,
    /// A file or directory cannot be read, but a node starts.
    FileUnreadable,
    /// A secret file is empty, too large or not text.
    FileUnusable,
    /// A template fails for firing alerts.
    TemplateFails,
    /// A team does not run its file as written.
    TeamBroken,
    /// A start removes a stored team.
    TeamRemoved,
    /// The rehearsal objects to an integration.
    ReceiverUnusable,
    /// A secret is the mask of a shown configuration.
    SecretMasked,
    /// Peers with the same settings would refuse the node's certificate.
    ClusterCertificate,
    /// A node with logins and peers has neither a cluster secret nor certificates.
    ClusterSecretMissing,
    /// A flag names a receiver that cannot be used.
    FlagReceiver,
    /// Anything else.
    Other,
}

impl Code {
    /// The code for a file that a start needs and cannot read.
    #[must_use]
    pub fn of_needed_file(error: &io::Error) -> Self {
        if crate::optional::is_absence(error) { Self::FileMissing } else { Self::Other }
    }

    /// The code in the output and in the manual.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::FileMissing => "file_missing",
            Self::FileUnreadable => "file_unreadable",
            Self::FileUnusable => "file_unusable",
            Self::TemplateFails => "template_fails",
            Self::TeamBroken => "team_broken",
            Self::TeamRemoved => "team_removed",
            Self::ReceiverUnusable => "receiver_unusable",
            Self::SecretMasked => "secret_masked",
            Self::ClusterCertificate => "cluster_certificate",
            Self::ClusterSecretMissing => "cluster_secret_missing",
            Self::FlagReceiver => "flag_receiver",
            Self::Other => "other",
        }
    }
}

/// One mistake. Prints as `file:line:column: key: message; hint`.
/// Has no excerpt of the file, because any line of a wrong file may hold a secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mistake {
    /// The file's name as the user gave it.
    pub file: Arc<str>,
    /// Where; `None` when the file as a whole is meant.
    pub place: Option<Place>,
    /// The path of keys, such as `receivers[1].name`; may be empty.
    pub path: String,
    /// What is wrong, a fragment without full stop.
    pub message: String,
    /// What may help, such as `did you mean "receiver"?`.
    pub hint: Option<String>,
    /// The kind, for scripts.
    pub code: Code,
}

impl Mistake {
    /// A mistake of a file as a whole.
    pub fn of_file(file: impl Into<Arc<str>>, message: impl Into<String>) -> Self {
        Self {
            file: file.into(),
            place: None,
            path: String::new(),
            message: message.into(),
            hint: None,
            code: Code::Other,
        }
    }

    /// Sets the code.
    #[must_use]
    pub fn with_code(self, code: Code) -> Self {
        Self { code, ..self }
    }

    /// Where and what in one line.
    #[must_use]
    pub fn headline(&self) -> String {
        let mut text = String::new();
        if !self.file.is_empty() {
            text.push_str(&self.file);
            if let Some(place) = self.place {
                text.push_str(&format!(":{}:{}", place.line, place.column));
            }
            text.push_str(": ");
        }
        if !self.path.is_empty() {
            text.push_str(&self.path);
            text.push_str(": ");
        }
        text.push_str(&self.message);
        if let Some(hint) = &self.hint {
            text.push_str("; ");
            text.push_str(hint);
        }
        text
    }
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.headline())
    }
}

/// All mistakes of a file, by place. Never empty when it is an error.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Mistakes(Vec<Mistake>);

impl Mistakes {
    /// Sorts them by place.
    #[must_use]
    pub fn new(mut mistakes: Vec<Mistake>) -> Self {
        mistakes.sort_by(|left, right| {
            (left.place, &left.path, &left.message).cmp(&(right.place, &right.path, &right.message))
        });
        mistakes.dedup();
        Self(mistakes)
    }

    /// The first one and the count of the others in one line: for logs and answers.
    #[must_use]
    pub fn summary(&self) -> String {
        match self.0.as_slice() {
            [] => String::new(),
            [only] => only.headline(),
            [first, others @ ..] => {
                let plural = if others.len() == 1 { "mistake" } else { "mistakes" };
                format!("{} (and {} more {plural})", first.headline(), others.len())
            }
        }
    }

    /// The mistakes, by place.
    pub fn iter(&self) -> std::slice::Iter<'_, Mistake> {
        self.0.iter()
    }

    /// How many.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<Mistake> for Mistakes {
    fn from(mistake: Mistake) -> Self {
        Self(vec![mistake])
    }
}

impl IntoIterator for Mistakes {
    type Item = Mistake;
    type IntoIter = std::vec::IntoIter<Mistake>;
    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a> IntoIterator for &'a Mistakes {
    type Item = &'a Mistake;
    type IntoIter = std::slice::Iter<'a, Mistake>;
    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl fmt::Display for Mistakes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, mistake) in self.0.iter().enumerate() {
            if at > 0 {
                f.write_str("\n")?;
            }
            mistake.fmt(f)?;
        }
        Ok(())
    }
}

impl std::error::Error for Mistakes {}

/// The name that was probably meant, if one is similar: one wrong letter in three, letter case and `-` for `_` aside.
pub fn nearest<'a>(wrong: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let plain = |text: &str| text.to_lowercase().replace('-', "_");
    let wrong = plain(wrong);
    // The comparison is quadratic, and no name is longer.
    if wrong.is_empty() || wrong.len() > 80 {
        return None;
    }
    let allowed = (wrong.chars().count() / 3).clamp(1, 3);
    names
        .into_iter()
        .map(|name| (strsim::osa_distance(&wrong, &plain(name)), name))
        .filter(|(distance, _)| *distance <= allowed)
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_has_its_place_key_and_hint() {
        let mistake = Mistake {
            file: "a.yml".into(),
            place: Some(Place { line: 12, column: 5 }),
            path: "route.reciever".to_owned(),
            message: "unknown key".to_owned(),
            hint: Some("did you mean \"receiver\"?".to_owned()),
            code: Code::Other,
        };
        let expected = "a.yml:12:5: route.reciever: unknown key; did you mean \"receiver\"?";
        assert_eq!(mistake.to_string(), expected);
    }

    #[test]
    fn summary_counts_the_others() {
        let mistake = |line| Mistake {
            place: Some(Place { line, column: 1 }),
            ..Mistake::of_file("a.yml", "wrong")
        };
        let three = Mistakes::new(vec![mistake(9), mistake(2), mistake(5)]);
        assert_eq!(three.summary(), "a.yml:2:1: wrong (and 2 more mistakes)");
        assert_eq!(Mistakes::from(mistake(3)).summary(), "a.yml:3:1: wrong");
    }

    #[track_caller]
    fn check(wrong: &str, expected: Option<&str>) {
        let names = ["receiver", "receivers", "route", "group_by", "http_config", "to"];
        assert_eq!(nearest(wrong, names), expected);
    }

    #[test]
    fn similar_names_are_found() {
        check("reciever", Some("receiver"));
        check("recievers", Some("receivers"));
        check("Group-By", Some("group_by"));
        check("httpconfig", Some("http_config"));
        check("rotue", Some("route"));
        check("silences", None);
        check("x", None);
        check("", None);
    }
}
