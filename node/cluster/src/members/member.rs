//! Members and their states (live, unreachable, dead, left), derived from connections, Pings and Pongs. Opens no connection.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::addresses::Addresses;
use super::credentials::CredentialDigests;
use super::ingest_gap::IngestGap;
use super::known::KnownNodes;
use super::owner;
use super::view::{ClusterStatus, ConfigHash, Member, MemberState, View};

/// A member that is not live, or whose records have not come since it is back, makes the cluster split for this long.
pub(crate) const PARTITIONED_FOR: Duration = Duration::from_hours(1);
/// An offset is uncertain by half its round trip. A Ping that a partition held up measures nothing.
const OFFSET_ROUND_TRIP_MAX: Duration = Duration::from_secs(2);

/// A member counts as new for this long after it became live.
const NEW_FOR: Duration = Duration::from_secs(10);
/// Linux repeats a lost segment this long after its acknowledgement was due, or later.
const RETRANSMIT_MIN: Duration = Duration::from_millis(200);
/// The wait for an answer to a claim grows to this many times its usual length at most.
const CLAIM_WAITS_MAX: u32 = 4;

/// Status that a node sends of itself. Within an incarnation the greater `version` is newer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Status {
    pub(crate) version: u64,
    pub(crate) ready: bool,
    pub(crate) leaving: bool,
    pub(crate) credentials: Option<CredentialDigests>,
    /// How often the node has loaded credentials.
    pub(crate) credential_loads: u64,
    pub(crate) config: Option<ConfigHash>,
    pub(crate) disk_failed: bool,
    /// While an event loop is stuck, the node does not count as ready.
    pub(crate) stuck_loop: Option<String>,
    pub(crate) ingest_gap: IngestGap,
    pub(crate) clock_offset_ms: i64,
    /// How many live, ready members the node sees.
    pub(crate) ready_members: u64,
    /// See [`Member::has_cut_link`].
    pub(crate) has_cut_link: bool,
    pub(crate) requires_logins: bool,
    /// The node and all of its live peers require logins.
    pub(crate) is_closed: bool,
}

/// The connections between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum ConnectionKind {
    ControlOut,
    ControlIn,
    DataOut,
    DataIn,
}

/// A peer as its handshake describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct PeerInfo {
    pub(crate) id: String,
    pub(crate) incarnation: u64,
    pub(crate) address: String,
    pub(crate) version: String,
}

/// A node other than this one.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    pub(crate) node: u64,
    pub(crate) incarnation: u64,
    pub(crate) address: String,
    pub(crate) software: String,
    pub(crate) status: Status,
    pub(crate) state: MemberState,
    /// Open connections and their numbers. A line may have two: a second one is opened when the first is silent.
    lines: BTreeSet<(ConnectionKind, u64)>,
    pub(crate) last_pong: Option<Duration>,
    pub(crate) last_ping: Option<Duration>,
    /// When this node sent the last Ping that the peer has answered.
    pub(crate) confirmed_ping: Option<Duration>,
    /// Its latest health report.
    pub(crate) report: Option<Bytes>,
    /// When it last opened its control connection.
    connected_at: Option<Duration>,
    /// When it was last live, or first seen.
    pub(crate) last_live: Duration,
    refused: bool,
    left: bool,
    pub(crate) offset_ms: Option<i64>,
    pub(crate) round_trip: Option<Duration>,
    /// The longest of late: halved with each shorter one.
    worst_round_trip: Duration,
    live_since: Duration,
    /// Whether it has ever been live.
    pub(crate) was_live: bool,
}

/// A change of a member's state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusChange {
    pub(crate) id: String,
    pub(crate) node: u64,
    pub(crate) from: Option<MemberState>,
    pub(crate) to: MemberState,
}

