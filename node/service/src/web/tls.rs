//! TLS for the web server: rustls made from `web.yml`, and what a client's certificate must be.

use std::sync::Arc;

use rustls::{
    CipherSuite, Error, NamedGroup, ServerConfig,
    crypto::{CryptoProvider, SupportedKxGroup},
    sign::SingleCertAndKey,
};

use super::settings::{ClientAuth, TlsSettings};
use crate::{pem::PemError, trust::Clients};

/// Why TLS cannot be offered as `web.yml` says.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A certificate or key cannot be read.
    #[error(transparent)]
    Pem(#[from] PemError),
    /// The settings do not fit together.
    #[error("TLS settings cannot be used")]
    Rustls(#[from] Error),
    /// The CA cannot be used to verify clients.
    #[error("client CA cannot be used")]
    Verifier(#[source] Error),
}

/// The library's configuration for these settings.
///
/// # Errors
/// [`TlsError`].
pub(super) fn server_config(settings: &TlsSettings, http2: bool) -> Result<ServerConfig, TlsError> {
    let provider = Arc::new(provider(settings));
    let mut versions = Vec::new();
    if settings.allows_13 {
        versions.push(&rustls::version::TLS13);
    }
    if settings.allows_12 {
        versions.push(&rustls::version::TLS12);
    }
    let own = settings.certificate.with_key(&settings.key)?;
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions)?;
    let mut config = match verifier(settings, provider)? {
        Some(verifier) => builder.with_client_cert_verifier(Arc::new(verifier)),
        None => builder.with_no_client_auth(),
    }
    .with_cert_resolver(Arc::new(SingleCertAndKey::from(own)));
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    if http2 {
        config.alpn_protocols.insert(0, b"h2".to_vec());
    }
    Ok(config)
}

/// Ring's provider with the suites for TLS 1.2 and the groups that the settings name.
fn provider(settings: &TlsSettings) -> CryptoProvider {
    let mut provider = crate::trust::crypto_provider();
    if !settings.cipher_suites.is_empty() {
        let wanted: Vec<_> = settings.cipher_suites.iter().filter_map(|name| suite(name)).collect();
        provider
            .cipher_suites
            .retain(|offered| offered.tls13().is_some() || wanted.contains(&offered.suite()));
        let place = |offered: &rustls::SupportedCipherSuite| {
            wanted.iter().position(|suite| *suite == offered.suite())
        };
        provider.cipher_suites.sort_by_key(place);
    }
    let wanted: Vec<_> = settings.curves.iter().filter_map(|name| group(name)).collect();
    if !wanted.is_empty() {
        let place = |offered: &&'static dyn SupportedKxGroup| {
            wanted.iter().position(|group| *group == offered.name())
        };
        provider.kx_groups.retain(|offered| place(offered).is_some());
        provider.kx_groups.sort_by_key(place);
    }
    provider
}

/// The suite of a Go name, if it is offered.
pub(super) fn suite(name: &str) -> Option<CipherSuite> {
    Some(match name {
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256" => {
            CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
        }
        "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384" => {
            CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384
        }
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256"
        | "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305" => {
            CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256
        }
        "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256" => {
            CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
        }
        "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384" => {
            CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
        }
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256" | "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305" => {
            CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256
        }
        "TLS_AES_128_GCM_SHA256" => CipherSuite::TLS13_AES_128_GCM_SHA256,
        "TLS_AES_256_GCM_SHA384" => CipherSuite::TLS13_AES_256_GCM_SHA384,
        "TLS_CHACHA20_POLY1305_SHA256" => CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
        _ => return None,
    })
}

/// The group of a Go name, if it is offered.
pub(super) fn group(name: &str) -> Option<NamedGroup> {
    Some(match name {
        "X25519" => NamedGroup::X25519,
        "CurveP256" => NamedGroup::secp256r1,
        "CurveP384" => NamedGroup::secp384r1,
        _ => return None,
    })
}

fn verifier(
    settings: &TlsSettings,
    provider: Arc<CryptoProvider>,
) -> Result<Option<Clients>, TlsError> {
    let clients = match (&settings.client_auth, &settings.client_ca) {
        (ClientAuth::None, _) => return Ok(None),
        (ClientAuth::Request | ClientAuth::RequireAny, _) => Ok(Clients::any(provider)),
        (_, Some(ca)) => Clients::signed_by(ca.authorities()?, provider),
        // As in Go.
        (_, None) => Clients::known_to_system(provider),
    };
    let clients = clients.map_err(TlsError::Verifier)?;

    let is_mandatory =
        matches!(settings.client_auth, ClientAuth::RequireAny | ClientAuth::RequireAndVerify);
    Ok(Some(clients.mandatory(is_mandatory).named(settings.client_allowed_sans.clone())))
}
