//! A backend's `viewer_credentials_file`: one line with `user:password` or a bearer token.

use std::io;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use tocsin_service::host::files;
use tocsin_service::secret::{Secret, read_file};

const FILE_MAX_BYTES: usize = 4096;

/// See [`authorization`].
#[derive(Clone)]
pub(crate) struct ViewerLogin(pub Secret);

impl files::Content for ViewerLogin {
    fn read(path: &Path) -> io::Result<Self> {
        authorization(path).map(Self)
    }
}

/// Reads the file and returns the value for `Authorization`.
/// # Errors
/// The file cannot be read or has another format. The error quotes none of its content.
pub(crate) fn authorization(path: &Path) -> io::Result<Secret> {
    // Opening a pipe would block.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("viewer_credentials_file must be a regular file"));
    }

    let line = read_file(path)?;
    if line.reveal().len() > FILE_MAX_BYTES {
        return Err(io::Error::other("viewer_credentials_file is larger than 4 KiB"));
    }

    parse(line.reveal()).ok_or_else(|| {
        io::Error::other("viewer_credentials_file must hold one line: USER:PASSWORD, or a token")
    })
}

fn parse(line: &str) -> Option<Secret> {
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
        assert_eq!(parse("a:b"), Some("Basic YTpi".into()));
        assert_eq!(parse("token"), Some("Bearer token".into()));

        for text in ["", "\n", "a:b\nc:d", "token\r\nHost: x", "two words"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}
