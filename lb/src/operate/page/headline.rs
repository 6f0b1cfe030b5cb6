//! The two answers at the top of the stats page: do alerts arrive, and do notifications go out?

use jiff::Timestamp;
use tocsin_service::health::{Code, Member, Process, Report};

use super::format::spoken;

/// Prometheus resends a firing alert within about two minutes.
const QUIET_AFTER_SECONDS: u64 = 300;

/// Findings that decide an answer. The first row that fits counts.
type Faults = [(&'static [Code], &'static str)];

const ARRIVAL_FAULTS: &Faults = &[
    (&[Code::NoServer], "Alerts cannot reach any node."),
    (&[Code::PostsRefused, Code::ConnectionsRefused], "Alerts are being refused."),
    (&[Code::LimitReached], "A limit refuses alerts or heartbeats."),
    (&[Code::AlertsExpired], "Alerts arrive already expired."),
];

const DELIVERY_FAULTS: &Faults = &[
    (&[Code::ReceiverFailing], "Notifications are failing."),
    (&[Code::NotificationsLate], "Notifications are late."),
    (&[Code::NotificationsLost], "Notifications were lost."),
    (
        &[Code::ReceiverUnusable, Code::ReceiverFileUnusable, Code::SecretMasked],
        "A receiver cannot be notified.",
    ),
    (&[Code::DryRun, Code::NoIntegration], "Notifications are turned off."),
    (&[Code::LoopStuck], "Notifications may be stuck."),
];

/// A CSS class and a sentence. Only an observed success is `up`.
type Answer = (&'static str, String);

/// `last_seen` has what each server last said of itself, so that a dead node's work still counts.
pub(super) fn answers(report: &Report, last_seen: &[&Member], now: Timestamp) -> [Answer; 2] {
    let members = report.members.iter().chain(last_seen.iter().copied());
    let processes = Vec::from_iter(members.filter_map(|member| member.process.as_ref()));

    [
        fault(report, ARRIVAL_FAULTS).unwrap_or_else(|| arrival(report, &processes, now)),
        fault(report, DELIVERY_FAULTS).unwrap_or_else(|| delivery(report, &processes)),
    ]
}

fn fault(report: &Report, faults: &Faults) -> Option<Answer> {
    let is_found = |code: &Code| report.findings.iter().any(|finding| finding.is(*code));
    let (_, text) = faults.iter().find(|(codes, _)| codes.iter().any(is_found))?;

    Some(("down", (*text).to_owned()))
}

fn arrival(report: &Report, processes: &[&Process], now: Timestamp) -> Answer {
    let live = report.members.iter().filter(|member| member.is_live());
    let arrivals = Vec::from_iter(live.map(|member| member.process.as_ref()?.arrivals));

    let last = processes.iter().filter_map(|one| Some(one.arrivals?.last?.at)).max();
    let age = last.map(|at| u64::try_from(now.duration_since(at).as_secs()).unwrap_or_default());
    let is_unknown = arrivals.is_empty() || arrivals.iter().any(Option::is_none);

    match age {
        Some(..=QUIET_AFTER_SECONDS) => ("up", "Alerts are arriving.".to_owned()),
        _ if is_unknown => ("off", "Unknown whether alerts arrive.".to_owned()),
        Some(age) => ("off", format!("No alerts have arrived for {}.", spoken(age))),
        None => ("off", "No alerts have arrived since the last start.".to_owned()),
    }
}

fn delivery(report: &Report, processes: &[&Process]) -> Answer {
    let has_sender = report.members.iter().any(|member| member.is_live() && member.ready);

    let (class, text) = match report.flow {
        None => ("off", "Unknown whether notifications go out."),
        Some(_) if !has_sender => ("warn", "Notifications wait until a node is ready."),
        Some(_) if processes.iter().any(|one| one.delivered > 0) => {
            ("up", "Notifications are going out.")
        }
        Some(_) => ("off", "No notifications are failing or late."),
    };
    (class, text.to_owned())
}

#[cfg(test)]
mod tests {
    use tocsin_service::health::arrivals::{Arrival, Arrivals};
    use tocsin_service::health::{Finding, Flow};

    use super::*;

    /// One node, which got its last alert at second 0.
    fn report(codes: &[Code], delivered: u64) -> Report {
        let last =
            Some(Arrival { at: Timestamp::UNIX_EPOCH, from: [10, 0, 0, 1].into(), via: None });
        let process =
            Some(Process { delivered, arrivals: Some(Arrivals { last }), ..Process::default() });
        let findings = codes.iter().map(|code| Finding::new(*code, "", "", "", ""));

        Report {
            members: vec![Member {
                state: "live".into(),
                ready: true,
                process,
                ..Member::default()
            }],
            flow: Some(Flow::default()),
            ..Report::new(findings.collect())
        }
    }

    #[test]
    fn the_deliveries_of_a_dead_node_still_count() {
        let dead = &report(&[], 1).members[0];
        assert_eq!(answers(&report(&[], 0), &[dead], Timestamp::UNIX_EPOCH)[1].0, "up");
    }

    #[test]
    fn only_observed_success_is_green() {
        for (report, second, expected) in [
            (report(&[Code::PeerDown, Code::ServerDown], 1), 60, ["up", "up"]),
            (report(&[], 0), 3600, ["off", "off"]),
            (report(&[Code::PostsRefused], 1), 60, ["down", "up"]),
            (report(&[Code::ReceiverFailing], 1), 60, ["up", "down"]),
            (report(&[Code::DryRun], 1), 60, ["up", "down"]),
            (Report::default(), 60, ["off", "off"]),
        ] {
            let answers = answers(&report, &[], Timestamp::from_second(second).unwrap());
            assert_eq!(answers.each_ref().map(|(class, _)| *class), expected, "{answers:?}");
        }
    }
}
