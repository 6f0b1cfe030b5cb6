//! Findings about the live members: their state, and how they differ.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tocsin_cluster::{Member, MemberState, PeerFacts, View};
use tocsin_core::silence::file_silences::EntryId;
use tocsin_core::time::span;
use tocsin_service::health::refusals::RefusalStreak;
use tocsin_service::health::{self, Code, Finding, Process, differing};

use super::flags;
use super::local::first_of;

const SKEW_MAX: Duration = Duration::from_secs(2);
const COPY_FILES: &str = "Apply the site to all nodes. Without a site, copy the same files to all \
    nodes, then run `tocsin amtool config reload`.";

/// What a node sends its peers, as JSON on the cluster port. New fields need a default.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct PeerReport {
    pub(super) findings: Vec<Finding>,
    pub(super) process: Process,
    /// The configuration that the digest belongs to.
    pub(super) config_hash: u64,
    pub(super) secrets_digest: u64,
    pub(super) file_names_digest: Option<u64>,
    /// Covers users, tokens and grants. `None` until the node has loaded them.
    pub(super) logins_digest: Option<u64>,
    /// The hash of each team's version.
    #[serde(default)]
    pub(super) teams: BTreeMap<String, u64>,
    #[serde(default)]
    pub(super) refusals: Vec<RefusalStreak>,
    /// Release 2.0.0 sends none.
    pub(super) memory_budget_bytes: Option<usize>,
}

/// Everything that is known about a member.
pub(super) struct Node {
    /// See [`called`].
    pub(super) name: String,
    pub(super) member: Member,
    pub(super) clock_offset_ms: i64,
    pub(super) reload_errors: Vec<String>,
    pub(super) file_silences: BTreeSet<EntryId>,
    pub(super) report: Option<PeerReport>,
}

impl Node {
    /// The part that viewers may see.
    pub(super) fn public(&self) -> health::Member {
        health::Member {
            name: self.member.name.clone(),
            display_name: self.name.clone(),
            address: self.member.address.clone(),
            state: self.member.state.label().to_owned(),
            ready: self.member.ready,
            version: self.member.version.clone(),
            config_hash: self.member.config.map(|config| format!("{:016x}", config.hash)),
            clock_offset_ms: self.clock_offset_ms,
            process: self.report.as_ref().map(|report| report.process.clone()),
        }
    }
}

/// The name of a node for people: its address, if its name is random.
pub(crate) fn called(view: &View, name: &str) -> String {
    let made_up =
        name.len() == 26 && name.bytes().all(|b| b.is_ascii_digit() || b.is_ascii_uppercase());
    let known = view.members.iter().find(|member| member.name == name);
    match known.filter(|member| made_up && !member.address.is_empty()) {
        Some(member) => member.address.clone(),
        None => name.to_owned(),
    }
}

/// Offset of a member's clock from the median of the cluster, in milliseconds. Two clocks have no majority: then the offset
/// between the peer's clock and this node's.
pub(crate) fn clock_offset_ms(member: &Member, view: &View, peer: Option<&PeerFacts>) -> i64 {
    match peer.and_then(|peer| peer.clock_offset_ms) {
        Some(offset_ms) if view.live < 3 => offset_ms,
        _ => member.clock_offset_ms,
    }
}

pub(super) fn findings(nodes: &[Node]) -> Vec<Finding> {
    let live = Vec::from_iter(nodes.iter().filter(|node| node.member.state == MemberState::Live));
    let mut findings = differing_flags(&live);

    for check in [starting, stuck, storage, clock, reload, unknown] {
        findings.extend(live.iter().copied().filter_map(check));
    }
    for compare in [versions, configurations, secrets, secret_files, silence_files, logins, budgets]
    {
        findings.extend(compare(&live));
    }
    findings
}

fn starting(Node { name, member, .. }: &Node) -> Option<Finding> {
    (!member.ready && !member.leaving && member.stuck_loop.is_none()).then(|| {
        Finding::new(
            Code::NodeStarting,
            name,
            &format!("Node {name} is starting and sends no notifications yet."),
            "Its web UI may lack some alerts and silences.",
            "Wait. The node's `/-/ready` says what it is waiting for.",
        )
    })
}

fn stuck(Node { name, member, .. }: &Node) -> Option<Finding> {
    Some(tocsin_service::health::host::stuck(name, member.stuck_loop.as_ref()?))
}

