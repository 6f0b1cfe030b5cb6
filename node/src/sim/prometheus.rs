//! The posts of one Prometheus replica.
//!
//! Prometheus posts an alert when it fires or resolves, and again after each resend delay. A firing
//! alert is valid for four delays. A resolved alert is resent for 15 minutes.

use std::collections::BTreeMap;
use std::ops::Range;

use super::scenario::{MINUTE, Ms, Post};

const RESOLVED_RETENTION: Ms = 15 * MINUTE;

/// A time during which the condition of an alert holds.
#[derive(Clone, Debug)]
pub(super) struct Episode {
    pub(super) alert: usize,
    pub(super) during: Range<Ms>,
    /// Prometheus forgets the alert instead of resolving it, as when it restarts.
    pub(super) expires: bool,
}

#[derive(Clone, Default)]
pub(super) struct Prometheus {
    pub(super) first_evaluation: Ms,
    pub(super) evaluation_interval: Ms,
    pub(super) resend_delay: Ms,
    /// Prometheus posts nothing in this time, and forgets its alerts.
    pub(super) down: Range<Ms>,
    /// See [`Post::host`].
    pub(super) host: Option<usize>,
    /// An evaluation sees the conditions as they were this long ago.
    pub(super) scrape_age: Ms,
    /// The replica's clock is this far behind.
    pub(super) clock_lag: Ms,
    /// Alerts whose conditions the replica cannot see, each with the time of that blindness.
    pub(super) blind: Vec<(usize, Range<Ms>)>,
}

struct ActiveAlert {
    fired_at: Ms,
    resolved_at: Option<Ms>,
    sent_at: Option<Ms>,
    expires: bool,
}

impl Prometheus {
    pub(super) fn posts(&self, episodes: &[Episode], until: Ms) -> Vec<Post> {
        let mut active = BTreeMap::new();
        let mut posts = Vec::new();

        let step = usize::try_from(self.evaluation_interval).unwrap();
        for now in (self.first_evaluation..until).step_by(step) {
            if self.down.contains(&now) {
                active.clear();
                continue;
            }

            evaluate(&mut active, self.firing(episodes, now), now);
            let alerts = self.take_due(&mut active, now);
            if !alerts.is_empty() {
                let host = self.host;
                posts.push(Post { at: now, node: None, is_from_prometheus: true, host, alerts });
            }
        }
        posts
    }

    /// How long a firing post is valid.
    pub(super) fn validity(&self) -> Ms {
        4 * self.resend_delay.max(self.evaluation_interval)
    }

    /// The time between two resends. Only an evaluation after the resend delay posts again.
    pub(super) fn resend_interval(&self) -> Ms {
        (self.resend_delay / self.evaluation_interval + 1) * self.evaluation_interval
    }

    /// The alerts whose conditions an evaluation sees, each with [`Episode::expires`].
    fn firing(&self, episodes: &[Episode], now: Ms) -> BTreeMap<usize, bool> {
        let scraped_at = now - self.scrape_age;
        let is_hidden = |alert: usize| {
            self.blind.iter().any(|(one, during)| *one == alert && during.contains(&scraped_at))
        };

        let current = episodes.iter().filter(|episode| episode.during.contains(&scraped_at));
        let seen = current.filter(|episode| !is_hidden(episode.alert));
        seen.map(|episode| (episode.alert, episode.expires)).collect()
    }

    fn take_due(
        &self,
        active: &mut BTreeMap<usize, ActiveAlert>,
        now: Ms,
    ) -> Vec<(usize, Range<Ms>)> {
        let valid_until = now + self.validity();
        let mut due = Vec::new();

        for (index, alert) in active {
            if alert.sent_at.is_none_or(|sent_at| sent_at + self.resend_delay < now) {
                alert.sent_at = Some(now);
                let end = alert.resolved_at.unwrap_or(valid_until);
                due.push((*index, alert.fired_at - self.clock_lag..end - self.clock_lag));
            }
        }
        due
    }
}

fn evaluate(active: &mut BTreeMap<usize, ActiveAlert>, firing: BTreeMap<usize, bool>, now: Ms) {
    active.retain(|index, alert| match alert.resolved_at {
        Some(at) => !firing.contains_key(index) && now < at + RESOLVED_RETENTION,
        None if firing.contains_key(index) => true,
        None => {
            alert.resolved_at = Some(now);
            alert.sent_at = None;
            !alert.expires
        }
    });

    for (index, expires) in firing {
        let fired = ActiveAlert { fired_at: now, resolved_at: None, sent_at: None, expires };
        active.entry(index).or_insert(fired);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::scenario::SECOND;

    /// Each post's time, start and end in seconds, for an outage from second 10 to second 200.
    fn posts(replica: Prometheus) -> Vec<[Ms; 3]> {
        let replica = Prometheus { evaluation_interval: MINUTE, resend_delay: MINUTE, ..replica };
        let outage = Episode { alert: 0, during: 10 * SECOND..200 * SECOND, expires: false };

        let times = |post: Post| [post.at, post.alerts[0].1.start, post.alerts[0].1.end];
        let posts = replica.posts(&[outage], 60 * MINUTE).into_iter();
        posts.map(|post| times(post).map(|at| at / SECOND)).collect()
    }

    #[test]
    fn default_timers_resend_every_two_minutes_and_a_resolution_for_fifteen() {
        let posts = posts(Prometheus::default());

        assert_eq!(posts[..4], [[60, 60, 300], [180, 60, 420], [240, 60, 240], [360, 60, 240]]);
        assert_eq!(posts.last(), Some(&[1_080, 60, 240]));
    }

    #[test]
    fn the_posts_are_those_that_prometheus_and_thanos_have_really_made() {
        let recorded = include_str!("../../tests/golden/senders.json");
        let recorded: serde_json::Value = serde_json::from_str(recorded).unwrap();

        // The recordings count from the first post, which is at second 60 here.
        let modelled = posts(Prometheus::default()).into_iter().map(|post| post.map(|at| at - 60));
        let modelled = serde_json::json!(Vec::from_iter(modelled));
        assert_eq!([&recorded[0]["posts"], &recorded[1]["posts"]], [&modelled; 2]);
    }

    #[test]
    fn the_firing_posts_of_a_slow_clock_end_in_the_past() {
        let posts = posts(Prometheus { clock_lag: 6 * MINUTE, ..Prometheus::default() });

        assert_eq!(posts[..3], [[60, -300, -60], [180, -300, 60], [240, -300, -120]]);
    }

    #[test]
    fn a_blind_replica_resolves_a_lasting_outage() {
        let blind = vec![(0, 100 * SECOND..200 * SECOND)];
        let posts = posts(Prometheus { blind, ..Prometheus::default() });

        assert_eq!(posts[..3], [[60, 60, 300], [120, 60, 120], [240, 60, 120]]);
    }
}
