//! Reports the checks that this host does not allow. `tests/run` lists them in its last lines.

use std::fs::File;
use std::io::Write as _;

/// Whether `probe` succeeded. Otherwise reports the current test as not run, with the error as the
/// reason, or fails the test if `TOCSIN_REQUIRE_ALL_TESTS` is set.
#[must_use]
#[track_caller]
pub(crate) fn is_met(probe: Result<(), String>) -> bool {
    let Err(reason) = probe else { return true };

    let is_required =
        std::env::var_os("TOCSIN_REQUIRE_ALL_TESTS").is_some_and(|value| !value.is_empty());
    let thread = std::thread::current();
    let test = thread.name().expect("called on the test's own thread");
    let line = format!("not run: {test}: {}\n", reason.trim().replace('\n', "; "));

    // One write, so that the lines of parallel tests do not mix.
    let written = match std::env::var_os("TOCSIN_NOT_RUN_FILE") {
        Some(path) => File::options()
            .append(true)
            .open(path)
            .and_then(|mut file| file.write_all(line.as_bytes())),
        // Unlike `eprint!`, this also shows for a test that passes.
        None => std::io::stderr().write_all(line.as_bytes()),
    };
    written.expect("the report is writable");

    assert!(!is_required, "TOCSIN_REQUIRE_ALL_TESTS is set: {reason}");
    false
}

/// A probe for a part of a test that only root can run.
pub(crate) fn root(part: &str) -> Result<(), String> {
    if rustix::process::geteuid().is_root() { Ok(()) } else { Err(format!("{part} needs root")) }
}
