//! What a post of an alert means. [`read`] decides, and this file has all its rules.
//!
//! A post is taken at face value and merged with the stored alert as in Alertmanager, unless one of
//! these rules has better evidence:
//!
//! | Sender | Rule | Function |
//! |---|---|---|
//! | Evaluator | A past end that keeps advancing is a firing post with a slow clock | `read_clock` |
//! | Evaluator | A resolution acts once, and a late copy of a firing post never | `is_outdated` |
//! | Evaluator | A resolution may report an outage that no flush has seen | `missed_outage` |
//! | Grafana | An alert without an end lasts until Grafana's repeat | `Post::timeout` |
//! | Grafana | A later start is a new outage, even without a resolution | `begins_anew` |
//! | Any | A start after an expiry leaves a gap | `gap_before` |
//! | Any | A post after 15 quiet minutes begins a new firing period | `is_new_period` |
//!
//! Two nodes may read posts of one alert at the same moment. The later write wins, except as
//! [`Reading::is_resend`] and [`reconcile`] say.

#[cfg(test)]
mod tests;

use std::time::Duration;

use jiff::Timestamp;

use crate::alert::{EndKind, Times};
use crate::continuity::{AdvancingEnd, Continuity, Gap};
use crate::firing_period::{self, quiet_since};
use crate::missed_outage::{LATE_AFTER, MissedOutage, Stage};
use crate::resolution::{self, IngestCoverage};
use crate::sender::Sender;
use crate::time::{self, Offsets, SenderTime};

/// An end that is at most this long after the post is a resolution. A later end is an expiry.
const RESOLUTION_SLACK: Duration = Duration::from_secs(2);
/// Grafana repeats after four hours, at the next of its flushes, which are five minutes apart.
const GRAFANA_TIMEOUT: Duration = Duration::from_mins(4 * 60 + 15);
/// A smaller lag shows no slow clock: a script may resend a resolution with the present as its end.
const LAG_MIN: Duration = Duration::from_secs(5);
/// As in Prometheus, a firing post is valid for this many resends.
const VALID_RESENDS: u32 = 4;
/// The balancer may still deliver a copy of a post this much later.
const COPY_DELAY_MAX: Duration = Duration::from_secs(10);
/// A firing post that ends sooner than a known one by more than this is no copy, but has another
/// validity.
const COPY_AGE_MAX: Duration = Duration::from_mins(1);
/// Equal posts that are closer together are copies of one post, as when Prometheus lists all nodes.
const RESEND_MIN: Duration = Duration::from_secs(1);
/// A return after a shorter expiry is no relapse: an hourly job may post a few seconds late.
const RELAPSE_GAP_MIN: Duration = Duration::from_mins(1);
/// Prometheus resends a resolution for this long.
const RESENT_FOR: Duration = Duration::from_mins(15);

/// The times of one posted alert, and who has sent them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Post {
    /// `startsAt`, if it was sent.
    pub start: Option<SenderTime>,
    /// `endsAt`, if it was sent.
    pub end: Option<SenderTime>,
    /// How the start and the end are shown.
    pub offsets: Offsets,
    /// Who has posted the alert.
    pub sender: Sender,
}

/// What the node knows when a post arrives.
#[derive(Debug, Clone, Copy)]
pub struct Arrival {
    /// The time by the node's clock.
    pub now: Timestamp,
    /// How long an alert fires that is posted without an end.
    pub resolve_timeout: Duration,
    /// On every route, a flush sees a new alert within this time.
    pub flush_within: Duration,
    /// Which posts the node may have missed.
    pub coverage: IngestCoverage,
    /// The node has the records of its peers.
    pub is_synced: bool,
}

/// The effects of a post.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reading {
    /// The times to store.
    pub times: Times,
    /// The post resends a stored resolution, so a simultaneous write on another node must win.
    pub is_resend: bool,
    /// The alert's acknowledgements end, unless somebody has changed them after this time.
    pub ends_acknowledgements_before: Option<Timestamp>,
    /// The sender's clock is slow, and the post's end was this long in the past.
    pub lag: Option<Duration>,
}

/// A start and an end by the sender's clock.
#[derive(Clone, Copy)]
struct Span {
    start: SenderTime,
    end: SenderTime,
}

/// What a post that looks like a resolution says about its sender's clock.
#[derive(Default)]
struct Clock {
    /// What the alert's record has to keep.
    evidence: Option<AdvancingEnd>,
    /// Set if the post is a firing post: how far its end is after that of the previous post.
    advance: Option<Duration>,
}

