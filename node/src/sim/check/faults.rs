//! What the injected faults excuse, and for how long. docs/dev/simulation.md states these limits.

use std::ops::Range;

use super::spans::Spans;
use crate::sim::config::Route;
use crate::sim::scenario::{Behaviour, Exit, Fault, FaultKind, MINUTE, Ms, SECOND, Scenario};

/// After a start or the end of a partition, nodes find each other and sync within this time.
const REJOIN: Ms = 15 * SECOND;
/// Peers replace a process that died within this time.
const FAILOVER: Ms = SECOND;
/// A node that gets SIGTERM finishes its requests within this time.
const SHUTDOWN: Ms = 12 * SECOND;
/// Delivery resumes within this time once a receiver is back.
const RESUME: Ms = 10 * SECOND;
/// `--cluster.peer-timeout`.
const PEER_TIMEOUT: Ms = 15 * SECOND;
const CONNECT_TIMEOUT: Ms = 15 * SECOND;
/// A node whose claim was refused asks again within this time.
const CLAIM_PAUSE: Ms = 4 * SECOND;
/// Concurrent requests of a node to one integration.
const REQUESTS_MAX: usize = 64;

/// The effects of faults of nodes, clocks and the network.
pub(super) struct ClusterFaults {
    /// The greatest difference between two clocks.
    pub(super) skew: Ms,
    /// Nodes may disagree about the time of an event by this much.
    pub(super) margin: Ms,
    /// A member is missing, or has just returned.
    pub(super) incomplete: Spans,
    /// Running nodes may have different states.
    pub(super) divergent: Spans,
    /// Flushes may not happen: nodes diverge, or none of them is running.
    pub(super) stalled: Spans,
    /// When each node's process ends.
    pub(super) exits: Vec<Spans>,
    pub(super) any_exit: Spans,
    pub(super) reloads: Spans,
    /// A node starts with a clock that it has yet to correct.
    pub(super) wrong_clocks: Spans,
}

impl ClusterFaults {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let mut down = vec![Vec::new(); scenario.nodes().len()];
        let mut exits = down.clone();
        let mut wrong_clocks = Vec::new();
        let mut partitions = Vec::new();
        for Fault { during, kind } in &scenario.faults {
            match *kind {
                FaultKind::Down { node, exit, clock_error } => {
                    wrong_clocks
                        .extend((clock_error != 0).then_some(during.end..during.end + REJOIN));
                    let takes = if exit == Exit::Terminate { SHUTDOWN } else { FAILOVER };
                    exits[node].push(during.start..during.start + takes);
                    down[node].push(during.start..during.end + REJOIN);
                }
                FaultKind::Partition { .. } => partitions.push(during.start..during.end + REJOIN),
                FaultKind::Join { .. } | FaultKind::Receiver { .. } => {}
            }
        }

        let partitions = Spans::from_iter(partitions);
        let incomplete = Spans::from_iter(down.concat()).or(&partitions);
        let up = down.into_iter().map(|spans| Spans::from_iter(spans).not());
        let blackouts = up.fold(Spans::default(), |any, node| any.or(&node)).not();

        // After a blackout, a node with an old state may start first.
        let causes = partitions.or(&blackouts);
        let diverges =
            |span: &Range<Ms>| scenario.nodes().len() > 1 && causes.touches(span.start, span.end);
        let divergent: Spans = incomplete.iter().filter(diverges).collect();

        // A node corrects a wrong clock only as exactly as the latency allows.
        let residue = if wrong_clocks.is_empty() { 0 } else { scenario.latency };
        let skew = 2 * scenario.skews.iter().map(|skew| skew.abs()).max().unwrap() + residue;
        let margin = skew + 100 + 10 * scenario.latency;
        let nodes = Ms::try_from(scenario.nodes().len()).unwrap();
        let reloads = scenario.reloads.iter().map(|one| one.at..one.at + one.gap * nodes + margin);
        Self {
            skew,
            margin,
            incomplete,
            stalled: divergent.or(&blackouts),
            divergent,
            any_exit: exits.concat().into_iter().collect(),
            exits: exits.into_iter().map(Spans::from_iter).collect(),
            reloads: reloads.collect(),
            wrong_clocks: wrong_clocks.into_iter().collect(),
        }
    }

    /// The times at which some node may believe something that held during `spans`.
    pub(super) fn blur(&self, spans: &Spans) -> Spans {
        let blur = |span: Range<Ms>| {
            let end = span.end + self.margin;
            span.start - self.margin..self.divergent.around(end).map_or(end, |stale| stale.end)
        };
        spans.iter().map(blur).collect()
    }
}

/// The effects of all faults on the deliveries of one route to one endpoint.
pub(super) struct DeliveryFaults {
    /// The time for which a node must wait for a response.
    pub(super) timeout: Ms,
    /// The endpoint fails for all nodes, or has just recovered.
    pub(super) outages: Spans,
    /// The endpoint fails for one node.
    pub(super) partial: Spans,
    /// The endpoint closes its connections.
    pub(super) resets: Spans,
    /// A request may have waited for its connection.
    slow_connects: Spans,
    dropped_packets: Spans,
    /// Nothing has to be delivered.
    blocked: Spans,
    /// Times during which a delivery may take longer, each with the additional time.
    delays: Vec<(Range<Ms>, Ms)>,
    /// The time for a delivery without faults.
    usual: Ms,
}

