//! The groups behind a lock, and those of them whose flushes are to begin.

use std::sync::Arc;

use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_core::alert::Times;
use tocsin_core::consumer::Membership;
use tocsin_core::group::{
    Activity, Batch, Due, Group, GroupId, GroupKeys, Groups, Inserted, Member, Occasion,
};
use tocsin_core::label::Fingerprint;
use tocsin_core::ledger::Ledger;
use tocsin_core::log_key::LogKey;
use tocsin_core::mute::{Suppression, out_of_hours};
use tocsin_core::nflog::EntryKey;
use tocsin_core::resolution::{self, IngestCoverage};
use tocsin_core::route::{Route, RouteIndex, Routes};
use tocsin_service::host;
use tokio::sync::watch;

use crate::budget::MemoryBudget;
use crate::engine::active::ActiveConfig;
use crate::engine::state::event_data;
use crate::engine::state::groups::fair_queue::FairQueue;
use crate::engine::state::ledgers;
use crate::engine::state::limits::regrouping::WaitingGroups;
use crate::engine::tables::Tables;
use crate::engine::tables::alerts::{AlertRef, AlertTable, Placement};
use crate::events::Recorder;

pub(in crate::engine) struct Dispatch {
    inner: Mutex<DispatchedGroups>,
    has_started: watch::Sender<bool>,
}

struct DispatchedGroups {
    groups: Groups,
    /// A group is not due again before its flush has ended. A reload drops the queued flushes, and
    /// the successors of their groups are due at once.
    backlog: FairQueue<Due>,
}

impl DispatchedGroups {
    fn new(groups: Groups) -> Self {
        Self { groups, backlog: FairQueue::default() }
    }

    /// Starts the timers of new groups, and queues the groups whose deliveries are to resume.
    fn arm(&mut self, known: &GroupingContext<'_>, occasion: Occasion) {
        let Self { groups, backlog } = self;
        let unarmed = groups.unarmed().map(|group| (group.id, last_tick(groups, group, known)));

        for (group, tick) in Vec::from_iter(unarmed) {
            host::progress();
            if let Some(due) = groups.arm(group, tick, known.now) {
                backlog.push(due.route, Due { occasion, ..due });
            }
        }
    }
}

/// What is left to do after [`Dispatch::follow_ledgers`].
#[derive(Default)]
pub(in crate::engine) struct Followed {
    pub(in crate::engine) needs_correction: bool,
    /// The groups that have become quiet, and that an alert may have to wake.
    pub(in crate::engine) quiet: Vec<GroupId>,
}

