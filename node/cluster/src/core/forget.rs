//! Forgets a dead member on all nodes, in two rounds: any node may object, then all forget.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tracing::info;

use super::Core;
use crate::base::mono;
use crate::members::view::MemberState;
use crate::wire::message::{Forget, ForgetResponse, Message};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// An address counts as configured for this long after a name last resolved to it.
const RESOLVED_WITHIN: Duration = Duration::from_secs(60);

/// What one node did with a request to forget a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForgetResult {
    /// The node no longer lists the member.
    Forgotten,
    /// The node has forgotten the member, but its `--cluster.peer` still lists the address.
    Configured,
    /// The node is down, or has just heard the member again.
    Unconfirmed,
}

/// Why no node has forgotten the member.
#[derive(Debug, thiserror::Error)]
pub enum ForgetError {
    /// No node that responded knows the name.
    #[error("the cluster has no member named {name:?}; the members are {}", .members.join(", "))]
    Unknown {
        /// The requested name.
        name: String,
        /// The names that this node knows.
        members: Vec<String>,
    },
    /// The member may be alive.
    #[error(
        "{node} heard from the member {seconds}s ago; only a member that has been disconnected for five minutes can be forgotten"
    )]
    Heard {
        /// The objecting node.
        node: String,
        /// The time since the last contact.
        seconds: u64,
    },
}

impl Core {
    pub(crate) async fn forget_everywhere(
        &self,
        name: &str,
    ) -> Result<BTreeMap<String, ForgetResult>, ForgetError> {
        let request = Forget { name: name.to_owned(), ..Forget::default() };
        let mut addresses = BTreeSet::new();
        for (node, response) in self.forget_round(request.clone()).await {
            if let Some(seconds) = response.heard_seconds_ago {
                return Err(ForgetError::Heard { node, seconds });
            }
            addresses.extend(response.addresses);
        }
        if addresses.is_empty() {
            return Err(ForgetError::Unknown { name: request.name, members: self.member_names() });
        }

        let request = Forget { addresses: Vec::from_iter(addresses), commit: true, ..request };
        let responses = self.forget_round(request).await;

        let with_result = |node: String| {
            let result = match responses.get(&node).filter(|it| it.heard_seconds_ago.is_none()) {
                Some(response) if response.is_configured => ForgetResult::Configured,
                Some(_) => ForgetResult::Forgotten,
                None => ForgetResult::Unconfirmed,
            };
            (node, result)
        };
        Ok(self.member_names().into_iter().map(with_result).collect())
    }

    /// Handles a request on this node.
    pub(crate) fn forget(&self, request: &Forget) -> ForgetResponse {
        let Forget { id, name, addresses, commit } = request;
        let mut response = ForgetResponse { id: *id, ..ForgetResponse::default() };

        let unused = self.with_members(|members, now| {
            response.addresses.extend(members.addresses_of(name, now));
            response.heard_seconds_ago = members.heard_recently(name, now).map(|ago| ago.as_secs());
            (*commit && response.heard_seconds_ago.is_none())
                .then(|| members.forget(name, addresses))
        });
        let Some(unused) = unused else { return response };

        response.is_configured = self.options.peers.iter().any(|peer| unused.contains(peer));
        for address in unused.iter().filter_map(|address| address.parse().ok()) {
            let is_recent = |listed_at| mono::now() < listed_at + RESOLVED_WITHIN;
            response.is_configured |=
                self.with_members(|members, _| members.addresses.forget(address, is_recent));
        }

        // Has the stored peers written again, even if the view no longer counted the member.
        self.view.send_modify(|_| {});
        info!(peer = name, "peer removed from the member list");
        response
    }

    /// Sends the request to this node and all connected peers; returns the timely responses.
    async fn forget_round(&self, mut request: Forget) -> BTreeMap<String, ForgetResponse> {
        let id = tocsin_service::host::random();
        request.id = id;

        let mut incoming = self.net.forget_responses.subscribe();
        let mut responses = BTreeMap::from([(self.identity.id.clone(), self.forget(&request))]);
        let asked = self.net.send_to_all(&Message::Forget(request));

        let collect = async {
            while responses.len() <= asked.len() {
                responses.extend(incoming.recv().await.ok().filter(|(_, it)| it.id == id));
            }
        };
        let _some_are_silent = tokio::time::timeout(RESPONSE_TIMEOUT, collect).await;
        responses
    }

    fn member_names(&self) -> Vec<String> {
        let members = self.members.lock();
        let met = members.peers.iter().filter(|(_, peer)| peer.state != MemberState::Left);
        let stored = members.stored.iter().map(|(name, _)| name);

        let names = met.map(|(name, _)| name).chain(stored).chain([&members.me.name]);
        BTreeSet::from_iter(names).into_iter().cloned().collect()
    }
}
