//! Polls both sides, and collects the differences that last.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use tocsin_core::nflog::integration_name;
use tocsin_node::config::{self, Config};
use tocsin_node::engine::{LoggedMessage, read_log};
use tocsin_node::options::Features;
use tocsin_service::health::{Code, Report};
use tokio::time::Instant;

use super::Follower;
use super::groups::{self, Alerts, Receiver};
use super::notifications::{Observations, Timing};
use super::server::Server;
use super::verdict::{Class, Difference, Verdict};

/// A difference counts once it has lasted for this many further polls.
const POLLS_TO_LAST: u32 = 2;
/// Each Alertmanager of a cluster waits this long for the one before it.
const PEER_TIMEOUT: Duration = Duration::from_secs(15);
/// Beyond this number, alerts are not counted.
const COUNTED_MAX: usize = 1_000_000;

pub(super) struct Comparison {
    every: Duration,
    started_at: Timestamp,
    /// Alertmanager's `nflog`.
    log_file: Option<PathBuf>,
    verdict: Verdict,
    /// When each present difference was first seen, until it counts.
    pending: BTreeMap<Difference, Option<Instant>>,
    observations: Observations,
    alerts: BTreeSet<u64>,
    /// When the log file was written, and the time of its newest entry.
    log_written_at: Option<Timestamp>,
    log_newest_ms: i64,
    polls: usize,
    failed_polls: usize,
    is_live: bool,
}

impl Comparison {
    pub(super) fn new(every: Duration, state: Option<&Path>) -> Result<Self, String> {
        if let Some(state) = state.filter(|state| !state.is_dir()) {
            return Err(format!("--state: {} is not a directory", state.display()));
        }

        let started_at = Timestamp::now();
        Ok(Self {
            every,
            started_at,
            log_file: state.map(|state| state.join("nflog")),
            verdict: Verdict::default(),
            pending: BTreeMap::new(),
            observations: Observations::default(),
            alerts: BTreeSet::new(),
            log_written_at: None,
            log_newest_ms: started_at.as_millisecond(),
            polls: 0,
            failed_polls: 0,
            is_live: false,
        })
    }

    /// `copied` is the result of copying the silences, without which mutes cannot be compared.
    pub(super) async fn poll(
        &mut self,
        follower: &Follower,
        copied: Result<(), String>,
    ) -> Result<(), String> {
        let found = match copied {
            Ok(()) => self.find(follower).await,
            Err(error) => Err(error),
        };

        self.polls += 1;
        self.failed_polls += usize::from(found.is_err());
        self.verdict.is_interrupted = found.is_err() || self.failed_polls * 2 > self.polls;

        let found = found?;
        for difference in self.lasting(found) {
            if self.verdict.add(&difference) {
                follower.say(&difference.line());
            }
        }
        Ok(())
    }

    async fn find(&mut self, follower: &Follower) -> Result<Vec<(Difference, Duration)>, String> {
        let Follower { old, new, .. } = follower;
        let theirs = groups::alerts(old.get("alerts/groups").await?, Timestamp::now());
        let ours = groups::alerts(new.get("alerts/groups").await?, Timestamp::now());
        let room = COUNTED_MAX - self.alerts.len();
        self.alerts.extend(theirs.keys().filter(|hash| ours.contains_key(hash)).take(room));

        let mut others = receivers(old, new).await?;
        others.extend(failed_templates(new).await?);
        others.extend(self.findings(new).await?);
        others.extend(self.notifications(follower, [&theirs, &ours]).await?);

        let mut found = groups::compare(&theirs, &ours);
        found.extend(others.into_iter().map(|difference| (difference, Duration::ZERO)));
        Ok(found)
    }

    /// The differences that have just outlasted their time.
    fn lasting(&mut self, found: Vec<(Difference, Duration)>) -> Vec<Difference> {
        let mut lasting = Vec::new();
        let mut pending = BTreeMap::new();

        for (difference, patience) in found {
            let mut since = self.pending.get(&difference).copied().unwrap_or(Some(Instant::now()));
            if since.take_if(|at| at.elapsed() >= patience + self.every * POLLS_TO_LAST).is_some() {
                lasting.push(difference.clone());
            }
            pending.insert(difference, since);
        }

        self.pending = pending;
        lasting
    }

    async fn findings(&mut self, node: &Server) -> Result<Vec<Difference>, String> {
        let report: Report = node.get("status/health").await?;
        self.is_live = !report.findings.iter().any(|finding| finding.is(Code::DryRun));

        // The causes of other findings change from poll to poll.
        let faults = report.findings.iter().filter(|one| one.is_fault() && !one.is(Code::DryRun));
        let texts = faults.map(|one| match one.is(Code::ReceiverFileUnusable) {
            true => one.cause.clone(),
            false => format!("{} Run tocsin doctor for the cause.", one.summary),
        });
        Ok(texts.map(problem).collect())
    }

    async fn notifications(
        &mut self,
        follower: &Follower,
        sides: [&Alerts; 2],
    ) -> Result<Vec<Difference>, String> {
        let Some(path) = self.log_file.clone() else { return Ok(Vec::new()) };
        let ours = follower.new.get("history/log").await?;
        self.observations.add_poll(sides, ours, Timestamp::now().as_millisecond());

        let unreadable = |error| format!("{}: {error}", path.display());
        let written_at = match path.metadata().and_then(|file| file.modified()) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            modified => Timestamp::try_from(modified.map_err(unreadable)?).unwrap_or_default(),
        };
        if written_at < self.started_at {
            return Ok(Vec::new());
        }

