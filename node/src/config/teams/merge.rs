//! Joins checked teams with the main file, by the rules of prometheus-operator.

use std::sync::Arc;

use tocsin_core::matcher::Matcher;
use tocsin_service::mistake::{Mistake, Mistakes};
use tocsin_service::yaml::{self, Value};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::check::{CheckedTeam, Main};
use super::{Teams, Version};
use crate::config::{Config, RoutePlace, load, paths};
use crate::config_reader::{Rules, Warning};

/// Stands for a path outside the team's directory. It can never be opened.
const FOREIGN_PATH: &str = "/dev/null/(outside the team's directory)";

/// The configuration of the main file with these teams.
pub(super) fn config(main: &Main, teams: &[&CheckedTeam]) -> Result<Config, Mistakes> {
    let name = format!("{} with the teams' files", main.name);
    let document = yaml::parse(&merged(main, teams).to_string(), &name)?;
    let mut rules = Rules::new(load::mode(main.features), main.directory.clone(), false);
    rules.checks_files = main.is_node;

    let own = &main.config;
    let expanded = main.features.expand_env.then_some(&*own.expanded);
    let mut config = load::read_document(&document, &name, rules, expanded)?;

    // Places in the merged text would help nobody.
    config.warnings.clone_from(&own.warnings);
    config.slips.clone_from(&own.slips);
    config.texts.clone_from(&own.texts);
    config.template_places.clone_from(&own.template_places);
    config.route_places = route_places(main, teams);
    config.expanded = own.expanded.clone();
    let mut config = load::finish(config, &main.name, main.features)?;
    config.file_hash = own.file_hash;
    config.file_names_digest = own.file_names_digest;

    for team in teams {
        config.warnings.extend(team.warnings.iter().cloned().chain(overlap(main, &team.version)));
        config.slips.extend(team.slips.iter().cloned());
        config.texts.extend(team.texts.iter().cloned());
        config.fallbacks.extend(team.fallbacks.iter().cloned());
        Arc::make_mut(&mut config.routes).set_escalation_receivers(&team.escalation_receivers);

        config.cfg_hash = xxh3_64_with_seed(&team.hash.to_le_bytes(), config.cfg_hash);
        config.file_names_digest =
            xxh3_64_with_seed(&team.file_names_digest.to_le_bytes(), config.file_names_digest);
    }

    config.teams = Teams {
        in_use: teams.iter().map(|team| team.version.clone()).collect(),
        hashes: teams.iter().map(|team| (team.version.name.clone(), team.hash)).collect(),
        ..Teams::default()
    };
    assign_receivers(&mut config, main, teams);
    Ok(config)
}

/// The teams' routes are the root's first children, so their indexes come first.
fn route_places(main: &Main, teams: &[&CheckedTeam]) -> Vec<RoutePlace> {
    let of_teams = teams.iter().flat_map(|team| {
        let file = Some(Arc::from(team.version.path.display().to_string()));
        team.route_lines.iter().map(move |&line| RoutePlace { team_file: file.clone(), line })
    });

    of_teams.chain(main.config.route_places.iter().cloned()).collect()
}

/// Notes the team of each receiver, and the places of integrations in their own files.
fn assign_receivers(config: &mut Config, main: &Main, teams: &[&CheckedTeam]) {
    for CheckedTeam { version, receivers, template_patterns, .. } in teams {
        let owned =
            receivers.iter().map(|one| (version.qualified(&one.name), version.name.clone()));
        config.teams.by_receiver.extend(owned);
        config.teams.template_patterns.insert(version.name.clone(), template_patterns.clone());
    }

    let written = main.config.receivers.iter().chain(teams.iter().flat_map(|team| &team.receivers));
    let merged = config.receivers.iter_mut().flat_map(|receiver| &mut receiver.integrations);
    for (merged, written) in merged.zip(written.flat_map(|receiver| &receiver.integrations)) {
        merged.place = written.place.clone();
    }
}

/// A file for Alertmanager. Its first comment lists what only flags can express.
pub(super) fn plain_file(main: &Main, teams: &[&CheckedTeam]) -> String {
    let mut root = merged(main, teams);
    let mut flags = Vec::new();

    for team in teams {
        let patterns = items(&team.content, "templates").iter().filter_map(Value::text);
        let paths = patterns.filter_map(|pattern| team.version.locate(pattern));
        list(&mut root, "templates")
            .extend(paths.map(|path| Value::Text(path.display().to_string())));

        flags.extend(team.fallbacks.iter().map(|rule| format!("--notify.fallback={rule}")));
        let escalating = team.escalation_receivers.iter();
        flags.extend(escalating.map(|name| format!("--notify.escalation-receiver={name}")));
    }

    let mut head = String::new();
    if !flags.is_empty() {
        head += "# This file cannot express the teams' fallbacks and escalations.\n";
        head += "# Alertmanager has neither; Tocsin needs these flags:\n";
        head.extend(flags.iter().map(|flag| format!("#   {}\n", flag.escape_debug())));
    }
    head + &root.to_string()
}

