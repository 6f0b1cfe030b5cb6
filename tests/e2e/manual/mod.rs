//! The manual says what the program does: its flags and keys are the program's, its examples load, its links lead somewhere.

mod amtool;
mod configuration;
mod reference;
mod templates;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::harness::node::{Node, QUIET};
use crate::harness::tocsin::tocsin;

fn docs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("docs")
}

fn page(name: &str) -> String {
    std::fs::read_to_string(docs().join(name)).unwrap_or_else(|e| panic!("docs/{name}: {e}"))
}

/// The Markdown files of the repository's root and of the manual, by their paths.
fn pages() -> BTreeMap<String, String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut pages = BTreeMap::new();
    let sections = ["", "getting-started/", "guides/", "reference/", "design/", "dev/"];
    let folders = sections.map(|section| format!("docs/{section}"));
    for folder in folders.iter().map(String::as_str).chain([""]) {
        for file in std::fs::read_dir(root.join(folder)).expect("the folder is there") {
            let name = file.expect("readable").file_name().to_string_lossy().into_owned();
            if name.ends_with(".md") {
                let path = format!("{folder}{name}");
                let text = std::fs::read_to_string(root.join(&path)).expect("readable");
                pages.insert(path, text);
            }
        }
    }
    pages
}

/// The flags that a role's help lists.
fn flags_of(role: &str) -> BTreeSet<String> {
    let output = tocsin().args([role, "--help"]).output().expect("the binary runs");
    let text = String::from_utf8_lossy(&output.stdout);
    let flags: BTreeSet<String> = text
        .lines()
        .filter_map(|line| {
            let line = line.trim_start();
            let line =
                line.strip_prefix("-h, ").or_else(|| line.strip_prefix("-V, ")).unwrap_or(line);
            let flag: String = line
                .strip_prefix("--")?
                .chars()
                .take_while(|c| c.is_ascii_alphanumeric() || ".-".contains(*c))
                .collect();
            Some(flag)
        })
        .filter(|flag| flag != "help" && flag != "version")
        .collect();
    assert!(!flags.is_empty(), "{role} --help lists no flag:\n{text}");
    flags
}

/// The flags that a section of the manual has a row for.
fn flags_told(section: &str) -> BTreeSet<String> {
    let text = page("reference/flags.md");
    let start = text.find(&format!("## {section}\n")).expect("the section is there") + 3;
    let end = text[start..].find("\n## ").map_or(text.len(), |at| start + at);
    text[start..end]
        .lines()
        .filter_map(|line| Some(line.strip_prefix("| `--")?.split_once('`')?.0.to_owned()))
        .collect()
}

#[test]
fn manual_has_every_flag_and_no_other() {
    assert_eq!(flags_told("tocsin node"), flags_of("node"));
    assert_eq!(flags_told("tocsin lb"), flags_of("lb"));
}

#[test]
fn manual_has_every_receiver() {
    for kind in tocsin_node::notify::KINDS {
        let key = format!("{kind}_configs:");
        assert!(
            page("guides/notifications.md").contains(&key),
            "docs/guides/notifications.md lacks {key}"
        );
        assert!(
            page("reference/receivers.md").contains(&format!("`{kind}`")),
            "docs/reference/receivers.md lacks {kind}"
        );
    }
}

#[test]
fn manual_has_every_path_of_the_api() {
    let document = include_str!("../../../node/src/api/openapi.json");
    let paths: Vec<_> =
        document.lines().filter_map(|line| line.strip_circumfix("  \"/", "\": {")).collect();
    assert!(paths.len() > 10, "{paths:?}");
    for path in paths {
        assert!(
            page("reference/api.md").contains(&format!("/api/v2/{path}`")),
            "docs/reference/api.md lacks {path}"
        );
    }
}