pub(crate) struct Members {
    pub(crate) me: Member,
    pub(crate) my_status: Status,
    network: bool,
    unreachable_after: Duration,
    forget_after: Duration,
    pub(crate) peers: BTreeMap<String, Peer>,
    /// Members that the previous run stored and that have not connected since.
    pub(crate) stored: Vec<(String, SocketAddr)>,
    pub(crate) known: KnownNodes,
    /// `None` without a cluster port.
    pub(crate) listening_since: Option<Duration>,
    pub(crate) addresses: Arc<Addresses>,
    /// Configured names that have never resolved, with the time of the start.
    pub(super) unresolved: BTreeMap<String, Duration>,
    next_line: u64,
    /// Ends of members that have restarted, for the next tick.
    restarted: Vec<StatusChange>,
}

impl Members {
    pub(crate) fn new(me: Member, network: bool, unreachable: Duration, forget: Duration) -> Self {
        Self {
            me,
            my_status: Status::default(),
            network,
            unreachable_after: unreachable,
            forget_after: forget,
            peers: BTreeMap::new(),
            stored: Vec::new(),
            known: KnownNodes::default(),
            listening_since: None,
            addresses: Arc::default(),
            unresolved: BTreeMap::new(),
            next_line: 0,
            restarted: Vec::new(),
        }
    }

    /// Adds a configured name that should resolve to a member's address.
    pub(crate) fn expect_name(&mut self, name: &str, now: Duration) {
        self.unresolved.insert(name.to_owned(), now);
    }

    /// The name has resolved: its addresses count from now on.
    pub(crate) fn resolved(&mut self, name: &str) {
        self.unresolved.remove(name);
    }

    /// Whether the name is in use: by this node, or by another incarnation whose connections are alive.
    pub(crate) fn conflicts(&self, info: &PeerInfo, now: Duration) -> bool {
        if info.id == self.me.name {
            return true;
        }
        self.peers.get(&info.id).is_some_and(|peer| {
            let fresh = |at: Option<Duration>| {
                at.is_some_and(|at| now.saturating_sub(at) < self.unreachable_after)
            };
            let open = peer.has(ConnectionKind::ControlIn);
            peer.incarnation != info.incarnation
                && open
                && fresh(peer.last_ping.max(peer.connected_at))
        })
    }

    /// A connection has passed its handshake; returns its number. `None`: it belongs to an older incarnation than the connected one.
    pub(crate) fn opened(
        &mut self,
        line: ConnectionKind,
        info: &PeerInfo,
        now: Duration,
    ) -> Option<u64> {
        let stale = self.peers.get(&info.id).is_some_and(|peer| {
            info.incarnation < peer.incarnation
                && (peer.has(ConnectionKind::ControlIn) || peer.has(ConnectionKind::ControlOut))
        });
        if stale {
            return None;
        }
        if let Ok(address) = info.address.parse() {
            self.known.note(&info.id, address);
        }

        self.next_line += 1;
        let number = self.next_line;
        let peer = self.peers.entry(info.id.clone()).or_insert_with(|| Peer::new(info, now));
        if peer.incarnation != info.incarnation {
            // A restart: status and connections of the previous incarnation are void.
            let was_live = peer.was_live;
            let state = peer.state;
            *peer = Peer::new(info, now);
            peer.was_live = was_live;
            peer.state = state;
            if state == MemberState::Live {
                peer.state = MemberState::Dead;
                let (id, node) = (info.id.clone(), peer.node);
                self.restarted.push(StatusChange {
                    id,
                    node,
                    from: Some(state),
                    to: MemberState::Dead,
                });
            }
        }
        peer.left = false;
        peer.refused = false;
        peer.address.clone_from(&info.address);
        peer.software.clone_from(&info.version);
        peer.lines.insert((line, number));
        if line == ConnectionKind::ControlIn {
            peer.connected_at = Some(now);
        }
        Some(number)
    }

    /// The connection has ended; returns whether it was the last of its line.
    pub(crate) fn closed(&mut self, id: &str, line: ConnectionKind, number: u64) -> bool {
        let Some(peer) = self.peers.get_mut(id) else { return false };
        peer.lines.remove(&(line, number)) && !peer.has(line)
    }

    pub(crate) fn is_open(&self, id: &str, line: ConnectionKind) -> bool {
        self.peers.get(id).is_some_and(|peer| peer.has(line))
    }

