//! Stored data opens whole, and nobody is notified again. Each archive has a data directory, and in
//! `expected.json` the state that its release showed.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{file_to_record, files};
use crate::harness::node::Node;
use crate::harness::sink::Sink;
use crate::harness::{eventually, from_now, libfaketime};

const ARCHIVE: &str = "storage.tar.xz";
const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn the_data_of_each_release_opens_whole() {
    files(ARCHIVE).iter().for_each(|archive| check(archive));
}

#[test]
fn the_data_of_this_build_opens_whole() {
    let sink = Sink::start();
    let mut node = prepare(&sink);
    node.start();
    node.wait_ready();

    let silence = json!({
        "matchers": [{"name": "instance", "value": "host[01]", "isRegex": true}],
        "startsAt": from_now(0),
        "endsAt": from_now(86_400),
        "createdBy": "ann",
        "comment": "ü",
    });
    assert_eq!(node.post("/api/v2/silences", &silence).status, 200);

    // A resend has a record of its own.
    for seconds in [80_000, 86_400] {
        let alert = |number| {
            let labels = json!({"alertname": "Old", "instance": format!("host{number}")});
            json!({"labels": labels, "annotations": {"summary": "ü"}, "endsAt": from_now(seconds)})
        };
        assert_eq!(node.post("/api/v2/alerts", &(0..8).map(alert).collect()).status, 200);
    }
    eventually("the group is notified", LIMIT, || (state(&node)["history"] != 0).then_some(()));
    assert_eq!(node.amtool("alert ack instance=host2 --author=bob").0, Some(0));

    node.write("expected.json", &state(&node).to_string());
    node.stop();

    let archive = file_to_record(ARCHIVE).unwrap_or(node.directory.path().join(ARCHIVE));
    tar(&node, &archive, "-cJ --exclude=reserve --exclude=lock data expected.json");
    check(&archive);
}

fn check(archive: &Path) {
    println!("{}", archive.display());
    let sink = Sink::start();
    let mut node = prepare(&sink);

    // The copies for Alertmanager would make up for unreadable records.
    tar(&node, archive, "-xm --exclude=data/silences --exclude=data/nflog data");
    tar(&node, archive, "-x expected.json");
    let file = node.directory.path().join("expected.json");
    let expected: Value =
        serde_json::from_slice(&std::fs::read(&file).expect("readable")).expect("JSON");

    // The node starts a minute after the data was written, so that nothing has expired.
    let written_at = file.metadata().and_then(|facts| facts.modified()).expect("a time");
    let written_at = Timestamp::try_from(written_at).expect("in range").as_second();
    let offset = written_at + 60 - from_now(0).parse::<Timestamp>().expect("a time").as_second();
    node.command.env("LD_PRELOAD", libfaketime()).env("DONT_FAKE_MONOTONIC", "1");
    node.command.env("FAKETIME", format!("{offset:+}"));

    node.start();
    node.wait_ready();
    assert_eq!(state(&node), expected);

    // Every stored group is flushed while a new alert fires and resolves.
    for (status, ends_in) in [("firing", 600), ("resolved", -1)] {
        let alert = json!({
            "labels": {"alertname": "New"},
            "startsAt": from_now(offset - 2),
            "endsAt": from_now(offset + ends_in),
        });
        assert_eq!(node.post("/api/v2/alerts", &json!([alert])).status, 200);
        eventually(status, LIMIT, || {
            sink.told().into_iter().find(|one| one.names(status) == ["New"])
        });
    }
    assert_eq!(sink.count(), 2, "notified again: {}", sink.heard());
}

/// The stored keys depend on the route and on the receiver's name.
fn prepare(sink: &Sink) -> Node {
    let config = format!(
        "route: {{receiver: hook, group_by: [alertname], group_wait: 1s, group_interval: 2s}}\n\
         receivers: [{{name: hook, webhook_configs: [{{url: '{}'}}]}}]\n",
        sink.url()
    );
    Node::new(&[("alertmanager.yml", &config)])
}

fn tar(node: &Node, archive: &Path, arguments: &str) {
    let mut command = Command::new("tar");
    command.current_dir(&node.directory).arg("-f").arg(archive).args(arguments.split(' '));
    assert!(command.status().expect("tar runs").success(), "{command:?}");
}

fn state(node: &Node) -> Value {
    // The first field is the key. The last field is a part of `status`.
    let list = |path: &str, fields: &str| {
        let fields = Vec::from_iter(fields.split(' '));
        let select = |item: &Value| {
            let value = |name| item.get(name).unwrap_or(&item["status"][name]).clone();
            Value::from_iter(fields.iter().map(|name| (*name, value(*name))))
        };

        let mut items =
            Vec::from_iter(node.json(path).as_array().expect("a list").iter().map(select));
        items.sort_by_key(|item| item[fields[0]].to_string());
        items
    };

    let alert = "fingerprint labels annotations startsAt endsAt generatorURL silencedBy";
    let silence = "id matchers createdBy comment startsAt endsAt annotations state";
    json!({
        "alerts": list("/api/v2/alerts", alert),
        "silences": list("/api/v2/silences", silence),
        "history": node.json("/api/v2/history").as_array().expect("a list").len(),
    })
}
