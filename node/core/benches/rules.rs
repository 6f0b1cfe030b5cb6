//! What the rules cost with many of them: `cargo bench -p tocsin-core`. Prints the best of five runs.

#![expect(clippy::disallowed_methods, reason = "a bench measures the real time")]
#![expect(clippy::print_stdout, reason = "a bench prints its result")]
#![expect(clippy::unwrap_used, reason = "the inputs are fixed")]

use std::hint::black_box;
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use tocsin_core::alert::{EndKind, Times};
use tocsin_core::group::{Groups, Inserted, Member};
use tocsin_core::inhibit::{Inhibitor, Rule};
use tocsin_core::label::{AlertHash, Fingerprint, Labels};
use tocsin_core::ledger::Ledger;
use tocsin_core::matcher::{MatchOp, Matcher, Matchers, Mode, parse_matchers};
use tocsin_core::nflog::Entry;
use tocsin_core::notification::{GroupState, MemberState, Policy, Status};
use tocsin_core::post::{self, Arrival, Post};
use tocsin_core::resolution::IngestCoverage;
use tocsin_core::route::{GroupBy, RouteSpec, Routes};
use tocsin_core::silence::{Silence, Silencer};

const ALERTS: usize = 20_000;

fn main() {
    let alerts: Vec<(Fingerprint, Labels)> = (0..ALERTS).map(alert).collect();
    labels(&alerts);
    merge(&alerts);
    inhibit(&alerts);
    silences(&alerts);
    routes(&alerts);
}

fn report(what: &str, count: usize, mut run: impl FnMut()) {
    let time = |run: &mut dyn FnMut()| {
        let start = Instant::now();
        run();
        start.elapsed()
    };
    let best = (0..5).map(|_| time(&mut run)).min().unwrap_or_default();
    let each = best.as_nanos() / u128::try_from(count).unwrap_or(1);
    println!("{what:<50} {:>9.3} ms {each:>7} ns each", best.as_secs_f64() * 1e3);
}

fn alert(number: usize) -> (Fingerprint, Labels) {
    let severity = ["critical", "warning", "info", "warning"][number % 4];
    let labels = Labels::from([
        ("alertname", format!("Alert{}", number % 50)),
        ("cluster", format!("cluster-{}", number % 5)),
        ("instance", format!("host-{number}.example.com:9100")),
        ("job", "node".to_owned()),
        ("namespace", format!("ns-{}", number % 40)),
        ("pod", format!("pod-{number}-abcdef")),
        ("severity", severity.to_owned()),
        ("team", format!("team{}", number % 7)),
    ]);
    (labels.fingerprint(), labels)
}

fn matchers(text: &str) -> Matchers {
    parse_matchers(text, Mode::Utf8).unwrap().value
}

fn labels(alerts: &[(Fingerprint, Labels)]) {
    report("fingerprint", ALERTS, || {
        for (_, labels) in alerts {
            black_box(labels.fingerprint());
        }
    });
    report("hash of the log", ALERTS, || {
        for (_, labels) in alerts {
            black_box(labels.hash_xx());
        }
    });
}

/// What a post does to the times of what is there, and what a flush asks the log.
fn merge(alerts: &[(Fingerprint, Labels)]) {
    let now = Timestamp::UNIX_EPOCH + Duration::from_secs(1000);
    let (post, wait) = (Post::default(), Duration::from_secs(300));
    let current = post.at_face_value(wait, now - Duration::from_secs(60));
    let coverage = IngestCoverage::COMPLETE;
    let arrival =
        Arrival { now, resolve_timeout: wait, flush_within: wait, coverage, is_synced: true };
    report("merge: a repeat on top of what is there", ALERTS, || {
        for _ in alerts {
            black_box(post::read(Some(black_box(&current)), black_box(&post), &arrival));
        }
    });
    let hashes: Vec<AlertHash> =
        alerts.iter().take(50).map(|(_, labels)| labels.hash_xx()).collect();
    let entry = Entry {
        timestamp: now,
        flush_at: now,
        firing: hashes.clone(),
        resolved: Vec::new(),
        data: Default::default(),
    };
    let member = |hash: &AlertHash| MemberState { hash: *hash, status: Status::Firing, mute: None };
    let members: Vec<_> = hashes.iter().map(member).collect();
    let policy = Policy {
        is_fallback: false,
        keeps_incidents: false,
        send_resolved: true,
        muted_ends_now: false,
        repeat_interval: Duration::from_hours(4),
        group_interval: Duration::from_secs(300),
        timeout: Duration::from_secs(300),
        max_delay: Duration::from_hours(1),
        retention: Duration::from_hours(5 * 24),
    };
    let mut ledger = Ledger::default();
    ledger.import(entry, tocsin_core::ledger::Moment(2));
    let group = GroupState {
        members: &members,
        tick: now,
        now,
        is_resumed: false,
        awaits_resends: false,
        differs_since: None,
    };
    report("notification: of a group of 50, nothing new", ALERTS, || {
        for _ in alerts {
            black_box(ledger.due(black_box(&group), &policy));
        }
    });
}

