//! Counts the cards that the cluster sends to each Teams workflow. A workflow accepts every card,
//! but posts only some.
//!
//! The times of a workflow's last cards are one replicated record, which a node changes under a
//! claim. The count therefore holds for all nodes together, and across restarts.
//!
//! Source: learn.microsoft.com/connectors/teams, "Throttling Limits".

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use prost::Message;
use tocsin_cluster::{Claim, ClaimRequest, Cluster, Draft, Durability, Release, kind};
use tokio::sync::Semaphore;

const CARDS_MAX: usize = 25;
/// Resolutions, repeats and catch-ups leave this many cards for new alerts.
const CARDS_RESERVED: usize = 5;
/// Five minutes, and the time that a card may take to arrive.
const PERIOD_MS: i64 = 305_000;
/// A node waits this long for a peer's claim, and then changes the record anyway.
const CLAIM_WAIT_MAX: Duration = Duration::from_secs(3);
const CLAIM_PAUSE: Duration = Duration::from_millis(10);

/// The stored form of a workflow's cards.
#[derive(Message)]
struct CardsBody {
    #[prost(int64, repeated, tag = "1")]
    sent_at_ms: Vec<i64>,
}

/// All receivers of a node share the counts, also over a reload. Nothing is counted before the node
/// has its cluster.
#[derive(Debug)]
pub struct CardCounts {
    cluster: OnceLock<Weak<Cluster>>,
    /// Queues this node's changes, so that only one of them competes for a claim.
    turn: Semaphore,
}

impl Default for CardCounts {
    fn default() -> Self {
        Self { cluster: OnceLock::new(), turn: Semaphore::new(1) }
    }
}

impl CardCounts {
    pub(crate) fn attach(&self, cluster: &Arc<Cluster>) {
        self.cluster.get_or_init(|| Arc::downgrade(cluster));
    }

    /// Counts a card that is about to be sent, unless the workflow would drop it.
    pub(crate) async fn take(&self, workflow: &str, is_news: bool, now: Timestamp) -> bool {
        let max = if is_news { CARDS_MAX } else { CARDS_MAX - CARDS_RESERVED };

        self.change(workflow, now, |cards| {
            cards.push(now.as_millisecond());
            cards.len() <= max
        })
        .await
    }

    /// Forgets a card that the workflow has not accepted. `taken_at` is the time of [`Self::take`].
    pub(crate) async fn give_back(&self, workflow: &str, taken_at: Timestamp) {
        self.change(workflow, taken_at, |cards| {
            let index = cards.iter().position(|at| *at == taken_at.as_millisecond());
            index.map(|index| cards.remove(index)).is_some()
        })
        .await;
    }

    /// Stores the cards as `edit` leaves them, if it returns true. Returns the same.
    async fn change(
        &self,
        workflow: &str,
        now: Timestamp,
        edit: impl Fn(&mut Vec<i64>) -> bool,
    ) -> bool {
        let Some(cluster) = self.cluster.get().and_then(Weak::upgrade) else { return true };
        let key = Bytes::copy_from_slice(workflow.as_bytes());
        let now_ms = now.as_millisecond();

        let _turn = self.turn.acquire().await;
        let give_up_at = tokio::time::Instant::now() + CLAIM_WAIT_MAX;
        loop {
            let stored = cluster.read(kind::CARDS, &key);
            let known = stored.as_ref().map(|record| record.stamp);
            let body = stored.and_then(|record| CardsBody::decode(record.body).ok());
            let mut cards = body.unwrap_or_default();
            cards.sent_at_ms.retain(|at| at.abs_diff(now_ms) < PERIOD_MS.unsigned_abs());
            if !edit(&mut cards.sent_at_ms) {
                return false;
            }

            let request = ClaimRequest {
                kind: kind::CARDS,
                key: key.clone(),
                group_key: key.clone(),
                known,
                hold: CLAIM_WAIT_MAX,
            };
            let grant = match cluster.claim(request).await {
                Claim::Granted(grant) if grant.begin() => Some(grant),
                _ if give_up_at <= tokio::time::Instant::now() => None,
                _ => {
                    tokio::time::sleep(CLAIM_PAUSE).await;
                    continue;
                }
            };

            let draft = Draft {
                kind: kind::CARDS,
                key,
                rank: 0,
                expires_at_ms: now_ms + PERIOD_MS,
                body: cards.encode_to_vec().into(),
            };
            cluster.write(Durability::Log, |writer| writer.put(draft)).await;
            grant.into_iter().for_each(|grant| grant.release(Release::Ok));
            return true;
        }
    }
}
