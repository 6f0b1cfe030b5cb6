//! Mail from a cluster to a server that wants OAuth2 and greylists.

use serde_json::json;
use tocsin_testkit::{Reply, Server, Smtp};

use crate::harness::http;
use crate::harness::tocsin::{Topology, firing};

#[test]
fn a_greylisted_recipient_gets_the_same_mail_later_despite_a_reload() {
    let late = "--greylist=late@x.org";
    let mut smtp = Smtp::start(&["--auth", "XOAUTH2", late, late, late]);
    let issuer = Server::start([Reply::json(200, r#"{"access_token":"good"}"#)]);
    let user = format!("smarthost: '127.0.0.1:{}', auth_username: app", smtp.port);
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let accounts =
        format!("accounts: [{{{user}, client_id: c, token_url: '{}'}}]", issuer.url("/"));
    std::fs::write(file.path(), accounts).expect("writable");
    let config = format!(
        "route: {{receiver: r, group_wait: 0s}}\nreceivers:\n- name: r\n  \
         email_configs: [{{{user}, from: am@x.org, to: 'ops@x.org, late@x.org', require_tls: false}}]"
    );
    let flag = format!("--receivers.smtp-oauth2-file={}", file.path().display());
    let topology = Topology::start(&config, &[&flag], "1s");
    topology.post(&json!([firing("Down")]));
    let first = smtp.mail();
    assert_eq!((&first["to"], &first["mechanism"]), (&json!(["ops@x.org"]), &json!("XOAUTH2")));
    for node in &topology.nodes {
        assert_eq!(http::post_json(node.port, "/-/reload", "").expect("an answer").status, 200);
    }
    let second = smtp.mail();
    assert_eq!((&second["to"], &second["mail"]), (&json!(["late@x.org"]), &first["mail"]));
}
