//! Verifies the certificates of a web server's clients.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, SignatureScheme};
use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;
use x509_parser::prelude::X509Certificate;

use super::explain::{REISSUE_AS_V3, Side};
use super::issuers::PresentedChain;
use super::{client_verifier, signature, system, verify_validity};
use crate::certificate;

/// The clients that a TLS server trusts. Each must prove that it has the key of its certificate.
#[derive(Debug)]
pub struct Clients {
    /// `None`: verification is switched off.
    webpki: Option<Arc<dyn ClientCertVerifier>>,
    authorities: Vec<CertificateDer<'static>>,
    /// Only configured CAs may issue X.509 v1 certificates.
    accepts_v1: bool,
    is_mandatory: bool,
    allowed_names: Vec<String>,
    provider: Arc<CryptoProvider>,
}

impl Clients {
    /// Clients with any certificate.
    #[must_use]
    pub fn any(provider: Arc<CryptoProvider>) -> Self {
        Self {
            webpki: None,
            authorities: Vec::new(),
            accepts_v1: true,
            is_mandatory: true,
            allowed_names: Vec::new(),
            provider,
        }
    }

    /// Clients with a certificate from one of these CAs.
    /// # Errors
    /// On bytes that are no certificate, and without any.
    pub fn signed_by(
        authorities: Vec<CertificateDer<'static>>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, rustls::Error> {
        let webpki = Some(client_verifier(&authorities, &provider)?);
        Ok(Self { webpki, authorities, ..Self::any(provider) })
    }

    /// Clients with a certificate from a CA that the operating system trusts.
    /// # Errors
    /// If the system trusts no CA.
    pub fn known_to_system(provider: Arc<CryptoProvider>) -> Result<Self, rustls::Error> {
        Ok(Self { accepts_v1: false, ..Self::signed_by(system::certificates(), provider)? })
    }

    /// Sets whether a client without a certificate is refused, which is the default.
    #[must_use]
    pub fn mandatory(self, is_mandatory: bool) -> Self {
        Self { is_mandatory, ..self }
    }

    /// Requires one of these names in subjectAltName, unless the list is empty.
    #[must_use]
    pub fn named(self, allowed_names: Vec<String>) -> Self {
        Self { allowed_names, ..self }
    }

    fn verify_chain(
        &self,
        chain: &PresentedChain<'_>,
        webpki: &dyn ClientCertVerifier,
        authorities: &[CertificateDer<'_>],
    ) -> Result<(), rustls::Error> {
        if certificate::is_v1(chain.leaf) {
            return self.verify_v1(chain.leaf, authorities, chain.now);
        }
        webpki.verify_client_cert(chain.leaf, chain.intermediates, chain.now).map(drop)
    }

    /// Verifies an X.509 v1 certificate, which webpki refuses. Builds no path.
    fn verify_v1(
        &self,
        leaf: &CertificateDer<'_>,
        authorities: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        verify_validity(leaf, now)?;

        let parsed = certificate::parse(leaf).ok_or(rustls::CertificateError::BadEncoding)?;
        let algorithms = &self.provider.signature_verification_algorithms;
        let issuers =
            authorities.iter().filter(|_| self.accepts_v1).filter_map(|ca| certificate::parse(ca));

        let mut result = Err(Side::Client.refused(
            leaf,
            &format!(
                "is X.509 v1 and not signed directly by a configured CA without name constraints: \
             add its issuer to the client CA file, or {REISSUE_AS_V3}"
            ),
        ));
        for issuer in issuers.filter(may_issue_v1) {
            if issuer.subject().as_raw() == parsed.issuer().as_raw() {
                result = result.or_else(|_| signature::issued_by(&parsed, &issuer, algorithms));
            }
        }
        result
    }

    fn verify_names(&self, leaf: &CertificateDer<'_>) -> Result<(), rustls::Error> {
        let is_allowed = |name| self.allowed_names.contains(&name);
        if self.allowed_names.is_empty()
            || certificate::alternative_names(leaf).into_iter().any(is_allowed)
        {
            return Ok(());
        }

        let remedy = if certificate::is_v1(leaf) {
            REISSUE_AS_V3
        } else {
            "add one of its names to that list"
        };
        Err(Side::Client
            .refused(leaf, &format!("has no subjectAltName in client_allowed_sans: {remedy}")))
    }
}

/// A v1 certificate has no subjectAltName, so name constraints could not be enforced.
fn may_issue_v1(ca: &X509Certificate<'_>) -> bool {
    ca.iter_extensions().all(|one| one.oid != OID_X509_EXT_NAME_CONSTRAINTS)
}

impl ClientCertVerifier for Clients {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.as_ref().map_or(&[], |webpki| webpki.root_hint_subjects())
    }

    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        if let Some(webpki) = &self.webpki {
            let chain = PresentedChain { side: Side::Client, leaf: end_entity, intermediates, now };
            self.verify_chain(&chain, &**webpki, &self.authorities).map_err(|error| {
                Side::Client.bad_chain(error, end_entity, intermediates, &self.authorities)
            })?;

            chain.verify_issuer(&self.authorities, |usable| {
                self.verify_chain(&chain, &*client_verifier(usable, &self.provider)?, usable)
            })?;
        }

        self.verify_names(end_entity)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        signature::tls12(message, cert, dss, &self.provider.signature_verification_algorithms)
            .map_err(|error| Side::Client.bad_handshake(error, cert))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        signature::tls13(message, cert, dss, &self.provider.signature_verification_algorithms)
            .map_err(|error| Side::Client.bad_handshake(error, cert))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
