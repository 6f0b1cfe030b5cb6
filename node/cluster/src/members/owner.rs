//! Ranks: the order in which members notify for a group, by rendezvous hashing.

use std::cmp::Reverse;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::view::{ConfigHash, Member, MemberState, View};

/// A member whose clock is further than this from the median ranks behind.
pub(crate) const CLOCK_OUTLIER_MS: i64 = 5_000;

/// Why a member ranks behind the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RankPenalty {
    /// Its configuration is not the one that most members have.
    Config,
    /// Its clock is far from the median.
    Clock,
    /// Its disk has failed.
    Disk,
    /// It cannot reach a member that one of its peers reaches.
    Link,
}

impl RankPenalty {
    /// The label value of `tocsin_cluster_ranked_behind`.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Config => "config",
            Self::Clock => "clock",
            Self::Disk => "disk",
            Self::Link => "link",
        }
    }
}

/// The order of members for one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rank {
    /// Members before this node: 0 is the owner.
    pub own: usize,
    /// These members ([`Member::node`]), best first.
    pub better: Vec<u64>,
    /// The members after this node.
    pub worse: Vec<u64>,
}

impl Rank {
    /// Whether this node notifies first.
    #[must_use]
    pub fn is_owner(&self) -> bool {
        self.own == 0
    }
}

/// A node's score for a key: the same on every node, so the order needs no common view.
pub(crate) fn score(node: u64, key: &[u8]) -> u64 {
    xxh3_64_with_seed(key, node)
}

/// Ranks the live, ready, not leaving members for `group_key`. This node comes last when it is not among them, so that some node always notifies.
pub(crate) fn rank(view: &View, group_key: &[u8]) -> Rank {
    // A cut link outweighs the other penalties, on which the link's two ends may disagree.
    let place = |member: &Member| {
        let has_cut_link = member.has_cut_link || member.state != MemberState::Live;
        let is_behind = has_cut_link || member.behind.is_some();
        (has_cut_link, is_behind, Reverse((score(member.node, group_key), member.node)))
    };
    let own = view.notifying().find(|member| member.me).map(place);

    // No claim crosses a cut link, so its two ends must not have their turns at the same time.
    let others = view.notifying().filter(|member| !member.me).chain(view.beyond_cut_link());
    let mut others = Vec::from_iter(others.map(|member| (place(member), member.node)));
    others.sort_unstable();
    let own_index = others.partition_point(|(place, _)| own.is_none_or(|own| *place < own));
    let mut others = others.into_iter().map(|(_, node)| node);

    // These members cannot ask this node before they send, so this node lets them go first.
    let one_way = view.notifying_one_way().map(|member| member.node);
    let better = Vec::from_iter(one_way.chain(others.by_ref().take(own_index)));
    Rank { own: better.len(), better, worse: others.collect() }
}

/// Whether two views give the same [`rank`] for every group.
pub(crate) fn have_same_ranks(one: &View, other: &View) -> bool {
    let places = |view: &View| {
        let members =
            view.notifying().chain(view.notifying_one_way()).chain(view.beyond_cut_link());
        let place = |member: &Member| {
            (member.node, member.state, member.has_cut_link, member.behind.is_some())
        };
        Vec::from_iter(members.map(place))
    };
    places(one) == places(other)
}

/// The configuration of most live ready members; of equally frequent ones the one loaded last.
pub(crate) fn leading_config(members: &[Member]) -> Option<u64> {
    let held: Vec<ConfigHash> = members
        .iter()
        .filter(|member| member.state == MemberState::Live && member.ready)
        .filter_map(|member| member.config)
        .collect();
    let weight = |config: &ConfigHash| {
        let same = held.iter().filter(|other| other.hash == config.hash);
        let latest = same.clone().map(|other| other.loaded_hlc).max();
        (same.count(), latest)
    };
    held.iter().max_by_key(|config| weight(config)).map(|config| config.hash)
}

