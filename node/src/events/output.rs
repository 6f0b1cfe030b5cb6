//! Outputs of events: files, standard output, webhooks, Kafka.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tracing::error;

use super::counts::EventCounts;
use super::file::FileOutput;
use super::json::EventFormat;
use super::kafka::KafkaOutput;
use super::webhook::WebhookOutput;
use crate::client::report;
use crate::config::{EventOutput, EventRecorder};
use crate::notify::NotifierEnv;

/// Time that replaced outputs wait for a broker that cannot be reached.
const REPLACED_TIMEOUT: Duration = Duration::from_secs(30);

/// All outputs of a configuration.
#[derive(Default)]
pub(super) struct Outputs(Vec<Output>);

pub(super) struct Output {
    /// Label in metrics.
    pub(super) name: Arc<str>,
    pub(super) format: EventFormat,
    target: OutputTarget,
}

enum OutputTarget {
    File(FileOutput),
    Webhook(WebhookOutput),
    Kafka(KafkaOutput),
}

impl Outputs {
    /// Opens all outputs; returns also why some failed, which is logged. Waits for files.
    pub(super) fn build(
        config: &EventRecorder,
        parts: &NotifierEnv,
        counts: &Arc<EventCounts>,
    ) -> (Self, Vec<String>) {
        let mut outputs = Vec::new();
        let mut errors = Vec::new();
        for output in &config.files {
            let path = &output.target;
            let name = output.label(|| format!("file:{}", path.display()));
            match FileOutput::open(path) {
                Ok(file) => outputs.push(Output::new(output, &name, OutputTarget::File(file))),
                Err(failure) => {
                    errors.push(format!("{} cannot be opened: {failure}", path.display()));
                    error!(component = "eventrecorder", path = %path.display(), error = %failure, "event file cannot be opened");
                }
            }
        }
        for output in &config.stdout {
            let name = output.label(|| "stdout".to_owned());
            outputs.push(Output::new(output, &name, OutputTarget::File(FileOutput::stdout())));
        }
        for output in &config.webhooks {
            match WebhookOutput::start(output, parts, Arc::clone(counts)) {
                Ok((name, webhook)) => {
                    outputs.push(Output::new(output, &name, OutputTarget::Webhook(webhook)));
                }
                Err(failure) => {
                    errors.push(format!("a webhook output cannot be set up: {}", report(&failure)));
                    error!(
                        component = "eventrecorder",
                        output = output.name.as_deref(),
                        error = %report(&failure),
                        "cannot set up the event recorder's webhook output"
                    );
                }
            }
        }
        for output in &config.kafka {
            let name = output.label(|| {
                let mut brokers = output.target.brokers.clone();
                brokers.sort();
                format!("kafka:{}/{}", brokers.join(","), output.target.topic)
            });
            match KafkaOutput::start(&name, &output.target, parts, Arc::clone(counts)) {
                Ok(kafka) => outputs.push(Output::new(output, &name, OutputTarget::Kafka(kafka))),
                Err(failure) => {
                    errors.push(format!("{name} cannot be set up: {}", report(&failure)));
                    error!(
                        component = "eventrecorder",
                        output = %name,
                        error = %report(&failure),
                        "cannot set up the event recorder's Kafka output"
                    );
                }
            }
        }
        (Self(outputs), errors)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Output> {
        self.0.iter_mut()
    }

    /// Replaces the outputs; the old ones write their queues in the background.
    pub(super) fn replace(&mut self, others: Self) {
        std::mem::replace(self, others).discard();
    }

    /// Closes all outputs in the background, after they have written their queues.
    pub(super) fn discard(self) {
        tokio::spawn(self.close(REPLACED_TIMEOUT));
    }

    /// Closes all outputs after they have written their queues, for which a Kafka that cannot be reached has at most `patience`.
    pub(super) async fn close(self, patience: Duration) {
        join_all(self.0.into_iter().map(|output| output.close(patience))).await;
    }
}

impl Output {
    /// Outputs with a name, which Alertmanager knows since 0.35, get its format.
    fn new<T>(config: &EventOutput<T>, name: &Arc<str>, target: OutputTarget) -> Self {
        let format = if config.name.is_some() { EventFormat::V2 } else { EventFormat::V1 };
        Self { name: Arc::clone(name), format, target }
    }

    /// Queues a line, given with its end.
    pub(super) fn write(&mut self, line: &Bytes, kind: &'static str, counts: &Arc<EventCounts>) {
        let bytes = match &mut self.target {
            OutputTarget::File(file) => return file.queue(line, kind, &self.name, counts),
            OutputTarget::Webhook(webhook) => {
                webhook.queue(line.slice(..line.len() - 1));
                line.len()
            }
            OutputTarget::Kafka(kafka) => kafka.queue(&line.slice(..line.len() - 1)),
        };
        counts.record(kind, &self.name, Some(bytes));
    }

    async fn close(self, patience: Duration) {
        match self.target {
            OutputTarget::File(file) => file.close().await,
            OutputTarget::Webhook(webhook) => webhook.close().await,
            OutputTarget::Kafka(kafka) => kafka.close(patience).await,
        }
    }
}
