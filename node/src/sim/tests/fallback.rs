//! Scripted scenarios for what starts a fallback in a cluster, and when.

use super::scripts::{delivered, down, firing, post, receiver};
use super::{plain, seconds};
use crate::sim::config::Reload;
use crate::sim::run::run;
use crate::sim::scenario::{
    Behaviour, Fault, FaultKind, MINUTE, Post, SECOND, Scenario, Silence, Target,
};

/// One alert is due at second 22, and its receiver fails throughout.
fn failing(nodes: usize, behaviour: Behaviour) -> Scenario {
    let mut scenario = firing(nodes, 1, 5 * MINUTE);
    scenario.faults.push(receiver(behaviour, seconds(0, 120)));
    scenario
}

/// Adds a fallback that takes over after 30 s, and compares its messages.
#[track_caller]
fn check(mut scenario: Scenario, expected: &[&str]) {
    let fallback = scenario.config.endpoints.len();
    scenario.config.add_fallback(30 * SECOND);

    let requests = delivered(scenario).into_iter().filter(|request| request.endpoint == fallback);
    let lines = requests.map(|request| {
        let status = if request.firing.is_empty() { "resolved" } else { "firing" };
        format!("{} {status}", request.at / SECOND)
    });
    assert_eq!(Vec::from_iter(lines), expected);
}

#[test]
fn a_refusal_falls_back_at_once_and_other_failures_after_the_configured_time() {
    for nodes in [1, 3] {
        check(failing(nodes, Behaviour::Reject), &["22 firing"]);
        for behaviour in [
            Behaviour::Unavailable,
            Behaviour::RefuseConnections,
            Behaviour::DropPackets,
            Behaviour::Hang,
            Behaviour::RateLimit(5 * MINUTE),
        ] {
            check(failing(nodes, behaviour), &["52 firing"]);
        }
    }
}

/// The group is due at seconds 22, 112 and 202. An alert joins every 15 s from second 25 on.
#[test]
fn a_growing_group_falls_back_at_the_pace_of_its_flushes() {
    for nodes in [1, 3] {
        for behaviour in [Behaviour::Unavailable, Behaviour::RefuseConnections] {
            let mut scenario = one_group(nodes, 12);
            scenario.faults.push(receiver(behaviour, seconds(0, 240)));
            for (alert, second) in (1..12).zip((25..).step_by(15)) {
                scenario.posts.push(post(second, alert..alert + 1, seconds(second, 3_600)));
            }

            check(scenario, &["52 firing", "112 firing", "202 firing"]);
        }
    }
}

/// Every retry of the resolution that is due at second 112 lists alert 0, which the receiver knows,
/// and alert 2, which is due at second 202.
#[test]
fn a_failing_resolution_falls_back_only_when_a_new_alert_is_due() {
    let mut scenario = one_group(1, 3);
    scenario.faults.push(receiver(Behaviour::RefuseConnections, seconds(100, 240)));
    scenario.posts.push(post(20, 1..2, seconds(20, 3_600)));
    scenario.posts.push(post(100, 1..2, seconds(20, 100)));
    scenario.posts.push(post(120, 2..3, seconds(120, 3_600)));

    check(scenario, &["202 firing"]);
}

const FAILURES: [Behaviour; 6] = [
    Behaviour::Reject,
    Behaviour::Unavailable,
    Behaviour::RefuseConnections,
    Behaviour::DropPackets,
    Behaviour::Stuck,
    Behaviour::RateLimit(20 * SECOND),
];

/// The fallback's messages after its first one, which is about alert 0 of [`one_group`]. Each line
/// has the second of the preceding flush, the firing alerts and the resolved alerts.
///
/// The checker is not asked, because it counts the wait for a hanging attempt as a delay.
fn follow_ups(nodes: usize, fault: Fault, posts: &[Post]) -> Vec<String> {
    let mut scenario = one_group(nodes, 2);
    scenario.length = 330 * SECOND;
    scenario.config.add_fallback(30 * SECOND);
    scenario.faults.push(fault);
    scenario.posts.extend_from_slice(posts);

    let requests = run(&scenario).requests.into_iter().filter(|request| request.endpoint == 1);
    let lines = requests.skip(1).map(|request| {
        let flush = 22 + (request.at / SECOND - 22) / 90 * 90;
        format!("{flush} {:?} {:?}", request.firing, request.resolved)
    });
    lines.collect()
}

