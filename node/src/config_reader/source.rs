//! Values of several keys: secrets inline or in a file, URLs, host and port.

use std::borrow::Cow;
use std::fmt;
use std::path::{Path, PathBuf};

use tocsin_service::secret::Secret;
use url::Url;

/// A value that is inline or in a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// Not given.
    #[default]
    None,
    /// The value itself.
    Inline(Secret),
    /// A file with the value; a relative path is resolved where upstream does so.
    File(PathBuf),
}

impl Source {
    /// The source, with `stand_in` in place of a file.
    pub(crate) fn without_file(&self, stand_in: &str) -> Cow<'_, Self> {
        match self {
            Self::File(_) => Cow::Owned(Self::Inline(stand_in.into())),
            Self::None | Self::Inline(_) => Cow::Borrowed(self),
        }
    }

    /// The key of the configuration that has given this source: `key`, or `key_file`.
    pub(crate) fn key(&self, key: &str) -> String {
        if let Self::File(_) = self { format!("{key}_file") } else { key.to_owned() }
    }

    /// Whether there is no value.
    #[must_use]
    pub fn is_none(&self) -> bool {
        matches!(self, Self::None)
    }

    /// Whether it is the placeholder for secrets.
    #[must_use]
    pub fn is_hidden(&self) -> bool {
        matches!(self, Self::Inline(secret) if secret.is_hidden())
    }
}

/// A URL with `http` or `https`, and its text as written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The URL.
    pub url: Url,
    /// Its text as written.
    pub text: String,
}

impl Link {
    /// Parses a URL that has a host and `http` or `https`.
    /// # Errors
    /// Says what is wrong, without the text itself.
    pub fn parse(text: &str) -> Result<Self, String> {
        check_link(text)?;
        let url = Url::parse(text).map_err(|error| format!("is not a URL: {error}"))?;
        Ok(Self { url, text: text.to_owned() })
    }

    /// Adds a slash at the end of the path if there is none.
    #[must_use]
    pub fn with_slash(mut self) -> Self {
        if !self.url.path().ends_with('/') {
            let path = format!("{}/", self.url.path());
            self.url.set_path(&path);
        }
        let end = self.text.find(['?', '#']).unwrap_or(self.text.len());
        if !self.text[..end].ends_with('/') {
            self.text.insert(end, '/');
        }
        self
    }

    /// A URL for settings whose mistake is reported already.
    pub(crate) fn nowhere() -> Self {
        let url = Url::parse("http://invalid/").expect("a fixed URL");
        Self { url, text: String::new() }
    }
}

/// Checks a URL by Go's rules: scheme `http` or `https`, a host, no control characters, no blanks in the host.
fn check_link(text: &str) -> Result<(), &'static str> {
    const SCHEME: &str = "must begin with http:// or https://";
    if text.chars().any(char::is_control) {
        return Err("must not have control characters");
    }
    let (scheme, rest) = text.split_once(':').ok_or(SCHEME)?;
    if !scheme.eq_ignore_ascii_case("http") && !scheme.eq_ignore_ascii_case("https") {
        return Err(SCHEME);
    }
    let rest = rest.strip_prefix("//").ok_or("must have a host")?;
    let authority = rest.split(['/', '?', '#']).next().unwrap_or("");
    let host = authority.rsplit('@').next().unwrap_or("");
    if host.is_empty() {
        return Err("must have a host");
    }
    if host.contains([' ', '"', '<', '>']) {
        return Err("must not have spaces, quotes or angle brackets in its host");
    }
    if bad_escape(rest) {
        return Err("has a % that is not followed by two hexadecimal digits");
    }
    Ok(())
}

/// Whether there is a `%` without two hexadecimal digits, the query aside.
pub(crate) fn bad_escape(text: &str) -> bool {
    let path = text.split(['?', '#']).next().unwrap_or("");
    let is_hex = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_hexdigit);
    let bytes = path.as_bytes();
    bytes.iter().enumerate().any(|(at, byte)| {
        *byte == b'%' && !(is_hex(bytes.get(at + 1)) && is_hex(bytes.get(at + 2)))
    })
}

/// Host and port as texts, empty when absent. The port may be the name of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostPort {
    /// The host without brackets.
    pub host: String,
    /// The port.
    pub port: String,
}

impl HostPort {
    /// Whether both are absent.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.host.is_empty() && self.port.is_empty()
    }

    /// Parses `host:port` or `[address]:port`; an empty text has neither.
    /// # Errors
    /// Says what is wrong.
    /// Source: Go, `net.SplitHostPort`.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        if text.is_empty() {
            return Ok(Self::default());
        }
        let (host, port) = text.rsplit_once(':').ok_or("has no port")?;
        let host = if let Some(inner) = host.strip_prefix('[') {
            inner.strip_suffix(']').ok_or("has a bracket that is not closed, or no port")?
        } else if host.contains(':') {
            return Err("has too many colons; put an IPv6 address in brackets");
        } else {
            host
        };
        if host.contains(['[', ']']) || port.contains(['[', ']']) {
            return Err("has a misplaced bracket");
        }
        if port.is_empty() {
            return Err("has an empty port");
        }
        Ok(Self { host: host.to_owned(), port: port.to_owned() })
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            Ok(())
        } else if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// Resolves a relative path in a directory.
#[must_use]
pub(crate) fn rebase(directory: &Path, path: &str) -> PathBuf {
    if path.is_empty() || directory.as_os_str().is_empty() {
        path.into()
    } else {
        directory.join(path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check_host(text: &str, expected: Option<(&str, &str, &str)>) {
        let found = HostPort::parse(text).ok();
        let shown = found.map(|found| (found.host.clone(), found.port.clone(), found.to_string()));
        let expected = expected
            .map(|(host, port, shown)| (host.to_owned(), port.to_owned(), shown.to_owned()));
        assert_eq!(shown, expected, "{text}");
    }

    #[test]
    fn host_and_port() {
        check_host("", Some(("", "", "")));
        check_host("localhost:25", Some(("localhost", "25", "localhost:25")));
        check_host(":25", Some(("", "25", ":25")));
        check_host("mail:smtp", Some(("mail", "smtp", "mail:smtp")));
        check_host("[::1]:25", Some(("::1", "25", "[::1]:25")));
        check_host("localhost", None);
        check_host("localhost:", None);
        check_host("::1:25", None);
        check_host("[::1]", None);
    }

    #[track_caller]
    fn check_link(text: &str, valid: bool) {
        assert_eq!(Link::parse(text).is_ok(), valid, "{text}");
    }

    #[test]
    fn addresses() {
        check_link("http://example.com", true);
        check_link("https://user:pw@example.com:8080/a?b=c", true);
        check_link("HTTP://example.com/", true);
        check_link("http://[::1]:9093/", true);
        check_link("http://a_b.example/%41", true);
        check_link("", false);
        check_link("example.com", false);
        check_link("ftp://example.com", false);
        check_link("http://", false);
        check_link("http:///path", false);
        check_link("http://exa mple.com/", false);
        check_link("http://example.com/%zz", false);
        check_link("http://localhost:PORT/hook", false);
        check_link("http://[::1/hook", false);
        check_link("http://a^b/", false);
    }

    #[test]
    fn a_slash_is_added_to_the_path_only() {
        let link = |text: &str| Link::parse(text).unwrap().with_slash();
        assert_eq!(link("http://a/b?c=d").text, "http://a/b/?c=d");
        assert_eq!(link("http://a/b?c=d").url.as_str(), "http://a/b/?c=d");
        assert_eq!(link("http://a").text, "http://a/");
        assert_eq!(link("http://a/").text, "http://a/");
    }
}
