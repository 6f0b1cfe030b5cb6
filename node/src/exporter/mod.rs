//! Sends ended spans to a collector by OTLP, in batches: when there are enough spans, or when the first has waited long enough.
//! Bounds are upstream's.

mod environment;
mod transport;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use opentelemetry::KeyValue;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::transform::trace::tonic::group_spans_by_resource_and_scope;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SpanData;
use tocsin_service::clock::Clock;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::client::{self, BuildError, report};
use crate::config::Tracing;
use crate::trace::sink::{Queue, QueueItem, Sink};
use transport::Exporter;

/// Spans in one batch.
const BATCH: usize = 512;
/// How long a span waits for others.
const BATCH_DELAY: Duration = Duration::from_secs(5);
/// Bound of an export with all its attempts.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(30);
/// Wait before the second attempt; it grows by half each time.
const RETRY: Duration = Duration::from_secs(5);

/// Starts the task that sends. When the sink is dropped, it sends all queued spans and ends.
/// # Errors
/// On certificates, headers or an address that cannot be used.
pub(crate) fn open(config: &Tracing, clock: &Arc<dyn Clock>) -> Result<Arc<Sink>, BuildError> {
    let exporter = Exporter::build(config, &client::environment)?;
    let (sink, queue) = Sink::new(config.sampling_fraction, Arc::clone(clock));
    tokio::spawn(run(queue, exporter));
    info!(component = "tracing", endpoint = %config.endpoint, "tracing is configured");
    Ok(sink)
}

async fn run(mut queue: Queue, exporter: Exporter) {
    let mut spans = Vec::new();
    let mut due = Instant::now();
    loop {
        let (mut flushed, mut ends) = (None, false);
        tokio::select! {
            item = queue.items.recv() => match item {
                Some(QueueItem::Span(span)) => {
                    if spans.is_empty() {
                        due = Instant::now() + BATCH_DELAY;
                    }
                    spans.push(*span);
                    if spans.len() < BATCH {
                        continue;
                    }
                }
                Some(QueueItem::Flush(done)) => flushed = Some(done),
                None => ends = true,
            },
            () = tokio::time::sleep_until(due), if !spans.is_empty() => {}
        }
        if !spans.is_empty() {
            send(&exporter, std::mem::take(&mut spans)).await;
        }
        let lost = queue.dropped.swap(0, Ordering::Relaxed);
        if lost > 0 {
            warn!(
                component = "tracing",
                spans = lost,
                "trace spans dropped because the export queue was full; check the collector, or \
                 lower sampling_fraction"
            );
        }
        if let Some(flushed) = flushed {
            // The caller may have timed out.
            let _ = flushed.send(());
        }
        if ends {
            return;
        }
    }
}

async fn send(exporter: &Exporter, spans: Vec<SpanData>) {
    let count = spans.len();
    let deadline = Instant::now() + EXPORT_TIMEOUT;
    let message = exporter.encode(&request(spans));
    let mut wait = RETRY;
    loop {
        let Err(error) = exporter.send(message.clone()).await else {
            return debug!(component = "tracing", spans = count, "spans delivered");
        };
        let left = deadline.saturating_duration_since(Instant::now());
        let pause = error.retry_after().map(|asked| asked.max(wait));
        let Some(pause) = pause.filter(|pause| *pause < left) else {
            return warn!(
                component = "tracing",
                spans = count,
                error = %report(&error),
                "spans could not be delivered to the trace collector; check tracing.endpoint"
            );
        };
        debug!(
            component = "tracing",
            spans = count,
            error = %report(&error),
            "cannot export trace spans, will retry"
        );
        tokio::time::sleep(pause).await;
        wait = wait.mul_f64(1.5);
    }
}

/// The message of one export: spans and the service that made them.
fn request(spans: Vec<SpanData>) -> ExportTraceServiceRequest {
    let resource = Resource::builder_empty().with_attributes([
        KeyValue::new("service.name", "alertmanager"),
        KeyValue::new("service.version", crate::version::VERSION),
        KeyValue::new("telemetry.sdk.name", "tocsin"),
        KeyValue::new("telemetry.sdk.language", "rust"),
        KeyValue::new("telemetry.sdk.version", env!("CARGO_PKG_VERSION")),
    ]);
    let mut resource_spans = group_spans_by_resource_and_scope(spans, &(&resource.build()).into());

    // The optional flags are left out, and only a span that has failed carries a status.
    let scopes = resource_spans.iter_mut().flat_map(|resource| &mut resource.scope_spans);
    for span in scopes.flat_map(|scope| &mut scope.spans) {
        span.flags = 0;
        span.status.take_if(|status| status.code == 0);
    }
    ExportTraceServiceRequest { resource_spans }
}

#[cfg(test)]
mod tests {
    use tocsin_testkit::{Reply, Server, Tunnel};

    use super::*;
    use crate::options::Features;

    fn exporter(keys: &str, variables: &[(&str, &str)]) -> Exporter {
        let text = format!(
            "route: {{receiver: a}}\nreceivers: [{{name: a}}]\ntracing: {{insecure: true, {keys}}}"
        );
        let config = crate::config::check(&text, "am.yml", Features::default()).unwrap();
        let env =
            |name: &str| variables.iter().find(|one| one.0 == name).map(|one| one.1.to_owned());
        Exporter::build(config.tracing.as_ref().unwrap(), &env).unwrap()
    }

    fn keys(server: &Server) -> String {
        format!("client_type: http, endpoint: '127.0.0.1:{}'", server.port)
    }

    #[tokio::test]
    async fn a_busy_collector_is_left_alone_as_long_as_it_asks() {
        let busy = |seconds| Reply::text(429, "").with_header("Retry-After", seconds);
        let server = Server::start([busy("6"), busy("10000000000000000000")]);
        send(&exporter(&keys(&server), &[]), Vec::new()).await;
        let [first, second] = &server.seen()[..] else { panic!("{:?}", server.seen()) };
        assert!(Duration::from_secs(6) <= second.at - first.at);
    }

    #[tokio::test]
    async fn the_environment_sets_path_headers_and_compression() {
        let server = Server::start([Reply::text(200, "")]);
        let variables = [
            ("OTEL_EXPORTER_OTLP_ENDPOINT", &*server.url("/otlp")),
            ("OTEL_EXPORTER_OTLP_HEADERS", "Authorization=Basic%20YQ==, x-team = db"),
            ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip"),
        ];
        send(&exporter(&keys(&server), &variables), Vec::new()).await;
        let seen = server.only();
        assert_eq!(seen.line, "POST /otlp/v1/traces HTTP/1.1");
        let headers = ["authorization", "x-team", "content-encoding"].map(|name| seen.header(name));
        assert_eq!(headers, ["Basic YQ==", "db", "gzip"]);
    }

    #[tokio::test]
    async fn grpc_asks_the_proxy_for_a_tunnel_also_without_tls() {
        let server = Server::start([Reply::text(400, "")]);
        let proxy = Tunnel::start(&server);
        let exporter = exporter("endpoint: 'otel.invalid:4317'", &[("HTTPS_PROXY", &proxy.url())]);
        assert!(exporter.send(bytes::Bytes::new()).await.is_err(), "the server has no HTTP/2");
        assert_eq!(proxy.asked()[0].line, "CONNECT otel.invalid:4317 HTTP/1.1");
    }
}
