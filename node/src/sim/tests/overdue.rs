//! Scripted requests that get stuck or arrive late, and cut links.

use std::ops::Range;

use super::scripts::{delivered, down, firing, post, receiver};
use super::{plain, seconds};
use crate::sim::check::{Breach, Verdict, check};
use crate::sim::config::{Edit, Reload};
use crate::sim::run::run;
use crate::sim::scenario::{Behaviour, Fault, FaultKind, MINUTE, Ms, Post, SECOND, Scenario};
use crate::sim::trace::{Request, Trace};

const GROUPS: usize = 12;

fn towards(nodes: Range<usize>, behaviour: Behaviour, during: &Range<Ms>) -> Vec<Fault> {
    let kind = |node| FaultKind::Receiver { endpoint: 0, only_node: Some(node), behaviour };
    nodes.map(|node| Fault { during: during.clone(), kind: kind(node) }).collect()
}

/// The second in which each request began, and whether it lists a firing alert.
fn story(requests: &[Request]) -> Vec<(Ms, bool)> {
    requests.iter().map(|request| (request.at / SECOND, !request.firing.is_empty())).collect()
}

/// One group, whose request at that second arrives 55 s late.
fn late_at(second: Ms) -> Scenario {
    let faults = towards(0..3, Behaviour::Late(55 * SECOND), &seconds(second, second + 1));
    Scenario { faults, ..firing(3, 1, 10 * SECOND) }
}

/// The resolution of second 32 arrives at second 87, during the next outage.
fn late_resolution() -> Scenario {
    let mut scenario = late_at(32);
    scenario.posts.extend([post(25, 0..1, seconds(20, 25)), post(60, 0..1, seconds(60, 3_600))]);
    scenario
}

#[test]
fn each_node_whose_requests_are_stuck_costs_one_wait() {
    let faults = towards(0..2, Behaviour::Stuck, &seconds(0, 120));
    let mut story = story(&delivered(Scenario { faults, ..firing(3, GROUPS, 5 * MINUTE) }));
    assert_eq!(story.len(), GROUPS);

    story.dedup();
    assert_eq!(story, [(22, true), (52, true), (82, true)]);
}

#[test]
fn each_node_that_cannot_connect_gets_one_turn() {
    let faults = towards(0..2, Behaviour::DropPackets, &seconds(0, 120));
    let story = story(&delivered(Scenario { faults, ..firing(3, GROUPS, 5 * MINUTE) }));

    assert_eq!(story.len(), GROUPS);
    assert_eq!(story.last(), Some(&(52, true)));
}

/// With a timeout of 4 s, the first node asks again just when the second node fails.
///
/// The latency decides which packets are lost. With about one latency in ten, a loss causes an
/// attempt out of turn, which is a limit of the turns.
#[test]
fn a_claim_that_crosses_a_failure_takes_no_turn_from_the_third_node() {
    for latency in [12, 25, 40] {
        let mut scenario = Scenario { latency, length: MINUTE, ..firing(3, GROUPS, 5 * MINUTE) };
        // With equal latencies, only a lost packet lets the response to a claim overtake a release.
        scenario.spans_regions = true;
        scenario.config.endpoints[0].timeout = Some(4 * SECOND);
        scenario.faults = towards(0..2, Behaviour::Stuck, &seconds(0, 60));

        let requests = run(&scenario).requests;
        for alert in 0..GROUPS {
            let own = requests.iter().filter(|request| request.firing == [alert]);
            let senders = Vec::from_iter(own.map(|request| request.node));
            assert!(
                matches!(senders[..], [2] | [_, 2] | [_, _, 2]),
                "{latency} ms, alert {alert}: {senders:?}"
            );
        }
    }
}

