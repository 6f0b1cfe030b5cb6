//! Verifies the certificates of servers.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, SignatureScheme};

use super::explain::Side;
use super::issuers::PresentedChain;
use super::{roots, signature, system, unusable, verify_validity};

/// The servers that a TLS client trusts. Each must prove that it has the key of its certificate.
#[derive(Debug)]
pub struct Servers {
    trusted: Trusted,
    /// Expected in the certificate instead of the host that was dialled.
    name: Option<ServerName<'static>>,
    is_strict: bool,
    provider: Arc<CryptoProvider>,
}

#[derive(Debug)]
enum Trusted {
    Any,
    SignedBy(TrustStore),
    KnownToSystem,
}

/// Trusts what the certificates have signed, and each certificate itself: `openssl req -x509`
/// makes certificates that are both a CA's and a server's, and OpenSSL and Go accept them.
#[derive(Debug)]
pub(super) struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    webpki: Arc<WebPkiServerVerifier>,
}

impl TrustStore {
    pub(super) fn new(
        certificates: Vec<CertificateDer<'static>>,
        provider: &Arc<CryptoProvider>,
    ) -> Result<Self, rustls::Error> {
        let roots = Arc::new(roots(&certificates)?);
        let builder = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(provider));
        Ok(Self { certificates, webpki: builder.build().map_err(unusable)? })
    }
}

impl Servers {
    /// Any server: verification is switched off.
    #[must_use]
    pub fn any(provider: Arc<CryptoProvider>) -> Self {
        Self { trusted: Trusted::Any, name: None, is_strict: false, provider }
    }

    /// Servers whose certificate is in a `ca_file`, or is signed by a certificate there.
    /// # Errors
    /// On bytes that are no certificate, and without any.
    pub fn signed_by(
        certificates: Vec<CertificateDer<'static>>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, rustls::Error> {
        let trusted = Trusted::SignedBy(TrustStore::new(certificates, &provider)?);
        Ok(Self { trusted, ..Self::any(provider) })
    }

    /// Servers that the operating system trusts. Call [`system::load`] or [`system::prepare`] before
    /// a handshake. Reading takes longer than all the rest of a start, and many clients never use TLS.
    #[must_use]
    pub fn known_to_system(provider: Arc<CryptoProvider>) -> Self {
        Self { trusted: Trusted::KnownToSystem, ..Self::any(provider) }
    }

    /// Expects `name` in the certificate, whichever host was dialled.
    #[must_use]
    pub fn named(self, name: ServerName<'static>) -> Self {
        Self { name: Some(name), ..self }
    }

    /// For servers that are instances of this program: webpki must parse the certificate, the
    /// system's store supplies only issuers, and errors and TLS alerts are those of rustls.
    #[must_use]
    pub fn strict(self) -> Self {
        Self { is_strict: true, ..self }
    }
}

impl ServerCertVerifier for Servers {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        dialled: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let name = self.name.as_ref().unwrap_or(dialled);
        let system_store;
        let (store, may_be_listed) = match &self.trusted {
            Trusted::Any => return Ok(ServerCertVerified::assertion()),
            Trusted::SignedBy(store) => (store, true),
            Trusted::KnownToSystem => {
                system_store = system::store()?;
                (&*system_store, !self.is_strict)
            }
        };

        let verify = |store: &TrustStore| {
            store.webpki.verify_server_cert(end_entity, intermediates, name, ocsp_response, now)
        };
        let result = if may_be_listed && store.certificates.contains(end_entity) {
            verify_itself(end_entity, name, now)
        } else {
            verify(store)
        };

        if result.is_ok() {
            let chain = PresentedChain { side: Side::Server, leaf: end_entity, intermediates, now };
            chain.verify_issuer(&store.certificates, |usable| {
                verify(&TrustStore::new(usable.to_vec(), &self.provider)?).map(drop)
            })?;
        }
        if self.is_strict {
            return result;
        }

        result.map_err(|error| {
            Side::Server.bad_chain(error, end_entity, intermediates, &store.certificates)
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        if self.is_strict {
            return verify_tls12_signature(message, cert, dss, algorithms);
        }

        signature::tls12(message, cert, dss, algorithms)
            .map_err(|error| Side::Server.bad_handshake(error, cert))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        if self.is_strict {
            return verify_tls13_signature(message, cert, dss, algorithms);
        }

        signature::tls13(message, cert, dss, algorithms)
            .map_err(|error| Side::Server.bad_handshake(error, cert))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Checks a certificate that is itself trusted: only its name and its validity count.
fn verify_itself(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
    now: UnixTime,
) -> Result<ServerCertVerified, rustls::Error> {
    verify_validity(certificate, now)?;
    verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
    Ok(ServerCertVerified::assertion())
}
