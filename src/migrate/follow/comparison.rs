//! Polls both sides, and collects the differences that last.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use tocsin_core::label::Labels;
use tocsin_core::nflog::integration_name;
use tocsin_node::config::Config;
use tocsin_node::engine::{LoggedMessage, read_log};
use tocsin_node::notify::Integration;
use tocsin_node::shapes::Receiver;
use tocsin_service::health::{Code, Finding, Report};
use tokio::time::Instant;

use super::configuration::{self, Configuration};
use super::groups::{self, Alerts};
use super::notifications::{Observations, Timing};
use super::posts::Posts;
use super::server::Server;
use super::verdict::{Class, Difference, Verdict};
use super::{Follower, routes};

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
    /// Alertmanager's, then the node's.
    configurations: [Configuration; 2],
    posts: Posts,
    observations: Observations,
    alerts: BTreeSet<u64>,
    /// When the log file was written, and the time of its newest entry.
    log_written_at: Option<Timestamp>,
    log_newest_ms: i64,
    polls: usize,
    failed_polls: usize,
    last_error: String,
    /// Integrations whose last attempt has failed, but before the node's last reload.
    failed_earlier: BTreeSet<String>,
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
            configurations: Default::default(),
            posts: Posts::default(),
            observations: Observations::default(),
            alerts: BTreeSet::new(),
            log_written_at: None,
            log_newest_ms: started_at.as_millisecond(),
            polls: 0,
            failed_polls: 0,
            last_error: String::new(),
            failed_earlier: BTreeSet::new(),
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

        let found = found.inspect_err(|error| self.last_error.clone_from(error))?;
        for difference in self.lasting(found) {
            if self.verdict.add(&difference) {
                follower.say(&difference.line());
            }
        }
        Ok(())
    }

    async fn find(&mut self, follower: &Follower) -> Result<Vec<(Difference, Duration)>, String> {
        let Follower { old, new, .. } = follower;
        self.configurations[0].refresh(old).await?;
        self.configurations[1].refresh(new).await?;
        let [old_config, new_config] = self.configurations.each_ref().map(Configuration::get);

        let theirs = groups::alerts(old.get("alerts/groups").await?, old_config, Timestamp::now());
        let ours = groups::alerts(new.get("alerts/groups").await?, new_config, Timestamp::now());
        let room = COUNTED_MAX - self.alerts.len();
        self.alerts.extend(theirs.keys().filter(|hash| ours.contains_key(hash)).take(room));
        self.posts.add_poll(&theirs, &ours);

        let mut others = receivers(old, new).await?;
        if let Some((old, new)) = old_config.zip(new_config) {
            others.extend(routes::compare(&old.routes, &new.routes));
            others.extend(routes::compare_for(&old.routes, &new.routes, &theirs));
            others.extend(configuration::compare(old, new));
        }
        others.extend(failed_attempts(new, &mut self.failed_earlier).await?);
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

        // Failures are read from the history. The causes of most findings change from poll to poll.
        let is_left_out = |one: &Finding| one.is(Code::DryRun) || one.is(Code::ReceiverFailing);
        let faults = report.findings.iter().filter(|one| one.is_fault() && !is_left_out(one));
        let texts = faults.map(|one| {
            if one.is(Code::ReceiverFileUnusable) {
                one.cause.clone()
            } else if one.is(Code::ReceiverUnusable) {
                format!("{} {}", one.summary, one.cause)
            } else {
                format!("{} Run tocsin doctor for the cause.", one.summary)
            }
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

        let [old, new] = &self.configurations;
        let slack = PEER_TIMEOUT * old.peers + self.every * POLLS_TO_LAST + Duration::from_secs(1);
        let configs = [old.required()?, new.required()?];

        let timing = |message: &LoggedMessage| timing(configs, message, slack);
        let is_current = |message: &LoggedMessage, alert: &Labels| {
            // Under different keys, the same messages are in streams that cannot be paired.
            let sides = configs.map(|config| group_keys(config, message, alert));
            let mut routed = sides.iter().filter(|keys| !keys.is_empty()).peekable();
            routed.peek().is_some() && routed.all(|keys| keys.contains(&message.group_key))
        };
        Ok(self.observations.compare(&theirs, written_at.as_millisecond(), timing, is_current))
    }

    pub(super) fn finish(mut self) -> Verdict {
        let recent = self.pending.values().flatten().count();
        let mut gaps = vec![match (&self.log_file, self.log_written_at) {
            (None, _) => {
                "notifications and the effect of time intervals; to compare them, pass --state DIR"
                    .to_owned()
            }
            (Some(_), None) => {
                "notifications, because Alertmanager has not written its nflog during the \
                 comparison; it does so every 15 minutes"
                    .to_owned()
            }
            (Some(_), Some(at)) => format!(
                "notifications after {at:.0}, those that Alertmanager has overwritten in its nflog, \
                 repeats, and alerts that were active for less than group_wait plus group_interval"
            ),
        }];

        gaps.push(match self.is_live {
            true => {
                "message texts; note that the node runs without --notify.dry-run and sends real \
                 notifications"
                    .into()
            }
            false => {
                "message texts, credentials and addresses; check them with Send test in the web UI"
                    .into()
            }
        });
        gaps.extend(
            (recent > 0).then(|| format!("{recent} differences that are too recent to count")),
        );
        gaps.extend((self.failed_polls > 0).then(|| {
            format!("{} polls that failed; last error: {}", self.failed_polls, self.last_error)
        }));
        gaps.extend(self.failed_earlier.iter().map(|name| {
            format!(
                "{name}, which failed before the last reload and has not been tried for the same \
                 group since"
            )
        }));

        let unread = self.configurations.iter().filter_map(|one| one.required().err());
        gaps.extend(unread.map(|error| format!("routes and time intervals: {error}")));

        if let Some(text) = self.posts.spread().filter(|_| self.configurations[0].peers > 0) {
            self.verdict.blame_missed_posts(text);
        }
        self.verdict.alerts = self.alerts.len();
        self.verdict.not_compared = gaps;
        self.verdict
    }
}

fn problem(text: String) -> Difference {
    Difference::new(Class::Problem, text)
}

async fn receivers(old: &Server, new: &Server) -> Result<Vec<Difference>, String> {
    let names = |all: Vec<Receiver>| BTreeSet::from_iter(all.into_iter().map(|one| one.name));
    let theirs = names(old.get("receivers").await?);
    let ours = names(new.get("receivers").await?);

    let difference = |name: &String| {
        let side = if theirs.contains(name) { "Alertmanager" } else { "Tocsin" };
        let text = format!("only {side} has the receiver {name}");
        Difference::new(Class::Unexplained, text)
    };
    Ok(theirs.symmetric_difference(&ours).map(difference).collect())
}

/// The failures and warnings of last attempts. A reload may have repaired those in `earlier`.
async fn failed_attempts(
    node: &Server,
    earlier: &mut BTreeSet<String>,
) -> Result<Vec<Difference>, String> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let loaded_at = node.loaded_at().await?;
    let mut found = BTreeSet::new();
    earlier.clear();

    for history in node.get::<Vec<Value>>("history").await? {
        let last = history["attempts"].as_array().and_then(|attempts| attempts.last());
        let Some(last) = last else { continue };
        let is_recent = text(&last["at"]).parse().is_ok_and(|at: Timestamp| at >= loaded_at);

        let said = text(&last["text"]);
        let flaw = match last["result"].as_str() {
            _ if said.starts_with("dropped") => None,
            Some("failed" | "retried") => Some(said.as_str()),
            _ => said.split_once("warning: ").map(|(_, warning)| warning),
        };

        let index = history["index"].as_u64().and_then(|index| index.try_into().ok());
        let integration = integration_name(&text(&history["integration"]), index.unwrap_or(0));
        let receiver = text(&history["receiver"]);
        if is_recent {
            found.extend(flaw.map(|flaw| problem(format!("{receiver} ({integration}): {flaw}"))));
        } else {
            earlier.extend(flaw.map(|_| format!("{receiver} ({integration})")));
        }
    }
    Ok(found.into_iter().collect())
}

