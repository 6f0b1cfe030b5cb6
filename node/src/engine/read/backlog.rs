//! Counts the alerts on their way to receivers, for the health report.

use hashbrown::{HashMap, HashSet};
use tocsin_core::nflog::integration_name;
use tocsin_service::health::Flow;

use crate::engine::state::Shared;

#[derive(Debug, Default)]
pub(crate) struct Backlog {
    pub(crate) flow: Flow,
    /// The number of alerts owed, by the names of receiver and integration.
    pub(crate) owed: HashMap<(String, String), usize>,
}

impl Shared {
    pub(in crate::engine) fn backlog(&self) -> Backlog {
        let mut by_addressee = HashMap::<_, HashSet<u64>>::new();
        let ledgers = &self.tables.ledgers;
        for stored in ledgers.groups().iter().flat_map(|group| ledgers.of_group(group)) {
            let ledger = stored.decode();
            let alerts = ledger.rows.keys().filter(|alert| ledger.owes(**alert));
            by_addressee.entry(stored.addressee).or_default().extend(alerts);
        }

        // Ledgers outlive the integrations that a reload removes.
        let active = self.active.load_full();
        by_addressee.retain(|addressee, _| {
            active.integrations(&addressee.receiver).iter().any(|one| one.addressee == *addressee)
        });

        let mut owed = HashMap::new();
        let mut sending = HashSet::<u64>::new();
        let mut failing = HashSet::<u64>::new();
        for (addressee, alerts) in by_addressee {
            let integration = integration_name(&addressee.kind, addressee.index);
            owed.insert((addressee.receiver.to_string(), integration), alerts.len());

            match self.tables.history.latest_of(&addressee).and_then(|latest| latest.failing) {
                Some(_) => failing.extend(alerts),
                None => sending.extend(alerts),
            }
        }

        let alerts = self.totals().alerts.unwrap_or_default();
        let flow = Flow {
            firing: alerts.active + alerts.suppressed + alerts.unprocessed,
            muted: alerts.suppressed,
            pending: alerts.unprocessed + sending.difference(&failing).count() as u64,
            failing: failing.len() as u64,
        };
        Backlog { flow, owed }
    }
}
