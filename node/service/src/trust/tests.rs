//! Whole handshakes in memory, each with TLS 1.2 and 1.3.

use std::io;
use std::process::Command;
use std::sync::Arc;

use rcgen::{
    CertificateParams, CustomExtension, GeneralSubtree, KeyPair, NameConstraints, date_time_ymd,
};
use rustls::crypto::CryptoProvider;
use rustls::server::NoClientAuth;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, Connection, Error, ServerConfig, ServerConnection};
use tocsin_testkit::Issued;

use super::explain::Side;
use super::*;
use crate::pem::Pem;

const NAME: &str = "a.example";
const WRONG_KEY: Result<(), &str> = Err("\"a.example\" does not match the key");

fn provider() -> Arc<CryptoProvider> {
    Arc::new(crate::trust::crypto_provider())
}

fn usual(_: &mut CertificateParams) {}

fn expired(params: &mut CertificateParams) {
    params.not_after = date_time_ymd(2001, 1, 1);
}

fn critical(params: &mut CertificateParams) {
    let mut extension =
        CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 32473, 1], vec![5, 0]);
    extension.set_criticality(true);
    params.custom_extensions.push(extension);
}

fn key_pem(key: &KeyPair) -> Pem {
    Pem::new(&key.serialize_pem(), "a.key")
}

fn own(issued: &Issued) -> CertifiedKey {
    Pem::new(&issued.pem(), "a.crt").with_key(&key_pem(&issued.key)).unwrap()
}

fn with_wrong_key(issued: &Issued) -> CertifiedKey {
    CertifiedKey { cert: vec![issued.der.clone()], ..own(&Issued::ca(NAME, usual)) }
}

fn servers(ca: &Issued) -> Servers {
    Servers::signed_by(vec![ca.der.clone()], provider()).unwrap()
}

fn clients(ca: &Issued) -> Clients {
    Clients::signed_by(vec![ca.der.clone()], provider()).unwrap()
}

fn transfer(from: &mut Connection, to: &mut Connection, sender: Side) -> Result<(), String> {
    let mut bytes = Vec::new();
    from.write_tls(&mut bytes).unwrap();

    let mut rest = bytes.as_slice();
    while !rest.is_empty() {
        to.read_tls(&mut rest).unwrap();
        to.process_new_packets()
            .map_err(|error| sender.explain(&error).unwrap_or(error.to_string()))?;
    }
    Ok(())
}

#[track_caller]
fn check(
    (servers, server_key): (Servers, CertifiedKey),
    (clients, client_key): (Arc<dyn ClientCertVerifier>, CertifiedKey),
    expected: Result<(), &str>,
) {
    let client = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(servers))
        .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(client_key)));

    for version in rustls::ALL_VERSIONS {
        let server = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[version])
            .unwrap()
            .with_client_cert_verifier(Arc::clone(&clients))
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(server_key.clone())));
        let mut server = ServerConnection::new(Arc::new(server)).unwrap().into();
        let mut client = ClientConnection::new(Arc::new(client.clone()), NAME.try_into().unwrap())
            .unwrap()
            .into();

        let result = (0..3).try_for_each(|_| {
            transfer(&mut client, &mut server, Side::Client)?;
            transfer(&mut server, &mut client, Side::Server)
        });
        match (&result, expected) {
            (Ok(()), Ok(())) => assert!(!client.is_handshaking() && !server.is_handshaking()),
            (Err(text), Err(part)) if text.contains(part) => {}
            _ => panic!("{version:?}: {result:?}, expected {expected:?}"),
        }
    }
}

#[track_caller]
fn check_server(trusted: Servers, key: CertifiedKey, expected: Result<(), &str>) {
    check((trusted, key.clone()), (Arc::new(NoClientAuth), key), expected);
}

#[track_caller]
fn check_client(
    trusted: impl ClientCertVerifier + 'static,
    key: CertifiedKey,
    expected: Result<(), &str>,
) {
    let server = (Servers::any(provider()), own(&Issued::ca(NAME, usual)));
    check(server, (Arc::new(trusted), key), expected);
}

#[test]
fn our_own_v1_certificate_needs_its_key() {
    let ca = Issued::ca("ca", usual);
    let v1 = ca.sign_v1(NAME, usual);
    assert!(certificate::is_v1(&own(&v1).cert[0]));

    let error = Pem::new(&v1.pem(), "a.crt").with_key(&key_pem(&ca.key)).unwrap_err().to_string();
    assert!(
        error.contains("a.crt and key a.key") && error.contains("another certificate"),
        "{error}"
    );
}

