//! Lengths, moments and periods as people write them: `1.5 hours`, `9am`, `until monday`, `tomorrow 9:00 to 11:00`. The pages
//! and amtool read them here.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::{Date, Time, Weekday};
use jiff::tz::TimeZone;

use super::{add, sub};

/// The hour of a day that is named without a time.
const MORNING: i8 = 9;
/// Ten years: more is a typing error.
const SPAN_MAX: Duration = Duration::from_hours(3653 * 24);

/// When and where a text was written.
#[derive(Debug, Clone)]
pub struct Here {
    /// What `today` and `tomorrow` count from.
    pub now: Timestamp,
    /// The zone of days and times.
    pub zone: TimeZone,
}

impl Here {
    /// The next such moment: `9am`, `18:00`, `tomorrow 9:00`, `monday`, `2027-01-31 22:00`.
    #[must_use]
    pub fn moment(&self, text: &str) -> Option<Timestamp> {
        let text = plain(text);
        self.first(&DayTime::read(text.strip_prefix("from ").unwrap_or(&text))?, self.now)
    }

    /// The end of what begins at `start`: a length, or the first such moment after the start.
    #[must_use]
    pub fn end(&self, text: &str, start: Timestamp) -> Option<Timestamp> {
        let text = plain(text);
        if let Some(length) = text.strip_prefix("for ") {
            return Some(add(start, span(length)?));
        }
        // `0:30` may mean half an hour.
        let text = Some(&*text).filter(|text| !text.starts_with("0:"))?;
        let text = text.strip_prefix("until ").unwrap_or(text);
        match span(text) {
            Some(span) => Some(add(start, span)),
            None => self.first(&DayTime::read(text)?, start.max(self.now)),
        }
    }

    /// Start and end: `tomorrow 9:00 to 11:00`, `friday 22:00 for 4h`, `9-11`. One that has begun today and still lasts is today's.
    #[must_use]
    pub fn period(&self, text: &str) -> Option<(Timestamp, Timestamp)> {
        let text = plain(text).replace('–', "-");
        let text = text.strip_prefix("from ").unwrap_or(&text);
        let words = [" to ", " until ", " for ", "-"].into_iter();
        let mut places = words.flat_map(|word| text.match_indices(word));
        places.find_map(|(at, word)| {
            let to = text[at + word.len()..].trim();
            // `2-3 hours` does not begin at two o'clock.
            let to = Some(to).filter(|to| span(to).is_some() == (word == " for "))?;
            self.between(text[..at].trim(), to)
        })
    }

    fn between(&self, from: &str, to: &str) -> Option<(Timestamp, Timestamp)> {
        let (from, to) = with_minutes(from, to)?;
        let from = DayTime::read(&from)?;
        let until = |start| match span(&to) {
            Some(span) => Some((start, add(start, span))),
            None => Some((start, self.first(&DayTime::read(&to)?, start)?)),
        };
        let midnight = self.zone.to_timestamp(self.today().to_datetime(Time::midnight())).ok()?;
        let afters = [sub(midnight, Duration::from_secs(1)), self.now].into_iter();
        afters.filter_map(|after| until(self.first(&from, after)?)).find(|(_, end)| self.now < *end)
    }

    fn today(&self) -> Date {
        self.zone.to_datetime(self.now).date()
    }

    /// The first such time after `after`.
    fn first(&self, wanted: &DayTime<'_>, after: Timestamp) -> Option<Timestamp> {
        let from = self.zone.to_datetime(after).date();
        let days = match wanted.day {
            "" => [from, from.tomorrow().ok()?],
            "today" => [self.today(); 2],
            "tomorrow" => [self.today().tomorrow().ok()?; 2],
            date if date.contains('-') => [date.parse().ok()?; 2],
            name => {
                let first = from.yesterday().ok()?.nth_weekday(1, weekday(name)?).ok()?;
                [first, first.nth_weekday(1, first.weekday()).ok()?]
            }
        };
        let at = |day: Date| self.zone.to_timestamp(day.to_datetime(wanted.time)).ok();
        days.into_iter().filter_map(at).find(|at| after < *at)
    }
}

/// A time of a day; the day may be empty.
struct DayTime<'a> {
    day: &'a str,
    time: Time,
}

