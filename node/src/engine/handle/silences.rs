//! Silences and acknowledgements.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tocsin_core::label::Fingerprint;
use tocsin_core::ownership::AckRequest;
use tocsin_core::silence::{Silence, SilenceInput};

use super::Handle;
use crate::access::Actor;
use crate::engine::read::acknowledged::AcknowledgedAlert;
use crate::engine::state::owner_actions::OwnerChange;
use crate::engine::write::ownership::AckResults;
use crate::engine::write::silence_edits::{self, SilenceError, SilenceSet, SilenceWritten};

impl Handle {
    /// All silences that `wanted` accepts, in no order.
    #[must_use]
    pub fn find_silences(&self, mut wanted: impl FnMut(&Silence) -> bool) -> Vec<Arc<Silence>> {
        let shared = &self.shared;
        let since = shared.silences_since();
        let all = || shared.tables.silences.all(since);
        shared.metrics.silence_query(all, |silence| wanted(silence))
    }

    /// The silence with that identity.
    #[must_use]
    pub fn silence(&self, id: &str) -> Option<Arc<Silence>> {
        let since = self.shared.silences_since();
        let find = || self.shared.tables.silences.get(id, since).into_iter().collect();
        self.shared.metrics.silence_query(find, |_| true).pop()
    }

    /// As [`Handle::silence`], including a silence that no list shows any more.
    pub(crate) fn any_silence(&self, id: &str) -> Option<Arc<Silence>> {
        self.shared.tables.silences.stored(id)
    }

    /// Creates a silence or edits one, within the actor's scope.
    /// # Errors
    /// [`SilenceError`].
    pub async fn set_silence_as(
        &self,
        actor: &Actor,
        input: SilenceInput,
    ) -> Result<SilenceSet, SilenceError> {
        let former = self.stored_silence(&input.id).filter(|one| self.is_active(one));
        let set = silence_edits::set(&self.shared, actor, input).await?;

        if let Some(silence) = self.stored_silence(&set.id).filter(|one| self.is_active(one)) {
            let change = match former {
                None => Some(OwnerChange::Acknowledged),
                Some(one) if one.created_by != silence.created_by => Some(OwnerChange::TakenOver),
                Some(_) => None,
            };
            self.report_owners(actor, change.map(|change| (change, silence))).await;
        }
        Ok(set)
    }

    /// Stores all `inputs` or none, and in the same write expires the `old` silences that no input
    /// edits. An input that edits an expired silence is left out. Returns the first stored silence.
    pub(crate) async fn replace_silences_as(
        &self,
        actor: &Actor,
        old: &[&str],
        inputs: Vec<SilenceInput>,
    ) -> Result<SilenceSet, SilenceError> {
        silence_edits::replace(&self.shared, actor, old, inputs).await
    }

    /// Extends all of the silences that have not expired, or none. `None` if all have expired.
    pub(crate) async fn extend_silences_as(
        &self,
        actor: &Actor,
        silences: &[Arc<Silence>],
        by: Duration,
    ) -> Result<Option<SilenceWritten>, SilenceError> {
        silence_edits::extend(&self.shared, actor, silences, by).await
    }

    /// The rule of the flags `--silences.*` that would refuse a new silence. Nothing is stored.
    pub(crate) fn broken_silence_rule(&self, input: SilenceInput) -> Option<SilenceError> {
        let (now, names) = (self.now(), self.matcher_mode().names());
        let mut edit = tocsin_core::silence::edit(input, None, now, names, Box::default).ok()?;

        silence_edits::apply_rules(&self.shared, &mut edit, None, now).err().map(Into::into)
    }

    fn stored_silence(&self, id: &str) -> Option<Arc<Silence>> {
        self.shared.tables.silences.get(id, self.shared.silences_since())
    }

    fn is_active(&self, silence: &Silence) -> bool {
        silence.state(self.now()) == tocsin_core::silence::State::Active
    }

