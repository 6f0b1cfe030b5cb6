//! Times are seconds. A firing post of an evaluator is valid for 240 of them.

use proptest::prelude::*;

use super::*;
use crate::time::Offset;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn post(sender: Sender, start: Option<i64>, end: Option<i64>) -> Post {
    let [start, end] = [start, end].map(|time| time.map(at).map(SenderTime::posted));

    Post { start, end, sender, offsets: Offsets::default() }
}

fn arrival(now: i64) -> Arrival {
    let (resolve_timeout, flush_within) = (Duration::from_mins(5), Duration::from_mins(5));
    let coverage = IngestCoverage::COMPLETE;

    Arrival { now: at(now), resolve_timeout, flush_within, coverage, is_synced: true }
}

/// The record of one alert on one node.
#[derive(Clone, Copy, Default)]
struct Record(Option<Times>);

impl Record {
    fn post(self, now: i64, post: Post) -> Self {
        Self(read(self.0.as_ref(), &post, &arrival(now)).map(|one| one.times).or(self.0))
    }

    fn script(self, now: i64, start: Option<i64>, end: Option<i64>) -> Self {
        self.post(now, post(Sender::Script, start, end))
    }

    /// Each post is its arrival, its start and its end.
    fn posts(self, sender: Sender, posts: &[(i64, i64, i64)]) -> Self {
        let next = |record: Self, &(now, start, end)| {
            record.post(now, post(sender, Some(start), Some(end)))
        };

        posts.iter().fold(self, next)
    }

    fn evaluator(self, posts: &[(i64, i64, i64)]) -> Self {
        self.posts(Sender::Evaluator, posts)
    }

    fn times(self) -> Times {
        self.0.unwrap()
    }

    fn span(self) -> (i64, i64) {
        (self.times().starts_at.as_second(), self.times().ends_at.as_second())
    }

    fn fires(self) -> bool {
        !self.times().is_resolved()
    }

    /// What both nodes keep of this version and a later one.
    fn joined(self, later: Self) -> Self {
        reconcile(&later.times(), &self.times()).map_or(later, |(_, times)| Self(Some(times)))
    }
}

const NEW: Record = Record(None);

/// After each of an evaluator's posts, `F` if the alert fires and `r` if it is resolved.
#[track_caller]
fn check_states(posts: &[(i64, i64, i64)], expected: &str) {
    let state = |count| if NEW.evaluator(&posts[..count]).fires() { 'F' } else { 'r' };

    assert_eq!(String::from_iter((1..=posts.len()).map(state)), expected);
}

/// The firing posts of a clock that is 6 minutes behind, one each minute from `from` on.
fn slow_posts(from: i64, count: i64) -> Vec<(i64, i64, i64)> {
    let arrivals = (0..count).map(|minute| from + 60 * minute);

    arrivals.map(|now| (now, from - 360, now - 120)).collect()
}

#[test]
fn missing_times_follow_from_the_arrival() {
    let timeless = NEW.script(1000, None, None);
    assert_eq!((timeless.span(), timeless.times().end_kind), ((1000, 1300), EndKind::TimedOut));
    assert_eq!(timeless.script(1060, None, None).span(), (1000, 1360));

    let ended = NEW.script(1000, None, Some(990));
    assert_eq!((ended.span(), ended.fires()), ((990, 990), false));

    let valid = NEW.script(1000, None, Some(1400));
    assert_eq!(valid.span(), (1000, 1400));
    assert_eq!(valid.script(1060, None, Some(1460)).span(), (1000, 1460));
}

#[test]
fn each_time_keeps_the_offset_of_its_post() {
    let mut record = NEW;

    for (start, end, offsets, expected) in [
        (900, 1300, [120, 330], [120, 330]),
        (900, 1200, [-60, -60], [-60, 330]),
        (910, 1400, [0, -60], [-60, -60]),
    ] {
        let [start_offset, end_offset] = offsets.map(Offset::of_minutes);
        let offsets = Offsets { start: start_offset, end: end_offset };
        record =
            record.post(1000, Post { offsets, ..post(Sender::Script, Some(start), Some(end)) });

        let Offsets { start, end } = record.times().offsets;
        assert_eq!([start, end].map(Offset::minutes), expected);
    }
}

