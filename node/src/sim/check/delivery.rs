//! What the faults of a receiver excuse, and for how long.

use std::ops::Range;

use super::faults::{ClusterFaults, REJOIN, Witness, at_least};
use super::overdue::OVERDUE_MAX;
use super::spans::Spans;
use crate::sim::config::Route;
use crate::sim::scenario::{Behaviour, Fault, FaultKind, MINUTE, Ms, SECOND, Scenario};

/// Delivery resumes within this time once a receiver is back.
pub(super) const RESUME: Ms = 10 * SECOND;
/// A node that misses its turn after a failed attempt adds this time.
pub(super) const TURN: Ms = 2 * SECOND;
/// `--cluster.peer-timeout`.
const PEER_TIMEOUT: Ms = 15 * SECOND;
const CONNECT_TIMEOUT: Ms = 15 * SECOND;
/// A message of live alerts follows a failed message with old debts within this time.
const SHEDDING: Ms = 2 * SECOND;
/// A write waits twice this time at most for a disk that has failed.
const WRITE_TIMEOUT: Ms = SECOND / 2;
/// Concurrent requests of a node to one integration.
pub(super) const REQUESTS_MAX: usize = 64;

/// The effects of all faults on the deliveries of one route to one endpoint.
#[derive(Default)]
pub(super) struct DeliveryFaults {
    /// The time for which a node must wait for a response.
    pub(super) shortest_timeout: Ms,
    /// The endpoint fails for all nodes, or has just recovered.
    pub(super) downtimes: Spans,
    /// The endpoint fails for one node.
    pub(super) partial: Spans,
    /// The endpoint fails on some messages, or has just stopped doing so.
    pub(super) content_faults: Spans,
    /// Nothing but a rate limit holds messages back.
    pub(super) throttled: Spans,
    /// The most alerts that a message may have during a content fault.
    pub(super) size_limit: Option<usize>,
    /// No attempt of any node is confirmed.
    pub(super) failures: Spans,
    /// Every attempt of any node gets status 400.
    pub(super) refusals: Spans,
    /// The longest time for which an earlier failure may put off an attempt.
    pub(super) longest_pause: Ms,
    /// The endpoint closes its connections.
    pub(super) resets: Spans,
    /// Some attempt may be refused for good.
    pub(super) may_refuse: Spans,
    /// A request may have waited for its connection.
    slow_connects: Spans,
    /// Times during which a delivery may take longer, each with the additional time.
    delays: Vec<(Range<Ms>, Ms)>,
    /// The time for a delivery without faults.
    pub(super) usual: Ms,
    /// The time for which a rendered message may wait for the disk.
    recording: Ms,
}

impl DeliveryFaults {
    /// `groups`: how many groups the route has. `may_be_vacant`: no member certainly fires.
    pub(super) fn new(
        scenario: &Scenario,
        cluster: &ClusterFaults,
        route: &Route,
        groups: usize,
        endpoint: usize,
        may_be_vacant: &Spans,
    ) -> Self {
        let configured = scenario.config.endpoints[endpoint].timeout;
        // A message may wait for a request in flight, for a catch-up, and for its own route's
        // queue.
        let rounds = Ms::try_from(1 + 2 * groups.div_ceil(REQUESTS_MAX)).unwrap();
        let round = 30 + 10 * scenario.latency + 4 * scenario.disk_delay;
        let mut faults = Self {
            shortest_timeout: configured.unwrap_or(MINUTE),
            usual: SECOND + cluster.skew + rounds * round,
            recording: 2 * scenario.disk_delay,
            ..Self::default()
        };

        let timeout = request_timeout(scenario, endpoint);
        let mut partial = Vec::new();
        for Fault { during, kind } in &scenario.faults {
            match *kind {
                FaultKind::FullDisk { .. } => {
                    faults.delays.push((during.clone(), rounds * 2 * WRITE_TIMEOUT));
                }
                FaultKind::Receiver { endpoint: faulty, only_node, behaviour }
                    if faulty == endpoint =>
                {
                    faults.add_connection_effects(during, behaviour);
                    let mut span = during.start..during.end + recovery(behaviour, route, timeout);
                    if is_refusal(behaviour) {
                        let flush = postponed_flush(during.end, route, may_be_vacant);
                        span.end = flush.map_or(span.end, |at| at.max(span.end));
                        span.end +=
                            turns_of_new_nodes(scenario, cluster, route, during.end..span.end);
                    }

                    if let Some(node) = only_node {
                        let is_storm = groups > REQUESTS_MAX;
                        faults.add_failing_node(
                            scenario, cluster, endpoint, &span, behaviour, is_storm,
                        );
                        partial.push((node, span));
                    } else {
                        faults.add(during, span, behaviour, rounds);
                    }
                }
                _ => {}
            }
        }

        faults.downtimes = faults.downtimes.or(&unreachable(scenario, &partial));
        faults.partial = partial.into_iter().map(|(_, span)| span).collect();
        faults.refusals = faults.refusals.without(&faults.partial);

        let delays = Spans::from_iter(faults.delays.iter().map(|(span, _)| span.clone()));
        let disturbed = delays.or(&cluster.incomplete).or(&cluster.any_reload.extended(RESUME));
        faults.throttled = faults.throttled.without(&disturbed);
        faults
    }

