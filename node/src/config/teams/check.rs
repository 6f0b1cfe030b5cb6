//! Checks a team's file against the main file, so that mistakes have their own file's lines.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tocsin_core::fallback::FallbackRule;
use tocsin_core::matcher::Matcher;
use tocsin_service::clock::SystemClock;
use tocsin_service::host;
use tocsin_service::mistake::{Mistake, Mistakes};
use tocsin_service::yaml::{Document, Field, Section, Value};
use xxhash_rust::xxh3::Xxh3;

use super::{Version, directory_of};
use crate::client::report;
use crate::config::{Config, files, inhibit, interval, load, paths, route};
use crate::config_reader::file::{File, file};
use crate::config_reader::global::{self, Global};
use crate::config_reader::{Block, Rules, Text, Warning};
use crate::message::Templates;
use crate::notify::receiver::{self, Receiver};
use crate::notify::{Notifier, NotifierEnv};
use crate::options::{Features, TeamFlags};

/// The main file alone.
pub(super) struct Main {
    pub(super) name: String,
    pub(super) directory: PathBuf,
    pub(super) document: Document,
    pub(super) config: Config,
    pub(super) features: Features,
    pub(super) label: String,
    global: Global,
    templates: Arc<Templates>,
    /// Whether the teams' secrets and certificates are on this host.
    pub(super) is_node: bool,
}

/// A version that can be merged.
pub(super) struct CheckedTeam {
    pub(super) version: Version,
    /// The file's content, with the names and paths as they are written.
    pub(super) content: Value,
    pub(super) route_lines: Vec<u32>,
    pub(super) fallbacks: Vec<FallbackRule>,
    pub(super) escalation_receivers: Vec<String>,
    pub(super) hash: u64,
    pub(super) file_names_digest: u64,
    pub(super) texts: Vec<Text>,
    pub(super) warnings: Vec<Warning>,
    pub(super) slips: Vec<Warning>,
    /// By their own names.
    pub(super) receivers: Vec<Receiver>,
    /// Each whole, with its place.
    pub(super) template_patterns: Vec<(String, Mistake)>,
    /// Mistakes with which the team can run: paths that lead out of its directory, which are never
    /// opened, and templates that cannot be listed.
    pub(super) defects: Vec<Mistake>,
}

impl Main {
    pub(super) fn read(
        path: &Path,
        flags: &TeamFlags,
        features: Features,
        is_node: bool,
    ) -> Result<Self, Mistakes> {
        if !load::mode(features).names().allows(&flags.label) {
            let text = format!("{:?} is not a valid label name", flags.label);
            return Err(Mistake::of_file("--config.team-label", text).into());
        }

        let File { text, bytes, name, directory } = file(path)?;
        let mut rules = Rules::new(load::mode(features), directory.clone(), false);
        rules.checks_files = is_node;
        let mut config = load::read(&text, &name, rules, features)?;
        config.file_hash = load::file_hash(&bytes);

        let document = load::parse(&text, &name, features)?;
        let rules = Rules::silent(load::mode(features), directory.clone());
        let global = document.read(|root| {
            root.ignore_unknown();
            global::read(root, &rules).0
        })?;

        let templates = Templates::load(&config.templates).map_err(|error| {
            Mistake::of_file(name.as_str(), format!("failed to parse templates: {error}"))
        })?;

        Ok(Self {
            name,
            directory,
            document,
            config,
            features,
            label: flags.label.clone(),
            global: global.value,
            templates: Arc::new(templates),
            is_node,
        })
    }

    pub(super) fn check(&self, version: Version) -> Result<CheckedTeam, Mistakes> {
        self.check_templates(&version)?;

        let document = version.parse()?;
        let rules = Rules::new(load::mode(self.features), directory_of(&version.path), false);
        rules.has_template_files.set(true);

        let reading = document.read(|root| self.sections(root, &version, &rules))?;
        let mut team = reading.value;
        team.content = document.root().map_or(Value::Null, Value::from);
        team.texts = rules.texts.into_inner();
        team.texts.iter_mut().for_each(|text| text.team = Some(version.name.clone()));
        team.slips = rules.advice.into_inner();
        team.warnings = rules.warnings.into_inner();
        team.warnings.extend(reading.warnings.into_iter().map(Warning::from));
        Ok(team)
    }

