//! `/events`: server-sent events by which open pages learn that they must load again. They carry no data.
//!
//! Events: `hello` at first, `changed` with topics (`alerts silences log cluster`), `beat` every two seconds, so that a page
//! notices within five that its node is gone. With `since`, changes count from the versions that a page was made of.

use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use tocsin_service::health::Code;
use tocsin_service::web::Body;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::{Instant, MissedTickBehavior};

use crate::app::App;

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Checks from one beat to the next.
const BEAT_EVERY: u32 = 4;
/// Events queued for a slow client; later changes are sent in one event.
const WAITING_MAX: usize = 4;

const TOPICS: [&str; 4] = ["alerts", "silences", "log", "cluster"];

/// Versions of all that pages show, by topic; a difference means a change.
#[derive(PartialEq, Eq, Clone, Copy)]
pub(crate) struct PageVersions([u64; TOPICS.len()]);

impl PageVersions {
    pub(crate) fn now(app: &App) -> Self {
        let [alerts, silences, log] = app.engine.versions();
        let view = app.engine.cluster().view();
        let mut hasher = xxhash_rust::xxh3::Xxh3Default::new();
        (view.live, view.known, app.engine.config().cfg_hash).hash(&mut hasher);
        for finding in app.health.quick_findings() {
            // A receiver's error may change with every retry.
            let cause = (!finding.is(Code::ReceiverFailing)).then_some(&finding.cause);
            (&finding.summary, cause).hash(&mut hasher);
        }
        Self([alerts, silences, log, hasher.finish()])
    }

    fn read(text: &str) -> Option<Self> {
        let all: Option<Vec<u64>> = text.split('-').map(|one| one.parse().ok()).collect();
        Some(Self(all?.try_into().ok()?))
    }

    pub(crate) fn text(self) -> String {
        self.0.map(|one| one.to_string()).join("-")
    }

    /// The topics that differ.
    fn differing(self, other: Self) -> String {
        let differ = (0..TOPICS.len()).filter(|&at| self.0[at] != other.0[at]);
        Vec::from_iter(differ.map(|at| TOPICS[at])).join(" ")
    }
}

/// A stream that ends with the connection or the node.
pub(crate) fn stream(app: &Arc<App>, since: &str) -> Response<Body> {
    let Ok(room) = Arc::clone(&app.streams.room).try_acquire_owned() else {
        let mut answer = Response::new(Body::from("too many live update connections\n"));
        *answer.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        return answer;
    };
    let (sender, chunks) = mpsc::channel(WAITING_MAX);
    let since = PageVersions::read(since).unwrap_or_else(|| PageVersions::now(app));
    tokio::spawn(watch(Arc::clone(app), since, sender, room));
    let mut answer = Response::new(Body::received(chunks));
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // Otherwise nginx buffers events.
    let buffering = HeaderName::from_static("x-accel-buffering");
    headers.insert(buffering, HeaderValue::from_static("no"));
    answer
}

async fn watch(
    app: Arc<App>,
    mut sent: PageVersions,
    sender: mpsc::Sender<Bytes>,
    _room: OwnedSemaphorePermit,
) {
    let stop = app.streams.stop.clone();
    let mut ticks = tokio::time::interval(LOOK_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut looks = 0;
    let mut changed_at = None::<Instant>;
    if sender.try_send(event("hello", "1")).is_err() {
        return;
    }
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = stop.cancelled() => return,
            () = sender.closed() => return,
        }

        let is_paused = changed_at.is_some_and(|at| at.elapsed() < app.streams.refresh_pause());
        let versions = if is_paused { sent } else { PageVersions::now(&app) };
        looks += 1;
        let next = if versions != sent {
            event("changed", &versions.differing(sent))
        } else if looks >= BEAT_EVERY {
            event("beat", "1")
        } else {
            continue;
        };
        // A slow client gets it later, with further changes.
        if sender.try_send(next).is_ok() {
            changed_at = if versions == sent { changed_at } else { Some(Instant::now()) };
            (sent, looks) = (versions, 0);
        }
    }
}

fn event(name: &str, data: &str) -> Bytes {
    format!("event: {name}\ndata: {data}\n\n").into()
}
