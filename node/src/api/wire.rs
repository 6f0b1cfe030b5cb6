//! Reads posted alerts and silences, with the checks and the codes of API v2.

use serde::de::DeserializeOwned;
use tocsin_core::alert::AlertInput;
use tocsin_core::label::Labels;
use tocsin_core::silence::SilenceInput;
use tocsin_go::quote::quoted;
use tocsin_go::unmarshal;

use super::error::ApiError;
use super::posted::{Bounded, PostedAlert, PostedSilence};
use super::times::{self, TimeV2};
use super::uri;

fn read<T: DeserializeOwned>(name: &str, body: &[u8]) -> Result<T, ApiError> {
    if body.trim_ascii_start().is_empty() {
        return Err(ApiError::required(name));
    }
    unmarshal::first(body).map_err(|error| ApiError::parsing(name, &error))
}

/// Reads the alerts of a post.
///
/// # Errors
/// The first mistake, mistakes in JSON first. No alert of the post is stored then.
pub(super) fn read_alerts(body: &[u8]) -> Result<Vec<AlertInput>, ApiError> {
    read::<Bounded<PostedAlert<TimeV2>>>("alerts", body)?.checked(|at, alert| {
        let url = &alert.generator_url;
        if !url.is_empty() && !uri::is_request_uri(url) {
            let message = format!("{at}.generatorURL in body must be of type uri: {}", quoted(url));
            return Err(ApiError::framework(601, message));
        }

        match alert.labels {
            Some(_) => Ok(alert.into()),
            None => Err(ApiError::required(&format!("{at}.labels"))),
        }
    })
}

/// Reads a posted silence.
///
/// # Errors
/// The first mistake, in upstream's order.
pub(super) fn read_silence(body: &[u8]) -> Result<SilenceInput, ApiError> {
    let posted: PostedSilence<TimeV2, Labels> = read("silence", body)?;
    let missing = ApiError::required;

    let comment = posted.comment.ok_or_else(|| missing("comment"))?;
    let created_by = posted.created_by.ok_or_else(|| missing("createdBy"))?;
    posted.ends_at.ok_or_else(|| missing("endsAt"))?;

    let matchers = posted.matchers.ok_or_else(|| missing("matchers"))?;
    let matchers = matchers.checked(|at, matcher| match matcher.missing() {
        Some(name) => Err(missing(&format!("matchers.{at}.{name}"))),
        None => Ok(matcher.into()),
    })?;
    if matchers.is_empty() {
        return Err(ApiError::framework(612, "matchers in body should have at least 1 items"));
    }
    posted.starts_at.ok_or_else(|| missing("startsAt"))?;

    Ok(SilenceInput {
        id: posted.id.into(),
        matcher_sets: vec![matchers],
        starts_at: times::parts(posted.starts_at).0,
        ends_at: times::parts(posted.ends_at).0,
        created_by: created_by.into(),
        comment: comment.into(),
        annotations: posted.annotations.unwrap_or_default(),
        ..SilenceInput::default()
    })
}

#[cfg(test)]
mod tests {
    use tocsin_core::matcher::{MatchOp, NameRule};

    use super::*;
    use crate::api::posted::ELEMENTS_MAX;

    #[track_caller]
    fn check_alerts(text: &str, expected: Result<usize, (u16, &str)>) {
        let expected = expected.map_err(|(code, message)| ApiError::framework(code, message));
        assert_eq!(read_alerts(text.as_bytes()).map(|alerts| alerts.len()), expected, "{text}");
    }

