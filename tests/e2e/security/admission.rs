//! Whom a node joins when its cluster port has no secret, and when logins differ.

use std::slice;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::node::{Node, QUIET, until};
use crate::harness::{eventually, from_now, http};

const LIMIT: Duration = Duration::from_secs(60);
const SECRET: (&str, &str) = ("secret", "the-secret-of-this-cluster-of-tests");
/// Everybody can read, so that the tests can. Silences need a login.
const VIEW_ONLY: (&str, &str) = ("access.yml", "grants: [{roles: [viewer], anonymous: true}]");
const ACCESS_FLAG: &str = "--web.access-file=access.yml";

/// A node whose cluster port is on this host. Its connections still come from 127.0.0.1, as those
/// of a node behind NAT come from the gateway.
fn node_at(host: &str) -> Node {
    let mut node = Node::without_flags(&[QUIET, VIEW_ONLY, SECRET]);
    let listen = format!("--cluster.listen-address={host}:{}", node.gossip);
    node.command.args([node.web_flag(), listen]);
    node
}

fn peer_flag(host: &str, node: &Node) -> String {
    format!("--cluster.peer={host}:{}", node.gossip)
}

fn peers(node: &Node) -> usize {
    node.json("/api/v2/status")["cluster"]["peers"].as_array().map_or(0, Vec::len)
}

fn wait_joined(nodes: &[Node]) {
    until(nodes, "the nodes have joined", |node| {
        peers(node) == nodes.len() && node.get("/-/ready") == "OK"
    });
}

fn wait_rejects(node: &Node, code: &str) {
    let counter = format!("tocsin_cluster_rejects_total{{code=\"{code}\"}}");

    until(slice::from_ref(node), &counter, |node| node.get("/metrics").contains(&counter));
}

fn add_silence(node: &Node) {
    let silence = json!({
        "matchers": [{"name": "alertname", "value": "Payroll", "isRegex": false}],
        "startsAt": from_now(0),
        "endsAt": from_now(3600),
        "createdBy": "ann",
        "comment": "maintenance",
    });

    assert_eq!(node.post("/api/v2/silences", &silence).status, 200);
}

fn silences(node: &Node) -> Value {
    http::get(node.port, "/api/v2/silences").expect("the node responds").json()
}

#[test]
fn a_node_with_logins_admits_its_peers_from_any_source_but_no_stranger() {
    let hosts = ["127.0.0.2", "127.0.0.3"];
    let mut nodes = hosts.map(node_at);
    let flags = [0, 1].map(|index| peer_flag(hosts[index], &nodes[index]));
    for node in &mut nodes {
        node.command.args(&flags).arg(ACCESS_FLAG);
        node.start();
    }
    wait_joined(&nodes);
    until(&nodes, "a finding asks for a secret", |node| {
        node.get("/api/v2/status/health").contains("cluster_secret_missing")
    });

    // The stranger has data, as a node that has moved, and claims the address of a peer.
    let mut stranger = node_at("127.0.0.1");
    stranger.start();
    stranger.wait_ready();
    add_silence(&stranger);
    stranger.stop();
    let claim = format!("--cluster.advertise-address={}:{}", hosts[1], nodes[1].gossip);
    stranger.command.args([&flags[0], &claim]);
    stranger.start();

    stranger.wait_line("admits only the nodes in its own --cluster.peer");
    wait_rejects(&nodes[0], "unlisted");
    assert_eq!([peers(&nodes[0]), peers(&stranger)], [2, 1]);
    assert_ne!(stranger.get("/-/ready"), "OK", "a node alone would repeat its peers' pages");
}

