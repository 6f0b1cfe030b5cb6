//! Faults in what the simulation supplies to a node: each is noticed within a few seeds.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use super::{claims, records, sim};
use crate::{Malformed, OpaqueTable, Record, Stamp, Table};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// Writes are answered without the acknowledgement of a peer.
    NoAck,
    /// A write may expire before the record that it replaces.
    ExpiryFalls,
    /// Claims ignore what was notified while peers were asked.
    NoFreshLook,
}

thread_local! {
    /// The fault of the simulation that runs on this thread.
    static PLANTED: Cell<Option<Fault>> = const { Cell::new(None) };
}

pub(super) fn is_planted(fault: Fault) -> bool {
    PLANTED.get() == Some(fault)
}

/// The table of a simulated node.
pub(super) struct SimTable(pub(super) Arc<OpaqueTable>);

impl Table for SimTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        let (stamp, expires_at_ms) = self.0.stamp(key)?;
        Some((stamp, if is_planted(Fault::ExpiryFalls) { i64::MIN } else { expires_at_ms }))
    }

    fn put(&self, record: &Record, local: bool) -> Result<(), Malformed> {
        self.0.put(record, local)
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        self.0.read(key)
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        self.0.walk(visit);
    }

    fn remove(&self, key: &[u8]) {
        self.0.remove(key);
    }
}

/// One of the first `seeds` runs must fail.
#[track_caller]
fn check<F: Future<Output = ()>>(fault: Fault, seeds: u64, run: impl Fn(u64) -> F) {
    PLANTED.set(Some(fault));
    let fails =
        |seed: &u64| catch_unwind(AssertUnwindSafe(|| sim::run(*seed, run(*seed)))).is_err();
    let found = (0..seeds).find(fails);
    PLANTED.set(None);
    assert!(found.is_some(), "{fault:?} is not noticed in {seeds} seeds");
}

#[test]
fn an_answer_before_the_ack_is_noticed() {
    check(Fault::NoAck, 20, records::survives_the_end_of_its_node);
}

#[test]
fn an_expiry_that_falls_is_noticed() {
    check(Fault::ExpiryFalls, 10, records::stays_deleted);
}

#[test]
fn a_claim_without_a_fresh_look_is_noticed() {
    check(Fault::NoFreshLook, 20, claims::notified_while_asked);
}
