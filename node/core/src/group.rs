//! Groups of alerts and when each is due: a state machine without clock, timer or task.
//!
//! A group holds fingerprints only; the caller reads the alerts when the group is due. A new group has no timer until
//! [`Groups::arm`] gets the last tick that its ledgers know.

mod keys;
mod members;
mod timer;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use jiff::Timestamp;

pub use keys::{ByKey, GroupKeys, KeySet};
pub use members::{Found, Mark};
pub use timer::Activity;
pub(crate) use timer::{is_same_tick, tick_tolerance};

use crate::label::{Fingerprint, Labels, Lookup};
use crate::log_key::{self, LogKey};
use crate::route::{Route, RouteIndex, Routes};
use crate::time::{self, Nanos};
use members::Members;
use timer::Timer;

/// Identity of a group; never used again, not even after a reload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupId(pub u64);

/// An alert in a group, with the times on which the group's first due time depends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Member {
    /// The alert.
    pub fingerprint: Fingerprint,
    /// Since when it fires.
    pub starts_at: Timestamp,
    /// When it was received: the earlier of its record's time and the local time of its merge.
    pub received_at: Timestamp,
}

/// What [`Groups::insert`] did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use = "a group that was made must be armed"]
pub enum Inserted {
    /// The group holds the alert already.
    Held(GroupId),
    /// The alert joined the group, whose timer stays as it is.
    Joined(GroupId),
    /// The group is new: [`Groups::arm`] it.
    Made(GroupId),
}

impl Inserted {
    /// The group that holds the alert now.
    #[must_use]
    pub fn id(self) -> GroupId {
        let (Self::Held(id) | Self::Joined(id) | Self::Made(id)) = self;
        id
    }
}

/// One group.
#[derive(Debug)]
pub struct Group {
    /// Its identity.
    pub id: GroupId,
    /// Its route.
    pub route: RouteIndex,
    /// Its key in the log.
    pub key: Arc<str>,
    /// Its labels.
    pub labels: GroupLabels,
    members: Members,
    timer: Timer,
}

/// The labels of a group. With `group_by: [...]` a copy would be a quarter of its memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupLabels {
    /// Printed in the key, from this byte on.
    InKey(usize),
    /// The key does not tell them.
    Copied(Arc<Labels>),
}

impl GroupLabels {
    /// The labels, given the key of their group.
    #[must_use]
    pub fn read(&self, key: &str) -> Arc<Labels> {
        match self {
            Self::InKey(from) => {
                key.get(*from..).and_then(log_key::labels).unwrap_or_default().into()
            }
            Self::Copied(labels) => Arc::clone(labels),
        }
    }
}

impl Group {
    /// Its labels, read from where they are.
    #[must_use]
    pub fn read_labels(&self) -> Arc<Labels> {
        self.labels.read(&self.key)
    }

    /// By what alerts find it.
    fn place(&self) -> (RouteIndex, Fingerprint) {
        (self.route, self.read_labels().fingerprint())
    }

    /// Its alerts, in the order of their fingerprints.
    pub fn members(&self) -> impl Iterator<Item = Fingerprint> {
        self.members.iter().map(|(alert, _)| alert)
    }

    /// How many alerts it holds.
    #[must_use]
    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// Whether it holds the alert.
    #[must_use]
    pub fn holds(&self, fingerprint: Fingerprint) -> bool {
        self.members.get(fingerprint).is_some()
    }

    /// What it knows of an alert.
    #[must_use]
    pub fn mark(&self, alert: Fingerprint) -> Mark {
        self.members.get(alert).unwrap_or_default()
    }

    /// Its alerts without those that a reload has moved to other groups.
    pub fn own_members(&self) -> impl Iterator<Item = Fingerprint> {
        self.own_marks().map(|(alert, _)| alert)
    }

    /// The same, each with what it knows of the alert.
    pub fn own_marks(&self) -> impl Iterator<Item = (Fingerprint, Mark)> {
        self.members.iter().filter(|(_, mark)| !mark.is_moved)
    }

    /// The members that a reload has moved to other groups.
    pub fn moved_members(&self) -> impl Iterator<Item = Fingerprint> {
        self.members.iter().filter(|(_, mark)| mark.is_moved).map(|(alert, _)| alert)
    }

    /// When new alerts are next due; `None` before it is armed, and while a due flush waits for the
    /// one that runs.
    #[must_use]
    pub fn due(&self) -> Option<Timestamp> {
        self.timer.due().map(Nanos::get)
    }

    /// The tick of the last flush, here or by another node.
    #[must_use]
    pub fn last_tick(&self) -> Option<Timestamp> {
        self.timer.last_tick()
    }

    /// Whether the last flush found muted or held alerts, and no active one.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        self.timer.activity == Activity::Quiet
    }

    /// Whether the last flush found an alert that fires and is not muted, or no flush has run.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.timer.activity == Activity::Active
    }

    /// Whether a flush runs.
    #[must_use]
    pub fn is_flushing(&self) -> bool {
        self.timer.is_flushing()
    }
}

/// Why a group is flushed. Only a tick is a full flush; otherwise deliveries resume from the
/// ledgers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Occasion {
    /// The group's timer.
    Tick,
    /// A reload, or a start that has found no running peer.
    Load,
    /// A start beside peers that have kept the group's pace.
    Join,
}

/// A flush that is to begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Due {
    /// Of which group.
    pub id: GroupId,
    /// Its route.
    pub route: RouteIndex,
    /// See [`Batch::tick`].
    pub tick: Timestamp,
    /// Why.
    pub occasion: Occasion,
}

