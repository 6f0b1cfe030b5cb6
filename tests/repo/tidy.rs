//! The source tree has the structure that ARCHITECTURE.md describes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::imports;

/// Which of our crates each may use.
const ALLOWED: [(&str, &[&str]); 9] = [
    ("tests/kit", &[]),
    ("node/go", &[]),
    ("node/core", &["tocsin-go"]),
    ("node/template", &["tocsin-go"]),
    ("node/service", &["tocsin-go", "tocsin-testkit"]),
    ("node/cluster", &["tocsin-service", "tocsin-testkit"]),
    (
        "node",
        &[
            "tocsin-cluster",
            "tocsin-core",
            "tocsin-go",
            "tocsin-service",
            "tocsin-template",
            "tocsin-testkit",
        ],
    ),
    ("lb", &["tocsin-service", "tocsin-testkit"]),
    (
        ".",
        &[
            "tocsin-core",
            "tocsin-go",
            "tocsin-lb",
            "tocsin-node",
            "tocsin-service",
            "tocsin-template",
            "tocsin-testkit",
        ],
    ),
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The names under `[dependencies]` and `[dev-dependencies]` of a manifest.
fn dependencies(manifest: &str) -> BTreeSet<String> {
    let text = std::fs::read_to_string(root().join(manifest).join("Cargo.toml")).expect("readable");
    let mut inside = false;
    let mut names = BTreeSet::new();
    for line in text.lines() {
        if line.starts_with('[') {
            inside = matches!(line, "[dependencies]" | "[dev-dependencies]");
        } else if inside && let Some((name, _)) = line.split_once(['.', ' ', '=']) {
            names.insert(name.to_owned());
        }
    }
    names
}

#[test]
fn dependencies_point_downward_only() {
    for (manifest, allowed) in ALLOWED {
        for name in dependencies(manifest).iter().filter(|name| name.starts_with("tocsin-")) {
            assert!(allowed.contains(&name.as_str()), "{manifest} must not use {name}");
        }
    }
}

#[test]
fn every_path_in_the_architecture_opens_as_written() {
    let text = std::fs::read_to_string(root().join("ARCHITECTURE.md")).expect("readable");

    let is_source =
        |word: &str| [".rs", ".py", ".css", ".js"].iter().any(|end| word.ends_with(end));
    let code = text.split('`').skip(1).step_by(2).filter_map(|code| code.split(' ').next());
    let named = code.filter(|word| word.contains('/') || is_source(word));
    let linked = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());

    let paths = Vec::from_iter(named.chain(linked));
    let missing = Vec::from_iter(paths.iter().filter(|path| !root().join(path).exists()));
    assert!(paths.len() > 100 && missing.is_empty(), "of {} paths: {missing:?}", paths.len());
}

/// The folders of a crate, the lowest floor first.
type Floors = &'static [&'static [&'static str]];

/// Where sources lie and their floors. Each folder uses only those below its own; `lib.rs` and what stands beside it use all.
const FLOORS: [(&str, Floors); 3] = [
    (
        "lb/src",
        &[
            &["error", "text"],
            &["config"],
            &["http", "convert", "setup"],
            &["backend"],
            &["sockets", "log"],
            &["state"],
            &["findings"],
            &["checks", "proxy"],
            &["operate"],
            &["process"],
        ],
    ),
    (
        "node/cluster/src",
        &[
            &["base"],
            &["store"],
            &["state"],
            &["members"],
            &["writes"],
            &["wire"],
            &["core"],
            &["mesh"],
            &["lifecycle"],
        ],
    ),
    (
        NODE,
        &[
            &["budget"],
            &["clock", "glob", "gzip", "options", "version"],
            &["message", "trace"],
            &["config_reader"],
            &["client"],
            &["notify"],
            &["config"],
            &["credentials"],
            &["events", "exporter"],
            &["access"],
            &["engine"],
            &["metrics"],
            &["health"],
            &["app"],
            &["api"],
            &["ui"],
            &["web"],
            &["error"],
            &["validation"],
        ],
    ),
];

/// Its tests may use what stands above, as its users do: a client is tested by a receiver.
const NODE: &str = "node/src";

/// A file without its tests, which stand at its end or are all of it.
fn without_tests<'a>(module: &[&str], text: &'a str) -> &'a str {
    if module.iter().any(|name| matches!(*name, "tests" | "testing")) {
        return "";
    }
    let is_module = |line: &str| line.contains("mod ") && line.ends_with('{');
    let mut marks = text.match_indices("#[cfg(test)]\n");
    let tests = marks.find(|(at, _)| text[*at..].lines().nth(1).is_some_and(is_module));
    tests.map_or(text, |(at, _)| &text[..at])
}

