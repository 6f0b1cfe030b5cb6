//! The groups behind a lock, and those of them whose flushes are to begin.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;
use tocsin_core::alert::Times;
use tocsin_core::ends::{self, Evidence};
use tocsin_core::group::{
    Batch, Group, GroupId, GroupKeys, Groups, Inserted, LastNotification, Member,
};
use tocsin_core::label::Fingerprint;
use tocsin_core::log_key::LogKey;
use tocsin_core::mute::Suppression;
use tocsin_core::nflog::EntryKey;
use tocsin_core::notification::{MemberState, Policy};
use tocsin_core::route::Routes;
use tocsin_core::time;
use tokio::sync::watch;

use super::backlog::Backlog;
use super::config::ActiveConfig;
use super::event_data;
use super::inbox::Flushed;
use crate::engine::tables::alerts::{AlertRef, AlertTable};
use crate::engine::tables::nflog::LogTable;
use crate::engine::tables::notified::{NotifiedReader, NotifiedTable};
use crate::events::Recorder;

pub(in crate::engine) struct Dispatch {
    inner: Mutex<DispatchedGroups>,
    has_started: watch::Sender<bool>,
}

struct DispatchedGroups {
    groups: Groups,
    /// Each group at most once: it is not due again before its flush has ended. A reload drops them, and their successors
    /// are due at once.
    backlog: Backlog,
}

impl DispatchedGroups {
    fn new(groups: Groups) -> Self {
        Self { groups, backlog: Backlog::default() }
    }
}

/// Which flushes of the backlog begin.
#[derive(Clone, Copy)]
pub(in crate::engine) enum Begin {
    All,
    /// Those that the pace of their routes allows.
    Paced {
        max: usize,
    },
}

/// What decides which groups alerts join, and when these are due.
pub(in crate::engine) struct GroupingContext<'a> {
    pub(in crate::engine) alerts: &'a AlertTable,
    pub(in crate::engine) log: &'a LogTable,
    pub(in crate::engine) notified: &'a NotifiedTable,
    pub(in crate::engine) active: &'a ActiveConfig,
    pub(in crate::engine) now: Timestamp,
    pub(in crate::engine) evidence: Evidence,
    /// No peer was ready at the start: notifications that are overdue by the log are sent at once.
    pub(in crate::engine) cold: bool,
    pub(in crate::engine) recorder: &'a Recorder,
}

impl Dispatch {
    pub(in crate::engine) fn new(routes: Arc<Routes>, keys: Arc<GroupKeys>) -> Self {
        Self {
            inner: Mutex::new(DispatchedGroups::new(Groups::new(routes, keys))),
            has_started: watch::Sender::new(false),
        }
    }

    /// Publishes that the stored alerts are in their groups.
    pub(in crate::engine) fn set_started(&self) {
        self.has_started.send_replace(true);
    }

    pub(in crate::engine) fn has_started(&self) -> watch::Receiver<bool> {
        self.has_started.subscribe()
    }

    pub(in crate::engine) fn read<R>(&self, read: impl FnOnce(&Groups) -> R) -> R {
        read(&self.lock().groups)
    }

    pub(in crate::engine) fn next_due(&self, now: Timestamp) -> Option<Timestamp> {
        let inner = self.lock();
        inner.backlog.next_due(now).into_iter().chain(inner.groups.next_due()).min()
    }

    /// Moves the groups that are due into the backlog, and takes those from it that may begin, as they are now.
    pub(in crate::engine) fn take_due(&self, now: Timestamp, begin: Begin) -> Vec<Batch> {
        let DispatchedGroups { groups, backlog } = &mut *self.lock();
        groups.take_due(now).into_iter().for_each(|due| backlog.push(due));
        let (max, is_paced) = match begin {
            Begin::All => (usize::MAX, false),
            Begin::Paced { max } => (max, true),
        };
        let mut batches = Vec::new();
        while batches.len() < max
            && let Some(due) = backlog.pop(now, is_paced)
        {
            batches.extend(groups.batch(due).inspect(|batch| backlog.begin(batch.route, now)));
        }
        batches
    }

    pub(in crate::engine) fn rearm(&self, key: &str, receiver: &str, flush_at: Timestamp) {
        self.lock().groups.rearm(key, receiver, flush_at);
    }

    /// The members of a group; none if it is gone.
    pub(in crate::engine) fn members(&self, group: GroupId) -> Vec<Fingerprint> {
        let inner = self.lock();
        inner.groups.get(group).map(|group| group.members().collect()).unwrap_or_default()
    }

    /// The members of the groups with a key.
    pub(in crate::engine) fn members_by_key(&self, key: &str) -> Vec<Fingerprint> {
        self.lock().groups.with_key(key).flat_map(Group::members).collect()
    }

