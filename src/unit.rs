//! Units and environment files, read as systemd reads them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use tocsin_node::glob;
use tocsin_service::optional;

/// Where systemd looks for units, in order of precedence.
pub(crate) const DIRECTORIES: [&str; 5] = [
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/lib/systemd/system",
];

/// What a line of an environment file sets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub name: String,
    pub value: String,
    /// Where it is in the text, with the end of its last line.
    pub place: Range<usize>,
    /// The value runs to the end of the file.
    pub has_open_quote: bool,
    /// The value includes what a shell would take for a comment.
    pub has_comment: bool,
}

impl Assignment {
    /// systemd ignores an assignment to any other name, such as `export NAME`.
    pub(crate) fn has_valid_name(&self) -> bool {
        self.name.starts_with(|first: char| !first.is_ascii_digit())
            && self.name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
    }
}

/// Source: systemd, `src/basic/env-file.c`.
pub(crate) fn assignments(text: &str) -> Vec<Assignment> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some(line) = text[at..].split_inclusive(['\n', '\r']).next() {
        let is_comment = line.trim_start().starts_with(['#', ';']);
        match line.split_once('=').filter(|_| !is_comment) {
            None => at += line.len(),
            Some((name, _)) => {
                let set = assignment(text, at, name);
                at = set.place.end;
                found.push(set);
            }
        }
    }
    found
}

/// The assignment at `start`: quotes may hold several lines, and a backslash joins two.
fn assignment(text: &str, start: usize, name: &str) -> Assignment {
    let value_start = start + name.len() + 1;
    let mut value = String::new();
    let mut quote = None;
    let mut is_bare = false;
    let mut has_comment = false;
    // Blanks at the end do not count, unless they were quoted.
    let mut solid = 0;
    let mut end = text.len();

    let mut letters = text[value_start..].char_indices().peekable();
    while let Some((at, letter)) = letters.next() {
        match (quote, letter) {
            (None, '\r') if letters.peek().is_some_and(|(_, next)| *next == '\n') => {}
            (None, '\n' | '\r') => {
                end = value_start + at + 1;
                break;
            }
            (Some(open), _) if letter == open => quote = None,
            (None, '"' | '\'') if !is_bare => quote = Some(letter),
            (None | Some('"'), '\\') => {
                let Some((_, next)) = letters.next().filter(|(_, next)| *next != '\n') else {
                    continue;
                };
                if quote.is_some() && !"\"\\`$".contains(next) {
                    value.push('\\');
                }
                is_bare = quote.is_none();
                value.push(next);
                solid = value.len();
            }
            (None, _) if letter.is_ascii_whitespace() => {
                if is_bare {
                    value.push(letter);
                }
            }
            _ => {
                let begins_word = !is_bare || value.len() > solid;
                has_comment |= letter == '#' && quote.is_none() && begins_word;
                is_bare = quote.is_none();
                value.push(letter);
                solid = value.len();
            }
        }
    }

    value.truncate(solid);
    let name = name.trim_ascii().to_owned();
    Assignment { name, value, place: start..end, has_open_quote: quote.is_some(), has_comment }
}

/// The variables of an environment file; the last line of a name holds.
pub(crate) fn variables(text: &str) -> BTreeMap<String, String> {
    let valid = assignments(text).into_iter().filter(Assignment::has_valid_name);
    valid.map(|set| (set.name, set.value)).collect()
}

/// An environment file in which a variable holds these words, on its last line.
pub(crate) fn with_words(text: &str, name: &str, words: &[String]) -> String {
    let words = Vec::from_iter(words.iter().map(|word| quoted(word)));

    with_variable(text, name, &words.join(" "))
}

/// An environment file that sets these variables, on its last lines.
pub(crate) fn with_variables(text: &str, variables: &BTreeMap<String, String>) -> String {
    variables.iter().fold(text.to_owned(), |text, (name, value)| with_variable(&text, name, value))
}

fn with_variable(text: &str, name: &str, value: &str) -> String {
    let mut text = text.to_owned();
    for set in assignments(&text).iter().rev().filter(|set| set.name == name) {
        text.replace_range(set.place.clone(), "");
    }
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    if text.ends_with("\\\n") {
        text.push('\n');
    }

    let value = value.replace('\\', "\\\\").replace('"', "\\\"");
    text + &format!("{name}=\"{value}\"\n")
}

/// A word as [`words`] reads it.
fn quoted(word: &str) -> String {
    let is_plain =
        !word.is_empty() && !word.contains(|c: char| c.is_whitespace() || "'\"\\".contains(c));
    match is_plain {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\\', "\\\\").replace('\'', "\\'")),
    }
}

/// The words of a variable, at blanks; quotes and backslashes keep together what belongs together.
pub(crate) fn words(text: &str) -> Vec<String> {
    split(text, |_| false)
}

