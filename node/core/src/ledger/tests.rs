//! What people on call need, held against random lives of groups.

mod catch_up;
mod closing;
mod debts;
mod floor;
mod streaks;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::nflog::Entry;
use crate::notification::{
    Content, GroupState, MemberState, MuteCause, Policy, Scope, Status, Urgency,
};
use crate::notified::Notified;
use crate::time;

/// Time between two flushes, in seconds.
const INTERVAL: i64 = 300;
/// As a number of flushes.
const REPEAT: usize = 4;
const ALERTS: usize = 3;

/// An alert at one flush.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct State {
    fires: bool,
    mute: Option<MuteCause>,
}

/// What becomes of a notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Delivery {
    Arrives,
    Fails,
    /// It arrives, and the sender does not know.
    ArrivesUnconfirmed,
    /// It does not arrive, and the sender does not know.
    FailsUnconfirmed,
}

impl Delivery {
    fn arrives(self) -> bool {
        matches!(self, Self::Arrives | Self::ArrivesUnconfirmed)
    }
}

type Look = [State; ALERTS];

fn at(look: usize) -> Timestamp {
    Timestamp::from_second(1_700_000_000 + i64::try_from(look).unwrap() * INTERVAL).unwrap()
}

fn entry(look: usize, firing: &[u64], resolved: &[u64]) -> Entry {
    Entry {
        timestamp: at(look),
        flush_at: at(look),
        firing: hashes(firing),
        resolved: hashes(resolved),
        data: BTreeMap::new(),
    }
}

/// The hybrid clock at a step of a flush.
fn moment(look: usize, step: u64) -> Moment {
    Moment(Moment::at(at(look)).0 + step)
}

fn group(look: usize, members: &[MemberState]) -> GroupState<'_> {
    GroupState {
        members,
        tick: at(look),
        now: at(look),
        is_resumed: false,
        awaits_resends: false,
        differs_since: None,
    }
}

fn members(look: usize, states: &Look) -> Vec<MemberState> {
    let member = |(hash, state): (u64, &State)| MemberState {
        hash: AlertHash(hash),
        status: if state.fires { Status::Firing } else { Status::Resolved(at(look)) },
        mute: state.mute,
    };
    (0..).zip(states).map(member).collect()
}

fn imported(entry: Option<Entry>) -> Ledger {
    let mut ledger = Ledger::default();
    if let Some(entry) = entry {
        ledger.import(entry, moment(0, 0));
    }
    ledger
}

/// Runs a flush and its attempts, as a node does. Returns the messages and the drops.
fn flush(
    ledger: &mut Ledger,
    look: usize,
    members: &[MemberState],
    policy: &Policy,
    delivery: Delivery,
) -> (Vec<Content>, Vec<Dropped>) {
    let group = group(look, members);
    ledger.flush(&group, policy, moment(look, 0));
    let dropped = ledger.drop_overdue(&group, policy, moment(look, 0));

    let mut messages = Vec::new();
    while let Some(content) = ledger.due(&group, policy) {
        messages.push(content.clone());
        assert!(messages.len() <= 3, "at most live alerts, a catch-up and the current state");
        let moment = moment(look, messages.len() as u64);
        ledger.begin(&content, "node", group.now, moment);

        if delivery != Delivery::Arrives {
            let is_known = delivery == Delivery::Fails;
            ledger.fail(
                &content,
                moment,
                if is_known { Failure::NotDelivered } else { Failure::Unknown },
            );
            break;
        }
        let is_partial = content.is_partial;
        let sent = Confirmed {
            is_lost: false,
            moment,
            at: group.now,
            tick: group.tick,
            is_partial,
            data: BTreeMap::new(),
        };
        ledger.confirm(&content, sent);
    }
    (messages, dropped)
}

fn policy(keeps_incidents: bool, send_resolved: bool, muted_ends_now: bool) -> Policy {
    let repeat_interval = Duration::from_secs(REPEAT as u64 * INTERVAL as u64);
    Policy {
        is_fallback: false,
        keeps_incidents,
        send_resolved,
        muted_ends_now,
        repeat_interval,
        group_interval: Duration::from_secs(300),
        timeout: Duration::from_secs(300),
        max_delay: Duration::from_hours(1),
        retention: Duration::from_hours(5 * 24),
    }
}

