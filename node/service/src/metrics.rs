//! Metrics: counters, gauges, histograms and summaries with labels, and Prometheus' formats.
//!
//! A family is made once with its label names; `with` gives the child for label values, which a
//! hot path keeps and updates with one atomic operation. Families whose children were never made
//! show nothing, so make children at start for what must be there with zero. Knows no names.

mod format;
mod histogram;
mod protobuf;
mod text;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::{Mutex, MutexGuard};

pub use format::Format;
pub use histogram::{Buckets, Histogram, Observations};

/// Default histogram bounds of Prometheus' client libraries, in seconds.
pub const DEFAULT_SECONDS: &[f64] =
    &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// A count that only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds one.
    pub fn inc(&self) {
        self.add(1);
    }

    /// Adds `amount`.
    pub fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    /// The count.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A sum of fractions that only grows, such as seconds.
#[derive(Debug, Default)]
pub struct FloatCounter(Gauge);

impl FloatCounter {
    /// Shows a total that the operating system keeps, as of now.
    pub fn set(&self, total: f64) {
        self.0.set(total);
    }
}

/// A value that goes up and down.
#[derive(Debug, Default)]
pub struct Gauge(AtomicU64);

impl Gauge {
    /// Sets the value.
    pub fn set(&self, value: f64) {
        self.0.store(value.to_bits(), Ordering::Relaxed);
    }

    /// Adds `amount`, which may be negative.
    pub fn add(&self, amount: f64) {
        let add = |bits| Some((f64::from_bits(bits) + amount).to_bits());
        // The closure never refuses, so the update cannot fail.
        let _ = self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }

    /// The value.
    pub fn get(&self) -> f64 {
        f64::from_bits(self.0.load(Ordering::Relaxed))
    }
}

/// A summary without quantiles: count and sum of observations.
#[derive(Debug, Default)]
pub struct Summary {
    count: Counter,
    sum: Gauge,
}

impl Summary {
    /// Counts one observation.
    pub fn observe(&self, value: f64) {
        self.count.inc();
        self.sum.add(value);
    }
}

/// One metric name with a child for each combination of label values.
#[derive(Debug)]
pub struct Family<M> {
    name: Box<str>,
    help: Box<str>,
    labels: Box<[Box<str>]>,
    buckets: Buckets,
    children: Mutex<Children<M>>,
}

/// By label values, in the order of the family's label names.
type Children<M> = BTreeMap<Box<[Box<str>]>, Arc<M>>;

impl<M: Metric> Family<M> {
    /// The child with these label values, in the order of the family's label names; made with
    /// zero on first use. Missing values are empty, surplus ones are dropped.
    pub fn with(&self, values: &[&str]) -> Arc<M> {
        let key = self.key(values);
        let mut children = self.lock();
        Arc::clone(children.entry(key).or_insert_with(|| Arc::new(M::zero(self.buckets))))
    }

    /// Shows `child` under these label values: for what one part counts and several lines show.
    pub fn share(&self, values: &[&str], child: &Arc<M>) {
        self.lock().insert(self.key(values), Arc::clone(child));
    }

    /// Forgets the children whose label values are not `wanted`.
    pub fn retain(&self, wanted: impl Fn(&[Box<str>]) -> bool) {
        self.lock().retain(|values, _| wanted(values));
    }

    /// Forgets all children: for labels that come and go, before they are set anew. Children held
    /// elsewhere are no longer shown.
    pub fn clear(&self) {
        self.lock().clear();
    }

    fn key(&self, values: &[&str]) -> Box<[Box<str>]> {
        debug_assert_eq!(values.len(), self.labels.len(), "label values of {}", self.name);
        let values = values.iter().copied().chain(std::iter::repeat(""));
        values.take(self.labels.len()).map(Box::from).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Children<M>> {
        self.children.lock()
    }
}

/// A family, whatever it holds.
trait AnyFamily: Send + Sync {
    fn read(&self) -> FamilySample<'_>;
}

impl<M: Metric> AnyFamily for Family<M> {
    fn read(&self) -> FamilySample<'_> {
        let children = self.lock().clone();
        let children = children.into_iter().map(|(values, metric)| {
            let mut labels: Vec<_> = self.labels.iter().map(|name| &**name).zip(values).collect();
            labels.sort();
            (labels, metric.read())
        });
        FamilySample { name: &self.name, help: &self.help, children: children.collect() }
    }
}

/// A family at the time of a scrape.
struct FamilySample<'a> {
    name: &'a str,
    help: &'a str,
    children: Vec<(SortedLabels<'a>, Sample)>,
}

type SortedLabels<'a> = Vec<(&'a str, Box<str>)>;

/// The value of a metric at the time of a scrape.
#[derive(Debug)]
#[expect(missing_docs, reason = "the names say it all")]
pub enum Sample {
    Counter(f64),
    Gauge(f64),
    Summary { count: u64, sum: f64 },
    Histogram(Observations),
}

/// A kind of metric that a [`Family`] can hold.
pub trait Metric: Send + Sync + 'static {
    /// Nothing counted yet. `buckets` is for histograms alone.
    fn zero(buckets: Buckets) -> Self;
    /// Its value now.
    fn read(&self) -> Sample;
}

impl Metric for Counter {
    fn zero(_: Buckets) -> Self {
        Self::default()
    }
    fn read(&self) -> Sample {
        Sample::Counter(float(self.get()))
    }
}

impl Metric for FloatCounter {
    fn zero(_: Buckets) -> Self {
        Self::default()
    }
    fn read(&self) -> Sample {
        Sample::Counter(self.0.get())
    }
}

