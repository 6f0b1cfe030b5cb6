//! Warnings about a configuration, for the log.

use std::fmt;

use tocsin_core::matcher;
use tocsin_service::mistake::Mistake;
use tracing::warn;

/// A warning.
#[derive(Clone, Debug, PartialEq)]
pub enum Warning {
    /// Matchers that have another meaning in the other grammar.
    Matchers {
        /// Keys on the way to the matchers.
        path: String,
        /// The difference.
        warning: matcher::Warning,
    },
    /// Any other warning, with its place.
    At(Mistake),
}

impl Warning {
    pub(crate) fn of_matchers(path: String, warning: matcher::Warning) -> Self {
        Self::Matchers { path, warning }
    }

    /// Keys on the way to its place.
    #[must_use]
    pub fn path(&self) -> &str {
        match self {
            Self::At(mistake) => &mistake.path,
            Self::Matchers { path, .. } => path,
        }
    }

    /// Where and what in one line.
    #[must_use]
    pub fn headline(&self) -> String {
        match self {
            Self::At(mistake) => mistake.headline(),
            Self::Matchers { .. } => self.to_string(),
        }
    }

    /// Logs the warning; fields are upstream's, so that searches find them.
    pub fn log(&self) {
        match self {
            Self::At(mistake) => warn!(component = "configuration", "{}", mistake.headline()),
            Self::Matchers { path, warning } => log_matchers(warning, "config", Some(path)),
        }
    }
}

/// Logs that matchers have another meaning in the other grammar. `origin` is `config`, `api` or `cli`; `key` is the path in a
/// configuration.
pub fn log_matchers(warning: &matcher::Warning, origin: &str, key: Option<&str>) {
    let message = warning.message();
    let component = if origin == "config" { "configuration" } else { origin };
    match warning {
        matcher::Warning::Incompatible { input, error, suggestion } => {
            warn!(component, key, %input, origin, err = %error, %suggestion, "{message}");
        }
        matcher::Warning::Disagreement { input } => {
            warn!(component, key, %input, origin, "{message}");
        }
    }
}

impl From<Mistake> for Warning {
    fn from(mistake: Mistake) -> Self {
        Self::At(mistake)
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::At(mistake) => mistake.fmt(f),
            Self::Matchers { path, warning } => write!(f, "{path}: {}", warning.message()),
        }
    }
}
