//! The pages and the handlers of their forms, one module each.

pub(super) mod acknowledge;
pub(super) mod acknowledgements;
pub(super) mod alert;
pub(super) mod alerts;
pub(super) mod config;
pub(super) mod form;
pub(super) mod groups;
pub(super) mod heartbeats;
pub(super) mod history;
pub(super) mod import;
pub(super) mod inhibitions;
pub(super) mod login;
pub(super) mod message;
pub(super) mod report;
pub(super) mod routes;
pub(super) mod settings;
pub(super) mod silence_actions;
pub(super) mod silences;
mod stale;
pub(super) mod status;
mod withdraw;
