//! Changes of silences: decided by the rules of the core under the lock of the state, answered once every live node has
//! them.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_cluster::{Durability, Writer};
use tocsin_core::label::Fingerprint;
use tocsin_core::silence::rules::original;
use tocsin_core::silence::{self, Edit, InvalidSilence, Limits, Silence, SilenceInput, State};
use tocsin_core::time;
use tocsin_service::host;
use tracing::info;
use xxhash_rust::xxh3::xxh3_128;

use super::ingest::RECORD_MAX_BYTES;
use crate::access::{Actor, SilenceAudit};
use crate::engine::state::Shared;
use crate::engine::tables::silences;
use crate::events::EventData;

/// How long a change waits for a node that has just started and may not know all silences.
const READY_WAIT: Duration = Duration::from_secs(5);
/// Silences that end in one write. Posts wait for each write, and quiet groups are read again after it.
const ENDED_TOGETHER: usize = 1024;

/// An extension or a takeover may add this much to a silence, even if the share is full.
const UPDATE_GROWTH_MAX_BYTES: usize = 1024;

/// What the edits of one write have in common.
#[derive(Default)]
pub(super) struct EditBatch {
    /// The request is for many alerts, and is refused before any other.
    pub(super) is_bulk: bool,
    /// The number of silences, once it is known.
    pub(super) count: Option<usize>,
}

/// A silence that is in effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SilenceSet {
    /// Its identity: a new one unless the edit could keep it.
    pub id: Box<str>,
    /// See [`SilenceWritten::degraded`].
    pub degraded: bool,
}

/// A change of silences that is in effect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SilenceWritten {
    /// The disk or a live peer has not confirmed the change, so a restart may lose it. This is no
    /// error: the change applies from the moment of its write, and its author must know that.
    pub degraded: bool,
}

/// Why a silence was not changed.
#[derive(Debug, thiserror::Error)]
pub enum SilenceError {
    /// The input is refused.
    #[error(transparent)]
    Invalid(#[from] InvalidSilence),
    /// There is none with that identity.
    #[error("silence not found")]
    NotFound,
}

impl SilenceError {
    /// Whether the actor lacks the rights for the change.
    #[must_use]
    pub fn is_forbidden(&self) -> bool {
        matches!(self, Self::Invalid(InvalidSilence::Forbidden(_)))
    }
}

/// The ID of the silence that a form with this token creates for this content. Empty without a
/// token. See [`SilenceInput::new_id`].
pub(crate) fn derived_id(token: &str, content: &str) -> Box<str> {
    if token.is_empty() {
        return Box::default();
    }

    let hash = xxh3_128(format!("{token}\n{content}").as_bytes());
    uuid::Builder::from_random_bytes(hash.to_be_bytes()).into_uuid().to_string().into()
}

/// Whether an earlier request has created the silence with this derived ID.
pub(super) fn is_repeated(shared: &Shared, new_id: &str) -> bool {
    shared.tables.silences.stored(new_id).is_some()
}

/// See [`crate::engine::Handle::set_silence_as`].
pub(in crate::engine) async fn set(
    shared: &Shared,
    actor: &Actor,
    input: SilenceInput,
) -> Result<SilenceSet, SilenceError> {
    if !input.id.is_empty() {
        wait_ready(shared).await;
    }
    shared.make_room_for_silences();

    let now = shared.clock.now();
    let mut audit = SilenceAudit::new(actor);
    let new_id = input.new_id.clone();
    let write = |writer: &mut Writer<'_>| {
        (!is_repeated(shared, &new_id))
            .then(|| store(shared, writer, &mut audit, input, now, &mut EditBatch::default()))
    };
    let (Some(edit), outcome) = shared.cluster.write(Durability::Silences, write).await else {
        return Ok(SilenceSet { id: new_id, degraded: false });
    };

    let edit = edit.map_err(|error| match error {
        InvalidSilence::NotFound => SilenceError::NotFound,
        other => SilenceError::Invalid(other),
    })?;
    report_edit(shared, &edit);
    Ok(SilenceSet { id: edit.silence().id.clone(), degraded: outcome.degraded.is_some() })
}

