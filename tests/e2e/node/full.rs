//! A small node whose shares are all full still serves every route in little memory.

use std::net::TcpListener;
use std::time::Duration;

use serde_json::{Value, json};
use tocsin_testkit::{Reply, Server};

use crate::harness::node::Node;
use crate::harness::{eventually, from_now, http};

const PATIENCE: Duration = Duration::from_secs(180);
const BATCH: usize = 250;
const CONTAINER_MIB: usize = 128;

/// How a node is filled.
struct Scale {
    limits: &'static [&'static str],
    past_groups: usize,
    hanging_groups: usize,
    regex_silences_min: usize,
    /// The lengths of each alert's label `image` and of its annotation `description`.
    image_bytes: usize,
    description_bytes: usize,
    /// What one request may add to the node's memory.
    request_max_mib: usize,
}

/// The budget that a node derives from a container of 128 MiB, filled with ordinary alerts.
const CONTAINER: Scale = Scale {
    limits: &["--memory.limit=102MiB"],
    past_groups: 4_000,
    hanging_groups: 1_500,
    regex_silences_min: 500,
    image_bytes: 0,
    description_bytes: 0,
    request_max_mib: 32,
};

/// The smallest budget, with as many long alerts as its limit allows. Their texts take 17 MiB, so a
/// request that copies them exceeds its bound.
const SMALLEST: Scale = Scale {
    limits: &["--memory.limit=64MiB", "--alerts.max-alerts=2500"],
    past_groups: 100,
    hanging_groups: 50,
    regex_silences_min: 300,
    image_bytes: 2_000,
    description_bytes: 6_000,
    request_max_mib: 14,
};

/// Only short alerts, which are cheap to post. They reveal a request that builds a large structure
/// for all alerts at once, which the few long alerts cannot.
const CROWDED: Scale = Scale {
    limits: &["--memory.limit=64MiB", "--alerts.max-alerts=10000"],
    past_groups: 0,
    hanging_groups: 0,
    regex_silences_min: 0,
    image_bytes: 0,
    description_bytes: 0,
    request_max_mib: 11,
};

/// The source of the route tables, so that a new route needs no change here.
const TABLES: [&str; 2] =
    [include_str!("../../../node/src/api/mod.rs"), include_str!("../../../node/src/ui/mod.rs")];

/// The widest parameters. A route ignores those that it does not know.
const WIDEST: &str = "by=alertname,pod,namespace,image&limit=1000000&period=7d&silenced=true\
    &inhibited=true&state=all&filter=pod%3D~%22.%2B%22&preview=1";
/// Selects a page's other view, which would hide the work of the widest parameters.
const OTHER_VIEW: &str = "view=notifications&format=csv&period=7d";

/// A method, and the parts of a path. A part that is a variable has no text.
type Route = (&'static str, Vec<Option<&'static str>>);

fn routes() -> Vec<Route> {
    let mut routes = Vec::new();
    for table in TABLES {
        let (_, table) = table.split_once("routes! {").expect("a table of routes");
        let (table, _) = table.split_once("\n}").expect("its end");

        for entry in table.split("\": [").skip(1) {
            let (path, handlers) = entry.split_once("] =>").expect("a path");
            let parts = path.split(", ").filter(|part| !part.is_empty() && !part.contains('@'));
            let parts = Vec::from_iter(parts.map(|part| part.strip_circumfix('"', '"')));

            let methods = ["GET", "POST", "DELETE"].into_iter();
            let served = methods.filter(|method| handlers.contains(method));
            routes.extend(served.map(|method| (method, parts.clone())));
        }
    }

    assert!(routes.len() > 60, "the tables are read: {routes:?}");
    routes
}

struct FullNode {
    scale: Scale,
    node: Node,
    /// What the variables of paths stand for: an alert, a silence and a message.
    names: Vec<String>,
    healthy: Server,
    /// The webhooks of the receiver `hanging`, which never respond.
    silent: TcpListener,
}

