//! Writes events to a Kafka topic: in order, many in a request, each until the broker has accepted it. Settings that the library
//! does not support are refused when the configuration is read.

mod protobuf;

use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rskafka::chrono::DateTime;
use rskafka::client::ClientBuilder;
use rskafka::client::error::{Error, ProtocolError};
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::record::Record;
use rskafka::{BackoffConfig, BackoffError, ConnectionError};
use rustls::ClientConfig;
use tocsin_service::clock::{Clock, SystemClock};
use tocsin_service::{address, host, trust};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{info, warn};

use super::counts::EventCounts;
use super::instance;
use crate::client::{BuildError, report, tls};
use crate::config;
use crate::notify::NotifierEnv;

/// For a connection to the partition's leader, and for each request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Retries of the library itself, which cover idle connections that were closed and a new leader.
const LIBRARY_RETRY_TIMEOUT: Duration = Duration::from_secs(1);
/// Half the wait after the first failure; it doubles with each further one.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// Longest wait after a failure.
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Most events in a request.
const REQUEST_MAX_EVENTS: usize = 100;
/// Most bytes in a request, unless one event has more. Brokers accept 1 MiB by default.
const REQUEST_MAX_BYTES: usize = 900_000;

/// The recorder's handle of the output.
pub(super) struct KafkaOutput {
    name: Arc<str>,
    key: Arc<str>,
    binary: bool,
    events: mpsc::Sender<Record>,
    counts: Arc<EventCounts>,
    /// Deadline for a broker that cannot be reached, once the output is closed.
    closing: watch::Sender<Option<Instant>>,
    task: JoinHandle<()>,
}

impl KafkaOutput {
    /// # Errors
    /// When the TLS files cannot be used, and when any network is denied, because brokers name the addresses of others.
    pub(super) fn start(
        name: &Arc<str>,
        config: &config::Kafka,
        parts: &NotifierEnv,
        counts: Arc<EventCounts>,
    ) -> Result<Self, BuildError> {
        if !parts.deny.is_empty() {
            let why = "Kafka outputs cannot be used with --receivers.deny-cidr, because brokers \
                can redirect the client to other addresses";
            return Err(BuildError::plain(why));
        }
        client_tls(config)?;
        let key = instance();
        let capacity = usize::try_from(config.buffer_size).unwrap_or(usize::MAX);
        let (events, queue) = mpsc::channel(capacity.min(Semaphore::MAX_PERMITS));
        let (closing, closed) = watch::channel(None);
        let writer = KafkaWriter {
            name: Arc::clone(name),
            key: Arc::clone(&key),
            config: config.clone(),
            queue,
            closing: closed,
            counts: Arc::clone(&counts),
            failures: 0,
        };
        let task = tokio::spawn(writer.run());
        let binary = config.format == "protobuf";
        Ok(Self { name: Arc::clone(name), key, binary, events, counts, closing, task })
    }

    /// Queues an event, given as JSON, unless the queue is full; returns the number of bytes for Kafka.
    pub(super) fn queue(&self, event: &Bytes) -> usize {
        let value = if self.binary { protobuf::encode(event) } else { event.to_vec() };
        let size = value.len();
        let record = Record {
            key: Some(self.key.as_bytes().to_vec()),
            value: Some(value),
            headers: BTreeMap::new(),
            timestamp: DateTime::from_timestamp_millis(SystemClock.now().as_millisecond())
                .unwrap_or_default(),
        };
        if self.events.try_send(record).is_err() {
            self.counts.output_drops.with(&[&self.name]).inc();
            warn!(
                component = "eventrecorder",
                output = %self.name,
                "event dropped because the Kafka queue is full; check the brokers"
            );
        }
        size
    }

    /// Writes the queue, then ends. For a broker that cannot be reached it waits at most `patience`.
    pub(super) async fn close(self, patience: Duration) {
        self.closing.send_replace(Some(Instant::now() + patience));
        drop(self.events);
        // A panic of the task was logged.
        let _ = self.task.await;
    }
}

/// The state of the task that writes.
struct KafkaWriter {
    name: Arc<str>,
    key: Arc<str>,
    config: config::Kafka,
    queue: mpsc::Receiver<Record>,
    closing: watch::Receiver<Option<Instant>>,
    counts: Arc<EventCounts>,
    /// Failures since the last success.
    failures: u32,
}