/// See [`crate::engine::Handle::replace_silences_as`].
pub(in crate::engine) async fn replace(
    shared: &Shared,
    actor: &Actor,
    old: &[&str],
    inputs: Vec<SilenceInput>,
) -> Result<SilenceSet, SilenceError> {
    if !old.is_empty() {
        wait_ready(shared).await;
    }
    shared.make_room_for_silences();
    let mut audit = SilenceAudit::new(actor);

    let write = |writer: &mut Writer<'_>| {
        if let Some(input) = inputs.iter().find(|input| is_repeated(shared, &input.new_id)) {
            return Ok((input.new_id.clone(), Vec::new(), Vec::new()));
        }

        let now = shared.clock.now();
        let stored = |id: &str| shared.tables.silences.get(id, shared.silences_since());
        let is_expired = |id: &str| stored(id).is_some_and(|one| one.state(now) == State::Expired);

        let dropped = old.iter().filter(|id| inputs.iter().all(|input| *input.id != ***id));
        let dropped = Vec::from_iter(dropped.filter_map(|id| stored(id)));
        dropped.iter().try_for_each(|silence| actor.check(silence))?;

        let mut batch = EditBatch::default();
        let mut edits = Vec::new();
        for input in inputs.into_iter().filter(|input| !is_expired(&input.id)) {
            edits.push(check(shared, actor, input, now, &mut batch)?);
        }
        let id = edits.first().ok_or(InvalidSilence::NotFound)?.silence().id.clone();

        for edit in &edits {
            put(shared, writer, &mut audit, edit);
        }
        let ended = dropped.iter().filter_map(|one| end(shared, writer, &mut audit, one, now));
        Ok((id, edits, Vec::from_iter(ended)))
    };
    let (result, outcome): (Result<_, InvalidSilence>, _) =
        shared.cluster.write(Durability::Silences, write).await;

    let (id, edits, ended) = result?;
    edits.iter().for_each(|edit| report_edit(shared, edit));
    ended.iter().for_each(|ended| report_end(shared, ended));
    Ok(SilenceSet { id, degraded: !edits.is_empty() && outcome.degraded.is_some() })
}

/// See [`crate::engine::Handle::extend_silences_as`].
pub(in crate::engine) async fn extend(
    shared: &Shared,
    actor: &Actor,
    silences: &[Arc<Silence>],
    by: Duration,
) -> Result<Option<SilenceWritten>, SilenceError> {
    wait_ready(shared).await;
    let mut audit = SilenceAudit::new(actor);

    // An edit of an expired silence would create a new one, so the state is read under the lock.
    let write = |writer: &mut Writer<'_>| -> Result<Vec<Edit>, InvalidSilence> {
        let now = shared.clock.now();

        // All edits are checked first, so that a refused request has changed nothing.
        let mut edits = Vec::new();
        for seen in silences {
            let stored = shared.tables.silences.get(&seen.id, shared.silences_since());
            let Some(silence) = stored.filter(|one| one.state(now) != State::Expired) else {
                continue;
            };

            // Two copies of one request have seen the same end, and so add their time only once.
            let ends_at = Some(time::add(seen.ends_at, by).max(silence.ends_at));
            let input = SilenceInput { ends_at, ..SilenceInput::from(&*silence) };
            edits.push(check(shared, actor, input, now, &mut EditBatch::default())?);
        }

        edits.iter().for_each(|edit| put(shared, writer, &mut audit, edit));
        Ok(edits)
    };
    let (edits, outcome) = shared.cluster.write(Durability::Silences, write).await;

    let edits = edits?;
    edits.iter().for_each(|edit| report_edit(shared, edit));
    Ok((!edits.is_empty()).then_some(SilenceWritten { degraded: outcome.degraded.is_some() }))
}

/// Checks and stores one edit.
pub(super) fn store(
    shared: &Shared,
    writer: &mut Writer<'_>,
    audit: &mut SilenceAudit<'_>,
    input: SilenceInput,
    now: Timestamp,
    batch: &mut EditBatch,
) -> Result<Edit, InvalidSilence> {
    let edit = check(shared, audit.actor, input, now, batch)?;
    put(shared, writer, audit, &edit);
    Ok(edit)
}

/// Applies the rules of the flags `--silences.*` to an edit of the silence `current`.
pub(in crate::engine) fn apply_rules(
    shared: &Shared,
    edit: &mut Edit,
    current: Option<&Silence>,
    now: Timestamp,
) -> Result<(), InvalidSilence> {
    let rules = shared.options.silence_rules();
    rules.shorten(edit, now);

    match rules.broken(edit, current, now) {
        Some(rule) if !is_migrated(shared, edit.silence()) => Err(InvalidSilence::Rule(rule)),
        _ => Ok(()),
    }
}

