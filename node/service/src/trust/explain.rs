//! Error texts for failed handshakes: which certificate, why, and the remedy. Decides nothing.

use std::sync::Arc;
use std::{fmt, io};

use rustls::pki_types::CertificateDer;
use rustls::{AlertDescription as Alert, CertificateError, Error, InvalidMessage, OtherError};

use crate::certificate::{self, SUPPORTED_KEYS};

pub(super) const REISSUE_AS_V3: &str =
    "reissue it as X.509 v3 with a subjectAltName (openssl x509 -req -extfile)";

/// Intermediates that are searched for an unsupported key; webpki builds no longer path.
const INTERMEDIATES_MAX: usize = 6;

/// The other side of a handshake.
#[derive(Clone, Copy, Debug)]
pub(super) enum Side {
    Server,
    Client,
}

/// Carries a finished text through rustls.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct RefusedCertificate(String);

/// Why a TLS handshake with a server failed, and what to do about it; `None` for other errors.
#[must_use]
pub fn refusal(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    Side::Server.explain(tls_error(error)?)
}

pub(super) fn tls_error<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a Error> {
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(inner) => tls_error(inner),
        None => error.downcast_ref(),
    }
}

impl Side {
    /// An error that names the certificate; `reason` continues the sentence.
    pub(super) fn refused(self, leaf: &[u8], reason: &str) -> Error {
        let text = format!("the {self}'s certificate {} {reason}", certificate::label(leaf));
        CertificateError::Other(OtherError(Arc::new(RefusedCertificate(text)))).into()
    }

    /// Explains why a certificate was not verified.
    pub(super) fn bad_chain(
        self,
        error: Error,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        authorities: &[CertificateDer<'_>],
    ) -> Error {
        let Error::InvalidCertificate(why) = &error else { return error };
        let of_issuer = match why {
            CertificateError::Other(other) if other.0.is::<RefusedCertificate>() => return error,
            CertificateError::BadSignature
            | CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                unsupported_issuer(leaf, intermediates, authorities)
            }
            _ => None,
        };

        self.refused(leaf, &of_issuer.unwrap_or_else(|| self.reason(why, leaf)))
    }

    /// Explains why the signature of a handshake was not verified.
    pub(super) fn bad_handshake(self, error: Error, leaf: &[u8]) -> Error {
        let reason = match (certificate::unsupported_key(leaf), &error) {
            (Some(kind), _) => {
                format!("has an unsupported key ({kind}): reissue it with {SUPPORTED_KEYS}")
            }
            (None, Error::InvalidCertificate(CertificateError::BadSignature)) => {
                format!(
                    "does not match the key that signed the handshake: correct the {self}'s key file"
                )
            }
            (None, Error::InvalidCertificate(why)) => self.reason(why, leaf),
            (None, _) => return error,
        };
        self.refused(leaf, &reason)
    }

    /// The text for a failed handshake, if there is a better one than that of rustls.
    pub(super) fn explain(self, error: &Error) -> Option<String> {
        Some(match (self, error) {
            (_, Error::InvalidCertificate(CertificateError::Other(other)))
                if other.0.is::<RefusedCertificate>() =>
            {
                other.to_string()
            }
            (Self::Server, Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
                "the server does not speak TLS on this port: check the port, or connect without TLS"
                    .to_owned()
            }
            // Neither side sends a certificate whose key the other side does not support.
            (Self::Server, Error::AlertReceived(Alert::HandshakeFailure)) => format!(
                "{error}: the server may require a client certificate, offer only older ciphers, \
                 or have a certificate with an unsupported key such as P-521; \
                 it needs ECDHE with AES-GCM or ChaCha20, and {SUPPORTED_KEYS}"
            ),
            (Self::Client, Error::NoCertificatesPresented) => format!(
                "the client sent no certificate: it needs one from the client CA, with {SUPPORTED_KEYS}"
            ),
            _ if refuses_our_certificate(error) => {
                format!(
                    "{error}: the {self} refuses our certificate; see the {self}'s log and CA file"
                )
            }
            _ => return None,
        })
    }

    fn reason(self, why: &CertificateError, leaf: &[u8]) -> String {
        use webpki::Error::{
            CaUsedAsEndEntity, UnsupportedCertVersion, UnsupportedCriticalExtension,
        };

        let (trust_issuer, trust_itself) = match self {
            Self::Server => ("set ca_file", "set ca_file to this certificate itself"),
            Self::Client => ("add its issuer to the client CA file", "reissue it with CA:FALSE"),
        };

        match why {
            // The signature is bad when an authority was replaced by one of the same name.
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                format!("is signed by an unknown authority: {trust_issuer}")
            }
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                "has expired: renew it".to_owned()
            }
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                "is not valid yet: check the clocks of both hosts".to_owned()
            }
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                "has an unsupported signature in its chain, such as SHA-1 or ECDSA with SHA-512: \
                 reissue it with SHA-256"
                    .to_owned()
            }
            CertificateError::NotValidForNameContext { expected, .. } => {
                other_names(leaf, &expected.to_str())
            }
            CertificateError::NotValidForName => other_names(leaf, "this name"),
            CertificateError::Other(other) => match other.0.downcast_ref() {
                Some(CaUsedAsEndEntity) => {
                    format!("is a CA certificate (CA:TRUE): {trust_itself}")
                }
                Some(UnsupportedCertVersion) => {
                    format!("is X.509 v1, or has an X.509 v1 intermediate CA: {REISSUE_AS_V3}")
                }
                Some(UnsupportedCriticalExtension) => {
                    "has an unknown critical extension: reissue it without that extension"
                        .to_owned()
                }
                _ => format!("is not accepted: {other}; reissue it"),
            },
            _ => format!("is not accepted: {:.300}; reissue it", why.to_string()),
        }
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Server => "server",
            Self::Client => "client",
        })
    }
}

/// Whether the other side has ended the handshake because of this side's certificate.
pub(super) fn refuses_our_certificate(error: &Error) -> bool {
    use Alert::{BadCertificate, CertificateExpired, CertificateUnknown, UnknownCA};

    matches!(
        error,
        Error::AlertReceived(BadCertificate | CertificateExpired | CertificateUnknown | UnknownCA)
    )
}

/// The valid names come first, because a stored error is cut.
fn other_names(leaf: &[u8], expected: &str) -> String {
    let names = certificate::alternative_names(leaf).join(", ");
    let names = if names.is_empty() { "no name" } else { &names };

    format!(
        "is valid for {names:.300}, not for {expected}: set server_name, or add the name to its \
         subjectAltName"
    )
}

/// The reason for a refusal, if the issuer of a presented certificate has an unsupported key.
fn unsupported_issuer<'a>(
    leaf: &CertificateDer<'a>,
    intermediates: &[CertificateDer<'a>],
    authorities: &[CertificateDer<'a>],
) -> Option<String> {
    let intermediates = intermediates.iter().take(INTERMEDIATES_MAX);
    let presented: Vec<_> =
        intermediates.clone().chain([leaf]).filter_map(|der| certificate::parse(der)).collect();

    let (ca, kind) = intermediates.chain(authorities).find_map(|der| {
        let kind = certificate::unsupported_key(der)?;
        let ca = certificate::parse(der)?;
        let is_issuer = presented.iter().any(|one| one.issuer().as_raw() == ca.subject().as_raw());
        is_issuer.then(|| (certificate::label(der), kind))
    })?;
    Some(format!(
        "depends on the CA {ca} with an unsupported key ({kind}): use a CA with {SUPPORTED_KEYS}"
    ))
}