fn replaced_at_second_130() -> [Post; 2] {
    [post(130, 0..1, seconds(20, 130)), post(130, 1..2, seconds(130, 3_600))]
}

#[test]
fn a_resolution_shares_its_message_with_the_alert_that_its_flush_hands_over() {
    for nodes in [1, 3] {
        for behaviour in FAILURES {
            let fault = receiver(behaviour, seconds(0, 330));
            let messages = follow_ups(nodes, fault, &replaced_at_second_130());

            assert_eq!(messages, ["202 [1] [0]"], "{nodes} nodes, {behaviour:?}");
        }
    }
}

/// The repeat of second 112 fails. The flush of second 202 ends that streak, and starts a new one.
#[test]
fn a_fallback_that_has_taken_a_repeat_gets_no_all_clear_before_the_next_alert() {
    let mut scenario = one_group(1, 2);
    scenario.config.routes[0].repeat_interval = 80 * SECOND;
    scenario.config.add_fallback(30 * SECOND);
    scenario.config.endpoints[0].send_resolved = false;
    scenario.faults.push(receiver(Behaviour::Unavailable, seconds(100, 240)));
    scenario.posts.extend([post(160, 0..1, seconds(20, 160)), post(160, 1..2, seconds(160, 900))]);

    let requests = run(&scenario).requests.into_iter().filter(|request| request.endpoint == 1);
    let messages = Vec::from_iter(requests.map(|one| (one.at / SECOND, one.firing, one.resolved)));
    assert_eq!(messages, [(142, vec![0], vec![]), (232, vec![1], vec![0])]);
}

#[test]
fn an_alert_that_the_recovered_receiver_takes_does_not_keep_the_fallback_open() {
    for behaviour in [Behaviour::Reject, Behaviour::Unavailable] {
        let fault = receiver(behaviour, seconds(0, 150));

        assert_eq!(
            follow_ups(3, fault, &replaced_at_second_130()),
            ["202 [] [0]"],
            "{behaviour:?}"
        );
    }
}

#[test]
fn a_flap_between_two_flushes_sends_the_fallback_nothing() {
    let posts = [
        post(120, 0..1, seconds(20, 120)),
        post(170, 0..1, seconds(170, 3_600)),
        post(250, 0..1, seconds(170, 250)),
    ];

    for behaviour in FAILURES {
        let fault = receiver(behaviour, seconds(0, 330));

        assert_eq!(follow_ups(1, fault, &posts), ["292 [] [0]"], "{behaviour:?}");
    }
}

/// The alerts share a group that is due at second 22 and then every 90 s. Only the first one fires.
fn one_group(nodes: usize, alerts: usize) -> Scenario {
    let mut scenario = firing(nodes, alerts, 90 * SECOND);
    scenario.config.routes[0].groups_by_name = true;
    scenario.length = 4 * MINUTE;
    scenario.posts = vec![post(20, 0..1, seconds(20, 3_600))];
    scenario
}

#[test]
fn nothing_falls_back_while_one_node_gets_through() {
    for behaviour in [Behaviour::Reject, Behaviour::RefuseConnections] {
        let mut scenario = firing(3, 12, 5 * MINUTE);
        for node in [0, 1] {
            let kind = FaultKind::Receiver { endpoint: 0, only_node: Some(node), behaviour };
            scenario.faults.push(Fault { during: seconds(0, 120), kind });
        }
        check(scenario, &[]);
    }
}

#[test]
fn queueing_starts_no_fallback() {
    let mut scenario = firing(1, 200, 5 * MINUTE);
    scenario.faults.push(receiver(Behaviour::Slow(20 * SECOND), seconds(0, 120)));
    check(scenario, &[]);
}

#[test]
fn messages_that_queue_behind_hanging_requests_fall_back() {
    let mut scenario = firing(1, 100, 5 * MINUTE);
    scenario.faults.push(receiver(Behaviour::Hang, seconds(0, 120)));

    check_storm(scenario, 100, 52);
}