/// Reads a post of an alert whose record has the `stored` times. `None` if the post is outdated,
/// and must change nothing.
#[must_use]
pub fn read(stored: Option<&Times>, post: &Post, arrival: &Arrival) -> Option<Reading> {
    let now = arrival.now;
    let mut posted = post.at_face_value(arrival.resolve_timeout, now);
    let span = Span::of(&posted);
    let is_evaluator = post.sender == Sender::Evaluator;

    let Some(stored) = stored else {
        let is_missed = is_evaluator && posted.is_resolved() && span.start < span.end;
        posted.continuity.missed_outage = is_missed.then(|| span.missed(now));

        // The record of an earlier firing period may have expired before its acknowledgement.
        let before = Some(time::sub(posted.starts_at.min(now), firing_period::GAP));
        return Some(Reading { ends_acknowledgements_before: before, ..Reading::of(posted) });
    };

    let may_be_slow = posted.is_resolved() && post.sender != Sender::GrafanaDataSource;
    let clock = if may_be_slow { read_clock(span, stored, now) } else { Clock::default() };
    posted.continuity.advancing_end = clock.evidence;

    if let Some(advance) = clock.advance.filter(|_| is_evaluator) {
        let length = advance.saturating_mul(VALID_RESENDS).max(arrival.resolve_timeout);
        (posted.ends_at, posted.end_kind) = (time::add(now, length), EndKind::TimedOut);
    } else if is_evaluator && is_outdated(&posted, stored, now) {
        return None;
    } else if is_evaluator && posted.is_resolved() {
        posted.end_kind = EndKind::Resolved { firing_end: firing_end(stored, span) };
        posted.continuity.missed_outage = missed_outage(span, stored, arrival);
    } else if posted.is_resolved() {
        posted.continuity.missed_outage = stored.continuity.missed_outage;
    }

    let resends_resolution =
        posted.is_resolved() && stored.is_resolved() && span.end <= Span::of(stored).end;
    Some(Reading {
        is_resend: is_evaluator && resends_resolution,
        lag: clock.advance.map(|_| time::since(now, span.end.at_face_value())),
        ..continue_alert(stored, &posted, post, arrival)
    })
}

/// Combines two versions of an alert that two nodes have written without knowing of each other, so
/// that a resolution acts once in any order. `None` if the `later` version needs no change.
#[must_use]
pub fn reconcile(later: &Times, earlier: &Times) -> Option<(Version, Times)> {
    let overriding = |firing: &Times, end| {
        let overridden_end = firing.continuity.overridden_end.max(end);
        Times { continuity: Continuity { overridden_end, ..firing.continuity }, ..*firing }
    };

    if later.is_resolved() {
        let (resolution, start) = (Span::of(later), Span::of(earlier).start);
        let has_acted = Some(resolution.end) <= earlier.continuity.overridden_end;
        let is_of_earlier_outage = resolution.end <= start && resolution.start < start;

        // Only the resolution of an evaluator leaves one of these marks.
        let has_mark = later.end_kind != EndKind::RESOLVED || later.is_missed();
        let is_outdated = has_mark && !earlier.is_resolved() && (has_acted || is_of_earlier_outage);
        let end = overridden_end(later, earlier);
        return is_outdated.then(|| (Version::Earlier, overriding(earlier, end)));
    }

    let end = overridden_end(earlier, later)?;
    if Some(end) <= later.continuity.overridden_end {
        None
    } else if is_copy_before_resolution(Span::of(later), earlier) {
        Some((Version::Earlier, *earlier))
    } else {
        Some((Version::Later, overriding(later, Some(end))))
    }
}

/// The version whose texts [`reconcile`] keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the arguments")]
pub enum Version {
    Earlier,
    Later,
}

impl Post {
    /// The post as Alertmanager takes it. A missing start is `now`, or the end if that has passed.
    #[must_use]
    pub fn at_face_value(&self, resolve_timeout: Duration, now: Timestamp) -> Times {
        let [start, end] = [self.start, self.end].map(|at| at.map(SenderTime::at_face_value));
        let starts_at = start.unwrap_or_else(|| end.map_or(now, |end| end.min(now)));

        let (ends_at, end_kind) = match end {
            None => (time::add(now, self.timeout(resolve_timeout)), EndKind::TimedOut),
            Some(end) if end <= time::add(now, RESOLUTION_SLACK) => (end, EndKind::RESOLVED),
            Some(end) => (end, EndKind::ValidUntil),
        };
        Times { offsets: self.offsets, ..Times::new(starts_at, ends_at, end_kind, now) }
    }

