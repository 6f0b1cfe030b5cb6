//! The flush of a due group: evaluates its alerts, and records in the ledgers what is owed.
//!
//! A flush waits for no peer and no disk. Its deliveries keep the [`Flush`] until the next one
//! replaces it.

mod drops;
mod evaluation;
mod large;
mod moved;
mod mutes;
mod owners;
mod record;
mod timeline;
mod twins;

use std::sync::Arc;
use std::time::Duration;

use tocsin_core::group::{Activity, Batch, Occasion};
use tocsin_core::label::Labels;
use tocsin_core::ledger::{Ledger, Moment};
use tocsin_core::mute::Suppression;
use tocsin_core::notification::{GroupState, MemberState, Policy, Urgency};
use tocsin_core::route::Route;
use tocsin_core::time;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tracing::debug;

pub(super) use drops::report_removed;
pub(super) use evaluation::GroupContent;
pub(super) use large::is_large;

use super::active::ActiveConfig;
use super::active::integration::ActiveIntegration;
use super::metrics::IntegrationMetrics;
use super::state::Shared;
use super::state::ledgers::{self, LedgerView};
use crate::trace::{Kind, Span};
use evaluation::FlushResult;

/// Members that leave under one lock of the groups, for which other flushes wait.
const REMOVED_TOGETHER: usize = 1024;

/// One flush of one group. Every group may have one, so it holds no texts of alerts.
pub(super) struct Flush {
    pub(super) shared: Arc<Shared>,
    pub(super) active: Arc<ActiveConfig>,
    pub(super) route: Arc<Route>,
    pub(super) batch: Batch,
    pub(super) span: Span,
    found: FlushResult,
    /// See [`Flush::has_open_twin`].
    yields_to_twin: bool,
    /// A node that stops waits for the attempts that hold a flush.
    _running: TaskTrackerToken,
}

impl Flush {
    /// `None` when the route of the batch is gone.
    pub(super) fn new(
        shared: Arc<Shared>,
        active: Arc<ActiveConfig>,
        batch: Batch,
    ) -> Option<Self> {
        Some(Self {
            route: active.routes().get(batch.route)?.clone(),
            span: Span::root(active.spans(), "dispatch.AggregationGroup.flush")
                .with("alerting.aggregation_group.key", &*batch.key)
                .with("alerting.alerts.count", batch.members.len()),
            found: FlushResult::default(),
            yields_to_twin: false,
            _running: shared.tasks.token(),
            shared,
            active,
            batch,
        })
    }

    /// Returns for each integration the urgency of the notification that is due, if any.
    pub(super) fn run(&mut self) -> Vec<Option<Urgency>> {
        let members = self.evaluate_first();
        let (ledgers, due) = self.record_all(&members);

        self.follow_up(&members, &ledgers);
        due
    }

    /// Updates the ledgers. Returns them, and the urgency of what each one has due.
    fn record_all(&mut self, members: &[MemberState]) -> (Vec<Ledger>, Vec<Option<Urgency>>) {
        self.yields_to_twin = self.found.closed.is_some() && self.has_open_twin();
        if self.yields_to_twin {
            return self.ledgers().into_iter().map(|ledger| (ledger, None)).unzip();
        }

        let group = self.state(members);
        self.integrations().iter().map(|integration| self.record(integration, &group)).unzip()
    }

    /// Writes the history, removes finished members, and sets the group's timer.
    fn follow_up(&self, members: &[MemberState], ledgers: &[Ledger]) {
        // A peer may have sent its message for this flush already.
        let since = time::sub(self.batch.tick, self.route.group_interval / 2);
        self.note_timelines(self.integrations(), ledgers, since);
        self.keep_needed(ledgers);
        self.return_needed_to_twin(ledgers);
        self.remove_finished(ledgers);

        self.shared.dispatch.set_activity(self.batch.id, self.activity(members, ledgers));
        self.shared.wake(&[self.batch.id]);
        if let Some(wait) = self.shared.migration_wait(self.found.at) {
            self.shared.dispatch.flush_by(self.batch.id, wait.until);
        }
    }

    fn activity(&self, members: &[MemberState], ledgers: &[Ledger]) -> Activity {
        // Resuming is no flush for alerts that have not become owed.
        let is_flushed = |member: &MemberState| {
            !self.is_resumed() || ledgers.iter().any(|ledger| ledger.needs(member.hash))
        };
        if members.iter().any(|member| member.is_active() && is_flushed(member)) {
            return Activity::Active;
        }

        // Moved alerts that still fire are not among those looked at.
        let ended = self.found.ended.iter().filter(|member| member.ends_at.is_some());
        if self.found.observed.len() == ended.count() {
            Activity::Ended
        } else if self.yields_to_twin {
            // Twins keep the same pace, so that no change falls between them.
            Activity::Active
        } else {
            Activity::Quiet
        }
    }

