//! A violation for people: what was broken, and a short timeline of its group.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;

use super::Violation;
use super::drops::streams_of;
use super::routing::StreamId;
use crate::sim::config::INHIBITOR;
use crate::sim::scenario::{FaultKind, Ms, Scenario, Target};
use crate::sim::trace::{Call, GroupKey, Trace};

const LINES_BEFORE: usize = 20;
const LINES_AFTER: usize = 4;

pub(in crate::sim) fn report(scenario: &Scenario, trace: &Trace, violation: &Violation) -> String {
    let Violation { breach, verdict, at, alert, stream } = *violation;
    let endpoint = stream.endpoint;
    let config = &scenario.config;
    let route = &config.routes[stream.key.route];
    let mut text = format!(
        "{breach:?} ({verdict:?}): alert {alert}, {stream:?}; times in ms\n  \
         {route:?}\n  {:?}\n  escalates {}, fallback after {:?}, max delay {:?}, retention {:?}, \
         clock errors {:?}, latency {}, disk delay {}\n",
        config.endpoints[endpoint],
        config.escalates(route),
        config.fallback_after,
        config.max_delay,
        config.retention,
        scenario.skews,
        scenario.latency,
        scenario.disk_delay,
    );

    let mut events = calls(scenario, trace, violation);
    events.extend(requests(scenario, trace, violation, stream.key, endpoint));
    if stream.key.is_fallback {
        let key = GroupKey { is_fallback: false, ..stream.key };
        for original in 0..config.endpoints.len() {
            let sent = requests(scenario, trace, violation, key, original).into_iter();
            events.extend(sent.map(|(at, text)| (at, format!("to endpoint {original}, {text}"))));
        }
    }

    let drops = trace.drops.iter().filter(|one| streams_of(scenario, one).contains(&stream));
    events.extend(drops.map(|one| (one.at, format!("alert {} is reported as dropped", one.alert))));
    events.sort_by_key(|(at, _)| *at);
    let position = events.partition_point(|(event, _)| *event <= at);
    events.truncate(position + LINES_AFTER);
    events.drain(..position.saturating_sub(LINES_BEFORE));

    events.extend(faults(scenario, stream).filter(|(start, _)| *start <= at));
    events.push((at, format!("*** {breach:?}")));
    events.sort_by_key(|(at, _)| *at);
    for (at, event) in events {
        writeln!(text, "{at:>9} {event}").unwrap();
    }
    text
}

fn is_member(scenario: &Scenario, violation: &Violation, alert: usize) -> bool {
    let stream = violation.stream;
    StreamId::new(scenario, stream.key, alert, stream.endpoint) == stream
}

fn faults(scenario: &Scenario, shown: StreamId) -> impl Iterator<Item = (Ms, String)> {
    let faults = scenario.faults.iter().filter(move |fault| match fault.kind {
        FaultKind::Receiver { endpoint, .. } => endpoint == shown.endpoint || shown.key.is_fallback,
        _ => true,
    });
    let balancer = |down: &Range<Ms>| (down.start, format!("posts are lost until {}", down.end));

    faults
        .map(|fault| (fault.during.start, format!("{:?} until {}", fault.kind, fault.during.end)))
        .chain(scenario.reloads.iter().map(|reload| (reload.at, format!("{reload:?}"))))
        .chain(scenario.balancer_down.iter().map(balancer))
}

/// Of a series of failed requests, only the first is listed.
fn requests(
    scenario: &Scenario,
    trace: &Trace,
    violation: &Violation,
    key: GroupKey,
    endpoint: usize,
) -> Vec<(Ms, String)> {
    let mut requests = Vec::from_iter(trace.requests.iter().filter(|request| {
        (request.key, request.endpoint) == (key, endpoint)
            && request.alerts().any(|alert| is_member(scenario, violation, alert))
    }));
    requests.dedup_by(|next, first| {
        next.status > 400 && next.status == first.status && next.alerts().eq(first.alerts())
    });
    requests.iter().map(|request| (request.at, request.to_string())).collect()
}

/// The calls that change the members, their silences or its inhibitors. Resends are left out,
/// except the first resend of a resolution, which may cause a catch-up.
fn calls(scenario: &Scenario, trace: &Trace, violation: &Violation) -> Vec<(Ms, String)> {
    let labels = scenario.alerts[violation.alert];
    let inhibits = |alert: usize| {
        let source = scenario.alerts[alert];
        scenario.config.inhibits && source.name == INHIBITOR && source.team == labels.team
    };

    let mut events = Vec::new();
    let mut ends = BTreeMap::new();
    let mut expiries = Vec::new();
    let mut resolutions = BTreeMap::new();
    for (call, exchange) in &trace.calls {
        let doubt = if exchange.confirmed_at.is_none() { " (unconfirmed)" } else { "" };
        let at = exchange.at;
        let mut add =
            |what| events.push((at, format!("node {} gets {what}{doubt}", exchange.node)));
        match *call {
            Call::Post(index) => {
                let posted = scenario.posts[index].alerts.iter();
                for (alert, times) in
                    posted.filter(|(one, _)| is_member(scenario, violation, *one) || inhibits(*one))
                {
                    let last = ends.insert(*alert, (at, times.end));
                    let fired = last.is_some_and(|(_, end)| at < end);
                    if let Some((_, end)) =
                        last.filter(|(posted_at, end)| posted_at < end && !fired)
                    {
                        expiries.push((*alert, end));
                    }

                    if times.end <= at {
                        let count =
                            resolutions.entry((*alert, times.start, times.end)).or_insert(0);
                        *count += 1;
                        if fired || (*count <= 2 && (*alert == violation.alert || inhibits(*alert)))
                        {
                            add(format!("alert {alert} resolved, {times:?}"));
                        }
                    } else if !fired {
                        add(format!("alert {alert} firing since {}", times.start));
                    }
                }
            }
            Call::Silence(index) | Call::Change(index) => {
                let silence = &scenario.silences[index];
                let is_relevant = match silence.target {
                    Target::Name(name) => name == labels.name,
                    Target::Alert(alert) | Target::Acknowledge(alert) => {
                        is_member(scenario, violation, alert)
                    }
                };
                if is_relevant {
                    add(format!("{call:?}: {silence:?}"));
                }
            }
        }
    }

    let unresolved = ends.into_iter().filter(|(_, (at, end))| at < end);
    expiries.extend(unresolved.map(|(alert, (_, end))| (alert, end)));
    events.extend(expiries.into_iter().map(|(alert, end)| (end, format!("alert {alert} expires"))));
    events
}
