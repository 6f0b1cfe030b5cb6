//! TLS of the server over real sockets, with certificates made on the spot.

use std::{fs, net::SocketAddr, path::Path};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;

use super::*;

/// An authority, and what it signs.
struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    /// Certificate and key for a name, as PEM.
    fn sign(&self, name: &str) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        (params.signed_by(&key, &self.0).unwrap().pem(), key.serialize_pem())
    }

    fn write(&self, folder: &Path, name: &str) {
        let (certificate, key) = self.sign(name);
        fs::write(folder.join("cert.pem"), certificate).unwrap();
        fs::write(folder.join("key.pem"), key).unwrap();
        fs::write(folder.join("ca.pem"), self.0.pem()).unwrap();
    }
}

const FILES: &str = "tls_server_config:\n  cert_file: cert.pem\n  key_file: key.pem\n";

async fn start(folder: &Path, settings: &str) -> SocketAddr {
    async fn hello(request: http::Request<Incoming>, peer: Peer) -> http::Response<Body> {
        Response::new(Body::from(format!("{:?} {}", request.version(), peer.encrypted)))
    }
    let path = folder.join("web.yml");
    fs::write(&path, settings).unwrap();
    let gate = Some(Arc::new(Gate::open(&path).unwrap()));
    let listener = super::tests::listener();
    let address = listener.local_addr().unwrap();
    let settings = Settings { gate, ..Settings::default() };
    tokio::spawn(serve(vec![listener], settings, hello, CancellationToken::new()));
    address
}

/// One request as `name`, with a client certificate if there is one; the answer or why not.
async fn ask(
    server: SocketAddr,
    authority: &Authority,
    name: &str,
    own: Option<(String, String)>,
    protocol: Option<&[u8]>,
) -> Result<String, String> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.0.pem().as_bytes()).unwrap()).unwrap();
    let provider = Arc::new(crate::trust::crypto_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots);
    let mut config = match own {
        None => builder.with_no_client_auth(),
        Some((certificate, key)) => builder
            .with_client_auth_cert(
                vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()],
                PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap(),
            )
            .unwrap(),
    };
    config.alpn_protocols.extend(protocol.map(<[u8]>::to_vec));
    let socket = TcpStream::connect(server).await.unwrap();
    let name = ServerName::try_from(name.to_owned()).unwrap();
    let stream = TlsConnector::from(Arc::new(config)).connect(name, socket).await;
    let mut stream = stream.map_err(|error| error.to_string())?;
    if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
        return Ok(h2(stream).await);
    }
    let request = b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    stream.write_all(request).await.map_err(|error| error.to_string())?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.map_err(|error| error.to_string())?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

type Stream = tokio_rustls::client::TlsStream<TcpStream>;

/// HTTP/2 by hand: preface, settings, HEAD / on stream 1, whose answer ends with its head; then GET / on stream 3, whose data
/// this is.
async fn h2(mut stream: Stream) -> String {
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    stream.write_all(preface).await.unwrap();
    // :method HEAD, :scheme https, :path /, :authority x
    let head = b"\0\0\x0b\x01\x05\0\0\0\x01\x02\x04HEAD\x87\x84\x41\x01x";
    stream.write_all(head).await.unwrap();
    let (flags, _) = frame(&mut stream, HEADERS).await;
    assert_eq!(flags & END_STREAM, END_STREAM, "a body after the answer to HEAD");
    let get = b"\0\0\x06\x01\x05\0\0\0\x03\x82\x87\x84\x41\x01x";
    stream.write_all(get).await.unwrap();
    String::from_utf8(frame(&mut stream, DATA).await.1).unwrap()
}

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const END_STREAM: u8 = 1;

/// Flags and payload of the next frame of that kind.
async fn frame(stream: &mut Stream, kind: u8) -> (u8, Vec<u8>) {
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await.unwrap();
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
        let mut payload = vec![0; usize::try_from(length).unwrap()];
        stream.read_exact(&mut payload).await.unwrap();
        if head[3] == kind {
            return (head[4], payload);
        }
    }
}

