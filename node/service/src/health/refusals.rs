//! Refused posts of alerts, and when they amount to a finding.

use std::collections::BTreeMap;
use std::net::IpAddr;

use jiff::Timestamp;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{Code, Finding};

/// Refusals that are closer together may be attempts of one request.
const PERSISTS_AFTER_MS: i64 = 10_000;
/// Prometheus resends an alert after one or two minutes.
const ENDS_AFTER_MS: i64 = 180_000;
/// Behind a balancer, successive posts reach different nodes.
const KEEP_MS: i64 = 2 * ENDS_AFTER_MS;
const ERROR_MAX_CHARS: usize = 200;

/// The causes, which are values of a metric's label, with their statuses.
pub const CAUSES: [(&str, &[u16]); 8] = [
    ("invalid", &[400, 415, 422]),
    ("unauthorized", &[401]),
    ("forbidden", &[403]),
    ("path", &[404, 410]),
    ("too_large", &[413]),
    (UNAVAILABLE, &[502, 503, 504]),
    (LIMIT, &[429]),
    (OTHER, &[]),
];
/// The server cannot take the request now.
pub const UNAVAILABLE: &str = "unavailable";
/// A limit is reached.
pub const LIMIT: &str = "limit";
const OTHER: &str = "other";

/// The cause that a status stands for.
#[must_use]
pub fn cause(status: u16) -> &'static str {
    let known = CAUSES.iter().find(|(_, statuses)| statuses.contains(&status));
    known.map_or(OTHER, |(cause, _)| cause)
}

/// One process's refusals with one cause. Nodes exchange these as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusalStreak {
    first_ms: i64,
    last_ms: i64,
    /// Of the last refusal, as are the other fields.
    status: u16,
    sender: IpAddr,
    error: String,
}

/// The recent refusals of one process, by cause.
#[derive(Debug, Default)]
pub struct Refusals(Mutex<BTreeMap<&'static str, RefusalStreak>>);

impl Refusals {
    /// Adds a refusal. `error` is what the sender was told.
    pub fn record(&self, status: u16, sender: IpAddr, error: &str, now: Timestamp) {
        let now_ms = now.as_millisecond();
        let mut streaks = self.0.lock();
        let previous = streaks.get(cause(status)).filter(|one| one.is_within(KEEP_MS, now));

        let streak = RefusalStreak {
            first_ms: previous.map_or(now_ms, |streak| streak.first_ms),
            last_ms: now_ms,
            status,
            sender: sender.to_canonical(),
            error: error.trim().chars().take(ERROR_MAX_CHARS).collect(),
        };
        streaks.insert(cause(status), streak);
    }

    /// The streaks that may still be part of a finding.
    pub fn recent(&self, now: Timestamp) -> Vec<RefusalStreak> {
        let streaks = self.0.lock();
        streaks.values().filter(|streak| streak.is_within(KEEP_MS, now)).cloned().collect()
    }
}

impl RefusalStreak {
    fn is_within(&self, age_ms: i64, now: Timestamp) -> bool {
        now.as_millisecond().abs_diff(self.last_ms) < age_ms.unsigned_abs()
    }
}

/// One finding for each cause that persists. `refuser` begins a sentence.
#[must_use]
pub fn findings(refuser: &str, streaks: &[RefusalStreak], now: Timestamp) -> Vec<Finding> {
    let of_cause = |(name, _): &(&str, _)| {
        let streaks = streaks.iter().filter(|streak| cause(streak.status) == *name);
        let first_ms = streaks.clone().map(|streak| streak.first_ms).min()?;
        let last = streaks.max_by_key(|streak| streak.last_ms)?;

        let persists = last.last_ms.saturating_sub(first_ms) >= PERSISTS_AFTER_MS;
        (persists && last.is_within(ENDS_AFTER_MS, now)).then(|| finding(refuser, first_ms, last))
    };

    CAUSES.iter().filter_map(of_cause).collect()
}

fn finding(refuser: &str, first_ms: i64, last: &RefusalStreak) -> Finding {
    let RefusalStreak { status, sender, error, .. } = last;
    let (reason, remedy) = match status {
        401 => ("the login is missing or wrong", "Correct the sender's password or token."),
        403 => ("the sender lacks permission", "Grant the role `sender` for these alerts."),
        404 | 410 => ("the path is wrong", "Correct the sender's `path_prefix` or `api_version`."),
        413 => ("they are too large", "Send fewer or smaller alerts in each request."),
        429 => ("they exceed the rate limit", "Raise `rate_limit` in web.yml."),
        400 | 415 | 422 => ("they are malformed", "Correct the alerts that the log names."),
        502..=504 => ("no node accepts them in time", "Check the nodes' logs and load."),
        _ => ("see the log", "Check the log of the sender too."),
    };

    let time = |ms| format!("{:.0}", Timestamp::from_millisecond(ms).unwrap_or_default());
    let evidence = format!(
        "The last post came from {sender} at {}, and got status {status}. {error}",
        time(last.last_ms)
    );
    let finding = Finding::new(
        Code::PostsRefused,
        cause(*status),
        &format!("{refuser} keeps refusing posts of alerts: {reason}."),
        evidence.trim_end(),
        &format!("{remedy} This finding clears three minutes after the last refusal."),
    );
    Finding { since: Some(time(first_ms)), ..finding }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `refusals`: node, second and status. Returns the subjects of the findings at `now`.
    fn causes(refusals: &[(usize, i64, u16)], now: i64) -> Vec<String> {
        let at = |second| Timestamp::from_second(second).unwrap();
        let nodes: [Refusals; 3] = Default::default();
        for &(node, second, status) in refusals {
            nodes[node].record(status, [10, 0, 0, 1].into(), "no", at(second));
        }

        let streaks = Vec::from_iter(nodes.iter().flat_map(|node| node.recent(at(now))));
        findings("It", &streaks, at(now)).into_iter().map(|finding| finding.subject).collect()
    }

    #[test]
    fn stray_requests_are_no_finding() {
        assert_eq!(causes(&[(0, 0, 401)], 60), [""; 0]);
        assert_eq!(causes(&[(0, 0, 401), (1, 1, 401), (2, 9, 401)], 60), [""; 0]);
        assert_eq!(causes(&[(0, 0, 401), (0, 60, 400)], 60), [""; 0]);
        assert_eq!(causes(&[(0, 0, 401), (0, 600, 401)], 600), [""; 0]);
    }

    #[test]
    fn a_finding_lasts_while_a_slow_sender_is_refused_by_one_node_after_the_other() {
        let posts =
            Vec::from_iter((0..9).map(|at| (at % 3, 120 * i64::try_from(at).unwrap(), 403)));

        for now in 120..960 + 180 {
            let past = Vec::from_iter(posts.iter().copied().filter(|(_, at, _)| *at <= now));
            assert_eq!(causes(&past, now), ["forbidden"], "at {now}");
        }
        assert_eq!(causes(&posts, 960 + 180), [""; 0]);
    }
}
