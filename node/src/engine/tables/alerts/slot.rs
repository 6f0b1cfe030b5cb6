//! One alert of the table: packed in its slot, and the view through which others read it.

use jiff::Timestamp;
use tocsin_cluster::Stamp;
use tocsin_core::alert::{EndKind, Times};
use tocsin_core::consumer::AlertSize;
use tocsin_core::continuity::Continuity;
use tocsin_core::inhibit::Rule;
use tocsin_core::label::{AlertHash, Fingerprint, Lookup, hash_xx};
use tocsin_core::missed_outage::{MissedOutage, Stage};
use tocsin_core::replicas::Origin;
use tocsin_core::resolution::IngestCoverage;
use tocsin_core::time::{Offsets, PackedTime};

use super::slots::AlertSlots;
use crate::engine::tables::alert_body::AlertParts;
use crate::engine::tables::joined::Joined;
use crate::engine::tables::order;
use crate::engine::tables::pairs;
use crate::message::{self, AlertStatus};

/// One place of the table; small, since there may be a million.
pub(super) struct Slot {
    pub(super) fingerprint: Fingerprint,
    pub(super) stamp: Stamp,
    pub(super) expires_at_ms: i64,
    starts_at: PackedTime,
    ends_at: PackedTime,
    end_kind: EndKind,
    updated_at: PackedTime,
    received_at: PackedTime,
    /// Few alerts have one.
    continuity: Option<Box<Continuity>>,
    offsets: Offsets,
    /// How many groups hold the alert.
    pub(super) holders: u16,
    /// What the record is charged for in the quotas; 0 without a record.
    pub(super) charged_bytes: u32,
    pub(super) flags: u8,
    /// Not free: there is a record, or a group that holds the alert.
    pub(super) used: bool,
    /// Two packed lists: the labels; the generator URL as a pair without a name, if there is one, and the annotations.
    pub(super) texts: Joined,
}

impl Slot {
    pub(super) fn new(fingerprint: Fingerprint, texts: Joined) -> Self {
        Self {
            fingerprint,
            stamp: Stamp::default(),
            expires_at_ms: 0,
            starts_at: PackedTime::default(),
            ends_at: PackedTime::default(),
            end_kind: EndKind::ValidUntil,
            updated_at: PackedTime::default(),
            received_at: PackedTime::default(),
            continuity: None,
            offsets: Offsets::default(),
            holders: 0,
            charged_bytes: 0,
            flags: 0,
            used: true,
            texts,
        }
    }

    pub(super) fn free() -> Self {
        Self { used: false, ..Self::new(Fingerprint(0), Joined::default()) }
    }

    pub(super) fn labels(&self) -> &[u8] {
        self.texts.parts().0
    }

    /// Generator URL and annotations.
    pub(super) fn rest(&self) -> &[u8] {
        self.texts.parts().1
    }

    /// Whether there is a record.
    pub(super) fn is_live(&self) -> bool {
        self.flags & LIVE != 0
    }

    pub(super) fn times(&self) -> Times {
        Times {
            starts_at: self.starts_at.get(),
            ends_at: self.ends_at.get(),
            updated_at: self.updated_at.get(),
            received_at: self.received_at.get(),
            continuity: self.continuity.as_deref().copied().unwrap_or_default(),
            end_kind: self.end_kind,
            settled: self.flags & SETTLED != 0,
            offsets: self.offsets,
        }
    }

    pub(super) fn missed_outage(&self) -> Option<MissedOutage> {
        self.continuity.as_ref()?.missed_outage
    }

    pub(super) fn limit_received_at(&mut self, latest: Timestamp) {
        self.received_at = self.received_at.get().min(latest).into();
    }

    /// Takes times and flags. The texts are packed by the table.
    pub(super) fn set(&mut self, alert: &Times) {
        self.starts_at = alert.starts_at.into();
        self.ends_at = alert.ends_at.into();
        self.end_kind = alert.end_kind;
        self.updated_at = alert.updated_at.into();
        self.received_at = alert.received_at.into();
        self.continuity =
            (alert.continuity != Continuity::default()).then(|| Box::new(alert.continuity));
        self.offsets = alert.offsets;
        self.flags = self.flags & (CHANGED | GROUPED) | LIVE;
        if alert.settled {
            self.flags |= SETTLED;
        }
    }

    /// Whether a record with the same texts only renews the stored one, or settles its end.
    pub(super) fn is_same_post(&self, alert: &Times) -> bool {
        self.is_live()
            && self.updated_at == alert.updated_at.into()
            && self.ends_at == alert.ends_at.into()
    }

    /// Whether a post with the same texts only prolongs the alert, and no group has to take it in.
    pub(super) fn is_prolonged_by(&self, alert: &Times) -> bool {
        self.is_live()
            && self.flags & GROUPED != 0
            && !alert.is_resolved()
            && !matches!(self.end_kind, EndKind::Resolved { .. })
            && self.starts_at == alert.starts_at.into()
            && self.ends_at.get() <= alert.ends_at
            // Past its end, it would be a new firing period.
            && alert.updated_at <= self.ends_at.get()
    }
}

/// There is a record.
pub(super) const LIVE: u8 = 1;
/// The alert is on the list of changed ones.
pub(super) const CHANGED: u8 = 2;
/// Every group that the alert belongs to holds it.
pub(super) const GROUPED: u8 = 4;
/// See [`Times::settled`].
pub(super) const SETTLED: u8 = 8;

/// An alert of the table, for as long as the table is locked.
#[derive(Clone, Copy)]
pub struct AlertRef<'a> {
    pub(super) slot: &'a Slot,
    pub(super) table: &'a AlertSlots,
}

