//! Checks the trusted CA at the end of a path. webpki looks only at its name and key, whereas Go
//! also requires that the CA is valid now and may sign certificates.

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, Error};
use x509_parser::prelude::X509Version;

use super::explain::Side;
use super::verify_validity;
use crate::certificate;

/// The certificates that one side has presented.
pub(super) struct PresentedChain<'a> {
    pub(super) side: Side,
    pub(super) leaf: &'a CertificateDer<'a>,
    pub(super) intermediates: &'a [CertificateDer<'a>],
    pub(super) now: UnixTime,
}

impl PresentedChain<'_> {
    /// Refuses a verified chain if it depends on an unusable CA. `verify` checks the chain against
    /// fewer CAs, since a file may hold a renewed CA beside the expired one.
    pub(super) fn verify_issuer(
        &self,
        authorities: &[CertificateDer<'static>],
        verify: impl FnOnce(&[CertificateDer<'static>]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if authorities.iter().any(|trusted| trusted == self.leaf) {
            return Ok(());
        }

        let mut usable = Vec::new();
        let mut refusal = None;
        for ca in self.possible_issuers(authorities) {
            match defect(ca, self.now) {
                Some(defect) => refusal = Some((certificate::label(ca), defect)),
                None => usable.push(ca.clone()),
            }
        }

        let Some((ca, defect)) = refusal else { return Ok(()) };
        verify(&usable).map_err(|_| {
            self.side.refused(self.leaf, &format!("depends on the CA {ca}, which {defect}"))
        })
    }

    fn possible_issuers<'a>(
        &self,
        authorities: &'a [CertificateDer<'static>],
    ) -> Vec<&'a CertificateDer<'static>> {
        let presented = self.intermediates.iter().chain([self.leaf]);
        let presented = Vec::from_iter(presented.filter_map(|der| certificate::parse(der)));

        // An anchor's subject lacks the header of its sequence.
        let is_named = |ca: &&CertificateDer<'_>| {
            webpki::anchor_from_trusted_cert(ca).is_ok_and(|anchor| {
                let is_issuer = |name: &[u8]| name.ends_with(&anchor.subject);
                presented.is_empty() || presented.iter().any(|one| is_issuer(one.issuer().as_raw()))
            })
        };
        authorities.iter().filter(is_named).collect()
    }
}

/// Why a trusted certificate cannot issue others now, as the rest of a sentence.
fn defect(ca: &CertificateDer<'_>, now: UnixTime) -> Option<&'static str> {
    let parsed = certificate::parse(ca)?;
    let usage = parsed.key_usage().ok().flatten();
    let may_sign = (parsed.is_ca() || parsed.version() == X509Version::V1)
        && usage.is_none_or(|usage| usage.value.key_cert_sign());

    match verify_validity(ca, now) {
        Err(Error::InvalidCertificate(CertificateError::Expired)) => {
            Some("has expired: renew the CA")
        }
        Err(_) => Some("is not valid yet: check the clocks of both hosts"),
        Ok(()) if may_sign => None,
        Ok(()) => Some("may not sign certificates: reissue the CA with CA:TRUE and keyCertSign"),
    }
}
