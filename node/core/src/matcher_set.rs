//! Many matchers evaluated in one pass over an alert's labels: the cost grows with the labels, not with the rules.

use hashbrown::HashMap;
use xxhash_rust::xxh3::xxh3_64;

use crate::label::Lookup;
use crate::matcher::{Matcher, Matchers};

/// The distinct matchers of a set of rules, and the labels whose values are compared.
#[derive(Debug, Clone, Default)]
pub(crate) struct MatcherSet {
    matchers: Vec<Matcher>,
    known: HashMap<String, usize>,
    names: HashMap<Box<str>, LabelMatchers>,
    /// Which matchers hold for an alert without labels.
    absent: Vec<bool>,
    values: usize,
}

/// The matchers of one label.
#[derive(Debug, Clone, Default)]
struct LabelMatchers {
    /// Index of the value's hash in [`Evaluation::values`].
    value_at: Option<usize>,
    /// Matchers that hold for one value or a few, none of them empty, by these values.
    by_value: HashMap<Box<str>, Vec<usize>>,
    others: Vec<usize>,
}

/// Matchers by their number in a [`MatcherSet`]; all must hold.
pub(crate) type Conditions = Box<[usize]>;

/// The results of all matchers for one alert.
#[derive(Debug)]
pub(crate) struct Evaluation {
    holds: Vec<bool>,
    values: Vec<u64>,
}

impl MatcherSet {
    /// Adds matchers.
    pub(crate) fn conditions(&mut self, matchers: &Matchers) -> Conditions {
        matchers.iter().map(|matcher| self.matcher(matcher)).collect()
    }

    /// Adds a label whose value is to be compared. Returns its index for [`Evaluation::hash`].
    pub(crate) fn label(&mut self, name: &str) -> usize {
        let at = &mut self.names.entry(name.into()).or_default().value_at;
        *at.get_or_insert_with(|| {
            self.values += 1;
            self.values - 1
        })
    }

    /// Evaluates all matchers for one alert.
    pub(crate) fn evaluate(&self, labels: &dyn Lookup) -> Evaluation {
        let empty = xxh3_64(b"");
        let mut evaluation =
            Evaluation { holds: self.absent.clone(), values: vec![empty; self.values] };
        if self.names.is_empty() {
            return evaluation;
        }
        labels.each(&mut |name, value| {
            let Some(label) = self.names.get(name) else { return };
            if let Some(at) = label.value_at {
                evaluation.values[at] = xxh3_64(value.as_bytes());
            }
            for &at in label.by_value.get(value).into_iter().flatten() {
                evaluation.holds[at] = true;
            }
            for &at in &label.others {
                evaluation.holds[at] = self.matchers[at].matches(value);
            }
        });
        evaluation
    }

    fn matcher(&mut self, matcher: &Matcher) -> usize {
        let text = matcher.to_string();
        if let Some(&at) = self.known.get(&text) {
            return at;
        }
        let at = self.matchers.len();
        let label = self.names.entry(matcher.name().into()).or_default();
        match matcher.values().filter(|_| !matcher.matches("")) {
            Some(values) => {
                for value in values {
                    label.by_value.entry(value.into()).or_default().push(at);
                }
            }
            None => label.others.push(at),
        }
        self.known.insert(text, at);
        self.absent.push(matcher.matches(""));
        self.matchers.push(matcher.clone());
        at
    }
}

impl Evaluation {
    /// Whether all hold.
    pub(crate) fn holds(&self, conditions: &[usize]) -> bool {
        conditions.iter().all(|at| self.holds[*at])
    }

    /// One hash of the values of these labels.
    pub(crate) fn hash(&self, labels: &[usize]) -> u64 {
        labels.iter().fold(0x9e37_79b9_7f4a_7c15, |hash: u64, at| {
            (hash.rotate_left(23) ^ self.values[*at]).wrapping_mul(0x9fb2_1c65_1e98_df25)
        })
    }
}
