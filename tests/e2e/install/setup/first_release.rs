//! This installer on a host with release 1.0.0, and this binary under the installer and the
//! playbooks of 1.0.0. Those match sentences, which must keep their words, stream and level.

use std::process::Command;

use super::{CONFIG, CONFIG_FILE, FLAGS_FILE, Host};
use crate::harness::tocsin::tocsin;
use crate::harness::write_script;

#[test]
fn a_host_without_this_release_can_be_inspected_and_upgraded() {
    for has_program in [false, true] {
        let host = Host::debian();
        let program = host.path("root/usr/bin/tocsin");
        std::fs::remove_file(&program).expect("a link");
        host.put(FLAGS_FILE, " ARGS='--web.listen-address :9193 \\\n--web.route-prefix=/am'\n");
        host.ends_with(&["--print-url"], 0, "http://127.0.0.1:9193/am\n");

        host.put(FLAGS_FILE, " ARGS=--log.silences\n");
        if has_program {
            write_script(&program, "#!/bin/sh\n[ $1 != setup ]\n");
            host.ends_with(&["--dry-run"], 0, "result=unchecked");
            host.ends_with(&["--no-start"], 1, "pass a newer --package");
        }
        host.succeeds(&["--uninstall"]);

        let archive = archive(&host);
        host.ends_with(&["--dry-run", "--package", &archive], 0, "--log.silences");
        host.ends_with(&["--no-start", "--package", &archive], 0, "--log.silences");
        assert_eq!(std::fs::read_dir(host.path("root/var/lib")).expect("readable").count(), 1);
    }
}

fn archive(host: &Host) -> String {
    let program = host.put("tree/usr/bin/tocsin", "");
    write_script(
        program.as_ref(),
        &format!("#!/bin/sh\nexec {} \"$@\"\n", env!("CARGO_BIN_EXE_tocsin")),
    );

    let archive = host.put("tocsin.tar.gz", "");
    let mut tar = Command::new("tar");
    tar.current_dir(host.path("root/tree")).args(["-czf", &archive, "."]);
    assert!(tar.status().expect("tar").success());
    archive
}

/// Checks as 1.0.0 does. The check must pass, and standard error must have exactly the expected
/// phrases among those that 1.0.0 refuses.
#[track_caller]
fn check(host: &Host, flags: &[&str], expected: &[&str]) {
    const REFUSED: [&str; 5] = [
        "cannot be read: ",
        "is missing; the file is needed",
        "the file is needed",
        "this template will fail: ",
        "level=error",
    ];

    let mut command = tocsin();
    command.args(["node", "--config.check"]).args(flags).current_dir(host.path("root/etc/tocsin"));
    let output = command.output().expect("the binary runs");
    let stderr = String::from_utf8_lossy(&output.stderr).to_lowercase();
    let stdout = String::from_utf8_lossy(&output.stdout);

    assert!(output.status.success() && stderr.ends_with(": good\n"), "{stderr}");
    let found = Vec::from_iter(REFUSED.into_iter().filter(|phrase| stderr.contains(phrase)));
    assert_eq!(found, expected, "{stderr}");
    assert!(!REFUSED.iter().any(|phrase| stdout.contains(phrase)), "{stdout}");
}

#[test]
fn the_check_keeps_the_phrases_that_the_first_release_refuses() {
    let host = Host::debian();
    host.put("etc/tocsin/empty", "");
    host.put("etc/tocsin/no-url", "words");

    let cases: [(&str, &[&str]); 5] = [
        ("api_url_file: absent", &["is missing; the file is needed", "the file is needed"]),
        ("api_url_file: empty", &["the file is needed"]),
        ("api_url_file: .", &["cannot be read: ", "the file is needed"]),
        ("api_url: 'http://127.0.0.1:1/', text: '{{ .Nope }}'", &["this template will fail: "]),
        ("api_url_file: no-url", &[]),
    ];
    for (settings, expected) in cases {
        let receiver = format!("name: a, slack_configs: [{{{settings}}}]");
        host.put(CONFIG_FILE, &CONFIG.replace("name: a", &receiver));
        check(&host, &[], expected);
    }

    host.put(CONFIG_FILE, &format!("{CONFIG}templates: [absent.tmpl]\n"));
    check(&host, &[], &["cannot be read: "]);

    host.put(CONFIG_FILE, CONFIG);
    host.put("etc/tocsin/teams/db.yml", "rout: {}\n");
    check(&host, &["--config.teams=teams/*.yml"], &["level=error"]);
}

#[test]
fn the_advice_on_a_certificate_has_none_of_these_phrases() {
    let host = Host::debian();
    super::decisions::put_foreign_certificate(&host);
    check(&host, &["--cluster.tls-config=tls.yml"], &[]);
}

/// 1.0.0 adds `--cluster.secret-file` only after its check.
#[test]
fn the_first_release_can_require_authentication() {
    let host = Host::debian();
    host.succeeds(&["--no-start", "--generate-cluster-secret"]);
    check(&host, &["--cluster.require-auth"], &[]);
}

#[test]
fn migrate_and_lb_setup_keep_the_lines_that_scripts_read() {
    let host = Host::debian();
    let stdout = |words: &[&str]| {
        String::from_utf8(tocsin().args(words).output().expect("the binary").stdout).expect("text")
    };

    let unit =
        format!("ExecStart=/bin/alertmanager --config.file=/{CONFIG_FILE} --storage.path=/am");
    host.put("etc/systemd/system/alertmanager.service", &unit);
    host.put("am/silences", "");
    let root = host.path("root").display().to_string();
    let sentence = format!("Alertmanager is alertmanager.service, and stores in {root}/am\n");
    assert!(stdout(&["migrate", "--root", &root, "--check"]).contains(&sentence));
    assert_eq!(
        stdout(&["migrate", "--root", &root, "--describe"]),
        format!("unit=alertmanager.service\nstate={root}/am\n")
    );

    host.succeeds(&["lb", "--no-start", "--peers", "127.0.0.1"]);
    assert_eq!(
        stdout(&["lb", "setup", "--describe", &format!("{root}/etc/tocsin/lb.yml")]),
        "listen=*:9093\nstats=*:8404\nscheme=http\nuri=/stats\n"
    );
}
