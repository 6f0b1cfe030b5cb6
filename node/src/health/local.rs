//! Findings about this node's own flags, files and limits.

use jiff::Timestamp;
use tocsin_core::timeline::TIMELINES_MAX;
use tocsin_service::certificate::Expiry;
use tocsin_service::health::{Code, Finding};

use crate::config::teams::{Effect, TeamProblem};
use crate::engine::{FileProblems, HistoryLimit, LimitStatus};

/// Teams with a finding of their own.
const TEAMS_MAX: usize = 20;
const OBJECTIONS_MAX: usize = 5;

pub(super) struct LocalState {
    pub(super) is_dry_run: bool,
    pub(super) has_integration: bool,
    pub(super) masked_secrets: Vec<String>,
    pub(super) flag_mistakes: Vec<String>,
    pub(super) is_access_file_valid: bool,
    pub(super) limits: Vec<LimitStatus>,
    pub(super) history_limit: Option<HistoryLimit>,
    pub(super) files: FileProblems,
    pub(super) team_problems: Vec<TeamProblem>,
    /// The certificates in use.
    pub(super) certificates: Vec<Expiry>,
    /// Why a changed cluster secret or certificate was not loaded.
    pub(super) cluster_credentials_error: Option<String>,
    pub(super) has_invalid_web_files: bool,
    pub(super) lacks_cluster_secret: bool,
    /// The stored files that the start could not read, with the causes.
    pub(super) unreadable_storage: Vec<String>,
    pub(super) recorder_failures: Vec<String>,
}

pub(super) fn findings(node: &str, state: &LocalState, now: Timestamp) -> Vec<Finding> {
    let mut findings = file_findings(node, &state.files);
    findings.extend(state.lacks_cluster_secret.then(missing_cluster_secret));
    findings.extend(first_of(&state.unreadable_storage).map(|why| unreadable_storage(node, &why)));
    findings.extend(first_of(&state.recorder_failures).map(|why| failing_recorder(node, &why)));

    for problem in state.team_problems.iter().take(TEAMS_MAX) {
        let correct = "Correct the file in the site, and apply the site. Without a site, correct the \
                       file on every node, and run `tocsin amtool config reload`.";
        let (state, remedy) = match problem.effect {
            Effect::RunsInPart => ("invalid", correct),
            Effect::KeepsVersion | Effect::IsLeftOut => ("not loaded", correct),
            Effect::IsRemoved => (
                "deleted, so the team was removed at startup",
                "Run `tocsin amtool config reload` to confirm that. To keep the team, first \
                 restore its file; `teams.json` in the data directory still has the text.",
            ),
        };
        findings.push(Finding::new(
            Code::TeamFileInvalid,
            &problem.team,
            &format!("The file of team {} is {state}: {}.", problem.team, problem.effect()),
            &first_of(&problem.mistakes).unwrap_or_default(),
            remedy,
        ));
    }

    if state.is_dry_run {
        findings.push(Finding::new(
            Code::DryRun,
            "",
            "This is a dry run: nobody is notified.",
            "Notifications are rendered and recorded, but only tests are sent.",
            "To go live, migrate as usual, and start the node without `--notify.dry-run`.",
        ));
    }

    if !state.has_integration {
        findings.push(Finding::new(
            Code::NoIntegration,
            "",
            "The configuration notifies nobody.",
            "No route leads to a receiver with an integration.",
            "Add an integration to a receiver in alertmanager.yml, and run `tocsin amtool config \
             reload`.",
        ));
    }

    if !state.masked_secrets.is_empty() {
        findings.push(Finding::new(
            Code::SecretMasked,
            "",
            "The configuration has the mask <secret> in place of a secret.",
            &format!("{}.", state.masked_secrets.join("; ")),
            "Put the real secrets back and reload. `amtool config show` and the web UI mask them.",
        ));
    }

    if !state.flag_mistakes.is_empty() {
        findings.push(Finding::new(
            Code::FlagIneffective,
            "",
            "A flag has no effect.",
            &format!("{}.", state.flag_mistakes.join(". ")),
            "Correct the configuration and reload, or correct the flag and restart.",
        ));
    }

    if !state.is_access_file_valid {
        findings.push(Finding::new(
            Code::AccessFileInvalid,
            node,
            &format!("The access file is invalid on {node}."),
            "Its last valid version stays in effect.",
            "Correct the error that the node's log names. The file is read again when it changes.",
        ));
    }

    for limit in state.limits.iter().filter(|limit| limit.usage.is_full) {
        let remedy = if limit.is_held_by_past_groups() {
            "Raise --memory.limit on one node at a time."
        } else {
            "Reduce the largest consumers, which the metric `tocsin_limit_consumer_ratio` lists."
        };

        findings.push(Finding::new(
            Code::LimitReached,
            limit.kind.label(),
            &format!("{}: {limit}.", limit.kind.effect()),
            &limit.advice(),
            remedy,
        ));
    }
    findings.extend(state.history_limit.map(full_history));

    for expiry in &state.certificates {
        findings.extend(Finding::of_certificate(node, expiry, now));
    }
    if let Some(error) = &state.cluster_credentials_error {
        findings.push(invalid_credentials(node, "cluster", error));
    }
    if state.has_invalid_web_files {
        findings.push(invalid_credentials(
            node,
            "web",
            "A file is empty or has an error; see the node's log.",
        ));
    }
    findings
}

