//! What a flush leaves behind: which alerts were over although no notification says so, and which of them leave the group.

use jiff::Timestamp;
use tocsin_cluster::{Stamp, kind};
use tocsin_core::label::Fingerprint;
use tocsin_core::nflog::EntryKey;
use tocsin_core::time;
use tracing::warn;

use super::Flush;
use super::evaluation::EndedMember;
use crate::client::report;
use crate::engine::tables::alerts::tombstone;
use crate::engine::write::silence_edits;

impl Flush {
    /// Remembers for each integration which alerts were over at this flush although no notification says so, and keeps what mutes hold back.
    pub(super) fn remember(&self, keys: &[EntryKey]) {
        let Self { shared, route, batch, members, .. } = self;
        let (now, tick) = (shared.clock.now(), batch.tick);
        let expires_at = shared.log_expiry(route);
        for (integration, key) in self.integrations().iter().zip(keys) {
            if self.is_notified(key) {
                continue;
            }
            let (policy, before) = (self.policy(integration), shared.tables.notified.get(key));
            let after = before.after_flush(members, &policy, tick);
            if !after.says_the_same(&shared.tables.notified.confirmed(key)) {
                shared.cluster.put(|writer| {
                    shared.tables.notified.write_found(writer, key, &after, expires_at);
                });
            }
            // An end that a mute holds back waits as long as that; one that the receiver refuses, as long as the log is kept.
            let is_recent = Some(time::sub(now, shared.options.data_retention)) < after.at;
            let is_needed = is_recent || after.due(members, &policy, tick).is_none();
            if is_needed && !after.unresolved.is_empty() && self.is_owner() {
                self.keep(key, expires_at);
            }
        }
    }

    /// Ends acknowledgements that have ended with their alerts, so that a new outage is notified.
    pub(super) async fn end_acknowledgements(&self) {
        let over = &self.found.acknowledgements_over;
        if !over.is_empty()
            && self.is_owner()
            && let Err(error) = silence_edits::expire(&self.shared, over).await
        {
            // The next flush tries again.
            warn!(group_key = %self.batch.key, error = %report(&error), "acknowledgement cannot be ended");
        }
    }

    /// Keeps the records for as long as a mute holds back what they say.
    fn keep(&self, key: &EntryKey, expires_at: Timestamp) {
        let Self { shared, active, .. } = self;
        let log = time::since(expires_at, shared.clock.now());
        let alerts = tombstone(active.largest_group_interval, shared.options.data_retention);
        shared.cluster.put(|writer| {
            writer.renew(kind::LOG, key.text().as_bytes(), log);
            writer.renew(kind::NOTIFIED, key.text().as_bytes(), log);
            for member in &self.found.ended {
                writer.renew(kind::ALERT, &member.alert.0.to_be_bytes(), alerts);
            }
        });
    }

    /// The members that leave the group: nobody is to be notified of their end any more.
    pub(super) fn removed(&self, keys: &[EntryKey]) -> Vec<(Fingerprint, Option<Stamp>)> {
        let ended = &self.found.ended;
        if ended.is_empty() {
            return Vec::new();
        }
        let integrations =
            self.integrations().iter().zip(keys).filter(|(one, _)| one.send_resolved);
        let notified: Vec<_> =
            integrations.map(|(_, key)| self.shared.tables.notified.get(key)).collect();
        let leaves = |member: &&EndedMember| {
            !notified.iter().any(|notified| notified.is_unresolved(member.hash))
        };
        ended.iter().filter(leaves).map(|member| (member.alert, member.stamp)).collect()
    }
}
