//! Describes loaded credentials: their authorities, their expiry, and whether they fit together.

use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier as _;
use rustls::{CertificateError, Error};
use tocsin_service::certificate::Expiry;
use tocsin_service::pem::Pem;
use tocsin_service::trust::{Peers, Servers};

use super::tls::provider;
use crate::base::options::Certificates;
use crate::members::credentials::CredentialDigests;

/// Digests travel in every ping, and a file of authorities may be the system's whole bundle.
const DIGESTS_MAX: usize = 16;

#[derive(Clone, Default)]
pub(crate) struct TlsSummary {
    pub(crate) digests: CredentialDigests,
    pub(crate) expiries: Vec<Expiry>,
    /// Why a peer with the same settings would refuse this node.
    pub(crate) objection: Option<String>,
}

type Chain = [CertificateDer<'static>];

impl TlsSummary {
    /// `keys` are the public keys derived from the secrets, the signing one first.
    pub(super) fn of_secrets(keys: &[Vec<u8>]) -> Self {
        let mut summary = Self::default();
        summary.digests.uses.extend(keys.first().map(|key| digest(key)));
        summary.digests.accepts.extend(keys.iter().take(DIGESTS_MAX).map(|key| digest(key)));
        summary
    }

    pub(super) fn of_certificates(given: &Certificates) -> Self {
        let files = &given.files;
        let server = Pem::new(&given.server_cert, &files.server_cert);
        let server_ca = Pem::new(&given.client_ca, &files.client_ca);
        let or = |text: &str, file: &str, fallback: &Pem| match text {
            "" => fallback.clone(),
            _ => Pem::new(text, file),
        };
        let client = or(&given.client_cert, &files.client_cert, &server);
        let client_ca = or(&given.server_client_ca, &files.server_client_ca, &server_ca);

        let mut summary = Self::default();
        summary.expiries.extend([&server, &client].into_iter().filter_map(Pem::expiry));
        summary.digests.expires_at_ms =
            summary.expiries.iter().map(|expiry| expiry.at.as_millisecond()).min();

        summary.add_authorities(&client, &client_ca, verify_client);
        if !given.client_skip_verify {
            summary.add_authorities(&server, &server_ca, |chain, authorities| {
                verify_server(chain, authorities, &given.client_server_name)
            });
        }
        summary
    }

    fn add_authorities(
        &mut self,
        own: &Pem,
        bundle: &Pem,
        verify: impl Fn(&Chain, &Chain) -> Result<(), Error>,
    ) {
        let (Ok(chain), Ok(authorities)) = (own.certificates(), bundle.certificates()) else {
            return;
        };
        if let Err(error) = verify(&chain, &authorities) {
            self.objection =
                Some(format!("{} fails verification against {}: {error}", own.place, bundle.place));
        }

        let issuer = authorities.chunks(1).find(|authority| verify(&chain, authority).is_ok());
        self.digests.uses.extend(issuer.map(|issuer| digest(&issuer[0])));
        // New authorities are usually appended.
        self.digests
            .accepts
            .extend(authorities.iter().rev().take(DIGESTS_MAX).map(|ca| digest(ca)));
        self.expiries.extend(Expiry::of(&bundle.place, issuer.unwrap_or(&authorities)));
    }
}

fn verify_client(chain: &Chain, authorities: &Chain) -> Result<(), Error> {
    let verifier = Peers::signed_by(authorities.to_vec(), provider())?;
    verifier.verify_client_cert(&chain[0], &chain[1..], UnixTime::now()).map(drop)
}

/// Without `name`, peers expect the address that they dial, which is not known here.
fn verify_server(chain: &Chain, authorities: &Chain, name: &str) -> Result<(), Error> {
    let verifier = Servers::signed_by(authorities.to_vec(), provider())?.strict();
    let expected = ServerName::try_from(name).unwrap_or(std::net::Ipv4Addr::UNSPECIFIED.into());

    match verifier.verify_server_cert(&chain[0], &chain[1..], &expected, &[], UnixTime::now()) {
        Err(Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        )) if name.is_empty() => Ok(()),
        result => result.map(drop),
    }
}

fn digest(public: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(public)
}
