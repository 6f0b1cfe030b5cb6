//! The outages of groups, derived from the timelines of their alerts. Knows no store.
//!
//! An alert joins an outage of its group if it starts while one of the outage's alerts fires, and
//! within an hour of the previous start. Alerts that are silenced from their start form outages of
//! their own.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::label::Fingerprint;
use crate::time::{self, natural};
use crate::timeline::{EndCause, Event, EventKind, MutedBy, Notification, Recipient, Timeline};

const DAY: Duration = Duration::from_hours(24);
/// An alert that starts later than this after the previous one begins a new outage.
const START_GAP_MAX: Duration = Duration::from_hours(1);
/// A night begins and ends at these hours.
const NIGHT: (i8, i8) = (18, 9);

/// The time that a list covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    /// Its beginning.
    pub from: Timestamp,
    /// Its end.
    pub to: Timestamp,
}

impl Period {
    /// Reads `night` or a length up to now, such as `24h`. `from` and `to` replace its ends.
    /// # Errors
    /// What is wrong, with an example.
    pub fn read(
        name: &str,
        (from, to): (&str, &str),
        now: Timestamp,
        zone: &TimeZone,
    ) -> Result<Self, String> {
        let named = match name {
            "night" => Self::last_night(now, zone),
            _ => natural::span(name).map(|length| Self { from: time::sub(now, length), to: now }),
        };
        let named =
            named.ok_or_else(|| format!("period must be night, 24h or 7d, not {name:?}"))?;

        let moment = |key: &str, text: &str| {
            let local = || zone.to_timestamp(text.parse().ok()?).ok();
            let error = || format!("{key} must be a time such as 2026-03-02T18:00, not {text:?}");
            (!text.is_empty())
                .then(|| text.parse().ok().or_else(local).ok_or_else(error))
                .transpose()
        };
        let period = match (moment("from", from)?, moment("to", to)?) {
            (None, None) => named,
            (from, to) => {
                let to = to.unwrap_or(now);
                let length = time::since(named.to, named.from);
                Self { from: from.unwrap_or_else(|| time::sub(to, length)), to }
            }
        };

        if period.to < period.from {
            return Err("the period must not end before it begins".to_owned());
        }
        Ok(period)
    }

    /// In the evening, that is still the night before.
    fn last_night(now: Timestamp, zone: &TimeZone) -> Option<Self> {
        let at = |day: Timestamp, hour| {
            zone.to_timestamp(zone.to_datetime(day).date().at(hour, 0, 0, 0)).ok()
        };
        Some(Self { from: at(time::sub(now, DAY), NIGHT.0)?, to: at(now, NIGHT.1)?.min(now) })
    }
}

/// An alert in one of its groups.
pub struct Member<'a> {
    /// See [`crate::message_id::group_sum`].
    pub group: u64,
    /// The alert.
    pub alert: Fingerprint,
    /// Its `alertname`.
    pub name: &'a str,
    /// The rank of its severity: 0 is the most severe.
    pub rank: u8,
    /// What happened to it.
    pub timeline: &'a Timeline,
}

/// One outage of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    /// See [`Member::group`].
    pub group: u64,
    /// When its first alert fired.
    pub starts_at: Timestamp,
    /// When and how its last alert ended; `None` while one fires.
    pub end: Option<(Timestamp, EndCause)>,
    /// Its most severe alert, with that alert's rank and name.
    pub lead: (u8, Fingerprint, Box<str>),
    /// Whether other alerts have other names.
    pub has_other_names: bool,
    /// Its alerts, each once.
    pub alerts: Vec<Fingerprint>,
    /// The first firing message of each integration, sorted by integration.
    pub messages: Vec<(Notification, Timestamp)>,
    /// Who has acknowledged alerts and when first, sorted by name.
    pub owners: Vec<(Box<str>, Timestamp)>,
    /// How alerts were muted otherwise, such as `silenced`.
    pub mutes: BTreeSet<&'static str>,
    /// Some of its events are no longer known.
    pub is_incomplete: bool,
    /// The history lacks earlier outages of the listed period, usually of one of these alerts.
    pub follows_gap: bool,
    /// When its latest alert fired.
    last_start: Timestamp,
    /// Its alerts were silenced before anybody was notified of them.
    is_silenced: bool,
}

