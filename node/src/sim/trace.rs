//! What clients, receivers and a reader of the logs observed. Holds no state of any node.

use std::collections::BTreeMap;
use std::fmt;

use super::config::Route;
use super::scenario::Ms;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Trace {
    /// Only the calls for which a node was ready.
    pub(super) calls: BTreeMap<Call, Exchange>,
    /// In the order of their arrival.
    pub(super) requests: Vec<Request>,
    pub(super) drops: Vec<DropReport>,
    /// Empty after a fault of a node or of the network.
    pub(super) answers: Vec<Answer>,
    pub(super) history: Vec<HistoryAnswer>,
}

/// What a node says about an alert at the end of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) node: usize,
    pub(super) alert: usize,
    /// The endpoints that count as notified; `None` if a reload may have changed the names.
    pub(super) notified: Vec<Option<usize>>,
    /// The node says that nobody has been notified.
    pub(super) is_nobody: bool,
}

/// What the export or a folded row of a node's history says at the end of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HistoryAnswer {
    pub(super) node: usize,
    pub(super) alerts: Vec<usize>,
    /// The receiver that counts as notified of one of these alerts.
    pub(super) receiver: String,
    /// The endpoints that the name may mean; `None` if a reload may have changed the names.
    pub(super) endpoints: Option<Vec<usize>>,
}

/// A log line about dropped notifications.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct DropReport {
    pub(super) at: Ms,
    pub(super) key: GroupKey,
    pub(super) receiver: usize,
    pub(super) is_chat: bool,
    /// The integration's index among those of its kind in the receiver.
    pub(super) position: usize,
    /// The one alert that the line names.
    pub(super) alert: usize,
    /// The line stands for further alerts.
    pub(super) has_more: bool,
}

/// A client's call, by the index of its post or silence in the scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Call {
    Post(usize),
    Silence(usize),
    Change(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Exchange {
    pub(super) node: usize,
    pub(super) at: Ms,
    /// `None` after an error, or if the node died before it responded.
    pub(super) confirmed_at: Option<Ms>,
}

/// A notification at a receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Request {
    pub(super) at: Ms,
    pub(super) node: usize,
    pub(super) endpoint: usize,
    pub(super) key: GroupKey,
    /// The reason is "first notification".
    pub(super) is_first: bool,
    pub(super) firing: Vec<usize>,
    /// The firing alerts that are marked as already resolved.
    pub(super) catch_up: Vec<usize>,
    pub(super) resolved: Vec<usize>,
    /// With 200 or 504, a person got the message, whether or not the node got the response.
    /// 0 if the receiver never got round to the request.
    pub(super) status: u16,
    /// When the response was sent or the connection closed.
    pub(super) closed_at: Option<Ms>,
    pub(super) has_response: bool,
}

/// The parts of a group key other than the values of the group's labels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GroupKey {
    pub(super) route: usize,
    pub(super) is_edited: bool,
    pub(super) groups_by_name: bool,
    pub(super) is_fallback: bool,
}

impl GroupKey {
    pub(super) fn new(index: usize, route: &Route) -> Self {
        let Route { is_edited, groups_by_name, .. } = *route;
        Self { route: index, is_edited, groups_by_name, is_fallback: false }
    }
}

impl Request {
    pub(super) fn is_accepted(&self) -> bool {
        matches!(self.status, 200 | 504)
    }

    /// Whether the sender has learned that the message was accepted.
    pub(super) fn is_confirmed(&self) -> bool {
        self.status == 200 && self.has_response
    }

    /// Whether the sender could not tell from the response that the message was not accepted.
    pub(super) fn may_have_arrived(&self) -> bool {
        !self.has_response || matches!(self.status, 200 | 500 | 502 | 504)
    }

    pub(super) fn alerts(&self) -> impl Iterator<Item = usize> {
        self.firing.iter().chain(&self.resolved).copied()
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, firing, catch_up, resolved, status, .. } = self;
        write!(f, "node {node} sends")?;
        for (name, alerts) in [("firing", firing), ("catch-up", catch_up), ("resolved", resolved)] {
            if !alerts.is_empty() {
                write!(f, " {name} {alerts:?}")?;
            }
        }

        match self.closed_at.map(|at| at - self.at) {
            Some(took) if self.has_response => write!(f, ": {status} after {took} ms"),
            Some(took) => write!(f, ": connection closed after {took} ms"),
            None => write!(f, ": no response"),
        }
    }
}
