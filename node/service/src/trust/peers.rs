//! Verifies clients that are instances of this program, without allowances for older certificates.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, SignatureScheme};

use super::explain::Side;
use super::issuers::PresentedChain;
use super::{client_verifier, verify_validity};

/// The counterpart of [`super::Servers::strict`].
#[derive(Debug)]
pub struct Peers {
    certificates: Vec<CertificateDer<'static>>,
    signed: Arc<dyn ClientCertVerifier>,
    provider: Arc<CryptoProvider>,
}

impl Peers {
    /// Requires a client certificate that is one of these, or is signed by one of them.
    /// # Errors
    /// On bytes that are no certificate, and without any.
    pub fn signed_by(
        certificates: Vec<CertificateDer<'static>>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, rustls::Error> {
        let signed = client_verifier(&certificates, &provider)?;
        Ok(Self { certificates, signed, provider })
    }
}

impl ClientCertVerifier for Peers {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.signed.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        if self.certificates.contains(end_entity) {
            verify_validity(end_entity, now)?;
            return Ok(ClientCertVerified::assertion());
        }
        let verified = self.signed.verify_client_cert(end_entity, intermediates, now)?;

        let chain = PresentedChain { side: Side::Client, leaf: end_entity, intermediates, now };
        chain.verify_issuer(&self.certificates, |usable| {
            let verifier = client_verifier(usable, &self.provider)?;
            verifier.verify_client_cert(end_entity, intermediates, now).map(drop)
        })?;
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.signed.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.signed.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signed.supported_verify_schemes()
    }
}
