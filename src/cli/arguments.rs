//! Words before flags: `@file` is replaced by the file's lines, `--no-x` by `--x=false`.

use std::ffi::OsString;

use super::{NodeFlags, Refusal};

/// Files inside files are not followed further than this.
const DEPTH_MAX: usize = 8;

/// The command line with every `@file` expanded and every `--no-` form normal.
/// # Errors
/// [`Refusal::Wrong`] when a file cannot be read.
pub(super) fn read(words: impl IntoIterator<Item = OsString>) -> Result<Vec<OsString>, Refusal> {
    let mut words = words.into_iter();
    let program = words.next();

    let words =
        expand_files(words).map_err(|why| Refusal::Wrong(format!("tocsin: error: {why}\n")))?;
    Ok(program.into_iter().chain(words.into_iter().map(normal)).collect())
}

/// Replaces each `@file` before `--` by the lines of the file.
/// # Errors
/// Why a file cannot be read.
pub(crate) fn expand_files(words: impl Iterator<Item = OsString>) -> Result<Vec<OsString>, String> {
    let mut expanded = Vec::new();
    for word in words {
        add(word, 0, &mut expanded)?;
    }
    Ok(expanded)
}

fn add(word: OsString, depth: usize, expanded: &mut Vec<OsString>) -> Result<(), String> {
    let path = word.to_str().and_then(|text| text.strip_prefix('@'));
    let Some(path) = path.filter(|_| !expanded.iter().any(|word| word == "--")) else {
        expanded.push(word);
        return Ok(());
    };
    if depth == DEPTH_MAX {
        return Err(format!("@{path}: argument files include each other in a loop"));
    }

    let text = std::fs::read(path).and_then(|bytes| tocsin_service::yaml::decode(&bytes));
    let text = text.map_err(|error| format!("{path}: {error}"))?;
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        add(line.into(), depth + 1, expanded)?;
    }
    Ok(())
}

fn normal(word: OsString) -> OsString {
    let text = word.to_str().unwrap_or_default();
    match text.strip_prefix("--no-") {
        Some(name) if NodeFlags::is_boolean(name) => format!("--{name}=false").into(),
        _ if text == "--help-long" => "--help".into(),
        _ => word,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn file_of_arguments_is_read_line_by_line() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        writeln!(file, "--cluster.peer=a b:1\n# not this\n\n--no-log.silences").unwrap();
        let words = ["alertmanager".into(), OsString::from(format!("@{}", file.path().display()))];
        assert_eq!(
            read(words).unwrap(),
            ["alertmanager", "--cluster.peer=a b:1", "--log.silences=false"]
        );
    }

    #[test]
    fn two_dashes_end_files() {
        let words = ["a", "--", "@b"].map(OsString::from);
        assert_eq!(expand_files(words.clone().into_iter()).unwrap(), words);
    }

    #[test]
    fn file_that_names_itself_is_refused() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let word = OsString::from(format!("@{}", file.path().display()));
        writeln!(file, "{}", word.to_str().unwrap()).unwrap();
        assert!(read(["alertmanager".into(), word]).is_err());
    }
}
