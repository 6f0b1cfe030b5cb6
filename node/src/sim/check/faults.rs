//! What faults of nodes, clocks and the network excuse, and for how long.

use std::ops::Range;

use super::spans::Spans;
use crate::sim::scenario::{Exit, Fault, FaultKind, Ms, SECOND, Scenario};
use crate::sim::trace::Request;

/// After a start or the end of a partition, nodes find each other and sync within this time.
pub(super) const REJOIN: Ms = 15 * SECOND;
/// Peers replace a process that died within this time.
const FAILOVER: Ms = SECOND;
/// Peers replace a node that they can no longer reach within this time.
const SUSPICION: Ms = 5 * SECOND;
/// The two ends of a cut link rank last within this time.
const RERANKING: Ms = SUSPICION + 2 * SECOND;
/// A node that gets SIGTERM finishes its requests within this time.
const SHUTDOWN: Ms = 12 * SECOND;

/// The effects of faults of nodes, clocks and the network on the deliveries to one endpoint.
pub(super) struct ClusterFaults {
    /// The greatest difference between two clocks.
    pub(super) skew: Ms,
    /// Nodes may disagree about the time of an event by this much.
    pub(super) margin: Ms,
    /// A member is missing, or has just returned.
    pub(super) incomplete: Spans,
    /// A node starts, or finds its peers again.
    pub(super) arrivals: Spans,
    /// Running nodes may have different states.
    pub(super) divergent: Spans,
    /// No node is running, or a node has started without finding one.
    pub(super) cold: Spans,
    /// A node may have no live peer.
    pub(super) alone: Spans,
    /// When each node's process ends.
    pub(super) exits: Vec<Spans>,
    pub(super) any_exit: Spans,
    /// A node is being replaced.
    pub(super) failovers: Spans,
    /// The moments at which partitions begin.
    pub(super) cuts: Spans,
    /// For each reload, the time in which the nodes load it.
    pub(super) reloads: Vec<Range<Ms>>,
    pub(super) any_reload: Spans,
    /// The whole cluster, then each node that a partition affects.
    pub(super) witnesses: Vec<Witness>,
    /// When each node is down or has just returned.
    down: Vec<Spans>,
    /// The moments at which each node starts after a stop, or joins.
    starts: Vec<Spans>,
    /// When each node is an end of a cut link.
    cut_links: Vec<Spans>,
    partitions: Vec<Partition>,
}

/// A time in which two sets of nodes notify without knowing of each other.
struct Partition {
    during: Range<Ms>,
    /// When the sides know each other's notifications again.
    rejoined_at: Ms,
    sides: [Vec<usize>; 2],
}

impl Partition {
    fn apart(&self) -> Range<Ms> {
        self.during.start..self.rejoined_at
    }

    fn separates(&self, nodes: [usize; 2]) -> bool {
        self.sides.iter().all(|side| nodes.iter().any(|node| side.contains(node)))
    }
}

/// A point of view from which deadlines are judged. During a partition, each node must still notify
/// the posts that it has accepted itself.
pub(super) struct Witness {
    /// `None` for the whole cluster.
    pub(super) node: Option<usize>,
    /// Flushes may not happen.
    pub(super) stalled: Spans,
    /// Nothing has to be delivered.
    pub(super) blocked: Spans,
}

