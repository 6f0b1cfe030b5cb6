//! What an attempt writes to the ledger, the notification log and the history.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashSet;
use jiff::Timestamp;
use tocsin_cluster::Durability;
use tocsin_core::attempts::{self, OUTCOME_UNKNOWN, Outcome};
use tocsin_core::label::AlertHash;
use tocsin_core::ledger::{
    Confirmed, DEFERRED_BY, Failure, Ledger, Moment, PendingAlert, Streak, Unconfirmed,
};
use tocsin_core::nflog::{DataValue, Entry, Reason};
use tocsin_core::notification::Content;
use tocsin_core::time;
use tracing::warn;

use super::attempt::{AttemptOutcome, AttemptTask, due};
use super::claim::turns;
use super::fallback::{has_fallback, key_suffix};
use crate::client::{FailureReason, SendError, report};
use crate::engine::flush::{Flush, GroupContent};
use crate::notify::{ReceiverData, Sent};
use crate::trace::Kind;

/// An attempt that the ledger has recorded.
pub(super) struct RecordedAttempt {
    pub(super) content: Content,
    pub(super) group: GroupContent,
    pub(super) data: ReceiverData,
    /// See [`crate::message::Situation::added`].
    pub(super) added: BTreeSet<String>,
    /// Why a fallback gets the message.
    pub(super) fallback_cause: Option<String>,
    /// See [`Ledger::key_suffix`].
    pub(super) key_suffix: Box<str>,
    pub(super) at: Timestamp,
    /// How long the request has waited for a connection to a mail server.
    pub(super) queue_time: Duration,
    /// The peers were free to send while the request ran.
    pub(super) is_overdue: bool,
    /// A late request had made the receiver's view stale when the attempt began.
    is_correction: bool,
    /// The message is more than a resolution.
    notifies_firing: bool,
    /// Empty without a fallback.
    pending: Vec<PendingAlert>,
    moment: Moment,
    /// The last confirmed message when the attempt began.
    confirmed_at: Moment,
}

impl AttemptTask {
    /// Decides what to send, and makes sure that a crash of this node does not hide it.
    pub(super) async fn record_attempt(&self) -> Result<RecordedAttempt, AttemptOutcome> {
        let Flush { shared, route, .. } = &*self.flush;
        let integration = self.integration();
        let (group, turn) = self.flush.evaluate_now(true).await;
        let mut view = self.flush.ledger(integration);
        let state = self.flush.state(&group.members);
        let content = due(&self.flush, integration, &view.ledger, &state, self.limit)
            .ok_or(AttemptOutcome::NothingDue)?;

        let pause = view.ledger.pause(&content, integration.notifier.pace(), state.now);
        if !pause.is_zero() {
            return Err(AttemptOutcome::Paused(pause));
        }

        let policy = self.flush.policy(integration);
        let notifies_firing = view.ledger.notifies_firing(&content, &state, &policy);
        let pending = match has_fallback(&self.flush, integration) {
            true if notifies_firing => content.firing.clone(),
            // Live alerts may wait for this message to close a catch-up.
            true => view.ledger.pending_firing(&state, &policy),
            false => Vec::new(),
        };
        let pending = Vec::from_iter(
            pending
                .into_iter()
                .map(|hash| PendingAlert { hash, is_repeat: view.ledger.knows(hash) }),
        );
        let fallback_cause = view.ledger.fallback_cause.clone().map(|(_, cause)| cause);

        // An incident may be opened again; a chat begins a new thread for each outage.
        let continues = content.reason != Reason::First || integration.notifier.keeps_incidents();
        let previous = view.ledger.sent.as_ref().filter(|_| continues);
        let data = previous.map_or_default(|sent| sent.data.clone());

        let added = match content.reason {
            Reason::First => BTreeSet::new(),
            _ => group.firing_fingerprints(&content, |hash| !view.ledger.knows(hash)),
        };

        let at = shared.clock.now();
        let moment = shared.next_moment();
        if integration.is_fallback() {
            view.ledger.choose_key_suffix(&key_suffix(&self.flush, integration), moment);
        } else {
            let suffix = self.flush.active.alias_suffix(route, &self.flush.batch, integration);
            view.ledger.choose_key_suffix(suffix, moment);
        }
        let key_suffix = view.ledger.key_suffix().into();
        let confirmed_at = view.ledger.confirmed_at();
        let is_correction = view.ledger.needs_correction();

        view.ledger.owe_unlisted(&content, &state, &policy, moment);
        let orphan = view.ledger.begin(&content, shared.cluster.name(), at, moment);
        // The sender of an overdue request will report the outcome itself.
        let orphan = orphan.filter(|orphan| {
            !turns(&self.flush, integration).is_some_and(|turns| turns.is_overdue(&orphan.node))
        });

        let write = shared.cluster.write(Durability::Attempt, move |writer| {
            view.write(shared, route, writer);
            if let Some(orphan) = orphan {
                shared.tables.attempts.write(writer, &view.key, orphan_entry(orphan));
            }
        });
        drop(turn);
        write.await;

        Ok(RecordedAttempt {
            content,
            group,
            data,
            added,
            fallback_cause,
            key_suffix,
            at,
            queue_time: Duration::ZERO,
            is_overdue: false,
            is_correction,
            notifies_firing,
            pending,
            moment,
            confirmed_at,
        })
    }

