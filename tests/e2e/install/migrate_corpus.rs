//! What becomes of installations as people have them: taken over with the same meaning, or refused with the line that is the
//! cause. The files of `golden/migrate` hold many each: `====` begins one, `----` a file of it, `===>` what is said and written.
//! `UPDATE_EXPECT=1` writes down what happens now.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use crate::harness::tocsin::tocsin;

/// Titles, and lines that say that there was nothing.
const BARE: [&str; 11] = [
    "Configuration",
    "Flags",
    "Silences and notification log",
    "Balancer",
    "  no alertmanager.yml found",
    "  no flags to import",
    "  no storage directory found",
    "  no haproxy.cfg found",
    "  no silences in /var/lib/alertmanager",
    "  no nflog in /var/lib/alertmanager",
    "  Alertmanager saves these files only every 15 minutes and at shutdown, so run tocsin \
     migrate again after you stop it",
];

/// An installation, and what is to become of it.
struct Case<'a> {
    name: &'a str,
    /// Path and text.
    files: Vec<(&'a str, &'a str)>,
    expected: &'a str,
}

fn cases(text: &str) -> Vec<Case<'_>> {
    let one = |case| {
        let (given, expected) = str::split_once(case, "===> ").unwrap_or((case, ""));
        let mut parts = given.split("---- ");
        let name = parts.next().expect("a name").trim();
        let files = parts.map(|part| part.split_once('\n').expect("a path and a text"));
        Case { name, files: files.collect(), expected }
    };
    text.split("==== ").skip(1).map(one).collect()
}

/// The exit code, what was said, and the files that were written and not copied.
fn outcome(case: &Case<'_>) -> String {
    let root = tempfile::tempdir().expect("a temporary directory");
    for (path, text) in &case.files {
        let path = root.path().join(path);
        std::fs::create_dir_all(path.parent().expect("below the root")).expect("writable");
        std::fs::write(path, text).expect("writable");
    }
    std::fs::create_dir_all(root.path().join("var/lib/alertmanager")).expect("writable");

    let output = tocsin().arg("migrate").arg("--root").arg(root.path()).output().expect("it runs");
    let said =
        String::from_utf8_lossy(&output.stdout).replace(&root.path().display().to_string(), "");
    let mut text = format!("exit {}\n", output.status.code().expect("it was not killed"));
    let said = said.split("To switch to Tocsin").next().unwrap_or_default();
    for line in said.lines().filter(|line| !BARE.contains(line)) {
        let _ = writeln!(text, "{}", line.strip_prefix("  ").unwrap_or(line));
    }
    for file in ["etc/default/tocsin-node", "etc/sysconfig/tocsin-node", "etc/tocsin/lb.yml"] {
        if let Ok(written) = std::fs::read_to_string(root.path().join(file)) {
            let _ = write!(text, "{}", without_hashes(&written));
        }
    }
    text
}

/// A hash of a password is another one each time.
fn without_hashes(text: &str) -> String {
    let mut out = String::new();
    for (number, part) in text.split("\"$2b$10$").enumerate() {
        match part.split_once('"').filter(|_| number > 0) {
            Some((_, rest)) => out += &format!("\"HASH\"{rest}"),
            None => out += part,
        }
    }
    out
}

#[track_caller]
fn check(file: &str, at_least: usize) {
    let path: PathBuf =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/migrate").join(file);
    let text = std::fs::read_to_string(&path).expect("readable");
    let cases = cases(&text);
    assert!(cases.len() >= at_least, "only {} cases", cases.len());
    let mut new = String::new();
    let mut differ = Vec::new();
    for case in &cases {
        let is = outcome(case);
        if is != case.expected {
            differ.push(format!("{}: is\n{is}and was\n{}", case.name, case.expected));
        }
        let _ = writeln!(new, "==== {}", case.name);
        for (path, text) in &case.files {
            let _ = write!(new, "---- {path}\n{text}");
        }
        let _ = write!(new, "===> {is}");
    }
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        std::fs::write(path, new).expect("writable");
        return;
    }
    assert!(differ.is_empty(), "{}", differ.join("\n"));
}

#[test]
fn balancers_are_taken_over_or_refused_by_the_line() {
    check("haproxy.txt", 15);
}

#[test]
fn alertmanagers_are_taken_over_or_refused_by_the_line() {
    check("alertmanager.txt", 30);
}
