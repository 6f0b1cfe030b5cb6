//! Writes of alerts and silences: by clients, from files, and for missing heartbeats.

mod admission;
pub(super) mod announcements;
pub(super) mod file_silences;
pub(super) mod heartbeats;
pub(super) mod ingest;
pub(super) mod ownership;
pub(super) mod silence_edits;
