//! Bodies: of answers, whole or in chunks made when the client has room for them; of requests,
//! read whole within a limit.

use std::{
    any::Any,
    convert::Infallible,
    fmt,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use http_body_util::BodyExt;
use hyper::body::{Body as _, Frame, Incoming, SizeHint};
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use super::activity::Activity;
use super::body_budget::BodyBudget;

/// The body of an answer.
pub struct Body {
    source: Source,
    /// Dropped when the answer is sent or the client has gone.
    held: Option<Box<dyn Any + Send>>,
    ends: Option<Ending>,
}

enum Source {
    Full(Option<Bytes>),
    Made(BoxStream<'static, Bytes>),
    Received(mpsc::Receiver<Bytes>),
}

/// Notes the end of the answer when the body is dropped.
struct Ending(Arc<Activity>);

impl Drop for Ending {
    fn drop(&mut self) {
        self.0.end_answer();
    }
}

impl Body {
    /// No bytes.
    #[must_use]
    pub fn empty() -> Self {
        Self::of(Source::Full(None))
    }

    /// These bytes, with a `Content-Length`.
    pub fn full(bytes: impl Into<Bytes>) -> Self {
        let bytes = bytes.into();
        Self::of(Source::Full((!bytes.is_empty()).then_some(bytes)))
    }

    /// Chunks made one at a time, when the client has read most of those before: a large answer is
    /// never in memory whole. Making one must be quick; other connections are served between them. Empty chunks are skipped.
    pub fn made(chunks: impl Iterator<Item = Bytes> + Send + 'static) -> Self {
        let chunks = stream::iter(chunks.filter(|chunk| !chunk.is_empty())).then(|chunk| async {
            // While a client keeps up, the runtime would not look at other sockets for thousands of chunks.
            tokio::task::yield_now().await;
            chunk
        });
        Self::of(Source::Made(chunks.boxed()))
    }

    /// Chunks from a task. The channel's bound is the answer's; the sender waits when it is full
    /// and learns from the channel when the client has gone away. Ends when the sender is dropped.
    #[must_use]
    pub fn received(chunks: mpsc::Receiver<Bytes>) -> Self {
        Self::of(Source::Received(chunks))
    }

    /// Keeps `what` until the answer is sent or the client has gone.
    #[must_use]
    pub fn holding(mut self, what: impl Send + 'static) -> Self {
        self.held = match self.held.take() {
            None => Some(Box::new(what)),
            Some(before) => Some(Box::new((before, what))),
        };
        self
    }

    /// The bytes of a [`Body::full`] that is not sent yet; otherwise none.
    #[must_use]
    pub fn peek(&self) -> &[u8] {
        match &self.source {
            Source::Full(Some(bytes)) => bytes,
            _ => &[],
        }
    }

    fn of(source: Source) -> Self {
        Self { source, held: None, ends: None }
    }

    pub(super) fn with_ending(mut self, activity: Arc<Activity>) -> Self {
        self.ends = Some(Ending(activity));
        self
    }
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let chunk = match &mut self.source {
            Source::Full(bytes) => bytes.take(),
            Source::Made(chunks) => std::task::ready!(chunks.poll_next_unpin(context)),
            Source::Received(chunks) => std::task::ready!(chunks.poll_recv(context)),
        };
        Poll::Ready(chunk.map(|chunk| Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self.source, Source::Full(None))
    }

    fn size_hint(&self) -> SizeHint {
        match &self.source {
            Source::Full(bytes) => {
                SizeHint::with_exact(bytes.as_ref().map_or(0, |bytes| bytes.len() as u64))
            }
            Source::Made(_) | Source::Received(_) => SizeHint::default(),
        }
    }
}

impl From<String> for Body {
    fn from(text: String) -> Self {
        Self::full(text)
    }
}

impl From<&'static str> for Body {
    fn from(text: &'static str) -> Self {
        Self::full(text)
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Body").field("size", &self.size_hint().exact()).finish()
    }
}

/// Why a request's body could not be read.
#[derive(Debug, thiserror::Error)]
pub enum BodyError {
    /// More bytes than allowed.
    #[error("request body larger than {max_bytes} bytes")]
    TooLarge {
        /// The limit.
        max_bytes: usize,
    },
    /// Other bodies fill the [`super::BodyBudget`].
    #[error("too many large requests at once, try again later")]
    Busy,
    /// The client has stopped sending while its body held a part of the [`super::BodyBudget`].
    #[error("no part of the request body arrived for {} s", STALL_TIMEOUT.as_secs())]
    Stalled,
    /// The client has gone or framed its body wrongly: no answer will be read.
    #[error("request body ended early")]
    Broken {
        /// Why.
        source: hyper::Error,
    },
}

impl BodyError {
    /// The status of the response that reports this error.
    #[must_use]
    pub fn status(&self) -> http::StatusCode {
        match self {
            Self::TooLarge { .. } => http::StatusCode::PAYLOAD_TOO_LARGE,
            Self::Busy => http::StatusCode::SERVICE_UNAVAILABLE,
            Self::Stalled => http::StatusCode::REQUEST_TIMEOUT,
            Self::Broken { .. } => http::StatusCode::BAD_REQUEST,
        }
    }
}

/// Reads a body of at most `max_bytes`. Its time is bounded by the connection's idle time.
///
/// # Errors
/// [`BodyError`]; after `TooLarge` some more of the body is read and dropped, so that the client
/// can read the answer.
pub async fn read_body(body: Incoming, max_bytes: usize) -> Result<Bytes, BodyError> {
    read_within(body, max_bytes, None).await
}

pub(super) async fn read_within(
    mut body: Incoming,
    max_bytes: usize,
    budget: Option<&BodyBudget>,
) -> Result<Bytes, BodyError> {
    let announced = body.size_hint().lower();
    if announced > max_bytes as u64 {
        discard(body).await;
        return Err(BodyError::TooLarge { max_bytes });
    }

    let length = body.size_hint().exact().and_then(|length| usize::try_from(length).ok());
    let mut permit = None;
    let mut counted_bytes = UNCOUNTED_MAX_BYTES;
    let mut first: Option<Bytes> = None;
    let mut rest = Vec::new();
    loop {
        let frame = if permit.is_some() {
            let next = tokio::time::timeout(STALL_TIMEOUT, body.frame());
            next.await.map_err(|_| BodyError::Stalled)?
        } else {
            body.frame().await
        };
        let Some(frame) = frame else { break };

        let frame = frame.map_err(|source| BodyError::Broken { source })?;
        let Ok(chunk) = frame.into_data() else { continue };
        let have = first.as_ref().map_or(rest.len(), Bytes::len);
        if have + chunk.len() > max_bytes {
            discard(body).await;
            return Err(BodyError::TooLarge { max_bytes });
        }

        if let Some(budget) = budget
            && have + chunk.len() > counted_bytes
        {
            // A body of unknown length counts as small for as long as it is.
            let is_small = have + chunk.len() <= SMALL_MAX_BYTES;
            counted_bytes = length.unwrap_or(if is_small { SMALL_MAX_BYTES } else { max_bytes });
            drop(permit.take());
            permit = budget.reserve(counted_bytes).await;
            if permit.is_none() {
                discard(body).await;
                return Err(BodyError::Busy);
            }
        }

        match first.take() {
            None if rest.is_empty() => first = Some(chunk),
            before => {
                if let Some(before) = before {
                    // The announced length may be wrong: only a small part of it is reserved.
                    let announced = usize::try_from(announced).unwrap_or(0).min(1 << 20);
                    rest.reserve(announced.max(before.len() + chunk.len()));
                    rest.extend_from_slice(&before);
                }
                rest.extend_from_slice(&chunk);
            }
        }
    }

    let bytes = first.unwrap_or_else(|| rest.into());
    Ok(match permit {
        Some(permit) => Bytes::from_owner(CountedBody { bytes, _permit: permit }),
        None => bytes,
    })
}

struct CountedBody {
    bytes: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A body counts against its budget once more than this has arrived, so that neither the posts
/// of a few alerts nor idle clients take part. The limit of connections bounds the rest.
const UNCOUNTED_MAX_BYTES: usize = 16 << 10;
/// Bodies up to this length have a part of the budget to themselves.
pub(super) const SMALL_MAX_BYTES: usize = 64 << 10;
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
const DISCARDED_MAX_BYTES: usize = 64 << 20;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(5);

/// Takes what the client is still sending: closing with unread bytes resets the connection, and
/// the client would lose the answer that explains it.
async fn discard(mut body: Incoming) {
    let drain = async {
        let mut left = DISCARDED_MAX_BYTES;
        while let Some(Ok(frame)) = body.frame().await {
            let size = frame.data_ref().map_or(0, Bytes::len);
            let Some(rest) = left.checked_sub(size) else { break };
            left = rest;
        }
    };
    let _ = tokio::time::timeout(DISCARD_TIMEOUT, drain).await;
}
