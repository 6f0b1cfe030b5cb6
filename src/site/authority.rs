//! The site's CA, which issues and verifies the hosts' certificates. The user's own CA can take its
//! place.

use std::error::Error;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use jiff::tz::Offset;
use jiff::{Span, Timestamp, ToSpan as _};
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, PublicKeyData,
    SignatureAlgorithm,
};
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use tocsin_service::pem::Pem;
use tocsin_service::trust::{self, Servers};
use tocsin_service::{optional, yaml};

use super::Result;
use super::directory::Directory;
use super::hosts::Host;
use crate::causes;

const AUTHORITY_NAME: &str = "Tocsin site CA";
const AUTHORITY_YEARS: i64 = 10;
const HOST_YEARS: i64 = 2;
/// Lets a tool on the host itself verify the certificate.
const LOCAL_NAMES: [&str; 2] = ["localhost", "127.0.0.1"];

type Fallible<T> = std::result::Result<T, Box<dyn Error>>;

pub(super) struct Authority {
    /// In PEM format. The file may have several certificates.
    pub(super) certificate: String,
    pub(super) expires_at: Timestamp,
    source: Source,
    now: Timestamp,
}

/// Where new certificates come from.
enum Source {
    /// This copy of the site has the key of the site's CA.
    Issued(Box<Issuer<'static, KeyPair>>),
    /// This copy can issue no certificate, because only another copy has the key of the site's CA.
    KeyElsewhere,
    /// This run was given a directory with the certificates of the user's own CA.
    Supplied(PathBuf),
    /// This run can get no certificate, because only an earlier run was given such a directory.
    SuppliedEarlier,
}

/// The texts are in PEM format.
pub(super) struct NewCertificate {
    pub(super) chain: String,
    /// `None` if the host keeps its key.
    pub(super) key: Option<String>,
}

impl Authority {
    /// Creates a CA if the site has none, none is supplied, and the caller allows it.
    pub(super) fn open(
        site: &mut Directory,
        supplied: Option<&Path>,
        may_create: bool,
        now: Timestamp,
    ) -> Result<Self> {
        let present = site.read("ca.crt")?;
        let key = current_key(site, present.as_deref())?;

        // The arms differ in the flag --certificates, a usable ca.key, and the file ca.crt.
        let (certificate, source) = match (supplied, key, present) {
            (Some(_), Some(_), _) => {
                return Err("this site issues its certificates itself; to change the CA, delete \
                            ca.key, and keep the old CA in the supplied ca.crt"
                    .into());
            }
            (Some(directory), None, _) => {
                (read(&directory.join("ca.crt"))?, Source::Supplied(directory.to_owned()))
            }
            (None, None, Some(present)) if is_site_authority(&present) => {
                (present, Source::KeyElsewhere)
            }
            (None, None, Some(present)) => (present, Source::SuppliedEarlier),
            (None, None, None) if !may_create => {
                return Err(format!(
                    "{} is missing; get it from a colleague, or add --replace-keys to make a new CA",
                    site.path("ca.crt").display()
                ));
            }
            (None, key, present) => own_authority(site, key, present, now)
                .map_err(|error| format!("ca.key: {error}"))?,
        };

        let expires_at = expiry(&Pem::new(&certificate, "ca.crt"))?;
        site.put("ca.crt", &certificate);
        Ok(Self { certificate, expires_at, source, now })
    }

    /// A second certificate of the site's own CA, which vouches only for these names. `None` if this
    /// copy cannot sign.
    pub(super) fn for_browsers(&self, names: &[String]) -> Result<Option<String>> {
        let Source::Issued(issuer) = &self.source else { return Ok(None) };

        let subtree = |name: &str| match name.parse::<IpAddr>() {
            Ok(address) => {
                let bits = if address.is_ipv4() { 32 } else { 128 };
                GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(address, bits))
            }
            Err(_) => GeneralSubtree::DnsName(name.to_owned()),
        };
        let names = names.iter().map(String::as_str).chain(LOCAL_NAMES);
        let constraints = NameConstraints {
            permitted_subtrees: names.map(subtree).collect(),
            excluded_subtrees: Vec::new(),
        };

        let sign = || -> Fallible<String> {
            let mut params = authority_params(self.now)?;
            params.name_constraints = Some(constraints);
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            Ok(params.self_signed(issuer.key())?.pem())
        };
        sign().map(Some).map_err(|error| format!("cannot issue the CA for browsers: {error}"))
    }

    /// Whether this run replaces a certificate that is still valid.
    pub(super) fn would_replace(&self, expires_at: Timestamp, has_same_names: bool) -> bool {
        match self.source {
            Source::Issued(_) => self.is_due(expires_at) || !has_same_names,
            Source::Supplied(_) => true,
            Source::KeyElsewhere | Source::SuppliedEarlier => false,
        }
    }