impl FullNode {
    fn start(scale: Scale) -> Self {
        let healthy = Server::start([Reply::text(200, "")]);
        let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
        let mut node = Node::solo(&[("alertmanager.yml", &config(&healthy, &silent))]);
        node.command.args(scale.limits).args(["--storage.sync=off", "--log.level=error"]);
        node.command.args(["--dispatch.maintenance-interval=1s", "--notify.style=readable"]);
        node.command.arg("--web.external-url=http://alerts.example");
        node.start();
        node.wait_ready();

        Self { scale, node, names: Vec::new(), healthy, silent }
    }

    /// Fills every share of the node's budget.
    fn filled(scale: Scale) -> Self {
        let mut full = Self::start(scale);
        full.add_past_groups();
        full.fill_silences();
        full.post(0..full.scale.hanging_groups, "Hanging", 3600);
        full.fill_alerts();
        full.use_up_silences();
        full
    }

    fn post(&self, numbers: std::ops::Range<usize>, name: &str, ends_in_seconds: i64) -> bool {
        let alert = |number: &usize| {
            let labels = json!({
                "alertname": name,
                "namespace": format!("team-{}", number % 40),
                "pod": format!("cart-7c9f6d5b8-{number:08}"),
                "image": format!("{number:08}").repeat(self.scale.image_bytes / 8),
                "severity": if number.is_multiple_of(100) { "critical" } else { "warning" },
            });
            let description = "x".repeat(self.scale.description_bytes);
            let annotations = json!({"summary": "Not ready", "description": description});

            json!({"labels": labels, "annotations": annotations, "endsAt": from_now(ends_in_seconds)})
        };

        Vec::from_iter(numbers).chunks(BATCH).all(|batch| {
            self.node.post("/api/v2/alerts", &batch.iter().map(alert).collect()).status == 200
        })
    }

    fn add_past_groups(&self) {
        let groups = self.scale.past_groups;

        for (ends_in_seconds, messages) in [(3600, groups), (-1, 2 * groups)] {
            assert!(self.post(0..groups, "Past", ends_in_seconds));
            eventually("the groups are notified", PATIENCE, || {
                (self.healthy.count() >= messages).then_some(())
            });
        }
    }

    fn wait_grouped(&self, name: &str, number: usize) {
        let path = format!("/api/v2/alerts/groups?filter=pod%3Dcart-7c9f6d5b8-{number:08}");

        eventually("the storm is grouped", PATIENCE, || {
            self.node.get(&path).contains(name).then_some(())
        });
    }

    /// Posts alerts until the node refuses them, and returns how many it has accepted.
    fn post_until_refused(&self, name: &str) -> usize {
        let mut accepted = 0;

        loop {
            let post = || self.post(accepted..accepted + BATCH, name, 3600);

            // An alert reserves more until it is grouped, so only a refusal after that is final.
            if !post() {
                self.wait_grouped(name, accepted.saturating_sub(1));
                if !post() {
                    return accepted;
                }
            }
            accepted += BATCH;
        }
    }

    fn fill_alerts(&mut self) {
        self.post_until_refused("Storm");

        // A history that has just evicted some timelines is slightly below its share.
        eventually("the history is full, or has evicted", PATIENCE, || {
            let gaps = self.node.json("/api/v2/history/outages?limit=1")["gaps"].to_string();
            (gaps.contains("is full") || gaps.contains("may be missing")).then_some(())
        });

        let path = "/api/v2/alerts?filter=pod%3Dcart-7c9f6d5b8-00000300&filter=alertname%3DStorm";
        let alerts = self.node.json(path);
        self.names.extend(alerts[0]["fingerprint"].as_str().map(str::to_owned));

        let link = eventually("the storm is notified", PATIENCE, || {
            let requests = self.healthy.seen_since(2 * self.scale.past_groups);
            let messages = requests.into_iter().map(|one| one.json());
            messages.map(|message| message.to_string()).find(|text| text.contains("/ack/"))
        });
        let (_, message) = link.split_once("/ack/").expect("a link");
        self.names.push(message.chars().take_while(|one| !"\"|>".contains(*one)).collect());
    }

