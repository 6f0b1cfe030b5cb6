//! The JSON of API v2, as the node writes it and as amtool and `migrate --follow` read it.
//!
//! Readers ignore unknown members, and members stand in the order in which upstream writes them.
//! The node writes alerts and their groups by hand, because those lists are long.

#![expect(missing_docs, reason = "openapi.json describes the members")]

mod alerts;
mod history;
mod moment;
mod silences;
mod status;

use std::collections::BTreeMap;

use tocsin_core::label::Labels;

pub use alerts::*;
pub use history::*;
pub use moment::Moment;
pub use silences::*;
pub use status::*;

/// Labels or annotations, sorted by name.
pub type Pairs = BTreeMap<String, String>;

pub fn pairs(labels: &Labels) -> Pairs {
    labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
