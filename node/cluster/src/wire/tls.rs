//! TLS on the cluster port: version 1.3 with certificates on both sides; only the root of trust differs.

use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    PKCS_ED25519,
};
use rustls::client::{Resumption, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, ServerConfig};
use tocsin_service::certificate;
use tocsin_service::pem::Pem;
use tocsin_service::trust::{self, Peers, Servers};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tokio_util::sync::CancellationToken;

use super::tls_summary::TlsSummary;
use crate::base::error::ClusterError;
use crate::base::options::{Certificates, Trust};

/// Name in every certificate that is made from a secret.
const NODE_NAME: &str = "node.tocsin";
/// The "secret" of a cluster without one. It is public.
const PUBLIC: &str = "tocsin public cluster key: encrypted, not authenticated";
/// A shorter secret could be guessed from a certificate that anybody can fetch.
const SECRET_BYTES_MIN: usize = 32;
/// The byte order mark that some editors put before the first line of a file.
const BOM: &[u8] = "\u{feff}".as_bytes();
/// DER before the 32 bytes of an Ed25519 seed, PKCS #8 version 1 (RFC 8410).
const ED25519_PKCS8: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// For incoming and outgoing connections.
#[derive(Clone)]
pub(crate) struct Tls {
    pub(crate) acceptor: TlsAcceptor,
    pub(crate) connector: TlsConnector,
    /// Name expected in certificates of dialled nodes; `None`: the dialled host.
    name: Option<ServerName<'static>>,
    /// Names, one of which certificates of dialling nodes must have; empty: any.
    allowed: Arc<Vec<ServerName<'static>>>,
    pub(crate) summary: TlsSummary,
    /// Cancelled when other credentials take over.
    pub(crate) replaced: CancellationToken,
}

fn trust_error(error: impl std::fmt::Display) -> ClusterError {
    ClusterError::Trust(error.to_string())
}

impl Tls {
    /// Makes keys and certificates, or reads the configured ones.
    /// # Errors
    /// [`ClusterError::Trust`] on secrets that are too short and on certificates that cannot be used.
    pub(crate) fn new(trust: &Trust, label: &str) -> Result<Self, ClusterError> {
        match trust {
            Trust::Anyone => Self::from_secrets(&[PUBLIC.as_bytes()], label),
            Trust::Secrets(secrets) => {
                let short = |secret: &String| secret.trim().len() < SECRET_BYTES_MIN;
                if secrets.is_empty() || secrets.iter().any(short) {
                    return Err(trust_error(
                        "a secret needs at least 32 bytes; generate each line of \
                         --cluster.secret-file with `tocsin secret new`",
                    ));
                }
                let secrets: Vec<_> = secrets.iter().map(|text| text.trim().as_bytes()).collect();
                Self::from_secrets(&secrets, label)
            }
            Trust::Certificates(given) => Self::from_certificates(given),
        }
    }

    fn from_secrets(secrets: &[&[u8]], label: &str) -> Result<Self, ClusterError> {
        let mut roots = Vec::new();
        let mut public_keys = Vec::new();
        for secret in secrets {
            // Earlier releases take a byte order mark as part of the secret. A node therefore
            // signs with the secret as written, and accepts both forms.
            let bare = secret.strip_prefix(BOM).unwrap_or(secret);
            let keys = [ca_key(bare, label)?, ca_key(&[BOM, bare].concat(), label)?];
            for key in &keys {
                roots.push(ca_params().self_signed(key).map_err(trust_error)?.into());
            }
            public_keys.push(keys[0].public_key_raw().to_vec());
        }

        let first = secrets
            .first()
            .ok_or_else(|| trust_error("--cluster.secret-file contains no secret"))?;
        let issuer = Issuer::new(ca_params(), ca_key(first, label)?);
        let key = KeyPair::generate_for(&PKCS_ED25519).map_err(trust_error)?;
        let leaf = CertificateParams::new(vec![NODE_NAME.to_owned()]).map_err(trust_error)?;
        let leaf = leaf.signed_by(&key, &issuer).map_err(trust_error)?;
        let key = || PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
        let chain = vec![leaf.der().clone()];
        let name = ServerName::try_from(NODE_NAME).map_err(trust_error)?;
        let server = server(roots.clone(), chain.clone(), key())?;
        let client = client(signed_by(roots)?, chain, key())?;
        Ok(Self::build(server, client, Some(name), TlsSummary::of_secrets(&public_keys)))
    }

