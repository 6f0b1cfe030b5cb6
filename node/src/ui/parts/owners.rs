//! Owners of acknowledged alerts, and the durations that a new owner can choose.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use tocsin_core::silence::ACKNOWLEDGEMENT_LENGTH;

use super::link;
use super::shown::Version;
use super::when::span;
use crate::access::Actor;
use crate::app::App;
use crate::engine::AcknowledgedAlert;

const OWNERS_MAX: usize = 12;
const LENGTHS_MINUTES: [u64; 9] = [15, 30, 60, 120, 240, 480, 720, 1440, 4320];

/// A person with the number of all alerts that this person has acknowledged.
pub(crate) struct AlertOwner {
    pub(crate) name: String,
    pub(crate) count: usize,
    /// Whether the visitor may take over any of these alerts.
    pub(crate) is_permitted: bool,
    pub(crate) version: Version,
    /// Link to these alerts.
    pub(crate) to: String,
}

/// The wanted owners with most alerts, linked to the page at `path`.
pub(crate) fn owners(
    actor: &Actor,
    all: &[AcknowledgedAlert],
    path: &str,
    is_wanted: impl Fn(&str) -> bool,
) -> Vec<AlertOwner> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for one in all {
        *counts.entry(&one.silence.created_by).or_default() += 1;
    }
    counts.retain(|name, _| !name.is_empty() && is_wanted(name));

    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));

    let owner = |(name, count): (&str, usize)| AlertOwner {
        name: name.to_owned(),
        count,
        is_permitted: all
            .iter()
            .any(|one| *one.silence.created_by == *name && actor.responds_to(&one.labels)),
        version: Version::of(
            all.iter().map(|one| &*one.silence).filter(|one| *one.created_by == *name),
        ),
        to: format!("{path}{}", link::query([("owner", name)])),
    };
    counts.into_iter().take(OWNERS_MAX).map(owner).collect()
}

/// An option of the field for the duration.
pub(crate) struct LengthChoice {
    pub(crate) seconds: u64,
    pub(crate) text: String,
    pub(crate) is_default: bool,
}

/// The durations that the rules for silences allow.
pub(crate) fn lengths(app: &App) -> Vec<LengthChoice> {
    let rules = app.engine.options().silence_rules();
    let mut lengths =
        LENGTHS_MINUTES.map(|minutes| rules.allowed(Duration::from_secs(minutes * 60))).to_vec();
    lengths.dedup();

    let choice = |length: Duration| LengthChoice {
        seconds: length.as_secs(),
        text: span(length),
        is_default: length == rules.allowed(ACKNOWLEDGEMENT_LENGTH),
    };
    lengths.into_iter().map(choice).collect()
}
