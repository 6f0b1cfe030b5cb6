//! Applies `--notify.fallback` to a configuration.
//!
//! The integrations of a fallback become further integrations of each receiver that it stands in
//! for. There they have ledgers of their own, so the delivery rules hold for them too.

use std::sync::Arc;

use hashbrown::HashMap;
use tocsin_core::fallback::{FallbackRule, fallback_of};
use tocsin_core::nflog::FALLBACK_PREFIX;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::engine::active::integration::ActiveIntegration;
use crate::engine::tables::ledger::Addressee;

/// Appends to each receiver's integrations those of its fallback, but not the fallback's fallback.
pub(super) fn attach(
    receivers: &mut HashMap<Box<str>, Vec<ActiveIntegration>>,
    rules: &[FallbackRule],
) {
    let mut added = Vec::new();
    for (name, _) in receivers.iter().filter(|(_, integrations)| !integrations.is_empty()) {
        let fallback = fallback_of(rules, name).and_then(|fallback| receivers.get(fallback));
        added.extend(fallback.into_iter().flatten().map(|one| as_fallback(one, name)));
    }

    for integration in added {
        receivers.entry(integration.addressee.receiver.clone()).or_default().push(integration);
    }
}

fn as_fallback(integration: &ActiveIntegration, receiver: &str) -> ActiveIntegration {
    let own = &integration.addressee;
    let addressee = Addressee {
        receiver: receiver.into(),
        kind: format!("{FALLBACK_PREFIX}{}", own.kind).into(),
        index: own.index,
        destination: xxh3_64_with_seed(b"fallback", own.destination),
    };
    ActiveIntegration { addressee: Arc::new(addressee), ..integration.clone() }
}