    /// The codes are those of upstream 0.25.
    #[test]
    fn a_refused_post_names_its_mistake() {
        let parsing =
            |because: &str| format!("parsing alerts body from \"\" failed, because {because}");
        check_alerts("", Err((602, "alerts in body is required")));
        check_alerts("null", Ok(0));
        check_alerts("[]", Ok(0));
        check_alerts("[{}]", Err((602, "0.labels in body is required")));
        check_alerts(
            r#"[{"labels":{}},{},{"generatorURL":"x"}]"#,
            Err((602, "1.labels in body is required")),
        );
        check_alerts(r#"[{"labels":null}]"#, Err((602, "0.labels in body is required")));
        check_alerts(r#"[{"labels":{"a":null,"b":"c"}}]xx"#, Ok(1));
        check_alerts(r#"[{"LABELS":{"a":"b"},"startsAt":null,"other":[1,{}]}]"#, Ok(1));
        check_alerts(
            r#"[{"labels":{"a":"b"},"generatorURL":"rel/path"}]"#,
            Err((601, r#"0.generatorURL in body must be of type uri: "rel/path""#)),
        );
        for (text, because) in [
            ("{}", "invalid type: map, expected an array at line 1 column 2"),
            ("[", "EOF while parsing a list at line 1 column 1"),
            ("[{},", "EOF while parsing a value at line 1 column 4"),
            (
                r#"[{"labels":{"a":1}}]"#,
                "invalid type: integer `1`, expected a string at line 1 column 17",
            ),
            (
                r#"[{"labels":{"a":"b"},"startsAt":"yesterday"}]"#,
                r#""yesterday" is not a time such as 2027-01-05T10:00:00Z at line 1 column 44"#,
            ),
            (
                r#"[{"labels":{"a":"b"},"annotations":[1]}]"#,
                "invalid type: sequence, expected an object of strings at line 1 column 36",
            ),
        ] {
            check_alerts(text, Err((400, &parsing(because))));
        }
    }

    #[test]
    fn an_error_does_not_repeat_a_long_string() {
        let long = format!("\"{}\"", "x".repeat(10_000));
        let alerts = ["@", "[@]", r#"[{"labels":@}]"#, r#"[{"endsAt":@}]"#];
        let alerts = alerts.map(|json| read_alerts(json.replace('@', &long).as_bytes()).map(drop));
        let silences = [r#"{"matchers":@}"#, r#"{"matchers":[{"isRegex":@}]}"#];
        let silences =
            silences.map(|json| read_silence(json.replace('@', &long).as_bytes()).map(drop));

        for result in alerts.into_iter().chain(silences) {
            let error = format!("{:?}", result.unwrap_err());
            assert!(error.len() < 300 && error.contains("at line 1"), "{error}");
        }
    }

    #[test]
    fn api_v1_ignores_the_annotations_of_a_silence() {
        let silence = crate::api::v1::read_silence(br#"{"annotations":[],"comment":"c"}"#);
        assert_eq!(&*silence.unwrap().comment, "c");
    }

    /// 32 MiB of them took 1.2 GB.
    #[test]
    fn only_so_many_alerts_are_taken_at_once() {
        let text = |count| format!("[{}]", vec![r#"{"labels":{}}"#; count].join(","));
        let (most, more) = (text(ELEMENTS_MAX), text(ELEMENTS_MAX + 1));
        let of_v1 = |text: &str| crate::api::v1::read_alerts(text.as_bytes(), NameRule::Utf8);
        assert_eq!(read_alerts(most.as_bytes()).map(|alerts| alerts.len()), Ok(ELEMENTS_MAX));
        assert_eq!(of_v1(&most).map(|alerts| alerts.len()), Ok(ELEMENTS_MAX));
        let refused = ApiError::too_many(ELEMENTS_MAX);
        assert_eq!(read_alerts(more.as_bytes()), Err(refused.clone()));
        assert_eq!(of_v1(&more), Err(refused));
    }

    #[test]
    fn fields_of_an_alert_are_read() {
        let text = r#"[{"labels":{"b":"2","a":"1"},"annotations":{"x":""},
            "startsAt":"2026-11-22T10:00:00+02:00","generatorURL":"http://p/g?x=1"}]"#;
        let alerts = read_alerts(text.as_bytes()).unwrap();
        assert_eq!(alerts[0].labels.to_string(), r#"{a="1", b="2"}"#);
        assert!(alerts[0].annotations.has("x"));
        assert_eq!(alerts[0].starts_at.unwrap().to_string(), "2026-11-22T08:00:00Z");
        assert_eq!(alerts[0].ends_at, None);
        assert_eq!(&*alerts[0].generator_url, "http://p/g?x=1");
    }

    #[track_caller]
    fn check_silence(text: &str, code: u16, message: &str) {
        assert_eq!(
            read_silence(text.as_bytes()),
            Err(ApiError::framework(code, message)),
            "{text}"
        );
    }

    #[test]
    fn complaints_about_silences_come_in_upstreams_order() {
        check_silence("", 602, "silence in body is required");
        check_silence("{}", 602, "comment in body is required");
        check_silence(r#"{"comment":""}"#, 602, "createdBy in body is required");
        check_silence(r#"{"comment":"","createdBy":""}"#, 602, "endsAt in body is required");
        let base = r#""comment":"","createdBy":"","endsAt":"2026-11-22T10:00:00Z""#;
        check_silence(&format!("{{{base}}}"), 602, "matchers in body is required");
        check_silence(
            &format!(r#"{{{base},"matchers":null}}"#),
            602,
            "matchers in body is required",
        );
        check_silence(
            &format!(r#"{{{base},"matchers":[]}}"#),
            612,
            "matchers in body should have at least 1 items",
        );
        check_silence(
            &format!(r#"{{{base},"matchers":[{{"name":"a"}}]}}"#),
            602,
            "matchers.0.isRegex in body is required",
        );
        let matcher = r#"{"name":"a","value":"b","isRegex":false}"#;
        check_silence(
            &format!(r#"{{{base},"matchers":[{matcher}]}}"#),
            602,
            "startsAt in body is required",
        );
    }

    #[test]
    fn fields_of_a_silence_are_read() {
        let text = r#"{"id":"x","comment":"c","createdBy":"me","startsAt":"0001-01-01T00:00:00Z",
            "endsAt":"2026-11-22T10:00:00Z","annotations":{"k":"v"},"matchers":[
            {"name":"a","value":"b","isRegex":true},{"name":"c","value":"","isRegex":false,"isEqual":false}]}"#;
        let silence = read_silence(text.as_bytes()).unwrap();
        assert_eq!((&*silence.id, &*silence.comment, &*silence.created_by), ("x", "c", "me"));
        assert_eq!(silence.starts_at, None);
        assert_eq!(silence.annotations.get("k"), "v");
        let ops: Vec<MatchOp> = silence.matcher_sets[0].iter().map(|matcher| matcher.op).collect();
        assert_eq!(ops, [MatchOp::Regex, MatchOp::NotEqual]);
    }
}
