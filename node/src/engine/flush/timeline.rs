//! What looks at groups find, written into the timelines of their alerts.

use bytes::Bytes;
use hashbrown::HashSet;
use jiff::Timestamp;
use prost::Message as _;
use tocsin_cluster::{Draft, kind};
use tocsin_core::alert::Times;
use tocsin_core::attempts::cut;
use tocsin_core::firing_period;
use tocsin_core::group::GroupLabels;
use tocsin_core::label::{AlertHash, Fingerprint, Labels, Lookup as _};
use tocsin_core::ledger::Ledger;
use tocsin_core::message_id::group_sum;
use tocsin_core::mute::{Suppression, out_of_hours};
use tocsin_core::route::Route;
use tocsin_core::time;
use tocsin_core::timeline::{
    self, EndCause, Event, EventKind, MuteSign, MutedBy, Notification, Observation, Outcome,
    Timeline,
};

use super::Flush;
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::state::Shared;
use crate::engine::state::mute::Mute;
use crate::engine::tables::alerts::AlertRef;
use crate::engine::tables::body;
use crate::engine::tables::timeline::{Seen, days, events, timeline_key};
use crate::engine::tables::timeline_body::{TimelineBody, TimelineStory};
use crate::message::{Relevance, SUMMARY_NAMES};

/// Timelines in one write, for which posts wait.
pub(super) const NOTED_TOGETHER: usize = 128;

/// A group that its owner has looked at.
pub(super) struct ObservedGroup<'a> {
    pub(super) key: &'a str,
    pub(super) labels: &'a GroupLabels,
    pub(super) route: &'a Route,
    pub(super) at: Timestamp,
    /// Set if the look is somebody's change of acknowledgements, which knows no other mutes.
    pub(super) actor: Option<&'a str>,
    /// Ledgers, each with what a confirmation of its integration means.
    pub(super) ledgers: &'a [(Notification, &'a Ledger)],
}

/// A member as the look has found it.
pub(super) struct ObservedMember {
    pub(super) alert: Fingerprint,
    /// By which messages list it.
    pub(super) hash: AlertHash,
    pub(super) has_ended: bool,
    pub(super) muted_by: Option<Mute>,
}

/// A message about the group that has arrived.
pub(super) struct SentMessage {
    at: Timestamp,
    notification: Notification,
    /// Sorted.
    firing: Vec<AlertHash>,
    resolved: Vec<AlertHash>,
}

impl SentMessage {
    /// `firing` and `resolved` are the alerts that the message lists.
    pub(super) fn new(
        at: Timestamp,
        notification: Notification,
        firing: &[AlertHash],
        resolved: &[AlertHash],
    ) -> Self {
        let sorted = |hashes: &[AlertHash]| {
            let mut hashes = hashes.to_vec();
            hashes.sort_unstable();
            hashes
        };
        let (firing, resolved) = (sorted(firing), sorted(resolved));
        Self { at, notification, firing, resolved }
    }

    fn event(&self, hash: AlertHash) -> Option<Event> {
        let resolved = self.resolved.binary_search(&hash).is_ok();
        let kind = || EventKind::Notified(Notification { resolved, ..self.notification.clone() });
        self.lists(hash).then(|| Event { at: self.at, kind: kind() })
    }

    fn lists(&self, hash: AlertHash) -> bool {
        [&self.firing, &self.resolved].iter().any(|hashes| hashes.binary_search(&hash).is_ok())
    }
}

impl Flush {
    /// As [`Flush::note_timelines`], for the integration of one delivery.
    pub(in crate::engine) fn note_delivery(&self, index: usize, since: Timestamp) {
        if self.is_owner() {
            let integrations = &self.integrations()[index..=index];
            self.note_timelines(integrations, &[self.ledger(&integrations[0]).ledger], since);
        }
    }

    /// Writes what the flush has found, and the last message of each of these integrations if that
    /// was sent after `since`. Only the owner writes.
    pub(super) fn note_timelines(
        &self,
        integrations: &[ActiveIntegration],
        ledgers: &[Ledger],
        since: Timestamp,
    ) {
        if !self.is_owner() {
            return;
        }

        let messages = integrations.iter().zip(ledgers).filter_map(|(integration, ledger)| {
            let key = integration.entry_key(&self.batch.key);
            let entry = self.shared.tables.log.get_if(&key, |at, _| since < at)?.entry;
            let resolved = if integration.send_resolved { &entry.resolved[..] } else { &[] };

            let mut notification = self.notification(integration);
            if ledger.sent.as_ref().is_some_and(|sent| sent.is_lost) {
                notification.outcome = Outcome::Lost;
            }
            Some(SentMessage::new(entry.timestamp, notification, &entry.firing, resolved))
        });
        let messages = Vec::from_iter(messages);

        let is_listed = |hash| messages.iter().any(|message| message.lists(hash));
        self.note_members(integrations, ledgers, &messages, is_listed);
    }

