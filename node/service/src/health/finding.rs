//! Findings: what is wrong, why, what to do about it, and who observed it.

use std::borrow::Borrow;
use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::certificate::Expiry;

/// Causes quote errors, which may be of any length.
const CAUSE_MAX_CHARS: usize = 1200;

macro_rules! codes {
    ($($name:ident = $text:literal, $severity:ident, $meaning:literal;)+) => {
        /// The kinds of findings. Scripts and alerting rules rely on their texts.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Code {
            $(#[doc = $meaning] $name,)+
        }

        impl Code {
            /// Every code of this release.
            pub const ALL: &[Self] = &[$(Self::$name),+];

            /// The code in JSON, metrics and the manual.
            #[must_use]
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$name => $text,)+ }
            }

            pub(super) fn severity(self) -> Severity {
                match self { $(Self::$name => Severity::$severity,)+ }
            }

            pub(super) fn meaning(self) -> &'static str {
                match self { $(Self::$name => $meaning,)+ }
            }
        }
    };
}

codes! {
    NoServer = "no_server", Error, "A backend has no server that accepts requests.";
    ServerDown = "server_down", Error, "A server fails its health checks.";
    CheckPath = "check_path", Error, "Health checks request a path that does not exist.";
    CheckUnauthorized = "check_unauthorized", Error,
        "Health checks are refused for lack of a password.";
    MemberNotListed = "member_not_listed", Warning,
        "A cluster member is not among the balancer's servers.";
    ClusterSplit = "cluster_split", Error, "The servers of a backend do not form one cluster.";
    StatsOpen = "stats_open", Note, "The stats dashboard needs no login for changes.";
    PeerDown = "peer_down", Error, "A member refuses connections.";
    PeerUnreachable = "peer_unreachable", Error, "A member does not respond.";
    PeerNotJoined = "peer_not_joined", Warning, "A configured peer is not in the cluster.";
    PeerOneWay = "peer_one_way", Error, "Two nodes connect in one direction only.";
    PeerUntrusted = "peer_untrusted", Error, "Two nodes do not trust each other.";
    ClusterSecretMissing = "cluster_secret_missing", Note,
        "A cluster requires logins, but has neither a secret nor certificates.";
    AdvertiseAddress = "advertise_address", Warning,
        "An advertised address does not lead to its node.";
    NodeStarting = "node_starting", Warning, "A node is not ready yet.";
    ClockSkew = "clock_skew", Warning, "Clocks differ.";
    VersionsDiffer = "versions_differ", Warning, "Nodes run different releases.";
    ConfigDiffers = "config_differs", Warning, "Nodes run different configurations.";
    SecretsDiffer = "secrets_differ", Warning, "The secrets in the nodes' configurations differ.";
    SecretFilesDiffer = "secret_files_differ", Warning,
        "The nodes use different file paths for a destination or a secret.";
    LoginsDiffer = "logins_differ", Warning, "The nodes' users, tokens or grants differ.";
    MemoryBudgetsDiffer = "memory_budgets_differ", Note,
        "One node has much less memory than another, and decides what all evict.";
    FlagsDiffer = "flags_differ", Warning, "A flag that must match differs between nodes.";
    SilenceFilesDiffer = "silence_files_differ", Warning, "The nodes' silence files differ.";
    ReloadFailed = "reload_failed", Error, "The last reload failed.";
    TeamFileInvalid = "team_file_invalid", Warning, "A team's file on disk is not in effect.";
    ConfigInvalid = "config_invalid", Error, "The configuration on disk would not load.";
    FileUnreadable = "file_unreadable", Warning, "The files that match a pattern cannot be listed.";
    FlagIneffective = "flag_ineffective", Error, "A flag names a receiver that cannot be used.";
    AccessFileInvalid = "access_file_invalid", Error, "The access file is invalid.";
    CredentialsInvalid = "credentials_invalid", Error,
        "A changed secret or certificate file is invalid.";
    CertificateExpiring = "certificate_expiring", Warning,
        "A certificate in use expires soon or has expired.";
    DryRun = "dry_run", Warning, "A node notifies nobody, because it is a dry run.";
    PostsRefused = "posts_refused", Error, "Posts of alerts keep being refused.";
    CertificateRefused = "certificate_refused", Warning,
        "A client at the address of a recent sender refuses the certificate.";
    ReceiverFileUnusable = "receiver_file_unusable", Error,
        "A file that a receiver needs cannot be used.";
    ReceiverUnusable = "receiver_unusable", Error, "An integration cannot build its notifications.";
    SecretMasked = "secret_masked", Error, "A secret in the configuration is the mask `<secret>`.";
    ReceiverFailing = "receiver_failing", Error, "Notifications fail.";
    ReceiverRefusesNode = "receiver_refuses_node", Warning,
        "A receiver refuses one node, and accepts its peers.";
    NotificationsLost = "notifications_lost", Error, "A notification did not reach its recipient.";
    NoIntegration = "no_integration", Note, "The configuration does not notify anybody.";
    HeartbeatLost = "heartbeat_lost", Note, "A source's heartbeat no longer arrives.";
    AlertsExpired = "alerts_expired", Error, "Firing alerts have already expired when they arrive.";
    NotificationsLate = "notifications_late", Error, "Due notifications are not delivered yet.";
    LimitReached = "limit_reached", Error, "A limit refuses new alerts or heartbeats.";
    HistoryFull = "history_full", Note, "New alerts get no history.";
    OriginRefused = "origin_refused", Note, "A write from another website was refused.";
    DiskNearlyFull = "disk_nearly_full", Warning, "A node's data disk is nearly full.";
    StorageFailed = "storage_failed", Error, "A node cannot write to its disk.";
    StorageUnreadable = "storage_unreadable", Error, "A node has started without a stored file.";
    EventsNotRecorded = "events_not_recorded", Warning, "The event recorder loses events.";
    FileHangs = "file_hangs", Warning, "Access to a file hangs.";
    LogStalled = "log_stalled", Warning, "Log lines cannot be written.";
    ThreadsRefused = "threads_refused", Warning, "The process cannot start more threads.";
    ConnectionsRefused = "connections_refused", Error,
        "Connections cannot be accepted for lack of file descriptors.";
    LoopStuck = "loop_stuck", Error, "An event loop of a node or balancer makes no progress.";
    StatusUnknown = "status_unknown", Unknown, "A health report is missing.";
}

