//! A node whose history is a week old.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use serde_json::{Value, json};
use tocsin_testkit::{Reply, Server};

use crate::harness::node::Node;
use crate::harness::{eventually, from_now, libfaketime};

const PATIENCE: Duration = Duration::from_secs(60);
const MINUTE: i64 = 60;
const DAY: i64 = 24 * 60 * MINUTE;
/// Pods come and go in two waves a day.
const PODS_PER_WAVE: usize = 500;
const SILENCED_PER_WAVE: usize = 25;
const HOSTS: usize = 400;

/// A node with the smallest memory limit, whose clock the test moves.
struct AgeingNode {
    node: Node,
    pager: Server,
    offset_seconds: i64,
}

impl AgeingNode {
    fn start() -> Self {
        let pager = Server::start([Reply::text(200, "")]);
        let config = json!({
            "route": {
                "receiver": "pager",
                "group_by": ["instance"],
                "group_wait": "0s",
                "group_interval": "1s",
            },
            "receivers": [{"name": "pager", "webhook_configs": [{"url": pager.url("/")}]}],
        });

        let mut node = Node::solo(&[("alertmanager.yml", &config.to_string()), ("clock", "+0")]);
        node.command
            .args(["--memory.limit=64MiB", "--dispatch.maintenance-interval=200ms"])
            .args(["--storage.sync=off", "--log.level=error"])
            .env("LD_PRELOAD", libfaketime())
            .env("DONT_FAKE_MONOTONIC", "1")
            .env("FAKETIME_CACHE_DURATION", "1")
            .env("FAKETIME_TIMESTAMP_FILE", node.directory.path().join("clock"));
        node.start();
        node.wait_ready();

        Self { node, pager, offset_seconds: 0 }
    }

    fn time(&self, seconds_from_now: i64) -> String {
        from_now(self.offset_seconds + seconds_from_now)
    }

    /// Moves the clock, and waits until a new silence has the new time.
    fn jump(&mut self, seconds: i64) {
        self.offset_seconds += seconds;
        self.node.write("clock", &format!("{:+}", self.offset_seconds));

        let earliest = self.time(-1);
        eventually("the clock has moved", PATIENCE, || {
            let id = self.silence("alertname", "Clock");
            let silence = self.node.json(&format!("/api/v2/silence/{id}"));
            (*silence["updatedAt"].as_str()? >= *earliest).then_some(())
        });
    }

    /// Returns the ID of a silence that lasts for two hours.
    fn silence(&self, name: &str, value: &str) -> String {
        let silence = json!({
            "matchers": [{"name": name, "value": value, "isRegex": false}],
            "startsAt": self.time(-2 * DAY),
            "endsAt": self.time(120 * MINUTE),
            "createdBy": "ann",
            "comment": "maintenance",
        });

        let response = self.node.post("/api/v2/silences", &silence);
        assert_eq!(response.status, 200, "{}", response.body);
        response.json()["silenceID"].as_str().expect("an ID").to_owned()
    }

    /// Posts the alerts a hundred at a time, and expects all to be accepted.
    fn post(&self, labels: &[Value], ends_in_seconds: i64) {
        let alert = |labels| {
            let ends_at = self.time(ends_in_seconds);
            json!({"labels": labels, "startsAt": self.time(-2), "endsAt": ends_at})
        };

        for batch in labels.chunks(100) {
            let response = self.node.post("/api/v2/alerts", &batch.iter().map(alert).collect());
            assert_eq!(response.status, 200, "{}", response.body);
        }
    }

    fn wait_gauge(&self, name: &str, value: usize) {
        let line = format!("\n{name} {value}\n");

        eventually(line.trim(), PATIENCE, || {
            self.node.get("/metrics").contains(&line).then_some(())
        });
    }

    /// The instances of the messages with this status, from the request at `first` on.
    fn instances(&self, status: &str, first: usize) -> BTreeSet<String> {
        let messages = self.pager.seen_since(first).into_iter().map(|request| request.json());
        let matching = messages.filter(|message| message["status"] == status);

        matching.map(|message| message["groupLabels"]["instance"].to_string()).collect()
    }

    /// Waits until the pager has got `count` firing alerts, from the request at `first` on.
    fn wait_paged(&self, count: usize, first: usize) {
        let has_enough_requests = || self.pager.count() >= first + count;

        eventually("all alerts are paged", PATIENCE, || {
            (has_enough_requests() && self.instances("firing", first).len() == count).then_some(())
        });
    }

    /// New pods fire and resolve. Each pod that was paged must be resolved at the pager.
    fn run_wave(&mut self, wave: usize, does_pager_fail: bool) {
        let pods = pods(wave * PODS_PER_WAVE..(wave + 1) * PODS_PER_WAVE);
        let mut first = self.pager.count();

        if does_pager_fail {
            self.pager.reply_from_now(Reply::text(503, ""));
        }
        self.post(&pods, 60 * MINUTE);

        if does_pager_fail {
            eventually("a page fails", PATIENCE, || (self.pager.count() > first).then_some(()));
            self.jump(10 * MINUTE);
            first = self.pager.reply_from_now(Reply::text(200, ""));
        }
        self.wait_paged(PODS_PER_WAVE - SILENCED_PER_WAVE, first);

        self.resolve(&pods, first);
    }

    /// Resolves the alerts, and checks the pager's requests from the request at `first` on.
    fn resolve(&self, labels: &[Value], first: usize) {
        self.post(labels, -1);
        self.wait_gauge("alertmanager_dispatcher_aggregation_groups", 0);

        assert_eq!(self.instances("resolved", first), self.instances("firing", first));
    }
}

/// A long label lets a few thousand pods fill the history.
fn pods(numbers: Range<usize>) -> Vec<Value> {
    let pod = |number: usize| {
        json!({
            "alertname": format!("Rule{}", number % 200),
            "instance": format!("cart-{number}"),
            "namespace": if number % PODS_PER_WAVE < SILENCED_PER_WAVE { "test" } else { "shop" },
            "trace": format!("{number:08}").repeat(750),
        })
    };

    numbers.map(pod).collect()
}

#[test]
fn an_outage_after_eight_days_of_changing_pods_is_delivered_whole_level_2() {
    let mut site = AgeingNode::start();

    for day in 0..8 {
        site.silence("namespace", "test");
        site.run_wave(2 * day, day == 3);
        site.run_wave(2 * day + 1, false);

        site.jump(if day < 7 { DAY } else { 180 * MINUTE });
        site.wait_gauge("tocsin_alerts_stored", 0);
    }

    let hosts =
        (0..HOSTS).map(|host| json!({"alertname": "HostDown", "instance": format!("{host}")}));
    let hosts = Vec::from_iter(hosts);
    let first = site.pager.count();
    site.post(&hosts, 60 * MINUTE);
    site.wait_paged(HOSTS, first);
    site.resolve(&hosts, first);

    let findings = site.node.json("/api/v2/status/health")["findings"].to_string();
    assert!(!findings.contains("limit_reached"), "{findings}");
}
