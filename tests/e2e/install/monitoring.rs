//! The rules and dashboards that watch Tocsin: every metric that they name is there, and every alert has its page.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::harness::node::Node;
use crate::harness::prometheus::Prometheus;
use crate::harness::tocsin::{Topology, tocsin};
use crate::harness::{eventually, free_port, http};
use tocsin_testkit::Process;

const EXPIRY: &str = "tocsin_certificate_expiry_timestamp_seconds";
const WARNING: &str = "tocsin_certificate_warning_timestamp_seconds";

fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(repository(path)).expect("readable")
}

/// The names of metrics in a text, without the endings of histograms.
fn named(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    let prefixes = ["alertmanager_", "tocsin_", "haproxy_", "process_"];
    words
        .filter(|word| prefixes.iter().any(|prefix| word.starts_with(prefix)))
        .map(|word| {
            let ends = ["_bucket", "_sum", "_count"];
            let stem = ends.iter().find_map(|end| word.strip_suffix(end)).unwrap_or(word);
            stem.to_owned()
        })
        .collect()
}

/// The families that a server has.
fn families(port: u16) -> BTreeSet<String> {
    let text = http::get(port, "/metrics").expect("an answer").body;
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    types.filter_map(|line| line.split(' ').next()).map(str::to_owned).collect()
}

#[test]
fn every_metric_that_is_watched_exists() {
    let config = "route: {receiver: a}\nreceivers: [{name: a}]\n";
    let topology = Topology::start(config, &[], "1s");
    let mut there = families(topology.nodes[0].port);
    // The balancer has this one once a node has told it of the others.
    there.extend(eventually("the balancer knows the nodes", Duration::from_secs(30), || {
        Some(families(topology.stats)).filter(|names| names.contains("tocsin_lb_peer_members"))
    }));
    let metrics = http::get(topology.nodes[0].port, "/metrics").expect("an answer").body;
    let degraded = metrics.split("tocsin_write_degraded_total{why=\"").skip(1);
    let causes: Vec<_> = degraded.filter_map(|rest| rest.split('"').next()).collect();
    assert!(!causes.is_empty(), "{metrics}");
    for cause in causes {
        assert!(
            read("docs/guides/runbooks.md").contains(&format!("`{cause}`")),
            "no cause {cause}"
        );
    }
    // Only with TLS; below.
    there.extend([EXPIRY, WARNING].map(str::to_owned));
    for file in
        ["prometheus/rules.yml", "grafana/tocsin-nodes.json", "grafana/tocsin-balancer.json"]
    {
        let wanted = named(&read(&format!("packaging/{file}")));
        assert!(wanted.len() > 10, "{wanted:?}");
        let missing: Vec<_> = wanted.difference(&there).collect();
        assert!(missing.is_empty(), "{file}: {missing:?}");
    }
}

/// With a range query, a tile keeps the last value of a series that has ended.
#[test]
fn tiles_show_the_present_value() {
    for name in ["nodes", "balancer"] {
        let text = read(&format!("packaging/grafana/tocsin-{name}.json"));
        let dashboard: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        let panels = dashboard["panels"].as_array().expect("panels");

        let tiles = Vec::from_iter(panels.iter().filter(|panel| panel["type"] == "stat"));
        assert!(!tiles.is_empty(), "{name}");
        for tile in tiles {
            assert_eq!(tile["targets"][0]["instant"], true, "{}", tile["title"]);
        }
    }
}

#[test]
fn rules_are_accepted_and_every_alert_has_a_page() {
    let rules = repository("packaging/prometheus/rules.yml");
    for (what, file) in [("check", rules), ("test", repository("tests/golden/rules.yml"))] {
        let checked = Command::new("promtool").args([what, "rules"]).arg(&file).output();
        let checked = checked.expect("promtool of Debian's prometheus");
        assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
    }
    let pages = read("docs/guides/runbooks.md");
    let rules = read("packaging/prometheus/rules.yml");
    let alerts: Vec<_> = rules.lines().filter_map(|l| l.trim().strip_prefix("- alert: ")).collect();
    assert!(alerts.len() > 15, "{alerts:?}");
    for alert in alerts {
        assert!(
            pages.contains(&format!("\n## {alert}\n")),
            "docs/guides/runbooks.md has no {alert}"
        );
    }
    // | `metric` | on | when | alert |
    let table = read("docs/reference/metrics.md");
    let rows = table.lines().filter_map(|row| row.strip_circumfix("| `", " |"));
    let rows: Vec<_> = rows.filter(|row| row.matches(" | ").count() == 3).collect();
    assert!(rows.len() > 10, "{rows:?}");
    for row in rows {
        let metric = row.split(['`', '{']).next().unwrap_or_default();
        let alert = row.rsplit(" | ").next().unwrap_or_default();
        let mut rules = rules.split("- alert: ").skip(1);
        let watched = rules.any(|rule| rule.starts_with(alert) && rule.contains(metric));
        assert!(watched, "docs/reference/metrics.md: {alert} does not watch {metric}");
    }
}