    pub(crate) fn pong(&mut self, id: &str, now: Duration, round_trip: Duration, offset_ms: i64) {
        if let Some(peer) = self.peers.get_mut(id) {
            peer.last_pong = Some(now);
            peer.round_trip = Some(round_trip);
            peer.worst_round_trip = round_trip.max(peer.worst_round_trip / 2);
            if round_trip <= OFFSET_ROUND_TRIP_MAX {
                peer.offset_ms = Some(offset_ms);
            }
        }
    }

    pub(crate) fn pinged(&mut self, id: &str, now: Duration) {
        if let Some(peer) = self.peers.get_mut(id) {
            peer.last_ping = Some(now);
        }
    }

    /// Takes a node's status, unless a newer one is known or it comes from another incarnation.
    pub(crate) fn update_status(&mut self, id: &str, incarnation: u64, status: Status) {
        if let Some(peer) = self.peers.get_mut(id)
            && peer.incarnation == incarnation
            && peer.status.version < status.version
        {
            peer.status = status;
        }
    }

    /// Stores a node's health report, unless it comes from another incarnation.
    pub(crate) fn update_report(&mut self, sender: &PeerInfo, report: &[u8]) {
        if let Some(peer) = self.peers.get_mut(&sender.id)
            && peer.incarnation == sender.incarnation
        {
            // A copy does not keep the connection's read buffer alive.
            peer.report = Some(Bytes::copy_from_slice(report));
        }
    }

    /// The member's address has refused two connections in a row.
    pub(crate) fn refused(&mut self, id: &str) {
        if let Some(peer) = self.peers.get_mut(id) {
            peer.refused = !peer.has(ConnectionKind::ControlOut);
        }
    }

    pub(crate) fn left(&mut self, id: &str) {
        if let Some(peer) = self.peers.get_mut(id) {
            peer.left = true;
        }
    }

    /// Restarts timers after a stall, during which nothing was received. A member that was not live before has yet to answer.
    pub(crate) fn restart_timers(&mut self, now: Duration) {
        for peer in self.peers.values_mut() {
            if peer.state == MemberState::Live {
                (peer.last_pong, peer.last_ping) = (Some(now), Some(now));
            }
            peer.connected_at = peer.connected_at.map(|_| now);
        }
    }

    /// When the first live peer becomes unreachable, unless it responds before.
    pub(crate) fn next_timeout(&self) -> Option<Duration> {
        let live = self.peers.values().filter(|peer| peer.state == MemberState::Live);
        let last_heard = live.filter_map(|peer| peer.last_pong.min(peer.last_ping)).min()?;

        Some(last_heard + self.unreachable_after)
    }

    /// Updates all states to `now`; returns the changes.
    pub(crate) fn tick(&mut self, now: Duration) -> Vec<StatusChange> {
        let mut changes = std::mem::take(&mut self.restarted);
        let (bound, forget) = (self.unreachable_after, self.forget_after);
        let live = self.peers.values().filter(|peer| peer.state == MemberState::Live);
        let taken: BTreeSet<String> = live.map(|peer| peer.address.clone()).collect();
        for (id, peer) in &mut self.peers {
            // Another live node has its address: it was replaced.
            peer.left |= peer.state != MemberState::Live
                && peer.lines.is_empty()
                && taken.contains(&peer.address);
            let before =
                (peer.was_live || peer.state != MemberState::Unreachable).then_some(peer.state);
            let after = peer.state_at(now, bound);
            if after == MemberState::Live {
                peer.last_live = now;
                if peer.state != MemberState::Live {
                    peer.was_live = true;
                    peer.live_since = now;
                }
            }
            if before != Some(after) && (before.is_some() || after != MemberState::Unreachable) {
                let (id, node) = (id.clone(), peer.node);
                changes.push(StatusChange { id, node, from: before, to: after });
            }
            peer.state = after;
        }
        self.peers.retain(|_, peer| {
            !peer.lines.is_empty() || now.saturating_sub(peer.last_live) < forget
        });
        self.unresolved.retain(|_, since| now.saturating_sub(*since) < PARTITIONED_FOR);
        changes
    }