    pub(super) fn lacks_key_to_renew(&self, expires_at: Timestamp) -> bool {
        matches!(self.source, Source::KeyElsewhere) && self.is_due(expires_at)
    }

    /// A certificate is renewed when half of its life is over.
    fn is_due(&self, expires_at: Timestamp) -> bool {
        self.now.duration_until(expires_at).as_hours() <= HOST_YEARS * 365 * 24 / 2
    }

    /// A certificate for these names. If the site's CA replaces a `present` one, the key stays.
    pub(super) fn certificate(
        &self,
        host: &Host,
        names: &[String],
        present: Option<&str>,
    ) -> Result<NewCertificate> {
        let need = || match present.map(|present| self.verify(host, present, names)) {
            Some(Err(reason)) => reason,
            _ => format!("{host} needs a new certificate"),
        };

        match &self.source {
            Source::Issued(issuer) => issue(issuer, present, names, self.now)
                .map_err(|error| format!("cannot issue the certificate of {host}: {error}")),
            Source::Supplied(directory) => supplied_certificate(directory, host),
            Source::KeyElsewhere => Err(format!(
                "{}, but this copy of the site lacks the CA's present ca.key; run the command in \
                 the copy that has it, or supply one with --certificates",
                need()
            )),
            Source::SuppliedEarlier => Err(format!("{}; supply one with --certificates", need())),
        }
    }

    /// Checks that clients accept the certificate for all `names`, and returns its expiry.
    pub(super) fn verify(&self, host: &Host, chain: &str, names: &[String]) -> Result<Timestamp> {
        verify(&self.certificate, chain, names, self.now)
            .map_err(|error| refusal(host, &*error))?;

        Ok(expiry(&Pem::new(chain, "the certificate"))?.min(self.expires_at))
    }
}

/// Whether clients that trust these `authorities` accept the certificate for all `names`.
pub(super) fn vouches(authorities: &str, chain: &str, names: &[String], now: Timestamp) -> bool {
    verify(authorities, chain, names, now).is_ok()
}

pub(super) fn is_key_of(chain: &str, key: &str) -> bool {
    Pem::new(chain, "the certificate").with_key(&Pem::new(key, "the key")).is_ok()
}

fn verify(authorities: &str, chain: &str, names: &[String], now: Timestamp) -> Fallible<()> {
    let authorities = Pem::new(authorities, "ca.crt").certificates()?;
    let verifier = Servers::signed_by(authorities, Arc::new(trust::crypto_provider()))?;
    let chain = Pem::new(chain, "the certificate").certificates()?;
    let (own, intermediates) = chain.split_first().ok_or("the file is empty")?;
    let now = UnixTime::since_unix_epoch(Duration::try_from(now.as_duration())?);

    for name in names {
        let name = ServerName::try_from(name.as_str())?;
        verifier.verify_server_cert(own, intermediates, &name, &[], now)?;
    }
    Ok(())
}

fn refusal(host: &Host, error: &dyn Error) -> String {
    format!("clients would refuse the certificate of {host}: {}", causes(error))
}

fn supplied_certificate(directory: &Path, host: &Host) -> Result<NewCertificate> {
    let file = |ending| read(&directory.join(format!("{}.{ending}", host.label())));
    let (chain, key) = (file("crt")?, file("key")?);

    let pair = Pem::new(&chain, "the certificate").with_key(&Pem::new(&key, "the key"));
    pair.map_err(|error| refusal(host, &error))?;
    Ok(NewCertificate { chain, key: Some(key) })
}

/// The file `ca.key`, unless it belongs to a CA that a colleague has replaced, or is encrypted, as
/// by `ansible-vault`. Only the jobs that need the key fail then.
fn current_key(site: &Directory, authorities: Option<&str>) -> Result<Option<KeyPair>> {
    let Some(text) = site.read("ca.key")? else { return Ok(None) };
    let Some(authorities) = authorities else {
        return KeyPair::from_pem(&text).map(Some).map_err(|error| format!("ca.key: {error}"));
    };

    let certificates = Pem::new(authorities, "ca.crt").certificates();
    let certificates = certificates.map_err(|error| causes(&error))?;

    // While a CA is being replaced, the old one follows the new one in the file.
    let is_current =
        |key: &KeyPair| certificates.first().is_some_and(|first| contains(first, key.der_bytes()));
    Ok(KeyPair::from_pem(&text).ok().filter(is_current))
}

/// Whether `tocsin site` has made the first CA of the file.
fn is_site_authority(authorities: &str) -> bool {
    let certificates = Pem::new(authorities, "ca.crt").certificates().unwrap_or_default();

    certificates.first().is_some_and(|first| contains(first, AUTHORITY_NAME.as_bytes()))
}

