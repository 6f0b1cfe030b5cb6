//! The event recorder: writes events of alerts, silences and notifications to the outputs of `event_recorder`.
//!
//! Recording never blocks: events go into a bounded queue, which a thread of its own writes as JSON. When the queue is full,
//! events are dropped and counted.

mod counts;
mod file;
mod json;
mod kafka;
mod output;
mod shape;
mod webhook;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tocsin_cluster::Cluster;
use tocsin_service::clock::Clock;
use tocsin_service::host;
use tokio::sync::{mpsc, oneshot, watch};
use tracing::{error, info};

pub(crate) use shape::{
    AlertData, EventData, GroupInfo, GroupedAlert, InhibitRule, MutedAlert, Notification,
    NotifiedAlert, matchers, reason,
};

use crate::config::EventRecorder;
use crate::notify::NotifierEnv;
use counts::EventCounts;
use json::EventFormat;
use output::Outputs;
use shape::RecordedEvent;

/// Most events in the queue.
const QUEUE_MAX: usize = 8192;
/// Time for the outputs to write their events when the node stops.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The handle that records events; does nothing when the feature is off.
pub(crate) struct Recorder(Option<Active>);

struct Active {
    events: mpsc::Sender<RecordedEvent>,
    wanted: watch::Sender<Option<Wanted>>,
    counts: Arc<EventCounts>,
    cluster: Arc<Cluster>,
    clock: Arc<dyn Clock>,
    instance: Arc<str>,
    /// Ends the thread after it has written the queue.
    close: watch::Sender<bool>,
    ended: Mutex<Option<oneshot::Receiver<()>>>,
    /// Distinguishes groups of this process from those of others.
    seed: u64,
}

/// A configuration's outputs, and what they need.
#[derive(Clone)]
struct Wanted {
    config: EventRecorder,
    parts: NotifierEnv,
}

impl Recorder {
    /// Makes a recorder and, when it is `on`, its thread.
    pub(crate) fn new(on: bool, cluster: &Arc<Cluster>, clock: &Arc<dyn Clock>) -> Self {
        if !on {
            return Self(None);
        }
        let (events, queue) = mpsc::channel(QUEUE_MAX);
        let (wanted, wants) = watch::channel(None);
        let (close, closing) = watch::channel(false);
        let counts = Arc::new(EventCounts::new(cluster.registry(), &events));
        let writer = WriterThread {
            queue,
            wants,
            closing,
            counts: Arc::clone(&counts),
            outputs: Outputs::default(),
        };
        let ended = match writer.start() {
            Ok(ended) => Mutex::new(Some(ended)),
            Err(failure) => {
                error!(
                    component = "eventrecorder",
                    error = %failure,
                    "cannot start the event recorder's thread; no events will be recorded"
                );
                return Self(None);
            }
        };
        let seed = host::random();
        Self(Some(Active {
            events,
            wanted,
            counts,
            cluster: Arc::clone(cluster),
            clock: Arc::clone(clock),
            instance: instance(),
            close,
            ended,
            seed,
        }))
    }

    /// Whether the feature is on.
    pub(crate) fn is_on(&self) -> bool {
        self.0.as_ref().is_some_and(|active| active.wanted.borrow().is_some())
    }

    /// Records an event; `data` is called only when the recorder is on.
    pub(crate) fn record(&self, data: impl FnOnce() -> EventData) {
        let Some(active) = self.0.as_ref().filter(|_| self.is_on()) else { return };
        let position = active.cluster.view().position;
        let event = RecordedEvent {
            timestamp: active.clock.now(),
            instance: Arc::clone(&active.instance),
            data: data(),
            cluster_position: position as u64,
        };
        if let Err(full) = active.events.try_send(event) {
            active.counts.dropped.with(&[full.into_inner().data.kind()]).inc();
        }
    }

    /// Replaces the outputs by those of a configuration.
    pub(crate) fn apply(&self, config: Option<&EventRecorder>, parts: &NotifierEnv) {
        let Some(active) = &self.0 else { return };
        let wanted = config.map(|config| Wanted { config: config.clone(), parts: parts.clone() });
        active.wanted.send_replace(wanted);
    }

