//! Histograms with fixed bounds, and beside them Prometheus' native buckets, whose bounds are powers of one factor.

use std::collections::BTreeMap;

use parking_lot::{Mutex, MutexGuard};

use super::{Metric, Sample};

/// Each doubling has 2³ native buckets, as Go's client chooses for a factor of 1.1.
pub(super) const SCHEMA: i32 = 3;
/// Values up to 2⁻¹²⁸ count as zero, as in Go's client.
pub(super) const ZERO_THRESHOLD: f64 = 2.938_735_877_055_719e-39;

/// The buckets of a family's histograms.
#[derive(Debug, Clone, Copy, Default)]
pub struct Buckets {
    pub(super) bounds: &'static [f64],
    pub(super) is_native: bool,
}

/// Counts observations, which are not negative, by size.
#[derive(Debug)]
pub struct Histogram(Mutex<Observations>);

/// What a histogram has counted.
#[derive(Debug, Clone)]
pub struct Observations {
    bounds: &'static [f64],
    /// One for each bound; not cumulative.
    counts: Box<[u64]>,
    pub(super) count: u64,
    pub(super) sum: f64,
    /// Counts by index of the native bucket, without zeros. Times from a nanosecond to a day have fewer than 400.
    pub(super) native: Option<BTreeMap<i32, u64>>,
}

impl Histogram {
    /// Counts one observation.
    pub fn observe(&self, value: f64) {
        let seen = &mut *self.lock();
        seen.count += 1;
        seen.sum += value;
        let index = seen.bounds.partition_point(|bound| *bound < value);
        if let Some(count) = seen.counts.get_mut(index) {
            *count += 1;
        }
        if let Some(native) = seen.native.as_mut().filter(|_| ZERO_THRESHOLD < value) {
            *native.entry(native_index(value)).or_default() += 1;
        }
    }

    /// Number of observations.
    pub fn count(&self) -> u64 {
        self.lock().count
    }

    fn lock(&self) -> MutexGuard<'_, Observations> {
        self.0.lock()
    }
}

impl Metric for Histogram {
    fn zero(Buckets { bounds, is_native }: Buckets) -> Self {
        let (counts, native) = (vec![0; bounds.len()].into(), is_native.then(BTreeMap::new));
        Self(Mutex::new(Observations { bounds, counts, count: 0, sum: 0.0, native }))
    }

    fn read(&self) -> Sample {
        Sample::Histogram(self.lock().clone())
    }
}

impl Observations {
    /// Each bound with the number of observations up to it.
    pub(super) fn cumulative(&self) -> impl Iterator<Item = (f64, u64)> {
        self.bounds.iter().zip(&self.counts).scan(0, |total, (bound, count)| {
            *total += count;
            Some((*bound, *total))
        })
    }
}

/// Bucket 0 ends with 1, which it includes.
#[expect(clippy::cast_possible_truncation, reason = "the logarithm is at most 1024")]
fn native_index(value: f64) -> i32 {
    (value.min(f64::MAX).log2() * f64::from(1 << SCHEMA)).ceil() as i32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_inclusive() {
        let histogram = Histogram::zero(Buckets { bounds: &[1.0, 2.0], is_native: true });
        for value in [0.0, 0.5, 0.99, 1.0, 1.01, 2.0, 9.0] {
            histogram.observe(value);
        }
        let seen = histogram.lock();
        assert_eq!(seen.cumulative().collect::<Vec<_>>(), [(1.0, 4), (2.0, 6)]);
        assert_eq!(seen.native, Some([(-8, 1), (0, 2), (1, 1), (8, 1), (26, 1)].into()));
        assert_eq!(seen.count, 7);
    }
}
