//! The functions of Alertmanager's templates that do not depend on alerts.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE;
use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use tocsin_go::duration::parse_go_duration;
use tocsin_go::float::format_float;
use tocsin_go::quote::{is_backquotable, quoted};

use crate::call::{CallResult, Function, Functions, Type};
use crate::number;
use crate::print::Printer;
use crate::time::{Time, parse_time};
use crate::value::{SafeKind, Value};
use crate::{json, regexp};

/// The functions for one rendering. `now` and `since` use the given time, `now` and `tz` the server's time zone. The caller adds
/// `routeLabels`.
#[must_use]
pub fn standard(now: Timestamp, local: &TimeZone) -> Functions {
    let mut functions = Functions::new();
    texts(&mut functions);
    codes(&mut functions);
    lists(&mut functions);
    times(&mut functions, now, local);
    functions
}

fn texts(functions: &mut Functions) {
    use Type::{Any, Text};
    let mut add = |name, function| functions.insert(name, function);
    add("toUpper", Function::new(&[Text], |a| Ok(each_char(text(a, 0), upper).into())));
    add("toLower", Function::new(&[Text], |a| Ok(each_char(text(a, 0), lower).into())));
    add("title", Function::new(&[Text], |a| Ok(title(text(a, 0)).into())));
    add("trimSpace", Function::new(&[Text], |a| Ok(text(a, 0).trim().into())));
    add("join", Function::bounded(&[Text, Any], join));
    add(
        "match",
        Function::new(&[Text, Text], |a| {
            let search = regexp::compile(text(a, 0)).map_err(|error| error.to_string())?;
            Ok(Value::Bool(search.is_match(text(a, 1))))
        }),
    );
    add("reReplaceAll", Function::bounded(&[Text, Text, Text], replace_all));
}

fn codes(functions: &mut Functions) {
    use Type::{Any, Text};
    let mut add = |name, function| functions.insert(name, function);
    let safe = |kind| move |a: &[Value]| Ok(Value::Safe(kind, text(a, 0).into()));
    add("safeHtml", Function::new(&[Text], safe(SafeKind::Html)));
    add("safeUrl", Function::new(&[Text], safe(SafeKind::Url)));
    add("urlUnescape", Function::new(&[Text], |a| url_unescape(text(a, 0))));
    add("base64encode", Function::new(&[Text], |a| Ok(URL_SAFE.encode(text(a, 0)).into())));
    add("base64decode", Function::new(&[Text], |a| base64_decode(text(a, 0))));
    add("toJson", Function::bounded(&[Any], |a, room| json::write(&a[0], room).map(Value::from)));
}

fn lists(functions: &mut Functions) {
    use Type::{Any, List, Text};
    let mut add = |name, function| functions.insert(name, function);
    add(
        "stringSlice",
        Function::variadic(&[], Text, |a| Ok(Value::texts(a.iter().filter_map(Value::as_text)))),
    );
    add("list", Function::variadic(&[], Any, |a| Value::list(a.to_vec())));
    add(
        "append",
        Function::variadic(&[List], Any, |a| {
            let mut items = a[0].items().unwrap_or_default();
            items.extend_from_slice(&a[1..]);
            Value::list(items)
        }),
    );
    add("dict", Function::variadic(&[], Any, dict));
}

fn times(functions: &mut Functions, now: Timestamp, local: &TimeZone) {
    use Type::{Any, Text, Time as Moment};
    let mut add = |name, function| functions.insert(name, function);
    add("date", Function::new(&[Text, Moment], |a| Ok(moment(&a[1]).format(text(a, 0)).into())));
    let zone = local.clone();
    add("tz", Function::new(&[Text, Moment], move |a| in_zone(text(a, 0), &moment(&a[1]), &zone)));
    let present = Time::new(now, local.clone());
    let since = present.clone();
    add("now", Function::new(&[], move |_| Ok(Value::Time(present.clone()))));
    add(
        "since",
        Function::new(&[Moment], move |a| Ok(Value::Duration(since.since(&moment(&a[0]))))),
    );
    add(
        "toDate",
        Function::new(&[Text, Text], |a| {
            let read = parse_time(text(a, 0), text(a, 1));
            Ok(Value::Time(read.unwrap_or_else(|_| Time::zero())))
        }),
    );
    add(
        "mustToDate",
        Function::new(&[Text, Text], |a| parse_time(text(a, 0), text(a, 1)).map(Value::Time)),
    );
    add("addDuration", Function::new(&[Any, Any], add_duration));
    add("humanizeDuration", Function::new(&[Any], |a| humanize_duration(&a[0])));
}

