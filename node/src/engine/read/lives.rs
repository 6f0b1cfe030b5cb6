//! The lives of alerts as people see them. Readers add the ends and the acknowledgements that no
//! flush has written yet.

use jiff::Timestamp;
use tocsin_core::alert::Times;
use tocsin_core::label::Labels;
use tocsin_core::life::{EndCause, Life, Look, MutedBy};
use tocsin_core::report::{GroupLife, Report};
use tocsin_core::resolution;

use crate::engine::state::Shared;
use crate::engine::tables::life::{AlertLife, LifeKey};

impl Shared {
    /// Adds the end of an alert that no flush has found yet.
    pub(super) fn note_end(&self, life: &mut Life, times: &Times, now: Timestamp) {
        if !life.has_ended() && resolution::has_ended(times, &self.coverage(), now) {
            let look = Look {
                at: now,
                ended_at: Some(times.ends_at),
                end_cause: EndCause::of(times),
                mute: life.muted_by().cloned(),
                ..Look::default()
            };
            life.note(look, []);
        }
    }

    /// A stored life with the end of its alert, and its present owner.
    pub(in crate::engine) fn current_life(&self, mut stored: AlertLife) -> AlertLife {
        let now = self.clock.now();
        let alert = stored.labels.fingerprint();
        let Some(times) = self.tables.alerts.with(alert, |alert| alert.times()) else {
            return stored;
        };

        let silences = self.acknowledgements_of(alert, now).into_iter();
        let Some(silence) = silences.max_by_key(|silence| silence.ends_at) else {
            self.note_end(&mut stored.life, &times, now);
            return stored;
        };

        let other_mute = stored.life.muted_by().filter(|mute| !mute.is_acknowledgement());
        let look = Look {
            at: now,
            fired_at: times.starts_at,
            ended_at: resolution::has_ended(&times, &self.coverage(), now).then_some(times.ends_at),
            mute: Some(other_mute.cloned().unwrap_or_else(|| MutedBy::from(&*silence))),
            muted_at: stored.life.muted_at(&silence),
            end_cause: EndCause::of(&times),
            ..Look::default()
        };
        stored.life.note(look, []);
        stored
    }

    /// See [`crate::engine::Handle::find_lives`].
    pub(in crate::engine) fn find_lives(
        &self,
        max: usize,
        wanted: impl Fn(&Labels, &str) -> bool,
    ) -> Vec<LifeKey> {
        let changes = self.acknowledged().into_iter().map(|one| {
            (one.alert, one.silence.updated_at.max(one.resolved_at.unwrap_or_default()))
        });
        self.tables.lives.find(max, &changes.collect(), wanted)
    }

    /// See [`crate::engine::Handle::report`].
    pub(in crate::engine) fn report(&self, by: &str, wanted: impl Fn(&Labels) -> bool) -> Report {
        let now = self.clock.now();
        let mut report = Report::new(by, now);

        self.tables.lives.each_alert(|lives| {
            let lives = lives.into_iter().filter(|one| wanted(&one.labels));
            let lives = Vec::from_iter(lives.map(|one| self.current_life(one)));
            let Some(AlertLife { labels, .. }) = lives.first() else { return };

            // The end of an alert is not noted in a group that a reload has removed.
            let times = self.tables.alerts.with(labels.fingerprint(), |alert| alert.times());
            let fires = times.is_some_and(|times| !times.is_past_end(now));
            let groups = lives.iter().map(|one| GroupLife {
                receiver: &one.receiver,
                group_key: &one.group_key,
                life: &one.life,
            });
            report.add(labels, fires, groups);
        });
        report
    }
}
