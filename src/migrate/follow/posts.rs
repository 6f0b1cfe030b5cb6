//! Recognises an Alertmanager that gets only a part of the posts, as behind a load balancer.
//! Alertmanagers share no alerts, so each of them needs every post.

use std::collections::HashMap;

use jiff::{SignedDuration, Timestamp};
use tocsin_core::time;

use super::groups::Alerts;

/// Without an `endsAt`, each side computes one from the time at which it got the post.
const SAME_END_WITHIN: SignedDuration = SignedDuration::from_millis(500);
/// Fewer may be a restart of Alertmanager.
const POLLS_WITH_MISSES_MIN: usize = 3;

/// Each post moves an alert's end, so the ends show which posts a side has got.
#[derive(Default)]
pub(super) struct Posts {
    /// The end of each of the node's alerts at the previous poll, and whether it was new then.
    ends: HashMap<u64, (Timestamp, bool)>,
    seen: usize,
    missed: usize,
    polls_with_misses: usize,
}

impl Posts {
    pub(super) fn add_poll(&mut self, theirs: &Alerts, ours: &Alerts) {
        let missed_before = self.missed;
        let fresh =
            self.ends.iter().filter(|(hash, (_, is_new))| *is_new && ours.contains_key(hash));
        for (hash, (end, _)) in fresh {
            // With another `resolve_timeout`, the same post gives another end.
            let life = ours.get(hash).map_or_default(|alert| alert.life);
            let has_it = theirs.get(hash).is_some_and(|alert| {
                let latest_end = alert.ends_at.max(time::add(alert.posted_at(), life));
                end.duration_since(latest_end) < SAME_END_WITHIN
            });
            self.seen += 1;
            self.missed += usize::from(!has_it);
        }
        self.polls_with_misses += usize::from(self.missed > missed_before);

        let posted = ours.iter().filter(|(_, alert)| !alert.is_own());
        let ends = posted.map(|(hash, alert)| {
            let is_new = self.ends.get(hash).is_none_or(|(end, _)| *end != alert.ends_at);
            (*hash, (alert.ends_at, is_new))
        });
        self.ends = ends.collect();
    }

    /// What is wrong and what it costs, if Alertmanager has missed a fifth of the posts or more.
    pub(super) fn spread(&self) -> Option<String> {
        let Self { seen, missed, .. } = self;
        (self.polls_with_misses >= POLLS_WITH_MISSES_MIN && missed * 5 >= *seen).then(|| {
            format!(
                "This Alertmanager has missed {missed} of {seen} posted alerts, so Prometheus \
                 seems to reach it through a load balancer. This is a problem in the existing \
                 setup: Alertmanagers do not share alerts, so they send false resolutions, page \
                 again, and page for inhibited alerts. Tocsin's nodes share their alerts. For a \
                 full comparison, list every Alertmanager in place of the balancer in \
                 prometheus.yml, and reload Prometheus:\n  alertmanagers: [{{static_configs: \
                 [{{targets: [AM1:9093, AM2:9093, AM3:9093]}}]}}]"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migrate::follow::groups::Handling;

    /// The node gets a post before every second poll; Alertmanager gets those that `gets` selects.
    fn is_spread(gets: impl Fn(i64) -> bool) -> bool {
        let alerts = |post: i64| {
            let ends_at = Timestamp::from_second(60 * post).unwrap();
            Alerts::from([(7, Handling { ends_at, ..Handling::default() })])
        };

        let mut posts = Posts::default();
        let mut last = 0;
        for post in 1..30 {
            // At the first poll, the post is still on its way to Alertmanager.
            posts.add_poll(&alerts(last), &alerts(post));
            last = if gets(post) { post } else { last };
            posts.add_poll(&alerts(last), &alerts(post));
        }
        posts.spread().is_some()
    }

    #[test]
    fn a_balancer_is_told_from_a_delay_and_a_downtime() {
        assert!(is_spread(|post| post % 3 == 0) && is_spread(|post| post % 2 == 0));
        assert!(!is_spread(|_| true) && !is_spread(|post| !(10..14).contains(&post)));
    }
}
