//! Findings about the connections between this node and its peers.

use std::net::IpAddr;

use tocsin_cluster::{Connectivity, Member, MemberState, PeerLink, View};
use tocsin_service::health::{Code, Finding};

use super::members::called;

const TRUST_REMEDY: &str = "Compare `--cluster.secret-file`, `--cluster.label` and \
    `--cluster.tls-config` between the nodes. A node with `--notify.dry-run` can join only other \
    dry-run nodes.";

/// `refusals` are the hosts with which a TLS handshake has failed, and the errors.
pub(super) fn findings(
    view: &View,
    connectivity: &Connectivity,
    refusals: &[(IpAddr, String)],
) -> Vec<Finding> {
    let mut findings = Vec::from_iter(refusals.iter().map(|(host, why)| untrusted(*host, why)));

    for member in &view.members {
        let Some(link) = connectivity.links.get(&member.name) else { continue };
        findings.extend(of_peer(view, member, link));
    }

    for (address, error) in &connectivity.unreached {
        let there = || view.members.iter().filter(|member| member.address == *address);
        if there().all(|member| member.state == MemberState::Left) {
            let name = there().next().map_or(address.clone(), |left| called(view, &left.name));
            let mut finding = not_joined(&name, address, error);
            if let Some(former) = connectivity.former.get(address) {
                finding.remedy = format!(
                    "No `--cluster.peer` lists this former member. Start the node. {}",
                    retire(former)
                );
            }

            findings.push(match is_distrust(error) {
                true => without_trust(finding, address, error),
                false => finding,
            });
        }
    }
    findings
}

fn of_peer(view: &View, peer: &Member, link: &PeerLink) -> Option<Finding> {
    let name = called(view, &peer.name);
    let own_name = called(view, &view.name);
    let address = &peer.address;

    if let Some(rival) = &peer.rival {
        let cause = format!("{} advertises {address} too.", called(view, rival));
        return Some(wrong_address(&name, &cause));
    }

    let distrust = link.error.as_deref().filter(|error| is_distrust(error));
    if let (MemberState::Unreachable | MemberState::Dead, Some(error)) = (peer.state, distrust) {
        return Some(without_trust(unreachable(&name, address, None), address, error));
    }

    Some(match (peer.state, link.incoming, link.outgoing) {
        // A peer that has just connected in both directions is about to become live.
        (MemberState::Left, ..) | (MemberState::Unreachable, true, true) => return None,
        (MemberState::Live, ..) => {
            let error = link.error.as_ref()?;
            wrong_address(
                &name,
                &format!("The node responds at another address, but not at {address}: {error}."),
            )
        }
        (_, true, false) => one_way(&name, address, &own_name),
        (_, false, true) => one_way(&own_name, &view.address, &name),
        (MemberState::Dead, ..) => down(&name, address),
        (MemberState::Unreachable, ..) => unreachable(&name, address, link.error.as_deref()),
    })
}

fn down(name: &str, address: &str) -> Finding {
    Finding::new(
        Code::PeerDown,
        name,
        &format!("Node {name} is down."),
        &format!(
            "{address} refuses connections: the process has stopped, or a firewall rejects them. \
             The other nodes have taken over its notifications."
        ),
        &format!("Start the node or open the port. {}", retire(name)),
    )
}

fn unreachable(name: &str, address: &str, error: Option<&str>) -> Finding {
    Finding::new(
        Code::PeerUnreachable,
        name,
        &format!("Node {name} does not respond."),
        &format!(
            "{address}: {}. Its host is down or frozen, or a firewall or network partition has \
             split the cluster. Both sides of a split notify, which causes duplicates.",
            error.unwrap_or("no response")
        ),
        &format!(
            "Check the host, and allow TCP to the cluster port between all nodes. {}",
            retire(name)
        ),
    )
}

fn retire(name: &str) -> String {
    format!("If the node was replaced or retired, run `tocsin amtool cluster forget {name}`.")
}

/// Both ends derive the same finding.
fn one_way(target: &str, address: &str, source: &str) -> Finding {
    Finding::new(
        Code::PeerOneWay,
        target,
        &format!("{target} reaches {source}, but {source} cannot reach {target}."),
        &format!(
            "A one-way firewall blocks connections to {address}, or {target} advertises the \
             wrong address."
        ),
        &format!("Allow TCP to {address}, or correct `--cluster.advertise-address` on {target}."),
    )
}

fn wrong_address(name: &str, cause: &str) -> Finding {
    Finding::new(
        Code::AdvertiseAddress,
        name,
        &format!("New peers cannot discover {name} at its advertised address."),
        cause,
        "Set `--cluster.advertise-address` to an address at which all peers reach the node.",
    )
}

fn not_joined(name: &str, address: &str, error: &str) -> Finding {
    Finding::new(
        Code::PeerNotJoined,
        name,
        &format!("The expected node {name} is not in the cluster."),
        &format!(
            "{address}: {error}. The node is stopped or refused, a firewall blocks the cluster \
             port, or the address is wrong. A node outside the cluster sends duplicate notifications."
        ),
        "Start the node and allow TCP to its cluster port, or correct `--cluster.peer`.",
    )
}

fn untrusted(host: IpAddr, why: &str) -> Finding {
    Finding::new(
        Code::PeerUntrusted,
        &host.to_string(),
        &format!("A cluster secret or certificate was refused in a handshake with {host}."),
        &format!(
            "Last error: {why}. Nodes that do not trust each other share no state, and send \
             duplicate notifications."
        ),
        TRUST_REMEDY,
    )
}

/// Whether a connection was made, and its handshake refused a secret or a certificate.
fn is_distrust(error: &str) -> bool {
    error.contains("secret") || error.contains("certificate")
}

/// Replaces the guesses of a finding by the known cause.
fn without_trust(finding: Finding, address: &str, error: &str) -> Finding {
    let cause = format!("{address} accepts connections, but {error}.");
    Finding { cause, remedy: TRUST_REMEDY.to_owned(), ..finding }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_for_a_node_that_no_flag_lists_is_to_forget_it() {
        let address = "192.0.2.3:9094".to_owned();
        let mut connectivity = Connectivity::default();
        let remedy = |known: &Connectivity| findings(&View::default(), known, &[]).remove(0).remedy;

        connectivity.unreached.insert(address.clone(), "connection refused".into());
        assert!(remedy(&connectivity).ends_with("correct `--cluster.peer`."));

        connectivity.former.insert(address, "node3".into());
        assert!(remedy(&connectivity).ends_with("`tocsin amtool cluster forget node3`."));
    }

    #[test]
    fn the_working_directions_decide_which_node_is_named() {
        let view = View { name: "a".into(), ..View::default() };

        for (state, incoming, outgoing, expected) in [
            (MemberState::Live, true, true, None),
            (MemberState::Left, false, false, None),
            (MemberState::Dead, false, false, Some("peer_down b")),
            (MemberState::Dead, true, false, Some("peer_one_way b")),
            (MemberState::Unreachable, true, false, Some("peer_one_way b")),
            (MemberState::Unreachable, false, true, Some("peer_one_way a")),
            (MemberState::Unreachable, false, false, Some("peer_unreachable b")),
        ] {
            let peer = Member { state, ..Member::new("b") };
            let finding = of_peer(&view, &peer, &PeerLink { incoming, outgoing, error: None });
            let found = finding.map(|finding| format!("{} {}", finding.code, finding.subject));
            assert_eq!(found.as_deref(), expected);
        }
    }
}
