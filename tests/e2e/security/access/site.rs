//! Nodes with an access file behind the balancer, and clients with credentials.

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tempfile::TempDir;
use tocsin_node::access::TokenHash;

use crate::harness::http::{self, Answer};
use crate::harness::sink::Sink;
use crate::harness::tocsin::Topology;
use crate::harness::{eventually, from_now};

pub(super) const LIMIT: Duration = Duration::from_secs(60);
pub(super) const PROXY_SECRET: &str = "MARKED-secret-of-the-proxy";
/// Every password is `secret`.
const WEB: &str = "basic_auth_users:
  ann: &hash $2b$04$EuYWkSc3zHrNVgvPQsyUj.bV.n0UFIiERoHi7KpHx4f6LX52lvh2.
  jörg: *hash
  eve: *hash
read_only_users: [eve]
";
const GRANTS: &str = "grants:
- {roles: [sender], tokens: [sender, both]}
- {roles: [viewer], tokens: [viewer, both]}
- {roles: [responder], tokens: [responder]}
- {roles: [admin], tokens: [admin], users: ['*'], proxy_groups: [админы]}
- {roles: [responder, sender], tokens: [db], proxy_groups: [dba], matchers: [team=db]}
- {roles: [responder], proxy_groups: [web], matchers: [team=web]}
";

pub(super) fn token(name: &str) -> String {
    format!("MARKED-token-for-{name}")
}

pub(super) fn access_file() -> String {
    let hash = |secret: &str| TokenHash::of(secret).expect("long enough");
    let names = ["sender", "viewer", "both", "responder", "admin", "db", "none"];
    let tokens = names.map(|name| format!("  {name}: {}\n", hash(&token(name)))).concat();
    format!(
        "tokens:\n{tokens}proxy:\n  secret_hash: ['{}', '{}']\n  user_header: X-Forwarded-User\n  \
         groups_header: X-Forwarded-Groups\n{GRANTS}",
        hash("the-secret-before-the-rotation"),
        hash(PROXY_SECRET)
    )
}

pub(super) struct Site {
    pub(super) topology: Topology,
    pub(super) sink: Sink,
    pub(super) access: PathBuf,
    pub(super) directory: TempDir,
}

impl Site {
    pub(super) fn start(nodes: usize) -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        let access = directory.path().join("access.yml");
        let web = directory.path().join("web.yml");
        std::fs::write(&access, access_file()).expect("writable");
        std::fs::write(&web, WEB).expect("writable");

        let sink = Sink::start();
        let config = format!(
            "route: {{receiver: hook, group_by: [team], group_wait: 0s}}\n\
             receivers: [{{name: hook, webhook_configs: [{{url: '{}'}}]}}]\n",
            sink.url()
        );
        let flags = [
            &format!("--web.access-file={}", access.display()),
            &format!("--web.config.file={}", web.display()),
            "--web.external-url=http://alerts.example",
            "--web.creator-header=X-Creator",
            "--alerts.heartbeat=alertname=Watchdog",
            "--log.format=json",
        ];

        let login = format!("Bearer {}", token("viewer"));
        let topology =
            Topology::start_as(&[("Authorization", &login)], nodes, &config, &flags, "1s");
        Self { topology, sink, access, directory }
    }

    pub(super) fn anonymous(&self) -> Client {
        Client::at(self.topology.port)
    }

    pub(super) fn bearer(&self, name: &str) -> Client {
        self.anonymous().with("Authorization", &format!("Bearer {}", token(name)))
    }

    /// The audit lines of the first node, once the line with the message `last` has arrived.
    pub(super) fn audit_until(&self, last: &str) -> Vec<Value> {
        eventually(last, LIMIT, || {
            let lines = self.topology.nodes[0].process.as_ref()?.output();
            assert!(!lines.concat().contains("MARKED"), "a secret is logged");

            let lines = lines.iter().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            let audit = Vec::from_iter(lines.filter(|line| line["component"] == "audit"));
            (audit.last()?["msg"] == last).then_some(audit)
        })
    }
}

pub(super) struct Client {
    port: u16,
    headers: Vec<(&'static str, String)>,
}

impl Client {
    pub(super) fn at(port: u16) -> Self {
        Self { port, headers: Vec::new() }
    }

    pub(super) fn with(&self, name: &'static str, value: &str) -> Self {
        Self { port: self.port, headers: [&self.headers[..], &[(name, value.to_owned())]].concat() }
    }

    pub(super) fn basic(&self, user: &str, password: &str) -> Self {
        self.with(
            "Authorization",
            &format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))),
        )
    }

    pub(super) fn status(&self, method: &str, path: &str) -> u16 {
        http::status(self.port, method, path, &self.headers())
    }

    pub(super) fn ask(&self, method: &str, path: &str, body: &str) -> Answer {
        http::request(self.port, method, path, &self.headers(), body).expect("answers")
    }

    #[track_caller]
    pub(super) fn get(&self, path: &str) -> Answer {
        expect(200, self.ask("GET", path, ""))
    }

    pub(super) fn post(&self, path: &str, body: &Value) -> Answer {
        self.with("Content-Type", "application/json").ask("POST", path, &body.to_string())
    }

    pub(super) fn form(&self, path: &str, fields: &[(&str, &str)]) -> Answer {
        let body =
            url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        self.ask("POST", path, &body)
    }

    /// Stores a silence and returns its ID.
    #[track_caller]
    pub(super) fn save(&self, silence: &Value) -> String {
        text(&expect(200, self.post("/api/v2/silences", silence)).json()["silenceID"])
    }

    /// Posts an alert and returns its fingerprint.
    pub(super) fn fire(&self, name: &str, team: &str) -> String {
        expect(
            200,
            self.post("/api/v2/alerts", &json!([{"labels": {"alertname": name, "team": team}}])),
        );
        eventually("the alert is listed", LIMIT, || {
            let alerts = self.get(&format!("/api/v2/alerts?filter=alertname={name}")).json();
            alerts[0].get("fingerprint").map(text)
        })
    }

    fn headers(&self) -> Vec<(&str, &str)> {
        self.headers.iter().map(|(name, value)| (*name, value.as_str())).collect()
    }
}

#[track_caller]
pub(super) fn expect(status: u16, answer: Answer) -> Answer {
    assert_eq!(answer.status, status, "{}", answer.body);
    answer
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().expect("a text").to_owned()
}

/// A silence for the alerts `Later` of a team; `id` is empty for a new one.
pub(super) fn silence(id: &str, team: &str) -> Value {
    json!({
        "id": id,
        "matchers": [
            {"name": "team", "value": team, "isRegex": false},
            {"name": "alertname", "value": "Later", "isRegex": false},
        ],
        "startsAt": from_now(0), "endsAt": from_now(3600), "createdBy": "typed", "comment": "why",
    })
}
