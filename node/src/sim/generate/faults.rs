//! Generates the faults of receivers, nodes, disks, clocks and the network.

use std::ops::Range;

use super::Generator;
use crate::sim::scenario::{Behaviour, Exit, Fault, FaultKind, MINUTE, Ms, SECOND};

impl Generator {
    pub(super) fn clock_skew(&mut self) {
        let most = self.random.choose(&[300, 2 * SECOND]);
        self.scenario.skews = self.scenario.nodes().map(|_| self.time(-most..most)).collect();
    }

    pub(super) fn receiver_faults(&mut self) {
        for _ in 0..=self.random.below(4) {
            let behaviours = [
                Behaviour::RefuseConnections,
                Behaviour::DropPackets,
                Behaviour::Slow(self.time(SECOND..25 * SECOND)),
                Behaviour::Hang,
                Behaviour::RateLimit(self.time(1..20) * SECOND),
                Behaviour::Unavailable,
                Behaviour::Maintenance,
                Behaviour::Reject,
                Behaviour::ServerError(self.random.choose(&[500, 502])),
                Behaviour::GatewayTimeout,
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

    /// The requests of some nodes to one endpoint get stuck, or arrive late.
    pub(super) fn overdue_requests(&mut self) {
        let endpoint = self.random.pick(self.scenario.config.endpoints.len());
        let during = self.busy_period();

        for node in self.scenario.nodes() {
            let late = Behaviour::Late(self.time(16 * SECOND..58 * SECOND));
            let behaviour = self.random.choose(&[Behaviour::Stuck, late]);
            let kind = FaultKind::Receiver { endpoint, only_node: Some(node), behaviour };

            if !self.random.one_in(3) {
                // First in the list, so that a fault towards all nodes overrides this one.
                self.scenario.faults.insert(0, Fault { during: during.clone(), kind });
            }
        }
    }

    /// Beside a fault of another node or link, a cut link would be a partition.
    pub(super) fn cut_link(&mut self) {
        let nodes = self.scenario.nodes().len();
        let mut during = self.busy_period();
        during.end += MINUTE;

        let interferes = |fault: &Fault| {
            !matches!(fault.kind, FaultKind::Receiver { .. } | FaultKind::FullDisk { .. })
        };
        if nodes > 2 && !self.scenario.faults.iter().any(interferes) {
            let node = self.random.pick(nodes);
            self.fault(during, FaultKind::CutLink { ends: [node, (node + 1) % nodes] });
        }
    }

    /// An endpoint is down, and then takes one message a second.
    pub(super) fn throttled_recovery(&mut self) {
        let endpoint = self.random.pick(self.scenario.config.endpoints.len());
        let down = self.busy_period();
        let throttled = down.end..down.end + 3 * MINUTE;

        for (during, behaviour) in
            [(down, Behaviour::Unavailable), (throttled, Behaviour::Throttle)]
        {
            self.fault(during, FaultKind::Receiver { endpoint, only_node: None, behaviour });
        }
    }

    /// An endpoint fails on some messages because of their content, for most of the run.
    pub(super) fn content_fault(&mut self) {
        let status = self.random.choose(&[400, 500]);
        let limit = Behaviour::LimitSize { alerts: 1 + self.random.pick(3), status };
        let behaviour = self.random.choose(&[limit, limit, Behaviour::RejectResolved { status }]);

        for endpoint in 0..self.scenario.config.endpoints.len() {
            if self.random.one_in(2) {
                let during = self.time(0..MINUTE)..self.active().end;
                self.fault(during, FaultKind::Receiver { endpoint, only_node: None, behaviour });
            }
        }
    }

    pub(super) fn slow_disks(&mut self) {
        self.scenario.disk_delay = self.random.choose(&[50, 200]);
    }

    /// A series of incidents. The cluster has time to recover between two of them.
    pub(super) fn cluster_faults(&mut self) {
        let nodes = self.scenario.nodes().len();
        let mut start = self.busy_period().start;
        if nodes > 1 && self.random.one_in(4) {
            self.fault(start..start, FaultKind::Join { node: nodes - 1 });
            start = self.period(start + 30 * SECOND).end;
        }

        while start < self.active().end {
            let during = self.period(start);
            let node = self.random.pick(nodes);
            let end = match self.random.below(10) {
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
                6 => self.rolling_restart(start),
                7 => {
                    self.fault(during.clone(), FaultKind::FullDisk { node });
                    during.end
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

    /// Each node is back after three seconds, and the next one stops seven seconds later.
    fn rolling_restart(&mut self, mut at: Ms) -> Ms {
        for node in self.scenario.nodes() {
            let kind = FaultKind::Down { node, exit: Exit::Terminate, clock_error: 0 };
            self.fault(at..at + 3 * SECOND, kind);
            at += 10 * SECOND;
        }
        at
    }

    fn all_down(&mut self, during: Range<Ms>) -> Ms {
        let mut end = during.end + self.random.choose(&[0, 6 * MINUTE * self.scale]);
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
}
