//! What `docs/guides/silences.md` says.

use serde_json::{Value, json};
use tocsin_testkit::Process;

use super::example;
use crate::harness::node::{Node, QUIET, cluster, until, until_joined};
use crate::harness::tocsin::tocsin;
use crate::harness::{from_now, http};

const FILE: &str = "silences.d/a.yml";
const FLAG: &str = "--silences.files=silences.d/*.yml";

/// A file with an active silence for each comment.
fn file(comments: &[&str]) -> String {
    let entry = |comment| {
        format!(
            "- {{matchers: [a=b], comment: {comment}, starts_at: 2020-01-01T00:00:00Z, ends_at: 2200-01-01T00:00:00Z}}\n"
        )
    };
    "silences:\n".to_owned() + &comments.iter().map(entry).collect::<String>()
}

/// One key of each active silence, by comment.
fn active(node: &Node, key: &str) -> Vec<Value> {
    let all = node.json("/api/v2/silences?filter=a%3Db&expired=false");
    let mut all = all.as_array().cloned().unwrap_or_default();
    all.sort_by_key(|silence| silence["comment"].to_string());
    all.iter().map(|silence| silence[key].clone()).collect()
}

#[test]
fn silences_follow_the_files_of_all_live_nodes() {
    let files = [
        QUIET,
        (FILE, &file(&["ended", "old"])),
        ("silences.d/manual.yml", &example("guides/silences.md", "silences:")),
    ];
    let mut nodes = cluster(&files, |command| command.arg(FLAG));
    let have = |nodes: &[Node], comments: &[&str], differ: bool| {
        until(nodes, &format!("{comments:?} are active"), |node| {
            active(node, "comment") == comments
                && node.get("/status").contains("different silence files") == differ
        });
    };
    let change = |node: &Node, comments: &[&str]| {
        node.write(FILE, &file(comments));
        assert_eq!(node.reload().status, 200);
    };
    have(&nodes, &["ended", "old"], false);
    let ids = active(&nodes[0], "id");
    assert!(nodes.iter().all(|node| active(node, "id") == ids));
    let path = format!("/api/v2/silence/{}", ids[0].as_str().expect("a text"));
    assert_eq!(
        http::request(nodes[1].port, "DELETE", &path, &[], "").expect("answers").status,
        200
    );

    change(&nodes[0], &["ended", "new"]);
    have(&nodes, &["new", "old"], true);
    assert_eq!(active(&nodes[0], "id")[1], ids[1], "it held all the time");
    nodes[2].kill();
    change(&nodes[1], &["ended", "new"]);
    have(&nodes[..2], &["new"], false);

    nodes[2].start();
    until_joined(&nodes);
    have(&nodes, &["new", "old"], true);
    nodes[2].write(FILE, "silences: [{comment: half written}]");
    assert!(nodes[2].reload().body.contains("silences.d/a.yml:1:12: silences[0]"));
    assert_eq!(active(&nodes[2], "comment"), ["new", "old"]);
    change(&nodes[2], &["ended", "new"]);
    have(&nodes, &["new"], false);
}

const RULES: [&str; 3] = [
    "--silences.max-duration=1h",
    "--silences.comment-pattern=OPS-[0-9]+",
    "--silences.min-matchers=2",
];

fn posted(labels: &[&str], minutes: i64, comment: &str) -> Value {
    let matchers: Vec<_> =
        labels.iter().map(|name| json!({"name": name, "value": "b", "isRegex": false})).collect();
    json!({"matchers": matchers, "startsAt": from_now(0), "endsAt": from_now(minutes * 60), "createdBy": "me", "comment": comment})
}

#[test]
fn rules_refuse_people_but_not_files_peers_or_acknowledgements() {
    let mut nodes = cluster(&[QUIET, (FILE, &file(&["listed"]))], |command| command.arg(FLAG));
    nodes[0].kill();
    nodes[0].command.args(RULES);
    nodes[0].write(FILE, &file(&["listed", "strict"]));
    nodes[0].start();
    until_joined(&nodes);
    assert_eq!(nodes[1].post("/api/v2/silences", &posted(&["a"], 600, "peer")).status, 200);
    until(&nodes, "all are active", |node| active(node, "comment") == ["listed", "peer", "strict"]);
    nodes[1].kill();

    let (node, form) = (&nodes[0], nodes[0].get("/silences/new"));
    for (silence, rule) in [
        (posted(&["a", "c"], 600, "OPS-1"), "a silence may last at most 1 h"),
        (posted(&["a", "c"], 30, "why"), "the comment must match OPS-[0-9]+"),
        (posted(&["a"], 30, "OPS-1"), "a silence needs 2 or more matchers"),
    ] {
        assert!(form.contains(rule), "{form}");
        for answer in ["/api/v1/silences", "/api/v2/silences"].map(|path| node.post(path, &silence))
        {
            assert!(answer.status == 400 && answer.body.contains(rule), "{answer:?}");
        }
    }
    assert_eq!(
        node.amtool("silence add a=b c=d --duration=1h --author=me --comment=OPS-1").0,
        Some(0)
    );

    assert_eq!(node.amtool("alert add Down").0, Some(0));
    let (_, taken) = node.amtool("alert ack Down --author=me -o json");
    let taken: Value = serde_json::from_str(&taken).expect("JSON");
    let at = |key| taken[0][key].as_str().expect(key).parse::<jiff::Timestamp>().expect("a time");
    assert_eq!(at("endsAt").duration_since(at("startsAt")).as_secs(), 3600);
}

#[test]
fn rules_let_migrate_copy_a_silence_but_nobody_extend_it() {
    let mut nodes = [(); 2].map(|()| Node::new(&[QUIET]));
    nodes[1].command.args(RULES);
    nodes.iter_mut().for_each(Node::start);
    until(&nodes, "both are ready", |node| node.get("/-/ready") == "OK");
    assert_eq!(nodes[0].post("/api/v2/silences", &posted(&["a"], 600, "old")).status, 200);
    let [old, new] = nodes.each_ref().map(|node| format!("http://127.0.0.1:{}", node.port));
    let _follower =
        Process::start("migrate", tocsin().args(["migrate", "--follow", &old, "--to", &new]));
    until(&nodes, "it is copied", |node| active(node, "comment") == ["old"]);
    let mut copy = nodes[1].json("/api/v2/silences")[0].clone();
    copy["endsAt"] = from_now(700 * 60).into();
    assert!(nodes[1].post("/api/v2/silences", &copy).body.contains("2 or more matchers"));
}
