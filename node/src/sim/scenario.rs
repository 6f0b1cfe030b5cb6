//! The plan of one simulation: configuration, what clients do, and which faults occur.

use std::ops::Range;

use super::config::{Config, Reload};

/// Milliseconds: a duration, or the time since the start of the simulation.
pub(super) type Ms = i64;
pub(super) const SECOND: Ms = 1_000;
pub(super) const MINUTE: Ms = 60 * SECOND;
/// See [`Behaviour::Throttle`].
pub(super) const THROTTLE: Ms = SECOND;

/// Nodes, alerts, routes and endpoints are named by their indices.
#[derive(Clone, Debug, Default)]
pub(super) struct Scenario {
    pub(super) seed: u64,
    pub(super) length: Ms,
    pub(super) config: Config,
    /// The clock error of each node.
    pub(super) skews: Vec<Ms>,
    /// The greatest latency of a connection between nodes.
    pub(super) latency: Ms,
    /// Every connection has that latency, and loses 1 % of its transfers.
    pub(super) spans_regions: bool,
    /// Each sync of a disk takes this much longer than usual.
    pub(super) disk_delay: Ms,
    pub(super) alerts: Vec<Alert>,
    /// Alert 1 has all labels of alert 0, and one more.
    pub(super) has_wider_alert: bool,
    /// The alert that is posted without `startsAt` and `endsAt`.
    pub(super) timeless_alert: Option<usize>,
    /// Every post changes an annotation.
    pub(super) has_annotations: bool,
    pub(super) posts: Vec<Post>,
    /// No post reaches a node in these times. Lost posts excuse nothing, so they are no [`Fault`].
    pub(super) balancer_down: Vec<Range<Ms>>,
    pub(super) silences: Vec<Silence>,
    pub(super) reloads: Vec<Reload>,
    pub(super) faults: Vec<Fault>,
}

impl Scenario {
    /// The same scenario with 150 ms of round-trip time between the nodes.
    pub(super) fn across_regions(self) -> Self {
        Self { latency: 75, spans_regions: true, ..self }
    }

    pub(super) fn nodes(&self) -> Range<usize> {
        0..self.skews.len()
    }

    /// Lossy links count too. Reloads, mutes, lost posts and a failing Prometheus are no faults.
    pub(super) fn has_faults(&self) -> bool {
        self.spans_regions || self.has_faults_during(Ms::MIN..Ms::MAX)
    }

    /// Whether a node, its clock or disk, or the network between the nodes has a fault.
    pub(super) fn has_cluster_faults(&self) -> bool {
        let is_of_receiver = |fault: &Fault| matches!(fault.kind, FaultKind::Receiver { .. });

        self.spans_regions
            || self.skews.iter().any(|skew| *skew != 0)
            || self.disk_delay > 0
            || !self.faults.iter().all(is_of_receiver)
    }

    /// Wrong clocks and slow disks last for the whole run.
    pub(super) fn has_faults_during(&self, span: Range<Ms>) -> bool {
        let overlaps =
            |fault: &Fault| fault.during.start <= span.end && span.start <= fault.during.end;

        self.skews.iter().any(|skew| *skew != 0)
            || self.disk_delay > 0
            || self.faults.iter().any(overlaps)
    }

    /// When a node first starts, if it is not one of the founding members.
    pub(super) fn joins_at(&self, node: usize) -> Option<Ms> {
        let is_join = |fault: &&Fault| fault.kind == FaultKind::Join { node };
        self.faults.iter().find(is_join).map(|fault| fault.during.start)
    }
}

/// The labels of an alert. Its `instance` label is its index.
#[derive(Clone, Copy, Debug)]
pub(super) struct Alert {
    pub(super) name: &'static str,
    pub(super) team: &'static str,
}

#[derive(Clone, Debug)]
pub(super) struct Post {
    pub(super) at: Ms,
    /// `None`: any ready node, as behind a balancer.
    pub(super) node: Option<usize>,
    /// Otherwise a script sends the post.
    pub(super) is_from_prometheus: bool,
    /// The number of the host in each alert's `generatorURL`. `None` leaves that URL empty.
    pub(super) host: Option<usize>,
    /// Each alert with its `startsAt` and `endsAt`.
    pub(super) alerts: Vec<(usize, Range<Ms>)>,
}

#[derive(Clone, Debug)]
pub(super) struct Silence {
    pub(super) target: Target,
    pub(super) during: Range<Ms>,
    pub(super) change: Option<Change>,
}

/// What somebody does to a silence at that time.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    Expire(Ms),
    Extend { at: Ms, until: Ms },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Name(&'static str),
    Alert(usize),
    Acknowledge(usize),
}

#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) during: Range<Ms>,
    pub(super) kind: FaultKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FaultKind {
    /// The node ends, and starts again with an additional clock error.
    Down { node: usize, exit: Exit, clock_error: Ms },
    /// The node starts for the first time.
    Join { node: usize },
    /// No packet gets from `side` to the other nodes; unless `is_one_way`, none gets back.
    Partition { side: Vec<usize>, is_one_way: bool },
    /// Two nodes cannot reach each other, and both reach all other nodes.
    CutLink { ends: [usize; 2] },
    /// The node's disk reports errors.
    FullDisk { node: usize },
    /// An endpoint misbehaves towards all nodes, or towards `only_node`.
    Receiver { endpoint: usize, only_node: Option<usize>, behaviour: Behaviour },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    Terminate,
    Kill,
    PowerLoss,
    DiskLoss,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Behaviour {
    /// Accepts the message at once, and responds after this time.
    Slow(Ms),
    /// Accepts the message and never responds.
    Hang,
    /// Neither accepts the message nor responds.
    Stuck,
    /// Accepts the message and responds after this time, unless the sender has given up.
    Late(Ms),
    RefuseConnections,
    DropPackets,
    /// 429 with this `Retry-After`.
    RateLimit(Ms),
    /// Accepts one message a second, and responds to the others with 429.
    Throttle,
    /// 503.
    Unavailable,
    /// 503 with a `Retry-After` of one hour.
    Maintenance,
    /// 400.
    Reject,
    /// 500 or 502.
    ServerError(u16),
    /// Accepts the message, and responds with 504.
    GatewayTimeout,
    /// Responds with the status to messages that list more alerts.
    LimitSize {
        alerts: usize,
        status: u16,
    },
    /// Responds with the status to messages that list a resolved alert.
    RejectResolved {
        status: u16,
    },
}

impl Behaviour {
    /// Whether the endpoint takes requests, and only delays its responses.
    pub(super) fn may_be_overdue(self) -> bool {
        matches!(self, Self::Slow(_) | Self::Hang | Self::Stuck | Self::Late(_))
    }
}
