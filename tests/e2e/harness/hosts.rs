//! Gives a process its own hosts file, without the privileges that a mount namespace needs.

use std::path::Path;
use std::process::Command;

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/harness/hosts.c");

/// Makes `command` resolve names only from `hosts`, which may change while the process runs.
/// Builds the library `hosts.c` beside that file.
pub(crate) fn resolve_from(hosts: &Path, command: &mut Command) {
    const LIBRARY: &str = "libhosts.so";
    let directory = hosts.parent().expect("an absolute path");

    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o", LIBRARY, SOURCE, "-ldl"]).current_dir(directory);
    let output = compiler.output().expect("cc runs");
    assert!(output.status.success(), "{output:?}");

    // LD_PRELOAD cannot hold a path with spaces.
    command.env("LD_PRELOAD", LIBRARY).env("LD_LIBRARY_PATH", directory);
    command.env("TEST_HOSTS_FILE", hosts);
}
