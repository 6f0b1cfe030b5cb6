//! What is failing and where, in titles and in rows that stand for several alerts.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::iter::once;

use tocsin_core::label::Fingerprint;

use super::labels::Chip;
use crate::engine::{AlertTimeline, AlertView, Handle};
use crate::message::cut::listed;
use crate::message::{ENVIRONMENTS, Kv, Relevance, naming, severity_rank};

/// Alerts whose places a row names.
pub(crate) const SAMPLES_MAX: usize = 3;
/// Environments that a row names.
pub(crate) const ENVIRONMENTS_MAX: usize = 6;

/// Stands for alerts without the label. Production may be the one environment that has none.
const OTHER: &str = "other";

/// The rank and the word of a severity.
type Severity = (u8, String);
type Values = BTreeMap<String, Severity>;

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

/// The values that alerts have for each of [`ENVIRONMENTS`], each with the worst severity among its
/// alerts. A missing label is an empty value.
fn environment_values(engine: &Handle, alerts: &[Fingerprint]) -> [(&'static str, Values); 3] {
    let mut found = ENVIRONMENTS.map(|name| (name, Values::new()));

    engine.each_stored(alerts, |alert| {
        let word = alert.label("severity");
        let rank = severity_rank(word);

        for (name, values) in &mut found {
            let value = alert.label(name);
            if values.get(value).is_none_or(|(known, _)| rank < *known) {
                values.insert(value.to_owned(), (rank, word.to_owned()));
            }
        }
    });
    found
}

/// A chip for each environment label in which the alerts differ, with the label's first values.
pub(crate) fn mixed_environments(engine: &Handle, alerts: &[Fingerprint]) -> Vec<Chip> {
    let all = environment_values(engine, alerts).into_iter();

    let chip = |(name, mut values): (&str, Values)| {
        let other = values.remove("").map(|_| OTHER.to_owned());
        let named = in_words(&values.into_keys().collect());
        Chip::short(name, &Vec::from_iter(once(named).chain(other)).join(", "))
    };
    all.filter(|(_, values)| values.len() > 1).map(chip).collect()
}

/// The values of one environment label among a group's alerts.
pub(crate) struct Badges {
    /// The environments of the most severe alerts come first.
    pub(crate) first: Vec<Chip>,
    /// Such as `2 more`, or `other` for alerts without the label. Empty if `first` has all values.
    pub(crate) rest: String,
    /// The worst severity of each environment in which that is not the group's worst.
    milder: BTreeMap<String, String>,
}

impl Badges {
    /// Includes the alerts that have no row. Also returns the worst severity of all.
    pub(crate) fn of(engine: &Handle, alerts: &[Fingerprint]) -> (Vec<Self>, String) {
        let found = environment_values(engine, alerts);
        let (rank, word) = found[0].1.values().min().cloned().unwrap_or_default();

        let badges = found.into_iter().map(|(name, values)| Self::new(name, values, rank));
        (badges.filter(|one| !one.first.is_empty()).collect(), word)
    }

    fn new(name: &str, mut values: Values, worst_rank: u8) -> Self {
        let milder_word = |(rank, word): Severity| {
            let word = if word.is_empty() { "no severity".to_owned() } else { word };
            (rank > worst_rank).then_some(word)
        };

        let other = values.remove("").map(|severity| match milder_word(severity) {
            Some(word) => format!("{OTHER}: {word}"),
            None => OTHER.to_owned(),
        });
        let hidden = values.len().saturating_sub(ENVIRONMENTS_MAX);
        let more = (hidden > 0).then(|| format!("{hidden} more"));
        let rest = Vec::from_iter(more.into_iter().chain(other)).join(", ");

        let mut values = Vec::from_iter(values);
        values.sort_by_key(|(_, (rank, _))| *rank);

        let mut badges = Self { first: Vec::new(), rest, milder: BTreeMap::new() };
        for (value, severity) in values.into_iter().take(ENVIRONMENTS_MAX) {
            let chip = Chip::short(name, &value);
            badges.milder.extend(milder_word(severity).map(|word| (chip.value.clone(), word)));
            badges.first.push(chip);
        }
        badges
    }

    /// The severity that a badge must name, because the group's severity is not that of its alerts.
    pub(crate) fn severity_of(&self, chip: &Chip) -> Option<&str> {
        self.milder.get(&chip.value).map(String::as_str)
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
