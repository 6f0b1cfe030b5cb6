//! `amtool silence update`: reads silences, changes them, posts them back.

use tocsin_node::shapes::{Silence, SilencePost, Stored, Terms};

use super::{check_order, end, end_after, segment, start};
use crate::amtool::cli::{Output, SilenceUpdateFlags};
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::go_json;

/// Runs it; the first failure ends it.
pub(in crate::amtool) async fn run(
    flags: &SilenceUpdateFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    if flags.ids.is_empty() {
        return Err("no silence IDs specified".into());
    }
    let client = context.client().await?;
    let mut updated = Vec::with_capacity(flags.ids.len());
    for id in &flags.ids {
        let mut silence: Silence = client.read(&format!("/silence/{}", segment(id)?), &[]).await?;
        change(&mut silence.terms, flags, context)?;
        let posted = SilencePost { id: &silence.id, terms: &silence.terms };
        let stored: Stored =
            client.parse("/silences", &client.post("/silences", &posted).await?)?;
        silence.id = stored.silence_id;
        updated.push(silence);
    }
    let text = if flags.quiet {
        updated.iter().map(|silence| format!("{}\n", silence.id)).collect()
    } else if context.output() == Output::Json {
        go_json(&updated).map_err(Failure::why)?
    } else {
        super::query::table(updated, context)
    };
    context.console.print_table(&text)
}

fn change(
    terms: &mut Terms,
    flags: &SilenceUpdateFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    if !flags.start.is_empty() {
        let (starts_at, ends_at) = start(&flags.start, context)?;
        terms.starts_at = starts_at;
        terms.ends_at = ends_at.unwrap_or_else(|| terms.ends_at.clone());
    }
    if !flags.end.is_empty() {
        terms.ends_at = end(&flags.end, &terms.starts_at, context)?;
    } else if !flags.duration.is_empty() {
        terms.ends_at = end_after(&terms.starts_at, &flags.duration)?;
    }
    if !flags.comment.is_empty() {
        terms.comment.clone_from(&flags.comment);
    }
    check_order(terms)
}
