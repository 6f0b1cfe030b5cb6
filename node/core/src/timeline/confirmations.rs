//! The confirmations of receivers in a timeline, which answer for the ledger once it has forgotten.

use jiff::Timestamp;

use super::{EPISODES_KEPT, Event, EventKind, Notification, Timeline};

impl Timeline {
    /// The last firing message of each integration, with its time.
    ///
    /// `since` is when the alert last began to fire. As in the ledger, an earlier confirmation
    /// counts only if the receiver had not been given the alert's end by then.
    #[must_use]
    pub fn confirmations(&self, since: Timestamp) -> Vec<(&Notification, Timestamp)> {
        let since_ms = since.as_millisecond();
        let mut seen = Vec::new();
        let mut found = Vec::new();

        for (place, event) in self.events.iter().enumerate().rev() {
            let is_new = |one: &&Notification| !one.resolved && !seen.contains(&one.channel());
            let Some(message) = event.notification().filter(is_new) else { continue };
            seen.push(message.channel());

            let cleared_ms = self.cleared_at(place, message).map(Timestamp::as_millisecond);
            if event.at.as_millisecond() >= since_ms || cleared_ms > Some(since_ms) {
                found.push((message, event.at));
            }
        }
        found
    }

    /// When the integration was given the end that follows its confirmation at `place`. Without a
    /// resolved message, that is when the group found the end. A catch-up follows its own end.
    fn cleared_at(&self, place: usize, message: &Notification) -> Option<Timestamp> {
        let later = || self.events[place..].iter();
        let resolution = later().find(|event| event.follows(message, true));

        let end = later().find(|event| matches!(event.kind, EventKind::Ended(_)));
        let end = end.filter(|_| self.fired_at(place).is_some());
        resolution.or(end).map(|event| event.at)
    }

    /// Adds a confirmation that the ledger knows, unless its episode has one of that integration.
    pub(super) fn note_confirmation(&mut self, message: &Notification, at: Timestamp) {
        let Some(first) = self.events.first() else { return };

        // An imported confirmation can be older than the alert's first post.
        let at = at.max(first.at);
        let place = self.events.partition_point(|event| event.at <= at);
        let is_start = |event: &Event| event.kind == EventKind::Fired;
        let start = self.events[..place].iter().rposition(is_start).unwrap_or_default();

        let later = || self.events[start..].iter();
        let is_dropped = later().filter(|event| is_start(event)).count() > EPISODES_KEPT;
        if is_dropped || later().any(|event| event.follows(message, false)) {
            return;
        }

        self.insert(place, Event { at, kind: EventKind::Notified(message.clone()) });
    }

    /// Whether the integration has confirmed a firing message at that time or later. Stored events
    /// have whole milliseconds.
    pub(super) fn has_confirmation(&self, message: &Notification, at: Timestamp) -> bool {
        let events = self.events.iter().rev();
        let mut later = events.take_while(|event| event.at.as_millisecond() >= at.as_millisecond());

        later.any(|event| event.follows(message, false))
    }
}

impl Event {
    /// Whether the event is a resolved or firing message on the channel of `message`.
    fn follows(&self, message: &Notification, resolved: bool) -> bool {
        self.notification()
            .is_some_and(|one| one.resolved == resolved && one.channel() == message.channel())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timeline::{EndCause, Observation};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// One event a second, from second 1: fired, ended, notified, or resolved message.
    fn timeline(letters: &str) -> Timeline {
        let event = |(second, letter)| {
            let kind = match letter {
                'f' => EventKind::Fired,
                'e' => EventKind::Ended(EndCause::Resolved),
                _ => EventKind::Notified(Notification {
                    resolved: letter == 'r',
                    ..Notification::delivered("webhook")
                }),
            };
            Event { at: at(second), kind }
        };

        Timeline::new((1..).zip(letters.chars()).map(event).collect(), 0, Default::default())
    }

    #[test]
    fn a_confirmation_counts_unless_its_end_was_given_before_the_last_start() {
        for (letters, since, counts) in [
            ("fner", 1, true),
            // Only another group has seen the flap.
            ("fn", 2, true),
            ("fnner", 3, true),
            ("fnerfe", 5, false),
            ("fnefe", 4, false),
            // The receiver got no resolution between the episodes.
            ("fnefer", 4, true),
            ("fenr", 1, true),
            ("fenfe", 4, false),
            // A reload has ended this timeline.
            ("fn", 9, false),
        ] {
            let found = timeline(letters).confirmations(at(since)).len();
            assert_eq!(found, usize::from(counts), "{letters} since {since}");
        }
    }

    #[test]
    fn a_confirmation_of_the_ledger_is_added_once_and_at_its_time() {
        for (letters, confirmed_at, expected) in
            [("fe", 1, "fne"), ("fe", 0, "fne"), ("fe", 3, "fen"), ("fne", 3, "fne")]
        {
            let mut found = timeline(letters);
            let observation =
                Observation { at: at(9), ended_at: Some(at(2)), ..Observation::default() };
            let note = |found: &mut Timeline| {
                let message = Notification::delivered("webhook");
                found.note_with(observation.clone(), [(&message, at(confirmed_at))], [])
            };

            assert_eq!(note(&mut found), letters != expected);
            assert!(!note(&mut found));

            let kinds = |one: &Timeline| Vec::from_iter(one.events.iter().map(|e| e.kind.clone()));
            assert_eq!(kinds(&found), kinds(&timeline(expected)), "{letters} at {confirmed_at}");
        }
    }
}