fn storage(Node { name, member, .. }: &Node) -> Option<Finding> {
    (!member.disk_ok).then(|| {
        Finding::new(
            Code::StorageFailed,
            name,
            &format!("Node {name} cannot write to its disk."),
            "The disk is full, read-only, broken or does not respond. New alerts and silences are \
             kept in memory and on its peers only.",
            "Free space or repair the disk. The node's log has the error.",
        )
    })
}

fn clock(Node { name, clock_offset_ms, .. }: &Node) -> Option<Finding> {
    let skew = Duration::from_millis(clock_offset_ms.unsigned_abs());
    let side = if *clock_offset_ms > 0 { "ahead" } else { "behind" };

    (skew > SKEW_MAX).then(|| {
        let rounded = span(skew + Duration::from_millis(500));
        Finding::new(
            Code::ClockSkew,
            name,
            &format!("The clock of {name} is {side}."),
            &format!("It differs from the rest of the cluster by {rounded}."),
            "Check the time service (NTP) of the hosts.",
        )
    })
}

fn reload(Node { name, member, reload_errors, .. }: &Node) -> Option<Finding> {
    let errors = first_of(reload_errors)?;
    let place = if member.address.is_empty() { String::new() } else { format!(" on {name}") };

    Some(Finding::new(
        Code::ReloadFailed,
        name,
        &format!("The configuration file could not be loaded{place}."),
        &format!("The previous configuration stays in use. {errors}"),
        "Correct the errors that `tocsin amtool check-config FILE` lists, then reload.",
    ))
}

fn unknown(Node { name, member, report, .. }: &Node) -> Option<Finding> {
    (member.ready && report.is_none()).then(|| {
        Finding::new(
            Code::StatusUnknown,
            name,
            &format!("The health of {name} is unknown."),
            "It has sent no report of its flags, secrets or certificates.",
            "If this lasts, read the log of that node.",
        )
    })
}

/// `1 on a; 2 on b and c`, if the known values differ.
fn compare(nodes: &[&Node], value: impl Fn(&Node) -> Option<String>) -> Option<String> {
    let groups = differing(nodes.iter().filter_map(|node| Some((&*node.name, value(node)?))))?;
    let parts = groups.iter().map(|(value, names)| format!("{value} on {names}"));
    Some(Vec::from_iter(parts).join("; "))
}

fn versions(nodes: &[&Node]) -> Option<Finding> {
    let versions = compare(nodes, |node| Some(node.member.version.clone()))?;

    Some(Finding::new(
        Code::VersionsDiffer,
        "",
        "The nodes run different versions.",
        &format!("The version is {versions}."),
        "Finish the upgrade.",
    ))
}

fn configurations(nodes: &[&Node]) -> Option<Finding> {
    let hashes = compare(nodes, |node| Some(format!("{:016x}", node.member.config?.hash)))?;

    let reports = nodes.iter().filter_map(|node| node.report.as_ref());
    let teams = BTreeSet::from_iter(reports.flat_map(|report| report.teams.keys()));
    let differs = |team: &String| {
        let version = |node: &Node| {
            let hash = node.report.as_ref()?.teams.get(team);
            Some(hash.map_or_else(|| "missing".to_owned(), |hash| format!("{:08x}", hash >> 32)))
        };
        Some(format!(" The file of team {team} is {}.", compare(nodes, version)?))
    };
    let teams = String::from_iter(teams.into_iter().filter_map(differs).take(5));

    Some(Finding::new(
        Code::ConfigDiffers,
        "",
        "The nodes run different configurations.",
        &format!(
            "The hash is {hashes}.{teams} Nodes with the most common configuration notify first."
        ),
        COPY_FILES,
    ))
}

/// `a; another on b and c`, if the digests differ among nodes with otherwise equal configurations.
fn compare_digests(nodes: &[&Node], digest: fn(&PeerReport) -> Option<u64>) -> Option<String> {
    let reports = || nodes.iter().filter_map(|node| Some((&*node.name, node.report.as_ref()?)));
    let groups = reports().find_map(|(_, first)| {
        let alike = reports().filter(|(_, report)| report.config_hash == first.config_hash);
        differing(alike.filter_map(|(name, report)| Some((name, digest(report)?))))
    })?;

    Some(Vec::from_iter(groups.into_iter().map(|(_, names)| names)).join("; another on "))
}

fn secret_files(nodes: &[&Node]) -> Option<Finding> {
    let names = compare_digests(nodes, |report| report.file_names_digest)?;

    Some(Finding::new(
        Code::SecretFilesDiffer,
        "",
        "The nodes use different file paths for a destination or a secret.",
        &format!("A key such as `url_file` or `password_file` has one value on {names}."),
        COPY_FILES,
    ))
}