/// The keys of the groups in which a configuration leads the alert to a message's integration.
fn group_keys(config: &Config, message: &LoggedMessage, alert: &Labels) -> Vec<String> {
    let has_integration = integrations(config, message).next().is_some();
    let routes = config.routes.routes_of(alert);

    let routes = routes.filter(|route| has_integration && *route.receiver == *message.receiver);
    routes.map(|route| route.group_key_of(alert)).collect()
}

fn integrations<'a>(
    config: &'a Config,
    message: &LoggedMessage,
) -> impl Iterator<Item = &'a Integration> {
    let receivers = config.receivers.iter().filter(|receiver| *receiver.name == *message.receiver);
    receivers
        .flat_map(|receiver| &receiver.integrations)
        .filter(|one| one.kind == message.integration && one.index == message.index as usize)
}

fn timing(configs: [&Config; 2], message: &LoggedMessage, slack: Duration) -> Timing {
    let waits = configs.iter().flat_map(|config| {
        let indices = config.routes.of_group(&message.group_key, &message.receiver);
        let routes = indices.into_iter().filter_map(|index| config.routes.get(index));
        routes.map(|route| route.group_wait + route.group_interval)
    });

    let mut integrations = configs.into_iter().flat_map(|config| integrations(config, message));

    let tolerance = waits.max().unwrap_or_default() + slack;
    Timing {
        tolerance_ms: i64::try_from(tolerance.as_millis()).unwrap_or(i64::MAX / 2),
        send_resolved: integrations.any(|integration| integration.send_resolved),
    }
}
