//! Random scenarios against the checker.

use std::collections::BTreeMap;

use rustix::time::{ClockId, clock_gettime};
use tocsin_service::sim::seeds;

use super::Replay;
use crate::sim::check::{Breach, check, report};
use crate::sim::generate::scenario;
use crate::sim::run::run;
use crate::sim::scenario::MINUTE;

/// Promises that the engine is known to break, each with a seed that shows it.
const KNOWN: &[(Breach, u64)] = &[
    (Breach::LostFiring, 43),
    (Breach::Late, 50),
    (Breach::LateAfterReceiverOutage, 2),
    (Breach::LateThoughPeerReachesReceiver, 52),
    (Breach::MissedRepeat, 1),
    (Breach::Duplicate, 4),
    (Breach::RequestCutOff, 2),
    (Breach::FalseFiring, 41),
    (Breach::LostResolution, 114),
    (Breach::ClosedWhileFiring, 114),
];

#[test]
#[expect(clippy::print_stdout, reason = "a long run reports as it goes")]
fn random_scenarios_keep_the_promises() {
    let mut failed = BTreeMap::<Breach, Vec<u64>>::new();
    let mut simulated = 0;

    for seed in seeds(60) {
        let replay = Replay(seed);
        let scenario = scenario(seed);
        let trace = run(&scenario);
        simulated += scenario.length;

        let mut violations = check(&scenario, &trace);
        violations.retain(|found| KNOWN.iter().all(|(known, _)| *known != found.breach));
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
fn known_violations_still_occur() {
    for (breach, seed) in KNOWN {
        let scenario = scenario(*seed);
        let violations = check(&scenario, &run(&scenario));
        let occurs = violations.iter().any(|violation| violation.breach == *breach);
        assert!(occurs, "seed {seed} no longer shows {breach:?}: update KNOWN");
    }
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