    fn timeout(&self, resolve_timeout: Duration) -> Duration {
        match self.sender {
            Sender::Grafana => resolve_timeout.max(GRAFANA_TIMEOUT),
            _ => resolve_timeout,
        }
    }
}

impl Reading {
    fn of(times: Times) -> Self {
        Self { times, is_resend: false, ends_acknowledgements_before: None, lag: None }
    }
}

impl Span {
    /// The times as they were posted. An end that has timed out is not the sender's, so the end of
    /// the last post of a slow clock takes its place.
    fn of(alert: &Times) -> Self {
        let end = slow_post(alert).map_or(SenderTime::posted(alert.ends_at), |post| post.ends_at);

        Self { start: SenderTime::posted(alert.starts_at), end }
    }

    fn missed(self, now: Timestamp) -> MissedOutage {
        MissedOutage {
            starts_at: self.start,
            ends_at: self.end,
            arrived_at: now.into(),
            was_late: false,
            stage: Stage::Posted,
        }
    }

    /// Whether this firing post was evaluated with, or just before, the one that had that end.
    fn is_copy_of(self, end: SenderTime) -> bool {
        self.end <= end && end.since(self.end) <= COPY_AGE_MAX
    }
}

/// A resent resolution keeps its end, while the end of a firing alert advances with each resend.
/// The resolutions of two replicas can advance the end once, so only a further advance with the
/// same start shows a slow clock.
fn read_clock(post: Span, stored: &Times, now: Timestamp) -> Clock {
    let lags = time::since(now, post.end.at_face_value()) >= LAG_MIN;
    let this_post = Some(AdvancingEnd { starts_at: post.start, ends_at: post.end });
    let firing = |previous| Clock { evidence: this_post, advance: Some(post.end.since(previous)) };
    let undecided = |evidence| Clock { evidence, advance: None };
    let known = Span::of(stored);

    if slow_post(stored).is_some() && !stored.is_past_end(now) {
        // A resolution ends at the sender's present, which is before the last firing post's end.
        // The alert then fires again only if some replica's end advances beyond that end.
        let highest = AdvancingEnd { starts_at: known.start, ends_at: known.end };
        let has_advanced = lags && known.end < post.end;
        return if has_advanced { firing(known.end) } else { undecided(Some(highest)) };
    }

    // An outage that was posted with a future end shows no slow clock.
    if !stored.is_resolved() || known.end <= post.start || firing_end(stored, post).is_some() {
        return Clock::default();
    }

    let evidence = stored.continuity.advancing_end;
    let has_advanced = lags && evidence.map_or(known.end, |one| one.ends_at) < post.end;
    match evidence {
        _ if !has_advanced => undecided(evidence),
        Some(one) if one.starts_at == post.start => firing(one.ends_at),
        // Replicas take turns, so only a later start replaces the evidence.
        Some(one) if one.starts_at > post.start => undecided(evidence),
        _ => undecided(this_post),
    }
}

/// The last post of an alert that fires, or has expired, by the reading of a slow clock.
fn slow_post(alert: &Times) -> Option<AdvancingEnd> {
    alert.continuity.advancing_end.filter(|_| !alert.is_resolved())
}

/// Whether an evaluator's post says less than the stored alert.
fn is_outdated(posted: &Times, stored: &Times, now: Timestamp) -> bool {
    let (post, known) = (Span::of(posted), Span::of(stored));

    if !posted.is_resolved() {
        return is_copy_before_resolution(post, stored);
    }
    if stored.is_resolved() {
        return post.start < known.start && post.end <= known.start;
    }

    // The replica that has posted the stored start resolves with that start.
    let is_of_other_outage = post.start < known.start;
    let has_acted = Some(post.end) <= stored.continuity.overridden_end;
    let is_slow_copy = slow_post(stored).is_some()
        && post.is_copy_of(known.end)
        && time::since(now, stored.updated_at) < COPY_DELAY_MAX;

    is_of_other_outage || has_acted || is_slow_copy
}

/// Whether a firing post is a late copy of one that the stored resolution has ended.
fn is_copy_before_resolution(post: Span, stored: &Times) -> bool {
    let EndKind::Resolved { firing_end: Some(end) } = stored.end_kind else { return false };

    post.is_copy_of(end) && post.start < Span::of(stored).end
}

/// The future end with which the outage of this resolution was last posted.
fn firing_end(stored: &Times, resolution: Span) -> Option<SenderTime> {
    let known = Span::of(stored);
    let is_same_outage = |end: &_| resolution.end <= *end || resolution.start == known.start;
    let end = match stored.end_kind {
        EndKind::Resolved { firing_end } => firing_end.filter(is_same_outage),
        EndKind::ValidUntil => Some(known.end),
        EndKind::TimedOut => None,
    };

    end.filter(|end| resolution.start < *end)
}

