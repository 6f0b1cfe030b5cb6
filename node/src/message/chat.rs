//! Keeps the texts of alerts from becoming mentions or disguised links in a chat message.
//!
//! Services disagree on backslash escapes, and most have none for mentions. A zero-width space
//! breaks the markup in all of them, and readers see the original text. Within a URL,
//! percent-encoding takes its place.

use std::sync::Arc;

use super::{Alert, Data, Kv};

/// Mentions of a whole channel, which some services also find in a URL.
const BROADCASTS: [&str; 4] = ["all", "channel", "everyone", "here"];

/// The markup language of a chat service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChatMarkup {
    /// Plain text, in which the service still finds mentions.
    Plain,
    /// Includes Markdown links, because Mattermost and Discord also take Slack's messages.
    Slack,
    /// Any dialect, with inline HTML.
    Markdown,
}

/// Follows a text character by character, and knows whether it is within a URL.
#[derive(Default)]
pub(super) struct UrlTracker(Option<OpenUrl>);

struct OpenUrl {
    /// The quotation mark or asterisk before the URL, which ends it too.
    enclosure: Option<char>,
    brackets: usize,
    has_path: bool,
}

impl UrlTracker {
    /// Returns whether `c` belongs to a URL. Letters and digits may be skipped.
    pub(super) fn advance(&mut self, before: &str, c: char) -> bool {
        let Some(url) = &mut self.0 else {
            self.0 = before_scheme(before).filter(|_| c == '/').map(|text| OpenUrl {
                enclosure: text.chars().next_back().filter(|c| matches!(c, '"' | '*')),
                brackets: 0,
                has_path: false,
            });
            return self.0.is_some();
        };

        match c {
            '[' => url.brackets += 1,
            ']' if url.brackets > 0 => url.brackets -= 1,
            '/' | '?' | '#' => url.has_path = true,
            ']' | '<' | '>' | '`' => self.0 = None,
            _ if c.is_whitespace() || url.enclosure == Some(c) => self.0 = None,
            _ => {}
        }
        self.0.is_some()
    }

    /// Whether the URL has come beyond its host and port.
    pub(super) fn has_path(&self) -> bool {
        self.0.as_ref().is_some_and(|url| url.has_path)
    }
}

/// What precedes the `http:/` or `https:/` with which a text ends.
fn before_scheme(text: &str) -> Option<&str> {
    let text = text.strip_suffix(":/")?;
    let text = text.strip_suffix(['s', 'S']).unwrap_or(text);

    let (before, scheme) = text.split_at_checked(text.len().checked_sub(4)?)?;
    scheme.eq_ignore_ascii_case("http").then_some(before)
}

impl ChatMarkup {
    /// The text with its markup broken; `None` if it has no markup.
    pub(crate) fn escaped(self, text: &str) -> Option<String> {
        // A group may have many megabytes of text, and most texts have none of these characters.
        let bytes = text.as_bytes();
        memchr::memchr3(b'@', b'<', b']', bytes).or_else(|| memchr::memchr(b'&', bytes))?;

        let mut escaped = String::new();
        let mut done = 0;
        let mut url = UrlTracker::default();

        for (at, c) in text.char_indices() {
            if c.is_ascii_alphanumeric() {
                continue;
            }

            let before = &text[..at];
            let after = &text[at + c.len_utf8()..];
            let is_in_url = url.advance(before, c);

            if let Some(replacement) = self.replacement(before, c, after, is_in_url) {
                escaped.push_str(&text[done..at]);
                escaped.push_str(replacement);
                done = at + c.len_utf8();
            }
        }
        (done > 0).then(|| escaped + &text[done..])
    }

