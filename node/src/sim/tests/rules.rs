//! Scripted scenarios for the delivery rules that few random seeds reach.

use super::scripts::{delivered, down, firing, post, receiver};
use super::{plain, seconds};
use crate::sim::config::{Edit, Reload, Route};
use crate::sim::scenario::{
    Alert, Behaviour, Fault, FaultKind, MINUTE, Ms, Post, SECOND, Scenario, Silence, Target,
};

/// Adds an alert of another name and team that fires from that second on.
fn add_page(scenario: &mut Scenario, second: Ms) {
    let page = scenario.alerts.len();
    scenario.alerts.push(Alert { name: "Page", team: "web" });
    scenario.posts.push(post(second, page..page + 1, seconds(second, 3_600)));
}

#[test]
fn peers_deliver_what_one_node_cannot_although_its_other_integration_succeeds() {
    for behaviour in [Behaviour::RefuseConnections, Behaviour::DropPackets] {
        let mut scenario = firing(3, 12, 5 * MINUTE);
        scenario.config.endpoints.extend_from_within(..);
        scenario.skews[0] = 300;
        let kind = FaultKind::Receiver { endpoint: 0, only_node: Some(0), behaviour };
        scenario.faults.push(Fault { during: seconds(0, 120), kind });

        assert_eq!(delivered(scenario).len(), 2 * 12);
    }
}

#[test]
fn a_node_whose_request_has_hung_lets_its_peers_go_first() {
    let mut scenario = firing(3, 24, MINUTE);
    scenario.length = 3 * MINUTE;
    for node in [0, 1] {
        let behaviour = Behaviour::Hang;
        let kind = FaultKind::Receiver { endpoint: 0, only_node: Some(node), behaviour };
        scenario.faults.push(Fault { during: seconds(0, 180), kind });
    }

    assert_eq!(delivered(scenario).iter().filter(|request| request.node == 2).count(), 24);
}

#[test]
fn pending_retries_resume_at_once_after_a_restart() {
    let mut scenario = firing(1, 1, 5 * MINUTE);
    scenario.faults =
        vec![receiver(Behaviour::Unavailable, seconds(0, 35)), down(0, seconds(30, 40), 0)];

    assert!(seconds(40, 41).contains(&delivered(scenario)[0].at));
}

#[test]
fn an_incident_is_closed_although_its_sender_dies_during_the_request() {
    for nodes in [1, 3] {
        let mut scenario = firing(nodes, 12, 10 * SECOND);
        scenario.posts.push(post(23, 0..12, seconds(20, 23)));
        scenario.faults =
            vec![receiver(Behaviour::Hang, seconds(0, 23)), down(0, seconds(24, 30), 0)];
        // No catch-up is sent for a muted alert, so only the recorded attempt leads to a
        // resolution.
        let during = seconds(23, 120);
        scenario.silences.push(Silence { target: Target::Name("Down"), during, change: None });

        // The hanging requests of the other nodes time out at second 82, and are then corrected.
        scenario.length = 80 * SECOND;
        assert_eq!(delivered(scenario).iter().flat_map(|one| &one.resolved).count(), 12);
    }
}

#[test]
fn what_each_side_of_a_partition_has_notified_is_resolved() {
    let mut scenario = firing(2, 2, 20 * SECOND);
    scenario.config.routes[0].groups_by_name = true;
    let on_own_node =
        |side| Post { node: Some(side), ..post(20, side..side + 1, seconds(20, 3_600)) };
    scenario.posts = vec![on_own_node(0), on_own_node(1), post(36, 0..2, seconds(20, 36))];
    let kind = FaultKind::Partition { side: vec![0], is_one_way: false };
    scenario.faults.push(Fault { during: seconds(10, 30), kind });

    assert_eq!(delivered(scenario).last().unwrap().resolved, [0, 1]);
}

#[test]
fn a_new_episode_is_notified_again_after_a_late_resolution_from_across_a_partition() {
    let mut scenario = firing(2, 1, 10 * SECOND);
    let fires_again = Post { node: Some(0), ..post(55, 0..1, seconds(55, 3_600)) };
    scenario.posts.extend([post(26, 0..1, seconds(20, 26)), fires_again]);
    for (node, until) in [(0, 45), (1, 70)] {
        let behaviour = Behaviour::RefuseConnections;
        let kind = FaultKind::Receiver { endpoint: 0, only_node: Some(node), behaviour };
        scenario.faults.push(Fault { during: seconds(25, until), kind });
    }
    let kind = FaultKind::Partition { side: vec![0], is_one_way: false };
    scenario.faults.push(Fault { during: seconds(35, 85), kind });

    let fires = Vec::from_iter(delivered(scenario).iter().map(|one| !one.firing.is_empty()));
    assert_eq!(fires, [true, false, true, false, true]);
}

