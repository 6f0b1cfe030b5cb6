//! `amtool silence`: lists and changes silences.

pub(super) mod add;
pub(super) mod expire;
pub(super) mod import;
pub(super) mod query;
pub(super) mod update;

use jiff::tz::TimeZone;
use tocsin_core::time::natural::Here;
use tocsin_node::shapes::{Moment, Terms};

use super::context::Context;
use super::failure::Failure;
use tocsin_service::duration::parse_duration;

/// Reads `--start`, which may name the end too.
/// # Errors
/// When it is no time.
fn start(text: &str, context: &Context<'_>) -> Result<(Moment, Option<Moment>), Failure> {
    if let Ok(start) = Moment::parse(text) {
        return Ok((start, None));
    }
    let here = here(context);
    let period = here.period(text).map(|(start, end)| (start, Some(end.into())));
    let (start, end) = period
        .or_else(|| Some((here.moment(text)?, None)))
        .ok_or_else(|| no_time("--start", text, "'tomorrow 9am' or 'tomorrow 9:00 to 11:00'"))?;
    Ok((start.into(), end))
}

/// Reads `--end`.
/// # Errors
/// When it is no time after the start.
fn end(text: &str, start: &Moment, context: &Context<'_>) -> Result<Moment, Failure> {
    let natural = || here(context).end(text, start.at()).map(Moment::from);
    Moment::parse(text)
        .ok()
        .or_else(natural)
        .ok_or_else(|| no_time("--end", text, "18:00 or 'monday 9am'"))
}

fn here(context: &Context<'_>) -> Here {
    Here { now: context.now(), zone: TimeZone::system() }
}

fn no_time(flag: &str, text: &str, examples: &str) -> Failure {
    format!("{flag}: {text:?} is not a future time: write 2030-01-31T22:00:00Z, {examples}").into()
}

/// The end of a silence that lasts as long as a Prometheus duration says.
/// # Errors
/// When it is none, or nothing.
pub(super) fn end_after(start: &Moment, duration: &str) -> Result<Moment, Failure> {
    let duration = parse_duration(duration).map_err(Failure::why)?;
    if duration.is_zero() {
        return Err("silence duration must be greater than 0".into());
    }
    Ok(tocsin_core::time::add(start.at(), duration).into())
}

/// # Errors
/// When a silence would end before it starts.
fn check_order(terms: &Terms) -> Result<(), Failure> {
    if terms.ends_at.at() < terms.starts_at.at() {
        return Err("silence cannot start after it ends".into());
    }
    Ok(())
}

/// An id as a part of a path.
/// # Errors
/// When it would lead elsewhere.
pub(super) fn segment(id: &str) -> Result<&str, Failure> {
    if id.is_empty() || id.contains('/') || matches!(id, "." | "..") {
        return Err(Failure::Why(format!("not a silence ID: {id:?}")));
    }
    Ok(id)
}
