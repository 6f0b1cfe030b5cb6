//! Files that would fail a notification or a restart.

use std::process::Stdio;
use std::time::Duration;

use tocsin_testkit::{Reply, Server};

use super::site::{SECRET, Site, has, is_healthy, shows, url};
use crate::harness::node::Node;
use crate::harness::strace::Strace;
use crate::harness::{eventually, http};

const RELOAD_FAILED: &str = "alertmanager_config_last_reload_successful 0";
const KEY: &str = "4b1d0c7e55aa9f02";

fn config(url_file: &str) -> String {
    format!(
        "route: {{receiver: ops}}\n\
         receivers:\n\
         - {{name: ops, webhook_configs: [{{url_file: '{url_file}'}}]}}\n\
         - {{name: unused, webhook_configs: [{{url_file: absent}}]}}\n"
    )
}

/// Nodes whose receiver reads its URL from `pager.url`.
fn start(count: usize, flags: &[&str]) -> Site {
    let mut site = Site::new(count);
    site.write("pager.url", "http://127.0.0.1:1/");
    for index in 0..count {
        site.write(&format!("n{index}.yml"), &config("pager.url"));
        site.restart(index, flags);
    }

    site.wait_for(&[&url(site.nodes[0].port)], is_healthy);
    site
}

fn reload(site: &Site) -> (bool, String) {
    let output = site.amtool(&["config", "reload"]);
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.success(), text)
}

#[test]
fn a_file_that_a_receiver_needs_is_checked_without_a_reload() {
    let site = start(1, &["--web.enable-receiver-test"]);
    let node = site.nodes[0].port;
    let finds = |text: &str| site.finds(node, "receiver_file_unusable", text);

    site.write("pager.url", " \n");
    finds("The url_file pager.url of receiver ops is empty");
    site.write("pager.url", "h\0t\0");
    finds("is not text");
    std::fs::remove_file(site.path("pager.url")).expect("it exists");
    finds("is missing");
    std::fs::create_dir(site.path("pager.url")).expect("writable");
    finds("cannot be read");
    std::fs::remove_dir(site.path("pager.url")).expect("it exists");

    let webhook = Server::start([Reply::text(200, "")]);
    let text = format!("\u{feff}\r\n{} \r\n", webhook.url("/"));
    let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    std::fs::write(site.path("pager.url"), utf16).expect("writable");
    site.wait_for(&[&url(node)], is_healthy);

    http::post_json(node, "/api/v2/receivers/ops/test", "").expect("responds");
    assert_eq!(webhook.seen().len(), 1);
}

#[test]
fn a_secret_in_place_of_its_file_is_shown_nowhere() {
    let site = start(1, &["--web.enable-receiver-test"]);
    let node = site.nodes[0].port;

    site.write("n0.yml", &config(&format!("https://chat.example/{KEY}")));
    let (_, mut shown) = reload(&site);
    assert!(shown.contains("looks like a secret"), "{shown}");
    site.finds(node, "receiver_file_unusable", "url_file <secret> of receiver ops is missing");

    shown += &http::post_json(node, "/api/v2/receivers/ops/test", "").expect("responds").body;
    for path in ["/api/v2/status", "/api/v2/status/health", "/config", "/status"] {
        shown += &http::get(node, path).expect("responds").body;
    }
    shown += &site.nodes[0].process.as_ref().expect("it runs").output().concat();
    assert!(!shown.contains(KEY), "{shown}");
}

#[test]
fn a_configuration_that_would_not_load_is_reported_before_and_after_a_reload() {
    let site = start(2, &[]);
    let [first, second] = [0, 1].map(|index| site.nodes[index].port);

    site.write("n1.yml", &format!("{}nonsense: 1\n", config("pager.url")));
    site.finds(first, "config_invalid", "Node n1 would not start again");
    assert!(!http::get(second, "/metrics").expect("responds").body.contains(RELOAD_FAILED));

    assert!(!reload(&site).0);
    shows(second, "/metrics", RELOAD_FAILED);
    site.wait_for(&[&url(first)], |report| {
        has(report, "reload_failed", "nonsense").filter(|()| report["findings"][1].is_null())
    });

    site.write("n1.yml", &config("pager.url"));
    assert!(reload(&site).0);
    site.wait_for(&[&url(first)], is_healthy);
}

#[test]
fn a_reload_warns_of_different_files_and_of_a_flag_that_it_breaks() {
    let site = start(2, &["--notify.escalation-receiver=unused"]);
    let node = site.nodes[0].port;

    site.write("other.url", "http://127.0.0.1:2/");
    site.write("n1.yml", &config("other.url"));
    let (_, said) = reload(&site);
    assert!(said.contains("the names of their files"), "{said}");
    site.finds(node, "secret_files_differ", "one value on n0; another on n1");

    site.write("n1.yml", &config("pager.url").replace("unused", "renamed"));
    let (_, said) = reload(&site);
    assert!(said.contains("warning: --notify.escalation-receiver: no receiver"), "{said}");
    site.finds(node, "flag_ineffective", "unused");
}

#[test]
fn a_data_disk_that_is_nearly_full_is_reported() {
    const MIB: usize = 1 << 20;

    let Some(mut site) = Site::new(1).traceable() else { return };
    site.restart(0, &[]);

    // `struct statfs` up to `f_frsize`: 200 blocks of 1 MiB, 25 free, 19 of them for any user.
    let fields = [0, MIB, 200, 25, 19, 0, 0, 0, 255, MIB];
    let bytes = fields.into_iter().flat_map(usize::to_ne_bytes);
    let hex = String::from_iter(bytes.map(|byte| format!("{byte:02x}")));

    let inject = format!("--inject=statfs:poke_exit=@arg2={hex}");
    let arguments = ["-f", "--trace=statfs", "--trace-path=n0", &inject];
    let _strace = Strace::attach(site.nodes[0].process().pid(), &arguments);

    site.finds(site.nodes[0].port, "disk_nearly_full", "19 MiB are free");
}

