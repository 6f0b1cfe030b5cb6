//! The limit of alerts that share one `alertname`.

use std::collections::{BTreeSet, HashMap};

use jiff::Timestamp;

use crate::label::{Fingerprint, Lookup};

/// Limits how many alerts of one name are stored at once. Applied at ingest alone.
#[derive(Debug, Default)]
pub struct NameLimit {
    /// 0 is no limit.
    most: usize,
    names: HashMap<Box<str>, Tracked>,
}

/// The alerts of one name and when they end.
#[derive(Debug, Default)]
struct Tracked {
    ends: HashMap<Fingerprint, Timestamp>,
    by_end: BTreeSet<(Timestamp, Fingerprint)>,
}

impl NameLimit {
    /// At most `most` alerts of a name; 0 is no limit.
    #[must_use]
    pub fn new(most: usize) -> Self {
        Self { most, names: HashMap::new() }
    }

    /// Whether the alert may be stored: it is tracked already, the limit is not reached, or a resolved alert can be dropped.
    pub fn admits(&mut self, alertname: &str, alert: Fingerprint, now: Timestamp) -> bool {
        let Some(tracked) = self.names.get_mut(alertname) else { return true };
        tracked.ends.contains_key(&alert) || tracked.has_room(self.most, now)
    }

    /// Tracks a stored alert, even above the limit: another node may have admitted it.
    pub fn track(&mut self, labels: &impl Lookup, alert: Fingerprint, ends_at: Timestamp) {
        if self.most == 0 {
            return;
        }
        let alertname = labels.get("alertname");
        if !self.names.contains_key(alertname) {
            self.names.insert(alertname.into(), Tracked::default());
        }
        if let Some(tracked) = self.names.get_mut(alertname) {
            tracked.track(alert, ends_at);
        }
    }

    /// Drops names without a firing alert and, of the others, resolved alerts above the limit.
    pub fn sweep(&mut self, now: Timestamp) {
        self.names.retain(|_, tracked| {
            tracked.has_room(self.most, now);
            tracked.by_end.last().is_some_and(|last| now < last.0)
        });
    }
}

impl Tracked {
    /// Drops resolved alerts until there are fewer than `most`; false when too many fire.
    fn has_room(&mut self, most: usize, now: Timestamp) -> bool {
        while self.ends.len() >= most {
            let ended = self.by_end.first().copied().filter(|first| first.0 <= now);
            let Some(ended) = ended else { return false };
            self.by_end.remove(&ended);
            self.ends.remove(&ended.1);
        }
        true
    }

    fn track(&mut self, alert: Fingerprint, ends_at: Timestamp) {
        if let Some(before) = self.ends.insert(alert, ends_at) {
            self.by_end.remove(&(before, alert));
        }
        self.by_end.insert((ends_at, alert));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::label::Labels;

    fn named(name: &str) -> Labels {
        Labels::from([("alertname", name)])
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn full_name_admits_tracked_alerts_and_replaces_resolved_ones() {
        let mut limit = NameLimit::new(2);
        let mut admits = |name: &str, alert, end, now| {
            let admitted = limit.admits(name, Fingerprint(alert), at(now));
            if admitted {
                limit.track(&named(name), Fingerprint(alert), at(end));
            }
            admitted
        };
        assert!(admits("a", 1, 100, 0));
        assert!(admits("a", 2, 200, 0));
        assert!(!admits("a", 3, 300, 0));
        assert!(admits("b", 3, 300, 0));
        assert!(admits("a", 1, 150, 0));
        assert!(!admits("a", 3, 300, 149));
        assert!(admits("a", 3, 300, 150));
        assert!(!admits("a", 1, 400, 150));
        limit.sweep(at(250));
        assert_eq!(limit.names.len(), 2);
        limit.sweep(at(300));
        assert!(limit.names.is_empty());
    }

    #[test]
    fn alerts_admitted_by_other_nodes_count() {
        let mut limit = NameLimit::new(2);
        (1..=4)
            .for_each(|alert| limit.track(&named("a"), Fingerprint(alert), at(100 * alert as i64)));
        assert!(!limit.admits("a", Fingerprint(5), at(200)), "two still fire");
        assert!(limit.admits("a", Fingerprint(4), at(200)));
        assert!(limit.admits("a", Fingerprint(5), at(300)));
    }

    #[test]
    fn zero_is_no_limit() {
        let mut limit = NameLimit::new(0);
        (0..100).for_each(|alert| limit.track(&named("a"), Fingerprint(alert), at(9)));
        assert!(limit.admits("a", Fingerprint(100), at(0)));
        assert!(limit.names.is_empty());
    }
}
