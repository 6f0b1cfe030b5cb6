//! Which labels tell people most about an alert.

use super::quoted;
use super::subject::{AlertLabels, HOSTS, OBJECTS};

/// Labels that say where a problem is, besides hosts and objects; the most specific first.
const PLACES: [&str; 8] =
    ["mountpoint", "pod", "namespace", "cluster", "environment", "env", "region", "zone"];

const QUOTED_MAX: usize = 3;

/// Whether a label or an annotation is meant for programs, as Grafana's `__alert_rule_uid__` is.
pub(crate) fn is_internal(name: &str) -> bool {
    name.starts_with("__")
}

/// Whether a label can say what is failing, or where.
pub(crate) fn is_descriptive(name: &str) -> bool {
    !matches!(name, "alertname" | "severity") && !is_internal(name)
}

/// The order of one alert's labels.
pub(crate) struct Relevance<'a> {
    labels: AlertLabels<'a>,
    subject: Option<&'a str>,
    /// Indexes of the labels that the alert's texts quote, the most telling first.
    quoted: Vec<usize>,
}

impl<'a> Relevance<'a> {
    /// By the labels alone, so that a reworded description changes nothing.
    pub(crate) fn of(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let labels = AlertLabels(Vec::from_iter(labels));
        Self { subject: labels.subject().map(|(name, _)| name), labels, quoted: Vec::new() }
    }

    /// Only for display: the labels that the summary or description quotes come first.
    pub(crate) fn with_texts<'t>(
        mut self,
        annotations: impl IntoIterator<Item = (&'t str, &'t str)>,
    ) -> Self {
        let labels = &self.labels.0;
        let text = quoted::prose(annotations);

        let mut quotes = quoted::find(labels, &text);
        quotes.retain(|(index, _)| is_descriptive(labels[*index].0));

        // Of labels with one value, the best known stands for all.
        quotes.sort_by_cached_key(|(index, offset)| (*offset, self.rank(labels[*index].0)));
        quotes.dedup_by_key(|(_, offset)| *offset);

        let mut quoted = Vec::from_iter(quotes.into_iter().map(|(index, _)| index));
        if self.needs_guess(&quoted) {
            let mut kinds = quoted::kinds(labels, &text);
            kinds.retain(|index| !quoted.contains(index) && self.may_be_failing(labels[*index]));
            quoted.extend(kinds);
        }

        quoted.sort_by_cached_key(|index| {
            let name = labels[*index].0;
            (self.subject != Some(name), self.labels.is_of_exporter(name))
        });
        quoted.truncate(QUOTED_MAX);

        self.quoted = quoted;
        self
    }

    /// Whether neither an object nor a quote says what is failing. Many rules append `instance`,
    /// and a plain word may be quoted by chance.
    fn needs_guess(&self, quoted: &[usize]) -> bool {
        let mut quoted = quoted.iter().map(|index| self.labels.0[*index]);

        self.subject.is_none_or(|name| HOSTS.contains(&name))
            && quoted.all(|(name, value)| name == "instance" || is_word(value))
    }

    fn may_be_failing(&self, (name, value): (&str, &str)) -> bool {
        is_descriptive(name) && name != "job" && self.rank(name).0 == 4 && !is_opaque(value)
    }

    /// Unknown labels that may say what is failing, if nothing else does; the likeliest first.
    pub(super) fn guesses(&self) -> Vec<(&'a str, &'a str)> {
        if !self.needs_guess(&self.quoted) {
            return Vec::new();
        }

        let mut labels = self.sorted();
        labels.retain(|label| self.may_be_failing(*label));
        labels.sort_by_key(|(name, value)| (!name.ends_with("name"), is_word(value)));
        labels
    }

    /// Restores the result of [`Self::quoted`].
    pub(crate) fn with_quoted(mut self, indexes: &[u32]) -> Self {
        let indexes = indexes.iter().map(|index| *index as usize);
        self.quoted = indexes.filter(|at| *at < self.labels.0.len()).take(QUOTED_MAX).collect();
        self
    }

    /// The indexes of the quoted labels, as the history stores them.
    pub(crate) fn quoted(&self) -> Vec<u32> {
        self.quoted.iter().filter_map(|index| u32::try_from(*index).ok()).collect()
    }

    /// The name of the subject's label.
    pub(crate) fn subject(&self) -> Option<&'a str> {
        self.subject
    }

    pub(super) fn get(&self, name: &str) -> &'a str {
        self.labels.get(name)
    }

    pub(super) fn is_quoted(&self, name: &str) -> bool {
        self.quote_rank(name).is_some()
    }

    fn quote_rank(&self, name: &str) -> Option<usize> {
        self.quoted.iter().position(|index| self.labels.0[*index].0 == name)
    }

    /// What is failing and where: the quoted labels and the subject, in order. Labels of the
    /// exporter count only if there are no others.
    pub(super) fn leading(&self) -> Vec<(&'a str, &'a str)> {
        let mut labels = self.labels.0.clone();
        labels.retain(|(name, _)| self.is_quoted(name) || self.subject == Some(name));
        labels.sort_by_key(|(name, _)| self.rank(name));

        let own = labels.iter().filter(|(name, _)| !self.labels.is_of_exporter(name)).count();
        labels.truncate(own.max(1));
        labels
    }

    /// All labels, in order.
    pub(crate) fn sorted(&self) -> Vec<(&'a str, &'a str)> {
        let mut labels = self.labels.0.clone();
        labels.sort_by_cached_key(|(name, _)| self.rank(name));
        labels
    }

    /// Whether a label is internal, or describes only the exporter.
    pub(crate) fn is_minor(&self, name: &str) -> bool {
        self.rank(name).0 == 5
    }

    /// A sort key, which begins with 0 for the alert's name, 1 for its quoted labels, subject and
    /// hosts, 3 for other places, 4 for the rest, and 5 for the exporter's and internal labels.
    pub(crate) fn rank(&self, name: &str) -> (u8, usize) {
        let host = HOSTS.iter().position(|known| *known == name);
        let place = OBJECTS.iter().chain(&PLACES).position(|known| *known == name);
        let is_of_exporter = self.labels.is_of_exporter(name);

        match (name, self.quote_rank(name), host, place) {
            ("alertname", ..) => (0, 0),
            // Grafana names the rule here when `alertname` is `DatasourceError` or similar.
            ("rulename", ..) => (0, 1),
            (_, Some(quote), ..) if is_of_exporter => (1, QUOTED_MAX + 1 + HOSTS.len() + quote),
            (_, Some(quote), ..) => (1, quote),
            _ if self.subject == Some(name) => (1, QUOTED_MAX),
            _ if is_of_exporter => (5, 0),
            _ if is_internal(name) => (5, 1),
            (_, _, Some(host), _) => (1, QUOTED_MAX + 1 + host),
            (.., Some(place)) => (3, place),
            ("service", ..) => (4, 0),
            _ => (4, 1),
        }
    }
}

