//! Faults between the nodes.

use super::firewall::Firewall;
use super::site::{SECRET, Site, shows};

#[test]
fn firewalls_and_partitions_are_told_apart() {
    let mut site = Site::new(2);
    let firewalls = [0, 1].map(|index| Firewall::before(site.nodes[index].gossip));
    site.advertises = firewalls.iter().map(|firewall| firewall.port).collect();
    site.listed_as = site.advertises.clone();
    site.start();

    firewalls[1].block(true);
    for port in [site.stats, site.nodes[0].port, site.nodes[1].port] {
        site.finds(port, "peer_one_way", "n1 reaches n0, but n0 cannot reach n1");
    }

    firewalls[0].block(true);
    site.finds(site.frontend, "peer_unreachable", "partition");
    site.finds(site.stats, "cluster_split", "sent twice");

    site.restart(1, &[]);
    site.finds(site.stats, "peer_not_joined", "a firewall blocks the cluster port");

    firewalls.iter().for_each(|firewall| firewall.block(false));
    site.wait_healthy();
}

#[test]
fn a_wrong_secret_a_wrong_address_and_a_missing_node_are_named() {
    let mut site = Site::new(2);
    site.start();
    let first = site.nodes[0].port;
    let healthy = site.amtool(&["cluster", "show"]);
    assert!(healthy.status.success() && healthy.stderr.is_empty(), "{healthy:?}");

    site.stop(1);
    site.finds(first, "peer_not_joined", "node n1");

    site.write("n1.secret", &SECRET.replace('0', "x"));
    site.restart(1, &[]);
    site.finds(first, "peer_untrusted", "another secret");

    site.write("n1.secret", SECRET);
    site.restart(1, &[]);
    site.wait_healthy();

    let closed = tocsin_testkit::free_address();
    site.advertises[1] = closed.port();
    site.restart(1, &[]);
    site.finds(site.stats, "advertise_address", &closed.to_string());

    site.nodes[1].kill();
    site.finds(first, "peer_down", "n1");
    site.finds(site.stats, "server_down", "L4CON");
    shows(site.stats, "/stats", ">n1</a>");
    shows(site.stats, "/stats", "<code>peer_down, server_down</code>");
    shows(site.stats, "/stats", "Unhealthy: 1 problem found.");

    let faulty = site.amtool(&["cluster", "show"]);
    assert_eq!((faulty.status, faulty.stdout), (healthy.status, healthy.stdout));
    assert!(String::from_utf8_lossy(&faulty.stderr).contains("Warning: Node n1 is down."));
}
