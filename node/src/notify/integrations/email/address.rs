//! Parses email addresses and lists of them.

use std::fmt;
use std::net::IpAddr;

use url::Host;

use crate::notify::SendError;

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
/// When a member is no address, with its first word, and when there is no member.
pub(super) fn addresses(text: &str) -> Result<Vec<Address>, SendError> {
    let found = AddressReader(text).list(false).map_err(|rest| {
        // A misindented line below the addresses, such as a password, is part of the text.
        let start = rest.split_once(' ').map_or(rest.to_owned(), |(word, _)| format!("{word} …"));
        SendError::invalid(format!("no address at the start of {start:?}"))
    })?;
    if found.is_empty() {
        return Err(SendError::invalid(format!("no address in {text:?}")));
    }
    Ok(found.into_iter().map(|(_, address)| address).collect())
}

/// The members of an address list, or `None` if the text is no such list.
pub(super) fn mailboxes(text: &str) -> Option<Vec<Mailbox<'_>>> {
    AddressReader(text).list(false).ok()
}

/// A display name as it is written, perhaps empty, and its address.
pub(super) type Mailbox<'a> = (&'a str, Address);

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
        let is_domain = match domain.strip_circumfix('[', ']') {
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

#[cfg(test)]
mod tests {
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

    proptest! {
        #[test]
        fn addresses_have_no_line_ends(text in r#"["<>@a., \\\\\r\n\[\]]{0,12}@a>?"#) {
            for address in addresses(&text).into_iter().flatten() {
                prop_assert!(!address.0.contains(['\r', '\n']), "{address:?}");
                let quoted = address.0.starts_with('"');
                prop_assert!(quoted || !address.0.contains([' ', '<', '>']), "{address:?}");
            }
        }
    }
}
