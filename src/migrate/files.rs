//! Files that a configuration names: those beside it come along, the others must be readable for the service.

use std::collections::BTreeSet;
use std::io;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Access, access};
use tocsin_node::config::SchemaPlace;
use tocsin_node::glob;
use tocsin_service::optional;
use tocsin_service::secret::shown_path;
use tocsin_service::yaml::{self, Kind, Node, Value};

use super::found::Found;
use super::say;
use super::target::Target;

/// The service's unit hides these directories.
const HIDDEN_DIRECTORIES: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/// A file that is named.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Named {
    /// Where it is.
    pub(crate) path: PathBuf,
    /// Its path beside the configuration, when that is how it is named.
    pub(crate) beside: Option<PathBuf>,
}

/// The files of all `*_file` keys and of the template patterns; absolute ones are looked for below a root.
pub(super) fn named_in(text: &str, config: &Path, found: &Found) -> Vec<Named> {
    let is_file = |key: &str| key.ends_with("_file") || matches!(key, "templates" | "files");
    let mut files = named_by(is_file, text, config, &found.below_root("/"));

    // Alertmanager looks for some files in its working directory.
    for file in files.iter_mut().filter(|file| !optional::may_exist(&file.path)) {
        let there = file.beside.as_ref().map(|name| found.below_root(&name.to_string_lossy()));
        if let Some(path) = there.filter(|path| optional::may_exist(path)) {
            file.path = path;
        }
    }
    files
}

/// The certificates and keys that a `lb.yml` names with their whole path.
pub(super) fn of_balancer(text: &str, root: &Path) -> Vec<Named> {
    let is_file = |key: &str| key.ends_with("_file") || key == "client_ca";
    let mut files = named_by(is_file, text, Path::new("lb.yml"), root);
    files.retain(|file| file.beside.is_none());
    files.dedup();
    files
}

/// The files under the keys that `names` selects.
pub(crate) fn named_by(
    names: fn(&str) -> bool,
    text: &str,
    config: &Path,
    root: &Path,
) -> Vec<Named> {
    let mut patterns = Vec::new();
    if let Ok(document) = yaml::parse(text, "") {
        document
            .root()
            .into_iter()
            .for_each(|root| walk(root, (SchemaPlace::Settings, false), names, &mut patterns));
    }
    let directory = config.parent().unwrap_or(Path::new("/"));
    patterns.iter().flat_map(|pattern| matches(pattern, directory, root)).collect()
}

/// Whether a `web.yml` sets a top-level key.
pub(super) fn has_key(web: &str, key: &str) -> bool {
    let document = yaml::parse(web, "").ok();
    let root = document.as_ref().and_then(|document| document.root()).map(Node::kind);
    let Some(Kind::Map(entries)) = root else { return false };
    entries.iter().any(|entry| entry.key.text() == key && !entry.value.is_null())
}

/// The settings in a YAML file; null if the file is absent or invalid.
pub(super) fn settings(path: Option<&Path>) -> Result<Value, String> {
    let text = path.map(|path| optional::present(path, yaml::read_file(path))).transpose()?;
    let document = yaml::parse(&text.flatten().unwrap_or_default(), "").ok();

    Ok(document.and_then(|document| document.root().map(Value::from)).unwrap_or(Value::Null))
}

fn walk(
    node: &Node,
    (place, is_named): (SchemaPlace, bool),
    names: fn(&str) -> bool,
    patterns: &mut Vec<String>,
) {
    match node.kind() {
        Kind::Scalar(scalar) if is_named && !scalar.text().is_empty() => {
            patterns.push(scalar.text().to_owned());
        }
        Kind::Scalar(_) => {}
        Kind::List(nodes) => {
            nodes.iter().for_each(|node| walk(node, (place, is_named), names, patterns));
        }
        Kind::Map(entries) => {
            for entry in entries.iter() {
                let key = entry.key.text();
                let is_named = place == SchemaPlace::Settings && names(key);
                walk(&entry.value, (place.below(key), is_named), names, patterns);
            }
        }
    }
}

/// What a pattern stands for, as Alertmanager finds it; a name without a file is kept, so that it is reported.
fn matches(pattern: &str, directory: &Path, root: &Path) -> Vec<Named> {
    let relative = !Path::new(pattern).is_absolute();
    let above = if relative { directory } else { root };
    let whole = above.join(pattern.trim_start_matches('/'));
    let name = |path: PathBuf| {
        let beside = relative.then(|| path.strip_prefix(directory).ok().map(Path::to_owned));
        Named { beside: beside.flatten(), path }
    };
    let found = glob::list(&[whole.display().to_string()]).unwrap_or_default().into_paths();
    if found.is_empty() && !pattern.contains(['*', '?', '[']) {
        return vec![name(whole)];
    }
    found.into_iter().map(name).collect()
}

