//! A day of two thousand alerts against a small model that is written from the specification alone: the same
//! notifications at the same times.
//!
//! Posts come at whole minutes, those of old alerts twenty seconds later.

use std::collections::{BTreeMap, BTreeSet};

use tocsin_core::alert::AlertInput;
use tocsin_core::label::Labels;
use tocsin_core::matcher::MatchOp;
use tocsin_core::silence::{RawMatcher, SilenceInput};
use tocsin_core::time;

use super::arrival::Arrival;
use super::random::Random;
use super::receiver::Heard;
use super::world::{TestNode, World, epoch, hms};
use crate::engine::ApiVersion;

const CONFIG: &str = r#"
global: {resolve_timeout: 5m}
route:
  receiver: all
  group_by: [alertname, cluster]
  group_wait: 30s
  group_interval: 10m
  repeat_interval: 4h
  routes:
  - matchers: [severity="critical"]
    receiver: pager
    group_by: [cluster]
    group_wait: 10s
    group_interval: 5m
    repeat_interval: 1h
    continue: true
  - matchers: [team="hours"]
    receiver: hours
    group_interval: 15m
    mute_time_intervals: [break]
  - matchers: [team="quiet"]
    receiver: quiet
    repeat_interval: 2h
    active_time_intervals: [open]
receivers:
- name: all
  webhook_configs: [{url: URL/all}]
- name: pager
  webhook_configs: [{url: URL/pager}]
- name: hours
  webhook_configs: [{url: URL/hours}]
- name: quiet
  webhook_configs: [{url: URL/quiet, send_resolved: false}]
inhibit_rules:
- source_matchers: [severity="critical"]
  target_matchers: [severity="warning"]
  equal: [cluster, node]
time_intervals:
- name: break
  time_intervals:
  - times: [{start_time: "12:00", end_time: "13:30"}]
- name: open
  time_intervals:
  - times: [{start_time: "06:00", end_time: "22:00"}]
"#;

const MINUTE: i64 = 60;
const DAY: i64 = 86_400;
/// The tests begin at ten.
const START: i64 = 10 * 3600;

/// The number of an alert: twenty names, ten clusters, ten nodes.
type Id = u16;

const ALERTS: Id = 2000;

fn name(id: Id) -> String {
    format!("A{}", id % 20)
}

fn cluster(id: Id) -> String {
    format!("c{}", id / 20 % 10)
}

fn node(id: Id) -> String {
    format!("n{}", id / 200)
}

fn severity(id: Id) -> &'static str {
    ["critical", "warning", "warning", "info"][usize::from(id * 7 % 11 % 4)]
}

fn team(id: Id) -> &'static str {
    match id % 20 {
        0..=4 => "hours",
        5..=9 => "quiet",
        _ => "other",
    }
}

fn labels(id: Id) -> Labels {
    let pairs = [
        ("alertname", name(id)),
        ("cluster", cluster(id)),
        ("instance", id.to_string()),
        ("node", node(id)),
        ("severity", severity(id).to_owned()),
        ("team", team(id).to_owned()),
    ];
    Labels::new(pairs)
}

