//! The lives of alerts as people see them. Only flushes write lives, so readers add what has
//! happened to an acknowledged alert since the last flush.

use tocsin_core::ends;
use tocsin_core::label::Labels;
use tocsin_core::life::{Look, MutedBy};
use tocsin_core::report::{GroupLife, Report};

use crate::engine::state::Shared;
use crate::engine::tables::life::{AlertLife, LifeKey};

impl Shared {
    /// A stored life with the present owner and state of its alert, if that is acknowledged.
    pub(in crate::engine) fn current_life(&self, mut stored: AlertLife) -> AlertLife {
        let now = self.clock.now();
        let found = self.tables.alerts.with(stored.labels.fingerprint(), |alert| {
            let silences = self.acknowledgements_of(alert.fingerprint(), now).into_iter();
            Some((alert.times(), silences.max_by_key(|silence| silence.ends_at)?))
        });
        let Some((times, silence)) = found.flatten() else { return stored };

        let other_mute = stored.life.muted_by().filter(|mute| !mute.is_acknowledgement());
        let look = Look {
            at: now,
            fired_at: times.starts_at,
            ended_at: ends::has_ended(&times, &self.evidence(), now).then_some(times.ends_at),
            mute: Some(other_mute.cloned().unwrap_or_else(|| MutedBy::from(&*silence))),
            muted_at: stored.life.muted_at(&silence),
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
