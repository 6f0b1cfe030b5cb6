//! The demo's incident: which alerts fire when, and what to try meanwhile. No input or output.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::Ports;

/// An incident resolves by itself after this time.
const DURATION: SignedDuration = SignedDuration::from_mins(30);

/// How long a firing alert stays valid without being resent. Prometheus has the same default.
const VALID_FOR: SignedDuration = SignedDuration::from_mins(4);

/// How long a flapping alert stays resolved: twice the `group_interval`, so that a flush sees it.
const FLAP_PAUSE: SignedDuration = SignedDuration::from_secs(10);

/// Each flap takes this much longer than the previous one, so that the terminal calms down.
const FLAP_GROWTH: SignedDuration = SignedDuration::from_secs(20);

/// All other hosts are in production.
const STAGING_HOSTS: [&str; 2] = ["api-1", "db-3"];

struct Rule {
    name: &'static str,
    severity: &'static str,
    team: &'static str,
    hosts: &'static [&'static str],
    summary: &'static str,
    /// `HOST` stands for the host's name.
    description: &'static str,
    delay_seconds: i64,
    flaps: bool,
}

/// The cause comes first, so that no node sees an inhibited alert without its source.
const RULES: [Rule; 7] = [
    Rule {
        name: "HostDown",
        severity: "critical",
        team: "database",
        hosts: &["db-1"],
        summary: "The primary database host is unreachable",
        description: "The primary database host HOST has answered neither pings nor scrapes from \
            any of the three monitoring sites for more than 2 minutes.",
        delay_seconds: 0,
        flaps: false,
    },
    Rule {
        name: "PostgresDown",
        severity: "critical",
        team: "database",
        hosts: &["db-1"],
        summary: "PostgreSQL does not accept connections",
        description: "PostgreSQL on HOST refuses connections on port 5432, and the last \
            successful query was 3 minutes ago.",
        delay_seconds: 2,
        flaps: false,
    },
    Rule {
        name: "BackupFailed",
        severity: "warning",
        team: "database",
        hosts: &["db-1"],
        summary: "The hourly backup was interrupted",
        description: "The hourly backup of the database orders on HOST was interrupted, and the \
            newest complete backup is 2 hours old.",
        delay_seconds: 2,
        flaps: false,
    },
    Rule {
        name: "HighErrorRate",
        severity: "critical",
        team: "shop",
        hosts: &["web-1", "web-2", "web-3"],
        summary: "Over 20% of checkouts fail",
        description: "Requests to /api/checkout on HOST have failed with status 500 or 503 during \
            the last 5 minutes, at a rate of 23.4%.",
        delay_seconds: 2,
        flaps: false,
    },
    Rule {
        name: "HighLatency",
        severity: "warning",
        team: "shop",
        hosts: &["api-1"],
        summary: "p99 latency is above 2 seconds",
        description: "The slowest hundredth of the requests to /api/catalog/search on HOST now \
            takes longer than 2.7 seconds.",
        delay_seconds: 4,
        flaps: true,
    },
    Rule {
        name: "ReplicationStopped",
        severity: "warning",
        team: "database",
        hosts: &["db-2", "db-3"],
        summary: "The replica has lost its primary",
        description: "The replica HOST receives no write-ahead log from its primary, and the data \
            that it serves is behind by 184 seconds.",
        delay_seconds: 6,
        flaps: false,
    },
    Rule {
        name: "QueueGrowing",
        severity: "info",
        team: "shop",
        hosts: &["worker-1"],
        summary: "Over 500 orders are waiting",
        description: "The queue order-confirmations on HOST has grown for 15 minutes, and now \
            holds 742 messages.",
        delay_seconds: 8,
        flaps: false,
    },
];

/// One run of the scenario.
#[derive(Clone, Copy)]
pub(super) struct Incident {
    starts_at: Timestamp,
    ends_at: Timestamp,
    /// Whether each rule waits for its delay.
    is_gradual: bool,
}

impl Incident {
    pub(super) fn start(now: Timestamp) -> Self {
        Self { starts_at: now, ends_at: now + DURATION, is_gradual: true }
    }

    /// An incident whose alerts all fire from the start.
    pub(super) fn at_its_peak(now: Timestamp) -> Self {
        Self { is_gradual: false, ..Self::start(now) }
    }

