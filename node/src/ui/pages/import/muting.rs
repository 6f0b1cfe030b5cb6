//! Compares imported silences with the stored ones, so that muting is neither lost nor doubled.

use std::collections::{BTreeSet, HashMap};

use jiff::Timestamp;
use tocsin_core::matcher::Matchers;
use tocsin_core::silence::{SilenceInput, State};

use crate::app::App;

/// What equal silences share whatever their times: the comment, and the matchers in any order.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Subject {
    sets: BTreeSet<BTreeSet<String>>,
    comment: Box<str>,
}

impl Subject {
    pub(super) fn new(sets: &[Matchers], comment: &str) -> Self {
        let texts = |set: &Matchers| set.iter().map(ToString::to_string).collect();
        Self { sets: sets.iter().map(texts).collect(), comment: comment.into() }
    }
}

/// A stored or planned silence, and the time from now on in which it mutes.
struct Span {
    from: Timestamp,
    to: Timestamp,
    input: SilenceInput,
    /// The number of the last entry that has added or widened the silence.
    changed_by: Option<usize>,
}

/// The unexpired silences, as they will be after the entries so far.
pub(super) struct Muting {
    now: Timestamp,
    spans: HashMap<Subject, Vec<Span>>,
}

impl Muting {
    pub(super) fn of(app: &App, now: Timestamp) -> Self {
        let mut spans = HashMap::<_, Vec<_>>::new();

        for one in app.engine.find_silences(|one| one.state(now) != State::Expired) {
            let input = SilenceInput { read_at: Some(one.updated_at), ..SilenceInput::from(&*one) };
            let span =
                Span { from: one.starts_at.max(now), to: one.ends_at, input, changed_by: None };
            spans.entry(Subject::new(&one.matcher_sets, &one.comment)).or_default().push(span);
        }
        Self { now, spans }
    }

    /// Whether equal silences mute for the whole time of the entry.
    pub(super) fn covers(&self, subject: &Subject, entry: &SilenceInput) -> bool {
        let times = self.times_of(entry);

        times.0 < times.1 && self.spans.get(subject).is_some_and(|all| gaps(all, times).is_empty())
    }

    /// Widens the equal silences that the entry overlaps over its gaps, or else adds the entry.
    pub(super) fn add(&mut self, number: usize, subject: Subject, entry: SilenceInput) {
        let (from, to) = self.times_of(&entry);
        let spans = self.spans.entry(subject).or_default();
        let overlaps = |span: &Span| span.from < to && from < span.to;

        if !spans.iter().any(overlaps) {
            spans.push(Span { from, to, input: entry, changed_by: Some(number) });
            return;
        }

        for (start, end) in gaps(spans, (from, to)) {
            let borders =
                |span: &&mut Span| overlaps(span) && (span.to == start || span.from == end);
            let Some(span) = spans.iter_mut().find(borders) else { continue };

            if span.to == start {
                (span.to, span.input.ends_at) = (end, Some(end));
            } else {
                (span.from, span.input.starts_at) = (start, Some(start));
            }
            span.changed_by = Some(number);
        }
    }

    /// What to store, each with the number of an entry.
    pub(super) fn into_edits(self) -> Vec<(usize, SilenceInput)> {
        let spans = self.spans.into_values().flatten();
        let mut edits = Vec::from_iter(spans.filter_map(|one| Some((one.changed_by?, one.input))));

        edits.sort_by_key(|(number, _)| *number);
        edits
    }

    fn times_of(&self, entry: &SilenceInput) -> (Timestamp, Timestamp) {
        let from = entry.starts_at.unwrap_or(self.now).max(self.now);
        (from, entry.ends_at.unwrap_or(from))
    }
}

/// The parts of a time that no span covers.
fn gaps(spans: &[Span], (from, to): (Timestamp, Timestamp)) -> Vec<(Timestamp, Timestamp)> {
    let mut covered = Vec::from_iter(spans.iter().map(|span| (span.from, span.to)));
    covered.push((to, to));
    covered.sort_unstable();

    let mut gaps = Vec::new();
    let mut reached = from;
    for (start, end) in covered {
        if reached < start.min(to) {
            gaps.push((reached, start.min(to)));
        }
        reached = reached.max(end);
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_mute_each_of_their_hours_once() {
        let at = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        let subject = || Subject::new(&[], "move");

        for (entries, expected) in [
            (&[(0, 2), (0, 5)][..], &[(0, 5)][..]),
            (&[(0, 1), (3, 5), (0, 6)], &[(0, 3), (3, 6)]),
            (&[(0, 2), (2, 4), (0, 4)], &[(0, 2), (2, 4)]),
            (&[(2, 4), (0, 3), (3, 6)], &[(0, 6)]),
        ] {
            let mut muting = Muting { now: at(0), spans: HashMap::new() };
            for (number, (from, to)) in entries.iter().enumerate() {
                let times = (Some(at(*from)), Some(at(*to)));
                let entry =
                    SilenceInput { starts_at: times.0, ends_at: times.1, ..Default::default() };
                muting.add(number, subject(), entry.clone());
                assert!(muting.covers(&subject(), &entry));
            }

            let hour = |time: Option<Timestamp>| time.unwrap().as_second() / 3600;
            let edits = muting.into_edits().into_iter();
            let mut hours =
                Vec::from_iter(edits.map(|(_, one)| (hour(one.starts_at), hour(one.ends_at))));
            hours.sort_unstable();
            assert_eq!(hours, expected);
        }
    }
}
