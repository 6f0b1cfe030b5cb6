//! Credentials, failed logins, and changes of the access file.

use std::time::Duration;

use super::site::{Client, PROXY_SECRET, Site, access_file, expect};
use crate::harness::now;
use crate::harness::tocsin::tocsin;

const STATUS: &str = "/api/v2/status";

#[test]
fn proxy_headers_count_only_once_and_with_the_secret() {
    let site = Site::start(1);
    let claim =
        site.anonymous().with("X-Forwarded-User", "李").with("X-Forwarded-Groups", "a, админы");
    let proxy = site.anonymous().with("X-Tocsin-Proxy-Secret", PROXY_SECRET);
    let proven = claim.with("X-Tocsin-Proxy-Secret", PROXY_SECRET);

    assert_eq!(claim.status("GET", STATUS), 401);
    assert!(proven.get("/alerts").body.contains("Logged in as 李"));
    for name in ["X-Forwarded-User", "X-Forwarded-Groups", "X-Tocsin-Proxy-Secret"] {
        let body = expect(401, proven.with(name, PROXY_SECRET).ask("GET", STATUS, "")).body;
        assert!(body.contains("is repeated"), "{body}");
    }

    assert_eq!(proxy.with("X-Forwarded-Groups", "админы").status("GET", STATUS), 401);
    assert_eq!(proxy.with("X-Forwarded-User", "ann").status("GET", STATUS), 403);
    assert_eq!(proxy.basic("ann", "secret").status("GET", STATUS), 200);
}

#[test]
fn failed_logins_are_all_counted_and_rarely_logged() {
    let site = Site::start(1);
    let anonymous = site.anonymous();
    let clients = [
        anonymous.basic("ann", "MARKED"),
        site.bearer("unknown"),
        anonymous.with("X-Tocsin-Proxy-Secret", "MARKED"),
        anonymous,
    ];

    let start = now();
    for client in clients.iter().cycle().take(20) {
        assert_eq!(client.status("GET", STATUS), 401);
    }
    let is_one_interval = now() - start < Duration::from_secs(60);

    let admin = site.bearer("admin");
    let metrics = admin.get("/metrics").body;
    assert_eq!(admin.status("POST", "/-/reload"), 200);
    let lines = site.audit_until("reload requested");
    for (line, method) in lines.iter().zip(["password", "token", "proxy"]) {
        assert!(
            metrics.contains(&format!("tocsin_login_failures_total{{method=\"{method}\"}} 5\n"))
        );
        assert_eq!([&line["msg"], &line["address"]], ["login failed", "127.0.0.1"]);
    }
    assert_eq!(lines[0]["user"], "ann");
    assert!(lines.len() == 4 || !is_one_interval, "{lines:?}");
}

#[test]
fn a_changed_access_file_applies_at_once_and_a_bad_one_never() {
    let site = Site::start(1);
    let anonymous = site.anonymous();
    let is_current = |client: &Client| {
        client.get("/metrics").body.contains("\ntocsin_access_file_last_reload_successful 1")
    };
    let replace = |text: &str| {
        let new = site.access.with_extension("new");
        std::fs::write(&new, text)
            .and_then(|()| std::fs::rename(&new, &site.access))
            .expect("writable");
    };

    replace("grants: [{roles: [viewer], anonymous: true}]");
    assert!(is_current(&anonymous));
    assert_eq!(site.bearer("admin").status("GET", STATUS), 401);
    assert!(anonymous.get("/alerts").body.contains("Log in"));
    assert_eq!(
        expect(401, anonymous.ask("GET", "/login", "")).header("WWW-Authenticate"),
        Some("Basic")
    );
    assert_eq!(anonymous.basic("ann", "secret").status("GET", "/login"), 303);

    replace("grants:\n- {roles: [admin, root], anonymous: true}");
    assert!(!is_current(&anonymous));
    assert!(anonymous.get("/alerts").body.contains("access file is invalid"));
    assert_eq!(anonymous.status("POST", "/-/reload"), 401);
    for flag in ["--config.check", "--web.listen-address=127.0.0.1:0"] {
        let mut command = tocsin();
        command.args(["node", flag, "--cluster.listen-address=", "--web.access-file=access.yml"]);
        command.arg("--config.file").arg(site.topology.nodes[0].config_file());
        let output = command.current_dir(&site.directory).output().expect("runs");

        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains("access.yml:2:"), "{error}");
    }

    std::fs::remove_file(&site.access).expect("removable");
    assert!(!is_current(&anonymous));
    replace(&access_file());
    assert!(is_current(&site.bearer("admin")));
}

#[test]
fn the_example_of_the_manual_loads_with_hashes_of_the_command() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let write = |name: &str, text: &str| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).and_then(|()| std::fs::File::open(&path)).expect("writable")
    };
    let hash = |token: &str| {
        let output = tocsin().args(["secret", "hash-token"]).stdin(write("token", token)).output();
        String::from_utf8_lossy(&output.expect("runs").stdout).trim().to_owned()
    };

    let known = hash("0123456789abcdef\r\n");
    assert_eq!(known, "sha256:9f9f5111f7b27a781f1f1ddde5ebc2dd2b796bfc7365c9c28b548e564176929f");
    assert_eq!(hash("short\n"), "");

    let mut blocks = include_str!("../../../../docs/reference/access.md").split("```");
    let example = blocks
        .find_map(|block| block.strip_prefix("yaml").filter(|yaml| yaml.contains("proxy:")))
        .expect("an example");
    write("access.yml", &example.replace("sha256:…", &known));
    write("alertmanager.yml", "route: {receiver: a}\nreceivers: [{name: a}]");
    let check = ["node", "--config.check", "--web.access-file=access.yml"];
    let output = tocsin().args(check).current_dir(&directory).output().expect("runs");
    assert!(output.status.success(), "{output:?}");
}
