//! TLS of listening addresses and of connections to servers.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ServerConfig};
use tocsin_service::address;
use tocsin_service::certificate::{self, Expiry};
use tocsin_service::optional;
use tocsin_service::pem::{Pem, PemError};
use tocsin_service::trust::{Clients, RefusedHandshakes, Servers};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::config::{ClientVerify, TlsBind, TlsServer};
use crate::error::{TlsError, WrongUsage};

fn provider() -> Arc<CryptoProvider> {
    Arc::new(tocsin_service::trust::crypto_provider())
}

/// Extensions of files that HAProxy keeps beside certificates.
const BESIDE: [&str; 4] = ["issuer", "key", "ocsp", "sctl"];

/// Certificate files of an address, each with the file of its key. A directory stands for all certificates in it.
/// # Errors
/// [`TlsError::Directory`] when one cannot be read.
fn files(options: &TlsBind) -> Result<Vec<(PathBuf, PathBuf)>, TlsError> {
    let first = (options.certificate.clone(), options.key.clone());
    let mut files = Vec::new();
    for (certificate, key) in std::iter::once(first).chain(options.more.iter().cloned()) {
        if !certificate.is_dir() {
            files.push((certificate, key));
            continue;
        }
        let failed = |source| TlsError::Directory { path: certificate.clone(), source };
        let entries = std::fs::read_dir(&certificate).map_err(failed)?;
        let entries = entries.map(|entry| entry.map(|entry| entry.path()));
        let mut inside = entries.collect::<Result<Vec<_>, _>>().map_err(failed)?;
        let is_beside =
            |path: &PathBuf| BESIDE.iter().any(|e| path.extension() == Some(e.as_ref()));
        inside.retain(|path| !is_beside(path) && is_file(path));
        inside.sort();
        files.extend(inside.into_iter().map(|path| (path.clone(), path)));
    }
    Ok(files)
}

/// A file that cannot be examined is left out, with a warning.
fn is_file(path: &Path) -> bool {
    let found = optional::present(path, path.metadata());
    let found = found.map_err(|error| {
        tracing::warn!(error, "skipped an unreadable TLS file; check its permissions");
    });
    found.is_ok_and(|found| found.is_some_and(|file| file.is_file()))
}

/// Reads the key of a certificate from the same file, or from `FILE.key` or the like beside it.
fn key_beside(pem: &Pem, file: &Path) -> Result<Pem, PemError> {
    let mut longer = file.as_os_str().to_owned();
    longer.push(".key");
    let beside = [PathBuf::from(longer), file.with_extension("key")];
    match beside.iter().find(|path| is_file(path)) {
        Some(beside) if pem.key().is_err() => Pem::read(beside),
        _ => Ok(pem.clone()),
    }
}

/// TLS of a listening address.
#[derive(Clone)]
pub(crate) struct TlsListener {
    pub acceptor: TlsAcceptor,
    /// Header that sends the identity of the client certificate to the server.
    pub client_header: Option<String>,
    pub expiries: Arc<[Expiry]>,
}

struct Certificate {
    key: Arc<CertifiedKey>,
    leaf: CertificateDer<'static>,
    /// The common name of an X.509 v1 certificate, which has no other names.
    v1_name: Option<String>,
    expiry: Option<Expiry>,
}

impl Certificate {
    fn load(chain: &Path, key_file: &Path) -> Result<Self, TlsError> {
        let pem = Pem::read(chain)?;
        let key = if chain == key_file { key_beside(&pem, chain) } else { Pem::read(key_file) };
        let key = pem.with_key(&key?)?;

        let leaf = key.end_entity_cert()?.clone().into_owned();
        let v1_name = certificate::common_name(&leaf).filter(|_| certificate::is_v1(&leaf));
        Ok(Certificate { key: Arc::new(key), leaf, v1_name, expiry: pem.expiry() })
    }

    fn fits(&self, name: &ServerName<'_>) -> bool {
        if let Some(own) = &self.v1_name {
            let name = name.to_str();
            let wildcard = name.split_once('.').map(|(_, parent)| format!("*.{parent}"));
            return own.eq_ignore_ascii_case(&name)
                || wildcard.is_some_and(|wildcard| own.eq_ignore_ascii_case(&wildcard));
        }

        let parsed = rustls::server::ParsedCertificate::try_from(&self.leaf);
        parsed.is_ok_and(|cert| rustls::client::verify_server_name(&cert, name).is_ok())
    }
}

/// Selects by the server name (SNI) of the client; the first certificate if none matches.
struct ByName(Vec<Certificate>);

impl std::fmt::Debug for ByName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ByName({})", self.0.len())
    }
}

impl ResolvesServerCert for ByName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = hello.server_name().and_then(|name| ServerName::try_from(name).ok());
        let fitting = name.and_then(|name| self.0.iter().find(|c| c.fits(&name)));
        fitting.or(self.0.first()).map(|certificate| certificate.key.clone())
    }
}