#[derive(Debug, Clone)]
enum DayStep {
    /// Posted with a start and an end, if any.
    Post { id: Id, start: Option<i64>, end: Option<i64> },
    /// What has that label is silent until then. The number is the silence's.
    Silence { number: usize, label: &'static str, value: String, end: i64 },
    /// That silence ends.
    Unsilence(usize),
}

/// All steps by their second.
fn script(seed: u64) -> BTreeMap<i64, Vec<DayStep>> {
    let mut dice = Random(seed);
    let mut steps: BTreeMap<i64, Vec<DayStep>> = BTreeMap::new();
    for id in 0..ALERTS {
        let mut at = MINUTE * dice.below(600);
        while at < DAY {
            at = episode(id, at, &mut dice, &mut steps) + MINUTE * (1 + dice.below(700));
        }
    }
    for number in 0..120 {
        let at = MINUTE * dice.below(DAY / MINUTE);
        let id = Id::try_from(dice.below(ALERTS.into())).unwrap();
        let (label, value) = match dice.below(4) {
            0 => ("alertname", name(id)),
            1 => ("cluster", cluster(id)),
            2 => ("instance", id.to_string()),
            _ => ("node", node(id)),
        };
        let end = at + MINUTE * (3 + dice.below(120));
        steps.entry(at).or_default().push(DayStep::Silence { number, label, value, end });
        if dice.below(3) == 0 {
            let early = at + MINUTE * (1 + dice.below(60));
            if early < end {
                steps.entry(early).or_default().push(DayStep::Unsilence(number));
            }
        }
    }
    steps
}

/// One alert fires for a while; answers when that is over.
fn episode(id: Id, at: i64, dice: &mut Random, steps: &mut BTreeMap<i64, Vec<DayStep>>) -> i64 {
    let mut post = |at: i64, start, end| {
        steps.entry(at).or_default().push(DayStep::Post { id, start, end });
    };
    let longest = if dice.below(3) == 0 { 240 } else { 25 };
    let minutes = 1 + dice.below(longest);
    let over = at + MINUTE * minutes;
    match dice.below(5) {
        // Without an end, repeated until it is over: ends by itself five minutes later.
        0 => {
            let mut now = at;
            while now < over {
                post(now, None, None);
                now += MINUTE * (1 + dice.below(4));
            }
            now + 5 * MINUTE
        }
        // As Prometheus does it: every post moves the end ahead, and the last one resolves the alert.
        1 | 2 => {
            let mut now = at;
            while now < over {
                post(now, Some(at), Some(now + 8 * MINUTE));
                now += MINUTE * (2 + dice.below(3));
            }
            post(over, Some(at), Some(over));
            over
        }
        // Had been firing for an hour when it came; nobody says that it is over.
        3 => {
            post(at + 20, Some(at - 3600), Some(over));
            over
        }
        // Flaps.
        _ => {
            let mut now = at;
            for _ in 0..1 + dice.below(4) {
                post(now, Some(now), Some(now + 40 * MINUTE));
                now += MINUTE * (1 + dice.below(9));
                post(now, None, Some(now));
                now += MINUTE * (1 + dice.below(9));
            }
            now
        }
    }
}

/// A route and its receiver.
struct Route {
    receiver: &'static str,
    wait: i64,
    interval: i64,
    repeat: i64,
    send_resolved: bool,
    group: fn(Id) -> String,
    /// Whether the route is muted at that second of the day.
    mute: fn(i64) -> bool,
}

fn by_name(id: Id) -> String {
    format!("{}/{}", name(id), cluster(id))
}

fn never(_: i64) -> bool {
    false
}

const ROUTES: [Route; 4] = [
    Route {
        receiver: "all",
        wait: 30,
        interval: 600,
        repeat: 4 * 3600,
        send_resolved: true,
        group: by_name,
        mute: never,
    },
    Route {
        receiver: "pager",
        wait: 10,
        interval: 300,
        repeat: 3600,
        send_resolved: true,
        group: cluster,
        mute: never,
    },
    Route {
        receiver: "hours",
        wait: 30,
        interval: 900,
        repeat: 4 * 3600,
        send_resolved: true,
        group: by_name,
        mute: |second| (12 * 3600..13 * 3600 + 1800).contains(&second),
    },
    Route {
        receiver: "quiet",
        wait: 30,
        interval: 600,
        repeat: 2 * 3600,
        send_resolved: false,
        group: by_name,
        mute: |second| !(6 * 3600..22 * 3600).contains(&second),
    },
];

/// The routes of an alert, by their numbers.
fn routes(id: Id) -> Vec<usize> {
    let mut routes = Vec::new();
    if severity(id) == "critical" {
        routes.push(1);
    }
    match team(id) {
        "hours" => routes.push(2),
        "quiet" => routes.push(3),
        _ => {}
    }
    if routes.is_empty() {
        routes.push(0);
    }
    routes
}

/// An alert as it is stored.
#[derive(Clone, Copy)]
struct Stored {
    start: i64,
    end: i64,
    timeout: bool,
    /// Its source has posted the end.
    is_resolved: bool,
}

type Key = (usize, String);

/// What the specification says, for one node.
#[derive(Default)]
struct DayModel {
    alerts: BTreeMap<Id, Stored>,
    arrivals: BTreeMap<Id, Arrival>,
    groups: BTreeMap<Key, DayGroup>,
    /// Quiet groups of alerts that have changed.
    changed: Vec<Key>,
    log: BTreeMap<Key, DayEntry>,
    /// Label, value, end, by number.
    silences: BTreeMap<usize, (&'static str, String, i64)>,
    heard: Vec<String>,
}

#[derive(Default)]
struct DayGroup {
    members: BTreeSet<Id>,
    due: i64,
    /// After a flush that found nothing that fires and is not muted: which members were inhibited then.
    quiet: Option<BTreeSet<Id>>,
    /// The last flush found only resolved alerts.
    has_ended: bool,
}

/// What a receiver was notified of.
struct DayEntry {
    at: i64,
    /// Fired in the last notification and were over at no flush since.
    firing: BTreeSet<Id>,
    /// Notified as firing, and their end is not.
    unresolved: BTreeSet<Id>,
    /// Fired in the last notification.
    last: BTreeSet<Id>,
    /// When each alert was last in a notification.
    listed_at: BTreeMap<Id, i64>,
}

impl Default for DayEntry {
    fn default() -> Self {
        Self {
            at: i64::MIN,
            firing: BTreeSet::new(),
            unresolved: BTreeSet::new(),
            last: BTreeSet::new(),
            listed_at: BTreeMap::new(),
        }
    }
}

impl DayModel {
    /// The posts of one moment are one batch: all of it is there before a timer is set.
    fn apply(&mut self, now: i64, steps: &[DayStep]) {
        let mut made = Vec::new();
        for step in steps {
            match step {
                DayStep::Post { id, start, end } => self.post(now, *id, (*start, *end), &mut made),
                DayStep::Silence { number, label, value, end } => {
                    self.silences.insert(*number, (label, value.clone(), *end));
                }
                DayStep::Unsilence(number) => {
                    if let Some(silence) = self.silences.get_mut(number) {
                        silence.2 = silence.2.min(now);
                    }
                    for key in self.groups.keys().cloned().collect::<Vec<_>>() {
                        self.wake(&key, now);
                    }
                }
            }
        }
        for (key, start) in made {
            let due = Self::first_due(now, &key, start);
            if let Some(group) = self.groups.get_mut(&key) {
                group.due = due;
            }
        }
        for key in std::mem::take(&mut self.changed) {
            self.wake(&key, now);
        }
    }