fn secrets(nodes: &[&Node]) -> Option<Finding> {
    let names = compare_digests(nodes, |report| Some(report.secrets_digest))?;

    Some(Finding::new(
        Code::SecretsDiffer,
        "",
        "The secrets in the nodes' configurations differ.",
        &format!("A password, token or webhook URL has one value on {names}."),
        COPY_FILES,
    ))
}

fn silence_files(nodes: &[&Node]) -> Option<Finding> {
    let all = BTreeSet::from_iter(nodes.iter().flat_map(|node| &node.file_silences)).len();
    let lacking = nodes
        .iter()
        .filter(|node| node.file_silences.len() < all)
        .map(|node| format!("{} lists {} of {all}", node.name, node.file_silences.len()));
    let lacking = Vec::from_iter(lacking).join(", ");

    (!lacking.is_empty()).then(|| {
        Finding::new(
            Code::SilenceFilesDiffer,
            "",
            "The nodes have different silence files.",
            &format!("{lacking}. A silence applies while any node lists it."),
            COPY_FILES,
        )
    })
}

fn logins(nodes: &[&Node]) -> Option<Finding> {
    let digest = |node: &Node| node.report.as_ref()?.logins_digest;
    let groups = differing(nodes.iter().filter_map(|node| Some((&*node.name, digest(node)?))))?;
    let names = Vec::from_iter(groups.into_iter().map(|(_, names)| names)).join("; another on ");

    Some(Finding::new(
        Code::LoginsDiffer,
        "",
        "The nodes' users, passwords, tokens or grants differ.",
        &format!("One version is in effect on {names}. A former login may still work."),
        "Apply the site to all nodes. Without a site, copy the same access file and the same users \
         of `web.yml` to all nodes.",
    ))
}

/// Equal machines report slightly different sizes, and a third more or less changes little.
fn budgets(nodes: &[&Node]) -> Option<Finding> {
    let budget = |node: &Node| node.report.as_ref()?.memory_budget_bytes;
    let all = || nodes.iter().filter_map(|node| budget(node));
    if all().min()? >= all().max()? / 3 * 2 {
        return None;
    }

    let budgets = compare(nodes, |node| Some(format!("{} MiB", budget(node)? >> 20)))?;
    Some(Finding::new(
        Code::MemoryBudgetsDiffer,
        "",
        "The nodes have very different memory budgets.",
        &format!(
            "The budget is {budgets}. Each node stores everything, so the smallest budget decides \
             how much history all nodes keep."
        ),
        "Give the nodes equal memory, or the same --memory.limit.",
    ))
}

fn differing_flags(nodes: &[&Node]) -> Vec<Finding> {
    let reports = nodes.iter().flat_map(|node| &node.report);
    let names = BTreeSet::from_iter(reports.flat_map(|report| report.process.flags.keys()));

    let finding = |flag: &String| {
        let values = compare(nodes, |node| {
            let value = node.report.as_ref()?.process.flags.get(flag)?;
            flags::compared(flag, value)
        })?;

        Some(Finding::new(
            Code::FlagsDiffer,
            flag,
            &format!("The nodes differ in {flag}."),
            &format!("The value is {values}."),
            "Apply the site to all nodes. Without a site, give all nodes the same value, and \
             restart them one at a time.",
        ))
    };
    names.into_iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The codes for ready nodes with these digests; `None` is a node without a report.
    fn codes(digests: &[Option<u64>]) -> Vec<String> {
        let node = |digest: &Option<u64>| Node {
            name: "n".into(),
            member: Member { ready: true, ..Member::new("n") },
            clock_offset_ms: 0,
            reload_errors: Vec::new(),
            file_silences: BTreeSet::new(),
            report: digest
                .map(|secrets_digest| PeerReport { secrets_digest, ..PeerReport::default() }),
        };

        let nodes = Vec::from_iter(digests.iter().map(node));
        findings(&nodes).into_iter().map(|finding| finding.code).collect()
    }

    #[test]
    fn a_node_without_a_report_is_neither_equal_nor_different() {
        assert_eq!(codes(&[Some(1), Some(1)]), [""; 0]);
        assert_eq!(codes(&[Some(1), None]), ["status_unknown"]);
        assert_eq!(codes(&[Some(1), None, Some(2)]), ["status_unknown", "secrets_differ"]);
    }
}
