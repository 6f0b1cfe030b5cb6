//! Certificates, keys and authorities out of PEM. Every error names the file or the setting that the text is from.

use std::io;
use std::path::Path;

use rustls::RootCertStore;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use crate::certificate::{self, Expiry, SUPPORTED_KEYS};
use crate::host::files;
use crate::secret::{self, Secret};

/// A text in PEM form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pem {
    /// The text; some hold keys.
    pub text: Secret,
    /// The file, or the setting, that it is from.
    pub place: String,
}

/// Why a PEM text cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PemError {
    /// The file cannot be read.
    #[error("{place} cannot be read")]
    File {
        /// Its path.
        place: String,
        /// Why.
        source: io::Error,
    },
    /// The text is no PEM of that kind.
    #[error("{place}: {what} cannot be read")]
    Format {
        /// The file or the setting.
        place: String,
        /// What should be in it.
        what: &'static str,
        /// Where it fails.
        source: rustls::pki_types::pem::Error,
    },
    /// A key with a passphrase, which a service cannot ask for.
    #[error(
        "{0}: the key is encrypted, write it without a passphrase: openssl pkey -in OLD -out NEW"
    )]
    Encrypted(String),
    /// There is no certificate in the text.
    #[error("{0}: contains no certificate in PEM format")]
    Empty(String),
    /// A certificate cannot be presented with a key.
    #[error("certificate {certificate} and key {key} cannot be used together: {reason}")]
    Pair {
        /// The file or the setting of the certificate.
        certificate: String,
        /// The file or the setting of the key.
        key: String,
        /// The cause and the remedy.
        reason: String,
    },
    /// A certificate cannot be used as an authority.
    #[error("{place}: contains a certificate that cannot be used as a CA")]
    Authority {
        /// The file or the setting.
        place: String,
        /// Why.
        source: rustls::Error,
    },
}

impl From<files::Unreadable> for PemError {
    fn from(files::Unreadable { shown_path, source }: files::Unreadable) -> Self {
        Self::File { place: shown_path, source }
    }
}

impl files::Content for Pem {
    fn read(path: &Path) -> std::io::Result<Self> {
        let bytes = std::fs::read(path)?;

        // Some files have words in other encodings between the blocks.
        let text = secret::decode(&bytes)
            .unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned().into());
        Ok(Self { text, place: path.display().to_string() })
    }
}

impl Pem {
    /// A text that stands in a setting.
    #[must_use]
    pub fn new(text: &str, place: &str) -> Self {
        Self { text: text.into(), place: place.to_owned() }
    }

    /// Reads a file on this thread.
    /// # Errors
    /// [`PemError::File`].
    pub fn read(path: &Path) -> Result<Self, PemError> {
        <Self as files::Content>::read(path)
            .map_err(|source| PemError::File { place: secret::shown_path(path), source })
    }

    /// All certificates, at least one.
    /// # Errors
    /// [`PemError`].
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, PemError> {
        let all = CertificateDer::pem_slice_iter(self.text.reveal().as_bytes());
        let all = all.collect::<Result<Vec<_>, _>>();
        let all = all.map_err(|source| self.format("certificate", source))?;
        if all.is_empty() { Err(PemError::Empty(self.place.clone())) } else { Ok(all) }
    }

    /// The earliest expiry of the certificates.
    #[must_use]
    pub fn expiry(&self) -> Option<Expiry> {
        Expiry::of(&self.place, &self.certificates().ok()?)
    }

    /// All certificates, each checked to be usable as a trust anchor.
    /// # Errors
    /// [`PemError`].
    pub fn authorities(&self) -> Result<Vec<CertificateDer<'static>>, PemError> {
        let certificates = self.certificates()?;
        let mut roots = RootCertStore::empty();
        for certificate in &certificates {
            let added = roots.add(certificate.clone());
            added.map_err(|source| PemError::Authority { place: self.place.clone(), source })?;
        }
        Ok(certificates)
    }

    /// The private key.
    /// # Errors
    /// [`PemError`].
    pub fn key(&self) -> Result<PrivateKeyDer<'static>, PemError> {
        let text = self.text.reveal();
        // The newer form and the older one.
        if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
            return Err(PemError::Encrypted(self.place.clone()));
        }
        PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|source| self.format("key", source))
    }

    /// These certificates with their private key, to present in handshakes. X.509 v1 is accepted.
    /// # Errors
    /// [`PemError`], also if the key is unsupported or does not match the first certificate.
    pub fn with_key(&self, key: &Pem) -> Result<CertifiedKey, PemError> {
        let chain = self.certificates()?;
        let refused = |reason: &str| PemError::Pair {
            certificate: self.place.clone(),
            key: key.place.clone(),
            reason: reason.to_owned(),
        };

        let public_key = certificate::public_key(&chain[0])
            .ok_or_else(|| refused("the certificate is malformed; issue a new one"))?;
        let signer = any_supported_type(&key.key()?).map_err(|_| {
            let kind = certificate::unsupported_key(&chain[0]);
            let kind = kind.as_deref().unwrap_or("the key's type or size");
            refused(&format!(
                "{kind} is not supported; reissue the certificate with {SUPPORTED_KEYS}"
            ))
        })?;
        if signer.public_key() != Some(public_key) {
            return Err(refused(
                "the key belongs to another certificate; name the matching key, and put the certificate before those of its CAs",
            ));
        }

        Ok(CertifiedKey::new(chain, signer))
    }

    fn format(&self, what: &'static str, source: rustls::pki_types::pem::Error) -> PemError {
        PemError::Format { place: self.place.clone(), what, source }
    }
}
