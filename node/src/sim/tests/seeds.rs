//! Random scenarios against the checker.

use std::collections::{BTreeMap, BTreeSet};

use rustix::time::{ClockId, clock_gettime};
use tocsin_service::sim::seeds;
use xxhash_rust::xxh3::xxh3_64;

use super::{Replay, is_small};
use crate::sim::check::{Breach, Verdict, check, report, wrong_answers};
use crate::sim::generate::{base_scenario, lossless_scenario, scenario};
use crate::sim::run::run;
use crate::sim::scenario::{MINUTE, Scenario};

/// The share of seeds that may have each verdict. docs/dev/simulation.md has the measured shares.
const BUDGETS: [(Verdict, f64); 2] = [(Verdict::Timing, 0.005), (Verdict::Duplicate, 0.01)];

#[test]
fn random_scenarios_keep_the_promises_level_2() {
    check_all(seeds(32).map(scenario).collect());
}

#[test]
fn small_clusters_with_random_faults_keep_the_promises() {
    check_all(small_clusters().filter(Scenario::has_cluster_faults).take(6).collect());
}

/// The scenarios with several nodes that an unoptimised build runs in about a second.
fn small_clusters() -> impl Iterator<Item = Scenario> {
    (0..).map(scenario).filter(|one| one.nodes().len() > 1 && is_small(one))
}

#[test]
fn nodes_say_truly_who_was_notified() {
    let fits = |scenario: &Scenario| {
        !scenario.has_cluster_faults() && !scenario.faults.is_empty() && scenario.alerts.len() < 20
    };

    check_all((0..).map(scenario).filter(fits).take(4).collect());
}

/// In both seeds, a peer's debt reaches a node on which only the muted twin still has the alert.
#[test]
fn a_muted_twin_drops_nothing_that_its_sibling_has_let_go() {
    check_pinned([140_762, 141_258].map(base_scenario).into());
}

/// One request of a node hangs, while its only peer cannot connect for minutes.
#[test]
fn a_node_whose_request_has_hung_once_gets_another_turn() {
    check_pinned(vec![base_scenario(901_320)]);
}

/// The ends of a cut link hold an expiry, while the other nodes resolve the alert at the fallback.
#[test]
fn a_held_alert_is_not_handed_to_the_fallback_again() {
    check_pinned(vec![lossless_scenario(950_339)]);
}

/// A failing integration is removed before its fallback is due, or is restored with its streak.
#[test]
fn a_streak_rests_while_its_integration_is_removed() {
    check_pinned([41_639_387, 41_639_460].map(lossless_scenario).into());
}

/// A repeat times out after the last flush of its group, and the alert fires again later.
#[test]
fn a_streak_of_a_past_episode_starts_no_fallback() {
    check_pinned(vec![lossless_scenario(41_639_769)]);
}

/// One node's packets are dropped, while the receiver refuses each message with a resolved alert.
#[test]
fn live_alerts_follow_a_refusal_after_one_more_turn_of_a_failing_node() {
    check_pinned(vec![lossless_scenario(41_641_057)]);
}

/// One end of a cut link waits for its connection, while the other end resolves the alert.
#[test]
fn a_late_arrival_is_corrected_although_its_request_was_not_overdue() {
    check_pinned(vec![lossless_scenario(41_642_373)]);
}

/// A group holds only a refused catch-up when the receiver recovers and a new alert fires.
#[test]
fn a_refused_catch_up_waits_for_the_flush_of_a_new_alert() {
    check_pinned(vec![lossless_scenario(41_643_862)]);
}

/// A node restarts between the last refusal and the next flush.
#[test]
fn a_restarted_node_delays_a_refused_message_by_one_turn() {
    check_pinned(vec![lossless_scenario(41_642_952)]);
}

/// An alert fires again in a group that a debt has kept, and a reload renames the receiver.
#[test]
fn a_renamed_receiver_keeps_the_group_wait_of_a_new_alert() {
    check_pinned(vec![lossless_scenario(41_644_864)]);
}

/// An alert arrives in the millisecond of a flush, so only one node tries before the next flush.
#[test]
fn the_fallback_waits_for_the_nodes_whose_flush_has_missed_the_alert() {
    check_pinned(vec![lossless_scenario(41_644_929)]);
}

/// Long after the receiver's recovery, one of the fallback's alerts fires anew at a flush.
#[test]
fn a_fallback_gets_no_repeat_when_one_of_its_alerts_fires_anew() {
    check_pinned(vec![lossless_scenario(41_646_759)]);
}

/// The only node is down when the receiver recovers, and holds the alert after its start.
#[test]
fn a_failure_counts_until_the_first_attempt_after_a_downtime() {
    check_pinned(vec![lossless_scenario(41_646_052)]);
}

/// A joining node sends a due resolution, and then flushes for a new alert after `group_wait`.
#[test]
fn the_first_repeat_after_a_join_is_near_a_fault() {
    check_all(vec![lossless_scenario(41_646_320)]);
}

