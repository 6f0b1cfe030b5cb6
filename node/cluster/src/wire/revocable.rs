//! A stream that ends when the credentials of its handshake are replaced. Otherwise a host with a
//! withdrawn secret could stay connected for ever.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::CancellationToken;

/// Time for the dialling node to replace the connection. Without any connection, a slow handshake
/// would make the peer unreachable, and both nodes would notify.
const GRACE: Duration = Duration::from_secs(8);

pub(super) struct Revocable<S> {
    stream: S,
    /// `None` once the stream has ended.
    revoked: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl<S> Revocable<S> {
    pub(super) fn new(stream: S, replaced: CancellationToken) -> Self {
        let revoked = async move {
            replaced.cancelled().await;
            tokio::time::sleep(GRACE).await;
        };
        Self { stream, revoked: Some(Box::pin(revoked)) }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Revocable<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.revoked.take_if(|revoked| revoked.as_mut().poll(cx).is_ready());
        if self.revoked.is_none() {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Revocable<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