/// A main route for the team's label notifies the team's alerts a second time.
fn overlap(main: &Main, Version { name, .. }: &Version) -> Option<Warning> {
    let is_for_team =
        |one: &Matcher| one.name() == main.label && one.matches(name) && !one.matches("");
    let mut routes = main.config.routes.iter().map(|(_, route)| route);
    let route = routes.find(|route| route.matchers.iter().any(is_for_team))?;

    let text = format!(
        "the route {} also gets the alerts of team {name}, which has its own file",
        route.key
    );
    let hint = Some("remove the route unless both are meant to notify".to_owned());
    Some(Mistake { hint, ..Mistake::of_file(main.name.as_str(), text) }.into())
}

fn merged(main: &Main, teams: &[&CheckedTeam]) -> Value {
    let mut root = main.document.root().map_or(Value::Null, Value::from);
    let mut top_routes = Vec::new();

    for team in teams {
        let CheckedTeam { version, content, .. } = team;
        let scope = Value::Text(Matcher::equal(&*main.label, &*version.name).to_string());

        let mut route = content.get("route").clone();
        qualify_route(&mut route, version);
        list(&mut route, "matchers").push(scope.clone());
        *entry(&mut route, "continue") = Value::Bool(true);
        top_routes.push(route);

        list(&mut root, "receivers").extend_from_slice(items(&receivers(team), "receivers"));

        for mut rule in items(content, "inhibit_rules").iter().cloned() {
            qualify_key(&mut rule, "name", version);
            list(&mut rule, "source_matchers").push(scope.clone());
            list(&mut rule, "target_matchers").push(scope.clone());
            list(&mut root, "inhibit_rules").push(rule);
        }

        for mut interval in items(content, "time_intervals").iter().cloned() {
            qualify_key(&mut interval, "name", version);
            list(&mut root, "time_intervals").push(interval);
        }
    }

    list(entry(&mut root, "route"), "routes").splice(..0, top_routes);
    root
}

/// A mapping with only the team's receivers, with qualified names and whole paths.
pub(super) fn receivers(CheckedTeam { version, content, .. }: &CheckedTeam) -> Value {
    let mut receivers = items(content, "receivers").to_vec();
    for receiver in &mut receivers {
        qualify_key(receiver, "name", version);
        if let Some(labels) = find_mut(receiver, "labels") {
            qualify_key(labels, "name", version);
        }

        paths::each_shown(receiver, &mut |_, _, name| {
            // Without any name, a missing authority would mean those of the system.
            *name =
                version.locate(name).map_or(FOREIGN_PATH.into(), |path| path.display().to_string());
        });
    }
    Value::Map(vec![("receivers".to_owned(), Value::List(receivers))])
}

fn qualify_route(route: &mut Value, version: &Version) {
    qualify_key(route, "receiver", version);

    for key in ["mute_time_intervals", "active_time_intervals"] {
        if let Some(Value::List(names)) = find_mut(route, key) {
            names.iter_mut().for_each(|name| qualify(name, version));
        }
    }
    if let Some(Value::List(children)) = find_mut(route, "routes") {
        children.iter_mut().for_each(|child| qualify_route(child, version));
    }
}

fn qualify_key(mapping: &mut Value, key: &str, version: &Version) {
    if let Some(name) = find_mut(mapping, key) {
        qualify(name, version);
    }
}

fn qualify(name: &mut Value, version: &Version) {
    if let Some(text) = name.text().filter(|text| !text.is_empty()) {
        *name = Value::Text(version.qualified(text));
    }
}

fn find_mut<'a>(mapping: &'a mut Value, key: &str) -> Option<&'a mut Value> {
    let Value::Map(entries) = mapping else { return None };
    entries.iter_mut().find(|(name, _)| name == key).map(|(_, value)| value)
}

fn items<'a>(mapping: &'a Value, key: &str) -> &'a [Value] {
    match mapping.get(key) {
        Value::List(items) => items,
        _ => &[],
    }
}

/// The value of a key, which is added if need be. In a checked file, only null is no mapping.
fn entry<'a>(mapping: &'a mut Value, key: &str) -> &'a mut Value {
    let Value::Map(entries) = mapping else {
        *mapping = Value::Map(Vec::new());
        return entry(mapping, key);
    };

    let place = entries.iter().position(|(name, _)| name == key).unwrap_or_else(|| {
        entries.push((key.to_owned(), Value::Null));
        entries.len() - 1
    });
    &mut entries[place].1
}

fn list<'a>(mapping: &'a mut Value, key: &str) -> &'a mut Vec<Value> {
    let value = entry(mapping, key);
    if !matches!(value, Value::List(_)) {
        *value = Value::List(Vec::new());
    }

    let Value::List(items) = value else { unreachable!("it is a list now") };
    items
}