fn inhibit(alerts: &[(Fingerprint, Labels)]) {
    let rule = |number: usize| Rule {
        name: "".into(),
        source: matchers(&format!("severity=critical,team=team{}", number % 7)),
        target: matchers(r#"severity=~"warning|info""#),
        equal: ["cluster", "namespace"]
            .map(Box::from)
            .into_iter()
            .chain([format!("zone{number}").into()])
            .collect(),
    };
    let mut inhibitor = Inhibitor::new((0..50).map(rule).collect());
    let now = Timestamp::UNIX_EPOCH;
    let times = Times::new(now, now + Duration::from_secs(300), EndKind::ValidUntil, now);
    report("inhibit: 50 rules, first and further updates", ALERTS, || {
        alerts
            .iter()
            .for_each(|(fingerprint, labels)| inhibitor.update(*fingerprint, labels, &times));
    });
    report("inhibit: 50 rules, each alert asked", ALERTS, || {
        for (_, labels) in alerts {
            black_box(inhibitor.inhibited_by(labels, now, &IngestCoverage::COMPLETE));
        }
    });
}

fn silences(alerts: &[(Fingerprint, Labels)]) {
    let now = Timestamp::UNIX_EPOCH;
    let silence = |number: usize| {
        let host = Matcher::new("instance", MatchOp::Regex, format!("host-{number}[.].*")).unwrap();
        Arc::new(Silence {
            id: format!("{number:036}").into(),
            matcher_sets: vec![[host, Matcher::equal("job", "node")].into_iter().collect()],
            receiver_matcher_sets: Vec::new(),
            logins: Default::default(),
            starts_at: now,
            ends_at: now + Duration::from_secs(300),
            updated_at: now,
            created_by: "bench".into(),
            comment: "bench".into(),
            annotations: Labels::default(),
        })
    };
    let mut silencer = Silencer::default();
    report("silences: 3,000 with an expression made and put", 3000, || {
        silencer = Silencer::default();
        (0..3000).for_each(|number| silencer.put(silence(number)));
    });
    let ask = |forget: bool, silencer: &mut Silencer| {
        for (fingerprint, labels) in alerts {
            if forget {
                silencer.forget(*fingerprint);
            }
            black_box(silencer.silenced_by(*fingerprint, labels, now));
        }
    };
    report("silences: 3,000, each alert for the first time", ALERTS, || ask(true, &mut silencer));
    report("silences: 3,000, each alert again", ALERTS, || ask(false, &mut silencer));
    let mut number = 100_000;
    report("silences: 3,000, each alert after a new silence", ALERTS, || {
        number += 1;
        silencer.put(silence(number));
        ask(false, &mut silencer);
    });
}

fn routes(alerts: &[(Fingerprint, Labels)]) {
    let child = |number: usize| RouteSpec {
        matchers: matchers(&format!("team=team{number},severity=~\"critical|warning\"")),
        ..RouteSpec::default()
    };
    let root = RouteSpec {
        receiver: Some("default".into()),
        group_by: Some(GroupBy::Names(vec!["alertname".into(), "instance".into()])),
        routes: (0..100).rev().map(child).collect(),
        ..RouteSpec::default()
    };
    let routes = Arc::new(Routes::new(root).unwrap());
    report("routes: 100 children, each alert matched", ALERTS, || {
        alerts.iter().for_each(|(_, labels)| drop(black_box(routes.matching(labels))));
    });
    let now = Timestamp::UNIX_EPOCH;
    let mut groups = Groups::new(routes.clone(), Arc::default());
    report("groups: each alert into its own, first and again", ALERTS, || {
        for (fingerprint, labels) in alerts {
            let member = Member { fingerprint: *fingerprint, starts_at: now, received_at: now };
            if let Inserted::Made(id) = groups.insert(routes.root(), labels, member) {
                groups.arm(id, None, now);
            }
        }
    });
    report("groups: all due", ALERTS, || {
        let due = groups.next_due().unwrap_or(now);
        for batch in groups.take_due(due) {
            groups.finish(batch.id);
        }
    });
}