/// A certificate that ends in 2040, and its key, as PEM files.
fn certificate(directory: &Path) {
    let mut params = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
    params.not_after = rcgen::date_time_ymd(2040, 1, 1);
    let key = rcgen::KeyPair::generate().expect("a key");
    let pem = params.self_signed(&key).expect("signed").pem();
    std::fs::write(directory.join("c.pem"), pem).expect("writable");
    std::fs::write(directory.join("k.pem"), key.serialize_pem()).expect("writable");
}

#[test]
fn end_of_certificates_is_a_metric() {
    let tls = "tls_server_config: {cert_file: c.pem, key_file: k.pem, client_ca_file: c.pem, client_auth_type: RequireAndVerifyClientCert}\ntls_client_config: {cert_file: c.pem, key_file: k.pem, ca_file: c.pem}\n";
    let config = "route: {receiver: a}\nreceivers: [{name: a}]\n";
    let mut node = Node::without_flags(&[("am.yml", config), ("cluster.yml", tls)]);
    certificate(node.directory.path());
    node.command
        .args(["node", &node.web_flag(), "--config.file=am.yml", "--storage.path=data"])
        .args(["--cluster.tls-config=cluster.yml", "--cluster.listen-address=127.0.0.1:0"]);
    node.start();

    let here = node.directory.path();
    let stats = free_port();
    let lb = format!(
        "frontends: [{{name: f, bind: ['127.0.0.1:{}'], tls: {{cert_file: {0}/c.pem, key_file: {0}/k.pem}}}}]\n",
        here.display()
    )
    .replacen(&format!("127.0.0.1:{}", here.display()), &format!("127.0.0.1:{}", free_port()), 1);
    std::fs::write(here.join("lb.yml"), lb).expect("writable");
    let _balancer = Process::start(
        "balancer",
        tocsin()
            .current_dir(here)
            .args(["lb", "--config.file=lb.yml", "--admin.socket="])
            .arg(format!("--backend=127.0.0.1:{}", node.port))
            .arg(format!("--stats.listen-address=127.0.0.1:{stats}")),
    );

    let end = 2_208_988_800.0;
    let metrics = |port| [(port, EXPIRY, end), (port, WARNING, end - 14.0 * 86_400.0)];
    for (port, metric, expected) in [node.port, stats].into_iter().flat_map(metrics) {
        let line = eventually("the metric is there", Duration::from_secs(60), || {
            let text = http::get(port, "/metrics").ok()?.body;
            text.lines().find(|line| line.starts_with(metric)).map(str::to_owned)
        });
        let value: f64 = line.split(' ').next_back().expect("a value").parse().expect("a number");
        assert!((value - expected).abs() < 0.5 && line.contains("c.pem\"}"), "{line}");
    }
}

#[test]
fn prometheus_stores_native_histograms() {
    let topology = Topology::start("route: {receiver: a}\nreceivers: [{name: a}]\n", &[], "1s");
    let port = topology.nodes[0].port;
    for _ in 0..7 {
        assert_eq!(http::get(port, "/api/v2/receivers").expect("an answer").status, 200);
    }
    let prometheus = Prometheus::scraping(port, port, 0, "--enable-feature=native-histograms");
    let value =
        |query: &str| eventually(query, Duration::from_secs(60), || prometheus.value(query));
    let times = r#"alertmanager_http_request_duration_seconds{handler="/api/v2/receivers"}"#;
    assert_eq!(value(&format!("histogram_count({times})")), 7.0);
    let mean = value(&format!("histogram_sum({times})")) / 7.0;
    let [least, most] = [0, 1].map(|part| value(&format!("histogram_quantile({part}, {times})")));
    assert!(least <= mean && mean <= most, "{least} {mean} {most}");
    // A gauge, a counter, a summary and a histogram that is not native.
    assert_eq!(value("alertmanager_config_last_reload_successful"), 1.0);
    assert_eq!(value(r#"promhttp_metric_handler_requests_total{code="500"}"#), 0.0);
    assert_eq!(value("count(alertmanager_nflog_gc_duration_seconds_count)"), 1.0);
    assert_eq!(value(r#"count(tocsin_wal_fsync_seconds_bucket{le="+Inf"})"#), 1.0);
}
