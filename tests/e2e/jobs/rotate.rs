//! Replacing the cluster's secret and certificates without a restart, and the expiry metric.

use std::process::Command;

use serde_json::{Value, json};
use tocsin_testkit::{Issued, Process};

use super::{LIMIT, SECRET, config, with_alerts};
use crate::harness::node::{self, Node, QUIET, until, until_live};
use crate::harness::sink::Sink;
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port, http};

const NEW_SECRET: &str = "the-second-secret-of-this-test-cluster";

fn status(node: &Node) -> Value {
    node.json("/api/v2/cluster/credentials")
}

#[track_caller]
fn until_in_sync(nodes: &[Node], uses: usize, accepts: &[usize]) {
    until(nodes, "the phase is complete", |node| {
        let status = status(node);
        let first = &status["members"][0];
        status["inSync"] == true
            && first["uses"] == json!([uses])
            && first["accepts"] == json!(accepts)
    });
}

#[track_caller]
fn until_refused(node: &Node, cause: &str) {
    eventually("the change is refused", LIMIT, || status(node)["error"].as_str()?.find(cause));
}

#[test]
fn the_secret_is_rotated_and_the_old_one_is_shut_out() {
    let sink = Sink::start();
    let files = [("alertmanager.yml", &*config(&sink)), ("secret", SECRET)];
    let nodes = node::cluster(&files, |command| command.arg("--cluster.secret-file=secret"));
    let write = |nodes: &[Node], lines: &[&str]| {
        nodes.iter().for_each(|node| node.write("secret", &lines.join("\n")));
    };
    let lost_connections = || {
        let metrics = nodes[0].get("/metrics");
        let (_, rest) = metrics.split_once("\nalertmanager_cluster_reconnections_total ")?;
        rest.lines().next()?.parse::<u64>().ok()
    };
    let lost_before = lost_connections().expect("the metric");

    with_alerts(&sink, &nodes.each_ref().map(|node| node.port), || {
        write(&nodes[..1], &[SECRET, "cut-off"]);
        write(&nodes[1..], &[SECRET, NEW_SECRET]);
        until_refused(&nodes[0], "at least 32 bytes");
        until(&nodes, "every node shows the invalid file", |node| {
            let (code, output) = node.amtool("cluster credentials");
            code == Some(1) && output.contains("invalid") && output.contains("#1 #2")
        });

        write(&nodes, &[SECRET, NEW_SECRET]);
        until_in_sync(&nodes, 1, &[1, 2]);
        write(&nodes, &[NEW_SECRET, SECRET]);
        until_in_sync(&nodes, 2, &[1, 2]);
        write(&nodes, &[NEW_SECRET]);
        until_in_sync(&nodes, 2, &[2]);
        assert_eq!(nodes[0].amtool("cluster credentials").0, Some(0));
    });
    assert_eq!(nodes[0].logged("cut-off") + nodes[0].logged("-secret-of-"), 0);

    // The third node stays connected only if connections outlive their secret.
    write(&nodes[..2], &[SECRET]);
    until_live(&nodes[..2]);
    assert_eq!(lost_connections(), Some(lost_before), "a connection is replaced before it ends");
}

fn ending_in(year: i32) -> impl FnOnce(&mut rcgen::CertificateParams) {
    move |params| params.not_after = rcgen::date_time_ymd(year, 6, 1)
}

/// A certificate and its key, for one file.
fn issue(ca: &Issued, year: i32) -> String {
    let issued = ca.sign("127.0.0.1", ending_in(year));
    issued.pem() + &issued.key.serialize_pem()
}

fn expiry_year(metrics: &str, file: &str) -> Option<i32> {
    let value = metrics.split_once(&format!("{file}\"}} "))?.1.lines().next()?;
    let since_1970 = jiff::SignedDuration::from_secs_f64(value.parse().ok()?);
    (jiff::Timestamp::UNIX_EPOCH + since_1970).to_string()[..4].parse().ok()
}

#[test]
fn the_authority_is_rotated_and_the_metric_follows() {
    const TLS: &str = "tls_server_config: {cert_file: node.pem, key_file: node.pem}\n\
                       tls_client_config: {ca_file: ca.pem}\n";
    let old = Issued::ca("ca", ending_in(2091));
    let new = Issued::ca("ca", ending_in(2092));
    let sink = Sink::start();
    let files = [
        ("alertmanager.yml", &*config(&sink)),
        ("tls.yml", TLS),
        ("ca.pem", &old.pem()),
        ("node.pem", &issue(&old, 2081)),
    ];
    let nodes = node::cluster(&files, |command| command.arg("--cluster.tls-config=tls.yml"));
    let write = |name, text: &str| nodes.iter().for_each(|node| node.write(name, text));
    let years = || ["node.pem", "ca.pem"].map(|file| expiry_year(&nodes[0].get("/metrics"), file));

    with_alerts(&sink, &nodes.each_ref().map(|node| node.port), || {
        nodes[0].write("node.pem", &issue(&new, 2082));
        nodes[1].write("node.pem", &issue(&old, 2001));
        nodes[2].write("node.pem", &(old.pem() + &new.key.serialize_pem()));
        for (node, cause) in nodes.iter().zip(["against ca.pem", "expired", "another certificate"])
        {
            until_refused(node, cause);
        }
        assert_eq!(years(), [Some(2081), Some(2091)]);

        write("node.pem", files[3].1);
        write("ca.pem", &(old.pem() + &new.pem()));
        until_in_sync(&nodes, 1, &[1, 2]);
        write("node.pem", &issue(&new, 2082));
        until_in_sync(&nodes, 2, &[1, 2]);
        assert_eq!(years(), [Some(2082), Some(2092)]);
        write("ca.pem", &new.pem());
        until_in_sync(&nodes, 2, &[2]);
    });
}

#[test]
fn the_expiry_on_web_ports_is_that_of_the_served_certificate() {
    let ca = Issued::ca("ca", |_| {});
    let tls = "{cert_file: web.pem, key_file: web.pem}";
    let stats = free_port();
    let mut node = Node::new(&[
        QUIET,
        ("web.pem", &issue(&ca, 2081)),
        ("web.yml", &format!("tls_server_config: {tls}")),
        ("lb.yml", &format!("frontends: [{{bind: ['127.0.0.1:{}'], tls: {tls}}}]", free_port())),
    ]);
    node.command.arg("--web.config.file=web.yml");
    node.start();

    let mut command = tocsin();
    command.current_dir(&node.directory).args(["lb", "--config.file=lb.yml", "--admin.socket="]);
    command.arg(format!("--backend=127.0.0.1:{}", node.port));
    let balancer =
        Process::start("lb", command.arg(format!("--stats.listen-address=127.0.0.1:{stats}")));

    let years = || {
        let url = format!("https://127.0.0.1:{}/metrics", node.port);
        let output =
            Command::new("curl").args(["-sk", "--noproxy", "*", &url]).output().expect("curl runs");
        let of_node = expiry_year(&String::from_utf8_lossy(&output.stdout), "web.pem")?;
        Some([of_node, expiry_year(&http::get(stats, "/metrics").ok()?.body, "web.pem")?])
    };
    assert_eq!(eventually("both serve", LIMIT, years), [2081, 2081]);

    node.write("web.pem", &ca.sign("without.key", ending_in(2082)).pem());
    assert_eq!(years(), Some([2081, 2081]));
    node.write("web.pem", &issue(&ca, 2083));
    assert_eq!(years(), Some([2083, 2081]));
    balancer.signal("HUP");
    eventually("the balancer has reloaded", LIMIT, || years().filter(|years| *years == [2083; 2]));
}
