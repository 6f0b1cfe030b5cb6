//! Files that hold a secret, however they were saved, and how errors may name them.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use rustix::fs::{Access, access};

use super::{HIDDEN, Secret, WORD_MAX_CHARS};
use crate::host::files;
use crate::mistake::Code;
use crate::yaml;

const FILE_MAX_BYTES: usize = 1 << 20;

/// Reads a secret; see [`decode`].
/// # Errors
/// The file cannot be read, is larger than 1 MiB, or is not text. No error quotes the content.
pub fn read_file(path: &Path) -> io::Result<Secret> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > FILE_MAX_BYTES {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "larger than 1 MiB"));
    }

    Ok(decode(&bytes)?.reveal().trim().into())
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, and removes the mark.
/// # Errors
/// The bytes are not text.
pub fn decode(bytes: &[u8]) -> io::Result<Secret> {
    let text = yaml::decode(bytes).ok().filter(|text| !text.contains('\0'));
    let text = text.ok_or_else(|| {
        io::Error::new(io::ErrorKind::InvalidData, "not text; save the file as UTF-8")
    })?;

    Ok(text.as_str().into())
}

/// A line of a file that has one secret per line.
#[derive(Debug, PartialEq, Eq)]
pub enum Line {
    /// Without surrounding white space.
    Secret(Secret),
    /// Begins with `#`, or with `;` or `//` and a space.
    Comment,
}

/// The lines that are not blank.
pub fn lines(text: &Secret) -> impl Iterator<Item = Line> {
    let lines = text.reveal().lines().map(str::trim).filter(|line| !line.is_empty());

    // A secret in Base64 may begin with two slashes.
    lines.map(|line| match line.split_whitespace().next() {
        Some(word) if word.starts_with('#') || matches!(word, ";" | "//") => Line::Comment,
        _ => Line::Secret(line.into()),
    })
}

impl files::Content for Secret {
    fn read(path: &Path) -> io::Result<Self> {
        read_file(path)
    }
}

/// Why the file would not yield a secret now, as the rest of a sentence. Never reads a pipe.
/// Waits for the file, so no event loop may call it.
#[must_use]
pub fn problem(path: &Path) -> Option<(Code, String)> {
    let is_empty = files::job(path, is_empty).run_blocking().unwrap_or_else(|error| {
        files::last_good(path).map(|secret: Secret| secret.is_empty()).ok_or(error.into())
    });

    match is_empty {
        Ok(is_empty) => is_empty.then(|| (Code::FileUnusable, "is empty".to_owned())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Some((Code::FileMissing, "is missing".to_owned()))
        }
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Some((Code::FileUnusable, format!("is {error}")))
        }
        Err(error) => Some((Code::FileUnreadable, format!("cannot be read: {error}"))),
    }
}

fn is_empty(path: &Path) -> io::Result<bool> {
    let file = path.metadata()?;
    if file.is_file() || file.is_dir() {
        return Ok(files::read_here::<Secret>(path)?.is_empty());
    }

    access(path, Access::READ_OK)?;
    Ok(false)
}

/// The path of a secret's file for messages, unless it [`is_misplaced`].
#[must_use]
pub fn shown_path(path: &Path) -> String {
    if is_misplaced(path) { HIDDEN.to_owned() } else { path.display().to_string() }
}

/// Whether a path may be the secret itself: the part of the path that does not exist is unlike the
/// names that people give to files. May wait for the file system, so no event loop may call it.
#[must_use]
pub fn is_misplaced(path: &Path) -> bool {
    let exists = |path: &Path| files::job(path, |path| path.symlink_metadata().is_ok());

    odd_parts(path).any(|part| exists(part).run_blocking() != Ok(true))
}

/// As [`is_misplaced`] for a path that cannot be examined.
pub(crate) fn may_be_misplaced(path: &Path) -> bool {
    odd_parts(path).next().is_some()
}

fn odd_parts(path: &Path) -> impl Iterator<Item = &Path> {
    path.ancestors().filter(|part| {
        part.file_name().is_some_and(|name| !name.to_str().is_some_and(is_ordinary_name))
    })
}

fn is_ordinary_name(name: &str) -> bool {
    name.split(['.', '-', '_', '@']).all(|word| {
        let letters = word.trim_end_matches(|last: char| last.is_ascii_digit());
        let capitals = letters.chars().filter(|letter| letter.is_uppercase()).count();

        let is_short = word.len() <= 4 && word.chars().all(char::is_alphanumeric);
        let is_word = letters.chars().all(char::is_alphabetic)
            && word.len() <= (letters.len() + 2).min(WORD_MAX_CHARS)
            && (capitals <= 2 || (capitals == letters.len() && capitals <= 10));
        is_short || is_word
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    fn file(bytes: &[u8]) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        file
    }

    #[test]
    fn a_secret_is_the_same_however_it_was_saved() {
        for text in ["s 3", "s 3\n", "\n\ns 3 \t\r\n\r\n", "\u{feff}s 3\r\n", "\u{feff}\r\ns 3"] {
            for bytes in [text.into(), utf16(&format!("\u{feff}{text}"))] {
                let file = file(&bytes);
                assert_eq!(read_file(file.path()).unwrap().reveal(), "s 3", "{text:?}");
                assert_eq!(problem(file.path()), None);
            }
        }
    }

    #[test]
    fn a_file_without_a_secret_has_a_problem() {
        let not_text = "is not text; save the file as UTF-8";
        for (bytes, expected) in [
            (b"\xef\xbb\xbf \n".to_vec(), "is empty"),
            (utf16("no mark"), not_text),
            (b"\xe9".to_vec(), not_text),
            (vec![b'a'; FILE_MAX_BYTES + 1], "is larger than 1 MiB"),
        ] {
            assert_eq!(problem(file(&bytes).path()).unwrap().1, expected);
        }

        assert_eq!(problem("/no/such/file".as_ref()).unwrap().1, "is missing");
        assert!(problem("/".as_ref()).unwrap().1.starts_with("cannot be read: "));
    }

    #[test]
    fn comments_are_no_secrets() {
        let text = "# a\n\n  #b\n; c\n// d\n//e+/=\n f#g \n".into();
        let secrets = [Line::Secret("//e+/=".into()), Line::Secret("f#g".into())];

        let found = Vec::from_iter(lines(&text));
        assert!(found[..4].iter().all(|line| *line == Line::Comment));
        assert_eq!(found[4..], secrets);
    }

    #[test]
    fn a_secret_in_place_of_a_path_is_hidden() {
        for name in ["pager.token", "/run/secrets/k8s-db_01/API_KEY", "../PagerDuty2.txt", "größe"]
        {
            assert_eq!(shown_path(name.as_ref()), name);
        }

        for secret in [
            "-----BEGIN PRIVATE KEY-----\nabc\n",
            "https://chat.example/hooks/abc",
            "4b1d0c7e55aa9f02",
            "qkzvwmxjtrplhbnd",
            "/etc/xoxb-123456789-abc",
            "/qWeRtYuIo+p/a=",
            "123456:abc",
            "pass word",
        ] {
            assert_eq!(shown_path(secret.as_ref()), HIDDEN, "{secret}");
        }

        let existing = tempfile::Builder::new().prefix("4b1d0c7e55").tempdir().unwrap();
        assert!(!is_misplaced(&existing.path().join("token")));
    }
}