    /// Writes the confirmations that the timelines lack before their alerts leave the group. The
    /// log has only an integration's last message, and the owner may have missed a peer's.
    pub(super) fn note_leaving(&self, leaving: &HashSet<AlertHash>, ledgers: &[Ledger]) {
        if !leaving.is_empty() && self.is_owner() {
            self.note_members(self.integrations(), ledgers, &[], |hash| leaving.contains(&hash));
        }
    }

    fn note_members(
        &self,
        integrations: &[ActiveIntegration],
        ledgers: &[Ledger],
        messages: &[SentMessage],
        may_be_notified: impl Fn(AlertHash) -> bool,
    ) {
        let Self { shared, route, batch, found, .. } = self;
        let notifications = integrations.iter().map(|one| self.notification(one));
        let group = ObservedGroup {
            key: &batch.key,
            labels: &batch.labels,
            route,
            at: found.at,
            actor: None,
            ledgers: &Vec::from_iter(notifications.zip(ledgers)),
        };

        for members in found.observed.chunks(NOTED_TOGETHER) {
            shared.note_timelines(&group, members, messages, &may_be_notified);
        }
    }

    /// What a firing message to the integration leaves in a timeline.
    fn notification(&self, integration: &ActiveIntegration) -> Notification {
        let is_dry_run = self.shared.options.notify_dry_run;
        let outcome = if is_dry_run { Outcome::DryRun } else { Outcome::Delivered };

        Notification { recipient: integration.recipient(), outcome, resolved: false }
    }
}

impl Shared {
    /// Writes what a look at a group has found, and the messages that have arrived since, into the timelines of its alerts.
    /// A look that finds nothing new costs no more than a comparison for each member.
    pub(super) fn note_timelines(
        &self,
        group: &ObservedGroup<'_>,
        members: &[ObservedMember],
        messages: &[SentMessage],
        may_be_notified: impl Fn(AlertHash) -> bool,
    ) {
        let target = group_sum(group.key, &group.route.receiver);
        let seen = members.iter().map(|member| {
            let key = timeline_key(member.alert, target);
            let sign = member.muted_by.as_ref().map(Mute::sign);
            let sum = timeline::sum(member.has_ended, sign);
            Seen { member, key, sum, is_notified: may_be_notified(member.hash) }
        });
        let may_start = self.history_limit().is_none();
        let outdated = self.tables.timelines.outdated(seen, group.at, may_start);
        if outdated.is_empty() {
            return;
        }
        let expires_at = time::add(self.clock.now(), timeline::KEPT_FOR);
        let labels = group.labels.read(group.key);
        let mut drafts = Vec::with_capacity(outdated.len());
        for (Seen { member, key, .. }, mut timeline, is_old) in outdated {
            let is_withdrawal = group.actor.is_some() && member.muted_by.is_none();
            if is_withdrawal && !timeline.muted_by().is_some_and(MutedBy::is_acknowledgement) {
                continue;
            }

            let inhibitor = member.muted_by.as_ref().and_then(|by| self.inhibitor(by));
            let former_mute_until = self.former_mute_until(group, member.alert, &timeline);
            // An alert without a record has been over for long.
            self.tables.alerts.with(member.alert, |alert| {
                let times = alert.times();
                let muted_by = member.muted_by.as_ref();
                // A person's change happens now. A flush may find a silence that began earlier.
                let muted_at = muted_by.filter(|_| group.actor.is_none());
                let muted_at = muted_at.and_then(|by| by.since(&timeline));

                let observation = Observation {
                    at: group.at,
                    fired_at: times.starts_at,
                    ended_at: member.has_ended.then_some(times.ends_at),
                    end_cause: EndCause::of(&times),
                    withdrawn_by: cut(group.actor.unwrap_or_default(), 100).into(),
                    mute: muted_by.map(|by| by.stored(inhibitor, &alert)),
                    muted_at: muted_at.unwrap_or(group.at),
                    former_mute_until,
                };
                let confirmations = group.ledgers.iter().filter_map(|(message, ledger)| {
                    Some((message, ledger.notified_at(member.hash, times.episode_start())?))
                });
                let notified = messages.iter().filter_map(|message| message.event(member.hash));
                if timeline.note_with(observation, confirmations, notified) || is_old {
                    timeline.set_summary(summary(&alert));
                    let body = group.encode(&labels, &alert, &timeline);
                    let (key, expires_at_ms) = (body::copy(&key), expires_at.as_millisecond());
                    drafts.push(Draft { kind: kind::TIMELINE, key, rank: 0, expires_at_ms, body });
                }
            });
        }
        if !drafts.is_empty() {
            self.cluster.put(|writer| {
                for draft in drafts {
                    writer.put(draft);
                }
            });
        }
    }

