//! The installer on a host without a working program, and the lines that it reads from the program.

use std::process::Command;

use super::{CONFIG_FILE, FLAGS_FILE, Host};
use crate::harness::tocsin::tocsin;
use crate::harness::write_script;

#[test]
fn a_host_without_a_working_program_can_be_inspected_and_set_up() {
    for has_program in [false, true] {
        let host = Host::debian();
        let program = host.path("root/usr/bin/tocsin");
        std::fs::remove_file(&program).expect("a link");
        host.put(FLAGS_FILE, " ARGS='--web.listen-address :9193 \\\n--web.route-prefix=/am'\n");
        host.ends_with(&["--print-url"], 0, "http://127.0.0.1:9193/am\n");

        host.put(FLAGS_FILE, " ARGS=--log.silences\n");
        if has_program {
            write_script(&program, "#!/bin/sh\nexit 1\n");
            host.ends_with(&["--dry-run"], 0, "result=unchecked");
            host.ends_with(&["--no-start"], 1, "does not run; specify the package");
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

#[test]
fn the_check_demands_authentication_in_the_directory_of_the_configuration_too() {
    let host = Host::debian();
    host.succeeds(&["--no-start", "--generate-cluster-secret"]);

    let mut command = tocsin();
    command.args(["node", "--config.check", "--cluster.require-auth"]);
    let output = command.current_dir(host.path("root/etc/tocsin")).output().expect("the binary");

    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && stderr.contains("--cluster.require-auth"), "{stderr}");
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