    pub(crate) fn view(&self, now: Duration) -> View {
        let mut members: Vec<Member> = self
            .peers
            .iter()
            .map(|(id, peer)| peer.member(id, now, self.unreachable_after))
            .collect();
        let mut me = self.me.clone();
        me.apply(&self.my_status);
        members.push(me);
        members.sort_by(|a, b| a.name.cmp(&b.name));
        let leading_config = owner::mark_behind(&mut members);
        let rivals: Vec<_> = members.iter().map(|member| self.rival(member, &members)).collect();
        members.iter_mut().zip(rivals).for_each(|(member, rival)| member.rival = rival);
        let live: Vec<_> =
            members.iter().filter(|member| member.state == MemberState::Live).collect();
        let position = live.iter().position(|member| member.me).unwrap_or(0);
        let unreached = self.missing(now).len();
        let staying = members.iter().filter(|member| member.state != MemberState::Left).count();
        let missing = |peer: &Peer| {
            !matches!(peer.state, MemberState::Live | MemberState::Left)
                && now.saturating_sub(peer.last_live) < PARTITIONED_FOR
        };
        let status = match (self.network, self.my_status.ready) {
            (false, _) => ClusterStatus::Disabled,
            (true, false) => ClusterStatus::Settling,
            (true, true) => ClusterStatus::Ready,
        };
        // Live peers only: the ingest gap of a member that died before the clocks were set back may
        // lie in the future.
        let peers = self.peers.values().filter(|peer| peer.state == MemberState::Live);
        let statuses = peers.map(|peer| &peer.status).chain([&self.my_status]);
        View {
            status,
            name: self.me.name.clone(),
            address: self.me.address.clone(),
            position,
            live: live.len(),
            known: staying + unreached,
            is_partitioned: unreached > 0 || self.peers.values().any(missing),
            leading_config,
            ingest_gaps: statuses.map(|status| status.ingest_gap).collect(),
            members,
        }
    }

    fn rival(&self, member: &Member, members: &[Member]) -> Option<String> {
        let is_here = |member: &Member| {
            let lines = [ConnectionKind::ControlIn, ConnectionKind::ControlOut];
            member.me || lines.iter().any(|line| self.is_open(&member.name, *line))
        };
        let is_rival = |other: &&Member| {
            other.address == member.address && other.name != member.name && is_here(other)
        };
        let rival = members.iter().find(is_rival).filter(|_| is_here(member));
        rival.map(|rival| rival.name.clone())
    }

    /// This node's clock minus the median of all live ones, in milliseconds; `None` with fewer than three clocks.
    pub(crate) fn clock_offset(&self) -> Option<i64> {
        let live = self.peers.values().filter(|peer| peer.state == MemberState::Live);
        let mut offsets: Vec<i64> = live.filter_map(|peer| peer.offset_ms).chain([0]).collect();
        offsets.sort_unstable();
        let median = offsets.get(offsets.len() / 2).filter(|_| 3 <= offsets.len());
        median.map(|median| -median)
    }

    /// Whether a ready peer sees more than `ready_members`.
    pub(crate) fn has_better_connected_peer(&self, ready_members: u64) -> bool {
        let mut live = self.peers.values().filter(|peer| peer.state == MemberState::Live);
        live.any(|peer| peer.status.ready && peer.status.ready_members > ready_members)
    }

    /// A configured name that has never resolved.
    pub(crate) fn unresolved(&self) -> Option<&str> {
        self.unresolved.keys().next().map(String::as_str)
    }
}

impl Peer {
    fn new(info: &PeerInfo, now: Duration) -> Self {
        Self {
            node: crate::base::record::key_hash(info.id.as_bytes()),
            incarnation: info.incarnation,
            address: info.address.clone(),
            software: info.version.clone(),
            status: Status::default(),
            state: MemberState::Unreachable,
            lines: BTreeSet::new(),
            last_pong: None,
            last_ping: None,
            confirmed_ping: None,
            report: None,
            connected_at: None,
            last_live: now,
            refused: false,
            left: false,
            offset_ms: None,
            round_trip: None,
            worst_round_trip: Duration::ZERO,
            live_since: now,
            was_live: false,
        }
    }