    /// Evaluates the group, and tells the API, the metrics and the event recorder what is muted.
    fn evaluate_first(&mut self) -> Vec<MemberState> {
        let Self { shared, batch, span, .. } = &*self;
        let _span = span
            .inner("notify.MuteStage.Exec", Kind::Internal)
            .with("alerting.alerts.count", batch.members.len());
        shared.store_expiries(Some(&batch.members));
        shared.settle_resolved(&batch.members, || self.ledgers_with_resolutions());
        let evaluation = self.evaluate(&batch.members, &batch.moved, self.out_of_hours(), false);

        for reason in Suppression::ALL {
            let alerts = evaluation.seen.iter().filter(|(_, why)| *why == Some(reason));
            shared.metrics.suppressed(reason, alerts.count());
        }
        shared.dispatch.mark(batch.id, &evaluation.seen);
        for event in evaluation.events {
            shared.recorder.record(|| event);
        }
        debug!(group_key = %batch.key, alerts = evaluation.content.members.len(), "flushing group");

        self.found = evaluation.found;
        evaluation.content.members
    }

    /// Lets the resolved alerts leave for which a delivery has been the last to wait.
    pub(super) fn after_delivery(&self) {
        if !self.found.ended.is_empty() {
            self.remove_finished(&self.ledgers());
        }
    }

    /// Removes the members that this flush found resolved and that no ledger needs.
    fn remove_finished(&self, ledgers: &[Ledger]) {
        let ended = self.found.ended.iter();
        let finished =
            ended.filter(|member| !ledgers.iter().any(|ledger| ledger.needs(member.hash)));
        self.note_leaving(&finished.clone().map(|member| member.hash).collect(), ledgers);

        let finished = Vec::from_iter(finished.map(|member| (member.alert, member.ends_at)));
        let Shared { dispatch, tables, recorder, .. } = &*self.shared;
        for few in finished.chunks(REMOVED_TOGETHER) {
            dispatch.remove(&tables.alerts, recorder, self.batch.id, few);
        }
    }

    pub(super) fn state<'a>(&self, members: &'a [MemberState]) -> GroupState<'a> {
        let view = self.shared.cluster.view();
        let differing = view.me().and_then(|me| me.config).filter(|_| view.has_mixed_configs());
        let now = self.shared.clock.now();

        GroupState {
            members,
            tick: self.batch.tick,
            now,
            is_resumed: self.is_resumed(),
            awaits_resends: self.shared.migration_wait(now).is_some(),
            differs_since: differing.map(|config| Moment(config.loaded_hlc)),
        }
    }

    /// Whether the flush only resumes deliveries, after a start or a reload.
    pub(super) fn is_resumed(&self) -> bool {
        self.batch.occasion != Occasion::Tick
    }

    pub(super) fn labels(&self) -> Arc<Labels> {
        self.batch.labels.read(&self.batch.key)
    }

    pub(super) fn integrations(&self) -> &[ActiveIntegration] {
        self.active.integrations(&self.route.receiver)
    }

    pub(super) fn ledger(&self, integration: &ActiveIntegration) -> LedgerView {
        LedgerView::read(&self.shared.tables, &self.active, &self.batch.key, integration)
    }

    fn ledgers(&self) -> Vec<Ledger> {
        ledgers::of_group(&self.shared.tables, &self.active, &self.batch.key, &self.route.receiver)
    }

    /// Without `send_resolved`, a closed incident also closes the rows of muted alerts that fire.
    fn ledgers_with_resolutions(&self) -> Vec<Ledger> {
        let resolving = self.integrations().iter().filter(|one| one.send_resolved);
        resolving.map(|integration| self.ledger(integration).ledger).collect()
    }

    pub(super) fn policy(&self, integration: &ActiveIntegration) -> Policy {
        let policy = integration.policy(&self.route, &self.shared.options);

        // A delivery may outlast the start of the mute, but the repeats are then the twin's.
        if self.yields_to_twin {
            Policy { repeat_interval: Duration::MAX, ..policy }
        } else {
            policy
        }
    }

    pub(super) fn metrics(&self, integration: &ActiveIntegration) -> Arc<IntegrationMetrics> {
        self.shared.metrics.integration(integration.kind, &integration.receiver)
    }

    fn is_owner(&self) -> bool {
        self.shared.cluster.rank(self.batch.key.as_bytes()).is_owner()
    }
}