/// What decides which groups alerts join, and when these are due.
pub(in crate::engine) struct GroupingContext<'a> {
    pub(in crate::engine) tables: &'a Tables,
    pub(in crate::engine) active: &'a ActiveConfig,
    pub(in crate::engine) now: Timestamp,
    pub(in crate::engine) coverage: IngestCoverage,
    pub(in crate::engine) recorder: &'a Recorder,
    pub(in crate::engine) memory: MemoryBudget,
    pub(in crate::engine) waiting: Arc<WaitingGroups>,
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
        read(&self.inner.lock().groups)
    }

    pub(in crate::engine) fn next_due(&self, now: Timestamp) -> Option<Timestamp> {
        let inner = self.inner.lock();
        if inner.backlog.is_empty() { inner.groups.next_due() } else { Some(now) }
    }

    /// Moves the groups that are due into the backlog, and takes up to `max` from it. A group is
    /// not due again before [`Dispatch::finish`].
    pub(in crate::engine) fn take_due(&self, now: Timestamp, max: usize) -> Vec<Batch> {
        let DispatchedGroups { groups, backlog } = &mut *self.inner.lock();
        for due in groups.take_due(now) {
            backlog.push(due.route, due);
        }

        let batches = std::iter::from_fn(|| backlog.pop()).filter_map(|due| groups.batch(due));
        batches.take(max).collect()
    }

    /// Ends a flush.
    pub(in crate::engine) fn finish(&self, group: GroupId, occasion: Occasion) {
        if occasion == Occasion::Tick {
            self.inner.lock().groups.finish(group);
        }
    }

    /// Makes the groups with this key follow the ticks and the incidents in their ledgers.
    pub(in crate::engine) fn follow_ledgers(
        &self,
        key: &str,
        known: &GroupingContext<'_>,
    ) -> Followed {
        let mut followed = Followed::default();
        for stored in known.tables.ledgers.of_group(key) {
            let Some(receiver) = known.active.present_name(&stored.addressee, key) else {
                continue;
            };

            let ledger = stored.decode();
            followed.needs_correction |= ledger.needs_correction();
            for tick in ledger.ticks() {
                let intervals = &known.active.config.intervals;
                let is_open = |route: &Route| out_of_hours(route, intervals, tick).is_none();
                self.inner.lock().groups.rearm(key, receiver, tick, known.now, is_open);
            }

            let is_own = || {
                let mut own = known.active.own_integrations(receiver).iter();
                own.any(|one| one.addressee.kind == stored.addressee.kind)
            };
            followed.quiet.extend(self.follow_close((key, receiver), &ledger, is_own, known));
        }
        followed
    }

    /// If a message has closed the incident since the last flush, the next alert must page as in a
    /// new group. Returns the groups that have become quiet.
    fn follow_close(
        &self,
        (key, receiver): (&str, &str),
        ledger: &Ledger,
        is_own_integration: impl Fn() -> bool,
        known: &GroupingContext<'_>,
    ) -> Vec<GroupId> {
        let Some(tick) = ledger.closing_tick() else { return Vec::new() };
        let groups = &mut self.inner.lock().groups;
        let closed = groups.active_at(key, receiver, tick);
        let closed = Vec::from_iter(closed.map(|one| (one.id, Vec::from_iter(one.own_members()))));

        let mut quiet = Vec::new();
        for (id, members) in closed {
            let mut has_ended = true;
            known.tables.alerts.each(&members, |alert| {
                // A peer's ledger can overtake the resolution.
                let times = alert.times();
                has_ended &= resolution::has_ended(&times, &known.coverage, known.now)
                    || ledger.has_resolved(alert.hash_xx(), times.received_at);
            });

            // A fallback's incident also closes beside live alerts that the fallback has never had.
            if has_ended {
                groups.set_activity(id, Activity::Ended);
            } else if is_own_integration() {
                groups.set_activity(id, Activity::Quiet);
                quiet.push(id);
            }
        }
        quiet
    }

    /// The groups with this key whose ledgers need a member, each as of its last tick.
    pub(in crate::engine) fn last_batches(
        &self,
        key: &str,
        known: &GroupingContext<'_>,
    ) -> Vec<Batch> {
        let groups = &self.inner.lock().groups;
        let batch = |group: &Group| {
            let stored = last_tick(groups, group, known)?;
            let tick = group.last_tick().map_or(stored, |own| own.max(stored));
            groups.batch(Due { id: group.id, route: group.route, tick, occasion: Occasion::Tick })
        };

        groups.with_key(key).filter_map(batch).collect()
    }

    /// The members of a group; none if it is gone.
    pub(in crate::engine) fn members(&self, group: GroupId) -> Vec<Fingerprint> {
        let inner = self.inner.lock();
        inner.groups.get(group).map_or_default(|group| group.members().collect())
    }

    /// The members of the groups with this key and receiver.
    pub(in crate::engine) fn members_of(&self, key: &str, receiver: &str) -> Vec<Fingerprint> {
        self.inner.lock().groups.twins(key, receiver).flat_map(Group::members).collect()
    }

    pub(in crate::engine) fn ids_by_key(&self, key: &str) -> Vec<GroupId> {
        self.inner.lock().groups.with_key(key).map(|group| group.id).collect()
    }

    pub(in crate::engine) fn bring_forward(&self, now: Timestamp) {
        self.inner.lock().groups.bring_forward(now);
    }

    /// Notes which alerts a flush has seen, and why it left them out.
    pub(in crate::engine) fn mark(
        &self,
        group: GroupId,
        seen: &[(Fingerprint, Option<Suppression>)],
    ) {
        let groups = &mut self.inner.lock().groups;
        for (alert, suppression) in seen {
            if let Some(mark) = groups.mark_mut(group, *alert) {
                mark.see(*suppression);
            }
        }
    }

    pub(in crate::engine) fn set_activity(&self, group: GroupId, activity: Activity) {
        self.inner.lock().groups.set_activity(group, activity);
    }

    /// An alert of a quiet group is active from `at` on.
    pub(in crate::engine) fn wake(&self, group: GroupId, at: Timestamp) {
        self.inner.lock().groups.wake(group, at);
    }

    /// Makes a group due then, unless its next flush is sooner.
    pub(in crate::engine) fn flush_by(&self, group: GroupId, at: Timestamp) {
        self.inner.lock().groups.flush_by(group, at);
    }

    /// Makes a group due now, unless the group has an active alert and so keeps its pace.
    pub(in crate::engine) fn flush_unless_active(
        &self,
        route: RouteIndex,
        key: &str,
        now: Timestamp,
    ) {
        let groups = &mut self.inner.lock().groups;
        let group = groups.with_key(key).find(|group| group.route == route && !group.is_active());

        if let Some(id) = group.map(|group| group.id) {
            groups.flush_by(id, now);
        }
    }

    /// Puts up to `max` changed alerts into their groups and starts the timers of new groups. Answers those that
    /// may wake a quiet group, each after that group.
    pub(in crate::engine) fn insert_changed(
        &self,
        known: &GroupingContext<'_>,
        max: usize,
    ) -> Vec<(GroupId, Fingerprint)> {
        let mut inner = self.inner.lock();
        let groups = &mut inner.groups;
        let mut quiet = Vec::new();
        known.tables.alerts.take_changed(max, |alert| {
            insert(groups, alert, known, |groups, inserted| {
                let id = inserted.id();
                if !matches!(inserted, Inserted::Held(_)) {
                    known.recorder.record(|| event_data::grouped_event(known, groups, id, alert));
                }
                if !alert.times().is_past_end(known.now) {
                    groups.revive(id, &member(alert), known.now);
                    if matches!(inserted, Inserted::Joined(_)) {
                        groups.resume_skipped_wait(id, &member(alert));
                    }
                }
                if !groups.get(id).is_some_and(Group::is_quiet) {
                    return;
                }
                if alert.inhibited_by(known.now, &known.coverage).is_some() {
                    if let Some(mark) = groups.mark_mut(id, alert.fingerprint()) {
                        mark.was_inhibited = true;
                    }
                } else {
                    quiet.push((id, alert.fingerprint()));
                }
            })
        });
        inner.arm(known, Occasion::Load);
        quiet
    }

    /// Makes all groups for a configuration. All alerts are in their groups before the first timer starts.
    pub(in crate::engine) fn rebuild(&self, known: &GroupingContext<'_>, occasion: Occasion) {
        let mut inner = self.inner.lock();
        let mut groups = inner.groups.reloaded(Arc::clone(known.active.routes()));
        let needed = ledgers::needed_by_hash(known.tables, known.active);
        let mut notified = Vec::new();

        known.tables.alerts.regroup(|alert| {
            let keys = (!needed.is_empty()).then(|| needed.get(&alert.hash_xx())).flatten();
            notified.extend(keys.map(|keys| (member(alert), keys)));
            if keys.is_none() && resolution::has_ended(&alert.times(), &known.coverage, known.now) {
                return Placement::default();
            }
            insert(&mut groups, alert, known, |_, _| {})
        });

        for (member, keys) in notified {
            adopt(&mut groups, &member, keys, known);
        }

        *inner = DispatchedGroups::new(groups);
        inner.arm(known, occasion);
        inner.groups.settle();
    }

    /// Puts alerts into groups that their routes no longer lead to.
    pub(super) fn adopt(&self, moved: &[(Member, &EntryKey)], known: &GroupingContext<'_>) {
        let mut inner = self.inner.lock();
        for (member, key) in moved {
            adopt(&mut inner.groups, member, std::slice::from_ref(key), known);
        }
        inner.arm(known, Occasion::Join);
    }

    /// Removes resolved members, each with its end, unless they have been posted again since.
    pub(in crate::engine) fn remove(
        &self,
        alerts: &AlertTable,
        recorder: &Recorder,
        id: GroupId,
        members: &[(Fingerprint, Option<Timestamp>)],
    ) {
        let groups = &mut self.inner.lock().groups;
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
}

