//! The metrics of the node: all of upstream's, and Tocsin's own. The parts of the node register their counters themselves; here are
//! those of requests, and what is read for each scrape.

mod cluster;
mod engine;
mod process;

use std::{sync::Arc, time::Duration};

use http::{Method, StatusCode};
use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_cluster::{ClusterFacts, View};
use tocsin_service::certificate::{self, Expiry};
use tocsin_service::health::{self, Finding};
use tocsin_service::metrics::{
    Counter, DEFAULT_SECONDS, Family, Format, Gauge, Histogram, Registry,
};
use tocsin_service::trust::RefusedHandshakes;

use crate::access::LoginMethod;
use crate::{
    engine::{Handle, Totals},
    options::Options,
    version::BUILD,
};
use cluster::ClusterMetrics;
use engine::EngineMetrics;
use process::ProcessMetrics;

/// All metrics of a node.
pub(crate) struct Metrics {
    /// Held for a scrape, which empties families and fills them again.
    scraping: Mutex<()>,
    registry: Arc<Registry>,
    answers: Arc<Family<Histogram>>,
    /// Histograms of `answers` in use: few, so that a search is quicker than a lookup by labels.
    used: Mutex<Vec<Used>>,
    sizes: Arc<Family<Histogram>>,
    scrapes: Arc<Counter>,
    /// In the order of [`LoginMethod::ALL`].
    pub(crate) login_failures: [Arc<Counter>; LoginMethod::ALL.len()],
    pub(crate) access_file_current: Arc<Gauge>,
    /// GETs that are being answered.
    pub(crate) gets_in_flight: Arc<Gauge>,
    /// GETs refused by the limit.
    pub(crate) gets_refused: Arc<Counter>,
    pub(crate) handshakes: Arc<RefusedHandshakes>,
    findings: Arc<Family<Gauge>>,
    engine: EngineMetrics,
    cluster: ClusterMetrics,
    process: ProcessMetrics,
    certificates: [Arc<Family<Gauge>>; certificate::METRICS.len()],
}

/// The histogram of a handler, a method and a status.
struct Used {
    handler: &'static str,
    method: &'static str,
    status: StatusCode,
    histogram: Arc<Histogram>,
}

/// Bounds of `alertmanager_http_response_size_bytes`.
const SIZES: &[f64] = &[100.0, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8];

impl Metrics {
    /// Registers the metrics of requests, and gauges that a scrape sets.
    pub(crate) fn new(registry: Arc<Registry>, options: &Options) -> Self {
        build_info(&registry);
        let scrapes = registry.counters(
            "promhttp_metric_handler_requests_total",
            "Total number of scrapes by HTTP status code.",
            &["code"],
        );
        let scrapes_in_flight = registry.gauge(
            "promhttp_metric_handler_requests_in_flight",
            "Current number of scrapes being served.",
        );
        // The scrape that reads it.
        scrapes_in_flight.set(1.0);
        for code in ["500", "503"] {
            scrapes.with(&[code]);
        }
        let help = "1 if the node notifies nobody, because of --notify.dry-run.";
        registry.gauge("tocsin_dry_run", help).set(f64::from(options.notify_dry_run));

        Self {
            scraping: Mutex::default(),
            used: Mutex::default(),
            answers: registry.native_histograms(
                "alertmanager_http_request_duration_seconds",
                "Histogram of latencies for HTTP requests.",
                &["handler", "method", "code"],
                DEFAULT_SECONDS,
            ),
            sizes: registry.histograms(
                "alertmanager_http_response_size_bytes",
                "Histogram of response size for HTTP requests.",
                &["handler", "method"],
                SIZES,
            ),
            scrapes: scrapes.with(&["200"]),
            login_failures: {
                let help = "Requests with invalid credentials.";
                let family = registry.counters("tocsin_login_failures_total", help, &["method"]);
                LoginMethod::ALL.map(|method| family.with(&[method.as_str()]))
            },
            access_file_current: registry.gauge(
                "tocsin_access_file_last_reload_successful",
                "0 while the access file is invalid and an earlier version is in effect.",
            ),
            gets_in_flight: registry
                .gauges(
                    "alertmanager_http_requests_in_flight",
                    "Current number of HTTP requests being processed.",
                    &["method"],
                )
                .with(&["get"]),
            gets_refused: registry
                .counters(
                    "alertmanager_http_concurrency_limit_exceeded_total",
                    "Total number of times an HTTP request failed because the concurrency limit \
                     was reached.",
                    &["method"],
                )
                .with(&["get"]),
            handshakes: Arc::new(RefusedHandshakes::new(
                registry.counter(RefusedHandshakes::METRIC, RefusedHandshakes::HELP),
            )),
            findings: registry.gauges(health::METRIC, health::METRIC_HELP, &["code", "severity"]),
            engine: EngineMetrics::new(&registry, options),
            cluster: ClusterMetrics::new(&registry, options),
            process: ProcessMetrics::new(&registry),
            certificates: certificate::METRICS
                .map(|(name, help)| registry.gauges(name, help, &["file"])),
            registry,
        }
    }

