//! What several pages share. No part imports a page; `tests/repo/tidy.rs` checks that.

pub(super) mod alert_line;
pub(super) mod assets;
pub(super) mod attempts;
pub(super) mod banners;
pub(super) mod chart;
pub(super) mod command;
pub(super) mod cover;
pub(super) mod exact;
pub(super) mod frame;
pub(super) mod group_state;
pub(super) mod labels;
pub(super) mod link;
pub(super) mod marks;
pub(super) mod message;
pub(super) mod outages;
pub(super) mod owners;
pub(super) mod params;
pub(super) mod place;
pub(super) mod scopes;
pub(super) mod sse;
pub(crate) mod story;
pub(super) mod submission;
pub(super) mod survey;
pub(super) mod timeline;
pub(super) mod when;
