//! Reads the file of the configuration and its sections.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use md5::{Digest as _, Md5};
use tocsin_core::matcher::Mode;
use tocsin_core::route::Routes;
use tocsin_service::mistake::{Mistake, Mistakes};
use tocsin_service::yaml::{self, Document, Expanded, Field, Section, Value};
use xxhash_rust::xxh3::Xxh3;

use super::passwords;
use super::{Config, RoutePlace, Teams, events, files, inhibit, interval, route, tracing};
use crate::config_reader::file::{File, file, reason};
use crate::config_reader::{Block, Rules, Warning, global, source};
use crate::glob;
use crate::notify::receiver;
use crate::options::Features;

const VARIABLES_HINT: &str = "add --config.expand-env, or write the value itself";

/// Reads and checks a file.
/// # Errors
/// All mistakes in it, or why it could not be read.
pub fn load(path: &Path, features: Features) -> Result<Config, Mistakes> {
    let File { text, bytes, name, directory } = file(path)?;
    let mut rules = Rules::new(mode(features), directory, false);
    rules.checks_files = true;

    let config = read(&text, &name, rules, features)?;
    finish(Config { file_hash: file_hash(&bytes), ..config }, &name, features)
}

/// Adds what only a node needs.
pub(super) fn finish(
    mut config: Config,
    name: &str,
    features: Features,
) -> Result<Config, Mistakes> {
    if !features.event_recorder {
        config.is_event_recorder_ignored = config.event_recorder.take().is_some();
    }
    let kafka = config.event_recorder.iter().flat_map(|recorder| &recorder.kafka);
    if let Some(why) = kafka.filter_map(|kafka| events::impossible(&kafka.target)).next() {
        let why = format!("event_recorder.kafka_outputs: {why}");
        return Err(Mistake::of_file(name, why).into());
    }
    config.note_unreadable(name, &glob::list(&config.templates).unwrap_or_default());
    config.cfg_hash = settings_hash(&config).map_err(|message| Mistake::of_file(name, message))?;
    Ok(config)
}

/// As [`load`] in half the time, but without `original` and both hashes, which stay empty.
/// # Errors
/// As [`load`].
pub fn load_unshown(path: &Path, features: Features) -> Result<Config, Mistakes> {
    let File { text, name, directory, .. } = file(path)?;
    let mut config = read(&text, &name, Rules::silent(mode(features), directory), features)?;
    config.note_unreadable(&name, &glob::list(&config.templates).unwrap_or_default());
    Ok(config)
}

/// Checks a text without reading other files.
/// # Errors
/// All mistakes in it.
pub fn check(text: &str, name: &str, features: Features) -> Result<Config, Mistakes> {
    let directory = Path::new(name).parent().unwrap_or(Path::new("")).to_owned();
    let config = read(text, name, Rules::new(mode(features), directory, false), features)?;
    Ok(Config { file_hash: file_hash(text.as_bytes()), ..config })
}

/// Paths of all secret keys in the sections that `text` has, and whether `text` sets them: for the test that looks for secrets
/// which are shown.
/// # Errors
/// All mistakes in it.
#[doc(hidden)]
pub fn secret_keys(text: &str) -> Result<BTreeMap<String, bool>, Mistakes> {
    let mut rules = Rules::new(Mode::Fallback, "".into(), false);
    rules.secrets = Some(RefCell::default());
    let document = yaml::parse(text, "")?;
    document.read(|root| parts(root, &rules, None))?;
    Ok(rules.secrets.map_or_default(RefCell::into_inner))
}

/// Reads a text that a server has shown: it has placeholders for secrets, and inherited values beside others that exclude them.
/// # Errors
/// All mistakes in it.
pub fn load_shown(text: &str, features: Features) -> Result<Config, Mistakes> {
    read(
        text,
        "",
        Rules::new(mode(features), "".into(), true),
        Features { expand_env: false, ..features },
    )
}