        let theirs = read_log(&path).map_err(unreadable)?;
        let times = || theirs.iter().map(|message| message.sent_at_ms);
        self.verdict.notifications += times().filter(|at| *at > self.log_newest_ms).count();
        self.log_newest_ms = times().fold(self.log_newest_ms, i64::max);
        self.log_written_at = Some(written_at);

        let (old, peers) = configuration(&follower.old).await?;
        let (new, _) = configuration(&follower.new).await?;
        let slack = PEER_TIMEOUT * peers + self.every * POLLS_TO_LAST + Duration::from_secs(1);
        let timing = |message: &LoggedMessage| timing([&old, &new], message, slack);
        Ok(self.observations.compare(&theirs, written_at.as_millisecond(), timing))
    }

    pub(super) fn finish(mut self) -> Verdict {
        let recent = self.pending.values().flatten().count();
        let mut gaps = vec![match (&self.log_file, self.log_written_at) {
            (None, _) => "notifications, and so time intervals; pass --state DIR".to_owned(),
            (Some(_), None) => "notifications, because Alertmanager has not written its nflog \
                                meanwhile; it does so every 15 minutes"
                .to_owned(),
            (Some(_), Some(at)) => format!(
                "notifications after {at:.0}, those that Alertmanager has overwritten in its nflog, \
                 repeats, and alerts that were active for less than group_wait plus group_interval"
            ),
        }];

        gaps.push(match self.is_live {
            true => "the texts of messages; note that the node is no dry run, and notifies".into(),
            false => "the texts of messages, and credentials and addresses; use Send test".into(),
        });
        gaps.extend(
            (recent > 0).then(|| format!("{recent} differences that are too recent to count")),
        );
        gaps.extend(
            (self.failed_polls > 0).then(|| format!("{} polls that failed", self.failed_polls)),
        );

        self.verdict.alerts = self.alerts.len();
        self.verdict.not_compared = gaps;
        self.verdict
    }
}

fn problem(text: String) -> Difference {
    Difference { class: Class::Problem, text, alert: None }
}

async fn receivers(old: &Server, new: &Server) -> Result<Vec<Difference>, String> {
    let names = |all: Vec<Receiver>| BTreeSet::from_iter(all.into_iter().map(|one| one.name));
    let theirs = names(old.get("receivers").await?);
    let ours = names(new.get("receivers").await?);

    let difference = |name: &String| {
        let side = if theirs.contains(name) { "Alertmanager" } else { "Tocsin" };
        let text = format!("only {side} has the receiver {name}");
        Difference { class: Class::Unexplained, text, alert: None }
    };
    Ok(theirs.symmetric_difference(&ours).map(difference).collect())
}

async fn failed_templates(node: &Server) -> Result<Vec<Difference>, String> {
    let mut found = BTreeSet::new();

    for history in node.get::<Vec<Value>>("history").await? {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let index = history["index"].as_u64().and_then(|index| index.try_into().ok());
        let integration = integration_name(&text(&history["integration"]), index.unwrap_or(0));

        // Earlier attempts may have used a template that was corrected since.
        let last = history["attempts"].as_array().and_then(|attempts| attempts.last());
        if let Some((_, warning)) =
            text(&last.unwrap_or(&Value::Null)["text"]).split_once("warning: ")
        {
            found.insert(problem(format!(
                "{} ({integration}): {warning}",
                text(&history["receiver"])
            )));
        }
    }
    Ok(found.into_iter().collect())
}

/// A server's configuration, and the number of its peers.
async fn configuration(server: &Server) -> Result<(Config, u32), String> {
    let status: Value = server.get("status").await?;
    let text = status["config"]["original"].as_str().unwrap_or_default();
    let config = config::load_shown(text, Features::default()).map_err(|mistakes| {
        format!("configuration of {}: {}", server.name(), mistakes.summary())
    })?;

    let members = status["cluster"]["peers"].as_array().map_or(0, Vec::len);
    Ok((config, u32::try_from(members.saturating_sub(1)).unwrap_or(0)))
}

fn timing(configs: [&Config; 2], message: &LoggedMessage, slack: Duration) -> Timing {
    let waits = configs.iter().flat_map(|config| {
        let indices = config.routes.of_group(&message.group_key, &message.receiver);
        let routes = indices.into_iter().filter_map(|index| config.routes.get(index));
        routes.map(|route| route.group_wait + route.group_interval)
    });

    let receivers = configs.iter().flat_map(|config| &config.receivers);
    let mut integrations = receivers
        .filter(|receiver| *receiver.name == *message.receiver)
        .flat_map(|receiver| &receiver.integrations)
        .filter(|one| one.kind == message.integration && one.index == message.index as usize);

    let tolerance = waits.max().unwrap_or_default() + slack;
    Timing {
        tolerance_ms: i64::try_from(tolerance.as_millis()).unwrap_or(i64::MAX / 2),
        send_resolved: integrations.any(|integration| integration.send_resolved),
    }
}
