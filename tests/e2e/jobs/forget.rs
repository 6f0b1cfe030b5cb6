//! Retiring a dead node, and stored peers under another name.

use std::fs;

use super::{LIMIT, config, with_alerts};
use crate::harness::eventually;
use crate::harness::pod::{Pod, until, until_joined};
use crate::harness::sink::Sink;

fn stored_peers(pod: &Pod) -> String {
    fs::read_to_string(pod.directory.path().join("data/tocsin/peers")).unwrap_or_default()
}

fn knows(pod: &Pod, members: usize) -> bool {
    pod.json("/api/v2/status/ha")["known"] == members
}

#[track_caller]
fn forget(pod: &Pod, name: &str, code: i32, part: &str) {
    let (status, output) = pod.amtool(&format!("cluster forget {name}"));
    assert!(status == Some(code) && output.contains(part), "{output}");
}

#[test]
fn a_dead_member_is_forgotten_everywhere_and_may_return() {
    let sink = Sink::start();
    let mut pods = [(); 3].map(|()| Pod::new(&[("alertmanager.yml", &config(&sink))]));
    let ports = pods.each_ref().map(|pod| pod.port);
    for (index, name) in ["a", "b", "c"].into_iter().enumerate() {
        let next = format!("--cluster.peer=127.0.0.1:{}", pods[(index + 1) % 3].gossip);
        pods[index].command.args(["--cluster.peer-name", name, &next]);
        pods[index].start();
    }
    until_joined(&pods);
    until(&pods, "the peers are stored", |pod| stored_peers(pod).lines().count() == 2);

    forget(&pods[0], "nobody", 1, "the members are a, b, c");
    forget(&pods[0], "a", 1, "five minutes");
    forget(&pods[0], "c", 1, "five minutes");

    // A restarted node has never heard the dead one, which spares the test five minutes.
    pods[2].kill();
    for (index, objection) in ["a heard from", "b heard from"].into_iter().enumerate() {
        forget(&pods[0], "c", 1, objection);
        pods[index].kill();
        pods[index].start();
        until_joined(&pods[..2]);
    }
    assert!(pods[..2].iter().all(|pod| knows(pod, 3)));

    with_alerts(&sink, &ports[..2], || {
        forget(&pods[0], "c", 0, "a: forgot c\nb: forgot c, but still lists it in --cluster.peer");
        until(&pods[..2], "the member is gone, also from disk", |pod| {
            let is_whole = pod.json("/api/v2/status/ha")["split"] == false;
            is_whole && knows(pod, 2) && !stored_peers(pod).contains(" c")
        });
        until(&pods[..2], "the cluster is healthy", |pod| {
            pod.json("/api/v2/status/health")["verdict"] == "healthy"
        });
        assert_eq!(pods[0].logged("forgetting a member requested"), 2);

        pods[2].start();
        until_joined(&pods);
    });
}

#[test]
fn a_copy_of_the_storage_under_another_name_has_no_peers() {
    let port = tocsin_testkit::Port::reserve();
    let peers = format!("{} other\n", port.address);

    for (name, members) in [("original", 2), ("drill", 1)] {
        let mut pod = Pod::new(&[
            crate::harness::pod::QUIET,
            ("data/tocsin/node", "original\n1\n"),
            ("data/tocsin/peers", &peers),
        ]);
        pod.command.args(["--cluster.peer-name", name]);
        pod.start();

        eventually("the members are counted", LIMIT, || knows(&pod, members).then_some(()));
        assert_eq!(stored_peers(&pod).lines().count(), members - 1);
    }
}
