//! Asks for the alerts that inhibit some others, or nearly do, without loading a whole storm.

use std::collections::{BTreeMap, BTreeSet};

use tocsin_core::inhibit::Rule;
use tocsin_core::label::Labels;
use tocsin_core::matcher::Matcher;
use tocsin_node::shapes::Alert;

use super::query::States;
use crate::amtool::client::Client;
use crate::amtool::failure::Failure;

/// The longest response that is read: about 2,000 alerts.
const RESPONSE_MAX_BYTES: usize = 1 << 20;
/// Further alerts are not asked for once so many are known.
const ALERTS_MAX: usize = 10_000;
/// Requests for sources that may have missed by one matcher.
const GUESSES_MAX: usize = 40;

/// Firing alerts that may be the source of an inhibition.
#[derive(Default)]
pub(super) struct Sources {
    /// By fingerprint.
    pub(super) alerts: BTreeMap<String, Labels>,
    /// Whether these are all alerts that fire.
    pub(super) are_all: bool,
    asked: BTreeSet<Vec<String>>,
}

impl Sources {
    /// Finds the sources of `alerts`, and those that nearly inhibit one of the first `compared`.
    pub(super) async fn find(
        client: &Client,
        rules: &[Rule],
        alerts: &[Alert],
        compared: usize,
    ) -> Result<Self, Failure> {
        let mut sources = Self::default();
        let labels = |alert: &Alert| alert.labels.iter().collect::<Labels>();
        let (inhibited, others): (Vec<_>, Vec<_>) =
            alerts.iter().enumerate().partition(|(_, alert)| !alert.status.inhibited_by.is_empty());

        let mut guesses = Vec::new();
        for target in others.iter().filter(|(at, _)| *at < compared).map(|(_, one)| labels(one)) {
            guesses.extend(rules.iter().flat_map(|rule| near_filters(rule, &target)));
        }
        if inhibited.is_empty() && guesses.is_empty() {
            return Ok(sources);
        }

        // Where few alerts fire, one request serves all rules, and also shows misspelled labels.
        sources.are_all = sources.ask(client, Vec::new()).await?;
        if sources.are_all {
            return Ok(sources);
        }

        for (_, alert) in inhibited {
            let target = labels(alert);
            for rule in rules.iter().filter(|rule| rule.target.matches(&target)) {
                let wide = rule.source.iter().map(ToString::to_string).collect();
                for filter in [wide, exact_filter(rule, &target)] {
                    if !alert.status.inhibited_by.iter().all(|one| sources.alerts.contains_key(one))
                    {
                        sources.ask(client, filter).await?;
                    }
                }
            }
        }

        let asked_max = sources.asked.len() + GUESSES_MAX;
        for filter in guesses {
            if sources.asked.len() < asked_max {
                sources.ask(client, filter).await?;
            }
        }
        Ok(sources)
    }

    /// Adds the alerts that pass a filter. Returns false if they are too many, or were asked for.
    async fn ask(&mut self, client: &Client, filter: Vec<String>) -> Result<bool, Failure> {
        if self.alerts.len() >= ALERTS_MAX || !self.asked.insert(filter.clone()) {
            return Ok(false);
        }

        let query = States::ALL.query(&filter);
        let found = client.read_within::<Vec<Alert>>("/alerts", &query, RESPONSE_MAX_BYTES).await?;
        let Some(found) = found else { return Ok(false) };

        let labelled = found.into_iter().map(|one| (one.fingerprint, one.labels.iter().collect()));
        self.alerts.extend(labelled);
        Ok(true)
    }
}

/// The matchers of the sources by which a rule inhibits the target.
fn exact_filter(rule: &Rule, target: &Labels) -> Vec<String> {
    let equal = rule.equal.iter().map(|name| Matcher::equal(&**name, target.get(name)));

    rule.source.iter().cloned().chain(equal).map(|matcher| matcher.to_string()).collect()
}

/// Filters for the sources with which a rule misses the target by at most one matcher.
fn near_filters(rule: &Rule, target: &Labels) -> Vec<Vec<String>> {
    let exact = exact_filter(rule, target);
    let without = |at: usize| [&exact[..at], &exact[at + 1..]].concat();

    match rule.target.iter().filter(|matcher| !matcher.matches(target.get(matcher.name()))).count()
    {
        0 => (0..exact.len()).map(without).chain([exact.clone()]).collect(),
        1 => vec![exact],
        _ => Vec::new(),
    }
}
