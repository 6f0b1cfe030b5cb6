//! Describes a finding: the senders, and the outages, posts and messages of its group.

use std::fmt::Write as _;
use std::ops::Range;

use super::{Finding, World};
use crate::sim::scenario::{FaultKind, MINUTE, Ms, SECOND};
use crate::sim::trace::{Call, Trace};

/// Posts are listed only for this time around the finding. Resends would fill pages otherwise.
const POSTS_SHOWN: Range<Ms> = -7 * MINUTE..MINUTE;

type Event = (Ms, String);

pub(in crate::sim) fn report(world: &World, trace: &Trace, finding: &Finding) -> String {
    let Finding { mistake, group, at } = *finding;
    let messages = world.requests_of(group, trace).map(|one| (one.at, one.to_string()));

    let mut events = outages(world, group);
    events.extend(troubles(world, group));
    events.extend(posts(world, trace, finding));
    events.extend(messages);
    events.push((at, format!("<<< {mistake:?}")));
    events.sort_by_key(|(at, _)| *at);

    let mut text = format!("{mistake:?} in group {group}\n{}", setting(world));
    for (at, event) in events {
        writeln!(text, "{:>10}  {event}", seconds(at)).unwrap();
    }
    text
}

fn setting(world: &World) -> String {
    let route = &world.scenario.config.routes[0];
    let mut text = format!(
        "{} nodes, group_wait {}, group_interval {}, {}\n",
        world.scenario.nodes().len(),
        seconds(route.group_wait),
        seconds(route.group_interval),
        world.senders(),
    );

    for (index, replica) in world.replicas.iter().enumerate() {
        let step = seconds(replica.evaluation_interval);
        let age = seconds(replica.scrape_age);
        let lag = seconds(replica.clock_lag);
        writeln!(text, "replica {index}: evaluates every {step}, sees {age} late, lags by {lag}")
            .unwrap();
    }
    text
}

fn outages(world: &World, group: &str) -> Vec<Event> {
    let events = world.outages_of(group).flat_map(|outage| {
        let event = |at, verb| (at, format!("OUTAGE of alert {} {verb}", outage.alert));
        [event(outage.during.start, "begins"), event(outage.during.end, "ends")]
    });

    events.collect()
}

fn troubles(world: &World, group: &str) -> Vec<Event> {
    let event = |during: &Range<Ms>, what: String| {
        (during.start, format!("{what} until {}", seconds(during.end)))
    };

    let mut events = Vec::new();
    for (index, replica) in world.replicas.iter().enumerate() {
        for (alert, during) in replica.blind.iter().filter(|(one, _)| world.is_in(group, *one)) {
            events.push(event(during, format!("replica {index} is blind to alert {alert}")));
        }
        if !replica.down.is_empty() {
            events.push(event(&replica.down, format!("replica {index} is down")));
        }
    }

    for fault in &world.scenario.faults {
        if let FaultKind::Receiver { behaviour, .. } = fault.kind {
            events.push(event(&fault.during, format!("the pager refuses, {behaviour:?},")));
        }
    }
    events
}

/// The times in a post are those of its sender's clock.
fn posts(world: &World, trace: &Trace, finding: &Finding) -> Vec<Event> {
    let mut events = Vec::new();

    for (index, post) in world.scenario.posts.iter().enumerate() {
        let exchange = trace.calls.get(&Call::Post(index));
        let is_shown = POSTS_SHOWN.contains(&(post.at - finding.at));
        let Some((exchange, host)) = exchange.zip(post.host).filter(|_| is_shown) else { continue };

        for (alert, times) in post.alerts.iter().filter(|one| world.is_in(finding.group, one.0)) {
            let fires = post.at < times.end + world.replicas[host].clock_lag;
            let state = if fires { "firing" } else { "resolved" };
            let times = format!("{}..{}", seconds(times.start), seconds(times.end));

            let route = format!("replica {host} to node {}", exchange.node);
            events.push((post.at, format!("  {route}: alert {alert} {state}, {times}")));
        }
    }
    events
}

fn seconds(time: Ms) -> String {
    let sign = if time < 0 { "-" } else { "" };
    format!("{sign}{}.{:03}", time.abs() / SECOND, time.abs() % SECOND)
}
