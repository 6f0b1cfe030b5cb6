//! Filters of API v2 in the query: matchers, receivers, states of alerts.

use http::Response;
use http::header::{HeaderValue, WARNING};
use tocsin_core::matcher::{Matcher, Mode, parse_matcher};
use tocsin_go::regex::Regex;
use url::form_urlencoded::byte_serialize;

use super::error::ApiError;
use crate::app::Query;
use crate::config_reader::log_matchers;
use crate::engine::{AlertQuery, GroupQuery};

/// Reads the query of `/alerts`.
///
/// # Errors
/// 400, on the first parameter that cannot be read.
pub(super) fn alert_query(query: &Query<'_>, mode: Mode) -> Result<AlertQuery, ApiError> {
    Ok(AlertQuery {
        matchers: matchers(query.all("filter"), mode).map_err(ApiError::bad)?,
        receiver: receiver(query.last("receiver")).map_err(ApiError::bad)?,
        receiver_matchers: receiver_matchers(query, mode)?,
        active: query.switch("active"),
        silenced: query.switch("silenced"),
        inhibited: query.switch("inhibited"),
    })
}

/// Reads the query of `/alerts/groups`.
///
/// # Errors
/// As [`alert_query`].
pub(super) fn group_query(query: &Query<'_>, mode: Mode) -> Result<GroupQuery, ApiError> {
    Ok(GroupQuery { alerts: alert_query(query, mode)?, muted: query.switch("muted") })
}

/// Adds a `Warning` header if the query of `/alerts` or `/alerts/groups` has unknown parameters,
/// such as a label that was meant as a filter.
pub(super) fn with_warning<B>(query: &Query<'_>, mut response: Response<B>) -> Response<B> {
    // `_` only defeats caches.
    const KNOWN: [&str; 9] = [
        "filter",
        "receiver",
        "receiver_matchers",
        "active",
        "silenced",
        "inhibited",
        "muted",
        "unprocessed",
        "_",
    ];
    let Some(unknown) = query.names().find(|name| !KNOWN.contains(name)) else { return response };

    let name = String::from_iter(byte_serialize(unknown.as_bytes()));
    let text = format!(
        "299 - \"the unknown parameter {name:.64} is ignored; select labels by filter=NAME=VALUE\""
    );
    response.headers_mut().extend(HeaderValue::try_from(text).map(|value| (WARNING, value)));
    response
}

/// Reads a regular expression for names of receivers; the empty one selects all.
///
/// # Errors
/// Upstream's words.
pub(super) fn receiver(expression: &str) -> Result<Option<Regex>, String> {
    if expression.is_empty() {
        return Ok(None);
    }
    let failed = |error| format!("failed to parse receiver param: {error}");
    Regex::anchored(expression).map(Some).map_err(failed)
}

/// Reads `receiver_matchers`.
///
/// # Errors
/// 400 with upstream's words.
pub(super) fn receiver_matchers(query: &Query<'_>, mode: Mode) -> Result<Vec<Matcher>, ApiError> {
    let failed = |error| format!("failed to parse receiver_matchers param: {error}");
    matchers(query.all("receiver_matchers"), mode).map_err(|error| ApiError::bad(failed(error)))
}

/// Reads texts that hold one matcher each.
///
/// # Errors
/// The parser's message about the first that is no matcher.
pub(super) fn matchers<'a>(
    texts: impl Iterator<Item = &'a str>,
    mode: Mode,
) -> Result<Vec<Matcher>, String> {
    texts
        .map(|text| {
            let parsed = parse_matcher(text, mode).map_err(|error| error.to_string())?;
            if let Some(warning) = &parsed.warning {
                log_matchers(warning, "api", None);
            }
            Ok(parsed.value)
        })
        .collect()
}