#[test]
fn without_verification_only_the_handshake_signature_counts() {
    let ca = Issued::ca("ca", usual);
    for issued in [ca.sign_v1(NAME, usual), ca.sign_v1(NAME, expired), ca.sign(NAME, critical)] {
        check_server(Servers::any(provider()), own(&issued), Ok(()));
        check_client(Clients::any(provider()), own(&issued), Ok(()));
        check_server(Servers::any(provider()), with_wrong_key(&issued), WRONG_KEY);
        check_client(Clients::any(provider()), with_wrong_key(&issued), WRONG_KEY);
    }
}

#[test]
fn a_v1_client_needs_its_key_its_validity_and_the_signature_of_a_configured_ca() {
    let ca = Issued::ca("ca", usual);
    let v1 = ca.sign_v1(NAME, usual);
    check_client(clients(&ca), own(&v1), Ok(()));
    check_client(clients(&ca), with_wrong_key(&v1), WRONG_KEY);

    let early = ca.sign_v1(NAME, |params| params.not_before = date_time_ymd(4000, 1, 1));
    check_client(clients(&ca), own(&early), Err("is not valid yet"));
    check_client(clients(&ca), own(&ca.sign_v1(NAME, expired)), Err("has expired"));

    let namesake = Issued::ca("ca", usual);
    check_client(clients(&namesake), own(&v1), Err("is signed by an unknown authority"));
    check_client(clients(&Issued::ca("other", usual)), own(&v1), Err("not signed directly"));

    let both = Clients::signed_by(vec![namesake.der, ca.der], provider()).unwrap();
    check_client(both, own(&v1), Ok(()));
}

#[test]
fn a_v1_client_gets_no_path_and_passes_no_rule_about_names() {
    let refused = Err("not signed directly by a configured CA without name constraints");
    let ca = Issued::ca("ca", usual);
    let middle = ca.sign("middle", |params| {
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    });
    let mut chain = own(&middle.sign_v1(NAME, usual));
    chain.cert.push(middle.der.clone());
    check_client(clients(&middle), chain.clone(), Ok(()));
    check_client(clients(&ca), chain, refused);

    let constrained = Issued::ca("ca", |params| {
        let permitted_subtrees = vec![GeneralSubtree::DnsName(NAME.to_owned())];
        params.name_constraints =
            Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    });
    check_client(clients(&constrained), own(&constrained.sign_v1(NAME, usual)), refused);

    for trusted in [clients(&ca), Clients::any(provider())] {
        let named = trusted.named(vec![NAME.to_owned()]);
        check_client(named, own(&ca.sign_v1(NAME, usual)), Err("client_allowed_sans: reissue"));
    }
}

#[test]
fn a_server_certificate_in_the_store_needs_its_key_its_validity_and_the_name() {
    for (issued, expected) in [
        (Issued::ca(NAME, usual), Ok(())),
        (Issued::ca("ca", usual).sign(NAME, usual), Ok(())),
        (Issued::ca(NAME, expired), Err("has expired")),
        (Issued::ca("b.example", usual), Err("is valid for b.example, not for a.example")),
    ] {
        check_server(servers(&issued), own(&issued), expected);
    }

    let listed = Issued::ca(NAME, usual);
    check_server(servers(&listed), with_wrong_key(&listed), WRONG_KEY);
    check_server(servers(&listed), own(&Issued::ca(NAME, usual)), Err("(CA:TRUE): set ca_file"));
}

#[test]
fn verification_refuses_what_webpki_cannot_check() {
    let ca = Issued::ca("ca", usual);
    check_server(servers(&ca), own(&ca.sign(NAME, usual)), Ok(()));
    check_server(servers(&ca), own(&ca.sign_v1(NAME, usual)), Err("\"a.example\" is X.509 v1"));
    check_server(servers(&ca), own(&ca.sign(NAME, critical)), Err("unknown critical extension"));
    check_client(clients(&ca), own(&ca.sign(NAME, critical)), Err("unknown critical extension"));
}

#[test]
fn peers_refuse_v1_certificates() {
    let ca = Issued::ca("ca", usual);
    let v1 = own(&ca.sign_v1(NAME, usual));
    let refused = Err("UnsupportedCertVersion");

    check_server(Servers::any(provider()).strict(), v1.clone(), refused);
    check_client(Peers::signed_by(vec![ca.der], provider()).unwrap(), v1, refused);
}