    fn from_certificates(given: &Certificates) -> Result<Self, ClusterError> {
        // Both sides need a certificate: a section without one uses that of the other.
        let or = |one: &'_ str, other: &'_ str| if one.is_empty() { other } else { one }.to_owned();
        let client_ca = or(&given.server_client_ca, &given.client_ca);
        if client_ca.is_empty() {
            return Err(trust_error("tls_server_config needs client_ca_file"));
        }
        let client_cert = or(&given.client_cert, &given.server_cert);
        let client_key = or(&given.client_key, &given.server_key);
        check_own("tls_server_config", &given.server_cert, &given.server_key)?;
        check_own("tls_client_config", &client_cert, &client_key)?;

        let server = server(
            pem(&client_ca).certificates().map_err(trust_error)?,
            pem(&given.server_cert).certificates().map_err(trust_error)?,
            pem(&given.server_key).key().map_err(trust_error)?,
        )?;
        let trusted = match (given.client_skip_verify, given.client_ca.is_empty()) {
            (true, _) => Servers::any(provider()),
            (false, false) => {
                signed_by(pem(&given.client_ca).certificates().map_err(trust_error)?)?
            }
            (false, true) if !trust::system::load() => {
                let why = "tls_client_config has no CA, and the system's trust store is empty; set \
                    ca_file";
                return Err(trust_error(why));
            }
            (false, true) => Servers::known_to_system(provider()),
        };
        let chain = pem(&client_cert).certificates().map_err(trust_error)?;
        let client = client(trusted, chain, pem(&client_key).key().map_err(trust_error)?)?;
        let name = match given.client_server_name.as_str() {
            "" => None,
            name => Some(ServerName::try_from(name.to_owned()).map_err(trust_error)?),
        };
        let allowed: Result<Vec<_>, _> =
            given.client_allowed_sans.iter().cloned().map(ServerName::try_from).collect();
        let allowed = allowed.map_err(trust_error)?;
        let summary = TlsSummary::of_certificates(given);
        Ok(Self { allowed: Arc::new(allowed), ..Self::build(server, client, name, summary) })
    }

    fn build(
        server: ServerConfig,
        client: ClientConfig,
        name: Option<ServerName<'static>>,
        summary: TlsSummary,
    ) -> Self {
        Self {
            acceptor: TlsAcceptor::from(Arc::new(server)),
            connector: TlsConnector::from(Arc::new(client)),
            name,
            allowed: Arc::default(),
            summary,
            replaced: CancellationToken::new(),
        }
    }

    /// Whether the dialling node's certificate has an allowed name.
    pub(crate) fn allows(&self, chain: Option<&[CertificateDer<'_>]>) -> bool {
        if self.allowed.is_empty() {
            return true;
        }
        let Some(certificate) = chain.and_then(<[_]>::first) else { return false };
        ParsedCertificate::try_from(certificate).is_ok_and(|certificate| {
            self.allowed.iter().any(|name| verify_server_name(&certificate, name).is_ok())
        })
    }

    /// Name expected in the certificate of the node at `host`.
    pub(crate) fn name_for(&self, host: std::net::IpAddr) -> ServerName<'static> {
        self.name.clone().unwrap_or_else(|| ServerName::from(host))
    }
}

/// Checks this node's certificate and key, with errors that name the section and the remedy.
fn check_own(section: &str, chain: &str, key: &str) -> Result<(), ClusterError> {
    let key = Pem::new(key, &format!("{section}.key_file"));
    let chain = Pem::new(chain, &format!("{section}.cert_file"));
    let own = chain.with_key(&key).map_err(trust_error)?;

    if own.cert.first().is_some_and(|leaf| certificate::is_v1(leaf)) {
        return Err(trust_error(format!(
            "{}: the cluster port refuses X.509 v1; reissue the certificate with a subjectAltName",
            chain.place
        )));
    }
    Ok(())
}

pub(super) fn provider() -> Arc<CryptoProvider> {
    Arc::new(tocsin_service::trust::crypto_provider())
}

struct SeedLength;

impl ring::hkdf::KeyType for SeedLength {
    fn len(&self) -> usize {
        32
    }
}