    /// How long to wait for its response to a claim: `wait`, or up to four times that if it is new,
    /// slow or far away. The time covers one lost packet.
    pub(crate) fn claim_timeout(&self, wait: Duration, now: Duration) -> Duration {
        if now.saturating_sub(self.live_since) < NEW_FOR {
            return wait * CLAIM_WAITS_MAX;
        }
        (self.worst_round_trip * 3 + RETRANSMIT_MIN).clamp(wait, wait * CLAIM_WAITS_MAX)
    }

    /// How long ago it was last heard; zero while it is connected.
    pub(super) fn silent_for(&self, now: Duration) -> Duration {
        if !self.lines.is_empty() {
            return Duration::ZERO;
        }
        now.saturating_sub(self.last_ping.max(self.last_pong).unwrap_or(self.last_live))
    }

    fn has(&self, line: ConnectionKind) -> bool {
        self.lines.range((line, 0)..=(line, u64::MAX)).next().is_some()
    }

    fn state_at(&self, now: Duration, bound: Duration) -> MemberState {
        let fresh = |at: Option<Duration>| at.is_some_and(|at| now.saturating_sub(at) < bound);
        let answers = fresh(self.last_pong) && fresh(self.last_ping);
        let both = self.has(ConnectionKind::ControlOut) && self.has(ConnectionKind::ControlIn);
        if self.left {
            MemberState::Left
        } else if self.refused && !self.has(ConnectionKind::ControlOut) {
            MemberState::Dead
        } else if answers && (both || self.state == MemberState::Live) {
            // A live member whose connection broke may reconnect in time.
            MemberState::Live
        } else if self.state == MemberState::Dead && !both {
            MemberState::Dead
        } else {
            MemberState::Unreachable
        }
    }

    fn member(&self, id: &str, now: Duration, bound: Duration) -> Member {
        let is_fresh = |at: Option<Duration>| at.is_some_and(|at| now.saturating_sub(at) < bound);
        let responds = self.has(ConnectionKind::ControlOut) && is_fresh(self.last_pong);
        let pings = self.has(ConnectionKind::ControlIn) && is_fresh(self.last_ping);
        let is_missing = !matches!(self.state, MemberState::Live | MemberState::Left);

        let mut member = Member {
            address: self.address.clone(),
            state: self.state,
            is_one_way: responds && is_missing && !self.has(ConnectionKind::ControlIn),
            is_heard: pings && is_missing,
            version: self.software.clone(),
            ..Member::new(id)
        };
        member.apply(&self.status);
        member
    }
}

