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

            evaluate(&mut active, episodes, now);
            let alerts = self.take_due(&mut active, now);
            if !alerts.is_empty() {
                posts.push(Post { at: now, node: None, is_from_prometheus: true, alerts });
            }
        }
        posts
    }

    fn take_due(
        &self,
        active: &mut BTreeMap<usize, ActiveAlert>,
        now: Ms,
    ) -> Vec<(usize, Range<Ms>)> {
        let valid_until = now + 4 * self.resend_delay.max(self.evaluation_interval);
        let mut due = Vec::new();

        for (index, alert) in active {
            if alert.sent_at.is_none_or(|sent_at| sent_at + self.resend_delay < now) {
                alert.sent_at = Some(now);
                due.push((*index, alert.fired_at..alert.resolved_at.unwrap_or(valid_until)));
            }
        }
        due
    }
}

fn evaluate(active: &mut BTreeMap<usize, ActiveAlert>, episodes: &[Episode], now: Ms) {
    let current = episodes.iter().filter(|episode| episode.during.contains(&now));
    let firing = BTreeMap::from_iter(current.map(|episode| (episode.alert, episode.expires)));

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
