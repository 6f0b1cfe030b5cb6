//! A connection below pingora's sessions. Sessions read from it, and the proxy writes through a clone, so that both directions
//! run at once. It counts bytes, limits request headers, passes requests through a [`RequestFilter`], and ends a wait when its
//! watch fires.

use std::future::{Future, poll_fn};
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use parking_lot::{Mutex, MutexGuard};
use pingora_core::protocols::raw_connect::ProxyDigest;
use pingora_core::protocols::{
    GetProxyDigest, GetSocketDigest, GetTimingDigest, Peek, Shutdown, SocketDigest, Ssl,
    TimingDigest, UniqueID, UniqueIDType,
};
use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::net::SendFlags;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::http::captured;
use crate::http::incoming::RequestFilter;
use crate::http::tls::TlsClient;
use crate::http::watch::{Phase, Watch};

/// A stream other than plain TCP.
pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Sync + Unpin + 'static {
    /// The connection below the stream.
    fn socket(&self) -> Option<&TcpStream> {
        None
    }
}

impl Duplex for tokio_rustls::server::TlsStream<TcpStream> {
    fn socket(&self) -> Option<&TcpStream> {
        Some(self.get_ref().0)
    }
}

impl Duplex for tokio_rustls::client::TlsStream<TcpStream> {
    fn socket(&self) -> Option<&TcpStream> {
        Some(self.get_ref().0)
    }
}

impl Duplex for tokio::io::DuplexStream {}

enum Io {
    Tcp(TcpStream),
    Other(Box<dyn Duplex>),
}

impl Io {
    fn socket(&self) -> Option<&TcpStream> {
        match self {
            Self::Tcp(socket) => Some(socket),
            Self::Other(io) => io.socket(),
        }
    }
}

/// A connection; clones share it.
#[derive(Clone)]
pub(crate) struct Wire(Arc<Mutex<WireState>>);

/// Looks at a connection without keeping it open.
#[derive(Debug)]
pub(crate) struct WeakWire(Weak<Mutex<WireState>>);

impl WeakWire {
    /// Whether the client has closed its side, also behind unread bytes.
    pub(crate) fn has_hung_up(&self) -> bool {
        let Some(wire) = self.0.upgrade().map(Wire) else { return false };
        let state = wire.lock();

        state.io.socket().is_some_and(|socket| {
            let mut events = [PollFd::new(socket, PollFlags::RDHUP)];
            rustix::event::poll(&mut events, Some(&Timespec::default())) == Ok(1)
        })
    }
}

struct WireState {
    io: Io,
    watch: Arc<Watch>,
    head: HeadReader,
    read_bytes: u64,
    written_bytes: u64,
    /// First bytes read since the counts were taken, for `show errors`.
    first_bytes: Vec<u8>,
    /// The sending side is closed.
    is_closed: bool,
    /// See [`Wire::reset_unless_answered`].
    is_unanswered: bool,
}

impl Drop for WireState {
    fn drop(&mut self) {
        if let Some(socket) = self.io.socket().filter(|_| self.is_unanswered) {
            let _ = socket2::SockRef::from(socket).set_linger(Some(Duration::ZERO));
        }
    }
}

/// Limits and progress of the request header that is being read.
#[derive(Default)]
struct HeadReader {
    on: bool,
    filter: RequestFilter,
    too_large: bool,
    bytes: usize,
    limit: usize,
    deadline: Duration,
    first_byte: Option<Instant>,
    /// Bytes for which the reader's buffer had no room.
    rest: BytesMut,
}

impl Wire {
    pub(crate) fn tcp(stream: TcpStream, watch: Arc<Watch>) -> Self {
        Wire::new(Io::Tcp(stream), watch)
    }

    /// A connection over another stream, such as TLS.
    pub(crate) fn other(io: impl Duplex, watch: Arc<Watch>) -> Self {
        Wire::new(Io::Other(Box::new(io)), watch)
    }