fn file_findings(node: &str, files: &FileProblems) -> Vec<Finding> {
    let mut findings = Vec::new();

    if let Some(mistake) = first_of(&files.config_mistakes) {
        findings.push(Finding::new(
            Code::ConfigInvalid,
            node,
            &format!("Node {node} would not start again with its configuration files."),
            &format!("The loaded configuration stays in use. {mistake}"),
            "Correct the errors that `tocsin node --config.check` lists, then reload.",
        ));
    }

    if let Some(error) = first_of(&files.unreadable) {
        findings.push(Finding::new(
            Code::FileUnreadable,
            node,
            &format!("Node {node} cannot list its templates, teams or silence files."),
            &format!("{error}. The node skips these files when it starts."),
            "Let the node's user read that path, then reload.",
        ));
    }

    if !files.receiver_files.is_empty() {
        findings.push(Finding::new(
            Code::ReceiverFileUnusable,
            node,
            &format!("A receiver on {node} lacks a file that it needs to send."),
            &format!("{}.", files.receiver_files.join(". ")),
            "Put the secret into the file, and let the node's user read it. No reload is needed.",
        ));
    }

    for objection in files.objections.iter().take(OBJECTIONS_MAX) {
        let receiver = &objection.receiver;
        let more = match files.objections.len().saturating_sub(OBJECTIONS_MAX) {
            0 => String::new(),
            more => format!(" The log names {more} more integrations."),
        };
        findings.push(Finding::new(
            Code::ReceiverUnusable,
            receiver,
            &format!("No notification to {receiver} ({}) can be built.", objection.integration),
            &format!("A check with sample alerts failed: {}.{more}", objection.cause),
            "Correct that setting and reload. A corrected secret file needs no reload; it must \
             hold the value alone, without quotes or comments.",
        ));
    }

    if let Some(free_bytes) = files.scarce_disk_bytes {
        findings.push(Finding::new(
            Code::DiskNearlyFull,
            node,
            &format!("The data disk of {node} is nearly full."),
            &format!("{} MiB are free at `--storage.path`.", free_bytes >> 20),
            "Free up space or enlarge the disk. Once it is full, alerts and silences cannot be \
             stored.",
        ));
    }
    findings
}

/// The first line, and the number of further ones.
pub(super) fn first_of(lines: &[String]) -> Option<String> {
    Some(match lines.split_first()? {
        (first, []) => first.clone(),
        (first, others) => format!("{first} (and {} more)", others.len()),
    })
}

fn missing_cluster_secret() -> Finding {
    Finding::new(
        Code::ClusterSecretMissing,
        "",
        "The cluster requires logins, but has no secret.",
        "Only addresses protect the cluster port. Any program on a peer's host can read and change \
         all state, and a new node must be in the other nodes' `--cluster.peer`.",
        "Give all nodes the same `--cluster.secret-file`; see \"Authenticate the cluster port\" in \
         the manual.",
    )
}

fn unreadable_storage(node: &str, cause: &str) -> Finding {
    Finding::new(
        Code::StorageUnreadable,
        node,
        &format!("Node {node} has started without some of its stored files."),
        &format!("{cause}. The files are kept as they are."),
        "Let the node's user read its whole data directory, or repair the disk. Then restart the \
         node, which loads the files.",
    )
}

fn failing_recorder(node: &str, cause: &str) -> Finding {
    Finding::new(
        Code::EventsNotRecorded,
        node,
        &format!("The event recorder of {node} does not record all events."),
        &format!("{cause}."),
        "Correct that cause, and reload. The packaged service can write to /var/log/tocsin.",
    )
}

fn full_history(limit: HistoryLimit) -> Finding {
    let (cause, remedy) = match limit {
        HistoryLimit::Memory(bytes) => (
            format!("It fills its share of --memory.limit, which is {} MiB.", bytes >> 20),
            "Raise --memory.limit, or wait until alerts resolve.",
        ),
        HistoryLimit::Count => (
            format!("It has {TIMELINES_MAX} entries, the most for any --memory.limit."),
            "Look for a label whose value keeps changing, or wait until alerts resolve.",
        ),
    };

    Finding::new(
        Code::HistoryFull,
        "",
        "The history is full, and records no new alerts.",
        &format!("{cause} Notifications are not affected."),
        remedy,
    )
}

fn invalid_credentials(node: &str, port: &str, error: &str) -> Finding {
    Finding::new(
        Code::CredentialsInvalid,
        node,
        &format!("The changed credential files for the {port} port of {node} are invalid."),
        &format!("The previous credentials stay in use. {error}"),
        "Correct the files before the next restart. They are read again when they change.",
    )
}
