//! Finds the checks of keepalived that fail once an old program stops. keepalived then withdraws
//! the address that senders use.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use tocsin_node::glob;
use tocsin_service::optional;

use super::watchers::{FILE_MAX, Search, Watcher, names};
use crate::unit;

/// Only connects, so it passes with the old programs and with Tocsin, whatever the scheme or login.
pub(super) const RECOMMENDED_CHECK: &str = r#"script "/bin/bash -c '</dev/tcp/127.0.0.1/9093'""#;

const UNIT: &str = "keepalived.service";
const CONFIG_FILES: [&str; 2] =
    ["/etc/keepalived/keepalived.conf", "/usr/local/etc/keepalived/keepalived.conf"];
const OPTION_FILES: [&str; 2] = ["/etc/default/keepalived", "/etc/sysconfig/keepalived"];
/// Where a script with a relative name may be.
const SCRIPT_DIRECTORIES: [&str; 5] =
    ["/etc/keepalived", "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin"];
/// How many scripts that call each other are followed.
const SCRIPT_DEPTH: usize = 3;
/// The kernel cuts the name of a process to this length.
const PROCESS_NAME_BYTES: usize = 15;

/// The lines of keepalived's configuration whose checks need one of the programs.
pub(super) fn find(root: &Path, programs: &[&'static str]) -> Search {
    let mut reader = Reader { root, programs, seen: BTreeSet::new(), found: Search::default() };
    let files = reader.config_files();
    let statements = Vec::from_iter(files.iter().flat_map(|file| reader.statements(file)));

    for check in checks(&statements) {
        let command = with_parameters(&check.arguments, &statements);
        if let Some(program) = reader.program_in(&command, SCRIPT_DEPTH) {
            let file = Path::new("/").join(check.file.strip_prefix(root).unwrap_or(&check.file));
            reader.found.watchers.push(Watcher { file, line: check.line, program });
        }
    }
    reader.found
}

struct Statement {
    file: PathBuf,
    line: usize,
    keyword: String,
    arguments: String,
}

/// The scripts and processes of the blocks that something tracks.
fn checks(statements: &[Statement]) -> Vec<&Statement> {
    let mut checks = Vec::new();
    let mut is_tracked = true;

    for statement in statements {
        match statement.keyword.as_str() {
            "vrrp_script" | "vrrp_track_process" => {
                let name = with_parameters(&statement.arguments, statements);
                is_tracked = statements.iter().any(|other| {
                    with_parameters(&other.keyword, statements).trim_matches('"')
                        == name.trim_matches('"')
                });
            }
            "script" | "process" if is_tracked => checks.push(statement),
            "misc_path" => checks.push(statement),
            _ => {}
        }
    }
    checks
}

/// Applies the definitions `$NAME=VALUE`.
fn with_parameters(text: &str, statements: &[Statement]) -> String {
    let mut text = text.to_owned();
    for Statement { keyword, arguments, .. } in statements.iter().rev() {
        if let Some((name, first)) = keyword.strip_prefix('$').and_then(|it| it.split_once('=')) {
            let value = format!("{first} {arguments}");
            text = text.replace(&format!("${{{name}}}"), value.trim());
            text = text.replace(&format!("${name}"), value.trim());
        }
    }
    text
}

/// Splits a line at the braces of blocks, and drops its comment.
fn split(line: &str) -> Vec<String> {
    let mut parts = Vec::new();
    let mut part = String::new();
    let mut closer = None;

    for letter in line.chars() {
        match (closer, letter) {
            (Some(end), _) if letter == end => closer = None,
            (None, '"' | '\'') => closer = Some(letter),
            (None, '{') if part.ends_with('$') => closer = Some('}'),
            (None, '#' | '!') => break,
            (None, '{' | '}') => {
                parts.push(std::mem::take(&mut part));
                continue;
            }
            _ => {}
        }
        part.push(letter);
    }

    parts.push(part);
    parts
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| letter.is_whitespace() || "\"'`;&|()=".contains(letter))
        .filter(|word| !word.is_empty())
}