fn check(
    shared: &Shared,
    actor: &Actor,
    input: SilenceInput,
    now: Timestamp,
    EditBatch { is_bulk, count }: &mut EditBatch,
) -> Result<Edit, InvalidSilence> {
    let names = shared.matcher_mode().names();
    let limits = Limits {
        compiled_bytes: Some(shared.options.memory.regexes()),
        count: Some(shared.options.silences_max).filter(|most| *most > 0),
        size_bytes: Some(match shared.options.silence_max_size_bytes {
            0 => RECORD_MAX_BYTES,
            most => most.min(RECORD_MAX_BYTES),
        }),
    };
    let retention = shared.options.data_retention;
    let since = shared.silences_since();

    let current = shared.tables.silences.get(&input.id, since);
    let new_id =
        || uuid::Builder::from_random_bytes(host::random_id()).into_uuid().to_string().into();
    let mut edit = silence::edit(input, current.as_deref(), now, names, new_id)?;

    current.iter().try_for_each(|stored| actor.check(stored))?;
    actor.check(edit.silence())?;
    edit.sign(&actor.login(), actor.shown_name());

    apply_rules(shared, &mut edit, current.as_deref(), now)?;

    let own_bytes =
        || shared.tables.silences.bytes_of(&edit.silence().created_by, Silence::compiled_bytes);
    let check_share =
        || limits.check_compiled(&edit, shared.tables.silences.compiled_bytes(), own_bytes);
    check_share().or_else(|_| {
        // Silences may have left the list since the last sweep.
        shared.tables.silences.retire_unlisted();
        check_share()
    })?;
    limits
        .check_count(&edit, || *count.get_or_insert_with(|| shared.tables.silences.len(since)))?;
    let expires_at = edit.silence().expires_at(retention);
    limits.check_size(silences::size(edit.silence(), expires_at))?;
    check_memory(shared, &edit, current.as_deref(), *is_bulk)?;

    if let (Edit::Create { .. }, Some(count)) = (&edit, count) {
        *count += 1;
    }
    Ok(edit)
}

/// Bulk requests may fill eight tenths of the share, and other requests nine. The last tenth is for
/// edits, and for creators who hold under 1 %, so that a runaway script keeps no person out.
fn check_memory(
    shared: &Shared,
    edit: &Edit,
    current: Option<&Silence>,
    is_bulk: bool,
) -> Result<(), InvalidSilence> {
    let mut added = edit.silence().stored_bytes();
    if let (Edit::Update(_), Some(current)) = (edit, current) {
        added = added.saturating_sub(current.stored_bytes());
        if added <= UPDATE_GROWTH_MAX_BYTES {
            return Ok(());
        }
    }

    let table = &shared.tables.silences;
    let share = shared.options.memory.silences();
    let fits = |tenths| table.stored_bytes() + added <= share / 10 * tenths;

    // Somebody who has acknowledged a storm can still silence it.
    let own_bytes = |one: &Silence| {
        let is_same_kind = one.is_acknowledgement() == edit.silence().is_acknowledgement();
        if is_same_kind { one.stored_bytes() } else { 0 }
    };
    let is_small = || table.bytes_of(&edit.silence().created_by, own_bytes) < share / 100;
    let replaces = matches!(edit, Edit::Create { ended: Some(_), .. });

    let has_room =
        if is_bulk { fits(8) } else { fits(9) || (fits(10) && (replaces || is_small())) };
    has_room.then_some(()).ok_or(InvalidSilence::Memory)
}

fn put(shared: &Shared, writer: &mut Writer<'_>, audit: &mut SilenceAudit<'_>, edit: &Edit) {
    let retention = shared.options.data_retention;
    let current = shared.tables.silences.get(&edit.silence().id, shared.silences_since());

    // The successor comes first, so that no node sees its alerts unmuted.
    writer.put(silences::draft(edit.silence(), edit.silence().expires_at(retention), false));
    if let Edit::Create { ended: Some(ended), .. } = edit {
        writer.put(silences::draft(ended, ended.expires_at(retention), true));
    }
    audit.edited(edit, current.as_deref());
}

/// Expires one silence; `None` if it has expired already.
fn end(
    shared: &Shared,
    writer: &mut Writer<'_>,
    audit: &mut SilenceAudit<'_>,
    silence: &Silence,
    now: Timestamp,
) -> Option<Silence> {
    let mut ended = silence.expired(now)?;
    ended.logins.sign(&audit.actor.login(), audit.actor.shown_name());

    audit.expired(&ended);
    writer.put(silences::draft(&ended, ended.expires_at(shared.options.data_retention), true));
    Some(ended)
}

