//! Whether an alert has ended.
//!
//! An end that the source has sent counts at once. An expiry, an end that passed because nobody repeated the alert,
//! counts only if this node would know of a repetition: while members are missing, and after an ingest gap, sources get
//! time to repeat their alerts.

use std::time::Duration;

use jiff::Timestamp;

use crate::alert::Times;
use crate::notification::Status;
use crate::time;

/// A node alone that took no post for this long may be cut off from the sources.
const POSTS_MISSING_AFTER: Duration = Duration::from_mins(2);
/// The least time that sources then get to repeat their alerts.
const GRACE_WITHOUT_POSTS: Duration = Duration::from_hours(1);
/// After an ingest gap, an expired alert inhibits for this long, so that its targets are not notified
/// just because they were resent first.
const INHIBITION_GRACE: Duration = Duration::from_mins(2);

/// What a node knows of posts that it may have missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IngestCoverage {
    /// Some members are missing; they may take posts.
    pub is_partitioned: bool,
    /// No other member is live.
    pub alone: bool,
    /// When this node took a post last, or started.
    pub last_post: Timestamp,
    /// The last time in which no node may have taken posts, until sources had time to repeat their alerts.
    pub ingest_gap: Option<IngestGap>,
    /// How long sources get to repeat their alerts: `--cluster.expiry-hold`.
    pub grace: Duration,
}

/// A time in which no node may have taken posts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IngestGap {
    /// The last moment before it at which a node is known to have been up.
    pub began_at: Timestamp,
    /// The start of the first node, or its waking.
    pub over_at: Timestamp,
    /// Until then sources get time to repeat their alerts.
    pub grace_until: Timestamp,
}

impl IngestCoverage {
    /// That of a node which has missed no post.
    pub const COMPLETE: Self = Self {
        is_partitioned: false,
        alone: false,
        last_post: Timestamp::MAX,
        ingest_gap: None,
        grace: Duration::ZERO,
    };

    /// Whether every alert ends at its own end.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        !self.is_partitioned && self.ingest_gap.is_none()
    }

    /// Whether the alert may have been posted while no node could take the post.
    #[must_use]
    pub fn may_have_lost_posts_of(&self, alert: &Times) -> bool {
        self.ingest_gap.is_some_and(|ingest_gap| ingest_gap.may_hide_posts_of(alert))
    }

    fn end_in_partition(&self, end: Timestamp) -> Timestamp {
        if !self.is_partitioned {
            return end;
        }
        let until = time::add(end, self.grace);
        if self.alone && time::add(self.last_post, POSTS_MISSING_AFTER) <= until {
            return time::add(end, self.grace.max(GRACE_WITHOUT_POSTS));
        }
        until
    }
}

impl IngestGap {
    /// Whether the source may have repeated the alert in vain.
    fn may_hide_posts_of(&self, alert: &Times) -> bool {
        alert.updated_at < self.over_at && self.began_at < alert.ends_at
    }
}

/// Whether the alert has ended.
#[must_use]
pub fn has_ended(alert: &Times, coverage: &IngestCoverage, now: Timestamp) -> bool {
    end(alert, coverage) <= now
}

/// When the alert ends if nobody repeats it; never before its own end.
#[must_use]
pub fn end(alert: &Times, coverage: &IngestCoverage) -> Timestamp {
    let end = alert.ends_at;
    if !may_be_held(alert) {
        return end;
    }
    let ingest_gap = coverage.ingest_gap.filter(|ingest_gap| ingest_gap.may_hide_posts_of(alert));
    let after_gap = ingest_gap.map_or(end, |ingest_gap| ingest_gap.grace_until);
    coverage.end_in_partition(end).max(after_gap)
}

/// Whether posts that were missed may put off the alert's end.
#[must_use]
pub fn may_be_held(alert: &Times) -> bool {
    !alert.is_resolved() && !alert.settled
}

/// Whether the alert fires, has ended, or is held between the two.
#[must_use]
pub fn status(alert: &Times, coverage: &IngestCoverage, now: Timestamp) -> Status {
    if !alert.is_past_end(now) {
        Status::Firing
    } else if has_ended(alert, coverage, now) {
        Status::Resolved(alert.ends_at)
    } else {
        Status::Held(alert.ends_at)
    }
}

