//! `--config.check` fails for what stops a start, and gives other objections a code.

use std::process::Command;
use std::time::Duration;

use rcgen::ExtendedKeyUsagePurpose::ServerAuth;
use tempfile::TempDir;
use tocsin_testkit::{Issued, Process};

use crate::harness::tocsin::tocsin;

/// A directory with valid and invalid files.
fn files() -> TempDir {
    let directory = TempDir::new().expect("a temporary directory");
    let write = |name: &str, text: &str| {
        std::fs::write(directory.path().join(name), text).expect("writable");
    };
    write("empty", "");
    write("nonsense", "nonsense: 1");
    write("web.yml", "tls_server_config: {cert_file: absent, key_file: absent}");

    for (name, settings) in [
        ("alertmanager", "url: URL"),
        ("absent-url", "url_file: absent"),
        ("empty-url", "url_file: empty"),
        ("unreadable-url", "url_file: /"),
        ("wrong-url", "url_file: nonsense"),
        ("template", "url: URL, payload: {a: '{{ .Nothing }}'}"),
        ("absent-ca", "url: URL, http_config: {tls_config: {ca_file: absent}}"),
    ] {
        let settings = settings.replace("URL", "'http://127.0.0.1:1/'");
        let receiver = format!("{{name: r, webhook_configs: [{{{settings}}}]}}");
        write(&format!("{name}.yml"), &format!("route: {{receiver: r}}\nreceivers: [{receiver}]"));
    }

    let ca = Issued::ca("ca", |_| {});
    write("ca.pem", &ca.pem());
    for (name, issued) in [
        ("good", ca.sign("node", |_| {})),
        ("usage", ca.sign("node", |params| params.extended_key_usages = vec![ServerAuth])),
        ("issuer", Issued::ca("other", |_| {}).sign("node", |_| {})),
    ] {
        write(&format!("{name}.pem"), &(issued.pem() + &issued.key.serialize_pem()));
    }

    for name in ["good", "usage", "issuer", "absent", "ca"] {
        let server = format!("tls_server_config: {{cert_file: {name}.pem, key_file: {name}.pem}}");
        write(&format!("{name}.tls"), &(server + "\ntls_client_config: {ca_file: ca.pem}"));
    }
    directory
}

fn node(directory: &TempDir, flags: &str) -> Command {
    let mut command = tocsin();
    command.arg("node").args(flags.split(' ')).current_dir(directory);

    for flag in ["--web.listen-address", "--cluster.listen-address"] {
        command.args((!flags.contains(flag)).then(|| format!("{flag}=127.0.0.1:0")));
    }
    command
}

#[track_caller]
fn check(directory: &TempDir, flags: &str, expected: &str) {
    let output = node(directory, flags).arg("--config.check").output().expect("it runs");
    let codes = String::from_utf8_lossy(&output.stdout).trim().replace('\n', " ");

    assert_eq!(codes, expected, "{flags}: {output:?}");
    assert_eq!(output.status.code(), Some(i32::from(expected.contains("error="))), "{flags}");
}

#[test]
fn what_stops_a_start_fails_the_check() {
    let directory = files();

    for (flags, expected) in [
        ("--config.file=nonsense", "error=other"),
        ("--config.file=absent", "error=file_missing"),
        ("--config.file=absent-ca.yml", "error=file_missing"),
        ("--config.file=nonsense --cluster.secret-file=absent", "error=file_missing error=other"),
        ("--enable-feature=nonsense", "error=other"),
        ("--silences.files=nonsense", "error=other"),
        ("--receivers.deny-cidr=nonsense", "error=other"),
        ("--web.external-url=nonsense", "error=other"),
        ("--web.listen-address=nonsense", "error=other"),
        ("--web.config.file=absent", "error=file_missing"),
        ("--web.config.file=web.yml", "error=file_missing"),
        ("--web.access-file=absent", "error=file_missing"),
        ("--web.access-file=nonsense", "error=other"),
        ("--cluster.require-auth", "error=other"),
        ("--cluster.peer=nonsense", "error=other"),
        ("--cluster.listen-address=nonsense", "error=other"),
        ("--cluster.advertise-address=nonsense", "error=other"),
        ("--cluster.probe-interval=0s", "error=other"),
        ("--cluster.secret-file=empty", "error=other"),
        ("--cluster.secret-file=nonsense", "error=other"),
        ("--cluster.tls-config=absent.tls", "error=file_missing"),
        ("--cluster.tls-config=ca.tls", "error=other"),
    ] {
        check(&directory, flags, expected);

        let mut start = Process::start(flags, &mut node(&directory, flags));
        start.wait_end(Duration::from_secs(30));
    }
}

#[test]
fn other_objections_have_a_code_and_stop_no_start() {
    let directory = files();

    for (flags, expected) in [
        ("--cluster.tls-config=good.tls", ""),
        ("--cluster.listen-address= --cluster.require-auth --cluster.peer=nonsense", ""),
        ("--cluster.tls-config=usage.tls", "warning=cluster_certificate"),
        ("--cluster.tls-config=issuer.tls", "warning=cluster_certificate"),
        ("--config.file=absent-url.yml", "warning=file_missing"),
        ("--config.file=empty-url.yml", "warning=file_unusable"),
        ("--config.file=unreadable-url.yml", "warning=file_unreadable"),
        ("--config.file=wrong-url.yml", "warning=receiver_unusable"),
        ("--config.file=template.yml", "warning=template_fails warning=receiver_unusable"),
        ("--config.teams=nonsense", "warning=team_broken"),
        ("--notify.escalation-receiver=nobody", "error=flag_receiver"),
    ] {
        check(&directory, flags, expected);

        let mut start = Process::start(flags, &mut node(&directory, flags));
        start.wait_line("it listens", |line| line.contains("Listening on").then_some(()));
    }
}

#[test]
fn the_check_listens_nowhere_and_writes_nothing() {
    let directory = files();
    let count = || std::fs::read_dir(&directory).expect("readable").count();
    let before = count();

    let taken = tocsin_testkit::listener();
    let address = taken.local_addr().expect("an address");
    let flags = format!("--web.listen-address={address} --cluster.listen-address={address}");
    check(&directory, &format!("{flags} --config.teams=alertmanager.yml --storage.path=."), "");
    check(&directory, &flags, "");
    assert_eq!(count(), before);
}
