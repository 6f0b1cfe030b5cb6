//! Asks for the alerts that inhibit some others, or nearly do, without loading a whole storm.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::value::RawValue;
use tocsin_core::inhibit::Rule;
use tocsin_core::label::Labels;
use tocsin_core::matcher::Matcher;
use tocsin_node::shapes::Alert;

use super::query::States;
use crate::amtool::client::Client;
use crate::amtool::failure::Failure;

/// The longest response that is read in the hope of finding a source: about 2,000 alerts.
const GUESS_MAX_BYTES: usize = 1 << 20;
/// The same for a rule's exact sources, which may be a storm.
const EXACT_MAX_BYTES: usize = 16 << 20;
/// Of one response, so many alerts are kept besides those that inhibit.
const SAMPLE_MAX: usize = 5_000;
/// No further samples are kept once so many alerts are known.
const ALERTS_MAX: usize = 10_000;
/// Requests for sources that may have missed by one matcher.
const GUESSES_MAX: usize = 40;

/// An alert whose labels are read only if it is kept.
#[derive(Deserialize)]
struct Candidate<'a> {
    fingerprint: &'a str,
    #[serde(borrow)]
    labels: &'a RawValue,
}

/// Matchers, and the longest response to them that is read.
type Request = (Vec<String>, usize);

/// Firing alerts that may be the source of an inhibition.
#[derive(Default)]
pub(super) struct Sources {
    /// By fingerprint.
    pub(super) alerts: BTreeMap<String, Labels>,
    /// Whether these are all alerts that fire.
    pub(super) are_all: bool,
    /// The fingerprints of the sources that do inhibit.
    wanted: BTreeSet<String>,
    asked: BTreeSet<Request>,
}

impl Sources {
    /// Finds the sources of `alerts`, and those that nearly inhibit one of the first `compared`.
    pub(super) async fn find(
        client: &Client,
        rules: &[Rule],
        alerts: &[Alert],
        compared: usize,
    ) -> Result<Self, Failure> {
        let wanted = alerts.iter().flat_map(|alert| &alert.status.inhibited_by).cloned().collect();
        let mut sources = Self { wanted, ..Self::default() };
        let labels = |alert: &Alert| alert.labels.iter().collect::<Labels>();
        let (inhibited, others): (Vec<_>, Vec<_>) =
            alerts.iter().enumerate().partition(|(_, alert)| !alert.status.inhibited_by.is_empty());

        let mut guesses = Vec::new();
        for target in others.iter().filter(|(at, _)| *at < compared).map(|(_, one)| labels(one)) {
            guesses.extend(rules.iter().flat_map(|rule| near_requests(rule, &target)));
        }
        if inhibited.is_empty() && guesses.is_empty() {
            return Ok(sources);
        }

        // Where few alerts fire, one request serves all rules, and also shows misspelled labels.
        sources.are_all = sources.ask(client, (Vec::new(), GUESS_MAX_BYTES)).await?;
        if sources.are_all {
            return Ok(sources);
        }

        for (_, alert) in inhibited {
            let target = labels(alert);
            for rule in rules.iter().filter(|rule| rule.target.matches(&target)) {
                let wide = rule.source.iter().map(ToString::to_string).collect();
                for request in
                    [(wide, GUESS_MAX_BYTES), (exact_filter(rule, &target), EXACT_MAX_BYTES)]
                {
                    if !alert.status.inhibited_by.iter().all(|one| sources.alerts.contains_key(one))
                    {
                        sources.ask(client, request).await?;
                    }
                }
            }
        }

        let asked_max = sources.asked.len() + GUESSES_MAX;
        for request in guesses {
            if sources.asked.len() < asked_max {
                sources.ask(client, request).await?;
            }
        }
        Ok(sources)
    }

    /// Adds alerts that pass a filter. Returns whether these are all that pass it.
    async fn ask(&mut self, client: &Client, request: Request) -> Result<bool, Failure> {
        if !self.asked.insert(request.clone()) {
            return Ok(false);
        }

        let (filter, max_bytes) = request;
        let body = client.get_within("/alerts", &States::ALL.query(&filter), max_bytes).await?;
        let Some(body) = body else { return Ok(false) };

        let found: Vec<Candidate<'_>> = client.parse("/alerts", &body)?;
        let sample = SAMPLE_MAX.min(ALERTS_MAX.saturating_sub(self.alerts.len()));
        for (index, Candidate { fingerprint, labels }) in found.iter().enumerate() {
            if index < sample || self.wanted.contains(*fingerprint) {
                let labels: BTreeMap<String, String> =
                    client.parse("/alerts", labels.get().as_bytes())?;
                self.alerts.insert((*fingerprint).to_owned(), labels.iter().collect());
            }
        }
        Ok(found.len() <= sample)
    }
}

/// The matchers of the sources by which a rule inhibits the target.
fn exact_filter(rule: &Rule, target: &Labels) -> Vec<String> {
    let equal = rule.equal.iter().map(|name| Matcher::equal(&**name, target.get(name)));

    rule.source.iter().cloned().chain(equal).map(|matcher| matcher.to_string()).collect()
}

/// Requests for the sources with which a rule misses the target by at most one matcher.
fn near_requests(rule: &Rule, target: &Labels) -> Vec<Request> {
    let exact = exact_filter(rule, target);
    let without = |at: usize| ([&exact[..at], &exact[at + 1..]].concat(), GUESS_MAX_BYTES);

    match rule.target.iter().filter(|matcher| !matcher.matches(target.get(matcher.name()))).count()
    {
        0 => (0..exact.len()).map(without).chain([(exact.clone(), GUESS_MAX_BYTES)]).collect(),
        1 => vec![(exact, EXACT_MAX_BYTES)],
        _ => Vec::new(),
    }
}
