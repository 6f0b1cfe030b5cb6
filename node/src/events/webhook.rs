//! Posts events to a webhook, alone or in batches, by several requests at a time and with retries.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use tocsin_service::clock::{Clock, SystemClock};
use tocsin_service::host::files;
use tocsin_service::secret::Secret;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::task::TaskTracker;
use tracing::{error, warn};
use url::Url;

use super::counts::EventCounts;
use crate::client::{BuildError, Client, Request, report, scrub};
use crate::config::{self, BatchBounds, EventOutput};
use crate::config_reader::http::Source;
use crate::notify::NotifierEnv;

/// Most events in the queue; further ones are dropped.
const QUEUE_MAX: usize = 1024;
/// Longest wait between two attempts.
const BACKOFF_MAX: Duration = Duration::from_secs(30);

/// The recorder's handle of the output.
pub(super) struct WebhookOutput {
    name: Arc<str>,
    events: mpsc::Sender<Bytes>,
    counts: Arc<EventCounts>,
    task: JoinHandle<()>,
}

/// Settings and client of the requests.
struct WebhookTarget {
    name: Arc<str>,
    counts: Arc<EventCounts>,
    url: Url,
    client: Client,
    timeout: Duration,
    attempts: u64,
    backoff: Duration,
}

impl WebhookOutput {
    /// Answers also the output's label.
    /// # Errors
    /// When there is no usable URL, or the client cannot be built.
    pub(super) fn start(
        output: &EventOutput<config::Webhook>,
        parts: &NotifierEnv,
        counts: Arc<EventCounts>,
    ) -> Result<(Arc<str>, Self), BuildError> {
        let config = &output.target;
        let url = match &config.url {
            Source::None => Ok(Secret::default()),
            Source::Inline(url) => Ok(url.clone()),
            Source::File(path) => files::read_blocking(path),
        };
        let url = url.map_err(|e| BuildError::new("event webhook URL", e))?;
        let url = Url::parse(url.reveal()).map_err(|e| BuildError::new("event webhook URL", e))?;
        // Without the path, which may hold a secret.
        let name = output.label(|| format!("webhook:{}", url.origin().ascii_serialization()));
        // Retries and tokens need real time, whatever clock the alerts have.
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let client = Client::build(&config.http, &parts.deny, &clock)?;
        let target = WebhookTarget {
            name: Arc::clone(&name),
            counts: Arc::clone(&counts),
            url,
            client,
            timeout: config.timeout,
            attempts: config.max_retries,
            backoff: config.retry_backoff,
        };
        let (events, queue) = mpsc::channel(QUEUE_MAX);
        let workers = usize::try_from(config.workers).unwrap_or(1).clamp(1, 1024);
        let task = tokio::spawn(send_all(queue, Arc::new(target), config.batch, workers));
        Ok((Arc::clone(&name), Self { name, events, counts, task }))
    }

    /// Queues an event, unless the queue is full.
    pub(super) fn queue(&self, event: Bytes) {
        if self.events.try_send(event).is_err() {
            self.counts.output_drops.with(&[&self.name]).inc();
            warn!(
                component = "eventrecorder",
                output = %self.name,
                "event dropped because the webhook's queue is full; check the webhook's server"
            );
        }
    }

    /// Sends the queue, with its retries, then ends.
    pub(super) async fn close(self) {
        drop(self.events);
        // A panic of the task was logged.
        let _ = self.task.await;
    }
}

async fn send_all(
    mut queue: mpsc::Receiver<Bytes>,
    target: Arc<WebhookTarget>,
    batch: Option<BatchBounds>,
    workers: usize,
) {
    let permits = Arc::new(Semaphore::new(workers));
    let sending = TaskTracker::new();
    let mut held = None;
    while let Some(body) = next_body(&mut queue, &mut held, batch).await {
        // The semaphore is never closed.
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { break };
        let target = Arc::clone(&target);
        sending.spawn(async move {
            target.post(body).await;
            drop(permit);
        });
    }
    sending.close();
    sending.wait().await;
}

/// The next request's body: an event, or an array of events within the bounds. An event that exceeds them is kept in `held` for the
/// next one.
async fn next_body(
    queue: &mut mpsc::Receiver<Bytes>,
    held: &mut Option<Bytes>,
    batch: Option<BatchBounds>,
) -> Option<Bytes> {
    let first = match held.take() {
        Some(held) => held,
        None => queue.recv().await?,
    };
    let Some(bounds) = batch else { return Some(first) };
    let deadline = Instant::now() + bounds.interval;
    let mut body = vec![b'['];
    body.extend_from_slice(&first);
    let mut events = 1;
    while events < bounds.events {
        let Ok(Some(event)) = tokio::time::timeout_at(deadline, queue.recv()).await else { break };
        // 2: the comma and the closing bracket.
        if bounds.bytes < (body.len() + event.len() + 2) as u64 {
            *held = Some(event);
            break;
        }
        body.push(b',');
        body.extend_from_slice(&event);
        events += 1;
    }
    body.push(b']');
    Some(body.into())
}

impl WebhookTarget {
    async fn post(&self, body: Bytes) {
        let mut backoff = self.backoff.min(BACKOFF_MAX);
        for attempt in 1..=self.attempts {
            let Err(failure) = self.try_once(&body).await else {
                return self.counts.set_failure(&self.name, None);
            };
            warn!(
                component = "eventrecorder",
                output = %self.name,
                attempt,
                error = failure,
                "cannot send events to the webhook"
            );
            if attempt < self.attempts {
                tokio::time::sleep(backoff).await;
                backoff = (backoff * 2).min(BACKOFF_MAX);
            } else {
                self.counts.set_failure(&self.name, Some(failure));
            }
        }
        error!(
            component = "eventrecorder",
            output = %self.name,
            attempts = self.attempts,
            "events dropped because all attempts to send them failed; check the webhook's server"
        );
    }

    async fn try_once(&self, body: &Bytes) -> Result<(), String> {
        let attempt = async {
            scrub::note(self.url.as_str());
            self.request(body).await.map_err(|failure| scrub::text(&failure))
        };
        scrub::scope(attempt).await
    }

    async fn request(&self, body: &Bytes) -> Result<(), String> {
        let request = Request::json(Method::POST, self.url.clone(), body.to_vec());
        let answer = tokio::time::timeout(self.timeout, self.client.send(request)).await;
        let answer = answer.map_err(|_| "no response in time".to_owned())?;
        let answer = answer.map_err(|failure| report(&failure))?;
        answer.check().map_err(|failure| report(&failure))
    }
}
