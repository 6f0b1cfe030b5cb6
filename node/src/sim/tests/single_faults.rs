//! The exact times of pages under one fault. Near a fault, random scenarios have only a coarse bound.

use std::collections::BTreeSet;
use std::ops::Range;

use super::scripts::{delivered, down, firing, receiver};
use super::seconds;
use crate::sim::scenario::{Behaviour, Exit, Fault, FaultKind, MINUTE, Ms, SECOND, Scenario};

const GROUPS: usize = 12;

/// Three nodes have twelve groups that are due at seconds 22 and 82. Compares the seconds in which
/// the groups' first pages arrive.
#[track_caller]
fn check(faults: impl IntoIterator<Item = Fault>, expected: &[Ms]) {
    assert_eq!(first_pages(faults), expected);
}

fn first_pages(faults: impl IntoIterator<Item = Fault>) -> Vec<Ms> {
    let faults = Vec::from_iter(faults);
    pages_from(0, Scenario { faults, ..firing(3, GROUPS, MINUTE) })
}

/// The seconds in which each group's first page from second `start` on arrives.
fn pages_from(start: Ms, scenario: Scenario) -> Vec<Ms> {
    let mut requests = delivered(scenario);
    requests.retain(|one| one.at >= start * SECOND);

    let page = |alert| requests.iter().find(|one| one.firing == [alert]).unwrap().at / SECOND;
    Vec::from_iter(BTreeSet::from_iter((0..GROUPS).map(page)))
}

fn of_first_node(behaviour: Behaviour, during: Range<Ms>) -> Fault {
    Fault { during, kind: FaultKind::Receiver { endpoint: 0, only_node: Some(0), behaviour } }
}

fn from_second_21(kind: FaultKind) -> Fault {
    Fault { during: seconds(21, 100), kind }
}

fn partition() -> Fault {
    from_second_21(FaultKind::Partition { side: vec![0], is_one_way: false })
}

#[test]
fn a_process_that_ends_delays_no_page() {
    for exit in [Exit::Terminate, Exit::Kill, Exit::PowerLoss, Exit::DiskLoss] {
        check([from_second_21(FaultKind::Down { node: 0, exit, clock_error: 0 })], &[22]);
    }
}

#[test]
fn a_host_that_disappears_delays_pages_by_less_than_five_seconds() {
    check([partition(), of_first_node(Behaviour::DropPackets, seconds(21, 100))], &[22, 24]);
}

#[test]
fn a_partition_or_a_cut_link_delays_no_page() {
    check([partition()], &[22]);
    check([from_second_21(FaultKind::Partition { side: vec![0], is_one_way: true })], &[22]);
    check([from_second_21(FaultKind::CutLink { ends: [0, 1] })], &[22]);
}

#[test]
fn the_first_repeat_after_a_join_a_restart_or_a_partition_is_on_time() {
    let partition = |is_one_way| Fault {
        during: seconds(30, 50),
        kind: FaultKind::Partition { side: vec![0], is_one_way },
    };
    let join = Fault { during: seconds(40, 40), kind: FaultKind::Join { node: 2 } };

    let repeats =
        [join, down(0, seconds(30, 40), 0), partition(false), partition(true)].map(|fault| {
            let mut scenario = Scenario { faults: vec![fault], ..firing(3, GROUPS, 10 * SECOND) };
            scenario.config.routes[0].repeat_interval = 45 * SECOND;
            pages_from(23, scenario)
        });
    assert_eq!(repeats, [[72], [72], [72], [72]]);
}

#[test]
fn a_full_disk_delays_no_page() {
    check([from_second_21(FaultKind::FullDisk { node: 0 })], &[22]);
}

#[test]
fn pages_that_became_due_while_all_nodes_were_down_follow_the_start() {
    check((0..3).map(|node| down(node, seconds(21, 40), 0)), &[40]);
}

#[test]
fn pages_follow_a_receivers_recovery_within_ten_seconds() {
    check([receiver(Behaviour::RefuseConnections, seconds(0, 40))], &[42]);

    // Each group has its own backoff, with jitter.
    let pages = first_pages([receiver(Behaviour::Unavailable, seconds(0, 40))]);
    assert!(pages.iter().all(|second| (40..50).contains(second)), "{pages:?}");
}

#[test]
fn a_rate_limit_delays_pages_until_its_retry_after() {
    check([receiver(Behaviour::RateLimit(30 * SECOND), seconds(0, 30))], &[52]);
}

#[test]
fn a_refused_page_waits_for_the_next_flush() {
    check([receiver(Behaviour::Reject, seconds(0, 30))], &[82]);
}

#[test]
fn a_peer_sends_as_soon_as_a_nodes_request_fails_or_is_overdue() {
    for (behaviour, expected) in [
        (Behaviour::RefuseConnections, &[22][..]),
        (Behaviour::DropPackets, &[22, 37]),
        (Behaviour::Stuck, &[22, 52]),
    ] {
        check([of_first_node(behaviour, seconds(0, 100))], expected);
    }
}
