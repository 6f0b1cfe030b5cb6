//! Writes a mail: addresses, headers, parts. It knows neither SMTP nor alerts.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::net::IpAddr;

use jiff::civil::Weekday;
use jiff::{Timestamp, ZonedDateTime};
use lettre::message::header::{ContentTransferEncoding, ContentType};
use lettre::message::{MultiPart, SinglePart};
use tocsin_service::host;
use url::Host;

use crate::message::cut::one_line;
use crate::notify::SendError;
use crate::notify::support::call::hex;

/// Encoded bytes of a word of RFC 2047, which has at most 75 with its delimiters.
const WORD_MAX_BYTES: usize = 75 - "=?utf-8?q??=".len();
/// Longest line of RFC 5322.
const LINE_MAX_BYTES: usize = 998;
/// Where a header is folded, if it has to be.
const FOLD_AT_BYTES: usize = 76;
/// Headers whose values are lists of addresses.
pub(super) const ADDRESS_HEADERS: [&str; 6] = ["From", "To", "Cc", "Bcc", "Reply-To", "Sender"];

/// An address for SMTP commands: `user@domain`, checked, so that it cannot end a command. The mail library's own type drops the
/// quotes of a user, which makes it another one (RUSTSEC-2026-0563).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Address(String);

impl Address {
    /// The address with its domain in Punycode; `None` if it has no ASCII form.
    pub(super) fn to_ascii(&self) -> Option<Self> {
        if self.0.is_ascii() {
            return Some(self.clone());
        }

        let (user, domain) = self.0.rsplit_once('@')?;
        match Host::parse(domain) {
            Ok(Host::Domain(domain)) if user.is_ascii() && atom_bytes(&domain) == domain.len() => {
                Some(Self(format!("{user}@{domain}")))
            }
            _ => None,
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Parses the addresses of a header such as `Ops [prod] <ops@example.org>, Team: a@example.org (Ann), b@example.org;`; empty members
/// are skipped.
/// # Errors
/// When a member is no address, with the text from there on, and when there is no member.
pub(super) fn addresses(text: &str) -> Result<Vec<Address>, SendError> {
    let found = AddressReader(text)
        .list(false)
        .map_err(|rest| SendError::invalid(format!("no address at the start of {rest:?}")))?;
    if found.is_empty() {
        return Err(SendError::invalid(format!("no address in {text:?}")));
    }
    Ok(found.into_iter().map(|(_, address)| address).collect())
}

/// A display name as it is written, perhaps empty, and its address.
type Mailbox<'a> = (&'a str, Address);

/// The rest of an address list. The grammar is that of RFC 5322; names may hold more characters, as in Go's `net/mail`, but none
/// that would hide an address.
struct AddressReader<'a>(&'a str);

impl<'a> AddressReader<'a> {
    /// Addresses and groups between commas, up to the end of the text or group; an error is the text from the bad member on.
    fn list(&mut self, in_group: bool) -> Result<Vec<Mailbox<'a>>, &'a str> {
        let mut found = Vec::new();
        loop {
            while self.skip_space().take(',') {}
            if self.is_at_end(in_group) {
                return Ok(found);
            }
            let member = self.0;
            found.extend(self.member(in_group)?);
            if !self.skip_space().0.starts_with(',') && !self.is_at_end(in_group) {
                return Err(member);
            }
        }
    }

    fn is_at_end(&self, in_group: bool) -> bool {
        self.0.is_empty() || in_group && self.0.starts_with(';')
    }

    /// `user@domain`, alone or in angle brackets after a name, or `name: list;`.
    fn member(&mut self, in_group: bool) -> Result<Vec<Mailbox<'a>>, &'a str> {
        let start = self.0;
        if let Some(address) = self.address() {
            return Ok(vec![("", address)]);
        }
        self.0 = start;
        self.skip_name();
        let name = start[..start.len() - self.0.len()].trim();
        if !in_group && self.take(':') {
            let members = self.list(true)?;
            return if self.take(';') { Ok(members) } else { Err(start) };
        }
        let address = if self.take('<') { self.address() } else { None };
        address.filter(|_| self.take('>')).map(|address| vec![(name, address)]).ok_or(start)
    }

