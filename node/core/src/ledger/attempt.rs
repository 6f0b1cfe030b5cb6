//! The effect on a ledger of sending a message.

use jiff::Timestamp;

use super::{Confirmed, Failure, Ledger, Moment, Unconfirmed};
use crate::label::AlertHash;
use crate::nflog::Entry;
use crate::notification::Content;
use crate::notified::Notified;

impl Ledger {
    /// The last attempt, while it has no outcome.
    #[must_use]
    pub fn pending_attempt(&self) -> Option<&Unconfirmed> {
        self.attempt.as_ref().filter(|attempt| attempt.failure.is_none())
    }

    /// Records an attempt before it is made. Returns the previous attempt if that has no outcome.
    pub fn begin(
        &mut self,
        content: &Content,
        node: &str,
        at: Timestamp,
        moment: Moment,
    ) -> Option<Unconfirmed> {
        // If these fire again, that is news, whatever the other side of a partition has sent.
        for hash in content.catch_up.iter().chain(&content.resolved) {
            self.update(*hash, moment, |row| row.episode = row.episode.max(moment));
        }

        self.mark_incident(&content.firing, moment);
        // A live alert that no flush has owed yet is listed too, but a failure makes it no debt.
        for hash in &content.firing {
            if !self.rows.contains_key(hash) {
                self.update(*hash, moment, |row| row.touched = moment);
            }
        }

        let orphan = self.pending_attempt().cloned();
        self.merge_attempt(Unconfirmed {
            moment,
            at,
            node: node.into(),
            reason: content.reason,
            firing: sorted(&content.firing),
            resolved: u32::try_from(content.resolved.len()).unwrap_or(u32::MAX),
            failure: None,
        });

        self.assert_invariants();
        orphan
    }

    /// Records that the attempt of `moment` has failed.
    pub fn fail(&mut self, content: &Content, moment: Moment, failure: Failure) {
        if failure == Failure::Unknown {
            self.replace_view(&content.firing, moment);
            self.note_catch_up(content, moment);
        }
        if let Some(attempt) = self.attempt.as_mut().filter(|attempt| attempt.moment == moment) {
            attempt.failure = Some(failure);
            attempt.firing.clear();
        }

        self.assert_invariants();
    }

    /// Records that the receiver has accepted a message.
    pub fn confirm(&mut self, content: &Content, message: Confirmed) {
        self.note_catch_up(content, message.moment);
        self.accept(&content.firing, &content.resolved, message);
    }

    fn accept(&mut self, firing: &[AlertHash], resolved: &[AlertHash], message: Confirmed) {
        let moment = message.moment;
        self.replace_view(firing, moment);

        for hash in firing {
            self.update(*hash, moment, |row| {
                // An episode or a debt from after the message stays.
                if row.episode < moment {
                    row.owe();
                }
                if row.owed < moment {
                    row.discharged = row.discharged.max(row.owed);
                }
            });
        }
        self.note_confirmed(firing, moment);

        for hash in resolved {
            self.update(*hash, moment, |row| {
                row.close(row.closed.max(row.opened.min(moment)), moment);
            });
        }
        self.merge_sent(Some(message));
        self.merge_streak(None);

        self.assert_invariants();
    }

    /// Whether a log entry, written at `moment`, is a message that the ledger lacks.
    #[must_use]
    pub fn lacks(&self, sent_at: Timestamp, moment: Moment) -> bool {
        self.sent.as_ref().is_none_or(|sent| sent.moment < moment && sent.at != sent_at)
    }

    /// Takes an entry of the notification log as a confirmed message.
    pub fn import(&mut self, entry: Entry, moment: Moment) {
        // Otherwise the entry has only overtaken the ledger that its sender wrote with it.
        let is_foreign = self.attempt.as_ref().is_none_or(|attempt| attempt.moment != moment);
        if is_foreign {
            for hash in &entry.resolved {
                self.update(*hash, moment, |row| {
                    if row.owed < moment {
                        row.waive(moment);
                    }
                });
            }
        }

        let Entry { timestamp: at, flush_at: tick, firing, resolved, data } = entry;
        let message = Confirmed { moment, at, tick, is_partial: false, is_lost: false, data };
        self.accept(&firing, &resolved, message);
    }

    /// Adds what a release without ledgers stored beside the log entry of `moment`.
    pub fn import_notified(&mut self, notified: &Notified, moment: Moment) {
        self.replace_view(&notified.firing, moment);

        // These alerts are open, but outside the incident, because only an earlier message has them.
        let earlier_message = moment.previous();
        self.open(&notified.unresolved, earlier_message);
    }

    /// A message that lists only these alerts as firing may have replaced what the receiver knew.
    fn replace_view(&mut self, firing: &[AlertHash], moment: Moment) {
        let listed = sorted(firing);
        for (hash, row) in &mut self.rows {
            if row.is_known() && row.opened <= moment && listed.binary_search(hash).is_err() {
                row.end_episode(moment);
                row.touched = row.touched.max(moment);
            }
        }
        self.open(firing, moment);
    }
}

fn sorted(hashes: &[AlertHash]) -> Vec<AlertHash> {
    let mut hashes = hashes.to_vec();
    hashes.sort_unstable();
    hashes
}
