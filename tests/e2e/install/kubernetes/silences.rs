//! What `docs/guides/silences.md` says.

use serde_json::{Value, json};
use tocsin_testkit::Process;

use super::example;
use crate::harness::pod::{Pod, QUIET, cluster, until, until_joined};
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
fn active(pod: &Pod, key: &str) -> Vec<Value> {
    let all = pod.json("/api/v2/silences?filter=a%3Db&expired=false");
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
    let mut pods = cluster(&files, |node| node.arg(FLAG));
    let have = |pods: &[Pod], comments: &[&str], differ: bool| {
        until(pods, &format!("{comments:?} are active"), |pod| {
            active(pod, "comment") == comments
                && pod.get("/status").contains("different silence files") == differ
        });
    };
    let change = |pod: &Pod, comments: &[&str]| {
        pod.write(FILE, &file(comments));
        assert_eq!(pod.reload().status, 200);
    };
    have(&pods, &["ended", "old"], false);
    let ids = active(&pods[0], "id");
    assert!(pods.iter().all(|pod| active(pod, "id") == ids));
    let path = format!("/api/v2/silence/{}", ids[0].as_str().expect("a text"));
    assert_eq!(http::request(pods[1].port, "DELETE", &path, &[], "").expect("answers").status, 200);

    change(&pods[0], &["ended", "new"]);
    have(&pods, &["new", "old"], true);
    assert_eq!(active(&pods[0], "id")[1], ids[1], "it held all the time");
    pods[2].kill();
    change(&pods[1], &["ended", "new"]);
    have(&pods[..2], &["new"], false);

    pods[2].start();
    until_joined(&pods);
    have(&pods, &["new", "old"], true);
    pods[2].write(FILE, "silences: [{comment: half written}]");
    assert!(pods[2].reload().body.contains("silences.d/a.yml:1:12: silences[0]"));
    assert_eq!(active(&pods[2], "comment"), ["new", "old"]);
    change(&pods[2], &["ended", "new"]);
    have(&pods, &["new"], false);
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
    let mut pods = cluster(&[QUIET, (FILE, &file(&["listed"]))], |node| node.arg(FLAG));
    pods[0].kill();
    pods[0].command.args(RULES);
    pods[0].write(FILE, &file(&["listed", "strict"]));
    pods[0].start();
    until_joined(&pods);
    assert_eq!(pods[1].post("/api/v2/silences", &posted(&["a"], 600, "peer")).status, 200);
    until(&pods, "all are active", |pod| active(pod, "comment") == ["listed", "peer", "strict"]);
    pods[1].kill();

    let (pod, form) = (&pods[0], pods[0].get("/silences/new"));
    for (silence, rule) in [
        (posted(&["a", "c"], 600, "OPS-1"), "a silence may last at most 1 h"),
        (posted(&["a", "c"], 30, "why"), "the comment must match OPS-[0-9]+"),
        (posted(&["a"], 30, "OPS-1"), "a silence needs 2 or more matchers"),
    ] {
        assert!(form.contains(rule), "{form}");
        for answer in ["/api/v1/silences", "/api/v2/silences"].map(|path| pod.post(path, &silence))
        {
            assert!(answer.status == 400 && answer.body.contains(rule), "{answer:?}");
        }
    }
    assert_eq!(
        pod.amtool("silence add a=b c=d --duration=1h --author=me --comment=OPS-1").0,
        Some(0)
    );

    assert_eq!(pod.amtool("alert add Down").0, Some(0));
    let (_, taken) = pod.amtool("alert ack Down --author=me -o json");
    let taken: Value = serde_json::from_str(&taken).expect("JSON");
    let at = |key| taken[0][key].as_str().expect(key).parse::<jiff::Timestamp>().expect("a time");
    assert_eq!(at("endsAt").duration_since(at("startsAt")).as_secs(), 3600);
}

#[test]
fn rules_let_migrate_copy_a_silence_but_nobody_extend_it() {
    let mut pods = [(); 2].map(|()| Pod::new(&[QUIET]));
    pods[1].command.args(RULES);
    pods.iter_mut().for_each(Pod::start);
    until(&pods, "both are ready", |pod| pod.get("/-/ready") == "OK");
    assert_eq!(pods[0].post("/api/v2/silences", &posted(&["a"], 600, "old")).status, 200);
    let [old, new] = pods.each_ref().map(|pod| format!("http://127.0.0.1:{}", pod.port));
    let _follower =
        Process::start("migrate", tocsin().args(["migrate", "--follow", &old, "--to", &new]));
    until(&pods, "it is copied", |pod| active(pod, "comment") == ["old"]);
    let mut copy = pods[1].json("/api/v2/silences")[0].clone();
    copy["endsAt"] = from_now(700 * 60).into();
    assert!(pods[1].post("/api/v2/silences", &copy).body.contains("2 or more matchers"));
}