    /// See [`Observation::former_mute_until`].
    ///
    /// A silence knows its end. An inhibition or a time interval does not, so we only ask whether
    /// it still applied when a new episode began. If so, it counts as lasting until this look.
    fn former_mute_until(
        &self,
        group: &ObservedGroup<'_>,
        alert: Fingerprint,
        timeline: &Timeline,
    ) -> Option<Timestamp> {
        let former = timeline.muted_by()?;
        let times = self.tables.alerts.with(alert, |alert| alert.times())?;

        let has_reached_new_episode = match former {
            MutedBy::Silence { id, .. } => return self.end_of_silence(id, former, &times),
            _ if !timeline.has_ended() => false,
            MutedBy::Inhibition(_) => {
                self.inhibition_at(alert, times.starts_at).is_some_and(|mute| mute == *former)
            }
            MutedBy::During(_) | MutedBy::Outside(_) => {
                let intervals = &self.active.load().config.intervals;
                out_of_hours(group.route, intervals, times.starts_at).is_some()
            }
        };
        has_reached_new_episode.then_some(group.at)
    }

    /// When the silence `id`, which the timeline has as `recorded`, stops muting the alert.
    fn end_of_silence(&self, id: &str, recorded: &MutedBy, alert: &Times) -> Option<Timestamp> {
        let silence = self.tables.silences.get(id, Timestamp::MIN)?;

        let is_taken_over = !recorded.goes_on_as(&MutedBy::from(&*silence));
        let end = if is_taken_over { silence.updated_at } else { silence.ends_at };

        // The first post of a new firing period expires an acknowledgement that is still stored as
        // active. That is after the new start, but the acknowledgement has never applied since.
        let is_of_former_period =
            silence.is_acknowledgement() && silence.starts_at < firing_period::began_at(alert);
        Some(if is_of_former_period { end.min(alert.starts_at) } else { end })
    }

    /// What inhibited the alert at a past time, as a timeline would keep it.
    fn inhibition_at(&self, alert: Fingerprint, at: Timestamp) -> Option<MutedBy> {
        let alerts = &self.tables.alerts;

        // A source that has resolved and returned since then may not have fired at that time.
        let source = alerts.with(alert, |target| target.past_inhibitor(at))??;
        if alerts.with(source, |source| source.times().starts_at)? > at {
            return None;
        }

        let mute = Mute::Inhibition(source);
        let inhibitor = self.inhibitor(&mute);
        alerts.with(alert, |target| mute.stored(inhibitor, &target).shortened())
    }

    fn inhibitor(&self, by: &Mute) -> Option<Labels> {
        let Mute::Inhibition(alert) = by else { return None };
        self.tables.alerts.with(*alert, |alert| alert.labels().collect())
    }
}

impl Mute {
    fn sign(&self) -> MuteSign<'_> {
        match self {
            Self::Silence(one) => MuteSign::Silence(&one.id, one.ends_at.as_millisecond()),
            Self::Hours(_) => MuteSign::Hours,
            Self::Inhibition(_) => MuteSign::Inhibition,
        }
    }

    fn since(&self, timeline: &Timeline) -> Option<Timestamp> {
        match self {
            Self::Silence(silence) => Some(timeline.muted_at(silence)),
            Self::Hours(_) | Self::Inhibition(_) => None,
        }
    }

    fn stored(&self, inhibitor: Option<Labels>, alert: &AlertRef<'_>) -> MutedBy {
        match self {
            Self::Silence(silence) => MutedBy::from(&**silence),
            Self::Hours(hours) => {
                let closed = &hours.closed;
                let names = closed.by.join(", ").into();
                match closed.why {
                    Suppression::ActiveInterval => MutedBy::Outside(names),
                    _ => MutedBy::During(names),
                }
            }
            Self::Inhibition(_) => {
                MutedBy::Inhibition(named(&inhibitor.unwrap_or_default(), alert))
            }
        }
    }
}

fn summary<'a>(alert: &'a AlertRef<'_>) -> &'a str {
    let find =
        |wanted| alert.annotations().find(|(name, text)| *name == wanted && !text.is_empty());
    SUMMARY_NAMES.into_iter().find_map(find).map_or("", |(_, text)| text)
}

/// The name of an alert, and the labels in which it differs from the one that it inhibits.
fn named(source: &Labels, target: &AlertRef<'_>) -> Box<str> {
    let mut text = source.get("alertname").to_owned();
    for (name, value) in source.iter() {
        if name != "alertname" && target.get(name) != value {
            text += &format!(" {name}={value:?}");
        }
    }
    text.trim_start().into()
}

impl ObservedGroup<'_> {
    fn encode(&self, labels: &Labels, alert: &AlertRef<'_>, timeline: &Timeline) -> Bytes {
        let of_group = (0..).zip(alert.labels()).filter(|(_, (name, _))| labels.has(name));
        let story = TimelineStory {
            group: of_group.map(|(place, _)| place).collect(),
            events: events(timeline),
            dropped: timeline.dropped(),
            thinned: timeline.thinned(),
            days: days(timeline),
            summary: timeline.summary().to_owned(),
            quoted: Relevance::of(alert.labels()).with_texts(alert.annotations()).quoted(),
        };
        let Route { receiver, key, .. } = self.route;
        TimelineBody::encode_parts(alert.labels(), receiver, key, &story.encode_to_vec())
    }
}
