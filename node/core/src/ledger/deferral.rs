//! A mail that some recipients have got, while the server has deferred others.
//!
//! Only the sender's memory holds the deferred mail. The ledger names that node among the data of
//! its last message, so that the message is owed again, to all recipients, once the mail is lost.

use super::{Confirmed, Ledger, Moment};
use crate::nflog::DataValue;
use crate::time;

/// The key in [`super::Confirmed::data`] whose value names the node with the deferred mail.
pub const DEFERRED_BY: &str = "deferredBy";

impl Ledger {
    /// The node that holds a deferred mail, if one does.
    #[must_use]
    pub fn deferred_by(&self) -> Option<&str> {
        match self.sent.as_ref()?.data.get(DEFERRED_BY)? {
            DataValue::Text(node) => Some(node),
            _ => None,
        }
    }

    /// The deferred mail has arrived, or has been given up.
    pub fn end_deferral(&mut self) {
        if let Some(sent) = &mut self.sent
            && sent.data.remove(DEFERRED_BY).is_some()
        {
            sent.mark_revised();
        }
    }

    /// The deferred mail is lost, so the alerts of the last firing message are owed again.
    pub fn owe_deferred(&mut self, moment: Moment) {
        let last = self.rows.values().map(|row| row.notified).max().unwrap_or_default();
        let listed =
            self.rows.iter().filter(|(_, row)| row.notified == last && last > Moment::NEVER);

        for hash in Vec::from_iter(listed.map(|(hash, _)| *hash)) {
            self.update(hash, moment, |row| {
                row.end_episode(moment);
                row.owe();
            });
        }
        self.end_deferral();
    }
}

impl Confirmed {
    /// Makes this version of the message win a merge. The stored message has no revision number, so
    /// its time serves as one.
    fn mark_revised(&mut self) {
        self.at = time::just_after(self.at);
    }
}