    pub(in crate::engine) fn bring_forward(&self, now: Timestamp) {
        self.lock().groups.bring_forward(now);
    }

    /// Notes which alerts a flush has seen, and why it left them out.
    pub(in crate::engine) fn mark(
        &self,
        group: GroupId,
        seen: &[(Fingerprint, Option<Suppression>)],
    ) {
        let groups = &mut self.lock().groups;
        for (alert, suppression) in seen {
            if let Some(mark) = groups.mark_mut(group, *alert) {
                mark.see(*suppression);
            }
        }
    }

    /// The last flush of a group, which another process or configuration has seen, found nothing that fires and is not muted.
    pub(in crate::engine) fn rest(&self, group: GroupId) {
        self.lock().groups.rest(group, true);
    }

    /// Something fires in a quiet group that is not muted from `at` on. `notified_at` answers when a group was notified last, by its key and its
    /// receiver.
    pub(in crate::engine) fn wake(
        &self,
        group: GroupId,
        at: Timestamp,
        notified_at: impl Fn(&str, &str) -> Option<Timestamp>,
    ) {
        let groups = &mut self.lock().groups;
        let Some(held) = groups.get(group) else { return };
        let Some(route) = groups.routes().get(held.route) else { return };
        let last = notified_at(&held.key, &route.receiver);
        let earliest = last.map_or(at, |last| time::add(last, route.group_interval));
        groups.wake(group, at, earliest);
    }

    /// Puts up to `max` changed alerts into their groups and starts the timers of new groups. Answers those that
    /// may wake a quiet group, each after that group.
    pub(in crate::engine) fn insert_changed(
        &self,
        known: &GroupingContext<'_>,
        max: usize,
    ) -> Vec<(GroupId, Fingerprint)> {
        let groups = &mut self.lock().groups;
        let mut quiet = Vec::new();
        known.alerts.take_changed(max, |alert| {
            insert(groups, alert, |groups, inserted| {
                let (Inserted::Held(id) | Inserted::Joined(id) | Inserted::Made(id)) = inserted;
                if !matches!(inserted, Inserted::Held(_)) {
                    known.recorder.record(|| event_data::grouped_event(known, groups, id, alert));
                }
                if !groups.get(id).is_some_and(Group::is_quiet) {
                    return;
                }
                if alert.inhibited_by(known.now, &known.evidence).is_some() {
                    if let Some(mark) = groups.mark_mut(id, alert.fingerprint()) {
                        mark.was_inhibited = true;
                    }
                } else {
                    quiet.push((id, alert.fingerprint()));
                }
            })
        });
        arm(groups, known);
        quiet
    }

    /// Makes all groups for a configuration. All alerts are in their groups before the first timer starts.
    pub(in crate::engine) fn rebuild(&self, known: &GroupingContext<'_>) {
        let mut inner = self.lock();
        let mut groups = inner.groups.reloaded(Arc::clone(known.active.routes()));
        let unresolved = known.notified.unresolved_by_hash(|key| known.active.sends_resolved(key));
        let (mut notified, mut reader) = (Vec::new(), known.notified.reader());
        known.alerts.regroup(|alert| {
            if !unresolved.is_empty()
                && let Some(keys) = unresolved.get(&alert.hash_xx())
            {
                notified.push((member(alert), keys));
            }
            if !joins(&groups, alert, known, &mut reader) {
                return 0;
            }
            insert(&mut groups, alert, |_, _| {})
        });
        for (member, keys) in notified {
            adopt(&mut groups, &member, keys, known);
        }
        arm(&mut groups, known);
        groups.settle();
        *inner = DispatchedGroups::new(groups);
    }

    /// Ends a flush; see [`crate::engine::state::inbox::Flushed`].
    pub(in crate::engine) fn finish(
        &self,
        alerts: &AlertTable,
        recorder: &Recorder,
        flushed: &Flushed,
    ) {
        let Flushed { group, route, took, ref removed, is_quiet } = *flushed;
        let mut inner = self.lock();
        inner.groups.rest(group, is_quiet);
        let Some(held) = inner.groups.get(group) else { return };
        for (alert, _) in removed.iter().filter(|_| recorder.is_on()) {
            alerts.with(*alert, |alert| {
                recorder
                    .record(|| event_data::resolved_event(recorder, &inner.groups, held, &alert));
            });
        }
        let gone: Vec<_> = removed
            .iter()
            .filter(|(alert, stamp)| alerts.ungroup(*alert, *stamp))
            .map(|(alert, _)| *alert)
            .collect();
        inner.groups.finish(group, &gone);
        inner.backlog.end(route, took);
    }

