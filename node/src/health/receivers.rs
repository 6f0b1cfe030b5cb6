//! Findings about integrations whose notifications fail.

use std::time::Duration;

use tocsin_core::history::OUTCOME_UNKNOWN;
use tocsin_core::nflog::integration_name;
use tocsin_core::time;
use tocsin_service::health::{Code, Finding};

use crate::engine::{Backlog, Failing, Handle};

/// How long a failed integration is reported after its last attempt.
const REPORTED_FOR: Duration = Duration::from_secs(3600);
/// Failing integrations that get a finding each; more share one.
const SEPARATE_MAX: usize = 3;
const REMEDY: &str = "Check the receiver's address and credentials, and the service behind it. \
    The Routes page lists each receiver's last error.";

/// An integration whose last notification failed, in any group and on any node.
pub(super) struct FailingIntegration {
    receiver: String,
    integration: String,
    failing: Failing,
}

pub(super) fn failing(engine: &Handle) -> Vec<FailingIntegration> {
    let recently = time::sub(engine.now(), REPORTED_FOR);
    let mut found = Vec::new();

    for receiver in &engine.config().receivers {
        for one in &receiver.integrations {
            let latest = engine.history().latest(&receiver.name, one).unwrap_or_default();
            if let Some(failing) = latest.failing.filter(|failing| failing.at > recently) {
                found.push(FailingIntegration {
                    receiver: receiver.name.to_string(),
                    integration: integration_name(
                        one.kind,
                        one.index.try_into().unwrap_or(u32::MAX),
                    ),
                    failing,
                });
            }
        }
    }
    found
}

pub(super) fn findings(failing: &[FailingIntegration], backlog: &Backlog) -> Vec<Finding> {
    if failing.len() <= SEPARATE_MAX {
        return failing.iter().map(|one| one.finding(backlog)).collect();
    }

    let mut names = Vec::from_iter(failing.iter().map(|one| &*one.receiver));
    names.dedup();
    let summary = format!("Notifications to {} are failing.", names.join(", "));
    let cause = format!("{} integrations fail. {}", failing.len(), failing[0].last_error());

    let since = failing.iter().map(|one| one.failing.since).min().map(time::rfc3339_seconds);
    vec![Finding { since, ..Finding::new(Code::ReceiverFailing, "", &summary, &cause, REMEDY) }]
}

impl FailingIntegration {
    fn finding(&self, backlog: &Backlog) -> Finding {
        let Self { receiver, integration, failing } = self;
        let summary = format!("Notifications to {receiver} ({integration}) are failing.");
        let cause = match backlog.owed.get(&(receiver.clone(), integration.clone())) {
            None | Some(0) => self.last_error(),
            Some(1) => format!("1 alert is not delivered. {}", self.last_error()),
            Some(count) => format!("{count} alerts are not delivered. {}", self.last_error()),
        };

        let since = Some(time::rfc3339_seconds(failing.since));
        Finding { since, ..Finding::new(Code::ReceiverFailing, receiver, &summary, &cause, REMEDY) }
    }

    fn last_error(&self) -> String {
        format!("Last error: {}.", cause(&self.failing.why).trim_end_matches('.'))
    }
}

/// The cause in an error of a request, such as `connection refused`, without the request.
pub(crate) fn cause(text: &str) -> String {
    match text.split_once(" <redacted>: ") {
        Some((_, cause)) if text.starts_with(OUTCOME_UNKNOWN) => [OUTCOME_UNKNOWN, cause].concat(),
        Some((_, cause)) => cause.to_owned(),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::cause;

    #[test]
    fn a_cause_stands_without_its_request() {
        for (text, expected) in [
            ("channel \"#a\": post <redacted>: connection refused", "connection refused"),
            ("refused with 404: no such channel", "refused with 404: no such channel"),
            ("outcome unknown: post <redacted>: reset", "outcome unknown: reset"),
            ("", ""),
        ] {
            assert_eq!(cause(text), expected);
        }
    }
}
