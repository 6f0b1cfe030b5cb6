//! Keeps a rendered URL within its configured directory, so that no label can direct a request
//! and its credentials to another path.

use percent_encoding::percent_decode_str;
use url::Url;

use crate::notify::SendError;

/// Checks a URL against the literal directory before the first `{{` of its template.
/// # Errors
/// As [`check`]. A template that begins before the path has no such directory.
pub(crate) fn check_template(field: &str, template: &str, url: &Url) -> Result<(), SendError> {
    literal(template).map_or(Ok(()), |directory| check(field, &directory, url))
}

/// # Errors
/// When the URL is outside of the directory. The text shows neither.
pub(crate) fn check(field: &str, directory: &Url, url: &Url) -> Result<(), SendError> {
    let below = url.path().strip_prefix(directory.path());
    if below.is_some_and(|below| !climbs_out(below)) {
        return Ok(());
    }

    Err(SendError::invalid(format!(
        "the rendered {field} leaves its configured directory; remove \"..\" from the labels that it uses"
    )))
}

/// The directory before the first `{{` of a URL's template.
pub(crate) fn literal(template: &str) -> Option<Url> {
    let (literal, _) = template.split_once("{{")?;
    let before_query = literal.split(['?', '#']).next()?;
    Url::parse(&before_query[..=before_query.rfind('/')?]).ok()
}

/// `Url` has resolved plain dot segments. Servers also decode slashes and drop `;parameters`.
fn climbs_out(path: &str) -> bool {
    let path = percent_decode_str(path).decode_utf8_lossy();
    let step = |depth: usize, segment: &str| match segment.split(';').next() {
        Some("..") => depth.checked_sub(1),
        Some("." | "") => Some(depth),
        _ => Some(depth + 1),
    };
    path.split(['/', '\\']).try_fold(0, step).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(template: &str, value: &str) -> bool {
        let url = Url::parse(&template.replace("{{}}", value)).unwrap();
        check_template("url", template, &url).is_ok()
    }

    #[test]
    fn values_cannot_leave_the_directory() {
        for value in
            ["..", "../hooks2", "a/../../b", "%2e%2E/a", "..\\a", ".\t./a", "..%2Fa", "..;/a"]
        {
            assert!(!allows("http://h/hooks/{{}}", value), "{value}");
        }
        assert!(!allows("http://h/hooks/team-{{}}/post", "/../.."));
    }

    #[test]
    fn other_values_and_wholly_templated_urls_pass() {
        for value in ["", "db", "a/b", "a/../b", "a..b", "a%2Fb", "a?next=../../b"] {
            assert!(allows("http://h/my hooks/{{}}", value), "{value}");
        }
        assert!(allows("http://h/hook?to=a/{{}}", "../../b"));
        assert!(allows("{{}}", "http://h/a/../b"));
        assert!(allows("https://{{}}/hook", "h"));
        assert!(allows("https://chat-{{}}.example/hook", "db"));
    }
}