impl Member {
    fn apply(&mut self, status: &Status) {
        self.ready = status.ready && status.stuck_loop.is_none();
        self.stuck_loop.clone_from(&status.stuck_loop);
        self.leaving = status.leaving;
        self.has_cut_link = status.has_cut_link;
        self.config = status.config;
        self.disk_ok = !status.disk_failed;
        self.clock_offset_ms = status.clock_offset_ms;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUND: Duration = Duration::from_secs(4);

    fn secs(n: u64) -> Duration {
        Duration::from_secs(100 + n)
    }

    fn me() -> Member {
        let peer = Peer::new(&PeerInfo { id: "me".into(), ..PeerInfo::default() }, secs(0));
        peer.member("me", secs(0), BOUND)
    }

    fn members() -> Members {
        let me = Member { me: true, state: MemberState::Live, ..me() };
        Members::new(me, true, BOUND, Duration::from_hours(6))
    }

    fn info(incarnation: u64) -> PeerInfo {
        PeerInfo { id: "b".into(), incarnation, address: "127.0.0.1:2".into(), version: "1".into() }
    }

    fn state(members: &Members) -> Option<MemberState> {
        members.peers.get("b").map(|peer| peer.state)
    }

    /// A peer with both control connections, a Ping and a Pong.
    fn live() -> (Members, u64) {
        let mut members = members();
        let out = members.opened(ConnectionKind::ControlOut, &info(1), secs(0)).unwrap();
        members.opened(ConnectionKind::ControlIn, &info(1), secs(0));
        members.pinged("b", secs(0));
        members.pong("b", secs(0), Duration::from_millis(1), 0);
        members.tick(secs(0));
        assert_eq!(state(&members), Some(MemberState::Live));
        (members, out)
    }

    #[test]
    fn live_needs_both_directions_a_pong_and_a_ping() {
        let mut members = members();
        members.opened(ConnectionKind::ControlOut, &info(1), secs(0));
        members.pong("b", secs(0), Duration::from_millis(1), 0);
        members.tick(secs(0));
        assert_eq!(state(&members), Some(MemberState::Unreachable));
        members.opened(ConnectionKind::ControlIn, &info(1), secs(0));
        members.tick(secs(0));
        // Connected, but no Ping came yet.
        assert_eq!(state(&members), Some(MemberState::Unreachable));
        members.pinged("b", secs(0));
        let changes = members.tick(secs(0));
        assert_eq!(state(&members), Some(MemberState::Live));
        assert_eq!((changes[0].from, changes[0].to), (None, MemberState::Live));
    }

    #[test]
    fn connected_members_are_not_forgotten() {
        let (mut members, out) = live();
        members.tick(secs(7 * 3600));
        assert_eq!(state(&members), Some(MemberState::Unreachable));
        members.closed("b", ConnectionKind::ControlOut, out);
        let (line, number) = *members.peers["b"].lines.first().unwrap();
        members.tick(secs(14 * 3600));
        assert!(members.closed("b", line, number));
        members.tick(secs(14 * 3600));
        assert_eq!(state(&members), None);
    }

    #[test]
    fn silence_makes_unreachable_after_four_seconds() {
        let (mut members, _) = live();
        members.tick(secs(3));
        assert_eq!(state(&members), Some(MemberState::Live));
        members.tick(secs(4));
        assert_eq!(state(&members), Some(MemberState::Unreachable));
        assert!(members.view(secs(4)).is_partitioned);
        assert_eq!(members.view(secs(4)).known, 2);
        assert_eq!(members.view(secs(4)).present().count(), 1);
    }

    #[test]
    fn a_stall_of_this_node_changes_no_members_state() {
        for (last_tick, expected) in [(3, MemberState::Live), (4, MemberState::Unreachable)] {
            let (mut members, _) = live();
            members.tick(secs(last_tick));
            members.restart_timers(secs(60));
            assert!(members.tick(secs(60)).is_empty());
            assert_eq!(state(&members), Some(expected));
        }
    }

    #[test]
    fn a_refused_connection_is_death_only_after_the_old_one_closed() {
        let (mut members, out) = live();
        members.refused("b");
        members.tick(secs(1));
        assert_eq!(state(&members), Some(MemberState::Live));
        assert!(members.closed("b", ConnectionKind::ControlOut, out));
        members.refused("b");
        members.tick(secs(1));
        assert_eq!(state(&members), Some(MemberState::Dead));
    }

    #[test]
    fn a_broken_connection_alone_is_no_death() {
        let (mut members, out) = live();
        members.closed("b", ConnectionKind::ControlOut, out);
        members.tick(secs(1));
        assert_eq!(state(&members), Some(MemberState::Live));
    }

    #[test]
    fn of_two_connections_of_a_line_either_may_close() {
        let (mut members, first) = live();
        let second = members.opened(ConnectionKind::ControlOut, &info(1), secs(1)).unwrap();
        assert!(!members.closed("b", ConnectionKind::ControlOut, second));
        assert!(members.is_open("b", ConnectionKind::ControlOut));
        assert!(members.closed("b", ConnectionKind::ControlOut, first));
        assert!(!members.is_open("b", ConnectionKind::ControlOut));
    }

    #[test]
    fn a_member_that_left_is_no_split() {
        let (mut members, _) = live();
        members.left("b");
        members.tick(secs(1));
        let view = members.view(secs(1));
        assert!(!view.is_partitioned);
        assert_eq!((view.live, view.known), (1, 1));
    }

    #[test]
    fn a_name_is_in_use_while_its_first_incarnation_is_alive() {
        let (mut members, _) = live();
        assert!(members.conflicts(&info(2), secs(1)));
        assert!(!members.conflicts(&info(1), secs(1)));
        assert!(!members.conflicts(&info(2), secs(9)));
        members.opened(ConnectionKind::ControlIn, &info(2), secs(9));
        members.tick(secs(9));
        assert_ne!(state(&members), Some(MemberState::Live));
    }

    #[test]
    fn a_late_connection_of_an_old_incarnation_changes_nothing() {
        let (mut members, _) = live();
        members.opened(ConnectionKind::ControlOut, &info(2), secs(5));
        members.opened(ConnectionKind::ControlIn, &info(2), secs(5));
        assert_eq!(members.opened(ConnectionKind::ControlOut, &info(1), secs(6)), None);
        assert!(members.is_open("b", ConnectionKind::ControlIn));
    }

    #[test]
    fn the_status_of_an_old_incarnation_is_ignored() {
        let (mut members, _) = live();
        let status = Status { version: 9, ready: true, ..Status::default() };
        members.update_status("b", 0, status.clone());
        assert!(!members.peers["b"].status.ready);
        members.update_status("b", 1, status);
        assert!(members.peers["b"].status.ready);
    }

    #[test]
    fn a_name_counts_as_known_until_it_resolves() {
        let mut members = members();
        members.expect_name("b.example:9094", secs(0));
        assert_eq!((members.view(secs(0)).known, members.view(secs(0)).is_partitioned), (2, true));
        assert_eq!(members.unresolved(), Some("b.example:9094"));
        members.resolved("b.example:9094");
        assert_eq!((members.view(secs(0)).known, members.view(secs(0)).is_partitioned), (1, false));
    }

    #[test]
    fn a_member_replaced_at_its_address_has_left() {
        let (mut members, out) = live();
        members.closed("b", ConnectionKind::ControlOut, out);
        members.closed("b", ConnectionKind::ControlIn, out + 1);
        let new = PeerInfo { id: "c".into(), ..info(1) };
        members.opened(ConnectionKind::ControlOut, &new, secs(5));
        members.opened(ConnectionKind::ControlIn, &new, secs(5));
        members.pinged("c", secs(5));
        members.pong("c", secs(5), Duration::from_millis(1), 0);
        members.tick(secs(5));
        assert_eq!(state(&members), Some(MemberState::Unreachable));
        members.tick(secs(5));
        assert_eq!(state(&members), Some(MemberState::Left));
        let view = members.view(secs(5));
        assert_eq!((view.live, view.known, view.is_partitioned), (2, 2, false));
    }

    #[test]
    fn a_quick_restart_is_reported_as_a_death() {
        let (mut members, _) = live();
        members.opened(ConnectionKind::ControlOut, &info(2), secs(1));
        members.opened(ConnectionKind::ControlIn, &info(2), secs(1));
        members.pinged("b", secs(1));
        members.pong("b", secs(1), Duration::from_millis(1), 0);
        let told: Vec<_> = members.tick(secs(1)).iter().map(|change| change.to).collect();
        assert_eq!(told, vec![MemberState::Dead, MemberState::Live]);
    }

    #[test]
    fn claims_wait_longer_for_a_new_or_slow_member() {
        let (mut members, _) = live();
        members.tick(secs(3));
        let (wait, ms) = (Duration::from_millis(250), Duration::from_millis);
        let timeout = |members: &Members, at| members.peers["b"].claim_timeout(wait, secs(at));
        assert_eq!((timeout(&members, 9), timeout(&members, 10)), (wait * 4, wait));
        for (round_trip, expected) in [(ms(200), ms(800)), (ms(1), ms(500)), (ms(5_000), wait * 4)]
        {
            members.pong("b", secs(3), round_trip, 0);
            assert_eq!(timeout(&members, 10), expected);
        }
    }

    #[test]
    fn position_is_by_name_among_the_live() {
        let (mut members, _) = live();
        assert_eq!(members.view(secs(0)).position, 1);
        members.left("b");
        members.tick(secs(1));
        assert_eq!(members.view(secs(1)).position, 0);
    }
}
