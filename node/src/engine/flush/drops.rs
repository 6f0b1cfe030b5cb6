//! Reports notifications that will not be delivered, in the metrics, the log and the history.

use hashbrown::HashMap;
use tocsin_core::attempts::{self, Attempt, Outcome};
use tocsin_core::label::{AlertHash, Labels};
use tocsin_core::ledger::{DropCause, Dropped, Ledger};
use tocsin_core::nflog::{EntryKey, Reason};
use tocsin_core::time;
use tracing::warn;

use crate::engine::active::ActiveConfig;
use crate::engine::state::losses::LossKind;
use crate::engine::state::{Shared, ledgers};

/// Reports the drops of one group and integration, once for each cause.
pub(super) fn report(
    shared: &Shared,
    key: &EntryKey,
    mut dropped: Vec<Dropped>,
    labels_of: impl Fn(AlertHash) -> Option<Labels>,
) {
    dropped.sort_unstable();

    for same in dropped.chunk_by(|one, next| one.cause == next.cause) {
        let Dropped { cause, hash } = same[0];
        let count = u32::try_from(same.len()).unwrap_or(u32::MAX);
        let first = labels_of(hash).unwrap_or_default();
        shared.metrics.dropped(cause, count);
        warn!(
            integration = format!("{}/{}[{}]", key.receiver(), key.integration(), key.index()),
            group_key = %key.group_key(),
            alerts = count,
            %first,
            cause = cause.text(),
            "notification dropped"
        );

        // Somebody has chosen a silence or a removal.
        if matches!(cause, DropCause::MaxDelay | DropCause::Retention) {
            shared.note_loss(LossKind::Dropped, key.receiver(), cause.text());
        }

        let is_resolution = cause == DropCause::Retention;
        let which =
            if count == 1 { first.to_string() } else { format!("{count} alerts, such as {first}") };
        let entry = Attempt {
            at: shared.clock.now(),
            node: shared.cluster.name().into(),
            reason: if is_resolution { Reason::SomeResolved } else { Reason::NewAlerts },
            outcome: Outcome::Dropped,
            text: format!("dropped, {}: {which}", cause.text()).into(),
            firing: if is_resolution { 0 } else { count },
            resolved: if is_resolution { count } else { 0 },
        };
        shared.cluster.put(|writer| shared.tables.attempts.write(writer, key, entry));
    }
}

/// After a start or a reload: reports what is owed to integrations that have no successor.
///
/// Their ledgers stay as they are, because peers may still have the integrations.
pub(in crate::engine) fn report_removed(shared: &Shared, active: &ActiveConfig) {
    let mut found = Vec::new();
    for group_key in shared.tables.ledgers.groups() {
        for stored in ledgers::abandoned(&shared.tables, active, &group_key) {
            let key = stored.addressee.entry_key(&group_key);
            let ledger = stored.decode();
            let owed = Vec::from_iter(ledger.needed().filter(|hash| ledger.owes(*hash)));

            if !owed.is_empty() && !is_reported(shared, &key, &ledger) {
                found.push((key, owed));
            }
        }
    }
    if found.is_empty() {
        return;
    }

    let mut alerts = HashMap::new();
    shared.tables.alerts.scan(|alert| {
        alerts.insert(alert.hash_xx(), alert.fingerprint());
    });
    let labels_of =
        |hash| shared.tables.alerts.with(*alerts.get(&hash)?, |alert| alert.labels().collect());

    found.sort_unstable();
    for (key, owed) in found {
        let dropped = owed.into_iter().map(|hash| Dropped { cause: DropCause::Removed, hash });
        report(shared, &key, dropped.collect(), labels_of);
    }
}

/// Whether the history shows the removal, or would have forgotten it by now.
fn is_reported(shared: &Shared, key: &EntryKey, ledger: &Ledger) -> bool {
    let used_at = ledger.attempt.as_ref().map(|attempt| attempt.at).max(ledger.flushed_at);
    let is_report = |entry: &Attempt| {
        entry.outcome == Outcome::Dropped
            && entry.text.contains(DropCause::Removed.text())
            && Some(entry.at) >= ledger.flushed_at
    };

    used_at.is_some_and(|at| time::add(at, attempts::EXPIRY) < shared.clock.now())
        || shared.tables.attempts.get(key).is_some_and(|attempts| attempts.iter().any(is_report))
}
