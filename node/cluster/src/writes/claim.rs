//! Claims: a node asks its peers before each attempt to notify, so that connected nodes never send the same notification at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use hashbrown::HashMap;
use parking_lot::Mutex;
use tokio::sync::{broadcast, watch};

use super::turn::{Release, TurnTable, Turns};
use crate::base::mono;
use crate::base::record::{Kind, Record, Stamp};

/// An attempt to notify that this node wants to make.
#[derive(Clone, Debug)]
pub struct ClaimRequest {
    /// Kind of the record that logs its success.
    pub kind: Kind,
    /// Key of that record; what is claimed.
    pub key: Bytes,
    /// The group's key: decides whose claim wins, as in [`crate::Cluster::rank`].
    pub group_key: Bytes,
    /// Stamp of that record when the attempt was decided.
    pub known: Option<Stamp>,
    /// How long the claim blocks others after the request was written.
    pub hold: Duration,
}

/// Result of a claim.
#[derive(Debug)]
pub enum Claim {
    /// Nobody objects: send now, then release.
    Granted(Grant),
    /// Another attempt is under way, or a node ranks before this one: wait, then decide anew.
    Busy(Busy),
    /// Another node has sent it, and its record is merged: decide anew.
    Done,
}

/// Permission for one attempt. Dropping it abandons the attempt.
#[derive(Debug)]
pub struct Grant {
    pub(crate) claims: Arc<Claims>,
    pub(crate) key: Bytes,
    pub(crate) number: u64,
    pub(crate) ended: bool,
}

impl Grant {
    /// Marks the attempt as in flight: others get `Busy` for the hold time. False: a peer with a higher score has taken the claim over; then decide
    /// anew instead of sending.
    #[must_use]
    pub fn begin(&self) -> bool {
        self.claims.sending(&self.key, self.number)
    }

    /// The request is about to be written: the hold time starts anew.
    pub fn sending(&self) {
        // A claim in flight is not taken over.
        self.claims.sending(&self.key, self.number);
    }

    /// Lets the peers try while the request runs on. This node's own claims stay refused.
    pub fn mark_overdue(&self) {
        self.claims.release(&self.key, self.number, Release::Overdue);
    }

    /// Ends the attempt and informs the peers.
    pub fn release(mut self, how: Release) {
        self.ended = true;
        self.claims.release(&self.key, self.number, how);
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        if !self.ended {
            self.claims.release(&self.key, self.number, Release::Abandoned);
        }
    }
}

/// Another node holds the claim.
#[derive(Debug)]
pub struct Busy {
    /// Id of the node that answered so.
    pub by: String,
    pub(crate) changed: watch::Receiver<u64>,
}

impl Busy {
    /// Waits until any peer releases a claim or dies, at most `bound`.
    pub async fn wait(mut self, bound: Duration) {
        // The caller decides anew in both cases.
        let _ = tokio::time::timeout(bound, self.changed.changed()).await;
    }
}

/// A claim that has ended, for the peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EndedClaim {
    pub(crate) key: Bytes,
    pub(crate) kind: Kind,
    pub(crate) how: Release,
}

/// Why it may have become this node's turn to notify.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TurnChange {
    /// A peer's attempt for this [`ClaimRequest::key`] has failed, or is overdue.
    Failed(Bytes),
    /// [`crate::Cluster::rank`] has changed, for any group.
    Ranks,
}

/// A listener that is further behind learns that it has missed some.
const TURN_CHANGES_MAX: usize = 1024;

pub(crate) struct Claims {
    open: Mutex<HashMap<Bytes, Open>>,
    turn_table: Mutex<TurnTable>,
    next: AtomicU64,
    /// Raised when a claim is released on any node, and when a member goes away.
    changed: watch::Sender<u64>,
    /// See [`crate::Cluster::turns`].
    pub(crate) turns: broadcast::Sender<TurnChange>,
    /// Informs the peers.
    on_release: Box<dyn Fn(EndedClaim) + Send + Sync>,
}

impl std::fmt::Debug for Claims {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Claims").finish_non_exhaustive()
    }
}

#[derive(Debug)]
struct Open {
    number: u64,
    kind: Kind,
    score: u64,
    node: u64,
    hold: Duration,
    /// When the request was written.
    sent_at: Option<Duration>,
}

/// A peer's claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerClaim {
    pub(crate) kind: Kind,
    pub(crate) key: Bytes,
    pub(crate) score: u64,
    pub(crate) node: u64,
    pub(crate) known: Option<Stamp>,
}

