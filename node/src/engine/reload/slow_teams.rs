//! Loads the teams whose files did not respond in time. Nothing else changes without a reload.

use std::sync::Arc;
use std::time::Duration;

use tocsin_service::host::{Job, Subject, cadence};
use tracing::{info, warn};

use super::this_node::{self, ReloadError, Reloader};
use crate::config::Config;
use crate::config::teams::{Earlier, LateTeams, Version};

const RETRY_EVERY: Duration = Duration::from_secs(2);
/// After the files have responded, but the load has failed.
const FAILURE_PAUSE: Duration = Duration::from_secs(30);
/// Longer than in a load, because nobody waits for a retry.
const FILE_DEADLINE: Duration = Duration::from_secs(30);

/// Never ends.
pub(super) async fn watch(reloader: &Reloader) {
    loop {
        cadence::pause(RETRY_EVERY).await;

        if let Err(error) = retry(reloader).await {
            warn!(
                component = "configuration",
                err = %error,
                "still cannot load the team files that timed out earlier, will retry"
            );
            tokio::time::sleep(FAILURE_PAUSE).await;
        }
    }
}

async fn retry(reloader: &Reloader) -> Result<(), ReloadError> {
    let shared = &reloader.shared;
    let old = Arc::clone(&shared.active.load().config);
    if old.teams.slow.is_empty() {
        return Ok(());
    }

    // Each file has its own deadline.
    let config = Arc::clone(&old);
    let job = Job::new(Subject::Files("slow teams"), Duration::MAX, move || read(&config));
    let late = job.run().await?;

    let _turn = reloader.turn.acquire().await;
    if late.is_empty() || !Arc::ptr_eq(&old, &shared.active.load().config) {
        return Ok(());
    }

    let earlier = Earlier::Retry { versions: old.teams.in_use.clone(), late: late.clone() };
    let mut active = this_node::load_from(shared, |_| earlier).await?;
    if active.config.teams.main_files_hash != old.teams.main_files_hash {
        return Err(ReloadError::OtherChanges);
    }

    Arc::make_mut(&mut active.config).teams.inherit(&old.teams, &late);
    active.log_warnings();
    this_node::apply(shared, Ok(active)).await?;
    this_node::keep_team_copies(shared).await;

    let teams = Vec::from_iter(late.into_keys()).join(",");
    info!(
        component = "configuration",
        teams, "finished reading the team files that timed out earlier"
    );
    Ok(())
}

/// Waits for files.
fn read(config: &Config) -> LateTeams {
    let mut late = LateTeams::new();
    for (name, paths) in &config.teams.slow {
        let read = Version::read(name, paths, FILE_DEADLINE);
        if !read.as_ref().is_err_and(|error| error.is_transient) {
            late.insert(name.clone(), read);
        }
    }
    late
}
