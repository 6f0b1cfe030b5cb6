//! The names by which a readable message tells its alerts apart.

use std::ptr;

use super::cut::{TextLimit, one_line, short_line};
use super::differences::{own_labels, relevance, shared_labels};
use super::labels::is_opaque;
use super::naming::naming;
use super::problems::{LINES_MAX, description};
use super::{Alert, Kv, is_internal};

const NAME_MAX_CHARS: usize = 200;
/// Names in one line, such as that of the resolved alerts.
const LISTED_MAX: usize = 3;
/// A name with this many parts lists no further missing labels.
const PARTS_MAX: usize = 10;
const SEPARATOR: &str = ", ";

/// Gives each alert of a message one name, such as `db-8, /var, prod`.
pub(super) struct Names<'a> {
    /// The firing and the resolved alerts.
    alerts: &'a [&'a Alert],
    shared: Kv,
    /// Several alerts have one text, which therefore describes none of them.
    is_text_shared: bool,
    /// Only the alerts that the message shows, because a name costs a pass over all alerts.
    given: Vec<(&'a Alert, String)>,
}

impl<'a> Names<'a> {
    pub(super) fn new(alerts: &'a [&'a Alert]) -> Self {
        let is_alone = alerts.len() < 2;
        let have_one_text = alerts.iter().all(|one| description(one) == description(alerts[0]));

        Self {
            alerts,
            shared: if is_alone { Kv::default() } else { shared_labels(alerts) },
            is_text_shared: have_one_text && !is_alone,
            given: Vec::new(),
        }
    }

    /// A name that would look like an earlier one gets a number.
    pub(super) fn of(&mut self, alert: &'a Alert) -> String {
        if let Some((_, name)) = self.given.iter().find(|(known, _)| ptr::eq(*known, alert)) {
            return name.clone();
        }

        let plain = self.describe(alert);
        let mut name = plain.clone();
        let mut number = 1;
        while self.given.iter().any(|(_, taken)| *taken == name) {
            number += 1;
            name = format!("{plain} #{number}");
        }

        self.given.push((alert, name.clone()));
        name
    }

    /// Such as `db-1, /var; db-2, /var; db-3, /var and 7 more`. `None` without alerts.
    pub(super) fn list(&mut self, alerts: &[&'a Alert]) -> Option<String> {
        let names = Vec::from_iter(alerts.iter().take(LISTED_MAX).map(|alert| self.of(alert)));

        match alerts.len() - names.len() {
            _ if names.is_empty() => None,
            0 => Some(names.join("; ")),
            more => Some(format!("{} and {more} more", names.join("; "))),
        }
    }

    /// An alert without a text of its own is described only by its labels, so its name also has
    /// all further labels that are not shared. A storm has no line for each alert, and short names.
    fn describe(&self, alert: &'a Alert) -> String {
        let (labels, mut parts): (Vec<_>, Vec<_>) = self.telling_parts(alert).into_iter().unzip();
        let separators = SEPARATOR.repeat(parts.len());
        let room = TextLimit::chars(NAME_MAX_CHARS).after(&separators);
        room.share_by(parts.iter_mut(), TextLimit::cut_middle);

        let lacks_text = self.is_text_shared || description(alert).is_none();
        if lacks_text && self.alerts.len() <= LINES_MAX {
            let own = own_labels(alert, &self.shared);
            let others = relevance(alert).sorted().into_iter();
            let others = others.filter(|label| own.contains(label) && !labels.contains(&label.0));

            parts.extend(others.map(|(name, value)| format!("{name}={value}")));
        }

        if parts.is_empty() {
            return "no further labels".to_owned();
        }
        short_line(&parts.join(SEPARATOR), NAME_MAX_CHARS)
    }

    /// The labels that say what is failing or tell the alert from another, with uncut texts.
    fn telling_parts(&self, alert: &'a Alert) -> Vec<(&'a str, String)> {
        let relevance = relevance(alert);
        let own = own_labels(alert, &self.shared);
        let if_own = |wanted| {
            let (name, value) = own.iter().find(|(name, _)| *name == wanted)?;
            Some((*name, one_line(value)))
        };

        let mut parts = Vec::from_iter(if_own("alertname"));
        for label in naming(&relevance, &own, &Kv::default()) {
            if label.is_essential && is_opaque(label.value) {
                parts.push((label.name, one_line(&format!("{}={}", label.name, label.value))));
            } else if label.is_essential {
                parts.push((label.name, one_line(label.value)));
            }
        }
        parts.extend(if_own("severity"));

        let looks_alike = |other: &Alert, parts: &[(&str, String)]| {
            parts.iter().all(|(shown, _)| other.labels.get(shown) == alert.labels.get(shown))
        };

        for (name, value) in relevance.sorted() {
            let mut others = self.alerts.iter();
            let tells_apart =
                others.any(|one| looks_alike(one, &parts) && one.labels.get(name) != value);

            if tells_apart && !is_internal(name) {
                parts.push((name, one_line(&format!("{name}={value}"))));
            }
        }

        // Production may be the one environment that has no label.
        for other in self.alerts {
            if parts.len() < PARTS_MAX
                && looks_alike(other, &parts)
                && let Some(name) = missing_label(alert, other)
            {
                parts.push((name, one_line(&format!("without {name}"))));
            }
        }
        parts
    }
}

