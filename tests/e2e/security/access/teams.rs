//! Two teams behind nginx, configured as in the manual: ann is in `db`, bob in `web`.

use std::process::Command;

use serde_json::json;
use tocsin_testkit::Process;

use super::site::{Client, LIMIT, PROXY_SECRET, Site, expect, silence, text};
use crate::harness::http::{self, Answer};
use crate::harness::{eventually, free_port};

const ACKS: &str = "/api/v2/acknowledgements";

struct Teams {
    ann: Client,
    bob: Client,
    _nginx: Process,
    site: Site,
}

impl Teams {
    fn start(nodes: usize) -> Self {
        let site = Site::start(nodes);
        let directory = site.directory.path();
        let port = free_port();

        let mut blocks = include_str!("../../../../docs/guides/security.md").split("```");
        let example = blocks
            .find_map(|block| block.strip_prefix("nginx"))
            .expect("an example")
            .replace("listen 8080", &format!("listen 127.0.0.1:{port}"))
            .replace("127.0.0.1:9093", &format!("127.0.0.1:{}", site.topology.port))
            .replace("/etc/nginx/", "")
            .replace("PROXY_SECRET", PROXY_SECRET);
        let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path {kind};"))
            .concat();
        let config = format!(
            "daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}\n\
             http {{ access_log off; {paths} {example} }}"
        );
        std::fs::write(directory.join("nginx.conf"), config).expect("writable");
        std::fs::write(directory.join("htpasswd"), "ann:{PLAIN}a\nbob:{PLAIN}b\n")
            .expect("writable");

        let mut command = Command::new("/usr/sbin/nginx");
        command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(directory);
        let nginx = Process::start("nginx", &mut command);
        expect(401, eventually("nginx answers", LIMIT, || http::get(port, "/").ok()));

        let client = Client::at(port);
        Self { ann: client.basic("ann", "a"), bob: client.basic("bob", "b"), _nginx: nginx, site }
    }

    /// The path of the link in the message about an alert.
    fn message_link(&self, name: &str) -> String {
        let message = eventually("the alert is notified", LIMIT, || {
            self.site.sink.told().into_iter().find(|told| told.names("firing") == [name])
        });
        text(&message.body["acknowledgeURL"]).replace("http://alerts.example", "")
    }

    /// The owner of an alert; empty without one.
    fn owner(&self, alert: &str) -> String {
        let found = self.bob.get(&format!("{ACKS}?fingerprint={alert}")).json();
        found[0].get("createdBy").map_or_default(text)
    }
}

#[track_caller]
fn refused(answer: Answer) {
    let body = expect(403, answer).body;
    assert!(body.contains("proxy:ann has the role responder only for"), "{body}");
}

fn form(team: &str) -> [(&str, &str); 7] {
    [
        ("name", "team"),
        ("op", "="),
        ("value", team),
        ("length", "1h"),
        ("creator", "bob"),
        ("comment", "why"),
        ("do", "save"),
    ]
}

fn import(client: &Client, team: &str) -> Answer {
    let mut silence = silence("", team);
    silence["comment"] = "imported".into();
    client.form("/silences/import", &[("json", &silence.to_string()), ("do", "save")])
}

