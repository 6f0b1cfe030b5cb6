//! Byte streams between nodes: TCP, or a simulated network.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use tocsin_service::listen::{is_everywhere, listen_everywhere};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

use super::revocable::Revocable;
use super::tls::Tls;
use crate::base::address::CertificateDigest;

/// TCP ends a connection whose bytes stay unacknowledged for this long.
const USER_TIMEOUT: Duration = Duration::from_secs(4);

/// Explains plain text in a handshake, to the side that dials and to the side that accepts.
const NOT_TLS: &str = "the other side does not speak the cluster protocol; use the cluster port \
    (default 9094) for --cluster.peer, and the web port for HTTP clients";

pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub(crate) type Io = Box<dyn Stream>;

#[async_trait]
pub(crate) trait Network: Send + Sync + 'static {
    /// Dials; [`io::ErrorKind::ConnectionRefused`] proves that nobody listens there.
    async fn dial(&self, address: SocketAddr) -> io::Result<Io>;
    /// Listens at an address of `host:port`; an empty host means all addresses of both families.
    async fn listen(&self, host: &str, port: u16) -> io::Result<Box<dyn Listener>>;
    /// Whether streams need TLS.
    fn is_open(&self) -> bool {
        true
    }
}

/// Accepts incoming streams.
#[async_trait]
pub(crate) trait Listener: Send + 'static {
    /// Where it listens, with the real port.
    fn address(&self) -> io::Result<SocketAddr>;
    async fn accept(&mut self) -> io::Result<(Io, SocketAddr)>;
}

pub(crate) struct Tcp;

#[async_trait]
impl Network for Tcp {
    async fn dial(&self, address: SocketAddr) -> io::Result<Io> {
        let stream = TcpStream::connect(address).await?;
        prepare(&stream);
        Ok(Box::new(stream))
    }

    async fn listen(&self, host: &str, port: u16) -> io::Result<Box<dyn Listener>> {
        if !is_everywhere(host) {
            return Ok(Box::new(TcpListener::bind((host, port)).await?));
        }
        Ok(Box::new(TcpListener::from_std(listen_everywhere(port)?)?))
    }
}

#[async_trait]
impl Listener for TcpListener {
    fn address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }

    async fn accept(&mut self) -> io::Result<(Io, SocketAddr)> {
        let (stream, from) = TcpListener::accept(self).await?;
        prepare(&stream);
        // A socket for both families reports 10.0.0.1 as ::ffff:10.0.0.1.
        Ok((Box::new(stream), SocketAddr::new(from.ip().to_canonical(), from.port())))
    }
}

/// Sends without delay and detects dead connections early.
fn prepare(stream: &TcpStream) {
    // Best effort: without these options the end of a connection is only noticed later.
    let _ = stream.set_nodelay(true);
    let socket = socket2::SockRef::from(stream);
    let _ = socket.set_tcp_user_timeout(Some(USER_TIMEOUT));
    let keepalive = socket2::TcpKeepalive::new()
        .with_time(Duration::from_secs(2))
        .with_interval(Duration::from_secs(1));
    let _ = socket.set_tcp_keepalive(&keepalive);
}

/// A stream after its TLS handshake.
pub(crate) struct Secured {
    pub(crate) io: Io,
    /// The other side's certificate; `None` on a simulated network.
    pub(crate) certificate: Option<CertificateDigest>,
}

fn peer_certificate(connection: &rustls::CommonState) -> Option<CertificateDigest> {
    let certificate = connection.peer_certificates()?.first()?;

    ring::digest::digest(&ring::digest::SHA256, certificate).as_ref().try_into().ok()
}

/// TLS on an incoming stream; `None` when the peer's certificate has no allowed name.
pub(crate) async fn secure_incoming(tls: Option<&Tls>, io: Io) -> io::Result<Option<Secured>> {
    let Some(tls) = tls else { return Ok(Some(Secured { io, certificate: None })) };
    let io = tls.acceptor.accept(io).await.map_err(explained)?;
    if !tls.allows(io.get_ref().1.peer_certificates()) {
        return Ok(None);
    }

    let certificate = peer_certificate(io.get_ref().1);
    Ok(Some(Secured { io: Box::new(Revocable::new(io, tls.replaced.clone())), certificate }))
}