/// The end of an evaluator's last resolution in `stored`, if that may be resent while `firing` lasts.
fn overridden_end(stored: &Times, firing: &Times) -> Option<SenderTime> {
    let end = match stored.end_kind {
        EndKind::Resolved { firing_end } => firing_end.map(|_| Span::of(stored).end),
        EndKind::ValidUntil | EndKind::TimedOut => stored.continuity.overridden_end,
    };

    end.filter(|end| Span::of(firing).start.since(*end) < RESENT_FOR)
}

/// The missed outage of a stored alert after an evaluator's resolution.
fn missed_outage(post: Span, stored: &Times, arrival: &Arrival) -> Option<MissedOutage> {
    let now = arrival.now;
    let (starts_at, ends_at) = (post.start.at_face_value(), post.end.at_face_value());

    // A post that has revived the alert is no first post, unless it has waited in a queue until
    // its outage was over.
    let is_revived = Some(post.start) < stored.continuity.overridden_end;
    let was_late = stored.end_kind == EndKind::ValidUntil
        && time::since(stored.received_at, starts_at) > LATE_AFTER
        && time::since(now, stored.received_at) <= arrival.flush_within
        && (!is_revived || ends_at <= stored.received_at);

    if post.start < post.end && quiet_since(stored) < starts_at {
        Some(post.missed(now))
    } else if was_late {
        // An outage that another replica has posted first may have been notified since its start.
        let start = if is_revived { post.start.min(Span::of(stored).start) } else { post.start };
        Some(MissedOutage {
            was_late,
            stage: Stage::Confirmed,
            ..Span { start, ..post }.missed(now)
        })
    } else {
        stored.continuity.missed_outage.map(|outage| confirm(outage, post, stored, now))
    }
}

/// A missed outage is confirmed when its resolution arrives again.
fn confirm(outage: MissedOutage, post: Span, stored: &Times, now: Timestamp) -> MissedOutage {
    if outage.stage != Stage::Posted {
        return outage;
    }

    let is_resent = (post.start, post.end) == (outage.starts_at, outage.ends_at)
        && time::add(outage.arrived_at.get(), RESEND_MIN) <= now;

    // Replicas post at the same moment to different nodes, and only the last write stays. The
    // resend of the replica with the later end must therefore count too.
    let is_resent_by_replica =
        post.end == Span::of(stored).end && time::add(stored.updated_at, RESEND_MIN) <= now;

    if is_resent || is_resent_by_replica {
        MissedOutage { stage: Stage::Confirmed, ..outage }
    } else if outage.starts_at < post.end && post.end < outage.ends_at {
        post.missed(now)
    } else {
        outage
    }
}

/// Merges the `posted` times with the stored alert, and keeps what later posts and flushes need.
fn continue_alert(stored: &Times, posted: &Times, post: &Post, arrival: &Arrival) -> Reading {
    let now = arrival.now;
    let mut stored = *stored;

    let expiry = gap_before(post, posted, &stored, arrival);
    let gap = if begins_anew(post, &stored, now) {
        // The former outage has ended at an unknown time after its last post.
        stored.ends_at = stored.updated_at.min(posted.starts_at).min(now);
        stored.settled = true;
        Some(Gap { expired_at: stored.starts_at, posted_at: now })
    } else {
        expiry
    };

    let mut times = merge(posted, &stored, now);
    let is_new_period = is_new_period(posted, &stored, arrival);
    let since = if is_new_period { now } else { firing_period::began_at(&stored) };
    let fired_at = if stored.is_past_end(now) || stored.is_resolved() {
        quiet_since(&stored)
    } else {
        stored.updated_at.min(now)
    };

    // The firing posts of a slow clock have brought their later start already.
    let has_later_start = stored.starts_at < times.starts_at || slow_post(&times).is_some();
    let follows_resolution = stored.is_resolved() && !times.is_resolved() && has_later_start;
    let follows_expiry =
        expiry.is_some_and(|gap| time::since(gap.posted_at, gap.expired_at) >= RELAPSE_GAP_MIN);
    let is_relapse = follows_resolution || follows_expiry;
    let relapsed_at = if is_relapse { Some(now.into()) } else { stored.continuity.relapsed_at };

    times.continuity = Continuity {
        since: (since != times.received_at).then_some(since),
        fired_at: (fired_at > times.ends_at).then_some(fired_at),
        relapsed_at: relapsed_at.filter(|_| !is_new_period),
        overridden_end: overridden_end(&stored, &times).filter(|_| !times.is_resolved()),
        gap: gap.or(stored.continuity.gap),
        ..posted.continuity
    };

    let before =
        is_new_period.then_some(now).or_else(|| firing_period::lasting_relapse(&times, now));
    Reading { ends_acknowledgements_before: before, ..Reading::of(times) }
}

