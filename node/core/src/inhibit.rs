//! Inhibition: alerts that are not notified while others fire. Indexed, so that a check is cheap with many rules and alerts.

mod source;

use jiff::Timestamp;

use crate::alert::Times;
use crate::label::{Fingerprint, Lookup};
use crate::matcher::Matchers;
use crate::matcher_set::{Conditions, Evaluation, MatcherSet};
use crate::resolution::IngestCoverage;
use source::{BucketKey, Eligible, Sources};

/// While a source fires, targets with the same values of the `equal` labels are inhibited.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rule {
    /// For metrics and events, may be empty.
    pub name: Box<str>,
    /// Matches the alerts that inhibit; without matchers, every alert.
    pub source: Matchers,
    /// Matches the alerts that are inhibited; without matchers, every alert.
    pub target: Matchers,
    /// Labels that must be equal on both sides; absent equals empty.
    pub equal: Vec<Box<str>>,
}

/// The rules and the alerts that are sources of some rule.
#[derive(Debug, Default)]
pub struct Inhibitor {
    rules: Vec<Rule>,
    matchers: MatcherSet,
    compiled: Vec<CompiledRule>,
    sources: Sources,
}

/// A rule in terms of the [`MatcherSet`].
#[derive(Debug)]
struct CompiledRule {
    source: Conditions,
    target: Conditions,
    equal: Box<[usize]>,
}

impl Inhibitor {
    /// The rules, in order, without any source.
    #[must_use]
    pub fn new(rules: Vec<Rule>) -> Self {
        let mut matchers = MatcherSet::default();
        let compiled = rules.iter().map(|rule| CompiledRule {
            source: matchers.conditions(&rule.source),
            target: matchers.conditions(&rule.target),
            equal: rule.equal.iter().map(|name| matchers.label(name)).collect(),
        });
        let compiled: Vec<CompiledRule> = compiled.collect();
        let sources = Sources::new(compiled.len());
        Self { rules, matchers, compiled, sources }
    }

    /// The rules.
    #[must_use]
    pub fn rules(&self) -> &[Rule] {
        &self.rules
    }

    /// Adds or updates an alert. Labels of a fingerprint never change, so a known source only takes new times.
    pub fn update(&mut self, fingerprint: Fingerprint, labels: &dyn Lookup, times: &Times) {
        if self.sources.update(fingerprint, times) || self.compiled.is_empty() {
            return;
        }
        let evaluation = self.matchers.evaluate(labels);
        let keys = self
            .compiled
            .iter()
            .enumerate()
            .filter(|(_, compiled)| evaluation.holds(&compiled.source));
        let keys: Vec<BucketKey> = keys
            .map(|(rule, compiled)| BucketKey {
                rule,
                hash: evaluation.hash(&compiled.equal),
                values: self.values(rule, labels),
                two_sided: evaluation.holds(&compiled.target),
            })
            .collect();
        self.sources.insert(fingerprint, times, keys);
    }

    /// Marks the end of an alert as settled; see [`Times::settled`].
    pub fn settle(&mut self, fingerprint: Fingerprint) {
        self.sources.settle(fingerprint);
    }

    /// Removes an alert.
    pub fn remove(&mut self, fingerprint: Fingerprint) {
        self.sources.remove(fingerprint);
    }

    /// The source that inhibits an alert with these labels: of the first rule that applies, the firing source that ends last; among
    /// equals, the one with the smallest fingerprint.
    ///
    /// Two alerts that are each a source and a target of a rule do not inhibit each other.
    #[must_use]
    pub fn inhibited_by(
        &self,
        labels: &dyn Lookup,
        now: Timestamp,
        coverage: &IngestCoverage,
    ) -> Option<Fingerprint> {
        self.rule_and_source(labels, now, coverage).map(|(_, source)| source)
    }

    /// As [`Inhibitor::inhibited_by`], with the number of the rule.
    #[must_use]
    pub fn rule_and_source(
        &self,
        labels: &dyn Lookup,
        now: Timestamp,
        coverage: &IngestCoverage,
    ) -> Option<(usize, Fingerprint)> {
        self.find(labels, |bucket| self.sources.firing(bucket, now, coverage))
    }