pub(super) fn mode(features: Features) -> Mode {
    match features {
        Features { classic_mode: true, .. } => Mode::Classic,
        Features { utf8_strict_mode: true, .. } => Mode::Utf8,
        _ => Mode::Fallback,
    }
}

/// The file with the values of all variables, secret or not, and without comments and anchors.
/// # Errors
/// Why it could not be read, or all variables that are not set.
pub fn expand(path: &Path) -> Result<String, Mistakes> {
    let File { text, name, .. } = file(path)?;
    let document = parse(&text, &name, Features { expand_env: true, ..Features::default() })?;
    Ok(document.root().map_or_default(|root| Value::from(root).to_string()))
}

pub(super) fn parse(text: &str, name: &str, features: Features) -> Result<Document, Mistakes> {
    let document = yaml::parse(text, name)?;
    if features.expand_env { document.expand(&|name| std::env::var(name)) } else { Ok(document) }
}

pub(super) fn read(
    text: &str,
    name: &str,
    rules: Rules,
    features: Features,
) -> Result<Config, Mistakes> {
    let document = parse(text, name, features)?;
    let document = if rules.shown { document.allow_hidden() } else { document };
    let expanded = features.expand_env.then(|| &**document.expanded());

    read_document(&document, name, rules, expanded)
}

/// `expanded` has the values of variables, which are not shown.
pub(super) fn read_document(
    document: &Document,
    name: &str,
    rules: Rules,
    expanded: Option<&Expanded>,
) -> Result<Config, Mistakes> {
    if document.is_empty() {
        return Err(Mistake::of_file(name, "no route provided in config").into());
    }

    let reading = document.read(|root| parts(root, &rules, expanded))?;
    let mut config =
        reading.value.ok_or_else(|| Mistake::of_file(name, "no route provided in config"))?;

    config.slips = rules.advice.into_inner();
    config.texts = rules.texts.into_inner();
    config.expanded = Arc::clone(document.expanded());
    config.warnings = rules.warnings.into_inner();
    config.warnings.extend(reading.warnings.into_iter().map(Warning::from));
    config.warnings.extend(document.second_document().map(Warning::from));
    Ok(config)
}

