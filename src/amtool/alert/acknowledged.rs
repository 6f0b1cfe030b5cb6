//! Acknowledgements, which any server keeps as silences, and what a command has done to them.

use serde::{Serialize, Serializer};
use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matchers};
use tocsin_core::silence::{ACKNOWLEDGEMENT, ACKNOWLEDGEMENT_COMMENT};
use tocsin_node::shapes::{Moment, Pairs, Silence, Terms, WireMatcher};

use crate::amtool::cli::Output;
use crate::amtool::client::Client;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::go_json;
use crate::amtool::fields::shown;
use crate::amtool::table::{Style, Table};

/// How many requests are on their way at the same time.
pub(super) const REQUESTS_MAX: usize = 16;

/// An acknowledgement that is in force.
pub(super) struct Acknowledged {
    /// Those of its alert.
    pub(super) labels: Pairs,
    pub(super) silence: Silence,
}

impl Acknowledged {
    /// Those of a server whose alerts match, and that have this owner if one is given.
    /// # Errors
    /// When there is no answer.
    pub(super) async fn find(
        client: &Client,
        matchers: &Matchers,
        owner: Option<&str>,
    ) -> Result<Vec<Self>, Failure> {
        let silences: Vec<Silence> = client.read("/silences", &[]).await?;
        let is_wanted = |one: &Self| {
            let labels: Labels = one.labels.iter().collect();
            matchers.iter().all(|matcher| matcher.filters(&labels))
                && owner.is_none_or(|owner| owner == one.silence.terms.created_by)
        };

        Ok(silences.into_iter().filter_map(Self::new).filter(is_wanted).collect())
    }

    fn new(silence: Silence) -> Option<Self> {
        if silence.status.state != "active" || !is_acknowledgement(&silence.terms) {
            return None;
        }
        let label = |matcher: &WireMatcher| {
            let op = MatchOp::from_flags(matcher.is_equal, matcher.is_regex);
            (op == MatchOp::Equal).then(|| (matcher.name.clone(), matcher.value.clone()))
        };
        let labels = silence.terms.matchers.iter().map(label).collect::<Option<Pairs>>()?;
        Some(Self { labels, silence })
    }
}

/// Older servers of upstream drop annotations; there the comment tells.
pub(super) fn is_acknowledgement(terms: &Terms) -> bool {
    match terms.annotations.get(ACKNOWLEDGEMENT) {
        Some(mark) => mark == "true",
        None => terms.annotations.is_empty() && terms.comment.starts_with(ACKNOWLEDGEMENT_COMMENT),
    }
}

/// An alert after a command.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Row {
    pub(super) labels: Pairs,
    /// What has become of it, such as `acknowledged`.
    #[serde(serialize_with = "json_result")]
    pub(super) result: &'static str,
    /// `None` when nobody has acknowledged the alert.
    #[serde(flatten)]
    pub(super) by: Option<By>,
}

/// Scripts read the words `taken` and `not taken`.
fn json_result<S: Serializer>(result: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&result.replace("acknowledged", "taken"))
}

/// Who has, or had, acknowledged an alert.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct By {
    created_by: String,
    starts_at: Moment,
    ends_at: Moment,
    comment: String,
    #[serde(rename = "silenceID")]
    silence_id: String,
}

impl By {
    pub(super) fn new(silence_id: String, terms: Terms) -> Self {
        let Terms { created_by, starts_at, ends_at, comment, .. } = terms;
        Self { created_by, starts_at, ends_at, comment, silence_id }
    }
}

/// Prints what has become of each alert, after the failures of the others.
/// # Errors
/// When there was a failure.
pub(super) fn report(
    rows: Vec<Result<Row, Failure>>,
    what: &str,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let (count, mut good) = (rows.len(), Vec::with_capacity(rows.len()));
    for row in rows {
        match row {
            Ok(row) => good.push(row),
            Err(Failure::Why(why)) => context.console.tell(&why),
            Err(Failure::Told) => {}
        }
    }
    let text = match context.output() {
        Output::Json => go_json(&good).map_err(Failure::why)?,
        output => table(&good, output == Output::Extended, context),
    };
    context.console.print_table(&text)?;
    match count - good.len() {
        0 => Ok(()),
        failed => Err(Failure::Why(format!("couldn't {what} {failed} of {count} alerts"))),
    }
}

fn table(rows: &[Row], extended: bool, context: &Context<'_>) -> String {
    let mut table = Table::new(if extended {
        &["Labels", "Result", "Acknowledged By", "Since", "Until", "Comment", "Silence ID"]
    } else {
        &["Labels", "Result", "Acknowledged By", "Until"]
    });
    for Row { labels, result, by } in rows {
        let mut cells = vec![shown(labels), (*result).to_owned()];
        if let Some(by) = by {
            cells.push(by.created_by.clone());
            if extended {
                cells.push(context.date(&by.starts_at));
            }
            cells.push(context.date(&by.ends_at));
            if extended {
                cells.extend([by.comment.clone(), by.silence_id.clone()]);
            }
        }
        table.row(cells.into_iter().map(|cell| (cell, Style::Plain)));
    }
    table.text(context.console.colour())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(state: &str, more: &str, expected: bool) {
        let text = format!(
            r#"{{"id":"1","status":{{"state":"{state}"}},"updatedAt":"2026-11-22T10:00:00Z","createdBy":"ann",
                "startsAt":"2026-11-22T10:00:00Z","endsAt":"2026-11-22T18:00:00Z",{more}}}"#
        );
        let taken = Acknowledged::new(serde_json::from_str(&text).unwrap());
        let labels = Pairs::from([("a".to_owned(), "b".to_owned())]);
        assert_eq!(taken.map(|taken| taken.labels), expected.then_some(labels), "{text}");
    }

    #[test]
    fn acknowledgements_are_known_by_mark_or_comment() {
        let equal = r#""matchers":[{"name":"a","value":"b","isRegex":false}]"#;
        let regex = r#""matchers":[{"name":"a","value":"b","isRegex":true}]"#;
        let marked = r#""comment":"x","annotations":{"tocsin_acknowledgement":"true"}"#;
        check("active", &format!("{marked},{equal}"), true);
        check("expired", &format!("{marked},{equal}"), false);
        check("active", &format!("{marked},{regex}"), false);
        check("active", &format!(r#""comment":"I'm on it: disk",{equal}"#), true);
        check("active", &format!(r#""comment":"new disk",{equal}"#), false);
        let other = r#""comment":"I'm on it","annotations":{"ticket":"7"}"#;
        check("active", &format!("{other},{equal}"), false);
    }
}
