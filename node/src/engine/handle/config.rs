//! The configuration in effect, its reloads, and tests of its receivers.

use std::sync::Arc;

use jiff::Timestamp;

use super::Handle;
use crate::access::Actor;
use crate::config::Config;
use crate::engine::reload::all_nodes::{self, ClusterReload};
use crate::engine::reload::file_check::{self, FileProblems};
use crate::engine::reload::this_node::{self, ReloadError};
use crate::engine::reload::watcher;
use crate::engine::state::losses::Loss;
use crate::engine::test_notification::{self, TestResult};

impl Handle {
    /// The configuration in effect.
    #[must_use]
    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&self.shared.active.load().config)
    }

    /// Loads the configuration file again and answers once it is in effect.
    /// # Errors
    /// [`ReloadError`]; the old configuration stays in effect.
    pub async fn reload(&self) -> Result<(), ReloadError> {
        this_node::reload(&self.reloader, None, Vec::new()).await
    }

    /// After a reload, waits a few seconds at most until the configuration is rehearsed and the
    /// peers have this node's findings.
    pub(crate) async fn update_findings(&self) {
        file_check::update_findings(&self.reloader).await;
    }

    /// Sets how [`Handle::update_findings`] passes the findings to the cluster.
    pub(crate) fn publish_findings_by(&self, publish: impl Fn() + Send + Sync + 'static) {
        self.reloader.publish_findings.get_or_init(|| Box::new(publish));
    }

    /// Reloads whenever files have changed. `at_start` is their hash from before they were first loaded.
    pub(crate) async fn watch_files(self, at_start: u64) {
        watcher::watch(&self.reloader, at_start).await;
    }

    /// Keeps [`Handle::file_problems`] current; never ends. `loaded_at` is the machine's time
    /// before the first load of the configuration.
    pub(crate) async fn check_files(self, loaded_at: Timestamp) {
        file_check::watch(&self.reloader, loaded_at).await;
    }

    /// When a file that the receiver reads has last changed on this node.
    pub(super) fn files_changed_at(&self, receiver: &str) -> Option<Timestamp> {
        self.reloader.problems.lock().receiver_files_changed_at.get(receiver).copied()
    }

    pub(crate) fn file_problems(&self) -> FileProblems {
        let mut problems = self.reloader.problems.lock().clone();
        problems.unreadable.extend(self.config().unreadable_paths());
        problems.unreadable.sort();
        problems.unreadable.dedup();
        problems
    }

    /// What this node has recently lost.
    pub(crate) fn losses(&self) -> Vec<Loss> {
        self.shared.losses.recent(self.now())
    }

    /// Sends a test notification to every integration of a receiver and answers the results; `None` if no route names
    /// the receiver.
    pub async fn test_receiver(&self, actor: &Actor, receiver: &str) -> Option<Vec<TestResult>> {
        test_notification::test(&self.shared, actor, receiver).await
    }

    /// Has all live nodes check their files and, if all are good, load them.
    pub async fn reload_all(&self) -> ClusterReload {
        all_nodes::reload_all(&self.shared).await
    }

    /// Does what [`Handle::reload_all`] on any node asks of this one, and publishes its failed reloads; never ends.
    pub(crate) async fn answer_reloads(self) {
        all_nodes::answer_reloads(&self.reloader).await;
    }

    /// The live nodes whose last reload failed, each with its mistakes.
    #[must_use]
    pub fn failed_reloads(&self) -> Vec<(String, Vec<String>)> {
        all_nodes::failed(&self.shared)
    }

    /// When the configuration was loaded with success last.
    #[must_use]
    pub fn reloaded_at(&self) -> Option<Timestamp> {
        self.shared.metrics.reloaded_at()
    }

    /// Why the event recorder loses events.
    #[must_use]
    pub fn recorder_failures(&self) -> Vec<String> {
        if self.shared.active.load().config.is_event_recorder_ignored {
            return vec!["event_recorder needs the flag --enable-feature=event-recorder".into()];
        }

        self.shared.recorder.failures()
    }

    /// Why flags that name receivers have no effect with the loaded configuration.
    #[must_use]
    pub fn flag_mistakes(&self) -> Vec<String> {
        self.shared.active.load().flag_mistakes.clone()
    }
}
