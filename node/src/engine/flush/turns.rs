//! Wakes deliveries that wait for their turn among the nodes, when it may have come.

use std::time::Duration;

use tocsin_cluster::TurnChange;
use tokio::sync::broadcast::error::TryRecvError;

use super::Topic;
use crate::engine::state::Shared;

/// The least time from a peer's failed attempt until a delivery looks whether it is its turn: the peer's record of the attempt arrives meanwhile.
const TURN_DELAY: Duration = Duration::from_millis(100);

/// Never ends.
pub(in crate::engine) async fn follow_turns(shared: &Shared) {
    let mut turns = shared.cluster.turns();
    loop {
        // `None`: some were missed.
        let mut changes = vec![turns.recv().await.ok()];
        changes.extend((0..turns.len()).map_while(|_| match turns.try_recv() {
            Err(TryRecvError::Empty | TryRecvError::Closed) => None,
            change => Some(change.ok()),
        }));
        tokio::time::sleep(TURN_DELAY).await;
        for change in changes {
            shared.active.load().waiting.wake(match change {
                Some(TurnChange::Failed(key)) => Topic::failure(&key),
                Some(TurnChange::Ranks) | None => Topic::RANKS,
            });
        }
    }
}