impl Metric for Gauge {
    fn zero(_: Buckets) -> Self {
        Self::default()
    }
    fn read(&self) -> Sample {
        Sample::Gauge(self.get())
    }
}

impl Metric for Summary {
    fn zero(_: Buckets) -> Self {
        Self::default()
    }
    fn read(&self) -> Sample {
        Sample::Summary { count: self.count.get(), sum: self.sum.get() }
    }
}

/// Counts as the text format shows them: exact up to 2^53.
#[expect(clippy::cast_precision_loss, reason = "the text format knows only floating point")]
fn float(count: u64) -> f64 {
    count as f64
}

type Hook = Box<dyn Fn() + Send + Sync>;

/// All families of a process, shown in order of their names.
#[derive(Default)]
pub struct Registry {
    families: Mutex<BTreeMap<Box<str>, Arc<dyn AnyFamily>>>,
    hooks: Mutex<Vec<Hook>>,
}

impl Registry {
    /// No families yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// A family of counters.
    pub fn counters(&self, name: &str, help: &str, labels: &[&str]) -> Arc<Family<Counter>> {
        self.family(name, help, labels, Buckets::default())
    }

    /// A counter without labels, shown from now on.
    pub fn counter(&self, name: &str, help: &str) -> Arc<Counter> {
        self.counters(name, help, &[]).with(&[])
    }

    /// A counter of fractions without labels, shown from now on.
    pub fn float_counter(&self, name: &str, help: &str) -> Arc<FloatCounter> {
        self.family(name, help, &[], Buckets::default()).with(&[])
    }

    /// A family of gauges.
    pub fn gauges(&self, name: &str, help: &str, labels: &[&str]) -> Arc<Family<Gauge>> {
        self.family(name, help, labels, Buckets::default())
    }

    /// A gauge without labels, shown from now on.
    pub fn gauge(&self, name: &str, help: &str) -> Arc<Gauge> {
        self.gauges(name, help, &[]).with(&[])
    }

    /// A family of histograms with these upper bounds, ascending.
    pub fn histograms(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
        bounds: &'static [f64],
    ) -> Arc<Family<Histogram>> {
        self.family(name, help, labels, Buckets { bounds, is_native: false })
    }

    /// The same with native buckets as well, which Prometheus stores in place of the others if it is set to.
    pub fn native_histograms(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
        bounds: &'static [f64],
    ) -> Arc<Family<Histogram>> {
        self.family(name, help, labels, Buckets { bounds, is_native: true })
    }

    /// A family of summaries without quantiles.
    pub fn summaries(&self, name: &str, help: &str, labels: &[&str]) -> Arc<Family<Summary>> {
        self.family(name, help, labels, Buckets::default())
    }

    /// Runs `hook` before each rendering: there, gauges are set from state kept elsewhere.
    pub fn before_render(&self, hook: impl Fn() + Send + Sync + 'static) {
        self.hooks.lock().push(Box::new(hook));
    }

    /// All families in the classic text format.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.render(Format::Classic, |_| true)).into_owned()
    }

    /// A scrape of the families whose names are wanted.
    #[must_use]
    pub fn render(&self, format: Format, is_wanted: impl Fn(&str) -> bool) -> Vec<u8> {
        for hook in self.hooks.lock().iter() {
            hook();
        }
        let families = self.lock();
        let wanted = families.iter().filter(|(name, _)| is_wanted(name));
        let wanted: Vec<_> = wanted.map(|(_, family)| Arc::clone(family)).collect();
        drop(families);
        let samples = wanted.iter().map(|family| family.read());
        let samples = samples.filter(|family| !family.children.is_empty());
        match format {
            Format::Protobuf => samples.flat_map(|family| protobuf::encode(&family)).collect(),
            _ => text::print(samples, format == Format::OpenMetrics).into_bytes(),
        }
    }

    /// A family made twice under one name replaces the first one.
    fn family<M: Metric>(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
        buckets: Buckets,
    ) -> Arc<Family<M>> {
        let family = Arc::new(Family {
            name: name.into(),
            help: help.into(),
            labels: labels.iter().copied().map(Box::from).collect(),
            buckets,
            children: Mutex::default(),
        });
        let shown: Arc<dyn AnyFamily> = Arc::<Family<M>>::clone(&family);
        let before = self.lock().insert(name.into(), shown);
        debug_assert!(before.is_none(), "metric {name} made twice");
        family
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Box<str>, Arc<dyn AnyFamily>>> {
        self.families.lock()
    }
}

impl std::fmt::Debug for Registry {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Registry").field("families", &self.lock().len()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn children_are_shared_and_cleared() {
        let registry = Registry::new();
        let family = registry.counters("a_total", "A.", &["x"]);
        family.with(&["1"]).inc();
        family.with(&["1"]).add(2);
        assert_eq!(family.with(&["1"]).get(), 3);
        family.clear();
        assert_eq!(registry.text(), "");
    }

    #[test]
    fn a_scraper_may_ask_for_some_families() {
        let registry = Registry::new();
        registry.counter("a_total", "A.").inc();
        registry.gauge("b", "B.").set(2.0);
        let text = registry.render(Format::Classic, |name| name == "a_total");
        assert_eq!(text, b"# HELP a_total A.\n# TYPE a_total counter\na_total 1\n");
    }

    #[test]
    fn hook_runs_before_rendering() {
        let registry = Registry::new();
        let gauge = registry.gauge("now", "N.");
        registry.before_render(move || gauge.set(5.0));
        assert!(registry.text().ends_with("now 5\n"));
    }
}