impl<'a> DayTime<'a> {
    /// A number alone is no time: it may be a length without its unit.
    fn read(text: &'a str) -> Option<Self> {
        let (day, time) = match text.split_once(' ') {
            Some((day, time)) => (day, clock(time.trim_start_matches("at "))?),
            None if text.contains(':') || text.ends_with("am") || text.ends_with("pm") => {
                ("", clock(text)?)
            }
            // A date with more behind it would be read by its beginning alone.
            None if text.is_empty() || "2027-01-31".len() < text.len() => return None,
            None => (text, Time::constant(MORNING, 0, 0, 0)),
        };
        Some(Self { day, time })
    }
}

/// In lower case, with single spaces, and none before `am` and `pm`.
fn plain(text: &str) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    words.join(" ").to_lowercase().replace(" am", "am").replace(" pm", "pm")
}

/// Completes the hours of `9-11` and `9-11am`; `None` where two periods can be meant, as in `9-5`.
fn with_minutes(from: &str, to: &str) -> Option<(String, String)> {
    let whole = |text: &str| {
        if text.parse::<u8>().is_ok() { format!("{text}:00") } else { text.to_owned() }
    };
    let (from, to) = (whole(from), whole(to));
    let to = if to == "24:00" { "00:00".to_owned() } else { to };
    let (first, last) = (from.rsplit(' ').next().unwrap_or_default(), clock(&to));
    let may_be_pm =
        !to.ends_with('m') && !to.starts_with('0') && last.is_some_and(|end| end.hour() <= 12);
    if first.ends_with('m') {
        let is_clear = !may_be_pm || clock(first) < last;
        return is_clear.then_some((from, to));
    }
    let hours =
        clock(first).filter(|start| start.hour() <= 12 && !first.starts_with('0')).zip(last);
    let Some((start, end)) = hours else { return Some((from, to)) };
    let half_day = |time: Time| (time.hour() % 12, time.minute());
    match ["am", "pm"].into_iter().find(|half| to.ends_with(half)) {
        Some(half) => (half_day(start) < half_day(end)).then(|| (from + half, to)),
        None => (start < end).then_some((from, to)),
    }
}

/// Numbers with units, in any order; a unit may be repeated.
#[must_use]
pub fn span(text: &str) -> Option<Duration> {
    let mut rest = text.trim();
    if rest.is_empty() {
        return None;
    }
    let mut seconds = 0.0;
    while !rest.is_empty() {
        let digits =
            rest.find(|rune: char| !rune.is_ascii_digit() && rune != '.').unwrap_or(rest.len());
        let number: f64 = rest[..digits].parse().ok()?;
        rest = rest[digits..].trim_start();
        let letters = rest.find(|rune: char| !rune.is_ascii_alphabetic()).unwrap_or(rest.len());
        seconds += number * unit(&rest[..letters])?;
        rest = rest[letters..].trim_start_matches([' ', ',']);
    }
    let span = Duration::try_from_secs_f64(seconds).ok()?;
    (span <= SPAN_MAX).then_some(span)
}

fn unit(word: &str) -> Option<f64> {
    Some(match word {
        "s" | "sec" | "secs" | "second" | "seconds" => 1.0,
        "m" | "min" | "mins" | "minute" | "minutes" => 60.0,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3600.0,
        "d" | "day" | "days" => 86_400.0,
        "w" | "wk" | "week" | "weeks" => 604_800.0,
        _ => return None,
    })
}

fn weekday(name: &str) -> Option<Weekday> {
    use Weekday::{Friday, Monday, Saturday, Sunday, Thursday, Tuesday, Wednesday};
    let all = [Monday, Tuesday, Wednesday, Thursday, Friday, Saturday, Sunday];
    let names = ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
    let found = names.iter().position(|full| name.len() >= 3 && full.starts_with(name))?;
    all.get(found).copied()
}

