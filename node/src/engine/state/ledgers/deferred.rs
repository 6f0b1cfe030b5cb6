//! Owes again the mails whose deferred recipients were lost with the process that held them.

use crate::engine::state::Shared;
use crate::engine::state::ledgers::LedgerView;

impl Shared {
    /// Runs at the start. A node that has lost its directory returns under another name, so the
    /// mails of absent nodes count too.
    pub(in crate::engine) fn owe_deferred_mails(&self) {
        let active = self.active.load_full();
        let members = self.cluster.view();
        let is_held = |node: &str| members.present().any(|one| !one.me && one.name == *node);

        for key in self.tables.ledgers.groups() {
            for stored in self.tables.ledgers.of_group(&key) {
                if stored.decode().deferred_by().is_none_or(is_held) {
                    continue;
                }

                let addressee = &stored.addressee;
                let mut integrations = active.integrations(&addressee.receiver).iter();
                let integration = integrations.find(|one| one.addressee == *addressee);
                let routes = active.routes().of_group(&key, &addressee.receiver);
                let route = routes.first().and_then(|index| active.routes().get(*index));

                if let Some((integration, route)) = integration.zip(route) {
                    let mut view = LedgerView::read(&self.tables, &active, &key, integration);
                    view.ledger.owe_deferred(self.next_moment());
                    view.save(self, route);
                }
            }
        }
    }
}
