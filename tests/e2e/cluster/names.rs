//! Peers whose names resolve late, or to addresses that no node has any more.

use crate::harness::hosts::resolve_from;
use crate::harness::node::{Node, QUIET, until, until_joined, until_live};

#[test]
fn only_the_latest_lookup_decides_who_is_missing() {
    let mut nodes =
        [(); 2].map(|()| Node::new(&[QUIET, ("secret", &"0123456789abcdef".repeat(2))]));
    let ports = nodes.each_ref().map(|node| node.gossip);
    nodes[0].write("hosts", "127.0.0.2 peer.test\n");
    nodes[1].write("hosts", "127.0.0.1 peer.test\n");

    for (node, port) in nodes.iter_mut().zip(ports.into_iter().rev()) {
        resolve_from(&node.config_file().with_file_name("hosts"), &mut node.command);
        node.command.arg(format!("--cluster.peer=peer.test:{port}"));
        node.command.arg("--cluster.secret-file=secret");
        node.start();
    }
    until_live(&nodes);
    assert!(nodes[0].get("/metrics").contains("\ntocsin_cluster_split 1\n"));

    nodes[0].write("hosts", "127.0.0.1 peer.test\n");
    until_joined(&nodes);
    until(&nodes, "no finding names the old address", |node| {
        !node.get("/api/v2/status/health").contains("127.0.0.2")
    });
    assert_eq!(nodes[0].amtool("cluster credentials").0, Some(0));
}
