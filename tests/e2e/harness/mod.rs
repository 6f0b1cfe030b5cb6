//! What the end-to-end tests stand on: real processes of the built binary, real peers from Debian, real sockets.
//! A wait is always for a condition, with a limit that only a failing test reaches.

pub(crate) mod browser;
pub(crate) mod hosts;
pub(crate) mod http;
pub(crate) mod needs;
pub(crate) mod node;
pub(crate) mod prometheus;
pub(crate) mod sink;
pub(crate) mod strace;
pub(crate) mod tocsin;

use std::path::Path;
use std::process::Command;

pub(crate) use tocsin_testkit::{eventually, free_port, now, pause, throughout, under_load};

/// Writes a script. A child process does it: what this one has open for writing, another test's child may hold until its `exec`,
/// and meanwhile the script cannot be run.
pub(crate) fn write_script(path: &Path, text: &str) {
    let write = r#"rm -f "$1" && printf %s "$2" >"$1" && chmod +x "$1""#;
    let status = Command::new("sh").args(["-c", write, "sh"]).arg(path).arg(text).status();
    assert!(status.expect("sh runs").success(), "{}", path.display());
}

/// The moment `seconds` from now as RFC 3339, for alert bodies.
pub(crate) fn from_now(seconds: i64) -> String {
    #[expect(clippy::disallowed_methods, reason = "end-to-end tests live in real time")]
    let now = std::time::SystemTime::now();
    let now = jiff::Timestamp::try_from(now).expect("a sane clock");
    (now + jiff::SignedDuration::from_secs(seconds)).to_string()
}

/// The library for `LD_PRELOAD` that shifts the clock of a process by `FAKETIME`.
pub(crate) fn libfaketime() -> String {
    let directories = std::fs::read_dir("/usr/lib").expect("readable").flatten();
    let mut files = directories.map(|entry| entry.path().join("faketime/libfaketimeMT.so.1"));
    files.find(|file| file.exists()).expect("Debian's faketime").display().to_string()
}