fn contains(certificate: &CertificateDer<'_>, part: &[u8]) -> bool {
    certificate.windows(part.len()).any(|window| window == part)
}

fn own_authority(
    site: &mut Directory,
    key: Option<KeyPair>,
    certificate: Option<String>,
    now: Timestamp,
) -> Fallible<(String, Source)> {
    let key = match key {
        Some(key) => key,
        None => {
            let key = KeyPair::generate()?;
            site.put("ca.key", key.serialize_pem());
            key
        }
    };

    let params = authority_params(now)?;
    let certificate = match certificate {
        Some(certificate) => certificate,
        None => params.self_signed(&key)?.pem(),
    };
    Ok((certificate, Source::Issued(Box::new(Issuer::new(params, key)))))
}

/// Later runs rebuild the issuer from these values, so its name must never change.
fn authority_params(now: Timestamp) -> Fallible<CertificateParams> {
    let mut params = params(Vec::new(), AUTHORITY_NAME, AUTHORITY_YEARS.years(), now)?;

    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

/// A renewal signs the public key of the `present` certificate. It thus replaces only one file of a
/// running service, and works in a copy of the site that lacks the host's key.
fn issue(
    issuer: &Issuer<'_, KeyPair>,
    present: Option<&str>,
    names: &[String],
    now: Timestamp,
) -> Fallible<NewCertificate> {
    let all_names = [names, &LOCAL_NAMES.map(str::to_owned)].concat();
    let mut params = params(all_names, "Tocsin host", HOST_YEARS.years(), now)?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;

    if let Some(present) = present {
        let chain = params.signed_by(&PublicKey::of(present)?, issuer)?.pem();
        return Ok(NewCertificate { chain, key: None });
    }

    let key = KeyPair::generate()?;
    let chain = params.signed_by(&key, issuer)?.pem();
    Ok(NewCertificate { chain, key: Some(key.serialize_pem()) })
}

/// The public key of a certificate that the site has issued: a point on an elliptic curve.
struct PublicKey {
    algorithm: &'static SignatureAlgorithm,
    point: Vec<u8>,
}

impl PublicKey {
    /// The kinds of key that [`KeyPair::generate`] makes, depending on rcgen's version, and the
    /// bytes of a point.
    const KINDS: [(&SignatureAlgorithm, usize); 2] =
        [(&rcgen::PKCS_ECDSA_P384_SHA384, 97), (&rcgen::PKCS_ECDSA_P256_SHA256, 65)];

    fn of(chain: &str) -> Fallible<Self> {
        let chain = Pem::new(chain, "its tocsin.crt").certificates()?;
        let own = chain.first().ok_or("the file is empty")?;
        let encoded = ParsedCertificate::try_from(own)?.subject_public_key_info();

        // The encoding ends with the point. Only the right kind encodes to the same bytes again.
        let candidates = Self::KINDS.map(|(algorithm, bytes)| Self {
            algorithm,
            point: encoded[encoded.len().saturating_sub(bytes)..].to_vec(),
        });
        let key = candidates.into_iter().find(|key| key.subject_public_key_info() == *encoded);

        Ok(key.ok_or("the site has not made its key; add --replace-keys")?)
    }
}

impl PublicKeyData for PublicKey {
    fn der_bytes(&self) -> &[u8] {
        &self.point
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

fn params(
    names: Vec<String>,
    subject: &str,
    lifetime: Span,
    now: Timestamp,
) -> Fallible<CertificateParams> {
    let today = Offset::UTC.to_datetime(now).date();
    let midnight = |offset: Span| {
        let day = today.saturating_add(offset);
        let [month, day_of_month] = [day.month(), day.day()].map(i8::unsigned_abs);
        rcgen::date_time_ymd(day.year().into(), month, day_of_month)
    };

    let mut params = CertificateParams::new(names)?;
    params.distinguished_name.push(DnType::CommonName, subject);
    // The clocks of other hosts may be behind.
    params.not_before = midnight((-1).day());
    params.not_after = midnight(lifetime);
    // rcgen would derive the number from the key, and Firefox refuses a number that is used twice.
    params.serial_number = Some(getrandom::u64().map_err(|error| error.to_string())?.into());
    Ok(params)
}

fn expiry(pem: &Pem) -> Result<Timestamp> {
    let expiry = pem.expiry().ok_or_else(|| format!("{} has no valid certificate", pem.place));

    Ok(expiry?.at)
}

fn read(path: &Path) -> Result<String> {
    optional::present(path, yaml::read_file(path))?
        .ok_or_else(|| format!("{} does not exist", path.display()))
}