/// Requires that the fallback gets one firing message for each of `groups` within two seconds.
#[track_caller]
fn check_storm(mut scenario: Scenario, groups: usize, second: i64) {
    scenario.config.add_fallback(30 * SECOND);

    let requests = delivered(scenario).into_iter().filter(|request| request.endpoint == 1);
    let on_time = requests.filter(|request| seconds(second, second + 2).contains(&request.at));
    assert_eq!(on_time.count(), groups);
}

/// The groups resolve at second 102, and are due again at second 112, long before the next tick.
#[test]
fn first_notifications_that_queue_soon_after_a_resolution_fall_back_on_time() {
    let mut scenario = firing(1, 100, 80 * SECOND);
    scenario.length = 4 * MINUTE;

    scenario.posts.push(post(30, 0..100, seconds(20, 30)));
    scenario.posts.push(post(110, 0..100, seconds(110, 900)));
    scenario.faults.push(receiver(Behaviour::Hang, seconds(105, 200)));

    check_storm(scenario, 100, 142);
}

/// The queued messages get their slots at second 42, when the first requests time out.
#[test]
fn the_wait_in_the_queue_counts_if_requests_time_out_before_the_fallback() {
    let mut scenario = firing(1, 200, 5 * MINUTE);
    scenario.config.endpoints[0].timeout = Some(20 * SECOND);
    scenario.faults.push(receiver(Behaviour::Hang, seconds(0, 120)));

    check_storm(scenario, 200, 52);
}

/// All 64 requests are overdue when the last group becomes due, at second 60.
#[test]
fn a_restart_does_not_delay_the_fallback_of_a_request_in_an_extra_slot() {
    let mut scenario = plain(1, 65, &[], false);
    scenario.config.routes[0].group_interval = 5 * MINUTE;

    scenario.posts.extend([post(20, 0..64, seconds(20, 900)), post(58, 64..65, seconds(58, 900))]);
    scenario
        .faults
        .extend([receiver(Behaviour::Hang, seconds(0, 120)), down(0, seconds(75, 76), 0)]);

    check_storm(scenario, 1, 90);
}

/// In a debug build, the engine asserts that request slots have forgotten the deliveries that have ended.
#[test]
fn messages_that_are_silenced_in_the_queue_start_no_fallback() {
    let mut scenario = firing(1, 100, 10 * SECOND);
    scenario.faults.push(receiver(Behaviour::Hang, seconds(0, 120)));

    let during = seconds(25, 900);
    let silence =
        |alert| Silence { target: Target::Alert(alert), during: during.clone(), change: None };
    scenario.silences.extend((0..100).map(silence));

    check(scenario, &[]);
}

#[test]
fn a_failed_resolution_starts_no_fallback() {
    let mut scenario = firing(1, 2, 10 * SECOND);
    scenario.config.routes[0].groups_by_name = true;
    scenario.posts.extend([post(30, 0..1, seconds(20, 30)), post(70, 1..2, seconds(20, 70))]);
    scenario.faults.push(receiver(Behaviour::Reject, seconds(25, 120)));
    check(scenario, &[]);
}

/// The repeat of second 82 hangs beyond the group's last flush, at second 102.
#[test]
fn a_request_that_fails_after_its_alert_has_resolved_does_not_count_for_the_next_episode() {
    for nodes in [1, 3] {
        let mut scenario = firing(nodes, 1, 10 * SECOND);
        scenario.length = 6 * MINUTE;
        scenario.config.routes[0].repeat_interval = 55 * SECOND;
        scenario.config.endpoints[0].send_resolved = false;
        scenario.posts.push(post(95, 0..1, seconds(20, 95)));
        scenario.posts.push(post(300, 0..1, seconds(300, 900)));
        scenario.faults.push(receiver(Behaviour::Hang, seconds(80, 150)));
        check(scenario, &[]);
    }
}