/// The time in an argument; the signature allows nothing else.
fn moment(value: &Value) -> Time {
    match value {
        Value::Time(time) => time.clone(),
        _ => Time::zero(),
    }
}

/// The text in an argument; the signature allows nothing else.
fn text(args: &[Value], index: usize) -> &str {
    args.get(index).and_then(Value::as_text).unwrap_or_default()
}

/// One character to one character, as Go maps letters; where Unicode needs several, it stays.
fn each_char(text: &str, map: impl Fn(char) -> char) -> String {
    text.chars().map(map).collect()
}

fn upper(c: char) -> char {
    match c {
        // Simple mappings that the full ones differ from.
        'ı' => 'I',
        _ => only(c.to_uppercase(), c),
    }
}

fn lower(c: char) -> char {
    match c {
        'İ' => 'i',
        _ => only(c.to_lowercase(), c),
    }
}

fn only(mut mapped: impl Iterator<Item = char>, otherwise: char) -> char {
    match (mapped.next(), mapped.next()) {
        (Some(c), None) => c,
        _ => otherwise,
    }
}

/// Every word with a capital and the rest small. Source: `golang.org/x/text/cases`, whose words begin after what cannot stand in one, and go
/// on over digits, underscores and single marks.
fn title(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let (mut in_word, mut after_mark) = (false, false);
    for (at, c) in text.char_indices() {
        if !is_cased(c) {
            out.push(c);
            let is_mark = is_word_mark(c);
            in_word &= if is_mark { !after_mark } else { goes_on(c) };
            after_mark = is_mark || (after_mark && is_combining(c));
            continue;
        }
        match (in_word, c) {
            (false, _) => out.push_str(&title_char(c)),
            (true, 'Σ') => {
                let rest = text[at + c.len_utf8()..].chars();
                let next = rest.into_iter().find(|c| !is_word_mark(*c) && !is_combining(*c));
                out.push(if next.is_some_and(is_cased) { 'σ' } else { 'ς' });
            }
            (true, _) => out.extend(c.to_lowercase()),
        }
        (in_word, after_mark) = (true, false);
    }
    out
}

fn is_cased(c: char) -> bool {
    c.is_lowercase() || c.is_uppercase() || matches!(c, 'ǅ' | 'ǈ' | 'ǋ' | 'ǲ')
}

/// What may stand once between two letters of a word.
fn is_word_mark(c: char) -> bool {
    matches!(c, '\'' | '.' | ':' | '·' | '‘' | '’' | '․' | '‧' | '：' | '．' | '＇')
}

/// Whether a word may go on after a character without case.
fn goes_on(c: char) -> bool {
    // Scripts without blanks between their words.
    let stands_alone = matches!(
        c,
        '\u{e00}'..='\u{eff}'
            | '\u{1000}'..='\u{109f}'
            | '\u{1780}'..='\u{17ff}'
            | '\u{2e80}'..='\u{a4cf}'
            | '\u{f900}'..='\u{faff}'
            | '\u{ff66}'..='\u{ff9f}'
            | '\u{20000}'..
    );
    let is_digit = matches!(c, '0'..='9' | '٠'..='٩' | '۰'..='۹' | '०'..='९');
    c == '_' || is_digit || is_combining(c) || (c.is_alphabetic() && !stands_alone)
}

fn is_combining(c: char) -> bool {
    matches!(
        c,
        '\u{ad}' | '\u{300}'..='\u{36f}' | '\u{483}'..='\u{489}' | '\u{200d}' | '\u{fe00}'..='\u{fe0f}'
    )
}

fn title_char(c: char) -> String {
    match c {
        'ß' => "Ss".to_owned(),
        'ŉ' => "ʼN".to_owned(),
        'Ǆ' | 'ǆ' | 'ǅ' => "ǅ".to_owned(),
        'Ǉ' | 'ǉ' | 'ǈ' => "ǈ".to_owned(),
        'Ǌ' | 'ǌ' | 'ǋ' => "ǋ".to_owned(),
        'Ǳ' | 'ǳ' | 'ǲ' => "ǲ".to_owned(),
        _ => {
            let mut upper = c.to_uppercase();
            let first: String = upper.next().into_iter().collect();
            first + &upper.flat_map(char::to_lowercase).collect::<String>()
        }
    }
}

/// Joins a list of any type, whose elements are written as Go prints them. Nothing gives an empty text.
fn join(args: &[Value], room: usize) -> CallResult {
    let items = match &args[1] {
        Value::Nil => Vec::new(),
        list => {
            let unsuitable = || format!("can't join {}", list.type_name());
            list.items().ok_or_else(unsuitable)?
        }
    };
    let mut printer = Printer::new(room);
    for (index, item) in items.iter().enumerate() {
        if index > 0 {
            printer.push(text(args, 0));
        }
        printer.value(item, 'v', 0);
    }
    printer.finish().map(Value::from)
}