    fn add_connection_effects(&mut self, during: &Range<Ms>, behaviour: Behaviour) {
        if matches!(behaviour, Behaviour::RefuseConnections | Behaviour::DropPackets) {
            self.resets = self.resets.or(&(during.start..during.start + 1).into());
        }
        if behaviour == Behaviour::DropPackets {
            let late = during.end..during.end + CONNECT_TIMEOUT;
            self.slow_connects = self.slow_connects.or(&late.into());
        }
    }

    /// Adds the time for which the peers wait for one failing node. `span` includes the recovery.
    fn add_failing_node(
        &mut self,
        scenario: &Scenario,
        cluster: &ClusterFaults,
        endpoint: usize,
        span: &Range<Ms>,
        behaviour: Behaviour,
        is_storm: bool,
    ) {
        let affected = Spans::from(span.clone());
        let missed_turns = Ms::try_from(scenario.nodes().len() - 1).unwrap() * TURN;
        let until_failure = match behaviour {
            _ if behaviour.may_be_overdue() => OVERDUE_MAX.min(request_timeout(scenario, endpoint)),
            Behaviour::DropPackets => CONNECT_TIMEOUT,
            _ => 0,
        };
        self.delays.push((span.clone(), until_failure + missed_turns));

        // While the failing node's requests queue, its peers wait by their ranks. Each reload
        // restarts that wait.
        if is_storm {
            let reloads = cluster.any_reload.and(&affected);
            let waits = affected.iter().chain(reloads.iter());
            self.delays.extend(waits.map(|wait| (wait, until_failure.min(PEER_TIMEOUT))));
        }

        // No turn holds the failing node back while its peers wait after a rate limit.
        let pauses = rate_limits(scenario, endpoint).and(&affected);
        self.delays.extend(pauses.iter().map(|pause| (pause, until_failure)));
    }

    /// Adds a fault towards all nodes, which overrides earlier faults. `span` includes the
    /// recovery.
    fn add(&mut self, during: &Range<Ms>, span: Range<Ms>, behaviour: Behaviour, rounds: Ms) {
        let is_overlapped = self.downtimes.touches(span.start, span.end);
        let affected = Spans::from(span.clone());
        self.refusals = self.refusals.without(&affected);
        self.throttled = self.throttled.without(&affected);
        if is_refusal(behaviour) {
            self.may_refuse = self.may_refuse.or(&affected);
        }

        match behaviour {
            Behaviour::Slow(delay) => {
                self.delays.push((during.start..during.end + delay, rounds * delay));
                self.failures = self.failures.without(&Spans::from(during.clone()).extended(delay));
                self.longest_pause = self.longest_pause.max(delay);
            }
            Behaviour::Throttle => {
                self.throttled = Spans::from(during.clone()).without(&self.downtimes);
                self.longest_pause = self.longest_pause.max(span.end - during.end);
                self.downtimes = self.downtimes.or(&affected);
            }
            Behaviour::LimitSize { .. } | Behaviour::RejectResolved { .. } => {
                self.delays.push((span, SHEDDING));
                self.failures = self.failures.without(&during.clone().into());
                self.content_faults = self.content_faults.or(&affected);
                if let Behaviour::LimitSize { alerts, .. } = behaviour {
                    self.size_limit = Some(alerts);
                }
            }
            _ => {
                if behaviour == Behaviour::Reject && !is_overlapped {
                    self.refusals = self.refusals.or(&during.clone().into());
                } else if behaviour != Behaviour::Reject {
                    self.longest_pause = self.longest_pause.max(span.end - during.end);
                }
                self.failures = self.failures.or(&during.clone().into());
                self.downtimes = self.downtimes.or(&affected);
            }
        }
    }

    /// When a group's live alerts may not fit into one message, until the flush after that.
    pub(super) fn oversized(&self, live: impl Iterator<Item = Spans>, route: &Route) -> Spans {
        let Some(limit) = self.size_limit else { return Spans::default() };
        let wait = route.group_interval.max(route.group_wait);
        at_least(limit + 1, live).extended(wait + SECOND).and(&self.content_faults)
    }

    /// When a notification that became due at `due` must have arrived. The endpoint may fail on
    /// this particular message during `unacceptable`.
    pub(super) fn deadline(&self, due: Ms, witness: &Witness, unacceptable: &Spans) -> Ms {
        let mut blocked = witness.blocked.or(&self.downtimes).or(unacceptable);
        if witness.node.is_some() {
            // No peer may be able to step in.
            blocked = blocked.or(&self.partial);
        }

        let mut deadline = due;
        loop {
            let delays =
                self.delays.iter().filter(|(span, _)| span.start <= deadline && due < span.end);
            let time = self.usual + delays.map(|(_, delay)| delay).sum::<Ms>();
            let next = blocked.gap_end(due, time);
            if next == deadline {
                return deadline;
            }
            deadline = next;
        }
    }

