//! Generated certificates, including X.509 v1, which neither rcgen nor a recent OpenSSL makes.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SigningKey as _};
use rustls::pki_types::CertificateDer;

/// A certificate with its key.
pub struct Issued {
    /// The certificate.
    pub der: CertificateDer<'static>,
    /// The private key.
    pub key: KeyPair,
    params: CertificateParams,
}

impl Issued {
    /// A self-signed CA certificate for `name`, as `openssl req -x509` makes it.
    pub fn ca(name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let mut params = params(name, change);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);

        let key = KeyPair::generate().unwrap();
        Self { der: params.self_signed(&key).unwrap().into(), key, params }
    }

    /// Issues an X.509 v3 certificate for `name`.
    #[must_use]
    pub fn sign(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let params = params(name, change);
        let key = KeyPair::generate().unwrap();
        let issuer = Issuer::from_params(&self.params, &self.key);
        Self { der: params.signed_by(&key, &issuer).unwrap().into(), key, params }
    }

    /// Issues an X.509 v1 certificate with the common name `name`.
    #[must_use]
    pub fn sign_v1(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let v3 = self.sign(name, change);
        let parts = elements(&v3.der);

        // The fields between the version and the extensions.
        let body = sequence(&elements(&parts[0])[1..7]);
        let bytes = self.key.sign(&body).unwrap();
        let signature = yasna::construct_der(|out| out.write_bitvec_bytes(&bytes, bytes.len() * 8));

        Self { der: sequence(&[body, parts[1].clone(), signature]).into(), ..v3 }
    }

    /// The certificate as PEM.
    #[must_use]
    pub fn pem(&self) -> String {
        let lines: String =
            self.der.chunks(48).map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
        format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
    }
}

fn params(name: &str, change: impl FnOnce(&mut CertificateParams)) -> CertificateParams {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    change(&mut params);
    params
}

fn elements(sequence: &[u8]) -> Vec<Vec<u8>> {
    yasna::parse_der(sequence, |reader| reader.collect_sequence_of(|item| item.read_der())).unwrap()
}

fn sequence(elements: &[Vec<u8>]) -> Vec<u8> {
    yasna::construct_der(|out| {
        out.write_sequence(|out| elements.iter().for_each(|element| out.next().write_der(element)));
    })
}