/// The stuck requests become overdue at second 52. By then, the peer asks for each claim only about
/// every three seconds, and on a slow link some releases arrive while such a claim is refused.
#[test]
fn a_release_during_a_refused_claim_is_not_missed() {
    const STORM: usize = 100;

    for seed in 0..4 {
        let faults = towards(0..1, Behaviour::Stuck, &seconds(0, 60));
        let scenario = Scenario { seed, faults, length: MINUTE, ..firing(2, STORM, 5 * MINUTE) };

        let requests = run(&scenario.across_regions()).requests;
        let arrivals = requests.iter().filter(|one| one.is_accepted()).map(|one| one.at);
        assert_eq!(arrivals.filter(|at| *at < 54 * SECOND).count(), STORM, "seed {seed}");
    }
}

#[test]
fn in_a_storm_copies_queue_behind_untried_messages() {
    let mut scenario = Scenario { length: 70 * SECOND, ..firing(2, 400, 5 * MINUTE) };
    scenario.faults = towards(0..1, Behaviour::Stuck, &seconds(0, 70));
    scenario.faults.extend(towards(1..2, Behaviour::Slow(11 * SECOND), &seconds(0, 70)));

    let requests = run(&scenario).requests;
    let is_copy = |request: &&Request| {
        requests.iter().any(|stuck| stuck.node == 0 && stuck.firing == request.firing)
    };

    // Lower classes get every fifth of the 64 slots that become free at second 55.
    let round = requests.iter().filter(|request| seconds(55, 60).contains(&request.at));
    let copies = round.filter(is_copy).count();
    assert!((12..=13).contains(&copies), "{copies}");
}

/// All requests until the reload get stuck. The first one begins at second 22, and is overdue 30 s
/// later.
fn stuck_until(nodes: usize, reload: Reload) -> Scenario {
    let faults = towards(0..nodes, Behaviour::Stuck, &(0..reload.at));
    Scenario { faults, reloads: vec![reload], length: 4 * MINUTE, ..firing(nodes, 1, 3 * MINUTE) }
}

fn new_url_at(second: Ms) -> Reload {
    let edit = Some(Edit::RotateToken { endpoint: 0 });
    Reload { at: second * SECOND, edit, ..Reload::default() }
}

#[test]
fn a_new_url_waits_only_until_the_request_to_the_old_url_is_overdue() {
    // The nodes, and the seconds of the reload and of the page.
    for (nodes, reload, page) in [(1, 25, 52), (1, 70, 70), (3, 120, 120)] {
        let story = story(&delivered(stuck_until(nodes, new_url_at(reload))));
        assert_eq!(story, [(page, true)], "{nodes} nodes");
    }
}

#[test]
fn a_reload_that_keeps_the_url_ends_no_request() {
    let reload = Reload { at: 70 * SECOND, is_renamed: true, ..Reload::default() };
    let requests = run(&stuck_until(1, reload)).requests;

    assert_eq!(requests[0].closed_at.map(|at| at / SECOND), Some(22 + 180));
}

/// The old URL accepts the page and never responds, and the alert resolves before the reload.
#[test]
fn an_abandoned_request_leaves_its_resolution_owed() {
    let mut scenario = stuck_until(1, new_url_at(70));
    scenario.faults = towards(0..1, Behaviour::Hang, &seconds(0, 70));
    scenario.posts.push(post(60, 0..1, seconds(20, 60)));

    assert_eq!(delivered(scenario).last().unwrap().resolved, [0]);
}

#[test]
fn the_checker_objects_to_a_request_that_ends_before_it_is_overdue_or_without_a_new_url() {
    let scenario = stuck_until(1, new_url_at(25));
    let trace = run(&scenario);
    let is_cut_off = |scenario: &Scenario, trace: &Trace| {
        check(scenario, trace).iter().any(|one| one.breach == Breach::RequestCutOff)
    };

    let mut early = trace.clone();
    early.requests[0].closed_at = Some(25 * SECOND);
    assert!(is_cut_off(&scenario, &early));

    let same_url = stuck_until(1, Reload { edit: None, ..new_url_at(25) });
    assert!(is_cut_off(&same_url, &trace));
}

#[test]
fn a_late_resolution_is_followed_by_the_next_outage() {
    let expected = [(22, true), (32, false), (47, false), (62, true), (87, true)];
    assert_eq!(story(&delivered(late_resolution())), expected);
}