fn is_word(value: &str) -> bool {
    value.chars().all(char::is_alphabetic)
}

/// Whether a value is a number, a boolean, a hash or a UUID.
pub(super) fn is_opaque(value: &str) -> bool {
    value.parse::<f64>().is_ok()
        || value.parse::<bool>().is_ok()
        || value.split(|c: char| !c.is_ascii_hexdigit()).any(|digits| digits.len() >= 12)
        || (value.len() >= 40 && value.chars().all(|c| c.is_ascii_alphanumeric()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(labels: &str, summary: &str, expected: &str) {
        let plain = || Relevance::of(labels.split(' ').filter_map(|pair| pair.split_once('=')));
        let live = plain().with_texts([("summary", summary)]);

        let names = Vec::from_iter(live.leading().into_iter().map(|(name, _)| name));
        assert_eq!(names.join(" "), expected);
        assert_eq!(plain().with_quoted(&live.quoted()).sorted(), live.sorted());
    }

    #[test]
    fn quoted_labels_lead_and_the_subject_stays() {
        let labels = "alertname=Lag instance=mq:9419 queue=mail severity=page shard=3";

        check(labels, "Lag is worth a page", "instance");
        check(labels, "3 consumers of mail are slow", "queue instance");
        check(labels, "The queue is long", "queue instance");
        check(labels, "mail at mq:9419", "instance queue");
        check("app=cart deployment=cart namespace=shop", "shop/cart", "deployment namespace");
    }

    #[test]
    fn a_quoted_exporter_leads_only_if_nothing_else_does() {
        check("instance=cadvisor:8080 name=web", "cadvisor:8080 has lost web", "name");
        check("instance=cadvisor:8080 name=web", "cadvisor:8080 is down", "instance");
    }

    #[test]
    fn a_stored_index_beyond_the_labels_is_ignored() {
        assert_eq!(Relevance::of([("a", "b")]).with_quoted(&[7, 0]).leading(), [("a", "b")]);
    }
}