/// A group as it was when its flush began.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// Which group.
    pub id: GroupId,
    /// Its route.
    pub route: RouteIndex,
    /// Its key in the log.
    pub key: Arc<str>,
    /// Its labels.
    pub labels: GroupLabels,
    /// The moment this flush stands for: the due time, not the time the timer ran.
    pub tick: Timestamp,
    /// Why it is flushed.
    pub occasion: Occasion,
    /// 1 for the first flush of the group.
    pub number: u64,
    /// In the order of their fingerprints.
    pub members: Vec<Fingerprint>,
    /// Those that a reload has moved to other groups: while they fire, these notify of them.
    pub moved: BTreeSet<Fingerprint>,
}

/// What identifies a group's timer across a reload.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct TimerKey {
    key: Arc<str>,
    /// `None` if only one of the two configurations has the receiver, as after a renaming.
    receiver: Option<Box<str>>,
    /// How many groups of earlier routes have the same `key` and `receiver`.
    position: usize,
}

/// All groups.
#[derive(Debug)]
pub struct Groups {
    routes: Arc<Routes>,
    keys: Arc<GroupKeys>,
    /// In boxes: up to half of a table's places are empty.
    groups: HashMap<GroupId, Box<Group>>,
    /// By route and the fingerprint of the group's labels.
    by_labels: HashMap<(RouteIndex, Fingerprint), GroupId>,
    /// Sibling routes with equal matchers share their keys.
    by_key: ByKey<GroupId>,
    due: BTreeSet<(Nanos, GroupId)>,
    /// Each with the member that was received first.
    unarmed: BTreeMap<GroupId, Member>,
    /// The routes and timers from before a reload.
    former: Option<(Arc<Routes>, HashMap<TimerKey, Timer>)>,
    /// For each alert that a reload has moved, the keys of the groups that it has left.
    left: HashMap<Fingerprint, Vec<Arc<str>>>,
    last_id: u64,
}

impl Groups {
    /// No groups yet.
    #[must_use]
    pub fn new(routes: Arc<Routes>, keys: Arc<GroupKeys>) -> Self {
        Self {
            routes,
            keys,
            groups: HashMap::new(),
            by_labels: HashMap::new(),
            by_key: ByKey::new(),
            due: BTreeSet::new(),
            unarmed: BTreeMap::new(),
            former: None,
            left: HashMap::new(),
            last_id: 0,
        }
    }

    /// The empty successor for a new configuration: it keeps the timers of these groups by their keys until [`Groups::settle`].
    /// Insert every alert anew, then arm [`Groups::unarmed`].
    #[must_use]
    pub fn reloaded(&self, routes: Arc<Routes>) -> Self {
        let armed = self.groups.values().filter(|group| group.timer.is_armed());
        let mut timers = HashMap::with_capacity(self.len());
        timers.extend(armed.map(|group| (self.timer_key(group, &routes), group.timer)));

        Self {
            former: Some((Arc::clone(&self.routes), timers)),
            last_id: self.last_id,
            ..Self::new(routes, Arc::clone(&self.keys))
        }
    }

    /// Drops the timers from before the reload.
    pub fn settle(&mut self) {
        self.former = None;
    }

    /// The routing tree that the groups follow.
    #[must_use]
    pub fn routes(&self) -> &Arc<Routes> {
        &self.routes
    }

    /// Puts an alert into its group in a route that it matches. Cheap when the group holds it already.
    pub fn insert(&mut self, route: RouteIndex, labels: &dyn Lookup, member: Member) -> Inserted {
        let group_labels = self.group_fingerprint(route, labels);
        let known =
            self.by_labels.get(&(route, group_labels)).and_then(|id| self.groups.get_mut(id));
        let Some(group) = known else { return self.make(route, group_labels, labels, member) };
        let id = group.id;
        if !group.members.insert(member.fingerprint) {
            return Inserted::Held(id);
        }
        self.joined(id, member);
        Inserted::Joined(id)
    }

    /// A new member counts for the first due time until that is set.
    fn joined(&mut self, id: GroupId, member: Member) {
        let received = |member: &Member| (member.received_at, member.fingerprint);
        if let Some(first) = self.unarmed.get_mut(&id) {
            *first = std::cmp::min_by_key(*first, member, received);
        }
    }

    /// Keeps an alert in the group of `key`, whose receiver was notified of the alert, although its
    /// routes lead elsewhere now. Returns how many groups have taken the alert.
    pub fn adopt(&mut self, key: &LogKey<'_>, member: Member) -> usize {
        let alert = member.fingerprint;
        if self.twins(key.group_key, key.receiver).any(|group| group.holds(alert)) {
            return 0;
        }

        let routes = self.routes.of_group(key.group_key, key.receiver);
        for route in &routes {
            let found = self.with_key(key.group_key).find(|group| group.route == *route);
            let id = found.map(|group| group.id).unwrap_or_else(|| {
                let labels = GroupLabels::Copied(Arc::new(key.labels.clone()));
                self.add(*route, key.group_key, labels, &member)
            });

            let Some(group) = self.groups.get_mut(&id) else { continue };
            group.members.insert(alert);
            if let Some(mark) = group.members.get_mut(alert) {
                mark.is_moved = true;
            }
            self.left.entry(alert).or_default().push(Arc::clone(&group.key));
            self.joined(id, member);
        }
        routes.len()
    }

    /// The keys of the groups from which reloads have moved the alert.
    #[must_use]
    pub fn left_by(&self, alert: Fingerprint) -> &[Arc<str>] {
        self.left.get(&alert).map_or(&[], Vec::as_slice)
    }

    /// The groups with this key and receiver, in no order. They share their ledgers.
    pub fn twins(&self, key: &str, receiver: &str) -> impl Iterator<Item = &Group> {
        self.with_key(key).filter(move |group| {
            self.routes.get(group.route).is_some_and(|route| *route.receiver == *receiver)
        })
    }