/// The answer to a peer's claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Grant,
    Busy,
    Done(Record),
}

impl Claims {
    pub(crate) fn new(own_node: u64, on_release: Box<dyn Fn(EndedClaim) + Send + Sync>) -> Self {
        Self {
            open: Mutex::default(),
            turn_table: Mutex::new(TurnTable::new(own_node)),
            next: AtomicU64::new(1),
            changed: watch::Sender::new(0),
            turns: broadcast::Sender::new(TURN_CHANGES_MAX),
            on_release,
        }
    }

    /// Opens a claim; replaces an open one of the same key.
    pub(crate) fn begin(&self, request: &ClaimRequest, score: u64, node: u64) -> u64 {
        let mut open = self.open.lock();
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (kind, hold) = (request.kind, request.hold);
        let claim = Open { number, kind, score, node, hold, sent_at: None };
        open.insert(request.key.clone(), claim);
        number
    }

    /// Answers a peer's claim; gives up this node's own one if it is pending and has a lower score.
    pub(crate) fn answer(
        &self,
        asked: &PeerClaim,
        current: Option<Record>,
        now: Duration,
    ) -> Answer {
        if let Some(record) = current
            && asked.known.is_none_or(|known| known < record.stamp)
        {
            return if is_small(&record) { Answer::Done(record) } else { Answer::Busy };
        }

        // A node that asks has no request under way, even if its last release was lost.
        self.turn_table.lock().note(&asked.key, asked.node, Release::Abandoned, now);

        let mut open = self.open.lock();
        let Some(claim) = open.get(&asked.key) else { return Answer::Grant };
        let in_flight = claim.sent_at.is_some_and(|at| now.saturating_sub(at) < claim.hold);
        let before =
            claim.sent_at.is_none() && (claim.score, claim.node) > (asked.score, asked.node);
        if in_flight || before {
            return Answer::Busy;
        }
        if claim.sent_at.is_none() {
            open.remove(&asked.key);
        }
        Answer::Grant
    }

    /// Marks the claim as in flight, unless a peer has taken it over.
    fn sending(&self, key: &Bytes, number: u64) -> bool {
        let mut open = self.open.lock();
        let claim = open.get_mut(key).filter(|claim| claim.number == number);
        claim.map(|claim| claim.sent_at = Some(mono::now())).is_some()
    }

    pub(crate) fn is_open(&self, key: &Bytes) -> bool {
        self.open.lock().contains_key(key)
    }

    pub(crate) fn holds(&self, key: &Bytes, number: u64) -> bool {
        self.open.lock().get(key).is_some_and(|claim| claim.number == number)
    }

    pub(crate) fn release(&self, key: &Bytes, number: u64, how: Release) {
        let mut open = self.open.lock();
        let Some(claim) = open.get_mut(key).filter(|claim| claim.number == number) else { return };
        let Open { kind, node, .. } = *claim;

        if how == Release::Overdue {
            claim.hold = Duration::ZERO;
        } else {
            open.remove(key);
        }
        drop(open);

        self.turn_table.lock().note(key, node, how, mono::now());
        (self.on_release)(EndedClaim { key: key.clone(), kind, how });
        self.wake_waiting();
    }

    /// Wakes all that wait for a claim: one was released, or a member is gone.
    pub(crate) fn wake_waiting(&self) {
        self.changed.send_modify(|count| *count += 1);
    }

    /// A peer released `key`.
    pub(crate) fn released(&self, key: &Bytes, node: u64, how: Release) {
        self.turn_table.lock().note(key, node, how, mono::now());

        if matches!(how, Release::Failed | Release::Overdue) {
            // Fails only when nobody listens.
            let _ = self.turns.send(TurnChange::Failed(key.clone()));
        }
        self.wake_waiting();
    }

    pub(crate) fn turns_of(&self, key: &[u8]) -> Option<Turns> {
        self.turn_table.lock().get(key)
    }

    pub(crate) fn busy(&self, by: String) -> Busy {
        Busy { by, changed: self.changed.subscribe() }
    }

    /// Attempts whose request is written and not answered yet.
    pub(crate) fn in_flight(&self) -> usize {
        self.open.lock().values().filter(|claim| claim.sent_at.is_some()).count()
    }
}