fn any_policy() -> impl Strategy<Value = Policy> {
    any::<[bool; 3]>().prop_map(|[keeps, sends, now]| policy(keeps, sends, now))
}

/// What changes at a flush for one alert: whether it fires, and what mutes it.
fn change() -> impl Strategy<Value = (bool, Option<Option<MuteCause>>)> {
    let mute = prop_oneof![
        2 => Just(None),
        1 => Just(Some(MuteCause::Silenced)),
        1 => Just(Some(MuteCause::Inhibited)),
        1 => Just(Some(MuteCause::Acknowledged)),
    ];
    (prop::bool::weighted(0.35), prop::option::weighted(0.25, mute))
}

fn life() -> impl Strategy<Value = Vec<Look>> {
    prop::collection::vec(prop::array::uniform3(change()), 1..16).prop_map(|changes| {
        let mut states = [State { fires: false, mute: None }; ALERTS];
        let mut next = |look: [(bool, Option<Option<MuteCause>>); ALERTS]| {
            for (state, (turns, mute)) in states.iter_mut().zip(look) {
                state.fires ^= turns;
                state.mute = mute.unwrap_or(state.mute);
            }
            states
        };
        acknowledged(changes.into_iter().map(&mut next).collect())
    })
}

/// An acknowledged alert counts as firing until it has been over for three flushes; then its acknowledgement has ended.
fn acknowledged(mut life: Vec<Look>) -> Vec<Look> {
    for alert in 0..ALERTS {
        let (mut over, mut has_ended, mut was_taken) = (0, false, false);
        for look in &mut life {
            let state = &mut look[alert];
            over = if state.fires { 0 } else { over + 1 };
            let is_taken = state.mute == Some(MuteCause::Acknowledged);
            has_ended = is_taken && (has_ended || 3 < over || (0 < over && !was_taken));
            was_taken = is_taken;
            if has_ended {
                state.mute = None;
            } else if is_taken {
                state.fires = true;
            }
        }
    }
    life
}

fn delivery() -> impl Strategy<Value = Delivery> {
    use Delivery::{Arrives, ArrivesUnconfirmed, Fails, FailsUnconfirmed};
    prop_oneof![
        4 => Just(Arrives),
        1 => Just(Fails),
        1 => Just(ArrivesUnconfirmed),
        1 => Just(FailsUnconfirmed),
    ]
}

/// What the receiver has heard.
#[derive(Default, Clone)]
struct Heard {
    /// Alerts that fire for all that the receiver knows.
    firing: BTreeSet<AlertHash>,
    /// The last notification listed something that fires.
    is_open: bool,
    /// For each alert, the episode of which it was notified last; 0 is none.
    episodes: [usize; ALERTS],
}

impl Heard {
    fn hear(&mut self, content: &Content, episodes: &[usize; ALERTS]) {
        self.firing.retain(|hash| !content.resolved.contains(hash));
        self.firing.extend(&content.firing);
        self.is_open = !content.firing.is_empty();
        for hash in &content.firing {
            let alert = index(*hash);
            self.episodes[alert] = episodes[alert];
        }
    }
}

fn hash(alert: usize) -> AlertHash {
    AlertHash(alert as u64)
}

fn hashes(numbers: &[u64]) -> Vec<AlertHash> {
    AlertHash::list(numbers.to_vec())
}

fn index(hash: AlertHash) -> usize {
    usize::try_from(hash.0).unwrap()
}

/// One flush of a life.
struct Flushed<'a> {
    look: usize,
    states: &'a Look,
    content: Option<&'a Content>,
    before: &'a Heard,
    heard: &'a Heard,
    /// How often each alert has begun to fire.
    episodes: &'a [usize; ALERTS],
}

