//! TLS on both sides: one balancer speaks it to another.

use std::path::PathBuf;
use std::sync::atomic::Ordering::SeqCst;

use tocsin_lb::config::{ClientVerify, TlsBind, TlsServer};
use tocsin_testkit::Issued;

use crate::harness::*;

pub(crate) struct Pems {
    _directory: tempfile::TempDir,
    pub certificate: PathBuf,
    pub key: PathBuf,
}

pub(crate) fn pems(name: &str) -> Pems {
    let made = rcgen::generate_simple_self_signed(vec![name.to_owned()]).unwrap();
    written(&made.cert.pem(), &made.signing_key)
}

fn written(pem: &str, pair: &rcgen::KeyPair) -> Pems {
    let directory = tempfile::tempdir().unwrap();
    let certificate = directory.path().join("cert");
    let key = directory.path().join("key");

    std::fs::write(&certificate, pem).unwrap();
    std::fs::write(&key, pair.serialize_pem()).unwrap();
    Pems { _directory: directory, certificate, key }
}

fn v1_pems(ca: &Issued, name: &str) -> Pems {
    let issued = ca.sign_v1(name, |_| {});
    written(&issued.pem(), &issued.key)
}

pub(crate) fn inner(fake: &Fake, own: &Pems, clients: Option<&Pems>) -> Lb {
    let mut config = config(&[fake.address]);
    config.frontends[0].tls = Some(TlsBind {
        client_ca: clients.map(|c| c.certificate.clone()),
        verify: clients.map_or(ClientVerify::None, |_| ClientVerify::Required),
        ..TlsBind::new(own.certificate.clone(), own.key.clone())
    });
    Lb::start(config)
}

fn outer(inner: &Lb, tls: TlsServer) -> Lb {
    let mut config = config(&[inner.address]);
    config.backends[0].servers[0].tls = Some(tls);
    Lb::start(config)
}

fn believing(ca: &Pems, name: &str) -> TlsServer {
    TlsServer {
        ca: Some(ca.certificate.clone()),
        server_name: Some(name.to_owned()),
        certificate: None,
        key: None,
        verify: true,
    }
}

#[test]
fn requests_and_checks_pass_over_tls() {
    let fake = Fake::new(|seen| ok(&"x".repeat(seen.body.len() + 100_000)));
    let own = pems("node.example");
    let inner = inner(&fake, &own, None);
    let outer = outer(&inner, believing(&own, "node.example"));
    eventually("the check passes", || (outer.field("n1", "status") == "UP").then_some(()));
    let mut talk = outer.connect();
    for _ in 0..3 {
        let reply = talk.ask("GET /a HTTP/1.1\r\nHost: t\r\n\r\n");
        assert_eq!((reply.status, reply.body.len()), (200, 100_000));
    }
    let body = "y".repeat(300_000);
    assert_eq!(outer.post("/api/v2/alerts", &body).body.len(), 400_000);
    eventually("it is logged as TLS", || {
        inner.whole_log().contains("alertmanager_frontend~ ").then_some(())
    });
    assert_ne!(outer.field("n1", "reuse"), "0");
}

#[test]
fn the_stats_page_is_told_over_tls_alone_where_it_has_a_certificate() {
    let own = pems("lb.example");
    let fake = Fake::new(|_| ok("x"));
    let mut config = config(&[fake.address]);
    config.stats.as_mut().unwrap().bind[0].tls =
        Some(TlsBind::new(own.certificate.clone(), own.key));
    let lb = Lb::start(config);
    let url = format!("https://{}/-/healthy", lb.stats);
    let output = std::process::Command::new("curl").args(["-sk", "-m", "20", &url]).output();
    assert_eq!(output.unwrap().stdout, b"OK\n");
    assert_eq!(lb.page("/-/healthy").status, 0);
}