/// As [`words`]; a backslash itself stays before what `keeps` names.
fn split(text: &str, keeps: impl Fn(char) -> bool) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match quote {
            _ if letter == '\\' => {
                let word = word.get_or_insert_default();
                let next = letters.next();
                word.extend(next.filter(|next| keeps(*next)).map(|_| letter));
                word.extend(next);
            }
            Some(open) if letter == open => quote = None,
            None if letter == '"' || letter == '\'' => {
                quote = Some(letter);
                word.get_or_insert_default();
            }
            None if letter.is_ascii_whitespace() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(letter),
        }
    }
    words.extend(word);
    words
}

/// The drop-ins of a unit, given by its name and its aliases, in the order in which they apply.
/// `directories` are in order of precedence.
/// # Errors
/// A directory cannot be listed.
pub(crate) fn drop_ins(directories: &[PathBuf], unit: &[&str]) -> Result<Vec<PathBuf>, String> {
    // Drop-ins of `a-.service` and of `service` also apply to `a-b.service`.
    let names = Vec::from_iter(unit.iter().flat_map(|name| {
        let prefixes =
            name.rmatch_indices('-').map(|(end, _)| format!("{}-.service", &name[..end]));
        [(*name).to_owned()].into_iter().chain(prefixes)
    }));
    let specific =
        directories.iter().flat_map(|one| names.iter().map(|name| one.join(format!("{name}.d"))));

    let mut by_name = BTreeMap::new();
    for directory in specific.chain(directories.iter().map(|one| one.join("service.d"))) {
        for path in optional::list(&directory)? {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            if !name.starts_with('.') && path.extension().is_some_and(|ending| ending == "conf") {
                by_name.entry(name).or_insert(path);
            }
        }
    }
    Ok(by_name.into_values().collect())
}

/// The values of a directive in a service's unit and drop-ins. An empty one resets those before.
pub(crate) fn directives(unit: &str, name: &str) -> Vec<String> {
    let lines = unit.lines().filter(|line| !line.trim_start().starts_with(['#', ';']));
    let joined = lines.collect::<Vec<_>>().join("\n").replace("\\\n", " ");

    let mut is_service = true;
    let mut values = Vec::new();
    for line in joined.lines() {
        if line.trim_start().starts_with('[') {
            is_service = line.trim() == "[Service]";
        }
        if !is_service {
            continue;
        }

        match line.split_once('=') {
            Some((key, value)) if key.trim() == name && value.trim().is_empty() => values.clear(),
            Some((key, value)) if key.trim() == name => values.push(value.trim().to_owned()),
            _ => {}
        }
    }
    values
}

/// The variables that a unit sets, itself and through its environment files below `root`.
/// # Errors
/// One of those files cannot be read.
pub(crate) fn environment(unit: &str, root: &Path) -> Result<BTreeMap<String, String>, String> {
    environment_with(unit, root, None)
}

/// As [`environment`], with the path and the future text of one file.
pub(crate) fn environment_with(
    unit: &str,
    root: &Path,
    future: Option<(&Path, &str)>,
) -> Result<BTreeMap<String, String>, String> {
    let mut all = BTreeMap::new();
    for word in directives(unit, "Environment").iter().flat_map(|line| unit_words(line)) {
        all.extend(word.split_once('=').map(|(name, value)| (name.into(), value.into())));
    }

    for file in directives(unit, "EnvironmentFile") {
        let path = root.join(file.trim_start_matches('-').trim_start_matches('/'));
        if let Some((_, text)) = future.filter(|(replaced, _)| *replaced == path) {
            all.extend(variables(text));
            continue;
        }

        let matches = glob::list(&[path.display().to_string()]).map(glob::Listing::into_paths);
        for path in matches.unwrap_or_else(|_| vec![path]) {
            all.extend(variables(&optional::read_lossy(&path)?.unwrap_or_default()));
        }
    }

    for name in directives(unit, "UnsetEnvironment").iter().flat_map(|line| unit_words(line)) {
        all.remove(&name);
    }
    Ok(all)
}

/// The directives of a system service that decide its command, with their specifiers expanded.
/// # Errors
/// A specifier is not known.
pub(crate) fn expanded(unit: &str, name: &str, host: &str) -> Result<String, String> {
    const NAMES: [&str; 6] = [
        "Environment",
        "EnvironmentFile",
        "ExecStart",
        "SupplementaryGroups",
        "UnsetEnvironment",
        "WorkingDirectory",
    ];

    let lines = NAMES.iter().flat_map(|key| {
        directives(unit, key).into_iter().map(move |value| format!("{key}={value}\n"))
    });
    let text = String::from_iter(lines);

    let mut expanded = String::new();
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        match letters.next_if(|next| letter == '%' && (*next == '%' || next.is_ascii_alphabetic()))
        {
            Some(next) => {
                expanded += specifier(next, name, host)
                    .ok_or_else(|| format!("the unit uses the unsupported specifier %{next}"))?;
            }
            None => expanded.push(letter),
        }
    }
    Ok(expanded)
}