impl Flushed<'_> {
    /// Nothing fires, and every end can be believed.
    fn is_all_over(&self) -> bool {
        self.states.iter().all(|state| !state.fires && state.mute != Some(MuteCause::Inhibited))
    }

    fn is_episode_known(&self, alert: usize) -> bool {
        self.heard.episodes[alert] == self.episodes[alert]
    }

    /// Whether an alert that nothing mutes is known as it is.
    fn is_known(&self, alert: usize, policy: &Policy) -> bool {
        let state = self.states[alert];
        if state.mute.is_some() {
            return true;
        }
        if state.fires {
            return self.is_episode_known(alert);
        }
        !policy.send_resolved || !self.heard.firing.contains(&hash(alert))
    }

    fn is_incident_right(&self, policy: &Policy) -> bool {
        !policy.send_resolved
            || !policy.keeps_incidents
            || !self.is_all_over()
            || !self.heard.is_open
    }
}

/// Plays a life and checks each flush.
fn play(
    life: &[Look],
    deliveries: &[Delivery],
    policy: &Policy,
    mut check: impl FnMut(&Flushed<'_>),
) {
    let mut ledger = Ledger::default();
    let mut heard = Heard::default();
    let (mut episodes, mut fired) = ([0; ALERTS], [false; ALERTS]);
    for (look, states) in life.iter().enumerate() {
        for (alert, state) in states.iter().enumerate() {
            episodes[alert] += usize::from(state.fires && !fired[alert]);
            fired[alert] = state.fires;
        }
        let delivery = deliveries.get(look).copied().unwrap_or(Delivery::Arrives);
        let (messages, _) = flush(&mut ledger, look, &members(look, states), policy, delivery);
        let content = messages.last();
        let before = heard.clone();
        for message in messages.iter().filter(|_| delivery.arrives()) {
            heard.hear(message, &episodes);
        }
        let (before, heard, episodes) = (&before, &heard, &episodes);
        check(&Flushed { look, states, content, before, heard, episodes });
    }
}

/// A notification: which episode of which alert, and which ends.
struct Sent {
    look: usize,
    firing: Vec<(AlertHash, usize)>,
    resolved: Vec<AlertHash>,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1000))]

    #[test]
    fn every_episode_is_notified_and_every_end(life in life(), policy in any_policy()) {
        let mut last: Option<Sent> = None;
        let is_taken = |state: &State| state.mute == Some(MuteCause::Acknowledged);
        let has_taken = life.iter().flatten().any(is_taken);
        play(&life, &[], &policy, |flushed| {
            let states = flushed.states;
            for (alert, state) in states.iter().enumerate() {
                assert!(flushed.is_known(alert, &policy), "what nothing mutes");
                let is_active = state.fires && state.mute.is_none();
                assert!(!is_active || flushed.heard.is_open, "the incident of an active alert");
                let was_taken = flushed.look.checked_sub(1).is_some_and(|last| is_taken(&life[last][alert]));
                let is_sent = flushed.content.is_some_and(|one| one.firing.contains(&hash(alert)));
                let is_withdrawn = was_taken && state.fires && state.mute.is_none();
                assert!(!is_withdrawn || is_sent, "an acknowledgement ran out");
            }
            assert!(flushed.is_incident_right(&policy), "the incident closes when all is over");
            let Some(content) = flushed.content else { return };
            for alert in &content.resolved {
                let state = states[index(*alert)];
                assert!(flushed.before.firing.contains(alert), "the end of what was notified");
                assert!(!state.fires, "resolved only what is over");
                assert!(policy.muted_ends_now || state.mute != Some(MuteCause::Inhibited), "a true end");
            }
            let all_muted = states.iter().all(|state| state.mute.is_some());
            assert!(!all_muted || policy.keeps_incidents || policy.muted_ends_now, "muted is muted");
            let episode = |alert: &AlertHash| (*alert, flushed.episodes[index(*alert)]);
            let firing: Vec<_> = content.firing.iter().map(episode).collect();
            let sent = Sent { look: flushed.look, firing, resolved: content.resolved.clone() };
            if let Some(last) = last.as_ref().filter(|last| sent.look - last.look <= REPEAT) {
                let is_same = (&last.firing, &last.resolved) == (&sent.firing, &sent.resolved);
                assert!(!is_same || has_taken, "repeated too early");
            }
            last = Some(sent);
        });
    }

    #[test]
    fn failures_postpone_and_lose_nothing(
        life in life(),
        deliveries in prop::collection::vec(delivery(), 16),
        policy in any_policy(),
    ) {
        play(&life, &deliveries, &policy, |flushed| {
            // The close of a catch-up resolves the previous episode of an alert that fires again.
            let is_ordinary = |one: &&Content| !one.firing.is_empty() || one.urgency != Urgency::News;
            for alert in flushed.content.filter(is_ordinary).iter().flat_map(|one| &one.resolved) {
                assert!(!flushed.states[index(*alert)].fires, "resolved only what is over");
            }
            if deliveries[flushed.look] == Delivery::Arrives {
                assert!((0..ALERTS).all(|alert| flushed.is_known(alert, &policy)), "what nothing mutes");
                assert!(flushed.is_incident_right(&policy), "the incident closes when all is over");
            }
        });
    }
}