/// One node's packets are dropped, while its peers work off their queues after a rate limit.
#[test]
fn a_failing_node_gets_one_more_turn_after_a_rate_limit() {
    check_pinned(vec![lossless_scenario(41_649_314)]);
}

/// One end of a cut link resolves an alert that has fired anew at the other end 255 ms before.
#[test]
fn a_resolution_from_the_end_of_a_cut_link_is_corrected_at_the_next_flush() {
    check_pinned(vec![lossless_scenario(41_651_811)]);
}

/// A second Prometheus replica resolves an acknowledged alert with a later end.
#[test]
fn a_firing_period_counts_from_the_latest_end_of_its_alert() {
    check_pinned(vec![lossless_scenario(41_650_237)]);
}

/// During a rolling reload, a peer owes an alert that the new configuration discards.
#[test]
fn a_retry_lists_no_moved_alert_that_its_group_has_adopted_since_the_flush() {
    check_pinned(vec![lossless_scenario(52_000_276)]);
}

#[test]
fn small_clusters_with_distant_nodes_keep_the_promises() {
    check_all(small_clusters().take(2).map(Scenario::across_regions).collect());
}

#[test]
fn clusters_across_regions_keep_the_promises_level_2() {
    let clusters = seeds(12).map(scenario).filter(|scenario| scenario.nodes().len() > 1);
    check_all(clusters.map(Scenario::across_regions).collect());
}

/// A budget would allow a single seed the very delay for which the seed is pinned.
fn check_pinned(scenarios: Vec<Scenario>) {
    assert!(!check_all(scenarios).contains(&Verdict::Timing), "wrong timing");
}

/// Returns the verdicts that have stayed within their budgets.
#[expect(clippy::print_stdout, reason = "a long run reports as it goes")]
fn check_all(scenarios: Vec<Scenario>) -> BTreeSet<Verdict> {
    assert!(!scenarios.is_empty(), "no seed ran: none of the seeds gives a fitting scenario");

    let mut found = BTreeMap::<(Verdict, Breach), Vec<u64>>::new();
    let mut wrongly_answered = Vec::new();
    for scenario in &scenarios {
        let seed = scenario.seed;
        let replay = Replay(seed);
        let trace = run(scenario);
        println!("digest {seed} {:016x}", xxh3_64(format!("{trace:?}").as_bytes()));

        if let Some(answer) = wrong_answers(scenario, &trace).first() {
            println!("seed {seed}: wrong {answer}\nreplay: {}\n", replay.command());
            wrongly_answered.push(seed);
        }

        let mut violations = check(scenario, &trace);
        violations.sort_by_key(|violation| (violation.verdict, violation.breach));
        violations.dedup_by_key(|violation| (violation.verdict, violation.breach));
        for violation in violations {
            let report = report(scenario, &trace, &violation);
            println!("seed {seed}: {report}replay: {}\n", replay.command());
            found.entry((violation.verdict, violation.breach)).or_default().push(seed);
        }
    }

    let minutes = scenarios.iter().map(|scenario| scenario.length / MINUTE).sum::<i64>();
    let cpu = clock_gettime(ClockId::ThreadCPUTime).tv_sec;
    println!("simulated {minutes} minutes in {cpu} s of CPU time");
    for ((verdict, breach), seeds) in &found {
        println!("{verdict:?}, {breach:?}: {seeds:?}");
    }

    let failures = Vec::from_iter(found.iter().filter(|((verdict, _), _)| verdict.fails_run()));
    assert!(failures.is_empty(), "seeds by breach: {failures:?}");
    assert!(wrongly_answered.is_empty(), "seeds with wrong answers: {wrongly_answered:?}");
    for (verdict, share) in BUDGETS {
        let of_verdict = found.iter().filter(|((one, _), _)| *one == verdict);
        let count = BTreeSet::from_iter(of_verdict.flat_map(|(_, seeds)| seeds)).len();
        let allowed = allowance(share, scenarios.len());
        assert!(count as f64 <= allowed, "{verdict:?}: {count} seeds, where {allowed} are allowed");
    }
    found.into_keys().map(|(verdict, _)| verdict).collect()
}

/// The budget for a number of seeds, plus three standard deviations for the luck of the draw.
fn allowance(share: f64, seeds: usize) -> f64 {
    let expected = share * seeds as f64;
    (expected + 3.0 * expected.sqrt()).ceil()
}

/// In this seed, alerts have left several groups of one receiver.
#[test]
fn a_pinned_seed_replays_the_same_trace() {
    check_replay(41_650_670);
}

#[test]
fn a_seed_replays_the_same_trace_level_2() {
    seeds(4).for_each(check_replay);
}

fn check_replay(seed: u64) {
    let _replay = Replay(seed);
    let first = run(&scenario(seed));
    let second = run(&scenario(seed));

    let difference = first.requests.iter().zip(&second.requests).find(|(a, b)| a != b);
    assert!(first == second, "the traces differ: {difference:?}");
}