#[test]
fn a_rolling_reload_during_requests_repeats_nothing() {
    for (is_reordered, is_renamed) in [(true, false), (false, true), (true, true)] {
        let mut scenario = firing(3, 6, 10 * SECOND);
        scenario.config.endpoints.extend_from_within(..);
        scenario.faults.push(receiver(Behaviour::Slow(28 * SECOND), seconds(0, 30)));
        scenario.reloads.push(Reload {
            at: 23 * SECOND,
            gap: 14 * SECOND,
            is_reordered,
            is_renamed,
            edit: None,
        });

        assert_eq!(delivered(scenario).len(), 2 * 6);
    }
}

#[test]
fn an_alert_that_expired_in_a_silence_does_not_fire_after_a_restart() {
    let mut scenario = plain(2, 6, &[seconds(20, 30)], true);
    let during = seconds(10, 50);
    scenario.silences.push(Silence { target: Target::Name("Down"), during, change: None });
    scenario.faults = vec![down(0, seconds(55, 120), 0), down(1, seconds(60, 61), 0)];

    assert_eq!(delivered(scenario), []);
}

#[test]
fn a_notified_expiry_outlasts_its_entry_in_the_notification_log() {
    let mut scenario = firing(1, 2, 10 * SECOND);
    scenario.length = 5 * MINUTE;
    scenario.config.routes[0].groups_by_name = true;
    scenario.config.routes[0].repeat_interval = 10 * SECOND;
    scenario.posts = vec![post(20, 0..1, seconds(20, 40)), post(20, 1..2, seconds(20, 3_600))];
    let during = seconds(25, 68);
    scenario.silences.push(Silence { target: Target::Acknowledge(0), during, change: None });
    scenario.faults =
        [seconds(35, 45), seconds(65, 70), seconds(90, 240)].map(|span| down(0, span, 0)).into();

    assert_eq!(delivered(scenario).last().unwrap().firing, [1]);
}

#[test]
fn a_node_that_starts_with_a_wrong_clock_resolves_nothing() {
    for clock_error in [-10 * MINUTE, 10 * MINUTE, 180 * MINUTE] {
        let mut scenario = plain(3, 12, &[seconds(20, 120)], true);
        scenario.faults.push(down(0, seconds(30, 40), clock_error));

        assert_eq!(delivered(scenario).len(), 12);
    }
}

#[test]
fn a_page_does_not_queue_behind_the_storm_of_another_route() {
    let mut scenario = firing(1, 400, 5 * MINUTE);
    let route = Route { team: Some("web"), ..scenario.config.routes[0].clone() };
    scenario.config.routes.insert(0, route);
    add_page(&mut scenario, 21);
    scenario.faults.push(receiver(Behaviour::Slow(5 * SECOND), seconds(0, 120)));

    assert_eq!(delivered(scenario).len(), 401);
}

#[test]
fn delivery_resumes_soon_behind_groups_that_have_been_silenced() {
    for behaviour in [Behaviour::RefuseConnections, Behaviour::Unavailable] {
        let mut scenario = firing(1, 20, 5 * MINUTE);
        add_page(&mut scenario, 25);
        scenario.faults.push(receiver(behaviour, seconds(0, 100)));
        let during = seconds(99, 120);
        scenario.silences.push(Silence { target: Target::Name("Down"), during, change: None });

        assert_eq!(delivered(scenario).len(), 1);
    }
}

#[test]
fn a_long_group_wait_does_not_start_again_after_a_mute() {
    let mut scenario = firing(1, 2, 10 * SECOND);
    scenario.config.routes[0].groups_by_name = true;
    scenario.config.routes[0].group_wait = 40 * SECOND;
    scenario.posts = vec![post(1, 0..1, seconds(0, 3_600)), post(46, 1..2, seconds(46, 3_600))];
    let during = seconds(45, 63);
    scenario.silences.push(Silence { target: Target::Name("Down"), during, change: None });

    let times = Vec::from_iter(delivered(scenario).iter().map(|one| one.at / SECOND));
    assert_eq!(times, [41, 71]);
}

#[test]
fn the_end_of_a_mute_never_postpones_a_regular_flush() {
    let mut scenario = firing(1, 1, 30 * SECOND);
    scenario.config.routes[0].group_wait = 30 * SECOND;
    let during = seconds(10, 75);
    scenario.silences.push(Silence { target: Target::Name("Down"), during, change: None });

    assert_eq!(delivered(scenario)[0].at / SECOND, 80);
}