#[test]
fn an_emptied_web_yml_stops_the_next_start_of_a_node_that_had_logins() {
    let hash = tocsin_service::web::hash("password").expect("a hash");
    let users = format!("basic_auth_users: {{ann: '{hash}'}}");
    let readers = "grants: [{roles: [viewer], anonymous: true}, {roles: [admin], users: [ann]}]";
    let limit = Duration::from_secs(60);

    for flags in [&[][..], &["--web.access-file=access.yml"]] {
        let config = "{route: {receiver: ops}, receivers: [name: ops]}";
        let files = [("alertmanager.yml", config), ("web.yml", &users), ("access.yml", readers)];
        let mut node = Node::solo(&files);
        node.command.arg("--web.config.file=web.yml").args(flags);
        node.start();

        let mark = node.directory.path().join("data/tocsin/had-web-logins");
        eventually("the node remembers its logins", limit, || mark.exists().then_some(()));
        node.stop();

        node.write("web.yml", "");
        node.start();
        node.wait_line("`basic_auth_users: {}`");
        assert!(!node.process().wait_end(limit).success());
    }
}

#[test]
fn an_emptied_web_yml_keeps_the_passwords() {
    let hash = tocsin_service::web::hash("password").expect("a hash");
    let mut site = Site::new(1);
    site.write("web.yml", &format!("basic_auth_users: {{ann: '{hash}'}}"));
    site.restart(0, &["--web.config.file=web.yml"]);

    let node = site.nodes[0].port;
    let with_login = format!("http://ann:password@127.0.0.1:{node}");
    for empty in ["", "# Managed centrally.\nbasic_auth_users:\n"] {
        site.write("web.yml", empty);
        assert_eq!(http::get(node, "/api/v2/silences").expect("responds").status, 401);
        site.wait_for(&[&with_login], |report| has(report, "credentials_invalid", "web port"));
    }

    site.write("web.yml", "basic_auth_users: {}");
    site.wait_for(&[&url(node)], is_healthy);
    let process = site.nodes[0].process();
    process.wait_line("a warning", |line| line.contains("removed=passwords").then_some(()));
}

#[test]
fn grants_that_match_nobody_get_warnings() {
    let hash = tocsin_service::web::hash("password").expect("a hash");
    let site = Site::new(1);
    site.write("web.yml", &format!("basic_auth_users: {{ann: '{hash}'}}"));
    site.write(
        "access.yml",
        "grants: [{roles: [responder], users: [ann, anne, '*'], matchers: ['team=\"a|b\"']}]",
    );

    let check = |flags: &[&str]| {
        let mut command = site.command(&["node", "--config.check", "--config.file=n0.yml"]);
        let output = command.arg("--web.access-file=access.yml").args(flags).output();
        let output = output.expect("it runs");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };

    let said = check(&["--web.config.file=web.yml"]);
    assert_eq!(said.matches("web.yml has no such user").count(), 1, "{said}");
    assert!(said.contains("users[1]") && said.contains("regular expression literally"), "{said}");
    assert_eq!(check(&[]).matches("web.yml has no users").count(), 3);
}

#[test]
fn a_shared_comment_is_no_shared_secret() {
    const COMMENT: &str = "# This file is managed centrally. Do not edit it.";

    let mut site = Site::new(2);
    for index in 0..2 {
        site.write(&format!("n{index}.secret"), &format!("{COMMENT}\n{index}{SECRET}\n"));
        site.restart(index, &[]);
    }
    site.finds(site.nodes[0].port, "peer_untrusted", "");

    let hash = |text: &str| {
        site.write("token", text);
        let input = Stdio::from(std::fs::File::open(site.path("token")).expect("readable"));
        site.command(&["secret", "hash-token"]).stdin(input).output().expect("it runs")
    };
    let commented = hash(&format!("\u{feff}{COMMENT}\r\n\r\n{SECRET}\r\n"));
    assert!(commented.status.success() && !commented.stderr.is_empty(), "{commented:?}");
    assert_eq!(commented.stdout, hash(SECRET).stdout);
}

#[test]
fn a_healthy_cluster_has_no_finding_during_a_reload_and_a_rotation_of_secrets() {
    let site = start(3, &[]);
    let assert_healthy = || {
        for node in &site.nodes {
            let report = http::get(node.port, "/api/v2/status/health").expect("responds").json();
            assert!(is_healthy(&report).is_some(), "{report:#}");
        }
    };
    site.nodes.iter().for_each(|node| site.wait_for(&[&url(node.port)], is_healthy));

    for node in &site.nodes {
        site.write("pager.url", &format!("http://127.0.0.1:1/{}", node.port));
        assert_eq!(http::post_json(node.port, "/-/reload", "").expect("responds").status, 200);
        assert_healthy();
    }

    let new = SECRET.to_uppercase();
    for secrets in [format!("{SECRET}\n{new}"), format!("{new}\n{SECRET}"), new] {
        let credentials = || http::get(site.nodes[0].port, "/api/v2/cluster/credentials").ok();
        let before = credentials().expect("responds").body;
        (0..3).for_each(|index| site.write(&format!("n{index}.secret"), &secrets));

        site.wait_for(&[&url(site.nodes[0].port)], |_| {
            assert_healthy();
            credentials().filter(|now| now.body != before && now.json()["inSync"] == true)
        });
    }
}