    fn new(io: Io, watch: Arc<Watch>) -> Self {
        Wire(Arc::new(Mutex::new(WireState {
            io,
            watch,
            head: HeadReader::default(),
            read_bytes: 0,
            written_bytes: 0,
            first_bytes: Vec::new(),
            is_closed: false,
            is_unanswered: false,
        })))
    }

    fn lock(&self) -> MutexGuard<'_, WireState> {
        self.0.lock()
    }

    pub(crate) fn downgrade(&self) -> WeakWire {
        WeakWire(Arc::downgrade(&self.0))
    }

    /// Sets the watch that can end its waits.
    pub(crate) fn set_watch(&self, watch: &Arc<Watch>) {
        self.lock().watch = watch.clone();
    }

    /// Expects a request header of at most `limit` bytes, complete within `deadline` of its first byte. `prefix` is the part
    /// already read.
    pub(crate) fn begin_head(
        &self,
        limit: usize,
        deadline: Duration,
        prefix: Option<&mut BytesMut>,
    ) {
        let mut inner = self.lock();
        let mut rest = std::mem::take(&mut inner.head.rest);
        let mut filter = RequestFilter::begin();
        let mut bytes = 0;
        // Bytes left over from the previous request belong to this one, too.
        for here in prefix.into_iter().chain([&mut rest]) {
            bytes += here.len();
            if let Some(encoded) = filter.pass(here) {
                *here = encoded;
            }
        }
        inner.head =
            HeadReader { on: true, filter, limit, deadline, rest, bytes, ..Default::default() };
        if bytes > 0 {
            inner.head.first_byte = Some(Instant::now());
            inner.watch.enter(Phase::Head, deadline);
        }
    }

    /// Ends the limits of the request header; returns when its first byte came.
    pub(crate) fn end_head(&self) -> Option<Instant> {
        let mut inner = self.lock();
        inner.head.on = false;
        inner.head.first_byte
    }

    /// Whether a request header exceeded its limit.
    pub(crate) fn head_too_large(&self) -> bool {
        self.lock().head.too_large
    }

    /// See [`RequestFilter::is_illegal`].
    pub(crate) fn head_illegal(&self) -> bool {
        self.lock().head.filter.is_illegal()
    }

    /// Bytes of the present request header so far, and when the first came.
    pub(crate) fn head_progress(&self) -> (usize, Option<Instant>) {
        let inner = self.lock();
        (inner.head.bytes, inner.head.first_byte)
    }

    /// Whether any byte was read since the counts were taken.
    pub(crate) fn has_read(&self) -> bool {
        self.lock().read_bytes > 0
    }

    /// Bytes read and written since the last call.
    pub(crate) fn take_counts(&self) -> (u64, u64) {
        let mut inner = self.lock();
        inner.first_bytes.clear();
        (std::mem::take(&mut inner.read_bytes), std::mem::take(&mut inner.written_bytes))
    }

    /// The first bytes read since the counts were taken.
    pub(crate) fn first_bytes(&self) -> Vec<u8> {
        self.lock().first_bytes.clone()
    }

    /// Writes `head` and `pieces` with as few system calls as possible.
    pub(crate) async fn send<P: AsRef<[u8]>>(&self, head: &[u8], pieces: &[P]) -> io::Result<()> {
        let mut done = 0;
        let total = head.len() + pieces.iter().map(|p| p.as_ref().len()).sum::<usize>();
        poll_fn(|cx| {
            let mut inner = self.lock();
            while done < total {
                let n = ready!(inner.poll_write_from(cx, head, pieces, done))?;
                if n == 0 {
                    return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
                }
                done += n;
            }
            inner.poll_flush(cx)
        })
        .await
    }

    /// Sends the last bytes before the connection is closed. They share a packet with the FIN.
    pub(crate) async fn send_last(&self, bytes: &[u8]) -> io::Result<()> {
        let sent = self.lock().write_held_back(bytes);
        self.send::<&[u8]>(&bytes[sent..], &[]).await?;

        if sent > 0 {
            self.close().await;
        }
        Ok(())
    }

    /// Whether an idle connection can be used again: open, and nothing received.
    pub(crate) fn is_reusable(&self) -> bool {
        let mut byte = [0];
        let mut buffer = ReadBuf::new(&mut byte);
        let mut cx = Context::from_waker(Waker::noop());
        let mut inner = self.lock();
        inner.head.rest.is_empty() && inner.poll_io(&mut cx, &mut buffer).is_pending()
    }

    /// Whether the peer is known to have closed its side. Not detected behind unread bytes, nor over TLS.
    pub(crate) fn has_ended(&self) -> bool {
        let Io::Tcp(io) = &self.lock().io else { return false };
        let mut byte = [std::mem::MaybeUninit::uninit()];
        match socket2::SockRef::from(io).peek(&mut byte) {
            Ok(count) => count == 0,
            Err(error) => error.kind() != io::ErrorKind::WouldBlock,
        }
    }

    /// Resets the connection if it is dropped before the peer sends anything more. After an orderly
    /// close, the kernel would keep retransmitting the request, which could arrive minutes later.
    pub(crate) fn reset_unless_answered(&self) {
        self.lock().is_unanswered = true;
    }

    /// Closes the sending side.
    pub(crate) async fn close(&self) {
        let _ = poll_fn(|cx| self.lock().poll_shutdown(cx)).await;
    }

    /// Discards what the peer sends until it closes; the caller limits the time.
    pub(crate) async fn discard(&self) {
        poll_fn(|cx| {
            // Here and not in the future, where each connection would have it.
            let mut space = [0; 4096];
            loop {
                let mut buffer = ReadBuf::new(&mut space);
                let read = ready!(self.lock().poll_io(cx, &mut buffer));
                if read.is_err() || buffer.filled().is_empty() {
                    return Poll::Ready(());
                }
            }
        })
        .await;
    }
}

