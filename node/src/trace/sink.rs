//! The tracer, and the queue of ended spans that wait for the exporter. Spans that do not fit are
//! dropped and counted.
//!
//! The SDK's batch processor is not used: it panics without a thread, and dropping it blocks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry::{Context, InstrumentationScope};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{
    Sampler, SdkTracer, SdkTracerProvider, Span, SpanData, SpanProcessor,
};
use tocsin_core::time;
use tocsin_service::clock::Clock;
use tokio::sync::{mpsc, oneshot};
use tracing::warn;

/// Spans in the queue.
const QUEUE: usize = 2048;

/// Starts spans, which enter the queue when they end.
pub(crate) struct Sink {
    pub(super) tracer: SdkTracer,
    queue: mpsc::Sender<QueueItem>,
    clock: Arc<dyn Clock>,
}

/// The exit of the queue.
pub(crate) struct Queue {
    pub(crate) items: mpsc::Receiver<QueueItem>,
    /// Spans dropped since this was last read.
    pub(crate) dropped: Arc<AtomicU64>,
}

pub(crate) enum QueueItem {
    Span(Box<SpanData>),
    /// All spans before it must be sent now.
    Flush(oneshot::Sender<()>),
}

impl Sink {
    /// Both ends of a new queue. `fraction` is the share of new traces that is kept, from 0 to 1.
    pub(crate) fn new(fraction: f64, clock: Arc<dyn Clock>) -> (Arc<Self>, Queue) {
        let (queue, items) = mpsc::channel(QUEUE);
        let dropped = Arc::<AtomicU64>::default();

        let scope = InstrumentationScope::builder("tocsin").with_version(env!("CARGO_PKG_VERSION"));
        let tracer = SdkTracerProvider::builder()
            .with_sampler(Sampler::ParentBased(Box::new(Sampler::TraceIdRatioBased(fraction))))
            .with_span_processor(Entrance { queue: queue.clone(), dropped: Arc::clone(&dropped) })
            .build()
            .tracer_with_scope(scope.build());

        (Arc::new(Self { tracer, queue, clock }), Queue { items, dropped })
    }

    pub(super) fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + time::since(self.clock.now(), Timestamp::UNIX_EPOCH)
    }

    /// Waits until all queued spans are sent, for at most `limit`.
    pub(crate) async fn flush(&self, limit: Duration) {
        let flushed = async {
            let (done, flushed) = oneshot::channel();
            if self.queue.send(QueueItem::Flush(done)).await.is_ok() {
                // An error means that the exporter has ended.
                let _ = flushed.await;
            }
        };
        if tokio::time::timeout(limit, flushed).await.is_err() {
            warn!(component = "tracing", "some trace spans were not exported before shutdown");
        }
    }
}

#[derive(Debug)]
struct Entrance {
    queue: mpsc::Sender<QueueItem>,
    dropped: Arc<AtomicU64>,
}

impl SpanProcessor for Entrance {
    fn on_start(&self, _: &mut Span, _: &Context) {}

    fn on_end(&self, span: SpanData) {
        if self.queue.try_send(QueueItem::Span(Box::new(span))).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    /// The exporter empties the queue once the queue has closed.
    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tocsin_service::clock::SystemClock;

    use super::*;
    use crate::trace::Span;

    #[test]
    fn sampled_spans_are_queued_or_counted() {
        for (fraction, expected) in [(0.0, (0, 0)), (1.0, (QUEUE, 3))] {
            let (sink, queue) = Sink::new(fraction, Arc::new(SystemClock));
            for _ in 0..QUEUE + 3 {
                drop(Span::root(Some(&sink), "flush"));
            }

            assert_eq!((queue.items.len(), queue.dropped.load(Ordering::Relaxed)), expected);
        }
    }
}
