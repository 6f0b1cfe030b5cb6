//! The claims that keep two attempts for the same group and integration apart.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{OptionFuture, join};
use tocsin_cluster::{Claim, ClaimRequest, Grant, Rank, Release, Table as _, kind};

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

    pub(super) fn release(self, how: Release) {
        self.0.into_iter().for_each(|grant| grant.release(how));
    }
}

/// Whether the last attempts of all nodes before this one have failed.
pub(super) fn all_better_failed(
    flush: &Flush,
    integration: &ActiveIntegration,
    rank: &Rank,
) -> bool {
    let has_failed = |key: &str| flush.shared.cluster.all_better_failed(key.as_bytes(), rank);
    has_failed(&destination_key(flush, integration))
        || has_failed(integration.entry_key(&flush.batch.key).text())
}

/// The group that the key of a claim belongs to.
pub(in crate::engine) fn group_key_of(claim: &[u8]) -> &str {
    keyed::split(str::from_utf8(claim).unwrap_or_default()).0
}

fn destination_key(flush: &Flush, integration: &ActiveIntegration) -> String {
    format!("{}:{:x}", flush.batch.key, integration.addressee.destination)
}