/// A CA and a client with algorithms that ring lacks; each text has key and certificate.
fn by_openssl(ca_key: &str, digest: &str) -> [Pem; 2] {
    let folder = tempfile::tempdir().unwrap();
    let script = format!(
        "openssl req -x509 -nodes -subj /CN=old -newkey {ca_key} -keyout ca -out crt
         cat crt >> ca
         openssl req -new -nodes -subj /CN=client -newkey ed25519 -keyout client -out csr
         openssl x509 -req -in csr -CA ca -set_serial 1 -{digest} >> client"
    );
    let output = Command::new("sh").args(["-ec", &script]).current_dir(&folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    ["ca", "client"].map(|name| Pem::read(&folder.path().join(name)).unwrap())
}

#[test]
fn unsupported_keys_are_named_with_the_remedy() {
    for (key, kind) in [("rsa:1024", "RSA 1024"), ("ec -pkeyopt ec_paramgen_curve:P-521", "P-521")]
    {
        let [ca, client] = by_openssl(key, "sha256");
        let error = ca.with_key(&ca).unwrap_err().to_string();
        assert!(error.contains(&format!("{kind} is not supported; reissue")), "{error}");

        let client = client.with_key(&client).unwrap();
        let presented = CertifiedKey { cert: ca.certificates().unwrap(), ..client.clone() };
        let reason = format!("\"old\" has an unsupported key ({kind}): reissue");
        check_server(Servers::any(provider()), presented, Err(&reason));

        let trusted = Clients::signed_by(ca.authorities().unwrap(), provider()).unwrap();
        check_client(trusted, client, Err(&format!("CA \"old\" with an unsupported key ({kind})")));
    }
}

#[test]
fn sha1_signatures_are_refused() {
    for (digest, expected) in [("sha256", Ok(())), ("sha1", Err("such as SHA-1"))] {
        let [ca, client] = by_openssl("rsa:2048", digest);
        let trusted = Clients::signed_by(ca.authorities().unwrap(), provider()).unwrap();
        check_client(trusted, client.with_key(&client).unwrap(), expected);
    }
}

#[test]
fn only_known_tls_errors_are_explained() {
    let explain = |why: Error| refusal(&io::Error::other(io::Error::other(why)));
    let plain = Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType);
    let alert = Error::AlertReceived(rustls::AlertDescription::HandshakeFailure);

    assert!(explain(plain).unwrap().ends_with("connect without TLS"));
    assert!(explain(alert).unwrap().contains("P-521"));
    assert_eq!(explain(Error::DecryptError), None);
    assert_eq!(refusal(&io::Error::other("x")), None);
}

#[test]
fn an_issuer_must_be_a_valid_ca() {
    let no_signing = |params: &mut CertificateParams| {
        params.key_usages = vec![rcgen::KeyUsagePurpose::DigitalSignature];
    };

    for (ca, reason) in [
        (Issued::ca("ca", expired), "depends on the CA \"ca\", which has expired"),
        (Issued::ca("ca", no_signing), "may not sign certificates"),
        (Issued::ca("root", usual).sign("leaf", usual), "may not sign certificates"),
    ] {
        let peers = Peers::signed_by(vec![ca.der.clone()], provider()).unwrap();
        let issued = own(&ca.sign(NAME, usual));

        check_server(servers(&ca), issued.clone(), Err(reason));
        check_server(servers(&ca).strict(), issued.clone(), Err(reason));
        check_client(clients(&ca), issued.clone(), Err(reason));
        check_client(clients(&ca), own(&ca.sign_v1(NAME, usual)), Err(reason));
        check_client(peers, issued, Err(reason));
    }
}

#[test]
fn an_expired_ca_does_no_harm_beside_its_successor() {
    let old = Issued::ca("ca", expired);
    let new = Issued::ca("ca", usual);
    let both = vec![old.der.clone(), new.der.clone()];

    for (ca, expected) in [(&new, Ok(())), (&old, Err("has expired"))] {
        let issued = own(&ca.sign(NAME, usual));
        check_server(
            Servers::signed_by(both.clone(), provider()).unwrap(),
            issued.clone(),
            expected,
        );
        check_client(Clients::signed_by(both.clone(), provider()).unwrap(), issued, expected);
    }
}
