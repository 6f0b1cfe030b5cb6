//! Request bodies: reading them from pingora's session, and keeping them for retries.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::{Bytes, BytesMut};
use pingora_core::BError;
use pingora_core::protocols::http::v1::server::HttpSession;

use super::poll_once;
use crate::backend::failure::Failure;
use crate::http::watch::{Fired, Watch};
use crate::http::wire::Wire;

/// Most bytes of one piece.
const PIECE_MAX: usize = 64 << 10;
/// A smaller piece is joined with the next.
const SMALL_PIECE: usize = 4 << 10;

/// The unread part of a request body. The default is for a request without a readable header.
#[derive(Default)]
pub(super) struct Rest(Option<Box<HttpSession>>);

impl Rest {
    pub(super) fn new(session: Box<HttpSession>) -> Self {
        Rest(Some(session))
    }

    /// Reads the next piece; `None` at the end. Cancel safe.
    pub(super) async fn next(&mut self, watch: &Watch) -> Result<Option<Bytes>, Failure> {
        let Some(session) = &mut self.0 else { return Ok(None) };

        loop {
            match session.read_body_bytes().await {
                Ok(Some(piece)) if piece.is_empty() => {}
                Ok(piece) => return Ok(piece),
                Err(error) => return Err(cut_short(watch, is_malformed(&error))),
            }
        }
    }

    /// Whether the whole body was read.
    pub(super) fn is_done(&mut self) -> bool {
        self.0.as_mut().is_none_or(|session| session.is_body_done())
    }

    /// Waits until the client closes its side. Never returns while the body is unread.
    pub(super) async fn client_end(&mut self) {
        if !self.is_done() {
            return std::future::pending().await;
        }

        if let Some(session) = &mut self.0 {
            let _ = session.read_body_or_idle(true).await;
        }
    }

    /// Whether the client is known to have closed its side.
    pub(super) fn has_client_ended(&mut self, wire: &Wire) -> bool {
        wire.has_ended() || poll_once(self.client_end()).is_ready()
    }

    /// Discards the rest of the body and returns the bytes already read of the next request.
    /// `None` if the connection cannot be reused.
    pub(super) async fn finish(self) -> Option<BytesMut> {
        let reusable = self.0?.reuse().await.ok()??;
        Some(reusable.into_parts().1.unwrap_or_default())
    }
}

/// Why a body did not come to its end.
fn cut_short(watch: &Watch, is_malformed: bool) -> Failure {
    match watch.fired() {
        Some(Fired::Timeout | Fired::Evicted) => Failure::ClientTimeout,
        Some(Fired::ServerDown) => Failure::Down,
        Some(_) => Failure::Killed,
        None if is_malformed => Failure::ClientBody,
        None => Failure::Client,
    }
}

/// Whether what was read is no HTTP, and not just cut short.
pub(super) fn is_malformed(error: &BError) -> bool {
    use pingora_core::ErrorType::{ConnectionClosed, ReadError};
    !matches!(error.etype(), ConnectionClosed | ReadError)
}

/// A share of a limit, such as the memory for bodies; given back when dropped.
pub(super) struct Reserved<'a> {
    all: &'a AtomicU64,
    most: u64,
    own: u64,
}

impl<'a> Reserved<'a> {
    /// Nothing yet, of the `most` that all together may take.
    pub(super) fn new(all: &'a AtomicU64, most: u64) -> Self {
        Reserved { all, most, own: 0 }
    }

    /// Takes `n` more, if there is room.
    pub(super) fn take(&mut self, n: u64) -> bool {
        let before = self.all.fetch_add(n, Relaxed);
        let fits = before.saturating_add(n) <= self.most;
        if fits {
            self.own += n;
        } else {
            self.all.fetch_sub(n, Relaxed);
        }
        fits
    }
}

impl Drop for Reserved<'_> {
    fn drop(&mut self) {
        self.all.fetch_sub(self.own, Relaxed);
    }
}

/// Pieces of a body. Small ones are joined: a client that sends single bytes must not cost a piece for each.
#[derive(Default)]
pub(super) struct Pieces {
    whole: Vec<Bytes>,
    small: BytesMut,
}

impl Pieces {
    pub(super) fn push(&mut self, piece: Bytes) {
        if piece.is_empty() {
            return;
        }
        let is_first = self.whole.is_empty() && self.small.is_empty();
        if is_first || piece.len() >= SMALL_PIECE {
            self.join();
            self.whole.push(piece);
            return;
        }
        self.small.extend_from_slice(&piece);
        if self.small.len() >= PIECE_MAX {
            self.join();
        }
    }

    fn join(&mut self) {
        if !self.small.is_empty() {
            self.whole.push(self.small.split().freeze());
        }
    }

    /// All of them in order.
    pub(super) fn into_vec(mut self) -> Vec<Bytes> {
        self.join();
        self.whole
    }
}