    /// A quiet group in which something begins to fire that is not muted, or whose mute ends, waits
    /// as a new one, until its next flush at most.
    fn wake(&mut self, key: &Key, now: i64) {
        let (route, group) = (&ROUTES[key.0], &self.groups[key]);
        let Some(inhibited) = &group.quiet else { return };
        let is_loud = |id: &&Id| {
            now < self.alerts[*id].end && !inhibited.contains(*id) && !self.is_inhibited(**id, now)
        };
        let loud: Vec<_> = group.members.iter().filter(is_loud).collect();
        let opens = |at: &i64| {
            let is_closed = (route.mute)((START + at) % DAY);
            !is_closed && loud.iter().any(|id| !self.is_silenced(**id, *at))
        };
        // Mutes end with a minute.
        let minutes = (now / MINUTE + 1..).map(|minute| minute * MINUTE);
        let mut moments = std::iter::once(now).chain(minutes).take_while(|at| *at <= group.due);
        let Some(at) = moments.find(opens) else { return };
        let group = self.groups.get_mut(key).unwrap();
        group.due = group.due.min(at + route.wait);
    }

    fn post(
        &mut self,
        now: i64,
        id: Id,
        (start, end): (Option<i64>, Option<i64>),
        made: &mut Vec<(Key, i64)>,
    ) {
        let timeout = end.is_none();
        let (start, end) = (start.or(end).unwrap_or(now), end.unwrap_or(now + 300));
        let new = Stored { start, end, timeout, is_resolved: end <= now };
        let old = self.alerts.get(&id).copied();
        let stored = old.map_or(new, |old| merge(old, new, now));
        self.alerts.insert(id, stored);

        let before = old.map(|old| (self.arrivals[&id], old.end));
        self.arrivals.insert(id, Arrival::after_post(before, stored.end, now));

        // A post that only prolongs an alert wakes no group.
        let prolongs = |old: Stored| {
            old.start == stored.start
                && old.end <= stored.end
                && now <= old.end
                && now + 2 < stored.end
        };
        let inhibited = self.is_inhibited(id, now);
        for route in routes(id) {
            let key = (route, (ROUTES[route].group)(id));
            let group = self.groups.entry(key.clone()).or_default();
            if group.members.is_empty() || (group.has_ended && now < stored.end) {
                group.has_ended = false;
                made.push((key.clone(), stored.start));
            }
            if group.members.insert(id) || !old.is_some_and(prolongs) {
                match &mut group.quiet {
                    Some(quiet) if inhibited => quiet.extend([id]),
                    Some(_) => self.changed.push(key),
                    None => {}
                }
            }
        }
    }

