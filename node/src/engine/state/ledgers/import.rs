//! Builds ledgers from what Alertmanager and releases without ledgers have stored. Runs once, at
//! the start; afterwards the notification log is only written.

use tocsin_core::ledger::Moment;
use tocsin_core::log_key::LogKey;

use crate::engine::state::Shared;
use crate::engine::state::ledgers::LedgerView;

impl Shared {
    pub(in crate::engine) fn import_log(&self) {
        let active = self.active.load_full();
        let routes = active.routes();

        for text in self.tables.notified.keys() {
            let Some(key) = LogKey::read(&text) else { continue };
            let Some(integration) = active.integrations(key.receiver).iter().find(|one| {
                *one.addressee.kind == *key.integration && one.addressee.index == key.index
            }) else {
                continue;
            };

            let mut view = LedgerView::read(&self.tables, &active, key.group_key, integration);
            if view.has_moved || !self.import_into(&mut view) {
                continue;
            }
            let route = routes.of_group(key.group_key, key.receiver).into_iter().next();
            let Some(route) = route.and_then(|route| routes.get(route)) else { continue };

            // A group that has finished long ago may be evicted at once.
            let is_past = view.stored.is_none() && view.ledger.is_finished();
            match view.ledger.sent.as_ref().map(|sent| sent.moment).filter(|_| is_past) {
                Some(sent) => self.cluster.put(|writer| view.write_at(self, route, writer, sent)),
                None => view.save(self, route),
            }
        }
    }

    /// Returns whether there may have been something to import.
    fn import_into(&self, view: &mut LedgerView) -> bool {
        /// Without a log entry, the imported state predates every message.
        const EARLIEST_MOMENT: Moment = Moment(2);

        let LedgerView { ledger, key, .. } = view;
        let is_new = ledger.is_new();
        let logged = self.tables.log.get_if(key, |at, stamp| ledger.lacks(at, Moment(stamp.hlc)));
        let moment = logged.as_ref().map(|logged| Moment(logged.stamp.hlc));

        if let Some(logged) = logged {
            ledger.import(logged.entry, Moment(logged.stamp.hlc));
        }
        if is_new {
            let notified = self.tables.notified.get(key);
            ledger.import_notified(&notified, moment.unwrap_or(EARLIEST_MOMENT));
        }
        is_new || moment.is_some()
    }
}