impl KafkaWriter {
    async fn run(mut self) {
        let mut waiting = Waiting::default();
        loop {
            // Connects before the first event, so that the log reports wrong settings at once.
            let found = tokio::select! {
                found = timeout(TIMEOUT, self.connect()) => found.unwrap_or(Err(KafkaError::Slow)),
                () = self.over() => break,
            };
            let written = match found {
                Ok(topic) => self.write_all(&topic, &mut waiting).await,
                Err(failure) => Err(failure),
            };
            let Err(failure) = written else { return };
            self.failures += 1;
            self.log(&failure);
            let pause = BACKOFF_MIN.saturating_mul(1 << self.failures.min(16)).min(BACKOFF_MAX);
            tokio::select! {
                () = sleep(pause) => {}
                () = self.over() => break,
            }
        }
        let left = waiting.events.len() + self.queue.len();
        if left > 0 {
            self.counts.output_drops.with(&[&self.name]).add(left as u64);
            warn!(
                component = "eventrecorder",
                output = %self.name,
                events = left,
                "dropped unsent events while closing the Kafka output"
            );
        }
    }

    /// Writes the queue until the recorder has closed it and it is empty.
    async fn write_all(
        &mut self,
        topic: &PartitionClient,
        waiting: &mut Waiting,
    ) -> Result<(), KafkaError> {
        info!(component = "eventrecorder", output = %self.name, partition = topic.partition(), "connected to Kafka");
        while !waiting.events.is_empty()
            || self.queue.recv_many(&mut waiting.events, REQUEST_MAX_EVENTS).await > 0
        {
            let events = waiting.next();
            let count = events.len();
            let written = topic.produce(events.to_vec(), compression(&self.config));
            let written = timeout(TIMEOUT, written).await.map_err(|_| KafkaError::Slow)?;
            match written.map_err(KafkaError::from) {
                Ok(_) => {
                    waiting.written(count);
                    self.failures = 0;
                    self.counts.set_failure(&self.name, None);
                }
                Err(failure) if !failure.is_of_the_event() => return Err(failure),
                Err(failure) => {
                    if waiting.refused(count) {
                        self.log(&failure);
                        self.counts.output_drops.with(&[&self.name]).inc();
                    }
                }
            }
        }
        Ok(())
    }

    /// Connects to the node's partition, which has all its events, so that they stay in order.
    async fn connect(&self) -> Result<PartitionClient, KafkaError> {
        let brokers = self.config.brokers.iter().map(|broker| address(broker)).collect();
        let backoff =
            BackoffConfig { deadline: Some(LIBRARY_RETRY_TIMEOUT), ..BackoffConfig::default() };
        let mut client = ClientBuilder::new(brokers)
            .client_id(self.config.client_id.as_str())
            .backoff_config(backoff);
        // Read for each connection, because certificates are renewed.
        let config = self.config.clone();
        let tls = host::compute(move || client_tls(&config)).await.map_err(|_| KafkaError::Slow)?;
        if let Some(tls) = tls.map_err(KafkaError::Tls)? {
            client = client.tls_config(tls);
        }
        let client = client.build().await?;
        let topics = client.list_topics().await?;
        let topic = topics.into_iter().find(|topic| topic.name == self.config.topic);
        let partitions: Vec<i32> =
            topic.map_or_default(|topic| topic.partitions.into_iter().collect());
        let hash = murmur2(self.key.as_bytes()) as usize & 0x7fff_ffff;
        let partition = partitions.get(hash.checked_rem(partitions.len()).unwrap_or(0));
        let Some(partition) = partition else { return Err(KafkaError::NoTopic) };
        let handling = UnknownTopicHandling::Error;
        Ok(client.partition_client(self.config.topic.as_str(), *partition, handling).await?)
    }

    fn log(&self, failure: &KafkaError) {
        self.counts.kafka_errors.with(&[&self.name, failure.kind()]).inc();
        self.counts.set_failure(&self.name, Some(report(failure)));
        warn!(component = "eventrecorder", output = %self.name, attempt = self.failures, error = %report(failure), "events cannot be written to Kafka");
    }

    /// Ends at the deadline for a broker that cannot be reached.
    async fn over(&self) {
        let mut closing = self.closing.clone();
        let until = closing.wait_for(Option::is_some).await.ok().and_then(|until| *until);
        // Without a deadline the recorder is gone.
        if let Some(until) = until {
            sleep_until(until).await;
        }
    }
}