    /// Builds the team's integrations once, which fails on unusable inline settings.
    pub(super) fn build(&self, team: CheckedTeam) -> Result<CheckedTeam, Mistakes> {
        if !self.is_node {
            return Ok(team);
        }

        let rules = Rules::silent(load::mode(self.features), self.directory.clone());
        let text = super::merge::receivers(&team).to_string();
        let receivers = tocsin_service::yaml::parse(&text, "")?
            .read(|root| receiver::read_all(root, &self.global, &rules).0)
            .map_err(|mistakes| team.version.mistake(&mistakes.summary()))?;

        let templates = Arc::clone(&self.templates);
        let parts = NotifierEnv::new(templates, Arc::new(SystemClock), "".into(), Arc::default())
            .for_team();
        for Receiver { name, integrations, .. } in &receivers.value {
            for integration in integrations {
                Notifier::build(name, integration, &parts)
                    .map_err(|error| team.version.mistake(&report(&error)))?;
            }
        }
        Ok(team)
    }

    fn check_templates(&self, version: &Version) -> Result<(), Mistakes> {
        let prefix = format!("{}.", version.name);
        for (path, text) in &version.templates {
            let wrong = |text: String| Mistakes::from(Mistake::of_file(path.as_str(), text));

            for name in
                Templates::defined_in(path, text).map_err(|error| wrong(error.to_string()))?
            {
                if !name.starts_with(&prefix) {
                    return Err(wrong(format!(
                        "the template {name:?} must be named \"{prefix}{name}\""
                    )));
                }
                if self.templates.has(&name) {
                    return Err(wrong(format!(
                        "the template {name:?} is already defined; rename it"
                    )));
                }
            }
        }
        Ok(())
    }

    fn sections(&self, root: &Section<'_>, version: &Version, rules: &Rules) -> CheckedTeam {
        let (receivers, mut shown) = receiver::read_all(root, &self.global, rules);
        let receiver_names = receivers.iter().map(|receiver| &*receiver.name);

        let scope = Matcher::equal(&*self.label, &*version.name);
        let known = RefCell::default();
        let intervals =
            each(root, "time_intervals", rules, &mut shown, |block| interval::read(block, &known));
        each(root, "inhibit_rules", rules, &mut shown, |block| {
            inhibit::read_within(block, std::slice::from_ref(&scope))
        });

        let mut route_lines = Vec::new();
        match root.section("route") {
            Some(section) => {
                let tree = route::read_team(section, rules, &receivers, &scope);
                route::check_names(&tree.receivers, receiver_names.clone(), "receiver");
                route::check_names(
                    &tree.intervals,
                    intervals.iter().map(|one| &*one.name),
                    "time interval",
                );
                shown.push(tree.shown);
                route_lines = tree.lines;
            }
            None => root.mistake("no route provided"),
        }

        // The search for secret files reads these keys, so they would not count as unknown.
        for field in
            ["global", "tracing", "event_recorder"].into_iter().filter_map(|key| root.given(key))
        {
            field.mistake_with_hint("only the main file can have this section", "remove it");
        }

        self.check_collisions(root, version);
        let template_patterns = template_patterns(root, version);
        let mut defects = check_paths(root, version, self.is_node);
        defects.extend(version.unlisted.iter().flat_map(|error| version.mistake(error)));
        load::warn_of_variables(
            root,
            &["route", "receivers"],
            "write the value itself, or read it from a file in the team's directory",
        );

        let fallbacks = fallbacks(root, version, &receivers);
        let escalating = root.list("escalation_receivers");
        let escalating =
            escalating.iter().filter_map(|field| own_receiver(field, version, &receivers));
        let escalation_receivers = Vec::from_iter(escalating);

        let mut hash = Xxh3::new();
        load::hash_settings(&mut hash, &Value::List(shown).to_string());
        hash.update(format!("{fallbacks:?}{escalation_receivers:?}").as_bytes());
        version.templates.iter().for_each(|(_, text)| hash.update(text.as_bytes()));

        CheckedTeam {
            version: version.clone(),
            content: Value::Null,
            route_lines,
            fallbacks,
            escalation_receivers,
            hash: hash.digest(),
            file_names_digest: files::names_digest(root),
            texts: Vec::new(),
            warnings: Vec::new(),
            slips: Vec::new(),
            receivers,
            template_patterns,
            defects,
        }
    }