impl DeliveryFaults {
    /// `groups`: how many groups the route has.
    pub(super) fn new(
        scenario: &Scenario,
        cluster: &ClusterFaults,
        route: &Route,
        groups: usize,
        endpoint: usize,
    ) -> Self {
        let configured = scenario.config.endpoints[endpoint].timeout;
        let timeout = configured.unwrap_or(route.group_interval.max(MINUTE));
        // A message may wait for a request in flight, for a catch-up, and for its own route's queue.
        let rounds = Ms::try_from(1 + 2 * groups.div_ceil(REQUESTS_MAX)).unwrap();
        let turns = Ms::try_from(scenario.nodes().len()).unwrap() * PEER_TIMEOUT;

        let mut outages = Vec::new();
        let mut partial = Vec::new();
        let mut resets = Vec::new();
        let mut slow_connects = Vec::new();
        let mut dropped_packets = Vec::new();
        let mut delays = Vec::new();
        for Fault { during, kind } in &scenario.faults {
            let FaultKind::Receiver { endpoint: faulty, only_node, behaviour } = *kind else {
                continue;
            };
            if faulty != endpoint {
                continue;
            }

            if matches!(behaviour, Behaviour::RefuseConnections | Behaviour::DropPackets) {
                resets.push(during.start..during.start + 1);
            }
            if behaviour == Behaviour::DropPackets {
                dropped_packets.push(during.clone());
                slow_connects.push(during.end..during.end + CONNECT_TIMEOUT);
            }
            let recovery = match behaviour {
                Behaviour::Slow(delay) => {
                    delays.push((during.start..during.end + delay + CLAIM_PAUSE, rounds * delay));
                    continue;
                }
                Behaviour::Reject => route.group_interval.max(route.group_wait),
                Behaviour::Hang => timeout + RESUME,
                Behaviour::DropPackets => CONNECT_TIMEOUT + RESUME,
                Behaviour::RateLimit(wait) => wait + RESUME,
                Behaviour::RefuseConnections | Behaviour::Unavailable => RESUME,
            };
            let span = during.start..during.end + recovery;
            match only_node {
                None => outages.push(span),
                Some(node) => {
                    let lost =
                        if behaviour == Behaviour::Hang { timeout } else { 2 * CONNECT_TIMEOUT };
                    delays.push((span.clone(), turns + lost));
                    partial.push((node, span));
                }
            }
        }

        let outages = Spans::from_iter(outages).or(&unreachable(scenario, &partial));
        Self {
            timeout,
            blocked: outages.or(&cluster.stalled).or(&cluster.any_exit),
            outages,
            partial: partial.into_iter().map(|(_, span)| span).collect(),
            resets: resets.into_iter().collect(),
            slow_connects: slow_connects.into_iter().collect(),
            dropped_packets: dropped_packets.into_iter().collect(),
            delays,
            usual: SECOND + cluster.skew + rounds * (30 + 10 * scenario.latency),
        }
    }

    /// When a notification that became due at `due` must have arrived.
    pub(super) fn deadline(&self, due: Ms) -> Ms {
        let mut deadline = due;
        loop {
            let delays =
                self.delays.iter().filter(|(span, _)| span.start <= deadline && due < span.end);
            let time = self.usual + delays.map(|(_, delay)| delay).sum::<Ms>();
            let next = self.blocked.gap_end(due, time);
            if next == deadline {
                return deadline;
            }
            deadline = next;
        }
    }

    /// Whether something held from when a request may have been rendered until it arrived.
    pub(super) fn held_throughout(&self, state: &Spans, arrival: Ms) -> bool {
        state.around(arrival).is_some_and(|span| span.start <= self.rendered_from(arrival))
    }

    /// The earliest time at which a request was rendered.
    pub(super) fn rendered_from(&self, arrival: Ms) -> Ms {
        arrival - if self.slow_connects.contains(arrival) { CONNECT_TIMEOUT } else { 0 }
    }

    /// Whether an attempt in or just before `span` may have been connecting at one of `events`.
    pub(super) fn is_connecting_during(&self, events: &Spans, span: Range<Ms>) -> bool {
        let both = events.without(&self.dropped_packets.or(&self.slow_connects).not());
        both.touches(span.start - CONNECT_TIMEOUT - RESUME, span.end)
    }

    /// Whether a fault may have delayed a request that arrived at this time.
    pub(super) fn may_delay(&self, at: Ms) -> bool {
        self.deadline(at - self.usual) > at
    }
}

/// The times at which no running node reaches an endpoint, given when single nodes do not.
fn unreachable(scenario: &Scenario, partial: &[(usize, Range<Ms>)]) -> Spans {
    let reaches = |node: usize| {
        let cut_off = partial.iter().filter(|(of, _)| *of == node).map(|(_, span)| span.clone());
        let absent = scenario.faults.iter().filter_map(|Fault { during, kind }| match *kind {
            FaultKind::Down { node: of, .. } if of == node => {
                Some(during.start..during.end + REJOIN)
            }
            FaultKind::Join { node: of } if of == node => Some(0..during.end + REJOIN),
            _ => None,
        });
        Spans::from_iter(cut_off.chain(absent)).not()
    };
    scenario.nodes().fold(Spans::default(), |any, node| any.or(&reaches(node))).not()
}
