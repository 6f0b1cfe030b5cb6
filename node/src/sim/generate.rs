//! Turns a seed into a scenario. Each seed enables a random subset of the features.

use std::ops::Range;

use tocsin_service::sim::Random;

use super::config::{Config, Endpoint, INHIBITOR, Route};
use super::prometheus::{Outage, Prometheus};
use super::scenario::{
    Alert, Behaviour, Exit, Fault, FaultKind, MINUTE, Ms, Reload, SECOND, Scenario, Silence, Target,
};

/// Outages and faults begin in this time.
const ACTIVE: Range<Ms> = 15 * SECOND..5 * MINUTE;
/// The run continues for this long after the last fault.
const TAIL: Ms = 4 * MINUTE;

const TEAMS: [&str; 2] = ["db", "web"];
const NAMES: [&str; 3] = ["DiskFull", "Latency", INHIBITOR];
const STORM: Alert = Alert { name: "Storm", team: "storm" };

pub(super) fn scenario(seed: u64) -> Scenario {
    let mut generator = Generator {
        random: Random(seed),
        scenario: Scenario { seed, ..Scenario::default() },
        outages: Vec::new(),
    };
    generator.nodes();
    generator.config();
    generator.alerts();

    let features: [(u64, Feature); 8] = [
        (3, Generator::acknowledgements),
        (8, Generator::storm),
        (3, Generator::silences),
        (3, Generator::reloads),
        (4, Generator::escalation),
        (3, Generator::clock_skew),
        (2, Generator::receiver_faults),
        (2, Generator::cluster_faults),
    ];
    for (rarity, add) in features {
        if generator.random.one_in(rarity) {
            add(&mut generator);
        }
    }

    generator.finish()
}

type Feature = fn(&mut Generator);

struct Generator {
    random: Random,
    scenario: Scenario,
    outages: Vec<Outage>,
}

impl Generator {
    fn time(&mut self, range: Range<Ms>) -> Ms {
        range.start + self.random.below(range.end.abs_diff(range.start)).cast_signed()
    }

    /// A period of seconds or of minutes.
    fn period(&mut self, start: Ms) -> Range<Ms> {
        let longest = self.random.choose(&[10 * SECOND, MINUTE, 3 * MINUTE]);
        start..start + self.time(SECOND..longest)
    }

    /// A period that begins around the start of an outage, when there is something to send.
    fn busy_period(&mut self) -> Range<Ms> {
        let outage = self.random.choose(&self.outages);
        let start = outage.during.start + self.time(-10 * SECOND..30 * SECOND);
        self.period(start)
    }

    fn fault(&mut self, during: Range<Ms>, kind: FaultKind) {
        self.scenario.faults.push(Fault { during, kind });
    }

    fn nodes(&mut self) {
        self.scenario.skews = vec![0; self.random.choose(&[1, 1, 2, 2, 3, 3, 3, 3, 4, 5])];
        self.scenario.latency = self.random.choose(&[1, 1, 20]);
    }

    fn config(&mut self) {
        let receivers = 1 + self.random.pick(3);
        let endpoints = Vec::from_iter((0..2 * receivers).map(|index| Endpoint {
            receiver: index / 2,
            send_resolved: !self.random.one_in(3),
            timeout: self.random.one_in(4).then_some(30 * SECOND),
        }));

        let mut teams =
            Vec::from_iter((0..=self.random.below(3)).map(|_| Some(self.random.choose(&TEAMS))));
        teams.push(None);
        let routes = teams.into_iter().map(|team| self.route(team, receivers)).collect();

        self.scenario.config =
            Config { routes, endpoints, inhibits: self.random.one_in(3), ..Config::default() };
    }

    fn route(&mut self, team: Option<&'static str>, receivers: usize) -> Route {
        let group_interval = self.random.choose(&[10, 20, 30, 60]) * SECOND;
        let repeats = [group_interval, 2 * MINUTE, 240 * MINUTE, 240 * MINUTE];
        Route {
            team,
            receiver: self.random.pick(receivers),
            continues: self.random.one_in(2),
            groups_by_name: !self.random.one_in(3),
            group_wait: self.random.choose(&[0, 2, 10, 30]) * SECOND,
            group_interval,
            repeat_interval: self.random.choose(&repeats),
        }
    }