#[test]
fn every_operation_of_the_api_declares_its_logins_and_their_refusals() {
    let document = include_str!("../../../node/src/api/openapi.json");
    let document: Value = serde_json::from_str(document).expect("JSON");
    let members = |object: &Value| object.as_object().expect("an object").clone();

    for login in document["security"].as_array().expect("a list").iter().flat_map(members) {
        assert!(document["components"]["securitySchemes"][&login.0].is_object(), "{login:?}");
    }

    for (path, item) in members(&document["paths"]) {
        for (method, operation) in members(&item).iter().filter(|(_, one)| one.is_object()) {
            let declares = |status| operation["responses"][status].is_object();
            assert!(declares("401") && declares("403"), "{method} {path}");
        }
    }
}

/// The keys of lb.yml, from the lists that read and show them: `keys.text("host", …)`.
fn keys_read() -> BTreeSet<String> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("lb/src/config");
    let mut keys = BTreeSet::new();
    for file in std::fs::read_dir(directory).expect("the reader is there") {
        let text = std::fs::read_to_string(file.expect("readable").path()).expect("readable");
        let text = text.split("#[cfg(test)]").next().unwrap_or_default();
        for call in text.split("keys.").skip(1).filter(|call| !call.starts_with("refuse(")) {
            let argument = call.split_once('(').map_or("", |(_, rest)| rest.trim_start());
            let key = argument.strip_prefix('"').and_then(|rest| rest.split('"').next());
            keys.extend(key.map(str::to_owned));
        }
    }
    assert!(keys.len() > 60, "the reader's keys were not found: {keys:?}");
    keys
}

#[test]
fn manual_has_every_key_of_the_balancer() {
    let text = page("reference/lb.md");
    let told: BTreeSet<String> = text
        .split(|c: char| !(c.is_ascii_alphanumeric() || c == '_' || c == ':'))
        .filter_map(|word| word.strip_suffix(':').map(str::to_owned))
        .collect();
    let missing: Vec<String> = keys_read().difference(&told).cloned().collect();
    assert!(missing.is_empty(), "docs/reference/lb.md does not have {missing:?}");
}

/// The fenced blocks of a page, in one language.
fn blocks(text: &str, language: &str) -> Vec<String> {
    let opening = format!("```{language}\n");
    text.split(&opening)
        .skip(1)
        .map(|rest| {
            let lines = rest.split_inclusive('\n');
            lines.take_while(|line| !line.trim_start().starts_with("```")).collect()
        })
        .collect()
}

#[test]
fn examples_of_the_balancer_load() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    let key = made.signing_key.serialize_pem();
    for (name, pem) in [("lb.crt", made.cert.pem()), ("ca.crt", made.cert.pem()), ("lb.key", key)] {
        std::fs::write(directory.path().join(name), pem).expect("writable");
    }

    let mut loaded = 0;
    for (name, text) in pages() {
        for block in blocks(&text, "yaml").iter().filter(|block| block.contains("backends:")) {
            let file = directory.path().join("lb.yml");
            let block = block.replace("/etc/tocsin/tls", &directory.path().to_string_lossy());
            std::fs::write(&file, block).expect("writable");
            let output = tocsin()
                .args(["lb", "--config.check", "--config.file"])
                .arg(&file)
                .output()
                .expect("the binary runs");
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "an example of {name}: {said}");
            loaded += 1;
        }
    }
    assert!(loaded >= 2, "only {loaded} examples were found");
}

/// The page whose example is a team's file.
const TEAMS: &str = "guides/teams.md";

