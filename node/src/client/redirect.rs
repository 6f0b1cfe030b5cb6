//! Requests that follow a redirect. Unlike in Go's `net/http`, a redirect never turns a message
//! that has not been processed into a `GET`, and a foreign host gets no configured header.

use http::header::{
    AUTHORIZATION, CONTENT_ENCODING, CONTENT_LANGUAGE, CONTENT_LOCATION, CONTENT_TYPE, COOKIE,
    HOST, HeaderMap, HeaderName, LOCATION, PROXY_AUTHENTICATE, PROXY_AUTHORIZATION,
    WWW_AUTHENTICATE,
};
use http::{Method, StatusCode};
use url::{Host, Url};

use super::{BoxError, Request, secret_header, user_of};

/// Headers that describe the body.
const OF_BODY: [HeaderName; 4] =
    [CONTENT_TYPE, CONTENT_ENCODING, CONTENT_LANGUAGE, CONTENT_LOCATION];
/// Headers for the first host and its subdomains alone.
const OF_HOST: [HeaderName; 6] = [
    AUTHORIZATION,
    COOKIE,
    HeaderName::from_static("cookie2"),
    PROXY_AUTHORIZATION,
    PROXY_AUTHENTICATE,
    WWW_AUTHENTICATE,
];

/// Marks the response to a `GET` that has fetched the result of an accepted message.
#[derive(Clone, Copy, Debug)]
pub(super) struct AfterAcceptance;

/// Marks the response to a message that a redirect has taken to another path.
#[derive(Clone, Copy, Debug)]
pub(super) struct AtOtherPath;

/// The next request when the answer to `request` is a redirect. `first` is the URL before all redirects.
/// # Errors
/// On a redirect from `https` to `http` or to another protocol.
pub(super) fn next(
    request: &Request,
    first: &Url,
    status: StatusCode,
    headers: &HeaderMap,
) -> Result<Option<Request>, BoxError> {
    let location = headers.get(LOCATION).and_then(|value| str::from_utf8(value.as_bytes()).ok());
    let Some(url) = location.and_then(|location| request.url.join(location).ok()) else {
        return Ok(None);
    };

    let stays_at_host = is_within(&url, first) || is_within(&url, &request.url);
    let keeps_body = match status.as_u16() {
        307 | 308 => true,
        301 | 302 if request.method.is_safe() => true,
        301 if stays_at_host => true,
        302 if stays_at_host && has_same_path(&request.url, &url) => true,
        302 if is_script_result(&url) => false,
        303 => false,
        // A body may hold a key. A 302 to another path most likely leads to a login page, which
        // responds with 200.
        _ => return Ok(None),
    };

    let (from, to) = (request.url.scheme(), url.scheme());
    if to != "https" && (to != "http" || from == "https") {
        return Err(format!("a redirect from {from} to {to} is not followed").into());
    }
    let mut next = Request { url, ..request.clone() };
    next.headers.remove(HOST);
    if !keeps_body {
        if next.method != Method::HEAD {
            next.method = Method::GET;
        }
        next.body.clear();
        remove(&mut next.headers, &OF_BODY);
    }
    if !is_within(&next.url, first) {
        let secret = request.headers.iter().filter(|(_, value)| value.is_sensitive());
        remove(&mut next.headers, secret.map(|(name, _)| name).chain(&OF_HOST));
    }
    if !next.headers.contains_key(AUTHORIZATION)
        && let Some(login) = user_of(&next.url)
    {
        next.headers.insert(AUTHORIZATION, secret_header(&login)?);
    }
    Ok(Some(next))
}

/// Google Apps Script processes a message, and then redirects to the result with 302.
fn is_script_result(url: &Url) -> bool {
    url.host_str() == Some("script.googleusercontent.com") || url.path() == "/macros/echo"
}

/// Whether the paths are equal, a trailing slash aside.
pub(super) fn has_same_path(one: &Url, other: &Url) -> bool {
    one.path().trim_end_matches('/') == other.path().trim_end_matches('/')
}

fn remove<'a>(headers: &mut HeaderMap, names: impl IntoIterator<Item = &'a HeaderName>) {
    for name in names {
        headers.remove(name);
    }
}