impl WireState {
    fn poll_io(&mut self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match &mut self.io {
            Io::Tcp(io) => Pin::new(io).poll_read(cx, buffer),
            Io::Other(io) => Pin::new(io).poll_read(cx, buffer),
        }
    }

    /// Pending, or an error if the watch has fired.
    fn wait<T>(&self, cx: &Context<'_>) -> Poll<io::Result<T>> {
        self.watch.register(cx.waker());
        match self.watch.fired() {
            Some(_) => Poll::Ready(Err(io::ErrorKind::TimedOut.into())),
            None => Poll::Pending,
        }
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !self.head.rest.is_empty() {
            let n = out.remaining().min(self.head.rest.len());
            out.put_slice(&self.head.rest[..n]);
            self.head.rest.advance(n);
            return Poll::Ready(Ok(()));
        }
        if self.head.on && self.head.bytes >= self.head.limit {
            self.head.too_large = true;
            return Poll::Ready(Err(io::ErrorKind::InvalidData.into()));
        }
        let before = out.filled().len();
        match self.poll_io(cx, out) {
            Poll::Pending => return self.wait(cx),
            Poll::Ready(result) => result?,
        }
        let n = out.filled().len() - before;
        if n > 0 {
            self.is_unanswered = false;
            self.read_bytes += n as u64;
            let room = captured::CAPTURE_BYTES_MAX.saturating_sub(self.first_bytes.len());
            if room > 0 {
                self.first_bytes.extend_from_slice(&out.filled()[before..before + n.min(room)]);
            }
            if self.head.on {
                self.head_bytes(n);
            } else {
                self.watch.progress();
            }
            if let Some(mut encoded) = self.head.filter.pass(&mut out.filled_mut()[before..]) {
                out.set_filled(before);
                let n = out.remaining().min(encoded.len());
                out.put_slice(&encoded.split_to(n));
                self.head.rest = encoded;
            }
        }
        Poll::Ready(Ok(()))
    }

    fn head_bytes(&mut self, n: usize) {
        if self.head.first_byte.is_none() {
            self.head.first_byte = Some(Instant::now());
            self.watch.request_begins();
            if self.watch.is_idle() {
                self.watch.enter(Phase::Head, self.head.deadline);
            }
        }
        self.head.bytes += n;
    }