struct Reader<'a> {
    root: &'a Path,
    programs: &'a [&'static str],
    /// Files may include each other.
    seen: BTreeSet<PathBuf>,
    found: Search,
}

impl Reader<'_> {
    fn below_root(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = path.as_ref();
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    fn read(&mut self, path: &Path) -> String {
        self.found.noted(optional::read_lossy(path)).unwrap_or_default()
    }

    /// The default files, and the files that the service's options name.
    fn config_files(&mut self) -> Vec<PathBuf> {
        let directories = unit::DIRECTORIES.map(|directory| self.below_root(directory));
        let mut sources = self.found.noted(unit::drop_ins(&directories, &[UNIT]));
        sources.extend(directories.iter().map(|directory| directory.join(UNIT)));
        sources.extend(OPTION_FILES.map(|file| self.below_root(file)));

        let mut files = Vec::from(CONFIG_FILES.map(|file| self.below_root(file)));
        for source in sources {
            let text = self.read(&source);
            let lines = text.lines().filter(|line| !line.starts_with('#'));
            let options = Vec::from_iter(lines.flat_map(words));
            let named = options.windows(2).filter(|pair| matches!(pair[0], "-f" | "--use-file"));
            files.extend(named.map(|pair| self.below_root(pair[1])));
        }
        files
    }

    fn statements(&mut self, file: &Path) -> Vec<Statement> {
        let mut statements = Vec::new();
        if file.is_dir() || !self.seen.insert(file.canonicalize().unwrap_or(file.to_owned())) {
            return statements;
        }

        for (line, text) in (1..).zip(self.read(file).lines()) {
            for part in split(text) {
                // `@HOST` makes a line conditional.
                let mut words = part.split_whitespace().skip_while(|word| word.starts_with('@'));
                let Some(keyword) = words.next().map(str::to_owned) else { continue };
                let arguments = Vec::from_iter(words).join(" ");

                if keyword.starts_with("include") {
                    statements.extend(self.included(file, arguments.trim_matches('"')));
                } else {
                    statements.push(Statement { file: file.to_owned(), line, keyword, arguments });
                }
            }
        }
        statements
    }

    fn included(&mut self, from: &Path, pattern: &str) -> Vec<Statement> {
        let pattern = match pattern.starts_with('/') {
            true => self.below_root(pattern),
            false => from.with_file_name(pattern),
        };

        // A pattern skips a directory that cannot be listed.
        self.found.noted(optional::list(&pattern.with_file_name("")));
        let files = glob::list(&[pattern.display().to_string()]).unwrap_or_default().into_paths();
        files.iter().flat_map(|file| self.statements(file)).collect()
    }

    /// The old program that a command names, itself or in a script that it runs.
    fn program_in(&mut self, command: &str, depth: usize) -> Option<&'static str> {
        // As in `grep [h]aproxy`, `${1:-haproxy}` and the socket /var/lib/haproxy/stats.
        let plain = command.replace(['[', ']'], "").replace(":-", " ").replace("/var/lib/", " ");
        let is_url = |word: &&str| word.contains("://");
        let plain = Vec::from_iter(words(&plain).filter(|word| !is_url(word)));
        let is_named = |program: &str| plain.iter().any(|word| self.means(word, program));
        if let Some(program) = self.programs.iter().find(|program| is_named(program)) {
            return Some(program);
        }

        let depth = depth.checked_sub(1)?;
        let scripts = Vec::from_iter(words(command).filter_map(|word| self.script(word)));
        let lines = scripts.iter().flat_map(|script| script.lines());
        lines
            .map(|line| line.split(" #").next().unwrap_or(line).trim())
            .filter(|line| !line.starts_with('#'))
            .find_map(|line| self.program_in(line, depth))
    }

    /// Also by a longer name, as of a unit or socket, unless that name is a script, log or host.
    fn means(&self, word: &str, program: &str) -> bool {
        let name = word.rsplit('/').next().unwrap_or(word);
        let rest = name.strip_prefix(program.get(..PROCESS_NAME_BYTES).unwrap_or(program));
        let is_other =
            name.contains(':') || word.starts_with("/var/log/") || self.is_executable(word);

        names(word, program) || (rest.is_some() && !is_other)
    }

    fn places(&self, word: &str) -> [PathBuf; SCRIPT_DIRECTORIES.len()] {
        SCRIPT_DIRECTORIES.map(|directory| self.below_root(Path::new(directory).join(word)))
    }

    fn is_executable(&self, word: &str) -> bool {
        let mut files = self.places(word).into_iter().flat_map(|path| path.metadata());
        files.any(|file| file.is_file() && file.mode() & 0o111 != 0)
    }

    /// The text of the script that a word names.
    fn script(&mut self, word: &str) -> Option<String> {
        let places = self.places(word);
        let is_candidate = |path: &&PathBuf| match path.metadata() {
            Ok(file) => file.is_file() && (1..=FILE_MAX).contains(&file.len()),
            Err(error) => error.kind() == std::io::ErrorKind::PermissionDenied,
        };

        let path = places.iter().find(is_candidate).filter(|_| !word.starts_with("/var/log/"))?;
        Some(self.read(path)).filter(|text| !text.contains('\0'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(config: &str, others: &[(&str, &str)], expected: bool) {
        let root = tempfile::tempdir().unwrap();
        let config = format!("{config}\nvrrp_instance a {{\n track_script {{ up weight 2 }}\n}}");
        for (path, text) in others.iter().chain(&[("etc/keepalived/keepalived.conf", &*config)]) {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }

        let found = find(root.path(), &["haproxy", "prometheus-alertmanager"]);
        assert_eq!(found.errors, [""; 0]);
        assert_eq!(!found.watchers.is_empty(), expected, "{config}");
    }

    #[test]
    fn scripts_and_processes_count() {
        check("vrrp_script up {\n script \"killall -0 haproxy\"\n}", &[], true);
        check("vrrp_script up { script \"sh -c 'ps ax | grep [h]aproxy'\" }", &[], true);
        check("vrrp_track_process up {\n @lb1 process /usr/sbin/haproxy\n}", &[], true);
        check("vrrp_track_process up { process prometheus-aler }", &[], true);
        check("vrrp_script up { script \"test -S /run/haproxy-master.sock\" }", &[], true);
        check("$P=haproxy\nvrrp_track_process up {\n process ${P}\n}", &[], true);
    }

    #[test]
    fn the_recommended_check_is_the_packaged_one_and_does_not_count() {
        let example = include_str!("../../packaging/examples/keepalived.conf");

        assert!(example.contains(RECOMMENDED_CHECK));
        check(example, &[], false);
    }

    #[test]
    fn other_files_are_followed() {
        let scripts =
            [("srv/check", "#!/bin/sh\ninner || exit 1"), ("usr/bin/inner", "pidof haproxy")];
        check("vrrp_script up { script /srv/check }", &scripts, true);

        let block = "include ../keepalived.conf\nvrrp_track_process up { process haproxy }";
        check("include d/*.conf", &[("etc/keepalived/d/a.conf", block)], true);
        check("", &[("etc/default/keepalived", "ARGS=\"-f /srv/k\""), ("srv/k", block)], true);
    }

    #[test]
    fn names_comments_and_unused_checks_do_not_count() {
        check("vrrp_script haproxy { script true }\ntrack_script { haproxy }", &[], false);
        check("vrrp_script up {\n script true ! pidof haproxy\n}", &[], false);
        check("vrrp_script up { script \"curl http://a/haproxy/-/healthy\" }", &[], false);
        check("vrrp_script unused { script \"pidof haproxy\" }", &[], false);
        check("vrrp_script up { script /srv/a }", &[("srv/a", "# haproxy\n/srv/a")], false);
    }
}