/// Signing key derived from `secret`, the same on all nodes.
fn ca_key(secret: &[u8], label: &str) -> Result<KeyPair, ClusterError> {
    let salt = ring::hkdf::Salt::new(ring::hkdf::HKDF_SHA256, b"tocsin cluster ca v1");
    let mut der = [0; 48];
    der[..16].copy_from_slice(&ED25519_PKCS8);
    salt.extract(secret)
        .expand(&[label.as_bytes()], SeedLength)
        .and_then(|okm| okm.fill(&mut der[16..]))
        .map_err(trust_error)?;
    let der = PrivatePkcs8KeyDer::from(der.as_slice());
    KeyPair::from_pkcs8_der_and_sign_algo(&der, &PKCS_ED25519).map_err(trust_error)
}

fn ca_params() -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
    params.distinguished_name.push(DnType::CommonName, "tocsin cluster");
    params
}

fn server(
    authorities: Vec<CertificateDer<'static>>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ServerConfig, ClusterError> {
    let clients = Peers::signed_by(authorities, provider()).map_err(trust_error)?;
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(trust_error)?
        .with_client_cert_verifier(Arc::new(clients))
        .with_single_cert(chain, key)
        .map_err(trust_error)?;
    config.send_tls13_tickets = 0;
    Ok(config)
}

fn signed_by(authorities: Vec<CertificateDer<'static>>) -> Result<Servers, ClusterError> {
    Servers::signed_by(authorities, provider()).map_err(trust_error)
}

fn client(
    servers: Servers,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ClientConfig, ClusterError> {
    let mut config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(trust_error)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(servers.strict()))
        .with_client_auth_cert(chain, key)
        .map_err(trust_error)?;
    config.resumption = Resumption::disabled();
    Ok(config)
}

