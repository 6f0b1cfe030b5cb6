//! Finds the integrations that could not notify, before an alert depends on them.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::nflog::integration_name;
use tocsin_service::host::files::{self, Unreadable};
use tocsin_service::pem::Pem;
use tocsin_service::{host, secret};
use tracing::warn;

use super::this_node::{self, Reloader};
use crate::config::{self, Config, ReceiverFile};
use crate::config_reader::Warning;
use crate::engine::active::ActiveConfig;

/// One team's slow templates must not hold up the findings about others.
const TEAM_TIME_MAX: Duration = Duration::from_secs(5);

/// Why an integration can build no request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Objection {
    pub(crate) receiver: String,
    /// Such as `slack[0]`.
    pub(crate) integration: String,
    /// Names the key, and no secret.
    pub(crate) cause: String,
    /// The cause with its place in the configuration.
    pub(super) warning: Warning,
}

#[derive(Default)]
struct FileStates {
    /// One sentence for each file that cannot be used.
    problems: Vec<String>,
    /// Receivers with such a file, or with a pipe, which a rehearsal would drain.
    not_rehearsed: HashSet<Box<str>>,
    /// By receiver, when one of its files has last changed.
    changed_at: BTreeMap<Box<str>, Timestamp>,
}

impl FileStates {
    fn note_change(&mut self, receiver: &str, at: Timestamp) {
        let last = self.changed_at.entry(receiver.into()).or_insert(at);
        *last = at.max(*last);
    }
}

/// Checks the receivers' files. Rehearses too, unless the last result must still hold.
pub(super) async fn update(reloader: &Reloader, active: Arc<ActiveConfig>, has_changed: bool) {
    let config = Arc::clone(&active.config);
    let Ok(mut files) = host::compute(move || file_states(&config)).await else { return };

    // The configuration may have a receiver's secret too.
    let change = |path: &Path| config::changed_at(&path.metadata().ok()?);
    if let Ok(Some(at)) = files::job(&reloader.shared.options.config_file, change).run().await {
        for receiver in &active.config.receivers {
            files.note_change(&receiver.name, at);
        }
    }

    let earlier = {
        let mut problems = reloader.problems.lock();
        let had_problems = !problems.receiver_files.is_empty() || !problems.objections.is_empty();
        problems.receiver_files = files.problems;
        problems.receiver_files_changed_at = Arc::new(files.changed_at);
        (has_changed || had_problems).then(|| problems.objections.clone())
    };
    let Some(earlier) = earlier else { return };

    let rehearsal = async move { rehearse(&active, &files.not_rehearsed).await };
    let objections = host::offload(rehearsal).await;

    for objection in objections.iter().filter(|objection| !earlier.contains(objection)) {
        let Objection { receiver, integration, cause, .. } = objection;
        warn!(
            %receiver,
            %integration,
            err = cause,
            "no notification can be built for this integration, even from sample alerts; correct \
             the setting that the error names"
        );
    }
    reloader.problems.lock().objections = objections;
}

/// Rehearses as a running node does. A receiver with an unusable file is rehearsed without its
/// files. Waits for files, so no event loop of a node may call this function.
pub(crate) async fn rehearsal_warnings(active: &ActiveConfig) -> Vec<Warning> {
    let mut warnings = active.config.rehearse(&active.parts().templates);
    let known: HashSet<_> = warnings.iter().map(Warning::headline).collect();

    let objections = rehearse(active, &file_states(&active.config).not_rehearsed).await;
    let further = objections.into_iter().map(|objection| objection.warning);
    warnings.extend(further.filter(|warning| !known.contains(&warning.headline())));
    warnings
}

async fn rehearse(active: &ActiveConfig, left_out: &HashSet<Box<str>>) -> Vec<Objection> {
    let receivers = active.config.receivers_in_use();
    let receivers = Vec::from_iter(receivers.filter(|one| !left_out.contains(&one.name)));

    let mut objections = Vec::new();
    let mut deadlines = HashMap::new();
    for receiver in receivers {
        let name = &receiver.name;
        let team = active.config.teams.by_receiver.get(&**name);
        let deadline =
            team.map(|team| *deadlines.entry(team).or_insert(host::uptime() + TEAM_TIME_MAX));

        for (integration, written) in
            active.own_integrations(name).iter().zip(&receiver.integrations)
        {
            if deadline.is_some_and(|deadline| host::uptime() > deadline) {
                break;
            }

            let notifier = &integration.notifier;
            let index = notifier.index().try_into().unwrap_or(u32::MAX);

            objections.extend(notifier.rehearse().await.err().map(|cause| Objection {
                receiver: name.to_string(),
                integration: integration_name(notifier.kind(), index),
                warning: active.config.objection(&written.place, &cause),
                cause,
            }));
        }
    }
    objections
}

/// Waits for files. Reading them also renews the contents that stand in for a hung file.
fn file_states(config: &Config) -> FileStates {
    let in_use: HashSet<_> = config.receivers_in_use().map(|receiver| &receiver.name).collect();
    let needed = config.receiver_files.iter().filter(|file| in_use.contains(&file.receiver));
    files::probe(needed.clone().map(|file| file.path.as_path()));

    let mut states = FileStates::default();
    for ReceiverFile { receiver, key, path, is_tls } in needed {
        let problem =
            if *is_tls { hung_tls_file(path) } else { secret::problem(path).map(|(_, text)| text) };
        let file = files::job(path, |path| path.metadata().ok()).run_blocking().ok().flatten();
        if problem.is_some() || file.as_ref().is_some_and(|file| !file.is_file()) {
            states.not_rehearsed.insert(receiver.clone());
        }

        if let Some(at) = file.as_ref().and_then(config::changed_at) {
            states.note_change(receiver, at);
        }

        if let Some(problem) = problem {
            let path = config.expanded.without_values(secret::shown_path(path), None);
            states.problems.push(format!("The {key} {path} of receiver {receiver} {problem}"));
        }
    }
    FileStates { problems: this_node::bounded(states.problems), ..states }
}

/// The rehearsal or the next load reports any other problem of such a file.
fn hung_tls_file(path: &Path) -> Option<String> {
    let error = files::read_blocking::<Pem>(path).err().filter(Unreadable::is_transient)?;
    Some(format!("cannot be read: {}", error.source))
}
