//! Team files on three nodes: adding, moving, breaking and removing a team.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use serde_json::json;

use crate::harness::from_now;
use crate::harness::node::{Node, cluster, until, until_joined};
use crate::harness::sink::Sink;
use crate::harness::tocsin::tocsin;

const FLAG: &str = "--config.teams=teams/*.yml";

fn hook(name: &str, sink: &Sink) -> String {
    format!("- {{name: {name}, webhook_configs: [url: '{}']}}\n", sink.url())
}

fn main_file(default: &Sink, routes: &str, receivers: &str) -> String {
    format!(
        "route: {{receiver: default, group_by: [alertname], group_wait: 0s, group_interval: 1s, \
         routes: [{routes}]}}\nreceivers:\n{}{receivers}",
        hook("default", default)
    )
}

fn team_file(sink: &Sink) -> String {
    format!("route: {{receiver: chat}}\nreceivers:\n{}", hook("chat", sink))
}

fn post(node: &Node, name: &str, team: &str, ends_in: i64) {
    let alert = json!({"labels": {"alertname": name, "team": team}, "endsAt": from_now(ends_in)});
    assert_eq!(node.post("/api/v2/alerts", &json!([alert])).status, 200);
}

/// Posts an alert and waits for its notification.
#[track_caller]
fn deliver(nodes: &[Node], name: &str, team: &str, sink: &Sink) {
    post(&nodes[0], name, team, 600);
    until(nodes, name, |_| !statuses(sink, name).is_empty());
}

fn statuses(sink: &Sink, name: &str) -> Vec<String> {
    let mut messages = sink.told();
    messages.retain(|one| one.body["commonLabels"]["alertname"] == name);
    messages.iter().map(|one| one.status().to_owned()).collect()
}

fn write(nodes: &[Node], name: &str, text: &str) {
    for node in nodes {
        node.write(name, text);
    }
}

#[track_caller]
fn reload(nodes: &[Node], code: i32) -> String {
    let (exit, output) = nodes[0].amtool("config reload");
    assert_eq!(exit, Some(code), "{output}");
    output
}