impl ClusterFaults {
    /// `troubles`: when some node may be unable to deliver to the endpoint.
    pub(super) fn new(scenario: &Scenario, troubles: &Spans) -> Self {
        let mut down = vec![Spans::default(); scenario.nodes().len()];
        let mut exits = down.clone();
        let mut starts = down.clone();
        let mut cut_links = down.clone();
        let mut failovers = Spans::default();
        let mut partitions = Vec::new();
        let mut has_wrong_clock = false;
        let mut arrivals = Vec::new();
        for Fault { during, kind } in &scenario.faults {
            if !matches!(kind, FaultKind::FullDisk { .. } | FaultKind::Receiver { .. }) {
                arrivals.push(during.end..during.end + REJOIN);
            }

            if let &(FaultKind::Down { node, .. } | FaultKind::Join { node }) = kind {
                starts[node] = starts[node].or(&(during.end..during.end + 1).into());
            }

            match kind {
                &FaultKind::Down { node, exit, clock_error } => {
                    let takes = if exit == Exit::Terminate { SHUTDOWN } else { FAILOVER };
                    exits[node] = exits[node].or(&(during.start..during.start + takes).into());
                    down[node] = down[node].or(&(during.start..during.end + REJOIN).into());
                    failovers = failovers.or(&(during.start..during.start + FAILOVER).into());
                    has_wrong_clock |= clock_error != 0;
                }
                FaultKind::Partition { side, .. } => {
                    let others = scenario.nodes().filter(|node| !side.contains(node)).collect();
                    partitions.push(Partition {
                        during: during.clone(),
                        rejoined_at: during.end + REJOIN,
                        sides: [side.clone(), others],
                    });
                }
                FaultKind::CutLink { ends } => {
                    for &node in ends {
                        cut_links[node] = cut_links[node].or(&during.clone().into());
                    }
                    partitions.extend(times_apart(*ends, during, troubles));
                }
                FaultKind::Join { .. }
                | FaultKind::FullDisk { .. }
                | FaultKind::Receiver { .. } => {}
            }
        }

        let split = Spans::from_iter(partitions.iter().map(Partition::apart));
        let any_down = union(&down);
        let incomplete = any_down.or(&split);
        let blackouts = at_least(down.len(), down.iter().cloned());

        // After a blackout, a node with an old state may start first.
        let causes = split.or(&blackouts);
        let diverges = |span: &Range<Ms>| down.len() > 1 && causes.touches(span.start, span.end);
        let divergent: Spans = incomplete.iter().filter(diverges).collect();

        // A node corrects a wrong clock only as exactly as the latency allows.
        let residue = if has_wrong_clock { scenario.latency } else { 0 };
        let skew = 2 * scenario.skews.iter().map(|skew| skew.abs()).max().unwrap() + residue;
        let margin = skew + 100 + 10 * scenario.latency;
        let nodes = Ms::try_from(down.len()).unwrap();
        let reloads = scenario.reloads.iter().map(|one| one.at..one.at + one.gap * nodes + margin);
        let reloads = Vec::from_iter(reloads);

        // While nodes have different routes or integrations, an owner may lack a group.
        let has_edits = scenario.reloads.iter().any(|reload| reload.edit.is_some());
        let edits = Spans::from_iter(reloads.iter().filter(|_| has_edits).cloned());
        let stalled = divergent.or(&blackouts).or(&edits);
        let mut witnesses = vec![Witness { node: None, blocked: stalled.or(&failovers), stalled }];

        let edges = partitions.iter().flat_map(|one| [one.during.start, one.during.end]);
        let suspicions = Spans::from_iter(edges.map(|at| at..at + SUSPICION));
        for node in scenario.nodes().filter(|_| !partitions.is_empty()) {
            let stalled = down[node].or(&blackouts).or(&edits);
            let blocked = stalled.or(&failovers.extended(SUSPICION)).or(&suspicions);
            witnesses.push(Witness { node: Some(node), stalled, blocked });
        }

        Self {
            skew,
            margin,
            incomplete: incomplete.or(&union(&cut_links).extended(REJOIN)),
            arrivals: arrivals.into_iter().collect(),
            divergent,
            cold: blackouts.or(&any_down.and(&split)),
            alone: at_least(down.len().max(2) - 1, down.iter().cloned()).or(&split),
            any_exit: union(&exits),
            exits,
            failovers,
            cuts: partitions.iter().map(|one| one.during.start..one.during.start + 1).collect(),
            any_reload: reloads.iter().cloned().collect(),
            reloads,
            witnesses,
            down,
            starts,
            cut_links,
            partitions,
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

    /// Two messages that are closer than this may be taken in the wrong order.
    pub(super) fn doubt(&self, at: Ms) -> Ms {
        if self.divergent.contains(at) { self.margin } else { self.skew }
    }

    /// Whether a node may, at that time, not have learnt the outcome of an earlier request.
    pub(super) fn hides(&self, earlier: &Request, node: usize, at: Ms) -> bool {
        let recorded_at = earlier.closed_at.unwrap_or(at) + self.margin;
        let is_apart = |partition: &Partition| {
            let apart = partition.apart();
            partition.separates([node, earlier.node])
                && apart.start <= recorded_at
                && (apart.contains(&at) || apart.contains(&at.max(recorded_at)))
        };
        let was_down = earlier.node != node
            && self.down[node].touches(earlier.at, recorded_at)
            && self.divergent.contains(at);

        was_down || self.partitions.iter().any(is_apart)
    }

    pub(super) fn is_end_of_cut_link(&self, node: usize, at: Ms) -> bool {
        self.cut_links[node].contains(at)
    }

    /// How many nodes start or join within that time.
    pub(super) fn new_nodes(&self, within: &Range<Ms>) -> usize {
        self.starts.iter().filter(|starts| starts.touches(within.start, within.end - 1)).count()
    }

    pub(super) fn touches_partition(&self, span: &Range<Ms>) -> bool {
        self.partitions.iter().any(|one| one.during.start < span.end && span.start < one.during.end)
    }
}

/// When the ends of a cut link may both send, as the sides of a partition do: until they rank
/// last, and while the other nodes may be unable to deliver.
fn times_apart(ends: [usize; 2], cut: &Range<Ms>, troubles: &Spans) -> Vec<Partition> {
    let reranking = Spans::from(cut.start..cut.start + RERANKING);
    let spans = troubles.or(&reranking).and(&cut.clone().into());

    Vec::from_iter(spans.iter().map(|during| Partition {
        rejoined_at: during.end + if during.end == cut.end { REJOIN } else { 0 },
        during,
        sides: ends.map(|node| vec![node]),
    }))
}

fn union(all: &[Spans]) -> Spans {
    all.iter().flat_map(Spans::iter).collect()
}

/// The times that lie in `count` or more of the sets.
pub(super) fn at_least(count: usize, sets: impl Iterator<Item = Spans>) -> Spans {
    let mut levels = vec![Spans::default(); count];
    for set in sets {
        for level in (0..count).rev() {
            let reached =
                level.checked_sub(1).map_or_else(|| set.clone(), |below| levels[below].and(&set));
            levels[level] = levels[level].or(&reached);
        }
    }
    levels.pop().unwrap_or_default()
}
