//! Finds files by shell patterns as Go's `filepath.Glob`: `*`, `?`, `[…]` and backslash in any part of the path, no `**`.

use std::iter::Peekable;
use std::path::{Path, PathBuf};
use std::str::Chars;

use glob::Pattern;
use tocsin_service::optional;

/// A pattern with a bracket that is not closed, or a backslash at its end.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("syntax error in pattern {0:?}")]
pub struct BadPattern(pub String);

/// Checks a pattern.
/// # Errors
/// [`BadPattern`].
pub fn check(pattern: &str) -> Result<(), BadPattern> {
    compile(pattern).map(drop).ok_or_else(|| BadPattern(pattern.to_owned()))
}

/// What patterns match.
#[derive(Debug, Default)]
pub struct Listing {
    /// Sorted within each pattern.
    pub files: Vec<PathBuf>,
    /// Paths that may hide further matches, each with an error that names the path.
    pub unreadable: Vec<(PathBuf, String)>,
}

/// Finds the files of all patterns. A pattern may match none.
/// # Errors
/// [`BadPattern`] of the first bad pattern.
pub fn list(patterns: &[String]) -> Result<Listing, BadPattern> {
    let mut listing = Listing::default();
    for pattern in patterns {
        check(pattern)?;

        let mut found = listing.find(Path::new(pattern));
        found.sort();
        listing.files.extend(found);
    }
    Ok(listing)
}

/// The files of [`list`], for a caller that does not have to report what is unreadable.
/// # Errors
/// As [`list`].
pub fn expand(patterns: &[String]) -> Result<Vec<PathBuf>, BadPattern> {
    list(patterns).map(|listing| listing.files)
}

pub(crate) fn is_pattern(text: &str) -> bool {
    text.contains(['*', '?', '[', '\\'])
}

impl Listing {
    /// The files, and the unreadable paths, whose errors recur when they are used.
    #[must_use]
    pub fn into_paths(self) -> Vec<PathBuf> {
        self.files.into_iter().chain(self.unreadable.into_iter().map(|(path, _)| path)).collect()
    }

    /// The library's own search would take a path that cannot be examined for an absent one.
    fn find(&mut self, pattern: &Path) -> Vec<PathBuf> {
        if !is_pattern(&pattern.to_string_lossy()) {
            let found = self.noted(pattern, optional::present(pattern, pattern.symlink_metadata()));
            return found.map(|_| pattern.to_owned()).into_iter().collect();
        }

        let name = pattern.file_name().and_then(|name| compile(&name.to_string_lossy()));
        let Some(name) = name else { return Vec::new() };
        let parent = pattern.parent().unwrap_or(Path::new(""));
        let mut directories = match is_pattern(&parent.to_string_lossy()) {
            true => self.find(parent),
            false => vec![parent.to_owned()],
        };
        // Every ext4 volume has this directory, and only root can list it.
        directories.retain(|directory| !directory.ends_with("lost+found"));

        let mut found = Vec::new();
        for directory in directories {
            let listed = if directory.as_os_str().is_empty() { Path::new(".") } else { &directory };
            for entry in self.noted(listed, optional::list(listed)) {
                let file = entry.file_name().unwrap_or_default();
                if name.matches(&file.to_string_lossy()) {
                    found.push(directory.join(file));
                }
            }
        }
        found
    }

    fn noted<T: Default>(&mut self, path: &Path, result: Result<T, String>) -> T {
        result.map_err(|error| self.unreadable.push((path.to_owned(), error))).unwrap_or_default()
    }
}

/// Translates Go's syntax into the library's, which has `**` and `[!a]`, but no backslash.
fn compile(pattern: &str) -> Option<Pattern> {
    let mut translated = String::new();
    let mut rest = pattern.chars().peekable();

    while let Some(letter) = rest.next() {
        match letter {
            '*' if translated.ends_with('*') => {}
            '\\' => translated += &Pattern::escape(&rest.next()?.to_string()),
            '[' => translated += &class(&mut rest)?,
            _ => translated.push(letter),
        }
    }
    Pattern::new(&translated).ok()
}