fn floor(floors: Floors, folder: &str) -> Option<usize> {
    floors.iter().position(|floor| floor.contains(&folder))
}

fn may_import(floors: Floors, own: &str, target: &str) -> bool {
    own == target || floor(floors, target).is_some_and(|below| Some(below) < floor(floors, own))
}

/// What a file names that it must not. `module` is its path from the root of the crate.
fn upward(floors: Floors, module: &[&str], text: &str) -> Vec<String> {
    let Some(own) = module.first().filter(|own| floor(floors, own).is_some()) else {
        return Vec::new();
    };
    let names = imports::imports(text, module).into_iter();
    let forbidden = names.filter(|name| !may_import(floors, own, &name.path[0]));
    forbidden.map(|name| format!("{}: {}", name.line, name.path.join("::"))).collect()
}

#[test]
fn folders_use_only_those_below() {
    let mut wrong = Vec::new();
    for (source, floors) in FLOORS {
        each_module(source, |module, text| {
            let found = upward(floors, module, text).into_iter();
            wrong.extend(found.map(|why| format!("{source}/{}:{why}", module.join("/"))));
        });
    }
    assert!(wrong.is_empty(), "upward, or hidden by lib.rs:\n{}", wrong.join("\n"));
}

/// The modules of `node/src/engine`, the lowest first.
const ENGINE_FLOORS: Floors = &[
    &["tables"],
    &["active", "metrics"],
    &["state"],
    &["write"],
    &["flush"],
    &["delivery"],
    &["read"],
    &["reload", "test_notification"],
    &["handle"],
    &["event_loop"],
];

#[test]
fn engine_modules_use_only_those_below() {
    check_floors("engine", ENGINE_FLOORS);
}

#[test]
fn shared_parts_of_the_ui_import_no_page() {
    check_floors("ui", &[&["parts"], &["pages"]]);
}

/// Checks the direction of imports inside one folder of the node.
#[track_caller]
fn check_floors(folder: &str, floors: Floors) {
    let mut found = BTreeSet::new();
    each_module(NODE, |module, text| {
        let [top, own, ..] = module else { return };
        for import in imports::imports(text, module) {
            if let [imported_top, target, ..] = &import.path[..]
                && *top == folder
                && imported_top == folder
                && !may_import(floors, own, target)
            {
                found.insert(format!("{} imports {target}", module[1..].join("/")));
            }
        }
    });
    assert_eq!(Vec::from_iter(found), [""; 0]);
}

#[test]
fn the_checker_of_the_simulation_uses_no_code_of_the_product() {
    const PLAIN_DATA: [&str; 4] = ["check", "config", "scenario", "trace"];
    let mut files = 0;
    each_module(NODE, |module, text| {
        if !matches!(module, ["sim", own, ..] if PLAIN_DATA.contains(own)) {
            return;
        }

        files += 1;
        assert!(!text.contains("tocsin_"), "{module:?} names one of our crates");
        for import in imports::imports(text, module) {
            let is_plain = import.path.get(1).is_none_or(|name| PLAIN_DATA.contains(&&**name));
            assert!(import.path[0] == "sim" && is_plain, "{module:?} imports {import:?}");
        }
    });
    assert!(files >= PLAIN_DATA.len());
}

/// Visits the module path and the text of each file of a crate.
fn each_module(crate_source: &str, mut visit: impl FnMut(&[&str], &str)) {
    let source = root().join(crate_source);
    let mut files = Vec::new();
    walk(&source, &mut files);

    for file in files {
        let name = file.strip_prefix(&source).expect("below").with_extension("");
        let parts = name.iter().map(|part| part.to_str().expect("UTF-8"));
        let module: Vec<_> = parts.filter(|part| *part != "mod").collect();
        let text = std::fs::read_to_string(&file).expect("readable");
        visit(&module, if crate_source == NODE { without_tests(&module, &text) } else { &text });
    }
}

#[test]
fn upward_imports_are_found_in_every_form() {
    for (text, expected) in [
        ("use crate::{config::Config,\n proxy::{Worker, accept}};", "2: proxy::Worker"),
        ("use super::super::process::run;", "1: process::run"),
        ("\n\nfn f() { g(1 + crate::operate::page::x()) }", "3: operate::page::x"),
        ("pub(crate) use crate::checks::probe as below;", "1: checks::probe::as"),
        ("mod tests { use super::super::super::proxy::Worker; }", "1: proxy::Worker"),
        ("fn f() { vec![crate::proxy::X] }", "1: proxy::X"),
        ("use crate::*;", "1: *"),
        ("use crate as all;", "1: as"),
        ("use crate::LbError;", "1: LbError"),
    ] {
        let found = upward(FLOORS[0].1, &["state", "admit"], text);
        assert_eq!(found.first().map(String::as_str), Some(expected), "{text}");
    }
    let allowed = "// crate::proxy::a\npub(crate) fn f(x: crate::backend::Server) { \"crate::proxy\"; self::g() }\n\
         use super::{Balancer, token::Token};\nmod tests { use super::*; }";
    assert_eq!(upward(FLOORS[0].1, &["state", "admit"], allowed), Vec::<String>::new());
}

