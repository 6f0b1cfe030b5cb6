//! Spans of requests to the node, of flushes of groups with their stages, and of requests to receivers. Names and attributes are
//! upstream's. `exporter` sends them.
//!
//! The current span is a task-local value, so that no function passes it on. Without a `tracing`
//! block there are no spans, and creating one costs a look at that value.

mod attribute;
mod headers;
pub(crate) mod sink;

use std::sync::{Arc, OnceLock};

use futures_util::future::Either;
use http::{HeaderMap, request};
use opentelemetry::trace::{Span as _, SpanBuilder, Status, TraceContextExt as _};
use opentelemetry::{Context, KeyValue};

use attribute::Attribute;
pub(crate) use opentelemetry::trace::SpanKind as Kind;
pub(crate) use sink::Sink;

tokio::task_local! {
    /// The span that this task works in.
    static CURRENT: Current;
}

#[derive(Clone)]
struct Current {
    sink: Arc<Sink>,
    context: Context,
    /// The integration that is notified, which names the spans of requests to it.
    integration: &'static str,
}

/// A span, which ends when it is dropped. Without tracing it is empty.
#[derive(Default)]
pub(crate) struct Span(Option<Box<Open>>);

struct Open {
    current: Current,
    span: opentelemetry_sdk::trace::Span,
    failure: OnceLock<String>,
}

impl Span {
    /// The first span of a trace, kept with the configured probability.
    pub(crate) fn root(sink: Option<&Arc<Sink>>, name: &str) -> Self {
        sink.map_or_else(Self::default, |sink| {
            Self::begin(sink, Context::new(), name, Kind::Internal)
        })
    }

    /// The span of a received request; part of the sender's trace if its headers name one.
    pub(crate) fn server(sink: Option<&Arc<Sink>>, head: &request::Parts) -> Self {
        let Some(sink) = sink else { return Self(None) };
        let name = format!("{} {}", head.method, head.uri.path());
        let mut span = Self::begin(sink, headers::read(&head.headers), &name, Kind::Server);
        span.set("http.request.method", head.method.as_str());
        span.set("url.path", head.uri.path());
        let text = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        for (key, value) in [
            ("server.address", text(http::header::HOST)),
            ("user_agent.original", text(http::header::USER_AGENT)),
        ] {
            if let Some(value) = value {
                span.set(key, value);
            }
        }
        span
    }

    /// A child of this span.
    pub(crate) fn inner(&self, name: &str, kind: Kind) -> Self {
        self.0.as_ref().map_or_else(Self::default, |open| Self::below(&open.current, name, kind))
    }

    /// The span of a request to the integration that this task notifies.
    pub(crate) fn request(method: &http::Method) -> Self {
        let Ok(current) = CURRENT.try_with(Clone::clone) else { return Self(None) };
        let name = format!("{}/HTTP {method}", current.integration);
        let mut span = Self::below(&current, &name, Kind::Client);
        span.set("http.request.method", method.as_str());
        span
    }

    fn begin(sink: &Arc<Sink>, context: Context, name: &str, kind: Kind) -> Self {
        Self::below(&Current { sink: Arc::clone(sink), context, integration: "" }, name, kind)
    }

    fn below(parent: &Current, name: &str, kind: Kind) -> Self {
        let span = SpanBuilder::from_name(name.to_owned())
            .with_kind(kind)
            .with_start_time(parent.sink.now())
            .start_with_context(&parent.sink.tracer, &parent.context);

        // The context names the span without owning it, so that the span ends with this value.
        let context = Context::new().with_remote_span_context(span.span_context().clone());
        let current = Current { context, ..parent.clone() };
        Self(Some(Box::new(Open { current, span, failure: OnceLock::new() })))
    }

    /// Whether tracing is configured.
    pub(crate) fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// The span with an attribute.
    pub(crate) fn with(mut self, key: &'static str, value: impl Attribute) -> Self {
        self.set(key, value);
        self
    }

    /// Adds an attribute.
    pub(crate) fn set(&mut self, key: &'static str, value: impl Attribute) {
        if let Some(open) = self.0.as_mut().filter(|open| open.span.is_recording()) {
            open.span.set_attribute(KeyValue::new(key, value.into_value()));
        }
    }

    /// Marks the span as failed. The first cause stays.
    pub(crate) fn fail(&self, why: impl Into<String>) {
        if let Some(open) = &self.0 {
            open.failure.get_or_init(|| why.into());
        }
    }

    /// The span with the integration that is notified in it.
    pub(crate) fn telling(mut self, kind: &'static str) -> Self {
        if let Some(open) = &mut self.0 {
            open.current.integration = kind;
        }
        self
    }

    /// Runs `work` with this as the current span. An `async fn` would hold `work` twice.
    pub(crate) fn scope<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        match &self.0 {
            None => Either::Left(work),
            Some(open) => Either::Right(CURRENT.scope(open.current.clone(), Box::pin(work))),
        }
    }

    /// Adds `traceparent` and `tracestate` to a request.
    pub(crate) fn inject(&self, headers: &mut HeaderMap) {
        if let Some(open) = &self.0 {
            headers::write(&open.current.context, headers);
        }
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        if let Some(why) = self.failure.take() {
            self.span.set_status(Status::error(why));
        }
        self.span.end_with_timestamp(self.current.sink.now());
    }
}