    /// A source that fired at a past time, by its own start and end, and inhibits these labels.
    #[must_use]
    pub fn past_source(&self, labels: &dyn Lookup, at: Timestamp) -> Option<Fingerprint> {
        self.find(labels, |bucket| self.sources.fired_at(bucket, at)).map(|(_, source)| source)
    }

    /// Whether some rule has these labels as a target, with or without a source.
    #[must_use]
    pub fn is_target(&self, labels: &dyn Lookup) -> bool {
        let evaluation = self.matchers.evaluate(labels);

        self.compiled.iter().any(|rule| evaluation.holds(&rule.target))
    }

    /// The first rule with these labels as a target for which `choose` finds a source.
    fn find(
        &self,
        labels: &dyn Lookup,
        choose: impl Fn(Eligible) -> Option<Fingerprint>,
    ) -> Option<(usize, Fingerprint)> {
        if self.sources.len() == 0 {
            return None;
        }

        let evaluation = self.matchers.evaluate(labels);
        self.compiled.iter().enumerate().find_map(|(rule, compiled)| {
            Some((rule, choose(self.eligible(rule, compiled, &evaluation, labels)?)?))
        })
    }

    fn eligible(
        &self,
        rule: usize,
        compiled: &CompiledRule,
        evaluation: &Evaluation,
        labels: &dyn Lookup,
    ) -> Option<Eligible> {
        if !evaluation.holds(&compiled.target) {
            return None;
        }
        let found = self.sources.with_hash(rule, evaluation.hash(&compiled.equal));
        if found.is_empty() {
            return None;
        }
        let values = self.values(rule, labels);
        let two_sided = evaluation.holds(&compiled.source);
        self.sources.eligible(found, &values, two_sided)
    }