/// Collects outages.
#[derive(Default)]
pub struct Outages {
    by_group: HashMap<u64, Vec<Outage>>,
}

impl Outage {
    fn begin(member: &Member<'_>, starts_at: Timestamp) -> Self {
        Self {
            group: member.group,
            starts_at,
            end: None,
            lead: (member.rank, member.alert, member.name.into()),
            has_other_names: false,
            alerts: vec![member.alert],
            messages: Vec::new(),
            owners: Vec::new(),
            mutes: BTreeSet::new(),
            is_incomplete: false,
            follows_gap: false,
            last_start: starts_at,
            is_silenced: false,
        }
    }

    /// Who was notified of its firing alerts.
    pub fn notified(&self) -> impl Iterator<Item = &Recipient> + Clone {
        self.messages.iter().filter_map(|(message, _)| message.notified())
    }

    /// Whether anybody was notified.
    #[must_use]
    pub fn is_notified(&self) -> bool {
        self.notified().next().is_some()
    }

    /// Whether an integration got its first message only after the end.
    #[must_use]
    pub fn is_notified_late(&self) -> bool {
        self.messages.iter().any(|(message, at)| message.notified().is_some() && *at > self.until())
    }

    fn until(&self) -> Timestamp {
        self.end.map_or(Timestamp::MAX, |(at, _)| at)
    }

    /// Whether the two have alerts that fired at the same time.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        self.starts_at <= other.until() && other.starts_at <= self.until()
    }

    fn belongs_with(&self, other: &Self) -> bool {
        let is_close =
            |one: &Self, next: &Self| next.starts_at <= time::add(one.last_start, START_GAP_MAX);

        self.is_silenced == other.is_silenced
            && self.overlaps(other)
            && is_close(self, other)
            && is_close(other, self)
    }

    fn add_mute(&mut self, mute: &MutedBy, at: Timestamp) {
        let is_silence = matches!(mute, MutedBy::Silence { is_acknowledgement: false, .. });
        self.is_silenced |= is_silence && self.messages.is_empty() && self.owners.is_empty();

        match mute {
            MutedBy::Silence { by, is_acknowledgement: true, .. } => {
                keep_first(&mut self.owners, (by.clone(), at));
            }
            other => _ = self.mutes.insert(other.participle()),
        }
    }

    fn merge(&mut self, mut other: Self) {
        if self.alerts.len() < other.alerts.len() {
            std::mem::swap(self, &mut other);
        }

        self.starts_at = self.starts_at.min(other.starts_at);
        self.last_start = self.last_start.max(other.last_start);
        if self.until() < other.until() {
            self.end = other.end;
        }
        self.has_other_names |= other.has_other_names || self.lead.2 != other.lead.2;
        self.is_incomplete |= other.is_incomplete;
        self.follows_gap |= other.follows_gap;
        if other.lead < self.lead {
            self.lead = other.lead;
        }

        self.alerts.extend(other.alerts);
        other.messages.into_iter().for_each(|one| keep_first(&mut self.messages, one));
        other.owners.into_iter().for_each(|one| keep_first(&mut self.owners, one));
        self.mutes.extend(other.mutes);
    }
}

/// Keeps the earliest time of each key. For a week of outages, maps would need too much memory.
fn keep_first<K: Ord>(sorted: &mut Vec<(K, Timestamp)>, (key, at): (K, Timestamp)) {
    match sorted.binary_search_by(|(known, _)| known.cmp(&key)) {
        Ok(index) => sorted[index].1 = sorted[index].1.min(at),
        Err(index) => {
            sorted.reserve_exact(1);
            sorted.insert(index, (key, at));
        }
    }
}

impl Outages {
    /// Adds each time that the alert has fired.
    pub fn add(&mut self, member: &Member<'_>) {
        let known = self.by_group.entry(member.group).or_default();

        for mut outage in episodes(member) {
            while let Some(place) = known.iter().position(|one| one.belongs_with(&outage)) {
                outage.merge(known.swap_remove(place));
            }
            known.push(outage);
        }
    }

