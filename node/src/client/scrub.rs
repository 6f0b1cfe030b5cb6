//! Removes credentials from error texts, because services repeat them in their responses.
//!
//! Secrets come from files, templates and token servers, so no list exists in advance. Code that
//! reads a secret calls [`note`], and [`scope`] collects these values for one attempt.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use percent_encoding::percent_decode_str;
use tocsin_service::secret::HIDDEN;
use tocsin_template::html_escaped;
use url::{Position, Url, form_urlencoded};

/// Shorter values occur in any text by chance.
const SECRET_MIN_BYTES: usize = 4;
/// A part of a secret with this length is hidden on its own.
const PART_MIN_BYTES: usize = 8;
/// A secret that the service has truncated is recognised by a prefix of this length.
const PREFIX_BYTES: usize = 16;

tokio::task_local! {
    static SECRETS: RefCell<BTreeSet<String>>;
}

/// Runs an attempt, within which [`note`] and [`text`] share one set of secrets.
pub(crate) fn scope<F: Future>(attempt: F) -> impl Future<Output = F::Output> {
    SECRETS.scope(RefCell::default(), attempt)
}

/// Records a secret of the current attempt. Has no effect outside of a [`scope`].
pub(crate) fn note(secret: &str) {
    let _no_scope = SECRETS.try_with(|all| all.borrow_mut().insert(secret.trim().to_owned()));
}

/// The text without the secrets of the current attempt.
pub(crate) fn text(text: &str) -> String {
    SECRETS.try_with(|all| without(text, &all.borrow())).unwrap_or_else(|_| text.to_owned())
}

fn without(text: &str, secrets: &BTreeSet<String>) -> String {
    let parts = secrets.iter().flat_map(|secret| parts(secret));
    let needles: BTreeSet<String> = parts
        .filter(|part| part.len() >= SECRET_MIN_BYTES)
        .flat_map(|part| encodings(&part))
        // A text may be scrubbed twice.
        .chain([HIDDEN.to_owned()])
        .collect();

    let lower = text.to_ascii_lowercase();
    let mut found = Vec::new();
    for needle in needles {
        // Services change the case of percent escapes and hexadecimal keys.
        if needle.len() >= PART_MIN_BYTES || needle.contains('%') {
            found.extend(occurrences(&lower, &needle.to_ascii_lowercase()));
        } else {
            found.extend(occurrences(text, &needle));
        }
    }
    found.sort_unstable_by_key(|range| range.start);

    let mut scrubbed = String::new();
    let mut done = 0;
    for range in found {
        if range.start >= done {
            scrubbed.push_str(&text[done..range.start]);
            scrubbed.push_str(HIDDEN);
        }
        done = done.max(range.end);
    }
    scrubbed + &text[done..]
}

/// The pieces of a secret that a service may repeat on their own.
fn parts(secret: &str) -> Vec<String> {
    let mut parts = match Url::parse(secret) {
        Ok(url) if matches!(url.scheme(), "http" | "https") => url_parts(&url),
        // A header may have a scheme before the credentials.
        _ => [secret, secret.rsplit(' ').next().unwrap_or("")].map(str::to_owned).into(),
    };

    // Letters and digits survive any kind of escaping.
    let runs = parts.iter().flat_map(|part| part.split(|c: char| !c.is_ascii_alphanumeric()));
    let runs = runs.filter(|run| run.len() >= PART_MIN_BYTES && !is_word(run));
    let runs = Vec::from_iter(runs.map(str::to_owned));
    parts.extend(runs);
    parts
}

/// Host and short words such as `hooks` are no secrets, and help to understand an error.
fn url_parts(url: &Url) -> Vec<String> {
    let target = &url[Position::BeforePath..Position::AfterQuery];
    let pairs = url.query().unwrap_or("").split('&');
    let values = pairs.map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value));
    let pieces = url.path().split('/').chain(values);
    let pieces = pieces.filter(|piece| piece.len() >= PART_MIN_BYTES || !is_word(piece));

    pieces
        .chain([target, url.path(), url.username(), url.password().unwrap_or("")])
        .flat_map(|part| [part.to_owned(), percent_decode_str(part).decode_utf8_lossy().into()])
        .collect()
}

fn is_word(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_lowercase())
}

fn encodings(part: &str) -> [String; 8] {
    let unquoted = |json: String| json[1..json.len() - 1].to_owned();
    let json = unquoted(serde_json::Value::from(part).to_string());
    let form: String = form_urlencoded::byte_serialize(part.as_bytes()).collect();

    [
        part.to_owned(),
        json.replace('/', "\\/"),
        json,
        unquoted(tocsin_go::json::string(part)),
        form.replace('+', "%20"),
        form,
        html_escaped(part),
        STANDARD_NO_PAD.encode(part),
    ]
}

fn occurrences<'a>(text: &'a str, needle: &'a str) -> impl Iterator<Item = Range<usize>> {
    let prefix = (PREFIX_BYTES..needle.len()).find_map(|end| needle.get(..end)).unwrap_or(needle);

    text.match_indices(prefix).map(move |(start, _)| {
        let same = text[start..].chars().zip(needle.chars()).take_while(|(a, b)| a == b);
        start..start + same.map(|(c, _)| c.len_utf8()).sum::<usize>()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(secret: &str, text: &str, expected: &str) {
        assert_eq!(without(text, &[secret.to_owned()].into()), expected);
    }

    #[test]
    fn secrets_are_found_in_common_encodings() {
        for form in [
            "a/b c&ü",
            "A/B C&ü",
            "a%2fb+c%26%c3%bc",
            "a%2Fb%20c%26%C3%BC",
            r"a\/b c&ü",
            r"a/b c\u0026ü",
            "a/b c&amp;ü",
            "YS9iIGMmw7w",
        ] {
            check("a/b c&ü", &format!("bad: {form}!"), "bad: <secret>!");
        }
    }

    #[test]
    fn parts_of_urls_and_headers_are_hidden() {
        let url = "https://ann:p%40ss@chat.example/hooks/T0K3N?sig=abc123&wait=true";
        check(url, "Cannot POST /hooks/T0K3N", "Cannot POST <secret>");
        check(url, "T0K3N, abc123, p@ss", "<secret>, <secret>, <secret>");
        check(url, "chat.example has no hooks: true", "chat.example has no hooks: true");
        check("Bearer abcd", "abcd has expired", "<secret> has expired");
        check("0123456789abcdefghijkl", "key 0123456789abcdefgh…", "key <secret>…");
    }

    #[test]
    fn other_text_stays() {
        check("", "status code 401", "status code 401");
        check("1", "status code 401", "status code 401");
        check("secret", "<secret>", "<secret>");
    }
}