#[test]
fn an_end_just_ahead_is_a_resolution_and_replaces_a_later_end() {
    let firing = NEW.script(1000, Some(1000), Some(4600));
    let state = |end| firing.script(1100, Some(1000), Some(end));

    assert_eq!((state(1102).span().1, state(1102).fires()), (1102, false));
    assert_eq!((state(1103).span().1, state(1103).fires()), (4600, true));
}

#[test]
fn an_earlier_end_wins_over_a_timeout_but_not_over_another_end() {
    let end = |first| NEW.script(1000, Some(1000), first).script(1020, Some(1010), Some(1100));

    assert_eq!([None, Some(1300)].map(|first| end(first).span()), [(1000, 1100), (1000, 1300)]);
}

#[test]
fn an_alert_that_fires_after_its_end_is_a_new_episode() {
    let again = NEW.posts(Sender::Script, &[(1000, 1000, 1100), (1200, 1200, 1400)]);
    assert_eq!((again.span(), again.times().received_at), ((1200, 1400), at(1200)));

    let resolved = again.script(1250, Some(1200), Some(1250));
    assert_eq!((resolved.span(), resolved.times().received_at), ((1200, 1250), at(1200)));
}

#[test]
fn an_alert_that_was_only_posted_as_resolved_was_never_received_as_firing() {
    let record = NEW.posts(Sender::Script, &[(1100, 1000, 1100), (1102, 1002, 1102)]);

    assert_eq!((record.times().received_at, record.span().1), (at(1102), 1102));
}

#[test]
fn a_resolution_after_an_expiry_keeps_the_later_end() {
    let record = NEW.posts(Sender::Script, &[(1000, 1000, 1100), (1110, 1000, 1050)]);

    assert_eq!((record.span().1, record.fires()), (1100, false));
}

#[test]
fn a_resent_resolution_without_a_duration_keeps_the_start() {
    let posts = [(1000, 1000, 1300), (1100, 1100, 1100), (1110, 1100, 1100), (1120, 1100, 1100)];
    let resolved = NEW.posts(Sender::GrafanaDataSource, &posts);

    assert_eq!(resolved.span(), (1000, 1100));
    assert_eq!(resolved.script(1130, Some(1100), Some(1400)).span().0, 1100);
}

#[test]
fn a_post_is_always_the_younger() {
    let record = NEW.posts(Sender::Script, &[(5000, 0, 9000), (1000, 0, 9000)]);

    assert_eq!(record.times().updated_at, Timestamp::new(5000, 1_000_000).unwrap());
}

#[test]
fn only_a_start_after_an_expiry_ends_a_gap() {
    let expiring = NEW.script(0, Some(0), Some(100));
    let resolved = NEW.script(100, Some(0), Some(100));

    // The record, the post's arrival, start and end, whether the node is synced, and the gap.
    for (record, (now, start, end), is_synced, has_gap) in [
        (expiring, (200, Some(150), 900), false, true),
        (expiring, (200, None, 900), true, true),
        (expiring, (200, None, 900), false, false),
        (expiring, (200, Some(0), 900), true, false),
        (expiring, (50, Some(150), 900), true, false),
        (expiring, (200, Some(150), 160), true, false),
        (resolved, (200, Some(150), 900), true, false),
    ] {
        let arrival = Arrival { is_synced, ..arrival(now) };
        let reading = read(record.0.as_ref(), &post(Sender::Script, start, Some(end)), &arrival);

        let expected = has_gap.then_some(Gap { expired_at: at(100), posted_at: at(now) });
        assert_eq!(reading.unwrap().times.continuity.gap, expected);
    }
}

