//! The defaults that users keep in files: `name: value` for any flag. The first file that names a flag wins.

use std::collections::HashSet;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use tocsin_service::yaml::{self, Document, Kind};

use super::console::Console;
use super::failure::reason;

/// A flag's long name, and its default.
#[derive(Debug)]
pub(super) struct Setting {
    pub(super) name: String,
    pub(super) value: String,
}

/// The settings of all files, in the order of their precedence.
/// # Errors
/// When a file is there and cannot be read, or is not a map of texts.
pub(super) fn load(console: &Console) -> Result<Vec<Setting>, String> {
    let mut all = Vec::new();
    for file in files(|name| std::env::var_os(name)) {
        let name = file.display().to_string();
        let failed = |error| format!("could not load config file: {error}");
        let text = match yaml::read_file(&file) {
            Ok(text) => text,
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                continue;
            }
            Err(error) => return Err(failed(format!("open {name}: {}", reason(&error)))),
        };
        let (settings, warning) = read(&text, &name).map_err(failed)?;
        if let Some(warning) = warning {
            console.note(&warning);
        }
        all.extend(settings);
    }
    Ok(all)
}

/// Upstream's files: first where the variables say that it looks since 0.35, then where it always has. After them those of Debian's
/// package.
fn files(variable: impl Fn(&str) -> Option<OsString>) -> Vec<PathBuf> {
    let first = |name| variable(name).and_then(|list| std::env::split_paths(&list).next());
    let named = ["XDG_CONFIG_HOME", "XDG_CONFIG_DIRS"].into_iter().filter_map(first);
    let home = variable("HOME").map(|home| Path::new(&home).join(".config"));
    let usual: Vec<PathBuf> = home.into_iter().chain([PathBuf::from("/etc")]).collect();
    let mut files = Vec::new();
    for directory in named.filter(|path| path.is_absolute()).chain(usual.iter().cloned()) {
        let file = directory.join("amtool/config.yml");
        if !files.contains(&file) {
            files.push(file);
        }
    }
    files.extend(usual.iter().map(|directory| directory.join("prometheus/amtool.yml")));
    files
}

/// What a file sets, and a warning when it sets something twice: then the last value counts, as upstream.
fn read(text: &str, name: &str) -> Result<(Vec<Setting>, Option<String>), String> {
    let mistakes = match yaml::parse(text, name) {
        Ok(document) => return Ok((entries(&document, name)?, None)),
        Err(mistakes) => mistakes.summary(),
    };
    match yaml::parse(&last_lines(text), name) {
        Ok(document) => {
            let warning = format!("Warning: {mistakes}; the last value is used");
            Ok((entries(&document, name)?, Some(warning)))
        }
        Err(_) => Err(mistakes),
    }
}

/// The text with empty lines for those whose key comes again: the reader takes no key twice. What begins with a blank is a
/// part of a value.
fn last_lines(text: &str) -> String {
    let mut later = HashSet::new();
    let mut lines: Vec<&str> = text.lines().collect();
    for line in lines.iter_mut().rev().filter(|line| !line.starts_with(' ')) {
        if let Some((key, _)) = line.split_once(':')
            && !later.insert(key.trim_end().trim_matches(['"', '\'']))
        {
            *line = "";
        }
    }
    lines.join("\n")
}

fn entries(document: &Document, name: &str) -> Result<Vec<Setting>, String> {
    let Some(root) = document.root().filter(|_| !document.is_empty()) else {
        return Ok(Vec::new());
    };
    let Kind::Map(entries) = root.kind() else {
        return Err(format!("{name}: expected a YAML map of flag names to values"));
    };
    let mut settings: Vec<Setting> = Vec::new();
    for entry in entries.iter() {
        let Kind::Scalar(value) = entry.value.kind() else {
            return Err(format!(
                "{name}:{}: the value of {} is not a string",
                entry.place.line,
                entry.key.text()
            ));
        };

        // The error of the flag would quote a swallowed URL with its password.
        let has_login =
            value.text().split(' ').any(|word| word.contains("://") && word.contains('@'));
        if entry.value.runs_on() && has_login {
            let line = entry.place.line;
            return Err(format!(
                "{name}:{line}: the value includes the next line; check its indentation"
            ));
        }

        let value = if value.is_null() { "" } else { value.text() };
        settings.push(Setting { name: entry.key.text().to_owned(), value: value.to_owned() });
    }
    rename_old(&mut settings);
    Ok(settings)
}

/// `comment_required` is the old name of `require-comment`.
fn rename_old(settings: &mut Vec<Setting>) {
    let renamed = settings.iter().any(|setting| setting.name == "require-comment");
    settings.retain(|setting| !(renamed && setting.name == "comment_required"));
    for setting in settings {
        if setting.name == "comment_required" {
            "require-comment".clone_into(&mut setting.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, expected: &[(&str, &str)]) {
        let (given, _) = read(text, "config.yml").unwrap();
        let pairs: Vec<(&str, &str)> =
            given.iter().map(|given| (&*given.name, &*given.value)).collect();
        assert_eq!(pairs, expected);
    }

    #[test]
    fn file_is_a_flat_map_of_texts() {
        check("", &[]);
        check("output: json\n\"author\": 'me'\n", &[("output", "json"), ("author", "me")]);
        check("author: null\noutput:", &[("author", ""), ("output", "")]);
        check("comment_required: true", &[("require-comment", "true")]);
        check("comment_required: true\nrequire-comment: false", &[("require-comment", "false")]);
        assert!(read("[a]", "config.yml").unwrap_err().contains("expected a YAML map"));
        assert!(read("a: [b]", "config.yml").unwrap_err().contains("config.yml:1"));
    }

    /// As amtool 0.25 does.
    #[test]
    fn last_value_of_a_repeated_key_is_used_and_told() {
        check("author: a\nauthor: b", &[("author", "b")]);
        check("'author' : a\noutput: json\nauthor:", &[("output", "json"), ("author", "")]);
        let warning = read("author: a\nauthor: b", "config.yml").unwrap().1.unwrap();
        assert!(warning.contains("config.yml:2:1: key \"author\" is already set"), "{warning}");
        assert!(read("author: [\nauthor: [", "config.yml").is_err());
    }

    #[test]
    fn own_files_come_before_those_of_the_machine() {
        let names = |variables: &[(&str, &str)]| -> Vec<String> {
            let value = |name: &str| variables.iter().find(|(known, _)| *known == name);
            let files = files(|name| value(name).map(|(_, value)| value.into()));
            files.iter().map(|file| file.display().to_string()).collect()
        };
        let usual = [
            "/home/me/.config/amtool/config.yml",
            "/etc/amtool/config.yml",
            "/home/me/.config/prometheus/amtool.yml",
            "/etc/prometheus/amtool.yml",
        ];
        let home = ("HOME", "/home/me");
        assert_eq!(names(&[home]), usual);
        let same = [home, ("XDG_CONFIG_HOME", "/home/me/.config"), ("XDG_CONFIG_DIRS", "")];
        assert_eq!(names(&same), usual);
        let other = [home, ("XDG_CONFIG_HOME", "/own"), ("XDG_CONFIG_DIRS", "/all:/more")];
        let first = ["/own/amtool/config.yml", "/all/amtool/config.yml"];
        assert_eq!(names(&other), [&first[..], &usual[..]].concat());
    }
}