    fn poll_write_from<P: AsRef<[u8]>>(
        &mut self,
        cx: &mut Context<'_>,
        head: &[u8],
        pieces: &[P],
        mut skip: usize,
    ) -> Poll<io::Result<usize>> {
        let mut slices = [IoSlice::new(&[]); 16];
        let mut used = 0;
        for part in std::iter::once(head).chain(pieces.iter().map(AsRef::as_ref)) {
            let dropped = skip.min(part.len());
            skip -= dropped;
            if dropped < part.len() && used < slices.len() {
                slices[used] = IoSlice::new(&part[dropped..]);
                used += 1;
            }
        }
        let wrote = match &mut self.io {
            Io::Tcp(io) if used == 1 => Pin::new(io).poll_write(cx, &slices[0]),
            Io::Tcp(io) => Pin::new(io).poll_write_vectored(cx, &slices[..used]),
            Io::Other(io) => Pin::new(io).poll_write_vectored(cx, &slices[..used]),
        };
        match wrote {
            Poll::Pending => self.wait(cx),
            Poll::Ready(Ok(n)) => {
                self.written_bytes += n as u64;
                self.watch.progress();
                Poll::Ready(Ok(n))
            }
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
        }
    }

    /// Gives the kernel as many bytes as it takes at once, to be sent with the next ones.
    fn write_held_back(&mut self, bytes: &[u8]) -> usize {
        let Io::Tcp(socket) = &self.io else { return 0 };
        let flags = SendFlags::MORE | SendFlags::NOSIGNAL;
        let sent = rustix::net::send(socket, bytes, flags).unwrap_or(0);

        self.written_bytes += sent as u64;
        sent
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_closed {
            return Poll::Ready(Ok(()));
        }

        let result = ready!(match &mut self.io {
            Io::Tcp(io) => Pin::new(io).poll_shutdown(cx),
            Io::Other(io) => Pin::new(io).poll_shutdown(cx),
        });
        self.is_closed = true;
        Poll::Ready(result)
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.io {
            Io::Tcp(_) => Poll::Ready(Ok(())),
            Io::Other(io) => match Pin::new(io).poll_flush(cx) {
                Poll::Pending => self.wait(cx),
                done @ Poll::Ready(_) => done,
            },
        }
    }
}

/// Connects to a server, over TLS if `tls` is given.
pub(crate) async fn connect(
    address: SocketAddr,
    tls: Option<Arc<TlsClient>>,
    limit: Duration,
    watch: &Arc<Watch>,
) -> io::Result<Wire> {
    let connecting = async {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        match tls {
            None => Ok(Wire::tcp(stream, watch.clone())),
            Some(tls) => {
                let stream = tls.connector.connect(tls.name.clone(), stream).await?;
                Ok(Wire::other(stream, watch.clone()))
            }
        }
    };
    let connected = tokio::time::timeout(limit, connecting).await;
    connected.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
}

impl AsyncRead for Wire {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.lock().poll_read(cx, out)
    }
}

impl AsyncWrite for Wire {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.lock().poll_write_from::<&[u8]>(cx, bytes, &[], 0)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.lock().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.lock().poll_shutdown(cx)
    }
}

