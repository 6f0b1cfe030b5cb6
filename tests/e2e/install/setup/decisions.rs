//! What the binary decides for the installer: flags, the check and the firewall.

use super::{CONFIG_FILE, FLAGS_FILE, GUIDE, Host, text};

#[test]
fn flags_are_read_as_systemd_reads_them() {
    let host = Host::debian();
    host.put(
        FLAGS_FILE,
        "  ARGS = \"--cluster.peer 127.0.0.2:9094\n --notify.style readable\"\t\n",
    );

    host.ends_with(&["--no-start"], 0, "result=flags_changed\nresult=changed\n");
    let file = host.read(FLAGS_FILE);
    assert!(file.ends_with("--cluster.peer=127.0.0.2:9094 --notify.style readable\"\n"), "{file}");
    assert!(!host.succeeds(&["--no-start"]).contains("result=changed"));
}

#[test]
fn unreadable_flags_are_refused_before_any_change() {
    for file in ["\nexport ARGS=--log.level=warn\n", "ARGS=\"--log.level=warn\n--nonsense\"\n"] {
        let host = Host::debian();
        host.ends_with(&["--flags-file", &host.put("given", file)], 1, "given:2: ");

        host.put(FLAGS_FILE, file);
        host.ends_with(&[], 1, "tocsin-node:2: ");
        assert_eq!(host.read(FLAGS_FILE), file);
        assert_eq!(host.read("var/lib/tocsin-setup/log"), "");
    }
}

#[test]
fn a_change_that_the_service_would_ignore_is_refused() {
    let host = Host::debian();
    let drop_in = "etc/systemd/system/tocsin-node.service.d/own.conf";

    host.put(drop_in, "[Service]\nExecStart=\nExecStart=/usr/bin/tocsin node\n");
    host.ends_with(&["--no-start"], 1, "overrides $ARGS");

    host.put(drop_in, "[Service]\nEnvironment=TOCSIN_CONFIG_FILE=/etc/other.yml\n");
    host.ends_with(&["--no-start", "--config", &host.put("new.yml", "")], 1, "does not read");
}

fn webhook(settings: &str) -> String {
    format!("route: {{receiver: a}}\nreceivers: [{{name: a, webhook_configs: [{{{settings}}}]}}]\n")
}

#[test]
fn the_check_runs_once_as_the_service_and_shows_no_variable() {
    let host = Host::debian();
    let log = host.put("runs", "");
    host.stub("runuser", &format!("#!/bin/sh\necho \"$*\" >>{log}\nshift 3\nexec \"$@\"\n"));
    host.put(FLAGS_FILE, "NAME=hunter2\nARGS=--config.expand-env\n");
    host.put("etc/systemd/system/tocsin-node.service.d/a.conf", "[Service]\nEnvironment=END=.a\n");

    let config = host.put("new.yml", &webhook("url_file: '${NAME}${END}'"));
    let said = host.succeeds(&["--no-start", "--config", &config, "--", "--log.silences"]);
    let runs = host.read("runs");
    assert!(runs.starts_with("-u tocsin -- ") && runs.lines().count() == 1, "{runs}");
    assert!(runs.contains("--config.expand-env --log.silences"), "{runs}");
    assert!(!said.contains("hunter2") && !runs.contains("hunter2"), "{said}{runs}");

    // Only the caller has this variable.
    host.put("new.yml", &webhook("url: '${http_proxy}'"));
    host.ends_with(&["--no-start", "--config", &config], 1, "http_proxy");
}

#[test]
fn missing_files_stop_only_a_run_that_starts_the_service() {
    for (settings, flag) in [
        ("url_file: absent", "--log.level=error"),
        ("url: 'http://127.0.0.1:1/'", "--web.access-file=absent"),
    ] {
        let host = Host::debian();
        let config = host.put("new.yml", &webhook(settings));
        host.ends_with(&["--config", &config, "--", flag], 1, "absent");

        host.put(CONFIG_FILE, &webhook(settings));
        host.ends_with(&["--dry-run", "--", flag], 0, "=file_missing\n");
        host.ends_with(&["--no-start", "--", flag, "--notify.fallback=db/a=a"], 0, "absent");
        host.ends_with(&["--no-start", "--", "--nonsense"], 1, "--nonsense");
    }
}

#[test]
fn an_unknown_fallback_is_not_called_a_missing_file() {
    let host = Host::debian();
    host.put(CONFIG_FILE, &webhook("url: 'http://127.0.0.1:1/'"));

    let said = host.succeeds(&["--dry-run", "--", "--notify.fallback=*=unknown"]);
    assert!(said.contains("error=flag_receiver") && !said.contains("are missing"), "{said}");
}

