//! Files that a configuration names: those beside it come along, the others must be readable for the service.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use tocsin_node::config::FREE_NAMES;
use tocsin_node::glob;
use tocsin_service::yaml::{self, Kind, Node};

use super::say;
use super::target::Target;

/// A file that is named.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Named {
    /// Where it is.
    pub(crate) path: PathBuf,
    /// Its path beside the configuration, when that is how it is named.
    pub(crate) beside: Option<PathBuf>,
}

/// The files of all `*_file` keys and of the template patterns; absolute ones are looked for below a root.
pub(super) fn named_in(text: &str, config: &Path, root: &Path) -> Vec<Named> {
    named_by(|key| key.ends_with("_file") || key == "templates", text, config, root)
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
        document.root().into_iter().for_each(|root| walk(root, false, names, &mut patterns));
    }
    let directory = config.parent().unwrap_or(Path::new("/"));
    patterns.iter().flat_map(|pattern| matches(pattern, directory, root)).collect()
}

/// Whether a `web.yml` names users.
pub(super) fn has_users(web: &str) -> bool {
    let document = yaml::parse(web, "").ok();
    let root = document.as_ref().and_then(|document| document.root()).map(Node::kind);
    let Some(Kind::Map(entries)) = root else { return false };
    entries.iter().any(|entry| entry.key.text() == "basic_auth_users" && !entry.value.is_null())
}

fn walk(node: &Node, is_named: bool, names: fn(&str) -> bool, patterns: &mut Vec<String>) {
    match node.kind() {
        Kind::Scalar(scalar) if is_named && !scalar.text().is_empty() => {
            patterns.push(scalar.text().to_owned());
        }
        Kind::Scalar(_) => {}
        Kind::List(nodes) => nodes.iter().for_each(|node| walk(node, is_named, names, patterns)),
        Kind::Map(entries) => {
            for entry in entries.iter().filter(|entry| !FREE_NAMES.contains(&entry.key.text())) {
                walk(&entry.value, names(entry.key.text()), names, patterns);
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
    let found = glob::expand(&[whole.display().to_string()]).unwrap_or_default();
    if found.is_empty() && !pattern.contains(['*', '?', '[']) {
        return vec![name(whole)];
    }
    found.into_iter().map(name).collect()
}

/// Copies what is beside the configuration; of the rest it says what the service may not read.
/// # Errors
/// When a copy cannot be written.
pub(super) fn take(file: &Named, target: &Target) -> Result<(), String> {
    if let Some(beside) = &file.beside {
        let bytes = std::fs::read(&file.path)
            .map_err(|error| format!("{}: {error}", file.path.display()))?;
        let to = format!("/etc/tocsin/{}", beside.display());
        return target.write(&to, &bytes, Some(&file.path));
    }
    let path = file.path.display();
    let root = target.below_root("/");
    let is_closed = |inside: &Path| matches!(barrier(inside, &root, target.group()), Ok(Some(_)));
    let inside = std::fs::read_dir(&file.path).into_iter().flatten().flatten();
    if inside.map(|entry| entry.path()).any(|path| is_closed(&path)) {
        say(&format!(
            "  the service cannot read all of {path}; fix it with: chgrp -R tocsin {path} && chmod -R g+rX {path}"
        ));
        return Ok(());
    }
    match barrier(&file.path, &root, target.group()) {
        Err(error) => say(&format!("  {path}: {error}")),
        Ok(Some(at)) if at == file.path => say(&format!(
            "  the service cannot read {path}; fix it with: chgrp tocsin {path} && chmod g+r {path}"
        )),
        Ok(Some(at)) => say(&format!(
            "  the service cannot read {path}, because it has no access to {}; copy the file to /etc/tocsin and name it there",
            at.display()
        )),
        Ok(None) => {}
    }
    Ok(())
}

/// What keeps the service's group from a file: the outermost directory that it may not enter, or the file itself.
fn barrier<'a>(file: &'a Path, root: &Path, group: Option<u32>) -> io::Result<Option<&'a Path>> {
    let above: Vec<_> = file.ancestors().skip(1).take_while(|at| *at != root).collect();
    let above = above.into_iter().rev().map(|at| (at, 0o1));
    for (path, right) in above.chain([(file, 0o4)]) {
        let facts = std::fs::metadata(path)?;
        let by_group = Some(facts.gid()) == group && facts.mode() & (right << 3) != 0;
        if !by_group && facts.mode() & right == 0 {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// A line for each file of templates that a configuration names and this process may not read. Of secrets the configuration warns.
pub(crate) fn unreadable(config: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(config).unwrap_or_default();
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
        let named = named_in(text, &directory.path().join("alertmanager.yml"), Path::new("/"));
        let paths: Vec<_> = named.iter().map(|file| file.path.clone()).collect();
        let here = |name: &str| directory.path().join(name);
        assert_eq!(paths, [PathBuf::from("/secret/slack"), here("a.tmpl"), here("url")]);
        assert_eq!(named[1].beside, Some(PathBuf::from("a.tmpl")));
        assert_eq!(named[0].beside, None);
    }

    #[test]
    fn directories_keep_the_service_out_too() {
        use std::os::unix::fs::PermissionsExt as _;
        let root = tempfile::tempdir().unwrap();
        let (inner, file) = (root.path().join("a/b"), root.path().join("a/b/key"));
        std::fs::create_dir_all(&inner).unwrap();
        std::fs::write(&file, "").unwrap();
        let set = |path: &Path, mode| {
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
        };
        let group = std::fs::metadata(&file).unwrap().gid();
        let found = |group| barrier(&file, root.path(), group).unwrap();
        set(&file, 0o640);
        assert_eq!((found(Some(group)), found(None)), (None, Some(&*file)));
        set(&inner, 0o710);
        assert_eq!((found(Some(group)), found(None)), (None, Some(&*inner)));
    }
}