    /// Comes before the storm, which would slow down each of these thousands of posts.
    fn fill_silences(&mut self) {
        let silence = |value: String, is_regex| {
            let silence = json!({
                "matchers": [{"name": "pod", "value": value, "isRegex": is_regex}],
                "startsAt": from_now(0),
                "endsAt": from_now(3600),
                "createdBy": "ann",
                "comment": "maintenance",
            });
            self.node.post("/api/v2/silences", &silence)
        };

        let half = silence("cart-.*[0-4]".to_owned(), true).json();
        let regexes = (0..).map(|number| silence(format!(r"(db|web)-{number}-\d+\..*"), true));
        let accepted = regexes.take_while(|response| response.status == 200).count();
        assert!(accepted > self.scale.regex_silences_min, "{accepted}");
        self.names.extend(half["silenceID"].as_str().map(str::to_owned));
    }

    /// Acknowledgements take what the regular expressions have left of the silences' share.
    fn use_up_silences(&self) {
        let request = json!({"filter": ["alertname=Storm"], "createdBy": "ann"});
        let response = self.node.post("/api/v2/acknowledgements", &request);
        assert!(response.body.contains("no memory is left for silences"), "{}", response.body);
    }

    /// The node's memory in MiB before some work, and its peak during the work. The program's code
    /// does not count, because the kernel can drop its pages.
    fn measure(&self, work: impl FnOnce()) -> [usize; 2] {
        let pid = self.node.process.as_ref().expect("runs").pid();
        let kib = |key| {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).expect("runs");
            let rest = status.lines().find_map(|line| line.strip_prefix(key)).expect("listed");
            rest.trim().trim_end_matches(" kB").parse::<usize>().expect("a number")
        };

        std::fs::write(format!("/proc/{pid}/clear_refs"), "5").expect("the peak is reset");
        let before = kib("RssAnon:");
        work();
        [before >> 10, (kib("VmHWM:") - kib("RssFile:")) >> 10]
    }

    /// Tries each name as the variable of a path.
    fn paths(&self, parts: &[Option<&str>]) -> Vec<String> {
        let path = |name: &String| {
            format!("/{}", Vec::from_iter(parts.iter().map(|part| part.unwrap_or(name))).join("/"))
        };

        if parts.iter().all(Option::is_some) {
            return vec![path(&String::new())];
        }
        self.names.iter().map(path).collect()
    }
}

fn config(healthy: &Server, silent: &TcpListener) -> String {
    let address = silent.local_addr().expect("an address");
    let hook = |number| json!({"url": format!("http://{address}/{number}")});
    let route = |name: &str, receiver, group_by| {
        let matcher = format!("alertname={name}");
        json!({
            "matchers": [matcher],
            "receiver": receiver,
            "group_by": [group_by],
            "group_wait": "0s",
            "group_interval": "20s",
        })
    };

    let config = json!({
        "route": {
            "receiver": "chat",
            "group_by": ["namespace"],
            "group_wait": "10s",
            "group_interval": "1m",
            "routes": [
                route("Past", "pager", "pod"),
                route("Hanging", "hanging", "pod"),
                route("Crowd", "hanging", "namespace"),
            ],
        },
        "inhibit_rules": [{
            "source_matchers": ["severity=critical"],
            "target_matchers": ["severity=warning", "alertname=Storm"],
            "equal": ["alertname", "namespace"],
        }],
        "receivers": [
            {"name": "chat", "slack_configs": [{"api_url": healthy.url("/"), "channel": "ops"}]},
            {"name": "pager", "webhook_configs": [{"url": healthy.url("/")}]},
            {"name": "hanging", "webhook_configs": Value::from_iter((0..6).map(hook))},
        ],
    });
    config.to_string()
}