#[test]
fn a_missing_file_of_flags_stops_no_restore() {
    let host = Host::debian();
    let flags = host.put("given", "ARGS=@absent\n");

    host.ends_with(&["--no-start", "--flags-file", &flags], 0, "warning=file_missing");
}

#[test]
fn a_missing_file_of_a_team_is_reported_as_the_teams_defect() {
    let host = Host::debian();
    host.put("etc/tocsin/teams/db.yml", &webhook("url_file: absent"));

    let said = host.succeeds(&["--no-start", "--", "--config.teams=/etc/tocsin/teams/*.yml"]);
    assert!(said.contains("warning=team_broken") && !said.contains("=file_missing"), "{said}");
}

#[test]
fn the_flags_of_a_drop_in_are_neither_copied_nor_shown() {
    let host = Host::debian();
    host.put(
        "etc/systemd/system/tocsin-node.service.d/own.conf",
        "[Service]\nEnvironment=LABEL=hunter2\nExecStart=\nExecStart=/usr/bin/tocsin node \
         --cluster.peer=127.0.0.2:9095 --cluster.label=${LABEL} $ARGS\n",
    );

    assert!(!host.succeeds(&["--no-start"]).contains("hunter2"));
    assert!(!host.read(FLAGS_FILE).contains("--cluster.peer="));
}

#[test]
fn the_check_sees_the_new_secret() {
    let host = Host::debian();
    let arguments = ["--generate-cluster-secret", "--no-start", "--", "--cluster.require-auth"];

    host.ends_with(&arguments[1..], 1, "--cluster.require-auth");
    assert!(!host.succeeds(&arguments).contains("file_missing"));
}

/// Writes a `tls.yml` whose certificate is not of its CA.
fn put_foreign_certificate(host: &Host) {
    for name in ["node", "other"] {
        let made = rcgen::generate_simple_self_signed([name.to_owned()]).expect("a certificate");
        host.put(&format!("etc/tocsin/{name}.crt"), &made.cert.pem());
        host.put(&format!("etc/tocsin/{name}.key"), &made.signing_key.serialize_pem());
    }
    host.put(
        "etc/tocsin/tls.yml",
        "tls_server_config: {cert_file: node.crt, key_file: node.key, client_ca_file: other.crt, \
         client_auth_type: RequireAndVerifyClientCert}\n\
         tls_client_config: {cert_file: node.crt, key_file: node.key, ca_file: other.crt}\n",
    );
}

#[test]
fn a_certificate_that_peers_would_refuse_is_refused() {
    let host = Host::debian();
    put_foreign_certificate(&host);

    for mode in ["--yes", "--no-start", "--dry-run"] {
        let arguments = [mode, "--", "--cluster.tls-config=/etc/tocsin/tls.yml"];
        host.ends_with(&arguments, 1, "warning=cluster_certificate");
    }
    assert_eq!(host.read(FLAGS_FILE), "");
}

#[test]
fn a_port_with_a_rule_is_left_alone() {
    let host = Host::debian();
    let rules = "from 203.0.113.8/30 to any port 9000:9100 proto tcp\n";
    std::fs::write(host.path("ufw"), rules).expect("writable");

    let said = host.succeeds(&[&GUIDE[..], &["--no-start"]].concat());
    assert!(said.contains("ufw allow from 203.0.113.12 to any port 9094 proto tcp"), "{said}");
    assert!(!said.contains("from 203.0.113.11"), "{said}");
    assert_eq!(std::fs::read_to_string(host.path("ufw")).expect("rules"), rules);

    host.stub("ufw", "#!/bin/sh\n[ $1 != show ] && echo 'Status: active'\n");
    host.ends_with(&["--no-start"], 1, "`ufw show added` failed");
}

#[test]
fn other_programs_run_in_the_c_locale() {
    let host = Host::debian();
    host.stub("ufw", "#!/bin/sh\n[ \"$LANGUAGE$LC_ALL\" = C ] && echo 'Status: active'\n");

    let output = host.command(&["--dry-run"]).env("LANGUAGE", "es").output().expect("a shell");
    assert!(text(&output).contains("would: ufw allow 9094/tcp"), "{}", text(&output));
}

#[test]
fn only_a_configured_peer_may_lack_an_address() {
    for (role, file) in [("node", FLAGS_FILE), ("lb", "etc/tocsin/lb.yml")] {
        let host = Host::debian();
        let arguments = [role, "--no-start", "--peers", "gone.test"];
        host.succeeds(&arguments);

        host.stub("getent", "#!/bin/sh\n[ $1 = passwd ]\n");
        host.ends_with(&arguments, 0, "warning: gone.test does not resolve");
        host.ends_with(&[role, "--no-start", "--peers", "one.test"], 1, "does not resolve");
        assert!(host.read(file).contains("gone.test"));
    }
}

