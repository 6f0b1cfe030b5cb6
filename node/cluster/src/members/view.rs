//! The cluster as this node sees it: plain values for ranks, status, headers and pages.

use super::ingest_gap::IngestGap;
use super::owner::RankPenalty;
use crate::base::record::key_hash;

/// State of a member, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum MemberState {
    /// Control connections in both directions and a recent Pong.
    Live,
    /// No Pong for too long.
    Unreachable,
    /// Its address refuses connections.
    Dead,
    /// It has announced its end.
    Left,
}

impl MemberState {
    /// The label value of `tocsin_cluster_peer_state`.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Live => "live",
            Self::Unreachable => "unreachable",
            Self::Dead => "dead",
            Self::Left => "left",
        }
    }
}

/// The hash of a configuration and when its node loaded it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfigHash {
    /// Hash of what was parsed.
    pub hash: u64,
    /// Hybrid clock of the load: of equally frequent hashes the later one leads.
    pub loaded_hlc: u64,
}

/// One node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its node id: `--cluster.peer-name`, or the random one of its first start.
    pub name: String,
    /// Hash of the name, as in [`crate::Stamp::node`].
    pub node: u64,
    /// `host:port` that it advertises.
    pub address: String,
    /// Whether it is this node.
    pub me: bool,
    /// Its state; this node itself is always live.
    pub state: MemberState,
    /// It responds on this node's connections, but cannot connect to this node. It gets this
    /// node's records at once, and this node gets its records only by digest syncs.
    pub is_one_way: bool,
    /// Its pings arrive, but it is not live, because this node cannot connect to it.
    pub is_heard: bool,
    /// It reports that one of its peers reaches more members than it does.
    pub has_cut_link: bool,
    /// Whether it is ready and may notify.
    pub ready: bool,
    /// The name of its event loop that is stuck, if any.
    pub stuck_loop: Option<String>,
    /// Whether it is about to leave.
    pub leaving: bool,
    /// Its version, empty when not known.
    pub version: String,
    /// Its configuration, when known.
    pub config: Option<ConfigHash>,
    /// Whether its disk works.
    pub disk_ok: bool,
    /// Its clock minus the median of the cluster, in milliseconds, as it measures itself.
    pub clock_offset_ms: i64,
    /// Why it ranks behind the others, if it does.
    pub behind: Option<RankPenalty>,
    /// Another connected node that advertises the same address, at which only one of them can be reached.
    pub rival: Option<String>,
}

impl Member {
    /// A live member of which only the name is known.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            node: key_hash(name.as_bytes()),
            address: String::new(),
            me: false,
            state: MemberState::Live,
            is_one_way: false,
            is_heard: false,
            has_cut_link: false,
            ready: false,
            stuck_loop: None,
            leaving: false,
            version: String::new(),
            config: None,
            disk_ok: true,
            clock_offset_ms: 0,
            behind: None,
            rival: None,
        }
    }

    fn takes_turns(&self) -> bool {
        self.ready && !self.leaving
    }
}

/// Status of the cluster in the API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClusterStatus {
    /// No network.
    #[default]
    Disabled,
    /// Not ready yet.
    Settling,
    /// Ready.
    Ready,
}

impl ClusterStatus {
    /// Alertmanager's word.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Disabled => "disabled",
            Self::Settling => "settling",
            Self::Ready => "ready",
        }
    }
}

/// The answer of `/-/ready`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ready {
    /// Not yet, or no longer; the text says why.
    No(String),
    /// All steps are done.
    Yes,
}

impl Ready {
    /// Whether it is [`Ready::Yes`].
    #[must_use]
    pub fn is_ready(&self) -> bool {
        *self == Self::Yes
    }

    /// Why it is not ready; empty when it is.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::No(reason) => reason,
            Self::Yes => "",
        }
    }
}

/// The cluster as this node sees it. A new one is made at every change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// Disabled, settling or ready.
    pub status: ClusterStatus,
    /// This node's id.
    pub name: String,
    /// `host:port` that this node advertises, with the real port; empty without network.
    pub address: String,
    /// All members that are not forgotten, this node too, sorted by name.
    pub members: Vec<Member>,
    /// Index of this node among the live members by name.
    pub position: usize,
    /// Live members, this node too.
    pub live: usize,
    /// Members that have not left, and configured addresses and names not reached yet.
    pub known: usize,
    /// Whether reports of alerts may be missing here: a member that has not left is not live, or is back and its records have not come yet. For
    /// an hour at most.
    pub is_partitioned: bool,
    /// Configuration hash of most live ready nodes.
    pub leading_config: Option<u64>,
    /// The latest ingest gap that each live member knows.
    pub ingest_gaps: Vec<IngestGap>,
}

impl View {
    /// Live members, as Alertmanager's status shows them.
    pub fn present(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.state == MemberState::Live)
    }

    /// The members that take turns to notify.
    pub fn notifying(&self) -> impl Iterator<Item = &Member> {
        self.present().filter(|member| member.takes_turns())
    }

    /// If no peer can connect to this node: the members that notify without regard to it. With a
    /// live peer there are none, or the members could wait for each other in a circle.
    pub(crate) fn notifying_one_way(&self) -> impl Iterator<Item = &Member> {
        let is_alone = self.notifying().all(|member| member.me);
        let members = self.members.iter();
        members.filter(move |member| is_alone && member.is_one_way && member.takes_turns())
    }

    /// If this node has a cut link: the members that may notify at the link's other end.
    pub(crate) fn beyond_cut_link(&self) -> impl Iterator<Item = &Member> {
        let has_cut_link = self.me().is_some_and(|me| me.has_cut_link)
            && self.notifying().any(|member| !member.has_cut_link);

        self.members.iter().filter(move |member| {
            has_cut_link
                && member.takes_turns()
                && matches!(member.state, MemberState::Unreachable | MemberState::Dead)
        })
    }

    /// Whether the members whose ledgers reach this node have different configurations.
    #[must_use]
    pub fn has_mixed_configs(&self) -> bool {
        let is_in_contact = |member: &&Member| {
            member.state == MemberState::Live || member.is_one_way || member.is_heard
        };
        let members = self.members.iter().filter(is_in_contact).filter(|one| one.takes_turns());

        let mut hashes = members.filter_map(|member| Some(member.config?.hash));
        hashes.next().is_some_and(|first| hashes.any(|hash| hash != first))
    }

    /// Members that are dead or unreachable, and addresses never reached, for Alertmanager's `failed_peers`.
    #[must_use]
    pub fn failed(&self) -> usize {
        self.known.saturating_sub(self.live)
    }

    /// Whether nodes that are missing here may be running: there is a split, and not only because of dead members.
    #[must_use]
    pub fn may_be_partitioned(&self) -> bool {
        let dead = self.members.iter().filter(|member| member.state == MemberState::Dead).count();
        self.is_partitioned && (dead == 0 || dead < self.failed())
    }

    /// The ingest gap after which sources still get time to resend their alerts at `now_ms` (wall
    /// milliseconds); of several, the one with most time.
    #[must_use]
    pub fn ingest_gap(&self, now_ms: i64) -> Option<IngestGap> {
        let recent =
            self.ingest_gaps.iter().copied().filter(|ingest_gap| ingest_gap.is_recent(now_ms));
        recent.max_by_key(|ingest_gap| ingest_gap.grace_until_ms)
    }

    /// This node among the members.
    #[must_use]
    pub fn me(&self) -> Option<&Member> {
        self.members.iter().find(|member| member.me)
    }
}
