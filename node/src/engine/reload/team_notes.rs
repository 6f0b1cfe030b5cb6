//! Warns of what a reload of team files does to the stored alerts.

use std::collections::BTreeSet;

use tocsin_core::heartbeat::is_heartbeat;
use tocsin_core::label::Lookup as _;
use tocsin_core::route::Routes;

use crate::config::Config;
use crate::engine::read::query::{self, AlertQuery};
use crate::engine::state::Shared;
use crate::engine::tables::alerts::AlertRef;

/// Alerts that must notify nobody, or only a dead man's switch.
const PLUMBING: [&str; 2] = ["Watchdog", "InfoInhibitor"];

/// One line for each warning about the change to `new`.
pub(super) fn find(shared: &Shared, new: &Config) -> Vec<String> {
    let old = &shared.active.load_full().config;
    let teams = BTreeSet::from_iter(old.teams.hashes.keys().chain(new.teams.hashes.keys()));
    let mut notes = BTreeSet::new();
    if teams.is_empty() {
        return Vec::new();
    }

    for team in teams.iter().filter(|team| !new.teams.hashes.contains_key(**team)) {
        notes.insert(format!("team {team} is removed: its alerts follow the main routes"));
    }

    shared.tables.alerts.each(&query::alerts(shared, &AlertQuery::default()), |alert| {
        let team = alert.get(&shared.options.teams.label).to_owned();
        if !teams.contains(&team) {
            return;
        }

        if !group_keys(&old.routes, &alert).is_subset(&group_keys(&new.routes, &alert)) {
            notes.insert(format!(
                "group keys of team {team} change, so its firing alerts may be notified again"
            ));
        }
        notes.extend(misrouted(shared, new, &team, &alert));
    });
    notes.into_iter().collect()
}

fn group_keys(routes: &Routes, alert: &AlertRef<'_>) -> BTreeSet<String> {
    routes.routes_of(alert).map(|route| route.group_key_of(alert)).collect()
}

/// The main file's null routes do not protect a team.
fn misrouted(shared: &Shared, config: &Config, team: &str, alert: &AlertRef<'_>) -> Option<String> {
    let name = alert.get("alertname");
    if !PLUMBING.contains(&name) && !is_heartbeat(&shared.options.alerts_heartbeats, alert) {
        return None;
    }

    let notifies = |name: &&str| {
        name.strip_prefix(team).is_some_and(|rest| rest.starts_with('/'))
            && config
                .receivers
                .iter()
                .any(|one| *one.name == **name && !one.integrations.is_empty())
    };
    let matching = config.routes.routes_of(alert);
    let receiver = matching.map(|route| &*route.receiver).find(notifies)?;
    Some(format!(
        "the alert {name:.100} would notify {receiver}; if that is not intended, give team {team} \
         a route to a null receiver"
    ))
}
