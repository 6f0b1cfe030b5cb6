//! Which rule evaluators are replicas of each other: those that post alerts with equal labels.
//!
//! An evaluator is known by its `generatorURL` without the query. Nothing is stored, because the
//! next resends teach a restarted node again.

use hashbrown::HashMap;
use xxhash_rust::xxh64::xxh64;

/// With more evaluators, all are forgotten and learnt anew.
const EVALUATORS_MAX: usize = 4096;

/// An evaluator, or all replicas of one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Origin(u64);

impl Origin {
    fn of(generator_url: &str) -> Self {
        let page = generator_url.split_once('?').map_or(generator_url, |(page, _)| page);

        Self(xxh64(page.as_bytes(), 0))
    }
}

/// For each evaluator with a known replica, the one that stands for all of them.
#[derive(Debug, Default)]
pub struct Replicas(HashMap<Origin, Origin>);

impl Replicas {
    /// The origin that an alert with this link shares with the alerts of its sender's replicas.
    #[must_use]
    pub fn origin(&self, generator_url: &str) -> Origin {
        let own = Origin::of(generator_url);

        self.0.get(&own).copied().unwrap_or(own)
    }

    /// Notes that one alert has been posted with both links.
    pub fn note(&mut self, one_url: &str, other_url: &str) {
        // A person who posts an alert without a link is nobody's replica.
        if one_url == other_url || one_url.is_empty() || other_url.is_empty() {
            return;
        }
        if self.0.len() >= EVALUATORS_MAX {
            self.0.clear();
        }

        let (kept, replaced) = (self.origin(one_url), self.origin(other_url));
        if kept != replaced {
            self.0.values_mut().filter(|one| **one == replaced).for_each(|one| *one = kept);
            self.0.insert(replaced, kept);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evaluators_that_post_one_alert_share_an_origin() {
        let url = |host: &str| format!("http://{host}/graph?g0.expr={host}");
        let mut replicas = Replicas::default();
        for (one, other) in [("a", "b"), ("c", "d"), ("b", "d"), ("far:1", "far:2")] {
            replicas.note(&url(one), &url(other));
        }
        replicas.note(&url("a"), "");
        replicas.note("", &url("far:1"));

        let is_near = |host| replicas.origin(&url(host)) == replicas.origin("http://a/graph?other");
        assert_eq!(["a", "b", "c", "d"].map(is_near), [true; 4]);
        assert_eq!(["far:1", "a/far", "a:9091"].map(is_near), [false; 3]);
    }

    #[test]
    fn ever_new_hosts_take_bounded_memory() {
        let mut replicas = Replicas::default();
        for host in 0..2 * EVALUATORS_MAX {
            replicas.note("http://a", &format!("http://{host}"));
        }

        assert!(replicas.0.len() <= EVALUATORS_MAX);
    }
}
