//! What is failing and where, in titles and in rows that stand for several alerts.

use std::collections::{BTreeSet, HashMap};
use std::iter::once;

use tocsin_core::label::Fingerprint;

use super::labels::Chip;
use crate::engine::{AlertTimeline, AlertView, Handle};
use crate::message::cut::listed;
use crate::message::{ENVIRONMENTS, Kv, Relevance, naming};

/// Alerts whose places a row names.
pub(crate) const SAMPLES_MAX: usize = 3;
/// Environments that a row names.
pub(crate) const ENVIRONMENTS_MAX: usize = 6;

type Values = BTreeSet<String>;

pub(crate) fn of_firing<'a>(view: &'a AlertView<'_>) -> Relevance<'a> {
    Relevance::of(view.alert.labels()).with_texts(view.alert.annotations())
}

pub(crate) fn of_stored(stored: &AlertTimeline) -> Relevance<'_> {
    Relevance::of(&stored.labels).with_quoted(stored.timeline.quoted())
}

/// The labels that name one alert, as in the title of its notification.
pub(crate) fn chips(relevance: &Relevance<'_>) -> Vec<Chip> {
    let labels = naming(relevance, &relevance.sorted(), &Kv::default());
    super::labels::chips(labels.into_iter().map(|label| (label.name, label.value)))
}

/// The cluster and environment of an alert, such as `eu1/prod`.
pub(crate) fn environment_of<'a>(
    labels: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Option<String> {
    let labels = labels.into_iter().filter(|(name, _)| ENVIRONMENTS.contains(name));
    let values = Vec::from_iter(labels.map(|(_, value)| value));

    (!values.is_empty()).then(|| values.join("/"))
}

/// The values that alerts have for each of [`ENVIRONMENTS`]. A missing label is an empty value.
fn environment_values(engine: &Handle, alerts: &[Fingerprint]) -> [(&'static str, Values); 3] {
    let mut found = ENVIRONMENTS.map(|name| (name, Values::new()));

    engine.each_stored(alerts, |alert| {
        for (name, values) in &mut found {
            let value = alert.label(name);
            if !values.contains(value) {
                values.insert(value.to_owned());
            }
        }
    });
    found
}

/// Takes out the value of alerts without the label, and returns the word for these alerts.
/// Production may be the one environment that has no label.
fn take_unlabelled(values: &mut Values) -> Option<String> {
    values.remove("").then(|| "other".to_owned())
}

/// A chip for each environment label in which the alerts differ, with the label's first values.
pub(crate) fn mixed_environments(engine: &Handle, alerts: &[Fingerprint]) -> Vec<Chip> {
    let all = environment_values(engine, alerts).into_iter();

    let chip = |(name, mut values): (&str, Values)| {
        let other = take_unlabelled(&mut values);
        Chip::short(name, &Vec::from_iter(once(in_words(&values)).chain(other)).join(", "))
    };
    all.filter(|(_, values)| values.len() > 1).map(chip).collect()
}

/// The values of one environment label among a group's alerts.
pub(crate) struct Badges {
    pub(crate) first: Vec<Chip>,
    /// Such as `2 more`, or `other` for alerts without the label. Empty if `first` has all values.
    pub(crate) rest: String,
}

impl Badges {
    /// Includes the alerts that have no row.
    pub(crate) fn of(engine: &Handle, alerts: &[Fingerprint]) -> Vec<Self> {
        let badges = environment_values(engine, alerts).map(|(name, mut values)| {
            let other = take_unlabelled(&mut values);
            let first = values.iter().take(ENVIRONMENTS_MAX).map(|value| Chip::short(name, value));

            let hidden = values.len().saturating_sub(ENVIRONMENTS_MAX);
            let more = (hidden > 0).then(|| format!("{hidden} more"));
            let rest = Vec::from_iter(more.into_iter().chain(other)).join(", ");
            Self { first: first.collect(), rest }
        });

        badges.into_iter().filter(|one| !one.first.is_empty()).collect()
    }

    pub(crate) fn is_mixed(&self) -> bool {
        self.first.len() > 1 || !self.rest.is_empty()
    }
}

/// Lists results of [`environment_of`].
pub(crate) fn in_words(environments: &BTreeSet<String>) -> String {
    listed(environments.iter().map(String::as_str), ENVIRONMENTS_MAX)
}

/// One chip for each label among the [`chips`] of several alerts. `has_more` says whether further
/// alerts may have other values of a label.
pub(crate) fn joined<'a>(
    chips: impl IntoIterator<Item = &'a Chip>,
    has_more: impl Fn(&str) -> bool,
) -> Vec<Chip> {
    let mut labels: Vec<(&str, BTreeSet<&str>)> = Vec::new();
    for chip in chips {
        match labels.iter_mut().find(|(name, _)| *name == chip.name) {
            Some((_, values)) => _ = values.insert(&chip.value),
            None => labels.push((&chip.name, BTreeSet::from([&*chip.value]))),
        }
    }

    let chip = |(name, values): (&str, BTreeSet<&str>)| {
        let values = values.into_iter().chain(has_more(name).then_some("…"));
        Chip::short(name, &Vec::from_iter(values).join(", "))
    };
    labels.into_iter().map(chip).collect()
}

/// Such as `DiskFull db-1:9100, /var`.
fn title(name: &str, relevance: &Relevance<'_>) -> String {
    let values = Vec::from_iter(chips(relevance).into_iter().map(|chip| chip.value));
    format!("{name} {}", values.join(", ")).trim().to_owned()
}

pub(crate) fn stored_title(stored: &AlertTimeline) -> String {
    title(stored.labels.get("alertname"), &of_stored(stored))
}

pub(crate) fn firing_titles(
    engine: &Handle,
    wanted: &[Fingerprint],
) -> HashMap<Fingerprint, String> {
    let mut titles = HashMap::new();
    engine.each_alert(wanted, |view| {
        let title = title(view.alert.label("alertname"), &of_firing(view));
        titles.insert(view.alert.fingerprint(), title);
    });
    titles
}