#[test]
fn behind_nginx_one_team_cannot_silence_the_alerts_of_another() {
    let Teams { ann, bob, site, .. } = &Teams::start(2);
    let own = ann.save(&silence("", "db"));
    let other = bob.save(&silence("", "web"));
    let before = bob.get("/api/v2/silences").body;

    let mut regex = silence("", "db");
    regex["matchers"][0]["isRegex"] = true.into();
    let mut negated = silence("", "db");
    negated["matchers"][0]["isEqual"] = false.into();
    for body in [silence("", "web"), silence(&own, "web"), silence(&other, "db"), regex, negated] {
        refused(ann.post("/api/v1/silences", &body));
        refused(ann.post("/api/v2/silences", &body));
    }
    refused(ann.ask("DELETE", &format!("/api/v1/silence/{other}"), ""));
    refused(ann.ask("DELETE", &format!("/api/v2/silence/{other}"), ""));

    refused(ann.form("/silences/new", &form("web")));
    refused(ann.form(&format!("/silences/{own}/edit"), &form("web")));
    refused(ann.form(&format!("/silences/{other}/edit"), &form("db")));
    refused(import(ann, "web"));
    for action in ["extend", "expire"] {
        refused(ann.form(&format!("/silences/{other}"), &[("do", action)]));
        refused(ann.form("/silences", &[("id", &other), ("do", action)]));
    }

    let forge = |client: &Client| {
        let client = client.with("X-Forwarded-User", "bob").with("X-Forwarded-Groups", "web");
        client.with("X-Creator", "bob").post("/api/v2/silences", &silence("", "web"))
    };
    refused(forge(ann));
    expect(401, forge(&site.anonymous()));
    expect(401, forge(&site.anonymous().with("X-Tocsin-Proxy-Secret", "a-guess-of-the-secret")));
    expect(403, forge(&site.bearer("db")));
    assert_eq!(bob.get("/api/v2/silences").body, before);

    expect(200, ann.post("/api/v1/silences", &silence("", "db")));
    expect(303, ann.form("/silences/new", &form("db")));
    expect(303, import(ann, "db"));
    refused(ann.form("/silences", &[("id", &other), ("id", &own), ("do", "expire")]));
    let state = |id| text(&bob.get(&format!("/api/v2/silence/{id}")).json()["status"]["state"]);
    assert_eq!([state(&own), state(&other)], ["expired", "active"]);
}

#[test]
fn behind_nginx_one_team_cannot_acknowledge_the_alerts_of_another() {
    let teams = Teams::start(1);
    let Teams { ann, bob, site, .. } = &teams;
    let own = site.bearer("admin").fire("Own", "db");
    let other = site.bearer("admin").fire("Other", "web");
    let link = teams.message_link("Other");
    let all = [("take", "all"), ("duration", "1h")];

    let try_buttons = |button| {
        for page in ["/alerts", "/acknowledgements", &format!("/alerts/{other}"), &link] {
            refused(ann.form(page, &[(button, &other)]));
        }
    };
    try_buttons("take");
    refused(ann.form(&link, &all));
    refused(ann.post(ACKS, &json!({"fingerprints": [other], "createdBy": "bob"})));
    assert!(!ann.get(&link).body.contains("I'm on it"));
    assert!(bob.get(&link).body.contains("I'm on it"));

    expect(303, ann.form("/alerts", &all));
    assert_eq!([teams.owner(&own), teams.owner(&other)], ["ann", ""]);

    expect(303, bob.form(&link, &all));
    try_buttons("takeover");
    try_buttons("withdraw");
    refused(ann.form("/alerts", &[("takeover", "owner-bob"), ("duration", "1h")]));
    refused(ann.post(ACKS, &json!({"filter": ["team=~.+"], "createdBy": "cy", "takeOver": true})));
    assert_eq!([teams.owner(&own), teams.owner(&other)], ["cy", "bob"]);

    refused(ann.ask("DELETE", &format!("{ACKS}?filter=team=~.*"), ""));
    assert_eq!([teams.owner(&own), teams.owner(&other)], ["", "bob"]);
}

