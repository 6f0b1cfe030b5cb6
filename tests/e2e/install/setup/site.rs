//! `tocsin site`, and `tocsin-setup --site` on one of its hosts.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use super::{CONFIG_FILE, FLAGS_FILE, Host, text};
use crate::harness::node::Node;
use crate::harness::tocsin::tocsin;

const HOSTS: &str = "--nodes 203.0.113.10,203.0.113.11 --balancers 203.0.113.20";
const PASSWORD: &str = "correct horse";
const OWN_FOLDER: &str = "site/hosts/203.0.113.10";

impl Host {
    /// A host with the address 203.0.113.10.
    fn with_site() -> Self {
        let host = Self::debian();
        let route = "case $4 in 203.0.113.10) printf 'local ';; esac; echo $4 src 203.0.113.10";
        host.stub("ip", &format!("#!/bin/sh\n{route}\n"));

        host.site(&format!("site {HOSTS}"), 0);
        host
    }

    /// Runs `tocsin site`, and returns its output.
    #[track_caller]
    fn site(&self, words: &str, code: i32) -> String {
        fs::write(self.path("input"), format!("{PASSWORD}\n")).expect("written");

        let mut command = tocsin();
        command.current_dir(self.path("")).arg("site").args(words.split(' '));
        command.stdin(fs::File::open(self.path("input")).expect("written"));
        let output = command.output().expect("the binary runs");

        assert_eq!(output.status.code(), Some(code), "{}", text(&output));
        text(&output)
    }

    fn site_file(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect("written")
    }

    #[track_caller]
    fn install_site(&self) -> String {
        self.succeeds(&["node", "--site", &self.path(OWN_FOLDER).display().to_string()])
    }
}

#[test]
fn each_host_gets_its_own_key_and_only_what_its_role_needs() {
    let host = Host::with_site();
    let [node, other, balancer] = [10, 11, 20].map(|last| format!("site/hosts/203.0.113.{last}"));
    let file = |folder: &str, name: &str| host.site_file(&format!("{folder}/{name}"));

    for name in ["tocsin.key", "host.token"] {
        assert_ne!(file(&node, name), file(&other, name));
    }
    for folder in [&node, &balancer] {
        let files = fs::read_dir(host.path(folder)).unwrap().map(|entry| entry.unwrap().path());
        let all = String::from_iter(files.map(|path| fs::read_to_string(path).unwrap()));

        for secret in ["ca.key", "admin.password", "prometheus/tocsin.password"] {
            assert!(!all.contains(file("site", secret).trim()), "{folder} has {secret}");
        }
        assert_eq!(all.contains(&file("site", "cluster.secret")), *folder == node);
    }
    assert_eq!(host.path("site").metadata().unwrap().mode() & 0o777, 0o700);

    let config = file(&balancer, "lb.yml").replace("/etc/tocsin/", "");
    fs::write(host.path(&balancer).join("here.yml"), config).unwrap();
    let mut check = tocsin();
    check.current_dir(host.path(&balancer)).args([
        "lb",
        "--config.check",
        "--config.file=here.yml",
    ]);
    assert!(check.status().unwrap().success());
}

#[test]
fn the_certificates_last_two_years_and_the_authority_ten() {
    let report = Host::with_site().site("site", 0);
    let year = |line: &str| line.rsplit(' ').next().unwrap()[..4].parse::<i32>().unwrap();
    let years = Vec::from_iter(report.lines().take(4).map(year));

    assert_eq!(years[1..], [years[0] - 8; 3], "{report}");
    assert!(crate::harness::from_now(0).starts_with(&(years[1] - 2).to_string()), "{report}");
}

#[test]
fn a_node_from_the_site_admits_the_host_token_and_nobody_else() {
    let host = Host::with_site();
    host.install_site();
    assert!(host.read(FLAGS_FILE).contains("--web.external-url=https://203.0.113.20:9093"));
    assert!(host.install_site().contains("Nothing to change"));

    let installed = |name: &str| host.path("root/etc/tocsin").join(name).display().to_string();
    let mut node = Node::solo(&[]);
    for (flag, file) in [
        ("config.file", "alertmanager.yml"),
        ("web.config.file", "web.yml"),
        ("web.access-file", "access.yml"),
    ] {
        node.command.arg(format!("--{flag}={}", installed(file)));
    }
    node.start();
    node.wait_line("Listening on");

    let reload = |login: &str| {
        let mut command = tocsin();
        command.args(["amtool", "config", "reload", "--http.config.file", login]);
        command.arg(format!("--alertmanager.url=https://127.0.0.1:{}", node.port));
        command.output().expect("the binary runs")
    };
    let allowed = reload(&installed("host-login.yml"));
    assert!(allowed.status.success(), "{}", text(&allowed));

    let anonymous = host.put("etc/tocsin/anonymous.yml", "tls_config: {ca_file: ca.crt}");
    assert!(text(&reload(&anonymous)).contains("401"), "{}", text(&reload(&anonymous)));
}