#[test]
fn a_preview_writes_only_its_file_and_backups_go_to_their_directory() {
    let host = Host::debian();
    host.put(FLAGS_FILE, "ARGS=--log.level=warn\n");

    let preview = host.put("kept/preview", "");
    host.ends_with(&["--preview", &preview, "--node-id", "new"], 0, "firewall=9093,any\n");
    assert!(host.read("kept/preview").contains("--cluster.peer-name=new"));
    assert_eq!(host.read(FLAGS_FILE), "ARGS=--log.level=warn\n");

    let directory = preview.trim_end_matches("/preview");
    host.ends_with(&["--no-start", "--backup-dir", directory], 0, "kept/tocsin-node.bak-");
}

#[test]
fn an_allowance_without_a_port_is_named_at_the_end() {
    let host = Host::debian();
    std::fs::write(host.path("ufw"), "in on lo\n").expect("writable");
    host.ends_with(&["--dry-run"], 0, "firewall=9093,any\n");

    std::fs::write(host.path("ufw"), "in on lo\nin on wg0 comment 'VPN'\n").expect("writable");
    let said = host.succeeds(&["--dry-run"]);
    let last = said.lines().last().expect("output");
    assert!(last.contains("`ufw allow in on wg0`;") && last.contains("--allow-from"), "{said}");
    assert!(said.contains("\nwarning=firewall_restricts_port\n"), "{said}");
    assert!(!said.contains("firewall=9093"), "{said}");
}

#[test]
fn a_denial_that_overrides_the_new_rule_is_named() {
    let host = Host::debian();
    host.stub("ufw", "#!/bin/sh\necho 'Status: active'\necho 'ufw reject from 203.0.113.12'\n");

    let arguments = [&GUIDE[..], &["--dry-run"]].concat();
    host.ends_with(&arguments, 0, "firewall=9094,any\n");
    host.ends_with(
        &arguments,
        0,
        "`ufw reject from 203.0.113.12` precedes the new rule for port 9094",
    );

    host.stub("ufw", "#!/bin/sh\necho 'Status: active'\necho 'ufw deny in on eth0'\n");
    let said = host.succeeds(&arguments);
    assert!(said.contains("on eth0` precedes") && !said.contains("open to everybody"), "{said}");
}

#[test]
fn a_restricted_service_is_not_opened_to_everybody() {
    const NARROW: &str = "from 203.0.113.0/24 to any port 9093\n";

    for (rules, port, expected) in [
        ("9093/tcp\n9094/tcp\n", "9193", "firewall=9193,any"),
        (NARROW, "9093", "warning=port_stays_closed"),
        (NARROW, "9193", "error=firewall_blocks_port"),
    ] {
        let host = Host::debian();
        std::fs::write(host.path("ufw"), rules).expect("writable");

        let mut command = host.command(&["--dry-run", "--listen-port", port]);
        let output = command.env("TOCSIN_SETUP_PORTS_BEFORE", "9093 9094").output();
        let output = output.expect("a shell");
        let said = text(&output);

        assert!(said.lines().any(|line| line == expected), "{said}");
        assert_eq!(said.contains(",any\n"), rules != NARROW, "{said}");
        assert_eq!(output.status.success(), !expected.starts_with("error"), "{said}");
    }
}

#[test]
fn a_later_run_opens_no_port_unless_an_open_service_moves() {
    const OPEN: &str = "9093/tcp\n9094/tcp\n";
    const WITH_ADMIN: &str = "9093/tcp\n9094/tcp\nfrom 203.0.113.5\n";
    const LOCAL: &str = "from 127.0.0.1 to any port 9093\n9094/tcp\n";

    // The rules before the later run, its option, a line of its output, and the rules that it adds.
    for (rules, option, expected, added) in [
        ("", ["--node-id", "renamed"], "warning=port_stays_closed", ""),
        (LOCAL, ["--node-id", "renamed"], "warning=port_stays_closed", ""),
        ("", ["--listen-port", "9193"], "warning=port_stays_closed", ""),
        (OPEN, ["--listen-port", "9193"], "firewall=9193,any", "9193/tcp\n"),
        ("9093/tcp\n", ["--listen-port", "9193"], "error=firewall_blocks_port", ""),
        (WITH_ADMIN, ["--listen-port", "9193"], "error=firewall_blocks_port", ""),
        ("9093/tcp\n", ["--cluster-port", "9194"], "warning=port_stays_closed", ""),
    ] {
        let host = Host::debian();
        host.succeeds(&["--no-start", "--firewall", "none"]);
        std::fs::write(host.path("ufw"), rules).expect("writable");

        let output = host.run(&["--no-start", option[0], option[1]]);
        let said = text(&output);
        let is_refused = expected.starts_with("error");
        assert!(said.lines().any(|line| line == expected), "{said}");
        assert_eq!(output.status.success(), !is_refused, "{said}");
        assert_eq!(host.read(FLAGS_FILE).contains(option[1]), !is_refused, "{said}");

        let after = std::fs::read_to_string(host.path("ufw")).expect("rules");
        assert_eq!(after, format!("{rules}{added}"), "{said}");
        assert!(!added.is_empty() || said.contains("--allow-from NETWORK"), "{said}");
    }
}