/// Checks the messages of a life: a column for each flush and a row for each alert. `F` fires, `-` is over; `s` silenced, `i` inhibited, `k` acknowledged.
/// Messages are written as `F01 R2`.
#[track_caller]
fn check(policy: &Policy, rows: [&str; ALERTS], expected: &[&str]) {
    let cell = |text: &str| State {
        fires: text.starts_with('F'),
        mute: match text.get(1..) {
            Some("s") => Some(MuteCause::Silenced),
            Some("i") => Some(MuteCause::Inhibited),
            Some("k") => Some(MuteCause::Acknowledged),
            _ => None,
        },
    };
    let rows = rows.map(|row| row.split(' ').map(cell).collect::<Vec<_>>());
    let life: Vec<Look> =
        (0..rows[0].len()).map(|look| [rows[0][look], rows[1][look], rows[2][look]]).collect();
    let mut messages = Vec::new();
    play(&life, &[], policy, |flushed| {
        let list = |sign: char, hashes: &[AlertHash]| match hashes {
            [] => String::new(),
            _ => hashes
                .iter()
                .fold(sign.to_string(), |text, AlertHash(hash)| format!("{text}{hash}")),
        };
        messages.push(flushed.content.map_or_else(
            || ".".to_owned(),
            |content| {
                let lists = [list('F', &content.firing), list('R', &content.resolved)];
                lists.join(" ").trim().to_owned()
            },
        ));
    });
    assert_eq!(messages, expected);
}

#[test]
fn an_end_within_a_silence_closes_the_incident_and_reaches_people_after_it() {
    let life = ["F Fs -s -s -", "- - - - -", "- - - - -"];
    check(&policy(true, true, false), life, &["F0", ".", "R0", ".", "."]);
    check(&policy(false, true, false), life, &["F0", ".", ".", ".", "R0"]);
    check(&policy(false, true, true), life, &["F0", ".", "R0", ".", "."]);
}

#[test]
fn an_episode_after_one_that_ended_while_muted_is_new() {
    let life = ["F Fs -s Fs F", "- - - - -", "- - - - -"];
    for send_resolved in [true, false] {
        check(&policy(false, send_resolved, false), life, &["F0", ".", ".", ".", "F0"]);
    }
    let inhibited = ["F Fi -i Fi F", "- - - - -", "- - - - -"];
    check(&policy(true, true, false), inhibited, &["F0", ".", ".", ".", "F0"]);
}

#[test]
fn a_muted_resolution_closes_no_incident_in_which_another_alert_fires() {
    let life = ["F -s -s -s", "F Fs Fs -s", "- - - -"];
    check(&policy(true, true, false), life, &["F01", ".", ".", "R01"]);
}

#[test]
fn who_was_never_notified_hears_of_no_end() {
    let life = ["F F -", "Fi Fi -", "- - -"];
    check(&policy(false, true, false), life, &["F0", ".", "R0"]);
}

#[test]
fn an_acknowledged_alert_is_notified_again_when_nobody_has_it_any_more() {
    let life = ["F Fk Fk F", "- - - -", "- - - -"];
    check(&policy(true, true, false), life, &["F0", ".", ".", "F0"]);
    let life = ["F Fk Fk -", "- - - F", "- - - -"];
    check(&policy(true, true, false), life, &["F0", ".", ".", "F1 R0"]);
}