/// The widest bodies that the forms and the API take without a change of state.
fn bodies(method: &str, path: &str) -> Vec<(&'static str, String)> {
    const FORM: &str = "application/x-www-form-urlencoded";

    if method != "POST" {
        vec![("", String::new())]
    } else if path.starts_with("/api/") {
        let body = json!({"filter": ["pod=~\".+\""], "createdBy": "bob", "takeOver": true});
        vec![("application/json", body.to_string())]
    } else {
        let forms = ["take=all", "takeover=owner-ann", "withdraw=owner-ann&confirmed=yes"];
        forms.map(|form| (FORM, form.to_owned())).into()
    }
}

#[test]
fn no_request_takes_much_memory_of_the_smallest_full_node() {
    check_requests(&FullNode::filled(SMALLEST), routes());
}

#[test]
fn no_list_takes_much_memory_for_each_alert() {
    let crowded = FullNode::start(CROWDED);
    let alerts = crowded.post_until_refused("Crowd");
    assert!(alerts > 8_000, "{alerts}");

    let is_list = |(method, parts): &Route| *method == "GET" && parts.iter().all(Option::is_some);
    check_requests(&crowded, routes().into_iter().filter(is_list).collect());
}

/// A webhook's body lists every alert. The bodies of these 240 requests would take twice the share
/// for large messages, and rendering them all at once would take more than the container has.
#[test]
fn hanging_webhooks_of_large_groups_stay_within_the_container() {
    const PROGRAM_MIB: usize = 30;
    let full = FullNode::start(Scale { description_bytes: 1_000, ..CONTAINER });
    let mut hanging = Vec::new();
    full.silent.set_nonblocking(true).expect("a socket");

    let [_, peak] = full.measure(|| {
        assert!(full.post(0..4_000, "Crowd", 3600));

        eventually("the requests fill their share", PATIENCE, || {
            hanging.extend(full.silent.incoming().map_while(Result::ok));
            (hanging.len() >= 60).then_some(())
        });
    });

    assert!(peak + PROGRAM_MIB <= CONTAINER_MIB, "{peak} MiB");
}

#[test]
fn no_request_takes_much_memory_of_a_full_node_level_2() {
    check_requests(&FullNode::filled(CONTAINER), routes());
}

fn check_requests(full: &FullNode, mut routes: Vec<Route>) {
    // An event stream never ends. Requests that remove something come last.
    routes.retain(|(_, parts)| *parts != [Some("events")]);
    routes
        .sort_by_key(|(method, _)| ["GET", "POST", "DELETE"].iter().position(|one| one == method));

    let mut excesses = Vec::new();
    for (method, parts) in routes {
        let is_page = method == "GET" && parts.first() != Some(&Some("api"));
        let queries = if is_page { &[OTHER_VIEW, WIDEST][..] } else { &[WIDEST] };
        let paths = full.paths(&parts);

        for target in
            paths.iter().flat_map(|at| queries.iter().map(move |one| format!("{at}?{one}")))
        {
            for (kind, body) in bodies(method, &target) {
                let headers = [("Content-Type", kind)];
                let headers = if kind.is_empty() { &[][..] } else { &headers };
                let [before, peak] = full.measure(|| {
                    let mut response =
                        http::send(full.node.port, method, &target, headers, &body).expect(&target);

                    std::io::copy(&mut response, &mut std::io::sink()).expect(&target);
                });

                let line = format!("{method} {target} {body}: from {before} to {peak} MiB");
                println!("{line}");
                if peak > CONTAINER_MIB.min(before + full.scale.request_max_mib) {
                    excesses.push(line);
                }
            }
        }
    }
    assert!(excesses.is_empty(), "{}", excesses.join("\n"));
}
