//! The queue of ended spans that wait for the exporter. Spans that do not fit are dropped and counted.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tocsin_service::clock::Clock;
use tokio::sync::{mpsc, oneshot};
use tracing::warn;

use super::otlp;

/// Spans in the queue.
const QUEUE: usize = 2048;

/// The entrance of the queue.
pub(crate) struct Sink {
    fraction: f64,
    queue: mpsc::Sender<QueueItem>,
    clock: Arc<dyn Clock>,
    dropped: Arc<AtomicU64>,
}

/// The exit of the queue.
pub(crate) struct Queue {
    pub(crate) items: mpsc::Receiver<QueueItem>,
    /// Spans dropped since this was last read.
    pub(crate) dropped: Arc<AtomicU64>,
}

pub(crate) enum QueueItem {
    Span(Box<otlp::SpanData>),
    /// All spans before it must be sent now.
    Flush(oneshot::Sender<()>),
}

impl Sink {
    /// Both ends of a new queue.
    pub(crate) fn new(fraction: f64, clock: Arc<dyn Clock>) -> (Arc<Self>, Queue) {
        let (queue, items) = mpsc::channel(QUEUE);
        let dropped = Arc::<AtomicU64>::default();
        let sink = Self { fraction, queue, clock, dropped: Arc::clone(&dropped) };
        (Arc::new(sink), Queue { items, dropped })
    }

    /// The share of traces that is kept, from 0 to 1.
    pub(super) fn fraction(&self) -> f64 {
        self.fraction
    }

    /// Nanoseconds since 1970.
    pub(super) fn now(&self) -> u64 {
        u64::try_from(self.clock.now().as_nanosecond()).unwrap_or(0)
    }

    pub(super) fn push(&self, span: otlp::SpanData) {
        if self.queue.try_send(QueueItem::Span(Box::new(span))).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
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