/// TLS on an outgoing stream.
pub(crate) async fn secure_outgoing(
    tls: Option<&Tls>,
    io: Io,
    address: SocketAddr,
) -> io::Result<Secured> {
    let Some(tls) = tls else { return Ok(Secured { io, certificate: None }) };
    let io = tls.connector.connect(tls.name_for(address.ip()), io).await.map_err(explained)?;

    let certificate = peer_certificate(io.get_ref().1);
    Ok(Secured { io: Box::new(Revocable::new(io, tls.replaced.clone())), certificate })
}

/// One side has refused the certificate of the other.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Untrusted(pub(crate) String);

/// Marks errors about certificates as [`Untrusted`], with the likely cause: they are signed with the cluster's secret and label.
pub(crate) fn explained(error: io::Error) -> io::Error {
    use rustls::InvalidMessage::InvalidContentType;
    use rustls::{AlertDescription as Alert, CertificateError as Certificate, Error};

    let why = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(
            Error::InvalidCertificate(Certificate::BadSignature | Certificate::UnknownIssuer)
            | Error::AlertReceived(Alert::DecryptError | Alert::UnknownCA),
        ) => "the peer uses another secret, cluster label or CA",
        Some(Error::InvalidCertificate(_)) => "this node rejected the peer's certificate",
        Some(Error::AlertReceived(
            Alert::BadCertificate
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::UnsupportedCertificate,
        )) => "the peer rejected this node's certificate",
        Some(Error::InvalidMessage(InvalidContentType)) => {
            return io::Error::new(error.kind(), NOT_TLS);
        }
        _ => return error,
    };
    // The error may list all names in a stranger's certificate.
    io::Error::new(error.kind(), Untrusted(format!("{why} ({:.300})", error.to_string())))
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

    use super::*;
    use crate::base::options::Trust;

    #[tokio::test]
    async fn without_a_host_both_families_are_listened_to() {
        let mut listener = Tcp.listen("", 0).await.unwrap();
        let port = listener.address().unwrap().port();
        let mut hosts = vec![IpAddr::from(Ipv4Addr::LOCALHOST)];
        // A machine may have no IPv6.
        hosts.extend(
            std::net::TcpListener::bind((Ipv6Addr::LOCALHOST, 0))
                .map(|it| it.local_addr().unwrap().ip()),
        );
        for host in hosts {
            let _dialled = Tcp.dial((host, port).into()).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().1.ip(), host);
        }
    }

    #[tokio::test]
    async fn both_sides_report_that_their_secrets_differ() {
        let tls = |letter: &str| Tls::new(&Trust::Secrets(vec![letter.repeat(32)]), "").unwrap();
        let (near, far) = tokio::io::duplex(64 * 1024);
        let (ours, theirs) = (tls("a"), tls("b"));
        let address = ([127, 0, 0, 1], 9094).into();
        let (dialled, accepted) = tokio::join!(
            secure_outgoing(Some(&ours), Box::new(near), address),
            secure_incoming(Some(&theirs), Box::new(far)),
        );
        for error in [dialled.err(), accepted.err()] {
            let text = error.expect("refused").to_string();
            assert!(text.contains("another secret, cluster label or CA"), "{text}");
        }
    }

    #[tokio::test]
    async fn a_web_port_given_as_peer_is_explained() {
        use tokio::io::AsyncWriteExt as _;

        let tls = Tls::new(&Trust::Secrets(vec!["a".repeat(32)]), "").unwrap();
        let (near, mut far) = tokio::io::duplex(64 * 1024);
        far.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();

        let address = ([127, 0, 0, 1], 9093).into();
        let error = secure_outgoing(Some(&tls), Box::new(near), address).await.err().unwrap();

        assert_eq!(error.to_string(), NOT_TLS);
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