    fn check_collisions(&self, root: &Section<'_>, version: &Version) {
        let is_taken = |key, name: &str| match key {
            "receivers" => self.config.receivers.iter().any(|one| *one.name == *name),
            _ => self.config.intervals.get(name).is_some(),
        };

        for key in ["receivers", "time_intervals"] {
            let entries = root.list(key).into_iter().filter(|item| !item.is_scalar());
            let names = entries.flat_map(|item| item.entries()).filter(|(key, _)| *key == "name");

            for (_, field) in names {
                let name = version.qualified(&field.text().unwrap_or_default());
                if is_taken(key, &name) {
                    field.mistake_with_hint(
                        format!("the main file also has {name:?}"),
                        "rename one of them",
                    );
                }
            }
        }
    }
}

fn each<T>(
    root: &Section<'_>,
    key: &'static str,
    rules: &Rules,
    shown: &mut Vec<Value>,
    read: impl Fn(&mut Block<'_>) -> T,
) -> Vec<T> {
    let read = |field: Field<'_>| {
        let mut block = Block::new(field.section_or_empty(), rules);
        let value = read(&mut block);
        shown.push(block.finish());
        value
    };
    root.list(key).into_iter().map(read).collect()
}

fn foreign_path(field: &Field<'_>, version: &Version) -> Mistake {
    let hint = Some(format!("put the file into {}", directory_of(&version.path).display()));
    Mistake { message: "this path is outside the team's directory".into(), hint, ..field.mark() }
}

fn template_patterns(root: &Section<'_>, version: &Version) -> Vec<(String, Mistake)> {
    let mut patterns = Vec::new();
    for field in root.list("templates") {
        let Some(name) = field.text() else { continue };
        let Some(path) = version.locate(&name) else {
            let Mistake { message, hint, .. } = foreign_path(&field, version);
            field.mistake_with_hint(message, hint.unwrap_or_default());
            continue;
        };

        let pattern = path.display().to_string();
        if let Err(error) = crate::glob::check(&pattern) {
            field.mistake(error.to_string());
        }
        patterns.push((pattern, field.mark()));
    }
    patterns
}

/// Warns of unusable files, and returns the foreign paths.
fn check_paths(root: &Section<'_>, version: &Version, is_node: bool) -> Vec<Mistake> {
    let mut own = Vec::new();
    paths::each_named_in(root, &["receivers"], |_, name| own.extend(version.locate(name)));
    if is_node {
        host::files::probe(own.iter().map(PathBuf::as_path));
    }

    let mut foreign = Vec::new();
    paths::each_named_in(root, &["receivers"], |field, name| match version.locate(name) {
        Some(path) if is_node => files::warn_if_unusable(field, name, &path),
        Some(_) => {}
        None => foreign.push(foreign_path(field, version)),
    });
    foreign
}

/// `*` stands for each receiver that has no fallback of its own. An empty value is no fallback.
fn fallbacks(root: &Section<'_>, version: &Version, receivers: &[Receiver]) -> Vec<FallbackRule> {
    let mut entries = root.given("fallbacks").map_or_default(|field| field.entries());
    entries.sort_by_key(|(name, _)| *name != "*");

    let mut rules = Vec::new();
    for (name, field) in entries {
        let opts_out = field.is_null() || field.text().is_some_and(|text| text.is_empty());
        let fallback = if opts_out { None } else { own_receiver(&field, version, receivers) };
        let is_silent = |one: &Receiver| {
            one.integrations.is_empty() && Some(version.qualified(&one.name)) == fallback
        };
        let failing = receivers.iter().filter(|one| name == "*" || *one.name == *name);
        let failing = Vec::from_iter(failing.map(|one| version.qualified(&one.name)));

        if failing.is_empty() {
            field.mistake_near(
                format!("undefined receiver {name:?}"),
                name,
                receivers.iter().map(|one| &*one.name),
            );
        } else if Some(version.qualified(name)) == fallback {
            field.mistake("a receiver cannot be its own fallback");
        } else if receivers.iter().any(is_silent) {
            field.mistake("the fallback has no integrations");
        }

        let failing = failing.into_iter().filter(|receiver| Some(receiver) != fallback.as_ref());
        rules.extend(
            failing.map(|one| FallbackRule { receiver: Some(one), fallback: fallback.clone() }),
        );
    }
    rules
}

/// The qualified name of a receiver that the team's file must have.
fn own_receiver(field: &Field<'_>, version: &Version, receivers: &[Receiver]) -> Option<String> {
    let name = field.text()?;
    let mut known = receivers.iter().map(|receiver| &*receiver.name);
    if known.clone().any(|one| one == name) {
        return Some(version.qualified(&name));
    }

    field.mistake_near(format!("undefined receiver {name:?}"), &name, &mut known);
    None
}
