//! The timelines of alerts as people see them. Readers add the ends and the acknowledgements that no
//! flush has written yet.

use jiff::Timestamp;
use tocsin_core::alert::Times;
use tocsin_core::resolution;
use tocsin_core::timeline::{EndCause, MutedBy, Observation, Timeline};

use crate::engine::state::Shared;
use crate::engine::tables::timeline::{AlertTimeline, TimelineCandidate, TimelineKey};

impl Shared {
    /// Adds the end of an alert that no flush has found yet.
    pub(super) fn note_end(&self, timeline: &mut Timeline, times: &Times, now: Timestamp) {
        if !timeline.has_ended() && resolution::has_ended(times, &self.coverage(), now) {
            let observation = Observation {
                at: now,
                ended_at: Some(times.ends_at),
                end_cause: EndCause::of(times),
                mute: timeline.muted_by().cloned(),
                ..Observation::default()
            };
            timeline.note(observation, []);
        }
    }

    /// A stored timeline with the end of its alert, and its present owner.
    pub(in crate::engine) fn current_timeline(&self, mut stored: AlertTimeline) -> AlertTimeline {
        let now = self.clock.now();
        let alert = stored.labels.fingerprint();
        let Some(times) = self.tables.alerts.with(alert, |alert| alert.times()) else {
            return stored;
        };

        let silences = self.acknowledgements_of(alert, now).into_iter();
        let Some(silence) = silences.max_by_key(|silence| silence.ends_at) else {
            self.note_end(&mut stored.timeline, &times, now);
            return stored;
        };

        // Only a flush can tell whether another mute has lasted into a new episode.
        let is_new_episode = stored.timeline.has_ended() && !times.is_past_end(now);
        let other_mute =
            stored.timeline.muted_by().filter(|mute| !mute.is_acknowledgement() && !is_new_episode);
        let observation = Observation {
            at: now,
            fired_at: times.starts_at,
            ended_at: resolution::has_ended(&times, &self.coverage(), now).then_some(times.ends_at),
            mute: Some(other_mute.cloned().unwrap_or_else(|| MutedBy::from(&*silence))),
            muted_at: stored.timeline.muted_at(&silence),
            end_cause: EndCause::of(&times),
            ..Observation::default()
        };
        stored.timeline.note(observation, []);
        stored
    }

    /// See [`crate::engine::Handle::find_timelines`].
    pub(in crate::engine) fn find_timelines(
        &self,
        max: usize,
        wanted: impl Fn(&TimelineCandidate<'_>) -> bool,
    ) -> Vec<TimelineKey> {
        let changes = self.acknowledged().into_iter().map(|one| {
            (one.alert, one.silence.updated_at.max(one.resolved_at.unwrap_or_default()))
        });
        self.tables.timelines.find(max, &changes.collect(), wanted)
    }
}
