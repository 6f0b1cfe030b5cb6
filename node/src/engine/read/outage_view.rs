//! Describes an outage for the web UI, the API and amtool.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tocsin_core::attempts::{self, Attempts};
use tocsin_core::label::Fingerprint;
use tocsin_core::outages::Outage;
use tocsin_core::time;
use tocsin_core::timeline::{self, EndCause, Notification, Outcome, Recipient};

use crate::engine::state::Shared;
use crate::engine::tables::timeline::{AlertTimeline, timeline_key};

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
    /// The first firing message of each integration, the earliest first.
    #[serde(default)]
    pub notifications: Vec<FirstMessage>,
    /// Who has acknowledged alerts.
    pub acknowledged_by: Vec<String>,
    /// The first acknowledgement of each person, the earliest first.
    #[serde(default)]
    pub acknowledgements: Vec<FirstAcknowledgement>,
    /// `silenced`, `inhibited` or `muted`, if alerts were.
    pub mutes: Vec<String>,
    /// Some of its events are no longer known.
    pub incomplete: bool,
    /// See [`Outage::follows_gap`]. JSON has `gaps` instead.
    #[serde(skip)]
    pub follows_gap: bool,
    /// The receiver's integrations that have failed and got no message, while others have got one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed: Vec<String>,
    /// Its last alert has arrived only as a resolution.
    #[serde(default)]
    pub arrived_after_end: bool,
    /// Why nobody was notified, unless `mutes` says so.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// The first message of an outage to one integration.
#[derive(Debug, Serialize, Deserialize)]
pub struct FirstMessage {
    /// When the message was sent.
    pub at: Timestamp,
    /// The group's receiver, or its fallback if the history has that name.
    pub receiver: String,
    /// Such as `slack 2`.
    pub integration: String,
    /// The integration is that of a fallback.
    pub fallback: bool,
    /// Whether the message has reached anybody.
    pub outcome: Outcome,
}

/// The first time that a person has acknowledged an alert of an outage.
#[derive(Debug, Serialize, Deserialize)]
pub struct FirstAcknowledgement {
    /// When the acknowledgement began.
    pub at: Timestamp,
    /// The owner.
    pub by: String,
}

impl OutageView {
    /// Who was notified, or why nobody was.
    #[must_use]
    pub fn notified_text(&self) -> String {
        let receiver = &self.receiver;
        let own = format!("{receiver} by {}", self.notified.join(", "));
        let fallback = format!("{} by {}", self.fallback(), self.fallback_notified.join(", "));

        let mut text = match (self.notified.is_empty(), self.fallback_notified.is_empty()) {
            (false, true) => own,
            (false, false) => format!("{own}; {fallback}"),
            (true, false) => format!("only {fallback}"),
            (true, true) if self.incomplete => format!("no longer known ({receiver})"),
            (true, true) => match self.reason_or_mutes() {
                Some(why) => format!("nobody ({receiver}): {why}"),
                None => format!("nobody ({receiver})"),
            },
        };

        for one in self.notifications.iter().filter(|one| one.outcome != Outcome::Delivered) {
            text += &format!("; {}{}", one.integration, one.outcome.remark());
        }

        if !self.failed.is_empty() {
            text += &format!("; {} failed", self.failed.join(", "));
        }

        let late = Vec::from_iter(self.late_messages().map(|one| one.integration.as_str()));
        if self.arrived_after_end {
            text += &format!("; {}", timeline::MISSED);
        } else if !late.is_empty() {
            text += &format!("; {} only after the end", late.join(", "));
        }
        text
    }

    fn late_messages(&self) -> impl Iterator<Item = &FirstMessage> {
        self.notifications.iter().filter(|one| {
            one.outcome == Outcome::Delivered && self.ends_at.is_some_and(|end| one.at > end)
        })
    }

    fn reason_or_mutes(&self) -> Option<String> {
        [self.reason.clone(), self.mutes.join(", ")].into_iter().find(|why| !why.is_empty())
    }

    /// Why nobody was notified; `None` if somebody was.
    #[must_use]
    pub fn why_nobody(&self) -> Option<String> {
        if !self.notified.is_empty() || !self.fallback_notified.is_empty() {
            return None;
        }

        let why = match self.notifications.first() {
            _ if self.incomplete => "no longer known".to_owned(),
            Some(message) if message.outcome == Outcome::DryRun => "dry run".to_owned(),
            Some(_) => "lost in a redirect".to_owned(),
            None => self.reason_or_mutes().unwrap_or_else(|| timeline::MISSED.to_owned()),
        };
        Some(why)
    }

    /// Such as `backup (fallback of pager)`.
    fn fallback(&self) -> String {
        let mut names = self.notifications.iter().map(|one| &*one.receiver);
        let name = names.find(|name| *name != self.receiver).unwrap_or_default();

        Recipient { fallback: Some(name.into()), integration: "".into() }.in_words(&self.receiver)
    }

    /// Each message with its time, such as `10:02 pager by sns`.
    pub fn notification_lines(&self, date: impl Fn(Timestamp) -> String) -> Vec<String> {
        let line = |one: &FirstMessage| {
            let whom = if one.fallback { self.fallback() } else { one.receiver.clone() };
            format!("{} {whom} by {}{}", date(one.at), one.integration, one.outcome.remark())
        };
        self.notifications.iter().map(line).collect()
    }