#[test]
fn an_alert_that_was_due_in_a_downtime_soon_after_the_first_start_is_sent_at_the_next_start() {
    for nodes in [1, 3] {
        let mut scenario = plain(nodes, 1, &[], false);
        scenario.posts = vec![post(20, 0..1, seconds(20, 30))];
        scenario.faults = scenario.nodes().map(|node| down(node, seconds(21, 40), 0)).collect();

        let first = delivered(scenario).first().map(|request| request.at);
        assert!(first.is_some_and(|at| seconds(40, 56).contains(&at)), "{nodes}: {first:?}");
    }
}

/// Alert 1 is silenced when alert 0 resolves, and expires while a node is missing.
#[test]
fn an_integration_without_resolutions_does_not_end_a_held_alert_for_the_others() {
    let mut scenario = plain(2, 2, &[], false);
    scenario.config.routes[0].groups_by_name = true;
    scenario.config.endpoints.extend_from_within(..);
    scenario.config.endpoints[0].send_resolved = false;

    scenario.posts = vec![post(20, 0..2, seconds(20, 70)), post(40, 0..1, seconds(20, 40))];
    scenario.silences.push(Silence {
        target: Target::Alert(1),
        during: seconds(30, 3_600),
        change: None,
    });
    scenario.faults.push(down(1, seconds(50, 3_600), 0));

    assert!(delivered(scenario).iter().all(|request| !request.resolved.contains(&1)));
}

#[test]
fn retries_go_on_when_a_twin_route_takes_over() {
    for nodes in [1, 3] {
        // The flushes are at seconds 22, 57 and 92.
        let mut scenario = firing(nodes, 1, 35 * SECOND);
        let route = &mut scenario.config.routes[0];
        route.groups_by_name = true;
        route.muted = Some(MINUTE..2 * MINUTE);
        route.has_twin = true;

        scenario.alerts.extend_from_within(..);
        scenario
            .posts
            .extend([post(40, 0..1, seconds(20, 40)), post(40, 1..2, seconds(40, 3_600))]);
        scenario.faults.push(receiver(Behaviour::Unavailable, seconds(50, 62)));

        let requests = delivered(scenario);
        let [_, retry] = &requests[..] else { panic!("{requests:?}") };
        assert!(seconds(62, 72).contains(&retry.at));
        assert_eq!((&retry.firing[..], &retry.resolved[..]), (&[1][..], &[0][..]));
    }
}

#[test]
fn a_held_alert_is_notified_again_only_if_it_has_started_anew() {
    let missing_peer = (3, vec![down(2, seconds(25, 3_600), 0)]);
    let downtime = (1, vec![down(0, seconds(25, 55), 0)]);

    for (nodes, faults) in [missing_peer, downtime] {
        for (starts_at, expected) in [(20, &[true][..]), (50, &[true, false, true])] {
            let mut scenario = plain(nodes, 1, &[], false);
            scenario.posts =
                vec![post(20, 0..1, seconds(20, 30)), post(60, 0..1, seconds(starts_at, 3_600))];
            scenario.faults.clone_from(&faults);

            let requests = delivered(scenario);
            let fires = Vec::from_iter(requests.iter().map(|one| !one.firing.is_empty()));
            assert_eq!(fires, expected, "{faults:?}");
        }
    }
}

#[test]
fn a_node_that_reloads_late_does_not_repeat_an_alert_that_is_routed_back() {
    let mut scenario = firing(3, 2, 2 * SECOND);
    scenario.config.routes[0].groups_by_name = true;
    scenario.posts = vec![post(20, 0..1, seconds(20, 3_600)), post(35, 1..2, seconds(35, 3_600))];
    scenario.reloads = vec![
        Reload { at: 30 * SECOND, edit: Some(Edit::Discard { alert: 0 }), ..Reload::default() },
        Reload { at: 50 * SECOND, gap: 20 * SECOND, ..Reload::default() },
    ];
    scenario.faults.push(receiver(Behaviour::Slow(3 * SECOND), seconds(45, 120)));

    let firing = Vec::from_iter(delivered(scenario).into_iter().map(|request| request.firing));
    assert_eq!(firing, [vec![0], vec![1], vec![0, 1]]);
}

/// Node 0 has the new routes before the others notify the alerts under the old ones.
#[test]
fn every_node_keeps_the_former_groups_of_alerts_that_fired_during_a_rolling_reload() {
    let mut scenario = firing(3, 12, 10 * SECOND);
    let edit = Some(Edit::Matchers { route: 0 });
    scenario.reloads.push(Reload { at: 19 * SECOND, gap: 5 * SECOND, edit, ..Reload::default() });
    scenario.posts.push(post(60, 0..12, seconds(20, 60)));

    let requests = delivered(scenario);
    let former = requests.iter().filter(|one| !one.key.is_edited && one.firing.is_empty());
    assert_eq!(former.filter(|one| seconds(60, 71).contains(&one.at)).count(), 12);
}
