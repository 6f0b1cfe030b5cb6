//! What `tocsin lb` prints when it is given an HAProxy configuration.

use crate::harness::tocsin::tocsin;

const CONFIG: &str = "\
global
    stats socket /run/haproxy/admin.sock level admin
listen am
    http-request set-header Authorization s3cret
    errorfile 400 /400.http
    mode http
    log stdout local0
    errorfile 503 /503.http
    bind 127.0.0.1:9093
    server a 127.0.0.1:9095
";

/// Returns the exit code and standard error. The file's name is the last argument.
fn run(arguments: &[&str], text: &str) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    std::fs::write(directory.path().join("old.cfg"), text).expect("writable");

    let mut command = tocsin();
    command.current_dir(&directory).arg("lb").args(arguments).arg("old.cfg");
    let output = command.output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn the_report_groups_omissions_and_ends_with_what_needs_action() {
    let expected = "\
Omitted (the balancer works without these lines):
  old.cfg: line 5: errorfile 400 /400.http
  old.cfg: line 8: errorfile 503 /503.http
      the balancer uses its built-in error pages

Converted differently (check that the result suits you):
  old.cfg: line 2: stats socket /run/haproxy/admin.sock level admin
      the socket is /run/tocsin-lb/lb.sock instead; update any scripts that use the old path

Needs action (traffic would not be handled as before):
  old.cfg: line 4: http-request set-header Authorization <secret>
      this directive is not supported; remove the line";

    let (code, report) = run(&["convert"], CONFIG);

    assert!(report.starts_with(expected), "{report}");
    assert_eq!(code, Some(2));
}

#[test]
fn a_file_saved_on_windows_gets_the_same_report() {
    let windows = format!("\u{feff}{}", CONFIG.replace('\n', "\r\n"));

    assert_eq!(run(&["convert"], &windows), run(&["convert"], CONFIG));
}

#[test]
fn an_haproxy_configuration_given_as_yaml_gets_the_hint_to_convert_it() {
    for arguments in [&["--config.check", "--config.file"][..], &["setup"]] {
        let (code, error) = run(arguments, &format!("# Owner: ops\n\n{CONFIG}"));

        assert!(error.contains("run `tocsin lb convert old.cfg`"), "{error}");
        assert_eq!(code, Some(1));
    }
}

#[test]
fn yaml_with_a_missing_colon_keeps_its_own_error() {
    let (code, error) = run(&["--config.check", "--config.file"], "global\n  maxconn: 1\n");

    assert!(error.contains("old.cfg:") && !error.contains("convert"), "{error}");
    assert_eq!(code, Some(1));
}
