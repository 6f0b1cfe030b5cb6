//! What the connections of one node share.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, broadcast, mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::keyring::Keyring;
use super::refusals::Refusals;
use super::rounds::Rounds;
use crate::base::error::Exit;
use crate::base::mono;
use crate::base::options::Logins;
use crate::members::addresses::Addresses;
use crate::wire::bridge::Bridge;
use crate::wire::message::{ClaimAnswer, ForgetResponse, Message};
use crate::wire::network::Network;
use crate::wire::tls::Tls;

/// How long a peer that did not answer a claim in time counts as slow.
const SLOW_FOR: Duration = Duration::from_secs(5);

pub(crate) struct Net {
    /// Outgoing control connections by node id, with their numbers.
    pub(crate) controls: Mutex<BTreeMap<String, (u64, mpsc::Sender<Message>)>>,
    pub(crate) addresses: Arc<Addresses>,
    /// This node's health report, which Pings carry.
    pub(crate) report: Mutex<Bytes>,
    pub(crate) rounds: Rounds,
    pub(crate) refusals: Mutex<Refusals>,
    /// Receivers of the answers to a claim, by the claim's id.
    pub(crate) answers: Mutex<HashMap<u64, mpsc::Sender<(String, ClaimAnswer)>>>,
    pub(crate) next_claim: AtomicU64,
    /// Responses to requests to forget a member, with the name of the responding node.
    pub(crate) forget_responses: broadcast::Sender<(String, ForgetResponse)>,
    /// Peers that did not answer a claim in time, and until when they count as slow.
    slow: Mutex<HashMap<String, Duration>>,
    /// Ends listening and dialling before this node leaves.
    pub(crate) closing: CancellationToken,
    pub(crate) leave_acks: Notify,
    /// This node has another address: gossip must say so.
    pub(crate) moved: Notify,
    pub(crate) bridge: OnceLock<Arc<Bridge>>,
    pub(super) keyring: Mutex<Keyring>,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) runtime: OnceLock<tokio::runtime::Handle>,
    /// Since when peers refuse this node because its name is in use.
    pub(crate) name_in_use: Mutex<Option<Duration>>,
    pub(crate) exit: watch::Sender<Option<Exit>>,
    pub(crate) logins: Mutex<Logins>,
    /// This node has been ready beside a live peer.
    pub(crate) has_joined: AtomicBool,
    /// A peer has refused this node, because the peer does not list this node's address.
    pub(crate) is_unlisted: AtomicBool,
    /// This node has refused a node whose address it does not list.
    pub(crate) peer_refused: Notify,
    logged: Mutex<HashMap<&'static str, Duration>>,
}

impl Net {
    pub(crate) fn new(
        network: Arc<dyn Network>,
        addresses: Arc<Addresses>,
        logins: Logins,
    ) -> Self {
        Self {
            network,
            controls: Mutex::default(),
            addresses,
            report: Mutex::default(),
            rounds: Rounds::default(),
            refusals: Mutex::default(),
            answers: Mutex::default(),
            next_claim: AtomicU64::new(1),
            forget_responses: broadcast::Sender::new(64),
            slow: Mutex::default(),
            closing: CancellationToken::new(),
            leave_acks: Notify::new(),
            moved: Notify::new(),
            bridge: OnceLock::new(),
            keyring: Mutex::default(),
            runtime: OnceLock::new(),
            name_in_use: Mutex::default(),
            exit: watch::Sender::new(None),
            logins: Mutex::new(logins),
            has_joined: AtomicBool::new(false),
            is_unlisted: AtomicBool::new(false),
            peer_refused: Notify::new(),
            logged: Mutex::default(),
        }
    }

    /// Sends to every connected peer whose queue has room; returns their ids.
    pub(crate) fn send_to_all(&self, message: &Message) -> Vec<String> {
        let controls = self.controls.lock();
        let told = controls.iter().filter(|(_, (_, tx))| tx.try_send(message.clone()).is_ok());
        told.map(|(id, _)| id.clone()).collect()
    }

    pub(crate) fn has_controls(&self) -> bool {
        !self.controls.lock().is_empty()
    }

    /// Peers that recently did not answer a claim in time.
    pub(crate) fn slow(&self) -> HashSet<String> {
        let now = mono::now();
        let mut slow = self.slow.lock();
        slow.retain(|_, until| now < *until);
        slow.keys().cloned().collect()
    }

    pub(crate) fn mark_slow(&self, ids: impl Iterator<Item = String>) {
        let until = mono::now() + SLOW_FOR;
        self.slow.lock().extend(ids.map(|id| (id, until)));
    }

    /// `None` on a simulated network, which needs no TLS.
    pub(crate) fn tls(&self) -> std::io::Result<Option<Arc<Tls>>> {
        match self.keyring.lock().tls.clone() {
            None if self.network.is_open() => Err(std::io::ErrorKind::NotConnected.into()),
            tls => Ok(tls),
        }
    }

    /// Whether a message of this sort may be logged: once a minute.
    pub(crate) fn may_log(&self, what: &'static str) -> bool {
        let now = mono::now();
        let mut logged = self.logged.lock();
        let due =
            logged.get(what).is_none_or(|at| Duration::from_secs(60) <= now.saturating_sub(*at));
        if due {
            logged.insert(what, now);
        }
        due
    }
}
