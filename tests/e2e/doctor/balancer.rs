//! Faults that only the balancer sees, and nodes behind a login.

use std::io::Write as _;
use std::process::Stdio;

use tocsin_testkit::{Alertmanager, Issued};

use super::site::{ADMIN_TOKEN, Site, is_healthy, shows, url};
use crate::harness::http;

fn password_hash(site: &Site, password: &str) -> String {
    let mut command = site.command(&["secret", "hash"]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    writeln!(child.stdin.take().expect("piped"), "{password}").expect("it reads");

    String::from_utf8(child.wait_with_output().expect("it ends").stdout).expect("text")
}

#[test]
fn mistakes_in_the_balancers_file_are_named_at_every_address() {
    let mut site = Site::new(2);
    site.start();
    let ports = [site.stats, site.frontend, site.nodes[1].port];

    site.restart_balancer(2, "path: /health", "");
    site.finds(site.frontend, "no_server", "503");
    site.finds(site.stats, "check_path", "/health returned L7STS/404");
    ports.iter().for_each(|port| site.finds(*port, "check_path", "n0"));

    site.restart_balancer(1, "", "");
    ports.iter().for_each(|port| site.finds(*port, "member_not_listed", "n1"));

    site.restart_balancer(2, "", "");
    site.wait_healthy();

    site.write("lb.yml", "backends: [");
    site.balancer.as_ref().expect("it runs").signal("HUP");
    ports.iter().for_each(|port| site.finds(*port, "reload_failed", "balancer"));
}

#[test]
fn nodes_behind_a_login_are_unknown_without_credentials_and_sign_in() {
    let mut site = Site::new(1);
    site.write("web.yml", &format!("basic_auth_users:\n  ann: {}", password_hash(&site, "xyzzy")));
    site.restart(0, &["--web.config.file=web.yml"]);
    site.finds(site.nodes[0].port, "status_unknown", "401");

    site.restart_balancer(1, "", "");
    site.finds(site.stats, "check_unauthorized", "health_check.expect");

    site.restart_balancer(1, "expect: [200, 401]", "");
    site.finds(site.stats, "status_unknown", "viewer_credentials_file");
    site.wait_for(&[&url(site.stats)], |report| (report["verdict"] == "unknown").then_some(()));

    site.write("viewer", "ann:xyzzy\n");
    site.write("admin.yml", &format!("authorization: {{credentials: {ADMIN_TOKEN}}}"));
    site.restart_balancer(1, "expect: [200, 401]", "viewer_credentials_file: viewer");
    let stats = url(site.stats);
    let frontend = format!("http://ann:xyzzy@127.0.0.1:{}", site.frontend);
    for arguments in [&[&*stats, "--http.config.file=admin.yml"][..], &[&frontend]] {
        let report = site.wait_for(arguments, |report| is_healthy(report).map(|()| report.clone()));
        assert_eq!(report["members"][0]["process"]["flags"]["--web.config.file"], "web.yml");
        assert!(!report.to_string().contains("xyzzy"), "{report}");
    }

    site.finds(site.stats, "status_unknown", "after sign-in");
    shows(site.stats, "/stats", "Firing</dt><dd>unknown<");
    let form = format!("token={ADMIN_TOKEN}");
    let signed_in = http::request(site.stats, "POST", "/stats", &[], &form).expect("answers");
    let cookie = signed_in.header("set-cookie").and_then(|text| text.split(';').next()).unwrap();
    for (path, name) in [("/stats", ">n0<"), ("/api/v2/status/health", "\"n0\"")] {
        let get =
            |headers: &[_]| http::request(site.stats, "GET", path, headers, "").expect("answers");
        assert!(!get(&[]).body.contains(name));
        assert!(get(&[("Cookie", cookie)]).body.contains(name));
    }
}

#[test]
fn a_server_without_a_report_is_not_healthy() {
    let mut site = Site::new(1);
    site.finds(site.stats, "status_unknown", "refused");

    let alertmanager = Alertmanager::start("route: {receiver: r}\nreceivers: [{name: r}]\n");
    site.nodes[0].port = alertmanager.address.port();
    site.restart_balancer(1, "", "");
    site.finds(site.frontend, "status_unknown", "not Tocsin");
    site.finds(site.stats, "status_unknown", "Alertmanager serves no");
}

#[test]
fn a_client_certificate_only_for_servers_fails_a_reload_and_is_named_after_a_start() {
    use rcgen::ExtendedKeyUsagePurpose::ServerAuth;
    const PROBLEM: &str = "lb.crt lacks the extended key usage clientAuth";

    let mut site = Site::new(1);
    let ca = Issued::ca("ca", |_| {});
    let issue = |site: &Site, name: &str, usages| {
        let issued = ca.sign("127.0.0.1", |params| params.extended_key_usages = usages);
        site.write(&format!("{name}.key"), &issued.key.serialize_pem());
        site.write(&format!("{name}.crt"), &issued.pem());
    };

    issue(&site, "node", vec![ServerAuth]);
    issue(&site, "lb", Vec::new());
    site.write("ca.crt", &ca.pem());
    site.write(
        "web.yml",
        "tls_server_config: {cert_file: node.crt, key_file: node.key, client_ca_file: ca.crt, \
         client_auth_type: RequireAndVerifyClientCert}",
    );
    let config = format!(
        "frontends: [{{bind: ['127.0.0.1:{}']}}]\n\
         backends: [{{connection: server-close, health_check: {{interval: 2s}}, servers: \
         [{{address: '127.0.0.1:{}', \
         tls: {{ca_file: ca.crt, cert_file: lb.crt, key_file: lb.key}}}}]}}]\n",
        site.frontend, site.nodes[0].port,
    );
    site.restart(0, &["--web.config.file=web.yml"]);
    site.restart_balancer_with(&config);
    shows(site.frontend, "/-/healthy", "OK");

    issue(&site, "lb", vec![ServerAuth]);
    site.balancer.as_ref().expect("it runs").signal("HUP");
    site.finds(site.stats, "reload_failed", PROBLEM);
    shows(site.frontend, "/-/healthy", "OK");

    let check = site.command(&["lb", "--config.file=lb.yml", "--config.check"]).output();
    let check = check.expect("the check runs");
    assert!(check.status.success(), "{check:?}");
    assert!(String::from_utf8_lossy(&check.stderr).contains(PROBLEM), "{check:?}");

    site.restart_balancer_with(&config);
    site.finds(site.stats, "server_down", PROBLEM);
}