    /// Whether the alert's group in this route holds it.
    #[must_use]
    pub fn holds(&self, route: RouteIndex, labels: &dyn Lookup, fingerprint: Fingerprint) -> bool {
        self.find(route, labels).is_some_and(|group| group.holds(fingerprint))
    }

    /// The alert's group in this route.
    #[must_use]
    pub fn find(&self, route: RouteIndex, labels: &dyn Lookup) -> Option<&Group> {
        let group_labels = self.group_fingerprint(route, labels);
        self.get(*self.by_labels.get(&(route, group_labels))?)
    }

    /// The group with that identity, unless it is gone.
    #[must_use]
    pub fn get(&self, id: GroupId) -> Option<&Group> {
        self.groups.get(&id).map(Box::as_ref)
    }

    /// The mark of an alert, unless it has left the group.
    pub fn mark_mut(&mut self, id: GroupId, alert: Fingerprint) -> Option<&mut Mark> {
        self.groups.get_mut(&id)?.members.get_mut(alert)
    }

    /// The groups that share the key, in no order.
    pub fn with_key(&self, key: &str) -> impl Iterator<Item = &Group> {
        let found = self.by_key.iter_hash(self.keys.hash(key)).filter_map(|(_, id)| self.get(*id));
        found.filter(move |group| *group.key == *key)
    }