#[test]
fn the_resolutions_of_blind_replicas_act_once_and_the_last_one_closes() {
    for (a, b, c) in [(0, 5, 10), (10, 5, 0), (0, 0, 0)] {
        let firing =
            [(a, a, a + 240), (b, b, b + 240), (c, c, c + 240)].map(|(_, s, e)| (10, s, e));
        let first = [(30, a, 30), (35, b, 35), (85, c, 325)];
        let resent = [(105, a, 30), (110, b, 35), (160, c, 400), (180, a, 30), (185, b, 35)];
        let last = [(190, c, 190), (255, a, 30)];

        check_states(&[&firing[..], &first, &resent, &last].concat(), "FFFrrFFFFFFrr");
    }
}

#[test]
fn the_resolution_of_an_earlier_outage_changes_nothing() {
    let earlier = (200, 5, 105);
    let firing = NEW.evaluator(&[(0, 0, 240), (100, 0, 100), (130, 130, 370)]);
    assert_eq!(firing.evaluator(&[earlier]).times(), firing.times());

    let resolved = firing.evaluator(&[(160, 130, 160)]);
    assert_eq!(resolved.evaluator(&[earlier]).times(), resolved.times());

    // As in Alertmanager, the last post of any other sender wins.
    assert!(!firing.posts(Sender::Script, &[earlier]).fires());
}

#[test]
fn a_replicas_late_post_belongs_to_the_outage_that_its_peer_has_posted() {
    let by_peer = NEW.evaluator(&[(0, 0, 240), (60, 0, 60)]);

    let times = by_peer.evaluator(&[(68, 8, 308), (68, 8, 68)]).times();

    let outage = times.continuity.missed_outage.unwrap();
    assert_eq!(outage.starts_at.at_face_value(), at(0), "so the ledger knows the outage");
}

#[test]
fn a_late_copy_of_a_firing_post_revives_nothing() {
    let resolved = NEW.evaluator(&[(75, 0, 315), (88, 13, 328), (90, 0, 90), (103, 13, 103)]);
    let fires = |start, end| resolved.evaluator(&[(105, start, end)]).fires();

    assert!(!fires(0, 315) && !fires(13, 328));
    assert!(fires(13, 329), "a later evaluation");
    assert!(fires(104, 328), "another outage");
    assert!(fires(13, 165), "an evaluator with a shorter validity");
    assert!(resolved.posts(Sender::Script, &[(105, 13, 328)]).fires());
}

#[test]
fn only_an_evaluators_resent_resolution_yields_to_other_writes() {
    let resolved = NEW.evaluator(&[(0, 0, 240), (100, 0, 100)]).0;
    let yields = |sender, end| {
        read(resolved.as_ref(), &post(sender, Some(0), Some(end)), &arrival(175)).unwrap().is_resend
    };

    assert!(yields(Sender::Evaluator, 100));
    assert!(!yields(Sender::Evaluator, 101) && !yields(Sender::Script, 100));
}

#[test]
fn simultaneous_posts_to_two_nodes_act_as_one_after_the_other() {
    let firing = NEW.evaluator(&[(0, 0, 240)]);
    let resolved = firing.evaluator(&[(100, 0, 100)]);

    // The common record, and a resolution and a firing post that arrive together.
    for (base, resolution, firing_post) in [
        (firing, (100, 0, 100), (100, 0, 340)),
        (resolved, (104, 0, 104), (104, 0, 344)),
        (resolved, (175, 0, 100), (175, 0, 415)),
        (resolved, (115, 0, 115), (115, 115, 355)),
    ] {
        let orders = [[resolution, firing_post], [firing_post, resolution]];
        let may_resolve = orders.iter().any(|order| !base.evaluator(order).fires());

        for [earlier, later] in orders {
            let joined = base.evaluator(&[earlier]).joined(base.evaluator(&[later]));
            assert!(joined.fires() || may_resolve, "{later:?}");

            let (now, start, end) = firing_post;
            let resent = [(now + 75, start, end + 75), (now + 76, resolution.1, resolution.2)];
            assert!(joined.evaluator(&resent).fires(), "{later:?}");
        }
    }
}

#[test]
fn the_first_post_of_a_slow_replica_does_not_overwrite_that_of_another() {
    let firing = NEW.evaluator(&[(1000, 1000, 1240)]);

    assert_eq!(firing.joined(NEW.evaluator(&slow_posts(1000, 1))).times(), firing.times());
}

