//! Verifies signatures with rustls' algorithms and a certificate's bare public key, so that the
//! certificate's version and extensions do not matter.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer};
use rustls::{CertificateError, DigitallySignedStruct, Error, PeerMisbehaved};
use webpki::RawPublicKeyEntity;
use x509_parser::der_parser::oid::Oid;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::certificate::public_key;

pub(super) fn tls12(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    supported: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let key = public_key(certificate).ok_or(CertificateError::BadEncoding)?;

    // A scheme of TLS 1.2 does not fix the curve, so it may stand for several algorithms.
    let found = supported.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
    let (_, algorithms) = found.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;

    verify(&key, algorithms, message, signed.signature())?;
    Ok(HandshakeSignatureValid::assertion())
}

pub(super) fn tls13(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    supported: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let key = public_key(certificate).ok_or(CertificateError::BadEncoding)?;
    verify_tls13_signature_with_raw_key(message, &key, signed, supported)
}

/// Verifies the issuer's signature on a certificate.
pub(super) fn issued_by(
    certificate: &X509Certificate<'_>,
    issuer: &X509Certificate<'_>,
    supported: &WebPkiSupportedAlgorithms,
) -> Result<(), Error> {
    let body = &certificate.tbs_certificate;
    if body.signature != certificate.signature_algorithm {
        return Err(CertificateError::BadEncoding.into());
    }

    let declared = &body.signature.algorithm;
    let mut algorithms = supported.all.to_vec();
    algorithms.retain(|one| {
        Oid::from_der(&one.signature_alg_id()).is_ok_and(|(_, oid)| oid == *declared)
    });
    if algorithms.is_empty() {
        return Err(CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id: declared.as_bytes().to_vec(),
            supported_algorithms: supported.all.iter().map(|one| one.signature_alg_id()).collect(),
        }
        .into());
    }

    let key = issuer.public_key().raw.into();
    verify(&key, &algorithms, body.as_ref(), &certificate.signature_value.data)
}

/// webpki refuses each algorithm that does not suit the type of the key.
fn verify(
    key: &SubjectPublicKeyInfoDer<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> Result<(), Error> {
    let key = RawPublicKeyEntity::try_from(key).map_err(|_| CertificateError::BadEncoding)?;
    let is_valid =
        algorithms.iter().any(|one| key.verify_signature(*one, message, signature).is_ok());
    if is_valid { Ok(()) } else { Err(CertificateError::BadSignature.into()) }
}