    fn address(&mut self) -> Option<Address> {
        let quoted = quoted_bytes(self.skip_blank().0);
        let user = self.cut(quoted.unwrap_or_else(|| atom_bytes(self.0)));
        if !self.take('@') {
            return None;
        }
        let literal = self.skip_blank().0.strip_prefix('[').and_then(|rest| rest.find(']'));
        let domain = self.cut(literal.map_or_else(|| atom_bytes(self.0), |bytes| bytes + 2));
        self.skip_blank();
        let is_domain = match domain.strip_prefix('[').and_then(|text| text.strip_suffix(']')) {
            Some(ip) => ip.strip_prefix("IPv6:").unwrap_or(ip).parse::<IpAddr>().is_ok(),
            None => is_dot_atom(domain),
        };
        let is_user = if quoted.is_some() { user != r#""""# } else { is_dot_atom(user) };
        (is_domain && is_user).then(|| Address(format!("{user}@{domain}")))
    }

    fn skip_name(&mut self) {
        let other = |c: char| c.is_control() || "()<>:;@,\"".contains(c);
        while !self.skip_blank().0.is_empty() {
            let plain = || self.0.find(other).unwrap_or(self.0.len());
            if self.cut(quoted_bytes(self.0).unwrap_or_else(plain)).is_empty() {
                return;
            }
        }
    }

    /// Skips blanks, comments and the line ends that templates leave between members.
    fn skip_space(&mut self) -> &mut Self {
        while self.skip_blank().0.starts_with(char::is_whitespace) {
            self.0 = self.0.trim_start();
        }
        self
    }

    /// Skips blanks and comments.
    fn skip_blank(&mut self) -> &mut Self {
        self.0 = self.0.trim_start_matches([' ', '\t']);
        while let Some(bytes) = comment_bytes(self.0) {
            self.0 = self.0[bytes..].trim_start_matches([' ', '\t']);
        }
        self
    }

    fn take(&mut self, c: char) -> bool {
        let rest = self.0.strip_prefix(c);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn cut(&mut self, bytes: usize) -> &'a str {
        let (cut, rest) = self.0.split_at(bytes);
        self.0 = rest;
        cut
    }
}

fn is_atom(c: char) -> bool {
    match c {
        '\0'..='\x7f' => c.is_ascii_alphanumeric() || "!#$%&'*+-/=?^_`{|}~".contains(c),
        _ => !c.is_control() && !c.is_whitespace(),
    }
}

/// Length of the words and dots at the text's start.
fn atom_bytes(text: &str) -> usize {
    text.find(|c| c != '.' && !is_atom(c)).unwrap_or(text.len())
}

/// Whether the text is words between dots, as most users and all domains are.
fn is_dot_atom(text: &str) -> bool {
    text.split('.').all(|atom| !atom.is_empty())
}

/// Length of the quoted string at the text's start, which holds no control characters.
fn quoted_bytes(text: &str) -> Option<usize> {
    let mut escaped = false;
    for (at, c) in text.strip_prefix('"')?.char_indices() {
        match c {
            _ if c.is_control() => return None,
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => return Some(at + 2),
            _ => {}
        }
    }
    None
}

/// Length of the comment at the text's start, comments inside it included.
fn comment_bytes(text: &str) -> Option<usize> {
    let (mut depth, mut escaped) = (1_u32, false);
    for (at, c) in text.strip_prefix('(')?.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '(' => depth += 1,
            ')' if depth == 1 => return Some(at + 2),
            ')' => depth -= 1,
            _ => {}
        }
    }
    None
}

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
                .body(with_crlf(body));
            parts = parts.singlepart(part);
        }
    }
    parts
}

