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

use std::io::ErrorKind;
use std::net::TcpStream;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU16, Ordering};

pub(crate) use tocsin_testkit::{eventually, now, pause, throughout, under_load};

/// A port below those that the kernel hands out, so that a killed server can come back to it.
/// No other test gets the port while this process runs, not even a test of another process.
pub(crate) fn free_port() -> u16 {
    static RESERVED: Mutex<Vec<UnixListener>> = Mutex::new(Vec::new());
    static NEXT: AtomicU16 = AtomicU16::new(20_000);

    loop {
        let port = NEXT.fetch_add(1, Ordering::Relaxed);
        assert!(port < 32_768, "no free port");

        let name = SocketAddr::from_abstract_name(format!("tocsin-test-port-{port}"));
        let reservation = match UnixListener::bind_addr(&name.expect("a short name")) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => continue,
            result => result.expect("each port takes an open file; see `ulimit -n`"),
        };

        if TcpStream::connect(("127.0.0.1", port)).is_err() {
            RESERVED.lock().expect("not poisoned").push(reservation);
            return port;
        }
    }
}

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