impl<'a> AlertRef<'a> {
    /// The fingerprint of its labels.
    #[must_use]
    pub fn fingerprint(&self) -> Fingerprint {
        self.slot.fingerprint
    }

    /// Whether it has ended, and no group holds it any more.
    pub(in crate::engine) fn has_left_its_groups(&self, now: Timestamp) -> bool {
        self.slot.holders == 0 && self.slot.flags & CHANGED == 0 && self.times().is_past_end(now)
    }

    /// Its labels, sorted by name.
    #[must_use]
    pub fn labels(&self) -> pairs::Iter<'a> {
        self.table.pairs.iter(self.slot.labels())
    }

    /// The value of a label; empty without it.
    #[must_use]
    pub fn label(&self, name: &str) -> &'a str {
        self.table.pairs.get(self.slot.labels(), name).unwrap_or_default()
    }

    /// Its annotations, sorted by name.
    #[must_use]
    pub fn annotations(&self) -> pairs::Iter<'a> {
        let mut all = self.table.pairs.iter(self.slot.rest());
        let mut after = all.clone();
        if after.next().is_some_and(|(name, _)| name.is_empty()) {
            all = after;
        }
        all
    }

    /// The alert as notifications show it.
    pub(in crate::engine) fn message(&self, has_ended: bool) -> message::Alert {
        let (times, pairs) = (self.times(), &self.table.pairs);
        let generator_url = self.generator_url().to_owned();
        let annotations = pairs.shared(self.slot.rest());
        message::Alert {
            status: if has_ended { AlertStatus::Resolved } else { AlertStatus::Firing },
            labels: pairs.shared(self.slot.labels()).collect(),
            annotations: annotations.skip(usize::from(!generator_url.is_empty())).collect(),
            starts_at: times.start(),
            ends_at: has_ended.then(|| times.end()),
            generator_url,
            fingerprint: self.fingerprint().to_string(),
        }
    }

    /// Appends the labels as a JSON object.
    pub(crate) fn push_labels(&self, out: &mut Vec<u8>) {
        self.table.pairs.push_json(out, self.slot.labels(), false);
    }

    /// Appends the annotations as a JSON object.
    pub(crate) fn push_annotations(&self, out: &mut Vec<u8>) {
        let has_url = !self.generator_url().is_empty();
        self.table.pairs.push_json(out, self.slot.rest(), has_url);
    }

    /// The link to its source; empty if none was sent.
    #[must_use]
    pub fn generator_url(&self) -> &'a str {
        match self.table.pairs.iter(self.slot.rest()).next() {
            Some(("", url)) => url,
            _ => "",
        }
    }

    /// The sender that has posted it last, together with that sender's replicas.
    pub(in crate::engine) fn origin(&self) -> Origin {
        self.table.replicas.origin(self.generator_url())
    }

    /// When it starts, ends and was posted.
    #[must_use]
    pub fn times(&self) -> Times {
        self.slot.times()
    }

    /// The alert that inhibits it.
    #[must_use]
    pub fn inhibited_by(&self, now: Timestamp, coverage: &IngestCoverage) -> Option<Fingerprint> {
        self.inhibition(now, coverage).map(|(_, source)| source)
    }

    /// The rule that inhibits it, and the alert by which it does.
    pub(in crate::engine) fn inhibition(
        &self,
        now: Timestamp,
        coverage: &IngestCoverage,
    ) -> Option<(&'a Rule, Fingerprint)> {
        // The verdict has found that no source fired at the time. A later source does not count.
        if self.slot.missed_outage().is_some_and(|outage| outage.stage == Stage::Due) {
            return None;
        }

        let inhibitor = &self.table.inhibitor;
        let (rule, source) = inhibitor.rule_and_source(self, now, coverage)?;
        Some((inhibitor.rules().get(rule)?, source))
    }

    /// An alert that fired at that past time and inhibits this alert.
    pub(in crate::engine) fn past_inhibitor(&self, at: Timestamp) -> Option<Fingerprint> {
        self.table.inhibitor.past_source(self, at)
    }

    pub(in crate::engine) fn is_inhibition_target(&self) -> bool {
        self.table.inhibitor.is_target(self)
    }

    pub(in crate::engine) fn size(&self) -> AlertSize {
        AlertSize::new(self.labels(), self.annotations(), self.generator_url())
    }

    /// The stamp of its record.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        self.slot.stamp
    }

    /// The hash by which the notification log knows it.
    #[must_use]
    pub fn hash_xx(&self) -> AlertHash {
        hash_xx(self.labels())
    }

    /// Appends what decides first in the order of notifications.
    pub(super) fn push_rank(&self, key: &mut Vec<u8>) {
        for name in ["job", "instance"] {
            order::push_text(key, self.table.pairs.get(self.slot.labels(), name));
        }
    }

    /// What the body of its record holds.
    pub(super) fn parts(self) -> AlertParts<'a, pairs::Iter<'a>> {
        let (labels, annotations) = (self.labels(), self.annotations());
        let generator_url = self.generator_url();
        AlertParts { labels, annotations, generator_url, times: self.times() }
    }
}

impl Lookup for AlertRef<'_> {
    fn get(&self, name: &str) -> &str {
        self.label(name)
    }

    fn has(&self, name: &str) -> bool {
        self.labels().has(name)
    }

    fn each(&self, visit: &mut dyn FnMut(&str, &str)) {
        self.labels().each(visit);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_small() {
        assert!(size_of::<Slot>() <= 120, "{} bytes", size_of::<Slot>());
    }
}