    /// The last error of each failing output, and of the outputs' setup.
    pub(crate) fn failures(&self) -> Vec<String> {
        let Some(active) = &self.0 else { return Vec::new() };
        let failures = active.counts.failures.lock();

        failures.iter().map(|(output, error)| format!("{output}: {error}")).collect()
    }

    /// Identifier of a group of this process: a UUID of version 4.
    pub(crate) fn group_uuid(&self, group: u64) -> String {
        let seed = self.0.as_ref().map_or(0, |active| active.seed);
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&seed.to_be_bytes());
        bytes[8..].copy_from_slice(&group.to_be_bytes());
        uuid::Builder::from_random_bytes(bytes).into_uuid().to_string()
    }

    /// Writes the queue, for at most [`CLOSE_TIMEOUT`].
    pub(crate) async fn close(&self) {
        let Some(active) = &self.0 else { return };
        active.close.send_replace(true);
        let ended = active.ended.lock().take();
        if let Some(ended) = ended {
            // The channel ends when the thread drops it; after the timeout the rest of the queue is lost.
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, ended).await;
        }
    }
}

/// The state of the thread that writes.
struct WriterThread {
    queue: mpsc::Receiver<RecordedEvent>,
    wants: watch::Receiver<Option<Wanted>>,
    closing: watch::Receiver<bool>,
    counts: Arc<EventCounts>,
    outputs: Outputs,
}

impl WriterThread {
    fn start(self) -> std::io::Result<oneshot::Receiver<()>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (ended, end) = oneshot::channel::<()>();
        std::thread::Builder::new().name("tocsin-events".into()).spawn(move || {
            runtime.block_on(self.run());
            drop(ended);
        })?;
        Ok(end)
    }

    async fn run(mut self) {
        loop {
            tokio::select! {
                biased;
                // First, so that events after a reload go to the new outputs.
                changed = self.wants.changed() => match changed {
                    Ok(()) => self.change_outputs().await,
                    Err(_) => break,
                },
                event = self.queue.recv() => match event {
                    Some(event) => self.write(&event),
                    None => break,
                },
                _ = self.closing.changed() => break,
            }
        }
        self.queue.close();
        while let Some(event) = self.queue.recv().await {
            self.write(&event);
        }
        self.outputs.close(Duration::ZERO).await;
    }

    async fn change_outputs(&mut self) {
        let wanted = self.wants.borrow_and_update().clone();
        self.counts.failures.lock().clear();
        let Some(Wanted { config, parts }) = wanted else {
            self.outputs.replace(Outputs::default());
            return;
        };

        let counts = Arc::clone(&self.counts);
        let built = host::compute(move || Outputs::build(&config, &parts, &counts)).await;
        let (outputs, errors) =
            built.unwrap_or_else(|_| (Outputs::default(), vec!["panic".into()]));
        self.counts.set_failure("event_recorder", errors.first().cloned());
        if !errors.is_empty() && !self.outputs.is_empty() {
            error!(
                component = "eventrecorder",
                "cannot set up the new event recorder outputs; keeping the previous ones"
            );
            outputs.discard();
            return;
        }
        info!(component = "eventrecorder", outputs = outputs.len(), "event recorder configured");
        self.outputs.replace(outputs);
    }

    fn write(&mut self, event: &RecordedEvent) {
        let kind = event.data.kind();
        let (mut first, mut second) = (None, None);
        for output in self.outputs.iter_mut() {
            let line = match output.format {
                EventFormat::V1 => &mut first,
                EventFormat::V2 => &mut second,
            };
            let line = line.get_or_insert_with(|| Bytes::from(event.line(output.format)));
            output.write(line, kind, &self.counts);
        }
    }
}

/// The host name, by which readers distinguish nodes.
fn instance() -> Arc<str> {
    rustix::system::uname().nodename().to_string_lossy().into()
}