/// What `openssl s_client` sees when it asks for `name`.
fn shown(lb: &Lb, name: &str, words: &[&str]) -> String {
    let output = std::process::Command::new("openssl")
        .args(["s_client", "-connect", &lb.address.to_string(), "-servername", name])
        .args(words)
        .stdin(std::process::Stdio::null())
        .output()
        .expect("openssl runs");
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

#[test]
fn the_certificate_fits_the_name_that_is_asked_for() {
    let fake = Fake::new(|_| ok("x"));
    let (first, second) = (pems("one.example"), pems("two.example"));
    let mut config = config(&[fake.address]);
    let mut tls = TlsBind::new(first.certificate.clone(), first.key.clone());
    tls.more = vec![(second.certificate.clone(), second.key.clone())];
    tls.only_13 = true;
    config.frontends[0].bind[0].tls = Some(tls);
    let lb = Lb::start(config);
    let fits = |name: &str, ca: &Pems| {
        let ca = ca.certificate.to_str().unwrap();
        let text = shown(&lb, name, &["-CAfile", ca, "-verify_hostname", name]);
        text.contains("Verify return code: 0 (ok)")
    };
    assert!(fits("one.example", &first) && fits("two.example", &second));
    assert!(!fits("two.example", &first));
    assert!(
        shown(&lb, "other.example", &["-CAfile", first.certificate.to_str().unwrap()])
            .contains("Verify return code: 0 (ok)")
    );
    assert!(shown(&lb, "one.example", &["-tls1_2"]).contains("alert"));
    assert!(shown(&lb, "one.example", &["-alpn", "h2"]).contains("ALPN protocol: h2"));
}

/// As Debian's HAProxy reads it: the first by name is for all other clients, a key may be beside its certificate.
#[test]
fn a_directory_stands_for_the_certificates_in_it() {
    let fake = Fake::new(|_| ok("x"));
    let (first, second) = (pems("one.example"), pems("two.example"));
    let text = |path: &PathBuf| std::fs::read_to_string(path).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(directory.path().join(name), text).unwrap();
    write("1.pem", &text(&first.certificate));
    write("1.pem.key", &text(&first.key));
    write("2.pem", &(text(&second.certificate) + &text(&second.key)));
    let mut config = config(&[fake.address]);
    let path = directory.path().to_owned();
    config.frontends[0].bind[0].tls = Some(TlsBind::new(path.clone(), path));
    let lb = Lb::start(config);
    for (asked, shown_name) in
        [("one.example", &first), ("two.example", &second), ("other.example", &first)]
    {
        let told = shown(&lb, asked, &["-CAfile", shown_name.certificate.to_str().unwrap()]);
        assert!(told.contains("Verify return code: 0 (ok)"), "{asked}: {told}");
    }
}

#[test]
fn a_server_is_told_who_the_client_is_and_believes_no_other() {
    let fake = Fake::new(|_| ok("x"));
    let own = pems("lb.example");
    let mut params = rcgen::CertificateParams::new(vec!["c".to_owned()]).unwrap();
    params.distinguished_name.push(rcgen::DnType::CommonName, "prometheus");
    let pair = rcgen::KeyPair::generate().unwrap();
    let client = pems("x");
    std::fs::write(&client.certificate, params.self_signed(&pair).unwrap().pem()).unwrap();
    std::fs::write(&client.key, pair.serialize_pem()).unwrap();
    let mut config = config(&[fake.address]);
    config.frontends[0].tls = Some(TlsBind {
        client_ca: Some(client.certificate.clone()),
        verify: ClientVerify::Optional,
        client_header: Some("X-Client-CN".to_owned()),
        ..TlsBind::new(own.certificate.clone(), own.key)
    });
    let lb = Lb::start(config);
    let ask = |with: bool| {
        let mut curl = std::process::Command::new("curl");
        curl.args(["-sk", "-m", "20", "-H", "x-client-cn: root"]);
        if with {
            curl.arg("--cert").arg(&client.certificate).arg("--key").arg(&client.key);
        }
        let output = curl.arg(format!("https://{}/", lb.address)).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), "x");
    };
    ask(true);
    ask(false);
    let told: Vec<_> = fake.seen().iter().map(|s| s.values("x-client-cn").join(",")).collect();
    assert_eq!(told, ["prometheus", ""]);
}

