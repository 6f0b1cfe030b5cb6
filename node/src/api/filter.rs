//! Filters of API v2 in the query: matchers, receivers, states of alerts.

use tocsin_core::matcher::{Matcher, Mode, parse_matcher};
use tocsin_go::regex::Regex;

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
