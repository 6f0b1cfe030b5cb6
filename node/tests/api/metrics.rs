//! Every metric of upstream's moves when its cause occurs: two nodes do everything that is counted, and what is zero
//! everywhere afterwards must be in the list of what cannot happen here.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::time::Duration;

use serde_json::json;
use tocsin_testkit::{Reply, Server};
use tokio::time::Instant;

use crate::{
    client::{get, post},
    node::Node,
};

/// What upstream counts and does not happen here, and why.
const STILL: &[(&str, &str)] = &[
    (
        "alertmanager_dispatcher_aggregation_group_creation_given_up_total",
        "groups are made under one lock, at the first try",
    ),
    ("alertmanager_dispatcher_aggregation_group_creation_retries_total", "the same"),
    (
        "alertmanager_dispatcher_aggregation_group_limit_reached_total",
        "no flag of upstream's sets that limit",
    ),
    (
        "alertmanager_nflog_gossip_messages_propagated_total",
        "every node pushes to all others, none relays",
    ),
    ("alertmanager_silences_gossip_messages_propagated_total", "the same"),
    (
        "alertmanager_oversize_gossip_message_duration_seconds",
        "no message is too large for a connection",
    ),
    ("alertmanager_oversized_gossip_message_dropped_total", "the same"),
    ("alertmanager_oversized_gossip_message_failure_total", "the same"),
    ("alertmanager_oversized_gossip_message_sent_total", "the same"),
    (
        "alertmanager_silences_gc_errors_total",
        "forgetting is a removal from a table, which cannot fail",
    ),
    ("alertmanager_silences_query_errors_total", "looking at a table cannot fail"),
];

/// What only moves for a moment, when a name begins to lead elsewhere, or when a peer is frozen or cut off in the middle of
/// a message, as tests/faults does.
const FLEETING: &[&str] = &[
    "alertmanager_cluster_health_score",
    "alertmanager_cluster_messages_pruned_total",
    "alertmanager_cluster_messages_queued",
    "alertmanager_cluster_peers_update_total",
    "alertmanager_cluster_refresh_join_total",
    "alertmanager_tls_transport_read_errors_total",
    "alertmanager_tls_transport_write_errors_total",
];

/// The largest value of each family, by name.
fn largest(text: &str, into: &mut BTreeMap<String, f64>) {
    for line in text.lines().filter(|line| line.starts_with("alertmanager_")) {
        let (series, value) = line.rsplit_once(' ').unwrap();
        let name = series.split('{').next().unwrap();
        let family = ["_bucket", "_sum", "_count"]
            .iter()
            .find_map(|end| name.strip_suffix(end))
            .filter(|family| text.contains(&format!("# TYPE {family} ")))
            .unwrap_or(name);
        let value: f64 = value.parse().unwrap();
        let known = into.entry(family.to_owned()).or_insert(f64::MIN);
        *known = known.max(value);
    }
}