#[test]
fn an_alert_that_a_message_left_out_is_notified_when_its_mute_ends() {
    let life = ["F Fs Fs F", "- F F F", "- - - -"];
    check(&policy(false, true, false), life, &["F0", "F1", ".", "F01"]);
    let alone = ["F Fs Fs F", "- - - -", "- - - -"];
    check(&policy(false, true, false), alone, &["F0", ".", ".", "."]);
}

type Pair<'a> = (&'a [u64], &'a [u64]);

/// Checks the reason of a notification: after an entry that lists alerts as firing and resolved, for a group in which those of `now` fire
/// and are over.
#[track_caller]
fn check_reason(before: Option<Pair<'_>>, now: Pair<'_>, send_resolved: bool, expected: &str) {
    let entry = before.map(|(firing, resolved)| entry(0, firing, resolved));
    let member = |hash: &u64, has_ended: bool| MemberState {
        hash: AlertHash(*hash),
        status: if has_ended { Status::Resolved(at(1)) } else { Status::Firing },
        mute: None,
    };
    let firing = now.0.iter().map(|hash| member(hash, false));
    let members: Vec<_> = firing.chain(now.1.iter().map(|hash| member(hash, true))).collect();
    let policy = policy(false, send_resolved, false);
    let (messages, _) = flush(&mut imported(entry), 1, &members, &policy, Delivery::Arrives);
    let reason = messages.first().map_or("none", |content| content.reason.as_str());
    assert_eq!(reason, expected, "{before:?} {now:?}");
}

#[test]
fn changes_decide_whether_and_why_to_notify() {
    check_reason(None, (&[1], &[]), true, "first notification");
    check_reason(None, (&[], &[1]), true, "none");
    check_reason(Some((&[], &[1])), (&[1], &[]), true, "first notification");
    check_reason(Some((&[1], &[])), (&[1, 2], &[]), true, "new alerts added");
    check_reason(Some((&[1], &[])), (&[], &[1]), true, "all alerts resolved");
    check_reason(Some((&[1], &[])), (&[], &[1]), false, "none");
    check_reason(Some((&[], &[1])), (&[], &[1]), true, "none");
    check_reason(Some((&[1, 2], &[])), (&[1], &[2]), true, "some alerts resolved");
    check_reason(Some((&[1, 2], &[])), (&[1], &[2]), false, "none");
    check_reason(Some((&[1], &[2])), (&[1], &[2]), true, "none");
    check_reason(Some((&[1, 2], &[])), (&[1], &[]), true, "none");
}

/// The entry is a little younger than the tick, so the repeat is due one group interval later than the two times alone suggest.
#[test]
fn a_repeat_waits_until_the_interval_is_over() {
    let notified_at = time::add(at(0), Duration::from_secs(1));
    let entry = Entry { timestamp: notified_at, ..entry(0, &[1], &[]) };
    let member = MemberState { hash: AlertHash(1), status: Status::Firing, mute: None };
    let ledger = imported(Some(entry));
    let due = |look| ledger.due(&group(look, &[member]), &policy(false, true, false));
    assert_eq!(due(REPEAT), None);
    assert_eq!(due(REPEAT + 1).map(|content| content.reason), Some(Reason::Repeat));
}

#[test]
fn long_lists_are_compared_as_sets() {
    let hashes: Vec<u64> = (0..100).collect();
    let turned: Vec<u64> = (0..100).rev().collect();
    check_reason(Some((&hashes, &[])), (&turned, &[]), true, "none");
    check_reason(Some((&hashes[1..], &[])), (&turned, &[]), true, "new alerts added");
}

#[test]
fn a_notification_by_a_node_that_remembers_nothing_counts() {
    let remembered = Notified::known(Some(at(0)), Some(at(2)), hashes(&[1]), hashes(&[1, 2, 3]));
    let notified = Notified::new(Some(&entry(0, &[1, 3], &[])), Some(&remembered));
    assert_eq!(notified, remembered);
    let notified = Notified::new(Some(&entry(3, &[4], &[2])), Some(&remembered));
    assert_eq!(
        notified,
        Notified::known(Some(at(3)), Some(at(3)), hashes(&[4]), hashes(&[1, 3, 4]))
    );
}