    /// An alert that has been firing for longer than the wait is notified at once.
    fn first_due(now: i64, key: &Key, start: i64) -> i64 {
        let route = &ROUTES[key.0];
        if start + route.wait < now { now } else { now + route.wait }
    }

    /// Everything that falls due until then.
    fn run(&mut self, until: i64) {
        loop {
            let next = self.groups.iter().map(|(key, group)| (group.due, key)).min();
            let Some((due, key)) = next.filter(|(due, _)| *due <= until) else { return };
            let key = key.clone();
            self.flush(&key, due);
        }
    }

    fn flush(&mut self, key: &Key, now: i64) {
        let route = &ROUTES[key.0];
        let members = self.groups[key].members.clone();
        let fires = |id: &Id| now < self.alerts[id].end;
        let muted = (route.mute)((START + now) % DAY);
        let mut entry = self.log.remove(key).unwrap_or_default();
        let mut incident = &entry.last & &entry.unresolved;
        let was_ended = |id: &Id| {
            // An expiry counts from the next flush that was due at the pace of the last message.
            let Stored { end, is_resolved, .. } = self.alerts[id];
            let was_due = !is_resolved && end + (entry.at - end).rem_euclid(route.interval) < now;

            !fires(id) && (was_due || !entry.firing.contains(id))
        };
        let ended = BTreeSet::from_iter(incident.iter().copied().filter(was_ended));
        entry.firing.retain(fires);
        let is_unmuted =
            |id: &Id| !muted && !self.is_inhibited(*id, now) && !self.is_silenced(*id, now);
        let unmuted: BTreeSet<_> = members.iter().copied().filter(is_unmuted).collect();
        let is_loud = |id: &Id| unmuted.contains(id);
        let firing: BTreeSet<_> = members.iter().copied().filter(fires).filter(is_loud).collect();
        // An unmuted end closes the incident even if muted alerts still fire.
        let closes_muted = ended.iter().any(is_loud);
        let was_over =
            incident.iter().all(|id| ended.contains(id) || (closes_muted && !is_loud(id)));

        // Without a live alert, any unmuted resolution closes an open incident.
        let is_open = !incident.is_empty();
        let closers = members.iter().copied().filter(|id| !fires(id) && is_loud(id));
        let closers = BTreeSet::from_iter(closers.filter(|_| is_open && firing.is_empty()));

        if route.send_resolved && is_open {
            let is_short_outage = |id: &&Id| {
                let (end, listed_at) = (self.alerts[*id].end, entry.listed_at.get(*id).copied());

                !fires(id)
                    && is_loud(id)
                    && self.arrivals[*id].is_unheard(now - route.interval, end, listed_at)
            };
            incident.extend(members.iter().filter(is_short_outage));
            entry.unresolved.extend(&incident);

            // An incident that an earlier flush has found resolved closes before a new alert pages.
            if was_over && !firing.is_empty() {
                incident.retain(|id| !fires(id));
                self.heard.push(self.line(route, &incident, now));
                entry.listed_at.extend(incident.iter().map(|id| (*id, now)));
                entry.unresolved.retain(|id| !incident.contains(id));
            }
        }

        if !route.send_resolved {
            // The incident closes all the same.
            let has_resolution = entry.unresolved.iter().any(|id| !fires(id) && is_loud(id));
            if firing.is_empty() && (has_resolution || !closers.is_empty()) {
                entry.firing.clear();
                entry.unresolved.clear();
            }
            entry.unresolved.retain(fires);
        }

        let open: BTreeSet<_> = members.intersection(&entry.unresolved).copied().collect();
        // A webhook gets silenced resolutions too, unless only those would close a live incident.
        let ends = |id: &Id| !fires(id) && !self.is_inhibited(*id, now);
        let mut resolved: BTreeSet<_> = open.iter().copied().filter(ends).collect();
        if firing.is_empty() && !resolved.iter().any(is_loud) && entry.last.iter().any(fires) {
            resolved.clear();
        }
        if route.send_resolved && resolved.is_empty() && !closers.is_empty() {
            resolved = open.iter().copied().filter(ends).chain(closers).collect();
        }
        let has_ended = !members.iter().any(fires);
        let is_quiet = firing.is_empty() && !has_ended;
        let is_repeat = !firing.is_empty() && entry.at < now - route.repeat;
        if !firing.is_subset(&entry.firing) || !resolved.is_empty() || is_repeat {
            self.heard.push(self.line(route, &(&firing | &resolved), now));
            entry.listed_at.extend(firing.union(&resolved).map(|id| (*id, now)));
            entry.unresolved.retain(|id| !resolved.contains(id));
            entry.unresolved.extend(&firing);
            entry = DayEntry { at: now, last: firing.clone(), firing, ..entry };
        }
        let stays = |id: &Id| fires(id) || entry.unresolved.contains(id);
        let left: BTreeSet<Id> = members.into_iter().filter(stays).collect();
        self.log.insert(key.clone(), entry);
        if left.is_empty() {
            self.groups.remove(key);
        } else {
            let inhibited = left.iter().copied().filter(|id| self.is_inhibited(*id, now));
            let quiet = is_quiet.then(|| inhibited.collect());
            let group = DayGroup { members: left, due: now + route.interval, quiet, has_ended };
            self.groups.insert(key.clone(), group);
            self.wake(key, now);
        }
    }

