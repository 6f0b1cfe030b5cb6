//! The site's CA, and the hosts' certificates: issued here, or supplied by the site's own CA.

use std::error::Error;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use jiff::tz::Offset;
use jiff::{Span, Timestamp, ToSpan as _};
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints,
};
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::{ServerName, UnixTime};
use tocsin_service::pem::Pem;
use tocsin_service::trust::{self, Servers};
use tocsin_service::{optional, yaml};

use super::Result;
use super::directory::Directory;
use super::hosts::Host;
use crate::causes;

const AUTHORITY_YEARS: i64 = 10;
const HOST_YEARS: i64 = 2;
/// Lets a tool on the host itself verify the certificate.
const LOCAL_NAMES: [&str; 2] = ["localhost", "127.0.0.1"];

type Fallible<T> = std::result::Result<T, Box<dyn Error>>;

pub(super) struct Authority {
    /// In PEM format. A supplied file may have several certificates.
    pub(super) certificate: String,
    pub(super) expires_at: Timestamp,
    source: Source,
}

/// Where the hosts' certificates come from.
enum Source {
    Issued(Box<Issuer<'static, KeyPair>>),
    Supplied(PathBuf),
    /// An earlier run was given the certificates.
    Kept,
}

/// The texts are in PEM format.
pub(super) struct HostCertificate {
    pub(super) chain: String,
    pub(super) key: String,
    pub(super) expires_at: Timestamp,
}

impl Authority {
    /// Creates a CA if the site has none, and none is supplied.
    pub(super) fn open(
        site: &mut Directory,
        supplied: Option<&Path>,
        now: Timestamp,
    ) -> Result<Self> {
        let (certificate, source) = match (supplied, site.read("ca.key")?, site.read("ca.crt")?) {
            (Some(_), Some(_), _) => {
                return Err("this site issues its certificates itself; to change the CA, delete \
                            ca.key, and keep the old CA in the supplied ca.crt"
                    .into());
            }
            (Some(directory), None, _) => {
                (read(&directory.join("ca.crt"))?, Source::Supplied(directory.to_owned()))
            }
            (None, None, Some(certificate)) => (certificate, Source::Kept),
            (None, key, certificate) => {
                let own = own_authority(site, key, certificate, now);
                own.map_err(|error| format!("ca.key: {error}"))?
            }
        };

        let expires_at = expiry(&Pem::new(&certificate, "ca.crt"))?;
        site.put("ca.crt", &certificate);
        Ok(Self { certificate, expires_at, source })
    }

    /// A second certificate of the site's own CA, which vouches only for these names.
    pub(super) fn for_browsers(&self, names: &[String], now: Timestamp) -> Result<Option<String>> {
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
            let mut params = authority_params(now)?;
            params.name_constraints = Some(constraints);
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            Ok(params.self_signed(issuer.key())?.pem())
        };
        sign().map(Some).map_err(|error| format!("cannot issue the CA for browsers: {error}"))
    }

    /// The host's present certificate, if this CA has issued it, and half of its life is left.
    pub(super) fn young_certificate(
        &self,
        site: &Directory,
        host: &Host,
        names: &[String],
        now: Timestamp,
    ) -> Option<HostCertificate> {
        let file = |name| site.read(&host.file(name)).ok().flatten();
        let kept =
            self.verified(host, file("tocsin.crt")?, file("tocsin.key")?, names, now).ok()?;

        let is_young = now.duration_until(kept.expires_at).as_hours() > HOST_YEARS * 365 * 24 / 2;
        (is_young && matches!(self.source, Source::Issued(_))).then_some(kept)
    }

    /// A certificate that clients accept for all `names`.
    pub(super) fn certificate(
        &self,
        site: &Directory,
        host: &Host,
        names: &[String],
        now: Timestamp,
    ) -> Result<HostCertificate> {
        let stored_key = site.read(&host.file("tocsin.key"))?;
        let (chain, key) = match &self.source {
            Source::Issued(issuer) => issue(issuer, stored_key, names, now)
                .map_err(|error| format!("cannot issue the certificate of {host}: {error}"))?,
            Source::Supplied(directory) => {
                let file = |ending| read(&directory.join(format!("{}.{ending}", host.label())));
                (file("crt")?, file("key")?)
            }
            Source::Kept => {
                site.read(&host.file("tocsin.crt"))?.zip(stored_key).ok_or_else(|| {
                    format!("{host} has no certificate; supply one with --certificates")
                })?
            }
        };

        self.verified(host, chain, key, names, now)
    }

    fn verified(
        &self,
        host: &Host,
        chain: String,
        key: String,
        names: &[String],
        now: Timestamp,
    ) -> Result<HostCertificate> {
        let pem = Pem::new(&chain, "the certificate");
        self.verify(&pem, &Pem::new(&key, "the key"), names, now).map_err(|error| {
            format!("clients would refuse the certificate of {host}: {}", causes(&*error))
        })?;
        Ok(HostCertificate { expires_at: expiry(&pem)?.min(self.expires_at), chain, key })
    }

    fn verify(&self, chain: &Pem, key: &Pem, names: &[String], now: Timestamp) -> Fallible<()> {
        let authorities = Pem::new(&self.certificate, "ca.crt").certificates()?;
        let verifier = Servers::signed_by(authorities, Arc::new(trust::crypto_provider()))?;
        let chain = chain.with_key(key)?.cert;
        let (own, intermediates) = chain.split_first().ok_or("the file is empty")?;
        let now = UnixTime::since_unix_epoch(Duration::try_from(now.as_duration())?);

        for name in names {
            let name = ServerName::try_from(name.as_str())?;
            verifier.verify_server_cert(own, intermediates, &name, &[], now)?;
        }
        Ok(())
    }
}

fn own_authority(
    site: &mut Directory,
    key: Option<String>,
    certificate: Option<String>,
    now: Timestamp,
) -> Fallible<(String, Source)> {
    let key = key_pair(key)?;
    site.put("ca.key", key.serialize_pem());

    let params = authority_params(now)?;
    let certificate = match certificate {
        Some(certificate) => certificate,
        None => params.self_signed(&key)?.pem(),
    };
    Ok((certificate, Source::Issued(Box::new(Issuer::new(params, key)))))
}

/// Later runs rebuild the issuer from these values, so its name must never change.
fn authority_params(now: Timestamp) -> Fallible<CertificateParams> {
    let mut params = params(Vec::new(), "Tocsin site CA", AUTHORITY_YEARS.years(), now)?;

    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

/// A host keeps its key, so that a renewal replaces only one file of a running service.
fn issue(
    issuer: &Issuer<'_, KeyPair>,
    key: Option<String>,
    names: &[String],
    now: Timestamp,
) -> Fallible<(String, String)> {
    let key = key_pair(key)?;
    let all_names = [names, &LOCAL_NAMES.map(str::to_owned)].concat();

    let mut params = params(all_names, "Tocsin host", HOST_YEARS.years(), now)?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;

    Ok((params.signed_by(&key, issuer)?.pem(), key.serialize_pem()))
}

fn key_pair(stored: Option<String>) -> Fallible<KeyPair> {
    Ok(stored.map_or_else(KeyPair::generate, |pem| KeyPair::from_pem(&pem))?)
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
