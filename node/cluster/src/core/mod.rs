//! State that all parts of a node's cluster share. Runs no loop and opens no socket.

pub(crate) mod forget;
mod keyring;
pub(crate) mod net;
mod refusals;
mod rounds;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tocsin_service::host::cadence::Cadence;
use tocsin_service::metrics::Registry;
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::base::change::Change;
use crate::base::clocks::Clocks;
use crate::base::mono;
use crate::base::options::Options;
use crate::base::record::{self, Record};
use crate::core::net::Net;
use crate::members::ingest_gap::IngestGap;
use crate::members::member::{Members, Status, StatusChange};
use crate::members::metrics::Counts;
use crate::members::owner::{RankPenalty, have_same_ranks};
use crate::members::view::{Member, MemberState, Ready, View};
use crate::state::{State, Writer};
use crate::store::{Identity, Notice, Stage, Store};
use crate::writes::claim::{Claims, TurnChange};
use crate::writes::push::Link;
use crate::writes::wait::{Deadlines, Durability, FIRST_COPY_TIMEOUT, Outcome, Wait};

/// Interval of the tick that detects stalls. Other timers fire with a tick.
pub(crate) const TICK: Duration = Duration::from_secs(1);

pub(crate) struct Core {
    pub(crate) options: Options,
    pub(crate) identity: Identity,
    /// Hash of this node's id.
    pub(crate) node: u64,
    pub(crate) state: Arc<State>,
    pub(crate) store: Arc<dyn Store>,
    pub(crate) clocks: Clocks,
    pub(crate) deadlines: Deadlines,
    pub(crate) members: Mutex<Members>,
    pub(crate) links: Mutex<BTreeMap<String, Arc<Link>>>,
    pub(crate) view: watch::Sender<Arc<View>>,
    pub(crate) ready: watch::Sender<Ready>,
    /// False while this node may lack records and must not notify.
    pub(crate) caught_up: watch::Sender<bool>,
    /// False until a starting node has compared its clock; no record is merged or expired until
    /// then.
    pub(crate) clock_checked: watch::Sender<bool>,
    /// Count of the ticks that detect stalls.
    pub(crate) ticks: watch::Sender<u64>,
    /// The ingest gap of the previous run.
    pub(crate) stored_ingest_gap: IngestGap,
    pub(crate) started_at: Duration,
    pub(crate) cadence: Cadence,
    /// Raised at each change of this node's status, which is then sent at once.
    pub(crate) status_changed: watch::Sender<u64>,
    pub(crate) claims: Arc<Claims>,
    pub(crate) counts: Counts,
    pub(crate) registry: Arc<Registry>,
    pub(crate) net: Net,
    pub(crate) stop: CancellationToken,
}

/// Records that a digest sync reads and merges.
pub(crate) trait Replica: Send + Sync {
    fn state(&self) -> &State;
    fn now_ms(&self) -> i64;
    /// Merges and stores records; returns how many were newer.
    fn receive(&self, records: Vec<Record>) -> usize;
}

impl Replica for Core {
    fn state(&self) -> &State {
        &self.state
    }

    fn now_ms(&self) -> i64 {
        self.clocks.agreed.now().as_millisecond()
    }

    fn receive(&self, records: Vec<Record>) -> usize {
        self.receive_then(records, None)
    }
}

/// The batches in which changes are pushed to peers.
fn encode(changes: &[Change]) -> Vec<Bytes> {
    record::split(changes, |change| &change.record)
        .map(|part| record::batch(part.iter().map(|change| &change.record)))
        .collect()
}

