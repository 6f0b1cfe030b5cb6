//! Code that receivers share. Nothing here imports a receiver.

pub(super) mod base_url;
pub(super) mod bots;
pub(super) mod built_in;
pub(super) mod call;
pub(super) mod card_counts;
pub(super) mod charge;
pub(super) mod directory;
pub(super) mod exact;
pub(super) mod exchange;
pub(super) mod footer;
pub(super) mod json;
pub(super) mod markup;
pub(super) mod preview;
pub(super) mod purpose;
pub(super) mod render;
pub(super) mod render_place;
pub(super) mod style;
pub(super) mod teams;
pub(super) mod tree;
pub(super) mod waits;
pub(super) mod warning;