/// As in Alertmanager, overlapping times keep the earlier start. They also keep a later end, unless
/// that has timed out and the post fires. Other times replace the stored ones.
fn merge(posted: &Times, stored: &Times, now: Timestamp) -> Times {
    let mut times = *posted;
    let is_resolved = posted.is_past_end(now) || posted.is_resolved();
    let stored_end = match stored.is_past_end(now) {
        true => Span::of(stored).end.at_face_value(),
        false => stored.ends_at,
    };

    let is_inside = |at| stored.starts_at < at && at < stored_end;
    // Grafana 12 resolves with the end as the start, and then resends that post.
    let resends_end = posted.starts_at == stored_end && posted.ends_at == stored_end;
    // The stored start may be that of an earlier outage which the slow clock has hidden.
    let begins_slow_outage = slow_post(posted).is_some() && stored.is_resolved();
    let overlaps = is_inside(posted.starts_at) || is_inside(posted.ends_at) || resends_end;

    if overlaps && !begins_slow_outage {
        // The firing posts have given the start, which a replica with a slow clock must not move.
        let has_fired = matches!(posted.end_kind, EndKind::Resolved { firing_end: Some(_) });
        if stored.starts_at < posted.starts_at || has_fired {
            (times.starts_at, times.offsets.start) = (stored.starts_at, stored.offsets.start);
        }

        let keeps_end = match is_resolved {
            true => stored.is_past_end(now),
            false => stored.end_kind != EndKind::TimedOut,
        };
        if keeps_end && posted.ends_at < stored_end {
            (times.ends_at, times.offsets.end) = (stored_end, stored.offsets.end);
        }
    }

    // The post must replace the stored alert on every node, whatever the clocks say.
    times.updated_at = now.max(time::just_after(stored.updated_at));
    times.received_at = received_at(&times, stored, now);
    times
}

/// The time of receipt stays until the alert fires anew, or turns out to have been missed.
fn received_at(merged: &Times, stored: &Times, now: Timestamp) -> Timestamp {
    let is_missed = merged.is_missed() && stored.continuity.missed_outage.is_none();
    let fires_anew = stored.is_past_end(now) && !merged.is_past_end(now);
    let received_at = if is_missed || fires_anew { now } else { stored.received_at };

    // Two resolutions with different ends do not make the alert fire in between.
    let has_never_fired = stored.is_past_end(stored.received_at) && merged.is_past_end(now);
    if has_never_fired { received_at.max(merged.ends_at) } else { received_at }
}

/// Whether the post reports a new outage although the stored alert still fires. Grafana's
/// resolutions can be turned off, so only a later start shows that an outage has ended.
fn begins_anew(post: &Post, stored: &Times, now: Timestamp) -> bool {
    matches!(post.sender, Sender::Grafana | Sender::GrafanaTest)
        && post.end.is_none()
        && Some(Span::of(stored).start) < post.start
        && !stored.is_past_end(now)
}

/// The gap that a post ends. A `startsAt` after the expiry shows that no resend was missed. A post
/// without a `startsAt` starts now, which shows nothing if posts may have been lost.
fn gap_before(post: &Post, posted: &Times, stored: &Times, arrival: &Arrival) -> Option<Gap> {
    let now = arrival.now;
    let has_expired = !stored.is_resolved() && stored.is_past_end(now);
    let fires_anew = stored.ends_at < posted.starts_at && !posted.is_past_end(now);
    let may_lack_posts = !arrival.is_synced || arrival.coverage.may_have_lost_posts_of(stored);

    let is_real = has_expired && fires_anew && (post.start.is_some() || !may_lack_posts);
    is_real.then_some(Gap { expired_at: stored.ends_at, posted_at: now })
}

fn is_new_period(posted: &Times, stored: &Times, arrival: &Arrival) -> bool {
    let Arrival { now, ref coverage, .. } = *arrival;
    if !stored.is_past_end(now) {
        return false;
    }

    // Where posts may have been missed, the sender's own start decides.
    let over_at = time::add(quiet_since(stored), firing_period::GAP);
    let starts_later = over_at <= posted.starts_at && resolution::has_ended(stored, coverage, now);

    over_at <= now.min(posted.ends_at)
        && (firing_period::is_over(stored, coverage, now) || starts_later)
}