#[test]
fn a_copy_on_a_node_that_lacks_the_resolution_revives_nothing() {
    let resolved = NEW.evaluator(&[(0, 0, 240), (5, 0, 5)]);

    assert_eq!(resolved.joined(NEW.evaluator(&[(8, 0, 240)])).times(), resolved.times());
}

#[test]
fn a_slow_clock_fires_with_its_third_post_whatever_came_before() {
    let short = [slow_posts(1000, 2), vec![(1070, 640, 710)]].concat();
    let resolved = [slow_posts(1000, 4), vec![(1190, 640, 830)]].concat();
    let with_right_clock = vec![(900, 900, 1140), (910, 900, 910)];

    for (before, from) in [
        (vec![], 1000),
        (short, 1100),
        (slow_posts(1000, 2), 1100),
        (resolved, 1200),
        (slow_posts(1000, 4), 1500),
        (with_right_clock, 1300),
    ] {
        let record = NEW.evaluator(&before);
        assert!(!record.evaluator(&slow_posts(from, 1)).fires(), "{before:?}");

        let firing = record.evaluator(&slow_posts(from, 3));
        assert_eq!((firing.fires(), firing.span()), (true, (from - 360, from + 420)), "{before:?}");
    }
}

#[test]
fn a_slow_clock_resolves_at_once_but_not_by_a_copy() {
    let ends = [(1125, 640, 1000), (1130, 640, 770), (1132, 640, 1000), (1190, 640, 770)];

    check_states(&[&slow_posts(1000, 3)[..], &ends].concat(), "rrFFrrr");
}

#[test]
fn a_replica_with_a_slow_clock_ends_nothing() {
    let mut posts = slow_posts(1000, 12);
    posts.extend((0..12).map(|minute| 1005 + 60 * minute).map(|now| (now, 1005, now + 240)));
    posts.sort_unstable();

    check_states(&posts, &format!("r{}", "F".repeat(23)));
}

#[test]
fn the_late_resolutions_of_three_replicas_show_no_slow_clock() {
    // The second round follows an expiry.
    for now in [100, 400] {
        let round = [60, 45, 30].map(|ago| (now, 0, now - ago));

        check_states(&[&[(0, 0, 240)][..], &round, &round].concat(), "Frrrrrr");
    }
}

#[test]
fn what_grafana_forwards_shows_neither_a_slow_clock_nor_a_missed_outage() {
    let mut record = NEW;

    for (now, start, end) in slow_posts(1000, 4) {
        let post = post(Sender::GrafanaDataSource, Some(start), Some(end));
        let Reading { times, lag, .. } = read(record.0.as_ref(), &post, &arrival(now)).unwrap();

        assert_eq!((times.is_resolved(), times.continuity.missed_outage, lag), (true, None, None));
        record = Record(Some(times));
    }
}

#[test]
fn only_a_short_outage_whose_first_post_was_late_is_judged() {
    let is_judged = |posts: &[_]| NEW.evaluator(posts).times().continuity.missed_outage.is_some();

    assert!(is_judged(&[(3, 0, 240), (40, 0, 40)]));
    assert!(!is_judged(&[(2, 0, 240), (40, 0, 40)]));
    assert!(!is_judged(&[(3, 0, 900), (304, 0, 304)]));
    assert!(!is_judged(&[(0, 0, 240), (30, 0, 30), (35, 0, 275), (40, 0, 40)]));
}

#[test]
fn only_a_later_start_after_a_resolution_or_an_expiry_that_lasts_ends_acknowledgements() {
    let ends_before = |posts: &[_], now| {
        let record = NEW.evaluator(&[(0, 0, 240)]).evaluator(posts);

        firing_period::lasting_relapse(&record.times(), at(now)).map(Timestamp::as_second)
    };
    let (resolution, relapse) = ((100, 0, 100), (200, 200, 9000));

    assert_eq!(ends_before(&[resolution, relapse], 1099), None);
    assert_eq!(ends_before(&[resolution, relapse], 1100), Some(200));
    assert_eq!(ends_before(&[resolution, (200, 0, 9000)], 2000), None, "the same outage");

    // The alert expires at 240.
    assert_eq!([1199, 1200].map(|now| ends_before(&[(300, 300, 9000)], now)), [None, Some(300)]);
    assert_eq!(ends_before(&[(299, 299, 9000)], 2000), None, "an expiry of under a minute");
    assert_eq!(ends_before(&[(400, 0, 9000)], 2000), None, "a return with the old start");
    assert_eq!(ends_before(&[(300, 300, 540), (600, 600, 840)], 2000), None, "it expires again");

    let broken = [resolution, relapse, (500, 200, 500), (510, 200, 9100)];
    assert_eq!([1409, 1410].map(|now| ends_before(&broken, now)), [None, Some(200)]);
}