#[test]
fn one_reload_adds_a_team_with_its_template_fallback_and_escalation() {
    let [default, spare, lead] = [(); 3].map(|()| Sink::start());
    let chat = Sink::refusing();
    let nodes =
        cluster(&[("alertmanager.yml", &main_file(&default, "", ""))], |command| command.arg(FLAG));
    deliver(&nodes, "Older", "web", &default);
    deliver(&nodes, "Watchdog", "db", &default);

    let file = format!(
        "route:\n  receiver: chat\n  routes: [{{continue: true}}, {{receiver: lead, group_wait: 2s}}]\n\
         receivers:\n\
         - {{name: chat, slack_configs: [{{api_url_file: url, text: '{{{{ template \"db.text\" . }}}}'}}]}}\n\
         {}{}templates: ['*.tmpl']\nfallbacks: {{chat: spare}}\nescalation_receivers: [lead]\n",
        hook("spare", &spare),
        hook("lead", &lead)
    );
    write(&nodes, "teams/db/url", &chat.url());
    write(&nodes, "teams/db/text.tmpl", r#"{{ define "db.text" }}Our own words{{ end }}"#);
    write(&nodes, "teams/db.yml", &file);
    let output = reload(&nodes, 0);
    assert!(output.contains("Watchdog would notify db/"), "{output}");
    assert!(output.contains("group keys of team db change"), "{output}");

    deliver(&nodes, "Disk", "db", &spare);
    until(&nodes, "it escalates", |_| statuses(&lead, "Disk") == ["firing"]);
    assert!(chat.heard().contains("Our own words"));
    assert!(nodes[1].get("/routes").contains("teams/db.yml"));
    assert!(nodes[2].amtool("alert explain Disk").1.contains("goes to receiver db/chat"));

    assert_eq!(statuses(&default, "Older"), ["firing"]);
    assert_eq!(statuses(&default, "Disk"), [""; 0]);
}

#[test]
fn a_team_that_moves_out_of_the_main_file_is_not_notified_again() {
    let [default, chat] = [(); 2].map(|()| Sink::start());
    let before = main_file(&default, "{matchers: [team=db], receiver: db}", &hook("db", &chat));
    let nodes = cluster(&[("alertmanager.yml", &before)], |command| command.arg(FLAG));
    deliver(&nodes, "Disk", "db", &chat);

    write(&nodes, "teams/db.yml", &team_file(&chat));
    write(&nodes, "alertmanager.yml", &main_file(&default, "", ""));
    let output = reload(&nodes, 0);
    assert!(!output.contains("group keys"), "{output}");

    // A whole outage of another group outlasts a flush of the moved one.
    deliver(&nodes, "Load", "db", &chat);
    for name in ["Load", "Disk"] {
        post(&nodes[1], name, "db", 0);
        until(&nodes, "it resolves", |_| statuses(&chat, name).len() > 1);
        assert_eq!(statuses(&chat, name), ["firing", "resolved"]);
    }
    assert_eq!(default.count(), 0);
}

#[test]
fn a_broken_file_harms_only_its_team() {
    let [default, db, web, new_web] = [(); 4].map(|()| Sink::start());
    let files = [
        ("alertmanager.yml", &*main_file(&default, "", "")),
        ("teams/db.yml", &team_file(&db)),
        ("teams/web.yml", &team_file(&web)),
    ];
    let mut nodes = cluster(&files, |command| command.arg(FLAG));

    // One node cannot load the file, so all keep the team's version.
    write(&nodes, "teams/db.yml", &team_file(&default));
    nodes[1].write("teams/db.yml", "route:\n  reciever: chat\n");
    write(&nodes, "teams/web.yml", &team_file(&new_web));
    let output = reload(&nodes, 1);
    assert!(output.contains("these teams failed to load: db"), "{output}");
    deliver(&nodes, "First", "db", &db);
    deliver(&nodes, "First", "web", &new_web);

    write(&nodes, "teams/db.yml", "route:\n  reciever: chat\n");
    for node in &mut nodes {
        node.stop();
        node.start();
    }
    until_joined(&nodes);
    deliver(&nodes, "Second", "db", &db);
    deliver(&nodes, "Second", "web", &new_web);
    assert_eq!((default.count(), web.count(), db.count()), (0, 0, 2));

    until(&nodes, "a finding names the line", |node| {
        let findings = node.get("/api/v2/status/health");
        findings.contains("team_file_invalid") && findings.contains("db.yml:2")
    });
    let copy = nodes[0].directory.path().join("data/teams.json").metadata().expect("it exists");
    assert_eq!(copy.permissions().mode() & 0o777, 0o600);

    let flags = ["--config.file=alertmanager.yml", "--storage.path=data", "--", FLAG];
    let mut backup = tocsin();
    backup.current_dir(&nodes[0].directory).args(["backup", "b.tgz"]).args(flags);
    let output = backup.output().expect("it runs");
    let summary = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(
        summary.contains("configuration of team db:")
            && !summary.contains("configuration of team web:"),
        "{summary}"
    );

    // A team is removed only when no node has its file.
    let remove = |node: &Node| {
        std::fs::remove_file(node.directory.path().join("teams/db.yml")).expect("it exists");
    };
    write(&nodes, "teams/db.yml", &team_file(&db));
    remove(&nodes[0]);
    reload(&nodes, 1);
    assert!(nodes[0].get("/api/v2/receivers").contains("db/chat"));

    nodes[1..].iter().for_each(remove);
    assert!(reload(&nodes, 0).contains("team db is removed"));
    deliver(&nodes, "Third", "db", &default);
}

#[test]
fn alertmanager_routes_the_expanded_file_as_tocsin_routes_the_files() {
    let main = "route:\n  receiver: default\n  routes:\n\
                \x20 - {matchers: [severity=critical], receiver: pager, continue: true}\n\
                \x20 - {matchers: [env=test], receiver: none}\n\
                receivers: [name: default, name: pager, name: none]\n";
    let team = "route:\n  receiver: chat\n  routes: [{matchers: [env=test], receiver: quiet}]\n\
                receivers: [name: chat, name: quiet]\n";
    let node =
        Node::new(&[("alertmanager.yml", main), ("teams/db.yml", team), ("teams/web.yml", team)]);

    let (code, expanded) = node.amtool(&format!("config expand {FLAG} alertmanager.yml"));
    assert_eq!(code, Some(0), "{expanded}");
    node.write("all.yml", &expanded);
    let theirs = |words: &str| {
        let mut amtool = Command::new("/usr/bin/amtool");
        let output = amtool.current_dir(&node.directory).args(words.split(' ')).output();
        let output = output.expect("Debian's amtool is installed");
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    };
    assert_eq!(theirs("check-config all.yml").0, Some(0));

    for team in ["db", "web", "other"] {
        for more in ["env=prod", "env=test", "severity=critical", "env=test severity=critical"] {
            let test = format!("config routes test team={team} {more} --config.file");
            let ours = node.amtool(&format!("{test}=alertmanager.yml {FLAG}"));
            assert_eq!(ours, theirs(&format!("{test}=all.yml")), "{test}");
        }
    }
}
