//! The labels that name an alert. Titles and all pages take their choice from here.

use super::Kv;
use super::cut::{TextLimit, one_line, short_line};
use super::labels::{Relevance, is_internal, is_opaque};
use super::subject::{HOSTS, is_exporter, without_port};

/// Labels that tell installations apart, in which the names of hosts and namespaces may repeat.
pub(crate) const ENVIRONMENTS: [&str; 3] = ["cluster", "env", "environment"];

/// A title takes further labels up to the first length, and the leading labels up to the second.
const TITLE_USUAL_CHARS: usize = 80;
const TITLE_LONG_CHARS: usize = 130;
const GUESSES_MAX: usize = 3;

/// Labels that describe only the monitoring.
const MONITORING: [&str; 6] =
    ["prometheus", "endpoint", "metrics_path", "uid", "datasource_uid", "ref_id"];

type Label<'a> = (&'a str, &'a str);

/// One of the labels that name an alert.
pub(crate) struct NamingLabel<'a> {
    pub(crate) name: &'a str,
    pub(crate) value: &'a str,
    /// The value as a title shows it.
    pub(super) short: String,
    /// The subject, the failing thing or an environment, which even a cut title keeps.
    pub(super) is_essential: bool,
}

/// Chooses among `labels`, which are those of one alert, or those that several alerts share.
/// `group_labels` rank before the other places.
pub(crate) fn naming<'a>(
    relevance: &Relevance<'a>,
    labels: &[Label<'a>],
    group_labels: &Kv,
) -> Vec<NamingLabel<'a>> {
    let (labels, guess) = candidates(relevance, labels, group_labels);
    let is_environment = |name: &str| ENVIRONMENTS.contains(&name);
    let is_subject = |name: &str| relevance.subject() == Some(name);

    let thing = labels
        .iter()
        .copied()
        .filter(|(name, _)| !is_subject(name) && !is_environment(name) && !HOSTS.contains(name))
        .min_by_key(|(name, _)| relevance.rank(name));

    let leading = relevance.leading();
    let mut chosen: Vec<NamingLabel<'a>> = Vec::new();
    let head = format!("[{}] {}", relevance.get("severity"), relevance.get("alertname"));
    let mut used = head.chars().count();

    for label @ (name, value) in labels {
        let is_essential =
            is_subject(name) || is_environment(name) || [thing, guess].contains(&Some(label));
        let (short, max_chars) = match is_essential || leading.contains(&label) {
            true => (one_line(&TextLimit::chars(60).cut_middle(value)), TITLE_LONG_CHARS),
            false => (short_line(value, 40), TITLE_USUAL_CHARS),
        };

        let same = chosen.iter_mut().find(|known| says_the_same(known.value, value));
        if let Some(known) = same.filter(|_| !is_environment(name)) {
            known.is_essential |= is_essential;
            continue;
        }

        let length = used + ", ".len() + short.chars().count();
        if !short.is_empty() && (is_essential || length <= max_chars) {
            used = length;
            chosen.push(NamingLabel { name, value, short, is_essential });
        }
    }
    chosen
}

/// The labels that may name the alert, in order, and the likeliest of the guessed ones.
fn candidates<'a>(
    relevance: &Relevance<'a>,
    labels: &[Label<'a>],
    group_labels: &Kv,
) -> (Vec<Label<'a>>, Option<Label<'a>>) {
    let rank = |(name, _): &Label<'_>| match relevance.rank(name) {
        (3 | 4, _) if group_labels.has(name) => (2, 0),
        rank => rank,
    };

    let mut labels = labels.to_vec();
    labels.retain(|(name, _)| suits_a_title(relevance, name) && !relevance.is_minor(name));
    labels.sort_by_cached_key(rank);

    let mut guesses = relevance.guesses();
    guesses.retain(|guess| rank(guess).0 == 4 && labels.contains(guess));
    guesses.truncate(GUESSES_MAX);

    let known = labels.iter().filter(|label| rank(label).0 < 4).count();
    let others = labels.split_off(known).into_iter();
    let others =
        others.filter(|label| !guesses.contains(label) && (known == 0 || !is_opaque(label.1)));

    labels.extend(&guesses);
    labels.extend(others.take(2_usize.saturating_sub(labels.len())));
    (labels, guesses.first().copied())
}

fn suits_a_title(relevance: &Relevance<'_>, name: &str) -> bool {
    let is_in_head = matches!(name, "alertname" | "severity");
    !is_in_head && (!MONITORING.contains(&name) || relevance.is_quoted(name))
}

/// Whether a label says only how the problem was measured. Without a subject, the exporter's
/// labels may be all that names the failing service.
pub(super) fn is_about_monitoring(relevance: &Relevance<'_>, name: &str) -> bool {
    let names_exporter = name == "job" && is_exporter(relevance.get(name));
    let is_redundant =
        relevance.subject().is_some() && (names_exporter || relevance.is_minor(name));

    // Only in Kubernetes is `endpoint` the name of the scraped port.
    let is_failing_endpoint = name == "endpoint"
        && (relevance.get(name).starts_with('/') || relevance.get("namespace").is_empty());

    (MONITORING.contains(&name) || is_internal(name) || is_redundant)
        && !relevance.is_quoted(name)
        && !is_failing_endpoint
}

/// `worker-07:9100` adds nothing to `worker-07`.
fn says_the_same(one: &str, other: &str) -> bool {
    one == other || without_port(one) == other || without_port(other) == one
}
