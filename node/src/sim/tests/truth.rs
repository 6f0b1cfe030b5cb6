//! Random outages against the judge that knows the truth.

use std::collections::BTreeMap;

use tocsin_service::sim::seeds;

use super::Replay;
use crate::sim::run::run;
use crate::sim::truth::{Mistake, report, world};

/// The seeds have one replica with a slow clock, one healthy replica, and a pair with a blind one.
#[test]
fn every_true_outage_pages_and_nothing_else_does() {
    check_all([22, 23, 39]);
}

#[test]
fn random_outages_page_truly_level_2() {
    check_all(seeds(24));
}

/// Reports the first finding of each kind for each seed, and counts all findings.
#[expect(clippy::print_stdout, reason = "a long run reports as it goes")]
fn check_all(seeds: impl IntoIterator<Item = u64>) {
    let mut found = BTreeMap::<(Mistake, String), Vec<u64>>::new();
    let mut outages = 0;

    for seed in seeds {
        let _replay = Replay(seed);
        let world = world(seed);
        let trace = run(&world.scenario);
        outages += world.outage_count();

        for finding in world.findings(&trace) {
            let seeds = found.entry((finding.mistake, world.senders())).or_default();
            if seeds.last() != Some(&seed) {
                println!("seed {seed}: {}", report(&world, &trace, &finding));
            }
            seeds.push(seed);
        }
    }

    println!("judged {outages} outages");
    for ((mistake, senders), seeds) in &mut found {
        let count = seeds.len();
        seeds.dedup();
        println!("{mistake:?} with {senders}: {count} in seeds {seeds:?}");
    }
    assert!(found.is_empty(), "replay: TOCSIN_SEEDS=N cargo test --workspace --lib random_outages");
}
