//! Fields of certificates that rustls does not show: validity, names and key. Verifies nothing.

use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use rustls::server::ParsedCertificate;
use x509_parser::oid_registry::{OID_EC_P256, OID_NIST_EC_P384, OID_NIST_EC_P521, OID_SIG_ED25519};
use x509_parser::prelude::{GeneralName, X509Certificate, X509Version};
use x509_parser::public_key::PublicKey;

/// The longest notice of an expiry. The rule `TocsinCertificateExpires` has the same period.
const NOTICE_MAX: SignedDuration = SignedDuration::from_hours(14 * 24);

/// The name and help of the metric for each of [`Expiry::times`]. Their label is `file`.
pub const METRICS: [(&str, &str); 2] = [
    (
        "tocsin_certificate_expiry_timestamp_seconds",
        "When a certificate in use expires, in seconds since 1970.",
    ),
    (
        "tocsin_certificate_warning_timestamp_seconds",
        "From when a certificate in use counts as expiring, in seconds since 1970.",
    ),
];

/// When a loaded certificate expires.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry {
    /// The file, or the setting, that the certificate was loaded from.
    pub file: String,
    /// The end of its validity.
    pub at: Timestamp,
    /// The start of its last 14 days or of the last quarter of its life, whichever is later.
    pub warning_at: Timestamp,
}

impl Expiry {
    /// The earliest expiry in a chain.
    #[must_use]
    pub fn of(file: &str, chain: &[CertificateDer<'_>]) -> Option<Self> {
        let periods = chain.iter().filter_map(|certificate| validity(certificate));
        periods.map(|(begin, end)| Self::of_period(file, begin, end)).min()
    }

    /// The latest expiry in a file of CAs, where a retired CA often stays beside its successor.
    #[must_use]
    pub fn of_authorities(file: &str, authorities: &[CertificateDer<'_>]) -> Option<Self> {
        authorities.chunks(1).filter_map(|authority| Self::of(file, authority)).max()
    }

    pub(crate) fn of_period(file: &str, begin: Timestamp, end: Timestamp) -> Self {
        let notice = (end.duration_since(begin) / 4).clamp(SignedDuration::ZERO, NOTICE_MAX);

        Self { file: file.to_owned(), at: end, warning_at: end.checked_sub(notice).unwrap_or(end) }
    }

    /// The values of the [`METRICS`].
    #[must_use]
    pub fn times(&self) -> [Timestamp; 2] {
        [self.at, self.warning_at]
    }

    /// Sorts by file and keeps the earliest expiry of each.
    #[must_use]
    pub fn by_file(mut all: Vec<Self>) -> Vec<Self> {
        all.sort();
        all.dedup_by(|later, first| later.file == first.file);
        all
    }
}

/// The key types that work for every purpose.
pub(crate) const SUPPORTED_KEYS: &str = "RSA of 2048 to 4096 bits, P-256, P-384 or Ed25519";

pub(crate) fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    rest.is_empty().then_some(parsed)
}

/// Whether the certificate is a well-formed X.509 v1 certificate, which has no extensions.
#[must_use]
pub fn is_v1(certificate: &[u8]) -> bool {
    parse(certificate)
        .is_some_and(|parsed| parsed.version() == X509Version::V1 && parsed.extensions().is_empty())
}

/// Whether the certificate has an extended key usage, and `clientAuth` is not part of it.
#[must_use]
pub fn lacks_client_auth(certificate: &[u8]) -> bool {
    let parsed = parse(certificate);
    let usage = parsed.as_ref().and_then(|parsed| parsed.extended_key_usage().ok()?);

    usage.is_some_and(|usage| !usage.value.client_auth)
}

/// Begin and end of a certificate's validity.
pub(crate) fn validity(certificate: &[u8]) -> Option<(Timestamp, Timestamp)> {
    let parsed = parse(certificate)?;
    let begin = Timestamp::from_second(parsed.validity.not_before.timestamp()).ok()?;

    // "No expiry" is the last second of 9999 (RFC 5280), which is beyond `Timestamp::MAX`.
    let end = Timestamp::from_second(parsed.validity.not_after.timestamp());
    Some((begin, end.unwrap_or(Timestamp::MAX)))
}

/// The last common name of the subject, if it is plain text that may stand in a header.
#[must_use]
pub fn common_name(certificate: &[u8]) -> Option<String> {
    let parsed = parse(certificate)?;
    let text = std::str::from_utf8(parsed.subject().iter_common_name().last()?.as_slice()).ok()?;

    let is_plain = !text.is_empty() && text.len() <= 256 && !text.contains(char::is_control);
    is_plain.then(|| text.to_owned())
}

/// The DNS names, e-mail addresses, IP addresses and URIs in subjectAltName.
pub(crate) fn alternative_names(certificate: &[u8]) -> Vec<String> {
    let parsed = parse(certificate).filter(|parsed| parsed.version() == X509Version::V3);
    let extension = parsed.as_ref().and_then(|parsed| parsed.subject_alternative_name().ok()?);
    extension.iter().flat_map(|names| &names.value.general_names).filter_map(name_text).collect()
}

fn name_text(name: &GeneralName<'_>) -> Option<String> {
    match *name {
        GeneralName::DNSName(text) | GeneralName::RFC822Name(text) | GeneralName::URI(text) => {
            Some(text.to_owned())
        }
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let v6 = <[u8; 16]>::try_from(bytes).map(IpAddr::from);
            Some(v4.or(v6).ok()?.to_string())
        }
        _ => None,
    }
}