/// Sets why each member ranks behind; returns the leading configuration.
pub(crate) fn mark_behind(members: &mut [Member]) -> Option<u64> {
    let leading = leading_config(members);
    let live = members.iter().filter(|member| member.state == MemberState::Live).count();
    for member in members {
        let foreign = member.config.is_some_and(|config| Some(config.hash) != leading);
        let outlier = live >= 3 && CLOCK_OUTLIER_MS < member.clock_offset_ms.abs();
        member.behind = if !member.disk_ok {
            Some(RankPenalty::Disk)
        } else if outlier {
            Some(RankPenalty::Clock)
        } else if foreign && leading.is_some() {
            Some(RankPenalty::Config)
        } else if member.has_cut_link {
            Some(RankPenalty::Link)
        } else {
            None
        };
    }
    leading
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::view::ClusterStatus;
    use proptest::prelude::*;

    fn member(name: &str) -> Member {
        Member { ready: true, ..Member::new(name) }
    }

    fn view(mut members: Vec<Member>, me: usize) -> View {
        members[me].me = true;
        let leading_config = mark_behind(&mut members);
        View {
            status: ClusterStatus::Ready,
            position: me,
            live: members.len(),
            leading_config,
            members,
            ..View::default()
        }
    }

    fn owner(members: &[Member], key: &[u8]) -> Option<String> {
        (0..members.len())
            .find(|me| rank(&view(members.to_vec(), *me), key).is_owner())
            .map(|me| members[me].name.clone())
    }

    proptest! {
        #[test]
        fn all_agree_on_an_order(key in proptest::collection::vec(any::<u8>(), 0..20)) {
            let members: Vec<_> = ["a", "b", "c", "d"].map(member).into();
            let mut ranks: Vec<_> = (0..4).map(|me| rank(&view(members.clone(), me), &key).own).collect();
            ranks.sort_unstable();
            prop_assert_eq!(ranks, vec![0, 1, 2, 3]);
        }

        #[test]
        fn a_removal_moves_only_the_groups_of_the_removed(key in proptest::collection::vec(any::<u8>(), 0..20), gone in 0usize..4) {
            let mut members: Vec<_> = ["a", "b", "c", "d"].map(member).into();
            let before = owner(&members, &key).unwrap();
            let removed = members.remove(gone);
            let after = owner(&members, &key).unwrap();
            prop_assert!(before == removed.name || before == after);
        }
    }

    #[test]
    fn a_peer_that_cannot_connect_to_this_node_goes_first() {
        let mut members: Vec<_> = ["a", "b"].map(member).into();
        members[1].state = MemberState::Unreachable;
        let unreachable = view(members.clone(), 0);
        members[1].is_one_way = true;
        let one_way = view(members, 0);

        assert_eq!([&unreachable, &one_way].map(|view| rank(view, b"group").own), [0, 1]);
        assert!(!have_same_ranks(&unreachable, &one_way));
    }

    #[test]
    fn every_group_has_an_owner_although_one_link_is_one_way() {
        // Node b cannot connect to node c.
        let view_of = |me: usize| {
            let mut members: Vec<_> = ["a", "b", "c"].map(member).into();
            if me > 0 {
                members[3 - me].state = MemberState::Unreachable;
                members[1].is_one_way = me == 2;
            }
            view(members, me)
        };

        for key in 0..100_u8 {
            assert!((0..3).any(|me| rank(&view_of(me), &[key]).is_owner()), "{key}");
        }
    }

    #[test]
    fn the_node_that_sees_both_ends_of_a_cut_link_goes_first_and_the_ends_go_in_turn() {
        let view_of = |me: usize| {
            let mut members: Vec<_> = ["a", "b", "c"].map(member).into();
            members[2].disk_ok = false;
            for (end, member) in members[..2].iter_mut().enumerate() {
                member.has_cut_link = me == end || me == 2;
                if !member.has_cut_link {
                    member.state = MemberState::Unreachable;
                }
            }
            view(members, me)
        };

        for key in 0..100_u8 {
            let ranks = [0, 1, 2].map(|me| rank(&view_of(me), &[key]).own);
            assert!(matches!(ranks, [1, 2, 0] | [2, 1, 0]), "{key}: {ranks:?}");
        }
    }

    #[test]
    fn an_end_of_a_cut_link_that_loses_its_last_peer_owns_every_group() {
        let mut members: Vec<_> = ["a", "b", "c"].map(member).into();
        members[0].has_cut_link = true;
        members[1].state = MemberState::Unreachable;
        members[2].state = MemberState::Dead;
        let view = view(members, 0);

        assert!((0..100_u8).all(|key| rank(&view, &[key]).is_owner()));
    }

    #[test]
    fn configurations_are_mixed_if_a_member_in_any_contact_has_another() {
        let is_mixed = |change: fn(&mut Member)| {
            let mut members: Vec<_> = ["a", "b"].map(member).into();
            members[0].config = Some(ConfigHash { hash: 1, loaded_hlc: 1 });
            members[1].config = Some(ConfigHash { hash: 2, loaded_hlc: 1 });
            members[1].state = MemberState::Dead;
            change(&mut members[1]);
            view(members, 0).has_mixed_configs()
        };

        assert!(!is_mixed(|_| {}));
        assert!(is_mixed(|member| member.state = MemberState::Live));
        assert!(is_mixed(|member| member.is_one_way = true));
        assert!(is_mixed(|member| member.is_heard = true));
    }

    #[test]
    fn ranks_change_with_who_may_notify_and_not_with_a_measured_clock() {
        let keeps_ranks = |change: fn(&mut Member)| {
            let mut members: Vec<_> = ["a", "b", "c"].map(member).into();
            let before = view(members.clone(), 0);
            change(&mut members[1]);
            have_same_ranks(&before, &view(members, 0))
        };
        assert!(keeps_ranks(|member| member.clock_offset_ms = 3));
        assert!(!keeps_ranks(|member| member.state = MemberState::Unreachable));
        assert!(!keeps_ranks(|member| member.leaving = true));
        assert!(!keeps_ranks(|member| member.ready = false));
        assert!(!keeps_ranks(|member| member.disk_ok = false));
    }

    #[test]
    fn groups_are_spread() {
        let members: Vec<_> = ["a", "b", "c"].map(member).into();
        let owned = (0..3000u32)
            .filter(|key| owner(&members, &key.to_be_bytes()).as_deref() == Some("a"))
            .count();
        assert!((850..1150).contains(&owned), "{owned}");
    }

    #[test]
    fn a_minority_configuration_ranks_behind_even_if_newer() {
        let mut members: Vec<_> = ["a", "b", "c"].map(member).into();
        for (member, (hash, loaded_hlc)) in members.iter_mut().zip([(1, 1), (1, 2), (2, 3)]) {
            member.config = Some(ConfigHash { hash, loaded_hlc });
        }
        let view = view(members, 2);
        assert_eq!(view.members[2].behind, Some(RankPenalty::Config));
        assert!((0..50u32).all(|key| rank(&view, &key.to_be_bytes()).own == 2));
    }

    #[test]
    fn of_two_configurations_the_later_leads() {
        let mut members: Vec<_> = ["a", "b"].map(member).into();
        members[0].config = Some(ConfigHash { hash: 1, loaded_hlc: 1 });
        members[1].config = Some(ConfigHash { hash: 2, loaded_hlc: 2 });
        assert_eq!(leading_config(&members), Some(2));
    }

    #[test]
    fn only_live_ready_members_have_a_say_in_the_configuration() {
        let mut members: Vec<_> = ["a", "b", "c"].map(member).into();
        for (member, hash) in members.iter_mut().zip([1, 2, 2]) {
            member.config = Some(ConfigHash { hash, loaded_hlc: 1 });
        }
        members[1].ready = false;
        members[2].state = MemberState::Dead;
        assert_eq!(leading_config(&members), Some(1));
    }

    #[test]
    fn some_node_always_notifies() {
        let mut alone = member("a");
        alone.disk_ok = false;
        alone.ready = false;
        assert!(rank(&view(vec![alone], 0), b"key").is_owner());
    }

    #[test]
    fn a_clock_outlier_needs_three_to_be_seen() {
        let mut members: Vec<_> = ["a", "b", "c"].map(member).into();
        members[0].clock_offset_ms = -6_000;
        assert_eq!(view(members.clone(), 1).members[0].behind, Some(RankPenalty::Clock));
        members.pop();
        assert_eq!(view(members, 1).members[0].behind, None);
    }
}