/// Alert 0 resolves while its repeat hangs, from second 82 to second 202. The alert `next` of the
/// same group is due at second 142.
fn behind_a_hanging_repeat(nodes: usize, next: usize) -> Scenario {
    let mut scenario = plain(nodes, 2, &[], false);
    scenario.length = 5 * MINUTE;
    scenario.config.routes[0].groups_by_name = true;
    scenario.config.routes[0].group_interval = 10 * SECOND;
    scenario.config.routes[0].repeat_interval = 55 * SECOND;
    scenario.config.endpoints[0].send_resolved = false;
    scenario.config.endpoints[0].timeout = Some(2 * MINUTE);
    scenario.config.add_fallback(30 * SECOND);

    scenario.posts.push(post(20, 0..1, seconds(20, 900)));
    scenario.posts.push(post(100, 0..1, seconds(20, 100)));
    scenario.posts.push(post(140, next..next + 1, seconds(140, 900)));
    scenario.faults.push(receiver(Behaviour::Hang, seconds(80, 280)));
    scenario
}

/// The second of the fallback's first message.
fn first_fallback(scenario: Scenario) -> Option<i64> {
    let first = delivered(scenario).into_iter().find(|request| request.endpoint == 1);
    first.map(|request| request.at / SECOND)
}

#[test]
fn an_alert_that_waits_behind_the_request_of_a_resolved_alert_falls_back_on_time() {
    for (next, send_resolved) in [(0, false), (0, true), (1, false)] {
        let mut scenario = behind_a_hanging_repeat(1, next);
        scenario.config.endpoints[0].send_resolved = send_resolved;

        assert_eq!(first_fallback(scenario), Some(172), "{next}, {send_resolved}");
    }
}

/// The other node has sent the overdue repeat too, so the last attempt may be the dead node's.
#[test]
fn an_alert_behind_a_hanging_request_falls_back_on_time_after_the_death_of_a_peer() {
    for node in [0, 1] {
        let mut scenario = behind_a_hanging_repeat(2, 1);
        scenario.faults.push(down(node, seconds(125, 290), 0));

        assert_eq!(first_fallback(scenario), Some(172), "node {node}");
    }
}

#[test]
fn a_reload_does_not_restart_the_wait_behind_a_hanging_request() {
    let mut scenario = behind_a_hanging_repeat(1, 1);
    scenario.config.fallback_after = Some(100 * SECOND);
    scenario.reloads.push(Reload { at: 175 * SECOND, ..Reload::default() });

    assert_eq!(first_fallback(scenario), Some(242));
}

/// The old request times out at second 162, and the next request succeeds.
#[test]
fn the_timeout_of_a_resolved_alert_does_not_count_for_the_alert_behind_it() {
    for next in [0, 1] {
        let mut scenario = behind_a_hanging_repeat(1, next);
        scenario.config.endpoints[0].timeout = Some(80 * SECOND);
        scenario.faults = vec![
            receiver(Behaviour::Hang, seconds(80, 160)),
            receiver(Behaviour::Slow(2 * SECOND), seconds(160, 280)),
        ];

        assert_eq!(first_fallback(scenario), None, "alert {next}");
    }
}

/// The old request succeeds at second 167, and the next request at second 177.
#[test]
fn a_response_ends_the_wait_of_the_alert_behind_the_request() {
    for next in [0, 1] {
        let mut scenario = behind_a_hanging_repeat(1, next);
        scenario.faults = vec![
            receiver(Behaviour::Slow(85 * SECOND), seconds(80, 160)),
            receiver(Behaviour::Slow(10 * SECOND), seconds(160, 280)),
        ];

        assert_eq!(first_fallback(scenario), None, "alert {next}");
    }
}

/// A resolution hangs from second 42 on. The new alert is due at second 82.
fn behind_a_hanging_resolution() -> Scenario {
    let mut scenario = plain(1, 3, &[], false);
    scenario.length = 4 * MINUTE;
    scenario.config.routes[0].groups_by_name = true;
    scenario.config.routes[0].group_interval = 20 * SECOND;
    scenario.config.endpoints[0].timeout = Some(2 * MINUTE);
    scenario.config.add_fallback(30 * SECOND);

    scenario.posts.push(post(20, 0..2, seconds(20, 900)));
    scenario.posts.push(post(30, 0..1, seconds(20, 30)));
    scenario.posts.push(post(65, 2..3, seconds(65, 900)));
    scenario.faults.push(receiver(Behaviour::Hang, seconds(40, 150)));
    scenario
}

#[test]
fn the_wait_behind_a_hanging_resolution_counts_from_the_flush_of_the_new_alert() {
    assert_eq!(first_fallback(behind_a_hanging_resolution()), Some(112));
}