/// The most severe sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Something does not work.
    Error,
    /// Something is inconsistent, or will stop working.
    Warning,
    /// Something could not be checked.
    Unknown,
    /// A risky but deliberate setting. Does not affect the verdict.
    Note,
}

impl Severity {
    /// The severity in JSON and metrics.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warning => "warning",
            Self::Unknown => "unknown",
            Self::Note => "note",
        }
    }
}

/// One problem. All texts are plain text, and may quote untrusted input.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Finding {
    /// Follows from the code.
    pub severity: Severity,
    /// A [`Code`], possibly of a newer release.
    pub code: String,
    /// The node, server, receiver, flag or file concerned; empty for the whole cluster.
    pub subject: String,
    /// What is wrong. Equal for all observers, and for as long as the problem lasts.
    pub summary: String,
    /// The evidence, and the candidates where several causes look alike.
    pub cause: String,
    /// What to do.
    pub remedy: String,
    /// Nodes and balancers.
    pub observed_by: BTreeSet<String>,
    /// When the problem began, in RFC 3339, if that is known.
    pub since: Option<String>,
}

impl Finding {
    /// A finding without an observer.
    pub fn new(code: Code, subject: &str, summary: &str, cause: &str, remedy: &str) -> Self {
        Self {
            severity: code.severity(),
            code: code.as_str().to_owned(),
            subject: subject.to_owned(),
            summary: summary.to_owned(),
            cause: cause.chars().take(CAUSE_MAX_CHARS).collect(),
            remedy: remedy.to_owned(),
            observed_by: BTreeSet::new(),
            since: None,
        }
    }

    /// The finding about a certificate that `user` has loaded, if it expires soon.
    #[must_use]
    pub fn of_certificate(user: &str, expiry: &Expiry, now: Timestamp) -> Option<Self> {
        let Expiry { file, at: end, warning_at } = expiry;
        let state = if *end <= now { "has expired" } else { "expires soon" };

        (now > *warning_at).then(|| {
            Self::new(
                Code::CertificateExpiring,
                file,
                &format!("A certificate of {user} {state}."),
                &format!("The certificate in use, loaded from {file}, is valid until {end}."),
                "With a site, run `tocsin site`, and apply the site. Otherwise, replace the \
                 certificate and its key, or add a new CA to a file of CAs. Nodes load the new \
                 files automatically; a balancer needs a reload.",
            )
        })
    }