    /// A notification about these alerts.
    fn line(&self, route: &Route, ids: &BTreeSet<Id>, now: i64) -> String {
        let word = |id: &Id| format!("{id}{}", if now < self.alerts[id].end { "" } else { "!" });
        let mut words: Vec<_> = ids.iter().map(word).collect();
        words.sort();

        format!("{now} /{} {}", route.receiver, words.join(" "))
    }

    fn is_silenced(&self, id: Id, now: i64) -> bool {
        self.silences.values().filter(|(_, _, end)| now < *end).any(|(label, value, _)| {
            let own = match *label {
                "alertname" => name(id),
                "cluster" => cluster(id),
                "node" => node(id),
                _ => id.to_string(),
            };
            own == *value
        })
    }

    fn is_inhibited(&self, id: Id, now: i64) -> bool {
        // Twenty consecutive alerts share their cluster and their node.
        let first = id / 20 * 20;
        let mut neighbours = self.alerts.range(first..first + 20);

        severity(id) == "warning"
            && neighbours
                .any(|(source, stored)| severity(*source) == "critical" && now < stored.end)
    }
}

/// Upstream's merge, in which the new one is always the younger.
fn merge(old: Stored, new: Stored, now: i64) -> Stored {
    let inside = |at: i64| old.start < at && at < old.end;
    if !inside(new.end) && !inside(new.start) {
        return new;
    }
    let start = old.start.min(new.start);
    let keeps_end = if new.end <= now { old.end <= now } else { !old.timeout };
    let end = if keeps_end { new.end.max(old.end) } else { new.end };
    Stored { start, end, ..new }
}

/// The steps of one moment, posted.
async fn perform(node: &TestNode, steps: &[DayStep], silences: &mut BTreeMap<usize, Box<str>>) {
    let at = |second: i64| {
        let back = hms(0, 0, second.unsigned_abs());
        if second < 0 { time::sub(epoch(), back) } else { time::add(epoch(), back) }
    };
    let mut alerts = Vec::new();
    for step in steps {
        match step {
            DayStep::Post { id, start, end } => alerts.push(AlertInput {
                labels: labels(*id),
                starts_at: start.map(at),
                ends_at: end.map(at),
                ..AlertInput::default()
            }),
            DayStep::Silence { number, label, value, end } => {
                let (name, value) = ((*label).into(), value.as_str().into());
                let matcher = RawMatcher { name, op: MatchOp::Equal, value };
                let silence = SilenceInput {
                    matcher_sets: vec![vec![matcher]],
                    ends_at: Some(at(*end)),
                    ..SilenceInput::default()
                };
                silences.insert(*number, node.handle.set_silence(silence).await.unwrap().id);
            }
            DayStep::Unsilence(number) => {
                node.handle.expire_silence(&silences[number]).await.unwrap();
            }
        }
    }
    if !alerts.is_empty() {
        node.handle.post_alerts(ApiVersion::V2, alerts).await;
    }
}

/// As the model writes it.
fn line(heard: &Heard) -> String {
    let alerts = heard.body["alerts"].as_array().unwrap().iter();
    let mut ids: Vec<_> = alerts
        .map(|alert| {
            let id = alert["labels"]["instance"].as_str().unwrap();
            format!("{id}{}", if alert["status"] == "resolved" { "!" } else { "" })
        })
        .collect();
    ids.sort();
    format!("{} {} {}", heard.second, heard.path, ids.join(" "))
}

#[tokio::test(start_paused = true)]
async fn a_day_of_two_hundred_alerts_is_notified_as_the_model_says() {
    check_day(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_day_of_two_thousand_alerts_is_notified_as_the_model_says_level_2() {
    check_day(10).await;
}

/// Plays the day for the first of the ten `clusters`. No group has alerts of two clusters.
async fn check_day(clusters: Id) {
    let mut steps = script(0x5eed);
    steps.retain(|_, steps| {
        steps.retain(|step| !matches!(step, DayStep::Post { id, .. } if id / 20 % 10 >= clusters));
        !steps.is_empty()
    });

    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    let mut model = DayModel::default();
    let mut silences = BTreeMap::new();
    let mut now = 0;
    for (at, steps) in steps {
        world.run(&[&node], hms(0, 0, u64::try_from(at - now).unwrap())).await;
        now = at;
        model.run(now);
        model.apply(now, &steps);
        perform(&node, &steps, &mut silences).await;
    }
    world.run(&[&node], hms(2, 0, 0)).await;
    model.run(now + 7200);
    let mut heard: Vec<_> = world.sink.take().iter().map(line).collect();
    let mut expected = model.heard;
    heard.sort();
    expected.sort();
    let more: Vec<_> = heard.iter().filter(|line| expected.binary_search(line).is_err()).collect();
    let less: Vec<_> = expected.iter().filter(|line| heard.binary_search(line).is_err()).collect();
    let (first, last) = (more.first(), less.first());
    assert!(
        heard == expected,
        "of {}: {} heard such as {first:#?}, {} not heard such as {last:#?}",
        expected.len(),
        more.len(),
        less.len()
    );
    let by = |receiver: &str| expected.iter().filter(|line| line.contains(receiver)).count();
    let told = ["/all", "/pager", "/hours", "/quiet"].map(by);
    assert!(told.iter().all(|told| *told > 30 * usize::from(clusters)), "{told:?} say little");
}