#[test]
fn logins_are_added_one_node_at_a_time_although_the_seed_lists_nobody() {
    let mut nodes = ["127.0.0.2", "127.0.0.3"].map(node_at);
    let seed = peer_flag("127.0.0.2", &nodes[0]);
    nodes[1].command.arg(seed);
    nodes.iter_mut().for_each(Node::start);
    wait_joined(&nodes);
    add_silence(&nodes[0]);

    let stored = nodes[0].directory.path().join("data/tocsin/peers");
    let wait_stored = |text: &str| {
        let has_text = || std::fs::read_to_string(&stored).is_ok_and(|all| all.starts_with(text));
        eventually(text, LIMIT, || has_text().then_some(()));
    };
    wait_stored("127.0.0.3");

    for index in 0..2 {
        nodes[index].stop();
        nodes[index].command.arg(ACCESS_FLAG);
        nodes[index].start();
        wait_joined(&nodes);
    }

    // A member that has left is admitted after a restart too.
    nodes[1].stop();
    wait_stored("former 127.0.0.3");
    nodes[0].stop();
    nodes.iter_mut().for_each(Node::start);
    wait_joined(&nodes);
}

#[test]
fn an_empty_node_without_logins_exits_unless_its_settings_waive_them() {
    let mut nodes = ["127.0.0.1"; 2].map(node_at);
    let flags = [peer_flag("127.0.0.1", &nodes[0]), "--cluster.secret-file=secret".to_owned()];
    for node in &mut nodes {
        node.command.args(&flags);
    }

    let [protected, empty] = &mut nodes;
    protected.start();
    protected.wait_ready();
    add_silence(protected);
    protected.stop();
    protected.command.arg(ACCESS_FLAG);
    protected.start();
    protected.wait_ready();

    // The service manager starts the node again and again.
    for _ in 0..2 {
        empty.start();
        empty.wait_line("its peers require logins, but this node does not");
        assert_eq!(empty.process().wait_end(LIMIT).code(), Some(1));
    }

    empty.write("web.yml", "basic_auth_users: {}");
    empty.command.arg("--web.config.file=web.yml");
    empty.start();
    wait_joined(&nodes);
    assert_eq!(silences(&nodes[1]), silences(&nodes[0]));
}

#[test]
fn another_installation_at_a_former_address_stays_apart() {
    let mut nodes = ["127.0.0.1"; 2].map(node_at);
    let seed = peer_flag("127.0.0.1", &nodes[0]);
    nodes[1].command.arg(&seed);
    nodes.iter_mut().for_each(Node::start);
    wait_joined(&nodes);
    add_silence(&nodes[0]);
    nodes[1].kill();

    let mut stranger = Node::without_flags(&[QUIET]);
    let listen = format!("--cluster.listen-address=127.0.0.1:{}", nodes[1].gossip);
    stranger.command.args([stranger.web_flag(), listen]);
    stranger.start();

    wait_rejects(&stranger, "other_node");
    assert_eq!((peers(&stranger), silences(&stranger)), (1, json!([])));

    // A successor that names a member joins at the same address.
    stranger.kill();
    stranger.command.arg(seed);
    stranger.start();
    nodes[1] = stranger;
    wait_joined(&nodes);
}

#[test]
fn a_node_starts_with_an_empty_web_file_unless_that_file_had_logins() {
    let users = "basic_auth_users:\n  \
                 ann: $2y$10$X0h1gDsPszWURQaxFh.zoubFi6DXncSjhoQNJgRrnGs7EsimhC7zG";
    let mut node = Node::new(&[QUIET, ("web.yml", "")]);
    node.command.arg("--web.config.file=web.yml");
    let mark = node.directory.path().join("data/tocsin/had-web-logins");

    node.start();
    node.wait_ready();
    node.write("web.yml", users);
    eventually("the logins are stored", LIMIT, || mark.exists().then_some(()));
    node.stop();

    node.write("web.yml", "# nothing\n");
    node.start();
    node.wait_line("the --web.config.file is empty");
    assert_eq!(node.process().wait_end(LIMIT).code(), Some(1));

    // This is what the remedy makes the operator write.
    node.write("web.yml", "http_server_config: {http2: false}");
    node.start();
    eventually("the logins are forgotten", LIMIT, || (!mark.exists()).then_some(()));
    node.stop();

    node.write("web.yml", "");
    node.start();
    node.wait_ready();
}