    pub(super) fn resolve(&mut self, now: Timestamp) {
        self.ends_at = self.ends_at.min(now);
    }

    pub(super) fn is_over(self, now: Timestamp) -> bool {
        now >= self.ends_at
    }

    /// Every alert that has started, firing or resolved, as Prometheus would post it.
    pub(super) fn alerts(self, now: Timestamp) -> Vec<Value> {
        let mut alerts = Vec::new();
        for rule in &RULES {
            let Some((starts_at, ends_at)) = self.latest_episode(rule, now) else { continue };
            let ends_at = if ends_at <= now { ends_at } else { now + VALID_FOR };

            alerts.extend(rule.hosts.iter().map(|host| {
                json!({
                    "labels": {
                        "alertname": rule.name,
                        "env": if STAGING_HOSTS.contains(host) { "staging" } else { "prod" },
                        "instance": host,
                        "severity": rule.severity,
                        "team": rule.team,
                    },
                    "annotations": {
                        "summary": rule.summary,
                        "description": rule.description.replace("HOST", host),
                    },
                    "startsAt": starts_at.to_string(),
                    "endsAt": ends_at.to_string(),
                })
            }));
        }
        alerts
    }

    /// The start and end of the rule's latest episode. The end may be in the future.
    fn latest_episode(self, rule: &Rule, now: Timestamp) -> Option<(Timestamp, Timestamp)> {
        let now = now.min(self.ends_at);
        let delay_seconds = if self.is_gradual { rule.delay_seconds } else { 0 };
        let mut starts_at = self.starts_at + SignedDuration::from_secs(delay_seconds);
        if now < starts_at {
            return None;
        }
        if !rule.flaps {
            return Some((starts_at, self.ends_at));
        }

        let mut period = FLAP_GROWTH;
        while starts_at + period <= now {
            starts_at += period;
            period += FLAP_GROWTH;
        }
        Some((starts_at, self.ends_at.min(starts_at + period - FLAP_PAUSE)))
    }
}

/// Describes the incident, and suggests what to try.
pub(super) fn guide(ports: Ports) -> String {
    let ui = ports.ui_url();
    let stats = ports.stats_url();
    let minutes = DURATION.as_mins();

    format!(
        r#"
Incident started: the database host db-1 is down, and checkouts are failing.
Try this in your browser:

  1. {ui}/alerts
     Click "I'm on it" beside HostDown to acknowledge the alert.
  2. {ui}/inhibitions
     HostDown inhibits two other alerts on db-1, so they notify nobody.
  3. {ui}/history
     HighLatency is flapping. To mute it, click "Silence" on the Alerts page.
  4. {stats}
     Type "k 1" here to kill a node. The other nodes keep every alert.
     Then type "b" to break the receiver, and press Enter for a test alert.

Type "i" to resolve the incident. It ends by itself after {minutes} minutes.
"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn firing(incident: Incident, second: i64) -> usize {
        let time = |value: &Value| value.as_str().unwrap().parse::<Timestamp>().unwrap();
        let alerts = incident.alerts(at(second));

        assert!(alerts.iter().all(|alert| time(&alert["startsAt"]) <= time(&alert["endsAt"])));
        alerts.iter().filter(|alert| time(&alert["endsAt"]) > at(second)).count()
    }

    #[test]
    fn incident_spreads_flaps_and_ends_by_itself() {
        let incident = Incident::start(at(0));

        for (second, expected) in [(0, 1), (8, 10), (14, 9), (24, 10), (1799, 10), (1800, 0)] {
            assert_eq!(firing(incident, second), expected, "second {second}");
        }
    }

    #[test]
    fn flapping_averages_less_than_one_change_a_minute() {
        let incident = Incident::start(at(0));

        let mut counts: Vec<_> = (8..1800).map(|second| firing(incident, second)).collect();
        counts.dedup();

        assert!((10..30).contains(&counts.len()), "{counts:?}");
    }

    #[test]
    fn resolving_early_ends_only_the_alerts_that_have_started() {
        let mut incident = Incident::start(at(0));
        incident.resolve(at(1));

        assert_eq!(incident.alerts(at(60)).len(), 1);
        assert_eq!(firing(incident, 60), 0);
    }
}
