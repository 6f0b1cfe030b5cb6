//! Requests and answers.

use std::io::Read as _;
use std::time::Duration;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use http::header::{
    CONTENT_ENCODING, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, RETRY_AFTER,
};
use http::{Method, Uri};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Body;
use jiff::Timestamp;
use tocsin_core::time;
use tocsin_service::clock::{Clock as _, SystemClock};
use url::{Position, Url};

use super::connect::Forwarded;
use super::{BoxError, FailureReason, SendError, secret_header};

/// For the body of an answer whose status is known; shorter in tests.
const BODY_TIMEOUT: Duration = Duration::from_secs(3);
/// Bytes of a receiver's answer that are kept for parsing.
const BODY_MAX_BYTES: usize = 1 << 20;
/// Bytes of an answer that errors show.
const ERROR_MAX_BYTES: usize = 64 << 10;
/// Bytes in which an HTML document declares itself.
const HTML_START_BYTES: usize = 1024;

const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// A request before authorization and configured headers.
#[derive(Clone, Debug)]
pub struct Request {
    pub(super) method: Method,
    pub(super) url: Url,
    pub(super) headers: HeaderMap,
    pub(super) body: Bytes,
}

impl Request {
    /// A request without a body.
    #[must_use]
    pub fn new(method: Method, url: Url) -> Self {
        Self { method, url, headers: HeaderMap::new(), body: Bytes::new() }
    }

    /// A request with a JSON document; see `notify::support::json::body`.
    #[must_use]
    pub fn json(method: Method, url: Url, body: impl Into<Bytes>) -> Self {
        Self { body: body.into(), ..Self::new(method, url).header(CONTENT_TYPE, JSON) }
    }

    /// A request with a body of the content type `kind`.
    pub(crate) fn with_body(method: Method, url: Url, kind: &'static str, body: Vec<u8>) -> Self {
        let request = Self::new(method, url).header(CONTENT_TYPE, HeaderValue::from_static(kind));
        Self { body: body.into(), ..request }
    }

    pub(crate) fn body_len(&self) -> usize {
        self.body.len()
    }

    /// Sets a header.
    #[must_use]
    pub fn header(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.append(name, value);
        self
    }

    #[cfg(test)]
    pub(crate) fn header_text(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or("")
    }

    /// Adds a header whose value is never printed.
    /// # Errors
    /// When the value has characters that no header may have.
    pub(crate) fn secret(self, name: HeaderName, value: &str) -> Result<Self, SendError> {
        let value = secret_header(value).map_err(|_| {
            SendError::invalid(format!("the value of the header {name} is not valid"))
        })?;
        Ok(self.header(name, value))
    }

    /// The request for the network, without user and password of the URL.
    pub(super) fn message(&self) -> Result<http::Request<Full<Bytes>>, BoxError> {
        let place = &self.url[Position::BeforeHost..Position::AfterQuery];
        let mut message = http::Request::new(Full::new(self.body.clone()));
        *message.method_mut() = self.method.clone();
        *message.uri_mut() = Uri::try_from([self.url.scheme(), "://", place].concat())?;
        *message.headers_mut() = self.headers.clone();
        Ok(message)
    }
}

/// A server's answer.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The response's headers.
    pub headers: HeaderMap,
    /// Whether the response has come through a proxy that may have made it.
    pub(crate) is_forwarded: bool,
    /// `Content-Type` as sent, or empty.
    pub(crate) content_type: String,
    /// The wait that `Retry-After` asks for.
    pub(crate) retry_after: Duration,
    /// Of a receiver's answer at most 1 MiB.
    pub body: Vec<u8>,
    /// Whether the body is complete. If not, the status alone says whether the message was accepted.
    pub(crate) whole: bool,
}