    fn alerts(&mut self) {
        for alert in 0..2 + self.random.pick(7) {
            let labels =
                Alert { name: self.random.choose(&NAMES), team: self.random.choose(&TEAMS) };
            self.scenario.alerts.push(labels);

            let mut start = self.time(ACTIVE.start..3 * MINUTE);
            while start < ACTIVE.end {
                let during =
                    if self.random.one_in(8) { start..60 * MINUTE } else { self.period(start) };
                let expires = self.random.one_in(6);
                start = if expires { ACTIVE.end } else { self.period(during.end).end };
                self.outages.push(Outage { alert, during, expires });
            }
        }
    }

    /// Hundreds of groups on a route of their own, whose receiver other routes may share.
    fn storm(&mut self) {
        let route = Route {
            continues: false,
            groups_by_name: false,
            repeat_interval: 240 * MINUTE,
            ..self.route(Some(STORM.team), 1)
        };
        self.scenario.config.routes.insert(0, route);

        let start = self.time(ACTIVE);
        let during = start..start + self.time(15 * SECOND..90 * SECOND);
        for _ in 0..self.time(200..500) {
            let alert = self.scenario.alerts.len();
            self.scenario.alerts.push(STORM);
            self.outages.push(Outage { alert, during: during.clone(), expires: false });
        }

        if !self.random.one_in(3) {
            let behaviour = Behaviour::Slow(self.time(SECOND..8 * SECOND));
            let kind = FaultKind::Receiver { endpoint: 0, only_node: None, behaviour };
            self.fault(start..start + 2 * MINUTE, kind);
        }
    }

    fn silences(&mut self) {
        for _ in 0..=self.random.below(3) {
            let target = Target::Name(self.random.choose(&self.scenario.alerts).name);
            let during = self.busy_period();
            self.silence(target, during);
        }
    }

    fn escalation(&mut self) {
        let receiver = self.random.choose(&self.scenario.config.routes).receiver;
        self.scenario.config.escalation_receiver = Some(receiver);
    }

    fn acknowledgements(&mut self) {
        self.scenario.alerts[1] = self.scenario.alerts[0];
        self.scenario.has_wider_alert = true;

        for _ in 0..=self.random.below(3) {
            let outage = self.random.choose(&self.outages);
            let start = outage.during.start + self.time(15 * SECOND..MINUTE);
            let during = self.period(start);
            self.silence(Target::Acknowledge(outage.alert), during);
        }
    }

    fn silence(&mut self, target: Target, during: Range<Ms>) {
        let expired_at = self.random.one_in(2).then(|| self.time(during.clone()));
        self.scenario.silences.push(Silence { target, during, expired_at });
    }

    fn reloads(&mut self) {
        let mut at = self.busy_period().start;
        for _ in 0..=self.random.below(3) {
            self.scenario.reloads.push(Reload {
                at,
                gap: self.random.choose(&[0, 50, 2 * SECOND]),
                is_reordered: self.random.one_in(3),
                is_renamed: self.random.one_in(4),
            });
            at = self.period(at + 10 * SECOND).end;
        }
    }

    fn clock_skew(&mut self) {
        let most = self.random.choose(&[300, 2 * SECOND]);
        self.scenario.skews = self.scenario.nodes().map(|_| self.time(-most..most)).collect();
    }

    fn receiver_faults(&mut self) {
        for _ in 0..=self.random.below(4) {
            let behaviours = [
                Behaviour::RefuseConnections,
                Behaviour::DropPackets,
                Behaviour::Slow(self.time(SECOND..25 * SECOND)),
                Behaviour::Hang,
                Behaviour::RateLimit(self.time(1..20) * SECOND),
                Behaviour::Unavailable,
                Behaviour::Reject,
            ];
            let nodes = self.scenario.nodes().len();
            let only_node = (nodes > 1 && self.random.one_in(4)).then(|| self.random.pick(nodes));
            let behaviour = self.random.choose(if only_node.is_some() {
                &behaviours[..2]
            } else {
                &behaviours
            });
            let endpoint = self.random.pick(self.scenario.config.endpoints.len());

            let mut during = self.busy_period();
            if only_node.is_some() {
                during.end += 2 * MINUTE;
            }
            self.fault(during, FaultKind::Receiver { endpoint, only_node, behaviour });
        }
    }

