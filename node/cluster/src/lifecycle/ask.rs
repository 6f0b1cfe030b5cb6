//! Messages to all peers and their answers: claims, releases, goodbye.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::base::{mono, record};
use crate::core::{Core, Replica};
use crate::members::owner;
use crate::wire::message::{self, ClaimAnswer, KeyStamp, Message};
use crate::writes::claim::{self, Claim, ClaimRequest, EndedClaim, Grant};
use crate::writes::turn::Release;

/// Slow peers get this fraction of the time to answer a claim. Never none: one of them may be sending.
const SLOW_SHARE: u32 = 5;
/// How long a leaving node waits until peers have all records.
const LEAVE_FLUSH_TIME: Duration = Duration::from_secs(5);
/// How long it then waits for answers to `Leave`.
const LEAVE_ACK_TIME: Duration = Duration::from_secs(1);

impl Core {
    /// Asks on the cluster's runtime: the caller's timers may be simulated.
    pub(crate) async fn claim(self: &Arc<Self>, request: ClaimRequest) -> Claim {
        if self.claims.is_open(&request.key) {
            return Claim::Busy(self.claims.busy(self.identity.id.clone()));
        }

        let core = Arc::clone(self);
        match self.net.runtime.get() {
            // Without peers the change of thread would cost more than the claim.
            Some(_) if !self.options.claim_wait.is_zero() && !self.net.has_controls() => {
                self.counts.claim_time.observe(0.0);
                self.counts.claims_granted.inc();
                Claim::Granted(self.begin_claim(&request))
            }
            Some(runtime) if !self.options.claim_wait.is_zero() => {
                let (claimed, began) = (request.clone(), self.begin_claim(&request));
                let asked = runtime.spawn(async move { core.ask(request).await });
                // No answers mean no objection.
                self.decide(&claimed, began, asked.await.unwrap_or_default())
            }
            _ => {
                self.counts.claims_granted.inc();
                Claim::Granted(self.begin_claim(&request))
            }
        }
    }

    fn begin_claim(&self, request: &ClaimRequest) -> Grant {
        let score = owner::score(self.node, &request.group_key);
        let number = self.claims.begin(request, score, self.node);
        let claims = Arc::clone(&self.claims);
        Grant { claims, key: request.key.clone(), number, ended: false }
    }

    /// Asks all connected peers; returns the answers that came in time.
    async fn ask(&self, request: ClaimRequest) -> Vec<(String, ClaimAnswer)> {
        let begun = mono::now();
        let id = self.net.next_claim.fetch_add(1, Ordering::Relaxed);
        let (tx, mut rx) = mpsc::channel(64);
        self.net.answers.lock().insert(id, tx);
        let question = Message::Claim(message::WireClaim {
            id,
            kind: request.kind,
            key: request.key,
            score: owner::score(self.node, &request.group_key),
            known: request.known.map(|stamp| KeyStamp::new(Bytes::new(), stamp)),
            node: self.node,
        });
        let mut silent = self.net.send_to_all(&question);
        let slow = self.net.slow();
        let mut answers = Vec::new();
        let (timeout, slow_timeout) = self.claim_timeouts(&silent);
        for (slow_too, bound) in [(false, timeout), (true, slow_timeout)] {
            let all = async {
                while silent.iter().any(|id| slow_too || !slow.contains(id))
                    && let Some((by, answer)) = rx.recv().await
                {
                    silent.retain(|id| *id != by);
                    answers.push((by, answer));
                }
            };
            // A peer that does not answer in time does not object.
            let _ = tokio::time::timeout((begun + bound).saturating_sub(mono::now()), all).await;
        }
        self.net.mark_slow(silent.into_iter());
        self.net.answers.lock().remove(&id);
        self.counts.claim_time.observe(mono::now().saturating_sub(begun).as_secs_f64());
        answers
    }

    /// How long to wait for responses, and how long for those of peers that count as slow.
    fn claim_timeouts(&self, asked: &[String]) -> (Duration, Duration) {
        let wait = self.options.claim_wait;
        let now = mono::now();
        let members = self.members.lock();
        let peers = || asked.iter().filter_map(|id| members.peers.get(id));

        let timeout = peers().map(|peer| peer.claim_timeout(wait, now)).max().unwrap_or(wait);
        // With less than a round trip, a distant peer would count as slow for ever.
        let round_trip = peers().filter_map(|peer| peer.round_trip).max().unwrap_or_default();
        (timeout, timeout.min(wait / SLOW_SHARE + round_trip))
    }

    /// Whether the notification was logged after the decision to claim it.
    fn is_logged(&self, request: &ClaimRequest) -> bool {
        let record = self.state.read(request.kind, &request.key);
        record.is_some_and(|record| request.known.is_none_or(|known| known < record.stamp))
    }

    fn decide(
        &self,
        request: &ClaimRequest,
        grant: Grant,
        answers: Vec<(String, ClaimAnswer)>,
    ) -> Claim {
        let mut busy = None;
        for (by, answer) in answers {
            if let Some(Ok((records, _))) = answer.done.map(record::decode) {
                self.receive(records);
                // Such a peer pushes nothing, so the notification's other records need a sync.
                if self.view.borrow().members.iter().any(|one| one.is_one_way && one.name == by) {
                    self.net.rounds.set_due(&by);
                }
            } else if answer.busy {
                busy = Some(by);
            }
        }
        if self.is_logged(request) {
            self.counts.claims_done.inc();
            return Claim::Done;
        }
        if busy.is_none() && self.claims.holds(&request.key, grant.number) {
            self.counts.claims_granted.inc();
            return Claim::Granted(grant);
        }
        self.counts.claims_busy.inc();
        // Released first: `Busy` waits for the release of another claim.
        drop(grant);
        Claim::Busy(self.claims.busy(busy.unwrap_or_default()))
    }

    /// Sends the release of a claim to all peers.
    pub(crate) fn send_release(&self, ended: EndedClaim) {
        if !self.net.has_controls() {
            return;
        }
        let record = (ended.how == Release::Ok)
            .then(|| self.state.read(ended.kind, &ended.key))
            .flatten()
            .filter(claim::is_small)
            .map(|record| record::batch([&record]));
        self.net.send_to_all(&Message::Release(message::WireRelease {
            kind: ended.kind,
            key: ended.key,
            failed: ended.how == Release::Failed,
            overdue: ended.how == Release::Overdue,
            sent: ended.how == Release::Ok,
            record,
        }));
    }

    /// Waits until peers have all records, then sends `Leave` to all.
    pub(crate) async fn announce_leave(self: &Arc<Self>) {
        let Some(runtime) = self.net.runtime.get() else { return };
        let core = Arc::clone(self);
        let goodbye = runtime.spawn(async move {
            let now = mono::now;
            let until = now() + LEAVE_FLUSH_TIME;
            let lags = || {
                core.links().iter().any(|link| {
                    link.answers(now(), LEAVE_FLUSH_TIME) && !link.facts(now()).lag.is_zero()
                })
            };
            while lags() && now() < until {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            core.net.closing.cancel();
            let leave = message::Leave { reason: "stopping".into() };
            let told = core.net.send_to_all(&Message::Leave(leave));
            let acked = async {
                for _ in told {
                    core.net.leave_acks.notified().await;
                }
            };
            // A peer that does not answer notices the closed connection.
            let _ = tokio::time::timeout(LEAVE_ACK_TIME, acked).await;
        });
        // Fails only when the runtime has ended.
        let _ = goodbye.await;
    }
}