    /// The values of the rule's `equal` labels as one key; no text holds the byte between them.
    fn values(&self, rule: usize, labels: &dyn Lookup) -> Box<[u8]> {
        let mut key = Vec::with_capacity(64);
        for name in self.rules.get(rule).map_or(&[][..], |rule| &rule.equal) {
            key.extend_from_slice(labels.get(name).as_bytes());
            key.push(0xff);
        }
        key.into()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::alert::EndKind;
    use crate::label::Labels;
    use crate::matcher::{Mode, parse_matchers};
    use crate::resolution::IngestGap;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn rule(source: &str, target: &str, equal: &[&str]) -> Rule {
        let matchers = |text| parse_matchers(text, Mode::Utf8).unwrap().value;
        let equal = equal.iter().map(|name| (*name).into()).collect();
        Rule { name: "".into(), source: matchers(source), target: matchers(target), equal }
    }

    fn labels(text: &str) -> Labels {
        text.split(',').filter_map(|pair| pair.split_once('=')).collect()
    }

    fn times(ends_at: i64, is_resolved: bool) -> Times {
        let end_kind = if is_resolved { EndKind::RESOLVED } else { EndKind::ValidUntil };

        Times::new(at(0), at(ends_at), end_kind, at(0))
    }

    struct World(Inhibitor);

    impl World {
        fn new(rules: &[Rule], sources: &[(&str, i64)]) -> Self {
            let mut world = Self(Inhibitor::new(rules.to_vec()));
            sources.iter().for_each(|(source, end)| world.put(source, *end));
            world
        }

        fn put(&mut self, alert: &str, end: i64) {
            let labels = labels(alert);
            self.0.update(labels.fingerprint(), &labels, &times(end, false));
        }

        #[track_caller]
        fn check(&self, target: &str, now: i64, by: Option<&str>) {
            let by = by.map(|source| labels(source).fingerprint());
            let found = self.0.inhibited_by(&labels(target), at(now), &IngestCoverage::COMPLETE);
            assert_eq!(found, by, "{target}");
        }
    }

    #[test]
    fn firing_source_with_equal_labels_inhibits() {
        let rules = [rule("severity=critical", "severity=~warning|info", &["cluster", "zone"])];
        let world = World::new(&rules, &[("severity=critical,cluster=x", 10)]);
        world.check("severity=warning,cluster=x", 9, Some("severity=critical,cluster=x"));
        world.check("severity=warning,cluster=x", 10, None);
        world.check("severity=warning,cluster=y", 0, None);
        world.check("severity=warning,cluster=x,zone=a", 0, None);
        world.check("severity=page,cluster=x", 0, None);
        world.check("severity=critical,cluster=x", 0, None);
    }

    #[test]
    fn label_that_both_sides_lack_is_equal() {
        let rules = [rule("a=1", "a=2", &["cluster"])];
        World::new(&rules, &[("a=1", 10)]).check("a=2", 0, Some("a=1"));
    }

    #[test]
    fn alerts_on_both_sides_do_not_inhibit_each_other() {
        let rules = [rule("severity=~.+", "severity=~.+", &[])];
        let world = World::new(&rules, &[("severity=a", 10), ("severity=b", 10)]);
        world.check("severity=a", 0, None);
        world.check("severity=b", 0, None);
    }

    #[test]
    fn one_sided_source_counts_beside_a_two_sided_one() {
        let rules = [rule("team=a", "severity=~low|mid", &[])];
        let both = "severity=low,team=a";
        let world = World::new(&rules, &[(both, 90), ("severity=high,team=a", 50)]);
        world.check("severity=mid,team=a", 0, Some("severity=high,team=a"));
        world.check("severity=mid", 0, Some(both));
        world.check("severity=mid", 60, Some(both));
        world.check("severity=mid,team=a", 60, None);
    }

    #[test]
    fn empty_sides_are_every_alert() {
        World::new(&[rule("{}", "b=1", &[])], &[("a=1", 10)]).check("b=1", 0, Some("a=1"));
        World::new(&[rule("a=1", "{}", &[])], &[("a=1", 10)]).check("b=1", 0, Some("a=1"));
    }

    /// Upstream forgets a second source until it is sent again.
    #[test]
    fn second_source_takes_over_when_the_first_resolves() {
        let mut world = World::new(&[rule("a=~.", "b=1", &[])], &[("a=1", 90), ("a=2", 80)]);
        world.check("b=1", 0, Some("a=1"));
        world.put("a=1", 10);
        world.check("b=1", 20, Some("a=2"));
        world.0.remove(labels("a=2").fingerprint());
        world.check("b=1", 20, None);
        world.check("b=1", 5, Some("a=1"));
        world.put("a=1", 100);
        world.check("b=1", 20, Some("a=1"));
        world.0.remove(labels("a=1").fingerprint());
        assert_eq!(world.0.sources.len(), 0);
    }

    #[test]
    fn source_that_ends_last_is_named_and_of_equals_the_smallest() {
        let world =
            World::new(&[rule("a=~.", "b=1", &[])], &[("a=1", 50), ("a=2", 60), ("a=3", 60)]);
        let smaller = ["a=2", "a=3"].into_iter().min_by_key(|source| labels(source).fingerprint());
        world.check("b=1", 0, smaller);
    }

    #[test]
    fn first_rule_that_inhibits_is_taken() {
        let rules = [rule("a=1", "b=1", &[]), rule("a=2", "b=1", &[])];
        let mut world = World::new(&rules, &[("a=2", 90), ("a=1", 10)]);
        world.check("b=1", 0, Some("a=1"));
        world.put("a=1", 5);
        world.check("b=1", 6, Some("a=2"));
    }

    #[test]
    fn a_held_source_inhibits_after_an_ingest_gap_but_not_for_a_missing_peer() {
        let mut inhibitor = Inhibitor::new(vec![rule("a=~.", "b=1", &[])]);
        let (expired, resolved) = (labels("a=1"), labels("a=2"));
        inhibitor.update(expired.fingerprint(), &expired, &times(10, false));
        inhibitor.update(resolved.fingerprint(), &resolved, &times(20, true));
        let by =
            |coverage: IngestCoverage| inhibitor.inhibited_by(&labels("b=1"), at(100), &coverage);
        let partitioned = |grace| {
            let grace = Duration::from_secs(grace);
            IngestCoverage { is_partitioned: true, grace, ..IngestCoverage::COMPLETE }
        };
        assert_eq!(by(IngestCoverage::COMPLETE), None);
        assert_eq!(by(partitioned(300)), None);
        let after_gap = |over_at| {
            let ingest_gap =
                IngestGap { began_at: at(0), over_at: at(over_at), grace_until: at(101) };
            IngestCoverage { ingest_gap: Some(ingest_gap), ..IngestCoverage::COMPLETE }
        };
        assert_eq!(by(after_gap(1)), Some(expired.fingerprint()));
        assert_eq!(by(after_gap(0)), None);
        let posted_since = labels("a=3");
        let since = Times { updated_at: at(1), ..times(30, false) };
        inhibitor.update(posted_since.fingerprint(), &posted_since, &since);
        let by = inhibitor.inhibited_by(&labels("b=1"), at(100), &after_gap(1));
        assert_eq!(by, Some(expired.fingerprint()));
        inhibitor.remove(posted_since.fingerprint());
        inhibitor.settle(expired.fingerprint());
        assert_eq!(inhibitor.inhibited_by(&labels("b=1"), at(100), &after_gap(1)), None);
    }

    fn alert() -> impl Strategy<Value = String> {
        proptest::collection::vec((0..3_u8, 0..3_u8), 1..4).prop_map(|pairs| {
            pairs
                .iter()
                .map(|(name, value)| format!("l{name}=v{value}"))
                .collect::<Vec<_>>()
                .join(",")
        })
    }

    fn any_rule() -> impl Strategy<Value = Rule> {
        let side = || {
            prop_oneof![
                (0..3_u8, 0..3_u8).prop_map(|(name, value)| format!("l{name}=v{value}")),
                (0..3_u8, 0..3_u8).prop_map(|(name, value)| format!("l{name}!=v{value}")),
                (0..3_u8).prop_map(|name| format!(r#"l{name}=~"v[01].*""#)),
                (0..3_u8).prop_map(|name| format!(r#"l{name}="""#)),
            ]
        };
        let equal = proptest::collection::vec(0..3_u8, 0..3);
        (side(), side(), equal).prop_map(|(source, target, equal)| {
            let equal: Vec<String> = equal.iter().map(|name| format!("l{name}")).collect();
            rule(&source, &target, &equal.iter().map(String::as_str).collect::<Vec<_>>())
        })
    }

    proptest! {
        #[test]
        fn index_agrees_with_a_search_through_all_sources(
            rules in proptest::collection::vec(any_rule(), 1..4),
            changes in proptest::collection::vec((alert(), 0..50_i64, 0..20_i64, any::<bool>()), 1..12),
            (is_partitioned, grace, ingest_gap) in (any::<bool>(), 0..15_u64, proptest::option::of((0..20_i64, 0..20_i64, 15..25_i64))),
            target in alert(),
            (settled, alone, last_post) in (0..6_usize, any::<bool>(), -130..-90_i64),
        ) {
            let mut inhibitor = Inhibitor::new(rules.clone());
            let mut all = std::collections::BTreeMap::new();
            for (alert, end, updated, is_sent) in &changes {
                let labels = labels(alert);
                if *end == 0 {
                    inhibitor.remove(labels.fingerprint());
                    all.remove(&labels.fingerprint());
                } else {
                    let times = Times { updated_at: at(*updated), ..times(*end, *is_sent) };
                    inhibitor.update(labels.fingerprint(), &labels, &times);
                    all.insert(labels.fingerprint(), (labels, times));
                }
            }
            if let Some((source, (_, times))) = all.iter_mut().nth(settled) {
                inhibitor.settle(*source);
                times.settled = true;
            }
            let target = labels(&target);
            let ingest_gap = ingest_gap.map(|(began, over, until)| IngestGap { began_at: at(began), over_at: at(over), grace_until: at(until) });
            let coverage = IngestCoverage { is_partitioned, ingest_gap, alone, last_post: at(last_post), grace: Duration::from_secs(grace) };
            let expected = rules.iter().find_map(|rule| {
                let two_sided = rule.source.matches(&target);
                all.iter()
                    .filter(|_| rule.target.matches(&target))
                    .filter(|(_, (source, times))| (at(20) < times.ends_at || crate::resolution::inhibits_while_held(times, &coverage, at(20))) && rule.source.matches(source))
                    .filter(|(_, (source, _))| rule.equal.iter().all(|name| source.get(name) == target.get(name)))
                    .filter(|(_, (source, _))| !(two_sided && rule.target.matches(source)))
                    .max_by_key(|(fingerprint, (_, times))| (times.ends_at, std::cmp::Reverse(**fingerprint)))
                    .map(|(fingerprint, _)| *fingerprint)
            });
            prop_assert_eq!(inhibitor.inhibited_by(&target, at(20), &coverage), expected);
        }
    }
}
