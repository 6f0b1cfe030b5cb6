//! The engine: stores alerts and silences, groups the alerts, and notifies when a group is due.
//!
//! Each module imports only modules in lower rows; `tests/repo/tidy.rs` checks that.
//!
//! | Module | Holds |
//! |---|---|
//! | `event_loop` | [`Engine`], the loop that starts flushes |
//! | `handle` | [`Handle`], the interface for the API, the web UI and the metrics |
//! | `reload`, `test_notification` | configuration reloads; test notifications |
//! | `read` | queries |
//! | `delivery` | attempts to send what is owed, and the waits between them |
//! | `flush` | evaluation of a due group, which records what is owed |
//! | `write` | posted alerts, silences, heartbeats |
//! | `state` | groups and their timers, views of ledgers, limits |
//! | `active`, `metrics` | the configuration in effect with its integrations; counters |
//! | `tables` | replicated records and their encodings |
//!
//! # Lock order
//!
//! A thread that holds a lock takes only locks further down this list, and never awaits.
//!
//! 1. Either the cluster's state (inside `Cluster::write` and `Cluster::put`, the only places
//!    where records change) or the groups (`Dispatch`). Never both.
//! 2. The alert table.
//! 3. One other table at a time.
//! 4. Leaves, which call nothing: group keys, metrics, the cluster's view.

mod active;
mod delivery;
mod event_loop;
mod flush;
mod handle;
mod metrics;
mod read;
mod reload;
mod state;
mod tables;
mod test_notification;
#[cfg(test)]
mod tests;
mod write;

pub(crate) use active::ActiveConfig;
pub use event_loop::Engine;
pub use handle::Handle;
pub use metrics::ApiVersion;
#[cfg(test)]
pub(crate) use metrics::EngineCounters;
pub use read::acknowledged::AcknowledgedAlert;
pub(crate) use read::backlog::{Backlog, IntegrationName, Undelivered};
pub(crate) use read::deliveries::state::{Delivery, DeliveryState, Target};
pub(crate) use read::known::LastFired;
pub use read::outage_view::OutageView;
pub use read::outages::FoundOutages;
pub use read::query::{AlertQuery, AlertView, GroupQuery, GroupView, GroupsView};
pub use read::report::{RankedReport, Ranking};
pub use read::totals::{AlertStates, Totals};
pub use read::upcoming::UpcomingNotification;
pub use reload::all_nodes::ClusterReload;
pub(crate) use reload::file_check::FileProblems;
pub(crate) use reload::rehearsal::rehearsal_warnings;
pub use reload::this_node::ReloadError;
pub(crate) use reload::this_node::load;
pub(crate) use reload::watcher::watched_files;
pub use state::limits::{HistoryLimit, LimitKind, LimitStatus};
pub(crate) use state::losses::{Loss, LossKind};
pub(crate) use state::mute::Mute;
pub use tables::Tables;
pub use tables::alerts::{AlertRef, AlertTable};
pub use tables::attempts::{AttemptTable, Failing};
pub use tables::nflog::{LogTable, Logged};
pub use tables::pairs::Iter as PairIter;
pub use tables::reloads::NodeReload;
pub use tables::silences::SilenceTable;
pub use tables::snapshot::{Counted, LoggedMessage, counted, read_log};
pub use tables::timeline::{AlertTimeline, TimelineCandidate, TimelineKey, TimelineTable};
pub use test_notification::TestResult;
pub(crate) use write::file_silences::lists as silence_lists;
pub use write::ingest::Posted;
pub use write::ownership::AckResults;
pub(crate) use write::silence_edits::derived_id;
pub use write::silence_edits::{SilenceError, SilenceSet, SilenceWritten};
