//! Turns a seed into true outages, the replicas that watch them, and a pager that refuses briefly.

use std::ops::Range;

use tocsin_service::sim::Random;

use super::World;
use crate::sim::config::{Config, Endpoint, Route};
use crate::sim::prometheus::{Episode, Prometheus};
use crate::sim::scenario::{Alert, Behaviour, Fault, FaultKind, MINUTE, Ms, SECOND, Scenario};

const GROUPS: [&str; 10] = ["A", "B", "C", "D", "E", "F", "G", "H", "I", "J"];

/// Outages and troubles lie in this time.
const ACTIVE: Range<Ms> = 30 * SECOND..20 * MINUTE;

/// Enough for a last post to expire, and for the incident to close.
const TAIL: Ms = 10 * MINUTE;

pub(in crate::sim) fn world(seed: u64) -> World {
    let mut generator = Generator::new(seed);

    for group in GROUPS {
        generator.group(group);
    }
    generator.replicas();
    generator.trouble();
    generator.refusals();
    generator.posts();

    generator.world
}

struct Generator {
    random: Random,
    evaluation_interval: Ms,
    world: World,
}

impl Generator {
    fn new(seed: u64) -> Self {
        let mut random = Random(seed);
        let route = Route {
            groups_by_name: true,
            group_wait: random.choose(&[10, 30, 30, 30, 60]) * SECOND,
            group_interval: random.choose(&[1, 2, 5, 5, 5]) * MINUTE,
            repeat_interval: 240 * MINUTE,
            ..Route::default()
        };
        let pager = Endpoint { send_resolved: true, ..Endpoint::default() };

        let scenario = Scenario {
            seed,
            length: ACTIVE.end + TAIL,
            config: Config { routes: vec![route], endpoints: vec![pager], ..Config::default() },
            skews: vec![0; random.choose(&[1, 2, 3, 3])],
            latency: random.choose(&[1, 1, 20]),
            ..Scenario::default()
        };
        Self {
            evaluation_interval: random.choose(&[5, 15, 15, 15, 30, 60]) * SECOND,
            random,
            world: World { scenario, outages: Vec::new(), replicas: Vec::new() },
        }
    }

    fn time(&mut self, range: Range<Ms>) -> Ms {
        range.start + self.random.below(range.end.abs_diff(range.start)).cast_signed()
    }

    fn group(&mut self, name: &'static str) {
        let instances = self.random.choose(&[1, 1, 1, 2, 3]);

        for _ in 0..instances {
            let alert = self.world.scenario.alerts.len();
            self.world.scenario.alerts.push(Alert { name, team: "db" });
            self.outages(alert, instances);
        }
    }

    /// The gaps grow with the number of instances, so that a large group is quiet at times too.
    fn outages(&mut self, alert: usize, instances: Ms) {
        let mut start = ACTIVE.start + self.time(0..3 * MINUTE * instances);

        while start < ACTIVE.end {
            let end = (start + self.length()).min(ACTIVE.end);
            self.world.outages.push(Episode { alert, during: start..end, expires: false });

            let longest_gap = self.random.choose(&[20, 60, 180, 420, 600]) * SECOND * instances;
            start = end + self.time(longest_gap / 4..longest_gap);
        }
    }

    /// Half of the outages last for `group_wait`, give or take an evaluation.
    fn length(&mut self) -> Ms {
        let Route { group_wait, group_interval, .. } = self.world.scenario.config.routes[0];
        let step = self.evaluation_interval;

        match self.random.below(8) {
            0 | 1 => group_wait,
            2 => group_wait + self.time(-3 * SECOND..3 * SECOND),
            3 => self.time((group_wait - step).max(SECOND)..group_wait + step),
            4 | 5 => group_wait + step + self.time(0..2 * MINUTE),
            6 => group_wait + group_interval + self.time(-step..step),
            _ => self.time(5 * MINUTE..12 * MINUTE),
        }
    }

    /// Replicas with one rule file evaluate at the same instants, but scrape at their own.
    fn replicas(&mut self) {
        let step = self.evaluation_interval;
        let shared_phase = self.time(0..step);
        let scrape_interval = self.random.choose(&[1, step.min(15 * SECOND)]);

        for host in 0..self.random.choose(&[1, 1, 2, 2, 2, 3, 4]) {
            let own_phase = self.time(0..step);
            let replica = Prometheus {
                first_evaluation: self.random.choose(&[shared_phase, shared_phase, own_phase]),
                evaluation_interval: step,
                resend_delay: MINUTE,
                host: Some(host),
                scrape_age: self.time(0..scrape_interval),
                ..Prometheus::default()
            };
            self.world.replicas.push(replica);
        }
    }

    /// Only the first replica has trouble, and only of one kind.
    fn trouble(&mut self) {
        match self.random.below(6) {
            0 | 1 if self.world.replicas.len() > 1 => self.blindness(),
            2 => {
                let start = self.time(ACTIVE);
                self.world.replicas[0].down = start..start + self.time(5 * SECOND..2 * MINUTE);
            }
            3 => self.world.replicas[0].clock_lag = self.random.choose(&[6, 60]) * MINUTE,
            _ => {}
        }
    }

    /// The replica misses some outages, and loses sight of others while they last.
    fn blindness(&mut self) {
        for Episode { alert, during, .. } in self.world.outages.clone() {
            let start = match self.random.below(4) {
                0 => during.start,
                1 => self.time(during.clone()),
                _ => continue,
            };
            self.world.replicas[0].blind.push((alert, start..during.end));
        }
    }

    fn refusals(&mut self) {
        for _ in 0..self.random.choose(&[0, 0, 3, 6]) {
            let start = self.time(ACTIVE);
            let during = start..start + self.time(2 * SECOND..20 * SECOND);
            let behaviours = [Behaviour::Unavailable, Behaviour::RateLimit(2 * SECOND)];
            let behaviour = self.random.choose(&behaviours);

            let kind = FaultKind::Receiver { endpoint: 0, only_node: None, behaviour };
            self.world.scenario.faults.push(Fault { during, kind });
        }
    }

    /// A post arrives some milliseconds after its evaluation, at any node. It can therefore
    /// overtake the post of another replica, or just miss the end of `group_wait`.
    fn posts(&mut self) {
        let World { scenario, outages, replicas } = &self.world;
        let posts = replicas.iter().flat_map(|replica| replica.posts(outages, scenario.length));
        let mut posts = Vec::from_iter(posts);

        let longest_delay = self.random.choose(&[1, 5, 30]);
        for post in &mut posts {
            post.at += self.time(0..longest_delay);
        }

        posts.sort_by_key(|post| post.at);
        self.world.scenario.posts = posts;
    }
}
