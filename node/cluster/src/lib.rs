//! Replicated records, the disk log, membership and owners; knows no alerting.
//!
//! A record has a kind, a key, a stamp and a body. Of two records with the same key the one with the greater stamp is kept, on every node and in
//! any order, so that nodes with the same records have the same state. [`Cluster`] merges records, stores them and sends them to peers; the
//! code that knows a kind supplies its [`Table`], which may also merge two versions:
//! [`Table::join`].
//!
//! Each folder uses only those in lower rows of this table:
//!
//! | Folder | Holds |
//! |---|---|
//! | `lifecycle` | the handle [`Cluster`]; start, readiness, claims, goodbye |
//! | `mesh` | connections: dialled, accepted, what runs on them; digest sync and gossip |
//! | `core` | what all parts of one node share |
//! | `wire` | byte streams, TLS, frames, messages |
//! | `writes` | what a write and an attempt to notify wait for |
//! | `members` | who is there and who notifies |
//! | `state` | all records: merges, digests, expiry |
//! | `store` | the log and its snapshots on disk |
//! | `base` | records and stamps, clocks, options, errors |
//!
//! # Lock order
//!
//! No lock is held across an `await`. A thread that holds a lock takes only locks of later rows:
//!
//! | Lock | Held while |
//! |---|---|
//! | 1. `State` | a write, a merge or an expiry runs; the tables take their own locks inside |
//! | 2. `Core::members` | members change, and the new view is published |
//! | 3. `Core::links`, `Net::controls`, `Deadlines` | one link, queue or wait is looked up |
//! | 4. a link's queue, the log's queue | writes are queued or acknowledged |
//! | 5. all others, such as `Addresses`, `Rounds`, `Claims` and a `Wait` | one method runs |
//!
//! A borrow of a `watch` channel is a lock of the last row. Clone the view's `Arc` rather than
//! borrow twice: the second borrow could deadlock with a waiting writer.

mod base;
mod core;
#[doc(hidden)]
pub mod fuzz;
mod lifecycle;
mod members;
mod mesh;
#[cfg(any(test, feature = "sim"))]
pub mod sim;
mod state;
mod store;
#[cfg(test)]
mod tests;
mod wire;
mod writes;

pub use base::clocks::Clocks;
pub use base::error::{ClusterError, LOGINS_REMEDY, StoreError};
pub use base::hlc::hlc_ms;
pub use base::options::{
    CertificateFiles, Certificates, Logins, OWN_FLAGS, Options, SyncMode, Trust,
};
pub use base::record::{Draft, Kind, Record, Stamp, kind};
pub use base::unreadable::UnreadableFiles;
pub use core::forget::{ForgetError, ForgetResult};
pub use lifecycle::cluster::Cluster;
pub use lifecycle::health::{Connectivity, PeerLink};
pub use members::credentials::{Credentials, MemberCredentials};
pub use members::ingest_gap::IngestGap;
pub use members::metrics::{ClusterFacts, PeerFacts};
pub use members::owner::{Rank, RankPenalty};
pub use members::view::{ClusterStatus, ConfigHash, Member, MemberState, Ready, View};
pub use state::{Malformed, OpaqueTable, Table, Writer};
pub use store::{StoreFacts, backup, create_private_directory};
pub use writes::claim::{Busy, Claim, ClaimRequest, Grant, TurnChange};
pub use writes::turn::{Release, Turns};
pub use writes::wait::{DegradedReason, Durability, Outcome};