#[test]
fn a_later_setup_keeps_what_was_edited_on_the_host() {
    let host = Host::with_site();
    host.install_site();
    let access = host.read("etc/tocsin/access.yml").replace("[admin]}", "[admin, ann]}");
    let edits = [
        ("etc/tocsin/access.yml", access.clone()),
        ("etc/tocsin/cluster.secret", "a-rotated-secret-of-more-than-32-bytes\n".to_owned()),
        ("etc/tocsin/web.yml", host.read("etc/tocsin/web.yml") + "# Mine.\n"),
        (CONFIG_FILE, host.read(CONFIG_FILE) + "# Mine.\n"),
    ];
    edits.iter().for_each(|(file, text)| drop(host.put(file, text)));
    let kept = ["ca.crt", "tocsin.key", "host.token"].map(|name| format!("etc/tocsin/{name}"));
    let before = (kept.each_ref().map(|file| host.read(file)), host.read("etc/tocsin/tocsin.crt"));

    host.site("site --nodes 203.0.113.10=node1.example", 0);
    let said = host.install_site();
    assert!(said.contains("secret stays") && said.contains("access.yml has edits"), "{said}");
    assert!(!host.site_file("calls").contains("systemctl restart"));
    assert_eq!(kept.each_ref().map(|file| host.read(file)), before.0);
    assert_ne!(host.read("etc/tocsin/tocsin.crt"), before.1);
    edits.iter().for_each(|(file, text)| assert_eq!(host.read(file), *text));

    host.site("site --nodes 203.0.113.12", 0);
    host.install_site();
    assert!(host.read(FLAGS_FILE).contains("--cluster.peer=203.0.113.12:9094"));
    let now = host.read("etc/tocsin/access.yml");
    let old_lines = now.lines().filter(|line| !line.contains("host-203.0.113.12"));
    assert_eq!(Vec::from_iter(old_lines), Vec::from_iter(access.lines()));
    assert_eq!(now.matches("host-203.0.113.12").count(), 2);
}

#[test]
fn the_folder_of_another_host_or_role_is_refused() {
    let host = Host::with_site();
    let folder = |name: &str| host.path(name).display().to_string();

    host.ends_with(&["node", "--site", &folder("site")], 1, "is not a host's folder");
    host.ends_with(&["node", "--site", &folder("site/hosts/203.0.113.11")], 1, "another host");
    host.ends_with(&["lb", "--site", &folder(OWN_FOLDER)], 1, "does not give this host the role");

    host.put(FLAGS_FILE, "ARGS=--web.config.file=mine.yml\n");
    host.ends_with(&["node", "--site", &folder(OWN_FOLDER)], 1, "TLS or logins of its own");

    host.site("site --balancers 203.0.113.10", 0);
    host.put("etc/tocsin/web.yml", "# The node's.");
    host.ends_with(&["lb", "--site", &folder(OWN_FOLDER)], 1, "move /etc/tocsin/web.yml away");
}

#[test]
fn a_folder_without_the_present_secrets_is_refused() {
    let host = Host::with_site();
    let folder = host.path(OWN_FOLDER).display().to_string();
    let token = host.path(OWN_FOLDER).join("host.token");

    fs::write(&token, "a-token-that-a-colleague-has-replaced\n").unwrap();
    host.site("site", 0);
    host.ends_with(&["node", "--site", &folder], 1, "lacks the host's present key or token");

    fs::remove_file(&token).unwrap();
    host.site("site", 0);
    host.ends_with(&["node", "--site", &folder], 1, "lacks the host's present key or token");
}

#[test]
fn a_site_takes_the_certificates_of_its_own_authority() {
    let host = Host::with_site();
    fs::create_dir(host.path("issued")).unwrap();
    for (from, to) in [
        ("ca.crt", "ca.crt"),
        ("tocsin.crt", "203.0.113.10.crt"),
        ("tocsin.key", "203.0.113.10.key"),
    ] {
        fs::copy(host.path(OWN_FOLDER).join(from), host.path("issued").join(to)).unwrap();
    }

    let unnamed = host.site("own --nodes 203.0.113.10=db.example --certificates issued", 1);
    assert!(unnamed.contains("db.example") && !host.path("own").exists(), "{unnamed}");

    host.site("own --nodes 203.0.113.10 --certificates issued", 0);
    host.site("own", 0);
    assert!(!host.path("own/ca.key").exists());
    assert_eq!(
        host.site_file("own/hosts/203.0.113.10/tocsin.crt"),
        host.site_file("issued/203.0.113.10.crt")
    );
    assert!(host.site("own --nodes 203.0.113.11", 1).contains("supply one with --certificates"));
}