/// Events that were taken from the queue and are not written, oldest first.
struct Waiting {
    events: Vec<Record>,
    /// Most events of the next request.
    most: usize,
}

impl Default for Waiting {
    fn default() -> Self {
        Self { events: Vec::new(), most: REQUEST_MAX_EVENTS }
    }
}

impl Waiting {
    /// Events of the next request.
    fn next(&self) -> &[Record] {
        let mut bytes = 0;
        let fitting = self.events.iter().take(self.most).take_while(|event| {
            bytes += event.approximate_size();
            bytes <= REQUEST_MAX_BYTES
        });
        let count = fitting.count().max(1);
        &self.events[..count.min(self.events.len())]
    }

    fn written(&mut self, count: usize) {
        self.events.drain(..count);
        self.most = (self.most * 2).min(REQUEST_MAX_EVENTS);
    }

    /// Handles the refusal of a request with `count` events: they are sent one by one, and an event that is refused alone is dropped.
    /// Returns whether one was dropped.
    fn refused(&mut self, count: usize) -> bool {
        self.most = 1;
        if count == 1 {
            self.events.remove(0);
        }
        count == 1
    }
}

/// A failure to write events.
#[derive(Debug, thiserror::Error)]
enum KafkaError {
    #[error("no response in time")]
    Slow,
    /// A text with the broker and the cause.
    #[error("{0}")]
    Network(String),
    #[error("the broker returned {0}")]
    Refused(ProtocolError),
    #[error("the topic does not exist, or this client is not authorized to access it")]
    NoTopic,
    #[error("tls_config cannot be used")]
    Tls(#[source] BuildError),
}

impl KafkaError {
    /// The label of metrics.
    fn kind(&self) -> &'static str {
        match self {
            Self::Slow => "timeout",
            Self::Network(_) => "network",
            Self::Refused(_) | Self::NoTopic => "broker",
            Self::Tls(_) => "unknown",
        }
    }

    /// Whether the event itself is refused, so that no retry can succeed.
    fn is_of_the_event(&self) -> bool {
        use ProtocolError::{InvalidRecord, InvalidTimestamp, MessageTooLarge, RecordListTooLarge};
        matches!(
            self,
            Self::Refused(InvalidRecord | InvalidTimestamp | MessageTooLarge | RecordListTooLarge)
        )
    }
}

impl From<Error> for KafkaError {
    fn from(error: Error) -> Self {
        // The library wraps errors that it has retried.
        let error = match error {
            Error::RetryFailed(BackoffError::DeadlineExceded { source, .. })
            | Error::Connection(ConnectionError::RetryFailed(BackoffError::DeadlineExceded {
                source,
                ..
            })) => match source.downcast::<Error>() {
                Ok(error) => *error,
                Err(other) => return Self::Network(plain(&other.to_string())),
            },
            other => other,
        };
        match error {
            Error::ServerError { protocol_error, .. } => Self::Refused(protocol_error),
            other => Self::Network(plain(&other.to_string())),
        }
    }
}

/// The library's text for brokers that cannot be reached, without the system's error numbers.
fn plain(text: &str) -> String {
    let text = text.strip_prefix("Multiple errors occured: ").unwrap_or(text);
    let mut parts = text.split(" (os error ");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + part.split_once(')').map_or("", |(_, rest)| rest))
}

/// Waits for files.
fn client_tls(config: &config::Kafka) -> Result<Option<Arc<ClientConfig>>, BuildError> {
    let Some(config) = &config.tls else { return Ok(None) };
    if tls::uses_system_store(config) {
        trust::system::load();
    }

    let material = tls::Material::read_blocking(config).map_err(tls::unreadable)?;
    tls::client_config(config, &material).map(|tls| Some(Arc::new(tls)))
}

fn compression(config: &config::Kafka) -> Compression {
    match config.compression.as_str() {
        "gzip" => Compression::Gzip,
        "lz4" => Compression::Lz4,
        "snappy" => Compression::Snappy,
        "zstd" => Compression::Zstd,
        _ => Compression::NoCompression,
    }
}

/// Adds Kafka's port to an address without a port.
fn address(broker: &str) -> String {
    match address::split(broker) {
        _ if broker.parse::<Ipv6Addr>().is_ok() => format!("[{broker}]:9092"),
        Some(_) => broker.to_owned(),
        None => format!("{broker}:9092"),
    }
}

