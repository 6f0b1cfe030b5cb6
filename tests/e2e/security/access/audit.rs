//! The audit trail in the log, the logins of silences, and untrusted text in amtool's output.

use serde_json::json;

use super::site::{Client, LIMIT, Site, expect, silence, text, token};
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, http};

#[test]
fn every_change_writes_one_line_with_identity_and_address() {
    let site = Site::start(1);
    let user = site.anonymous().basic("jörg", "secret").with("X-Forwarded-For", "192.0.2.1");
    let alert = user.fire("Watchdog", "db");

    let first = user.save(&silence("", "db"));
    expect(303, user.form(&format!("/silences/{first}"), &[("do", "extend")]));
    let second = user.save(&silence(&first, "web"));
    for (client, status) in [(&site.bearer("db"), 403), (&user, 200), (&user, 200)] {
        assert_eq!(client.status("DELETE", &format!("/api/v1/silence/{second}")), status);
    }

    for duration in ["1h", "2h"] {
        let body = json!({"fingerprints": [alert], "createdBy": "typed", "duration": duration});
        expect(200, user.post("/api/v2/acknowledgements", &body));
    }
    for button in ["takeover", "withdraw"] {
        expect(303, user.form("/alerts", &[(button, &alert)]));
    }

    for path in ["/-/reload", "/api/v2/reload", "/api/v2/receivers/hook/test"] {
        assert_eq!(user.status("POST", path), 200);
    }
    expect(200, user.form("/routes", &[("receiver", "hook")]));
    eventually("the heartbeat is known", LIMIT, || {
        (user.form("/status", &[("forget", &alert)]).status == 303).then_some(())
    });

    let lines = site.audit_until("heartbeat forgotten");
    let expected = [
        "silence created",
        "silence changed",
        "silence changed",
        "silence expired",
        "alert acknowledged",
        "acknowledgement changed",
        "alert taken over",
        "acknowledgement withdrawn",
        "reload requested",
        "reload requested",
        "test notification requested",
        "test notification requested",
        "heartbeat forgotten",
    ];
    assert_eq!(Vec::from_iter(lines.iter().map(|line| text(&line["msg"]))), expected);
    assert_eq!([text(&lines[2]["replaces"]), text(&lines[2]["silence"])], [first, second]);
    for line in lines {
        let fields = ["identity", "address", "forwarded_for"].map(|key| text(&line[key]));
        assert_eq!(fields, ["user:jörg", "127.0.0.1", "192.0.2.1, 127.0.0.1"]);
    }
}

#[test]
fn a_client_that_disconnects_during_its_write_leaves_a_line() {
    let site = Site::start(2);
    let port = site.topology.nodes[0].port;
    let login = format!("Bearer {}", token("db"));
    let headers = [("Authorization", &*login), ("Content-Type", "application/json")];

    // The write waits for the frozen peer.
    site.topology.nodes[1].process.as_ref().expect("runs").freeze();
    let body = silence("", "db").to_string();
    let connection = http::send(port, "POST", "/api/v2/silences", &headers, &body).expect("sent");
    eventually("the silence is stored", LIMIT, || {
        Client::at(port).with("Authorization", &login).get("/api/v2/silences").body.find("Later")
    });
    drop(connection);

    assert_eq!(site.audit_until("silence created")[0]["identity"], "token:db");
}

#[test]
fn silences_keep_their_logins_on_all_nodes_and_through_a_restart() {
    let mut site = Site::start(2);
    let mut forged = silence("", "db");
    forged["createdByLogin"] = "user:forged".into();
    let id = site.anonymous().basic("jörg", "secret").save(&forged);
    expect(303, site.bearer("db").form(&format!("/silences/{id}"), &[("do", "extend")]));
    let vouched = site.bearer("db").with("X-Creator", "Zoë").save(&forged);

    site.topology.nodes[0].kill();
    site.topology.nodes[0].start();
    for node in &site.topology.nodes {
        node.wait_ready();
        let client = Client::at(node.port).basic("eve", "secret");
        let names = |id: &str| {
            let silence = client.get(&format!("/api/v2/silence/{id}")).json();
            ["createdBy", "createdByLogin", "updatedByLogin"].map(|key| text(&silence[key]))
        };

        assert_eq!(names(&id), ["typed", "user:jörg", "token:db"]);
        assert_eq!(names(&vouched), ["Zoë", "token:db", "token:db"]);
        for path in ["/silences", "/api/v1/silence"] {
            let body = client.get(&format!("{path}/{id}")).body;
            assert!(body.contains("user:jörg") && body.contains("token:db"), "{body}");
        }
    }
}

#[test]
fn amtool_prints_no_control_sequence_of_an_alert_or_comment() {
    let site = Site::start(1);
    let admin = site.bearer("admin");
    let hostile = "marker\x1b]0;title\x07\r\u{9b}2J\u{202e}";
    let alert =
        json!({"labels": {"alertname": hostile, "a": "b"}, "annotations": {"summary": hostile}});
    expect(200, admin.post("/api/v2/alerts", &json!([alert])));
    eventually("the alert is notified", LIMIT, || site.sink.heard().find("marker"));
    let ack = json!({"filter": ["a=b"], "createdBy": hostile, "comment": hostile});
    expect(200, admin.post("/api/v2/acknowledgements", &ack));

    let url = format!("--alertmanager.url=http://eve:secret@127.0.0.1:{}", site.topology.port);
    for command in ["alert query --silenced", "alert acks", "alert explain a=b", "silence query"] {
        for format in ["simple", "extended", "json"] {
            let output =
                tocsin().args(["amtool", &url, "-o", format]).args(command.split(' ')).output();
            let output = output.expect("runs");

            let printed = String::from_utf8_lossy(&output.stdout);
            assert!(printed.contains("marker"), "{command}: {output:?}");
            assert!(!printed.contains(['\x1b', '\x07', '\r', '\u{9b}', '\u{202e}']), "{printed:?}");
        }
    }
}