/// Whether a record goes with an answer or a release. A large one would come too late and hold up pings; the peer is told to wait, and gets it as
/// all other records.
pub(crate) fn is_small(record: &Record) -> bool {
    record.size() <= 256 * 1024
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claims() -> Arc<Claims> {
        Arc::new(Claims::new(1, Box::new(|_| {})))
    }

    fn request() -> ClaimRequest {
        ClaimRequest {
            kind: 3,
            key: Bytes::from("key"),
            group_key: Bytes::from("group"),
            known: None,
            hold: Duration::from_secs(30),
        }
    }

    fn asked(score: u64) -> PeerClaim {
        PeerClaim { kind: 3, key: Bytes::from("key"), score, node: 2, known: None }
    }

    fn grant(claims: &Arc<Claims>, number: u64) -> Grant {
        Grant { claims: Arc::clone(claims), key: Bytes::from("key"), number, ended: false }
    }

    #[test]
    fn of_two_pending_claims_the_higher_score_goes() {
        let claims = claims();
        let number = claims.begin(&request(), 10, 1);
        assert_eq!(claims.answer(&asked(9), None, mono::now()), Answer::Busy);
        assert!(grant(&claims, number).begin());
        let number = claims.begin(&request(), 10, 1);
        assert_eq!(claims.answer(&asked(11), None, mono::now()), Answer::Grant);
        assert!(!grant(&claims, number).begin());
    }

    #[test]
    fn an_overdue_attempt_holds_back_only_its_own_node() {
        let claims = claims();
        let grant = grant(&claims, claims.begin(&request(), 10, 1));
        assert!(grant.begin());
        grant.mark_overdue();

        assert_eq!(claims.answer(&asked(9), None, mono::now()), Answer::Grant);
        assert!(claims.is_open(&request().key));
    }

    #[test]
    fn a_claim_that_has_begun_is_not_taken_over() {
        let claims = claims();
        let number = claims.begin(&request(), 10, 1);
        let grant = grant(&claims, number);
        assert!(grant.begin());
        assert_eq!(claims.answer(&asked(11), None, mono::now()), Answer::Busy);
        assert!(grant.begin());
    }

    #[test]
    fn an_attempt_in_flight_is_busy_until_its_hold_ends() {
        let claims = claims();
        let number = claims.begin(&request(), 10, 1);
        let grant = grant(&claims, number);
        grant.sending();
        let now = mono::now();
        assert_eq!(claims.answer(&asked(99), None, now), Answer::Busy);
        let later = now + Duration::from_secs(31);
        assert_eq!(claims.answer(&asked(9), None, later), Answer::Grant);
        assert_eq!(claims.in_flight(), 1);
        grant.release(Release::Ok);
        assert_eq!(claims.answer(&asked(9), None, now), Answer::Grant);
    }

    #[test]
    fn a_newer_record_is_the_answer() {
        let record = Record {
            kind: 3,
            key: Bytes::from("key"),
            stamp: Stamp { rank: 0, hlc: 5, node: 1 },
            expires_at_ms: 9,
            body: Bytes::new(),
        };
        let knows = PeerClaim { known: Some(record.stamp), ..asked(1) };
        let claims = claims();
        let now = mono::now();
        assert_eq!(claims.answer(&knows, Some(record.clone()), now), Answer::Grant);
        let large = Record { body: vec![0; 1 << 20].into(), ..record.clone() };
        assert_eq!(claims.answer(&knows, Some(large.clone()), now), Answer::Grant);
        assert_eq!(claims.answer(&asked(1), Some(large), now), Answer::Busy);
        assert_eq!(claims.answer(&asked(1), Some(record.clone()), now), Answer::Done(record));
    }

    #[test]
    fn asking_for_a_claim_clears_no_failure() {
        let claims = claims();
        claims.released(&request().key, 2, Release::Failed);
        claims.answer(&asked(1), None, mono::now());

        assert!(claims.turns_of(b"key").is_some());
    }

    #[test]
    fn a_dropped_grant_is_abandoned_and_wakes_waiting_claims() {
        let told = Arc::new(Mutex::new(Vec::new()));
        let sink = Arc::clone(&told);
        let claims = Arc::new(Claims::new(
            1,
            Box::new(move |ended| {
                sink.lock().push(ended.how);
            }),
        ));
        let number = claims.begin(&request(), 10, 1);
        let busy = claims.busy("b".into());
        drop(grant(&claims, number));
        assert_eq!(*told.lock(), vec![Release::Abandoned]);
        assert!(busy.changed.has_changed().unwrap());
    }
}