#[test]
fn prometheus_sends_to_the_shared_address_or_else_to_every_balancer() {
    let host = Host::with_site();

    for (words, targets) in [
        ("site --balancers 203.0.113.11", r#"["203.0.113.20:9093", "203.0.113.11:9095"]"#),
        ("site --remove 203.0.113.20 --address Alerts.example", r#"["alerts.example:9095"]"#),
        ("site --remove 203.0.113.11 --balancers 203.0.113.21", r#"["alerts.example:9093"]"#),
    ] {
        host.site(words, 0);
        let settings = host.site_file("site/prometheus/prometheus.yml");

        assert!(settings.contains(&format!("- static_configs: [{{targets: {targets}}}]")));
    }
}

#[test]
fn balancers_with_one_address_share_a_port_that_never_moves() {
    let host = Host::with_site();
    let said = host.site("site --balancers 203.0.113.11 --address 203.0.113.25", 1);
    assert!(said.contains("203.0.113.20 would move from port 9093 to 9095"), "{said}");

    host.site("new --nodes n1 --balancers n1,lb2 --address 2001:db8::25", 0);
    host.site("new --remove n1 --nodes n2", 0);
    let config = host.site_file("new/hosts/lb2/lb.yml");
    assert!(config.contains(r#""[::]:9095""#) && config.contains(r#""[::]:8404""#), "{config}");
}

#[test]
fn files_that_were_copied_from_a_host_keep_no_removed_token_link_or_port() {
    let host = Host::with_site();
    let write = |name: &str, text: String| fs::write(host.path(name), text).expect("written");
    let access = host.site_file("site/hosts/203.0.113.10/access.yml");
    write("site/access.yml", access.replace("[host-203.0.113.11]", "['host-203.0.113.11']"));
    write("site/tocsin-node", host.site_file("site/hosts/203.0.113.10/tocsin-node"));

    host.site("site --remove 203.0.113.11 --balancers 203.0.113.10", 0);
    assert!(!host.site_file("site/hosts/203.0.113.10/access.yml").contains("203.0.113.11"));

    write("site/lb.yml", host.site_file("site/hosts/203.0.113.10/lb.yml"));
    host.site("site", 0);
    assert!(!host.site_file("site/hosts/203.0.113.20/lb.yml").contains("9095"));

    let said = host.site("site --remove 203.0.113.20", 1);
    assert!(said.contains("delete --web.external-url from site/tocsin-node"), "{said}");
}

#[test]
fn a_new_user_inherits_no_grant_of_a_deleted_one() {
    let host = Host::with_site();
    let web = host.site_file("site/web.yml");
    host.site("site --add-user สุดา=admin", 0);
    fs::write(host.path("site/web.yml"), web).expect("written");

    host.site("site --add-user สุดา=viewer", 0);

    let access = host.site_file("site/access.yml");
    let grants = Vec::from_iter(access.lines().filter(|line| line.contains("สุดา")));
    assert!(matches!(grants[..], [grant] if grant.contains("[viewer]")), "{access}");
}

#[test]
fn a_changed_login_reaches_a_host_whose_logins_were_not_edited() {
    let host = Host::with_site();
    let installed = || host.read("etc/tocsin/web.yml") + &host.read("etc/tocsin/access.yml");
    host.install_site();
    let first = installed();
    let certificate = host.read("etc/tocsin/tocsin.crt");

    host.site("site --add-user ann=responder", 0);
    assert!(!host.install_site().contains("has edits"));
    assert!(installed().contains(r#"{roles: [responder], users: ["ann"]}"#), "{}", installed());
    assert!(host.site("site --add-user ann=admin", 1).contains("already has the user"));

    host.site("site --remove-user ann", 0);
    host.install_site();
    assert_eq!((installed(), host.read("etc/tocsin/tocsin.crt")), (first.clone(), certificate));

    assert!(!host.site("site --set-password admin", 0).contains("warning"));
    host.install_site();
    assert_eq!(host.site_file("site/admin.password").trim(), PASSWORD);
    assert_ne!(installed(), first);
}

#[test]
fn a_password_file_that_disagrees_with_its_hash_is_named_and_neither_changes() {
    let host = Host::with_site();
    let web = host.site_file("site/web.yml");
    fs::write(host.path("site/admin.password"), "other\n").unwrap();

    let said = host.site("site", 0);

    assert!(said.contains("warning: site/admin.password is not the password"), "{said}");
    assert!(!said.contains("with the password in"), "{said}");
    assert_eq!(host.site_file("site/web.yml"), web);
    assert_eq!(host.site_file("site/admin.password"), "other\n");
}

#[test]
fn a_removed_host_returns_from_no_file_that_was_copied_back() {
    let host = Host::with_site();
    host.install_site();
    fs::write(host.path("site/access.yml"), host.read("etc/tocsin/access.yml")).unwrap();
    fs::write(host.path("site/tocsin-node"), host.read(FLAGS_FILE)).unwrap();

    let said = host.site("site --remove 203.0.113.11", 0);
    host.site("site --nodes 203.0.113.12", 0);
    host.install_site();

    assert!(
        ["Before you apply", "cluster forget", "rotate_secret"].iter().all(|it| said.contains(it))
    );
    assert!(!host.path("site/hosts/203.0.113.11").exists());
    for text in [
        host.read(FLAGS_FILE),
        host.read("etc/tocsin/access.yml"),
        host.site_file("site/hosts/203.0.113.10/tocsin-node"),
        host.site_file("site/hosts/203.0.113.20/lb.yml"),
        host.site_file("site/inventory/hosts.yml"),
    ] {
        assert!(!text.contains("203.0.113.11"), "{text}");
    }
}

#[test]
fn a_site_with_another_authority_is_refused_until_it_also_has_the_hosts() {
    let host = Host::with_site();
    host.install_site();
    fs::remove_dir_all(host.path("site")).unwrap();
    host.site(&format!("site {HOSTS}"), 0);
    let folder = host.path(OWN_FOLDER).display().to_string();

    host.ends_with(&["node", "--site", &folder], 1, "another CA");

    let both = host.site_file("site/ca.crt") + &host.read("etc/tocsin/ca.crt");
    fs::write(host.path("site/ca.crt"), &both).unwrap();
    host.site("site", 0);
    host.install_site();
    assert_eq!(host.read("etc/tocsin/ca.crt"), both);

    host.put("var/lib/tocsin-setup/site-revision", "2030-01-01T00:00:00Z");
    host.ends_with(&["node", "--site", &folder], 1, "the playbook site manages this host");
}

#[test]
fn an_open_node_gets_https_links_and_advice_with_sudo() {
    let host = Host::with_site();
    host.succeeds(&["--", "--web.external-url=http://alerts.example:9093"]);

    let said = host.install_site();

    assert!(host.read(FLAGS_FILE).contains("--web.external-url=https://alerts.example:9093"));
    assert!(said.contains("sudo tocsin amtool config reload"), "{said}");
}

#[test]
fn bad_input_changes_no_site() {
    let host = Host::with_site();
    let before = host.site_file("site/site.yml");

    assert!(host.site("site --nodes node3:9093", 1).contains("without a port"));
    assert!(host.site("site --nodes ../node3", 1).contains("neither a host name"));
    assert!(host.site("new --balancers lb1", 1).contains("the site has no node"));
    assert!(host.site("site --nodes a,b,c,d,e,f", 1).contains("at most 7 nodes"));
    assert!(host.site("site --remove node3", 1).contains("has no host node3"));
    assert!(host.site("site --add-user ann=boss", 1).contains("NAME=responder"));
    assert!(host.site("site --remove-user ann", 1).contains("it has admin, prometheus"));
    assert!(host.site("root --nodes node1", 1).contains("has other files"));
    assert_eq!(host.site_file("site/site.yml"), before);
}

#[test]
fn a_first_setup_with_logins_and_peers_demands_a_secret() {
    let host = Host::debian();
    host.put("etc/tocsin/access.yml", "grants: [{roles: [viewer], anonymous: true}]");
    let secret = host.put("secret", "a-secret-that-has-more-than-32-bytes\n");
    let peers = ["--cluster-peers", "203.0.113.11"];
    let logins = ["--", "--web.access-file=/etc/tocsin/access.yml"];

    host.ends_with(&[&peers[..], &logins].concat(), 1, "a cluster with logins needs a secret");
    assert!(!host.path("active").exists());
    host.succeeds(&[&peers[..], &["--cluster-secret-file", &secret], &logins].concat());
}

#[test]
fn a_later_fallback_replaces_only_its_receiver_and_other_dropped_values_are_named() {
    let host = Host::debian();
    let receiver = |name| format!("{{name: {name}, webhook_configs: [{{url: 'http://{name}/'}}]}}");
    let receivers = ["a", "b", "c"].map(receiver).join(", ");
    host.put(CONFIG_FILE, &format!("route: {{receiver: a}}\nreceivers: [{receivers}]\n"));
    let deny = "--receivers.deny-cidr=10.0.0.0/8";
    host.succeeds(&["--", "--notify.fallback=a=b", "--notify.fallback=b=a", deny]);

    let said = host.succeeds(&["--", "--notify.fallback=b=c", "--receivers.deny-cidr=fc00::/7"]);

    let flags = host.read(FLAGS_FILE);
    assert!(flags.contains(" --notify.fallback=a=b --notify.fallback=b=c --receivers"), "{flags}");
    assert!(said.contains(&format!("{deny} is dropped")), "{said}");
}
