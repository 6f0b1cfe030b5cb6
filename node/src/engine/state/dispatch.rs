//! The groups behind a lock, and those of them whose flushes are to begin.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;
use tocsin_core::alert::Times;
use tocsin_core::ends::{self, Evidence};
use tocsin_core::group::{
    Batch, Due, Group, GroupId, GroupKeys, Groups, Inserted, LastNotification, Member,
};
use tocsin_core::label::Fingerprint;
use tocsin_core::log_key::LogKey;
use tocsin_core::mute::Suppression;
use tocsin_core::nflog::EntryKey;
use tocsin_core::notification::{GroupState, MemberState};
use tocsin_core::route::Routes;
use tocsin_core::time;
use tokio::sync::watch;

use super::config::ActiveConfig;
use super::event_data;
use super::fair_queue::FairQueue;
use super::ledgers;
use crate::engine::tables::Tables;
use crate::engine::tables::alerts::{AlertRef, AlertTable};
use crate::engine::tables::nflog::LogTable;
use crate::engine::tables::notified::NotifiedReader;
use crate::events::Recorder;
use crate::options::Options;

pub(in crate::engine) struct Dispatch {
    inner: Mutex<DispatchedGroups>,
    has_started: watch::Sender<bool>,
}

struct DispatchedGroups {
    groups: Groups,
    /// Each group at most once: it is not due again before its flush has ended. A reload drops them, and their successors
    /// are due at once.
    backlog: FairQueue<Due>,
}

impl DispatchedGroups {
    fn new(groups: Groups) -> Self {
        Self { groups, backlog: FairQueue::default() }
    }
}

/// What decides which groups alerts join, and when these are due.
pub(in crate::engine) struct GroupingContext<'a> {
    pub(in crate::engine) tables: &'a Tables,
    pub(in crate::engine) options: &'a Options,
    pub(in crate::engine) active: &'a ActiveConfig,
    pub(in crate::engine) now: Timestamp,
    pub(in crate::engine) evidence: Evidence,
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
        if inner.backlog.is_empty() { inner.groups.next_due() } else { Some(now) }
    }

    /// Moves the groups that are due into the backlog, and takes up to `max` from it.
    pub(in crate::engine) fn take_due(&self, now: Timestamp, max: usize) -> Vec<Batch> {
        let DispatchedGroups { groups, backlog } = &mut *self.lock();
        for due in groups.take_due(now) {
            backlog.push(due.route, due);
        }

        let begin = |due: Due| {
            groups.finish(due.id);
            groups.batch(due)
        };
        std::iter::from_fn(|| backlog.pop()).filter_map(begin).take(max).collect()
    }

    pub(in crate::engine) fn rearm(&self, key: &str, receiver: &str, flush_at: Timestamp) {
        self.lock().groups.rearm(key, receiver, flush_at);
    }

    /// The members of a group; none if it is gone.
    pub(in crate::engine) fn members(&self, group: GroupId) -> Vec<Fingerprint> {
        let inner = self.lock();
        inner.groups.get(group).map(|group| group.members().collect()).unwrap_or_default()
    }

    /// The members of the group with this key and receiver.
    pub(in crate::engine) fn members_of(&self, key: &str, receiver: &str) -> Vec<Fingerprint> {
        let group = self.lock().groups.with_receiver(key, receiver);
        group.map(|group| self.members(group)).unwrap_or_default()
    }

    pub(in crate::engine) fn ids_by_key(&self, key: &str) -> Vec<GroupId> {
        self.lock().groups.with_key(key).map(|group| group.id).collect()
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

    /// Notes whether the last flush found nothing that fires and is not muted.
    pub(in crate::engine) fn rest(&self, group: GroupId, is_quiet: bool) {
        self.lock().groups.rest(group, is_quiet);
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
        known.tables.alerts.take_changed(max, |alert| {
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
        let needed = ledgers::needed_by_hash(known.tables, known.active);
        let mut notified = Vec::new();
        let mut reader = known.tables.notified.reader();

        known.tables.alerts.regroup(|alert| {
            let keys = (!needed.is_empty()).then(|| needed.get(&alert.hash_xx())).flatten();
            notified.extend(keys.map(|keys| (member(alert), keys)));
            if keys.is_none() && has_ended(&groups, alert, known, &mut reader) {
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

    /// Removes resolved members, each with its end, unless they have been posted again since.
    pub(in crate::engine) fn remove(
        &self,
        alerts: &AlertTable,
        recorder: &Recorder,
        id: GroupId,
        members: &[(Fingerprint, Option<Timestamp>)],
    ) {
        let groups = &mut self.lock().groups;
        let Some(group) = groups.get(id) else { return };

        let mut removed = Vec::new();
        for (alert, ends_at) in members.iter().filter(|(alert, _)| group.holds(*alert)) {
            if recorder.is_on() {
                alerts.with(*alert, |alert| {
                    recorder.record(|| event_data::resolved_event(recorder, groups, group, &alert));
                });
            }
            removed.extend(alerts.ungroup(*alert, *ends_at).then_some(*alert));
        }
        groups.remove(id, &removed);
    }

    fn lock(&self) -> MutexGuard<'_, DispatchedGroups> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether an alert has ended, by its own record or by the notification log.
fn has_ended(
    groups: &Groups,
    alert: &AlertRef<'_>,
    known: &GroupingContext<'_>,
    notified: &mut NotifiedReader<'_>,
) -> bool {
    let times = alert.times();
    let settles = |key: &EntryKey| notified.settles(key, alert.hash_xx(), &times, &known.evidence);

    ends::has_ended(&times, &known.evidence, known.now)
        || (times.is_past_end(known.now)
            && keys_of(groups, alert, known.active).iter().any(settles))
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
fn adopt(groups: &mut Groups, member: &Member, keys: &[EntryKey], known: &GroupingContext<'_>) {
    for key in keys.iter().filter_map(|key| LogKey::read(key.text())) {
        if let Some(route) = groups.routes().of_receiver(key.receiver)
            && groups.adopt(&key, route, *member)
        {
            known.tables.alerts.hold(member.fingerprint);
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

/// `None` if no ledger of the group needs any of its members.
fn last_notification(
    groups: &Groups,
    group: &Group,
    known: &GroupingContext<'_>,
) -> Option<LastNotification> {
    let route = groups.routes().get(group.route)?;
    let ledgers = ledgers::of_group(known.tables, known.active, &group.key, &route.receiver);
    let ticks =
        ledgers.iter().map(|one| one.flushed_at.max(one.sent.as_ref().map(|sent| sent.tick)));
    let flush_at = ticks.flatten().max()?;

    let mut members = Vec::new();
    known.tables.alerts.each(&Vec::from_iter(group.members()), |alert| {
        let times = alert.times();
        let resolved_at =
            ends::has_ended(&times, &known.evidence, known.now).then_some(times.ends_at);
        members.push(MemberState { hash: alert.hash_xx(), resolved_at, mute: None });
    });
    members.iter().find(|member| ledgers.iter().any(|ledger| ledger.needs(member.hash)))?;

    let next = time::next_step(flush_at, route.group_interval, known.now);
    let tick = time::sub(next, route.group_interval);
    let state = GroupState { members: &members, tick, now: known.now, is_waiting: false };
    let mut pairs = ledgers.iter().zip(known.active.integrations(&route.receiver));
    let flush_now =
        pairs.any(|(ledger, one)| ledger.due(&state, &one.policy(route, known.options)).is_some());
    Some(LastNotification { flush_at, flush_now })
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
    active.integrations(receiver).iter().map(move |one| one.entry_key(group_key))
}