const CONFIG: &str = "
route:
  receiver: good
  group_by: [alertname]
  group_wait: 0s
  routes:
  - matchers: [alertname=\"Bad\"]
    receiver: bad
  - matchers: [alertname=\"Night\"]
    receiver: good
    mute_time_intervals: [always]
time_intervals:
- name: always
  time_intervals: [{}]
inhibit_rules:
- source_matchers: [severity=\"critical\"]
  target_matchers: [severity=\"warning\"]
receivers:
- name: good
  webhook_configs: [{url: 'http://HOOK/'}]
- name: bad
  webhook_configs: [{url: 'http://127.0.0.1:1/', timeout: 1ms}]
";

/// A configuration of mutual TLS with a certificate of our own.
fn tls(folder: &std::path::Path) -> std::path::PathBuf {
    let file = folder.join("tls.yml");
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let indented = |pem: &str| pem.trim().replace('\n', "\n    ");
    let (cert, key) = (indented(&made.cert.pem()), indented(&made.signing_key.serialize_pem()));
    let text = format!(
        "tls_server_config:\n  cert: |\n    {cert}\n  key: |\n    {key}\n  client_auth_type: \
         RequireAndVerifyClientCert\n  client_ca: |\n    {cert}\ntls_client_config:\n  cert: |\n    \
         {cert}\n  key: |\n    {key}\n  ca: |\n    {cert}\n"
    );
    std::fs::File::create(&file).unwrap().write_all(text.as_bytes()).unwrap();
    file
}

async fn cluster_address(node: &Node, name: &str) -> String {
    let status = get("/api/v2/status").to(node.address).await.json();
    let peers = status["cluster"]["peers"].as_array().unwrap();
    let own = peers.iter().find(|peer| peer["name"] == name).unwrap();
    own["address"].as_str().unwrap().to_owned()
}

/// Waits until a family's largest value is at least that.
async fn until(node: &Node, name: &str, least: f64) {
    let deadline = Instant::now() + Duration::from_secs(40);
    loop {
        let mut seen = BTreeMap::new();
        largest(&get("/metrics").to(node.address).await.body, &mut seen);
        if seen.get(name).is_some_and(|value| least <= *value) {
            return;
        }
        assert!(Instant::now() < deadline, "{name} never came to {least}: {:?}", seen.get(name));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Upstream's file of silences with one whose matcher is no regular expression.
fn bad_silence() -> Vec<u8> {
    /// A field of bytes; all are short.
    fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
        let mut field = vec![number << 3 | 2, u8::try_from(bytes.len()).unwrap()];
        field.extend_from_slice(bytes);
        field
    }
    let far = field_time();
    let matcher = [vec![1 << 3, 1], field(2, b"alertname"), field(3, b"(")].concat();
    let silence =
        [field(1, b"one"), field(2, &matcher), field(3, &far), field(4, &far), field(5, &far)]
            .concat();
    let mesh = [field(1, &silence), field(2, &far)].concat();
    let mut file = vec![u8::try_from(mesh.len()).unwrap()];
    file.extend_from_slice(&mesh);
    file
}

/// A moment in the year 2100.
fn field_time() -> Vec<u8> {
    let (mut bytes, mut seconds) = (vec![1 << 3], 4_102_444_800_u64);
    while 0x80 <= seconds {
        bytes.push(u8::try_from(seconds & 0x7f).unwrap() | 0x80);
        seconds >>= 7;
    }
    bytes.push(u8::try_from(seconds).unwrap());
    bytes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_metric_moves_when_its_cause_occurs() {
    let shared = tempfile::tempdir().unwrap();
    let tls = tls(shared.path());
    let hook = Server::start([Reply::text(200, "")]);
    let config = CONFIG.replace("http://HOOK", &hook.url(""));
    let start = async |name: &str, port: u16, peers: Vec<String>| {
        let (tls, name) = (tls.clone(), name.to_owned());
        Node::start(&config, move |options, folder| {
            std::fs::create_dir_all(folder.join("data")).unwrap();
            std::fs::write(folder.join("data/silences"), bad_silence()).unwrap();
            if name == "other" {
                // Its files cannot be written, for there is something else in the place of their new forms.
                std::fs::create_dir(folder.join("data/silences.tmp")).unwrap();
            }
            options.cluster.name = name;
            options.cluster.listen = format!("127.0.0.1:{port}");
            options.cluster.settle_timeout = Duration::from_secs(5);
            options.cluster.resolve_timeout = Duration::from_secs(1);
            options.cluster.reconnect_interval = Duration::from_millis(200);
            options.cluster.peers = peers;
            options.cluster.tls_config = Some(tls);
            options.alerts_per_alertname_limit = 2;
            options.web_get_concurrency = 1;
            options.data_maintenance_interval = Duration::from_millis(300);
            options.data_retention = Duration::from_secs(1);
        })
        .await
    };
    // One peer is not there, and one has a name that nobody knows.
    let nobody = ["127.0.0.1:1", "nobody.invalid:9094"].map(str::to_owned);
    let one = start("one", 0, nobody.to_vec()).await;
    let first = vec![cluster_address(&one, "one").await];
    let other = start("other", 0, first.clone()).await;
    // A peer that leaves, cannot be reached, and comes back, and one whose name is taken.
    let third = start("third", 0, first.clone()).await;
    let address = cluster_address(&third, "third").await;
    let port = address.rsplit(':').next().unwrap().parse().unwrap();
    until(&one, "alertmanager_cluster_peers_joined_total", 2.0).await;
    third.stop().await;
    until(&one, "alertmanager_cluster_reconnections_failed_total", 1.0).await;
    let third = start("third", port, first.clone()).await;
    until(&one, "alertmanager_cluster_reconnections_total", 1.0).await;
    let double = start("third", 0, first).await;
    until(&one, "alertmanager_cluster_peer_name_conflicts_total", 1.0).await;
    double.stop().await;
    let alert = |name: &str, severity: &str| json!({"labels": {"alertname": name, "severity": severity, "n": severity}});
    let silence = json!({
        "matchers": [{"name": "alertname", "value": "Quiet", "isRegex": false}],
        "startsAt": "2020-01-01T00:00:00Z", "endsAt": "2099-01-01T00:00:00Z",
        "createdBy": "a", "comment": "c",
    });
    let id = post("/api/v2/silences", &silence).to(one.address).await.json()["silenceID"].clone();
    let soon = jiff::Timestamp::now() + Duration::from_secs(4);
    let short = silence
        .to_string()
        .replace("Quiet", "Past")
        .replace("2099-01-01T00:00:00Z", &soon.to_string());
    assert_eq!(post("/api/v2/silences", short).to(one.address).await.status, 200);
    let mut alerts = vec![alert("Loud", "critical"), alert("Low", "warning"), alert("Bad", "x")];
    alerts.extend(["Quiet", "Night"].map(|name| alert(name, "x")));
    alerts.extend(["1", "2", "3"].map(|n| alert("Many", n)));
    alerts.push(json!({"labels": {}}));
    alerts.push(json!({"labels": {"alertname": "Gone"}, "endsAt": "2020-01-01T00:00:00Z"}));
    post("/api/v2/alerts", serde_json::Value::from(alerts)).to(one.address).await;
    get(format!("/api/v2/silence/{}", id.as_str().unwrap())).to(one.address).await;
    get("/api/v2/silences?active=false").to(one.address).await;

    let still: BTreeSet<&str> =
        STILL.iter().map(|(name, _)| *name).chain(FLEETING.iter().copied()).collect();
    let mut seen = BTreeMap::new();
    let deadline = Instant::now() + Duration::from_secs(40);
    let mut next_reload = Instant::now();
    loop {
        // It makes the notification of `Bad` fail, if that has begun.
        if next_reload <= Instant::now() {
            post("/-/reload", "").to(one.address).await;
            next_reload = Instant::now() + Duration::from_secs(2);
        }
        // Two GETs at a time, of which one is too many.
        let scrape = get("/metrics");
        let (a, b) = tokio::join!(scrape.to(one.address), scrape.to(one.address));
        let c = scrape.to(other.address).await;
        for answer in [a, b, c].iter().filter(|answer| answer.status == 200) {
            largest(&answer.body, &mut seen);
        }
        let zero: Vec<&str> = seen
            .iter()
            .filter(|(name, value)| **value == 0.0 && !still.contains(name.as_str()))
            .map(|(name, _)| name.as_str())
            .collect();
        if zero.is_empty() && 80 < seen.len() {
            break;
        }
        assert!(Instant::now() < deadline, "never moved: {zero:#?} of {}", seen.len());
        tokio::task::yield_now().await;
    }
    let zero = |name: &str| seen.get(name).is_some_and(|value| *value == 0.0);
    for (name, why) in STILL {
        assert!(zero(name), "{name} moved, or is not there; it was thought that {why}");
    }
    let missing: Vec<_> = FLEETING.iter().filter(|name| !seen.contains_key(**name)).collect();
    assert!(missing.is_empty(), "not there: {missing:?}");
    one.stop().await;
    other.stop().await;
    third.stop().await;
}