/// Whether an alert still inhibits after its own end. A missing peer is no reason for that.
#[must_use]
pub fn inhibits_while_held(alert: &Times, coverage: &IngestCoverage, now: Timestamp) -> bool {
    let Some(ingest_gap) = coverage.ingest_gap else { return false };
    let until = ingest_gap.grace_until.min(time::add(ingest_gap.over_at, INHIBITION_GRACE));

    may_be_held(alert) && ingest_gap.may_hide_posts_of(alert) && now < until
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::alert::EndKind;

    const MINUTE: i64 = 60;
    const GRACE: Duration = Duration::from_secs(300);

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + second).unwrap()
    }

    /// An alert that ends by expiry.
    fn expiring(updated_at: i64, ends_at: i64) -> Times {
        let first = Times::new(at(-10_000), at(ends_at), EndKind::ValidUntil, at(-10_000));

        Times { updated_at: at(updated_at), ..first }
    }

    fn resolved(alert: Times) -> Times {
        Times { end_kind: EndKind::RESOLVED, ..alert }
    }

    fn settled(alert: Times) -> Times {
        Times { settled: true, ..alert }
    }

    fn split(alone: bool, last_post: i64) -> IngestCoverage {
        IngestCoverage {
            is_partitioned: true,
            alone,
            last_post: at(last_post),
            ingest_gap: None,
            grace: GRACE,
        }
    }

    fn after_gap(began_at: i64, over_at: i64, grace_until: i64) -> IngestCoverage {
        let (began_at, over_at, grace_until) = (at(began_at), at(over_at), at(grace_until));
        let ingest_gap = Some(IngestGap { began_at, over_at, grace_until });
        IngestCoverage { ingest_gap, ..IngestCoverage::COMPLETE }
    }

    #[track_caller]
    fn check(coverage: IngestCoverage, alert: Times, expected: i64) {
        let end = end(&alert, &coverage);
        assert_eq!(end.duration_since(at(0)).as_secs(), expected, "{alert:?} {coverage:?}");
        assert!(has_ended(&alert, &coverage, end));
        assert!(!has_ended(&alert, &coverage, time::sub(end, Duration::from_millis(1))));
    }

    #[test]
    fn with_complete_evidence_an_alert_ends_at_its_end() {
        check(IngestCoverage::COMPLETE, expiring(0, 100), 100);
        check(
            IngestCoverage { alone: true, last_post: at(-500), ..IngestCoverage::COMPLETE },
            expiring(0, 0),
            0,
        );
    }

    #[test]
    fn while_members_are_missing_sources_get_time_to_resend_their_alerts() {
        check(split(false, 0), expiring(0, 100), 400);
        check(split(false, -500), expiring(0, 100), 400);
        check(split(true, 281), expiring(0, 100), 400);
        check(split(true, 0), resolved(expiring(0, 100)), 100);
        check(split(true, 0), settled(expiring(0, 100)), 100);
    }

    #[test]
    fn a_node_alone_without_posts_gives_them_an_hour() {
        check(split(true, 280), expiring(0, 100), 3700);
        check(split(true, 0), expiring(0, 0), 3600);
        let grace = Duration::from_hours(2);
        check(IngestCoverage { grace, ..split(true, 0) }, expiring(0, 0), 7200);
        // It had ended before posts could be missed, and stays so.
        check(split(true, 0), expiring(-200, -181), 119);
    }

    #[test]
    fn after_an_ingest_gap_sources_get_time_to_resend_their_alerts() {
        let coverage = after_gap(99, 101, 250);
        check(coverage, expiring(0, 100), 250);
        check(coverage, resolved(expiring(0, 100)), 100);
        check(coverage, expiring(0, 99), 99);
        check(coverage, expiring(101, 110), 110);
        check(coverage, expiring(0, 300), 300);
        check(
            IngestCoverage { is_partitioned: true, grace: GRACE, ..coverage },
            expiring(0, 100),
            400,
        );
    }

    #[test]
    fn an_alert_that_ended_before_the_ingest_gap_stays_ended() {
        let coverage = after_gap(-90, 0, 300);
        let has_ended = |end| has_ended(&expiring(-500, end), &coverage, at(10));
        assert_eq!([-100, -90, -89, -1].map(has_ended), [true, true, false, false]);
    }

    #[test]
    fn a_held_alert_inhibits_only_for_two_minutes_after_an_ingest_gap() {
        let inhibits = |coverage, now| inhibits_while_held(&expiring(0, 100), &coverage, at(now));

        assert!(inhibits(after_gap(99, 200, 500), 319));
        assert!(!inhibits(after_gap(99, 200, 500), 320));
        assert!(!inhibits(after_gap(99, 200, 210), 210));
        assert!(!inhibits(split(true, 0), 101));
    }

    #[test]
    fn a_firing_period_ends_a_quarter_of_an_hour_after_its_alert() {
        let ends = |alert, coverage: IngestCoverage, now| {
            crate::firing_period::is_over(&alert, &coverage, at(now))
        };
        let quarter = 900;
        assert!(!ends(expiring(0, 100), IngestCoverage::COMPLETE, 99));
        assert!(!ends(expiring(0, 100), IngestCoverage::COMPLETE, 100 + quarter - 1));
        assert!(ends(expiring(0, 100), IngestCoverage::COMPLETE, 100 + quarter));
        assert!(!ends(expiring(-90, -1), IngestCoverage::COMPLETE, 1));
        assert!(!ends(expiring(0, 100), split(false, 0), 10_000));
        assert!(ends(resolved(expiring(0, 100)), split(false, 0), 100 + quarter));
    }

    /// Whole minutes, so that borders meet.
    fn moment() -> impl Strategy<Value = Timestamp> {
        (0..180_i64).prop_map(|minute| at(minute * MINUTE))
    }

    fn alert() -> impl Strategy<Value = Times> {
        (moment(), moment(), any::<bool>()).prop_map(|(updated_at, ends_at, is_resolved)| {
            let alert = Times { updated_at, ends_at, ..expiring(0, 0) };
            if is_resolved { resolved(alert) } else { alert }
        })
    }

    fn ingest_gap() -> impl Strategy<Value = IngestGap> {
        [moment(), moment(), moment()].prop_map(|mut moments| {
            moments.sort();
            let [began_at, over_at, grace_until] = moments;
            IngestGap { began_at, over_at, grace_until }
        })
    }

    fn coverage() -> impl Strategy<Value = IngestCoverage> {
        let facts = (any::<bool>(), any::<bool>(), moment(), proptest::option::of(ingest_gap()));
        (facts, 0..90_u64).prop_map(|((is_partitioned, alone, last_post, ingest_gap), minutes)| {
            let grace = Duration::from_secs(minutes * 60);
            IngestCoverage { is_partitioned, alone, last_post, ingest_gap, grace }
        })
    }

    /// The same evidence, better in one way each.
    fn improved(coverage: IngestCoverage, later: Duration) -> Vec<IngestCoverage> {
        let later_gap = |ingest_gap: IngestGap| IngestGap {
            began_at: time::add(ingest_gap.began_at, later).min(ingest_gap.over_at),
            ..ingest_gap
        };
        vec![
            IngestCoverage { is_partitioned: false, ..coverage },
            IngestCoverage { alone: false, ..coverage },
            IngestCoverage { last_post: time::add(coverage.last_post, later), ..coverage },
            IngestCoverage { ingest_gap: None, ..coverage },
            IngestCoverage { ingest_gap: coverage.ingest_gap.map(later_gap), ..coverage },
            IngestCoverage { grace: coverage.grace.saturating_sub(later), ..coverage },
        ]
    }

    proptest! {
        #[test]
        fn no_alert_ends_before_its_end(alert in alert(), coverage in coverage()) {
            prop_assert!(alert.ends_at <= end(&alert, &coverage));
        }

        #[test]
        fn an_end_that_was_sent_or_notified_counts_at_once(alert in alert(), coverage in coverage()) {
            prop_assert_eq!(end(&resolved(alert), &coverage), alert.ends_at);
            prop_assert_eq!(end(&settled(alert), &coverage), alert.ends_at);
        }

        #[test]
        fn complete_evidence_prolongs_nothing(alert in alert(), coverage in coverage()) {
            let complete = IngestCoverage { is_partitioned: false, ingest_gap: None, ..coverage };
            prop_assert!(complete.is_complete());
            prop_assert_eq!(end(&alert, &complete), alert.ends_at);
        }

        #[test]
        fn better_evidence_never_prolongs_an_alert(
            alert in alert(),
            coverage in coverage(),
            minutes in 1..60_u64,
        ) {
            for better in improved(coverage, Duration::from_secs(minutes * 60)) {
                prop_assert!(end(&alert, &better) <= end(&alert, &coverage), "{better:?}");
            }
        }

        #[test]
        fn an_alert_that_ended_while_posts_came_stays_ended_without_them(
            alert in alert(),
            coverage in coverage(),
        ) {
            let cut_off = IngestCoverage { is_partitioned: true, alone: true, ingest_gap: None, ..coverage };
            let known = IngestCoverage { alone: false, ..cut_off };
            if end(&alert, &known) < time::add(coverage.last_post, POSTS_MISSING_AFTER) {
                prop_assert_eq!(end(&alert, &cut_off), end(&alert, &known));
            }
        }

        #[test]
        fn every_alert_ends(alert in alert(), coverage in coverage()) {
            let after_gap = coverage.ingest_gap.map_or(alert.ends_at, |ingest_gap| ingest_gap.grace_until);
            let longest = time::add(alert.ends_at, coverage.grace.max(GRACE_WITHOUT_POSTS));
            prop_assert!(end(&alert, &coverage) <= longest.max(after_gap));
        }

        #[test]
        fn an_ingest_gap_prolongs_no_alert_that_was_resent_since(
            alert in alert(),
            coverage in coverage(),
            ingest_gap in ingest_gap(),
        ) {
            let repeated = Times { updated_at: alert.updated_at.max(ingest_gap.over_at), ..alert };
            let with = IngestCoverage { ingest_gap: Some(ingest_gap), ..coverage };
            let without = IngestCoverage { ingest_gap: None, ..coverage };
            prop_assert_eq!(end(&repeated, &with), end(&repeated, &without));
        }
    }
}