impl Answer {
    /// Reads up to 1 MiB of a receiver's answer; the connection of a longer one is closed. The status says whether the message was
    /// accepted, so a body that breaks off or does not end is no error.
    pub(super) async fn read<B>(response: http::Response<B>) -> Self
    where
        B: Body<Data = Bytes> + Unpin,
    {
        let (mut answer, mut body, gzip) = Self::begin(response);
        let all = receive(&mut body, BODY_MAX_BYTES, &mut answer.body);
        answer.whole = matches!(tokio::time::timeout(BODY_TIMEOUT, all).await, Ok(Ok(_)));
        if gzip && unpack(&mut answer.body, BODY_MAX_BYTES).is_err() {
            answer.whole = false;
        }
        answer
    }

    /// Reads the whole answer; `None` if it is longer than `max_bytes`.
    /// # Errors
    /// When it breaks off.
    pub(super) async fn read_whole<B>(
        response: http::Response<B>,
        max_bytes: usize,
    ) -> Result<Option<Self>, BoxError>
    where
        B: Body<Data = Bytes, Error: Into<BoxError>> + Unpin,
    {
        let (mut answer, mut body, gzip) = Self::begin(response);
        let mut ends = receive(&mut body, max_bytes, &mut answer.body).await.map_err(Into::into)?;
        if ends && gzip {
            unpack(&mut answer.body, max_bytes)?;
            ends = answer.body.len() < max_bytes;
        }

        Ok(ends.then_some(answer))
    }

    /// An answer without its body, and whether that is compressed: some servers do so unasked.
    fn begin<B>(response: http::Response<B>) -> (Self, B, bool) {
        let text = |name| response.headers().get(name).and_then(|value| value.to_str().ok());
        let gzip = text(CONTENT_ENCODING).is_some_and(|name| name.eq_ignore_ascii_case("gzip"));
        let content_type = text(CONTENT_TYPE).unwrap_or("").to_owned();
        let status = response.status().as_u16();
        let retry_after = retry_after(response.headers());

        let (head, body) = response.into_parts();
        let answer = Self {
            status,
            headers: head.headers,
            is_forwarded: head.extensions.get::<Forwarded>().is_some(),
            content_type,
            retry_after,
            body: Vec::new(),
            whole: true,
        };
        (answer, body, gzip)
    }

    /// Whether the status is 2xx.
    #[must_use]
    pub fn success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Whether the body is a whole web page. Many scripts label a short "OK" as HTML, so the
    /// content type says nothing.
    pub(super) fn is_html_document(&self) -> bool {
        let start = &self.body[..self.body.len().min(HTML_START_BYTES)];
        let start = String::from_utf8_lossy(start).to_ascii_lowercase();

        start.trim_start_matches('\u{feff}').trim_start().starts_with('<')
            && (start.contains("<!doctype html") || start.contains("<html"))
    }

    /// The body as text, at most 64 KiB of it.
    pub(crate) fn text(&self) -> String {
        let cut = &self.body[..self.body.len().min(ERROR_MAX_BYTES)];
        String::from_utf8_lossy(cut).trim_end().to_owned()
    }

    /// Checks that the status is 2xx.
    /// # Errors
    /// With the body as detail; retryable for 429 and 5xx.
    pub(crate) fn check(&self) -> Result<(), SendError> {
        if self.success() { Ok(()) } else { Err(self.failure("")) }
    }

    /// The error of an answer that says "too many requests" in another way than by 429.
    pub(crate) fn rate_limited(&self, what: impl Into<String>) -> SendError {
        self.retryable(what).with_reason(FailureReason::RateLimited)
    }

    /// The error of an answer whose status is not 2xx. Without a `detail`, it quotes the body.
    pub(crate) fn failure(&self, detail: &str) -> SendError {
        let what = self.describe(detail);

        match self.status {
            429 | 503 => self.retryable(what),
            // A gateway may have timed out on a server that has accepted the message.
            500..=599 => self.retryable(what).uncertain(),
            status => {
                SendError::refused(what, FailureReason::of_status(status)).with_status(Some(status))
            }
        }
    }

    /// The error of a response that is not in the service's format, such as a gateway's page.
    /// It is retried at any status.
    pub(crate) fn unexpected(&self) -> SendError {
        self.retryable(self.describe(""))
    }

    fn retryable(&self, what: impl Into<String>) -> SendError {
        let error = SendError::unavailable(what, FailureReason::of_status(self.status));
        error.after(self.retry_after).with_status(Some(self.status))
    }