/// Source: systemd.unit(5).
fn specifier<'a>(letter: char, name: &'a str, host: &'a str) -> Option<&'a str> {
    let value = match letter {
        '%' => "%",
        'n' => name,
        'N' | 'p' => name.trim_end_matches(".service"),
        'H' => host,
        'l' => host.split('.').next()?,
        'C' => "/var/cache",
        'E' => "/etc",
        'L' => "/var/log",
        'S' => "/var/lib",
        't' => "/run",
        _ => "",
    };
    Some(value).filter(|value| !value.is_empty())
}

/// The words of a command line of a unit, with what variables stand for: `$A` alone becomes words, `${A}` a part of one.
pub(crate) fn command(line: &str, variables: &BTreeMap<String, String>) -> Vec<String> {
    let value = |name: &str| variables.get(name).map_or("", String::as_str);
    let expanded = unit_words(line).into_iter().flat_map(|word| match word.strip_prefix('$') {
        Some(name) if !name.starts_with(['{', '$']) => words(value(name)),
        _ => {
            let mut parts = word.split("${");
            let mut whole = parts.next().unwrap_or_default().to_owned();
            for part in parts {
                let (name, rest) = part.split_once('}').unwrap_or((part, ""));
                whole += &format!("{}{rest}", value(name));
            }
            vec![whole.replace("$$", "$")]
        }
    });
    expanded.collect()
}

/// The words of a unit's line, in which a backslash means something before few letters only.
pub(crate) fn unit_words(line: &str) -> Vec<String> {
    split(line, |next| !"\"'\\".contains(next))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, expected: &[&str]) {
        let variables = variables(text);
        assert_eq!(words(variables.get("ARGS").map_or("", String::as_str)), expected, "{text}");
    }

    #[test]
    fn specifiers_are_expanded_or_refused() {
        let expand =
            |line: &str| expanded(&format!("Description=%u\n{line}"), "am.service", "a.example");

        let line = expand("ExecStart=am %S/%N http://%H/%l%%H%2F");
        assert_eq!(line.as_deref(), Ok("ExecStart=am /var/lib/am http://a.example/a%H%2F\n"));
        assert!(expand("Environment=A=%u").unwrap_err().contains("%u"));
    }

    #[test]
    fn files_are_read_as_systemd_reads_them() {
        check("ARGS=--a --b  \n", &["--a", "--b"]);
        check("# ARGS=--no\n ; ARGS=--no\nARGS = \"--a\"\n", &["--a"]);
        check("ARGS=\"--a \\\n--b\"\nX=1\n", &["--a", "--b"]);
        check("ARGS=\"--a\n  --b\n\"\nX=1\n", &["--a", "--b"]);
        check("ARGS=--a \\\n  --b\n", &["--a", "--b"]);
        check("ARGS=\"--a=\\\"b c\\\"\"", &["--a=b c"]);
        check("ARGS='--a=\"b c\"'\n", &["--a=b c"]);
        check("ARGS=\"--a='b c'\"\nARGS=--d\n", &["--d"]);
        check("ARGS=\"--a\" '--b'\n", &["--a--b"]);
        check("ARGS=\"open\n", &["open"]);
        check("nothing\n=\nARGS", &[]);
    }

    #[test]
    fn variables_stand_in_commands() {
        let variables = variables("A=\"--one --two='2 3'\"\nB=x y\n");
        let found = command(
            "/bin/a $A --three=${B}z \"--four=\\\"4\\\"\" --r=a\\.b $C --c=$$5",
            &variables,
        );
        let expected =
            ["/bin/a", "--one", "--two=2 3", "--three=x yz", "--four=\"4\"", "--r=a\\.b", "--c=$5"];
        assert_eq!(found, expected);
    }

    #[test]
    fn written_words_are_read_again() {
        let words_in = ["--a", "", "b c", "\"", "'d' \\e\\", "$f", "`g\\", "\\$h\n", "\\\"i"];
        let wanted = words_in.map(str::to_owned);
        let text = with_words("X=1\nARGS=\"--a\n--b\"\n# Mine.", "ARGS", &wanted);
        assert!(text.starts_with("X=1\n# Mine.\nARGS=\""), "{text}");
        assert_eq!(words(&variables(&text)["ARGS"]), wanted, "{text}");
    }

    #[test]
    fn drop_ins_apply_by_name_and_the_first_directory_wins() {
        let root = tempfile::tempdir().unwrap();
        let applied =
            ["lib/a-b.service.d/1.conf", "etc/a-.service.d/2.conf", "etc/a-b.service.d/3.conf"];
        let ignored =
            ["lib/a-b.service.d/3.conf", "etc/service.d/1.conf", "etc/a-b.service.d/4.conf~"];
        for name in applied.iter().chain(&ignored) {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "").unwrap();
        }

        let directories = ["etc", "lib"].map(|name| root.path().join(name));
        assert_eq!(
            drop_ins(&directories, &["a-b.service"]).unwrap(),
            applied.map(|name| root.path().join(name))
        );
        assert_eq!(directives("[Unit]\nUser=a\n[Service]\nUser=b\n[X-Own]\nUser=c", "User"), ["b"]);
    }
}