/// Copies the files with relative names, and checks that the service can read the others.
/// # Errors
/// A line for each file that the service would lack.
pub(super) fn take_all(files: &[Named], target: &Target) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    let distinct = files.iter().filter(|file| seen.insert((&file.path, &file.beside)));
    let errors = Vec::from_iter(distinct.filter_map(|file| take(file, target).err()));

    if errors.is_empty() { Ok(()) } else { Err(errors.join("\n  error: ")) }
}

fn take(file: &Named, target: &Target) -> Result<(), String> {
    let Some(beside) = &file.beside else { return leave_in_place(&file.path, target) };

    // With `..`, the copy's place may be outside our directory, and be the original itself.
    let to = normalized(&Path::new("/etc/tocsin").join(beside));
    let place = target.below_root(&to.to_string_lossy());
    if !to.starts_with("/etc/tocsin") && place.exists() && is_same_file(&place, &file.path) {
        return leave_in_place(&place, target);
    }
    if !to.starts_with("/etc/tocsin") {
        return Err(format!(
            "the relative path to {} would resolve to {} after the migration; use an absolute \
             path in the configuration",
            shown_path(&file.path),
            to.display()
        ));
    }

    let bytes = std::fs::read(&file.path)
        .map_err(|error| format!("{}: {error}", shown_path(&file.path)))?;
    target.write(&to.to_string_lossy(), &bytes, Some(&file.path))
}

fn leave_in_place(path: &Path, target: &Target) -> Result<(), String> {
    if !normalized(path).starts_with(target.below_root("/etc/tocsin")) {
        say(&format!(
            "  warning: {} is outside /etc/tocsin, so it will be missing on a new or restored \
             host; move it into /etc/tocsin after the switch",
            shown_path(path)
        ));
    }
    check_readable(path, target)
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    one.canonicalize().ok() == other.canonicalize().ok()
}

fn normalized(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(normal.pop()),
            part => normal.push(part),
        }
    }
    normal
}

/// The remedies only add a right, because Alertmanager may still be in production.
fn check_readable(path: &Path, target: &Target) -> Result<(), String> {
    let shown = shown_path(path);
    if path.exists() && HIDDEN_DIRECTORIES.iter().any(|at| path.starts_with(target.below_root(at)))
    {
        return Err(format!(
            "the service cannot see {shown}, because systemd hides home and temporary \
             directories from it; copy the file to a directory such as /etc, and update the path \
             in the configuration"
        ));
    }

    let mut files = if path.is_dir() { optional::list(path)? } else { Vec::new() };
    files.push(path.to_owned());

    let mut commands = BTreeSet::new();
    for file in &files {
        match target.account.barriers(file, &target.below_root("/")) {
            Ok(barriers) => commands.extend(barriers.into_iter().map(|at| grant(at, at == file))),
            Err(error) => say(&format!("  {shown}: {error}")),
        }
    }

    if commands.is_empty() {
        return Ok(());
    }
    let commands = Vec::from_iter(commands).join(" && ");
    Err(format!("the service cannot read {shown}; allow it with: {commands}"))
}

fn grant(path: &Path, is_read: bool) -> String {
    let rights = if is_read { "r" } else { "x" };
    let rights = if is_read && path.is_dir() { "rx" } else { rights };
    format!("setfacl -m u:tocsin:{rights} {}", super::shell_word(path))
}

/// A line for each file of templates that a configuration names and this process may not read. Of secrets the configuration warns.
pub(crate) fn unreadable(config: &Path) -> Vec<String> {
    let text = yaml::read_file(config).unwrap_or_default();
    let files = named_by(|key| key == "templates", &text, config, Path::new("/"));
    let why = |file: &Named| access(&file.path, Access::READ_OK).err().map(io::Error::from);
    let tell =
        |file: &Named| Some(format!("{} cannot be read: {}", file.path.display(), why(file)?));
    files.iter().filter_map(tell).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_found_wherever_they_are_named() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("a.tmpl"), "").unwrap();
        let text = "global: {slack_api_url_file: /secret/slack}\ntemplates: ['*.tmpl', /none/*.tmpl]\nreceivers: [{name: a, webhook_configs: [{url_file: url}], pagerduty_configs: [{details: {log_file: /var/log/a}}]}]\n";
        let found = Found::look(directory.path(), None).unwrap();
        let named = named_in(text, &directory.path().join("alertmanager.yml"), &found);
        let paths: Vec<_> = named.iter().map(|file| file.path.clone()).collect();
        let here = |name: &str| directory.path().join(name);
        assert_eq!(paths, [here("secret/slack"), here("a.tmpl"), here("url")]);
        assert_eq!(named[1].beside, Some(PathBuf::from("a.tmpl")));
        assert_eq!(named[0].beside, None);
    }
}
