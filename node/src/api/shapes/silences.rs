//! Silences and their matchers.

use std::fmt;

use serde::{Deserialize, Serialize};
use tocsin_core::matcher::{MatchOp, Matcher};
use tocsin_core::silence::{self, RawMatcher};

use super::{Moment, Pairs};

/// A silence of `GET /silences`, in the order in which Go writes it.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Silence {
    pub id: String,
    pub status: SilenceStatus,
    pub updated_at: Moment,
    #[serde(flatten)]
    pub terms: Terms,
    /// amtool prints a silence with upstream's members alone.
    #[serde(flatten, skip_deserializing)]
    pub logins: Logins,
}

/// The logins that have created and last changed a silence.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Logins {
    #[serde(skip_serializing_if = "str::is_empty")]
    created_by_login: Box<str>,
    #[serde(skip_serializing_if = "str::is_empty")]
    updated_by_login: Box<str>,
}

impl From<&silence::Logins> for Logins {
    fn from(logins: &silence::Logins) -> Self {
        Self { created_by_login: logins.created.clone(), updated_by_login: logins.updated.clone() }
    }
}

/// Whether a silence is active, pending or expired.
#[derive(Debug, Deserialize, Serialize)]
pub struct SilenceStatus {
    pub state: String,
}

/// What the author of a silence decides.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Terms {
    #[serde(default, skip_serializing_if = "Pairs::is_empty")]
    pub annotations: Pairs,
    pub comment: String,
    pub created_by: String,
    pub ends_at: Moment,
    pub matchers: Vec<WireMatcher>,
    pub starts_at: Moment,
}

/// A silence for `POST /silences`.
#[derive(Debug, Serialize)]
pub struct SilencePost<'a> {
    #[serde(skip_serializing_if = "str::is_empty")]
    pub id: &'a str,
    #[serde(flatten)]
    pub terms: &'a Terms,
}

/// The answer to it.
#[derive(Debug, Deserialize, Serialize)]
pub struct Stored {
    #[serde(rename = "silenceID")]
    pub silence_id: String,
}

/// A matcher.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WireMatcher {
    #[serde(default = "yes")]
    pub is_equal: bool,
    pub is_regex: bool,
    pub name: String,
    pub value: String,
}

fn yes() -> bool {
    true
}

impl fmt::Display for WireMatcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let op = MatchOp::from_flags(self.is_equal, self.is_regex);
        RawMatcher { name: self.name.as_str().into(), op, value: self.value.as_str().into() }.fmt(f)
    }
}

impl From<RawMatcher> for WireMatcher {
    fn from(RawMatcher { name, op, value }: RawMatcher) -> Self {
        let (is_equal, is_regex) = (op.is_equal(), op.is_regex());
        Self { is_equal, is_regex, name: name.into(), value: value.into() }
    }
}

impl From<&Matcher> for WireMatcher {
    fn from(matcher: &Matcher) -> Self {
        Self {
            is_equal: matcher.op().is_equal(),
            is_regex: matcher.op().is_regex(),
            name: matcher.name().to_owned(),
            value: matcher.value().to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recorded from amtool 0.25.
    #[test]
    fn silence_is_written_as_go_writes_it() {
        let text = concat!(
            r#"{"id":"75727e4f-6e0f-44ea-8759-791dc043107c","status":{"state":"active"},"#,
            r#""updatedAt":"2026-11-22T19:00:15.406Z","comment":"a \u003cb\u003e","createdBy":"alice","#,
            r#""endsAt":"2026-11-22T21:00:15.403Z","matchers":[{"isEqual":true,"isRegex":false,"#,
            r#""name":"alertname","value":"foo"}],"startsAt":"2026-11-22T19:00:15.406Z"}"#
        );
        let silence: Silence = serde_json::from_str(text).unwrap();
        assert_eq!(tocsin_go::json::encoded(&silence).unwrap(), format!("{text}\n").as_bytes());
    }

    /// Servers before 0.22 do not send `isEqual`.
    #[test]
    fn matcher_without_sign_is_an_equal_one() {
        let text = r#"{"isRegex":true,"name":"a","value":"b.*"}"#;
        let matcher: WireMatcher = serde_json::from_str(text).unwrap();
        assert_eq!(matcher.to_string(), r#"a=~"b.*""#);
    }
}