/// A time moved by a duration such as `-30m`, in milliseconds since 1970. The two arguments come in any order, because a time may be piped.
fn add_duration(args: &[Value]) -> CallResult {
    let ([Value::Time(time), duration] | [duration, Value::Time(time)]) = args else {
        return Err("a time and a duration are needed".to_owned());
    };
    let text = duration.as_text().ok_or_else(|| {
        format!("the duration must be a text such as -30m, not {}", duration.type_name())
    })?;
    let by = parse_go_duration(text).map_err(|error| error.to_string())?;
    let millis = (time.nanoseconds() + by.as_nanos()).div_euclid(1_000_000);
    i64::try_from(millis).map(Value::Int64).map_err(|error| error.to_string())
}

fn replace_all(args: &[Value], room: usize) -> CallResult {
    let (pattern, replacement, subject) = (text(args, 0), text(args, 1), text(args, 2));
    let search = regexp::compile(pattern)
        .map_err(|error| format!("regexp: Compile({}): {error}", named(pattern)))?;
    let replaced = search.replace_all(subject, replacement, room);
    replaced.map(Value::from).ok_or_else(|| "result is too large".to_owned())
}

/// As Go's package `regexp` names an expression.
fn named(text: &str) -> String {
    if is_backquotable(text) { format!("`{text}`") } else { quoted(text) }
}

fn url_unescape(text: &str) -> CallResult {
    let mut out = Vec::with_capacity(text.len());
    let bytes = text.as_bytes();
    let mut at = 0;
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'%' => {
                let hex = text.get(at + 1..at + 3);
                let code = hex
                    .filter(|hex| hex.bytes().all(|b| b.is_ascii_hexdigit()))
                    .and_then(|hex| u8::from_str_radix(hex, 16).ok());
                let Some(code) = code else {
                    let bad = String::from_utf8_lossy(&bytes[at..bytes.len().min(at + 3)]);
                    let quoted = quoted(&bad);
                    return Err(format!("invalid URL escape {quoted}"));
                };
                out.push(code);
                at += 2;
            }
            b'+' => out.push(b' '),
            _ => out.push(*byte),
        }
        at += 1;
    }
    Ok(String::from_utf8_lossy(&out).into_owned().into())
}

/// As Go's decoder: line ends and left-over bits are ignored, errors name the byte.
fn base64_decode(text: &str) -> CallResult {
    let bad = |at: usize| Err(format!("illegal base64 data at input byte {at}"));
    let mut out = Vec::with_capacity(text.len() / 4 * 3);
    let mut bytes =
        text.bytes().enumerate().filter(|(_, byte)| !matches!(byte, b'\r' | b'\n')).peekable();
    let (mut bits, mut count) = (0_u32, 0_usize);
    while let Some((at, byte)) = bytes.next() {
        let value = match byte {
            b'A'..=b'Z' => byte - b'A',
            b'a'..=b'z' => byte - b'a' + 26,
            b'0'..=b'9' => byte - b'0' + 52,
            b'-' => 62,
            b'_' => 63,
            b'=' if count >= 2 => {
                if count == 2 && !matches!(bytes.next(), Some((_, b'='))) {
                    return bad(text.len());
                }
                if let Some((at, _)) = bytes.next() {
                    return bad(at);
                }
                break;
            }
            _ => return bad(at),
        };
        bits = bits << 6 | u32::from(value);
        count += 1;
        if count == 4 {
            out.extend_from_slice(&bits.to_be_bytes()[1..]);
            (bits, count) = (0, 0);
        } else if bytes.peek().is_none() {
            return bad(text.len() - count);
        }
    }
    match count {
        2 => out.extend_from_slice(&(bits << 12).to_be_bytes()[1..2]),
        3 => out.extend_from_slice(&(bits << 6).to_be_bytes()[1..3]),
        _ => {}
    }
    Ok(String::from_utf8_lossy(&out).into_owned().into())
}

fn dict(args: &[Value]) -> CallResult {
    let (pairs, []) = args.as_chunks() else {
        return Err("dict requires an even number of arguments".to_owned());
    };

    let mut entries = BTreeMap::new();
    for [key, value] in pairs {
        let Value::Text(key) = key else {
            return Err("dict keys must be strings".to_owned());
        };
        entries.insert(Arc::clone(key), value.clone());
    }
    Value::map(entries)
}