    /// Each owner with the time, such as `10:05 ann`.
    pub fn acknowledgement_lines(&self, date: impl Fn(Timestamp) -> String) -> Vec<String> {
        self.acknowledgements.iter().map(|one| format!("{} {}", date(one.at), one.by)).collect()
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
    /// See [`crate::engine::Handle::describe_outage`].
    pub(in crate::engine) fn describe_outage(&self, outage: &Outage) -> Option<OutageView> {
        let alert: Fingerprint = outage.lead.1;
        let stored = self.tables.timelines.get(&timeline_key(alert, outage.group))?;
        let AlertTimeline { labels, group_labels, receiver, timeline, group_key } = stored;
        let is_explained = !outage.messages.is_empty() || outage.is_incomplete;
        let reason =
            (!is_explained).then(|| self.reason_without_message(outage, &group_key, &receiver));

        let notified = |is_fallback: bool| {
            let all = outage.notified().filter(|one| one.fallback.is_some() == is_fallback);
            Vec::from_iter(BTreeSet::from_iter(all.map(|one| one.integration.to_string())))
        };

        let message = |(Notification { recipient, outcome, .. }, at): &(_, _)| FirstMessage {
            at: *at,
            receiver: recipient.receiver(&receiver).to_owned(),
            integration: recipient.integration.to_string(),
            fallback: recipient.fallback.is_some(),
            outcome: *outcome,
        };
        let mut notifications = Vec::from_iter(outage.messages.iter().map(message));
        notifications.sort_by_key(|one| one.at);

        let owners = outage.owners.iter();
        let owners = owners.map(|(by, at)| FirstAcknowledgement { at: *at, by: by.to_string() });
        let mut acknowledgements = Vec::from_iter(owners);
        acknowledgements.sort_by_key(|one| one.at);

        let name =
            if outage.lead.2.is_empty() { alert.to_string() } else { outage.lead.2.to_string() };

        let failed = self.failed_integrations(outage, &group_key, &receiver);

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
                Some((_, EndCause::Resolved | EndCause::Missed)) => "resolved",
                Some((_, EndCause::Expired)) => "expired",
                Some((_, EndCause::Unknown)) => "ended",
            }
            .to_owned(),
            notified: notified(false),
            fallback_notified: notified(true),
            notifications,
            acknowledged_by: outage.owners.iter().map(|(by, _)| by.to_string()).collect(),
            acknowledgements,
            mutes: outage.mutes.iter().map(ToString::to_string).collect(),
            incomplete: outage.is_incomplete,
            follows_gap: outage.follows_gap,
            failed,
            arrived_after_end: outage.end.is_some_and(|(_, cause)| cause == EndCause::Missed),
            reason: reason.flatten().unwrap_or_default(),
        })
    }

    /// See [`OutageView::failed`]. The attempts are kept for a shorter time than the outage.
    fn failed_integrations(&self, outage: &Outage, group_key: &str, receiver: &str) -> Vec<String> {
        if outage.messages.is_empty() || outage.is_incomplete {
            return Vec::new();
        }

        let until = outage.end.map_or_else(|| self.clock.now(), |(at, _)| at);
        let has_message = |name: &str| {
            let mut recipients = outage.messages.iter().map(|(message, _)| &message.recipient);
            recipients.any(|one| one.fallback.is_none() && *one.integration == *name)
        };

        let active = self.active.load_full();
        let failed = active.own_integrations(receiver).iter().filter_map(|integration| {
            let name = integration.recipient().integration;
            let key = (!has_message(&name)).then(|| integration.entry_key(group_key))?;

            failure(&self.tables.attempts.get(&key)?, outage.starts_at, until).map(|_| name.into())
        });
        failed.collect()
    }

    /// Why an outage has no message; `None` if a mute or its late arrival says why.
    fn reason_without_message(
        &self,
        outage: &Outage,
        group_key: &str,
        receiver: &str,
    ) -> Option<String> {
        let active = self.active.load_full();
        let now = self.clock.now();
        let until = outage.end.map_or(now, |(at, _)| at);
        let integrations = active.own_integrations(receiver);

        let keys = integrations.iter().map(|one| one.entry_key(group_key));
        let stored = Vec::from_iter(keys.filter_map(|key| self.tables.attempts.get(&key)));
        if let Some(why) = stored.iter().find_map(|one| failure(one, outage.starts_at, until)) {
            return Some(format!("the delivery failed: {why}"));
        }
        if !outage.mutes.is_empty() || outage.end.is_some_and(|(_, end)| end == EndCause::Missed) {
            return None;
        }

        // Only an alert that joins a notified group waits for longer than `group_wait`.
        let has_joined = stored.iter().any(|attempts| {
            let earlier = attempts.iter().filter(|one| one.at <= outage.starts_at);
            earlier.last().is_some_and(|one| one.firing > 0)
        });

        let routes = active.routes();
        let route = routes.of_group(group_key, receiver).first().and_then(|at| routes.get(*at));
        let was_early = route.is_some_and(|route| {
            let next_flush = if has_joined { route.group_interval } else { Duration::ZERO };
            until <= time::add(outage.starts_at, route.group_wait.max(next_flush))
        });

        let reason = match (was_early, outage.end) {
            _ if route.is_some() && integrations.is_empty() => "the receiver has no integrations",
            _ if !outage.owners.is_empty() => "acknowledged first",
            (true, None) => "not due yet",
            (true, Some(_)) => "over before a notification was due",
            (false, _) => "the reason is not known",
        };
        Some(reason.to_owned())
    }
}

/// The error of an attempt that has failed within this time, or of a run of failures that spans it.
fn failure(attempts: &Attempts, from: Timestamp, to: Timestamp) -> Option<Box<str>> {
    let began_in_time = attempts.failing_since().is_some_and(|since| since <= to);
    let failed = attempts.iter().filter(|attempt| attempt.outcome != attempts::Outcome::Sent);

    failed
        .filter(|one| from <= one.at && (one.at <= to || began_in_time))
        .last()
        .map(|one| one.text.clone())
}