#[test]
fn the_wait_behind_a_hanging_resolution_lasts_at_least_ten_seconds() {
    let mut scenario = behind_a_hanging_resolution();
    scenario.config.fallback_after = Some(SECOND);

    assert_eq!(first_fallback(scenario), Some(92));
}

#[test]
fn a_reload_does_not_restart_the_wait_behind_a_hanging_resolution() {
    let mut scenario = behind_a_hanging_resolution();
    scenario.config.fallback_after = Some(MINUTE);
    scenario.reloads.push(Reload { at: 95 * SECOND, ..Reload::default() });

    assert_eq!(first_fallback(scenario), Some(142));
}

/// The old request times out at second 162, before a stall is recorded.
#[test]
fn the_wait_behind_a_request_counts_if_the_next_request_hangs_too() {
    for next in [0, 1] {
        let mut scenario = behind_a_hanging_repeat(1, next);
        scenario.config.endpoints[0].timeout = Some(80 * SECOND);
        scenario.config.fallback_after = Some(90 * SECOND);

        assert_eq!(first_fallback(scenario), Some(232), "alert {next}");
    }
}

#[test]
fn the_timeout_of_a_silenced_alert_does_not_count_for_the_alert_behind_it() {
    let mut scenario = behind_a_hanging_repeat(1, 1);
    scenario.config.endpoints[0].timeout = Some(80 * SECOND);
    scenario.posts.retain(|post| post.at != 100 * SECOND);

    let during = seconds(100, 900);
    scenario.silences.push(Silence { target: Target::Alert(0), during, change: None });

    assert_eq!(first_fallback(scenario), Some(172));
}

/// A resolution runs from second 82 to second 117. The peer's request hangs from second 97.
#[test]
fn a_late_response_does_not_hide_the_hanging_request_of_a_peer() {
    let mut scenario = firing(2, 1, MINUTE);
    scenario.length = 5 * MINUTE;
    scenario.config.endpoints[0].timeout = Some(2 * MINUTE);
    scenario.config.add_fallback(30 * SECOND);

    scenario.posts.extend([post(70, 0..1, seconds(20, 70)), post(92, 0..1, seconds(92, 900))]);
    scenario.faults.push(receiver(Behaviour::Slow(35 * SECOND), seconds(80, 85)));
    scenario.faults.push(receiver(Behaviour::Hang, seconds(85, 200)));

    assert_eq!(first_fallback(scenario), Some(127));
}

/// A resolution runs from second 82 to second 132, and the peer's copy hangs. The alert is due
/// again at second 110, and its request runs until second 147.
#[test]
fn a_late_response_ends_the_wait_beside_the_hanging_copy_of_a_peer() {
    let mut scenario = firing(2, 1, MINUTE);
    scenario.length = 5 * MINUTE;
    scenario.config.endpoints[0].timeout = Some(2 * MINUTE);

    scenario.posts.extend([post(70, 0..1, seconds(20, 70)), post(108, 0..1, seconds(108, 900))]);
    scenario.faults.extend([
        receiver(Behaviour::Slow(50 * SECOND), seconds(80, 85)),
        receiver(Behaviour::Hang, seconds(85, 130)),
        receiver(Behaviour::Slow(14 * SECOND), seconds(130, 280)),
    ]);

    check(scenario, &[]);
}

/// Alert 0 fails until a request takes 50 s, and the peer's copy of that request fails too. Alert 1
/// is due at second 142, and the peer's request with both alerts hangs.
#[test]
fn a_late_success_does_not_hide_the_hanging_request_of_a_peer_with_a_further_alert() {
    let mut scenario = plain(2, 2, &[], false);
    scenario.length = 5 * MINUTE;
    scenario.config.routes[0].groups_by_name = true;
    scenario.config.routes[0].group_interval = 2 * MINUTE;
    scenario.config.endpoints[0].timeout = Some(2 * MINUTE);
    scenario.config.add_fallback(MINUTE);

    scenario.posts.push(post(20, 0..1, seconds(20, 900)));
    scenario.posts.push(post(141, 1..2, seconds(141, 900)));
    scenario.faults.extend([
        receiver(Behaviour::Unavailable, seconds(0, 100)),
        receiver(Behaviour::Slow(50 * SECOND), seconds(100, 112)),
        receiver(Behaviour::Unavailable, seconds(112, 141)),
        receiver(Behaviour::Hang, seconds(141, 280)),
    ]);

    let mut requests = delivered(scenario).into_iter();
    let first = requests.find(|request| request.endpoint == 1 && request.firing.contains(&1));
    assert_eq!(first.map(|request| request.at / SECOND), Some(202));
}