#[test]
fn a_certificate_of_another_name_is_not_believed() {
    let fake = Fake::new(|_| ok("x"));
    let own = pems("node.example");
    let inner = inner(&fake, &own, None);
    let wrong = outer(&inner, believing(&own, "other.example"));
    eventually("it is down", || (wrong.field("n1", "status") == "DOWN").then_some(()));
    assert_eq!(wrong.field("n1", "check_status"), "L6RSP");
    assert_eq!(wrong.get("/").status, 503);
    let blind = TlsServer { verify: false, ca: None, ..believing(&own, "other.example") };
    assert_eq!(outer(&inner, blind).get("/").status, 200);
}

#[test]
fn why_a_certificate_is_not_believed_is_told_in_words() {
    let fake = Fake::new(|_| ok("x"));
    let (own, other) = (pems("node.example"), pems("node.example"));
    let inner = inner(&fake, &own, None);
    let outer = outer(&inner, believing(&other, "node.example"));
    eventually("it is down", || (outer.field("n1", "status") == "DOWN").then_some(()));
    assert!(outer.page("/stats").body.contains("is signed by an unknown authority"));
}

#[test]
fn a_client_without_a_certificate_is_refused_where_one_is_required() {
    let fake = Fake::new(|_| ok("x"));
    let (own, client) = (pems("node.example"), pems("lb.example"));
    let inner = inner(&fake, &own, Some(&client));
    assert_ne!(outer(&inner, believing(&own, "node.example")).get("/").status, 200);
    let with = TlsServer {
        certificate: Some(client.certificate.clone()),
        key: Some(client.key),
        ..believing(&own, "node.example")
    };
    assert_eq!(outer(&inner, with).get("/").status, 200);
    assert!(fake.healthy.load(SeqCst));
    let mut plain = RawClient::to(inner.address);
    assert_eq!(plain.ask("GET / HTTP/1.1\r\nHost: t\r\n\r\n").status, 0);
}

#[test]
fn v1_certificates_work_on_both_sides_and_refusals_are_counted() {
    let fake = Fake::new(|_| ok("x"));
    let ca = Issued::ca("ca", |_| {});
    let own = v1_pems(&ca, "node.example");
    let trusted = written(&ca.pem(), &ca.key);
    let inner = inner(&fake, &own, Some(&trusted));

    let status = |client: &Pems| {
        let tls = TlsServer {
            certificate: Some(client.certificate.clone()),
            key: Some(client.key.clone()),
            verify: false,
            ..TlsServer::default()
        };
        outer(&inner, tls).get("/").status
    };
    let none_refused =
        || inner.page("/metrics").body.contains("tocsin_tls_handshakes_refused_total 0\n");

    assert_eq!(status(&v1_pems(&ca, "client")), 200);
    assert!(none_refused());

    assert_ne!(status(&v1_pems(&Issued::ca("other", |_| {}), "stranger")), 200);
    eventually("the log names the certificate", || {
        inner.whole_log().contains("\"stranger\" is X.509 v1").then_some(())
    });
    assert!(!none_refused());
}

#[test]
fn a_v1_certificate_is_chosen_by_its_common_name() {
    let ca = Issued::ca("ca", |_| {});
    let all = ["one.example", "two.example", "*.three.example"].map(|name| v1_pems(&ca, name));
    let mut tls = TlsBind::new(all[0].certificate.clone(), all[0].key.clone());
    tls.more = all[1..].iter().map(|one| (one.certificate.clone(), one.key.clone())).collect();

    let fake = Fake::new(|_| ok("x"));
    let mut config = config(&[fake.address]);
    config.frontends[0].tls = Some(tls);
    let lb = Lb::start(config);

    for (asked, subject) in
        [("two.example", "two."), ("a.three.example", "*.three."), ("three.example", "one.")]
    {
        let told = shown(&lb, asked, &["-nameopt", "RFC2253"]);
        assert!(told.contains(&format!("subject=CN={subject}")), "{asked}: {told}");
    }
}
