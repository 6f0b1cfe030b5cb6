//! Finds the outages of a period, and describes them for the API and the web UI.

use std::collections::{BTreeMap, HashSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tocsin_core::label::Fingerprint;
use tocsin_core::outages::{Member, Outage, Outages, Period};
use tocsin_core::time;
use tocsin_core::timeline::{self, EndCause, Observation, TIMELINES_MAX};

use crate::engine::state::Shared;
use crate::engine::tables::pairs::Iter as PairIter;
use crate::engine::tables::timeline::{AlertTimeline, TimelineSketch, timeline_key};

/// The outages of a period.
pub struct FoundOutages {
    /// The latest start first.
    pub outages: Vec<Outage>,
    /// Sentences that say what the list may lack.
    pub gaps: Vec<String>,
    /// The groups of escalation receivers.
    pub escalation_groups: HashSet<u64>,
}

/// An outage as people and programs read it.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OutageView {
    /// The receiver of the group.
    pub receiver: String,
    /// The labels of the group.
    pub labels: BTreeMap<String, String>,
    /// Of its most severe alert, as `severity`, `summary` and `fingerprint` are.
    pub name: String,
    /// May be empty.
    pub severity: String,
    /// Cut short; empty in what earlier releases have stored.
    pub summary: String,
    /// Leads to the alert's page.
    pub fingerprint: String,
    /// The number of its alerts.
    pub alerts: usize,
    /// When its first alert fired.
    pub starts_at: Timestamp,
    /// When its last alert ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<Timestamp>,
    /// `firing`, `resolved`, `expired`, or `ended` if the cause is not known.
    pub state: String,
    /// The receiver's integrations that were notified.
    pub notified: Vec<String>,
    /// The same for the receiver's fallback.
    pub fallback_notified: Vec<String>,
    /// Who has acknowledged alerts.
    pub acknowledged_by: Vec<String>,
    /// `silenced`, `inhibited` or `muted`, if alerts were.
    pub mutes: Vec<String>,
    /// Some of its events are no longer known.
    pub incomplete: bool,
}

impl OutageView {
    /// Who was notified, or why nobody was.
    #[must_use]
    pub fn notified_text(&self) -> String {
        let receiver = &self.receiver;
        let own = format!("{receiver} by {}", self.notified.join(", "));
        let fallback =
            format!("the fallback of {receiver} by {}", self.fallback_notified.join(", "));

        match (self.notified.is_empty(), self.fallback_notified.is_empty()) {
            (false, true) => own,
            (false, false) => format!("{own}; {fallback}"),
            (true, false) => format!("only {fallback}"),
            (true, true) if self.incomplete => format!("no longer known ({receiver})"),
            (true, true) if self.mutes.is_empty() => format!("nobody ({receiver})"),
            (true, true) => format!("nobody ({receiver}): {}", self.mutes.join(", ")),
        }
    }

    /// How the outage has ended.
    #[must_use]
    pub fn end_text(&self) -> &str {
        match self.state.as_str() {
            "resolved" => "resolved by its source",
            "expired" => timeline::EXPIRED,
            "firing" => "still firing",
            _ => "resolved or expired",
        }
    }

    /// How long the outage has lasted, in words.
    #[must_use]
    pub fn length_text(&self, now: Timestamp) -> String {
        let length = time::span(time::since(self.ends_at.unwrap_or(now), self.starts_at));
        if self.incomplete { format!("at least {length}") } else { length }
    }
}

