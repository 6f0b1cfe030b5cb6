//! What everything else here uses: records and their stamps, clocks, options, errors.

pub(crate) mod address;
pub(crate) mod change;
pub(crate) mod clocks;
pub(crate) mod error;
pub(crate) mod hlc;
pub(crate) mod keys;
pub(crate) mod mono;
pub(crate) mod options;
pub(crate) mod record;
pub(crate) mod unreadable;
