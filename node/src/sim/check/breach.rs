//! The ways in which a promise can be broken, and the verdict on each.

use super::Stream;
use crate::sim::scenario::{Ms, SECOND};

/// The least time for which a fault explains a late or needless message, and the least delay that
/// it explains: each of five nodes may have waited for its turn.
const AFTERMATH_MIN: Ms = 90 * SECOND;
/// More duplicates in one stream are a loop, even under a fault that lasts for the whole run.
const DUPLICATES_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sim) enum Breach {
    /// An alert fired unmuted when its group was due, and the receiver never heard of that episode.
    LostFiring,
    /// An outage arrived only as a resolution, would have been notified, and got no catch-up.
    LostCatchUp,
    /// A receiver got firing, and no resolution while the alert was resolved.
    LostResolution,
    /// A receiver failed for long enough, and the fallback was not notified.
    MissedFallback,
    /// An owed alert was neither delivered nor reported as dropped.
    SilentDrop,
    /// An alert was reported as dropped without any of the stated causes.
    WrongDrop,
    /// An incident stayed open although an unmuted resolution had left no live alert.
    LeftOpen,
    /// A message lacks an alert that fires and is not muted.
    LiveAlertOmitted,
    /// The message after a closing message is not a first notification.
    NotFirst,
    /// A live alert has joined an incident that a catch-up opened.
    HiddenByCatchUp,
    /// An alert has expired and fired anew, and has joined its own former incident.
    HiddenByOldIncident,
    /// A live node closed a request before its timeout, and not for an overdue request's removed URL.
    RequestCutOff,
    /// An overdue request may have replaced a later message, and the current state did not follow.
    Uncorrected,
    FalseFiring,
    FalseResolution,
    /// Muted resolutions have closed an incident in which another alert fires.
    ClosedWhileFiring,
    /// Expired alerts alone have caused a message.
    HeldAlertSent,
    MutedAlertSent,
    /// The alert does not belong to the route, the group or the receiver.
    Misrouted,
    /// The fallback got firing although no receiver had failed for long enough.
    NeedlessFallback,

    Late,
    MissedRepeat,
    /// A request was overdue, and no free node sent the message in time.
    HeldBack,
    /// Under a rate limit, a new alert has waited for stale messages, or for nothing.
    OutOfOrder,
    /// A first notification before `group_wait` had passed.
    Early,

    Duplicate,
    /// A catch-up for an episode that the receiver had been notified of.
    NeedlessCatchUp,
    /// A resolution that neither follows a firing notification nor closes an incident.
    NeedlessResolution,
    /// A node repeated a permanently refused message before the next flush.
    RefusalRetried,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sim) enum Verdict {
    /// Fails the run.
    Harm,
    /// Wrong timing or a duplicate that no fault explains. Fails the run.
    Gross,
    /// Wrong timing near a fault, within the stated bound. Counts against a budget.
    Timing,
    /// A duplicate under faults. Counts against a budget.
    Duplicate,
}

impl Verdict {
    pub(in crate::sim) fn fails_run(self) -> bool {
        matches!(self, Self::Harm | Self::Gross)
    }
}

/// A breach in one stream.
#[derive(Clone, Copy)]
pub(super) struct Finding {
    pub(super) breach: Breach,
    /// The time of the wrong request, or the deadline that was missed.
    pub(super) at: Ms,
    pub(super) alert: usize,
    /// For how long a message was overdue.
    overdue: Option<Ms>,
}

impl Finding {
    pub(super) fn new(breach: Breach, at: Ms, alert: usize) -> Self {
        Self { breach, at, alert, overdue: None }
    }

    /// The message arrived at that time, or ceased to be due.
    pub(super) fn overdue_until(self, until: Ms) -> Self {
        Self { overdue: Some(until - self.at), ..self }
    }
}

impl Stream<'_> {
    /// `all`: the findings of this stream, with at most one of each kind for a needless message.
    pub(super) fn verdict(&self, finding: &Finding, all: &[Finding]) -> Verdict {
        let under_faults = match finding.breach {
            Breach::Late
            | Breach::MissedRepeat
            | Breach::HeldBack
            | Breach::OutOfOrder
            | Breach::Early => Verdict::Timing,
            Breach::Duplicate
            | Breach::NeedlessCatchUp
            | Breach::NeedlessResolution
            | Breach::RefusalRetried => Verdict::Duplicate,
            _ => return Verdict::Harm,
        };
        if !self.scenario.has_faults() {
            return Verdict::Harm;
        }

        let aftermath = AFTERMATH_MIN.max(3 * self.route.group_interval);
        let is_repeat = finding.breach == Breach::MissedRepeat;
        let reach = aftermath + if is_repeat { self.route.repeat_interval } else { 0 };
        let is_near_fault = self.scenario.has_faults_during(finding.at - reach..finding.at);
        let is_gross = match finding.overdue {
            Some(overdue) => !is_near_fault || overdue > aftermath,
            None => !is_near_fault && !self.scenario.spans_regions,
        };

        let messages = all.iter().filter(|other| other.breach == finding.breach).count();
        let is_loop = under_faults == Verdict::Duplicate && messages > DUPLICATES_MAX;
        if is_gross || is_loop { Verdict::Gross } else { under_faults }
    }
}