/// `9`, `09:30`, `9am`, `9:30pm`.
fn clock(text: &str) -> Option<Time> {
    let half = |word, hours| Some((text.strip_suffix(word)?, Some(hours)));
    let (text, half) = half("am", 0).or_else(|| half("pm", 12)).unwrap_or((text, None));
    let (hour, minute) = text.split_once(':').unwrap_or((text, "0"));
    let hour = match (hour.parse::<i8>().ok()?, half) {
        (hour @ 1..=12, Some(half)) => hour % 12 + half,
        (_, Some(_)) => return None,
        (hour, None) => hour,
    };
    Time::new(hour, minute.parse().ok()?, 0, 0).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A Tuesday.
    const NOW: &str = "2026-11-24T14:00:00Z";

    fn here(zone: &str) -> Here {
        Here { now: NOW.parse().unwrap(), zone: TimeZone::posix(zone).unwrap() }
    }

    #[track_caller]
    fn check(text: &str, zone: &str, expected: Option<&str>) {
        let here = here(zone);
        assert_eq!(here.end(text, here.now), expected.map(|at| at.parse().unwrap()), "{text}");
    }

    #[test]
    fn spans_begin_at_the_start() {
        for (text, expected) in [
            ("2h", "2026-11-24T16:00:00Z"),
            ("1h 30m", "2026-11-24T15:30:00Z"),
            ("1.5 hours", "2026-11-24T15:30:00Z"),
            ("for 2 days, 1 hour", "2026-11-26T15:00:00Z"),
            ("1w", "2026-12-01T14:00:00Z"),
        ] {
            check(text, "UTC0", Some(expected));
        }
    }

    #[test]
    fn days_are_those_of_the_readers_zone() {
        check("tomorrow", "UTC0", Some("2026-11-25T09:00:00Z"));
        check("until tomorrow 9:00", "CET-1", Some("2026-11-25T08:00:00Z"));
        check("18:00", "UTC0", Some("2026-11-24T18:00:00Z"));
        check("until 12:00", "UTC0", Some("2026-11-25T12:00:00Z"));
        check("monday", "UTC0", Some("2026-11-30T09:00:00Z"));
        check("tue 14", "UTC0", Some("2026-12-01T14:00:00Z"));
        check("tue 14:01", "UTC0", Some("2026-11-24T14:01:00Z"));
    }

    #[test]
    fn moments_may_have_am_pm_and_a_date() {
        for (text, expected) in [
            ("9am", Some("2026-11-25T08:00:00Z")),
            ("9:30 PM", Some("2026-11-24T20:30:00Z")),
            ("tomorrow at 12am", Some("2026-11-24T23:00:00Z")),
            ("fri 12pm", Some("2026-11-27T11:00:00Z")),
            ("2027-01-31 22:00", Some("2027-01-31T21:00:00Z")),
            ("2027-01-31T22", None),
            ("2020-01-31 22:00", None),
            ("13pm", None),
            ("9", None),
            ("2h", None),
        ] {
            assert_eq!(
                here("CET-1").moment(text),
                expected.map(|at| at.parse().unwrap()),
                "{text}"
            );
        }
    }

    #[test]
    fn periods_have_a_start_and_an_end() {
        for (text, expected) in [
            ("tomorrow 9:00 to 11:00", "25 09:00 to 25 11:00"),
            ("from tomorrow 9:00 until tomorrow 11:00", "25 09:00 to 25 11:00"),
            ("tomorrow 9am for 2h", "25 09:00 to 25 11:00"),
            ("9-11", "25 09:00 to 25 11:00"),
            ("9 – 11pm", "24 21:00 to 24 23:00"),
            ("9am-5pm", "24 09:00 to 24 17:00"),
            ("13:00 to 15:00", "24 13:00 to 24 15:00"),
            ("tomorrow 9am-11", "25 09:00 to 25 11:00"),
            ("22:00-24:00", "24 22:00 to 25 00:00"),
            ("22-6", "24 22:00 to 25 06:00"),
            ("09:00 to 05:00", "24 09:00 to 25 05:00"),
            ("friday 18:00 to monday 8:00", "27 18:00 to 30 08:00"),
            ("tuesday 9:00 to 11:00", "01 09:00 to 01 11:00"),
            ("2026-11-28 9:00-11:00", "28 09:00 to 28 11:00"),
            // 17:00 or 5:00?
            ("9-5", ""),
            ("9-5pm", ""),
            ("9am-5", ""),
            ("tomorrow 2pm to 4", ""),
            ("2-3 hours", ""),
            ("today 9:00 to 11:00", ""),
            ("for 2h", ""),
            ("13:00 for 2", ""),
            ("2026-11-28", ""),
            ("-", ""),
        ] {
            let shown = |(start, end): (Timestamp, Timestamp)| {
                format!("{} to {}", start.strftime("%d %H:%M"), end.strftime("%d %H:%M"))
            };
            assert_eq!(here("UTC0").period(text).map_or_default(shown), expected, "{text}");
        }
    }

    #[test]
    fn other_words_are_not_understood() {
        for text in [
            "",
            "soon",
            "2",
            "h",
            "2x",
            "today 9:00",
            "25:00",
            "-1h",
            "for 1:30",
            "0:30",
            "1e9h",
            "99999w",
            "é",
        ] {
            check(text, "UTC0", None);
        }
    }
}
