//! How TLS verifies the other side. webpki builds all certificate paths; the verifiers here add
//! the forms without a path that Go and OpenSSL accept.

mod clients;
mod explain;
mod issuers;
mod peers;
mod refused;
mod servers;
mod signature;
pub mod system;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use rustls::client::VerifierBuilderError;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{CertificateError, RootCertStore};

use crate::certificate;
pub use clients::Clients;
pub use explain::refusal;
pub use peers::Peers;
pub use refused::RefusedHandshakes;
pub use servers::Servers;

/// The algorithms of all TLS connections.
#[must_use]
#[expect(deprecated, reason = "only for lack of post-quantum key exchange; see SECURITY.md")]
pub fn crypto_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

fn roots(certificates: &[CertificateDer<'static>]) -> Result<RootCertStore, rustls::Error> {
    let mut roots = RootCertStore::empty();
    certificates.iter().try_for_each(|certificate| roots.add(certificate.clone()))?;
    Ok(roots)
}

fn client_verifier(
    authorities: &[CertificateDer<'static>],
    provider: &Arc<CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>, rustls::Error> {
    let roots = Arc::new(roots(authorities)?);
    WebPkiClientVerifier::builder_with_provider(roots, Arc::clone(provider))
        .build()
        .map_err(unusable)
}

fn unusable(error: VerifierBuilderError) -> rustls::Error {
    rustls::Error::General(error.to_string())
}

fn verify_validity(certificate: &CertificateDer<'_>, now: UnixTime) -> Result<(), rustls::Error> {
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    let (begin, end) = certificate::validity(certificate).ok_or(CertificateError::BadEncoding)?;
    if now < begin.as_second() {
        return Err(CertificateError::NotValidYet.into());
    }
    if end.as_second() < now {
        return Err(CertificateError::Expired.into());
    }
    Ok(())
}