fn ms(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

/// Logs when this node begins or ceases to rank behind the others.
fn log_rank_change(before: &View, after: &View) {
    let behind = |view: &View| view.me().and_then(|me| me.behind);
    let (before, why) = (behind(before), behind(after));
    if before == why {
        return;
    }
    let live = after.live;
    match why {
        Some(RankPenalty::Config) => {
            let same = |member: &&Member| {
                member.state == MemberState::Live
                    && member.config.map(|config| config.hash) == after.leading_config
            };
            let others = after.members.iter().filter(same).count();

            // Every reload passes through this state. A lasting difference is a finding.
            info!(others, live, "other nodes run a different configuration, so they send first");
        }
        Some(RankPenalty::Clock) => {
            warn!(
                live,
                "this node's clock differs from the cluster's, so other nodes send notifications \
                 first; check NTP"
            );
        }
        Some(RankPenalty::Disk) => {
            warn!(
                live,
                "storage failed on this node, so other nodes send notifications first; check the \
                 disk"
            );
        }
        Some(RankPenalty::Link) => {
            warn!(
                live,
                "a peer reaches more cluster members than this node, so that peer sends \
                 notifications first; check the network"
            );
        }
        None => info!(live, "this node has recovered and sends its share of notifications again"),
    }
}

/// Logs when two nodes begin to advertise the same address.
fn log_rivals(before: &View, after: &View) {
    for Member { name, address, rival, .. } in &after.members {
        let is_known = |old: &Member| old.name == *name && old.rival == *rival;
        if let Some(rival) = rival.as_ref().filter(|rival| name < *rival)
            && !before.members.iter().any(is_known)
        {
            warn!(
                address,
                peer = name,
                other = rival,
                "two nodes advertise the same address, so only one of them is reachable; check \
                 their --cluster.advertise-address"
            );
        }
    }
}

impl Core {
    /// Time by this machine's clock.
    pub(crate) fn machine_ms(&self) -> i64 {
        self.clocks.machine.now().as_millisecond()
    }

    pub(crate) async fn wait_clock_checked(&self) {
        // The sender lives as long as this node.
        let _ = self.clock_checked.subscribe().wait_for(|is_checked| *is_checked).await;
    }

    /// Spawns a task that ends when this node stops.
    pub(crate) fn spawn(
        &self,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> tokio::task::JoinHandle<()> {
        let stop = self.stop.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = task => {}
                () = stop.cancelled() => {}
            }
        })
    }

    /// Links to all peers that have ever been connected.
    pub(crate) fn links(&self) -> Vec<Arc<Link>> {
        self.links.lock().values().cloned().collect()
    }

    /// The link to a peer, made if absent.
    pub(crate) fn link(&self, id: &str) -> Arc<Link> {
        let mut links = self.links.lock();
        Arc::clone(links.entry(id.to_owned()).or_insert_with(|| {
            Arc::new(Link::new(
                id,
                self.options.queue_bytes,
                Arc::clone(&self.counts.messages_pruned),
            ))
        }))
    }

    /// Writes, stores and pushes records; returns what to wait for.
    pub(crate) fn write<R>(
        &self,
        durability: Durability,
        f: impl FnOnce(&mut Writer<'_>) -> R,
    ) -> (R, Option<oneshot::Receiver<Outcome>>) {
        let (value, put) = self.state.write(self.now_ms(), f);
        if put.is_empty() {
            return (value, None);
        }
        (value, self.spread(durability, put))
    }

    fn spread(
        &self,
        durability: Durability,
        put: Vec<Change>,
    ) -> Option<oneshot::Receiver<Outcome>> {
        let (wanted, bound) = match durability {
            Durability::Alerts | Durability::Attempt => {
                (self.options.write_acks, self.options.write_timeout)
            }
            Durability::Silences => (usize::MAX, self.options.silence_timeout),
            Durability::Log => (usize::MAX, self.options.write_timeout),
            Durability::NoWait => (0, Duration::ZERO),
        };
        let links = self.links();
        let batches = if links.is_empty() { Vec::new() } else { encode(&put) };
        if durability == Durability::NoWait {
            links.iter().for_each(|link| link.push(&batches, None));
            self.store.append(put, None);
            return None;
        }
        let now = mono::now();
        let answering: Vec<bool> = links.iter().map(|link| link.answers(now, bound)).collect();
        let asked = answering.iter().filter(|answers| **answers).count();
        let live = links.iter().filter(|link| link.is_live()).count();
        let (wait, outcome) = Wait::new(durability, asked, live, wanted);
        for (link, answers) in links.iter().zip(answering) {
            link.push(&batches, answers.then(|| Arc::clone(&wait)));
        }
        let waiting = Arc::clone(&wait);
        let call = Box::new(move |done| waiting.disk(done));
        // A notification that was sent is not undone by waiting.
        let stage = if durability == Durability::Log { Stage::Written } else { Stage::Synced };
        self.store.append(put, Some(Notice { stage, call }));
        self.deadlines.add(&wait, bound);
        if durability == Durability::Silences {
            self.deadlines.add(&wait, FIRST_COPY_TIMEOUT);
        }
        Some(outcome)
    }

    /// Merges records of a peer and stores the newer ones. `written` is called once they survive a crash of this process, in the order of the calls.
    pub(crate) fn receive_then(&self, records: Vec<Record>, written: Option<Notice>) -> usize {
        let won = self.state.merge_all(records, self.now_ms());
        let count = won.len();
        self.store.append(won, written);
        count
    }

    /// Changes members, updates their states and publishes the new view.
    pub(crate) fn with_members<R>(&self, f: impl FnOnce(&mut Members, Duration) -> R) -> R {
        let now = mono::now();
        // Published under the lock, so that no older view follows a newer one.
        let mut members = self.members.lock();
        if self.counts.is_stalled(now) {
            // Nothing was received during the stall; the next tick requests a catch-up.
            members.restart_timers(now);
        }
        let value = f(&mut members, now);
        members.tick(now).iter().for_each(|change| self.member_changed(change));
        let mut view = members.view(now);
        view.is_partitioned |= self.net.rounds.lacks_records(now);
        let keeps_ranks = have_same_ranks(&self.view.borrow(), &view);
        self.view.send_if_modified(|current| {
            let differs = **current != view;
            if differs {
                log_rank_change(current, &view);
                log_rivals(current, &view);
                *current = Arc::new(view);
            }
            differs
        });
        if !keeps_ranks {
            // Fails only when nobody listens.
            let _ = self.claims.turns.send(TurnChange::Ranks);
        }
        value
    }

    fn member_changed(&self, change: &StatusChange) {
        self.link(&change.id).set_live(change.to == MemberState::Live);
        self.counts.member_changed(change);
        if self.net.rounds.member_changed(change) {
            // At once: a peer must not be seen live while this node counts as caught up.
            self.caught_up.send_replace(false);
        }
        let peer = change.id.as_str();
        match (change.from, change.to) {
            (None, MemberState::Live) => info!(peer, "peer joined"),
            (_, MemberState::Live) => info!(peer, "peer is back"),
            (_, MemberState::Left) => info!(peer, "peer left"),
            (_, MemberState::Dead) => warn!(
                peer,
                "peer is dead: its address refuses connections; check that the node is running"
            ),
            // It has connected, and not answered yet.
            (Some(MemberState::Left), MemberState::Unreachable) => {
                info!(peer, "peer is restarting");
            }
            (_, MemberState::Unreachable) => {
                warn!(peer, "peer is unreachable; check its host and the network");
            }
        }
        if change.to != MemberState::Live {
            self.claims.wake_waiting();
        } else if change.from.is_some() {
            // Records that it sent before may have reached only some peers.
            self.links().iter().filter(|link| link.is_live()).for_each(|link| link.request_sync());
        }
    }

    /// Changes this node's status and has it sent to peers.
    pub(crate) fn set_status(&self, f: impl FnOnce(&mut Status)) {
        let changed = self.with_members(|members, _| {
            let mut status = members.my_status.clone();
            f(&mut status);
            let changed = status != members.my_status;
            if changed {
                status.version += 1;
                members.my_status = status;
            }
            changed
        });
        if changed {
            self.status_changed.send_modify(|count| *count += 1);
        }
    }

    pub(crate) fn status(&self) -> Status {
        self.members.lock().my_status.clone()
    }

    /// Notes an ingest gap that is over now: expired alerts count as firing for a while, since
    /// reports of them may have been missed. `ahead`: how far the clock is about to be set forward.
    /// If peers did get the reports, resolved notifications are only delayed.
    pub(crate) fn note_ingest_gap(&self, ahead: Duration) {
        let now_ms = self.now_ms().saturating_add(ms(ahead));
        let until_ms = now_ms.saturating_add(ms(self.options.expiry_hold));
        self.set_ingest_gap(IngestGap::before(now_ms, until_ms).after(self.status().ingest_gap));
    }

    /// Moves an ingest gap that lies in the future because the cluster's time was set back.
    pub(crate) fn move_ingest_gap_back(&self, by: Duration) {
        let (now_ms, ingest_gap) = (self.now_ms(), self.status().ingest_gap);
        if ingest_gap.grace_until_ms <= now_ms || ingest_gap.is_recent(now_ms) {
            return;
        }
        self.set_ingest_gap(ingest_gap.earlier(ms(by)));
    }

    /// Publishes the ingest gap and stores it for the next start.
    fn set_ingest_gap(&self, ingest_gap: IngestGap) {
        self.set_status(|status| status.ingest_gap = ingest_gap);
        if let Some(storage) = &self.options.storage {
            ingest_gap.keep(storage, &self.options.unreadable);
        }
    }

    /// Publishes that this node is ready. If no other node is, reports of alerts may have been
    /// missed: that is an ingest gap. Peers get both in one status: they may become ready because
    /// of it.
    pub(crate) fn set_ready(&self) {
        if self.status().ready {
            return;
        }
        let is_ready =
            |member: &Member| !member.me && member.ready && member.state == MemberState::Live;
        let cold = !self.view.borrow().members.iter().any(is_ready);
        let now_ms =
            self.machine_ms().saturating_sub(self.members.lock().clock_offset().unwrap_or(0));
        let start_ms = now_ms.saturating_sub(ms(mono::now().saturating_sub(self.started_at)));
        let until_ms = now_ms.saturating_add(ms(self.options.expiry_hold));
        let mut ingest_gap = IngestGap::before(start_ms, until_ms);
        if let Some(storage) = self.options.storage.as_ref().filter(|_| cold) {
            ingest_gap = ingest_gap.after(self.stored_ingest_gap);
            ingest_gap.keep(storage, &self.options.unreadable);
        }
        self.set_status(|status| {
            status.ready = true;
            if cold {
                status.ingest_gap = ingest_gap;
            }
        });
        self.ready.send_replace(Ready::Yes);
    }
}
