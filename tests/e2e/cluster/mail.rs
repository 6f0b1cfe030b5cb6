//! Mail to servers that want OAuth2, greylist or limit connections.

use std::time::Duration;

use serde_json::json;
use tocsin_testkit::{Reply, Server, Smtp};

use crate::harness::node::Node;
use crate::harness::sink::Sink;
use crate::harness::tocsin::{Topology, firing};
use crate::harness::{eventually, http};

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

/// The storm takes at least 30 s, which is longer than a mail may stay in the queue.
#[test]
fn a_queue_at_a_server_that_accepts_mail_starts_no_fallback() {
    const MAILS: usize = 60;

    let smtp = Smtp::start(&["--busy-at=greeting", "--data-delay=1"]);
    let backup = Sink::start();
    let config = format!(
        "route: {{receiver: team, group_by: [alertname], group_wait: 0s}}
global: {{smtp_smarthost: '127.0.0.1:{}', smtp_from: am@x.org, smtp_require_tls: false}}
receivers:
- {{name: team, email_configs: [to: ops@x.org]}}
- {{name: backup, webhook_configs: [url: '{}']}}",
        smtp.port,
        backup.url()
    );

    let mut node = Node::solo(&[("alertmanager.yml", &config)]);
    node.command.args(["--notify.fallback=team=backup", "--notify.fallback-after=15s"]);
    node.start();
    node.wait_ready();

    let alerts = (0..MAILS).map(|number| firing(&format!("Down{number}")));
    assert_eq!(node.post("/api/v2/alerts", &alerts.collect()).status, 200);

    eventually("all mails arrive", Duration::from_secs(180), || {
        (smtp.mails().len() == MAILS).then_some(())
    });
    assert_eq!(backup.count(), 0);
}

#[test]
fn a_greylisted_recipient_gets_the_mail_although_the_node_is_killed() {
    // The first mail tries the recipient twice, and the postponed mail then tries it for minutes.
    let mut greylisting = Smtp::start(&["--greylist=late@x.org"; 8]);
    let mut accepting = Smtp::start(&[]);
    let config = |port| {
        format!(
            "global:
  smtp_smarthost: 127.0.0.1:{port}
  smtp_from: am@x.org
  smtp_require_tls: false
route: {{receiver: team, group_wait: 0s}}
receivers: [{{name: team, email_configs: [to: 'ops@x.org, late@x.org']}}]"
        )
    };

    let mut node = Node::solo(&[("alertmanager.yml", &config(greylisting.port))]);
    node.start();
    node.wait_ready();
    assert_eq!(node.post("/api/v2/alerts", &json!([firing("Down")])).status, 200);
    assert_eq!(greylisting.mail()["to"], json!(["ops@x.org"]));
    eventually("the mail is recorded", Duration::from_secs(60), || {
        node.get("/api/v2/alerts/deliveries").contains("\"delivered\"").then_some(())
    });

    // The response to a post confirms that all earlier records are on the disk.
    assert_eq!(node.post("/api/v2/alerts", &json!([firing("Down")])).status, 200);
    node.kill();
    node.write("alertmanager.yml", &config(accepting.port));
    node.start();
    assert_eq!(accepting.mail()["to"], json!(["ops@x.org", "late@x.org"]));
}
