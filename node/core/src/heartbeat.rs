//! Heartbeats: alerts that always fire, so that their end means that their source is silent.

use std::time::Duration;

use jiff::Timestamp;

use crate::alert::{Alert, EndKind, Times};
use crate::label::{Labels, Lookup};
use crate::matcher::Matchers;
use crate::resolution::{self, IngestCoverage};
use crate::time;

/// The name of the alert about a lost heartbeat. Usual routes send the heartbeat's own name to nobody.
pub const LOST: &str = "HeartbeatLost";
/// Its annotation with the heartbeat's name. Heartbeats that differ in nothing else share an alert, which belongs to one at a time.
pub const NAME_ANNOTATION: &str = "heartbeat";

/// The alert ends after this time if no node watches the source any more.
const LOST_LASTS: Duration = Duration::from_mins(10);
/// Splits that follow each other hide a lost heartbeat no longer than this.
const DOUBT_MAX: Duration = Duration::from_hours(1);

/// Whether an alert is a heartbeat by any of these sets.
#[must_use]
pub fn is_heartbeat(watched: &[Matchers], labels: &dyn Lookup) -> bool {
    labels.get("alertname") != LOST && watched.iter().any(|matchers| matchers.matches(labels))
}

/// The labels of the alert about a heartbeat with these.
#[must_use]
pub fn lost_labels(heartbeat: &Labels) -> Labels {
    heartbeat.iter().filter(|(name, _)| *name != "alertname").chain([("alertname", LOST)]).collect()
}

/// How a source is doing, the worst last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum HeartbeatState {
    /// Somebody has said that it is gone for good.
    Forgotten,
    /// Its heartbeat fires.
    Alive,
    /// Its heartbeat is past its end, but no alert says so yet.
    Overdue,
    /// An alert says that it is silent.
    Lost,
}

/// What is known of the source of a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatSource {
    /// Those of the heartbeat.
    pub labels: Labels,
    /// Posts until then do not count.
    pub forgotten_at: Option<Timestamp>,
    /// The heartbeat, while its record is kept.
    pub heartbeat: Option<Times>,
    /// The alert about it, unless that has ended.
    pub lost: Option<Times>,
    /// Whether that alert belongs to another heartbeat.
    pub is_shared: bool,
}

/// What a node has seen for itself of an overdue heartbeat.
#[derive(Debug, Clone, Copy)]
pub struct OverdueObservation {
    /// Since when it finds it overdue.
    pub since: Timestamp,
    /// When it last missed a node that may have taken posts.
    pub partitioned_at: Option<Timestamp>,
}

impl HeartbeatSource {
    /// How it is doing.
    #[must_use]
    pub fn pulse(&self, now: Timestamp) -> HeartbeatState {
        let counts =
            |beat: Times| !beat.is_past_end(now) && self.forgotten_at < Some(beat.updated_at);
        match (self.heartbeat.is_some_and(counts), self.forgotten_at, self.lost) {
            (true, ..) => HeartbeatState::Alive,
            (false, Some(_), _) => HeartbeatState::Forgotten,
            (false, None, Some(_)) => HeartbeatState::Lost,
            (false, None, None) => HeartbeatState::Overdue,
        }
    }

    /// The alert to store, if it is to be raised, renewed or resolved now.
    #[must_use]
    pub fn change(
        &self,
        coverage: &IngestCoverage,
        doubt: OverdueObservation,
        now: Timestamp,
    ) -> Option<Alert> {
        let (starts_at, fires) = match (self.pulse(now), self.lost.filter(|_| !self.is_shared)) {
            (HeartbeatState::Overdue, _) if self.is_silent(coverage, doubt, now) => (now, true),
            (HeartbeatState::Lost, Some(lost))
                if time::since(lost.ends_at, now) < LOST_LASTS / 2 =>
            {
                (lost.starts_at, true)
            }
            (HeartbeatState::Alive | HeartbeatState::Forgotten, Some(lost)) => {
                (lost.starts_at, false)
            }
            _ => return None,
        };
        let description = "Its source is down or cannot reach Tocsin, so its other alerts are missing too. If it is gone for good, forget it on the status page.";
        let summary = format!("The heartbeat {:.300} no longer arrives", self.labels.to_string());
        let name = self.labels.get("alertname");
        let (ends_at, end_kind) = match fires {
            true => (time::add(now, LOST_LASTS), EndKind::ValidUntil),
            false => (now, EndKind::RESOLVED),
        };

        Some(Alert {
            labels: lost_labels(&self.labels),
            annotations: Labels::from([
                (NAME_ANNOTATION, name),
                ("summary", &summary),
                ("description", description),
            ]),
            generator_url: Box::default(),
            times: Times::new(starts_at.min(now), ends_at, end_kind, now),
        })
    }

    /// Whether the heartbeat has ended, and its source had time to repeat it after every downtime
    /// and split.
    fn is_silent(
        &self,
        coverage: &IngestCoverage,
        doubt: OverdueObservation,
        now: Timestamp,
    ) -> bool {
        let is_over = |partitioned_at| coverage.grace < time::since(now, partitioned_at);
        self.heartbeat.is_none_or(|beat| resolution::has_ended(&beat, coverage, now))
            && coverage.ingest_gap.is_none()
            && (doubt.partitioned_at.is_none_or(is_over)
                || DOUBT_MAX <= time::since(now, doubt.since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::matcher::Matcher;

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    /// The minute in which a heartbeat that ends in minute 4 is reported, with a split until that minute.
    fn raised(partitioned_until: Option<i64>) -> Option<i64> {
        let heartbeat = Some(Times::new(at(0), at(4), EndKind::ValidUntil, at(0)));
        let source = HeartbeatSource {
            labels: Labels::default(),
            forgotten_at: None,
            heartbeat,
            lost: None,
            is_shared: false,
        };
        let coverage =
            IngestCoverage { grace: Duration::from_secs(300), ..IngestCoverage::COMPLETE };
        (0..200).find(|minute| {
            let doubt = OverdueObservation {
                since: at(4),
                partitioned_at: partitioned_until.map(|until| at(until.min(*minute))),
            };
            source.change(&coverage, doubt, at(*minute)).is_some()
        })
    }

    #[test]
    fn a_split_delays_the_alert_but_not_for_ever() {
        assert_eq!([None, Some(30), Some(999)].map(raised), [Some(4), Some(36), Some(64)]);
    }

    #[test]
    fn the_alert_about_a_heartbeat_is_none_itself() {
        let watched = [Matchers(vec![Matcher::equal("severity", "none")])];
        let labels = Labels::from([("alertname", "Watchdog"), ("severity", "none")]);
        assert!(is_heartbeat(&watched, &labels) && !is_heartbeat(&watched, &lost_labels(&labels)));
    }
}
