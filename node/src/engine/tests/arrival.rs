//! What the model needs to recognise a short outage. All times are in seconds.

/// An alert that has been resolved for this long begins a new firing period.
const GAP: i64 = 15 * 60;

/// When an alert's latest outage and its firing period were first posted.
#[derive(Clone, Copy)]
pub(super) struct Arrival {
    outage: i64,
    period: i64,
}

impl Arrival {
    /// The arrival after a post. `before` has the alert's former arrival and end.
    pub(super) fn after_post(before: Option<(Self, i64)>, end: i64, now: i64) -> Self {
        let Some((before, former_end)) = before else { return Self { outage: now, period: now } };

        let outage = match (former_end <= now, end <= now) {
            (true, false) => now,
            (true, true) if former_end <= before.outage => now,
            _ => before.outage,
        };
        let period = if former_end + GAP <= now { now } else { before.period };

        Self { outage, period }
    }

    /// Whether the outage began after the previous flush, and no message of this firing period has
    /// listed the alert.
    pub(super) fn is_unheard(self, previous_flush: i64, end: i64, listed_at: Option<i64>) -> bool {
        (previous_flush..end).contains(&self.outage) && listed_at < Some(self.period)
    }
}