/// Hash of a key by which Kafka's clients choose the partition.
/// Source: apache/kafka, `Utils.murmur2`.
fn murmur2(key: &[u8]) -> u32 {
    const FACTOR: u32 = 0x5bd1_e995;
    let length = u32::try_from(key.len()).unwrap_or(u32::MAX);
    let (words, rest) = key.as_chunks::<4>();
    let mut hash = 0x9747_b28c ^ length;
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(FACTOR);
        hash = hash.wrapping_mul(FACTOR) ^ (word ^ word >> 24).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let word = rest.iter().rev().fold(0, |word, byte| word << 8 | u32::from(*byte));
        hash = (hash ^ word).wrapping_mul(FACTOR);
    }
    hash = (hash ^ hash >> 13).wrapping_mul(FACTOR);
    hash ^ hash >> 15
}

#[cfg(test)]
mod tests {
    use tocsin_service::metrics::Registry;

    use super::*;
    use crate::client::Deny;
    use crate::options::Features;

    const ROUTE: &str = "route: {receiver: a}\nreceivers: [{name: a}]\n";

    fn waiting(sizes: &[usize]) -> Waiting {
        let event = |size: &usize| Record {
            key: None,
            value: Some(vec![0; *size]),
            headers: BTreeMap::new(),
            timestamp: DateTime::default(),
        };
        Waiting { events: sizes.iter().map(event).collect(), ..Waiting::default() }
    }

    #[test]
    fn a_request_has_bounds_and_at_least_one_event() {
        assert_eq!(waiting(&[1; 250]).next().len(), REQUEST_MAX_EVENTS);
        assert_eq!(waiting(&[REQUEST_MAX_BYTES / 2; 4]).next().len(), 2);
        assert_eq!(waiting(&[REQUEST_MAX_BYTES * 2, 1]).next().len(), 1);
    }

    #[test]
    fn only_the_event_that_is_refused_is_left_out() {
        let mut waiting = waiting(&[1, 2, 3, 4, 5]);
        let (mut taken, mut lost) = (Vec::new(), 0);
        while !waiting.events.is_empty() {
            let sizes: Vec<_> = waiting.next().iter().map(Record::approximate_size).collect();
            if sizes.contains(&4) {
                lost += usize::from(waiting.refused(sizes.len()));
            } else {
                waiting.written(sizes.len());
                taken.extend(sizes);
            }
        }
        assert_eq!((taken, lost), (vec![1, 2, 3, 5], 1));
    }

    #[test]
    fn partitions_are_those_of_other_clients() {
        // From the tests of Kafka's own client.
        for (key, expected) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(key.as_bytes()).cast_signed(), expected, "{key}");
        }
    }

    #[test]
    fn networks_that_are_denied_and_kafka_exclude_each_other() {
        let text = "event_recorder: {kafka_outputs: [{brokers: [b], topic: a}]}";
        let config = crate::config::check(&format!("{ROUTE}{text}"), "", Features::default());
        let kafka = config.unwrap().event_recorder.unwrap().kafka.remove(0);
        let deny = Deny::parse(["10.0.0.0/8"]).unwrap();
        let parts = NotifierEnv { deny, ..crate::notify::testing::parts() };
        let queue = mpsc::channel::<()>(1).0;
        let counts = Arc::new(EventCounts::new(&Registry::new(), &queue));
        let refused = KafkaOutput::start(&"k".into(), &kafka.target, &parts, counts);
        let refused = refused.err().unwrap();
        assert!(refused.to_string().contains("--receivers.deny-cidr"), "{refused}");
    }

    #[test]
    fn the_log_names_all_brokers_and_no_numbers() {
        let text = "Multiple errors occured: broker \"a\": Refused (os error 111), broker \"b\": Gone (os error 104)";
        assert_eq!(plain(text), r#"broker "a": Refused, broker "b": Gone"#);
        assert_eq!(plain("Timeout"), "Timeout");
    }

    #[test]
    fn a_port_may_be_left_out() {
        for (broker, expected) in [
            ("kafka", "kafka:9092"),
            ("kafka:1", "kafka:1"),
            ("::1", "[::1]:9092"),
            ("[::1]", "[::1]:9092"),
            ("[::1]:1", "[::1]:1"),
        ] {
            assert_eq!(address(broker), expected);
        }
    }
}