    /// Adds an observer.
    #[must_use]
    pub fn by(mut self, observer: &str) -> Self {
        self.observed_by.insert(observer.to_owned());
        self
    }

    /// Whether the finding has this code.
    #[must_use]
    pub fn is(&self, code: Code) -> bool {
        self.code == code.as_str()
    }

    /// Whether the finding makes the cluster unhealthy.
    #[must_use]
    pub fn is_fault(&self) -> bool {
        self.severity <= Severity::Warning
    }

    /// The observers as a phrase.
    #[must_use]
    pub fn observers(&self) -> String {
        listed(&Vec::from_iter(self.observed_by.iter().map(String::as_str)))
    }
}

/// Sorts by severity, and joins findings about the same problem. The input's order has no effect.
#[must_use]
pub fn merge(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.sort();
    findings.dedup_by(|next, kept| {
        let is_same =
            next.code == kept.code && next.subject == kept.subject && next.summary == kept.summary;
        if is_same {
            kept.observed_by.append(&mut next.observed_by);
        }
        is_same
    });
    findings
}

/// Each distinct value with the [`listed`] names that have it; `None` if all agree.
pub fn differing<'a, T: PartialEq>(
    values: impl IntoIterator<Item = (&'a str, T)>,
) -> Option<Vec<(T, String)>> {
    let mut groups: Vec<(T, Vec<&str>)> = Vec::new();
    for (name, value) in values {
        match groups.iter_mut().find(|(known, _)| *known == value) {
            Some((_, names)) => names.push(name),
            None => groups.push((value, vec![name])),
        }
    }

    let groups = Vec::from_iter(groups.into_iter().map(|(value, names)| (value, listed(&names))));
    (groups.len() > 1).then_some(groups)
}

/// `a`, `a and b`, `a, b and c`.
pub fn listed<T: Borrow<str>>(names: &[T]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => {
            format!("{} and {}", others.join(", "), last.borrow())
        }
        _ => names.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::Verdict;

    fn finding(code: Code, observer: &str) -> Finding {
        Finding::new(code, "n3", "summary", observer, "remedy").by(observer)
    }

    #[test]
    fn observers_of_one_problem_share_a_finding() {
        let mut all = vec![
            finding(Code::PeerDown, "n2"),
            finding(Code::ClockSkew, "n1"),
            finding(Code::PeerDown, "n1"),
        ];
        let merged = merge(all.clone());
        assert_eq!(Vec::from_iter(merged.iter().map(Finding::observers)), ["n1 and n2", "n1"]);

        all.reverse();
        assert_eq!(merge(all), merged);
    }

    #[test]
    fn missing_data_is_not_healthy_and_hides_no_fault() {
        let all = [Code::StatsOpen, Code::StatusUnknown, Code::ClockSkew];
        let all = all.map(|code| finding(code, "n1"));

        assert_eq!(Verdict::of(&all[..1]), Verdict::Healthy);
        assert_eq!(Verdict::of(&all[..2]), Verdict::Unknown);
        assert_eq!(Verdict::of(&all), Verdict::Unhealthy);
    }

    #[test]
    fn a_certificate_is_reported_in_its_last_two_weeks_and_afterwards() {
        let day = |day: i64| Timestamp::from_second(day * 86_400).unwrap();
        let expiry = Expiry::of_period("a.pem", day(-70), day(20));
        let on = |today| Finding::of_certificate("n1", &expiry, day(today));

        assert_eq!(on(6), None);
        assert!(on(7).unwrap().summary.ends_with("expires soon."));
        assert!(on(20).unwrap().summary.ends_with("has expired."));
    }

    #[test]
    fn a_short_lived_certificate_is_reported_in_the_last_quarter_of_its_life() {
        let hour = |hour: i64| Timestamp::from_second(hour * 3_600).unwrap();
        let expiry = Expiry::of_period("a.pem", hour(0), hour(160));
        let is_reported = |now| Finding::of_certificate("n1", &expiry, hour(now)).is_some();

        assert_eq!([1, 120, 121, 161].map(is_reported), [false, false, true, true]);
    }
}
