//! The claims that keep two attempts for the same group and integration apart.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{OptionFuture, join};
use tocsin_cluster::{Claim, ClaimRequest, Grant, Release, Table as _, Turns, kind};

use crate::engine::active::integration::ActiveIntegration;
use crate::engine::flush::Flush;
use crate::engine::tables::keyed;

/// Time for recording an attempt and its outcome, beyond the write timeouts.
const HOLD_MARGIN: Duration = Duration::from_secs(5);

/// Permission for one attempt. Dropping it abandons the attempt.
pub(super) struct Permission(Vec<Grant>);

impl Permission {
    /// Claims the destination, which is the same under every configuration, and the key of the
    /// notification log, which is all that older releases and nodes with another secret claim.
    pub(super) async fn ask(flush: &Flush, integration: &ActiveIntegration) -> Option<Self> {
        let shared = &flush.shared;
        let hold = flush.policy(integration).timeout
            + shared.options.cluster.write_timeout * 2
            + HOLD_MARGIN;
        let group_key = Bytes::copy_from_slice(flush.batch.key.as_bytes());
        let claim = |key: Bytes| {
            let known = shared.tables.log.stamp(&key).map(|(stamp, _)| stamp);
            shared.cluster.claim(ClaimRequest {
                kind: kind::LOG,
                key,
                group_key: group_key.clone(),
                known,
                hold,
            })
        };

        let view = flush.ledger(integration);
        let position =
            (!view.has_moved).then(|| Bytes::copy_from_slice(view.key.text().as_bytes()));
        drop(view);
        let destination = destination_key(flush, integration).into();
        let (first, second) =
            join(claim(destination), OptionFuture::from(position.map(claim))).await;

        let begin = |claim| match claim {
            Claim::Granted(grant) => Some(grant).filter(Grant::begin),
            Claim::Busy(_) | Claim::Done => None,
        };
        [first].into_iter().chain(second).map(begin).collect::<Option<_>>().map(Self)
    }

    pub(super) fn mark_overdue(&self) {
        self.0.iter().for_each(Grant::mark_overdue);
    }

    pub(super) fn release(self, how: Release) {
        self.0.into_iter().for_each(|grant| grant.release(how));
    }
}

/// The nodes whose attempts have failed since the last success or are overdue, if there are any.
pub(super) fn turns(flush: &Flush, integration: &ActiveIntegration) -> Option<Turns> {
    let turns_of = |key: &str| flush.shared.cluster.turns_of(key.as_bytes());
    let by_position = turns_of(integration.entry_key(&flush.batch.key).text());
    let by_destination = turns_of(&destination_key(flush, integration));
    if by_position.is_none() && by_destination.is_none() {
        return None;
    }

    let view = flush.ledger(integration);
    let turns = by_position.filter(|_| !view.has_moved).or(by_destination)?;

    // The ledger also shows a success whose release has not reached this node.
    if view.ledger.attempt.is_none() { turns.after_success() } else { Some(turns) }
}

/// The group that the key of a claim belongs to.
pub(in crate::engine) fn group_key_of(claim: &[u8]) -> &str {
    keyed::split(str::from_utf8(claim).unwrap_or_default()).0
}

fn destination_key(flush: &Flush, integration: &ActiveIntegration) -> String {
    format!("{}:{:x}", flush.batch.key, integration.addressee.destination)
}