#[test]
fn a_script_without_times_relapses_after_its_timeout_but_grafana_does_not() {
    let has_relapsed = |record: Record| record.times().continuity.relapsed_at.is_some();
    let script = NEW.script(0, None, None);
    assert!(has_relapsed(script.script(360, None, None)));
    assert!(!has_relapsed(script.script(305, None, None)));

    // The incident of the first outage is still open, so nobody believes that all is well.
    let grafana = |start| post(Sender::Grafana, Some(start), None);
    assert!(!has_relapsed(NEW.post(0, grafana(0)).post(600, grafana(600))));
}

#[test]
fn an_outage_between_two_flushes_needs_a_firing_post_since_the_first() {
    let is_short =
        |posts: &[_]| firing_period::began_and_ended_since(&NEW.evaluator(posts).times(), at(1000));

    assert!(is_short(&[(1100, 1100, 1340), (1160, 1100, 1160)]));
    assert!(is_short(&[(1100, 1020, 1340), (1160, 1020, 1080)]), "the end is dated back");
    assert!(is_short(&[(1100, 1020, 1340), (1220, 1020, 1140)]), "the first post was late");
    assert!(!is_short(&[(990, 900, 1230), (1050, 900, 960)]), "the flush has seen it fire");
    assert!(!is_short(&[(1160, 1020, 1080), (1220, 1020, 1080)]), "only resolutions have arrived");
}

/// Posts whose times are close together, in the order of their arrivals.
fn posts() -> impl Strategy<Value = Vec<(i64, i64, i64)>> {
    let post = (0..40_i64, 0..40_i64, 0..40_i64);
    let post = post.prop_map(|(now, start, length)| (now, start, start + length));

    proptest::collection::vec(post, 1..6).prop_map(|mut posts| {
        posts.sort_unstable();
        posts
    })
}

proptest! {
    #[test]
    fn a_merge_keeps_its_laws(before in posts(), (now, start, length) in (0..60_i64, 0..40_i64, 0..40_i64)) {
        let stored = NEW.posts(Sender::Script, &before);
        let merged = stored.script(now, Some(start), Some(start + length));
        let (starts_at, ends_at) = merged.span();

        prop_assert!(starts_at <= start && start + length <= ends_at);
        prop_assert!([start, stored.span().0].contains(&starts_at));
        prop_assert!([start + length, stored.span().1].contains(&ends_at));
        prop_assert!(merged.times().updated_at > stored.times().updated_at);
        prop_assert!(now < start + length || merged.times().is_past_end(at(now)));
    }

    #[test]
    fn a_version_that_has_read_the_other_needs_no_change(
        posts in posts(),
        is_evaluator in proptest::collection::vec(any::<bool>(), 6),
    ) {
        let mut record = NEW;
        for (post, is_evaluator) in posts.into_iter().zip(is_evaluator) {
            let sender = if is_evaluator { Sender::Evaluator } else { Sender::Script };
            let next = record.posts(sender, &[post]);

            prop_assert_eq!(record.0.and_then(|stored| reconcile(&next.times(), &stored)), None);
            record = next;
        }
    }

    #[test]
    fn a_reconciled_version_is_final(one in posts(), other in posts()) {
        let [one, other] = [one, other].map(|posts| NEW.evaluator(&posts));
        let joined = one.joined(other);

        for version in [one, other] {
            prop_assert_eq!(version.joined(joined).times(), joined.times());
        }
    }
}