pub(crate) fn in_zone(name: &str, time: &Time, local: &TimeZone) -> CallResult {
    let zone = match name {
        "" | "UTC" => TimeZone::UTC,
        "Local" => local.clone(),
        _ if name.contains("..") || name.starts_with('/') || name.contains('\\') => {
            return Err("time: invalid location name".to_owned());
        }
        // Go reads a file of that name, so the case of its letters counts.
        _ => TimeZone::get(name)
            // Distributions leave old names out.
            .or_else(|_| TimeZoneDatabase::bundled().get(name))
            .ok()
            .filter(|zone| zone.iana_name().is_none_or(|found| found == name))
            .ok_or_else(|| format!("unknown time zone {name}"))?,
    };
    Ok(Value::Time(time.in_zone(zone)))
}

/// Seconds in readable form: `1d 2h 3m 4s`, `1.234s`, `100ms`.
fn humanize_duration(value: &Value) -> CallResult {
    #[expect(clippy::cast_precision_loss, reason = "as in Go")]
    let seconds = match value {
        Value::Float(seconds) => *seconds,
        Value::Duration(nanos) => nanos.0 as f64 / 1e9,
        Value::Text(text) => number::parse_float(text).ok_or_else(|| parse_error(text))?,
        _ => match value.plain_int() {
            Some(seconds) => seconds as f64,
            None => return Err(format!("can't convert {} to float", value.type_name())),
        },
    };
    Ok(humanize(seconds).into())
}

fn parse_error(text: &str) -> String {
    let quoted = quoted(text);
    let lower = text.trim_start_matches(['+', '-']);
    let reason = match lower.parse::<f64>() {
        Ok(number) if number.is_infinite() => "value out of range",
        _ => "invalid syntax",
    };
    format!("strconv.ParseFloat: parsing {quoted}: {reason}")
}

fn humanize(seconds: f64) -> String {
    const PREFIXES: [&str; 8] = ["m", "u", "n", "p", "f", "a", "z", "y"];
    let short = |value: f64| format_float(value, 'g', Some(4));
    if !seconds.is_finite() {
        return short(seconds);
    }
    if seconds == 0.0 {
        return "0s".to_owned();
    }
    if seconds.abs() < 1.0 {
        let mut value = seconds;
        let mut prefix = "";
        for next in PREFIXES {
            if value.abs() >= 1.0 {
                break;
            }
            prefix = next;
            value *= 1000.0;
        }
        return format!("{}{prefix}s", short(value));
    }
    let sign = if seconds < 0.0 { "-" } else { "" };
    let size = seconds.abs();
    if size < 60.0 {
        return format!("{}s", short(seconds));
    }
    #[expect(clippy::cast_possible_truncation, reason = "cut to what a duration could be")]
    let whole = size as i64;
    let (days, hours) = (whole / 86_400, whole / 3600 % 24);
    let (minutes, seconds) = (whole / 60 % 60, whole % 60);
    match (days, hours) {
        (0, 0) => format!("{sign}{minutes}m {seconds}s"),
        (0, _) => format!("{sign}{hours}h {minutes}m {seconds}s"),
        _ => format!("{sign}{days}d {hours}h {minutes}m {seconds}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::{humanize, title};

    #[track_caller]
    fn check(text: &str, expected: &str) {
        assert_eq!(title(text), expected);
    }

    #[test]
    fn titles_are_those_of_the_go_library() {
        check(
            "hello wORLD foo-bar o'neil x_y 1st ß élan a.b ǆ",
            "Hello World Foo-Bar O'neil X_y 1St Ss Élan A.b ǅ",
        );
        check("node1:down foo._bar 中文abc 1:a", "Node1:down Foo._bar 中文Abc 1:A");
        check("ΑΣ:mc ΑΣ a..b a;b", "Ασ:mc Ας A..B A;B");
    }

    #[track_caller]
    fn reads(seconds: f64, expected: &str) {
        assert_eq!(humanize(seconds), expected);
    }

    #[test]
    fn durations_are_readable() {
        reads(0.0, "0s");
        reads(1.0, "1s");
        reads(1.2345, "1.234s");
        reads(12.345_678, "12.35s");
        reads(60.5, "1m 0s");
        reads(899.99, "14m 59s");
        reads(3600.0, "1h 0m 0s");
        reads(86_400.0, "1d 0h 0m 0s");
        reads(-183_845.0, "-2d 3h 4m 5s");
        reads(0.1, "100ms");
        reads(0.0001, "100us");
        reads(0.123_456, "123.5ms");
        reads(f64::NAN, "NaN");
        reads(f64::NEG_INFINITY, "-Inf");
    }
}
