//! Makes a rustls client configuration of `tls_config`. It knows no protocol above TLS.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, SupportedProtocolVersion};

use tocsin_service::host::files::{self, Unreadable};
use tocsin_service::pem::{Pem, PemError};
use tocsin_service::trust::Servers;

use super::BuildError;
use crate::config_reader::http::{Source, TlsConfig, TlsVersion};

/// PEM texts of a `tls_config`, files included.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Material {
    ca: Option<Pem>,
    cert: Option<Pem>,
    key: Option<Pem>,
}

impl Material {
    /// Reads the files of `config`.
    /// # Errors
    /// On a file that cannot be read.
    pub(crate) async fn read(config: &TlsConfig) -> Result<Self, Unreadable> {
        let pem = async |source: &Source, key| match source {
            Source::File(path) => files::read(path).await.map(Some),
            other => Ok(inline(other, key)),
        };

        Ok(Self {
            ca: pem(&config.ca, "ca").await?,
            cert: pem(&config.cert, "cert").await?,
            key: pem(&config.key, "key").await?,
        })
    }

    /// As [`Material::read`], for threads without an event loop.
    /// # Errors
    /// As [`Material::read`].
    pub(crate) fn read_blocking(config: &TlsConfig) -> Result<Self, Unreadable> {
        let pem = |source: &Source, key| match source {
            Source::File(path) => files::read_blocking(path).map(Some),
            other => Ok(inline(other, key)),
        };

        Ok(Self {
            ca: pem(&config.ca, "ca")?,
            cert: pem(&config.cert, "cert")?,
            key: pem(&config.key, "key")?,
        })
    }
}

/// Whether a handshake needs [`tocsin_service::trust::system`].
pub(crate) fn uses_system_store(config: &TlsConfig) -> bool {
    config.ca.is_none() && !config.insecure_skip_verify
}

/// Whether the settings name files, which may change.
pub(crate) fn has_files(config: &TlsConfig) -> bool {
    [&config.ca, &config.cert, &config.key].into_iter().any(|s| matches!(s, Source::File(_)))
}

fn inline(source: &Source, key: &str) -> Option<Pem> {
    let Source::Inline(secret) = source else { return None };
    Some(Pem::new(secret.reveal(), key))
}

pub(crate) fn unreadable(error: Unreadable) -> BuildError {
    unusable(error.into())
}

fn unusable(error: PemError) -> BuildError {
    BuildError::new("tls_config", error)
}

/// Makes the client configuration, without ALPN. A configured CA replaces the system's roots.
/// # Errors
/// On texts that are no certificate or key, and on bounds that leave no version.
pub(crate) fn client_config(
    config: &TlsConfig,
    material: &Material,
) -> Result<ClientConfig, BuildError> {
    let provider = Arc::new(tocsin_service::trust::crypto_provider());
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_protocol_versions(&versions(config)?)
        .map_err(|error| BuildError::new("TLS versions", error))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(servers(config, material, provider)?));
    let (Some(cert), Some(key)) = (&material.cert, &material.key) else {
        return Ok(builder.with_no_client_auth());
    };

    let own = cert.with_key(key).map_err(unusable)?;
    Ok(builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(own))))
}

/// Versions between the bounds. rustls has no TLS 1.0 and 1.1: as a lower bound they mean 1.2, as an upper one they leave none.
fn versions(config: &TlsConfig) -> Result<Vec<&'static SupportedProtocolVersion>, BuildError> {
    let min = config.min_version.unwrap_or(TlsVersion::Tls12);
    let max = config.max_version.unwrap_or(TlsVersion::Tls13);
    if max < min {
        return Err(BuildError::plain("tls_config: max_version is lower than min_version"));
    }
    let all = [
        (TlsVersion::Tls12, &rustls::version::TLS12),
        (TlsVersion::Tls13, &rustls::version::TLS13),
    ];
    let usable: Vec<_> = all
        .into_iter()
        .filter(|(version, _)| min <= *version && *version <= max)
        .map(|(_, supported)| supported)
        .collect();
    if usable.is_empty() {
        return Err(BuildError::plain("tls_config: TLS 1.0 and 1.1 are not supported"));
    }
    Ok(usable)
}

fn servers(
    config: &TlsConfig,
    material: &Material,
    provider: Arc<CryptoProvider>,
) -> Result<Servers, BuildError> {
    if config.insecure_skip_verify {
        return Ok(Servers::any(provider));
    }
    let servers = match &material.ca {
        Some(ca) => Servers::signed_by(ca.certificates().map_err(unusable)?, provider)
            .map_err(|error| BuildError::new("tls_config: ca", error))?,
        None => Servers::known_to_system(provider),
    };
    if config.server_name.is_empty() {
        return Ok(servers);
    }
    let name = ServerName::try_from(config.server_name.clone())
        .map_err(|error| BuildError::new("tls_config: server_name", error))?;
    Ok(servers.named(name))
}