    /// Counts an answer. `size` is unknown for answers that are written while they are sent; as in upstream, sizes of API v2 are not
    /// counted.
    pub(crate) fn answered(
        &self,
        handler: &'static str,
        method: &Method,
        status: StatusCode,
        size: Option<u64>,
        took: Duration,
    ) {
        let method = method_label(method);
        self.histogram(handler, method, status).observe(took.as_secs_f64());
        if let Some(size) = size.filter(|_| !handler.starts_with("/api/v2")) {
            #[expect(clippy::cast_precision_loss, reason = "a bucket is chosen by it")]
            self.sizes.with(&[handler, method]).observe(size as f64);
        }
    }

    fn histogram(
        &self,
        handler: &'static str,
        method: &'static str,
        status: StatusCode,
    ) -> Arc<Histogram> {
        let mut used = self.used.lock();
        let is_it = |one: &&Used| {
            one.status == status && std::ptr::eq(one.handler, handler) && one.method == method
        };
        if let Some(known) = used.iter().find(is_it) {
            return Arc::clone(&known.histogram);
        }
        let histogram = self.answers.with(&[handler, method, status.as_str()]);
        used.push(Used { handler, method, status, histogram: Arc::clone(&histogram) });
        histogram
    }

    /// A scrape, as of now: the metrics with these names, or all if there are none.
    pub(crate) fn render(
        &self,
        format: Format,
        names: &[&str],
        engine: &Handle,
        expiries: Vec<Expiry>,
        findings: Vec<Finding>,
    ) -> Vec<u8> {
        let cluster = engine.cluster();
        let config = engine.config();
        let snapshot = || Snapshot {
            findings,
            totals: engine.totals(),
            expiries,
            facts: cluster.facts(),
            view: cluster.view(),
            config_hash: config.file_hash,
            started_at: engine.started_at(),
        };
        self.scrape(format, names, snapshot)
    }

    fn scrape(
        &self,
        format: Format,
        names: &[&str],
        snapshot: impl FnOnce() -> Snapshot,
    ) -> Vec<u8> {
        let _alone = self.scraping.lock();
        self.show(&snapshot());
        let is_wanted = |name: &str| names.is_empty() || names.contains(&name);
        let body = self.registry.render(format, is_wanted);
        self.scrapes.inc();
        body
    }

    fn show(&self, snapshot: &Snapshot) {
        self.findings.clear();
        for (labels, count) in health::counts(&snapshot.findings) {
            self.findings.with(&labels).set(count.into());
        }

        self.engine.show(snapshot);
        self.cluster.show(&snapshot.facts, &snapshot.view);
        self.process.show(snapshot.started_at);
        self.show_certificates(&snapshot.expiries);
    }

    fn show_certificates(&self, expiries: &[Expiry]) {
        for (index, family) in self.certificates.iter().enumerate() {
            family.clear();
            for expiry in expiries {
                family.with(&[&expiry.file]).set(expiry.times()[index].as_duration().as_secs_f64());
            }
        }
    }
}

/// The state of all parts of the node at one time.
struct Snapshot {
    findings: Vec<Finding>,
    totals: Totals,
    expiries: Vec<Expiry>,
    facts: ClusterFacts,
    view: Arc<View>,
    /// Hash of the text of the file.
    config_hash: u64,
    started_at: Timestamp,
}

/// The label of a method. Clients can invent methods, so unknown ones share a label, as in upstream.
fn method_label(method: &Method) -> &'static str {
    match method.as_str() {
        "GET" => "get",
        "POST" => "post",
        "DELETE" => "delete",
        "HEAD" => "head",
        "OPTIONS" => "options",
        "PUT" => "put",
        "PATCH" => "patch",
        _ => "unknown",
    }
}

fn build_info(registry: &Registry) {
    const NAMES: [&str; 7] =
        ["branch", "goarch", "goos", "goversion", "revision", "tags", "version"];
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let help = "A metric with a constant '1' value labeled by version, revision, branch, \
        goversion from which alertmanager was built, and the goos and goarch for the build.";
    let values = [
        BUILD.branch,
        arch,
        std::env::consts::OS,
        BUILD.go_version,
        tocsin_service::revision::get(),
        "",
        BUILD.version,
    ];
    registry.gauges("alertmanager_build_info", help, &NAMES).with(&values).set(1.0);
}

/// Exact up to 2^53.
#[expect(clippy::cast_precision_loss, reason = "the text format knows only floating point")]
fn float(count: u64) -> f64 {
    count as f64
}

#[cfg(test)]
mod tests;