#[test]
fn a_late_page_is_resolved_although_its_group_has_ended() {
    let mut scenario = late_at(22);
    scenario.posts.push(post(55, 0..1, seconds(20, 55)));

    assert_eq!(story(&delivered(scenario)), [(22, true), (52, true), (62, false), (77, false)]);
}

#[test]
fn a_late_request_with_equal_content_is_not_corrected() {
    assert_eq!(story(&delivered(late_at(22))), [(22, true), (52, true)]);
}

#[test]
fn the_checker_misses_neither_a_takeover_nor_a_correction() {
    let scenario = late_resolution();
    let trace = run(&scenario);

    for (removed, breach) in [(2, Breach::HeldBack), (4, Breach::Uncorrected)] {
        let mut trace = trace.clone();
        trace.requests.remove(removed);
        assert!(check(&scenario, &trace).iter().any(|one| one.breach == breach), "{breach:?}");
    }
}

#[test]
fn a_late_takeover_is_judged_like_any_other_delay() {
    let faults = towards(0..3, Behaviour::Stuck, &seconds(22, 23));
    let scenario = Scenario { faults, length: 4 * MINUTE, ..firing(3, 1, 10 * SECOND) };
    let trace = run(&scenario);

    for (delay, expected) in [(10, Verdict::Timing), (100, Verdict::Gross)] {
        let mut trace = trace.clone();
        trace.requests[1].at += delay * SECOND;

        let held_back =
            check(&scenario, &trace).into_iter().find(|one| one.breach == Breach::HeldBack);
        assert_eq!(held_back.map(|one| one.verdict), Some(expected));
    }
}

#[test]
fn copies_that_fail_beside_a_late_success_start_no_fallback() {
    let mut scenario = firing(3, 1, MINUTE);
    scenario.config.routes[0].repeat_interval = MINUTE;
    scenario.config.add_fallback(45 * SECOND);
    scenario.length = 3 * MINUTE;
    scenario.faults = towards(0..3, Behaviour::Late(40 * SECOND), &seconds(22, 23));
    scenario.faults.extend(towards(0..3, Behaviour::Unavailable, &seconds(50, 110)));

    assert!(run(&scenario).requests.iter().all(|request| !request.key.is_fallback));
}

/// Nodes 0 and 1 are cut apart, and each node gets the alerts at second 20.
fn cut_link() -> Scenario {
    let mut scenario = firing(3, GROUPS, 5 * MINUTE);
    let to = |node| Post { node: Some(node), ..scenario.posts[0].clone() };

    scenario.posts = (0..3).map(to).collect();
    scenario.faults =
        vec![Fault { during: seconds(10, 120), kind: FaultKind::CutLink { ends: [0, 1] } }];
    scenario
}

#[test]
fn a_cut_link_doubles_nothing() {
    assert_eq!(story(&delivered(cut_link())), [(22, true); GROUPS]);
}

#[test]
fn the_ends_of_a_cut_link_send_if_the_third_node_cannot() {
    let refused = towards(2..3, Behaviour::RefuseConnections, &seconds(0, 120));

    for faults in [refused, vec![down(2, seconds(21, 120), 0)]] {
        let mut scenario = cut_link();
        scenario.faults.extend(faults);

        let requests = run(&scenario).requests;
        let is_sent =
            |alert| requests.iter().any(|one| one.firing == [alert] && one.at < 23 * SECOND);
        assert!((0..GROUPS).all(is_sent), "{requests:?}");
    }
}

#[test]
fn a_new_group_is_attempted_although_overdue_requests_hold_all_slots() {
    let mut scenario = firing(1, 65, 5 * MINUTE);
    scenario.posts =
        vec![post(20, 0..64, seconds(20, 3_600)), post(30, 64..65, seconds(30, 3_600))];
    scenario.faults = towards(0..1, Behaviour::Stuck, &seconds(0, 25));

    let requests = run(&scenario).requests;
    let page = requests.iter().find(|request| request.firing == [64]).expect("an attempt");
    assert!(page.is_accepted() && seconds(52, 54).contains(&page.at), "{}", page.at);
}

