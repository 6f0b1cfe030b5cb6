//! The path of an alert through one cluster: senders, balancer, nodes and delivery.

use jiff::Timestamp;
use tocsin_service::health::answers::{self, Answer};
use tocsin_service::health::{FailingReceiver, arrivals};

use super::format::counted;
use super::summary::{Condition, together};
use crate::backend::Backend;
use crate::findings::{Observation, ObservedBackend};

/// Failing receivers that the path names. The findings name all.
const RECEIVERS_MAX: usize = 6;

pub(super) struct AlertPath<'a> {
    pub backend: &'a str,
    pub senders: Answer,
    pub last_alerts: Option<String>,
    pub balancer: Answer,
    pub cluster: Answer,
    pub nodes: Vec<(String, Condition)>,
    pub delivery: Answer,
    pub failing: Vec<FailingReceiver>,
    pub more_failing: usize,
}

impl<'a> AlertPath<'a> {
    /// `None` for a backend without Tocsin nodes.
    pub(super) fn new(
        backend: &Backend,
        observed: &'a ObservedBackend,
        observation: &Observation,
        now: Timestamp,
    ) -> Option<Self> {
        if !observed.servers.iter().any(|server| server.is_node) {
            return None;
        }

        // The alerts that a dead node has received still count.
        let report = observation.report_of(std::slice::from_ref(observed));
        let last_seen = observed.servers.iter().flat_map(|server| &server.last_member);
        let last_arrival = answers::last_arrival(report.members.iter().chain(last_seen));

        let conditions = Condition::of_servers(backend);
        let (class, up) = together(&conditions);
        let names = backend.servers.iter().map(|one| observed.node_name(one.name()).to_owned());
        let failing = report.delivery.as_ref().map_or(&[][..], |one| &one.failing_receivers);

        Some(Self {
            backend: &observed.name,
            senders: answers::arrival(&report, last_arrival, now),
            last_alerts: arrivals::short_sentence(&report.members, now),
            balancer: forwarding(backend),
            cluster: Answer { class, text: format!("{up} of {} up.", conditions.len()) },
            nodes: names.zip(conditions).collect(),
            delivery: answers::delivery(&report),
            failing: failing.iter().take(RECEIVERS_MAX).cloned().collect(),
            more_failing: failing.len().saturating_sub(RECEIVERS_MAX),
        })
    }
}

fn forwarding(backend: &Backend) -> Answer {
    let errors = backend.history.series().recent_errors(5);

    Answer {
        class: if errors == 0 { "up" } else { "warn" },
        text: format!("{} in 5 minutes.", counted(errors, "failed request")),
    }
}
