//! Generates a time in which the balancer is down, and short outages in and around that time.

use std::ops::Range;

use super::Generator;
use crate::sim::config::INHIBITOR;
use crate::sim::prometheus::Episode;
use crate::sim::scenario::{Alert, FaultKind, MINUTE, Ms, SECOND, Target};

/// Enough for a resend, the wait for an inhibiting alert, and a flush.
const TAIL: Ms = 5 * MINUTE;

impl Generator {
    pub(super) fn lost_posts(&mut self) {
        let start = self.start_of_loss();
        let down = start..start + self.time(20 * SECOND..150 * SECOND);

        for _ in 0..2 + self.random.pick(5) {
            self.short_outage(&down);
        }

        self.scenario.length = self.scenario.length.max(down.end + TAIL);
        self.scenario.balancer_down.push(down);
        self.posts();
    }

    /// The balancer sometimes fails together with a node or the network.
    fn start_of_loss(&mut self) -> Ms {
        let faults = self.scenario.faults.iter();
        let of_cluster = faults.filter(|fault| !matches!(fault.kind, FaultKind::Receiver { .. }));
        let mut starts = Vec::from_iter(of_cluster.map(|fault| fault.during.start).take(2));

        starts.push(self.time(self.active()));
        self.random.choose(&starts).max(self.active().start)
    }

    fn short_outage(&mut self, down: &Range<Ms>) {
        let labels = self.any_labels();
        let alert = self.add_alert(labels);
        let start = self.time(down.start - 5 * SECOND..down.start.midpoint(down.end) + 10 * SECOND);
        let longest = self.random.choose(&[10, 45, 90]) * SECOND;
        let during = start..start + self.time(SECOND..longest);

        match self.random.below(6) {
            0 => {
                let around = self.around(&during);
                self.silence(Target::Alert(alert), around);
            }
            1 => {
                let source = self.add_alert(Alert { name: INHIBITOR, ..labels });
                let during = self.around(&during);
                self.episodes.push(Episode { alert: source, during, expires: false });
                self.scenario.config.inhibits = true;
            }
            2 => {
                let again = self.period(during.end).end;
                let during = self.period(again);
                self.episodes.push(Episode { alert, during, expires: false });
            }
            _ => {}
        }
        self.episodes.push(Episode { alert, during, expires: false });
    }

    fn around(&mut self, during: &Range<Ms>) -> Range<Ms> {
        during.start - self.time(0..5 * SECOND)..during.end + self.time(0..40 * SECOND)
    }
}
