//! `tests/watch`, which ends tests that hang.

use std::process::{Command, Output};
use std::time::Duration;

use tocsin_testkit::eventually;

fn watch(limit_seconds: &str, script: &str) -> Output {
    Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/watch"))
        .args(["sh", "-c", script])
        .env("TOCSIN_HANG_SECONDS", limit_seconds)
        .output()
        .expect("the script runs")
}

#[test]
fn output_and_status_are_passed_on() {
    let output = watch("600", "echo one; printf two >&2; exit 101");

    assert_eq!(String::from_utf8_lossy(&output.stdout), "one\ntwo");
    assert_eq!(output.status.code(), Some(101));
}

#[test]
fn a_hanging_test_is_named_and_its_processes_end() {
    let script = "
        sleep 3600 &
        echo $!
        echo 'test a::slow has been running for over 60 seconds'
        echo 'test a::hangs has been running for over 60 seconds'
        echo 'test a::slow ... ok'
        wait";

    let output = watch("8", script);

    let report = String::from_utf8_lossy(&output.stderr);
    assert_eq!(report, "==> FAILED: no output for 8 s\n==> still running: a::hangs\n");
    assert_eq!(output.status.code(), Some(124));

    let stdout = String::from_utf8_lossy(&output.stdout);
    let child = stdout.lines().next().expect("a process ID");
    eventually("the child ends", Duration::from_secs(5), || {
        let status = std::fs::read_to_string(format!("/proc/{child}/status"));
        status.ok().is_none_or(|status| status.contains("State:\tZ")).then_some(())
    });
}