    /// The earliest time at which a request was rendered.
    pub(super) fn rendered_from(&self, arrival: Ms) -> Ms {
        arrival
            - self.recording
            - if self.slow_connects.contains(arrival) { CONNECT_TIMEOUT } else { 0 }
    }

    /// The endpoint fails for at least one node.
    pub(super) fn failing(&self) -> Spans {
        self.downtimes.or(&self.partial)
    }

    /// Some message may fail or be slow.
    pub(super) fn troubled(&self) -> Spans {
        let slow = self.delays.iter().map(|(span, _)| span.clone()).collect();

        self.failing().or(&self.content_faults).or(&slow)
    }

    /// The times at which a fallback may be owed the endpoint's alerts.
    pub(super) fn may_fall_back(&self, after: Ms, witness: &Witness) -> Vec<Range<Ms>> {
        let slow = self.delays.iter().map(|(span, _)| span.clone()).collect();
        let faulty = self.failing().or(&self.content_faults);
        let ended =
            |span: Range<Ms>| span.start..self.deadline(span.end, witness, &self.content_faults);

        // A failed request may have begun while the endpoint was only slow.
        let streaks = faulty.or(&slow);
        let streaks = streaks.iter().filter(|span| faulty.touches(span.start, span.end));
        let long = streaks.map(ended).map(|span| span.start + after..span.end);
        long.chain(self.may_refuse.iter().map(ended)).filter(|span| !span.is_empty()).collect()
    }
}

/// When the endpoint fails or is slow for some node, or has just recovered.
pub(super) fn troubles(scenario: &Scenario, of: usize) -> Spans {
    let timeout = request_timeout(scenario, of);

    let trouble = |Fault { during, kind }: &Fault| {
        let FaultKind::Receiver { endpoint, behaviour, .. } = *kind else { return None };
        let after = match behaviour {
            Behaviour::Slow(delay) => delay,
            _ => {
                scenario.config.routes.iter().map(|one| recovery(behaviour, one, timeout)).max()?
            }
        };
        (endpoint == of).then_some(during.start..during.end + after)
    };
    scenario.faults.iter().filter_map(trouble).collect()
}

/// When the endpoint asks all nodes to wait, or such a wait still runs.
fn rate_limits(scenario: &Scenario, of: usize) -> Spans {
    let pause = |Fault { during, kind }: &Fault| match *kind {
        FaultKind::Receiver {
            endpoint,
            only_node: None,
            behaviour: Behaviour::RateLimit(wait),
        } => (endpoint == of).then_some(during.start..during.end + wait),
        _ => None,
    };
    scenario.faults.iter().filter_map(pause).collect()
}

fn request_timeout(scenario: &Scenario, endpoint: usize) -> Ms {
    let default = scenario.config.longest_interval().max(MINUTE);
    scenario.config.endpoints[endpoint].timeout.unwrap_or(default)
}

/// The time from the end of a fault until the next attempt.
fn recovery(behaviour: Behaviour, route: &Route, timeout: Ms) -> Ms {
    match behaviour {
        Behaviour::Slow(_) => 0,
        _ if is_refusal(behaviour) => route.group_interval.max(route.group_wait),
        Behaviour::Hang | Behaviour::Stuck | Behaviour::Late(_) => timeout + RESUME,
        Behaviour::DropPackets => CONNECT_TIMEOUT + RESUME,
        Behaviour::RateLimit(wait) => wait + RESUME,
        Behaviour::Maintenance => 30 * SECOND + RESUME,
        _ => RESUME,
    }
}

/// Whether the next attempt waits for a flush.
fn is_refusal(behaviour: Behaviour) -> bool {
    matches!(
        behaviour,
        Behaviour::Reject
            | Behaviour::LimitSize { status: 400, .. }
            | Behaviour::RejectResolved { status: 400 }
    )
}

/// When the first flush after a refusal that ends `at` that time is due at the latest. A new alert
/// in a group of resolved alerts moves the flush to the end of its `group_wait`.
fn postponed_flush(at: Ms, route: &Route, may_be_vacant: &Spans) -> Option<Ms> {
    let new_alerts = may_be_vacant.iter().map(|span| span.end);
    let mut before_flush = new_alerts.filter(|new| (at..at + route.group_interval).contains(new));

    before_flush.next().map(|new| new + route.group_wait)
}

/// The time that the peers wait in vain at a flush `within` that time. A node that has started
/// since the previous flush knows of no refusal, and misses its turn.
fn turns_of_new_nodes(
    scenario: &Scenario,
    cluster: &ClusterFaults,
    route: &Route,
    within: Range<Ms>,
) -> Ms {
    let since_previous_flush = within.start - route.group_interval..within.end;
    let peers = scenario.nodes().len() - 1;

    Ms::try_from(cluster.new_nodes(&since_previous_flush).min(peers)).unwrap() * TURN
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
