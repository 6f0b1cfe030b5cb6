//! Members of the cluster, their ranks and the cluster's counters. Opens no connection.

pub(crate) mod addresses;
pub(crate) mod credentials;
pub(crate) mod forget;
pub(crate) mod ingest_gap;
mod known;
pub(crate) mod member;
pub(crate) mod metrics;
mod missing;
pub(crate) mod owner;
pub(crate) mod view;
