//! Three nodes in small containers, through days of pod churn, a storm and restarts.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use tocsin_testkit::{Reply, Server};

use crate::harness::http;
use crate::harness::node::{self, Node};
use crate::harness::{eventually, from_now, libfaketime};

const PATIENCE: Duration = Duration::from_secs(120);
const MINUTE: i64 = 60;
const DAY: i64 = 24 * 60 * MINUTE;

const CONTAINER_KIB: usize = 128 << 10;
/// More than the alerts' share holds.
const STORM_MAX: usize = 35_000;

/// The budget of each node, and the pods that fail each day. A sixth of the pods is silenced.
#[derive(Clone, Copy)]
struct Scale {
    memory_limit: &'static str,
    pods_per_day: usize,
    /// With a long label, a few days of pods fill the shares of past groups and history.
    label_bytes: usize,
}

/// The budget that a node derives from its container.
const CONTAINER: Scale =
    Scale { memory_limit: "--memory.limit=102MiB", pods_per_day: 150, label_bytes: 12_000 };
const SMALLEST: Scale =
    Scale { memory_limit: "--memory.limit=64MiB", pods_per_day: 18, label_bytes: 96_000 };

impl Scale {
    fn pods_of(self, day: usize) -> Vec<Value> {
        let pod = |number: usize| {
            json!({
                "alertname": format!("Rule{}", number % 200),
                "instance": format!("cart-{number}"),
                "namespace": if number.is_multiple_of(6) { "test" } else { "shop" },
                "trace": format!("{number:08}").repeat(self.label_bytes / 8),
            })
        };

        (day * self.pods_per_day..(day + 1) * self.pods_per_day).map(pod).collect()
    }
}

/// A cluster whose clock the test moves.
struct Site {
    scale: Scale,
    nodes: [Node; 3],
    pager: Server,
    clock: TempDir,
    offset_seconds: i64,
}

impl Site {
    fn start(scale: Scale) -> Self {
        let pager = Server::start([Reply::text(200, "")]);
        let hook = |path| json!([{"url": pager.url(path), "max_alerts": 1}]);
        let storm = json!({
            "matchers": ["alertname=Storm"],
            "receiver": "chat",
            "group_by": ["namespace"],
            "group_wait": "1h",
            "group_interval": "1h",
        });
        let config = json!({
            "route": {
                "receiver": "pager",
                "group_by": ["instance", "trace"],
                "group_wait": "0s",
                "group_interval": "1s",
                "routes": [storm],
            },
            "receivers": [
                {"name": "pager", "webhook_configs": hook("/")},
                {"name": "chat", "webhook_configs": hook("/chat")},
            ],
        });

        let clock = TempDir::new().expect("writable");
        std::fs::write(clock.path().join("offset"), "+0").expect("writable");
        let nodes = node::cluster(&[("alertmanager.yml", &config.to_string())], |command| {
            command
                .args([scale.memory_limit, "--dispatch.maintenance-interval=1s"])
                .args(["--storage.sync=off", "--log.level=error"])
                .env("LD_PRELOAD", libfaketime())
                .env("DONT_FAKE_MONOTONIC", "1")
                .env("FAKETIME_CACHE_DURATION", "1")
                .env("FAKETIME_TIMESTAMP_FILE", clock.path().join("offset"))
        });

        Self { scale, nodes, pager, clock, offset_seconds: 0 }
    }

    fn time(&self, seconds_from_now: i64) -> String {
        from_now(self.offset_seconds + seconds_from_now)
    }

    /// Moves the clock, and waits until a new silence on every node has the new time.
    fn jump(&mut self, seconds: i64) {
        self.offset_seconds += seconds;
        let [new, path] = ["new", "offset"].map(|name| self.clock.path().join(name));
        std::fs::write(&new, format!("{:+}", self.offset_seconds)).expect("writable");
        std::fs::rename(new, path).expect("writable");

        let earliest = self.time(-1);
        node::until(&self.nodes, "the clock has moved", |node| {
            let id = self.silence(node, "alertname", "Clock");
            let silence = node.json(&format!("/api/v2/silence/{id}"));
            silence["updatedAt"].as_str().is_some_and(|at| *at >= *earliest)
        });
    }