    fn replacement(
        self,
        before: &str,
        c: char,
        after: &str,
        is_in_url: bool,
    ) -> Option<&'static str> {
        let (is_markup, replacement) = match c {
            // An e-mail address.
            '@' if before.ends_with(|c: char| c.is_ascii_alphanumeric()) => return None,
            '@' if is_in_url && before.ends_with(['/', '=']) => (is_broadcast(after), "%40"),
            '@' if is_in_url => (true, "%40"),
            '@' => (after.starts_with(|c: char| !c.is_whitespace()), "@\u{200b}"),
            '<' if self == Self::Slack => (true, "&lt;"),
            _ if self == Self::Plain => return None,
            '<' => (after.starts_with(opens_tag), "<\u{200b}"),
            ']' if is_in_url => (begins_link_target(after), "%5D"),
            ']' => (begins_link_target(after), "]\u{200b}"),
            // Entities can spell an at sign.
            '&' => (may_spell_at_sign(after), if is_in_url { "%26" } else { "&\u{200b}" }),
            _ => return None,
        };
        is_markup.then_some(replacement)
    }

    /// The data with all texts of alerts escaped. Unchanged texts are shared.
    pub(super) fn escaped_data(self, data: &Data) -> Data {
        let has_markup = |alert: &Alert| {
            self.is_in(&alert.labels)
                || self.is_in(&alert.annotations)
                || self.escaped(&alert.generator_url).is_some()
        };

        let mut escaped = Data {
            group_labels: self.escaped_pairs(&data.group_labels),
            common_labels: self.escaped_pairs(&data.common_labels),
            common_annotations: self.escaped_pairs(&data.common_annotations),
            ..data.clone()
        };
        if data.alerts.iter().any(has_markup) {
            escaped.alerts = data.alerts.iter().map(|alert| self.escaped_alert(alert)).collect();
        }
        escaped
    }

    fn escaped_alert(self, alert: &Alert) -> Alert {
        let url = &alert.generator_url;
        Alert {
            labels: self.escaped_pairs(&alert.labels),
            annotations: self.escaped_pairs(&alert.annotations),
            generator_url: self.escaped(url).unwrap_or_else(|| url.clone()),
            fingerprint: alert.fingerprint.clone(),
            ..*alert
        }
    }

    fn escaped_pairs(self, pairs: &Kv) -> Kv {
        if !self.is_in(pairs) {
            return pairs.clone();
        }

        let escape =
            |text: &Arc<str>| self.escaped(text).map_or_else(|| Arc::clone(text), Arc::from);
        pairs.shared().iter().map(|(name, value)| (escape(name), escape(value))).collect()
    }

    fn is_in(self, pairs: &Kv) -> bool {
        pairs.iter().flat_map(<[&str; 2]>::from).any(|text| self.escaped(text).is_some())
    }
}

fn is_broadcast(text: &str) -> bool {
    let word = text.split(|c: char| !c.is_ascii_alphanumeric()).next().unwrap_or("");
    BROADCASTS.iter().any(|name| name.eq_ignore_ascii_case(word))
}

/// Whether `&` and this text begin a numeric entity, or that of the at sign.
fn may_spell_at_sign(text: &str) -> bool {
    let number = text.strip_prefix('#').map(|rest| rest.trim_start_matches(['x', 'X']));
    text.starts_with("commat;")
        || number.is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
}

fn opens_tag(c: char) -> bool {
    c.is_ascii_alphabetic() || "@!#/?".contains(c)
}

/// `[text](target)` and `[text]: target`, but not the address `[::1]:9100`.
fn begins_link_target(text: &str) -> bool {
    let is_port = |rest: &str| rest.starts_with(|c: char| c.is_ascii_digit());
    text.starts_with('(') || text.strip_prefix(':').is_some_and(|rest| !is_port(rest))
}

#[cfg(test)]
mod tests {
    use super::ChatMarkup::{Markdown, Slack};

    #[test]
    fn mentions_and_disguised_links_are_broken() {
        for (markup, text, expected) in [
            (Slack, "<!here> <http://a|b> @ann", "&lt;!here> &lt;http://a|b> @·ann"),
            (Markdown, "@all é(@ann) <@1> &#64;all", "@·all é(@·ann) <·@·1> &·#64;all"),
            (Markdown, "![a](b) [c]\n\n[c]: d", "![a]·(b) [c]\n\n[c]·: d"),
            (Markdown, "<a href=b>c</a>", "<·a href=b>c<·/a>"),
            (Markdown, "http://a/@Channel /@ann", "http://a/%40Channel /@·ann"),
            (Slack, "http://a/#('@timestamp')+@b", "http://a/#('%40timestamp')+%40b"),
            (Markdown, "http://a/b[c](d)&#64;&#e", "http://a/b[c%5D(d)%26#64;&#e"),
            (Slack, r#"HTTP://a/?q="@b" "http://a"@c"#, r#"HTTP://a/?q="%40b" "http://a"@·c"#),
            (Markdown, "[http://a](http://b) <?php", "[http://a]·(http://b) <·?php"),
        ] {
            assert_eq!(markup.escaped(text).unwrap().replace('\u{200b}', "·"), expected);
        }
    }

    #[test]
    fn urls_addresses_and_expressions_stay() {
        for text in ["https://a.example/@ann/x_y?a=1&b[]=2#c", "ann@example.org", "[::1]:9100"] {
            assert_eq!((Slack.escaped(text), Markdown.escaped(text)), (None, None));
        }
        assert_eq!(Markdown.escaped("rate(x[5m] @ 1) < 1, <5%"), None);
    }
}