/// Translates a class after its opening bracket.
fn class(rest: &mut Peekable<Chars<'_>>) -> Option<String> {
    let negation = if rest.next_if_eq(&'^').is_some() { "!" } else { "" };
    let mut bracket = "";
    // No name has this character. It keeps a following `!` or `-` literal.
    let mut ranges = String::from("\0-\0");

    loop {
        let low = class_letter(rest)?;
        let high = if rest.next_if_eq(&'-').is_some() { class_letter(rest)? } else { low };

        // The library takes `]` only as the first member, so a range ends beside it.
        if (low..=high).contains(&']') {
            bracket = "]";
        }
        ranges.push(if low == ']' { '^' } else { low });
        ranges.push('-');
        ranges.push(if high == ']' { '\\' } else { high });

        if rest.next_if_eq(&']').is_some() {
            return Some(format!("[{negation}{bracket}{ranges}]"));
        }
    }
}

fn class_letter(rest: &mut Peekable<Chars<'_>>) -> Option<char> {
    match rest.next()? {
        '-' | ']' => None,
        '\\' => rest.next(),
        letter => Some(letter),
    }
}

#[cfg(test)]
mod tests {
    use glob::MatchOptions;
    use proptest::prelude::*;

    use super::*;

    #[track_caller]
    fn check_match(pattern: &str, name: &str, expected: Option<bool>) {
        let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
        let found = compile(pattern).map(|pattern| pattern.matches_with(name, options));
        assert_eq!(found, expected, "{pattern} {name}");
    }

    /// The cases of Go's own test of `filepath.Match`.
    #[test]
    fn patterns_match_as_in_go() {
        check_match("abc", "abc", Some(true));
        check_match("*", "abc", Some(true));
        check_match("*c", "abc", Some(true));
        check_match("a*", "ab/c", Some(false));
        check_match("a*b*c*d*e*/f", "axbxcxdxexxx/f", Some(true));
        check_match("a*b?c*x", "abxbbxdbxebxczzx", Some(true));
        check_match("ab[c]", "abc", Some(true));
        check_match("ab[e-g]", "abc", Some(false));
        check_match("ab[^c]", "abc", Some(false));
        check_match("a\\*b", "a*b", Some(true));
        check_match("a\\*b", "ab", Some(false));
        check_match("a?b", "a☺b", Some(true));
        check_match("[a-ζ]*", "α", Some(true));
        check_match("a?b", "a/b", Some(false));
        check_match("[\\]a]", "]", Some(true));
        check_match("[]a]", "]", None);
        check_match("[-]", "-", None);
        check_match("[x-]", "x", None);
        check_match("[a-b-c]", "a", None);
        check_match("[", "a", None);
        check_match("[^bc", "a", None);
        check_match("a[", "ab", None);
        check_match("\\", "a", None);
    }

    #[test]
    fn the_syntax_of_the_library_has_no_effect() {
        check_match("[!a]", "!", Some(true));
        check_match("[!a]", "b", Some(false));
        check_match("a**b", "axb", Some(true));
        check_match("**/b", "b", Some(false));
        check_match("[a\\-c]", "b", Some(false));
        check_match("[^A-\\]]", "]", Some(false));
    }

    #[test]
    fn files_are_found_in_any_part_of_the_path() {
        let home = tempfile::tempdir().unwrap();
        for name in ["b/two.tmpl", "a/one.tmpl", "a/other.txt"] {
            let path = home.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "").unwrap();
        }
        let pattern = |end: &str| format!("{}/{end}", home.path().display());
        let found = |end: &str| {
            let files = expand(&[pattern(end)]).unwrap();
            let name =
                |path: &PathBuf| path.strip_prefix(home.path()).unwrap().display().to_string();
            files.iter().map(name).collect::<Vec<_>>()
        };
        assert_eq!(found("*/*.tmpl"), ["a/one.tmpl", "b/two.tmpl"]);
        assert_eq!(found("a/o*"), ["a/one.tmpl", "a/other.txt"]);
        assert_eq!(found("b/two.tmpl"), ["b/two.tmpl"]);
        assert_eq!(found("c/*"), Vec::<String>::new());
        assert!(expand(&[pattern("[")]).is_err());
    }

    proptest! {
        #[test]
        fn an_escaped_name_matches_itself(name in "[a!*?\\[\\]^\\\\-]{1,8}") {
            let escaped = String::from_iter(name.chars().flat_map(|letter| ['\\', letter]));
            let classes = String::from_iter(name.chars().map(|letter| format!("[\\{letter}]")));

            check_match(&escaped, &name, Some(true));
            check_match(&classes, &name, Some(true));
        }
    }
}
