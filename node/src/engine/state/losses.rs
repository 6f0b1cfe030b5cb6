//! Alerts and notifications that this node has recently lost, for its findings. Failed requests and
//! refused posts have records of their own.

use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_core::time;

/// Further losses of a kind are only logged.
const LOSSES_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LossKind {
    /// A service has accepted a message for only some of its recipients.
    Recipient,
    /// A notification was given up after failures.
    Dropped,
    /// A defect has interrupted a flush or an attempt.
    Panic,
    /// `--alerts.per-alertname-limit` has refused an alert.
    NameLimit,
    /// A firing alert had expired when it arrived.
    Expired,
}

impl LossKind {
    /// Alerts are sent again within minutes, but notifications may be rare.
    fn reported_for(self) -> Duration {
        let is_about_posts = matches!(self, Self::NameLimit | Self::Expired);
        Duration::from_secs(if is_about_posts { 5 * 60 } else { 3600 })
    }
}

/// Losses of one kind and subject.
#[derive(Clone, Debug)]
pub(crate) struct Loss {
    pub(crate) kind: LossKind,
    /// The receiver, if the loss has one.
    pub(crate) subject: String,
    /// About the last loss. Holds no secret.
    pub(crate) detail: String,
    pub(crate) since: Timestamp,
    last_at: Timestamp,
}

#[derive(Default)]
pub(in crate::engine) struct Losses {
    recent: Mutex<Vec<Loss>>,
}

impl Losses {
    pub(in crate::engine) fn note(
        &self,
        kind: LossKind,
        subject: &str,
        detail: &str,
        now: Timestamp,
    ) {
        let mut recent = self.recent.lock();
        recent.retain(|loss| loss.is_recent(now));

        let detail = detail.chars().take(200).collect();
        if let Some(known) =
            recent.iter_mut().find(|one| one.kind == kind && one.subject == subject)
        {
            known.detail = detail;
            known.last_at = now;
        } else if recent.iter().filter(|one| one.kind == kind).count() < LOSSES_MAX {
            let subject = subject.to_owned();
            recent.push(Loss { kind, subject, detail, since: now, last_at: now });
        }
    }

    pub(in crate::engine) fn recent(&self, now: Timestamp) -> Vec<Loss> {
        self.recent.lock().iter().filter(|loss| loss.is_recent(now)).cloned().collect()
    }

    /// A reload may have removed the causes. Those that remain are noted again.
    pub(in crate::engine) fn clear(&self) {
        self.recent.lock().clear();
    }
}

impl Loss {
    fn is_recent(&self, now: Timestamp) -> bool {
        time::since(now, self.last_at) < self.kind.reported_for()
    }
}
