//! Parsers of posted alerts and silences for callers outside the API: the pages and the fuzzer.

use tocsin_core::label::Labels;
use tocsin_core::matcher::NameRule;
use tocsin_core::silence::SilenceInput;
use tocsin_core::time;

use super::error::ApiError;
use super::{times, uri, v1, wire};

/// The label sets that either version of the API reads out of the text.
pub(crate) fn alerts_of(text: &[u8]) -> Vec<Labels> {
    let mut inputs = wire::read_alerts(text).unwrap_or_default();
    for names in [NameRule::Utf8, NameRule::Classic] {
        inputs.extend(v1::read_alerts(text, names).unwrap_or_default());
    }
    inputs.into_iter().map(|input| input.labels).collect()
}

/// Reads a silence in both versions of the API.
pub(crate) fn silence_of(text: &[u8]) {
    // Only that it returns matters.
    let _ = (wire::read_silence(text), v1::read_silence(text));
}

/// Reads a silence as API v2 does.
///
/// # Errors
/// What is wrong with it.
pub(crate) fn silence_input(text: &str) -> Result<SilenceInput, String> {
    wire::read_silence(text.as_bytes()).map_err(|error| match error {
        ApiError::Framework { message, .. } => message,
        ApiError::Said { text, .. } => text,
        _ => "the silence cannot be parsed".to_owned(),
    })
}

/// Reads the text as a link and as a time, which must be the same after it was printed.
pub(crate) fn link_and_moment(text: &str) {
    let _is_link = uri::is_request_uri(text);
    if let Ok(Some(at)) = time::parse_rfc3339(text) {
        let mut printed = Vec::new();
        times::push_nanos(&mut printed, at);
        let again = std::str::from_utf8(&printed).unwrap_or_default().trim_matches('"');
        assert_eq!(
            time::parse_rfc3339(again).ok().flatten(),
            Some(at),
            "{text:?} prints as {again}"
        );
    }
    let _ = time::parse_api_time(text);
}
