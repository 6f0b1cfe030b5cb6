//! OTLP over HTTP and over gRPC, which is a POST by HTTP/2 whose answer ends with trailers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, header};
use http_body_util::{BodyExt as _, Full};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use prost::Message as _;
use tracing::warn;

use super::environment::{self, Variables};
use crate::client::tls::{self, Material};
use crate::client::{
    BoxError, BuildError, Connections, Proxies, Version, retry_after, secret_header,
};
use crate::config::Tracing;
use crate::config_reader::http::{ProxyConfig, Source};
use crate::gzip;

/// Default bound of one attempt.
const TIMEOUT: Duration = Duration::from_secs(10);
const CALL: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
/// Read from an answer; the rest is ignored.
const ANSWER_MAX_BYTES: usize = 64 << 10;

/// The client of a collector.
pub(super) struct Exporter {
    connections: Connections,
    url: Uri,
    timeout: Duration,
    headers: HeaderMap,
    is_grpc: bool,
    gzip: bool,
}

/// Why an export failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ExportError {
    /// No connection, or it broke.
    #[error("cannot reach the trace collector")]
    Network(#[source] BoxError),
    /// HTTP: status and `Retry-After`.
    #[error("the trace collector returned {0}")]
    Status(u16, Duration),
    /// gRPC: code and text.
    #[error("the trace collector returned gRPC code {0}: {1}")]
    Code(u32, String),
}

impl ExportError {
    /// The least wait before another attempt; `None` if that would fail, too.
    pub(super) fn retry_after(&self) -> Option<Duration> {
        match self {
            Self::Network(_) | Self::Code(1 | 4 | 8 | 10 | 11 | 14 | 15, _) => Some(Duration::ZERO),
            Self::Status(429 | 502 | 503 | 504, wait) => Some(*wait),
            Self::Status(..) | Self::Code(..) => None,
        }
    }
}

impl Exporter {
    /// Reads the environment, certificates and headers.
    pub(super) fn build(config: &Tracing, env: Variables<'_>) -> Result<Self, BuildError> {
        let (config, path) = &environment::completed(config, env);
        let is_grpc = config.client_type == "grpc";
        let scheme = if config.insecure { "http" } else { "https" };
        let path = if is_grpc { CALL } else { path };
        let url = Uri::try_from(format!("{scheme}://{}{path}", config.endpoint))
            .map_err(|error| BuildError::new("tracing endpoint", error))?;
        let timeout = if config.timeout.is_zero() { TIMEOUT } else { config.timeout };
        let mut headers = extra_headers(config)?;
        let kind = if is_grpc { "application/grpc" } else { "application/x-protobuf" };
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
        let gzip = HeaderValue::from_static("gzip");
        if is_grpc {
            headers.insert(header::TE, HeaderValue::from_static("trailers"));
            let limit = HeaderValue::try_from(format!("{}m", timeout.as_millis()));
            headers.extend(limit.ok().map(|limit| (GRPC_TIMEOUT, limit)));
        }
        if config.gzip {
            headers.insert(if is_grpc { GRPC_ENCODING } else { header::CONTENT_ENCODING }, gzip);
        }
        let connections = connections(config, is_grpc, env)?;
        Ok(Self { connections, url, timeout, headers, is_grpc, gzip: config.gzip })
    }

    /// The body of a request.
    pub(super) fn encode(&self, request: &ExportTraceServiceRequest) -> Bytes {
        let mut message = request.encode_to_vec();
        if self.gzip {
            message = gzip::compress(&message, 6);
        }
        if !self.is_grpc {
            return message.into();
        }
        let mut frame = vec![u8::from(self.gzip)];
        frame.extend_from_slice(&u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes());
        frame.extend_from_slice(&message);
        frame.into()
    }

