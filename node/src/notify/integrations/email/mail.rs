//! Writes the headers and MIME parts of a mail. It knows neither SMTP nor alerts.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use jiff::civil::Weekday;
use jiff::{Timestamp, ZonedDateTime};
use lettre::message::header::{ContentTransferEncoding, ContentType};
use lettre::message::{MultiPart, SinglePart};
use tocsin_service::host;

use super::address::{Mailbox, mailboxes};
use crate::message::cut::one_line;
use crate::notify::support::call::hex;

/// Encoded bytes of a word of RFC 2047, which has at most 75 with its delimiters.
const WORD_MAX_BYTES: usize = 75 - "=?utf-8?q??=".len();
/// Longest line of RFC 5322.
const LINE_MAX_BYTES: usize = 998;
/// Where a header is folded, if it has to be.
const FOLD_AT_BYTES: usize = 76;
/// Headers whose values are lists of addresses.
pub(super) const ADDRESS_HEADERS: [&str; 6] = ["From", "To", "Cc", "Bcc", "Reply-To", "Sender"];

/// `<nanoseconds.random@host>`
pub(super) fn message_id(now: Timestamp) -> String {
    let host = match rustix::system::uname().nodename().to_str() {
        Ok(host) if host.is_ascii() && !host.is_empty() => host.to_owned(),
        _ => "localhost.localdomain".to_owned(),
    };
    let random = host::random();
    format!("<{}.{random}@{host}>", now.as_nanosecond())
}

/// The message id to which all mails of a group, or of a group and a day, refer; no mail has it.
pub(super) fn thread_id(hash: &str, now: &ZonedDateTime, by_date: bool) -> String {
    let day = if by_date { now.date().to_string() } else { String::new() };
    format!("<alert-{}-{day}@alertmanager>", &hash[..16.min(hash.len())])
}

/// Writes the mail: the headers From, To and Subject, the others by name, then the parts as quoted-printable, plain text first.
pub(super) fn write(
    headers: &BTreeMap<String, String>,
    now: &ZonedDateTime,
    text: Option<&str>,
    html: Option<&str>,
) -> Vec<u8> {
    let mut head = String::new();
    let first = ["From", "To", "Subject"];
    let rest = headers.keys().map(String::as_str).filter(|name| !first.contains(name));
    for name in first.into_iter().chain(rest) {
        if let Some(value) = headers.get(name) {
            head += &header(name, value);
        }
    }
    let _ = write!(head, "Date: {}\r\nMIME-Version: 1.0\r\n", date(now));
    let mut mail = head.into_bytes();
    mail.extend(parts(text, html).formatted());
    mail
}

fn parts(text: Option<&str>, html: Option<&str>) -> MultiPart {
    let mut parts = MultiPart::alternative().boundary(boundary()).build();
    for (body, kind) in [(text, ContentType::TEXT_PLAIN), (html, ContentType::TEXT_HTML)] {
        if let Some(body) = body {
            let part = SinglePart::builder()
                .header(ContentTransferEncoding::QuotedPrintable)
                .header(kind)
                .body(body.to_owned());
            parts = parts.singlepart(part);
        }
    }
    parts
}

fn boundary() -> String {
    hex(&[host::random_id(), host::random_id()].as_flattened()[..30])
}

/// A date as in RFC 1123, with a numeric zone.
fn date(now: &ZonedDateTime) -> String {
    let day = match now.weekday() {
        Weekday::Monday => "Mon",
        Weekday::Tuesday => "Tue",
        Weekday::Wednesday => "Wed",
        Weekday::Thursday => "Thu",
        Weekday::Friday => "Fri",
        Weekday::Saturday => "Sat",
        Weekday::Sunday => "Sun",
    };
    format!("{day}, {}", now.strftime("%d %b %Y %H:%M:%S %z"))
}

/// A header with its line end. Its value is made one line, so that it cannot add a header; what is not short printable ASCII is
/// encoded and folded. Addresses are never encoded, but their domains become Punycode.
fn header(name: &str, value: &str) -> String {
    let value = one_line(value);
    let is_plain = |text: &str| text.is_ascii() && name.len() + text.len() + 2 < LINE_MAX_BYTES;
    if is_plain(&value) {
        return format!("{name}: {value}\r\n");
    }
    let mailbox = |(display, address): Mailbox<'_>| {
        let address = address.to_ascii().unwrap_or(address);
        match display {
            "" => address.to_string(),
            _ if is_plain(display) => format!("{display} <{address}>"),
            _ => format!("{} <{address}>", encoded(&unquoted(display))),
        }
    };
    let list = ADDRESS_HEADERS.contains(&name).then(|| mailboxes(&value)).flatten();
    let value = match list {
        Some(list) => list.into_iter().map(mailbox).collect::<Vec<_>>().join(", "),
        _ if !value.contains("  ") && value.split(' ').all(is_plain) => value.clone(),
        _ => encoded(&value),
    };
    let (mut folded, mut line_start) = (format!("{name}:"), 0);
    for (index, word) in value.split(' ').enumerate() {
        if 0 < index && !word.is_empty() && FOLD_AT_BYTES <= folded.len() - line_start + word.len()
        {
            folded += "\r\n";
            line_start = folded.len();
        }
        folded.extend([" ", word]);
    }
    folded + "\r\n"
}