/// Whether a URL's host is that of `first` or its subdomain.
fn is_within(url: &Url, first: &Url) -> bool {
    match (url.host(), first.host()) {
        (Some(Host::Domain(name)), Some(Host::Domain(of))) => {
            name.strip_suffix(of).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        }
        (host, of) => host == of,
    }
}

#[cfg(test)]
mod tests {
    use http::header::HeaderValue;

    use super::*;

    /// Redirects a `method` request at `https://a.test/x/y` with a body, credentials and an own header: the next request's method,
    /// URL, body and headers.
    #[track_caller]
    fn check(method: Method, status: u16, location: &str, expected: &str) {
        let url = Url::parse("https://a.test/x/y?z").unwrap();
        let mut request = Request::json(method, url.clone(), b"{}".to_vec());
        for name in [AUTHORIZATION, COOKIE, HOST, HeaderName::from_static("x-own")] {
            request = request.header(name, HeaderValue::from_static("v"));
        }
        let headers = HeaderMap::from_iter([(LOCATION, location.parse().unwrap())]);
        let found = next(&request, &url, StatusCode::from_u16(status).unwrap(), &headers);
        let found = match found {
            Err(error) => error.to_string(),
            Ok(None) => "none".to_owned(),
            Ok(Some(next)) => {
                let mut kept: Vec<_> = next.headers.keys().map(HeaderName::as_str).collect();
                kept.sort_unstable();
                let body = str::from_utf8(&next.body).unwrap();
                format!("{} {} {body} {}", next.method, next.url, kept.join(" "))
            }
        };
        assert_eq!(found, expected, "{status} {location}");
    }

    #[test]
    fn method_and_body_depend_on_the_status() {
        let (post, all) = (Method::POST, "authorization content-type cookie x-own");
        let expected = "GET https://a.test/n  authorization cookie x-own";
        for method in [Method::POST, Method::DELETE, Method::GET] {
            check(method, 303, "/n", expected);
        }
        check(Method::HEAD, 303, "/n", &expected.replace("GET", "HEAD"));

        let result = "https://script.googleusercontent.com/n";
        check(post.clone(), 302, result, &format!("GET {result}  x-own"));
        check(post.clone(), 302, "y/", &format!("POST https://a.test/x/y/ {{}} {all}"));
        check(post.clone(), 302, "/login", "none");

        for status in [301, 307, 308] {
            check(post.clone(), status, "n", &format!("POST https://a.test/x/n {{}} {all}"));
            check(Method::DELETE, status, "?n", &format!("DELETE https://a.test/x/y?n {{}} {all}"));
        }
        for status in [200, 300, 304, 305, 306, 400] {
            check(post.clone(), status, "/n", "none");
        }
        check(post, 302, "https://", "none");
    }

    #[test]
    fn credentials_stay_with_the_host_and_those_below() {
        for host in ["a.test", "b.a.test", "c.b.a.test", "a.test:444"] {
            let expected = format!("GET https://{host}/  authorization cookie x-own");
            check(Method::GET, 303, &format!("https://{host}/"), &expected);
        }
        for host in ["b.test", "test", "aa.test", "a.test.b", "192.0.2.1"] {
            let expected = format!("GET https://{host}/  x-own");
            check(Method::GET, 303, &format!("https://{host}/"), &expected);
        }
        check(Method::POST, 307, "https://b.test/", "POST https://b.test/ {} content-type x-own");

        let expected = "GET https://u:p@b.test/  authorization x-own";
        check(Method::GET, 303, "https://u:p@b.test/", expected);
    }

    #[test]
    fn a_301_or_302_takes_no_message_to_a_foreign_host() {
        for status in [301, 302] {
            for host in ["b.test", "test", "aa.test", "192.0.2.1"] {
                check(Method::POST, status, &format!("https://{host}/x/y"), "none");
            }
            for host in ["b.a.test", "a.test:444"] {
                let url = format!("https://{host}/x/y");
                let expected = format!("POST {url} {{}} authorization content-type cookie x-own");
                check(Method::POST, status, &url, &expected);
            }
        }
    }

    #[test]
    fn encryption_is_not_given_up() {
        let of = |to: &str| format!("a redirect from https to {to} is not followed");
        check(Method::GET, 302, "http://a.test/", &of("http"));
        check(Method::GET, 302, "ftp://a.test/", &of("ftp"));
    }
}
