//! When the last alerts arrived, and from where. A quiet sender is no fault, so this is no finding.

use std::net::IpAddr;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Member, listed};
use crate::duration::format_duration;

/// What senders have posted to one node since its start.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Arrivals {
    /// `None` until the first arrival.
    pub last: Option<Arrival>,
}

/// A post from which at least one alert was stored.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Arrival {
    /// A time and not an age, because a node sends its report to peers whenever it changes.
    pub at: Timestamp,
    /// The sender. Not verified if `via` is set.
    pub from: IpAddr,
    /// The balancer or proxy that named the sender.
    pub via: Option<IpAddr>,
}

/// The last arrival at any of the members, as plain text. `None` without members.
#[must_use]
pub fn sentence(members: &[Member], now: Timestamp) -> Option<String> {
    compose(members, now, |at| format!("{} ago ({at:.0})", age(at, now)))
}

/// As [`sentence`], without the timestamp.
#[must_use]
pub fn short_sentence(members: &[Member], now: Timestamp) -> Option<String> {
    compose(members, now, |at| format!("{} ago", age(at, now)))
}

fn compose(
    members: &[Member],
    now: Timestamp,
    when: impl Fn(Timestamp) -> String,
) -> Option<String> {
    if members.is_empty() {
        return None;
    }

    let arrivals = |member: &Member| Some(member.process.as_ref()?.arrivals);
    let last = members.iter().filter_map(|member| arrivals(member)?.last).max_by_key(|one| one.at);
    let unknown = members.iter().filter(|member| arrivals(member).is_none());
    let unknown = Vec::from_iter(unknown.map(|member| member.display_name.as_str()));

    let text = match last {
        Some(last) if unknown.is_empty() => last.describe(&when(last.at)),
        Some(last) => {
            format!("{}; unknown for {}", last.describe(&when(last.at)), listed(&unknown))
        }
        None if unknown.is_empty() => {
            format!("none since {}; test alerts do not count", describe_start(members, now))
        }
        None if unknown.len() == members.len() => "unknown".to_owned(),
        None => format!("unknown for {}; no other node has received any", listed(&unknown)),
    };

    let may_be_outdated = last.is_some_and(|last| latest_start(members) > Some(last.at));
    let caveat = if may_be_outdated { "; a node has restarted since" } else { "" };
    Some(format!("Last alerts: {text}{caveat}"))
}

impl Arrival {
    fn describe(&self, when: &str) -> String {
        let via = self.via.map_or_default(|proxy| format!(" via {proxy}"));
        format!("{when} from {}{via}", self.from)
    }
}

/// A restart clears a node's arrivals, so only the time since the latest start is fully known.
fn describe_start(members: &[Member], now: Timestamp) -> String {
    let ago = latest_start(members).map_or_default(|at| format!(" {} ago", age(at, now)));
    let node = if members.len() == 1 { "the node" } else { "the last node" };

    format!("{node} started{ago}")
}

fn latest_start(members: &[Member]) -> Option<Timestamp> {
    members.iter().filter_map(|one| one.process.as_ref()?.started_at.parse().ok()).max()
}

/// Zero if the node's clock is ahead.
fn age(at: Timestamp, now: Timestamp) -> String {
    let seconds = u64::try_from(now.duration_since(at).as_secs()).unwrap_or_default();
    format_duration(Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::Process;

    /// The processes are those of `n0`, `n1`, …, and the time is 12:10.
    #[track_caller]
    fn check(processes: &[Option<Process>], expected: &str) {
        let members = processes.iter().enumerate().map(|(index, process)| Member {
            display_name: format!("n{index}"),
            process: process.clone(),
            ..Member::default()
        });

        let text = sentence(&Vec::from_iter(members), time(10));
        assert_eq!(text, Some(format!("Last alerts: {expected}")));
    }

    fn time(minute: u8) -> Timestamp {
        format!("2026-01-01T12:{minute:02}:00.5Z").parse().unwrap()
    }

    fn quiet_since(minute: u8) -> Process {
        let started_at = time(minute).to_string();
        Process { started_at, ..Process::default() }
    }

    fn posted_at(minute: u8) -> Process {
        let last = Some(Arrival { at: time(minute), from: [10, 0, 0, minute].into(), via: None });
        Process { arrivals: Arrivals { last }, ..quiet_since(0) }
    }

    #[test]
    fn the_latest_arrival_at_any_node_is_named() {
        let nodes = [Some(quiet_since(0)), Some(posted_at(8)), Some(posted_at(3))];

        check(&nodes, "2m ago (2026-01-01T12:08:00Z) from 10.0.0.8");
        check(&[Some(posted_at(11))], "0s ago (2026-01-01T12:11:00Z) from 10.0.0.11");
        check(
            &[Some(posted_at(8)), Some(quiet_since(9))],
            "2m ago (2026-01-01T12:08:00Z) from 10.0.0.8; a node has restarted since",
        );
    }

    #[test]
    fn the_short_sentence_has_no_timestamp() {
        let member = Member { process: Some(posted_at(8)), ..Member::default() };

        let text = short_sentence(&[member], time(10));
        assert_eq!(text.as_deref(), Some("Last alerts: 2m ago from 10.0.0.8"));
    }

    #[test]
    fn none_covers_only_the_time_since_the_latest_start() {
        check(
            &[Some(quiet_since(7)), Some(quiet_since(0))],
            "none since the last node started 3m ago; test alerts do not count",
        );
    }

    #[test]
    fn an_absent_node_may_have_received_alerts() {
        check(&[None, None], "unknown");
        check(&[Some(quiet_since(0)), None], "unknown for n1; no other node has received any");
        check(
            &[Some(posted_at(8)), None],
            "2m ago (2026-01-01T12:08:00Z) from 10.0.0.8; unknown for n1",
        );
    }
}
