//! Joins the findings about one absent node for the stats page. Reports and metrics keep each.

use std::collections::BTreeSet;

use tocsin_service::health::{Code, Finding};

use super::Observation;

/// How the other nodes report an absent node. At first, one may only miss it at its address.
const ABSENT: [Code; 4] =
    [Code::AdvertiseAddress, Code::PeerDown, Code::PeerUnreachable, Code::PeerNotJoined];

impl Observation {
    /// The findings in their order, with one for each absent node.
    pub(crate) fn problems(&self, findings: &[Finding]) -> Vec<Finding> {
        let mut problems: Vec<(Option<&str>, Finding)> = Vec::new();

        for finding in findings {
            let node = match finding.is(Code::ServerDown) {
                true => self.node_behind(&finding.subject, findings),
                false => absent_peer(finding),
            };

            match problems.iter_mut().find(|(known, _)| node.is_some() && *known == node) {
                Some((_, problem)) => join(problem, finding),
                None => problems.push((node, finding.clone())),
            }
        }
        problems.into_iter().map(|(_, problem)| problem).collect()
    }

    /// `None` if backends use the server's name for different nodes.
    fn node_behind<'a>(&'a self, server: &str, findings: &'a [Finding]) -> Option<&'a str> {
        let servers = || self.backends.iter().flat_map(|backend| &backend.servers);
        let name = only(servers().filter(|one| one.name == server).map(|one| &*one.node_name))?;

        // A node that died before the balancer's start has never told its name.
        let unidentified = servers().filter(|one| one.last_member.is_none() && one.may_be_node());
        if only(unidentified.map(|one| &*one.name)) != Some(server) {
            return Some(name);
        }

        let is_listed =
            |peer: &str| servers().any(|one| one.last_member.is_some() && one.node_name == peer);
        only(findings.iter().filter_map(absent_peer).filter(|peer| !is_listed(peer))).or(Some(name))
    }
}

fn absent_peer(finding: &Finding) -> Option<&str> {
    ABSENT.iter().any(|code| finding.is(*code)).then_some(&finding.subject)
}

/// The name, if there is exactly one distinct name.
fn only<'a>(names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let mut names = BTreeSet::from_iter(names);
    names.pop_first().filter(|_| names.is_empty())
}

fn join(problem: &mut Finding, other: &Finding) {
    problem.observed_by.extend(other.observed_by.iter().cloned());

    if !problem.code.contains(&other.code) {
        problem.code = format!("{}, {}", problem.code, other.code);
        problem.cause = format!("{} {}", problem.cause, other.cause);
    }
}
