//! Build script of the binary: finds the commit that is being built.
//!
//! `TOCSIN_REVISION` overrides Git. A source archive made by `git archive` has the commit in it.
#![expect(clippy::print_stdout, reason = "Cargo reads the output of a build script")]

use std::path::Path;
use std::process::Command;

/// Replaced by `git archive`; see `.gitattributes`.
const ARCHIVED: &str = "$Format:%H$";

fn main() {
    println!("cargo::rerun-if-env-changed=TOCSIN_REVISION");

    let archived = || (!ARCHIVED.starts_with('$')).then(|| ARCHIVED.to_owned());
    let revision = std::env::var("TOCSIN_REVISION").ok().or_else(archived).or_else(checked_out);
    println!("cargo::rustc-env=TOCSIN_REVISION={}", revision.unwrap_or_default());
}

fn checked_out() -> Option<String> {
    // A repository further up belongs to another project.
    if !Path::new(".git").exists() {
        return None;
    }

    for file in ["HEAD", "logs/HEAD"] {
        let path = rev_parse(&["--git-path", file])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    rev_parse(&["HEAD"])
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("rev-parse").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