#[test]
fn pages_offer_only_permitted_actions_and_fill_in_the_team() {
    let site = Site::start(1);
    let admin = site.bearer("admin");
    let own = admin.fire("Own", "db");
    let other = admin.fire("Other", "web");
    let owned = admin.fire("Owned", "web");
    admin.fire("Second", "db");
    admin.fire("Watchdog", "db");
    expect(200, admin.post(ACKS, &json!({"filter": ["alertname=Owned"], "createdBy": "bob"})));
    let own_silence = admin.save(&silence("", "db"));
    let other_silence = admin.save(&silence("", "web"));

    let offers =
        |token, page: &str, action: &str| site.bearer(token).get(page).body.contains(action);
    for (page, action, is_permitted) in [
        ("/alerts", &*format!("value=\"{own}\""), true),
        ("/alerts", &format!("value=\"{other}\""), false),
        ("/alerts", &format!("silences/new?alert={other}"), false),
        ("/alerts", "Take over", false),
        ("/alerts", "Acknowledge all 3", false),
        ("/alerts?filter=team=web", "Silence group", false),
        ("/alerts?filter=team=web", "Silence these alerts", false),
        ("/acknowledgements", &format!("value=\"{owned}\""), false),
        (&format!("/alerts/{other}"), "I'm on it", false),
        ("/silences", &format!("{own_silence}/edit"), true),
        ("/silences", &format!("{other_silence}/edit"), false),
        (&format!("/silences/{other_silence}"), "Expire", false),
        ("/routes", "Send test", false),
        ("/status", "Forget", false),
    ] {
        eventually(action, LIMIT, || offers("admin", page, action).then_some(()));
        assert_eq!(offers("db", page, action), is_permitted, "{page}: {action}");
        assert!(!offers("viewer", page, action), "{page}: {action}");
    }
    assert!(offers("db", "/alerts", "Acknowledge all 2"));

    for query in ["", "?filter=alertname=Own", &format!("?alert={own}")] {
        let page = site.bearer("db").get(&format!("/silences/new{query}")).body;
        assert_eq!(page.matches("<b>team=db</b>").count(), 1, "{query}");
    }
}

#[test]
fn a_responder_of_two_teams_gets_a_silence_for_each() {
    let site = Site::start(1);
    let alerts = ["db", "web", "mail"].map(|team| site.bearer("admin").fire(team, team));
    let ann = site
        .anonymous()
        .with("X-Tocsin-Proxy-Secret", PROXY_SECRET)
        .with("X-Forwarded-User", "ann")
        .with("X-Forwarded-Groups", "dba,web");

    let page = ann.get(&format!("/silences/new?alert={}", alerts.join("&alert="))).body;
    for expected in ["Creates 2 silences", "Affected alerts: 2<", "Left out: 1 alert"] {
        assert!(page.contains(expected), "{expected}: {page}");
    }
}

#[test]
fn an_edit_of_linked_silences_changes_only_the_parts_of_the_visitors_team() {
    let site = Site::start(1);
    let admin = site.bearer("admin");
    let ann = site
        .anonymous()
        .with("X-Tocsin-Proxy-Secret", PROXY_SECRET)
        .with("X-Forwarded-User", "ann")
        .with("X-Forwarded-Groups", "dba");
    let fields = |length, further: &[&'static str]| {
        let own = [("name", "team"), ("op", "="), ("value", "db"), ("length", length)];
        let rest = [("creator", "ann"), ("comment", "disks"), ("do", "save")];
        Vec::from_iter(
            own.into_iter().chain(rest).chain(further.iter().map(|text| ("also", *text))),
        )
    };
    let with_state = |state: &str| {
        let all = admin.get("/api/v2/silences").json();
        let all = all.as_array().expect("a list").iter().cloned();
        Vec::from_iter(all.filter(|one| one["status"]["state"] == state))
    };
    let is_web = |silence: &serde_json::Value| silence["matchers"][0]["value"] == "web";

    expect(303, admin.form("/silences/new", &fields("1h", &["team=db,node=a", "team=web"])));
    let own = with_state("active").into_iter().find(|one| !is_web(one)).expect("a part");
    let path = format!("/silences/{}/edit", text(&own["id"]));
    let tomorrow = "tomorrow 9:00 to 11:00";

    expect(403, ann.form(&path, &fields(tomorrow, &["team=db,node=a", "team=web,node=b"])));
    assert_eq!(with_state("active").len(), 3);

    expect(303, ann.form(&path, &fields(tomorrow, &["team=db,node=a"])));
    assert_eq!(Vec::from_iter(with_state("active").iter().map(is_web)), [true]);
    assert_eq!(with_state("pending").len(), 2);
}
