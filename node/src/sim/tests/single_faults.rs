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
    let faults = Vec::from_iter(faults);
    let requests = delivered(Scenario { faults, ..firing(3, GROUPS, MINUTE) });

    let first_page = |alert| requests.iter().find(|one| one.firing == [alert]).unwrap().at / SECOND;
    let pages = BTreeSet::from_iter((0..GROUPS).map(first_page));
    assert_eq!(Vec::from_iter(pages), expected);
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
    check([from_second_21(FaultKind::CutLink { ends: [0, 1] })], &[22]);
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
    check([receiver(Behaviour::Unavailable, seconds(0, 40))], &[40, 41, 42, 43]);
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
