//! Generated scripts against a small model that is written from the specification alone: the same notifications at the
//! same times.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tocsin_core::alert::AlertInput;
use tocsin_core::time;

use super::arrival::Arrival;
use super::world::{World, epoch, hms, input};
use crate::engine::ApiVersion;

const CONFIG: &str = r#"
route:
  receiver: hook
  group_by: [alertname]
  group_wait: 20s
  group_interval: 60s
  repeat_interval: 10m
receivers:
- name: hook
  webhook_configs:
  - url: URL/a
inhibit_rules:
- source_matchers: [severity="critical"]
  target_matchers: [severity="warning"]
  equal: [instance]
"#;

const WAIT: i64 = 20;
const INTERVAL: i64 = 60;
const REPEAT: i64 = 600;

/// A random generator that is the same everywhere: xorshift.
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }

    pub(super) fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap()
    }
}

/// `Name/instance severity`, as [`input`] reads it.
type Name = String;

#[derive(Debug, Clone)]
enum ScriptStep {
    /// Posted as firing from and until these seconds.
    Fire(Name, i64, i64),
    /// Posted as over.
    Resolve(Name),
    /// The alertname is silenced for that many seconds.
    Silence(String, i64),
}

fn script(seed: u64) -> Vec<(i64, ScriptStep)> {
    let mut random = Random(seed * 2 + 0x9e37_79b9);
    let mut steps = Vec::new();
    let mut second = 0;
    let mut starts: BTreeMap<Name, i64> = BTreeMap::new();
    while second < 3600 {
        // Never on a tick: which of the two comes first would be a matter of taste.
        second += 1 + i64::try_from(random.below(40)).unwrap();
        let name = format!("Name{}", random.below(4));
        let severity = ["critical", "warning", "info"][usize::try_from(random.below(3)).unwrap()];
        let alert = format!("{name}/{} {severity}", random.below(3));
        steps.push((
            second,
            match random.below(12) {
                0 => ScriptStep::Silence(name, i64::try_from(random.below(600)).unwrap() + 5),
                1..=4 => ScriptStep::Resolve(alert),
                what => {
                    // A source may repeat what it fell silent about, or have something new.
                    let start = starts.get(&alert).copied().filter(|_| what % 2 == 0);
                    let start = start.unwrap_or(second);
                    starts.insert(alert.clone(), start);
                    let lasts = 30 + i64::try_from(random.below(900)).unwrap();
                    ScriptStep::Fire(alert, start, second + lasts)
                }
            },
        ));
    }
    steps
}

/// What the specification says, for one node, one route and one receiver. All times in seconds.
#[derive(Default)]
struct ScriptModel {
    /// Start and end of every alert that was ever posted.
    alerts: BTreeMap<Name, (i64, i64)>,
    arrivals: BTreeMap<Name, Arrival>,
    groups: BTreeMap<String, ScriptGroup>,
    log: BTreeMap<String, ScriptEntry>,
    /// Alertname, start, end.
    silences: Vec<(String, i64, i64)>,
    heard: Vec<String>,
}

#[derive(Default)]
struct ScriptGroup {
    members: BTreeSet<Name>,
    due: i64,
    /// After a flush that found nothing that fires and is not muted: which alerts were inhibited then.
    quiet: Option<BTreeSet<Name>>,
    /// The last flush found only resolved alerts.
    has_ended: bool,
}

/// What the receiver was notified of.
#[derive(Default, Clone)]
struct ScriptEntry {
    at: i64,
    /// Fired in the last notification and were over at no flush since.
    firing: BTreeSet<Name>,
    /// Notified as firing, and their end is not.
    unresolved: BTreeSet<Name>,
    /// Fired in the last notification.
    last: BTreeSet<Name>,
    /// When each alert was last in a notification.
    listed_at: BTreeMap<Name, i64>,
}

fn alertname(alert: &str) -> String {
    alert.split('/').next().unwrap().to_owned()
}

impl ScriptModel {
    fn apply(&mut self, now: i64, step: &ScriptStep) {
        let (alert, new) = match step {
            ScriptStep::Silence(name, length) => {
                return self.silences.push((name.clone(), now, now + length));
            }
            ScriptStep::Fire(alert, start, end) => (alert, (*start, *end)),
            ScriptStep::Resolve(alert) => (alert, (0, now)),
        };
        let old = self.alerts.get(alert).copied();
        let merged = old.map_or(new, |old| merge(old, new, now));
        self.alerts.insert(alert.clone(), merged);

        let before = old.map(|(_, end)| (self.arrivals[alert], end));
        self.arrivals.insert(alert.clone(), Arrival::after_post(before, merged.1, now));

        let group = self.groups.entry(alertname(alert)).or_default();
        if group.members.is_empty() || (group.has_ended && now < merged.1) {
            group.has_ended = false;
            // An alert that had been firing for longer than the wait is notified at once.
            group.due = if merged.0 + WAIT < now { now } else { now + WAIT };
        }
        // A post that only prolongs an alert wakes no group.
        let prolongs = |old: (i64, i64)| {
            old.0 == merged.0 && old.1 <= merged.1 && now <= old.1 && now + 2 < merged.1
        };
        if !group.members.insert(alert.clone()) && old.is_some_and(prolongs) {
            return;
        }
        if self.is_inhibited(alert, now) {
            let group = self.groups.get_mut(&alertname(alert)).unwrap();
            group.quiet.iter_mut().for_each(|quiet| quiet.extend([alert.clone()]));
        } else {
            self.wake(&alertname(alert), now);
        }
    }

