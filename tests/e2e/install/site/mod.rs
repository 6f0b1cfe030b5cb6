//! `tocsin site` alone: several copies of a site, with and without Git, and edits that it refuses.

mod edits;
mod git;
mod secrets;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::harness::libfaketime;
use crate::harness::tocsin::tocsin;

const HOSTS: &str = "--nodes n1,n2 --balancers lb1";
const ROUTES: &str = "route: {receiver: r}\nreceivers: [{name: r}]\n";

/// A directory with the copies of one site. The first copy is `ann`.
struct Copies(TempDir);

impl Copies {
    fn empty() -> Self {
        let copies = Self(TempDir::new().expect("a directory"));
        copies.write("input", "correct horse\n");
        copies
    }

    fn new() -> Self {
        let copies = Self::empty();
        copies.write("ann/node/alertmanager.yml", ROUTES);
        copies.site(&format!("ann {HOSTS}"), 0);
        copies
    }

    /// Ann has committed the site, and Bob has cloned it.
    fn in_git() -> Self {
        let copies = Self::new();
        copies.git("ann", "init -q -b main");
        copies.commit("ann");
        copies.git(".", "clone -q ann bob");
        copies
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).with_file_name("")).expect("created");
        fs::write(self.path(name), text).expect("written");
    }

    /// Runs `tocsin site`, and returns its output.
    #[track_caller]
    fn site(&self, words: &str, code: i32) -> String {
        self.run(tocsin().arg("site").args(words.split(' ')), code)
    }

    #[track_caller]
    fn site_after_days(&self, days: u32, words: &str, code: i32) -> String {
        let mut command = tocsin();
        command.env("LD_PRELOAD", libfaketime()).env("FAKETIME", format!("+{days}d"));

        self.run(command.arg("site").args(words.split(' ')), code)
    }

    #[track_caller]
    fn git(&self, copy: &str, words: &str) -> String {
        let mut git = Command::new("git");
        git.args(["-C", copy, "-c", "user.name=A", "-c", "user.email=a@example.org"]);

        self.run(git.args(words.split(' ')), 0)
    }

    fn commit(&self, copy: &str) {
        self.git(copy, "add -A");
        self.git(copy, "commit -qm change");
    }

    #[track_caller]
    fn pull(&self, copy: &str, other: &str) {
        self.git(copy, &format!("pull -q --no-rebase --no-edit ../{other} main"));
    }

    #[track_caller]
    fn run(&self, command: &mut Command, code: i32) -> String {
        command
            .current_dir(self.path(""))
            .stdin(fs::File::open(self.path("input")).expect("input"));
        command.env("GIT_CONFIG_GLOBAL", "/dev/null").env("GIT_CONFIG_NOSYSTEM", "1");

        let output = command.output().expect("the program runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{text}");
        text
    }

    /// The texts of a copy's files, by their paths within the copy.
    fn files(&self, copy: &str) -> BTreeMap<String, String> {
        fn add(root: &Path, path: &Path, files: &mut BTreeMap<String, String>) {
            if path.is_file() {
                let name = path.strip_prefix(root).expect("below").display().to_string();
                files.insert(name, fs::read_to_string(path).expect("a text"));
            } else if !path.ends_with(".git") {
                let children = fs::read_dir(path).expect("a folder").flatten();
                children.for_each(|child| add(root, &child.path(), files));
            }
        }

        let mut files = BTreeMap::new();
        add(&self.path(copy), &self.path(copy), &mut files);
        files
    }

    fn secrets(&self, copy: &str) -> BTreeMap<String, String> {
        let endings = [".key", ".token", ".password", ".secret"];
        let mut files = self.files(copy);

        files.retain(|name, _| endings.iter().any(|ending| name.ends_with(ending)));
        files
    }

    fn copy_secrets(&self, from: &str, to: &str) {
        for (name, text) in self.secrets(from) {
            self.write(&format!("{to}/{name}"), &text);
        }
    }

    /// The revision that the hosts would remember after an apply from this copy.
    fn revision(&self, copy: &str) -> Value {
        self.last_run(copy)["revision"].clone()
    }

    /// Whether hosts with this revision accept the copy.
    fn knows(&self, copy: &str, revision: &Value) -> bool {
        self.last_run(copy)["known_revisions"].as_array().expect("a list").contains(revision)
    }

    fn last_run(&self, copy: &str) -> Value {
        serde_json::from_str(&self.read(&format!("{copy}/last-run.json"))).expect("JSON")
    }

    fn change_routes(&self, copy: &str, interval: &str) {
        let route = format!("receiver: r, repeat_interval: {interval}");

        self.write(
            &format!("{copy}/node/alertmanager.yml"),
            &ROUTES.replace("receiver: r", &route),
        );
        self.site(copy, 0);
    }
}