/// A text that the file of `--cluster.tls-config` holds or names.
fn pem(text: &str) -> Pem {
    Pem::new(text, "TLS configuration")
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "0123456789abcdef0123456789abcdef-a";
    const B: &str = "0123456789abcdef0123456789abcdef-b";

    fn secrets(secrets: &[&str]) -> Trust {
        Trust::Secrets(secrets.iter().map(|text| (*text).to_owned()).collect())
    }

    /// Whether a handshake between the two succeeds, as both sides see it.
    async fn agree(dialler: (&Trust, &str), listener: (&Trust, &str)) -> bool {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};
        let dialler = Tls::new(dialler.0, dialler.1).unwrap();
        let listener = Tls::new(listener.0, listener.1).unwrap();
        let (near, far) = tokio::io::duplex(64 * 1024);
        let name = dialler.name_for([127, 0, 0, 1].into());
        let dial = async {
            let mut stream = dialler.connector.connect(name, near).await?;
            stream.write_all(b"x").await?;
            stream.read_u8().await
        };
        let listen = async {
            let mut stream = listener.acceptor.accept(far).await?;
            let byte = stream.read_u8().await?;
            stream.write_all(&[byte]).await
        };
        let (dialled, listened) = tokio::join!(dial, listen);
        dialled.is_ok() && listened.is_ok()
    }

    #[tokio::test]
    async fn cluster_port_lets_in_only_who_knows_the_secret() {
        let (a, b, none) = (secrets(&[A]), secrets(&[B]), Trust::Anyone);
        assert!(agree((&a, ""), (&a, "")).await);
        assert!(agree((&none, ""), (&none, "")).await);
        assert!(!agree((&a, ""), (&b, "")).await);
        assert!(!agree((&none, ""), (&a, "")).await);
        assert!(!agree((&a, ""), (&none, "")).await);
        assert!(!agree((&a, "blue"), (&a, "green")).await);
    }

    #[tokio::test]
    async fn two_secrets_let_a_cluster_change_over() {
        let (old, new) = (secrets(&[A]), secrets(&[B]));
        let (signs_old, signs_new) = (secrets(&[A, B]), secrets(&[B, A]));
        assert!(agree((&old, ""), (&signs_old, "")).await);
        assert!(agree((&signs_old, ""), (&signs_new, "")).await);
        assert!(agree((&new, ""), (&signs_new, "")).await);
        assert!(!agree((&old, ""), (&new, "")).await);
    }

    #[tokio::test]
    async fn a_byte_order_mark_does_not_make_another_secret() {
        let marked = secrets(&[&format!("\u{feff}{A}")]);
        assert!(agree((&marked, ""), (&secrets(&[A]), "")).await);
    }

    /// Certificates for `name` under one authority, as the two sections of a file would give them.
    fn certificates(name: &str, allowed: &[&str]) -> Trust {
        let authority = ca_key(b"authority of a test", "").unwrap();
        let params = ca_params();
        let root = params.self_signed(&authority).unwrap();
        let key = KeyPair::generate_for(&PKCS_ED25519).unwrap();
        let leaf = CertificateParams::new(vec![name.to_owned()]).unwrap();
        let leaf = leaf.signed_by(&key, &Issuer::new(params, authority)).unwrap();
        Trust::Certificates(Box::new(Certificates {
            server_cert: leaf.pem(),
            server_key: key.serialize_pem(),
            server_client_ca: root.pem(),
            client_allowed_sans: allowed.iter().map(|name| (*name).to_owned()).collect(),
            client_cert: leaf.pem(),
            client_key: key.serialize_pem(),
            client_ca: root.pem(),
            client_server_name: "b.example".into(),
            ..Certificates::default()
        }))
    }

    #[tokio::test]
    async fn certificates_must_have_the_right_authority_and_name() {
        let (a, b) = (certificates("a.example", &[]), certificates("b.example", &[]));
        assert!(agree((&a, ""), (&b, "")).await);
        assert!(!agree((&b, ""), (&a, "")).await, "the name is another one");
        assert!(!agree((&Trust::Anyone, ""), (&b, "")).await);
    }

    /// As `openssl req -x509` makes them.
    #[tokio::test]
    async fn nodes_may_share_a_certificate_that_is_its_own_authority() {
        let own = |is_ca| {
            let mut params = CertificateParams::new(vec!["a.example".to_owned()]).unwrap();
            params.is_ca = is_ca;
            let key = KeyPair::generate_for(&PKCS_ED25519).unwrap();
            let pem = params.self_signed(&key).unwrap().pem();
            Trust::Certificates(Box::new(Certificates {
                server_cert: pem.clone(),
                server_key: key.serialize_pem(),
                client_ca: pem,
                client_server_name: "a.example".into(),
                ..Certificates::default()
            }))
        };
        let (signed, authority) = (own(IsCa::NoCa), own(IsCa::Ca(BasicConstraints::Unconstrained)));
        assert!(agree((&signed, ""), (&signed, "")).await);
        assert!(agree((&authority, ""), (&authority, "")).await);
        assert!(!agree((&signed, ""), (&authority, "")).await);
    }

    #[test]
    fn only_allowed_names_may_dial() {
        let Trust::Certificates(given) = certificates("a.example", &["b.example"]) else {
            unreachable!("made above")
        };
        let tls = Tls::new(&Trust::Certificates(given.clone()), "").unwrap();
        let chain = pem(&given.client_cert).certificates().unwrap();
        assert!(!tls.allows(Some(&chain)) && !tls.allows(None));
        let given = Certificates { client_allowed_sans: vec!["a.example".into()], ..*given };
        let tls = Tls::new(&Trust::Certificates(Box::new(given)), "").unwrap();
        assert!(tls.allows(Some(&chain)));
    }

    #[test]
    fn an_own_v1_certificate_is_refused_with_the_remedy() {
        let ca = tocsin_testkit::Issued::ca("ca", |_| {});
        let v1 = ca.sign_v1("a.example", |_| {});
        let given = Certificates {
            server_cert: v1.pem(),
            server_key: v1.key.serialize_pem(),
            client_ca: ca.pem(),
            ..Certificates::default()
        };

        let error = Tls::from_certificates(&given).err().unwrap().to_string();
        assert!(error.contains("tls_server_config.cert_file: the cluster port refuses X.509 v1"));
    }

    #[test]
    fn short_secrets_are_refused() {
        assert!(Tls::new(&secrets(&["short"]), "").is_err());
        assert!(Tls::new(&secrets(&[]), "").is_err());
    }

    /// Each node makes the authority itself, and finds it by the name in a peer's certificate.
    #[test]
    fn the_authority_has_the_name_that_other_releases_expect() {
        let name = ca_params().distinguished_name;
        let parts: Vec<_> = name.iter().collect();
        assert_eq!(parts, [(&DnType::CommonName, &"tocsin cluster".into())]);
    }
}
