//! Why a command line fails.

/// The only two ways to fail.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// One line for standard error, without the program's name.
    Why(String),
    /// Everything has been said already.
    Told,
}

impl Failure {
    /// The line of anything that can be printed.
    pub(super) fn why(error: impl std::fmt::Display) -> Self {
        Self::Why(error.to_string())
    }

    /// The same, with what it is about.
    pub(super) fn of(self, what: &str) -> Self {
        match self {
            Self::Why(why) => Self::Why(format!("{what}: {why}")),
            Self::Told => Self::Told,
        }
    }
}

impl From<Failure> for String {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Why(why) => why,
            Failure::Told => Self::new(),
        }
    }
}

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Self::Why(why)
    }
}

impl From<&str> for Failure {
    fn from(why: &str) -> Self {
        Self::Why(why.to_owned())
    }
}

/// Why the system has refused something: its words without its number, in Go's letter case.
pub(super) fn reason(error: &std::io::Error) -> String {
    let text = error.to_string();
    let words = text.split(" (os error").next().unwrap_or(&text);
    let mut letters = words.chars();
    letters.next().map_or_else(String::new, |first| first.to_lowercase().chain(letters).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_fragments() {
        assert_eq!(reason(&std::io::Error::from_raw_os_error(2)), "no such file or directory");
    }
}
