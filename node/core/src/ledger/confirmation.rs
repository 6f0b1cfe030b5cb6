//! Which alerts the receiver has confirmed. People are told this, and only the catch-up of a missed
//! outage depends on it.

use jiff::Timestamp;

use super::{Ledger, Moment, Row};
use crate::label::AlertHash;

impl Ledger {
    /// When the receiver last confirmed a firing message that lists the alert.
    ///
    /// `since` is when the alert last began to fire. A confirmation from before that time counts
    /// only if the receiver had not been given the alert's end by then, as in a short flap.
    #[must_use]
    pub fn notified_at(&self, hash: AlertHash, since: Timestamp) -> Option<Timestamp> {
        let sent = self.sent.as_ref()?;
        let row = self.rows.get(&hash).filter(|row| row.notified > Moment::NEVER)?;
        let since = Moment::at(since);

        // The close of a catch-up also resolves an alert that has fired again, and is still owed.
        let was_cleared_later = row.cleared >= since && !row.is_owed();
        let counts = row.notified >= since || row.notified > row.closed || was_cleared_later;

        counts.then(|| if row.notified == sent.moment { sent.at } else { row.notified.time() })
    }

    /// Whether a redirect has lost the last message, and with it the alert's last notification.
    #[must_use]
    pub fn has_lost(&self, hash: AlertHash, since: Timestamp) -> bool {
        let is_lost = |row: &Row| {
            let was_listed = row.discharged > Moment::NEVER && row.notified < row.opened;
            row.is_known() || (was_listed && (row.is_open() || row.opened >= Moment::at(since)))
        };

        self.sent.as_ref().is_some_and(|sent| sent.is_lost)
            && self.rows.get(&hash).is_some_and(is_lost)
    }

    /// Adds no row and touches none, so that the rules of delivery see no difference.
    pub(super) fn note_confirmed(&mut self, firing: &[AlertHash], moment: Moment) {
        for hash in firing {
            if let Some(row) = self.rows.get_mut(hash) {
                row.notified = row.notified.max(moment);
            }
        }
    }
}

impl Row {
    /// Moves `closed`, because the receiver got the alert's end at `moment`, or gets no end.
    pub(super) fn close(&mut self, closed: Moment, moment: Moment) {
        if self.closed < self.notified && self.notified <= closed {
            self.cleared = self.cleared.max(moment);
        }
        self.closed = closed;
    }

    /// The likely value of `notified` in a row of a release up to 1.4.0, which stores none.
    /// `confirmed_at` is the moment of the ledger's last confirmed message.
    #[must_use]
    pub fn inferred_notified(&self, confirmed_at: Moment) -> Moment {
        if self.is_known() || (self.is_open() && self.is_pinned_to_incident(confirmed_at)) {
            return confirmed_at;
        }

        // A muted or resolved alert is no longer known, but its last attempt has been confirmed.
        let is_discharged =
            self.discharged > Moment::NEVER && (self.discharged >= self.closed || !self.is_owed());
        if is_discharged && (self.discharged..=confirmed_at).contains(&self.opened) {
            self.opened
        } else {
            Moment::NEVER
        }
    }
}
