//! Alerts and notifications that this node has recently lost, for its findings. Failed requests and
//! refused posts have records of their own.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_core::alert::{Alert, Times};
use tocsin_core::label::Fingerprint;
use tocsin_core::time;

/// Further losses of a kind are only logged.
const LOSSES_MAX: usize = 5;
const SUSPECTS_MAX: usize = 1024;
const SUSPECTED_FOR: Duration = Duration::from_secs(15 * 60);
/// A script may resend a resolution with the present time as its end.
const LAG_MIN: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LossKind {
    /// A receiver has moved, and the redirected request had no body.
    Redirect,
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
    suspects: Mutex<BTreeMap<Fingerprint, Suspect>>,
}

/// An alert whose past end has advanced. Two senders of one resolution can cause that once.
struct Suspect {
    starts_at: Timestamp,
    ends_at: Timestamp,
    advances: u32,
    advanced_at: Timestamp,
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

    /// Notes a loss if the alert's end is past and keeps advancing, as with a sender whose clock is
    /// behind. A resolution that is sent again keeps its end.
    pub(in crate::engine) fn observe_post(
        &self,
        fingerprint: Fingerprint,
        posted: &Alert,
        stored: impl FnOnce() -> Option<Times>,
        now: Timestamp,
    ) {
        let lag = time::since(now, posted.ends_at);
        let advances =
            |stored: Times| stored.ends_at <= stored.received_at && stored.ends_at < posted.ends_at;
        if lag < LAG_MIN || !stored().is_some_and(advances) {
            return;
        }

        if self.count_advance(fingerprint, posted, now) >= 3 {
            let name = posted.labels.get("alertname");
            let detail = format!("The end time of {name:?} was {} in the past.", time::span(lag));
            self.note(LossKind::Expired, "", &detail, now);
        }
    }

    fn count_advance(&self, fingerprint: Fingerprint, posted: &Alert, now: Timestamp) -> u32 {
        let Alert { starts_at, ends_at, .. } = *posted;
        let first = || Suspect { starts_at, ends_at, advances: 1, advanced_at: now };

        let mut suspects = self.suspects.lock();
        if suspects.len() >= SUSPECTS_MAX && !suspects.contains_key(&fingerprint) {
            // The suspects are a sample. Freeing one place is enough, and takes constant time.
            let is_stale = |one: &Suspect| time::since(now, one.advanced_at) > SUSPECTED_FOR;
            let next = suspects.range(fingerprint..).next().filter(|(_, one)| is_stale(one));
            let Some(stale) = next.map(|(stale, _)| *stale) else { return 0 };
            suspects.remove(&stale);
        }

        let suspect = suspects.entry(fingerprint).or_insert_with(first);
        if suspect.ends_at < ends_at {
            let advances = if suspect.starts_at == starts_at { suspect.advances + 1 } else { 1 };
            *suspect = Suspect { advances: advances.min(3), ..first() };
        }
        if suspect.advanced_at == now { suspect.advances } else { 0 }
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
