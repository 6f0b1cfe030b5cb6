//! `amtool silence add`: posts a silence, or shows what it would silence.

use jiff::tz::TimeZone;
use tocsin_core::matcher::{MatcherLint, lint};
use tocsin_node::shapes::{SilencePost, Stored, Terms};

use super::{check_order, end, end_after, start};
use crate::amtool::alert::query::{States, ask};
use crate::amtool::author::author;
use crate::amtool::cli::SilenceAddFlags;
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::{matchers, pairs, with_alert_name};

/// Runs it.
pub(in crate::amtool) async fn run(
    flags: SilenceAddFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let client = context.client().await?;
    let words = with_alert_name(flags.matchers.clone(), context);
    let terms = terms(&flags, &words, author(flags.author.as_deref(), &client), context)?;
    if !(flags.start.is_empty() && flags.end.is_empty()) {
        let [from, until] = [&terms.starts_at, &terms.ends_at].map(|moment| {
            moment.at().to_zoned_datetime(TimeZone::system()).strftime("%a %F %H:%M %Z").to_string()
        });
        context.console.note(&format!("from {from} until {until}"));
    }
    if flags.dry_run {
        let alerts = ask(&client, &States::ALL, None, &words, context).await?;
        return context.console.print_table(&alerts);
    }
    if terms.comment.is_empty() && !flags.no_require_comment {
        return Err("comment required by config: add one with -c".into());
    }
    let answer = client.post("/silences", &SilencePost { id: "", terms: &terms }).await?;
    let stored: Stored = client.parse("/silences", &answer)?;
    context.console.print(&format!("{}\n", stored.silence_id))
}

fn terms(
    flags: &SilenceAddFlags,
    words: &[String],
    created_by: String,
    context: &Context<'_>,
) -> Result<Terms, Failure> {
    let matchers = matchers(words, context)?;
    if matchers.is_empty() {
        return Err("no matchers specified".into());
    }
    for MatcherLint { message, hint, .. } in lint(&matchers.0, &[]) {
        context.console.tell(&format!("warning: {message}; {hint}"));
    }

    let (starts_at, ends_at) = match flags.start.as_str() {
        "" => (context.now().into(), None),
        text => start(text, context)?,
    };
    let ends_at = match (flags.end.as_str(), ends_at) {
        ("", Some(ends_at)) => ends_at,
        ("", None) => end_after(&starts_at, &flags.duration)?,
        (text, _) => end(text, &starts_at, context)?,
    };
    let terms = Terms {
        annotations: pairs(&flags.annotation, "annotations", context)?,
        comment: flags.comment.clone(),
        created_by,
        ends_at,
        matchers: matchers.iter().map(Into::into).collect(),
        starts_at,
    };
    check_order(&terms)?;
    Ok(terms)
}