/// Reads all sections; `None` only after a mistake was reported.
fn parts(root: &Section<'_>, rules: &Rules, expanded: Option<&Expanded>) -> Option<Config> {
    rules.has_template_files.set(!root.list("templates").is_empty());
    let (global, global_shown) = global::read(root, rules);
    let (receivers, receivers_shown) = receiver::read_all(root, &global, rules);
    let route = match root.section("route") {
        Some(section) => Some(route::read(section, rules, &receivers)),
        None if root.has("route") => None,
        None => {
            root.mistake("no routes provided");
            None
        }
    };
    let mut all = vec![("global".to_owned(), global_shown)];
    if let Some(route) = &route {
        all.push(("route".to_owned(), route.shown.clone()));
    }
    let inhibit = listed(root, &mut all, "inhibit_rules", rules, inhibit::read);
    let receiver_files = files::of_receivers(&receivers, &receivers_shown);
    show_list(&mut all, "receivers", receivers_shown);
    let templates = templates(root, &mut all, rules);
    let names = RefCell::default();
    let read_interval = |block: &mut Block<'_>| interval::read(block, &names);
    let mut intervals = listed(root, &mut all, "mute_time_intervals", rules, read_interval);
    intervals.extend(listed(root, &mut all, "time_intervals", rules, read_interval));
    let tracing = optional(root, &mut all, "tracing", rules, tracing::read);
    let event_recorder = optional(root, &mut all, "event_recorder", rules, events::read);
    if rules.checks_files {
        files::warn_of_unusable(root, &rules.directory);
        all.iter_mut().for_each(|(_, section)| files::hide_misplaced_secrets(section));
    }
    match expanded {
        Some(expanded) => each_private(&mut all, |value| expanded.hide(value)),
        None => {
            let keys = [
                "global",
                "route",
                "receivers",
                "time_intervals",
                "mute_time_intervals",
                "tracing",
                "event_recorder",
            ];
            warn_of_variables(root, &keys, VARIABLES_HINT);
        }
    }
    mask_passwords(&mut all, rules);

    let route = route?;
    let names = receivers.iter().map(|receiver| &*receiver.name);
    route::check_names(&route.receivers, names, "receiver");
    let names = intervals.iter().map(|interval| &*interval.name);
    route::check_names(&route.intervals, names, "time interval");
    if root.has_mistakes() {
        return None;
    }
    let routes = Routes::new(route.root).map_err(|error| root.mistake(error.to_string())).ok()?;
    let routes = routes.with_receivers(receivers.iter().map(|receiver| &*receiver.name));
    Some(Config {
        original: if rules.silent { String::new() } else { Value::Map(all).to_string() },
        fingerprint: OnceLock::new(),
        file_hash: 0,
        cfg_hash: 0,
        secrets_digest: secrets_digest(rules),
        file_names_digest: files::names_digest(root),
        contents_digest: 0,
        receiver_files,
        resolve_timeout: global.resolve_timeout,
        routes: Arc::new(routes),
        route_places: route
            .lines
            .iter()
            .map(|&line| RoutePlace { team_file: None, line })
            .collect(),
        receivers,
        inhibit,
        intervals: intervals.into_iter().collect(),
        templates,
        template_places: root.list("templates").iter().map(Field::mark).collect(),
        tracing,
        event_recorder,
        is_event_recorder_ignored: false,
        texts: Vec::new(),
        silences: Vec::new(),
        expanded: Arc::default(),
        warnings: Vec::new(),
        slips: Vec::new(),
        unreadable: Vec::new(),
        fallbacks: Vec::new(),
        teams: Teams::default(),
    })
}

/// The nodes compare a masked URL as they compare secrets.
fn mask_passwords(all: &mut ShownSections, rules: &Rules) {
    let mut originals = Vec::new();
    each_private(all, |value| passwords::mask(value, &mut originals));

    if !originals.is_empty() {
        let secret = originals.join("\0").as_str().into();
        rules.secret_values.borrow_mut().insert("URLs".to_owned(), secret);
    }
}

/// Visits the shown values that may hold secrets. Routing is left out: group keys and the API show
/// its matchers and names anyway, and tools need them.
fn each_private(all: &mut ShownSections, mut visit: impl FnMut(&mut Value)) {
    for (key, section) in all {
        match (key.as_str(), section) {
            ("route" | "inhibit_rules" | "time_intervals" | "mute_time_intervals", _) => {}
            ("receivers", Value::List(receivers)) => {
                for receiver in receivers {
                    let Value::Map(entries) = receiver else { continue };
                    let private =
                        entries.iter_mut().filter(|(key, _)| key != "name" && key != "labels");
                    private.for_each(|(_, value)| visit(value));
                }
            }
            (_, section) => visit(section),
        }
    }
}

/// Warns of environment variables that are not expanded. The messages name no variable, because the
/// text may be part of a secret.
pub(super) fn warn_of_variables(root: &Section<'_>, keys: &[&'static str], hint: &str) {
    const CAUSE: &str = "environment variables are not expanded";

    for key in keys {
        let Some(field) = root.field(key) else { continue };
        field.for_each_scalar(&mut |field, scalar| {
            if has_variable(scalar.text()) {
                field.warn_with_hint(format!("{CAUSE}, so this text is used literally"), hint);
                field.explain_errors(format!("{CAUSE}: {hint}"));
            }
        });
    }
}