    /// A quiet group in which something begins to fire that is not muted, or whose silence ends,
    /// waits as a new one, until its next flush at most.
    fn wake(&mut self, name: &str, now: i64) {
        let group = &self.groups[name];
        let Some(inhibited) = &group.quiet else { return };
        let is_loud = |alert: &&Name| {
            now < self.alerts[*alert].1
                && !inhibited.contains(*alert)
                && !self.is_inhibited(alert, now)
        };
        let loud: Vec<_> = group.members.iter().filter(is_loud).collect();
        let opens = |at: &i64| loud.iter().any(|alert| !self.is_silenced(alert, *at));
        let Some(at) = (now..=group.due).find(opens) else { return };
        let group = self.groups.get_mut(name).unwrap();
        group.due = group.due.min(at + WAIT);
    }

    /// Everything that falls due until then.
    fn run(&mut self, until: i64) {
        while let Some((due, name)) =
            self.groups.iter().map(|(name, group)| (group.due, name.clone())).min()
        {
            if until < due {
                return;
            }
            self.flush(&name, due);
        }
    }

    fn flush(&mut self, name: &str, now: i64) {
        let members = self.groups[name].members.clone();
        let fires = |alert: &Name| now < self.alerts[alert].1;
        let of = |wanted: &dyn Fn(&Name) -> bool| -> BTreeSet<Name> {
            members.iter().filter(|alert| wanted(alert)).cloned().collect()
        };
        let mut entry = self
            .log
            .get(name)
            .cloned()
            .unwrap_or(ScriptEntry { at: i64::MIN, ..ScriptEntry::default() });
        let mut incident = &entry.last & &entry.unresolved;
        let was_over = incident.is_disjoint(&entry.firing) && !incident.iter().any(fires);
        entry.firing.retain(fires);

        if !incident.is_empty() {
            let short_outages = of(&|alert| {
                let (end, listed_at) = (self.alerts[alert].1, entry.listed_at.get(alert).copied());
                let is_muted = self.is_inhibited(alert, now) || self.is_silenced(alert, now);

                end <= now
                    && !is_muted
                    && self.arrivals[alert].is_unheard(now - INTERVAL, end, listed_at)
            });
            incident.extend(short_outages);
            entry.unresolved.extend(incident.iter().cloned());
        }

        let firing = of(&|alert| {
            fires(alert) && !self.is_inhibited(alert, now) && !self.is_silenced(alert, now)
        });

        // An incident that an earlier flush has found resolved closes before a new alert pages.
        if was_over && !incident.is_empty() && !firing.is_empty() {
            self.heard.push(self.line(&incident, now));
            entry.listed_at.extend(incident.iter().map(|alert| (alert.clone(), now)));
            entry.unresolved.retain(|alert| !incident.contains(alert));
        }

        let is_open = |alert: &Name| entry.unresolved.contains(alert);
        // A webhook gets silenced resolutions too, unless only those would close a live incident.
        let mut resolved =
            of(&|alert| is_open(alert) && !fires(alert) && !self.is_inhibited(alert, now));
        let is_muted = resolved.iter().all(|alert| self.is_silenced(alert, now));
        if firing.is_empty() && is_muted && entry.last.iter().any(fires) {
            resolved.clear();
        }
        let inhibited = of(&|alert| self.is_inhibited(alert, now));
        let has_ended = !members.iter().any(fires);
        let quiet = (firing.is_empty() && !has_ended).then_some(inhibited);
        let is_repeat = !firing.is_empty() && entry.at < now - REPEAT;
        if !firing.is_subset(&entry.firing) || !resolved.is_empty() || is_repeat {
            self.heard.push(self.line(&(&firing | &resolved), now));
            entry.listed_at.extend(firing.union(&resolved).map(|alert| (alert.clone(), now)));
            entry.unresolved.retain(|alert| !resolved.contains(alert));
            entry.unresolved.extend(firing.iter().cloned());
            entry = ScriptEntry { at: now, last: firing.clone(), firing, ..entry };
        }
        let left: BTreeSet<Name> = of(&|alert| fires(alert) || entry.unresolved.contains(alert));
        self.log.insert(name.to_owned(), entry);
        if left.is_empty() {
            self.groups.remove(name);
        } else if let Some(group) = self.groups.get_mut(name) {
            *group = ScriptGroup { members: left, due: now + INTERVAL, quiet, has_ended };
            self.wake(name, now);
        }
    }

