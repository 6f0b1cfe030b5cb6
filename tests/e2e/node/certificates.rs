//! Certificates that people bring from Alertmanager, between amtool and a node.

use std::time::Duration;

use tocsin_testkit::Issued;

use crate::harness::eventually;
use crate::harness::node::{Node, QUIET};

fn write(node: &Node, name: &str, issued: &Issued) {
    node.write(name, &(issued.pem() + &issued.key.serialize_pem()));
}

fn wait_logged(node: &Node, text: &str) {
    eventually(text, Duration::from_secs(20), || (node.logged(text) > 0).then_some(()));
}

/// Runs amtool with these TLS settings and `system` as the system's store; returns its error.
fn ask(node: &Node, tls: &str) -> Result<(), String> {
    node.write("http.yml", &format!("tls_config: {{{tls}}}"));
    let output = crate::harness::tocsin::tocsin()
        .args(["amtool", "--no-version-check", "--http.config.file=http.yml", "alert"])
        .arg(format!("--alertmanager.url=https://127.0.0.1:{}", node.port))
        .env("SSL_CERT_FILE", "system")
        .current_dir(&node.directory)
        .output()
        .expect("runs");

    output
        .status
        .success()
        .then_some(())
        .ok_or_else(|| String::from_utf8_lossy(&output.stderr).into_owned())
}

fn start(own: &Issued, ca: &Issued, settings: &str) -> Node {
    let web = format!("tls_server_config: {{cert_file: own, key_file: own, {settings}}}");
    let mut node = Node::new(&[QUIET, ("web.yml", &web), ("system", &ca.pem())]);
    write(&node, "own", own);

    node.command.arg("--web.config.file=web.yml").env("SSL_CERT_FILE", "system");
    node.start();
    wait_logged(&node, "Listening on");
    node
}

#[test]
fn v1_certificates_need_a_configured_ca_and_refusals_are_logged_and_counted() {
    const CLIENT: &str = "insecure_skip_verify: true, cert_file: client, key_file: client";
    const VERIFY: &str = "client_auth_type: RequireAndVerifyClientCert";
    let ca = Issued::ca("ca", |_| {});
    let own = ca.sign_v1("node", |_| {});
    let client = ca.sign_v1("prometheus", |_| {});

    let configured = start(&own, &ca, &format!("{VERIFY}, client_ca_file: system"));
    write(&configured, "client", &client);
    assert_eq!(ask(&configured, CLIENT), Ok(()));

    let node = start(&own, &ca, VERIFY);
    write(&node, "client", &client);
    (0..3).for_each(|_| assert!(ask(&node, CLIENT).is_err()));
    assert!(ask(&node, "insecure_skip_verify: true").is_err());
    wait_logged(&node, "the client sent no certificate");
    assert_eq!(node.logged(r#"\"prometheus\" is X.509 v1"#), 1);

    node.write("web.yml", "basic_auth_users: {}");
    assert!(node.get("/metrics").contains("tocsin_tls_handshakes_refused_total 4\n"));
}

#[test]
fn a_server_certificate_may_itself_be_in_the_system_store() {
    let own = Issued::ca("127.0.0.1", |_| {});
    let node = start(&own, &own, "");
    assert_eq!(ask(&node, ""), Ok(()));
    assert!(
        ask(&node, "server_name: other").unwrap_err().contains(", not for other: set server_name")
    );

    let expired =
        Issued::ca("127.0.0.1", |params| params.not_after = rcgen::date_time_ymd(2001, 1, 1));
    node.write("system", &expired.pem());
    assert!(ask(&node, "").unwrap_err().contains("set ca_file"));
    assert!(ask(&start(&expired, &expired, ""), "").unwrap_err().contains("has expired"));
}