/// Names a certificate in an error: quoted, escaped and short, since anybody can present one.
pub(crate) fn label(certificate: &[u8]) -> String {
    let name = common_name(certificate)
        .or_else(|| alternative_names(certificate).into_iter().next())
        .or_else(|| Some(format!("serial {}", parse(certificate)?.raw_serial_as_string())));
    format!("{:?}", format!("{:.100}", name.unwrap_or_default()))
}

/// The public key, also of a certificate that webpki does not parse.
pub(crate) fn public_key(
    certificate: &CertificateDer<'_>,
) -> Option<SubjectPublicKeyInfoDer<'static>> {
    match ParsedCertificate::try_from(certificate) {
        Ok(parsed) => Some(parsed.subject_public_key_info()),
        Err(_) => Some(parse(certificate)?.public_key().raw.to_vec().into()),
    }
}

/// The type of the certificate's key, if ring cannot verify its signatures. For errors only.
pub(crate) fn unsupported_key(certificate: &[u8]) -> Option<String> {
    let parsed = parse(certificate)?;
    let key = parsed.public_key();
    if let Ok(PublicKey::RSA(rsa)) = key.parsed() {
        let bits = 8 * rsa.modulus.iter().skip_while(|byte| **byte == 0).count();
        return (!(2048..=8192).contains(&bits)).then(|| format!("RSA {bits}"));
    }

    let curve = key.algorithm.parameters.as_ref().and_then(|curve| curve.as_oid().ok());
    match curve.as_ref().unwrap_or(&key.algorithm.algorithm) {
        kind if [OID_EC_P256, OID_NIST_EC_P384, OID_SIG_ED25519].contains(kind) => None,
        kind if *kind == OID_NIST_EC_P521 => Some("P-521".to_owned()),
        kind => Some(format!("OID {:.40}", kind.to_id_string())),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rcgen::{CertificateParams, KeyPair, SanType};

    use super::*;

    #[track_caller]
    fn check(year: i32, expected: &str) {
        let mut params = rcgen::CertificateParams::new(vec!["a.example".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(year, 3, 4);
        let key = rcgen::KeyPair::generate().unwrap();
        let chain = [params.self_signed(&key).unwrap().into()];
        assert_eq!(Expiry::of("c.pem", &chain).unwrap().at.to_string(), expected);
    }

    #[test]
    fn end_is_read_in_both_forms() {
        check(2031, "2031-03-04T00:00:00Z");
        check(2099, "2099-03-04T00:00:00Z");
    }

    #[test]
    fn other_bytes_have_no_validity() {
        assert_eq!(validity(b""), None);
        assert_eq!(validity(&[0x30, 0x84, 0xff, 0xff, 0xff, 0xff, 1]), None);
        assert_eq!(Expiry::of("c.pem", &[]), None);
    }

    fn certificate(name: &str) -> Vec<u8> {
        let mut params = rcgen::CertificateParams::new(vec!["other".to_owned()]).unwrap();
        params.distinguished_name.push(rcgen::DnType::OrganizationName, "us");
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        let key = rcgen::KeyPair::generate().unwrap();
        params.self_signed(&key).unwrap().der().to_vec()
    }

    #[test]
    fn the_subjects_name_is_found() {
        assert_eq!(common_name(&certificate("prometheus 1")).as_deref(), Some("prometheus 1"));
        assert_eq!(common_name(&certificate("a\r\nX: b")), None);
        assert_eq!(common_name(b""), None);
    }

    #[test]
    fn names_of_every_kind_are_found() {
        let mut params = CertificateParams::new(vec!["a.example".to_owned()]).unwrap();
        params.subject_alt_names.push(SanType::IpAddress("10.0.0.1".parse().unwrap()));
        params.subject_alt_names.push(SanType::Rfc822Name("a@b".try_into().unwrap()));
        params.subject_alt_names.push(SanType::URI("spiffe://x/y".try_into().unwrap()));
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap();
        let found = alternative_names(certificate.der());
        assert_eq!(found, ["a.example", "10.0.0.1", "a@b", "spiffe://x/y"]);
    }

    #[test]
    fn certificate_without_names_has_none() {
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::default().self_signed(&key).unwrap();
        assert!(alternative_names(certificate.der()).is_empty());
    }

    proptest! {
        #[test]
        fn no_bytes_panic(at in 0usize..400, byte: u8, len in 0usize..500) {
            let mut bytes = certificate("x");
            let n = bytes.len();
            bytes[at % n] = byte;
            bytes.truncate(len);
            let _ = (common_name(&bytes), alternative_names(&bytes), validity(&bytes));
            let _ = (label(&bytes), unsupported_key(&bytes));
        }
    }
}