impl Shared {
    /// See [`crate::engine::Handle::outages`].
    pub(in crate::engine) fn outages(
        &self,
        period: Period,
        group: Option<u64>,
        wanted: impl Fn(PairIter<'_>, &str, &str) -> bool,
    ) -> FoundOutages {
        let active = self.active.load_full();
        let routes = Vec::from_iter(active.routes().iter().map(|(_, route)| route));
        let only_escalates = |receiver: &str| {
            let mut own = routes.iter().filter(|route| *route.receiver == *receiver).peekable();
            own.peek().is_some() && own.all(|route| route.is_escalation())
        };

        let mut escalating = BTreeMap::new();
        let mut outages = Outages::default();
        let mut escalation_groups = HashSet::new();
        self.tables.timelines.each_sketch(group, wanted, |mut sketch| {
            let known = escalating.entry(sketch.receiver.clone());
            if *known.or_insert_with(|| only_escalates(&sketch.receiver)) {
                // An escalation that never came is no outage of its own.
                if !sketch.timeline.was_notified() {
                    return;
                }
                escalation_groups.insert(sketch.group);
            }

            self.add_end(&mut sketch);
            let TimelineSketch { group, alert, name, rank, timeline, .. } = sketch;
            outages.add(&Member { group, alert, name: &name, rank, timeline: &timeline });
        });

        let outages = outages.within(period);
        FoundOutages { gaps: self.gaps(period, &outages), outages, escalation_groups }
    }

    /// Adds an end that no flush has written yet, or that none will write after a reload.
    fn add_end(&self, TimelineSketch { alert, timeline, .. }: &mut TimelineSketch) {
        if timeline.has_ended() {
            return;
        }

        let now = self.clock.now();
        match self.tables.alerts.with(*alert, |alert| alert.times()) {
            Some(times) if times.is_past_end(now) => self.note_end(timeline, &times, now),
            Some(_) => {}
            None => {
                let ended_at = timeline.events().last().map(|event| event.at);
                timeline.note(
                    Observation {
                        at: now,
                        ended_at,
                        mute: timeline.muted_by().cloned(),
                        ..Observation::default()
                    },
                    [],
                );
            }
        }
    }

    fn gaps(&self, period: Period, outages: &[Outage]) -> Vec<String> {
        let timelines = self.tables.timelines.len();
        let kept_for = timeline::kept_for(timelines);
        let mut gaps = Vec::new();

        if timelines >= TIMELINES_MAX {
            gaps.push(format!(
                "The history is full, so alerts beyond {TIMELINES_MAX} are missing."
            ));
        }
        if time::since(self.clock.now(), period.from) > kept_for + kept_for / 100 {
            gaps.push(format!(
                "Alerts that resolved over {} ago may be missing.",
                time::span(kept_for)
            ));
        }
        if outages.iter().any(|outage| outage.is_incomplete) {
            gaps.push(format!(
                "Earlier outages of alerts that change often are missing, because each alert keeps its last {}.",
                timeline::EPISODES_KEPT
            ));
        }
        gaps
    }

    /// See [`crate::engine::Handle::describe_outage`].
    pub(in crate::engine) fn describe_outage(&self, outage: &Outage) -> Option<OutageView> {
        let alert: Fingerprint = outage.lead.1;
        let stored = self.tables.timelines.get(&timeline_key(alert, outage.group))?;
        let AlertTimeline { labels, group_labels, receiver, timeline, .. } = stored;

        let integrations = outage.notified.iter().map(|name| &**name);
        let own = integrations.clone().filter(|name| timeline::of_fallback(name).is_none());
        let name =
            if outage.lead.2.is_empty() { alert.to_string() } else { outage.lead.2.to_string() };

        Some(OutageView {
            receiver: receiver.into(),
            labels: group_labels.iter().map(|(name, value)| (name.into(), value.into())).collect(),
            name: if outage.has_other_names { name + " and others" } else { name },
            severity: labels.get("severity").to_owned(),
            summary: timeline.summary().to_owned(),
            fingerprint: alert.to_string(),
            alerts: outage.alerts.len(),
            starts_at: outage.starts_at,
            ends_at: outage.end.map(|(at, _)| at),
            state: match outage.end {
                None => "firing",
                Some((_, EndCause::Resolved)) => "resolved",
                Some((_, EndCause::Expired)) => "expired",
                Some((_, EndCause::Unknown)) => "ended",
            }
            .to_owned(),
            notified: own.map(str::to_owned).collect(),
            fallback_notified: integrations
                .filter_map(timeline::of_fallback)
                .map(str::to_owned)
                .collect(),
            acknowledged_by: outage.owners.iter().map(ToString::to_string).collect(),
            mutes: outage.mutes.iter().map(ToString::to_string).collect(),
            incomplete: outage.is_incomplete,
        })
    }
}
