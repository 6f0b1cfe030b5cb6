//! What the event recorder counts. Outputs are named `<type>:<name>`; without a name they are `file:<path>`, `stdout`,
//! `webhook:<scheme and host>` and `kafka:<brokers>/<topic>`.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tocsin_service::metrics::{Counter, Family, Registry};
use tokio::sync::mpsc::Sender;

pub(super) struct EventCounts {
    /// The last error of each output that is failing.
    pub(super) failures: Mutex<BTreeMap<String, String>>,
    /// By type, output, and `success` or `error`.
    pub(super) recorded: Arc<Family<Counter>>,
    pub(super) bytes: Arc<Family<Counter>>,
    /// Events that found the queue full.
    pub(super) dropped: Arc<Family<Counter>>,
    /// Events that found the queue of an output full; for Kafka also those that were given up.
    pub(super) output_drops: Arc<Family<Counter>>,
    /// By output and `timeout`, `network`, `broker` or `unknown`.
    pub(super) kafka_errors: Arc<Family<Counter>>,
}

impl EventCounts {
    /// Counts an event that an output has taken, with its size, or has lost.
    pub(super) fn record(&self, kind: &str, output: &str, bytes: Option<usize>) {
        let result = if bytes.is_some() { "success" } else { "error" };
        self.recorded.with(&[kind, output, result]).inc();

        if let Some(bytes) = bytes {
            self.bytes.with(&[kind, output]).add(bytes as u64);
        }
    }

    /// Notes how an output's latest write has ended.
    pub(super) fn set_failure(&self, output: &str, error: Option<String>) {
        let mut failures = self.failures.lock();
        match error {
            Some(error) => failures.insert(output.to_owned(), error),
            None => failures.remove(output),
        };
    }

    /// Shows also how many events wait in `queue`.
    pub(super) fn new<T: Send + 'static>(registry: &Registry, queue: &Sender<T>) -> Self {
        let queued = registry.gauge(
            "alertmanager_event_recorder_queue_length",
            "Current number of events waiting in the event recorder write queue.",
        );
        let queue = queue.downgrade();
        registry.before_render(move || {
            let length = queue.upgrade().map_or(0, |queue| queue.max_capacity() - queue.capacity());
            queued.set(f64::from(u32::try_from(length).unwrap_or(u32::MAX)));
        });
        Self {
            failures: Mutex::default(),
            recorded: registry.counters(
                "alertmanager_events_recorded_total",
                "The total number of events recorded by the event recorder.",
                &["event_type", "output", "result"],
            ),
            bytes: registry.counters(
                "alertmanager_event_recorder_bytes_written_total",
                "The total number of bytes written to the event recorder.",
                &["event_type", "output"],
            ),
            dropped: registry.counters(
                "alertmanager_events_dropped_total",
                "The total number of events dropped due to a full queue.",
                &["event_type"],
            ),
            output_drops: registry.counters(
                "alertmanager_event_output_drops_total",
                "The total number of events dropped by an output due to a full local buffer.",
                &["output"],
            ),
            kafka_errors: registry.counters(
                "alertmanager_event_kafka_produce_errors_total",
                "The total number of Kafka produce attempts that failed.",
                &["output", "error_type"],
            ),
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn counts_have_the_names_of_upstream() {
        let registry = Registry::new();
        let (events, _queue) = tokio::sync::mpsc::channel(8);
        let counts = EventCounts::new(&registry, &events);
        (0..5).for_each(|event| events.try_send(event).unwrap());
        counts.recorded.with(&["notification", "stdout", "success"]).add(3);
        counts.bytes.with(&["notification", "stdout"]).add(700);
        counts.dropped.with(&["alert_created"]).add(2);
        counts.output_drops.with(&["stdout"]).add(4);
        counts.kafka_errors.with(&["kafka:b/t", "network"]).add(6);
        let text = registry.text();
        for line in [
            r#"events_recorded_total{event_type="notification",output="stdout",result="success"} 3"#,
            r#"event_recorder_bytes_written_total{event_type="notification",output="stdout"} 700"#,
            r#"events_dropped_total{event_type="alert_created"} 2"#,
            r#"event_output_drops_total{output="stdout"} 4"#,
            r#"event_kafka_produce_errors_total{error_type="network",output="kafka:b/t"} 6"#,
            "event_recorder_queue_length 5",
        ] {
            assert!(text.contains(&format!("\nalertmanager_{line}\n")), "{line}\n{text}");
        }
    }
}
