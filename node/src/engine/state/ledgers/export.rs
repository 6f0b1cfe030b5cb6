//! The notification log for an Alertmanager that takes over. It says what receivers know now, which
//! may differ from their last messages: an episode can end without one.

use std::sync::Arc;

use hashbrown::HashSet;
use jiff::Timestamp;
use tocsin_core::nflog::{Entry, EntryKey};
use xxhash_rust::xxh3::xxh3_64;

use super::{LedgerView, receivers};
use crate::engine::active::ActiveConfig;
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::state::Shared;

/// An entry with its key and its expiry.
type Exported = (EntryKey, Entry, Timestamp);

impl Shared {
    /// Reads the tables while it is consumed.
    pub(in crate::engine::state) fn exported_log<'a>(
        &'a self,
        active: &'a ActiveConfig,
    ) -> impl Iterator<Item = Exported> + 'a {
        let of_group = move |group_key: Arc<str>| {
            let names = receivers(&self.tables, active, &group_key);
            let integrations = names.into_iter().flat_map(|name| active.integrations(name));
            Vec::from_iter(integrations.filter_map(|integration| {
                let view = LedgerView::read(&self.tables, active, &group_key, integration);
                let key = view.key.clone();

                // The log's entry under a key that has moved is that of another integration.
                let has_moved = view.has_moved;
                let entry = self.exported_entry(active, &group_key, integration, view);
                (entry.is_some() || has_moved).then_some((key, entry))
            }))
        };
        let known = self.tables.ledgers.groups().into_iter().flat_map(of_group);

        // Entries without a ledger, such as those of removed receivers, stay as they are.
        let logged = self.tables.log.all().map(|(key, logged)| {
            let expires_at = Timestamp::from_millisecond(logged.expires_at_ms).unwrap_or_default();
            (key, Some((logged.entry, expires_at)))
        });

        let mut seen = HashSet::new();
        let first =
            known.chain(logged).filter(move |(key, _)| seen.insert(xxh3_64(key.text().as_bytes())));
        first.filter_map(|(key, entry)| entry.map(|(entry, expires_at)| (key, entry, expires_at)))
    }

    fn exported_entry(
        &self,
        active: &ActiveConfig,
        group_key: &str,
        integration: &ActiveIntegration,
        LedgerView { ledger, key, has_moved, .. }: LedgerView,
    ) -> Option<(Entry, Timestamp)> {
        let sent = ledger.sent.clone()?;
        let logged = self
            .tables
            .log
            .get(&key)
            .filter(|logged| !has_moved || logged.entry.timestamp == sent.at);

        // Alertmanager sends a resolution that is still owed only for an alert in this list.
        let listed =
            HashSet::<_>::from_iter(logged.iter().flat_map(|one| &one.entry.firing).copied());
        let awaits_end =
            |hash| integration.send_resolved && ledger.is_open(hash) && listed.contains(&hash);
        let firing =
            Vec::from_iter(ledger.needed().filter(|hash| ledger.knows(*hash) || awaits_end(*hash)));

        let (before, expires_at) = match logged {
            Some(logged) => (
                [logged.entry.resolved, logged.entry.firing].concat(),
                Timestamp::from_millisecond(logged.expires_at_ms).ok()?,
            ),
            None => {
                let routes = active.routes();
                let route = routes.of_group(group_key, key.receiver()).into_iter().next()?;
                (Vec::new(), self.log_expiry(routes.get(route).filter(|_| !firing.is_empty())?))
            }
        };

        let is_firing = HashSet::<_>::from_iter(firing.iter().copied());
        let resolved = before.into_iter().filter(|hash| !is_firing.contains(hash)).collect();
        let entry =
            Entry { timestamp: sent.at, flush_at: sent.tick, firing, resolved, data: sent.data };
        Some((entry, expires_at))
    }
}