#[test]
fn repeats_that_a_peer_delivers_beside_a_hanging_request_start_no_fallback() {
    let mut scenario = firing(3, 1, 10 * SECOND);
    scenario.length = 5 * MINUTE;
    scenario.config.routes[0].repeat_interval = 55 * SECOND;
    scenario.config.endpoints[0].timeout = Some(3 * MINUTE);

    scenario.faults.push(receiver(Behaviour::Hang, seconds(80, 85)));
    scenario.faults.push(receiver(Behaviour::Slow(3 * SECOND), seconds(85, 280)));

    check(scenario, &[]);
}

#[test]
fn an_undelivered_alert_that_flaps_during_its_request_falls_back_on_time() {
    let mut scenario = failing(1, Behaviour::Hang);
    scenario.config.routes[0].group_interval = 10 * SECOND;
    scenario.config.endpoints[0].timeout = Some(MINUTE);
    scenario.posts.extend([post(25, 0..1, seconds(20, 25)), post(35, 0..1, seconds(35, 900))]);

    check(scenario, &["52 firing"]);
}

#[test]
fn restarts_and_reloads_neither_delay_nor_repeat_the_fallback() {
    for (nodes, node) in [(1, 0), (3, 0), (3, 1), (3, 2)] {
        let mut scenario = failing(nodes, Behaviour::Unavailable);
        scenario.faults.extend([down(node, seconds(30, 35), 0), down(node, seconds(60, 65), 0)]);
        for (second, is_renamed) in [(45, true), (90, false)] {
            scenario.reloads.push(Reload { at: second * SECOND, is_renamed, ..Reload::default() });
        }
        check(scenario, &["52 firing"]);
    }
}

#[test]
fn an_alert_that_resolves_before_the_fallback_takes_over_gets_one_catch_up() {
    let mut scenario = failing(3, Behaviour::Unavailable);
    scenario.config.routes[0].group_interval = 20 * SECOND;
    scenario.posts.push(post(30, 0..1, seconds(20, 30)));
    check(scenario, &["52 firing", "52 resolved"]);
}

#[test]
fn a_second_short_episode_reaches_the_fallback_too() {
    let mut scenario = firing(1, 1, 10 * SECOND);
    scenario.length = 4 * MINUTE;
    scenario.posts.extend([
        post(30, 0..1, seconds(20, 30)),
        post(120, 0..1, seconds(120, 3_600)),
        post(130, 0..1, seconds(120, 130)),
    ]);

    // Another integration fails the first time, so the second debt dates from second 32.
    scenario.config.endpoints.extend_from_within(..);
    let behaviour = Behaviour::Unavailable;
    let kind = FaultKind::Receiver { endpoint: 1, only_node: None, behaviour };
    scenario.faults.push(Fault { during: seconds(0, 60), kind });
    scenario.faults.push(receiver(behaviour, seconds(110, 200)));
    check(scenario, &["52 firing", "52 resolved", "152 firing", "152 resolved"]);
}

/// For two flushes, the alerts have expired on only one node. Each flush may reopen them once.
#[test]
fn clocks_that_differ_do_not_flood_the_fallback() {
    let mut scenario = plain(2, 6, &[seconds(20, 60)], true);
    scenario.skews = vec![2 * SECOND, -2 * SECOND];
    scenario.config.add_fallback(30 * SECOND);
    scenario.faults.push(receiver(Behaviour::Reject, seconds(0, 120)));

    let requests = delivered(scenario);
    for alert in 0..6 {
        let of_alert = requests.iter().filter(|request| request.alerts().eq([alert]));
        let fires = Vec::from_iter(of_alert.map(|request| request.resolved.is_empty()));
        assert!(fires.len() <= 6 && fires.ends_with(&[true, false]), "alert {alert}: {fires:?}");
    }
}
