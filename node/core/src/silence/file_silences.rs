//! Silences that files list: which ordinary silences they become, and when these end early.
//!
//! The identity of such a silence is a UUID of version 8 made of its entry, a generation and its start. So all nodes make the same one,
//! and a copy, which gets a random identity, belongs to no file. An ended identity is never used again: an entry that comes back to the
//! files takes the next generation.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use super::Silence;
use super::schedule::{Occurrence, Schedule};
use crate::label::Labels;
use crate::matcher::Matchers;
use crate::time;

/// The annotation of a silence that ended because no file lists it, and not by hand.
const UNLISTED: &str = "tocsin_removed_from_files";
/// How long silences outlast the last node that lists them, which may be restarting.
pub const UNLISTED_GRACE: Duration = Duration::from_mins(5);
/// As many as three hexadecimal digits count.
const GENERATIONS: u16 = 0x1000;

/// Identifies an entry of a file: 60 bits of a hash of all that it says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId(pub u64);

impl EntryId {
    /// That of an entry with this hash.
    #[must_use]
    pub fn of_hash(hash: u64) -> Self {
        Self(hash >> 4)
    }

    /// The entry that a silence is made from, if any.
    #[must_use]
    pub fn of_silence(id: &str) -> Option<Self> {
        let low = id.get(13..18)?.strip_prefix("-8")?;
        u64::from_str_radix(&[id.get(..8)?, id.get(9..13)?, low].concat(), 16).ok().map(Self)
    }

    fn silence_id(self, generation: u16, start: Timestamp) -> String {
        let (high, middle, low) = (self.0 >> 28, (self.0 >> 12) & 0xffff, self.0 & 0xfff);
        format!(
            "{high:08x}-{middle:04x}-8{low:03x}-8{generation:03x}-{:012x}",
            start.as_second().max(0)
        )
    }
}

/// An entry of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileSilence {
    /// Its identity.
    pub id: EntryId,
    /// Which alerts.
    pub matchers: Matchers,
    /// Who answers for it.
    pub created_by: Box<str>,
    /// Why.
    pub comment: Box<str>,
    /// When.
    pub schedule: Schedule,
}

impl FileSilence {
    /// The silence to make for an occurrence; `None` if it is `stored`, whatever people have done to it.
    pub fn missing(
        &self,
        occurrence: &Occurrence,
        now: Timestamp,
        stored: impl Fn(&str) -> Option<Arc<Silence>>,
    ) -> Option<Silence> {
        let is_used_up = |silence: Arc<Silence>| silence.annotations.has(UNLISTED);
        let mut ids =
            (0..GENERATIONS).map(|generation| self.id.silence_id(generation, occurrence.start));
        let id = ids.find(|id| !stored(id).is_some_and(is_used_up))?;
        stored(&id).is_none().then(|| Silence {
            id: id.into(),
            matcher_sets: vec![self.matchers.clone()],
            receiver_matcher_sets: Vec::new(),
            logins: Default::default(),
            starts_at: occurrence.start.max(now),
            ends_at: occurrence.end,
            updated_at: now,
            created_by: self.created_by.clone(),
            comment: self.comment.clone(),
            annotations: Labels::default(),
        })
    }
}

/// The silence, ended because no file lists it; `None` when it has expired already.
#[must_use]
pub fn unlisted(silence: &Silence, now: Timestamp) -> Option<Silence> {
    let annotations = silence.annotations.iter().chain([(UNLISTED, "true")]).collect();
    Some(Silence { annotations, ..silence.expired(now)? })
}

/// Decides when the silences of an entry end that no live node lists: at once if it was removed from this node's files, else after
/// [`UNLISTED_GRACE`].
#[derive(Debug, Default)]
pub struct Removals {
    removed_here: BTreeSet<EntryId>,
    unlisted_since: BTreeMap<EntryId, Timestamp>,
}

impl Removals {
    /// Notes entries that this node no longer lists.
    pub fn remove(&mut self, entries: impl Iterator<Item = EntryId>) {
        self.removed_here.extend(entries);
    }

    /// Of the entries with `running` silences, those whose silences end now. `listed` is what all live nodes list.
    pub fn take_due(
        &mut self,
        running: &BTreeSet<EntryId>,
        listed: &BTreeSet<EntryId>,
        now: Timestamp,
    ) -> BTreeSet<EntryId> {
        let before = std::mem::take(&mut self.unlisted_since);
        self.removed_here.retain(|entry| running.contains(entry));
        let mut due = BTreeSet::new();
        for entry in running.difference(listed) {
            let since = before.get(entry).map_or(now, |since| now.min(*since));
            if self.removed_here.remove(entry) || UNLISTED_GRACE <= time::since(now, since) {
                due.insert(*entry);
            } else {
                self.unlisted_since.insert(*entry, since);
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_identities_of_files_name_an_entry() {
        let entry = EntryId::of_hash(0x0123_4567_89ab_cdef);
        let id = entry.silence_id(2, Timestamp::from_second(255).unwrap());
        assert_eq!(id, "01234567-89ab-8cde-8002-0000000000ff");
        assert_eq!(EntryId::of_silence(&id), Some(entry));
        for other in ["01234567-89ab-4cde-8002-0000000000ff", "", "éééééééééé"] {
            assert_eq!(EntryId::of_silence(other), None);
        }
    }

    #[test]
    fn an_entry_ends_at_once_where_it_was_removed_and_later_elsewhere() {
        let (one, none) = (BTreeSet::from([EntryId(1)]), BTreeSet::new());
        let at = |graces| time::add(Timestamp::UNIX_EPOCH, UNLISTED_GRACE * graces);
        let mut removals = Removals::default();
        removals.remove(one.iter().copied());
        assert_eq!(removals.take_due(&one, &one, at(0)), none, "a peer lists it");
        assert_eq!(removals.take_due(&one, &none, at(0)), one);
        assert_eq!(removals.take_due(&one, &none, at(0)), none, "a peer made it again and is gone");
        assert_eq!(removals.take_due(&one, &one, at(1)), none, "it is back");
        assert_eq!(removals.take_due(&one, &none, at(2)), none);
        assert_eq!(removals.take_due(&one, &none, at(3)), one);
    }
}
