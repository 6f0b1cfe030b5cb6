//! The monotonic clock with which this crate measures all durations.

pub(crate) use tocsin_service::host::uptime as now;
