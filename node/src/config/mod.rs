//! Configuration: reads `alertmanager.yml` into complete and checked values.
//!
//! One pass reads and checks the file and collects what the API shows of it. It reports all mistakes
//! at once, with their places. The blocks of integrations are read by the files in `notify`.

mod advice;
pub(crate) mod aliases;
mod cluster_tls;
mod events;
mod files;
mod inhibit;
mod interval;
mod load;
mod matchers;
pub mod own;
mod passwords;
mod paths;
pub mod preview;
mod rehearsal;
mod route;
mod silences;
pub(crate) mod teams;
mod template_check;
#[cfg(test)]
mod tests;
mod tracing;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tocsin_core::fallback::FallbackRule;
use tocsin_core::inhibit::Rule;
use tocsin_core::mute::Intervals;
use tocsin_core::route::{GroupBy, Routes};
use tocsin_core::silence::file_silences::FileSilence;
use tocsin_service::mistake::{Code, Mistake};
use tocsin_service::yaml::Expanded;

pub use cluster_tls::cluster_tls;
pub use events::{BatchBounds, EventOutput, EventRecorder, Kafka, Webhook};
pub(crate) use files::{
    LOAD_DEADLINE, LOADING, ReceiverFile, changed_at, contents_digest, files_hash, files_version,
    last_change, main_files_hash, receiver_files_version,
};
#[doc(hidden)]
pub use load::secret_keys;
pub use load::{check, expand, load, load_shown, load_unshown};
pub use paths::SchemaPlace;
pub(crate) use silences::add_silences;
pub use teams::{Teams, expand_teams, load_teams, load_teams_with_original};
pub use tocsin_service::mistake::Mistakes;
pub use tracing::Tracing;

use crate::config_reader::{Text, Warning};
use crate::glob;
use crate::message::{TemplateError, Templates};
use crate::notify::receiver::Receiver;

/// A configuration that is complete and consistent.
#[derive(Clone, Debug)]
pub struct Config {
    /// The configuration as YAML with defaults and inherited values, without secrets: for `/api/v2/status`.
    pub original: String,
    /// Hash of `original` as clients get it, computed at its first use.
    pub fingerprint: OnceLock<u64>,
    /// First six bytes of the file's MD5 as a little-endian number: the metric `alertmanager_config_hash`.
    pub file_hash: u64,
    /// Hash of the settings and the templates' texts, without comments, secrets and names of secret files.
    pub cfg_hash: u64,
    /// Digest of the inline secrets. Only peers may see it: it would confirm a guessed password.
    pub(crate) secrets_digest: u64,
    /// Digest of the names in `*_file` keys, except those of TLS, which may differ between nodes.
    pub(crate) file_names_digest: u64,
    /// Digest of all files as a node has loaded them, with templates and secrets. Never shown.
    pub(crate) contents_digest: u64,
    /// The files that receivers read when they send.
    pub(crate) receiver_files: Vec<ReceiverFile>,
    /// Time after which alerts end that were posted without an end.
    pub resolve_timeout: Duration,
    /// The tree of routes.
    pub routes: Arc<Routes>,
    /// Where each route is written, by the route's index.
    pub route_places: Vec<RoutePlace>,
    /// All receivers, also those without a route.
    pub receivers: Vec<Receiver>,
    /// Inhibition rules.
    pub inhibit: Vec<Rule>,
    /// Named time intervals.
    pub intervals: Intervals,
    /// Globs of template files, relative ones below the directory of the file.
    pub templates: Vec<String>,
    /// The place of each of `templates`.
    template_places: Vec<Mistake>,
    /// Where traces are exported.
    pub tracing: Option<Tracing>,
    /// Outputs of the event recorder; only with the feature `event-recorder`.
    pub event_recorder: Option<EventRecorder>,
    /// The file has an `event_recorder`, but the feature is off.
    pub(crate) is_event_recorder_ignored: bool,
    /// Templates in the settings of receivers, with their places.
    pub texts: Vec<Text>,
    /// The entries of `--silences.files`.
    pub silences: Vec<FileSilence>,
    /// What variables of the environment have put in.
    pub(crate) expanded: Arc<Expanded>,
    /// Warnings for the log.
    pub warnings: Vec<Warning>,
    /// The part of [`Config::advice`] that needs only the files' text.
    slips: Vec<Warning>,
    /// Why patterns of templates or silence files may lack matches. Each error names a path.
    pub(crate) unreadable: Vec<String>,
    /// Of the teams' files and, on a node, of `--notify.fallback`. The last one that fits counts.
    pub fallbacks: Vec<FallbackRule>,
    /// The files of `--config.teams`.
    pub teams: Teams,
}

/// Where a route is written.
#[derive(Clone, Debug)]
pub struct RoutePlace {
    /// `None` for the main file.
    pub team_file: Option<Arc<str>>,
    /// The route's first line.
    pub line: u32,
}

impl Config {
    /// The indexes of the routes that group by no label. `original` cannot tell, because it omits
    /// `group_by: []` as Alertmanager does.
    #[must_use]
    pub fn ungrouped_routes(&self) -> Vec<u32> {
        let no_labels = GroupBy::Names(Vec::new());
        let ungrouped = self.routes.iter().filter(|(_, route)| route.group_by == no_labels);

        ungrouped.map(|(index, _)| index.0).collect()
    }

    /// The keys whose secret is the mask of a shown configuration, with their files.
    pub(crate) fn masked_secrets(&self) -> Vec<String> {
        let place = |warning: &Warning| match warning {
            Warning::At(at) if at.code == Code::SecretMasked => {
                Some(format!("{}: {}", at.file, at.path))
            }
            _ => None,
        };
        self.warnings.iter().filter_map(place).collect()
    }

    /// Why any pattern may lack matches, also one of the teams' files.
    pub(crate) fn unreadable_paths(&self) -> Vec<String> {
        [&self.unreadable[..], &self.teams.unlisted].concat()
    }

    /// Notes the paths that keep patterns from being expanded, also as warnings about `source`.
    fn note_unreadable(&mut self, source: &str, listing: &glob::Listing) {
        for (_, error) in &listing.unreadable {
            let error = self.expanded.without_values(error.clone(), None);
            let warning =
                Mistake::of_file(source, format!("{error}; the files at this path are not loaded"));
            self.warnings.push(warning.with_code(Code::FileUnreadable).into());
            self.unreadable.push(error);
        }
    }

    /// Loads the built-in templates, those of `templates`, and those of the teams, of which each
    /// team sees only its own.
    /// # Errors
    /// On a file that cannot be read or parsed.
    pub fn load_templates(&self) -> Result<Templates, TemplateError> {
        let files = self.teams.in_use.iter().map(|team| (&*team.name, &team.templates[..]));
        Templates::load(&self.templates)?.with_teams(files, &self.teams.by_receiver)
    }
}
