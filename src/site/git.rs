//! What a site needs to know about Git, and what Git must know about a site.
//!
//! Most teams keep a site in Git, and commit with `git add -A`. The site therefore has a
//! `.gitignore` that names its secrets. That file also names the generated files that any change
//! rewrites, because two colleagues' unrelated changes would conflict in them.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use tocsin_service::optional;

use super::directory::Directory;
use super::{HOSTS_FILE, Result, warn};

const IGNORE_FILE: &str = ".gitignore";

/// Marks the lines that were added. A line that the user deletes afterwards does not return.
const IGNORE_HEADING: &str = "# Added by `tocsin site`: secrets, and files that each run writes.";

/// The names of the files that hold a secret, in any folder.
const SECRETS: [&str; 6] =
    ["ca.key", "tocsin.key", "host.token", "cluster.secret", "admin.password", "tocsin.password"];

const GENERATED: [&str; 7] = [
    "/last-run.json",
    "/hosts/*/access.yml",
    "/hosts/*/flags",
    "/hosts/*/outdated",
    "/hosts/*/tocsin-node",
    "/hosts/*/tokens",
    "/hosts/*/web.yml",
];

/// An interrupted run can leave a secret in a temporary file. The revisions must be committed even
/// if a common rule such as `*.d` matches their folder.
const FURTHER_RULES: [&str; 2] = [".tmp*", "!/revisions.d/"];

/// Converted line ends would look like an edit of every generated file.
const ATTRIBUTES: &str = "* -text\n";

/// Writes the files that tell Git how to treat the site.
pub(super) fn write_rules(site: &mut Directory) -> Result<()> {
    write_ignore_file(site)?;
    site.keep(".gitattributes", |_| Ok(ATTRIBUTES.to_owned())).map(drop)
}

/// Adds the lines that the site's `.gitignore` lacks, unless an earlier run has done so.
fn write_ignore_file(site: &mut Directory) -> Result<()> {
    let mut text = site.read(IGNORE_FILE)?.unwrap_or_default();
    let has_line = |wanted: &str| text.lines().any(|line| line.trim_end() == wanted);
    if has_line(IGNORE_HEADING) {
        return Ok(());
    }

    let wanted = [IGNORE_HEADING].into_iter().chain(SECRETS).chain(GENERATED).chain(FURTHER_RULES);
    let missing = Vec::from_iter(wanted.filter(|line| !has_line(line)));
    if !text.is_empty() {
        text += if text.ends_with('\n') { "\n" } else { "\n\n" };
    }

    site.put(IGNORE_FILE, text + &missing.join("\n") + "\n");
    Ok(())
}

/// The Git repository that has a site, at its top or in a folder. All paths start in the site.
pub(super) struct Repository {
    site: PathBuf,
}

impl Repository {
    /// Returns `None` if no repository surrounds the site, or if Git ignores the site's main file,
    /// and with it the whole site.
    pub(super) fn of(site: &Path) -> Option<Self> {
        let site = site.canonicalize().ok()?;
        site.ancestors().find(|folder| optional::may_exist(&folder.join(".git")))?;

        let repository = Self { site };
        match repository.ignores(HOSTS_FILE) {
            Ok(is_ignored) => (!is_ignored).then_some(repository),
            Err(error) => {
                warn(&format!("the site is treated as if it were not in Git: {error}"));
                None
            }
        }
    }

    pub(super) fn ignores(&self, name: &str) -> Result<bool> {
        self.says_yes(&["check-ignore", "--quiet", name])
    }

    /// The secrets that Git tracks. No `.gitignore` keeps these out of the next commit. A file with
    /// a filter is left out, because tools such as git-crypt encrypt files in that way.
    pub(super) fn tracked_secrets(&self) -> Result<Vec<String>> {
        let mut names = self.list(&["ls-files", "-z", ":(attr:!filter)"])?;

        names.retain(|name| SECRETS.iter().any(|secret| Path::new(name).ends_with(secret)));
        Ok(names)
    }

    /// The generated files that Git tracks, because they were committed before it ignored them.
    pub(super) fn tracked_generated_files(&self) -> Result<Vec<String>> {
        let patterns = GENERATED.map(|pattern| pattern.trim_start_matches('/'));

        self.list(&[&["ls-files", "-z", "--"][..], &patterns].concat())
    }

    pub(super) fn is_shallow(&self) -> Result<bool> {
        Ok(self.run(&["rev-parse", "--is-shallow-repository"])?.stdout.starts_with(b"true"))
    }

    /// Whether these files and folders are as the last commit has them.
    pub(super) fn has_committed(&self, names: &[&str]) -> Result<bool> {
        let status = ["status", "--porcelain", "-z", "--untracked-files=all", "--"];

        Ok(self.list(&[&status, names].concat())?.is_empty())
    }

    /// The commits that have changed the site, the newest first.
    pub(super) fn commits(&self) -> Result<Vec<String>> {
        self.history(&["--format=%H", "--topo-order", "--", "."])
    }

    /// The files that a folder has had in any commit, even if a later commit has deleted them.
    pub(super) fn files_ever_in(&self, folder: &str) -> Result<Vec<String>> {
        self.history(&["--format=", "--name-only", "--no-renames", "--relative", "--", folder])
    }

    fn history(&self, words: &[&str]) -> Result<Vec<String>> {
        let has_commit = self.says_yes(&["rev-parse", "--quiet", "--verify", "HEAD"])?;
        if !has_commit {
            return Ok(Vec::new());
        }

        self.list(&[&["log", "-z", "--full-history", "--no-show-signature"], words].concat())
    }

    /// Runs a command that says "no" with the exit code 1.
    fn says_yes(&self, words: &[&str]) -> Result<bool> {
        let output = self.run(words)?;

        match output.status.code() {
            Some(0) => Ok(true),
            Some(1) => Ok(false),
            _ => Err(failure(words, &output)),
        }
    }

    /// Runs a command that ends each item of its output with a null byte.
    fn list(&self, words: &[&str]) -> Result<Vec<String>> {
        let output = self.run(words)?;
        if !output.status.success() {
            return Err(failure(words, &output));
        }

        let text = String::from_utf8_lossy(&output.stdout);
        Ok(text.split('\0').filter(|item| !item.is_empty()).map(str::to_owned).collect())
    }

    fn run(&self, words: &[&str]) -> Result<Output> {
        let mut git = Command::new("git");
        git.current_dir(&self.site).arg("--no-optional-locks").args(words).stdin(Stdio::null());

        git.output().map_err(|error| format!("cannot run git: {error}"))
    }
}

fn failure(words: &[&str], output: &Output) -> String {
    format!("`git {}` failed: {}", words[0], String::from_utf8_lossy(&output.stderr).trim())
}
