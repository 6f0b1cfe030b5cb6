//! What differs between a node and a balancer: the advice for Prometheus, and sharing a host.

use super::{FLAGS_FILE, GUIDE, Host};

const BALANCER: [&str; 3] = ["lb", "--peers", "203.0.113.10,203.0.113.11"];

#[test]
fn only_a_balancer_or_a_lone_node_is_advised_as_the_target() {
    let cases: [(&[&str], bool); 7] = [
        (&BALANCER, true),
        (&["--generate-cluster-secret"], true),
        (&GUIDE, false),
        (&["--generate-cluster-secret", "--cluster-peers", "203.0.113.11"], false),
        (&["--node-id", "first"], false),
        (&["--generate-cluster-secret", "--", "--notify.dry-run"], false),
        (&["--generate-cluster-secret", "--dry-run"], false),
    ];

    for (arguments, is_advised) in cases {
        let said = Host::debian().succeeds(arguments);

        assert_eq!(said.contains("targets: ['203.0.113.10:9093']"), is_advised, "{said}");
        assert_eq!(said.contains("prometheus.yml"), is_advised, "{said}");
        assert_eq!(said.contains("dead man's switch"), is_advised, "{said}");
        assert!(!said.contains("  timeout:"), "{said}");
    }
}

#[test]
fn a_rerun_on_a_balancer_advises_no_target() {
    let host = Host::debian();
    host.succeeds(&BALANCER);

    let said = host.succeeds(&["lb", "--peers", "203.0.113.10,203.0.113.12"]);
    assert!(said.contains("Done.") && !said.contains("prometheus.yml"), "{said}");
}

#[test]
fn a_node_without_clustering_is_advised_as_the_target() {
    let host = Host::debian();
    host.put(FLAGS_FILE, "ARGS=\"--cluster.listen-address=\"\n");

    let said = host.succeeds(&["node"]);
    assert!(said.contains("targets: ['203.0.113.10:9093']"), "{said}");
}

#[test]
fn uninstalling_one_role_never_removes_the_other() {
    let host = Host::debian();
    let empty = host.state();
    host.succeeds(&GUIDE);

    host.ends_with(&["lb", "--uninstall"], 1, "also remove tocsin-node");

    host.succeeds(&[&BALANCER[..], &["--listen-port", "9095"]].concat());
    let shared = host.state();
    for role in ["node", "lb"] {
        host.ends_with(&[role, "--uninstall"], 1, "run: tocsin-setup --uninstall");
        host.ends_with(&[role, "--uninstall", "--purge"], 1, "run: tocsin-setup --uninstall");
    }
    assert_eq!(host.state(), shared);

    host.succeeds(&["--uninstall"]);
    assert_eq!(host.state(), empty);
}

#[test]
fn the_advised_uninstall_names_the_role() {
    let host = Host::debian();

    let said = host.succeeds(&GUIDE);
    assert!(said.contains("sudo tocsin-setup node --uninstall"), "{said}");

    let said = host.succeeds(&[&BALANCER[..], &["--listen-port", "9095"]].concat());
    assert!(said.contains("sudo tocsin-setup lb --uninstall"), "{said}");
}

#[test]
fn a_purge_spares_a_node_that_was_enabled_without_the_setup() {
    let host = Host::debian();
    std::fs::write(host.path("enabled"), "tocsin-node\n").expect("writable");

    host.ends_with(&["lb", "--uninstall", "--purge"], 1, "also remove tocsin-node");
}

#[test]
fn the_only_role_can_be_uninstalled_by_name() {
    let host = Host::debian();
    let empty = host.state();
    host.succeeds(&BALANCER);

    host.succeeds(&["lb", "--uninstall"]);
    assert_eq!(host.state(), empty);
}

#[test]
fn the_second_role_on_a_taken_port_is_told_how_to_share_the_host() {
    let orders: [(&[&str], &[&str]); 2] = [(&GUIDE, &BALANCER), (&BALANCER, &GUIDE)];

    for (first, second) in orders {
        let host = Host::debian();
        host.succeeds(first);

        let listener = "LISTEN 0 4096 *:9093 *:* users:((\"tocsin\",pid=7,fd=9))\n";
        std::fs::write(host.path("ports"), listener).expect("writable");

        host.ends_with(second, 1, "give the balancer another --listen-port");
    }
}