/// Ends silences. [`SilenceError::NotFound`] only if none of them is known.
/// A silence outside the actor's scope is an error, but the other silences still end.
pub(in crate::engine) async fn expire(
    shared: &Shared,
    actor: &Actor,
    ids: &[impl AsRef<str>],
) -> Result<SilenceWritten, SilenceError> {
    wait_ready(shared).await;
    let (mut is_any_known, mut written) = (false, SilenceWritten { degraded: false });
    let mut forbidden = 0;

    for ids in ids.chunks(ENDED_TOGETHER) {
        let mut audit = SilenceAudit::new(actor);
        let now = shared.clock.now();
        let since = shared.silences_since();
        let write = |writer: &mut Writer<'_>| {
            let expire = |id: &str| {
                let current = shared.tables.silences.get(id, since)?;
                is_any_known = true;
                if !actor.rights.covers_silence(&current) {
                    forbidden += 1;
                    return None;
                }

                end(shared, writer, &mut audit, &current, now)
            };
            Vec::from_iter(ids.iter().map(AsRef::as_ref).filter_map(expire))
        };
        let (ended, outcome) = shared.cluster.write(Durability::Silences, write).await;
        ended.iter().for_each(|ended| report_end(shared, ended));
        written.degraded |= !ended.is_empty() && outcome.degraded.is_some();
    }

    if forbidden > 0 {
        let text = match ids.len() {
            1 => actor.out_of_scope().to_string(),
            all => {
                format!("{forbidden} of {all} silences were not expired: {}", actor.out_of_scope())
            }
        };
        return Err(InvalidSilence::Forbidden(text).into());
    }
    is_any_known.then_some(written).ok_or(SilenceError::NotFound)
}

/// Ends the acknowledgements of an alert's earlier outages, in the write of a post.
pub(super) fn end_acknowledgements(
    shared: &Shared,
    writer: &mut Writer<'_>,
    alert: Fingerprint,
    changed_before: Timestamp,
    now: Timestamp,
) {
    let all = shared.tables.silences.acknowledgements(alert);
    let outdated = all.iter().filter(|silence| silence.updated_at <= changed_before);

    for ended in outdated.filter_map(|silence| silence.expired(now)) {
        writer.put(silences::draft(&ended, ended.expires_at(shared.options.data_retention), true));
        report_end(shared, &ended);
    }
}

/// `migrate` posts each state of an original once. People who extend or recreate a copy post a known one.
fn is_migrated(shared: &Shared, silence: &Silence) -> bool {
    original(silence).is_some_and(|state| {
        let known = shared.tables.silences.all(shared.silences_since());
        known.iter().all(|known| original(known) != Some(state))
    })
}

/// A node that is not ready may not know what its peers have stored.
pub(super) async fn wait_ready(shared: &Shared) {
    let mut ready = shared.cluster.ready();
    let ready = ready.wait_for(tocsin_cluster::Ready::is_ready);
    // After the time limit, what is known decides.
    let _ = tokio::time::timeout(READY_WAIT, ready).await;
}

/// Tells the log and the event recorder that a silence was ended.
pub(in crate::engine) fn report_end(shared: &Shared, ended: &Silence) {
    if shared.options.log_silences {
        log("expire silence", ended);
    }
    record_update(shared, ended);
}

/// Tells the log and the event recorder of an edit.
pub(in crate::engine) fn report_edit(shared: &Shared, edit: &Edit) {
    if shared.options.log_silences {
        log_edit(edit);
    }
    match edit {
        Edit::Update(silence) => record_update(shared, silence),
        Edit::Create { silence, ended } => {
            if let Some(ended) = ended {
                record_update(shared, ended);
            }
            shared.recorder.record(|| EventData::SilenceCreated { silence: silence.into() });
        }
    }
}

fn record_update(shared: &Shared, silence: &Silence) {
    shared.recorder.record(|| EventData::SilenceUpdated { silence: silence.into() });
}

fn log_edit(edit: &Edit) {
    match edit {
        Edit::Update(silence) => log("update silence", silence),
        Edit::Create { silence, ended } => {
            if let Some(ended) = ended {
                log("expire silence", ended);
            }
            log("create silence", silence);
        }
    }
}

fn log(what: &'static str, silence: &Silence) {
    let matchers = silence.matcher_sets.iter().flat_map(|set| set.iter());
    let matchers: Vec<_> = matchers
        .map(|matcher| format!("{}{}{}", matcher.name(), matcher.op().as_str(), matcher.value()))
        .collect();
    info!(
        component = "silences",
        Id = %silence.id,
        CreatedBy = %silence.created_by,
        Comment = %silence.comment,
        StartsAt = %silence.starts_at,
        EndsAt = %silence.ends_at,
        Matchers = matchers.join(","),
        "{what}"
    );
}
