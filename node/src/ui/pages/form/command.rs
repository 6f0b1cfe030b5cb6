//! The form as a command of amtool or curl, and as a link.

use jiff::Timestamp;
use tocsin_core::matcher::Matcher;
use tocsin_core::time::{self, natural};
use tocsin_service::duration::format_duration;

use super::fields::{SilenceForm, compile, raw};
use crate::app::App;
use crate::ui::parts::command::{arguments, shell, word};
use crate::ui::parts::link::query;

/// The command of amtool that creates the same silence. A length stays a length, since the command may be run later. Invalid
/// values stay as they are, for amtool to refuse. The `replaced` silences are expired afterwards.
pub(super) fn amtool(form: &SilenceForm, replaced: &[&str]) -> String {
    let mut line = "amtool silence add".to_owned();
    let mut flag = |name: &str, value: &str| line += &format!(" --{name}={}", shell(value));
    if !form.creator.is_empty() {
        flag("author", &form.creator);
    }
    flag("comment", &form.comment);
    if !form.starts.is_empty() {
        flag("start", &form.start_at.map_or_else(|| form.starts.clone(), time::rfc3339_seconds));
    }
    let is_length = form.by == "length" && form.starts.is_empty();
    match (natural::span(&form.length).filter(|_| is_length), form.end_at) {
        (Some(span), _) => flag("duration", &format_duration(span)),
        (None, Some(end)) => flag("end", &time::rfc3339_seconds(end)),
        (None, None) => flag("duration", &form.length),
    }
    for (name, value) in &form.annotations {
        line += &format!(" --annotation={}", word(&Matcher::equal(name.as_str(), value.as_str())));
    }
    line += &arguments(form.filled().map(|row| {
        let text = || shell(&format!("{}{}{}", row.name, row.op, row.value));
        compile(row).as_ref().map_or_else(text, word)
    }));
    if !replaced.is_empty() {
        let ids = arguments(replaced.iter().copied().map(shell));
        line += &format!(" && amtool silence expire{ids}");
    }
    line
}

pub(super) fn curl(app: &App, form: &SilenceForm, id: Option<&str>) -> String {
    let at = |at: Option<Timestamp>| at.map_or_default(time::rfc3339_seconds);
    let matchers: Vec<_> = form.filled().map(raw).map(|raw| {
        serde_json::json!({"name": &*raw.name, "value": &*raw.value, "isRegex": raw.op.is_regex(), "isEqual": raw.op.is_equal()})
    }).collect();
    let mut body = serde_json::json!({
        "matchers": matchers, "startsAt": at(Some(form.start_at.unwrap_or_else(|| app.engine.now()))), "endsAt": at(form.end_at),
        "createdBy": form.creator, "comment": form.comment,
    });
    if let Some(id) = id {
        body["id"] = id.into();
    }
    if !form.annotations.is_empty() {
        body["annotations"] = form.annotations.iter().cloned().collect();
    }
    let url = format!("{}/api/v2/silences", app.engine.external_url());
    format!(
        "curl -H 'Content-Type: application/json' -d {} {}",
        shell(&body.to_string()),
        shell(&url)
    )
}

pub(super) fn curl_expire(app: &App, id: &str) -> String {
    let url = format!("{}/api/v2/silence/{id}", app.engine.external_url());
    format!("curl -X DELETE {}", shell(&url))
}

pub(super) fn link(form: &SilenceForm, now: Timestamp) -> String {
    let matchers: Vec<String> =
        form.filled().filter_map(compile).map(|matcher| matcher.to_string()).collect();
    let filter = format!("{{{}}}", matchers.join(","));
    let duration = match form.start_at.filter(|start| now < *start) {
        Some(_) => format!("{} to {}", form.starts, form.ends).replace('T', " "),
        None => form.length.clone(),
    };

    let pairs = [
        ("filter", &filter),
        ("duration", &duration),
        ("zone", &form.zone),
        ("comment", &form.comment),
    ];
    let pairs = pairs
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| (name, value.as_str()));

    format!("silences/new{}", query(pairs))
}