    /// A series of incidents. The cluster has time to recover between two of them.
    fn cluster_faults(&mut self) {
        let nodes = self.scenario.nodes().len();
        let mut start = self.busy_period().start;
        if nodes > 1 && self.random.one_in(4) {
            self.fault(start..start, FaultKind::Join { node: nodes - 1 });
            start = self.period(start + 30 * SECOND).end;
        }

        while start < ACTIVE.end {
            let during = self.period(start);
            let node = self.random.pick(nodes);
            let end = match self.random.below(8) {
                0 => self.all_down(during),
                1 | 2 if nodes > 1 => self.partition(node, during),
                3 if nodes > 1 => self.down(node, Exit::DiskLoss, during),
                4 if nodes > 1 => {
                    let second = self.time(during.clone());
                    let end = self.restart((node + 1) % nodes, second..second + SECOND);
                    end.max(self.restart(node, during))
                }
                // Nothing follows: only a majority of right clocks can correct a wrong one.
                5 if nodes > 2 => {
                    let clock_error = self.random.choose(&[-10, 10, 180]) * MINUTE;
                    return self
                        .fault(during, FaultKind::Down { node, exit: Exit::Kill, clock_error });
                }
                _ => self.restart(node, during),
            };
            start = self.period(end + 30 * SECOND).end;
        }
    }

    /// Returns the end of the fault, as the following functions do.
    fn down(&mut self, node: usize, exit: Exit, during: Range<Ms>) -> Ms {
        let shutdown = if exit == Exit::Terminate { 20 * SECOND } else { 0 };
        let end = during.end + shutdown;
        self.fault(during.start..end, FaultKind::Down { node, exit, clock_error: 0 });
        end
    }

    fn restart(&mut self, node: usize, during: Range<Ms>) -> Ms {
        let exit = self.random.choose(&[Exit::Terminate, Exit::Kill, Exit::PowerLoss]);
        self.down(node, exit, during)
    }

    fn all_down(&mut self, during: Range<Ms>) -> Ms {
        let mut end = during.end + self.random.choose(&[0, 6 * MINUTE]);
        for node in self.scenario.nodes() {
            end += self.random.choose(&[0, 30, 3 * SECOND]);
            self.down(node, Exit::PowerLoss, during.start..end);
        }
        end
    }

    fn partition(&mut self, node: usize, during: Range<Ms>) -> Ms {
        let nodes = self.scenario.nodes().len();
        let side = (0..=self.random.pick(nodes - 1)).map(|step| (node + step) % nodes).collect();
        let is_one_way = self.random.one_in(4);
        self.fault(during.clone(), FaultKind::Partition { side, is_one_way });

        if self.random.one_in(4) {
            let start = self.time(during.clone());
            return during.end.max(self.restart(node, start..start + SECOND));
        }
        during.end
    }

    fn finish(mut self) -> Scenario {
        let fault_ends = self.scenario.faults.iter().map(|fault| fault.during.end);
        self.scenario.length = fault_ends.fold(ACTIVE.end, Ms::max) + TAIL;

        let evaluation_interval = self.random.choose(&[5, 15]) * SECOND;
        let is_storm = self.scenario.config.routes[0].team == Some(STORM.team);
        let resend_delay = if is_storm || self.random.one_in(2) { MINUTE } else { 10 * SECOND };
        for _replica in 0..=self.random.below(2) {
            let first_evaluation = self.time(0..evaluation_interval);
            let replica = Prometheus { first_evaluation, evaluation_interval, resend_delay };
            self.scenario.posts.extend(replica.posts(&self.outages, self.scenario.length));
        }

        if self.random.one_in(3) {
            self.scenario.config.add_fallback(self.random.choose(&[30 * SECOND, MINUTE]));
        }

        self.scenario.posts.sort_by_key(|post| post.at);
        self.scenario
    }
}