/// A display name as people see it.
fn unquoted(name: &str) -> String {
    let mut is_escaped = false;
    let is_shown = |c: &char| {
        let is_shown = is_escaped || !matches!(c, '"' | '\\');
        is_escaped = *c == '\\' && !is_escaped;
        is_shown
    };
    name.chars().filter(is_shown).collect()
}

/// A text in words of RFC 2047.
fn encoded(value: &str) -> String {
    let mut words = vec![String::new()];
    for c in value.chars() {
        let code = encoded_char(c);
        if words.last().is_some_and(|word| word.len() + code.len() > WORD_MAX_BYTES) {
            words.push(String::new());
        }
        if let Some(word) = words.last_mut() {
            word.push_str(&code);
        }
    }
    let framed: Vec<String> = words.iter().map(|word| format!("=?utf-8?q?{word}?=")).collect();
    framed.join(" ")
}

fn encoded_char(c: char) -> String {
    match c {
        ' ' => "_".to_owned(),
        // No more is allowed in a display name.
        _ if c.is_ascii_alphanumeric() || "!*+-/".contains(c) => c.to_string(),
        _ => {
            let mut utf8 = [0; 4];
            c.encode_utf8(&mut utf8).bytes().map(|byte| format!("={byte:02X}")).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::tz::{Offset, TimeZone};
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_printable_ascii_is_sent_as_it_is() {
        for (name, value, expected) in [
            ("Subject", "a =?b_c", "a =?b_c"),
            ("Subject", "ü a=b", "=?utf-8?q?=C3=BC_a=3Db?="),
            ("Subject", "\na\r\n Bcc: x\n", "a Bcc: x"),
            (
                "To",
                r#""Jö, \"J" <j@x.org>, O <o@x.org>"#,
                "=?utf-8?q?J=C3=B6=2C_=22J?= <j@x.org>, O <o@x.org>",
            ),
            ("Cc", "a@x.org,\nröt@büro.de", "a@x.org, röt@büro.de"),
        ] {
            assert_eq!(header(name, value), format!("{name}: {expected}\r\n"));
        }
        let long = encoded(&"é".repeat(30));
        let words: Vec<&str> = long.split(' ').collect();
        assert_eq!((words.len(), words[0].len()), (3, 72));
    }

    proptest! {
        #[test]
        fn header_and_mail_injection_fails_as_no_value_breaks_out(value in "(?s).{0,30}|[a \r\n]{0,4}", times in 1..1200_usize) {
            let header = header("Subject", &value.repeat(times));
            prop_assert!(header.is_ascii());
            for line in header.trim_end().split("\r\n ") {
                prop_assert!(line.len() < 998 && !line.contains(['\r', '\n']), "{line}");
            }
        }
    }

    #[test]
    fn a_thread_is_a_group_or_a_group_and_a_day() {
        let now: Timestamp = "2026-11-24T23:30:00Z".parse().unwrap();
        let berlin = now.to_zoned_datetime(TimeZone::fixed(Offset::constant(1)));
        let hash = "17c4e445d234645c9e547ff6d32a864a";
        assert_eq!(
            thread_id(hash, &berlin, true),
            "<alert-17c4e445d234645c-2026-11-25@alertmanager>"
        );
        assert_eq!(thread_id(hash, &berlin, false), "<alert-17c4e445d234645c-@alertmanager>");
        assert_eq!(date(&berlin), "Wed, 25 Nov 2026 00:30:00 +0100");
    }

    #[test]
    fn only_parts_that_it_has_are_in_a_mail() {
        let headers = BTreeMap::from([
            ("X-A".to_owned(), "1".to_owned()),
            ("Subject".to_owned(), "s".to_owned()),
            ("From".to_owned(), "a@x.org".to_owned()),
        ]);
        let now = Timestamp::UNIX_EPOCH.to_zoned_datetime(TimeZone::UTC);
        let mail = String::from_utf8(write(&headers, &now, Some("täxt\n"), None)).unwrap();
        assert!(mail.starts_with("From: a@x.org\r\nSubject: s\r\nX-A: 1\r\nDate: "), "{mail}");
        assert!(mail.contains("Content-Type: multipart/alternative;"), "{mail}");
        assert!(mail.contains("t=C3=A4xt"), "{mail}");
        assert!(!mail.contains("text/html"), "{mail}");
        assert!(!mail.replace("\r\n", "").contains('\n'), "bare line feed in {mail}");
    }
}
