//! Twin routes: siblings with equal matchers and the same receiver, which share their ledgers.

use tocsin_core::ledger::Ledger;
use tocsin_core::mute::out_of_hours;
use tocsin_core::route::Route;

use super::Flush;
use crate::engine::tables::alerts::AlertRef;

impl Flush {
    /// Whether a twin is within its time intervals. A muted route must not drop what that one owes.
    pub(super) fn has_open_twin(&self) -> bool {
        self.has_open_twin_group() || self.has_open_twin_route()
    }

    /// The twin's group may have let an alert go before a peer's ledger showed a debt.
    pub(super) fn return_needed_to_twin(&self, ledgers: &[Ledger]) {
        if self.yields_to_twin && !self.has_open_twin_group() {
            let ended = self.found.ended.iter();
            for member in ended.filter(|one| ledgers.iter().any(|ledger| ledger.needs(one.hash))) {
                self.shared.tables.alerts.rejoin(member.alert);
            }
        }
    }

    fn has_open_twin_group(&self) -> bool {
        let Self { shared, route, batch, .. } = self;
        shared.dispatch.read(|groups| {
            let twins = groups.twins(&batch.key, &route.receiver).filter(|one| one.id != batch.id);
            twins.filter_map(|twin| groups.routes().get(twin.route)).any(|twin| self.is_open(twin))
        })
    }

    /// Twins have equal matchers, so one member shows whether `continue` leads to a twin.
    fn has_open_twin_route(&self) -> bool {
        let Self { shared, active, route, batch, .. } = self;
        let Some(member) = batch.members.iter().find(|one| !batch.moved.contains(one)) else {
            return false;
        };

        let routes = active.routes();
        let is_open_twin = |other: &Route, alert: &AlertRef<'_>| {
            other.receiver == route.receiver
                && self.is_open(other)
                && other.group_key_of(alert) == *batch.key
        };
        let found = shared.tables.alerts.with(*member, |alert| {
            let others = routes.matching(&alert).into_iter().filter(|index| *index != batch.route);
            others.filter_map(|index| routes.get(index)).any(|other| is_open_twin(other, &alert))
        });
        found == Some(true)
    }

    fn is_open(&self, route: &Route) -> bool {
        out_of_hours(route, &self.active.config.intervals, self.shared.clock.now()).is_none()
    }
}
