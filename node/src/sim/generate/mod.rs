//! Turns a seed into a scenario. Each seed enables a random subset of the features.

mod alerts;
mod config;
mod faults;
mod lost_posts;

use std::ops::Range;

use tocsin_service::sim::Random;

use super::prometheus::{Episode, Prometheus};
use super::scenario::{Fault, FaultKind, MINUTE, Ms, SECOND, Scenario};

const TEAMS: [&str; 2] = ["db", "web"];

/// A long scenario stretches its events by this factor, to about five hours.
const LONG_SCALE: Ms = 30;

/// Features that are drawn last, so that they leave the rest of a seed's scenario as it is.
const LATE_FAULTS: [(u64, Feature); 3] =
    [(3, Generator::overdue_requests), (3, Generator::cut_link), (3, Generator::lost_posts)];

pub(super) fn scenario(seed: u64) -> Scenario {
    with_faults(seed, &LATE_FAULTS)
}

/// The same with a balancer that never fails, for tests with recorded seeds or rates.
pub(super) fn lossless_scenario(seed: u64) -> Scenario {
    with_faults(seed, &LATE_FAULTS[..2])
}

/// The same without any of the [`LATE_FAULTS`], for tests with recorded seeds.
pub(super) fn base_scenario(seed: u64) -> Scenario {
    generate(seed).scenario
}

fn with_faults(seed: u64, faults: &[(u64, Feature)]) -> Scenario {
    let mut generator = generate(seed);

    if generator.scenario.config.retention.is_none() {
        generator.add_some(faults);
    }
    generator.scenario
}

fn generate(seed: u64) -> Generator {
    let mut random = Random(seed);
    let mut generator = Generator {
        scale: if random.one_in(100) { LONG_SCALE } else { 1 },
        random,
        scenario: Scenario { seed, ..Scenario::default() },
        episodes: Vec::new(),
        replicas: Vec::new(),
        prometheus_down: 0..0,
    };
    generator.nodes();
    generator.config();
    generator.alerts();

    // Features that add routes come before those that refer to routes.
    let features: [(u64, Feature); 20] = [
        (3, Generator::acknowledgements),
        (6, Generator::churn),
        (5, Generator::timeless_alert),
        (4, Generator::watchdog),
        (12, Generator::storm),
        (2, Generator::silences),
        (4, Generator::escalation),
        (4, Generator::time_interval),
        (2, Generator::reloads),
        (3, Generator::chats),
        (3, Generator::fallback),
        (6, Generator::short_max_delay),
        (3, Generator::clock_skew),
        (10, Generator::slow_disks),
        (5, Generator::throttled_recovery),
        (5, Generator::content_fault),
        (2, Generator::receiver_faults),
        (2, Generator::cluster_faults),
        (4, Generator::prometheus_down),
        (6, Generator::short_retention),
    ];
    generator.add_some(&features);

    generator.finish();
    generator
}

type Feature = fn(&mut Generator);

struct Generator {
    random: Random,
    /// The factor by which periods are stretched.
    scale: Ms,
    scenario: Scenario,
    episodes: Vec<Episode>,
    replicas: Vec<Prometheus>,
    prometheus_down: Range<Ms>,
}

impl Generator {
    /// Each feature comes with its rarity.
    fn add_some(&mut self, features: &[(u64, Feature)]) {
        for (rarity, add) in features {
            if self.random.one_in(*rarity) {
                add(self);
            }
        }
    }

    /// Episodes and faults begin in this time.
    fn active(&self) -> Range<Ms> {
        15 * SECOND..5 * MINUTE * self.scale
    }

    fn time(&mut self, range: Range<Ms>) -> Ms {
        range.start + self.random.below(range.end.abs_diff(range.start)).cast_signed()
    }

    /// A period of seconds or of minutes.
    fn period(&mut self, start: Ms) -> Range<Ms> {
        let longest = self.random.choose(&[10 * SECOND, MINUTE, 3 * MINUTE]) * self.scale;
        start..start + self.time(SECOND..longest)
    }

    /// A period that begins around the start of an episode, when there is something to send.
    fn busy_period(&mut self) -> Range<Ms> {
        let episode = self.random.choose(&self.episodes);
        let start = episode.during.start + self.time(-10 * SECOND..30 * SECOND);
        self.period(start)
    }

    fn fault(&mut self, during: Range<Ms>, kind: FaultKind) {
        self.scenario.faults.push(Fault { during, kind });
    }

    fn nodes(&mut self) {
        let counts: &[usize] =
            if self.scale > 1 { &[1, 2, 3] } else { &[1, 1, 2, 2, 3, 3, 3, 3, 4, 5] };
        self.scenario.skews = vec![0; self.random.choose(counts)];
        self.scenario.latency = self.random.choose(&[1, 1, 20]);
    }

    /// Records expire during the run. State does not outlast a downtime beyond the retention, so
    /// scenarios with faults keep the default.
    fn short_retention(&mut self) {
        if self.scenario.faults.is_empty() {
            self.scenario.config.retention = Some(4 * MINUTE * self.scale);
        }
    }

    fn finish(&mut self) {
        let tail = 3 * MINUTE * self.scale + MINUTE;
        let fault_ends = self.scenario.faults.iter().map(|fault| fault.during.end);
        self.scenario.length = fault_ends.fold(self.active().end, Ms::max) + tail;

        self.replicas();
        self.posts();
    }
}