/// The mail library would insert each missing CR on its own, which takes quadratic time.
fn with_crlf(text: &str) -> String {
    let mut converted = String::with_capacity(text.len() + text.matches('\n').count());
    for line in text.split_inclusive('\n') {
        match line.strip_suffix('\n') {
            Some(content) if !content.ends_with('\r') => converted.extend([content, "\r\n"]),
            _ => converted.push_str(line),
        }
    }
    converted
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
            "" => address.0,
            _ if is_plain(display) => format!("{display} <{address}>"),
            _ => format!("{} <{address}>", encoded(&unquoted(display))),
        }
    };
    let list = ADDRESS_HEADERS.contains(&name).then(|| AddressReader(&value).list(false));
    let value = match list {
        Some(Ok(list)) => list.into_iter().map(mailbox).collect::<Vec<_>>().join(", "),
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

    #[track_caller]
    fn check_addresses(text: &str, expected: &[&str]) {
        let found: Vec<String> = addresses(text).unwrap().iter().map(ToString::to_string).collect();
        assert_eq!(found, expected, "{text}");
    }

    #[test]
    fn lists_have_names_commas_and_holes() {
        check_addresses("a@x.org", &["a@x.org"]);
        check_addresses("a@x.org, ,b@y.org,", &["a@x.org", "b@y.org"]);
        check_addresses("\na@x.org,\r\n b@y.org\n", &["a@x.org", "b@y.org"]);
        check_addresses(r#""Doe, John" <j@x.org>, Ops <o@x.org>"#, &["j@x.org", "o@x.org"]);
        check_addresses(r#"J. "Jo" Doe <j@x.org>, röt@büro.de"#, &["j@x.org", "röt@büro.de"]);
        check_addresses("a@[10.0.0.1], <a@[IPv6:::1]>", &["a@[10.0.0.1]", "a@[IPv6:::1]"]);
        check_addresses("ops@x.org (Ops (all) team)", &["ops@x.org"]);
        check_addresses("(to) Ops (a, b) <ops@x.org>, < b@y.org >", &["ops@x.org", "b@y.org"]);
        check_addresses(r"Ops [prod] \o/ <ops@x.org>", &["ops@x.org"]);
        check_addresses("Team: a@x.org, B <b@y.org>;, c@z.org", &["a@x.org", "b@y.org", "c@z.org"]);
        check_addresses("Nobody:;, a@x.org", &["a@x.org"]);
        // What is quoted stays so: without quotes it would be somebody else.
        check_addresses(
            r#""d "@x.org, Al <"a, \"b"@x.org>"#,
            &[r#""d "@x.org"#, r#""a, \"b"@x.org"#],
        );
    }

    #[test]
    fn what_could_break_out_of_a_command_is_no_address() {
        for bad in [
            "",
            " , ",
            "nobody",
            "@x.org",
            "a@",
            "a@x..org",
            "a@x.org b@y.org",
            "a@x.org <b@y.org>",
            "a> SIZE=1@x.org",
            "a@[x>]",
            "a@x.org\r\nRCPT TO:<b@y.org>",
            "\"a\r\nRCPT TO:<b\"@y.org",
            "A\nB <a@x.org>",
            r#""a@x.org"#,
            r#""a"b"@x.org"#,
            r#"""@x.org"#,
            "a\u{2028}@x.org",
            "Nobody:;",
            "Team: a@x.org",
            "A: B: a@x.org;;",
            "a@x.org; b@y.org",
            "a@x.org (Ops",
            "ops, Ann <a@x.org>",
        ] {
            assert!(addresses(bad).is_err(), "{bad}");
        }
    }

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

        #[test]
        fn addresses_have_no_line_ends(text in r#"["<>@a., \\\\\r\n\[\]]{0,12}@a>?"#) {
            for address in addresses(&text).into_iter().flatten() {
                prop_assert!(!address.0.contains(['\r', '\n']), "{address:?}");
                let quoted = address.0.starts_with('"');
                prop_assert!(quoted || !address.0.contains([' ', '<', '>']), "{address:?}");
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

    #[test]
    fn the_library_has_no_line_end_to_convert() {
        assert_eq!(with_crlf("\na\r\nb\n\nc\rd"), "\r\na\r\nb\r\n\r\nc\rd");
    }
}
