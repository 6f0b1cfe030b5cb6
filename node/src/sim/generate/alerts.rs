//! Generates the alerts, their posts, and the silences.

use std::ops::Range;

use super::{Generator, TEAMS};
use crate::sim::config::{INHIBITOR, RESOLVE_TIMEOUT, Route};
use crate::sim::prometheus::{Episode, Prometheus};
use crate::sim::scenario::{
    Alert, Behaviour, Change, FaultKind, MINUTE, Ms, Post, SECOND, Silence, Target,
};

const NAMES: [&str; 3] = ["DiskFull", "Latency", INHIBITOR];
const STORM: Alert = Alert { name: "Storm", team: "storm" };
const WATCHDOG: Alert = Alert { name: "Watchdog", team: "watchdog" };
/// Later than the end of any run.
const FOREVER: Ms = 14 * 60 * MINUTE;

impl Generator {
    pub(super) fn add_alert(&mut self, labels: Alert) -> usize {
        self.scenario.alerts.push(labels);
        self.scenario.alerts.len() - 1
    }

    pub(super) fn any_labels(&mut self) -> Alert {
        Alert { name: self.random.choose(&NAMES), team: self.random.choose(&TEAMS) }
    }

    pub(super) fn alerts(&mut self) {
        let active = self.active();
        for _ in 0..2 + self.random.pick(7) {
            let labels = self.any_labels();
            let alert = self.add_alert(labels);

            let mut start = self.time(active.start..3 * MINUTE * self.scale);
            while start < active.end {
                let during =
                    if self.random.one_in(8) { start..FOREVER } else { self.period(start) };
                let expires = self.random.one_in(6);
                start = self.period(during.end).end;
                self.episodes.push(Episode { alert, during, expires });
            }
        }
    }

    /// Dozens of alerts with one name come and go, as those of pods do.
    pub(super) fn churn(&mut self) {
        let labels = Alert { name: NAMES[0], team: self.random.choose(&TEAMS) };
        for _ in 0..self.time(10..50) {
            let alert = self.add_alert(labels);
            let start = self.time(self.active());
            let during = start..start + self.time(SECOND..MINUTE);
            self.episodes.push(Episode { alert, during, expires: false });
        }
        self.scenario.has_annotations = true;
    }

    /// A script posts an alert without times, and never resolves it.
    pub(super) fn timeless_alert(&mut self) {
        let labels = self.any_labels();
        let alert = self.add_alert(labels);
        self.scenario.timeless_alert = Some(alert);

        let mut at = self.time(self.active());
        for _ in 0..=self.random.below(3) {
            let alerts = vec![(alert, at..at + RESOLVE_TIMEOUT)];
            self.scenario.posts.push(Post {
                at,
                node: None,
                is_from_prometheus: false,
                host: None,
                alerts,
            });
            at = self.period(at).end;
        }
    }

    /// An alert always fires, and every flush repeats it to a dead man's switch.
    pub(super) fn watchdog(&mut self) {
        let mut route = Route { continues: false, ..self.route(Some(WATCHDOG.team), 1) };
        route.groups_by_name = true;
        route.repeat_interval = route.group_interval;
        self.scenario.config.routes.insert(0, route);

        let alert = self.add_alert(WATCHDOG);
        self.episodes.push(Episode { alert, during: self.active().start..FOREVER, expires: false });
    }

    /// Hundreds of groups on a route of their own, whose receiver other routes may share.
    pub(super) fn storm(&mut self) {
        let route = Route {
            continues: false,
            groups_by_name: false,
            repeat_interval: 240 * MINUTE,
            ..self.route(Some(STORM.team), 1)
        };
        self.scenario.config.routes.insert(0, route);

        let start = self.time(self.active());
        let during = start..start + self.time(15 * SECOND..90 * SECOND);
        for _ in 0..self.time(200..500) {
            let alert = self.add_alert(STORM);
            self.episodes.push(Episode { alert, during: during.clone(), expires: false });
        }

        if !self.random.one_in(3) {
            let behaviour = Behaviour::Slow(self.time(SECOND..8 * SECOND));
            let kind = FaultKind::Receiver { endpoint: 0, only_node: None, behaviour };
            self.fault(start..start + 2 * MINUTE, kind);
        }
    }

    pub(super) fn silences(&mut self) {
        for _ in 0..=self.random.below(3) {
            let alert = self.random.choose(&self.episodes).alert;
            let by_name = Target::Name(self.scenario.alerts[alert].name);
            let target = self.random.choose(&[by_name, Target::Alert(alert)]);

            let mut during = self.busy_period();
            if self.random.one_in(3) {
                during.end = FOREVER;
            }
            self.silence(target, during);
        }
    }

    pub(super) fn acknowledgements(&mut self) {
        self.scenario.alerts[1] = self.scenario.alerts[0];
        self.scenario.has_wider_alert = true;

        for _ in 0..=self.random.below(3) {
            let episode = self.random.choose(&self.episodes);
            let start = episode.during.start + self.time(15 * SECOND..MINUTE);
            let during = self.period(start);
            self.silence(Target::Acknowledge(episode.alert), during);
        }
    }

    pub(super) fn silence(&mut self, target: Target, during: Range<Ms>) {
        let at = self.time(during.clone());
        let change = match self.random.below(4) {
            0 | 1 => Some(Change::Expire(at)),
            2 if !matches!(target, Target::Acknowledge(_)) => {
                Some(Change::Extend { at, until: self.period(during.end).end })
            }
            _ => None,
        };
        self.scenario.silences.push(Silence { target, during, change });
    }

    /// Prometheus stops for a while or for good, sometimes together with a node.
    pub(super) fn prometheus_down(&mut self) {
        let faults = self.scenario.faults.iter();
        let with_node = faults.filter(|fault| matches!(fault.kind, FaultKind::Down { .. }));
        let start = with_node.map(|fault| fault.during.start).min();
        let start = start.unwrap_or_else(|| self.busy_period().start);

        let period = self.period(start);
        self.prometheus_down = self.random.choose(&[period, start..FOREVER]);
    }

    pub(super) fn replicas(&mut self) {
        let evaluation_interval = self.random.choose(&[5, 15]) * SECOND;
        let is_large = self.scale > 1 || self.scenario.alerts.len() > 100;
        let resend_delay = if is_large || self.random.one_in(2) { MINUTE } else { 10 * SECOND };

        for _replica in 0..=self.random.below(2) {
            let replica = Prometheus {
                first_evaluation: self.time(0..evaluation_interval),
                evaluation_interval,
                resend_delay,
                down: self.prometheus_down.clone(),
                ..Prometheus::default()
            };
            self.replicas.push(replica);
        }
    }

    /// Replaces Prometheus' posts with those of the present episodes.
    pub(super) fn posts(&mut self) {
        self.scenario.posts.retain(|post| !post.is_from_prometheus);

        for replica in &self.replicas {
            self.scenario.posts.extend(replica.posts(&self.episodes, self.scenario.length));
        }
        self.scenario.posts.sort_by_key(|post| post.at);
    }
}