#[test]
fn pure_crates_have_no_runtime() {
    for manifest in ["node/go", "node/core", "node/template"] {
        for name in dependencies(manifest) {
            assert!(
                !name.starts_with("tokio") && name != "hyper",
                "{manifest} must not use {name}"
            );
        }
    }
}

#[test]
fn deprecated_yaml_crate_stays_behind_one_file() {
    let users: Vec<PathBuf> = sources()
        .into_iter()
        .filter(|path| !path.ends_with("tests/repo/tidy.rs"))
        .filter(|path| std::fs::read_to_string(path).expect("readable").contains("serde_yaml::"))
        .map(|path| path.strip_prefix(root()).expect("below").to_owned())
        .collect();
    assert!(
        users.iter().all(|path| path.starts_with("node/service/src/yaml.rs")
            || path.starts_with("node/service/src/yaml")),
        "{users:?}"
    );
}

#[test]
fn every_file_says_what_it_holds() {
    for path in sources() {
        let text = std::fs::read_to_string(&path).expect("readable");
        assert!(text.starts_with("//!"), "{} does not begin with //!", path.display());
    }
}

const RECEIVERS: &str = "node/src/notify/integrations";

/// The file with a receiver's settings and samples.
fn receiver_file(kind: &str) -> PathBuf {
    let module = root().join(RECEIVERS).join(kind);
    if module.is_dir() { module.join("mod.rs") } else { module.with_extension("rs") }
}

#[test]
fn support_code_imports_no_receiver() {
    let mut files = 0;
    each_module(NODE, |module, text| {
        let ["notify", "support", ..] = module else { return };

        files += 1;
        for import in imports::imports(text, module) {
            let is_receiver = |name: &String| name == "receivers" || name == "Settings";
            assert!(!import.path.iter().any(is_receiver), "{module:?} imports {import:?}");
        }
    });
    assert!(files > 0);
}

#[test]
fn the_folder_of_receivers_holds_only_receivers() {
    for entry in std::fs::read_dir(root().join(RECEIVERS)).expect("readable").flatten() {
        let name = entry.file_name().into_string().expect("UTF-8");
        let name = name.trim_end_matches(".rs");
        assert!(name == "mod" || tocsin_node::notify::KINDS.contains(&name), "{name}");
    }
}

/// Files that name single receivers: tests, the SMTP of e-mail, the demo's configuration.
const NAME_RECEIVERS: [&str; 4] = ["tests.rs", "testing.rs", "smtp.rs", "demo/mod.rs"];

/// All else comes from these: the YAML key and its order, metrics, checks, migration, and the tests that all receivers share.
#[test]
fn a_receiver_is_one_file_its_mod_line_and_its_line_in_the_list() {
    let mut files = sources();
    files.retain(|file| {
        let is_test = |part: &str| ["tests", "sim"].contains(&part);
        let mut parts = file.iter().filter_map(|part| part.to_str());
        !parts.any(is_test) && !NAME_RECEIVERS.iter().any(|name| file.ends_with(name))
    });
    for kind in tocsin_node::notify::KINDS {
        let names = [format!("\"{kind}\""), format!("{kind}_configs")];
        for file in files.iter().filter(|file| **file != receiver_file(kind)) {
            let text = std::fs::read_to_string(file).expect("readable");
            let text = text.split("#[cfg(test)]").next().unwrap_or_default();
            let named = names.iter().find(|name| text.contains(*name));
            assert_eq!(named, None, "{} names a receiver", file.display());
        }
        let list =
            std::fs::read_to_string(root().join(RECEIVERS).join("mod.rs")).expect("readable");
        let is_word = |c: char| c.is_alphanumeric() || c == '_';
        let lines = list.lines().filter(|line| !line.trim().starts_with("//"));
        let lines = lines.filter(|line| line.split(|c| !is_word(c)).any(|word| word == *kind));
        let lines: Vec<&str> = lines.collect();
        std::assert_matches!(lines[..], [module, entry]
                if module == format!("pub mod {kind};") && entry.trim().starts_with(&format!("{kind} => ")));
    }
}

fn sources() -> Vec<PathBuf> {
    let mut found = Vec::new();
    for directory in ["src", "node", "lb", "tests"] {
        walk(&root().join(directory), &mut found);
    }
    found
}

fn walk(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).expect("readable").flatten() {
        let path = entry.path();
        if path.is_dir() && !path.ends_with("target") {
            walk(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}
