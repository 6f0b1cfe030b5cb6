//! Queries of the API, the web UI and the metrics. They change nothing.

pub(super) mod acknowledged;
pub(super) mod backlog;
pub(super) mod deliveries;
pub(super) mod known;
pub(super) mod outage_view;
pub(super) mod outages;
mod preview;
pub(super) mod query;
pub(super) mod report;
mod timelines;
pub(super) mod totals;
pub(super) mod upcoming;