/// Whether a text has `${NAME}` or is `$NAME`, in capital letters as such variables are written.
fn has_variable(text: &str) -> bool {
    let is_name = |name: &str| {
        let is_good = |letter: char| matches!(letter, 'A'..='Z' | '0'..='9' | '_');
        name.starts_with(|first: char| first.is_ascii_uppercase()) && name.chars().all(is_good)
    };
    let mut in_braces = text.split("${").skip(1).filter_map(|rest| rest.split_once('}'));
    // As in `${NAME:-default}`.
    in_braces.any(|(name, _)| is_name(name.split([':', '-']).next().unwrap_or_default()))
        || text.trim().strip_prefix('$').is_some_and(is_name)
}

/// Sections to show, in order.
type ShownSections = Vec<(String, Value)>;

fn show_list(all: &mut ShownSections, key: &str, shown: Vec<Value>) {
    if !shown.is_empty() {
        all.push((key.to_owned(), Value::List(shown)));
    }
}

/// Reads a list of mappings at the root; an empty entry counts as an empty mapping.
fn listed<T>(
    root: &Section<'_>,
    all: &mut ShownSections,
    key: &'static str,
    rules: &Rules,
    read: impl Fn(&mut Block<'_>) -> T,
) -> Vec<T> {
    let (mut values, mut shown) = (Vec::new(), Vec::new());
    for field in root.list(key) {
        let mut block = Block::new(field.section_or_empty(), rules);
        values.push(read(&mut block));
        shown.push(block.finish());
    }
    show_list(all, key, shown);
    values
}

fn optional<T>(
    root: &Section<'_>,
    all: &mut ShownSections,
    key: &'static str,
    rules: &Rules,
    read: impl Fn(&mut Block<'_>) -> T,
) -> Option<T> {
    let mut block = Block::new(root.section(key)?, rules);
    let value = read(&mut block);
    all.push((key.to_owned(), block.finish()));
    Some(value)
}

fn templates(root: &Section<'_>, all: &mut ShownSections, rules: &Rules) -> Vec<String> {
    let mut globs = Vec::new();
    for field in root.list("templates") {
        let Some(text) = field.text() else { continue };
        let pattern = source::rebase(&rules.directory, &text).display().to_string();
        if let Err(error) = glob::check(&pattern) {
            field.mistake(error.to_string());
        }
        globs.push(pattern);
    }
    let shown = Value::List(globs.iter().map(|text| text.as_str().into()).collect());
    all.push(("templates".to_owned(), shown));
    globs
}

/// The first 64 bits of a SHA-256 over the paths and values of all inline secrets.
fn secrets_digest(rules: &Rules) -> u64 {
    let mut digest = ring::digest::Context::new(&ring::digest::SHA256);
    for (path, value) in rules.secret_values.borrow().iter() {
        for part in [path, "\0", value.reveal(), "\0"] {
            digest.update(part.as_bytes());
        }
    }

    u64::from_be_bytes(*digest.finish().as_ref().first_chunk().expect("SHA-256 has 32 bytes"))
}

/// Adds shown settings without the names of files, which may differ between nodes.
pub(super) fn hash_settings(hash: &mut Xxh3, shown: &str) {
    for line in shown.lines() {
        let key = line.trim_start_matches([' ', '-']).split(':').next().unwrap_or("");
        if !key.ends_with("_file") {
            hash.update(line.as_bytes());
            hash.update(b"\n");
        }
    }
}

/// The hash by which nodes compare their configurations. It covers no secrets, because it is public.
fn settings_hash(config: &Config) -> Result<u64, String> {
    let mut hash = Xxh3::new();
    hash_settings(&mut hash, &config.original);
    for path in glob::expand(&config.templates).map_err(|error| error.to_string())? {
        let text = tocsin_service::yaml::read_bytes(&path)
            .map_err(|error| format!("open {}: {}", path.display(), reason(&error)))?;
        hash.update(&text);
        hash.update(b"\0");
    }
    Ok(hash.digest())
}

/// See [`Config::file_hash`].
pub(super) fn file_hash(content: &[u8]) -> u64 {
    let digest = Md5::digest(content);
    let mut bytes = [0; 8];
    bytes[..6].copy_from_slice(&digest[..6]);
    u64::from_le_bytes(bytes)
}
