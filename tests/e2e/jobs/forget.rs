//! Retiring a dead node, and stored peers under another name.

use std::fs;

use super::{LIMIT, config, with_alerts};
use crate::harness::eventually;
use crate::harness::node::{Node, until, until_joined, until_live};
use crate::harness::sink::Sink;

fn stored_peers(node: &Node) -> String {
    fs::read_to_string(node.directory.path().join("data/tocsin/peers")).unwrap_or_default()
}

fn knows(node: &Node, members: usize) -> bool {
    node.json("/api/v2/status/ha")["known"] == members
}

#[track_caller]
fn forget(node: &Node, name: &str, code: i32, part: &str) {
    let (status, output) = node.amtool(&format!("cluster forget {name}"));
    assert!(status == Some(code) && output.contains(part), "{output}");
}

#[test]
fn a_dead_member_is_forgotten_everywhere_and_may_return() {
    let sink = Sink::start();
    let mut nodes = [(); 3].map(|()| Node::new(&[("alertmanager.yml", &config(&sink))]));
    let ports = nodes.each_ref().map(|node| node.port);
    for (index, name) in ["a", "b", "c"].into_iter().enumerate() {
        let next = format!("--cluster.peer=127.0.0.1:{}", nodes[(index + 1) % 3].gossip);
        nodes[index].command.args(["--cluster.peer-name", name, &next]);
        nodes[index].start();
    }
    until_joined(&nodes);
    until(&nodes, "the peers are stored", |node| stored_peers(node).lines().count() == 2);

    forget(&nodes[0], "nobody", 1, "the members are a, b, c");
    forget(&nodes[0], "a", 1, "five minutes");
    forget(&nodes[0], "c", 1, "five minutes");

    // A restarted node has never heard the dead one, which spares the test five minutes.
    nodes[2].kill();
    for (index, objection) in ["a heard from", "b heard from"].into_iter().enumerate() {
        forget(&nodes[0], "c", 1, objection);
        nodes[index].kill();
        nodes[index].start();
        until_live(&nodes[..2]);
    }
    assert!(nodes[..2].iter().all(|node| knows(node, 3)));

    with_alerts(&sink, &ports[..2], || {
        forget(&nodes[0], "c", 0, "a: forgot c\nb: forgot c, but still lists it in --cluster.peer");
        until(&nodes[..2], "the member is gone, also from disk", |node| {
            let is_whole = node.json("/api/v2/status/ha")["split"] == false;
            is_whole && knows(node, 2) && !stored_peers(node).contains(" c")
        });
        until(&nodes[..2], "the cluster is healthy", |node| {
            node.json("/api/v2/status/health")["verdict"] == "healthy"
        });
        assert_eq!(nodes[0].logged("forgetting a member requested"), 2);

        nodes[2].start();
        until_joined(&nodes);
    });
}

#[test]
fn a_copy_of_the_storage_under_another_name_has_no_peers() {
    let peers = format!("{} other\n", tocsin_testkit::free_address());

    for (name, members) in [("original", 2), ("drill", 1)] {
        let mut node = Node::new(&[
            crate::harness::node::QUIET,
            ("data/tocsin/node", "original\n1\n"),
            ("data/tocsin/peers", &peers),
        ]);
        node.command.args(["--cluster.peer-name", name]);
        node.start();

        eventually("the members are counted", LIMIT, || knows(&node, members).then_some(()));
        assert_eq!(stored_peers(&node).lines().count(), members - 1);
    }
}
