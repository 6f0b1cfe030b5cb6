//! Query parameters, read as Go's `net/url` and upstream's framework do.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;
use url::form_urlencoded;

/// The parameters of one request, in order.
#[derive(Debug, Default)]
pub(crate) struct Query<'a>(Vec<(Cow<'a, str>, Cow<'a, str>)>);

impl<'a> Query<'a> {
    /// Parses the part behind `?`. A pair with an invalid escape or a semicolon is dropped.
    pub(crate) fn parse(text: &'a str) -> Self {
        let pairs = text.split('&').filter(|pair| !pair.contains(';') && escapes_are_right(pair));
        Self(pairs.flat_map(|pair| form_urlencoded::parse(pair.as_bytes())).collect())
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_ref())
    }

    /// All values of a parameter.
    pub(crate) fn all<'b>(&'b self, name: &'b str) -> impl Iterator<Item = &'b str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_ref())
    }

    /// The first value of a parameter, empty when there is none: what API v1 reads.
    pub(crate) fn first(&self, name: &str) -> &str {
        self.0.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value)
    }

    /// The last value of a parameter, empty when there is none: what API v2 reads.
    pub(crate) fn last(&self, name: &str) -> &str {
        self.0.iter().rev().find(|(key, _)| key == name).map_or("", |(_, value)| value)
    }

    /// A boolean of API v2 that is on by default: any value but those for yes is no.
    pub(crate) fn switch(&self, name: &str) -> bool {
        const YES: [&str; 10] =
            ["true", "1", "yes", "ok", "y", "on", "selected", "checked", "t", "enabled"];
        let value = self.last(name);
        value.is_empty() || YES.iter().any(|yes| value.eq_ignore_ascii_case(yes))
    }
}

/// Decodes the percent escapes of a path; `None` when one is invalid.
pub(crate) fn unescape(path: &str) -> Option<Cow<'_, str>> {
    escapes_are_right(path).then(|| percent_decode_str(path).decode_utf8_lossy())
}

/// Whether two hexadecimal digits follow each percent sign.
pub(crate) fn escapes_are_right(text: &str) -> bool {
    let is_right = |digits: &[u8]| digits.iter().all(u8::is_ascii_hexdigit);
    let mut parts = text.as_bytes().split(|byte| *byte == b'%').skip(1);
    parts.all(|after| after.get(..2).is_some_and(is_right))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_are_unescaped_and_wrong_ones_dropped() {
        let query = Query::parse("filter=a%3D%22b+c%22&&x=%zz&filter=d;e&filter=%C3%A9&active");
        assert_eq!(query.all("filter").collect::<Vec<_>>(), ["a=\"b c\"", "é"]);
        assert_eq!(query.last("x"), "");
        assert_eq!(query.first("filter"), "a=\"b c\"");
        assert_eq!(query.last("filter"), "é");
    }

    #[test]
    fn switch_is_on_unless_something_else_than_yes_is_said() {
        #[track_caller]
        fn check(text: &str, expected: bool) {
            assert_eq!(Query::parse(text).switch("active"), expected, "{text}");
        }
        check("", true);
        check("active=", true);
        check("active=TRUE", true);
        check("active=maybe", false);
        check("active=true&active=false", false);
        check("active=0&active=On", true);
    }
}
