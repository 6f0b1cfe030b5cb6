//! `event_recorder`: outputs of events. Always checked, used only with the feature `event-recorder`.

use std::cell::RefCell;
use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tocsin_service::yaml::Value;

use crate::config_reader::http::{self, HttpConfig, Source, TlsConfig};
use crate::config_reader::{Block, Form};

/// Outputs of the event recorder.
#[derive(Clone, Debug, Default)]
pub struct EventRecorder {
    /// Files to which lines are appended.
    pub files: Vec<EventOutput<PathBuf>>,
    /// Outputs to standard output.
    pub stdout: Vec<EventOutput<()>>,
    /// Webhooks.
    pub webhooks: Vec<EventOutput<Webhook>>,
    /// Kafka topics.
    pub kafka: Vec<EventOutput<Kafka>>,
}

/// An output of events.
#[derive(Clone, Debug)]
pub struct EventOutput<T> {
    /// `<type>:<name>`. Alertmanager wants a name since 0.35 and refuses one before.
    pub name: Option<Arc<str>>,
    /// Where the events go.
    pub target: T,
}

/// A webhook for events.
#[derive(Clone, Debug)]
pub struct Webhook {
    /// Its address.
    pub url: Source,
    /// Settings of the client.
    pub http: HttpConfig,
    /// Timeout of a request.
    pub timeout: Duration,
    /// Most requests at a time.
    pub workers: u64,
    /// Most attempts of a request.
    pub max_retries: u64,
    /// Wait after the first attempt; it doubles up to 30 s.
    pub retry_backoff: Duration,
    /// Bounds of batches; `None` sends each event alone.
    pub batch: Option<BatchBounds>,
}

/// Bounds of a batch, which is sent when it reaches one.
#[derive(Clone, Copy, Debug)]
pub struct BatchBounds {
    /// Number of events.
    pub events: u64,
    /// Size.
    pub bytes: u64,
    /// Age of the first event.
    pub interval: Duration,
}

/// A Kafka topic for events.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are Kafka's")]
pub struct Kafka {
    pub brokers: Vec<String>,
    pub topic: String,
    pub client_id: String,
    pub format: String,
    pub compression: String,
    pub buffer_size: u64,
    pub tls: Option<TlsConfig>,
}

pub(crate) fn read(block: &mut Block<'_>) -> EventRecorder {
    let directory = block.rules.directory.clone();
    let files = outputs(block, "file_outputs", |block| {
        let path = block.path("path", Some(&directory));
        if path.as_os_str().is_empty() {
            block.missing("path");
        }
        path
    });
    let webhooks = outputs(block, "webhook_outputs", webhook);
    let kafka = outputs(block, "kafka_outputs", kafka);
    let stdout = outputs(block, "stdout_outputs", |_| ());
    EventRecorder { files, stdout, webhooks, kafka }
}

impl<T> EventOutput<T> {
    /// Label in metrics and the log; `unnamed` makes that of an output without a name.
    pub(crate) fn label(&self, unnamed: impl FnOnce() -> String) -> Arc<str> {
        self.name.clone().unwrap_or_else(|| unnamed().into())
    }
}

fn outputs<'a, T>(
    block: &mut Block<'a>,
    key: &'static str,
    read: impl Fn(&mut Block<'a>) -> T,
) -> Vec<EventOutput<T>> {
    let kind = key.trim_end_matches("_outputs");
    let names = RefCell::default();
    block.items(key, |block| EventOutput { name: name(block, kind, &names), target: read(block) })
}

/// Reads an output's name; `others` are those of the outputs before it.
fn name(block: &mut Block<'_>, kind: &str, others: &RefCell<HashSet<String>>) -> Option<Arc<str>> {
    if !block.has("name") {
        if !block.rules.shown {
            block.section().warn("Alertmanager 0.35 and later require a name for this output");
        }
        return None;
    }
    let name = block.text("name", "");
    if name.is_empty() {
        block.mistake_at("name", "must not be empty");
    } else if !others.borrow_mut().insert(name.clone()) {
        block.mistake_at("name", format!("another {kind} output has the name {name:?}"));
    }
    Some(format!("{kind}:{name}").into())
}

fn webhook(block: &mut Block<'_>) -> Webhook {
    let directory = block.rules.directory.clone();
    let url = block.source("url", "", Form::Link, &Source::None);
    if url.is_none() {
        block.missing("url");
    } else if url.is_hidden() && !block.rules.shown {
        block.mistake_at("url", "must be an absolute http or https URL");
    }
    let http = block.sub("http_config", |block| http::http(block, Some(&directory)));
    let timeout = or_default(block.duration("timeout", Duration::ZERO), Duration::from_secs(10));
    let workers = number(block, "workers", 4);
    let max_retries = number(block, "max_retries", 3);
    let backoff = block.duration("retry_backoff", Duration::ZERO);
    let retry_backoff = or_default(backoff, Duration::from_millis(500));
    let batched = block.bool("batch", false);
    let events = number(block, "batch_max_events", 100);
    let bytes = number(block, "batch_max_bytes", 1 << 20);
    let interval = block.duration("batch_flush_interval", Duration::ZERO);
    let interval = or_default(interval, Duration::from_millis(100));
    for key in ["batch_max_events", "batch_max_bytes", "batch_flush_interval"] {
        if !batched && block.has(key) {
            block.mistake_at(key, format!("{key} needs batch: true"));
        }
    }
    let batch = batched.then_some(BatchBounds { events, bytes, interval });
    Webhook {
        url,
        http: http.unwrap_or_default(),
        timeout,
        workers,
        max_retries,
        retry_backoff,
        batch,
    }
}

fn or_default(value: Duration, default: Duration) -> Duration {
    if value.is_zero() { default } else { value }
}

/// Reads a number; 0 means the default.
fn number(block: &mut Block<'_>, key: &'static str, default: u64) -> u64 {
    let value = block.section().integer_or(key, 0);
    if value < 0 {
        block.mistake_at(key, format!("{key} must not be negative"));
    }
    if value != 0 {
        block.show(key, Value::Int(value));
    }
    u64::try_from(value).ok().filter(|value| *value != 0).unwrap_or(default)
}

fn kafka(block: &mut Block<'_>) -> Kafka {
    let brokers = block.texts("brokers");
    if brokers.is_empty() || brokers.iter().any(String::is_empty) {
        block.mistake_at("brokers", "at least one broker is needed, and none may be empty");
    }
    // Without effect: events are always kept until all replicas have them, which delays nobody.
    block.word("acks", "leader", &["none", "leader", "all", ""]);
    let directory = block.rules.directory.clone();
    Kafka {
        brokers,
        topic: block.required("topic"),
        client_id: block.text("client_id", "alertmanager"),
        format: block.word("format", "json", &["json", "protobuf", ""]),
        compression: block.word("compression", "", &["", "none", "gzip", "snappy", "lz4", "zstd"]),
        buffer_size: number(block, "buffer_size", 1024),
        tls: block.sub("tls_config", |block| http::tls_keys(block, Some(&directory))),
    }
}

/// Why Tocsin cannot use an output to Kafka that is valid.
pub(super) fn impossible(kafka: &Kafka) -> Option<&'static str> {
    let colons = |broker: &String| broker.matches(':').count();
    let has_ipv6_broker = kafka.brokers.iter().any(|broker| colons(broker) > 1);

    (kafka.tls.is_some() && has_ipv6_broker).then_some(
        "IPv6 broker addresses are not supported with tls_config; use a host name or an IPv4 \
         address",
    )
}