/// The most relevant label of `other` that `alert` lacks.
fn missing_label<'a>(alert: &Alert, other: &'a Alert) -> Option<&'a str> {
    let is_missing = |name: &str| !alert.labels.has(name) && !is_internal(name);

    // Ranking reads the texts, and most alerts of a message have the same label names.
    if !other.labels.iter().any(|(name, _)| is_missing(name)) {
        return None;
    }
    relevance(other).sorted().into_iter().map(|(name, _)| name).find(|name| is_missing(name))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::{btree_map, btree_set};
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::message::AlertStatus;

    fn alert<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Alert {
        Alert {
            status: AlertStatus::Firing,
            labels: labels.into_iter().collect(),
            annotations: [("summary", "It fails.")].into_iter().collect(),
            starts_at: "2026-03-02T03:12:00Z".parse().unwrap(),
            ends_at: None,
            generator_url: String::new(),
            fingerprint: String::new(),
        }
    }

    fn names(alerts: &[Alert]) -> Vec<String> {
        let alerts = Vec::from_iter(alerts);
        let mut names = Names::new(&alerts);

        alerts.iter().map(|alert| names.of(alert)).collect()
    }

    #[test]
    fn long_values_that_differ_in_the_middle_stay_whole() {
        let urls = ["cart", "bill"].map(|part| format!("https://{0}/{part}/{0}", "x".repeat(40)));
        let alerts = urls.each_ref().map(|url| alert([("instance", url.as_str())]));

        assert_eq!(names(&alerts), urls);
    }

    #[test]
    fn a_missing_label_tells_an_alert_apart() {
        let unlabelled = [("instance", "db-1")];
        let staging = [("instance", "db-1"), ("env", "staging")];
        let alerts = [alert(unlabelled), alert(staging), alert([("instance", "db-2")])];

        assert_eq!(names(&alerts), ["db-1, without env", "db-1, staging", "db-2"]);
    }

    #[test]
    fn the_names_of_a_storm_have_only_telling_labels() {
        let hosts = Vec::from_iter((0..=LINES_MAX).map(|number| format!("db-{number}")));
        let alerts = hosts.iter().map(|host| alert([("host", &**host), ("prometheus", host)]));

        assert_eq!(names(&Vec::from_iter(alerts)), hosts);
    }

    #[test]
    fn names_that_look_alike_get_numbers() {
        let alerts = ["1", "2", "3"].map(|id| alert([("__id__", id), ("host", "db")]));
        let plain = "no further labels";

        assert_eq!(names(&alerts), [plain, &format!("{plain} #2"), &format!("{plain} #3")]);
    }

    fn value() -> impl Strategy<Value = String> {
        let long = |middle| format!("{0}{middle}{0}", "x".repeat(150));
        let short = ["a", "b", "a #2", "a, b", "a:9100", " a", "a\n", "7"].map(str::to_owned);

        select([short.to_vec(), vec![long(1), long(2)]].concat())
    }

    proptest! {
        #[test]
        fn the_alerts_of_a_message_get_different_names(
            sets in btree_set(
                btree_map(
                    select(&["alertname", "instance", "node", "pod", "uid", "env", "x", "__id__"]),
                    value(),
                    0..6,
                ),
                1..14,
            ),
        ) {
            let alerts = Vec::from_iter(sets.iter().map(|labels| {
                alert(labels.iter().map(|(name, value)| (*name, value.as_str())))
            }));
            let names = names(&alerts);

            prop_assert_eq!(BTreeSet::from_iter(&names).len(), alerts.len(), "{:?}", names);
            prop_assert!(names.iter().all(|name| name.chars().count() <= NAME_MAX_CHARS + 4));
        }
    }
}
