//! Escapes plain text so that a service shows it as written. URLs in the text stay URLs.

use super::chat::UrlTracker;

/// Separates characters that would form markup, where a service has no escapes.
const BREAK: char = '\u{200b}';

/// A character of a text, with its surroundings.
#[derive(Clone, Copy)]
struct Place<'a> {
    before: &'a str,
    c: char,
    after: &'a str,
}

impl Place<'_> {
    fn is_between(self, is: fn(char) -> bool) -> bool {
        self.before.ends_with(is) && self.after.starts_with(is)
    }

    fn is_doubled(self) -> bool {
        self.after.starts_with(self.c)
    }

    /// Whether the character makes its line a heading, a quotation, a rule or a list item.
    fn begins_block(self) -> bool {
        let is_number = || {
            (1..=9).contains(&self.before.len()) && self.before.bytes().all(|b| b.is_ascii_digit())
        };

        match self.c {
            '#' | '>' | '-' | '+' | '*' | '=' => self.before.is_empty(),
            '.' | ')' => is_number() && (self.after.is_empty() || self.after.starts_with(' ')),
            _ => false,
        }
    }

    /// Such as `&lt;`.
    fn begins_entity(self) -> bool {
        let rest = self.after.trim_start_matches(|c: char| c.is_ascii_alphanumeric());
        self.c == '&' && rest.len() < self.after.len() && rest.starts_with(';')
    }
}

/// What replaces a character.
enum Escape {
    None,
    Backslash,
    /// A [`BREAK`] on both sides.
    Isolated,
    Entity(&'static str),
}

/// CommonMark, and the extensions of Discord, Mattermost and Rocket.Chat.
pub(super) fn markdown(line: &str) -> String {
    escaped(line, "*", |place| {
        let is_markup = match place.c {
            '`' | '~' => true,
            '*' => !place.is_between(char::is_whitespace),
            '_' => !place.is_between(char::is_alphanumeric),
            '|' => place.is_doubled(),
            '\\' => !place.after.starts_with(|c: char| c.is_alphanumeric() || c == ' '),
            _ => place.begins_block() || place.begins_entity(),
        };
        if is_markup { Escape::Backslash } else { Escape::None }
    })
}

/// The Markdown of services that have no escapes.
pub(super) fn basic_markdown(line: &str) -> String {
    escaped(line, "", |place| match place.c {
        '`' | '~' | '*' | '_' if place.is_doubled() => Escape::Isolated,
        _ if place.begins_block() => Escape::Isolated,
        _ => Escape::None,
    })
}

/// Slack decodes entities. Services that accept Slack's messages read them as Markdown.
pub(super) fn slack(line: &str) -> String {
    escaped(line, "", |place| match place.c {
        '`' | '~' if place.is_doubled() => Escape::Isolated,
        '>' if place.begins_block() => Escape::Entity("&gt;"),
        _ if place.begins_entity() => Escape::Entity("&amp;"),
        _ => Escape::None,
    })
}

/// Jira's wiki markup.
pub(super) fn wiki(line: &str) -> String {
    escaped(line, "[]{}|", |place| match place.c {
        '[' | ']' | '{' | '}' | '|' | '!' => Escape::Backslash,
        '*' | '_' | '-' | '+' | '^' | '~' if !place.is_between(char::is_alphanumeric) => {
            Escape::Backslash
        }
        '?' if place.is_doubled() => Escape::Backslash,
        '#' if place.begins_block() => Escape::Backslash,
        '.' if matches!(place.before.as_bytes(), [b'h', b'1'..=b'6'] | b"bq") => {
            Escape::Entity("&#46;")
        }
        '\\' => Escape::Entity("&#92;"),
        _ if place.begins_entity() => Escape::Entity("&amp;"),
        _ => Escape::None,
    })
}

/// Within a URL's path, only the characters of `encoded` are replaced, by percent-encoding.
fn escaped(line: &str, encoded: &str, escape: impl Fn(Place<'_>) -> Escape) -> String {
    let mut text = String::with_capacity(line.len());
    let mut url = UrlTracker::default();

    for (at, c) in line.char_indices() {
        let place = Place { before: &line[..at], c, after: &line[at + c.len_utf8()..] };
        let is_in_url = url.advance(place.before, c);

        match if is_in_url { Escape::None } else { escape(place) } {
            Escape::None if url.has_path() && encoded.contains(c) => {
                text += &format!("%{:02X}", u32::from(c));
            }
            Escape::None => text.push(c),
            Escape::Backslash => text.extend(['\\', c]),
            Escape::Isolated => text.extend([BREAK, c, BREAK]),
            Escape::Entity(entity) => text += entity,
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_does_not_become_markup() {
        let cases = [
            (markdown as fn(&str) -> String, "``` a ~~~", r"\`\`\` a \~\~\~"),
            (markdown, r"*.log __init__ C:\_a", r"\*.log \_\_init\_\_ C:\\\_a"),
            (markdown, "# 1. a &lt; b || c", r"\# 1. a \&lt; b \|| c"),
            (markdown, "12. disk", r"12\. disk"),
            (markdown, "see http://a/_b_?i=logs-*", "see http://a/_b_?i=logs-%2A"),
            (markdown, "`http://a/b` *http://c/d*", r"\`http://a/b\` \*http://c/d\*"),
            (wiki, "h1. http://[fd00::2]/a", "h1&#46; http://[fd00::2]/a"),
            (basic_markdown, "# **a", "·#· ·*·*a"),
            (slack, "> 5 &lt; ```", "&gt; 5 &amp;lt; ·`··`·`"),
            (wiki, "[~admin] [a|http://b] {code}", r"\[\~admin\] \[a\|http://b\] \{code\}"),
            (wiki, r"-a- C:\b", r"\-a\- C:&#92;b"),
            (wiki, "http://a/-b-?c[]=1", "http://a/-b-?c%5B%5D=1"),
        ];

        for (escape, text, expected) in cases {
            assert_eq!(escape(text).replace(BREAK, "·"), expected);
        }
    }

    #[test]
    fn ordinary_text_is_unchanged() {
        let text = r"node_load1 on db-1.example is 1.5 (a & b), see https://a.example/_x?a=1&b=2";

        for escape in [markdown, basic_markdown, slack, wiki] {
            assert_eq!(escape(text), text);
        }
    }
}