    /// One attempt.
    pub(super) async fn send(&self, message: Bytes) -> Result<(), ExportError> {
        let attempt = tokio::time::timeout(self.timeout, self.post(message));
        let late = |_| format!("no response within {:?}", self.timeout);
        attempt.await.map_err(|elapsed| ExportError::Network(late(elapsed).into()))?
    }

    async fn post(&self, message: Bytes) -> Result<(), ExportError> {
        let mut request = http::Request::new(Full::new(message));
        *request.method_mut() = Method::POST;
        *request.uri_mut() = self.url.clone();
        *request.headers_mut() = self.headers.clone();
        let response = self.connections.request(request).await;
        let response = response.map_err(|error| ExportError::Network(error.into()))?;
        let status = response.status();
        if !status.is_success() {
            return Err(ExportError::Status(status.as_u16(), retry_after(response.headers())));
        }
        let (head, mut body) = response.into_parts();
        let mut outcome = grpc_outcome(&head.headers);
        let mut answer = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| ExportError::Network(error.into()))?;
            if let Some(trailers) = frame.trailers_ref() {
                outcome = outcome.or(grpc_outcome(trailers));
            } else if let Some(data) = frame.data_ref() {
                let room = ANSWER_MAX_BYTES.saturating_sub(answer.len());
                answer.extend_from_slice(&data[..data.len().min(room)]);
            }
        }
        if self.is_grpc {
            let missing = || (2, "no status".to_owned());
            let (code, text) = outcome.unwrap_or_else(missing);
            if code != 0 {
                return Err(ExportError::Code(code, text));
            }
        }
        complain(answer.get(if self.is_grpc { 5.. } else { 0.. }).unwrap_or_default());
        Ok(())
    }
}

const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
const GRPC_ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");

fn connections(
    config: &Tracing,
    is_grpc: bool,
    env: Variables<'_>,
) -> Result<Connections, BuildError> {
    let material = Material::read_blocking(&config.tls).map_err(tls::unreadable)?;
    let proxies = ProxyConfig { from_environment: true, ..ProxyConfig::default() };
    let proxies = Proxies::read(&proxies, env)?;
    let (proxies, version) =
        if is_grpc { (proxies.tunnels(), Version::Two) } else { (proxies, Version::One) };
    Connections::build(&config.tls, &material, proxies, version, &Arc::default())
}

/// Reads the configured headers, the first value of each; as in upstream, files are refused.
fn extra_headers(config: &Tracing) -> Result<HeaderMap, BuildError> {
    let mut headers = HeaderMap::new();
    for (name, values) in &config.headers {
        let bad = |error: http::Error| BuildError::new(format!("tracing header {name}"), error);
        let key = HeaderName::try_from(name).map_err(|error| bad(error.into()))?;
        match values.first() {
            Some(Source::Inline(text)) => {
                let value = secret_header(text.reveal()).map_err(|error| bad(error.into()))?;
                headers.insert(key, value);
            }
            Some(Source::File(_)) => {
                let text = "header files are not supported for tracing configuration";
                return Err(BuildError::plain(text));
            }
            Some(Source::None) | None => {}
        }
    }
    Ok(headers)
}

/// `grpc-status` and `grpc-message`, in the trailers or, if there is nothing else, in the head.
fn grpc_outcome(headers: &HeaderMap) -> Option<(u32, String)> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let code = text("grpc-status")?.parse().unwrap_or(2);
    let message = percent_encoding::percent_decode_str(text("grpc-message").unwrap_or_default());
    Some((code, message.decode_utf8_lossy().into_owned()))
}

/// Logs spans that the collector refused in an export that it accepted.
fn complain(answer: &[u8]) {
    let partly =
        ExportTraceServiceResponse::decode(answer).ok().and_then(|answer| answer.partial_success);
    if let Some(part) = partly.filter(|part| part.rejected_spans > 0) {
        let (spans, why) = (part.rejected_spans, part.error_message.as_str());
        warn!(component = "tracing", spans, why, "the trace collector rejected some spans");
    }
}