impl Shutdown for Wire {
    fn shutdown<'life0, 'async_trait>(
        &'life0 mut self,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'async_trait>>
    where
        'life0: 'async_trait,
        Self: 'async_trait,
    {
        Box::pin(self.close())
    }
}

impl UniqueID for Wire {
    fn id(&self) -> UniqueIDType {
        0
    }
}

impl Ssl for Wire {}

impl Peek for Wire {}

impl GetTimingDigest for Wire {
    fn get_timing_digest(&self) -> Vec<Option<TimingDigest>> {
        Vec::new()
    }
}

impl GetProxyDigest for Wire {
    fn get_proxy_digest(&self) -> Option<Arc<ProxyDigest>> {
        None
    }
}

impl GetSocketDigest for Wire {
    fn get_socket_digest(&self) -> Option<Arc<SocketDigest>> {
        None
    }
}

impl std::fmt::Debug for Wire {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Wire")
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn quotes_of_the_first_line_are_encoded_wherever_the_bytes_are_cut() {
        let text = b"GET /a?f=x=\"<y>\" HTTP/1.1\r\nHost: \"h\"\r\n\r\n";
        let want = b"GET /a?f=x=%22%3Cy%3E%22 HTTP/1.1\r\nHost: \"h\"\r\n\r\n";
        for cut in 0..text.len() {
            let (mut client, server) = tokio::io::duplex(256);
            let mut wire = Wire::other(server, Arc::default());
            wire.begin_head(1000, Duration::from_secs(1), None);
            let mut got = vec![0; want.len()];
            let (front, back) = text.split_at(cut);
            client.write_all(front).await.unwrap();
            let mut n = if cut == 0 { 0 } else { wire.read(&mut got[..5]).await.unwrap() };
            client.write_all(back).await.unwrap();
            drop(client);
            while let Ok(more @ 1..) = wire.read(&mut got[n..]).await {
                n += more;
            }
            assert_eq!(&got[..n], want, "cut at {cut}");
        }
    }

    #[tokio::test]
    async fn the_next_request_is_filtered_from_its_start() {
        let (mut client, server) = tokio::io::duplex(4096);
        let mut wire = Wire::other(server, Arc::default());
        let first = format!("GET /{} HTTP/1.1\r\n\r\n", "\"".repeat(60));
        let second = "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\nX: a b c d\r\n\r\n\r\nGET";
        client.write_all(format!("{first}{second}").as_bytes()).await.unwrap();
        drop(client);
        wire.begin_head(4096, Duration::from_secs(1), None);
        let mut got = vec![0; first.len() + 2 * 60];
        // The parser's buffer ends with the first request, encoded.
        let n = wire.read_exact(&mut got).await.unwrap();
        assert!(got.ends_with(b"%22 HTTP/1.1\r\n\r\n"), "{n}");
        wire.begin_head(4096, Duration::from_secs(1), None);
        let mut rest = Vec::new();
        wire.read_to_end(&mut rest).await.unwrap();
        assert!(rest.ends_with(b"\r\n\r\n!\nGET") && !wire.head_illegal(), "{rest:?}");
    }

    #[tokio::test]
    async fn a_header_has_a_limit_and_a_fired_watch_ends_the_wait() {
        let (mut client, server) = tokio::io::duplex(256);
        let watch = Arc::<Watch>::default();
        let mut wire = Wire::other(server, watch.clone());
        wire.begin_head(10, Duration::from_secs(1), None);
        client.write_all(&[b'x'; 12]).await.unwrap();
        let mut space = [0; 32];
        assert_eq!(wire.read(&mut space).await.unwrap(), 12);
        assert!(wire.read(&mut space).await.is_err() && wire.head_too_large());
        wire.end_head();
        let reading = tokio::spawn(async move { wire.read(&mut [0; 8]).await });
        tokio::task::yield_now().await;
        watch.fire(crate::http::watch::Fired::Timeout);
        assert_eq!(reading.await.unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn all_pieces_are_sent_though_the_peer_takes_little() {
        let (mut client, server) = tokio::io::duplex(7);
        let wire = Wire::other(server, Arc::default());
        let pieces: Vec<_> = (0..40u8).map(|i| Bytes::from(vec![i; usize::from(i) % 5])).collect();
        let want: Vec<u8> = b"head".iter().copied().chain(pieces.concat()).collect();
        let reading = tokio::spawn(async move {
            let mut got = Vec::new();
            client.read_to_end(&mut got).await.unwrap();
            got
        });
        wire.send(b"head", &pieces).await.unwrap();
        drop(wire);
        assert_eq!(reading.await.unwrap(), want);
    }
}
