//! The health report that nodes and the balancer serve, and `tocsin doctor` reads.
//!
//! Releases exchange this JSON, so fields are only added, each with a default.

pub mod answers;
pub mod arrivals;
mod finding;
pub mod host;
pub mod refusals;
pub mod relay;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use finding::{Code, Finding, Severity, differing, listed, merge};

/// The path of the report, on a node and on the balancer's stats port.
pub const PATH: &str = "/api/v2/status/health";
/// The gauge of [`counts`].
pub const METRIC: &str = "tocsin_findings";
/// The help text of [`METRIC`].
pub const METRIC_HELP: &str = "Current findings by code; `tocsin doctor` explains them.";

/// The state of a cluster as one process sees it. Holds no secret and no digest of one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// Follows from the findings.
    pub verdict: Verdict,
    /// The most severe first.
    pub findings: Vec<Finding>,
    /// The name of the reporting node; `None` from a balancer.
    pub node: Option<String>,
    /// The members of the cluster.
    pub members: Vec<Member>,
    /// `None` if no node has reported it.
    pub flow: Option<Flow>,
    /// `None` if no node has reported it.
    pub delivery: Option<DeliveryCounts>,
    /// Set if a balancer reports.
    pub balancer: Option<Balancer>,
}

impl Report {
    /// A report with only findings and their verdict.
    #[must_use]
    pub fn new(findings: Vec<Finding>) -> Self {
        let findings = merge(findings);
        Self { verdict: Verdict::of(&findings), findings, ..Self::default() }
    }

    /// The reporting node.
    #[must_use]
    pub fn reporter(&self) -> Option<&Member> {
        self.members.iter().find(|member| Some(&member.name) == self.node.as_ref())
    }
}

/// Whether a cluster needs attention.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// Everything was checked, and nothing is wrong.
    Healthy,
    /// There is an error or a warning.
    Unhealthy,
    /// No fault was found, but data is missing.
    #[default]
    #[serde(other)]
    Unknown,
}

impl Verdict {
    /// The verdict that follows from the most severe finding.
    #[must_use]
    pub fn of(findings: &[Finding]) -> Self {
        match findings.iter().map(|finding| finding.severity).min() {
            Some(Severity::Error | Severity::Warning) => Self::Unhealthy,
            Some(Severity::Unknown) => Self::Unknown,
            Some(Severity::Note) | None => Self::Healthy,
        }
    }
}

/// The verdict as a sentence.
#[must_use]
pub fn headline(findings: &[Finding]) -> String {
    match (Verdict::of(findings), findings.iter().filter(|one| one.is_fault()).count()) {
        (Verdict::Healthy, _) => "Healthy: no problems found.".to_owned(),
        (Verdict::Unknown, _) => "Health unknown: not everything could be checked.".to_owned(),
        (Verdict::Unhealthy, 1) => "Unhealthy: 1 problem found.".to_owned(),
        (Verdict::Unhealthy, count) => format!("Unhealthy: {count} problems found."),
    }
}

/// The number of findings by code and severity, with zeros for all other codes.
#[must_use]
pub fn counts(findings: &[Finding]) -> BTreeMap<[&str; 2], u32> {
    let zeros = Code::ALL.iter().map(|code| ([code.as_str(), code.severity().as_str()], 0));
    let mut counts = BTreeMap::from_iter(zeros);

    for finding in findings {
        *counts.entry([&finding.code, finding.severity.as_str()]).or_default() += 1;
    }
    counts
}

/// A node of the cluster.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Member {
    /// `--cluster.peer-name`, or a random name.
    pub name: String,
    /// The name in findings: the address, if the name is random.
    pub display_name: String,
    /// The advertised cluster address.
    pub address: String,
    /// `live`, `unreachable`, `dead` or `left`.
    pub state: String,
    /// Whether the node may notify.
    pub ready: bool,
    /// The version of the program.
    pub version: String,
    /// The public hash, which covers no secrets.
    pub config_hash: Option<String>,
    /// The node's clock minus the cluster's.
    pub clock_offset_ms: i64,
    /// `None` for a node that is not live or has sent no report.
    pub process: Option<Process>,
}

impl Member {
    /// Whether the node is connected in both directions.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.state == "live"
    }
}

/// What a node reports about its own process.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Process {
    /// The commit of the program.
    pub revision: String,
    /// Operating system and architecture.
    pub platform: String,
    /// In RFC 3339.
    pub started_at: String,
    /// The values in effect, by flag.
    pub flags: BTreeMap<String, String>,
    /// Alerts posted since the start, repeats included.
    pub received: u64,
    /// Notifications that receivers have accepted since the start.
    pub delivered: u64,
    /// What senders have posted since the start.
    pub arrivals: arrivals::Arrivals,
}

/// How many alerts are at each stage now. Every node holds all alerts of its cluster.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Flow {
    /// All firing alerts.
    pub firing: u64,
    /// Firing alerts that are silenced or inhibited.
    pub muted: u64,
    /// Alerts that wait for their group's next flush, or are being sent.
    pub pending: u64,
    /// Alerts that are owed to a failing integration.
    pub failing: u64,
}

/// The alerts of which a receiver has not been notified, by the reason.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DeliveryCounts {
    /// Alerts whose notification is queued, being sent or failing.
    pub due: usize,
    /// Other alerts that wait for a flush or an escalation.
    pub waiting: usize,
    /// Firing alerts that are muted for all their receivers, also by time intervals.
    pub muted: usize,
    /// The receivers of the findings with the code `receiver_failing`.
    pub failing_receivers: Vec<FailingReceiver>,
}

/// A receiver with at least one failing integration.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct FailingReceiver {
    /// The name in the configuration.
    pub name: String,
    /// The receiver's fallback, whether or not it has been notified.
    pub fallback: Option<String>,
    /// Alerts that the fallback has accepted instead.
    pub at_fallback: usize,
    /// Alerts that a failing integration is owed, and that the fallback does not have.
    pub undelivered: usize,
}

/// A balancer's own part of a report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Balancer {
    /// The version of the program.
    pub version: String,
    /// The commit of the program.
    pub revision: String,
    /// In RFC 3339.
    pub started_at: String,
    /// The status and last check of each `backend/server`.
    pub servers: BTreeMap<String, String>,
}