#[test]
fn the_example_of_a_team_passes_the_check() {
    let node = Node::new(&[
        QUIET,
        ("teams/db.yml", &blocks(&page(TEAMS), "yaml")[0]),
        ("teams/db/db.tmpl", r#"{{ define "db.text" }}text{{ end }}"#),
    ]);

    let (code, output) =
        node.amtool("check-config --strict --config.teams=teams/db.yml alertmanager.yml");
    assert_eq!(code, Some(0), "{output}");
}

#[test]
fn examples_of_the_node_load() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let here = directory.path();
    std::fs::create_dir(here.join("templates")).expect("writable");
    let mut loaded = 0;
    for (name, text) in pages() {
        for template in blocks(&text, "gotemplate") {
            std::fs::write(here.join("templates/example.tmpl"), template).expect("writable");
        }
        let is_config = |block: &&String| {
            block.contains("receivers:") && !block.starts_with("tests:") && !name.ends_with(TEAMS)
        };
        for block in blocks(&text, "yaml").iter().filter(is_config) {
            let block = block.replace("/etc/tocsin", &here.to_string_lossy());
            for rest in block.split("_file: ").skip(1) {
                let secret = rest.split([' ', ',', '\n']).next().unwrap_or_default();
                // The check rehearses, so the text must also do for a URL.
                std::fs::write(secret, "https://secret.invalid/").expect("writable");
            }
            let file = here.join("alertmanager.yml");
            std::fs::write(&file, &block).expect("writable");
            let output =
                tocsin().args(["node", "--config.check", "--config.file"]).arg(&file).output();
            let output = output.expect("the binary runs");
            let said = String::from_utf8_lossy(&output.stderr);
            // Examples of services that are being retired get a warning about that.
            let is_warning = |line: &str| {
                line.to_lowercase().contains("warn")
                    && !["msteams_configs[0]: ", "opsgenie_configs[0]: "]
                        .iter()
                        .any(|key| line.contains(key))
            };
            let good = output.status.success() && !said.lines().any(is_warning);
            assert!(good, "an example of {name}: {said}\n{block}");
            loaded += 1;
        }
    }
    assert!(loaded >= 6, "only {loaded} examples were found");
}

/// The anchors of a page's headings, as they are made from their texts.
fn anchors(text: &str) -> BTreeSet<String> {
    text.lines()
        .filter(|line| line.starts_with('#'))
        .map(|line| {
            let title = line.trim_start_matches('#').trim().to_lowercase();
            title
                .chars()
                .filter(|c| c.is_alphanumeric() || " -_".contains(*c))
                .map(|c| if c == ' ' { '-' } else { c })
                .collect()
        })
        .collect()
}

/// The path that a link on the page `from` leads to.
fn target(from: &str, link: &str) -> String {
    let mut path: Vec<&str> = from.split('/').collect();
    if !link.is_empty() {
        path.pop();
    }
    for part in link.split('/').filter(|part| !part.is_empty()) {
        match part {
            ".." => drop(path.pop()),
            part => path.push(part),
        }
    }
    path.join("/")
}

/// Whether packages install the file: developers' pages and what is outside the manual are left out.
fn is_installed(path: &str) -> bool {
    path.starts_with("docs/") && !path.starts_with("docs/dev/")
}

#[test]
fn links_lead_somewhere() {
    let pages = pages();
    for (name, text) in &pages {
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if link.contains("://") || link.starts_with("mailto:") {
                continue;
            }
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = target(name, file);
            let exists = Path::new(env!("CARGO_MANIFEST_DIR")).join(&target).exists();
            assert!(exists, "{name} links to {link}, which is not there");
            let leaves = is_installed(name) && !is_installed(&target);
            assert!(!leaves, "{name} links to {link}: not installed");
            if let (Some(target), false) = (pages.get(&target), anchor.is_empty()) {
                assert!(
                    anchors(target).contains(anchor),
                    "{name} links to {link}: no such heading"
                );
            }
        }
    }
    let summary = &pages["docs/SUMMARY.md"];
    for (path, text) in pages.iter().filter(|(path, _)| !path.ends_with("SUMMARY.md")) {
        let Some(page) = path.strip_prefix("docs/").filter(|_| is_installed(path)) else {
            continue;
        };
        let title = text.lines().next().and_then(|line| line.strip_prefix("# "));
        let entry = format!("[{}]({page})", title.expect("a title"));
        assert!(summary.contains(&entry), "SUMMARY.md does not have {entry}");
    }
}
