//! A backend's `viewer_credentials_file`: one line with `user:password` or a bearer token.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use tocsin_service::secret::Secret;
use tocsin_service::yaml;

const FILE_MAX_BYTES: usize = 4096;

/// Reads the file and returns the value for `Authorization`.
/// # Errors
/// The file cannot be read or has another format. The error quotes none of its content.
pub(crate) fn authorization(path: &Path) -> io::Result<Secret> {
    // Opening a pipe would block.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("viewer_credentials_file must be a regular file"));
    }

    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > FILE_MAX_BYTES {
        return Err(io::Error::other("viewer_credentials_file is larger than 4 KiB"));
    }

    parse(&yaml::decode(bytes)?).ok_or_else(|| {
        io::Error::other("viewer_credentials_file must hold one line: USER:PASSWORD, or a token")
    })
}

fn parse(text: &str) -> Option<Secret> {
    let line = text.trim_start_matches('\u{feff}').trim();
    if line.is_empty() || line.contains(char::is_control) {
        return None;
    }

    if line.contains(':') {
        return Some(format!("Basic {}", BASE64_STANDARD.encode(line)).into());
    }
    line.bytes().all(|byte| byte.is_ascii_graphic()).then(|| format!("Bearer {line}").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_is_a_password_or_a_token() {
        assert_eq!(parse("\u{feff}a:b\r\n"), Some("Basic YTpi".into()));
        assert_eq!(parse("token\n"), Some("Bearer token".into()));

        for text in ["", "\n", "a:b\nc:d", "token\r\nHost: x", "two words"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}
