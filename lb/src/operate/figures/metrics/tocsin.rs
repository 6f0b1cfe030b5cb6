//! Tocsin's own metrics, `tocsin_lb_*`, and the ends of certificates.

use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tocsin_service::certificate::{self, Expiry};
use tocsin_service::health;
use tocsin_service::trust::RefusedHandshakes;

use super::{escape_label, family, server_labels};
use crate::backend::stats::{Time, Totals, bucket_end_us};
use crate::backend::{Backend, Server};
use crate::findings::Observation;
use crate::state::Balancer;

/// The last label of a sample, empty for none, and its value.
type Count = (&'static str, fn(&Totals) -> u64);
/// Counters of each server: name after `tocsin_lb_`, help text, samples.
const COUNTERS: [(&str, &str, &[Count]); 4] = [
    (
        "retries_total",
        "Retries on the same or another server, by the reason for the retry.",
        &[
            ("reason=\"connect\"", |t| t.again_connect),
            ("reason=\"timeout\"", |t| t.again_timeout),
            ("reason=\"closed\"", |t| t.again_closed),
            ("reason=\"status\"", |t| t.again_status),
            ("reason=\"junk\"", |t| t.again_junk),
        ],
    ),
    (
        "replays_total",
        "Alert requests that had to be sent again after an attempt on this server.",
        &[("", |t| t.replays)],
    ),
    ("replayed_bytes_total", "Bytes of the alerts sent again.", &[("", |t| t.replayed_bytes)]),
    (
        "fanout_total",
        "Alert requests copied to servers in fanout mode, by result; late means that the balancer \
         did not wait for the response.",
        &[
            ("result=\"accepted\"", |t| t.copies_accepted),
            ("result=\"refused\"", |t| t.copies_refused),
            ("result=\"failed\"", |t| t.copies_failed),
            ("result=\"late\"", |t| t.copies_late),
        ],
    ),
];

/// Histograms of each server: name in `tocsin_lb_<name>_duration_seconds`, time, help text.
const HISTOGRAMS: [(&str, Time, &str); 4] = [
    ("queue", Time::Queue, "Time that queued requests waited."),
    ("connect", Time::Connect, "Time to open a connection."),
    ("response", Time::Response, "Time until the response headers arrived."),
    ("request", Time::Total, "Total request duration, until the last byte of the response."),
];

pub(super) fn write(out: &mut String, lb: &Balancer) {
    let topology = lb.topology.load();
    let version = env!("CARGO_PKG_VERSION");
    family(out, "tocsin_lb_build_info", "gauge", "Always 1, labelled with the version.");
    let _ = writeln!(out, "tocsin_lb_build_info{{version=\"{version}\"}} 1");
    counters(out, &topology.backends);
    histograms(out, &topology.backends);
    findings(out, lb);
    peers(out, &topology.backends);
    certificates(out, &topology.certificate_expiries());
    family(out, RefusedHandshakes::METRIC, "counter", RefusedHandshakes::HELP);
    let _ = writeln!(out, "{} {}", RefusedHandshakes::METRIC, lb.admission.handshakes.count());
    for (name, kind, value, help) in [
        (
            "kept_alert_bytes",
            "gauge",
            lb.alerts.kept_bytes.load(Relaxed),
            "Bytes of alert requests buffered until a node accepts them.",
        ),
        (
            "config_last_reload_successful",
            "gauge",
            lb.process.reload_error.load().is_none().into(),
            "0 when the file on disk was refused and the old configuration is in use.",
        ),
        (
            "log_lines_dropped_total",
            "counter",
            lb.dropped_log_lines(),
            "Log lines that could not be written.",
        ),
        (
            "clients_let_go_total",
            "counter",
            lb.admission.evicted.load(Relaxed),
            "Idle client connections closed to make room for new clients.",
        ),
    ] {
        family(out, &format!("tocsin_lb_{name}"), kind, help);
        let _ = writeln!(out, "tocsin_lb_{name} {value}");
    }
}

fn findings(out: &mut String, lb: &Balancer) {
    family(out, health::METRIC, "gauge", health::METRIC_HELP);

    let report = Observation::of(lb).report();
    for ([code, severity], count) in health::counts(&report.findings) {
        let labels = format!("code=\"{}\",severity=\"{severity}\"", escape_label(code));
        let _ = writeln!(out, "{}{{{labels}}} {count}", health::METRIC);
    }
}

/// All servers, each after its labels.
fn servers(backends: &[Arc<Backend>]) -> impl Iterator<Item = (String, &Server)> {
    backends.iter().flat_map(|backend| {
        let labels = |s: &Server| server_labels(&backend.options.name, s.name());
        backend.servers.iter().map(move |server| (labels(server), &**server))
    })
}

fn counters(out: &mut String, backends: &[Arc<Backend>]) {
    for (name, help, counts) in COUNTERS {
        let name = format!("tocsin_lb_{name}");
        family(out, &name, "counter", help);
        for (labels, server) in servers(backends) {
            let totals = server.counters.totals();
            for (label, count) in counts {
                let comma = if label.is_empty() { "" } else { "," };
                let _ = writeln!(out, "{name}{{{labels}{comma}{label}}} {}", count(&totals));
            }
        }
    }
}

fn certificates(out: &mut String, expiries: &[Expiry]) {
    if expiries.is_empty() {
        return;
    }

    for (index, (name, help)) in certificate::METRICS.into_iter().enumerate() {
        family(out, name, "gauge", help);
        for expiry in expiries {
            let file = escape_label(&expiry.file);
            let _ =
                writeln!(out, "{name}{{file=\"{file}\"}} {}", expiry.times()[index].as_second());
        }
    }
}

/// Buckets end at every second power of two microseconds.
fn histograms(out: &mut String, backends: &[Arc<Backend>]) {
    for (name, time, help) in HISTOGRAMS {
        let name = format!("tocsin_lb_{name}_duration_seconds");
        family(out, &name, "histogram", help);
        for (labels, server) in servers(backends) {
            let histogram = server.counters.histogram(time);
            let mut count = 0;
            for (bucket, n) in histogram.counts.iter().enumerate() {
                count += n;
                if bucket % 8 == 7 && bucket < 96 {
                    let le = seconds(bucket_end_us(bucket));
                    let _ = writeln!(out, "{name}_bucket{{{labels},le=\"{le}\"}} {count}");
                }
            }
            let _ = writeln!(out, "{name}_bucket{{{labels},le=\"+Inf\"}} {count}");
            let _ = writeln!(out, "{name}_sum{{{labels}}} {}", seconds(histogram.sum_us));
            let _ = writeln!(out, "{name}_count{{{labels}}} {count}");
        }
    }
}

fn seconds(us: u64) -> String {
    format!("{}.{:06}", us / 1_000_000, us % 1_000_000)
}

/// The status of the alert nodes.
fn peers(out: &mut String, backends: &[Arc<Backend>]) {
    let mut lines = [String::new(), String::new(), String::new()];
    for (labels, server) in servers(backends) {
        let Some(node) = server.node() else { continue };
        let (version, config) = (escape_label(&node.version), node.config);
        let [info, members, offset] = &mut lines;
        let _ = writeln!(
            info,
            "tocsin_lb_peer_info{{{labels},version=\"{version}\",config=\"{config:016x}\"}} 1"
        );
        let _ = writeln!(members, "tocsin_lb_peer_members{{{labels}}} {}", node.members);
        let _ =
            writeln!(offset, "tocsin_lb_peer_clock_offset_seconds{{{labels}}} {}", node.ahead_s);
    }
    let families = [
        ("info", "Always 1, labelled with the node's version and configuration hash."),
        ("members", "Cluster members that the node sees, including itself."),
        ("clock_offset_seconds", "How far a node's clock is ahead of the balancer's."),
    ];
    for ((name, help), lines) in families.into_iter().zip(lines).filter(|(_, l)| !l.is_empty()) {
        family(out, &format!("tocsin_lb_peer_{name}"), "gauge", help);
        out.push_str(&lines);
    }
}