    pub(super) async fn record_success(&self, attempt: RecordedAttempt, sent: &mut Sent) {
        let Flush { shared, route, batch, span, .. } = &*self.flush;
        let mut notes = Vec::from_iter(self.report_fallback(&attempt));
        if shared.options.notify_dry_run {
            notes.insert(0, format!("{}: nobody was notified", attempts::DRY_RUN));
        }
        for warning in &sent.warnings {
            shared.metrics.warning(warning.kind);
            notes.push(format!("warning: {}", warning.text));
        }

        let mut view = self.flush.ledger(self.integration());
        self.note_possible_arrival(&mut view.ledger, &attempt);

        let sent_attempt = self.attempt_entry(&attempt, Outcome::Sent, notes.join("; "));
        let RecordedAttempt { content, group, data, at, moment, is_overdue, .. } = attempt;
        let mut data = sent.receiver_data.take().unwrap_or(data);
        if sent.postponed.as_ref().is_some_and(|mail| mail.is_more_than_copy()) {
            data.insert(DEFERRED_BY.to_owned(), DataValue::Text(shared.cluster.name().to_owned()));
        }
        let _span = span
            .inner("notify.SetNotifiesStage.Exec", Kind::Internal)
            .with("alerting.group.key", &*batch.key)
            .with("alerting.alerts.count", content.firing.len() + content.resolved.len());

        let message = Confirmed {
            moment,
            at,
            tick: batch.tick,
            is_partial: content.is_partial,
            is_lost: false,
            data: data.clone(),
        };
        view.ledger.confirm(&content, message);
        if view.ledger.streak.is_some() {
            view.ledger.end_untried_streak(shared.next_moment());
        }
        if is_overdue {
            view.ledger.end_delivered_streak(shared.next_moment());
        }
        view.ledger.end_request(self.integration().notifier.pace(), shared.clock.now());

        // Alertmanager would send every resolution that the log does not list.
        let state = self.flush.state(&group.members);
        let listed = HashSet::<_>::from_iter(&content.resolved);
        let resolved = state.hashes(|member| {
            listed.contains(&member.hash)
                || (member.is_resolved() && !view.ledger.needs(member.hash))
        });

        view.ledger.end_after_catch_up(&state, &self.flush.policy(self.integration()), moment);
        let has_closed_incident = content.firing.is_empty() || view.ledger.closing_tick().is_some();
        let entry =
            Entry { timestamp: at, flush_at: batch.tick, firing: content.firing, resolved, data };

        let write = shared.cluster.write(Durability::Log, move |writer| {
            view.write(shared, route, writer);
            shared.tables.log.write(writer, &view.key, entry, shared.log_expiry(route), moment);
            shared.tables.attempts.write(writer, &view.key, sent_attempt);

            // The group's timer follows the incident, as on the peers.
            if has_closed_incident {
                shared.tables.ledgers.announce(Arc::clone(&batch.key));
            }
        });
        write.await;
        self.wake_fallback();
    }

    /// Without an error, the attempt was withdrawn before its request.
    pub(super) async fn record_failure(
        &self,
        attempt: &RecordedAttempt,
        error: Option<&SendError>,
    ) {
        let Flush { shared, route, .. } = &*self.flush;
        let is_uncertain = error.is_some_and(SendError::is_uncertain);
        let entry = error.map(|error| {
            let outcome = if error.retry() { Outcome::Retried } else { Outcome::Failed };
            let doubt = if is_uncertain { OUTCOME_UNKNOWN } else { "" };
            self.attempt_entry(attempt, outcome, format!("{doubt}{}", report(error)))
        });

        let mut view = self.flush.ledger(self.integration());
        if is_uncertain {
            self.note_possible_arrival(&mut view.ledger, attempt);
        }

        let failure = if is_uncertain { Failure::Unknown } else { Failure::NotDelivered };
        view.ledger.fail(&attempt.content, attempt.moment, failure);
        if let Some(error) = error {
            view.ledger.end_request(self.integration().notifier.pace(), shared.clock.now());
            self.extend_streak(&mut view.ledger, attempt, error);
        }

        let endpoint = self.integration().endpoint;
        let write = shared.cluster.write(Durability::Log, move |writer| {
            view.write(shared, route, writer);
            if let Some(entry) = entry {
                shared.tables.attempts.write_failure(writer, &view.key, entry, endpoint);
            }
        });
        write.await;
        self.wake_fallback();
    }

