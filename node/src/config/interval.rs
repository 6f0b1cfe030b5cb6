//! `time_intervals` and `mute_time_intervals`: named times of day, days and months.

use std::cell::RefCell;
use std::collections::HashSet;
use std::fmt;

use jiff::tz::TimeZone;
use tocsin_core::interval::{
    BadInterval, DayRange, MonthRange, NamedInterval, TimeInterval, TimeRange, WeekdayRange,
    YearRange, zone,
};
use tocsin_service::clock::{local_zone, time_zone};
use tocsin_service::yaml::{Field, Value};

use crate::config_reader::Block;

/// Keys that limit an interval.
pub(super) const PARTS: [&str; 5] = ["times", "weekdays", "days_of_month", "months", "years"];

/// Reads a named interval; `names` are those of the intervals before it.
pub(crate) fn read(block: &mut Block<'_>, names: &RefCell<HashSet<String>>) -> NamedInterval {
    let name = block.text_always("name", "");
    if name.is_empty() {
        block.mistake_at("name", "missing name in time interval");
    } else if !names.borrow_mut().insert(name.clone()) {
        block.mistake_at("name", format!("time interval {name:?} is not unique"));
    }
    let (mut intervals, mut shown) = (Vec::new(), Vec::new());
    let fields = block.section().list("time_intervals");
    for field in &fields {
        let mut inner = Block::new(field.section_or_empty(), block.rules);
        let times = interval(&mut inner);
        if field.is_null() {
            let message = "the entry is empty, so the interval matches at all times";
            field.warn_with_hint(message, "write {} if that is intended");
        } else if times.is_unlimited() {
            inner.warn_if_blank(&PARTS, "the interval matches at all times");
        }
        intervals.push(times);
        shown.push(inner.finish());
    }

    advise_of_split_periods(block, &fields, &intervals);
    if intervals.is_empty() {
        let effect =
            "the interval never matches, so routes that are active only during it notify nobody";
        block.warn_if_blank(&["time_intervals"], effect);
    }
    block.show("time_intervals", Value::List(shown));
    NamedInterval { name: name.into(), intervals }
}

/// A dash too many makes two periods of one, and either of them is then enough to match.
fn advise_of_split_periods(block: &Block<'_>, fields: &[Field<'_>], periods: &[TimeInterval]) {
    const HINT: &str = "remove the dash between the two entries if they are one period";

    for (index, (field, period)) in fields.iter().zip(periods).enumerate() {
        let mut neighbours = periods.iter().take(index + 2).skip(index.saturating_sub(1));

        if period.is_unlimited() && period.location.is_some() && periods.len() > 1 {
            let message = "this entry has only a location, so the interval matches at all times";
            block.rules.advise(field, message, HINT);
        } else if has_only_working_days(period) && neighbours.any(has_only_times) {
            let message = "these weekdays match all day, and the adjacent times match on every day";
            block.rules.advise(field, message, HINT);
        }
    }
}

/// A weekend beside the evenings is common and correct, even a long one.
fn has_only_working_days(period: &TimeInterval) -> bool {
    let has = |day: &u8| period.weekdays.iter().flatten().any(|range| range.contains(*day));

    (0..7).filter(has).count() >= 5
        && TimeInterval { weekdays: None, ..period.clone() }.is_unlimited()
}

fn has_only_times(period: &TimeInterval) -> bool {
    period.times.is_some() && TimeInterval { times: None, ..period.clone() }.is_unlimited()
}

pub(super) fn interval(block: &mut Block<'_>) -> TimeInterval {
    TimeInterval {
        times: times(block),
        weekdays: ranges(block, "weekdays", WeekdayRange::parse, |_| None),
        days_of_month: ranges(block, "days_of_month", DayRange::parse, |_| None),
        months: ranges(block, "months", MonthRange::parse, month_warning),
        years: ranges(block, "years", YearRange::parse, |_| None),
        location: location(block),
    }
}

fn times(block: &mut Block<'_>) -> Option<Vec<TimeRange>> {
    let field = block.given("times")?;
    let (mut times, mut shown) = (Vec::new(), Vec::new());
    for item in field.list() {
        let section = item.section_or_empty();
        let (start, end) = (section.text_or("start_time", ""), section.text_or("end_time", ""));
        match TimeRange::parse(&start, &end) {
            Ok(range) => {
                let entry = |key: &str, text: String| (key.to_owned(), text.into());
                shown.push(Value::Map(vec![
                    entry("start_time", range.start_text()),
                    entry("end_time", range.end_text()),
                ]));
                times.push(range);
            }
            Err(error) => {
                let place = match &error {
                    BadInterval::Time(text) if *text == end && start != end => {
                        section.given("end_time")
                    }
                    BadInterval::TimeMissing => None,
                    _ => section.given("start_time"),
                };
                note(place.as_ref().unwrap_or(&item), &error);
            }
        }
    }
    block.show("times", Value::List(shown));
    Some(times)
}

fn note(field: &Field<'_>, error: &BadInterval) {
    match error {
        BadInterval::Time(_) => {
            field.mistake_with_hint(error.to_string(), "write it as HH:MM, such as 09:00 or 24:00");
        }
        BadInterval::TimesReversed => {
            let hint =
                "a range cannot cross midnight; write two ranges, one to 24:00 and one from 00:00";
            field.mistake_with_hint(error.to_string(), hint);
        }
        BadInterval::Month(_) => {
            let hint = "write the English name in full or the number, such as december or 12";
            field.mistake_with_hint(error.to_string(), hint);
        }
        BadInterval::Weekday(_) => {
            let hint = "write the English name in full, such as monday or monday:friday";
            field.mistake_with_hint(error.to_string(), hint);
        }
        _ => field.mistake(error.to_string()),
    }
}

/// Versions before 0.35 load months that do not exist, so they are no mistake.
fn month_warning(months: &MonthRange) -> Option<&'static str> {
    let message = "months are numbered 1 to 12, and Alertmanager refuses others since 0.35";
    (!months.is_in_year()).then_some(message)
}

/// Reads a list of ranges; `warning` says what is odd about a valid one.
fn ranges<T: fmt::Display>(
    block: &mut Block<'_>,
    key: &'static str,
    parse: impl Fn(&str) -> Result<T, BadInterval>,
    warning: impl Fn(&T) -> Option<&'static str>,
) -> Option<Vec<T>> {
    let field = block.given(key)?;
    let mut ranges = Vec::new();
    for item in field.list() {
        let Some(text) = item.text() else { continue };
        match parse(&text) {
            Ok(range) => {
                warning(&range).into_iter().for_each(|message| item.warn(message));
                ranges.push(range);
            }
            Err(error) => note(&item, &error),
        }
    }
    let shown = ranges.iter().map(|range| range.to_string().into()).collect();
    block.show(key, Value::Flow(shown));
    Some(ranges)
}

fn location(block: &mut Block<'_>) -> Option<TimeZone> {
    let field = block.given("location")?;
    let name = field.text()?;
    let find = |name: &str| match name {
        "Local" => Some(local_zone()),
        name => time_zone(name),
    };
    match zone(&name, find) {
        Ok(zone) => {
            // As upstream, which shows an empty name as UTC.
            block.show("location", if name.is_empty() { "UTC" } else { name.as_str() });
            Some(zone)
        }
        Err(error) => {
            let hint = "use an IANA time zone name such as Europe/Berlin; names are case-sensitive";
            field.mistake_with_hint(error.to_string(), hint);
            None
        }
    }
}
