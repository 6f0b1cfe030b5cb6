//! The context of a trace in the headers `traceparent` and `tracestate`.

use http::{HeaderMap, HeaderName, HeaderValue};
use opentelemetry::Context;
use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator as _};
use opentelemetry_sdk::propagation::TraceContextPropagator;

/// A longer header is ignored, as the standard allows. Each queued span has a copy of `tracestate`.
const HEADER_MAX_BYTES: usize = 512;

struct Headers<T>(T);

/// The sender's context, which is empty if the headers are absent or invalid.
pub(super) fn read(headers: &HeaderMap) -> Context {
    let headers = Headers(headers);

    // The SDK would pad an ID that is too short.
    let fields = headers.get("traceparent").unwrap_or_default().split('-');
    if !fields.take(4).map(str::len).eq([2, 32, 16, 2]) {
        return Context::new();
    }
    TraceContextPropagator::new().extract_with_context(&Context::new(), &headers)
}

pub(super) fn write(context: &Context, headers: &mut HeaderMap) {
    TraceContextPropagator::new().inject_context(context, &mut Headers(headers));
}

impl Extractor for Headers<&HeaderMap> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).filter(|value| value.len() <= HEADER_MAX_BYTES)?.to_str().ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(HeaderName::as_str).collect()
    }
}

impl Injector for Headers<&mut HeaderMap> {
    fn set(&mut self, key: &str, value: String) {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(key), HeaderValue::try_from(value))
            && !value.is_empty()
        {
            self.0.insert(name, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    fn forwarded(parent: &str, state: &str) -> Vec<String> {
        let mut received = HeaderMap::new();
        received.insert("traceparent", parent.parse().unwrap());
        received.insert("tracestate", state.parse().unwrap());

        let mut sent = HeaderMap::new();
        write(&read(&received), &mut sent);
        sent.values().map(|value| value.to_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn what_is_read_is_written_again() {
        assert_eq!(forwarded(PARENT, "a=b"), [PARENT, "a=b"]);
        assert_eq!(forwarded(PARENT, "a=b, c=d"), [PARENT, "a=b,c=d"]);
        assert_eq!(forwarded(&format!("cc{}-what", &PARENT[2..]), ""), [PARENT]);
        assert_eq!(forwarded(&PARENT.replace("-01", "-03"), ""), [PARENT]);
    }

    #[test]
    fn a_long_state_is_dropped() {
        let state = format!("a={0},b={0},c={0}", "x".repeat(200));

        assert_eq!(forwarded(PARENT, &state), [PARENT]);
    }

    #[test]
    fn invalid_parents_are_none() {
        for bad in [
            "",
            "00",
            "ff-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
            "00-0AF7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
            "00-00000000000000000000000000000000-b7ad6b7169203331-01",
            "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01",
            "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01-x",
            "00-0af7651916cd43dd8448eb211c80319-b7ad6b7169203331-01",
        ] {
            assert!(forwarded(bad, "").is_empty(), "{bad}");
        }
    }
}