    /// All groups, in no order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Group> {
        self.groups.values().map(Box::as_ref)
    }

    /// How many groups there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.groups.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// The groups that wait for [`Groups::arm`].
    pub fn unarmed(&self) -> impl Iterator<Item = &Group> {
        self.unarmed.keys().filter_map(|id| self.get(*id))
    }

    /// Starts the timer of an unarmed group. `last_tick` is `None` if no ledger needs a member.
    /// Returns a flush that resumes the group's deliveries, unless a regular flush is due anyway.
    pub fn arm(
        &mut self,
        id: GroupId,
        last_tick: Option<Timestamp>,
        now: Timestamp,
    ) -> Option<Due> {
        let first = self.unarmed.remove(&id)?;
        let group = self.get(id)?;
        let route = Arc::clone(self.routes.get(group.route)?);
        let last_tick = last_tick.map(|tick| tick.min(now));
        let former = self.former_timer(group, last_tick);

        self.retime(id, |timer, route| match (former, last_tick) {
            (Some(former), _) => timer.inherit(&former, route, now),
            (None, Some(tick)) => timer.continue_from(tick, &first, route, now),
            (None, None) => timer.start(&first, route, now),
        });

        let group = self.groups.get_mut(&id).filter(|group| group.due() > Some(now))?;
        let next = time::next_step(group.last_tick().or(last_tick)?, route.group_interval, now);
        group.timer.flushes += 1;

        // The next flush counts as a new one, although it keeps a former, shorter interval.
        let tick = time::sub(next.min(group.due()?), route.group_interval);
        Some(Due { id, route: group.route, tick, occasion: Occasion::Load })
    }

    /// An alert fires in the group. If only debts have kept the group, it waits as a new group.
    pub fn revive(&mut self, id: GroupId, member: &Member, now: Timestamp) {
        self.retime(id, |timer, route| {
            if timer.activity == Activity::Ended && !timer.is_flushing() {
                timer.start(member, route, now);
            }
        });
    }

    /// A firing alert has joined the group. A backdated first member must not make this alert wait
    /// for `group_interval`.
    pub fn resume_skipped_wait(&mut self, id: GroupId, joined: &Member) {
        self.retime(id, |timer, route| {
            if !route.is_escalation() {
                timer.resume_skipped_wait(joined);
            }
        });
    }

    /// Another node has flushed a group with this key and receiver. The groups whose last tick is
    /// older flush for `flush_at` too, except for a muted twin whose timers differ. `is_open` says
    /// whether a route was within its time intervals then.
    pub fn rearm(
        &mut self,
        key: &str,
        receiver: &str,
        flush_at: Timestamp,
        now: Timestamp,
        is_open: impl Fn(&Route) -> bool,
    ) {
        let timers = |route: &Route| (route.group_wait, route.group_interval);
        let twins = self.twins(key, receiver);
        let twins = Vec::from_iter(twins.map(|group| (group.id, group.route)));
        let routes = twins.iter().filter_map(|(_, route)| self.routes.get(*route));
        let open = Vec::from_iter(routes.filter(|route| is_open(route)).map(|route| timers(route)));

        for (id, _) in twins {
            self.retime(id, |timer, route| {
                let follows = open.is_empty() || open.contains(&timers(route));
                // A tick beyond the next flush comes from a wrong clock.
                if follows && flush_at < time::add(now, route.group_interval) {
                    timer.rearm(flush_at, route.group_interval);
                }
            });
        }
    }

    /// The groups with this key and receiver that have found an active alert at that tick, and have
    /// had no flush since.
    pub fn active_at(
        &self,
        key: &str,
        receiver: &str,
        tick: Timestamp,
    ) -> impl Iterator<Item = &Group> {
        self.twins(key, receiver).filter(move |group| {
            let (Some(route), Some(last)) = (self.routes.get(group.route), group.last_tick())
            else {
                return false;
            };

            group.is_active() && is_same_tick(last, tick, route.group_interval)
        })
    }

    /// Changes the timer of a group, unless that is gone, and its place among the due times with it.
    fn retime(&mut self, id: GroupId, change: impl FnOnce(&mut Timer, &Route)) {
        let Some(Group { timer, route, .. }) = self.groups.get_mut(&id).map(Box::as_mut) else {
            return;
        };
        let Some(route) = self.routes.get(*route) else { return };
        let before = timer.due();
        change(timer, route);
        if timer.due() != before {
            before.map(|due| self.due.remove(&(due, id)));
            self.due.extend(timer.due().map(|due| (due, id)));
        }
    }

    /// Notes what a flush has found.
    pub fn set_activity(&mut self, id: GroupId, activity: Activity) {
        self.retime(id, |timer, _| timer.activity = activity);
    }

    /// An alert of a quiet group is active from `at` on: the group is due `group_wait` later.
    pub fn wake(&mut self, id: GroupId, at: Timestamp) {
        self.retime(id, |timer, route| timer.wake(Nanos::after(at, route.timer_wait())));
    }

    /// Makes a group due then, unless its next flush is sooner.
    pub fn flush_by(&mut self, id: GroupId, at: Timestamp) {
        self.retime(id, |timer, _| timer.flush_by(at.into()));
    }

    /// After the clock was set back: makes groups due now that would wait for longer than their route allows.
    pub fn bring_forward(&mut self, now: Timestamp) {
        for id in Vec::from_iter(self.groups.keys().copied()) {
            self.retime(id, |timer, route| timer.bring_forward(route, now));
        }
    }

    /// When to call [`Groups::take_due`] next.
    #[must_use]
    pub fn next_due(&self) -> Option<Timestamp> {
        self.due.first().map(|(due, _)| due.get())
    }

    /// Starts a flush of each due group, the longest due first, and sets its next due time, which counts from the tick.
    /// A group whose flush still runs is taken once that ends.
    pub fn take_due(&mut self, now: Timestamp) -> Vec<Due> {
        let mut taken = Vec::new();
        while let Some((tick, id)) = self.due.first().copied().filter(|(due, _)| *due <= now.into())
        {
            self.due.pop_first();
            let Some(group) = self.groups.get_mut(&id) else { continue };
            let Some(route) = self.routes.get(group.route) else { continue };
            if group.timer.begin(route.group_interval, now) {
                taken.push(Due {
                    id,
                    route: group.route,
                    tick: tick.get(),
                    occasion: Occasion::Tick,
                });
            }
            self.due.extend(group.timer.due().map(|due| (due, id)));
        }
        taken
    }

    /// The group of a flush as it is now, unless it is gone.
    #[must_use]
    pub fn batch(&self, Due { id, tick, occasion, .. }: Due) -> Option<Batch> {
        let group = self.get(id)?;
        Some(Batch {
            id,
            route: group.route,
            key: group.key.clone(),
            labels: group.labels.clone(),
            tick,
            occasion,
            number: group.timer.flushes.into(),
            members: group.members().collect(),
            moved: group.moved_members().collect(),
        })
    }

    /// Ends a flush.
    pub fn finish(&mut self, id: GroupId) {
        self.retime(id, |timer, _| timer.end());
    }

    /// Removes members, and the group if it becomes empty.
    pub fn remove(&mut self, id: GroupId, removed: &[Fingerprint]) {
        let Some(group) = self.groups.get_mut(&id) else { return };
        for member in removed {
            group.members.remove(*member);
        }
        if group.members.is_empty() {
            self.drop_group(id);
        }
    }

    fn group_fingerprint(&self, route: RouteIndex, labels: &dyn Lookup) -> Fingerprint {
        self.routes.get(route).map_or(Fingerprint(0), |route| route.group_fingerprint(labels))
    }

    fn make(
        &mut self,
        index: RouteIndex,
        fingerprint: Fingerprint,
        labels: &dyn Lookup,
        member: Member,
    ) -> Inserted {
        let route = self.routes.get(index);
        let labels = route.map_or_default(|route| route.group_labels(labels));
        let key = route.map_or_default(|route| route.group_key(&labels));
        let receiver = route.map_or("", |route| &route.receiver);
        let adopting = self.twins(&key, receiver).filter(|group| !self.has_route(group.id));
        let adopting = adopting.map(|group| (group.route != index, group.id)).min();
        if let Some((id, group)) =
            adopting.and_then(|(_, id)| Some((id, self.groups.get_mut(&id)?)))
        {
            group.route = index;
            group.members.insert(member.fingerprint);
            self.by_labels.insert((index, fingerprint), id);
            return Inserted::Joined(id);
        }
        // Names are printed as they are.
        let labels = match route.filter(|_| !labels.iter().any(|(name, _)| name.contains('"'))) {
            Some(route) => GroupLabels::InKey(route.key.len() + 1),
            None => GroupLabels::Copied(Arc::new(labels)),
        };
        let id = self.add(index, &key, labels, &member);
        self.by_labels.insert((index, fingerprint), id);
        Inserted::Made(id)
    }

    /// `other`: the routes on the other side of the reload.
    fn timer_key(&self, group: &Group, other: &Routes) -> TimerKey {
        let receiver_of = |group: &Group| {
            let route = self.routes.get(group.route)?;
            other.leads_to(&route.receiver).then_some(&*route.receiver)
        };
        let receiver = receiver_of(group);
        let earlier = self.with_key(&group.key).filter(|sibling| sibling.route < group.route);

        TimerKey {
            key: Arc::clone(&group.key),
            receiver: receiver.map(Box::from),
            position: earlier.filter(|sibling| receiver_of(sibling) == receiver).count(),
        }
    }

    /// The group's timer from before the reload.
    fn former_timer(&self, group: &Group, ledger_tick: Option<Timestamp>) -> Option<Timer> {
        let (routes, timers) = self.former.as_ref()?;
        let key = self.timer_key(group, routes);
        let is_new_receiver = key.receiver.is_none();

        // A twin that the reload has added continues the timer of the first twin.
        let timer = timers.get(&key).or_else(|| timers.get(&TimerKey { position: 0, ..key }))?;

        // A new receiver with a ledger was renamed. The timer may be a sibling's, so the ledger
        // gives the pace, unless a `group_wait` has begun since the ledger's tick.
        let continues_wait = ledger_tick.is_some_and(|tick| timer.began_waiting_after(tick));
        (!is_new_receiver || continues_wait).then_some(*timer)
    }

    /// Whether alerts still come to the group by its route.
    fn has_route(&self, id: GroupId) -> bool {
        let place = self.groups.get(&id).map(|group| group.place());
        place.and_then(|place| self.by_labels.get(&place)) == Some(&id)
    }

    fn add(
        &mut self,
        route: RouteIndex,
        key: &str,
        labels: GroupLabels,
        member: &Member,
    ) -> GroupId {
        self.last_id += 1;
        let id = GroupId(self.last_id);
        let (members, timer) = (Members::of(member.fingerprint), Timer::UNARMED);
        let (hash, key) = self.keys.shared(key);
        self.by_key.insert_unique(hash, (hash, id), |(hash, _)| *hash);
        self.groups.insert(id, Box::new(Group { id, route, key, labels, members, timer }));
        self.unarmed.insert(id, *member);
        id
    }

    fn drop_group(&mut self, id: GroupId) {
        let Some(group) = self.groups.remove(&id) else { return };
        if let Entry::Occupied(place) = self.by_labels.entry(group.place())
            && *place.get() == id
        {
            place.remove();
        }
        self.unarmed.remove(&id);
        group.timer.due().map(|due| self.due.remove(&(due, id)));
        if let Ok(place) =
            self.by_key.find_entry(self.keys.hash(&group.key), |(_, other)| *other == id)
        {
            place.remove();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::matcher::{Mode, parse_matchers};
    use crate::route::{GroupBy, RouteSpec};

    fn routes() -> Arc<Routes> {
        Arc::new(Routes::new(root()).unwrap())
    }

    /// group_wait 30 s, group_interval 300 s; two child routes with equal matchers.
    fn root() -> RouteSpec {
        let child = |receiver: &str| RouteSpec {
            receiver: Some(receiver.into()),
            matchers: parse_matchers("twice=1", Mode::Utf8).unwrap().value,
            continues: true,
            ..RouteSpec::default()
        };
        RouteSpec {
            receiver: Some("default".into()),
            group_by: Some(GroupBy::Names(vec!["g".into()])),
            routes: vec![child("one"), child("two")],
            ..RouteSpec::default()
        }
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn labels(text: &str) -> Labels {
        text.split(',').filter_map(|pair| pair.split_once('=')).collect()
    }

    fn notified(flush_at: i64) -> Option<Timestamp> {
        Some(at(flush_at))
    }

    const ROOT: RouteIndex = RouteIndex(2);

    struct World(Groups);

    impl World {
        fn new() -> Self {
            Self(Groups::new(routes(), Arc::default()))
        }

        fn insert(&mut self, alert: &str, starts_at: i64, received_at: i64) -> Inserted {
            let labels = labels(alert);
            let fingerprint = labels.fingerprint();
            let member =
                Member { fingerprint, starts_at: at(starts_at), received_at: at(received_at) };
            self.0.insert(ROOT, &labels, member)
        }

        /// As a post at `now` does it.
        fn post(&mut self, alert: &str, now: i64) {
            if let Inserted::Made(id) = self.insert(alert, now, now) {
                self.0.arm(id, None, at(now));
            }
        }

        fn load(
            &mut self,
            alert: &str,
            (starts_at, received_at): (i64, i64),
            last: Option<Timestamp>,
            now: i64,
        ) -> Option<Timestamp> {
            let Inserted::Made(id) = self.insert(alert, starts_at, received_at) else {
                panic!("not made")
            };
            self.0.arm(id, last, at(now)).map(|resumed| resumed.tick)
        }

        #[track_caller]
        fn due(&self, expected: i64) {
            assert_eq!(self.0.next_due(), Some(at(expected)));
        }

        fn take_all(&mut self, now: i64) -> Vec<Batch> {
            self.0.take_due(at(now)).into_iter().map(|due| self.0.batch(due).unwrap()).collect()
        }

        /// Takes the one group that is due.
        #[track_caller]
        fn take(&mut self, now: i64) -> Batch {
            let mut batches = self.take_all(now);
            assert_eq!(batches.len(), 1);
            batches.remove(0)
        }

        /// Answers whether the group is gone.
        fn finish(&mut self, batch: &Batch, removed: &[&str]) -> bool {
            let removed: Vec<_> = removed.iter().map(|alert| labels(alert).fingerprint()).collect();
            self.0.finish(batch.id);
            self.0.remove(batch.id, &removed);
            self.0.get(batch.id).is_none()
        }
    }

    #[test]
    fn an_alert_that_joins_during_a_skipped_wait_is_due_at_the_end_of_that_wait() {
        // The group's interval, the second alert's arrival, and the next flush.
        for (interval, joins_at, expected) in [(300, 105, 130), (300, 131, 400), (10, 105, 110)] {
            let spec = RouteSpec { group_interval: Some(Duration::from_secs(interval)), ..root() };
            let mut world =
                World(Groups::new(Arc::new(Routes::new(spec).unwrap()), Arc::default()));
            world.load("g=1,a=1", (50, 100), None, 100);
            let batch = world.take(100);
            world.finish(&batch, &[]);

            let joined = Member {
                fingerprint: Fingerprint(2),
                starts_at: at(50),
                received_at: at(joins_at),
            };
            world.0.resume_skipped_wait(batch.id, &joined);
            world.due(expected);
        }
    }

    #[test]
    fn new_group_waits_and_then_flushes_every_interval() {
        let mut world = World::new();
        world.post("g=1,a=1", 100);
        world.due(130);
        assert_eq!(world.0.take_due(at(129)), []);
        let batch = world.take(131); // The timer ran late; the tick did not.
        assert_eq!((batch.tick, batch.number, &*batch.key), (at(130), 1, r#"{}:{g="1"}"#));
        assert_eq!(batch.members, [labels("g=1,a=1").fingerprint()]);
        world.finish(&batch, &[]);
        world.due(430);
        let batch = world.take(430);
        assert_eq!((batch.tick, batch.number), (at(430), 2));
    }

    #[test]
    fn old_alert_makes_a_new_group_due_at_once_but_not_an_existing_one() {
        let mut world = World::new();
        world.load("g=1,a=1", (69, 100), None, 100);
        world.due(100);
        let mut world = World::new();
        world.load("g=1,a=1", (70, 100), None, 100);
        world.due(130);
        let _ = world.insert("g=1,a=2", 0, 105);
        world.due(130);
    }

    #[test]
    fn insert_says_what_it_did() {
        let mut world = World::new();
        let Inserted::Made(id) = world.insert("g=1,a=1", 100, 100) else { panic!("not made") };
        assert_eq!(world.insert("g=1,a=1", 100, 100), Inserted::Held(id));
        assert_eq!(world.insert("g=1,a=2", 100, 100), Inserted::Joined(id));
        std::assert_matches!(world.insert("g=2,a=1", 100, 100), Inserted::Made(_));
        assert!(world.0.holds(ROOT, &labels("g=1,a=2"), labels("g=1,a=2").fingerprint()));
        assert!(!world.0.holds(ROOT, &labels("g=1,a=3"), labels("g=1,a=3").fingerprint()));
        assert_eq!(world.0.find(ROOT, &labels("g=1,zzz=1")).map(|group| group.id), Some(id));
    }

    #[test]
    fn group_has_no_timer_until_it_is_armed_and_then_waits_from_its_first_member() {
        let mut world = World::new();
        let Inserted::Made(id) = world.insert("g=1,a=1", 100, 100) else { panic!("not made") };
        let _ = world.insert("g=1,a=2", 90, 90);
        assert_eq!((world.0.next_due(), world.0.unarmed().count()), (None, 1));
        world.0.arm(id, None, at(110));
        world.due(120);
        world.0.arm(id, None, at(500));
        world.due(120);
        assert_eq!(world.0.unarmed().count(), 0);
    }

    #[test]
    fn missed_first_flush_is_due_at_once() {
        let mut world = World::new();
        world.load("g=1", (100, 100), None, 900);
        assert_eq!(world.take(900).tick, at(900));
    }

    #[test]
    fn notified_group_continues_from_its_last_flush() {
        let mut world = World::new();
        world.load("g=1", (0, 0), notified(1000), 1999);
        world.due(2200); // 1000 + 4 x 300
        let group = world.0.iter().next().unwrap();
        assert_eq!(group.last_tick(), Some(at(1000)));
    }

    #[test]
    fn flush_of_the_future_counts_as_now() {
        let mut world = World::new();
        world.load("g=1", (0, 0), notified(9000), 2000);
        world.due(2300);
    }

    #[test]
    fn clock_that_is_set_back_delays_no_group() {
        let mut world = World::new();
        world.post("g=1", 9000);
        let batch = world.take(9030);
        world.finish(&batch, &[]);
        world.0.bring_forward(at(9031));
        world.due(9330);
        world.0.bring_forward(at(2000));
        assert_eq!(world.take(2000).tick, at(2000));
        world.due(2300);
        world.post("g=2", 2100);
        world.0.bring_forward(at(2050));
        world.due(2050);
    }

    #[test]
    fn deliveries_resume_after_a_start_for_the_last_tick() {
        let mut world = World::new();
        assert_eq!(world.load("g=1", (0, 0), notified(1000), 2000), Some(at(1900)));
        world.due(2200);
    }

    #[test]
    fn a_flush_of_another_node_is_run_here_once() {
        let lag = Duration::from_millis(300);
        let mut world = World::new();
        world.post("g=1", 100);
        world.0.rearm(r#"{}:{g="1"}"#, "default", at(128), at(128), |_| true);
        let batch = world.take(129);
        assert_eq!(batch.tick, at(128));
        world.finish(&batch, &[]);
        world.due(428);
        world.0.rearm(r#"{}:{g="1"}"#, "default", at(120), at(120), |_| true);
        world.due(428);
        let batch = world.take(428);
        world.0.rearm(r#"{}:{g="1"}"#, "default", at(428), at(428), |_| true);
        world.due(728);
        world.0.rearm(r#"{}:{g="1"}"#, "default", at(428) + lag, at(428) + lag, |_| true);
        assert_eq!(world.0.next_due(), Some(at(728) + lag));
        assert!(!world.finish(&batch, &[]));
        world.0.rearm("other", "default", at(999), at(999), |_| true);
        assert_eq!(world.0.next_due(), Some(at(728) + lag));
    }

    #[test]
    fn entry_of_an_earlier_life_moves_nothing() {
        let mut world = World::new();
        world.post("g=1", 100);
        world.0.rearm(r#"{}:{g="1"}"#, "default", at(99), at(99), |_| true);
        world.due(130);
    }

    #[test]
    fn flushes_of_a_group_never_overlap_and_a_late_one_follows_at_once() {
        let mut world = World::new();
        world.post("g=1", 100);
        let first = world.take(130);
        assert!(world.0.iter().all(Group::is_flushing));
        assert_eq!(world.0.take_due(at(430)), []);
        assert_eq!(world.0.next_due(), None);
        world.finish(&first, &[]);
        world.due(430);
        let second = world.take(1500);
        assert_eq!((second.tick, second.number), (at(430), 2));
        world.due(1630);
        assert!(world.0.iter().all(Group::is_flushing));
    }

    #[test]
    fn empty_group_is_gone_and_made_anew() {
        let mut world = World::new();
        world.post("g=1,a=1", 100);
        let _ = world.insert("g=1,a=2", 100, 100);
        let batch = world.take(130);
        assert!(!world.finish(&batch, &["g=1,a=1"]));
        assert_eq!(world.0.get(batch.id).unwrap().members().count(), 1);
        let batch = world.take(430);
        assert!(world.finish(&batch, &["g=1,a=2"]));
        assert_eq!((world.0.len(), world.0.next_due()), (0, None));
        assert_eq!(world.0.with_key(&batch.key).count(), 0);
        world.post("g=1,a=1", 500);
        world.due(530);
        assert_ne!(world.take(530).id, batch.id);
    }

    #[test]
    fn sibling_routes_with_equal_matchers_share_a_key() {
        let mut groups = Groups::new(routes(), Arc::default());
        let alert = labels("twice=1,g=1");
        let member =
            Member { fingerprint: alert.fingerprint(), starts_at: at(0), received_at: at(0) };
        for route in groups.routes().clone().matching(&alert) {
            let Inserted::Made(id) = groups.insert(route, &alert, member) else {
                panic!("not made")
            };
            groups.arm(id, None, at(0));
        }
        assert_eq!(groups.len(), 2);
        let key = groups.iter().next().unwrap().key.clone();
        assert_eq!(groups.with_key(&key).count(), 2);
        groups.rearm(&key, "two", at(10), at(10), |_| true);
        assert_eq!(groups.take_due(at(10)).len(), 1);
        assert_eq!(
            groups.take_due(at(30)).len(),
            1,
            "another node has notified only the second one"
        );
        let mut after = groups.reloaded(routes());
        for route in after.routes().clone().matching(&alert) {
            std::assert_matches!(after.insert(route, &alert, member), Inserted::Made(_));
        }
        for id in after.unarmed().map(|group| group.id).collect::<Vec<_>>() {
            after.arm(id, None, at(320));
        }
        assert_eq!(after.take_due(at(320)).len(), 2);
    }

    #[test]
    fn twin_routes_keep_their_own_timers_across_a_reload() {
        let twin = |group_wait| RouteSpec {
            group_wait: Some(Duration::from_secs(group_wait)),
            continues: true,
            ..RouteSpec::default()
        };
        let root = RouteSpec {
            receiver: Some("default".into()),
            routes: vec![twin(10), twin(40)],
            ..RouteSpec::default()
        };
        let routes = Arc::new(Routes::new(root).unwrap());
        let alert = labels("g=1");
        let member =
            Member { fingerprint: alert.fingerprint(), starts_at: at(0), received_at: at(0) };

        let mut groups = Groups::new(Arc::clone(&routes), Arc::default());
        for _ in 0..2 {
            groups = groups.reloaded(Arc::clone(&routes));
            for route in routes.matching(&alert) {
                std::assert_matches!(groups.insert(route, &alert, member), Inserted::Made(_));
            }
            for id in Vec::from_iter(groups.unarmed().map(|group| group.id)) {
                groups.arm(id, None, at(5));
            }
        }

        let flushes = groups.take_due(at(60));
        let flushes = Vec::from_iter(flushes.iter().map(|due| (due.route, due.tick)));
        assert_eq!(flushes, [(RouteIndex(0), at(10)), (RouteIndex(1), at(40))]);
    }

    #[test]
    fn a_reload_keeps_the_timers_and_resumes_the_groups_that_have_ticked() {
        let mut world = World::new();
        world.post("g=flushed", 100);
        let batch = world.take(130);
        world.finish(&batch, &[]);
        world.post("g=waiting", 220);

        let mut after = World(world.0.reloaded(routes()));
        assert_eq!(after.load("g=flushed", (100, 100), None, 240), Some(at(130)));
        after.due(430);
        assert_eq!(after.load("g=waiting", (220, 220), None, 240), None);
        after.due(250);

        after.0.settle();
        after.load("g=new", (100, 239), None, 240);
        let new = after.take(240);
        assert_eq!((&*new.key, new.tick), (r#"{}:{g="new"}"#, at(240)));
        assert!(world.0.get(new.id).is_none());
    }

    #[test]
    fn a_shorter_group_wait_applies_to_a_waiting_group() {
        for (wait, due) in [(5, 110), (20, 120), (600, 130)] {
            let mut world = World::new();
            world.post("g=1", 100);

            let root = RouteSpec { group_wait: Some(Duration::from_secs(wait)), ..root() };
            let mut after = World(world.0.reloaded(Arc::new(Routes::new(root).unwrap())));
            after.load("g=1", (100, 100), None, 110);
            after.due(due);
        }
    }

    #[test]
    fn a_flush_that_was_queued_at_a_reload_still_runs() {
        let mut world = World::new();
        world.post("g=1", 100);
        world.take(130);

        let mut after = World(world.0.reloaded(routes()));
        assert_eq!(after.load("g=1", (100, 100), None, 140), None);
        after.due(130);
    }

    #[test]
    fn a_group_that_only_debts_have_kept_waits_as_a_new_group() {
        let mut world = World::new();
        world.post("g=1", 100);
        let batch = world.take(130);
        world.finish(&batch, &[]);
        world.0.set_activity(batch.id, Activity::Ended);

        for second in [420, 440] {
            let member = Member {
                fingerprint: Fingerprint(1),
                starts_at: at(second),
                received_at: at(second),
            };
            world.0.revive(batch.id, &member, at(second));
            world.due(450);
        }
    }

    #[test]
    fn a_renamed_receiver_keeps_a_running_group_wait_and_otherwise_follows_its_ledger() {
        let mut world = World::new();
        world.post("g=1", 100);
        let batch = world.take(130);
        world.finish(&batch, &[]);

        let after_reload = |world: &World, last_tick| {
            let root = RouteSpec { receiver: Some("other".into()), ..root() };
            let mut after = World(world.0.reloaded(Arc::new(Routes::new(root).unwrap())));
            after.load("g=1", (100, 100), last_tick, 210);
            after
        };
        after_reload(&world, notified(110)).due(410);

        let member =
            Member { fingerprint: Fingerprint(1), starts_at: at(200), received_at: at(200) };
        world.0.set_activity(batch.id, Activity::Ended);
        world.0.revive(batch.id, &member, at(200));

        after_reload(&world, notified(130)).due(230);
        after_reload(&world, None).due(210);
    }

    /// The ledger's tick is from the renamed receiver, and the running wait from its sibling.
    #[test]
    fn a_renamed_receiver_takes_over_no_wait_that_began_before_its_last_flush() {
        let mut world = World::new();
        world.post("g=1", 100);

        let root = RouteSpec { receiver: Some("other".into()), ..root() };
        let mut after = World(world.0.reloaded(Arc::new(Routes::new(root).unwrap())));
        after.load("g=1", (100, 100), notified(100), 110);

        after.due(400);
    }

    #[test]
    fn a_group_is_small() {
        assert!(size_of::<Group>() <= 96, "{} bytes", size_of::<Group>());
    }

    proptest! {
        #[test]
        fn a_group_has_the_labels_of_which_it_was_made(
            pairs in prop::collection::vec((r#"[a=", {}\\é\n]{1,4}"#, r#"[a=", {}\\é\n\x00\u{ad}]{0,4}"#), 0..4)
        ) {
            let (receiver, group_by) = (Some("r".into()), Some(GroupBy::All));
            let routes = Routes::new(RouteSpec { receiver, group_by, ..RouteSpec::default() });
            let (mut groups, labels) = (Groups::new(Arc::new(routes.unwrap()), Arc::default()), Labels::new(pairs));
            let member = Member { fingerprint: labels.fingerprint(), starts_at: at(0), received_at: at(0) };
            prop_assert_eq!(groups.insert(RouteIndex(0), &labels, member), Inserted::Made(GroupId(1)));
            let group = groups.get(GroupId(1)).unwrap();
            prop_assert_eq!(&*group.read_labels(), &labels);
        }

        /// Whatever happens, each group is due, waits for its arming, or flushes with a late tick.
        #[test]
        fn no_group_is_forgotten(steps in proptest::collection::vec((0..6_u8, 0..3_u8, 0..200_i64), 1..60)) {
            let mut world = World::new();
            let (mut now, mut flying) = (0, Vec::<Batch>::new());
            for (kind, group, forward) in steps {
                now += forward;
                match kind {
                    0 | 1 => world.post(&format!("g={group},a={forward}"), now),
                    2 => flying.extend(world.take_all(now)),
                    3 => {
                        let key = format!(r#"{{}}:{{g="{group}"}}"#);
                        world.0.rearm(&key, "default", at(now - forward / 2), at(now - forward / 2), |_| true);
                    }
                    4 => world.0 = world.0.reloaded(routes()),
                    _ => if let Some(batch) = flying.pop() {
                        let removed = batch.members.get(..usize::from(group)).unwrap_or_default();
                        world.0.finish(batch.id);
                        world.0.remove(batch.id, removed);
                    }
                }
                for group in world.0.iter() {
                    prop_assert!(group.members().count() > 0);
                    prop_assert!(group.due().is_some() || group.is_flushing());
                    prop_assert_eq!(world.0.due.iter().filter(|due| due.1 == group.id).count(), usize::from(group.due().is_some()));
                    prop_assert!(group.due().is_none_or(|due| world.0.due.contains(&(due.into(), group.id))));
                    prop_assert!(world.0.with_key(&group.key).any(|other| other.id == group.id));
                }
                prop_assert!(world.0.due.iter().all(|due| world.0.get(due.1).is_some()));
                prop_assert_eq!(world.0.by_key.len(), world.0.len());
                prop_assert_eq!(world.0.by_labels.len(), world.0.len());
            }
        }
    }

    #[test]
    fn tens_of_thousands_of_groups_are_kept_in_order() {
        let mut world = World::new();
        for group in 0..20_000 {
            world.post(&format!("g={group}"), group % 100);
        }
        let mut last = at(0);
        while let Some(due) = world.0.next_due().filter(|due| *due < at(200)) {
            assert!(last < due);
            last = due;
            assert_eq!(world.0.take_due(due).len(), 200);
        }
        assert_eq!(last, at(129));
        assert_eq!(world.0.next_due(), Some(crate::time::add(at(30), Duration::from_secs(300))));
    }

    #[test]
    fn a_group_keeps_an_alert_that_moved_until_its_end_was_notified() {
        let mut world = World::new();
        let labels = labels("g=a,h=1");
        let fingerprint = labels.fingerprint();
        let member = Member { fingerprint, starts_at: at(0), received_at: at(0) };
        let key = LogKey::read(r#"{}:{g="a"}:default/webhook/0"#).unwrap();
        assert_eq!(world.0.adopt(&key, member), 1);
        assert_eq!(world.0.adopt(&key, member), 0);
        let id = world.0.unarmed().next().unwrap().id;
        world.0.arm(id, notified(0), at(10));
        let Inserted::Joined(joined) = world.insert("g=a,h=2", 20, 20) else {
            panic!("another group")
        };
        assert_eq!(joined, id);
        let batch = world.take(300);
        assert_eq!((batch.members.len(), batch.moved.len()), (2, 1));
        assert_eq!(world.0.get(id).unwrap().own_members().count(), 1);
        assert!(!world.finish(&batch, &["g=a,h=1"]));
        assert!(world.0.get(id).unwrap().members.iter().all(|(_, mark)| !mark.is_moved));
        std::assert_matches!(world.insert("g=a,h=3", 310, 310), Inserted::Joined(other) if other == id);
        let batch = world.take(600);
        assert!(world.finish(&batch, &["g=a,h=2", "g=a,h=3"]));
        std::assert_matches!(world.insert("g=a,h=3", 700, 700), Inserted::Made(_));
    }
}