#[test]
fn a_stuck_request_starts_no_fallback_for_a_later_alert_that_a_peer_delivers() {
    let mut scenario = firing(3, 2, 40 * SECOND);
    scenario.config.routes[0].groups_by_name = true;
    scenario.config.add_fallback(35 * SECOND);
    scenario.posts = vec![post(20, 0..1, seconds(20, 3_600)), post(58, 1..2, seconds(58, 3_600))];
    scenario.faults = towards(0..3, Behaviour::Stuck, &seconds(22, 23));
    scenario.faults.extend(towards(0..3, Behaviour::Slow(2 * SECOND), &seconds(23, 120)));

    let requests = delivered(scenario);
    assert!(story(&requests).contains(&(62, true)), "{:?}", story(&requests));
    assert!(requests.iter().all(|request| !request.key.is_fallback));
}

/// The accepted requests in the order of their arrival, if both ends of a cut link have to send.
/// The third node gets all posts, but cannot deliver.
fn accepted_across_cut_link(mut scenario: Scenario) -> Vec<Request> {
    scenario.posts.iter_mut().for_each(|post| post.node = Some(2));
    scenario.faults.extend(towards(2..3, Behaviour::Unavailable, &seconds(0, 120)));
    scenario.faults.extend(cut_link().faults);

    let mut accepted = run(&scenario).requests;
    accepted.retain(Request::is_accepted);
    accepted.sort_by_key(|request| request.closed_at);
    accepted
}

/// Both ends of a cut link send, and a new alert makes each message differ from the previous one.
#[test]
fn a_correction_that_is_not_overdue_causes_no_further_correction() {
    let mut scenario = plain(3, 60, &[], false);
    scenario.config.routes[0].groups_by_name = true;
    scenario.config.routes[0].group_interval = 5 * MINUTE;
    scenario.posts = Vec::from_iter(
        (20..80)
            .zip(0..)
            .map(|(second, alert)| post(second, alert..alert + 1, seconds(second, 3_600))),
    );
    scenario.faults.push(receiver(Behaviour::Slow(4 * SECOND), seconds(0, 120)));

    let accepted = accepted_across_cut_link(scenario);
    assert!((3..=4).contains(&accepted.len()), "a message and a correction each: {accepted:?}");
}

/// Node 0's first message arrives late. Its correction arrives after node 1's resolution.
fn late_correction() -> Scenario {
    let mut scenario = plain(3, 3, &[], false);
    scenario.config.routes[0].groups_by_name = true;
    scenario.config.routes[0].group_interval = 10 * SECOND;
    scenario.posts = vec![
        post(20, 0..1, seconds(20, 3_600)),
        post(23, 1..2, seconds(23, 3_600)),
        post(38, 0..2, seconds(20, 38)),
    ];
    scenario.faults.extend(towards(0..1, Behaviour::Late(14 * SECOND), &seconds(0, 120)));
    scenario
}

/// Whether the incident is open after each of these requests.
fn incident_states(accepted: &[Request]) -> Vec<bool> {
    accepted.iter().map(|request| !request.firing.is_empty()).collect()
}

#[test]
fn a_late_correction_does_not_leave_the_incident_open() {
    let accepted = accepted_across_cut_link(late_correction());

    let is_open = incident_states(&accepted);
    assert!(is_open.windows(2).any(|pair| pair == [false, true]), "none is late: {accepted:?}");
    assert_eq!(is_open.last(), Some(&false), "{accepted:?}");
}

/// Node 0 closes the incident that it has reopened. Meanwhile, node 1 notifies a new alert.
#[test]
fn a_late_correction_does_not_leave_a_new_incident_closed() {
    let mut scenario = late_correction();
    scenario.posts.push(post(53, 2..3, seconds(53, 3_600)));

    let mut accepted = accepted_across_cut_link(scenario);
    accepted.retain(|request| request.closed_at > Some(53 * SECOND));

    let is_open = incident_states(&accepted);
    assert!(is_open.windows(2).any(|pair| pair == [true, false]), "none is late: {accepted:?}");
    assert_eq!(is_open.last(), Some(&true), "{accepted:?}");
}
