//! What the replicas cannot show about an outage to any node, whatever its rules.
//!
//! These are all the judge's excuses. They follow from the replicas' timers and troubles, never
//! from the posts of a run.

use std::ops::Range;

use super::World;
use super::judge::Outage;
use crate::sim::prometheus::{Episode, Prometheus};
use crate::sim::scenario::Ms;

pub(super) fn of(episode: &Episode, world: &World) -> Outage {
    let sight = sight(&world.replicas);
    let mut outage = Outage::seen_within(episode.during.clone(), sight);

    if let [replica] = &world.replicas[..] {
        add_lone_restart(&mut outage, replica, sight);
        add_lone_slow_clock(&mut outage, replica);
        return outage;
    }

    // At the true end, one replica has resolved the alert while another may still resend it.
    outage.doubts.push(outage.during.end..outage.over_at);
    for replica in &world.replicas {
        let losses = losses_of_sight(episode, replica, world, sight);
        outage.doubts.extend(losses.map(|at| at..at + sight + replica.resend_interval()));

        // Only the slow replica may have evaluated a short outage, which its resend then shows.
        if replica.clock_lag > 0 && outage.during.end <= outage.known_at {
            outage.over_at += replica.resend_interval();
        }

        // A replica may have had the last word, and has then forgotten to resolve the alert.
        if !replica.down.is_empty() && (outage.during.end - replica.down.start).abs() <= sight {
            outage.over_at = outage.over_at.max(expiry(replica));
        }
    }
    outage
}

/// Every replica has evaluated a change within this time.
fn sight(replicas: &[Prometheus]) -> Ms {
    replicas.iter().map(|one| one.scrape_age + one.evaluation_interval).max().unwrap()
}

/// When the replica loses sight of the alert, just before the outage or during it. Its first
/// resolution then looks true until another replica resends the alert.
fn losses_of_sight(
    episode: &Episode,
    replica: &Prometheus,
    world: &World,
    sight: Ms,
) -> impl Iterator<Item = Ms> {
    let blind = replica.blind.iter().filter(|(alert, _)| *alert == episode.alert);
    let starts = blind.map(|(_, during)| during.start).filter(|at| episode.during.contains(at));
    let start = episode.during.start;
    let starts = starts.chain(meets_restart(start, &replica.down, sight).then_some(start));

    // A replica that misses a return has nothing to resolve, unless the former outage is recent.
    starts.filter(move |at| {
        let mut outages = world.outages.iter().filter(|one| one.alert == episode.alert);
        outages.any(|one| one.during.start < *at && *at <= one.during.end + sight)
    })
}

/// The only replica posts nothing while it is down, and never resolves what it has forgotten.
fn add_lone_restart(outage: &mut Outage, replica: &Prometheus, sight: Ms) {
    let down = &replica.down;

    if meets_restart(outage.during.start, down, sight) {
        outage.known_at = outage.known_at.max(down.end + sight);
    }
    if meets_restart(outage.during.end, down, sight) {
        outage.over_at = outage.over_at.max(expiry(replica));
    }
    if outage.during.start < down.start && down.start < outage.during.end {
        outage.doubts.push(down.start..down.end + sight);
    }
}

/// The first two posts of a slow clock look like the resolutions of two replicas. If the outage
/// ends before a third post, only the resend of its resolution shows that there was an outage.
fn add_lone_slow_clock(outage: &mut Outage, replica: &Prometheus) {
    if replica.clock_lag == 0 {
        return;
    }

    outage.known_at += 2 * replica.resend_interval();
    if outage.during.end <= outage.known_at {
        outage.over_at += replica.resend_interval();
        outage.known_at = outage.known_at.max(outage.over_at);
    }
}

/// Whether the replica may be down when it would have evaluated a change.
fn meets_restart(change: Ms, down: &Range<Ms>, sight: Ms) -> bool {
    !down.is_empty() && (down.start - sight..down.end + sight).contains(&change)
}

/// When the last posts before a restart have expired.
fn expiry(replica: &Prometheus) -> Ms {
    replica.down.start + replica.validity()
}