/// TLS of a listening address: versions 1.2 and 1.3, HTTP/1.1 and, if wanted, HTTP/2.
/// # Errors
/// [`TlsError`] names the file.
pub(crate) fn listener(options: &TlsBind, http2: bool) -> Result<TlsListener, TlsError> {
    let builder = ServerConfig::builder_with_provider(provider());
    let builder = match options.only_13 {
        true => builder.with_protocol_versions(&[&rustls::version::TLS13])?,
        false => builder.with_safe_default_protocol_versions()?,
    };
    let mut expiries = Vec::new();
    let builder = match (&options.client_ca, options.verify) {
        (Some(ca), ClientVerify::Optional | ClientVerify::Required) => {
            let authorities = Pem::read(ca)?.authorities()?;
            expiries.extend(Expiry::of_authorities(&ca.to_string_lossy(), &authorities));

            let clients = Clients::signed_by(authorities, provider())?;
            let clients = clients.mandatory(options.verify == ClientVerify::Required);
            builder.with_client_cert_verifier(Arc::new(clients))
        }
        _ => builder.with_no_client_auth(),
    };
    let files = files(options)?;
    let all = files.iter().map(|(c, k)| Certificate::load(c, k)).collect::<Result<Vec<_>, _>>()?;
    if all.is_empty() {
        return Err(rustls::Error::NoCertificatesPresented.into());
    }
    expiries.extend(all.iter().filter_map(|certificate| certificate.expiry.clone()));
    let mut config = builder.with_cert_resolver(Arc::new(ByName(all)));
    config.alpn_protocols = match http2 {
        true => vec![b"h2".to_vec(), b"http/1.1".to_vec()],
        false => vec![b"http/1.1".to_vec()],
    };
    let acceptor = TlsAcceptor::from(Arc::new(config));
    Ok(TlsListener {
        acceptor,
        client_header: options.client_header.clone(),
        expiries: expiries.into(),
    })
}

/// Accepts a TLS connection.
/// # Errors
/// Why it failed, in HAProxy's words; `None` if the client closed without sending a byte.
pub(crate) async fn handshake(
    listener: &TlsListener,
    stream: TcpStream,
    peer: SocketAddr,
    limit: Duration,
    refused: &RefusedHandshakes,
) -> Result<TlsStream<TcpStream>, Option<String>> {
    match tokio::time::timeout(limit, listener.acceptor.accept(stream)).await {
        Ok(Ok(stream)) => Ok(stream),
        Ok(Err(error)) if error.kind() == std::io::ErrorKind::UnexpectedEof => Err(None),
        Ok(Err(error)) => {
            Err(Some(format!("SSL handshake failure ({})", refused.failed(peer, &error))))
        }
        Err(_) => Err(Some("Timeout during SSL handshake".to_owned())),
    }
}

/// TLS of connections to one server.
#[derive(Clone)]
pub(crate) struct TlsClient {
    pub connector: TlsConnector,
    /// Name that its certificate must have.
    pub name: ServerName<'static>,
    /// The expiries of the server's CA and of the balancer's client certificate.
    pub expiries: Arc<[Expiry]>,
    /// Set if servers that verify the client certificate must refuse it.
    pub wrong_usage: Option<WrongUsage>,
}

impl std::fmt::Debug for TlsClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TlsClient({:?})", self.name)
    }
}

/// TLS of connections to `address` (`HOST:PORT`). The certificate is verified unless that is switched off.
/// # Errors
/// [`TlsError`] names the file.
pub(crate) fn client(options: &TlsServer, address: &str) -> Result<TlsClient, TlsError> {
    let host = address::split(address).map_or(address, |(host, _)| host);
    let name = options.server_name.as_deref().unwrap_or(host);
    let name =
        ServerName::try_from(name.to_owned()).map_err(|_| TlsError::Name(name.to_owned()))?;
    let builder =
        ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions()?;
    let mut expiries = Vec::new();
    let servers = match (&options.ca, options.verify) {
        (_, false) => Servers::any(provider()),
        (Some(ca), true) => {
            let authorities = Pem::read(ca)?.certificates()?;
            expiries.extend(Expiry::of_authorities(&ca.to_string_lossy(), &authorities));

            Servers::signed_by(authorities, provider())?
        }
        (None, true) => {
            // If this read fails, handshakes have it repeated.
            tocsin_service::trust::system::load();
            Servers::known_to_system(provider())
        }
    };
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(servers));
    let mut wrong_usage = None;
    let config = match (&options.certificate, &options.key) {
        (Some(certificate), Some(path)) => {
            let own = Pem::read(certificate)?.with_key(&Pem::read(path)?)?;
            expiries.extend(Expiry::of(&certificate.to_string_lossy(), &own.cert));
            wrong_usage = certificate::lacks_client_auth(own.end_entity_cert()?)
                .then(|| WrongUsage(certificate.clone()));
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own)))
        }
        _ => builder.with_no_client_auth(),
    };

    let connector = TlsConnector::from(Arc::new(config));
    Ok(TlsClient { connector, name, expiries: expiries.into(), wrong_usage })
}