    /// Returns the ID of a silence that lasts for two hours.
    fn silence(&self, node: &Node, name: &str, value: &str) -> String {
        let silence = json!({
            "matchers": [{"name": name, "value": value, "isRegex": false}],
            "startsAt": self.time(-2 * DAY),
            "endsAt": self.time(120 * MINUTE),
            "createdBy": "ann",
            "comment": "maintenance",
        });

        let response = node.post("/api/v2/silences", &silence);
        assert_eq!(response.status, 200, "{}", response.body);
        response.json()["silenceID"].as_str().expect("an ID").to_owned()
    }

    /// Posts the alerts a hundred at a time, until a request is refused.
    fn try_post(&self, labels: &[Value], ends_in_seconds: i64) -> Result<(), String> {
        let alert = |labels| {
            let ends_at = self.time(ends_in_seconds);
            json!({"labels": labels, "startsAt": self.time(-2), "endsAt": ends_at})
        };

        labels.chunks(100).try_for_each(|batch| {
            let response = self.nodes[0].post("/api/v2/alerts", &batch.iter().map(alert).collect());
            if response.status == 200 { Ok(()) } else { Err(response.body) }
        })
    }

    fn wait_gauge(&self, name: &str, value: usize) {
        let line = format!("\n{name} {value}\n");

        eventually(line.trim(), PATIENCE, || {
            self.nodes.iter().all(|node| node.get("/metrics").contains(&line)).then_some(())
        });
    }

    /// The instances of the messages with this status, from the request at `first` on.
    fn instances(&self, status: &str, first: usize) -> BTreeSet<String> {
        let messages = self.pager.seen_since(first).into_iter().map(|request| request.json());
        let matching = messages.filter(|one| one["status"] == status && one["receiver"] == "pager");

        matching.map(|message| message["groupLabels"]["instance"].to_string()).collect()
    }

    /// The alerts fire and resolve. `paged` of them must be opened and closed at the pager.
    fn run_outage(&mut self, labels: &[Value], paged: usize, does_pager_fail: bool) {
        let mut first = self.pager.count();
        if does_pager_fail {
            self.pager.reply_from_now(Reply::text(503, ""));
        }
        assert_eq!(self.try_post(labels, 60 * MINUTE), Ok(()));

        if does_pager_fail {
            eventually("a page fails", PATIENCE, || (self.pager.count() > first).then_some(()));
            self.jump(10 * MINUTE);
            first = self.pager.reply_from_now(Reply::text(200, ""));
        }
        eventually("all alerts are paged", PATIENCE, || {
            let has_enough_requests = self.pager.count() >= first + paged;
            (has_enough_requests && self.instances("firing", first).len() == paged).then_some(())
        });

        assert_eq!(self.try_post(labels, -1), Ok(()));
        self.wait_gauge("alertmanager_dispatcher_aggregation_groups", 0);
        assert_eq!(self.instances("resolved", first), self.instances("firing", first));
    }

    /// New pods fail and recover, and a day passes.
    fn run_day(&mut self, day: usize, does_pager_fail: bool) {
        self.silence(&self.nodes[0], "namespace", "test");
        let pods = self.scale.pods_of(day);
        self.run_outage(&pods, pods.len() / 6 * 5, does_pager_fail);

        self.jump(DAY);
        self.wait_gauge("tocsin_alerts_stored", 0);
    }

