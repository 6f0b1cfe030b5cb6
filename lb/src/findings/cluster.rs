//! Findings from comparing the servers of a backend, including nodes that cannot see each other.

use std::collections::BTreeSet;

use tocsin_service::health::{Code, Finding, Member, Report, differing, listed};

use super::{ObservedBackend, ObservedServer, members};
use crate::backend::node::{NodeReport, NodeStatus};

/// The `Date` header, by which clocks are compared, has whole seconds.
const SKEW_MAX_SECONDS: i64 = 5;

pub(super) fn findings(backend: &ObservedBackend, all: &[ObservedBackend]) -> Vec<Finding> {
    let mut findings = Vec::from_iter(backend.servers.iter().filter_map(clock));
    findings.extend(split(backend));
    findings.extend(not_listed(backend, all));

    // Nodes that report compare themselves, and more precisely.
    if backend.servers.iter().any(|server| server.status.is_some() && server.member().is_none()) {
        findings.extend(versions(backend));
        findings.extend(configurations(backend));
    }

    findings.retain(|own| !backend.node_findings().any(|finding| finding.code == own.code));
    findings
}

fn compare<T: PartialEq>(
    backend: &ObservedBackend,
    value: impl Fn(&NodeStatus) -> T,
) -> Option<Vec<(T, String)>> {
    let servers = backend.servers.iter();
    differing(
        servers.filter_map(|server| Some((&*server.node_name, value(server.status.as_ref()?)))),
    )
}

fn versions(backend: &ObservedBackend) -> Option<Finding> {
    let groups = compare(backend, |status| status.version.clone())?;
    let parts = groups.iter().map(|(version, names)| format!("{version} on {names}"));

    Some(Finding::new(
        Code::VersionsDiffer,
        &backend.name,
        "The nodes run different versions.",
        &format!("The version is {}.", Vec::from_iter(parts).join("; ")),
        "Finish the upgrade.",
    ))
}

fn configurations(backend: &ObservedBackend) -> Option<Finding> {
    let groups = compare(backend, |status| status.config)?;
    let names = Vec::from_iter(groups.into_iter().map(|(_, names)| names));

    Some(Finding::new(
        Code::ConfigDiffers,
        &backend.name,
        "The nodes run different configurations.",
        &format!("One configuration is on {}.", names.join("; another on ")),
        "Apply the site to all nodes. Without a site, copy the same files to all nodes, then \
         reload them.",
    ))
}

fn clock(server: &ObservedServer) -> Option<Finding> {
    let ahead_s = server.status.as_ref()?.ahead_s;
    let side = if ahead_s > 0 { "ahead" } else { "behind" };

    (ahead_s.abs() > SKEW_MAX_SECONDS).then(|| {
        Finding::new(
            Code::ClockSkew,
            &server.name,
            &format!("The clock of {} differs from the balancer's.", server.node_name),
            &format!("The node's clock is {} s {side}.", ahead_s.abs()),
            "Check the time service (NTP) of both hosts.",
        )
    })
}

fn split(backend: &ObservedBackend) -> Option<Finding> {
    let has_all_reports =
        backend.servers.iter().all(|server| server.status.is_none() || server.member().is_some());
    let evidence = match unseen_peers(backend) {
        None if !has_all_reports => member_counts(backend)?,
        evidence => evidence?,
    };

    Some(Finding::new(
        Code::ClusterSplit,
        &backend.name,
        "The nodes do not form one cluster, so notifications may be sent twice.",
        &format!(
            "{evidence}. Possible causes are a network partition, a firewall on the cluster \
             port, different cluster secrets, and missing peer flags."
        ),
        "Fix any findings about peers first. If there are none, set `--cluster.peer` on the nodes.",
    ))
}

/// The pairs of ready nodes that do not see each other. Reports differ in age, so one side's word
/// is not enough: the other node may just have restarted.
fn unseen_peers(backend: &ObservedBackend) -> Option<String> {
    let nodes = backend.reports().filter_map(|report| Some((report.reporter()?, report)));
    let nodes = Vec::from_iter(nodes.filter(|(node, _)| node.ready));
    let sees = |report: &Report, node: &Member| {
        report.members.iter().any(|member| member.name == node.name && member.is_live())
    };

    let mut pairs = Vec::new();
    for (at, (first, first_report)) in nodes.iter().enumerate() {
        for (second, second_report) in &nodes[at + 1..] {
            if !sees(first_report, second) && !sees(second_report, first) {
                pairs.push(format!("{} and {}", first.display_name, second.display_name));
            }
        }
    }
    (!pairs.is_empty()).then(|| format!("These nodes do not see each other: {}", pairs.join("; ")))
}

/// Servers are checked at different times, so a count that has just changed is not compared.
fn member_counts(backend: &ObservedBackend) -> Option<String> {
    let steady = backend.servers.iter().filter(|server| server.has_steady_members);
    let counts =
        steady.filter_map(|server| Some((&*server.node_name, server.status.as_ref()?.members)));

    let groups = differing(counts)?;
    let parts = Vec::from_iter(groups.iter().map(|(count, names)| format!("{count} for {names}")));
    Some(format!("The number of cluster members differs: {}", parts.join("; ")))
}

/// A member may be listed in any backend, and behind any server that has not reported its name.
fn not_listed(backend: &ObservedBackend, all: &[ObservedBackend]) -> Option<Finding> {
    let servers = || all.iter().flat_map(|backend| &backend.servers);
    let known = BTreeSet::from_iter(servers().filter_map(|server| Some(&server.member()?.name)));
    let unnamed = servers()
        .filter(|server| !matches!(server.report, NodeReport::Known(_) | NodeReport::NotANode))
        .count();

    let members = members(&Vec::from_iter(backend.reports()));
    let missing = members.iter().filter(|one| one.is_live() && !known.contains(&one.name));
    let missing = Vec::from_iter(missing.map(|member| &*member.display_name));
    let count = missing.len().checked_sub(unnamed).filter(|count| *count > 0)?;

    let names = listed(&missing);
    let names = if unnamed == 0 { names } else { format!("{count} of {names}") };
    Some(Finding::new(
        Code::MemberNotListed,
        &names,
        &format!("The balancer does not list {names}."),
        "A live member of the cluster is not a server of any backend, and gets no requests.",
        "Retire the node, or add it with `tocsin site --nodes`. Without a site, add it to `servers` \
         in lb.yml, and reload the balancer.",
    ))
}
