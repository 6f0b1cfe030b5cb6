//! What a connection is doing and since when, so that one that is idle for too long can be closed.
//!
//! The stream reports bytes that are read or written, the service requests that begin and end; the
//! connection's task reads the deadline. No timer is set for a byte.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf},
    sync::Notify,
    time::Instant,
};

use super::Limits;

const WAITING: u8 = 0;
const HEAD: u8 = 1;
const ANSWERING: u8 = 2;

/// In place of a time: none.
const NEVER: u64 = u64::MAX;

/// hyper doubles its buffer after each read that fills it, and an idle connection keeps the size.
/// Reads of this size stop the growth at 16 KiB. `max_buf_size` would also limit the headers.
const READ_MAX_BYTES: u64 = (16 << 10) - 1;

/// Shared by the connection's task, its stream, its service and the bodies of its answers.
#[derive(Debug)]
pub(super) struct Activity {
    start: Instant,
    phase: AtomicU8,
    /// When a byte was last read or written; while a head is read, when that began.
    since_ms: AtomicU64,
    /// Since when the server waits for the rest of a request's body; [`NEVER`] when it does not.
    body_awaited_ms: AtomicU64,
    header_timeout: Duration,
    idle_timeout: Duration,
    keep_alive_timeout: Duration,
    /// HTTP/2: heads come in frames among those of other requests, so they have no time of their own.
    is_framed: AtomicBool,
    /// The connection must be closed for another.
    closing: Notify,
}

impl Activity {
    pub(super) fn new(limits: &Limits) -> Self {
        Self {
            start: Instant::now(),
            phase: AtomicU8::new(WAITING),
            since_ms: AtomicU64::new(0),
            body_awaited_ms: AtomicU64::new(NEVER),
            header_timeout: limits.header_timeout,
            idle_timeout: limits.idle_timeout,
            keep_alive_timeout: limits.keep_alive_timeout,
            is_framed: AtomicBool::new(false),
            closing: Notify::new(),
        }
    }

    /// The connection speaks HTTP/2.
    pub(super) fn set_framed(&self) {
        self.is_framed.store(true, Ordering::Relaxed);
    }

    /// Since when the server waits for the client: for a request, or for a body that takes longer than
    /// a head may. `None` while the server works.
    pub(super) fn idle_since(&self) -> Option<Instant> {
        if self.phase.load(Ordering::Relaxed) != ANSWERING {
            return Some(self.start + Duration::from_millis(self.since_ms.load(Ordering::Relaxed)));
        }
        let awaited = self.body_awaited_ms.load(Ordering::Relaxed);
        let since = self.start + Duration::from_millis(Some(awaited).filter(|ms| *ms != NEVER)?);
        (self.header_timeout <= since.elapsed()).then_some(since)
    }

    /// Closes the connection, for another.
    pub(super) fn close(&self) {
        self.closing.notify_one();
    }

    /// Waits until the connection must be closed for another.
    pub(super) async fn closed(&self) {
        self.closing.notified().await;
    }

    /// A request's head is complete; its body may still have to come.
    pub(super) fn begin_answer(&self, has_body: bool) {
        let now_ms = self.elapsed_ms();
        self.body_awaited_ms.store(if has_body { now_ms } else { NEVER }, Ordering::Relaxed);
        self.phase.store(ANSWERING, Ordering::Relaxed);
        self.since_ms.store(now_ms, Ordering::Relaxed);
    }

    /// The answer's last byte was passed to the stream.
    pub(super) fn end_answer(&self) {
        self.phase.store(WAITING, Ordering::Relaxed);
        self.touch();
    }

    /// When the connection will have been idle for too long, unless a byte is read or written before.
    pub(super) fn deadline(&self) -> Instant {
        let since = self.start + Duration::from_millis(self.since_ms.load(Ordering::Relaxed));
        match self.phase.load(Ordering::Relaxed) {
            HEAD => since + self.header_timeout,
            WAITING => since + self.keep_alive_timeout,
            _ => since + self.idle_timeout,
        }
    }

    /// How long the task may sleep before it reads the deadline again: a phase with a shorter time may begin.
    pub(super) fn longest_sleep(&self) -> Duration {
        self.header_timeout.min(self.idle_timeout).min(self.keep_alive_timeout)
    }

    fn moved(&self, read: bool) {
        match self.phase.load(Ordering::Relaxed) {
            WAITING if read && !self.is_framed.load(Ordering::Relaxed) => {
                self.phase.store(HEAD, Ordering::Relaxed);
                self.touch();
            }
            // The time for a head does not start again with each byte.
            HEAD => {}
            _ => {
                if !read {
                    self.body_awaited_ms.store(NEVER, Ordering::Relaxed);
                }
                self.touch();
            }
        }
    }

    fn touch(&self) {
        self.since_ms.store(self.elapsed_ms(), Ordering::Relaxed);
    }

    fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(NEVER)
    }
}

/// A stream that reports when bytes are read and written.
pub(super) struct Watched<S> {
    pub(super) stream: S,
    pub(super) activity: Arc<Activity>,
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let mut limited = (&mut self.stream).take(READ_MAX_BYTES);
        let result = Pin::new(&mut limited).poll_read(context, buffer);
        if buffer.filled().len() > before {
            self.activity.moved(true);
        }
        result
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(context, bytes);
        if let Poll::Ready(Ok(1..)) = result {
            self.activity.moved(false);
        }
        result
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        if let Poll::Ready(Ok(1..)) = result {
            self.activity.moved(false);
        }
        result
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn no_read_fills_a_buffer_of_16_kib() {
        let activity = Arc::new(Activity::new(&Limits::default()));
        let mut stream = Watched { stream: tokio::io::repeat(0), activity };

        let read = stream.read(&mut vec![0; 64 << 10]).await.unwrap();
        assert!((8 << 10..16 << 10).contains(&read), "{read}");
    }
}
