//! Start, length and end of the form. Of length and end, the one that was not changed is computed.

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use tocsin_core::silence::Silence;
use tocsin_core::time::{self, natural::Here};
use tocsin_service::clock::time_zone;
use tocsin_service::duration::format_duration;

use super::fields::SilenceForm;

/// Computes `length` from `ends` or the reverse. Fields have no seconds: a time that a field shows as in `current` is that of
/// `current`.
pub(super) fn follow(form: &mut SilenceForm, current: Option<&Silence>, now: Timestamp) {
    let here = zone(&form.zone);
    let written = Here { now, zone: here.clone() };
    if let Some((starts, ends)) = written.period(&form.length).filter(|_| form.by == "length") {
        // One that has begun is silenced from now on.
        form.starts = if now < starts { field(starts, &here) } else { String::new() };
        form.ends = field(ends, &here);

        // A field cannot name the second of two equal hours, so the length goes on deciding.
        if moment(&form.ends, &here).is_some_and(|read| time::since(ends, read).as_secs() >= 60) {
            form.start_at = Some(starts).filter(|starts| now < *starts);
            form.end_at = Some(ends);
            return;
        }
        form.by = "ends";
    }
    let read = |text: &str, known: Option<Timestamp>| match known {
        Some(known) if field(known, &here) == text => Some(known),
        _ => moment(text, &here),
    };
    form.start_at = read(&form.starts, current.map(|silence| silence.starts_at));
    if form.start_at.is_none() && !form.starts.is_empty() {
        form.mistakes.push(("starts", "Not a date and time".to_owned()));
    }
    let from = form.start_at.unwrap_or(now);
    if form.by == "ends" {
        form.end_at = read(&form.ends, current.map(|silence| silence.ends_at));
        match form.end_at {
            Some(ends) => form.length = format_duration(minutes(time::since(ends, from))),
            None => form.mistakes.push(("ends", "Not a date and time".to_owned())),
        }
        return;
    }
    form.end_at = written.end(&form.length, from);
    match form.end_at {
        Some(ends) => form.ends = field(ends, &here),
        None => {
            let say = "Try 90m, 2 hours, until 6pm, or tomorrow 9:00 to 11:00";
            form.mistakes.push(("length", say.to_owned()));
        }
    }
}

/// To the full minute.
fn minutes(length: Duration) -> Duration {
    Duration::from_secs((length.as_secs() + 30) / 60 * 60)
}

/// A time as a date field has it.
pub(super) fn field(at: Timestamp, zone: &TimeZone) -> String {
    zone.to_datetime(at).strftime("%Y-%m-%dT%H:%M").to_string()
}

fn moment(text: &str, zone: &TimeZone) -> Option<Timestamp> {
    if let Ok(at) = text.parse::<Timestamp>() {
        return Some(at);
    }
    let at: jiff::civil::DateTime = text.trim().parse().ok()?;
    zone.to_timestamp(at).ok()
}

pub(super) fn zone(name: &str) -> TimeZone {
    time_zone(name).unwrap_or(TimeZone::UTC)
}
