//! Random scenarios against the checker.

use std::collections::BTreeMap;

use rustix::time::{ClockId, clock_gettime};
use tocsin_service::sim::seeds;

use super::Replay;
use crate::sim::check::{Breach, check, report};
use crate::sim::generate::scenario;
use crate::sim::run::run;
use crate::sim::scenario::{MINUTE, Scenario};

#[test]
fn random_scenarios_keep_the_promises() {
    check_all(seeds(32).map(scenario));
}

#[test]
fn clusters_across_regions_keep_the_promises() {
    let clusters = seeds(12).map(scenario).filter(|scenario| scenario.nodes().len() > 1);
    check_all(clusters.map(Scenario::across_regions));
}

#[expect(clippy::print_stdout, reason = "a long run reports as it goes")]
fn check_all(scenarios: impl Iterator<Item = Scenario>) {
    let mut failed = BTreeMap::<Breach, Vec<u64>>::new();
    let mut simulated = 0;

    for scenario in scenarios {
        let seed = scenario.seed;
        let replay = Replay(seed);
        let trace = run(&scenario);
        simulated += scenario.length;

        let mut violations = check(&scenario, &trace);
        violations.sort_by_key(|violation| violation.breach);
        violations.dedup_by_key(|violation| violation.breach);
        for violation in violations {
            println!(
                "seed {seed}: {}replay: {}\n",
                report(&scenario, &trace, &violation),
                replay.command()
            );
            failed.entry(violation.breach).or_default().push(seed);
        }
    }

    let cpu = clock_gettime(ClockId::ThreadCPUTime).tv_sec;
    println!("simulated {} minutes in {cpu} s of CPU time", simulated / MINUTE);
    assert!(failed.is_empty(), "seeds by breach: {failed:?}");
}

#[test]
fn a_seed_replays_the_same_trace() {
    for seed in seeds(4) {
        let _replay = Replay(seed);
        let first = run(&scenario(seed));
        let second = run(&scenario(seed));

        let difference = first.requests.iter().zip(&second.requests).find(|(a, b)| a != b);
        assert!(first == second, "the traces differ: {difference:?}");
    }
}