    /// Whatever the past has left behind, a new outage is paged and recorded whole.
    fn check_new_outage(&mut self, hosts: usize) {
        let host = |host| json!({"alertname": "HostDown", "instance": format!("{host}")});
        self.run_outage(&Vec::from_iter((0..hosts).map(host)), hosts, false);
        self.check_memory();

        let path = "/api/v2/history/alerts?filter=alertname=HostDown&limit=1000";
        assert_eq!(self.nodes[2].json(path).as_array().map(Vec::len), Some(hosts));
    }

    /// Fills the alerts' share, and lets people look at the storm and acknowledge it.
    fn run_storm(&self) -> Vec<Value> {
        let storm = Vec::from_iter((0..STORM_MAX).map(storm_alert));
        let refusal = self.try_post(&storm, 30 * MINUTE).expect_err("the share is full");
        assert!(refusal.contains("Storm{"), "{refusal}");
        self.load_pages();

        let request = json!({"filter": ["alertname=Storm"], "createdBy": "ann"});
        let response = self.nodes[1].post("/api/v2/acknowledgements", &request);
        assert!(response.body.contains("no memory is left for silences"), "{}", response.body);
        self.silence(&self.nodes[1], "alertname", "Storm");
        self.load_pages();
        storm
    }

    fn load_pages(&self) {
        let port = self.nodes[1].port;
        let others = ["/history", "/api/v2/silences", "/api/v2/alerts/deliveries"];

        std::thread::scope(|scope| {
            for path in ["/alerts"; 4].into_iter().chain(others) {
                scope.spawn(move || {
                    assert_eq!(http::get(port, path).expect("a response").status, 200, "{path}");
                });
            }
        });
    }

    fn restart(&mut self, index: usize) {
        self.check_memory();

        self.nodes[index].kill();
        self.nodes[index].start();
        self.nodes[index].wait_ready();
        node::until_joined(&self.nodes);
    }

    /// The program's code does not count, because the kernel can drop its pages.
    #[track_caller]
    fn check_memory(&self) {
        for node in &self.nodes {
            let pid = node.process.as_ref().expect("runs").pid();
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("runs");
            let kib = |key| {
                let rest = status.lines().find_map(|line| line.strip_prefix(key)).expect("listed");
                rest.trim().trim_end_matches(" kB").parse::<usize>().expect("a number")
            };

            let peak = kib("VmHWM:") - kib("RssFile:");
            assert!(peak < CONTAINER_KIB, "{} MiB", peak >> 10);
        }
    }
}

fn storm_alert(number: usize) -> Value {
    json!({
        "alertname": "Storm",
        "namespace": format!("team-{}", number % 40),
        "pod": format!("cart-7c9f6d5b8-{number:08}"),
        "image": format!("{number:08}").repeat(100),
    })
}

#[test]
fn three_small_nodes_evict_three_days_of_churn_and_outlive_a_restart() {
    let mut site = Site::start(SMALLEST);

    for day in 0..3 {
        site.run_day(day, day == 1);
    }
    site.restart(0);

    let in_history = |node: &Node, pod: usize| {
        node.json(&format!("/api/v2/history/alerts?filter=instance=cart-{pod}")) != json!([])
    };
    node::until(&site.nodes, "only the oldest pods are evicted", |node| {
        !in_history(node, 1) && in_history(node, 3 * SMALLEST.pods_per_day - 1)
    });
    site.check_new_outage(20);
}

#[test]
fn three_small_nodes_outlive_two_weeks_of_churn_a_storm_and_restarts_level_2() {
    let mut site = Site::start(CONTAINER);

    for day in 0..14 {
        site.run_day(day, day == 3);
        if day % 5 == 4 {
            site.restart(day / 5);
        }
    }

    let storm = site.run_storm();
    (0..3).for_each(|index| site.restart(index));
    assert_eq!(site.try_post(&storm, -1), Ok(()));
    site.jump(DAY);
    site.wait_gauge("alertmanager_dispatcher_aggregation_groups", 0);
    site.wait_gauge("tocsin_alerts_stored", 0);

    site.check_new_outage(300);
}
