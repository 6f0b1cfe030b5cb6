//! Faults of single nodes, and differences between nodes.

use jiff::Timestamp;
use serde_json::json;
use tocsin_testkit::Issued;

use super::site::{Site, has, is_healthy, shows, url};
use crate::harness::sink::Sink;
use crate::harness::tocsin::firing;
use crate::harness::{from_now, http, libfaketime};

fn config(webhook: &str) -> String {
    format!(
        "route:\n  receiver: ops\n  group_wait: 0s\n  group_interval: 1s\n  \
         routes: [{{matchers: [alertname=Later], group_wait: 1h}}]\n\
         receivers: [{{name: ops, webhook_configs: [{{url: '{webhook}'}}]}}]\n"
    )
}

/// Gives the nodes these files, and returns the warnings of the reload.
fn reload(site: &Site, files: [&str; 2]) -> String {
    site.write("n0.yml", files[0]);
    site.write("n1.yml", files[1]);

    let output = site.amtool(&["config", "reload"]);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn a_rolling_restart_leaves_no_finding_unless_flags_or_clocks_differ() {
    let mut site = Site::new(3);
    site.start();

    site.restart(
        0,
        &["--silences.max-duration=48h", "--alerts.max-alerts=9", "--notify.max-delay=5m"],
    );
    site.wait_for(&[&url(site.stats)], |report| {
        has(report, "flags_differ", "2d on n0; 0s on n1 and n2")?;
        has(report, "flags_differ", "--alerts.max-alerts")?;
        has(report, "flags_differ", "--notify.max-delay")
    });

    for (index, delay) in ["2h", "120m", "7200s"].into_iter().enumerate() {
        site.restart(index, &[&format!("--notify.max-delay={delay}")]);
        shows(site.nodes[index].port, "/-/ready", "OK");
    }
    site.wait_healthy();

    let library = libfaketime();
    let ahead = [("LD_PRELOAD", &*library), ("FAKETIME", "+10m"), ("DONT_FAKE_MONOTONIC", "1")];
    site.restart_with(2, &[], &ahead);
    site.finds(site.stats, "clock_skew", "The clock of n2 is ahead");
}

#[test]
fn different_files_and_a_failed_reload_are_named() {
    let mut site = Site::new(2);
    site.start();
    let sink = Sink::start();
    let good = config(&sink.url());

    let warning = reload(&site, [&good, &config(&format!("{}new", sink.url()))]);
    assert!(warning.contains("secrets") && !warning.contains("different config"), "{warning}");
    site.finds(site.stats, "secrets_differ", "one value on n0; another on n1");

    reload(&site, [&good, &good.replace("1h", "2h")]);
    site.finds(site.stats, "config_differs", "on n1");

    site.write("n1.yml", "route: [");
    http::request(site.nodes[1].port, "POST", "/-/reload", &[], "").expect("answers");
    site.finds(site.nodes[0].port, "reload_failed", "n1.yml:");

    let same = format!("# Only the spelling differs.\n{}", good.replace('\'', "\""));
    assert_eq!(reload(&site, [&good, &same]), "");
    site.wait_healthy();
}

#[test]
fn a_failing_receiver_shows_everywhere_and_no_node_leaves_the_rotation() {
    let mut site = Site::new(2);
    site.start();
    let sinks = [Sink::refusing(), Sink::start()];
    let [failing, working] = sinks.each_ref().map(|sink| config(&sink.url()));
    let tile = |name, count| shows(site.stats, "/stats", &format!("{name}</dt><dd>{count}<"));

    reload(&site, [&failing, &failing]);
    let node = site.nodes[1].port;
    let alerts = json!([firing("A"), firing("B"), firing("Later")]).to_string();
    assert_eq!(http::post_json(node, "/api/v2/alerts", &alerts).expect("answers").status, 200);
    site.finds(site.stats, "receiver_failing", "2 alerts are not delivered");

    for (port, path) in [(node, "/alerts"), (node, "/status"), (site.stats, "/stats")] {
        shows(port, path, "Notifications to ops (webhook) are failing.");
        shows(port, "/metrics", r#"tocsin_findings{code="receiver_failing",severity="error"} 1"#);
    }
    shows(site.stats, "/stats", r#"verdict down" role="status">Unhealthy: 1 problem found.</p>"#);
    shows(site.stats, "/stats", &format!("<a href=\"{}/\">n1</a>", url(node)));
    shows(site.stats, "/stats", ">Alerts are arriving.<");
    shows(site.stats, "/stats", ">Notifications are failing.<");
    for (name, count) in [("Firing", 3), ("Pending", 1), ("Failing", 2)] {
        tile(name, count);
    }

    let page = format!("{}/stats", url(site.stats));
    let text = site.command(&["doctor", &page]).output().expect("it runs").stdout;
    let text = String::from_utf8_lossy(&text);
    for part in ["\nERROR receiver_failing: ", "\n  Cause: ", "\n  Remedy: ", "\nUnhealthy: "] {
        assert!(text.contains(part), "{text}");
    }

    reload(&site, [&working, &working]);
    site.wait_healthy();
    shows(site.stats, "/stats", ">All due alerts are delivered; 0 muted, 1 waiting.<");
    tile("Failing", 0);
}

#[test]
fn the_certificate_in_use_is_named_until_it_is_renewed() {
    let mut site = Site::new(1);
    let ca = Issued::ca("ca", |_| {});
    let issue = |site: &Site, days: i64| {
        let end: Timestamp = from_now(days * 86_400).parse().expect("a time");
        let end = rcgen::date_time_ymd(1970, 1, 1) + end.as_duration().unsigned_abs();
        let issued = ca.sign("localhost", |params| params.not_after = end);
        site.write("tls.key", &issued.key.serialize_pem());
        site.write("tls.crt", &issued.pem());
    };

    issue(&site, 2);
    site.write("ca.crt", &ca.pem());
    site.write("client.yml", "tls_config: {ca_file: ca.crt, server_name: localhost}");
    site.write("web.yml", "tls_server_config: {cert_file: tls.crt, key_file: tls.key}");
    site.restart(0, &["--web.config.file=web.yml"]);
    site.restart_balancer_with(&format!(
        "frontends: [{{bind: ['127.0.0.1:{}'], tls: {{cert_file: tls.crt, key_file: tls.key}}}}]\n\
         backends: [{{health_check: {{interval: 300ms}}, servers: [{{address: '127.0.0.1:{}', \
         tls: {{ca_file: ca.crt, server_name: localhost}}}}]}}]\n",
        site.frontend, site.nodes[0].port,
    ));
    site.finds(site.stats, "certificate_expiring", "of n0 expires soon");

    site.write("tls.crt", "not a certificate");
    site.wait_for(&[&url(site.stats)], |report| {
        has(report, "credentials_invalid", "web port of n0")?;
        has(report, "certificate_expiring", "of n0 expires soon")
    });

    issue(&site, 90);
    site.finds(site.stats, "certificate_expiring", "of the balancer expires soon");

    site.balancer.as_ref().expect("it runs").signal("HUP");
    let frontend = format!("https://127.0.0.1:{}", site.frontend);
    site.wait_for(&[&frontend], |report| has(report, "status_unknown", "tls_config"));
    site.wait_for(&[&frontend, "--http.config.file=client.yml"], is_healthy);

    site.write("n0.secret", "short");
    site.finds(site.stats, "credentials_invalid", "cluster port of n0");
}

#[test]
fn a_lapsing_ca_is_named_unless_its_file_has_a_successor() {
    let mut site = Site::new(1);
    let end: Timestamp = from_now(86_400).parse().expect("a time");
    let end = rcgen::date_time_ymd(1970, 1, 1) + end.as_duration().unsigned_abs();
    let lapsing = Issued::ca("lapsing", |params| params.not_after = end);
    let issued = lapsing.sign("localhost", |_| {});
    site.write("tls.key", &issued.key.serialize_pem());
    site.write("tls.crt", &issued.pem());

    let ca_files = ["node-clients.crt", "lb-clients.crt", "lb-servers.crt"];
    ca_files.iter().for_each(|file| site.write(file, &lapsing.pem()));
    site.write(
        "web.yml",
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key, \
         client_ca_file: node-clients.crt, client_auth_type: VerifyClientCertIfGiven}",
    );
    site.restart(0, &["--web.config.file=web.yml"]);
    site.restart_balancer_with(&format!(
        "frontends: [{{bind: ['127.0.0.1:{}'], tls: {{cert_file: tls.crt, key_file: tls.key, \
         client_ca: lb-clients.crt, verify: optional}}}}]\n\
         backends: [{{health_check: {{interval: 300ms}}, servers: [{{address: '127.0.0.1:{}', \
         tls: {{ca_file: lb-servers.crt, server_name: localhost}}}}]}}]\n",
        site.frontend, site.nodes[0].port,
    ));

    // A balancer that verifies clients hides the nodes' findings on its stats port.
    site.write("client.yml", "tls_config: {insecure_skip_verify: true}");
    let node = format!("https://127.0.0.1:{}", site.nodes[0].port);
    let doctor = [&node, "--http.config.file=client.yml"];
    for file in ca_files {
        site.wait_for(&doctor, |report| has(report, "certificate_expiring", file));
    }

    let bundle = lapsing.pem() + &Issued::ca("successor", |_| {}).pem();
    ca_files.iter().for_each(|file| site.write(file, &bundle));
    site.balancer.as_ref().expect("it runs").signal("HUP");
    site.wait_for(&doctor, is_healthy);
}

#[test]
fn differing_logins_are_a_warning_whatever_their_order_and_salt() {
    let [ann, bob] = ["a", "b"].map(|digit| format!("sha256:{}", digit.repeat(64)));
    let access = format!(
        "tokens: {{ann: '{ann}', bob: '{bob}'}}\n\
         grants: [{{roles: [admin], tokens: [ann, bob]}}, {{roles: [viewer], anonymous: true}}]"
    );
    let reordered = format!(
        "# The same grants.\n\
         grants: [{{roles: [viewer], anonymous: true}}, {{roles: [admin], tokens: [bob]}}, \
         {{roles: [admin], tokens: [ann]}}]\ntokens: {{bob: '{bob}', ann: '{ann}'}}"
    );
    let hash = "$2b$04$EuYWkSc3zHrNVgvPQsyUj.bV.n0UFIiERoHi7KpHx4f6LX52lvh2.";
    let web = format!("basic_auth_users: {{eve: '{hash}'}}");
    let salted = web.replace("EuYW", "AAAA");

    let mut site = Site::new(2);
    site.start();
    for (index, access, web) in [(0, &access, &web), (1, &reordered, &salted)] {
        site.write(&format!("access{index}.yml"), access);
        site.write(&format!("web{index}.yml"), web);
        let access_flag = format!("--web.access-file=access{index}.yml");
        site.restart(index, &[&access_flag, &format!("--web.config.file=web{index}.yml")]);
    }

    let port = site.nodes[0].port;
    for (file, original, changed) in [
        ("access0.yml", &access, access.replace("[ann, bob]", "[ann]")),
        ("access0.yml", &access, access.replace(&bob, &bob.replace('b', "c"))),
        ("web0.yml", &web, web.replace("eve", "mallory")),
        ("web0.yml", &web, format!("{web}\nread_only_users: [eve]")),
    ] {
        site.wait_for(&[&url(port)], is_healthy);
        site.write(file, &changed);
        site.finds(port, "logins_differ", "on n0; another on n1");
        site.write(file, original);
    }
}

#[test]
fn a_refused_write_of_another_website_is_a_note_on_every_node() {
    let mut site = Site::new(2);
    site.start();
    site.wait_healthy();
    let [asked, other] = [0, 1].map(|index| site.nodes[index].port);

    for (method, origin, status) in
        [("POST", "http://karma.example:8080", 403), ("GET", "http://reader.example", 200)]
    {
        let response = http::request(asked, method, "/api/v2/silences", &[("Origin", origin)], "");
        assert_eq!(response.expect("responds").status, status);
    }

    for port in [asked, other, site.stats] {
        let report = site.wait_for(&[&url(port)], |report| {
            (report["findings"][0]["code"] == "origin_refused").then(|| report.clone())
        });

        assert_eq!(report["findings"][0]["subject"], "http://karma.example:8080");
        assert_eq!(report["verdict"], "healthy");
    }

    shows(other, "/status", "allow only an origin that you know");
    assert!(!http::get(other, "/alerts").expect("responds").body.contains("karma.example"));
}

#[test]
fn a_much_smaller_memory_budget_is_reported() {
    let mut site = Site::new(2);
    let port = site.nodes[0].port;
    site.restart(0, &["--memory.limit=1GiB"]);
    site.restart(1, &["--memory.limit=128MiB"]);

    site.finds(port, "memory_budgets_differ", "128 MiB on n1");
}