#[tokio::test]
async fn tls_speaks_both_versions_of_http() {
    let (folder, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    authority.write(folder.path(), "a.example");
    let server = start(folder.path(), FILES).await;
    let answer = ask(server, &authority, "a.example", None, None).await.unwrap();
    assert!(answer.ends_with("HTTP/1.1 true"), "{answer}");
    let answer = ask(server, &authority, "a.example", None, Some(b"h2")).await.unwrap();
    assert_eq!(answer, "HTTP/2.0 true");
    let server =
        start(folder.path(), &format!("{FILES}http_server_config: {{http2: false}}\n")).await;
    assert!(ask(server, &authority, "a.example", None, Some(b"h2")).await.is_err());
}

#[tokio::test]
async fn plain_http_is_answered_to_use_https() {
    let (folder, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    authority.write(folder.path(), "a.example");
    let mut socket = TcpStream::connect(start(folder.path(), FILES).await).await.unwrap();
    socket.write_all(b"POST /api/v2/alerts HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    let mut answer = String::new();
    socket.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 400 ") && answer.contains("https://"), "{answer}");
}

#[test]
fn unusable_keys_are_named() {
    let (folder, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let path = folder.path().join("web.yml");
    fs::write(&path, FILES).unwrap();
    let label = "ENCRYPTED PRIVATE KEY";
    let encrypted = format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n");
    let other = authority.sign("b.example").1;
    for (key, why) in [
        (encrypted.as_str(), "key.pem: the key is encrypted"),
        ("", "key.pem: key cannot be read"),
        (other.as_str(), "key.pem cannot be used together"),
    ] {
        authority.write(folder.path(), "a.example");
        fs::write(folder.path().join("key.pem"), key).unwrap();
        let error = Gate::open(&path).err().unwrap().to_string();
        assert!(error.contains(why), "{error}");
    }
}

#[tokio::test]
async fn new_certificate_is_used_for_the_next_handshake() {
    let (folder, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    authority.write(folder.path(), "a.example");
    let server = start(folder.path(), FILES).await;
    assert!(ask(server, &authority, "a.example", None, None).await.is_ok());
    authority.write(folder.path(), "longer-name.example");
    assert!(ask(server, &authority, "longer-name.example", None, None).await.is_ok());
    // A key that does not fit changes nothing.
    fs::write(folder.path().join("key.pem"), "nonsense").unwrap();
    assert!(ask(server, &authority, "longer-name.example", None, None).await.is_ok());
}

/// Corrected rights and new files do not change the stamps of the known files.
#[tokio::test]
async fn a_certificate_that_could_not_be_read_is_tried_again() {
    let (folder, authority) = (tempfile::tempdir().unwrap(), Authority::new());
    let path = folder.path().join("web.yml");
    fs::write(&path, "").unwrap();
    let gate = Gate::open(&path).unwrap();
    fs::write(&path, FILES).unwrap();
    gate.refresh().await;
    assert!(gate.tls().is_none() && gate.has_invalid_files());

    authority.write(folder.path(), "a.example");
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(6)).await;
    tokio::time::resume();
    gate.refresh().await;
    assert!(gate.tls().is_some());
}

#[tokio::test]
async fn clients_must_show_the_required_certificate() {
    let (folder, authority, stranger) =
        (tempfile::tempdir().unwrap(), Authority::new(), Authority::new());
    authority.write(folder.path(), "a.example");
    let passes = async |settings: &str, own: Option<(String, String)>| {
        let server = start(folder.path(), &format!("{FILES}{settings}")).await;
        ask(server, &authority, "a.example", own, None).await.is_ok()
    };
    let good = || Some(authority.sign("client.example"));
    let foreign = || Some(stranger.sign("client.example"));
    let verify = "  client_auth_type: RequireAndVerifyClientCert\n  client_ca_file: ca.pem\n";
    assert!(passes(verify, good()).await);
    assert!(!passes(verify, foreign()).await);
    assert!(!passes(verify, None).await);
    let if_given = "  client_auth_type: VerifyClientCertIfGiven\n  client_ca_file: ca.pem\n";
    assert!(passes(if_given, None).await);
    assert!(!passes(if_given, foreign()).await);
    let system = "  client_auth_type: RequireAndVerifyClientCert\n";
    assert!(!passes(system, good()).await, "no system trusts this authority");
    let any = "  client_auth_type: RequireAnyClientCert\n";
    assert!(passes(any, foreign()).await);
    assert!(!passes(any, None).await);
    let named = format!("{verify}  client_allowed_sans: [other.example, client.example]\n");
    assert!(passes(&named, good()).await);
    let others = format!("{verify}  client_allowed_sans: [other.example]\n");
    assert!(!passes(&others, good()).await);
}