/// Puts an alert into its groups.
fn insert(
    groups: &mut Groups,
    alert: &AlertRef<'_>,
    known: &GroupingContext<'_>,
    mut visit: impl FnMut(&mut Groups, Inserted),
) -> Placement {
    host::progress();

    let member = member(alert);
    let size = alert.size();
    let routes = Arc::clone(groups.routes());

    let mut new_groups = 0;
    let mut bytes = size.stored_bytes();
    for route in routes.matching(alert) {
        let waits =
            |one: &Arc<Route>| known.waiting.has((route, one), alert, &known.tables.group_keys);
        if routes.get(route).is_some_and(waits) {
            continue;
        }

        let inserted = groups.insert(route, alert, member);
        new_groups += u16::from(!matches!(inserted, Inserted::Held(_)));

        let members = groups.get(inserted.id()).map_or(1, Group::size);
        let integrations = known.active.integration_count(route);
        bytes +=
            size.member_bytes(Membership { members, integrations }, known.memory.one_message());

        visit(groups, inserted);
    }
    Placement { new_groups, bytes: Some(bytes) }
}

pub(super) fn member(alert: &AlertRef<'_>) -> Member {
    let Times { starts_at, received_at, .. } = alert.times();
    Member { fingerprint: alert.fingerprint(), starts_at, received_at }
}

/// Keeps an alert in the groups of which receivers were notified, also if its routes lead elsewhere now.
fn adopt(groups: &mut Groups, member: &Member, keys: &[EntryKey], known: &GroupingContext<'_>) {
    for key in keys.iter().filter_map(|key| LogKey::read(key.text())) {
        for _ in 0..groups.adopt(&key, *member) {
            known.tables.alerts.hold(member.fingerprint);
        }
    }
}

/// The last tick in a group's ledgers; `None` if no ledger needs any of its members.
fn last_tick(groups: &Groups, group: &Group, known: &GroupingContext<'_>) -> Option<Timestamp> {
    let route = groups.routes().get(group.route)?;
    let ledgers = ledgers::of_group(known.tables, known.active, &group.key, &route.receiver);
    let tick = ledgers.iter().flat_map(Ledger::ticks).max()?;

    let mut is_needed = false;
    known.tables.alerts.each(&Vec::from_iter(group.members()), |alert| {
        is_needed = is_needed || ledgers.iter().any(|ledger| ledger.needs(alert.hash_xx()));
    });
    is_needed.then_some(tick)
}