    /// A notification about these alerts.
    fn line(&self, alerts: &BTreeSet<Name>, now: i64) -> String {
        let word = |alert: &Name| {
            let short = alert.split(' ').next().unwrap();
            format!("{short}{}", if now < self.alerts[alert].1 { "" } else { "!" })
        };
        let mut words: Vec<_> = alerts.iter().map(word).collect();
        words.sort();

        format!("{now} {}", words.join(" "))
    }

    fn is_silenced(&self, alert: &str, now: i64) -> bool {
        let name = alertname(alert);
        self.silences
            .iter()
            .any(|(silenced, start, end)| *silenced == name && *start <= now && now < *end)
    }

    fn is_inhibited(&self, alert: &str, now: i64) -> bool {
        let instance = |alert: &str| alert.split(['/', ' ']).nth(1).unwrap().to_owned();
        alert.ends_with("warning")
            && self.alerts.iter().any(|(source, (_, end))| {
                source.ends_with("critical") && now < *end && instance(source) == instance(alert)
            })
    }
}

/// Upstream's merge, in which the new one is always the younger and no end is made up.
fn merge(old: (i64, i64), new: (i64, i64), now: i64) -> (i64, i64) {
    let inside = |at: i64| old.0 < at && at < old.1;
    if !inside(new.1) && !inside(new.0) {
        return new;
    }
    let end = if now < new.1 || old.1 <= now { new.1.max(old.1) } else { new.1 };
    (old.0.min(new.0), end)
}

async fn play(seed: u64) {
    let steps = script(seed);
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    let mut model = ScriptModel::default();
    let mut second = 0;
    for (at, step) in &steps {
        world.run(&[&node], hms(0, 0, u64::try_from(at - second).unwrap())).await;
        second = *at;
        model.run(second);
        model.apply(second, step);
        match step {
            ScriptStep::Fire(alert, start, end) => {
                let at =
                    |second: i64| time::add(epoch(), hms(0, 0, u64::try_from(second).unwrap()));
                let alert = AlertInput { ends_at: Some(at(*end)), ..input(alert, at(*start)) };
                node.handle.post_alerts(ApiVersion::V2, vec![alert]).await;
            }
            ScriptStep::Resolve(alert) => node.resolve(&[alert]).await,
            ScriptStep::Silence(name, length) => {
                node.silence(name, hms(0, 0, u64::try_from(*length).unwrap())).await;
            }
        }
    }
    world.run(&[&node], hms(0, 30, 0)).await;
    model.run(second + 1800);
    let line = |heard: super::receiver::Heard| {
        let text = heard.text();
        let mut alerts: Vec<_> = text.split(' ').skip(1).collect();
        alerts.sort_unstable();
        format!("{} {}", heard.second, alerts.join(" "))
    };
    let mut heard: Vec<_> = world.sink.take().into_iter().map(line).collect();
    let mut expected = model.heard;
    heard.sort();
    expected.sort();
    let more: Vec<_> = heard.iter().filter(|line| !expected.contains(line)).collect();
    let less: Vec<_> = expected.iter().filter(|line| !heard.contains(line)).collect();
    assert!(heard == expected, "seed {seed}: heard {more:#?}, not heard {less:#?}");
    assert!(10 < expected.len(), "seed {seed} says little");
}

#[tokio::test(start_paused = true)]
async fn generated_scripts_are_notified_as_the_model_says() {
    for seed in 1..=6 {
        play(seed).await;
    }
}

/// A receiver is down at first. Once it is up, it is notified of the alerts as they are then.
async fn change_between_attempts(seed: u64) {
    let mut random = Random(seed * 2 + 0x9e37_79b9);
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    let failures = 1 + usize::try_from(random.below(4)).unwrap();
    world.sink.answer(vec![503; failures]);
    node.fire(&["Down/a", "Down/b"]).await;
    world.run(&[&node], hms(0, 0, 20)).await;
    let requests = "alertmanager_notification_requests_total{integration=\"webhook\"}";
    while node.count(requests) == Some(0) {
        assert!(node.handle.now() < time::add(epoch(), hms(0, 5, 0)), "no request is made");
        world.run(&[&node], Duration::from_millis(10)).await;
    }
    let expected = match random.below(3) {
        0 => {
            node.silence("Down", hms(1, 0, 0)).await;
            vec![]
        }
        1 => {
            node.resolve(&["Down/b"]).await;
            vec!["firing Down/a Down/b", "firing Down/a Down/b!"]
        }
        _ => {
            node.fire(&["Down/c"]).await;
            vec!["firing Down/a Down/b Down/c"]
        }
    };
    world.run(&[&node], hms(0, 0, 39)).await;
    let heard: Vec<_> = world.sink.take().iter().map(super::receiver::Heard::text).collect();
    assert_eq!(heard, expected, "seed {seed}");
}

#[tokio::test(start_paused = true)]
async fn each_attempt_sends_the_alerts_as_they_are_then() {
    for seed in 1..=6 {
        change_between_attempts(seed).await;
    }
}