    fn lock(&self) -> MutexGuard<'_, DispatchedGroups> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether an alert joins new groups. One that has ended does only if a receiver is still to be notified of its end.
fn joins(
    groups: &Groups,
    alert: &AlertRef<'_>,
    known: &GroupingContext<'_>,
    notified: &mut NotifiedReader<'_>,
) -> bool {
    let (mut times, evidence) = (alert.times(), &known.evidence);
    if !times.is_past_end(known.now) {
        return true;
    }
    let (keys, hash) = (keys_of(groups, alert, known.active), alert.hash_xx());
    let settles = |key: &EntryKey| notified.settles(key, hash, &times, evidence);
    times.settled |= !evidence.is_complete() && keys.iter().any(settles);
    !ends::has_ended(&times, evidence, known.now)
        || keys.iter().any(|key| notified.get(key).is_unresolved(hash))
}

/// Puts an alert into its groups; answers how many of them did not hold it before.
fn insert(
    groups: &mut Groups,
    alert: &AlertRef<'_>,
    mut visit: impl FnMut(&mut Groups, Inserted),
) -> u16 {
    let member = member(alert);
    let routes = Arc::clone(groups.routes());
    let mut joined = 0;
    for route in routes.matching(alert) {
        let inserted = groups.insert(route, alert, member);
        joined += u16::from(!matches!(inserted, Inserted::Held(_)));
        visit(groups, inserted);
    }
    joined
}

fn member(alert: &AlertRef<'_>) -> Member {
    let Times { starts_at, received_at, .. } = alert.times();
    Member { fingerprint: alert.fingerprint(), starts_at, received_at }
}

/// Keeps an alert in the groups of which receivers were notified, also if its routes lead elsewhere now.
fn adopt(groups: &mut Groups, member: &Member, keys: &[Arc<str>], known: &GroupingContext<'_>) {
    for key in keys.iter().filter_map(|key| LogKey::read(key)) {
        if let Some(route) = groups.routes().of_receiver(key.receiver)
            && groups.adopt(&key, route, *member)
        {
            known.alerts.hold(member.fingerprint);
        }
    }
}

/// The keys of all integrations to which an alert goes.
fn keys_of(groups: &Groups, alert: &AlertRef<'_>, active: &ActiveConfig) -> Vec<EntryKey> {
    let routes = groups.routes().matching(alert).into_iter();
    let routes = routes.filter_map(|index| groups.routes().get(index));
    let keys = routes.flat_map(|route| {
        let key = route.group_key(&route.group_labels(alert));
        entry_keys(&key, &route.receiver, active).collect::<Vec<_>>()
    });
    keys.collect()
}

fn arm(groups: &mut Groups, known: &GroupingContext<'_>) {
    let unarmed: Vec<_> =
        groups.unarmed().map(|group| (group.id, last_notification(groups, group, known))).collect();
    for (group, last) in unarmed {
        groups.arm(group, last, known.now);
    }
}

/// The last notification of a group, by the newest entry of its receiver's integrations.
fn last_notification(
    groups: &Groups,
    group: &Group,
    known: &GroupingContext<'_>,
) -> Option<LastNotification> {
    let route = groups.routes().get(group.route)?;
    let keys = entry_keys(&group.key, &route.receiver, known.active);
    let entries = keys.filter_map(|key| Some((known.log.get(&key)?, key)));
    let (newest, key) = entries.max_by_key(|(logged, _)| logged.entry.timestamp)?;
    let notified = known.notified.get(&key);
    let (mut states, mut lists_member) = (Vec::new(), false);
    let members: Vec<_> = group.members().collect();
    known.alerts.each(&members, |alert| {
        let (times, hash) = (alert.times(), alert.hash_xx());
        let has_ended = ends::has_ended(&times, &known.evidence, known.now);
        states.push(MemberState { hash, has_ended, mute: None });
        // An alert that came later fires again, and its receiver does not know.
        let was_there = times.received_at <= newest.entry.timestamp;
        lists_member |= was_there && notified.is_unresolved(hash);
    });
    let policy = Policy {
        keeps_incidents: false,
        send_resolved: true,
        muted_ends_now: false,
        repeat_interval: route.repeat_interval,
    };
    let due = || notified.due(&states, &policy, known.now).is_some();
    Some(LastNotification {
        flush_at: newest.entry.flush_at,
        lists_member,
        flush_now: known.cold && due(),
    })
}

/// The tick of the last notification of a group, by any integration.
pub(in crate::engine) fn notified_at(
    group_key: &str,
    receiver: &str,
    active: &ActiveConfig,
    log: &LogTable,
) -> Option<Timestamp> {
    entry_keys(group_key, receiver, active).filter_map(|key| log.flush_at(&key)).max()
}

/// The key of each integration of a group's receiver.
pub(in crate::engine) fn entry_keys<'a>(
    group_key: &'a str,
    receiver: &'a str,
    active: &'a ActiveConfig,
) -> impl Iterator<Item = EntryKey> + 'a {
    active.integrations(receiver).iter().map(move |one| one.entry_key(group_key, receiver))
}