    /// The engine's loop starts a correction when it next runs, which is after the ledger's write.
    fn note_possible_arrival(&self, ledger: &mut Ledger, attempt: &RecordedAttempt) {
        let Flush { shared, batch, .. } = &*self.flush;

        // Two nodes without claims between them would keep correcting each other's lists of alerts.
        // Only a correction that may have opened or closed the incident is worth that risk.
        let keeps_incident_open = !attempt.content.firing.is_empty() && ledger.may_have_incident();
        if attempt.is_correction && !attempt.is_overdue && keeps_incident_open {
            return;
        }

        let policy = self.flush.policy(self.integration());
        ledger.note_late_request(&attempt.content, attempt.moment, &policy, shared.next_moment());
        if ledger.stale_at > attempt.moment {
            shared.tables.ledgers.announce(Arc::clone(&batch.key));
        }
    }

    /// Counts a request that is still under way as failed, but only for the fallback.
    pub(super) fn record_slow_request(&self, attempt: &RecordedAttempt, error: &SendError) {
        let Flush { shared, route, .. } = &*self.flush;
        let mut view = self.flush.ledger(self.integration());
        self.extend_streak(&mut view.ledger, attempt, error);

        if view.needs_write(shared, route) {
            shared.cluster.put(|writer| view.write(shared, route, writer));
            self.wake_fallback();
        }
    }

    fn extend_streak(&self, ledger: &mut Ledger, attempt: &RecordedAttempt, error: &SendError) {
        let shared = &self.flush.shared;
        let is_shutdown = error.reason() == FailureReason::ContextCanceled;
        let has_peer_delivered = ledger.confirmed_at() > attempt.confirmed_at
            && !attempt.pending.iter().any(|alert| ledger.owes(alert.hash));
        if attempt.pending.is_empty() || is_shutdown || has_peer_delivered {
            return;
        }

        let failure = Streak {
            moment: attempt.moment,
            until: shared.clock.now(),
            since: attempt.at,
            firing: ledger.still_pending(&attempt.pending, attempt.moment),
            nodes: [shared.cluster.name().to_owned()].into(),
            is_refused: error.is_refusal(),
            is_rate_limited: error.is_rate_limit(),
            cause: error.summary(),
        };

        if failure.firing.is_empty() {
            ledger.stall_owed(failure, self.flush.route.group_interval);
        } else {
            ledger.extend_streak(failure);
        }
    }

    fn wake_fallback(&self) {
        if has_fallback(&self.flush, self.integration()) {
            self.flush.shared.tables.ledgers.announce(Arc::clone(&self.flush.batch.key));
        }
    }

    /// Logs and counts a message that a fallback has accepted. Returns its note for the history.
    fn report_fallback(&self, attempt: &RecordedAttempt) -> Option<String> {
        let Flush { shared, route, batch, .. } = &*self.flush;
        let cause = attempt.fallback_cause.as_ref()?;
        let fallback = &self.integration().receiver;

        if attempt.notifies_firing {
            shared.metrics.fallbacks(&route.receiver, fallback).inc();
            warn!(
                receiver = %route.receiver,
                %fallback,
                group_key = %batch.key,
                cause,
                "fallback notified because delivery to the original receiver failed"
            );
        }
        Some(format!("sent to {fallback}. {cause}"))
    }

    fn attempt_entry(
        &self,
        attempt: &RecordedAttempt,
        outcome: Outcome,
        text: String,
    ) -> attempts::Attempt {
        attempts::Attempt {
            at: time::add(attempt.at, attempt.queue_time),
            node: self.flush.shared.cluster.name().into(),
            reason: attempt.content.reason,
            outcome,
            text: text.into(),
            firing: count(&attempt.content.firing),
            resolved: count(&attempt.content.resolved),
        }
    }
}

/// The history entry of an attempt whose sender has reported no outcome.
fn orphan_entry(orphan: Unconfirmed) -> attempts::Attempt {
    attempts::Attempt {
        at: orphan.at,
        node: orphan.node,
        reason: orphan.reason,
        outcome: Outcome::Retried,
        text: attempts::SENDER_LOST.into(),
        firing: count(&orphan.firing),
        resolved: orphan.resolved,
    }
}

fn count(alerts: &[AlertHash]) -> u32 {
    u32::try_from(alerts.len()).unwrap_or(u32::MAX)
}
