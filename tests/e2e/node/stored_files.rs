//! The data directory: files that cannot be read, permissions, and the files for Alertmanager.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::PathBuf;
use std::slice;

use serde_json::json;

use crate::harness::node::{Node, QUIET, until};
use crate::harness::tocsin::firing;

fn start(node: &mut Node) {
    node.start();
    node.wait_ready();
}

fn amtool(node: &Node, words: &str) {
    let (code, said) = node.amtool(words);
    assert_eq!(code, Some(0), "{said}");
}

fn path(node: &Node, name: &str) -> PathBuf {
    node.directory.path().join("data").join(name)
}

#[test]
fn unreadable_files_are_reported_and_load_at_a_later_start() {
    let mut node = Node::new(&[QUIET]);
    start(&mut node);
    amtool(&node, "silence add a=b --comment=earlier --author=ann");
    let name = node.json("/api/v2/status")["cluster"]["name"].clone();
    node.stop();

    // Not even root can open a link to itself.
    let files = ["silences", "tocsin/node", "tocsin/wal-000000000001"].map(|it| path(&node, it));
    let contents = BTreeMap::from_iter(files.iter().map(|file| (file, fs::read(file).unwrap())));
    for file in &files {
        fs::remove_file(file).unwrap();
        symlink(file, file).unwrap();
    }
    // A damaged file makes the node write a snapshot at once.
    node.write("data/tocsin/snap-000000000005", "damaged");

    start(&mut node);
    amtool(&node, "silence add a=c --comment=later --author=ann");
    until(slice::from_ref(&node), "a snapshot", |node| {
        path(node, "tocsin/snap-000000000006").exists()
            || path(node, "tocsin/snap-000000000007").exists()
    });
    let report = node.get("/api/v2/status/health");
    assert!(report.contains("storage_unreadable") && report.contains("symbolic links"), "{report}");
    node.stop();

    for (file, content) in contents {
        assert!(file.is_symlink(), "{} was replaced", file.display());
        fs::remove_file(file).unwrap();
        // The log alone must bring the silence back.
        if !file.ends_with("silences") {
            fs::write(file, content).unwrap();
        }
    }
    start(&mut node);

    let silences = node.get("/api/v2/silences");
    assert!(silences.contains("earlier") && silences.contains("later"), "{silences}");
    assert_eq!(node.json("/api/v2/status")["cluster"]["name"], name);
    assert!(!node.get("/api/v2/status/health").contains("storage_unreadable"));
}

#[test]
fn a_new_directory_is_private_and_alertmanager_gets_no_acknowledgement() {
    let mut node = Node::new(&[QUIET]);
    start(&mut node);
    assert_eq!(node.post("/api/v2/alerts", &json!([firing("ApiDown")])).status, 200);
    amtool(&node, "alert ack ApiDown --author=ann");
    amtool(&node, "silence add alertname=Planned --comment=window --author=ann");
    node.stop();

    let exported = fs::read(path(&node, "silences")).unwrap();
    let exported = String::from_utf8_lossy(&exported);
    assert!(exported.contains("Planned") && !exported.contains("ApiDown"), "{exported}");
    assert_eq!(path(&node, "").metadata().unwrap().mode() & 0o007, 0);

    start(&mut node);
    assert!(node.get("/api/v2/silences").contains("ApiDown"), "the node keeps its own");
}
