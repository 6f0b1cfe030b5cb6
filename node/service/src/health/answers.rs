//! Do alerts arrive, and is anything due undelivered? Web UI and dashboard give the same answers.

use jiff::{SignedDuration, Timestamp};

use super::{Code, Member, Report};

/// Prometheus resends a firing alert within about two minutes.
const QUIET_AFTER: SignedDuration = SignedDuration::from_mins(5);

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

/// A state in colour and in words.
#[derive(Debug)]
pub struct Answer {
    /// The CSS class: `up`, `warn`, `down` or `off`. An unknown state is `off`, and never `up`.
    pub class: &'static str,
    /// One sentence.
    pub text: String,
}

impl Answer {
    fn new(class: &'static str, text: impl Into<String>) -> Self {
        Self { class, text: text.into() }
    }
}

/// When any of these members last received alerts.
pub fn last_arrival<'a>(members: impl IntoIterator<Item = &'a Member>) -> Option<Timestamp> {
    members.into_iter().filter_map(|one| Some(one.process.as_ref()?.arrivals.last?.at)).max()
}

/// Whether alerts arrive. The `last` arrival may have been at a node that is dead now.
#[must_use]
pub fn arrival(report: &Report, last: Option<Timestamp>, now: Timestamp) -> Answer {
    let live = report.members.iter().filter(|member| member.is_live());
    let processes = Vec::from_iter(live.map(|member| &member.process));
    let is_unknown = processes.is_empty() || processes.iter().any(|one| one.is_none());

    fault(report, ARRIVAL_FAULTS).unwrap_or_else(|| match last {
        Some(at) if now.duration_since(at) <= QUIET_AFTER && !processes.is_empty() => {
            Answer::new("up", "Alerts are arriving.")
        }
        _ if is_unknown => Answer::new("off", "Unknown whether alerts arrive."),
        Some(_) => Answer::new("off", "No alerts have arrived lately."),
        None => Answer::new("off", "No alerts have arrived since the last start."),
    })
}

/// Whether anything due is undelivered. The all-clear always counts the alerts that it leaves out.
#[must_use]
pub fn delivery(report: &Report) -> Answer {
    if let Some(answer) = fault(report, DELIVERY_FAULTS) {
        return answer;
    }
    let Some(counts) = &report.delivery else {
        return Answer::new("off", "Unknown whether notifications go out.");
    };
    if !report.members.iter().any(|member| member.is_live() && member.ready) {
        return Answer::new("warn", "Notifications wait until a node is ready.");
    }

    let others = format!("{} muted, {} waiting", counts.muted, counts.waiting);
    match counts.due {
        0 => Answer::new("up", format!("All due alerts are delivered; {others}.")),
        1 => Answer::new("off", format!("1 due alert is undelivered; {others}.")),
        due => Answer::new("off", format!("{due} due alerts are undelivered; {others}.")),
    }
}

fn fault(report: &Report, faults: &Faults) -> Option<Answer> {
    let is_found = |code: &Code| report.findings.iter().any(|finding| finding.is(*code));
    let (_, text) = faults.iter().find(|(codes, _)| codes.iter().any(is_found))?;

    Some(Answer::new("down", *text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::arrivals::{Arrival, Arrivals};
    use crate::health::{DeliveryCounts, Finding, Process};

    /// One node, which got its last alert at second 0.
    fn report(codes: &[Code], due: usize) -> Report {
        let last =
            Some(Arrival { at: Timestamp::UNIX_EPOCH, from: [10, 0, 0, 1].into(), via: None });
        let process = Some(Process { arrivals: Arrivals { last }, ..Process::default() });
        let findings = codes.iter().map(|code| Finding::new(*code, "", "", "", ""));

        Report {
            members: vec![Member {
                state: "live".into(),
                ready: true,
                process,
                ..Member::default()
            }],
            delivery: Some(DeliveryCounts {
                due,
                muted: 2,
                waiting: 3,
                failing_receivers: Vec::new(),
            }),
            ..Report::new(findings.collect())
        }
    }

    #[test]
    fn the_all_clear_counts_muted_and_waiting_alerts() {
        assert_eq!(
            delivery(&report(&[], 0)).text,
            "All due alerts are delivered; 2 muted, 3 waiting."
        );
    }

    #[test]
    fn an_earlier_arrival_is_not_green_without_a_report() {
        let now = Timestamp::UNIX_EPOCH;

        assert_eq!(arrival(&Report::default(), Some(now), now).class, "off");
    }

    #[test]
    fn only_a_known_good_state_is_green() {
        let of_older_release = Report { delivery: None, ..report(&[], 0) };

        for (report, second, expected) in [
            (report(&[Code::PeerDown, Code::ServerDown], 0), 60, ["up", "up"]),
            (report(&[], 1), 3600, ["off", "off"]),
            (report(&[Code::PostsRefused], 0), 60, ["down", "up"]),
            (report(&[Code::ReceiverFailing], 0), 60, ["up", "down"]),
            (report(&[Code::NotificationsLost], 0), 60, ["up", "down"]),
            (report(&[Code::DryRun], 0), 60, ["up", "down"]),
            (of_older_release, 60, ["up", "off"]),
            (Report::default(), 60, ["off", "off"]),
        ] {
            let now = Timestamp::from_second(second).unwrap();
            let answers = [arrival(&report, last_arrival(&report.members), now), delivery(&report)];

            assert_eq!(answers.each_ref().map(|answer| answer.class), expected, "{answers:?}");
        }
    }
}