    /// Ends silences, and announces the acknowledgements among them.
    pub(crate) async fn expire_silences_as(
        &self,
        actor: &Actor,
        ids: &[&str],
    ) -> Result<SilenceWritten, SilenceError> {
        let stored = ids.iter().filter_map(|id| self.stored_silence(id));
        let mut ended = Vec::from_iter(stored.filter(|one| self.is_active(one)));
        ended.retain(|silence| actor.rights.covers_silence(silence));

        let result = silence_edits::expire(&self.shared, actor, ids).await;
        self.report_owners(actor, ended.into_iter().map(|one| (OwnerChange::Withdrawn, one))).await;
        result
    }

    /// Tells the history and the chats of those changes that are about acknowledgements.
    async fn report_owners(
        &self,
        actor: &Actor,
        changes: impl IntoIterator<Item = (OwnerChange, Arc<Silence>)>,
    ) {
        let changes =
            Vec::from_iter(changes.into_iter().filter(|(_, one)| one.is_acknowledgement()));
        let author = actor.shown_name();

        self.shared.announce(changes.iter().map(|(change, silence)| (*change, &**silence)));
        self.shared.note_owners(&changes, author).await;
    }

    /// The silences that are acknowledgements, by their identities; ended ones too.
    #[must_use]
    pub fn acknowledgements(&self) -> HashMap<Box<str>, Arc<Silence>> {
        let found = self.find_silences(Silence::is_acknowledgement).into_iter();
        found.map(|silence| (silence.id.clone(), silence)).collect()
    }

    /// The acknowledgements of one alert; ended ones too.
    pub(crate) fn acknowledgements_of(&self, alert: Fingerprint) -> Vec<Arc<Silence>> {
        self.shared.tables.silences.acknowledgements(alert)
    }

    /// The alerts with an active acknowledgement, resolved ones included, by fingerprint.
    #[must_use]
    pub fn acknowledged(&self) -> Vec<AcknowledgedAlert> {
        self.shared.acknowledged()
    }

    /// Acknowledges or takes over alerts. A resolved alert without an owner is skipped.
    pub async fn acknowledge(
        &self,
        actor: &Actor,
        mut alerts: Vec<Fingerprint>,
        request: &AckRequest,
    ) -> AckResults {
        alerts.sort_unstable();
        alerts.dedup();
        let results = self.shared.acknowledge(actor, &alerts, request).await;

        let changes = results.accepted.iter();
        let changes =
            changes.filter_map(|(effect, one)| Some((OwnerChange::of(*effect)?, one.clone())));
        self.report_owners(actor, Vec::from_iter(changes)).await;
        results
    }

    /// Ends acknowledgements; those that have ended meanwhile are no error.
    /// # Errors
    /// Some are outside the actor's scope.
    pub async fn withdraw(
        &self,
        actor: &Actor,
        alerts: &[AcknowledgedAlert],
    ) -> Result<SilenceWritten, SilenceError> {
        let ids = Vec::from_iter(alerts.iter().map(|one| &*one.silence.id));
        match self.expire_silences_as(actor, &ids).await {
            Err(SilenceError::NotFound) => Ok(SilenceWritten { degraded: false }),
            result => result,
        }
    }

    /// Ends a silence; one that has ended stays as it is.
    /// # Errors
    /// [`SilenceError`].
    pub async fn expire_silence_as(
        &self,
        actor: &Actor,
        id: &str,
    ) -> Result<SilenceWritten, SilenceError> {
        self.expire_silences_as(actor, &[id]).await
    }
}

#[cfg(test)]
impl Handle {
    pub(crate) async fn set_silence(
        &self,
        input: SilenceInput,
    ) -> Result<SilenceSet, SilenceError> {
        self.set_silence_as(&Actor::node(), input).await
    }

    pub(crate) async fn expire_silence(&self, id: &str) -> Result<SilenceWritten, SilenceError> {
        self.expire_silence_as(&Actor::node(), id).await
    }
}