    /// Those that touch the period, the latest start first.
    #[must_use]
    pub fn within(self, period: Period) -> Vec<Outage> {
        let mut all = Vec::from_iter(self.by_group.into_values().flatten());
        all.retain(|one| one.starts_at <= period.to && period.from <= one.until());

        for outage in &mut all {
            outage.alerts.sort_unstable();
            outage.alerts.dedup();
            outage.follows_gap &= period.from < outage.starts_at;
        }
        all.sort_unstable_by_key(|one| (std::cmp::Reverse(one.starts_at), one.group, one.lead.1));
        all
    }
}

/// The outages that an alert would have alone.
fn episodes(member: &Member<'_>) -> Vec<Outage> {
    let mut all: Vec<Outage> = Vec::new();
    let mut mute = None;

    for Event { at, kind } in member.timeline.events() {
        if *kind == EventKind::Fired {
            // The end of the former episode is among the dropped events.
            if let Some(former) = all.last_mut().filter(|former| former.end.is_none()) {
                former.end = Some((former.starts_at, EndCause::Unknown));
            }

            let mut outage = Outage::begin(member, *at);
            outage.is_incomplete = all.is_empty() && member.timeline.has_gap();
            mute.into_iter().for_each(|(mute, since)| outage.add_mute(mute, since));
            all.push(outage);
        }

        let Some(outage) = all.last_mut() else { continue };
        match kind {
            EventKind::Ended(cause) => outage.end = Some((*at, *cause)),
            EventKind::Muted(by) => {
                mute = Some((by, *at));
                if outage.end.is_none() {
                    outage.add_mute(by, *at);
                }
            }
            EventKind::Unmuted { .. } => mute = None,
            EventKind::Notified(message) if !message.resolved => {
                keep_first(&mut outage.messages, (message.clone(), *at));
            }
            EventKind::Fired | EventKind::Notified(_) => {}
        }
    }

    // Without a message, what a gap leaves of the first episodes says nothing about any of them.
    if all.len() > 1 && all[0].is_incomplete && all[0].messages.is_empty() {
        all.remove(0);
        all[0].follows_gap = true;
    }

    // After a gap, the first end may be that of a later episode.
    if let Some(first) = all.first_mut().filter(|first| first.is_incomplete && first.end.is_some())
        && let Some(known) =
            member.timeline.events().get(1).filter(|known| known.at <= first.until())
    {
        first.starts_at = known.at;
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Days;

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    fn outages(timelines: &[&[(i64, EventKind)]], dropped: u32) -> Vec<Outage> {
        let mut all = Outages::default();
        for (number, events) in (0..).zip(timelines) {
            let events =
                events.iter().map(|(minute, kind)| Event { at: at(*minute), kind: kind.clone() });
            let timeline = Timeline::new(events.collect(), dropped, Days::default());
            all.add(&Member {
                group: 1,
                alert: Fingerprint(number),
                name: "A",
                rank: 0,
                timeline: &timeline,
            });
        }
        all.within(Period { from: at(0), to: at(1000) })
    }

    const RESOLVED: EventKind = EventKind::Ended(EndCause::Resolved);

    #[test]
    fn overlapping_alerts_are_one_outage_in_any_order() {
        let notified = EventKind::Notified(Notification::delivered("slack"));
        let flapping =
            [(0, EventKind::Fired), (5, RESOLVED), (9, EventKind::Fired), (12, RESOLVED)];
        let bridge =
            [(4, EventKind::Fired), (10, EventKind::Ended(EndCause::Expired)), (11, notified)];
        let later = [(20, EventKind::Fired)];

        for timelines in [[&flapping[..], &bridge, &later], [&later, &bridge, &flapping]] {
            let found = outages(&timelines, 0);
            let facts = Vec::from_iter(
                found
                    .iter()
                    .map(|one| (one.starts_at, one.end, one.alerts.len(), one.notified().count())),
            );
            let first = (at(0), Some((at(12), EndCause::Resolved)), 2, 1);
            assert_eq!(facts, [(at(20), None, 1, 0), first]);
        }
    }

    fn silence(is_acknowledgement: bool) -> EventKind {
        EventKind::Muted(MutedBy::Silence {
            id: "1".into(),
            by: "ann".into(),
            until: at(900),
            comment: "".into(),
            is_acknowledgement,
        })
    }

    /// The start and the number of alerts of each outage, which are the same in reverse order.
    fn starts(timelines: &[&[(i64, EventKind)]]) -> Vec<(i64, usize)> {
        let read = |timelines: &[&[(i64, EventKind)]]| {
            let found = outages(timelines, 0).into_iter();
            Vec::from_iter(found.map(|one| (one.starts_at.as_second() / 60, one.alerts.len())))
        };

        let reversed = Vec::from_iter(timelines.iter().copied().rev());
        assert_eq!(read(timelines), read(&reversed));
        read(timelines)
    }

    #[test]
    fn a_start_over_an_hour_after_the_previous_one_begins_an_outage() {
        let acknowledged = [(0, EventKind::Fired), (1, silence(true))];
        let short = |minute| [(minute, EventKind::Fired), (minute + 5, RESOLVED)];

        let found = starts(&[&acknowledged, &short(120), &short(60), &short(181)]);
        assert_eq!(found, [(181, 1), (0, 3)]);
    }

    #[test]
    fn only_an_alert_that_was_silenced_from_its_start_bridges_no_outages() {
        let notified = EventKind::Notified(Notification::delivered("slack"));
        let at_once = [(0, EventKind::Fired), (0, silence(false))];
        let later = [(0, EventKind::Fired), (1, notified), (2, silence(false))];
        let short = |minute| [(minute, EventKind::Fired), (minute + 5, RESOLVED)];

        assert_eq!(starts(&[&at_once, &short(10), &short(20)]), [(20, 1), (10, 1), (0, 1)]);
        assert_eq!(starts(&[&later, &short(10), &short(20)]), [(0, 3)]);
    }

    #[test]
    fn dropped_events_invent_no_outage() {
        let events =
            [(0, EventKind::Fired), (500, RESOLVED), (510, EventKind::Fired), (512, RESOLVED)];
        let found = outages(&[&events], 9);

        let facts = Vec::from_iter(found.iter().map(|one| (one.starts_at, one.is_incomplete)));
        assert_eq!(facts, [(at(510), false)]);
    }

    #[test]
    fn dropped_events_make_no_long_outage() {
        let notified = EventKind::Notified(Notification::delivered("slack"));
        let found = outages(&[&[(0, EventKind::Fired), (499, notified), (500, RESOLVED)]], 9);

        let facts = Vec::from_iter(found.iter().map(|one| (one.starts_at, one.is_incomplete)));
        assert_eq!(facts, [(at(499), true)]);
    }

    #[test]
    fn periods_are_read_in_the_zone_of_the_reader() {
        let zone = TimeZone::fixed(jiff::tz::offset(2));
        let read = |name, ends, now: &str| {
            let period = Period::read(name, ends, now.parse().unwrap(), &zone)?;
            Ok::<_, String>(format!("{} {}", period.from, period.to))
        };

        let noon = "2026-03-02T12:00:00Z";
        for (name, ends, now, expected) in [
            ("night", ("", ""), noon, "2026-03-01T16:00:00Z 2026-03-02T07:00:00Z"),
            (
                "night",
                ("", ""),
                "2026-03-02T01:00:00Z",
                "2026-03-01T16:00:00Z 2026-03-02T01:00:00Z",
            ),
            ("7d", ("", ""), noon, "2026-02-23T12:00:00Z 2026-03-02T12:00:00Z"),
            ("24h", ("2026-03-02T03:00", ""), noon, "2026-03-02T01:00:00Z 2026-03-02T12:00:00Z"),
            (
                "24h",
                ("", "2026-03-01T00:00:00Z"),
                noon,
                "2026-02-28T00:00:00Z 2026-03-01T00:00:00Z",
            ),
        ] {
            assert_eq!(read(name, ends, now).as_deref(), Ok(expected));
        }

        assert!(read("soon", ("", ""), noon).is_err());
        assert!(read("24h", ("yesterday", ""), noon).is_err());
        assert!(read("24h", ("2026-03-03T00:00", ""), noon).is_err());
    }
}