#[test]
fn a_network_of_everybody_is_not_remembered() {
    let host = Host::debian();
    host.succeeds(&["--no-start", "--allow-from", "0.0.0.0/0"]);
    std::fs::write(host.path("ufw"), "").expect("writable");

    let said = host.succeeds(&["--no-start", "--node-id", "renamed"]);
    assert!(said.contains("warning=port_stays_closed") && !said.contains("firewall="), "{said}");
}

#[test]
fn the_first_run_for_another_role_opens_its_ports() {
    let host = Host::debian();
    host.succeeds(&["--no-start", "--firewall", "none", "--listen-port", "9193"]);

    let said = host.succeeds(&["lb", "--no-start", "--peers", "127.0.0.1:9193"]);
    assert!(said.contains("firewall=9093,any\n"), "{said}");
}

#[test]
fn a_remembered_network_still_admits_a_new_peer() {
    let host = Host::debian();
    host.succeeds(&["--no-start", "--allow-from", "198.51.100.0/24"]);

    let said = host.succeeds(&["--no-start", "--cluster-peers", "203.0.113.11"]);
    assert!(said.contains("firewall=9094,203.0.113.11\n") && !said.contains(",any\n"), "{said}");
}

#[test]
fn a_zone_with_its_own_sources_is_named() {
    let host = Host::new("ID=rocky\nVERSION_ID=\"9.4\"\n", "dnf", "firewall-cmd");
    host.stub(
        "firewall-cmd",
        "#!/bin/sh\ncase $* in --state) echo running ;; --get-*) echo public ;;\n\
         *--list-all-zones) printf 'internal\\n  sources: 203.0.113.0/24\\npublic\\n' ;;\n\
         *) exit 1 ;; esac\n",
    );

    let said = host.succeeds(&["--dry-run"]);
    assert!(said.contains("--zone=internal --add-port=9094/tcp"), "{said}");
    assert!(said.contains("warning=firewall_restricts_port"), "{said}");
    assert!(!said.contains("open to everybody"), "{said}");
}

#[test]
fn ignored_lines_are_kept_and_a_list_of_peers_is_split() {
    let host = Host::debian();
    host.put(FLAGS_FILE, "export https_proxy=hunter2\nARGS=--cluster.peer=127.0.0.2:1,127.0.0.3\n");

    let said = host.succeeds(&["--no-start"]);
    assert!(said.contains("tocsin-node:1: systemd ignores") && !said.contains("hunter2"), "{said}");

    let file = host.read(FLAGS_FILE);
    assert!(file.starts_with("export https_proxy=hunter2\n"), "{file}");
    assert!(file.contains("--cluster.peer=127.0.0.2:1 --cluster.peer=127.0.0.3:9094"), "{file}");
}

#[test]
fn a_stopped_service_that_starts_at_boot_gets_a_warning() {
    let host = Host::debian();
    let warns = || host.succeeds(&["--dry-run"]).contains("warning=old_service_enabled");
    assert!(!warns());

    std::fs::write(host.path("enabled"), "haproxy\n").expect("writable");
    assert!(warns());

    std::fs::write(host.path("active"), "haproxy\n").expect("writable");
    assert!(!warns());
}

#[test]
fn a_balancer_that_responds_with_503_reaches_no_node() {
    let host = Host::debian();
    host.stub("curl", "#!/bin/sh\n[ $1 = -skI ] && echo 'HTTP/1.1 503 Service Unavailable'\n");

    let arguments = ["lb", "--peers", "127.0.0.2:1", "--timeout", "1"];
    host.ends_with(&arguments, 1, "reaches no node (127.0.0.2:1)");
}