    fn describe(&self, detail: &str) -> String {
        let problem = if self.success() { "cannot parse the response with" } else { "unexpected" };
        let detail = if detail.is_empty() { &self.text() } else { detail };
        let separator = if detail.is_empty() { "" } else { ": " };
        let may_be_proxy = self.is_forwarded && matches!(self.status, 403 | 500..);
        let via = if may_be_proxy { " through the proxy" } else { "" };

        format!("{problem} status code {}{via}{separator}{detail}", self.status)
    }
}

/// The wait that an answer asks for; zero if there is none.
pub(crate) fn retry_after(headers: &HeaderMap) -> Duration {
    let text = headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    text.map_or(Duration::ZERO, |text| wait(text, SystemClock.now()))
}

/// The wait of `Retry-After`: seconds or a date; zero if it is neither.
fn wait(text: &str, now: Timestamp) -> Duration {
    if let Ok(seconds) = text.trim().parse() {
        return Duration::try_from_secs_f64(seconds).unwrap_or_default();
    }
    let date = jiff::fmt::rfc2822::parse(text);
    date.map_or(Duration::ZERO, |date| time::since(date.timestamp(), now))
}

/// Appends up to `max` bytes of a body to `into`; returns whether it ended before.
async fn receive<B>(from: &mut B, max: usize, into: &mut Vec<u8>) -> Result<bool, B::Error>
where
    B: Body<Data = Bytes> + Unpin,
{
    while let Some(frame) = from.frame().await {
        let Ok(chunk) = frame?.into_data() else { continue };
        let room = max - into.len();
        into.extend_from_slice(&chunk[..chunk.len().min(room)]);
        if room <= chunk.len() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Decompresses gzip up to `max` bytes; what follows a fault in the data is missing.
fn unpack(body: &mut Vec<u8>, max: usize) -> std::io::Result<()> {
    let packed = std::mem::take(body);
    MultiGzDecoder::new(&*packed).take(max as u64).read_to_end(body).map(drop)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    fn answer(body: &[u8]) -> http::Response<Full<Bytes>> {
        let body = Full::new(Bytes::copy_from_slice(body));
        http::Response::builder().header(CONTENT_ENCODING, "gzip").body(body).unwrap()
    }

    fn packed(text: &[u8]) -> Vec<u8> {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(text).unwrap();
        gzip.finish().unwrap()
    }

    #[test]
    fn a_server_asks_for_a_wait_in_seconds_or_until_a_date() {
        let now = "2026-11-24T10:00:00Z".parse().unwrap();
        for (text, seconds) in [
            ("120", 120),
            (" 7 ", 7),
            ("Tue, 24 Nov 2026 10:01:30 GMT", 90),
            ("Tue, 24 Nov 2026 09:00:00 GMT", 0),
            ("2.0", 2),
            ("NaN", 0),
            ("-5", 0),
            ("soon", 0),
        ] {
            assert_eq!(wait(text, now), Duration::from_secs(seconds), "{text}");
        }
    }

    #[tokio::test]
    async fn a_packed_answer_is_unpacked() {
        let body = packed(b"no such channel");
        let read = Answer::read(answer(&body)).await;
        assert_eq!((read.text().as_str(), read.whole), ("no such channel", true));

        let within = async |bytes| Answer::read_whole(answer(&body), bytes).await.unwrap();
        assert_eq!(within(100).await.unwrap().body, b"no such channel");
        assert!(within(10).await.is_none());
    }

    #[tokio::test]
    async fn a_packed_answer_that_breaks_off_is_not_whole() {
        let body = packed(b"no such channel");
        let body = &body[..body.len() - 4];
        assert!(!Answer::read(answer(body)).await.whole);
        Answer::read_whole(answer(body), 100).await.unwrap_err();
    }

    #[tokio::test]
    async fn a_small_answer_does_not_become_a_huge_one() {
        let read = Answer::read(answer(&packed(&vec![b' '; 3 * BODY_MAX_BYTES]))).await;
        assert_eq!(read.body.len(), BODY_MAX_BYTES);
    }
}
